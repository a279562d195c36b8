"""Whatever the headline claims of random runs is so in the simulated machines: facts against facts, no words.

``python -m tests.narration.test_statements 50`` plays more runs than the suite does.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable, Iterator
from random import Random
from typing import Any

import pytest

from tests.interop.device import conf_text
from tests.sim.runs import found
from totemviz.analysis.causal_graph import Causes
from totemviz.corosync.conf import parse
from totemviz.corosync.effects import QuorumChanged
from totemviz.debugger.conditions import compile_condition
from totemviz.debugger.cursor import Cursor
from totemviz.debugger.idle import is_idle
from totemviz.narration.guest_status import waits_for
from totemviz.narration.headline import claims, in_words
from totemviz.narration.statements import Claim, Happened, NothingYet, guests, nodes, ring, watchdog
from totemviz.session.jobs import finish
from totemviz.session.session import Simulation
from totemviz.sim import interventions as do
from totemviz.sim.host.host import Host
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import ClusterSpec, HaSpec, Scenario, cluster_conf
from totemviz.sim.world import World
from totemviz.totem import effects as totem
from totemviz.totem.ring import Ring
from totemviz.totem.states import COMMIT, GATHER, OPERATIONAL, RECOVERY
from totemviz.totem.wire import Token
from totemviz.units import MS, SECOND, Duration

SHORT_NS, LONG_NS = 30 * SECOND, 240 * SECOND


def random_world(seed: int, end_ns: int) -> World:
    """Two to five nodes, some with a tiny window, to whom all kinds of things happen; in long runs watchdogs, too."""
    chance = Random(seed)
    nodeids = range(1, chance.randint(2, 5) + 1)
    ha = HaSpec(tuple(nodeids)) if end_ns == LONG_NS else HaSpec()

    def one() -> do.AnyIntervention:
        node, moment = chance.choice(nodeids), Duration(chance.randrange(2 * SECOND, end_ns // 2))
        length = Duration(chance.randrange(10 * MS, 15 * SECOND))
        return chance.choice(
            (
                do.Kill(at=moment, node=node),
                do.PowerCut(at=moment, node=node),
                do.Leave(at=moment, node=node),
                do.Restart(at=moment, node=node),
                do.Cut(at=moment, nodes=(node,)),
                do.Heal(at=moment),
                do.Pause(at=moment, node=node, duration=length),
                do.StallDisk(at=moment, node=node, duration=length),
                do.DiskFault(at=moment, node=node, fault=chance.choice(("stuck", "io_error", "full"))),
                do.DropToken(at=moment, count=chance.randint(1, 9)),
                do.Loss(at=moment, percent=chance.choice((0.0, 5.0, 20.0))),
            )
        )

    def last_words() -> tuple[do.AnyIntervention, ...]:
        """A node dies when one of the others misses what it has just sent."""
        node, moment = chance.choice(nodeids), chance.randrange(2 * SECOND, end_ns // 2)
        return (
            do.DropMessage(at=Duration(moment), target=node % len(nodeids) + 1),
            do.Write(at=Duration(moment), node=node),
            do.Kill(at=Duration(moment + chance.randrange(MS // 20, MS // 2)), node=node),
            do.Restart(at=Duration(moment + 6 * SECOND), node=node),
        )

    every = Duration(chance.randrange(5 * MS, 400 * MS))
    writes = [do.Write(at=Duration(SECOND), node=node, path=f"{node}{{n}}", count=200, every=every) for node in nodeids]
    scenario = Scenario(
        seed=seed,
        host_model=chance.choice((HostModel.MEASURED, HostModel.MEASURED, HostModel.ARTICLE)),
        cluster=ClusterSpec(nodes=len(nodeids), totem={"window_size": chance.choice((2, 50)), "token": 1000}),
        ha=ha,
        interventions=(*writes, *(one() for _ in range(10)), *last_words(), *last_words()),
    )
    return World(scenario, cluster_conf(scenario))


class Machines:
    """The truth at a moment."""

    def __init__(self, world: World, cursor: Cursor) -> None:
        self.world, self.view = world, cursor.view

    def __getitem__(self, nodeid: int) -> Ring | None:
        daemon = self.world.hosts[nodeid].daemon
        return daemon.ring if daemon is not None else None  # type: ignore[return-value]

    def host(self, nodeid: int) -> Host:
        return self.world.hosts[nodeid]

    @property
    def living(self) -> list[Ring]:
        return [machine for nodeid in self.world.hosts if (machine := self[nodeid]) is not None]

    def flies(self, source: int, target: int) -> bool:
        """Whether a token is between the two."""
        planned = self.world.scheduler.planned()
        return any(
            one.action == self.world.arrive and one.args[:2] == (source, target) and one.args[3][3] == 0
            for one in planned
        )

    def is_gone(self, nodeid: int) -> bool:
        """Dead, and every living node counts on it."""
        return self[nodeid] is None and all(nodeid in machine.members for machine in self.living)


def has(machine: Ring | None, seq: int) -> bool:
    """Whether a node has a message of the ring that it is in."""
    return machine is not None and (seq in machine.sort_queue() or seq <= machine.aru)


def stage(claim: ring.Stage, now: Machines) -> bool:
    """Messages are where they are said to be; at the end of the visit also those that wait."""
    machine, done = now[claim.node], claim.done
    if machine is None:
        return True
    if isinstance(done, totem.TokenReceived):
        return has(machine, done.my_aru + 1) == (done.my_aru >= done.seq) or done.my_aru == done.seq
    if isinstance(done, totem.RetransmitChecked):
        missed = (*done.requested, *(seq for seq, _ in done.missing))
        return all(has(machine, seq) for seq in done.resent) and not any(has(machine, seq) for seq in missed)
    if isinstance(done, totem.MessagesMulticast):
        return all(has(machine, done.first_seq + offset) for offset in range(done.count))
    waiting = len(machine.send_queue()) + machine.packer.staged  # a message that fills no packet waits in the packer
    return machine.successor() == done.successor and now.view.nodes[claim.node].queue <= waiting


def reached(claim: ring.Reached, now: Machines) -> bool:
    """“Everybody” are all who run and are in that ring."""
    visit = now.view.visit
    ring_id = visit.received.ring_id
    members = [machine for machine in now.living if machine.ring_id == ring_id and machine.state is OPERATIONAL]
    return all(machine.aru >= claim.seq - len(claim.open) for machine in members)


def gathering(claim: ring.Gathering, now: Machines) -> bool:
    machine = now[claim.node]
    if now.host(claim.node).processes.threads["corosync"].blocked:
        return True  # who waits in the kernel has not said yet how far he is
    assert machine is not None
    asked = not machine.consensus & {*claim.silent}
    return machine.state is GATHER and (*machine.failed,) == claim.failed and asked


def forming(claim: ring.Forming, now: Machines) -> bool:
    found = {(now[node].state.value, now[node].ring_id) for _, members in claim.rings for node in members}
    return found == {(claim.state, ring_id) for ring_id, _ in claim.rings}


def place(claim: ring.Place, now: Machines) -> bool:
    """Held by a representative until somebody has something to send, in the socket of who does not run, or between."""
    where, machine = claim.place, now[claim.place.node] if claim.place.node else None
    if where.how == "held":
        callers = [caller for nodeid in where.callers if (caller := now[nodeid]) is not None]
        called = all(caller.send_queue() or caller.packer.staged for caller in callers)
        return machine.is_rep and called and (bool(where.callers) or machine.token_held)
    if where.how == "waiting":
        return claim.is_new or bool(now.host(where.node).processes.threads["corosync"].inbox)
    if where.how == "flying":
        return claim.is_new or now.flies(where.node, where.target)
    return not any(now.flies(a, b) for a in now.world.hosts for b in now.world.hosts)


def lost(claim: ring.TokenLost, now: Machines) -> bool:
    """It died with a node; or its sender has a copy, and nobody has taken a later one."""
    machine = now[claim.node]
    if not claim.target or machine is None:
        return machine is None
    sent = machine.last_sent
    ring_mates = (one for one in now.living if one.ring_id == machine.ring_id)
    return not isinstance(sent, Token) or all(one.token_seq < sent.token_seq for one in ring_mates)


def blocked(claim: nodes.Blocked, now: Machines) -> bool:
    threads = now.host(claim.node).processes.threads
    return all(threads[process].blocked for process in claim.processes)


def in_parts(claim: nodes.InParts, now: Machines) -> bool:
    """Quorum is what was told: while the services agree on a new ring votequorum has counted, but serves nobody."""
    rings = [{now[node].ring_id for node in part} for part in claim.parts]
    writers = {node for part in claim.writers or () for node in part}
    quorate = {node for part in claim.parts for node in part if now.host(node).daemon.quorum.quorate}
    return all(len(ids) == 1 for ids in rings) and quorate <= writers


def read_only(claim: nodes.ReadOnly, now: Machines) -> bool:
    """As corosync says, or as pmxcfs has heard of it."""
    hosts = [now.host(node) for node in claim.nodes]
    quorate = [host.daemon.votequorum.quorate and host.pmxcfs is not None and host.pmxcfs.quorate for host in hosts]
    return not any(quorate)


def gone(claim: nodes.Gone, now: Machines) -> bool:
    if claim.how in ("dead", "goodbye") and not claim.has_token:
        return now.is_gone(claim.node)
    return now[claim.node] is None


def idle_disk(claim: nodes.IdleDisk, now: Machines) -> bool:
    disk, now_ns = now.host(claim.node).disk, now.world.now_ns
    if claim.trouble == "hangs":
        return disk.device.silent(now_ns)
    if claim.left_ns:
        return max(disk.device.backup_until_ns, disk.device.guests_until_ns) > now_ns
    faults = {"full": disk.full, "io_error": disk.io_error, "lies": disk.lies, "slow": disk.device.slowness > 1}
    return bool(faults[claim.trouble])


def lost_saves(claim: nodes.SaveLost, now: Machines) -> bool:
    """No /etc/pve has them."""
    running = [host.pmxcfs for host in now.world.hosts.values() if host.pmxcfs is not None]
    return not any(one.memdb.lookup(one.resolved(path)) for one in running for path in claim.paths)


def is_the_news(claim: Happened, now: Machines) -> bool:
    return claim.event is now.world.timeline[now.view.event_id]


def runs(guest: str, now: Machines) -> tuple[int, ...]:
    return tuple(nodeid for nodeid in now.world.hosts if now.world.guests.runs(guest, nodeid))


def device_missed(claim: nodes.DeviceMissed, now: Machines) -> bool:
    """The nodes of the ring have just enough votes."""
    return all(
        daemon is not None and daemon.votequorum.quorum == len(daemon.votequorum.table.members())
        for daemon in (now.host(node).daemon for node in claim.nodes)
    )


def loses_quorum(claim: nodes.LosesQuorum, now: Machines) -> bool:
    """Who runs and is not cut off from it is too few."""
    links = now.world.network.links
    for node in claim.nodes:
        cut = [peer for pair, link in links.items() if link.cut and node in pair for peer in pair if peer != node]
        near = [peer for peer in now.world.hosts if peer not in cut and now[peer] is not None]
        if len(near) >= now.host(node).daemon.votequorum.quorum:
            return False
    return True


def test_what_comes_of_a_pulled_cable_is_said_at_once() -> None:
    """Who keeps quorum, when the watchdog resets the other, and then until when its guest is back at the latest."""
    session = Simulation(Scenario(ha=HaSpec((1, 2))), parse(conf_text(2, "ffsplit"), "home"))
    session.warm_up()
    session.intervene(do.Cut(nodes=(2,)))
    (told,) = [claim for claim in claims(session.cursor.view) if isinstance(claim, nodes.LosesQuorum)]
    assert (told.nodes, told.keeping, told.reset) == ((2,), (1,), (2,))
    reset_ns = session.cursor.view.time_ns + told.left_ns
    session.advance(told.left_ns + 3 * SECOND)
    view = session.cursor.view
    assert abs(view.nodes[2].fenced_ns - reset_ns) < 2 * SECOND
    assert view.nodes[1].quorate
    guest = view.guests["vm:120"]
    waiting = waits_for(view, guest, view.time_ns)
    assert waiting is not None
    session.advance(waiting.left_ns + SECOND)
    assert session.cursor.view.guests[guest.name].runs_on == (1,), waiting.short


def test_who_loses_the_quorum_device_is_told_what_that_means() -> None:
    """No guest is promised back while nobody keeps the quorum for it, and what is off is named if it helps."""
    session = Simulation(Scenario(ha=HaSpec((1, 2))), parse(conf_text(2, "ffsplit"), "home"))
    session.warm_up()
    session.intervene(do.QuorumDevice())
    (missed,) = [claim for claim in claims(session.cursor.view) if isinstance(claim, nodes.DeviceMissed)]
    assert missed.nodes == (1, 2)
    assert len(missed.told(session.cursor.view)) < 80, "the word that matters is its last but three"
    assert device_missed(missed, Machines(session.world, session.cursor))
    session.intervene(do.PowerCut(node=2))
    read_only = []
    for _ in range(90):
        session.advance(2 * SECOND)
        view = session.cursor.view
        assert all(wait.left_ns < 0 for guest in view.guests.values() if (wait := waits_for(view, guest, view.time_ns)))
        read_only += [claim for claim in claims(view) if isinstance(claim, nodes.ReadOnly | nodes.Start)]
    assert read_only[-2:] == [nodes.ReadOnly((1,)), nodes.Start((2, 0), together=False)]
    (alone,) = [event for event, body in found(session.timeline, QuorumChanged, 1, after_s=8) if not body.quorate][:1]
    causes = Causes(session.timeline)
    firsts = [causes.chain(cause.event_id)[-1][0].body for cause in causes.of(alone)]
    assert {"quorum_device", "power_cut"} <= {getattr(first, "action", "") for first in firsts}
    session.intervene(do.QuorumDevice(power="on"))
    waiting = set()
    while not session.cursor.view.nodes[1].quorate:
        session.advance(SECOND // 4)
        view = session.cursor.view
        waiting |= {wait.what for guest in view.guests.values() if (wait := waits_for(view, guest, view.time_ns))}
        read_only += [claim for claim in claims(view) if isinstance(claim, nodes.ReadOnly)]
    assert read_only[-1] == nodes.ReadOnly((1,), awaited=True), "whoever is about to have quorum needs no other node"
    assert "the quorum device has to vote first" in waiting
    session.intervene(do.PowerCut(node=1))
    for power, told in (("off", "Start A and B."), ("on", "Start A or B.")):
        session.intervene(do.QuorumDevice(power=power))
        view = session.cursor.view
        assert in_words(claims(view), view).endswith(told)


CHECKS: dict[type[Claim], Callable[[Any, Machines], bool]] = {
    ring.NoRing: lambda claim, now: not any(machine.members for machine in now.living),
    ring.Forming: forming,
    ring.Gathering: gathering,
    ring.NewRing: lambda claim, now: any(machine.members == claim.members for machine in now.living),
    ring.TokenLost: lost,
    ring.HeldUntil: lambda claim, now: claim.left_ns <= now[now.view.token.node].config.hold_ms * MS,
    ring.Reached: reached,
    ring.Place: place,
    ring.Stage: stage,
    nodes.Blocked: blocked,
    nodes.LeftBehind: blocked,
    nodes.Frozen: lambda claim, now: now.host(claim.node).disk.device.silent(now.world.now_ns),
    nodes.Gone: gone,
    nodes.NoneRuns: lambda claim, now: not now.living,
    nodes.InParts: in_parts,
    nodes.ReadOnly: read_only,
    nodes.Start: lambda claim, now: all(now[node] is None for node in claim.off if node),
    nodes.LosesQuorum: loses_quorum,
    nodes.SaveLost: lost_saves,
    nodes.IdleDisk: idle_disk,
    nodes.DeviceMissed: device_missed,
    watchdog.RunTwice: lambda claim, now: all(runs(guest, now) == where for guest, where in claim.guests),
    watchdog.Threat: lambda claim, now: all(now.host(node).processes.powered for node in claim.nodes),
    watchdog.KeepsLock: lambda claim, now: now.host(claim.node).processes.powered,
    watchdog.WereReset: lambda claim, now: all(now[node] is None for node in claim.nodes),
    guests.Off: lambda claim, now: not any(runs(guest, now) for guest in claim.guests),
    guests.Back: lambda claim, now: {node for guest in claim.guests for node in runs(guest, now)} == {*claim.nodes},
}
"""What must be so in the machines when a claim is made."""


def _wrong_rings(now: Machines) -> Iterator[str]:
    """Who is said to be in which ring, by the panels and by a comparison."""
    for nodeid, node in now.view.nodes.items():
        machine, thread = now[nodeid], now.host(nodeid).processes.threads["corosync"]
        if machine is not None and machine.listening and not thread.blocked:
            coming = machine.new_members if machine.state in (COMMIT, RECOVERY) else ()
            members = machine.members if machine.state is OPERATIONAL else coming
            if {*node.ring_members} != {*members}:
                yield f"event {now.view.event_id}: {nodeid} in a ring of {node.ring_members}, and not of {members}"


LASTING = (ring.Stage, ring.Reached, watchdog.RunTwice, guests.Off)
"""True until the end of what a machine does at once; of all others the last event of it must tell the truth."""


def wrong(seed: int, end_ns: int, seen: Counter[type[Claim]]) -> Iterator[str]:
    """Look at many moments of a random run, few of them idle; gives what is claimed and not so."""
    world, chance = random_world(seed, end_ns), Random(seed)
    cursor = Cursor(world.timeline)
    while world.now_ns < end_ns:
        first = len(world.timeline)
        world.step()
        for event in range(first, len(world.timeline)):
            if chance.random() > (0.01 if is_idle(world.timeline[event]) else 0.2):
                continue
            cursor.move_to(event)
            if event == len(world.timeline) - 1:
                yield from _wrong_rings(Machines(world, cursor))
            for claim in claims(cursor.view):
                seen[type(claim)] += 1
                is_over = event < len(world.timeline) - 1 and type(claim) not in LASTING
                if not is_over and not CHECKS.get(type(claim), is_the_news)(claim, Machines(world, cursor)):
                    yield f"seed {seed}, event {event}, {cursor.view.time_ns / 1e9:.6f} s: {claim}"


@pytest.mark.parametrize(("seed", "end_ns"), [(1, SHORT_NS), (2, SHORT_NS), (9, SHORT_NS), (3, LONG_NS)])
def test_what_is_claimed_is_so(seed: int, end_ns: int) -> None:
    assert [*wrong(seed, end_ns, Counter())] == []


def test_what_a_dead_sender_said_has_not_reached_everybody() -> None:
    """It has received all that it sent itself, and C nothing of it: nobody asks the dead one."""
    scenario = Scenario()
    session = Simulation(scenario, cluster_conf(scenario))
    session.warm_up()
    for deed in (do.DropMessage(target=3), do.Write(node=1)):
        session.intervene(deed)
    assert finish(session.running_until(compile_condition("unsent == 0", ()), SECOND))
    session.intervene(do.PowerCut(node=1))
    found = [claim for claim in claims(session.cursor.view) if isinstance(claim, ring.Reached)]
    assert [len(claim.open) for claim in found] == [1]


def test_every_claim_is_checked() -> None:
    """But those that only a recording makes, or a cluster with two links."""

    def kinds(kind: type[Claim]) -> Iterator[type[Claim]]:
        for below in kind.__subclasses__():
            if below.__module__.startswith("totemviz.trace"):
                yield below
            yield from kinds(below)

    assert {*kinds(Claim)} - CHECKS.keys() - {NothingYet, Happened, ring.OfToken, nodes.LinkDown} == set()


if __name__ == "__main__":
    tally: Counter[type[Claim]] = Counter()
    for number in range(int(sys.argv[1])):
        for line in [*wrong(number, LONG_NS if number % 4 == 3 else SHORT_NS, tally)][:3]:
            print(line)
    print({kind.__name__: count for kind, count in tally.most_common()})
    print("never claimed:", [kind.__name__ for kind in CHECKS if not tally[kind]])
