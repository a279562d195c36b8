"""One learner in one lesson: which step, which part of it, what is told now."""

from __future__ import annotations

import re
from collections.abc import Callable
from enum import Enum
from functools import partial
from itertools import takewhile
from typing import Any, NamedTuple

import msgspec

from totemviz.lessons.checks import TaskWatch, words_of_miss
from totemviz.lessons.placeholders import with_figures
from totemviz.lessons.quiz import Answer, Question
from totemviz.lessons.schema import Lesson, Step
from totemviz.session.branches import Branch
from totemviz.session.jobs import Instalments, finish
from totemviz.session.session import Session, Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import Intervention
from totemviz.sim.scenario import Scenario
from totemviz.trace.events import Event
from totemviz.units import MS, Duration


class Part(Enum):
    """The parts of a step, in their order. The world moves only in a task."""

    PREDICT = "predict"
    TASK = "task"
    SAW = "saw"
    WHY = "why"


LAST_HINT = "There is no other hint. {key:lesson.hint} once more does it for you."


class _Place(NamedTuple):
    """Where a lesson was left for free play: the branch, the cursor and its time, and how many events there were."""

    branch: Branch
    position: int
    time_ns: int
    events: int


class LessonRun:
    """A lesson being taken. Move the session as you like, then call ``update``."""

    def __init__(self, lesson: Lesson, session: Session) -> None:
        self.lesson = lesson
        self.index = 0
        self.part = Part.TASK
        self.left = False
        self.hints_shown = 0
        self.predicted: dict[int, Answer] = {}
        """What the learner expected, by step."""
        self.put: tuple[int, ...] = ()
        """The events put in order so far, by the indices of their choices."""
        self._last_put: tuple[int, ...] = ()
        self.met: dict[int, int] = {}
        """The event that completed a step's task, by step, as far as it is on this course of events."""
        self.found: dict[str, Event] = {}
        """Events by the names texts have for them."""
        self.look_again = ""
        """What to tell a learner who saw something else than there was."""
        self._gate = -1
        self._asked_at: tuple[int, int] | None = None
        self._watch: TaskWatch | None = None
        self._fresh: list[Step] = []
        self._place: _Place | None = None
        self._furthest = (-1, 0)
        self.attach(session)

    @classmethod
    def open(cls, lesson: Lesson) -> LessonRun:
        """A fresh cluster at the virtual time where the lesson begins."""
        return finish(cls.opening(lesson))

    @classmethod
    def opening(cls, lesson: Lesson) -> Instalments[LessonRun]:
        """The same in instalments, for a lesson that begins late."""
        session = Simulation(lesson.scenario, lesson.conf)
        yield from session.advancing(lesson.start)
        return cls(lesson, session)

    @classmethod
    def again(cls, lesson: Lesson, scenario: Scenario, position: int, *where: Any) -> LessonRun:
        """The same run as far as it had come, with ``where`` a lesson was left in it (``resume``)."""
        session = Simulation(scenario, lesson.conf)
        while len(session.timeline) <= position and session.world.step():
            pass
        session.cursor.move_to(position)
        run = cls(lesson, session)
        run.resume(*where)
        return run

    def copies(self) -> Callable[[], LessonRun]:
        """Gives the run as it is now, as often as it is asked: each copy goes its own way."""
        (scenario, position), where = self.kept(), (self.index, {**self.predicted}, {**self.met}, {**self.found})
        assert scenario is not None
        return partial(self.again, self.lesson, scenario, position, *where, self.begin)

    # ------------------------------------------------------------------------------------------------- where we are

    @property
    def step(self) -> Step | None:
        """The step to do now, None when the lesson is finished."""
        return self.lesson.steps[self.index] if self.index < len(self.lesson.steps) else None

    @property
    def finished(self) -> bool:
        return self.step is None

    @property
    def place(self) -> tuple[int, int]:
        """(number of the step from 1, number of steps)."""
        total = len(self.lesson.steps)
        return min(self.index + 1, total), total

    @property
    def at(self) -> tuple[int, Part, HostModel | None]:
        """Where the lesson stands; whoever gets on with it changes this."""
        return self.index, self.part, self.wants_model

    @property
    def question(self) -> Question | None:
        """What is asked now; the world stands still until it is answered."""
        if self.step is None or self.left or self.wants_model is not None:
            return None
        return {Part.PREDICT: self.step.predict, Part.SAW: self.step.saw}.get(self.part)

    @property
    def held(self) -> bool:
        """Whether the world must stand still."""
        return not self.left and not self.finished and (self.part is not Part.TASK or self.wants_model is not None)

    @property
    def at_gate(self) -> bool:
        """Whether the cursor stands where the world is held, not before it."""
        return self.session.cursor.position >= self._gate

    @property
    def wants_model(self) -> HostModel | None:
        """The host model the step plays in (else the step before, else the scenario), if the session runs another."""
        if self.step is None or self.left or not isinstance(self.session, Simulation):
            return None
        named = [step.host_model for step in self.lesson.steps[: self.index + 1] if step.host_model is not None]
        model = named[-1] if named else self.lesson.scenario.host_model
        return model if self.session.scenario.host_model is not model else None

    @property
    def spoiled(self) -> bool:
        """Whether the task cannot be done any more on this course of events."""
        return self._watch is not None and self._watch.spoiled_at is not None

    @property
    def missed(self) -> str:
        """What to tell about a near miss; empty if there was none."""
        if self._watch is None or self._watch.missed is None or self.part is not Part.TASK:
            return ""
        text, found = words_of_miss(self._watch.missed, self.found)
        return with_figures(text, found, self._start)

    @property
    def hides_cause(self) -> bool:
        """Whether the learner is still to find out by himself what has happened."""
        asked = next((i for i, step in enumerate(self.lesson.steps) if step.saw and step.saw.of == "cause"), -1)
        return not self.left and (self.index, self.part is Part.WHY) < (asked, True)

    @property
    def tasks(self) -> tuple[tuple[str, bool], ...]:
        """The parts of the present task in their order, each with whether it is done."""
        if self.step is None:
            return ()
        ticks = self._watch.ticks(self.session) if self._watch is not None else (False,) * len(self.step.check)
        parts = [(check.task, tick) for check, tick in zip(self.step.check, ticks, strict=True) if check.task]
        return (*parts, (self.step.task, False))

    @property
    def counted(self) -> list[Event]:
        """The events that gave the parts of the task their ticks."""
        return self._watch.counted if self._watch is not None else []

    @property
    def verdict(self) -> bool | None:
        """Whether the prediction of this step was right; None if there was none."""
        question = self.step.predict if self.step is not None else None
        if question is None or self.index not in self.predicted:
            return None
        return question.judge(self.predicted[self.index], self.found)

    @property
    def why(self) -> str:
        """The explanation of this step: of the choice taken, then of what happened."""
        step = self.step
        if step is None:
            return ""
        because = ""
        if step.predict is not None and self.index in self.predicted:
            taken, right = self.predicted[self.index], step.predict.right(self.found)
            said = f"You said “{step.predict.told(taken)}”."
            if step.saw is not None:  # that was answered last, and only a right answer leads here
                said = f"Right. Earlier: “{step.predict.question}” {said}"
            if right is not None and step.predict.span:
                said = f"{said} It took {step.predict.told(right)}."
            because = f"{said} {step.predict.because_of(taken).strip()}".strip()
            if right is not None and not step.predict.span and not self.verdict:
                because = f"{because} The right answer: “{step.predict.told(right)}”."
        return "\n\n".join(text.strip() for text in (because, step.why) if text)

    def told(self, text: str) -> str:
        """A text of the lesson with the figures of this run."""
        if self.lesson.variant is not None:
            text = self.lesson.variant.told(text, self._timeline)
        return with_figures(text, self.found, self._start)

    # --------------------------------------------------------------------------------------------- what happens now

    def update(self) -> list[Step]:
        """Look at what the learner has seen since the last call; returns the steps whose tasks became done.

        While the world is held the cursor cannot be beyond the event that completed the task: it is moved back there;
        and while the lesson asks what comes next it does not move at all.
        """
        self._look()
        session = self.session
        if not self.left:
            self._furthest = max(self._furthest, (session.cursor.position, session.cursor_time_ns))
        if self.held and session.cursor.position > self._gate:
            session.cursor.move_to(self._gate)
        if self.held and self.part is Part.PREDICT:
            if self._asked_at is None:
                self._asked_at = (session.cursor.position, session.cursor_time_ns)
            elif self._asked_at != (session.cursor.position, session.cursor_time_ns):
                session.stand_at(*self._asked_at)
        done, self._fresh = self._fresh, []
        return done

    def come_to_present(self) -> None:
        """Go where a deed takes place: to the furthest moment that was seen, for who went back did so to look.

        Only when the task cannot be done any more may its past be changed, and nothing before the task.
        """
        if self.left or self.part is not Part.TASK or self.finished:
            return
        here = (self.session.cursor.position, self.session.cursor_time_ns)
        if self.spoiled:
            self._come_to(self._anchor)
        elif here < self._furthest:
            self.session.stand_at(*self._furthest)

    def answer(self, number: int) -> None:
        """Answer the question: by the index of a choice, or with a time in nanoseconds.

        Events are put in order one by one, and one that is named again is taken back.
        Who saw something else than there was is asked to look again. Raises ValueError if that is no answer, or if
        nothing is asked.
        """
        question = self.question
        if question is None:
            raise ValueError("nothing is asked at the moment")
        answer: Answer = int(number)
        if question.is_order and 0 <= number < len(question.choices):
            on_from_last = (*self._last_put[1:], number)  # one letter too early must not spoil the right ones behind it
            if not self.put and question.fits(on_from_last) and question.judge(on_from_last, self.found):
                self.put = on_from_last
            else:
                others = tuple(index for index in self.put if index != number)
                self.put = (*self.put, number) if others == self.put else others  # what is put already is taken back
            self._last_put = ()
            if len(self.put) < len(question.choices):
                return
            answer = self.put
        if not question.fits(answer):
            raise ValueError("that is no answer to what is asked")
        if self.part is Part.PREDICT:
            self.predicted[self.index] = answer
        else:
            self.put, self._last_put = (), self.put
            self.look_again = "" if question.judge(answer, self.found) else question.because_of(answer)
            if self.look_again:
                return
        self._next_part()

    def go_on(self) -> None:
        """The explanation is read: the next step. Raises ValueError if nothing is being explained."""
        if self.part is not Part.WHY:
            raise ValueError("nothing is being explained at the moment")
        self._next_part()

    def hint(self) -> bool:
        """Give one hint more; False if the last one has said already that nothing is left but to be shown."""
        if self.hints_shown == len(self._hints):
            return False
        self.hints_shown += 1
        return bool(self._hints[self.hints_shown - 1]) or self.hint()

    @property
    def hints(self) -> tuple[str, ...]:
        """The hints given for this step, the most telling last."""
        return tuple(filter(None, self._hints[: self.hints_shown]))

    @property
    def _hints(self) -> tuple[str, ...]:
        """Without the sentences that tell how to do what the learner has done already; some say nothing else."""
        if self.step is None:
            return ()
        done = {f"{{fault:{action}}}" for action in self._deeds()}
        done |= {"{key:write}"} if "{fault:write}" in done else set()
        sentences = ([*re.split(r"(?<=[.!?]) +", hint)] for hint in self.step.hints)
        left = (" ".join(one for one in some if not any(deed in one for deed in done)) for some in sentences)
        return (*left, LAST_HINT)

    def _deeds(self) -> set[str]:
        """The actions of the solution that were done for this task, on the same node."""
        if not isinstance(self.session, Simulation) or self.missed or self.step is None:
            return set()
        done = [deed.intervention for deed in self.session.world.done if deed.intervention.after_event >= self._anchor]
        told = {(type(deed), getattr(deed, "node", 0)) for deed in done if not deed.story}
        wanted = (act for act in self.step.solution if isinstance(act, Intervention))
        return {str(act.__struct_config__.tag) for act in wanted if (type(act), getattr(act, "node", 0)) in told}

    # ------------------------------------------------------------------------------------------------ other sessions

    def switch(self) -> Simulation:
        """Start the same cluster with the same interventions in the host model the step wants; returns the session.

        The cursor stands where the lesson began, before anything was done. Raises RuntimeError if no switch is wanted.
        """
        model, session = self.wants_model, self.session
        if model is None or not isinstance(session, Simulation):
            raise RuntimeError("this step plays in the model that runs already")
        other = session.with_host_model(model)
        first_ns = min((int(action.at) for action in other.scenario.interventions), default=int(self.lesson.start))
        other.advance(max(0, min(int(self.lesson.start), first_ns - MS)))
        self.attach(other)
        return other

    def attach(self, session: Session) -> None:
        """Go on with another session; what happened in it up to its cursor does not count for the present step."""
        self.session = session
        if isinstance(session, Simulation):
            session.gate = self._is_held
            session.begin = lambda: -1 if self.left or self.finished else self._anchor
        self._timeline = session.timeline
        self._furthest = (session.cursor.position, session.cursor_time_ns)
        self.met = {}
        self.begin = session.cursor.position
        self._enter()

    def leave(self) -> None:
        """Free play: nothing counts and nothing is held back until ``come_back``."""
        session = self.session
        if isinstance(session, Simulation) and not self.left:
            self._place = self._here(session)
        self.left = True

    def come_back(self) -> None:
        """The lesson goes on with the cluster as it was left; what was played freely stays as a branch of its own."""
        place, self._place, session = self._place, None, self.session
        if place is not None and isinstance(session, Simulation) and place.branch in session.family.branches:
            session.switch(place.branch)
            if len(session.timeline) > place.events:
                session.cursor.move_to(place.events - 1)
                finish(session.branching_off("the lesson"))
            session.stand_at(place.position, place.time_ns)
        self.left = False
        self.update()

    @staticmethod
    def _here(session: Simulation) -> _Place:
        return _Place(session.family.current, session.cursor.position, session.cursor_time_ns, len(session.timeline))

    def kept(self) -> tuple[Scenario | None, int]:
        """The lesson's own run as a scenario, and the position in it; free play does not belong to it."""
        if not isinstance(self.session, Simulation):
            return None, self.session.cursor.position
        place = self._place if self._place is not None else self._here(self.session)
        return place.branch.world.scenario_until(place.events - 1), place.position

    def resume(
        self, index: int, predicted: dict[int, Answer], met: dict[int, int], found: dict[str, Event], begin: int
    ) -> None:
        """Take up a lesson where it was left, on the same course of events."""
        self.found = dict(found)
        self.index = max(0, min(index, len(self.lesson.steps)))
        self.predicted, self.met, self.begin = dict(predicted), dict(met), begin
        self._enter()

    # ------------------------------------------------------------------------------------------------------- inside

    @property
    def _start(self) -> Event | None:
        return self._timeline[0] if len(self._timeline) else None

    @property
    def _anchor(self) -> int:
        """The event after which things count for the present task."""
        return max((event for index, event in self.met.items() if index < self.index), default=self.begin)

    def _is_held(self) -> bool:
        """Asked by the session before every event: while a task is being done that must cost next to nothing."""
        watch, event = self._watch, self.session.cursor.event
        if watch is not None and event is not None and not watch.heeds(event, self.session):
            return False
        self._look()
        spoiled_at = self._watch.spoiled_at if self._watch is not None and not self.left else None
        return (self.held and self.at_gate) or (spoiled_at is not None and self.session.cursor.position >= spoiled_at)

    def _look(self) -> None:
        if self.left:
            return
        self._follow_timeline()
        while self._watch is not None and self._watch.look(self.session):
            assert self.step is not None
            self.met[self.index] = self._gate = self._watch.last
            self.found |= self._watch.found
            self._fresh.append(self.step)
            self._next_part()

    def _enter(self, after: Part | None = None) -> None:
        """Stand at the first part of the present step that is still to do, after the one given."""
        step = self.step
        self.look_again, self.put = "", ()
        self._watch = self._asked_at = None
        if step is None:
            return
        is_there = {
            Part.PREDICT: step.predict is not None and self.index not in self.predicted,
            Part.TASK: bool(step.task) and self.index not in self.met,
            Part.SAW: step.saw is not None and step.saw.right(self.found) is not None,
            Part.WHY: bool(self.why),
        }
        parts = list(Part)
        ahead = parts[parts.index(after) + 1 :] if after is not None else parts
        part = next((part for part in ahead if is_there[part]), None)
        if part is None:
            self.index += 1
            self.hints_shown = 0
            self._enter()
            self._come_to(self._gate)  # who went back to look is back when it goes on
            return
        self.part = part
        self._gate = self.met.get(self.index, self._anchor)
        if part is Part.TASK and self.wants_model is None:
            self._do_meanwhile(step)
            self._watch = TaskWatch(step, self.session, self._anchor)

    def _come_to(self, event: int) -> None:
        """Stand at an event if the cursor is before it."""
        if self.session.cursor.position < event:
            self.session.stand_at(event, 0)

    def _do_meanwhile(self, step: Step) -> None:
        """What other people do when this task begins, unless they have done it on this course of events."""
        session = self.session
        if not step.meanwhile or not isinstance(session, Simulation):
            return
        done = [done.intervention for done in session.world.done if done.intervention.after_event >= self._anchor]
        plain = [msgspec.structs.replace(deed.loosened(), at=Duration(0)) for deed in done]
        for deed in step.meanwhile:
            if deed not in plain:
                session.intervene(deed)

    def _next_part(self) -> None:
        self._enter(self.part)

    def _follow_timeline(self) -> None:
        """Another past was made, by an undo or a change: judge afresh whatever was done after the two part."""
        new, old = self.session.timeline, self._timeline
        if new is old:
            return
        if self.wants_model is not None:
            return  # another cluster altogether; the lesson asks for its own
        pairs = zip(old, new, strict=False)
        common = sum(1 for _ in takewhile(lambda pair: pair[0] is pair[1] or pair[0] == pair[1], pairs))
        self._timeline = new
        self._furthest = (self.session.cursor.position, self.session.cursor_time_ns)
        gone = [index for index, event in self.met.items() if event >= common]
        self.met = {index: event for index, event in self.met.items() if event < common}
        self.begin = min(self.begin, common - 1)
        if gone:
            self.index = min(gone)
            self.hints_shown = 0
        if gone or self.part is Part.TASK:
            self._enter()
        self._gate = min(self._gate, common - 1)
