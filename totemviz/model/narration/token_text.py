"""The sentences about the token: where it is, and what a node did in each of the four stages of a visit.

The token's *aru* (all received up to) is the sequence number up to which no node is known to be missing a message.

Each function returns the main sentence first. That sentence makes sense alone, and usually fits into 76 columns.
"""

from collections.abc import Sequence

from totemviz.events.events import UNKNOWN
from totemviz.formatting import pluralize
from totemviz.model.narration.flow_text import (
    choose_packet_noun,
    describe_burst_visit,
    describe_packing,
    describe_sending,
)
from totemviz.model.narration.formatting import format_node, format_nodes, format_seqs, get_miss_count
from totemviz.model.narration.message_text import describe_message
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.flow_control import find_send_limit, get_burst, is_burst_step
from totemviz.model.state.queries.kept_copies import CopyStatus, find_missed_message, get_copy_status
from totemviz.model.state.records.burst import SendLimit
from totemviz.model.state.records.token import TokenVisit
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.config import ProtocolRule


def describe_visit(state: ClusterState, *, names_stage: bool, explains_aru: bool, explains_copies: bool) -> list[str]:
    """Describe the token visit in which the latest event has completed a stage.

    Args:
        state: The cluster state.
        names_stage: Whether to describe the stage's result rather than just the token's position.
        explains_aru: Whether to explain how the token's aru shows a missing message.
        explains_copies: Whether to explain why the node keeps or discards its copy of a lost message.
    """
    visit = state.visit
    if explains_copies and visit and visit.checked is None:  # The node decides as soon as the token arrives.
        decision = describe_copy_decision(state, visit.node)
        if decision:
            return decision
    if names_stage and (stage := _describe_stage(state, explains_aru=explains_aru)):
        return stage
    return describe_token_position(state, explains_holding=names_stage)


def _describe_stage(state: ClusterState, *, explains_aru: bool) -> list[str]:
    """Describe the stage that a node has just completed. The list is empty unless a node is processing the token."""
    visit = state.visit
    if state.token.status != "at" or visit is None:
        return []
    if visit.passed and (burst := get_burst(state)) and is_burst_step(state):
        return describe_burst_visit(state, burst, visit, visit.passed)
    if visit.passed:
        sentences = _describe_pass(state, visit, visit.passed)
        return sentences if explains_aru else sentences[:1]
    if visit.multicast:
        return _describe_multicast(state, visit, visit.multicast)
    if visit.checked:
        return _describe_retransmit_check(state, visit.node, visit.checked)
    if visit.lowered_by and explains_aru:
        lagging = format_node(state, visit.lowered_by)
        return [
            f"{format_node(state, visit.node)} receives the token, whose aru shows a gap on {lagging}.",
            f"The aru is {visit.received.aru}, because {lagging} is missing message {visit.received.aru + 1}.",
        ]
    return _describe_arrival(state, visit.node, visit.received)


def _describe_arrival(state: ClusterState, nodeid: int, token: totem.TokenReceived) -> list[str]:
    node = format_node(state, nodeid)
    aru = token.my_aru
    has_captured_gap = False
    if state.is_recorded:
        aru = state.multicasts.get_aru(nodeid, token.ring_id)
        missing_seqs, _ = state.multicasts.find_gaps(nodeid)
        has_captured_gap = aru < token.seq and aru + 1 in missing_seqs
    if token.is_behind or has_captured_gap:
        return [
            f"{node} receives the token and sees that it is missing a {choose_packet_noun(state)}.",
            f"The token's seq is {token.seq}, but {node} only has {choose_packet_noun(state)}s up to {aru}.",
        ]
    return [f"{node} receives the token, so {_describe_right_to_send(state, nodeid)}."]


def _describe_retransmit_check(state: ClusterState, nodeid: int, check: totem.RetransmitChecked) -> list[str]:
    node = format_node(state, nodeid)
    if check.resent:
        return [f"{node} finds a retransmit request and resends {name_messages(state, check.resent)}."]
    if check.requested:
        return [
            f"{node} adds {name_messages(state, check.requested)} to the token's retransmit list (rtr).",
            "The next node that has a copy will resend it.",
        ]
    if not check.missing:
        return [f"{node} has nothing to retransmit."]
    seq, visits = check.missing[0]
    if ProtocolRule.RETRANSMIT_LIST in state.missing_rules:
        return [f"{node} is missing {choose_packet_noun(state)} {seq} but doesn't request it."]
    progress = "" if visits == UNKNOWN else f" ({visits} so far)"
    return [
        f"{node} is missing {choose_packet_noun(state)} {seq} but doesn't request it yet.",
        f"It might just be late, so {node} waits for {get_miss_count(state)} token visits{progress}.",
    ]


def _describe_multicast(state: ClusterState, visit: TokenVisit, multicast: totem.MessagesMulticast) -> list[str]:
    node = format_node(state, visit.node)
    if is_burst_step(state) or find_send_limit(state, visit) is not SendLimit.QUEUE:
        return [describe_sending(state, visit), *describe_packing(state, visit)]
    if multicast.count:
        sent = f"{node} multicasts {name_messages(state, multicast.seqs)} to all {name_peer(state, visit.node)}s."
        return [sent, *describe_contents(state, visit.node, multicast.seqs)]
    if visit.sent_count:
        return [f"{node} has nothing new to send."]
    return [f"{node} has nothing to send."]


def describe_contents(state: ClusterState, nodeid: int, seqs: Sequence[int]) -> list[str]:
    """Describe the contents of the given messages in a node's ring. Return [] if the contents are unknown."""
    ring_id = state.nodes[nodeid].ring_id
    messages = (state.deliveries.find_message(ring_id, seq) for seq in seqs)
    contents = [content for message in filter(None, messages) for content in message.contents]
    if not contents:
        return []
    return [f"{pluralize(seqs, 'It carries', 'They include')} {describe_message(contents)}."]


def _describe_pass(state: ClusterState, visit: TokenVisit, passed: totem.TokenPassed) -> list[str]:
    node = format_node(state, visit.node)
    if passed.successor == visit.node:
        return [f"{node} is alone in its ring, so it passes the token to itself."]
    request = f", with a request for {format_seqs(passed.rtr)}" if passed.rtr else ""
    sentence = f"{node} updates the token and passes it to {_name_successor(state, passed.successor)}{request}."
    return [sentence, *_explain_aru(state, visit, passed)]


def has_caught_up(state: ClusterState, visit: TokenVisit) -> bool:
    """Return whether a node that held the token's aru down for a lost message has released it in this visit."""
    token = visit.received
    message = state.multicasts.messages.get((token.ring_id, token.aru + 1))
    has_released = token.aru_addr == visit.node and visit.passed is not None and not visit.passed.aru_addr
    return has_released and message is not None and visit.node in message.missed_by


def _explain_aru(state: ClusterState, visit: TokenVisit, passed: totem.TokenPassed) -> list[str]:
    """Explain why a visit has raised the token's aru, lowered it, or left it low."""
    aru = passed.aru
    if has_caught_up(state, visit):
        return [f"{format_node(state, visit.node)} has caught up, so it raises aru to {aru} and clears aru_addr."]
    has_sent = passed.seq > visit.received.seq
    if has_sent and aru == passed.seq:
        return [f"aru (all received up to) rises to {aru}. Any node that lacks {aru} lowers it."]
    is_held_back = aru < passed.seq and state.multicasts.get_aru(passed.aru_addr, visit.received.ring_id) == aru
    if not is_held_back:
        return []
    lagging = format_node(state, passed.aru_addr)
    if passed.aru_addr == visit.node and aru < visit.received.aru:
        return [f"{lagging} lowers aru to {aru}, because it is missing {choose_packet_noun(state)} {aru + 1}."]
    return [f"aru stays at {aru} until {lagging} has {choose_packet_noun(state)} {aru + 1}."]


def describe_copy_decision(state: ClusterState, nodeid: int) -> list[str]:
    """Explain why a node that has just received the token keeps or discards its copy of a message that was lost.

    The list is empty if the token's aru decides nothing about such a message.
    """
    readings = state.nodes[nodeid].aru_readings
    message = find_missed_message(state, state.nodes[nodeid].members)
    if readings is None or message is None:
        return []
    is_up_for_decision = readings.discarded_before < message.seq <= readings.latest
    if not is_up_for_decision:
        return []
    node = format_node(state, nodeid)
    is_second_reading = readings.previous >= message.seq
    match get_copy_status(state, nodeid, message.seq):
        case CopyStatus.KEPT if not is_second_reading:
            decision = f"{node} reads aru {readings.latest}, but keeps its copy of message {message.seq} for now."
            reason = "A node that lacks the message might not have had the token yet."
        case CopyStatus.DISCARDED if is_second_reading:
            decision = f"A second aru reading confirms message {message.seq}, so {node} discards its copy."
            reason = "Every member had the token between the two readings, and none lowered the aru."
        case CopyStatus.DISCARDED:
            decision = f"{node} discards its copy of message {message.seq} after only one aru reading."
            reason = "It can no longer resend that message."
        case _:
            return []
    if lacking := sorted(message.lacking):
        return [decision, f"{format_nodes(state, lacking)} still {pluralize(lacking, 'lacks', 'lack')} that message."]
    return [decision, reason]


def describe_token_position(state: ClusterState, *, explains_holding: bool) -> list[str]:
    """Say where the token is. The list is empty if there is no token, or if a recording doesn't show it.

    Args:
        state: The cluster state.
        explains_holding: Whether to say why an idle ring holds the token, which a lesson might not have introduced.
    """
    token = state.token
    node = format_node(state, token.node)
    target = _name_successor(state, token.target)
    match token.status:
        case "held" if explains_holding:
            return [f"The ring was idle, so {node} holds the token for a moment between laps."]
        case "at" | "held":
            return [f"{node} has the token, so {_describe_right_to_send(state, token.node)}."]
        case "waiting":
            return [f"The token has reached {node}, but corosync hasn't read it yet."]
        case "flying" if token.resends:
            # While knet has no link, a retry never reaches the wire, so a capture can't count the retries.
            retry = "" if state.is_recorded else f" (retry {token.resends})"
            return [f"{node} resends the token to {target}{retry}.", "There is no sign that the token has arrived."]
        case "flying":
            return [f"{node} has passed the token on to {target}."]
        case "lost" if token.target:
            return [f"The token was lost on its way from {node} to {target}."]
        case "lost":
            return [f"The token was lost when corosync on {node} stopped."]
    return []


def _describe_right_to_send(state: ClusterState, nodeid: int) -> str:
    scope = " in its ring" if _lacks_members(state, nodeid) else ""
    return f"only {format_node(state, nodeid)} can send{scope}"


def _name_successor(state: ClusterState, nodeid: int) -> str:
    return "the next node" if nodeid == UNKNOWN else format_node(state, nodeid)


def _lacks_members(state: ClusterState, nodeid: int) -> bool:
    return 0 < len(state.nodes[nodeid].members) < len(state.nodes)


def name_peer(state: ClusterState, nodeid: int) -> str:
    """Return `node`, or `member` if some nodes are outside the membership of the node with the ID `nodeid`."""
    return "member" if _lacks_members(state, nodeid) else "node"


def name_messages(state: ClusterState, seqs: Sequence[int]) -> str:
    """Return a phrase such as `message 39` or `packets 39–44` for ascending sequence numbers."""
    unit = choose_packet_noun(state)
    return f"{pluralize(seqs, unit, f'{unit}s')} {format_seqs(seqs)}"
