"""Describes the running app as a bookmark."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from typing import TYPE_CHECKING

from msgspec.structs import replace

from totemviz.activities.dials.dial import DialFile, find_dial, list_dial_names
from totemviz.activities.dials.experiment import DialExperiment
from totemviz.activities.lessons.challenges import is_challenge
from totemviz.activities.lessons.live_tasks import LiveTask, StallTask
from totemviz.activities.lessons.resuming import ProgressRecord, make_record
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.puzzles.game import Game
from totemviz.activities.stall.run import StallRun
from totemviz.fileio.lessons_directory import find_lessons_dir
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.session.storage.serialize import serialize_session
from totemviz.session.storage.share_strings import SHARE_URL_FRAGMENT
from totemviz.tui.app import TotemvizApp
from totemviz.tui.checkup_types import is_checkup_screen, is_return_to_checkup
from totemviz.tui.dial.controller import ReturnToDial
from totemviz.tui.dial.screen import DialScreen
from totemviz.tui.puzzle.screen import PuzzleScreen
from totemviz.tui.stall.controller import ReturnToStall
from totemviz.tui.stall.screen import FreeStallScreen
from totemviz.tui.start_screen import StartScreen
from totemviz.web.bookmarks.schema import (
    Bookmark,
    CheckupMark,
    DialMark,
    LessonMark,
    LevelMark,
    OriginMark,
    Position,
    RecordingMark,
    ScreenMark,
    SessionMark,
    SimulationMark,
    StallMark,
)

if TYPE_CHECKING:
    from totemviz.session.checkup.checks import Row
    from totemviz.session.checkup.checkup import Checkup

_NO_PROGRESS = ProgressRecord(completed_steps=0, total_steps=1)


@dataclass(frozen=True)
class ReturnToMark:
    """The callback that returns to a screen from before a reload. `show` replays it only if the visitor goes there."""

    mark: OriginMark
    show: Callable[[OriginMark], None]

    def __call__(self) -> None:
        self.show(self.mark)


class Bookmarker:
    """Makes the bookmarks of one app.

    Args:
        app: The app to describe.
        link: The URL fragment that has started the app. A shared run keeps it as its address until the run changes.

    Attributes:
        is_opening: Whether the app is still on its way to a bookmark, which must not be replaced in the meantime.
    """

    def __init__(self, app: TotemvizApp, link: str = "") -> None:
        self.is_opening = False
        self._app = app
        self._workspace = app.workspace
        self._link = link if link.startswith(SHARE_URL_FRAGMENT) else ""
        self._linked_session: Session | None = None
        self._last_talk: SimulationMark | None = None

    def make_bookmark(self) -> Bookmark | None:
        """Return a bookmark of the screen behind any dialogs, or None while the app is still opening something."""
        app = self._app
        workspace = self._workspace
        if self.is_opening or workspace.playback.is_booting or not (app.screen_stack and app.input_queue.is_open):
            return None
        screen = self._mark_screen()
        has_start_screen = any(isinstance(each, StartScreen) for each in app.screen_stack)
        is_covered = screen is not None or has_start_screen
        # Nothing leads back to an excerpt that the visitor has left.
        has_session = workspace.has_own_session if is_covered else workspace.has_session
        if not (has_session or is_covered):
            return None
        session = self.mark_session() if has_session else None
        interrupted_talk = self._last_talk if workspace.interrupted_talk is not None else None
        return Bookmark(interrupted_talk, session, has_start_screen, screen)

    def adopt_link(self, link: str) -> None:
        """Let the open simulation have a link as its address until it changes. An empty link does nothing."""
        if link:
            self._link = link
            self._linked_session = self._workspace.session

    def _mark_screen(self) -> ScreenMark | None:
        screen = next(screen for screen in reversed(self._app.screen_stack) if not screen.is_modal)
        if isinstance(screen, PuzzleScreen):
            return _mark_level(screen.game)
        if isinstance(screen, FreeStallScreen):
            return _mark_stall(screen.run)
        if isinstance(screen, DialScreen) and screen.lesson_run is None:
            return _mark_dial(screen.experiment, self._app.activities.dials.on_back)
        if is_checkup_screen(screen):
            return _mark_checkup(screen.checkup, screen.chosen)
        return None

    def mark_session(self) -> SessionMark:
        """Describe what the simulator has open. A talk is remembered, because the next session might be a detour."""
        workspace = self._workspace
        session = workspace.session
        position = Position(session.moment, self._app.simulator.look)
        if workspace.lesson is not None:
            return self._mark_lesson(workspace.lesson, position)
        if not isinstance(session, Simulation):
            return RecordingMark(session.example_name, position, session.demo_end_ns)
        place = self._app.simulator.presenter.place if session.has_talk else None
        saved_path = workspace.autosaver.saved_path if workspace.autosaver is not None else None
        mark = SimulationMark(
            saved_run=serialize_session(session),
            position=position,
            demo_end_ns=session.demo_end_ns,
            conclusion=workspace.conclusion,
            origin=_mark_origin(workspace.return_to_origin),
            talk_place=None if place is None else (session.talk.get_number(place.chapter) - 1, place.step_index),
            has_unsaved_talk=session.has_unsaved_talk,
            autosave=str(saved_path or session.resumed_from or ""),
            link=self._find_link(session),
        )
        if session.has_talk:
            self._last_talk = mark
        return mark

    def _find_link(self, session: Simulation) -> str:
        if self._linked_session is None:
            self._linked_session = session
        if session is not self._linked_session:
            return ""
        autosaver = self._workspace.autosaver
        if autosaver is None or autosaver.has_changes:
            self._link = ""
        return self._link

    def _mark_lesson(self, run: LessonRun, position: Position) -> LessonMark:
        lesson = run.lesson
        saved = self._workspace.progress.records.get(lesson.name, _NO_PROGRESS)
        is_rereading = run.pages.shown is not None  # The run then describes that page, and its progress is saved.
        is_bundled = is_challenge(lesson) or lesson.path.parent == find_lessons_dir()
        session = run.session
        return LessonMark(
            name=lesson.name if is_bundled else "",
            record=saved if is_rereading else make_record(run, saved),
            phase=run.phase,
            hints_shown=run.guide.hints_shown,
            position=position,
            reread_page=run.pages.shown,
            is_in_free_play=run.in_free_play,
            free_play=session.to_scenario() if run.in_free_play and isinstance(session, Simulation) else None,
            live=None if run.live is None else _mark_live_task(run.live),
            origin=_mark_origin(self._workspace.return_to_origin),
        )


def _mark_live_task(task: LiveTask) -> StallMark | DialMark:
    if isinstance(task, StallTask):
        return replace(_mark_stall(task.run), task_start_ns=task.start_ns)
    return _mark_dial(task.experiment, on_back=None)


def _mark_origin(go_back: Callable[[], None] | None) -> OriginMark | None:
    if isinstance(go_back, ReturnToStall):
        return _mark_stall(go_back.run)
    if isinstance(go_back, ReturnToDial):
        return _mark_dial(go_back.experiment, go_back.on_back)
    if is_return_to_checkup(go_back):
        return _mark_checkup(go_back.checkup, go_back.chosen)
    return go_back.mark if isinstance(go_back, ReturnToMark) else None


def _mark_checkup(checkup: Checkup, chosen: Row | None) -> CheckupMark:
    return CheckupMark(checkup.cluster, checkup.previous_cluster, "" if chosen is None else chosen.situation.name)


def _mark_stall(run: StallRun) -> StallMark:
    return StallMark(
        models=tuple(cluster.model for cluster in run.clusters),
        filesystem=run.filesystem,
        has_ha=run.has_ha,
        toggle_times_ns=tuple(run.toggle_times_ns),
        now_ns=run.now_ns,
        is_paused=run.is_paused or not run.is_healthy,  # No countdown may expire before the visitor is ready again.
    )


def _mark_dial(experiment: DialExperiment, on_back: Callable[[], None] | None) -> DialMark:
    dial = experiment.dial
    return DialMark(
        name=dial.name if dial.file == _load_bundled_dial(dial.name) else "",
        cluster=dial.cluster,
        own_value=next((chain.position.value for chain in experiment.custom_chains), None),
        position_index=experiment.index,
        chain_index=experiment.chain_index,
        race_ns=experiment.race_ns,
        origin=_mark_origin(on_back),
    )


@cache
def _load_bundled_dial(name: str) -> DialFile | None:
    return find_dial(name).file if name in list_dial_names() else None


def _mark_level(game: Game) -> LevelMark:
    is_bundled = game.level.number > 0
    return LevelMark(
        name=game.level.name if is_bundled else "",
        shared_moves=game.shared_moves,
        decisions=tuple(game.decisions),
        phase=game.phase,
        shows_rule=game.review.attack is not game.attack,
        moment_index=game.review.index,
        selected=game.selected,
        hints_shown=game.hints_shown,
    )
