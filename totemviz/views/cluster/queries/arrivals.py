"""Determines which copies of a packet have arrived, and which are still in flight.

A multicast has one copy for each recipient. A simulation reports the arrival of every copy. A capture doesn't, so its
arrivals are inferred from each node's aru, the sequence number up to which the node has received all messages.
"""

from collections.abc import Iterator

from totemviz.events import events as ev
from totemviz.events.status import Status
from totemviz.events.timeline import Timeline
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.multicasts import MulticastProgress, NodeSet
from totemviz.units import MS

MAX_SEARCHED_EVENTS = 1000
_ARRIVAL_EVENTS = (ev.DatagramReceived, ev.DatagramQueued)
_ASSUMED_LATENCY_NS = MS
"""How long a captured message counts as in flight. A capture doesn't show the arrivals at other nodes."""


def list_arrivals(state: ClusterState, timeline: Timeline, since_id: int) -> dict[tuple[int, int], int]:
    """Return the event ID of each arrival after the event `since_id`, keyed by (send event ID, node ID).

    In a simulation, only the next `MAX_SEARCHED_EVENTS` events are searched, and a node that has since stopped is
    omitted. In a recording, the time of an arrival can be unknown, so every known arrival is returned, with `since_id`
    as its event ID.
    """
    if not state.is_simulated:
        return dict.fromkeys(_iter_recorded_arrivals(state), since_id)
    last_id = min(state.event_id, since_id + MAX_SEARCHED_EVENTS)
    events = timeline.iter_range(since_id + 1, last_id + 1)
    running = {nodeid for nodeid, node in state.nodes.items() if node.corosync_alive}
    return {
        (event.body.sent, event.node): event.id
        for event in events
        if isinstance(event.body, _ARRIVAL_EVENTS) and event.node in running
    }


def _iter_recorded_arrivals(state: ClusterState) -> Iterator[tuple[int, int]]:
    """Yield (ID of the latest send event, node ID) for each node that is known to have a recorded message."""
    for message in state.multicasts.messages.values():
        if not message.send_event_ids:
            continue
        latest_send_id = message.send_event_ids[-1]
        for nodeid in _find_holders(state, message):
            yield latest_send_id, nodeid


def find_awaiting_nodes(state: ClusterState, message: MulticastProgress, now_ns: int) -> NodeSet:
    """Return the nodes whose copy of a message is still in flight.

    On a real network, a message often arrives before its sender has passed the token on. totemviz shows the
    sender's token visit first and the arrival afterward, so the copy counts as in flight until that visit ends.
    """
    has_token_moved_on = state.multicasts.count_hops_since_sent(message) != 0
    if state.is_simulated or has_token_moved_on:
        return message.in_flight
    recipients = message.recipients - message.lost
    sender_has_token = state.token.node == message.source and state.token.status in ("at", "held")
    is_just_sent = state.event_id in message.send_event_ids
    is_resent_in_recovery = message.recovery_seq != 0
    if is_just_sent or (sender_has_token and not is_resent_in_recovery):
        return recipients
    if now_ns - message.sent_ns >= _ASSUMED_LATENCY_NS:
        return frozenset()
    return recipients - _find_holders(state, message)


def find_doomed_copies(state: ClusterState, timeline: Timeline, send_event_id: int) -> NodeSet:
    """Return the nodes whose copy of a simulated packet can't arrive, even if the cursor hasn't reached its drop.

    Either the network dropped the copy as it was sent, or the copy is on its way to a node without corosync.
    """
    if not state.is_simulated:
        return frozenset()
    stopped = (nodeid for nodeid, node in state.nodes.items() if not node.corosync_alive)
    doomed = {nodeid for nodeid in stopped if (send_event_id, nodeid) in state.packets_in_flight}
    for event in timeline.iter_range(send_event_id + 1, len(timeline)):
        if isinstance(event.body, ev.DatagramDropped) and event.body.sent == send_event_id:
            doomed.add(event.body.target)
        elif not isinstance(event.body, Status):
            break
    return frozenset(doomed)


def _find_holders(state: ClusterState, message: MulticastProgress) -> NodeSet:
    """Return the nodes that are known to have a recorded message."""
    get_aru = state.multicasts.get_aru
    confirmed = {nodeid for nodeid in message.recipients if get_aru(nodeid, message.ring_id) >= message.seq}
    return message.received | confirmed
