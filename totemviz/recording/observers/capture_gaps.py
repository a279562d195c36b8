"""Detection of gaps in a capture: periods in which the nodes sent packets, but none were captured.

Every long period without packets is a candidate. The packets that follow show whether the nodes were really silent.
"""

from __future__ import annotations

from collections.abc import Iterable

from totemviz.units import SECOND

CAPTURE_GAP_NS, MAX_PACKETS_WHILE_HUNG = 2 * SECOND, 3
"""The silence that indicates a capture gap, unless the node sent at most this many packets.

A running knet node is never silent for this long. If it sent almost nothing, the node was hung or its link was down.
"""


class GapDetector:
    """Decides which periods without packets are gaps. All times are Unix times.

    Args:
        retransmit_ns: The interval at which a node resends the token.
        max_silence_ns: The longest time for which a running node sends no Totem message.
    """

    def __init__(self, retransmit_ns: int, max_silence_ns: int) -> None:
        self._retransmit_ns, self._max_silence_ns = retransmit_ns, max_silence_ns
        self._candidates = [(0, 0)]
        self._outages: list[tuple[int, int]] = []
        """The periods without packets in which the capturing node was hung, or its link was down."""
        self._uncommitted_rings_ns: list[int] = []
        self._overdue_resends_ns: list[int] = []
        """The times at which a node resent the token later than a running node would have."""

    def record_silence(self, begun_ns: int, ended_ns: int) -> None:
        """Record a period without packets that is longer than `CAPTURE_GAP_NS`."""
        self._candidates.append((begun_ns, ended_ns))

    def record_ping(self, previous_ns: int, sent: int) -> None:
        """Record a ping from a capturing node that has sent `sent` packets since its ping at `previous_ns`."""
        if sent <= MAX_PACKETS_WHILE_HUNG and previous_ns <= self._candidates[-1][0]:
            self._outages.append(self._candidates.pop())  # The node sent almost nothing, so the capture has no gap.

    def find_outage(self, since_ns: int, until_ns: int) -> tuple[int, int] | None:
        """Return a period that began between two times, in which tcpdump ran but its node had no traffic, or None."""
        return next((outage for outage in self._outages if since_ns <= outage[0] < until_ns), None)

    def record_uncommitted_ring(self, time_ns: int) -> None:
        """Record the first token of a new ring whose commit token wasn't captured."""
        self._uncommitted_rings_ns.append(time_ns)

    def record_resend(self, time_ns: int) -> None:
        """Record that a node has resent the token."""
        begun_ns, ended_ns = self._candidates[-1]
        if time_ns == ended_ns > begun_ns + 2 * self._retransmit_ns:
            self._overdue_resends_ns.append(time_ns)

    def collect_gaps(
        self, until_ns: int, skipped_laps_ns: Iterable[int], *, has_pings: bool, is_from_node: bool
    ) -> list[tuple[int, int]]:
        """Return the start and end of each gap that ended before `until_ns` and that no earlier call has returned.

        Without pings, a stopped ring is just as silent, so the next token must prove that packets are missing. In a
        capture from one node, a silence beyond the token timeout is also a gap, because a running node sends packets.

        `skipped_laps_ns` has the times at which a token appeared after more than a lap of hops that weren't captured.
        """
        skips_ns = [*skipped_laps_ns, *self._uncommitted_rings_ns]
        if is_from_node:
            skips_ns += {end_ns for start_ns, end_ns in self._candidates if end_ns - start_ns > self._max_silence_ns}
            skips_ns += self._overdue_resends_ns
        gaps = [
            (begun_ns, ended_ns)
            for begun_ns, ended_ns in self._candidates[1:]
            if ended_ns < until_ns
            if has_pings or any(0 <= time_ns - ended_ns < CAPTURE_GAP_NS for time_ns in skips_ns)
        ]
        self._candidates[1:] = [gap for gap in self._candidates[1:] if gap[1] >= until_ns]
        return gaps
