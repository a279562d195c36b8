"""Question types for lessons, and the grading of answers.

A question asks the learner to pick a choice, pick a node, put events in order, or type a duration. The last two types
are graded against the learner's own run, so their answers always match the simulation. They name task checks, which
are the requirements of a step's task, and use the events that met those checks.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from math import ceil
from random import Random

import msgspec

from totemviz.activities.event_patterns import LessonFieldError
from totemviz.activities.lessons.outage_variants import AnswerTopic, LessonVariant
from totemviz.events.events import Event
from totemviz.formatting import format_duration

CHOICE_KEYS = "abcdef"
"""The letters that label the choices of a question. This also limits the number of choices."""

DURATION_TOLERANCE = 0.25
"""Maximum relative error of a typed duration that still counts as correct."""

type QuizAnswer = int | tuple[int, ...]
"""A choice index, a tuple of choice indexes in the order given, or a duration in nanoseconds."""


class QuizChoice(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """One choice of a question.

    Attributes:
        text: The label of the choice.
        because: The feedback for a learner who picks this choice.
        right: Whether the choice is correct.
        event: In a question that asks for the order of events, the name of the task check whose event this choice
            represents. Otherwise, "".
    """

    text: str
    because: str = ""
    right: bool = False
    event: str = ""


class Question(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A question in a lesson. The simulation is paused until the learner answers.

    Attributes:
        question: The text of the question.
        choices: The choices. Empty if the learner types a duration.
        of: "cause" or "fix" if the choices are the causes or fixes of the lesson's variants (its alternative outages),
            or "" for fixed choices.
        span: For a duration question, the names of two task checks, such as "stall,loss". The learner types the time
            between the events that met them. Otherwise, "".
        about: For a prediction, the name of the check whose event answers it. The task must stop on that event.
        because: The feedback for an ordering or duration question.
    """

    question: str
    choices: tuple[QuizChoice, ...] = ()
    of: AnswerTopic = ""
    span: str = ""
    about: str = ""
    because: str = ""

    @property
    def check_names(self) -> tuple[str, ...]:
        """The names of the task checks whose events determine the answer to a duration or ordering question.

        The tuple is empty for a multiple-choice question.
        """
        names = self.span.split(",") if self.span else [choice.event for choice in self.choices if choice.event]
        return tuple(name.strip() for name in names)

    @property
    def is_multiple_choice(self) -> bool:
        """Whether the learner must pick one choice. If so, the correct answer doesn't depend on the run."""
        return not self.check_names

    @property
    def is_duration(self) -> bool:
        """Whether the learner must type a duration."""
        return bool(self.span)

    @property
    def is_ordering(self) -> bool:
        """Whether the learner must put the choices in chronological order."""
        return not self.is_multiple_choice and not self.is_duration

    @property
    def is_asked(self) -> bool:
        """Whether the learner has to answer. If there is only one choice, the explanation states that choice."""
        return len(self.choices) != 1

    @property
    def has_node_choices(self) -> bool:
        """Whether there are choices and each is a single character, which lessons use for node letters such as "A"."""
        return bool(self.choices) and all(len(choice.text) == 1 for choice in self.choices)

    def get_correct_answer(self, named_events: Mapping[str, Event]) -> QuizAnswer | None:
        """Return the correct answer, or None if it depends on an event that hasn't occurred yet.

        The answer is the index of the first correct choice, a tuple of choice indexes in chronological order, or a
        duration in nanoseconds, depending on the type of question. `named_events` maps the name of each task check that
        has been met to its event. Multiple-choice questions ignore it.
        """
        if self.is_multiple_choice:
            return next((index for index, choice in enumerate(self.choices) if choice.right), None)
        events = [named_events[name] for name in self.check_names if name in named_events]
        if len(events) < len(self.check_names):
            return None
        if self.is_duration:
            return abs(events[-1].time_ns - events[0].time_ns)
        return tuple(sorted(range(len(events)), key=lambda index: events[index].id))

    def grade(self, answer: QuizAnswer, named_events: Mapping[str, Event]) -> bool | None:
        """Return whether an answer is correct, or None if it depends on an event that hasn't occurred yet.

        Args:
            answer: A choice index, a tuple of choice indexes for an ordering question, or a duration in nanoseconds. A
                duration is correct if its relative error is at most `DURATION_TOLERANCE`.
            named_events: The event that met each named check, by check name.
        """
        if isinstance(answer, int) and not self.is_duration:
            return self.choices[answer].right
        correct = self.get_correct_answer(named_events)
        if correct is None:
            return None
        if isinstance(answer, int) and isinstance(correct, int):  # Both are durations.
            return abs(answer - correct) <= DURATION_TOLERANCE * correct
        return answer == correct

    def get_feedback(self, answer: QuizAnswer) -> str:
        """Return the text that explains an answer to the learner, or "" if the lesson has none.

        For multiple choice, `answer` is a choice index, and the result is the `because` text of that choice. For a
        duration or ordering question, the result is the question's own `because` text.
        """
        if self.is_multiple_choice and isinstance(answer, int):
            return self.choices[answer].because
        return self.because

    def format_answer(self, answer: QuizAnswer) -> str:
        """Return an answer as text: a choice's label, labels joined by arrows, or a duration.

        `answer` is a choice index, a tuple of choice indexes, or nanoseconds, depending on the type of question.
        """
        if isinstance(answer, tuple):
            return " → ".join(self.choices[index].text.rstrip(".") for index in answer)
        return format_duration(answer) if self.is_duration else self.choices[answer].text.rstrip(".")

    def is_valid_answer(self, answer: QuizAnswer) -> bool:
        """Return whether an answer has the right type and range for this question, even if it is wrong.

        Multiple choice needs a choice index, starting at 0. An ordering question needs a tuple with each choice index
        once. A duration question needs a nonnegative number of nanoseconds.
        """
        if isinstance(answer, tuple):
            return self.is_ordering and sorted(answer) == list(range(len(self.choices)))
        if self.is_ordering:
            return False
        return answer >= 0 if self.is_duration else 0 <= answer < len(self.choices)

    def for_variant(self, variant: LessonVariant, distractors: Sequence[LessonVariant]) -> Question:
        """Return a copy whose choices are the answers of `variant` (correct) and `distractors` (wrong).

        A variant is one of the outages that a lesson can present. The attribute `of` selects whether the choices are
        the variants' causes or their fixes. If `of` is empty, the question is returned unchanged. If the variant
        has `asks_fix` set to false, the question about the fix has only the correct choice.
        """
        if not self.of:
            return self
        if self.of == "fix" and not variant.asks_fix:
            distractors = ()
        right = QuizChoice(variant.get_answer(self.of).text, right=True)
        other_answers = (other.get_answer(self.of) for other in distractors)
        feedback_by_text = {answer.text: answer.unless for answer in other_answers if answer.text != right.text}
        clue = variant.clue if self.of == "cause" else ""
        wrong = (QuizChoice(text, f"{feedback} {clue}".strip()) for text, feedback in feedback_by_text.items())
        return msgspec.structs.replace(self, choices=(right, *wrong))

    def with_shuffled_choices(self, rng: Random, correct_index: int) -> Question:
        """Return a copy with shuffled choices. If all choices are node letters, they are sorted instead.

        Args:
            rng: The source of the new order.
            correct_index: The index at which to put the correct choice, modulo the number of choices.
        """
        # Sort first, so that the result doesn't depend on the previous order.
        choices = sorted(self.choices, key=lambda choice: choice.text)
        if self.has_node_choices:
            return msgspec.structs.replace(self, choices=tuple(choices))
        rng.shuffle(choices)
        return msgspec.structs.replace(self, choices=tuple(choices)).with_correct_choice_at(correct_index)

    def with_correct_choice_at(self, index: int) -> Question:
        """Return a copy whose first correct choice, if any, has moved to `index`, modulo the number of choices."""
        choices = list(self.choices)
        if right := next((choice for choice in choices if choice.right), None):
            choices.remove(right)
            choices.insert(index % len(self.choices), right)
        return msgspec.structs.replace(self, choices=tuple(choices))


def spread_correct_choices(questions: Sequence[Question | None]) -> Iterator[Question | None]:
    """Yield the questions of a lesson, changed so that no letter is correct in more than half of them, rounded up.

    Only questions with shuffled choices and one answer to pick count. Within the limit, the positions stay random.
    """

    def is_counted(question: Question) -> bool:
        return question.is_multiple_choice and len(question.choices) > 1 and not question.has_node_choices

    limit = ceil(sum(map(is_counted, filter(None, questions))) / 2)
    counts: Counter[int] = Counter()
    for question in questions:
        if question is None or not is_counted(question):
            yield question
            continue
        index = [choice.right for choice in question.choices].index(True)
        if counts[index] == limit:
            index = (index + 1) % len(question.choices)
        counts[index] += 1
        yield question.with_correct_choice_at(index)


def validate_question(question: Question, is_observation: bool) -> None:
    """Raise `LessonFieldError` if a question can't be answered or lacks required feedback.

    `is_observation` is true for a question that is asked after the step's task, and false for a prediction, which is
    asked before it.
    """
    choices = question.choices
    if question.is_duration and choices:
        raise LessonFieldError(("span",), "A question can't have both span and choices. Remove one of them.")
    if not question.is_duration and not 2 <= len(choices) <= len(CHOICE_KEYS):
        raise LessonFieldError(
            ("choices",),
            f"A question needs a span key or 2 to {len(CHOICE_KEYS)} choices, but this one has {len(choices)}.",
        )
    needs_own_feedback = is_observation and not question.is_multiple_choice
    if needs_own_feedback and not question.because:
        raise LessonFieldError((), "Wrong answers have no feedback. Add a because key that says where to look.")
    if question.is_ordering and any(not choice.event or choice.right for choice in choices):
        raise LessonFieldError(
            ("choices",), "In an ordering question, every choice needs an event, and no choice can be marked as right."
        )
    if question.is_multiple_choice:
        _validate_multiple_choice(question, is_observation)


def _validate_multiple_choice(question: Question, is_observation: bool) -> None:
    choices = question.choices
    if not any(choice.right for choice in choices):
        raise LessonFieldError(("choices", "0"), "No choice is correct. Mark at least one with right = true.")
    for number, choice in enumerate(choices):
        if not choice.because and not choice.right:
            advice = "where to look again" if is_observation else "why it is wrong"
            raise LessonFieldError(
                ("choices", str(number)), f"This choice has no feedback. Add a because key that says {advice}."
            )
