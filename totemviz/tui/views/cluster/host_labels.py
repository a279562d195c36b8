"""The labels of the layers above corosync: guests, watchdog, HA lock, client, pmxcfs, and disk."""

from __future__ import annotations

from functools import cached_property

from totemviz.narration.forecast_text import format_seconds_range
from totemviz.narration.formatting import (
    format_count,
    format_duration,
    format_elapsed,
    format_guest,
    format_node,
    format_seconds,
)
from totemviz.narration.watched_value_text import format_value
from totemviz.pmxcfs.linux_errno import strerror
from totemviz.state.cluster import ClusterState
from totemviz.state.facts import Status, read_corosync, read_guest_fact, read_pmxcfs, read_watchdog_fact
from totemviz.state.forecasts import Forecast
from totemviz.state.guest import GuestSnapshot
from totemviz.state.guest_recovery import (
    RecoveryObstacle,
    classify_guest,
    find_guest_wait,
    find_unreachable_guests,
    is_agent_lock_valid,
    list_node_guests,
)
from totemviz.state.host_status import (
    Durability,
    PmxcfsProblem,
    are_renewals_in_doubt,
    can_write,
    classify_durability,
    count_unapplied_changes,
    find_applied_change,
    find_pmxcfs_problem,
    is_client_waiting,
    is_lock_overdue,
    is_lock_renewal_failing,
    list_waiting_writes,
)
from totemviz.state.node import NodeSnapshot
from totemviz.state.stall_detection import find_process_stall, list_disk_users
from totemviz.state.watchdog import (
    FULL_COUNTDOWN_NS,
    FenceCause,
    WatchdogState,
    explain_late_update,
    list_fatal_kills,
    list_paused_ha_daemons,
    read_watchdog,
)
from totemviz.state.watched_line import WatchedLine, has_unflushed_file
from totemviz.state.writes import FileOperationProgress, WriteProgress, WriteStage
from totemviz.trace.events import ProblemReported
from totemviz.tui.drawing.palette import Tone
from totemviz.tui.views.cluster.scene import (
    NO_LABEL,
    Label,
    LayerLabels,
    create_label,
    format_countdown,
)
from totemviz.tui.views.cluster.value_labels import find_displayed_loss, list_line_wordings
from totemviz.units import SECOND

RESULT_VISIBLE_NS = 3 * SECOND
"""How long a card shows the result of a write: the reply to the client, and that a change is applied or durable."""

_DISK_FAULTS = {
    "full": ("full",),
    "io_error": ("I/O errors", "errors"),
    "lies": ("ignores fsync", "no fsync", "lies"),
    "slow": ("slow",),
}

_LOCK_LABELS = {
    "held": create_label("lock_logged", Tone.DIM, "held"),
    "released": create_label("lock_free", Tone.FAINT, "not held"),
    "lost": create_label("lock_lost", Tone.PROBLEM, "lost"),
    "expired": create_label("lock_expired", Tone.PROBLEM, "expired"),
    "taken over": create_label("lock_expired", Tone.PROBLEM, "taken over", "expired"),
}

_FEED_LABELS = {
    FenceCause.EXPIRED: create_label(
        "feed_expired", Tone.PROBLEM, "✕ updates no longer count", "✕ a reset follows", "✕ will reset"
    ),
    FenceCause.CLOCK_JUMPED: create_label("feed_clock", Tone.PROBLEM, "✕ the clock jumped ahead", "✕ clock jump"),
    FenceCause.FROZEN: create_label("feed_paused", Tone.PROBLEM, "✕ watchdog-mux is paused", "✕ node frozen"),
    FenceCause.MUX_PAUSED: create_label("feed_paused", Tone.PROBLEM, "✕ watchdog-mux is paused", "✕ mux paused"),
    FenceCause.FENCE_REQUESTED: create_label(
        "feed_refused", Tone.PROBLEM, "✕ too late to renew the lock", "✕ too late"
    ),
    FenceCause.CRM_LATE: create_label("feed_waits", Tone.PROBLEM, "✕ the CRM is late", "✕ CRM is late"),
    FenceCause.CRM_PAUSED: create_label("feed_paused", Tone.PROBLEM, "✕ the CRM is paused", "✕ CRM paused"),
}

_KILL_LABELS = {
    "pve-ha-crm": create_label("feed_killed", Tone.PROBLEM, "✕ the CRM was killed", "✕ CRM killed"),
    "pve-ha-lrm": create_label("feed_killed", Tone.PROBLEM, "✕ the LRM was killed", "✕ LRM killed"),
    "watchdog-mux": create_label("feed_killed", Tone.PROBLEM, "✕ watchdog-mux was killed", "✕ mux killed"),
}

_PMXCFS_LABELS = {
    None: NO_LABEL,
    PmxcfsProblem.FAILED: create_label("pmxcfs_error", Tone.PROBLEM, "failed"),
    PmxcfsProblem.READ_ONLY: create_label("pmxcfs_read_only", Tone.PROBLEM, "read-only"),
    PmxcfsProblem.DISCONNECTED: create_label("pmxcfs_syncing", Tone.MEMBERSHIP, "disconnected", "no CPG"),
    PmxcfsProblem.NO_COROSYNC: create_label("pmxcfs_syncing", Tone.MEMBERSHIP, "no CPG"),
    PmxcfsProblem.JOINING: create_label("pmxcfs_syncing", Tone.MEMBERSHIP, "joining"),
    PmxcfsProblem.SYNCING: create_label("pmxcfs_syncing", Tone.MEMBERSHIP, "syncing"),
}

_DURABILITY_LABELS = {
    Durability.IN_MEMORY: create_label("not_durable", Tone.DIM, "○ not written yet", "○ not written", "○"),
    Durability.IN_PAGE_CACHE: create_label(
        "not_durable",
        Tone.DIM,
        "○ message {seq} is only in page cache",
        "○ {seq} is in page cache",
        "○ in page cache",
        "○ in cache",
        "○ RAM",
    ),
    Durability.ON_DISK: create_label(
        "durable", Tone.SUCCESS, "✓ message {seq} is durable", "✓ {seq} is durable", "✓ durable", "✓"
    ),
    Durability.WRITE_FAILED: create_label("not_durable", Tone.PROBLEM, "✕ not written", "✕"),
}

_STORING_STAGES = (WriteStage.APPLIED, WriteStage.CACHED, WriteStage.DURABLE)

_FUSE = create_label("fuse_idle", Tone.FAINT, "│ FUSE")
_CPG = create_label("cpg_idle", Tone.FAINT, "│ CPG")


def create_not_recorded_label(state: ClusterState) -> Label:
    """Return the label for a value that a recording doesn't show. Logs can mention a component without its state."""
    wordings = () if state.is_from_logs else ("not in the capture", "not in capture")
    return create_label("unrecorded", Tone.FAINT, *wordings, "unknown", "?")


def _mark_as_incomplete(label: Label) -> Label:
    """Return a label that lists guests, reworded to show that the node might have more guests."""
    endings = " (others unknown)", " …"
    return label._replace(wordings=tuple(wording + ending for wording in label.wordings for ending in endings))


def _format_guests(guests: list[GuestSnapshot]) -> tuple[str, str]:
    """Return a long and a short list of guests, each marked with whether it runs, or with `?` if that is unknown."""
    marked = [("○" if not guest.runs_on else "?" if guest.is_start_inferred else "●", guest) for guest in guests]
    long = "  ".join(f"{mark} {format_guest(guest.name)}" for mark, guest in marked)
    return long, " ".join(f"{mark}{guest.vmid}" for mark, guest in marked)


def _format_other_guests(others: list[GuestSnapshot]) -> tuple[str, str, str]:
    """Return a long list, a short list, and a count of the other guests, to append to one guest's status."""
    long, short = _format_guests(others)
    return (f", {long}", f", {short}", f" +{len(others)}") if others else ("", "", "")


def _label_leaving_guest(guest: GuestSnapshot, others: list[GuestSnapshot]) -> Label:
    (name, vmid), (long, short, more) = _format_guests([guest]), _format_other_guests(others)
    wordings = [f"{name} is to be moved{long}", f"{name} to move{long}", f"{vmid} to move{short}"]
    wordings += [f"{guest.vmid} to move{more}", f"{vmid} ▸{more}", f"{guest.vmid} ▸"]
    return create_label("guest_leaves", Tone.DATA, *wordings, value=guest.name)


def _list_written_wordings(line: str) -> list[str]:
    """Return the wordings of the line that a client writes. Without an arrow, a short value looks like a client ID."""
    _, *values = list_line_wordings(line)
    return [line, *(f"→ {value}" for value in values), *(value for value in values if len(value) > 2)]


def _label_queue(writes: list[WriteProgress], now_ns: int) -> Label:
    """Return the label for several waiting writes, of which the first is the oldest."""
    count, longest = len(writes), format_countdown(now_ns - writes[0].started_ns)
    wordings = f"{count} waiting, oldest {longest}", f"{count} waiting", f"{count} wait"
    return create_label("client_waits", Tone.DATA, *wordings, value=count)


def _label_creation(write: WriteProgress) -> Label | None:
    """Return the label for a successful write whose OK would wrongly suggest that a guest has been created, or None."""
    if write.awaited_lock:
        return create_label("client_awaits_lock", Tone.DATA, "waits for the storage lock", "waits for lock", "waits")
    if write.follows_reservation and write.operation == "delete":
        return create_label("client_released", Tone.DIM, "VMID released", "released")
    return create_label("client_reserved", Tone.DIM, "VMID reserved", "reserved") if write.is_reservation else None


class HostLabels:
    """Creates the Cluster view's labels for one node's guests, watchdog, HA lock, client, pmxcfs, and disk.

    Each `label_*` method returns the labels for one of these parts, or for a line between two of them.

    Args:
        state: The cluster state.
        node: The node to describe.
        now_ns: The current virtual time.
        write: The write to /etc/pve whose progress the Cluster view shows, or None.
        watched: The line that the cards show. If it is in another file, the cards leave out the write's progress.
        forecast: The forecast that the node will be fenced, or None.
    """

    def __init__(
        self,
        state: ClusterState,
        node: NodeSnapshot,
        now_ns: int,
        write: WriteProgress | None,
        watched: WatchedLine | None,
        forecast: Forecast | None,
    ) -> None:
        self._state, self._node, self._now_ns, self._write = state, node, now_ns, write
        self._nodeid, self._watched = node.info.nodeid, watched
        self._watchdog = read_watchdog(node, now_ns)
        self._threat = explain_late_update(node, now_ns) if forecast else self._watchdog.cause
        self._early_repair = forecast if forecast is not None and forecast.is_repair_early else None
        self._slack_ns = 0 if forecast is None else forecast.slack_ns
        self._pmxcfs_stall = find_process_stall(node, "pmxcfs", now_ns)
        step = state.write_step
        self._step = step if step and step.node == self._nodeid and now_ns == state.time_ns else None
        self._stage = self._step.stage if self._step else None
        if self._step and self._stage in _STORING_STAGES and not self._shows_file_of(state.writes[self._step.write]):
            self._stage = None

    def _shows_file_of(self, write: WriteProgress) -> bool:
        return self._watched is not None and self._watched.matches(write.path)

    @cached_property
    def _own_write(self) -> WriteProgress | None:
        """The latest write of this node's client, while it runs or the picture follows it, and shortly afterward."""
        if self._step and self._stage in (WriteStage.CALLED, WriteStage.FINISHED):
            return self._state.writes[self._step.write]  # The headline is about this client.
        write = next((write for write in reversed(self._state.writes.values()) if write.node == self._nodeid), None)
        if write is None or self._node.is_powered_off:
            return None
        if (lost := find_displayed_loss(self._state)) is not None and lost.write == write.write:
            return write  # The OK stays, because it is what makes the loss remarkable.
        if write.started_ns < self._node.booted_ns:
            return None
        is_over = 0 <= write.finished_ns < self._now_ns - RESULT_VISIBLE_NS and not write.awaited_lock
        return write if write is self._write or not is_over else None

    @cached_property
    def _applied_change(self) -> FileOperationProgress | None:
        """The latest change of the current write that this node has applied."""
        write = self._state.writes[self._step.write] if self._step else self._write
        return find_applied_change(write, self._nodeid) if write and self._shows_file_of(write) else None

    @property
    def has_new_value(self) -> bool:
        """Whether the node has recently applied the last operation of the displayed write."""
        change, write = self._applied_change, self._write
        is_last = write is not None and change in write.changes[-1:]
        return is_last and change is not None and self._is_recent(change.applied[self._nodeid])

    def _is_recent(self, time_ns: int) -> bool:
        return self._now_ns - time_ns < RESULT_VISIBLE_NS

    def _add_duration(self, since_ns: int, *texts: str) -> list[str]:
        """Return each text followed by the time since `since_ns`, or an empty list if no time has passed yet."""
        elapsed_ns = self._now_ns - since_ns
        return [f"{text} {format_countdown(elapsed_ns)}" for text in texts if elapsed_ns > 0]

    def label_guests(self) -> Label:
        """Return the label that lists the guests that run on the node or belong to it, or says "none".

        A guest that runs on two nodes or is about to be moved is listed first, with its status. A guest that is down
        unexpectedly has a mark of its own, and is listed last.
        A recording shows only the guests that something happened to, so its lists are marked as incomplete.
        """
        state = self._state
        guests = list_node_guests(state, self._nodeid)
        if state.is_simulated:
            return self._label_known_guests(guests)
        if not guests and (unreachable := find_unreachable_guests(state, self._nodeid)):
            long = ", ".join(format_guest(guest.name) for guest in unreachable)
            short = ", ".join(str(guest.vmid) for guest in unreachable)
            marks = " ".join(f"?{guest.vmid}" for guest in unreachable)
            wordings = f"{long} might be down", f"{long} down?", f"{short} down?", marks, f"{len(unreachable)} down?"
            return _mark_as_incomplete(create_label("guests_unreachable", Tone.PROBLEM, *wordings))
        return _mark_as_incomplete(self._label_known_guests(guests)) if guests else create_not_recorded_label(state)

    def _label_known_guests(self, guests: list[GuestSnapshot]) -> Label:
        twice = [guest for guest in guests if len(guest.runs_on) > 1 and not self._node.is_frozen]
        down = [guest for guest in guests if classify_guest(guest) in ("waits", "starting")]
        if twice:
            return self._label_duplicates(twice, [guest for guest in guests if guest not in twice])
        if down:
            return self._label_down_guest(down[0], [guest for guest in guests if guest is not down[0]])
        if not guests:
            return create_label("guests", Tone.FAINT, "none", value=())
        running = tuple(guest.name for guest in guests if guest.runs_on)
        if running and self._node.is_frozen:
            wordings = [f"{names} frozen" for names in _format_guests(guests)]
            return create_label(
                "guests_frozen", Tone.PROBLEM, *wordings, f"{len(running)} frozen", "frozen", value=running
            )
        pending = (guest for guest in guests if guest.is_migration_pending)
        if leaving := next((guest for guest in pending if guest.migration_source == self._nodeid), None):
            return _label_leaving_guest(leaving, [guest for guest in guests if guest is not leaving])
        wordings = [*_format_guests(guests), f"{len(running)} running", f"{len(running)} ●"]
        return create_label("guests", Tone.TEXT, *wordings, value=running)

    def _label_duplicates(self, twice: list[GuestSnapshot], others: list[GuestSnapshot]) -> Label:
        first, *rest = twice
        are_running = all(read_guest_fact(self._state, guest).status is Status.RUNS_TWICE for guest in twice)
        status = f"{'started' if not are_running else 'run' if rest else 'runs'} twice"
        names, vmids = (" and ".join(each) for each in zip(*(_format_guests([guest]) for guest in twice), strict=True))
        long, short, more = _format_other_guests(others)
        wordings = [f"{names} {status}{long}", f"{vmids} {status}{short}"]
        if rest:
            wordings += [f"{len(twice)} {status}{more}"]
        else:
            wordings += [f"{first.vmid} {status}{more}", f"{first.vmid} twice{more}"]
        *_, more = _format_other_guests([*rest, *others])
        wordings += [f"{first.vmid}×{len(first.runs_on)}{more}", "twice"]
        value = tuple(guest.name for guest in twice)
        return create_label("guest_twice", Tone.PROBLEM, *wordings, solid=True, value=value)

    def _label_down_guest(self, guest: GuestSnapshot, others: list[GuestSnapshot]) -> Label:
        running = [other for other in others if other.runs_on]
        lists = _, short = _format_guests([*running, *(other for other in others if not other.runs_on), guest])
        more = f" +{len(others)}" if others else ""
        downtime_ns = self._now_ns - guest.down_since_ns
        # A log shows a crash only when HA restarts the guest, so the time of the crash is unknown.
        is_known = downtime_ns >= SECOND and (self._state.is_simulated or guest.stop_reason != "crashed")
        is_known &= all(other.runs_on or abs(other.down_since_ns - guest.down_since_ns) < SECOND for other in others)
        about = "" if self._state.is_simulated else "≈ "
        wordings = [f"{names} down for {about}{format_elapsed(downtime_ns)}" for names in lists if is_known]
        wordings += [*(f"{names} down" for names in lists), short]
        wordings += [f"○{guest.vmid}{more}{mark}" for mark in ("●" if running and running == others else "", "")]
        label = create_label("guest_down", Tone.PROBLEM, *wordings, value=guest.name)
        return label if self._node.is_frozen else label._replace(unaffected=_format_guests(running))

    def label_watchdog(self, *, is_countdown_implied: bool, is_endangered: bool) -> tuple[Label, float]:
        """Return the label for the node's watchdog, and the fraction (0 to 1) of its countdown that has passed.

        The fraction is 0 if the watchdog isn't armed. If the node is powered off, the label is `NO_LABEL`.
        Set `is_countdown_implied` if a later line of a log shows that the updates have already stopped.
        Set `is_endangered` if a reset is expected to follow a forecast loss of quorum.
        """
        watchdog = self._watchdog
        if watchdog.state is WatchdogState.OFF:
            return NO_LABEL, 0.0
        if watchdog.state is WatchdogState.BROKEN:
            return create_label("watchdog_broken", Tone.PROBLEM, "broken"), 0.0
        if (watchdog.risk and watchdog.is_inferred) or (is_countdown_implied and not watchdog.is_counting_down):
            wordings = ["gets no updates (inferred)", "≈ no updates", "≈ at risk"]
            return create_label("watchdog_not_updated", Tone.PROBLEM, *wordings), 0.0
        if watchdog.state in (WatchdogState.UNKNOWN, WatchdogState.IDLE):
            return self._label_unused_watchdog(), 0.0
        left_ns = watchdog.get_left_ns(self._now_ns)
        share = max(0.0, 1 - left_ns / FULL_COUNTDOWN_NS) if watchdog.reset_ns >= 0 else 0.0
        if self._threat:
            return self._label_countdown(left_ns), share
        if watchdog.risk:
            return create_label("watchdog_at_risk", Tone.PROBLEM, "gets no updates", "no updates", "at risk"), share
        status = read_watchdog_fact(self._state, self._node, self._now_ns).status
        if status is Status.CLOCK_SET_BACK:
            wordings = ["armed, clock set back", "clock set back", "might be late", "can be late", "delayed?", "armed"]
            return create_label("watchdog_clock", Tone.PROBLEM, *wordings), share
        if status is Status.UPDATE_OVERDUE:
            return create_label("watchdog_overdue", Tone.PROBLEM, "update is overdue", "overdue"), share
        if is_endangered:
            return create_label("watchdog_endangered", Tone.PROBLEM, "armed, node at risk", "at risk"), share
        wordings = ["armed, updates unknown"] if self._state.is_from_logs else []
        return create_label("watchdog_armed", Tone.FAINT, *wordings, "armed"), share

    def _label_unused_watchdog(self) -> Label:
        """Return the label for a watchdog that isn't armed, or that a recording doesn't show."""
        if self._state.ha_stack == "disarmed":
            return create_label("ha_disarmed", Tone.TEXT, "HA is disarmed", "disarmed", "off")
        if self._watchdog.state is WatchdogState.UNKNOWN:
            return create_not_recorded_label(self._state)
        return create_label("watchdog_idle", Tone.FAINT, "not armed", "idle")

    def _label_countdown(self, left_ns: int) -> Label:
        """Return the time until the reset or, if the fault ends early, the time in which an update still counts.

        All wordings have the same number, because a table and a card can show two of them at once.
        If the CRM might still disarm its watchdog, the time is a range, like the one in the headline.
        """
        left = format_seconds_range(left_ns, left_ns + self._slack_ns, "–")
        name = format_node(self._state, self._nodeid)
        if self._early_repair is None:
            wordings = [f"fences {name} in {left}", f"fence in {left}", f"{left} left"]
        elif self._early_repair.lead_ns:
            left = format_seconds(self._early_repair.get_time_to_update_ns(self._now_ns))
            wordings = [f"expires in {left}", f"expiry {left}"]
        else:
            wordings = [f"{name} has {left} left", f"{left} left"]
        return create_label("watchdog_fences", Tone.PROBLEM, *wordings, left, value=left_ns)

    def label_feed(self) -> Label:
        """Return the label for the line from the watchdog to the HA lock, or `NO_LABEL` if the line isn't in use."""
        killed = list_fatal_kills(self._node) or {*self._node.killed_ha_daemons} - {"pve-ha-crm"}
        if killed and self._threat in (None, FenceCause.EXPIRED):
            return _KILL_LABELS[max(killed)]
        is_lrm_paused = "pve-ha-lrm" in list_paused_ha_daemons(self._node, self._now_ns)
        if is_lrm_paused and self._threat in (None, FenceCause.PAUSED):
            return create_label("feed_lrm_paused", Tone.PROBLEM, "✕ the LRM is paused", "✕ LRM paused")
        if self._threat in _FEED_LABELS:
            return _FEED_LABELS[self._threat]
        if self._threat:
            return create_label(
                "feed_waits", Tone.PROBLEM, "▼ waits for a lock renewal", "▼ waits for lock", "▼ needs lock"
            )
        if self._watchdog.state is not WatchdogState.ARMED:
            return NO_LABEL
        return create_label("feed_idle", Tone.LINE, "│")

    def label_lock(self, *, is_countdown_implied: bool) -> Label:
        """Return the label for the node's HA lock, such as "renewed 3 s ago", or `NO_LABEL` if the node is off."""
        if self._node.is_powered_off:
            return NO_LABEL
        if is_lock_renewal_failing(self._node):
            # The Timeline reports a simulated failure only after the LRM's last retry.
            long, short = ("not renewed yet", "late") if self._state.is_simulated else ("renewal failed", "failed")
            return create_label("lock_not_renewed", Tone.PROBLEM, long, "not renewed", short)
        if self._node.ha_lock == "released" and "pve-ha-lrm" in list_fatal_kills(self._node):
            return create_label("lock_free", Tone.PROBLEM, "not renewed")  # The lock remains until it expires.
        if self._node.ha_lock == "released" and (old_lock := self._label_old_lock()):
            return old_lock
        if (
            self._node.ha_lock == "held"
            and self._state.is_from_logs
            and (is_countdown_implied or are_renewals_in_doubt(self._node, self._threat, self._now_ns))
        ):
            return create_label("lock_logged", Tone.TEXT, "might not be renewed", "at risk")
        if self._node.ha_lock != "held" or self._node.ha_lock_renewed_ns < 0:
            return _LOCK_LABELS.get(self._node.ha_lock) or create_not_recorded_label(self._state)
        age_ns = self._now_ns - self._node.ha_lock_renewed_ns
        age = format_seconds(age_ns)
        if is_lock_overdue(self._node, self._threat, self._now_ns):
            wordings = [f"last renewed {age} ago", f"renewed {age} ago", f"{age} old"]
            if not self._threat:  # A stalled renewal might have just completed, but the age counts from its request.
                wordings = wordings[-1:]
            return create_label("lock_overdue", Tone.PROBLEM, *wordings, value=age_ns)
        wordings = [f"renewed {age} ago", f"{age} old"] if age_ns >= SECOND else ["just renewed", "renewed"]
        return create_label("lock_renewed", Tone.FAINT, *wordings, value=age_ns)

    def _label_old_lock(self) -> Label:
        """Return the label for a lock that an earlier LRM has left behind if a guest is waiting, or else `NO_LABEL`."""
        guests = (guest for guest in self._state.guests.values() if guest.home == self._nodeid)
        obstacles = {wait.obstacle for guest in guests if (wait := find_guest_wait(self._state, guest, self._now_ns))}
        if RecoveryObstacle.OWN_LOCK in obstacles:
            wordings = ["waits for the old lock to expire", "old lock must expire", "awaits old lock", "awaits expiry"]
            return create_label("lock_awaited", Tone.TEXT, *wordings, "waiting")
        if obstacles and self._state.is_simulated and is_agent_lock_valid(self._state, self._nodeid, self._now_ns):
            return create_label("lock_remains", Tone.TEXT, "hasn't expired yet", "not expired", "unexpired", "old")
        return NO_LABEL

    def label_client(self) -> LayerLabels:
        """Return the labels for the client that writes to /etc/pve on the node: its status and what it writes."""
        write = self._own_write
        # The result of an earlier write would be taken for that of the latest command.
        if write is None or 0 <= write.finished_ns < self._node.command_started_ns:
            return LayerLabels()
        name, watched = write.path.rpartition("/")[2], self._watched
        line = format_value(watched.select(write.content)) if watched and watched.matches(write.path) else ""
        file = create_label("client_file", Tone.TEXT, *_list_written_wordings(line) if line else (name,))
        if write.finished_ns < 0:
            waited = format_countdown(self._now_ns - write.started_ns)
            wordings = [f"waiting for {waited}", f"waits {waited}", "waits"]
            if not is_client_waiting(self._node, write, self._now_ns):
                wordings = [f"running for {waited}", f"runs {waited}", "runs"]
            elif self._now_ns == write.started_ns:
                wordings = ["calls pmxcfs", "calls"]
            elif (queue := list_waiting_writes(self._state, self._node, self._now_ns))[1:]:
                return LayerLabels(_label_queue(queue, self._now_ns), file._replace(wordings=file.wordings[:2]))
            return LayerLabels(
                create_label("client_waits", Tone.DATA, *wordings, solid=self._stage is WriteStage.CALLED), file
            )
        is_new = self._stage is WriteStage.FINISHED
        if write.failed:
            error = strerror(write.result) if write.result else "aborted"
            return LayerLabels(
                create_label("client_failed", Tone.PROBLEM, f"✕ {error}", "✕ failed", solid=is_new), file
            )
        if creation := _label_creation(write):
            return LayerLabels(creation)
        is_outdated = self._threat or not can_write(self._node, self._now_ns)
        if is_outdated and not is_new:  # A green OK would suggest that another write would succeed too.
            age = format_seconds(self._now_ns - write.finished_ns)
            return LayerLabels(create_label("client_ok", Tone.DIM, f"was OK {age} ago", "was OK"), file)
        took = format_duration(write.finished_ns - write.started_ns)
        wordings = [f"✓ OK after {took}", "✓ OK"]
        if watched and not watched.matches(write.path):  # A bare OK would seem to be about the file below it.
            wordings, file = [f"✓ {name}: OK after {took}", f"✓ {name}", "✓ other file", "✓ other"], NO_LABEL
        return LayerLabels(create_label("client_ok", Tone.SUCCESS, *wordings, solid=is_new), file)

    def label_fuse(self) -> Label:
        """Return the label for the FUSE line, which connects the client and the HA lock to pmxcfs.

        It says whether a call is passing through, waiting, or denied. If the node is off, it is `NO_LABEL`.
        """
        write = self._own_write
        is_writing = write is not None and is_client_waiting(self._node, write, self._now_ns)
        if self._node.is_powered_off:
            return NO_LABEL
        if self._node.is_frozen:  # The clients are frozen too, so they don't wait for pmxcfs.
            return _FUSE
        if self._pmxcfs_stall and self._threat and write is not None and not is_writing:
            return create_label("fuse_waits", Tone.PROBLEM, "▼ HA waits for pmxcfs", "▼ HA waits")
        if self._pmxcfs_stall and (self._threat or is_writing):
            return create_label("fuse_waits", Tone.PROBLEM, "▼ waits for pmxcfs", "▼ waits")
        if self._threat in (FenceCause.NO_QUORUM, FenceCause.NO_COROSYNC, FenceCause.NO_PMXCFS):
            return create_label("fuse_denied", Tone.PROBLEM, "✕ can't write to /etc/pve", "✕ can't write")
        if self._stage is WriteStage.FINISHED:
            return create_label("fuse_reply", Tone.DATA, "▲ FUSE returns the result", "▲ FUSE")
        if is_writing:
            return create_label("fuse_call", Tone.DATA, "▼ FUSE passes the call on", "▼ FUSE")
        return _FUSE

    def label_pmxcfs(self) -> LayerLabels:
        """Return the labels for pmxcfs: its status, the version of its in-memory database, and its latest activity."""
        node = self._node
        if not self._state.is_simulated:
            return self._label_recorded_pmxcfs()
        if not node.pmxcfs_alive:
            tone = Tone.FAINT if node.is_powered_off or node.is_booting or not node.state else Tone.PROBLEM
            return LayerLabels(create_label("pmxcfs_down", tone, "not running", "off"))
        version = f"v{max(node.version, 0)}"
        wordings = [f"memdb {version}", version]
        memdb = create_label("memdb_version", Tone.DIM, *wordings, value=node.version)
        if stall := self._pmxcfs_stall:
            word = "blocked" if stall.is_for_disk else "paused"
            # A slow disk blocks pmxcfs with one request after another, and only the latest wait is known.
            is_slow = self._state.is_simulated and stall.is_for_disk and not self._node.is_disk_hung(self._now_ns)
            wordings = [word] if is_slow else [*self._add_duration(stall.since_ns, word), word]
            wordings[:0] = [f"{text} ago" for text in wordings[:-1] if not stall.is_for_disk]
            blocked = create_label("pmxcfs_blocked", Tone.PROBLEM, *wordings, solid=not stall.is_for_disk)
            blocker = stall.find_blocker("pmxcfs")
            wordings = [f"waits for {blocker}"] if blocker else ["waits for the disk", "waits for disk"]
            cause = create_label("pmxcfs_waits", Tone.PROBLEM, *wordings, "waits")
            return LayerLabels(blocked, self._label_backlog() or memdb, cause if stall.is_for_disk else NO_LABEL)
        if mode := _PMXCFS_LABELS[find_pmxcfs_problem(self._state, node)]:
            return LayerLabels(mode, memdb, mode if mode.kind == "pmxcfs_read_only" else NO_LABEL)
        change = self._applied_change
        if change is None or not self._is_recent(change.applied[self._nodeid]):
            return LayerLabels(NO_LABEL, memdb)
        wordings = [f"✓ applied {change.seq}", "✓ applied"]
        if self._nodeid in change.copied:
            wordings = ["✓ updated by state transfer", "✓ copied"]
        applied = create_label("applied", Tone.SUCCESS, *wordings, value=change.get_version(self._nodeid))
        if self._stage is WriteStage.APPLIED:
            acting = create_label(
                "pmxcfs_applies", Tone.DATA, "applies", solid=True, value=change.get_version(self._nodeid)
            )
            return LayerLabels(acting, memdb._replace(tone=Tone.DATA), applied)
        return LayerLabels(NO_LABEL, memdb, applied)

    def _label_recorded_pmxcfs(self) -> LayerLabels:
        memdb = create_label("memdb", Tone.FAINT, "memdb")
        if "pmxcfs" in self._node.waits:  # A recording shows only long blocks, in which nothing is sent.
            wordings = ["≈ blocked", "blocked"]
            silence = create_label("pmxcfs_silent", Tone.PROBLEM, "sends nothing (inferred)", "≈ sends nothing")
            return LayerLabels(create_label("pmxcfs_blocked", Tone.PROBLEM, *wordings, solid=True), memdb, silence)
        status = read_pmxcfs(self._state, self._node).status
        if status in (Status.NOT_RUNNING, Status.STOPPED, Status.CRASHED) and not self._node.is_powered_off:
            if status is Status.STOPPED and self._node.might_be_stopped:
                return LayerLabels(create_label("pmxcfs_down", Tone.DIM, "stopped", "off"))
            return LayerLabels(create_label("pmxcfs_down", Tone.PROBLEM, "not running", "off"))
        if status is Status.LEFT_GROUP:
            return LayerLabels(create_label("pmxcfs_left", Tone.PROBLEM, "left its CPG group", "left CPG", "left"))
        problem = _PMXCFS_LABELS[find_pmxcfs_problem(self._state, self._node)]
        return LayerLabels(problem or self._label_pmxcfs_finding() or self._label_unheard_pmxcfs(), memdb)

    def _label_unheard_pmxcfs(self) -> Label:
        """Return the label for a pmxcfs that a capture can't show, because its corosync sends nothing."""
        if self._state.is_from_logs or self._node.is_powered_off:
            return NO_LABEL
        is_silent = read_corosync(self._state, self._node, self._now_ns).status in (Status.SILENT, Status.STALLED)
        return create_not_recorded_label(self._state) if is_silent or self._node.state == "DOWN" else NO_LABEL

    def _label_pmxcfs_finding(self) -> Label:
        """Return the label for a pmxcfs finding, only at the time of its event, because its duration is unknown."""
        event = self._state.last_notable_event
        if event is None or (event.node, event.time_ns) != (self._nodeid, self._now_ns):
            return NO_LABEL
        if not isinstance(body := event.body, ProblemReported) or body.lane != "pmxcfs":
            return NO_LABEL
        if body.finding == "pmxcfs_blocked" and self._node.members[1:]:
            return NO_LABEL  # The other members might be just as blocked, but log that at another moment.
        subject = body.subject.removeprefix("{node}").replace("{node}", format_node(self._state, self._nodeid))
        wordings = f"{subject} {body.summary}".strip(), body.summary, "problem"
        return create_label("pmxcfs_reported", Tone.PROBLEM, *wordings)

    def _label_backlog(self) -> Label:
        node = self._node
        if not (count := count_unapplied_changes(self._state, node)):
            return NO_LABEL
        wordings = [f"{format_count(count, 'change')} behind", f"{count} behind", f"v{node.version}"]
        return create_label("memdb_backlog", Tone.TEXT, *wordings, value=count)

    def label_storage(self) -> Label:
        """Return the label for the arrow from pmxcfs to the disk, which is highlighted during a write or a stall.

        For a node that is powered off, this is `NO_LABEL`.
        """
        if "pmxcfs" in list_disk_users(self._node, self._now_ns):
            return create_label("storage_waits", Tone.PROBLEM, "┗━▶", "┗")
        if self._stage in (WriteStage.CACHED, WriteStage.SYNCING):
            return create_label("storage_writes", Tone.DATA, "┗━▶", "┗")
        return NO_LABEL if self._node.is_powered_off else create_label("storage_idle", Tone.FAINT, "╰──", "╰")

    def label_disk(self) -> LayerLabels:
        """Return the labels for the node's disk: its status, config.db, and whether the changes are durable."""
        node, now_ns = self._node, self._now_ns
        file = create_label("database", Tone.DIM if self._state.is_simulated else Tone.FAINT, "config.db")
        if not self._state.is_simulated:
            if node.disk_fault:  # The kernel doesn't say whether config.db is on that disk.
                return LayerLabels(self._label_disk_activity(), NO_LABEL)
            return LayerLabels(NO_LABEL, file, create_not_recorded_label(self._state))
        if list_disk_users(node, now_ns) == ["corosync"]:  # corosync writes no other file.
            file = create_label("ring_id_file", Tone.DIM, "ring ID file", "ring ID")
        if node.is_disk_hung(now_ns):
            # The fault outlasts a power loss, but nothing waits for the disk of a node that is off.
            wordings = [] if node.is_powered_off else self._add_duration(node.disk_hung_since_ns, "hung for", "hung")
            hung = create_label("disk_hung", Tone.PROBLEM, *wordings, "hung", solid=True)
            return LayerLabels(hung, file, create_label("disk_silent", Tone.PROBLEM, "no response"))
        return LayerLabels(self._label_disk_activity(), file, self._label_durability())

    def _label_disk_activity(self) -> Label:
        node = self._node
        if node.disk_fault:
            wordings = [*_DISK_FAULTS.get(node.disk_fault, [node.disk_fault])]
            return create_label("disk_fault", Tone.PROBLEM, *wordings, solid=True, value=node.disk_fault)
        is_cause = bool(self._pmxcfs_stall and self._pmxcfs_stall.is_for_disk)
        if node.fsync_since_ns >= 0:
            wordings = [*self._add_duration(node.fsync_since_ns, "fsync"), "fsync"]
            tone = Tone.PROBLEM if is_cause else Tone.DATA
            return create_label("disk_syncs", tone, *wordings, solid=is_cause or self._stage is WriteStage.SYNCING)
        if self._stage is WriteStage.CACHED:
            return create_label("disk_caches", Tone.DATA, "in page cache", "in cache", "cache", solid=True)
        if self._stage is WriteStage.DURABLE:
            return create_label("disk_flushed", Tone.SUCCESS, "flushed", "✓", solid=True)
        if node.loaded_until_ns > self._now_ns:
            load = "backup" if node.loaded_by == "backup" else "guest I/O"
            tone = Tone.PROBLEM if is_cause else Tone.TEXT
            return create_label("disk_busy", tone, f"busy: {load}", "busy", solid=is_cause)
        return create_label("disk_type", Tone.FAINT, node.disk, node.disk.partition("-")[0], value=node.disk)

    def _label_durability(self) -> Label:
        node, change = self._node, self._applied_change
        if not node.pmxcfs_alive:
            return NO_LABEL
        if change is not None and self._is_recent(change.durable.get(self._nodeid, change.applied[self._nodeid])):
            label = _DURABILITY_LABELS[classify_durability(node, change)]
            wordings = [wording.format(seq=change.seq) for wording in label.wordings]
            return label._replace(wordings=tuple(wordings), value=change.get_version(self._nodeid))
        if count := node.cached_changes:
            changes = format_count(count, "change")
            # The circle is also the mark of the displayed write, which might not be among these changes.
            mark = "○ RAM" if change is not None and self._nodeid not in change.durable else ""
            wordings = [f"{changes} in page cache", f"{changes} in RAM", "changes in RAM", "not flushed", mark]
            if not mark and not has_unflushed_file(self._state, self._nodeid, self._watched):
                others = format_count(count, "other change")
                wordings = [f"{others} in page cache", f"{others} in RAM", "other data in RAM", ""]
            return create_label("page_cache", Tone.FAINT, *wordings)
        return NO_LABEL

    def label_cpg(self) -> Label:
        """Return the label for the line between pmxcfs and corosync (CPG, corosync's group messaging).

        It says whether a change is being queued or delivered, or corosync is waiting. If the node is off, it is
        `NO_LABEL`.
        """
        stall = find_process_stall(self._node, "corosync", self._now_ns)
        if self._node.is_powered_off:
            return NO_LABEL
        if stall and stall.is_for_disk:
            target = stall.find_blocker("corosync") or "the disk"
            return create_label("cpg_waits", Tone.PROBLEM, f"▲ waits for {target}", "▲ waits")
        if self._step and self._stage is WriteStage.DELIVERED:
            seq = self._state.writes[self._step.write].changes[self._step.change].seq
            wordings = [f"▲ CPG delivers message {seq}", f"▲ delivers {seq}", f"▲ {seq}"]
            return create_label("cpg_delivers", Tone.DATA, *wordings, solid=True, value=seq)
        if self._stage is WriteStage.QUEUED:
            wordings = ["▼ CPG queues the change", "▼ CPG queues it", "▼ CPG"]
            return create_label("cpg_queues", Tone.DATA, *wordings, solid=True)
        return _CPG
