"""Playing with the ring: sending messages, and acting on nodes and packets with the keyboard or the mouse."""

import pytest
from textual import events
from textual.geometry import Region
from textual.widgets import Tooltip

from tests.paths import TESTS
from tests.tiers import mark_all_but
from tests.tui.harness import User, drive
from tests.tui.lesson_player import open_lesson
from tests.tui.menus import list_actions, list_drops, list_results, multicast_from_a
from tests.tui.sessions import started
from totemviz.events.events import MANUAL_DROP_REASON, DatagramDropped, DatagramReceived
from totemviz.model.steps.sizes import StepSize
from totemviz.protocols.totem.effects import MessageOrdered, RetransmitChecked
from totemviz.session.session import Session
from totemviz.session.stepper import Stepper
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, Scenario
from totemviz.tui.app import TotemvizApp
from totemviz.tui.faults.catalog import ALL_FAULTS, choose_default_node, list_node_faults
from totemviz.tui.faults.menu import FaultMenu
from totemviz.tui.pages.cluster import ClusterView
from totemviz.units import SECOND, Duration
from totemviz.views.cluster.scene import TokenMotion
from totemviz.views.cluster.selection import Selection, list_visible_packets, locate_selections
from totemviz.views.drawing.palette import Tone


async def click(user: User, selection: Selection) -> None:
    """Click a node or a packet, and check that its menu opens beside it."""
    await user.click(*locate(user, selection).offset)
    assert_menu_is_beside(user, selection)


def locate(user: User, selection: Selection) -> Region:
    view = user.simulator.query_one(ClusterView)
    return Region(*locate_selections(view.canvas)[selection]).translate(view.region.offset)


def assert_menu_is_beside(user: User, selection: Selection) -> None:
    region = locate(user, selection)
    menu = user.app.screen.query_one(".box").region
    assert user.app.size.region.contains_region(menu)
    assert not region.overlaps(menu)
    assert region.grow((1, 4, 1, 4)).overlaps(menu)


@pytest.mark.slow
async def test_two_nodes_queue_one_message_each_before_the_next_step() -> None:
    async with drive(TotemvizApp(session := started()), (80, 24)) as user:
        await user.press("m", "down", "m")
        assert [node.queue for node in user.workspace.state.sorted_nodes] == [1, 0, 1]
        assert sorted(event.node for event in list_results(session, MessageOrdered)) == [1, 3]


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "size"), [(5, (80, 24)), pytest.param(8, (120, 40), marks=pytest.mark.nightly)])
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
        await user.press("d", "enter", "up", "enter", "enter")
        assert user.workspace.state.sorted_nodes[2].is_powered_off
        drop = list_results(session, DatagramDropped)[0].body
        assert (drop.kind, drop.reason) == ("orf_token", MANUAL_DROP_REASON)


@pytest.mark.slow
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
            kinds = {entry.kind for entry in list_node_faults(session.cursor.state, nodeid) if entry.needs_node}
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
        assert user.app.screen is user.simulator and "payload" in user.text
        await click(user, Selection(2))
        assert all(label.startswith("Show") for label in user.app.screen.entries)


@pytest.mark.slow
async def test_simultaneous_writes_default_to_different_values() -> None:
    async with drive(TotemvizApp(session := started())) as user:
        await user.press("w", "up", "enter", "w")  # A command's key also works in a node's menu.
        first, second = list(session.world.applied)
        assert (first.node, second.node) == (1, 3)
        assert first.content != second.content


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
        assert [type(each) for each in applied] == [do.SendMessage, do.DropPacket]


@pytest.mark.slow
@pytest.mark.parametrize("subject_keys", ["", "vv"])
async def test_fault_key_and_enter_cut_the_power_and_then_restore_it(subject_keys: str) -> None:
    async with drive(TotemvizApp(started()), (80, 24)) as user:
        await user.press(*subject_keys, "x", "tab", "tab")
        assert_menu_is_beside(user, Selection(2))
        await user.press("enter", "x", "enter")
        assert [(type(each), each.node) for each in list_actions(user)] == [(do.CutPower, 2), (do.StartNode, 2)]
        assert not user.simulator.selected_node


@pytest.mark.slow
async def test_second_key_or_another_view_lists_all_faults() -> None:
    async with drive(TotemvizApp(started()), (80, 24)) as user:
        for keys, nodeid in ("xx", 3), ("xdisk", 3), ("3x", 3), ("1nxx", 1):
            await user.press(*keys)
            assert isinstance(user.app.screen, FaultMenu), keys
            assert user.app.screen.nodeids == (nodeid,)
            assert user.app.screen.query_one("Input").value == keys.rpartition("x")[2]
            await user.press("escape")
            assert user.app.screen is user.simulator


@pytest.mark.parametrize(("side", "default_node"), [((1, 2), 5), ((3,), 3)])
def test_every_node_offers_to_repair_cut_links_first(side: tuple[int, ...], default_node: int) -> None:
    session = started(Scenario(cluster=ClusterSpec(nodes=5)))
    session.intervene(do.CutLinks(nodes=side))
    state = session.cursor.state
    assert {list_node_faults(state, nodeid)[0].kind for nodeid in state.nodes} == {do.RestoreLinks}
    assert choose_default_node(state) == default_node


def test_node_offers_its_own_repair_before_that_of_the_links() -> None:
    session = started(Scenario(cluster=ClusterSpec(nodes=5)))
    session.intervene(do.CutLinks(nodes=(1, 2)))
    session.intervene(do.CutPower(node=3))
    assert [entry.kind for entry in list_node_faults(session.cursor.state, 3)[:2]] == [do.StartNode, do.RestoreLinks]


@pytest.mark.parametrize("term", ["merge", "rejoin"])
def test_search_finds_the_repair_of_a_partition(term: str) -> None:
    assert do.RestoreLinks in [entry.kind for entry in ALL_FAULTS if entry.contains([term], "")]


def test_only_node_is_not_offered_a_repair() -> None:
    state = started(Scenario(cluster=ClusterSpec(nodes=1))).cursor.state
    assert list_node_faults(state, 1)[0].kind is do.CutPower


@pytest.mark.slow
@pytest.mark.parametrize("nodes", mark_all_but([3], [2, 3, 5], pytest.mark.nightly))
async def test_message_without_a_selection_is_multicast_in_the_next_visit(nodes: int) -> None:
    async with drive(TotemvizApp(session := started(Scenario(cluster=ClusterSpec(nodes=nodes)))), (80, 24)) as user:
        successor = user.workspace.state.token.node % nodes + 1
        await user.press("m")
        assert [event.node for event in list_results(session, MessageOrdered)] == [successor]


@pytest.mark.slow
async def test_message_without_a_selection_skips_a_node_that_is_off() -> None:
    async with drive(TotemvizApp(started()), (80, 24)) as user:
        await user.press("x", "enter", "m")
        assert [each.node for each in list_actions(user)] == [3, 1]


@pytest.mark.slow
async def test_open_menu_follows_its_node_when_the_terminal_is_resized() -> None:
    async with drive(TotemvizApp(started())) as user:
        await click(user, Selection(2))
        for size in (80, 24), (60, 20), (160, 50):
            await user.resize(*size)
            assert_menu_is_beside(user, Selection(2))


@pytest.mark.slow
async def test_menu_leaves_the_other_nodes_visible_if_there_is_room() -> None:
    async with drive(TotemvizApp(started())) as user:
        await user.press("x")
        nodes = [locate(user, Selection(nodeid)) for nodeid in user.workspace.state.nodes]
        for _ in nodes:
            menu = user.app.screen.query_one(".box").region
            assert not any(map(menu.overlaps, nodes))
            await user.press("tab")


@pytest.mark.slow
@pytest.mark.parametrize("is_click", [True, False])
async def test_tooltip_that_is_about_to_appear_does_not_outlive_a_click_or_a_step(is_click: bool) -> None:
    async with drive(TotemvizApp(multicast_from_a()), (80, 24)) as user:
        user.app.TOOLTIP_DELAY = 3600
        view = user.simulator.query_one(ClusterView)
        place = locate(user, list_visible_packets(view.canvas)[0]).offset
        user.send_mouse(events.MouseMove, *place, 0)
        await user.wait_until(lambda: view.tooltip)
        await (user.click(*place) if is_click else user.press("right"))
        user.simulator._handle_tooltip_timer(view)
        assert not user.simulator.query_one(Tooltip).display


@pytest.mark.slow
async def test_delayed_token_is_shown_in_flight_while_the_timers_drain(monkeypatch: pytest.MonkeyPatch) -> None:
    async with drive(TotemvizApp(started()), (80, 24)) as user:
        await user.press("d", "down")
        assert "500 ms" in user.text
        await user.press("enter")
        assert "500 ms" in user.simulator.narration.text
        view = user.simulator.query_one(ClusterView)
        scenes = []
        monkeypatch.setattr(view, "request_redraw", lambda: scenes.append(view.scene))
        await user.press("right")
        waits = {each.now_ns: each for each in scenes if each.rings[0].token.tags[0].kind == "token_delayed"}
        assert len(waits) > 1
        for scene in waits.values():
            assert scene.rings[0].token.motion is TokenMotion.IN_FLIGHT
            assert all(node.timeout.tone is Tone.TOKEN for node in scene.nodes.values())


@pytest.mark.slow
async def test_held_token_stays_at_its_node_while_a_step_waits_for_it(monkeypatch: pytest.MonkeyPatch) -> None:
    async with drive(TotemvizApp(started()), (80, 24)) as user:
        for _ in range(100):
            if user.workspace.state.token.status == "held":
                break
            await user.press("right")
        assert user.workspace.state.token.status == "held"
        view = user.simulator.query_one(ClusterView)
        motions = set()
        monkeypatch.setattr(view, "request_redraw", lambda: motions.add(view.scene.rings[0].token.motion))
        await user.press("right")
        assert motions and TokenMotion.CIRCLING not in motions


@pytest.mark.slow
async def test_node_menu_has_the_faults_if_a_lesson_leaves_the_choice_to_the_learner() -> None:
    async with drive(open_lesson(str(TESTS / "activities/lessons/data" / "stalled-disk.toml"))) as user:
        await click(user, Selection(3))
        await user.press("down", "down", "enter")
        assert [(type(each), each.node) for each in list_actions(user)][-1] == (do.StallDisk, 3)


async def test_token_of_a_single_node_cannot_be_dropped() -> None:
    async with drive(TotemvizApp(session := started(Scenario(cluster=ClusterSpec(nodes=1)))), (80, 24)) as user:
        await user.press("d", "enter")
        assert not session.world.applied


@pytest.mark.slow
async def test_menu_leaves_the_headline_visible() -> None:
    async with drive(TotemvizApp(started(Scenario(cluster=ClusterSpec(nodes=5)))), (80, 24)) as user:
        picture = user.simulator.query_one(ClusterView).region
        await user.press("x")
        for _ in user.workspace.state.sorted_nodes:
            assert user.app.screen.query_one(".box").region.y >= picture.y
            await user.press("tab")


@pytest.mark.slow
async def test_click_in_the_row_above_or_below_a_packet_selects_it() -> None:
    async with drive(TotemvizApp(multicast_from_a()), (50, 40)) as user:
        view = user.simulator.query_one(ClusterView)
        packet = list_visible_packets(view.canvas)[1]
        x, y = locate(user, packet).offset
        for row in y - 1, y + 1:
            await user.click(x, row)
            assert view.selected_packet == packet
            await user.press("escape")
            assert view.selected_packet is None
