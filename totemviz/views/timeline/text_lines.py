"""The text at the bottom of the Timeline view: an explanation, the list of all steps, or a recording's log lines."""

import textwrap
from bisect import bisect_right
from typing import NamedTuple

from totemviz.events.events import Event
from totemviz.formatting import join_with_and
from totemviz.model.analysis.why import Reason
from totemviz.model.tiles import Tile
from totemviz.views.drawing.canvas import Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.timeline.run_canvas import RunCanvas
from totemviz.views.timeline.tile_row import draw_number, format_repeats

_MIN_TEXT_WIDTH = 10
_TIME_WIDTH = 15
_TEXT_X = _TIME_WIDTH + len(" 12 ")
"""The canvas column of the text, which follows the time and the number of a tile."""


class TextLine(NamedTuple):
    """One row of text.

    Attributes:
        text: What happened.
        remark: Fainter text that follows it.
        event: The event that the row describes, or None.
        time: The label to the left of the text.
        tile: The tile whose number precedes the text, or None.
    """

    text: str
    remark: str = ""
    event: Event | None = None
    time: str = ""
    tile: Tile | None = None


def list_step_lines(surface: RunCanvas, max_rows: int | None) -> list[TextLine]:
    """Return the rows of the scene's explanation or of its list of all steps, if it has either.

    If the explanation needs more than `max_rows`, only the reason at the cursor keeps its `meaning`.
    """
    scene = surface.scene
    if scene.explanation is None:
        return [_describe_tile(surface, tile) for tile in surface.incident.tiles] if scene.lists_all_steps else []
    reasons = scene.explanation.reasons
    lines = [line for reason in reasons for line in _wrap(surface, reason)]
    if max_rows is None or len(lines) <= max_rows:
        return lines
    cursor_event = lines[_find_cursor_line(surface, lines)].event
    brief = [reason if reason.event is cursor_event else reason._replace(meaning="") for reason in reasons]
    return [line for reason in brief for line in _wrap(surface, reason)]


def _describe_tile(surface: RunCanvas, tile: Tile) -> TextLine:
    numbers = sorted(cause.number for cause in tile.causes if cause in surface.incident.tiles)
    relation = "likely due to" if surface.incident.is_uncertain else "due to"
    remark = f" ({relation} {join_with_and(map(str, numbers))})" if numbers else ""
    event = surface.history.timeline[tile.event_id]
    mark = "≈ " if event.inferred else ""
    text = mark + surface.history.describe(tile) + format_repeats(tile)
    return TextLine(text, remark, event, surface.format_delay(tile.time_ns, tile.spread_ns), tile)


def _wrap(surface: RunCanvas, reason: Reason) -> list[TextLine]:
    """Wrap a reason's text, followed by its meaning. Each line stores its part of the meaning as its remark."""
    lines = []
    remaining = len(reason.text)  # The number of characters before the meaning starts.
    width = max(_MIN_TEXT_WIDTH, surface.canvas.width - _TEXT_X - 1)
    for row in textwrap.wrap(f"{reason.text} {reason.meaning}", width, break_on_hyphens=False):
        lines.append(TextLine(row[:remaining], row[remaining:], reason.event))
        remaining = max(0, remaining - len(row) - 1)
    if lines and reason.event is not None:
        time_ns = reason.event.time_ns
        has_tiles = bool(surface.scene.rank_tiles(surface.run))
        if has_tiles:
            time = surface.format_delay(time_ns, reason.spread_ns)
        else:
            time = surface.scene.format_time(time_ns, decimals=3)
        lines[0] = lines[0]._replace(time=time, tile=reason.tile)
    return lines


def list_log_lines(surface: RunCanvas, count: int) -> list[TextLine]:
    """Return a recording's last `count` log lines up to the cursor. If there are fewer, later lines fill the list."""
    history = surface.history
    reached = bisect_right(history.log_event_ids, history.timeline.position_at(surface.cursor_ns))
    start = max(0, reached - count)
    lines = []
    for event_id in history.log_event_ids[start : start + count]:
        event = history.timeline[event_id]
        text = f"{history.names.get(event.node, '')} {event.body.subsystem}: {event.body.text}".strip()
        lines.append(TextLine(text, "", event, surface.format_time(event.time_ns)))
    return lines


def _find_cursor_line(surface: RunCanvas, lines: list[TextLine]) -> int:
    """Return the index of the last row of the latest event that the cursor has reached, or 0."""
    cursor_id = surface.scene.cursor_event_id
    reached = ((line.event.id, index) for index, line in enumerate(lines) if line.event and line.event.id <= cursor_id)
    _, index = max(reached, default=(0, 0))
    return index


def draw_text_lines(surface: RunCanvas, rows: range, lines: list[TextLine]) -> range:
    """Draw as many lines as fit in some canvas rows, and return the useful values of `TimelineScene.scroll`.

    Without scrolling, the line at the cursor is visible. A click on a line moves the cursor to its event.
    """
    if not lines or not rows:
        return range(1)
    cursor_index = _find_cursor_line(surface, lines)
    hidden_count = max(0, len(lines) - len(rows))
    needed_count = cursor_index + 2  # Keep the line after the cursor visible too.
    default_first = min(max(0, needed_count - len(rows)), hidden_count)
    first = min(max(0, default_first + surface.scene.scroll), hidden_count)
    for y, line in zip(rows, lines[first:], strict=False):
        _draw_line(surface, y, line, Tone.HEAD if line.event is lines[cursor_index].event else Tone.TEXT)
    if first > 0:
        surface.canvas.put(0, rows[0], "↑", Tone.HEAD)
    if first < hidden_count:
        surface.canvas.put(0, rows[-1], "↓", Tone.HEAD)
    return range(-default_first, hidden_count - default_first + 1)


def _draw_line(surface: RunCanvas, y: int, line: TextLine, tone: Tone) -> None:
    canvas = surface.canvas
    event = line.event
    if event is not None:
        region = Region(0, y, canvas.width, 1)
        tooltip = line.text + line.remark
        canvas.hotspots.append(Hotspot(region, tooltip=tooltip, time_ns=event.time_ns, event_id=event.id))
        if event.time_ns > surface.cursor_ns:
            tone = Tone.FAINT
    canvas.put_right(_TIME_WIDTH, y, line.time, Tone.FAINT)
    canvas.put_line(_TEXT_X, y, [(line.text, tone), (line.remark, Tone.FAINT)])
    if line.tile is not None:
        draw_number(surface, _TEXT_X - 1 - len(str(line.tile.number)), y, line.tile)
