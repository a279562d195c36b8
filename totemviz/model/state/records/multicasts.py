"""The delivery state of each multicast message: who sent it, who received it, and who missed it.

Each ring numbers its messages. A node's *aru* ("all received up to") is the sequence number up to which the node has
received all messages. A node first *receives* a message from the network, and Totem then *delivers* it in the agreed
order. When a new ring forms, its *recovery* phase resends the messages of the old ring that some members lack.
"""

import copy
from collections.abc import Collection
from typing import NamedTuple

import msgspec

from totemviz.events import events as ev
from totemviz.events.multicast_dissector import decode_multicast
from totemviz.model.copying import copy_with_fields
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import RingId
from totemviz.protocols.totem.states import GATHER, OPERATIONAL, RECOVERY

NodeSet = frozenset[int]
MessageKey = tuple[RingId | None, int]
"""A ring ID and a sequence number. If the ring is unknown, the key matches no message."""
NO_NODES: NodeSet = frozenset()
PRUNE_MARGIN = 8
"""The number of extra messages that can accumulate before old messages are pruned."""

MAX_RECORDED_SENDS = 16
"""The maximum number of transmissions to store per captured message, which might be resent thousands of times."""

NO_ARU = 0xFFFFFFFF
"""The placeholder aru in the first token of a ring (`totemsrp.c: orf_token_send_initial`)."""


class MulticastProgress(msgspec.Struct):
    """The progress of one multicast message toward each member of the ring.

    For a recording, only captured packets are known, and `delivered` stays empty. Each `NodeSet` contains node IDs.

    Attributes:
        ring_id: The ring in which the message was first sent.
        seq: The message's sequence number in that ring.
        origin: The node that first sent the message.
        source: The node that sent the message most recently.
        send_event_ids: The IDs of the events that sent the message. For a recording, see `MAX_RECORDED_SENDS`.
        sent_ns: The time of the latest transmission.
        hop: The ring's count of token hops at the latest transmission.
        recipients: The nodes that lacked the message when it was last sent.
        is_user_write: Whether the message carries a write that the user started.
        in_flight: The nodes whose copy is still in flight.
        delayed: A (send event ID, node ID) pair for each delayed copy.
        lost: The nodes whose copy was lost.
        received: The nodes that received a copy.
        delivered: The nodes on which Totem delivered the message.
        requested_by: The nodes that requested a retransmission through the token.
        missed_by: The nodes that have ever lost or requested the message.
        recovery_seq: The sequence number under which recovery resends the message in a new ring, or 0.
        provisional: The nodes that received the message during recovery. They lose it again if the new ring fails to
            form.
    """

    ring_id: RingId
    seq: int
    origin: int
    source: int
    send_event_ids: tuple[int, ...]
    sent_ns: int
    hop: int
    recipients: NodeSet
    is_user_write: bool = False
    in_flight: NodeSet = NO_NODES
    delayed: frozenset[tuple[int, int]] = frozenset()
    lost: NodeSet = NO_NODES
    received: NodeSet = NO_NODES
    delivered: NodeSet = NO_NODES
    requested_by: NodeSet = NO_NODES
    missed_by: NodeSet = NO_NODES
    recovery_seq: int = 0
    provisional: NodeSet = NO_NODES

    @property
    def lacking(self) -> NodeSet:
        """The nodes that have lost or requested the message since it was last sent, and haven't received it."""
        return self.lost | self.requested_by

    @property
    def was_resent(self) -> bool:
        """Whether the message has been sent more than once."""
        return len(self.send_event_ids) > 1

    @property
    def is_delayed(self) -> bool:
        """Whether an action has delayed every copy that is still on its way to another node."""
        targets = self.in_flight - {self.source}
        copies = {(self.send_event_ids[-1], target) for target in targets}
        return bool(copies) and copies <= self.delayed


class ReceiveState(msgspec.Struct):
    """How far one node has received the messages of its ring.

    Attributes:
        ring_id: The node's ring. While a new ring is forming, this is still the old ring.
        aru: The node is known to have every message up to this sequence number.
        previous_ring_id: The node's previous ring, or None if there was none.
        previous_aru: The node's final aru in that ring.
        token_aru: The aru that was on the token when the node last received it.
    """

    ring_id: RingId
    aru: int
    previous_ring_id: RingId | None = None
    previous_aru: int = ev.UNKNOWN
    token_aru: int = 0


class _RecoveryResend(NamedTuple):
    """A retransmission of an old message by node `sender` during the recovery phase of ring `new_ring_id`."""

    new_ring_id: RingId
    sender: int


class MulticastTracker:
    """Tracks the most recent multicast messages and those that haven't reached every node yet.

    The constructor takes `simulated`, which is false for a recording, in which packets in flight are unknown.
    `ClusterState` calls the `record_*` methods as it applies events.

    Attributes:
        messages: The tracked messages, by (ring ID, sequence number).
        hops: The number of times that the token was received, by ring.
        receive_states: How far each node has received the messages, by node ID.
        safe: For each ring, the sequence number up to which the members know that all of them have every message.
    """

    def __init__(self, simulated: bool = True) -> None:
        self.simulated = simulated
        self.messages: dict[MessageKey, MulticastProgress] = {}
        self.hops: dict[RingId, int] = {}
        self.receive_states: dict[int, ReceiveState] = {}
        self.safe: dict[RingId, int] = {}
        self._prune_threshold = PRUNE_MARGIN
        self._by_send_event: dict[int, MulticastProgress] = {}
        self._recovery_resends: dict[int, _RecoveryResend] = {}
        """The retransmissions during recovery, by the ID of the send event."""

    def copy(self) -> MulticastTracker:
        """Return an independent copy of the tracker."""
        clone = copy_with_fields(self)
        clone.messages = {key: copy.copy(message) for key, message in self.messages.items()}
        clone.receive_states = {
            nodeid: copy.copy(receive_state) for nodeid, receive_state in self.receive_states.items()
        }
        clone._by_send_event = {
            event_id: clone.messages[message.ring_id, message.seq] for event_id, message in self._by_send_event.items()
        }
        return clone

    def count_hops_since_sent(self, message: MulticastProgress) -> int:
        """Return how many times the ring's token was received since the message was last sent."""
        return self.hops.get(message.ring_id, 0) - message.hop

    def was_resent_earlier(self, key: MessageKey) -> bool:
        """Return whether a message was already resent before the current token visit."""
        message = self.messages.get(key)
        if message is None:
            return False
        is_sent_now = self.count_hops_since_sent(message) == 0
        resends = len(message.send_event_ids) - 1
        earlier_resends = resends - 1 if is_sent_now else resends
        return earlier_resends > 0

    def find_by_event(self, send_event_id: int) -> MulticastProgress | None:
        """Return the message that a `DatagramSent` event sent, or None if it isn't tracked."""
        return self._by_send_event.get(send_event_id)

    def record_delayed(self, send_event_id: int, target: int) -> None:
        """Record that an action has delayed the copy of a packet for one node. Only messages are tracked."""
        if message := self.find_by_event(send_event_id):
            message.delayed |= {(send_event_id, target)}

    def list_lacking_nodes(self) -> list[int]:
        """Return the IDs of the nodes that lost or requested a message of their ring, and haven't received it since."""
        lacking = set()
        for message in self.messages.values():
            for nodeid in message.lacking:
                if nodeid in self.receive_states and self.receive_states[nodeid].ring_id == message.ring_id:
                    lacking.add(nodeid)
        return sorted(lacking)

    def list_recovery_resends(self, nodeid: int, new_ring_id: RingId | None) -> tuple[int, ...]:
        """Return the sorted sequence numbers of the old ring's messages that a node has resent in recovery.

        `new_ring_id` is the ring that is forming. If it is None, the result is empty.
        """
        seqs = set()
        for event_id, resend in self._recovery_resends.items():
            if resend.new_ring_id == new_ring_id and resend.sender == nodeid:
                seqs.add(self._by_send_event[event_id].seq)
        return tuple(sorted(seqs))

    def get_aru(self, nodeid: int, ring_id: RingId | None, at_least: int = ev.UNKNOWN) -> int:
        """Return the sequence number up to which a node has every message of a ring (its "all received up to" value).

        Returns `UNKNOWN` unless the ring is the node's current or previous ring. To save time, pass an earlier result
        as `at_least`.
        """
        receive_state = self.receive_states.get(nodeid)
        if receive_state is None or ring_id is None:
            return ev.UNKNOWN
        if receive_state.ring_id == ring_id:
            aru = receive_state.aru
        elif receive_state.previous_ring_id == ring_id:
            aru = receive_state.previous_aru
        else:
            return ev.UNKNOWN
        aru = max(aru, at_least, self.safe.get(ring_id, ev.UNKNOWN))
        while (ring_id, aru + 1) in self.messages and nodeid in self.messages[ring_id, aru + 1].received:
            aru += 1
        return aru

    def find_gaps(self, nodeid: int) -> tuple[tuple[int, ...], tuple[int, ...]]:
        """Return the sequence numbers of the messages that a node has missed, and of those that wait behind them."""
        receive_state = self.receive_states.get(nodeid)
        own_ring_id = receive_state.ring_id if receive_state else None
        aru = self.get_aru(nodeid, own_ring_id)
        if aru == ev.UNKNOWN:
            return (), ()
        missing = []
        waiting = []
        for (ring_id, seq), message in self.messages.items():
            if ring_id != own_ring_id or seq <= aru or nodeid in message.delivered:
                continue
            awaits_resent_copy = message.was_resent and nodeid in message.in_flight
            if nodeid in message.received:
                waiting.append(seq)
            elif awaits_resent_copy or nodeid in message.lacking:
                missing.append(seq)
        return tuple(sorted(missing)), tuple(sorted(waiting))

    def install_ring(self, nodeid: int, ring_id: RingId, aru: int) -> None:
        """Record that a node has joined a new ring, and forget the rings that have no members left.

        `aru` is the sequence number up to which the node has all messages of the new ring, or `UNKNOWN`. Nothing
        changes if the node is already in that ring.
        """
        previous = self.receive_states.get(nodeid)
        if previous is not None and previous.ring_id == ring_id:
            return
        if self.simulated:  # A ring ID can be reused after a power failure, and the new ring must start empty.
            self._forget_old_rings()
        for message in self.messages.values():
            message.provisional -= {nodeid}
        if previous is None:
            self.receive_states[nodeid] = ReceiveState(ring_id, aru)
        else:
            self.receive_states[nodeid] = ReceiveState(ring_id, aru, previous.ring_id, previous.aru)
        self._forget_old_rings()

    def remove_node(self, nodeid: int) -> None:
        """Forget what a node has received, because its corosync has stopped."""
        self.receive_states.pop(nodeid, None)

    def record_token(self, nodeid: int, ring_id: RingId, aru: int) -> None:
        """Record that a node received a ring's token with the given `aru` field, and update `hops` and `safe`.

        Messages are safe up to the lower of the aru values that one node saw in two consecutive token visits
        (`totemsrp.c: messages_free`).
        """
        self.hops[ring_id] = self.hops.get(ring_id, 0) + 1
        receive_state = self.receive_states.get(nodeid)
        if receive_state is None:
            return
        if aru == NO_ARU:
            aru = 0
        safe = min(aru, receive_state.token_aru)
        if safe > self.safe.get(ring_id, 0):
            self.safe[ring_id] = safe
        receive_state.token_aru = aru

    def advance_aru(self, nodeid: int, ring_id: RingId | None, aru: int) -> None:
        """Record that a node has every message of a ring up to the sequence number `aru`.

        Nothing changes if the node is in another ring or is already known to have more.
        """
        receive_state = self.receive_states.get(nodeid)
        if receive_state is not None and receive_state.ring_id == ring_id and receive_state.aru < aru:
            receive_state.aru = aru

    def _prune(self) -> None:
        """Forget messages that every node has, except each ring's latest user write and latest other message."""
        latest = {(message.ring_id, message.is_user_write): message for message in self.messages.values()}
        lowest_aru: dict[RingId, int] = {}
        for member in self.receive_states.values():
            if member.aru != ev.UNKNOWN:
                lowest_aru[member.ring_id] = min(member.aru, lowest_aru.get(member.ring_id, member.aru))
        for message in list(self.messages.values()):
            is_unconfirmed = message.seq > lowest_aru.get(message.ring_id, message.seq)
            if is_unconfirmed or message.in_flight or message.lacking:
                continue
            is_latest = message is latest[message.ring_id, message.is_user_write]
            is_just_sent = self.count_hops_since_sent(message) <= 1
            if not is_latest and not is_just_sent:
                self._forget(message)
        # Waiting until the table has doubled keeps the cost per message constant.
        self._prune_threshold = 2 * len(self.messages) + PRUNE_MARGIN

    def _forget(self, message: MulticastProgress) -> None:
        del self.messages[message.ring_id, message.seq]
        for event_id in message.send_event_ids:
            del self._by_send_event[event_id]
            self._recovery_resends.pop(event_id, None)

    def _forget_old_rings(self) -> None:
        """Forget the messages of rings that no longer exist, except those that recovery resent."""
        receive_states = self.receive_states.values()
        rings = {receive_state.ring_id for receive_state in receive_states}
        previous_rings = {receive_state.previous_ring_id for receive_state in receive_states}
        for message in list(self.messages.values()):
            is_recovered = message.recovery_seq and message.ring_id in previous_rings
            if message.ring_id not in rings and not is_recovered:
                self._forget(message)
        self.hops = {ring_id: hops for ring_id, hops in self.hops.items() if ring_id in rings}
        self.safe = {ring_id: safe for ring_id, safe in self.safe.items() if ring_id in rings}

    def add_message(
        self, event: ev.Event, key: tuple[RingId, int], members: Collection[int], is_user_write: bool
    ) -> None:
        """Start tracking a message that was just given its sequence number.

        An existing message with the same key is replaced, because a ring ID can be reused after a power failure.

        Args:
            event: The event in which the sender assigned the number. It provides the sender and the time.
            key: The ring ID and the sequence number.
            members: The node IDs of the ring's members.
            is_user_write: Whether the message carries a write that the user started.
        """
        if key in self.messages:
            self._forget(self.messages[key])
        if len(self.messages) >= self._prune_threshold:
            self._prune()
        others = frozenset(members) - {event.node}
        ring_id, seq = key
        self.messages[key] = MulticastProgress(
            ring_id,
            seq,
            origin=event.node,
            source=event.node,
            send_event_ids=(),
            sent_ns=event.time_ns,
            hop=self.hops.get(ring_id, 0),
            recipients=others,
            is_user_write=is_user_write,
            in_flight=others if self.simulated else NO_NODES,
            received=frozenset((event.node,)),
        )

    def record_sent(self, event: ev.Event, body: ev.DatagramSent, members: Collection[int]) -> None:
        """Record that a node multicast a message: for the first time, as a retransmission, or in recovery.

        `body` is the body of `event`, and `members` has the node IDs in the sender's ring. Other types of packets and
        invalid packets are ignored.
        """
        recovery_seq = 0
        recovery_ring = None
        packet = decode_multicast(body.data)
        if packet and packet.encapsulated == wire.ENCAPSULATED:
            recovery_seq = packet.seq
            recovery_ring = packet.ring_id
            packet = decode_multicast(packet.payload)
        if packet is None:
            return
        key = packet.ring_id, packet.seq
        if key not in self.messages:  # A recording has no `MessageOrdered` events.
            self.add_message(event, key, members, is_user_write=False)
        message = self.messages[key]
        if message.send_event_ids:
            self._record_resent(event, message, recovery_seq)
        message.send_event_ids = (*message.send_event_ids, event.id)
        self._by_send_event[event.id] = message
        if recovery_ring is not None:
            self._recovery_resends[event.id] = _RecoveryResend(recovery_ring, event.node)

    def _record_resent(self, event: ev.Event, message: MulticastProgress, recovery_seq: int) -> None:
        message.source = event.node
        message.sent_ns = event.time_ns
        message.hop = self.hops.get(message.ring_id, 0)
        lacking = (message.recipients | {message.origin}) - message.received
        message.in_flight = lacking if self.simulated else NO_NODES
        message.lost = NO_NODES
        message.requested_by = NO_NODES
        # In recovery, every node that has the message resends it. Only the first transmission shows who lacked it.
        if not message.recovery_seq:
            message.recipients = lacking
            message.recovery_seq = recovery_seq
        if len(message.send_event_ids) == MAX_RECORDED_SENDS and not self.simulated:
            first_id, forgotten_id, *later_ids = message.send_event_ids
            message.send_event_ids = (first_id, *later_ids)
            del self._by_send_event[forgotten_id]
            self._recovery_resends.pop(forgotten_id, None)

    def record_received(self, event: ev.Event, send_event_id: int, ring_id: RingId | None, state: str) -> None:
        """Record that a node read its copy of a message. A message that isn't tracked is ignored.

        In a simulation, the copy counts as lost if the node isn't in the message's ring, or is in a state that doesn't
        accept it. A message that recovery resent is accepted only in `RECOVERY`, and any other message only in
        `OPERATIONAL` or `GATHER` (see the mcast rows in `totemviz.protocols.totem`).

        Args:
            event: The event in which the node read the packet.
            send_event_id: The ID of the event that sent the packet. If it is `UNKNOWN`, `event.cause` is used.
            ring_id: The ring of the receiving node, or None if it has none.
            state: The Totem state of the receiving node, such as `OPERATIONAL`.
        """
        message = self._by_send_event.get(event.cause if send_event_id == ev.UNKNOWN else send_event_id)
        if message is None:
            return
        recovery_resend = self._recovery_resends.get(send_event_id)
        if recovery_resend is not None:
            is_accepted = ring_id == recovery_resend.new_ring_id and state == RECOVERY
        else:
            is_accepted = ring_id == message.ring_id and state in (OPERATIONAL, GATHER)
        if self.simulated and not is_accepted:
            self.record_lost(event.node, send_event_id)
            return
        if recovery_resend is not None and event.node not in message.received:
            message.provisional |= {event.node}
        message.received |= {event.node}
        message.in_flight -= {event.node}
        message.lost -= {event.node}
        message.requested_by -= {event.node}

    def discard_provisional(self, nodeid: int) -> None:
        """Mark the messages that a node received during an unfinished recovery as lost on that node.

        Call this when the node enters the gather state, because the new ring has then failed to form.
        """
        for message in self.messages.values():
            if nodeid in message.provisional:
                message.provisional -= {nodeid}
                message.received -= {nodeid}
                message.lost |= {nodeid}

    def record_queued(self, event: ev.Event, send_event_id: int) -> None:
        """Record that a message arrived at the event's node, which is blocked, and is waiting in its socket.

        `send_event_id` is the ID of the event that sent the message. A message that isn't tracked is ignored.
        """
        if (message := self._by_send_event.get(send_event_id)) is not None:
            message.in_flight -= {event.node}

    def record_lost(self, target: int, send_event_id: int) -> None:
        """Record that a message was lost on its way to the node with the ID `target`.

        `send_event_id` is the ID of the event that sent the message. Nothing changes unless the message was in flight
        to that node, or was waiting in its socket.
        """
        message = self._by_send_event.get(send_event_id)
        if message is not None and target in message.recipients - message.received:
            message.in_flight -= {target}
            message.lost |= {target}
            message.missed_by |= {target}

    def record_retransmit_request(self, nodeid: int, ring_id: RingId | None, seqs: Collection[int]) -> None:
        """Record that a node requested the retransmission of a ring's messages with the sequence numbers `seqs`.

        If `ring_id` is None, nothing is recorded.
        """
        for seq in seqs:
            if (message := self.messages.get((ring_id, seq))) is not None:
                message.requested_by |= {nodeid}
                message.missed_by |= {nodeid}

    def record_gap(self, nodeid: int, ring_id: RingId | None, seq: int) -> None:
        """Record that a node in a capture has detected a missing message whose loss wasn't captured."""
        if (message := self.messages.get((ring_id, seq))) is not None:
            message.missed_by |= {nodeid}

    def record_delivered(self, nodeid: int, ring_id: RingId, seq: int, *, is_ordered: bool = True) -> None:
        """Record that Totem delivered the message `seq` of a ring on a node.

        This implies that the node has all earlier messages, unless `is_ordered` is false (for example, because the
        total order rule is disabled).
        """
        if is_ordered:
            self.advance_aru(nodeid, ring_id, seq)
        if (message := self.messages.get((ring_id, seq))) is not None:
            message.delivered |= {nodeid}
