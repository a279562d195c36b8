"""The one order of all messages, and what of it each node has: a column per message, a line per node.

What all have, and know that all have, is one line without a gap: history. What is newer stands in pieces: `━━━` a
node has it, and all that came before; `╌╌╌` it has it, but must keep it back, as it misses one before; `✖` it
missed it, `?` it asks for it through the token, `·` it is on its way; `+2` a node has two more to send. A new
ring begins behind `┃`, with numbers of its own: whoever comes along has the same before it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import NamedTuple

from totemviz.narration.formatting import MAX_LISTED_NODES, list_node_labels
from totemviz.state.cluster import ClusterState
from totemviz.state.multicasts import MessageKey, MulticastProgress
from totemviz.totem.effects import RingId
from totemviz.tui.render import glyphs
from totemviz.tui.render.context import RenderContext
from totemviz.tui.render.spans import (
    DIM,
    DOWN_GLYPH,
    ERROR,
    FAINT,
    HEADING,
    PENDING_GLYPH,
    PLAIN,
    REQUESTED_GLYPH,
    TOKEN,
    TOKEN_GLYPH,
    USER,
    ClickRegion,
    Drawing,
    Line,
    Span,
    clip_line,
    fit_line,
)
from totemviz.tui.widgets.base import Panel

CELL, LARGE_CELL = 4, 6
"""Cells a message takes: in a table three of its number, and a gap."""

OLD = 3
"""So many messages of the ring before stand in front of the first ones of a new ring."""

NEW_RING, LEFT_OUT = "┃", "…"
NO_TOKEN = ("none", "lost")


class Signs(NamedTuple):
    """What a message is drawn with that a node has, and one that it keeps back: a sign at each end, one between."""

    has: str = "━━━"
    waits: str = "╌╌╌"


LINES = Signs()
ALONE = Signs("███", "░░░")
TOP, MIDDLE, BOTTOM = Signs("███", "┌─┐"), Signs("███", "│ │"), Signs("███", "└─┘")
"""A large one of one row; the rows of a larger one."""


def groups(view: ClusterState) -> dict[RingId | None, list[int]]:
    """The nodes by the ring whose order they share; who has none is with the first.

    Who is about to enter a new ring that is up for others is with these already.
    """
    shelves = view.multicasts.receive_states
    up = {shelf.ring_id for shelf in shelves.values()}
    found: dict[RingId | None, list[int]] = {}
    for nodeid, node in sorted(view.nodes.items()):
        if nodeid in shelves:
            ring_id = node.ring_id if node.state == "RECOVERY" and node.ring_id in up else shelves[nodeid].ring_id
            found.setdefault(ring_id, []).append(nodeid)
    first = next(iter(found), None)
    found[first] = sorted({*found.get(first, ()), *(view.nodes.keys() - shelves.keys())})
    return found


def together(nodeids: Collection[int], look: Callable[[int], object]) -> list[list[int]]:
    """Who has a row of the table: each of few nodes; of many, all that look alike."""
    if len(nodeids) <= MAX_LISTED_NODES:
        return [[nodeid] for nodeid in nodeids]
    found: dict[object, list[int]] = {}
    for nodeid in nodeids:
        found.setdefault(look(nodeid), []).append(nodeid)
    return [*found.values()]


class Order:
    """The latest messages of a ring, and room for those that come: each keeps its column for a while.

    What is missing somewhere longer than that stands on the left, behind what all have.
    """

    def __init__(self, view: ClusterState, ring_id: RingId | None, width: int, cell: int = CELL) -> None:
        self.view, self.messages, self.ring_id, self.cell = view, view.multicasts, ring_id, cell
        self.columns: list[MessageKey | str] = []
        """Messages, `NEW_RING` and `LEFT_OUT`."""
        self._safe: list[bool] = []
        shelves = {nodeid: shelf for nodeid, shelf in self.messages.receive_states.items() if shelf.ring_id == ring_id}
        if ring_id is None or not shelves:
            return
        begin = max(shelf.first_seq for shelf in shelves.values())
        arus = [self.messages.get_aru(nodeid, ring_id) for nodeid in shelves]
        self.top = max([begin - 1, *arus, *(seq for ring, seq in self.messages.messages if ring == ring_id)])
        past: list[MessageKey | str] = []
        if (
            old := next((shelf.previous for shelf in shelves.values() if shelf.previous is not None), None)
        ) is not None:
            past = [*((old[0], seq) for seq in range(max(1, old[1] - OLD + 1), old[1] + 1)), NEW_RING]
        count, half = width // cell, max(1, width // cell // 2)
        over = len(past) + self.top - begin + 2 - count
        out = -(-over // half) * half if over > 0 else 0
        first = begin - len(past)  # as if those before had numbers, too
        self.columns = [
            past[place] if place < len(past) else (ring_id, first + place) for place in range(out, out + count)
        ]
        hole = min(aru for aru in arus if aru >= 0) + 1 if max(arus) >= 0 else 0
        if begin <= hole <= self.top and out > len(past) + hole - begin and count > OLD:
            left = [(ring_id, seq) for seq in (hole - 1, hole) if seq >= begin]
            self.columns[: len(left) + 1] = [*left, LEFT_OUT]
        self._safe = [self._is_safe(column) for column in self.columns]

    def _is_ahead(self, column: MessageKey) -> bool:
        return column[0] == self.ring_id and column[1] > self.top

    def _is_safe(self, column: MessageKey | str) -> bool:
        """Whether all members have it, and know that."""
        if isinstance(column, str) or self._is_ahead(column):
            return False
        return column[0] != self.ring_id or column[1] <= self.messages.safe.get(column[0], 0)

    def _sign(self, text: str, role: str) -> Span:
        """In the middle of a message's cells."""
        return f"{text:^{self.cell - 1}} ", role

    def _drawn(self, signs: str, role: str, gap: str = " ") -> Span:
        """As wide as a message."""
        return signs[0] + signs[1] * (self.cell - 3) + signs[2] + gap, role

    def ruler(self) -> Line:
        """The numbers of the messages; the two that are on the token stand out."""
        visit = self.view.visit
        token = (visit.passed or visit.received) if visit is not None else None
        here = visit is not None and visit.received is not None and visit.received.ring_id == self.ring_id
        is_there = here and self.view.token.status not in NO_TOKEN
        on_token = (token.aru, token.seq) if token is not None and is_there else ()
        line: Line = []
        for column in self.columns:
            if isinstance(column, str):
                line.append(self._sign(column, DIM))
                continue
            is_on_token = column[0] == self.ring_id and column[1] in on_token
            role = TOKEN if is_on_token else _role(self.messages.messages.get(column), DIM)
            line.append(self._sign("" if self._is_ahead(column) else str(column[1])[1 - CELL :], role))
        return line

    def named(self) -> Line:
        """The file that your latest message is about, so that it ends over its number."""
        for place, column in reversed([*enumerate(self.columns)]):
            if not isinstance(column, str) and (carried := self.view.write_tracker.find_changes_in_packet(*column)):
                text = f"✎ {carried[0][0].path.rsplit('/', 1)[-1]}"
                return [(f"{text:>{(place + 1) * self.cell - 1}}", USER)]
        return []

    def told(self) -> Line:
        """What the token tells: up to where all have everything; nothing of a ring that some were not in."""
        shelves = [shelf for shelf in self.messages.receive_states.values() if shelf.ring_id == self.ring_id]
        is_shared = len({shelf.previous for shelf in shelves}) == 1
        text = ""
        for column, is_safe in zip(self.columns, self._safe, strict=True):
            is_told = is_safe and (is_shared or column[0] == self.ring_id)
            text += ("━" if is_told else " ") * self.cell
        return [(text.rstrip()[:-1], TOKEN)] if text.strip() else []

    def row(self, nodeid: int, signs: Signs = LINES) -> Line:
        """What a node has of them."""
        if nodeid not in self.messages.receive_states:
            return []
        arus: dict[RingId, int] = {}
        line: Line = []
        for place, column in enumerate(self.columns):
            if isinstance(column, str):
                text, role = self._sign(column, DIM)
            else:
                if column[0] not in arus:
                    arus[column[0]] = self.messages.get_aru(nodeid, column[0])
                aru = arus[column[0]]
                if self._safe[place] and column[1] <= aru:
                    joined = place + 1 < len(self._safe) and self._safe[place + 1]
                    text, role = self._drawn(
                        signs.has, DIM if signs == LINES else FAINT, signs.has[0] if joined else " "
                    )
                else:
                    text, role = self._news(nodeid, column, aru, signs)
            if line and line[-1][1] == role:  # most of it is one long piece
                text = line.pop()[0] + text
            line.append((text, role))
        return line

    def _news(self, nodeid: int, column: MessageKey, aru: int, signs: Signs) -> Span:
        """A message that is not known to be everywhere."""
        seq, message, shelf = column[1], self.messages.messages.get(column), self.messages.receive_states[nodeid]
        is_first = signs in (LINES, ALONE, TOP)
        role = _role(message, PLAIN if signs == LINES else DIM)
        if self._is_ahead(column):
            is_told = seq == self.top + 1 and is_first and len(self.view.nodes) <= MAX_LISTED_NODES
            queue = self.view.nodes[nodeid].queue
            return self._sign(f"+{queue}" if is_told and queue > 0 else "", PLAIN)
        if seq <= aru:
            return self._drawn(signs.has, role)
        if column[0] != shelf.ring_id or shelf.aru < 0:
            return self._sign("", PLAIN)  # it has no part in it, or nothing is known of it
        if message is not None and nodeid in message.received:
            return self._drawn(signs.waits, role)
        if not is_first:
            return self._sign("", PLAIN)
        if message is not None and nodeid in message.requested_by:
            return self._sign(REQUESTED_GLYPH, ERROR)
        is_lost = (message is not None and nodeid in message.lost) or (seq == aru + 1 and not self.messages.simulated)
        return self._sign(DOWN_GLYPH, ERROR) if is_lost else self._sign(PENDING_GLYPH, FAINT)


def _role(message: MulticastProgress | None, role: str) -> str:
    """Blue is yours."""
    return USER if message is not None and message.is_user_write else role


NAME = 13
"""Cells for a node's letter, or its state."""

TALL_UP_TO = 3


class OrderPanel(Panel):
    """The order alone, as large as it may be."""

    def draw(self, context: RenderContext, width: int, height: int) -> Drawing:
        view, found = context.state, []
        for ring_id, nodeids in groups(view).items():
            shown = Order(view, ring_id, width - NAME, CELL)
            looks = {nodeid: str((view.nodes[nodeid].state, shown.row(nodeid))) for nodeid in nodeids}
            found.append((ring_id, together(nodeids, looks.__getitem__)))
        room = (height - 3 * len(found) + 1) // max(1, sum(len(rows) for _, rows in found))
        tall = min(TALL_UP_TO, max(1, room - 1))
        gap: list[Line] = [[]] if room > tall else []
        lines: list[Line] = []
        hits: list[ClickRegion] = []
        for ring_id, rows in found:
            lines += gap if lines else []
            shown = Order(view, ring_id, width - NAME, LARGE_CELL if tall > 2 else CELL)
            lines.append([*fit_line([("message", DIM)], NAME), *shown.ruler()])
            for some in rows:
                hits += [ClickRegion(0, len(lines) + part, width, "node", some[0]) for part in range(tall)]
                lines += self._drawn(context, shown, some, tall)
                lines += gap
            if told := shown.told():
                mark = " " if view.token.status in NO_TOKEN else TOKEN_GLYPH
                lines.append([*fit_line([(f"{mark} all have", TOKEN)], NAME), *told])
        if len(lines) < height and (name := shown.named()):
            lines.insert(0, [*fit_line([], NAME), *name])
            hits = [hit._replace(y=hit.y + 1) for hit in hits]
        above = max(0, height - len(lines)) // 2
        lines = [*([[]] * above), *(clip_line(line, width) for line in lines[:height])]
        return Drawing(lines, tuple(hit._replace(y=hit.y + above) for hit in hits if hit.y < height))

    def _drawn(self, moment: RenderContext, shown: Order, some: list[int], tall: int) -> list[Line]:
        """What a node has, or some that have the same, in so many lines."""
        node = moment.state.nodes[some[0]]
        name: Line = [
            glyphs.draw_node_label(moment.state, node, moment.selected_node),
            (" ", PLAIN),
            glyphs.draw_status_glyphs(moment.state, node)[0],
        ]
        if len(some) > 1:
            name = [(" ".join(list_node_labels(moment.state, some)), HEADING)]
        word: Line = [glyphs.draw_state_name(node)] if node.state != "OPERATIONAL" else []
        beside = [name, word] if tall > 1 else [[*name, (" ", PLAIN), *word]]
        signs = [TOP, *[MIDDLE] * (tall - 2), BOTTOM] if tall > 1 else [ALONE]
        return [
            [*fit_line(beside[part] if part < len(beside) else [], NAME), *shown.row(node.info.nodeid, sign)]
            for part, sign in enumerate(signs)
        ]
