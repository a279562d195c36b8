"""The labels of corosync on each node, of the token, and of the ring."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from totemviz.narration.formatting import (
    format_aru,
    format_count,
    format_node,
    format_seqs,
    format_votes,
    get_miss_count,
    get_window_size,
)
from totemviz.state.cluster import ClusterState
from totemviz.state.facts import Status, might_have_stopped_token, read_corosync
from totemviz.state.node import NodeSnapshot
from totemviz.state.rings import FORMING_STATES, RingGroup, RingStatus, is_unheard_in_gather, list_possibly_gathering
from totemviz.state.stall_detection import (
    STALL_NS,
    find_process_stall,
    is_token_link_down,
    is_vote_count_late,
    measure_silence_ns,
    measure_token_wait_ns,
)
from totemviz.state.token import TokenVisit
from totemviz.state.votes import count_votes
from totemviz.trace.events import UNKNOWN
from totemviz.tui.drawing.palette import Tone
from totemviz.tui.views.cluster.revealable_layers import Layer
from totemviz.tui.views.cluster.scene import (
    NO_LABEL,
    Label,
    LayerLabels,
    create_label,
    format_countdown,
)

STAGE_NAMES = ("receive", "retransmit", "multicast", "pass")
MAX_VOTE_DOTS = 7


class CorosyncLabels:
    """The labels that describe corosync on one node in the Cluster view. The constructor computes the attributes.

    Args:
        state: The cluster state.
        node: The node to describe.
        ring: The node's ring.
        now_ns: The current virtual time.
        is_circling: Whether playback is too fast to show the token's real position.

    Attributes:
        stop: The current stage of the token visit or of the membership change, from 1, or 0.
        block: The state of corosync, what it is doing, and its send queue.
        timeout_share: The fraction of the token or consensus timeout that has passed, or None if neither is a threat.
    """

    def __init__(
        self,
        state: ClusterState,
        node: NodeSnapshot,
        ring: RingGroup,
        now_ns: int,
        is_circling: bool,
    ) -> None:
        self._state, self._node, self._ring, self._now_ns = state, node, ring, now_ns
        self._nodeid = node.info.nodeid
        self._is_circling = is_circling
        self.stop = FORMING_STATES.index(node.state) + 1 if node.state in FORMING_STATES else 0
        self.timeout_share: float | None = None
        status, activity = self._label_outage() or self._label_forming() or self._label_operational()
        self.block = LayerLabels(status, activity, self._label_queue())

    def _label_outage(self) -> tuple[Label, Label] | None:
        node = self._node
        if node.is_booting:
            return create_label("corosync_down", Tone.DIM, "about to start", "not yet"), NO_LABEL
        if node.state == "DOWN":
            return self._label_exit(), NO_LABEL
        stall = find_process_stall(node, "corosync", self._now_ns)
        if node.state == "STARTING" and not stall:
            return create_label("corosync_starting", Tone.MEMBERSHIP, "starting"), NO_LABEL
        if not node.is_missed_by_ha and (silent_ns := measure_silence_ns(self._state, node, self._now_ns)):
            if node.get_silence(self._now_ns) == "cut off":  # corosync might run, but the other nodes can't hear it.
                return None if node.state in FORMING_STATES else (self._label_missing_state(), NO_LABEL)
            silent = self._label_silence()
            # Logs show neither the packets nor when they stopped. At the first instant, there is no duration yet.
            if self._state.is_from_logs or silent_ns == 1:
                return silent, NO_LABEL
            duration = format_countdown(silent_ns)
            return silent, create_label("no_packets", Tone.PROBLEM, f"no reply for {duration}", duration)
        if not node.state or node.is_missed_by_ha or (self._state.is_from_logs and node.is_suspected(self._now_ns)):
            return self._label_missing_state(), NO_LABEL
        if stall:
            duration = format_countdown(self._now_ns - stall.since_ns)
            word = "paused" if self._state.is_simulated and not stall.is_for_disk else "blocked"
            long = f"paused {duration} ago" if word == "paused" else f"blocked for {duration}"
            wordings = [long, f"{word} {duration}", word]
            blocked = create_label("corosync_blocked", Tone.PROBLEM, *wordings, solid=not stall.is_for_disk)
            packets = format_count(node.queued_packets, "packet")
            wordings = [f"{packets} unread in the socket", f"{packets} unread", f"{node.queued_packets} unread"]
            return blocked, create_label("unread", Tone.PROBLEM, *wordings) if node.queued_packets else NO_LABEL
        return None

    def _label_exit(self) -> Label:
        if self._node.is_powered_off:
            return create_label("corosync_down", Tone.FAINT, "not running", "off")
        if self._state.is_from_logs and read_corosync(self._state, self._node, self._now_ns).status is Status.STOPPED:
            return create_label("corosync_logged", Tone.DIM, "stopped")  # The whole node might have shut down.
        return create_label("corosync_down", Tone.PROBLEM, "not running", "off", solid=True)

    def _label_silence(self) -> Label:
        is_stalled = read_corosync(self._state, self._node, self._now_ns).status is Status.STALLED
        wording = "≈ stalled" if is_stalled else "≈ silent"
        return create_label("corosync_silent", Tone.PROBLEM, wording, "silent", solid=True)

    def _label_missing_state(self) -> Label:
        """Return the label for a corosync that hasn't started yet, or whose Totem state a recording doesn't show."""
        if self._state.is_simulated:
            return create_label("corosync_down", Tone.FAINT, "not running yet", "off")
        status = read_corosync(self._state, self._node, self._now_ns).status
        if status is Status.STOPPED:
            return create_label("corosync_logged", Tone.DIM, "≈ stopped")
        if status in (Status.RUNNING, Status.STOPPING):
            return create_label("corosync_logged", Tone.DIM, "running" if status is Status.RUNNING else "stopping")
        if status is Status.SILENT and not self._state.is_from_logs:  # It might be running in another partition.
            return create_label("corosync_silent", Tone.DIM, "≈ silent", "silent")
        if status in (Status.SILENT, Status.STALLED):
            return self._label_silence()
        return create_label("unrecorded", Tone.FAINT, "unknown", "?")  # A capture might show the node later.

    def _label_forming(self) -> tuple[Label, Label] | None:
        node, tone = self._node, Tone.MEMBERSHIP
        if is_unheard_in_gather(self._state, node, self._ring):
            status = create_label("join_unheard", Tone.DIM, "state unknown", "unknown", "?")
            return status, create_label("join_unheard", tone, "no join message captured", "no join captured", "no join")
        if node.state not in FORMING_STATES:
            return None
        if node.is_gather_unlogged:
            return create_label("corosync_forming", tone, "gather (inferred)", "≈ gather", value=node.state), NO_LABEL
        is_new = node.state_since_ns == self._now_ns and self._state.last_event is not None
        is_acting = is_new and self._state.last_event is not None and self._state.last_event.node == self._nodeid
        status = create_label("corosync_forming", tone, node.state.lower(), solid=is_acting, value=node.state)
        if node.state == "COMMIT" and self._state.is_from_logs:  # The line doesn't give the new ring ID.
            return status, NO_LABEL
        if node.state == "COMMIT":
            wordings = [f"accepts membership {node.ring_id}", f"accepts {node.ring_id}"]
            return status, create_label("commits", tone, *wordings, value=node.ring_id)
        if node.state == "RECOVERY":
            if resent := self._state.multicasts.list_recovery_resends(self._nodeid, node.ring_id):
                seqs = format_seqs(resent)
                verb = "resent" if self._now_ns - node.state_since_ns > STALL_NS else "resends"
                return status, create_label("recovers", tone, f"{verb} old message {seqs}", f"{verb} {seqs}")
            if "recovery" in self._state.missing_rules:
                return status, NO_LABEL
            return status, create_label("recovers", tone, "checks for missing messages", "checks for gaps")
        timeout_ns = node.consensus_deadline_ns - node.state_since_ns
        waited_ns = self._now_ns - node.state_since_ns
        if set(node.proc) - set(node.failed) - node.answered and STALL_NS < waited_ns <= timeout_ns:
            self.timeout_share = waited_ns / timeout_ns
            left = format_countdown(timeout_ns - waited_ns)
            wordings = [f"consensus timeout in {left}", f"timeout in {left}", left]
            if waited_ns == timeout_ns:
                wordings = ["consensus timeout is due", "timeout is due", "due"]
            return status, create_label("consensus_timeout", tone, *wordings, value=timeout_ns - waited_ns)
        return status, create_label("sends_joins", tone, "sends join messages", "sends joins")

    def _label_operational(self) -> tuple[Label, Label]:
        node, position = self._node, self._ring.position
        if waited_ns := measure_token_wait_ns(self._state, node, self._now_ns):
            waited = format_countdown(waited_ns)
            wordings = [f"no token for {waited}"]
            if self._now_ns - node.hold_ended_ns < waited_ns:  # The timeout also runs while the node holds the token.
                wordings = [f"got the token {waited} ago", f"got token {waited} ago"]
            status = create_label("no_token", Tone.TEXT, *wordings, "no token")
            left_ns = node.token_deadline_ns - self._now_ns
            is_unknown = self._state.are_timeouts_assumed or (left_ns < 0 and not self._state.is_simulated)
            if "token_timeout" in self._state.missing_rules or is_unknown:
                return status, NO_LABEL
            self.timeout_share = min(1.0, waited_ns / max(1, node.token_deadline_ns - node.token_armed_ns))
            left = format_countdown(left_ns)
            wordings = [f"token timeout in {left}", f"timeout in {left}", left]
            timeout = create_label("token_timeout", Tone.TOKEN, *wordings, value=left_ns)
            return status, timeout
        is_visible = not self._is_circling and self._ring.status is RingStatus.OPERATIONAL
        if is_visible and position and position.node == self._nodeid and not self._ring.stalled_ns:
            visit = self._state.visit
            if position.status == "held":
                self.stop = len(STAGE_NAMES)
                return self._label_hold()
            if position.status == "at" and visit is not None and visit.node == self._nodeid:
                self.stop = visit.stage
                status = create_label("has_token", Tone.TOKEN, "has the token", "has token", "token", solid=True)
                # A capture doesn't show which stage a node has reached while it delays the token.
                return status, NO_LABEL if node.is_suspected(self._now_ns) else self._label_stage(visit)
        if self._state.is_from_logs and not might_have_stopped_token(self._state, node):
            # Only a debug log shows every state, so a node that was operational might be in gather by now.
            status = create_label("corosync_logged", Tone.DIM, "≈ running" if node.is_inferred else "running")
            if self._nodeid in list_possibly_gathering(self._state, self._now_ns):
                return status, NO_LABEL
            count = format_count(len(node.members), "member")
            # A log might omit the ring ID. In corosync 2, the ID begins with an address, which doesn't fit.
            ring_id = node.ring_id if node.ring_id is not None and node.ring_id.rep else None
            wordings = [f"membership {ring_id} with {count}", f"{ring_id}: {count}", count] if ring_id else [count]
            is_listed = node.members and not node.are_members_assumed
            return status, create_label("membership", Tone.DIM, *wordings) if is_listed else NO_LABEL
        is_implied = self._state.is_simulated or position  # The token shows that corosync is running.
        return NO_LABEL if is_implied else self._label_missing_state(), self._label_between_visits()

    def _label_hold(self) -> tuple[Label, Label]:
        status = create_label("holds_token", Tone.TOKEN, "holds the token", "has token", "token")
        if any(self._state.nodes[nodeid].queue > 0 for nodeid in self._ring.nodeids):
            return status, NO_LABEL
        left_ns = self._node.hold_deadline_ns - self._now_ns
        left = format_countdown(left_ns)
        # The time is an upper limit, because the hold ends early if a node has a message to send.
        wordings = [f"ring is idle, next lap within {left}", f"idle, next lap within {left}"]
        wordings += [f"lap within {left}", "ring is idle"]
        return status, create_label("next_lap", Tone.DIM, *wordings, value=left_ns) if left_ns > 0 else NO_LABEL

    def _label_between_visits(self) -> Label:
        missing, buffered = self._state.multicasts.find_gaps(self._nodeid)
        if missing:
            short = f"missing {format_seqs(missing)}"
            long = f"{short}, so {format_seqs(buffered)} must wait" if buffered else short
            return create_label("missing", Tone.PROBLEM, long, short, value=missing)
        position = self._ring.position
        if self._node.queue > 0 and not (position and (position.status, position.node) == ("at", self._nodeid)):
            return create_label("awaits_token", Tone.DATA, "needs the token to send", "needs the token", "needs token")
        return NO_LABEL

    def _label_stage(self, visit: TokenVisit) -> Label:
        if visit.passed:
            name = format_node(self._state, visit.passed.successor)
            wordings = [f"updates the token, passes it to {name}", f"passes the token to {name}", f"passes to {name}"]
            return create_label("passes", Tone.TEXT, *wordings, value=visit.passed.successor)
        if visit.multicast and visit.multicast.count:
            seqs = format_seqs(visit.multicast.seqs)
            peers = "members" if 0 < len(self._node.members) < len(self._state.nodes) else "nodes"
            wordings = [
                f"sends message{'s' if visit.multicast.count > 1 else ''} {seqs} to all {peers}",
                f"sends {seqs} to all",
                f"sends {seqs}",
            ]
            return create_label("sends", Tone.DATA, *wordings, value=tuple(visit.multicast.seqs))
        if visit.multicast and visit.multicast.queued > 0:
            return create_label("window_full", Tone.TEXT, "can't send: the window is full", "window is full")
        if visit.multicast and self._node.queue > 0:  # The message came too late for this visit.
            return create_label("awaits_token", Tone.DATA, "waits for the next lap", "waits for a lap", "waits")
        if visit.multicast:
            return create_label("sends", Tone.DIM, "nothing to send", value=())
        if visit.checked:
            return self._label_retransmit_check(visit)
        if visit.received and visit.received.is_behind:
            aru = visit.received.my_aru
            return create_label("sees_gap", Tone.PROBLEM, f"sees a gap after message {aru}", "sees a gap", value=aru)
        return create_label("reads_token", Tone.TEXT, "reads seq and aru", "reads the token")

    def _label_retransmit_check(self, visit: TokenVisit) -> Label:
        check = visit.checked
        if check and check.resent:
            seqs = format_seqs(check.resent)
            return create_label("resends", Tone.DATA, f"resends message {seqs}", f"resends {seqs}", value=check.resent)
        if check and check.requested:
            seqs = format_seqs(check.requested)
            wordings = [f"requests message {seqs}", f"requests {seqs}"]
            return create_label("missing", Tone.PROBLEM, *wordings, value=check.requested)
        if check and check.missing:
            seq, visits = check.missing[0]
            laps = format_count(max(1, get_miss_count(self._state) - visits), "lap")
            short = f"missing {seq}"
            will_request = visits != UNKNOWN and "retransmit_list" not in self._state.missing_rules
            wordings = [f"{short}, requests in {laps}", short] if will_request else [short]
            return create_label("missing", Tone.PROBLEM, *wordings, value=(seq,))
        return create_label("resends", Tone.DIM, "nothing to resend", value=())

    def _label_queue(self) -> Label:
        count = self._node.queue
        if count <= 0 or not self._node.corosync_alive:
            return NO_LABEL
        slots = "■" * min(count, 8)
        return create_label(
            "send_queue", Tone.DATA, f"{slots} {format_count(count, 'message')}", f"■ {count}", value=count
        )


def label_token_fields(ring: RingGroup, layers: Collection[Layer]) -> tuple[Label, ...]:
    """Return the labels that are drawn on a ring's token: seq and aru, and the retransmit list if it isn't empty.

    If the fields are unknown or `layers` lacks `TOKEN`, the only label is the word "token".
    """
    token = ring.token
    if token is None or Layer.TOKEN not in layers:
        return (create_label("token", Tone.TOKEN, "token"),)
    wordings = [f"seq {token.seq}  aru {format_aru(token.aru)}", f"seq {token.seq}"]
    fields = create_label("token_fields", Tone.TOKEN, *wordings, value=(token.seq, token.aru))
    if not token.rtr:
        return (fields,)
    wordings = [f"rtr {format_seqs(token.rtr).replace(' and ', ', ')}", f"rtr {token.rtr[0]}…"]
    return fields, create_label("token_requests", Tone.PROBLEM, *wordings, value=token.rtr)


def label_ring(
    state: ClusterState, ring: RingGroup, layers: Collection[Layer], is_split: bool, is_lesson: bool
) -> Iterator[Label]:
    """Yield the captions of a ring, such as its votes and its lap count, with the most important one first.

    Args:
        state: The cluster state.
        ring: The ring to describe.
        layers: The visible parts of the Cluster view, which limit what the captions mention.
        is_split: Whether the cluster has several groups of nodes, in which case the votes are always of interest.
        is_lesson: Whether a lesson is shown, which also names the ring.
    """
    is_unlisted = ring.might_have_more_nodes and ring.token is None
    if is_unlisted:
        yield create_label("ring", Tone.TEXT, "other members unknown", "members unknown", "members?")
    if ring.status is RingStatus.FORMING:
        yield create_label("ring_forming", Tone.MEMBERSHIP, "forming a new membership", "forming")
        return
    if ring.stalled_ns and ring.is_on_slow_link:
        long = "token late, link down" if is_token_link_down(state, ring.position) else "token late, but on its way"
        yield create_label("ring_slow", Tone.TOKEN, long, "token late", "late")
    elif ring.stalled_ns:
        duration = format_countdown(ring.stalled_ns)
        yield create_label("ring_stalled", Tone.PROBLEM, f"token stopped for {duration}", "token stopped", "stopped")
    witness = state.nodes[ring.witness]
    if not (state.is_simulated or state.is_from_logs):  # A capture doesn't show the groups of the absent nodes.
        is_split = 0 < len(witness.members) < len(state.nodes)
        members = (state.nodes[nodeid] for nodeid in ring.nodeids)
        witness = next((node for node in members if node.quorate is not None), witness)
    is_of_interest = is_split or state.qdevice is not None or not witness.quorate or Layer.TOKEN not in layers
    is_of_interest |= state.is_simulated and witness.votes < witness.expected_votes
    running = tuple(nodeid for nodeid in ring.nodeids if state.nodes[nodeid].state != "DOWN")
    is_recorded_on_change = not state.is_simulated and (is_split or witness.synced_ring_id == witness.ring_id)
    if (
        Layer.QUORUM in layers
        and witness.quorate is not None
        and (witness.quorum_ring_id == witness.ring_id or is_recorded_on_change)
        and (witness.members == running or not state.is_simulated)  # A member might have failed unnoticed.
        and is_of_interest
        # The QDevice's vote can reach the members of a ring seconds apart.
        and not any(state.nodes[nodeid].quorate is (not witness.quorate) for nodeid in ring.nodeids)
    ):
        yield _label_votes(state, witness)
    elif Layer.QUORUM in layers and is_split and not state.is_simulated:  # Otherwise, it would look quorate.
        yield create_label("quorum_unknown", Tone.DIM, "quorum unknown", "quorum?")
    elif Layer.QUORUM in layers and is_vote_count_late(state, witness):
        yield create_label("quorum_pending", Tone.MEMBERSHIP, "quorum pending", "quorum?")
    if not (ring.stalled_ns or is_unlisted):
        yield from _label_rotation(state, ring, layers, is_lesson)


def _label_rotation(
    state: ClusterState, ring: RingGroup, layers: Collection[Layer], is_lesson: bool
) -> Iterator[Label]:
    """Yield the captions about the token's laps and the window."""
    if ring.token is None:
        source = "logs don't" if state.is_from_logs else "the capture doesn't"
        wordings = [] if state.is_simulated else [f"logical ring ({source} show the token)"]
        yield create_label("ring", Tone.TOKEN, *wordings, "logical ring", "ring")
        return
    if ring.might_have_more_nodes:  # The token counts hops, so the number of laps is unknown too.
        yield create_label("ring", Tone.TOKEN, "the ring might have more nodes", "members unknown", "ring")
        return
    sent_count, visit = ring.token.fcc, state.visit
    if visit is not None and visit.node in ring.nodeids and visit.multicast and not visit.passed:
        sent_count += visit.sent_count  # The node adds these to the token only in the next stage.
    size = get_window_size(state)
    if (is_lesson and Layer.WINDOW in layers) or (Layer.STAGES in layers and 2 * sent_count > size):
        used = min(size, sent_count)
        filled = round(8 * used / size)
        count = f"{used} of {size}"
        wordings = [f"window {'█' * filled}{'░' * (8 - filled)} {count} messages per lap", f"window {count}"]
        yield create_label("window", Tone.DATA, *wordings, value=used)
    lap = f"lap {ring.token.token_seq // len(ring.nodeids) + 1:,}"
    wordings = [f"logical ring · {lap}", lap] if is_lesson else [lap]
    yield create_label("ring", Tone.TOKEN, *wordings)


def _label_votes(state: ClusterState, node: NodeSnapshot) -> Label:
    word, tone = ("quorate", Tone.SUCCESS) if node.quorate else ("no quorum", Tone.PROBLEM)
    if node.votes < 0:
        word = f"≈ {word}" if node.is_quorum_inferred else word
        return create_label("votes", tone, word, value=(node.quorate, node.votes))
    expected = max(node.votes, *(other.expected_votes for other in state.nodes.values()))
    dots = f"{'●' * node.votes}{'○' * (expected - node.votes)} " if expected <= MAX_VOTE_DOTS else ""
    wordings = [f"{dots}{word}: {node.votes} of {expected} votes", f"{dots}{word}", word]
    if 0 < node.expected_votes < expected:  # Both totals are needed only to show that a minority has quorum.
        both = [f"{wordings[0]} ({who}expects {node.expected_votes})" for who in ("corosync ", "") if node.quorate]
        wordings[0:1] = [*both, f"{word}: {format_votes(node)}"]
    peers = [peer for peer in state.nodes.values() if peer.quorum_ring_id == node.quorum_ring_id and peer.votes >= 0]
    weights = [f"{format_node(state, each.info.nodeid)} has {each.info.votes}" for each in peers if each.info.votes > 1]
    if state.qdevice is not None and any(peer.votes != node.votes for peer in peers):  # Only some have its vote.
        name = format_node(state, node.info.nodeid)
        wordings = [*(f"{text} on {name}" for text in wordings[:-2]), word]
    elif weights and not node.quorate:  # On the cards, "no quorum" takes the place of the votes.
        wordings.insert(0, f"{wordings[0].removeprefix(dots)} ({', '.join(weights)})")
    elif state.is_simulated and node.qdevice_vote and node.votes > count_votes(state, node.counted_members):
        wordings.insert(0, f"{wordings[0]} (with QDevice)")
    return create_label("votes", tone, *wordings, value=(node.quorate, node.votes))
