"""The events that corosync's services send to local clients or report as observations.

The daemon also forwards the effects and observations of the ring (`totemviz.protocols.totem.effects`). A *client* is
one CPG connection of a local process, identified by a number that the host chooses.
"""

from enum import IntEnum

import msgspec

from totemviz.protocols.totem.effects import Observation, RingId


class ConfchgReason(IntEnum):
    """The reason that a process joined or left a CPG group (`cpg.h: cpg_reason_t`).

    `JOIN` and `LEAVE` mean that the process asked for the change. `NODEUP` and `NODEDOWN` mean that its node joined or
    left the membership. `PROCDOWN` means that the process exited or closed its connection. `NONE` marks a process in
    the list of current members.
    """

    NONE = 0
    JOIN = 1
    LEAVE = 2
    NODEDOWN = 3
    NODEUP = 4
    PROCDOWN = 5


class CpgError(IntEnum):
    """The result codes of CPG and votequorum calls, a subset of corosync's `cs_error_t`.

    `OK` means success. `TRY_AGAIN` means that corosync can't accept the request yet, and `LIBRARY` that it isn't
    running. `BAD_HANDLE` refers to an unknown connection, and `BUSY` to a pending join or leave. `EXIST` and
    `NOT_EXIST` mean that the client has already joined, or hasn't joined or registered. `INVALID_PARAM` rejects an
    argument.
    """

    OK = 1
    LIBRARY = 2
    TRY_AGAIN = 6
    INVALID_PARAM = 7
    BAD_HANDLE = 9
    BUSY = 10
    NOT_EXIST = 12
    EXIST = 14


class CpgMember(msgspec.Struct, frozen=True, array_like=True, order=True, gc=False):
    """The process `pid` on the node `nodeid`, as listed in a `CpgConfchg` event.

    `reason` says why the process joined or left. It is `NONE` in the list of current members.
    """

    nodeid: int
    pid: int
    reason: ConfchgReason = ConfchgReason.NONE


class CpgConfchg(Observation, frozen=True, tag="cpg_confchg"):
    """The membership of a CPG group changed, and one local client was notified.

    Attributes:
        client: The number of the client's connection.
        group: The name of the group, decoded as Latin-1 and without a trailing NUL.
        members: The processes that are now in the group, sorted by node ID and PID.
        left: The processes that have left, in corosync's order.
        joined: The processes that have joined, in corosync's order.
    """

    client: int
    group: str
    members: tuple[CpgMember, ...]
    left: tuple[CpgMember, ...]
    joined: tuple[CpgMember, ...]


class CpgDelivered(Observation, frozen=True, gc=False, omit_defaults=True, tag="cpg_delivered"):
    """A CPG message was delivered to a client in total order.

    Attributes:
        client: The number of the receiving client's connection.
        nodeid: The ID of the sender's node.
        pid: The ID of the sender's process.
        seq: The Totem sequence number of the packet that completed the message.
        omitted_zeros: The number of zero bytes that a timeline has left out at the end of `payload`. Clients always get
            the whole payload.
    """

    client: int
    group: str
    nodeid: int
    pid: int
    payload: bytes
    seq: int
    omitted_zeros: int = 0


class QueueLevelChanged(Observation, frozen=True, gc=False, tag="queue_level_changed"):
    """The fill level of the send queue changed.

    Attributes:
        level: LOW, GOOD, HIGH, or CRITICAL. At CRITICAL, clients can't send.
        percent: How much of the queue is in use.
    """

    level: str
    percent: int


class QuorumChanged(Observation, frozen=True, tag="quorum_changed", omit_defaults=True):
    """Corosync notified its clients of the quorum state, after a new membership or after quorum was gained or lost.

    Attributes:
        votes: The votes that this partition has.
        quorum: The number of votes that are needed for quorum.
        members: The node IDs of the members.
    """

    quorate: bool
    votes: int
    expected_votes: int
    quorum: int
    ring_id: RingId
    members: tuple[int, ...]


class VotesChanged(Observation, frozen=True, tag="votes_changed"):
    """The vote counts changed within a membership, after a reload, `pvecm expected`, or a QDevice's vote.

    Corosync sends no quorum notification for this, unless quorum is also gained or lost.

    Attributes:
        own_votes: The votes of the event's node. The other fields are the same as in `QuorumChanged`.
    """

    own_votes: int
    votes: int
    expected_votes: int
    quorum: int


class SyncCompleted(Observation, frozen=True, tag="sync_completed"):
    """Corosync's services have synchronized for the new membership `ring_id`, so clients can send again.

    The upstream equivalent is `main.c: corosync_sync_completed`.
    """

    ring_id: RingId


class ConfigReloaded(Observation, frozen=True, tag="config_reloaded"):
    """The daemon reloaded corosync.conf in response to `corosync-cfgtool -R`.

    Attributes:
        asked_by: The ID of the node on which the reload was requested.
        config_version: The version of the configuration that is now active.
        problem: The reason that the new file was rejected, or "" if it was accepted.
    """

    asked_by: int
    config_version: int
    problem: str = ""


RING_ID_WRITE_FAILED = "can't write the ring ID file"
"""The `reason` of `DaemonExited` if the disk is full or has I/O errors."""


class DaemonExited(Observation, frozen=True, tag="daemon_exited", omit_defaults=True):
    """Corosync exited, and all of its clients lost their connections.

    Attributes:
        reason: "signal" for a requested shutdown, or else the error that corosync logged.
        old_conf: Whether corosync exited because another node has a newer corosync.conf.
    """

    reason: str
    old_conf: bool = False


class QdeviceVoteRequested(Observation, frozen=True, tag="qdevice_vote_requested"):
    """Votequorum notified corosync-qdevice of a new ring with the node IDs `members`, and is waiting for its vote."""

    ring_id: RingId
    members: tuple[int, ...]
