"""The sentences about flow control: how messages are packed, what limits a visit, and what the token counts."""

from totemviz.events.events import UNKNOWN
from totemviz.events.message_contents import FOREGROUND_PURPOSES
from totemviz.formatting import format_count, pluralize
from totemviz.model.narration.formatting import format_node, format_nodes, get_window_size
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.flow_control import (
    count_sent_messages,
    count_unqueued,
    find_send_limit,
    get_burst,
    list_sent_contents,
)
from totemviz.model.state.records.burst import Burst, SendLimit
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.model.state.records.token import TokenVisit
from totemviz.protocols.totem.effects import TokenPassed


def choose_packet_noun(state: ClusterState) -> str:
    """Return the noun for what has a sequence number. It is `message` as long as a packet is simply one message."""
    if state.is_recorded:  # Its steps follow one number through busy and quiet visits, so the noun must not change.
        return "message"
    visit = state.visit
    if get_burst(state) or (visit and find_send_limit(state, visit) is not SendLimit.QUEUE):
        return "packet"
    if visit is None or visit.multicast is None:
        return "message"
    count = sum(content.purpose in FOREGROUND_PURPOSES for content in list_sent_contents(state, visit))
    return "packet" if count > visit.multicast.count else "message"


def describe_queue(node: NodeSnapshot) -> str:
    """Return the length of a send queue, such as `200 messages in 39 packets`, or `?` if it is unknown."""
    if node.queue == UNKNOWN:
        return "?"
    messages = format_count(node.queue, "message")
    return f"{messages} in {format_count(node.queued_packets, 'packet')}" if node.queued_packets else messages


def describe_queued_burst(state: ClusterState, burst: Burst) -> list[str]:
    """Say how many messages and packets the senders of a burst have in their send queues."""
    nodeids = sorted(nodeid for nodeid in burst.unsent if state.nodes[nodeid].queue > 0)
    senders = f"{format_nodes(state, nodeids)} {pluralize(nodeids, 'queues', 'queue')}"
    messages = format_count(sum(state.nodes[nodeid].queue for nodeid in nodeids), "message")
    packets = format_count(sum(state.nodes[nodeid].queued_packets for nodeid in nodeids), "packet")
    size = f" of {burst.size_kib} KiB each" if burst.size_kib else ""
    sentences = [f"{senders} {messages}{size}, packed into {packets}."]
    if unqueued := sum(count_unqueued(state, nodeid) for nodeid in nodeids):
        sentences.append(f"Corosync accepts no more for now, so {format_count(unqueued, 'message')} must wait.")
    return [*sentences, "Flow control counts packets, not messages."]


def describe_sending(state: ClusterState, visit: TokenVisit) -> str:
    """Say how many packets a node has sent in a visit, and why it didn't send more."""
    assert visit.multicast is not None
    node = format_node(state, visit.node)
    packets = format_count(visit.multicast.count, "packet")
    if resent := visit.sent_count - visit.multicast.count:
        packets += f" and resends {resent}"
    window = get_window_size(state)
    match find_send_limit(state, visit):
        case SendLimit.VISIT:
            return f"{node} sends {packets}, which is the limit for one visit (max_messages)."
        case SendLimit.WINDOW:
            return f"{node} sends only {packets}, because fcc was {visit.received.fcc} and window_size is {window}."
        case SendLimit.FULL_WINDOW:
            return f"{node} can't send, because fcc had reached window_size, which is {window} packets."
        case SendLimit.SHARE:
            return f"{node} sends only {packets}, because the backlog limits its share of the window."
    if unqueued := count_unqueued(state, visit.node):
        return f"{node} sends {packets}, but has yet to queue {format_count(unqueued, 'more message')}."
    if visit.multicast.count:
        return f"{node} sends {packets}, which empties its send queue."
    return f"{node} has nothing left to send, so it updates its counts in the token."


def describe_packing(state: ClusterState, visit: TokenVisit) -> list[str]:
    """Say how many messages a visit has sent, and how many the node has left to send."""
    sentences = []
    if visit.multicast and (count := count_sent_messages(state, visit)):
        subject = pluralize(visit.multicast.seqs, "It carries", "They carry")
        sentences.append(f"{subject} {format_count(count, 'message')}.")
    if (waiting := state.nodes[visit.node].queue + count_unqueued(state, visit.node)) > 0:
        sentences.append(f"{format_count(waiting, 'message')} must wait for a later lap.")
    return sentences


def describe_burst_visit(state: ClusterState, burst: Burst, visit: TokenVisit, passed: TokenPassed) -> list[str]:
    """Describe a whole visit of a burst. The first visit has had a step for its sending, so it defines the fields."""
    backlog = format_count(passed.backlog, "packet")
    if len(burst.shown) == 1:
        return [
            f"fcc, the number of packets that all nodes sent in the last lap, is now {passed.fcc}.",
            f"To share bandwidth, nodes report their queues in backlog, now {backlog}.",
        ]
    if burst.folded:
        skipped = format_count(burst.folded, "similar visit")
        counts = f"This step skipped {skipped}. fcc is {passed.fcc}, and backlog is {backlog}."
    elif len(burst.shown) == 2 and _is_only_sender(visit, passed):  # The picture shows a shorter queue.
        reason = f"{format_node(state, visit.node)} had {backlog} before it sent"
        counts = f"fcc is {passed.fcc}. backlog is now {passed.backlog}, because {reason}."
    else:
        fcc = _describe_change(visit.received.fcc, passed.fcc)
        counts = f"fcc {fcc}, and backlog {_describe_change(visit.received.backlog, passed.backlog)}."
    return [describe_sending(state, visit), counts]


def _is_only_sender(visit: TokenVisit, passed: TokenPassed) -> bool:
    """Return whether a node has sent packets in a visit, and its queue makes up the whole backlog."""
    sent = visit.multicast
    return sent is not None and sent.count > 0 and sent.count + sent.queued == passed.backlog


def _describe_change(old: int, new: int) -> str:
    packets = format_count(new, "packet")
    return f"stays at {packets}" if new == old else f"{'rises' if new > old else 'falls'} from {old} to {packets}"
