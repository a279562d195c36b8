"""Where a value on the screen comes from: the event that made it what it is."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import NamedTuple

from totemviz.debugger.cursor import Cursor
from totemviz.narration.formatting import aru_text, errno_text, node_state, numbers, span, votes, who
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.state.node import NodeView
from totemviz.totem import effects as totem
from totemviz.trace import events as ev

WINDOWS = (500, 5_000, 50_000)
"""How many events are looked through for the latest changes: most values are young."""


WRITES_MAX = 4
"""Of so many writes, the latest, it is told where each mark comes from."""


def _of(number: int) -> str:
    return "?" if number < 0 else str(number)


def _timer(node: NodeView) -> str:
    return f"until {node.token_deadline_ns / 1e9:.3f} s" if node.token_deadline_ns >= 0 else "not running"


def _fsync(node: NodeView) -> str:
    return "waits" if node.fsync_since_ns >= 0 else span(node.last_fsync_ns) if node.last_fsync_ns >= 0 else "–"


VALUES: dict[str, Callable[[NodeView], str]] = {
    "state": node_state,
    "ring id": lambda node: str(node.ring_id or "–"),
    "aru": lambda node: _of(node.aru),
    "seq": lambda node: _of(node.seq),
    "token timer": _timer,
    "fsync": _fsync,
    "queue": lambda node: _of(node.queue),
    "pmxcfs": lambda node: node.dcdb_mode.lower().replace("_", " ") if node.pmxcfs_alive else "down",
    "disk": lambda node: f"{node.disk} {node.disk_trouble}".strip(),
    "quorum": lambda node: "–" if node.quorate is None else f"{votes(node)} {'✓' if node.quorate else '✖'}".strip(),
    "/etc/pve": lambda node: f"version {_of(node.version)}",
}
"""What can be asked of a node, by the words of the node table."""


class Origin(NamedTuple):
    """A value on the screen, and the event that set it; None if that is too long ago, or never happened."""

    name: str
    value: str
    event: ev.Event | None


def origins(cursor: Cursor, nodeid: int) -> list[Origin]:
    """Every value of a node at the cursor, each with the event that made it so."""
    timeline, position = cursor.timeline, cursor.position
    values = {name: read(cursor.view.nodes[nodeid]) for name, read in VALUES.items()}
    found: dict[str, int] = {}
    for window in WINDOWS:
        start = max(-1, position - window)
        view = cursor.forked(timeline, start).view
        before: dict[str, str] = {}
        if nodeid in view.nodes:
            before = {name: read(view.nodes[nodeid]) for name, read in VALUES.items()}
        for index in range(start + 1, position + 1):
            event = timeline[index]
            view.apply(event)
            node = view.nodes.get(nodeid)
            if node is None:
                continue
            for name, read in VALUES.items():
                if (now := read(node)) != before.get(name):
                    before[name], found[name] = now, index
        if start < 0 or len(found) == len(VALUES):
            break
    return [Origin(name, value, timeline[found[name]] if name in found else None) for name, value in values.items()]


def other_origins(cursor: Cursor) -> Iterator[Origin]:
    """What belongs to no node: the numbers of the token, the marks of the latest writes, and what was done to links."""
    yield from _of_token(cursor)
    view = cursor.view
    for number in sorted(view.writes, reverse=True)[:WRITES_MAX]:
        yield from _of_write(cursor, number)
    for (source, target), link in sorted(view.links.items()):
        state = "cut" if link.cut else f"{link.loss_percent:g} % lost, {span(link.delay_ns)}"
        event = _latest(cursor, ev.LinkChanged, lambda body, at=(source, target): (body.source, body.target) == at)
        ends = (who(view, end) if end else "device" for end in (source, target))
        yield Origin(" → ".join(ends), state, event)
    for (nodeid, host, number), event in sorted(view.host_links.items()):
        name = f"{who(view, nodeid)} → {who(view, host)} link {number}"
        yield Origin(name, getattr(event.body, "change", ""), event)


def _latest(cursor: Cursor, kind: type, wanted: Callable[..., bool], time_ns: int = -1) -> ev.Event | None:
    """The latest event of a kind whose body is wanted; at ``time_ns``, if that is given."""
    timeline = cursor.timeline
    last = min(cursor.position, timeline.position_at(time_ns)) if time_ns >= 0 else cursor.position
    for index in range(last, max(-1, last - WINDOWS[-1]), -1):
        event: ev.Event = timeline[index]
        if time_ns >= 0 and event.time_ns < time_ns:
            return None
        if isinstance(event.body, kind) and wanted(event.body):
            return event
    return None


def _of_token(cursor: Cursor) -> Iterator[Origin]:
    """Each number as the token has it now, with the visit that left it so."""
    holder = cursor.view.nodes.get(cursor.view.token.node)
    ring = {holder.info.nodeid, *holder.members} if holder is not None else set()
    back = map(cursor.timeline.__getitem__, range(cursor.position, max(-1, cursor.position - WINDOWS[1]), -1))
    passed = [event for event in back if isinstance(event.body, totem.TokenPassed) and event.node in ring]
    fields: dict[str, Callable[[totem.TokenPassed], str]] = {
        "token's seq": lambda body: str(body.seq),
        "token's aru": lambda body: aru_text(body.aru),
        "rtr list": lambda body: numbers(body.rtr) if body.rtr else "–",
    }
    for name, read in fields.items():
        values = [read(event.body) for event in passed if isinstance(event.body, totem.TokenPassed)]
        if values:
            since = next((index for index, value in enumerate(values) if value != values[0]), len(values))
            yield Origin(name, values[0], passed[since - 1])


def _of_write(cursor: Cursor, number: int) -> Iterator[Origin]:
    """From its beginning on; a mark for each node that has the change, or has lost it."""
    view = cursor.view
    write, name = view.writes[number], f"w{number}"
    yield Origin(f"{name} file", write.path, _latest(cursor, ev.WriteStarted, lambda body: body.write == number))
    if (change := write.latest) is not None:
        if change.seq >= 0:
            ordered = _latest(cursor, totem.MessageOrdered, lambda body: body.seq == change.seq, change.ordered_ns)
            yield Origin(f"{name} ordered", f"seq {change.seq}", ordered)
        stages: tuple[tuple[str, dict[int, int], tuple[type, ...]], ...] = (
            ("delivered", change.delivered, (totem.PacketDelivered,)),
            ("applied", change.applied, (pmxcfs.ChangeApplied, pmxcfs.TreeLoaded)),
            ("durable", change.durable, (ev.FsyncFinished, ev.DiskWrittenBack)),
            ("lost", change.lost, (pmxcfs.TreeLoaded,)),
        )
        for stage, nodes, kinds in stages:
            for nodeid, time_ns in sorted(nodes.items()):
                yield Origin(f"{name} {stage}", who(view, nodeid), _at(cursor, time_ns, nodeid, kinds))
    if write.finished_ns >= 0:
        result = "died" if write.result is None else errno_text(write.result) if write.result < 0 else "OK"
        yield Origin(f"{name} caller", result, _latest(cursor, ev.WriteFinished, lambda body: body.write == number))


def _at(cursor: Cursor, time_ns: int, nodeid: int, kinds: tuple[type, ...]) -> ev.Event | None:
    """What happened on a node at this very time: the first of these kinds, else its last event then."""
    found: ev.Event | None = None
    for index in range(cursor.timeline.position_at(time_ns), -1, -1):
        event: ev.Event = cursor.timeline[index]
        if event.time_ns != time_ns:
            break
        if event.node == nodeid and isinstance(event.body, kinds):
            return event
        found = found or (event if event.node == nodeid else None)
    return found
