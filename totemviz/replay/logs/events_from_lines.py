"""The events that individual log lines state, in the form in which the simulator emits them.

The events are drafts, so that the diagnosis can add what follows only from several lines, and link causes to effects.
`to_timeline` then puts them in order.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from msgspec.structs import replace

from totemviz.corosync.effects import ConfigReloaded, DaemonExited, QuorumChanged, SyncCompleted
from totemviz.ha.daemon_base import LOCK_RETRY_TIMEOUT_S
from totemviz.ha.watchdog_mux import CLIENT_TIMEOUT_S, CLIENT_WARNING_S
from totemviz.logcatalog.matcher import COROSYNC, PMXCFS, catalog
from totemviz.narration.formatting import format_count
from totemviz.pmxcfs.dfsm_modes import DfsmMode
from totemviz.pmxcfs.effects import DfsmModeChanged, PmxcfsExited
from totemviz.replay.logs import (
    BOOT_MARKER,
    BOOT_TEMPLATES,
    CAPTURE_GAP,
    CAPTURE_ONLY_TEMPLATES,
    NO_TIME,
    PMXCFS_LEFT,
    PMXCFS_RETURNED,
    LogEntry,
)
from totemviz.replay.logs.command_output import CAPTURE_CHANNEL
from totemviz.replay.logs.false_signs import ALREADY_RUNNING_STATUS
from totemviz.replay.logs.membership_changes import RingChange
from totemviz.replay.logs.node_history import HostLog, LogHistory, parse_number
from totemviz.replay.logs.node_ids_and_timeouts import (
    assign_node_ids,
    derive_timeouts_ms,
    infer_timeouts_ms,
    is_node_id,
    read_stated_timeouts_ms,
)
from totemviz.state.guest_recovery import MANAGER_LOCK
from totemviz.totem.effects import Log, LogLevel, MembershipInstalled, RetransmitChecked, RingId, StateEntered
from totemviz.totem.states import GatherReason
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND

NO_RING = RingId(0, 0)
UNLOGGED_RING = RingId(0, 1)
"""Stands for a membership that isn't in the log, unlike `NO_RING`, which a membership without a logged ID has too."""

_SAME_RELOAD_NS = 2 * SECOND
_STARTUP_S = 10
_WHOLE_SECONDS = re.compile(r"\d:\d\d:\d\d(?![.,]\d)")
_STATES: dict[str, str] = {line: line.split()[1] for line in catalog.STATE_ENTERED if "OPERATIONAL" not in line}
"""The states that debug lines report. The line about the operational state precedes the one that gives the ring."""
_LRM_STATES = {"wait_for_agent_lock", "active", "maintenance", "lost_agent_lock"}
_GUEST_COMMANDS = ("migrate ", "relocate ", "stop ")
_MODES = {mode.text: mode.name for mode in DfsmMode}
_LEVELS = {"err": LogLevel.ERROR, "critical": LogLevel.CRITICAL, "warn": LogLevel.WARNING} | {
    str(level): level for level in LogLevel
}
_QUORUM_STATES = {
    **dict.fromkeys((*catalog.QUORATE, *catalog.PMXCFS_HAS_QUORUM, *catalog.PACEMAKER_HAS_QUORUM), True),
    **dict.fromkeys((*catalog.NOT_QUORATE, *catalog.PMXCFS_LOST_QUORUM, *catalog.PACEMAKER_LOST_QUORUM), False),
}


class _DecimalRingId(RingId, frozen=True):
    """A ring ID that is shown in decimal, as in `1:1740`, which is how the first releases of corosync 3 log it."""

    def __str__(self) -> str:
        return f"{self.rep}:{self.seq}"


@dataclass(eq=False, slots=True)
class DraftEvent:
    """An event that was derived from logs and hasn't been added to a timeline yet.

    Attributes:
        time_ns: The local time in nanoseconds since 1970, as in `LogEntry.time_ns`.
        position: A sort key for events with equal times. It is the index of a log entry, plus or minus a fraction for
            an event just after or before that entry.
        node: The node ID, or `WORLD`.
        body: What happened.
        inferred: True if no line states the event at this time.
        cause: The event that led to this one. It is ignored unless it comes earlier.
        is_captured: True if the draft only stands for an event of a packet capture. It can be linked to causes and
            effects, but the capture's own event takes its place in the timeline.
    """

    time_ns: int
    position: float
    node: int
    body: ev.Body
    inferred: bool = False
    cause: DraftEvent | None = None
    is_captured: bool = False

    @property
    def order(self) -> tuple[int, float]:
        """The sort key that puts events in the order of the timeline."""
        return self.time_ns, self.position


class LogEvents:
    """The timeline events that a cluster's log lines state, in a form to which more events and causes can be added.

    `LogEvents(history)` converts all log entries to drafts, which are events that have no ID yet. `build_log_timeline`
    then turns the drafts into a timeline.

    Attributes:
        history: The logs.
        node_ids: The ID of each node, by its name.
        node_count: The number of nodes. A node can have one name in a log and another in a capture.
        drafts: All events, in the order in which they were added.
        has_times: Whether any line has a timestamp.
    """

    def __init__(self, history: LogHistory) -> None:
        self.history = history
        self.node_ids = assign_node_ids(history)
        self.node_count = len({*self.node_ids.values()})
        self.drafts: list[DraftEvent] = []
        self._by_entry: dict[int, list[DraftEvent]] = {}
        self._places: dict[int, tuple[int, int]] = {}
        entries, reader = history.logs.entries, _LineReader(self)
        self.has_times = any(entry.time_ns != NO_TIME for entry in entries)
        now_ns = next((entry.time_ns for entry in entries if entry.time_ns != NO_TIME), 0)
        boot_times_ns = {key: ns for host in history.hosts for key, ns in host.boot_marker_times_ns.items()}
        for position, entry in enumerate(entries):
            now_ns = max(now_ns, entry.time_ns)
            time_ns = max(now_ns, boot_times_ns.get(id(entry), NO_TIME))
            self._places[id(entry)] = time_ns, position
            if entry.template in (*CAPTURE_ONLY_TEMPLATES, CAPTURE_GAP, PMXCFS_LEFT, PMXCFS_RETURNED):
                continue  # No daemon logs these entries.
            node, is_captured = self.node_ids.get(entry.node, ev.WORLD), entry.channel == CAPTURE_CHANNEL
            drafts = self._by_entry[id(entry)] = [
                DraftEvent(time_ns, position, node, body, inferred or self._is_undated(entry, body), None, is_captured)
                for body, inferred in reader.read(entry)
            ]
            self.drafts += drafts
            if not is_captured:
                line = _to_log_event(entry)
                is_undated, cause = self._is_undated(entry, line), drafts[-1] if drafts else None
                # The line might be from another log.
                writer = ev.WORLD if is_undated and entry.is_node_assumed else node
                self.drafts.append(DraftEvent(time_ns, position, writer, line, is_undated, cause))
        self._add_timeout_changes()

    def _is_undated(self, entry: LogEntry | None, body: ev.Body) -> bool:
        """Return whether an event must be marked as inferred because it only has the time of a neighboring line.

        A membership never is, because that mark would mean that its members are unknown.
        """
        is_untimed = entry is not None and entry.time_ns == NO_TIME and entry.template != BOOT_MARKER
        return self.has_times and is_untimed and not isinstance(body, MembershipInstalled)

    def _add_timeout_changes(self) -> None:
        """Add a change of the timeouts at each reload, and at each line that states other timeouts than expected.

        The timeouts after a reload are unknown, unless a line states them before the next reload.
        """
        token_ms = infer_timeouts_ms(self.history, self.node_count)["token"]
        reload: DraftEvent | None = None
        for entry in sorted(self.history.iter_entries(*catalog.CONFIG_RELOAD, *catalog.TOKEN_LOST), key=self.locate):
            time_ns, position = self.locate(entry)
            if entry.template in catalog.CONFIG_RELOAD:
                if reload is None or time_ns - reload.time_ns > _SAME_RELOAD_NS:  # Every node logs the reload.
                    reload = self.add_at(time_ns, position + 0.5, ev.WORLD, ev.TimeoutsChanged({}, {}))
            elif (stated := read_stated_timeouts_ms(entry)) and (timeouts_ms := derive_timeouts_ms(stated)):
                if reload is not None:
                    reload.body = ev.TimeoutsChanged(timeouts_ms, {})
                elif stated["token"] != token_ms:
                    self.add(entry, ev.WORLD, ev.TimeoutsChanged(timeouts_ms, {}), inferred=True)
                token_ms, reload = stated["token"], None

    def add_remaining_exits(self) -> None:
        """End each logged start of corosync with its error exit, if no finding has added that exit yet."""
        exits = {
            (draft.node, draft.time_ns // SECOND + offset_s)
            for draft in self.drafts
            if isinstance(draft.body, DaemonExited)
            for offset_s in (0, 1)  # A finding can date an exit by the line that gives the reason.
        }
        for host in (host for host in self.history.hosts if host.starts):
            for entry in host.iter_entries(*catalog.COROSYNC_EXITS):
                node, (time_ns, position) = self.node_ids[host.name], self.locate(entry)
                is_shown = (node, time_ns // SECOND) in exits or host.is_stopping(entry.time_ns, _STARTUP_S, 0)
                if not is_shown and entry.values[0] != ALREADY_RUNNING_STATUS:
                    self.add_at(time_ns, position + 0.25, node, DaemonExited("unexpectedly"), inferred=False)

    def find_node_id(self, node: str) -> int:
        """Return the numeric ID of a node, given its host name or its ID as text. An unknown name gives `UNKNOWN`."""
        return int(node) if is_node_id(node) else self.node_ids.get(self.history.names.get(node, node), ev.UNKNOWN)

    def find_stated(self, entries: Iterable[LogEntry], body_type: type[ev.Body]) -> list[DraftEvent]:
        """Return the events that were created from the given log entries and whose body is a `body_type`."""
        drafts = (draft for entry in entries for draft in self._by_entry.get(id(entry), ()))
        return [draft for draft in drafts if isinstance(draft.body, body_type)]

    def locate(self, entry: LogEntry | None) -> tuple[int, float]:
        """Return the (time in nanoseconds, index) of a log entry, which is the sort key of its events.

        An entry without a timestamp has the time of the previous entry. None, or an entry that isn't in the logs, is
        placed after the last entry.
        """
        if id(entry) in self._places or not self._places:
            return self._places.get(id(entry), (0, 0))
        return next(reversed(self._places.values()))[0], len(self._places)

    def add(self, entry: LogEntry | None, node: int, body: ev.Body, *, inferred: bool = False) -> DraftEvent:
        """Add and return an event that comes just before a log entry, at the same time.

        Args:
            entry: The log entry, or None to add the event at the end of the logs.
            node: The node ID, or `WORLD`.
            body: What happened.
            inferred: True if the entry only implies the event.
        """
        time_ns, position = self.locate(entry)
        return self.add_at(time_ns, position - 0.5, node, body, inferred=inferred or self._is_undated(entry, body))

    def add_at(self, time_ns: int, position: float, node: int, body: ev.Body, *, inferred: bool = True) -> DraftEvent:
        """Add and return an event at a time at which there might be no log entry.

        Args:
            time_ns: The local time in nanoseconds since 1970, as in `LogEntry.time_ns`.
            position: The sort key among events with the same time: an entry's index from `locate`, plus or minus a
                fraction.
            node: The node ID, or `WORLD`.
            body: What happened.
            inferred: True if no line states the event at this time.
        """
        self.drafts.append(DraftEvent(time_ns, position, node, body, inferred))
        return self.drafts[-1]


def _to_log_event(entry: LogEntry) -> Log:
    wait_ns = round(parse_number(entry.values[0]) * MS) if entry.template in catalog.TOKEN_LATE else None
    level, is_whole = _LEVELS.get(entry.level, LogLevel.NOTICE), bool(_WHOLE_SECONDS.search(entry.stamp))
    text = f"{entry.text} (and {format_count(entry.count - 1, 'similar line')})" if entry.count > 1 else entry.text
    requests, series_ns = entry.later_requests, entry.until_ns - entry.time_ns + (SECOND if is_whole else 0)
    line = Log(level, _name_writer(entry), text, wait_ns, has_whole_seconds=is_whole)
    return replace(line, later_requests=requests, series_ns=series_ns) if requests else line


def _name_writer(entry: LogEntry) -> str:
    """Return the subsystem or the program that wrote a line. Without a header, the HA daemons look the same."""
    if entry.template == BOOT_MARKER:
        return "journal"
    return "HA" if entry.process.startswith("pve-ha-") and not entry.pid else entry.tag or entry.process


class _LineReader:
    """A converter from log entries to event bodies, which remembers what earlier lines said about each node."""

    def __init__(self, events: LogEvents) -> None:
        self._events = events
        self._hosts = {host.name: host for host in events.history.hosts}
        # IDs of different types are never equal, so all logs and any capture must use the same form.
        self._are_ring_ids_decimal = events.history.logs.captured_ns is None and all(
            ":" in ring.ring_id for host in events.history.hosts for ring in host.rings if ring.ring_id
        )
        self._pids: dict[tuple[str, str], int] = {}
        self._fork_deadlines_ns: dict[tuple[str, str], int] = {}
        self._ring_ids: dict[str, RingId] = {}
        self._members: dict[str, tuple[int, ...]] = {}
        self._with_known_members: set[str] = set()
        self._quorum: dict[str, bool] = {}
        self._unreachable: defaultdict[str, set[int]] = defaultdict(set)
        self._links_down: defaultdict[str, set[tuple[int, int]]] = defaultdict(set)
        self._link_warning_ids = {
            id(entry) for host in events.history.hosts for entry in host.iter_entries(*catalog.NO_ACTIVE_LINKS)
        }
        """The `id` of each warning that a peer has no link, except those that knet logs while it sets up a link."""
        self._last_templates: dict[str, str] = {}
        self._guest_states: dict[str, str] = {}
        self._stack_state = ""
        self._retrying: set[tuple[str, int | None]] = set()
        """The (node, PID) of each LRM that has failed to renew its lock, and hasn't changed its state since."""

    def read(self, entry: LogEntry) -> Iterator[tuple[ev.Body, bool]]:
        """Yield (body, whether it is inferred) for each event that a log entry states or implies."""
        is_dated_boot = entry.template in BOOT_TEMPLATES and entry not in self._hosts[entry.node].undated_boots
        # The kernel's first line follows the journal's marker for the same boot.
        if is_dated_boot and self._last_templates.get(entry.node) != BOOT_MARKER:
            self._forget_membership(entry.node)
            is_reboot = entry.node in self._last_templates  # A marker at the top of a log isn't part of the incident.
            yield ev.NodeBooted(), is_reboot and self._hosts[entry.node].is_start_omitted(entry)
        self._last_templates[entry.node] = entry.template
        yield from self._read_process_start(entry)
        if self._is_warning_without_countdown(entry):
            return
        if entry.template in _QUORUM_STATES:
            if entry.process == COROSYNC:  # In an excerpt, this can be the first line about a membership.
                yield from self._read_totem_line(entry, self._hosts[entry.node])
            yield from self._read_quorum(entry)
        elif entry.process == COROSYNC:
            yield from self._read_totem_line(entry, self._hosts[entry.node])
            yield from self._read_link_line(entry)
        elif entry.process == PMXCFS:
            if (mode := self._read_mode(entry)) is not None and entry.tag in ("dcdb", "status"):
                yield DfsmModeChanged(entry.tag, mode), False
            elif entry.template in catalog.PMXCFS_EXITS and entry.values[0] == "0" and entry.pid:
                yield PmxcfsExited(), False
        elif entry.template in catalog.GUEST_RECOVERED:
            if self._guest_states.get(entry.values[0]) != "recovery":  # An excerpt can omit the state change.
                yield ev.HaStateChanged("service", entry.values[0], "fence", "recovery"), False
        elif stack_state := _read_stack_state(entry):
            old, self._stack_state = self._stack_state, stack_state
            if old != stack_state:  # Several lines say that HA is disarmed.
                yield ev.HaStateChanged("stack", "", old, stack_state), False
        elif lock_state := self._read_lock_state(entry):
            yield ev.HaLockChanged(lock_state), False
        elif self._is_only_sign_of_lost_master(entry):
            yield ev.HaStateChanged("crm", entry.node, "master", "lost_manager_lock"), True
        elif (body := _read_ha_line(entry)) is not None:
            if isinstance(body, ev.HaStateChanged) and body.subject == "service":
                self._guest_states[body.name] = body.new
            yield body, False

    def _forget_membership(self, name: str) -> None:
        self._ring_ids.pop(name, None)
        self._members.pop(name, None)
        self._with_known_members.discard(name)

    def _read_process_start(self, entry: LogEntry) -> Iterator[tuple[ev.Body, bool]]:
        key, is_stated = (entry.node, entry.process), entry.template in catalog.COROSYNC_STARTS
        if entry.process in (COROSYNC, PMXCFS) and (is_stated or entry.pid):
            # A process that appears for the first time didn't necessarily just start.
            is_new = self._pids.get(key, entry.pid) != entry.pid
            if entry.template in (*catalog.PMXCFS_STARTS, *catalog.COROSYNC_2_STARTS):
                is_stated, self._fork_deadlines_ns[key] = is_new, entry.time_ns + _STARTUP_S * SECOND
            elif is_new and key in self._fork_deadlines_ns:  # These daemons fork just after their first lines.
                is_new = entry.time_ns > self._fork_deadlines_ns.pop(key)
            if is_stated or is_new:
                self._quorum.pop(entry.node, None)
                if entry.process == COROSYNC:
                    self._forget_membership(entry.node)
                yield ev.ProcessStarted(entry.process, entry.pid), not is_stated
            self._pids[key] = entry.pid
        elif entry.template in catalog.PMXCFS_STARTS and self._quorum.pop(entry.node, None) is not None:
            yield ev.ProcessStarted(PMXCFS, entry.pid), False  # An earlier quorum report implies a restart.
        if entry.template in catalog.COROSYNC_STARTS and self._is_pmxcfs_about_to_connect(entry):
            yield DfsmModeChanged("dcdb", "START"), True

    def _read_mode(self, entry: LogEntry) -> str | None:
        """Return the mode that a line of pmxcfs states. Ignore `START` if an excerpt has no other mode near it."""
        if (mode := _MODES.get(entry.template)) != "START":
            return mode
        modes = self._hosts[entry.node].select(*_MODES)
        nearby = modes.find_last_before(entry.time_ns), *modes.find_possibly_within(entry.time_ns, 0, _STARTUP_S)
        return (
            mode if any(line and line.pid == entry.pid and _MODES[line.template] != mode for line in nearby) else None
        )

    def _is_pmxcfs_about_to_connect(self, start: LogEntry) -> bool:
        """Return whether pmxcfs is running when corosync starts, and logs its first connection soon afterward."""
        pid, modes = self._pids.get((start.node, PMXCFS)), self._hosts[start.node].select(*_MODES)
        last = modes.find_last_before(start.time_ns)
        own = (line for line in modes.find_within(start.time_ns, 0, _STARTUP_S) if line.pid == pid)
        first = next((line for line in own if line.tag == "dcdb" and line.follows(start)), None)
        # A process logs `START` only when it reconnects.
        return (last is None or last.pid != pid) and first is not None and _MODES[first.template] != "START"

    def _read_quorum(self, entry: LogEntry) -> Iterator[tuple[ev.Body, bool]]:
        """Yield a change of quorum. A client's line counts only if the line from corosync is missing."""
        quorate, host = _QUORUM_STATES[entry.template], self._hosts[entry.node]
        is_news = self._quorum.get(host.name) != quorate and (quorate or not host.is_stopping(entry.time_ns, 30, 2))
        # A client's log can have only whole seconds, and then its lines and those of corosync can be out of order.
        own_lines = host.select(*catalog.QUORATE, *catalog.NOT_QUORATE)
        is_repeat = entry.time_ns != NO_TIME and own_lines.has_any_within(entry.time_ns, 1, 1)
        has_exited = not quorate and host.unlogged_exits.has_any_within(entry.time_ns, 1, 1)
        # pmxcfs also reports a loss when it notices late that corosync has restarted, and reconnects immediately.
        signs = (host.select(*lines) for lines in (catalog.COROSYNC_GONE, catalog.PMXCFS_HAS_QUORUM))
        has_exited |= not quorate and all(lines.has_any_within(entry.time_ns, 0, 1) for lines in signs)
        if entry.process == COROSYNC or (is_news and not is_repeat and not has_exited):
            self._quorum[host.name] = quorate
            ring_id, members = self._ring_ids.get(host.name, NO_RING), self._members.get(host.name, ())
            if quorate and entry.process != COROSYNC:  # The lines about the new membership are missing too.
                ring_id, members = UNLOGGED_RING, ()
            is_undated = entry.time_ns == NO_TIME
            yield QuorumChanged(quorate, ev.UNKNOWN, ev.UNKNOWN, ev.UNKNOWN, ring_id, members, is_undated), False

    def _read_totem_line(self, entry: LogEntry, host: HostLog) -> Iterator[tuple[ev.Body, bool]]:
        template, ring_id = entry.template, self._ring_ids.get(host.name, NO_RING)
        if (ring := host.get_ring_change(entry)) is not None and entry is self._find_defining_entry(ring):
            yield from self._read_membership(host, ring)
        elif template in (*catalog.TOKEN_LOST, *catalog.TOKEN_LOST_BEFORE_31):
            lost = GatherReason.TOKEN_LOST_OPERATIONAL
            yield StateEntered("GATHER", lost.value, lost.text, ring_id, (), ()), False
        elif template in catalog.FAILED_TO_RECEIVE:
            reason = GatherReason.FAILED_TO_RECEIVE
            yield StateEntered("GATHER", reason.value, reason.text, ring_id, (), ()), False
        elif template in catalog.GATHER and entry.values[0].isdecimal():
            yield StateEntered("GATHER", round(parse_number(entry.values[0])), entry.values[1], ring_id, (), ()), False
        elif template in _STATES:
            yield StateEntered(_STATES[template], ev.UNKNOWN, "", NO_RING, (), ()), False  # The new ID isn't logged.
        elif template in catalog.SYNC_COMPLETED:
            yield SyncCompleted(ring_id), False
            if ring is not None and ring.members and self._stays_without_quorum(host, entry):
                self._quorum[host.name] = False
                yield QuorumChanged(False, ev.UNKNOWN, ev.UNKNOWN, ev.UNKNOWN, ring_id, self._members[host.name]), True
        elif template in catalog.CONFIG_RELOAD:
            yield ConfigReloaded(self._events.find_node_id(entry.values[0]), ev.UNKNOWN), False
        elif template in (*catalog.EXITS_NORMALLY, *catalog.KILLED_BY_NODE):
            is_outdated = host.select(*catalog.CONFIG_VERSION_MISMATCH).has_any_within(entry.time_ns, 2, 0)
            yield DaemonExited("outdated corosync.conf" if is_outdated else "stopped", old_conf=is_outdated), False
        elif template in catalog.NOT_SCHEDULED:
            yield ev.ProcessResumed((COROSYNC,), round(parse_number(entry.values[-2]) * MS), ev.UNKNOWN), False
        elif template in catalog.RETRANSMIT:
            words = entry.values[0].split()
            seqs = tuple(int(word, 16) for word in words if len(word) <= 8 and not word.strip("0123456789abcdef"))
            yield RetransmitChecked((), seqs, (), ev.UNKNOWN), False

    def _stays_without_quorum(self, host: HostLog, synced: LogEntry) -> bool:
        """Return whether corosync has just started and doesn't gain quorum soon. It logs only changes of quorum."""
        later_ns = synced.time_ns + 2 * SECOND  # An excerpt that ends with the start shows no problem.
        return (
            host.name not in self._quorum
            and bool(host.select(*catalog.COROSYNC_STARTS).find_within(synced.time_ns, _STARTUP_S, 0))
            and not host.select(*_QUORUM_STATES).has_any_within(synced.time_ns, 0, _STARTUP_S)
            and host.entries.find_first_since(later_ns) is not None
        )

    def _read_link_line(self, entry: LogEntry) -> Iterator[tuple[ev.Body, bool]]:
        template, host, node = entry.template, self._hosts[entry.node], self._events.node_ids[entry.node]
        if template in catalog.NO_ACTIVE_LINKS:
            # Every link is down for a moment when corosync starts.
            is_loading = host.select(*catalog.WATCHDOG_OFF).has_any_within(entry.time_ns, 1, 0)
            if id(entry) in self._link_warning_ids and not (is_loading or host.is_starting(entry.time_ns, 5)):
                peer = self._events.find_node_id(entry.values[0])
                self._unreachable[host.name].add(peer)
                yield ev.LinkChanged(node, peer, True, 0.0, 0), False
        elif template in (*catalog.LINK_DOWN, *catalog.LINK_UP, *catalog.LINK_UP_AGAIN):
            peer_text, link_text = entry.values[::-1] if template in catalog.LINK_UP_AGAIN else entry.values
            peer, link = self._events.find_node_id(peer_text), round(parse_number(link_text))
            if template in catalog.LINK_DOWN:
                self._links_down[host.name].add((peer, link))
                yield ev.HostLinkChanged(peer, link, "down", ev.UNKNOWN), False
                return
            if template in catalog.LINK_UP or (peer, link) in self._links_down[host.name]:
                self._links_down[host.name].discard((peer, link))
                yield ev.HostLinkChanged(peer, link, "up", ev.UNKNOWN), False
            if peer in self._unreachable[host.name]:
                self._unreachable[host.name].remove(peer)
                yield ev.LinkChanged(node, peer, False, 0.0, 0), False

    def _read_membership(self, host: HostLog, ring: RingChange) -> Iterator[tuple[ev.Body, bool]]:
        """Yield the events of a new membership. If no line lists the members, derive them from the last one.

        The event is inferred if the last members aren't known either. It then has all nodes that might be members.
        """
        node, ring_id = self._events.node_ids[host.name], to_ring_id(ring)
        if self._are_ring_ids_decimal and ring_id.rep:
            ring_id = _DecimalRingId(ring_id.rep, ring_id.seq)
        listing = self._find_member_list(ring)
        joined, left, members = map(self._find_node_ids, (ring.joined, ring.left, listing.members or ()))
        is_listed = listing.members is not None and len(members) >= (listing.size or 0)
        unannounced = self._find_node_ids(ring.unannounced or self._find_failures_in_other_logs(ring))
        if ring.ring_id is None:
            joined, left = joined or self._find_new_members(ring), left or unannounced
        has_started = node in joined and not left  # A node lists itself only in its first membership.
        if not is_listed:
            before = () if has_started else self._members.get(host.name, self._events.node_ids.values())
            members = tuple(sorted({*before} - {*left} | {*joined, *members, node}))
            if {*left} - {*before} or {*joined} & {*before} - {*left}:  # The lines about another change are missing.
                self._with_known_members.discard(host.name)
        if is_listed or has_started:
            self._with_known_members.add(host.name)
        elif ring.members is not None:  # The list is cut off.
            self._with_known_members.discard(host.name)
        self._ring_ids[host.name], self._members[host.name] = ring_id, members
        for peer in sorted(self._unreachable[host.name].intersection(joined)):  # The line about the link is missing.
            self._unreachable[host.name].remove(peer)
            yield ev.LinkChanged(node, peer, False, 0.0, 0), True
        yield (
            MembershipInstalled(ring_id, members, joined, left, unannounced, ring.time_ns == NO_TIME),
            host.name not in self._with_known_members,
        )
        yield StateEntered("OPERATIONAL", ev.UNKNOWN, "", ring_id, members, ()), False

    def _find_member_list(self, ring: RingChange) -> RingChange:
        """Return the same membership change from another log if only that log lists the members, or else `ring`."""
        hosts = self._hosts.values() if ring.ring_id and not ring.members else ()
        others = (other for host in hosts for other in host.rings.find_within(ring.time_ns, 1, 1))
        return next((other for other in others if other.ring_id == ring.ring_id and other.members), ring)

    def _find_failures_in_other_logs(self, ring: RingChange) -> set[str]:
        """Return the departed nodes that other logs report as failed, if this log lacks the lines that would say so."""
        hosts = self._hosts.values() if ring.ring_id is None and ring.time_ns != NO_TIME else ()
        others = (other for host in hosts for other in host.rings.find_within(ring.time_ns, 1, 1))
        return {node for other in others for node in other.unannounced or () if node in ring.left}

    def _is_warning_without_countdown(self, entry: LogEntry) -> bool:
        """Return whether a watchdog warns and expires at once, as it does when the clock jumps forward."""
        if entry.template not in catalog.WATCHDOG_ABOUT_TO_EXPIRE or entry.time_ns == NO_TIME:
            return False
        return self._hosts[entry.node].select(*catalog.WATCHDOG_EXPIRED).has_any_within(entry.time_ns, 0, 1)

    def _read_lock_state(self, entry: LogEntry) -> str:
        """Return `lost` if an LRM fails to renew its lock, `regained` if only this line shows it held, or else ""."""
        daemon = entry.node, entry.pid
        is_about_lock = entry.template in catalog.NO_HA_WRITE or entry.template in catalog.HA_LOCK_TAKEN
        if entry.process == "pve-ha-crm" or (is_about_lock and not entry.values[0].startswith("ha_agent_")):
            return ""
        if entry.template in catalog.NO_HA_WRITE:
            self._retrying.add(daemon)
            return "lost"
        if is_about_lock and self._is_activation_missing(entry):
            return "regained"
        if daemon not in self._retrying or not (is_about_lock or entry.template in catalog.HA_STATUS):
            return ""
        self._retrying.remove(daemon)
        return "regained" if is_about_lock else ""

    def _is_activation_missing(self, entry: LogEntry) -> bool:
        """Return whether the LRM that wrote a line is still waiting for its lock in the last state that it logs."""
        changes = reversed(self._hosts[entry.node].select(*catalog.HA_STATUS))
        last = next((line for line in changes if line.pid and line.pid == entry.pid), None)
        return last is not None and last.values[1] == "wait_for_agent_lock" and entry.follows(last)

    def _is_only_sign_of_lost_master(self, entry: LogEntry) -> bool:
        """Return whether a CRM loses the manager lock, and then neither gets it back nor reports its new state in time.

        That happens if its next attempt hangs in pmxcfs.
        """
        if entry.template not in catalog.NO_HA_WRITE or entry.values[0] != MANAGER_LOCK:
            return False
        lines = self._hosts[entry.node].select(*catalog.HA_STATUS, *catalog.HA_LOCK_TAKEN).iter_since(entry.time_ns)
        following = next((line for line in lines if line.process == entry.process and line.follows(entry)), None)
        return following is None or (
            following.template in catalog.HA_STATUS
            and following.time_ns - entry.time_ns > (LOCK_RETRY_TIMEOUT_S + 2) * SECOND
        )

    def _find_node_ids(self, nodes: Iterable[str]) -> tuple[int, ...]:
        return tuple(sorted({*map(self._events.find_node_id, nodes)} - {ev.UNKNOWN}))

    def _find_defining_entry(self, ring: RingChange) -> LogEntry | None:
        """Return the line that announces a membership, or else its first line if an excerpt shows something new."""
        announcement = next((entry for entry in ring.entries if entry.template in catalog.NEW_RING), None)
        known = self._members[ring.host] if ring.host in self._with_known_members else ()
        is_new_list = ring.members and self._find_node_ids(ring.members) != known
        is_new_ring = ring.entries[0].template in catalog.SYNC_MEMBERS
        is_change = ring.left or ring.joined or ring.unannounced or is_new_list or is_new_ring
        return announcement or (ring.entries[0] if is_change else None)

    def _find_new_members(self, ring: RingChange) -> tuple[int, ...]:
        """Return the members that weren't in the previous membership that the same node logged."""
        members = self._find_node_ids(ring.members or ())
        return tuple(node for node in members if node not in self._members.get(ring.host, members))


def _read_stack_state(entry: LogEntry) -> str:
    """Return `armed`, `disarming`, or `disarmed` if a line says that HA enters this state, or else ""."""
    if entry.template in catalog.CRM_COMMAND:
        return {"arm-ha": "armed", "disarm-ha": "disarming"}.get(entry.values[0].partition(" ")[0], "")
    return "disarmed" if entry.template in catalog.HA_DISARMED else ""


def _read_ha_line(entry: LogEntry) -> ev.Body | None:
    """Return the event that a line of the HA daemons or the watchdog states, or None."""
    template, values = entry.template, entry.values
    if template in catalog.HA_STATUS:
        is_lrm = values[1] in _LRM_STATES  # A line without a header doesn't name its daemon.
        return ev.LrmStateChanged(*values) if is_lrm else ev.HaStateChanged("crm", entry.node, values[0], values[1])
    if template in catalog.HA_STOPPED and entry.pid:
        is_lrm = entry.process == "pve-ha-lrm"
        return ev.LrmStateChanged("", "stopped") if is_lrm else ev.HaStateChanged("crm", entry.node, "", "stopped")
    if template in catalog.HA_NODE_STATE or template in catalog.GUEST_STATE:
        name, old, new = values[:3]
        return ev.HaStateChanged("node" if template in catalog.HA_NODE_STATE else "service", name, old, new)
    if template in catalog.CRM_COMMAND and values[0].startswith(_GUEST_COMMANDS):
        text = f"the HA master receives the command '{values[0]}'"
        return ev.Intervened("ha_manager", text, arguments={"command": f"crm-command {values[0]}"})
    if template in catalog.GUEST_STARTED:
        return ev.GuestStarted(values[0])
    if template in catalog.GUEST_STOPPED:
        return ev.GuestStopped(values[0], "stopped")
    if template in catalog.WATCHDOG_CLOSED:
        return ev.WatchdogDisarmed() if entry.process == "pve-ha-lrm" else None
    return _WATCHDOG_EVENTS.get(template)


_WATCHDOG_EVENTS: dict[str, ev.Body] = {
    **dict.fromkeys(catalog.WATCHDOG_ABOUT_TO_EXPIRE, ev.WatchdogWarned(CLIENT_WARNING_S)),
    **dict.fromkeys(catalog.WATCHDOG_UPDATED, ev.WatchdogChanged("armed")),
    **dict.fromkeys(catalog.WATCHDOG_EXPIRED, ev.WatchdogExpired(CLIENT_TIMEOUT_S)),
    **dict.fromkeys(catalog.WATCHDOG_CLIENT_DIED, ev.WatchdogExpired(0)),
    **dict.fromkeys(catalog.WATCHDOG_FIRES, ev.NodeFenced()),
}


def to_ring_id(ring: RingChange) -> RingId:
    """Return the `RingId` of a membership change.

    The representative is 0 for corosync 2, which logs an address instead of a node ID. If no ring ID was logged, both
    parts are 0.
    """
    return RingId(int(ring.representative) if ring.representative.isdecimal() else 0, ring.seq)
