"""The time bar: the whole run in one line, its marks, and the cursor, which can be dragged."""

from __future__ import annotations

from bisect import bisect_left
from itertools import groupby, pairwise
from operator import itemgetter

from textual import events

from totemviz.narration.formatting import span
from totemviz.totem import effects as totem
from totemviz.totem.states import TOKEN_LOST
from totemviz.trace import events as ev
from totemviz.trace.events import Event
from totemviz.trace.incremental_index import Follower
from totemviz.tui.render.context import Moment
from totemviz.tui.render.spans import DIM, FAINT, GOOD, HEAD, PLAIN, TOKEN, TROUBLE, YOU, Drawing, Line, line_width
from totemviz.tui.widgets.base import Panel
from totemviz.units import SECOND

MARK_ROLES = {"▲": YOU, "✖": TROUBLE, "■": GOOD, "╂": HEAD}
LEGEND_FROM = 100
TOGETHER_NS = SECOND


def mark_of(event: Event) -> str:
    """The tick an event leaves on the bar, empty for most."""
    match event.body:
        case ev.Intervened(story=False):
            return "▲"
        case totem.MembershipInstalled():
            return "╂"
        case ev.Intervened() | ev.ProcessKilled() | ev.DatagramDropped(kind="orf_token") | ev.NodeSilent():
            return "✖"
        case ev.HostLinkChanged(change="down"):
            return "✖"
        case totem.RetransmitChecked(requested=asked) if asked:
            return "✖"
        case totem.StateEntered(reason=reason) if reason in TOKEN_LOST:
            return "✖"
    return ""


def nice_end(time_ns: int) -> int:
    """The next round time: 1, 2 or 5 times a power of ten, so that the bar of a growing run is calm."""
    unit = SECOND // 10
    while True:
        for factor in (1, 2, 5):
            if factor * unit >= time_ns:
                return factor * unit
        unit *= 10


class Ticks(Follower):
    """Times of the marks, found once per event however often the bar is drawn."""

    routine = False

    def _restart(self) -> None:
        self.times: dict[str, list[int]] = {mark: [] for mark in MARK_ROLES}
        self._off: set[str] = set()

    def _take(self, event: Event) -> None:
        mark, body = mark_of(event), event.body
        if isinstance(body, ev.GuestStopped):
            self._off.add(body.guest)
        elif isinstance(body, ev.GuestStarted) and body.guest in self._off:
            self._off.remove(body.guest)
            mark = "" if body.source else "■"
        if mark:
            self.times[mark].append(event.time_ns)

    def begins(self) -> list[int]:
        """When each trouble or new ring began: what follows within a second belongs to it."""
        times = sorted((*self.times["✖"], *self.times["╂"]))
        return [now for before, now in pairwise([-TOGETHER_NS, *times]) if now - before >= TOGETHER_NS]

    def between(self, start_ns: int, end_ns: int) -> str:
        """The most telling mark in ``start_ns`` ≤ time < ``end_ns``: ▲ before ✖ before ■ before ╂."""
        for mark in MARK_ROLES:
            times = self.times[mark]
            index = bisect_left(times, start_ns)
            if index < len(times) and times[index] < end_ns:
                return mark
        return ""


class Scrubber(Panel):
    """A bar of time from 0 to the end; click or drag to go there."""

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(id=id)
        self.ticks = Ticks()
        self._start = 0
        self._width = 1
        self._end_ns = 1
        self._dragging = False
        self._made_of = (0, 0, 0)
        self._marks: list[str] = []

    def draw(self, moment: Moment, width: int, height: int) -> Drawing:
        timeline = moment.timeline
        self.ticks.sync(timeline, len(timeline))  # there is no place for what is not known yet
        known_ns = timeline[len(timeline) - 1].time_ns if len(timeline) else 0
        known_ns = max(known_ns, moment.now_ns)
        self._end_ns = max(1, nice_end(known_ns) if moment.session.can_intervene else known_ns)
        end = f" {span(self._end_ns)} "
        legend: Line = []
        if width >= LEGEND_FROM:
            back = [("■", "VM back")] if self.ticks.times["■"] else []
            for mark, words in (("▲", "you"), ("╂", "membership"), ("✖", "trouble"), *back, ("●", "now")):
                legend += [(f" {mark}", MARK_ROLES.get(mark, TOKEN)), (f" {words} ", DIM)]
        self._start = 2
        self._width = max(10, width - 3 - len(end) - line_width(legend))
        now = self._column(moment.now_ns)
        lived = self._column(known_ns)
        line: Line = [(" ├", DIM)]
        for column, found in enumerate(self._found()):
            mark = "" if moment.secret else found
            if column == now:
                line.append(("●", TOKEN))
            elif mark:
                line.append((mark, MARK_ROLES[mark]))
            elif column < now:
                line.append(("━", PLAIN))
            else:
                line.append(("─" if column <= lived else "┈", DIM if column <= lived else FAINT))
        joined = [("".join(text for text, _ in spans), role) for role, spans in groupby(line, key=itemgetter(1))]
        return Drawing([[*joined, ("┤", DIM), (end, DIM), *legend]])

    def _found(self) -> list[str]:
        """The mark of each column: the same until another tick or another scale comes."""
        made_of = self._width, self._end_ns, sum(map(len, self.ticks.times.values()))
        if made_of != self._made_of:
            self._made_of = made_of
            self._marks = [self.ticks.between(self._time(at), self._time(at + 1)) for at in range(self._width)]
        return self._marks

    def _time(self, column: int) -> int:
        return column * self._end_ns // self._width

    def _column(self, time_ns: int) -> int:
        return max(0, min(self._width - 1, time_ns * self._width // max(1, self._end_ns)))

    def _choose(self, x: int) -> None:
        column = max(0, min(self._width, x - self._start))
        self.post_message(self.Chosen("time", self._time(column + 1) - 1))

    def on_mouse_down(self, event: events.MouseDown) -> None:
        self._dragging = True
        self.capture_mouse()
        self._choose(event.x)

    def on_mouse_move(self, event: events.MouseMove) -> None:
        if self._dragging:
            self._choose(event.x)

    def on_mouse_up(self, _event: events.MouseUp) -> None:
        self._dragging = False
        self.release_mouse()
