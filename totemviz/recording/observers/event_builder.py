"""Conversion of captured messages into timeline events, in time order.

The unicast copies of one multicast, whether seen in one file or several, become a single `DatagramSent`. Each arrival
becomes a `DatagramReceived`, and `NodeObserver` adds the events that follow from them. Events are written as soon as no
earlier event can appear, so memory use is dominated by the unprocessed messages. The traffic of a healthy ring is
stored as a `CompactTokenRun`, whose events are generated on demand.

A datagram that was seen only at its receiver gets an inferred `DatagramSent` at its arrival time. If the capturing node
is unknown (as with a mirror port, or a cluster of two nodes), a datagram on the wire is assumed to be received only
while the token circulates, and that event is also marked as inferred.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import lru_cache
from ipaddress import ip_address
from operator import itemgetter
from typing import TypeAlias

import msgspec

from totemviz.corosync.wire import PREFIX_SERVICES, ReloadConfig
from totemviz.recording.observers.capture_gaps import CAPTURE_GAP_NS
from totemviz.recording.observers.flow_routes import FlowRoute, Viewpoint, find_route_at
from totemviz.recording.observers.link_state import LinkObserver
from totemviz.recording.observers.message_table import MessageTable
from totemviz.recording.observers.node_identity import NodeIdentities
from totemviz.recording.observers.node_silences import FOREVER_NS, TIMING_TOLERANCE_NS
from totemviz.recording.observers.node_state import NodeObserver
from totemviz.recording.observers.pending_events import PendingEvent, PendingEventBuffer
from totemviz.recording.observers.pmxcfs_activity import PmxcfsBlockedPeriod, PmxcfsObserver
from totemviz.recording.observers.quorum_state import QuorumObserver
from totemviz.recording.observers.retransmit_requests import RetransmitRequestLog
from totemviz.recording.observers.ring_facts import RingFacts
from totemviz.recording.observers.token_delay import CaptureAnomaly, TokenDelayDetector
from totemviz.recording.observers.traffic_collector import Flow, TrafficCollector
from totemviz.recording.packets import knet
from totemviz.totem import wire
from totemviz.totem.effects import RingId
from totemviz.trace.compact_token_runs import CompactTokenRun
from totemviz.trace.events import (
    UNKNOWN,
    WORLD,
    Body,
    CaptureEnded,
    CaptureGap,
    DatagramReceived,
    DatagramSent,
    NodeAdded,
    NodeInfo,
    NodeSilent,
    ProcessBlocked,
    ProcessResumed,
    ProcessStarted,
    TimeoutsChanged,
)
from totemviz.units import MS, SECOND

MULTICAST_COPY_WINDOW_NS = 45 * MS
"""Time within which even a busy host sends all copies of a multicast. Joins repeat after 50 ms."""
MAX_TRANSIT_NS = 500 * MS
"""An arrival is matched to the latest identical datagram that was sent within this time."""

MAX_VISIT_WAIT_NS = SECOND
"""How long a live capture waits for a node to forward the token, in addition to the hold time."""

DEFAULT_CONSENSUS_FACTOR = 1.2
"""The default consensus timeout, as a multiple of the token timeout."""

MAX_UNSEEN_NS = 3 * SECOND // 2
"""How long a node's state is still considered known after the captures stop showing the node."""

MAX_JOIN_GAP_NS = 300 * MS
"""How long a join message shows that its sender is in gather. By default, it is repeated every 50 ms in that state."""

PMXCFS_BLOCK_REASON = "it sends no messages, although the node keeps passing the token"

_RELOAD_PREFIX = PREFIX_SERVICES + ReloadConfig.message_id.to_bytes(4, "little")
_FLUSH_INTERVAL_MESSAGES = 4096

_decode_cached = lru_cache(maxsize=8)(wire.decode)  # The copies of a multicast are consecutive.

_MessageKey: TypeAlias = tuple[int, int, bytes]
"""The identity of a message in transit: (sender, knet sequence number or 0, bytes)."""


class _MessageInTransit(msgspec.Struct):
    """A message in transit.

    Attributes:
        event: The pending `DatagramSent` event.
        sent_to: The target addresses whose copy was seen leaving the sender.
        reached: The nodes that received the message.
    """

    event: PendingEvent
    sent_to: set[str]
    reached: set[int]


class EventBuilder:
    """A converter from captured messages to timeline events. Call `update_identities`, and then `process`.

    Args:
        nodes: The IDs of the nodes that the timeline already contains, or that `pending` will add.
        pending: The queue that receives the events.
        token_ms: The cluster's token timeout.
        hold_ns: How long a node may hold the token of an idle ring.
        retransmit_ms: The interval at which a node resends the token.
        quorum: The observer that infers quorum from the votequorum messages and the memberships.

    Attributes:
        retransmit_requests: The tokens so far that requested retransmissions.
    """

    def __init__(
        self,
        nodes: list[int],
        pending: PendingEventBuffer,
        token_ms: int,
        hold_ns: int,
        retransmit_ms: int,
        quorum: QuorumObserver,
    ) -> None:
        self.pending = pending
        self.retransmit_requests = RetransmitRequestLog()
        self._quorum = quorum
        self._token_ms, self._hold_ns = token_ms, hold_ns
        self._links: dict[int, LinkObserver] = {}
        self._announced_nodes = set(nodes)
        self._routes: list[list[FlowRoute]] = []
        self._capturing_node = UNKNOWN
        self._flow_senders: list[int] = []
        self._in_transit: dict[tuple[int, int, bytes], list[_MessageInTransit]] = {}
        self._observers: dict[int, NodeObserver] = {}
        self._last_knet_seqs: dict[int, int] = {}
        self._complete_until_ns = pending.epoch_ns
        self._flush_delay_ns = MAX_TRANSIT_NS
        self._nodes = nodes
        self._delay_detector = TokenDelayDetector(token_ms, hold_ns, retransmit_ms)
        self.lossy_periods = self._delay_detector.lossy_periods
        self._anomalies: list[CaptureAnomaly] = []
        self._last_delay: CaptureAnomaly | None = None
        self._capture_ends: list[tuple[int, int]] = []
        self._forming_until_ns: dict[int, int] = {}
        """The latest deadline of each node, or 0 once it has passed. Earlier deadlines of the node are ignored."""
        self._forming_deadlines: deque[tuple[int, int]] = deque()
        """The (Unix time, node ID) deadlines until which a node counts as forming a membership, in time order."""
        self._last_packets: list[tuple[int, int]] = []
        self._heard_until_ns: dict[int, int] = {}
        """The deadline (Unix time) for the next packet from each node whose failure no captured token would show."""
        self.pmxcfs = PmxcfsObserver()
        self._scanned_events: list[tuple[int, int, Body]] = []
        """The (Unix time, node, body) of the changes of pmxcfs, reloads, and restarts to be added, in time order."""

    def update_identities(self, cluster: NodeIdentities) -> None:
        """Update which node owns each IP address, and which nodes made the captures. Call this before `process`.

        A `NodeAdded` event is queued for each node that the timeline doesn't contain yet.
        """
        self._routes = [
            [self._build_route(cluster, flow, ns) for ns in cluster.change_times_ns] for flow in cluster.flows
        ]
        capturing_nodes = cluster.capturing_nodes.values()
        all_capturing = set().union(*capturing_nodes)
        self._capturing_node = all_capturing.pop() if len(all_capturing) == 1 and all(capturing_nodes) else UNKNOWN
        self._flow_senders = [self._get_fixed_sender(routes) for routes in self._routes]
        # With one capture point, there is no need to wait for a message to appear in another.
        self._flush_delay_ns = MULTICAST_COPY_WINDOW_NS if len(capturing_nodes) == 1 else MAX_TRANSIT_NS
        for node in cluster.nodes:
            if node not in self._observers:
                self._observers[node] = NodeObserver(
                    node,
                    self.pending,
                    cluster.facts,
                    self._hold_ns,
                    self._token_ms * MS,
                    self._quorum.handle_membership,
                )
                self._links[node] = LinkObserver(node, self.pending, self._token_ms, self._delay_detector.is_lossy_at)
            if node not in self._announced_nodes:
                self._announced_nodes.add(node)
                self.pending.add(
                    self._complete_until_ns, node, NodeAdded(NodeInfo(node, f"node {node}")), inferred=True
                )
            is_captured = any(not nodes or node in nodes for nodes in capturing_nodes)
            self._observers[node].set_visibility(is_captured, cluster.last_sent_ns.get(node, -1))
        self._quorum.captured_nodes = {node for node, observer in self._observers.items() if observer.is_captured}
        self._capture_ends = cluster.list_early_capture_ends()
        self._last_packets = cluster.list_last_packets()

    def _end_captures(self, now_ns: int) -> None:
        """Stop inferring the state of the nodes whose capture has ended, or that went quiet outside a shared ring."""
        while self._capture_ends and self._capture_ends[0][0] < now_ns:
            self._end_capture(*self._capture_ends.pop(0))
        while self._last_packets and (quiet_ns := self._last_packets[0][0] + MAX_UNSEEN_NS) < now_ns:
            if self._observers[node := self._last_packets.pop(0)[1]].can_fail_unnoticed:
                self._observers[node].handle_gap()
                self._end_capture(quiet_ns, node, is_unheard=True)
        for node in [*self._heard_until_ns]:
            if (until_ns := self._heard_until_ns[node]) < now_ns:
                del self._heard_until_ns[node]
                if self._observers[node].is_alone and not self._delay_detector.silences.is_heard_soon(node, until_ns):
                    self.pending.add(max(until_ns, self._complete_until_ns), node, CaptureEnded(is_unheard=True))
                elif node != self._capturing_node != UNKNOWN and self._observers[self._capturing_node].has_left:
                    self._end_capture(until_ns, node)
        if self._forming_deadlines:  # This runs for every packet, so it avoids the call if it can.
            self._expire_forming_states(now_ns)

    def _expire_forming_states(self, now_ns: int) -> None:
        """Mark a node's state as unknown if the node went silent while it was forming a membership."""
        while self._forming_deadlines and self._forming_deadlines[0][0] < now_ns:
            until_ns, node = self._forming_deadlines.popleft()
            observer = self._observers[node]
            if self._forming_until_ns[node] != until_ns or not observer.is_forming:
                continue
            self._forming_until_ns[node] = 0
            if not any(map(observer.is_joining_ring_of, self._observers.values())):
                observer.forget_last_join()
                self.pending.add(max(until_ns, self._complete_until_ns), node, CaptureEnded())

    def _extend_final_isolation(self) -> None:
        """Continue the replay until the last ping of an isolated node. Otherwise, the isolation would seem brief."""
        silence, end_ns = self._last_delay and self._last_delay.body, self._complete_until_ns
        if not isinstance(silence, NodeSilent) or silence.silence_kind != "cut off":
            return
        if silence.is_ongoing_at(end_ns - self.pending.epoch_ns):
            for node in sorted(self._quorum.captured_nodes.intersection(silence.nodes)):
                self._end_capture(end_ns, node)

    def _end_capture(self, time_ns: int, node: int, *, is_unheard: bool = False) -> None:
        """Stop inferring token visits and memberships for a node that the captures lose sight of at a Unix time."""
        observer = self._observers[node]
        if not observer.is_captured:
            observer.handle_gap()
        observer.set_visibility(False, observer.last_heard_ns)
        self._quorum.captured_nodes.discard(node)
        self.pending.add(max(time_ns, self._complete_until_ns), node, CaptureEnded(is_unheard))

    def _get_fixed_sender(self, routes: Sequence[FlowRoute]) -> int:
        """Return a flow's sender if it never changes and the flow involves the capturing node.

        Otherwise, return `UNKNOWN`.
        """
        route = routes[0]
        is_fixed = len(routes) == 1 and self._capturing_node in (route.source, route.target)
        return route.source if is_fixed and route.target != UNKNOWN else UNKNOWN

    @staticmethod
    def _build_route(cluster: NodeIdentities, flow: Flow, since_ns: int) -> FlowRoute:
        source, target = (cluster.node_at(address, since_ns) for address in (flow.source_ip, flow.target_ip))
        capturing_nodes = cluster.capturing_nodes[flow.capture_point]
        watched = capturing_nodes or set(cluster.nodes)
        reached: tuple[int, ...] = ()
        if target != UNKNOWN:
            reached = (target,) if target in watched else ()
        elif ip_address(flow.target_ip).is_multicast:
            reached = tuple(sorted(watched & cluster.get_nodes_at(since_ns) - {source}))
        shows_departure, captured_at_source, captured_at_target = (
            source in watched,
            source in capturing_nodes,
            bool(reached and capturing_nodes),
        )
        viewpoints: tuple[Viewpoint, ...] = ((source, captured_at_source), (target, None))[: 1 + captured_at_target]
        visibility = (
            shows_departure,
            reached,
            not capturing_nodes,
            flow.port.link,
            captured_at_source,
            captured_at_target,
            viewpoints,
        )
        return FlowRoute(since_ns, source, target, flow.target_ip, *visibility)

    def process(self, traffic: TrafficCollector, until_ns: int | None, on_progress: Callable[[float], object]) -> int:
        """Convert the collected messages to events, and append the events that are final to the timeline.

        Args:
            traffic: The collected messages. They are consumed, so each message is converted only once.
            until_ns: The Unix time of the last message to convert, or None to convert all messages and finish.
            on_progress: Called regularly with the fraction of the messages that has been converted.

        Returns:
            The time, in nanoseconds since the start of the timeline, up to which no events are missing.
        """
        messages, index = traffic.messages, 0
        messages.sort()
        traffic.facts.is_live = until_ns is not None
        self._delay_detector.scan(messages, self._routes)
        self._preview_heartbeats(messages)
        self._scanned_events += self._find_reloads(messages)
        known_ns = FOREVER_NS if until_ns is None else until_ns - CAPTURE_GAP_NS
        self._anomalies += self._delay_detector.collect_anomalies(
            traffic.facts, self._nodes, self.pending.epoch_ns, known_ns
        )
        self._scanned_events += map(_convert_pmxcfs_block, self.pmxcfs.scan(messages))
        self._scanned_events += self.pmxcfs.pop_group_changes()
        self._scanned_events.sort(key=itemgetter(0))
        self._quorum.scan(messages)
        if any(routes[0].inferred for routes in self._routes):
            self.retransmit_requests.scan(messages)
        isolations = self._estimate_isolations(traffic.facts)
        end = bisect_right(messages.times_ns, FOREVER_NS if until_ns is None else until_ns)
        while index < end:
            time_ns, start = messages.times_ns[index], index
            while self._anomalies and self._anomalies[0].time_ns <= time_ns:
                self._end_captures(self._anomalies[0].time_ns)
                self._add_anomaly(traffic.facts, self._anomalies.pop(0))
            self._end_captures(time_ns)
            while self._scanned_events and self._scanned_events[0][0] <= time_ns:
                self._add_scanned_event(*self._scanned_events.pop(0))
            while isolations and isolations[-1][0] <= time_ns:
                alone_ns, ring_id = isolations.pop()
                self._observers[ring_id.rep].handle_isolation(ring_id, alone_ns)
            if self._quorum.next_announcement_ns <= time_ns:
                self._quorum.advance(time_ns, self._observers)
            index = self._process_token_run(messages, index, end)
            if index == start:
                self._process_message(traffic, index)
                index += 1
            if index // _FLUSH_INTERVAL_MESSAGES > start // _FLUSH_INTERVAL_MESSAGES:
                self._flush(messages.times_ns[index - 1])
                on_progress(index / end)
        if until_ns is None:
            self._complete_until_ns = max([self._complete_until_ns, *messages.times_ns[-1:]])
            self._extend_final_isolation()
            self.pending.flush()
        else:
            messages.discard_first(end)
            for observer in self._observers.values():
                observer.abandon_visit(until_ns - MAX_VISIT_WAIT_NS - self._hold_ns)
            self._expire_forming_states(until_ns)
            self._flush(until_ns)
        return self._complete_until_ns - self.pending.epoch_ns

    def _add_scanned_event(self, time_ns: int, node: int, body: Body) -> None:
        self.pending.add(max(time_ns, self._complete_until_ns), node, body, inferred=True)
        if isinstance(body, ProcessStarted):  # Its first Totem message must not count as another start.
            self._observers[node].handle_restart()
            self._observers[node].assume_running()
            self._links[node].handle_restart()
            self._last_knet_seqs[node] = 0

    def _find_reloads(self, messages: MessageTable) -> Iterator[tuple[int, int, Body]]:
        """Yield a (Unix time, node, body) that makes the timeouts unknown for each new reload of corosync.conf."""
        reloads_ns = self._delay_detector.reloads_ns
        for time_ns, data in zip(messages.times_ns, messages.data, strict=True):
            if data[3] == wire.MCAST and _RELOAD_PREFIX in data and time_ns > max(reloads_ns, default=0) + SECOND:
                reloads_ns.append(time_ns)
                yield time_ns, WORLD, TimeoutsChanged({}, {})

    def _estimate_isolations(self, facts: RingFacts) -> list[tuple[int, RingId]]:
        """Return the (Unix time, ring ID) of each single-node ring that an isolated node formed, latest first.

        An isolated knet node sends nothing, so the time follows from the token and consensus timeouts.
        """
        isolations = []
        for ring_id, last_token_ns, named_ns in facts.iter_isolations():
            time_ns = last_token_ns + round(self._token_ms * MS * (1 + DEFAULT_CONSENSUS_FACTOR))
            was_paused = self._delay_detector.silences.was_paused(ring_id.rep, last_token_ns, named_ns)
            if self._complete_until_ns <= time_ns < named_ns and ring_id.rep in self._observers and not was_paused:
                isolations.append((time_ns, ring_id))
        return sorted(isolations, key=itemgetter(0), reverse=True)

    def _preview_heartbeats(self, messages: MessageTable) -> None:
        """Tell the link observers in advance which pings their nodes will send, and which pongs they will receive."""
        for time_ns, flow, data in zip(messages.times_ns, messages.flows, messages.data, strict=True):
            if data[0] == knet.VERSION:
                route, link = find_route_at(self._routes[flow], time_ns), data[knet.LINK_ID_OFFSET]
                if data[1] != knet.PING:
                    for node in route.reached:
                        self._links[node].preview_heartbeat(time_ns, route.source, link, is_ping=False)
                elif route.shows_departure and route.source != UNKNOWN:
                    self._links[route.source].preview_heartbeat(time_ns, route.target, link, is_ping=True)

    def _process_message(self, traffic: TrafficCollector, index: int) -> None:
        """Process the message, ping, or pong at `index` in the message table."""
        messages = traffic.messages
        time_ns, data, flow = messages.times_ns[index], messages.data[index], traffic.flows[messages.flows[index]]
        if messages.repeats[index] and flow.is_captured_twice:
            traffic.type_counts[data[3]] -= 1
            flow.port.frames -= 1
            return
        route = find_route_at(self._routes[messages.flows[index]], time_ns)
        if route.source == UNKNOWN:
            return
        if data[0] == knet.VERSION:
            self._handle_heartbeat(time_ns, data, route)
        else:
            messages.data[index] = b""
            key, message = (route.source, messages.seqs[index], data), _decode_cached(data)
            if route.shows_departure:
                self._handle_departure(time_ns, key, message, route)
            for node in route.reached:
                self._handle_arrival(time_ns, key, message, route, node)
        is_unwatched = self._capturing_node != UNKNOWN and self._observers[self._capturing_node].has_left
        if is_unwatched or self._observers[route.source].is_alone:  # knet sends two pings in half of the token timeout.
            self._heard_until_ns[route.source] = time_ns + max(MAX_UNSEEN_NS, self._token_ms * MS // 2)

    def _process_token_run(self, messages: MessageTable, index: int, end: int) -> int:
        """Store the uneventful token visits that start at `index` as one `CompactTokenRun`.

        This requires a single capturing node. Returns the index after the run, or `index` if no run starts there.
        """
        node, first = self._capturing_node, messages.data[index]
        is_token = first[3] == wire.ORF_TOKEN and len(first) == wire.TOKEN_SIZE
        if node == UNKNOWN or not is_token or self._flow_senders[messages.flows[index]] in (UNKNOWN, node):
            return index
        if not self._observers[node].is_expecting(wire.decode_token(first)):
            return index
        until_ns = self._anomalies[0].time_ns if self._anomalies else FOREVER_NS
        until_ns = min([until_ns, self._quorum.next_announcement_ns, *map(itemgetter(0), self._scanned_events[:1])])
        end = bisect_left(messages.times_ns, until_ns, index, end)
        indexes = messages.find_token_run(index, end, node, self._flow_senders, self._hold_ns // 2)
        if not indexes:
            return index
        end, select = indexes[-1] + 1, itemgetter(*indexes)
        times_ns, seqs, datagrams = (select(column) for column in (messages.times_ns, messages.seqs, messages.data))
        sources = itemgetter(*select(messages.flows))(self._flow_senders)
        routes = [self._routes[flow][0] for flow in set(messages.flows[index:end])]
        if not self._is_steady_state(wire.decode_ring_id(first[29:41]), routes, zip(sources, datagrams, strict=True)):
            return index
        self._last_knet_seqs.update(zip(sources, seqs, strict=True))
        epoch_ns, target = self.pending.epoch_ns, self._routes[messages.flows[end - 1]][0].target
        run = CompactTokenRun(0, node, target, tuple([ns - epoch_ns for ns in times_ns]), sources, datagrams)
        event = self.pending.add(times_ns[0], node, run)
        sent_to = {route.target_ip for route in routes if route.source == node}
        for time_ns, seq, source, data in zip(*map(reversed, (times_ns, seqs, sources, datagrams)), strict=True):
            # More copies of the last visit's messages might still follow.
            placeholder = PendingEvent(time_ns, event.position, node, run, inferred=True)
            sent = (
                _MessageInTransit(placeholder, sent_to, set())
                if source == node
                else _MessageInTransit(placeholder, set(), {node})
            )
            self._in_transit[source, seq, data] = [sent]
            if source != node:
                self._observers[node].handle_token_run(wire.decode_token(data), time_ns, event)
                break
        messages.data[index:end] = [b""] * (end - index)
        return end

    def _is_steady_state(self, ring_id: RingId, routes: list[FlowRoute], messages: Iterable[tuple[int, bytes]]) -> bool:
        """Return whether all senders and links are already known, and the senders are in the ring."""
        senders = {source for source, data in messages if data[3] == wire.MCAST}
        return (
            all(self._observers[node].is_operational_in(ring_id) for node in senders)
            and all(route.source in self._last_knet_seqs for route in routes)
            and all(
                self._links[outgoing.source].is_active_link(outgoing.target, outgoing.link)
                for outgoing in routes
                if outgoing.source == self._capturing_node
            )
        )

    def _add_anomaly(self, facts: RingFacts, anomaly: CaptureAnomaly) -> None:
        """Add the event for a late token or a capture gap.

        A late token becomes the cause of the GATHER that follows it. In a live capture, the anomaly can be detected
        after its time has been written, and is then added at the earliest possible time.
        """
        node = anomaly.body.nodes[0] if isinstance(anomaly.body, NodeSilent) and len(anomaly.body.nodes) == 1 else WORLD
        time_ns = max(anomaly.time_ns, self._complete_until_ns)
        # Passing the token doesn't make a node fail or a capture stop.
        is_about_token = isinstance(anomaly.body, NodeSilent) and not anomaly.body.is_attributed
        cause = facts.last_token_passed if is_about_token else None
        event = self.pending.add(time_ns, node, anomaly.body, cause, inferred=True)
        if isinstance(anomaly.body, NodeSilent):
            # A new delay counts only after the previous delay has ended.
            if self._last_delay is None or self._last_delay.until_ns <= anomaly.time_ns:
                self._last_delay = anomaly
                facts.token_delay, facts.token_delay_until_ns = event, anomaly.until_ns + SECOND
                witnesses = self._quorum.captured_nodes.difference(anomaly.body.nodes)
                is_partition = anomaly.body.silence_kind == "cut off"
                facts.are_all_joins_seen = is_partition or (anomaly.body.is_attributed and bool(witnesses))
                # If several nodes go unheard for no known reason, the capturing node might be losing packets.
                facts.are_all_joins_seen &= anomaly.body.silence_kind != "silent" or node != WORLD
            self._plan_loss_of_sight(anomaly.body, time_ns)
            if anomaly.until_ns == FOREVER_NS:  # No packet shows what the members do after their token timeouts.
                ends = [(time_ns + self._token_ms * MS, member) for member in anomaly.body.nodes]
                self._capture_ends = sorted(self._capture_ends + ends)
            if anomaly.body.silence_kind == "ended" and node != WORLD:  # Its pings come seconds before its messages.
                started = self.pending.epoch_ns + anomaly.body.until_ns, node, ProcessStarted("corosync", UNKNOWN)
                insort(self._scanned_events, started, key=itemgetter(0))
        else:
            blocked = self.pmxcfs.list_blocked_after(anomaly.until_ns)
            event.body = CaptureGap(anomaly.body.lasted_ns, blocked, anomaly.body.surviving_rings)
            for observer in self._observers.values():
                observer.handle_gap()
                for ring in anomaly.body.surviving_rings:
                    observer.confirm_ring(ring, anomaly.until_ns)

    def _plan_loss_of_sight(self, silence: NodeSilent, since_ns: int) -> None:
        """If all capturing members are silent until the ring breaks, make the state of the uncaptured nodes unknown.

        An isolated node receives nothing, and knet sends nothing but pings to a host that doesn't answer.
        """
        broken_ns, is_isolated = since_ns + self._token_ms * MS + SECOND, silence.silence_kind == "cut off"
        captured = self._quorum.captured_nodes
        witnesses = {node for node in captured if self._observers[node].has_ring} or captured
        is_blind = silence.is_attributed and witnesses <= set(silence.nodes)
        is_blind &= is_isolated or any(self._last_knet_seqs.values())
        if is_blind and silence.is_ongoing_at(broken_ns - self.pending.epoch_ns):
            unseen_ns = since_ns + MAX_UNSEEN_NS if is_isolated else broken_ns
            unseen = [(unseen_ns, node) for node in self._observers if node not in {*silence.nodes, *captured}]
            self._capture_ends = sorted(self._capture_ends + unseen)
        elif silence.breaks_ring((broken_ns - since_ns) // MS) and any(self._last_knet_seqs.values()):
            survivors = self._observers.keys() - silence.nodes
            if len(survivors) == 1:  # knet drops the join messages of a node that has no peer left.
                insort(self._scanned_events, (broken_ns, survivors.pop(), CaptureEnded()), key=itemgetter(0))

    def _flush(self, now_ns: int) -> None:
        """Write the events that can no longer change to the timeline."""
        until_ns = now_ns - MAX_TRANSIT_NS
        for key in [key for key, copies in self._in_transit.items() if copies[-1].event.time_ns < until_ns]:
            del self._in_transit[key]
        until_ns = now_ns - self._flush_delay_ns
        unfinished = (observer.open_visit_since_ns for observer in self._observers.values())
        until_ns = min([until_ns, *(since_ns for since_ns in unfinished if since_ns is not None)])
        self._complete_until_ns = max(self._complete_until_ns, until_ns)
        self.pending.flush(self._complete_until_ns)

    def _handle_heartbeat(self, time_ns: int, data: bytes, route: FlowRoute) -> None:
        """Handle a ping that a node sent, or a pong that a node received."""
        link, stamp = data[knet.LINK_ID_OFFSET], data[knet.STAMP_OFFSET :]
        if data[1] != knet.PING:
            for node in route.reached:
                self._links[node].handle_pong(time_ns, route.source, link, stamp)
            return
        seq, last_seq = knet.read_ping_seq(data), self._last_knet_seqs.get(route.source)
        is_starting = seq <= knet.MAX_STARTUP_SEQ
        if is_starting and (last_seq is None or knet.is_restart(last_seq, seq)):
            # A new process sends only pings until its links are up, which takes seconds.
            self._add_scanned_event(time_ns, route.source, ProcessStarted("corosync", UNKNOWN))
        if route.shows_departure and route.target != UNKNOWN:
            self._links[route.source].handle_ping(time_ns, route.target, link, stamp, is_starting=is_starting)

    def _handle_departure(self, time_ns: int, key: _MessageKey, message: wire.TotemMessage, route: FlowRoute) -> None:
        if UNKNOWN not in (route.link, route.target):
            self._links[route.source].handle_data(time_ns, route.target, route.link)
        for sent in self._find_matching_sends(time_ns, key):
            window_ns = MULTICAST_COPY_WINDOW_NS if sent.sent_to else MAX_TRANSIT_NS
            if route.target_ip not in sent.sent_to and time_ns - sent.event.time_ns <= window_ns:
                sent.sent_to.add(route.target_ip)
                sent.event.inferred = False
                return
            if key[1]:
                return  # The knet sequence number is the same, so two captures of one node saw the same packet.
        self._add_send(time_ns, key, message, route, {route.target_ip}, inferred=False)

    def _handle_arrival(
        self, time_ns: int, key: _MessageKey, message: wire.TotemMessage, route: FlowRoute, node: int
    ) -> None:
        for sent in self._find_matching_sends(time_ns, key):
            if node not in sent.reached:
                break
            if key[1]:
                return  # knet drops a packet whose sequence number has already arrived over another link.
        else:
            sent = self._add_send(time_ns, key, message, route, set(), inferred=True)
        sent.reached.add(node)
        observer = self._observers[node]
        if route.inferred and not self._is_arrival_evident(time_ns, message, route.source, node):
            if not isinstance(message, wire.Token):
                observer.handle_received(message, sent.event)  # It counts as a cause only if the node reacts.
            return
        body = DatagramReceived(route.source, UNKNOWN, wire.TYPE_NAMES[key[2][3]])
        event = self.pending.add(time_ns, node, body, sent.event, route.inferred)
        if observer.is_captured:
            observer.handle_received(message, event)

    def _is_arrival_evident(self, time_ns: int, message: wire.TotemMessage, source: int, node: int) -> bool:
        """Return whether a message that was seen only on the wire counts as received, because its ring works."""
        if isinstance(message, wire.Join | wire.MergeDetect | wire.HoldCancel):
            return False
        if not self._observers[node].might_accept(message, time_ns):
            return False
        if isinstance(message, wire.Mcast) and self.retransmit_requests.is_requested_after(message, time_ns):
            return False  # The token doesn't say which nodes have missed it.
        if isinstance(message, wire.Token) and self._observers[source].is_resending:
            return False  # The node might have accepted an earlier copy, and its answer might have been lost.
        delay = self._last_delay
        if delay is None or not isinstance(delay.body, NodeSilent):
            return True
        if delay.body.is_attributed and node in delay.body.nodes:
            return not delay.body.is_ongoing_at(time_ns - self.pending.epoch_ns)
        if delay.body.is_attributed and self._observers[node].is_in_ring_without(message.ring_id, delay.body.nodes):
            return True
        return time_ns >= delay.until_ns - 2 * TIMING_TOLERANCE_NS or delay.body.silence_kind == "kept"

    def _find_matching_sends(self, time_ns: int, key: _MessageKey) -> Iterator[_MessageInTransit]:
        """Return the recent sends of an identical message, latest first."""
        sends = self._in_transit.get(key, [])
        while sends and time_ns - sends[0].event.time_ns > MAX_TRANSIT_NS:
            sends.pop(0)
        return reversed(sends)

    def _detect_restart(self, source: int, seq: int) -> bool:
        """Record a node's 16-bit knet sequence number, and return whether its process has restarted."""
        last = self._last_knet_seqs.get(source, 0)
        self._last_knet_seqs[source] = seq
        return seq > 0 and knet.is_restart(last, seq)

    def _add_send(
        self,
        time_ns: int,
        key: _MessageKey,
        message: wire.TotemMessage,
        route: FlowRoute,
        sent_to: set[str],
        inferred: bool,
    ) -> _MessageInTransit:
        source, seq, data = key
        unicast = isinstance(message, wire.Token | wire.CommitToken)
        body = DatagramSent(source, route.target if unicast else 0, wire.TYPE_NAMES[data[3]], data)
        event = self.pending.add(time_ns, source, body, inferred=inferred)
        sent = _MessageInTransit(event, sent_to, set())
        self._in_transit.setdefault(key, []).append(sent)
        is_overtaken = knet.MAX_STARTUP_SEQ < seq < self._last_knet_seqs.get(source, 0) <= seq + knet.MAX_SEQ_REORDERING
        if is_overtaken and isinstance(message, wire.Join | wire.MergeDetect):
            return sent  # It describes a state that its sender has already left.
        if source not in self._last_knet_seqs and not _can_be_first_message(message, seq):
            self._observers[source].assume_running()
        if self._detect_restart(source, seq):
            self._observers[source].handle_restart()
        if isinstance(message, wire.Token) and message.rtr and route.target != UNKNOWN:
            # The messages were already missing when the sender's visit began.
            missing_ns = (self._observers[source].open_visit_since_ns or time_ns) - 1
            self.retransmit_requests.add(missing_ns, route.target, message)
        self._observers[source].handle_sent(message, event, route.target)
        if source == self._capturing_node and type(message) is wire.Join and message.is_leave:
            for node in sorted(self._observers.keys() - {source}):  # No capture shows how the other nodes react.
                self._end_capture(time_ns + 1, node)
        if self._observers[source].is_forming:
            until_ns = time_ns + (MAX_JOIN_GAP_NS if isinstance(message, wire.Join) else MAX_UNSEEN_NS)
            self._forming_until_ns[source] = until_ns
            insort(self._forming_deadlines, (until_ns, source))
        if isinstance(message, wire.Join | wire.MergeDetect):
            for node, observer in self._observers.items():
                if node != source:
                    observer.handle_broadcast(message, event)
        return sent


def _can_be_first_message(message: wire.TotemMessage, knet_seq: int) -> bool:
    """Return whether a message can be among the first of a corosync process. Without knet, `knet_seq` is 0."""
    if knet_seq:
        return knet_seq <= knet.MAX_STARTUP_SEQ
    return isinstance(message, wire.Join) and message.proc == (message.system_from,)


def _convert_pmxcfs_block(block: PmxcfsBlockedPeriod) -> tuple[int, int, ProcessBlocked | ProcessResumed]:
    """Return the (Unix time, node, body) of the event for the start of a block, or for its end if it is over."""
    if block.has_resumed:
        return block.until_ns, block.node, ProcessResumed(("pmxcfs",), block.until_ns - block.since_ns, UNKNOWN)
    return block.since_ns + 1, block.node, ProcessBlocked(("pmxcfs",), PMXCFS_BLOCK_REASON)
