"""What a day brings: what was learnt is asked again, and an outage is solved from what an admin has."""

from __future__ import annotations

import re
from datetime import date
from pathlib import Path

from tests.tui.conftest import cockpit_at
from tests.tui.picture import screen_text
from totemviz.lessons.catalog import course, find_lesson
from totemviz.lessons.challenges import night
from totemviz.lessons.progress import Progress, Record
from totemviz.lessons.runner import Part
from totemviz.lessons.solver import replies
from totemviz.tui.controllers import challenges, main_menu
from totemviz.tui.controllers.lesson import lesson_cockpit
from totemviz.tui.controllers.main_menu import run_night, today
from totemviz.tui.widgets.lesson import LessonPanel


async def test_the_questions_that_are_due(tmp_path, monkeypatch) -> None:
    """The wrong one first; remembered it comes back in a week, forgotten tomorrow."""
    monkeypatch.setattr(challenges, "LASTS_S", 0.1)
    Progress(tmp_path).ask_again("one-token", {2: True}, today() - 1)
    Progress(tmp_path).ask_again("four-things", {0: False, 2: False}, today() - 1)
    app = cockpit_at("held")
    app.lesson.progress = Progress(tmp_path)
    async with app.run_test(size=(80, 24)) as pilot:
        app.doors.open()
        await pilot.pause()
        assert "Remember?   3 questions" in screen_text(app)
        await pilot.press("down", "enter")
        for right in (True, False, True):
            await pilot.pause()
            run = app.lesson.run
            assert run.part is Part.PREDICT
            for number in replies(run, right):
                app.lesson.answer(number)
            while run.part is Part.TASK:
                await pilot.pause(0.05)
            assert run.verdict is right
            await pilot.press("enter")
        await pilot.pause()
        assert "2 of 3 remembered" in screen_text(app)
    days = {name: day - today() for name, (day, _) in Progress(tmp_path).again.items()}
    assert days == {"four-things/0": 1, "four-things/2": 1, "one-token/2": 7}


async def test_the_end_speaks_of_ones_own_cluster(tmp_path) -> None:
    app = cockpit_at("held")
    app.lesson.progress = Progress(tmp_path)
    app.lesson.progress._unkept = {lesson.name: Record(1, 1, once=True) for lesson in course(app.doors.lessons)}
    async with app.run_test(size=(80, 50)) as pilot:
        app.doors.open_file(str(Path(__file__).parents[1] / "corosync/data/lab-3-nodes-udpu.conf"))
        app.doors.open()
        await pilot.press("enter")
        told = " ".join(screen_text(app).replace("│", " ").split())
    assert "If pve3 dies without a word, nobody can save for 8.0 s" in told
    other = lesson_cockpit(find_lesson("two-nodes"), app.lesson.progress)
    assert other.lesson.own_session is None, "a lesson's cluster is nobody's"
    assert "Your cluster lab - 1 node of 3 may fail, whichever" in told


async def test_a_night_from_the_doors_to_its_film(monkeypatch):
    """Nothing but logs and statuses can be seen before the cause is found; at the end there are three lines."""
    monkeypatch.setattr(main_menu, "utc_day", lambda: date(2026, 12, 7))
    app = cockpit_at("held")
    async with app.run_test(size=(120, 40)) as pilot:
        await pilot.press("L", "t")
        while app.lesson.run is None:
            await pilot.pause(0.1)
        text = screen_text(app)
        assert "vm 130. But everybody is working" in text
        assert "03:22:30.010  pve3  [pve-ha-lrm] error: service 'vm:130' not on this node" in text
        await pilot.press("y")
        assert "That would tell" in app.notice
        await pilot.press("question_mark")
        assert "a, b, c, d, e answer the question while it is in sight" in screen_text(app)
        await pilot.press("escape", "n", "n", "n")
        assert "03:22:30.010  pve3  [pve-ha-lrm] error: service 'vm:130' not on this node" in screen_text(app)
        await pilot.press("N")
        assert "pve2 wrote nothing" in screen_text(app)
        await pilot.press("f", "b")
        assert "f: back to the question" in screen_text(app)
        await pilot.press("escape", "8")
        seen = re.findall(r"root@pve\d", screen_text(app))
        await pilot.press("n")
        assert not app.lesson.run.erred, "nobody answers a question that he does not see"
        assert seen[0] not in screen_text(app)
        assert "service vm:130 (pve3, error)" in screen_text(app)
        wrong = replies(app.lesson.run, right=False)[0]
        await pilot.press("abcde"[wrong])
        while not app.lesson.run.finished:
            right = app.lesson.run.part is Part.SAW
            await pilot.press(
                *("abcde"[number] for number in replies(app.lesson.run, right=True)) if right else ("enter",)
            )
        assert "cause ✗✓  command ✓" in app.farewell
        assert "You have solved it" in "".join(
            static.visual.plain for static in app.query_one(LessonPanel).query("Static")
        )
        await pilot.press("enter")
        assert app.lesson.run is None
        await pilot.press("L")
        assert "everybody today ✓" in screen_text(app)
        assert app.session.cursor_time_ns < 31e9, "from its first deed on"


async def test_a_night_that_is_being_prepared_says_so(monkeypatch):
    """On a busy machine that takes some seconds."""
    opened = []

    async def keep(app):
        opened.append(app)

    monkeypatch.setattr("totemviz.tui.terminal.shutdown.run", keep)
    await run_night(night(date(2026, 12, 7)))
    (app,) = opened
    app.begins = None
    async with app.run_test():
        assert "The night is being prepared" in screen_text(app)
        assert "Nothing has happened yet" not in screen_text(app)
