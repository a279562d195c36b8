"""Finds the messages that the latest event of a capture sends or delivers.

A capture doesn't show deliveries, so they are inferred from the packets that a node receives and from the token's aru.
"""

from typing import NamedTuple

from totemviz.events import events as ev
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.multicasts import MulticastProgress
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.states import RECOVERY


class Delivery(NamedTuple):
    """A message that node `node` is now known to have."""

    node: int
    message: MulticastProgress

    @property
    def closes_gap(self) -> bool:
        """Whether the node had missed the message."""
        return self.node in self.message.missed_by


def list_deliveries(state: ClusterState) -> list[Delivery]:
    """Return the deliveries that a step at the latest event can show, sorted by sequence number.

    On a real network, a message often arrives before its sender has passed the token on. Such a delivery is postponed
    until the token is passed, so that the sender's four stages are consecutive steps.
    """
    deliveries = []
    for nodeid, delivered in state.inferred_deliveries:
        message = state.multicasts.messages.get((delivered.membership.ring_id, delivered.seq))
        if message is not None and not _is_in_regular_visit(state, message.source):
            deliveries.append(Delivery(nodeid, message))
    for message in _list_postponed_messages(state):
        holders = (nodeid for nodeid in message.recipients if has_message(state, nodeid, message))
        deliveries.extend(Delivery(nodeid, message) for nodeid in holders)
    return sorted(deliveries, key=lambda delivery: (delivery.message.seq, delivery.node))


def find_main_delivery(state: ClusterState) -> Delivery | None:
    """Return the delivery that a step at the latest event is about: the first that fills a gap, or else the last."""
    deliveries = list_deliveries(state)
    if not deliveries:
        return None
    return next((delivery for delivery in deliveries if delivery.closes_gap), deliveries[-1])


def find_sent_message(state: ClusterState) -> MulticastProgress | None:
    """Return the message that was sent in the latest event, or None.

    If the event ends the stage of a token visit in which new messages are sent, return the first of them.
    """
    event = state.last_event
    assert event is not None
    if not isinstance(event.body, totem.MessagesMulticast):
        return state.multicasts.find_by_event(event.id)
    if not event.body.count:
        return None
    ring_id = state.nodes[event.node].ring_id
    return state.multicasts.messages.get((ring_id, event.body.seqs[0]))


def has_message(state: ClusterState, nodeid: int, message: MulticastProgress) -> bool:
    """Return whether a node is known to have a message and all earlier ones."""
    return state.multicasts.get_aru(nodeid, message.ring_id) >= message.seq


def _is_in_regular_visit(state: ClusterState, nodeid: int) -> bool:
    """Return whether a node has the token, and isn't in the recovery phase of a membership change."""
    visit = state.visit
    has_token = visit is not None and visit.node == nodeid and visit.passed is None
    return has_token and state.nodes[nodeid].state != RECOVERY


def _list_postponed_messages(state: ClusterState) -> list[MulticastProgress]:
    """If the token has just left a node, return the messages that the node has sent or resent during the visit."""
    event = state.last_event
    visit = state.visit
    if event is None or visit is None or not visit.sent_count:
        return []
    sends_token = event.node == visit.node and ev.is_sending_of(event.body, "orf_token")
    if not visit.passed or not sends_token:
        return []
    if event.time_ns != state.nodes[visit.node].last_token_ns:  # The node is only resending the token.
        return []

    seqs: list[int] = []
    if visit.checked:
        seqs += visit.checked.resent
    if visit.multicast:
        seqs += visit.multicast.seqs
    messages = (state.multicasts.messages.get((visit.received.ring_id, seq)) for seq in seqs)
    return [message for message in messages if message is not None]
