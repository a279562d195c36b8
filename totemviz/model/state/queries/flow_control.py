"""What flow control has done in a token visit.

Flow control counts packets, although corosync's settings call them messages. A packet can carry several messages.
"""

from totemviz.events.message_contents import MessageContent
from totemviz.model.state.records.burst import Burst, SendLimit
from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.model.state.records.token import TokenVisit


def find_send_limit(state: ClusterData, visit: TokenVisit) -> SendLimit:
    """Return why a node didn't send more in a visit. The result is `QUEUE` unless packets are known to be left."""
    if visit.multicast is None or visit.multicast.queued <= 0:
        return SendLimit.QUEUE
    if visit.sent_count == state.get_limit("max_messages"):
        return SendLimit.VISIT
    if visit.sent_count == state.get_limit("window_size") - visit.received.fcc:
        return SendLimit.WINDOW if visit.sent_count else SendLimit.FULL_WINDOW
    return SendLimit.SHARE


def list_sent_contents(state: ClusterData, visit: TokenVisit) -> list[MessageContent]:
    """Return the messages and fragments in the new packets of a visit, as far as they are known."""
    seqs = visit.multicast.seqs if visit.multicast else ()
    packets = (state.deliveries.find_message(visit.received.ring_id, seq) for seq in seqs)
    return [content for packet in filter(None, packets) for content in packet.contents]


def count_sent_messages(state: ClusterData, visit: TokenVisit) -> int:
    """Return the number of messages that end in the new packets of a visit."""
    return sum(content.is_complete for content in list_sent_contents(state, visit))


def get_burst(state: ClusterData) -> Burst | None:
    """Return the burst of the current experiment, even if all its messages have been sent, or None."""
    return state.experiment.burst if state.experiment else None


def count_unqueued(state: ClusterData, nodeid: int) -> int:
    """Return the number of messages of a burst that have yet to enter a node's send queue."""
    burst = get_burst(state)
    return burst.unqueued.get(nodeid, 0) if burst and nodeid in burst.unsent else 0


def is_burst_step(state: ClusterData) -> bool:
    """Return whether the current token visit is one of those that stand for a burst."""
    burst = get_burst(state)
    return burst is not None and state.visit is not None and state.visit.start_id == burst.shown_visit_id


def is_bursting(state: ClusterData) -> bool:
    """Return whether a burst is in progress, up to the visit that removes its last packets from the token's counts."""
    burst = get_burst(state)
    return burst is not None and (bool(burst.unsent) or is_burst_step(state))
