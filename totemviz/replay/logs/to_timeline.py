"""Conversion of logs to a timeline that the simulator's views can display.

Each log entry becomes a `Log` event. The events that it implies, such as a membership, a Totem state, quorum, or a
pmxcfs mode, precede it and are marked as inferred. Logs can't show the token or individual messages, so the views
display those as `?`. An entry without a timestamp gets the time of the previous entry.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from statistics import median

import msgspec

from totemviz.corosync.effects import DaemonExited, QuorumChanged, SyncCompleted
from totemviz.logcatalog.matcher import COROSYNC, PMXCFS, catalog
from totemviz.pmxcfs.effects import DfsmModeChanged
from totemviz.pmxcfs.modes import DfsmMode
from totemviz.replay.logs import NO_TIME, TOKEN_DELAYED, LogEntry
from totemviz.replay.logs.history import (
    IMMINENT_RESET_TEMPLATES,
    WATCHDOG_TIMEOUT_MS,
    HostLog,
    LogHistory,
    find_candidate_ids,
    parse_number,
)
from totemviz.replay.logs.merge import explain_missing_entries
from totemviz.replay.logs.reader import LogError
from totemviz.replay.logs.ring_changes import RingChange
from totemviz.totem.config import TotemConfig
from totemviz.totem.effects import Log, LogLevel, MembershipInstalled, RingId, StateEntered
from totemviz.totem.states import GatherReason
from totemviz.trace import events as ev
from totemviz.trace.timeline import CompressedTimeline, Timeline
from totemviz.units import MS, SECOND

NO_RING = RingId(0, 0)
_TIME_ZONE_STEP_NS, _CLOCK_TOLERANCE_NS = 900 * SECOND, 1_500_000_000
_STATES: dict[str, str] = {line: line.split()[1] for line in catalog.STATE_ENTERED}
_MODES = {mode.text: mode.name for mode in DfsmMode}
_LEVELS = {"err": LogLevel.ERROR, "critical": LogLevel.CRITICAL, "warn": LogLevel.WARNING} | {
    str(level): level for level in LogLevel
}


def build_log_timeline(history: LogHistory, timeouts_ms: Mapping[str, int] | None = None) -> Timeline:
    """Build one timeline from the logs of all nodes.

    `timeouts_ms` holds the timeouts from the cluster's corosync.conf, if it is known.

    Raises:
        LogError: The logs contain no relevant lines.
    """
    if not history.logs.entries:
        file_stats = history.logs.file_stats
        raise LogError(f"{', '.join(stats.path for stats in file_stats)}: {explain_missing_entries(file_stats)}")
    nodes = _assign_node_ids(history)
    nodeids = set(nodes.values())
    times = [entry.time_ns for entry in history.logs.entries if entry.time_ns != NO_TIME]
    epoch_ns = times[0] if times else 0
    effective = dict(timeouts_ms or TotemConfig.derive(len(nodeids)).timeouts_ms)
    for entry in history.iter_entries(*catalog.TOKEN_LOST):
        logged_timeouts = zip(("token", "consensus"), entry.values, strict=True)
        effective |= {key: round(parse_number(value)) for key, value in logged_timeouts if parse_number(value)}
    timeline = Timeline()
    names = {number: name for name, number in nodes.items()}
    started = ev.RunStarted(
        world="recorded",
        title=", ".join(Path(stats.path).name for stats in history.logs.file_stats),
        nodes=tuple(ev.NodeInfo(number, names[number]) for number in sorted(nodeids)),
        timeouts_ms=effective,
        epoch_ns=epoch_ns,
    )
    timeline.append(0, ev.WORLD, ev.NO_CAUSE, started, inferred=timeouts_ms is None)
    builder = _LogEventBuilder(history, nodes)
    now_ns = 0
    for entry in history.logs.entries:
        if entry.time_ns != NO_TIME:
            now_ns = max(now_ns, entry.time_ns - epoch_ns)
        builder.append_entry(timeline, now_ns, entry)
    return timeline


def merge_capture_with_logs(capture: Timeline, history: LogHistory) -> Timeline:
    """Return a capture's timeline with the log lines from the same period added.

    Events that the lines imply are added too, unless the capture already shows them.

    Raises:
        LogError: No log line falls within the period of the capture.
    """
    started = capture[0].body
    assert isinstance(started, ev.RunStarted)
    nodes = _assign_node_ids(history)
    builder = _LogEventBuilder(history, nodes)
    names = {number: name for name, number in nodes.items()}
    infos = tuple(msgspec.structs.replace(info, name=names.get(info.nodeid, info.name)) for info in started.nodes)
    begin_ns = started.epoch_ns + estimate_log_offset_ns(capture, started.epoch_ns, history)
    merged, new_ids = CompressedTimeline(), array("q")

    def add_lines_until(until_ns: int) -> None:
        while lines and lines[-1].time_ns - begin_ns <= until_ns:
            entry = lines.pop()
            builder.append_entry(merged, entry.time_ns - begin_ns, entry, has_capture=True)

    logged = (entry for entry in history.logs.entries if entry.template != TOKEN_DELAYED)
    lines = [entry for entry in logged if 0 <= entry.time_ns - begin_ns <= capture[-1].time_ns][::-1]
    if not lines:
        raise LogError("no line of these logs is from the minutes of the capture; give logs of the same time")
    for event in capture:
        if event.id:
            add_lines_until(event.time_ns - 1)
        body = msgspec.structs.replace(started, nodes=infos) if event.id == 0 else event.body
        cause = new_ids[event.cause] if event.cause >= 0 else event.cause
        if isinstance(body, ev.DatagramReceived):
            body = msgspec.structs.replace(body, sent=cause)
        new_ids.append(merged.append(event.time_ns, event.node, cause, body, event.inferred))
    add_lines_until(capture[-1].time_ns)
    return merged


_CAPTURED_TYPES = (MembershipInstalled, StateEntered)
"""The event types that a capture shows more accurately than a log."""


def estimate_log_offset_ns(capture_events: Iterable[ev.Event], epoch_ns: int, history: LogHistory) -> int:
    """Return how far the logs' clock is ahead of the capture's, based on the memberships in both.

    Captures use UTC, so the offset is the logs' time zone unless one of the clocks is wrong.
    """
    formed = {
        (event.node, event.body.ring_id): event.time_ns
        for event in capture_events
        if isinstance(event.body, MembershipInstalled)
    }
    nodes = _assign_node_ids(history)
    differences_ns = [
        ring.time_ns - epoch_ns - time_ns
        for host in history.hosts
        for ring in host.rings
        if (time_ns := formed.get((nodes[host.name], to_ring_id(ring)))) is not None and ring.time_ns != NO_TIME
    ]
    median_ns = round(median(differences_ns)) if differences_ns else 0
    zone_ns = round(median_ns / _TIME_ZONE_STEP_NS) * _TIME_ZONE_STEP_NS
    return zone_ns if abs(median_ns - zone_ns) < _CLOCK_TOLERANCE_NS else median_ns


def find_first_anomaly(events: Iterable[ev.Event]) -> tuple[int, bool]:
    """Find the event at which to open a recording.

    This is the first sign of a failure, or else the first membership or link change in a capture, or else event 0. In a
    log, any GATHER indicates a failure. A capture also shows the GATHER of every normal start, so there only a lost
    token counts.

    Args:
        events: All events of the recording, or only the notable events of a capture.

    Returns:
        A tuple of (event ID, whether the event indicates a failure).
    """
    rings: dict[int, tuple[int, ...]] = {}
    changed, is_log = 0, False
    for event in events:
        body = event.body
        if event.id == 0:
            if not isinstance(body, ev.RunStarted) or body.world != "recorded":
                break
            is_log = not body.transport
        elif isinstance(body, MembershipInstalled):
            if body.unannounced:
                return event.id, True
            if not changed and len(rings.get(event.node, ())) > 1:
                changed = event.id
            rings[event.node] = body.members
        elif isinstance(body, StateEntered) and body.state == "GATHER":
            if is_log or body.reason == GatherReason.TOKEN_LOST_OPERATIONAL:
                return event.id, True
        elif isinstance(body, ev.WatchdogExpired | ev.NodeSilent):
            return event.id, True
        elif isinstance(body, ev.CaptureGap) or (isinstance(body, ev.HostLinkChanged) and body.change == "down"):
            changed = changed or event.id
    return 0 if is_log else changed, False


def _assign_node_ids(history: LogHistory) -> dict[str, int]:
    """Return an ID for each node name, using an unused ID if the real one is unknown.

    Nodes whose names are unknown are called `node ID`.
    """
    ids = {node for host in history.hosts for node in (*history.get_peer_ids(host), host.local_id) if node.isdecimal()}
    numbers = {
        history.names.get(node, f"node {node}"): int(node) for node in ids | set(history.names) if node.isdecimal()
    }
    spare = max(numbers.values(), default=0)
    for host in history.hosts:
        if host.name in numbers:
            continue
        digits = host.name[len(host.name.rstrip("0123456789")) :]
        free = [node for node in find_candidate_ids(host) if f"node {node}" in numbers]
        if free:  # The host has one of these IDs. pve2 is usually node 2, and no diagnosis depends on this guess.
            numbers[host.name] = numbers.pop(f"node {min(free, key=lambda node: (node != digits, int(node)))}")
        else:
            spare += 1
            numbers[host.name] = spare
    return numbers


class _LogEventBuilder:
    """A converter from log entries to the events that they imply."""

    def __init__(self, history: LogHistory, nodes: dict[str, int]) -> None:
        self._history = history
        self._nodes = nodes
        self._hosts = {host.name: host for host in history.hosts}
        self._pids: dict[tuple[str, str], int] = {}
        self._ring_ids: dict[str, RingId] = {}
        self._members: dict[str, tuple[int, ...]] = {}

    def append_entry(self, timeline: Timeline, time_ns: int, entry: LogEntry, *, has_capture: bool = False) -> None:
        """Append the events that an entry implies, followed by the entry itself.

        If `has_capture` is true, omit the events that the capture already shows.
        """
        node, cause = self._nodes[entry.node], ev.NO_CAUSE
        for body in self._infer_events(entry):
            if not has_capture or not (isinstance(body, _CAPTURED_TYPES) or getattr(body, "process", "") == COROSYNC):
                cause = timeline.append(time_ns, node, cause, body, inferred=True)
        level = _LEVELS.get(entry.level, LogLevel.NOTICE)
        timeline.append(time_ns, node, cause, Log(level, entry.tag or entry.process, entry.text))

    def _infer_events(self, entry: LogEntry) -> Iterator[ev.Body]:
        """Yield the event bodies that a log entry implies."""
        key = entry.node, entry.process
        started = entry.template in catalog.COROSYNC_STARTS
        if entry.process in (COROSYNC, PMXCFS) and (started or entry.pid):
            # A process that appears for the first time didn't necessarily just start.
            before = self._pids.get(key, entry.pid)
            if started or before != entry.pid:
                yield ev.ProcessStarted(entry.process, entry.pid)
            self._pids[key] = entry.pid
        if entry.process == COROSYNC:
            yield from self._infer_corosync_events(entry, self._hosts[entry.node])
        elif entry.process == PMXCFS:
            if (mode := _MODES.get(entry.template)) is not None and entry.tag in ("dcdb", "status"):
                yield DfsmModeChanged(entry.tag, mode)
        elif entry.template in IMMINENT_RESET_TEMPLATES:
            yield ev.WatchdogExpired(WATCHDOG_TIMEOUT_MS // 1000)
        elif entry.template in catalog.HA_STATUS and entry.process == "pve-ha-lrm":
            yield ev.LrmStateChanged(*entry.values)

    def _infer_corosync_events(self, entry: LogEntry, host: HostLog) -> Iterator[ev.Body]:
        template, ring_id = entry.template, self._ring_ids.get(host.name, NO_RING)
        ring = host.get_ring_change(entry)
        if template in catalog.NEW_RING and ring is not None:
            yield from self._infer_membership_events(host, ring)
        elif template in (*catalog.TOKEN_LOST, *catalog.TOKEN_LOST_BEFORE_31):
            lost = GatherReason.TOKEN_LOST_OPERATIONAL
            yield StateEntered("GATHER", lost.value, lost.text, ring_id, (), ())
        elif template in catalog.GATHER and entry.values[0].isdecimal():
            yield StateEntered("GATHER", int(entry.values[0]), entry.values[1], ring_id, (), ())
        elif template in _STATES:
            yield StateEntered(_STATES[template], ev.UNKNOWN, "", ring_id, (), ())
        elif template in (*catalog.QUORATE, *catalog.NOT_QUORATE):
            members = self._members.get(host.name, ())
            yield QuorumChanged(template in catalog.QUORATE, ev.UNKNOWN, ev.UNKNOWN, ev.UNKNOWN, ring_id, members)
        elif template in catalog.SYNC_COMPLETED:
            yield SyncCompleted(ring_id)
        elif template in catalog.EXITS_NORMALLY:
            yield DaemonExited("stopped")
        elif template in catalog.NOT_SCHEDULED:
            yield ev.ProcessResumed((COROSYNC,), round(parse_number(entry.values[-2]) * MS), ev.UNKNOWN)
        elif template in catalog.NO_ACTIVE_LINKS or template in catalog.LINK_UP:
            peer = self._resolve_node_id(entry.values[0])
            yield ev.LinkChanged(self._nodes[host.name], peer, template in catalog.NO_ACTIVE_LINKS, 0.0, 0)

    def _infer_membership_events(self, host: HostLog, ring: RingChange) -> Iterator[ev.Body]:
        """Yield the events of a new membership. If no line lists the members, derive them from the last one."""
        ring_id = to_ring_id(ring)
        before = self._members.get(host.name, (self._nodes[host.name],))
        members = tuple(sorted(map(self._resolve_node_id, ring.members or ())))
        if ring.members is None:
            gone = set(map(self._resolve_node_id, ring.gone))
            members = tuple(sorted((set(before) - gone) | set(map(self._resolve_node_id, ring.joined))))
        self._ring_ids[host.name], self._members[host.name] = ring_id, members
        yield MembershipInstalled(
            ring_id,
            members,
            tuple(sorted(map(self._resolve_node_id, ring.joined))),
            tuple(sorted(map(self._resolve_node_id, ring.left))),
            tuple(sorted(map(self._resolve_node_id, ring.unannounced or ()))),
        )
        yield StateEntered("OPERATIONAL", ev.UNKNOWN, "", ring_id, members, ())

    def _resolve_node_id(self, node: str) -> int:
        return int(node) if node.isdecimal() else self._nodes.get(self._history.names.get(node, node), ev.UNKNOWN)


def to_ring_id(ring: RingChange) -> RingId:
    """Return the `RingId` of a membership change.

    The representative is 0 for corosync 2, which logs an address instead of a node ID.
    """
    return RingId(int(ring.representative) if ring.representative.isdecimal() else 0, ring.seq)
