"""The keys of corosync.conf: what each section may hold and what corosync does with a value it does not expect.

The table is ``keys.toml``. Most bad values end corosync (``coroparse.c: main_config_parser_cb``, ``logconfig.c``,
``totemconfig.c``). Some words are only compared with the one that switches something on; any other is silently taken as
the opposite: ``Lenient``.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Mapping, Sequence
from difflib import get_close_matches
from pathlib import Path
from typing import Any, TypeAlias

import msgspec

from totemviz.totem.config import KEYS as TOTEM_KEYS

LINKS_MAX = 8
_TABLE = tomllib.loads(Path(__file__).with_name("conf_schema.toml").read_text(encoding="utf-8"))
FIXED_KEYS: tuple[str, ...] = tuple(_TABLE.pop("fixed"))
"""Those that cannot change while corosync runs."""

_INTEGER = re.compile(r"[+-]?[0-9]+\Z")


class Range(msgspec.Struct, frozen=True):
    """A whole number from ``low`` to ``high``."""

    low: int
    high: int


class Words(msgspec.Struct, frozen=True):
    """One of some words; ``but_integer``: or any whole number."""

    words: tuple[str, ...]
    but_integer: bool = False


class Lenient(msgspec.Struct, frozen=True):
    """One of some words; corosync takes every other as ``otherwise`` without a word."""

    words: tuple[str, ...]
    otherwise: str


Rule: TypeAlias = Range | Words | Lenient | None
"""What a value may be; None: any text."""

_NUMBERS = {f"u{bits}": Range(0, 2**bits - 1) for bits in (8, 16, 32, 64)} | {"i32": Range(-(2**31), 2**31 - 1)}


def _rule(given: Any) -> Rule:
    if isinstance(given, str):
        return _NUMBERS.get(given)
    if isinstance(given, list):
        return Words(tuple(given))
    words = tuple(given["words"])
    return Lenient(words, given["otherwise"]) if "otherwise" in given else Words(words, but_integer=True)


def _keys() -> dict[str, dict[str, Rule]]:
    found = {section: {key: _rule(given) for key, given in keys.items()} for section, keys in _TABLE.items()}
    found["totem"] |= dict.fromkeys(TOTEM_KEYS, _NUMBERS["u32"])
    found["logging"] |= found["logging.logger_subsys"]
    del found["logging"]["subsys"]
    return found


KEYS: Mapping[str, Mapping[str, Rule]] = _keys()
"""By section, those within another one with a dot."""

FREE_SECTIONS = ("resources", "uidgid", "service", "amf", "nozzle", "pload", "quorum.device", "logging.logging_daemon")
"""Sections with content that the ring and the quorum do not depend on: their keys are kept and not checked."""


REQUIRED = {"logging.logger_subsys": "subsys"}
"""Sections that corosync refuses without this key."""

ONLY = {"uidgid": ("uid", "gid")}
"""Sections that corosync refuses with any other key."""


def complaint(value: str, rule: Rule) -> tuple[bool, str]:
    """What is wrong with a value, empty if nothing is, and whether corosync refuses it."""
    if isinstance(rule, Range):
        mend = f"use {rule.low} to {rule.high}"
        if not _INTEGER.match(value):
            return True, f"{value!r} is not a whole number; {mend}"
        if len(value) > 30 or not rule.low <= int(value) <= rule.high:
            return True, f"{value[:30]} is out of range; {mend}"
    elif isinstance(rule, Words):
        if value not in rule.words and not (rule.but_integer and _INTEGER.match(value)):
            words = (*rule.words, "a whole number") if rule.but_integer else rule.words
            if value == "none":
                words += ("no such line",)
            return True, f"{value!r} is not allowed; use {either(words)}"
    elif isinstance(rule, Lenient) and value not in rule.words:
        return False, f"{value!r} is not {either(rule.words)}; corosync takes it as {rule.otherwise}"
    return False, ""


def with_allowed_word(line: str) -> str:
    """The line with the allowed word nearest to its own; without a near one an empty line, so the default counts.

    Of a key that has no such words, or has one of them, the line stays as it is.
    """
    key, _, value = line.partition(":")
    rules = [rule for keys in KEYS.values() if isinstance(rule := keys.get(key.strip()), Words)]
    if not rules or "{" in line or not complaint(value.strip(), rules[0])[0]:
        return line
    near = get_close_matches(value.strip(), rules[0].words, 1)
    return f"{key}: {near[0]}" if near else ""


def either(words: Sequence[str]) -> str:
    """The words as an enumeration: ``a, b or c``."""
    return f"{', '.join(words[:-1])} or {words[-1]}" if len(words) > 1 else "".join(words)
