"""Lists of events that draw only the lines in sight, however long the run is."""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Callable
from typing import ClassVar

from rich.cells import cell_len
from textual.binding import Binding, BindingType

from totemviz.narration.event_text import look_of, sentence
from totemviz.narration.formatting import who
from totemviz.state.cluster import ClusterView
from totemviz.trace.events import Event, kind_of
from totemviz.trace.incremental_index import BUDGET_EVENTS, Follower
from totemviz.trace.timeline import Timeline
from totemviz.tui.render.context import Moment
from totemviz.tui.render.spans import CURSOR, CURSOR_DIM, DIM, HEAD, TOKEN, Drawing, Hit, Line, clip, clock, fit, wrap
from totemviz.tui.widgets.base import Moving, Page


class EventIndex(Follower):
    """Row number ↔ event id of the events that ``keep`` accepts (None: of all)."""

    def __init__(self, keep: Callable[[Event], bool] | None = None) -> None:
        self._keep = keep
        super().__init__()

    def _restart(self) -> None:
        self._ids: list[int] = []

    def sync(self, timeline: Timeline, budget: int = BUDGET_EVENTS) -> bool:
        return super().sync(timeline, budget if self._keep is not None else len(timeline))

    def _look(self, timeline: Timeline, first: int, end: int) -> None:
        if (keep := self._keep) is not None:
            self._ids += (event.id for event in timeline.between(first, end) if keep(event))

    def __len__(self) -> int:
        return self._seen if self._keep is None else len(self._ids)

    def reaches(self, event_id: int) -> bool:
        """Whether this event has been looked at."""
        return event_id < self._seen

    def event_id(self, row: int) -> int:
        return row if self._keep is None else self._ids[row]

    def row_of(self, event_id: int) -> int:
        """Row of the event, or of the last one shown before it; -1 if there is none."""
        if self._keep is None:
            return min(event_id, self._seen - 1)
        return bisect_right(self._ids, event_id) - 1


MORE_SECONDS = 0.02
READING = "being read …"
NAME_MAX = 12
STAMP_CELLS = 16
"""Before the name of a line's node."""

WHOLE_ROWS = 2


def name_cells(moment: Moment) -> int:
    """How wide the column of the nodes is."""
    return min(NAME_MAX, max((len(who(moment.view, nodeid)) for nodeid in moment.view.nodes), default=1)) + 2


class EventList(Moving):
    """Follows the cursor; with the focus, up and down look around and enter goes there."""

    page = Page("events", "2", "events")
    about = "Every event, one a line. ↑ ↓ look around without moving in time, enter goes there, / filters."

    BINDINGS: ClassVar[list[BindingType]] = [Binding("enter", "go", "put the cursor here", show=False)]

    def __init__(self, *, id: str | None = None, keep: Callable[[Event], bool] | None = None) -> None:
        super().__init__(id=id)
        self.index = EventIndex(keep)
        self.looking: int | None = None
        self._position = -2

    # ------------------------------------------------------------------------------------------------- subclasses

    def text(self, event: Event, view: ClusterView) -> str:
        """The words of a line."""
        return sentence(event, view)

    def stamp(self, event: Event, moment: Moment) -> str:
        """Its time, in 13 cells."""
        return f"{clock(event.time_ns):>13}"

    def begin_at(self, moment: Moment) -> int | None:
        """The row to look at while nobody has chosen one; None: that of the cursor."""
        return None

    def nothing(self) -> str:
        """What an empty list says."""
        return "nothing yet"

    # ---------------------------------------------------------------------------------------------------- drawing

    def set_filter(self, keep: Callable[[Event], bool] | None) -> None:
        """Show only the events that ``keep`` accepts."""
        self.index = EventIndex(keep)
        self.looking = None
        self.redraw()

    def draw(self, moment: Moment, width: int, height: int) -> Drawing:
        timeline = moment.timeline
        if not (is_read := self.index.sync(timeline)):
            self.set_timer(MORE_SECONDS, self.redraw)
        if moment.position != self._position:
            self._position = moment.position
            self.looking = self.begin_at(moment)
        rows = len(self.index)
        if not rows or not (is_read or self.index.reaches(moment.position)):
            return Drawing([[(f" {self.nothing() if is_read else READING}", DIM)]])
        current = self.index.row_of(moment.position)
        centre = current if self.looking is None else self.looking
        whole = self._whole(timeline[self.index.event_id(centre)], moment, width) if centre >= 0 else []
        height -= len(whole)
        top = max(0, min(centre - height * 2 // 3, rows - height))
        lines: list[Line] = []
        hits = []
        for row in range(top, min(rows, top + height)):
            event = timeline[self.index.event_id(row)]
            lines.append(self._line(event, moment, width, row == current, row == self.looking))
            hits.append(Hit(0, row - top, width, "event", event.id))
        lines += [[] for _ in range(height - len(lines))] if whole else []
        return Drawing([*lines, *whole], tuple(hits))

    def _whole(self, event: Event, moment: Moment, width: int) -> list[Line]:
        """The words of the line looked at, where the list has no room for all of them."""
        text = self.text(event, moment.view)
        if moment.playing or cell_len(text) <= width - STAMP_CELLS - name_cells(moment):
            return []
        return [[(f" {part}", HEAD)] for part in wrap(text, width - 2, WHOLE_ROWS)]

    def _line(self, event: Event, moment: Moment, width: int, current: bool, looked_at: bool) -> Line:
        text = self.text(event, moment.view)
        name = fit(who(moment.view, event.node) if event.node else "", name_cells(moment))
        ahead, when = event.id > moment.position, self.stamp(event, moment)
        look = look_of(event)
        if current and event.id == moment.position:
            whole = f"▸{when}  {name}{text}"
            return [(fit(whole, width), CURSOR)]
        if looked_at:
            return [(fit(f"›{when}  {name}{text}", width), CURSOR_DIM)]
        letter = DIM if ahead else TOKEN if look.sign == "token" else HEAD
        return clip([(f" {when}  ", DIM), (name, letter), (text, DIM if ahead else look.role)], width)

    # ------------------------------------------------------------------------------------------------------ moving

    def action_move(self, lines: int) -> None:
        if self.moment is None or not len(self.index):
            return
        row = self.index.row_of(self.moment.position) if self.looking is None else self.looking
        self.looking = max(0, min(len(self.index) - 1, row + lines))
        self.redraw()

    def action_go(self) -> None:
        """Put the cursor on the line looked at; while nobody has chosen one, on the last before it."""
        position = self.moment.position if self.moment is not None else -1
        row = self.index.row_of(position) if self.looking is None else self.looking
        if 0 <= row < len(self.index):
            self.post_message(self.Chosen("event", self.index.event_id(row)))


def matcher(words: str, view: ClusterView) -> Callable[[Event], bool] | None:
    """The filter for what was typed: a node's letter (capital) picks the node, all other words must occur.

    Words are looked for in the event's kind and in its sentence, a number not within another one; None for an empty
    filter.
    """
    letters = {(node.info.letter or node.info.name): nodeid for nodeid, node in view.nodes.items()}
    nodes = {letters[word] for word in words.split() if word in letters}
    wanted = [word.lower() for word in words.split() if word not in letters]
    needles = [re.compile(rf"(?<!\d){word}(?!\d)" if word.isdigit() else re.escape(word)) for word in wanted]
    if not nodes and not needles:
        return None

    def keep(event: Event) -> bool:
        if nodes and event.node not in nodes:
            return False
        kind = kind_of(event.body)
        missing = [needle for needle in needles if not needle.search(kind)]
        if not missing:
            return True
        text = sentence(event, view).lower()
        return all(needle.search(text) for needle in missing)

    return keep
