"""The step from the events of captures and logs to status reports.

A recording reports states, but never causes or deadlines. A state doesn't expire with age, because a healthy node logs
nothing for days. It becomes unknown when its node boots, when its source ends or has a gap, or when the only nodes that
show it lose contact with its node.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection
from enum import Enum, auto
from typing import Any, NamedTuple

from msgspec.structs import replace

from totemviz.events import events as ev
from totemviz.events.membership_status import MembershipStatuses
from totemviz.events.state_table import NEUTRAL_STATES, get_row
from totemviz.events.status import Part, State, Status
from totemviz.events.timeline import Timeline
from totemviz.protocols.corosync.effects import DaemonExited, QuorumChanged
from totemviz.protocols.totem.effects import MembershipInstalled, StateEntered
from totemviz.protocols.totem.states import GATHER, OPERATIONAL, TOKEN_LOSS_REASONS
from totemviz.recording.rules import Rule
from totemviz.units import SECOND

_RING_PARTS = frozenset({Part.TOKEN, Part.QUORUM, Part.QDEVICE})
"""The parts whose state a node's peers can show, but only while they hear from it."""

_OWN_PARTS = frozenset(Part) - {Part.MEMBERSHIP, Part.HA}
"""The parts that end with their host. The other two describe how the cluster sees the node."""

_HOST_DOWN = (State.OFF, State.FENCED)
_COROSYNC_STOPPED = (State.COROSYNC_DOWN, State.COROSYNC_EXITED, State.INACTIVE)
_DAEMON_PARTS = {"corosync": Part.COROSYNC, "pmxcfs": Part.PMXCFS}

_CAPTURE_RULES: dict[type, Rule] = {
    ev.CaptureGap: Rule.PACKET_HEADERS,
    ev.SourceEnded: Rule.PACKET_HEADERS,
    ev.ProcessStarted: Rule.PACKET_HEADERS,
    QuorumChanged: Rule.VOTES,
    ev.QdeviceVoted: Rule.VOTES,
    ev.HostLinkChanged: Rule.SILENCE,
}
"""The rule by which a capture implies each kind of event, if that isn't `Rule.RING`."""


class _Source(Enum):
    LOG = auto()
    CAPTURE = auto()


class _Report(NamedTuple):
    """The current status of a part, and the sources that would show its next change."""

    status: Status
    sources: set[_Source]


def is_derived(event: ev.Event) -> bool:
    """Return whether a `StatusWriter` has added an event to a capture, so that another writer would add it again."""
    return isinstance(event.body, Status) and event.cause != ev.NO_CAUSE


class _Board:
    """The current status of each part. Changes are appended to the timeline as effects of the event in `begin`."""

    def __init__(self, timeline: Timeline, notable_events: list[ev.Event]) -> None:
        self._timeline = timeline
        self._notable_events = notable_events
        self._reports: defaultdict[int, dict[tuple[Part, str], _Report]] = defaultdict(dict)
        self.begin(0, ev.NO_CAUSE, "")

    def begin(self, time_ns: int, cause: int, rule: str) -> None:
        """Set the time, the causing event, and the label of the rule (or "") for the following reports."""
        self.cause = cause
        self.source = _Source.CAPTURE if rule.startswith("C") else _Source.LOG
        self.time_ns = time_ns
        self._rule = rule

    def write(self, node: int, body: ev.Body) -> int:
        """Append an event, and return its ID."""
        fields = (self.time_ns, node, self.cause, body, bool(self._rule))
        event_id = self._timeline.append(*fields)
        self._notable_events.append(ev.Event(event_id, *fields))
        return event_id

    def get_state(self, node: int, part: Part, name: str = "") -> State:
        report = self._reports[node].get((part, name))
        return State.UNKNOWN if report is None else report.status.state

    def list_statuses(self, node: int, parts: Collection[Part]) -> list[Status]:
        return [report.status for report in self._reports[node].values() if report.status.part in parts]

    def report(self, node: int, status: Status) -> int:
        """Append a status and return its ID. If it changes nothing, return the ID of the causing event instead."""
        status = replace(status, rule="")
        is_moment = status.state not in NEUTRAL_STATES and get_row(status.state).is_moment
        if not is_moment:
            key = (status.part, status.name)
            old = self._reports[node].get(key)
            if old is not None and old.status == status:
                old.sources.add(self.source)
                return self.cause
            self._reports[node][key] = _Report(status, {self.source})
        return self.write(node, replace(status, rule=self._rule))

    def set_all(self, node: int, parts: Collection[Part], state: State) -> None:
        """Put those of a node's parts that have ever reported into one state."""
        for status in self.list_statuses(node, parts):
            self.report(node, Status(status.part, state, status.name))

    def withdraw(self, node: int, parts: Collection[Part]) -> None:
        """Note that the current source no longer shows some parts. They become unknown, unless another source does."""
        for status in self.list_statuses(node, parts):
            sources = self._reports[node][status.part, status.name].sources
            sources.discard(self.source)
            if not sources:
                self.report(node, Status(status.part, State.UNKNOWN, status.name))


class StatusWriter:
    """A writer that appends recorded events to `timeline`, each followed by the status reports that it implies.

    It keeps only the current state of each part, and never reads the timeline.

    Attributes:
        notable_events: The status reports so far, and the events that can change a status, starting with `RunStarted`.
    """

    def __init__(self, timeline: Timeline) -> None:
        self.notable_events: list[ev.Event] = []
        self._timeline = timeline
        self._board = _Board(timeline, self.notable_events)
        self._memberships = MembershipStatuses()
        self._nodes: list[int] = []
        self._members: dict[int, tuple[int, ...]] = {}
        self._latest_rings: dict[int, tuple[int, int]] = {}
        """The (ring sequence number, time) of each node's latest membership."""
        self._witnesses: defaultdict[_Source, set[int]] = defaultdict(set)
        """The IDs of the nodes whose own memberships each source currently shows."""
        self._starting: set[int] = set()
        """The IDs of the nodes whose corosync has started, and hasn't had quorum yet."""
        self._links: defaultdict[int, dict[tuple[int, int], bool]] = defaultdict(dict)
        """Whether each (host, link number) is up, by node ID."""
        self._handlers: dict[type, Callable[[int, Any], object]] = {
            ev.RunStarted: lambda _, body: self._nodes.extend(info.nodeid for info in body.nodes),
            ev.NodeAdded: lambda node, _: self._nodes.append(node),
            ev.NodeBooted: lambda node, _: self._apply(node, Status(Part.HOST, State.OK)),
            ev.NodeFenced: lambda node, _: self._apply(node, Status(Part.HOST, State.FENCED)),
            ev.NodePoweredOff: lambda node, _: self._apply(node, Status(Part.HOST, State.OFF)),
            ev.ProcessStarted: self._on_process_started,
            DaemonExited: self._on_daemon_exited,
            StateEntered: self._on_state_entered,
            MembershipInstalled: self._on_membership,
            QuorumChanged: self._on_quorum,
            ev.QdeviceVoted: self._on_qdevice_vote,
            ev.HostLinkChanged: self._on_link,
            ev.SourceEnded: self._on_source_ended,
            ev.CaptureGap: self._on_capture_gap,
        }

    def append(
        self, time_ns: int, node: int, cause: int, body: ev.Body, inferred: bool = False, rule: Rule | None = None
    ) -> int:
        """Append an event as `Timeline.append` does, and then the reports that follow from it.

        `rule` is the rule by which an inferred event follows. It can be omitted for a `Status` that names its rule, and
        for an event that is copied from the timeline of a capture.

        Returns:
            The ID of the event. A `Status` that changes nothing is dropped, and the result is then `cause`.
        """
        if type(body) is Status:
            self._board.begin(time_ns, cause, body.rule if rule is None else rule.label)
            return self._apply(node, body)
        handler = self._handlers.get(type(body))
        if handler is None:
            return self._timeline.append(time_ns, node, cause, body, inferred)
        if inferred and rule is None:
            rule = _CAPTURE_RULES.get(type(body), Rule.RING)
        self._board.begin(time_ns, cause, "" if rule is None else rule.label)
        event_id = self._board.cause = self._board.write(node, body)
        handler(node, body)
        return event_id

    def confirm(self, time_ns: int, node: int, event_id: int, body: ev.Body) -> None:
        """Note that a capture also shows the logged event `event_id`, so that its states can outlast the log."""
        if handler := self._handlers.get(type(body)):
            self._board.begin(time_ns, event_id, _CAPTURE_RULES.get(type(body), Rule.RING).label)
            handler(node, body)

    def get_state(self, node: int, part: Part, name: str = "") -> State:
        """Return the current state of a part."""
        return self._board.get_state(node, part, name)

    # Hosts and daemons

    def _apply(self, node: int, status: Status) -> int:
        """Report a status together with what it means for the node's other parts, and return its event ID."""
        board = self._board
        is_doubt = status.state in (State.SILENT, State.UNKNOWN) and board.source is _Source.CAPTURE
        if is_doubt:
            return self._apply_doubt(node, status)
        if (status.part, status.state) == (Part.COROSYNC, State.OK):
            self._note_running(node)
        event_id = board.report(node, status)
        if status.part is Part.HOST and status.state in _HOST_DOWN:
            self._end_host(node, State.INACTIVE)
        elif (status.part, status.state) == (Part.HOST, State.OK):
            self._end_host(node, State.UNKNOWN)
        elif status.part is Part.COROSYNC and status.state in _COROSYNC_STOPPED:
            self._end_corosync(node, State.INACTIVE)
        return event_id

    def _apply_doubt(self, node: int, status: Status) -> int:
        """Handle a part that a capture has lost sight of. What a log shows, or a known reason, is kept."""
        board = self._board
        if status.part is not Part.COROSYNC:
            board.withdraw(node, {status.part})
        elif board.get_state(node, Part.COROSYNC) in (State.OK, State.UNKNOWN):
            board.cause = board.report(node, status)
            board.withdraw(node, _RING_PARTS)
            if board.get_state(node, Part.MEMBERSHIP) is State.OK:
                self._forget_membership(node)
        return board.cause

    def _note_running(self, node: int) -> None:
        """Handle a sign of life from a node, whose boot or start might not have been recorded."""
        if self._board.get_state(node, Part.HOST) in _HOST_DOWN:
            self._apply(node, Status(Part.HOST, State.OK))

    def _end_host(self, node: int, state: State) -> None:
        self._board.set_all(node, _OWN_PARTS - {Part.HOST}, state)
        self._board.report(node, Status(Part.COROSYNC, state))
        self._end_corosync(node, state)
        self._forget_guests(node)

    def _end_corosync(self, node: int, state: State) -> None:
        self._board.set_all(node, _RING_PARTS | {Part.KNET}, state)
        self._report_all(self._memberships.stop(node))
        self._links[node].clear()
        self._members.pop(node, None)
        self._lose_witness(node)

    def _forget_guests(self, node: int) -> None:
        """Make a node's guests unknown. They don't count as down, because a recording can miss their migration."""
        for status in self._board.list_statuses(ev.WORLD, {Part.GUEST}):
            if status.state is State.OK and node in status.peers:
                self._board.report(ev.WORLD, Status(Part.GUEST, State.UNKNOWN, status.name))

    def _on_process_started(self, node: int, body: ev.ProcessStarted) -> None:
        part = _DAEMON_PARTS.get(body.process)
        if part is None:
            return
        self._apply(node, Status(part, State.OK))
        if part is Part.COROSYNC:
            self._end_corosync(node, State.UNKNOWN)
            self._starting.add(node)

    def _on_daemon_exited(self, node: int, body: DaemonExited) -> None:
        was_requested = body.reason in ("signal", "stopped")
        self._apply(node, Status(Part.COROSYNC, State.COROSYNC_DOWN if was_requested else State.COROSYNC_EXITED))

    # The ring

    def _on_state_entered(self, node: int, body: StateEntered) -> None:
        board = self._board
        if board.get_state(node, Part.COROSYNC) is State.UNKNOWN:
            board.report(node, Status(Part.COROSYNC, State.OK))
        has_timed_out = board.get_state(node, Part.TOKEN) is State.TOKEN_TIMEOUT
        if body.state == OPERATIONAL:
            board.report(node, Status(Part.TOKEN, State.OK))
        elif has_timed_out:
            return  # This state lasts until the next membership.
        elif body.state == GATHER and body.reason in TOKEN_LOSS_REASONS:
            ring = body.proc or self._members.get(node) or self._nodes
            board.report(node, Status(Part.TOKEN, State.TOKEN_TIMEOUT, peers=tuple(ring)))
        else:
            board.report(node, Status(Part.TOKEN, State.FORMING))

    def _on_membership(self, node: int, body: MembershipInstalled) -> None:
        board = self._board
        self._witnesses[board.source].add(node)
        self._members[node] = body.members
        if self._is_superseded(body):
            return
        self._latest_rings |= dict.fromkeys(body.members, (body.ring_id.seq, board.time_ns))
        for member in sorted({node, *body.members, *body.joined}):
            if member in body.joined or board.get_state(member, Part.COROSYNC) is State.UNKNOWN:
                self._apply(member, Status(Part.COROSYNC, State.OK))
            if member == node or member not in self._witnesses[board.source]:
                board.report(member, Status(Part.TOKEN, State.OK))
        gone = sorted(set(body.left) - set(body.joined))
        if body.members:
            stopped = [peer for peer in self._nodes if board.get_state(peer, Part.COROSYNC) in _COROSYNC_STOPPED]
            self._report_all(self._memberships.install(body.members, body.left, stopped))
        else:
            self._report_all(self._memberships.change(node, body.joined, gone))
        for peer in gone:
            if peer not in self._witnesses[board.source]:
                self._lose_sight_of(peer)

    def _is_superseded(self, body: MembershipInstalled) -> bool:
        """Return whether another log has just shown a later membership. Logs aren't in order within a second."""
        latest = (self._latest_rings.get(member, (0, 0)) for member in body.members)
        is_outdated = all(seq > body.ring_id.seq and self._board.time_ns - at_ns <= SECOND for seq, at_ns in latest)
        return bool(body.members) and is_outdated

    def _on_quorum(self, node: int, body: QuorumChanged) -> None:
        if not body.quorate and self._board.get_state(node, Part.COROSYNC) in _COROSYNC_STOPPED:
            return  # pmxcfs also logs a loss of quorum when corosync stops.
        if body.quorate:
            self._starting.discard(node)
            state = State.OK
        else:
            state = State.AWAITING_QUORUM if node in self._starting else State.NO_QUORUM
        self._board.report(node, Status(Part.QUORUM, state))

    def _on_qdevice_vote(self, node: int, body: ev.QdeviceVoted) -> None:
        self._board.report(node, Status(Part.QDEVICE, State.OK if body.vote == "granted" else State.NO_QDEVICE_VOTE))

    def _on_link(self, node: int, body: ev.HostLinkChanged) -> None:
        links = self._links[node]
        if body.change in ("up", "down"):
            links[body.host, body.link] = body.change == "up"
        else:  # knet also names a best link when all links are down.
            links.setdefault((body.host, body.link), True)
        impaired = {host for (host, _), is_up in links.items() if not is_up}
        unreachable = impaired - {host for (host, _), is_up in links.items() if is_up}
        was_reported = self._board.get_state(node, Part.KNET) not in NEUTRAL_STATES
        if unreachable:
            status = Status(Part.KNET, State.KNET_DOWN, peers=tuple(sorted(unreachable)))
        elif impaired:
            status = Status(Part.KNET, State.LINK_DOWN, peers=tuple(sorted(impaired)))
        elif was_reported or {node, *(host for host, _ in links)} >= set(self._nodes):
            status = Status(Part.KNET, State.OK)
        else:
            return  # The links to the other nodes might be down.
        self._board.report(node, status)

    def _report_all(self, statuses: dict[int, Status]) -> None:
        for node, status in statuses.items():
            self._board.report(node, status)

    # The limits of the sources

    def _on_source_ended(self, node: int, _: object) -> None:
        board = self._board
        # The source of a node that is down ends for a known reason, and other nodes show when it returns.
        if board.get_state(node, Part.HOST) not in _HOST_DOWN:
            is_stopped = board.get_state(node, Part.COROSYNC) in (State.SILENT, *_COROSYNC_STOPPED)
            board.withdraw(node, _OWN_PARTS - {Part.COROSYNC} if is_stopped else _OWN_PARTS)
        if board.source is _Source.LOG:
            self._forget_guests(node)
        self._links[node].clear()
        self._starting.discard(node)
        self._lose_witness(node)

    def _on_capture_gap(self, *_: object) -> None:
        for node in self._nodes:
            self._board.withdraw(node, _OWN_PARTS)
            self._on_source_ended(node, None)

    def _lose_witness(self, node: int) -> None:
        """Note that a node no longer shows its memberships. Without any such node, all memberships are unknown."""
        witnesses = self._witnesses[self._board.source]
        was_last = witnesses == {node}
        witnesses.discard(node)
        if not was_last:
            return
        for peer in self._nodes:
            self._lose_sight_of(peer)
            if not any(self._witnesses.values()):
                self._forget_membership(peer)

    def _lose_sight_of(self, node: int) -> None:
        """Forget what other nodes have shown about a node, now that they have lost contact with it."""
        board = self._board
        if board.get_state(node, Part.COROSYNC) is State.OK:
            board.withdraw(node, {Part.COROSYNC})
        # In logs, only a node itself reports its quorum and its timeouts.
        if board.source is _Source.CAPTURE:
            board.withdraw(node, _RING_PARTS)
        elif board.get_state(node, Part.TOKEN) is State.OK:
            board.withdraw(node, {Part.TOKEN})
        is_witness = any(node in witnesses for witnesses in self._witnesses.values())
        if board.get_state(node, Part.MEMBERSHIP) is not State.REMOVED and not is_witness:
            self._forget_membership(node)

    def _forget_membership(self, node: int) -> None:
        self._report_all(self._memberships.forget(node))
