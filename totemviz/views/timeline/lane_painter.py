"""Draws the lanes of the Timeline view.

A segment is the range of columns that a span occupies in a lane. A problem is drawn as a bar, and a neutral (healthy or
inactive) span is drawn as a line or a gray bar. A label either overlays the span that it describes or points to it.
"""

from msgspec.structs import replace

from totemviz.events.state_table import Severity, load_table
from totemviz.events.status import Part, State
from totemviz.model.narration.formatting import format_guest
from totemviz.model.narration.glossary import GLOSSARY
from totemviz.model.narration.status_text import TOO_LATE, format_time_left, list_labels, mark_too_late
from totemviz.model.spans.spans import Span
from totemviz.views.drawing.canvas import Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Paint, Tone
from totemviz.views.drawing.text import choose_label
from totemviz.views.timeline.lanes import Lane, Segment
from totemviz.views.timeline.run_canvas import RunCanvas, choose_tone, tint

_BAR_STYLES = {Severity.FAULT: (0.4, "█"), Severity.WARNING: (0.22, "▒")}
_GRAY_STYLE = (0.16, "░")
"""The strength of a bar's color, and the character that replaces it if the terminal can't show shades."""

# The intensities of the other colors, from 0 to 1.
_HEALTHY_LINE_SHARE = 0.4
_HEALTHY_LABEL_SHARE = 0.8
_TIMER_SHARE = 0.6
_ODD_ROW_DIMMING = 0.05

_MIN_TIMER_COLUMNS = 16
"""The minimum length of a labeled deadline line. For a shorter line, the remaining time appears on the bar."""

_MAX_POINTER_GAP = 3
"""The maximum number of columns between a bar and a label that points to it. The gap leaves room for a step number."""


def draw_lane(surface: RunCanvas, y: int, lane: Lane) -> None:
    """Draw the name and the states of a lane in the canvas row `y`, without their labels."""
    title = _get_title(lane)
    surface.put_name(y, title, Tone.TEXT if lane.problems else Tone.DIM)
    if title in GLOSSARY:
        surface.canvas.explain(0, y, surface.left, title)
    for segment in lane.segments:
        is_before_startup = segment.span.is_neutral and segment is lane.segments[0]
        if segment.span.state is State.OK:
            for tone, part in _split_at_reset(surface, lane, segment):
                for columns in _split_at_cursor(surface, part):
                    color = surface.shade(tone, _HEALTHY_LINE_SHARE, columns.start)
                    surface.put(columns.start, y, "─" * len(columns), color)
        elif not is_before_startup:
            _draw_bar(surface, y, lane, segment)


def _get_title(lane: Lane) -> str:
    if lane.part is not Part.GUEST:
        return load_table().parts[lane.part].title
    return format_guest(lane.keys[0].guest) if len(lane.keys) == 1 else f"{len(lane.keys)} guests"


def _split_at_cursor(surface: RunCanvas, columns: range) -> tuple[range, range]:
    count = max(0, surface.cursor_column + 1 - columns.start)
    return columns[:count], columns[count:]


def _split_at_reset(surface: RunCanvas, lane: Lane, segment: Segment) -> list[tuple[Tone, range]]:
    """Return the colors of a healthy segment. If it began while the node's reset was pending, it is gray until then."""
    span, columns = segment
    if span.pending_reset is None:
        return [(Tone.SUCCESS, columns)]
    # Of the nodes that share the row, the one that is reset last counts.
    others = (other.span for twin in lane.twins for other in twin.segments if other.columns.start < columns.stop)
    expiries = (surface.history.spans[each.pending_reset] for each in (span, *others) if each.pending_reset)
    reset_ns = max(expiry.end_ns or surface.end_ns for expiry in expiries)
    count = max(0, surface.to_column(reset_ns) + 1 - columns.start)
    return [(Tone.DIM, columns[:count]), (Tone.SUCCESS, columns[count:])]


def _draw_bar(surface: RunCanvas, y: int, lane: Lane, segment: Segment) -> None:
    span, columns = segment
    tone = Tone.DIM
    share, character = _BAR_STYLES.get(span.row.severity, _GRAY_STYLE)
    if not span.is_neutral:
        tone = choose_tone(span)
        if y % 2 == 1:  # Alternate the shade to distinguish adjacent bars.
            share -= _ODD_ROW_DIMMING
    if not surface.canvas.flat:
        character = " "
    for part in _split_at_cursor(surface, columns):
        surface.put(part.start, y, character * len(part), tone, surface.shade(tone, share, part.start))
    is_problem_start_visible = not span.is_neutral and span.start_ns >= surface.start_ns
    if is_problem_start_visible and not surface.canvas.flat:
        surface.put(columns.start, y, "▏", surface.shade(tone, 1, columns.start))
    label, *_ = _list_labels(surface, lane, span) or [span.state]
    tooltip = f"{label} (began at {surface.format_time(span.start_ns)})\n{span.row.meaning}"
    surface.canvas.hotspots.append(Hotspot(Region(surface.left + columns.start, y, len(columns), 1), tooltip=tooltip))


def draw_lane_labels(surface: RunCanvas, y: int, lane: Lane) -> None:
    """Label the states in a lane where there is room. Labels avoid existing text, so draw the step numbers first."""
    unlabeled = []
    labeled_states: set[State] = set()
    for segment in lane.problems:
        color = Tone.DIM if segment.columns.start > surface.cursor_column else Tone.HEAD
        was_drawn = _label_inside(surface, y, segment, _list_labels(surface, lane, segment.span), color)
        if was_drawn:
            labeled_states.add(segment.span.state)
        else:
            unlabeled.append(segment)

    pointer_ends = []
    for segment in unlabeled:
        if segment.span.state in labeled_states:
            continue
        label_columns = _label_from_right(surface, y, lane, segment)
        if label_columns:
            labeled_states.add(segment.span.state)
            pointer_ends.append(label_columns[-1])

    for segment in lane.segments:
        if segment.span.state is State.OK:
            # A label that points to a bar ends with a line segment, which must remain to separate the two labels.
            start = max((end for end in pointer_ends if end in segment.columns), default=segment.columns.start)
            rest = segment._replace(columns=range(start, segment.columns.stop))
            labels = _list_labels(surface, lane, segment.span)
            for tone, columns in _split_at_reset(surface, lane, rest):
                wordings = labels if tone is Tone.SUCCESS else [*map(mark_too_late, labels), TOO_LATE]
                healthy_color = surface.shade(tone, _HEALTHY_LABEL_SHARE, columns.start)
                _label_inside(surface, y, rest._replace(columns=columns), wordings, healthy_color)
    if lane.problems:
        _draw_timer(surface, y, lane, lane.problems[-1].span)


def _list_labels(surface: RunCanvas, lane: Lane, span: Span) -> list[str]:
    if lane.twins and span.is_neutral:  # The guests that share the row run on different nodes.
        span = replace(span, status=replace(span.status, peers=()))
    mark = "≈ " if span.is_inferred and not span.is_neutral else ""
    wordings = list_labels(span, surface.history.abbreviate_nodes, surface.cursor_ns, lane.list_alike(span))
    labels = [mark + wording for wording in wordings]
    time_left = _format_time_left(surface, lane, span)
    if time_left and len(_find_timer_columns(surface, span)) < _MIN_TIMER_COLUMNS:
        return [*(f"{label}: {time_left} left" for label in labels), *labels]
    return labels


def _label_inside(surface: RunCanvas, y: int, segment: Segment, labels: list[str], color: Paint) -> bool:
    """Draw a label in the first part of a segment that has room for one, and return whether there was room."""
    for room in surface.list_free_ranges(y, segment.columns[1:]):  # The first column marks the start of the bar.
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
    has_running_timer = span.end_ns is None and span.row.timer
    if not has_running_timer or surface.cursor_ns < surface.history.end_ns:
        return ""
    spans = sorted([span, *lane.list_alike(span)], key=lambda problem: problem.status.deadline_ns or 0)
    earliest = format_time_left(spans, surface.cursor_ns)
    latest = format_time_left([spans[-1]], surface.cursor_ns)
    return earliest if earliest == latest else f"{earliest} to {latest}"


def _find_timer_columns(surface: RunCanvas, span: Span) -> range:
    """Return the columns from the end of the run to a span's deadline."""
    deadline_column = surface.to_column(span.status.deadline_ns or 0)
    return range(surface.column_count, min(deadline_column, surface.axis.width))


def _draw_timer(surface: RunCanvas, y: int, lane: Lane, span: Span) -> None:
    """If a span has a running timer, continue its bar with a dotted line up to the deadline."""
    time_left = _format_time_left(surface, lane, span)
    if not time_left:
        return
    columns = _find_timer_columns(surface, span)
    if rooms := surface.list_free_ranges(y, columns):
        room = rooms[-1]
        surface.put(room.start + 1, y, "┄" * (len(room) - 1), tint(choose_tone(span), _TIMER_SHARE))
    if len(columns) >= _MIN_TIMER_COLUMNS:
        surface.annotate(y, columns, [f"{time_left} left"], choose_tone(span))
