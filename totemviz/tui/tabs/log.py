"""The log page: what the daemons wrote, as an admin sees it, and under it what the line looked at means."""

from __future__ import annotations

from totemviz.narration.event_text import sentence
from totemviz.narration.formatting import wall_time, who
from totemviz.state.cluster import ClusterView
from totemviz.totem import effects as totem
from totemviz.totem.effects import Level
from totemviz.trace import events as ev
from totemviz.trace.events import Event
from totemviz.tui.render.context import Moment
from totemviz.tui.render.spans import DIM, FAINT, HEAD, PLAIN, Drawing, Line, clip, line_width, wrap
from totemviz.tui.tabs.events import EventIndex, EventList
from totemviz.tui.widgets.base import Page

EXPLAINED_FROM_ROWS = 7
MEANING_ROWS = 2


class LogList(EventList):
    """The log lines of the chosen node, or of all."""

    page = Page("log", "3", "log of corosync and pmxcfs", secret="log")
    about = (
        "What corosync and pmxcfs write to their logs; of the chosen node, if one is chosen. Under it: "
        "what the line looked at means, and which function prints it."
    )

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(id=id, keep=self._is_log)
        self._node = self._since_ns = 0
        self._clocks = EventIndex(lambda event: isinstance(event.body, ev.ClockSet))

    def show(self, moment: Moment) -> None:
        if (moment.chosen, moment.secret) != (self._node, self._since_ns > 0):
            self._node, self._since_ns = moment.chosen, 0
            if moment.secret:
                from totemviz.lessons.variants import UP_NS  # noqa: PLC0415 - a lesson runs, so it is there

                self._since_ns = UP_NS
            self.set_filter(self._is_log)
        super().show(moment)

    def stamp(self, event: Event, moment: Moment) -> str:
        """What the node's own clock showed, in a run that has a date."""
        if moment.view.run is None or not moment.view.run.epoch_ns:
            return super().stamp(event, moment)
        return f" {wall_time(moment.view, event.time_ns + self._ahead_ns(event))}"

    def begin_at(self, moment: Moment) -> int | None:
        """A riddle is read from its beginning."""
        return 0 if moment.secret else None

    def _is_log(self, event: Event) -> bool:
        body = event.body
        if not isinstance(body, totem.Log) or self._node not in (0, event.node) or event.time_ns < self._since_ns:
            return False
        return body.level not in (Level.DEBUG, Level.TRACE)

    def nothing(self) -> str:
        if self.moment is not None and self.moment.secret:
            return f"{who(self.moment.view, self._node)} wrote nothing." if self._node else "Nobody wrote anything."
        return "no log line yet"

    # ---------------------------------------------------------------------------------------------------- drawing

    def text(self, event: Event, view: ClusterView) -> str:
        body = event.body
        assert isinstance(body, totem.Log)
        loud = "" if body.level in (Level.INFO, Level.NOTICE) else f"{body.level}: "
        return f"[{body.subsystem:<6}] {loud}{body.text}"

    def _ahead_ns(self, event: Event) -> int:
        """How far the node's wall clock was ahead when it wrote the line."""
        assert self.moment is not None
        self._clocks.sync(self.moment.timeline)
        for row in range(self._clocks.row_of(event.id), -1, -1):
            clock = self.moment.timeline[self._clocks.event_id(row)]
            if clock.node == event.node and isinstance(clock.body, ev.ClockSet):
                return clock.body.ahead_ns
        return 0

    def draw(self, moment: Moment, width: int, height: int) -> Drawing:
        if height < EXPLAINED_FROM_ROWS:
            return super().draw(moment, width, height)
        rows = height - MEANING_ROWS - 2
        drawing = super().draw(moment, width, rows)
        if not len(self.index):
            return drawing
        row = self.index.row_of(moment.position) if self.looking is None else self.looking
        if row < 0:
            return drawing
        event = moment.timeline[self.index.event_id(row)]
        lines: list[Line] = [*drawing.lines, *([] for _ in range(rows - len(drawing.lines)))]
        return Drawing([*lines, *explained(event, moment, width)], drawing.hits)


def explained(event: Event, moment: Moment, width: int) -> list[Line]:
    """What a log line means, what printed it, and the event behind it: ``MEANING_ROWS`` + 2 rows."""
    body = event.body
    assert isinstance(body, totem.Log)
    from totemviz.logcatalog.matcher import meaning_of  # noqa: PLC0415 - all known lines: whoever opens no log waits for none

    meaning = meaning_of(body)
    told = meaning.text if meaning is not None else "This line is in no table."
    place: Line = [("─ ", FAINT), (meaning.source if meaning is not None else "?", HEAD), (" printed it ", DIM)]
    place.append(("─" * max(0, width - line_width(place)), FAINT))
    texts = wrap(told, width - 2, MEANING_ROWS)
    lines = [clip(place, width), *([(f" {text}", PLAIN)] for text in texts)]
    lines += [[] for _ in range(MEANING_ROWS - len(texts))]
    if moment.secret:
        return [*lines, []]
    behind = moment.timeline[event.cause] if event.cause >= 0 else None
    because = sentence(behind, moment.view) if behind is not None else "nothing that is shown"
    keys = "" if moment.taught else "   (enter goes there)"
    lines.append(clip([(" behind it: ", DIM), (because, PLAIN), (keys, FAINT)], width))
    return lines
