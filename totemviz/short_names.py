"""Abbreviates host names while keeping them distinguishable."""

from __future__ import annotations

import re
from collections.abc import Collection
from itertools import takewhile


def shorten_names(names: Collection[str], width: int) -> dict[str, str]:
    """Map each name to a unique abbreviation of at most `width` characters. Return {} if none can be found.

    For example, `pve-frankfurt-01.example.com` can become `…furt-01`. A name that fits stays as it is.
    """
    if max(map(len, names), default=0) <= width:
        return dict(zip(names, names, strict=True))
    stems = _remove_common_ending(names, width)
    # Try to keep the end of each name, then the start, and then some of both.
    for head in (0, width - 1, (width - 1) // 2):
        forms = {name: name if len(name) <= width else _cut(stems[name], width, head) for name in names}
        if len(set(forms.values())) == len(forms):
            return forms
    return {}


def _remove_common_ending(names: Collection[str], width: int) -> dict[str, str]:
    """Map each name to a form without the suffix that all long names share, such as their domain."""
    long_names = [name for name in names if len(name) > width]
    ending = _find_common_ending(long_names)
    suffix = re.search(r"\.(?![\d.]*$).*", ending)  # Don't treat the end of an IP address as a domain.
    if suffix is None and len(long_names) > 1:
        suffix = re.search(r"[-_]\D*$", ending)
    if suffix is None:
        return {name: name for name in names}
    return {name: name.removesuffix(suffix[0]) or name for name in names}


def _find_common_ending(names: Collection[str]) -> str:
    columns_from_end = zip(*map(reversed, names), strict=False)
    shared_columns = takewhile(lambda column: len(set(column)) == 1, columns_from_end)
    return "".join(column[0] for column in shared_columns)[::-1]


def _cut(text: str, width: int, head: int) -> str:
    """Shorten `text` to `width` characters if necessary, with an ellipsis after the first `head` characters."""
    if len(text) <= width:
        return text
    tail = width - head - 1
    return f"{text[:head]}…{text[len(text) - tail :]}"
