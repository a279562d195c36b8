"""Determines which copies of a packet have arrived, and which are still in flight."""

from __future__ import annotations

from itertools import chain, product

from totemviz.events import events as ev
from totemviz.events.timeline import Timeline
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.multicasts import MulticastProgress, NodeSet
from totemviz.units import MS

MAX_SEARCHED_EVENTS = 1000
_ARRIVALS = ev.DatagramReceived, ev.DatagramQueued


def list_arrivals(state: ClusterState, timeline: Timeline, since_id: int) -> dict[tuple[int, int], int]:
    """Return the event ID of each arrival after the event `since_id`, keyed by (send event ID, node ID).

    In a simulation, only the next `MAX_SEARCHED_EVENTS` events are searched, and a node that has since stopped is
    omitted. In a recording, the time of an arrival can be unknown, so every known arrival is returned, with `since_id`
    as its event ID.
    """
    if not state.is_simulated:
        messages = state.multicasts.messages.values()
        copies = (product(each.send_event_ids[-1:], _find_holders(state, each)) for each in messages)
        return dict.fromkeys(chain(*copies), since_id)
    events = timeline.iter_range(since_id + 1, min(state.event_id, since_id + MAX_SEARCHED_EVENTS) + 1)
    running = {nodeid for nodeid, node in state.nodes.items() if node.corosync_alive}
    return {
        (event.body.sent, event.node): event.id
        for event in events
        if isinstance(event.body, _ARRIVALS) and event.node in running
    }


def find_awaiting_nodes(state: ClusterState, message: MulticastProgress, now_ns: int) -> NodeSet:
    """Return the nodes whose copy of a message is still in flight.

    On a real network, a message often arrives before its sender has passed the token on. The steps show that delivery
    after the sender's turn, so the copy counts as being on its way until then.
    """
    if state.is_simulated or state.multicasts.count_hops_since_sent(message):
        return message.in_flight
    recipients = message.recipients - message.lost
    has_token = state.token.node == message.source and state.token.status in ("at", "held")
    if (has_token and not message.recovery_seq) or state.event_id in message.send_event_ids:
        return recipients
    # A capture doesn't show the arrivals at other nodes.
    return recipients - _find_holders(state, message) if now_ns - message.sent_ns < MS else frozenset()


def _find_holders(state: ClusterState, message: MulticastProgress) -> NodeSet:
    """Return the nodes that are known to have a recorded message."""
    get_aru = state.multicasts.get_aru
    return message.received | {each for each in message.recipients if get_aru(each, message.ring_id) >= message.seq}
