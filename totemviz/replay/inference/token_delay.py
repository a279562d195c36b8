"""Who was late: where the token did not come in time, the node that had it.

A capture shows hops of the token, and who answers knet's pings. Between two hops it was with a few nodes that follow
each other in the ring; of these the one that answered nothing meanwhile had it. When that one is heard again, it tells
what it went through: it answers pings that had waited for it (it stood still), counts its packets anew (its corosync
had ended), or comes out of a ring of its own (it was cut off).

Where the token turned unseen nobody was late: there is a hole in the recording.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import NamedTuple, TypeAlias

import msgspec

from totemviz.replay.capture import knet
from totemviz.replay.inference.message_table import Messages
from totemviz.replay.inference.rings import RingFacts
from totemviz.totem import wire
from totemviz.totem.config import RING_SEQ_STEP
from totemviz.totem.effects import RingId
from totemviz.trace.events import UNKNOWN, NodeSilent, NotRecorded, Silence
from totemviz.units import MS, SECOND

LATE_PART = 10
"""The token is late if it stays away for this part of its timeout longer than an idle ring holds it."""
NEAR_NS = 10 * MS
SLOW_NS = 250 * MS
"""Nobody who runs takes so long to answer a ping."""
HOLE_NS, UNSEEN = 2 * SECOND, 3
"""A node with knet is seen more often; one that sent no more packets than these did not run meanwhile."""
BACK_NS = 120 * SECOND
"""What a node says so long after it is back tells of the time before."""
FOREVER_NS = 1 << 62


Side: TypeAlias = tuple[int, bool | None]
"""A node as its own capture shows it, or that of others; None: what it hears of them."""


class Route(msgspec.Struct, frozen=True):
    """What a message of one flow shows from a moment on: that it left its source, and the nodes it reached.

    UNKNOWN: a stranger's. ``at_home``: its source captured it; ``is_there``: its target did; ``sides``: who is heard.
    """

    since_ns: int
    source: int
    target: int
    target_ip: str
    leaving: bool
    reached: tuple[int, ...]
    inferred: bool
    link: int
    at_home: bool
    is_there: bool
    sides: tuple[Side, ...]


def route_at(routes: Sequence[Route], time_ns: int) -> Route:
    """The route that a flow had at a moment, in most recordings its only one."""
    return routes[0] if len(routes) == 1 else next(one for one in reversed(routes) if one.since_ns <= time_ns)


class _Quiet(NamedTuple):
    """A time in which a node answered nothing: when it was heard last, first asked, and heard again."""

    heard_ns: int
    asked_ns: int
    until_ns: int


class _Hop(NamedTuple):
    """A hop of a ring's token."""

    ring: bytes
    number: int
    time_ns: int
    target: int
    is_there: bool


class _Wait(NamedTuple):
    """A token that was long in coming: it made so many ``hops`` unseen, 0 if it never came.

    ``is_resent``: it came soon after it had been sent again.
    """

    last: _Hop
    until_ns: int
    hops: int = 0
    is_resent: bool = False


class Trouble(NamedTuple):
    """What is to be told of a moment; its times are as the capture has them."""

    time_ns: int
    until_ns: int
    body: NodeSilent | NotRecorded


class Lateness:
    """Looks at all messages and pings in order of time, and says what they come to."""

    def __init__(self, token_ms: int, hold_ns: int, again_ms: int) -> None:
        self._token_ns, self._hold_ns = token_ms * MS, hold_ns
        self._now_ns, self._resent_ns, self._again_ns = 0, 0, again_ms * MS
        self._last: dict[bytes, _Hop] = {}
        self._waits: list[_Wait] = []
        self._still = [(0, 0)]
        self._holes: list[tuple[int, int]] = []
        self._heard: dict[Side, int] = {}
        self._asked: dict[Side, int] = {}
        self._quiet: defaultdict[Side, list[_Quiet]] = defaultdict(list)
        self._pings: dict[bytes, int] = {}
        self._numbers: dict[int, tuple[int, int]] = {}
        self._woke: defaultdict[int, list[int]] = defaultdict(list)
        self._began: defaultdict[int, list[int]] = defaultdict(list)
        self._named: defaultdict[int, list[tuple[int, RingId]]] = defaultdict(list)

    def look(self, messages: Messages, routes: Sequence[Sequence[Route]]) -> None:
        """All messages that are later than those of the last look; each flow has its routes by the time they begin."""
        heard, asked, done_ns = self._heard, self._asked, self._now_ns
        for time_ns, flow, data in zip(messages.times_ns, messages.flows, messages.data, strict=True):
            if time_ns <= done_ns or (route := route_at(routes[flow], time_ns)).source == UNKNOWN:
                continue
            if time_ns - self._now_ns > HOLE_NS and self._now_ns:
                self._still.append((self._now_ns, time_ns))
            self._now_ns = time_ns
            for key in route.sides:
                if key in asked and time_ns - (asked_ns := asked.pop(key)) > SLOW_NS:
                    self._quiet[key].append(_Quiet(heard.get(key, 0), asked_ns, time_ns))
                heard[key] = time_ns
            if data[0] == knet.VERSION:
                self._pinged(time_ns, route, data)
            elif data[3] == wire.ORF_TOKEN:
                self._hop(time_ns, route, data)
            elif data[3] != wire.MCAST:
                self._sought(time_ns, route, wire.decode(data))

    def _pinged(self, time_ns: int, route: Route, data: bytes) -> None:
        """A pong has the ping's stamp, and that the number of the sender's latest packet."""
        stamp = data[7:]
        if data[1] != knet.PING:
            if time_ns - self._pings.pop(stamp, time_ns) > SLOW_NS:
                self._woke[route.source].append(time_ns)
            return
        self._pings[stamp] = time_ns
        if len(self._pings) > 1000:
            self._pings = {one: ns for one, ns in self._pings.items() if time_ns - ns < BACK_NS}
        self._asks(time_ns, route)
        number = int.from_bytes(data[23:25], "big")
        before, pinged_ns = self._numbers.get(route.source, (number, time_ns))
        sent = number - before & 0xFFFF
        self._numbers[route.source] = number, time_ns
        if sent >= 0x8000:
            self._began[route.source].append(time_ns)
        elif sent <= UNSEEN and route.at_home and pinged_ns <= self._still[-1][0]:
            self._still.pop()  # it sent nothing meanwhile: it stood still itself

    def _hop(self, time_ns: int, route: Route, data: bytes) -> None:
        number, ring = wire.token_place(data)
        last = self._last.get(ring)
        if last is not None:
            hops = number - last.number & 0xFFFFFFFF
            if hops == 0:
                self._resent_ns = time_ns
                self._last[ring] = last._replace(is_there=last.is_there or route.is_there)
            if hops == 0 or hops >= 1 << 31:
                return
            if time_ns - last.time_ns > self._token_ns // LATE_PART:
                self._waits.append(
                    _Wait(last, time_ns, hops, not last.is_there and time_ns - self._resent_ns < 2 * NEAR_NS)
                )
        self._last[ring] = _Hop(ring, number, time_ns, route.target, route.is_there)

    def _asks(self, time_ns: int, route: Route) -> None:
        self._asked.setdefault((route.target, route.is_there), time_ns)
        if route.at_home:
            self._asked.setdefault((route.source, None), time_ns)

    def _sought(self, time_ns: int, route: Route, message: wire.Message) -> None:
        """Somebody looks for members or for other rings. That names old rings, and may be the end of one."""
        if isinstance(message, wire.HoldCancel):
            for ring, last in self._last.items():
                if wire.ring_at(ring) == message.ring_id and time_ns - last.time_ns < self._hold_ns:
                    self._last[ring] = last._replace(time_ns=time_ns)  # now it goes on
        elif isinstance(message, wire.MergeDetect):
            self._comes_from(time_ns, route.source, message.ring_id)
        elif isinstance(message, wire.CommitToken):
            for node, entry in zip(message.addr, message.entries, strict=True):
                self._comes_from(time_ns, node, entry.ring_id)
        elif isinstance(message, wire.Join):
            self._comes_from(time_ns, route.source, RingId(route.source, message.ring_seq))
            if not message.is_leave:
                self._asks(time_ns, route)
            for ring in [ring for ring in self._last if wire.ring_at(ring).seq == message.ring_seq]:
                last = self._last.pop(ring)
                if not message.is_leave and time_ns - last.time_ns > self._token_ns // 2:
                    self._waits.append(_Wait(last, time_ns))

    def _comes_from(self, time_ns: int, node: int, ring_id: RingId) -> None:
        """A ring that a node was in, if it may be one of its own."""
        known = self._named[node]
        if ring_id.rep == node and (not known or known[-1][1] != ring_id or time_ns - known[-1][0] > SECOND):
            known.append((time_ns, ring_id))

    # ---------------------------------------------------------------------------------------------- what it comes to

    def troubles(self, facts: RingFacts, nodes: Sequence[int], epoch_ns: int, until_ns: int) -> list[Trouble]:
        """What was found since the last time, in order of time; the times in the events count from ``epoch_ns``.

        A node that is pinged and pings is seen all the time: where nobody is, until that moment, there is a hole.
        """
        found: dict[object, Trouble] = {}
        if self._numbers:
            self._holes += [one for one in self._still[1:] if one[1] < until_ns]
            self._still = [self._still[0], *(one for one in self._still[1:] if one[1] >= until_ns)]
        for wait in self._waits:
            members = facts.members(wire.ring_at(wait.last.ring)) or nodes
            is_whole = not any(wait.last.time_ns <= begun_ns < wait.until_ns for begun_ns, _ in self._holes)
            if wait.hops <= len(members) and is_whole and (body := self._late(wait, facts, members, epoch_ns)):
                found.setdefault((body.nodes, body.until_ns), Trouble(epoch_ns + body.since_ns, wait.until_ns, body))
        for begun_ns, ended_ns in dict.fromkeys(self._holes):
            found[begun_ns] = Trouble(begun_ns, ended_ns, NotRecorded(ended_ns - begun_ns))
        self._waits, self._holes = [], []
        return sorted(found.values(), key=lambda one: one.time_ns)

    def _late(self, wait: _Wait, facts: RingFacts, members: Sequence[int], epoch_ns: int) -> NodeSilent | None:
        """Who had the token, as far as it can be told; None if it was only held as in any idle ring."""
        ring_id, since_ns, until_ns = wire.ring_at(wait.last.ring), wait.last.time_ns, wait.until_ns
        holders = self._holders(wait, members)
        if until_ns - since_ns < self._token_ns // LATE_PART + self._hold_ns * (ring_id.rep in holders):
            return None
        deaf = {node: quiet for node in members if len(members) > 2 and (quiet := self._silence((node, None), wait))}
        sides = ((node, (node, True) in self._heard) for node in members)  # its own capture knows it best
        silent = deaf or {key[0]: quiet for key in sides if (quiet := self._silence(key, wait))}
        nodes, heard_ns = tuple(holders), since_ns
        how: Silence = "kept" if len(holders) == 1 else "one of them"
        if silent:
            nodes = tuple(deaf or [node for node in holders if node in silent] or silent)
            quiet = silent[nodes[0]]
            how = "cut off" if deaf else self._how(nodes[0], quiet, ring_id, facts)
            heard_ns, until_ns = quiet.heard_ns, quiet.until_ns
            since_ns = max(heard_ns, min(quiet.asked_ns, since_ns))
        elif wait.is_resent or (len(holders) > 1 and (until_ns - since_ns + NEAR_NS) % self._again_ns < 2 * NEAR_NS):
            nodes, how = (), "lost"  # whoever had sent it sent it again, seen here or not
        end_ns = UNKNOWN if until_ns == FOREVER_NS else until_ns - epoch_ns
        return NodeSilent(nodes, how, max(0, heard_ns - epoch_ns), max(0, since_ns - epoch_ns), end_ns)

    def _holders(self, wait: _Wait, members: Sequence[int]) -> Sequence[int]:
        """Who may have had the token: those between two hops; of one that never came all until the next capture."""
        at = members.index(wait.last.target) if wait.last.target in members else 0
        chain = [*members[at:], *members[:at]]
        captured = [place for place, node in enumerate(chain) if (node, True) in self._heard]
        return chain[: wait.hops or max(1, min(captured, default=len(chain)))]

    def _silence(self, key: Side, wait: _Wait) -> _Quiet | None:
        """A time without an answer, if it is most of that wait, or ended with late answers.

        Without pings it shows when all look for members.
        """
        quiet = [*self._quiet[key]]
        if self._now_ns - self._asked.get(key, self._now_ns) > SECOND:
            quiet.append(_Quiet(self._heard.get(key, 0), self._asked[key], FOREVER_NS))
        for one in quiet:
            shared_ns = min(one.until_ns, wait.until_ns) - max(one.asked_ns, wait.last.time_ns)
            is_most = 2 * shared_ns > wait.until_ns - wait.last.time_ns
            joins_not = not wait.hops and 0 <= one.asked_ns - wait.until_ns < SLOW_NS
            if (
                is_most
                or (joins_not and one.until_ns - one.asked_ns > SECOND)
                or (shared_ns > 0 and self._woke_in(key, one))
            ):
                return one
        return None

    def _woke_in(self, key: Side, quiet: _Quiet) -> bool:
        return any(0 <= time_ns - quiet.until_ns < SECOND for time_ns in self._woke[key[0]])

    def _how(self, node: int, quiet: _Quiet, ring_id: RingId, facts: RingFacts) -> Silence:
        """What a silent node went through, by the first ring that it names when it is back.

        A process that starts adds one to the number of the last ring.
        """
        until_ns = quiet.until_ns
        if until_ns == FOREVER_NS:
            return "gone"
        if self._woke_in((node, True), quiet):
            return "stood still"
        first = next((one for time_ns, one in self._named[node] if 0 <= time_ns - until_ns < BACK_NS), ring_id)
        if (first.seq - ring_id.seq) % RING_SEQ_STEP or any(
            0 <= time_ns - until_ns < BACK_NS for time_ns in self._began[node]
        ):
            return "ended"
        return "cut off" if first.seq > ring_id.seq and not facts.on_wire(first) else "silent"
