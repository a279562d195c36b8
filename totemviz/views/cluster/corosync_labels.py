"""The labels for the token, the ring, and corosync on each node."""

from collections.abc import Collection, Iterator

from totemviz.events.events import UNKNOWN
from totemviz.events.status import Part, State
from totemviz.formatting import format_count, format_countdown, pluralize
from totemviz.model.narration.formatting import format_seqs, get_window_size, shorten_seq
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.timers import find_timeout
from totemviz.model.state.records.multicasts import NO_ARU
from totemviz.model.state.records.node import FORMING_STATES, DaemonState, NodeSnapshot
from totemviz.model.state.records.token import TokenPosition
from totemviz.model.steps.layers import Layer
from totemviz.protocols.totem.states import COMMIT, GATHER, RECOVERY
from totemviz.units import MS
from totemviz.views.cluster.flow_labels import format_gauge, label_queue
from totemviz.views.cluster.queries.rings import RingGroup, RingStatus
from totemviz.views.cluster.scene import NO_LABEL, Label, LayerLabels, create_label, join_labels
from totemviz.views.cluster.stage_labels import TURN_IS_OVER, label_stages
from totemviz.views.cluster.status_labels import StatusLabels
from totemviz.views.drawing.palette import Tone

STAGES = (
    create_label("stage", Tone.FAINT, "1 receive", term="receive stage"),
    create_label("stage", Tone.FAINT, "2 retransmit check", "2 retransmit", "2 check", term="retransmit stage"),
    create_label("stage", Tone.FAINT, "3 multicast", "3 send", term="multicast stage"),
    create_label("stage", Tone.FAINT, "4 update and pass", "4 pass on", term="pass stage"),
)
NO_QUORUM = "no quorum"
MAX_VOTE_DOTS = 7
_WINDOW_GAUGE_WIDTH = 8
MAX_LATENESS_NS = 1 * MS
"""How long an empty bar remains visible. A timer can fire slightly after its deadline."""
MIN_STOP_NS = 250 * MS
"""How long the token must have stopped for the nodes to show their token timers."""
MIN_DELAY_NS = 100 * MS
"""How long the token must have been in flight to be shown as delayed."""


class CorosyncLabels:
    """The labels that describe what corosync is doing on one node.

    Args:
        statuses: The node to describe, with the states of its parts at the current time.
        position: The position of the token in the node's ring, or None if token visits aren't shown.
        layers: The visible layers, which limit what the labels mention.

    Attributes:
        stage_number: The current stage of the token visit or membership change, starting at 1, or 0 for none.
        gap: The messages that the node is missing, or `NO_LABEL`.
        timeout: The countdown to the node's timeout, or `NO_LABEL`. It is faint while the token is moving.
    """

    def __init__(self, statuses: StatusLabels, position: TokenPosition | None, layers: Collection[Layer]) -> None:
        self._statuses = statuses
        self._state = state = statuses.state
        self._node = node = statuses.node
        self._nodeid = node.info.nodeid
        self._now_ns = statuses.now_ns
        self._layers = layers
        self.gap = self._label_gap()
        self.timeout = self._label_timeout()
        token_status = position.status if position and position.node == self._nodeid else ""
        is_visited = token_status == "at" and state.visit and state.visit.node == self._nodeid
        self._visit = state.visit if is_visited else None
        if node.state in FORMING_STATES:
            self.stage_number = FORMING_STATES.index(node.state) + 1
        elif token_status == "held":
            self.stage_number = len(STAGES)
        else:
            self.stage_number = self._visit.stage if self._visit else 0

    def label(self) -> LayerLabels:
        """Return the state of corosync, what it is doing, and its send queue."""
        queue = self._label_queue()
        if problem := self._statuses.label(Part.COROSYNC):
            return LayerLabels(problem, NO_LABEL, queue)
        is_timeout_routine = self.timeout.tone is Tone.FAINT
        timer = NO_LABEL if is_timeout_routine else self.timeout
        if self._node.state in FORMING_STATES:
            activity = self._statuses.label_wait_for_peers() or self._label_forming(timer)
            return LayerLabels(self._label_phase(), activity, queue)
        problem = self._statuses.label(Part.TOKEN) or self._statuses.label_if_unknown(Part.COROSYNC)
        # The node itself is healthy, and its countdown already shows that the token is late.
        if timer and problem.kind == State.TOKEN_LATE:
            problem = NO_LABEL
        if problem or timer:
            return LayerLabels(problem, timer, queue)
        return self._label_operational(queue)

    def label_stage(self) -> Label:
        """Return the current stage of the node's token visit, or `NO_LABEL`."""
        if self._visit is None or Layer.STAGES not in self._layers or self._node.state in FORMING_STATES:
            return NO_LABEL
        return STAGES[self.stage_number - 1]._replace(tone=Tone.TOKEN, solid=True)

    def _label_timeout(self) -> Label:
        timer = find_timeout(self._node, self._state)
        if timer is None or timer.deadline_ns + MAX_LATENESS_NS < self._now_ns:
            return NO_LABEL
        if self._statuses.find(Part.COROSYNC):  # The problem with corosync is shown instead.
            return NO_LABEL
        left_ns = max(0, timer.deadline_ns - self._now_ns)
        if self._node.state == GATHER:
            term = "consensus timeout"
            short_names = ["consensus"]
            tone = Tone.MEMBERSHIP
        else:
            term = "token timeout"
            short_names = ["timeout in", "timeout"]
            tone = Tone.TOKEN if self._has_token_stopped() else Tone.FAINT
        # Match the headline, which uses the reported deadline and so ignores very small changes.
        left = self._statuses.format_time_left(Part.TOKEN) or format_countdown(left_ns)
        wordings = f"{term} in {left}", *(f"{name} {left}" for name in short_names)
        return Label("timeout", tone, wordings, term=term, share=1 - left_ns / timer.length_ns)

    def _has_token_stopped(self) -> bool:
        node = self._node
        position = self._state.tokens.get(node.ring_id, TokenPosition()) if node.ring_id else TokenPosition()
        if position.status == "lost" or position.resends:
            return True
        if measure_token_delay_ns(self._state, position, self._now_ns):
            return True
        is_unread = position.status == "waiting"
        if is_unread and self._state.spans.get_state(position.node, Part.TOKEN) is State.TOKEN_STUCK:
            stuck = self._state.spans.get_current(position.node, Part.TOKEN)
            return stuck is not None and stuck.is_notable(self._now_ns)
        is_overdue = is_unread or node.state in FORMING_STATES or self._statuses.find(Part.TOKEN) is not None
        return is_overdue and self._now_ns - node.token_armed_ns >= MIN_STOP_NS

    def _label_operational(self, queue: Label) -> LayerLabels:
        if self._layers and Layer.MESSAGES not in self._layers:
            return LayerLabels()
        if not self.stage_number:
            return LayerLabels(NO_LABEL, self._label_between_visits(queue), queue)
        status = create_label("holds_token", Tone.TOKEN, "has the token", "has token", "token")
        if self._visit is None:
            return LayerLabels(status, self._label_hold(), queue)
        results = label_stages(self._state, self._visit, self._layers)[self.stage_number - 1]
        activity = join_labels([label for label in results if label.kind != "raises_seq"])  # The token shows its seq.
        is_routine = activity.tone in (Tone.TEXT, Tone.DIM)
        if is_routine and Layer.STAGES not in self._layers:
            activity = NO_LABEL if self._visit.multicast else create_label("can_send", Tone.TOKEN, "can send")
        return LayerLabels(status._replace(kind="has_token", solid=True), activity, queue)

    def _label_phase(self) -> Label:
        event = self._state.last_event
        is_acting = event is not None and event.node == self._nodeid and self._node.state_since_ns == self._now_ns
        return create_label("corosync_forming", Tone.MEMBERSHIP, self._node.state.lower(), solid=is_acting)

    def _label_forming(self, timer: Label) -> Label:
        node = self._node
        tone = Tone.MEMBERSHIP
        if node.state == COMMIT:
            return create_label("commits", tone, "accepts the new membership", "accepts")
        if node.state == RECOVERY:
            resent = self._state.multicasts.list_recovery_resends(self._nodeid, node.ring_id)
            if not resent:
                return NO_LABEL
            seqs = format_seqs(resent, shorten_seq)
            return create_label("recovers", tone, f"resends old message {seqs}", f"resends {seqs}")
        is_waiting_for_joins = node.unanswered and self._now_ns > node.state_since_ns
        if timer and is_waiting_for_joins:
            return timer
        return create_label("sends_joins", tone, "sends join messages", "sends joins", term="join message")

    def _label_hold(self) -> Label:
        if self._node.queue > 0:
            return TURN_IS_OVER
        is_cluster_idle = not any(node.queue > 0 for node in self._state.nodes.values())
        if Layer.STAGES not in self._layers or not is_cluster_idle:
            return NO_LABEL
        return create_label("idle", Tone.DIM, "holds it while idle", "idle")

    def _label_gap(self) -> Label:
        missing, held = self._state.multicasts.find_gaps(self._nodeid)
        if not missing:
            return NO_LABEL
        gap = format_seqs(missing, shorten_seq)
        wordings = [f"missing {gap}"]
        if held:
            wordings.insert(0, f"{format_seqs(held, shorten_seq)} {pluralize(held, 'waits', 'wait')} for {gap}")
        return create_label("missing", Tone.PROBLEM, *wordings, term="total order")

    def _label_between_visits(self, queue: Label) -> Label:
        if self.gap:
            return self.gap
        if queue:
            return create_label("awaits_token", Tone.DATA, "needs the token to send", "needs the token", "needs token")
        return NO_LABEL

    def _label_queue(self) -> Label:
        if self._node.queue <= 0 or not self._node.corosync_alive or Layer.MESSAGES not in self._layers:
            return NO_LABEL
        return label_queue(self._node)


def has_passed_token(state: ClusterState, nodeid: int) -> bool:
    """Return whether the latest token visit was at this node and ended with the node passing the token."""
    visit = state.visit
    if visit is None or visit.node != nodeid:
        return False
    return visit.passed is not None and not visit.passed.held


def measure_token_delay_ns(state: ClusterState, position: TokenPosition, now_ns: int) -> int:
    """Return how long a token has been in flight, or 0 if that is unknown or less than `MIN_DELAY_NS`."""
    if position.status != "flying":
        return 0
    route = "orf_token", position.node, position.target
    packets = state.packets_in_flight.values()
    copies = (packet for packet in packets if (packet.kind, packet.source, packet.target) == route)
    passed_ns = state.nodes[position.node].last_token_ns  # An older copy belongs to an earlier lap.
    flight_ns = max((now_ns - copy.since_ns for copy in copies if copy.since_ns >= passed_ns), default=0)
    return flight_ns if flight_ns >= MIN_DELAY_NS else 0


def label_token_fields(state: ClusterState, ring: RingGroup, layers: Collection[Layer]) -> tuple[Label, ...]:
    """Return the labels for the visible fields of a ring's token. Without any, the only label is the word "token"."""
    token = ring.token
    if token is None or Layer.SEQ not in layers:
        return (create_label("token", Tone.TOKEN, "token", term="token"),)
    visit = state.visit
    if visit and token is visit.received:
        token = visit.apply_stages(visit.received)
    fields = [create_label("seq", Tone.TOKEN, f"seq {shorten_seq(token.seq)}", term="seq")]
    if Layer.ARU in layers and token.aru != NO_ARU:
        fields.append(create_label("aru", Tone.TOKEN, f"aru {shorten_seq(token.aru)}", term="aru"))
    if token.rtr:
        first = f"rtr {shorten_seq(token.rtr[0])}"
        if len(token.rtr) > 1:
            first += "+"
        full = f"rtr {format_seqs(token.rtr, shorten_seq)}"
        fields.append(create_label("rtr", Tone.PROBLEM, full, first, term="rtr"))
    return tuple(fields)


def label_ring(state: ClusterState, ring: RingGroup, layers: Collection[Layer], *, is_stalled: bool) -> Iterator[Label]:
    """Yield the captions of a ring, with the most important one first. A stalled ring's votes might be outdated."""
    if ring.status is RingStatus.FORMING:
        wordings = "forming a new membership", "membership forming", "forming"
        yield create_label("ring_forming", Tone.MEMBERSHIP, *wordings, term="membership")
        return
    is_split = len(ring.nodeids) < len(state.nodes)
    witness = state.nodes[ring.witness]
    lacks_votes = witness.quorate is False or UNKNOWN < witness.votes < witness.expected_votes
    wants_votes = is_split or lacks_votes or Layer.QUORUM in layers
    votes = _label_votes(state, ring) if wants_votes and not is_stalled else NO_LABEL
    if votes:
        yield votes
    if Layer.WINDOW in layers and ring.token is not None:
        yield _label_window(state, ring.token.fcc + count_unreported_messages(state, ring.nodeids))
    if ring.might_have_more_nodes:
        wordings = "the ring might have more nodes", "members unknown", "more nodes?"
        yield create_label("partial_ring", Tone.FAINT, *wordings, term="ring")
    elif not (is_split and votes):
        yield create_label("ring", Tone.TOKEN, "logical ring", "ring", term="ring")
    if state.qdevice is not None and Layer.QUORUM not in layers:  # That layer draws the QDevice itself.
        wordings = "the QDevice is outside the ring", "QDevice outside", "with QDevice"
        yield create_label("qdevice", Tone.DIM, *wordings, term="QDevice")


def count_unreported_messages(state: ClusterState, nodeids: Collection[int]) -> int:
    """Return the number of packets that one of these nodes has sent but not yet recorded in the token."""
    visit = state.visit
    if visit is None or visit.node not in nodeids:
        return 0
    return visit.sent_count if visit.multicast and not visit.passed else 0


def _label_window(state: ClusterState, sent_count: int) -> Label:
    size = get_window_size(state)
    used = min(size, sent_count)
    gauge = format_gauge(used, size, _WINDOW_GAUGE_WIDTH)
    count = f"{used} of {size}"
    wordings = f"window {gauge} {count} packets per lap", f"window {count} packets", f"window {count}"
    return create_label("window", Tone.DATA, *wordings, term="window")


def label_vote_counts(node: NodeSnapshot) -> Iterator[Label]:
    """Yield labels for the number of votes that a node's membership has and the number that it needs, if known."""
    if node.votes == UNKNOWN:
        return
    total = format_count(max(node.votes, node.expected_votes), "vote")
    yield create_label("vote_count", Tone.TEXT, f"{node.votes} of {total}", f"{node.votes}/{total}", term="votes")
    # A tie breaker, wait_for_all, or a disabled rule can override the count.
    if node.quorum > 0 and node.quorate == (node.votes >= node.quorum):
        wordings = f"{format_count(node.quorum, 'vote')} needed", f"{node.quorum} needed"
        yield create_label("votes_needed", Tone.DIM, *wordings, term="quorum")


def shorten_quorum(state: ClusterState, votes: Label, width: int) -> Label:
    """Return a ring's quorum label without the vote count. Keep the dots only if every ring's dots fit in `width`."""
    dot_count = max(node.expected_votes for node in state.nodes.values())
    has_room = dot_count + len(f" {NO_QUORUM}") <= width
    if has_room and len(votes.wordings) > 1:
        *_, with_dots, _ = votes.wordings  # See `_label_votes`.
        return votes._replace(wordings=(with_dots,))
    return votes.shorten()


def _label_votes(state: ClusterState, ring: RingGroup) -> Label:
    """Return the votes of a ring, or `NO_LABEL` if they are unknown, or if its members haven't all counted them."""
    members = [state.nodes[nodeid] for nodeid in ring.nodeids]
    reporting = [node for node in members if node.quorate is not None]
    do_members_agree = len({node.quorate for node in reporting}) == 1
    if not do_members_agree or any(node.state == DaemonState.DOWN for node in members):
        return NO_LABEL
    node = reporting[0]
    word = "quorate" if node.quorate else NO_QUORUM
    quorate_tone = Tone.TEXT if state.spans.list_pending_resets(ring.nodeids, state.time_ns) else Tone.SUCCESS
    tone = quorate_tone if node.quorate else Tone.PROBLEM
    if node.votes == UNKNOWN:
        span = state.spans.get_current(node.info.nodeid, Part.QUORUM)
        return create_label("votes", tone, f"≈ {word}" if span and span.is_inferred else word, term="quorum")
    if node.quorum_ring_id != node.ring_id:  # The votes were counted for an earlier membership.
        return NO_LABEL
    expected = max(node.votes, node.expected_votes)
    dots = f"{'●' * node.votes}{'○' * (expected - node.votes)} " if expected <= MAX_VOTE_DOTS else ""
    wordings = f"{dots}{word}: {node.votes} of {format_count(expected, 'vote')}", f"{dots}{word}", word
    return create_label("votes", tone, *wordings, term="quorum")
