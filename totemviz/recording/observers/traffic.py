"""The packets of all captures, with node IDs in place of addresses. All inferences are drawn from this data."""

import re
from array import array
from bisect import bisect_left
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import cached_property
from ipaddress import ip_address
from itertools import pairwise
from typing import NamedTuple

import msgspec

from totemviz.protocols.totem import wire
from totemviz.recording.observers.flows import Flow
from totemviz.recording.observers.node_identity import NodeIdentities
from totemviz.recording.observers.traffic_collector import TrafficCollector
from totemviz.recording.packets import knet
from totemviz.sentinels import FOREVER_NS
from totemviz.units import MS

_RECENT_MULTICAST_COUNT = 1024


class Route(msgspec.Struct, frozen=True):
    """The sender and the receiver of a packet, and whether the capture shows its departure and its arrival.

    Attributes:
        source: The ID of the sending node, or `UNKNOWN` for a host outside the cluster.
        target: The ID of the receiving node, or `UNKNOWN`.
        target_ip: The address to which the packet is sent.
        link: The knet link number, or `UNKNOWN`.
        capture_point: The number of the capture.
        shows_departure: Whether the capture shows the moment at which the source sent the packet.
        reached: The IDs of the nodes at which the capture shows the packet arriving.
        seen_only_in_transit: Whether the capturing node is unknown, as with a mirror port. The arrivals in `reached`
            are then uncertain.
    """

    source: int
    target: int
    target_ip: str
    link: int
    capture_point: int
    shows_departure: bool
    reached: tuple[int, ...]
    seen_only_in_transit: bool


class PingLoss(NamedTuple):
    """A series of unanswered pings, with the Unix time and the route of the pong that ended it."""

    time_ns: int
    route: Route

    def involves(self, node: int) -> bool:
        """Return whether a node is at either end of the link that lost the pings."""
        return node in (self.route.source, self.route.target)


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
        token_ns: The token timeout.
        retransmit_ns: The time after which a node resends the token.
        hold_ns: How long the token of an idle ring is held.
        consensus_ns: The consensus timeout.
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
        routes: list[Route] = []
        for since_ns, until_ns in pairwise([*self.identities.change_times_ns, FOREVER_NS]):
            first_row = len(routes)
            end_row = bisect_left(self.messages.times_ns, until_ns)
            flow_numbers = self.messages.flow_numbers[first_row:end_row]
            routes_by_flow = {number: self._build_route(flows[number], since_ns) for number in set(flow_numbers)}
            routes += map(routes_by_flow.__getitem__, flow_numbers)
        return routes

    def _build_route(self, flow: Flow, time_ns: int) -> Route:
        source = self.identities.node_at(flow.source_ip, time_ns)
        target = self.identities.node_at(flow.target_ip, time_ns)
        captured_nodes = self.identities.get_captured_nodes(flow.capture_point)
        if ip_address(flow.target_ip).is_multicast:
            receivers = self.identities.get_nodes_at(time_ns) - {source}
        else:
            receivers = {target}
        return Route(
            source=source,
            target=target,
            target_ip=flow.target_ip,
            link=flow.port.link,
            capture_point=flow.capture_point,
            shows_departure=source in captured_nodes,
            reached=tuple(sorted(receivers & captured_nodes)),
            seen_only_in_transit=not self.identities.capturing_nodes[flow.capture_point],
        )

    def __iter__(self) -> Iterator[tuple[int, Route, int, bytes]]:
        """Iterate over the (time, route, type, bytes) of all messages, pings, and pongs. See `MessageTable`."""
        return zip(self.messages.times_ns, self.routes, self.messages.types, self.messages.data, strict=True)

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
    def ping_losses(self) -> list[PingLoss]:
        """Each series of unanswered pings that ended with a pong, in time order."""
        losses = []
        # The keys are (capture point, link, pinging node, pinged node).
        pings_since_pong: Counter[tuple[int, int, int, int]] = Counter()
        for time_ns, route, packet_type, _ in self:
            if packet_type == knet.PING:
                pings_since_pong[route.capture_point, route.link, route.source, route.target] += 1
            elif packet_type == knet.PONG:
                reverse_path = (route.capture_point, route.link, route.target, route.source)
                ping_count = pings_since_pong.pop(reverse_path, 0)
                if ping_count > 1:  # The pong answers only the last ping.
                    losses.append(PingLoss(time_ns, route))
        return losses

    @cached_property
    def _multicast_rows(self) -> Sequence[int]:
        """The row of the first copy of each multicast. All copies have the same header."""
        rows = array("I")
        recent_headers: set[bytes] = set()
        for row, packet_type in enumerate(self.messages.types):
            if packet_type != wire.MCAST:
                continue
            header = self.messages.data[row][: wire.MCAST_SIZE]
            if header in recent_headers:
                continue
            if len(recent_headers) >= _RECENT_MULTICAST_COUNT:
                recent_headers.clear()  # Limit memory use.
            recent_headers.add(header)
            rows.append(row)
        return rows
