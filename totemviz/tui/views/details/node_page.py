"""The Node page of the Details view, which shows the selected node, the token holder, or the first node."""

from __future__ import annotations

import math

from totemviz.analysis.packet_causes import find_last_event
from totemviz.corosync.effects import QuorumChanged
from totemviz.narration.formatting import (
    DISK_FAULT_LABELS,
    GATHER_REASONS,
    format_clock_skew,
    format_count,
    format_duration,
    format_node,
    format_nodes,
    format_pmxcfs_mode,
    format_seconds,
    format_time_ago,
    format_votes,
)
from totemviz.state.cluster import ClusterState
from totemviz.state.facts import CLEAN_EXIT_REASONS
from totemviz.state.host_status import count_unapplied_changes, is_lock_renewal_failing
from totemviz.state.node import NodeSnapshot
from totemviz.state.rings import FORMING_STATES, list_possibly_gathering
from totemviz.state.stall_detection import find_process_stall
from totemviz.state.state_table import get_row
from totemviz.state.watchdog import WatchdogState, read_watchdog
from totemviz.totem.effects import TotemTimer
from totemviz.trace import events as ev
from totemviz.trace.events import Event
from totemviz.trace.status import Part
from totemviz.tui.delayed_call import call_after_delay
from totemviz.tui.drawing import node_glyphs
from totemviz.tui.drawing.context import RenderContext, choose_displayed_node
from totemviz.tui.drawing.palette import Tone
from totemviz.tui.drawing.text import Line
from totemviz.tui.views.details.events_page import FilteredEventIndex
from totemviz.tui.views.details.scrolling_page import TextPage
from totemviz.tui.widgets.canvas_widget import INDEXING_DELAY_S
from totemviz.units import MS, SECOND

LABEL_WIDTH = 17
TIMER_BAR_WIDTH = 14
SLOW_FSYNC_NS = 100 * MS
FSYNC_HISTORY_LENGTH = 40
SPARKLINE_GLYPHS = "▁▂▃▄▅▆▇█"
"""Bars for fsync durations from 100 µs to 1 s, with two steps for each power of ten."""
LOOK_BACK_EVENTS = 3_000
CRITICAL_TIMERS = (TotemTimer.TOKEN_LOSS, TotemTimer.CONSENSUS, TotemTimer.TOKEN_WARNING)
"""The timers whose expiry indicates a problem. The others expire routinely."""


class NodePage(TextPage):
    """The Node page, which shows the selected node's Totem state, timers, quorum, and disk.

    Without a selection, it shows the node that has the token. While the user has to diagnose an outage, it shows the
    output of `ha-manager status` and `pvecm status` instead. Assign to `render_context` to draw the page.
    """

    help_text = "The state, timers, quorum, and disk of the selected node."

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(id=id)
        self._fsyncs = FilteredEventIndex(lambda event: isinstance(event.body, ev.FsyncFinished))

    def list_lines(self, context: RenderContext, width: int) -> list[Line]:
        nodeid = choose_displayed_node(context.selected_node, context.state)
        node = context.state.nodes.get(nodeid)
        if node is None:
            return [[(" No nodes have been detected yet.", Tone.DIM)]]
        if context.hides_cause:
            return draw_status_commands(context, nodeid)
        if not self._fsyncs.sync(context.timeline):
            call_after_delay(self, INDEXING_DELAY_S, self.request_redraw)
        head: Line = [(f" {node_glyphs.get_node_letter(node)} ", Tone.HEAD)]
        if not context.state.is_from_logs:  # For logs, the ID can be a guess, and the votes are a default.
            head += [(f"{node.info.name}, " * bool(node.info.letter) + f"node ID {nodeid}", Tone.TEXT)]
            if context.state.is_simulated or node.info.is_configured:
                head += [(f", {format_count(node.info.votes, 'vote')}", Tone.DIM)]
        if node.is_powered_off:  # Nothing runs on it, so only the disk has a state.
            status = next(iter(get_row(context.state.spans.get_state(nodeid, Part.HOST)).labels), "offline")
            return [head, _draw_field("host", status, Tone.PROBLEM), _draw_disk(node, context.now_ns)[0]]
        return [
            head,
            *_draw_totem_state(node, context),
            *_draw_cpg_groups(context.state, nodeid),
            *_draw_quorum_and_pmxcfs(node, context),
            *_draw_disk(node, context.now_ns),
            *_draw_fsync_history(self._list_recent_fsyncs(context, nodeid)),
        ]

    def _list_recent_fsyncs(self, context: RenderContext, nodeid: int) -> list[Event]:
        """Return the node's recent `FsyncFinished` events, oldest first."""
        if not self._fsyncs.has_scanned(context.position):
            return []  # The events that have been indexed so far might be outdated.
        rows = range(self._fsyncs.find_row(context.position), -1, -1)
        events = (context.timeline[self._fsyncs.get_event_id(row)] for row in rows[:LOOK_BACK_EVENTS])
        return [event for event in events if event.node == nodeid][::-1]


def _draw_cpg_groups(state: ClusterState, nodeid: int) -> list[Line]:
    """Draw the members of each CPG group that a node is in, as node/PID pairs."""
    lines = [
        _draw_field("", f"{group}: " + " ".join(f"{format_node(state, each.nodeid)}/{each.pid}" for each in members))
        for (owner, group), members in sorted(state.files.joined_groups.items())
        if owner == nodeid
    ]
    return [[(f" {'CPG groups':<{LABEL_WIDTH}}", Tone.DIM), *lines[0][1:]], *lines[1:]] if lines else []


def _draw_fsync_history(fsyncs: list[Event]) -> list[Line]:
    """Draw a sparkline of recent fsync durations."""
    durations_ns = [event.body.took_ns for event in fsyncs if isinstance(event.body, ev.FsyncFinished)]
    heights = (round(2 * math.log10(max(1, took_ns) / (MS / 10))) for took_ns in durations_ns[-FSYNC_HISTORY_LENGTH:])
    bars = "".join(SPARKLINE_GLYPHS[max(0, min(7, height))] for height in heights)
    return [_draw_field("fsync history", bars)] if bars else []


def _format_if_known(value: int) -> str:
    return str(value) if value >= 0 else "?"


def _format_running_time(duration_ns: int) -> str:
    """Format an age or a countdown. From 10 s on, it is rounded down to whole seconds, as in the Cluster view."""
    return format_seconds(duration_ns) if 10 * SECOND <= duration_ns < 1000 * SECOND else format_duration(duration_ns)


def _draw_field(label: str, text: str, tone: Tone = Tone.TEXT) -> Line:
    return [(f" {label:<{LABEL_WIDTH}}", Tone.DIM), (text, tone)]


def _draw_timers(node: NodeSnapshot, context: RenderContext) -> list[Line]:
    """Draw a bar for each running timer. It fills up until the timer expires, as in the Cluster view."""
    from totemviz.state.timers import list_running_timers  # noqa: PLC0415 - not needed for the first frame

    lines: list[Line] = []
    for timer in list_running_timers(node, context.state, context.timeline):
        if timer.deadline_ns < context.now_ns and "corosync" not in node.waits:
            continue  # The timer has expired and wasn't restarted.
        left_ns = max(0, timer.deadline_ns - context.now_ns)
        fraction = left_ns / timer.length_ns
        text = f" {_format_running_time(left_ns)} left of {format_duration(timer.length_ns)}" if left_ns else " due"
        filled = round(max(0.0, 1 - fraction) * TIMER_BAR_WIDTH)
        urgent = fraction < 0.25 and timer.name in CRITICAL_TIMERS
        lines.append(
            [
                *_draw_field(timer.name, ""),
                ("█" * filled, Tone.PROBLEM if urgent else Tone.DIM),
                ("░" * (TIMER_BAR_WIDTH - filled), Tone.FAINT),
                (text, Tone.PROBLEM if urgent else Tone.TEXT),
            ]
        )
    return lines


def _draw_messages(node: NodeSnapshot, context: RenderContext) -> list[Line]:
    """Draw the node's aru and the highest sequence number in its membership."""
    nodeid = node.info.nodeid
    multicasts = context.state.multicasts
    if (received := multicasts.receive_states.get(nodeid)) is None:
        return []
    aru = multicasts.get_aru(nodeid, received.ring_id)
    newest = max((aru, *(seq for ring_id, seq in multicasts.messages if ring_id == received.ring_id)))
    return [_draw_field("messages", f"aru {_format_if_known(aru)}, highest seq on the ring {_format_if_known(newest)}")]


def _draw_membership(node: NodeSnapshot, context: RenderContext) -> Line:
    # Until it commits, a node stays in its old membership, whose quorum still applies.
    name, nodeids = ("old membership", node.members) if node.state == "GATHER" else ("membership", node.ring_members)
    name = "new membership" if node.state in ("COMMIT", "RECOVERY") else name
    if not nodeids:
        return _draw_field("membership", "?" if context.is_recording and node.state in ("", "SILENT") else "none")
    ring_id = node.members_ring_id if node.state == "GATHER" else node.ring_id
    members = "unknown members" if node.are_members_assumed else format_nodes(context.state, nodeids)
    return _draw_field(name, f"{ring_id if ring_id is not None and ring_id.seq else '?'} with {members}")


def _draw_totem_state(node: NodeSnapshot, context: RenderContext) -> list[Line]:
    state, now_ns = context.state, context.now_ns
    if node.is_booting or (state.is_simulated and not node.state):
        return [_draw_field("state", "down: corosync hasn't started yet", Tone.DIM)]
    state_name, tone = node_glyphs.draw_state_name(node)
    text = "stopped" if node.state_text in CLEAN_EXIT_REASONS else node.state_text
    reason = f": {GATHER_REASONS.get(text, text)}" if text and node.state != "OPERATIONAL" else ""
    if reason and not node.state:
        state_name, reason = GATHER_REASONS.get(text, text), ""
    since = f", for {_format_running_time(max(0, now_ns - node.state_since_ns))}"
    is_inherited = node.state == "OPERATIONAL" and node.is_ring_inherited
    if state.is_from_logs or node.is_inferred or is_inherited or not node.state:  # It might have begun earlier.
        since = " (inferred)" if node.state and node.is_inferred else ""
    if state.is_from_logs and node.state == "OPERATIONAL" and not node.is_inferred:
        since = " when last logged"
    if node.info.nodeid in list_possibly_gathering(state, now_ns):
        state_name, since = "operational or gather (only a debug log shows which)", ""
    lines = [_draw_field("state", state_name + reason + since, tone), _draw_membership(node, context)]
    if node.proc and node.state in FORMING_STATES:
        lines.append(_draw_field("proc set", format_nodes(state, sorted(node.proc))))
    if node.failed and node.state in FORMING_STATES:
        lines.append(_draw_field("fail set", format_nodes(state, node.failed), Tone.PROBLEM))
    for wait in dict.fromkeys(node.waits.values()):
        blocked = " and ".join(process for process, own in node.waits.items() if own == wait)
        since = _format_running_time(now_ns - wait.since_ns)
        lines.append(_draw_field("blocked", f"{blocked} for {since}: {wait.reason}", Tone.PROBLEM))
    if node.is_blocked and node.queued_packets:
        lines.append(_draw_field("", f"{format_count(node.queued_packets, 'packet')} queued", Tone.PROBLEM))
    if find_process_stall(node, "corosync", now_ns):
        lines.append(_draw_field("", "This node's membership and quorum status might be out of date.", Tone.DIM))
    if node.state == "DOWN" or state.is_from_logs:
        return lines
    lines += _draw_timers(node, context)
    lines.append(_draw_field("send queue", f"{_format_if_known(node.queue)} waiting"))
    return lines + _draw_messages(node, context)


def _describe_backlog(context: RenderContext, node: NodeSnapshot) -> str:
    """Return how a stalled or inquorate pmxcfs can lag behind the cluster, or "" if its mode says enough."""
    if node.quorate is False and node.dcdb_mode == "SYNCED" and "pmxcfs" not in node.waits:
        return "synced within its partition"
    count = count_unapplied_changes(context.state, node) if find_process_stall(node, "pmxcfs", context.now_ns) else 0
    return f"{format_count(count, 'change')} behind" if count else ""


def _draw_quorum_and_pmxcfs(node: NodeSnapshot, context: RenderContext) -> list[Line]:
    is_gone = node.pmxcfs_exit or (context.state.is_simulated and not node.pmxcfs_alive)
    if not node.is_quorum_known:
        unknown = "?" if context.is_recording else "unknown"
        is_down = node.state == "DOWN" or (context.state.is_simulated and not node.state)
        lines = [_draw_field("quorum", "none without corosync" if is_down else unknown, Tone.DIM)]
    else:
        lacking = " ✖ /etc/pve is read-only" if context.state.has_pmxcfs and not is_gone else " ✖"
        status = (" ✓", Tone.SUCCESS) if node.quorate else (lacking, Tone.PROBLEM)
        members = [context.state.nodes[nodeid] for nodeid in node.members if nodeid in context.state.nodes]
        parts = [(node_glyphs.get_node_letter(member), member.info.votes) for member in members]
        parts += [("QDevice", node.qdevice_votes)] if node.qdevice_votes else []
        is_sum = len(parts) > 1 and sum(count for _, count in parts) == node.votes
        summed = f"{' + '.join(f'{name} {count}' for name, count in parts)} = " if is_sum else ""
        lines = [[*_draw_field("quorum", f"{summed}{format_votes(node)}"), status]]
        if not context.is_recording and (node.state == "GATHER" or node.quorum_ring_id != node.ring_id):
            lines.append(_draw_field("", "counted in the previous membership", Tone.DIM))
    mode = format_pmxcfs_mode(node) or ("running" if node.pmxcfs_alive else "?" if context.is_recording else "down")
    is_down = not (node.dcdb_mode or node.pmxcfs_alive or context.is_recording)
    is_problem = is_down or node.dcdb_mode in ("ERROR", "LEAVE", "LEFT", "DISCONNECTED")
    mode = _describe_backlog(context, node) or mode
    lines.append(_draw_field("pmxcfs", mode, Tone.PROBLEM if is_problem else Tone.TEXT))
    durable = f", durable up to version {node.durable_version}" if node.durable_version >= 0 else ""
    files = "unavailable" if is_gone else f"version {_format_if_known(node.version)}"
    lines.append(_draw_field("/etc/pve", files + durable))
    if node.lrm_state:
        lines.append(_draw_ha_status(node, context.now_ns))
    if node.clock_ahead_ns:
        lines.append(_draw_field("wall clock", format_clock_skew(node.clock_ahead_ns), Tone.PROBLEM))
    return lines


def _draw_ha_status(node: NodeSnapshot, now_ns: int) -> Line:
    """Draw the state of the node's LRM and the time left on its watchdog."""
    text = node.lrm_state.replace("_", " ")
    if node.ha_lock == "held" and node.ha_lock_renewed_ns >= 0:
        text += f", renewed its HA lock {format_time_ago(now_ns - node.ha_lock_renewed_ns)}"
    elif is_lock_renewal_failing(node):
        text += ", failed to renew its HA lock"
    watchdog = read_watchdog(node, now_ns)
    if watchdog.state is WatchdogState.BROKEN:
        text += ", watchdog broken"
    if watchdog.is_counting_down:
        text += f", watchdog counting down ({format_seconds(watchdog.get_left_ns(now_ns))} until the reset)"
    return _draw_field("LRM", text, Tone.PROBLEM if watchdog.is_counting_down else Tone.TEXT)


def _draw_disk(node: NodeSnapshot, now_ns: int) -> list[Line]:
    """Draw the node's disk type, any disk fault, and the duration of the current or last fsync."""
    if not node.disk:
        return [_draw_field("disk", "?", Tone.DIM)]
    fault = DISK_FAULT_LABELS.get(node.disk_fault, node.disk_fault)
    if node.stalled_until_ns > now_ns and node.disk_fault != "stuck":
        fault = f"stalled for another {format_duration(node.stalled_until_ns - now_ns)}"
    if node.loaded_until_ns > now_ns:
        fault = fault or f"under heavy load for another {format_duration(node.loaded_until_ns - now_ns)}"
    lines = [_draw_field("disk", f"{node.disk}, {fault}" if fault else node.disk, Tone.PROBLEM if fault else Tone.TEXT)]
    if node.fsync_since_ns >= 0:
        waits_ns = now_ns - node.fsync_since_ns
        lines.append(
            _draw_field(
                "fsync",
                f"waiting for {_format_running_time(waits_ns)}",
                Tone.PROBLEM if waits_ns > SLOW_FSYNC_NS else Tone.TEXT,
            )
        )
    elif node.last_fsync_ns >= 0:
        lines.append(_draw_field("fsync", f"the last call took {format_duration(node.last_fsync_ns)}"))
    return lines


def draw_status_commands(context: RenderContext, nodeid: int) -> list[Line]:
    """Return the styled lines that `ha-manager status` and `pvecm status` would print on a node at the cursor.

    If the node or its pmxcfs doesn't respond, the only line says so.
    """
    from totemviz.narration import status_commands  # noqa: PLC0415 - needed only in challenges

    node = context.state.nodes[nodeid]
    name = node.info.name
    if reason := status_commands.describe_missing_response(node, context.now_ns):
        return [[(f" {reason}", Tone.TEXT)]]
    tree = context.state.files.get_tree(nodeid)
    last = find_last_event(context.timeline, "quorum_changed", nodeid, context.position)
    quorum = context.timeline[last].body if last is not None else None
    began_ns = context.state.run.effective_epoch_ns if context.state.run is not None else 0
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
