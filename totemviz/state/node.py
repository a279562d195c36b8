"""The state of one node at a point in a timeline.

Events that concern only one node are handled here, by methods that are named after the event types.
"""

from __future__ import annotations

from collections.abc import Collection

import msgspec

from totemviz.corosync import effects as corosync
from totemviz.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.state.token import AruReadings
from totemviz.totem import effects as totem
from totemviz.totem import wire
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND

STARTUP_NS, MAX_STARTUP_NS = 5 * SECOND, 10 * SECOND
"""The limits of the time after the start of corosync in which it is normal to be alone and to have no quorum."""

STOPPING = "stopping"
"""The `state_text` of a node whose log shows that its corosync has begun to stop, but not that it has exited."""
REMOVED, LEFT_CLEANLY = "removed", "left cleanly"
"""The `state_text` values of a recorded node that left the membership. A removed node might be down or isolated."""

JOINED_MODES, UNJOINED_MODES = ("START_SYNC", "UPDATE", "SYNCED"), ("START", "LEAVE", "DISCONNECTED")
"""The values of `dcdb_mode` while pmxcfs is in its CPG group, and while it is waiting to join the group."""

HA_DAEMONS = frozenset({"pve-ha-crm", "pve-ha-lrm", "watchdog-mux"})
"""The processes that keep the watchdog of a node from expiring."""

_DISK_FAULT_RANKS = {"slow": 0, "lies": 1, "full": 2, "io_error": 3, "stuck": 4}
"""How severe each disk fault is. A disk keeps all its faults until it is repaired, and the worst one is shown."""


class ProcessWait(msgspec.Struct, frozen=True, gc=False):
    """The wait of a blocked process on a node.

    Attributes:
        since_ns: The virtual time at which the wait began.
        is_for_disk: Whether the process waits for the disk. Otherwise, it is paused.
        thread: The names of all processes that are blocked together because they share a thread.
        reason: Why the process is blocked, such as `paused by SIGSTOP`.
        file: The file that the process is syncing, or "".
        is_frozen: Whether the whole host is paused, including its guests.
        until_ns: The virtual time at which a simulated pause ends, or -1 if it is unknown.
        caller: The process whose request to the disk blocks a shared thread, or "".
        hung_since_ns: The start of a wait for a hung disk that this pause has interrupted, or -1 if there is none.
    """

    since_ns: int
    is_for_disk: bool
    thread: tuple[str, ...]
    reason: str
    file: str = ""
    is_frozen: bool = False
    until_ns: int = -1
    caller: str = ""
    hung_since_ns: int = -1

    def find_blocker(self, process: str) -> str:
        """Return the process that blocks `process` on a shared thread, or "" if `process` made the request."""
        return "" if self.caller == process else self.caller


class NodeSnapshot(msgspec.Struct):
    """The state of one node at a point in a timeline.

    Unless noted otherwise, a time of -1 means that the condition doesn't apply or hasn't happened. Numbers that a
    recording doesn't show are `UNKNOWN`.

    Attributes:
        info: The node's ID, name, and votes.
        token_ms: The token timeout.
        own_timeouts_ms: The node's timeouts if they differ from those of the cluster. Otherwise empty.
        state: A Totem state such as `OPERATIONAL`, or `STARTING`, `DOWN`, or `SILENT`. Empty if unknown.
        state_text: The reason why the node entered its state.
        members: The node IDs in the membership that the node installed last.
        proc: The nodes that this node knew when it last entered gather.
        failed: The nodes that it considered failed at that time.
        aru: The sequence number up to which the node has received all messages.
        seq: The highest sequence number that the node has seen.
        queue: The number of messages that are waiting for the token.
        token_deadline_ns: The time at which the node's token timeout expires.
        queued_packets: The number of packets that are waiting in the socket of a blocked node.
        disk: The name of the disk profile.
        lrm_state: The state of the node's local HA resource manager, or "".
        crm_state: The state of the node's cluster resource manager, such as `master`, or "".
        watchdog: The latest report about the watchdog, or None if there is none. Use `watchdog.read_watchdog`.
        is_watchdog_inferred: Whether that report was inferred from a log message.
        announced_reset_ns: The deadline of the latest countdown that continues even if its cause has gone, or -1.
        overdue_reset_ns: The deadline of the latest update that was reported as overdue, or -1.
        expiry_reason: Why the watchdog has expired: `timeout`, `clock` (a jump), `crash` (of a daemon), or "".
        ha_lock: The state of the node's HA lock: `held`, `lost` (a renewal failed), `expired`, or `released` (also if
            it was never acquired). It is `taken over` if only the master's log shows its end, and empty if unknown.
        clock_ahead_ns: How far the node's wall clock is ahead. Negative if the clock is behind.
        loaded_by: The kind of workload that keeps the disk busy until `loaded_until_ns`.
        only_wal_header_written: Whether the latest disk write was the header of SQLite's write-ahead log.
        has_unsynced_wal: Whether that log has content that is only in the page cache.
        dcdb_mode: The mode of the pmxcfs state machine that replicates /etc/pve, or "". It is `LEFT` if a capture
            or a peer's log shows only that pmxcfs has left its group, and `DISCONNECTED` from the exit of a simulated
            corosync until pmxcfs tries to reconnect.
        quorate: Whether the node has quorum, or None if that is unknown.
        quorum: The number of votes that quorum requires.
        qdevice_vote: The QDevice's latest answer: `granted`, `withheld`, `silent`, or `asked` (no answer for this ring
            yet).
        qdevice_voted_ns: The virtual time of the latest answer, or -1 if there has been none.
        version: The version of /etc/pve in memory.
        committed_version: The version of /etc/pve that pmxcfs has written to config.db, if only in the page cache.
        durable_version: The version of /etc/pve that is safely on disk.
    """

    info: ev.NodeInfo
    token_ms: int
    own_timeouts_ms: dict[str, int] = {}
    timeouts_lowered_ns: int = -1
    old_timers_end_ns: int = -1
    """The virtual time until which a timer that started before the last timeout change can still be running."""
    corosync_alive: bool = False
    corosync_started_ns: int = -1
    min_startup_ns: int = STARTUP_NS
    corosync_resumed_ns: int = -1
    """When a block of corosync last ended. Timers that expired during the block take effect only then."""
    corosync_pause_ns: tuple[int, int] = (-1, -1)
    """When the last completed pause of corosync began and ended. knet doesn't answer pings during a pause.

    Pauses count as one if the links had no time to come up between them.
    """
    pmxcfs_alive: bool = False
    is_pmxcfs_stopping: bool = False
    is_sync_blocked: bool = False
    """Whether pmxcfs began its current resync while that of another member was paused or waited for a hung disk."""
    command_started_ns: int = -1
    """When the user last ran `ha-manager` on this node, or -1. The command's write begins only once it has a lock."""
    has_pmxcfs_traffic: bool = False
    """Whether pmxcfs has sent messages again after an outage, and the node has stayed in sight since then."""
    pmxcfs_exit: str = ""
    """How pmxcfs ended (`killed` or `stopped`), or "" if it is running or hasn't run since the last boot.

    It is `missing` if a log shows only that pmxcfs isn't running.
    """
    state: str = ""
    state_text: str = ""
    state_since_ns: int = 0
    has_outdated_conf: bool = False
    """Whether corosync exited because another node had a newer corosync.conf."""
    has_rejected_conf: bool = False
    """Whether the latest reload of corosync.conf has failed since corosync started."""
    ring_id: totem.RingId | None = None
    members: tuple[int, ...] = ()
    members_ring_id: totem.RingId | None = None
    """The ring ID that belongs to `members`. After a commit, `ring_id` is newer, even if that attempt fails."""
    is_inferred: bool = False
    """Whether a recording shows this node's membership only through other nodes, or only implies that it is down."""
    is_gather_unlogged: bool = False
    """Whether the node's gather state wasn't logged, but is inferred from a long wait for the token."""
    is_leave_assumed: bool = False
    """Whether logs only suggest that the node's last departure was clean."""
    are_members_assumed: bool = False
    """Whether no log line lists the node's membership, so that `members` only has the nodes that the logs mention."""
    is_ring_inherited: bool = False
    """Whether a capture shows the node in its current membership, but doesn't show the node entering it."""
    proc: tuple[int, ...] = ()
    failed: tuple[int, ...] = ()
    answered: frozenset[int] = frozenset()
    """The nodes that have sent a join message with exactly this node's `proc` and `failed` lists."""
    answered_before_join: tuple[int, frozenset[int]] | None = None
    """The ID of the event in which the node last read such a join, and the value that `answered` had before it."""
    added_to_sets: frozenset[int] = frozenset()
    """The nodes that were added to `proc` or `failed` when this node last restarted the gather state."""
    commit_token: wire.CommitToken | None = None
    """The commit token that this node last sent, until the new ring has formed or failed."""
    aru_readings: AruReadings | None = None
    aru: int = ev.UNKNOWN
    seq: int = ev.UNKNOWN
    queue: int = ev.UNKNOWN
    sent_last_visit: int = 0
    """The number of messages that the node sent or resent in its last complete token visit. It is part of the fcc."""
    token_deadline_ns: int = -1
    token_armed_ns: int = -1
    """When the token timer was last started. A running timer keeps its deadline if `token_ms` changes."""
    consensus_deadline_ns: int = -1
    """When the consensus timer of the latest gather state expires, or -1 if that is unknown."""
    hold_deadline_ns: int = -1
    """When the node's latest hold of the token ends."""
    blocked_since_ns: int = -1
    blocked_reason: str = ""
    waits_for_disk: bool = False
    blocked_processes: tuple[str, ...] = ()
    queued_packets: int = 0
    disk: str = ""
    stalled_until_ns: int = -1
    disk_fault: str = ""
    lrm_state: str = ""
    crm_state: str = ""
    crm_since_ns: int = 0
    first_master_ns: int = -1
    """The time at which the node first became the HA master, or -1."""
    watchdog: ev.WatchdogChanged | None = None
    announced_reset_ns: int = -1
    overdue_reset_ns: int = -1
    is_watchdog_inferred: bool = False
    expiry_reason: str = ""
    killed_ha_daemons: tuple[str, ...] = ()
    """The simulated HA daemons that were killed since the last boot, and haven't started again."""
    ha_lock: str = ""
    ha_lock_lost_ns: int = -1
    """When the renewals of the HA lock began to fail, or -1 if the last one succeeded."""
    ha_lock_renewed_ns: int = -1
    """When the node's HA lock was last renewed, or -1 if it has no lock or the lock has expired."""
    lock_timers_ns: dict[str, int] = {}
    """When this node's pmxcfs started the timeout of each HA lock that exists, by name, including `clock_ahead_ns`.

    Copies of the node share this dict, so it is replaced and never changed.
    """
    lock_renewals_ns: dict[str, int] = {}
    """The virtual time of each HA lock's last renewal, if this node has seen one since `lock_timers_restarted_ns`."""
    lock_timers_restarted_ns: int = -1
    ha_offline_since_ns: int = -1
    """When the HA master noticed that the node is offline, or -1 if it considers the node to be online."""
    ha_last_seen_ns: int = -1
    """When the HA master last saw a missing node online, which began the fence delay, or -1 if that isn't known."""
    is_added: bool = False
    """Whether the node was added during the run. A simulation doesn't write such a node to corosync.conf."""
    is_in_ha_maintenance: bool = False
    """Whether the HA master lists the node as in maintenance mode, which it keeps doing if the node fails."""
    fence_requested_by: int = 0
    """The ID of the simulated HA master that has put the node into the `fence` state, or 0 in any other state."""
    fenced_ns: int = -1
    clock_ahead_ns: int = 0
    clock_jumped_ns: int = -1
    """When the clock was last set forward, or -1 if it never was."""
    clock_set_back_ns: int = -1
    """When the clock was last set back, or -1 if it never was."""
    clock_catches_up_ns: int = -1
    """When a clock that was set back shows the earlier time again. Until then, the HA daemons might sleep."""
    loaded_until_ns: int = -1
    loaded_by: str = ""
    fsync_since_ns: int = -1
    fsync_file: str = ""
    last_fsync_ns: int = -1
    fsync_count: int = 0
    only_wal_header_written: bool = False
    has_unsynced_wal: bool = False
    wal_bytes: int = 0
    """How much of the write-ahead log is in use. A checkpoint empties the log."""
    dcdb_mode_since_ns: int = -1
    dcdb_mode: str = ""
    has_joined_group: bool = False
    """Whether the current pmxcfs process has ever been a member of its CPG group."""
    quorum_ring_id: totem.RingId | None = None
    """The ID of the membership for which the node last calculated quorum."""
    counted_members: tuple[int, ...] = ()
    """The IDs of the nodes whose votes are included in `votes`."""
    logged_ring_id: totem.RingId | None = None
    """The last ring that the node's own log shows it installing."""
    repeat_interval_ns: int = 0
    """The time between the last two logged memberships if they had the same members, and otherwise 0."""
    unconfirmed_membership: totem.MembershipInstalled | None = None
    """A logged membership that interrupted a sync. Only its own sync proves that the other members installed it."""
    synced_ring_id: totem.RingId | None = None
    """In a recording, the last ring for which the node logged that its services had synchronized."""
    quorate: bool | None = None
    is_quorum_inferred: bool = False
    """Whether a recording only implies the node's latest change of quorum."""
    was_isolated: bool = False
    """Whether the node's latest long silence in a capture was an isolation."""
    reported_quorate: bool | None = None
    """In a recording, the node's own latest report, which applies again if it logs a membership but no other report."""
    votes: int = ev.UNKNOWN
    expected_votes: int = ev.UNKNOWN
    quorum: int = ev.UNKNOWN
    qdevice_vote: str = ""
    qdevice_votes: int = 0
    """The number of votes that the node currently gets from the QDevice."""
    qdevice_voted_ns: int = -1
    version: int = ev.UNKNOWN
    committed_version: int = ev.UNKNOWN
    durable_version: int = ev.UNKNOWN
    cached_changes: int = 0
    """Number of changes to config.db that are only in the page cache."""
    disk_hung_since_ns: int = -1
    """When the disk last stopped responding, or -1 if it never has."""
    waits: dict[str, ProcessWait] = {}
    """The blocked processes, by name. Copies of the node share this dict, so it is replaced and never changed."""
    is_powered_off: bool = False
    is_boot_stalled: bool = False
    is_booting: bool = False
    """Whether the simulated node has been started, and is about to start corosync."""
    restarting: dict[str, int] = {}
    """The downtime in nanoseconds of each simulated service that was asked to restart and hasn't started yet."""
    starts_ns: dict[str, int] = {}
    """When each of these services starts, if it has already exited. Copies of the node share both dicts."""
    shutdown_since_ns: int = -1
    """When the simulated node began the clean shutdown that is in progress, or -1."""
    retransmit_logged_ns: int = -1
    """The virtual time of the latest retransmit list in the node's log, or -1 if there is none."""
    corosync_finding: str = ""
    """The latest of the `RUNNING_COROSYNC_FINDINGS` that the node's current corosync process has logged, if any."""
    is_stop_logged: bool = False
    """Whether a log shows a planned stop of the node or its corosync, and the node hasn't come back since."""
    is_rebooting: bool = False
    """Whether the simulated node was fenced or has shut down, and is going to boot again automatically."""
    booted_ns: int = -1
    doubtful_silence: ev.NodeSilent | None = None
    """The value of `silence` when a failed NIC came back or the log was interrupted. It might have ended since."""
    unseen_absence: tuple[str, int, ev.NodeSilent | None] | None = None
    """The `state_text`, `state_since_ns`, and `silence` of an absent node, while no log would show its return."""
    failed_nics: dict[str, str] = {}
    """The NICs that are `down` or `hung`, by name. Copies of the node share this dict too."""
    vanished_ns: int = -1
    """When a capture last lost sight of the node while it had no quorum, or -1. Use `has_vanished`."""
    silence: ev.NodeSilent | None = None
    """In a recording, the latest period in which the node wasn't heard. Use `get_silence`."""
    suspicion: ev.NodeSilent | None = None
    """In a recording, the latest token delay that this node might have caused. Use `is_suspected`."""
    last_token: totem.TokenReceived | totem.TokenPassed | None = None
    """The token as this node last received or passed it in its current membership, at `last_token_ns`."""
    last_token_ns: int = -1
    hold_ended_ns: int = -1
    """When the node last sent on a token that it had been holding, or -1."""

    @property
    def ring_members(self) -> tuple[int, ...]:
        """The node IDs in the node's ring. In the commit and recovery states, these are the members of the new ring.

        The result is empty in the gather state, and if corosync isn't running or its state is unknown.
        """
        if self.state in ("COMMIT", "RECOVERY"):
            return tuple(nodeid for nodeid in self.proc if nodeid not in self.failed)
        return self.members if self.state == "OPERATIONAL" else ()

    @property
    def might_be_stopped(self) -> bool:
        """Whether corosync isn't running, or a recording shows a stop or a boot, but no later start of corosync."""
        is_stopped = self.state == "DOWN" or self.state_text == LEFT_CLEANLY
        is_stopped |= self.is_stop_logged and not self.is_shutting_down
        return is_stopped or (not self.state and self.booted_ns > self.corosync_started_ns)

    @property
    def is_fenced(self) -> bool:
        """Whether the node is down because its watchdog reset it."""
        return self.state == "DOWN" and self.fenced_ns >= self.state_since_ns

    @property
    def is_returning(self) -> bool:
        """Whether corosync isn't running, but will start automatically."""
        return (self.is_rebooting or self.is_booting) and not self.is_boot_stalled

    @property
    def is_blocked(self) -> bool:
        """Whether a process on the node is blocked. A node that is down doesn't count as blocked."""
        return self.blocked_since_ns >= 0 and self.state != "DOWN"

    @property
    def is_quorum_known(self) -> bool:
        """Whether `quorate` is known and still applies. It doesn't apply to a recorded node that might be down."""
        return self.quorate is not None and (self.state != "SILENT" or self.state_text == "cut off")

    @property
    def is_frozen(self) -> bool:
        """Whether the whole host is paused, including its guests."""
        return bool(self.waits) and any(wait.is_frozen for wait in self.waits.values())

    @property
    def pause_end_ns(self) -> int:
        """The time at which all paused processes resume, or -1 if none is paused or there is no single known time."""
        ends_ns = {wait.until_ns for wait in self.waits.values() if not wait.is_for_disk}
        return ends_ns.pop() if len(ends_ns) == 1 else -1

    def thaw(self) -> None:
        """Record that the host is no longer frozen. Each of its processes reports separately that it has resumed."""
        self.waits = {process: msgspec.structs.replace(wait, is_frozen=False) for process, wait in self.waits.items()}

    def schedule_pause_end(self, processes: Collection[str], until_ns: int) -> None:
        """Extend the pause of each paused process in `processes` until at least the virtual time `until_ns`."""
        self.waits = self.waits | {
            process: msgspec.structs.replace(wait, until_ns=max(wait.until_ns, until_ns))
            for process, wait in self.waits.items()
            if process in processes and not wait.is_for_disk
        }

    def schedule_start(self, process: str, now_ns: int) -> None:
        """Record when a service that is down at the virtual time `now_ns` starts again, if it was asked to restart."""
        if process in self.restarting:
            start_ns = now_ns + self.restarting[process]
            self.starts_ns = self.starts_ns | {process: min(start_ns, self.starts_ns.get(process, start_ns))}

    @property
    def ha_lock_name(self) -> str:
        """The name of the node's HA lock in /etc/pve/priv/lock."""
        return f"ha_agent_{self.info.name}_lock"

    @property
    def is_watchdog_broken(self) -> bool:
        """Whether the watchdog can't reset the node. It stays broken after a reboot."""
        return self.watchdog is not None and self.watchdog.state == "broken"

    @property
    def startup_end_ns(self) -> int:
        """When the normal startup of corosync ends. A large cluster can need one token timeout to form."""
        needed_ns = self.token_ms * MS + SECOND
        startup_ns = self.min_startup_ns if needed_ns <= self.min_startup_ns else min(needed_ns, MAX_STARTUP_NS)
        return self.corosync_started_ns + startup_ns

    def is_starting(self, now_ns: int) -> bool:
        """Return whether corosync is running, and is still in its normal startup at the virtual time `now_ns`."""
        is_recent = self.corosync_started_ns >= 0 and now_ns - self.corosync_started_ns < MAX_STARTUP_NS
        return self.corosync_alive and is_recent and now_ns < self.startup_end_ns

    @property
    def is_shutting_down(self) -> bool:
        """Whether the node has begun a clean shutdown, and still has power."""
        return self.shutdown_since_ns >= 0

    @property
    def is_missed_by_ha(self) -> bool:
        """Whether only the HA master's log shows that the node is missing, so that corosync might still be running."""
        return self.state == "SILENT" and self.state_text == "missed"

    @property
    def has_vanished(self) -> bool:
        """Whether a capture last showed the node without quorum, and nothing has been known about it since."""
        return not self.state and self.vanished_ns == self.state_since_ns >= 0

    def is_suspected(self, now_ns: int) -> bool:
        """Return whether the token might be stuck at this node, whose state hasn't changed since the delay began."""
        wait = self.suspicion
        return wait is not None and wait.is_ongoing_at(now_ns) and self.state_since_ns <= wait.since_ns

    def get_silence(self, now_ns: int) -> str:
        """Return the `silence_kind` if a recording doesn't hear the node at the virtual time `now_ns`, or else ""."""
        return self.silence.silence_kind if self.silence is not None and self.silence.is_ongoing_at(now_ns) else ""

    def is_silent(self, now_ns: int) -> bool:
        """Return whether a recording doesn't hear the node, for a reason other than isolation."""
        return self.get_silence(now_ns) not in ("", "cut off")

    @property
    def hears_no_peers(self) -> bool:
        """Whether the latest silence could be either the node's isolation or the failure of all of its peers."""
        return self.silence is not None and self.silence.is_one_sided

    def get_split_group(self, now_ns: int) -> tuple[int, ...]:
        """Return the node IDs of this node's partition if a recording shows it split off with others, otherwise ()."""
        return (
            self.silence.nodes
            if self.silence and self.silence.nodes[1:] and self.get_silence(now_ns) == "cut off"
            else ()
        )

    def is_disk_hung(self, now_ns: int) -> bool:
        """Return whether the node's disk is stuck, or is in a stall that lasts beyond the virtual time `now_ns`."""
        return self.disk_fault == "stuck" or self.stalled_until_ns > now_ns

    def has_disk_fault(self, now_ns: int) -> bool:
        """Return whether the node's disk is faulty or stalled at the virtual time `now_ns`."""
        return bool(self.disk_fault) or self.is_disk_hung(now_ns)

    def on_process_started(self, event: ev.Event, body: ev.ProcessStarted) -> None:
        """Record that the node is powered on and, if the process is corosync or pmxcfs, that it is running."""
        self.is_powered_off = False
        self.restarting = {name: downtime_ns for name, downtime_ns in self.restarting.items() if name != body.process}
        self.starts_ns = {name: start_ns for name, start_ns in self.starts_ns.items() if name != body.process}
        self.killed_ha_daemons = tuple(name for name in self.killed_ha_daemons if name != body.process)
        if body.process == "pmxcfs":
            self.pmxcfs_alive, self.pmxcfs_exit, self.dcdb_mode, self.has_joined_group = True, "", "", False
            self.is_pmxcfs_stopping = False
        elif body.process == "corosync":
            self.corosync_alive, self.corosync_started_ns, self.is_booting = True, event.time_ns, False
            self.silence = self.silence if self.get_silence(event.time_ns) == "cut off" else None
            self.state, self.state_text, self.state_since_ns = "STARTING", "links are coming up", event.time_ns
            self.has_rejected_conf = False

    def on_config_reloaded(self, event: ev.Event, body: corosync.ConfigReloaded) -> None:
        """Record whether corosync has rejected corosync.conf."""
        self.has_rejected_conf = bool(body.problem)

    def on_boot_stalled(self, event: ev.Event, body: ev.BootStalled) -> None:
        """Record that the node waits for its system disk before it can boot."""
        self.is_boot_stalled = True

    def on_nic_changed(self, event: ev.Event, body: ev.NicChanged) -> None:
        """Record that a NIC has failed, or works again."""
        if self.failed_nics and body.change == "up":
            self.doubtful_silence = self.silence
        nics = self.failed_nics | {body.interface: body.change}
        self.failed_nics = {name: change for name, change in nics.items() if change != "up"}

    def mark_corosync_down(self, event: ev.Event, reason: str) -> None:
        """Record that corosync exited or was killed in `event`, and clear the node's membership and quorum.

        `reason`, such as `killed`, becomes the node's `state_text`.
        """
        self.corosync_alive, self.is_inferred = False, event.inferred
        self.schedule_start("corosync", event.time_ns)
        self.state, self.state_text, self.state_since_ns = "DOWN", reason, event.time_ns
        self.commit_token = self.aru_readings = None
        self.token_deadline_ns = -1
        self.members = ()
        self.queue = ev.UNKNOWN
        self.ring_id = self.quorum_ring_id = self.quorate = None
        self.qdevice_vote, self.qdevice_votes = "", 0

    def forget_token(self) -> None:
        """Forget when the node last had the token and what it had received, because a recording no longer shows it."""
        self.last_token, self.aru_readings, self.token_deadline_ns = None, None, -1
        self.seq = self.aru = ev.UNKNOWN

    def forget_waits(self) -> None:
        """Forget which processes are blocked, because a recording no longer shows it."""
        self.waits, self.blocked_since_ns, self.blocked_reason, self.blocked_processes = {}, -1, "", ()

    def on_pmxcfs_exited(self, event: ev.Event, body: pmxcfs.PmxcfsExited | ev.ProcessKilled) -> None:
        """Record that pmxcfs is no longer running, and whether it stopped cleanly."""
        self.pmxcfs_alive = False
        self.schedule_start("pmxcfs", event.time_ns)
        self.pmxcfs_exit = "killed" if isinstance(body, ev.ProcessKilled) else "crashed" if body.signal else "stopped"
        self.dcdb_mode = ""

    def on_process_blocked(self, event: ev.Event, body: ev.ProcessBlocked) -> None:
        """Record which processes are blocked, since when, and whether they wait for the disk."""
        file = self.fsync_file if body.disk and self.fsync_since_ns == event.time_ns else ""
        wait = ProcessWait(
            event.time_ns, bool(body.disk), body.processes, body.reason, file, body.is_frozen, caller=body.caller
        )
        if (earlier := self.waits.get(body.processes[0])) is not None and self.is_disk_hung(event.time_ns):
            if earlier.is_for_disk and not wait.is_for_disk:
                wait = msgspec.structs.replace(wait, hung_since_ns=earlier.since_ns)
            elif wait.is_for_disk and earlier.hung_since_ns >= 0:  # The wait continues after the pause.
                wait = msgspec.structs.replace(wait, since_ns=earlier.hung_since_ns)
        if "corosync" in body.processes and "corosync" not in self.waits:
            self.queued_packets = 0  # The end of a very short wait has no event.
        # A process that is already paused keeps the start time of the earlier pause.
        pauses = {process: old for process, old in self.waits.items() if not (old.is_for_disk or wait.is_for_disk)}
        self.waits = self.waits | dict.fromkeys(body.processes, wait) | pauses
        if not HA_DAEMONS.intersection(body.processes):  # A blocked corosync matters most, because it stops the token.
            self._set_current_wait(self.waits.get("corosync", wait))

    def _set_current_wait(self, wait: ProcessWait) -> None:
        self.blocked_since_ns, self.blocked_reason = wait.since_ns, wait.reason
        self.waits_for_disk, self.blocked_processes = wait.is_for_disk, wait.thread

    def on_process_resumed(self, event: ev.Event, body: ev.ProcessResumed | ev.ProcessKilled) -> None:
        """Record that processes are no longer blocked, because they resumed or were killed.

        The node stays blocked if corosync or pmxcfs is still waiting on a thread of its own.
        """
        resumed = body.processes if isinstance(body, ev.ProcessResumed) else (body.process,)
        if "corosync" in resumed:
            self.corosync_resumed_ns = event.time_ns
            if (pause := self.waits.get("corosync")) is not None and not pause.is_for_disk:
                began_ns, ended_ns = self.corosync_pause_ns
                is_continued = ended_ns >= 0 and pause.since_ns < ended_ns + STARTUP_NS
                self.corosync_pause_ns = began_ns if is_continued else pause.since_ns, event.time_ns
        self.waits = {process: wait for process, wait in self.waits.items() if process not in resumed}
        self.blocked_since_ns, self.blocked_reason, self.blocked_processes = -1, "", ()
        for daemon in ("pmxcfs", "corosync"):
            if (wait := self.waits.get(daemon)) is not None and set(wait.thread).isdisjoint(resumed):
                self._set_current_wait(wait)
        if "corosync" not in self.blocked_processes:
            self.queued_packets = 0

    def on_qdevice_vote_requested(self, event: ev.Event, body: corosync.QdeviceVoteRequested) -> None:
        """Record that the node has asked the QDevice for its vote and is waiting for the answer."""
        self.qdevice_vote = "asked"

    def on_clock_set(self, event: ev.Event, body: ev.ClockSet) -> None:
        """Record how far the node's wall clock is now ahead or behind."""
        step_ns = body.ahead_ns - self.clock_ahead_ns
        self.clock_catches_up_ns = max(self.clock_catches_up_ns, event.time_ns) - step_ns
        self.clock_jumped_ns = event.time_ns if step_ns > 0 else self.clock_jumped_ns
        self.clock_set_back_ns = event.time_ns if step_ns < 0 else self.clock_set_back_ns
        self.clock_ahead_ns = body.ahead_ns

    def has_quorum_without(self, nodeid: int) -> bool:
        """Return whether the node is in a quorate membership that doesn't include the node with the ID `nodeid`."""
        return bool(self.quorate and self.state == "OPERATIONAL" and self.members) and nodeid not in self.members

    def has_clock_jumped(self, now_ns: int) -> bool:
        """Return whether the clock was set forward within the watchdog's timeout before the virtual time `now_ns`."""
        return self.clock_jumped_ns >= max(0, now_ns - CLIENT_TIMEOUT_S * SECOND)

    # Disk

    def on_fsync_started(self, event: ev.Event, body: ev.FsyncStarted) -> None:
        """Record the start time of an fsync, and count it."""
        self.fsync_since_ns, self.fsync_file = event.time_ns, body.file
        self.fsync_count += 1

    def on_disk_io(self, event: ev.Event, body: pmxcfs.DiskIo) -> None:
        """Set `only_wal_header_written` to whether a disk write was only the header of a new write-ahead log.

        SQLite syncs the header before it writes the first change (`wal.c`), so that sync makes no change durable.
        """
        self.only_wal_header_written = body.offset == 0 and body.file.endswith("-wal")
        self.has_unsynced_wal |= body.op == "write" and body.offset > 0 and body.file.endswith("-wal")
        if body.file.endswith("-wal") and body.op != "sync":
            self.wal_bytes = body.offset + body.length

    def on_disk_changed(self, event: ev.Event, body: ev.DiskChanged) -> None:
        """Record the disk's profile, and until when the disk is stalled."""
        if body.stall_ns and not self.is_disk_hung(event.time_ns):
            self.disk_hung_since_ns = event.time_ns
        if body.profile != self.disk:
            self.last_fsync_ns = -1
        self.disk = body.profile
        if body.stall_ns:  # Another profile doesn't end a stall.
            self.stalled_until_ns = event.time_ns + body.stall_ns

    def on_disk_load_started(self, event: ev.Event, body: ev.DiskLoadStarted) -> None:
        """Record the kind of workload that keeps the disk busy, and when it ends."""
        self.loaded_until_ns, self.loaded_by = event.time_ns + body.duration_ns, body.kind

    def on_disk_faulted(self, event: ev.Event, body: ev.DiskFaulted) -> None:
        """Record the disk's worst fault and, if the disk is stuck, the time at which it stopped responding."""
        if body.fault == "stuck" and not self.is_disk_hung(event.time_ns):
            self.disk_hung_since_ns = event.time_ns
        if _DISK_FAULT_RANKS.get(body.fault, 0) >= _DISK_FAULT_RANKS.get(self.disk_fault, 0):
            self.disk_fault = body.fault

    def on_disk_repaired(self, event: ev.Event, body: ev.DiskRepaired) -> None:
        """Clear the disk's fault and any stall."""
        self.disk_fault, self.stalled_until_ns = "", -1

    # High availability

    def on_watchdog_fed(self, event: ev.Event, body: ev.WatchdogFed) -> None:
        """Record that the node's local HA resource manager (LRM) has renewed its HA lock."""
        self.ha_lock, self.ha_lock_renewed_ns = "held", self._get_lock_renewal_ns(event)

    def _get_lock_renewal_ns(self, report: ev.Event) -> int:
        """Return when pmxcfs applied the renewal that the LRM reports. A hung disk can delay that report."""
        return self.lock_renewals_ns.get(self.ha_lock_name, report.time_ns)

    def on_watchdog_changed(self, event: ev.Event, body: ev.WatchdogChanged) -> None:
        """Record the new state and deadline of the watchdog."""
        self.watchdog, self.is_watchdog_inferred = body, event.inferred
        if body.state != "expired":
            self.expiry_reason = ""

    def on_token_released(self, event: ev.Event, body: totem.TokenReleased) -> None:
        """Record the end of a hold. Resending a lost token doesn't count."""
        if event.inferred and self.last_token is not None and body.token_seq < self.last_token.token_seq:
            self.token_deadline_ns = -1  # The newer token was captured, but knet must have discarded it.
        is_holding = self.hold_deadline_ns >= 0 and self.hold_ended_ns < self.last_token_ns
        if is_holding and body.reason != totem.RETRANSMIT_TIMEOUT:
            self.hold_ended_ns = event.time_ns

    def on_ha_lock_changed(self, event: ev.Event, body: ev.HaLockChanged) -> None:
        """Record that the LRM has acquired, lost, or given up its HA lock."""
        if (body.state, self.ha_lock) != ("lost", "lost"):
            self.ha_lock_lost_ns = event.time_ns if body.state == "lost" else -1
        self.ha_lock = "held" if body.state == "regained" else body.state
        if self.ha_lock == "held" and self.pmxcfs_exit == "missing":  # The logs might omit the start of pmxcfs.
            self.pmxcfs_exit = ""
        if body.state == "regained" and self.is_watchdog_inferred:
            self.watchdog = self.watchdog or ev.WatchdogChanged("armed")
        elif body.state == "held":
            self.ha_lock_renewed_ns = self._get_lock_renewal_ns(event)
        elif body.state == "lost" and self.is_watchdog_inferred and self.watchdog and self.watchdog.reset_ns < 0:
            self.watchdog = None  # The updates have stopped, but the log doesn't show since when.

    # Quorum and pmxcfs

    def on_quorum_changed(self, event: ev.Event, body: corosync.QuorumChanged) -> None:
        """Record the node's quorum status and vote counts, as reported by votequorum."""
        self.quorate, self.is_quorum_inferred = body.quorate, event.inferred and not body.is_undated
        self.quorum_ring_id, self.counted_members = body.ring_id, body.members
        self.votes = body.votes
        self.expected_votes = body.expected_votes
        self.quorum = body.quorum

    def on_votes_changed(self, event: ev.Event, body: corosync.VotesChanged) -> None:
        """Record the node's own votes and its vote counts."""
        self.info = msgspec.structs.replace(self.info, votes=body.own_votes)
        self.votes, self.expected_votes, self.quorum = body.votes, body.expected_votes, body.quorum

    @property
    def replicates_files(self) -> bool:
        """Whether pmxcfs is in its CPG group, so that it gets the changes to /etc/pve."""
        return self.corosync_alive and self.dcdb_mode in JOINED_MODES

    @property
    def is_pmxcfs_disconnected(self) -> bool:
        """Whether pmxcfs has dropped out of its CPG group, although corosync is running."""
        return self.dcdb_mode in UNJOINED_MODES and self.has_joined_group and self.corosync_alive

    def on_pmxcfs_group_changed(self, event: ev.Event, body: ev.PmxcfsGroupChanged) -> None:
        """Record whether pmxcfs is outside its group. A failure that its own log reports is more specific."""
        self.has_pmxcfs_traffic = body.is_member
        if self.dcdb_mode == "LEFT" or not (body.is_member or self.dcdb_mode == "ERROR"):
            self.dcdb_mode = "" if body.is_member else "LEFT"

    def on_dfsm_mode_changed(self, event: ev.Event, body: pmxcfs.DfsmModeChanged) -> None:
        """Set `dcdb_mode` if the event is about the pmxcfs state machine that replicates /etc/pve. Ignore others."""
        is_outdated = self.dcdb_mode == "DISCONNECTED" and body.mode in JOINED_MODES  # pmxcfs was blocked until now.
        if body.machine == "dcdb" and not is_outdated:
            self.has_pmxcfs_traffic |= self.has_joined_group and body.mode == "START" and not self.pmxcfs_alive
            self.dcdb_mode, self.dcdb_mode_since_ns = body.mode, event.time_ns
            self.has_joined_group |= body.mode != "START"
