"""Provenance of displayed values: the event that last set each value."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import NamedTuple

from totemviz.events import events as ev
from totemviz.events.status import Part
from totemviz.formatting import format_duration
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.narration.formatting import (
    format_aru,
    format_errno,
    format_node,
    format_node_state,
    format_pmxcfs_mode,
    format_seqs,
    format_votes,
)
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.node import NodeSnapshot
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.protocols.totem import effects as totem

UNKNOWN_VALUE = "?"

SEARCH_WINDOWS = (500, 5_000, 50_000)
"""The numbers of recent events to search, tried in order. Most values changed recently."""


MAX_TRACED_WRITES = 4
"""Maximum number of recent writes whose progress marks are traced to events."""


def _format_number(number: int) -> str:
    return UNKNOWN_VALUE if number < 0 else str(number)


def _format_token_timer(node: NodeSnapshot) -> str:
    return f"until {node.token_deadline_ns / 1e9:.3f} s" if node.token_deadline_ns >= 0 else "not running"


def _format_fsync(node: NodeSnapshot) -> str:
    return (
        "waits" if node.fsync_since_ns >= 0 else format_duration(node.last_fsync_ns) if node.last_fsync_ns >= 0 else "–"
    )


_NODE_VALUE_FORMATTERS: dict[str, Callable[[NodeSnapshot], str]] = {
    "state": format_node_state,
    "ring id": lambda node: str(node.ring_id or "–"),
    "aru": lambda node: _format_number(node.aru),
    "seq": lambda node: _format_number(node.seq),
    "token timer": _format_token_timer,
    "fsync": _format_fsync,
    "queue": lambda node: _format_number(node.queue),
    "pmxcfs": lambda node: format_pmxcfs_mode(node) if node.pmxcfs_alive else "down",
    "disk": lambda node: node.disk,
    "quorum": lambda node: (
        "–" if node.quorate is None else f"{format_votes(node)} {'✓' if node.quorate else '✖'}".strip()
    ),
    "/etc/pve": lambda node: f"version {_format_number(node.version)}" if node.pmxcfs_alive else "unavailable",
}
"""Functions that format each value of a node, by its label in the node table."""

_RECORDED_VALUE_FORMATTERS: dict[str, Callable[[NodeSnapshot], str]] = {
    **{name: _NODE_VALUE_FORMATTERS[name] for name in ("state", "aru", "seq")},
    "ring id": lambda node: str(node.ring_id) if node.ring_id and node.ring_id.seq else UNKNOWN_VALUE,
    "pmxcfs": lambda node: "down" if node.is_powered_off else format_pmxcfs_mode(node) or UNKNOWN_VALUE,
    "quorum": lambda node: _NODE_VALUE_FORMATTERS["quorum"](node) if node.quorate is not None else UNKNOWN_VALUE,
}
"""Functions that format the values that a recording can show. A missing value doesn't indicate a failure."""


def format_node_values(state: ClusterState, nodeid: int) -> dict[str, str]:
    """Return the displayed values of a node by their labels, or no values if the node doesn't exist."""
    formatters = _NODE_VALUE_FORMATTERS if state.is_simulated else _RECORDED_VALUE_FORMATTERS
    if (node := state.nodes.get(nodeid)) is None:
        return {}
    values = {name: format_value(node) for name, format_value in formatters.items()}
    if node.state == "DOWN":
        values |= dict.fromkeys(values.keys() & {"ring id", "aru", "seq", "queue"}, "–")
    for name, part in (("disk", Part.DISK), ("pmxcfs", Part.PMXCFS)):
        span = state.spans.get_current(nodeid, part)
        if span is not None and not span.is_neutral:
            values[name] = span.row.labels[-1]
    return values


class ValueOrigin(NamedTuple):
    """A displayed value and the event that set it.

    Attributes:
        name: The label of the value, such as `quorum`.
        value: The formatted value.
        event: The event that set the value, or None if the value was never set or is too old for the search.
    """

    name: str
    value: str
    event: ev.Event | None


def find_node_value_origins(cursor: Cursor, nodeid: int) -> list[ValueOrigin]:
    """Return the displayed values of a node, such as its state and quorum, with the event that last changed each.

    The values are those at the cursor, which doesn't move.
    """
    timeline = cursor.timeline
    position = cursor.position
    values = format_node_values(cursor.state, nodeid)
    event_ids: dict[str, int] = {}
    for window in SEARCH_WINDOWS:
        start = max(-1, position - window)
        state = cursor.fork(timeline, start).state
        before = format_node_values(state, nodeid)
        for index in range(start + 1, position + 1):
            state.apply(timeline[index])
            for name, current in format_node_values(state, nodeid).items():
                if current != before.get(name):
                    before[name] = current
                    event_ids[name] = index
        if start < 0 or len(event_ids) == len(values):
            break
    return [
        ValueOrigin(name, value, timeline[event_ids[name]] if name in event_ids else None)
        for name, value in values.items()
    ]


def iter_cluster_wide_value_origins(cursor: Cursor) -> Iterator[ValueOrigin]:
    """Yield the displayed values of the token, the recent writes, and the links, with the event that set each.

    The values are those at the cursor, which doesn't move.
    """
    yield from _iter_token_origins(cursor)
    cluster = cursor.state
    for number in sorted(cluster.writes, reverse=True)[:MAX_TRACED_WRITES]:
        yield from _iter_write_origins(cursor, number)
    for (source, target), link in sorted(cluster.links.items()):
        delay = f"up to {format_duration(link.max_delay_ns)}"
        quality = f"{link.loss_percent:g} % lost, {delay}" if cluster.is_simulated else "up"
        state = ("cut" if cluster.is_simulated else "down") if link.cut else quality
        event = _find_latest(
            cursor, ev.LinkChanged, lambda body, endpoints=(source, target): (body.source, body.target) == endpoints
        )
        ends = (format_node(cluster, end) if end else "QDevice" for end in (source, target))
        yield ValueOrigin(" → ".join(ends), state, event)
    for (nodeid, host, number), event in sorted(cluster.host_links.items()):
        if cluster.nodes[nodeid].state in ("", "DOWN"):
            continue  # Only a running corosync reports the changes of its links.
        name = f"{format_node(cluster, nodeid)} → {format_node(cluster, host)} link {number}"
        yield ValueOrigin(name, "down" if getattr(event.body, "change", "") == "down" else "up", event)


def _find_latest(cursor: Cursor, kind: type, predicate: Callable[..., bool], time_ns: int = -1) -> ev.Event | None:
    """Return the latest event of a type whose body satisfies `predicate`, or None.

    If `time_ns` isn't negative, only events at exactly that time match.
    """
    timeline = cursor.timeline
    last = min(cursor.position, timeline.position_at(time_ns)) if time_ns >= 0 else cursor.position
    for index in range(last, max(-1, last - SEARCH_WINDOWS[-1]), -1):
        event: ev.Event = timeline[index]
        if time_ns >= 0 and event.time_ns < time_ns:
            return None
        if isinstance(event.body, kind) and predicate(event.body):
            return event
    return None


def _iter_token_origins(cursor: Cursor) -> Iterator[ValueOrigin]:
    """Yield each current field of the token, with the token visit that set it."""
    holder = cursor.state.nodes.get(cursor.state.token.node)
    ring = {holder.info.nodeid, *holder.members} if holder is not None else set()
    recent = map(cursor.timeline.__getitem__, range(cursor.position, max(-1, cursor.position - SEARCH_WINDOWS[-1]), -1))
    passed = [event for event in recent if isinstance(event.body, totem.TokenPassed) and event.node in ring]
    fields: dict[str, Callable[[totem.TokenPassed], str]] = {
        "token's seq": lambda body: str(body.seq),
        "token's aru": lambda body: format_aru(body.aru),
        "rtr list": lambda body: format_seqs(body.rtr) if body.rtr else "–",
    }
    for name, format_value in fields.items():
        values = [format_value(event.body) for event in passed if isinstance(event.body, totem.TokenPassed)]
        if values:
            since = next((index for index, value in enumerate(values) if value != values[0]), len(values))
            is_too_old = since == len(values) and cursor.position >= SEARCH_WINDOWS[-1]
            yield ValueOrigin(name, values[0], None if is_too_old else passed[since - 1])


def _iter_write_origins(cursor: Cursor, number: int) -> Iterator[ValueOrigin]:
    """Yield the origin of each stage of a write, including one for each node that has or lost it."""
    state = cursor.state
    write = state.writes[number]
    name = f"write {number}"
    yield ValueOrigin(
        f"{name} file", write.path, _find_latest(cursor, ev.WriteStarted, lambda body: body.write == number)
    )
    if (change := write.latest_change) is not None:
        if change.seq >= 0:
            ordered = _find_latest(cursor, totem.MessageOrdered, lambda body: body.seq == change.seq, change.ordered_ns)
            yield ValueOrigin(f"{name} ordered", f"seq {change.seq}", ordered)
        stages: tuple[tuple[str, dict[int, int], tuple[type, ...]], ...] = (
            ("delivered", change.delivered, (totem.PacketDelivered,)),
            ("applied", change.applied, (pmxcfs.ChangeApplied, pmxcfs.TreeLoaded)),
            ("durable", change.durable, (ev.FsyncFinished, ev.DiskWrittenBack)),
            ("lost", change.lost, (pmxcfs.TreeLoaded,)),
        )
        for stage, nodes, kinds in stages:
            for nodeid, time_ns in sorted(nodes.items()):
                yield ValueOrigin(
                    f"{name} {stage}", format_node(state, nodeid), _find_event_at(cursor, time_ns, nodeid, kinds)
                )
    if write.finished_ns >= 0:
        result = "died" if write.result is None else format_errno(write.result) if write.result < 0 else "OK"
        yield ValueOrigin(
            f"{name} caller", result, _find_latest(cursor, ev.WriteFinished, lambda body: body.write == number)
        )


def _find_event_at(cursor: Cursor, time_ns: int, nodeid: int, kinds: tuple[type, ...]) -> ev.Event | None:
    """Return a node's event of one of these types at exactly `time_ns`.

    If there is none, return the node's last event at that time, or None.
    """
    fallback: ev.Event | None = None
    for index in range(cursor.timeline.position_at(time_ns), -1, -1):
        event: ev.Event = cursor.timeline[index]
        if event.time_ns != time_ns:
            break
        if event.node == nodeid and isinstance(event.body, kinds):
            return event
        fallback = fallback or (event if event.node == nodeid else None)
    return fallback
