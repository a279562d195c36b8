"""The lines of a situation's scripts (``situations`` says what they mean) as steps to take, one after the other."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

BY_HAND = re.compile(r"(pve[\d,]+|all|one)([#?!]) (.*)")


class Typed(NamedTuple):
    """A command. ``how``: ``#`` once, ``!`` once, and it may be refused, ``?`` until it succeeds.

    ``advised``: as the recipe has it, with ``own`` words to fill in, and ``until`` what it answers at last.
    """

    where: str
    how: str
    command: str
    advised: tuple[str, str] | None = None
    own: Mapping[str, str] = {}
    until: str = ""


class Happens(NamedTuple):
    """Something that happens to machines, not on them."""

    verb: str
    about: list[str]


def steps(script: str, recipe: Sequence[tuple[str, str]] = ()) -> Iterator[Typed | Happens]:
    """``recipe``: its commands, which the script types in their order, if it does not go back or skip one."""
    at = 0
    for line in filter(None, (line.partition("  #")[0].strip() for line in script.splitlines())):
        verb, _, rest = line.partition(" ")
        if by_hand := BY_HAND.fullmatch(line):
            yield Typed(by_hand[1], by_hand[2], by_hand[3])
        elif verb == "edit":
            yield Typed("one", "#", f"edit-conf {rest}")
        elif verb in ("skip", "back"):
            at += int(rest or 1) * (1 if verb == "skip" else -1)
        elif verb in ("type", "until"):
            words = shlex.split(rest)
            own = dict(word.split("=", 1) for word in words if re.match(r"\w+=", word))
            about = [word for word in words if not re.match(r"\w+=", word)]
            count = int(about[0]) if verb == "type" and about else 1
            for where, command in recipe[at : at + count]:
                yield Typed(where, "#", command, (where, command), own, about[0] if verb == "until" else "")
            at += count
        else:
            yield Happens(verb, rest.split())
