"""Rebuilds the runs that a bookmark describes, without showing them.

Each function takes a part of a bookmark. Some also take `paths`, which has the visitor's files, and raise `UserError`
if they need those files and the list is empty.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from totemviz.activities.catalog import find_lesson, find_level
from totemviz.activities.dials.cache import RunCache
from totemviz.activities.dials.dial import find_dial
from totemviz.activities.dials.experiment import DialExperiment
from totemviz.activities.lessons.challenges import is_challenge
from totemviz.activities.lessons.live_tasks import RaceTask, StallTask
from totemviz.activities.lessons.phases import Phase as LessonPhase
from totemviz.activities.lessons.resuming import resume_run_job
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.progress import ProgressStore
from totemviz.activities.puzzles.game import Game
from totemviz.activities.puzzles.game import Phase as LevelPhase
from totemviz.activities.stall.run import StallRun
from totemviz.errors import UserError
from totemviz.examples.recordings import find_recording
from totemviz.filetypes.detection import FileType
from totemviz.jobs import Job
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.session.storage.serialize import prepare_session
from totemviz.session.talk import Talk
from totemviz.session.variants import switch_variant_job
from totemviz.sim.scenario import resolve_scenario
from totemviz.web.bookmarks.schema import (
    CheckupMark,
    DialMark,
    LessonMark,
    LevelMark,
    RecordingMark,
    SimulationMark,
    StallMark,
)

if TYPE_CHECKING:
    from totemviz.recording.inputs import Inputs
    from totemviz.tui.checkup.controller import CheckupController, ReturnToCheckup

FILES_GONE = "This tab no longer has your files. To see them, open them again."

_SOURCE_NAME = "your session"


def replay_simulation_job(mark: SimulationMark) -> Job[Simulation]:
    """Return a job that restores a simulation with all its branches."""
    session, job = prepare_session(*resolve_scenario(mark.saved_run, _SOURCE_NAME), _SOURCE_NAME)
    assert job is not None
    yield from job
    session.demo_end_ns = mark.demo_end_ns
    session.resumed_from = Path(mark.autosave) if mark.autosave else None
    if mark.has_unsaved_talk:
        session.saved_talk = Talk()
    return session


def read_recording(mark: RecordingMark, paths: Sequence[str]) -> Session:
    """Read a bundled recording, or the visitor's own."""
    from totemviz.session.storage.input_loading import open_session  # noqa: PLC0415 - not needed for the first frame

    if mark.name:
        session = find_recording(mark.name).open_session()
    else:
        with _open_inputs(paths) as inputs:
            session = open_session(inputs, load_fully=True)
    session.demo_end_ns = mark.demo_end_ns
    return session


def replay_stall_job(mark: StallMark) -> Job[StallRun]:
    """Return a job that repeats the visitor's stalls."""
    run = StallRun(mark.models, mark.filesystem, has_ha=mark.has_ha)
    yield from run.replay_job(mark.toggle_times_ns, mark.now_ns)
    run.set_paused(mark.is_paused)
    return run


def load_dial(mark: DialMark, paths: Sequence[str]) -> DialExperiment:
    """Load a dial, and turn it. Its screen computes any results that the site doesn't include."""
    with _locate(mark.name, FileType.DIAL, paths) as name:
        experiment = DialExperiment(find_dial(name, mark.cluster), cache=RunCache())
    _turn_dial(experiment, mark)
    return experiment


def _turn_dial(experiment: DialExperiment, mark: DialMark) -> None:
    if mark.own_value is not None:
        experiment.set_own_value(mark.own_value)
    experiment.select(mark.position_index)
    experiment.chain_index = mark.chain_index
    experiment.race_ns = mark.race_ns


def load_checkup(mark: CheckupMark, controller: CheckupController) -> ReturnToCheckup:
    """Return the callback that shows a checkup. Its screen computes the results again."""
    from totemviz.session.checkup.checkup import Checkup  # noqa: PLC0415 - not needed for the first frame
    from totemviz.tui.checkup.controller import ReturnToCheckup  # noqa: PLC0415 - not needed for the first frame

    checkup = Checkup(mark.cluster, mark.previous_cluster, controller.store)
    chosen = next((row for row in checkup.rows if row.situation.name == mark.chosen), None)
    return ReturnToCheckup(controller, checkup, chosen)


def replay_level(mark: LevelMark, paths: Sequence[str]) -> Game:
    """Repeat the learner's moves in a level."""
    with _locate(mark.name, FileType.LESSON, paths) as name:
        level = find_level(name)
    if level is None:
        raise UserError(f"There is no level {name!r}.")
    game = Game(level, mark.shared_moves)
    if mark.decisions:
        game.rerun([*mark.decisions])
    for phase in LevelPhase.SETUP, LevelPhase.WON, LevelPhase.REPLAY:
        if game.phase is phase and mark.phase is not phase:
            game.proceed()
    if mark.shows_rule != (game.review.attack is not game.attack):
        game.switch_run()
    game.review.go_to(mark.moment_index)
    game.selected = mark.selected
    game.hints_shown = mark.hints_shown
    return game


def replay_lesson_job(mark: LessonMark, paths: Sequence[str], progress: ProgressStore) -> Job[LessonRun]:
    """Return a job that takes a lesson to the learner's step, and to the phase or page within it.

    If the learner has since gone further, as in another tab, the lesson continues there, so that no progress is lost.
    """
    with _locate(mark.name, FileType.LESSON, paths) as name:
        lesson = find_lesson(name)
    if not is_challenge(lesson):
        saved = progress.records.get(lesson.name, mark.record)
        if not saved.finished and saved.completed_steps > mark.record.completed_steps:
            return (yield from progress.resume_job(lesson))
        earlier_attempt_count = mark.record.times_finished - mark.record.finished
        lesson = lesson.for_attempt(earlier_attempt_count)
    run, is_at_same_step = yield from resume_run_job(lesson, mark.record)
    if not is_at_same_step:
        return run
    if isinstance(run.live, StallTask) and isinstance(mark.live, StallMark):
        run.live.resume((yield from replay_stall_job(mark.live)), mark.live.task_start_ns)
    elif isinstance(run.live, RaceTask) and isinstance(mark.live, DialMark):
        _turn_dial(run.live.experiment, mark.live)
    run.update()
    if mark.reread_page is not None:
        if mark.reread_page in run.pages.list_earlier():
            run.pages.show(mark.reread_page)
    elif mark.phase is LessonPhase.EXPLAIN and run.phase is LessonPhase.OBSERVE:
        _repeat_answer(run)
    run.guide.hints_shown = mark.hints_shown
    if mark.is_in_free_play:
        run.start_free_play()
    session = run.session
    if mark.free_play is not None and isinstance(session, Simulation) and mark.free_play != session.to_scenario():
        yield from switch_variant_job(session, "free play", mark.free_play, mark.position.moment.time_ns)
    return run


def _repeat_answer(run: LessonRun) -> None:
    """Answer the question after the task. A record doesn't have that answer, but only the correct one is accepted."""
    answer = run.question.get_correct_answer(run.named_events) if run.question else None
    if answer is not None:
        for number in answer if isinstance(answer, tuple) else (answer,):
            if run.question is not None:  # In an ordering question, the last item is implied.
                run.answer(number)


@contextmanager
def _open_inputs(paths: Sequence[str]) -> Iterator[Inputs]:
    from totemviz.recording.input_files import InputOpener  # noqa: PLC0415 - not needed for the first frame

    if not paths:
        raise UserError(FILES_GONE)
    with InputOpener() as opener:
        yield opener.open_inputs(paths)


@contextmanager
def _locate(name: str, file_type: FileType, paths: Sequence[str]) -> Iterator[str]:
    """Yield `name`, or if it is empty, the path of the visitor's file of a type. That file might be in an archive."""
    if name:
        yield name
        return
    with _open_inputs(paths) as inputs:
        yield str(inputs.sources[file_type][0].path)
