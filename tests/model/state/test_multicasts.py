"""Tests that the derived message and gather state matches that of the simulated daemons."""

from collections import Counter
from random import Random

import pytest

from tests.model.state.runs import get_buffered_seqs
from tests.tiers import mark_all_but
from totemviz.jobs import run_job
from totemviz.model.debugger.conditions import compile_condition
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.state.records.multicasts import MulticastTracker
from totemviz.model.steps.step import StepKind
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.states import GATHER, OPERATIONAL, RECOVERY
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import Stepper
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, Scenario, build_cluster_conf
from totemviz.sim.world import World
from totemviz.units import MS, SECOND, Duration

UNTIL_NS = 24 * SECOND


def make_lossy_world(seed: int) -> World:
    """Create four busy nodes with packet loss. One crashes, one is isolated, and both return."""

    def at(second: float) -> Duration:
        return Duration(round(second * SECOND))

    writes = [
        do.WriteFile(at=at(1), node=node, path=f"{node}{{n}}", count=900, interval=at(0.02)) for node in (1, 2, 3)
    ]
    scenario = Scenario(
        seed=seed,
        cluster=ClusterSpec(nodes=4),
        interventions=(
            *writes,
            do.SetPacketLoss(at=at(1), percent=10.0),
            do.KillProcess(at=at(4), node=4),
            do.CutLinks(at=at(10), nodes=(3,)),
            do.StartNode(at=at(16), node=4),
            do.RestoreLinks(at=at(17)),
        ),
    )
    return World(scenario, build_cluster_conf(scenario))


@pytest.mark.slow
@pytest.mark.parametrize("seed", mark_all_but([6], [1, 5, 6], pytest.mark.nightly))
def test_derived_receive_state_matches_daemons(seed):
    world = make_lossy_world(seed)
    rng = Random(seed)
    now_ns = 0
    cursor = Cursor(world.timeline)
    seen = Counter()
    while now_ns < UNTIL_NS:
        now_ns += rng.randrange(10_000, 20 * MS)
        world.run_until(now_ns)
        cursor.move_to(len(world.timeline) - 1)
        messages = cursor.state.multicasts
        for nodeid, host in world.hosts.items():
            receive_state = messages.receive_states.get(nodeid)
            if host.daemon is None:
                assert receive_state is None
                continue
            machine = host.daemon.totem
            node = cursor.state.nodes[nodeid]
            if receive_state is None:  # The node has never been in a ring.
                continue
            aru = machine.old_ring_aru if machine.old_ring_saved else machine.aru
            slots = get_buffered_seqs(machine)
            while machine.state is RECOVERY and aru + 1 in slots:
                aru += 1
            context = f"{now_ns} {nodeid} {machine.state}"
            seen[machine.state] += 1
            assert messages.get_aru(nodeid, receive_state.ring_id) == aru, context
            assert messages.safe.get(receive_state.ring_id, 0) <= aru, (
                f"{context}: not all have what all are said to have"
            )
            ring_messages = [
                message for (ring_id, _), message in messages.messages.items() if ring_id == receive_state.ring_id
            ]
            undelivered = {seq for seq in slots if seq > aru}
            assert {
                message.seq for message in ring_messages if nodeid in message.received and message.seq > aru
            } == undelivered, context
            seen["kept back"] += bool(undelivered)
            if machine.state is GATHER:
                # A node that reaches consensus without getting a new ring recounts the answers when its timer expires.
                is_over = now_ns - node.state_since_ns >= machine.config.consensus_ms * MS
                assert machine.consensus <= node.answered if is_over else machine.consensus == node.answered, context
    assert min(seen[key] for key in (OPERATIONAL, GATHER, RECOVERY, "kept back")) > 20, seen


def test_stepping_through_ring_formation_and_back():
    """Node A crashes while another node is missing its last message."""
    scenario = Scenario()
    session = Simulation(scenario, build_cluster_conf(scenario))
    session.warm_up()
    session.intervene(do.DropMessage(target=3))
    session.intervene(do.WriteFile(node=1))
    assert run_job(session.run_until_job(compile_condition("unsent == 0", ()), SECOND))
    session.intervene(do.CutPower(node=1))
    stepper = Stepper(session)
    steps = []
    for step in stepper.iter_steps():
        steps.append(step)
        if isinstance(session.cursor.event.body, totem.MembershipInstalled):
            break
    for step in steps[-2::-1]:
        assert stepper.back()
        assert stepper.step == step
    bodies = [session.timeline[step.moment.event_id].body for step in steps if step.kind is StepKind.MEMBERSHIP]
    formation = [getattr(body, "state", type(body).__name__) for body in bodies]
    assert formation[:4] == ["DatagramSent", "DatagramSent", "COMMIT", "RECOVERY"], "gather stops at its join"
    assert formation[4] == "MessagesMulticast", "A's last message is sent again"


def test_a_ring_id_that_is_reused_after_a_power_failure_starts_empty() -> None:
    tracker = MulticastTracker()
    ring_id = totem.RingId(1, 14)
    tracker.install_ring(1, ring_id, 0)
    for _ in range(2):
        tracker.record_token(1, ring_id, 9)
    assert tracker.get_aru(1, ring_id) == 9
    tracker.remove_node(1)
    tracker.install_ring(1, ring_id, 0)
    assert tracker.get_aru(1, ring_id) == 0
