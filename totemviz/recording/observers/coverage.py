"""Rule C1: the periods in which the captures show each node, and the gaps between them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from itertools import pairwise
from typing import NamedTuple

from totemviz.events.events import UNKNOWN, WORLD, CaptureGap, SourceEnded
from totemviz.protocols.totem import wire
from totemviz.recording.observers.findings import Inference
from totemviz.recording.observers.traffic import Traffic
from totemviz.recording.packets import knet
from totemviz.recording.rules import Rule
from totemviz.units import SECOND

MIN_GAP_NS = 2 * SECOND
"""A shorter time without packets is never a gap."""

MAX_UNSENT_PACKETS = 3
"""The maximum number of unsent token retransmissions that use up knet sequence numbers before a link goes down."""

_MAX_SCANNED_PACKETS = 200


class Period(NamedTuple):
    """The time between two Unix times."""

    since_ns: int
    until_ns: int


class Coverage:
    """When tcpdump was recording.

    Attributes:
        periods: The periods in which all packets of a node were captured, in order, by node ID.
        gaps: The periods in which no capture was running, in order.
        outages: The (node ID, period) of each time that tcpdump ran on a node that sent and received nothing.
    """

    def __init__(self, traffic: Traffic) -> None:
        self._traffic = traffic
        self.outages: list[tuple[int, Period]] = []
        by_node: defaultdict[int, list[Period]] = defaultdict(list)
        recorded = list(self._iter_recorded_periods())
        for capture_point, period in recorded:
            for node in sorted(traffic.identities.get_captured_nodes(capture_point)):
                by_node[node].append(period)
        self.periods = {node: _join(periods) for node, periods in by_node.items()}
        joined = _join(period for _, period in recorded)
        self.gaps = [Period(before.until_ns, after.since_ns) for before, after in pairwise(joined)]

    def covers(self, node: int, since_ns: int, until_ns: int) -> bool:
        """Return whether all packets of a node were captured between two Unix times."""
        periods = self.periods.get(node, ())
        return any(period.since_ns <= since_ns and until_ns <= period.until_ns for period in periods)

    def iter_interruptions(self) -> Iterator[Inference]:
        """Yield an event for each gap, and for each node whose capture stops before the recording ends."""
        for gap in self.gaps:
            yield Inference(gap.since_ns + 1, WORLD, CaptureGap(gap.until_ns - gap.since_ns), Rule.PACKET_HEADERS)
        for node, periods in self.periods.items():
            for period in periods:
                if period.until_ns + MIN_GAP_NS < self._traffic.end_ns:
                    yield Inference(period.until_ns + 1, node, SourceEnded(), Rule.PACKET_HEADERS)

    def _iter_recorded_periods(self) -> Iterator[tuple[int, Period]]:
        """Yield the (capture number, period) of each uninterrupted part of a capture."""
        times_ns = self._traffic.messages.times_ns
        first_rows: dict[int, int] = {}
        last_rows: dict[int, int] = {}
        for row, route in enumerate(self._traffic.routes):
            point = route.capture_point
            last_row = last_rows.get(point)
            if last_row is None:
                first_rows[point] = row
            elif times_ns[row] - times_ns[last_row] > MIN_GAP_NS and self._check_gap(last_row, row):
                yield point, Period(times_ns[first_rows[point]], times_ns[last_row])
                first_rows[point] = row
            last_rows[point] = row
        for point, first_row in first_rows.items():
            yield point, Period(times_ns[first_row], times_ns[last_rows[point]])

    def _check_gap(self, last_row: int, next_row: int) -> bool:
        """Return whether packets are missing between two consecutive rows of one capture, and note any outage."""
        traffic = self._traffic
        point = traffic.routes[next_row].capture_point
        empty = Period(traffic.messages.times_ns[last_row], traffic.messages.times_ns[next_row])
        before = self._select_rows(point, range(last_row, -1, -1))
        after = self._select_rows(point, range(next_row, len(traffic.routes)))
        if self._has_skipped_tokens(before, after):
            return True
        # A running node sends pings twice in half of the token timeout, and a join message after the whole timeout.
        has_pings = traffic.routes[next_row].link != UNKNOWN
        max_quiet_ns = traffic.token_ns // 2 if has_pings else traffic.token_ns + traffic.hold_ns
        if empty.until_ns - empty.since_ns <= max_quiet_ns:
            return False
        for node in sorted(traffic.identities.capturing_nodes[point]):
            # If the node's sequence number has hardly advanced, the node was silent, and the capture missed nothing.
            old_seq = self._find_knet_seq(node, before)
            if old_seq and 0 <= self._find_knet_seq(node, after) - old_seq <= MAX_UNSENT_PACKETS:
                self.outages.append((node, empty))
                return False
        return True

    def _select_rows(self, capture_point: int, rows: range) -> list[int]:
        """Return those of the first `_MAX_SCANNED_PACKETS` rows that belong to one capture."""
        routes = self._traffic.routes
        return [row for row in rows[:_MAX_SCANNED_PACKETS] if routes[row].capture_point == capture_point]

    def _has_skipped_tokens(self, before: list[int], after: list[int]) -> bool:
        """Return whether the capture missed a full token rotation or a ring's formation between two lists of rows."""
        old = self._find_token(before)
        new = self._find_token(after)
        if old is None or new is None:
            return False
        if old.ring_id != new.ring_id:
            return self._traffic.rings.predates_capture(new.ring_id)
        return new.token_seq - old.token_seq > self._traffic.rings.by_id[new.ring_id].size

    def _find_token(self, rows: list[int]) -> wire.Token | None:
        messages = self._traffic.messages
        for row in rows:
            if messages.types[row] == wire.ORF_TOKEN:
                return wire.decode_token(messages.data[row])
        return None

    def _find_knet_seq(self, node: int, rows: list[int]) -> int:
        """Return the first knet sequence number of a node in these rows, or 0 if there is none."""
        messages = self._traffic.messages
        for row in rows:
            is_ping = messages.types[row] == knet.PING
            seq = knet.read_ping_seq(messages.data[row]) if is_ping else messages.knet_seqs[row]
            if seq and self._traffic.routes[row].source == node:
                return seq
        return 0


def _join(periods: Iterable[Period]) -> list[Period]:
    """Sort periods, and combine those that overlap or almost touch."""
    joined: list[Period] = []
    for period in sorted(periods):
        if joined and period.since_ns - joined[-1].until_ns <= MIN_GAP_NS:
            joined[-1] = Period(joined[-1].since_ns, max(joined[-1].until_ns, period.until_ns))
        else:
            joined.append(period)
    return joined
