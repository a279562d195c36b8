"""Tracks the learner's progress through the exercises. Progress is derived from the learner's file, not saved.

The result of a check is shown as slides. The exercises are numbered from `PASS` to `DISCARD`, and are followed by the
finale.
"""

from enum import Enum, auto
from pathlib import Path

from totemviz.activities.exercises import slides
from totemviz.activities.exercises.attacks import Attack
from totemviz.activities.exercises.catalog import DISCARD, EXERCISES, FINALE_TEXTS, PASS
from totemviz.activities.exercises.reports import Abort, Mistake, Progress, Report, Request, Run, Update
from totemviz.activities.exercises.slides import Slide, SourceFile
from totemviz.views.listing import Excerpt, Listing

HINT_COUNT = 2


class Phase(Enum):
    """What the slides show.

    Attributes:
        WAITING: Nothing, because the first check is still running.
        TASK: The goal of an exercise that the learner hasn't started.
        FAILED: A test that the code fails.
        PASSED: A test that the code now passes.
        ERROR: An error without a test run to show, such as a syntax error.
        FINALE: A simulation in which pmxcfs runs on top of the learner's code.
    """

    WAITING = auto()
    TASK = auto()
    FAILED = auto()
    PASSED = auto()
    ERROR = auto()
    FINALE = auto()


class Course:
    """The state of the exercises for one file.

    This class doesn't run the learner's code. Call `begin_check` to get a request for the checker, and pass each
    resulting update to `apply`.

    Attributes:
        exercise: The number of the current exercise, or `FINALE`.
        source: The latest content of the file, or None if it hasn't been read or can't be used.
        report: The latest report, or None.
        index: The position of the current slide.
        help_level: The number of the hint that is shown, or 0 for none. The level after the hints is the solution.
        progress: The state of the running or the latest check.
        is_stale: Whether the slides belong to an older version of the file.
    """

    def __init__(self, path: Path) -> None:
        self.path = path
        self.exercise = PASS
        self.phase = Phase.WAITING
        self.source: str | None = None
        self.slides = [Slide("")]
        self.index = 0
        self.help_level = 0
        self.progress = Progress()
        self.is_stale = True
        self._file = SourceFile(path.name)
        self.report: Report | None = None
        self._failed_attacks: dict[int, Attack | None] = {}  # The test that failed last, by exercise.

    @property
    def passed(self) -> int:
        """The number of exercises that are done."""
        return self.report.passed if self.report else 0

    @property
    def shows_solution(self) -> bool:
        return self.help_level > HINT_COUNT

    @property
    def has_hints(self) -> bool:
        return self.phase in (Phase.TASK, Phase.FAILED) and self.exercise in EXERCISES

    @property
    def is_at_end(self) -> bool:
        return self.index == len(self.slides) - 1

    @property
    def slide(self) -> Slide:
        """What the screen shows now."""
        if not self.shows_solution:
            return self.slides[self.index]
        exercise = EXERCISES[self.exercise]
        return Slide(
            f"This is one way to solve exercise {self.exercise}.",
            code=Listing(f"Yours: {self.path.name}", self._file.quote(exercise.function)),
            other_code=Listing("Sample solution", (Excerpt(exercise.solution.rstrip()),)),
        )

    @property
    def lesson(self) -> str:
        """The name of the lesson that explains the current topic."""
        if self.exercise in EXERCISES:
            return EXERCISES[self.exercise].lesson
        return FINALE_TEXTS.next_lesson if self.is_at_end else FINALE_TEXTS.lesson

    @property
    def line_to_edit(self) -> int:
        """The line at which to open the editor: the faulty line, or else the start of the displayed function's body."""
        code = self.slide.code
        if code is None or not code.excerpts:
            return 1
        first_line = code.excerpts[0].first_line
        bodies = (function.body_line for function in self._file.definitions if function.first_line == first_line)
        return code.faulty_line or next(bodies, first_line)

    @property
    def has_failed_before(self) -> bool:
        """Whether the learner has seen a failed test of the current exercise."""
        return self.exercise in self._failed_attacks

    # Checks

    def begin_check(self, source: str) -> Request:
        """Mark the slides as stale, and return a request to check `source`."""
        self.source = source
        self.progress = Progress()
        self.is_stale = True
        return Request(source, min(self.exercise, DISCARD), self._failed_attacks.get(self.exercise))

    def reject_file(self, problem: str) -> None:
        """Show why the file can't be checked, instead of the result of its older version."""
        self.source = None
        self.apply(Abort(Mistake(problem)))

    def apply(self, update: Update) -> None:
        """Apply an update from the latest check."""
        if isinstance(update, Progress):
            self.progress = update
            return
        source = self.source or ""
        self.is_stale = False
        if isinstance(update, Abort):
            self.progress = Progress(is_done=True)
            self._show(Phase.ERROR, [slides.create_error_slide(SourceFile(self.path.name, source), update.mistake)])
            return
        # The slides are kept if an unchanged file is checked again, for example after a lesson.
        is_unchanged = self.report is not None and source == self._file.source and update.passed == self.passed
        if self.phase is Phase.ERROR or not is_unchanged:
            self._apply_report(update, SourceFile(self.path.name, source, tuple(update.definitions)))

    def _apply_report(self, report: Report, file: SourceFile) -> None:
        """Show a success slide if the learner has just completed an exercise. Otherwise, open the next exercise."""
        is_attempt = self.phase is Phase.FAILED or file.checksums != self._file.checksums
        self._file = file
        previous = self.report
        self.report = report
        has_started_next = report.passed < DISCARD and self._file.is_started(report.passed + 1)
        if previous is None:
            shows_success = report.passed == DISCARD
        else:
            still_passes = report.passed == self.exercise and not has_started_next
            shows_success = report.passed > previous.passed or still_passes
        if report.success and shows_success:
            self.exercise = report.passed
            self.help_level = 0
            self._show(Phase.PASSED, slides.list_run_slides(self._file, report.success))
        else:
            is_same_exercise = previous is not None and report.passed == previous.passed
            self._open_next_exercise(is_attempt=is_attempt and is_same_exercise)

    def _open_next_exercise(self, *, is_attempt: bool) -> None:
        """Show the goal of the first unfinished exercise, or the failure if the learner has attempted it."""
        report = self.report
        assert report is not None
        if self.exercise != report.passed + 1:
            self.exercise = report.passed + 1
            self.help_level = 0
        failure = report.failure
        if failure is None:
            assert report.finale is not None
            self._show(Phase.FINALE, slides.list_finale_slides(self._file, report.finale))
        elif report.goal and not is_attempt and self._is_only_unwritten(failure):
            self._show(Phase.TASK, slides.list_goal_slides(self._file, report.goal))
        else:
            self._failed_attacks[self.exercise] = failure.attack
            self._show(Phase.FAILED, slides.list_run_slides(self._file, failure))
            self.go_to(len(self.slides) - 1)

    def _is_only_unwritten(self, failure: Run) -> bool:
        """Return whether the exercise has no code yet, and the file has no load error or missing function."""
        last_call = failure.frames[-1]
        has_loaded = last_call.function != "start"
        has_function = bool(last_call.lines)
        return has_loaded and has_function and not self._file.is_started(self.exercise)

    def _show(self, phase: Phase, new_slides: list[Slide]) -> None:
        self.phase = phase
        self.slides = new_slides
        self.go_to(0)

    # Keyboard commands

    def proceed(self) -> None:
        """Open the next exercise if the current one has passed. Otherwise, step forward."""
        if self.phase is Phase.PASSED:
            self._open_next_exercise(is_attempt=False)
        else:
            self.step_forward()

    def step_forward(self) -> None:
        """Show the next slide. A failed test opens on its last slide, so stepping forward wraps around to the first."""
        wraps_around = self.is_at_end and self.phase is Phase.FAILED
        self.go_to(0 if wraps_around else self.index + 1)

    def go_to(self, index: int) -> None:
        """Show the slide that is nearest to `index`, and hide the solution."""
        self.index = max(0, min(index, len(self.slides) - 1))
        self.help_level = min(self.help_level, HINT_COUNT)

    def show_more_help(self) -> None:
        """Show the next hint, or the solution after the last hint. If the solution is already shown, hide it."""
        if self.has_hints:
            self.help_level = 0 if self.shows_solution else self.help_level + 1
