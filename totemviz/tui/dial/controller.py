"""The controller that opens dials, and that leads from a dial to one of its runs and back."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from totemviz.errors import UserError
from totemviz.lessons.dials.cache import RunCache
from totemviz.lessons.dials.dial import find_dial
from totemviz.lessons.dials.experiment import Chain, DialExperiment
from totemviz.lessons.dials.text import describe_result
from totemviz.tui.dial.screen import DialScreen
from totemviz.tui.widgets.dialogs import TextDialog
from totemviz.tui.workspace.notices import describe_demo_start

if TYPE_CHECKING:
    from totemviz.lessons.runner import LessonRun
    from totemviz.tui.base_app import BaseApp
    from totemviz.tui.files.session_opener import SessionOpener
    from totemviz.tui.workspace.state import Workspace


class DialController:
    """Opens dials in an app, and keeps their results until the app exits."""

    def __init__(
        self, app: BaseApp, workspace: Workspace, session_opener: SessionOpener, show_start_screen: Callable[[], None]
    ) -> None:
        self._app = app
        self._workspace = workspace
        self._session_opener = session_opener
        self._show_start_screen = show_start_screen
        self._experiments: dict[str, DialExperiment] = {}

    def open(self, name: str) -> None:
        """Show a bundled dial, or a file if `name` ends with `.toml`. A dialog shows any error."""
        try:
            dial = find_dial(name)
        except (UserError, OSError) as error:
            self._workspace.show_dialog(TextDialog("The dial can't be opened", [str(error)]))
            return
        if name not in self._experiments or self._experiments[name].dial != dial:
            self._experiments[name] = DialExperiment(dial, cache=RunCache())
        self.show(self._experiments[name])

    def open_for_lesson(self, lesson: LessonRun) -> None:
        """Show the dial for a lesson's current step. To avoid spoilers, it includes only that step's host model."""
        assert lesson.step is not None
        model = lesson.lesson.get_host_model(lesson.index)
        key = f"{lesson.step.dial}/{model}"
        if key not in self._experiments:
            dial = find_dial(lesson.step.dial).limit_to(model)
            self._experiments[key] = DialExperiment(dial, cache=RunCache(), finishes_selection_first=True)
            self._experiments[key].select(dial.find_index(lesson.step.dial_value))
        self.show(self._experiments[key], lesson)

    def show(self, experiment: DialExperiment, lesson: LessonRun | None = None) -> None:
        """Show a dial. If it belongs to a lesson, it repeats the open question, and closing it returns there."""
        self._workspace.playback.pause()
        if isinstance(self._app.screen, DialScreen):
            self._app.pop_screen()
        question = ""
        if lesson is not None and lesson.question is not None:
            question = lesson.render_text(lesson.question.question)
        screen = DialScreen(experiment, self._workspace.keymap, question)
        screen.set_reactive(DialScreen.palette, self._app.create_palette())
        self._app.push_screen(screen, partial(self._on_close, experiment, lesson))

    def _on_close(self, experiment: DialExperiment, lesson: LessonRun | None, chain: Chain | None) -> None:
        workspace = self._workspace
        if lesson is not None and lesson.step is not None:
            asked = experiment.results[experiment.dial.find_index(lesson.step.dial_value)]
            lesson.has_dial_result = all(chain.is_final for chain in asked)
            workspace.show_notice("")
        if chain is not None:
            self._session_opener.open_demo(chain.create_scenario(chain.worst_run))
            workspace.conclusion = describe_result(chain)
            workspace.return_to_dial = partial(self.show, experiment, lesson)
            if not workspace.playback.is_booting:
                workspace.show_notice(describe_demo_start(workspace))
        elif lesson is not None and workspace.lesson is not lesson:
            workspace.open(lesson.session, lesson, boot=False)
        elif workspace.return_to_dial is not None or not workspace.has_session:
            self._show_start_screen()
