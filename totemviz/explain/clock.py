"""The times in a report, which match those in the user's logs."""

from datetime import UTC, datetime, timedelta, timezone

from totemviz.recording.logs.timestamps import has_date
from totemviz.units import SECOND, US


def to_datetime(local_ns: int, utc_offset_ns: int | None = None) -> datetime:
    """Convert a local time in nanoseconds since 1970. The result has no time zone if `utc_offset_ns` is None."""
    time = datetime.fromtimestamp(0, UTC) + timedelta(microseconds=local_ns // US)
    zone = None if utc_offset_ns is None else timezone(timedelta(seconds=utc_offset_ns // SECOND))
    return time.replace(tzinfo=zone)


def format_day(local_ns: int) -> str:
    """Return a date such as `Dec 25`, or "" for a time from a log that has no dates."""
    time = to_datetime(local_ns)
    return f"{time:%b} {time.day}" if has_date(local_ns) else ""


def format_time(local_ns: int, known_day: str = "") -> str:
    """Return a time such as `Dec 25 18:57:49`. The date is left out if it is `known_day`."""
    day = format_day(local_ns)
    clock = f"{to_datetime(local_ns):%H:%M:%S}"
    return clock if day in ("", known_day) else f"{day} {clock}"


def describe_time(local_ns: int) -> str:
    """Return a phrase such as `on Dec 25 at 18:57:49`."""
    day = format_day(local_ns)
    clock = f"at {format_time(local_ns, day)}"
    return f"on {day} {clock}" if day else clock
