"""Parsing and formatting of durations such as `50us`, `250ms`, `6s`, and `2min`, and parsing of times of day.

All durations are stored as integer nanoseconds. Sizes are in bytes.
"""

import re
from typing import Self

US = 1_000
MS = 1_000_000
SECOND = 1_000_000_000
MINUTE = 60 * SECOND
HOUR = 60 * MINUTE
DAY = 24 * HOUR

MIB = 1024 * 1024

UNITS_NS = {"ns": 1, "us": US, "µs": US, "ms": MS, "s": SECOND, "min": MINUTE, "m": MINUTE, "h": HOUR}
_DURATION_PATTERN = re.compile(
    r"(?P<number>\d+(?:\.\d+)?)\s*(?P<unit>ns|us|µs|ms|s|min|m|h)"
    r"((?<=s)ec(ond)?s?|(?<=min)utes?|(?<=h)ours?)?"  # The rest of a unit that is spelled out, as in `seconds`.
)


class Duration(int):
    """A number of nanoseconds that is parsed and printed with a unit, such as `250ms`.

    Create one with `Duration(nanoseconds)` or `Duration.parse("250ms")`. Arithmetic returns a plain `int`.
    """

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse a number followed by a unit, such as `250ms` or `1.5 seconds`.

        Raises:
            ValueError: The text isn't a duration. The message shows the expected format.
        """
        match = _DURATION_PATTERN.fullmatch(text.strip())
        if match is None:
            raise ValueError(f"{text[:60]!r} is not a duration. Use a number and a unit, such as 250ms, 6s, or 2min.")
        try:
            return cls(round(float(match["number"]) * UNITS_NS[match["unit"]]))
        except OverflowError:
            raise ValueError(f"{text[:20]}… is too long. Use a duration such as 6s or 2min.") from None

    def split(self) -> tuple[int, str]:
        """Return the duration as a whole number of the largest possible unit, such as `(250, "ms")`."""
        for unit in ("h", "min", "s", "ms", "us"):
            if self and self % UNITS_NS[unit] == 0:
                return int(self) // UNITS_NS[unit], unit
        return int(self), "ns"

    def __str__(self) -> str:
        count, unit = self.split()
        return f"{count}{unit}"

    __repr__ = __str__


TIME_OF_DAY_PATTERN = r"(?:[01]?\d|2[0-3]):[0-5]\d(?::[0-5]\d(?:\.\d+)?)?"
"""A regular expression for a time of day, such as `14:05` or `14:05:30.25`."""


def parse_time_of_day(text: str) -> int:
    """Convert a time of day, such as `14:05` or `14:05:30.25`, to nanoseconds since midnight.

    The text isn't validated, so match it against `TIME_OF_DAY_PATTERN` first.
    """
    hours, _, rest = text.partition(":")
    minutes, _, seconds = rest.partition(":")
    return int(hours) * HOUR + int(minutes) * MINUTE + round(float(seconds or 0) * SECOND)


class SignedDuration(Duration):
    """A duration that can be negative, such as a clock offset of `5min` (ahead) or `-70s` (behind)."""

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse a duration with an optional `+` or `-` sign, such as `-70s`.

        Raises:
            ValueError: The text isn't a duration. The message shows the expected format.
        """
        text = text.lstrip()
        if text.startswith("-"):
            return cls(-Duration.parse(text.removeprefix("-")))
        return cls(Duration.parse(text.removeprefix("+")))
