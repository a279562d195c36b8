"""The base class for errors that are caused by user input, and helpers for their messages."""

import re
from collections.abc import Iterable
from difflib import get_close_matches

MAX_LISTED_NAMES = 16
"""Maximum number of valid names that an error message lists in full."""


class UserError(ValueError):
    """An error in the input that the user can fix.

    The message is one line that names the input, states the problem, and ends with the fix. The command line prints the
    message and exits with code 2. The TUI shows the message and keeps running.
    """


class SimulationLimitError(UserError):
    """A simulation has stopped early because it produced too many events. Its results until then are valid."""


def _find_similar_names(unknown_name: str, names: list[str]) -> list[str]:
    """Return the names that `unknown_name` might be a typo of, or else those that share a word with it."""
    words = set(re.split("[-_]", unknown_name))
    related = [name for name in names if words.intersection(re.split("[-_]", name))]
    return get_close_matches(unknown_name, names, n=3) or related


def suggest_names(names: Iterable[str], unknown_name: str = "") -> str:
    """Return a hint, such as "use one of a, b", for an error message about an unknown name.

    Args:
        names: The valid names.
        unknown_name: The name that the user gave. If there are more than `MAX_LISTED_NAMES` valid names, the hint lists
            only those that resemble it, or all of them if none does.
    """
    candidates = [*names]
    if len(candidates) > MAX_LISTED_NAMES:
        candidates = _find_similar_names(unknown_name.lower(), candidates) or candidates
    return f"use {candidates[0]}" if len(candidates) == 1 else f"use one of {', '.join(candidates)}"
