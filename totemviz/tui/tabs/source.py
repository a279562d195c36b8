"""The code page: the function of ours that said what the event says, its lines lit, and its namesake in corosync.

Nothing is recorded for it while a run is made: an event's kind is the name of a struct, and the sources say where such
a struct is made. A log line is found by its words.
"""

from __future__ import annotations

import ast
import re
from collections import defaultdict
from collections.abc import Iterator
from functools import cache, lru_cache
from pathlib import Path
from typing import NamedTuple

import totemviz
from totemviz.totem import effects as totem
from totemviz.trace import events as ev
from totemviz.trace.events import Event, kind_of
from totemviz.tui.render.context import Moment
from totemviz.tui.render.spans import DIM, FAINT, GOOD, HEAD, ON_CURSOR, PLAIN, TOKEN, YOU, Drawing, Line, line_width
from totemviz.tui.widgets.base import Page, TextPanel

ROOT = Path(totemviz.__file__).parent
ROOMS = ("totem", "corosync", "pmxcfs", "ha", "sim")
FILES = {"totem": "totemsrp.c", "cpg": "cpg.c", "votequorum": "votequorum.c", "dfsm": "dfsm.c"}
FILES |= dict.fromkeys(("dcdb", "corosync_conf"), "dcdb.c")
"""Where the real function is that a docstring names alone, by our room or module."""

CITATION = r"`((?:[\w/]+/)?[\w-]+\.(?:c|pm|h): [\w, ]+)`|\(`+(\w+_\w+)`"
"""Matches a reference to the upstream source in a docstring, with or without the file name."""

OWN_LETTERS = 6
"""A text in the source with fewer letters of its own says nothing about where a log line comes from."""

WIRE_CLASSES = {
    "orf_token": "(?:re)?send_token",
    "mcast": "Mcast",
    "memb_join": "Join",
    "memb_commit_token": "(?:CommitToken|send_commit_token)",
    "memb_merge_detect": "MergeDetect",
    "token_hold_cancel": "HoldCancel",
}


class Function(NamedTuple):
    """A function or a table of ours: its file below ``totemviz/``, its name, its lines, and those that matter now."""

    path: str
    name: str
    first: int
    last: int
    marked: tuple[int, ...] = ()

    def lines(self) -> list[str]:
        return _lines(self.path)[self.first - 1 : self.last]

    @property
    def counterpart(self) -> str:
        """``file.c: function`` of the real programs, empty if only a simulation has such a thing."""
        told = re.search(CITATION, "\n".join(self.lines()[:24]))
        file = next((FILES[part] for part in re.split(r"[/.]", self.path) if part in FILES), "")
        return (told[1] or (f"{file}: {told[2]}" if file else "")) if told else ""


@cache
def _lines(path: str) -> list[str]:
    return (ROOT / path).read_text(encoding="utf-8").split("\n")


def _syntax_tree(path: str) -> ast.Module:
    return ast.parse("\n".join(_lines(path)))


@lru_cache(maxsize=1)
def _files() -> tuple[str, ...]:
    return tuple(str(file.relative_to(ROOT)) for room in ROOMS for file in sorted((ROOT / room).rglob("*.py")))


@lru_cache(maxsize=128)
def _functions(path: str) -> tuple[Function, ...]:
    """All functions and tables of a file, inner ones behind those around them."""
    found: list[Function] = []

    def walk(node: ast.AST, names: tuple[str, ...]) -> None:
        for child in ast.iter_child_nodes(node):
            inner = names
            if isinstance(child, ast.FunctionDef | ast.ClassDef):
                inner = (*names, child.name)
            is_outside = isinstance(node, ast.Module | ast.ClassDef)
            if isinstance(child, ast.FunctionDef) or (isinstance(child, ast.Assign) and is_outside):
                name = ".".join(inner) if isinstance(child, ast.FunctionDef) else ast.unparse(child.targets[0])
                found.append(Function(path, name, child.lineno, child.end_lineno or child.lineno))
            walk(child, inner)

    walk(_syntax_tree(path), ())
    return tuple(found)


def _around(places: list[tuple[str, int]]) -> tuple[Function, ...]:
    """The innermost functions around lines, with these marked."""
    found: dict[Function, list[int]] = defaultdict(list)
    for path, line in places:
        around = [function for function in _functions(path) if function.first <= line <= function.last]
        if around:
            found[around[-1]].append(line)
    return tuple(function._replace(marked=tuple(lines)) for function, lines in found.items())


@lru_cache(maxsize=256)
def makers_of(name: str, room: str = "") -> tuple[Function, ...]:
    """The functions (of one room) that make such a struct, or call such a function."""
    made = re.compile(rf"^(?!\s*(?:class|def|case)\b).*\b{name}\(")
    paths = (path for path in _files() if path.startswith(room) and path != "totem/wire.py")
    return _around([(path, at) for path in paths for at, line in enumerate(_lines(path), 1) if made.match(line)])


def _literals(node: ast.AST) -> Iterator[tuple[int, tuple[str, ...]]]:
    """Yield the line number and the fixed parts of every string literal below `node`, except docstrings."""
    match node:
        case ast.Expr(value=ast.Constant()):
            return
        case ast.Constant(value=str(text)):
            yield node.lineno, tuple(re.split(r"\{[^{}]*\}", text.replace("\n", "")))
        case ast.JoinedStr(values=values):
            parts = (str(value.value) if isinstance(value, ast.Constant) else "" for value in values)
            yield node.lineno, tuple(part.replace("\n", "") for part in parts)
        case _:
            for child in ast.iter_child_nodes(node):
                yield from _literals(child)


@lru_cache(maxsize=1)
def _texts() -> tuple[tuple[tuple[str, int], tuple[str, ...]], ...]:
    """Every text in our sources that may be one of a log: where, and its parts between what is filled in."""
    texts = (((path, line), parts) for path in _files() for line, parts in _literals(_syntax_tree(path)))
    return tuple((place, parts) for place, parts in texts if sum(map(len, parts)) >= OWN_LETTERS)


@lru_cache(maxsize=256)
def makers_of_line(text: str) -> tuple[Function, ...]:
    """The function (or table) with the text that a log line begins with, else with one that is a part of it."""

    def share(found: tuple[object, tuple[str, ...]]) -> tuple[bool, int]:
        return found[1][0] != "" and text.startswith(found[1][0]), sum(map(len, found[1]))

    found = max((one for one in _texts() if all(part in text for part in one[1])), key=share, default=None)
    return _around([found[0]]) if found is not None else ()


def functions_of(event: Event) -> tuple[Function, ...]:
    """Where an event was said: usually one function, sometimes a few that say the same."""
    body = event.body
    match body:
        case totem.Log():
            return makers_of_line(body.text)
        case totem.StateEntered():
            entered = makers_of("observe_state")
            return tuple(place for place in entered if place.name == f"enter_{body.state.lower()}") or entered
        case ev.DatagramSent():
            return makers_of(WIRE_CLASSES.get(body.kind, "Send"), "totem/")
    return makers_of(type(body).__name__)


def counterpart_of(event: Event, function: Function) -> str:
    """The real function; for a log line the one that prints it."""
    if isinstance(event.body, totem.Log):
        from totemviz.logcatalog.matcher import meaning_of  # noqa: PLC0415 - all known lines, and few look at the code

        meaning = meaning_of(event.body)
        return meaning.source if meaning is not None else function.counterpart
    return function.counterpart


FUNCTIONS_MAX = 4
ABOVE = 3

ROLES = {"Comment": DIM, "Literal.String": GOOD, "Keyword": YOU, "Operator.Word": YOU}
ROLES |= {"Name.Function": HEAD, "Name.Class": HEAD}
"""By Pygments' names of tokens."""


@lru_cache(maxsize=64)
def highlighted(function: Function) -> tuple[Line, ...]:
    """The lines of a function as spans with roles."""
    from pygments.lexers.python import PythonLexer  # noqa: PLC0415 - few look at the code
    from pygments.token import string_to_tokentype  # noqa: PLC0415

    roles = {string_to_tokentype(name): role for name, role in ROLES.items()}
    source = "\n".join(function.lines())
    lines: list[Line] = [[]]
    for token, text in PythonLexer(stripnl=False, ensurenl=False).get_tokens(source):
        role = next((role for kind, role in roles.items() if token in kind), PLAIN)
        for index, part in enumerate(text.split("\n")):
            if index:
                lines.append([])
            if part:
                lines[-1].append((part, role))
    return tuple(lines)


class CodePanel(TextPanel):
    """The function, or the few that say the same."""

    page = Page("code", "5", "code behind the event")
    about = "Our function that said what the event says, and its name in corosync or pmxcfs."

    def content(self, moment: Moment, width: int) -> Drawing:
        event = moment.view.last
        if event is None:
            return Drawing([[(" Nothing has happened yet.", DIM)]])
        functions = functions_of(event)[:FUNCTIONS_MAX]
        if not functions:
            return Drawing([[(f" No function of ours says {kind_of(event.body)}.", DIM)]])
        note = "the machine that said this ran on a real node; this is what ours would have run"
        lines: list[Line] = []
        for function in functions:
            lines += _function(function, counterpart_of(event, function), note if moment.recorded else "", width)
        return Drawing(lines)

    def first_row(self, moment: Moment, lines: list[Line], height: int) -> int:
        """The lit lines come into sight by themselves."""
        lit = next((row for row, line in enumerate(lines) if any(ON_CURSOR in role for _, role in line)), 0)
        return lit - max(ABOVE, height // 2) if lit >= height - 1 else 0


def _function(function: Function, counterpart: str, note: str, width: int) -> list[Line]:
    """A heading and the numbered source."""
    head: Line = [("─ ", FAINT), (f"totemviz/{function.path}: {function.name}", HEAD)]
    if counterpart:
        head += [("  in the real one ", DIM), (counterpart, TOKEN)]
    else:
        head.append(("  only a simulation has this", DIM))
    if note:
        head.append((f"  {note}", DIM))
    head.append((" ", DIM))
    head.append(("─" * max(0, width - line_width(head)), FAINT))
    lines: list[Line] = [head]
    for number, source in enumerate(highlighted(function), start=function.first):
        lit = number in function.marked
        line: Line = [(f"{'▸' if lit else ' '}{number:>4} ", TOKEN if lit else FAINT), *source]
        if lit:
            room = max(0, width - line_width(line))
            line = [(text, role + ON_CURSOR) for text, role in [*line, (" " * room, PLAIN)]]
        lines.append(line)
    return lines
