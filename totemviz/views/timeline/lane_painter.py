"""The drawing of lanes. A label lies over the period that it describes, or points to that period."""

from __future__ import annotations

from msgspec.structs import replace

from totemviz.events.state_table import Severity, load_table
from totemviz.events.status import Part, State
from totemviz.model.narration.formatting import format_guest
from totemviz.model.narration.glossary import GLOSSARY
from totemviz.model.narration.status_text import format_time_left, list_labels
from totemviz.model.state.spans import Span
from totemviz.views.drawing.canvas import Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Paint, Tone
from totemviz.views.drawing.text import choose_label
from totemviz.views.timeline.lanes import Lane, Segment
from totemviz.views.timeline.run_canvas import RunCanvas, choose_tone, tint

_BAR_STYLES = {Severity.FAULT: (0.4, "█"), Severity.WARNING: (0.22, "▒")}
_GRAY_STYLE = (0.16, "░")
"""The strength of a bar's color, and the character that replaces it if the terminal can't show shades."""

_MIN_TIMER_COLUMNS = 16
"""The minimum length of a labeled deadline line. For a shorter line, the remaining time appears on the bar."""

_MAX_POINTER_GAP = 3
"""The number of columns between a bar and a label that points to it, which leaves room for a tile's number."""


def draw_lane(surface: RunCanvas, y: int, lane: Lane) -> None:
    """Draw the name and the states of a lane in the canvas row `y`, without their labels."""
    surface.put_name(y, _get_title(lane), Tone.TEXT if lane.problems else Tone.DIM)
    if _get_title(lane) in GLOSSARY:
        surface.canvas.explain(0, y, surface.left, _get_title(lane))
    for segment in lane.segments:
        if segment.span.state is State.OK:
            for part in _split_at_cursor(surface, segment.columns):
                surface.put(part.start, y, "─" * len(part), surface.shade(Tone.SUCCESS, 0.4, part.start))
        elif not segment.span.is_neutral or segment is not lane.segments[0]:  # A part is inactive until it starts.
            _draw_bar(surface, y, segment)


def _get_title(lane: Lane) -> str:
    if lane.part is not Part.GUEST:
        return load_table().parts[lane.part].title
    return format_guest(lane.keys[0].guest) if len(lane.keys) == 1 else f"{len(lane.keys)} guests"


def _split_at_cursor(surface: RunCanvas, columns: range) -> tuple[range, range]:
    count = max(0, surface.cursor_column + 1 - columns.start)
    return columns[:count], columns[count:]


def _draw_bar(surface: RunCanvas, y: int, segment: Segment) -> None:
    span, columns = segment
    tone = Tone.DIM
    share, character = _BAR_STYLES.get(span.row.severity, _GRAY_STYLE)
    if not span.is_neutral:
        tone = choose_tone(span)
        if y % 2 == 1:  # This tells adjacent bars apart.
            share -= 0.05
    if not surface.canvas.flat:
        character = " "
    for part in _split_at_cursor(surface, columns):
        surface.put(part.start, y, character * len(part), tone, surface.shade(tone, share, part.start))
    if not span.is_neutral and span.start_ns >= surface.edges_ns[0] and not surface.canvas.flat:
        surface.put(columns.start, y, "▏", surface.shade(tone, 1, columns.start))
    label, *_ = list_labels(span, surface.history.abbreviate_nodes, surface.cursor_ns) or [span.state]
    tooltip = f"{label} (began at {surface.format_time(span.start_ns)})\n{span.row.meaning}"
    surface.canvas.hotspots.append(Hotspot(Region(surface.left + columns.start, y, len(columns), 1), tooltip=tooltip))


def draw_lane_labels(surface: RunCanvas, y: int, lane: Lane) -> None:
    """Label the states of a lane where there is room. Labels avoid other text, so draw the tiles' numbers first."""
    unnamed = []
    named: set[State] = set()
    for segment in lane.problems:
        color = Tone.DIM if segment.columns.start > surface.cursor_column else Tone.HEAD
        if _label_inside(surface, y, segment, _list_labels(surface, lane, segment.span), color):
            named.add(segment.span.state)
        else:
            unnamed.append(segment)

    pointer_ends = []
    for segment in unnamed:
        if segment.span.state not in named and (columns := _label_from_right(surface, y, lane, segment)):
            named.add(segment.span.state)
            pointer_ends.append(columns[-1])

    for segment in lane.segments:
        if segment.span.state is State.OK:
            healthy_color = surface.shade(Tone.SUCCESS, 0.8, segment.columns.start)
            # A label that points to a bar ends with a line segment, which must remain to separate the two labels.
            start = max((end for end in pointer_ends if end in segment.columns), default=segment.columns.start)
            rest = segment._replace(columns=range(start, segment.columns.stop))
            _label_inside(surface, y, rest, _list_labels(surface, lane, segment.span), healthy_color)
    if lane.problems:
        _draw_timer(surface, y, lane, lane.problems[-1].span)


def _list_labels(surface: RunCanvas, lane: Lane, span: Span) -> list[str]:
    if len(lane.keys) > 1:  # The nodes that share the row have different peers.
        span = replace(span, status=replace(span.status, peers=()))
    mark = "≈ " if span.is_inferred and not span.is_neutral else ""
    labels = [mark + label for label in list_labels(span, surface.history.abbreviate_nodes, surface.cursor_ns)]
    time_left = _format_time_left(surface, lane, span)
    if time_left and len(_find_timer_columns(surface, span)) < _MIN_TIMER_COLUMNS:
        return [*(f"{label}: {time_left} left" for label in labels), *labels]
    return labels


def _label_inside(surface: RunCanvas, y: int, segment: Segment, labels: list[str], color: Paint) -> bool:
    """Draw a label in the first part of a segment that has room for one, and return whether there was room."""
    for room in surface.list_free_ranges(y, segment.columns[1:]):
        if text := choose_label((f" {label} " for label in labels), len(room)):
            if surface.canvas.flat and not segment.span.is_neutral:  # Plain text would erase the start of the bar.
                surface.put(room.start, y, text, Tone.INK, choose_tone(segment.span))
            else:
                surface.put(room.start, y, text, color)
            return True
    return False


def _label_from_right(surface: RunCanvas, y: int, lane: Lane, segment: Segment) -> range:
    """Draw a label that points to a short bar, and return its columns. The range is empty if there is no room."""
    start = segment.columns.stop
    following = (other.columns.start for other in lane.problems if other.columns.start >= start)
    rooms = surface.list_free_ranges(y, range(start, min(following, default=surface.axis.width)))
    if not rooms or rooms[0].start - start > _MAX_POINTER_GAP:
        return range(0)
    # If the span has ended, its label is drawn over the next state.
    pointer = " ◂ {} " if segment.span.next_state is None else " ◂ was: {} ─"
    text = choose_label(map(pointer.format, _list_labels(surface, lane, segment.span)), len(rooms[0]))
    surface.put(rooms[0].start, y, text, Tone.DIM)
    return rooms[0][: len(text)]


def _format_time_left(surface: RunCanvas, lane: Lane, span: Span) -> str:
    """Return the time until a span's timer expires, or "" unless the timer is running at the end of the run.

    If the timers of the lane's nodes differ, the result is a range.
    """
    if span.end_ns is not None or surface.cursor_ns < surface.history.end_ns or not span.row.timer:
        return ""
    spans = sorted((segment.span for segment in lane.latest), key=lambda each: each.status.deadline_ns or 0)
    earliest = format_time_left(spans, surface.cursor_ns)
    latest = format_time_left(spans[-1:], surface.cursor_ns)
    return earliest if earliest == latest else f"{earliest} to {latest}"


def _find_timer_columns(surface: RunCanvas, span: Span) -> range:
    return range(len(surface.edges_ns) - 1, min(surface.to_column(span.status.deadline_ns or 0), surface.axis.width))


def _draw_timer(surface: RunCanvas, y: int, lane: Lane, span: Span) -> None:
    """If a span has a running timer, continue its bar with a dotted line up to the deadline."""
    time_left = _format_time_left(surface, lane, span)
    if not time_left:
        return
    columns = _find_timer_columns(surface, span)
    if rooms := surface.list_free_ranges(y, columns):
        room = rooms[-1]
        surface.put(room.start + 1, y, "┄" * (len(room) - 1), tint(choose_tone(span), 0.6))
    if len(columns) >= _MIN_TIMER_COLUMNS:
        surface.annotate(y, columns, [f"{time_left} left"], choose_tone(span))
