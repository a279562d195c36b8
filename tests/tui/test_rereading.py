"""Tests rereading a lesson, showing an answer beside its explanation, and skipping a run."""

from pathlib import Path

import pytest

from tests.tui.harness import User, drive
from tests.tui.lesson_player import finish_phase
from totemviz.activities.lessons.loader import parse_lesson
from totemviz.activities.lessons.phases import Phase
from totemviz.activities.progress import ProgressStore
from totemviz.tui.app import TotemvizApp

SOURCE = """
title = "Three steps"
summary = "For tests"

[[steps]]
title = "A title that is far too long to share its row with the counter of the steps"
text = "First introduction."
task = "Press {key:play}."
goal = "time > 8s"
why = "First explanation."
predict.question = "Which animal?"
predict.choices = [{ text = "The otter", right = true }, { text = "The heron", because = "It flies." }]

[[steps]]
title = "Two"
text = "Second introduction."
task = "Press {key:play}."
check = [{ event = "token_received", name = "one" }, { event = "token_received", after = "one", name = "two" }]
why = "Second explanation."
saw = { question = "How long?", span = "one,two", because = "Look at the clock." }

[[steps]]
title = "Three"
host_model = "article"
text = "Third introduction."
task = "Press {key:write}."
solution = [{ action = "write", node = 1 }]
check = [{ event = "write_finished" }]
why = "Third explanation."
"""


def open_lesson(source: str = SOURCE) -> TotemvizApp:
    lesson = parse_lesson(source, Path("three.toml"))
    return TotemvizApp(on_start=lambda app: app.simulator.lessons.start(lesson))


async def play_until(user: User, index: int, phase: Phase) -> None:
    while user.workspace.lesson.progress_key != (index, phase, False):
        await finish_phase(user)


async def test_rereading_shows_each_page_with_its_picture_and_loses_nothing() -> None:
    async with drive(open_lesson(), (80, 24)) as user:
        await play_until(user, 0, Phase.EXPLAIN)
        explained = user.workspace.session, user.workspace.session.cursor.position
        await play_until(user, 2, Phase.TASK)
        current = user.text
        saved = ProgressStore().records

        await user.click_text("r reread")
        assert "Second explanation" in user.text
        await user.press("r", "r")
        assert "First explanation" in user.text
        assert (user.workspace.session, user.workspace.session.cursor.position) == explained
        await user.press("right", "w", "a")
        assert user.workspace.session.cursor.position == explained[1]
        await user.press("r", "r")
        assert "First introduction" in user.text
        user.workspace.save_all()
        assert ProgressStore().records == saved

        await user.press("enter", "enter", "enter", "enter")
        assert user.text == current
        await user.press("r", "r", "escape")
        assert user.text == current
        await play_until(user, 2, Phase.EXPLAIN)


@pytest.mark.slow
async def test_resumed_lesson_can_be_reread_while_it_asks_for_a_time() -> None:
    async with drive(open_lesson(), (80, 24)) as user:
        await play_until(user, 1, Phase.OBSERVE)
    async with drive(open_lesson(), (80, 24)) as user:
        await user.press("r")
        assert "Which animal?" in user.text
        await user.press("enter")
        await finish_phase(user)
        assert "It took" in user.text
        assert "Second explanation" in user.text


@pytest.mark.slow
@pytest.mark.parametrize("choice", ["The otter", "The heron"])
async def test_run_can_be_skipped_and_the_answer_stays_beside_the_explanation(choice: str) -> None:
    long_explanation = "word " * 15 * (6 if choice == "The otter" else 5)
    async with drive(open_lesson(SOURCE.replace("First explanation.", long_explanation)), (80, 24)) as user:
        await user.click_text(choice)
        user.workspace.playback.speed = 1e-6
        user.send_keys("space")
        await user.wait_until(lambda: "enter skip" in user.lines[-1])
        await user.press("enter")
        await user.wait_until(lambda: user.workspace.lesson.phase is Phase.EXPLAIN)
        await user.settle()
        assert ("Which animal?" in user.text) == (choice == "The heron"), "only a wrong answer repeats the question"
        assert choice in user.text
        assert not user.simulator.lesson_panel.can_scroll, user.text
        assert "scroll" not in user.lines[-1]
        await user.resize(100, 30)
        assert not user.simulator.lesson_panel.can_scroll, user.text


@pytest.mark.slow
@pytest.mark.parametrize("size", [(80, 24), (100, 30)])
async def test_long_title_leaves_room_for_the_counter(size: tuple[int, int]) -> None:
    async with drive(open_lesson(), size) as user:
        assert "step 1 of 3" in user.text


@pytest.mark.slow
async def test_escape_leaves_a_reread_page_that_was_restored_instead_of_opened() -> None:
    async with drive(open_lesson(), (80, 24)) as user:
        await play_until(user, 0, Phase.EXPLAIN)
        pages = user.workspace.lesson.pages
        pages.show(pages.list_earlier()[0])
        user.simulator.handle_change()
        await user.press("escape")
        assert pages.shown is None
        assert user.simulator.is_active
