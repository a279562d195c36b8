"""The event with which a part of the cluster reports its own state.

A *part* is something that is in one state at a time, such as a node's disk, its corosync, or its quorum. A simulated
part reports whenever its state changes, and a recording produces reports for the states that are observed or inferred.
`events/states.toml` describes each state, and `totemviz.model.spans.spans` turns the reports into the spans that all
views read.
"""

from enum import StrEnum, auto

from totemviz.protocols.totem.effects import Observation

STOP_ORDER = ("pve-ha-lrm", "pve-ha-crm", "pmxcfs", "corosync")
"""The order in which a host in the state `SHUTTING_DOWN` stops its daemons."""


class Part(StrEnum):
    """Something that is in one state at a time. Faults tend to spread from the earlier parts to the later ones."""

    HOST = auto()
    CLOCK = auto()
    DISK = auto()
    FSYNC = auto()
    PMXCFS = auto()
    COROSYNC = auto()
    NETWORK = auto()
    KNET = auto()
    TOKEN = auto()
    MEMBERSHIP = auto()
    QDEVICE = auto()
    QUORUM = auto()
    REPLICATION = auto()
    CLIENT = auto()
    HA_DAEMON = auto()
    LOCK = auto()
    WATCHDOG = auto()
    HA = auto()
    GUEST = auto()


class State(StrEnum):
    """A state that a part can report. Each state is described by a row in `events/states.toml`."""

    # Damage
    GUEST_TWICE = auto()
    WRITE_LOST = auto()
    TREE_REPLACED = auto()
    SPLIT_BRAIN = auto()

    # Fencing
    FENCED = auto()
    RESTARTED = auto()
    BOOT_STALLED = auto()
    WATCHDOG_EXPIRED = auto()
    WATCHDOG_UNATTENDED = auto()
    WATCHDOG_OVERDUE = auto()

    # Guests
    GUEST_ERROR = auto()
    GUEST_DOWN = auto()
    GUEST_STRANDED = auto()
    GUEST_REASSIGNED = auto()

    # Quorum and membership
    NO_QUORUM = auto()
    AWAITING_QUORUM = auto()
    REMOVED = auto()
    SEPARATED = auto()
    AWAITING_LOCK = auto()
    MASTER_MISSING = auto()
    HA_MISSING = auto()
    LOCK_EXPIRED = auto()
    LOCK_LOST = auto()
    QUORUM_FORCED = auto()

    # Hosts and daemons
    OFF = auto()
    FROZEN = auto()
    STOP_TIMED_OUT = auto()
    SHUTTING_DOWN = auto()
    COROSYNC_EXITED = auto()
    PMXCFS_FAILED = auto()
    HA_DIED = auto()
    JOIN_STORM = auto()
    RECEIVE_FAILED = auto()
    TOKEN_TIMEOUT = auto()
    PMXCFS_BLOCKED = auto()
    TOKEN_STUCK = auto()
    COROSYNC_BLOCKED = auto()
    COROSYNC_PAUSED = auto()
    PMXCFS_PAUSED = auto()
    HA_PAUSED = auto()
    COROSYNC_DOWN = auto()
    PMXCFS_DOWN = auto()
    SILENT = auto()
    COROSYNC_LOST = auto()
    PMXCFS_SYNCING = auto()
    PMXCFS_DISCONNECTED = auto()

    # The ring
    MESSAGE_STUCK = auto()
    TOKEN_HELD = auto()
    KNET_RECONNECTING = auto()
    TOKEN_LATE = auto()
    FORMING = auto()
    SERVICES_SYNCING = auto()
    NO_QDEVICE_VOTE = auto()

    # Writes and commands
    WRITE_UNREPLICATED = auto()
    WRITE_RESTORED = auto()
    WRITE_FAILED = auto()
    WRITE_SLOW = auto()
    COMMAND_FAILED = auto()
    COMMAND_IGNORED = auto()
    CONF_REJECTED = auto()
    GUEST_START_FAILED = auto()
    MIGRATION_FAILED = auto()

    # Disks
    FSYNC_STALLED = auto()
    WAL_FILLING = auto()
    DISK_HUNG = auto()
    DISK_STALLED = auto()
    DISK_FULL = auto()
    DISK_FAILING = auto()
    DISK_SLOW = auto()
    DISK_BUSY = auto()
    DISK_SKIPS_SYNCS = auto()

    # The network
    ISOLATED = auto()
    CUT = auto()
    CUT_ONE_WAY = auto()
    LOSSY = auto()
    DELAYED = auto()
    KNET_DOWN = auto()
    LINK_DOWN = auto()
    QNETD_OFF = auto()
    QNETD_UNREACHABLE = auto()
    TOKEN_LOST = auto()
    MESSAGE_LOST = auto()

    # Other faults
    WATCHDOG_BROKEN = auto()
    CLOCK_WRONG = auto()
    HOST_PROBLEM = auto()

    # Normal reactions
    TOKEN_RESENT = auto()
    MESSAGE_RESENT = auto()
    WRITE_RECOVERED = auto()
    WRITE_MISSED = auto()
    CAUGHT_UP = auto()
    FILE_WRITTEN = auto()
    GUEST_MIGRATED = auto()
    JOINED = auto()
    NEW_MASTER = auto()
    MAINTENANCE = auto()
    HA_DISARMED = auto()
    SLIGHTLY_DELAYED = auto()
    GUEST_FROZEN = auto()
    ACTION = auto()

    # States of every part
    OK = auto()
    INACTIVE = auto()
    UNKNOWN = auto()


class Status(Observation, frozen=True, gc=False, tag="status", omit_defaults=True):
    """A part of the cluster reported its state, which lasts until the part's next report.

    The event's node, `part`, and `name` identify the part. Guests belong to no node. A cause must be reported before
    its effects.

    Attributes:
        part: The kind of part, such as `disk`.
        state: Its state, such as `disk_hung`.
        name: What distinguishes parts of the same kind, such as a guest's service ID or the name of an HA daemon.
        peers: The IDs of the nodes that the part waits for or depends on. For a guest, these are its nodes.
        since_ns: When the wait began, if that was before this report.
        deadline_ns: When the part's running timer expires, if it has one.
        action: The event ID of the intervention that set this state, if the part knows it.
        detail: A short phrase for the state's text templates, such as `fsync of config.db`.
        rule: The name of the rule that inferred this state from a recording, or "" if the state was observed.
        has_unknown_start: Whether the state might have begun before a recording shows it, so that it has no duration.
        is_requested: Whether a recording shows that the host or the daemon was stopped on request.
        is_unannounced: Whether a recording shows that the missing node left without a leave message.
        is_deadline_earliest: Whether the timer can expire later than `deadline_ns`, even if the part doesn't recover.
    """

    part: Part
    state: State
    name: str = ""
    peers: tuple[int, ...] = ()
    since_ns: int | None = None
    deadline_ns: int | None = None
    action: int | None = None
    detail: str = ""
    rule: str = ""
    has_unknown_start: bool = False
    is_requested: bool = False
    is_unannounced: bool = False
    is_deadline_earliest: bool = False
