"""Labels for the result of each stage of a token visit and each phase of a membership change.

The labels for a stage or phase are in order of importance, and the first label is self-contained.
"""

from collections.abc import Collection, Iterator, Sequence

from totemviz.events.events import UNKNOWN
from totemviz.formatting import format_count, pluralize
from totemviz.model.narration.flow_text import choose_packet_noun
from totemviz.model.narration.formatting import (
    format_aru,
    format_node,
    format_nodes,
    format_seqs,
    get_miss_count,
    shorten_seq,
)
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.flow_control import find_send_limit, is_bursting
from totemviz.model.state.records.burst import SendLimit
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.model.state.records.token import TokenVisit
from totemviz.model.steps.layers import Layer
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.config import ProtocolRule
from totemviz.protocols.totem.states import COMMIT, GATHER, OPERATIONAL
from totemviz.views.cluster.flow_labels import label_counts
from totemviz.views.cluster.scene import Label, create_label
from totemviz.views.drawing.node_glyphs import format_node_set, get_short_label
from totemviz.views.drawing.palette import Tone

TURN_IS_OVER = create_label(
    "turn_over", Tone.DATA, "its turn is over: sends next lap", "sends on the next lap", "sends next lap"
)
_LIMIT_WORDINGS = {
    SendLimit.VISIT: ("limit: max_messages",),
    SendLimit.WINDOW: ("limit: window_size",),
    SendLimit.FULL_WINDOW: ("can't send: the window was full", "window was full"),
    SendLimit.SHARE: ("limit: its share",),
}


def label_stages(state: ClusterState, visit: TokenVisit, layers: Collection[Layer]) -> list[list[Label]]:
    """Return the labels of each of the four stages. A stage has none until the node has completed it."""
    return [
        [*_label_receive(visit.received)],
        [*_label_retransmit_check(state, visit.checked)] if visit.checked else [],
        [*_label_multicast(state, visit, visit.multicast)] if visit.multicast else [],
        [*_label_pass(state, visit, visit.passed, layers)] if visit.passed else [],
    ]


def _label_messages(kind: str, tone: Tone, verb: str, seqs: Sequence[int], unit: str = "message") -> Label:
    numbers = format_seqs(seqs, shorten_seq)
    return create_label(kind, tone, f"{verb} {pluralize(seqs, unit, f'{unit}s')} {numbers}", f"{verb} {numbers}")


def _label_receive(token: totem.TokenReceived) -> Iterator[Label]:
    aru = shorten_seq(token.my_aru)
    if token.is_behind:
        yield create_label("sees_gap", Tone.PROBLEM, f"sees a gap after {aru}", "sees a gap")
    elif token.my_aru > 0:
        yield create_label(
            "reads_token", Tone.TEXT, f"has everything up to {aru}", f"has all up to {aru}", f"has up to {aru}"
        )
    else:
        yield create_label("reads_token", Tone.TEXT, "reads the token")


def _label_retransmit_check(state: ClusterState, check: totem.RetransmitChecked) -> Iterator[Label]:
    if check.resent:
        yield _label_messages("resends", Tone.DATA, "resends", check.resent, choose_packet_noun(state))
    if check.requested:
        yield _label_messages("missing", Tone.PROBLEM, "requests", check.requested, choose_packet_noun(state))
    elif check.missing:
        seq, miss_count = check.missing[0]
        yield _label_messages("missing", Tone.PROBLEM, "missing", [seq], choose_packet_noun(state))
        # A node requests a message only after the message has been missing for several token visits.
        if miss_count != UNKNOWN and ProtocolRule.RETRANSMIT_LIST not in state.missing_rules:
            laps = format_count(max(1, get_miss_count(state) - miss_count), "lap")
            yield create_label("will_request", Tone.TEXT, f"requests it in {laps}", f"waits {laps}")
    elif not check.resent:
        yield create_label("resends", Tone.DIM, "nothing to resend", "nothing")


def _is_token_at_node(state: ClusterState, nodeid: int) -> bool:
    ring_id = state.nodes[nodeid].ring_id
    position = state.tokens.get(ring_id, state.token) if ring_id and state.token.node != nodeid else state.token
    return position.node == nodeid and position.status in ("at", "held")


def _label_multicast(state: ClusterState, visit: TokenVisit, multicast: totem.MessagesMulticast) -> Iterator[Label]:
    nodeid = visit.node
    seqs = multicast.seqs
    if seqs and choose_packet_noun(state) == "packet":
        yield create_label("sends", Tone.DATA, f"sends {format_count(len(seqs), 'packet')}")
    elif seqs:
        yield _label_messages("sends", Tone.DATA, "sends", seqs)
    if limit := _LIMIT_WORDINGS.get(find_send_limit(state, visit)):
        yield create_label("send_limit", Tone.TEXT, *limit, term="flow control")
    elif seqs:
        yield create_label("raises_seq", Tone.TEXT, f"seq {shorten_seq(seqs[0] - 1)} → {shorten_seq(seqs[-1])}")
    elif state.nodes[nodeid].queue > 0 and _is_token_at_node(state, nodeid):  # It was queued too late for this visit.
        yield TURN_IS_OVER
    else:
        yield create_label("sends", Tone.DIM, "nothing to send", "nothing")


def _label_pass(
    state: ClusterState, visit: TokenVisit, token: totem.TokenPassed, layers: Collection[Layer]
) -> Iterator[Label]:
    if is_bursting(state) and Layer.STAGES in layers and token.aru_addr != visit.node:
        yield from label_counts(state, token)
        return
    if Layer.ARU in layers:
        aru = shorten_seq(token.aru)
        is_aru_behind = token.aru < token.seq
        if token.aru != visit.received.aru:
            yield create_label("changes_aru", Tone.TEXT, f"aru {format_aru(visit.received.aru, shorten_seq)} → {aru}")
        elif is_aru_behind:
            yield create_label("keeps_aru", Tone.TEXT, f"aru stays {aru}")
        if is_aru_behind and token.aru_addr == visit.node:
            lacks = f"lacks {shorten_seq(token.aru + 1)}"
            yield create_label("limits_aru", Tone.PROBLEM, f"because it {lacks}", lacks)
            return
    if token.held and _is_token_at_node(state, visit.node):
        yield create_label("idle", Tone.DIM, "holds it while idle", "holds it")
    else:
        name = "the next node" if token.successor == UNKNOWN else format_node(state, token.successor)
        yield create_label("passes", Tone.TEXT, f"passes it to {name}", f"passes to {name}")


def label_phases(state: ClusterState, witness: NodeSnapshot) -> list[list[Label]]:
    """Return the labels of gather, commit, recovery, and operational for the membership that `witness` is forming."""
    # A node enters commit in the commit token's first lap, and recovery in its second.
    committed = []
    if witness.ring_members:
        nodes = sorted(state.nodes.items())
        committed = [nodeid for nodeid, node in nodes if node.ring_members and node.ring_id == witness.ring_id]
    recovering = [nodeid for nodeid in committed if state.nodes[nodeid].state != COMMIT]
    operational = [nodeid for nodeid in committed if state.nodes[nodeid].state == OPERATIONAL]
    return [
        [*_label_gather(state, witness)],
        [*_label_lap(state, 1, committed)],
        [*_label_resends(state, witness), *_label_lap(state, 2, recovering)],
        [*_label_nodes(state, "installed", Tone.TEXT, "installed on {}", operational)],
    ]


def _label_nodes(
    state: ClusterState, kind: str, tone: Tone, template: str, nodeids: Collection[int]
) -> Iterator[Label]:
    """Yield a label with the names of the nodes in place of `{}`, unless there are no nodes."""
    if nodeids:
        names = format_nodes(state, sorted(nodeids)), format_node_set(state, nodeids)
        yield create_label(kind, tone, *map(template.format, names))


def _label_gather(state: ClusterState, node: NodeSnapshot) -> Iterator[Label]:
    failed_template = pluralize(node.failed, "{} counts as failed", "{} count as failed")
    for label in _label_nodes(state, "failed", Tone.PROBLEM, failed_template, node.failed):
        yield label._replace(wordings=(*label.wordings, f"{format_node_set(state, node.failed)} failed"))
    if len(node.ring_members) > 1:
        yield from _label_nodes(state, "agreed", Tone.TEXT, "{} agree", node.ring_members)
    elif node.state == GATHER and state.is_simulated:  # A recording might not include the other nodes' replies.
        name = get_short_label(state, node.info.nodeid)
        yield from _label_nodes(state, "unanswered", Tone.TEXT, f"{name} waits for {{}}", node.unanswered)
        peers = node.answered - {node.info.nodeid}
        yield from _label_nodes(state, "agreed", Tone.TEXT, pluralize(peers, "{} has agreed", "{} have agreed"), peers)


def _label_lap(state: ClusterState, lap: int, nodeids: Sequence[int]) -> Iterator[Label]:
    if nodeids:
        path = " → ".join(format_node(state, nodeid) for nodeid in nodeids)
        wordings = f"lap {lap} of 2: {path}", f"lap {lap}: {path}", f"lap {lap}: {format_node_set(state, nodeids)}"
        yield create_label("commit_lap", Tone.TEXT, *wordings)


def _label_resends(state: ClusterState, witness: NodeSnapshot) -> Iterator[Label]:
    resends = (state.multicasts.list_recovery_resends(nodeid, witness.ring_id) for nodeid in witness.ring_members)
    if seqs := sorted(set().union(*resends)):
        yield _label_messages("recovers", Tone.DATA, "resends old", seqs)
