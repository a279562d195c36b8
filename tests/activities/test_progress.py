"""Tests for saving and resuming lesson progress."""

import asyncio
import errno
import os
from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.commands import run_totemviz
from totemviz.activities.catalog import find_lesson
from totemviz.activities.lessons.loader import load_lesson, parse_lesson
from totemviz.activities.lessons.model_run import watch_for_dead_ends
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.resuming import match_steps
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.lessons.schema import Lesson
from totemviz.activities.lessons.task_solver import complete_phase
from totemviz.activities.progress import ProgressStore
from totemviz.cli.run import resume_session
from totemviz.errors import UserError
from totemviz.fileio.storage_paths import get_state_dir
from totemviz.sim.interventions import KillPermanently, StallDisk
from totemviz.units import SECOND

WRITE_TASK = """
task = "Write a file."
solution = [{ action = "write", node = 1 }]
check = [{ event = "write_finished" }]
why = "It worked."
"""


def play_until(index: int, phase: Phase = Phase.TASK) -> LessonRun:
    run = LessonRun.open(load_lesson(Path(__file__).parent / "lessons" / "data" / "stalled-disk.toml"))
    while (run.index, run.phase) != (index, phase) and not run.finished:
        complete_phase(run, correct=False)
    return run


@pytest.mark.parametrize(
    ("index", "phase"),
    [
        pytest.param(0, Phase.TASK, marks=pytest.mark.nightly),
        (1, Phase.PREDICT),
        pytest.param(1, Phase.TASK, marks=pytest.mark.nightly),
        (2, Phase.EXPLAIN),
    ],
)
@pytest.mark.slow
def test_resume_restores_the_same_cluster(tmp_path: Path, index: int, phase: Phase) -> None:
    old = play_until(index, phase)
    ProgressStore(tmp_path).save(old)
    new = ProgressStore(tmp_path).resume(old.lesson)
    assert (new.step_counter, new.predictions, new.completed_at) == (
        old.step_counter,
        old.predictions,
        old.completed_at,
    )
    assert new.render_text(new.explanation) == old.render_text(old.explanation)
    assert new.session is not old.session
    assert new.session.cursor.event == old.session.cursor.event
    position = new.session.cursor.position
    assert list(new.session.timeline)[: position + 1] == list(old.session.timeline)[: position + 1]
    while not new.finished:
        complete_phase(new)


@pytest.mark.parametrize(
    ("index", "phase"),
    [
        pytest.param(0, Phase.TASK, marks=pytest.mark.nightly),
        (1, Phase.TASK),
        pytest.param(2, Phase.EXPLAIN, marks=pytest.mark.nightly),
    ],
)
@pytest.mark.slow
def test_lesson_that_was_left_while_looking_back_resumes(tmp_path: Path, index: int, phase: Phase) -> None:
    old = play_until(index, phase)
    old.session.cursor.move_to(old.task_start_id - 50)
    ProgressStore(tmp_path).save(old)
    new = ProgressStore(tmp_path).resume(old.lesson)
    watch_for_dead_ends(new)
    new.update()
    assert (new.index, new.completed_at) == (index, old.completed_at)
    assert new.session.cursor.event == old.session.timeline[old.pause_event_id]
    while not new.finished:
        complete_phase(new)


@pytest.mark.parametrize("name", ["the-problem", "token"])
@pytest.mark.slow
def test_resume_after_looking_back_does_not_repeat_a_background_action(tmp_path: Path, name: str) -> None:
    old = LessonRun.open(find_lesson(name))
    while not (old.step.meanwhile and old.phase is Phase.TASK):
        complete_phase(old)
    old.session.cursor.move_to(old.task_start_id - 1)
    ProgressStore(tmp_path).save(old)
    new = ProgressStore(tmp_path).resume(old.lesson)
    new.update()
    assert (new.index, new.completed_at) == (old.index, old.completed_at)
    assert new.session.world.applied == old.session.world.applied
    assert len(new.session.branches) == 1


@pytest.mark.slow
def test_resume_after_looking_back_keeps_the_checkmark_of_an_action(tmp_path: Path) -> None:
    old = LessonRun.open(find_lesson("watchdog"))
    complete_phase(old)
    old.session.intervene(old.step.solution[0])
    old.session.cursor.move_to(old.task_start_id)
    ProgressStore(tmp_path).save(old)
    new = ProgressStore(tmp_path).resume(old.lesson)
    new.update()
    assert [item.is_done for item in new.guide.checklist] == [True, False]


def test_resume_reopens_the_recording_of_the_step(tmp_path: Path) -> None:
    old = LessonRun.open(find_lesson("real-recording"))
    while old.index < 2:
        complete_phase(old)
    ProgressStore(tmp_path).save(old)
    new = ProgressStore(tmp_path).resume(old.lesson)
    assert (new.index, new.session.example_name) == (2, "power-loss")
    assert new.session.cursor.event == old.session.cursor.event


@pytest.mark.slow
def test_free_play_is_not_saved(tmp_path: Path) -> None:
    run = play_until(1)
    run.start_free_play()
    run.session.intervene(KillPermanently(node=2))
    run.session.advance(SECOND)
    ProgressStore(tmp_path).save(run)
    resumed = ProgressStore(tmp_path).resume(run.lesson)
    assert [type(action) for action in resumed.session.scenario.interventions] == [StallDisk]
    run.end_free_play()
    assert all(node.corosync_alive for node in run.session.cursor.state.nodes.values())
    while not run.finished:
        complete_phase(run)


@pytest.mark.slow
def test_finished_lesson_restarts_and_stays_marked(tmp_path: Path) -> None:
    run = play_until(99)
    ProgressStore(tmp_path).save(run)
    progress = ProgressStore(tmp_path)
    assert progress.records["stalled-disk"].finished
    resumed = progress.resume(run.lesson)
    assert resumed.step_counter == (1, 4)
    progress.save(resumed)
    assert ProgressStore(tmp_path).get_glyph(run.lesson) == "✓"


@pytest.mark.slow
def test_concurrent_instances_keep_each_others_progress(tmp_path: Path) -> None:
    stale_store = ProgressStore(tmp_path)
    run = play_until(1)
    ProgressStore(tmp_path).save(run)
    stale_store.save(LessonRun.open(find_lesson("four-stages")))
    assert {name: record.completed_steps for name, record in ProgressStore(tmp_path).records.items()} == {
        "stalled-disk": 1,
        "four-stages": 0,
    }
    unchanged_run = stale_store.resume(run.lesson)
    assert unchanged_run.step_counter == run.step_counter
    ProgressStore(tmp_path).save(play_until(2))
    stale_store.save(unchanged_run)
    assert ProgressStore(tmp_path).records["stalled-disk"].completed_steps == 2, (
        "an unchanged run must not overwrite newer progress"
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new"),
    [('"1": 0', '"1": 7'), ("seed = 7", "sed = 7"), ("seed = 7", "seed = 8"), ("after_event = ", "after_event = 1")],
)
def test_record_that_no_longer_fits_continues_at_its_step_in_a_new_run(tmp_path: Path, old: str, new: str) -> None:
    run = play_until(1)
    progress = ProgressStore(tmp_path)
    progress.save(run)
    file = progress.get_path("stalled-disk")
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))
    resumed = progress.resume(run.lesson)
    has_valid_prediction = old != '"1": 0'
    phase = Phase.TASK if has_valid_prediction else Phase.PREDICT
    assert (resumed.index, resumed.phase, progress.resume_notice) == (1, phase, "")
    assert (resumed.predictions == run.predictions) is has_valid_prediction
    assert resumed.session.scenario.seed == 7


@pytest.mark.parametrize(
    ("old", "new", "indexes"),
    [
        ("a b c", "a x b c", {0: 0, 1: 2, 2: 3}),
        ("a b c", "a c", {0: 0, 2: 1}),
        ("a b c", "a x c", {0: 0, 1: 1, 2: 2}),
        ("a b c", "x y z", {0: 0, 1: 1, 2: 2}),
        ("a b c", "c a b", {0: 1, 1: 2, 2: 0}),
        ("a b c", "a x y c", {0: 0, 2: 3}),
        ("a writes c", "a x write c", {0: 0, 1: 2, 2: 3}),
        ("a b a c", "x a b a c", {0: 1, 1: 2, 2: 3, 3: 4}),
        ("a b a", "a b", {0: 0, 1: 1}),
        ("", "a", {}),
    ],
)
def test_steps_are_recognized_after_an_edit(old: str, new: str, indexes: dict[int, int]) -> None:
    assert match_steps(old.split(), new.split(), is_revised=False) == indexes


def test_several_new_steps_of_a_revised_lesson_are_not_skipped() -> None:
    assert match_steps("abcd", "axyz", is_revised=True) == {0: 0}
    assert match_steps("abcd", "axcd", is_revised=True) == {0: 0, 1: 1, 2: 2, 3: 3}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("titles", "title", "is_earlier"),
    [("New A B C D", "C", False), ("B C D", "C", False), ("A B New D", "New", False), ("A B D", "B", True)],
)
def test_edited_lesson_continues_at_the_nearest_step(tmp_path: Path, titles: str, title: str, is_earlier: bool) -> None:
    def write_lesson(titles: str) -> Lesson:
        steps = [f'[[steps]]\ntitle = "{each}"\ntext = "Write."\n{WRITE_TASK}' for each in titles.split()]
        return parse_lesson("\n".join(['title = "Own"\nsummary = "For tests"', *steps]), Path("own.toml"))

    run = LessonRun.open(write_lesson("A B C D"))
    while run.step.title != "C":
        complete_phase(run)
    ProgressStore(tmp_path).save(run)
    progress = ProgressStore(tmp_path)
    resumed = progress.resume(write_lesson(titles))
    assert (resumed.step.title, resumed.phase, bool(progress.resume_notice)) == (title, Phase.TASK, is_earlier)


@pytest.mark.slow
def test_revised_lesson_stops_at_a_step_that_cannot_be_solved(tmp_path: Path) -> None:
    old = play_until(2)
    progress = ProgressStore(tmp_path)
    progress.save(old)
    first, second, *others = old.lesson.steps
    revised = replace(old.lesson, revision=2, steps=(first, replace(second, solution=()), *others))
    new = progress.resume(revised)
    assert (new.index, new.phase, bool(progress.resume_notice)) == (1, Phase.TASK, True)
    assert new.predictions == old.predictions


@pytest.mark.slow
def test_revised_lesson_continues_at_the_same_step_on_its_new_scenario(tmp_path: Path) -> None:
    old = play_until(1)
    ProgressStore(tmp_path).save(old)
    scenario = replace(old.lesson.scenario, seed=old.lesson.scenario.seed + 1)
    revised = replace(old.lesson, revision=old.lesson.revision + 1, scenario=scenario)
    assert list(ProgressStore(tmp_path).resume_job(revised)), "replaying the earlier steps reports progress"
    new = ProgressStore(tmp_path).resume(revised)
    assert (new.index, new.session.scenario.seed) == (1, scenario.seed)


@pytest.mark.slow
def test_resume_does_not_repeat_the_write_of_the_first_step(tmp_path: Path) -> None:
    old = LessonRun.open(find_lesson("the-problem"))
    while (old.index, old.phase) != (1, Phase.EXPLAIN):
        complete_phase(old)
    ProgressStore(tmp_path).save(old)
    new = ProgressStore(tmp_path).resume(old.lesson)
    assert len(new.session.world.applied) == len(old.session.world.applied)


@pytest.mark.slow
def test_finishing_the_first_part_of_a_split_lesson_does_not_finish_the_second(tmp_path: Path) -> None:
    run = LessonRun.open(find_lesson("domino"))
    while not run.finished:
        complete_phase(run)
    progress = ProgressStore(tmp_path)
    progress.save(run)
    progress.restart(run.lesson)
    progress.save(LessonRun.open(find_lesson("token")))
    assert ProgressStore(tmp_path).finished_names == {"domino"}


@pytest.mark.slow
@pytest.mark.parametrize("is_resumed", [False, True])
def test_rewind_discards_the_previous_steps_fault(tmp_path: Path, is_resumed: bool) -> None:
    lesson = find_lesson("two-nodes")
    run = LessonRun.open(lesson)
    while run.phase is not Phase.EXPLAIN:
        complete_phase(run)
    if is_resumed:
        ProgressStore(tmp_path).save(run)
        run = ProgressStore(tmp_path).resume(lesson)
    run.next_step()
    assert run.step.rewind
    start_id = run.session.cursor.position
    scenario, _ = run.export_scenario()
    assert all(each.after_event < start_id for each in scenario.interventions)
    assert all(each.after_event < start_id for each in run.session.world.applied)


@pytest.mark.slow
def test_looking_back_to_a_rewind_keeps_the_learners_own_faults_in_the_save(tmp_path: Path) -> None:
    lesson = find_lesson("catching-up")
    run = LessonRun.open(lesson)
    while not run.step.rewind:
        complete_phase(run)
    start_id = run.session.cursor.position
    while run.phase is not Phase.EXPLAIN:
        complete_phase(run)
    run.session.seek(start_id, 0)
    ProgressStore(tmp_path).save(run)
    assert list(ProgressStore(tmp_path).resume(lesson).session.scenario.interventions) == run.session.world.applied


def test_progress_with_a_byte_order_mark_is_read(tmp_path: Path) -> None:
    progress = ProgressStore(tmp_path)
    progress.save_solution("break-order", 2)
    path = progress.get_path("break-order")
    path.write_text(path.read_text(encoding="utf-8"), encoding="utf-8-sig")
    assert ProgressStore(tmp_path).get_fewest_moves("break-order") == 2


def test_unreadable_state_directory_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    list_directory = os.listdir

    def refuse_state_directory(path):  # Permissions don't apply to root, which runs CI.
        if Path(path).is_relative_to(get_state_dir()):
            raise PermissionError(errno.EACCES, "Permission denied")
        return list_directory(path)

    monkeypatch.setattr(os, "listdir", refuse_state_directory)
    assert str(get_state_dir()) in run_totemviz("lesson").stderr
    with pytest.raises(UserError, match="Permission denied"):
        asyncio.run(resume_session())
