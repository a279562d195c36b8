"""The messages to everybody: who sent them, how far each copy is, who has them, who misses them.

A node *has* a message when Totem has delivered it there (``packet_delivered``): in its place of the one order, so with
all that came before it. That is what ✓ means wherever it stands, in the ring as in the table of writes.
"""

from __future__ import annotations

import copy
from collections.abc import Collection

import msgspec

from totemviz.totem import wire
from totemviz.totem.effects import RingId
from totemviz.trace import events as ev

Nodes = frozenset[int]
Key = tuple[RingId, int]
NOBODY: Nodes = frozenset()
ROOM = 8
"""So many more messages are known than was worth it before somebody tidies up."""

NO_ARU = 0xFFFFFFFF
"""What the first token of a ring carries in the place of an aru (``orf_token_send_initial``)."""


class Message(msgspec.Struct):
    """One message and its copies. ``source`` sent it last, ``origin`` first; ``sent`` are the events that sent it.

    ``wanted``: who lacked it when it was last sent. ``flying``: copies on their way. ``lost``: those that did not get
    theirs. ``received``: who got one, ``delivered``: who has it. ``asked``: who has asked for it through the token.
    ``again_as``: its number in the new ring in which recovery sends it again. ``lent``: who has it from there, and
    loses it if that ring does not come to be.
    A recording tells of copies only what was captured, and never what is delivered.
    """

    ring_id: RingId
    seq: int
    origin: int
    source: int
    sent: tuple[int, ...]
    sent_ns: int
    hop: int
    wanted: Nodes
    yours: bool = False
    flying: Nodes = NOBODY
    lost: Nodes = NOBODY
    received: Nodes = NOBODY
    delivered: Nodes = NOBODY
    asked: Nodes = NOBODY
    again_as: int = 0
    lent: Nodes = NOBODY


class Shelf(msgspec.Struct):
    """What a node has of the order: every message of a ring up to ``aru``, as far as is known.

    While a new ring is made it is still the old one; then ``before`` is that ring, and up to where the node had it.
    ``first``: the number of the new ring's first message of its own; those before carried what recovery sent again.
    ``token_aru`` stood on the token when it last came.
    """

    ring_id: RingId
    aru: int
    first: int
    before: Key | None = None
    token_aru: int = 0


class Messages:
    """What is worth knowing of messages at a moment: those that are not everywhere yet, and the latest.

    ``safe``: up to where the members of a ring know that all of them have every message.
    """

    def __init__(self, simulated: bool = True) -> None:
        self.simulated = simulated
        self.known: dict[Key, Message] = {}
        self.hops: dict[RingId, int] = {}
        self.shelves: dict[int, Shelf] = {}
        self.safe: dict[RingId, int] = {}
        self._room = ROOM
        self._by_event: dict[int, Message] = {}
        self._carriers: dict[int, RingId] = {}
        """Of what recovery sends again: the ring that is made, by the event that sent it."""

    def copy(self) -> Messages:
        """An independent twin of the same moment."""
        twin = Messages(self.simulated)
        twin.known = {key: copy.copy(message) for key, message in self.known.items()}
        twin.hops, twin._room, twin.safe = dict(self.hops), self._room, dict(self.safe)
        twin.shelves = {nodeid: copy.copy(shelf) for nodeid, shelf in self.shelves.items()}
        twin._by_event = {event: twin.known[m.ring_id, m.seq] for event, m in self._by_event.items()}
        twin._carriers = dict(self._carriers)
        return twin

    def age(self, message: Message) -> int:
        """How often the token has been received in its ring since it was last sent."""
        return self.hops.get(message.ring_id, 0) - message.hop

    def takes(self, nodeid: int, ring_id: RingId) -> bool:
        """Whether a node still has its messages from this ring."""
        shelf = self.shelves.get(nodeid)
        return shelf is not None and shelf.ring_id == ring_id

    def aru(self, nodeid: int, ring_id: RingId | None) -> int:
        """Up to where a node has, or had, every message of a ring; UNKNOWN if it has no part in it."""
        shelf = self.shelves.get(nodeid)
        if shelf is None or ring_id is None or ring_id not in (shelf.ring_id, shelf.before and shelf.before[0]):
            return ev.UNKNOWN
        aru = shelf.aru if shelf.ring_id == ring_id or shelf.before is None else shelf.before[1]
        aru = max(aru, self.safe.get(ring_id, ev.UNKNOWN))
        while (after := self.known.get((ring_id, aru + 1))) is not None and nodeid in after.received:
            aru += 1
        return aru

    def installed(self, nodeid: int, ring_id: RingId, aru: int) -> None:
        """From now on the node has its messages from this ring. Of those that are no more nobody asks for anything."""
        old = self.shelves.get(nodeid)
        if old is not None and old.ring_id == ring_id:
            return
        before = (old.ring_id, old.aru) if old is not None else None
        for message in self.known.values():
            message.lent -= {nodeid}
        self.shelves[nodeid] = Shelf(ring_id, aru, max(aru, 0) + 1, before)
        self._forget_rings()

    def gone(self, nodeid: int) -> None:
        """Its corosync is no more, nor is what it had."""
        self.shelves.pop(nodeid, None)

    def token_received(self, nodeid: int, ring_id: RingId, aru: int) -> None:
        """The token moves on, and what was sent grows older.

        What it said all have, twice in a row at the same node, they have (``totemsrp.c: messages_free``).
        """
        self.hops[ring_id] = self.hops.get(ring_id, 0) + 1
        if (shelf := self.shelves.get(nodeid)) is not None:
            aru = 0 if aru == NO_ARU else aru
            if (safe := min(aru, shelf.token_aru)) > self.safe.get(ring_id, 0):
                self.safe[ring_id] = safe
            shelf.token_aru = aru

    def has_all(self, nodeid: int, ring_id: RingId | None, aru: int) -> None:
        """A node has every message of a ring up to this one."""
        shelf = self.shelves.get(nodeid)
        if shelf is not None and shelf.ring_id == ring_id and shelf.aru < aru:
            shelf.aru = aru

    def _tidy(self) -> None:
        """Forget what everybody has, but for the latest message of each ring, and the latest of yours."""
        latest = {(m.ring_id, m.yours): m for m in self.known.values()}
        least: dict[RingId, int] = {}
        for shelf in self.shelves.values():
            if shelf.aru >= 0:
                least[shelf.ring_id] = min(shelf.aru, least.get(shelf.ring_id, shelf.aru))
        for message in [*self.known.values()]:
            is_open = bool(message.flying or message.lost or message.asked)
            is_open |= message.seq > least.get(message.ring_id, message.seq)
            if not is_open and message is not latest[message.ring_id, message.yours] and self.age(message) > 1:
                self._forget(message)
        self._room = 2 * len(self.known) + ROOM

    def _forget(self, message: Message) -> None:
        del self.known[message.ring_id, message.seq]
        for event in message.sent:
            del self._by_event[event]
            self._carriers.pop(event, None)

    def _forget_rings(self) -> None:
        """Of rings that are no more only what recovery sent again is still worth telling."""
        shelves = self.shelves.values()
        rings = {shelf.ring_id for shelf in shelves}
        before = {shelf.before[0] for shelf in shelves if shelf.before is not None}
        for message in [*self.known.values()]:
            if message.ring_id not in rings and not (message.again_as and message.ring_id in before):
                self._forget(message)
        self.hops = {ring_id: hops for ring_id, hops in self.hops.items() if ring_id in rings}
        self.safe = {ring_id: safe for ring_id, safe in self.safe.items() if ring_id in rings}

    def ordered(self, event: ev.Event, key: Key, members: Collection[int], yours: bool) -> None:
        """A new message gets this place, and leaves. After a power cut a ring id may be used a second time."""
        if key in self.known:
            self._forget(self.known[key])
        if len(self.known) >= self._room:
            self._tidy()
        others = frozenset(members) - {event.node}
        message = Message(*key, event.node, event.node, (), event.time_ns, self.hops.get(key[0], 0), others, yours)
        message.received = frozenset((event.node,))
        message.flying = others if self.simulated else NOBODY
        self.known[key] = message

    def sent(self, event: ev.Event, body: ev.DatagramSent, members: Collection[int]) -> None:
        """A node sends it to all members, for the first time or again; in recovery within one of a new ring."""
        again_as, carrier = 0, None
        try:
            packet = wire.decode(body.data)
            if isinstance(packet, wire.Mcast) and packet.encapsulated == wire.ENCAPSULATED:
                again_as, carrier, packet = packet.seq, packet.ring_id, wire.decode(packet.payload)
        except wire.WireError:
            return  # a timeline that somebody else wrote
        if not isinstance(packet, wire.Mcast):
            return
        key = packet.ring_id, packet.seq
        if key not in self.known:  # a recording does not tell of the order
            self.ordered(event, key, members, yours=False)
        message = self.known[key]
        if message.sent:
            message.source, message.sent_ns, message.hop = event.node, event.time_ns, self.hops.get(key[0], 0)
            lacking = (message.wanted | {message.origin}) - message.received
            message.flying = lacking if self.simulated else NOBODY
            message.lost = message.asked = NOBODY
            if not message.again_as:  # in recovery all who have it send it: the first tells who lacked it
                message.wanted, message.again_as = lacking, again_as
        message.sent = (*message.sent, event.id)
        self._by_event[event.id] = message
        if carrier is not None:
            self._carriers[event.id] = carrier

    def copy_received(self, event: ev.Event, sent: int, ring_id: RingId | None, state: str) -> None:
        """A node reads its copy; in vain if it is not in that ring, or not yet: then its queues begin anew.

        What recovery sends again it keeps only while it recovers itself (``totem.table``: own-ring mcast).
        """
        message = self._by_event.get(sent if sent >= 0 else event.cause)
        if message is None:
            return
        carrier = self._carriers.get(sent)
        keeps = ("RECOVERY",) if carrier is not None else ("OPERATIONAL", "GATHER")
        if self.simulated and (ring_id != (carrier or message.ring_id) or state not in keeps):
            self.copy_lost(event.node, sent)
            return
        if carrier is not None and event.node not in message.received:
            message.lent |= {event.node}
        message.received |= {event.node}
        message.flying -= {event.node}
        message.lost -= {event.node}
        message.asked -= {event.node}

    def gathers(self, nodeid: int) -> None:
        """A node looks for members: what it had from a recovery that came to nothing is gone."""
        for message in self.known.values():
            if nodeid in message.lent:
                message.lent -= {nodeid}
                message.received -= {nodeid}
                message.lost |= {nodeid}

    def copy_waits(self, event: ev.Event, sent: int) -> None:
        """A copy is there, but nobody reads it."""
        if (message := self._by_event.get(sent)) is not None:
            message.flying -= {event.node}

    def copy_lost(self, target: int, sent: int) -> None:
        message = self._by_event.get(sent)
        if message is not None and target in message.flying:
            message.flying -= {target}
            message.lost |= {target}

    def asked(self, nodeid: int, ring_id: RingId | None, seqs: Collection[int]) -> None:
        for seq in seqs:
            if ring_id is not None and (message := self.known.get((ring_id, seq))) is not None:
                message.asked |= {nodeid}

    def delivered(self, nodeid: int, ring_id: RingId, seq: int) -> None:
        """Totem hands it up in its place of the order: now the node has it."""
        self.has_all(nodeid, ring_id, seq)
        if (message := self.known.get((ring_id, seq))) is not None:
            message.delivered |= {nodeid}
