"""Parsing of log timestamps, with or without a year, in many languages and formats.

All times become nanoseconds of local wall-clock time since 1970, as if the local time zone were UTC, so computed times
match what the user reads in the log. A timestamp without a year gets the latest year that doesn't put it after the
file was written. Times since boot aren't used, because they can't be compared with any other time.
"""

import re
import tomllib
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from pathlib import Path

from totemviz.sentinels import MAX_TIME_NS, NO_TIME
from totemviz.units import DAY, SECOND, US

_ZONE = r"(?:Z|[+-]\d\d:?\d\d)"
_LETTER = r"[^\W\d_]"  # Matches a letter in any language.
_YEAR = r"(?:19|20)\d\d"
_CLOCK = r"\d\d:\d\d:\d\d"
_FRACTION = r"(?:[.,]\d+)?"
TIMESTAMP_PATTERN = (
    # 2026-10-14T23:45:01-04:00
    rf"(?P<iso>\d{{4}}-\d\d-\d\d[T ]{_CLOCK}{_FRACTION}(?: ?{_ZONE})?)"
    # Wed 2026-09-09 03:24:15 CEST
    rf"|(?P<full>{_LETTER}{{2,4}}\.? \d{{4}}-\d\d-\d\d {_CLOCK}(?:\.\d+)? [A-Z0-9+-]{{2,6}})"
    # Oct 14 08:53:18, or with a Chinese, Korean, or Vietnamese month
    rf"|(?P<month>(?:{_LETTER}+\.?|\d{{1,2}}[月월]|Thg \d{{1,2}})\s{{1,2}}\d{{1,2}}\.?(?: {_YEAR})?"
    rf" {_CLOCK}{_FRACTION})"
    # 14. Okt 08:53:18
    rf"|(?P<day>\d{{1,2}}\.? {_LETTER}+\.?(?: {_YEAR})? {_CLOCK}{_FRACTION})"
    # Mon Dec  8 06:14:52 2025
    rf"|(?P<ctime>{_LETTER}{{2,4}}\.? {_LETTER}+\.? {{1,2}}\d{{1,2}} {_CLOCK} {_YEAR})"
    r"|(?P<epoch>\d{9,10}\.\d{3,9})"  # 1795384369.645248
    r"|(?P<boot>\[ *\d+\.\d+(?: *<[^>]*>)?\])"  # [  12.345678]
    rf"|(?P<clock>{_CLOCK}{_FRACTION}Z?)"  # 08:53:18
)
"""A regular expression that has one named group for each timestamp format."""

_MONTH_NAMES = tomllib.loads(Path(__file__).with_name("months.toml").read_text(encoding="utf-8"))["names"]
MONTH_NUMBERS = {name: number for number, names in enumerate(_MONTH_NAMES, 1) for name in names.split()}
"""The month numbers by lowercase name. If languages conflict, the more common one on servers wins."""

_TIME_OF_DAY = re.compile(r"(\d\d):(\d\d):(\d\d)(?:[.,](\d+))?")
_LOCAL_ZONE = re.compile(r"(?:[+-]\d\d:?\d\d|\d [A-Z]+)$")
_STATED_YEAR = re.compile(f" {_YEAR} ")
_NUMBERS = re.compile(r"\d+")
_WORD = re.compile(f"{_LETTER}+")
_MAX_DAY_OF_MONTH = 31
_NANOSECOND_DIGITS = 9
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)
_ZONE_ABBREVIATIONS = {
    "+00:00": "UTC GMT WET",
    "+01:00": "CET WEST BST",
    "+02:00": "CEST EET SAST",
    "+03:00": "EEST MSK",
    "+08:00": "HKT AWST",
    "+09:00": "JST KST",
    "+10:00": "AEST",
    "+11:00": "AEDT",
    "+12:00": "NZST",
    "+13:00": "NZDT",
    "-04:00": "EDT",
    "-05:00": "EST",
    "-06:00": "MDT",
    "-07:00": "MST PDT",
}
_OFFSETS_BY_ZONE = {zone: offset for offset, zones in _ZONE_ABBREVIATIONS.items() for zone in zones.split()}
"""The UTC offset of each time zone abbreviation. Ambiguous ones, such as CST, IST, and PST, are left out."""


class TimestampParser:
    """A parser for the timestamps of one log file. Pass the timestamps to `parse` in file order.

    Args:
        latest_s: The Unix time at which the file was written, which determines the year of timestamps that have none.
            If it is 0, those timestamps get the year 2000.
    """

    def __init__(self, latest_s: float = 0.0) -> None:
        # The extra day allows for any time zone.
        self._latest = datetime.fromtimestamp(latest_s, UTC) + timedelta(days=1) if latest_s > 0 else None
        self._day_starts_ns: dict[str, int] = {}  # A cache, keyed by the date string.
        self._last_clock_ns = 0  # The result for the latest timestamp without a date.

    def parse(self, stamp_format: str, stamp: str) -> tuple[int, int | None]:
        """Return (local time in nanoseconds since 1970, stated UTC offset or None). An invalid time is `NO_TIME`.

        Args:
            stamp_format: The name of the group in `TIMESTAMP_PATTERN` that matched, such as `iso`, or "".
            stamp: The text that matched, such as `Oct 14 08:53:18`.
        """
        time_ns = NO_TIME
        offset_ns = None
        try:
            match stamp_format:
                case "iso":
                    time_ns, offset_ns = _parse_iso(stamp)
                case "full":
                    time_ns, offset_ns = _parse_iso(_convert_full_to_iso(stamp))
                case "month" | "day":
                    time_ns = self._parse_date_and_time(stamp)
                case "ctime":  # `dmesg -T` prints this format, as in `Mon Dec  8 06:14:52 2025`.
                    _, month, day, clock, year = stamp.split()
                    time_ns = self._parse_date_and_time(f"{month} {day} {year} {clock}")
                case "epoch":
                    time_ns = _parse_seconds_ns(stamp)
                    offset_ns = 0
                case "clock":
                    time_ns = self._parse_clock(stamp)
        except ValueError, OverflowError, LookupError:
            return NO_TIME, None
        return (time_ns, offset_ns) if 0 <= time_ns < MAX_TIME_NS else (NO_TIME, None)

    def _parse_date_and_time(self, stamp: str) -> int:
        """Parse a timestamp such as `Oct 14 08:53:18`. See `_parse_date` for the supported date formats."""
        match = _TIME_OF_DAY.search(stamp)
        if match is None:
            return NO_TIME
        date = stamp[: match.start()]
        if date not in self._day_starts_ns:
            self._day_starts_ns[date] = self._parse_date(date)
        return self._day_starts_ns[date] + _to_time_of_day_ns(match)

    def _parse_date(self, text: str) -> int:
        """Return the start of a day such as `Oct 14`, `14. Okt`, `5月 17`, or `Oct 14 2026`."""
        numbers = [int(number) for number in _NUMBERS.findall(text)]
        years = [number for number in numbers if number > _MAX_DAY_OF_MONTH]
        small_numbers = [number for number in numbers if number <= _MAX_DAY_OF_MONTH]
        has_numeric_month = len(small_numbers) == 2
        if has_numeric_month:
            month, day = small_numbers
        else:
            name = _WORD.search(text)
            month = MONTH_NUMBERS[name.group().lower() if name is not None else ""]
            day = small_numbers[0]
        year = years[0] if years else self._infer_year(month, day)
        return int(datetime(year, month, day, tzinfo=UTC).timestamp()) * SECOND

    def _infer_year(self, month: int, day: int) -> int:
        if self._latest is None:
            return 2000  # A leap year that is obviously a placeholder.
        year = self._latest.year
        if (month, day) > (self._latest.month, self._latest.day):
            year -= 1
        is_leap_day = (month, day) == (2, 29)
        while is_leap_day and year % 4 != 0:
            year -= 1
        return year

    def _parse_clock(self, stamp: str) -> int:
        """Parse a time of day, starting on day 0 and advancing a day when the time falls by over 12 hours."""
        match = _TIME_OF_DAY.match(stamp)
        assert match is not None
        days = self._last_clock_ns // DAY
        time_ns = days * DAY + _to_time_of_day_ns(match)
        if time_ns < self._last_clock_ns - DAY // 2:
            time_ns += DAY
        self._last_clock_ns = time_ns
        return time_ns


def _parse_seconds_ns(text: str) -> int:
    seconds, _, fraction = text.partition(".")
    return int(seconds) * SECOND + int(fraction[:_NANOSECOND_DIGITS].ljust(_NANOSECOND_DIGITS, "0"))


@lru_cache(maxsize=16)  # Without fractions of a second, consecutive lines often have the same timestamp.
def _parse_iso(stamp: str) -> tuple[int, int | None]:
    """Return the (local time, UTC offset or None) of an ISO 8601 timestamp, in nanoseconds."""
    parsed = datetime.fromisoformat(stamp.replace(",", ".").replace(" +", "+").replace(" -", "-"))
    time_ns = (parsed.replace(tzinfo=UTC) - _EPOCH) // _MICROSECOND * US
    offset = parsed.utcoffset()
    return time_ns, None if offset is None else offset // _MICROSECOND * US


def _convert_full_to_iso(stamp: str) -> str:
    """Convert a timestamp such as `Wed 2026-09-09 03:24:15 CEST`, which `journalctl -o short-full` prints."""
    _, date, time, zone = stamp.split(" ")
    offset = zone if zone.startswith(("+", "-")) else _OFFSETS_BY_ZONE.get(zone, "")
    return f"{date} {time}{offset}"


def _to_time_of_day_ns(match: re.Match[str]) -> int:
    hour, minute, second, fraction = match.groups(default="")
    seconds_ns = (int(hour) * 3600 + int(minute) * 60 + int(second)) * SECOND
    return seconds_ns + int(fraction[:_NANOSECOND_DIGITS].ljust(_NANOSECOND_DIGITS, "0"))


def get_zone_name(stamp_format: str, stamp: str) -> str:
    """Return the abbreviation of the time zone in a timestamp, such as `CST`, or "" if it has none."""
    return stamp.rpartition(" ")[2] if stamp_format == "full" else ""


def states_local_zone(stamp_format: str, stamp: str) -> bool:
    """Return whether a timestamp has the UTC offset of its host. One that ends with `Z` was converted to UTC."""
    return stamp_format in ("iso", "full") and _LOCAL_ZONE.search(stamp) is not None


def states_year(stamp_format: str, stamp: str) -> bool:
    """Return whether a timestamp that has a date includes the year."""
    return stamp_format not in ("month", "day") or _STATED_YEAR.search(stamp) is not None


def add_years(time_ns: int, years: int) -> int:
    """Return the same date and time of day in another year."""
    day = _EPOCH + timedelta(days=time_ns // DAY)
    moved = day.replace(year=day.year + years, day=1) + timedelta(days=day.day - 1)  # February 29 might not exist.
    return time_ns + (moved - day).days * DAY


def has_date(time_ns: int) -> bool:
    """Return whether a time comes from a timestamp with a date. The other times fall in the year 1970."""
    return time_ns > 366 * DAY
