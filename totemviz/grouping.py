"""Functions that divide a collection into groups."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Sequence
from typing import Protocol, TypeVar

_Item = TypeVar("_Item")
_Key = TypeVar("_Key")


class _HasTime(Protocol):
    @property
    def time_ns(self) -> int: ...


_Timed = TypeVar("_Timed", bound=_HasTime)


def group_by(items: Iterable[_Item], key: Callable[[_Item], _Key]) -> dict[_Key, list[_Item]]:
    """Return the items that have each key, in their original order. The items don't have to be sorted."""
    groups: dict[_Key, list[_Item]] = {}
    for item in items:
        groups.setdefault(key(item), []).append(item)
    return groups


def select_between(items: Sequence[_Timed], first_ns: int, last_ns: int) -> Sequence[_Timed]:
    """Return the items from `first_ns` to `last_ns` inclusive, by binary search. `items` must be in time order."""
    first = bisect_left(items, first_ns, key=lambda item: item.time_ns)
    end = bisect_right(items, last_ns, key=lambda item: item.time_ns)
    return items[first:end]


def split_series(items: Iterable[_Item], continues: Callable[[list[_Item], _Item], bool]) -> list[list[_Item]]:
    """Split items into consecutive series. `continues` returns whether an item belongs to the current series."""
    result: list[list[_Item]] = []
    for item in items:
        if result and continues(result[-1], item):
            result[-1].append(item)
        else:
            result.append([item])
    return result
