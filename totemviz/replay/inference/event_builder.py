"""Messages of a cluster become the events of a timeline, in order of time.

The n-1 copies of one multicast, seen in one file or several, become one ``DatagramSent``, each arrival a
``DatagramReceived``, and ``NodeObserver`` adds what follows from them. Events are written as soon as nothing can come
before them any more, so memory goes to the messages that are not told yet. A healthy ring is told in one step
(``Turns``): its events are made when somebody looks.

A datagram that is only seen where it arrives gets an inferred ``DatagramSent`` at that moment. If no file has a maker
(a mirror port, or two nodes only) every arrival on the wire is taken for a reception, inferred too.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from ipaddress import ip_address
from operator import itemgetter
from typing import TypeAlias

import msgspec

from totemviz.replay.capture import knet
from totemviz.replay.inference.flows import Flow, Traffic
from totemviz.replay.inference.link_state import HostLinks
from totemviz.replay.inference.message_table import Messages
from totemviz.replay.inference.node_identity import Cluster
from totemviz.replay.inference.node_state import NodeObserver
from totemviz.replay.inference.pending_events import Draft, Drafts
from totemviz.replay.inference.rings import RingFacts
from totemviz.replay.inference.token_delay import FOREVER_NS, HOLE_NS, Lateness, Route, Side, Trouble, route_at
from totemviz.totem import wire
from totemviz.totem.effects import RingId
from totemviz.trace.events import (
    UNKNOWN,
    WORLD,
    DatagramReceived,
    DatagramSent,
    NodeAdded,
    NodeInfo,
    NodeSilent,
)
from totemviz.trace.token_runs import Turns
from totemviz.units import MS, SECOND

COPIES_WITHIN_NS = 45 * MS
"""The copies of one multicast leave within this time, on a busy machine, too; a join is repeated after 50 ms."""
TRANSIT_WITHIN_NS = 500 * MS
"""An arrival belongs to the latest matching datagram sent within this time."""

VISIT_WITHIN_NS = SECOND
"""Nobody who watches waits longer for a node to pass the token on, but for the time an idle ring holds it."""

SEQ_REORDERED, SEQ_WRAPPED = 64, 0x8000
"""knet's packet numbers may come in another order by so many; further back than half their range is a wrap."""

_WRITTEN_TOGETHER = 4096

_decoded = lru_cache(maxsize=8)(wire.decode)  # the copies of a multicast come one after the other

_Key: TypeAlias = tuple[int, int, bytes]
"""What tells a message from all others of its time: sender, knet's number of the packet (0: none), bytes."""


class _Sent(msgspec.Struct):
    """A message on its way: the event, the targets whose copy was seen leaving, the nodes it reached."""

    draft: Draft
    leaving: set[str]
    reached: set[int]


class Teller:
    """Tells messages as drafts of events."""

    def __init__(self, nodes: list[int], drafts: Drafts, token_ms: int, hold_ns: int, again_ms: int) -> None:
        self.drafts = drafts
        self._token_ms, self._hold_ns = token_ms, hold_ns
        self._links: dict[int, HostLinks] = {}
        self._named = set(nodes)
        self._routes: list[list[Route]] = []
        self._home = UNKNOWN
        self._sources: list[int] = []
        self._on_the_way: dict[tuple[int, int, bytes], list[_Sent]] = {}
        self._observers: dict[int, NodeObserver] = {}
        self._numbers: dict[int, int] = {}
        self._told_ns = drafts.epoch_ns
        self._settled_ns = TRANSIT_WITHIN_NS
        self._nodes = nodes
        self._lateness = Lateness(token_ms, hold_ns, again_ms)
        self._troubles: list[Trouble] = []

    def learn(self, cluster: Cluster) -> None:
        """Who is who, as far as that is known by now."""
        self._routes = [[self._route(cluster, flow, ns) for ns in cluster.moments] for flow in cluster.flows]
        makers = cluster.makers.values()
        watching = set().union(*makers)
        self._home = watching.pop() if len(watching) == 1 and all(makers) else UNKNOWN
        self._sources = [self._shows(routes) for routes in self._routes]
        self._settled_ns = COPIES_WITHIN_NS if len(makers) == 1 else TRANSIT_WITHIN_NS  # who waits for another place?
        for node in cluster.nodes:
            if node not in self._observers:
                self._observers[node] = NodeObserver(node, self.drafts, cluster.facts, self._hold_ns)
                self._links[node] = HostLinks(node, self.drafts, self._token_ms)
            if node not in self._named:
                self._named.add(node)
                self.drafts.add(self._told_ns, node, NodeAdded(NodeInfo(node, f"node {node}")), inferred=True)
            full = any(not nodes or node in nodes for nodes in makers)
            self._observers[node].is_known(full, cluster.last_sent_ns.get(node, -1))

    def _shows(self, routes: Sequence[Route]) -> int:
        """Who sends in a flow, if it is always the same, and goes from or to the one that made the capture."""
        route = routes[0]
        is_clear = len(routes) == 1 and self._home in (route.source, route.target)
        return route.source if is_clear and route.target != UNKNOWN else UNKNOWN

    @staticmethod
    def _route(cluster: Cluster, flow: Flow, since_ns: int) -> Route:
        source, target = (cluster.node_at(address, since_ns) for address in (flow.source_ip, flow.target_ip))
        makers = cluster.makers[flow.place]
        watched = makers or set(cluster.nodes)
        reached: tuple[int, ...] = ()
        if target != UNKNOWN:
            reached = (target,) if target in watched else ()
        elif ip_address(flow.target_ip).is_multicast:
            reached = tuple(sorted(watched & cluster.present(since_ns) - {source}))
        leaving, at_home, is_there = source in watched, source in makers, bool(reached and makers)
        sides: tuple[Side, ...] = ((source, at_home), (target, None))[: 1 + is_there]
        seen = leaving, reached, not makers, flow.port.link, at_home, is_there, sides
        return Route(since_ns, source, target, flow.target_ip, *seen)

    def run(self, traffic: Traffic, until_ns: int | None) -> int:
        """All messages but the duplicates, in order of time, or those up to a moment; how far the timeline is whole.

        Each is forgotten as soon as it is told.
        """
        messages, at = traffic.messages, 0
        messages.sort()
        self._lateness.look(messages, self._routes)
        known_ns = FOREVER_NS if until_ns is None else until_ns - HOLE_NS
        self._troubles += self._lateness.troubles(traffic.facts, self._nodes, self.drafts.epoch_ns, known_ns)
        end = bisect_right(messages.times_ns, FOREVER_NS if until_ns is None else until_ns)
        while at < end:
            time_ns, told = messages.times_ns[at], at
            while self._troubles and self._troubles[0].time_ns <= time_ns:
                self._trouble(traffic.facts, self._troubles.pop(0))
            at = self._turns(messages, at, end)
            if at == told:
                self._tell(traffic, at)
                at += 1
            if at // _WRITTEN_TOGETHER > told // _WRITTEN_TOGETHER:
                self._write(messages.times_ns[at - 1])
        if until_ns is None:
            self._told_ns = max([self._told_ns, *messages.times_ns[-1:]])
            self.drafts.write()
        else:
            messages.forget(end)
            for observer in self._observers.values():
                observer.give_up(until_ns - VISIT_WITHIN_NS - self._hold_ns)
            self._write(until_ns)
        return self._told_ns - self.drafts.epoch_ns

    def _tell(self, traffic: Traffic, at: int) -> None:
        """One message, or knet's ping."""
        messages = traffic.messages
        time_ns, data, flow = messages.times_ns[at], messages.data[at], traffic.flows[messages.flows[at]]
        if messages.again[at] and flow.is_doubled:
            traffic.kinds[data[3]] -= 1
            flow.port.frames -= 1
            return
        route = route_at(self._routes[messages.flows[at]], time_ns)
        if route.source == UNKNOWN:
            return
        if data[0] == knet.VERSION:
            self._pinged(time_ns, data, route)
            return
        messages.data[at] = b""
        key, message = (route.source, messages.seqs[at], data), _decoded(data)
        if route.leaving:
            self._leaving(time_ns, key, message, route)
        for node in route.reached:
            self._arriving(time_ns, key, message, route, node)

    def _turns(self, messages: Messages, at: int, end: int) -> int:
        """Tell at once all from there on that is a healthy ring, as its only capture shows it; where that ends."""
        node, first = self._home, messages.data[at]
        is_token = len(first) == wire.TOKEN_SIZE and first[3] == wire.ORF_TOKEN
        if node == UNKNOWN or not is_token or self._sources[messages.flows[at]] in (UNKNOWN, node):
            return at
        if not self._observers[node].awaits(wire.decode_token(first)):
            return at
        until_ns = self._troubles[0].time_ns if self._troubles else FOREVER_NS
        end = bisect_left(messages.times_ns, until_ns, at, end)
        places = messages.turns(at, end, node, self._sources, self._hold_ns // 2)
        if not places:
            return at
        end, chosen = places[-1] + 1, itemgetter(*places)
        times_ns, seqs, datagrams = (chosen(one) for one in (messages.times_ns, messages.seqs, messages.data))
        sources = itemgetter(*chosen(messages.flows))(self._sources)
        routes = [self._routes[flow][0] for flow in set(messages.flows[at:end])]
        if not self._is_nothing_new(wire.ring_at(first[29:41]), routes, zip(sources, datagrams, strict=True)):
            return at
        self._numbers.update(zip(sources, seqs, strict=True))
        epoch_ns, target = self.drafts.epoch_ns, self._routes[messages.flows[end - 1]][0].target
        turns = Turns(0, node, target, tuple([ns - epoch_ns for ns in times_ns]), sources, datagrams)
        draft = self.drafts.add(times_ns[0], node, turns)
        leaving = {route.target_ip for route in routes if route.source == node}
        for time_ns, seq, source, data in zip(*map(reversed, (times_ns, seqs, sources, datagrams)), strict=True):
            one = Draft(time_ns, draft.place, node, turns, inferred=True)  # of the last visit a copy may still come
            sent = _Sent(one, leaving, set()) if source == node else _Sent(one, set(), {node})
            self._on_the_way[source, seq, data] = [sent]
            if source != node:
                self._observers[node].turned(wire.token_place(data)[0], time_ns, draft)
                break
        messages.data[at:end] = [b""] * (end - at)
        return end

    def _is_nothing_new(self, ring_id: RingId, routes: list[Route], said: Iterable[tuple[int, bytes]]) -> bool:
        """Whether who sends these was heard before, over these links, and is known to operate in the ring."""
        speakers = {source for source, data in said if data[3] == wire.MCAST}
        return (
            all(self._observers[node].operates_in(ring_id) for node in speakers)
            and all(route.source in self._numbers for route in routes)
            and all(self._links[one.source].uses(one.target, one.link) for one in routes if one.source == self._home)
        )

    def _trouble(self, facts: RingFacts, trouble: Trouble) -> None:
        """What is known of it explains why others look for members soon after; live it is known late."""
        node = trouble.body.nodes[0] if isinstance(trouble.body, NodeSilent) and len(trouble.body.nodes) == 1 else WORLD
        time_ns = max(trouble.time_ns, self._told_ns)
        draft = self.drafts.add(time_ns, node, trouble.body, facts.passed, inferred=True)
        if isinstance(trouble.body, NodeSilent):
            facts.late, facts.late_until_ns = draft, trouble.until_ns + SECOND

    def _write(self, now_ns: int) -> None:
        """What cannot change any more goes into the timeline."""
        until_ns = now_ns - TRANSIT_WITHIN_NS
        for key in [key for key, known in self._on_the_way.items() if known[-1].draft.time_ns < until_ns]:
            del self._on_the_way[key]
        until_ns = now_ns - self._settled_ns
        unfinished = (observer.unfinished_since_ns for observer in self._observers.values())
        until_ns = min([until_ns, *(since_ns for since_ns in unfinished if since_ns is not None)])
        self._told_ns = max(self._told_ns, until_ns)
        self.drafts.write(self._told_ns)

    def _pinged(self, time_ns: int, data: bytes, route: Route) -> None:
        """A ping that a node sent, or a pong that reached it."""
        if data[1] != knet.PING:
            for node in route.reached:
                self._links[node].pong(time_ns, route.source, data[knet.LINK_AT])
        elif route.leaving and route.target != UNKNOWN:
            self._links[route.source].ping(time_ns, route.target, data[knet.LINK_AT])

    def _leaving(self, time_ns: int, key: _Key, message: wire.Message, route: Route) -> None:
        if UNKNOWN not in (route.link, route.target):
            self._links[route.source].data(time_ns, route.target, route.link)
        for sent in self._candidates(time_ns, key):
            window_ns = COPIES_WITHIN_NS if sent.leaving else TRANSIT_WITHIN_NS
            if route.target_ip not in sent.leaving and time_ns - sent.draft.time_ns <= window_ns:
                sent.leaving.add(route.target_ip)
                sent.draft.inferred = False
                return
            if key[1]:
                return  # knet numbers its packets: two captures of one node show it
        self._send(time_ns, key, message, route, {route.target_ip}, inferred=False)

    def _arriving(self, time_ns: int, key: _Key, message: wire.Message, route: Route, node: int) -> None:
        for sent in self._candidates(time_ns, key):
            if node not in sent.reached:
                break
            if key[1]:
                return  # knet numbers its packets, and drops one that came over another link before
        else:
            sent = self._send(time_ns, key, message, route, set(), inferred=True)
        sent.reached.add(node)
        body = DatagramReceived(route.source, UNKNOWN, wire.TYPE_NAMES[key[2][3]])
        draft = self.drafts.add(time_ns, node, body, sent.draft, route.inferred)
        observer = self._observers[node]
        if observer.full:
            observer.received(message, draft)

    def _candidates(self, time_ns: int, key: _Key) -> Iterator[_Sent]:
        """Sends this message may belong to, latest first."""
        known = self._on_the_way.get(key, [])
        while known and time_ns - known[0].draft.time_ns > TRANSIT_WITHIN_NS:
            known.pop(0)
        return reversed(known)

    def _counts_anew(self, source: int, number: int) -> bool:
        """Whether knet's packet numbers of a node begin again: another process sends now. They wrap at 16 bits."""
        last = self._numbers.get(source, 0)
        self._numbers[source] = number
        return number > 0 and SEQ_REORDERED < last - number < SEQ_WRAPPED

    def _send(
        self, time_ns: int, key: _Key, message: wire.Message, route: Route, leaving: set[str], inferred: bool
    ) -> _Sent:
        source, seq, data = key
        unicast = isinstance(message, wire.Token | wire.CommitToken)
        body = DatagramSent(source, route.target if unicast else 0, wire.TYPE_NAMES[data[3]], data)
        draft = self.drafts.add(time_ns, source, body, inferred=inferred)
        if self._counts_anew(source, seq):
            self._observers[source].began_anew()
        self._observers[source].sent(message, draft, route.target)
        if isinstance(message, wire.Join | wire.MergeDetect):
            for node, observer in self._observers.items():
                if node != source:
                    observer.overheard(message, draft)
        sent = _Sent(draft, leaving, set())
        self._on_the_way.setdefault(key, []).append(sent)
        return sent
