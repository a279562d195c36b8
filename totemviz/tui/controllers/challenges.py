"""Starts a challenge, and replays its outage after the learner has solved it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from totemviz.lessons.runner import LessonRun
from totemviz.lessons.schema import Lesson

if TYPE_CHECKING:
    from totemviz.tui.app import Cockpit

PREPARING_NOTICE = "Preparing the challenge. This takes a few seconds."
PROGRESS_LABELS = ("simulating the outage", "esc cancel")


class ChallengeController:
    """Runs challenges in the application."""

    def __init__(self, app: Cockpit) -> None:
        self.app = app

    def start(self, lesson: Lesson) -> None:
        """Simulate the outage, and then show the first question."""
        if self.app.settings.page:  # In a browser, redrawing a progress bar would slow this down to minutes.
            self.app.lesson.take_run(LessonRun.open(lesson))
        else:
            self.app.travel.work(LessonRun.opening(lesson), self.app.lesson.take_run, PROGRESS_LABELS)

    def replay(self, run: LessonRun) -> None:
        """Rewind to the first fault and show all panels, with breakpoints at the key events."""
        session, end_ns = run.session, run.session.cursor_time_ns
        assert run.lesson.variant is not None
        first_fault = run.lesson.variant.deeds(run.session.timeline)[0]
        self.app.lesson.end()
        session.cursor.move_to(first_fault.id)
        self.app.show_session(session)
        self.app.doors.hold_at_turns(end_ns)
        self.app.say(f"Press {self.app.keys['play'].shown} to replay the outage. It pauses at each key event.")
