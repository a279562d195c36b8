"""The times at which each host was reachable. libknet drops data until a link to its sender is up."""

from bisect import bisect_right
from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path
from unittest.mock import patch

import msgspec

from tests.conformance.node_traffic import MAX_RESPONSE_NS, NodeTraffic, get_ring_seq
from totemviz.events.events import HostLinkChanged
from totemviz.events.timeline import Timeline
from totemviz.protocols.totem.config import RING_SEQ_STEP, TotemConfig
from totemviz.recording.capture_loader import load_recording
from totemviz.recording.observers import links
from totemviz.recording.observers.event_builder import EventBuilder
from totemviz.recording.packets.crypto import Keyring
from totemviz.sentinels import FOREVER_NS
from totemviz.units import MS


class Reachability(msgspec.Struct, frozen=True):
    """The times at which each host became reachable or unreachable, as (time, is reachable) pairs.

    A host that isn't listed was always reachable.
    """

    changed: dict[int, list[tuple[int, bool]]] = {}

    def is_reachable(self, host: int, time_ns: int) -> bool:
        """Return whether packets to and from `host` got through at `time_ns`."""
        changes = self.changed.get(host, [(0, True)])
        return next((is_up for since_ns, is_up in reversed(changes) if since_ns <= time_ns), not changes[0][1])

    def is_any_reachable(self, time_ns: int) -> bool:
        """Return whether any host was reachable. If none was, multicasts don't appear on the wire."""
        return not self.changed or any(self.is_reachable(host, time_ns) for host in self.changed)


def infer_udp_reachability(traffic: NodeTraffic, configs: Sequence[TotemConfig]) -> Reachability:
    """Find the periods in which a UDP or UDPU node was disconnected from the network.

    In such a period, the capture is empty for longer than the token timeout. Unlike a paused daemon, a disconnected one
    returns from a ring of its own.
    """
    token_ns = max(config.token_ms for config in configs) * MS
    arrivals_ns = [arrival.time_ns for arrival in traffic.received]
    changes: list[tuple[int, bool]] = []
    for before, after in pairwise(traffic.sent):
        rings = (get_ring_seq(after.message) - get_ring_seq(before.message)) / RING_SEQ_STEP
        if after.time_ns - before.time_ns <= token_ns or rings < 1 or rings % 1:
            continue
        first = bisect_right(arrivals_ns, before.time_ns)
        last_ns = max([before.time_ns, *(ns for ns in arrivals_ns[first:] if ns < before.time_ns + MAX_RESPONSE_NS)])
        next_ns = min([after.time_ns, *(ns for ns in arrivals_ns[first:] if ns > last_ns)])
        if next_ns - last_ns > token_ns:
            changes += [(last_ns + 1, False), (next_ns, True)]
    return Reachability({arrival.source: changes for arrival in traffic.received} if changes else {})


def load_complete_capture(path: Path, keys: Keyring | None = None) -> Timeline:
    """Load a capture from which no frame is missing, so that one missing pong takes a link down, as it does in knet.

    A normal replay waits for a second missing pong, because tcpdump might have dropped the first one. With two
    nodes, it also can't tell which node made the capture, and so it doesn't assume that join messages have arrived.
    """
    with (
        patch.object(links, "MIN_MISSING_PONGS", 0),
        patch.object(EventBuilder, "_is_arrival_evident", return_value=True),
    ):
        return load_recording([path], keys=keys).timeline


def infer_knet_reachability(timeline: Timeline, node: int, already_up: bool) -> Reachability:
    """Derive a node's reachability from its knet link events.

    `already_up` means that the node was running before the capture began.
    """
    up: dict[int, set[int]] = {}
    changed: dict[int, list[tuple[int, bool]]] = {}
    for event in timeline:
        body = event.body
        if event.node != node or not isinstance(body, HostLinkChanged) or body.change not in ("up", "down"):
            continue
        links = up.setdefault(body.host, set())
        before = bool(links)
        (links.add if body.change == "up" else links.discard)(body.link)
        if bool(links) != before:
            first_ns = -FOREVER_NS if already_up and body.host not in changed else event.time_ns
            changed.setdefault(body.host, []).append((first_ns, bool(links)))
    return Reachability(changed)
