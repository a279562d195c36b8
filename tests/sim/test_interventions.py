"""Tests for interventions on single packets, single links, and the timeouts of a running cluster."""

import msgspec
import pytest

from tests.interop.qdevice_recorder import build_conf
from tests.invariants import check
from totemviz.events import events as ev
from totemviz.model.state.records.token import InFlightPacket
from totemviz.model.steps.sizes import StepSize
from totemviz.protocols.totem.config import TOTEM_KEYS
from totemviz.protocols.totem.effects import Log, StateEntered
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import Stepper
from totemviz.session.storage.serialize import restore_session, serialize_session
from totemviz.session.storage.share_strings import encode_share_string, load_scenario_from_share_string
from totemviz.sim import interventions as do
from totemviz.sim.interventions.config import RELOADABLE_KEYS
from totemviz.sim.net.links import MANUAL_DROP_REASON
from totemviz.sim.scenario import (
    ClusterSpec,
    Scenario,
    ScenarioError,
    build_cluster_conf,
    make_default_scenario,
    resolve_scenario,
)
from totemviz.sim.scenario import validate_scenario as check_scenario
from totemviz.sim.scenario_files import dump_scenario, parse_scenario
from totemviz.sim.world import World
from totemviz.units import MS, SECOND, US, Duration


def start_simulation() -> Simulation:
    scenario = Scenario()
    session = Simulation(scenario, build_cluster_conf(scenario))
    session.advance(3 * SECOND)
    return session


def step_until_in_flight(session: Simulation, kind: str) -> InFlightPacket:
    """Step forward until a packet of the given kind is in flight, and return that packet."""
    for _ in range(3000):
        for flight in session.cursor.state.packets_in_flight.values():
            if flight.kind == kind:
                return flight
        Stepper(session, size=StepSize.EVENT).forward()
    raise AssertionError(kind)


def get_delivery_events(session: Simulation, flight: InFlightPacket, duration_ns: int = SECOND) -> list[ev.Event]:
    """Advance the simulation, and return the receive and drop events of a packet at its target."""
    session.advance(duration_ns)
    kinds = (ev.DatagramReceived, ev.DatagramDropped)
    return [e for e in session.timeline if isinstance(e.body, kinds) and e.body.sent == flight.send_event_id
            and e.node == flight.target]  # fmt: skip


def test_only_the_selected_token_is_dropped() -> None:
    session = start_simulation()
    flight = step_until_in_flight(session, "orf_token")
    session.intervene(do.DropPacket(sent_event=flight.send_event_id, target=flight.target))
    (dropped,) = get_delivery_events(session, flight)
    assert isinstance(dropped.body, ev.DatagramDropped) and dropped.body.reason == MANUAL_DROP_REASON
    assert isinstance(session.timeline[dropped.cause].body, ev.Intervened)
    assert sum(isinstance(event.body, ev.DatagramDropped) for event in session.timeline) == 1


@pytest.mark.slow
def test_packet_can_be_delayed() -> None:
    session = start_simulation()
    session.intervene(do.WriteFile(node=1))
    flight = step_until_in_flight(session, "mcast")
    session.intervene(do.DelayPacket(sent_event=flight.send_event_id, target=flight.target, duration=Duration(5 * MS)))
    (read,) = get_delivery_events(session, flight)
    assert read.time_ns == flight.since_ns + 5 * MS + 50 * US
    assert check(session.timeline) == []


def test_delivered_packet_cannot_be_dropped() -> None:
    session = start_simulation()
    flight = step_until_in_flight(session, "orf_token")
    session.advance(SECOND)
    drop = do.DropPacket(sent_event=flight.send_event_id, target=flight.target)
    assert session.find_intervention_error(drop)
    session.world.intervene(drop)  # A scenario can still schedule it.
    assert session.advance(SECOND)
    assert not any(isinstance(event.body, ev.DatagramDropped) for event in session.timeline)


@pytest.mark.slow
def test_packet_can_be_dropped_in_the_past() -> None:
    session = start_simulation()
    flight = step_until_in_flight(session, "orf_token")
    position = session.cursor.position
    session.advance(2 * SECOND)
    session.cursor.move_to(position)
    session.intervene(do.DropPacket(sent_event=flight.send_event_id, target=flight.target))
    assert session.branch_tree.current.parent is not None
    (dropped,) = get_delivery_events(session, flight)
    assert isinstance(dropped.body, ev.DatagramDropped)


def test_faults_can_target_single_links() -> None:
    session = start_simulation()
    for action in (
        do.SetPacketLoss(percent=50, source=1, target=2),
        do.SetLinkDelay(delay=Duration(2 * MS), source=3),
        do.CutLinkOneWay(source=2, target=3),
        do.CutLinkOneWay(source=1, target=3),
        do.RestoreLinks(source=1, target=3),
    ):
        session.intervene(action)
    links = session.world.network.links
    assert [pair for pair, link in links.items() if link.loss_percent] == [(1, 2)]
    assert [pair for pair, link in links.items() if link.delay_ns == 2 * MS] == [(3, 1), (3, 2)]
    assert [pair for pair, link in links.items() if link.cut] == [(2, 3)]


def test_changed_timeout_applies_to_new_timers() -> None:
    session = start_simulation()
    session.intervene(do.SetTimeout(key="token", value=1000))
    session.advance(2 * SECOND)
    assert session.cursor.state.nodes[1].token_ms == 1125  # This includes the token coefficient for three nodes.
    session.intervene(do.KillPermanently(node=2))
    killed_ns = session.cursor_time_ns
    session.advance(6 * SECOND)
    lost = next(
        event for event in session.timeline
        if isinstance(event.body, StateEntered) and event.body.state == "GATHER" and event.time_ns > killed_ns
    )  # fmt: skip
    assert lost.time_ns - killed_ns <= 1650 * MS
    assert session.cursor.state.nodes[1].members == (1, 3)
    assert check(session.timeline) == []


@pytest.mark.slow
@pytest.mark.parametrize(("after_ms", "warning_count"), [(2000, 0), (2800, 1)])
def test_token_warning_can_be_disabled_while_its_timer_runs(after_ms: int, warning_count: int) -> None:
    """Check that `timer_function_orf_token_warning` rereads the percentage when it expires."""
    session = start_simulation()
    session.intervene(do.KillPermanently(node=2))
    session.advance(after_ms * MS)
    session.intervene(do.SetTimeout(key="token_warning", value=0))
    session.advance(SECOND)
    lines = [event.body.text for event in session.timeline if isinstance(event.body, Log)]
    assert sum(line.startswith("Token has not been received") for line in lines) == 2 * warning_count


def test_all_keys_except_heartbeat_keys_are_reloadable() -> None:
    heartbeat = {"heartbeat_failures_allowed", "max_network_delay"}
    assert set(RELOADABLE_KEYS) == set(TOTEM_KEYS) - heartbeat
    session = start_simulation()
    session.intervene(do.SetTimeout(key="send_join", value=80))
    session.intervene(do.SetTimeout(key="token_coefficient", value=1000))
    assert {host.totem.config.send_join_ms for host in session.world.hosts.values()} == {80}
    assert session.cursor.state.nodes[1].token_ms == 4000
    for key in heartbeat:
        with pytest.raises(ValueError, match="can't be changed by a reload"):
            session.intervene(do.SetTimeout(key=key, value=60))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("action", "fragment"),
    [
        (do.SetTimeout(key="transport", value=1), "can't be changed by a reload; use one of token"),
        (do.SetTimeout(key="join", value=5), "join"),
        (do.DropPacket(sent_event=1, target=9), "no node 9"),
        (do.CutLinkOneWay(source=0, target=1), "no node 0"),
        (do.CutLinks(nodes=("qnetd",)), "the cluster has no QDevice"),
        (do.RestoreLinks(nodes=(1,), source=2), "can't be combined"),
    ],
)
def test_invalid_intervention_gives_one_line_error(action: do.Intervention, fragment: str) -> None:
    session = start_simulation()
    with pytest.raises(ValueError, match=r"\w") as caught:
        session.intervene(action)  # type: ignore[arg-type]
    assert fragment in str(caught.value)
    assert "\n" not in str(caught.value)


def test_conflicting_timeouts_are_rejected() -> None:
    actions = (do.SetTimeout(key="join", value=3000, at=Duration(SECOND)), do.SetTimeout(key="consensus", value=500))
    late = msgspec.structs.replace(actions[1], at=Duration(2 * SECOND))
    scenario = Scenario(interventions=(actions[0], late))
    with pytest.raises(ScenarioError, match="use 3000 or more"):
        check_scenario(scenario, build_cluster_conf(scenario), "test")
    without_conflict = Scenario(interventions=(late,))
    check_scenario(without_conflict, build_cluster_conf(without_conflict), "test")


def test_duplicated_packet_arrives_twice() -> None:
    session = start_simulation()
    flight = step_until_in_flight(session, "orf_token")
    session.intervene(do.DuplicatePacket(sent_event=flight.send_event_id, target=flight.target))
    assert [type(event.body) for event in get_delivery_events(session, flight)] == [ev.DatagramReceived] * 2


def test_added_node_joins_with_its_vote() -> None:
    session = start_simulation()
    session.intervene(do.AddNode())
    session.advance(7 * SECOND)
    state = session.cursor.state
    assert [node.members for node in state.nodes.values()] == [(1, 2, 3, 4)] * 4
    assert [(node.votes, node.expected_votes) for node in state.nodes.values()] == [(4, 4)] * 4
    assert state.nodes[4].info.letter == "D"
    assert {node.dcdb_mode for node in state.nodes.values()} == {"SYNCED"}
    session.intervene(do.WriteFile(node=4, path="new.conf"))
    session.advance(SECOND)
    assert len(session.cursor.state.writes[1].changes[-1].applied) == 4
    session.intervene(do.KillPermanently(node=4))
    session.advance(SECOND)
    reloaded, conf = load_scenario_from_share_string(encode_share_string(serialize_session(session)))
    assert restore_session(reloaded, conf).timeline[-1] == session.timeline[-1]
    assert check(session.timeline) == []


def test_held_packet_is_overtaken_by_the_next() -> None:
    session = start_simulation()
    session.intervene(do.WriteFile(node=1, content="x" * 90_000))  # The content needs more than one packet.
    flight = step_until_in_flight(session, "mcast")
    session.intervene(do.ReorderPacket(sent_event=flight.send_event_id, target=flight.target))
    session.advance(SECOND)
    received = [event.body.sent for event in session.timeline
            if isinstance(event.body, ev.DatagramReceived) and event.node == flight.target
            and event.body.source == flight.source and event.body.sent >= flight.send_event_id]  # fmt: skip
    assert received.index(flight.send_event_id) > 0


@pytest.mark.slow
def test_restart_is_accepted_if_only_an_ha_daemon_is_missing() -> None:
    scenario = make_default_scenario()
    session = Simulation(scenario, build_cluster_conf(scenario))
    session.advance(6 * SECOND)
    restart = do.StartNode(node=2)
    assert session.find_intervention_error(restart) == "the node is already running"

    session.intervene(do.KillPermanently(node=2, process="pve-ha-crm"))
    assert session.find_intervention_error(restart) == ""
    session.intervene(restart)
    session.advance(4 * SECOND)
    assert session.world.hosts[2].processes.is_alive("pve-ha-crm")


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ('action = "partition", nodes = ["qnetd", 1]', {(0, 2), (2, 0), (1, 2), (2, 1)}),
        ('action = "partition", nodes = [1], keep_qnetd = true', {(1, 2), (2, 1)}),
        ('action = "partition_one_way", source = 1, target = "qnetd"', {(1, 0)}),
        ('action = "loss", percent = 5, source = 1, target = 0', {(1, 0), (1, 2)}),
        ('action = "loss", percent = 5, source = "qnetd"', {(0, 1), (0, 2)}),
        ('action = "loss", percent = 5, nodes = [2]', {(0, 2), (2, 0), (1, 2), (2, 1)}),
    ],
)
def test_link_faults_can_select_the_qnetd_host(fields: str, expected: set[tuple[int, int]]) -> None:
    scenario = parse_scenario(f"interventions = [{{ {fields} }}]", "test")
    scenario = msgspec.structs.replace(scenario, cluster=ClusterSpec(conf_text=build_conf(2, "ffsplit")))
    assert parse_scenario(dump_scenario(scenario), "saved") == scenario
    world = World(*resolve_scenario(scenario, "test"))
    world.run_until(0)
    assert {pair for pair, link in world.network.links.items() if link.cut or link.loss_percent} == expected


def test_a_repeated_write_is_skipped_while_its_node_is_off():
    session = start_simulation()
    session.intervene(do.WriteFile(node=1, count=3, interval=Duration(100 * MS)))
    session.advance(50 * MS)
    session.intervene(do.CutPower(node=1))
    session.advance(SECOND)
    assert [event.body.write for event in session.timeline if isinstance(event.body, ev.WriteStarted)] == [1]


def test_a_packet_that_is_selected_by_its_kind_is_not_promised_to_exist(snapshot) -> None:
    assert do.DropPacket(kind="orf_token").describe() == snapshot
    assert do.DropPacket(kind="orf_token", sent_event=7).describe() == snapshot
