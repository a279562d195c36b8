"""Rules for the QDevice, based on logs and on the output of `pvecm status` and `corosync-qdevice-tool`."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.corosync.vote_table import NodeFlag
from totemviz.diagnosis.incident.finding import Finding, make_finding, register_host_rule, register_rule
from totemviz.diagnosis.incident.time_windows import QDEVICE_VOTE_S, REACTION_S, SAME_MOMENT_S, SERIES_S, SETTLING_S
from totemviz.logcatalog.matcher import catalog
from totemviz.logcatalog.phrases import phrases
from totemviz.replay.logs import NO_TIME, LogEntry
from totemviz.replay.logs.command_output import CAPTURE_CHANNEL, QdeviceToolStatus, QuorumStatus
from totemviz.replay.logs.node_history import HostLog, LogHistory, parse_number
from totemviz.replay.logs.time_index import TimeIndexedList, split_at_gaps
from totemviz.units import SECOND

QDEVICE_LOST_MESSAGES = (*catalog.QDEVICE_VOTE_LOST, *catalog.NO_QNETD, *catalog.QDEVICE_EXITED)


@register_rule("qdevice_unreachable")
def detect_unreachable_qdevice(history: LogHistory) -> Iterator[Finding]:
    """Detect that a node and the QNetd host can't reach each other, according to either side.

    The rule yields findings from logs, and from the output of `pvecm status` and `corosync-qdevice-tool`.
    """
    for host in history.hosts:
        lost = (entry for entry in host.iter_entries(*QDEVICE_LOST_MESSAGES) if not _is_due_to_stop(host, entry))
        if lines := sorted(lost, key=lambda entry: entry.time_ns):
            yield _make_qdevice_lost_finding(history, host, lines)
        else:
            yield from (make_finding([host.name], [entry], "vote_stopped") for entry in _iter_stopped_votes(host))
        if lines := list(host.iter_entries(*catalog.QNETD_LOST_CLIENT)):
            clients = sorted({entry.values[0].rpartition(":")[0].removeprefix("::ffff:") for entry in lines})
            yield make_finding([], lines, "client_silent", qnetd_host=[host.name], clients=", ".join(clients))
    for output in history.get_outputs(QuorumStatus):
        without = [node for node in output.members if phrases.NO_QDEVICE_VOTE.search(output.lines[f"member {node}"])]
        if output.members_without_qdevice:
            yield make_finding(
                output.members_without_qdevice,
                output.to_entries(*(f"member {node}" for node in output.members_without_qdevice)),
                "not_registered",
            )
        if without and output.has_device_vote:
            yield make_finding(without, output.to_entries(*(f"member {node}" for node in without)), "no_vote_for_some")
        elif (without or output.device_votes) and not output.has_device_vote and not is_qdevice_connected(history):
            odd = output.node_count % 2 == 1 or None
            yield make_finding([], output.to_entries("Qdevice", f"member {output.local_id}"), "no_vote", is_odd=odd)
    for device in history.get_outputs(QdeviceToolStatus):
        if (
            device.state
            and device.state != "Connected"
            and not any(status.has_device for status in history.get_outputs(QuorumStatus))
        ):
            yield make_finding([], device.to_entries("State"), "no_vote")


def _is_due_to_stop(host: HostLog, error: LogEntry) -> bool:
    """Return whether a planned stop explains an error. It doesn't explain why a new process can't connect."""
    start = host.starts.find_last_before(error.time_ns) if error.template in catalog.NO_QNETD else None
    if start is not None and not host.is_stopping(error.time_ns, (error.time_ns - start.time_ns - 1) / SECOND):
        return False
    return host.is_stopping(error.time_ns)


def _iter_stopped_votes(host: HostLog) -> Iterator[LogEntry]:
    """Yield the debug lines in which a node's running QDevice stops voting, although no other node was lost."""
    had_vote = False
    for entry in host.iter_entries(*catalog.NODE_VOTES):
        if entry.values[0] != host.local_id:
            continue
        flags = round(parse_number(entry.values[3]))
        had_vote |= entry.channel == CAPTURE_CHANNEL  # A capture has an entry only if the vote changes.
        if had_vote and flags & NodeFlag.QDEVICE_ALIVE and not flags & NodeFlag.QDEVICE_CAST_VOTE:
            ring = host.rings.find_last_before(entry.time_ns)
            is_changing = host.rings.has_any_within(entry.time_ns, REACTION_S, REACTION_S)
            if ring is not None and not (ring.gone or is_changing or host.is_stopping(entry.time_ns)):
                yield entry
        had_vote = bool(flags & NodeFlag.QDEVICE_CAST_VOTE)


def has_qdevice(host: HostLog) -> bool:
    """Return whether a node's log or capture shows that the node uses a QDevice."""
    flags = (round(parse_number(entry.values[3])) for entry in host.iter_entries(*catalog.NODE_VOTES))
    is_mentioned = bool(host.select(*catalog.WAITING_FOR_QDEVICE, *QDEVICE_LOST_MESSAGES))
    return is_mentioned or any(each & NodeFlag.QDEVICE_ALIVE for each in flags)


def is_qdevice_connected(history: LogHistory) -> bool:
    """Return whether the QDevice is connected. If so, a node without its vote is on the losing side."""
    return any(device.state == "Connected" for device in history.get_outputs(QdeviceToolStatus))


def _make_qdevice_lost_finding(history: LogHistory, host: HostLog, lines: list[LogEntry]) -> Finding:
    """Create the finding for a node whose log shows that it lost the QDevice."""
    asked = host.select(*catalog.WAITING_FOR_QDEVICE).find_within(lines[0].time_ns, SERIES_S, 0)
    waited_ms = (lines[0].time_ns - asked[-1].time_ns) / 1e6 if asked else 0.0
    done = host.select(*catalog.SYNC_COMPLETED).find_first_since(asked[-1].time_ns) if asked else None
    if done is not None and done.time_ns <= lines[0].time_ns - SAME_MOMENT_S * SECOND:
        waited_ms = 0.0  # That vote arrived.
    if any(phrases.CERTIFICATE.search(entry.text) for entry in lines):
        return make_finding([host.name], lines, "certificate", is_explained=True)
    if waited_ms > 1000 * (QDEVICE_VOTE_S - SETTLING_S):
        return make_finding([host.name], [*asked[-1:], *lines], "vote_timeout", is_explained=True, waited=waited_ms)
    # A missed reply is logged so late that the outage can be over. No failed attempt to reconnect follows.
    is_single = len(lines) == 1 and lines[0].template in catalog.NO_QNETD and not is_failure_to_connect(lines[0])
    period_ns = lines[0].time_ns - QDEVICE_VOTE_S * SECOND, lines[0].time_ns + SAME_MOMENT_S * SECOND
    rings = host.rings.find_within(lines[0].time_ns, QDEVICE_VOTE_S, SAME_MOMENT_S)
    has_rejoined = any(ring.joined and 2 * (ring.size or 0) > len(history.ids) for ring in rings[-1:])
    if is_single and (has_rejoined or history.find_full_ring(*period_ns)):
        return make_finding([host.name], lines, "missed_reply", might_be_earlier=True)
    case = "timeout" if phrases.CONNECT_TIMEOUT.search(lines[0].text) else ""
    return make_finding(
        [host.name], lines, case, might_be_earlier=(not case and is_failure_to_connect(lines[0])) or None
    )


def is_failure_to_connect(entry: LogEntry) -> bool:
    """Return whether a line is a failed attempt to reach the QNetd host, which doesn't show when contact was lost."""
    return entry.template in catalog.NO_QNETD and not phrases.QNETD_CONNECTION_LOST.search(entry.text)


@register_host_rule("qdevice_late")
def detect_late_qdevice_vote(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect that a new membership was blocked for several seconds while it waited for the QDevice's vote.

    The rule yields one finding for each occurrence in the log.
    """
    for entry in host.iter_entries(*catalog.WAITING_FOR_QDEVICE):
        done = host.select(*catalog.SYNC_COMPLETED, *catalog.QDEVICE_VOTE_LOST).find_first_since(entry.time_ns)
        waited_ms = (done.time_ns - entry.time_ns) / 1e6 if done is not None else 0.0
        if done is not None and SETTLING_S < waited_ms / 1000 <= parse_number(entry.values[1]) / 1000 + SAME_MOMENT_S:
            yield make_finding([host.name], [entry, done], waited=waited_ms)


def find_qdevice_loss(history: LogHistory, host: HostLog, time_ns: int) -> LogEntry | None:
    """Find out whether a node's log shows that the node was without the QDevice's vote at a given time.

    Args:
        history: The logs of all nodes.
        host: The log of the node.
        time_ns: A local time, like `LogEntry.time_ns`.

    Returns:
        The line with which the outage began, or None if there was no outage or the vote might have returned.
    """
    if time_ns == NO_TIME:
        return None
    start = host.starts.find_last_before(time_ns)
    since_ns = start.time_ns if start is not None else 0
    since_ns = max([since_ns, *(entry.time_ns for entry in _iter_cast_votes(host) if entry.time_ns <= time_ns)])
    errors = [entry for entry in host.select(*QDEVICE_LOST_MESSAGES).iter_since(since_ns) if entry.time_ns <= time_ns]
    # corosync-qdevice logs each failed attempt to reconnect, but no success.
    if errors and time_ns - errors[-1].time_ns <= SERIES_S * SECOND:
        return _trace_across_restarts(history, host, [*split_at_gaps(errors, SERIES_S * SECOND)][-1][0])
    # A debug log shows every change of the vote.
    return next((entry for entry in _iter_stopped_votes(host) if since_ns <= entry.time_ns <= time_ns), None)


def _iter_cast_votes(host: HostLog) -> Iterator[LogEntry]:
    """Yield the debug lines in which a node has the QDevice's vote."""
    for entry in host.iter_entries(*catalog.NODE_VOTES):
        if entry.values[0] == host.local_id and round(parse_number(entry.values[3])) & NodeFlag.QDEVICE_CAST_VOTE:
            yield entry


def _trace_across_restarts(history: LogHistory, host: HostLog, first: LogEntry) -> LogEntry:
    """Return the first line of the outage that includes the series of errors that begins with `first`.

    An outage continues across a restart of the node or of corosync, unless a line shows that the vote returned.
    """
    errors = host.select(*QDEVICE_LOST_MESSAGES).iter_since(0)
    earlier = [entry for entry in errors if entry.time_ns < first.time_ns and not _is_due_to_stop(host, entry)]
    returns_ns = list(_iter_connected_times(history))
    for entry in reversed(earlier):
        start = host.starts.find_last_before(first.time_ns)
        is_restart = start is not None and start.time_ns > entry.time_ns
        has_returned = any(entry.time_ns < time_ns <= first.time_ns for time_ns in returns_ns)
        if has_returned or (is_restart and phrases.QNETD_CONNECTION_LOST.search(first.text)):
            break
        if not is_restart and first.time_ns - entry.time_ns > SERIES_S * SECOND:
            break  # The running daemon stopped its attempts to reconnect.
        first = entry
    return first


def _iter_connected_times(history: LogHistory) -> Iterator[int]:
    """Yield the times at which a line shows that some node was connected to the QNetd host."""
    for host in history.hosts:
        yield from (entry.time_ns for entry in _iter_cast_votes(host))
        # Without the QDevice's vote, half of the nodes don't have quorum.
        yield from (
            ring.time_ns for ring in host.rings if ring.quorate and 0 < 2 * (ring.size or 0) <= len(history.ids)
        )
        for entry in host.iter_entries(*catalog.NO_QNETD):
            if phrases.QNETD_CONNECTION_LOST.search(entry.text):
                yield entry.time_ns - QDEVICE_VOTE_S * SECOND  # A node needs some time to notice the loss.


def is_qdevice_outage_logged_throughout(history: LogHistory, outage: LogEntry, time_ns: int) -> bool:
    """Return whether the errors of all nodes from the line `outage` to a local time form a single series."""
    errors = TimeIndexedList(history.iter_entries(*QDEVICE_LOST_MESSAGES)).iter_since(outage.time_ns)
    series = split_at_gaps([entry for entry in errors if entry.time_ns <= time_ns], SERIES_S * SECOND)
    return outage.template not in QDEVICE_LOST_MESSAGES or len([*series]) <= 1


def find_rejection_by_qdevice(history: LogHistory, host: HostLog) -> QuorumStatus | None:
    """Return the status of the node with this log if it shows a connected QDevice that doesn't vote for the node."""
    statuses = history.get_outputs(QuorumStatus)
    is_only_node = len(statuses) == len(history.hosts) == 1 and not (host.name or host.local_id)
    for status in statuses if is_qdevice_connected(history) else ():
        is_own = is_only_node or history.find_host(status.local_id or status.host) is host
        if is_own and status.quorate is False and status.device_votes > 0 and not status.has_device_vote:
            return status
    return None
