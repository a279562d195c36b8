"""What people write in TOML, read strictly: every error names its line.

Scenarios, lessons and settings are such files. They may come from strangers: what would take the parser minutes or all
memory is refused before it sees it, and what asks for too much (``limits``) after.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Callable
from typing import Any, TypeVar

import msgspec

from totemviz.errors import UserError
from totemviz.sim.limits import MIB, SCENARIO_BYTES_MAX, beyond
from totemviz.units import Duration

Form = TypeVar("Form")


SHOWN_MAX = 400
"""Characters of an error; a value that is quoted in it may be of any length."""

_LONG_KEY = re.compile(r"(?:^|[\[{,])[ \t]*(?:[\w\"'-]+[ \t]*\.[ \t]*){16}", re.MULTILINE)
"""A key of so many parts that the parser's time, their square, counts."""


class TomlError(UserError):
    """What is wrong, behind the number of the line on which it stands."""


def line_of(text: str, place: list[str]) -> int:
    """Line in the TOML where a place like ['interventions', '1', 'node'] stands; its table's, or 1, if it is absent."""
    header: list[str] = []
    counts: dict[tuple[str, ...], int] = {}
    best = 1
    for number, line in enumerate(text.splitlines(), start=1):
        if match := re.match(r"\s*(\[\[?)\s*([\w.\-]+)\s*\]", line):
            header, (*above, name) = [], match[2].split(".")
            for part in above:  # a table in a list belongs to its latest element
                header.append(part)
                header += [str(counts[tuple(header)])] if tuple(header) in counts else []
            header.append(name)
            if match[1] == "[[":
                counts[tuple(header)] = index = counts.get(tuple(header), -1) + 1
                header.append(str(index))
            best = number if header == place[: len(header)] else best
        elif match := re.match(r"\s*([\w\-\"']+)\s*=", line):
            key = [*header, match[1].strip("\"'")]
            if key == place[: len(key)]:
                return number
    return best


def read(text: str, form: type[Form], mend: Callable[[str], str]) -> Form:
    """A TOML text as a struct of this form; durations are text with a unit.

    Raises TomlError; to what does not fit the form ``mend`` adds what may be written there instead, given what is
    wrong.
    """
    if len(text) > SCENARIO_BYTES_MAX:
        raise TomlError(f"1: it has more than {SCENARIO_BYTES_MAX // MIB} MiB; take something out")
    if found := _LONG_KEY.search(text):
        number = text.count("\n", 0, found.start()) + 1
        raise TomlError(f"{number}: a key of so many parts means nothing here; take it out")
    try:
        tree = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        match = re.search(r"\(at line (\d+), column (\d+)\)", str(error))
        line = match[1] if match else str(text.count("\n") + 1)
        what = re.sub(r"\s*\(at .*\)", "", str(error))
        raise TomlError(f"{line}: {_shown(what)}; mend the TOML") from None
    except ValueError:
        raise TomlError("1: a number has thousands of digits; mend the TOML") from None
    except RecursionError:
        raise TomlError("1: brackets stand in each other without end; take them out") from None
    try:
        made = msgspec.convert(tree, form, dec_hook=decode_duration)
    except msgspec.ValidationError as error:
        what, place = split_place(str(error))
        raise TomlError(f"{line_of(text, place)}: {_shown(what)}{mend(what)}") from None
    if problem := beyond(made):
        raise TomlError(f"{line_of(text, problem[0])}: {problem[1]}")
    return made


def _shown(what: str) -> str:
    return what if len(what) <= SHOWN_MAX else f"{what[: SHOWN_MAX // 2]} … {what[-SHOWN_MAX // 2 :]}"


def decode_duration(kind: type, value: Any) -> Any:
    """Hook for msgspec: durations are text with a unit. Raises ValueError that says so."""
    if not issubclass(kind, Duration):
        raise NotImplementedError
    if not isinstance(value, str):
        raise ValueError(f"{value!r} needs a unit, e.g. 250ms or 6s")
    return kind.parse(value)


WANTED = {"bool": "true or false", "int": "a whole number", "float": "a number", "str": "a text", "array": "a list"}
"""msgspec's names of types, for who does not program."""


def split_place(message: str) -> tuple[str, list[str]]:
    """Take a message of msgspec apart, and say in plain words which type was expected.

    '… - at `$.interventions[1].node`' gives ('…', ['interventions', '1', 'node']).
    """
    what, _, where = message.partition(" - at ")
    what = re.sub(r"Expected `(\w+)`(, got `\w+`)?", lambda found: f"write {WANTED.get(found[1], found[1])}", what)
    place = re.findall(r"[A-Za-z_][A-Za-z_0-9]*|\d+", where.strip("`").removeprefix("$"))
    if match := re.search(r"unknown field `(.*)`", what):
        place.append(match[1])
    return what, place
