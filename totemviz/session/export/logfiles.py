"""Export of a run's log files, one for each node and daemon, in the daemons' own formats.

`corosync-NODE.log` has the format of corosync's log file with `timestamp: hires`:

    Nov 14 22:13:25.798 [1001] pve1 corosync notice  [TOTEM ] A new membership (1.5) was formed. …

`pmxcfs-NODE.log` has the lines that pmxcfs sends to syslog:

    Nov 14 22:13:25 pve1 pmxcfs[1002]: [dcdb] notice: members: 1/1002, 2/2002

On nodes that run the HA manager, `pve-ha-lrm-NODE.log`, `watchdog-mux-NODE.log`, and `kernel-NODE.log` have the syslog
lines of those programs.

Timestamps show the node's wall clock in UTC: the epoch of the simulation, plus virtual time, plus the node's clock skew
(`ClockSet`). Lines from two nodes can therefore sort in a different order than they were written. Debug lines are
omitted by default, because corosync's default level is info. The files have every other line that a daemon logged, as
the Log page of the simulator does, even if the line never reached the node's disk (see `UnwrittenLogs`).
"""

import re
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import msgspec

from totemviz.events.events import ClockSet, NodeAdded, ProcessStarted, RunStarted
from totemviz.events.logcatalog.matcher import COROSYNC, PMXCFS, identify_process
from totemviz.events.timeline import Timeline
from totemviz.fileio.atomic import refuse_read_only, write_atomic
from totemviz.protocols.totem.effects import Log, LogLevel
from totemviz.sanitize import escape_controls
from totemviz.units import US

MAX_NODE_NAME_LENGTH = 200
"""Maximum length of the node name in a file name. File systems allow 255 bytes in total."""

LEVEL_WIDTH = 7
TAG_WIDTH = 6
MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
"""The month names used in logs. `strftime` would localize them."""

_RELEVANT_TYPES = frozenset((Log, ProcessStarted, ClockSet, NodeAdded, RunStarted))
"""The events that affect the logs. One lookup skips the others, which make up nearly all of a run."""


class LogLine(msgspec.Struct, frozen=True, gc=False):
    """One log line of one daemon.

    Attributes:
        time_ns: The time since the start of the run.
        node: The name of the node.
        process: The name of the daemon.
        pid: The process ID, or 0 if it is unknown.
        log: The level, subsystem, and text.
        ahead_ns: How far the node's wall clock was ahead of the true time.
    """

    time_ns: int
    node: str
    process: str
    pid: int
    log: Log
    ahead_ns: int = 0


def iter_log_lines(timeline: Timeline, debug: bool = False) -> Iterator[LogLine]:
    """Yield the log lines of all nodes in a run, in order. Debug lines are included only if `debug` is true."""
    names: dict[int, str] = {}
    pids: dict[tuple[int, str], int] = {}
    ahead_ns: dict[int, int] = {}
    for event in timeline:
        body = event.body
        if type(body) not in _RELEVANT_TYPES:
            continue
        if isinstance(body, Log):
            if debug or body.level is not LogLevel.DEBUG:
                process = identify_process(body)
                name = names.get(event.node, str(event.node))
                pid = pids.get((event.node, process), 0)
                yield LogLine(event.time_ns, name, process, pid, body, ahead_ns.get(event.node, 0))
        elif isinstance(body, ProcessStarted):
            pids[event.node, body.process] = body.pid
        elif isinstance(body, ClockSet):
            ahead_ns[event.node] = body.ahead_ns
        elif isinstance(body, NodeAdded):
            names[event.node] = body.info.name
        elif isinstance(body, RunStarted):
            names.update((info.nodeid, info.name) for info in body.nodes)


def format_log_line(line: LogLine, epoch_s: int) -> str:
    """Format a log line as its daemon writes it, with a timestamp in UTC and without a newline.

    `epoch_s` is the Unix time at the start of the run. Control characters aren't escaped.
    """
    log = line.log
    timestamp = datetime.fromtimestamp(epoch_s, UTC) + timedelta(microseconds=(line.time_ns + line.ahead_ns) // US)
    month = MONTHS[timestamp.month - 1]
    clock = f"{timestamp:%H:%M:%S}"
    if line.process == COROSYNC:
        milliseconds = timestamp.microsecond // 1000
        header = f"{month} {timestamp.day:02} {clock}.{milliseconds:03} [{line.pid}] {line.node} corosync"
        return f"{header} {log.level:<{LEVEL_WIDTH}} [{log.subsystem:<{TAG_WIDTH}}] {log.text}"
    syslog_header = f"{month} {timestamp.day:>2} {clock} {line.node} {line.process}"
    if line.process == PMXCFS:
        return f"{syslog_header}[{line.pid}]: [{log.subsystem}] {log.level}: {log.text}"
    pid = f"[{line.pid}]" if line.pid else ""
    return f"{syslog_header}{pid}: {log.text}"


def write_logs(timeline: Timeline, directory: Path, epoch_s: int, since_ns: int = 0) -> list[Path]:
    """Write one log file, named `DAEMON-NODE.log`, for each node and daemon that logged anything.

    Control characters are escaped, as syslog does, and debug lines are omitted.

    Args:
        timeline: The run.
        directory: The directory for the files, which is created if necessary.
        epoch_s: The Unix time at the start of the run, on which the timestamps are based.
        since_ns: The time in the run before which lines are omitted.

    Returns:
        The paths of the files, sorted by name.

    Raises:
        OSError: A file can't be written.
    """
    lines_by_file: dict[str, list[str]] = {}
    for line in iter_log_lines(timeline):
        if line.time_ns < since_ns:
            continue
        node = re.sub(r"[^A-Za-z0-9_.-]", "_", line.node)[:MAX_NODE_NAME_LENGTH]
        text = escape_controls(format_log_line(line, epoch_s))
        lines_by_file.setdefault(f"{line.process}-{node}.log", []).append(f"{text}\n")
    directory.mkdir(parents=True, exist_ok=True)
    paths = [directory / name for name in sorted(lines_by_file)]
    for path in paths:  # Otherwise, the directory could end up with logs of two runs.
        refuse_read_only(path)
    for path in paths:
        write_atomic(path, "".join(lines_by_file[path.name]))
    return paths
