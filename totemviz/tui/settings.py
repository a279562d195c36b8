"""User settings, read from a TOML file and from environment variables.

`totemviz settings` prints the effective settings and the location of the file. Each setting except `keys` has an
environment variable, such as `TOTEMVIZ_THEME`, that overrides the file. `NO_COLOR` is also honored. The app
writes two settings itself when the user changes them: `theme` and `inspector`.

Invalid settings never prevent startup, because commands and themes change between versions. They are ignored and
reported in `Settings.ignored`.
"""

import os
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Annotated, Any, NamedTuple

import msgspec

from totemviz.errors import UserError, suggest_names
from totemviz.fileio.atomic import write_atomic
from totemviz.fileio.format_numbers import NewerFormatError, read_format_number
from totemviz.fileio.storage_paths import get_settings_path, write_private_file
from totemviz.fileio.strict_toml import parse_toml, parse_validation_error
from totemviz.filetypes.small_text import read_small_text
from totemviz.tui.commands.table import COMMANDS, Keymap, parse_key

SETTINGS_FORMAT = 1
"""Increase this if you rename a setting or a command, and add the change to `_upgrade_settings`."""

MIN_SPEED = 0.0001
MAX_SPEED = 1000.0
MAX_WARNINGS = 20
"""Maximum number of ignored settings that are reported."""


class _SettingsError(UserError):
    """The settings file isn't valid TOML."""


class _Assignment(NamedTuple):
    """An unvalidated value of a setting. `source` identifies its origin in warnings."""

    source: str
    name: str
    value: object


class Settings(msgspec.Struct, frozen=True):
    """The effective user settings.

    Attributes:
        theme: The name of the color theme.
        speed: The playback speed. At 1, an idle ring runs in real time.
        animations: Whether the token and the messages slide, and puzzles and exercises play automatically.
        inspector: Whether the Cluster view opens with the inspector.
        tour: Whether to begin with the start screen instead of the sandbox.
        page: The URL of the web version, which share links point to, or "".
        keys: Custom keys, by command ID. A command that has lost a default key to another has its remaining keys.
        ignored: One warning for each invalid setting, with its source and a fix.
    """

    theme: str = "totemviz-dark"
    speed: Annotated[float, msgspec.Meta(ge=MIN_SPEED, le=MAX_SPEED)] = 1.0
    animations: bool = True
    inspector: bool = False
    tour: bool = True
    page: str = ""
    keys: dict[str, str] = {}
    ignored: tuple[str, ...] = ()


SETTING_DESCRIPTIONS = {
    "theme": "The color theme.",
    "speed": "The playback speed. At 1, an idle ring runs in real time.",
    "animations": "Whether the token and the messages slide, and puzzles and exercises play automatically.",
    "inspector": "Whether the Cluster view opens with the inspector.",
    "tour": "Whether to begin with the start screen instead of the sandbox.",
    "page": "The URL of the web version. If it is set, a shared run is a link.",
}


def load_settings(path: Path | None = None, environment: Mapping[str, str] = os.environ) -> Settings:
    """Load the settings file and apply the overrides from the environment.

    `path` defaults to the user's settings file. A missing file isn't an error. Other problems are reported in
    `Settings.ignored`.
    """
    path = path or get_settings_path()
    ignored: list[str] = []
    file = _read_settings_file(path, ignored)
    values: dict[str, Any] = {}
    for source, name, value in _iter_assignments(file, path, environment):
        try:
            values |= _validate_setting(name, value)
        except ValueError as error:
            message, _ = parse_validation_error(str(error))
            ignored.append(f"{source}: {message}")
    keys = _read_custom_keys(file, path, ignored)
    return Settings(**values, keys=keys, ignored=tuple(ignored[:MAX_WARNINGS]))


def _iter_assignments(file: dict[str, Any], path: Path, environment: Mapping[str, str]) -> Iterator[_Assignment]:
    """Yield the settings in the file, and then the environment variables, which take precedence."""
    for name, value in file.items():
        if name != "keys":
            yield _Assignment(f"{path}: {name}", name, value)
    for name in SETTING_DESCRIPTIONS:
        variable = f"TOTEMVIZ_{name.upper()}"
        if environment.get(variable):
            yield _Assignment(variable, name, environment[variable])


def _read_settings_file(path: Path, ignored: list[str]) -> dict[str, Any]:
    """Return the content of the file, or {} if it can't be read. Problems are appended to `ignored`."""
    try:
        file = parse_toml(read_small_text(path), path, dict[str, Any], _SettingsError, lambda _: "")
        return _upgrade_settings(file, path, ignored)
    except FileNotFoundError:
        pass
    except OSError as error:
        ignored.append(f"{path}: {error.strerror}")
    except _SettingsError as error:
        ignored.append(f"{error} (the whole file is ignored)")
    except UserError as error:
        ignored.append(str(error))
    return {}


def _upgrade_settings(file: dict[str, Any], path: Path, ignored: list[str]) -> dict[str, Any]:
    """Return the settings of a parsed file in the current format. Raise `NewerFormatError` if that is impossible."""
    try:
        read_format_number(file, SETTINGS_FORMAT, path)
    except NewerFormatError:
        raise
    except UserError as error:
        ignored.append(str(error))
    settings = {name: value for name, value in file.items() if name != "format"}
    keys = _as_table(settings.get("keys"))
    has_compare_key = isinstance(keys.get("compare"), str)  # An unquoted compare.next makes it a table.
    if has_compare_key and not keys.get("compare.choose"):
        keys["compare.choose"] = keys.pop("compare")
    return settings


def _read_custom_keys(file: dict[str, Any], path: Path, ignored: list[str]) -> dict[str, str]:
    """Return the valid keys of the file by command ID. Problems are appended to `ignored`."""
    keys: dict[str, Any] = {}
    for name, value in _as_table(file.get("keys")).items():  # TOML parses an unquoted step.next as a nested table.
        if nested := _as_table(value):
            keys |= {f"{name}.{suffix}": key for suffix, key in nested.items()}
        else:
            keys[name] = value
    # `totemviz settings` writes "" for a command without a key, and a later version can give that command a key.
    keys = {name: key for name, key in keys.items() if key != ""}
    for name in [*keys]:
        try:
            keys[name] = _parse_keys(keys[name])
        except ValueError as error:
            keys[name] = ""
            ignored.append(f"{path}: The keys of {name!r} are invalid. {error}")
    for name in sorted(keys, key=lambda name: name != "palette"):  # The other checks depend on the palette's key.
        if keys[name] and (problem := _check_custom_key(keys, name)):
            keys[name] = ""
            ignored.append(f"{path}: {problem}")
    keys = {name: value for name, value in keys.items() if value}
    # A custom key displaces a default key, because a later version can add a default that the user already uses.
    taken = {key for value in keys.values() for key in value.split(",")}
    for command in COMMANDS:
        if command.id not in keys and taken.intersection(command.key_names):
            keys[command.id] = ",".join(key for key in command.key_names if key not in taken)
    return keys


def _parse_keys(value: object) -> str:
    """Convert a comma-separated list of keys to Textual's key names. Raise `ValueError` if the list is invalid."""
    if not isinstance(value, str):
        raise ValueError('Write them as in "right,l", or remove the line.')
    return ",".join(parse_key(name.strip()) for name in value.split(","))


def _as_table(value: object) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}


def _validate_setting(name: str, value: object) -> dict[str, Any]:
    """Return `{name: value}` with the value converted to its type, or raise `ValueError`."""
    if name not in SETTING_DESCRIPTIONS:
        raise ValueError(f"unknown setting; {suggest_names((*SETTING_DESCRIPTIONS, 'keys'))}")
    value = getattr(msgspec.convert({name: value}, Settings, strict=False), name)
    if name == "theme" and value != Settings().theme:
        from textual.theme import BUILTIN_THEMES  # noqa: PLC0415 - needed only for a custom theme

        from totemviz.views.drawing.theme import THEMES  # noqa: PLC0415

        names = [*(theme.name for theme in THEMES), *BUILTIN_THEMES]
        if value not in names:
            raise ValueError(f"unknown theme; {suggest_names(names, str(value))}")
    return {name: value}


def _check_custom_key(keys: Mapping[str, Any], command_id: str) -> str:
    """Return why the custom keys of a command are invalid, or "" if they are valid."""
    defaults = {command.id: command.keys for command in COMMANDS}
    if command_id not in defaults:
        return f"There is no command {command_id!r}. Run `totemviz settings` to list the commands."
    # The palette can't lose its key, because it is the only way to reach the commands that have none.
    reserved = {**keys, "palette": keys.get("palette") or defaults["palette"]}
    command_by_key: dict[str, str] = {}
    for other_id in defaults:
        if other_id != command_id:
            command_by_key |= dict.fromkeys(reserved.get(other_id, "").split(","), other_id)
    for name in keys[command_id].split(","):
        if name in command_by_key:
            return f"{name!r} is already the key of {command_by_key[name]!r}. Change one of the two keys."
    return ""


def format_settings(settings: Settings, prefix: str = "") -> str:
    """Format the settings and all key bindings as a TOML file, with a comment that describes each line.

    `prefix` goes in front of each setting. Pass "# " to comment all settings out.
    """

    def format_line(name: str, value: object, description: str) -> str:
        assignment = f"{name} = {msgspec.json.encode(value).decode()}"
        return f"{prefix}{assignment:<46} # {description}"

    lines = [
        format_line(name, getattr(settings, name), description) for name, description in SETTING_DESCRIPTIONS.items()
    ]
    keys = [format_line(f'"{command.id}"', command.keys, command.title) for command in Keymap(settings.keys).values()]
    return "\n".join([f"format = {SETTINGS_FORMAT}", *lines, "", "[keys]", *keys, ""])


def save_setting(name: str, value: str | bool) -> str:
    """Change a setting in the user's settings file, and keep its other lines. A missing file is created.

    Returns:
        A sentence about why the file wasn't changed, as when it is invalid or from a newer version, or "" if it was.
    """
    try:
        _write_setting(name, value)
    except OSError as error:
        return f"{error.filename}: {error.strerror}."
    except UserError as error:
        return str(error)
    return ""


def _write_setting(name: str, value: str | bool) -> None:
    import tomlkit  # noqa: PLC0415 - slow to import

    path = get_settings_path()
    template = format_settings(Settings(), "# ")
    if not os.path.lexists(path):
        write_private_file(path, template)
    text = read_small_text(path)
    file = parse_toml(text, path, dict[str, Any], _SettingsError, lambda _: "")
    read_format_number(file, SETTINGS_FORMAT, path)
    if name not in file:  # Use the template's line, which would be a duplicate if the user uncommented it later.
        (line,) = (line for line in template.splitlines() if line.startswith(f"# {name} "))
        text = text.replace(line, line.removeprefix("# "), 1)
    document = tomlkit.parse(text)
    document[name] = value
    write_atomic(path, tomlkit.dumps(document))
