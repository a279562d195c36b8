"""Functions that divide a collection into groups."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TypeVar

_Item = TypeVar("_Item")
_Key = TypeVar("_Key")


def group_by(items: Iterable[_Item], key: Callable[[_Item], _Key]) -> dict[_Key, list[_Item]]:
    """Return the items that have each key, in their original order. The items don't have to be sorted."""
    groups: dict[_Key, list[_Item]] = {}
    for item in items:
        groups.setdefault(key(item), []).append(item)
    return groups


def split_series(items: Iterable[_Item], continues: Callable[[list[_Item], _Item], bool]) -> list[list[_Item]]:
    """Split items into consecutive series. `continues` returns whether an item belongs to the current series."""
    result: list[list[_Item]] = []
    for item in items:
        if result and continues(result[-1], item):
            result[-1].append(item)
        else:
            result.append([item])
    return result
