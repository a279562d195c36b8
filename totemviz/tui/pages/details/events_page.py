"""The Events page of the Details view, which draws only the visible rows and so handles runs of any length."""

import re
from bisect import bisect_right
from collections.abc import Callable, Iterator

from rich.cells import cell_len

from totemviz.events.events import Event, get_event_kind
from totemviz.events.incremental_index import MAX_EVENTS_PER_SYNC, IncrementalIndex
from totemviz.events.timeline import Timeline
from totemviz.formatting import format_virtual_time
from totemviz.model.narration.event_text import describe_event, get_event_style
from totemviz.model.narration.formatting import format_node, format_wall_time
from totemviz.session.session import Session
from totemviz.tui.terminal.delayed_call import call_after_delay
from totemviz.tui.widgets.canvas_widget import INDEXING_DELAY_S
from totemviz.tui.widgets.messages import SeekToEvent
from totemviz.tui.widgets.scrolling_page import SCROLLBAR_WIDTH, ScrollingPage
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import CURSOR_BACKGROUND, Tone
from totemviz.views.drawing.text import Line, fit_text, wrap_text

LOADING_TEXT = "Loading…"
MAX_NAME_WIDTH = 12
TIME_WIDTH = 13
NAME_COLUMN = TIME_WIDTH + 3
"""The number of cells in front of the node name in each row: a marker, the time, and a gap."""

FULL_TEXT_ROWS = 2
"""The number of rows below the list that show the highlighted event's text if it doesn't fit in one row."""


class FilteredEventIndex(IncrementalIndex):
    """A mapping between row numbers and the IDs of the events that match a predicate.

    Call `sync` with a timeline to update the index. Its length is the number of matching events so far.

    Args:
        predicate: Returns whether an event gets a row. None matches all events.
    """

    def __init__(self, predicate: Callable[[Event], bool] | None = None) -> None:
        self.predicate = predicate
        super().__init__()

    def _reset(self) -> None:
        self._ids: list[int] = []

    def sync(self, timeline: Timeline, budget: int = MAX_EVENTS_PER_SYNC) -> bool:
        """Index up to `budget` new events (all if there is no predicate), and return whether the index is complete."""
        return super().sync(timeline, budget if self.predicate is not None else len(timeline))

    def _add_range(self, timeline: Timeline, first: int, end: int) -> None:
        if (predicate := self.predicate) is not None:
            self._ids += (event.id for event in timeline.iter_range(first, end) if predicate(event))

    def __len__(self) -> int:
        return self._processed_count if self.predicate is None else len(self._ids)

    def has_scanned(self, event_id: int) -> bool:
        """Return whether the index has been built up to and including this event."""
        return event_id < self._processed_count

    def get_event_id(self, row: int) -> int:
        """Return the ID of the event in a zero-based row, which must be less than the length of the index."""
        return row if self.predicate is None else self._ids[row]

    def find_row(self, event_id: int) -> int:
        """Return the row of the last matching event at or before `event_id`, or -1 if there is none."""
        if self.predicate is None:
            return min(event_id, self._processed_count - 1)
        return bisect_right(self._ids, event_id) - 1

    def iter_back(self, timeline: Timeline, event_id: int) -> Iterator[Event]:
        """Iterate over the matching events at or before `event_id`, newest first."""
        return (timeline[self.get_event_id(row)] for row in range(self.find_row(event_id), -1, -1))


def measure_name_column(context: RenderContext) -> int:
    """Return the width of the event list's column of node names, in cells, including its padding."""
    longest = max((len(format_node(context.state, nodeid)) for nodeid in context.state.nodes), default=1)
    return min(MAX_NAME_WIDTH, longest) + 2


class EventListPage(ScrollingPage):
    """A page with a list of events that scrolls to follow the cursor. Assign to `render_context` to draw it.

    The arrow keys highlight a row without moving the cursor, and Enter moves the cursor to that row's event.

    Args:
        predicate: Returns whether to list an event. None lists all events.
    """

    help_text = "Each line is one event. Select a line without moving in time, and then press Enter to go to its event."

    def __init__(self, *, predicate: Callable[[Event], bool] | None = None) -> None:
        super().__init__()
        self.index = FilteredEventIndex(predicate)
        self.browsed_row: int | None = None  # The row that the arrow keys have highlighted, if any.
        self.has_browsed = False  # Whether the user has ever moved the highlight.
        self._drawn_position: int | None = None

    # Methods for subclasses

    def format_event(self, event: Event, context: RenderContext) -> str:
        """Return the description in an event's row. Subclasses can override this."""
        return describe_event(event, context.state, context.timeline)

    def format_timestamp(self, event: Event, context: RenderContext) -> str:
        """Return the text in the time column of an event's row. Subclasses can override this."""
        state = context.state
        if not state.has_times:
            return " " * TIME_WIDTH
        if state.epoch_ns and not state.is_simulated:
            return format_wall_time(state, event.time_ns).rjust(TIME_WIDTH)
        return format_virtual_time(event.time_ns).rjust(TIME_WIDTH)

    def choose_initial_row(self, context: RenderContext) -> int | None:
        """Return the index of the row to highlight after the cursor has moved, or None to stay at the cursor's event.

        Subclasses can override this. The default is None.
        """
        return None

    def format_empty_message(self) -> str:
        """Return the text to show when the list is empty."""
        return "There are no events yet."

    # Drawing

    def set_filter(self, predicate: Callable[[Event], bool] | None) -> None:
        """Show only the events that match `predicate`, or all events if it is None."""
        self.index = FilteredEventIndex(predicate)
        self.browsed_row = None
        self._drawn_position = None  # The new list starts at its own initial row.
        self.request_redraw()

    def describe_highlighted(self, event: Event, context: RenderContext, width: int, height: int) -> list[Line]:
        """Return the lines below the list, which say more about the highlighted event.

        The default is the wrapped text of an event that is too long for its row. Subclasses can override this.
        """
        text = self.format_event(event, context)
        fits_in_row = cell_len(text) <= width - NAME_COLUMN - measure_name_column(context)
        if context.playing or fits_in_row:
            return []
        return [[(f" {part}", Tone.HEAD)] for part in wrap_text(text, width - 2, FULL_TEXT_ROWS)]

    def draw(self, context: RenderContext, width: int, height: int) -> Canvas:
        canvas = Canvas(width, height)
        timeline = context.timeline
        index = self.index
        is_indexed = index.sync(timeline)
        if not is_indexed:
            call_after_delay(self, INDEXING_DELAY_S, self.request_redraw)
        if context.position != self._drawn_position:
            self._drawn_position = context.position
            self.browsed_row = self.choose_initial_row(context)
        has_reached_cursor = is_indexed or index.has_scanned(context.position)
        if not len(index) or not has_reached_cursor:
            self.clear_window(height)
            canvas.put(1, 0, self.format_empty_message() if is_indexed else LOADING_TEXT, Tone.DIM)
            return canvas
        highlighted = self._find_highlighted_row(context.position)
        width -= SCROLLBAR_WIDTH
        if highlighted >= 0:
            footer = self.describe_highlighted(timeline[index.get_event_id(highlighted)], context, width, height)
            height = max(1, height - len(footer))
            for y, line in enumerate(footer, height):
                canvas.put_line(0, y, line, width)
        subject = index, highlighted, is_indexed
        rows_above = height * 2 // 3  # Show more earlier events than later ones.
        visible_rows = self.place_window(len(index), height, subject, highlighted - rows_above)
        for y, row in enumerate(visible_rows):
            self._draw_row(canvas, y, timeline[index.get_event_id(row)], context, is_browsed=row == highlighted)
        return canvas

    def _draw_row(self, canvas: Canvas, y: int, event: Event, context: RenderContext, *, is_browsed: bool) -> None:
        name = fit_text(format_node(context.state, event.node) if event.node else "", measure_name_column(context))
        style = get_event_style(event)
        marker = " "
        if event.id == context.position:
            marker = "▸"
            time_tone = name_tone = text_tone = Tone.HEAD
            canvas.shade(0, y, canvas.width, 1, CURSOR_BACKGROUND)
        elif is_browsed:
            marker = "›"
            time_tone = name_tone = text_tone = Tone.TEXT
            canvas.shade(0, y, canvas.width, 1, Tone.BLOCK)
        elif event.id > context.position:
            time_tone = name_tone = text_tone = Tone.DIM
        else:
            time_tone = Tone.DIM
            name_tone = Tone.TOKEN if style.is_token else Tone.HEAD
            text_tone = Tone(style.tone)
        time = f"{marker}{self.format_timestamp(event, context)}  "
        line = [(time, time_tone), (name, name_tone), (self.format_event(event, context), text_tone)]
        canvas.put_line(0, y, line, canvas.width - SCROLLBAR_WIDTH)
        canvas.hotspots.append(Hotspot(Region(0, y, canvas.width, 1), event_id=event.id))

    # Navigation

    def _find_highlighted_row(self, position: int) -> int:
        return self.index.find_row(position) if self.browsed_row is None else self.browsed_row

    def move(self, rows: int) -> None:
        if self.render_context is None or not len(self.index):
            return
        row = self._find_highlighted_row(self.render_context.position)
        self.has_browsed = True
        self.browsed_row = max(0, min(len(self.index) - 1, row + rows))
        self.request_redraw()

    def activate(self) -> None:
        """Move the cursor to the event in the highlighted row, or else to the last listed event up to the cursor."""
        if self.render_context is None:
            return
        row = self._find_highlighted_row(self.render_context.position)
        if 0 <= row < len(self.index):
            self.post_message(SeekToEvent(self.index.get_event_id(row)))


class EventsPage(EventListPage):
    """The Events page. Assign to `render_context` to list the events that match the context's `event_filter`."""

    def watch_render_context(self) -> None:
        if self.render_context is not None and self.render_context.event_filter is not self.index.predicate:
            self.set_filter(self.render_context.event_filter)
        else:
            self.request_redraw()

    def format_empty_message(self) -> str:
        return "No event matches the filter." if self.index.predicate else super().format_empty_message()


def compile_event_filter(query: str, session: Session) -> Callable[[Event], bool] | None:
    """Return a predicate for the events that match a query such as `B token 39`, or None if the query is empty.

    Words that are node labels (case-sensitive) restrict the filter to those nodes. Every other word must occur in the
    kind or the description of the event, ignoring case. A number doesn't match part of a longer number. The events
    must be those of `session`.
    """
    if not query.strip():
        return None
    state = session.cursor.state
    nodeid_by_label = {node.info.label: nodeid for nodeid, node in state.nodes.items()}
    nodes = {nodeid_by_label[word] for word in query.split() if word in nodeid_by_label}
    patterns = [_compile_search_term(word) for word in query.split() if word not in nodeid_by_label]

    def matches(event: Event) -> bool:
        if nodes and event.node not in nodes:
            return False
        kind = get_event_kind(event.body)
        missing = [pattern for pattern in patterns if not pattern.search(kind)]
        if not missing:
            return True
        text = describe_event(event, state, session.timeline).lower()
        return all(pattern.search(text) for pattern in missing)

    return matches


def _compile_search_term(word: str) -> re.Pattern[str]:
    if word.isdigit():
        return re.compile(rf"(?<!\d){word}(?!\d)")
    return re.compile(re.escape(word.lower()))
