"""Every lesson is played to its end through the real cockpit, by what its file says: a new one needs no code here."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.tui.picture import screen_text
from totemviz.lessons.actions import StepBackAction, StepForwardAction, UndoAction, WaitAction, WhatIfAction
from totemviz.lessons.catalog import load_all_lessons
from totemviz.lessons.placeholders import PLACEHOLDER_PATTERN
from totemviz.lessons.progress import ProgressStore
from totemviz.lessons.runner import Phase
from totemviz.lessons.solver import choose_answers, complete_phase
from totemviz.sim.interventions import CutLinks, Intervention
from totemviz.trace.events import NodeFenced
from totemviz.tui.app import TotemvizApp
from totemviz.tui.controllers.layout import FEW
from totemviz.tui.controllers.lesson import create_lesson_app
from totemviz.tui.controllers.playback_clock import PlaybackClock
from totemviz.tui.screens.fault_menu import FaultMenu
from totemviz.tui.widgets.lesson import DurationInput, LessonPanel
from totemviz.units import SECOND

LESSONS = load_all_lessons()
FAST = 1000.0
SIZE = (80, 24)
"""The smallest: what is in sight there is in sight everywhere."""
TAKEN_TWICE = "two-nodes"
UNIT_KEYS = {
    "event": ("full_stop", "comma"),
    "stage": ("right", "left"),
    "hop": ("right_square_bracket", "left_square_bracket"),
    "rotation": ("right_curly_bracket", "left_curly_bracket"),
    "delivered": ("d", "D"),
    "membership": ("m", "M"),
    "eventful": ("i", "I"),
}


class ScriptedLearner:
    """Takes the lesson in a cockpit: keys for everything that has one, and the deeds the dialogs would give."""

    def __init__(self, app: TotemvizApp, pilot: object, *, crooked: bool = False) -> None:
        self.app, self.pilot, self.crooked = app, pilot, crooked
        self.has_left = self.has_missed = not crooked
        self.now_s = 0.0
        app.playback.clock = PlaybackClock(lambda: self.now_s, FAST)
        self.wanted: set[str] = set()
        self.seen: set[str] = set()

    @property
    def run(self):
        assert self.app.lesson.run is not None
        return self.app.lesson.run

    async def drawn(self) -> None:
        """Until what is asked is there; a machine that has much to do draws it a moment later."""
        for _ in range(50):
            await self.pilot.pause()
            if self.app.query_one("#lesson-ask").region.height:
                return

    def look(self) -> None:
        """What is asked is in sight, what the step is about is there, and so is what the texts speak of."""
        step = self.run.step
        if step is None or self.run.in_free_play:
            return
        view = self.app.session.cursor.state
        if isinstance(view.last_event.body, NodeFenced):
            assert view.nodes[view.last_event.node].state == "DOWN", "what has just been reset does not run"
            assert not any(view.last_event.node in guest.runs_on for guest in view.guests.values())
        question = self.run.question
        asked = (
            [question.question, question.because, *(choice.because for choice in question.choices)]
            if question
            else [text for text, _ in self.run.tasks]
        )
        texts = " ".join([step.text, *asked, *step.hints])
        wanted = {what for kind, what in PLACEHOLDER_PATTERN.findall(texts) if kind == "see"}
        self.wanted |= wanted
        if wanted - self.seen:
            screen = screen_text(self.app, without=self.app.query_one(LessonPanel).region)
            self.seen |= {word for word in wanted if word in screen}
        ask = self.app.query_one("#lesson-ask").region
        assert ask.height and self.app.query_one(LessonPanel).region.contains_region(ask), f"{step.title}: not in sight"
        for name in (FEW.get(name, name) for name in self.run.lesson.get_visible_panels(self.run.index)):
            selectors = (f"#{name}", f"#large-{name}", "#strip" if name == "ring" else f"#page-{name}")
            panels = [panel for selector in selectors for panel in self.app.query(selector)]
            assert any(panel.region.area for panel in panels), f"{step.title}: {name} is not there"

    async def press(self, *keys: str) -> None:
        """As the cockpit takes a key, without waiting until a hundred widgets have nothing more to say."""
        for key in keys:
            assert await self.app._check_bindings(key, priority=True) or await self.app._check_bindings(key), key

    async def play_on(self) -> None:
        """Space, and then frames in which minutes pass, whatever this machine can do: the lesson must hold the run."""
        await self.press("space")
        for _ in range(8):
            self.now_s += 1.0
            self.app.playback._play_frame()
            if not self.app.playback.clock.playing:
                break

    async def worked(self) -> None:
        """Until what takes long is done: there is a bar before it."""
        while len(self.app.screen_stack) > 1:
            await self.pilot.pause()

    async def act(self, acts) -> None:
        index = self.run.index
        for act in acts:
            for _ in range(act.times if isinstance(act, StepForwardAction | StepBackAction) else 1):
                if self.run.index != index or self.run.phase is not Phase.TASK:
                    return
                if isinstance(act, WaitAction):
                    self.app.playback.parse_target(f"+{act.duration}")()
                    await self.worked()
                elif isinstance(act, StepForwardAction):
                    await self.press(UNIT_KEYS[act.unit][0])
                elif isinstance(act, StepBackAction):
                    await self.press(UNIT_KEYS[act.unit][1])
                elif isinstance(act, UndoAction):
                    await self.press("u")
                elif isinstance(act, WhatIfAction):
                    await self.press("W")
                    await self.worked()
                else:
                    self.app.interventions.apply(act)

    async def miss(self) -> None:
        """The first near miss of the task is told, and undone."""
        step = self.run.step
        assert step is not None
        for near in step.near[:1]:
            await self.act(near.example)
            while not self.run.near_miss_text:
                assert self.run.phase is Phase.TASK, f"{step.title}: the near miss is not told before the task is done"
                self.app.playback.parse_target("+100ms")()
            for act in near.example:
                if isinstance(act, Intervention):
                    await self.press("u")
            assert not self.run.near_miss_text

    async def leave_and_return(self) -> None:
        event, time_ns = self.app.session.cursor.event, self.app.session.cursor_time_ns
        await self.press("F")
        self.app.playback.parse_target("+1s")()
        assert self.app.session.cursor_time_ns > time_ns
        await self.press("F")
        assert (self.app.session.cursor.event, self.app.session.cursor_time_ns) == (event, time_ns)

    async def reply(self, *, right: bool) -> None:
        """Answer, by a letter or by what is typed."""
        question = self.run.question
        for number in choose_answers(self.run, right):
            if question.span:
                await self.pilot.press("escape", *"quitX3", "enter")
                assert self.app.query_one(DurationInput).value.strip() == "quitX3", "what is typed is text"
                assert self.run.question is question
                self.app.query_one(DurationInput).value = f"{number / SECOND:.9f} seconds"
                await self.pilot.press("enter")
            else:
                await self.press("abcdef"[number])

    async def take_part(self) -> None:
        """Do what the lesson asks for now."""
        run = self.run
        question = run.question
        if run.required_host_model is not None or run.phase is Phase.EXPLAIN:
            text = self.app.query_one("#lesson-text")
            assert not (run.step.saw and text.query(".wrong")), "a right answer is not followed by a cross"
            if text.max_scroll_y > 0:
                await self.press("pagedown")
                assert text.scroll_y > 0, "a text that is longer than its place can be read to its end"
            await self.press("enter")
        elif question is not None:
            self.app.refresh_panels()  # a header that was hidden until now draws itself a moment later
            now, asked_before = self.app.query_one("#header").drawing.lines, run.phase is Phase.PREDICT
            if not question.span:  # there it is text
                await self.press("space")
            assert self.app.query_one("#header").drawing.lines == now, "the clock runs while a question is open"
            if self.crooked and (run.phase is not Phase.PREDICT or run.index % 2):  # a prediction has no second try
                await self.reply(right=False)
                if run.question is question:
                    assert run.retry_feedback
            if run.question is question:
                await self.reply(right=True)
            if asked_before and run.phase is Phase.TASK:
                assert self.app.notice.startswith("Noted: ")
        else:
            assert run.step is not None
            if not self.has_left:
                await self.press("a")  # an answer that comes too early is nothing else either
                assert len(self.app.screen_stack) == 1 and run.required_host_model is None
                self.has_left = True
                await self.leave_and_return()
            if run.step.near and not self.has_missed:
                self.has_missed = True
                await self.miss()
            await self.act(run.step.solution)
            if run.phase is Phase.TASK:
                await self.play_on()


async def test_a_lesson_uses_known_words_and_its_menus_begin_with_the_task():
    """With the node that the task names, and the command that it tells."""
    app = create_lesson_app(LESSONS["majority"])
    async with app.run_test(size=SIZE) as pilot:
        assert not {"seed", "model", "1.d"} & {*screen_text(app).split()}, "words that nobody has explained"
        await pilot.press("x")
        assert isinstance(app.screen, FaultMenu) and app.screen.node == 3
        await pilot.press("r")
        assert app.notice == "That cannot be done: C runs already."
        app.interventions.apply(CutLinks(nodes=(3,)))
        app.playback.parse_target("+4s")()
        assert "searches" in screen_text(app) and "gather" not in screen_text(app)
        app.lesson.start(LESSONS["error"])
        while app.lesson.run.index == 0:
            complete_phase(app.lesson.run)
        await pilot.press("x", "enter")
        assert app.screen.query_one("#line").value == "set vm:130 --state disabled"


@pytest.mark.parametrize("name", LESSONS)
async def test_every_lesson_to_its_end(name: str, tmp_path: Path) -> None:
    """With wrong answers, a near miss, an undo, and leaving and returning; one of them straight at first."""
    progress = ProgressStore(tmp_path)
    app = create_lesson_app(LESSONS[name], progress)
    async with app.run_test(size=SIZE) as pilot:
        ways = (False, True) if name == TAKEN_TWICE else (True,)
        for rounds, crooked in enumerate(ways, start=1):
            if rounds > 1:
                app.lesson.start(LESSONS[name])
            learner = ScriptedLearner(app, pilot, crooked=crooked)
            while not learner.run.finished:
                before = (learner.run.index, learner.run.phase, learner.run.required_host_model)
                await learner.drawn()
                learner.look()
                await learner.take_part()
                assert (learner.run.index, learner.run.phase, learner.run.required_host_model) != before, (
                    f"stuck at {before}"
                )
            assert learner.wanted == learner.seen, learner.wanted - learner.seen
            assert progress.records[name].times_finished == rounds
