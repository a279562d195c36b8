"""Conversion of the log lines of one host to events and status reports.

The catalog (`totemviz.events.logcatalog`) has a row for each known message. A row can name a `LogEvent`, which this
module handles. It can also specify statuses directly.
"""

from bisect import bisect_left, bisect_right
from collections import Counter, deque
from collections.abc import Callable, Hashable, Mapping
from operator import attrgetter

from msgspec.structs import replace

from totemviz.events import events as ev
from totemviz.events.events import UNKNOWN
from totemviz.events.logcatalog.matcher import COROSYNC, PMXCFS
from totemviz.events.logcatalog.rows import LogEvent, StatedStatus
from totemviz.events.status import Part, State, Status
from totemviz.formatting import format_count
from totemviz.protocols.corosync.effects import QuorumChanged, SyncCompleted
from totemviz.protocols.ha.watchdog_mux import CLIENT_TIMEOUT_S, CLIENT_WARNING_S
from totemviz.protocols.pmxcfs.dfsm_modes import DfsmMode
from totemviz.protocols.pmxcfs.effects import DfsmModeChanged
from totemviz.protocols.totem.effects import Log, LogLevel, MembershipInstalled, StateEntered
from totemviz.protocols.totem.states import GATHER, OPERATIONAL, GatherReason
from totemviz.recording.logs.log_line import LogLine, select_lines
from totemviz.recording.logs.logged_event import UNEXPLAINED_STATES, LoggedEvent
from totemviz.recording.logs.memberships import UNKNOWN_RING, parse_process_nodes, read_memberships
from totemviz.recording.logs.resets import find_unlogged_resets
from totemviz.recording.logs.stalls import find_hangs, find_stalls, find_unlogged_timeouts, reports_hang
from totemviz.recording.rules import Rule
from totemviz.sentinels import NO_TIME
from totemviz.units import MS, SECOND

_SAME_BOOT_NS = 10 * SECOND
"""The maximum time between indicators of the same boot, such as the journal's marker and the first kernel line."""
_LAST_LINE_VALIDITY_NS = 2 * SECOND
"""How long states remain valid after the last line of a log, so that the final state has a nonzero duration."""
_SAME_PROBLEM_NS = 60 * SECOND
"""How long to ignore further lines about a host problem after it is reported."""
_DISK_ERROR_VALIDITY_NS = 120 * SECOND
"""How long a disk error counts as a possible cause. Logs don't show when a disk recovers."""
_DAEMON_STARTS_NS = 30 * SECOND
"""The maximum time between daemon starts that belong to the same boot."""
_MAX_NEARBY_LINES = 400
_NO_LINKS_LINES_AT_STARTUP = 3
"""The number of times that knet logs "no active links" while it sets up a peer."""

_DAEMON_DOWN = {COROSYNC: Status(Part.COROSYNC, State.COROSYNC_DOWN), PMXCFS: Status(Part.PMXCFS, State.PMXCFS_DOWN)}
_get_time_ns = attrgetter("time_ns")

_LEVELS = {level.value: level for level in LogLevel}
_MODES = {mode.text: mode.name for mode in DfsmMode}


def to_log_event(line: LogLine) -> Log:
    """Return the event that shows a line in the log tab."""
    level = _LEVELS.get(line.header.level, LogLevel.NOTICE)
    return Log(level, line.header.tag or line.program, line.text)


def read_host_events(lines: list[LogLine], ids: Mapping[str, int]) -> list[LoggedEvent]:
    """Return the events in the lines of one host. Inferred events can be out of order.

    Args:
        lines: The lines, in time order.
        ids: The node ID of each host that the lines mention.
    """
    return _HostReader(lines, ids).read()


class _HostReader:
    """Reads the lines of one host in order. Each `_on_` method handles the current line, which is `_line`."""

    def __init__(self, lines: list[LogLine], ids: Mapping[str, int]) -> None:
        self._lines = lines
        self._ids = ids
        self._names = {str(nodeid): name for name, nodeid in ids.items()}
        self._node = ids[lines[0].host]
        self._events: list[LoggedEvent] = []
        self._index = 0
        self._resets_ns = deque(find_unlogged_resets(lines))
        """The times of the inferred resets that haven't been reported yet."""
        self._memberships = read_memberships(lines)
        self._pids: dict[str, int] = {}
        """The process ID of each program that has logged a line since the boot, and hasn't logged a stop."""
        self._stops: dict[str, LogLine] = {}
        """The log line that reported the stop, for each daemon that is down."""
        self._corosync_started_ns: int | None = None
        """When corosync last started, unless pmxcfs has reported quorum since then."""
        self._is_corosync_quorate = False
        """Whether the current corosync process has logged that it has quorum."""
        self._link_losses_ns: dict[Hashable, int] = {}
        """When each link that is down was last reported as down, by (peer, link)."""
        self._quorum_losses_ns: dict[Hashable, int] = {}
        """When each program last reported the current loss of quorum, by program name."""
        self._disk_error_until_ns: int | None = None
        self._host_state = State.OK
        self._booted_ns = lines[0].time_ns
        self._problems_until_ns: dict[str, int] = {}
        """The time until which each host problem counts as already reported, by description."""
        # The node IDs in pmxcfs's current and previous member lists, and in its line about the leader.
        self._pmxcfs_members: set[int] = set()
        self._previous_pmxcfs_members: set[int] = set()
        self._leader: set[int] = set()
        self._handlers: dict[LogEvent | None, Callable[[], None]] = {
            LogEvent.BOOTED: self._on_boot,
            LogEvent.RESET: self._on_reset,
            LogEvent.POWERED_OFF: self._on_journal_stopped,
            LogEvent.DAEMON_STARTED: self._on_daemon_started,
            LogEvent.DAEMON_STOPPED: self._on_daemon_stopped,
            LogEvent.PAUSE_ENDED: self._on_pause_ended,
            LogEvent.LINK_DOWN: self._on_link_down,
            LogEvent.NO_LINKS: self._on_no_links,
            LogEvent.LINK_UP: self._on_link_up,
            LogEvent.TOKEN_LOST: self._on_token_lost,
            LogEvent.SYNC_COMPLETED: lambda: self._add(SyncCompleted(UNKNOWN_RING)),
            LogEvent.QUORUM_LOST: lambda: self._add_quorum(quorate=False),
            LogEvent.QUORUM_GAINED: lambda: self._add_quorum(quorate=True),
            LogEvent.COROSYNC_LOST: self._on_corosync_lost,
            LogEvent.PMXCFS_MODE: self._on_pmxcfs_mode,
            LogEvent.PMXCFS_MEMBERS: self._on_pmxcfs_members,
            LogEvent.PMXCFS_LEADER: self._on_pmxcfs_leader,
            LogEvent.PMXCFS_UPDATED: self._on_pmxcfs_updated,
        }

    @property
    def _line(self) -> LogLine:
        return self._lines[self._index]

    def read(self) -> list[LoggedEvent]:
        for index, line in enumerate(self._lines):
            self._index = index
            if self._resets_ns and self._resets_ns[0] < line.time_ns:
                self._add_unlogged_reset()
            self._expire_disk_error()
            self._read_line(line)
        self._events += find_stalls(self._lines, self._node)
        self._events += find_hangs(self._lines, self._node)
        self._events += find_unlogged_timeouts(self._lines, self._memberships, self._node)
        end_ns = self._line.time_ns + _LAST_LINE_VALIDITY_NS
        if self._resets_ns:
            end_ns = max(end_ns, self._resets_ns[0])
            self._add_unlogged_reset()
        self._events.append(LoggedEvent(end_ns, self._node, ev.SourceEnded()))
        return self._events

    def _read_line(self, line: LogLine) -> None:
        if line.is_informative:
            self._add(to_log_event(line))
        if handler := self._handlers.get(line.event):
            handler()
        if membership := self._memberships.get(self._index):
            self._add_membership(membership)
        if not reports_hang(line):  # Otherwise, `find_hangs` reports the statuses.
            for stated in line.statuses:
                self._add_stated_status(stated)
        if line.program not in self._stops:
            self._pids[line.program] = line.header.pid

    def _list_nearby_lines(self, since_ns: int, until_ns: int) -> list[LogLine]:
        """Return the nearby lines between two times, which are relative to the current line."""
        first = bisect_left(self._lines, self._line.time_ns + since_ns, key=_get_time_ns)
        end = bisect_right(self._lines, self._line.time_ns + until_ns, key=_get_time_ns)
        return self._lines[max(first, self._index - _MAX_NEARBY_LINES) : min(end, self._index + _MAX_NEARBY_LINES)]

    def _add(self, body: ev.Body, rule: Rule | None = None) -> None:
        self._events.append(LoggedEvent(self._line.time_ns, self._node, body, self._line, rule))

    def _add_stated_status(self, stated: StatedStatus) -> None:
        """Add a status from the catalog row that matches the current line."""
        if stated.state is State.HOST_PROBLEM:
            if not self._is_new_problem(stated.detail):
                return
            self._problems_until_ns[stated.detail] = self._line.time_ns + _SAME_PROBLEM_NS
        node, status = self._fill_in_status(stated)
        if stated.state is State.WATCHDOG_OVERDUE:
            since_ns = self._line.time_ns - CLIENT_WARNING_S * SECOND
            status = replace(status, since_ns=since_ns, deadline_ns=since_ns + CLIENT_TIMEOUT_S * SECOND)
        if stated.part is Part.DISK:
            self._disk_error_until_ns = self._line.time_ns + _DISK_ERROR_VALIDITY_NS
        if stated.state is State.SHUTTING_DOWN:
            self._host_state = stated.state
        self._events.append(LoggedEvent(self._line.time_ns, node, status, self._line, ends=stated.ends))

    def _fill_in_status(self, stated: StatedStatus) -> tuple[int, Status]:
        """Return the ID of the node that a status describes, and the status filled in from the current line."""
        values = self._line.values
        status = Status(stated.part, stated.state, stated.name, detail=stated.detail, is_requested=stated.is_requested)
        if "guest" in values:
            # A guest's status applies to the whole cluster and lists the guest's host in `peers`.
            peers = () if stated.state is State.UNKNOWN else (self._node,)
            return ev.WORLD, Status(stated.part, stated.state, values["guest"], peers)
        if "host" in values:
            return self._ids[values["host"]], status
        if "{peer}" in stated.detail:  # The status describes this node and only mentions the peer.
            detail = stated.detail.format(peer=self._names[values["peer"]])
            return self._node, Status(stated.part, stated.state, detail=detail)
        if "peer" in values:
            return int(values["peer"]), status
        return self._node, status

    # The host

    def _is_new_problem(self, detail: str) -> bool:
        """Return whether the current line shows a new problem. The kernel often logs many lines about one."""
        return not self._line.is_routine and self._line.time_ns >= self._problems_until_ns.get(detail, 0)

    def _expire_disk_error(self) -> None:
        if self._disk_error_until_ns is not None and self._disk_error_until_ns < self._line.time_ns:
            self._events.append(LoggedEvent(self._disk_error_until_ns, self._node, Status(Part.DISK, State.UNKNOWN)))
            self._disk_error_until_ns = None

    def _on_boot(self, rule: Rule | None = None) -> None:
        """Report a boot. If the log doesn't show how the previous boot ended, report its end first."""
        if self._host_state is State.OK:
            is_same_boot = self._line.time_ns - self._booted_ns <= _SAME_BOOT_NS
            if is_same_boot:
                return
            last_line = self._lines[self._index - 1]
            # In the log of a single service, the service's stop is the only sign of a shutdown.
            has_stopped = any(last_line.time_ns - stop.time_ns <= _SAME_BOOT_NS for stop in self._stops.values())
            if has_stopped:
                self._add(Status(Part.HOST, State.OFF))
            else:
                for body in (ev.SourceEnded(), Status(Part.HOST, State.RESTARTED)):
                    self._events.append(LoggedEvent(last_line.time_ns, self._node, body, last_line, rule))
        self._add_boot(rule)

    def _add_boot(self, rule: Rule | None = None) -> None:
        self._host_state = State.OK
        self._booted_ns = self._line.time_ns
        self._pmxcfs_members = set()
        self._pids.clear()
        self._stops.clear()
        self._add(ev.NodeBooted(), rule)

    def _on_reset(self) -> None:
        self._host_state = State.FENCED
        self._add(ev.NodeFenced())

    def _add_unlogged_reset(self) -> None:
        self._host_state = State.FENCED
        self._events.append(LoggedEvent(self._resets_ns.popleft(), self._node, ev.NodeFenced(), rule=Rule.RESET))

    def _on_journal_stopped(self) -> None:
        if self._host_state is State.SHUTTING_DOWN:  # Otherwise, only systemd-journald is restarting.
            self._add(ev.NodePoweredOff())

    # Daemons

    def _on_daemon_started(self) -> None:
        """Report the start of a daemon, preceded by any boot or stop that it implies (`Rule.RESTART`)."""
        if select_lines(self._list_nearby_lines(0, _SAME_BOOT_NS), LogEvent.ALREADY_RUNNING):
            return  # This is a second instance, which exits immediately.
        starting_pids: dict[str, int] = {}
        for line in select_lines(self._list_nearby_lines(0, _DAEMON_STARTS_NS), LogEvent.DAEMON_STARTED):
            starting_pids.setdefault(line.program, line.header.pid)
        running_pids = {name: self._pids[name] for name in _DAEMON_DOWN if name in self._pids}
        restarting = {name for name, pid in starting_pids.items() if name in running_pids and running_pids[name] != pid}
        if self._host_state is not State.OK:
            self._add_boot(Rule.RESET)
        elif restarting and "watchdog-mux" in starting_pids:  # watchdog-mux normally starts only at boot.
            self._on_boot(Rule.RESTART)
        elif self._line.program in restarting:
            down = _DAEMON_DOWN[self._line.program]
            event = LoggedEvent(self._line.time_ns, self._node, down, self._line, Rule.RESTART, ends=UNEXPLAINED_STATES)
            self._events.append(event)
        self._pmxcfs_members = set()
        self._stops.pop(self._line.program, None)
        self._add(ev.ProcessStarted(self._line.program, self._line.header.pid))
        if self._line.program == COROSYNC:
            self._on_corosync_started()

    def _on_daemon_stopped(self) -> None:
        self._stops[self._line.program] = self._line
        self._pids.pop(self._line.program, None)

    # Corosync

    def _on_corosync_started(self) -> None:
        self._corosync_started_ns = self._line.time_ns
        self._is_corosync_quorate = False
        # Both daemons log only changes of quorum (`quorum_api_set_quorum`, `cfs_set_quorate`), so the loss continues.
        if self._quorum_losses_ns.get(PMXCFS, NO_TIME) >= self._booted_ns:
            self._add_quorum_state(quorate=False)

    def _on_pause_ended(self) -> None:
        """Report a pause. The logged duration can overstate the pause by up to a third of the token timeout."""
        line = self._line
        duration_ns = round(float(line.values["ms"]) * MS)
        first_half = self._list_nearby_lines(-duration_ns, -duration_ns // 2)
        active_ns = (earlier.time_ns for earlier in first_half if earlier.program == COROSYNC)
        start_ns = max(0, line.time_ns - duration_ns, *active_ns)  # The pause began after corosync's last line.
        paused = Status(Part.COROSYNC, State.COROSYNC_PAUSED, detail="at most")
        self._events.append(LoggedEvent(start_ns, self._node, paused, line, Rule.PAUSE))
        self._add(Status(Part.COROSYNC, State.OK))

    def _on_link_down(self) -> None:
        """Report a failed link, and check knet's next lines to see whether it was the last link to the peer."""
        line = self._line
        self._note_loss(Part.KNET, self._link_losses_ns, (line.values["peer"], line.values["link"]))
        for later in self._list_nearby_lines(0, SECOND):
            if later.values.get("peer") != line.values["peer"]:
                continue
            if later.event is LogEvent.NO_LINKS:
                self._add_peer_unreachable(later)
                break
            if later.event is LogEvent.BEST_LINK and later.values["link"] != line.values["link"]:
                self._add_link_change(later, "best")
        self._add_link_change(line, "down")

    def _on_link_up(self) -> None:
        self._link_losses_ns.pop((self._line.values["peer"], self._line.values["link"]), None)
        self._add_link_change(self._line, "up")

    def _note_loss(self, part: Part, losses_ns: dict[Hashable, int], key: Hashable) -> None:
        """Record the loss of a link or of quorum. A repeated loss implies a recovery at an unknown time."""
        now_ns = self._line.time_ns
        is_repeated = key in losses_ns and now_ns - losses_ns[key] > SECOND
        if is_repeated:
            self._add(Status(part, State.UNKNOWN))
        losses_ns[key] = now_ns

    def _on_no_links(self) -> None:
        """Report a lost connection, unless corosync is still starting."""
        nearby_lines = self._list_nearby_lines(-SECOND, SECOND)
        repeats = Counter(line.text for line in nearby_lines if line.event is LogEvent.NO_LINKS)
        is_setting_up_peer = max(repeats.values()) >= _NO_LINKS_LINES_AT_STARTUP
        if not is_setting_up_peer and not any(map(_suggests_startup, nearby_lines)):
            self._add_peer_unreachable(self._line)

    def _add_peer_unreachable(self, line: LogLine) -> None:
        status = Status(Part.KNET, State.KNET_DOWN, peers=(int(line.values["peer"]),))
        self._events.append(LoggedEvent(self._line.time_ns, self._node, status, line))

    def _add_link_change(self, line: LogLine, change: str) -> None:
        self._add(ev.HostLinkChanged(int(line.values["peer"]), int(line.values["link"]), change, UNKNOWN))

    def _on_token_lost(self) -> None:
        reason = GatherReason.TOKEN_LOST_OPERATIONAL
        self._add(StateEntered(GATHER, reason.value, reason.text, UNKNOWN_RING, (), ()))

    def _add_membership(self, membership: MembershipInstalled) -> None:
        stop = self._stops.get(COROSYNC)
        if stop is not None and stop.header.pid != self._line.header.pid:  # This process's start wasn't logged.
            self._on_daemon_started()
        self._add(membership)
        self._add(StateEntered(OPERATIONAL, UNKNOWN, "", membership.ring_id, membership.members, ()))

    def _add_quorum(self, *, quorate: bool) -> None:
        if self._line.program == COROSYNC:
            self._is_corosync_quorate = quorate
        if quorate:
            for program in _DAEMON_DOWN:
                self._quorum_losses_ns.pop(program, None)
            if self._line.program == PMXCFS:
                self._corosync_started_ns = None
        elif self._is_corosync_quorate and self._is_about_previous_corosync():
            return
        else:
            self._note_loss(Part.QUORUM, self._quorum_losses_ns, self._line.program)
        self._add_quorum_state(quorate=quorate)

    def _add_quorum_state(self, *, quorate: bool) -> None:
        self._add(QuorumChanged(quorate, UNKNOWN, UNKNOWN, UNKNOWN, UNKNOWN_RING, ()))

    # pmxcfs

    def _is_about_previous_corosync(self) -> bool:
        """Return whether a loss that the current line reports is only pmxcfs's reaction to a restart of corosync.

        Corosync can stop, start, and regain quorum within a second. If pmxcfs's lines have whole seconds, they can
        then be sorted after all of that, although they say nothing about the new process.
        """
        line, started_ns = self._line, self._corosync_started_ns
        is_just_started = started_ns is not None and line.time_ns - started_ns < SECOND
        return line.program == PMXCFS and line.is_rounded and is_just_started

    def _on_corosync_lost(self) -> None:
        """Report that pmxcfs has lost its connection to corosync. It logs a line for each of its four connections."""
        first_line, *_ = select_lines(self._list_nearby_lines(-SECOND, 0), LogEvent.COROSYNC_LOST)
        # pmxcfs can notice a crash before systemd logs it.
        is_stop_logged = any(map(_reports_corosync_stop, self._list_nearby_lines(0, SECOND)))
        if self._line is first_line and not is_stop_logged and not self._is_about_previous_corosync():
            self._add(Status(Part.PMXCFS, State.COROSYNC_LOST))

    def _on_pmxcfs_mode(self) -> None:
        self._add(DfsmModeChanged(self._line.header.tag, _MODES[self._line.text]))

    def _on_pmxcfs_members(self) -> None:
        if self._line.header.tag == "dcdb":  # This process group replicates the files.
            self._previous_pmxcfs_members = self._pmxcfs_members
            self._pmxcfs_members = parse_process_nodes(self._line)
            self._leader = set()

    def _on_pmxcfs_leader(self) -> None:
        self._leader = parse_process_nodes(self._line)

    def _on_pmxcfs_updated(self) -> None:
        """Report that the node has copied the leader's files.

        If the leader has just joined and the existing nodes form a majority, report that their files were replaced.
        """
        was_majority = 2 * len(self._previous_pmxcfs_members) > len(self._pmxcfs_members)
        has_leader_just_joined = not self._leader <= self._previous_pmxcfs_members
        if was_majority and has_leader_just_joined:
            self._add(Status(Part.REPLICATION, State.TREE_REPLACED, peers=tuple(self._leader)), Rule.MEMBERSHIP_LINES)
        elif self._leader:
            # One update is for the root directory, which holds the version.
            files = format_count(max(1, int(self._line.values["count"]) - 1), "changed file")
            self._add(Status(Part.REPLICATION, State.CAUGHT_UP, peers=tuple(self._leader), detail=files))


def _suggests_startup(line: LogLine) -> bool:
    """Return whether a line suggests that corosync is starting. At startup, the node is the only member."""
    return line.is_at_startup or (line.event is LogEvent.MEMBERS_SYNCING and line.values["count"] == "1")


def _reports_corosync_stop(line: LogLine) -> bool:
    """Return whether a line says that corosync has stopped on the host that logged it."""
    is_stop = any(stated.state in (State.COROSYNC_DOWN, State.COROSYNC_EXITED) for stated in line.statuses)
    return is_stop and "peer" not in line.values
