"""The count of a file's damaged lines, by likely cause.

Every other line is either understood or irrelevant.
"""

from collections import Counter
from collections.abc import Iterator
from enum import Enum

from totemviz.fileio.input_streams import InputWarning
from totemviz.formatting import format_count
from totemviz.recording.logs.line_reader import JOURNALCTL_COMMAND


class Damage(Enum):
    """A reason why a line can't be read in full. The value is a pair of what was damaged and the likely cause."""

    CUT = "line", "The text is cut off, probably by a pager or a narrow window."
    RECORD = "record", "The export is cut off, or it has been edited."
    TIME = "line", "The timestamp is damaged or has an unknown format."
    BINARY_FIELD = "binary field", "The export is truncated, or it was saved as text, such as UTF-16."
    GARBLED = "line", "The text is garbled, probably by a crash or by a change of encoding."
    RUN_TOGETHER = "line", "Several messages share a line, probably because copying removed the line breaks."
    EXTRA_TEXT = "line", "A known message is followed by extra text, such as a note that someone added."
    HEADER = "line", "The text before the name of the daemon has an unknown format."
    AMBIGUOUS_BREAK = "line", "A line break is either inside a number or between two, so a number might be wrong."


class DamagedLines:
    """The damaged lines of one file."""

    def __init__(self) -> None:
        self._counts: Counter[Damage] = Counter()
        self._first_numbers: dict[Damage, int] = {}

    def add(self, damage: Damage, number: int) -> None:
        """Count the line with this line number."""
        self._counts[damage] += 1
        self._first_numbers[damage] = min(number, self._first_numbers.get(damage, number))

    def iter_warnings(self, file: str) -> Iterator[InputWarning]:
        """Yield a warning for each cause, with the number of lines and the first of them."""
        for damage, number in self._first_numbers.items():
            noun, cause = damage.value
            count = self._counts[damage]
            place = f"at line {number:,}" if count == 1 else f"starting at line {number:,}"
            problem = f"{format_count(count, noun)} couldn't be read in full, {place}."
            yield InputWarning(file, f"{problem} {cause} Export the log again: `{JOURNALCTL_COMMAND} > NODE.log`")
