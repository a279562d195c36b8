"""Detection of tokens that were lost or late (`Rule.RING`; `totemsrp.c: timer_function_token_retransmit_timeout`).

Until the token returns, every node resends the last token that it passed on, so a retransmission alone doesn't prove a
loss. A token was lost if its receiver did nothing until a later copy arrived, and then continued immediately. If no
capture shows both ends of the hop, the only sign is that the ring resumes exactly when a retransmit timer expires.

In an idle ring, the representative (the member with the lowest ID) holds the token for a while in each lap, unless a
node requests it with a hold cancel message.
"""

from collections.abc import Iterator

import msgspec

from totemviz.events.events import WORLD, StallEnded
from totemviz.events.status import Part, State, Status
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import RingId
from totemviz.protocols.totem.seq import U32_MASK, seq_lt
from totemviz.recording.logs.stalls import LATE_FRACTION
from totemviz.recording.observers.coverage import Coverage
from totemviz.recording.observers.findings import JUST_AFTER_NS, Drop, Inference
from totemviz.recording.observers.token_visits import TIMER_TOLERANCE_NS
from totemviz.recording.observers.traffic import Route, Traffic
from totemviz.recording.rules import Rule
from totemviz.sentinels import FOREVER_NS
from totemviz.units import MS

MAX_RESUME_NS = 10 * MS
"""How soon after a resend the ring must continue. A larger value would mistake more paused nodes for lost tokens."""

_EARLY_TIMER_NS = MS
"""Corosync rounds its timers to milliseconds, and starts them just before the packet leaves."""


class _Hop(msgspec.Struct, gc=False):
    """One pass of the token to the next node. All times are Unix times.

    Attributes:
        route: The route on which the token was first seen.
        first_ns: When the token was first seen.
        active_ns: The last time at which the token is known to have been moving or was requested.
        departure_rows: The row of each copy that was seen leaving the sender.
        has_arrived: Whether a capture on the receiver has shown a copy.
        is_idle: Whether the previous lap was slow enough to include a hold, and no node has asked for the token since.
        resent_ns: When a later copy arrived in place of a lost one, or 0.
    """

    token_seq: int
    route: Route
    first_ns: int
    active_ns: int
    departure_rows: list[int]
    has_arrived: bool = False
    is_idle: bool = False
    resent_ns: int = 0


def find_token_stalls(traffic: Traffic, coverage: Coverage, until_ns: int) -> Iterator[Inference | Drop]:
    """Yield each lost token and its resend, each token that almost timed out, and each stall that is the longest yet.

    The timeouts are trusted only before the Unix time `until_ns`.
    """
    observers: dict[bytes, _RingObserver] = {}
    for row, (time_ns, route, packet_type, data) in enumerate(traffic):
        if packet_type == wire.ORF_TOKEN:
            token_seq, ring = wire.peek_token_identity(data)
            if ring not in observers:
                observers[ring] = _RingObserver(traffic, coverage, wire.decode_ring_id(ring), until_ns)
            observers[ring].read_token(row, time_ns, route, token_seq)
        elif packet_type == wire.HOLD_CANCEL and (observer := observers.get(data[wire.HEADER_SIZE :])):
            observer.read_hold_cancel(time_ns)  # The message consists of its header and the ring ID.
    for observer in observers.values():
        observer.read_end()
        yield from observer.findings


class _RingObserver:
    """Follows the token of one ring, and collects the results in `findings`."""

    def __init__(self, traffic: Traffic, coverage: Coverage, ring_id: RingId, until_ns: int) -> None:
        self.findings: list[Inference | Drop] = []
        self._traffic = traffic
        self._coverage = coverage
        self._ring_id = ring_id
        self._ring = traffic.rings.by_id[ring_id]
        self._timeouts_known_until_ns = until_ns
        self._hop: _Hop | None = None
        self._hops_by_target: dict[int, _Hop] = {}
        """The latest hop to each node."""
        self._longest_wait_ns = traffic.retransmit_ns - _EARLY_TIMER_NS
        """The longest lap so far. A lap that is too short to cause a resend is never reported."""

    def read_hold_cancel(self, time_ns: int) -> None:
        if self._hop is not None:
            self._hop.active_ns = time_ns
            self._hop.is_idle = False

    def read_token(self, row: int, time_ns: int, route: Route, token_seq: int) -> None:
        """Read one captured copy of the token, which begins a new hop or belongs to the current one."""
        hop = self._hop
        if hop is None or seq_lt(hop.token_seq, token_seq):
            hop = self._begin_hop(time_ns, route, token_seq)
        elif token_seq != hop.token_seq:
            return
        if route.shows_departure:  # The capture shows this copy leaving its sender.
            hop.departure_rows.append(row)
        is_seen_at_receiver = route.reached and not route.seen_only_in_transit
        if is_seen_at_receiver and not hop.has_arrived:
            hop.has_arrived = True
            if len(hop.departure_rows) > 1:
                hop.resent_ns = self._report_loss_before(hop, time_ns)

    def _begin_hop(self, time_ns: int, route: Route, token_seq: int) -> _Hop:
        """Make a new hop the current one, and report any long wait or stall that it ends."""
        previous = self._hop
        hop = self._hop = _Hop(token_seq, route, first_ns=time_ns, active_ns=time_ns, departure_rows=[])
        previous_lap_hop = self._hops_by_target.get(route.target)
        self._hops_by_target[route.target] = hop

        lap_ns = 0 if previous_lap_hop is None else time_ns - previous_lap_hop.first_ns
        was_requested = previous_lap_hop is not None and previous_lap_hop.active_ns > previous_lap_hop.first_ns
        includes_hold = lap_ns >= self._traffic.hold_ns - TIMER_TOLERANCE_NS
        hop.is_idle = includes_hold and not was_requested

        if previous_lap_hop is not None and lap_ns > self._longest_wait_ns:
            self._report_wait(previous_lap_hop, hop)
        if previous is not None and time_ns - previous.first_ns > TIMER_TOLERANCE_NS:
            self._explain_stall(previous, hop)
            self._check_lateness(previous.first_ns, time_ns)
        return hop

    def read_end(self) -> None:
        """Report the last token as lost if it was sent repeatedly but never appears in its receiver's capture."""
        hop = self._hop
        if hop is None or len(hop.departure_rows) < 2:
            return
        if hop.has_arrived or hop.route.seen_only_in_transit:
            return
        target = hop.route.target
        last_ns = self._traffic.messages.times_ns[hop.departure_rows[-1]]
        has_target_been_down = any(node == target for node, _ in self._coverage.outages)
        if self._coverage.covers(target, hop.first_ns, last_ns + MAX_RESUME_NS) and not has_target_been_down:
            self._report_drops(hop, FOREVER_NS)

    # Lost tokens

    def _explain_stall(self, before: _Hop, after: _Hop) -> None:
        """Report a lost token and its resend, if that is why no hop was seen between `before` and `after`."""
        hop_count = (after.token_seq - before.token_seq) & U32_MASK
        is_seen_at_sender = after.route.shows_departure and not self._is_direction_unknown(after.route)
        is_forwarding_seen = hop_count == 1 and is_seen_at_sender
        if is_forwarding_seen and before.route.seen_only_in_transit:
            self._infer_loss_from_forwarding(before, after.first_ns)

        if before.resent_ns:
            self._report_resend(before, after.first_ns)
            return
        has_unseen_hop = not is_forwarding_seen and hop_count < self._ring.size
        if has_unseen_hop and after.first_ns <= self._timeouts_known_until_ns:
            self._check_timer(before, after)

    def _infer_loss_from_forwarding(self, hop: _Hop, forwarded_ns: int) -> None:
        """Infer a loss from the time at which the receiver forwarded the token, if no capture shows the arrival."""
        hop.resent_ns = self._report_loss_before(hop, forwarded_ns) or hop.resent_ns
        might_have_been_held = hop.route.target == self._ring_id.rep
        if might_have_been_held and not hop.resent_ns:
            hop.resent_ns = self._report_loss_before(hop, forwarded_ns - self._traffic.hold_ns)

    def _report_resend(self, hop: _Hop, resumed_ns: int) -> None:
        """Report the resend of a lost token, after which the ring continued at `resumed_ns`."""
        has_resumed_promptly = resumed_ns - hop.resent_ns <= self._traffic.hold_ns + TIMER_TOLERANCE_NS
        if has_resumed_promptly:
            self._report(hop.resent_ns, hop.route.source, State.TOKEN_RESENT)
        else:  # While a link is down, knet also discards packets that a capture shows, so the sender is uncertain.
            self._report(resumed_ns, WORLD, State.TOKEN_RESENT)

    def _is_direction_unknown(self, route: Route) -> bool:
        """Return whether a capture could have been made at either end of a hop, as in a cluster of two nodes."""
        return route.seen_only_in_transit and len(self._traffic.identities.nodes) == 2

    def _report_loss_before(self, hop: _Hop, arrived_ns: int) -> int:
        """Report a lost token if the first copy to arrive, at `arrived_ns`, was sent much later than the original.

        Returns:
            The time at which that copy replaced the lost one, or 0 if nothing was lost.
        """
        resend_rows = hop.departure_rows[1:]
        for row in resend_rows:
            resent_ns = self._traffic.messages.times_ns[row]
            explains_arrival = -_EARLY_TIMER_NS <= arrived_ns - resent_ns <= MAX_RESUME_NS
            is_much_later = resent_ns - hop.first_ns > TIMER_TOLERANCE_NS
            if explains_arrival and is_much_later:
                self._report_drops(hop, resent_ns)
                return max(arrived_ns, resent_ns)
        return 0

    def _check_timer(self, before: _Hop, after: _Hop) -> None:
        """Report a token that was lost on an uncaptured hop, if the stall was a multiple of the retransmit timeout.

        The loss is recorded at the time when the token was last seen, which can be too early by up to the hold time of
        an idle token.
        """
        stall_ns = after.first_ns - before.active_ns
        hold_ns = self._traffic.hold_ns if before.is_idle else 0
        # The representative's timer was already running during the hold, so more time than the stall has elapsed.
        # Any other node's timer started only after the hold, so less time has elapsed.
        is_from_representative = before.route.source == self._ring_id.rep
        elapsed_with_hold_ns = stall_ns + hold_ns if is_from_representative else stall_ns - hold_ns
        # The capture doesn't show whether the token was really held, so check both cases.
        if self._is_timer_due(stall_ns) or self._is_timer_due(elapsed_with_hold_ns):
            self._report(before.active_ns, WORLD, State.TOKEN_LOST, self._ring.members)
            self._report(after.first_ns, WORLD, State.TOKEN_RESENT)

    def _is_timer_due(self, elapsed_ns: int) -> bool:
        """Return whether a retransmit timer that started `elapsed_ns` ago has just expired."""
        resends, excess_ns = divmod(elapsed_ns + _EARLY_TIMER_NS, self._traffic.retransmit_ns)
        return resends > 0 and excess_ns <= MAX_RESUME_NS

    def _report_drops(self, hop: _Hop, until_ns: int) -> None:
        """Report that all copies that were sent before a Unix time were lost."""
        messages = self._traffic.messages
        source = hop.route.source
        target = hop.route.target
        for row in hop.departure_rows:
            if messages.times_ns[row] < until_ns:
                drop = Drop(messages.times_ns[row], source, target, messages.knet_seqs[row], messages.data[row])
                self.findings.append(drop)
        self._report(hop.first_ns, target, State.TOKEN_LOST, (source,))

    def _report(self, packet_ns: int, node: int, state: State, peers: tuple[int, ...] = ()) -> None:
        status = Status(Part.TOKEN, state, peers=peers)
        self.findings.append(Inference(packet_ns + JUST_AFTER_NS, node, status, Rule.RING))

    # Long waits

    def _report_wait(self, previous: _Hop, hop: _Hop) -> None:
        """Report the time between two hops to the same node, unless the capture has missed a lap between them."""
        is_next_lap = (hop.token_seq - previous.token_seq) & U32_MASK == self._ring.size
        if is_next_lap and hop.first_ns <= self._timeouts_known_until_ns:
            self._longest_wait_ns = hop.first_ns - previous.first_ns
            self.findings.append(Inference(hop.first_ns, WORLD, StallEnded(self._longest_wait_ns), Rule.RING))

    def _check_lateness(self, since_ns: int, moved_ns: int) -> None:
        """Report a late token if the stall from `since_ns` to `moved_ns` lasted almost the whole token timeout."""
        warning_ns = round(LATE_FRACTION * self._traffic.token_ns)
        is_late = warning_ns < moved_ns - since_ns < self._traffic.token_ns
        if not is_late or moved_ns > self._timeouts_known_until_ns:
            return
        late = Status(Part.TOKEN, State.TOKEN_LATE, peers=self._ring.members)
        for node in self._ring.members:
            if self._coverage.covers(node, since_ns, moved_ns):
                self.findings.append(Inference(since_ns + warning_ns, node, late, Rule.RING))
                self.findings.append(Inference(moved_ns, node, Status(Part.TOKEN, State.OK), Rule.RING))
