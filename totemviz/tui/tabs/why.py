"""The why tab, which draws the chain of causes that led to the current event.

The chain comes from `totemviz.analysis.causal_chain`. It is drawn with one lane per node, time running downward, and an
arrow from each cause to its effect. Other interventions that contributed have fainter arrows. Routine steps are
collapsed into one row. Each event is described to the right of the lanes.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import pairwise
from typing import NamedTuple

from totemviz.analysis.causal_chain import ROOT_CAUSE_NOTES, CausalChain, ChainStep, build_causal_chain
from totemviz.analysis.causal_graph import CausalGraph
from totemviz.analysis.focus_event import find_focus_event
from totemviz.narration.event_text import describe_event, get_event_style
from totemviz.narration.formatting import format_collapsed_steps, format_node, format_wall_time
from totemviz.state.cluster import ClusterState
from totemviz.trace import events as ev
from totemviz.trace.events import Event
from totemviz.tui.render.braille_canvas import Canvas
from totemviz.tui.render.context import RenderContext
from totemviz.tui.render.glyphs import EVENT_GLYPHS
from totemviz.tui.render.spans import (
    CURSOR,
    DIM,
    FAINT,
    HEADING,
    PLAIN,
    SELECTED,
    USER,
    ClickRegion,
    Drawing,
    Line,
    fit_text,
    format_virtual_time,
    wrap_text,
)
from totemviz.tui.tabs.events import INDEXING_REDRAW_DELAY_S
from totemviz.tui.widgets.base import TextPanel

TIME_COLUMN_WIDTH = 15
MAX_WIDE_LANES, WIDE_LANE_WIDTH, NARROW_LANE_WIDTH, MAX_LANE_WIDTH = 6, 6, 4, 12
MIN_TEXT_WIDTH = 56
"""If the lanes leave fewer cells than this for the descriptions, all nodes share one lane."""

MAX_TEXT_ROWS = 4

MAX_SIDE_CHAIN_LENGTH = 1000
"""Maximum number of causes that are followed to trace a secondary cause back to an intervention."""

ROUTINE_RELATIONS = ("", "because", "sent")


class _GraphRow(NamedTuple):
    """A row of the graph: an event, collapsed steps, or a continuation of the text above.

    Attributes:
        event: The event, or None for collapsed steps and continuation rows.
        lane: The ID of the node in whose lane the row is drawn.
        is_secondary: Whether the event is outside the main chain.
        collapsed_steps: The number of routine steps that the row represents.
        prefix: The text that describes how the previous event led to this one.
    """

    event: Event | None
    lane: int
    is_secondary: bool = False
    collapsed_steps: int = 0
    prefix: str = ""


def find_contributing_interventions(step: ChainStep, chain: CausalChain, causes: CausalGraph) -> list[Event]:
    """Return the interventions outside the main chain that the secondary causes of a step lead back to."""
    chain_ids = {other.event.id for other in chain.steps}
    relations = {cause.event_id: cause.relation for cause in causes.find_causes(step.event)}
    if all(relation in ROUTINE_RELATIONS for relation in relations.values()):
        return []
    secondary = [
        cause
        for cause, relation in sorted(relations.items())
        if relation in ROUTINE_RELATIONS and cause not in chain_ids
    ]
    roots = [causes.trace_back(cause, MAX_SIDE_CHAIN_LENGTH)[-1][0] for cause in secondary]
    return [root for root in roots if isinstance(root.body, ev.Intervened) and root.id not in chain_ids]


def draw_causal_graph(
    chain: CausalChain, causes: CausalGraph, state: ClusterState, caption: str, width: int
) -> Drawing:
    """Draw a causal chain, with the lane names and `caption` in the first line.

    In a narrow panel, all nodes share one lane.
    """
    secondary = {
        event: step.event.id
        for step in reversed(chain.steps)
        for event in find_contributing_interventions(step, chain, causes)
    }
    lanes = sorted({event.node for event in (*(step.event for step in chain.steps), *secondary)})
    names = {node: format_node(state, node) if node else "all" for node in lanes}
    name_width = min(MAX_LANE_WIDTH, 2 + max(map(len, names.values())))  # Recordings have hostnames instead of letters.
    lane_width = max(WIDE_LANE_WIDTH, name_width) if len(lanes) <= MAX_WIDE_LANES else NARROW_LANE_WIDTH
    columns = {node: TIME_COLUMN_WIDTH + lane_width * index + 1 for index, node in enumerate(lanes)}
    head = "".join(fit_text(name, lane_width - 1) + " " for name in names.values())
    if width - TIME_COLUMN_WIDTH - len(head) < MIN_TEXT_WIDTH:
        columns, head = dict.fromkeys(lanes, TIME_COLUMN_WIDTH + 1), "   "
    text_x = TIME_COLUMN_WIDTH + len(head)
    described = [
        part for row in _build_rows(chain, secondary) for part in _wrap_description(row, chain, state, width - text_x)
    ]
    rows = [row for row, _ in described]
    canvas = Canvas(text_x, len(rows))
    row_by_event = {row.event.id: y for y, row in enumerate(rows) if row.event is not None}
    for event, effect in secondary.items():
        _draw_edge(canvas, columns, rows, row_by_event[event.id], row_by_event[effect], FAINT)
    for step, next_step in pairwise(chain.steps):
        _draw_edge(canvas, columns, rows, row_by_event[step.event.id], row_by_event[next_step.event.id], PLAIN)
    lines: list[Line] = [[(" " * (TIME_COLUMN_WIDTH + 1) + head[:-1], HEADING), (caption, USER)]]
    regions: list[ClickRegion] = []
    previous_ns = -1
    for y, row in enumerate(rows):
        if row.event is not None:
            mark, role = _get_event_glyph(row, chain)
            canvas.text(columns[row.lane], y, mark, role)
            if row.event is chain.last or row.event.time_ns > previous_ns:
                time_ns, has_date = row.event.time_ns, state.run is not None and state.run.epoch_ns
                # Use the same format as the header.
                text = f"{format_wall_time(state, time_ns) if has_date else format_virtual_time(time_ns):>13}"
                canvas.text(0, y, *(f"▸{text}", CURSOR) if row.event is chain.last else (f" {text}", DIM))
            previous_ns = row.event.time_ns
            regions.append(ClickRegion(0, y + 1, width, "event", row.event.id))
        elif row.collapsed_steps:
            canvas.text(columns[row.lane], y, "⋮", DIM)
    lines += [[*line, *text_spans] for line, (_, text_spans) in zip(canvas.lines(), described, strict=True)]
    return Drawing(lines, tuple(regions))


# Rows


def _build_rows(chain: CausalChain, secondary: Iterable[Event]) -> list[_GraphRow]:
    """Return the rows in event order, with collapsed steps just before the event that they lead to."""
    entries: list[tuple[int, int, _GraphRow]] = [
        (event.id, 1, _GraphRow(event, event.node, is_secondary=True)) for event in secondary
    ]
    previous: ChainStep | None = None
    for step in chain.steps:
        event, relation = step.event, previous.relation if previous is not None else ""
        if previous is not None and step.collapsed:
            entries.append((event.id, 0, _GraphRow(None, previous.event.node, collapsed_steps=step.collapsed)))
        prefix = "" if relation in ROUTINE_RELATIONS or step.collapsed else f"{relation}: "
        entries.append((event.id, 1, _GraphRow(event, event.node, prefix=prefix)))
        previous = step
    return [row for _, _, row in sorted(entries, key=lambda entry: entry[:2])]


# Drawing


def _draw_edge(canvas: Canvas, columns: dict[int, int], rows: list[_GraphRow], start: int, end: int, role: str) -> None:
    """Draw an arrow down the lane of the cause, and then across to the effect."""
    x, target_x = columns[rows[start].lane], columns[rows[end].lane]
    for y in range(start + 1, end):
        canvas.text(x, y, "│", role)
    if x == target_x:
        return
    step = 1 if target_x > x else -1
    canvas.text(x, end, "└" if step > 0 else "┘", role)
    for column in range(x + step, target_x - step, step):
        canvas.text(column, end, "─", role)
    canvas.text(target_x - step, end, "▸" if step > 0 else "◂", role)


def _get_event_glyph(row: _GraphRow, chain: CausalChain) -> tuple[str, str]:
    """Return the glyph and role for the event in a row."""
    event = row.event
    assert event is not None
    style = get_event_style(event)
    mark, role = EVENT_GLYPHS[style.glyph]
    if style.glyph == "you":
        return mark, role
    return mark, SELECTED if event is chain.last else role or (DIM if row.is_secondary else style.role)


def _wrap_description(
    row: _GraphRow, chain: CausalChain, state: ClusterState, width: int
) -> Iterator[tuple[_GraphRow, Line]]:
    """Yield (row, text) for a row's description, adding a continuation row for each extra line."""
    if row.event is None:
        yield row, [(format_collapsed_steps(row.collapsed_steps), FAINT)]
        return
    is_last, prefix = row.event is chain.last, "also " if row.is_secondary else row.prefix
    role = CURSOR if is_last else DIM if row.is_secondary else get_event_style(row.event).role
    for part in wrap_text(prefix + describe_event(row.event, state), width, MAX_TEXT_ROWS):
        text = fit_text(part, width) if is_last else part
        yield (
            row,
            [
                (text[: len(prefix)], role if is_last else FAINT if row.is_secondary else DIM),
                (text[len(prefix) :], role),
            ],
        )
        row, prefix = _GraphRow(None, row.lane), ""


MAX_CHAIN_LENGTH = 4_000
"""Maximum number of causes that the panel follows, which takes about 20 ms. `--why` has no limit."""


class WhyPanel(TextPanel):
    """The causal graph of the current event. Clicking a row seeks to its event."""

    help_text = "What led to that of which the headline speaks, the first cause on top."

    _causes: CausalGraph | None = None
    _cached_drawing = Drawing([])
    _cache_key: tuple[object, ...] = ()

    def choose_top_row(self, context: RenderContext, lines: list[Line], height: int) -> int:
        """Scroll to the bottom, where the event being explained is drawn."""
        return len(lines)

    def draw_content(self, context: RenderContext, width: int) -> Drawing:
        self.pinned_rows = 0
        event = context.session.cursor.event
        if event is None:
            return Drawing([[(" Nothing has happened yet.", DIM)]])
        causes = self._causes
        if causes is None or causes.timeline is not context.timeline:
            causes = self._causes = CausalGraph(context.timeline)
        if not causes.sync(causes.timeline):
            self.set_timer(INDEXING_REDRAW_DELAY_S, self.redraw)
            return Drawing([[(" Looking through the past …", DIM)]])
        self.pinned_rows = 1
        changeable = context.session.can_intervene
        if (
            cache_key := (causes, context.position, context.picked_event_id, event, width, changeable)
        ) == self._cache_key:
            return self._cached_drawing
        chain = build_causal_chain(
            causes, find_focus_event(context.timeline, context.state, context.picked_event_id), MAX_CHAIN_LENGTH
        )
        what_if = "Shift+W: what if it had not been?" if changeable and chain.root_kind == "done" else ""
        caption = " · ".join(filter(None, (ROOT_CAUSE_NOTES[chain.root_kind], what_if)))
        lines, regions = draw_causal_graph(chain, causes, context.state, caption, width)
        self._cache_key, self._cached_drawing = cache_key, Drawing(lines, regions)
        return self._cached_drawing
