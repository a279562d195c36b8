"""Describes the steps that are specific to recordings, which contain less information than simulations."""

from totemviz.events import events as ev
from totemviz.formatting import format_count, format_duration, pluralize
from totemviz.model.narration.formatting import format_node, format_nodes
from totemviz.model.narration.token_text import describe_contents
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.node import FORMING_STATES
from totemviz.model.steps.recorded_deliveries import Delivery, find_sent_message, has_message
from totemviz.model.steps.step import FoldedMessages
from totemviz.units import MS

RECURRING_MEMBERSHIP = "The same nodes keep forming a new membership, so further repetitions are skipped."


def describe_multicast(state: ClusterState, event: ev.Event) -> list[str]:
    """Describe the message that `find_sent_message` returns."""
    message = find_sent_message(state)
    assert message is not None
    verb = "resends" if message.was_resent else "multicasts"
    clause = f"{format_node(state, event.node)} {verb} message {message.seq}"
    return [f"{clause}.", *describe_contents(state, event.node, [message.seq])]


def describe_skipped_messages(folded: FoldedMessages) -> list[str]:
    """Return sentences that summarize the messages that stepping skipped."""
    messages = format_count(folded.messages, "more message")
    clause = f"the nodes sent {messages} in {format_duration(folded.until_ns - folded.since_ns)}"
    if folded.retransmissions:
        clause += f", and needed {format_count(folded.retransmissions, 'more retransmission')}"
    return [f"{clause}.", "To follow each of them, choose a smaller step size."]


def describe_delivery(state: ClusterState, delivery: Delivery) -> list[str]:
    """Describe the delivery that `find_main_delivery` returns."""
    message = delivery.message
    is_captured = delivery.node in message.received
    evidence = [] if is_captured else ["This is inferred from the token's aru."]
    if not delivery.closes_gap:
        nodeids = [nodeid for nodeid in sorted(state.nodes) if has_message(state, nodeid, message)]
        have = pluralize(nodeids, "has", "have")
        return [f"{format_nodes(state, nodeids)} {have} now delivered message {message.seq}.", *evidence]
    clause = f"{format_node(state, delivery.node)} now has message {message.seq}, which it had missed"
    is_delivered_now = is_captured and state.nodes[delivery.node].state not in FORMING_STATES
    return [f"{clause}, and delivers it." if is_delivered_now else f"{clause}.", *evidence]


def describe_stall(state: ClusterState) -> list[str]:
    """Describe the end of the longest stall so far."""
    sentence = f"The token is moving again after a stall of {round(state.longest_stall_ns / MS)} ms (inferred)."
    timeout_ms = state.get_timeout_ms(ev.WORLD, "token")
    return [sentence, f"The token timeout is {timeout_ms} ms."] if timeout_ms else [sentence]
