"""The nodes table: one line per node, columns as room allows; in the middle what it has of the one order."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from totemviz.narration.formatting import MAX_LISTED_NODES, format_duration, format_votes, list_node_labels
from totemviz.narration.guest_status import count_qdevice_votes
from totemviz.state.cluster import ClusterState
from totemviz.state.node import NodeSnapshot
from totemviz.state.watchdog import get_watchdog_countdown
from totemviz.tui.render import glyphs
from totemviz.tui.render.context import RenderContext
from totemviz.tui.render.spans import (
    BLOCKED_GLYPH,
    DIM,
    DONE_GLYPH,
    ERROR,
    FAINT,
    HEADING,
    PLAIN,
    SUCCESS,
    UNKNOWN_GLYPH,
    USER,
    ClickRegion,
    Drawing,
    Line,
    fit_line,
    format_optional_number,
)
from totemviz.tui.widgets import message_order
from totemviz.tui.widgets.base import ChangeHighlighter, Panel
from totemviz.units import MS, SECOND

Draw = Callable[[NodeSnapshot, RenderContext, ChangeHighlighter, int], Line]


def table_rows(view: ClusterState, at_most: int = 6) -> int:
    """How many rows the table gets: a heading for each ring, and a line for each node, or for those that are alike."""
    return min(max(1, min(len(view.nodes), MAX_LISTED_NODES)) + len(message_order.groups(view)), at_most)


class Column(NamedTuple):
    """A column of the table; `rank` 0 always stays, the highest goes first when there is no room.

    `sets_apart`: who differs in it has a row of its own, also among many nodes. `is_known`: of a recorded node.
    """

    head: str
    width: int
    rank: int
    draw: Draw
    sets_apart: bool = True
    is_known: Callable[[NodeSnapshot], bool] = lambda node: True


def _name(node: NodeSnapshot, moment: RenderContext, lit: ChangeHighlighter, width: int) -> Line:
    name = glyphs.draw_node_label(moment.state, node, moment.selected_node)
    left, right = (
        (("[", USER), ("]", USER)) if node.info.nodeid in moment.marked_nodes else ((" ", PLAIN), (" ", PLAIN))
    )
    return [
        left,
        name,
        right,
        *glyphs.draw_status_glyphs(moment.state, node),
        (glyphs.format_hostname_suffix(node), DIM),
    ]


def _state(node: NodeSnapshot, moment: RenderContext, lit: ChangeHighlighter, width: int) -> Line:
    if threat := get_watchdog_countdown(node, moment.now_ns):
        return [(f"resets {threat.left_ns // SECOND} s", ERROR)]
    word, role = glyphs.draw_state_name(node, in_lesson=moment.in_lesson)
    return [lit.make_span(f"{node.info.nodeid} state", word, role)]


def _order(node: NodeSnapshot, moment: RenderContext, lit: ChangeHighlighter, width: int) -> Line:
    """Drawn by the panel, which knows the columns."""
    return []


def _timer(node: NodeSnapshot, moment: RenderContext, lit: ChangeHighlighter, width: int) -> Line:
    """What the node waits for, and how long it still does: a bar that runs out, once a tenth of the time is over."""
    what, deadline_ns, length_ms = "token", node.token_deadline_ns, node.token_ms
    if node.state == "GATHER":
        what, length_ms = "answers", moment.state.get_timeout_ms(node.info.nodeid, "consensus")
        deadline_ns = node.state_since_ns + length_ms * MS
    if node.state == "DOWN" or deadline_ns < 0 or not length_ms:
        return [("–", DIM)]
    left_ns = max(0, deadline_ns - moment.now_ns)
    share, time = left_ns / (length_ms * MS), format_duration(left_ns) if left_ns else "over"
    word = f"{what} " if width >= TIMER_WIDTH + TIMER_WORD else ""
    if share > CALM:
        return [(word + time, DIM)]
    room = width - len(word) - len(time) - 2
    full, role = round(share * room), ERROR if share < 0.25 else PLAIN
    return [(word, DIM), ("━" * full, role), ("─" * (room - full), FAINT), (f" {time}", role)]


def _pmxcfs(node: NodeSnapshot, moment: RenderContext, lit: ChangeHighlighter, width: int) -> Line:
    if node.is_blocked and any("pmxcfs" in process for process in node.blocked_processes):
        return [lit.make_span(f"{node.info.nodeid} pmxcfs", "blocked", ERROR)]
    if not node.pmxcfs_alive:
        word = UNKNOWN_GLYPH if moment.is_recording else "down"
        return [lit.make_span(f"{node.info.nodeid} pmxcfs", word, DIM if moment.is_recording else ERROR)]
    if node.dcdb_mode.endswith("ERROR"):  # which one is too long for here, the node page tells
        return [lit.make_span(f"{node.info.nodeid} pmxcfs", "error", ERROR)]
    return [lit.make_span(f"{node.info.nodeid} pmxcfs", node.dcdb_mode.lower().replace("_", " ") or "starts", PLAIN)]


def _disk(node: NodeSnapshot, moment: RenderContext, lit: ChangeHighlighter, width: int) -> Line:
    if node.stalled_until_ns > moment.now_ns:
        return [(node.disk, PLAIN), (" stalled", ERROR)]
    if node.disk_fault:
        return [(node.disk, PLAIN), (f" {node.disk_fault.replace('_', ' ')}", ERROR)]
    if node.loaded_until_ns > moment.now_ns:
        return [(node.disk, PLAIN), (" busy", ERROR)]
    return [lit.make_span(f"{node.info.nodeid} disk", node.disk or UNKNOWN_GLYPH, PLAIN if node.disk else DIM)]


def _fsync(node: NodeSnapshot, moment: RenderContext, lit: ChangeHighlighter, width: int) -> Line:
    if node.fsync_since_ns >= 0 and node.state != "DOWN":
        waits_ns = moment.now_ns - node.fsync_since_ns
        return [(f"{BLOCKED_GLYPH}{format_duration(waits_ns)}", ERROR if waits_ns > 100 * MS else PLAIN)]
    if not node.disk:
        return [(UNKNOWN_GLYPH, DIM)]
    if node.last_fsync_ns >= 0:
        return [(f"last {format_duration(node.last_fsync_ns)}", DIM)]
    return [("–", DIM)]


def _quorum(node: NodeSnapshot, moment: RenderContext, lit: ChangeHighlighter, width: int) -> Line:
    if node.quorate is None:
        return [(UNKNOWN_GLYPH if moment.is_recording else "–", DIM)]
    told = format_votes(node)
    if told and width < VOTES_WIDTH:
        told = f"{node.votes}/{sum(peer.info.votes for peer in moment.nodes) + count_qdevice_votes(moment.state)}"
    text = f"{told} {DONE_GLYPH if node.quorate else '✖'}".strip()
    return [lit.make_span(f"{node.info.nodeid} quorum", text, SUCCESS if node.quorate else ERROR)]


def _version(node: NodeSnapshot, moment: RenderContext, lit: ChangeHighlighter, width: int) -> Line:
    if not (node.pmxcfs_alive or moment.is_recording):
        return [("–", DIM)]
    versions = [other.version for other in moment.nodes if other.version >= 0]
    behind = node.version >= 0 and node.version < max(versions)
    version = lit.make_span(
        f"{node.info.nodeid} version", format_optional_number(node.version), ERROR if behind else PLAIN
    )
    return [version, (" behind", ERROR)] if behind else [version]


TIMER_WIDTH, TIMER_WORD, CALM = 13, 6, 0.75
ORDER_WIDTH, ORDER_MAX = 20, 80
"""The order is told in so many cells at least; for columns that say little it gives up nothing of twice as many."""

COLUMNS = (
    Column("", 8, 0, _name, sets_apart=False),
    Column("state", 12, 0, _state),
    Column("message", ORDER_WIDTH, 0, _order, is_known=lambda node: node.seq >= 0),
    Column("waits for", TIMER_WIDTH, 0, _timer, sets_apart=False, is_known=lambda node: node.token_deadline_ns >= 0),
    Column("pmxcfs", 11, 3, _pmxcfs, sets_apart=False, is_known=lambda node: node.pmxcfs_alive),
    Column("disk", 18, 5, _disk, sets_apart=False, is_known=lambda node: node.disk != ""),
    Column("fsync", 12, 4, _fsync, sets_apart=False, is_known=lambda node: node.disk != ""),
    Column("quorum", 7, 1, _quorum, is_known=lambda node: node.quorate is not None),
    Column("/etc/pve", 13, 2, _version, is_known=lambda node: node.version >= 0),
)
FEW = ("", "state", "quorum")
"""The heads of what a lesson about votes and resets needs."""
VOTES_WIDTH = 22
"""So much room they need in words."""
NAME_MAX, LITTLE = 16, 5
"""Columns of rank `LITTLE` say nothing new most of the time."""


def choose(width: int, longest: int = 0, *, few: bool = False, known: Sequence[Column] = COLUMNS) -> list[Column]:
    """The columns that fit; the order takes what is left over. `longest`: characters of a node's names."""
    if few:
        least = {"quorum": VOTES_WIDTH}
        return [one._replace(width=least.get(one.head, max(longest + 2, 14))) for one in known if one.head in FEW]
    name, *others = known
    columns = [name._replace(width=min(NAME_MAX, max(name.width, longest + 2))), *others]
    while worst := max(column.rank for column in columns):
        room = width - ORDER_WIDTH if worst == LITTLE else width
        if sum(column.width for column in columns) <= room:
            break
        columns.remove([column for column in columns if column.rank == worst][-1])
    spare = width - sum(column.width for column in columns)
    word = TIMER_WORD if spare >= 2 * TIMER_WORD else 0
    more = {"waits for": word, "message": min(ORDER_MAX - ORDER_WIDTH, max(0, spare - word))}
    return [column._replace(width=column.width + more.get(column.head, 0)) for column in columns]


class NodesPanel(Panel):
    """A line per node. A click chooses one."""

    help_text = (
        "A line per node. In the middle the one order of all messages: ━ it has this one and all before, ╌ it has "
        "it but misses one before, ✖ it missed it, ? it asks for it, · it is on its way. What all have is one line. "
        "┃ a new ring. Then: what it waits for and how long, pmxcfs, its disk, votes, the version of its /etc/pve."
    )

    def title(self, context: RenderContext) -> str:
        return "nodes" if context.simplified_panels else "nodes · which messages each has"

    def draw(self, context: RenderContext, width: int, height: int) -> Drawing:
        own = max((len(glyphs.format_hostname_suffix(node)) for node in context.nodes), default=0)
        longest = own + 3 if own else max((len(glyphs.node_letter(node)) for node in context.nodes), default=0)
        known = [one for one in COLUMNS if not context.is_recording or any(map(one.is_known, context.nodes))]
        columns = choose(width, longest, few=bool(context.simplified_panels), known=known)
        rows: list[tuple[list[int], Line]] = []
        for ring_id, nodeids in message_order.groups(context.state).items():
            shown = message_order.Order(
                context.state, ring_id, sum(column.width for column in columns if column.draw is _order)
            )
            rows.append(([], self._heading(columns, shown, is_first=not rows)))
            rows += self._rows(context, columns, shown, nodeids)
        if len(rows) > height:  # a ruler without numbers gives way to a node
            rows = [one for one in rows if one[0] or any(text.strip(" ┃") for text, _ in one[1])]
        if len(rows) > height:
            left_out = sum(len(some) for some, _ in rows[height - 1 :])
            rows[height - 1 :] = [([], [(f" … and {left_out} more nodes", DIM)])]
        hits = [ClickRegion(0, y, width, "node", some[0]) for y, (some, _) in enumerate(rows) if some]
        return Drawing([line for _, line in rows], tuple(hits))

    def _heading(self, columns: list[Column], shown: message_order.Order, *, is_first: bool) -> Line:
        """Another ring has numbers of its own, and else the same columns."""
        line: Line = []
        for column in columns:
            head = column.head if is_first else ""
            line += fit_line(shown.ruler() if column.draw is _order else [(head, DIM)], column.width)
        return line

    def _rows(
        self, moment: RenderContext, columns: list[Column], shown: message_order.Order, nodeids: list[int]
    ) -> Iterator[tuple[list[int], Line]]:
        """A line per node; of many nodes one for all that differ in nothing but times, which it leaves out."""
        view = moment.state
        told = {nodeid: self._cells(view.nodes[nodeid], moment, columns, shown) for nodeid in nodeids}

        def look(nodeid: int) -> str:
            own = nodeid if nodeid == moment.selected_node or nodeid in moment.marked_nodes else 0
            return str([own, *(text for column, text in zip(columns, told[nodeid], strict=True) if column.sets_apart)])

        for some in message_order.together(nodeids, look):
            cells = told[some[0]]
            if len(some) > 1:
                same = [all(told[nodeid][at] == text for nodeid in some) for at, text in enumerate(cells)]
                cells = [text if is_same else [] for text, is_same in zip(cells, same, strict=True)]
                cells[0] = [(f" {' '.join(list_node_labels(view, some))}", HEADING)]
            yield (
                some,
                [part for column, text in zip(columns, cells, strict=True) for part in fit_line(text, column.width)],
            )

    def _cells(
        self, node: NodeSnapshot, moment: RenderContext, columns: list[Column], shown: message_order.Order
    ) -> list[Line]:
        own = shown.row(node.info.nodeid)
        return [
            own if column.draw is _order else column.draw(node, moment, self.changes, column.width)
            for column in columns
        ]
