"""The journey of each write below /etc/pve, one line each, newest first.

Three different points are kept apart: *ordered* (it has a seq), *applied* (in a node's memory), *durable*
(that node's disk has it). The caller waits for its own node only.
"""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.narration.formatting import OPERATION_WORDS, span, wall_time, who
from totemviz.pmxcfs.linux_errno import errno_name
from totemviz.state.cluster import ClusterView
from totemviz.state.writes import Change, WriteView
from totemviz.trace.dissect import file_of
from totemviz.trace.events import DatagramSent
from totemviz.trace.timeline import recorded_as
from totemviz.tui.render.context import Moment
from totemviz.tui.render.spans import (
    BLOCKED_MARK,
    CHANGED,
    DIM,
    GOOD,
    HEAD,
    PENDING,
    PLAIN,
    TOKEN_MARK,
    TROUBLE,
    UNKNOWN_MARK,
    YES,
    YOU,
    Drawing,
    Line,
    Span,
    cell,
    clip,
    line_width,
)
from totemviz.tui.widgets.base import Panel

LETTERS_UP_TO = 5
BLANKS_UP_TO = 3
PATH_MIN = 10
LOST = "✖"
LOOK_BACK = 3_000
"""So many events before the moment are looked at."""


class WritesPanel(Panel):
    """A row per write: where the change that was sent last has got to on every node."""

    about = (
        "Every write to /etc/pve, oldest unfinished first: how far it has come on every node. durable: it would "
        "survive a power cut there."
    )

    def title(self, moment: Moment) -> str:
        count = len(moment.view.writes)
        under_way = len(_under_way(moment))
        counts = [f"{count}"] if count > under_way else []
        return " · ".join(["writes", *counts, *([f"{under_way} under way"] if under_way else [])])

    def draw(self, moment: Moment, width: int, height: int) -> Drawing:
        view = moment.view
        if moment.plain:
            return Drawing([clip(line, width) for line in self._first_saves(moment, height)])
        if not view.writes:
            hint = "No write of yours yet. " + ("Press w to write a file." if moment.session.can_intervene else "")
            if moment.recorded:
                if recorded_as(moment.timeline) != "log" and (seen := [*_captured(moment, height)]):
                    return Drawing([clip(line, width) for line in reversed(seen)])
                hint = "Nothing here shows who wrote what."
            return Drawing([clip([(f" {hint}", DIM)], width)])
        if height == 1:
            return Drawing([self._short(moment, view.writes[chosen(moment, 1)[0]], width)])
        nodes = len(moment.nodes)
        each = (nodes * 3 if nodes <= BLANKS_UP_TO else nodes * 2 + 1) if nodes <= LETTERS_UP_TO else 7
        heads = {"FUSE": 5, "queued": 7, "ordered": 8, "delivered": max(10, each)}
        heads |= {"applied": max(8, each), "durable": max(8, each), "caller": 9}
        for head in ("delivered", "caller", "durable"):  # where it is narrow these go first
            if width - 8 - sum(heads.values()) < PATH_MIN:
                del heads[head]
        path = max(8, width - 8 - sum(heads.values()))
        lines: list[Line] = [[*cell([(" write", DIM)], 7), *cell([("file", DIM)], path)]]
        lines[0] += [part for head, room in heads.items() for part in cell([(head, DIM)], room)]
        for number in chosen(moment, height - 1):
            write = view.writes[number]
            line: Line = [*cell([(f" w{number} ", YOU), (who(view, write.node), HEAD)], 7)]
            line += cell([(_shorten(write.path, path - 1), PLAIN)], path)
            cells = self._cells(moment, write)
            lines.append([*line, *(part for head, room in heads.items() for part in cell(cells[head], room))])
        return Drawing(lines)

    def _first_saves(self, moment: Moment, height: int) -> list[Line]:
        """For somebody's first saves: whose they are, what of them is sent, and who has that."""
        widths = (16, 11, 17)
        lines: list[Line] = []
        for number in chosen(moment, height - 1):
            write = moment.view.writes[number]
            sent = write.latest if write.latest is not None and write.latest.seq >= 0 else None
            what = OPERATION_WORDS.get(sent.operation, sent.operation).removeprefix("its ") if sent else ""
            told = (f"{YES} {what} sent", GOOD) if sent else (f"waits for {TOKEN_MARK}", DIM)
            cells = (
                (write.path.rsplit("/", 1)[-1], HEAD),
                (who(moment.view, write.node), PLAIN),
                self.lit.span(f"w{number} sent", *told),
            )
            line: Line = [(" ", PLAIN)]
            for text, room in zip(cells, widths, strict=True):
                line += cell([text], room)
            having = self._per_node(moment, f"w{number}", "delivered", sent)
            lines.append([*line, *(having if sent else [("nobody yet", DIM)])])
        heads = zip(("file", "saved on", "", "who has it"), (*widths, 0), strict=True)
        return [[(" " + "".join(f"{head:{room}}" for head, room in heads), DIM)], *lines] if lines else []

    def _short(self, moment: Moment, write: WriteView, width: int) -> Line:
        """One write in one line that needs no heading, and how many more are under way."""
        cells = self._cells(moment, write)
        line: Line = [(f" w{write.write} ", YOU), (f"{who(moment.view, write.node)} ", HEAD)]
        line += [(f"{_shorten(write.path, 14)}  ", PLAIN), *cells["ordered"], ("  applied ", DIM), *cells["applied"]]
        line += [(" durable ", DIM), *cells["durable"], (" ", DIM), *cells["caller"]]
        others = len(_under_way(moment) - {write.write})
        more = f" +{others} " if others else ""
        return [*cell(line, width - len(more)), (more, YOU)]

    def _cells(self, moment: Moment, write: WriteView) -> dict[str, Line]:
        change, name = write.latest, f"w{write.write}"

        def put(head: str, text: str, role: str) -> Line:
            return [self.lit.span(f"{name} {head}", text, role)]

        queued = bool(write.changes) and write.changes[-1].queued_ns >= 0
        count = len(write.changes)
        fuse = f"{YES}{count}" if count > 1 else YES if count else PENDING
        order = f"seq {change.seq}" if change is not None and change.seq >= 0 else PENDING
        return {
            "FUSE": put("fuse", fuse, GOOD if count else DIM),
            "queued": put("queued", YES if queued else PENDING, GOOD if queued else DIM),
            "ordered": put("ordered", order, PLAIN if order != PENDING else DIM),
            **{head: self._per_node(moment, name, head, change) for head in ("delivered", "applied", "durable")},
            "caller": [self._caller(moment, write)],
        }

    def _caller(self, moment: Moment, write: WriteView) -> Span:
        if write.finished_ns < 0:
            return f"{span(moment.now_ns - write.started_ns)} …", PLAIN
        if write.result is None:
            return "✖ died", TROUBLE
        if write.result < 0:
            return f"✖ {errno_name(write.result)}", TROUBLE
        return self.lit.span(f"w{write.write} caller", f"{YES} {span(write.finished_ns - write.started_ns)}", GOOD)

    def _per_node(self, moment: Moment, name: str, head: str, change: Change | None) -> Line:
        nodes = moment.nodes
        states = [(node.info.nodeid, _reached(moment.view, node.info.nodeid, head, change)) for node in nodes]
        if len(nodes) > LETTERS_UP_TO:
            done = sum(mark == YES for _, mark in states)
            return [self.lit.span(f"{name} {head}", f"{done}/{len(nodes)}", GOOD if done == len(nodes) else PLAIN)]
        line: Line = []
        for nodeid, mark in states:
            text = f"{who(moment.view, nodeid)}{mark}"
            before = self.lit.changed(f"{name} {head} {nodeid}", text)
            role = {YES: GOOD, BLOCKED_MARK: TROUBLE, LOST: TROUBLE}.get(mark, DIM)
            line.append((text, CHANGED if before is not None else role))
            if len(nodes) <= BLANKS_UP_TO:
                line.append((" ", PLAIN))
        if line_width(line) > len(nodes) * 3:  # a wide ⏳ takes the blank behind it
            line = [pair for pair in line if pair[0] != " "] if len(nodes) > 1 else line
        return line


def _captured(moment: Moment, rows: int) -> Iterator[Line]:
    """The latest changes of /etc/pve that a capture shows: when, whose, and which file."""
    for at in range(moment.position, max(-1, moment.position - LOOK_BACK), -1):
        body = moment.timeline[at].body
        if isinstance(body, DatagramSent) and body.kind == "mcast" and (file := file_of(body.data)) and rows:
            rows -= 1
            shown = wall_time(moment.view, moment.timeline[at].time_ns)
            yield [(f" {shown}  ", DIM), (f"{who(moment.view, body.source)} ", HEAD), (file, PLAIN)]


def _under_way(moment: Moment) -> set[int]:
    """The writes whose caller still waits."""
    return {number for number, write in moment.view.writes.items() if write.finished_ns < 0}


def chosen(moment: Moment, rows: int) -> list[int]:
    """The writes there is room for, newest first: those under way before those that are done."""
    under_way = _under_way(moment)
    wanted = sorted(moment.view.writes, key=lambda number: (number in under_way, number), reverse=True)
    return sorted(wanted[:rows], reverse=True)


def _reached(view: ClusterView, nodeid: int, head: str, change: Change | None) -> str:
    if change is None:
        return PENDING
    recorded = view.run is not None and view.run.world == "recorded"
    if head == "applied" and not (recorded or view.nodes[nodeid].pmxcfs_alive or nodeid in change.lost):
        return PENDING  # there is no /etc/pve; what becomes of the change is seen when there is one again
    if nodeid in getattr(change, head):
        return YES
    if nodeid in change.lost and head != "delivered":
        return LOST
    node = view.nodes[nodeid]
    if head == "durable" and nodeid in change.applied and node.fsync_since_ns >= 0 and node.state != "DOWN":
        return BLOCKED_MARK
    stuck = node.is_blocked and (head == "applied" or "corosync" in node.blocked_processes)
    if stuck and head != "durable" and change.ordered_ns >= 0:
        return BLOCKED_MARK
    return UNKNOWN_MARK if recorded else PENDING


def _shorten(path: str, width: int) -> str:
    """The end of a path says more than its beginning."""
    if len(path) <= width:
        return path
    name = path.rsplit("/", 1)[-1]
    return name if len(name) <= width else "…" + name[-(width - 1) :]
