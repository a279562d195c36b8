"""What the user sets: one small TOML file, and environment variables that win over it.

``totemviz settings`` prints it with all that is in force, and where it is. ``TOTEMVIZ_THEME`` and so on, one for each
but the keys, win over the file; ``NO_COLOR`` is honoured.

Nothing in it can keep the program from starting: commands and themes come and go with versions. What means nothing is
ignored, and ``Settings.ignored`` has one line on it with file and mend.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any

import msgspec

from totemviz.errors import UserError, use_one_of
from totemviz.fileio.atomic import read_small_text
from totemviz.session.paths import settings_file
from totemviz.sim.strict_toml import TomlError, read, split_place
from totemviz.tui.keymap import KEYS, Key

SPEED_MIN, SPEED_MAX = 0.0001, 1000.0
IGNORED_MAX = 20
"""With more lines than these the first ones say enough."""


class Settings(msgspec.Struct, frozen=True):
    """The settings in force, and a line on each that is not. ``keys`` maps a command's id to its keys."""

    theme: str = "totemviz-dark"
    speed: Annotated[float, msgspec.Meta(ge=SPEED_MIN, le=SPEED_MAX)] = 1.0
    tour: bool = True
    page: str = ""
    keys: dict[str, str] = {}
    ignored: tuple[str, ...] = ()


FIELDS = {
    "theme": "any theme of the palette",
    "speed": "virtual seconds per second when a run plays",
    "tour": "begin with the first lesson, later on the start screen",
    "page": "where this program is a web page: what is shared is a link to it",
}


def load_settings(path: Path | None = None, environment: Mapping[str, str] = os.environ) -> Settings:
    """The settings of a file (the user's own if none is named) under those of the environment.

    A file that does not exist sets nothing.
    """
    path = path or settings_file()
    ignored: list[str] = []
    file: dict[str, Any] = {}
    try:
        file = read(read_small_text(path), dict[str, Any], lambda _: "")
    except FileNotFoundError:
        pass
    except OSError as error:
        ignored.append(f"{path}: {error.strerror}")
    except TomlError as error:
        ignored.append(f"{path}:{error}; until then nothing in this file counts")
    except UserError as error:
        ignored.append(str(error))
    given = [(f"{path}: {name}", name, value) for name, value in file.items() if name != "keys"]
    names = {f"TOTEMVIZ_{name.upper()}": name for name in FIELDS}
    given += [(where, name, environment[where]) for where, name in names.items() if environment.get(where)]
    found: dict[str, Any] = {}
    for where, name, value in given:
        try:
            found |= _checked(name, value)
        except ValueError as error:
            ignored.append(f"{where}: {split_place(str(error))[0]}")
    keys: dict[str, Any] = {}
    for name, value in _table(file.get("keys")).items():  # stage.next without quotes is a table to TOML
        keys |= {f"{name}.{part}": key for part, key in _table(value).items()} or {name: value}
    for name in [*keys]:
        if problem := _key_problem(keys, name):
            del keys[name]
            ignored.append(f"{path}: {problem}")
    return Settings(**found, keys=keys, ignored=tuple(ignored[:IGNORED_MAX]))


def _table(value: object) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}


def _checked(name: str, value: object) -> dict[str, Any]:
    """One setting as it is to be. Raises ValueError if it means nothing."""
    if name not in FIELDS:
        raise ValueError(f"there is no such setting; {use_one_of((*FIELDS, 'keys'))}")
    value = getattr(msgspec.convert({name: value}, Settings, strict=False), name)
    if name == "theme" and value != Settings().theme:
        from textual.theme import BUILTIN_THEMES  # noqa: PLC0415 - only who sets a theme needs the list

        from totemviz.tui.theme import THEMES  # noqa: PLC0415

        names = [*(theme.name for theme in THEMES), *BUILTIN_THEMES]
        if value not in names:
            raise ValueError(f"there is no such theme; {use_one_of(names, str(value))}")
    return {name: value}


def remapped(keymap: Mapping[str, str]) -> tuple[Key, ...]:
    """All commands with the user's keys instead of ours, shown as they are to be pressed."""
    return tuple(
        key._replace(keys=keymap[key.id], shown=keymap[key.id].split(",")[0].strip()) if key.id in keymap else key
        for key in KEYS
    )


def _key_problem(keymap: Mapping[str, Any], key_id: str) -> str:
    if all(key.id != key_id for key in KEYS):
        return f"there is no command {key_id!r}; totemviz settings lists them"
    if not isinstance(keymap[key_id], str):
        return f"{key_id!r} has no key; write keys as 'right,l', or leave the line out"
    wanted = [part.strip() for part in keymap[key_id].split(",")]
    if not all(wanted):
        return f"{key_id!r} has an empty key; write keys as 'right,l', or leave the line out"
    taken = {
        part.strip(): other.id
        for other in KEYS
        if other.id != key_id
        for part in str(keymap.get(other.id, other.keys)).split(",")
    }
    twice = next((part for part in wanted if part in taken), "")
    return f"{twice!r} is already the key of {taken[twice]!r}; give that another key too" if twice else ""


def as_toml(settings: Settings, mark: str = "") -> str:
    """A settings file with all of these in it, each behind ``mark``."""

    def line(name: str, value: object, words: str) -> str:
        return f"{mark}{f'{name} = {msgspec.json.encode(value).decode()}':<46} # {words}"

    lines = [line(name, getattr(settings, name), words) for name, words in FIELDS.items()]
    keys = [line(f'"{key.id}"', key.keys, key.help) for key in remapped(settings.keys)]
    return "\n".join([*lines, "", "[keys]", *keys, ""])
