"""What a learner can do wrong, and that every lesson there is can be taken in every way."""

from __future__ import annotations

import os
from collections import Counter
from contextlib import suppress
from pathlib import Path

import pytest

from totemviz.debugger.cursor import Step
from totemviz.lessons.actions import StepBack, StepOn, Undo, Wait
from totemviz.lessons.catalog import all_lessons, find_lesson
from totemviz.lessons.runner import LessonRun, Part
from totemviz.lessons.schema import parse_lesson
from totemviz.lessons.solver import acting, replies, take
from totemviz.lessons.validate import check_ways
from totemviz.session.jobs import finish
from totemviz.sim.interventions import DropToken, Heal, StallDisk, Write
from totemviz.trace.events import WatchdogExpired
from totemviz.tui.lesson_placeholders import check_words
from totemviz.units import SECOND, Duration

LESSONS = all_lessons()
LONG = (
    *("dead-all-the-same", "domino", "dead-node", "error", "forced-vote", "lights-out"),
    *("majority", "planned-work", "stuck-neighbour", "switch", "vms-again", "watchdog", "wrong-clock"),
)
SOURCE = find_lesson("domino").path


@pytest.mark.parametrize("name", LESSONS)
def test_every_way_through_every_lesson(name: str) -> None:
    """Those that take longest only with TOTEMVIZ_SEARCH=deep: the cockpit's tests take them to their end anyway."""
    lesson = find_lesson(name)
    check_words(lesson)
    if name in LONG and os.environ.get("TOTEMVIZ_SEARCH") != "deep":
        pytest.skip("its words are right; every way through it: TOTEMVIZ_SEARCH=deep")
    assert list(check_ways(lesson)) == []


@pytest.mark.parametrize("steps", range(11))
def test_the_first_lesson_whatever_is_pressed_before_a_key(steps: int) -> None:
    """Its colleague is long done when the learner saves at last; and whoever takes something back takes his own."""
    run = LessonRun.open(find_lesson("one-token"))
    while run.step is not None:
        if run.part is Part.TASK:
            finish(acting(run, [StepOn("hop", steps)] * bool(steps)))
        if run.part is Part.TASK:
            with suppress(ValueError):
                finish(acting(run, [Undo()]))
        take(run)
    assert {write.node for write in run.session.cursor.view.writes.values()} == {1, 3}


def test_an_undo_takes_back_what_was_done_for_this_task() -> None:
    run = LessonRun.open(find_lesson("domino"))
    run.session.intervene(StallDisk(node=3, duration=Duration(10 * SECOND)))
    run.update()
    assert run.missed.startswith("10.0 s is too short")
    finish(run.session.undoing())
    run.update()
    assert run.missed == ""
    run.session.intervene(StallDisk(node=3, duration=Duration(20 * SECOND)))
    assert [step.title for step in run.update()] == ["A disk stops answering"]
    run.go_on()
    with pytest.raises(ValueError, match="done nothing here"):
        finish(run.session.undoing())
    assert run.place == (2, 4)


def test_who_went_back_to_look_goes_on_where_the_lesson_stands() -> None:
    run = LessonRun.open(find_lesson("lost-packet"))
    while (run.index, run.part) != (1, Part.SAW):
        take(run)
    here = run.session.cursor.position
    for _ in range(5):
        run.session.back(Step.HOP)
    run.answer(*replies(run, right=True))
    run.go_on()
    assert (run.place, run.session.cursor.position) == ((3, 3), here)
    run.answer(0)
    finish(acting(run, [DropToken(), StepBack("hop", 5), Write(node=1), Wait(Duration(1))]))
    assert run.place == (3, 3)
    assert [done for _, done in run.tasks] == [True, True, False]


def test_time_stands_where_a_task_is_spoiled_and_its_advice_helps() -> None:
    """However fast it runs: “half a minute back” is counted from the reset, and soon enough to mend the links."""
    run = LessonRun.open(find_lesson("watchdog"))
    while (run.index, run.part) != (1, Part.TASK):
        take(run)
    run.session.advance(600 * SECOND)
    run.update()
    assert isinstance(run.session.cursor.event.body, WatchdogExpired)
    assert run.missed.startswith("Too late")
    run.session.retreat(30 * SECOND)
    run.come_to_present()
    run.session.intervene(Heal())
    run.session.advance(10 * SECOND)
    assert [step.title for step in run.update()] == ["In time"]


def test_right_answers_are_spread_over_the_letters() -> None:
    """Each time a lesson is taken they stand in another order, and it is the same for the same time."""
    letters = Counter()
    for number in range(3):
        for lesson in LESSONS.values():
            drawn = lesson.drawn(number)
            assert drawn == drawn.drawn(number)
            for question in (question for step in drawn.steps for question in (step.predict, step.saw) if question):
                if not question.events and not question.names_nodes:  # nodes keep their letters
                    letters[len(question.choices), question.right({})] += 1
    for (choices, _), count in letters.items():
        of_all = sum(n for (c, _), n in letters.items() if c == choices)
        assert choices > 3 or 0.7 / choices < count / of_all < 1.3 / choices, letters


def test_nothing_beyond_a_question_exists() -> None:
    run = LessonRun.open(find_lesson("domino"))
    while run.question is None:
        take(run)
    known, time_ns = len(run.session.timeline), run.session.cursor_time_ns
    assert not run.session.advance(SECOND)
    run.update()
    assert (len(run.session.timeline), run.session.cursor_time_ns) == (known, time_ns)
    assert run.session.halt is not None


@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        (
            '{ action = "stall_disk", node = 3, duration = "20s" }]',
            '{ action = "kill", node = 2 }]',
            "does not complete",
        ),
        ('node = 1, duration = "20s" }]', 'node = 3, duration = "20s" }]', "near miss 2 completes the task"),
        ('[{ action = "stall_disk", node = 1, duration = "20s" }]', '[{ action = "kill", node = 1 }]', "is not told"),
        ("node(1).members == 2 and node(2).members == 2", "every(corosync)", "before the learner does anything"),
    ],
)
def test_the_check_says_what_cannot_be_reached(old: str, new: str, words: str) -> None:
    text = SOURCE.read_text()
    assert text.count(old) == 1
    lesson = parse_lesson(text.replace(old, new), Path("mine.toml"))
    assert any(words in problem for problem in check_ways(lesson))


def test_the_check_finds_an_order_that_leads_nowhere() -> None:
    """As the first lesson once was: it waited for a colleague who had saved before the learner."""
    text = find_lesson("one-token").path.read_text()
    colleague = 'event = "message_ordered"\nnode = 3\n'
    assert text.count(colleague) == 1
    text = text.replace(colleague, f'{colleague}after = "mine"\n')
    problem = next(check_ways(parse_lesson(text, Path("mine.toml"))))
    assert "with steps on and back before each deed, and it never goes on" in problem


@pytest.mark.parametrize(
    ("new", "words"),
    [
        ("{key:jump}", "there is no such key"),
        ("{fault:melt}", "there is no such fault"),
        ("press `x`", "keys can be changed; write {key:fault}"),
        ("look for `state_entered`", "in sentences"),
        ("why (tab 4)", "tabs can move"),
    ],
)
def test_a_text_cannot_name_what_the_screen_does_not_have(new: str, words: str, tmp_path: Path) -> None:
    path = tmp_path / "mine.toml"
    path.write_text(SOURCE.read_text().replace("You have read it", new))
    line = path.read_text().partition(new)[0].count("\n") + 1
    with pytest.raises(ValueError, match=f"mine.toml:{line}: .*{words}"):
        check_words(parse_lesson(path.read_text(), path))
