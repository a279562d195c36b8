"""Parsers for the output of `pvecm status`, `ha-manager status`, `systemctl`, and other commands.

`command_output.toml` defines the line patterns of each command, in a table that is named after its parser class. A
parser is fed one line at a time and rejects the lines that aren't part of its output. The output can therefore start
and end anywhere in a text, and missing lines only leave values unknown.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterable
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

from totemviz.logcatalog.command_errors import match_command_error
from totemviz.logcatalog.matcher import catalog
from totemviz.replay.logs import LAST_LINE_BEFORE_BOOT, NO_TIME, LogEntry
from totemviz.replay.logs.line_reader import clean_line
from totemviz.replay.logs.line_writer import SHELL_PROMPT, find_line_writer
from totemviz.replay.logs.syslog_header import UNRELATED_PROCESS, split_log_line
from totemviz.replay.logs.timestamps import TimestampParser

STATUS_CHANNEL, RECORD_CHANNEL, CAPTURE_CHANNEL = "status", "record", "capture"
"""The `LogEntry.channel` values of entries that no daemon logged.

They mark a command's report of the current state, a command's record of past events, and an event from a capture.
"""

_CTIME = re.compile(r"[A-Z][a-z]{2} [A-Z][a-z]{2} [ \d]\d \d\d:\d\d:\d\d \d{4}")
_SEPARATOR_LINE = re.compile(r"[-=]{5,}")
_TASK_ERROR = "TASK ERROR: "
_MAX_LINE_GAP = 2
"""Maximum distance between two consecutive lines of the same output. Quoting can add blank lines, which don't count."""
_MAX_PROMPT_DISTANCE = 3
_INHERITED_GROUPS = ("link", "node", "card")
"""Regex groups whose values also apply to the following lines."""
_NODE_ID_GROUPS = ("id", "own")
"""Regex groups that hold node IDs, which corosync prints in decimal or hexadecimal."""
_SAME_BOOT_WINDOW_NS = 300 * 10**9


_PATTERN_TABLES: dict[str, dict[str, dict[str, list[str]]]] = tomllib.loads(
    Path(__file__).with_name("command_output.toml").read_text(encoding="utf-8")
)
_LINE_PATTERNS = {
    output: [
        (name, re.compile(source))
        for section in sections.values()
        for name, sources in section.items()
        for source in sources
    ]
    for output, sections in _PATTERN_TABLES.items()
}


def _to_decimal(number: str) -> str:
    return str(int(number, 16 if "x" in number else 10))


def create_log_entry_for_output(
    host: str, text: str, time_ns: int = NO_TIME, stamp: str = "", template: str = ""
) -> LogEntry:
    """Wrap a line of command output in a log entry, so that it can be quoted as evidence like a log line.

    Args:
        host: The name of the host on which the command ran, or "" if it is unknown.
        text: The line.
        time_ns: The local time that the line refers to, in nanoseconds since 1970, or `NO_TIME`.
        stamp: That time as it was written.
        template: For a past event such as a boot, the catalog template of the equivalent log message, such as one of
            `catalog.KERNEL_STARTS`. The default, "", means that the line describes the current state.
    """
    process, channel = (
        "kernel" if template in catalog.KERNEL_STARTS else "",
        RECORD_CHANNEL if template else STATUS_CHANNEL,
    )
    return LogEntry(time_ns, time_ns, host, process, 0, "", "", text, template, (), 0, 0, stamp, channel)


class CommandOutput:
    """The base class for the parsed output of one command, such as `pvecm status`.

    Use `parse_command_outputs` to get instances from a text. To parse output yourself, create a subclass with the
    arguments `host` and `command`, and pass each line to `feed`.

    Attributes:
        host: The host name from the shell prompt, or empty if it is unknown.
        command: The command line after the prompt, or empty if it is unknown.
        lines: The informative lines, by the key that `command_output.toml` gives them.
        matches: The named regex groups of each accepted line, plus the whole line as `line`.
        line_numbers: The numbers of all lines that belong to the output, starting from 1.
    """

    def __init__(self, host: str = "", command: str = "") -> None:
        self.host, self.command = host, command
        self.lines: dict[str, str] = {}
        self.matches: list[dict[str, str]] = []
        self.line_numbers: list[int] = []

    def feed(self, line: str) -> bool:
        """Add the next line of the output, without surrounding whitespace, and return whether it was accepted.

        A line is rejected, and changes nothing, if this command doesn't print it or if it starts another run of the
        command.
        """
        for name, pattern in _LINE_PATTERNS[type(self).__name__]:
            if (match := pattern.fullmatch(line)) is not None:
                fields = {"line": line} | {group: text for group, text in match.groupdict().items() if text is not None}
                fields |= {group: _to_decimal(fields[group]) for group in _NODE_ID_GROUPS if group in fields}
                key = name.format(**fields)
                if key in self.lines:
                    return False
                self.lines |= {key: line} if key else {}
                previous = self.matches[-1] if self.matches else {}
                self.matches.append(
                    {group: previous[group] for group in _INHERITED_GROUPS if group in previous} | fields
                )
                return True
        return False

    def get_matches(self, group: str) -> list[dict[str, str]]:
        """Return the fields of each output line that has the field `group`, as dicts from field name to text.

        The fields are the named regex groups in `command_output.toml`, plus `line` for the whole line.
        """
        return [fields for fields in self.matches if group in fields]

    def get_last_value(self, group: str) -> str:
        """Return the text of the field `group` in the last output line that has this field, or "" if no line does.

        The fields are the named regex groups in `command_output.toml`.
        """
        return next((fields[group] for fields in reversed(self.matches) if group in fields), "")

    @property
    def time(self) -> str:
        """The latest timestamp in the output, in the form `2026-10-14 08:53:18`, or "" if there is none."""
        times = []
        for stamp in filter(None, map(_CTIME.search, self.lines.values())):
            with suppress(ValueError):
                times.append(str(datetime.strptime(stamp[0], "%a %b %d %H:%M:%S %Y")))
        return max(times, default="")

    @property
    def time_s(self) -> int:
        """The latest timestamp in the output in seconds since 1970 (local time read as UTC), or 0 if there is none."""
        return int(datetime.fromisoformat(self.time).replace(tzinfo=UTC).timestamp()) if self.time else 0

    def to_entries(self, *keys: str) -> list[LogEntry]:
        """Return selected lines of the output as log entries, so that a finding can quote them.

        `keys` are keys of `lines`, such as `Quorate`. Missing keys are skipped. If all are missing, the result has only
        the first line of the output.
        """
        time = self.time
        lines = [self.lines[key] for key in keys if key in self.lines] or list(self.lines.values())[:1]
        return [
            create_log_entry_for_output(self.host, line, TimestampParser().parse("iso", time), time) for line in lines
        ]


class QdeviceToolStatus(CommandOutput):
    """The output of `corosync-qdevice-tool -s`, as parsed by `parse_command_outputs`. See `state` for the result."""

    @property
    def state(self) -> str:
        """The state of the connection to the QNetd host, such as `Connected`, or "" if it is unknown."""
        return self.lines.get("State", "").partition(":")[2].strip()


class QuorumStatus(CommandOutput):
    """The output of `pvecm status`, `pvecm nodes`, or `corosync-quorumtool`, as parsed by `parse_command_outputs`.

    The properties give the members, the votes, and the state of quorum. `local_id` is the ID of the node on which the
    command ran, or "" if it is unknown.
    """

    def __init__(self, host: str = "", command: str = "") -> None:
        super().__init__(host, command)
        self.local_id = ""

    def feed(self, line: str) -> bool:
        is_accepted = super().feed(line)
        if is_accepted:
            self.local_id = self.matches[-1].get("id" if "(local)" in line else "own", self.local_id)
        return is_accepted

    @property
    def members(self) -> dict[str, str]:
        """The name or address of each member, by node ID."""
        return {fields["id"]: fields["name"] for fields in self.get_matches("name")}

    @property
    def members_without_qdevice(self) -> list[str]:
        """The IDs of the members that haven't registered the QDevice."""
        return [fields["id"] for fields in self.get_matches("use") if fields["use"] == "NR"]

    @property
    def device_votes(self) -> int:
        """The number of votes that the QDevice is configured to provide, or 0 if the cluster has no QDevice.

        If its line was left out, this assumes the one vote that Proxmox VE configures for an even number of nodes.
        """
        rows = (fields for fields in self.get_matches("votes") if fields["id"] == "0")
        return next((int(fields.get("device_votes", fields["votes"])) for fields in rows), int(self.has_device))

    @property
    def votes(self) -> dict[str, int]:
        """The votes of each member by node ID. The QDevice has the ID "0"."""
        return {fields["id"]: int(fields["votes"]) for fields in self.get_matches("votes")}

    def get_number(self, key: str) -> int:
        """Return the number on the output line with the label `key`, such as `Total votes`, or 0 if there is none."""
        match = re.search(r": *(\d{1,9})\b", self.lines.get(key, ""))
        return int(match[1]) if match is not None else 0

    @property
    def expected(self) -> int:
        """The number of expected votes, or 0 if it is unknown."""
        return self.get_number("Expected votes")

    @property
    def total_votes(self) -> int:
        """The number of votes in the current membership, or 0 if it is unknown."""
        return self.get_number("Total votes")

    @property
    def quorum_votes(self) -> int:
        """The number of votes that quorum requires, or 0 if it is unknown."""
        return self.get_number("Quorum")

    @property
    def flags(self) -> str:
        """The text of the `Flags` line, such as `Flags: 2Node Quorate WaitForAll`, or "" if the line is missing."""
        return self.lines.get("Flags", "")

    @property
    def has_device(self) -> bool:
        """Whether the output shows that the cluster has a QDevice."""
        return "Qdevice" in self.lines or "Qdevice" in self.flags or bool(self.get_matches("use"))

    @property
    def has_device_vote(self) -> bool:
        """Whether the QDevice currently gives its vote to this membership."""
        if "0" in self.votes or not self.has_device:
            return self.votes.get("0", 0) > 0
        return self.total_votes > self.node_count > 0 or self.total_votes >= self.expected > 0

    @property
    def node_count(self) -> int:
        """The number of nodes in the membership, or 0 if it is unknown."""
        return self.get_number("Nodes") or len(self.members)

    @property
    def quorate(self) -> bool | None:
        """Whether the node is quorate, or None if that is unknown. Without a `Quorate` line, the votes decide."""
        if "Quorate" in self.lines:
            return "No" not in self.lines["Quorate"]
        return self.total_votes >= self.quorum_votes if self.total_votes and self.quorum_votes else None


class PacemakerStatus(CommandOutput):
    """The output of `crm_mon` or `pcs status`, as recognized by `parse_command_outputs`.

    Its content isn't evaluated. Its presence shows that the cluster runs Pacemaker.
    """


class ClusterMembersFile(CommandOutput):
    """The contents of `/etc/pve/.members`, as parsed by `parse_command_outputs`.

    `matches` has one dict for each node, with the keys `name`, `id`, and `online` ("1" or "0").
    """


class LinkStatus(CommandOutput):
    """The output of `corosync-cfgtool -s` or `corosync-cfgtool -n`, as parsed by `parse_command_outputs`.

    Attributes:
        up: Whether each link is connected, by (link number, ID of the peer node). Both are decimal strings.
        mtu: The MTU of each link in bytes, by the same keys, if the output shows it.
    """

    def __init__(self, host: str = "", command: str = "") -> None:
        super().__init__(host, command)
        self.up: dict[tuple[str, str], bool] = {}
        self.mtu: dict[tuple[str, str], int] = {}

    def feed(self, line: str) -> bool:
        is_accepted = super().feed(line)
        if is_accepted and (state := self.matches[-1].get("state")) is not None:
            link, node = key = self.matches[-1].get("link", ""), self.matches[-1].get("node", "")
            is_up = state in ("connected", "1") or ("ring" in state and "FAULTY" not in state)
            if not is_up or key not in self.up:
                self.lines[f"{link} {node}"] = line
            self.up[key] = is_up and self.up.get(key, True)
            self.mtu |= {key: int(self.matches[-1]["mtu"])} if "mtu" in self.matches[-1] else {}
        return is_accepted

    @property
    def local_id(self) -> str:
        """The ID of the node on which the command ran, or "" if it is unknown."""
        return self.get_last_value("own")

    @property
    def addresses(self) -> list[str]:
        """The IP addresses of the links of the node on which the command ran."""
        return [fields["address"] for fields in self.get_matches("address") if fields["address"]]

    def group_by_node(self) -> dict[str, dict[str, bool]]:
        """Return whether each link is connected, by node ID and then by link number."""
        by_node: dict[str, dict[str, bool]] = {}
        for (link, node), is_up in self.up.items():
            by_node.setdefault(node, {})[link] = is_up
        return by_node


class NicStatus(CommandOutput):
    """The output of `ip address` or `ip -br address`, as parsed by `parse_command_outputs`.

    `by_address` gives the interface of each address, and `without_link` gives the interfaces that are down.
    """

    @property
    def by_address(self) -> dict[str, str]:
        """The interface names by IP address."""
        nics = ((fields["card"], fields["addresses"].split()) for fields in self.get_matches("addresses"))
        return {address.partition("/")[0]: nic for nic, addresses in nics for address in addresses}

    @property
    def without_link(self) -> set[str]:
        """The names of the interfaces that are down."""
        return {fields["card"] for fields in self.get_matches("state") if "DOWN" in fields["state"]}


class HaManagerStatus(CommandOutput):
    """The output of `ha-manager status`, as parsed by `parse_command_outputs`.

    The properties give the HA master, the state of each node's LRM, and the state of each service.
    """

    @property
    def master(self) -> str:
        """The name of the node that is the HA master, or "" if none is listed."""
        return self.get_last_value("master")

    @property
    def master_state(self) -> str:
        """The state of the HA master, such as `active`, or "" if no master is listed."""
        return next((fields["mode"] for fields in self.get_matches("master")), "")

    @property
    def lrm_states(self) -> dict[str, str]:
        """The state of each node's LRM, by node name."""
        return {fields["lrm"]: fields["mode"] for fields in self.get_matches("lrm")}

    @property
    def services(self) -> dict[str, tuple[str, str]]:
        """The (node name, state) of each HA service, by service ID."""
        return {fields["key"]: (fields["at"], fields["state"]) for fields in self.get_matches("at")}

    @property
    def node_without_quorum(self) -> str:
        """The local node's name if it has no quorum ("-" if the name is unknown), or "" if it has quorum.

        Without quorum, the rest of the output dates from the last time that the node was quorate.
        """
        return (self.get_last_value("asked") or self.host or "-") if "No quorum" in self.lines.get("quorum", "") else ""

    @property
    def fenced(self) -> list[str]:
        """The names of the nodes that have a service in the `fence` state."""
        return sorted({node for node, state in self.services.values() if state == "fence"})

    def find_services(self, *states: str) -> list[str]:
        """Return the IDs, such as `vm:100`, of the HA services that are in one of these states, such as `started`."""
        return [service for service, (_, state) in self.services.items() if state in states]

    def find_services_on(self, nodes: Iterable[str], *states: str) -> list[str]:
        """Return the IDs, such as `vm:100`, of the HA services on some nodes that are in certain states.

        Args:
            nodes: The node names.
            *states: The service states to accept, such as `started` or `freeze`.
        """
        node_names = {*nodes}
        return [service for service in self.find_services(*states) if self.services[service][0] in node_names]


class SystemdUnitStatus(CommandOutput):
    """The status of one unit from `systemctl status` or `systemctl --failed`, as parsed by `parse_command_outputs`.

    `name` and `state` give the result.
    """

    @property
    def name(self) -> str:
        """The name of the unit without its suffix, such as `corosync`, or "" if it is unknown."""
        return self.get_last_value("name")

    @property
    def state(self) -> str:
        """The state of the unit, such as `active (running)`, or "" if it is unknown."""
        if "Active" in self.lines:
            return self.lines["Active"].partition(": ")[2].partition(" since ")[0]
        return (
            f"{self.get_last_value('active')} ({self.get_last_value('sub')})" if self.get_last_value("active") else ""
        )


class DiskFreeOutput(CommandOutput):
    """The output of `df`, as parsed by `parse_command_outputs`. `mounted` and `full` list the mount points."""

    @property
    def mounted(self) -> list[str]:
        """The mount points of all listed file systems."""
        return [fields["at"] for fields in self.get_matches("at")]

    @property
    def full(self) -> list[str]:
        """The mount points of the file systems that are 100% full."""
        return [fields["at"] for fields in self.get_matches("at") if fields["used"] == "100"]


class BootList(CommandOutput):
    """The output of `last -x` or `journalctl --list-boots`, which lists boots and shutdowns.

    `parse_command_outputs` creates instances, and `to_boot_entries` converts them to log entries.

    In the output of `last`, a session that ends with `crash` shows that no shutdown preceded the next boot.
    """

    @property
    def is_complete(self) -> bool:
        """Whether every shutdown is listed, so that a boot without a prior shutdown indicates a crash."""
        return "-x" in self.command or any(
            "crash" in fields or fields.get("what") == "shutdown" for fields in self.matches
        )

    def to_boot_entries(self, written_s: float) -> list[LogEntry]:
        """Convert the listed boots, shutdowns, and crashes to the equivalent log entries, in no particular order.

        `written_s` is the Unix time at which the output was saved, or 0 if it is unknown. It determines the year of
        dates that have none.
        """
        clock = TimestampParser(written_s)

        def create_entry(fields: dict[str, str], group: str, template: str) -> LogEntry:
            kind, stamp = ("month", f"{fields[group]}:00") if group == "at" else ("iso", fields[group])
            return create_log_entry_for_output(self.host, fields["line"], clock.parse(kind, stamp), stamp, template)

        (starts,), (unloading,) = catalog.KERNEL_STARTS, catalog.UNLOADING
        exact = [create_entry(fields, "first", starts) for fields in self.get_matches("first")]
        ends = [create_entry(fields, "last", LAST_LINE_BEFORE_BOOT) for fields in self.get_matches("last")[:-1]]
        rough = [
            create_entry(fields, "at", starts) for fields in self.get_matches("what") if fields["what"] == "reboot"
        ]
        rough = [
            approximate
            for approximate in rough
            if not any(abs(approximate.time_ns - boot.time_ns) < _SAME_BOOT_WINDOW_NS for boot in exact)
        ]
        stops = [
            create_entry(fields, "at", unloading) for fields in self.get_matches("what") if fields["what"] == "shutdown"
        ]
        crashes = []
        for crash in (create_entry(fields, "at", LAST_LINE_BEFORE_BOOT) for fields in self.get_matches("crash")):
            later = [boot for boot in exact + rough if boot.time_ns > crash.time_ns]
            # The time of the crash is unknown, so use the time of the next boot.
            if boot := min(later, key=lambda candidate: candidate.time_ns, default=None):
                crashes.append(
                    create_log_entry_for_output(self.host, crash.text, boot.time_ns, boot.stamp, LAST_LINE_BEFORE_BOOT)
                )
        return [*crashes, *exact, *ends, *rough, *stops]


class ClockStatus(CommandOutput):
    """The output of `timedatectl`, `chronyc tracking`, or `date`, as parsed by `parse_command_outputs`.

    `is_synchronized` and `time_of_day_s` give the result.
    """

    @property
    def is_synchronized(self) -> bool | None:
        """Whether the clock is synchronized with a time server, or None if the output doesn't say."""
        return self.get_last_value("set") not in ("no", "Not synchronised") if self.get_matches("set") else None

    @property
    def time_of_day_s(self) -> int | None:
        """The time of day in seconds since midnight, or None if the output doesn't show it."""
        for fields in self.get_matches("hour"):
            hour = (
                int(fields["hour"]) % 12 + (12 if fields["half"] == "PM" else 0)
                if "half" in fields
                else int(fields["hour"])
            )
            return 3600 * hour + 60 * int(fields["minute"]) + int(fields["second"])
        return None


class PveperfOutput(CommandOutput):
    """The output of `pveperf`, as parsed by `parse_command_outputs`.

    `get_last_value("rate")` returns the FSYNCS/SECOND figure, and `get_last_value("volume")` describes the volume.
    """


class PingOutput(CommandOutput):
    """The output of `ping`, as recognized by `parse_command_outputs`. It is evidence that a host replied."""


class InterfacesFile(CommandOutput):
    """The contents of `/etc/network/interfaces`, as parsed by `parse_command_outputs`.

    `get_matches("ports")` returns one dict for each line that lists the NICs of an interface, such as the ports of a
    bridge. Its key `ports` has the NIC names, separated by spaces.
    """


class DirectorySizes(CommandOutput):
    """The output of `du -sh`, as parsed by `parse_command_outputs`.

    `matches` has one dict for each directory, with its path under `folder` and its size, such as `12G`, under `size`.
    """


class CommandErrorOutput(CommandOutput):
    """A known error message from a command, which `parse_command_outputs` found in a line or inside a sentence.

    Attributes:
        error_name: The key of the error in `logcatalog/command_errors.toml`.
        error_values: The values that the error's pattern captured.
    """

    error_name: str = ""
    error_values: tuple[str, ...] = ()

    def feed(self, line: str) -> bool:
        error = match_command_error(line)
        if error is None or (self.error_name and error != (self.error_name, self.error_values)):
            return False
        self.error_name, self.error_values = error
        self.lines.setdefault("why", line)
        return True


class TypedNodeDeletionCommand(CommandOutput):
    """A shell command that deleted a node's directory, `rm -r /etc/pve/nodes/NODE`, found by `parse_command_outputs`.

    `get_last_value("deleted")` returns the name of that node.
    """


class JoinCommandOutput(CommandOutput):
    """The output of `pvecm add`, as parsed by `parse_command_outputs`.

    `local_address` and `peer_address` give the addresses that the join used.
    """

    @property
    def local_address(self) -> str:
        """The address with which the node joined, or "" if it is unknown."""
        option = re.search(r"--link0 ([\d.]+)", self.command)
        return self.get_last_value("with") or (option[1] if option else "")

    @property
    def peer_address(self) -> str:
        """The address of the cluster node that was contacted, or "" if it is unknown."""
        argument = re.search(r"pvecm add ([\d.]+)\b", self.command)
        return self.get_last_value("asked") or (argument[1] if argument else "")


def _compile_start_pattern(output_type: type[CommandOutput]) -> re.Pattern[str]:
    sources = (source for patterns in _PATTERN_TABLES[output_type.__name__]["begins"].values() for source in patterns)
    return re.compile("|".join(re.sub(r"\?P<\w+>", "?:", source) for source in sources))


START_PATTERNS = {
    output_type: _compile_start_pattern(output_type)
    for output_type in CommandOutput.__subclasses__()
    if "begins" in _PATTERN_TABLES.get(output_type.__name__, ())
}
"""The pattern of the lines that can start each type of output."""


def parse_command_outputs(text: Iterable[str]) -> list[CommandOutput]:
    """Find and parse all command output in the lines of a text, ignoring everything else.

    The results are sorted by type, host, and content, so their order in the text doesn't matter.
    """
    outputs: list[CommandOutput] = []
    current: CommandOutput | None = None
    host, command, prompt_line = "", "", 0
    gap = 0
    for number, raw in enumerate(text, 1):
        line = clean_line(raw).strip()
        if (prompt := SHELL_PROMPT.match(line)) is not None:
            host, prompt_line, line, current = prompt["host"], number, line[prompt.end() :], None
            command = line
            if (typed := TypedNodeDeletionCommand(host, command)).feed(line):
                typed.line_numbers.append(number)
                outputs.append(typed)
        elif (writer := find_line_writer(line)) is not None and not _is_daemon_log_line(line):
            host, command, prompt_line, current = writer, "", number, None
            continue
        if not line or _SEPARATOR_LINE.fullmatch(line):
            continue
        gap += 1
        if current is None or gap > _MAX_LINE_GAP or not current.feed(line):
            output_type = next(
                (output_type for output_type, pattern in START_PATTERNS.items() if pattern.fullmatch(line)), None
            )
            if output_type is None and (_is_daemon_log_line(line) or match_command_error(line) is None):
                continue
            # Task logs are copied from the web interface, so a distant prompt might belong to another node.
            is_elsewhere = line.startswith(_TASK_ERROR) and number - prompt_line > _MAX_PROMPT_DISTANCE
            current = (output_type or CommandErrorOutput)(*("", "") if is_elsewhere else (host, command))
            current.feed(line)
            current.line_numbers += [prompt_line] if prompt_line and not is_elsewhere else []
            outputs.append(current)
        current.line_numbers.append(number)
        gap = 0
    ids_by_host: dict[str, str] = {}
    for output in outputs:
        if (
            isinstance(output, QuorumStatus)
            and output.local_id
            and ids_by_host.setdefault(output.host, output.local_id) != output.local_id
        ):
            output.host = ""  # This output is from another node and has no prompt of its own.
    return sorted(outputs, key=lambda output: (type(output).__name__, output.host, sorted(output.lines.values())))


def _is_daemon_log_line(line: str) -> bool:
    """Return whether a daemon logged the line. A `TASK ERROR` line counts as command output too."""
    header = split_log_line(line)
    return (
        header is not None
        and (header.pid > 0 or header.process != UNRELATED_PROCESS)
        and not line.startswith(_TASK_ERROR)
    )
