"""One node as it is known at some event: the part of a ``ClusterView`` (``view``) that belongs to it alone.

What happens on a node and concerns no other is taken here, by the method with the name of the event's kind.
"""

from __future__ import annotations

import msgspec

from totemviz.corosync import effects as corosync
from totemviz.ha.daemon import WATCHDOG_CLOSED
from totemviz.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.totem import effects as totem
from totemviz.trace import events as ev
from totemviz.units import SECOND

EXPIRED_NS = (CLIENT_TIMEOUT_S + 1) * SECOND
"""So long watchdog-mux lets a client be silent."""

AT_REST = ("stopped", "request_stop")
"""The states of a guest that somebody wants off; whatever becomes of its node or of HA, ``STILL_OFF``, it stays so."""

STILL_OFF = ("fence", "recovery", "freeze", "ignored")


class NodeView(msgspec.Struct):
    """One node as known at the cursor. ``own_timeouts_ms``: where they are not those of all nodes, else empty."""

    info: ev.NodeInfo
    token_ms: int
    own_timeouts_ms: dict[str, int] = {}
    corosync_alive: bool = False
    pmxcfs_alive: bool = False
    state: str = ""
    state_text: str = ""
    state_since_ns: int = 0
    old_conf: bool = False
    """Its corosync ended itself, as the others have a newer corosync.conf."""
    ring_id: totem.RingId | None = None
    members: tuple[int, ...] = ()
    is_hearsay: bool = False
    """Whether a recording has its ring from others alone."""
    proc: tuple[int, ...] = ()
    failed: tuple[int, ...] = ()
    answered: frozenset[int] = frozenset()
    """When it last looked for members: whom it knew, on whom it gave up, and who has sent it exactly these lists."""
    aru: int = ev.UNKNOWN
    seq: int = ev.UNKNOWN
    queue: int = ev.UNKNOWN
    token_deadline_ns: int = -1
    blocked_since_ns: int = -1
    blocked_why: str = ""
    waits_for_disk: bool = False
    blocked_processes: tuple[str, ...] = ()
    waiting: int = 0
    disk: str = ""
    stalled_until_ns: int = -1
    disk_trouble: str = ""
    lrm_state: str = ""
    crm_state: str = ""
    crm_since_ns: int = 0
    watchdog_fed_ns: int = -1
    watchdog_broken: bool = False
    reset_is_certain: bool = False
    """Nobody can feed it any more: the node is reset in ten seconds, whatever happens."""
    ha_lock_ns: int = -1
    """When its HA lock was last renewed; -1 while there is none, and once it was found too old."""
    locks_since_ns: int = -1
    """Since when its pmxcfs has counted the age of all locks: its start, or when it took another's tree."""
    fenced_ns: int = -1
    clock_ahead_ns: int = 0
    fed_ahead_ns: int = 0
    loaded_until_ns: int = -1
    loaded_by: str = ""
    fsync_since_ns: int = -1
    last_fsync_ns: int = -1
    fsyncs: int = 0
    only_head_written: bool = False
    dcdb_mode: str = ""
    counted_in: totem.RingId | None = None
    """The ring in which its votes were counted last."""
    quorate: bool | None = None
    votes: int = ev.UNKNOWN
    expected_votes: int = ev.UNKNOWN
    quorum: int = ev.UNKNOWN
    device_vote: str = ""
    device_votes: int = 0
    """What it heard last from the quorum device, and how many votes it has of it: granted, withheld, silent; asked:
    nothing yet of its ring."""
    version: int = ev.UNKNOWN
    durable_version: int = ev.UNKNOWN

    @property
    def ring_members(self) -> tuple[int, ...]:
        """Who is in the node's ring, or will be in the one that is being made; nobody while it looks for members."""
        if self.state in ("COMMIT", "RECOVERY"):
            return tuple(nodeid for nodeid in self.proc if nodeid not in self.failed)
        return self.members if self.state == "OPERATIONAL" else ()

    @property
    def is_reset(self) -> bool:
        """Whether it is down because its watchdog has reset it; then it boots by itself."""
        return self.state == "DOWN" and self.fenced_ns >= self.state_since_ns

    @property
    def is_blocked(self) -> bool:
        """Whether a thread of the host does nothing at the moment (a dead node is not blocked, it is dead)."""
        return self.blocked_since_ns >= 0 and self.state != "DOWN"

    def disk_hangs(self, now_ns: int) -> bool:
        """Whether the node's disk answers nothing now."""
        return self.disk_trouble == "stuck" or self.stalled_until_ns > now_ns

    def process_started(self, event: ev.Event, body: ev.ProcessStarted) -> None:
        if body.process == "pmxcfs":
            self.pmxcfs_alive = True
        elif body.process == "corosync":
            self.corosync_alive = True
            self.state, self.state_text, self.state_since_ns = "STARTING", "links are coming up", event.time_ns

    def corosync_gone(self, event: ev.Event, why: str) -> None:
        """It was killed, or has ended: ``why``."""
        self.corosync_alive = False
        self.state, self.state_text, self.state_since_ns = "DOWN", why, event.time_ns
        self.token_deadline_ns = -1
        self.members = ()
        self.ring_id = self.counted_in = self.quorate = None
        self.device_vote, self.device_votes = "", 0

    def pmxcfs_exited(self, event: ev.Event, body: object) -> None:
        self.pmxcfs_alive = False
        self.dcdb_mode = ""

    def process_blocked(self, event: ev.Event, body: ev.ProcessBlocked) -> None:
        self.blocked_since_ns = event.time_ns
        self.blocked_why = body.why
        self.waits_for_disk = bool(body.disk)
        self.blocked_processes = body.processes

    def process_resumed(self, event: ev.Event, body: object) -> None:
        self.blocked_since_ns = -1
        self.blocked_why, self.blocked_processes, self.waiting = "", (), 0

    def device_asked(self, event: ev.Event, body: corosync.DeviceAsked) -> None:
        self.device_vote = "asked"

    def device_voted(self, event: ev.Event, body: ev.DeviceVoted) -> None:
        if self.votes != ev.UNKNOWN:
            self.votes += body.votes - self.device_votes  # votequorum speaks up only if that changes the quorum
        self.device_vote, self.device_votes = body.vote, body.votes

    def clock_set(self, event: ev.Event, body: ev.ClockSet) -> None:
        self.clock_ahead_ns = body.ahead_ns

    # its disk

    def fsync_started(self, event: ev.Event, body: ev.FsyncStarted) -> None:
        self.fsync_since_ns = event.time_ns
        self.fsyncs += 1

    def disk_io(self, event: ev.Event, body: pmxcfs.DiskIo) -> None:
        """SQLite syncs the head of a new journal before it writes the first change into it (sqlite3: wal.c)."""
        self.only_head_written = body.offset == 0 and body.file.endswith("-wal")

    def disk_changed(self, event: ev.Event, body: ev.DiskChanged) -> None:
        self.disk = body.profile
        self.stalled_until_ns = event.time_ns + body.stall_ns if body.stall_ns else -1

    def disk_loaded(self, event: ev.Event, body: ev.DiskLoaded) -> None:
        self.loaded_until_ns, self.loaded_by = event.time_ns + body.duration_ns, body.kind

    def disk_faulted(self, event: ev.Event, body: ev.DiskFaulted) -> None:
        self.disk_trouble = body.fault

    def disk_mended(self, event: ev.Event, body: ev.DiskMended) -> None:
        self.disk_trouble, self.stalled_until_ns = "", -1

    # high availability

    def lrm_state_changed(self, event: ev.Event, body: ev.LrmStateChanged) -> None:
        self.lrm_state = body.new

    def log(self, event: ev.Event, body: totem.Log) -> None:
        """Whoever gives back lock and watchdog in order is not reset: no event but this line tells of it."""
        if body.subsystem == "pve-ha-lrm" and body.text == WATCHDOG_CLOSED:
            self.watchdog_fed_ns = self.ha_lock_ns = -1

    def watchdog_fed(self, event: ev.Event, body: ev.WatchdogFed) -> None:
        self.watchdog_fed_ns = self.ha_lock_ns = event.time_ns
        self.fed_ahead_ns = self.clock_ahead_ns
        self.reset_is_certain = False

    def watchdog_expired(self, event: ev.Event, body: ev.WatchdogExpired) -> None:
        """From now on the countdown is the device's, also where the HA manager was killed."""
        self.watchdog_fed_ns, self.reset_is_certain = event.time_ns - EXPIRED_NS, True
        self.fed_ahead_ns = self.clock_ahead_ns

    # above the ring

    def quorum_changed(self, event: ev.Event, body: corosync.QuorumChanged) -> None:
        self.quorate = body.quorate
        self.counted_in = body.ring_id
        self.votes = body.votes
        self.expected_votes = body.expected_votes
        self.quorum = body.quorum

    def dfsm_mode_changed(self, event: ev.Event, body: pmxcfs.DfsmModeChanged) -> None:
        if body.machine == "dcdb":
            self.dcdb_mode = body.mode


class GuestView(msgspec.Struct, frozen=True):
    """All that is known of a guest under HA. ``name``: vm:130; ``home``: the node with its configuration.

    ``runs_on``: usually one node; two are two copies that write to one disk. ``source``: where it ran before.
    ``state`` is that in which the HA master has it, ``off_ns`` since when it runs nowhere (-1: it runs),
    ``was_off_ns`` how long it did so before, ``last_off_ns`` the last time, which ended at ``back_ns`` (-1: never);
    ``is_gone``: no /etc/pve has its configuration any more.
    """

    name: str
    home: int = 0
    runs_on: tuple[int, ...] = ()
    source: int = 0
    state: str = ""
    off_ns: int = -1
    was_off_ns: int = 0
    last_off_ns: int = 0
    back_ns: int = -1
    is_gone: bool = False

    @property
    def vmid(self) -> str:
        """What people call it: 130."""
        return self.name.partition(":")[2]
