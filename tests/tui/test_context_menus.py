"""Playing with the ring: sending messages, and acting on nodes and packets with the keyboard or the mouse."""

from __future__ import annotations

import pytest

from tests.tui.harness import User, drive
from tests.tui.lesson_player import open_lesson
from tests.tui.sessions import started
from totemviz.events.events import MANUAL_DROP_REASON, DatagramDropped, DatagramReceived, Event
from totemviz.model.steps.sizes import StepSize
from totemviz.protocols.totem.effects import MessageOrdered, MessagesMulticast, RetransmitChecked
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import Stepper
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, Scenario
from totemviz.tui.app import TotemvizApp
from totemviz.tui.faults.catalog import list_node_faults
from totemviz.tui.pages.cluster import ClusterView
from totemviz.units import MS, SECOND, Duration
from totemviz.views.cluster.selection import Selection, list_visible_packets, locate_selections


def multicast_from_a(nodes: int = 3) -> Simulation:
    """Return a cluster at the end of the stage in which A multicasts a test message."""
    session = started(Scenario(cluster=ClusterSpec(nodes=nodes)))
    session.intervene(do.SendMessage(node=1))
    while not (isinstance(body := session.cursor.event.body, MessagesMulticast) and body.count):
        Stepper(session, size=StepSize.EVENT).forward()
    return session


def list_results(session: Simulation, kind: type) -> list[Event]:
    """Run for a moment, and return the events of a kind since the first intervention."""
    session.advance(10 * MS)
    first = session.world.applied[0].intervention.after_event
    return [event for event in session.timeline if event.id > first and isinstance(event.body, kind)]


def list_drops(session: Simulation) -> list[tuple[str, int]]:
    return [(event.body.kind, event.body.target) for event in list_results(session, DatagramDropped)]


async def click(user: User, selection: Selection) -> None:
    """Click a node or a packet, and check that its menu opens beside it."""
    view = user.simulator.query_one(ClusterView)
    region = locate_selections(view.canvas)[selection].translate(view.region.offset)
    await user.click(*region.offset)
    menu = user.app.screen.query_one(".box").region
    assert not region.overlaps(menu)
    assert region.grow((1, 4, 1, 4)).overlaps(menu)


async def test_two_nodes_queue_one_message_each_before_the_next_step() -> None:
    async with drive(TotemvizApp(session := started()), (80, 24)) as user:
        await user.press("m", "up", "m")
        assert [node.queue for node in user.workspace.nodes] == [1, 0, 1]
        assert sorted(event.node for event in list_results(session, MessageOrdered)) == [1, 3]


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "size"), [(5, (80, 24)), (8, (120, 40))])
async def test_three_keys_drop_the_last_copy_which_is_then_resent(nodes: int, size: tuple[int, int]) -> None:
    async with drive(TotemvizApp(session := multicast_from_a(nodes)), size) as user:
        await user.press("d", str(nodes - 1), "enter")
        assert list_drops(session) == [("mcast", nodes)]
        assert any(event.body.resent for event in list_results(session, RetransmitChecked))


@pytest.mark.slow
@pytest.mark.parametrize(("index", "dropped"), [(1, ("mcast", 3)), (2, ("orf_token", 2))])
async def test_two_clicks_drop_a_copy_or_the_token(index: int, dropped: tuple[str, int]) -> None:
    async with drive(TotemvizApp(session := multicast_from_a()), (80, 24)) as user:
        await click(user, list_visible_packets(user.simulator.query_one(ClusterView).canvas)[index])
        await user.click_text("Drop it")
        assert list_drops(session) == [dropped]


@pytest.mark.slow
async def test_keys_drop_the_token_and_cut_the_power() -> None:
    async with drive(TotemvizApp(session := started()), (80, 24)) as user:
        await user.press("d", "enter", "up", "enter", "down", "enter")
        assert user.workspace.nodes[2].is_powered_off
        drop = list_results(session, DatagramDropped)[0].body
        assert (drop.kind, drop.reason) == ("orf_token", MANUAL_DROP_REASON)


def test_copy_can_be_dropped_although_it_arrives_later_in_the_same_instant() -> None:
    session = multicast_from_a()
    copy = next(packet for packet in session.cursor.state.packets_in_flight.values() if packet.kind == "mcast")
    while (copy.send_event_id, copy.target) in session.cursor.state.packets_in_flight:
        Stepper(session, size=StepSize.EVENT).forward()
    assert isinstance(session.cursor.event.body, DatagramReceived)
    session.world.run_until(session.cursor_time_ns)
    session.intervene(do.DropPacket(sent_event=copy.send_event_id, target=3))
    assert list_drops(session) == [("mcast", 3)]


def test_node_menu_offers_the_repair_instead_of_the_fault() -> None:
    session = started()
    for fault, repair in [
        (do.StallDisk(node=3, duration=Duration(SECOND)), do.RepairDisk),
        (do.CutLinks(nodes=(3,)), do.RestoreLinks),
        (do.CutPower(node=3), do.StartNode),
    ]:
        session.intervene(fault)
        for nodeid, expected in (1, type(fault)), (3, repair):
            kinds = {entry.kind for entry in list_node_faults(session.cursor.state, nodeid)}
            assert kinds & {type(fault), repair} == {expected}


@pytest.mark.slow
async def test_menus_of_a_recording_only_inspect() -> None:
    simulation = multicast_from_a()
    recording = Session(simulation.timeline)
    recording.cursor.move_to(simulation.cursor.position)
    async with drive(TotemvizApp(recording)) as user:
        await user.press("d")
        assert len(user.app.screen.entries) == 1
        await user.press("enter")
        assert "system_from" in user.text
        await user.press("escape")
        await click(user, Selection(2))
        assert all(label.startswith("Show") for label in user.app.screen.entries)


@pytest.mark.slow
async def test_simultaneous_writes_default_to_different_values() -> None:
    async with drive(TotemvizApp(session := started())) as user:
        await user.press("w", "enter", "up", "enter", "w", "enter")  # A command's key also works in a node's menu.
        first, second = (applied.intervention for applied in session.world.applied)
        assert (first.node, second.node) == (1, 3)
        assert first.content != second.content


@pytest.mark.slow
async def test_lesson_waits_for_the_learner_and_offers_only_the_requested_drop() -> None:
    async with drive(open_lesson("lost-packet"), (80, 24)) as user:
        await user.press("right", "d")
        await click(user, Selection(1))
        await user.press("enter", "m", *["right"] * 8)
        to_b, to_c, _ = list_visible_packets(user.simulator.query_one(ClusterView).canvas)
        await click(user, to_b)
        assert len(user.app.screen.entries) == 1
        await user.press("escape")
        await click(user, to_c)
        await user.press("enter")
        assert user.workspace.lesson.has_performed_task
        applied = user.workspace.simulation.world.applied
        assert [type(each.intervention) for each in applied] == [do.SendMessage, do.DropPacket]
