"""Restores the order of a host's lines that have the same timestamp, after a tool has merged or sorted them.

The daemons log in *rounds*, such as a membership change, whose *stages* always have the same order. A line that is out
of order seems to begin another round. The lines of a second are sorted only if that explains them with fewer rounds,
or if their order is impossible, so a log in its true order stays as it is.
"""

from functools import cache
from itertools import groupby, pairwise
from math import inf

from totemviz.events.logcatalog.matcher import COROSYNC, PMXCFS
from totemviz.events.logcatalog.rows import LogEvent, Message
from totemviz.events.status import State
from totemviz.grouping import group_by
from totemviz.protocols.pmxcfs.dfsm_modes import DfsmMode
from totemviz.recording.logs.log_line import LogLine, select_lines
from totemviz.recording.logs.memberships import CHANGE_EVENTS, belongs_to_change, parse_ring_id

_TIMEOUT = (LogEvent.PAUSE_ENDED, LogEvent.TOKEN_LATE, LogEvent.TOKEN_LOST)
_CHANGE = (*CHANGE_EVENTS[:-1], COROSYNC, LogEvent.MEMBERS_LISTED, LogEvent.SYNC_COMPLETED)
_REQUEST = (LogEvent.PMXCFS_MEMBERS, DfsmMode.START_SYNC.text, LogEvent.PMXCFS_STATE_REQUESTED)
_RESULT = (LogEvent.PMXCFS_STATES_RECEIVED, LogEvent.PMXCFS_LEADER, LogEvent.PMXCFS_PROGRESSED)
_UPDATE = (LogEvent.PMXCFS_UPDATED, DfsmMode.SYNCED.text)
_FENCING = (State.AWAITING_LOCK, State.LOCK_EXPIRED, State.INACTIVE)
_ROUNDS: tuple[set[str], ...] = (
    {*_TIMEOUT, *_CHANGE},
    {LogEvent.NEW_MEMBERSHIP, PMXCFS},
    {*_REQUEST, *_RESULT, *_UPDATE},
    {*_FENCING},
)
_START = (LogEvent.DAEMON_STARTED, "")
_PHASES = (_START, _TIMEOUT, _CHANGE, (PMXCFS, State.LOCK_LOST), _REQUEST, _RESULT + _UPDATE, _FENCING)
"""All stages, with causes before their effects. Within a phase, one round ends before the next begins."""
_RANKS = {stage: (number, rank) for number, phase in enumerate(_PHASES) for rank, stage in enumerate(phase)}
_HOST_RANKS: dict[LogEvent | None, int] = {LogEvent.BOOTED: -1, LogEvent.POWERED_OFF: 1}
_MAX_CHANGES = 16

_Staged = list[tuple[str, LogLine]]
"""Lines with their stages."""


def restore_order(lines: list[LogLine]) -> list[LogLine]:
    """Return the lines of one host, which must be sorted by time, in the order in which they were probably logged."""
    ordered: list[LogLine] = []
    latest: list[_Staged] = [[] for _ in _ROUNDS]  # The latest line of each kind of round, if any.
    for _, group in groupby(lines, key=lambda line: line.time_ns):
        second = [(_find_stage(line.event, line.message, line.program, line.header.tag), line) for line in group]
        if len(second) > 1 and _is_better(probable := _sort_by_stage(second), second, latest):
            second = probable
        ordered += sorted((line for _, line in second), key=lambda line: _HOST_RANKS.get(line.event, 0))
        latest = [_select(second, stages)[-1:] or earlier for earlier, stages in zip(latest, _ROUNDS, strict=True)]
    return ordered


@cache
def _find_stage(event: LogEvent | None, message: Message | None, program: str, tag: str) -> str:
    """Return a line's event, pmxcfs mode, or state, or its program if it reports quorum. Other lines have ""."""
    if event in (LogEvent.QUORUM_LOST, LogEvent.QUORUM_GAINED) and program in _RANKS:
        return program
    if message is None or tag == "status":  # The status group synchronizes independently of the files.
        return ""
    stages = (event, *message.patterns, *(status.state for status in message.statuses))
    return next((stage for stage in stages if stage and stage in _RANKS), "")


def _select(lines: _Staged, stages: set[str]) -> _Staged:
    return [(stage, line) for stage, line in lines if stage in stages]


def _is_better(probable: _Staged, given: _Staged, latest: list[_Staged]) -> bool:
    for earlier, stages in zip(latest, _ROUNDS, strict=True):
        if _count_rounds(earlier + _select(probable, stages)) < _count_rounds(earlier + _select(given, stages)):
            return True
    return _outline(probable) != _outline(given)


def _count_rounds(lines: _Staged) -> int:
    return sum(rank <= previous_rank for previous_rank, rank in pairwise(_RANKS[stage] for stage, _ in lines))


def _outline(lines: _Staged) -> object:
    """Return the facts for which only one order is possible: the rings, and each daemon's processes and starts."""
    by_daemon = (line for name in (COROSYNC, PMXCFS) for _, line in lines if line.program == name and line.header.pid)
    pids = [(line.header.pid, line.event is LogEvent.DAEMON_STARTED) for line in by_daemon]
    return pids, _select(lines, {LogEvent.NEW_MEMBERSHIP, LogEvent.MEMBERS_FAILED})


def _sort_by_stage(staged: _Staged) -> _Staged:
    """Sort the lines of a second by process, phase, round, and stage."""
    lines = [line for _, line in staged]
    stopped_pids = {line.program: line.header.pid for line in select_lines(lines, LogEvent.DAEMON_STOPPED)}
    started_pids = {line.program: line.header.pid for line in select_lines(lines, LogEvent.DAEMON_STARTED)}
    changes = sorted(select_lines(lines, LogEvent.NEW_MEMBERSHIP), key=lambda line: parse_ring_id(line).seq)
    if stopped_pids.items() & started_pids.items() or len(changes) > _MAX_CHANGES:
        return staged  # The processes or the changes can't be distinguished.
    # In later rounds, the lists of members are usually longer, and the epochs are higher.
    by_stage = group_by(sorted(staged, key=lambda pair: (len(pair[1].text), pair[1].text)), lambda pair: pair[0])
    repeats = {id(line): number for alike in by_stage.values() for number, (_, line) in enumerate(alike)}

    def locate(pair: tuple[str, LogLine]) -> tuple[int, ...]:
        stage, line = pair
        phase, rank = _RANKS[stage]
        round_number = repeats[id(line)] if stage else 0
        if stage in _CHANGE and len(changes) > 1:
            fitting = (index for index in range(len(changes)) if belongs_to_change(line, *changes[index : index + 2]))
            round_number = max(fitting, default=0)
        is_new_process = line.header.pid >= started_pids.get(line.program, inf)
        if line.program in stopped_pids:
            is_new_process = line.header.pid != stopped_pids[line.program]
        return is_new_process, line.event is LogEvent.DAEMON_STOPPED, phase, round_number, rank

    return sorted(staged, key=locate)
