"""Abbreviates host names while keeping them distinguishable."""

import re
from collections.abc import Collection

_DOMAIN = re.compile(r"\.(?![\d.]*$).*")
"""Matches a domain, such as `.example.com`, but not the end of an IP address."""

_TRAILING_WORDS = re.compile(r"[-_]\D*$")
"""Matches a suffix without digits, such as `-prod`."""


def shorten_names(names: Collection[str], width: int) -> dict[str, str]:
    """Map each name to a unique abbreviation of at most `width` characters. Return {} if none can be found.

    For example, `pve-frankfurt-01.example.com` can become `…furt-01`. A name that fits stays as it is.
    """
    if max(map(len, names), default=0) <= width:
        return dict(zip(names, names, strict=True))
    stems = _remove_common_ending(names, width)
    # Try to keep the end of each name, then the start, and then part of each.
    kept_length = width - len("…")
    for head_length in (0, kept_length, kept_length // 2):
        short_names = {name: name if len(name) <= width else _cut(stems[name], width, head_length) for name in names}
        are_unique = len(set(short_names.values())) == len(short_names)
        if are_unique:
            return short_names
    return {}


def _remove_common_ending(names: Collection[str], width: int) -> dict[str, str]:
    """Map each name to a form without the suffix that all long names share, such as their domain."""
    long_names = [name for name in names if len(name) > width]
    ending = _find_common_ending(long_names)
    suffix = _DOMAIN.search(ending)
    if suffix is None and len(long_names) > 1:
        suffix = _TRAILING_WORDS.search(ending)
    if suffix is None:
        return {name: name for name in names}
    return {name: name.removesuffix(suffix[0]) or name for name in names}


def _find_common_ending(names: Collection[str]) -> str:
    shared_characters = []
    for characters in zip(*map(reversed, names), strict=False):
        if len(set(characters)) > 1:
            break
        shared_characters.append(characters[0])
    return "".join(reversed(shared_characters))


def _cut(text: str, width: int, head_length: int) -> str:
    """Shorten `text` to `width` characters if necessary, with an ellipsis after the first `head_length` characters."""
    if len(text) <= width:
        return text
    tail_length = width - head_length - len("…")
    return f"{text[:head_length]}…{text[len(text) - tail_length :]}"
