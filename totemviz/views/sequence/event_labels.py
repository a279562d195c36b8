"""The labels for node events that get a row in the sequence diagram, such as a timeout or an fsync.

A label is a `Span`, which pairs text with a color. The `≈` symbol marks an event that is inferred from a recording.
"""

from collections.abc import Callable
from posixpath import basename
from typing import Any

from totemviz.events import events as ev
from totemviz.events.events import Event
from totemviz.events.status import Part, State
from totemviz.formatting import format_duration
from totemviz.model.narration.event_text import describe_intervention
from totemviz.model.narration.formatting import format_node
from totemviz.model.narration.status_text import mark_too_late
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.stalls import find_stall
from totemviz.protocols.corosync import effects as corosync
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.protocols.pmxcfs.linux_errno import strerror
from totemviz.protocols.totem import effects as totem
from totemviz.units import MS
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import Span

SLOW_FSYNC_NS = 20 * MS


def label_event(state: ClusterState, event: Event) -> Span | None:
    """Return the text and the color for an event, or None if it gets no row. `state` already includes the event."""
    body_type = type(event.body)
    if body_type in _LABELS:
        return _LABELS[body_type](event.body)
    if body_type in _STATEFUL_LABELS:
        return _STATEFUL_LABELS[body_type](state, event)
    return None


def is_node_stalled(state: ClusterState, nodeid: int) -> bool:
    """Return whether corosync or pmxcfs on a node is stalled."""
    return find_stall(state.spans, nodeid, Part.COROSYNC, Part.PMXCFS) is not None


def _name_processes(processes: tuple[str, ...]) -> str:
    """Name the blocked processes. It matters which they are, because a blocked pmxcfs doesn't stop the token."""
    return " and ".join(processes) if len(processes) <= 2 else f"{len(processes)} processes"


def _label_wait(state: ClusterState, event: ev.Event) -> Span | None:
    """Label the start of a wait, which is an `FsyncStarted` or a `ProcessBlocked` event, or the end of a slow fsync.

    Only the longer fsyncs have both start events. To make them all look alike, their `ProcessBlocked` gets no label.
    """
    body: Any = event.body
    node = state.nodes[event.node]
    is_disk_hung = state.spans.get_state(event.node, Part.DISK) in (State.DISK_HUNG, State.DISK_STALLED)
    tone = Tone.PROBLEM if is_disk_hung or is_node_stalled(state, event.node) else Tone.TEXT
    if isinstance(body, ev.FsyncFinished):
        return (f"fsync took {format_duration(body.took_ns)}", tone) if body.took_ns > SLOW_FSYNC_NS else None
    if isinstance(body, ev.FsyncStarted):
        waiting = "corosync and pmxcfs wait" if state.is_article_model else f"{body.process} waits"
        return f"{waiting} for fsync of {body.file}", tone
    text = f"{_name_processes(body.processes)} blocked: {body.reason}"
    if not body.disk:
        return text, Tone.PROBLEM
    has_fsync_label = node.fsync_since_ns == event.time_ns
    return None if has_fsync_label else (text, tone)


def _label_pmxcfs_mode(state: ClusterState, event: ev.Event) -> Span | None:
    body: Any = event.body
    is_about_files = body.machine == "dcdb"
    if not is_about_files or body.mode not in ("SYNCED", "ERROR"):
        return None
    is_alone = body.mode == "SYNCED" and state.is_simulated and len(state.nodes[event.node].members) == 1
    text = "pmxcfs has no peers" if is_alone else f"pmxcfs {body.mode.lower()}"
    return text, Tone.DIM


def _label_silence(state: ClusterState, event: ev.Event) -> Span | None:
    body: Any = event.body
    if body.state is not State.SILENT:
        return None
    return _mark_inferred(state, "stops responding"), Tone.PROBLEM


def _mark_inferred(state: ClusterState, text: str) -> str:
    """Add the `≈` symbol, except in a log replay, where `RowBuilder` adds it to every inferred event."""
    return text if state.is_from_logs else f"≈ {text}"


def _label_finished_write(body: ev.WriteFinished) -> Span | None:
    if not body.is_requested:  # The HA services write constantly.
        return None
    if body.result is None:
        return "✕ the write is aborted", Tone.PROBLEM
    if body.result < 0:
        return f"✕ write fails: {strerror(body.result)}", Tone.PROBLEM
    return f"✓ OK after {format_duration(body.took_ns)}", Tone.SUCCESS


def _label_node_change(state: ClusterState, event: ev.Event) -> Span | None:
    """Label a membership, a change of quorum, or a fault."""
    match event.body:
        case totem.MembershipInstalled(ring_id=ring_id) if not ring_id.seq:  # A log can merely list the members.
            return "membership", Tone.HEAD
        case totem.MembershipInstalled(ring_id=ring_id, is_preexisting=True):
            return f"in membership {ring_id}", Tone.HEAD
        case totem.MembershipInstalled(ring_id=ring_id, members=members):
            text = f"new membership {ring_id}"
            tone = Tone.HEAD
            if len(members) > 1:  # The packets show when the membership forms, so it isn't marked as inferred.
                return text, tone
        case corosync.QuorumChanged(quorate=True) if state.spans.list_pending_resets([event.node], event.time_ns):
            text, tone = mark_too_late("quorate"), Tone.TEXT
        case corosync.QuorumChanged(quorate=quorate):
            text, tone = ("quorate", Tone.SUCCESS) if quorate else ("no quorum", Tone.PROBLEM)
        case body if type(body) in _HOST_LABELS:
            text, tone = _HOST_LABELS[type(body)]
        case ev.HostLinkChanged(host=host, link=link, change="up" | "down" as change) if state.is_from_logs:
            text = f"link {link} to {format_node(state, host)} {change}"
            tone = Tone.TEXT if change == "up" else Tone.PROBLEM
        case _:
            return None
    if event.inferred:
        text = _mark_inferred(state, text)
    return text, tone


def _label_action(state: ClusterState, event: Event) -> Span | None:
    assert isinstance(event.body, ev.Intervened)
    if event.body.action.startswith("write"):  # The write gets its own row when it starts.
        return None
    return f"▲ {describe_intervention(event, state)}", Tone.HEAD


_HOST_LABELS: dict[type, Span] = {
    ev.NodeFenced: ("fenced", Tone.PROBLEM),
    ev.NodePoweredOff: ("offline", Tone.PROBLEM),
    ev.NodeBooted: ("boots", Tone.TEXT),
}
_FAULT_TYPES = *_HOST_LABELS, ev.HostLinkChanged
_STATEFUL_LABELS: dict[type, Callable[[ClusterState, Event], Span | None]] = {
    **dict.fromkeys((totem.MembershipInstalled, corosync.QuorumChanged, *_FAULT_TYPES), _label_node_change),
    **dict.fromkeys((ev.FsyncStarted, ev.FsyncFinished, ev.ProcessBlocked), _label_wait),
    ev.Intervened: _label_action,
    ev.Status: _label_silence,
    pmxcfs.DfsmModeChanged: _label_pmxcfs_mode,
}
_LABELS: dict[type, Callable[[Any], Span | None]] = {
    ev.ToolAnswered: lambda body: (f"✕ {body.command} fails", Tone.PROBLEM) if body.reason else None,
    ev.ProcessStarted: lambda body: (f"{body.process} starts", Tone.TEXT),
    ev.ProcessKilled: lambda body: (f"{body.process} stops abruptly", Tone.PROBLEM),
    ev.ProcessResumed: lambda body: (
        (f"{_name_processes(body.processes)} resumed after {format_duration(body.blocked_ns)}", Tone.TEXT)
        if body.blocked_ns > SLOW_FSYNC_NS
        else None
    ),
    ev.TimerExpired: lambda body: (
        (f"{body.timer} timeout", Tone.PROBLEM) if body.timer in ("token loss", "consensus") else None
    ),
    ev.QdeviceVoted: lambda body: (
        ("has the QDevice's vote", Tone.SUCCESS) if body.votes else (f"QDevice: {body.vote}", Tone.PROBLEM)
    ),
    ev.WriteStarted: lambda body: (
        (f"client {'writes' if body.size else 'changes'} {basename(body.path)}", Tone.DATA)
        if body.is_requested
        else None
    ),
    ev.WriteFinished: _label_finished_write,
    corosync.DaemonExited: lambda body: ("corosync exits", Tone.PROBLEM),
}
"""The label of each type of event that can get a row. A function returns None for an event that gets none."""
