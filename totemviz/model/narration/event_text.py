"""The description, style, and importance of each type of event.

Most descriptions are templates in `event_text.toml`. The more complex ones are functions in this module.
A *milestone* is an event that stays visible when a chain of causes is shortened.
`describe_event` explains a single event, whereas `totemviz.model.headlines.situation` explains the whole cluster.

The descriptions follow the source code rather than popular articles. For example, aru means that every corosync has
received a message into memory, not that it is delivered or on disk. A lost token doesn't show which node failed, and a
writer waits only for its own node.
"""

from collections.abc import Callable
from functools import partial
from posixpath import basename
from typing import Any, Literal, NamedTuple

from totemviz.events import events as ev
from totemviz.events.actions import describe_action
from totemviz.events.labels import PACKET_LABELS
from totemviz.events.message_contents import Purpose, has_purpose, read_cpg_content
from totemviz.events.multicast_dissector import (
    PVE_PATH_PREFIX,
    FileChange,
    decode_if_valid,
    extract_file_change,
    extract_recovered_message,
)
from totemviz.events.state_table import get_row, load_table
from totemviz.events.status import Part, Status
from totemviz.events.timeline import Timeline
from totemviz.events.wordings import fill
from totemviz.formatting import format_count, format_duration, join_with_and, pluralize
from totemviz.model.narration import formatting
from totemviz.model.narration.message_text import describe_message
from totemviz.model.narration.templates import ENGINE, load_templates
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.model.state.records.token import is_duplicate_token
from totemviz.protocols.corosync import effects as corosync
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.protocols.pmxcfs.wire import DcdbMessageType
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.config import ProtocolRule
from totemviz.protocols.totem.states import OPERATIONAL

MILESTONE_TIMERS = ("token loss", "consensus", "token warning", "token retransmit")


type ToneName = Literal["text", "dim", "head", "problem", "data", "membership"]


class EventStyle(NamedTuple):
    """How an event is drawn in the event list.

    Attributes:
        tone: The color of the event's text, as a value of `totemviz.views.drawing.palette.Tone`.
        is_token: Whether the event is about the token, in which case the name of its node has the token's color.
    """

    tone: ToneName = "text"
    is_token: bool = False


def describe_event(event: ev.Event, state: ClusterState, timeline: Timeline | None = None) -> str:
    """Return a one-line description of an event, such as `B has quorum`, without a final period.

    If a recording only implies the event, the description ends with `(inferred)`.

    Args:
        event: The event to describe.
        state: The cluster state, which supplies the node labels. Details that can change, such as a timeout, are given
            only if it is the state just after the event.
        timeline: The event's timeline, which is needed to say what a received or lost message was for, and
            whether a received token is a duplicate.
    """
    node = formatting.format_node(state, event.node)
    if describe := _DESCRIBERS.get(type(event.body)):
        text = describe(event.body, node, state)
    else:
        text = ENGINE.describe(
            _get_template_entry(event)["template"],
            event.body,
            cluster=state,
            node=node,
            packet=_name_packet(event.body, state, timeline),
            is_current=_get_node_after_event(event.body, state) is not None,
            is_inferred=event.inferred,
            is_duplicate=timeline is not None and _brings_duplicate_token(event, timeline),
        )
    return f"{text} (inferred)" if event.inferred else text


def _brings_duplicate_token(arrival: ev.Event, timeline: Timeline) -> bool:
    """Return whether a node ignores the packet that it has just received, because it is a duplicate token."""
    if not isinstance(arrival.body, ev.DatagramReceived):
        return False
    reaction_id = arrival.id + 1
    return reaction_id < len(timeline) and is_duplicate_token(timeline[reaction_id].body)


def _get_node_after_event(body: ev.Body, state: ClusterState) -> NodeSnapshot | None:
    """Return the node on which an event happened, or None unless `state` is the state just after that event."""
    event = state.last_event
    return state.nodes.get(event.node) if event is not None and event.body is body else None


def _name_packet(body: ev.Body, state: ClusterState, timeline: Timeline | None) -> str:
    """Return a noun phrase for the packet that an event received, lost, or queued, or "" for any other event."""
    if not isinstance(body, ev.DatagramReceived | ev.DatagramDropped | ev.DatagramQueued):
        return ""
    if body.kind == "mcast" and timeline is not None and body.sent in range(len(timeline)):
        sent = timeline[body.sent].body
        if isinstance(sent, ev.DatagramSent):
            return describe_message(state.deliveries.read_packet(sent.data))
    return _name_packet_type(body.kind)


def _name_packet_type(kind: str) -> str:
    return PACKET_LABELS.get(kind, f"a packet of type {kind}")


def describe_intervention(event: ev.Event, state: ClusterState) -> str:
    """Return a one-line description of an action of the user or the scenario, such as an injected fault.

    Unlike `describe_event`, this omits the prefix "you:" or "scenario:". `state` supplies the node labels.
    """
    assert isinstance(event.body, ev.Intervened)
    return describe_action(event.body, partial(formatting.format_nodes, state))


def is_milestone(event: ev.Event) -> bool:
    """Return whether an event is important enough to stay visible when a chain of causes is shortened."""
    if test := _MILESTONE_TESTS.get(type(event.body)):
        return test(event.body)
    return bool(_get_template_entry(event).get("milestone"))


def get_event_style(event: ev.Event) -> EventStyle:
    """Return the style in which the event list draws an event."""
    if choose_tone := _TONE_CHOICES.get(type(event.body)):
        return EventStyle(choose_tone(event.body))
    entry = _get_template_entry(event)
    return EventStyle(entry.get("style", "text"), entry.get("is_token", False))


def _get_template_entry(event: ev.Event) -> dict[str, Any]:
    return load_templates().get(ev.get_event_kind(event.body), {})


def _describe_status(body: Status, node: str, state: ClusterState) -> str:
    subject = body.name or load_table().parts[body.part].title
    if body.part is Part.GUEST:
        subject = formatting.format_guest(subject)
    if not _is_whole_cluster(node, state):
        subject += f" on {node}"
    labels = (fill(label, {}) for label in get_row(body.state).labels)  # A label that needs a value becomes "".
    label = next(filter(None, labels), body.state.replace("_", " "))
    return f"status of {subject}: {label}"


def _is_whole_cluster(node: str, state: ClusterState) -> bool:
    """Return whether `node` is the label for an event that doesn't belong to any node."""
    return node == formatting.format_node(state, ev.WORLD)


def _describe_timeouts_changed(body: ev.TimeoutsChanged, node: str, state: ClusterState) -> str:
    if not body.timeouts_ms:
        return "the timeouts are no longer known, because a reload can change them"
    where = "all nodes" if _is_whole_cluster(node, state) else node
    values = f"token {body.timeouts_ms.get('token', 0)} ms, consensus {body.timeouts_ms.get('consensus', 0)} ms"
    return f"the timeouts on {where} are now {values}"


def _describe_intervened(body: ev.Intervened, _node: str, state: ClusterState) -> str:
    text = describe_action(body, partial(formatting.format_nodes, state))
    if not state.is_simulated:
        return text
    return f"scenario: {text}" if body.is_scripted else f"you: {text}"


def _describe_datagram_sent(body: ev.DatagramSent, node: str, state: ClusterState) -> str:
    target = formatting.format_node(state, body.target)
    packet = decode_if_valid(body.data)
    if isinstance(packet, wire.Join) and packet.is_leave:
        return f"{node} sends a leave message to {target}"
    if body.kind != "mcast":
        return f"{node} sends {_name_packet_type(body.kind)} to {target}"
    return _describe_multicast_sent(body.data, node, target, state)


def _describe_multicast_sent(data: bytes, node: str, target: str, state: ClusterState) -> str:
    contents = state.deliveries.read_packet(data)
    if (recovered := extract_recovered_message(data)) is not None:
        resent = f"{node} resends message {recovered.seq} of the old membership {recovered.ring_id} to {target}"
        return f"{resent}: {describe_message(contents)}"
    if has_purpose(contents, Purpose.FILE_CHANGE) and (change := extract_file_change(data)):
        return f"{node} sends a change to {target}: {_describe_file_change(change)}"
    # The update without a path is for the root entry, which holds only the version.
    if updates := [content.path or "the version" for content in contents if content.purpose is Purpose.SYNC_UPDATE]:
        count = format_count(len(updates), "update")
        return f"{node} is the leader, and sends {count} to {target}: {join_with_and(updates)}"
    if versions := [content.version for content in contents if content.version != ev.UNKNOWN]:
        return f"{node} sends the index of its /etc/pve to {target}: version {versions[0]}"
    return f"{node} sends {describe_message(contents)} to {target}"


def _describe_file_change(change: FileChange) -> str:
    path = f"{PVE_PATH_PREFIX}{change.path}"
    match change.operation:
        case DcdbMessageType.WRITE if change.size:
            return f"write {format_count(change.size, 'byte')} to {path}"
        case DcdbMessageType.WRITE:
            return f"truncate {path}"
        case DcdbMessageType.RENAME:
            directory, _, _ = change.path.rpartition("/")
            target_directory, _, _ = change.target.rpartition("/")
            if target_directory == directory:
                return f"rename {path} to {change.target.removeprefix(f'{directory}/')}"
            return f"rename {path} to {PVE_PATH_PREFIX}{change.target}"
        case DcdbMessageType.MTIME:
            return f"update the modification time of {path}"
        case DcdbMessageType.MKDIR:
            return f"create the directory {path}"
    return f"{change.operation.name.lower()} {path}"


def _describe_write_finished(body: ev.WriteFinished, node: str, state: ClusterState) -> str:
    write = state.writes.get(body.write)
    unnamed = "a write" if body.is_requested else "a lock request or background write"
    name = f"the write to {basename(write.path)}" if write else unnamed
    if body.result is None:
        took = format_duration(body.took_ns)
        return f"{name} on {node} is aborted after {took}, because the host went down"
    if body.result < 0:
        after = f" after {format_duration(body.took_ns)}" if body.took_ns else ""
        failed = f"{name} on {node} fails with {formatting.format_errno(body.result)}{after}"
        return failed + _explain_write_error(body, node, state)
    return f"{name} on {node} returns to the client after {format_duration(body.took_ns)}"


def _explain_write_error(body: ev.WriteFinished, node: str, state: ClusterState) -> str:
    """Return a suffix that explains why a write to /etc/pve has failed, or "" if `state` doesn't show that."""
    writer = _get_node_after_event(body, state)
    is_known_inquorate = writer is not None and writer.quorate is False
    if body.result == -Errno.EACCES and is_known_inquorate:
        return f", because {node} has no quorum and /etc/pve is read-only"
    if body.result in (-Errno.ENOTCONN, -Errno.ECONNABORTED):
        return ", because pmxcfs isn't running"
    return ""


def _describe_retransmit_checked(body: totem.RetransmitChecked, node: str, state: ClusterState) -> str:
    if state.is_from_logs:  # The line shows the list on the incoming token, which usually comes from an earlier node.
        return f"{node} logs the token's retransmit list"
    parts = []
    if body.resent:
        parts.append(f"resends {pluralize(body.resent, 'message', 'messages')} {formatting.format_seqs(body.resent)}")
    if body.requested:
        parts.append(f"adds {formatting.format_seqs(body.requested)} to the retransmit list")
    if body.missing:
        seqs = formatting.format_seqs(seq for seq, _ in body.missing)
        visits = max(count for _, count in body.missing)
        progress = f" (visit {visits} of {formatting.get_miss_count(state)} before it requests a retransmit)"
        will_request = visits != ev.UNKNOWN and ProtocolRule.RETRANSMIT_LIST not in state.missing_rules
        parts.append(f"is missing {seqs}{progress if will_request else ''}")
    return f"{node} {' and '.join(parts) or 'finds no retransmit request to answer'}"


def _describe_membership_installed(body: totem.MembershipInstalled, node: str, state: ClusterState) -> str:
    if body.is_preexisting:
        return f"{node} is already in membership {body.ring_id} with {formatting.format_nodes(state, body.members)}"
    is_ring_known = body.ring_id.seq != 0
    text = f"{node} installs membership {body.ring_id}" if is_ring_known else f"{node} installs a membership"
    joined = set(body.joined)
    if len(body.members) == 1:
        text += " alone"
        joined.clear()
    elif body.members:
        text += f" with {formatting.format_nodes(state, body.members)}"
    gone = set(body.left).difference(body.members, body.joined)
    groups = {
        "joined": joined,
        "left": gone.difference(body.unannounced),
        "dropped out": gone.intersection(body.unannounced),
    }
    changes = [f"{formatting.format_nodes(state, sorted(group))} {verb}" for verb, group in groups.items() if group]
    return f"{text} ({', '.join(changes)})" if changes else text


def _describe_cpg_confchg(body: corosync.CpgConfchg, node: str, state: ClusterState) -> str:
    changes = [
        f"{formatting.format_nodes(state, [member.nodeid for member in group])} {verb}"
        for group, verb in ((body.joined, "joined"), (body.left, "left"))
        if group
    ]
    return f"{node} reports the members of the CPG group {body.group}: {', '.join(changes) or 'unchanged'}"


def _describe_cpg_delivered(body: corosync.CpgDelivered, node: str, state: ClusterState) -> str:
    content = describe_message([read_cpg_content(body.group, body.payload)])
    sender = formatting.format_node(state, body.nodeid)
    return f"{node} delivers {content} from {sender} to group {body.group} (seq {body.seq})"


def _describe_quorum_changed(body: corosync.QuorumChanged, node: str, state: ClusterState) -> str:
    counted = f" ({formatting.format_votes(body)})" if body.votes != ev.UNKNOWN else ""
    return f"{node} has quorum{counted}" if body.quorate else f"{node} has no quorum{counted}"


def _describe_change_applied(body: pmxcfs.ChangeApplied, node: str, state: ClusterState) -> str:
    change = f"{body.operation} {body.path} from {formatting.format_node(state, body.nodeid)}"
    if body.result < 0:
        return f"{node} rejects {change}: {formatting.format_errno(body.result)}"
    if body.entry is None and not body.gone:
        return f"{node} applies {change}, which leaves /etc/pve unchanged"
    return f"{node} applies {change}, which brings /etc/pve to version {body.version}"


def _describe_lock_expired(body: pmxcfs.LockExpired, node: str, state: ClusterState) -> str:
    if body.agent_host:
        lock = f"{formatting.format_host(state, body.agent_host)}'s HA lock"
    elif body.lock_name == "ha_manager_lock":
        lock = "the HA master's lock"
    else:
        lock = f"the lock {body.path}"
    return f"{node} finds that {lock} has expired"


_DESCRIBERS: dict[type, Callable[[Any, str, ClusterState], str]] = {
    ev.Intervened: _describe_intervened,
    Status: _describe_status,
    ev.TimeoutsChanged: _describe_timeouts_changed,
    ev.DatagramSent: _describe_datagram_sent,
    ev.WriteFinished: _describe_write_finished,
    totem.RetransmitChecked: _describe_retransmit_checked,
    totem.MembershipInstalled: _describe_membership_installed,
    corosync.CpgConfchg: _describe_cpg_confchg,
    corosync.CpgDelivered: _describe_cpg_delivered,
    corosync.QuorumChanged: _describe_quorum_changed,
    pmxcfs.ChangeApplied: _describe_change_applied,
    pmxcfs.LockExpired: _describe_lock_expired,
}
"""The functions for events without a template. Each takes the body, the node's label, and the cluster state."""

_MILESTONE_TESTS: dict[type, Callable[[Any], bool]] = {
    ev.DatagramQueued: lambda body: body.kind == "orf_token",
    ev.TimerExpired: lambda body: body.timer in MILESTONE_TIMERS,
    ev.WriteStarted: lambda body: body.is_requested,
    totem.RetransmitChecked: lambda body: bool(body.resent or body.requested),
}

_TONE_CHOICES: dict[type, Callable[[Any], ToneName]] = {
    ev.Intervened: lambda body: "text" if body.is_scripted else "data",
    ev.DatagramQueued: lambda body: "problem" if body.kind == "orf_token" else "dim",
    totem.StateEntered: lambda body: "text" if body.state == OPERATIONAL else "membership",
}
