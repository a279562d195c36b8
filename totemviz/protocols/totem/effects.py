"""The effects and observations that the Totem state machine returns.

The state machine performs no I/O. It returns an ordered list of *effects*, such as sending a packet or setting a timer,
and *observations*, which report what happened inside it. The caller carries out the effects in order. Observations are
added to the timeline unchanged, so users see their field names.

Times are integer nanoseconds. Node IDs and sequence numbers are unsigned 32-bit integers.
"""

from enum import StrEnum

import msgspec

from totemviz.protocols.totem.states import GatherReason, MembershipState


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
    """The ID of a ring (a membership). As a string, it has corosync's hexadecimal form, such as `1.2a`.

    Attributes:
        rep: The node ID of the ring's representative, which is its lowest member, or 0 if it is unknown.
        seq: A sequence number that increases with each new ring.
    """

    rep: int
    seq: int

    def __str__(self) -> str:
        """Format both parts in hexadecimal, as corosync does.

        corosync 2 logs an address and a decimal number instead, as in `10.0.0.1:240`, which gives `…:240`.
        """
        is_rep_unknown = self.rep == 0 and self.seq != 0
        return f"…:{self.seq}" if is_rep_unknown else f"{self.rep:x}.{self.seq:x}"


class TotemTimer(StrEnum):
    """The names of the Totem state machine's timers, for `SetTimer` and `TotemStateMachine.expire`.

    Attributes:
        TOKEN_LOSS: The token timeout, after which the node forms a new ring.
        TOKEN_WARNING: The time after which the node logs that the token is late.
        TOKEN_RETRANSMIT: The time after which the node resends the token.
        HOLD_RETRANSMIT: The time for which the token is held on an idle ring.
        JOIN: The interval between join messages while a ring forms.
        CONSENSUS: The time for the nodes to agree on a membership.
        MERGE_DETECT: The interval at which an idle ring looks for other rings.
        PAUSE: The periodic check that detects that the process was paused.
        STARTUP: The delay from the start until the node begins to form a ring.
    """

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
    """The base class for the facts that a daemon reports, which the simulator records as events in the timeline.

    Unlike an effect, an observation doesn't ask the host to do anything. Each subclass has a unique msgspec `tag`,
    which names the event type.
    """


class SendPacket(msgspec.Struct, frozen=True, gc=False):
    """A request to the host to send the encoded Totem packet `datagram`.

    `target` is the ID of the receiving node, or 0 for all nodes, including the sender.
    """

    target: int
    datagram: bytes


class SetTimer(msgspec.Struct, frozen=True, gc=False):
    """A request to the host to start or restart the timer named `timer`, so that it expires after `delay_ns`.

    The host then calls the daemon's `expire` method with the same name.
    """

    timer: str
    delay_ns: int


class CancelTimer(msgspec.Struct, frozen=True, gc=False):
    """A request to the host to stop the timer named `timer`. It is ignored if the timer isn't running."""

    timer: str


class DeliverPacket(msgspec.Struct, frozen=True, gc=False):
    """A packet that the ring has delivered in total order, for the daemon to unpack with `Reassembler.receive`.

    Attributes:
        ring_id: The ring in which the packet was sent.
        seq: The packet's sequence number in that ring.
        source: The node ID of the sender.
        payload: The encoded `TotempgPacket`.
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
    """A signal that the node has finished handling the token, so that the sync service can do its next step.

    The upstream equivalent is `TOTEM_CALLBACK_TOKEN_SENT`.
    """


class StoreRingId(msgspec.Struct, frozen=True, gc=False):
    """A request to the host to write `seq`, the sequence number of the new ring ID, to the ring ID file.

    The write blocks corosync's main thread (`main.c: corosync_ring_id_store`).
    """

    seq: int


class FlushSocket(msgspec.Struct, frozen=True, gc=False):
    """A request to the host to discard all packets that wait in corosync's socket (`totemsrp.c: pause_flush`)."""


class Log(Observation, frozen=True, gc=False, tag="log", omit_defaults=True):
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
        fcc: The number of packets that were sent during the last rotation, for flow control.
        backlog: The number of packets that the members had in their send queues before they last sent.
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
        """Whether this node is missing messages, because `my_aru` is below the token's `seq`.

        A negative `my_aru` counts as unknown, and gives False.
        """
        return 0 <= self.my_aru < self.seq


class RetransmitChecked(Observation, frozen=True, gc=False, tag="retransmit_checked"):
    """Stage 2 of a token visit (retransmit check): the node processed the token's retransmit requests (rtr).

    Attributes:
        resent: The sequence numbers of the messages that the node retransmitted.
        requested: The sequence numbers that the node added to the rtr list.
        missing: A (sequence number, visits missed) pair for each missing message that hasn't reached `miss_count_const`
            yet. A capture shows only the first such message, and not the number of visits.
        allowance: The number of messages that the node can send in this visit, including retransmissions.
    """

    resent: tuple[int, ...]
    requested: tuple[int, ...]
    missing: tuple[tuple[int, int], ...]
    allowance: int

    @property
    def handled_seqs(self) -> list[int]:
        """The sequence numbers of the messages that the node has resent, requested, or just found to be missing."""
        noticed = [seq for seq, visits in self.missing if visits == 1]
        return [*self.resent, *self.requested, *noticed]


class MessagesMulticast(Observation, frozen=True, gc=False, tag="messages_multicast"):
    """Stage 3 of a token visit (multicast): the node sent `count` new packets.

    The packets are numbered from `first_seq`. `queued` is the number of packets that are still waiting, or -1 if a
    recording doesn't show it.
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
        fcc: The number of packets that were sent during the last rotation, for flow control.
        backlog: The number of packets that the members had in their send queues before they last sent.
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


RETRANSMIT_TIMEOUT = "retransmit timeout"
"""The `TokenReleased.reason` of a token that is sent again because there was no sign that it arrived."""

HOLD_TIME_OVER = "hold time over"
"""The `reason` of a `TokenReleased` that starts the next lap of an idle ring."""


class TokenReleased(Observation, frozen=True, gc=False, tag="token_released"):
    """A node sent its saved copy of the token.

    `token_seq` is the token's own counter. `reason` is "hold time over", "hold canceled", or "retransmit timeout".
    """

    reason: str
    token_seq: int


class StateEntered(Observation, frozen=True, gc=False, tag="state_entered"):
    """A node entered a state of the Totem membership protocol.

    Attributes:
        state: OPERATIONAL, GATHER, COMMIT, or RECOVERY.
        reason: For GATHER, the `GatherReason` code that corosync logs. For the other states, -1.
        text: A short description of the reason or the state.
        proc: The IDs of the nodes that this node knows of.
        failed: The IDs of the nodes that this node considers failed.
    """

    state: MembershipState
    reason: int
    text: str
    ring_id: RingId
    proc: tuple[int, ...]
    failed: tuple[int, ...]

    @property
    def gather_reason(self) -> int:
        """The `GatherReason` that describes what happened, or -1 if there is none or it is unknown."""
        # If no commit token arrives, corosync first logs the code 0. Stored events mark that case only in `text`.
        is_without_commit_token = self.text == GatherReason.CONSENSUS_EXPIRED.text
        return GatherReason.CONSENSUS_EXPIRED if is_without_commit_token else self.reason


class MembershipInstalled(Observation, frozen=True, gc=False, tag="membership_installed", omit_defaults=True):
    """The new membership `ring_id` became operational on a node.

    Attributes:
        members: The node IDs of the new ring.
        joined: The members that don't come from this node's previous ring.
        left: The nodes of the previous ring that didn't move to the new one with this node. A node that has restarted
            is in both `left` and `joined`.
        unannounced: The nodes in `left` that didn't send a leave message.
        is_preexisting: Whether the membership formed earlier, at a time that a capture doesn't cover.
    """

    ring_id: RingId
    members: tuple[int, ...]
    joined: tuple[int, ...]
    left: tuple[int, ...]
    unannounced: tuple[int, ...]
    is_preexisting: bool = False


class MessageSubmitted(Observation, frozen=True, gc=False, tag="message_submitted"):
    """A message of `length` bytes was added to a node's send queue. `number` counts from 1 since corosync started.

    `queued_packets` is the number of packets that the waiting messages now take, or 0 in older event files.
    """

    number: int
    length: int
    queued_packets: int = 0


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


type Output = Observation | SendPacket | SetTimer | CancelTimer | DeliverPacket | TokenSent | StoreRingId | FlushSocket
