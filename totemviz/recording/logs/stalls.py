"""Detection of a stalled ring from a series of log lines (`Rule.STALL` and `Rule.LOST_COMMIT_TOKEN`).

A ring stalls if it keeps resending one message, keeps failing to form a membership (`totemsrp.c`), or doesn't finish
the synchronization of corosync's services that follows a new membership (`sync.c`). A stall lasts from the first line
of the series to the last. Afterward, the state is unknown unless a line shows a recovery.
"""

from collections.abc import Iterator, Mapping
from itertools import pairwise

from totemviz.events.logcatalog.rows import LogEvent
from totemviz.events.state_table import NEUTRAL_STATES
from totemviz.events.status import Part, State, Status
from totemviz.grouping import group_by, split_series
from totemviz.protocols.totem.config import RING_SEQ_STEP
from totemviz.protocols.totem.effects import MembershipInstalled
from totemviz.recording.logs.log_line import LogLine, select_lines
from totemviz.recording.logs.logged_event import UNEXPLAINED_STATES, LoggedEvent
from totemviz.recording.logs.memberships import parse_ring_id
from totemviz.recording.rules import Rule
from totemviz.units import MS, SECOND

LATE_FRACTION = 0.75
"""The fraction of the token timeout after which corosync warns by default (`token_warning`)."""
MAX_ATTEMPT_NS = 60 * SECOND
"""The longest time between two attempts to form a membership. Each one can take two consensus timeouts."""

_MIN_REPEATS = 3
_MIN_STALL_NS = 3 * SECOND
_MAX_SYNC_GAP_NS = 15 * SECOND
"""The longest gap between the lines of one synchronization.

After a longer gap, the line that ended the synchronization might be missing from the excerpt.
"""
_MAX_TIMEOUTS_TO_REMOVAL = 4
"""A membership that forms more than this many token timeouts later isn't attributed to the lost token."""

_STARTS = (LogEvent.BOOTED, LogEvent.DAEMON_STARTED)
_SYNC_ENDS = (LogEvent.SYNC_COMPLETED, LogEvent.MEMBERS_LISTED)


def find_stalls(lines: list[LogLine], node: int) -> list[LoggedEvent]:
    """Return the start and the end of each stall in the lines of the node with the ID `node`.

    The end events come first, because the same line can end one stall and begin another.
    """
    events = list(_iter_stalls(lines, node))
    ends = [event for event in events if event.state in NEUTRAL_STATES]
    starts = [event for event in events if event.state not in NEUTRAL_STATES]
    return ends + starts


def _iter_stalls(lines: list[LogLine], node: int) -> Iterator[LoggedEvent]:
    for series in filter(_is_persistent, list_retransmissions(lines)):
        yield from _report(series, node, Status(Part.NETWORK, State.MESSAGE_STUCK))
    for series in _iter_unfinished_syncs(lines):
        yield from _report(series, node, Status(Part.TOKEN, State.SERVICES_SYNCING))
    for series in filter(_is_persistent, _list_attempts(lines)):
        yield from _report(series, node, Status(Part.TOKEN, State.FORMING, detail="repeatedly"))


def _report(series: list[LogLine], node: int, status: Status) -> Iterator[LoggedEvent]:
    first, *_, last = series
    afterward = State.OK if last.event in _SYNC_ENDS else State.UNKNOWN
    yield LoggedEvent(first.time_ns, node, status, first, Rule.STALL)
    yield LoggedEvent(last.time_ns, node, Status(status.part, afterward), last, Rule.STALL)


def _is_persistent(series: list[LogLine]) -> bool:
    return len(series) >= _MIN_REPEATS and series[-1].time_ns - series[0].time_ns >= _MIN_STALL_NS


def list_retransmissions(lines: list[LogLine]) -> list[list[LogLine]]:
    """Group consecutive retransmit lists that contain the same message. Sequence numbers restart in each membership."""

    def continues(series: list[LogLine], line: LogLine) -> bool:
        is_recent = line.time_ns - series[-1].time_ns <= MAX_ATTEMPT_NS
        first_missing_seq = series[0].values.get("seq")
        return is_recent and _is_retransmit_list(line) and first_missing_seq in line.text.split()

    all_series = split_series(select_lines(lines, LogEvent.RETRANSMIT, LogEvent.NEW_MEMBERSHIP), continues)
    return [series for series in all_series if _is_retransmit_list(series[0])]


def _is_retransmit_list(line: LogLine) -> bool:
    return "seq" in line.values


def _list_attempts(lines: list[LogLine]) -> list[list[LogLine]]:
    """Group consecutive attempts that fail to form a membership. Any membership ends the wait."""

    def continues(series: list[LogLine], line: LogLine) -> bool:
        has_failed_again = line.event is series[-1].event is LogEvent.FORMING_FAILED
        return has_failed_again and line.time_ns - series[-1].time_ns <= MAX_ATTEMPT_NS

    return split_series(select_lines(lines, LogEvent.NEW_MEMBERSHIP, LogEvent.FORMING_FAILED, *_STARTS), continues)


def _iter_unfinished_syncs(lines: list[LogLine]) -> Iterator[list[LogLine]]:
    """Yield the lines of each synchronization that blocks a client or keeps restarting."""

    def continues(series: list[LogLine], line: LogLine) -> bool:
        is_open = series[0].event is LogEvent.NEW_MEMBERSHIP and series[-1].event not in _SYNC_ENDS
        return is_open and line.event not in _STARTS and line.time_ns - series[-1].time_ns <= _MAX_SYNC_GAP_NS

    events = (LogEvent.NEW_MEMBERSHIP, LogEvent.MEMBERS_SYNCING, LogEvent.SYNC_AWAITED, *_SYNC_ENDS, *_STARTS)
    for series in split_series(select_lines(lines, *events), continues):
        if not _is_persistent(series):
            continue
        blocks_client = any(line.event is LogEvent.SYNC_AWAITED for line in series)
        if blocks_client or _keeps_restarting(series):
            yield series


def _keeps_restarting(series: list[LogLine]) -> bool:
    """Return whether several synchronizations start in a row, and there is no sign that lines were left out."""
    seqs = [parse_ring_id(line).seq for line in select_lines(series, LogEvent.NEW_MEMBERSHIP)]
    has_every_ring = all(second - first == RING_SEQ_STEP for first, second in pairwise(seqs))
    restarts = len(select_lines(series, LogEvent.MEMBERS_SYNCING))
    later_rings = len(seqs) - 1
    return has_every_ring and later_rings > _MIN_REPEATS and restarts >= later_rings


def reports_hang(line: LogLine) -> bool:
    """Return whether a line says that corosync or pmxcfs has been blocked until the time of that line."""
    return line.event is LogEvent.DAEMON_BLOCKED and line.statuses[0].part is not Part.HOST


def find_hangs(lines: list[LogLine], node: int) -> Iterator[LoggedEvent]:
    """Yield the start and the end of each period for which the kernel reports a daemon as blocked.

    The kernel counts from the check at which it first saw the task waiting, so the hang began even earlier.
    """

    def get_start_ns(line: LogLine) -> int:
        return max(0, line.time_ns - int(line.values.get("age_s", 0)) * SECOND)

    for (stated,), own_lines in group_by(filter(reports_hang, lines), lambda line: line.statuses).items():
        status = Status(stated.part, stated.state, has_unknown_start=True)
        for series in split_series(own_lines, lambda series, line: get_start_ns(line) <= series[-1].time_ns):
            last = series[-1]
            yield LoggedEvent(min(map(get_start_ns, series)), node, status, last, ends=UNEXPLAINED_STATES)
            yield LoggedEvent(last.time_ns, node, Status(stated.part, State.UNKNOWN), last, ends=(stated.state,))


def find_unlogged_timeouts(
    lines: list[LogLine], memberships: Mapping[int, MembershipInstalled], node: int
) -> Iterator[LoggedEvent]:
    """Yield the statuses for each token that was lost while a node was leaving (`Rule.LOST_COMMIT_TOKEN`).

    Corosync logs a token timeout only in the OPERATIONAL state, but it also warns of a late commit token.

    Args:
        lines: The lines of one host.
        memberships: The result of `read_memberships` for these lines.
        node: The ID of the host.
    """
    events = (LogEvent.TOKEN_LATE, LogEvent.TOKEN_LOST)
    indexes = (index for index, line in enumerate(lines) if line.event in events or index in memberships)
    for before, after in pairwise(indexes):
        if lines[before].event is LogEvent.TOKEN_LATE and after in memberships:
            yield from _infer_timeout(lines[before], memberships[after], lines[after].time_ns, node)


def _infer_timeout(late: LogLine, membership: MembershipInstalled, formed_ns: int, node: int) -> Iterator[LoggedEvent]:
    """Yield the statuses for a token timeout between the warning `late` and a membership that formed at `formed_ns`."""
    wait_ns = round(float(late.values["ms"]) * MS)
    since_ns = late.time_ns - wait_ns
    token_ns = round(wait_ns / LATE_FRACTION)
    failed = membership.unannounced
    has_leave_and_failure = 0 < len(failed) < len(membership.left)
    fits_timeout = token_ns < formed_ns - since_ns < _MAX_TIMEOUTS_TO_REMOVAL * token_ns
    if not (has_leave_and_failure and fits_timeout):
        return
    silent = Status(Part.COROSYNC, State.SILENT, since_ns=since_ns)
    for peer in failed:
        yield LoggedEvent(late.time_ns, peer, silent, late, Rule.LOST_COMMIT_TOKEN, ends=UNEXPLAINED_STATES)
    forming = Status(Part.TOKEN, State.FORMING, since_ns=since_ns)
    yield LoggedEvent(late.time_ns, node, forming, late, Rule.LOST_COMMIT_TOKEN, ends=UNEXPLAINED_STATES)
    timeout = Status(Part.TOKEN, State.TOKEN_TIMEOUT, peers=failed)
    yield LoggedEvent(since_ns + token_ns, node, timeout, late, Rule.LOST_COMMIT_TOKEN, ends=(State.FORMING,))
