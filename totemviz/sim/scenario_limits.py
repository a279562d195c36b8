"""Resource limits for scenarios, which might come from untrusted sources.

A scenario must not be able to exhaust memory or run forever. The file size limits text and lists. Numbers are limited
by key name (`LIMITS_BY_KEY`), or otherwise by type (`LIMITS_BY_TYPE`). Whether a value makes sense for a given cluster
is checked elsewhere.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

import msgspec

from totemviz.errors import UserError
from totemviz.fileio.strict_toml import find_line_number, parse_toml
from totemviz.units import HOUR, MIB, Duration, SignedDuration

YEAR = 366 * 24 * HOUR

MAX_DATABASE_BYTES = 64 * MIB
"""Maximum size of the config.db that a scenario starts with."""
MAX_SCENARIO_BYTES = MAX_DATABASE_BYTES * 3 // 2
"""Maximum size of a scenario file or a decompressed share string. It allows for the TOML and a base64 config.db."""
MAX_ATTACHED_CONF_BYTES = MIB
MAX_RUN_NS = 24 * HOUR
MAX_NODES = 64
MAX_EVENTS = 5_000_000
"""Maximum number of events in memory (1 to 2 GB). Three idle nodes take over a day to reach it."""


class Bounds(NamedTuple):
    """A range of allowed numbers from `minimum` to `maximum`, including both."""

    minimum: float
    maximum: float


type KeyPath = list[str]
type LimitViolation = tuple[KeyPath, str]
"""The keys that lead to a value that is out of range, and the error message."""

LIMITS_BY_KEY: dict[str, Bounds] = {
    "stop_after": Bounds(0, MAX_RUN_NS),
    "percent": Bounds(0, 100),
    "loss_percent": Bounds(0, 100),
    "count": Bounds(1, 10_000),
    "size_kib": Bounds(0, 1024),
    "factor": Bounds(1, 1_000_000),
}
"""The allowed range of a number, by key name at any depth."""

LIMITS_BY_TYPE: tuple[tuple[type, Bounds], ...] = (
    (SignedDuration, Bounds(-10 * YEAR, 10 * YEAR)),
    (Duration, Bounds(0, YEAR)),
    (int, Bounds(-(2**63), 2**63 - 1)),
    (float, Bounds(-1e12, 1e12)),
)
"""The allowed range of all other numbers. The first matching type applies."""

MAX_INTERVENTIONS = 20_000
"""Maximum total number of interventions in the saved branches of a scenario."""

MAX_CHAPTERS = 50
MAX_CHAPTER_STEPS = 200
MAX_TITLE_CHARS = 120
MAX_NOTE_CHARS = 200

MAX_WRITTEN_BYTES = 64 * MIB
"""The maximum total size of the writes on one branch."""
WRITE_OVERHEAD_BYTES = 4096
"""The overhead that is counted per write."""

_MAX_FORMATTED_NUMBER = 10**300
"""A much larger integer can't be converted to a float, which formatting requires."""


def parse_bounded_toml[T](
    text: str,
    path: object,
    struct_type: type[T],
    error_type: type[UserError],
    get_hint: Callable[[str], str],
    prepare: Callable[[Any], Any] | None = None,
) -> T:
    """Parse a file that can contain a scenario, as `parse_toml` does. Also reject a number that is out of range."""
    result = parse_toml(text, path, struct_type, error_type, get_hint, prepare)
    if violation := find_limit_violation(result):
        key_path, message = violation
        raise error_type(f"{path}:{find_line_number(text, key_path)}: {message}")
    return result


def find_limit_violation(value: Any) -> LimitViolation | None:
    """Return the first number in a msgspec struct that is outside its allowed range, or None if there is none.

    Nested structs, dictionaries, and tuples are also searched. The ranges come from `LIMITS_BY_KEY` and
    `LIMITS_BY_TYPE`.

    Returns:
        The keys that lead to the number, such as `["interventions", "0", "count"]`, and an error message.
    """
    return next(_iter_violations(value, []), None)


def _iter_violations(value: Any, key_path: KeyPath) -> Iterator[LimitViolation]:
    if isinstance(value, msgspec.Struct):
        for field in value.__struct_fields__:
            yield from _iter_violations(getattr(value, field), [*key_path, field])
    elif isinstance(value, dict | tuple):
        items = value.items() if isinstance(value, dict) else enumerate(value)
        for key, item in items:
            yield from _iter_violations(item, [*key_path, str(key)])
    elif isinstance(value, int | float) and not isinstance(value, bool):
        message = _check_number(value, key_path)
        if message:
            yield key_path, message


def _check_number(value: float, key_path: KeyPath) -> str:
    """Return an error message if a number is outside its allowed range, and otherwise ""."""
    names = [key for key in key_path if not key.isdecimal()]  # The other keys are list indexes.
    name = names[-1] if names else "it"  # In a settings file, even the top-level key can be a number.
    bounds = LIMITS_BY_KEY.get(name) or _get_type_bounds(value)
    if bounds.minimum <= value <= bounds.maximum:
        return ""

    number_type = type(value)  # The bounds of a duration are shown as durations.
    minimum = _format_number(number_type(bounds.minimum))
    maximum = _format_number(number_type(bounds.maximum))
    return f"{name} is {_format_number(value)}; use {minimum} to {maximum}"


def _get_type_bounds(value: float) -> Bounds:
    return next(bounds for number_type, bounds in LIMITS_BY_TYPE if isinstance(value, number_type))


def _format_number(value: float) -> str:
    if isinstance(value, Duration):
        return str(value)
    return "extremely large" if abs(value) > _MAX_FORMATTED_NUMBER else f"{value:.15g}"


def find_excessive_write(interventions: Iterable[Any]) -> int | None:
    """Return the index of the intervention at which the total size of all writes exceeds 64 MiB, or None.

    A write's size is the length of its `content` or its `size_kib`, whichever is larger, plus a fixed overhead. The
    write is repeated `count` times. An intervention that lacks these fields counts as one empty write.
    """
    total_bytes = 0
    for index, intervention in enumerate(interventions):
        content = getattr(intervention, "content", "")
        padded_bytes = getattr(intervention, "size_kib", 0) * 1024
        count = getattr(intervention, "count", 1)
        total_bytes += count * (max(len(content), padded_bytes) + WRITE_OVERHEAD_BYTES)
        if total_bytes > MAX_WRITTEN_BYTES:
            return index
    return None
