"""Challenges and the course summary in the terminal UI."""

from __future__ import annotations

import re
from pathlib import Path

from tests.tui.conftest import cockpit_at
from tests.tui.picture import screen_text
from tests.tui.test_travel import until
from totemviz.lessons.catalog import find_lesson, sort_in_course_order
from totemviz.lessons.progress import ProgressRecord, ProgressStore
from totemviz.lessons.runner import Phase
from totemviz.lessons.solver import choose_answers
from totemviz.tui.controllers.lesson import create_lesson_app
from totemviz.tui.controllers.main_menu import run_challenge
from totemviz.tui.screens.dialogs import MenuDialog
from totemviz.tui.widgets.lesson import LessonPanel


async def test_the_end_speaks_of_ones_own_cluster(tmp_path) -> None:
    app = cockpit_at("held")
    app.lesson.progress = ProgressStore(tmp_path)
    app.lesson.progress._unsaved = {
        lesson.name: ProgressRecord(1, 1, once=True) for lesson in sort_in_course_order(app.main_menu.lessons)
    }
    async with app.run_test(size=(80, 50)) as pilot:
        app.main_menu.open_file(str(Path(__file__).parents[1] / "corosync/data/lab-3-nodes-udpu.conf"))
        await until(pilot, lambda: isinstance(app.screen, MenuDialog))
        await pilot.press("enter")  # The guests are HA-managed.
        app.main_menu.open()
        await pilot.press("enter")
        told = " ".join(screen_text(app).replace("│", " ").split())
    assert "If pve3 dies without a word, nobody can save for 8.0 s" in told
    other = create_lesson_app(find_lesson("two-nodes"), app.lesson.progress)
    assert other.lesson.user_session is None, "a lesson's cluster is nobody's"
    assert "Your cluster lab - The cluster stays quorate" in told


async def test_a_challenge_from_the_menu_to_its_replay(tmp_path):
    """Nothing but logs and statuses can be seen before the cause is found."""
    app = cockpit_at("held")
    app.lesson.progress = ProgressStore(tmp_path)
    app.lesson.progress._unsaved = {f"challenge-{number}": ProgressRecord(2, 2, once=True) for number in range(1, 27)}
    async with app.run_test(size=(120, 40)) as pilot:
        await pilot.press("L", "c", "enter")
        while app.lesson.run is None:
            await pilot.pause(0.1)
        text = screen_text(app)
        assert "vm 120. But everybody is working" in text
        assert "pve2  [pve-ha-lrm] error: service 'vm:120' not on this node" in text
        await pilot.press("y")
        assert "That would tell" in app.notice
        await pilot.press("question_mark")
        assert "a, b, c, d, e answer the question while it is in sight" in screen_text(app)
        await pilot.press("escape", "n", "n")
        assert "pve2  [pve-ha-lrm] error: service 'vm:120' not on this node" in screen_text(app)
        await pilot.press("n")
        assert "pve3 wrote nothing" in screen_text(app)
        await pilot.press("f", "b")
        assert "f: back to the question" in screen_text(app)
        await pilot.press("escape", "8")
        seen = re.findall(r"root@pve\d", screen_text(app))
        await pilot.press("n")
        assert not app.lesson.run.retry_feedback, "nobody answers a question that he does not see"
        assert seen[0] not in screen_text(app)
        assert "service vm:120 (pve2, error)" in screen_text(app)
        wrong = choose_answers(app.lesson.run, correct=False)[0]
        await pilot.press("abcde"[wrong])
        while not app.lesson.run.finished:
            right = app.lesson.run.phase is Phase.OBSERVE
            await pilot.press(
                *("abcde"[number] for number in choose_answers(app.lesson.run, correct=True)) if right else ("enter",)
            )
        assert "You solved challenge 27" in "".join(
            static.visual.plain for static in app.query_one(LessonPanel).query("Static")
        )
        await pilot.press("enter")
        assert app.lesson.run is None
        await pilot.press("L", "c")
        assert "27 of 28 solved" in screen_text(app)
        assert app.session.cursor_time_ns < 31e9, "from its first deed on"


async def test_a_challenge_that_is_being_prepared_says_so(monkeypatch):
    """On a busy machine that takes some seconds."""
    opened = []

    async def keep(app):
        opened.append(app)

    monkeypatch.setattr("totemviz.tui.terminal.shutdown.run_with_shutdown_guard", keep)
    await run_challenge(find_lesson("challenge-1"))
    (app,) = opened
    app.startup_action = None
    async with app.run_test():
        assert "Preparing the challenge" in screen_text(app)
        assert "Nothing has happened yet" not in screen_text(app)
