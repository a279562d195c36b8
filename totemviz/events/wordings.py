"""Parses and fills in *wordings*, the text templates in `states.toml`. No other module parses them."""

import re
from collections.abc import Callable, Collection, Mapping

type NodeFormatter = Callable[[Collection[int]], str]
"""Returns the words for some node IDs, such as `A and B` or `pve1 and pve2`."""

_PLACEHOLDER_NAMES = frozenset(
    {
        "who",
        "peers",
        "next_peers",
        "next_detail",
        "links",
        "name",
        "detail",
        "left",
        "duration",
        "margin",
        "minimum",
        "separation",
        "separated",
        "awaited",
    }
)
_PLACEHOLDER = re.compile(r"\{([^{}]*)\}")  # As in `{who}`.
_PLURAL = re.compile(r"\{(?P<singular>[^{}|]*)\|(?P<plural>[^{}|]*)\}")  # As in `{was|were}`.
_OPTIONAL = re.compile(r"\[([^][]*\{[^][]*)\]")  # As in `[ for {duration}]`.


def fill(wording: str, values: Mapping[str, str], *, is_plural: bool = False) -> str:
    """Fill in a wording, such as `{who} {was|were} offline[ for {duration}]`.

    Words in brackets are omitted if a placeholder among them has no value. If any other placeholder has no value, the
    result is "".
    """

    def is_complete(words: str) -> bool:
        return all(map(values.get, _PLACEHOLDER.findall(words)))

    wording = _PLURAL.sub(r"\g<plural>" if is_plural else r"\g<singular>", wording)
    wording = _OPTIONAL.sub(lambda match: match[1] if is_complete(match[1]) else "", wording)
    if not is_complete(wording):
        return ""
    return _PLACEHOLDER.sub(lambda match: values[match[1]], wording)


def remove_note(wording: str) -> str:
    """Return a wording without the detail in parentheses at its end."""
    return wording.removesuffix("[ ({detail})]")


def check_wording(wording: str) -> None:
    """Raise `ValueError` if a wording has an unknown placeholder."""
    for field in _PLACEHOLDER.findall(_PLURAL.sub("", wording)):
        if field not in _PLACEHOLDER_NAMES:
            raise ValueError(f"{{{field}}} is neither a placeholder nor a plural")
