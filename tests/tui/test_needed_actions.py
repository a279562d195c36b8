"""The screen doesn't leave out an action that a later action needs."""

import pytest

from tests.tui.harness import drive
from tests.tui.sessions import started
from totemviz.session.runs import comparison_runs as compare
from totemviz.session.undo import what_if_job
from totemviz.sim import interventions as do
from totemviz.tui.app import TotemvizApp
from totemviz.tui.widgets import dialogs
from totemviz.units import SECOND
from totemviz.views.names import Page

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def no_progress_dialog(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dialogs, "PROGRESS_DELAY_S", 600)


def add_node():
    session = started()
    session.intervene(do.AddNode())
    session.advance(15 * SECOND)
    return session


async def test_what_if_is_refused_with_a_notice() -> None:
    session = add_node()
    action_id = session.world.applied[0].after_event + 1
    session.intervene(do.CutPower(node=4))
    session.seek(action_id, session.timeline[action_id].time_ns)
    with pytest.raises(ValueError) as refusal:
        next(what_if_job(session, action_id))
    async with drive(TotemvizApp(session), (80, 24)) as user:
        await user.command("whatif")
        assert str(refusal.value) in user.workspace.notice
        assert (len(session.branches), user.workspace.is_comparing) == (1, False)


@pytest.mark.parametrize("is_visible", [True, False])
async def test_a_comparison_ends_when_its_run_becomes_impossible(is_visible, monkeypatch) -> None:
    session = started()
    session.intervene(do.CutPower(node=3))
    is_possible = True
    compare_without = compare.compare_without
    monkeypatch.setattr(compare, "compare_without", lambda *args: compare_without(*args) if is_possible else None)
    async with drive(TotemvizApp(session), (80, 24)) as user:
        await user.press("c")
        await user.press("2" if is_visible else "1")
        assert user.workspace.is_comparing
        is_possible = False
        session.intervene(do.SendMessage(node=1))
        user.workspace.refresh()
        await user.press("2")
        assert (user.simulator.page, user.simulator.views.timeline.comparison) == (Page.TIMELINE, None)
        assert "comparison has ended" in user.text
        assert user.workspace.open_things.top is None
