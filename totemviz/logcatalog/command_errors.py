"""Recognition of error messages from commands, tasks, and the web interface.

The patterns are defined in `command_errors.toml`.
"""

from __future__ import annotations

import re
import tomllib
from pathlib import Path

_RAW_PATTERNS: dict[str, str | list[str]] = tomllib.loads(
    Path(__file__).with_suffix(".toml").read_text(encoding="utf-8")
)
COMMAND_ERROR_PATTERNS = {
    name: pattern if isinstance(pattern, str) else "|".join(pattern) for name, pattern in _RAW_PATTERNS.items()
}
"""The regular expression of each error, by the name of the finding text that explains it.

The groups of the expression fill the placeholders of that text.
"""
_ANY_ERROR = re.compile(
    "|".join(re.sub(r"(?<!\\)\((?!\?)", "(?:", pattern) for pattern in COMMAND_ERROR_PATTERNS.values())
)


def match_command_error(line: str) -> tuple[str, tuple[str, ...]] | None:
    """Find a known error message, such as one from `pvecm`, anywhere in a line of text.

    Returns:
        A tuple of (key of the error in `command_errors.toml`, variable parts of the message), or None if the line
        contains no known error.
    """
    if _ANY_ERROR.search(line) is None:
        return None
    matches = ((name, re.search(pattern, line)) for name, pattern in COMMAND_ERROR_PATTERNS.items())
    return next((name, match.groups("")) for name, match in matches if match is not None)
