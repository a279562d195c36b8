"""Which hosts knet could hear, and when: libknet throws data away until a link to its sender is up."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from itertools import pairwise

import msgspec

from tests.conformance.record import LAG_NS, Record, ring_seq_of
from totemviz.replay.inference.link_state import FOREVER_NS
from totemviz.totem.config import RING_SEQ_STEP, TotemConfig
from totemviz.trace.events import HostLinkChanged
from totemviz.trace.timeline import Timeline
from totemviz.units import MS


class Links(msgspec.Struct, frozen=True):
    """Moments at which the first link to a host came up, or the last one went down; a host that is not named never was
    out of reach (UDP, UDPU).
    """

    changed: dict[int, list[tuple[int, bool]]] = {}

    def open(self, host: int, time_ns: int) -> bool:
        """Whether data of and to ``host`` got through at a moment."""
        changes = self.changed.get(host, [(0, True)])
        return next((is_up for since_ns, is_up in reversed(changes) if since_ns <= time_ns), not changes[0][1])

    def any_open(self, time_ns: int) -> bool:
        """Whether anybody could be reached at a moment: otherwise a multicast is not on the wire."""
        return not self.changed or any(self.open(host, time_ns) for host in self.changed)


def unplugged(record: Record, configs: Sequence[TotemConfig]) -> Links:
    """UDP and UDPU: a node whose cable is out sends into the void, and nobody records it.

    Its capture is silent both ways for longer than a token may take; but unlike a daemon that was stopped, it comes
    back from a ring of its own.
    """
    token_ns = max(config.token_ms for config in configs) * MS
    heard = [one.time_ns for one in record.received]
    changes: list[tuple[int, bool]] = []
    for before, after in pairwise(record.sent):
        rings = (ring_seq_of(after.message) - ring_seq_of(before.message)) / RING_SEQ_STEP
        if after.time_ns - before.time_ns <= token_ns or rings < 1 or rings % 1:
            continue
        first = bisect_right(heard, before.time_ns)
        last_ns = max([before.time_ns, *(ns for ns in heard[first:] if ns < before.time_ns + LAG_NS)])
        next_ns = min([after.time_ns, *(ns for ns in heard[first:] if ns > last_ns)])
        if next_ns - last_ns > token_ns:
            changes += [(last_ns + 1, False), (next_ns, True)]
    return Links({one.source: changes for one in record.received} if changes else {})


def links_of(timeline: Timeline, node: int, already_up: bool) -> Links:
    """The links of one node as its capture shows them; ``already_up``: the capture begins in the node's mid-life."""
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
    return Links(changed)
