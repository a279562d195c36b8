"""The nodes table: one line per node, columns as room allows; in the middle what it has of the one order."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from totemviz.narration.formatting import NAMED_UP_TO, letters, span, votes
from totemviz.narration.guest_status import device_votes
from totemviz.state.cluster import ClusterView
from totemviz.state.node import NodeView
from totemviz.state.watchdog import danger
from totemviz.tui.render import glyphs
from totemviz.tui.render.context import Moment
from totemviz.tui.render.spans import (
    BLOCKED_MARK,
    DIM,
    FAINT,
    GOOD,
    HEAD,
    PLAIN,
    TROUBLE,
    UNKNOWN_MARK,
    YES,
    YOU,
    Drawing,
    Hit,
    Line,
    cell,
    number,
)
from totemviz.tui.widgets import message_order
from totemviz.tui.widgets.base import Lit, Panel
from totemviz.units import MS, SECOND

Draw = Callable[[NodeView, Moment, Lit, int], Line]


def table_rows(view: ClusterView, at_most: int = 6) -> int:
    """How many rows the table gets: a heading for each ring, and a line for each node, or for those that are alike."""
    return min(max(1, min(len(view.nodes), NAMED_UP_TO)) + len(message_order.groups(view)), at_most)


class Column(NamedTuple):
    """A column of the table; ``rank`` 0 always stays, the highest goes first when there is no room.

    ``sets_apart``: who differs in it has a row of its own, also among many nodes. ``is_known``: of a recorded node.
    """

    head: str
    width: int
    rank: int
    draw: Draw
    sets_apart: bool = True
    is_known: Callable[[NodeView], bool] = lambda node: True


def _name(node: NodeView, moment: Moment, lit: Lit, width: int) -> Line:
    name = glyphs.named(moment.view, node, moment.chosen)
    left, right = (("[", YOU), ("]", YOU)) if node.info.nodeid in moment.marked else ((" ", PLAIN), (" ", PLAIN))
    return [left, name, right, *glyphs.marks(moment.view, node), (glyphs.own_name(node), DIM)]


def _state(node: NodeView, moment: Moment, lit: Lit, width: int) -> Line:
    if threat := danger(node, moment.now_ns):
        return [(f"resets {threat.left_ns // SECOND} s", TROUBLE)]
    word, role = glyphs.state_word(node, taught=moment.taught)
    return [lit.span(f"{node.info.nodeid} state", word, role)]


def _order(node: NodeView, moment: Moment, lit: Lit, width: int) -> Line:
    """Drawn by the panel, which knows the columns."""
    return []


def _timer(node: NodeView, moment: Moment, lit: Lit, width: int) -> Line:
    """What the node waits for, and how long it still does: a bar that runs out, once a tenth of the time is over."""
    what, deadline_ns, length_ms = "token", node.token_deadline_ns, node.token_ms
    if node.state == "GATHER":
        what, length_ms = "answers", moment.view.timeout_ms(node.info.nodeid, "consensus")
        deadline_ns = node.state_since_ns + length_ms * MS
    if node.state == "DOWN" or deadline_ns < 0 or not length_ms:
        return [("–", DIM)]
    left_ns = max(0, deadline_ns - moment.now_ns)
    share, time = left_ns / (length_ms * MS), span(left_ns) if left_ns else "over"
    word = f"{what} " if width >= TIMER_WIDTH + TIMER_WORD else ""
    if share > CALM:
        return [(word + time, DIM)]
    room = width - len(word) - len(time) - 2
    full, role = round(share * room), TROUBLE if share < 0.25 else PLAIN
    return [(word, DIM), ("━" * full, role), ("─" * (room - full), FAINT), (f" {time}", role)]


def _pmxcfs(node: NodeView, moment: Moment, lit: Lit, width: int) -> Line:
    if node.is_blocked and any("pmxcfs" in process for process in node.blocked_processes):
        return [lit.span(f"{node.info.nodeid} pmxcfs", "blocked", TROUBLE)]
    if not node.pmxcfs_alive:
        word = UNKNOWN_MARK if moment.recorded else "down"
        return [lit.span(f"{node.info.nodeid} pmxcfs", word, DIM if moment.recorded else TROUBLE)]
    if node.dcdb_mode.endswith("ERROR"):  # which one is too long for here, the node page tells
        return [lit.span(f"{node.info.nodeid} pmxcfs", "error", TROUBLE)]
    return [lit.span(f"{node.info.nodeid} pmxcfs", node.dcdb_mode.lower().replace("_", " ") or "starts", PLAIN)]


def _disk(node: NodeView, moment: Moment, lit: Lit, width: int) -> Line:
    if node.stalled_until_ns > moment.now_ns:
        return [(node.disk, PLAIN), (" stalled", TROUBLE)]
    if node.disk_trouble:
        return [(node.disk, PLAIN), (f" {node.disk_trouble.replace('_', ' ')}", TROUBLE)]
    if node.loaded_until_ns > moment.now_ns:
        return [(node.disk, PLAIN), (" busy", TROUBLE)]
    return [lit.span(f"{node.info.nodeid} disk", node.disk or UNKNOWN_MARK, PLAIN if node.disk else DIM)]


def _fsync(node: NodeView, moment: Moment, lit: Lit, width: int) -> Line:
    if node.fsync_since_ns >= 0 and node.state != "DOWN":
        waits_ns = moment.now_ns - node.fsync_since_ns
        return [(f"{BLOCKED_MARK}{span(waits_ns)}", TROUBLE if waits_ns > 100 * MS else PLAIN)]
    if not node.disk:
        return [(UNKNOWN_MARK, DIM)]
    if node.last_fsync_ns >= 0:
        return [(f"last {span(node.last_fsync_ns)}", DIM)]
    return [("–", DIM)]


def _quorum(node: NodeView, moment: Moment, lit: Lit, width: int) -> Line:
    if node.quorate is None:
        return [(UNKNOWN_MARK if moment.recorded else "–", DIM)]
    told = votes(node)
    if told and width < VOTES_WIDTH:
        told = f"{node.votes}/{sum(peer.info.votes for peer in moment.nodes) + device_votes(moment.view)}"
    text = f"{told} {YES if node.quorate else '✖'}".strip()
    return [lit.span(f"{node.info.nodeid} quorum", text, GOOD if node.quorate else TROUBLE)]


def _version(node: NodeView, moment: Moment, lit: Lit, width: int) -> Line:
    if not (node.pmxcfs_alive or moment.recorded):
        return [("–", DIM)]
    versions = [other.version for other in moment.nodes if other.version >= 0]
    behind = node.version >= 0 and node.version < max(versions)
    version = lit.span(f"{node.info.nodeid} version", number(node.version), TROUBLE if behind else PLAIN)
    return [version, (" behind", TROUBLE)] if behind else [version]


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
"""Columns of rank ``LITTLE`` say nothing new most of the time."""


def choose(width: int, longest: int = 0, *, few: bool = False, known: Sequence[Column] = COLUMNS) -> list[Column]:
    """The columns that fit; the order takes what is left over. ``longest``: characters of a node's names."""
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

    about = (
        "A line per node. In the middle the one order of all messages: ━ it has this one and all before, ╌ it has "
        "it but misses one before, ✖ it missed it, ? it asks for it, · it is on its way. What all have is one line. "
        "┃ a new ring. Then: what it waits for and how long, pmxcfs, its disk, votes, the version of its /etc/pve."
    )

    def title(self, moment: Moment) -> str:
        return "nodes" if moment.few else "nodes · which messages each has"

    def draw(self, moment: Moment, width: int, height: int) -> Drawing:
        own = max((len(glyphs.own_name(node)) for node in moment.nodes), default=0)
        longest = own + 3 if own else max((len(glyphs.letter(node)) for node in moment.nodes), default=0)
        known = [one for one in COLUMNS if not moment.recorded or any(map(one.is_known, moment.nodes))]
        columns = choose(width, longest, few=bool(moment.few), known=known)
        rows: list[tuple[list[int], Line]] = []
        for ring_id, nodeids in message_order.groups(moment.view).items():
            shown = message_order.Order(
                moment.view, ring_id, sum(column.width for column in columns if column.draw is _order)
            )
            rows.append(([], self._heading(columns, shown, is_first=not rows)))
            rows += self._rows(moment, columns, shown, nodeids)
        if len(rows) > height:  # a ruler without numbers gives way to a node
            rows = [one for one in rows if one[0] or any(text.strip(" ┃") for text, _ in one[1])]
        if len(rows) > height:
            left_out = sum(len(some) for some, _ in rows[height - 1 :])
            rows[height - 1 :] = [([], [(f" … and {left_out} more nodes", DIM)])]
        hits = [Hit(0, y, width, "node", some[0]) for y, (some, _) in enumerate(rows) if some]
        return Drawing([line for _, line in rows], tuple(hits))

    def _heading(self, columns: list[Column], shown: message_order.Order, *, is_first: bool) -> Line:
        """Another ring has numbers of its own, and else the same columns."""
        line: Line = []
        for column in columns:
            head = column.head if is_first else ""
            line += cell(shown.ruler() if column.draw is _order else [(head, DIM)], column.width)
        return line

    def _rows(
        self, moment: Moment, columns: list[Column], shown: message_order.Order, nodeids: list[int]
    ) -> Iterator[tuple[list[int], Line]]:
        """A line per node; of many nodes one for all that differ in nothing but times, which it leaves out."""
        view = moment.view
        told = {nodeid: self._cells(view.nodes[nodeid], moment, columns, shown) for nodeid in nodeids}

        def look(nodeid: int) -> str:
            own = nodeid if nodeid == moment.chosen or nodeid in moment.marked else 0
            return str([own, *(text for column, text in zip(columns, told[nodeid], strict=True) if column.sets_apart)])

        for some in message_order.together(nodeids, look):
            cells = told[some[0]]
            if len(some) > 1:
                same = [all(told[nodeid][at] == text for nodeid in some) for at, text in enumerate(cells)]
                cells = [text if is_same else [] for text, is_same in zip(cells, same, strict=True)]
                cells[0] = [(f" {' '.join(letters(view, some))}", HEAD)]
            yield some, [part for column, text in zip(columns, cells, strict=True) for part in cell(text, column.width)]

    def _cells(self, node: NodeView, moment: Moment, columns: list[Column], shown: message_order.Order) -> list[Line]:
        own = shown.row(node.info.nodeid)
        return [
            own if column.draw is _order else column.draw(node, moment, self.lit, column.width) for column in columns
        ]
