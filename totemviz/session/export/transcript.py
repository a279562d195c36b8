"""Text transcripts of a run, with one line for each event.

`format_transcript` lists the time, the node, the kind, and the fields of each event, as the golden files of the test
suite do. `narrate_timeline` describes each event in a sentence.
"""

from collections.abc import Container, Iterator
from typing import Any, NamedTuple

import msgspec

from totemviz.events.actions import describe_action
from totemviz.events.events import (
    WORLD,
    DatagramSent,
    Event,
    Intervened,
    NodeAdded,
    ProcessBlocked,
    RunStarted,
    WriteStarted,
    get_event_kind,
)
from totemviz.events.status import Status
from totemviz.events.timeline import Timeline
from totemviz.formatting import format_count
from totemviz.model.debugger.idle_rotations import is_idle_rotation_event
from totemviz.model.narration.event_text import describe_event
from totemviz.model.state.cluster import ClusterState
from totemviz.protocols.corosync.effects import DaemonExited
from totemviz.protocols.pmxcfs.effects import ChangeApplied, ChangeCommitted, TreeLoaded
from totemviz.protocols.totem.effects import Log, MembershipInstalled, RingId, TokenReceived
from totemviz.protocols.totem.wire import Mcast, WireError, decode
from totemviz.units import SECOND

MAX_DISPLAYED_BYTES = 16
_TIME_WIDTH = 12

_OMITTED_FIELDS: dict[type, tuple[str, ...]] = {
    ChangeApplied: ("entry", "gone"),
    ChangeCommitted: ("rows",),
    DaemonExited: ("old_conf",),
    MembershipInstalled: ("is_preexisting",),
    ProcessBlocked: ("disk",),
    TreeLoaded: ("rows",),
    WriteStarted: ("content",),
}
"""The fields that transcripts omit, because they hold file contents or details that the line's text repeats."""


class TranscriptFilter(NamedTuple):
    """A selection of events for a transcript. An event must match every field that isn't None.

    Attributes:
        kinds: The event kinds to include, such as `fsync_started`.
        nodes: The IDs of the nodes whose events to include.
        events: The IDs of the events to include.
    """

    kinds: Container[str] | None = None
    nodes: Container[int] | None = None
    events: Container[int] | None = None

    def matches(self, event: Event) -> bool:
        """Return whether the event passes the filter."""
        return (
            (self.kinds is None or get_event_kind(event.body) in self.kinds)
            and (self.nodes is None or event.node in self.nodes)
            and (self.events is None or event.id in self.events)
        )


ALL_EVENTS = TranscriptFilter()


def format_transcript(timeline: Timeline, event_filter: TranscriptFilter = ALL_EVENTS) -> Iterator[str]:
    """Yield one transcript line for each event that passes the filter.

    Each line has the time in seconds, the node's name, the kind of event, and its fields, without a newline.
    """
    names = {WORLD: "·"}
    for event in timeline:
        if isinstance(event.body, RunStarted):
            names.update({info.nodeid: info.name for info in event.body.nodes})
        elif isinstance(event.body, NodeAdded):
            names[event.body.info.nodeid] = event.body.info.name
        if event_filter.matches(event):
            yield _format_line(event, names.get(event.node, str(event.node)))


def narrate_timeline(timeline: Timeline, event_filter: TranscriptFilter = ALL_EVENTS) -> Iterator[str]:
    """Yield one timestamped sentence for each event that passes the filter.

    Unless the filter selects event kinds, consecutive token visits in which nothing happens are replaced by one line
    with their number, and status reports are omitted, because they restate other events.
    """
    state = ClusterState()
    is_condensed = event_filter.kinds is None
    selected_ids = event_filter.events
    idle_visits = 0
    for visit in _group_by_token_visit(timeline):
        is_idle = is_condensed and all(map(is_idle_rotation_event, visit))
        if is_idle and (selected_ids is None or visit[0].id in selected_ids):
            idle_visits += 1
        for event in visit:
            state.apply(event)
            is_omitted = is_idle or (is_condensed and isinstance(event.body, Status))
            if is_omitted or not event_filter.matches(event):
                continue
            if idle_visits:
                yield f"{'':{_TIME_WIDTH}}    ⋮ {format_count(idle_visits, 'idle token visit')}"
                idle_visits = 0
            yield _narrate_event(event, state, timeline)


def _narrate_event(event: Event, state: ClusterState, timeline: Timeline) -> str:
    # For a token, the next event in the timeline shows whether it is a duplicate.
    is_token = getattr(event.body, "kind", "") == "orf_token"
    sentence = describe_event(event, state, timeline if is_token else None)
    return f"{event.time_ns / SECOND:{_TIME_WIDTH}.6f} s  {sentence}"


def _group_by_token_visit(timeline: Timeline) -> Iterator[list[Event]]:
    """Yield the events in groups, starting a new group whenever a node receives the token."""
    visit: list[Event] = []
    for event in timeline:
        if isinstance(event.body, TokenReceived):
            yield visit
            visit = []
        visit.append(event)
    yield visit


def _format_line(event: Event, name: str) -> str:
    """Format an event as a transcript line: the time in seconds, the node's `name`, the kind, and the fields.

    A `~` before the kind marks an inferred event.
    """
    seconds, nanoseconds = divmod(event.time_ns, SECOND)
    time = f"{seconds:4d}.{nanoseconds:09d}"
    mark = "~" if event.inferred else " "
    return f"{time} {name:<6}{mark}{get_event_kind(event.body):<20} {_format_details(event)}".rstrip()


def _format_details(event: Event) -> str:
    body = event.body
    if isinstance(body, Log):
        return f"[{body.subsystem:<6}] {body.level:<7} {body.text}"
    if isinstance(body, Intervened):
        return f"action {body.action}  text {describe_action(body)}"
    if isinstance(body, DatagramSent):
        return f"to {body.target or 'all'}: {_format_datagram(body.data)}"
    omitted = _OMITTED_FIELDS.get(type(body), ())
    return "  ".join(
        f"{field} {_format_value(getattr(body, field))}" for field in body.__struct_fields__ if field not in omitted
    )


def _format_datagram(data: bytes) -> str:
    """Format the type and fields of the totemsrp message in a datagram on one line.

    If `data` isn't a valid message, the result is `undecodable:` followed by the reason.
    """
    try:
        message = decode(data)
    except WireError as error:
        return f"undecodable: {error}"
    fields = []
    for field in message.__struct_fields__:
        if field in ("nodeid", "target"):  # The line already names the sender and the recipient.
            continue
        value = getattr(message, field)
        if isinstance(message, Mcast) and field == "payload":
            fields.append(f"{len(value)} bytes")
        else:
            fields.append(f"{field} {_format_value(value)}")
    return f"{message.__struct_config__.tag} " + "  ".join(fields)


def _format_value(value: Any) -> str:
    if isinstance(value, RingId):
        return str(value)
    if isinstance(value, bytes):
        hex_text = value[:MAX_DISPLAYED_BYTES].hex(" ")
        return f"{hex_text} … ({len(value)} bytes)" if len(value) > MAX_DISPLAYED_BYTES else hex_text
    if isinstance(value, msgspec.Struct):
        return "(" + " ".join(_format_value(getattr(value, field)) for field in value.__struct_fields__) + ")"
    if isinstance(value, tuple):
        return "[" + " ".join(map(_format_value, value)) + "]"
    if isinstance(value, dict):
        return "{" + " ".join(f"{key}={_format_value(item)}" for key, item in value.items()) + "}"
    if value is None or value == "":
        return "–"
    return str(value)
