"""What commands, tasks and the web interface say when they refuse something: the table is ``refusals.toml``."""

from __future__ import annotations

import re
import tomllib
from pathlib import Path

_ROWS: dict[str, str | list[str]] = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
REFUSALS = {name: words if isinstance(words, str) else "|".join(words) for name, words in _ROWS.items()}
"""The words that name it, by page; groups are the values ``{0}``, ``{1}`` of the page."""
_ANY = re.compile("|".join(re.sub(r"(?<!\\)\((?!\?)", "(?:", words) for words in REFUSALS.values()))


def refusal_in(line: str) -> tuple[str, tuple[str, ...]] | None:
    """The reason that a line names, and its groups; None for most lines."""
    if _ANY.search(line) is None:
        return None
    found = ((name, re.search(words, line)) for name, words in REFUSALS.items())
    return next((name, match.groups("")) for name, match in found if match is not None)
