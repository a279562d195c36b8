"""Input of the answers that aren't a single choice: a typed duration, and an order of events."""

from __future__ import annotations

import re
from collections.abc import Mapping

from totemviz.events.events import Event
from totemviz.lessons.quiz import Question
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
_UNIT_WORDS = (
    (3600 * SECOND, "h hr hrs hour hours"),
    (60 * SECOND, "m min mins minute minutes"),
    (SECOND, "s sec secs second seconds"),
    (MS, "ms msec millisecond milliseconds"),
    (US, "us µs microsecond microseconds"),
)
_FILLER_WORDS = {"a", "about", "an", "and", "around", "ca", "of", "perhaps"}


def parse_typed_duration(text: str) -> int:
    """Parse an informal duration, such as `20ms` or `half a minute`, and return nanoseconds.

    A number without a unit means seconds.

    Raises:
        ValueError: The text isn't a duration.
    """
    units = {word: unit_ns for unit_ns, words in _UNIT_WORDS for word in words.split()}
    words = re.findall(r"\d+(?:[.,]\d+)?|[^\W\d]+|[^\w\s.]", text.lower())
    words = [word for word in words if word not in _FILLER_WORDS]
    if not words:
        raise ValueError("Type a duration, such as 5 s or 20 ms.")
    total_ns = 0.0
    unit_ns = SECOND
    numbers: list[float] = []
    for word in words:
        if word in units:
            unit_ns = units[word]
            total_ns += sum(numbers or [1]) * unit_ns
            numbers = []
        elif word in _NUMBER_WORDS:
            numbers.append(_NUMBER_WORDS[word])
        elif word[0].isdigit():
            numbers.append(float(word.replace(",", ".")))
        else:
            raise ValueError(f"“{text.strip()}” isn't a duration. Type a value such as 5 s or 20 ms.")
    # A fraction at the end, as in "a minute and a half", belongs to the unit before it.
    last_unit_ns = unit_ns if words[-1] in ("half", "quarter") else SECOND
    return round(total_ns + sum(numbers) * last_unit_ns)


class OrderPicker:
    """The answer to an ordering question, which the learner enters one choice at a time.

    Attributes:
        picked: The indexes of the choices that the learner has picked so far, earliest event first.
    """

    def __init__(self) -> None:
        self.picked: tuple[int, ...] = ()
        self._last_answer: tuple[int, ...] = ()

    def pick(self, question: Question, index: int, named_events: Mapping[str, Event]) -> None:
        """Append a choice to the order, or remove it if it was already picked."""
        # After one stray keypress, the correct order ends with the first pick of the next attempt. Accept it.
        without_stray = (*self._last_answer[1:], index)
        self._last_answer = ()
        continues_last_answer = not self.picked and question.is_valid_answer(without_stray)
        if continues_last_answer and question.grade(without_stray, named_events):
            self.picked = without_stray
        elif index in self.picked:
            self.picked = tuple(other for other in self.picked if other != index)
        else:
            self.picked = (*self.picked, index)

    def begin_next_attempt(self) -> None:
        """Clear the order after it has been graded."""
        self._last_answer = self.picked
        self.picked = ()
