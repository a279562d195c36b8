"""Compact storage of the token visits of a healthy recorded ring.

Most of a capture consists of tokens that request no retransmissions, and messages that reach every node. Their events
are generated only when they are read.

The token's `aru` ("all received up to") is the sequence number up to which the node `aru_addr` has every message.
"""

from collections.abc import Iterator

import msgspec

from totemviz.events.events import NO_CAUSE, UNKNOWN, DatagramReceived, DatagramSent, Event
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import MessagesMulticast, RetransmitChecked, TokenPassed, TokenReceived
from totemviz.protocols.totem.seq import U32_MASK
from totemviz.protocols.totem.token import get_token_event_fields

MAX_MESSAGES_PER_VISIT = 16_384
"""The size of corosync's sort queue. If the sequence number grows by more in one visit, a token is corrupt."""


def infer_token_stages(
    incoming: wire.Token,
    outgoing: wire.Token,
    node: int,
    target: int,
    resent: tuple[int, ...] = (),
    *,
    held: bool = False,
) -> tuple[RetransmitChecked, MessagesMulticast, TokenPassed]:
    """Infer what a node did during a token visit by comparing the token that it received with the one that it sent.

    Args:
        incoming: The token that the node received.
        outgoing: The token that it forwarded.
        node: The ID of the node.
        target: The ID of the next node in the ring.
        resent: The sequence numbers of the messages that the node retransmitted.
        held: Whether the node held the token before it forwarded it, because the ring was idle.

    Returns:
        The event bodies for the retransmit check, the new multicasts, and the passing of the token.
    """
    already_requested = set(incoming.rtr)
    requested = tuple(seq for ring, seq in outgoing.rtr if (ring, seq) not in already_requested)
    # A node puts its own ID on the token only if it lacks the message after aru.
    first_missing = (outgoing.aru + 1) & U32_MASK
    is_behind = outgoing.aru_addr == node and outgoing.aru != outgoing.seq
    is_missing = is_behind and first_missing not in requested
    missing = ((first_missing, UNKNOWN),) if is_missing else ()
    checked = RetransmitChecked(resent, requested, missing, UNKNOWN)

    count = (outgoing.seq - incoming.seq) & U32_MASK
    if count > MAX_MESSAGES_PER_VISIT:
        count = 0
    multicast = MessagesMulticast((incoming.seq + 1) & U32_MASK, count, UNKNOWN)

    # The token shows the node's own aru only if the node was allowed to update the token's aru or actually updated it.
    could_update_aru = incoming.aru_addr in (0, node)
    has_updated_aru = outgoing.aru_addr == node or outgoing.aru != incoming.aru
    is_own_aru = could_update_aru or has_updated_aru
    own_aru = outgoing.aru if is_own_aru else UNKNOWN
    passed = TokenPassed(*get_token_event_fields(outgoing), own_aru, target, held)
    return checked, multicast, passed


class CompactTokenRun(msgspec.Struct, gc=False):
    """Consecutive uneventful token visits at one node, with the multicasts between them.

    The run starts with an incoming token and ends with an outgoing one. The node forwards each token immediately, and
    no retransmissions are requested.

    Attributes:
        id: The ID of the first event in the timeline.
        node: The ID of the node that the token visits.
        target: The ID of the next node in the ring.
        times_ns: The time of each datagram since the start of the timeline.
        sources: The node ID of each datagram's sender.
        datagrams: The datagrams that the node sent or received, with one copy of each multicast.
    """

    id: int
    node: int
    target: int
    times_ns: tuple[int, ...]
    sources: tuple[int, ...]
    datagrams: tuple[bytes, ...]

    @property
    def time_ns(self) -> int:
        """The arrival time of the first token, counted from the start of the timeline."""
        return self.times_ns[0]

    @property
    def event_count(self) -> int:
        """The number of events that `expand` yields, which is computed without expanding the run."""
        first_token = wire.decode_token(self.datagrams[0])
        last_token = wire.decode_token(self.datagrams[-1])
        multicast_count = last_token.seq - first_token.seq
        token_count = len(self.datagrams) - multicast_count
        visit_count = token_count // 2  # Each visit has an incoming and an outgoing token.
        received_count = len(self.sources) - self.sources.count(self.node)
        # Count one event for each send, one for each receipt, and four for each visit.
        return len(self.datagrams) + received_count + 4 * visit_count

    def expand(self) -> Iterator[Event]:
        """Yield the events that this run stands for, in order, with consecutive IDs that start at `id`."""
        node = self.node
        event_id = self.id
        checked_id = NO_CAUSE
        previous_ns = self.time_ns
        kinds = list(map(wire.peek_type_name, self.datagrams))
        tokens = (
            wire.decode_token(data) for data, kind in zip(self.datagrams, kinds, strict=True) if kind == "orf_token"
        )
        for time_ns, source, data, kind in zip(self.times_ns, self.sources, self.datagrams, kinds, strict=True):
            is_token = kind == "orf_token"
            is_incoming = source != node
            if is_incoming:
                sent = DatagramSent(source, node if is_token else 0, kind, data)
                yield Event(event_id, time_ns, source, NO_CAUSE, sent, inferred=True)
                yield Event(event_id + 1, time_ns, node, event_id, DatagramReceived(source, event_id, kind))
                event_id += 2
            if is_token and is_incoming:  # Stages 1 and 2
                incoming = next(tokens)
                received = TokenReceived(incoming.ring_id, *get_token_event_fields(incoming), UNKNOWN, UNKNOWN)
                checked, multicast, passed = infer_token_stages(incoming, next(tokens), node, self.target)
                yield Event(event_id, time_ns, node, event_id - 1, received, inferred=True)
                yield Event(event_id + 1, time_ns, node, event_id, checked, inferred=True)
                checked_id = event_id + 1
                event_id += 2
            elif is_token:  # Stages 3 and 4. As in a simulation, stage 3 ends after the packets that it sends.
                yield Event(event_id, previous_ns, node, checked_id, multicast, inferred=True)
                yield Event(event_id + 1, time_ns, node, event_id, passed, inferred=True)
                yield Event(event_id + 2, time_ns, node, event_id + 1, DatagramSent(node, self.target, kind, data))
                event_id += 3
            elif not is_incoming:  # The node's own multicast
                yield Event(event_id, time_ns, node, checked_id, DatagramSent(node, 0, kind, data))
                event_id += 1
            previous_ns = time_ns
