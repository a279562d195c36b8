"""What a cluster says when it is asked: ``pvecm status``, corosync's own tools, ``ha-manager status``, ``systemctl``.

``status.toml`` has what the lines of each output look like. An output takes lines, one after the other, and says which
are none of its own: so nobody needs to know where in a text it begins or ends, and what was cut away is only not known.
The class of its name there says what follows from its lines.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterable
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

from totemviz.logcatalog.command_errors import refusal_in
from totemviz.logcatalog.matcher import row
from totemviz.replay.logs import LAST_WORDS, NO_TIME, LogEntry
from totemviz.replay.logs.reader import cleaned
from totemviz.replay.logs.syslog_header import OTHER, head_of
from totemviz.replay.logs.timestamps import Clock

SHOWN, RECORDED, CAPTURED = "status", "record", "capture"
"""The ``way`` of entries that no daemon logged: a command printed what is so now, or what it knows of the past; or a
capture shows it.
"""

_HEADING = re.compile(r"(?:#{1,6}|=+|-+) *([a-z][\w-]*\d) *:?(?:#*|=*|-*)|([a-z][\w-]*\d):")
"""Where somebody writes which node the lines below are from."""
PROMPT = re.compile(r"\[?(?:\w[\w.-]*@)(?P<host>[\w-]+)[\w.-]*[: ][^#$%>]{0,80}[#$%>] ?")
_CTIME = re.compile(r"[A-Z][a-z]{2} [A-Z][a-z]{2} [ \d]\d \d\d:\d\d:\d\d \d{4}")
_RULE = re.compile(r"[-=]{5,}")
_TASK_ERROR = "TASK ERROR: "
_GAP = 3
"""So many lines of something else may stand between two of one output."""
_GOES_ON = ("link", "node", "card")
"""What these name, holds for the lines below, too."""
_IDS = ("id", "own")
"""Node ids: corosync prints them both ways."""
_ONE_BOOT_NS = 300 * 10**9


_TABLE: dict[str, dict[str, dict[str, list[str]]]] = tomllib.loads(
    Path(__file__).with_name("command_output.toml").read_text(encoding="utf-8")
)
_LINES = {
    output: [(name, re.compile(one)) for part in parts.values() for name, every in part.items() for one in every]
    for output, parts in _TABLE.items()
}


def _decimal(number: str) -> str:
    return str(int(number, 16 if "x" in number else 10))


def entry_of(host: str, text: str, time_ns: int = NO_TIME, stamp: str = "", template: str = "") -> LogEntry:
    """A line that a command printed."""
    process, way = ("kernel" if template in row.KERNEL_STARTS else "", RECORDED if template else SHOWN)
    return LogEntry(time_ns, time_ns, host, process, 0, "", "", text, template, (), 0, 0, stamp, way)


class Status:
    """What one ``command`` printed. ``host``: whom the prompt names, "" if nothing tells.

    ``lines``: those that say something, by what they say; ``told``: what the patterns found in each line;
    ``numbers``: all lines that belong to it, from 1 on.
    """

    def __init__(self, host: str = "", command: str = "") -> None:
        self.host, self.command = host, command
        self.lines: dict[str, str] = {}
        self.told: list[dict[str, str]] = []
        self.numbers: list[int] = []

    def take(self, line: str) -> bool:
        """Learn from a line; False: it belongs to something else, or to the next output of this kind."""
        for name, pattern in _LINES[type(self).__name__]:
            if (says := pattern.fullmatch(line)) is not None:
                found = {"line": line} | {group: text for group, text in says.groupdict().items() if text is not None}
                found |= {group: _decimal(found[group]) for group in _IDS if group in found}
                kept = name.format(**found)
                if kept in self.lines:
                    return False
                self.lines |= {kept: line} if kept else {}
                before = self.told[-1] if self.told else {}
                self.told.append({group: before[group] for group in _GOES_ON if group in before} | found)
                return True
        return False

    def all_of(self, group: str) -> list[dict[str, str]]:
        """What was found in each line that tells this."""
        return [one for one in self.told if group in one]

    def last(self, group: str) -> str:
        """What the last of them says; "" if there is none."""
        return next((one[group] for one in reversed(self.told) if group in one), "")

    @property
    def time(self) -> str:
        """When it was printed, in ISO 8601; "" if nothing tells."""
        times = []
        for stamp in filter(None, map(_CTIME.search, self.lines.values())):
            with suppress(ValueError):
                times.append(str(datetime.strptime(stamp[0], "%a %b %d %H:%M:%S %Y")))
        return max(times, default="")

    @property
    def time_s(self) -> int:
        """The time as logs have it, in seconds since 1970; 0 if nothing tells."""
        return int(datetime.fromisoformat(self.time).replace(tzinfo=UTC).timestamp()) if self.time else 0

    def shows(self, *keys: str) -> list[LogEntry]:
        """The lines that say these things, or the first one, as entries of a history whose last moment is now."""
        time = self.time
        lines = [self.lines[key] for key in keys if key in self.lines] or list(self.lines.values())[:1]
        return [entry_of(self.host, line, Clock().read("iso", time), time) for line in lines]


class Device(Status):
    """Whether the quorum device's server is there; ``state`` is ``Connected`` or not."""

    @property
    def state(self) -> str:
        return self.lines.get("State", "").partition(":")[2].strip()


class Votes(Status):
    """The ring as one node sees it. ``own``: the id of who was asked."""

    def __init__(self, host: str = "", command: str = "") -> None:
        super().__init__(host, command)
        self.own = ""

    def take(self, line: str) -> bool:
        is_taken = super().take(line)
        if is_taken:
            self.own = self.told[-1].get("id" if "(local)" in line else "own", self.own)
        return is_taken

    @property
    def members(self) -> dict[str, str]:
        """Names or addresses by node id."""
        return {one["id"]: one["name"] for one in self.all_of("name")}

    @property
    def apart(self) -> list[str]:
        """Members that do not use the quorum device."""
        return [one["id"] for one in self.all_of("use") if one["use"] == "NR"]

    @property
    def device_votes(self) -> int:
        """Votes that the quorum device may have."""
        return next((int(one.get("device_votes", one["votes"])) for one in self.all_of("votes") if one["id"] == "0"), 0)

    @property
    def votes(self) -> dict[str, int]:
        """Those of each member, the quorum device's under "0"."""
        return {one["id"]: int(one["votes"]) for one in self.all_of("votes")}

    def number(self, key: str) -> int:
        """The figure behind a key, 0 if there is none."""
        found = re.search(r": *(\d{1,9})\b", self.lines.get(key, ""))
        return int(found[1]) if found is not None else 0

    @property
    def expected(self) -> int:
        return self.number("Expected votes")

    @property
    def votes_there(self) -> int:
        return self.number("Total votes")

    @property
    def needed(self) -> int:
        """Votes for quorum."""
        return self.number("Quorum")

    @property
    def flags(self) -> str:
        """What is special about it, in corosync's words: ``2Node`` if either of two nodes has quorum alone."""
        return self.lines.get("Flags", "")

    @property
    def has_device(self) -> bool:
        return "Qdevice" in self.lines or "Qdevice" in self.flags

    @property
    def has_device_vote(self) -> bool:
        return self.votes.get("0", 0) > 0

    @property
    def nodes(self) -> int:
        """How many are in the ring."""
        return self.number("Nodes") or len(self.members)

    @property
    def quorate(self) -> bool | None:
        """None if nothing tells; where the line that says it is missing, the votes do."""
        if "Quorate" in self.lines:
            return "No" not in self.lines["Quorate"]
        return self.votes_there >= self.needed if self.votes_there and self.needed else None


class Pacemaker(Status):
    """That another stack is there is all we take."""


class FileSystem(Status):
    """Whom pmxcfs sees, each by ``name`` and ``id``; ``online`` is "1" or "0"."""


class Links(Status):
    """The links of a node. ``up``: whether one to a node works, by (link, node id); ``mtu``: the largest packet."""

    def __init__(self, host: str = "", command: str = "") -> None:
        super().__init__(host, command)
        self.up: dict[tuple[str, str], bool] = {}
        self.mtu: dict[tuple[str, str], int] = {}

    def take(self, line: str) -> bool:
        is_taken = super().take(line)
        if is_taken and (state := self.told[-1].get("state")) is not None:
            link, node = to = self.told[-1].get("link", ""), self.told[-1].get("node", "")
            is_up = state in ("connected", "1") or ("ring" in state and "FAULTY" not in state)
            if not is_up or to not in self.up:
                self.lines[f"{link} {node}"] = line
            self.up[to] = is_up and self.up.get(to, True)
            self.mtu |= {to: int(self.told[-1]["mtu"])} if "mtu" in self.told[-1] else {}
        return is_taken

    @property
    def own(self) -> str:
        """The id of who was asked."""
        return self.last("own")

    @property
    def addresses(self) -> list[str]:
        """Its own."""
        return [one["address"] for one in self.all_of("address") if one["address"]]

    def by_node(self) -> dict[str, dict[str, bool]]:
        """Whether each link to a node works."""
        found: dict[str, dict[str, bool]] = {}
        for (link, node), is_up in self.up.items():
            found.setdefault(node, {})[link] = is_up
        return found


class Cards(Status):
    """Network cards: the name of each by its addresses, and which of them have no link."""

    @property
    def by_address(self) -> dict[str, str]:
        cards = ((one["card"], one["addresses"].split()) for one in self.all_of("addresses"))
        return {address.partition("/")[0]: card for card, addresses in cards for address in addresses}

    @property
    def without_link(self) -> set[str]:
        return {one["card"] for one in self.all_of("state") if "DOWN" in one["state"]}


class Guests(Status):
    """What HA does. ``managers``: the state of each node's LRM; ``services``: node and state of each guest."""

    @property
    def master(self) -> str:
        return self.last("master")

    @property
    def master_state(self) -> str:
        """``active``, or how the master is silent."""
        return next((one["mode"] for one in self.all_of("master")), "")

    @property
    def managers(self) -> dict[str, str]:
        return {one["lrm"]: one["mode"] for one in self.all_of("lrm")}

    @property
    def services(self) -> dict[str, tuple[str, str]]:
        return {one["key"]: (one["at"], one["state"]) for one in self.all_of("at")}

    @property
    def without_quorum(self) -> str:
        """The node that was asked, if it has none: then all else is as old as its last quorum."""
        return (self.last("asked") or self.host or "-") if "No quorum" in self.lines.get("quorum", "") else ""

    @property
    def fenced(self) -> list[str]:
        """Nodes that the master takes for dead."""
        return sorted({node for node, state in self.services.values() if state == "fence"})

    def of_state(self, *states: str) -> list[str]:
        return [service for service, (_, state) in self.services.items() if state in states]

    def on(self, nodes: Iterable[str], *states: str) -> list[str]:
        """Guests in these states on these nodes."""
        there = {*nodes}
        return [service for service in self.of_state(*states) if self.services[service][0] in there]


class Unit(Status):
    """A service of systemd; ``state`` is ``active (running)`` and the like."""

    @property
    def name(self) -> str:
        return self.last("name")

    @property
    def state(self) -> str:
        if "Active" in self.lines:
            return self.lines["Active"].partition(": ")[2].partition(" since ")[0]
        return f"{self.last('active')} ({self.last('sub')})" if self.last("active") else ""


class Space(Status):
    """File systems by where they are mounted: all, and the ``full`` ones, without room."""

    @property
    def mounted(self) -> list[str]:
        return [one["at"] for one in self.all_of("at")]

    @property
    def full(self) -> list[str]:
        return [one["at"] for one in self.all_of("at") if one["used"] == "100"]


class Boots(Status):
    """When a machine started, was shut down, and said its last word.

    Who was logged in, and what ran, until a ``crash``, shows that no shutdown came before the next start.
    """

    @property
    def is_complete(self) -> bool:
        """Does it have each shutdown? Then a start without one before it followed a crash."""
        return "-x" in self.command or any("crash" in one or one.get("what") == "shutdown" for one in self.told)

    def entries(self, written_s: float) -> list[LogEntry]:
        """The same as entries of the machine's log; the journal knows the second, ``last`` only the minute."""
        clock = Clock(written_s)

        def entry(one: dict[str, str], group: str, template: str) -> LogEntry:
            kind, stamp = ("month", f"{one[group]}:00") if group == "at" else ("iso", one[group])
            return entry_of(self.host, one["line"], clock.read(kind, stamp), stamp, template)

        (starts,), (unloading,) = row.KERNEL_STARTS, row.UNLOADING
        exact = [entry(one, "first", starts) for one in self.all_of("first")]
        ends = [entry(one, "last", LAST_WORDS) for one in self.all_of("last")[:-1]]
        rough = [entry(one, "at", starts) for one in self.all_of("what") if one["what"] == "reboot"]
        rough = [one for one in rough if not any(abs(one.time_ns - boot.time_ns) < _ONE_BOOT_NS for boot in exact)]
        stops = [entry(one, "at", unloading) for one in self.all_of("what") if one["what"] == "shutdown"]
        crashes = []
        for crash in (entry(one, "at", LAST_WORDS) for one in self.all_of("crash")):
            later = [boot for boot in exact + rough if boot.time_ns > crash.time_ns]
            if boot := min(later, key=lambda one: one.time_ns, default=None):  # until when it ran nobody knows
                crashes.append(entry_of(self.host, crash.text, boot.time_ns, boot.stamp, LAST_WORDS))
        return [*crashes, *exact, *ends, *rough, *stops]


class Clocks(Status):
    """What a machine says of its clock."""

    @property
    def is_set(self) -> bool | None:
        """Does anybody set it? None if nothing tells."""
        return self.last("set") not in ("no", "Not synchronised") if self.all_of("set") else None

    @property
    def day_s(self) -> int | None:
        """The time of day; None if nothing tells."""
        for one in self.all_of("hour"):
            hour = int(one["hour"]) % 12 + (12 if one["half"] == "PM" else 0) if "half" in one else int(one["hour"])
            return 3600 * hour + 60 * int(one["minute"]) + int(one["second"])
        return None


class Ping(Status):
    """That somebody answered is all we take."""


class Interfaces(Status):
    """How the network is set up; ``ports`` are network cards."""


class Sizes(Status):
    """The ``size`` of what lies in each ``folder``."""


class Refused(Status):
    """What a command said instead of an answer, perhaps quoted in a sentence. ``about``: what it was about.

    ``why``: the page that tells what it means (``trace.refusals``).
    """

    why: str = ""
    about: tuple[str, ...] = ()

    def take(self, line: str) -> bool:
        found = refusal_in(line)
        if found is None or self.why not in ("", found[0]):
            return False
        if not self.why:
            self.why, self.about = found
        self.lines.setdefault("why", line)
        return True


class Typed(Status):
    """A command that changed the cluster, whatever it printed: ``deleted`` is a node whose folder is gone."""


class Join(Status):
    """A node joined with its address ``own``, and had asked ``other``; "" if nothing tells."""

    @property
    def own(self) -> str:
        given = re.search(r"--link0 ([\d.]+)", self.command)
        return self.last("with") or (given[1] if given else "")

    @property
    def other(self) -> str:
        typed = re.search(r"pvecm add ([\d.]+)\b", self.command)
        return self.last("asked") or (typed[1] if typed else "")


def _begins(form: type[Status]) -> re.Pattern[str]:
    every = (one for patterns in _TABLE[form.__name__]["begins"].values() for one in patterns)
    return re.compile("|".join(re.sub(r"\?P<\w+>", "?:", one) for one in every))


FORMS = {form: _begins(form) for form in Status.__subclasses__() if "begins" in _TABLE.get(form.__name__, ())}
"""All outputs, and how they begin."""


def read_statuses(text: Iterable[str]) -> list[Status]:
    """All outputs in a text, whatever else is in it, in an order of their own."""
    found: list[Status] = []
    current: Status | None = None
    host, command, asked = "", "", 0
    for number, raw in enumerate(text, 1):
        line = cleaned(raw).strip()
        if (heading := _HEADING.fullmatch(line)) is not None:
            host, command, asked, current = heading[1] or heading[2], "", number, None
            continue
        if (prompt := PROMPT.match(line)) is not None:
            host, asked, line, current = prompt["host"], number, line[prompt.end() :], None
            command = line
            if (typed := Typed(host, command)).take(line):
                typed.numbers.append(number)
                found.append(typed)
        if not line or _RULE.fullmatch(line):
            continue
        if current is None or number - current.numbers[-1] > _GAP or not current.take(line):
            form = next((form for form, begins in FORMS.items() if begins.fullmatch(line)), None)
            if form is None and (_is_logged(line) or refusal_in(line) is None):
                continue
            # a task's log is copied from the web interface: a prompt far above it is another node's as likely as not
            is_elsewhere = line.startswith(_TASK_ERROR) and number - asked > _GAP
            current = (form or Refused)(*("", "") if is_elsewhere else (host, command))
            current.take(line)
            current.numbers += [asked] if asked and not is_elsewhere else []
            found.append(current)
        current.numbers.append(number)
    owns: dict[str, str] = {}
    for one in found:
        if isinstance(one, Votes) and one.own and owns.setdefault(one.host, one.own) != one.own:
            one.host = ""  # no prompt stands above what another node said
    return sorted(found, key=lambda one: (type(one).__name__, one.host, sorted(one.lines.values())))


def _is_logged(line: str) -> bool:
    """Whether a daemon wrote it: then it is read as a line of its log. The end of a task is read as both."""
    head = head_of(line)
    return head is not None and (head.pid > 0 or head.process != OTHER) and not line.startswith(_TASK_ERROR)
