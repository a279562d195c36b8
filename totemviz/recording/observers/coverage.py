"""The periods in which the captures show each node, and the gaps between them (`Rule.PACKET_HEADERS`).

A period without packets can mean that tcpdump wasn't running (a gap), or that the node itself was down (an outage).
Sequence numbers tell the two apart.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from itertools import pairwise
from typing import NamedTuple

from totemviz.events.events import UNKNOWN, WORLD, CaptureGap, SourceEnded
from totemviz.protocols.totem import wire
from totemviz.recording.observers.findings import JUST_AFTER_NS, Inference
from totemviz.recording.observers.traffic import Traffic
from totemviz.recording.packets import knet
from totemviz.recording.rules import Rule
from totemviz.units import SECOND

MIN_GAP_NS = 2 * SECOND
"""A shorter time without packets is never a gap."""

MAX_UNSENT_PACKETS = 3
"""The maximum number of unsent token retransmissions that use up knet sequence numbers before a link goes down."""

_MAX_SCANNED_PACKETS = 200
"""How many packets on each side of a possible gap are searched for sequence numbers."""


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
        self.periods = {node: _merge_periods(periods) for node, periods in by_node.items()}
        merged = _merge_periods(period for _, period in recorded)
        self.gaps = [Period(before.until_ns, after.since_ns) for before, after in pairwise(merged)]

    def covers(self, node: int, since_ns: int, until_ns: int) -> bool:
        """Return whether all packets of a node were captured between two Unix times."""
        periods = self.periods.get(node, ())
        return any(period.since_ns <= since_ns and until_ns <= period.until_ns for period in periods)

    def iter_interruptions(self) -> Iterator[Inference]:
        """Yield an event for each gap, and for each node whose capture stops before the recording ends."""
        for gap in self.gaps:
            yield Inference(
                gap.since_ns + JUST_AFTER_NS, WORLD, CaptureGap(gap.until_ns - gap.since_ns), Rule.PACKET_HEADERS
            )
        for node, periods in self.periods.items():
            for period in periods:
                if period.until_ns + MIN_GAP_NS < self._traffic.end_ns:
                    yield Inference(period.until_ns + JUST_AFTER_NS, node, SourceEnded(), Rule.PACKET_HEADERS)

    def _iter_recorded_periods(self) -> Iterator[tuple[int, Period]]:
        """Yield the (capture number, period) of each uninterrupted part of a capture."""
        times_ns = self._traffic.messages.times_ns
        # The first and the latest row of the current period, by capture point.
        first_rows: dict[int, int] = {}
        last_rows: dict[int, int] = {}
        for row, route in enumerate(self._traffic.routes):
            point = route.capture_point
            last_row = last_rows.get(point)
            if last_row is None:
                first_rows[point] = row
            elif times_ns[row] - times_ns[last_row] > MIN_GAP_NS and self._might_be_gap(last_row, row):
                silent_node = self._find_silent_node(last_row, row)
                if silent_node is None:
                    yield point, Period(times_ns[first_rows[point]], times_ns[last_row])
                    first_rows[point] = row
                else:
                    self.outages.append((silent_node, Period(times_ns[last_row], times_ns[row])))
            last_rows[point] = row
        for point, first_row in first_rows.items():
            yield point, Period(times_ns[first_row], times_ns[last_rows[point]])

    def _might_be_gap(self, last_row: int, next_row: int) -> bool:
        """Return whether a running node would have sent packets between two consecutive rows of one capture."""
        traffic = self._traffic
        # A running node sends pings twice in half of the token timeout, and a join message after the whole timeout.
        has_pings = traffic.routes[next_row].link != UNKNOWN
        max_quiet_ns = traffic.token_ns // 2 if has_pings else traffic.token_ns + traffic.hold_ns
        quiet_ns = traffic.messages.times_ns[next_row] - traffic.messages.times_ns[last_row]
        return quiet_ns > max_quiet_ns or self._has_skipped_tokens(last_row, next_row)

    def _find_silent_node(self, last_row: int, next_row: int) -> int | None:
        """Return the capturing node if it sent nothing between two rows, which rules out a gap in its capture."""
        if self._has_skipped_tokens(last_row, next_row):
            return None
        capture_point = self._traffic.routes[next_row].capture_point
        for node in sorted(self._traffic.identities.capturing_nodes[capture_point]):
            seq_before = self._find_knet_seq(node, self._list_rows_until(last_row))
            seq_after = self._find_knet_seq(node, self._list_rows_from(next_row))
            if seq_before and 0 <= seq_after - seq_before <= MAX_UNSENT_PACKETS:
                return node
        return None

    def _list_rows_until(self, row: int) -> list[int]:
        """Return a row and the nearby earlier rows of its capture, latest first."""
        return self._select_rows(range(row, -1, -1))

    def _list_rows_from(self, row: int) -> list[int]:
        """Return a row and the nearby later rows of its capture."""
        return self._select_rows(range(row, len(self._traffic.routes)))

    def _select_rows(self, rows: range) -> list[int]:
        routes = self._traffic.routes
        capture_point = routes[rows.start].capture_point
        return [row for row in rows[:_MAX_SCANNED_PACKETS] if routes[row].capture_point == capture_point]

    def _has_skipped_tokens(self, last_row: int, next_row: int) -> bool:
        """Return whether the capture missed a full token rotation or a ring's formation between two rows."""
        before = self._find_token(self._list_rows_until(last_row))
        after = self._find_token(self._list_rows_from(next_row))
        if before is None or after is None:
            return False
        if before.ring_id != after.ring_id:
            return self._traffic.rings.predates_capture(after.ring_id)
        return after.token_seq - before.token_seq > self._traffic.rings.by_id[after.ring_id].size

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


def _merge_periods(periods: Iterable[Period]) -> list[Period]:
    """Sort periods, and combine those that overlap or almost touch."""
    merged: list[Period] = []
    for period in sorted(periods):
        if merged and period.since_ns - merged[-1].until_ns <= MIN_GAP_NS:
            merged[-1] = Period(merged[-1].since_ns, max(merged[-1].until_ns, period.until_ns))
        else:
            merged.append(period)
    return merged
