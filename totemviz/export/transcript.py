"""A run as text a person can read: one event a line, with time, node, kind and what it says.

Golden transcripts are the main kind of test: they are files of these lines.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from typing import Any, NamedTuple

import msgspec

from totemviz.corosync.effects import DaemonExited
from totemviz.debugger.idle import is_idle
from totemviz.narration.event_text import sentence
from totemviz.narration.formatting import plural
from totemviz.pmxcfs.effects import ChangeApplied, ChangeCommitted, TreeLoaded
from totemviz.state.cluster import ClusterView
from totemviz.totem.effects import Log, RingId, TokenReceived
from totemviz.totem.wire import Mcast, WireError, decode
from totemviz.trace.events import DatagramSent, Event, Intervened, ProcessBlocked, RunStarted, kind_of
from totemviz.trace.timeline import Timeline

BYTES_SHOWN = 16
LEFT_OUT = {
    *((ChangeApplied, "entry"), (ChangeApplied, "gone"), (ChangeCommitted, "rows"), (TreeLoaded, "rows")),
    *((Intervened, "story"), (ProcessBlocked, "disk"), (DaemonExited, "old_conf")),
}
"""What files hold is no matter of a line, nor who did something, nor what its text says anyway."""


class Only(NamedTuple):
    """Of which kinds, nodes and events lines are wanted; None: of all."""

    kinds: Container[str] | None = None
    nodes: Container[int] | None = None
    events: Container[int] | None = None

    def has(self, event: Event) -> bool:
        return (
            (self.kinds is None or kind_of(event.body) in self.kinds)
            and (self.nodes is None or event.node in self.nodes)
            and (self.events is None or event.id in self.events)
        )


ALL = Only()


def transcript(timeline: Timeline, only: Only = ALL) -> Iterator[str]:
    """The lines of a timeline."""
    names = {0: "·"}
    for event in timeline:
        if isinstance(event.body, RunStarted):
            names.update({info.nodeid: info.name for info in event.body.nodes})
        if only.has(event):
            yield line(event, names.get(event.node, str(event.node)))


def told(timeline: Timeline, only: Only = ALL) -> Iterator[str]:
    """The same in the sentences of the cockpit. Visits of the token at which nobody needs anything are only counted."""
    view, idle_visits = ClusterView(), 0
    for visit in _visits(timeline):
        is_told = only.kinds is not None or not all(map(is_idle, visit))
        idle_visits += not is_told and (only.events is None or visit[0].id in only.events)
        for event in visit:
            view.apply(event)
            if is_told and only.has(event):
                if idle_visits:
                    yield f"{'':14}  ⋮ {plural(idle_visits, 'visit')} of the token at which nobody needs anything"
                    idle_visits = 0
                yield f"{event.time_ns / 1e9:12.6f} s  {sentence(event, view)}"


def _visits(timeline: Timeline) -> Iterator[list[Event]]:
    """The events from one visit of the token to the next."""
    visit: list[Event] = []
    for event in timeline:
        if isinstance(event.body, TokenReceived):
            yield visit
            visit = []
        visit.append(event)
    yield visit


def line(event: Event, name: str) -> str:
    """One event."""
    seconds, nanoseconds = divmod(event.time_ns, 10**9)
    time = f"{seconds:4d}.{nanoseconds:09d}"
    mark = "~" if event.inferred else " "
    return f"{time} {name:<6}{mark}{kind_of(event.body):<20} {_details(event)}".rstrip()


def _details(event: Event) -> str:
    body = event.body
    if isinstance(body, Log):
        return f"[{body.subsystem:<6}] {body.level:<7} {body.text}"
    if isinstance(body, DatagramSent):
        return f"to {body.target or 'all'}: {datagram_text(body.data)}"
    fields = (field for field in body.__struct_fields__ if (type(body), field) not in LEFT_OUT)
    return "  ".join(f"{field} {_value(getattr(body, field))}" for field in fields)


def datagram_text(data: bytes) -> str:
    """A datagram's message in a few words."""
    try:
        message = decode(data)
    except WireError as error:
        return f"undecodable: {error}"
    fields = []
    for field in message.__struct_fields__:
        if field in ("nodeid", "target"):
            continue
        value = getattr(message, field)
        if isinstance(message, Mcast) and field == "payload":
            fields.append(f"{len(value)} bytes")
        else:
            fields.append(f"{field} {_value(value)}")
    return f"{message.__struct_config__.tag} " + "  ".join(fields)


def _value(value: Any) -> str:
    if isinstance(value, RingId):
        return str(value)
    if isinstance(value, bytes):
        shown = value[:BYTES_SHOWN].hex(" ")
        return f"{shown} … ({len(value)} bytes)" if len(value) > BYTES_SHOWN else shown
    if isinstance(value, msgspec.Struct):
        return "(" + " ".join(_value(getattr(value, field)) for field in value.__struct_fields__) + ")"
    if isinstance(value, tuple):
        return "[" + " ".join(map(_value, value)) + "]"
    if isinstance(value, dict):
        return "{" + " ".join(f"{key}={_value(item)}" for key, item in value.items()) + "}"
    if value is None or value == "":
        return "–"
    return str(value)
