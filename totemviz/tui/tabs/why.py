"""Why did this happen? The causes of the event at the cursor, back to the first, drawn and told.

The story is ``trace.why``'s. It is a small graph: a lane per node, time flowing down, an arrow from each cause to its
effect. Beside the main line stands what else somebody did that led there, with a fainter arrow. Ordinary steps are
folded into one row. To the right of the lanes each event is told in its sentence.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import pairwise
from typing import NamedTuple

from totemviz.analysis.causal_chain import BEGINNINGS, Link, Story, story
from totemviz.analysis.causal_graph import Causes
from totemviz.analysis.focus_event import subject
from totemviz.narration.event_text import look_of, sentence
from totemviz.narration.formatting import folded_words, wall_time, who
from totemviz.state.cluster import ClusterView
from totemviz.trace import events as ev
from totemviz.trace.events import Event
from totemviz.tui.render.braille_canvas import Canvas
from totemviz.tui.render.context import Moment
from totemviz.tui.render.glyphs import SIGNS
from totemviz.tui.render.spans import CHOSEN, CURSOR, DIM, FAINT, HEAD, PLAIN, YOU, Drawing, Hit, Line, clock, fit, wrap
from totemviz.tui.tabs.events import MORE_SECONDS
from totemviz.tui.widgets.base import Page, TextPanel

GUTTER = 15
LANES_WIDE, LANE_WIDE, LANE_NARROW, LANE_MOST = 6, 6, 4, 12
SENTENCE_MIN = 56
"""Below this the sentences have no room beside the lanes."""

SENTENCE_ROWS = 4

ASIDE_LINKS = 1000
"""Causes followed from one that a rule has put aside, to find a deed it goes back to."""

ROUTINE = ("", "because", "sent")


class _Row(NamedTuple):
    """A row: an event, ordinary steps that are folded, or more words of the row above.

    ``aside``: not on the main line; ``prefix``: how it came.
    """

    event: Event | None
    lane: int
    aside: bool = False
    folded: int = 0
    prefix: str = ""


def besides(link: Link, tale: Story, causes: Causes) -> list[Event]:
    """Deeds to which the causes go back that a rule has put aside for a better one, and the main line does not."""
    told = {other.event.id for other in tale.links}
    relations = {cause.event_id: cause.relation for cause in causes.of(link.event)}
    if all(relation in ROUTINE for relation in relations.values()):
        return []
    aside = [cause for cause, how in sorted(relations.items()) if how in ROUTINE and cause not in told]
    firsts = [causes.chain(cause, ASIDE_LINKS)[-1][0] for cause in aside]
    return [first for first in firsts if isinstance(first.body, ev.Intervened) and first.id not in told]


def draw_graph(tale: Story, causes: Causes, view: ClusterView, words: str, width: int) -> Drawing:
    """The graph, its first line the names of the lanes; in a narrow panel all nodes share one.

    ``words`` are said of the beginning.
    """
    aside = {event: link.event.id for link in reversed(tale.links) for event in besides(link, tale, causes)}
    lanes = sorted({event.node for event in (*(link.event for link in tale.links), *aside)})
    names = {node: who(view, node) if node else "all" for node in lanes}
    named = min(LANE_MOST, 2 + max(map(len, names.values())))  # a recording has real names
    lane_width = max(LANE_WIDE, named) if len(lanes) <= LANES_WIDE else LANE_NARROW
    columns = {node: GUTTER + lane_width * index + 1 for index, node in enumerate(lanes)}
    head = "".join(fit(name, lane_width - 1) + " " for name in names.values())
    if width - GUTTER - len(head) < SENTENCE_MIN:
        columns, head = dict.fromkeys(lanes, GUTTER + 1), "   "
    first = GUTTER + len(head)
    told = [part for row in _rows(tale, aside) for part in _sentence(row, tale, view, width - first)]
    rows = [row for row, _ in told]
    canvas = Canvas(first, len(rows))
    place = {row.event.id: y for y, row in enumerate(rows) if row.event is not None}
    for event, effect in aside.items():
        _draw_edge(canvas, columns, rows, place[event.id], place[effect], FAINT)
    for one, other in pairwise(tale.links):
        _draw_edge(canvas, columns, rows, place[one.event.id], place[other.event.id], PLAIN)
    lines: list[Line] = [[(" " * (GUTTER + 1) + head[:-1], HEAD), (words, YOU)]]
    hits: list[Hit] = []
    before_ns = -1
    for y, row in enumerate(rows):
        if row.event is not None:
            mark, role = _mark(row, tale)
            canvas.text(columns[row.lane], y, mark, role)
            if row.event is tale.last or row.event.time_ns > before_ns:
                time_ns, has_date = row.event.time_ns, view.run is not None and view.run.epoch_ns
                text = f"{wall_time(view, time_ns) if has_date else clock(time_ns):>13}"  # as in the header
                canvas.text(0, y, *(f"▸{text}", CURSOR) if row.event is tale.last else (f" {text}", DIM))
            before_ns = row.event.time_ns
            hits.append(Hit(0, y + 1, width, "event", row.event.id))
        elif row.folded:
            canvas.text(columns[row.lane], y, "⋮", DIM)
    lines += [[*line, *words] for line, (_, words) in zip(canvas.lines(), told, strict=True)]
    return Drawing(lines, tuple(hits))


# ------------------------------------------------------------------------------------------------------------- rows


def _rows(tale: Story, aside: Iterable[Event]) -> list[_Row]:
    """Events in their order, folded steps before the one they lead to."""
    found: list[tuple[int, int, _Row]] = [(event.id, 1, _Row(event, event.node, aside=True)) for event in aside]
    before: Link | None = None
    for link in tale.links:
        event, how = link.event, before.relation if before is not None else ""
        if before is not None and link.folded:
            found.append((event.id, 0, _Row(None, before.event.node, folded=link.folded)))
        prefix = "" if how in ROUTINE or link.folded else f"{how}: "
        found.append((event.id, 1, _Row(event, event.node, prefix=prefix)))
        before = link
    return [row for _, _, row in sorted(found, key=lambda entry: entry[:2])]


# ---------------------------------------------------------------------------------------------------------- drawing


def _draw_edge(canvas: Canvas, columns: dict[int, int], rows: list[_Row], start: int, end: int, role: str) -> None:
    """Down the lane of the cause, then over to the effect."""
    x, there = columns[rows[start].lane], columns[rows[end].lane]
    for y in range(start + 1, end):
        canvas.text(x, y, "│", role)
    if x == there:
        return
    step = 1 if there > x else -1
    canvas.text(x, end, "└" if step > 0 else "┘", role)
    for column in range(x + step, there - step, step):
        canvas.text(column, end, "─", role)
    canvas.text(there - step, end, "▸" if step > 0 else "◂", role)


def _mark(row: _Row, tale: Story) -> tuple[str, str]:
    """The shape of an event: what the same thing looks like everywhere."""
    event = row.event
    assert event is not None
    look = look_of(event)
    mark, role = SIGNS[look.sign]
    if look.sign == "you":
        return mark, role
    return mark, CHOSEN if event is tale.last else role or (DIM if row.aside else look.role)


def _sentence(row: _Row, tale: Story, view: ClusterView, width: int) -> Iterator[tuple[_Row, Line]]:
    """The row with its words, and one more for each line that they need."""
    if row.event is None:
        yield row, [(folded_words(row.folded), FAINT)]
        return
    is_last, prefix = row.event is tale.last, "also " if row.aside else row.prefix
    role = CURSOR if is_last else DIM if row.aside else look_of(row.event).role
    for part in wrap(prefix + sentence(row.event, view), width, SENTENCE_ROWS):
        text = fit(part, width) if is_last else part
        yield (
            row,
            [(text[: len(prefix)], role if is_last else FAINT if row.aside else DIM), (text[len(prefix) :], role)],
        )
        row, prefix = _Row(None, row.lane), ""


LINKS_MAX = 4_000
"""Causes followed for the panel: some 20 ms of work at worst. ``--why`` follows all."""


class WhyPanel(TextPanel):
    """The graph. A click on a line goes there."""

    page = Page("why", "6,y", "why: the causes, in words", "why")
    about = "What led to that of which the headline speaks, the first cause on top."

    _causes: Causes | None = None
    _drawn = Drawing([])
    _drawn_at: tuple[object, ...] = ()

    def first_row(self, moment: Moment, lines: list[Line], height: int) -> int:
        """The graph ends with what was asked about."""
        return len(lines)

    def content(self, moment: Moment, width: int) -> Drawing:
        self.pinned = 0
        event = moment.session.cursor.event
        if event is None:
            return Drawing([[(" Nothing has happened yet.", DIM)]])
        causes = self._causes
        if causes is None or causes.timeline is not moment.timeline:
            causes = self._causes = Causes(moment.timeline)
        if not causes.sync(causes.timeline):
            self.set_timer(MORE_SECONDS, self.redraw)
            return Drawing([[(" Looking through the past …", DIM)]])
        self.pinned = 1
        changeable = moment.session.can_intervene
        if (here := (causes, moment.position, moment.picked, event, width, changeable)) == self._drawn_at:
            return self._drawn
        tale = story(causes, subject(moment.timeline, moment.view, moment.picked), LINKS_MAX)
        what_if = "Shift+W: what if it had not been?" if changeable and tale.begin == "done" else ""
        words = " · ".join(filter(None, (BEGINNINGS[tale.begin], what_if)))
        lines, hits = draw_graph(tale, causes, moment.view, words, width)
        self._drawn_at, self._drawn = here, Drawing(lines, hits)
        return self._drawn
