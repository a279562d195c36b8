"""What a node does with a token, and what it sees of a healthy ring: events are made of that when somebody looks.

Most of what a recorded ring sends is a token that asks for nothing, and messages that reach everybody.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice

import msgspec

from totemviz.totem import wire
from totemviz.totem.effects import MessagesMulticast, RetransmitChecked, TokenPassed, TokenReceived
from totemviz.totem.token import carried
from totemviz.trace.events import NO_CAUSE, UNKNOWN, Body, DatagramReceived, DatagramSent, Event


def stages(
    came: wire.Token, went: wire.Token, node: int, target: int, resent: tuple[int, ...] = (), *, held: bool = False
) -> tuple[RetransmitChecked, MessagesMulticast, TokenPassed]:
    """Stages 2 to 4 of a visit, from the difference between the token that came and the one that went on."""
    listed = set(came.rtr)
    requested = tuple(seq for ring, seq in went.rtr if (ring, seq) not in listed)
    is_own = came.aru_addr in (0, node) or went.aru_addr == node or went.aru != came.aru
    return (
        RetransmitChecked(resent, requested, (), UNKNOWN),
        MessagesMulticast(came.seq + 1 & 0xFFFFFFFF, went.seq - came.seq & 0xFFFFFFFF, UNKNOWN),
        TokenPassed(*carried(went), went.aru if is_own else UNKNOWN, target, held),
    )


class Turns(msgspec.Struct, gc=False):
    """Visits of a token at one node, which sends it on to ``target`` at once, and the messages between them.

    ``id``: of its first event; ``times_ns``, ``sources`` and ``datagrams``: of all that came there or went, one of
    several copies. The first is a token that comes, the last one that goes; nothing is asked for again.
    """

    id: int
    node: int
    target: int
    times_ns: tuple[int, ...]
    sources: tuple[int, ...]
    datagrams: tuple[bytes, ...]

    @property
    def time_ns(self) -> int:
        """When the token came first."""
        return self.times_ns[0]

    @property
    def size(self) -> int:
        """How many events these are: one of each datagram, one more where it arrives, four more of a visit."""
        first, last = (wire.decode_token(self.datagrams[at]).seq for at in (0, -1))  # each message counts it up
        visits = (len(self.datagrams) - (last - first)) // 2
        return 2 * len(self.sources) - self.sources.count(self.node) + 4 * visits

    def events(self) -> Iterator[Event]:
        """As if each datagram had been told by itself."""
        node, number, cause = self.node, self.id, NO_CAUSE
        tokens = (wire.decode_token(data) for data in self.datagrams if data[3] == wire.ORF_TOKEN)
        steps: Iterator[Body] = iter(())
        for time_ns, source, data in zip(self.times_ns, self.sources, self.datagrams, strict=True):
            is_token, kind = data[3] == wire.ORF_TOKEN, wire.TYPE_NAMES[data[3]]
            if source == node:
                if is_token:
                    yield Event(number, time_ns, node, cause, next(steps), inferred=True)
                    cause, number = number, number + 1
                sent = DatagramSent(node, self.target if is_token else 0, kind, data)
                yield Event(number, time_ns, node, cause, sent)
                number += 1
                continue
            sent = DatagramSent(source, node if is_token else 0, kind, data)
            yield Event(number, time_ns, source, NO_CAUSE, sent, inferred=True)
            yield Event(number + 1, time_ns, node, number, DatagramReceived(source, number, kind))
            number += 2
            if is_token:
                came, went = next(tokens), next(tokens)
                received = TokenReceived(came.ring_id, *carried(came), UNKNOWN, UNKNOWN)
                steps = iter((received, *stages(came, went, node, self.target)))
                for body in islice(steps, 3):
                    yield Event(number, time_ns, node, number - 1, body, inferred=True)
                    number += 1
                cause = number - 1
