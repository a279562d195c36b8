"""Tests for the QDevice and for `pvecm expected` in a simulated cluster."""

import pytest

from totemviz.events.events import DatagramSent, NodeFenced, ToolAnswered
from totemviz.protocols.corosync.conf import CorosyncConf, parse
from totemviz.protocols.corosync.effects import QuorumChanged
from totemviz.protocols.corosync.wire import QdeviceExtraInfo
from totemviz.session.simulation import Simulation
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions.base import NoEffect
from totemviz.sim.scenario import Scenario, make_default_scenario
from totemviz.sim.world import World

from tests.interop.qdevice_recorder import build_conf, load_recording  # isort: skip
from tests.sim.qdevice_cases import PHASES_S, simulate_case
from tests.sim.runs import find_events, run_faults, seconds


def make_conf(nodes: int, *options: str) -> CorosyncConf:
    listed = "".join(f"node {{\nnodeid: {n}\nname: n{n}\nring0_addr: 192.0.2.{n}\n}}\n" for n in range(1, nodes + 1))
    quorum = "\n".join(["provider: corosync_votequorum", *options])
    return parse(f"totem {{\nversion: 2\n}}\nnodelist {{\n{listed}}}\nquorum {{\n{quorum}\n}}\n", "cluster")


def run_conf(conf: CorosyncConf, until_s: float, *interventions: do.AnyIntervention) -> World:
    world = World(Scenario(host_model=HostModel.MEASURED, interventions=interventions), conf)
    world.run_until(int(seconds(until_s)))
    return world


# QDevice


def make_qdevice_conf(*keys: str, nodes: int = 2) -> CorosyncConf:
    return make_conf(nodes, "device {", "model: net", *keys, "}")


def list_quorum_changes(world: World, node: int, after_s: float = 0) -> list[tuple[float, bool, int, int]]:
    """Return (seconds, quorate, votes, quorum) for each quorum change on a node."""
    return [
        (event.time_ns / 1e9, body.quorate, body.votes, body.quorum)
        for event, body in find_events(world.timeline, QuorumChanged, node=node)
        if event.time_ns > seconds(after_s)
    ]


HEARTBEAT_S = 8


@pytest.mark.parametrize("case", load_recording())
def test_qdevice_decisions_match_recordings(case: str) -> None:
    """Compare which nodes keep quorum, and when, with a tolerance of one heartbeat interval."""
    simulations = [simulate_case(case, phase_s) for phase_s in PHASES_S[::2]]
    for real, *simulated in zip(load_recording()[case], *simulations, strict=True):
        assert [verdict.quorate for verdict in real] == [verdict.quorate for verdict in simulated[0]]
        for verdict, *others in zip(real, *simulated, strict=True):
            assert min(others).after_s - HEARTBEAT_S < verdict.after_s < max(others).after_s + HEARTBEAT_S


def test_qdevice_votes_at_startup_and_after_restart() -> None:
    world = run_conf(
        make_qdevice_conf("votes: 1"),
        25,
        do.KillPermanently(at=seconds(6), node=1),
        do.StartNode(at=seconds(9), node=1),
    )
    assert [host.daemon and host.daemon.votequorum.total_votes for host in world.hosts.values()] == [3, 3]


@pytest.mark.slow
@pytest.mark.parametrize("ha_managed", [True, False])
@pytest.mark.parametrize("has_device", [True, False])
def test_survivor_of_two_nodes_depends_on_qdevice_and_ha(ha_managed: bool, has_device: bool) -> None:
    """Check that with HA, the survivor recovers the guest if the QDevice is up, and is fenced if not."""
    conf = parse(build_conf(2, "ffsplit"), "home")
    world = World(make_default_scenario(conf, ha_managed=ha_managed), conf)
    world.run_until(int(seconds(10)))
    if not has_device:
        world.intervene(do.SetQdevicePower())
    world.intervene(do.CutPower(node=2))
    world.run_until(int(seconds(200)))
    resets = [event.node for event, _ in find_events(world.timeline, NodeFenced)]
    assert resets == [1] * (ha_managed and not has_device)
    assert world.guests.is_running("vm:120", 1) == (ha_managed and has_device)
    assert world.hosts[1].daemon.votequorum.quorate == has_device


def test_messages_to_qnetd_stay_in_order_when_the_delay_ends() -> None:
    world = run_faults(15, "delay delay=2s nodes=qnetd at=15s", nodes=2, qdevice=True)
    assert world.qnetd is not None
    connection = world.qnetd._connections[1]
    received = []
    connection.send(lambda _: received.append("first"))
    world.intervene(do.SetLinkDelay(delay=seconds(0)))
    connection.send(lambda _: received.append("second"))
    world.run_until(int(seconds(18)))
    assert received == ["first", "second"]


def test_qdevice_must_be_configured() -> None:
    session = Simulation(Scenario(), make_conf(3))
    with pytest.raises(ValueError, match="no QDevice"):
        session.intervene(do.SetQdevicePower())
    assert list_quorum_changes(run_conf(make_qdevice_conf(), 5), 1)[-1][1:] == (True, 2, 2)


# pvecm expected


def test_pvecm_expected_can_grant_quorum_but_not_remove_it() -> None:
    world = run_conf(
        make_conf(3),
        60,
        do.SetExpectedVotes(at=seconds(4), node=1, votes=9),
        do.CutLinks(at=seconds(5), nodes=(3,)),
        do.SetExpectedVotes(at=seconds(20), node=3, votes=1),
        do.RestoreLinks(at=seconds(25)),
    )
    answers = [(event.node, body.answer) for event, body in find_events(world.timeline, ToolAnswered)]
    assert answers == [(1, "INVALID_PARAM"), (3, "OK")]
    assert [row[1:] for row in list_quorum_changes(world, 3, 6)] == [(False, 1, 2), (True, 1, 1), (True, 3, 2)]


def test_pvecm_expected_fails_without_corosync() -> None:
    world = run_conf(
        make_conf(2), 8, do.KillPermanently(at=seconds(4), node=2), do.SetExpectedVotes(at=seconds(5), node=2, votes=1)
    )
    assert [body.answer for _, body in find_events(world.timeline, ToolAnswered)] == ["LIBRARY"]


def test_pvecm_expected_has_no_effect_if_the_value_is_unchanged() -> None:
    world = run_conf(make_conf(3), 4)
    reasons = [do.SetExpectedVotes(node=1, votes=votes).explain_no_effect(world) for votes in (2, 3, 4)]
    assert reasons == [None, NoEffect("the expected votes are already set to 3"), None]


@pytest.mark.parametrize(("fault", "count"), [("restart_service process=corosync", 1), ("kill process=corosync", 0)])
def test_qdevice_unregisters_only_before_a_clean_stop(fault: str, count: int) -> None:
    world = run_faults(3.5, f"{fault} node=2 at=3s", nodes=2, qdevice=True)
    extra_info = QdeviceExtraInfo(2, b"").encode()
    assert sum(extra_info in body.data for _, body in find_events(world.timeline, DatagramSent)) == count
    assert all(body.quorate for _, body in find_events(world.timeline, QuorumChanged, 1, after_s=3))
