"""The schema of corosync.conf: the keys of each section and their valid values.

The schema is defined in `conf_schema.toml`. Most invalid values make corosync exit
(`coroparse.c: main_config_parser_cb`, `logconfig.c`, and `totemconfig.c`). For some switches, corosync only checks for
one keyword and silently treats any other value as the opposite. See `LenientKeywordChoice`.
"""

import re
import tomllib
from collections.abc import Mapping, Sequence
from difflib import get_close_matches
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from totemviz.protocols.totem.config import TOTEM_KEYS

LINKS_MAX = 8
_RAW_SCHEMA = tomllib.loads(Path(__file__).with_name("conf_schema.toml").read_text(encoding="utf-8"))
FIXED_KEYS: tuple[str, ...] = tuple(_RAW_SCHEMA.pop("fixed"))
"""The keys that can't change while corosync is running."""

_INTEGER = re.compile(r"[+-]?[0-9]+\Z")
_MAX_DIGITS = 30
"""A longer number is outside every valid range, so it isn't converted."""


class IntegerRange(msgspec.Struct, frozen=True):
    """A rule for a value in corosync.conf, which must be an integer from `low` to `high`, inclusive."""

    low: int
    high: int


class KeywordChoice(msgspec.Struct, frozen=True):
    """A rule for a value in corosync.conf, which must be one of `keywords`, or any integer if `allows_integer`."""

    keywords: tuple[str, ...]
    allows_integer: bool = False


class LenientKeywordChoice(msgspec.Struct, frozen=True):
    """A rule for a value in corosync.conf that should be one of `keywords`.

    Corosync doesn't reject other values, but silently treats them as `fallback`, so `check_value` only warns.
    """

    keywords: tuple[str, ...]
    fallback: str


type ValueRule = IntegerRange | KeywordChoice | LenientKeywordChoice | None
"""The rule for a key's value. None accepts any text."""

_INTEGER_RANGES = {f"u{bits}": IntegerRange(0, 2**bits - 1) for bits in (8, 16, 32, 64)}
_INTEGER_RANGES["i32"] = IntegerRange(-(2**31), 2**31 - 1)


def _parse_rule(definition: Any) -> ValueRule:
    """Convert a key's definition in `conf_schema.toml`: a type name, a list of keywords, or a table."""
    if isinstance(definition, str):
        return _INTEGER_RANGES.get(definition)
    if isinstance(definition, list):
        return KeywordChoice(tuple(definition))
    keywords = tuple(definition["words"])
    if "otherwise" in definition:
        return LenientKeywordChoice(keywords, definition["otherwise"])
    return KeywordChoice(keywords, allows_integer=True)


def _load_schema() -> dict[str, dict[str, ValueRule]]:
    schema = {
        section: {key: _parse_rule(definition) for key, definition in keys.items()}
        for section, keys in _RAW_SCHEMA.items()
    }
    schema["totem"] |= dict.fromkeys(TOTEM_KEYS, _INTEGER_RANGES["u32"])
    # The `logging` section accepts the same keys as a subsystem's section, except for the subsystem's name.
    schema["logging"] |= schema["logging.logger_subsys"]
    del schema["logging"]["subsys"]
    return schema


CONF_SCHEMA: Mapping[str, Mapping[str, ValueRule]] = _load_schema()
"""The rule for each key, by dotted section path and key name."""

UNCHECKED_SECTIONS = (
    "resources",
    "uidgid",
    "service",
    "amf",
    "nozzle",
    "pload",
    "quorum.device",
    "logging.logging_daemon",
)
"""Sections that don't affect the ring or quorum. Unknown keys in them are accepted silently."""


REQUIRED_KEYS = {"logging.logger_subsys": "subsys"}
"""The key that corosync requires in each of these sections."""

ALLOWED_KEYS = {"uidgid": ("uid", "gid")}
"""The only keys that corosync accepts in each of these sections."""


class ValueCheck(NamedTuple):
    """Whether corosync rejects a value, and an error or warning `message`, which is "" for a valid value."""

    is_rejected: bool
    message: str = ""


def check_value(value: str, rule: ValueRule) -> ValueCheck:
    """Check the `value` of a key in corosync.conf against its `rule` from `CONF_SCHEMA`. None accepts any text."""
    if isinstance(rule, IntegerRange):
        hint = f"use {rule.low} to {rule.high}"
        if not _INTEGER.match(value):
            return ValueCheck(is_rejected=True, message=f"{value!r} is not a whole number; {hint}")
        if len(value) > _MAX_DIGITS or not rule.low <= int(value) <= rule.high:
            return ValueCheck(is_rejected=True, message=f"{value[:_MAX_DIGITS]} is out of range; {hint}")
    elif isinstance(rule, KeywordChoice):
        is_allowed_integer = rule.allows_integer and _INTEGER.match(value)
        if value not in rule.keywords and not is_allowed_integer:
            choices = (*rule.keywords, "a whole number") if rule.allows_integer else rule.keywords
            if value == "none":  # The user probably wants to turn the feature off.
                choices += ("no such line",)
            return ValueCheck(is_rejected=True, message=f"{value!r} is not allowed; use {format_alternatives(choices)}")
    elif isinstance(rule, LenientKeywordChoice) and value not in rule.keywords:
        warning = f"{value!r} is not {format_alternatives(rule.keywords)}; corosync treats it as {rule.fallback}"
        return ValueCheck(is_rejected=False, message=warning)
    return ValueCheck(is_rejected=False)


def correct_keyword_in_line(line: str) -> str:
    """Return a `key: value` line of corosync.conf with an invalid value replaced by the most similar valid keyword.

    If no keyword is similar, return "", so that the default applies. Lines without an invalid keyword are returned
    unchanged.
    """
    key, _, value = line.partition(":")
    rules = (keys.get(key.strip()) for keys in CONF_SCHEMA.values())
    choice = next((rule for rule in rules if isinstance(rule, KeywordChoice)), None)
    if choice is None or "{" in line:
        return line
    if not check_value(value.strip(), choice).is_rejected:
        return line
    matches = get_close_matches(value.strip(), choice.keywords, n=1)
    return f"{key}: {matches[0]}" if matches else ""


def format_alternatives(choices: Sequence[str]) -> str:
    """Join `choices` in the form `a, b or c`."""
    if len(choices) <= 1:
        return "".join(choices)
    *leading, last = choices
    return f"{', '.join(leading)} or {last}"
