"""The controller for challenges, which are outages that the user diagnoses from logs.

The outage is simulated first, then solved like a lesson, and finally replayed with everything visible.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from totemviz.lessons.runner import LessonRun
from totemviz.lessons.schema import Lesson

if TYPE_CHECKING:
    from totemviz.tui.app import TotemvizApp

PREPARING_NOTICE = "Preparing the challenge. This takes a few seconds."
PROGRESS_LABELS = ("simulating the outage", "esc cancel")


class ChallengeController:
    """Runs challenges in the application."""

    def __init__(self, app: TotemvizApp) -> None:
        self.app = app

    def start(self, lesson: Lesson) -> None:
        """Simulate the outage, and then show the first question."""
        if self.app.settings.page:  # In a browser, redrawing a progress bar would slow this down to minutes.
            self.app.lesson.show_run(LessonRun.open(lesson))
        else:
            self.app.playback.run_job(LessonRun.open_job(lesson), self.app.lesson.show_run, PROGRESS_LABELS)

    def replay(self, run: LessonRun) -> None:
        """Rewind to the first fault and show all panels, with breakpoints at the key events."""
        session, end_ns = run.session, run.session.cursor_time_ns
        assert run.lesson.variant is not None
        first_fault = run.lesson.variant.find_intervention_events(run.session.timeline)[0]
        self.app.lesson.end()
        session.cursor.move_to(first_fault.id)
        self.app.show_session(session)
        self.app.main_menu.pause_at_milestones(end_ns)
        self.app.show_notice(f"Press {self.app.keys['play'].label} to replay the outage. It pauses at each key event.")
