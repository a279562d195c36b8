"""Inference of when a restarted host or corosync went down, which can be long after the last line of its log.

This is `Rule.RESTART`. A node misses a peer if it has lost its last link to the peer, or has formed a membership
without it. The node that reports this is the witness.
"""

from collections import defaultdict
from collections.abc import Iterable

from msgspec.structs import replace

from totemviz.events.events import HostLinkChanged, NodeBooted, ProcessStarted
from totemviz.events.logcatalog.matcher import COROSYNC
from totemviz.events.logcatalog.rows import LogEvent
from totemviz.events.status import Part, State, Status
from totemviz.protocols.totem.effects import Log, MembershipInstalled, StateEntered
from totemviz.protocols.totem.states import GatherReason
from totemviz.recording.logs.log_line import LogLine
from totemviz.recording.logs.logged_event import UNEXPLAINED_STATES, LoggedEvent
from totemviz.recording.rules import Rule
from totemviz.units import SECOND

_MAX_CONSENSUS_NS = 15 * SECOND
"""The longest time between a token timeout and the report that a node is missing."""


def date_restarts(events: list[LoggedEvent]) -> None:
    """Move each restart to the time when another node detected the outage.

    `events` must be sorted by time. The list is modified in place and remains sorted.
    """
    for index, event in enumerate(events):
        if event.state is State.RESTARTED and (missed_ns := _find_first_missed_ns(events, index)):
            events[index] = replace(event, time_ns=missed_ns, rule=Rule.RESTART)
    events.sort(key=lambda event: event.time_ns)


def _find_first_missed_ns(events: list[LoggedEvent], index: int) -> int | None:
    """Return when the node of `events[index]` was first reported missing.

    Return None if there is no such report before the node boots.
    """
    node = events[index].node
    timeouts_ns = []
    for later_index in range(index, len(events)):
        event = events[later_index]
        match event.body:
            case NodeBooted() if event.node == node:
                break
            case StateEntered(reason=GatherReason.TOKEN_LOST_OPERATIONAL):
                timeouts_ns.append(event.time_ns)
            case Status(state=State.KNET_DOWN, peers=lost) | MembershipInstalled(left=lost) if node in lost:
                since_ns = event.time_ns - _MAX_CONSENSUS_NS
                related_timeouts_ns = [time_ns for time_ns in timeouts_ns if time_ns >= since_ns]
                return min(related_timeouts_ns, default=event.time_ns)
    return None


def add_silences(events: list[LoggedEvent]) -> None:
    """Report a node as silent if other nodes miss it and its next corosync log line is a startup message.

    A node that is merely isolated also misses its peers, so it isn't reported, even if it restarts later.
    `events` must be sorted by time. The list is modified in place and remains sorted.
    """
    finder = _SilenceFinder()
    for event in events:
        finder.read(event)
    events[:0] = finder.silences  # A silence must precede any reactions with the same timestamp.
    events.sort(key=lambda event: event.time_ns)


class _SilenceFinder:
    """Tracks which nodes miss each other. Call `read` for each event, and then get the result from `silences`."""

    def __init__(self) -> None:
        self.silences: list[LoggedEvent] = []
        self._timeouts_ns: dict[int, int] = {}
        """The time of the token timeout of each node that is still forming a new membership."""
        self._missed_since_ns: defaultdict[int, dict[int, int]] = defaultdict(dict)
        """The time at which each witness lost contact with a node, by node ID and then by witness ID."""
        self._seen_ns: dict[int, int] = {}
        """When each node last booted, joined a membership, or logged a corosync line other than a startup message."""

    def read(self, event: LoggedEvent) -> None:
        witness = event.node
        match event.body:
            case Log():
                if _is_from_running_corosync(event.line):
                    self._seen_ns[witness] = event.time_ns
            case StateEntered(reason=GatherReason.TOKEN_LOST_OPERATIONAL):
                self._timeouts_ns[witness] = event.time_ns
            case Status(state=State.KNET_DOWN, peers=peers):
                self._note_missing(peers, event)
            case MembershipInstalled(members=members, joined=joined, left=left):
                self._note_missing(left, event)
                self._timeouts_ns.pop(witness, None)
                for member in (*members, *joined):
                    self._missed_since_ns[member].pop(witness, None)
                    self._seen_ns[member] = event.time_ns
            case HostLinkChanged(host=peer, change="up"):
                self._missed_since_ns[peer].pop(witness, None)
            case NodeBooted():  # The end of the previous boot is already reported.
                self._seen_ns[witness] = event.time_ns
            case ProcessStarted(process=process) if process == COROSYNC:
                self._on_start(witness)

    def _note_missing(self, nodes: Iterable[int], notice: LoggedEvent) -> None:
        """Record when a witness lost contact with `nodes`. After a recent token timeout, use the timeout's time."""
        since_ns = self._timeouts_ns.get(notice.node, notice.time_ns)
        if notice.time_ns - since_ns > _MAX_CONSENSUS_NS:
            since_ns = notice.time_ns
        for node in nodes:
            self._missed_since_ns[node].setdefault(notice.node, since_ns)

    def _on_start(self, node: int) -> None:
        """Handle a corosync start. Report a silence if a peer lost contact after the node's last sign of life."""
        times_ns = []
        for witness, since_ns in self._missed_since_ns.pop(node, {}).items():
            was_seen_since = since_ns <= self._seen_ns.get(node, 0)
            is_mutual = node in self._missed_since_ns[witness]  # The node was running, but isolated.
            if not was_seen_since and not is_mutual:
                times_ns.append(since_ns)
        if times_ns:
            silent = Status(Part.COROSYNC, State.SILENT)
            self.silences.append(LoggedEvent(min(times_ns), node, silent, rule=Rule.RESTART, ends=UNEXPLAINED_STATES))
        for witnesses in self._missed_since_ns.values():
            witnesses.pop(node, None)


def _is_from_running_corosync(line: LogLine | None) -> bool:
    return line is not None and line.program == COROSYNC and line.event is not LogEvent.DAEMON_STARTED
