"""Strict loading of TOML files, with a line number in every error.

Scenarios, lessons, and settings use this loader. They might be untrusted, so input that would make the parser slow or
exhaust memory is rejected before parsing.
"""

import re
import tomllib
import unicodedata
from collections.abc import Callable
from typing import Any

import msgspec

from totemviz.errors import UserError
from totemviz.units import MIB, Duration

MAX_TOML_BYTES = 2 * MIB
"""Maximum size of the text that is parsed as TOML."""

MAX_ERROR_LENGTH = 400
"""Maximum length of an error message, which might quote an arbitrarily long value."""

_LONG_KEY = re.compile(r"(?:^|[\[{,])[ \t]*(?:[\w\"'-]+[ \t]*\.[ \t]*){16}", re.MULTILINE)
"""Matches a dotted key with so many parts that the parser's quadratic running time matters."""

_TYPOGRAPHIC_CATEGORIES = ("Z", "P", "Sm", "Sk", "Cf")
"""The Unicode categories of spaces, punctuation, mathematical signs, accents, and invisible characters."""

_LENGTH_ERROR = re.compile(r"Expected `(array|str)` of length ([<>]=) (\d+)")
_TABLE_HEADER = re.compile(r"\s*(\[\[?)\s*([\w.\-]+)\s*\]")
_ASSIGNED_KEY = re.compile(r"\s*([\w\-\"']+)\s*=")


def find_line_number(text: str, key_path: list[str]) -> int:
    """Return the line number of a key path, such as `["interventions", "1", "node"]`, in TOML text.

    Lines are counted from 1, and a number in the path is a zero-based index into an array of tables. If the key is
    missing, this returns the line of the nearest enclosing table, or 1.
    """
    table_path: list[str] = []
    last_indexes: dict[tuple[str, ...], int] = {}
    table_line = 1
    for number, line in enumerate(text.splitlines(), start=1):
        if match := _TABLE_HEADER.match(line):
            brackets, dotted_name = match.groups()
            table_path = _resolve_table_name(dotted_name, last_indexes)
            is_array_element = brackets == "[["
            if is_array_element:
                array = tuple(table_path)
                index = last_indexes[array] + 1 if array in last_indexes else 0
                last_indexes[array] = index
                table_path.append(str(index))
            if table_path == key_path[: len(table_path)]:
                table_line = number
        elif match := _ASSIGNED_KEY.match(line):
            key = [*table_path, match[1].strip("\"'")]
            if key == key_path[: len(key)]:
                return number
    return table_line


def _resolve_table_name(dotted_name: str, last_indexes: dict[tuple[str, ...], int]) -> list[str]:
    """Return the key path of a table. A table within an array of tables belongs to the array's latest element.

    `last_indexes` maps each array's key path to the index of that element.
    """
    *parents, name = dotted_name.split(".")
    key_path = []
    for parent in parents:
        key_path.append(parent)
        if tuple(key_path) in last_indexes:
            key_path.append(str(last_indexes[tuple(key_path)]))
    return [*key_path, name]


def parse_toml[T](
    text: str,
    path: object,
    struct_type: type[T],
    error_type: type[UserError],
    get_hint: Callable[[str], str],
    prepare: Callable[[Any], Any] | None = None,
) -> T:
    """Parse the TOML text of the file `path` into a struct. Durations are written as strings with a unit.

    `get_hint` receives the message of a schema error, and returns text to append to it. `prepare` converts the
    parsed document before it is validated.

    Raises:
        UserError: The text is malformed, doesn't fit the schema, or exceeds a limit. The error is an `error_type`, and
            its message has the form `FILE:LINE: description`.
    """
    tree = _load_document(text, path, error_type)
    if prepare is not None:
        tree = prepare(tree)
    try:
        return msgspec.convert(tree, struct_type, dec_hook=decode_duration)
    except msgspec.ValidationError as error:
        message, key_path = parse_validation_error(str(error))
        line = find_line_number(text, key_path)
        hint = "" if _LENGTH_ERROR.match(str(error)) else get_hint(message)  # That message already has the fix.
        raise error_type(f"{path}:{line}: {_truncate(message)}{hint}") from None


def escape_long_keys(text: str) -> str:
    """Return generated TOML in which no string resembles a long dotted key, which `parse_toml` would refuse."""
    return _LONG_KEY.sub(lambda match: match[0].replace(".", r"\u002E"), text)


def _load_document(text: str, path: object, error_type: type[UserError]) -> Any:
    """Return the parsed document, or raise `error_type` if the text exceeds a limit or isn't TOML."""
    if len(text) > MAX_TOML_BYTES:
        raise error_type(f"{path}:1: the file is larger than {MAX_TOML_BYTES // MIB} MiB; reduce its size")
    if long_key := _LONG_KEY.search(text):
        number = text.count("\n", 0, long_key.start()) + 1
        raise error_type(f"{path}:{number}: this dotted key has too many parts; remove it")
    try:
        return tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise error_type(f"{path}:{error.lineno}: {_describe_syntax_error(error)}") from None
    except ValueError:
        raise error_type(f"{path}:1: a number has too many digits; use a smaller number") from None
    except RecursionError:
        raise error_type(f"{path}:1: arrays or tables are nested too deeply; remove some brackets") from None


def _describe_syntax_error(error: tomllib.TOMLDecodeError) -> str:
    """Return the problem and the fix. A character from a web page or a word processor is hard to see, so name it."""
    before = error.doc[error.pos - error.colno + 1 : error.pos]
    rest, _, _ = error.doc[error.pos :].partition("\n")
    # If a curly quote closes a string, the parser fails only at the end of the line.
    suspects = rest[:1] or reversed(re.findall("[‘’“”]", before))
    for character in suspects:
        if not character.isascii() and unicodedata.category(character).startswith(_TYPOGRAPHIC_CATEGORIES):
            name = f"{unicodedata.name(character).lower()} (U+{ord(character):04X})"
            return f"TOML doesn't allow the {name} here; retype the line with plain spaces and punctuation"
    return f"{_truncate(error.msg)}; fix the TOML syntax"


def _truncate(message: str) -> str:
    if len(message) <= MAX_ERROR_LENGTH:
        return message
    half = MAX_ERROR_LENGTH // 2
    return f"{message[:half]} … {message[-half:]}"


def decode_duration(kind: type, value: Any) -> Any:
    """Convert a string such as "250ms" to the `Duration` type `kind`. This is a `dec_hook` for msgspec.

    Raises:
        ValueError: The value isn't a string with a valid unit.
        NotImplementedError: `kind` isn't a `Duration` type.
    """
    if not issubclass(kind, Duration):
        raise NotImplementedError
    if not isinstance(value, str):
        raise ValueError(f"{value!r} needs a unit, such as 250ms or 6s")
    return kind.parse(value)


TYPE_DESCRIPTIONS = {
    "bool": "true or false",
    "int": "a whole number",
    "float": "a number",
    "str": "a text",
    "array": "a list",
}
"""Plain-English descriptions of the type names in msgspec errors."""

_LENGTH_MESSAGES = {
    ("array", "<="): "there are too many {name}; use at most {length}",
    ("array", ">="): "there are too few {name}; use at least {length}",
    ("str", "<="): "the text of {name} is too long; use at most {length} characters",
    ("str", ">="): "the text of {name} is too short; use {length} or more characters",
}


def parse_validation_error(error_text: str) -> tuple[str, list[str]]:
    """Split a msgspec error into a plain-English message and a key path.

    For example, the location `$.interventions[1].node` becomes `["interventions", "1", "node"]`.
    """
    message, _, location = error_text.partition(" - at ")
    key_path = re.findall(r"[A-Za-z_][A-Za-z_0-9]*|\d+", location.strip("`").removeprefix("$"))
    names = [key for key in key_path if not key.isdecimal()]  # The other keys are list indexes.
    if names and (limit := _LENGTH_ERROR.match(message)):
        kind, comparison, length = limit.groups()
        return _LENGTH_MESSAGES[kind, comparison].format(name=names[-1], length=length), key_path
    message = re.sub(
        r"Expected `(\w+)`(, got `\w+`)?",
        lambda expected: f"write {TYPE_DESCRIPTIONS.get(expected[1], expected[1])}",
        message,
    )
    if match := re.search(r"unknown field `(.*)`", message):
        key_path.append(match[1])
    return message, key_path
