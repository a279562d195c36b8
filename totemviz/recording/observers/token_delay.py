"""Detection of late tokens in a capture, and of the node that delayed each one.

A capture shows the hops of the token and the replies to knet's pings. Between two observed hops, the token was at one
of a few consecutive nodes, and the node that answered nothing in that time was holding it. `node_silences.py` finds
these silences and their reasons.

A member can also fall silent while the token is already stuck, or while a membership is forming. Its unanswered pings
or join messages reveal that. If nothing at all was captured, no node was late, and the capture has a gap.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Sequence
from itertools import pairwise, product, takewhile
from typing import NamedTuple

from msgspec.structs import replace

from totemviz.recording.observers.capture_gaps import CAPTURE_GAP_NS, GapDetector
from totemviz.recording.observers.flow_routes import FlowRoute, Viewpoint, find_route_at
from totemviz.recording.observers.message_table import MessageTable
from totemviz.recording.observers.node_silences import (
    FOREVER_NS,
    MAX_PONG_DELAY_NS,
    RECONNECT_NS,
    TIMING_TOLERANCE_NS,
    SilenceTracker,
    SilentPeriod,
)
from totemviz.recording.observers.ping_loss import LossyPeriod, PingLossMeter
from totemviz.recording.observers.ring_facts import RingFacts
from totemviz.recording.packets import knet
from totemviz.totem import wire
from totemviz.totem.config import RING_SEQ_STEP
from totemviz.totem.effects import RingId
from totemviz.trace.events import UNKNOWN, CaptureGap, NodeSilent, SilenceKind
from totemviz.units import MS, SECOND

LATE_TOKEN_DIVISOR = 10
"""A token is late if its delay, beyond any hold time, exceeds the token timeout divided by this."""
MIN_TOKEN_TIMEOUT_NS = SECOND
"""The shortest usual token timeout. A reload during a capture can lower the timeout below that in corosync.conf."""
MIN_RECURRING_HOLDS = 3
"""The number of equal waits at the representative that indicate an idle ring with a longer token timeout."""


class _TokenHop(NamedTuple):
    """One observed hop of a ring's token. `canceled_ns` is the time of the first hold cancel soon after it, or 0."""

    ring: bytes
    token_seq: int
    time_ns: int
    source: int
    target: int
    captured_at_target: bool
    canceled_ns: int = 0

    @property
    def released_ns(self) -> int:
        """The time from which the token should have moved on, if the representative was holding it."""
        return max(self.time_ns, self.canceled_ns)


class _TokenWait(NamedTuple):
    """A long wait for the token.

    Attributes:
        last: The last hop before the wait.
        until_ns: The end of the wait.
        hops: The number of hops that the token made during the wait, or 0 if it never arrived.
        is_resent: Whether the token arrived just after it was retransmitted.
    """

    last: _TokenHop
    until_ns: int
    hops: int = 0
    is_resent: bool = False

    @property
    def since_ns(self) -> int:
        """The start of the wait."""
        return self.last.time_ns


class CaptureAnomaly(NamedTuple):
    """A late token or a gap in a capture, which lasted from the Unix time `time_ns` to `until_ns`.

    `body` is the event that describes it in the timeline.
    """

    time_ns: int
    until_ns: int
    body: NodeSilent | CaptureGap


class TokenDelayDetector:
    """A detector for late tokens and gaps in a capture. Call `scan`, and then `collect_anomalies`.

    Args:
        token_ms: The cluster's token timeout.
        hold_ns: How long a node may hold the token of an idle ring.
        retransmit_ms: The interval at which a node resends the token.
    """

    def __init__(self, token_ms: int, hold_ns: int, retransmit_ms: int) -> None:
        self._token_ns, self._hold_ns, self._retransmit_ns = token_ms * MS, hold_ns, retransmit_ms * MS
        self._resent_ns = self._hold_canceled_ns = self._collected_ns = 0
        self._late_ns = self._token_ns // LATE_TOKEN_DIVISOR
        self._same_failure_ns = self._token_ns // 3
        """Silences that begin within this time have the same cause. knet pings four times in each token timeout."""
        self._gaps = GapDetector(self._retransmit_ns, self._token_ns + MAX_PONG_DELAY_NS)
        self.silences = SilenceTracker(self._token_ns, hold_ns, self._gaps)
        self._ping_loss = PingLossMeter(self._token_ns)
        self.lossy_periods: list[LossyPeriod] = []
        """The periods of random packet loss. They are known only when the capture has ended."""
        self._last_hops: dict[bytes, _TokenHop] = {}
        self._waits: list[_TokenWait] = []
        self._losses_ns: list[int] = []
        """When each wait for a lost token ended."""
        self._stops_ns: list[int] = []
        """The end of each wait for a token that never arrived, although no node was silent."""
        self._highest_ring_seq = 0
        self._nodes: Sequence[int] = ()
        self.reloads_ns: list[int] = []
        """The Unix time of each reload of corosync.conf, which can change the hold time."""
        self._first_hops: list[_TokenHop] = []
        self._leave_times_ns: defaultdict[int, list[int]] = defaultdict(list)

    def scan(self, messages: MessageTable, routes: Sequence[Sequence[FlowRoute]]) -> None:
        """Read the messages that are newer than those of the last scan, for `collect_anomalies` to evaluate.

        Args:
            messages: The captured messages, pings, and pongs, in time order.
            routes: For each flow (pair of addresses) in `messages.flows`, the nodes that owned its addresses, in time
                order.
        """
        done_ns = self.silences.now_ns
        for time_ns, flow, data in zip(messages.times_ns, messages.flows, messages.data, strict=True):
            if time_ns <= done_ns or (route := find_route_at(routes[flow], time_ns)).source == UNKNOWN:
                continue
            self.silences.record_packet(time_ns, route)
            if data[0] == knet.VERSION:
                self.silences.handle_heartbeat(time_ns, route, data)
                self._ping_loss.handle_heartbeat(time_ns, route, data)
            elif data[3] == wire.ORF_TOKEN:
                if route.shows_departure or route.reached:  # A switch floods only some of the hops between other nodes.
                    self._handle_token(time_ns, route, data)
            elif data[3] != wire.MCAST:
                self._handle_membership_message(time_ns, route, wire.decode(data))

    def _handle_token(self, time_ns: int, route: FlowRoute, data: bytes) -> None:
        token_seq, ring = wire.peek_token_identity(data)
        last = self._last_hops.get(ring)
        hop = _TokenHop(ring, token_seq, time_ns, route.source, route.target, route.captured_at_target)
        if last is None:
            self._handle_first_hop(hop)
        elif (hops := token_seq - last.token_seq & 0xFFFFFFFF) == 0:
            hop = self._handle_repeated_hop(last, hop)
        elif hops >= 1 << 31:
            return
        elif time_ns - last.released_ns > self._late_ns:
            is_resent = not last.captured_at_target and time_ns - self._resent_ns < 2 * TIMING_TOLERANCE_NS
            self._waits.append(_TokenWait(last, time_ns, hops, is_resent))
        self._last_hops[ring] = hop

    def _handle_first_hop(self, hop: _TokenHop) -> None:
        self._first_hops.append(hop)
        ring_id = wire.decode_ring_id(hop.ring)
        self.silences.check_for_resume(hop.time_ns, hop.source, ring_id.seq)
        if ring_id.seq <= self._highest_ring_seq:
            return
        self._highest_ring_seq = ring_id.seq
        if ring_id not in self.silences.committed_members:
            self._gaps.record_uncommitted_ring(hop.time_ns)
        elif not self.silences.has_pings:
            self.silences.forget_slow_replies(ring_id, hop.time_ns)

    def _handle_repeated_hop(self, last: _TokenHop, copy: _TokenHop) -> _TokenHop:
        """Process a token that was resent or captured twice, and return what is now known about its hop."""
        waited_ns = copy.time_ns - last.released_ns
        # A node that resumes after a pause cancels the hold, which makes the representative resend the token.
        is_canceled = copy.time_ns - self._hold_canceled_ns < TIMING_TOLERANCE_NS
        if not (is_canceled and waited_ns > 2 * self._retransmit_ns):
            self._resent_ns = copy.time_ns
            if not copy.captured_at_target:
                self._gaps.record_resend(copy.time_ns)
        if last.captured_at_target or not copy.captured_at_target:
            return last
        if waited_ns > self._late_ns:  # The first copy was lost, so the target has had the token only since now.
            self._waits.append(_TokenWait(last, copy.time_ns, 1, is_resent=True))
            last = last._replace(time_ns=copy.time_ns)
        return last._replace(captured_at_target=True)

    def _handle_membership_message(self, time_ns: int, route: FlowRoute, message: wire.TotemMessage) -> None:
        """Process a join, merge detect, commit token, or hold cancel message. A join can mark the end of a ring."""
        self.silences.handle_membership_message(time_ns, route, message)
        if isinstance(message, wire.HoldCancel):
            self._hold_canceled_ns = time_ns
            for ring, last in self._last_hops.items():
                if wire.decode_ring_id(ring) == message.ring_id and time_ns - last.time_ns < self._hold_ns:
                    self._last_hops[ring] = last._replace(canceled_ns=last.canceled_ns or time_ns)
        elif isinstance(message, wire.Join):
            if message.is_leave:
                self._leave_times_ns[route.source].append(time_ns)
            self._end_rings(time_ns, route.source, message)

    def _end_rings(self, time_ns: int, source: int, join: wire.Join) -> None:
        """Record the last wait of each ring that ends with `join`, which the node with the ID `source` sent."""
        # If all nodes fail at once, none gives up on the ring. The next message then comes from a new process.
        dead_ns = time_ns - 2 * self._token_ns if join.proc == (source,) and not join.is_leave else 0
        for ring, last in [*self._last_hops.items()]:
            ring_id = wire.decode_ring_id(ring)
            # The rings on both sides of a partition have the same sequence number.
            is_own = ring_id.seq <= join.ring_seq and source in self.silences.committed_members.get(ring_id, (source,))
            if not is_own and last.time_ns > dead_ns:
                continue
            del self._last_hops[ring]
            is_late = time_ns - last.time_ns > min(self._token_ns // 2, MIN_TOKEN_TIMEOUT_NS)
            if is_late and not (join.is_leave and self.silences.has_pings):  # Pings already show an earlier silence.
                self._waits.append(_TokenWait(last, time_ns))

    # Results

    def collect_anomalies(
        self, facts: RingFacts, nodes: Sequence[int], epoch_ns: int, until_ns: int
    ) -> list[CaptureAnomaly]:
        """Return the late tokens and capture gaps that were found since the last call, in time order.

        Args:
            facts: What the capture reveals about each ring.
            nodes: The IDs of all nodes, which are the possible members of a ring with an unknown membership.
            epoch_ns: The Unix time of time 0 in the timeline. Times in the event bodies are relative to it.
            until_ns: A Unix time. A period without packets that ends at or after it is left for a later call.
        """
        self._nodes = nodes
        skips = [wait for wait in self._waits if wait.hops > len(nodes)]
        gaps = self._gaps.collect_gaps(
            until_ns,
            (wait.until_ns for wait in skips),
            has_pings=self.silences.has_pings,
            # With two nodes, a capture on one of them looks like a capture of the whole network.
            is_from_node=len(nodes) == 2 or any(map(self.silences.is_captured, nodes)),
        )
        found = self._explain_waits(gaps, facts, epoch_ns)
        for begun_ns, ended_ns in dict(gaps).items():
            rings = (wait.last.ring for wait in skips if wait.since_ns <= begun_ns < wait.until_ns)
            body = CaptureGap(ended_ns - begun_ns, surviving_rings=tuple(map(wire.decode_ring_id, rings)))
            # A gap begins after the last packet, whose effects would otherwise seem to last throughout the gap.
            found.append(CaptureAnomaly(begun_ns + 1, ended_ns, body))
        if until_ns == FOREVER_NS:  # In a live capture, a late token might still explain them.
            self._add_other_silences(found, facts, epoch_ns)
            self._add_final_stop(found, facts, epoch_ns)
            self._attribute_to_loss(found)
        self._waits, self._collected_ns = [], self.silences.now_ns
        return sorted(found, key=lambda anomaly: anomaly.time_ns)

    def is_lossy_at(self, time_ns: int) -> bool:
        """Return whether `collect_anomalies` found lost pings, or a lost or stopped token, near a Unix time."""
        if any(period.includes(time_ns, self._token_ns) for period in self.lossy_periods):
            return True
        return any(abs(time_ns - lost_ns) < self._token_ns for lost_ns in (*self._losses_ns, *self._stops_ns))

    def _attribute_to_loss(self, found: list[CaptureAnomaly]) -> None:
        """Find the lossy periods, and turn their unexplained delays and brief silences in `found` into lost tokens.

        If the token was never late in a period, tcpdump might have dropped the frames, so that period doesn't count.
        """
        for period in self._ping_loss.iter_periods(self.silences.now_ns):
            for index, (time_ns, until_ns, body) in enumerate(found):
                if isinstance(body, CaptureGap):
                    continue
                if not period.includes(time_ns, self._token_ns // 2):
                    if body.silence_kind == "kept" and period.includes(time_ns, 4 * self._token_ns):
                        # With light loss, many pings in a row can get through, so the period might be longer.
                        found[index] = CaptureAnomaly(time_ns, until_ns, replace(body, silence_kind="one of them"))
                    continue
                is_brief = body.silence_kind in ("silent", "cut off") and 0 < body.lasted_ns < 1.5 * self._token_ns
                if is_brief or body.silence_kind in ("lost", "one of them", "kept"):
                    lost = NodeSilent((), "lost", body.since_ns, body.since_ns, body.until_ns)
                    found[index] = CaptureAnomaly(time_ns, until_ns, lost)
                    self.lossy_periods += [] if period in self.lossy_periods[-1:] else [period]

    def _explain_waits(self, gaps: Sequence[tuple[int, int]], facts: RingFacts, epoch_ns: int) -> list[CaptureAnomaly]:
        """Return the anomalies for the waits that are neither normal holds nor the result of missing packets."""
        anomalies: dict[object, CaptureAnomaly] = {}
        possible_holds: dict[object, int] = {}
        for wait in (_name_target(each, facts) for each in self._waits):
            ring_id = wire.decode_ring_id(wait.last.ring)
            members = facts.list_possible_members(ring_id, self._nodes)
            has_gap = any(wait.since_ns <= begun_ns < wait.until_ns for begun_ns, _ in gaps)
            if has_gap or wait.hops > len(members) or wait.last.target == UNKNOWN:
                continue
            if body := self._explain_wait(wait, facts, members, epoch_ns):
                key = body.nodes, body.until_ns if body.is_attributed else wait.until_ns
                if not (wait.hops or body.is_attributed):
                    self._stops_ns.append(wait.until_ns)
                if wait.hops and ring_id.rep in body.nodes and not body.is_attributed:
                    possible_holds[key] = body.lasted_ns
                    if self._might_be_new_hold(wait):
                        continue  # The reload might have changed the hold time, but it is too early to tell.
                anomalies.setdefault(key, CaptureAnomaly(epoch_ns + body.since_ns, wait.until_ns, body))
        holds = _find_holds(possible_holds)
        return [anomaly for key, anomaly in anomalies.items() if key not in holds]

    def _might_be_new_hold(self, wait: _TokenWait) -> bool:
        """Return whether a wait follows a reload, and the next reload or the capture's end keeps it from recurring."""
        needed_ns = (MIN_RECURRING_HOLDS + 1) * (wait.until_ns - wait.since_ns)
        return any(
            wait.until_ns - needed_ns < reload_ns < wait.until_ns <= end_ns < wait.since_ns + needed_ns
            for reload_ns, end_ns in pairwise((*self.reloads_ns, self.silences.now_ns))
        )

    def _add_other_silences(self, found: list[CaptureAnomaly], facts: RingFacts, epoch_ns: int) -> None:
        """Add an anomaly to `found` for each long silence of a member that no late token has revealed."""

        def is_known(node: int, quiet: SilentPeriod) -> bool:
            return any(_covers(anomaly, node, quiet, epoch_ns) for anomaly in found)

        viewpoints = product(self._nodes, (False, True))
        periods = ((quiet, viewpoint[0]) for viewpoint in viewpoints for quiet in self.silences.list_periods(viewpoint))
        for quiet, node in sorted(periods):
            half_ns = quiet.asked_ns + self._token_ns // 2
            is_long = half_ns < self.silences.now_ns and quiet.until_ns - quiet.asked_ns > self._token_ns
            if not is_long or quiet.heard_ns <= self._collected_ns or is_known(node, quiet):
                continue
            first = next((hop for hop in reversed(self._first_hops) if hop.time_ns <= quiet.asked_ns), None)
            if first is None or self._has_left(node, first.ring, quiet.until_ns):
                continue
            ring_id = wire.decode_ring_id(first.ring)
            # Only pings prove a silence immediately, because a working ring can ignore join messages.
            is_proven = (
                self.silences.has_pings or self.silences.declared_failed_ns.get((node, ring_id.seq), 0) > half_ns
            )
            if not is_proven or facts.find_last_token_ns(ring_id) > half_ns:
                continue
            members = facts.list_possible_members(ring_id, self._nodes)
            wait = _TokenWait(first._replace(time_ns=quiet.asked_ns), half_ns)
            silent, are_isolated = self._find_silent_nodes(wait, members)
            silent = {other: period for other, period in silent.items() if not is_known(other, period)}
            last = next((each.last for each in self._waits if each.last.ring == first.ring and not each.hops), first)
            if node in members and silent and (blame := self._blame(silent, are_isolated, members, last, facts)):
                kind, silenced, period = blame
                if kind == "cut off" and not are_isolated:  # The token got past, so only one link might be down.
                    kind, silenced, period = "silent", (node,), quiet
                body = self._describe_silence(silenced, kind, period._replace(asked_ns=quiet.asked_ns), epoch_ns)
                found.append(CaptureAnomaly(quiet.asked_ns, wait.until_ns, body))

    def _add_final_stop(self, found: list[CaptureAnomaly], facts: RingFacts, epoch_ns: int) -> None:
        """Add an anomaly to `found` if the token stops permanently, and neither a silence nor a join message follows.

        That happens if the only link fails in one direction, because knet then sends nothing but pings and pongs.
        """
        for last in self._last_hops.values() if self.silences.has_pings else ():
            is_known = any(anomaly.until_ns > last.time_ns for anomaly in found) or facts.has_token_after(last.time_ns)
            is_known |= any(self._has_left(node, last.ring, FOREVER_NS) for node in self._nodes)
            if not is_known and self.silences.now_ns - last.time_ns > 2 * self._token_ns:
                members = facts.list_possible_members(wire.decode_ring_id(last.ring), self._nodes)
                quiet = SilentPeriod(last.time_ns, last.time_ns, FOREVER_NS)
                body = self._describe_silence(tuple(members), "one of them", quiet, epoch_ns)
                found.append(CaptureAnomaly(last.time_ns, FOREVER_NS, body))

    def _has_left(self, node: int, ring: bytes, until_ns: int) -> bool:
        """Return whether a node sent a leave message between the first hop of a ring's token and a Unix time."""
        # A token that is in flight when its ring ends is recorded as another first hop.
        since_ns = next(hop.time_ns for hop in self._first_hops if hop.ring == ring)
        return any(since_ns < time_ns < until_ns for time_ns in self._leave_times_ns[node])

    def _explain_wait(
        self, wait: _TokenWait, facts: RingFacts, members: Sequence[int], epoch_ns: int
    ) -> NodeSilent | None:
        """Return the event that says who held the token, or None if the wait is normal or already explained."""
        ring_id, holders = wire.decode_ring_id(wait.last.ring), self._find_possible_holders(wait, members)
        # Only the representative holds an idle token, so a hold cancel doesn't affect the nodes before it.
        due_ns = dict.fromkeys(takewhile(lambda node: node != ring_id.rep, holders), wait.since_ns)
        if ring_id.rep in holders:
            wait = wait._replace(last=wait.last._replace(time_ns=wait.last.released_ns))
        since_ns, until_ns = wait.since_ns, wait.until_ns
        if until_ns - since_ns < self._late_ns + self._hold_ns * (ring_id.rep in holders and not wait.is_resent):
            return None
        silent, are_isolated = self._find_silent_nodes(wait, members)
        nodes, heard_ns = tuple(holders), since_ns
        until_ns = until_ns if wait.hops else FOREVER_NS
        kind: SilenceKind = "kept" if self._is_holder_certain(wait, holders) else "one of them"
        restarted = () if wait.hops else self.silences.find_restarted_nodes(since_ns, wait.until_ns, members, ring_id)
        if {*silent, *restarted} == {*members} != {*silent}:  # The first node to return found the others silent.
            nodes, (kind, until_ns) = tuple(members), _classify_total_failure(wait, members, restarted)
        elif silent:
            # If the token never arrives, the nodes behind its holder can have failed too.
            suspects = holders if wait.hops else dict.fromkeys((*holders, *members))
            suspected = {node: silent[node] for node in suspects if node in silent and not are_isolated}
            dated = {node: quiet.date_from(due_ns.get(node, since_ns)) for node, quiet in (suspected or silent).items()}
            if blame := self._blame(dated, are_isolated, members, wait.last, facts):
                kind, nodes, (heard_ns, since_ns, until_ns) = blame
        elif restarted:
            nodes, kind, until_ns = (
                restarted,
                "ended",
                self.silences.find_restart_ns(restarted, since_ns, wait.until_ns),
            )
        elif self._might_predate_capture(wait, facts) or self._follows_pause(wait, members):
            return None
        elif outage := self._find_brief_isolation(wait, members, facts):
            kind, (nodes, since_ns, until_ns) = "cut off", outage
        elif self._was_token_lost(wait, holders) and not self.silences.has_slow_link(wait.since_ns):
            nodes, kind = (), "lost"
            self._losses_ns.append(wait.until_ns)
        elif not wait.hops and wait.last.token_seq < len(members) and not facts.predates_capture(ring_id):
            return None  # A node that still waits for the commit token ignores the first token of the new ring.
        return self._describe_silence(nodes, kind, SilentPeriod(heard_ns, since_ns, until_ns), epoch_ns)

    def _might_predate_capture(self, wait: _TokenWait, facts: RingFacts) -> bool:
        """Return whether the capture might begin with a retransmission of a token that had stopped elsewhere."""
        is_first = bool(wait.hops) and wait.last in self._first_hops
        return is_first and facts.predates_capture(wire.decode_ring_id(wait.last.ring))

    def _find_brief_isolation(
        self, wait: _TokenWait, members: Sequence[int], facts: RingFacts
    ) -> tuple[tuple[int], int, int] | None:
        """Return the only capturing node and the start and end of its outage, or None if it formed a ring alone."""
        captured = [*filter(self.silences.is_captured, members)]
        outage = self._gaps.find_outage(wait.since_ns, wait.until_ns)
        if outage is None or len(captured) != 1:
            return None
        own_ring = RingId(captured[0], wire.decode_ring_id(wait.last.ring).seq + RING_SEQ_STEP)
        return None if facts.was_operational_alone(own_ring) else ((captured[0],), *outage)

    def _follows_pause(self, wait: _TokenWait, members: Sequence[int]) -> bool:
        """Return whether a wait is an aftereffect of a pause.

        When a member resumes, knet discards the token until its links are up again. A removed node resends its old
        token until its token timeout. That cancels the representative's hold timer, so the current token stays there
        until it is retransmitted (`totemsrp.c: message_handler_orf_token`).
        """
        removed = self.silences.list_resumed_nodes(wait.since_ns - self._token_ns, wait.until_ns) - {*members}
        if removed and wait.hops and wait.until_ns - wait.since_ns < self._retransmit_ns + self._hold_ns:
            return True
        period_ns = wait.since_ns - MAX_PONG_DELAY_NS, wait.since_ns + MAX_PONG_DELAY_NS
        return self.silences.has_pings and any(self.silences.was_paused(node, *period_ns) for node in members)

    def _describe_silence(
        self, nodes: tuple[int, ...], kind: SilenceKind, quiet: SilentPeriod, epoch_ns: int
    ) -> NodeSilent:
        heard_ns, since_ns = max(0, quiet.heard_ns - epoch_ns), max(0, quiet.asked_ns - epoch_ns)
        end_ns = UNKNOWN if quiet.until_ns == FOREVER_NS else quiet.until_ns - epoch_ns
        is_only_witness = len(nodes) == 1 and nodes == tuple(filter(self.silences.is_captured, self._nodes))
        return NodeSilent(nodes, kind, heard_ns, since_ns, end_ns, is_one_sided=kind == "cut off" and is_only_witness)

    def _blame(
        self,
        silent: dict[int, SilentPeriod],
        are_isolated: bool,
        members: Sequence[int],
        last: _TokenHop,
        facts: RingFacts,
    ) -> tuple[SilenceKind, tuple[int, ...], SilentPeriod] | None:
        """Return the kind, the nodes, and the period of the earliest failure among the `silent` members of a ring.

        The result is None if those nodes kept running and some of their links might have worked.
        """
        ring_id = wire.decode_ring_id(last.ring)
        first_ns = min(quiet.asked_ns for quiet in silent.values())
        nodes = tuple(node for node, quiet in silent.items() if quiet.asked_ns - first_ns < self._same_failure_ns)
        quiet = silent[nodes[0]]
        alone = [node for node in members if facts.was_operational_alone(RingId(node, ring_id.seq + RING_SEQ_STEP))]
        kinds = {node: self.silences.classify(node, silent[node], ring_id, facts) for node in nodes}
        if kinds[nodes[0]] == "silent" and self._is_explained_by_lost_pings(
            quiet, {*members} - {*silent}, are_isolated
        ):
            return None
        if are_isolated:
            # If every member ends up alone, the whole network has failed, and not only the capturing node's link.
            # The last member needs no proof, because no peer is left for it.
            return "cut off", tuple(members) if len(alone) >= max(3, len(members) - 1) else nodes, quiet
        kind, others = kinds[nodes[0]], tuple(node for node in members if node not in nodes)
        if isolated := [node for node in nodes if kinds[node] == "cut off"]:  # The first node might have failed later.
            kind, quiet = "cut off", quiet._replace(until_ns=silent[isolated[0]].until_ns)
        if kind in ("stalled", "ended"):  # Evidence of a stall or an exit applies only to the node that shows it.
            return kind, tuple(node for node in nodes if kinds[node] == kind), quiet
        rings = facts.list_members_between(quiet.asked_ns + self._token_ns // 2, quiet.until_ns)
        has_link = any(ring & {*nodes} and ring - silent.keys() for ring in rings)
        is_lossy = any(0 <= quiet.asked_ns - time_ns < 2 * self._token_ns for time_ns in self._losses_ns)
        has_link |= is_lossy and kind != "gone" and not self.silences.has_pings  # Either end might be losing packets.
        # After a longer failure of the link, the silent node would return from a ring of its own.
        is_brief = quiet.until_ns - quiet.asked_ns < 3 * self._token_ns and nodes[0] not in alone
        if kind == "silent" and len(members) == 2 and is_brief:
            return None  # Without a third node, nothing shows which end of the link has failed.
        if kind == "cut off" and len(members) == 2 < len(self._nodes):
            kind = "silent"  # Either member might still be able to reach the absent nodes.
        has_link |= self._was_heard_by_others(kind, quiet, last)
        if kind == "cut off":
            # If the nodes were isolated, the others would have formed a membership without them. That can happen
            # after the nodes are heard again, because their links take time to come up.
            rings += facts.list_members_between(quiet.until_ns, quiet.until_ns + RECONNECT_NS)
            has_link |= len({*members} - silent.keys()) > 1 and not any(len(ring) > 1 for ring in rings)
            minority = others if 0 < len(others) < len(nodes) else nodes
            nodes = tuple(members) if len(members) == 2 else minority  # With only two nodes, both are equally isolated.
        return None if has_link else (kind, nodes, quiet)

    def _was_heard_by_others(self, kind: SilenceKind, quiet: SilentPeriod, last: _TokenHop) -> bool:
        """Return whether the token or a commit token got past a running node after it had stopped answering pings."""
        if kind not in ("cut off", "silent") or not self.silences.has_pings:
            return False
        # A commit token ends a silence, so the next one begins long after the node was last heard.
        has_committed = 0 < quiet.heard_ns < quiet.asked_ns - self._token_ns
        has_committed &= not self.silences.lacks_pings(quiet.heard_ns, quiet.asked_ns)
        return has_committed or last.time_ns - quiet.asked_ns > self._hold_ns + TIMING_TOLERANCE_NS

    def _is_explained_by_lost_pings(self, quiet: SilentPeriod, others: Collection[int], are_isolated: bool) -> bool:
        """Return whether one lost ping explains a silence, or the silence is short and `others` also missed a ping."""
        if (length_ns := quiet.until_ns - quiet.asked_ns) < self._same_failure_ns:
            return True
        if are_isolated or not self.silences.has_pings or length_ns > 2 * self._token_ns:
            return False
        # After the token timeout, unanswered join messages would count too.
        since_ns, until_ns = quiet.asked_ns - self._token_ns, quiet.asked_ns + self._token_ns // 2
        periods = (each for node in others for each in self.silences.list_periods((node, False)))
        return any(
            since_ns < each.asked_ns < until_ns and each.until_ns <= max(until_ns, quiet.until_ns) for each in periods
        )

    def _find_silent_nodes(self, wait: _TokenWait, members: Sequence[int]) -> tuple[dict[int, SilentPeriod], bool]:
        """Return the silent members during a wait, and whether their own captures show that they heard nothing."""
        if wait.hops and (not self.silences.has_pings or self.silences.has_slow_link(wait.since_ns)):
            # Only pings on a fast link prove a silence, because a working ring can ignore join messages.
            return {}, False
        silent = {node: quiet for node in members if (quiet := self._find_node_silence(node, wait))}
        if leavers := {node for node in members if wait.until_ns in self._leave_times_ns[node]}:
            return {node: quiet for node, quiet in silent.items() if node not in leavers}, False
        isolated = {node: quiet for node in members if (quiet := self._find_silent_period((node, None), wait))}
        for first in [*isolated.values()][:1]:  # A brief outage can cover most of the wait on only some of its nodes.
            outage = _TokenWait(wait.last._replace(time_ns=first.asked_ns), min(first.until_ns, wait.until_ns), hops=1)
            periods = {node: isolated.get(node) or self._find_silent_period((node, None), outage) for node in members}
            isolated = {node: quiet for node, quiet in periods.items() if quiet}
        # A node also hears nothing after its peers have failed one by one, so the last two must have gone together.
        limits_ns = sorted(max(quiet.asked_ns, quiet.heard_ns + self._same_failure_ns) for quiet in silent.values())
        latest_ns = min(limits_ns[-2:], default=FOREVER_NS)
        isolated = {node: quiet for node, quiet in isolated.items() if quiet.heard_ns < latest_ns}
        # If one of two nodes hears nothing, its peer might have failed instead.
        lasting = (node for node, quiet in silent.items() if quiet.until_ns == FOREVER_NS)
        needed = 1 if len(members) > 2 or any(map(self.silences.is_unheard_sender, lasting)) else 2
        return (isolated, True) if len(isolated) >= needed else (silent, False)

    def _is_holder_certain(self, wait: _TokenWait, holders: Sequence[int]) -> bool:
        """Return whether one node held the token. Only knet's pings or its own capture can rule out the network.

        knet discards the token while a link is down, so even the node's own capture proves nothing if pings are lost.
        """
        is_observed = self.silences.has_pings or self.silences.is_captured(holders[0])
        return (
            len(holders) == 1
            and is_observed
            and not (
                self.silences.has_slow_link(wait.since_ns)
                or self.silences.lacks_pings(wait.since_ns, wait.until_ns)
                or self.silences.has_unanswered_ping(wait.since_ns, wait.until_ns)
            )
        )

    def _was_token_lost(self, wait: _TokenWait, holders: Sequence[int]) -> bool:
        """Return whether the token was lost and retransmitted, whether or not a capture shows the retransmission."""
        if self._gaps.find_outage(wait.since_ns, wait.until_ns):
            return False  # A capture doesn't show what its node tries to send while the link is down.
        if wait.is_resent or (not wait.last.captured_at_target and self.silences.is_captured(wait.last.target)):
            return True
        # While a link is down, knet discards the token even if it is on the wire or was about to be sent.
        offset_ns = (wait.until_ns - wait.since_ns + TIMING_TOLERANCE_NS) % self._retransmit_ns
        is_holder_captured = len(holders) == 1 and self.silences.is_captured(holders[0])
        return offset_ns < 2 * TIMING_TOLERANCE_NS and (
            not is_holder_captured or self.silences.has_unanswered_ping(wait.since_ns, wait.until_ns)
        )

    def _find_node_silence(self, node: int, wait: _TokenWait) -> SilentPeriod | None:
        """Return the period in which a node was silent during a wait, preferring the node's own capture.

        A capture is empty while its node is off or unplugged, and then only the other captures show the silence.
        """
        if own := self._find_silent_period((node, True), wait):
            return own
        quiet = self._find_silent_period((node, False), wait)
        # If the node has appeared only in its own capture so far, the other captures might be from another partition.
        return None if quiet and not quiet.heard_ns and self.silences.is_captured(node) else quiet

    def _find_possible_holders(self, wait: _TokenWait, members: Sequence[int]) -> Sequence[int]:
        """Return the nodes that might have held the token during a wait.

        These are the nodes between the two observed hops. If the token never arrived, they are all nodes before the
        next capturing node. If the capturing node is unknown, the capture shows every hop.
        """
        start = members.index(wait.last.target) if wait.last.target in members else 0
        chain = [*members[start:], *members[:start]]
        captured = [index for index, node in enumerate(chain) if self.silences.is_captured(node)]
        return chain[: wait.hops or max(1, min(captured, default=1))]

    def _find_silent_period(self, viewpoint: Viewpoint, wait: _TokenWait) -> SilentPeriod | None:
        """Return a silent period that covers most of the wait or that ended with late pongs, or None.

        Without pings, the silence only becomes visible when the node doesn't answer join messages.
        """
        # A node that can't receive answers nothing, but the time between two of its own pings isn't a silence.
        shortest_ns = max(SECOND, self._token_ns // 2) if self.silences.has_pings else SECOND
        for period in self.silences.list_periods(viewpoint):
            shared_ns = min(period.until_ns, wait.until_ns) - max(period.asked_ns, wait.since_ns)
            covers_most = 2 * shared_ns > wait.until_ns - wait.since_ns
            missed_gather = not wait.hops and 0 <= period.asked_ns - wait.until_ns < MAX_PONG_DELAY_NS
            missed_gather &= period.heard_ns < wait.until_ns  # Otherwise, the silence began after the wait.
            if (
                covers_most
                or (missed_gather and period.until_ns - period.asked_ns > shortest_ns)
                or (shared_ns > 0 and self.silences.has_resumed_after(viewpoint[0], period))
            ):
                return period
        return None


def _name_target(wait: _TokenWait, facts: RingFacts) -> _TokenWait:
    """Return `wait`, with an unknown target replaced by the next member of the ring."""
    members = facts.get_members(wire.decode_ring_id(wait.last.ring)) or ()
    if wait.last.target != UNKNOWN or wait.last.source not in members:
        return wait
    return wait._replace(last=wait.last._replace(target=members[(members.index(wait.last.source) + 1) % len(members)]))


def _covers(anomaly: CaptureAnomaly, node: int, quiet: SilentPeriod, epoch_ns: int) -> bool:
    """Return whether an anomaly explains why a node was silent. An isolation silences the nodes on both sides."""
    body = anomaly.body
    if isinstance(body, CaptureGap):
        return anomaly.time_ns < quiet.asked_ns + CAPTURE_GAP_NS and quiet.heard_ns <= anomaly.until_ns
    overlaps = anomaly.time_ns < quiet.until_ns and body.is_ongoing_at(quiet.heard_ns + 1 - epoch_ns)
    ends_together = body.silence_kind == "cut off" and body.is_ongoing_at(quiet.until_ns - RECONNECT_NS - epoch_ns)
    return overlaps and body.is_attributed and (node in body.nodes or ends_together)


def _classify_total_failure(
    wait: _TokenWait, members: Sequence[int], restarted: Sequence[int]
) -> tuple[SilenceKind, int]:
    """Return the kind and the end of a silence of all members. It has no end if some of them never return."""
    return ("ended", wait.until_ns) if len(restarted) == len(members) else ("gone", FOREVER_NS)


def _find_holds(lengths_ns: dict[object, int]) -> set[object]:
    """Return the keys of the waits for the token that are only the normal holds of an idle ring.

    A full hold always takes the same time, so a length that occurs `MIN_RECURRING_HOLDS` times counts as one. All
    shorter waits count too, because a node that has something to send ends a hold early.
    """
    ordered = sorted(lengths_ns.values())
    runs = zip(ordered, ordered[MIN_RECURRING_HOLDS - 1 :], strict=False)
    hold_ns = max((longest for shortest, longest in runs if longest - shortest < TIMING_TOLERANCE_NS), default=0)
    return {key for key, length_ns in lengths_ns.items() if length_ns <= hold_ns}
