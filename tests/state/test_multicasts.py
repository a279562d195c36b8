"""What is told of the order and of the search for members is what the simulated machines really hold."""

from __future__ import annotations

from collections import Counter
from random import Random

import pytest

from totemviz.debugger.conditions import compile_condition
from totemviz.debugger.cursor import Cursor, Step
from totemviz.session.jobs import finish
from totemviz.session.session import Simulation
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, Scenario, cluster_conf
from totemviz.sim.world import World
from totemviz.totem import effects as totem
from totemviz.totem.ring import Ring
from totemviz.totem.states import GATHER, OPERATIONAL, RECOVERY
from totemviz.totem.wire import decode
from totemviz.units import MS, SECOND, Duration

UNTIL_NS = 24 * SECOND


def lossy_world(seed: int) -> World:
    """Four nodes with bad links that write all the time; one dies, one is cut off, both come back."""

    def at(second: float) -> Duration:
        return Duration(round(second * SECOND))

    writes = [do.Write(at=at(1), node=node, path=f"{node}{{n}}", count=900, every=at(0.02)) for node in (1, 2, 3)]
    scenario = Scenario(
        seed=seed,
        cluster=ClusterSpec(nodes=4),
        interventions=(
            *writes,
            do.Loss(at=at(1), percent=10.0),
            do.Kill(at=at(4), node=4),
            do.Cut(at=at(10), nodes=(3,)),
            do.Restart(at=at(16), node=4),
            do.Heal(at=at(17)),
        ),
    )
    return World(scenario, cluster_conf(scenario))


def kept(machine: Ring) -> set[int]:
    """The seqs of the ring whose messages it hands up that it has not released; what recovery brought counts."""
    if machine.state is not RECOVERY:
        return {*machine.regular.slots}
    brought = (decode(slot.mcast.payload) for slot in machine.recovery.slots.values())
    return {*machine.regular.slots} | {m.seq for m in brought if m.ring_id == machine.old_ring_id}


@pytest.mark.parametrize("seed", [1, 5, 6])
def test_the_order_and_the_answers_are_those_of_the_machines(seed):
    world, chance, now_ns = lossy_world(seed), Random(seed), 0
    cursor, seen = Cursor(world.timeline), Counter()
    while now_ns < UNTIL_NS:
        now_ns += chance.randrange(10_000, 20 * MS)
        world.run_until(now_ns)
        cursor.move_to(len(world.timeline) - 1)
        messages = cursor.view.messages
        for nodeid, host in world.hosts.items():
            shelf = messages.shelves.get(nodeid)
            if host.daemon is None:
                assert shelf is None
                continue
            machine, node = host.daemon.ring, cursor.view.nodes[nodeid]
            if shelf is None:  # it has never been in a ring
                continue
            aru, slots = (machine.old_ring_aru if machine.old_ring_saved else machine.aru), kept(machine)
            while machine.state is RECOVERY and aru + 1 in slots:
                aru += 1
            place = f"{now_ns} {nodeid} {machine.state}"
            seen[machine.state] += 1
            assert messages.aru(nodeid, shelf.ring_id) == aru, place
            assert messages.safe.get(shelf.ring_id, 0) <= aru, f"{place}: not all have what all are said to have"
            here = [message for (ring_id, _), message in messages.known.items() if ring_id == shelf.ring_id]
            kept_back = {seq for seq in slots if seq > aru}
            assert {m.seq for m in here if nodeid in m.received and m.seq > aru} == kept_back, place
            seen["kept back"] += bool(kept_back)
            if machine.state is GATHER:
                # who agrees, but gets no new ring of it, counts the answers anew when its timer has run out
                is_over = now_ns - node.state_since_ns >= machine.config.consensus_ms * MS
                assert machine.consensus <= node.answered if is_over else machine.consensus == node.answered, place
    assert min(seen[what] for what in (OPERATIONAL, GATHER, RECOVERY, "kept back")) > 20, seen


def test_steps_lead_through_the_making_of_a_ring_and_back():
    """A dies while one of the others misses its last message."""
    scenario = Scenario()
    session = Simulation(scenario, cluster_conf(scenario))
    session.warm_up()
    session.intervene(do.DropMessage(target=3))
    session.intervene(do.Write(node=1))
    assert finish(session.running_until(compile_condition("unsent == 0", ()), SECOND))
    session.intervene(do.PowerCut(node=1))
    begin, ways = session.cursor.position, {}
    for step in (Step.STAGE, Step.HOP, Step.ROTATION):
        session.cursor.move_to(begin)
        way = []
        while sum(isinstance(event.body, totem.MembershipInstalled) for event in way) < (
            2 if step is Step.STAGE else 1
        ):
            assert session.forward(step)
            way.append(session.cursor.event)
        ways[step] = [
            getattr(event.body, "state", type(event.body).__name__) for event in way if event.time_ns > SECOND
        ]
        for event in way[-2::-1]:
            assert session.back(step)
            assert session.cursor.event == event
    assert ways[Step.HOP][-5:] == ["GATHER", "GATHER", "COMMIT", "RECOVERY", "MembershipInstalled"]
    assert ways[Step.ROTATION][-1] == "MembershipInstalled"
    made = ways[Step.STAGE][ways[Step.STAGE].index("GATHER") :]
    assert made[:8] == [*["GATHER"] * 4, *["COMMIT"] * 2, *["RECOVERY"] * 2]
    assert made[8] == "MessagesMulticast", "A's last message is sent again"
