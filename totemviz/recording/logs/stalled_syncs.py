"""Log-based detection of a pmxcfs synchronization that is waiting for a member (`Rule.LOGGED_SYNC`).

    [dcdb] notice: members: 1/3880, 2/6891, 3/4025
    [dcdb] notice: starting data syncronisation
    [dcdb] notice: received sync request (epoch 1/3880/00000005)
    [dcdb] notice: received all states

A missing "received all states" line indicates a stall only if the same host logs a related line later. This is because
a log can end at any point, and a user might have concatenated several excerpts.

A synchronization has one or more rounds, each of which begins with a member list. dcdb is the process group in which
pmxcfs replicates its files.
"""

from collections.abc import Iterable, Iterator, Mapping
from itertools import pairwise
from typing import NamedTuple

from totemviz.events.logcatalog.matcher import PMXCFS_AND_HA
from totemviz.events.logcatalog.rows import LogEvent
from totemviz.events.status import Part, State, Status
from totemviz.grouping import select_between
from totemviz.protocols.pmxcfs.dfsm_modes import DfsmMode
from totemviz.recording.logs.hosts import Logs
from totemviz.recording.logs.log_line import LogLine, select_lines
from totemviz.recording.logs.logged_event import LoggedEvent
from totemviz.recording.logs.memberships import parse_process_nodes
from totemviz.recording.rules import Rule
from totemviz.recording.sync_rounds import MIN_STALL_NS, infer_statuses
from totemviz.units import SECOND

_DAEMON_STARTS = (LogEvent.BOOTED, LogEvent.DAEMON_STARTED)
_SUCCESSES = (LogEvent.PMXCFS_STATES_RECEIVED, LogEvent.PMXCFS_MODE)
"""The events that finish a synchronization. If pmxcfs is the only member, it finishes without receiving any states."""
_AFTER_SYNC = (LogEvent.PMXCFS_LEADER, LogEvent.PMXCFS_PROGRESSED)
"""These lines come only after a synchronization has finished."""
_SYNC_ENDS = (*_SUCCESSES, LogEvent.DAEMON_STOPPED, LogEvent.RESET)
_RING_TROUBLE = (LogEvent.TOKEN_LATE, LogEvent.TOKEN_LOST, LogEvent.NEW_MEMBERSHIP, LogEvent.SYNC_AWAITED)
"""After one of these lines, a synchronization might be waiting for corosync instead of a member."""
_RELATED_EVENTS = (*_DAEMON_STARTS, *_SYNC_ENDS, *_RING_TROUBLE, LogEvent.TASK_BLOCKED, LogEvent.DAEMON_BLOCKED)
_SHARED_STEPS = (LogEvent.PMXCFS_MEMBERS, LogEvent.PMXCFS_STATE_REQUESTED)
"""The events whose log text is identical on every member."""
_MIN_HANG_NS = 20 * SECOND
"""The minimum duration of a round that is attributed to a hung member.

A shorter round might be waiting for a slow ring, or for a token whose loss corosync hasn't logged yet.
"""
_MAX_SILENCE_NS = 600 * SECOND
"""The maximum gap between related lines. After a longer gap, the next line might belong to another excerpt."""
_MAX_LOGGING_DELAY_NS = MIN_STALL_NS - SECOND
"""The time within which a healthy member logs the sync request. A blocked member logs it only when it resumes."""


class _Round(NamedTuple):
    """One attempt to exchange states, from the logged member list until the attempt ends or a ring problem occurs."""

    member_list: LogLine
    end: LogLine

    @property
    def wait_ns(self) -> int:
        return self.end.time_ns - self.member_list.time_ns

    @property
    def is_hang(self) -> bool:
        # If the round ends with a new member list, a node might have failed without corosync's lines being in the log.
        return self.wait_ns >= _MIN_HANG_NS and self.end.event is not LogEvent.PMXCFS_MEMBERS


def find_stalled_syncs(logs: Logs, ids: Mapping[str, int]) -> Iterator[LoggedEvent]:
    """Yield the statuses of the waiting hosts and the awaited member for each stalled synchronization.

    `ids` maps host names to node IDs.
    """
    for lines in logs.by_host.values():
        for sync in _iter_syncs(filter(_is_related, lines)):
            rounds = list(_iter_stalled_rounds(sync))
            if rounds:
                hangs = [sync_round for sync_round in rounds if sync_round.is_hang]
                reported_round = hangs[0] if hangs else rounds[0]
                yield from _report(sync, _read_round(reported_round, logs, ids))


def _is_related(line: LogLine) -> bool:
    """Return whether a line is relevant to the dcdb group. The status group synchronizes separately."""
    return line.header.tag != "status" and (line.program in PMXCFS_AND_HA or line.event in _RELATED_EVENTS)


def _iter_syncs(lines: Iterable[LogLine]) -> Iterator[list[LogLine]]:
    """Yield a host's lines for each synchronization, from its start until its end or a gap in the log.

    A synchronization is left out if a line shows that it ended at an unknown time.
    """
    member_lists: list[LogLine] = []  # The latest member list, if there is one.
    sync: list[LogLine] = []
    previous_ns = 0
    for line in lines:
        if line.time_ns - previous_ns > _MAX_SILENCE_NS and not _completes(line, sync):
            yield sync
            member_lists = []
            sync = []
        previous_ns = line.time_ns
        if line.event is LogEvent.PMXCFS_MEMBERS:
            member_lists = [line]
        if line.text == DfsmMode.START_SYNC.text:
            sync = [*member_lists, line]
        elif line.event in (*_DAEMON_STARTS, *_SYNC_ENDS, *_AFTER_SYNC):
            if line.event in _DAEMON_STARTS:
                yield sync
            elif line.event in _SYNC_ENDS:
                yield [*sync, line]
            member_lists = []
            sync = []
        elif sync:
            sync.append(line)
    yield sync


def _completes(line: LogLine, sync: list[LogLine]) -> bool:
    """Return whether a line shows that the process that began a synchronization has received all states."""
    if not sync or line.event is not LogEvent.PMXCFS_STATES_RECEIVED:
        return False
    is_pid_known = line.header.pid != 0
    return is_pid_known and line.header.pid == sync[0].header.pid


def _read_round(sync_round: _Round, logs: Logs, ids: Mapping[str, int]) -> dict[int, Status]:
    """Return the statuses for a stalled round, by node ID.

    A member is suspected of blocking the round if it didn't log the last step that the waiting host logged.
    """
    member_list = sync_round.member_list
    listed_ns = member_list.time_ns
    nearby = _list_lines_within(logs, listed_ns - _MAX_LOGGING_DELAY_NS, listed_ns + _MAX_LOGGING_DELAY_NS)
    if select_lines(nearby, LogEvent.RETRANSMIT):
        return {}  # The states might be stuck in the network.
    steps = select_lines(filter(_is_related, nearby), *_SHARED_STEPS)
    last_steps = {line.host: line for line in steps}
    last_step = last_steps[member_list.host]
    members = parse_process_nodes(member_list)
    suspects = members - {ids[line.host] for line in steps if line.text == last_step.text}
    requester = {min(members)} if members else set()  # The member with the lowest ID sends the request.
    if last_step.event is LogEvent.PMXCFS_STATE_REQUESTED:
        suspects -= requester
    elif not requester <= suspects:
        return {}  # The request is sent right after the member list, so its line is just missing from the input.
    have_all_answered = _has_any_host_reached_leader(member_list, nearby) or _has_finished_elsewhere(
        sync_round, logs, ids
    )
    is_hang = sync_round.is_hang and not have_all_answered
    return infer_statuses(suspects, {ids[member_list.host]}, is_hang=is_hang)


def _has_any_host_reached_leader(member_list: LogLine, nearby: list[LogLine]) -> bool:
    """Return whether a host logged the same member list and then a leader, so it must have received all states."""
    member_lists = {}
    for line in select_lines(filter(_is_related, nearby), LogEvent.PMXCFS_MEMBERS, LogEvent.PMXCFS_LEADER):
        if line.event is LogEvent.PMXCFS_MEMBERS:
            member_lists[line.host] = line.text
        elif member_lists.get(line.host) == member_list.text:
            return True
    return False


def _has_finished_elsewhere(sync_round: _Round, logs: Logs, ids: Mapping[str, int]) -> bool:
    """Return whether another member received all states well before a round ended, so every member had answered."""
    lines = _list_lines_within(logs, sync_round.member_list.time_ns, sync_round.end.time_ns - MIN_STALL_NS)
    finishes = select_lines(filter(_is_related, lines), LogEvent.PMXCFS_STATES_RECEIVED)
    members = parse_process_nodes(sync_round.member_list)
    return any(ids[line.host] in members for line in finishes)


def _list_lines_within(logs: Logs, after_ns: int, before_ns: int) -> list[LogLine]:
    """Return the lines of all hosts that are strictly between two times."""
    return [line for lines in logs.by_host.values() for line in select_between(lines, after_ns + 1, before_ns - 1)]


def _report(sync: list[LogLine], statuses: dict[int, Status]) -> Iterator[LoggedEvent]:
    """Yield events that start each status when a synchronization begins, and end it at the last line."""
    _member_list, first, *_ = sync
    last = sync[-1]
    for node, status in statuses.items():
        # A synchronization also finishes when the blocked member is removed.
        has_recovered = last.event in _SUCCESSES and status.part is Part.REPLICATION
        end = Status(status.part, State.OK if has_recovered else State.UNKNOWN)
        yield LoggedEvent(first.time_ns, node, status, first, Rule.LOGGED_SYNC)
        yield LoggedEvent(last.time_ns, node, end, last, Rule.LOGGED_SYNC, ends=(status.state,))


def _iter_stalled_rounds(sync: list[LogLine]) -> Iterator[_Round]:
    """Yield each round that has waited too long while the ring seemed to work."""
    boundaries = select_lines(sync, LogEvent.PMXCFS_MEMBERS, *_RING_TROUBLE) + sync[-1:]
    for start, end in pairwise(boundaries):
        sync_round = _Round(start, end)
        if start.event is LogEvent.PMXCFS_MEMBERS and sync_round.wait_ns >= MIN_STALL_NS:
            yield sync_round
