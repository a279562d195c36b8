"""Invariants of the services: consistent CPG views, one quorate partition, and a stable quorum."""

from collections.abc import Mapping

from tests.invariants.base import Handler, Invariant
from tests.invariants.facts import Facts
from totemviz.events.events import Event, ProcessKilled, ProcessStarted, RunStarted, TimerExpired
from totemviz.protocols.corosync.effects import ConfchgReason, CpgConfchg, DaemonExited, QuorumChanged
from totemviz.protocols.corosync.vote_table import NodeFlag, compute_majority
from totemviz.protocols.corosync.votequorum import LAST_MAN_STANDING_TIMER
from totemviz.protocols.corosync.wire import VOTEQUORUM, NodeInfoMessage, ServiceMessage, VotequorumReconfigure
from totemviz.protocols.pmxcfs.effects import PmxcfsExited
from totemviz.protocols.totem.effects import PacketDelivered

_LEFT = frozenset({ConfchgReason.LEAVE, ConfchgReason.NODEDOWN, ConfchgReason.PROCDOWN})
_JOINED = frozenset({ConfchgReason.JOIN, ConfchgReason.NODEUP})
_Process = tuple[int, int]


class ConfchgBalance(Invariant):
    """Invariant 37: each CPG view follows from the previous one, except when the client has just joined."""

    number = 37
    name = "CPG views add up"
    description = (
        "For each client the members after a configuration change are those before it, without the left and with the "
        "joined; who joins or leaves has a reason for it."
    )

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._members: dict[tuple[int, int], frozenset[_Process]] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {
            CpgConfchg: self._on_cpg_confchg,
            ProcessKilled: self._forget_node,
            DaemonExited: self._forget_node,
            PmxcfsExited: self._forget_node,
        }

    def _on_cpg_confchg(self, event: Event, body: CpgConfchg) -> None:
        members, left, joined = (
            frozenset((member.nodeid, member.pid) for member in view) for view in (body.members, body.left, body.joined)
        )
        client = (event.node, body.client)
        before = self._members.get(client)
        self._members[client] = members
        begins = any(member.nodeid == event.node for member in body.joined)
        if before is not None and not begins and members != (before - left) | joined:
            expected = sorted((before - left) | joined)
            self.fail(event, f"group {body.group} has {sorted(members)}, but what changed leads to {expected}")
        for view, reasons, word in ((body.left, _LEFT, "leaves"), (body.joined, _JOINED, "joins")):
            for member in view:
                if member.reason not in reasons:
                    self.fail(event, f"{member.nodeid}/{member.pid} {word} group {body.group} with {member.reason!r}")

    def _forget_node(self, event: Event, _: object) -> None:
        """Forget the views of a node's clients, which have exited or lost their connections."""
        for client in [client for client in self._members if client[0] == event.node]:
            del self._members[client]


class OneQuoratePartition(Invariant):
    """Invariant 38: at most one partition is quorate.

    `two_node` is exempt. So is a partition that wins a tie in the two cases in which real votequorum splits with the
    default tie breaker: the expected votes are odd, so the other partition can have a majority, or each partition has
    its own tie-breaker node, which is the lowest (or, for both, the highest) member of its last majority. A list of
    tie-breaker nodes can also split after a reboot. The events don't show the list, so that split is a violation.
    """

    number = 38
    name = "one quorate partition"
    description = "Two partitions without a common member that expect the same votes are not quorate at the same time."

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._quorate: dict[int, QuorumChanged] = {}
        self._last_majority: dict[int, tuple[int, ...]] = {}
        self._has_tie_breaker = False

    def get_handlers(self) -> Mapping[type, Handler]:
        return {
            RunStarted: self._on_run_started,
            QuorumChanged: self._on_quorum_changed,
            ProcessKilled: self._on_process_killed,
            DaemonExited: self._forget_node,
        }

    def _on_run_started(self, event: Event, body: RunStarted) -> None:
        self._has_tie_breaker = "auto_tie_breaker" in body.quorum_options

    def _on_quorum_changed(self, event: Event, body: QuorumChanged) -> None:
        self._quorate.pop(event.node, None)
        if not body.quorate or body.quorum < compute_majority(body.expected_votes):
            return
        if body.votes >= body.quorum:
            self._last_majority[event.node] = body.members
        for node, other in self._quorate.items():
            is_split = body.expected_votes == other.expected_votes and not set(body.members) & set(other.members)
            if is_split and not self._can_tie_breaker_split({event.node: body, node: other}):
                own_members = list(body.members)
                other_members = list(other.members)
                self.fail(
                    event,
                    f"{own_members} are quorate, and so are {other_members} at node {node}, who have nobody in common",
                )
        self._quorate[event.node] = body

    def _can_tie_breaker_split(self, reports: dict[int, QuorumChanged]) -> bool:
        """Return whether the tie breaker explains why two nodes of different partitions are quorate."""
        minorities = {node: report for node, report in reports.items() if report.votes < report.quorum}
        has_won_ties = all(
            report.votes == report.expected_votes // 2 and node in self._last_majority
            for node, report in minorities.items()
        )
        if not self._has_tie_breaker or not minorities or not has_won_ties:
            return False
        is_odd = any(report.expected_votes % 2 for report in reports.values())
        return is_odd or any(
            all(choose(self._last_majority[node]) in report.members for node, report in reports.items())
            for choose in (min, max)
        )

    def _on_process_killed(self, event: Event, body: ProcessKilled) -> None:
        if body.process == "corosync":
            self._forget_node(event, body)

    def _forget_node(self, event: Event, _: object) -> None:
        self._quorate.pop(event.node, None)
        self._last_majority.pop(event.node, None)


class QuorumStays(Invariant):
    """Invariant 39: the quorum never decreases without a reason. `two_node` is exempt."""

    number = 39
    name = "quorum stays"
    description = (
        "Quorum does not fall without an operator's word, a node that says it leaves, last_man_standing, or the "
        "expected votes of a quorate node that an inquorate one takes over."
    )

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._last_reported: dict[int, QuorumChanged] = {}
        self._excused: set[int] = set()

    def get_handlers(self) -> Mapping[type, Handler]:
        return {
            QuorumChanged: self._on_quorum_changed,
            PacketDelivered: self._on_packet_delivered,
            TimerExpired: self._on_timer_expired,
            ProcessStarted: self._on_process_started,
        }

    def _on_process_started(self, event: Event, body: ProcessStarted) -> None:
        if body.process == "corosync":
            self._last_reported.pop(event.node, None)
            self._excused.discard(event.node)

    def _on_timer_expired(self, event: Event, body: TimerExpired) -> None:
        if body.timer == LAST_MAN_STANDING_TIMER:
            self._excused.add(event.node)

    def _on_packet_delivered(self, event: Event, body: PacketDelivered) -> None:
        if not self.facts.traffic.has_packet(body.ring_id, body.seq):
            self._excused.add(event.node)  # The packet's content is unknown, so it could be a valid reason.
        for sent in self.facts.traffic.get_completed_messages(body.ring_id, body.seq):
            if sent.service == VOTEQUORUM and self._can_lower_quorum(event.node, sent.decode_body()):
                self._excused.add(event.node)

    def _can_lower_quorum(self, node: int, message: ServiceMessage) -> bool:
        if isinstance(message, VotequorumReconfigure):
            return True
        if not isinstance(message, NodeInfoMessage) or not message.nodeid:
            return False
        reported = self._last_reported.get(node)
        adopts = (
            message.flags & NodeFlag.QUORATE
            and message.nodeid != node
            and reported is not None
            and not reported.quorate
        )
        return bool(message.flags & NodeFlag.LEAVING or adopts)

    def _on_quorum_changed(self, event: Event, body: QuorumChanged) -> None:
        before = self._last_reported.get(event.node)
        self._last_reported[event.node] = body
        excused = event.node in self._excused or body.quorum < compute_majority(body.expected_votes)
        self._excused.discard(event.node)
        if before is not None and body.quorum < before.quorum and not excused:
            self.fail(event, f"its quorum falls from {before.quorum} to {body.quorum} for no reason")
