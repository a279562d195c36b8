"""The time bar, which shows the whole run with its notable events and a draggable cursor."""

from bisect import bisect_left
from itertools import pairwise
from typing import NamedTuple

from textual import events

from totemviz.events import events as ev
from totemviz.events.events import Event
from totemviz.events.incremental_index import IncrementalIndex
from totemviz.events.state_table import Severity, get_row
from totemviz.events.status import State, Status
from totemviz.events.timeline import Timeline
from totemviz.formatting import format_duration
from totemviz.protocols.totem import effects as totem
from totemviz.tui.widgets.canvas_widget import CanvasWidget
from totemviz.tui.widgets.messages import SeekToTime
from totemviz.units import SECOND
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone

ACTION_MARK = "▲"
FAILURE_MARK = "✖"
RECOVERY_MARK = "■"
MEMBERSHIP_MARK = "╂"
MARK_TONES = {
    ACTION_MARK: Tone.DATA,
    FAILURE_MARK: Tone.PROBLEM,
    RECOVERY_MARK: Tone.SUCCESS,
    MEMBERSHIP_MARK: Tone.MEMBERSHIP,
}
"""The marks on the time bar, from the most to the least important. `LEGEND` explains them."""

MIN_PROBLEM_GAP_NS = SECOND
LEFT_MARGIN = 1
MIN_BAR_WIDTH = 10

LEGEND = """\
The whole run. Click or drag to move in time.
● The current time
▲ Your action
✖ A failure or a scripted action
╂ A new membership
■ A guest runs again"""


def _choose_mark(event: Event) -> str:
    """Return an event's mark, or "". `RECOVERY_MARK` depends on earlier events, so the index adds it."""
    match event.body:
        case ev.Intervened(is_scripted=False):
            return ACTION_MARK
        case totem.MembershipInstalled(is_preexisting=False):
            return MEMBERSHIP_MARK
        case ev.Intervened() | Status(state=State.TOKEN_LOST | State.MESSAGE_LOST):
            return FAILURE_MARK
        case Status(state=state):
            row = get_row(state)
            is_notable_at_once = not row.after  # A healthy cluster passes through the other states too.
            if row.severity is Severity.FAULT and is_notable_at_once:
                return FAILURE_MARK
    return ""


def round_up_time_scale(time_ns: int) -> int:
    """Round a time up to 1, 2, or 5 times a power of ten, and to at least 100 ms. The result is in nanoseconds.

    The time bar ends at this time, so that it rarely has to rescale while a run grows.
    """
    unit = SECOND // 10
    while True:
        for factor in (1, 2, 5):
            if factor * unit >= time_ns:
                return factor * unit
        unit *= 10


class MarkIndex(IncrementalIndex):
    """An index of the events that are marked on the time bar. Call `sync` with a timeline to update it.

    Attributes:
        times: The virtual times in nanoseconds, in ascending order, for each mark.
    """

    _KINDS = frozenset({ev.Intervened, totem.MembershipInstalled, Status, ev.GuestStopped, ev.GuestStarted})

    def _reset(self) -> None:
        self.times: dict[str, list[int]] = {mark: [] for mark in MARK_TONES}
        self._stopped_guests: set[str] = set()

    def _add_range(self, timeline: Timeline, first: int, end: int) -> None:
        for event in timeline.iter_range(first, end, routine=False):
            if type(event.body) in self._KINDS:
                self._add_event(event)

    def _add_event(self, event: Event) -> None:
        mark = _choose_mark(event)
        body = event.body
        if isinstance(body, ev.GuestStopped):
            self._stopped_guests.add(body.guest)
        elif isinstance(body, ev.GuestStarted) and body.guest in self._stopped_guests:
            self._stopped_guests.remove(body.guest)
            was_migrated = bool(body.source)
            mark = "" if was_migrated else RECOVERY_MARK
        if mark:
            self.times[mark].append(event.time_ns)

    def find_mark(self, start_ns: int, end_ns: int) -> str:
        """Return the most important mark in `start_ns <= time < end_ns`, or "" if there is none."""
        for mark in MARK_TONES:
            times = self.times[mark]
            index = bisect_left(times, start_ns)
            if index < len(times) and times[index] < end_ns:
                return mark
        return ""


class _MarkInputs(NamedTuple):
    """The values that the column marks depend on. The marks can be reused until these values change."""

    bar_width: int
    end_ns: int
    mark_count: int


class Scrubber(CanvasWidget):
    """A time bar for the whole run, with marks for notable events.

    Assign to `render_context` to draw the bar. A click or a drag posts `SeekToTime`. A tooltip explains the marks.
    """

    def __init__(self) -> None:
        super().__init__()
        self.mark_index = MarkIndex()
        self._timeline: Timeline | None = None
        self._bar_width = 1
        self._end_ns = 1
        self._cache_key: _MarkInputs | None = None
        self._column_marks: list[str] = []

    def draw(self, context: RenderContext, width: int, height: int) -> Canvas:
        timeline = context.timeline
        if timeline is not self._timeline:  # The index can't tell two compressed timelines apart.
            self._timeline = timeline
            self.mark_index = MarkIndex()
            self._cache_key = None
        # Index all events now, because the bar has no way to show a loading state.
        self.mark_index.sync(timeline, len(timeline))
        known_ns = max(context.session.now_ns, context.now_ns)
        self._end_ns = max(1, round_up_time_scale(known_ns) if context.session.can_intervene else known_ns)
        has_duration = context.state.has_times and self._end_ns > 1
        end_label = f" {format_duration(self._end_ns)} " if has_duration else " "
        self._bar_width = max(MIN_BAR_WIDTH, width - LEFT_MARGIN - len(end_label))
        cursor_column = self._time_to_column(context.now_ns)
        last_known_column = self._time_to_column(known_ns)
        # The bar is thick up to the cursor, thin up to the end of the run so far, and dotted after that.
        bar = ("━" * cursor_column).ljust(last_known_column + 1, "─").ljust(self._bar_width, "┈")
        canvas = Canvas(width, height)
        canvas.fill(Region(0, 0, width, height), Tone.BLOCK)  # It belongs to the footer, not to the view above.
        canvas.put(LEFT_MARGIN, 0, bar, Tone.FAINT)
        if not context.hides_cause:
            for column, mark in enumerate(self._get_column_marks()):
                if mark:
                    canvas.put_line(LEFT_MARGIN + column, 0, [(mark, MARK_TONES[mark])])
        canvas.put_line(LEFT_MARGIN + cursor_column, 0, [("●", Tone.HEAD)])
        canvas.put(LEFT_MARGIN + self._bar_width, 0, end_label, Tone.DIM)
        canvas.hotspots.append(Hotspot(Region(0, 0, width, 1), tooltip=LEGEND))
        return canvas

    def list_problem_times(self, timeline: Timeline) -> list[int]:
        """Return the virtual times in ns of a timeline's failures and membership changes, in ascending order.

        A time that is less than 1 s after the previous one is left out.
        """
        self.mark_index.sync(timeline, len(timeline))
        times = sorted(self.mark_index.times[FAILURE_MARK] + self.mark_index.times[MEMBERSHIP_MARK])
        later_times = [
            time_ns for previous_ns, time_ns in pairwise(times) if time_ns - previous_ns >= MIN_PROBLEM_GAP_NS
        ]
        return times[:1] + later_times

    def _get_column_marks(self) -> list[str]:
        """Return the mark of each column, cached until the index or the scale changes."""
        mark_count = sum(map(len, self.mark_index.times.values()))
        cache_key = _MarkInputs(self._bar_width, self._end_ns, mark_count)
        if cache_key != self._cache_key:
            self._cache_key = cache_key
            self._column_marks = [
                self.mark_index.find_mark(self._column_to_time(column), self._column_to_time(column + 1))
                for column in range(self._bar_width)
            ]
        return self._column_marks

    def _column_to_time(self, column: int) -> int:
        return column * self._end_ns // self._bar_width

    def _time_to_column(self, time_ns: int) -> int:
        return max(0, min(self._bar_width - 1, time_ns * self._bar_width // self._end_ns))

    def _seek_to_x(self, x: int) -> None:
        column = max(0, min(self._bar_width, x - LEFT_MARGIN))
        column_end_ns = self._column_to_time(column + 1) - 1
        self.post_message(SeekToTime(column_end_ns))

    def on_mouse_down(self, event: events.MouseDown) -> None:
        self.capture_mouse()
        self._seek_to_x(event.x)

    def on_mouse_move(self, event: events.MouseMove) -> None:
        if self.app.mouse_captured is self:
            self._seek_to_x(event.x)

    def on_mouse_up(self, _event: events.MouseUp) -> None:
        self.release_mouse()
