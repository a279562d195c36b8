"""Lessons in the UI: every lesson can be finished, and the frame follows the lesson."""

from __future__ import annotations

import pytest

from tests.tui.harness import User, drive
from totemviz.debugger.steps import StepSize
from totemviz.lessons.catalog import find_lesson, load_all_lessons
from totemviz.lessons.progress import ProgressStore
from totemviz.lessons.quiz import CHOICE_KEYS
from totemviz.lessons.runner import Phase
from totemviz.lessons.solver import choose_answers
from totemviz.tui.app import TotemvizApp
from totemviz.tui.pages import Page


def open_lesson(name: str) -> TotemvizApp:
    return TotemvizApp(on_start=lambda app: app.simulator.lessons.start(find_lesson(name)))


async def answer_question(user: User) -> None:
    """Guess a prediction, or give the right answer to a question that must be answered correctly."""
    run = user.workspace.lesson
    question = run.question
    if run.phase is Phase.PREDICT:
        numbers = range(len(question.choices)) if question.is_ordering else [0 if question.choices else 10**9]
    else:
        numbers = choose_answers(run, True)
    if question.choices:
        await user.press(*(CHOICE_KEYS[number] for number in numbers))
    else:
        await user.submit(f"{numbers[0] / 1e6:.3f} ms")


async def finish_phase(user: User) -> None:
    """Answer the question, continue, or ask for hints until the lesson does the task."""
    run = user.workspace.lesson
    before = run.progress_key
    if run.question is not None:
        await answer_question(user)
    elif user.simulator.lessons.can_advance:
        await user.press("enter")
    else:
        for _ in range(len(run.step.hints) + 2):
            if run.progress_key == before:
                await user.press("h")
    assert run.progress_key != before, user.text


def assert_prompt_is_visible(user: User) -> None:
    panel = user.simulator.lesson_panel
    for part in panel.query("#lesson-prompt, LessonHeading"):
        assert 0 < part.region.y < part.region.bottom <= user.simulator.footer.region.y, user.text
    assert user.simulator.views.size.height >= 5, user.text


@pytest.mark.parametrize("name", load_all_lessons())
async def test_lesson_can_be_finished_on_a_small_screen(name: str) -> None:
    async with drive(open_lesson(name), (80, 24)) as user:
        while not user.workspace.lesson.finished:
            assert_prompt_is_visible(user)
            assert "{" not in "".join(paragraph.text for paragraph in user.simulator.lessons.text.prompt)
            await finish_phase(user)
        assert "finished" in user.text
    assert ProgressStore().records[name].ever_finished


@pytest.mark.parametrize("name", ["token", "four-stages", "lost-packet"])
async def test_arrow_key_completes_the_tasks_that_ask_for_it(name: str) -> None:
    """The lesson must choose a step size with which a few presses reach the goal."""
    async with drive(open_lesson(name), (80, 24)) as user:
        run, task_count = user.workspace.lesson, 0
        while not run.finished:
            task = next((text for text, is_done in run.tasks if not is_done), "")
            before = run.progress_key, run.tasks
            if run.phase is Phase.TASK and task.startswith("Press {key:") and ".next}" in task:
                for _ in range(25):
                    if (run.progress_key, run.tasks) == before:
                        await user.press("right")
                assert (run.progress_key, run.tasks) != before, user.text
                task_count += 1
            else:
                await finish_phase(user)
        assert task_count


async def test_question_freezes_the_cluster_until_a_click_answers_it() -> None:
    async with drive(open_lesson("four-stages")) as user:
        run, position = user.workspace.lesson, user.workspace.session.cursor.position
        for key in ("right", "space", "w", "x", "end", "f"):
            await user.press(key)
            assert user.app.screen is user.simulator
            assert "Answer the question first" in user.text
        assert user.workspace.session.cursor.position == position
        await user.click_text(run.question.choices[1].text[:20])
        assert run.predictions == {0: 1}


async def test_step_size_follows_the_open_task() -> None:
    async with drive(open_lesson("four-stages")) as user:
        await user.press("a", "w", "enter")
        assert user.simulator.step_size is StepSize.HOP
        await user.press("right", "right", "right")
        assert user.simulator.step_size is StepSize.STAGE


async def test_fault_menu_lists_the_faults_of_the_lesson_first() -> None:
    async with drive(open_lesson("domino")) as user:
        await user.press("x")
        assert user.find("In this lesson")[1] < user.find("Stall the disk of C")[1] < user.find("Kill corosync")[1]
        await user.press("enter", "enter")
        assert user.workspace.simulation.world.applied[-1].intervention.node == 3


async def test_free_play_lifts_the_freeze_and_returns_to_the_question() -> None:
    async with drive(open_lesson("four-stages")) as user:
        position = user.workspace.session.cursor.position
        await user.command("lesson.free")
        await user.press("right", "w", "enter")
        assert "step 1 of" not in user.text
        assert user.workspace.session.cursor.position > position
        await user.press("enter")
        assert "step 1 of" in user.text
        assert user.workspace.session.cursor.position == position


async def test_progress_is_resumed_and_can_be_restarted() -> None:
    async with drive(open_lesson("token")) as user:
        while user.workspace.lesson.index < 1:
            await finish_phase(user)
    async with drive(open_lesson("token")) as user:
        assert "step 2 of" in user.text
        await user.command("lessons")
        await user.press("r")
        assert "step 1 of" in user.text


async def test_challenge_hides_the_cause_until_it_is_solved() -> None:
    async with drive(open_lesson("challenge-1")) as user:
        assert user.simulator.page is Page.LOG
        for key in "1", "2", "3", "y", "c":
            await user.press(key)
            assert user.simulator.page is Page.LOG
        for command_id in "origins", "filter", "compare", "tab.events", "branches":
            await user.command(command_id)
            assert (user.simulator.page, user.app.screen) == (Page.LOG, user.simulator)
        assert not user.simulator.narration.text.startswith(("A ", "B ", "C "))
        await user.press("tab")
        assert "pvecm status" in user.text
        while not user.workspace.lesson.finished:
            await finish_phase(user)
        end_ns = user.workspace.session.cursor_time_ns
        await user.press("enter")
        assert (user.workspace.lesson, user.simulator.page) == (None, Page.CLUSTER)
        assert user.workspace.session.cursor_time_ns < end_ns
        assert user.workspace.session.breakpoints
