"""The effects and observations that the Totem state machine returns.

The state machine performs no I/O. It returns an ordered list of *effects*, such as sending a packet or setting a timer,
and *observations*, which report what happened inside it. The caller carries out the effects in order. Observations are
added to the timeline unchanged, so users see their field names.

Times are integer nanoseconds. Node IDs and sequence numbers are unsigned 32-bit integers.
"""

from __future__ import annotations

from enum import StrEnum
from typing import TypeAlias

import msgspec


class LogLevel(StrEnum):
    """The severity of a log message, spelled as in corosync's log file."""

    CRITICAL = "crit"
    ERROR = "error"
    WARNING = "warning"
    NOTICE = "notice"
    INFO = "info"
    DEBUG = "debug"
    TRACE = "trace"


class RingId(msgspec.Struct, frozen=True, array_like=True, gc=False, order=True):
    """The ID of a membership, made of the representative's node ID and a 64-bit sequence number."""

    rep: int
    seq: int

    def __str__(self) -> str:
        """Format both parts in hexadecimal, as corosync does.

        In a recording, the representative can be unknown. It is then shown as `?`.
        """
        rep = f"{self.rep:x}" if self.rep or not self.seq else "?"
        return f"{rep}.{self.seq:x}"


class TotemTimer(StrEnum):
    """The timers of the Totem state machine."""

    TOKEN_LOSS = "token loss"
    TOKEN_WARNING = "token warning"
    TOKEN_RETRANSMIT = "token retransmit"
    HOLD_RETRANSMIT = "hold retransmit"
    JOIN = "join"
    CONSENSUS = "consensus"
    MERGE_DETECT = "merge detect"
    PAUSE = "pause"
    STARTUP = "startup"


# Effects


class Observation(msgspec.Struct, frozen=True):
    """Base class of the events that appear in the timeline. Each subclass is identified by its tag."""


class SendPacket(msgspec.Struct, frozen=True, gc=False):
    """An effect that sends a Totem packet to the node ID `target`, or to all nodes including the sender if it is 0."""

    target: int
    datagram: bytes


class SetTimer(msgspec.Struct, frozen=True, gc=False):
    """An effect that starts or restarts a timer. Each protocol layer has its own timer names."""

    timer: str
    delay_ns: int


class CancelTimer(msgspec.Struct, frozen=True, gc=False):
    """An effect that stops a timer. It is ignored if the timer isn't running."""

    timer: str


class DeliverPacket(msgspec.Struct, frozen=True, gc=False):
    """An effect that passes the payload of an ordered mcast message to totempg for reassembly.

    `seq` is the message's sequence number in the ring, and `source` is the node ID of its sender.
    """

    ring_id: RingId
    seq: int
    source: int
    payload: bytes


class ConfigurationChange(Observation, frozen=True, tag="configuration_change"):
    """Totem reported a new membership to corosync's services (`totemsrp.c: memb_state_operational_enter`).

    Each new ring produces two of these: first a transitional configuration, and then a regular one. This is an
    observation, and also an effect that the services act on.

    Attributes:
        transitional: Whether this is the transitional configuration, which has only the members that come from this
            node's old ring.
        members: The node IDs of the members.
        left: The IDs of the nodes that have left. Only a transitional configuration lists them.
        joined: The IDs of the nodes that have joined. Only a regular configuration lists them.
    """

    transitional: bool
    ring_id: RingId
    members: tuple[int, ...]
    left: tuple[int, ...]
    joined: tuple[int, ...]


class TokenSent(msgspec.Struct, frozen=True, gc=False):
    """An effect that tells the sync service to do its next step after a token visit (`TOTEM_CALLBACK_TOKEN_SENT`)."""


class StoreRingId(msgspec.Struct, frozen=True, gc=False):
    """An effect that writes the ring's sequence number to the ring ID file.

    The write blocks corosync's main thread (`main.c: corosync_ring_id_store`).
    """

    seq: int


class FlushSocket(msgspec.Struct, frozen=True, gc=False):
    """An effect that discards all packets waiting in the socket (`totemsrp.c: pause_flush`)."""


class Log(Observation, frozen=True, gc=False, tag="log"):
    """A message in a daemon's log, without the timestamp, host name, or PID.

    `subsystem` is the corosync subsystem, such as `TOTEM`, or the pmxcfs log domain, such as `dcdb`.
    """

    level: LogLevel
    subsystem: str
    text: str


# Observations: the four stages of a token visit in order, followed by membership and message events


class TokenReceived(Observation, frozen=True, gc=False, tag="token_received"):
    """Stage 1 of a token visit (receive): the node accepted a valid token.

    The token's fields have the values that they had on arrival.

    Attributes:
        token_seq: The token's own counter, which each visit increments.
        seq: The highest sequence number that has been assigned to a message.
        aru: The "all received up to" sequence number, which a node that is missing messages lowers.
        aru_addr: The ID of the node that lowered `aru`, or 0.
        fcc: The number of messages that were sent during the last rotation, for flow control.
        backlog: The number of messages that are waiting in the send queues of all members.
        rtr: The sequence numbers of the messages whose retransmission is requested.
        my_aru: The sequence number up to which this node has received all messages.
        freed: The number of stored messages that the node released.
    """

    ring_id: RingId
    token_seq: int
    seq: int
    aru: int
    aru_addr: int
    fcc: int
    backlog: int
    rtr: tuple[int, ...]
    my_aru: int
    freed: int

    @property
    def is_behind(self) -> bool:
        """Whether the token shows that this node is missing messages."""
        return 0 <= self.my_aru < self.seq


class RetransmitChecked(Observation, frozen=True, gc=False, tag="retransmit_checked"):
    """Stage 2 of a token visit (retransmit check): the node processed the token's retransmit requests (rtr).

    Attributes:
        resent: The sequence numbers of the messages that the node retransmitted.
        requested: The sequence numbers that the node added to the rtr list.
        missing: A (sequence number, visits missed) pair for each missing message that hasn't reached `miss_count_const`
            yet.
        allowance: The number of messages that the node can send in this visit, including retransmissions.
    """

    resent: tuple[int, ...]
    requested: tuple[int, ...]
    missing: tuple[tuple[int, int], ...]
    allowance: int


class MessagesMulticast(Observation, frozen=True, gc=False, tag="messages_multicast"):
    """Stage 3 of a token visit (multicast): the node sent `count` new messages.

    The messages are numbered from `first_seq`. `queued` is the number of messages that are still waiting.
    """

    first_seq: int
    count: int
    queued: int

    @property
    def seqs(self) -> range:
        """The sequence numbers of the messages that were sent."""
        return range(self.first_seq, self.first_seq + self.count)


class TokenPassed(Observation, frozen=True, gc=False, tag="token_passed"):
    """Stage 4 of a token visit (update and pass): the token as it leaves the node.

    Attributes:
        token_seq: The token's own counter, which each visit increments.
        seq: The highest sequence number that has been assigned to a message.
        aru: The "all received up to" sequence number, which a node that is missing messages lowers.
        aru_addr: The ID of the node that lowered `aru`, or 0.
        fcc: The number of messages that were sent during the last rotation, for flow control.
        backlog: The number of messages that are waiting in the send queues of all members.
        rtr: The sequence numbers of the messages whose retransmission is requested.
        my_aru: The sequence number up to which this node has received all messages.
        successor: The ID of the node that gets the token next.
        held: Whether the representative of an idle ring keeps the token for the hold time before sending it.
    """

    token_seq: int
    seq: int
    aru: int
    aru_addr: int
    fcc: int
    backlog: int
    rtr: tuple[int, ...]
    my_aru: int
    successor: int
    held: bool


class TokenIgnored(Observation, frozen=True, gc=False, tag="token_ignored"):
    """A token arrived, but the node didn't process it.

    Attributes:
        reason: One of "duplicate", "other ring", and "gathering".
        freed: The number of messages that were released anyway, because corosync calls `messages_free` before it checks
            the token.
    """

    ring_id: RingId
    token_seq: int
    reason: str
    freed: int = 0


class TokenReleased(Observation, frozen=True, gc=False, tag="token_released"):
    """A node sent its saved copy of the token.

    `reason` is "hold time over", "hold canceled", or "retransmit timeout".
    """

    reason: str
    token_seq: int


class StateEntered(Observation, frozen=True, gc=False, tag="state_entered"):
    """A node entered a state of the Totem membership protocol.

    Attributes:
        state: "OPERATIONAL", "GATHER", "COMMIT", or "RECOVERY".
        reason: For GATHER, the `GatherReason` code that corosync logs. For the other states, -1.
        text: A short description of the reason or the state.
        proc: The IDs of the nodes that this node knows of.
        failed: The IDs of the nodes that this node considers failed.
    """

    state: str
    reason: int
    text: str
    ring_id: RingId
    proc: tuple[int, ...]
    failed: tuple[int, ...]


class MembershipInstalled(Observation, frozen=True, gc=False, tag="membership_installed"):
    """A new membership became operational on a node.

    All tuples hold node IDs. `unannounced` lists the nodes in `left` that didn't send a leave message.
    """

    ring_id: RingId
    members: tuple[int, ...]
    joined: tuple[int, ...]
    left: tuple[int, ...]
    unannounced: tuple[int, ...]


class MessageSubmitted(Observation, frozen=True, gc=False, tag="message_submitted"):
    """A message of `length` bytes was added to a node's send queue. `number` counts from 1 since corosync started."""

    number: int
    length: int


class MessageOrdered(Observation, frozen=True, gc=False, tag="message_ordered"):
    """A node assigned the sequence number `seq` to one of its packets, and multicast the packet.

    `numbers` holds the `MessageSubmitted.number` of each message that ends in this packet.
    """

    seq: int
    numbers: tuple[int, ...]


class PacketDelivered(Observation, frozen=True, gc=False, tag="packet_delivered"):
    """A packet was delivered in total order.

    Attributes:
        seq: The packet's sequence number in the ring.
        source: The node ID of the sender.
        length: The size of the payload in bytes.
        checksum: The CRC-32 of the payload.
    """

    ring_id: RingId
    seq: int
    source: int
    length: int
    checksum: int


Output: TypeAlias = (
    Observation | SendPacket | SetTimer | CancelTimer | DeliverPacket | TokenSent | StoreRingId | FlushSocket
)
