"""Two runs, or two nodes, side by side: where they part, and what came of it."""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from totemviz.analysis.provenance import VALUES
from totemviz.debugger.cursor import Cursor
from totemviz.narration.formatting import guest_name, names, node_state, span
from totemviz.state.cluster import ClusterView
from totemviz.state.node import GuestView
from totemviz.totem import effects as totem
from totemviz.trace.events import Event
from totemviz.trace.timeline import Timeline


class Row(msgspec.Struct, frozen=True):
    """One thing compared: what it is, and the two values in words."""

    what: str
    first: str
    second: str

    @property
    def differs(self) -> bool:
        return self.first != self.second


class Comparison(msgspec.Struct, frozen=True):
    """Two runs up to one time: the first events that differ (None where a run has ended), then the rows."""

    first_difference: tuple[Event | None, Event | None] | None
    rows: tuple[Row, ...]


def first_difference(first: Timeline, second: Timeline) -> int | None:
    """Id of the first event in which two runs differ, None if one is the beginning of the other.

    The very first event only names the settings, which are told elsewhere.
    """
    for index in range(1, min(len(first), len(second))):
        if first[index] is not second[index] and first[index] != second[index]:
            return index
    return None


def compare_runs(first: Cursor, second: Cursor, time_ns: int) -> Comparison:
    """What two runs have come to at a virtual time. The cursors are not moved."""
    at = first_difference(first.timeline, second.timeline)
    views = [cursor.forked(cursor.timeline, cursor.timeline.position_at(time_ns)).view for cursor in (first, second)]
    rows = []
    for guest in sorted({*views[0].guests, *views[1].guests}):
        one, other = (_off(view, guest, time_ns) for view in views)
        if one or other:
            rows.append(Row(f"{guest_name(guest)} was off", one or "never", other or "never"))
    for what, told in _RUN_ROWS.items():
        one, other = (told(view, cursor.timeline) for view, cursor in zip(views, (first, second), strict=True))
        rows.append(Row(what, one, other))
    for nodeid in sorted({*views[0].nodes, *views[1].nodes}):
        one, other = (_node_line(view, nodeid) for view in views)
        rows.append(Row(names(views[0], [nodeid]), one, other))
    parted = None if at is None else (first.timeline[at], second.timeline[at])
    return Comparison(parted, tuple(rows))


def _node_line(view: ClusterView, nodeid: int) -> str:
    node = view.nodes.get(nodeid)
    if node is None:
        return "–"
    ring = f", ring {node.ring_id} of {names(view, node.ring_members)}" if node.ring_members else ""
    quorum = "" if node.quorate is None else ", quorum" if node.quorate else ", no quorum"
    if not node.is_blocked:
        return f"{node_state(node)}{ring}{quorum}"
    up = [other for other, peer in view.nodes.items() if other != nodeid and peer.state == "OPERATIONAL"]
    without = [other for other in up if nodeid not in view.nodes[other].members]
    state = f"{' and '.join(node.blocked_processes) or 'all of it'} blocked"
    return f"{state}, given up by {names(view, without)}" if without else f"{state}{ring}{quorum}"


def _off(view: ClusterView, name: str, now_ns: int) -> str:
    """How long a guest ran nowhere, all in all; empty if it always ran."""
    guest = view.guests.get(name) or GuestView(name)
    if len(guest.runs_on) > 1:
        return f"{span(guest.was_off_ns) if guest.was_off_ns else 'never'}, but it runs twice"
    if guest.off_ns >= 0:
        return f"{span(guest.was_off_ns + now_ns - guest.off_ns)} so far"
    return span(guest.was_off_ns) if guest.was_off_ns else ""


def _memberships(view: ClusterView, timeline: Timeline) -> str:
    """Each once, on however many nodes."""
    bodies = (event.body for event in timeline[: view.event_id + 1])
    return str(len({(body.ring_id, body.members) for body in bodies if isinstance(body, totem.MembershipInstalled)}))


def _longest_wait(view: ClusterView, timeline: Timeline) -> str:
    """The longest time in which no node accepted a token, once there had been one."""
    longest, before_ns = 0, -1
    for index in range(view.event_id + 1):
        event = timeline[index]
        if isinstance(event.body, totem.TokenReceived):
            if before_ns >= 0:
                longest = max(longest, event.time_ns - before_ns)
            before_ns = event.time_ns
    if before_ns >= 0:
        longest = max(longest, view.time_ns - before_ns)  # it may be missing still
    return span(longest)


def _writes(view: ClusterView, timeline: Timeline) -> str:
    done = [write for write in view.writes.values() if write.finished_ns >= 0 and not write.failed]
    failed = sum(write.failed for write in view.writes.values())
    return f"{len(done)} of {len(view.writes)} done" + (f", {failed} failed" if failed else "")


def _latency(view: ClusterView, timeline: Timeline) -> str:
    from statistics import median  # noqa: PLC0415 - slow to import, and asked for by hand

    took = [write.finished_ns - write.started_ns for write in view.writes.values() if write.result is not None]
    return f"{span(round(median(took)))}, at most {span(max(took))}" if took else "–"


_RUN_ROWS: dict[str, Callable[[ClusterView, Timeline], str]] = {
    "rings installed": _memberships,
    "longest time without a token": _longest_wait,
    "writes": _writes,
    "write latency, median": _latency,
}


def compare_nodes(view: ClusterView, first: int, second: int) -> tuple[Row, ...]:
    """Two nodes at one moment. Raises KeyError if there is no such node."""
    nodes = (view.nodes[first], view.nodes[second])
    members = Row("members", *(names(view, node.ring_members) for node in nodes))
    return (members, *(Row(what, *map(told, nodes)) for what, told in VALUES.items()))
