"""The questions of a lesson: what can be answered, and what is right.

A choice; a node to point at; events to put in order; a time to type. The last two are judged by the run that the
learner is in, so no lesson can be wrong about them.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from random import Random
from typing import TypeAlias

import msgspec

from totemviz.lessons.event_patterns import PatternError
from totemviz.lessons.variants import Of, Variant
from totemviz.narration.formatting import span
from totemviz.trace.events import Event
from totemviz.units import MS, SECOND, US

CHOICE_KEYS = "abcdef"
"""The letters choices are called by; a question has at most that many."""

TOLERANCE = 0.25
"""A time is right if it is off by no more than this share of what the run took."""

Answer: TypeAlias = int | tuple[int, ...]
"""The index of a choice; those of all choices in their order; or a time in nanoseconds."""


class Choice(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """One answer, and what is said to whoever chose it; or an event to be put in order."""

    text: str
    because: str = ""
    right: bool = False
    event: str = ""


class Question(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A question with its answers, or with a ``span`` between two checks to be typed. The world stands still."""

    question: str
    choices: tuple[Choice, ...] = ()
    of: Of = ""
    span: str = ""
    because: str = ""

    @property
    def events(self) -> tuple[str, ...]:
        """The names of the checks whose events say what is right; none if a choice does."""
        named = self.span.split(",") if self.span else [choice.event for choice in self.choices if choice.event]
        return tuple(name.strip() for name in named)

    @property
    def is_order(self) -> bool:
        """Whether its choices are events to be put in order."""
        return bool(self.events) and not self.span

    @property
    def names_nodes(self) -> bool:
        """Whether its choices are nodes, by their letters."""
        return bool(self.choices) and all(len(choice.text) == 1 for choice in self.choices)

    def right(self, found: Mapping[str, Event]) -> Answer | None:
        """The right answer; None as long as the run cannot tell. ``found``: events by the names of their checks."""
        if not self.events:
            return next((index for index, choice in enumerate(self.choices) if choice.right), None)
        events = [found[name] for name in self.events if name in found]
        if len(events) < len(self.events):
            return None
        if self.span:
            return abs(events[1].time_ns - events[0].time_ns)
        return tuple(sorted(range(len(events)), key=lambda index: events[index].id))

    def judge(self, answer: Answer, found: Mapping[str, Event]) -> bool | None:
        """Whether an answer is right; None as long as the run cannot tell."""
        right = self.right(found)
        if isinstance(answer, int) and not self.span:
            return self.choices[answer].right
        if isinstance(answer, int) and isinstance(right, int):
            return abs(answer - right) <= TOLERANCE * right
        return None if right is None else answer == right

    def because_of(self, answer: Answer) -> str:
        """What is said to whoever gave this answer."""
        return self.because if self.events or isinstance(answer, tuple) else self.choices[answer].because

    def told(self, answer: Answer) -> str:
        if isinstance(answer, tuple):
            return " → ".join(self.choices[index].text.rstrip(".") for index in answer)
        return span(answer) if self.span else self.choices[answer].text.rstrip(".")

    def short(self, answer: Answer) -> str:
        """An answer as it was typed: its letters, or a time."""
        if self.span:
            return self.told(answer)
        return " ".join(CHOICE_KEYS[index] for index in (answer if isinstance(answer, tuple) else (answer,)))

    def fits(self, answer: Answer) -> bool:
        if isinstance(answer, tuple) or self.is_order:
            return self.is_order and isinstance(answer, tuple) and sorted(answer) == [*range(len(self.choices))]
        return answer >= 0 if self.span else 0 <= answer < len(self.choices)

    def of_variant(self, variant: Variant, beside: Sequence[Variant]) -> Question:
        """The same with the answer of a variant, which is right, and those of others, if it is asked of them."""
        if not self.of:
            return self
        wrong = {answer.text: answer.unless for answer in (other.answer(self.of) for other in beside)}
        right = Choice(variant.answer(self.of).text, right=True)
        choices = (right, *(Choice(text, unless) for text, unless in wrong.items() if text != right.text))
        return msgspec.structs.replace(self, choices=choices)

    def shuffled(self, chance: Random, place: int) -> Question:
        """The same with its choices in another order, a right one at ``place`` (counted round); not nodes."""
        choices = sorted(self.choices, key=lambda choice: choice.text)  # whatever order they had before
        if not self.names_nodes:
            chance.shuffle(choices)
            right = next((choice for choice in choices if choice.right), None)
            if right is not None:
                choices.remove(right)
                choices.insert(place % (len(choices) + 1), right)
        return msgspec.structs.replace(self, choices=tuple(choices))


NUMBERS = {"quarter": 0.25, "half": 0.5, "one": 1, "two": 2, "three": 3, "four": 4, "five": 5, "six": 6, "seven": 7}
NUMBERS |= {"eight": 8, "nine": 9, "ten": 10, "twenty": 20, "thirty": 30, "forty": 40, "fifty": 50, "sixty": 60}
UNITS = (
    (3600 * SECOND, "h hr hrs hour hours"),
    (60 * SECOND, "m min mins minute minutes"),
    (SECOND, "s sec secs second seconds"),
    (MS, "ms msec millisecond milliseconds"),
    (US, "us µs microsecond microseconds"),
)
SMALL_WORDS = {"a", "about", "an", "and", "around", "ca", "of", "perhaps"}


def time_of(text: str) -> int:
    """A length of time (ns) as people type it: ``5`` (s), ``20ms``, ``half a minute``. Raises ValueError."""
    units = {word: unit_ns for unit_ns, words in UNITS for word in words.split()}
    total_ns, number = 0.0, 0.0
    words = re.findall(r"\d+(?:[.,]\d+)?|[^\W\d]+|[^\w\s.]", text.lower())
    for word in (word for word in words if word not in SMALL_WORDS):
        if word in units:
            total_ns, number = total_ns + (number or 1) * units[word], 0.0
        elif word in NUMBERS or word[0].isdigit():
            number += NUMBERS[word] if word in NUMBERS else float(word.replace(",", "."))
        else:
            raise ValueError(f"“{text.strip()}” is no time; type e.g. 5 s, 20 ms or half a minute")
    if not total_ns and not number:
        raise ValueError("type a time, e.g. 5 s, 20 ms or half a minute")
    return round(total_ns + number * SECOND)


def check_question(question: Question, is_saw: bool) -> None:
    """Raises PatternError if it cannot be answered, or has nothing to say to somebody; ``is_saw``: asked afterwards."""
    choices = question.choices
    if question.span and choices:
        raise PatternError(("span",), "a span is typed, not chosen; remove it or the choices")
    if not question.span and not 2 <= len(choices) <= len(CHOICE_KEYS):
        raise PatternError(("choices",), f"{len(choices)} choices; give 2 to {len(CHOICE_KEYS)}, or a span to be typed")
    if question.events and is_saw and not question.because:
        raise PatternError((), "who answers this wrong is told nothing; add a because: where to look again")
    if question.is_order and any(not choice.event or choice.right for choice in choices):
        raise PatternError(("choices",), "put in order are events: give each an event, and none right; the run says it")
    if question.events:
        return
    if not any(choice.right for choice in choices):
        raise PatternError(("choices", "0"), "no choice is right; mark at least one with right = true")
    for number, choice in enumerate(choices):
        if not choice.because and not (is_saw and choice.right):
            what = "where to look again" if is_saw else "why it is right or wrong"
            raise PatternError(("choices", str(number)), f"this choice has no because; say {what}")
