"""Invariants about what must happen eventually, within a deadline, or never in an undisturbed cluster.

These depend on the time of the last disturbance (`Facts.disturbed_ns`). A disturbance is an intervention other than a
write, a link change, a packet that is dropped randomly or manually, a daemon that starts or exits, or a blocked
corosync thread. Packets that are lost on a cut link or sent to a dead node are only consequences.

After the last disturbance, the cluster has `Facts.settle_ns` to settle. If the timeline ends earlier, nothing is
reported. To have liveness checked, a scenario must therefore end by restoring all links, stopping packet loss, and
waiting.
"""

from collections.abc import Mapping
from itertools import combinations

import msgspec

from tests.invariants.base import Handler, Invariant
from tests.invariants.facts import COROSYNC, Facts, NodeFacts
from totemviz.events.events import Event, ProcessKilled
from totemviz.protocols.corosync.effects import DaemonExited
from totemviz.protocols.totem.effects import ConfigurationChange, StateEntered
from totemviz.units import MS

EPSILON_NS = 250 * MS
ROTATIONS = 20
"""The allowance for commit and recovery, in rotations of the slowest token. It is added to `EPSILON_NS`."""


def is_near_join_stalemate(facts: Facts, nodeid: int) -> bool:
    """Return whether a node hears two nodes that restart each other's GATHER forever, as real corosync also does.

    A node answers a join that names other failed nodes, but adopts them only from a member of its own ring. Each answer
    restarts the consensus timer, which therefore never expires. Source: `totemsrp.c: memb_join_process`.
    """

    def ignores(node: NodeFacts, sender: NodeFacts) -> bool:
        is_member = node.configuration is not None and sender.nodeid in node.configuration.members
        is_heard = {(sender.nodeid, node.nodeid), (sender.nodeid, nodeid)}.isdisjoint(facts.cut)
        return is_heard and not is_member and sender.nodeid not in node.failed and bool(sender.failed - node.failed)

    gathering = [node for node in facts.nodes.values() if node.running and node.state == "GATHER"]
    return any(ignores(one, other) and ignores(other, one) for one, other in combinations(gathering, 2))


class Liveness(Invariant):
    """Invariant 30: nodes that can all reach each other eventually form one ring."""

    number = 30
    name = "liveness"
    description = (
        "Once nothing is lost any more, nodes that can all reach each other come to be in one ring, and it turns."
    )

    def get_handlers(self) -> Mapping[type, Handler]:
        return {}

    def finish(self, last: Event, end_ns: int) -> None:
        """Check the final membership of each running node."""
        facts = self.facts
        if not facts.token_ms or end_ns < facts.disturbed_ns + facts.settle_ns:
            return
        running = [nodeid for nodeid, node in facts.nodes.items() if node.running]
        for nodeid in running:
            component = self._find_component(nodeid, running)
            if component is None or is_near_join_stalemate(facts, nodeid):
                continue
            node = facts.get_node(nodeid)
            quiet_s = (end_ns - facts.disturbed_ns) / 1e9
            members = node.configuration.members if node.configuration is not None else ()
            if node.state != "OPERATIONAL":
                self.fail(last, f"is still in {node.state or 'no state'} after {quiet_s:g} s of quiet", nodeid)
            elif members != component:
                self.fail(
                    last, f"is in a ring of {list(members)} after {quiet_s:g} s of quiet with {list(component)}", nodeid
                )
            elif any(facts.get_node(other).ring_id != node.ring_id for other in component):
                self.fail(last, f"is in ring {node.ring_id}, and others of {list(component)} are not", nodeid)

    def _find_component(self, nodeid: int, running: list[int]) -> tuple[int, ...] | None:
        """Return the nodes that a node can reach, or None if they aren't a fully connected, separate group."""
        cut = self.facts.cut
        reached = sorted(other for other in running if other == nodeid or (nodeid, other) not in cut)
        for a in reached:
            for b in running:
                if (a != b and ((a, b) in cut) != (b not in reached)) or ((a, b) in cut) != ((b, a) in cut):
                    return None
        return tuple(reached)


class Accuracy(Invariant):
    """Invariant 31: the membership doesn't change without a disturbance."""

    number = 31
    name = "accuracy"
    description = "With nothing lost, nobody stopped and nobody new, no membership changes."

    def get_handlers(self) -> Mapping[type, Handler]:
        return {StateEntered: self._on_state_entered}

    def _on_state_entered(self, event: Event, body: StateEntered) -> None:
        cut = self.facts.cut
        if any((target, source) not in cut for source, target in cut):
            return  # With a one-way cut, real nodes also keep forming memberships.
        quiet_ns = event.time_ns - self.facts.disturbed_ns
        if (
            body.state == "GATHER"
            and self.facts.token_ms
            and quiet_ns > self.facts.settle_ns
            and not self.facts.blocked
            and not is_near_join_stalemate(self.facts, event.node)
        ):
            self.fail(event, f"enters gather ({body.text}) though nothing has happened for {quiet_ns / 1e9:g} s")


class _Departure(msgspec.Struct):
    """A node that has left. The `waiting` nodes must form a ring without it within about `bound_ns`."""

    nodeid: int
    clean: bool
    event: Event
    bound_ns: int
    waiting: set[int]


class CrashBound(Invariant):
    """Invariant 32: a failed node is removed in time. Checked only in an otherwise healthy cluster."""

    number = 32
    name = "silent crash bound"
    description = (
        "A ring without a silently dead node is there within token + consensus (and hold, and ε); without a node that "
        "left cleanly, within ε."
    )

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._departure: _Departure | None = None

    def get_handlers(self) -> Mapping[type, Handler]:
        return {
            ProcessKilled: self._on_process_killed,
            DaemonExited: self._on_daemon_exited,
            ConfigurationChange: self._on_configuration_change,
        }

    def _on_process_killed(self, event: Event, body: ProcessKilled) -> None:
        if body.process == COROSYNC:
            hold_ms = self.facts.timeouts_ms.get("hold", 0)
            bound_ms = self.facts.token_ms + self.facts.timeouts_ms.get("consensus", 0) + hold_ms
            self._start_departure(event, bound_ms * MS, clean=False)

    def _on_daemon_exited(self, event: Event, body: DaemonExited) -> None:
        if body.reason == "signal":
            self._start_departure(event, 0, clean=True)

    def _start_departure(self, event: Event, bound_ns: int, *, clean: bool) -> None:
        self._check_departure(event)
        facts = self.facts
        departed = facts.get_node(event.node)
        survivors = {nodeid for nodeid, node in facts.nodes.items() if node.running}
        all_nodes = survivors | {event.node}
        is_healthy = (
            bool(facts.token_ms and survivors)
            and not facts.cut
            and not facts.blocked
            and all(facts.get_node(nodeid).state == "OPERATIONAL" for nodeid in all_nodes)
            and all(facts.get_node(nodeid).ring_id == departed.ring_id for nodeid in survivors)
            and departed.configuration is not None
            and set(departed.configuration.members) == all_nodes
        )
        self._departure = None
        if is_healthy:
            self._departure = _Departure(event.node, clean, event, bound_ns, survivors)

    def _get_deadline_ns(self, departure: _Departure) -> int:
        """Return the deadline for a departure, using the latest estimate of the network's delay."""
        slow_ns = ROTATIONS * len(self.facts.nodeids) * self.facts.transit_ns
        return departure.event.time_ns + departure.bound_ns + EPSILON_NS + slow_ns

    def _on_configuration_change(self, event: Event, body: ConfigurationChange) -> None:
        departure = self._departure
        if departure is None or body.transitional:
            return
        deadline_ns = self._get_deadline_ns(departure)
        if event.time_ns > deadline_ns:
            self._check_departure(event)
        elif departure.nodeid not in body.members:
            departure.waiting.discard(event.node)

    def _check_departure(self, event: Event) -> None:
        """Report the nodes that missed the deadline of the pending departure, if it has passed undisturbed."""
        departure = self._departure
        self._departure = None
        if departure is None or event.time_ns <= (deadline_ns := self._get_deadline_ns(departure)):
            return
        if self.facts.was_disturbed_between(departure.event.id, deadline_ns):
            return
        for nodeid in sorted(departure.waiting):
            verb = "left cleanly" if departure.clean else "died"
            bound_s = (deadline_ns - departure.event.time_ns) / 1e9
            self.fail(
                departure.event, f"has no ring without node {departure.nodeid} {bound_s:g} s after that {verb}", nodeid
            )

    def finish(self, last: Event, end_ns: int) -> None:
        """Check the pending departure if its deadline has passed."""
        if self._departure is not None and end_ns > self._get_deadline_ns(self._departure):
            self._check_departure(msgspec.structs.replace(last, time_ns=end_ns))
