"""What a finding is: facts. What a kind of finding declares of itself, on its page, and how a rule is written down.

A rule looks at a ``History``, which holds logs and outputs of commands alike, and yields findings. There is no sentence
in them: those stand in ``kinds/``, and ``report`` alone puts the two together.
"""

from __future__ import annotations

import re
import tomllib
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from enum import StrEnum
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple, TypeAlias

import msgspec

from totemviz.logcatalog.matcher import row
from totemviz.replay.logs import NO_TIME, LogEntry
from totemviz.replay.logs.command_output import SHOWN
from totemviz.replay.logs.history import Before, History
from totemviz.units import MS


class Weight(StrEnum):
    """What a kind of finding says about the cluster."""

    BROKE = "broke"
    CAUSE = "cause"
    HARMLESS = "harmless"
    WELL = "well"
    """It works, as far as this shows."""
    GUESTS = "guests"
    """How long guests were off, and why so long."""
    GAP = "gap"
    """What these files do not show."""
    NOTE = "note"
    """Good to know."""


class Fate(StrEnum):
    """What a node's time is like until all is well again, the worst last."""

    STILL = "stood still"
    NO_QUORUM = "no quorum"
    CUT_OFF = "cut off"
    OFF = "away"
    RESET = "reset"


Value: TypeAlias = str | int | float | LogEntry | Before | Collection[str]
"""As the words want it: a float is a time in milliseconds, an entry its time of day, a collection names of nodes."""


class Finding(msgspec.Struct):
    """One thing that happened, or is so now. ``nodes`` are those it happened to, as the log names them.

    ``evidence``: the lines it rests on. ``case``: which of the kind's pages fits. ``values``: what the page's words may
    name. ``earlier_ms``: so long before its first line it began. ``says_why``: its own lines name the cause.
    ``is_over``: nothing is left to do about it.
    """

    nodes: tuple[str, ...]
    evidence: Sequence[LogEntry]
    case: str = ""
    values: Mapping[str, Value] = {}
    earlier_ms: float = 0.0
    says_why: bool = False
    is_over: bool = False
    kind: str = ""

    @property
    def first(self) -> LogEntry | None:
        """The first of the lines that has a time, if any has."""
        return next((entry for entry in self.evidence if entry.time_ns != NO_TIME), next(iter(self.evidence), None))

    @property
    def time_ns(self) -> int:
        """When it happened, ``NO_TIME`` if the log does not tell."""
        return self.first.time_ns if self.first is not None else NO_TIME

    @property
    def began_ns(self) -> int:
        """The same, but for what is known to have begun before its first line."""
        return self.time_ns - round(self.earlier_ms * MS)

    @property
    def is_now(self) -> bool:
        """Is it so at the moment that the output of a command shows, the last one of all?"""
        return any(entry.way == SHOWN for entry in self.evidence)


def found(
    nodes: Collection[str],
    evidence: Sequence[LogEntry],
    case: str = "",
    values: Mapping[str, Value | None] | None = None,
    *,
    earlier_ms: float = 0.0,
    says_why: bool = False,
    is_over: bool = False,
    **more: Value | None,
) -> Finding:
    """A finding; the rule it comes from gives it its kind. A value that is None, or empty, is not known."""
    every = {**(values or {}), **more}
    known = {name: value for name, value in every.items() if value is not None and not _is_empty(value)}
    return Finding(tuple(filter(None, nodes)), evidence, case, known, earlier_ms, says_why, is_over)


def _is_empty(value: Value) -> bool:
    return isinstance(value, Collection) and not isinstance(value, Before) and not value


Find: TypeAlias = Callable[[History], Iterator[Finding]]


class Kind(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What ``settle`` knows of a kind. All of it is declared on its page in ``kinds/``, and nothing else counts."""

    weight: Weight
    rank: int = 100
    """Of what broke: the smaller, the worse. The first sentence is about the worst."""
    told_by: tuple[str, ...] = ()
    """Kinds that tell the same of the same nodes, and know more: then it is not said again."""
    comes_of: tuple[str, ...] = ()
    """Kinds that explain it where they came before: nothing more is advised about it then."""
    is_sign: bool = False
    """It says nothing new beside anything else."""
    lasts_s: tuple[int, int] | None = None
    """Of what passes: for so long something may be its effect, or told by it, and so much later may it be logged."""
    late_s: int = 0
    """Of what broke: so much longer than usual after its cause it may come."""
    harmless_alone: bool = False
    """Of a cause: where nothing broke it is none."""
    everyday: bool = False
    """Not worth a look by itself."""
    heals: bool = False
    """It is over once all nodes are in one ring again."""
    needs_votes: bool = False
    """It might not have been if all nodes had been there."""
    takes_votes: bool = False
    """Whoever it happened to was missing on purpose."""
    fate: Fate | None = None
    """How the nodes that it happened to are drawn."""
    lines: tuple[str, ...] = ()
    """Names in ``trace/loglines``: each such line is one. Where that is not all there is to it, ``rules/`` has more."""
    only: str = ""
    """Of these lines those in which this regular expression is found."""


class Page(NamedTuple):
    """The words about one kind, or one of its cases (see `templates.py`)."""

    template: str = ""
    summary: str = ""
    advice: str = ""
    next_lines: str = ""
    more_evidence: str = ""
    source: str = ""


TABLES: defaultdict[str, dict[str, Any]] = defaultdict(dict)
"""The pages as they stand in the files; a table in a page is that of a case, which may stand in another file."""
for _file in sorted(Path(__file__).with_name("kinds").glob("*.toml")):
    for _name, _table in tomllib.loads(_file.read_text(encoding="utf-8")).items():
        TABLES[_name] |= _table


def _declared(table: dict[str, Any]) -> Kind:
    said = {key: value for key, value in table.items() if key not in Page._fields and not isinstance(value, dict)}
    return msgspec.convert(said, Kind)


KINDS = {kind: _declared(table) for kind, table in TABLES.items()}
_FINDS: list[tuple[str, Find]] = []


def rule(find: Find) -> Find:
    """Register a function as a rule of the kind it is named after."""
    return also(find.__name__)(find)


def also(kind: str) -> Callable[[Find], Find]:
    """Register one more rule of a kind: the same thing may show in other ways."""
    if kind not in KINDS:
        raise LookupError(f"no page is called {kind}; write one in kinds/")

    def register(find: Find) -> Find:
        _FINDS.append((kind, find))
        return find

    return register


def _said(kind: Kind, past: History) -> Iterator[Finding]:
    """What a node tells of in so many words. The page may name what stands in the first line as `args[0]` and so on."""
    lines = [line for name in kind.lines for line in getattr(row, name)]
    for host in past.hosts:
        told = sorted((one for one in host.of(*lines) if re.search(kind.only, one.text)), key=lambda one: one.time_ns)
        if told:
            yield Finding((host.name,), told, "", dict(zip(map(str, range(9)), told[0].values, strict=False)))


for _name, _kind in KINDS.items():
    if _kind.lines:
        also(_name)(partial(_said, _kind))


def ask(past: History) -> Iterator[Finding]:
    """All that any rule finds."""
    for name, find in _FINDS:
        for finding in find(past):
            finding.kind = name
            yield finding
