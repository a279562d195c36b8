"""Times as logs write them: with and without a year, in any language, as a count of seconds.

All times become nanoseconds of *local* wall time since 1970, as if the clock's zone were UTC: what a person reads in
the log is what is reckoned with. Stamps that name their zone are brought to the zone that was seen first, so a file
does not jump when summer time ends. Stamps without a year get the one that puts them nearest before ``latest``;
those that count from the machine's start are taken as they are.
"""

from __future__ import annotations

import re
import tomllib
from datetime import UTC, datetime, timedelta
from pathlib import Path

from totemviz.units import SECOND

NO_TIME = -1
"""The line has no time, or one that is no time."""

_ZONE = r"(?:Z|[+-]\d\d:?\d\d)"
STAMP = (
    rf"(?P<iso>\d{{4}}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:[.,]\d+)?(?: ?{_ZONE})?)"
    r"|(?P<full>[^\W\d_]{2,4}\.? \d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d+)? [A-Z0-9+-]{2,6})"
    r"|(?P<month>(?:[^\W\d_]+\.?|\d{1,2}[月월]|Thg \d{1,2})\s{1,2}\d{1,2}\.?(?: (?:19|20)\d\d)?"
    r" \d\d:\d\d:\d\d(?:[.,]\d+)?)"
    r"|(?P<day>\d{1,2}\.? [^\W\d_]+\.?(?: (?:19|20)\d\d)? \d\d:\d\d:\d\d(?:[.,]\d+)?)"
    r"|(?P<ctime>[^\W\d_]{2,4}\.? [^\W\d_]+\.? {1,2}\d{1,2} \d\d:\d\d:\d\d (?:19|20)\d\d)"
    r"|(?P<epoch>\d{9,10}\.\d{3,9})"
    r"|(?P<boot>\[ *\d+\.\d+(?: *<[^>]*>)?\])"
    r"|(?P<clock>\d\d:\d\d:\d\d(?:[.,]\d+)?)"
)
"""Every kind of stamp, as an alternative with its name."""

_MONTHS = tomllib.loads(Path(__file__).with_name("months.toml").read_text(encoding="utf-8"))["names"]
MONTHS = {name: number for number, names in enumerate(_MONTHS, 1) for name in names.split()}
"""Where two languages disagree the commoner one on servers counts."""

_PARTS = re.compile(r"(\d\d):(\d\d):(\d\d)(?:[.,](\d+))?")
_NUMBERS = re.compile(r"\d+")
_NAME = re.compile(r"[^\W\d_]+")
_DAY_NS = 86400 * SECOND
_EPOCH, _MICROSECOND = datetime(1970, 1, 1, tzinfo=UTC), timedelta(microseconds=1)
_BACK_AN_HOUR_NS = 3600 * SECOND
_AUTUMN = (10, 11, 3, 4)
"""Months in which clocks are set back, in the north and in the south."""


class Clock:
    """Reads the stamps of one file. ``latest``: no line is from later than this (UTC seconds, 0: unknown)."""

    def __init__(self, latest_s: float = 0.0) -> None:
        self._latest = datetime.fromtimestamp(latest_s, UTC) + timedelta(days=1) if latest_s > 0 else None
        self._zone: timedelta | None = None
        self._days: dict[str, int] = {}
        self._last = "", NO_TIME
        self._last_clock_ns = 0

    def read(self, kind: str, stamp: str) -> int:
        """Nanoseconds, or ``NO_TIME`` for a stamp that is none."""
        if stamp != self._last[0]:
            try:
                self._last = stamp, getattr(self, f"_{kind}")(stamp)
            except (ValueError, OverflowError, LookupError):
                self._last = stamp, NO_TIME
        return self._last[1]

    def _iso(self, stamp: str) -> int:
        when = _parsed(stamp)
        ahead = when.utcoffset()
        if ahead is not None:
            self._zone = ahead if self._zone is None else self._zone
            when += self._zone - ahead
        return (when.replace(tzinfo=UTC) - _EPOCH) // _MICROSECOND * 1000

    def _full(self, stamp: str) -> int:
        return self._iso(stamp.split(" ", 1)[1].rsplit(" ", 1)[0])

    def _month(self, stamp: str) -> int:
        match = _PARTS.search(stamp)
        if match is None:
            return NO_TIME
        day = stamp[: match.start()]
        base = self._days.get(day)
        if base is None:
            base = self._days[day] = self._day_ns(day)
        return base + _of_day(match)

    _day = _month

    def _ctime(self, stamp: str) -> int:
        """``Mon Dec  8 06:14:52 2025``, as ``dmesg -T`` has it."""
        _, month, day, clock, year = stamp.split()
        return self._month(f"{month} {day} {year} {clock}")

    def _day_ns(self, text: str) -> int:
        """Start of a day like ``Oct 14``, ``14. Okt``, ``5月 17`` or ``Oct 14 2026``."""
        numbers = [int(number) for number in _NUMBERS.findall(text)]
        years = [number for number in numbers if number > 31]
        numbers = [number for number in numbers if number <= 31]
        if len(numbers) == 2:
            month, day = numbers
        else:
            name = _NAME.search(text)
            month, day = MONTHS[name.group().lower() if name is not None else ""], numbers[0]
        year = years[0] if years else self._year(month, day)
        return int(datetime(year, month, day, tzinfo=UTC).timestamp()) * SECOND

    def _year(self, month: int, day: int) -> int:
        if self._latest is None:
            return 2000  # a leap year, and plainly not meant
        year = self._latest.year
        if (month, day) > (self._latest.month, self._latest.day):
            year -= 1
        while (month, day) == (2, 29) and year % 4:
            year -= 1
        return year

    def _epoch(self, stamp: str) -> int:
        seconds, _, fraction = stamp.partition(".")
        return int(seconds) * SECOND + int(fraction[:9].ljust(9, "0"))

    def _clock(self, stamp: str) -> int:
        """A time of day alone: the first day is day 0, and what is much earlier than the line before is a day later."""
        match = _PARTS.match(stamp)
        assert match is not None
        days = self._last_clock_ns // _DAY_NS
        time_ns = days * _DAY_NS + _of_day(match)
        if time_ns < self._last_clock_ns - _DAY_NS // 2:
            time_ns += _DAY_NS
        self._last_clock_ns = time_ns
        return time_ns

    def _boot(self, stamp: str) -> int:
        """Since the machine's start."""
        return self._epoch(stamp.strip("[ ]").partition(" ")[0])


def _parsed(stamp: str) -> datetime:
    return datetime.fromisoformat(stamp.replace(",", ".").replace(" +", "+").replace(" -", "-"))


def _of_day(match: re.Match[str]) -> int:
    hour, minute, second, fraction = match.groups()
    whole = (int(hour) * 3600 + int(minute) * 60 + int(second)) * SECOND
    return whole + int(fraction[:9].ljust(9, "0")) if fraction else whole


def iso(stamp: str, time_ns: int, earlier_ms: float = 0.0) -> str:
    """A line's time in ISO 8601, or that of so long before, with what is known of it: no zone or no day if the log has
    none, "" if no time.
    """
    if time_ns == NO_TIME or stamp.startswith("["):
        return ""
    try:
        return (_parsed(stamp) - timedelta(milliseconds=round(earlier_ms))).isoformat()
    except ValueError:
        seconds, rest_ns = divmod(time_ns - round(earlier_ms * 1e6), SECOND)
        when = datetime.fromtimestamp(seconds, UTC).replace(tzinfo=None, microsecond=rest_ns // 1000)
        return (when if time_ns > 366 * _DAY_NS else when.time()).isoformat()


def zone_h(ahead_ns: int) -> float:
    """By how many hours such a clock is in another time zone; 0 if it is merely wrong."""
    quarters = round(ahead_ns / (900 * SECOND))
    return quarters / 4 if abs(ahead_ns - quarters * 900 * SECOND) < 1.5 * SECOND else 0.0


def set_back(before_ns: int, time_ns: int) -> bool:
    """Did the clock go back by an hour between two lines because summer time ended?

    Only stamps without a zone jump: from before 03:00 to after 01:00, on a Sunday in autumn.
    """
    if not 0 < before_ns - time_ns <= _BACK_AN_HOUR_NS:
        return False
    when = datetime.fromtimestamp(time_ns // SECOND, UTC)
    return when.weekday() == 6 and when.month in _AUTUMN and 1 <= when.hour < 3
