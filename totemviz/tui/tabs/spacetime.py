"""The space-time diagram: nodes as columns, time as one reads, states as shading; beside each row, what happens in it.

What a row is tells ``rows.py``. A click on one goes to its event. What lies ahead of the cursor is drawn faintly.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator
from itertools import chain
from typing import Any, ClassVar

from textual.binding import Binding, BindingType

from totemviz.narration.formatting import span
from totemviz.totem import effects as totem
from totemviz.trace.events import Event
from totemviz.tui.render import glyphs
from totemviz.tui.render.braille_canvas import Canvas
from totemviz.tui.render.context import Moment
from totemviz.tui.render.spans import (
    CURSOR,
    DIM,
    DOWN_MARK,
    FAINT,
    HEAD,
    ON_BLOCKED,
    ON_CURSOR,
    ON_FORMING,
    ON_TROUBLE,
    PLAIN,
    TOKEN,
    TOKEN_MARK,
    TROUBLE,
    Drawing,
    Hit,
    Line,
    clip,
    clock,
    measured,
)
from totemviz.tui.tabs.events import EventIndex
from totemviz.tui.tabs.spacetime_model import (
    GAP_NS,
    TOKENS,
    Flight,
    Lifelines,
    Row,
    Rows,
    folded,
    has_arrived,
    label_of,
    told,
)
from totemviz.tui.widgets.base import Moving, Page

GUTTER = 13
NARROWEST, WIDEST = 2, 14
"""Cells from one node to the next."""
CHUNK, SIZES = 256, (1, 4)
"""A picture is made of the events of the cursor's chunk, of two before it and of one after it; if that is too little
for it, of greater ones."""
STORY, ROTATIONS, EVERYTHING = range(3)
"""How much is shown, by zoom."""
STORY_ROWS = 100
MORE_SECONDS = 0.02
SENDER = "●"

LOOKS = {
    "orf_token": ("━", TOKEN),
    "again": ("━", TOKEN),
    "memb_commit_token": ("═", TOKEN),
    "mcast": ("─", HEAD),
    "memb_join": ("╌", TROUBLE),
}
LIVES = {"GATHER": ("┊", ON_TROUBLE), "COMMIT": ("║", ON_FORMING), "RECOVERY": ("║", ON_FORMING), "DOWN": (" ", "")}


class SpaceTime(Moving):
    """Follows the cursor; with the focus, up and down go from row to row, r shows more or less."""

    page = Page("space-time", "1", "space-time diagram")
    about = (
        "Time runs as you read. The token ◆ goes to the right, and from the last node on in the next "
        "row; thin lines are messages from ● to everybody, grounds are states. ↑ ↓ go from row to row."
    )

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("r", "zoom", "every datagram; only the story; again", show=False),
    ]

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(id=id)
        self.zoom = ROTATIONS
        self._lives = Lifelines()
        self._story = EventIndex(lambda event: label_of(event) is not None)
        self._made: dict[int, tuple[tuple[Any, ...], Rows]] = {}
        self._kept: tuple[tuple[Any, ...], dict[tuple[int, ...], Line]] = ((), {})
        self._ends: list[int] = []
        self._current = 0

    def _stretch(self, moment: Moment, size: int) -> Rows:
        """The rows around the cursor. They are made once for a whole stretch, so that a step costs little."""
        timeline, nodes = moment.timeline, tuple(node.info.nodeid for node in moment.nodes)
        if self.zoom == STORY:
            if not self._story.sync(timeline):
                self.set_timer(MORE_SECONDS, self.redraw)
            here, rows = self._story.row_of(moment.position), Rows(nodes)
            some = range(max(0, here - STORY_ROWS), min(len(self._story), here + STORY_ROWS))
            events = [timeline[self._story.event_id(number)] for number in some]
        else:
            chunk = size * (CHUNK + 2 * len(nodes) ** 2)  # everybody hears everybody
            number = moment.position // chunk
            made_of = timeline, number, nodes, self.zoom, moment.keep
            if size not in self._made or self._made[size][0] != made_of:
                self._made[size] = made_of, Rows(nodes, max(0, number - 2) * chunk, every=self.zoom == EVERYTHING)
            rows = self._made[size][1]
            events = timeline[rows.end : (number + 2) * chunk]
        rows.take(events, moment.keep)
        return rows

    def _around(self, moment: Moment, above: int) -> tuple[list[Row], int, int]:
        """Rows that fill the room above the cursor, if there are so many; which is its own; the end of the last one."""
        for size in SIZES:
            found = self._stretch(moment, size)
            number = max(0, bisect_right(found.rows, moment.position, key=lambda row: row.first.id) - 1)
            here = found.rows[number : number + 1]
            rows = [*folded(found.rows, here)] if self.zoom == ROTATIONS else found.rows
            current = rows.index(here[0]) if here else 0
            if current >= above:
                return rows, current, found.end
        if here and self.zoom == ROTATIONS:  # there is room to see the token go round
            newest = found.rows[max(0, number - above + current) : number]
            rows = [*folded(found.rows, {*here, *(row for row in newest if row.kind == "orf_token")})]
            current = rows.index(here[0])
        return rows, current, found.end

    def draw(self, moment: Moment, width: int, height: int) -> Drawing:
        if not self._lives.sync(moment.timeline):
            self.set_timer(MORE_SECONDS, self.redraw)
        above = (height - 1) * 2 // 3
        rows, current, end = self._around(moment, above)
        if not rows or not moment.nodes or height < 2 or width < GUTTER + NARROWEST * len(moment.nodes):
            return Drawing([[(" nothing yet" if moment.keep is None else " nothing like that near here", DIM)]])
        top = max(0, min(current - above, len(rows) - height + 1))
        after = [*(row.first.id for row in rows[top + 1 : top + height]), end]
        rows = rows[top : top + height - 1]
        self._ends, self._current = [event_id - 1 for event_id in after[: len(rows)]], current - top
        made_of = moment.timeline, moment.keep, self.zoom, width, tuple(glyphs.letter(node) for node in moment.nodes)
        if self._kept[0] != made_of:
            self._kept = made_of, {}
        pairs = [*zip(rows, self._ends, strict=True)]
        picture = _Picture(pairs, self._current, moment, self._lives, width, self._kept[1])
        return Drawing([picture.head(), *picture.lines()], tuple(picture.hits()))

    def action_zoom(self) -> None:
        """More; after all there is, only the story."""
        self.zoom = (self.zoom + 1) % len((STORY, ROTATIONS, EVERYTHING))
        self.redraw()

    def action_move(self, lines: int) -> None:
        if self._ends:
            at = max(0, min(len(self._ends) - 1, self._current + lines))
            self.post_message(self.Chosen("event", self._ends[at]))


class _Picture:
    """One drawing of some rows, each with the last event before the next one.

    ``kept``: how rows look that are over or lie ahead: a step changes the others only.
    """

    def __init__(
        self,
        rows: list[tuple[Row, int]],
        current: int,
        moment: Moment,
        lives: Lifelines,
        width: int,
        kept: dict[tuple[int, ...], Line],
    ) -> None:
        self.width, self.kept = width, kept
        self.rows, self.current, self.moment, self.lives = rows, current, moment, lives
        self.position = moment.position
        self.names = {node.info.nodeid: glyphs.letter(node) for node in moment.nodes}
        self.step = max(NARROWEST, min(WIDEST, (width * 6 // 10 - GUTTER) // len(self.names)))
        self.columns = {nodeid: GUTTER + 1 + i * self.step for i, nodeid in enumerate(self.names)}
        self.canvas = Canvas(width, 1)

    def head(self) -> Line:
        """The names of the columns."""
        canvas = Canvas(self.width, 1)
        for node in self.moment.nodes:
            x, (name, role) = self.columns[node.info.nodeid], glyphs.named(self.moment.view, node, self.moment.chosen)
            more = f" {node.info.name}" if node.info.name != name else ""
            for text, its_role in (
                (name[: max(1, self.step - 2)], role),
                *glyphs.marks(self.moment.view, node),
                (more, DIM),
            ):
                if x + (width := measured(text)[1]) < self.columns[node.info.nodeid] + self.step:
                    x = canvas.text(x, 0, text, its_role) + width
        return canvas.lines()[0]

    def lines(self) -> Iterator[Line]:
        """All rows: their time, the nodes' lives, what is sent, and words."""
        before_ns = -1
        for y, (row, last_id) in enumerate(self.rows):
            ends = [end.id for flight in row.flights for end in flight.ends.values()]
            is_ahead, is_over = row.first.id > self.position, max(last_id, *ends, 0) <= self.position
            key = row.first.id, last_id, row.times, len(row.labels), len(ends), before_ns, is_ahead
            is_kept = y != self.current and (is_ahead or is_over)
            line = self.kept.get(key) if is_kept else None
            if line is None:
                line = self._line(row, last_id, before_ns, is_current=y == self.current)
                if is_kept:
                    self.kept[key] = line
            yield line
            before_ns = max(row.first.time_ns, self.moment.view.time_ns) if y == self.current else row.first.time_ns

    def _line(self, row: Row, last_id: int, before_ns: int, *, is_current: bool) -> Line:
        self.canvas, time_ns = Canvas(self.width, 1), row.first.time_ns
        if is_current:
            self.canvas.shade(0, 0, self.width, ON_CURSOR)
            text, role = f"▸{clock(max(time_ns, self.moment.view.time_ns)):>{GUTTER - 2}}", CURSOR
        elif before_ns < 0:
            text, role = clock(time_ns), DIM
        else:
            text = f"+{span(time_ns - before_ns)}" if time_ns > before_ns else ""
            role = PLAIN if time_ns - before_ns >= GAP_NS else DIM
        self.canvas.text(0, 0, f"{text:>{GUTTER - 1}}", self._seen(row.first, role))
        self._draw_lives(row.first, last_id)
        signs = [self._draw_flight(row.kind, flight, is_current=is_current) for flight in row.flights]
        for x, sign, role in sorted(chain(*signs), key=lambda sign: sign[1] == SENDER):
            self.canvas.text(x, 0, sign, role)
        self._draw_words(row)
        return self.canvas.lines()[0]

    def _seen(self, event: Event, role: str) -> str:
        return role if event.id <= self.position else FAINT

    def _draw_lives(self, first: Event, last_id: int) -> None:
        is_ahead = first.id > self.position
        for nodeid, x in self.columns.items():
            life = self.lives.at(nodeid, last_id if is_ahead else min(last_id, self.position))
            sign, ground = LIVES.get(life.state, ("│", ""))
            if life.blocked and life.state != "DOWN":
                sign, ground = "▒", ON_BLOCKED
            if ground and not is_ahead:
                self.canvas.shade(x - 1, 0, 3, ground)
            self.canvas.text(x, 0, sign, self._seen(first, TROUBLE if ground in (ON_TROUBLE, ON_BLOCKED) else DIM))

    def _draw_flight(self, kind: str, flight: Flight, *, is_current: bool) -> Iterator[tuple[int, str, str]]:
        """Its line, solid as far as it came. Yields what stands on it, for that is drawn over all lines."""
        body: Any = flight.sent.body
        x, is_token = self.columns[flight.sent.node], kind in TOKENS
        line, role = LOOKS.get(kind, ("┄", DIM))
        role = self._seen(flight.sent, role)
        dotted, solid = [x], [x]
        for target in (body.target,) if body.target else self.columns.keys() - {flight.sent.node}:
            end, to = flight.ends.get(target), self.columns.get(target, x)
            if not (is_token or has_arrived(end) or self.lives.has_part(target, flight, kind)):
                continue
            if wraps := is_token and to <= x:  # it goes on in the next row
                to = x + min(self.step - 1, 4)
            there = (x + to) // 2 if is_token else to
            if end is None or flight.sent.id <= self.position < end.id:
                dotted.append(to)
                if is_token and (end is not None or is_current):
                    solid.append(there)
                    yield there, TOKEN_MARK, role
            elif not has_arrived(end):
                (solid if is_token else dotted).append(there)
                yield there, DOWN_MARK, self._seen(end, TROUBLE)
            else:
                solid.append(to)
                is_taken = isinstance(end.body, totem.TokenReceived) and not wraps
                yield to, TOKEN_MARK if is_taken else "▸" if to > x else "◂", role
        for sign, reached in (("┄", dotted), (line, solid)):
            self.canvas.text(min(reached), 0, sign * (max(reached) - min(reached)), role)
        yield x, TOKEN_MARK if is_token else SENDER, role

    def _draw_words(self, row: Row) -> None:
        x = max(self.columns.values()) + min(self.step, 6) + 1
        line: Line = []
        for who, words, role, is_ahead in told(row, self.names, self.position):
            text = glyphs.with_letters(words, self.moment.nodes)
            line += [(who and f"{who} ", FAINT if is_ahead else HEAD), (f"{text}   ", FAINT if is_ahead else role)]
        for text, role in clip(line, self.width - x):
            x = self.canvas.text(x, 0, text, role) + measured(text)[1] if text else x

    def hits(self) -> Iterator[Hit]:
        """Every row leads to its events: beside a lifeline to that node's, elsewhere to its end."""
        for nodeid, x in self.columns.items():
            yield Hit(x, 0, self.step, "node", nodeid)
        for y, (row, last_id) in enumerate(self.rows, start=1):
            own = {event.node: event.id for event, _ in row.labels}
            for flight in row.flights:
                own |= {flight.sent.node: flight.sent.id, **{nodeid: end.id for nodeid, end in flight.ends.items()}}
            for nodeid in own.keys() & self.columns.keys():
                yield Hit(self.columns[nodeid] - 1, y, self.step, "event", own[nodeid])
            yield Hit(0, y, self.width, "event", last_id)
