"""Tracking of why a ring's token has stalled, so that a token timeout can name its cause."""

from totemviz.events.events import EventId
from totemviz.protocols.totem.effects import RingId, TokenIgnored, TokenReceived
from totemviz.protocols.totem.seq import seq_lte
from totemviz.protocols.totem.wire import ORF_TOKEN, decode_token, peek_type


class TokenStallCauses:
    """A tracker of the event that stalled each ring's token, so that a later token timeout can name it as its cause.

    The simulator reports token movements and faults through the `note_*` methods, and looks up the result with
    `get_cause`.
    """

    def __init__(self) -> None:
        self._causes: dict[RingId, EventId] = {}
        """The ID of the event that has stalled the token, for each ring whose token is stalled."""
        self._held_rings: dict[int, RingId] = {}
        """The ring whose token each node holds, by node ID."""
        self._newest_seqs: dict[RingId, int] = {}
        """The `token_seq` of the newest token that any node has read, for each ring."""

    def note_token_received(self, nodeid: int, token: TokenReceived) -> None:
        """Note that a node has accepted a ring's token, which clears the ring's stall cause."""
        self._held_rings[nodeid] = token.ring_id
        self._newest_seqs[token.ring_id] = token.token_seq
        if self._causes:
            self._causes.pop(token.ring_id, None)

    def note_token_ignored(self, token: TokenIgnored) -> None:
        """Note that a token has reached a node that didn't accept it."""
        newest = self._newest_seqs.get(token.ring_id)
        if newest is None or seq_lte(newest, token.token_seq):
            self._newest_seqs[token.ring_id] = token.token_seq

    def has_arrived(self, datagram: bytes) -> bool:
        """Return whether a node has already read the encoded token `datagram`, or a newer token of its ring."""
        token = decode_token(datagram)
        newest = self._newest_seqs.get(token.ring_id)
        return newest is not None and seq_lte(token.token_seq, newest)

    def is_holding_token(self, nodeid: int) -> bool:
        """Return whether a node has accepted a token and hasn't passed it on, or has one waiting in its socket."""
        return nodeid in self._held_rings

    def note_token_released(self, nodeid: int) -> None:
        """Note that a node has forwarded or lost the token."""
        self._held_rings.pop(nodeid, None)

    def note_packet_blocked(self, datagram: bytes, event: EventId, queued_on: int | None = None) -> None:
        """Note that `event` delayed or dropped the encoded Totem packet `datagram`.

        If the packet is a token, the event becomes the cause of its ring's stall, unless there is an earlier cause.
        Other packets are ignored. `queued_on` is the ID of the node in whose socket the packet waits, if any.
        """
        if peek_type(datagram) == ORF_TOKEN:
            token = decode_token(datagram)
            self._causes.setdefault(token.ring_id, event)
            if queued_on is not None:
                self._held_rings[queued_on] = token.ring_id

    def note_node_stopped(self, nodeid: int, event: EventId) -> None:
        """Note that `event` blocked, paused, or killed corosync on a node.

        If the node holds the token, the event becomes the cause of its ring's stall, unless there is an earlier cause.
        """
        if nodeid in self._held_rings:
            self._causes.setdefault(self._held_rings[nodeid], event)

    def forget_wait(self, nodeid: int) -> None:
        """Forget why the token is stuck on a node, because that wait was too short to explain a timeout."""
        if nodeid in self._held_rings:
            self._causes.pop(self._held_rings[nodeid], None)

    def forget_cause(self, event: EventId) -> None:
        """Forget `event` as the cause of any stall, because its effect on the token has ended."""
        self._causes = {ring_id: cause for ring_id, cause in self._causes.items() if cause != event}

    def note_formation_blocked(self, ring_id: RingId, event: EventId) -> None:
        """Store `event` as the reason why the new ring `ring_id` can't form, replacing any earlier cause."""
        self._causes[ring_id] = event

    def get_cause(self, ring_id: RingId, default: EventId) -> EventId:
        """Return the ID of the event that stalled a ring's token, or `default` if none is known."""
        return self._causes.get(ring_id, default)
