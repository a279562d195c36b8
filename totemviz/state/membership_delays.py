"""How long the membership changes of a simulated node took. Until one is complete, the quorum status is the old one."""

from __future__ import annotations

from collections.abc import Iterable

from totemviz.corosync.effects import QuorumChanged, SyncCompleted, VotesChanged
from totemviz.state.cluster import ClusterState
from totemviz.state.fact_log import FactChange
from totemviz.state.facts import OFFLINE_STATUSES, Status
from totemviz.state.votes import are_votes_too_few
from totemviz.totem.effects import MembershipInstalled, StateEntered
from totemviz.trace import events as ev

_EVENT_TYPES = frozenset(
    {QuorumChanged, VotesChanged, SyncCompleted, MembershipInstalled, StateEntered, ev.WriteFinished}
)


class MembershipDelays:
    """The effects of one node's membership changes. Get them from `measure_membership_delays`.

    Attributes:
        longest_change_ns: The longest time for which a change wasn't complete, and no write succeeded.
        stale_quorum_ns: The total time for which the node reported quorum, although its membership had too few votes.
        is_quorum_stale: Whether that is still the case.
    """

    def __init__(self, state: ClusterState, start_ns: int) -> None:
        self.longest_change_ns = self.stale_quorum_ns = 0
        self.is_quorum_stale = False
        self._state, self._start_ns, self._now_ns = state, start_ns, 0
        self._change_since_ns: int | None = None
        self._count: QuorumChanged | VotesChanged | None = None
        """The latest count of the votes, or None if the node doesn't report quorum."""

    def add(self, time_ns: int, body: object) -> None:
        """Advance to the node's next event. A `body` of None means that corosync has stopped."""
        self.advance(time_ns)
        match body:
            case None:
                self._count, self._change_since_ns, self.is_quorum_stale = None, None, False
            case QuorumChanged():
                self._count, self.is_quorum_stale = body if body.quorate else None, False
            case VotesChanged() if self._count is not None:
                self._count = body
            case MembershipInstalled() if self._count is not None:
                self.is_quorum_stale = are_votes_too_few(self._state, body.members, self._count)
            case StateEntered(state="GATHER") if self._change_since_ns is None and self._count is not None:
                self._change_since_ns = time_ns
            case ev.WriteFinished(result=int(result)) if result >= 0 and self._change_since_ns is not None:
                self._change_since_ns = time_ns
            case SyncCompleted():
                self._change_since_ns = None

    def advance(self, time_ns: int) -> None:
        """Count the time up to the virtual time `time_ns`."""
        self.stale_quorum_ns += (time_ns - self._now_ns) * self.is_quorum_stale
        self._now_ns = time_ns
        if self._change_since_ns is not None and time_ns > self._start_ns:
            self.longest_change_ns = max(self.longest_change_ns, time_ns - self._change_since_ns)


def measure_membership_delays(
    state: ClusterState, events: Iterable[ev.Event], quorum_changes: Iterable[FactChange], start_ns: int, end_ns: int
) -> dict[str, MembershipDelays]:
    """Return the delays of each node by host name. `quorum_changes` are the changes of the nodes' quorum lanes.

    `state` is the cluster after all `events` of a run that ends at the virtual time `end_ns`. A change that is
    complete by `start_ns` is part of the startup, and doesn't count.
    """
    delays = {nodeid: MembershipDelays(state, start_ns) for nodeid in sorted(state.nodes)}
    reports: list[tuple[int, int, object]] = [
        (event.time_ns, event.node, event.body) for event in events if type(event.body) in _EVENT_TYPES
    ]
    stops = (change for change in quorum_changes if change.fact.status in (Status.NO_COROSYNC, *OFFLINE_STATUSES))
    reports += [(change.time_ns, int(change.key.owner), None) for change in stops]
    for time_ns, nodeid, body in sorted(reports, key=lambda report: report[0]):
        delays[nodeid].add(time_ns, body)
    for each in delays.values():
        each.advance(end_ns)
    return {state.nodes[nodeid].info.name: each for nodeid, each in delays.items()}
