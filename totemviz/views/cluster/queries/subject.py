"""Finds the packet that the current step is about, which the inspector and the Packet page show.

No event after the cursor is read.
"""

from collections.abc import Sequence
from typing import NamedTuple

from msgspec.structs import replace

from totemviz.events import events as ev
from totemviz.events.multicast_dissector import decode_if_valid
from totemviz.events.status import State
from totemviz.events.timeline import Timeline
from totemviz.model.spans.spans import Span
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.multicasts import MulticastProgress
from totemviz.model.state.records.node import FORMING_STATES
from totemviz.model.state.records.token import TokenVisit
from totemviz.model.steps.recorded_deliveries import find_main_delivery, find_sent_message
from totemviz.model.steps.stages import VISIT_STAGE_TYPES, find_arrived_message
from totemviz.model.steps.step import StepKind
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.seq import U32_MASK
from totemviz.protocols.totem.states import GATHER, RECOVERY
from totemviz.views.cluster.queries.rings import RingGroup, choose_ring
from totemviz.views.drawing.context import RenderContext

MAX_CAUSE_DEPTH = 400


class Packet(NamedTuple):
    """A packet with the ID of the event that sent it, which is `UNKNOWN` for a token that is about to be sent."""

    id: int
    body: ev.DatagramSent


class Subject(NamedTuple):
    """What the inspector shows. If there is neither a visit nor a packet, the step isn't about a packet.

    Attributes:
        nodeid: The node whose ring is described, and whose view of a membership change is shown.
        visit: The token visit, or None. With a message in `packet`, this is the ring's latest visit.
        packet: The packet, or None if the subject is the token of `visit`.
    """

    nodeid: int
    visit: TokenVisit | None = None
    packet: Packet | None = None


class SubjectFinder:
    """Finds the subject at the cursor. `rings` is the result of `group_rings`, and must not be empty."""

    def __init__(self, context: RenderContext, rings: Sequence[RingGroup]) -> None:
        self._context = context
        self._state = context.state
        self._timeline = context.timeline
        self._rings = {nodeid: ring for ring in rings for nodeid in ring.nodeids}
        self._active_ring = choose_ring(self._state, rings, context.selected_node, is_time_lapse=context.is_time_lapse)

    def find(self) -> Subject:
        """Return the packet that the user has picked, or else the one that the step is about.

        If the selected node is in another ring than that packet, return the latest packet of its own ring instead.
        In a divided cluster, the same applies if the step isn't about a packet.
        """
        context = self._context
        if 0 <= context.inspected_event_id <= context.position:
            return self._describe_event(self._timeline[context.inspected_event_id]) or self._describe_nothing()
        subject = self._describe_step() or self._describe_nothing()
        side = self._active_ring.nodeids
        is_on_other_side = context.selected_node in side and subject.nodeid not in side
        is_empty = subject.visit is None and subject.packet is None and not context.is_time_lapse
        can_show_own_ring = is_empty and context.selected_node in side and len(side) < len(self._rings)
        return self._describe_ring(context.selected_node) if is_on_other_side or can_show_own_ring else subject

    def _describe_nothing(self) -> Subject:
        return Subject(self._active_ring.witness)

    def _describe_step(self) -> Subject | None:
        step = self._context.step
        event = self._state.last_event
        kind = step.kind if step else None
        if event is None or self._context.is_time_lapse or kind in (StepKind.OUTCOME, StepKind.REPEATS):
            return None
        if step is not None and step.is_cascade_step:
            return self._describe_span(step.spans[0])
        if self._state.is_recorded and (message := self._find_recorded_message(kind)):
            return self._describe_packet(max(message.send_event_ids, default=ev.UNKNOWN))
        subject = self._describe_event(event) if self._context.now_ns <= event.time_ns else None
        if subject is None and kind not in (StepKind.SYNC, StepKind.WRITE):  # The headline says what the ring is doing.
            return self._describe_ring(self._active_ring.witness)
        return subject

    def _find_recorded_message(self, kind: StepKind | None) -> MulticastProgress | None:
        """Return the message in the headline of a capture's step, whose event can be about another packet."""
        if kind is StepKind.ARRIVAL and (delivery := find_main_delivery(self._state)):
            return delivery.message
        return find_sent_message(self._state) if kind is StepKind.MULTICAST else None

    def _describe_span(self, span: Span) -> Subject | None:
        if span.intervention is not None:
            return self._describe_packet(span.intervention.arguments.get("sent_event") or ev.UNKNOWN)
        nodeid = span.node if span.node in self._rings else self._active_ring.witness
        if span.state in (State.MESSAGE_LOST, State.MESSAGE_RESENT, State.WRITE_RECOVERED):
            messages = self._state.multicasts.messages.values()
            missed = (message for message in messages if message.missed_by or message.recovery_seq)
            sent_ids = (sent_id for message in missed for sent_id in message.send_event_ids)
            subject = self._describe_packet(max(sent_ids, default=ev.UNKNOWN))
            # The commit token shows why recovery resends a message, so it takes the place of the visit.
            return subject._replace(visit=None) if subject and span.state is State.WRITE_RECOVERED else subject
        return self._describe_ring(nodeid) if span.row.is_about_packet else Subject(nodeid)

    def _describe_event(self, event: ev.Event) -> Subject | None:
        match event.body:
            case ev.DatagramSent() | totem.TokenIgnored():
                return self._describe_packet(event.id)
            case ev.DatagramReceived(sent=sent) | ev.DatagramQueued(sent=sent) | ev.DatagramDropped(sent=sent):
                return self._describe_packet(sent)
            case totem.PacketDelivered() if message := find_arrived_message(self._state, event):
                return self._describe_packet(max(message.send_event_ids, default=ev.UNKNOWN))
            case totem.StateEntered() | totem.MembershipInstalled():
                return self._describe_membership(event.node)
            case body if isinstance(body, VISIT_STAGE_TYPES):
                return self._describe_stage(event)
        return None

    def _describe_packet(self, sent_id: int) -> Subject | None:
        """Return the packet that an event sent or ignored, if any. A token is shown with the visit that it ended."""
        packet = find_causing_packet(self._timeline, sent_id) if sent_id <= self._state.event_id else None
        if packet is None or packet.body.source not in self._rings:
            return None
        sender = packet.body.source
        if packet.body.kind == "mcast":
            return Subject(sender, self._find_latest_visit(sender), packet)
        visit = self._find_visit(sender)
        return Subject(sender, visit) if visit and _has_ended(visit, packet) else Subject(sender, None, packet)

    def _describe_stage(self, event: ev.Event) -> Subject:
        visit = self._find_visit(event.node)
        message_id = self._state.nodes[event.node].message_packet_id
        has_resent = isinstance(event.body, totem.RetransmitChecked) and event.body.resent
        has_sent = isinstance(event.body, totem.MessagesMulticast) and event.body.count
        is_about_message = visit is not None and (has_resent or has_sent) and message_id > visit.start_id
        return Subject(event.node, visit, find_causing_packet(self._timeline, message_id) if is_about_message else None)

    def _describe_ring(self, nodeid: int) -> Subject:
        """Return the latest visit in a node's ring or, while the ring is forming, its membership packet."""
        if visit := self._find_latest_visit(nodeid):
            return Subject(visit.node, visit)
        is_forming = self._state.nodes[nodeid].state in FORMING_STATES
        return self._describe_membership(nodeid if is_forming else self._rings[nodeid].witness)

    def _describe_membership(self, nodeid: int) -> Subject:
        """Return a node's current join message, or the latest copy of the commit token that it has accepted."""
        node = self._state.nodes[nodeid]
        sent_ids = []
        if node.state == GATHER:
            sent_ids = [node.join_packet_id]
        elif node.state in FORMING_STATES:
            senders = (peer for peer in self._state.nodes.values() if peer.commit_token)
            sent_ids = [peer.commit_packet_id for peer in senders if peer.ring_id == node.ring_id]
        return Subject(nodeid, None, find_causing_packet(self._timeline, max(sent_ids, default=ev.UNKNOWN)))

    def _find_latest_visit(self, nodeid: int) -> TokenVisit | None:
        ring = self._rings[nodeid]
        visits = filter(None, map(self._find_visit, ring.nodeids if ring.position else ()))
        return max(visits, key=lambda visit: visit.start_id, default=None)

    def _find_visit(self, nodeid: int) -> TokenVisit | None:
        """Return a node's latest visit, unless the node has changed rings or a capture has missed a later arrival."""
        node = self._state.nodes[nodeid]
        latest = self._state.visit
        visit = latest if latest and latest.node == nodeid else node.earlier_visit
        if visit is None or node.last_token is not (visit.passed or visit.received):
            return None
        spans_one_hop = visit.passed is None or visit.passed.token_seq == (visit.received.token_seq + 1) & U32_MASK
        return visit if spans_one_hop else None


def _has_ended(visit: TokenVisit, packet: Packet) -> bool:
    """Return whether a packet is the token with which a visit has ended."""
    token = decode_if_valid(packet.body.data)
    if visit.passed is None or not isinstance(token, wire.Token):
        return False
    return (token.ring_id, token.token_seq) == (visit.received.ring_id, visit.passed.token_seq)


def find_causing_packet(timeline: Timeline, event_id: int) -> Packet | None:
    """Return the packet that an event sent or that most directly caused it, or None if there is none."""
    for _ in range(MAX_CAUSE_DEPTH):
        if not 0 <= event_id < len(timeline):
            return None
        event: ev.Event = timeline[event_id]
        body = event.body
        if isinstance(body, ev.DatagramSent):
            return Packet(event_id, body)
        if isinstance(body, ev.DatagramReceived | ev.DatagramDropped | ev.DatagramQueued) and body.sent >= 0:
            event_id = body.sent  # The ID is negative if the send event wasn't recorded.
        else:
            event_id = event.cause
    return None


def find_outgoing_token(state: ClusterState, timeline: Timeline, visit: TokenVisit) -> Packet | None:
    """Return the token with which a visit has ended, or None if it hasn't ended or the token's bytes aren't known yet.

    Stage 4 ends before the token is sent. Until then, the token is encoded from the stage's report. That isn't
    possible during recovery, which can change `retrans_flg` without reporting it.
    """
    node = state.nodes[visit.node]
    latest = find_causing_packet(timeline, node.token_packet_id)
    if latest is not None and _has_ended(visit, latest):
        return latest
    incoming = find_causing_packet(timeline, visit.start_id)
    token = incoming and decode_if_valid(incoming.body.data)
    passed = visit.passed
    if passed is None or node.state == RECOVERY or not isinstance(token, wire.Token):
        return None
    fields = {name: getattr(passed, name) for name in ("seq", "token_seq", "aru", "aru_addr", "backlog", "fcc")}
    target = max(passed.successor, 0)  # A capture might not show the successor.
    rtr = tuple((token.ring_id, seq) for seq in passed.rtr)
    data = replace(token, nodeid=visit.node, target=target, rtr=rtr, **fields).encode()
    return Packet(ev.UNKNOWN, ev.DatagramSent(visit.node, target, "orf_token", data))
