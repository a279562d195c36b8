"""Parsing of log timestamps, with or without a year, in many languages and formats.

All times become nanoseconds of local wall-clock time since 1970, as if the local time zone were UTC, so computed times
match what the user reads in the log. Timestamps with a time zone are converted to the first zone in the file, so the
times don't jump when daylight saving time ends. A timestamp without a year gets the latest year that doesn't put it
after the file was written. Times since boot are used unchanged.
"""

from __future__ import annotations

import re
import tomllib
from datetime import UTC, datetime, timedelta
from pathlib import Path

from totemviz.units import SECOND

NO_TIME = -1
"""The time of a line whose timestamp is missing or invalid."""

_ZONE = r"(?:Z|[+-]\d\d:?\d\d)"
TIMESTAMP_PATTERN = (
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
"""A regular expression that has one named group for each timestamp format."""

_MONTH_NAMES = tomllib.loads(Path(__file__).with_name("months.toml").read_text(encoding="utf-8"))["names"]
MONTH_NUMBERS = {name: number for number, names in enumerate(_MONTH_NAMES, 1) for name in names.split()}
"""The month numbers by lowercase name. If languages conflict, the more common one on servers wins."""

_TIME_OF_DAY = re.compile(r"(\d\d):(\d\d):(\d\d)(?:[.,](\d+))?")
_NUMBERS = re.compile(r"\d+")
_WORD = re.compile(r"[^\W\d_]+")
_DAY_NS = 86400 * SECOND
_EPOCH, _MICROSECOND = datetime(1970, 1, 1, tzinfo=UTC), timedelta(microseconds=1)
_DST_SHIFT_NS = 3600 * SECOND
_DST_END_MONTHS = (10, 11, 3, 4)
"""The months in which daylight saving time ends, in the northern and southern hemispheres."""


class TimestampParser:
    """A stateful parser for the timestamps of one file.

    `latest_s` is the Unix time at which the file was written, or 0 if it is unknown. It determines the year of
    timestamps that have none.
    """

    def __init__(self, latest_s: float = 0.0) -> None:
        self._latest = datetime.fromtimestamp(latest_s, UTC) + timedelta(days=1) if latest_s > 0 else None
        self._zone: timedelta | None = None
        self._days: dict[str, int] = {}
        self._last = "", NO_TIME
        self._last_clock_ns = 0

    def parse(self, stamp_format: str, stamp: str) -> int:
        """Return a timestamp as local nanoseconds since 1970, or `NO_TIME` if it is invalid.

        `stamp_format` is the name of the group in `TIMESTAMP_PATTERN` that matched.
        """
        if stamp != self._last[0]:
            try:
                self._last = stamp, getattr(self, f"_parse_{stamp_format}")(stamp)
            except (ValueError, OverflowError, LookupError):
                self._last = stamp, NO_TIME
        return self._last[1]

    def _parse_iso(self, stamp: str) -> int:
        parsed = _parse_iso_datetime(stamp)
        offset = parsed.utcoffset()
        if offset is not None:
            self._zone = offset if self._zone is None else self._zone
            parsed += self._zone - offset
        return (parsed.replace(tzinfo=UTC) - _EPOCH) // _MICROSECOND * 1000

    def _parse_full(self, stamp: str) -> int:
        return self._parse_iso(stamp.split(" ", 1)[1].rsplit(" ", 1)[0])

    def _parse_month(self, stamp: str) -> int:
        match = _TIME_OF_DAY.search(stamp)
        if match is None:
            return NO_TIME
        day = stamp[: match.start()]
        base = self._days.get(day)
        if base is None:
            base = self._days[day] = self._parse_date(day)
        return base + _to_time_of_day_ns(match)

    _parse_day = _parse_month

    def _parse_ctime(self, stamp: str) -> int:
        """Parse a timestamp such as `Mon Dec  8 06:14:52 2025`, which `dmesg -T` prints."""
        _, month, day, clock, year = stamp.split()
        return self._parse_month(f"{month} {day} {year} {clock}")

    def _parse_date(self, text: str) -> int:
        """Return the start of a day such as `Oct 14`, `14. Okt`, `5月 17`, or `Oct 14 2026`."""
        numbers = [int(number) for number in _NUMBERS.findall(text)]
        years = [number for number in numbers if number > 31]
        numbers = [number for number in numbers if number <= 31]
        if len(numbers) == 2:
            month, day = numbers
        else:
            name = _WORD.search(text)
            month, day = MONTH_NUMBERS[name.group().lower() if name is not None else ""], numbers[0]
        year = years[0] if years else self._infer_year(month, day)
        return int(datetime(year, month, day, tzinfo=UTC).timestamp()) * SECOND

    def _infer_year(self, month: int, day: int) -> int:
        if self._latest is None:
            return 2000  # A leap year that is obviously a placeholder.
        year = self._latest.year
        if (month, day) > (self._latest.month, self._latest.day):
            year -= 1
        while (month, day) == (2, 29) and year % 4:
            year -= 1
        return year

    def _parse_epoch(self, stamp: str) -> int:
        seconds, _, fraction = stamp.partition(".")
        return int(seconds) * SECOND + int(fraction[:9].ljust(9, "0"))

    def _parse_clock(self, stamp: str) -> int:
        """Parse a time of day, starting on day 0 and advancing a day when the time falls by over 12 hours."""
        match = _TIME_OF_DAY.match(stamp)
        assert match is not None
        days = self._last_clock_ns // _DAY_NS
        time_ns = days * _DAY_NS + _to_time_of_day_ns(match)
        if time_ns < self._last_clock_ns - _DAY_NS // 2:
            time_ns += _DAY_NS
        self._last_clock_ns = time_ns
        return time_ns

    def _parse_boot(self, stamp: str) -> int:
        """Parse a kernel timestamp, which counts seconds since boot."""
        return self._parse_epoch(stamp.strip("[ ]").partition(" ")[0])


def _parse_iso_datetime(stamp: str) -> datetime:
    return datetime.fromisoformat(stamp.replace(",", ".").replace(" +", "+").replace(" -", "-"))


def _to_time_of_day_ns(match: re.Match[str]) -> int:
    hour, minute, second, fraction = match.groups()
    seconds_ns = (int(hour) * 3600 + int(minute) * 60 + int(second)) * SECOND
    return seconds_ns + int(fraction[:9].ljust(9, "0")) if fraction else seconds_ns


def format_iso_time(stamp: str, time_ns: int, earlier_ms: float = 0.0) -> str:
    """Format the time of a log line, minus `earlier_ms`, in ISO 8601.

    The time zone and the date are included only if the log has them. Returns "" if the line has no time, or only a time
    since boot.
    """
    if time_ns == NO_TIME or stamp.startswith("["):
        return ""
    try:
        return (_parse_iso_datetime(stamp) - timedelta(milliseconds=round(earlier_ms))).isoformat()
    except ValueError:
        seconds, rest_ns = divmod(time_ns - round(earlier_ms * 1e6), SECOND)
        parsed = datetime.fromtimestamp(seconds, UTC).replace(tzinfo=None, microsecond=rest_ns // 1000)
        return (parsed if time_ns > 366 * _DAY_NS else parsed.time()).isoformat()


def to_time_zone_hours(ahead_ns: int) -> float:
    """Return a clock offset in hours if it looks like a time zone difference, or 0 otherwise."""
    quarters = round(ahead_ns / (900 * SECOND))
    return quarters / 4 if abs(ahead_ns - quarters * 900 * SECOND) < 1.5 * SECOND else 0.0


def is_dst_end(before_ns: int, time_ns: int) -> bool:
    """Return whether the time went back between two lines because daylight saving time ended.

    This affects only timestamps without a zone. They jump back by up to an hour, to between 01:00 and 03:00 on a Sunday
    in the fall.
    """
    if not 0 < before_ns - time_ns <= _DST_SHIFT_NS:
        return False
    parsed = datetime.fromtimestamp(time_ns // SECOND, UTC)
    return parsed.weekday() == 6 and parsed.month in _DST_END_MONTHS and 1 <= parsed.hour < 3
