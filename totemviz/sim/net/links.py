"""The wires: one link per ordered pair of nodes, each with delay, jitter, loss, duplication, and a cut.

A multicast is one copy per configured node, the sender's own copy included, which comes back through a local socket and
never meets the wire (libknet: ``_dispatch_to_local``). Chance is drawn from one stream per link, and only where a link
has some to give.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import permutations
from random import Random

import msgspec

from totemviz.trace.events import BY_CHANCE
from totemviz.units import US, Duration

LOOPBACK_NS = 5 * US
DEVICE = 0
"""The quorum device's end of a link: it is no node, and gets no datagrams."""


class NetworkSpec(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """What every link does. The default delay is that of three real nodes, whose token went around in 0.16 ms.

    ``logged``: corosync logs which hosts it cannot reach over knet, and when it hears them again; with several links it
    always does.
    """

    delay: Duration = Duration(50 * US)
    jitter: Duration = Duration(0)
    loss_percent: float = 0.0
    logged: bool = False


class Link(msgspec.Struct):
    """State of the link from one node to another. ``changed_by`` is the event that last changed it, -1 for none."""

    delay_ns: int
    jitter_ns: int = 0
    loss_percent: float = 0.0
    duplicate_percent: float = 0.0
    cut: bool = False
    changed_by: int = -1
    dead_end: int = -1
    """The event that ended knet's link to there, while the sender still takes it; -1 for none."""


class Drop(msgspec.Struct):
    """The next ``count`` datagrams of a type are lost on their way to ``target`` (0: to everybody else)."""

    count: int
    target: int
    cause: int


class Network:
    """All links of a cluster."""

    def __init__(
        self,
        nodeids: Iterable[int],
        link: Link,
        streams: Callable[[str], Random],
        schedule: Callable[..., None],
        arrive: Callable[[int, int, int, bytes], None],
        lose: Callable[[int, int, int, bytes, str, int], None],
        *,
        has_device: bool = False,
    ) -> None:
        """``schedule(delay_ns, action, *args)``; ``streams(name)`` gives the random stream of that name.

        ``arrive`` is given source, target, the id of the event that sent it, and the datagram; ``lose``, when a copy
        will not arrive, also why, and the event that is to blame (-1: the dice).
        """
        self._nodeids = tuple(nodeids)
        self._others = (DEVICE,) if has_device else ()
        self._schedule, self._arrive, self._lose = schedule, arrive, lose
        self.links = {pair: msgspec.structs.replace(link) for pair in permutations((*self._nodeids, *self._others), 2)}
        self._link, self._named_stream = link, streams
        self._streams = {pair: streams(f"network/{pair[0]}→{pair[1]}") for pair in self.links}
        self.drops: dict[int, Drop] = {}
        """What somebody asked to lose, by the type of datagram."""
        self.held: dict[tuple[int, int], list[tuple[int, int, int, bytes]]] = {}
        """What waits until the next datagram has overtaken it, by link."""

    def add(self, nodeid: int) -> None:
        """One node more, with links as they all were at the beginning."""
        for pair in [pair for other in (*self._nodeids, *self._others) for pair in ((nodeid, other), (other, nodeid))]:
            self.links[pair] = msgspec.structs.replace(self._link)
            self._streams[pair] = self._named_stream(f"network/{pair[0]}→{pair[1]}")
        self._nodeids = (*self._nodeids, nodeid)

    def send(self, source: int, target: int, datagram: bytes, sent: int) -> None:
        """Put a datagram on its way to ``target``, or to everybody if 0."""
        if target in (0, source):
            self._schedule(LOOPBACK_NS, self._arrive, source, source, sent, datagram)
        if target == source:
            return
        drop = self.drops.get(datagram[3])
        if drop is not None:
            drop.count -= 1
            if drop.count <= 0:
                del self.drops[datagram[3]]
        for nodeid in (target,) if target else self._nodeids:
            if nodeid != source:
                self._copy(source, nodeid, datagram, sent, drop)

    def _copy(self, source: int, target: int, datagram: bytes, sent: int, drop: Drop | None) -> None:
        link, copy = self.links[source, target], (source, target, sent, datagram)
        if drop is not None and drop.target in (0, target):
            self._lose(*copy, "dropped by hand", drop.cause)
            return
        if link.cut or link.dead_end >= 0:
            self._lose(*copy, "link is cut", link.changed_by if link.cut else link.dead_end)
            return
        delay_ns = link.delay_ns
        if link.jitter_ns or link.loss_percent or link.duplicate_percent:
            stream = self._streams[source, target]
            if link.loss_percent and stream.random() * 100 < link.loss_percent:
                self._lose(*copy, BY_CHANCE, -1)
                return
            if link.jitter_ns:
                delay_ns += stream.randrange(link.jitter_ns)
            if link.duplicate_percent and stream.random() * 100 < link.duplicate_percent:
                self._schedule(delay_ns + link.delay_ns, self._arrive, *copy)
        self._schedule(delay_ns, self._arrive, *copy)
        for late in self.held.pop((source, target), ()):
            self._schedule(delay_ns + 1, self._arrive, *late)
