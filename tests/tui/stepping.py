"""Helpers for the tests of stepping and waiting."""

from tests.tui.harness import User
from totemviz.examples.recordings import find_recording
from totemviz.sim import interventions as do
from totemviz.tui.app import TotemvizApp

HANG = do.InjectDiskFault(node=3, fault="stuck")


def open_example(name: str) -> TotemvizApp:
    session = find_recording(name).open_session()
    return TotemvizApp(None, on_start=lambda app: app.session_opener.open_session(session))


async def act(user: User, intervention: do.Intervention, *, keeps_picture: bool = False) -> None:
    user.app.call_later(user.simulator.interventions.apply, [intervention], keeps_picture=keeps_picture)
    await user.settle()
