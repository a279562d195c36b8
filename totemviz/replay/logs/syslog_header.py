"""What stands before a line's text: time, node, daemon, pid, tag. One function for every form logs come in.

Oct 14 08:53:18 pve1 corosync[2815]:   [KNET  ] rx: host: 2 link: 1 is up            journal, syslog
2026-10-14T23:45:01-04:00 pve2 corosync[1866]:   [QUORUM] Members[1]: 2              short-iso, rsyslog
<30>1 2026-10-14T23:45:01.003Z pve2 corosync 1866 - - [QUORUM] Members[1]: 2         RFC 5424
Mar 28 11:27:45.922 [2274] pve1 corosync debug   [KNET  ] udp: detected kernel …     corosync's own file
[434] pve1 corosyncnotice  [QUORUM] Members[2]: 2 1                                  the same without times
Feb 01 15:09:28 debug   [TOTEM ] The consensus timeout expired.                      corosync -f
May 04 01:28:29 node1 pacemaker-controld  [12] (notify) notice: Peer node2 was …      Pacemaker's own file
Feb 01 15:09:28 corosync [TOTEM ] A processor failed, forming new configuration.     corosync 1
[Mon Dec  8 06:14:52 2025] nfs: server nas not responding, still trying              dmesg -T, and without its times
08:53:18 watchdog-mux: client watchdog is about to expire                            a note without the day
1795384369.645248 [dcdb] notice: members: 1/812 (dfsm.c:1182:dfsm_cpg_confchg)       pmxcfs -f -d
corosync-1  | May 04 10:11:12 notice  [TOTEM ] Initializing transport (Kronosnet).   containers
2026-05-04T10:11:12.123Z stderr F May 04 10:11:12 notice  [TOTEM ] Initializing …    Kubernetes' own file
syslog.1:120:Oct 14 08:53:18 pve1 corosync[2815]:   [QUORUM] Members[1]: 2           grep
[KNET  ] nsscrypto: Digest does not match                                            a fragment
    corosync[1316]: [TOTEM ] Configuring link 0                                          a fragment
"""

from __future__ import annotations

import re
from functools import lru_cache
from typing import NamedTuple

from totemviz.logcatalog.matcher import COROSYNC, PMXCFS, TABLES, misses_cfs
from totemviz.replay.logs.timestamps import STAMP

OTHER = ""
"""The daemon of a line that is of no interest here."""


class Head(NamedTuple):
    """A line taken apart; ``kind`` and ``stamp`` are for ``stamps.Clock``, empty if there is no time.

    ``way``: how the line came into the log; a daemon may be logged in several ways at once.
    """

    kind: str
    stamp: str
    node: str
    process: str
    pid: int
    level: str
    tag: str
    text: str
    way: str


_LEVELS = "emerg|alert|crit|critical|error|err|warning|warn|notice|info|debug|trace"
_START = re.compile(rf"(?:<\d{{1,3}}>(?:1 )?)?(?:\d{{1,7}}[:|]?[ \t]+(?=\D))?(?:{STAMP})\]?[ \t]+")
_FACILITY = rf"(?:(?i:kern|kernel|user|daemon|auth|authpriv|syslog|local\d)\.(?i:{_LEVELS}) )?"
_SYSLOG = re.compile(
    rf"{_FACILITY}(?P<node>[\w.:-]+) {_FACILITY}" r"(?P<program>[\w@./-]+(?:\([^)\s]*\))?)(?:\[(?P<pid>\d+)\])?: ?"
)
_RFC5424 = re.compile(r"(?P<node>\S+) (?P<program>[\w@./-]+) (?P<pid>\d+|-) \S+ (?:-|\[.*?\]) (?:\ufeff)?")
_OWN = re.compile(rf"\[(?P<pid>\d+)\] (?P<node>\S+) corosync ?(?P<level>{_LEVELS})? *(?=\[)")
_DIRECT = re.compile(rf"(?P<level>{_LEVELS})? *(?=\[[A-Z]+ *\])")
_DAEMON = (
    rf"(?P<program>{'|'.join(sorted(TABLES, reverse=True))})(?:\[(?P<pid>[\d.…]+)\])?"
    r"(?:: ?| (?=\[[A-Z]+ *\]))"
)
_PACEMAKER = re.compile(r"(?P<node>\S+) (?P<program>pacemaker[\w-]*) *\[(?P<pid>\d+)\] \(\w+(?:@[\w.:]+)?\)\s+")
_NAMED = re.compile(rf"(?:(?P<node>[\w.-]+) )?{_DAEMON}")
_HIDDEN = re.compile(rf"(?P<node>\S.{{0,40}}?) +{_DAEMON}")
"""Who hides a node's name writes ``<host>``, ``[node 1]`` or ``***`` in its place."""
_OTHERS_LINE = re.compile(r"(?!TASK )(?:(?P<node>[\w.-]+) )?(?P<program>[\w./@-]+)(?:\[(?P<pid>\d+)\])?: ")
_TAG = re.compile(r"\s*\[(?P<tag>[A-Z]{2,6}) *\] ?(?P<text>.*)", re.DOTALL)
_DOMAIN = re.compile(r"\s*\[(?P<tag>[a-z]+)\] (?P<level>\w+): (?P<text>.*?)(?: \(\w+\.c:\d+:\w+\))?", re.DOTALL)
_INNER = re.compile(
    rf"\s*(?:std(?:out|err) [FP] )?(?:{STAMP})\s+(?:\[\d+\] \S+ corosync ?)?(?P<level>{_LEVELS}) *(?=\[)"
)
_CONTAINER = re.compile(r"(?:(?P<service>[a-zA-Z][\w.-]*) +\||\[pod/(?P<pod>[\w.-]+)/[\w.-]+\]) (?=\S)")
"""Whose line it is, as docker compose and kubectl put it in front."""
_IN_ANOTHER = re.compile(rf"(?:{STAMP})\s+(?:{_LEVELS}) *\[(?:MAIN|TOTEM|KNET|QUORUM|VOTEQ|CPG|CFG|SERV) *\]")
"""A line of ``corosync -f`` behind the words of whoever runs it."""
_COPIED = re.compile(rf"(?:[\"\[]|[\w./-]{{1,200}}?[:-](?:\d{{1,9}}[:-])?)(?={STAMP})")
"""What grep puts in front of a line, and what a stamp is put in."""
_FUNCTION = re.compile(r"(?:[a-z]+_[a-z0-9_]+(?:\.c:\d+)?|[a-z]+\.c:\d+) (?=\S)")
_OF_A_GUEST = re.compile(r"(?:recover(?:ing)? )?service '\w+:\d+' |TASK ERROR: .*\b(?:vm|subvol|base)-\d+-")
"""What HA says of a guest, and the task that was to start it: in forums without a head."""
_DOMAINS = {"main", "database", "dcdb", "status", "quorum", "confdb", "ipcs", "libqb"}
_SUBSYSTEMS = {"MAIN", "TOTEM", "KNET", "QUORUM", "VOTEQ", "SYNC", "CPG", "CFG", "CMAP", "SERV", "QB", "WD", "MON"}


def head_of(line: str) -> Head | None:
    """Take a line apart; None if it has no head that is known, so it may go on from the line before."""
    start = _START.match(line)
    if start is None:
        if (own := _OWN.match(line)) is not None:
            return _corosync(own, line[own.end() :], "file")
        if (container := _CONTAINER.match(line)) is not None:
            head = head_of(line[container.end() :])
            return head and head._replace(node=head.node or container["service"] or container["pod"])
        if (copied := _COPIED.match(line)) is not None:
            return head_of(line[copied.end() :].rstrip('",'))
        if (
            (head := _fragment(line)) is None
            and " [" in line
            and (inner := _IN_ANOTHER.search(line, 0, 160)) is not None
        ):
            return head_of(line[inner.start() :])
        return head
    kind = start.lastgroup or ""
    head = Head(kind, start[kind], *_behind_stamp(line[start.end() :])[2:])
    if kind in ("boot", "ctime") and not head.pid and head.process not in TABLES:
        return Head(kind, start[kind], "", "kernel", 0, "", "kernel", line[start.end() :], "syslog")
    return head


@lru_cache(maxsize=4096)
def _behind_stamp(line: str) -> Head:
    """The same without its time: in a long log few lines say something new."""
    if (found := _SYSLOG.match(line)) is not None and not found["node"].endswith(":"):
        return _of_program(found, line[found.end() :])
    if (own := _OWN.match(line)) is not None:
        return _corosync(own, line[own.end() :], "file")
    if (found := _RFC5424.match(line)) is not None:
        return _of_program(found, line[found.end() :])
    if (named := _PACEMAKER.match(line) or _NAMED.match(line) or _HIDDEN.match(line)) is not None:
        return _of_program(named, line[named.end() :])
    direct = _INNER.match(line) or _DIRECT.match(line)
    if direct is not None and (tag := _TAG.fullmatch(line, direct.end())) is not None:
        return Head("", "", "", COROSYNC, 0, direct["level"] or "", tag["tag"], tag["text"], "stderr")
    if (domain := _DOMAIN.fullmatch(line)) is not None and domain["tag"] in _DOMAINS:
        return Head("", "", "", PMXCFS, 0, domain["level"], domain["tag"], domain["text"], "stderr")
    return Head("", "", "", OTHER, 0, "", "", line, "")


def head_of_fields(kind: str, stamp: str, node: str, program: str, pid: str, message: str) -> Head:
    """The same of a line whose parts stand in fields of their own."""
    return _message(kind, stamp, node, program, int(pid) if pid.isdecimal() else 0, message)


def _of_program(found: re.Match[str], text: str) -> Head:
    pid = found["pid"]
    number = int(pid) if pid and pid.isdecimal() else 0
    return _message("", "", found["node"] or "", found["program"], number, text)


def _message(kind: str, stamp: str, node: str, program: str, pid: int, text: str) -> Head:
    program = program.removesuffix(".service").rsplit("/", 1)[-1]
    if program == COROSYNC:
        inner = _INNER.match(text)
        level, way = (inner["level"], "stderr") if inner is not None else ("", "syslog")
        tag = _TAG.fullmatch(text, inner.end() if inner is not None else 0)
        if tag is not None:
            return Head(kind, stamp, node, COROSYNC, pid, level, tag["tag"], tag["text"], way)
    elif program == PMXCFS:
        domain = _DOMAIN.fullmatch(text)
        if domain is not None:
            return Head(kind, stamp, node, PMXCFS, pid, domain["level"], domain["tag"], domain["text"], "syslog")
    elif program not in TABLES and not misses_cfs(text):
        return Head(kind, stamp, node, OTHER, pid, "", program, text, "syslog")
    return Head(kind, stamp, node, program, pid, "", program, text, "syslog")


def _corosync(own: re.Match[str], text: str, way: str) -> Head:
    tag = _TAG.fullmatch(text)
    name, words = (tag["tag"], tag["text"]) if tag is not None else ("", text)
    return Head("", "", own["node"], COROSYNC, int(own["pid"]), own["level"] or "", name, words, way)


def _fragment(line: str) -> Head | None:
    """A line from its tag on. The tag must be a known one: brackets stand in many texts."""
    if (named := _NAMED.match(line)) is not None:
        return _of_program(named, line[named.end() :])
    if _OF_A_GUEST.match(line) is not None:
        return Head("", "", "", "pve-ha-crm", 0, "", "", line, "")
    if (other := _OTHERS_LINE.match(line)) is not None and (other["pid"] or misses_cfs(line[other.end() :])):
        return _of_program(other, line[other.end() :])
    direct = _DIRECT.match(line)
    if direct is not None and (tag := _TAG.fullmatch(line, direct.end())) is not None and tag["tag"] in _SUBSYSTEMS:
        return Head("", "", "", COROSYNC, 0, direct["level"] or "", tag["tag"], tag["text"], "")
    if (domain := _DOMAIN.fullmatch(line)) is not None and domain["tag"] in _DOMAINS:
        return Head("", "", "", PMXCFS, 0, domain["level"], domain["tag"], domain["text"], "")
    return None


def without_function(text: str) -> str:
    """Without the function's name that ``function_name: on`` puts before a text."""
    match = _FUNCTION.match(text)
    return text[match.end() :] if match is not None else text
