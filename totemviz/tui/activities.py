"""The controller that opens the teaching activities: lessons, levels, dials, checkups, stalls, and exercises.

Each activity is imported when it is opened, because the first frame needs none of them.
"""

import sys
from collections.abc import Callable, Sequence
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from textual.screen import Screen

from totemviz.activities.tracks import TRACKS
from totemviz.errors import UserError
from totemviz.tui.widgets.dialogs import PromptDialog, PromptField, TextDialog

if TYPE_CHECKING:
    from totemviz.activities.exercises.course import Course
    from totemviz.activities.lessons.runner import LessonRun
    from totemviz.activities.puzzles.game import Game
    from totemviz.activities.puzzles.level import Level
    from totemviz.activities.puzzles.moves import Move
    from totemviz.tui.base_app import BaseApp
    from totemviz.tui.checkup.controller import CheckupController
    from totemviz.tui.dial.controller import DialController
    from totemviz.tui.files.session_opener import SessionOpener
    from totemviz.tui.simulator.screen import SimulatorScreen
    from totemviz.tui.stall.controller import StallController

BUILD_GUIDE_URL = "manual/guides/write-your-own-totem.html"
"""The URL of the manual page for `totemviz build`, relative to the web app."""


class ActivityController:
    """Opens the activities in an app.

    Args:
        app: The app that shows the activities' screens.
        simulator: The screen at the bottom of the app's stack, on which the lessons run.
        get_session_opener: Returns the controller that opens a run of a dial or a stall in the simulator.
        show_start_screen: Called when the user leaves an activity.

    Attributes:
        openers: The method that opens each activity or menu, by the name that the table of commands uses for it.
    """

    def __init__(
        self,
        app: BaseApp,
        simulator: SimulatorScreen,
        get_session_opener: Callable[[], SessionOpener],
        show_start_screen: Callable[[], None],
    ) -> None:
        self._app = app
        self._simulator = simulator
        self._workspace = simulator.workspace
        self._get_session_opener = get_session_opener
        self._show_start_screen = show_start_screen
        self.openers: dict[str, Callable[..., None]] = {
            "lesson": self.open_lesson,
            "lessons": self._choose_lesson,
            "challenges": self._choose_challenge,
            "levels": self._choose_level,
            "dial": self._open_dial_for_cluster,
            "stall": self.open_stall,
            "build": self._choose_build_file,
        }
        self._course: Course | None = None  # The exercises of "Write your own Totem," once they have been opened.
        self._lesson_from_exercise: LessonRun | None = None  # The lesson that the learner opened from an exercise.

    @cached_property
    def dials(self) -> DialController:
        """The controller that opens dials. It is created on first use."""
        from totemviz.tui.dial.controller import DialController

        return DialController(self._app, self._workspace, self._get_session_opener(), self._show_start_screen)

    @cached_property
    def checkups(self) -> CheckupController:
        """The controller that opens checkups. It is created on first use."""
        from totemviz.tui.checkup.controller import CheckupController

        return CheckupController(self._app, self._simulator, self._get_session_opener(), self._show_start_screen)

    @cached_property
    def stalls(self) -> StallController:
        """The controller that opens the stall screen, on its own or for a lesson. It is created on first use."""
        from totemviz.tui.stall.controller import StallController

        session_opener = self._get_session_opener()
        return StallController(self._app, self._workspace, session_opener, self.dials, self._show_start_screen)

    # Lessons and levels

    def open_lesson(self, name: str) -> None:
        """Open the bundled lesson or level `name`, or a file if `name` ends with `.toml`. A dialog shows any error."""
        from totemviz.activities.catalog import find_lesson, find_level

        try:
            if (level := find_level(name)) is not None:
                self.open_level(level)
            else:
                self._simulator.lessons.start(find_lesson(name))
        except UserError as error:
            self._app.push_screen(TextDialog("The lesson can't be opened", [str(error)]))

    def _choose_lesson(self, track: str = "") -> None:
        """Open a menu of the lessons in one part of the course, and start the chosen lesson.

        `track` is a key of `TRACKS`, or "" for all lessons.
        """
        from totemviz.tui.lesson.menus import choose_lesson

        choose_lesson(self._simulator.lessons, [TRACKS[track]] if track else [*TRACKS.values()])

    def _choose_challenge(self) -> None:
        from totemviz.tui.lesson.menus import choose_challenge

        choose_challenge(self._simulator.lessons)

    def _choose_level(self) -> None:
        from totemviz.tui.lesson.menus import choose_level

        choose_level(self._workspace, self.open_level)

    def open_level(self, level: Level, shared_moves: Sequence[Move] = ()) -> None:
        """Show a level of "Break the protocol," with someone's solution if given. Closing it shows the start screen."""
        from totemviz.activities.puzzles.game import Game

        self.show_game(Game(level, shared_moves))

    def show_game(self, game: Game) -> None:
        """Show a level that might already be under way."""
        from totemviz.tui.puzzle.screen import PuzzleScreen

        screen = PuzzleScreen(game, self._workspace)
        screen.set_reactive(PuzzleScreen.palette, self._simulator.palette)
        self._replace_screens(screen)

    def _replace_screens(self, screen: Screen[Any], on_close: Callable[[Any], None] | None = None) -> None:
        self._lesson_from_exercise = None
        self._workspace.playback.pause()
        while self._app.screen is not self._simulator:  # The start screen is built again later, with the new progress.
            self._app.pop_screen()
        screen.add_class(*self._app.list_size_classes(), update=False)
        self._app.push_screen(screen, on_close)

    # Dials and the stall screen

    def open_dial(self, path: str) -> None:
        """Open a dial's file, with the cluster that it defines. A dialog shows any error."""
        self.dials.open(path)

    def _open_dial_for_cluster(self, name: str) -> None:
        self.dials.open_for_cluster(name)

    def open_stall(self) -> None:
        self.stalls.open()

    # Exercises

    def _choose_build_file(self) -> None:
        """Ask for a Python file, and open the "Write your own Totem" exercises. In a browser, open the manual."""
        if sys.platform == "emscripten":
            self._app.open_url(BUILD_GUIDE_URL)
            return
        from totemviz.activities.exercises.files import prepare_file

        name = str(self._course.path) if self._course else "my_totem.py"
        label = "Enter a file name. If the file exists, totemviz runs it. Otherwise, totemviz creates it."
        prompt = PromptDialog("Write your own Totem", [PromptField(label, name)], prepare_file, "start")
        self._workspace.show_dialog(prompt, self.open_build)

    def open_build(self, path: Path) -> None:
        """Show the exercises of "Write your own Totem," which run the Python file `path` whenever it changes."""
        from totemviz.activities.exercises.course import Course
        from totemviz.tui.exercises.screen import BuildScreen

        if self._course is None or self._course.path != path:
            self._course = Course(path)
        screen = BuildScreen(self._course, self._workspace.keymap)
        screen.set_reactive(BuildScreen.palette, self._simulator.palette)
        self._replace_screens(screen, self._leave_build)

    def _leave_build(self, lesson_name: str) -> None:
        if lesson_name:
            self.open_lesson(lesson_name)
            self._lesson_from_exercise = self._workspace.lesson
            self._app.notify(f"To return to your exercise, press {self._workspace.keymap.describe('back')}.")
        else:
            self._show_start_screen()

    def return_to_exercise(self) -> bool:
        """Reopen the exercise from which the learner opened the current lesson. Return False if there is none."""
        lesson = self._workspace.lesson
        has_come_from_exercise = lesson is not None and lesson is self._lesson_from_exercise
        if self._course is None or not has_come_from_exercise:
            return False
        self.open_build(self._course.path)
        return True
