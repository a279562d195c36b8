"""The journey of each write below /etc/pve, one line each, newest first.

Three different points are kept apart: *ordered* (it has a seq), *applied* (in a node's memory), *durable*
(that node's disk has it). The caller waits for its own node only.
"""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.narration.formatting import OPERATION_LABELS, format_duration, format_node, format_wall_time
from totemviz.pmxcfs.linux_errno import errno_name
from totemviz.state.cluster import ClusterState
from totemviz.state.writes import ChangeProgress, WriteProgress
from totemviz.trace.dissect import extract_file_path
from totemviz.trace.events import DatagramSent
from totemviz.trace.timeline import detect_recording_source
from totemviz.tui.render.context import RenderContext
from totemviz.tui.render.spans import (
    BLOCKED_GLYPH,
    CHANGED,
    DIM,
    DONE_GLYPH,
    ERROR,
    HEADING,
    PENDING_GLYPH,
    PLAIN,
    SUCCESS,
    TOKEN_GLYPH,
    UNKNOWN_GLYPH,
    USER,
    Drawing,
    Line,
    Span,
    clip_line,
    fit_line,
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

    help_text = (
        "Every write to /etc/pve, oldest unfinished first: how far it has come on every node. durable: it would "
        "survive a power cut there."
    )

    def title(self, context: RenderContext) -> str:
        count = len(context.state.writes)
        under_way = len(_under_way(context))
        counts = [f"{count}"] if count > under_way else []
        return " · ".join(["writes", *counts, *([f"{under_way} under way"] if under_way else [])])

    def draw(self, context: RenderContext, width: int, height: int) -> Drawing:
        view = context.state
        if context.beginner_mode:
            return Drawing([clip_line(line, width) for line in self._first_saves(context, height)])
        if not view.writes:
            hint = "No write of yours yet. " + ("Press w to write a file." if context.session.can_intervene else "")
            if context.is_recording:
                if detect_recording_source(context.timeline) != "log" and (seen := [*_captured(context, height)]):
                    return Drawing([clip_line(line, width) for line in reversed(seen)])
                hint = "Nothing here shows who wrote what."
            return Drawing([clip_line([(f" {hint}", DIM)], width)])
        if height == 1:
            return Drawing([self._short(context, view.writes[chosen(context, 1)[0]], width)])
        nodes = len(context.nodes)
        each = (nodes * 3 if nodes <= BLANKS_UP_TO else nodes * 2 + 1) if nodes <= LETTERS_UP_TO else 7
        heads = {"FUSE": 5, "queued": 7, "ordered": 8, "delivered": max(10, each)}
        heads |= {"applied": max(8, each), "durable": max(8, each), "caller": 9}
        for head in ("delivered", "caller", "durable"):  # where it is narrow these go first
            if width - 8 - sum(heads.values()) < PATH_MIN:
                del heads[head]
        path = max(8, width - 8 - sum(heads.values()))
        lines: list[Line] = [[*fit_line([(" write", DIM)], 7), *fit_line([("file", DIM)], path)]]
        lines[0] += [part for head, room in heads.items() for part in fit_line([(head, DIM)], room)]
        for number in chosen(context, height - 1):
            write = view.writes[number]
            line: Line = [*fit_line([(f" w{number} ", USER), (format_node(view, write.node), HEADING)], 7)]
            line += fit_line([(_shorten(write.path, path - 1), PLAIN)], path)
            cells = self._cells(context, write)
            lines.append([*line, *(part for head, room in heads.items() for part in fit_line(cells[head], room))])
        return Drawing(lines)

    def _first_saves(self, moment: RenderContext, height: int) -> list[Line]:
        """For somebody's first saves: whose they are, what of them is sent, and who has that."""
        widths = (16, 11, 17)
        lines: list[Line] = []
        for number in chosen(moment, height - 1):
            write = moment.state.writes[number]
            sent = write.latest_change if write.latest_change is not None and write.latest_change.seq >= 0 else None
            what = OPERATION_LABELS.get(sent.operation, sent.operation).removeprefix("its ") if sent else ""
            told = (f"{DONE_GLYPH} {what} sent", SUCCESS) if sent else (f"waits for {TOKEN_GLYPH}", DIM)
            cells = (
                (write.path.rsplit("/", 1)[-1], HEADING),
                (format_node(moment.state, write.node), PLAIN),
                self.changes.make_span(f"w{number} sent", *told),
            )
            line: Line = [(" ", PLAIN)]
            for text, room in zip(cells, widths, strict=True):
                line += fit_line([text], room)
            having = self._per_node(moment, f"w{number}", "delivered", sent)
            lines.append([*line, *(having if sent else [("nobody yet", DIM)])])
        heads = zip(("file", "saved on", "", "who has it"), (*widths, 0), strict=True)
        return [[(" " + "".join(f"{head:{room}}" for head, room in heads), DIM)], *lines] if lines else []

    def _short(self, moment: RenderContext, write: WriteProgress, width: int) -> Line:
        """One write in one line that needs no heading, and how many more are under way."""
        cells = self._cells(moment, write)
        line: Line = [(f" w{write.write} ", USER), (f"{format_node(moment.state, write.node)} ", HEADING)]
        line += [(f"{_shorten(write.path, 14)}  ", PLAIN), *cells["ordered"], ("  applied ", DIM), *cells["applied"]]
        line += [(" durable ", DIM), *cells["durable"], (" ", DIM), *cells["caller"]]
        others = len(_under_way(moment) - {write.write})
        more = f" +{others} " if others else ""
        return [*fit_line(line, width - len(more)), (more, USER)]

    def _cells(self, moment: RenderContext, write: WriteProgress) -> dict[str, Line]:
        change, name = write.latest_change, f"w{write.write}"

        def put(head: str, text: str, role: str) -> Line:
            return [self.changes.make_span(f"{name} {head}", text, role)]

        queued = bool(write.changes) and write.changes[-1].queued_ns >= 0
        count = len(write.changes)
        fuse = f"{DONE_GLYPH}{count}" if count > 1 else DONE_GLYPH if count else PENDING_GLYPH
        order = f"seq {change.seq}" if change is not None and change.seq >= 0 else PENDING_GLYPH
        return {
            "FUSE": put("fuse", fuse, SUCCESS if count else DIM),
            "queued": put("queued", DONE_GLYPH if queued else PENDING_GLYPH, SUCCESS if queued else DIM),
            "ordered": put("ordered", order, PLAIN if order != PENDING_GLYPH else DIM),
            **{head: self._per_node(moment, name, head, change) for head in ("delivered", "applied", "durable")},
            "caller": [self._caller(moment, write)],
        }

    def _caller(self, moment: RenderContext, write: WriteProgress) -> Span:
        if write.finished_ns < 0:
            return f"{format_duration(moment.now_ns - write.started_ns)} …", PLAIN
        if write.result is None:
            return "✖ died", ERROR
        if write.result < 0:
            return f"✖ {errno_name(write.result)}", ERROR
        return self.changes.make_span(
            f"w{write.write} caller", f"{DONE_GLYPH} {format_duration(write.finished_ns - write.started_ns)}", SUCCESS
        )

    def _per_node(self, moment: RenderContext, name: str, head: str, change: ChangeProgress | None) -> Line:
        nodes = moment.nodes
        states = [(node.info.nodeid, _reached(moment.state, node.info.nodeid, head, change)) for node in nodes]
        if len(nodes) > LETTERS_UP_TO:
            done = sum(mark == DONE_GLYPH for _, mark in states)
            return [
                self.changes.make_span(
                    f"{name} {head}", f"{done}/{len(nodes)}", SUCCESS if done == len(nodes) else PLAIN
                )
            ]
        line: Line = []
        for nodeid, mark in states:
            text = f"{format_node(moment.state, nodeid)}{mark}"
            before = self.changes.record(f"{name} {head} {nodeid}", text)
            role = {DONE_GLYPH: SUCCESS, BLOCKED_GLYPH: ERROR, LOST: ERROR}.get(mark, DIM)
            line.append((text, CHANGED if before is not None else role))
            if len(nodes) <= BLANKS_UP_TO:
                line.append((" ", PLAIN))
        if line_width(line) > len(nodes) * 3:  # a wide ⏳ takes the blank behind it
            line = [pair for pair in line if pair[0] != " "] if len(nodes) > 1 else line
        return line


def _captured(moment: RenderContext, rows: int) -> Iterator[Line]:
    """The latest changes of /etc/pve that a capture shows: when, whose, and which file."""
    for at in range(moment.position, max(-1, moment.position - LOOK_BACK), -1):
        body = moment.timeline[at].body
        if isinstance(body, DatagramSent) and body.kind == "mcast" and (file := extract_file_path(body.data)) and rows:
            rows -= 1
            shown = format_wall_time(moment.state, moment.timeline[at].time_ns)
            yield [(f" {shown}  ", DIM), (f"{format_node(moment.state, body.source)} ", HEADING), (file, PLAIN)]


def _under_way(moment: RenderContext) -> set[int]:
    """The writes whose caller still waits."""
    return {number for number, write in moment.state.writes.items() if write.finished_ns < 0}


def chosen(moment: RenderContext, rows: int) -> list[int]:
    """The writes there is room for, newest first: those under way before those that are done."""
    under_way = _under_way(moment)
    wanted = sorted(moment.state.writes, key=lambda number: (number in under_way, number), reverse=True)
    return sorted(wanted[:rows], reverse=True)


def _reached(view: ClusterState, nodeid: int, head: str, change: ChangeProgress | None) -> str:
    if change is None:
        return PENDING_GLYPH
    recorded = view.run is not None and view.run.world == "recorded"
    if head == "applied" and not (recorded or view.nodes[nodeid].pmxcfs_alive or nodeid in change.lost):
        return PENDING_GLYPH  # there is no /etc/pve; what becomes of the change is seen when there is one again
    if nodeid in getattr(change, head):
        return DONE_GLYPH
    if nodeid in change.lost and head != "delivered":
        return LOST
    node = view.nodes[nodeid]
    if head == "durable" and nodeid in change.applied and node.fsync_since_ns >= 0 and node.state != "DOWN":
        return BLOCKED_GLYPH
    stuck = node.is_blocked and (head == "applied" or "corosync" in node.blocked_processes)
    if stuck and head != "durable" and change.ordered_ns >= 0:
        return BLOCKED_GLYPH
    return UNKNOWN_GLYPH if recorded else PENDING_GLYPH


def _shorten(path: str, width: int) -> str:
    """The end of a path says more than its beginning."""
    if len(path) <= width:
        return path
    name = path.rsplit("/", 1)[-1]
    return name if len(name) <= width else "…" + name[-(width - 1) :]
