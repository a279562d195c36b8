"""The periods in which a capture doesn't hear a node, and the reasons for them.

A node is silent while it answers neither pings nor join messages. When it is heard again, its packets reveal what
happened:

- If it answers pings that were queued, or keeps using a ring that its peers have left, its process was hung.
- If its knet sequence numbers start over, corosync was restarted.
- If it comes from a ring of its own, it was isolated.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Sequence
from typing import NamedTuple

from totemviz.recording.observers.capture_gaps import CAPTURE_GAP_NS, GapDetector
from totemviz.recording.observers.flow_routes import FlowRoute, Viewpoint
from totemviz.recording.observers.ring_facts import RingFacts
from totemviz.recording.packets import knet
from totemviz.totem import wire
from totemviz.totem.config import RING_SEQ_STEP
from totemviz.totem.effects import RingId
from totemviz.trace.events import SilenceKind
from totemviz.units import MS, SECOND

TIMING_TOLERANCE_NS = 10 * MS
MAX_PONG_DELAY_NS = 250 * MS
"""Longest time that a running node takes to answer a ping."""
RECONNECT_NS = 3 * SECOND
"""When an isolation ends, all peers are heard again, and their links usually come up, within this time."""
REJOIN_WINDOW_NS = 120 * SECOND
"""How long after a node returns its messages still count as evidence about its absence."""
FOREVER_NS = 1 << 62
_MAX_UNANSWERED_PINGS = 4096


class SilentPeriod(NamedTuple):
    """A period without replies: when the node was last heard, first asked, and heard again."""

    heard_ns: int
    asked_ns: int
    until_ns: int

    def date_from(self, hop_ns: int) -> SilentPeriod:
        """Return a copy of the period that counts the token's last hop, at Unix time `hop_ns`, as a request."""
        return self._replace(asked_ns=max(self.heard_ns, min(self.asked_ns, hop_ns)))


class SilenceTracker:
    """A record of when each node was silent. Pass every packet to `record_packet`, and then to its handler.

    Args:
        token_ns: The cluster's token timeout.
        hold_ns: How long a node may hold the token of an idle ring.
        gaps: The detector that receives the signs of missing packets.
    """

    def __init__(self, token_ns: int, hold_ns: int, gaps: GapDetector) -> None:
        self._token_ns, self._hold_ns, self._gaps = token_ns, hold_ns, gaps
        self.now_ns = 0
        """The Unix time of the latest packet."""
        self.committed_members: dict[RingId, tuple[int, ...]] = {}
        self._committed_ns: dict[RingId, int] = {}
        self._heard: dict[Viewpoint, int] = {}
        self._asked: dict[Viewpoint, int] = {}
        self._silent_periods: defaultdict[Viewpoint, list[SilentPeriod]] = defaultdict(list)
        self._pings: dict[bytes, int] = {}
        self._missing_pings_ns: list[int] = []
        """The start of each period without packets that is longer than the interval between pings."""
        self._late_pongs: dict[int, tuple[int, bool]] = {}
        """The time of each node's last late pong, and whether a slow link explains it."""
        self._last_knet_seqs: dict[int, tuple[int, int]] = {}
        self._resume_times_ns: defaultdict[int, list[int]] = defaultdict(list)
        self._restart_times_ns: defaultdict[int, list[int]] = defaultdict(list)
        self._own_rings: defaultdict[int, list[tuple[int, RingId]]] = defaultdict(list)
        self.declared_failed_ns: dict[tuple[int, int], int] = {}
        """When another node first listed a node as failed, by (node ID, ring sequence number)."""

    def record_packet(self, time_ns: int, route: FlowRoute) -> None:
        """Record that the sender of a packet was heard at the Unix time `time_ns`, which ends its silence."""
        heard, asked = self._heard, self._asked
        if time_ns - self.now_ns > SECOND and self.now_ns:
            if time_ns - self.now_ns > self._token_ns // 3 and self.has_pings:
                self._missing_pings_ns.append(self.now_ns)
            if time_ns - self.now_ns > CAPTURE_GAP_NS:
                self._gaps.record_silence(self.now_ns, time_ns)
        self.now_ns = time_ns
        for viewpoint in route.viewpoints:
            if viewpoint in asked and time_ns - (asked_ns := asked.pop(viewpoint)) > MAX_PONG_DELAY_NS:
                self._silent_periods[viewpoint].append(SilentPeriod(heard.get(viewpoint, 0), asked_ns, time_ns))
            heard[viewpoint] = time_ns

    def handle_heartbeat(self, time_ns: int, route: FlowRoute, data: bytes) -> None:
        """Process a ping or pong.

        A pong echoes the timestamp of its ping, and a ping carries the sender's latest knet sequence number.
        """
        stamp = data[knet.STAMP_OFFSET :]
        if data[1] != knet.PING:
            if time_ns - self._pings.pop(stamp, time_ns) > MAX_PONG_DELAY_NS:
                self._handle_late_pong(time_ns, route.source)
            return
        self._pings[stamp] = time_ns
        if len(self._pings) > _MAX_UNANSWERED_PINGS:
            self._pings = dict([*self._pings.items()][_MAX_UNANSWERED_PINGS // 2 :])
        self._expect_reply(time_ns, route)
        seq = knet.read_ping_seq(data)
        before, pinged_ns = self._last_knet_seqs.get(route.source, (seq, time_ns))
        sent = seq - before & 0xFFFF
        self._last_knet_seqs[route.source] = seq, time_ns
        if sent >= 0x8000 and (seq <= knet.MAX_STARTUP_SEQ or knet.is_restart(before, seq)):
            self._restart_times_ns[route.source].append(time_ns)
        elif route.captured_at_source:
            self._gaps.record_ping(pinged_ns, sent)

    def _handle_late_pong(self, time_ns: int, node: int) -> None:
        """Record the end of a pause, after which a node answers all pings at once. A slow link delays each of them."""
        last_ns, is_slow = self._late_pongs.get(node, (0, False))
        if time_ns - last_ns > MAX_PONG_DELAY_NS:
            # The token timeout might be an estimate that network delays have distorted, so use at least one second.
            is_slow = time_ns - last_ns < max(self._token_ns // 2, SECOND)
        self._late_pongs[node] = time_ns, is_slow
        resumes_ns = self._resume_times_ns[node]
        if is_slow:
            del resumes_ns[bisect_left(resumes_ns, last_ns - MAX_PONG_DELAY_NS) :]
        else:
            resumes_ns.append(time_ns)

    def _expect_reply(self, time_ns: int, route: FlowRoute) -> None:
        self._asked.setdefault((route.target, route.captured_at_target), time_ns)
        if route.captured_at_source:
            self._asked.setdefault((route.source, None), time_ns)

    def handle_membership_message(self, time_ns: int, route: FlowRoute, message: wire.TotemMessage) -> None:
        """Record the previous rings that a message names, and whether its receiver has to answer it."""
        if isinstance(message, wire.MergeDetect):
            self._record_own_ring(time_ns, route.source, message.ring_id)
        elif isinstance(message, wire.CommitToken):
            for node, entry in zip(message.addr, message.entries, strict=True):
                self._record_own_ring(time_ns, node, entry.ring_id)
            if message.ring_id not in self.committed_members:
                self.committed_members[message.ring_id], self._committed_ns[message.ring_id] = message.addr, time_ns
                self._stop_expecting_replies(time_ns, message.addr)
        elif isinstance(message, wire.Join):
            self._record_own_ring(time_ns, route.source, RingId(route.source, message.ring_seq))
            if message.is_leave:
                return
            self._expect_reply(time_ns, route)
            if not message.failed:
                self.check_for_resume(time_ns, route.source, message.ring_seq)
            for node in message.failed:
                self.declared_failed_ns.setdefault((node, message.ring_seq), time_ns)

    def _stop_expecting_replies(self, time_ns: int, members: Sequence[int]) -> None:
        """Note that nodes have agreed to a new ring, so they are running but no longer answer join messages.

        The commit token can be the first sign that a failed node is back, and then it ends that node's silence.
        """
        for viewpoint in [viewpoint for viewpoint in self._asked if viewpoint[0] in members]:
            quiet = SilentPeriod(self._heard.get(viewpoint, 0), self._asked.pop(viewpoint), time_ns)
            failures = self.declared_failed_ns.items()
            if any((node, False) == viewpoint and ns - quiet.asked_ns > SECOND for (node, _), ns in failures):
                self._silent_periods[viewpoint].append(quiet)

    def forget_slow_replies(self, ring_id: RingId, first_token_ns: int) -> None:
        """Forget the recent silences of a new ring's members that were shorter than the laps of its commit token.

        Without pings, only those laps show that the network is slow enough to explain a late reply.
        """
        committed_ns = self._committed_ns[ring_id]
        since_ns, laps_ns = committed_ns - 2 * self._token_ns, first_token_ns - committed_ns
        for (node, _), periods in self._silent_periods.items():
            if node in self.committed_members[ring_id] and laps_ns > MAX_PONG_DELAY_NS:
                periods[:] = (
                    one for one in periods if one.until_ns < since_ns or one.until_ns - one.asked_ns > laps_ns
                )

    def check_for_resume(self, time_ns: int, node: int, ring_seq: int) -> None:
        """Record the end of a pause if a node keeps using a ring that its peers left long ago.

        Call this for a token, or for a join message that lists no failed nodes. If the node had been running, its own
        token and consensus timeouts would have expired at about the same time as those of its peers.
        """
        if time_ns - self.declared_failed_ns.get((node, ring_seq), time_ns) <= max(SECOND, self._hold_ns):
            return
        rings = [members for ring, members in self.committed_members.items() if ring.seq == ring_seq]
        is_formation_captured = any(ring.seq <= ring_seq for ring in self.committed_members)
        if is_formation_captured and not any(node in members for members in rings):
            return  # The node has formed another ring with the same number.
        # A new process has the same number if a reset has undone the last write of its ring ID file.
        might_be_new = any(ring_seq - ring.seq == 1 + RING_SEQ_STEP for _, ring in self._own_rings[node])
        if self.has_pings or not might_be_new:
            self._resume_times_ns[node].append(time_ns)

    def _record_own_ring(self, time_ns: int, node: int, ring_id: RingId) -> None:
        """Record a ring that a node was in, if the node is its representative and might have been alone."""
        rings = self._own_rings[node]
        if ring_id.rep == node and (not rings or rings[-1][1] != ring_id or time_ns - rings[-1][0] > SECOND):
            rings.append((time_ns, ring_id))

    # Results

    @property
    def has_pings(self) -> bool:
        """Whether the capture has knet's pings, which reveal a silence much sooner than Totem's messages do."""
        return bool(self._last_knet_seqs)

    def is_captured(self, node: int) -> bool:
        """Return whether the node with the ID `node` was heard in a capture of its own."""
        return (node, True) in self._heard

    def is_unheard_sender(self, node: int) -> bool:
        """Return whether a node's own capture shows it sending long after the other captures last heard it."""
        return self._heard.get((node, True), 0) > self._heard.get((node, False), FOREVER_NS) + self._token_ns

    def has_slow_link(self, since_ns: int) -> bool:
        """Return whether a link is slow at any time after the Unix time `since_ns`."""
        return any(is_slow and time_ns > since_ns for time_ns, is_slow in self._late_pongs.values())

    def has_unanswered_ping(self, since_ns: int, until_ns: int) -> bool:
        """Return whether a ping or pong was lost between two Unix times, or within a token timeout before them."""
        return any(since_ns - self._token_ns < time_ns < until_ns for time_ns in self._pings.values())

    def lacks_pings(self, since_ns: int, until_ns: int) -> bool:
        """Return whether even knet's pings stopped between two Unix times, as they do if the capturing NIC is down."""
        return any(since_ns <= time_ns < until_ns for time_ns in self._missing_pings_ns)

    def was_paused(self, node: int, since_ns: int, until_ns: int) -> bool:
        """Return whether the node with the ID `node` resumed from a pause between two Unix times.

        The evidence is that the node answered pings late or used an outdated ring.
        """
        return any(since_ns < time_ns <= until_ns for time_ns in self._resume_times_ns[node])

    def list_resumed_nodes(self, since_ns: int, until_ns: int) -> set[int]:
        """Return the IDs of the nodes that resumed from a pause between two Unix times."""
        return {node for node in self._resume_times_ns if self.was_paused(node, since_ns, until_ns)}

    def list_periods(self, viewpoint: Viewpoint) -> list[SilentPeriod]:
        """Return the silences of a viewpoint in time order. One that hasn't ended lasts until `FOREVER_NS`."""
        periods = [*self._silent_periods[viewpoint]]
        if self.now_ns - self._asked.get(viewpoint, self.now_ns) > SECOND:
            periods.append(SilentPeriod(self._heard.get(viewpoint, 0), self._asked[viewpoint], FOREVER_NS))
        return periods

    def is_heard_soon(self, node: int, time_ns: int) -> bool:
        """Return whether a node's silence ends so soon after a Unix time that a few lost pings can explain it."""
        return any(0 <= each.until_ns - time_ns < self._token_ns // 2 for each in self._silent_periods[node, False])

    def has_resumed_after(self, node: int, quiet: SilentPeriod) -> bool:
        """Return whether a node's silence ended with signs that its process had been paused."""
        return any(0 <= time_ns - quiet.until_ns < SECOND for time_ns in self._resume_times_ns[node])

    def find_restarted_nodes(
        self, since_ns: int, until_ns: int, members: Sequence[int], ring_id: RingId
    ) -> tuple[int, ...]:
        """Return the members whose new corosync process was first heard when a wait for the token ended.

        A newly started process adds one to the sequence number of its last ring, or has a lower number if a power
        failure has undone the last write of its ring ID file. If no member gave up on the ring, they all failed
        together, so those that return later count too.
        """
        have_all_failed = until_ns - since_ns > 2 * self._token_ns

        def has_restarted(node: int) -> bool:
            later = [(time_ns, ring.seq) for time_ns, ring in self._own_rings[node] if time_ns > since_ns]
            if have_all_failed and later and later[0][0] >= until_ns:
                return later[0][1] < ring_id.seq or later[0][1] - ring_id.seq in (1, 1 + RING_SEQ_STEP)
            limit_ns = until_ns + TIMING_TOLERANCE_NS
            return any(time_ns <= limit_ns and seq - ring_id.seq in (1, 1 + RING_SEQ_STEP) for time_ns, seq in later)

        return tuple(filter(has_restarted, members))

    def find_restart_ns(self, nodes: Sequence[int], since_ns: int, until_ns: int) -> int:
        """Return the last time between two Unix times at which a ping revealed a new process, or else `until_ns`."""
        times_ns = (time_ns for node in nodes for time_ns in self._restart_times_ns[node])
        return max((time_ns for time_ns in times_ns if since_ns < time_ns < until_ns), default=until_ns)

    def classify(self, node: int, quiet: SilentPeriod, ring_id: RingId, facts: RingFacts) -> SilenceKind:
        """Classify a node's silence from its behavior, and the first ring that it names, when it returns.

        A newly started process adds one to the sequence number of its last ring.
        """
        until_ns = quiet.until_ns
        if until_ns == FOREVER_NS:
            return "gone"
        has_restarted = any(0 <= time_ns - until_ns < self._token_ns for time_ns in self._restart_times_ns[node])
        if self.has_resumed_after(node, quiet) and not has_restarted:
            # Packet loss can also leave a node behind in a ring that has barely formed. Only pings can rule that out.
            is_new_ring = facts.find_last_token_ns(ring_id) - self._committed_ns.get(ring_id, -FOREVER_NS) < SECOND
            return "silent" if is_new_ring and not self.has_pings else "stalled"
        if facts.find_last_token_ns(ring_id) > until_ns + self._token_ns // 2:
            return "silent"  # The ring has survived, so whatever the node does later is unrelated.
        # What the node does after another long silence says nothing about this one.
        periods = (*self.list_periods((node, True)), *self.list_periods((node, False)))
        starts_ns = (each.heard_ns for each in periods if each.until_ns - each.asked_ns > 2 * self._token_ns)
        limit_ns = min([until_ns + REJOIN_WINDOW_NS, *(ns for ns in starts_ns if ns >= until_ns)])
        first = next((ring for time_ns, ring in self._own_rings[node] if until_ns <= time_ns <= limit_ns), ring_id)
        if (first.seq - ring_id.seq) % RING_SEQ_STEP or has_restarted:
            return "ended"
        # A higher ring number means that the node still had contact, or that the ring formed late in the silence.
        was_alone = first.seq == ring_id.seq + RING_SEQ_STEP and not facts.has_token_on_wire(first)
        late_ns, is_slow = self._late_pongs.get(node, (0, False))
        was_alone &= not (is_slow and late_ns >= until_ns)  # A slow link hides the late pongs that end a pause.
        return "cut off" if was_alone and until_ns - quiet.asked_ns > self._token_ns // 2 else "silent"
