"""A lesson in the cockpit: what it holds, what it teaches, and which keys are its own.

The cockpit asks it before each key (``refuses``). While a question is open only its keys answer: nothing moves the
cluster or its time, by key, mouse or palette.
"""

from __future__ import annotations

import re
from functools import cached_property

from textual.widgets import Input

from totemviz.lessons.actions import WhatIf
from totemviz.lessons.challenges import is_challenge
from totemviz.lessons.progress import Progress
from totemviz.lessons.quiz import CHOICE_KEYS
from totemviz.lessons.runner import LessonRun, Part
from totemviz.lessons.schema import Lesson
from totemviz.lessons.solver import solving
from totemviz.session.session import Session, Simulation
from totemviz.sim.interventions import Intervention, Write
from totemviz.tui.app import Cockpit
from totemviz.tui.controllers.layout import ASIDE
from totemviz.tui.keymap import DO, TIME, Key
from totemviz.tui.lesson_placeholders import check_words, with_screen_words
from totemviz.tui.render.glyphs import letter
from totemviz.tui.screens.fault_menu import NOTHING_TAUGHT, Taught
from totemviz.tui.settings import Settings, load_settings
from totemviz.tui.tabs import PAGES
from totemviz.tui.terminal.shutdown import Ending


class Learning:
    """The lesson that is being taken, if any."""

    def __init__(self, cockpit: Cockpit) -> None:
        self.app = cockpit
        self._own: Session | None = None  # what was on the screen before the lesson

    @cached_property
    def progress(self) -> Progress:
        """What was learnt; it is read when somebody asks for it."""
        return Progress()

    @property
    def run(self) -> LessonRun | None:
        return self.app.taken

    # ---------------------------------------------------------------------------------------------- beginning, ending

    def take(self, lesson: Lesson) -> None:
        """Open a lesson where it was left. Raises LessonError if its texts name what is not there."""
        check_words(lesson)
        self.take_run(self.progress.resume(lesson))
        self.tell_progress()

    def take_run(self, run: LessonRun) -> None:
        self.app.travel.pause()
        if self.run is None:
            self._own = self.app.session
        self.app.taken = run
        self.app.show_session(run.session)

    @property
    def own_session(self) -> Session | None:
        """What was on the screen before the lesson, or is there without one."""
        return self.app.session if self.run is None else self._own

    def end(self) -> None:
        """Back to what was on the screen before, or to a cluster that comes up now."""
        self.keep()
        self.app.taken = None
        own, self._own = self._own, None
        if own is not None:
            self.app.show_session(own)

    def keep(self) -> None:
        """Keep the lesson for the next sitting."""
        if self.run is not None:
            self.progress.note(self.run)
            self.tell_progress()

    def tell_progress(self) -> None:
        """What is wrong with the files of the lessons is said once."""
        if self.progress.warning:
            self.app.notify(self.progress.warning, severity="warning", timeout=15)
            self.progress.warning = ""

    def follow(self) -> None:
        """Look at what the learner has seen; to be called before anything is drawn."""
        if (run := self.run) is None:
            return
        self.app.session = run.session
        before = run.session.cursor.position
        done = run.update()
        if run.session.cursor.position != before:
            self.app.travel.now_ns = run.session.cursor_time_ns
        if done:
            self.keep()

    def come_to_present(self) -> None:
        """What is done counts from now on, also if somebody went back to look."""
        if self.run is not None:
            self.run.come_to_present()

    # ------------------------------------------------------------------------------------------------- what it is asked

    def refuses(self, key: Key) -> str:
        """Why a key of the cockpit does nothing now; empty if it may."""
        if key.group in (TIME, DO) and (told := self.holds(key)):
            return told
        run, free = self.app.leading, f"{self.app.keys['lesson.free'].told}: free play"
        if self.run is not None and self.run.hides_cause and key.page and not PAGES[key.page][0].secret:
            return "That would tell. You have what an admin has: the logs, and the status of each node."
        if run is None:
            return ""
        if key.id == "model":
            return f"The lesson has its own model; {free}, with either."
        if key.id == "lecture":
            return f"The lesson shows what it is about; {free}."
        if key.id == "whatif" and not (run.step and any(isinstance(act, WhatIf) for act in run.step.solution)):
            return f"{free}; there anything can be left out."
        return ""

    def holds(self, key: Key | None = None) -> str:
        """Why nothing moves the cluster now, not even this key. Who looks again may go back in time."""
        run = self.run
        if run is None or not run.held:
            return ""
        looks_again = run.part in (Part.SAW, Part.WHY) and key is not None and key.group == TIME
        if looks_again and (not run.at_gate or (key is not None and key.id.endswith(".back"))):
            return ""
        if run.question is not None:
            answers = ", ".join(CHOICE_KEYS[: len(run.question.choices)]) or "type a time, then enter"
            back = "" if self.is_read else f" {self.app.keys['maximise'].told}: back to the question."
            return f"The cluster holds until you have answered: {answers}.{back}"
        go_on, free = self.app.keys["lesson.next"].told, self.app.keys["lesson.free"].told
        return f"{go_on} goes on with the lesson; {free} is free play."

    def answers_to(self, key_id: str) -> bool:
        """Whether a key of lessons means anything now; else it is the cockpit's."""
        run = self.run
        if run is None or len(self.app.screen_stack) > 1:
            return False
        if key_id in ("lesson.on", "lesson.up"):
            return any(text.max_scroll_y > 0 for text in self.app.base.query("#lesson-text"))
        if isinstance(self.app.focused, Input):
            return False
        if key_id == "lesson.next":
            return not run.left and self.is_read and (self.goes_on or self.app.focused is None)
        if key_id == "lesson.hint":
            return not (run.left or run.finished)
        return True

    def takes_letter(self, index: int) -> bool:
        """Whether a letter is an answer in this lesson; then it is never a key of the cockpit."""
        run = self.app.leading
        if run is None or not (self.answers_to("letter") and self.is_read):
            return False
        asked = (question for step in run.lesson.steps for question in (step.predict, step.saw))
        return any(question is not None and index < len(question.choices) for question in asked)

    @property
    def goes_on(self) -> bool:
        """Whether all that there is to do now is to read, and to go on."""
        run = self.run
        return run is not None and (run.finished or run.part is Part.WHY or run.wants_model is not None)

    @property
    def asks_for_text(self) -> bool:
        """Whether letters are an answer now, whatever they are."""
        question = self.run.question if self.run is not None and self.is_read else None
        return question is not None and bool(question.span)

    @property
    def is_read(self) -> bool:
        """Whether the text of the lesson is in sight, and not put aside for one large panel."""
        text = self.app.arrangement.text
        return text is not None and not text.has_class(ASIDE)

    def held(self) -> str | None:
        """What is said where time waits; None if the lesson leaves that to others."""
        run = self.run
        if run is not None and run.spoiled and self.app.session.halt is not None:
            return "Time has stopped: from here the task cannot be done any more. ✗ says what helps."
        return "" if run is not None and run.held else None

    def other_keys(self) -> str:
        """The letters of a question."""
        question = self.run.question if self.run is not None and self.is_read else None
        if question is None or not question.choices:
            return ""
        return f"{', '.join(CHOICE_KEYS[: len(question.choices)])} answer the question while it is in sight."

    def taught(self, key_id: str) -> Taught:
        """What is to do now. The node is the first that the task names, before all where it speaks of this key.

        The deeds are those of the whole lesson: that gives no answer away.
        """
        run = self.app.leading
        if run is None or run.step is None:
            return NOTHING_TAUGHT
        told = f"{{key:{key_id}}}"
        to_do = sorted((text for text, done in run.tasks if not done), key=lambda text: told not in text)
        nodes = {letter(node): node.info.nodeid for node in self.app.known_nodes()}
        named = (nodes[word] for word in re.findall(r"\w+", " ".join(to_do)) if word in nodes)
        deeds = [act for step in run.lesson.steps for act in step.solution if isinstance(act, Intervention)]
        return Taught(deeds, next(named, 0), "\n".join((*to_do, run.step.text)))

    def offered(self) -> tuple[str, ...]:
        """The keys of this step, for the footer."""
        run = self.app.leading
        assert run is not None
        if self.asks_for_text:
            return ("palette",)
        ids = ["lesson.next"] if self.goes_on and self.is_read else [] if run.held else ["lesson.hint"]
        ids += ["lesson.on"] if self.answers_to("lesson.on") else []
        if run.step is not None and run.part is Part.TASK and run.wants_model is None:
            deeds = [act for act in run.step.solution if isinstance(act, Intervention)]
            needed = sorted({"write" if isinstance(deed, Write) else "fault" for deed in deeds}, reverse=True)
            texts = " ".join((*(text for text, _ in run.tasks), run.step.text, *run.step.hints, run.missed))
            ids += [key_id for key_id in self.app.keys if f"{{key:{key_id}}}" in texts]
            ids += [*needed, "stage.back", "stage.next", "play"]
        return tuple(dict.fromkeys((*ids, "lesson.free", "words", "course")))

    def text(self, text: str) -> str:
        """A text of the lesson with its figures and the words of this screen."""
        return with_screen_words(self.run.told(text) if self.run is not None else text, self.app.keys)

    # ------------------------------------------------------------------------------------------------------- its keys

    def choose(self, index: int) -> None:
        """Answer the question. A letter that comes too early, or too late, does nothing else instead."""
        assert self.run is not None
        question = self.run.question
        if question is None:
            self.app.say(f"“{CHOICE_KEYS[index]}” is an answer, and nothing is asked now.")
        elif index >= len(question.choices):
            self.app.say(self.holds())
        else:
            self.answer(index)

    def answer(self, number: int) -> None:
        """With the number of a choice, or a time (ns)."""
        run = self.run
        if run is None or run.question is None:
            return
        question = run.question if run.part is Part.PREDICT else None
        run.answer(number)
        self.keep()
        noted = ""
        if question is not None and run.part is Part.TASK:
            noted = f"Noted: {question.short(run.predicted[run.index])}. Now try it."
        self.app.travel.arrived(quiet=True, notice=noted)

    def next(self) -> None:
        """The explanation is read, or the other host model may begin."""
        run = self.run
        assert run is not None
        if not self.goes_on:
            self.app.say(self.holds() or f"▸ says what is to do. {self.app.keys['lesson.hint'].told}: a hint.")
            return
        self.app.travel.pause()
        if run.finished:
            self._leave_finished(run)
            return
        if run.wants_model is not None:
            self.app.session = run.switch()
        else:
            run.go_on()
        self.keep()
        self.app.travel.arrived(quiet=True)

    def _leave_finished(self, run: LessonRun) -> None:
        """On to the next lesson, or to what stands behind the last one."""
        if is_challenge(run.lesson):
            self.app.challenges.replay(run)
            return
        self.keep()
        if (after := self.app.doors.next_lesson()) is not None:
            self.take(after)
        else:
            self.app.doors.tell_ending()

    def hint(self) -> None:
        """One hint more; after the last one, which says so, it is shown how."""
        run = self.run
        assert run is not None
        if told := self.holds():
            self.app.say(told)
            return
        if run.hint():
            self.app.refresh_panels()
            return
        travel = self.app.travel
        travel.pause()
        travel.work(solving(run), lambda _: travel.arrived(quiet=True, notice="Shown: this is what comes of it."))

    def free(self) -> None:
        """Free play, or back to the lesson with the cluster as it was left."""
        run = self.run
        assert run is not None
        self.app.travel.pause()
        if run.left:
            self.app.keep_from_now(None)
            run.come_back()
            self.app.session = run.session
            notice = "The lesson goes on; what you played is kept as a branch."
        else:
            shown = run.lesson.shown(min(run.index, len(run.lesson.steps) - 1))
            run.leave()
            self.keep()
            self.app.keep_from_now(self.app.session)
            self.app.arrangement.keep_in_play(shown)
            notice = f"{self.app.keys['lesson.free'].told} goes on with the lesson."
            has_ha = not isinstance(self.app.session, Simulation) or self.app.session.scenario.ha.nodes
            if not has_ha and "states" in shown:  # it spoke of quorum, and somebody may wait for a reset
                fault = self.app.keys["fault"].told
                notice += f" No VM is under HA here, so no node is reset: {fault} O makes one, {fault} j “add vm:100”."
        self.app.travel.arrived(quiet=True, notice=notice)

    def scroll(self, pages: int) -> None:
        """Read on in a text that is longer than its place."""
        for text in self.app.base.query("#lesson-text"):
            text.scroll_relative(y=pages * max(1, text.size.height - 1), animate=False, immediate=True)


def lesson_cockpit(lesson: Lesson, progress: Progress | None = None, settings: Settings | None = None) -> Cockpit:
    """The cockpit with a lesson in it, where it was left. Raises LessonError if its texts name what is not there."""
    check_words(lesson)
    progress = progress if progress is not None else Progress()
    taken = progress.resume(lesson)
    app = Cockpit(taken.session, settings)
    app.taken, app.lesson.progress = taken, progress
    app.call_later(app.lesson.tell_progress)
    return app


async def run_lesson(lesson: Lesson) -> Ending:
    """Open the cockpit with a lesson and stay until the user leaves. Raises LessonError."""
    return await lesson_cockpit(lesson, settings=load_settings()).run_to_end()
