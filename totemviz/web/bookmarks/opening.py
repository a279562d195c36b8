"""Takes a new app to a bookmark."""

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from totemviz.activities.dials.experiment import DialExperiment
from totemviz.activities.lessons.model_run import watch_for_dead_ends
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.puzzles.game import Game
from totemviz.activities.stall.run import StallRun
from totemviz.errors import UserError
from totemviz.jobs import Job
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.tui.app import TotemvizApp
from totemviz.tui.terminal.input_queue import flush_messages
from totemviz.web.bookmarks import replaying
from totemviz.web.bookmarks.making import Bookmarker, ReturnToMark
from totemviz.web.bookmarks.schema import (
    Bookmark,
    CheckupMark,
    DialMark,
    LessonMark,
    LevelMark,
    OriginMark,
    RecordingMark,
    ScreenMark,
    SessionMark,
    SimulationMark,
    StallMark,
)

if TYPE_CHECKING:
    from totemviz.tui.checkup.controller import ReturnToCheckup

HEADING = "Returning to your place"

PROGRESS_DELAY_S = 3.0
"""How long a replay runs without a progress dialog. In a browser, redrawing the dialog slows the replay down."""

type _Activity = StallRun | DialExperiment | Game | ReturnToCheckup


class _Runs(NamedTuple):
    """The runs of a bookmark, with the fields of the same names. A session whose files are gone is None."""

    interrupted_talk: Simulation | None
    session: Session | LessonRun | None
    screen: _Activity | None


def open_bookmark(app: TotemvizApp, bookmark: Bookmark, paths: Sequence[str], bookmarker: Bookmarker) -> None:
    """Replay the runs of a bookmark, and show them. If that fails, the app exits with the error.

    Args:
        app: An app that has nothing open yet.
        bookmark: The place to go to.
        paths: The visitor's files that were open, or nothing if they are gone.
        bookmarker: The bookmarker of the app, which continues from the bookmark.
    """
    _Opener(app, paths, bookmarker).open(bookmark)


class _Opener:
    def __init__(self, app: TotemvizApp, paths: Sequence[str], bookmarker: Bookmarker) -> None:
        self._app = app
        self._workspace = app.workspace
        self._paths = paths
        self._bookmarker = bookmarker

    def open(self, bookmark: Bookmark) -> None:
        def give_up() -> None:
            self._bookmarker.is_opening = False
            self._app.action_show_start_screen()

        self._bookmarker.is_opening = True
        self._workspace.run_job(
            self._replay_job(bookmark),
            lambda runs: self._app.run_worker(self._show(bookmark, runs)),
            HEADING,
            on_cancel=give_up,
            on_error=self._app.fail,
            delay_s=PROGRESS_DELAY_S,
        )

    # Replaying

    def _replay_job(self, bookmark: Bookmark) -> Job[_Runs]:
        talk = session = screen = None
        if bookmark.interrupted_talk is not None:
            talk = yield from replaying.replay_simulation_job(bookmark.interrupted_talk)
        if bookmark.screen is not None:
            screen = yield from self._replay_screen_job(bookmark.screen)
        try:
            if bookmark.session is not None:
                session = yield from self._replay_session_job(bookmark.session)
        except UserError as error:
            if screen is None:
                raise
            self._app.notify(str(error), severity="warning")  # The activity in front doesn't need the session.
        return _Runs(talk, session, screen)

    def _replay_session_job(self, mark: SessionMark) -> Job[Session | LessonRun]:
        match mark:
            case SimulationMark():
                return (yield from replaying.replay_simulation_job(mark))
            case RecordingMark():
                return replaying.read_recording(mark, self._paths)
            case LessonMark():
                return (yield from replaying.replay_lesson_job(mark, self._paths, self._workspace.progress))

    def _replay_screen_job(self, mark: ScreenMark) -> Job[_Activity]:
        match mark:
            case StallMark():
                return (yield from replaying.replay_stall_job(mark))
            case DialMark():
                return replaying.load_dial(mark, self._paths)
            case CheckupMark():
                return replaying.load_checkup(mark, self._app.activities.checkups)
            case LevelMark():
                return replaying.replay_level(mark, self._paths)

    # Showing

    async def _show(self, bookmark: Bookmark, runs: _Runs) -> None:
        if bookmark.interrupted_talk is not None and runs.interrupted_talk is not None:
            self._open_session(bookmark.interrupted_talk, runs.interrupted_talk)
            await self._seek(bookmark.interrupted_talk)
        if bookmark.session is not None and runs.session is not None:
            self._open_session(bookmark.session, runs.session)
        # Cover the simulator first, or a lesson would open the screen of its live step.
        if bookmark.has_start_screen:
            self._app.action_show_start_screen()
        if bookmark.screen is not None and runs.screen is not None:
            self._show_activity(bookmark.screen, runs.screen)
        if bookmark.session is not None and runs.session is not None:
            await self._seek(bookmark.session)
        self._bookmarker.is_opening = False

    def _open_session(self, mark: SessionMark, run: Session | LessonRun) -> None:
        workspace = self._workspace
        if isinstance(run, LessonRun):
            watch_for_dead_ends(run, workspace.start_background_job)
            workspace.open(run.session, run, boot=False)
            workspace.set_autosave(run.in_free_play)
        else:
            workspace.open(run, boot=False)
        if isinstance(mark, SimulationMark | LessonMark):
            workspace.return_to_origin = self._link_back(mark.origin)
        if isinstance(mark, SimulationMark):
            self._bookmarker.adopt_link(mark.link)

    async def _seek(self, mark: SessionMark) -> None:
        """Go to the position in the session that has just been opened."""
        workspace = self._workspace
        simulator = self._app.simulator
        session = workspace.session
        branch = session.branch
        await flush_messages(simulator)  # The screen first resets its view, and a talk goes to its first slide.
        if isinstance(mark, LessonMark) and workspace.lesson is not None and not _is_at_mark(workspace.lesson, mark):
            return
        if isinstance(mark, SimulationMark):
            self._return_to_talk(mark)
            workspace.conclusion = mark.conclusion
        moment = mark.position.moment
        if isinstance(session, Simulation) and branch is not None:
            session.switch_branch(branch)
            if session.world.now_ns < moment.time_ns:
                session.world.run_until(moment.time_ns)
        is_reproduced = moment.event_id < len(session.timeline) and not session.data_warning
        if is_reproduced:
            session.seek_exactly(moment)
        if simulator.look != mark.position.look:
            simulator.apply_look(mark.position.look)
        workspace.show_notice("")
        workspace.announce_warning()
        self._bookmarker.mark_session()

    def _return_to_talk(self, mark: SimulationMark) -> None:
        if mark.talk_place is not None:
            chapter_index, step_index = mark.talk_place
            self._app.simulator.presenter.show(self._workspace.simulation.talk.chapters[chapter_index], step_index)
        elif self._workspace.session.has_talk:
            self._app.simulator.presenter.leave()

    def _show_activity(self, mark: ScreenMark, activity: _Activity) -> None:
        activities = self._app.activities
        match activity:
            case StallRun():
                activities.stalls.open(activity)
            case DialExperiment():
                assert isinstance(mark, DialMark)
                activities.dials.resume(activity, self._link_back(mark.origin))
            case Game():
                activities.show_game(activity)
            case show_checkup:
                show_checkup()

    def _link_back(self, origin: OriginMark | None) -> ReturnToMark | None:
        return None if origin is None else ReturnToMark(origin, self._return_to_screen)

    def _return_to_screen(self, mark: ScreenMark) -> None:
        job = self._replay_screen_job(mark)
        self._workspace.run_job(job, partial(self._show_activity, mark), HEADING, delay_s=PROGRESS_DELAY_S)


def _is_at_mark(run: LessonRun, mark: LessonMark) -> bool:
    """Return whether a lesson has resumed at the page that the bookmark's position belongs to."""
    is_at_step = run.pages.shown is not None or run.index == mark.record.completed_steps
    return is_at_step and run.pages.shown == mark.reread_page
