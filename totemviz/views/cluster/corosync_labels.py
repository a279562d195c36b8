"""The labels of corosync on each node, of the token, and of the ring."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from totemviz.events.events import UNKNOWN
from totemviz.events.status import Part
from totemviz.formatting import format_count
from totemviz.model.narration.formatting import format_node, format_seqs, get_miss_count, get_window_size
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.multicasts import NO_ARU
from totemviz.model.state.node import FORMING_STATES, DaemonState, NodeSnapshot
from totemviz.model.state.rings import RingGroup, RingStatus
from totemviz.model.state.token import TokenPosition, TokenVisit
from totemviz.model.steps.layers import Layer
from totemviz.protocols.totem.config import ProtocolRule
from totemviz.protocols.totem.states import COMMIT, OPERATIONAL, RECOVERY
from totemviz.units import MS
from totemviz.views.cluster.scene import NO_LABEL, Label, LayerLabels, create_label, format_countdown
from totemviz.views.cluster.status_labels import StatusLabels
from totemviz.views.drawing.palette import Tone

STAGE_NAMES = ("receive", "retransmit", "multicast", "pass")
MAX_VOTE_DOTS = 7
MIN_STOP_NS = 250 * MS
"""How long the token must have stopped for the nodes to show their token timers."""
_TURN_IS_OVER = create_label(
    "turn_over", Tone.DATA, "its turn is over: sends next lap", "sends on the next lap", "sends next lap"
)


class CorosyncLabels:
    """The labels that say what corosync is doing on one node.

    Args:
        state: The cluster state.
        node: The node to describe.
        position: The position of the token in the node's ring, or None if token visits aren't shown.
        now_ns: The current virtual time.
        layers: The visible layers, which limit what the labels mention.

    Attributes:
        stop: The current stage of the token visit or of the membership change, from 1, or 0.
    """

    def __init__(
        self,
        state: ClusterState,
        node: NodeSnapshot,
        position: TokenPosition | None,
        now_ns: int,
        layers: Collection[Layer],
    ) -> None:
        self._state = state
        self._node = node
        self._nodeid = node.info.nodeid
        self._now_ns = now_ns
        self._layers = layers
        token_status = position.status if position and position.node == self._nodeid else ""
        self._visit = state.visit if token_status == "at" and state.visit and state.visit.node == self._nodeid else None
        if node.state in FORMING_STATES:
            self.stop = FORMING_STATES.index(node.state) + 1
        elif token_status == "held":
            self.stop = len(STAGE_NAMES)
        else:
            self.stop = self._visit.stage if self._visit else 0

    def label(self, statuses: StatusLabels) -> LayerLabels:
        """Return the state of corosync, what it is doing, and its send queue."""
        queue = self._label_queue()
        if problem := statuses.label(Part.COROSYNC):
            return LayerLabels(problem, NO_LABEL, queue)
        if self._node.state in FORMING_STATES:
            return LayerLabels(
                self._label_phase(), self._label_forming(), queue if Layer.FILE in self._layers else NO_LABEL
            )
        problem = statuses.label(Part.TOKEN) or statuses.label_if_unknown(Part.COROSYNC)
        timer = self._label_token_timer()
        if problem or timer:
            return LayerLabels(problem, timer, queue)
        return self._label_operational(queue)

    def _label_token_timer(self) -> Label:
        node = self._node
        position = self._state.tokens.get(node.ring_id) if node.ring_id and node.state == OPERATIONAL else None
        if position is None or position.status not in ("lost", "waiting"):
            return NO_LABEL
        left_ns = node.token_deadline_ns - self._now_ns
        is_running = left_ns > 0 and ProtocolRule.TOKEN_TIMEOUT not in self._state.missing_rules
        if not is_running or self._state.are_timeouts_assumed or self._now_ns - node.token_armed_ns < MIN_STOP_NS:
            return NO_LABEL
        left = format_countdown(left_ns)
        wordings = f"token timeout in {left}", f"timeout in {left}", left
        return create_label("token_timer", Tone.TOKEN, *wordings, term="token timeout")

    def _label_operational(self, queue: Label) -> LayerLabels:
        if self._layers and Layer.MESSAGES not in self._layers:
            return LayerLabels()
        if not self.stop:
            return LayerLabels(NO_LABEL, self._label_between_visits(), queue)
        status = create_label("holds_token", Tone.TOKEN, "has the token", "has token", "token")
        if self._visit is None:
            return LayerLabels(status, self._label_hold(), queue)
        activity = self._label_stage(self._visit)
        if Layer.STAGES not in self._layers and activity.tone in (Tone.TEXT, Tone.DIM):
            activity = NO_LABEL if self._visit.multicast else create_label("can_send", Tone.TOKEN, "can send")
        return LayerLabels(status._replace(kind="has_token", solid=True), activity, queue)

    def _label_phase(self) -> Label:
        event = self._state.last_event
        is_acting = event is not None and event.node == self._nodeid and self._node.state_since_ns == self._now_ns
        return create_label("corosync_forming", Tone.MEMBERSHIP, self._node.state.lower(), solid=is_acting)

    def _label_forming(self) -> Label:
        node = self._node
        tone = Tone.MEMBERSHIP
        if node.state == COMMIT:
            return create_label("commits", tone, "accepts the new membership", "accepts")
        if node.state == RECOVERY:
            resent = self._state.multicasts.list_recovery_resends(self._nodeid, node.ring_id)
            if not resent:
                return NO_LABEL
            seqs = format_seqs(resent)
            return create_label("recovers", tone, f"resends old message {seqs}", f"resends {seqs}")
        left_ns = node.consensus_deadline_ns - self._now_ns
        unanswered = set(node.proc) - set(node.failed) - node.answered
        if unanswered and left_ns > 0 and self._now_ns > node.state_since_ns:
            left = format_countdown(left_ns)
            wordings = f"consensus timeout in {left}", f"timeout in {left}", left
            return create_label("consensus_timeout", tone, *wordings, term="consensus timeout")
        return create_label("sends_joins", tone, "sends join messages", "sends joins", term="join message")

    def _label_hold(self) -> Label:
        if self._node.queue > 0:
            return _TURN_IS_OVER
        if Layer.STAGES not in self._layers or any(node.queue > 0 for node in self._state.nodes.values()):
            return NO_LABEL
        return create_label("idle", Tone.DIM, "holds it while idle", "idle")

    def _label_between_visits(self) -> Label:
        missing, buffered = self._state.multicasts.find_gaps(self._nodeid)
        if missing:
            short = f"missing {format_seqs(missing)}"
            long = f"{short}, so {format_seqs(buffered)} must wait" if buffered else short
            return create_label("missing", Tone.PROBLEM, long, short)
        if self._label_queue():
            return create_label("awaits_token", Tone.DATA, "needs the token to send", "needs the token", "needs token")
        return NO_LABEL

    def _label_stage(self, visit: TokenVisit) -> Label:
        if visit.passed:
            name = format_node(self._state, visit.passed.successor)
            wordings = [f"passes it to {name}", f"passes to {name}"]
            return create_label("passes", Tone.TEXT, *wordings)
        if visit.multicast and visit.multicast.count:
            seqs = format_seqs(visit.multicast.seqs)
            wordings = [f"sends {seqs} to all", f"sends {seqs}"]
            return create_label("sends", Tone.DATA, *wordings)
        if visit.multicast and visit.multicast.queued > 0:
            return create_label("window_full", Tone.TEXT, "can't send: the window is full", "window is full")
        if visit.multicast and self._node.queue > 0:  # The message came too late for this visit.
            return _TURN_IS_OVER
        if visit.multicast:
            return create_label("sends", Tone.DIM, "nothing to send")
        if visit.checked:
            return self._label_retransmit_check(visit)
        if visit.received and visit.received.is_behind:
            aru = visit.received.my_aru
            return create_label("sees_gap", Tone.PROBLEM, f"sees a gap after message {aru}", "sees a gap")
        return create_label("reads_token", Tone.TEXT, "reads the token")

    def _label_retransmit_check(self, visit: TokenVisit) -> Label:
        check = visit.checked
        if check and check.resent:
            seqs = format_seqs(check.resent)
            return create_label("resends", Tone.DATA, f"resends message {seqs}", f"resends {seqs}")
        if check and check.requested:
            seqs = format_seqs(check.requested)
            wordings = [f"requests message {seqs}", f"requests {seqs}"]
            return create_label("missing", Tone.PROBLEM, *wordings)
        if check and check.missing:
            seq, visits = check.missing[0]
            laps = format_count(max(1, get_miss_count(self._state) - visits), "lap")
            short = f"missing {seq}"
            will_request = visits != UNKNOWN and ProtocolRule.RETRANSMIT_LIST not in self._state.missing_rules
            wordings = [f"{short}, requests in {laps}", short] if will_request else [short]
            return create_label("missing", Tone.PROBLEM, *wordings)
        return create_label("resends", Tone.DIM, "nothing to resend")

    def _label_queue(self) -> Label:
        count = self._node.queue
        if count <= 0 or not self._node.corosync_alive:
            return NO_LABEL
        wordings = f"send queue {'■' * min(count, 6)} {count}", f"■ {count} queued"
        return create_label("send_queue", Tone.DATA, *wordings, term="send queue")


def label_token_fields(ring: RingGroup, layers: Collection[Layer]) -> tuple[Label, ...]:
    """Return the labels for the visible fields of a ring's token. Without any, the only label is the word "token"."""
    token = ring.token
    if token is None or Layer.SEQ not in layers:
        return (create_label("token", Tone.TOKEN, "token", term="token"),)
    fields = [create_label("seq", Tone.TOKEN, f"seq {token.seq}", term="seq")]
    if Layer.ARU in layers and token.aru != NO_ARU:
        fields.append(create_label("aru", Tone.TOKEN, f"aru {token.aru}", term="aru"))
    if token.rtr:
        first = f"rtr {token.rtr[0]}{'…' if token.rtr[1:] else ''}"
        fields.append(create_label("rtr", Tone.PROBLEM, f"rtr {format_seqs(token.rtr)}", first, term="rtr"))
    return tuple(fields)


def label_ring(state: ClusterState, ring: RingGroup, layers: Collection[Layer], *, is_stalled: bool) -> Iterator[Label]:
    """Yield the captions of a ring, with the most important one first. A stalled ring's votes might be outdated."""
    if ring.status is RingStatus.FORMING:
        yield create_label("ring_forming", Tone.MEMBERSHIP, "forming a new membership", "forming", term="membership")
        return
    is_split = len(ring.nodeids) < len(state.nodes)
    wants_votes = is_split or Layer.QUORUM in layers or state.nodes[ring.witness].quorate is False
    votes = _label_votes(state, ring) if wants_votes and not is_stalled else NO_LABEL
    if votes:
        yield votes
    if Layer.WINDOW in layers and ring.token is not None:
        yield _label_window(state, ring, ring.token.fcc)
    if ring.might_have_more_nodes:
        yield create_label("ring", Tone.TOKEN, "the ring might have more nodes", "members unknown", term="ring")
    elif not (is_split and votes):
        yield create_label("ring", Tone.TOKEN, "logical ring", "ring", term="ring")


def _label_window(state: ClusterState, ring: RingGroup, sent_count: int) -> Label:
    visit = state.visit
    if visit is not None and visit.node in ring.nodeids and visit.multicast and not visit.passed:
        sent_count += visit.sent_count  # The node adds these to the token only in the next stage.
    size = get_window_size(state)
    used = min(size, sent_count)
    filled = round(8 * used / size)
    count = f"{used} of {size}"
    wordings = f"window {'█' * filled}{'░' * (8 - filled)} {count} messages per lap", f"window {count}"
    return create_label("window", Tone.DATA, *wordings, term="window")


def _label_votes(state: ClusterState, ring: RingGroup) -> Label:
    """Return the votes of a ring, or `NO_LABEL` if they are unknown, or if its members haven't all counted them."""
    members = [state.nodes[nodeid] for nodeid in ring.nodeids]
    known = [node for node in members if node.quorate is not None]
    if len({node.quorate for node in known}) != 1 or any(node.state == DaemonState.DOWN for node in members):
        return NO_LABEL
    node = known[0]
    word = "quorate" if node.quorate else "no quorum"
    tone = Tone.SUCCESS if node.quorate else Tone.PROBLEM
    if node.votes < 0:
        span = state.spans.get_current(node.info.nodeid, Part.QUORUM)
        return create_label("votes", tone, f"≈ {word}" if span and span.is_inferred else word, term="quorum")
    if node.quorum_ring_id != node.ring_id:
        return NO_LABEL
    expected = max(node.votes, node.expected_votes)
    dots = f"{'●' * node.votes}{'○' * (expected - node.votes)} " if expected <= MAX_VOTE_DOTS else ""
    wordings = f"{dots}{word}: {node.votes} of {format_count(expected, 'vote')}", f"{dots}{word}", word
    return create_label("votes", tone, *wordings, term="quorum")
