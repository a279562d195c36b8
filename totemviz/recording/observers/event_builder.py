"""Conversion of captured messages into timeline events, in time order.

The unicast copies of one multicast, whether seen in one file or several, become a single `DatagramSent`. A datagram
that was seen only at its receiver gets an inferred `DatagramSent` at its arrival time. Events are written as soon as no
earlier event can appear, and each packet is freed after it is converted.

A transmission is one act of sending a message, with all of its copies. A token run is a series of uneventful token
visits, which is stored as one event.
"""

import heapq
from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator
from functools import lru_cache, partial
from itertools import count
from operator import itemgetter
from typing import NamedTuple

import msgspec

from totemviz.events import events as ev
from totemviz.events.compact_token_runs import CompactTokenRun
from totemviz.events.status import Part, State, Status
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import MembershipInstalled
from totemviz.recording.observers.coverage import Coverage
from totemviz.recording.observers.findings import JUST_AFTER_NS, Drop, Inference
from totemviz.recording.observers.node_state import NodeObserver
from totemviz.recording.observers.pending_events import PendingEvent, PendingEventBuffer
from totemviz.recording.observers.quorum import QuorumObserver
from totemviz.recording.observers.token_runs import find_token_run
from totemviz.recording.observers.traffic import Route, Traffic
from totemviz.recording.packets import knet
from totemviz.recording.rules import Rule
from totemviz.sentinels import ALL_NODES, FOREVER_NS
from totemviz.units import MS

MULTICAST_COPY_WINDOW_NS = 45 * MS
"""The time within which even a busy host sends all copies of a multicast. Join messages repeat after 50 ms."""

MAX_TRANSIT_NS = 500 * MS
"""An arrival is matched to the latest identical datagram that was sent within this time."""

_FLUSH_INTERVAL_MESSAGES = 4096

_decode_cached = lru_cache(maxsize=8)(wire.decode)  # The copies of a multicast are consecutive.

type _MessageKey = tuple[int, int, bytes]
"""The identity of a message in transit: (sender, knet sequence number or 0, bytes)."""


class _Transmission(msgspec.Struct):
    """A message in transit.

    Attributes:
        event: The pending `DatagramSent` event.
        sent_to: The addresses whose copy was seen leaving the sender.
        reached: The IDs of the nodes that received the message.
    """

    event: PendingEvent
    sent_to: set[str] = set()
    reached: set[int] = set()


class _ScheduledAction(NamedTuple):
    """A call to make when the conversion reaches a Unix time. `order` breaks ties between calls."""

    time_ns: int
    order: int
    call: Callable[[], None]


class EventBuilder:
    """A converter from packets to events. Pass the results of the other observers to `schedule`, and call `build`.

    Args:
        traffic: The packets. `build` consumes them.
        coverage: The periods in which each node was captured.
        quorum: The observer that counts the votes in each membership.
        pending: The buffer that receives the events.
    """

    def __init__(
        self, traffic: Traffic, coverage: Coverage, quorum: QuorumObserver, pending: PendingEventBuffer
    ) -> None:
        self._traffic = traffic
        self._quorum = quorum
        self._pending = pending
        nodes = traffic.identities.nodes
        self._observers = {node: NodeObserver(node, traffic, pending, self._count_votes) for node in nodes}
        self._in_transit: dict[_MessageKey, list[_Transmission]] = {}
        self._drops: set[tuple[int, int, bytes]] = set()
        """The (Unix time, receiver, bytes) of each lost copy."""
        self._agenda = [_ScheduledAction(FOREVER_NS, 0, lambda: None)]
        """A heap of the actions that aren't due yet. The initial entry is never due, so the heap is never empty."""
        self._agenda_order = count()
        self._only_captured_node = next(iter(coverage.periods)) if len(coverage.periods) == 1 else None
        """The ID of the captured node, or None if there are several. Token runs need a single node."""
        for node, periods in coverage.periods.items():
            for period in periods:
                # Another capture can show the node's first packet slightly earlier.
                self._call_at(period.since_ns - MAX_TRANSIT_NS, partial(self._begin_capture, node))

    def schedule(self, findings: Iterable[Inference | Drop]) -> None:
        """Add events that will be placed between those of the packets. They can come in any order."""
        for finding in findings:
            # An ID without an observer comes from a corrupt message.
            if isinstance(finding, Drop):
                if finding.source in self._observers and finding.target in self._observers:
                    self._call_at(finding.time_ns, partial(self._expect_drop, finding))
                    self._call_at(finding.time_ns + JUST_AFTER_NS, partial(self._add_drop, finding))
            elif finding.node in self._observers or finding.node == ev.WORLD:
                self._call_at(finding.time_ns, partial(self._add_inference, finding))

    def _call_at(self, time_ns: int, action: Callable[[], None]) -> None:
        heapq.heappush(self._agenda, _ScheduledAction(time_ns, next(self._agenda_order), action))

    def _run_due_actions(self, now_ns: int) -> None:
        while self._agenda[0].time_ns <= now_ns:
            heapq.heappop(self._agenda).call()

    def _begin_capture(self, node: int) -> None:
        self._observers[node].is_captured = True
        self._observers[node].forget()

    def _count_votes(self, time_ns: int, membership: MembershipInstalled) -> None:
        self.schedule(self._quorum.follow_membership(time_ns, membership))

    def build(self, on_progress: Callable[[float], object]) -> None:
        """Write all events to the timeline. `on_progress` is called regularly with the completed fraction."""
        messages = self._traffic.messages
        total = len(messages)
        row = 0
        flush_row = _FLUSH_INTERVAL_MESSAGES
        while row < total:
            time_ns = messages.times_ns[row]
            self._run_due_actions(time_ns)
            next_row = self._add_token_run(row)
            if next_row is None:
                self._add_packet(row)
                next_row = row + 1
            messages.data[row:next_row] = [b""] * (next_row - row)  # Free the converted packets.
            row = next_row
            if row >= flush_row:
                flush_row = row + _FLUSH_INTERVAL_MESSAGES
                self._flush(time_ns)
                on_progress(row / total)
        self._run_due_actions(self._traffic.end_ns)
        self._pending.flush(FOREVER_NS)
        self._extend_to_last_ping()

    def _extend_to_last_ping(self) -> None:
        """Extend the timeline to the end of a capture that ends with only pings, to show the failure's full length."""
        end_ns = self._traffic.end_ns
        last_event_ns = self._pending.epoch_ns + self._pending.timeline[-1].time_ns
        ends_with_only_pings = end_ns - last_event_ns > self._traffic.token_ns // 2
        if not ends_with_only_pings:
            return
        for node, observer in self._observers.items():
            if observer.is_captured:
                self._pending.add(end_ns, node, ev.SourceEnded(), rule=Rule.PACKET_HEADERS)
        self._pending.flush(FOREVER_NS)

    def _flush(self, now_ns: int) -> None:
        """Write the events that can no longer change."""
        oldest_ns = now_ns - MAX_TRANSIT_NS
        self._in_transit = {
            key: transmissions
            for key, transmissions in self._in_transit.items()
            if transmissions[-1].event.time_ns >= oldest_ns
        }
        if self._only_captured_node is not None:  # There is no need to wait for a copy in another capture.
            oldest_ns = now_ns - MULTICAST_COPY_WINDOW_NS
        for observer in self._observers.values():
            if visit_start_ns := observer.visits.open_since_ns:  # An unfinished visit will still add events.
                oldest_ns = min(oldest_ns, visit_start_ns)
        self._pending.flush(oldest_ns)

    def _add_inference(self, inference: Inference) -> None:
        time_ns, node, body, rule = inference
        event = self._pending.add(time_ns, node, body, rule=rule)
        match body:
            case ev.CaptureGap():
                for observer in self._observers.values():
                    observer.forget()
            case ev.SourceEnded():
                self._observers[node].is_captured = False
                self._observers[node].forget()
            case ev.ProcessStarted():
                self._observers[node].handle_start()
            case MembershipInstalled():
                self._observers[node].handle_isolation(body, event)
            case Status(part=Part.COROSYNC, state=State.OK):
                self._observers[node].doubt_state()

    def _expect_drop(self, drop: Drop) -> None:
        self._drops.add((drop.time_ns, drop.target, drop.data))

    def _add_drop(self, drop: Drop) -> None:
        """Add the loss of a packet. If no capture has the packet, also add that it was sent."""
        key = (drop.source, drop.knet_seq, drop.data)
        sent = next(self._iter_transmissions(drop.time_ns, key), None)
        if sent is None:
            sent = self._add_transmission(drop.time_ns, key, receiver=ALL_NODES)
        sent.reached.add(drop.target)  # A later arrival belongs to another transmission.
        kind = wire.peek_type_name(drop.data)
        body = ev.DatagramDropped(drop.source, drop.target, ev.UNKNOWN, kind, ev.UNKNOWN_LOSS_REASON)
        self._pending.add(drop.time_ns + JUST_AFTER_NS, drop.target, body, sent.event, Rule.RING)

    # Uneventful token visits

    def _add_token_run(self, first_row: int) -> int | None:
        """Store the visits that start at a row as one `CompactTokenRun`, and return the row after it.

        Return None if no run starts at that row.
        """
        node = self._only_captured_node
        if node is None:
            return None
        rows = self._find_token_run(first_row, node)
        if not rows:
            return None
        last_row = rows[-1]
        messages = self._traffic.messages
        routes = self._traffic.routes
        select_rows = itemgetter(*rows)
        epoch_ns = self._pending.epoch_ns
        times_ns = tuple([time_ns - epoch_ns for time_ns in select_rows(messages.times_ns)])
        sources = tuple([route.source for route in select_rows(routes)])
        run = CompactTokenRun(0, node, routes[last_row].target, times_ns, sources, select_rows(messages.data))
        event = self._pending.add(messages.times_ns[first_row], node, run)
        self._note_last_visit(event, range(first_row, last_row + 1))
        return last_row + 1

    def _note_last_visit(self, run: PendingEvent, rows: range) -> None:
        """Mark the packets of a run's last visit as in transit, because more copies of them might follow."""
        messages = self._traffic.messages
        node = run.node
        for row in reversed(rows):
            route = self._traffic.routes[row]
            placeholder = PendingEvent(messages.times_ns[row], run.position, node, run.body)
            key = (route.source, messages.knet_seqs[row], messages.data[row])
            transmissions = self._in_transit.setdefault(key, [_Transmission(placeholder, reached={node})])
            transmissions[-1].sent_to.add(route.target_ip)
            if route.source != node:  # This is the token whose arrival began the visit.
                token = wire.decode_token(messages.data[row])
                self._observers[node].visits.skip_run(run, token, messages.times_ns[row])
                return

    def _find_token_run(self, first_row: int, node: int) -> list[int]:
        """Return the rows of a run that starts at `first_row`, if it changes nothing that the observers know."""
        messages = self._traffic.messages
        routes = self._traffic.routes
        data = messages.data[first_row]
        is_plain_token = messages.types[first_row] == wire.ORF_TOKEN and len(data) == wire.TOKEN_SIZE
        if not is_plain_token or routes[first_row].target != node:
            return []
        token = wire.decode_token(data)
        visits = self._observers[node].visits
        is_expected = visits.open_since_ns is None and not visits.is_duplicate(token)
        if not is_expected or not self._observers[node].is_operational_in(token.ring_id):
            return []
        # The next finding is attached to a packet, which needs its own event, so stop before that packet.
        end_row = bisect_left(messages.times_ns, self._agenda[0].time_ns - JUST_AFTER_NS, first_row)
        rows = find_token_run(self._traffic, first_row, end_row, node)
        senders = {routes[row].source for row in rows if messages.types[row] == wire.MCAST}
        are_senders_operational = all(self._observers[sender].is_operational_in(token.ring_id) for sender in senders)
        return rows if are_senders_operational else []

    # Single packets

    def _add_packet(self, row: int) -> None:
        """Add the events for one row, unless it is a ping or pong, or comes from outside the cluster."""
        messages = self._traffic.messages
        route = self._traffic.routes[row]
        if messages.types[row] in knet.HEARTBEAT_TYPES or route.source == ev.UNKNOWN:
            return
        time_ns = messages.times_ns[row]
        key = (route.source, messages.knet_seqs[row], messages.data[row])
        if route.shows_departure:
            self._add_departure(time_ns, key, route)
        for node in route.reached:
            self._add_arrival(time_ns, key, route, node)

    def _iter_transmissions(self, now_ns: int, key: _MessageKey) -> Iterator[_Transmission]:
        """Iterate over the recent transmissions of an identical message, latest first."""
        transmissions = self._in_transit.get(key, [])
        while transmissions and now_ns - transmissions[0].event.time_ns > MAX_TRANSIT_NS:
            del transmissions[0]
        return reversed(transmissions)

    def _add_departure(self, time_ns: int, key: _MessageKey, route: Route) -> None:
        """Record that a copy of a message left its sender, as part of a recent transmission or of a new one."""
        _, knet_seq, _ = key
        for sent in self._iter_transmissions(time_ns, key):
            # Use a longer window if only the transmission's arrival has been seen so far.
            window_ns = MULTICAST_COPY_WINDOW_NS if sent.sent_to else MAX_TRANSIT_NS
            is_next_copy = route.target_ip not in sent.sent_to and time_ns - sent.event.time_ns <= window_ns
            if knet_seq or is_next_copy:  # knet gives each transmission its own sequence number.
                break
        else:
            sent = self._add_transmission(time_ns, key, route.target)
        sent.sent_to.add(route.target_ip)
        sent.event.rule = None  # The departure is now observed instead of inferred.

    def _add_arrival(self, time_ns: int, key: _MessageKey, route: Route, node: int) -> None:
        """Add the arrival of a message at `node`, caused by the latest transmission that hasn't reached that node."""
        _, knet_seq, data = key
        if (time_ns, node, data) in self._drops:
            return  # The packet was captured in transit, but it never arrived.
        for sent in self._iter_transmissions(time_ns, key):
            if node not in sent.reached:
                break
            if knet_seq:
                return  # knet drops a packet that has already arrived over another link.
        else:
            sent = self._add_transmission(time_ns, key, route.target)
        sent.reached.add(node)
        message = _decode_cached(data)
        if route.seen_only_in_transit and not self._is_arrival_evident(time_ns, message, node):
            self._observers[node].note_possible_cause(message, sent.event)
            return
        body = ev.DatagramReceived(route.source, ev.UNKNOWN, wire.peek_type_name(data))
        event = self._pending.add(time_ns, node, body, sent.event, Rule.RING if route.seen_only_in_transit else None)
        self._observers[node].handle_received(message, event)

    def _is_arrival_evident(self, time_ns: int, message: wire.TotemMessage, node: int) -> bool:
        """Return whether later traffic shows that `node` received a message that was seen only in transit."""
        if isinstance(message, (wire.Join, wire.HoldCancel)):  # The ring can continue without these messages.
            return False
        ring = self._traffic.rings.by_id[message.ring_id]
        if isinstance(message, wire.Mcast) and ring.requested_ns.get(message.seq, 0) > time_ns:
            return False  # Some node requested the message later.
        if isinstance(message, wire.Token) and self._observers[node].visits.is_duplicate(message):
            return False  # A duplicate has no effect, whether or not it arrives.
        return ring.forwarded_ns.get(node, 0) >= time_ns

    def _add_transmission(self, time_ns: int, key: _MessageKey, receiver: int) -> _Transmission:
        """Add a `DatagramSent`, which counts as inferred until a capture shows the departure."""
        source, _, data = key
        message = _decode_cached(data)
        target = receiver if isinstance(message, (wire.Token, wire.CommitToken)) else ALL_NODES
        body = ev.DatagramSent(source, target, wire.peek_type_name(data), data)
        sent = _Transmission(self._pending.add(time_ns, source, body, rule=Rule.PACKET_HEADERS))
        self._in_transit.setdefault(key, []).append(sent)
        self._observers[source].handle_sent(message, sent.event, target)
        if isinstance(message, (wire.Join, wire.MergeDetect)):  # Nodes without a capture might react to these.
            for node, observer in self._observers.items():
                if node != source and not observer.is_captured:
                    observer.note_possible_cause(message, sent.event)
        return sent
