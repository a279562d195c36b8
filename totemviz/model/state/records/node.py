"""The protocol state of one node at a point in a timeline. The history of its faults is in `ClusterState.spans`."""

from enum import StrEnum

import msgspec

from totemviz.events.events import UNKNOWN, Event, NodeInfo
from totemviz.events.status import STOP_ORDER
from totemviz.model.state.records.token import AruReadings, TokenVisit
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.states import COMMIT, GATHER, OPERATIONAL, RECOVERY, MembershipState
from totemviz.sentinels import NO_TIME
from totemviz.units import MS, SECOND

STARTUP_NS = 5 * SECOND
"""The time within which the nodes of a new simulation find each other."""

FORMING_STATES = (GATHER, COMMIT, RECOVERY)
"""The states that a node goes through while a membership forms, in order."""

JOINED_MODES = ("START_SYNC", "UPDATE", "SYNCED")
"""The values of `dcdb_mode` while pmxcfs is in its CPG group."""


class DaemonState(StrEnum):
    """The state of corosync when it isn't in a known state of the membership protocol."""

    UNKNOWN = ""
    STARTING = "STARTING"
    DOWN = "DOWN"


class NodeSnapshot(msgspec.Struct):
    """The state of one node at a point in a timeline.

    Values that a recording doesn't show are `UNKNOWN`, None, or empty. Copies of a node share the values of its fields,
    so never change a value in place.
    """

    info: NodeInfo
    token_ms: int
    """The token timeout that is in effect on the node."""
    own_timeouts_ms: dict[str, int] = {}
    """The node's timeouts if they differ from those of the cluster."""

    # The host

    is_added: bool = False
    """Whether the node was added during the run."""
    is_powered_off: bool = False
    corosync_alive: bool = False
    pmxcfs_alive: bool = False
    clock_ahead_ns: int = 0
    """How far the wall clock is ahead. This is negative if the clock is behind."""

    # The membership

    state: MembershipState | DaemonState = DaemonState.UNKNOWN
    state_text: str = ""
    """A description of why the node entered its state."""
    gather_reason: int = UNKNOWN
    """The `GatherReason` for which the node entered the gather state."""
    state_since_ns: int = 0
    is_inferred: bool = False
    """Whether a recording shows the node's state only through another node's membership."""
    ring_id: totem.RingId | None = None
    members: tuple[int, ...] = ()
    """The node IDs in the membership that the node installed last."""
    members_ring_id: totem.RingId | None = None
    """The ring ID that belongs to `members`. After a commit, `ring_id` is newer, even if that attempt fails."""
    proc: tuple[int, ...] = ()
    """The nodes that this node knew when it last entered gather."""
    failed: tuple[int, ...] = ()
    """The nodes that it considered failed at that time."""
    added_to_sets: frozenset[int] = frozenset()
    """The nodes that this node added to `proc` or `failed` when it last entered gather."""
    answered: frozenset[int] = frozenset()
    """The nodes that have sent a join message with exactly this node's `proc` and `failed` lists."""
    last_answer_id: int | None = None
    """The ID of the event in which the node last read such a join message."""
    previously_answered: frozenset[int] = frozenset()
    """The value of `answered` before that event."""
    consensus_deadline_ns: int = NO_TIME
    commit_token: wire.CommitToken | None = None
    """The commit token that this node last sent, until the new ring has formed or failed."""

    # The token and the messages

    last_token: totem.TokenReceived | totem.TokenPassed | None = None
    """The token as this node last received or passed it in its current ring."""
    last_token_ns: int = NO_TIME
    previous_visit_ns: int = NO_TIME
    """The time at which the node passed the token on in the visit before its latest one."""
    token_armed_ns: int = NO_TIME
    """When the token timer was last started. A running timer keeps its deadline if `token_ms` changes."""
    token_deadline_ns: int = NO_TIME
    aru_readings: AruReadings | None = None
    """The token's aru ("all received up to") at the node's last two token visits."""
    aru: int = UNKNOWN
    """The sequence number up to which the node has received all messages."""
    seq: int = UNKNOWN
    """The highest sequence number that the node has seen."""
    queue: int = UNKNOWN
    """The number of messages that are waiting for the token."""
    queued_packets: int = 0
    """The number of packets into which these messages are packed, or 0 if it is unknown."""
    has_test_message: bool = False
    """Whether the user has requested a single test message since the node last emptied its send queue."""
    sent_last_visit: int = 0
    """The number of packets that the node sent or resent in its last complete token visit, for flow control."""
    earlier_visit: TokenVisit | None = None
    """The node's latest token visit before `ClusterState.visit`."""

    # The IDs of the events in which the node last sent each type of packet

    token_packet_id: int = UNKNOWN
    message_packet_id: int = UNKNOWN
    join_packet_id: int = UNKNOWN
    """This ID is cleared when the node enters gather, because that changes its sets."""
    commit_packet_id: int = UNKNOWN

    # Quorum

    quorate: bool | None = None
    quorum_ring_id: totem.RingId | None = None
    """The ID of the membership for which the node last calculated quorum."""
    votes: int = UNKNOWN
    expected_votes: int = UNKNOWN
    quorum: int = UNKNOWN
    """The number of votes that quorum requires."""
    qdevice_vote: str = ""
    """The `vote` of the latest `QdeviceVoted` event, or `asked` while the node waits for an answer."""
    qdevice_votes: int = 0
    """The number of votes in the QDevice's latest answer."""

    # pmxcfs and the disk

    dcdb_mode: str = ""
    """The mode in which pmxcfs replicates /etc/pve. It is `DISCONNECTED` from the exit of corosync until a retry."""
    version: int = UNKNOWN
    """The version of /etc/pve in memory."""
    committed_version: int = UNKNOWN
    """The version that pmxcfs has written to config.db. It might not have been flushed to disk yet."""
    durable_version: int = UNKNOWN
    """The version that is safely on disk."""
    last_read: Event | None = None
    """The node's latest `FileRead` event."""
    disk: str = ""
    """The name of the disk profile."""
    ignores_fsync: bool = False
    fsync_since_ns: int = NO_TIME
    """When the current fsync call began."""
    last_fsync_ns: int = NO_TIME
    """How long the last fsync took."""
    last_disk_io_ns: int = NO_TIME
    wal_pages: int = 0
    """How many pages SQLite's write-ahead log holds. The first write after a checkpoint starts an empty log."""
    last_wrote_wal: bool = True
    """Whether the latest disk write went to the write-ahead log. Only a checkpoint writes to config.db itself."""
    only_wal_header_written: bool = False
    """Whether the latest disk write was the header of that log. Syncing it makes no change durable (`wal.c`)."""

    # High availability

    lrm_state: str = ""
    """The state of the local resource manager, which runs the node's guests."""
    crm_state: str = ""
    """The state of the cluster resource manager, which can become the HA master."""
    crm_since_ns: int = 0
    ha_lock_renewed_ns: int = NO_TIME

    @property
    def next_daemon_to_stop(self) -> str:
        """The name of the running daemon that a simulated shutdown stops first, or "" if none is running."""
        is_running = {
            "pve-ha-lrm": self.lrm_state not in ("", "stopped"),
            "pve-ha-crm": self.crm_state not in ("", "stopped"),
            "pmxcfs": self.pmxcfs_alive,
            "corosync": self.corosync_alive,
        }
        return next((name for name in STOP_ORDER if is_running[name]), "")

    @property
    def ring_members(self) -> tuple[int, ...]:
        """The node IDs in the node's ring. In the commit and recovery states, these are the members of the new ring.

        The result is empty in the gather state, and if corosync isn't running or its state is unknown.
        """
        if self.state in (COMMIT, RECOVERY):
            return tuple(nodeid for nodeid in self.proc if nodeid not in self.failed)
        return self.members if self.state == OPERATIONAL else ()

    @property
    def unanswered(self) -> frozenset[int]:
        """The nodes that have neither agreed nor been marked as failed during the gather state."""
        return frozenset(self.proc).difference(self.failed, self.answered)

    @property
    def has_seen_token(self) -> bool:
        """Whether the token has been seen on this node. A recording shows the token only where it was captured."""
        return self.seq != UNKNOWN

    @property
    def is_token_timer_running(self) -> bool:
        """Whether the token timeout is known to be counting down."""
        return self.token_deadline_ns != NO_TIME

    @property
    def is_in_fsync(self) -> bool:
        """Whether a process on the node is waiting for fsync to return."""
        return self.fsync_since_ns != NO_TIME

    @property
    def replicates_files(self) -> bool:
        """Whether pmxcfs is in its CPG group, so that it gets the changes to /etc/pve."""
        return self.corosync_alive and self.dcdb_mode in JOINED_MODES

    def enter(self, state: MembershipState | DaemonState, reason: str, time_ns: int) -> None:
        """Set the state of corosync."""
        self.state = state
        self.state_text = reason
        self.gather_reason = UNKNOWN
        self.state_since_ns = time_ns
        self.is_inferred = False

    def has_later_ring_than(self, other: NodeSnapshot) -> bool:
        """Return whether both nodes have a known ring, and this node's ring has the higher sequence number."""
        return self.ring_id is not None and other.ring_id is not None and self.ring_id.seq > other.ring_id.seq

    def arm_token_timer(self, time_ns: int) -> None:
        """Restart the token timeout."""
        self.token_armed_ns = time_ns
        self.token_deadline_ns = time_ns + self.token_ms * MS

    def forget_membership(self) -> None:
        """Clear the membership and its timers, because corosync has stopped or a recording no longer shows it."""
        self.members = ()
        self.commit_token = None
        self.aru_readings = None
        self.token_deadline_ns = NO_TIME

    def forget_token(self) -> None:
        """Clear what the node's token visits have shown, because a recording no longer has them."""
        self.last_token = None
        self.aru_readings = None
        self.token_deadline_ns = NO_TIME
        self.seq = UNKNOWN
        self.aru = UNKNOWN
