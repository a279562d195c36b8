"""Input handling for duration questions and ordering questions."""

import re
from collections.abc import Mapping

from totemviz.activities.lessons.quiz import Question
from totemviz.events.events import Event
from totemviz.units import MS, SECOND, US

_NUMBER_WORDS = {
    "quarter": 0.25,
    "half": 0.5,
    "one": 1,
    "two": 2,
    "three": 3,
    "four": 4,
    "five": 5,
    "six": 6,
    "seven": 7,
    "eight": 8,
    "nine": 9,
    "ten": 10,
    "twenty": 20,
    "thirty": 30,
    "forty": 40,
    "fifty": 50,
    "sixty": 60,
}
_NS_BY_UNIT = {
    **dict.fromkeys(("h", "hr", "hrs", "hour", "hours"), 3600 * SECOND),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes"), 60 * SECOND),
    **dict.fromkeys(("s", "sec", "secs", "second", "seconds"), SECOND),
    **dict.fromkeys(("ms", "msec", "millisecond", "milliseconds"), MS),
    **dict.fromkeys(("us", "µs", "microsecond", "microseconds"), US),
}
_WORD = re.compile(r"\d+(?:[.,]\d+)?|[^\W\d]+|[^\w\s.]")
"""Matches a number, a run of letters, or a punctuation mark other than a period."""
_FILLER_WORDS = {"a", "about", "an", "and", "around", "ca", "of", "perhaps"}


def parse_typed_duration(text: str) -> int:
    """Parse an informal duration, such as `20ms` or `half a minute`, and return it in nanoseconds.

    A number without a unit means seconds.

    Raises:
        ValueError: The text isn't a duration.
    """
    words = [word for word in _WORD.findall(text.lower()) if word not in _FILLER_WORDS]
    if not words:
        raise ValueError("Type a duration, such as 5 s or 20 ms.")
    total_ns = 0.0
    unit_ns = SECOND
    pending_numbers: list[float] = []
    for word in words:
        if word in _NS_BY_UNIT:
            unit_ns = _NS_BY_UNIT[word]
            amount = sum(pending_numbers) if pending_numbers else 1  # "A minute" has no number.
            total_ns += amount * unit_ns
            pending_numbers = []
        elif word in _NUMBER_WORDS:
            pending_numbers.append(_NUMBER_WORDS[word])
        elif word[0].isdigit():
            pending_numbers.append(float(word.replace(",", ".")))
        else:
            raise ValueError(f"“{text.strip()}” isn't a duration. Type a value such as 5 s or 20 ms.")
    # A fraction at the end, as in "a minute and a half", belongs to the unit before it.
    last_unit_ns = unit_ns if words[-1] in ("half", "quarter") else SECOND
    return round(total_ns + sum(pending_numbers) * last_unit_ns)


class OrderPicker:
    """The answer to an ordering question, which the learner enters one choice at a time.

    Attributes:
        picked: The indexes of the choices that the learner has picked so far, earliest event first.
    """

    def __init__(self) -> None:
        self.picked: tuple[int, ...] = ()
        self._previous_attempt: tuple[int, ...] = ()

    def pick(self, question: Question, index: int, named_events: Mapping[str, Event]) -> None:
        """Append a choice to the order, or remove it if it was already picked.

        `named_events` contains the events that determine the correct order (see `Question.grade`).
        """
        # An accidental first pick ends an attempt one pick too early, so the last pick of the intended order
        # arrives as the first pick of the next attempt. If the intended order is correct, accept it.
        intended_order = (*self._previous_attempt[1:], index)
        self._previous_attempt = ()
        continues_previous_attempt = not self.picked and question.is_valid_answer(intended_order)
        if continues_previous_attempt and question.grade(intended_order, named_events):
            self.picked = intended_order
        elif index in self.picked:
            self.picked = tuple(other for other in self.picked if other != index)
        else:
            self.picked = (*self.picked, index)

    def begin_next_attempt(self) -> None:
        """Clear the order after it has been graded."""
        self._previous_attempt = self.picked
        self.picked = ()
