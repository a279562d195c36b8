"""Splitting of a log line into its header (time, node, daemon, process ID, and tag) and its text.

`split_log_line` accepts all of these formats:

    Oct 14 08:53:18 pve1 corosync[2815]:   [KNET  ] rx: host: 2 link: 1 is up           journal, syslog
    2026-10-14T23:45:01-04:00 pve2 corosync[1866]:   [QUORUM] Members[1]: 2             short-iso, rsyslog
    <30>1 2026-10-14T23:45:01.003Z pve2 corosync 1866 - - [QUORUM] Members[1]: 2        RFC 5424
    Mar 28 11:27:45.922 [2274] pve1 corosync debug   [KNET  ] udp: detected kernel …    corosync's log file
    [434] pve1 corosyncnotice  [QUORUM] Members[2]: 2 1                                 the same, without times
    Feb 01 15:09:28 debug   [TOTEM ] The consensus timeout expired.                     corosync -f
    May 04 01:28:29 node1 pacemaker-controld  [12] (notify) notice: Peer node2 was …    Pacemaker's log file
    Feb 01 15:09:28 corosync [TOTEM ] A processor failed, forming new configuration.    corosync 1
    [Mon Dec  8 06:14:52 2025] nfs: server nas not responding, still trying             dmesg, with or without -T
    08:53:18 watchdog-mux: client watchdog is about to expire                           a note without a date
    1795384369.645248 [dcdb] notice: members: 1/812 (dfsm.c:1182:dfsm_cpg_confchg)      pmxcfs -f -d
    corosync-1  | May 04 10:11:12 notice  [TOTEM ] Initializing transport (Kronosnet).  containers
    2026-05-04T10:11:12.123Z stderr F May 04 10:11:12 notice  [TOTEM ] Initializing …   Kubernetes log file
    syslog.1:120:Oct 14 08:53:18 pve1 corosync[2815]:   [QUORUM] Members[1]: 2          grep
    [KNET  ] nsscrypto: Digest does not match                                           a fragment
    corosync[1316]: [TOTEM ] Configuring link 0                                         a fragment
"""

import re
from functools import cache, lru_cache

import msgspec
from msgspec.structs import replace

from totemviz.events.logcatalog.matcher import COROSYNC, PMXCFS, list_programs, might_be_library_message
from totemviz.recording.logs.timestamps import TIMESTAMP_PATTERN

UNRELATED_PROCESS = ""
"""The `process` of a line from a program that is irrelevant to the cluster."""


class SplitLogLine(msgspec.Struct, frozen=True, gc=False):
    """A log line, split into its header fields and its text. Missing fields are empty or 0.

    Attributes:
        stamp_format: The name of the timestamp format, for `TimestampParser.parse`.
        stamp: The timestamp as it was written.
        node: The host name.
        process: The daemon, or `UNRELATED_PROCESS`.
        level: The log level, such as `notice`.
        tag: The corosync subsystem, the pmxcfs domain, or the name of another program.
        text: The message without its header.
        channel: How the line reached the log: `syslog`, `file`, or `stderr`. A daemon can log to several at once.
        boot_id: The journal's ID of the boot, which only structured formats have.
    """

    stamp_format: str = ""
    stamp: str = ""
    node: str = ""
    process: str = UNRELATED_PROCESS
    pid: int = 0
    level: str = ""
    tag: str = ""
    text: str = ""
    channel: str = ""
    boot_id: str = ""


# Headers and their components
_LEVELS = "emerg|alert|crit|critical|error|err|warning|warn|notice|info|debug|trace"
_SYSLOG_PRIORITY = r"<\d{1,3}>(?:1 )?"
_LINE_NUMBER = r"\d{1,7}[:|]?[ \t]+(?=\D)"
_LEADING_TIMESTAMP = re.compile(rf"(?:{_SYSLOG_PRIORITY})?(?:{_LINE_NUMBER})?(?:{TIMESTAMP_PATTERN})\]?[ \t]+")
_FACILITY = rf"(?:(?i:kern|kernel|user|daemon|auth|authpriv|syslog|local\d)\.(?i:{_LEVELS}) )?"
_SYSLOG = re.compile(
    rf"{_FACILITY}(?P<node>[\w.:-]+) {_FACILITY}"
    # systemd puts the name of a process in parentheses until the process has executed its program.
    r"(?P<program>[\w@./-]+(?:\([^)\s]*\))?|\([\w@.-]+\))(?:\[(?P<pid>\d+)\])?: ?"
)
_RFC5424 = re.compile(r"(?P<node>\S+) (?P<program>[\w@./-]+) (?P<pid>\d+|-) \S+ (?:-|\[.*?\]) (?:\ufeff)?")
_COROSYNC_FILE_HEADER = re.compile(rf"\[(?P<pid>\d+)\] (?P<node>\S+) corosync ?(?P<level>(?:{_LEVELS})?) *(?=\[)")
_LEVEL_BEFORE_TAG = re.compile(rf"(?P<level>(?:{_LEVELS})?) *(?=\[[A-Z]+ *\])")
_PROGRAMS_BY_UNIT = {
    "init.scope": "systemd",
    "pve-cluster.service": PMXCFS,
    "zfs-zed.service": "zed",
    "smartmontools.service": "smartd",
    "chrony.service": "chronyd",
    "pacemaker.service": "pacemakerd",
}
"""The units that `journalctl -o with-unit` shows in place of a program with another name."""
_PACEMAKER_PROGRAMS = ("pacemaker", "crmd", "sbd")
_OLD_PACEMAKER = re.compile(r"\[(?P<pid>\d+)\] (?P<node>\S+) +(?P<program>[\w-]+): +")
_PACEMAKER = re.compile(r"(?P<node>\S+) (?P<program>pacemaker[\w-]*) *\[(?P<pid>\d+)\] \(\w+(?:@[\w.:]+)?\)\s+")
_OPTIONAL_NODE = r"(?:(?P<node>[\w.-]+) )?"
_REDACTED_NODE = r"(?P<node>\S.{0,40}?) +"
"""A node name that was replaced by text such as `<host>`, `[node 1]`, or `***`."""
_ANY_PROGRAM_HEADER = re.compile(r"(?!TASK )(?:(?P<node>[\w.-]+) )?(?P<program>[\w./@-]+)(?:\[(?P<pid>\d+)\])?: ")

# The messages, which can begin with a tag, a level, or a second header
_COROSYNC_MESSAGE = re.compile(r"\s*\[(?P<tag>[A-Z]{2,6}) *\] ?(?P<text>.*)", re.DOTALL)
_PMXCFS_MESSAGE = re.compile(r"\s*\[(?P<tag>[a-z]+)\] (?P<level>\w+): (?P<text>.*?)(?: \(\w+\.c:\d+:\w+\))?", re.DOTALL)
_PACEMAKER_MESSAGE = re.compile(
    rf"\s*(?:(?:\w+:\s+)?(?P<level>{_LEVELS}):\s+)?(?:[a-z]+_\w+:\s+)?(?P<text>.*?)(?: \| .*)?", re.DOTALL
)
"""A message of Pacemaker or sbd. The level, the function name, and the details after `|` depend on the version."""
_NESTED_HEADER = re.compile(
    rf"\s*(?:std(?:out|err) [FP] )?(?:{TIMESTAMP_PATTERN})\s+(?:\[\d+\] \S+ corosync ?)?(?P<level>{_LEVELS}) *(?=\[)"
)
"""Corosync's own timestamp and level, which follow another header if a program collects corosync's stderr."""

# The text that other programs and people add to a line
_CONTAINER_PREFIX = re.compile(r"(?:(?P<service>[a-zA-Z][\w.-]*) +\||\[pod/(?P<pod>[\w.-]+)/[\w.-]+\]) (?=\S)")
"""The service or pod name that `docker compose` and `kubectl` put before each line."""
_EMBEDDED_COROSYNC_LINE = re.compile(
    rf"(?:{TIMESTAMP_PATTERN})\s+(?:{_LEVELS}) *\[(?:MAIN|TOTEM|KNET|QUORUM|VOTEQ|CPG|CFG|SERV) *\]"
)
"""A line from `corosync -f` that follows a prefix from the program that runs corosync."""
_PREFIX_BEFORE_TIMESTAMP = re.compile(rf"(?:[\"\[]|[\w./-]{{1,200}}?[:-](?:\d{{1,9}}[:-])?)(?={TIMESTAMP_PATTERN})")
"""The file name that grep puts before a line, or an opening quote or bracket before the timestamp."""
_MAX_EMBEDDED_HEADER_END = 160
_FUNCTION_PREFIX = re.compile(r"^(?:[a-z]+_[a-z0-9_]+(?:\.c:\d+)?|[a-z]+\.c:\d+) (?=\S)")
_COLUMN_SEPARATORS = " |-–—→.…"
"""Characters that people put between the columns of a handwritten table, or in place of a host name."""
_KERNEL_UPTIME = re.compile(r"\s*\[ *\d{1,9}\.\d{1,9}\] ")

_PMXCFS_DOMAINS = {"main", "database", "dcdb", "status", "quorum", "confdb", "ipcs", "libqb"}
_COROSYNC_SUBSYSTEMS = {
    "MAIN",
    "TOTEM",
    "KNET",
    "QUORUM",
    "VOTEQ",
    "SYNC",
    "CPG",
    "CFG",
    "CMAP",
    "SERV",
    "QB",
    "WD",
    "MON",
}


@cache
def _compile_daemon_header(node_pattern: str) -> re.Pattern[str]:
    """Compile the pattern of a header in which a node is followed by a program that the catalog knows."""
    names = sorted([*list_programs(), *map(re.escape, _PROGRAMS_BY_UNIT)], reverse=True)
    return re.compile(
        # People also redact the process ID.
        rf"{node_pattern}(?P<program>{'|'.join(names)})(?:\.service)?(?:\[(?P<pid>[^]\s]{{1,16}})\])?"
        # With a number directly after the colon, this is the kernel's name of a task.
        r"(?::(?!\d) ?| (?=\[[A-Z]+ *\]))"
    )


def split_log_line(line: str) -> SplitLogLine | None:
    """Split a log line into its header fields and text.

    Returns None if the line has no known header.
    """
    timestamp = _LEADING_TIMESTAMP.match(line)
    if timestamp is None:
        return _split_without_timestamp(line)
    stamp_format = timestamp.lastgroup or ""
    stamp = timestamp[stamp_format]
    rest = line[timestamp.end() :]
    parsed = replace(_split_after_timestamp(rest), stamp_format=stamp_format, stamp=stamp)
    names_program = bool(parsed.pid) or (parsed.process in list_programs() and " " not in parsed.node)
    is_from_dmesg = stamp_format in ("boot", "ctime") and not names_program
    if is_from_dmesg:
        return SplitLogLine(stamp_format, stamp, process="kernel", tag="kernel", text=rest, channel="syslog")
    return parsed


def _split_without_timestamp(line: str) -> SplitLogLine | None:
    """Split a line that doesn't begin with a timestamp, although one can follow a prefix."""
    if file_header := _COROSYNC_FILE_HEADER.match(line):
        return _split_corosync_file_line(file_header)
    if container := _CONTAINER_PREFIX.match(line):
        parsed = split_log_line(line[container.end() :])
        if parsed is None or parsed.node:
            return parsed
        return replace(parsed, node=container["service"] or container["pod"])
    if prefix := _PREFIX_BEFORE_TIMESTAMP.match(line):
        return split_log_line(line[prefix.end() :].rstrip('",'))
    if fragment := _split_fragment(line):
        return fragment
    if " [" in line and (inner := _EMBEDDED_COROSYNC_LINE.search(line, 0, _MAX_EMBEDDED_HEADER_END)):
        return split_log_line(line[inner.start() :])
    return None


@lru_cache(maxsize=4096)
def _split_after_timestamp(line: str) -> SplitLogLine:
    """Split the part of a line after its timestamp. This is cached, because long logs are repetitive."""
    match = _SYSLOG.match(line)
    if match is not None and not match["node"].endswith(":"):  # A trailing colon marks a program, not a host.
        return _split_program_line(match)
    if (file_header := _COROSYNC_FILE_HEADER.match(line)) is not None:
        return _split_corosync_file_line(file_header)
    daemon_headers = map(_compile_daemon_header, (_OPTIONAL_NODE, _REDACTED_NODE))
    for header in (_RFC5424, _PACEMAKER, _OLD_PACEMAKER, *daemon_headers):
        if match := header.match(line):
            return _split_program_line(match)
    stderr_header = _NESTED_HEADER.match(line) or _LEVEL_BEFORE_TAG.match(line)
    if stderr_header and (parsed := _split_corosync_message(stderr_header, channel="stderr")):
        return parsed
    return _split_pmxcfs_message(line, channel="stderr") or SplitLogLine(text=line)


def _split_corosync_message(prefix: re.Match[str], channel: str) -> SplitLogLine | None:
    """Split a line such as `notice  [TOTEM ] ...`, after its level (`prefix`). Return None if it has no tag."""
    message = _COROSYNC_MESSAGE.fullmatch(prefix.string, prefix.end())
    if message is None:
        return None
    return SplitLogLine(
        process=COROSYNC, level=prefix["level"], tag=message["tag"], text=message["text"], channel=channel
    )


def _split_pmxcfs_message(line: str, channel: str) -> SplitLogLine | None:
    """Split a line such as `[dcdb] notice: ...`, or return None if it doesn't start with a pmxcfs tag."""
    message = _PMXCFS_MESSAGE.fullmatch(line)
    if message is None or message["tag"] not in _PMXCFS_DOMAINS:
        return None
    return SplitLogLine(
        process=PMXCFS, level=message["level"], tag=message["tag"], text=message["text"], channel=channel
    )


def build_split_log_line(
    stamp_format: str, stamp: str, node: str, program: str, pid_text: str, text: str
) -> SplitLogLine:
    """Build a `SplitLogLine` from the fields of a header or a record. Missing fields are passed as "".

    Args:
        stamp_format: The name of the timestamp's format, such as `iso`, which is a group in `TIMESTAMP_PATTERN`.
        stamp: The timestamp as text.
        node: The host name.
        program: The name of the program that wrote the record.
        pid_text: Its process ID. Anything other than a number becomes 0.
        text: The message, from which a leading tag such as `[TOTEM ]` is split off.
    """
    pid = int(pid_text) if pid_text.isdecimal() else 0
    program = program.rsplit("/", 1)[-1]
    program = _PROGRAMS_BY_UNIT.get(program) or program.removesuffix(".service")
    process = program
    level = ""
    tag = program
    channel = "syslog"
    if program == COROSYNC:
        nested = _NESTED_HEADER.match(text)
        if message := _COROSYNC_MESSAGE.fullmatch(text, nested.end() if nested else 0):
            tag, text = message.group("tag", "text")
            if nested:
                level = nested["level"]
                channel = "stderr"
    elif program == PMXCFS:
        if message := _PMXCFS_MESSAGE.fullmatch(text):
            level, tag, text = message.group("level", "tag", "text")
    elif program.startswith(_PACEMAKER_PROGRAMS) and (message := _PACEMAKER_MESSAGE.fullmatch(text)):
        level = message["level"] or ""
        text = message["text"]
    elif program == "kernel" and (uptime := _KERNEL_UPTIME.match(text)):
        text = text[uptime.end() :]
    elif program not in list_programs() and not might_be_library_message(text):
        process = UNRELATED_PROCESS
    return SplitLogLine(stamp_format, stamp, node, process, pid, level, tag, text, channel)


def _split_program_line(match: re.Match[str]) -> SplitLogLine:
    fields = match.groupdict(default="")
    node = fields["node"].strip(_COLUMN_SEPARATORS)
    return build_split_log_line("", "", node, fields["program"], fields["pid"], match.string[match.end() :])


def _split_corosync_file_line(header: re.Match[str]) -> SplitLogLine:
    text = header.string[header.end() :]
    tag = ""
    if message := _COROSYNC_MESSAGE.fullmatch(text):
        tag, text = message.group("tag", "text")
    node, pid, level = header.group("node", "pid", "level")
    return SplitLogLine(node=node, process=COROSYNC, pid=int(pid), level=level, tag=tag, text=text, channel="file")


def _split_fragment(line: str) -> SplitLogLine | None:
    """Split a line that has no timestamp, or return None if its program or tag is unknown.

    The tag must be a known one, because ordinary text also contains brackets.
    """
    if (named := _compile_daemon_header(_OPTIONAL_NODE).match(line)) is not None:
        return _split_program_line(named)
    other = _ANY_PROGRAM_HEADER.match(line)
    if other and (other["pid"] or might_be_library_message(line[other.end() :])):
        return _split_program_line(other)
    if level := _LEVEL_BEFORE_TAG.match(line):
        parsed = _split_corosync_message(level, channel="")
        if parsed and parsed.tag in _COROSYNC_SUBSYSTEMS:
            return parsed
    return _split_pmxcfs_message(line, channel="")


def strip_function_name(text: str) -> str:
    """Remove the prefix that corosync's `function_name: on` option adds to a message."""
    return _FUNCTION_PREFIX.sub("", text, count=1)
