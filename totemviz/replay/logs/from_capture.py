"""Conversion of a capture's events to log entries, so that the same diagnosis rules apply to both.

Each entry has the template and values that the daemon would have logged. Its text is totemviz's own description,
because no daemon wrote the line.
"""

from __future__ import annotations

import heapq
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime

from msgspec.structs import replace

from totemviz.corosync.effects import DaemonExited, QuorumChanged
from totemviz.corosync.vote_table import NodeFlag
from totemviz.logcatalog.matcher import COROSYNC, catalog
from totemviz.narration.event_text import describe_event
from totemviz.narration.formatting import format_count, format_node, join_with_and
from totemviz.pmxcfs.wire import DcdbMessageType
from totemviz.recording.capture_loader import Recording
from totemviz.replay.logs import (
    CAPTURE_GAP,
    CAPTURE_ONLY_TEMPLATES,
    FILE_DELETED,
    FILE_WRITTEN,
    FILES_SYNCED,
    PING_LOST,
    PMXCFS_LEFT,
    PMXCFS_RETURNED,
    PMXCFS_SILENT,
    TOKEN_DELAYED,
    WRITE_LOST,
    WRITE_RECOVERED,
    LogEntry,
    MergedLogs,
    ParseStats,
)
from totemviz.replay.logs.command_output import CAPTURE_CHANNEL
from totemviz.replay.logs.node_history import LogHistory
from totemviz.replay.logs.to_timeline import TIME_ZONE_STEP_NS, correct_silence, estimate_log_offset_ns
from totemviz.state.cluster import ClusterState
from totemviz.totem.effects import MembershipInstalled, StateEntered
from totemviz.totem.states import GatherReason
from totemviz.trace.events import (
    UNKNOWN,
    CaptureGap,
    Event,
    HostLinkChanged,
    NodeAdded,
    NodeSilent,
    PmxcfsGroupChanged,
    ProcessStarted,
    QdeviceVoted,
    RunStarted,
    TimeoutsChanged,
)
from totemviz.trace.multicast_dissector import PVE_PATH_PREFIX
from totemviz.units import MS, SECOND

EquivalentLine = tuple[int, str, tuple[str, ...]]
"""A log line that an event corresponds to: (node ID, template, values)."""


CLUSTER_SHUTDOWN_NS = 10 * SECOND
"""If a capture ends within this time after the other nodes shut down, the whole cluster was shutting down."""


def convert_capture_to_logs(recording: Recording, history: LogHistory | None = None) -> MergedLogs:
    """Convert the events in a packet capture to the log entries that the daemons would have written.

    This lets the diagnosis rules work on captures. If the `history` of real logs is given, the entries use its clock
    and its node names. Otherwise, their times are in UTC.
    """
    first, started = recording.notable_events[0], recording.notable_events[0].body
    assert isinstance(started, RunStarted)
    offset_ns, absent = 0, _list_absent_nodes(recording, started)
    added = (event.body.info for event in recording.notable_events if isinstance(event.body, NodeAdded))
    started = replace(started, nodes=(*started.nodes, *added))
    if history is not None:
        nodes = tuple(replace(info, name=history.names.get(str(info.nodeid), info.name)) for info in started.nodes)
        started = replace(started, nodes=nodes)
        offset_ns = estimate_log_offset_ns(recording.notable_events, started.epoch_ns, history)
    zone_ns = round(offset_ns / TIME_ZONE_STEP_NS) * TIME_ZONE_STEP_NS
    utc_offset_ns = zone_ns if abs(zone_ns) < 24 * 3600 * SECOND else None  # A log's year can be a wrong guess.
    state = ClusterState()
    state.apply(replace(first, body=started))
    names = {info.nodeid: info.name.removeprefix("node ") for info in started.nodes}
    entries: list[LogEntry] = []

    def add_entry(unix_ns: int, text: str, line: EquivalentLine, count: int = 1) -> None:
        (node, template, values), time_ns = line, unix_ns + offset_ns
        stamp = datetime.fromtimestamp(time_ns // MS / 1000, UTC).isoformat(timespec="milliseconds").partition("+")[0]
        fields = (COROSYNC, 0, "", "", text, template, values, 0, 0, stamp, CAPTURE_CHANNEL, count)
        entries.append(LogEntry(time_ns, time_ns, names.get(node, str(node)), *fields, utc_offset_ns=utc_offset_ns))

    links: defaultdict[tuple[int, int], set[int]] = defaultdict(set)
    timeouts_ms = {} if first.inferred else started.timeouts_ms
    for captured in recording.notable_events:
        event = correct_silence(captured, history, started.epoch_ns + offset_ns)
        if isinstance(event.body, TimeoutsChanged):
            timeouts_ms = event.body.timeouts_ms
        if _is_part_of_cluster_shutdown(event, recording):
            continue
        lines = [*_iter_equivalent_lines(event, started, timeouts_ms, links)]
        # A peer that misses the leave message logs a failure, and only the capture can correct that.
        if isinstance(event.body, DaemonExited) and not (history and history.find_host(str(event.node))):
            lines.append((event.node, catalog.EXITS_NORMALLY[0], ()))
        if isinstance(event.body, PmxcfsGroupChanged):
            lines.append((event.node, PMXCFS_RETURNED if event.body.is_member else PMXCFS_LEFT, ()))
        for line in lines:
            add_entry(started.epoch_ns + event.time_ns, describe_event(replace(event, inferred=False), state), line)
    for block in ():
        values = str((block.until_ns - block.since_ns) / MS), "1" * block.has_resumed
        text = f"pmxcfs on {format_node(state, block.node)} sends a message, and then falls silent"
        add_entry(block.since_ns, text, (block.node, PMXCFS_SILENT, values))
    for requests in ():
        numbers = "".join(f"{seq:x} " for seq in requests.seqs)
        missing = format_count(len(requests.seqs), "message")
        text = f"the token sent to {format_node(state, requests.node)} requests retransmission of {missing}"
        add_entry(requests.time_ns, text, (requests.node, catalog.RETRANSMIT[0], (numbers,)), requests.count)
    for unix_ns, text, line in (*_iter_file_lines(recording, state), *_iter_lost_pings(recording, state)):
        add_entry(unix_ns, text, line)
    entries.sort(key=lambda entry: entry.time_ns)
    frames = recording.summary.frames  # The frames are reported in place of lines.
    stats = ParseStats(started.title, frames, known=frames, others=frames, is_unfiltered=True)
    stats.programs = {"pmxcfs"} if started.has_pmxcfs else set()
    if entries:
        stats.first_ns, stats.last_ns = entries[0].time_ns, entries[-1].time_ns
    begin_ns = started.epoch_ns + offset_ns
    period_ns = begin_ns, begin_ns + round(recording.summary.duration_seconds * SECOND)
    names_by_id = {str(node): name for node, name in names.items()}
    has_reload = any(isinstance(event.body, TimeoutsChanged) for event in recording.notable_events)
    return MergedLogs(
        entries, [stats], {}, names_by_id, captured_ns=period_ns, absent_at_start=absent, has_captured_reload=has_reload
    )


def _list_absent_nodes(recording: Recording, started: RunStarted) -> tuple[str, ...]:
    """Return the IDs or addresses of the nodes that are missing from a membership that formed before the capture."""
    first_rings: dict[int, MembershipInstalled] = {}
    for event in recording.notable_events:
        if isinstance(event.body, MembershipInstalled):
            first_rings.setdefault(event.node, event.body)
    inherited = (ring.members for ring in first_rings.values() if not (ring.joined or ring.left))
    members = max(inherited, key=len, default=())
    absent = [str(info.nodeid) for info in started.nodes if members and info.nodeid not in members]
    # Without knet's pings, the capturing node hears nothing from most members of an idle ring either.
    return tuple(absent)


def _iter_lost_pings(recording: Recording, state: ClusterState) -> Iterator[tuple[int, str, EquivalentLine]]:
    """Yield (Unix time, description, line) for each ping that was lost at random."""
    for pings, suspect in ():
        for time_ns, link, _ in pings:
            text = f"a ping from {format_node(state, link.source)} to {format_node(state, link.target)} gets no reply"
            yield time_ns, text, (link.source, PING_LOST, () if suspect == UNKNOWN else (str(suspect),))


def _iter_file_lines(recording: Recording, state: ClusterState) -> Iterator[tuple[int, str, EquivalentLine]]:
    """Yield (Unix time, description, line) for each change to a file, its loss or recovery, and each sync."""
    for write in ():
        path, writer = f"{PVE_PATH_PREFIX}{write.path}", format_node(state, write.node)
        missed_by, is_deletion = _format_node_ids(write.missed_by), write.operation == DcdbMessageType.DELETE
        if write.is_lost and write.node not in write.survivors:
            members = join_with_and(format_node(state, node) for node in write.survivors)
            text = f"the commit token of {members} shows that message {write.seq} from {writer} is missing"
            age_ms = str((write.settled_ns - write.time_ns) / MS)
            yield write.settled_ns, text, (write.node, WRITE_LOST, (path, missed_by, age_ms))
        elif write.is_original:
            text = f"{writer} {'deletes' if is_deletion else 'writes'} {path}"
            yield write.time_ns, text, (write.node, FILE_DELETED if is_deletion else FILE_WRITTEN, (path,))
        if write.resent_by and write.missed_by:
            text = f"{format_node(state, write.resent_by)} resends message {write.seq} of the old ring"
            values = path, missed_by, str(write.node), str(write.seq), write.operation.name.lower()
            yield write.settled_ns, text, (write.resent_by, WRITE_RECOVERED, values)
    for sync in ():
        text = f"{format_node(state, sync.leader)} sends its updates as the leader"
        yield sync.time_ns, text, (sync.leader, FILES_SYNCED, (str(sync.updates or ""), *sync.names))


def add_capture_to_logs(logs: MergedLogs, recording: Recording, history: LogHistory) -> MergedLogs:
    """Return a copy of `logs` with added entries for what only a packet capture shows.

    These are late tokens, a blocked pmxcfs, what happened to files, gaps, and everything about the nodes without a log.
    `history` must have been built from `logs`, and aligns the capture's clock and node names with them.
    """
    captured = convert_capture_to_logs(recording, history)
    unlogged = {node: name for node, name in captured.names.items() if history.find_host(node) is None}
    if not all(host.local_id for host in history.hosts):  # A log without a node ID might be that of any node.
        unlogged = {}
    templates = (*CAPTURE_ONLY_TEMPLATES, CAPTURE_GAP, *catalog.EXITS_NORMALLY)
    added = [entry for entry in captured.entries if entry.template in templates or entry.node in unlogged.values()]
    entries = [*heapq.merge(logs.entries, added, key=lambda entry: entry.time_ns)]
    names, ids = unlogged | logs.names, tuple(captured.names)
    return replace(logs, entries=entries, names=names, captured_ns=captured.captured_ns, captured_ids=ids)


def _is_part_of_cluster_shutdown(event: Event, recording: Recording) -> bool:
    """Return whether an event is a loss of quorum that follows a clean shutdown of other nodes, just before the end.

    The last node of a cluster has nobody to send a leave message to, so its shutdown shows only as the end of its
    packets.
    """
    if not isinstance(event.body, QuorumChanged) or event.body.quorate or event.cause < 0:
        return False
    cause = recording.timeline[event.cause].body
    is_clean = isinstance(cause, MembershipInstalled) and not cause.unannounced
    return is_clean and recording.summary.duration_seconds * SECOND - event.time_ns < CLUSTER_SHUTDOWN_NS


def _iter_equivalent_lines(
    event: Event, started: RunStarted, timeouts_ms: Mapping[str, int], links: dict[tuple[int, int], set[int]]
) -> Iterator[EquivalentLine]:
    """Yield the lines that nodes would log for an event.

    `timeouts_ms` is empty if the timeouts are unknown. `links` holds the links that are up for each (node, host) pair,
    and is updated in place.
    """
    node, body = event.node, event.body
    if isinstance(body, MembershipInstalled):
        yield node, catalog.SYNC_MEMBERS[0], (str(len(body.members)), _format_node_ids(body.members))
        yield (
            node,
            catalog.NEW_RING[0],
            (str(body.ring_id), f" joined:{_format_node_ids(body.joined)} left:{_format_node_ids(body.left)}"),
        )
        if body.unannounced:
            yield node, catalog.NO_LEAVE_MESSAGE[0], (f" failed:{_format_node_ids(body.unannounced)}",)
    elif isinstance(body, QuorumChanged):
        yield node, (catalog.QUORATE if body.quorate else catalog.NOT_QUORATE)[0], ()
    elif isinstance(body, QdeviceVoted):
        flags = NodeFlag.QDEVICE_ALIVE | (NodeFlag.QDEVICE_CAST_VOTE if body.votes else 0)
        yield node, catalog.NODE_VOTES[0], (str(node), "", "", str(int(flags)))
    elif isinstance(body, StateEntered):
        yield _convert_gather(node, body, timeouts_ms)
    elif isinstance(body, ProcessStarted):
        yield node, catalog.COROSYNC_STARTS[0], ()
    elif isinstance(body, HostLinkChanged):
        up = links[node, body.host]
        (up.discard if body.change == "down" else up.add)(body.link)
        yield (
            node,
            (catalog.LINK_DOWN if body.change == "down" else catalog.LINK_UP)[0],
            (str(body.host), str(body.link)),
        )
        if not up:
            yield node, catalog.NO_ACTIVE_LINKS[0], (str(body.host),)
    elif isinstance(body, CaptureGap):
        yield started.nodes[0].nodeid, CAPTURE_GAP, (str(body.lasted_ns / MS), "1" * bool(body.surviving_rings))
    elif isinstance(body, NodeSilent):
        lasted = (str(max(0, body.lasted_ns) / MS), str((body.until_ns - event.time_ns) / MS))
        for nodeid in body.nodes or (started.nodes[0].nodeid,):
            yield nodeid, TOKEN_DELAYED, (body.silence_kind, _format_node_ids(body.nodes), *lasted)


def _convert_gather(node: int, body: StateEntered, timeouts_ms: Mapping[str, int]) -> EquivalentLine:
    """Return the line that says why a node gave up on its ring. The older message serves if no timeout is known."""
    if body.reason == GatherReason.FAILED_TO_RECEIVE:
        return node, catalog.FAILED_TO_RECEIVE[0], ()
    if not timeouts_ms:
        return node, catalog.TOKEN_LOST_BEFORE_31[0], ()
    return node, catalog.TOKEN_LOST[0], (str(timeouts_ms.get("token", 0)), str(timeouts_ms.get("consensus", 0)))


def _format_node_ids(nodes: Sequence[int]) -> str:
    return "".join(f" {node}" for node in nodes)
