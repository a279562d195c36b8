"""The history of each node, reconstructed from its log: memberships, links, starts, and stops.

This module only collects facts, and leaves their diagnosis to other packages. Node IDs and host names are kept as the
logs give them. `LogHistory.names` maps IDs to host names wherever the logs prove the match.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from functools import cached_property
from itertools import takewhile
from typing import TYPE_CHECKING, NamedTuple, TypeVar

import msgspec

from totemviz.logcatalog.matcher import COROSYNC, PMXCFS, catalog
from totemviz.replay.logs import (
    BOOT_MARKER,
    BOOT_TEMPLATES,
    FILE_TEMPLATES,
    LAST_LINE_BEFORE_BOOT,
    NO_TIME,
    LogEntry,
    MergedLogs,
)
from totemviz.replay.logs.guest_outage_types import GuestOutage
from totemviz.replay.logs.membership_changes import RingChange, group_ring_changes
from totemviz.replay.logs.time_index import TimeIndexedList, split_at_gaps
from totemviz.units import MS, SECOND

if TYPE_CHECKING:
    from totemviz.corosync.conf import CorosyncConf
    from totemviz.replay.logs.command_output import CommandOutput

OutputT = TypeVar("OutputT", bound="CommandOutput")

IMMINENT_RESET_TEMPLATES = (*catalog.WATCHDOG_EXPIRED, *catalog.WATCHDOG_CLIENT_DIED, *catalog.WATCHDOG_FIRES)
"""The messages that are always followed by a watchdog reset."""

CLEAN_STOP_TEMPLATES = frozenset(
    (
        *catalog.UNLOADING,
        *catalog.NODE_SHUTS_DOWN,
        *catalog.STOPPED,
        *catalog.EXITS_NORMALLY,
        *catalog.STOPPED_BY_SYSTEMD,
        *catalog.JOURNAL_STOPPED,
    )
)
"""The messages that show that corosync was stopped intentionally."""
PEER_TEMPLATES = (*catalog.LINK_DOWN, *catalog.LINK_UP, *catalog.NO_ACTIVE_LINKS, *catalog.BEST_LINK)
"""The templates whose first value is the ID of another node."""
_STARTUP_TEMPLATES = (
    *catalog.KERNEL_STARTS,
    *catalog.WATCHDOG_STARTS,
    *catalog.PMXCFS_STARTS,
    *catalog.COROSYNC_STARTS,
)
_SHUTDOWN_TAIL_NS = _STARTUP_NS = 10 * SECOND
FAILURE_DETECTION_S = 40
"""The time within which the other nodes are expected to remove a failed node."""
_LINK_SPREAD_NS = 3 * SECOND
"""After one fault, knet reports all affected links within this time."""
_WARNING_OUTCOME_NS = 10 * SECOND
"""If a warning leads to a failure, the other nodes log a new membership within this time."""
_BOOT_SEQUENCE_S = 120
"""The longest time from the first line of a boot to the start of corosync."""
_MAX_GAP_BEFORE_BOOT_NS = 600 * SECOND
"""If a log excerpt has a longer gap before a boot, the excerpt might end before the node went down."""
_LONGEST_SHUTDOWN_NS = 600 * SECOND
"""A shutdown can wait minutes for its guests. After this time, a log excerpt has more likely omitted its end."""
MASTER_TAKEOVER_S = 131
"""Time that the next HA master needs to detect a failed node, if that node was the master."""


class HostLog(msgspec.Struct, dict=True):
    """The log of one node. `build_history` creates one for each node, in `LogHistory.hosts`.

    Attributes:
        name: The host name, or "" if the log doesn't give one.
        entries: All entries.
        entries_by_template: The entries, grouped by the known message (catalog template) that they match.
        rings: The membership changes.
        starts: The entries that show a start of the node or of corosync.
        stops: The entries that show an intentional stop of the node or of corosync.
        local_id: The node ID, or "" if the logs don't prove it.
        undated_boots: The signs of a boot after the log's last timestamp. They aren't among the `starts`.
        unclean_reboots: The cached result of `LogHistory.find_unclean_reboots`.
    """

    name: str
    entries: TimeIndexedList[LogEntry]
    entries_by_template: dict[str, list[LogEntry]]
    rings: TimeIndexedList[RingChange]
    starts: TimeIndexedList[LogEntry]
    stops: TimeIndexedList[LogEntry]
    local_id: str = ""
    undated_boots: tuple[LogEntry, ...] = ()
    unclean_reboots: list[UncleanReboot] | None = None
    _time_indexes: dict[tuple[str, ...], TimeIndexedList[LogEntry]] = msgspec.field(default_factory=dict)

    def iter_entries(self, *templates: str) -> Iterator[LogEntry]:
        """Yield this node's entries for the given message templates, such as `*catalog.TOKEN_LOST`.

        The entries are grouped by template, and are in log order within each group.
        """
        for template in templates:
            yield from self.entries_by_template.get(template, ())

    def select(self, *templates: str) -> TimeIndexedList[LogEntry]:
        """Return this node's entries for the given message templates, such as `*catalog.TOKEN_LOST`.

        The result supports lookups by time, and is empty if no template is given. It is cached, so don't modify it.
        """
        if templates not in self._time_indexes:
            self._time_indexes[templates] = TimeIndexedList(self.iter_entries(*templates))
        return self._time_indexes[templates]

    @cached_property
    def _ring_changes_by_entry(self) -> dict[int, RingChange]:
        return {id(entry): ring for ring in self.rings for entry in ring.entries}

    def get_ring_change(self, entry: LogEntry) -> RingChange | None:
        """Return the membership change that an entry is part of, or None."""
        return self._ring_changes_by_entry.get(id(entry))

    @cached_property
    def mentioned_ids(self) -> frozenset[str]:
        """All node IDs that the log mentions, including the node's own."""
        ids = {entry.values[0] for entry in self.iter_entries(*PEER_TEMPLATES)}
        for ring in self.rings:
            ids |= ring.members or frozenset()
            ids |= ring.joined | ring.left | (ring.unannounced or frozenset())
        return frozenset(ids)

    def might_be_first_ring(self, ring: RingChange) -> bool:
        """Return whether the only node that joins a membership might be this host, which lists itself as it starts."""
        if len(ring.joined) != 1 or ring.left or ring.members not in (None, ring.joined):
            return False
        if ring.representative.isdecimal() and ring.representative not in ring.joined:
            return False
        previous = self.rings[0] if ring is self.rings[0] else self.rings.find_last_before(ring.time_ns)
        start = self.starts.find_last_before(ring.time_ns + 1)
        if start is None and not ring.members:  # A first ring follows no token loss, and rarely has quorum.
            losses = self.select(*catalog.TOKEN_LOST, *catalog.TOKEN_LOST_BEFORE_31)
            return previous is ring and not (ring.quorate or losses.find_last_before(ring.time_ns))
        return previous is ring or bool(previous and start and previous.time_ns < start.time_ns)

    def find_late_failures(self, ring: RingChange) -> dict[str, int]:
        """Return when the links to a node went down, by ID, if a membership change also removed an earlier failure."""
        lines = self.select(*catalog.NO_ACTIVE_LINKS).find_within(ring.time_ns - 1, FAILURE_DETECTION_S, 0)
        downs_ns = {entry.values[0]: entry.time_ns for entry in lines if entry.values[0] in ring.gone}
        return {
            node: time_ns for node, time_ns in downs_ns.items() if time_ns - min(downs_ns.values()) > _LINK_SPREAD_NS
        }

    @cached_property
    def representative_ids(self) -> frozenset[str]:
        """The node IDs in the ring IDs. Each is a member, even if no line lists the members."""
        return frozenset(ring.representative for ring in self.rings if ring.representative.isdecimal())

    def is_shutdown_interrupted(self, time_ns: int) -> bool:
        """Return whether the watchdog expired or fired before the latest shutdown had begun to stop corosync."""
        stop = self.stops.find_last_before(time_ns + 1)
        expiry = stop and self.select(*catalog.WATCHDOG_EXPIRED, *catalog.WATCHDOG_FIRES).find_first_since(stop.time_ns)
        if not (stop and expiry and self.rings) or stop.process != "pve-ha-lrm":
            return False
        if expiry.time_ns - stop.time_ns > _LONGEST_SHUTDOWN_NS:
            return False
        until_s = (max(expiry.time_ns, time_ns) - stop.time_ns) / SECOND
        return not any(lines.has_any_within(stop.time_ns + 1, 0, until_s) for lines in (self.starts, self.stops))

    def is_stopping(self, time_ns: int, before_s: float = 120.0, after_s: float = 10.0) -> bool:
        """Return whether the log shows an intentional stop of corosync or the node near a time.

        `time_ns` is a local time like `LogEntry.time_ns`. The period that is searched runs from `before_s` seconds
        before `time_ns` to `after_s` seconds after it. If `time_ns` is `NO_TIME`, any stop counts. A stop is over once
        the node has been running again for some seconds.
        """
        start = self.starts.find_last_before(time_ns - _STARTUP_NS) if time_ns != NO_TIME else None
        if start is not None and start.time_ns != NO_TIME:
            before_s = min(before_s, (time_ns - start.time_ns - 1) / SECOND)
        return self.stops.has_any_within(time_ns, before_s, after_s) and not self.is_shutdown_interrupted(time_ns)

    @cached_property
    def unlogged_exits(self) -> TimeIndexedList[LogEntry]:
        """The lines in which pmxcfs lost a corosync process that neither logged a shutdown nor anything afterward."""
        own = TimeIndexedList(entry for entry in self.entries if entry.process == COROSYNC and entry.pid)
        exits = []
        for lost, *_ in split_at_gaps(self.select(*catalog.COROSYNC_GONE), SECOND):
            last, following = own.find_last_before(lost.time_ns), own.find_first_since(lost.time_ns + SECOND)
            is_running = last is None or (following is not None and following.pid == last.pid)
            # The line about quorum proves that the log has the level at which a shutdown is logged.
            has_notices = self.select(*catalog.PMXCFS_LOST_QUORUM).has_any_within(lost.time_ns, 1, 1)
            # A pmxcfs that was blocked during a restart of corosync reports that only when it resumes.
            previous = self._pmxcfs_entries.find_last_before(lost.time_ns - SECOND)
            for restart in filter(None, (lines.find_last_before(lost.time_ns) for lines in (self.stops, self.starts))):
                is_running |= previous is not None and previous.time_ns < restart.time_ns - SECOND
            if has_notices and not (is_running or lost.time_ns == NO_TIME or self.is_stopping(lost.time_ns, 60)):
                exits.append(lost)
        return TimeIndexedList(exits)

    def find_pmxcfs_start(self, since_ns: int, corosync_start: LogEntry) -> LogEntry | None:
        """Find out whether pmxcfs restarted together with corosync, which indicates that the whole node rebooted.

        Args:
            since_ns: A local time before the restart, like `LogEntry.time_ns`. A pmxcfs process that had logged by then
                doesn't count as new.
            corosync_start: The first entry of the new corosync process.

        Returns:
            The first entry of a new pmxcfs process near that entry, or None if the log shows no new pmxcfs process.
        """
        old_pids = {entry.pid for entry in self._pmxcfs_entries if entry.time_ns <= since_ns}
        connected = self.select(*catalog.PMXCFS_MEMBERS, *catalog.COROSYNC_GONE)
        if (last := connected.find_last_before(corosync_start.time_ns - SECOND)) is not None:
            old_pids.add(last.pid)  # This process has known the previous corosync.
        recent = self._pmxcfs_entries.find_within(corosync_start.time_ns, _BOOT_SEQUENCE_S, _BOOT_SEQUENCE_S / 10)
        new = (entry for entry in recent if entry.pid not in old_pids)
        return next((entry for entry in new if old_pids or entry.template in catalog.PMXCFS_STARTS), None)

    @cached_property
    def _pmxcfs_entries(self) -> TimeIndexedList[LogEntry]:
        return TimeIndexedList(entry for entry in self.entries if entry.process == PMXCFS and entry.pid)

    @cached_property
    def starts_without_stop(self) -> list[LogEntry]:
        """The boots and the starts of corosync whose previous process logged some activity but no shutdown."""
        since_ns, found = NO_TIME, []
        symptoms = self.select(*catalog.LINK_DOWN, *catalog.TOKEN_LOST, *catalog.RETRANSMIT)
        for start in self.starts:
            sign = self.rings.find_last_before(start.time_ns) or symptoms.find_last_before(start.time_ns)
            stop = self.stops.find_last_before(start.time_ns + 1)
            was_running = sign is not None and sign.time_ns != NO_TIME and sign.time_ns >= since_ns
            if was_running and (stop is None or stop.time_ns < since_ns):
                found.append(start)
            since_ns = start.time_ns
        return found

    def has_restarted_between(self, since_ns: float, until_ns: int) -> bool:
        """Return whether corosync started without a logged shutdown between two local times."""
        return any(since_ns < start.time_ns < until_ns for start in self.starts_without_stop)

    def shows_boot(self, start: LogEntry) -> bool:
        """Return whether the kernel or watchdog-mux started at about the time of `start`, which indicates a boot."""
        signs = self.select(*BOOT_TEMPLATES, *catalog.WATCHDOG_STARTS)
        return signs.has_any_within(start.time_ns, _BOOT_SEQUENCE_S / 10, _BOOT_SEQUENCE_S / 10)

    @cached_property
    def boot_marker_times_ns(self) -> dict[int, int]:
        """The time of the first line after each of the journal's boot markers, by the `id` of the marker."""
        times_ns, next_ns = {}, NO_TIME
        for entry in reversed(self.entries if BOOT_MARKER in self.entries_by_template else ()):
            if entry.template == BOOT_MARKER:
                times_ns[id(entry)] = next_ns
            elif entry.time_ns != NO_TIME:
                next_ns = entry.time_ns
        return times_ns

    def is_start_omitted(self, first: LogEntry) -> bool:
        """Return whether `first`, the earliest line of a new corosync process, shows the start only by its new PID.

        For a boot marker, return whether the next line might have been logged long after the boot.
        """
        if first.template == BOOT_MARKER:
            next_ns = self.boot_marker_times_ns[id(first)]
            return next_ns != NO_TIME and not self.select(*_STARTUP_TEMPLATES).has_any_within(next_ns, 0, 30)
        if first.process != COROSYNC or first.template in (*catalog.COROSYNC_STARTS, *catalog.COROSYNC_2_STARTS):
            return False
        return any(entry.process == COROSYNC and entry.pid != first.pid for entry in self.entries)

    def find_pause_start_ns(self, time_ns: int) -> int:
        """Return the start of a logged pause of corosync that includes a local time, or `NO_TIME` if there is none."""
        report = self.select(*catalog.NOT_SCHEDULED).find_first_since(time_ns) if time_ns != NO_TIME else None
        if report is None:
            return NO_TIME
        since_ns = report.time_ns - round(parse_number(report.values[-2]) * MS)
        return since_ns if since_ns <= time_ns else NO_TIME

    def is_starting(self, time_ns: int, before_s: float = 60.0) -> bool:
        """Return whether the log shows a start of corosync or the node near a time.

        `time_ns` is a local time like `LogEntry.time_ns`. The period that is searched runs from `before_s` seconds
        before it to 1 second after it. If `time_ns` is `NO_TIME`, any start counts.
        """
        return self.starts.has_any_within(time_ns, before_s, 1.0)


def parse_number(text: str) -> float:
    """Parse a nonnegative decimal number from a log line, such as "3650" or "2.5". Any other text gives 0."""
    return float(text) if re.fullmatch(r"[0-9]{1,12}(?:\.[0-9]+)?", text) is not None else 0.0


def parse_member_ids(line: LogEntry) -> set[str]:
    """Return the node IDs in a line in which pmxcfs lists its members, such as `members: 1/812, 2/790`."""
    return {*re.findall(r"\b([0-9]{1,10})/", line.values[0])}


class UncleanReboot(NamedTuple):
    """A reboot without a logged shutdown.

    Attributes:
        last: The last entry before the reboot.
        boot: The first entry after the reboot.
        is_certain: True if the node definitely crashed, lost power, or was reset. If false, the shutdown might only be
            missing from the log.
    """

    last: LogEntry
    boot: LogEntry
    is_certain: bool

    @property
    def latest_ns(self) -> int:
        """The local time of the boot or, if that is unknown, of the last line before it."""
        return self.last.time_ns if self.boot.time_ns == NO_TIME else self.boot.time_ns


class NodeRejoin(NamedTuple):
    """The evidence that a node rejoined the cluster.

    Attributes:
        entry: The log entry that lists the node's pmxcfs as a member again.
        has_restarted: Whether pmxcfs has a new process ID, which means that the node restarted. It is None if the
            old process had exited before the node dropped out.
    """

    entry: LogEntry
    has_restarted: bool | None


class TimeRelativeToEntry(NamedTuple):
    """A point in time that is `ms` milliseconds before the log entry `entry`, or after it if `ms` is negative."""

    entry: LogEntry
    ms: float

    @property
    def time_ns(self) -> int:
        return self.entry.time_ns - round(self.ms * 1e6)


class LogHistory(msgspec.Struct, dict=True):
    """The logs of all nodes, together with the command output that describes their current state.

    Use `combine_evidence` or `build_history` to create one.

    Attributes:
        logs: The merged entries and parse statistics.
        hosts: The log of each node.
        names: The host names by node ID.
        outputs: The parsed command output.
        conf: The cluster's corosync.conf, if it is known.
        hosts_with_shutdown_records: The names of the hosts for which every shutdown is on record.
        is_excerpt: Whether the user selected these lines from a longer log.
        outages: The cached result of `find_guest_outages`.
        timeouts_ms: The cached result of `infer_timeouts_ms`.
        host_numbers: The cached result of `find_host_numbers`.
    """

    logs: MergedLogs
    hosts: list[HostLog]
    names: dict[str, str]
    outputs: tuple[CommandOutput, ...] = ()
    conf: CorosyncConf | None = None
    hosts_with_shutdown_records: set[str] = set()
    is_excerpt: bool = False
    outages: list[GuestOutage] | None = None
    timeouts_ms: dict[str, int] | None = None
    host_numbers: dict[str, int] | None = None

    def iter_entries(self, *templates: str) -> Iterator[LogEntry]:
        """Iterate over all nodes' entries for the given message templates, such as `*catalog.TOKEN_LOST`.

        The entries are grouped by node and then by template, so they aren't in time order.
        """
        return (entry for host in self.hosts for entry in host.iter_entries(*templates))

    def get_outputs(self, output_type: type[OutputT]) -> list[OutputT]:
        """Return the command outputs of one type, from all nodes."""
        return [output for output in self.outputs if isinstance(output, output_type)]

    @cached_property
    def programs(self) -> frozenset[str]:
        """The names of the programs that wrote the logs."""
        return frozenset(program for stats in self.logs.file_stats for program in stats.programs)

    @property
    def is_from_proxmox(self) -> bool:
        """Whether a Proxmox VE daemon wrote to the logs. Other cluster stacks also use corosync."""
        return any(program.startswith(("pmxcfs", "pve", "watchdog-mux")) for program in self.programs)

    @cached_property
    def addresses(self) -> dict[str, tuple[str, ...]]:
        """The addresses of each node in corosync.conf, by node name."""
        return {node.name: node.addresses for node in self.conf.nodes} if self.conf is not None else {}

    @cached_property
    def ids(self) -> frozenset[str]:
        """The IDs of all nodes that any log mentions."""
        requesters = frozenset(entry.values[0] for entry in self.iter_entries(*catalog.CONFIG_RELOAD))
        groups = (line for host in self.hosts if host.local_id for line in host.iter_entries(*catalog.PMXCFS_MEMBERS))
        logged = (host.mentioned_ids | host.representative_ids for host in self.hosts)
        return requesters.union(*logged, *map(parse_member_ids, groups))

    @cached_property
    def latest_ring(self) -> RingChange | None:
        """The last membership change in any log, or None if there is none."""
        rings = (host.rings[-1] for host in self.hosts if host.rings)
        return max(rings, key=lambda ring: ring.time_ns, default=None)

    @property
    def latest_full_ring(self) -> RingChange | None:
        """The last membership change if it includes all known nodes, or None otherwise."""
        latest = self.latest_ring
        return latest if latest is not None and latest.size == len(self.ids) else None

    def resolve_names(self, nodes: Iterable[str]) -> frozenset[str]:
        """Return the host names of nodes that are given by ID or name. An ID whose name is unknown is kept as it is.

        Empty strings are dropped.
        """
        return frozenset(self.names.get(node, node) for node in nodes if node)

    def find_host(self, node: str) -> HostLog | None:
        """Return the log of the node with this ID or name, or None if there is none."""
        name = self.names.get(node, node)
        return next((host for host in self.hosts if host.name == name), None)

    def find_unclean_reboots(self, host: HostLog) -> list[UncleanReboot]:
        """Return the reboots of a node that no logged shutdown precedes.

        The result is cached in `host.unclean_reboots`, so don't modify it.
        """
        if host.unclean_reboots is None:
            host.unclean_reboots = list(self._iter_unclean_reboots(host))
        return host.unclean_reboots

    def _iter_unclean_reboots(self, host: HostLog) -> Iterator[UncleanReboot]:
        last = before = None
        has_userspace_lines = False  # The kernel alone doesn't log a shutdown.
        for entry in host.entries:
            booted = entry.template in BOOT_TEMPLATES
            if before is None and booted:
                before = last
            if before is not None and (entry.time_ns != NO_TIME or entry is host.entries[-1]):
                is_short_gap = (
                    NO_TIME in (before.time_ns, entry.time_ns)
                    or entry.time_ns - before.time_ns < _MAX_GAP_BEFORE_BOOT_NS
                )
                if not host.is_stopping(before.time_ns, 600, 600):
                    file_stats = self.logs.file_stats if before.channel else ()
                    is_complete = host.name in self.hosts_with_shutdown_records or any(
                        stats.is_unfiltered for stats in file_stats[before.file : before.file + 1]
                    )
                    yield UncleanReboot(before, entry, is_complete or (has_userspace_lines and is_short_gap))
                before, has_userspace_lines = None, False
            has_userspace_lines = has_userspace_lines or entry.process not in ("kernel", "")
            last = entry if entry.template != BOOT_MARKER else None

    def find_full_ring(self, one_ns: int, other_ns: int) -> RingChange | None:
        """Return a new membership of all nodes that formed between two local times, given in any order.

        The last two seconds don't count, because the nodes log the same membership at slightly different times. A
        capture has more precise times, so it needs a smaller margin.
        """
        return next((ring for ring in self._iter_new_rings(one_ns, other_ns) if ring.size == len(self.ids)), None)

    def have_merged_between(self, one: RingChange, other: RingChange) -> bool:
        """Return whether the members of two memberships, given in any order, were together at some time in between.

        If the two have no member in common, one node from each is enough, because the others might have failed.
        """
        first, second = one.members or frozenset(), other.members or frozenset()
        members = first | second if first and second else self.ids
        earlier, later = sorted((one, other), key=lambda ring: ring.time_ns)
        # In a log with whole seconds, only its ring ID shows that a merge followed the earlier membership.
        same_time = (ring for host in self.hosts for ring in host.rings.find_within(earlier.time_ns, 0, 0))
        immediate = [ring for ring in same_time if earlier.ring_id and earlier.seq < ring.seq < later.seq]
        return any(
            ring.size == len(self.ids)
            or members <= (together := ring.members or frozenset())
            or (first.isdisjoint(second) and first & together and second & together)
            for ring in (*immediate, *self._iter_new_rings(one.time_ns, other.time_ns))
        )

    def _iter_new_rings(self, one_ns: int, other_ns: int) -> Iterator[RingChange]:
        if NO_TIME not in (one_ns, other_ns):
            margin_s = 0.5 if self.is_captured(one_ns) else 2
            since_ns, length_s = min(one_ns, other_ns), abs(one_ns - other_ns) / SECOND - margin_s
            for host in self.hosts:
                rings = host.rings.find_within(since_ns + 1, 0, length_s)
                yield from (ring for ring in rings if ring.joined or ring.ring_id is not None)

    def measure_time_since_departure_s(self, ring: RingChange, limit_s: float) -> float:
        """Return the seconds between a membership change and the previous departure in its log, at most `limit_s`."""
        host = self.find_host(ring.host)
        earlier = host.rings.find_within(ring.time_ns - 1, limit_s, 0) if host is not None else ()
        return min(((ring.time_ns - other.time_ns) / SECOND for other in earlier if other.gone), default=limit_s)

    def find_rejoin(self, node: str, missed_ns: int) -> NodeRejoin | None:
        """Find the log entry that shows that a node rejoined the cluster after it had dropped out.

        Args:
            node: The ID or host name of the node.
            missed_ns: The local time at which it dropped out, like `LogEntry.time_ns`.

        Returns:
            The entry and whether the node had restarted, or None if no log lists the node both before and after.
        """
        ids = {nodeid for nodeid, name in self.names.items() if node in (nodeid, name)} or {node}
        for host in self.hosts:
            old_pid, seen_ns, had_exited = "", NO_TIME, False
            for entry in host.iter_entries(*catalog.PMXCFS_MEMBERS):
                listed = dict(member.split("/", 1) for member in entry.values[0].split(", ") if "/" in member)
                pid = next((listed[nodeid] for nodeid in ids if nodeid in listed), "")
                if pid and entry.time_ns < missed_ns:
                    old_pid, seen_ns, had_exited = pid, entry.time_ns, False
                elif not pid:
                    had_exited |= entry.time_ns < missed_ns - 2 * SECOND
                elif old_pid:
                    earlier = host.rings.find_within(seen_ns + SECOND, 0, (missed_ns - seen_ns) / SECOND - 2)
                    if pid != old_pid and any(ids & ring.joined for ring in earlier):
                        break  # The restart might belong to an earlier absence.
                    return NodeRejoin(entry, None if had_exited and pid != old_pid else pid != old_pid)
        return None

    def is_captured(self, time_ns: int) -> bool:
        """Return whether a packet capture in the input covers `time_ns`, a local time like `LogEntry.time_ns`."""
        return self.logs.captured_ns is not None and self.logs.captured_ns[0] <= time_ns <= self.logs.captured_ns[1]

    def is_outcome_unknown(self, host: HostLog, warning: LogEntry) -> bool:
        """Return whether the input ends too soon to show whether a warning in a host's log led to a failure.

        That is the case if `warning` is the last entry of `host`, and no other log or capture covers the following
        seconds.
        """
        later_ns = warning.time_ns + _WARNING_OUTCOME_NS
        return (
            warning.time_ns != NO_TIME
            and warning is host.entries[-1]
            and not self.is_captured(warning.time_ns + SECOND)
            and not any(other.entries.find_first_since(later_ns) for other in self.hosts)
        )

    def get_peer_ids(self, host: HostLog) -> frozenset[str]:
        """Return the IDs of all other nodes that a host's log mentions.

        If the host's own ID is unknown, the result might include it.
        """
        return host.mentioned_ids - {host.local_id}


def build_host_logs(logs: MergedLogs) -> list[HostLog]:
    """Group the log entries by node. The node IDs remain unknown."""
    by_node: dict[str, list[LogEntry]] = defaultdict(list)
    for entry in logs.entries:
        if entry.template not in FILE_TEMPLATES:
            by_node[entry.node].append(entry)
    return [_build_host_log(name, entries) for name, entries in by_node.items()]


def _build_host_log(name: str, entries: list[LogEntry]) -> HostLog:
    lines: dict[str, list[LogEntry]] = defaultdict(list)
    starts, stops = [], []
    pid = 0
    booted = False
    for entry in entries:
        lines[entry.template].append(entry)
        if entry.template in (*catalog.COROSYNC_STARTS, *catalog.COROSYNC_2_STARTS, *BOOT_TEMPLATES) or (
            booted and entry.time_ns != NO_TIME
        ):
            # The journal's boot marker has no timestamp, so add the first line after it too.
            starts.append(entry)
            booted = entry.template == BOOT_MARKER
        elif entry.template in CLEAN_STOP_TEMPLATES:
            stops.append(entry)
        elif entry.process == COROSYNC and entry.pid and pid and entry.pid != pid:
            starts.append(entry)
        if entry.process == COROSYNC and entry.pid:
            pid = entry.pid
    setup = {*map(id, _iter_lines_about_unconfigured_links(entries)), *map(id, _iter_waits_for_mtu(entries))}
    for template in (*catalog.NO_ACTIVE_LINKS, *catalog.BEST_LINK):
        lines[template] = [each for each in lines[template] if id(each) not in setup]
    warnings = _find_warnings_of_first_start(entries)
    starts += warnings[0][:1] if warnings else []
    for (own,) in (group for group in warnings if len(group) == 1):
        if not any(each.values[0] == own.values[0] for each in lines[catalog.BEST_LINK[0]]):  # Otherwise, it is a peer.
            lines[own.template] = [each for each in lines[own.template] if each is not own]
    stops += _iter_implied_stops(entries)
    version_mismatches = TimeIndexedList(lines.get(catalog.CONFIG_VERSION_MISMATCH[0], ()))
    stops = [entry for entry in stops if not version_mismatches.has_any_within(entry.time_ns, 10, 0)]
    rings = TimeIndexedList(group_ring_changes(name, entries))
    undated = _find_undated_boots(entries)
    dated = TimeIndexedList(start for start in starts if start not in undated)
    return HostLog(name, TimeIndexedList(entries), dict(lines), rings, dated, TimeIndexedList(stops), "", undated)


def _find_undated_boots(entries: list[LogEntry]) -> tuple[LogEntry, ...]:
    """Return the signs of a boot after the last timestamp, such as a final boot marker, unless no line has a time."""
    tail = [*takewhile(lambda entry: entry.time_ns == NO_TIME, reversed(entries))]
    return tuple(entry for entry in tail if entry.template in BOOT_TEMPLATES and len(tail) < len(entries))


def _iter_lines_about_unconfigured_links(entries: list[LogEntry]) -> Iterator[LogEntry]:
    """Yield the two lines that knet logs while it sets up a link, which has no priority yet. They can name any node."""
    knet = [entry for entry in entries if entry.template in PEER_TEMPLATES]
    for before, best, after in zip([None, *knet], knet, [*knet[1:], None], strict=False):
        has_failed = before is not None and before.template in catalog.LINK_DOWN
        if best.template in catalog.BEST_LINK and best.values[2] == "0" and not has_failed:
            if after is None:
                yield best
            elif after.template in catalog.NO_ACTIVE_LINKS:
                yield from (best, after)


def _iter_waits_for_mtu(entries: list[LogEntry]) -> Iterator[LogEntry]:
    """Yield each warning that a peer has no active links, if a link has just come up and soon becomes active.

    knet doesn't use a link until its MTU is valid (`host.c: _host_dstcache_update_sync`).
    """
    templates = (*PEER_TEMPLATES, *catalog.LINK_UP_AGAIN)
    by_peer: defaultdict[str, list[LogEntry]] = defaultdict(list)
    for entry in entries:
        if entry.template in templates:
            by_peer[entry.values[entry.template in catalog.LINK_UP_AGAIN]].append(entry)
    for lines in by_peer.values():
        for up, warning, best, after in zip(lines, lines[2:], lines[3:], [*lines[4:], None], strict=False):
            is_new = up.template in (*catalog.LINK_UP, *catalog.LINK_UP_AGAIN) and best.time_ns - up.time_ns <= SECOND
            is_active = best.template in catalog.BEST_LINK and not (after and after.template == warning.template)
            if is_new and is_active and warning.template in catalog.NO_ACTIVE_LINKS:
                yield warning


def _find_warnings_of_first_start(entries: list[LogEntry]) -> list[list[LogEntry]]:
    """Return the warnings about each peer if they show that corosync's log begins with its start, or else [].

    A filtered log might have no other sign of the start. knet reports each peer three times then, and can report its
    own node once.
    """
    own = [entry for entry in entries if entry.process == COROSYNC]
    first = [*takewhile(lambda entry: NO_TIME < entry.time_ns <= own[0].time_ns + SECOND, own)]
    by_peer: defaultdict[str, list[LogEntry]] = defaultdict(list)
    for entry in first:
        if entry.template in (*catalog.LINK_DOWN, *catalog.COROSYNC_STARTS):
            return []
        if entry.template in catalog.NO_ACTIVE_LINKS:
            by_peer[entry.values[0]].append(entry)
    return [*by_peer.values()] if 3 in map(len, by_peer.values()) else []


def _iter_implied_stops(entries: list[LogEntry]) -> Iterator[LogEntry]:
    """Yield the entries in which pmxcfs stopped or lost corosync just before a reboot."""
    stop = last = None
    for entry in entries:
        if entry.template in (*catalog.COROSYNC_GONE, *catalog.PMXCFS_STOPS):
            stop = entry
        elif entry.template in BOOT_TEMPLATES and stop is not None and last is not None:
            if last.time_ns <= stop.time_ns + _SHUTDOWN_TAIL_NS:
                yield stop
            stop = None
        last = last if entry.template == LAST_LINE_BEFORE_BOOT else entry
