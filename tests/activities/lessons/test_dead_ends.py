"""Whatever else a learner does, a task is either really met, or the lesson offers a way back."""

from random import Random

import pytest

from tests.activities.lessons.curious_learner import Learner, inject_random_fault, is_told_to_undo
from tests.tiers import IS_NIGHTLY, mark_all_but
from totemviz.activities.catalog import find_lesson
from totemviz.activities.lessons.live_tasks import Goal, StallTask
from totemviz.activities.lessons.model_run import restart_task_job, watch_for_dead_ends
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.lessons.runner import LessonRun
from totemviz.activities.lessons.task_solver import complete_phase, perform_actions_job, solve_steps_job
from totemviz.activities.stall.run import LONGEST_STALL_NS
from totemviz.activities.tracks import COURSE_ORDER
from totemviz.events.events import WriteFinished
from totemviz.jobs import run_job
from totemviz.sim.interventions import CutLinks, CutPower, RestoreLinks, RunHaManager, SendMessage, SkewClock, StartNode
from totemviz.units import SECOND, SignedDuration

SEEDS = range(8 if IS_NIGHTLY else 1)
MAX_MOVES_BEFORE_FAULT = 3
QUICK_LESSONS = {"lost-packet", "quorum"}
SAMPLED_LESSONS = {"token", "write-path", "recovery"}
"""The other lessons that get a random fault in CI. The rest get theirs in the nightly tier."""


def list_simulated_tasks(name: str) -> list[int]:
    lesson = find_lesson(name)
    steps = enumerate(lesson.steps)
    return [index for index, step in steps if step.task and not step.live and not lesson.get_recording_name(index)]


def list_stall_tasks(name: str) -> list[int]:
    return [index for index, step in enumerate(find_lesson(name).steps) if step.live and not step.live.is_race]


def open_task(name: str, index: int) -> LessonRun:
    run = LessonRun.open(find_lesson(name))
    watch_for_dead_ends(run)
    run_job(solve_steps_job(run, index))
    while not run.is_at_task(index) or run.needs_new_session:
        complete_phase(run)
    return run


def act(run: LessonRun, *interventions) -> None:
    for intervention in interventions:
        run.session.intervene(intervention)
        run.update()


def wait_for_pause_s(run: LessonRun) -> float:
    start_ns = run.session.cursor_time_ns
    assert not run.session.advance(1000 * SECOND)
    run.update()
    return (run.session.cursor_time_ns - start_ns) / SECOND


@pytest.mark.slow
def test_only_the_lessons_without_a_fault_key_get_no_random_fault() -> None:
    without_faults = {name for name in COURSE_ORDER if not list_simulated_tasks(name) + list_stall_tasks(name)}
    assert without_faults == {"real-recording", "system-disk", "diagnose"}


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize(
    "name",
    [
        *sorted(QUICK_LESSONS),
        *(
            pytest.param(name, marks=pytest.mark.slow if name in SAMPLED_LESSONS else pytest.mark.nightly)
            for name in COURSE_ORDER
            if name not in QUICK_LESSONS and list_simulated_tasks(name)
        ),
    ],
)
def test_random_fault_ends_in_success_or_in_an_offer_that_works(name: str, seed: int) -> None:
    rng = Random(f"{name}/{seed}")
    index = rng.choice(list_simulated_tasks(name))
    run = open_task(name, index)
    restart = run.snapshot()
    learner = Learner(run)
    for _ in range(rng.randint(0, MAX_MOVES_BEFORE_FAULT)):
        if run.is_at_task(index):
            learner.move()
    if not run.is_at_task(index):
        run = restart()
        watch_for_dead_ends(run)
        learner = Learner(run)
    fault = inject_random_fault(run, rng)

    while not run.finished and not is_told_to_undo(run):
        learner.finish_step()
    for key, event in run.named_events.items():
        if isinstance(event.body, WriteFinished):
            assert event.body.failed == ((name, key) == ("parts-of-a-node", "refused")), fault
    if run.is_undo_offered:
        index = run.index
        predictions = dict(run.predictions)
        run_job(restart_task_job(run))
        assert run.is_at_task(index), fault
        assert run.predictions == predictions
        learner.finish_step()
        assert run.index == index + 1, fault


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize(
    "name", mark_all_but({"hung-disk"}, filter(list_stall_tasks, COURSE_ORDER), pytest.mark.nightly)
)
def test_random_toggles_of_the_disk_end_in_success_or_in_advice(name: str, seed: int) -> None:
    rng = Random(f"{name}/{seed}")
    task = open_task(name, rng.choice(list_stall_tasks(name))).live
    assert isinstance(task, StallTask)
    stall = task.run
    for _ in range(rng.randint(1, 3)):
        stall.toggle_disk()
        for _ in range(rng.randrange(100)):
            stall.tick()
    end_ns = stall.now_ns + 2 * LONGEST_STALL_NS
    while not task.is_done and not task.feedback:
        assert stall.now_ns < end_ns
        is_asked_to_stall = not task.is_subtask_done and not stall.is_stalled
        is_asked_to_release = not task.is_subtask_done and stall.is_stalled and task._setup.until is Goal.REJOINED
        if is_asked_to_stall or is_asked_to_release:
            stall.toggle_disk()
        stall.tick()


@pytest.mark.slow
def test_offer_follows_the_duration_of_the_solution_and_can_be_declined() -> None:
    solved = open_task("catching-up", 0)
    start_ns = solved.session.cursor_time_ns
    complete_phase(solved)
    solution_s = (solved.session.cursor_time_ns - start_ns) / SECOND

    run = open_task("catching-up", 0)
    act(run, RestoreLinks(), CutLinks(nodes=(3,)))
    assert not run.is_undo_offered
    waited_s = wait_for_pause_s(run)
    assert waited_s == pytest.approx(2 * solution_s + 1, abs=0.3)
    assert run.is_undo_offered
    assert wait_for_pause_s(run) == pytest.approx(9 * waited_s, abs=0.5)
    act(run, RestoreLinks())
    assert not run.is_undo_offered
    wait_for_pause_s(run)
    assert run.phase is Phase.EXPLAIN


@pytest.mark.slow
def test_no_offer_while_the_learner_has_yet_to_follow_the_instruction() -> None:
    run = open_task("dead-node", 2)
    act(run, SendMessage(node=1))
    assert run.session.advance(30 * SECOND)
    run.update()
    assert not run.is_undo_offered


@pytest.mark.nightly
def test_no_offer_for_a_slow_learner_who_chooses_other_faults_than_the_solution() -> None:
    run = open_task("quorum", 2)
    act(run, RestoreLinks(nodes=(3,)))
    assert run.session.advance(30 * SECOND)
    act(run, CutLinks(nodes=(2, 3)))
    wait_for_pause_s(run)
    assert run.phase is Phase.EXPLAIN


@pytest.mark.slow
def test_fault_from_an_earlier_step_is_undone_if_it_makes_the_requested_action_impossible() -> None:
    run = open_task("virtual-synchrony", 1)
    act(run, *run.step.solution, RestoreLinks())
    run_job(solve_steps_job(run, 2))
    while not run.is_at_task(2):
        complete_phase(run)
    run.update()
    assert run.is_undo_offered
    run_job(restart_task_job(run))
    assert not run.is_undo_offered
    complete_phase(run)
    assert (run.index, run.phase) == (2, Phase.EXPLAIN)


def test_undo_is_offered_if_the_simulation_waits_for_the_drop_of_a_packet_that_was_never_sent() -> None:
    run = open_task("lost-packet", 2)
    learner = Learner(run)
    learner.move()
    act(run, CutLinks(nodes=(2,)))
    learner.finish_step()
    learner.finish_step()
    assert run.guide.is_awaiting_intervention
    assert run.is_undo_offered


@pytest.mark.slow
@pytest.mark.parametrize(("name", "index"), [("lost-packet", 0), ("lost-packet", 3), ("token", 3), ("recovery", 0)])
def test_harmless_extra_action_gets_no_offer(name: str, index: int) -> None:
    run = open_task(name, index)
    act(run, SkewClock(node=2, offset=SignedDuration(SECOND)))
    Learner(run).finish_step()
    assert run.index == index + 1


@pytest.mark.nightly
def test_quiet_period_after_the_nodes_were_fenced_is_not_a_success() -> None:
    run = open_task("maintenance", 2)
    disarm, wait, fail_switch = run.step.solution
    arm = RunHaManager(node=1, command="crm-command arm-ha")
    run.measure_solution_ns = None  # This tests the checks, so an overdue task must not pause the run.
    run_job(perform_actions_job(run, [disarm, wait, arm, wait, fail_switch]))
    wait_for_pause_s(run)
    assert run.is_at_task(2)
    assert run.guide.has_failed


@pytest.mark.slow
def test_failed_write_is_not_an_ok() -> None:
    run = open_task("dead-node", 1)
    act(run, CutPower(node=2))
    wait_for_pause_s(run)
    while not any(write.failed for write in run.session.cursor.state.writes.values()):
        wait_for_pause_s(run)
    assert run.is_at_task(1)
    assert run.is_undo_offered


@pytest.mark.parametrize("name", COURSE_ORDER)
def test_every_check_of_a_write_says_which_result_it_means(name: str) -> None:
    checks = [check for step in find_lesson(name).steps for check in step.check if check.event == "write_finished"]
    assert [check for check in checks if "result" not in check.where] == []


@pytest.mark.slow
def test_playback_continues_while_the_solution_is_being_measured() -> None:
    run = open_task("catching-up", 0)
    results = [None]
    watch_for_dead_ends(run, lambda job: lambda: results[-1])
    act(run, RestoreLinks(), CutPower(node=3))
    assert run.session.advance(20 * SECOND)
    results.append(SECOND)
    assert wait_for_pause_s(run) < 1
    assert run.is_undo_offered


@pytest.mark.slow
def test_playback_pauses_without_an_offer_if_the_learner_never_acts() -> None:
    run = open_task("dead-node", 2)
    assert wait_for_pause_s(run) == pytest.approx(60, abs=1)
    assert not run.is_undo_offered
    complete_phase(run)
    assert (run.phase, run.has_extra_action) == (Phase.EXPLAIN, False)
    assert run.headline


@pytest.mark.slow
def test_write_that_completes_because_the_node_has_returned_is_not_a_removal() -> None:
    run = open_task("dead-node", 1)
    act(run, StartNode(node=3))
    wait_for_pause_s(run)
    assert run.is_at_task(1)
    assert run.is_undo_offered
