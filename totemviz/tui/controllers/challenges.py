"""What a day brings: questions of lessons taken days ago, each answered by some seconds of a run; and an outage.

The outage is made behind a bar, solved as a lesson, and at last seen as it was.
"""

from __future__ import annotations

from datetime import UTC, date, datetime
from typing import TYPE_CHECKING

from totemviz.lessons.challenges import result
from totemviz.lessons.recall import recalling
from totemviz.lessons.runner import LessonRun, Part
from totemviz.lessons.schema import Lesson
from totemviz.units import SECOND

if TYPE_CHECKING:
    from totemviz.tui.app import Cockpit

LASTS_S = 6.0
"""However long it takes in the cluster: so long somebody watches it."""

BROUGHT_THERE = ("a cluster is brought to the question", "esc not now")


def today() -> int:
    """The day, as progress counts it."""
    return date.today().toordinal()


class Again:
    """The questions of this sitting, (lesson, step), the present one first; none: it is no such sitting."""

    def __init__(self, cockpit: Cockpit) -> None:
        self.app = cockpit
        self.asked: list[tuple[Lesson, int]] = []
        self._lasts_ns = 0
        self._verdicts: list[bool] = []

    def begin(self, asked: list[tuple[Lesson, int]]) -> None:
        """Ask these, one after the other."""
        self.asked, self._verdicts = asked, []
        self._ask()

    def _ask(self) -> None:
        lesson, index = self.asked[0]

        def there(found: tuple[LessonRun, int]) -> None:
            run, self._lasts_ns = found
            self.app.lesson.take_run(run)

        def refused(_: Exception) -> None:  # today's seed does not lead there: it stays due
            self.next()

        self.app.travel.work(
            recalling(lesson.drawn(today()), index, today()), there, BROUGHT_THERE, self._leave, refused
        )

    def answered(self) -> None:
        """The answer is given: let it happen, at a speed at which one can watch it."""
        if self.asked and self.app.taken is not None and self.app.taken.part is Part.TASK:
            self.app.travel.player.set_speed(max(1, self._lasts_ns) / SECOND / LASTS_S)
            self.app.travel.play()

    def seen(self) -> None:
        """It has happened: keep whether it was remembered."""
        (lesson, index), run = self.asked[0], self.app.taken
        assert run is not None
        self._verdicts.append(run.verdict is True)
        self.app.lesson.progress.ask_again(lesson.name, {index: run.verdict}, today())

    def next(self) -> None:
        """The explanation is read: the next question, or back to the doors."""
        if len(self.asked) > 1:
            del self.asked[0]
            self._ask()
            return
        later = "" if all(self._verdicts) else ", the rest comes back tomorrow"
        self._leave(f"{sum(self._verdicts)} of {len(self._verdicts)} remembered{later} · where to?")

    def _leave(self, title: str = "where to?") -> None:
        """Enough for now; what was not asked stays due."""
        self.app.lesson.end()
        self.app.doors.open(title=title)


PREPARED = "The night is being prepared: it takes some seconds."
PASSES = ("the night passes", "esc sleep on")
COPIED = "Your three lines are copied: whoever reads them still has the night before him."


def utc_day() -> date:
    """The day that it is everywhere, by the clock of this machine."""
    return datetime.now(UTC).date()


class Nights:
    """Begins the night of a day, and shows it again when it is solved."""

    def __init__(self, cockpit: Cockpit) -> None:
        self.app = cockpit

    def begin(self, lesson: Lesson) -> None:
        """Let the night of a day pass, then let the telephone ring."""
        if self.app.settings.page:
            self.app.lesson.take_run(LessonRun.open(lesson))
        else:
            self.app.travel.work(LessonRun.opening(lesson), self.app.lesson.take_run, PASSES)

    def solved(self, run: LessonRun) -> None:
        """Give the three lines to share, now and when the program ends."""
        self.app.farewell = result(run, self.app.settings.page)
        self.app.copy_to_clipboard(self.app.farewell)
        self.app.say(COPIED)

    def watch(self, run: LessonRun) -> None:
        """The same night again from its first deed on, with everything in sight; it waits at its turns."""
        session, end_ns = run.session, run.session.cursor_time_ns
        assert run.lesson.variant is not None
        first = run.lesson.variant.deeds(run.session.timeline)[0]
        self.app.lesson.end()
        session.cursor.move_to(first.id)
        self.app.show_session(session)
        self.app.doors.hold_at_turns(end_ns)
        self.app.say(f"{self.app.keys['play'].shown} lets the night pass; it waits where something happens.")
