"""The Node page of the Details view, which shows the selected node, the token holder, or the first node."""

import math
from functools import partial
from itertools import islice

from totemviz.events import events as ev
from totemviz.events.labels import GATHER_REASONS
from totemviz.events.state_table import Severity, load_table
from totemviz.events.status import Part, State
from totemviz.formatting import format_clock_skew, format_count, format_countdown, format_duration, format_time_ago
from totemviz.model.analysis.node_values import format_if_known
from totemviz.model.debugger.event_search import find_last_event
from totemviz.model.narration.flow_text import describe_queue
from totemviz.model.narration.formatting import (
    format_node,
    format_node_state,
    format_nodes,
    format_pmxcfs_mode,
    format_votes,
)
from totemviz.model.narration.status_text import format_time_left, list_labels
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.stalls import find_stall
from totemviz.model.state.records.node import FORMING_STATES, DaemonState, NodeSnapshot
from totemviz.protocols.corosync.effects import QuorumChanged
from totemviz.protocols.totem.effects import TotemTimer
from totemviz.protocols.totem.states import COMMIT, GATHER, OPERATIONAL, RECOVERY
from totemviz.tui.pages.details.events_page import FilteredEventIndex
from totemviz.tui.terminal.delayed_call import call_after_delay
from totemviz.tui.widgets.canvas_widget import INDEXING_DELAY_S
from totemviz.tui.widgets.scrolling_page import TextPage
from totemviz.units import MS, SECOND, US
from totemviz.views.drawing.context import RenderContext, choose_displayed_node
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import Line

LABEL_WIDTH = 17
TIMER_BAR_WIDTH = 14
SLOW_FSYNC_NS = 100 * MS
FSYNC_HISTORY_LENGTH = 40
SPARKLINE_GLYPHS = "▁▂▃▄▅▆▇█"
"""Bars for fsync durations from 100 µs to 1 s, with two steps for each power of ten."""
SPARKLINE_MIN_NS = 100 * US
SPARKLINE_STEPS_PER_DECADE = 2
LOOK_BACK_EVENTS = 3_000
CRITICAL_TIMERS = (TotemTimer.TOKEN_LOSS, TotemTimer.CONSENSUS, TotemTimer.TOKEN_WARNING)
"""The timers whose expiry indicates a problem. The others expire routinely."""
URGENT_FRACTION = 0.25
"""A critical timer turns red when less than this fraction of its time is left."""

STATE_TONES: dict[str, Tone] = {
    OPERATIONAL: Tone.DIM,
    DaemonState.UNKNOWN: Tone.DIM,
    GATHER: Tone.PROBLEM,
    DaemonState.DOWN: Tone.PROBLEM,
}


class NodePage(TextPage):
    """The Node page, which shows the selected node's Totem state, timers, quorum, and disk.

    Without a selection, it shows the node that has the token. While the user has to diagnose an outage, it shows the
    output of `ha-manager status` and `pvecm status` instead. Assign to `render_context` to draw the page.
    """

    help_text = "The state, timers, quorum, and disk of the selected node."

    def __init__(self) -> None:
        super().__init__()
        self._fsyncs = FilteredEventIndex(lambda event: isinstance(event.body, ev.FsyncFinished))

    def list_lines(self, context: RenderContext, width: int) -> list[Line]:
        nodeid = choose_displayed_node(context.selected_node, context.state)
        node = context.state.nodes.get(nodeid)
        if node is None:
            return [[(" No nodes have been detected yet.", Tone.DIM)]]
        if context.hides_cause:
            return draw_status_commands(context, nodeid)
        is_indexed = self._fsyncs.sync(context.timeline)
        if not is_indexed:
            call_after_delay(self, INDEXING_DELAY_S, self.request_redraw)
        lines = [_draw_title(node, context.state), *_draw_problems(context, nodeid)]
        if node.is_powered_off:
            return lines
        return [
            *lines,
            *_draw_totem_state(node, context),
            *_draw_cpg_groups(context.state, nodeid),
            *_draw_quorum(node, context.state),
            *_draw_pmxcfs(node, context.state),
            *_draw_ha(node, context),
            *_draw_disk(node, context.now_ns),
            *self._draw_fsync_history(context, nodeid),
        ]

    def _draw_fsync_history(self, context: RenderContext, nodeid: int) -> list[Line]:
        """Draw a sparkline of a node's recent fsync durations."""
        if not self._fsyncs.has_scanned(context.position):
            return []  # The events that have been indexed so far might be outdated.
        events = islice(self._fsyncs.iter_back(context.timeline, context.position), LOOK_BACK_EVENTS)
        bodies = (event.body for event in events if event.node == nodeid)
        durations_ns = [body.took_ns for body in bodies if isinstance(body, ev.FsyncFinished)][:FSYNC_HISTORY_LENGTH]
        bars = "".join(_choose_sparkline_glyph(took_ns) for took_ns in reversed(durations_ns))
        return [_draw_field("fsync history", bars)] if bars else []


def _choose_sparkline_glyph(duration_ns: int) -> str:
    height = round(SPARKLINE_STEPS_PER_DECADE * math.log10(max(1, duration_ns) / SPARKLINE_MIN_NS))
    return SPARKLINE_GLYPHS[max(0, min(len(SPARKLINE_GLYPHS) - 1, height))]


def _draw_title(node: NodeSnapshot, state: ClusterState) -> Line:
    title: Line = [(f" {node.info.label} ", Tone.HEAD)]
    if node.info.letter:
        title.append((f"{node.info.name}, ", Tone.TEXT))
    if not state.is_from_logs:  # For logs, the ID can be a guess.
        title.append((f"node ID {node.info.nodeid}", Tone.TEXT))
    if state.is_simulated:
        title.append((f", {format_count(node.info.votes, 'vote')}", Tone.DIM))
    return title


def _draw_problems(context: RenderContext, nodeid: int) -> list[Line]:
    """Draw every notable state of a node's parts, with its duration and its timer."""
    now_ns = context.now_ns
    lines = []
    for span in context.state.spans.list_problems(now_ns):
        labels = list_labels(span, partial(format_nodes, context.state), now_ns)
        if span.node != nodeid or not labels:
            continue
        text = f"{'≈ ' if span.is_inferred else ''}{labels[0]}, for {format_countdown(span.get_duration_ns(now_ns))}"
        if left := format_time_left([span], now_ns):
            text += f" ({left} left)"
        tone = Tone.TEXT if span.row.severity is Severity.INFO else Tone.PROBLEM
        lines.append(_draw_field(load_table().parts[span.status.part].title, text, tone))
    return lines


def _draw_cpg_groups(state: ClusterState, nodeid: int) -> list[Line]:
    """Draw the members of each CPG group that a node is in, as node/PID pairs."""
    lines: list[Line] = []
    for (owner, group), members in sorted(state.files.joined_groups.items()):
        if owner == nodeid:
            label = "" if lines else "CPG groups"
            processes = " ".join(f"{format_node(state, member.nodeid)}/{member.pid}" for member in members)
            lines.append(_draw_field(label, f"{group}: {processes}"))
    return lines


def _draw_field(label: str, text: str, tone: Tone = Tone.TEXT) -> Line:
    return [(f" {label:<{LABEL_WIDTH}}", Tone.DIM), (text, tone)]


def _draw_timers(node: NodeSnapshot, context: RenderContext) -> list[Line]:
    """Draw a bar for each running timer. It fills up until the timer expires, as in the Cluster view."""
    from totemviz.model.state.queries.timers import list_running_timers  # noqa: PLC0415 - not needed for the first frame

    lines: list[Line] = []
    for timer in list_running_timers(node, context.state, context.timeline):
        has_expired = timer.deadline_ns < context.now_ns
        if has_expired and not find_stall(context.state.spans, node.info.nodeid, Part.COROSYNC):
            continue  # The timer fired and wasn't restarted. It stays due only if corosync is stalled.
        left_ns = max(0, timer.deadline_ns - context.now_ns)
        fraction_left = left_ns / timer.length_ns
        text = f" {format_countdown(left_ns)} left of {format_duration(timer.length_ns)}" if left_ns else " due"
        filled = round(max(0.0, 1 - fraction_left) * TIMER_BAR_WIDTH)
        is_urgent = fraction_left < URGENT_FRACTION and timer.name in CRITICAL_TIMERS
        line = _draw_field(timer.name, "█" * filled, Tone.PROBLEM if is_urgent else Tone.DIM)
        line.append(("░" * (TIMER_BAR_WIDTH - filled), Tone.FAINT))
        line.append((text, Tone.PROBLEM if is_urgent else Tone.TEXT))
        lines.append(line)
    return lines


def _draw_messages(node: NodeSnapshot, context: RenderContext) -> list[Line]:
    """Draw the node's aru (all received up to) and the highest sequence number in its membership."""
    nodeid = node.info.nodeid
    multicasts = context.state.multicasts
    if (received := multicasts.receive_states.get(nodeid)) is None:
        return []
    aru = multicasts.get_aru(nodeid, received.ring_id)
    seqs = [seq for ring_id, seq in multicasts.messages if ring_id == received.ring_id]
    newest = max([aru, *seqs])
    return [_draw_field("messages", f"aru {format_if_known(aru)}, highest seq on the ring {format_if_known(newest)}")]


def _draw_membership(node: NodeSnapshot, state: ClusterState) -> Line:
    name = "new membership" if node.state in (COMMIT, RECOVERY) else "membership"
    nodeids = node.ring_members
    ring_id = node.ring_id
    if node.state == GATHER:  # Until it commits, a node stays in its old membership, whose quorum still applies.
        name = "old membership"
        nodeids = node.members
        ring_id = node.members_ring_id
    if not nodeids:
        return _draw_field("membership", "none" if node.state in (DaemonState.DOWN, DaemonState.STARTING) else "?")
    is_ring_id_known = bool(ring_id and ring_id.seq)
    return _draw_field(name, f"{ring_id if is_ring_id_known else '?'} with {format_nodes(state, nodeids)}")


def _draw_state(node: NodeSnapshot, context: RenderContext) -> Line:
    text = format_node_state(node)
    if node.state_text and node.state != OPERATIONAL:
        text += f": {GATHER_REASONS.get(node.gather_reason, node.state_text)}"
    if node.is_inferred:
        text += " (inferred)"
    elif node.state and context.state.is_from_logs:
        text += " when last logged"
    elif node.state and context.state.is_simulated:  # A capture can begin later than the state.
        text += f", for {format_countdown(max(0, context.now_ns - node.state_since_ns))}"
    return _draw_field("state", text, STATE_TONES.get(node.state, Tone.TEXT))


def _draw_totem_state(node: NodeSnapshot, context: RenderContext) -> list[Line]:
    state = context.state
    lines = [_draw_state(node, context), _draw_membership(node, state)]
    if node.proc and node.state in FORMING_STATES:
        lines.append(_draw_field("proc set", format_nodes(state, sorted(node.proc))))
    if node.failed and node.state in FORMING_STATES:
        lines.append(_draw_field("fail set", format_nodes(state, node.failed), Tone.PROBLEM))
    if find_stall(state.spans, node.info.nodeid, Part.COROSYNC):
        lines.append(_draw_field("", "This node's membership and quorum status might be out of date.", Tone.DIM))
    if node.state == DaemonState.DOWN or state.is_from_logs:
        return lines
    lines += _draw_timers(node, context)
    lines.append(_draw_field("send queue", describe_queue(node)))
    return lines + _draw_messages(node, context)


def _draw_quorum(node: NodeSnapshot, state: ClusterState) -> list[Line]:
    if node.quorate is None:
        return [_draw_field("votes", "none without corosync" if node.state == DaemonState.DOWN else "?", Tone.DIM)]
    mark = (" ✓", Tone.SUCCESS) if node.quorate else (" ✖", Tone.PROBLEM)
    votes = _format_vote_sum(node, state) + format_votes(node)
    lines = [[*_draw_field("votes", votes or "?"), mark]]
    is_outdated = node.state == GATHER or node.quorum_ring_id != node.ring_id
    if is_outdated and node.votes != ev.UNKNOWN:
        lines.append(_draw_field("", "counted in the previous membership", Tone.DIM))
    return lines


def _format_vote_sum(node: NodeSnapshot, state: ClusterState) -> str:
    """Return a prefix such as `A 1 + B 1 = `, or "" if the members' votes don't add up to the node's count."""
    members = (state.nodes[nodeid] for nodeid in node.members if nodeid in state.nodes)
    votes = {member.info.label: member.info.votes for member in members}
    if node.qdevice_votes:
        votes["QDevice"] = node.qdevice_votes
    if len(votes) < 2 or sum(votes.values()) != node.votes:
        return ""
    return " + ".join(f"{name} {count}" for name, count in votes.items()) + " = "


def _draw_pmxcfs(node: NodeSnapshot, state: ClusterState) -> list[Line]:
    lines = []
    mode = format_pmxcfs_mode(node)
    is_synced_without_quorum = node.dcdb_mode == "SYNCED" and node.quorate is False
    if is_synced_without_quorum:
        mode += " within its partition"
    if mode and not find_stall(state.spans, node.info.nodeid, Part.PMXCFS):  # A stalled pmxcfs has an outdated mode.
        lines.append(_draw_field("pmxcfs mode", mode))
    versions = []
    if node.pmxcfs_alive and node.version != ev.UNKNOWN:
        versions.append(f"version {node.version}")
    if node.durable_version != ev.UNKNOWN:
        versions.append(f"durable up to version {node.durable_version}")
    if versions:
        lines.append(_draw_field("/etc/pve", ", ".join(versions)))
    return lines


def _draw_ha(node: NodeSnapshot, context: RenderContext) -> list[Line]:
    """Draw the state of the node's LRM (HA's local resource manager), and the offset of the clock that HA uses."""
    lines = []
    if text := node.lrm_state.replace("_", " "):
        if context.state.spans.get_state(node.info.nodeid, Part.LOCK) is State.OK:
            text += f", renewed its HA lock {format_time_ago(context.now_ns - node.ha_lock_renewed_ns)}"
        lines.append(_draw_field("LRM", text))
    if node.clock_ahead_ns:
        lines.append(_draw_field("wall clock", format_clock_skew(node.clock_ahead_ns), Tone.PROBLEM))
    return lines


def _draw_disk(node: NodeSnapshot, now_ns: int) -> list[Line]:
    """Draw the node's disk type, and the duration of the current or last fsync."""
    if not node.disk:
        return []
    lines = [_draw_field("disk type", node.disk)]
    if node.is_in_fsync:
        waits_ns = now_ns - node.fsync_since_ns
        tone = Tone.PROBLEM if waits_ns > SLOW_FSYNC_NS else Tone.TEXT
        lines.append(_draw_field("fsync", f"waiting for {format_countdown(waits_ns)}", tone))
    elif node.last_fsync_ns != ev.UNKNOWN:
        lines.append(_draw_field("fsync", f"the last call took {format_duration(node.last_fsync_ns)}"))
    return lines


def draw_status_commands(context: RenderContext, nodeid: int) -> list[Line]:
    """Return the styled lines that `ha-manager status` and `pvecm status` would print on a node at the cursor.

    If the node or its pmxcfs doesn't respond, the only line says so.
    """
    from totemviz.model.narration import status_commands  # noqa: PLC0415 - needed only in challenges

    node = context.state.nodes[nodeid]
    name = node.info.name
    if reason := status_commands.describe_missing_response(node, context.state.spans):
        return [[(f" {reason}", Tone.TEXT)]]
    tree = context.state.files.get_tree(nodeid)
    quorum_event_id = find_last_event(context.timeline, "quorum_changed", nodeid, context.position)
    quorum = context.timeline[quorum_event_id].body if quorum_event_id is not None else None
    began_ns = context.timeline.start.effective_epoch_ns
    now_s = (began_ns + context.now_ns + node.clock_ahead_ns) // SECOND
    assert isinstance(quorum, QuorumChanged | None)
    outputs = {
        "ha-manager status": "\n".join(status_commands.render_ha_manager_status(node, tree, now_s)),
        "pvecm status": status_commands.render_pvecm_status(node, quorum, tree, now_s),
    }
    lines: list[Line] = []
    for command, text in outputs.items():
        lines += [
            [(f" root@{name}:~# ", Tone.DIM), (command, Tone.HEAD)],
            *([(f" {line}", Tone.TEXT)] for line in text.splitlines()),
            [],
        ]
    return lines
