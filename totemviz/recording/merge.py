"""Merging of the logs of several nodes, and of their packet captures, into one timeline.

The timeline uses the clock and the time zone of the logs, so that its times match the lines that the user reads.

If a log and a capture show the same event, the two are paired so that the event appears only once. The notable events
of a timeline are its status reports and the events that lead to them.
"""

from array import array
from collections import deque
from collections.abc import Hashable, Iterable
from contextlib import suppress

import msgspec
from msgspec.structs import replace

from totemviz.events import events as ev
from totemviz.events.compact_token_runs import CompactTokenRun
from totemviz.events.status import Part, State, Status
from totemviz.events.timeline import CompressedTimeline, Timeline
from totemviz.fileio.input_streams import InputWarning
from totemviz.grouping import group_by, select_between
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.corosync.effects import QuorumChanged
from totemviz.protocols.totem.config import TotemConfig
from totemviz.protocols.totem.effects import Log, MembershipInstalled, StateEntered
from totemviz.protocols.totem.states import OPERATIONAL, GatherReason
from totemviz.recording.capture_loader import Recording
from totemviz.recording.clocks import align_logs, find_capture_shift_ns
from totemviz.recording.logs.guests import find_guest_outages, find_guest_restarts
from totemviz.recording.logs.host_events import read_host_events, to_log_event
from totemviz.recording.logs.hosts import Logs
from totemviz.recording.logs.line_order import restore_order
from totemviz.recording.logs.log_line import LogLine
from totemviz.recording.logs.logged_event import LoggedEvent
from totemviz.recording.logs.node_ids import identify_nodes
from totemviz.recording.logs.restarts import add_silences, date_restarts
from totemviz.recording.logs.stalled_syncs import find_stalled_syncs
from totemviz.recording.node_labels import label_nodes
from totemviz.recording.statuses import StatusWriter, is_derived
from totemviz.units import SECOND

_SAME_EVENT_NS = 5 * SECOND
"""The time by which a log and a capture can disagree about the same event."""
_UNRELATED_NS = 600 * SECOND
"""The gap between the logs and a capture above which they are considered unrelated."""
_UNKNOWN_ZONE_WARNING = (
    "The logs state no time zone, and share no membership with the capture, so they are left out of the timeline. "
    "Export them with `-o short-iso-precise`."
)
_PROXMOX_PROGRAM_PREFIXES = ("pmxcfs", "pve", "watchdog-mux")


class MergedRecording(msgspec.Struct, frozen=True):
    """The logs and captures of a cluster in one timeline.

    Attributes:
        timeline: All events.
        notable_events: The `RunStarted` event, the status reports, and the events that led to them.
        warnings: The damage, gaps, and clock problems that were found.
        lines: The log line that shows a notable event, by event ID.
        utc_offset_ns: The UTC offset of the timeline's times, or None if the logs don't state one.
        capture_shift_ns: What was added to the Unix times of the captures.
    """

    timeline: Timeline
    notable_events: list[ev.Event]
    warnings: list[InputWarning]
    lines: dict[ev.EventId, LogLine] = {}
    utc_offset_ns: int | None = 0
    capture_shift_ns: int = 0


def merge_sources(logs: Logs, capture: Recording | None, conf: CorosyncConf | None, title: str) -> MergedRecording:
    """Build one timeline from logs, which must not be empty, and any captures. This corrects `logs` in place.

    `title` names the log files.

    Raises:
        LogError: The logs mention too many nodes.
    """
    warnings = list(align_logs(logs))
    for lines in logs.by_host.values():
        lines[:] = restore_order(lines)
    nodes = identify_nodes(logs, conf, _list_captured_nodes(capture) if capture else set())
    events = _read_events(logs, nodes)
    timeouts_ms = dict(conf.totem.timeouts_ms) if conf else _find_logged_timeouts_ms(logs)
    shift_ns = 0
    if capture is None:
        has_pmxcfs = any(line.program.startswith(_PROXMOX_PROGRAM_PREFIXES) for line in logs.iter_lines())
        started = ev.RunStarted("recorded", title, label_nodes(nodes), timeouts_ms, has_pmxcfs=has_pmxcfs)
        merger = _Merger(started, events, events[0].time_ns, are_timeouts_known=bool(timeouts_ms))
    else:
        known_shift_ns = find_capture_shift_ns(capture, logs)
        shift_ns = known_shift_ns or 0
        started = _describe_cluster(capture.timeline.start, nodes, timeouts_ms)
        capture_start_ns = started.epoch_ns + shift_ns
        if known_shift_ns is None:
            warnings.append(InputWarning(title, _UNKNOWN_ZONE_WARNING))
        if known_shift_ns is None or not logs.has_times:
            events = []  # These lines can't be placed between the packets.
        events = [_correct_pause_start(event, capture.timeline, capture_start_ns) for event in events]
        events.sort(key=lambda event: event.time_ns)
        warnings += [*capture.warnings, *_check_overlap(events, capture_start_ns, capture, title)]
        epoch_ns = min(capture_start_ns, events[0].time_ns) if events else capture_start_ns
        merger = _Merger(started, events, epoch_ns, are_timeouts_known=bool(timeouts_ms))
        merger.add_capture(capture, capture_start_ns)
    merger.add_remaining_logs()
    notable_events = merger.writer.notable_events
    return MergedRecording(merger.timeline, notable_events, warnings, merger.lines, logs.utc_offset_ns, shift_ns)


def _list_captured_nodes(capture: Recording) -> set[int]:
    return {info.nodeid for info in capture.timeline.start.nodes}


def _read_events(logs: Logs, nodes: list[ev.NodeInfo]) -> list[LoggedEvent]:
    """Return the events of all logs, in time order. If no line has a time, these are only the lines themselves."""
    ids = {node.name: node.nodeid for node in nodes}
    if not logs.has_times:
        return [LoggedEvent(0, ids[line.host], to_log_event(line)) for line in logs.untimed]
    events = [event for lines in logs.by_host.values() for event in read_host_events(lines, ids)]
    events += find_stalled_syncs(logs, ids)
    # If the timestamps are equal, a stop of corosync comes before the other nodes' reactions.
    stops = [event for event in events if event.state is State.COROSYNC_DOWN]
    others = [event for event in events if event.state is not State.COROSYNC_DOWN]
    events = sorted(stops + others, key=lambda event: event.time_ns)
    date_restarts(events)
    add_silences(events)
    events += [*find_guest_outages(events, ids), *find_guest_restarts(events)]
    events.sort(key=lambda event: event.time_ns)
    return events


def _correct_pause_start(event: LoggedEvent, captured: Timeline, capture_start_ns: int) -> LoggedEvent:
    """Correct the start of a pause if it precedes the node's last packet (`Rule.PAUSE`). Other events are unchanged."""
    if event.state is not State.COROSYNC_PAUSED or event.line is None:
        return event
    # The logged duration can overstate the pause, so look for the node's last packet in the pause's first half.
    midpoint_ns = (event.time_ns + event.line.time_ns) // 2
    first_position = captured.position_at(event.time_ns - capture_start_ns) + 1
    end_position = captured.position_at(midpoint_ns - capture_start_ns) + 1
    for packet in captured.iter_range(first_position, end_position):
        if packet.node == event.node and isinstance(packet.body, ev.DatagramSent):
            event = replace(event, time_ns=capture_start_ns + packet.time_ns)
    return event


def _find_logged_timeouts_ms(logs: Logs) -> dict[str, int]:
    """Return the timeouts that follow from the first line about a token timeout, or {} if there is no such line."""
    for line in logs.iter_lines():
        if "consensus_ms" in line.values:
            with suppress(ValueError):  # The line is damaged.
                settings = {"token": int(line.values["ms"]), "consensus": int(line.values["consensus_ms"])}
                return dict(TotemConfig.derive(2, settings).timeouts_ms)  # The coefficient adds nothing for two nodes.
    return {}


def _describe_cluster(captured: ev.RunStarted, nodes: list[ev.NodeInfo], timeouts_ms: dict[str, int]) -> ev.RunStarted:
    title = f"{captured.title} and logs"
    return replace(captured, title=title, nodes=label_nodes(nodes), timeouts_ms=timeouts_ms or captured.timeouts_ms)


def _check_overlap(
    events: list[LoggedEvent], capture_start_ns: int, capture: Recording, title: str
) -> list[InputWarning]:
    if not events:
        return []
    capture_end_ns = capture_start_ns + capture.timeline[-1].time_ns
    distance_ns = max(events[0].time_ns - capture_end_ns, capture_start_ns - events[-1].time_ns)
    if distance_ns > _UNRELATED_NS:
        fix = "Export the logs for the same period, with `-o short-iso-precise`."
        return [InputWarning(title, f"The logs are from another time or time zone than the capture. {fix}")]
    return []


def _make_pairing_key(node: int, body: ev.Body) -> Hashable | None:
    """Return a key that is the same for a log's and a capture's version of an event, or None if there is none."""
    match body:
        case MembershipInstalled():
            detail: Hashable = body.ring_id
        case StateEntered() if body.state == OPERATIONAL:
            detail = body.ring_id
        case StateEntered(reason=GatherReason.TOKEN_LOST_OPERATIONAL):
            detail = body.state
        case QuorumChanged():
            detail = body.quorate
        case ev.HostLinkChanged():
            detail = (body.host, body.link, body.change)
        case ev.ProcessStarted():
            detail = body.process
        case Status(state=State.PMXCFS_SYNCING):
            detail = body.state
        case Status(state=State.CAUGHT_UP | State.TREE_REPLACED | State.COROSYNC_PAUSED | State.COROSYNC_BLOCKED):
            detail = body.part
        case _:
            return None
    return node, type(body), detail


class _Merger:
    """Appends logged and captured events to a timeline that starts at the local time `epoch_ns`."""

    def __init__(
        self, started: ev.RunStarted, logged: list[LoggedEvent], epoch_ns: int, *, are_timeouts_known: bool
    ) -> None:
        self.timeline = CompressedTimeline()
        self.writer = StatusWriter(self.timeline)
        self.lines: dict[ev.EventId, LogLine] = {}
        self._epoch_ns = epoch_ns
        self._pending_logged = deque(logged)
        self._logged_versions: dict[ev.EventId, LoggedEvent] = {}
        """The log's version of each captured event that a log shows too."""
        self._new_ids = array("q")
        """Maps each captured event's original ID to its ID in the merged timeline."""
        self._departures: dict[int, LogLine] = {}
        """The line that reported each node's departure.

        It might take a later membership to show that the node is in the smaller partition.
        """
        started = replace(started, epoch_ns=epoch_ns)
        self.writer.append(0, ev.WORLD, ev.NO_CAUSE, started, inferred=not are_timeouts_known)

    def add_capture(self, capture: Recording, capture_start_ns: int) -> None:
        """Append all events up to the end of a capture that begins at the local time `capture_start_ns`."""
        self._pair_events(capture.notable_events, capture_start_ns)
        offset_ns = capture_start_ns - self._epoch_ns
        for item in capture.timeline.iter_stored():
            self._add_logs_before(capture_start_ns + item.time_ns)
            if isinstance(item, ev.Event):
                self._add_captured(item, offset_ns)
            elif self._has_logs_before(capture_start_ns + item.times_ns[-1]):
                for event in item.expand():
                    self._add_logs_before(capture_start_ns + event.time_ns)
                    self._add_captured(event, offset_ns)
            else:  # No log line interrupts this series of token visits, so it stays in its compact form.
                self._add_token_run(item, offset_ns)
        do_logs_continue = any(isinstance(event.body, Log) for event in self._pending_logged)
        if do_logs_continue:
            end_ns = self.timeline[-1].time_ns
            self.writer.append(end_ns, ev.WORLD, ev.NO_CAUSE, ev.CaptureGap(ev.UNKNOWN), inferred=True)

    def add_remaining_logs(self) -> None:
        while self._pending_logged:
            self._add_logged(self._pending_logged.popleft())

    def _pair_events(self, captured: Iterable[ev.Event], capture_start_ns: int) -> None:
        """Find the events that both sources show, so that each of them is appended only once."""
        by_key = group_by(captured, lambda event: _make_pairing_key(event.node, event.body))
        by_key.pop(None)  # These events can't be paired.
        remaining: deque[LoggedEvent] = deque()
        for logged in self._pending_logged:
            time_ns = logged.time_ns - capture_start_ns
            candidates = by_key.get(_make_pairing_key(logged.node, logged.body), [])
            if nearby := select_between(candidates, time_ns - _SAME_EVENT_NS, time_ns + _SAME_EVENT_NS):
                nearest = min(nearby, key=lambda event: abs(event.time_ns - time_ns))
                self._logged_versions.setdefault(nearest.id, logged)
                if not _is_better_logged(nearest.body):
                    continue
            remaining.append(logged)
        self._pending_logged = remaining

    def _has_logs_before(self, time_ns: int) -> bool:
        return bool(self._pending_logged) and self._pending_logged[0].time_ns < time_ns

    def _add_logs_before(self, time_ns: int) -> None:
        while self._has_logs_before(time_ns):
            self._add_logged(self._pending_logged.popleft())

    def _add_logged(self, event: LoggedEvent, cause: int = ev.NO_CAUSE) -> ev.EventId:
        """Append a logged event, and return its ID. If it doesn't apply to the current state, return `cause`."""
        body = self._convert_body(event.body, -self._epoch_ns)
        if isinstance(body, Status):
            current_state = self.writer.get_state(event.node, body.part, body.name)
            has_nothing_to_end = event.ends and current_state not in event.ends
            if has_nothing_to_end:
                return cause
        notable_count = len(self.writer.notable_events)
        time_ns = event.time_ns - self._epoch_ns
        is_inferred = event.rule is not None
        event_id = self.writer.append(time_ns, event.node, cause, body, is_inferred, event.rule)
        if event.line is not None:
            self._note_line(event.line, self.writer.notable_events[notable_count:])
        return event_id

    def _note_line(self, line: LogLine, events: list[ev.Event]) -> None:
        """Record `line` as the evidence for the notable events that it has caused."""
        for event in events:
            self.lines[event.id] = line
            match event.body:
                case MembershipInstalled(left=left):
                    self._departures |= dict.fromkeys(left, line)
                case Status(state=State.REMOVED):
                    self.lines[event.id] = self._departures.pop(event.node, line)
                case Status(part=Part.MEMBERSHIP, state=State.OK):
                    self._departures.pop(event.node, None)

    def _add_token_run(self, run: CompactTokenRun, offset_ns: int) -> None:
        first_id = len(self.timeline)
        self.timeline.append_token_run(replace(run, times_ns=tuple(time_ns + offset_ns for time_ns in run.times_ns)))
        self._new_ids.extend(range(first_id, len(self.timeline)))

    def _add_captured(self, event: ev.Event, offset_ns: int) -> None:
        """Append a captured event. The capture begins `offset_ns` after the start of the merged timeline."""
        cause = ev.NO_CAUSE if event.cause == ev.NO_CAUSE else self._new_ids[event.cause]
        time_ns = event.time_ns + offset_ns
        body = self._convert_body(event.body, offset_ns)
        logged = self._logged_versions.get(event.id)
        is_replaced = logged is not None and _is_better_logged(body)
        if isinstance(body, ev.RunStarted) or is_derived(event) or is_replaced:
            new_id = cause  # The event is dropped, so its effects inherit its cause.
        elif logged is None:
            new_id = self.writer.append(time_ns, event.node, cause, body, event.inferred)
        else:
            new_id = self._add_logged(replace(logged, time_ns=self._epoch_ns + time_ns, body=body, rule=None), cause)
            self.writer.confirm(time_ns, event.node, new_id, body)
        self._new_ids.append(new_id)

    def _convert_body(self, body: ev.Body, offset_ns: int) -> ev.Body:
        """Return `body` with its event IDs mapped to the merged timeline and `offset_ns` added to its times."""
        if isinstance(body, (ev.DatagramReceived, ev.DatagramDropped)) and body.sent != ev.UNKNOWN:
            return replace(body, sent=self._new_ids[body.sent])
        if isinstance(body, Status) and body.since_ns is not None:
            deadline_ns = None if body.deadline_ns is None else body.deadline_ns + offset_ns
            return replace(body, since_ns=body.since_ns + offset_ns, deadline_ns=deadline_ns)
        return body


def _is_better_logged(captured: ev.Body) -> bool:
    """Return whether to prefer a log's version of an event over the captured version.

    A capture shows some events late, and might not show which member a synchronization is waiting for.
    """
    if isinstance(captured, Status):
        return captured.state is State.PMXCFS_SYNCING and not captured.peers
    return isinstance(captured, ev.HostLinkChanged | ev.ProcessStarted)
