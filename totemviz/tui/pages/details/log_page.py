"""The Log page of the Details view, which shows the daemons' log messages and explains the current message."""

from totemviz.events import events as ev
from totemviz.events.events import Event, EventId
from totemviz.events.timeline import Timeline
from totemviz.model.analysis.unwritten_logs import UnwrittenLogs
from totemviz.model.narration.formatting import format_node, format_wall_time
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.effects import LogLevel
from totemviz.tui.pages.details.events_page import EventListPage, FilteredEventIndex
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import Line, measure_line, wrap_text

MIN_HEIGHT_FOR_EXPLANATION = 7
EXPLANATION_ROWS = 2


class LogPage(EventListPage):
    """The Log page, which lists the log messages of the selected node, or of all nodes if none is selected.

    The bottom rows explain the current message. Debug and trace messages are left out. In an outage to diagnose, so
    are the lines that haven't reached a disk. Assign to `render_context` to draw the page.
    """

    help_text = (
        "The log from the selected node, or from all nodes. The bottom rows explain the current line, and name the "
        "function that logged it."
    )

    def __init__(self) -> None:
        super().__init__(predicate=self._is_listed)
        self._node = 0  # The ID of the node whose messages are listed, or 0 for all nodes.
        self._since_ns = 0  # During an outage, the messages from the cluster's startup are left out.
        self._unwritten_logs = UnwrittenLogs()
        self._hidden_ids: frozenset[EventId] = frozenset()
        self._outage_timeline: Timeline | None = None  # The last run that the user was asked to diagnose.
        self._clock_changes = FilteredEventIndex(lambda event: isinstance(event.body, ev.ClockSet))

    def watch_render_context(self) -> None:
        context = self.render_context
        if context is not None:
            if context.hides_cause:
                self._outage_timeline = context.timeline
            self._update_filter(context.selected_node, context.timeline)
        self.request_redraw()

    def _update_filter(self, nodeid: int, timeline: Timeline) -> None:
        since_ns = 0
        hidden_ids: frozenset[EventId] = frozenset()
        if self._shows_outage:
            from totemviz.activities.lessons.outage_variants import STARTUP_NS  # noqa: PLC0415 - already loaded during a lesson

            since_ns = STARTUP_NS
            hidden_ids = self._unwritten_logs.find_ids(timeline)
        if (nodeid, since_ns, hidden_ids) != (self._node, self._since_ns, self._hidden_ids):
            self._node = nodeid
            self._since_ns = since_ns
            self._hidden_ids = hidden_ids
            self.set_filter(self._is_listed)

    @property
    def _shows_outage(self) -> bool:
        """Whether the log shows an outage to diagnose. This remains true while the lesson explains the cause."""
        context = self.render_context
        return context is not None and context.in_lesson and context.timeline is self._outage_timeline

    def format_timestamp(self, event: Event, context: RenderContext) -> str:
        """Return the event's time of day on its node's own clock, or its virtual time if the run has no date."""
        if event.inferred:  # The line has no timestamp.
            return " no time"
        if not context.state.epoch_ns:
            return super().format_timestamp(event, context)
        return f" {format_wall_time(context.state, event.time_ns + self._get_clock_offset_ns(event, context))}"

    def choose_initial_row(self, context: RenderContext) -> int | None:
        """Return 0 to highlight the first row of an outage to diagnose, or None to follow the cursor."""
        return 0 if self._shows_outage else None

    def _is_listed(self, event: Event) -> bool:
        body = event.body
        if not isinstance(body, totem.Log) or event.time_ns < self._since_ns or event.id in self._hidden_ids:
            return False
        if self._node and event.node != self._node:
            return False
        return body.level not in (LogLevel.DEBUG, LogLevel.TRACE)

    def format_empty_message(self) -> str:
        context = self.render_context
        assert context is not None
        name = format_node(context.state, context.selected_node) if context.selected_node else ""
        if context.hides_cause:  # The user is diagnosing an outage, so an empty log is a clue.
            return f"The log of {name} has no lines from this period." if name else "The logs are empty."
        if context.is_recording and name:
            return f"The recording has no log messages from {name}."
        if context.is_recording and not context.state.is_from_logs:
            return "A capture contains no log. To see one here, open the node's log together with the capture."
        return "The log is empty."

    # Drawing

    def format_event(self, event: Event, context: RenderContext) -> str:
        body = event.body
        assert isinstance(body, totem.Log)
        level = "" if body.level in (LogLevel.INFO, LogLevel.NOTICE) else f"{body.level}: "
        return f"[{body.subsystem:<6}] {level}{body.text}"

    def _get_clock_offset_ns(self, event: Event, context: RenderContext) -> int:
        """Return how far the node's wall clock was ahead when the node logged the message."""
        self._clock_changes.sync(context.timeline)
        for change in self._clock_changes.iter_back(context.timeline, event.id):
            if change.node == event.node and isinstance(change.body, ev.ClockSet):
                return change.body.ahead_ns
        return 0

    def describe_highlighted(self, event: Event, context: RenderContext, width: int, height: int) -> list[Line]:
        full_text = super().describe_highlighted(event, context, width, height)
        if height < MIN_HEIGHT_FOR_EXPLANATION:
            return full_text
        explanation = _explain_log_message(event, width)
        if context.hides_cause and not self.has_browsed:  # The first line's meaning would often give away the cause.
            explanation = [[], [(" Move through the log to see what each line means.", Tone.DIM)], []]
        return [*full_text, *explanation]


def _explain_log_message(event: Event, width: int) -> list[Line]:
    """Return `EXPLANATION_ROWS` + 1 lines with the upstream source and the meaning of a log message.

    `event` must have a `Log` body, and `width` is in cells.
    """
    body = event.body
    assert isinstance(body, totem.Log)
    from totemviz.events.logcatalog.matcher import find_message  # noqa: PLC0415 - the catalog is slow to load

    message = find_message(body)
    explanation = message.meaning if message is not None else "There is no explanation for this line."
    source = message.source if message is not None else "Unknown source"
    heading: Line = [("─ ", Tone.FAINT), (source, Tone.HEAD), (" ", Tone.DIM)]
    heading.append(("─" * (width - measure_line(heading)), Tone.FAINT))
    texts = wrap_text(explanation, width - 2, EXPLANATION_ROWS)
    texts += [""] * (EXPLANATION_ROWS - len(texts))
    return [heading, *([(f" {text}", Tone.TEXT)] for text in texts)]
