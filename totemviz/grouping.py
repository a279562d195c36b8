"""Functions that divide a collection into groups."""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Sequence
from typing import Protocol


class _HasTime(Protocol):
    @property
    def time_ns(self) -> int: ...


def group_by[Item, Key](items: Iterable[Item], key: Callable[[Item], Key]) -> dict[Key, list[Item]]:
    """Return the items that have each key, in their original order. The items don't have to be sorted."""
    groups: dict[Key, list[Item]] = {}
    for item in items:
        groups.setdefault(key(item), []).append(item)
    return groups


def select_between[Timed: _HasTime](items: Sequence[Timed], first_ns: int, last_ns: int) -> Sequence[Timed]:
    """Return the items from `first_ns` to `last_ns` inclusive, by binary search. `items` must be in time order."""
    first = bisect_left(items, first_ns, key=lambda item: item.time_ns)
    end = bisect_right(items, last_ns, key=lambda item: item.time_ns)
    return items[first:end]


def split_series[Item](items: Iterable[Item], continues: Callable[[list[Item], Item], bool]) -> list[list[Item]]:
    """Split items into consecutive series. `continues` returns whether an item belongs to the current series."""
    result: list[list[Item]] = []
    for item in items:
        if result and continues(result[-1], item):
            result[-1].append(item)
        else:
            result.append([item])
    return result
