"""General-purpose formatting of times, counts, lists, and wrapped text."""

import re
from collections.abc import Iterable, Sized
from datetime import UTC, datetime
from textwrap import TextWrapper

from totemviz.units import HOUR, MINUTE, MS, SECOND, US, Duration

_NO_BREAK_SPACE = "\N{NO-BREAK SPACE}"


def format_seconds(duration_ns: int) -> str:
    """Format a duration in whole seconds, rounded down, such as `41 s`."""
    return f"{duration_ns // SECOND} s"


def format_elapsed(time_ns: int) -> str:
    """Format an elapsed time in whole seconds, such as `41 s`.

    Times on the screen have one decimal place, so 40.99 s counts as 41 s. Otherwise, the time is rounded down.
    """
    return format_seconds(round(time_ns, -8))  # Round to a tenth of a second.


def format_duration(time_ns: int) -> str:
    """Format a duration in a suitable unit, such as `160 µs`, `685 ms`, `3.65 s`, `51 min 52 s`, or `13 d 18 h`."""
    if round(time_ns / US) < 1000:
        return f"{time_ns / US:.0f} µs"
    if time_ns < 10 * MS:
        return f"{time_ns / MS:.1f} ms"
    if round(time_ns / MS) < 1000:
        return f"{time_ns / MS:.0f} ms"
    if time_ns < 10 * SECOND:
        return f"{time_ns / SECOND:.2f}".rstrip("0").rstrip(".") + " s"
    if time_ns < 1000 * SECOND:
        return f"{time_ns / SECOND:.1f} s"
    minutes, seconds = divmod(time_ns // SECOND, 60)
    hours, minutes = divmod(minutes, 60)
    days, hours = divmod(hours, 24)
    if days:
        return f"{days} d {hours} h"
    return f"{hours} h {minutes} min" if hours else f"{minutes} min {seconds} s"


def format_exact_duration(duration_ns: int) -> str:
    """Format a duration without rounding it, such as `500 µs`, `1250 ms`, or `2 min`."""
    count, unit = Duration(duration_ns).split()
    return f"{count} {unit.replace('us', 'µs')}"


def format_countdown(duration_ns: int) -> str:
    """Format a running timer with few digits, so that it doesn't flicker, such as `315 µs`, `2.2 s`, or `41 s`."""
    if duration_ns < SECOND:
        return format_duration(max(0, duration_ns))
    return f"{duration_ns / SECOND:.1f} s" if duration_ns < 10 * SECOND else format_seconds(duration_ns)


def format_time_ago(time_ns: int) -> str:
    """Format an elapsed time as `62 ms ago`, `41 s ago`, or `50 min ago`, or as `just now` unless it is positive."""
    if time_ns >= 10 * MINUTE:
        return f"{time_ns // MINUTE} min ago"
    if time_ns >= SECOND:
        return f"{format_elapsed(time_ns)} ago"
    return f"{format_duration(time_ns)} ago" if time_ns > 0 else "just now"


def format_virtual_time(time_ns: int) -> str:
    """Format a virtual time as seconds with microsecond precision, such as `12.345 678`."""
    seconds, fraction_us = divmod(time_ns // US, 1_000_000)
    milliseconds, microseconds = divmod(fraction_us, 1000)
    return f"{seconds}.{milliseconds:03} {microseconds:03}"


def format_time_of_day(at_ns: int) -> str:
    """Format nanoseconds since the Unix epoch as a UTC time of day, such as `03:04:05.678`."""
    seconds, fraction_ns = divmod(at_ns, SECOND)
    return f"{datetime.fromtimestamp(seconds, UTC):%H:%M:%S}.{fraction_ns // MS:03}"


def format_clock_skew(ahead_ns: int) -> str:
    """Describe how far a wall clock is off, such as `is 5 min ahead`, `is 2 s behind` (negative), or `is correct`."""
    if not ahead_ns:
        return "is correct"
    direction = "ahead" if ahead_ns > 0 else "behind"
    return f"is {format_round_duration(abs(ahead_ns))} {direction}"


def format_round_duration(time_ns: int) -> str:
    """Format a duration in the largest unit that divides it, such as `70 s`, `5 min`, or `1 h`.

    A duration that isn't a whole number of seconds is formatted by `format_duration`.
    """
    for unit_ns, name in ((HOUR, "h"), (MINUTE, "min"), (SECOND, "s")):
        if time_ns and time_ns % unit_ns == 0:
            return f"{time_ns // unit_ns} {name}"
    return format_duration(time_ns)


def join_with_and(items: Iterable[str], *, if_empty: str = "nobody") -> str:
    """Join items as in `pve1, pve2 and pve3`. Return `if_empty` if there are no items."""
    texts = list(items)
    if not texts:
        return if_empty
    *leading, last = texts
    return f"{', '.join(leading)} and {last}" if leading else last


def join_clauses(clauses: Iterable[str]) -> str:
    """Join one or more clauses as in `a, and b` or `a, b, and c`."""
    *leading, last = clauses
    return f"{', '.join(leading)}, and {last}" if leading else last


def pluralize(subjects: Sized, singular: str, plural: str) -> str:
    """Return the form of a word that agrees with the number of `subjects`."""
    return singular if len(subjects) == 1 else plural


def format_count(count: int, noun: str) -> str:
    """Format a count with a singular noun whose plural ends in `s`, such as `1 message` or `2 messages`."""
    return f"{count} {noun}" if count == 1 else f"{count} {noun}s"


def protect_spaces(phrase: re.Pattern[str], text: str) -> str:
    """Return the text with no-break spaces inside each match of `phrase`."""
    return phrase.sub(lambda match: match[0].replace(" ", _NO_BREAK_SPACE), text)


def wrap_around(phrase: re.Pattern[str], text: str, wrapper: TextWrapper) -> list[str]:
    """Wrap text into lines without breaking at a space inside a match of `phrase`."""
    lines = wrapper.wrap(protect_spaces(phrase, text))
    return [line.replace(_NO_BREAK_SPACE, " ") for line in lines]


def format_percent(percent: float) -> str:
    """Format a number from 0 to 100, as in `2.5 %`."""
    return f"{percent:g} %"


def format_wait(duration_ns: int) -> str:
    """Format an elapsed time with few enough digits to read while it changes, such as `0.4 s` or `41 s`."""
    if duration_ns < 10 * SECOND:
        tenths = duration_ns * 10 // SECOND
        return f"{tenths / 10:.1f} s"
    return f"{duration_ns // SECOND} s"
