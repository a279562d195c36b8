"""What keeps the token of a ring from moving: a token timer that expires names it as its cause."""

from __future__ import annotations

from totemviz.totem.effects import RingId
from totemviz.totem.wire import ORF_TOKEN, Token, decode


class Obstacles:
    """One event per ring whose token stands still, and which node has whose token."""

    def __init__(self) -> None:
        self._events: dict[RingId, int] = {}
        self._held: dict[int, RingId] = {}

    def token_received(self, nodeid: int, ring_id: RingId) -> None:
        """A node accepted the ring's token: nothing hinders it any more."""
        self._held[nodeid] = ring_id
        if self._events:
            self._events.pop(ring_id, None)

    def token_left(self, nodeid: int) -> None:
        """The node has sent the token on, or lost it."""
        self._held.pop(nodeid, None)

    def datagram_hindered(self, datagram: bytes, event: int) -> None:
        """If this datagram is a token, ``event`` keeps it from moving."""
        if datagram[3] == ORF_TOKEN:
            token = decode(datagram)
            assert isinstance(token, Token)
            self._events.setdefault(token.ring_id, event)

    def node_stopped(self, nodeid: int, event: int) -> None:
        """The token, if the node has it, goes nowhere because of ``event``."""
        if nodeid in self._held:
            self._events.setdefault(self._held[nodeid], event)

    def ring_hindered(self, ring_id: RingId, event: int) -> None:
        """A ring that is being formed gets no further because of ``event``, whatever hindered it before."""
        self._events[ring_id] = event

    def of(self, ring_id: RingId, otherwise: int) -> int:
        """The event that keeps the ring's token from moving, ``otherwise`` if nothing is known to."""
        return self._events.get(ring_id, otherwise)
