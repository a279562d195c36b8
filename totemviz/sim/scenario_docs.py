"""The reference of scenarios and of what can be done in them, told by the classes themselves."""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterator
from importlib import import_module
from itertools import pairwise
from pathlib import Path
from textwrap import dedent, indent, wrap
from typing import Any, Literal, get_args, get_origin

import msgspec

from totemviz.sim.interventions import KINDS, Intervention
from totemviz.sim.scenario import Scenario
from totemviz.units import Duration

WIDTH = 80

EXAMPLE = Path(__file__).with_suffix(".toml").read_text(encoding="utf-8")

HEAD = f"""\
A scenario is a small TOML file: a cluster, its disks and network, and what
happens to it. Whatever you leave out has a default. This one runs as it is:
totemviz run FILE opens it, with --headless --transcript it is printed.

{indent(EXAMPLE, "    ")}
Below, <…> must be given; the other fields have the value shown if left out.
Times have a unit: 50us, 250ms, 6s, 2min, 1h. Nodes go by their id: 1, 2, 3.
Every table [[interventions]] has the time `at` and the `action`, named below.
"""

_GLUE = "\x00"
"""Stands for a space at which no line ends."""

_PLACEHOLDERS = {int: "<number>", float: "<number>", str: "<text>", tuple[int, ...]: "<[numbers]>"}


def reference() -> Iterator[str]:
    """The lines, none wider than ``WIDTH`` but for a default that is."""
    yield from HEAD.splitlines()
    yield from _told("At the top of the file", Scenario, skip=("interventions", "session"))
    sections = {f.name: f.type for f in msgspec.structs.fields(Scenario) if isinstance(f.default, msgspec.Struct)}
    quirks = [name for name in sections if name.endswith("quirks")]
    for name in [name for name in sections if name not in quirks]:
        yield from _told(f"[{name}]", sections[name])
    subject = ""
    for action, kind in sorted(KINDS.items(), key=lambda item: item[1].__module__):
        if kind.__module__ != subject:
            subject = kind.__module__
            yield from ("", "", *wrap(f"[[interventions]] {inspect.getdoc(import_module(subject))}", WIDTH))
        yield from _told(action, kind, skip=Intervention.__struct_fields__)
    yield from ("", "", "Faults of the real programs, which can be turned off")
    for name in quirks:
        yield from _told(f"[{name}]", sections[name])


def _told(name: str, kind: type[msgspec.Struct], skip: tuple[str, ...] = ()) -> Iterator[str]:
    """A heading, the fields as they would stand in the file, and what the classes say of themselves and of fields."""
    yield from ("", name)
    fields = [_field(field) for field in msgspec.structs.fields(kind) if field.name not in skip and _is_plain(field)]
    yield from _lines(", ".join(field.replace(" ", _GLUE) for field in fields), "    ")
    for base in reversed(kind.__mro__):
        if issubclass(base, msgspec.Struct) and base not in (msgspec.Struct, Intervention):
            for paragraph in (inspect.getdoc(base) or "").split("\n\n"):
                yield from _lines(paragraph, "      ")
            for field, text in field_docs(base):
                yield from _lines(f"`{field}`: {text}", "      ")


def _lines(text: str, before: str) -> Iterator[str]:
    text = " ".join(text.replace("``", "`").split())
    for line in wrap(text, WIDTH, initial_indent=before, subsequent_indent=before, break_on_hyphens=False):
        yield line.replace(_GLUE, " ")


def field_docs(kind: type) -> Iterator[tuple[str, str]]:
    """The strings that stand below fields in the class."""
    body = ast.parse(dedent(inspect.getsource(kind))).body[0].body  # type: ignore[attr-defined]
    for field, below in pairwise(body):
        match field, below:
            case ast.AnnAssign(target=ast.Name(id=name)), ast.Expr(value=ast.Constant(value=str(text))):
                yield name, text


def _is_plain(field: msgspec.structs.FieldInfo) -> bool:
    return not isinstance(field.default, msgspec.Struct)


def _field(field: msgspec.structs.FieldInfo) -> str:
    """``name = value`` with the default, or what must stand there."""
    if field.default_factory is not msgspec.NODEFAULT:
        return f"{field.name} = {_toml(field.default_factory())}"
    if field.default is not msgspec.NODEFAULT:
        return f"{field.name} = {_toml(field.default)}"
    if get_origin(field.type) is Literal:
        return f"{field.name} = <{' or '.join(get_args(field.type))}>"
    return f"{field.name} = {_PLACEHOLDERS.get(field.type, '<time>')}"


def _toml(value: Any) -> str:
    """A default as TOML has it, which for these types is what JSON has."""
    return msgspec.json.encode(str(value) if isinstance(value, Duration) else value).decode()
