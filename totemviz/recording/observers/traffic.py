"""The packets of all captures, addressed by node ID. This is what the observers read."""

from __future__ import annotations

import re
from array import array
from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import cached_property
from ipaddress import ip_address
from typing import NamedTuple

import msgspec

from totemviz.events.events import Body
from totemviz.protocols.totem import wire
from totemviz.recording.observers.node_identity import NodeIdentities
from totemviz.recording.observers.traffic_collector import Flow, TrafficCollector
from totemviz.recording.packets import knet
from totemviz.recording.rules import Rule
from totemviz.units import MS

FOREVER_NS = 1 << 63
"""A Unix time that is later than any packet."""

_RECENT_MULTICAST_COUNT = 1024


class Inference(NamedTuple):
    """An event on `node` (or `WORLD`) at the Unix time `time_ns`, which follows from the packets by `rule`."""

    time_ns: int
    node: int
    body: Body
    rule: Rule


class Drop(NamedTuple):
    """A copy of a message that `source` sent at the Unix time `time_ns`, and that never reached `target`.

    `knet_seq` is the knet sequence number of its packet, or 0 if it has none or wasn't captured.
    """

    time_ns: int
    source: int
    target: int
    knet_seq: int
    data: bytes


class Route(msgspec.Struct, frozen=True):
    """The sender and the receiver of a packet, and how much of its way the capture shows.

    Attributes:
        source: The ID of the sending node, or `UNKNOWN` for a host outside the cluster.
        target: The ID of the receiving node, or `UNKNOWN`.
        target_ip: The address to which the packet is sent.
        link: The knet link number, or `UNKNOWN`.
        capture_point: The number of the capture.
        shows_departure: Whether the capture shows the moment at which the source sent the packet.
        reached: The IDs of the nodes at which the capture shows the packet arriving.
        is_on_wire: Whether the capturing node is unknown, as with a mirror port, so that an arrival isn't certain.
    """

    source: int
    target: int
    target_ip: str
    link: int
    capture_point: int
    shows_departure: bool
    reached: tuple[int, ...]
    is_on_wire: bool


class Traffic:
    """The complete traffic of a recording, in time order. All times are Unix times.

    Args:
        collected: The packets, after `TrafficCollector.finish`.
        identities: The owners of the addresses.
        timeouts_ms: The stated or estimated timeouts, by corosync.conf key.

    Attributes:
        messages: The packets.
        routes: The route of each row in `messages`.
        rings: What the packets reveal about each ring.
        end_ns: The time of the last packet.
    """

    def __init__(self, collected: TrafficCollector, identities: NodeIdentities, timeouts_ms: dict[str, int]) -> None:
        self.identities = identities
        self.rings = collected.rings
        self.messages = collected.messages
        self.routes = self._list_routes(collected.flows)
        self.end_ns = self.messages.times_ns[-1]
        self.token_ns = timeouts_ms["token"] * MS
        self.retransmit_ns = timeouts_ms["token_retransmit"] * MS
        self.hold_ns = timeouts_ms["hold"] * MS
        self.consensus_ns = timeouts_ms["consensus"] * MS

    def _list_routes(self, flows: list[Flow]) -> list[Route]:
        """Return the route of each message. A flow gets a new route whenever an address changes its owner."""
        changes_ns = self.identities.change_times_ns
        routes: list[Route] = []
        for since_ns, until_ns in zip(changes_ns, [*changes_ns[1:], FOREVER_NS], strict=True):
            flow_numbers = self.messages.flows[len(routes) : bisect_right(self.messages.times_ns, until_ns - 1)]
            by_flow = {number: self._build_route(flows[number], since_ns) for number in set(flow_numbers)}
            routes.extend(map(by_flow.__getitem__, flow_numbers))
        return routes

    def _build_route(self, flow: Flow, time_ns: int) -> Route:
        source = self.identities.node_at(flow.source_ip, time_ns)
        target = self.identities.node_at(flow.target_ip, time_ns)
        watched = self.identities.get_watched_nodes(flow.capture_point)
        receivers = {target}
        if ip_address(flow.target_ip).is_multicast:
            receivers = self.identities.get_nodes_at(time_ns) - {source}
        return Route(
            source=source,
            target=target,
            target_ip=flow.target_ip,
            link=flow.port.link,
            capture_point=flow.capture_point,
            shows_departure=source in watched,
            reached=tuple(sorted(receivers & watched)),
            is_on_wire=not self.identities.capturing_nodes[flow.capture_point],
        )

    def __iter__(self) -> Iterator[tuple[int, Route, bytes]]:
        """Iterate over the (time, route, bytes) of all messages, pings, and pongs."""
        return zip(self.messages.times_ns, self.routes, self.messages.data, strict=True)

    def iter_multicasts(self, pattern: re.Pattern[bytes]) -> Iterator[tuple[int, wire.Mcast]]:
        """Yield the (time, message) of the multicasts whose bytes contain a pattern.

        Copies are skipped, but a late retransmission can appear again.
        """
        for row in self._multicast_rows:
            data = self.messages.data[row]
            if pattern.search(data):
                message = wire.decode(data)
                assert isinstance(message, wire.Mcast)
                yield self.messages.times_ns[row], message

    @cached_property
    def lost_pings(self) -> list[tuple[int, Route]]:
        """The (Unix time, route) of the first pong after each series of unanswered pings, in time order."""
        lost = []
        unanswered: Counter[tuple[int, int, int, int]] = Counter()
        for time_ns, route, data in self:
            if data[1] == knet.PING:
                unanswered[route.capture_point, route.link, route.source, route.target] += 1
            elif data[1] == knet.PONG:
                pings = unanswered.pop((route.capture_point, route.link, route.target, route.source), 0)
                if pings > 1:
                    lost.append((time_ns, route))
        return lost

    @cached_property
    def _multicast_rows(self) -> Sequence[int]:
        rows = array("I")
        recent_headers: set[bytes] = set()
        for row, data in enumerate(self.messages.data):
            is_multicast = data[3] == wire.MCAST and data[0] != knet.VERSION
            if not is_multicast or data[: wire.MCAST_SIZE] in recent_headers:
                continue
            if len(recent_headers) >= _RECENT_MULTICAST_COUNT:
                recent_headers.clear()
            recent_headers.add(data[: wire.MCAST_SIZE])
            rows.append(row)
        return rows
