"""The drawing surface for one run in the Timeline view, along with shared colors and helper functions."""

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from functools import partial
from itertools import groupby

from totemviz.events.state_table import Severity
from totemviz.events.status import Part, State
from totemviz.formatting import format_duration
from totemviz.model.spans.periods import select_spans
from totemviz.model.spans.spans import Span
from totemviz.units import SECOND
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.palette import Blend, Paint, Tone
from totemviz.views.drawing.text import choose_label
from totemviz.views.timeline.scene import DisplayedRun, TimelineScene
from totemviz.views.timeline.time_axis import TimeAxis

FADED_SHARE = 0.55
"""The relative color intensity of everything after the cursor."""

_LONG_DELAY_NS = 1000 * SECOND
"""Delays of at least this length are shown in units larger than seconds."""

_NON_TEXT = frozenset(" ─╌┄┊│▏▁▂▃▄▅▆▇█▒░")
"""The characters of lines and bars, which text can touch or cover."""

_PART_TONES = {Part.TOKEN: Tone.TOKEN, Part.MEMBERSHIP: Tone.MEMBERSHIP, Part.CLIENT: Tone.DATA}
_STATE_TONES = {State.ACTION: Tone.HEAD, State.TOKEN_TIMEOUT: Tone.PROBLEM, State.WRITE_LOST: Tone.PROBLEM}


def tint(tone: Tone, share: float) -> Blend:
    """Return the background color of the Timeline view with a fraction `share` (0 to 1) of `tone` mixed in."""
    return Blend(Tone.BOX, tone, round(share, 2))


def choose_tone(span: Span) -> Tone:
    """Return the color for a span, which must not be healthy or inactive."""
    default = Tone.DIM if span.row.severity is Severity.INFO else Tone.PROBLEM
    return _STATE_TONES.get(span.state) or _PART_TONES.get(span.status.part, default)


def group_columns[Value](values: Iterable[Value], start: int = 0) -> Iterator[tuple[Value, range]]:
    """Yield each value that consecutive columns share, with these columns. The first value is in column `start`."""
    for value, same in groupby(values):
        end = start + len(list(same))
        yield value, range(start, end)
        start = end


class RunCanvas:
    """The drawing area of one run in the Timeline view, which combines the canvas with the time axis.

    A `column` counts from 0 at the left edge of the axis, whereas `x` and `y` are positions on the canvas. Times are
    the run's own virtual times, which differ from those of the shared axis by `run.origin_ns`.

    Attributes:
        left: The canvas column at which the axis begins.
        incident: The run's incident at the cursor.
        edges_ns: The time at the left edge of each column that the run has reached, and at the end of the last one.
        column_count: The number of columns that the run has reached.
        start_ns: The first entry in `edges_ns`.
        end_ns: The last entry in `edges_ns`.
        cursor_column: The column of the cursor, which can be outside the axis.
    """

    def __init__(self, canvas: Canvas, scene: TimelineScene, run: DisplayedRun, axis: TimeAxis, left: int) -> None:
        self.canvas = canvas
        self.scene = scene
        self.run = run
        self.axis = axis
        self.left = left
        self.history = run.history
        self.incident = scene.incidents[run]
        self.cursor_ns = scene.cursor_ns + run.origin_ns
        self.cursor_column = axis.to_column(scene.cursor_ns)
        count = bisect_right(axis.edges_ns, run.end_ns, hi=axis.width)
        self.edges_ns = [edge_ns + run.origin_ns for edge_ns in axis.edges_ns[: count + 1]]
        self.edges_ns[-1] = min(self.edges_ns[-1], run.history.end_ns + 1)  # Add 1 to include the last event.
        self.column_count = len(self.edges_ns) - 1
        self.start_ns = self.edges_ns[0]
        self.end_ns = self.edges_ns[-1]

    @property
    def has_cursor(self) -> bool:
        """Whether this is the session's own run."""
        return self.run is self.scene.main_run

    def to_column(self, time_ns: int) -> int:
        """Return the column of a time, which is negative or at least `axis.width` if the time isn't visible."""
        return self.axis.to_column(time_ns - self.run.origin_ns)

    def collect_columns(self, state: State) -> set[int]:
        """Return the columns in which any part is in a state."""
        spans = select_spans(self.history.spans, state)
        ranges = ((self.to_column(span.start_ns), self.to_column(span.end_ns or self.end_ns)) for span in spans)
        return {column for first, last in ranges for column in range(max(0, first), min(last + 1, self.axis.width))}

    def format_time(self, time_ns: int, spread_ns: int = 0) -> str:
        """Format a time as the axis does, such as `5.0 s` or `03:04:05`. With `spread_ns`, format a range."""
        format_one = partial(self.scene.format_time, decimals=0 if self.scene.has_date else 1)
        axis_ns = time_ns - self.run.origin_ns
        return _join_range(format_one(axis_ns), format_one(axis_ns + spread_ns))

    def format_delay(self, time_ns: int, spread_ns: int = 0) -> str:
        """Format a time relative to the incident's fault, such as `+60.0 s`. With `spread_ns`, format a range."""
        fault_ns = self.incident.start_ns if self.run.fault is None else self.run.fault.time_ns
        first_ns = time_ns - fault_ns
        last_ns = first_ns + spread_ns
        if first_ns >= _LONG_DELAY_NS:
            return "+" + _join_range(format_duration(first_ns), format_duration(last_ns))
        if spread_ns:
            return f"{first_ns / SECOND:+z.1f}–{last_ns / SECOND:z.1f} s"
        return f"{first_ns / SECOND:+z.1f} s"

    def shade(self, tone: Tone, share: float, column: int) -> Blend:
        """Return `tint(tone, share)`, or a weaker color if `column` is after the cursor."""
        return tint(tone, share * FADED_SHARE if column > self.cursor_column else share)

    def put(self, column: int, y: int, text: str, color: Paint, background: Paint | None = None) -> None:
        """Draw text from a column of the axis. Without `background`, the cells keep their background."""
        self.canvas.put(self.left + column, y, text, color, background)

    def put_name(self, y: int, text: str, color: Paint = Tone.TEXT) -> None:
        """Draw the name of the canvas row `y`, right-aligned in the margin to the left of the time axis."""
        self.canvas.put_right(self.left - 1, y, text, color)

    def is_clear(self, x: int, y: int) -> bool:
        """Return whether a canvas cell and its left and right neighbors are free of text. Bars don't count as text."""
        get_character = self.canvas.get_character
        return {get_character(x - 1, y), get_character(x, y), get_character(x + 1, y)} <= _NON_TEXT

    def list_free_ranges(self, y: int, columns: range, characters: Iterable[str] = _NON_TEXT) -> list[range]:
        """Return the ranges of `columns` in row `y` that contain only `characters`, by default lines and bars."""
        is_free = (self.canvas.get_character(self.left + column, y) in characters for column in columns)
        return [room for free, room in group_columns(is_free, columns.start) if free]

    def annotate(self, y: int, columns: range, labels: Iterable[str], color: Paint, over: str = " ─╌┄") -> None:
        """Draw the first label that fits, centered in the longest free range of `columns`.

        A column is free if its character is in `over`.
        """
        room = max(self.list_free_ranges(y, columns, over), key=len, default=range(0))
        text = choose_label((f" {label} " for label in labels), len(room))
        self.put(room.start + (len(room) - len(text)) // 2, y, text, color)


def _join_range(first: str, last: str) -> str:
    """Join the ends of a range, or return one of them if they look the same."""
    return first if first == last else f"{first}–{last}"
