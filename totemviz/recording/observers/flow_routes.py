"""The nodes that send and receive each flow of packets in a capture."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypeAlias

import msgspec

Viewpoint: TypeAlias = tuple[int, bool | None]
"""A (node ID, perspective) pair under which silences are tracked.

The perspective is True for the node's packets in its own capture, False for its packets in another node's capture, and
None for the packets that it receives.
"""


class FlowRoute(msgspec.Struct, frozen=True):
    """The nodes that send and receive the packets between two IP addresses, and what the capture proves about them.

    A flow is the UDP traffic from one address to another in one capture. It has one route for each period in which the
    same nodes own its addresses.

    Attributes:
        since_ns: The Unix time from which this applies. A flow gets a new route if an address changes its owner.
        source: The ID of the sending node, or `UNKNOWN` for a host outside the cluster.
        target: The ID of the receiving node, or `UNKNOWN`.
        shows_departure: Whether a captured packet shows the moment at which the source sent it.
        reached: The IDs of the nodes that count as having received a captured packet.
        inferred: Whether the arrival is only assumed, because the capturing node is unknown.
        link: The knet link number, or `UNKNOWN`.
        captured_at_source: Whether the source made the capture.
        captured_at_target: Whether the target made the capture.
        viewpoints: The keys under which `SilenceTracker` notes that a node was heard.
        target_ip: The IP address to which the packets are sent.
    """

    since_ns: int
    source: int
    target: int
    target_ip: str
    shows_departure: bool
    reached: tuple[int, ...]
    inferred: bool
    link: int
    captured_at_source: bool
    captured_at_target: bool
    viewpoints: tuple[Viewpoint, ...]


def find_route_at(routes: Sequence[FlowRoute], time_ns: int) -> FlowRoute:
    """Return the route (the sending and the receiving node) that applied to a flow at the Unix time `time_ns`.

    A flow is the traffic from one IP address to another. `routes` has its routes, sorted by `since_ns`. The first one
    must begin at or before `time_ns`.
    """
    if (latest := routes[-1]).since_ns <= time_ns:
        return latest
    return next((route for route in reversed(routes) if route.since_ns <= time_ns), routes[0])
