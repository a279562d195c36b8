"""Rule L11: a synchronization of pmxcfs that waits for a member.

    [dcdb] notice: members: 1/3880, 2/6891, 3/4025
    [dcdb] notice: starting data syncronisation
    [dcdb] notice: received sync request (epoch 1/3880/00000005)
    [dcdb] notice: received all states

Only a later line of the same host shows that the last of these lines is overdue, because a log can end anywhere.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import pairwise

from totemviz.events.logcatalog.rows import LogEvent
from totemviz.events.status import Part, State, Status
from totemviz.protocols.pmxcfs.dfsm_modes import DfsmMode
from totemviz.recording.logs.hosts import Logs
from totemviz.recording.logs.logged_event import LoggedEvent
from totemviz.recording.logs.memberships import parse_process_nodes
from totemviz.recording.logs.parser import LogLine
from totemviz.recording.rules import Rule
from totemviz.recording.sync_rounds import MIN_STALL_NS, infer_statuses
from totemviz.units import SECOND

_STARTS = (LogEvent.BOOTED, LogEvent.DAEMON_STARTED)
_FINISHES = (LogEvent.PMXCFS_STATES_RECEIVED, LogEvent.PMXCFS_MODE)
"""A pmxcfs that is left alone finishes without receiving any states."""
_LATER_STEPS = (LogEvent.PMXCFS_LEADER, LogEvent.PMXCFS_PROGRESSED)
"""These lines come only after a synchronization has finished."""
_ENDS = (*_FINISHES, LogEvent.DAEMON_STOPPED, LogEvent.RESET)
_RING_TROUBLE = (LogEvent.TOKEN_LATE, LogEvent.TOKEN_LOST, LogEvent.NEW_MEMBERSHIP, LogEvent.SYNC_AWAITED)
"""After one of these lines, a synchronization might be waiting for corosync instead of a member."""
_PROMPT_NS = MIN_STALL_NS - SECOND
"""How soon after a change a member must log the request. A blocked member logs it when it resumes."""
_MAX_RETRANSMITS = 3
"""With more retransmit lists than this during `_PROMPT_NS`, the states might be stuck in the network."""


def find_stalled_syncs(logs: Logs, ids: Mapping[str, int]) -> Iterator[LoggedEvent]:
    """Yield the statuses of each host that waits in a stall, and of the member that it waits for.

    `ids` has the node ID of each host.
    """
    for host, lines in logs.by_host.items():
        for sync in _iter_syncs(lines):
            if change := next(_iter_stalled_rounds(sync), None):
                yield from _report(sync, _read_round(change, ids[host], logs, ids))


def _is_dcdb(line: LogLine, event: LogEvent) -> bool:
    return (line.header.tag, line.event) == ("dcdb", event)


def _iter_syncs(lines: list[LogLine]) -> Iterator[list[LogLine]]:
    """Yield the lines of a host from the start of each synchronization to its end, or to the last one before a gap.

    A synchronization is left out if a line shows that it ended at an unknown time.
    """
    members: list[LogLine] = []
    sync: list[LogLine] = []
    for line in lines:
        if _is_dcdb(line, LogEvent.PMXCFS_MEMBERS):
            members = [line]
        if line.text == DfsmMode.START_SYNC.text:
            if line.header.tag == "dcdb":
                sync = [*members, line]
        elif line.event in _LATER_STEPS:
            members = []
            sync = []
        elif line.event in (*_STARTS, *_ENDS):
            yield sync if line.event in _STARTS else [*sync, line]
            members = []
            sync = []
        elif sync:
            sync.append(line)
    yield sync


def _read_round(change: LogLine, node: int, logs: Logs, ids: Mapping[str, int]) -> dict[int, Status]:
    """Return the statuses for a stalled round that begins with the member list `change` in the log of `node`."""
    nearby = [line for line in logs.iter_lines() if abs(line.time_ns - change.time_ns) < _PROMPT_NS]
    if sum(line.event is LogEvent.RETRANSMIT for line in nearby) > _MAX_RETRANSMITS:
        return {}
    members = parse_process_nodes(change)
    answered = {ids[line.host] for line in nearby if _is_dcdb(line, LogEvent.PMXCFS_STATE_REQUESTED)}
    return infer_statuses(members, answered & {node, *members}, {node})


def _report(sync: list[LogLine], statuses: dict[int, Status]) -> Iterator[LoggedEvent]:
    first = sync[1]  # This line follows the member list.
    last = sync[-1]
    for node, status in statuses.items():
        # A synchronization also finishes when the blocked member is removed.
        has_recovered = last.event in _FINISHES and status.part is Part.REPLICATION
        end = Status(status.part, State.OK if has_recovered else State.UNKNOWN)
        yield LoggedEvent(first.time_ns, node, status, first, Rule.LOGGED_SYNC)
        yield LoggedEvent(last.time_ns, node, end, last, Rule.LOGGED_SYNC, (status.state,))


def _iter_stalled_rounds(sync: list[LogLine]) -> Iterator[LogLine]:
    """Yield the member list of each round that has waited too long while the ring seemed to work."""
    marks = [line for line in sync if _is_dcdb(line, LogEvent.PMXCFS_MEMBERS) or line.event in _RING_TROUBLE]
    for mark, after in pairwise([*marks, *sync[-1:]]):
        if mark.event is LogEvent.PMXCFS_MEMBERS and after.time_ns - mark.time_ns >= MIN_STALL_NS:
            yield mark
