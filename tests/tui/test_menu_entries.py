"""What each menu offers, and what its entries do to the simulated cluster."""

import pytest

from tests.tiers import mark_all_but
from tests.tui.harness import User, drive
from tests.tui.menus import NODES, list_actions, list_drops, list_results, multicast_from_a
from tests.tui.sessions import started
from tests.tui.snapshots import TextSnapshot
from totemviz.events.events import DatagramReceived
from totemviz.events.status import State
from totemviz.model.state.records.token import InFlightPacket
from totemviz.model.steps.layers import Picture
from totemviz.sim import interventions as do
from totemviz.tui.app import TotemvizApp
from totemviz.tui.faults.catalog import ALL_FAULTS, list_link_faults, list_packet_faults
from totemviz.units import US

SIZE = (80, 24)


def format_action(action: do.Intervention) -> str:
    body = action.to_event_body()
    return " ".join([body.action, *(f"{name}={value!r}" for name, value in body.arguments.items())])


def list_problems(user: User) -> list[tuple[int, State]]:
    state = user.workspace.state
    return [(span.node, span.state) for span in state.spans.list_problems(state.time_ns)]


def test_action_of_every_entry(snapshot) -> None:
    entries = [
        *ALL_FAULTS,
        *list_link_faults(1, 2, "the link from A to B"),
        *list_link_faults(1, 0, "the links from A"),
        *list_packet_faults(InFlightPacket(1, 2, 77, "mcast", 0)),
    ]
    text = ""
    for entry in entries:
        action = entry.build_intervention(3, entry.default.format(half="A"), NODES)
        text += f"{entry.label.format(node='C')}\n    {format_action(action)}\n"
    assert text == snapshot(extension_class=TextSnapshot)


@pytest.mark.slow
async def test_node_menu_causes_each_fault_and_then_repairs_it() -> None:
    async with drive(TotemvizApp(started()), SIZE) as user:
        await user.press("n", "n")
        for label, state, picture in [
            ("Isolate B", State.ISOLATED, Picture.RING),
            ("Stall the disk on B", State.DISK_STALLED, Picture.RACK),
            ("Cut the power to B", State.OFF, Picture.RACK),
        ]:
            await user.press("enter")
            await user.click_text(label)
            assert (2, state) in list_problems(user)
            assert user.workspace.picture is picture
            await user.press("enter", "enter")
            assert (2, state) not in list_problems(user)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("keys", "travel_times_us"),
    [("enter", []), ("down enter", [550]), ("end enter down down down enter", [50, 100])],
    ids=["drop", "delay", "duplicate"],
)
async def test_packet_menu_changes_only_the_chosen_copy(keys: str, travel_times_us: list[int]) -> None:
    session = multicast_from_a()
    (sent,) = {each.send_event_id for each in session.cursor.state.packets_in_flight.values() if each.kind == "mcast"}
    async with drive(TotemvizApp(session), SIZE) as user:
        await user.press("d", "2", *keys.split())
    times_us = {2: [], 3: []}
    for event in list_results(session, DatagramReceived):
        if event.cause == sent and event.node in times_us:
            times_us[event.node].append((event.time_ns - session.timeline[sent].time_ns) // US)
    assert times_us == {2: [50], 3: travel_times_us}
    assert list_drops(session) == ([] if travel_times_us else [("mcast", 3)])


WALKS = {
    "nodes": "x, tab, down down down enter, x enter, x, escape n enter end up enter",
    "packets": "d, tab, tab, end enter, down enter, enter, d 1 down down enter",
    "search": "x x, b space h a n g, enter, x x, left, left, enter, u",
    "commands": "x m a n a g e r enter, ctrl+u s t a t u s enter, escape x p v e c m enter 4 enter, x s a v e enter",
    "prompts": "x p a r t enter, z enter, ctrl+u b enter, x enter x enter, x p a u s e enter",
}
"""The keys of each walk. A comma stands for a look at the screen."""


def read_menu(user: User) -> list[str]:
    """Return the rows of the open menu, or else the picture's name and the notice."""
    if user.app.screen is user.simulator:
        view = type(user.simulator.views.visible_content).__name__
        return [f"{view}, {user.workspace.picture}: {user.workspace.notice}".rstrip()]
    box = user.app.screen.query_one(".box").region
    return [line[box.x : box.right].rstrip() for line in user.lines[box.y : box.bottom]]


@pytest.mark.parametrize("walk", mark_all_but(["nodes"], WALKS, pytest.mark.slow))
async def test_walk_through_the_menus(walk: str, snapshot) -> None:
    lines = []
    async with drive(TotemvizApp(multicast_from_a()), SIZE) as user:
        for keys in WALKS[walk].split(", "):
            await user.press(*keys.split())
            actions = (f"applied: {format_action(action)}" for action in list_actions(user)[1:])
            lines += [f"=== {keys}", *read_menu(user), *actions, ""]
    assert "\n".join(lines) == snapshot(extension_class=TextSnapshot)
