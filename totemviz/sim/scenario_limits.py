"""Resource limits for scenarios, which might come from untrusted sources.

A scenario must not be able to exhaust memory or run forever. The file size limits text and lists. Numbers are limited
by key name (`LIMITS_BY_KEY`), or otherwise by type (`LIMITS_BY_TYPE`). Whether a value makes sense for a given cluster
is checked elsewhere.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple, TypeAlias

import msgspec

from totemviz.units import SECOND, Duration, SignedDuration

HOUR = 3600 * SECOND
YEAR = 366 * 24 * HOUR
READY_TIME = Duration(20 * SECOND)
"""The time by which a new cluster runs as usual, with every HA daemon in its regular rounds."""

MIB = 1024 * 1024

MAX_SCENARIO_BYTES = 2 * MIB
"""Maximum size of a scenario file or a decompressed share string."""
MAX_DATABASE_BYTES = 64 * MIB
"""Maximum size of the config.db that a scenario starts with."""
MAX_RUN_NS = 24 * HOUR
MAX_NODES = 64
MAX_EVENTS = 5_000_000
"""Maximum number of events in memory (1 to 2 GB). Three idle nodes take over a day to reach it."""


class Bounds(NamedTuple):
    """A range of allowed numbers from `minimum` to `maximum`, including both."""

    minimum: float
    maximum: float


KeyPath: TypeAlias = list[str]
LimitViolation: TypeAlias = tuple[KeyPath, str]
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

MAX_WRITTEN_BYTES = 64 * MIB
"""The maximum total size of the writes on one branch."""
WRITE_OVERHEAD_BYTES = 4096
"""The overhead that is counted per write."""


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
        name = next((part for part in reversed(key_path) if not part.isdecimal()), "it")
        bounds = LIMITS_BY_KEY.get(name) or next(bounds for kind, bounds in LIMITS_BY_TYPE if isinstance(value, kind))
        if not bounds.minimum <= value <= bounds.maximum:
            minimum, maximum = map(type(value), bounds)
            yield (
                key_path,
                f"{name} is {_format_number(value)}; use {_format_number(minimum)} to {_format_number(maximum)}",
            )


def _format_number(value: float) -> str:
    if isinstance(value, Duration):
        return str(value)
    return "extremely large" if abs(value) > 10**300 else f"{value:.15g}"


def find_excessive_write(interventions: Iterable[Any]) -> int | None:
    """Return the index of the intervention at which the total size of all writes exceeds 64 MiB, or None.

    Each intervention counts as its `content` plus a fixed overhead, multiplied by its `count`.
    """
    total_bytes = 0
    for index, action in enumerate(interventions):
        size_bytes = max(len(getattr(action, "content", "")), getattr(action, "size_kib", 0) * 1024)
        total_bytes += getattr(action, "count", 1) * (size_bytes + WRITE_OVERHEAD_BYTES)
        if total_bytes > MAX_WRITTEN_BYTES:
            return index
    return None
