"""Follows a burst of test messages, and chooses the token visits that get a step."""

from msgspec.structs import replace

from totemviz.events import events as ev
from totemviz.events.actions import count_test_messages
from totemviz.events.message_contents import Purpose
from totemviz.model.state.queries.flow_control import find_send_limit, get_burst, is_bursting, list_sent_contents
from totemviz.model.state.records.burst import Burst, SendLimit
from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.protocols.corosync.effects import QueueLevelChanged
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.states import OPERATIONAL

STEPS_PER_LIMIT = 2
"""How many visits with the same limit get a step. The second one shows how fcc and backlog change."""


def _store(state: ClusterData, burst: Burst | None) -> None:
    assert state.experiment is not None
    state.experiment = replace(state.experiment, burst=burst)


def on_intervened(state: ClusterData, event: ev.Event, body: ev.Intervened) -> None:
    """Begin a burst, or add to the one in progress. Otherwise, note that the node has a single test message to send.

    That note is needed because a message's content is unknown until the message is sent.
    """
    count = count_test_messages(body)
    if not count or body.has_no_effect:
        return
    node = state.get_or_add_node(event)
    burst = get_burst(state) if is_bursting(state) else None
    if burst is None and count == 1:
        node.has_test_message = True
        _store(state, None)
        return
    size_kib = body.arguments.get("size_kib", 0)
    burst = burst or _begin_burst(state, size_kib)
    unsent = burst.unsent | {event.node: burst.unsent.get(event.node, 0) + count}
    unqueued = burst.unqueued | {event.node: burst.unqueued.get(event.node, 0) + count}
    size_kib = size_kib if size_kib == burst.size_kib else 0
    _store(state, replace(burst, size_kib=size_kib, unsent=unsent, unqueued=unqueued, queued_id=ev.UNKNOWN, shown=()))


def _begin_burst(state: ClusterData, size_kib: int) -> Burst:
    """Return a burst that takes over the single test messages that still wait for the token."""
    senders = [nodeid for nodeid, node in state.nodes.items() if node.has_test_message]
    for nodeid in senders:
        state.nodes[nodeid].has_test_message = False
    return Burst(0 if senders else size_kib, unsent=dict.fromkeys(senders, 1))


def on_queue_level_changed(state: ClusterData, event: ev.Event, body: QueueLevelChanged) -> None:
    """Record whether a node's send queue accepts messages. The message that fills it is submitted after this event."""
    if burst := get_burst(state):
        blocked = burst.blocked | {event.node} if body.level == "CRITICAL" else burst.blocked - {event.node}
        _store(state, replace(burst, blocked=blocked))


def on_message_submitted(state: ClusterData, event: ev.Event, body: totem.MessageSubmitted) -> None:
    """Count a message that enters the send queue of a sender."""
    burst = get_burst(state)
    if burst is None or not burst.unqueued.get(event.node):
        return
    unqueued = burst.unqueued | {event.node: burst.unqueued[event.node] - 1}
    can_queue_more = any(count and nodeid not in burst.blocked for nodeid, count in unqueued.items())
    queued_id = event.id if burst.queued_id == ev.UNKNOWN and not can_queue_more else burst.queued_id
    _store(state, replace(burst, unqueued=unqueued, queued_id=queued_id))


def on_messages_multicast(state: ClusterData, event: ev.Event, body: totem.MessagesMulticast) -> None:
    """Count what a sender has sent, and either give its visit a step or fold the visit into the next step."""
    burst = get_burst(state)
    visit = state.visit
    if state.experiment is None or visit is None or state.get_or_add_node(event).state != OPERATIONAL:
        return
    tests = [content for content in list_sent_contents(state, visit) if content.purpose is Purpose.TEST_MESSAGE]
    if tests:
        state.experiment = replace(state.experiment, test_packets=state.experiment.test_packets + body.count)
    if burst is None:
        return
    unsent = {nodeid: count for nodeid, count in burst.unsent.items() if state.nodes[nodeid].corosync_alive}
    if event.node not in unsent:
        return
    limit = find_send_limit(state, visit)
    if unsent[event.node] <= 0:
        del unsent[event.node]
        has_step = not unsent
    elif tests or limit is not SendLimit.QUEUE:
        unsent[event.node] -= sum(content.is_complete for content in tests)
        has_step = burst.shown.count(limit) < STEPS_PER_LIMIT
    else:  # The messages haven't reached corosync yet, or they wait for the end of a synchronization.
        return
    burst = replace(burst, unsent=unsent)
    if has_step:
        shown = (*burst.shown, limit)
        _store(state, replace(burst, shown=shown, shown_visit_id=visit.start_id, folded=burst.folding, folding=0))
    else:
        _store(state, replace(burst, folding=burst.folding + 1))


def on_token_passed(state: ClusterData, event: ev.Event, body: totem.TokenPassed) -> None:
    """Record the highest fcc and backlog during a burst."""
    burst = get_burst(state)
    if burst is not None and burst.unsent:
        peak_backlog = max(burst.peak_backlog, body.backlog)
        _store(state, replace(burst, peak_fcc=max(burst.peak_fcc, body.fcc), peak_backlog=peak_backlog))
