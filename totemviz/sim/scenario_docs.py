"""The scenario reference for `totemviz run --actions`, generated from the scenario classes."""

import ast
import inspect
from collections.abc import Iterator
from importlib import import_module
from itertools import groupby, pairwise
from operator import attrgetter
from pathlib import Path
from textwrap import dedent, indent, wrap
from typing import Any, Literal, get_args, get_origin

import msgspec

from totemviz.sim.interventions import INTERVENTION_TYPES, Intervention
from totemviz.sim.interventions.base import Endpoint
from totemviz.sim.scenario import Scenario
from totemviz.sim.scenario_files import FILE_DEFAULTS
from totemviz.units import Duration

WIDTH = 80
_FIELD_INDENT = " " * 4
_TEXT_INDENT = " " * 6

EXAMPLE_SCENARIO = Path(__file__).with_suffix(".toml").read_text(encoding="utf-8")

INTRODUCTION = f"""\
A scenario is a TOML file that describes a cluster and the faults to inject.
Every setting has a default. To open the following example, save it and run
totemviz run FILE. To print its events, run totemviz export FILE --transcript.

{indent(EXAMPLE_SCENARIO, "    ")}
In this reference, <…> marks a required field. Other fields show their default.
Times need a unit, such as 50us, 250ms, 6s, 2min, or 1h. Refer to nodes by ID.
Each [[interventions]] table has a time `at` and one of the actions below.
"""

_NONBREAKING_SPACE = "\x00"
"""A temporary substitute for a space at which a line must not wrap."""

_PLACEHOLDERS = {
    int: "<number>",
    float: "<number>",
    str: "<text>",
    Endpoint: "<node>",
    tuple[Endpoint, ...]: "<[nodes]>",
    Duration: "<time>",
}
"""The placeholder for a required field, by field type."""


def render_scenario_reference() -> Iterator[str]:
    """Yield the lines of the plain-text scenario reference that `totemviz run --actions` prints.

    The lines have no line endings, and are wrapped at `WIDTH` columns, except for long default values.
    """
    yield from INTRODUCTION.splitlines()
    yield from _render_struct("Top-level settings", Scenario, skip=("interventions", "session"))
    sections = {
        field.name: field.type
        for field in msgspec.structs.fields(Scenario)
        if isinstance(field.default, msgspec.Struct)
    }
    quirk_sections = [name for name in sections if name.endswith("quirks")]
    for name, section in sections.items():
        if name not in (*quirk_sections, "rules"):  # These sections follow the actions.
            yield from _render_struct(f"[{name}]", section)
    yield from _render_actions()
    yield from ("", "", "Quirks of the real daemons that you can turn on or off")
    for name in quirk_sections:
        yield from _render_struct(f"[{name}]", sections[name])
    yield from ("", "", "Rules of the protocols that you can turn off")
    yield from _render_struct("[rules]", sections["rules"])


def _render_actions() -> Iterator[str]:
    """Yield the actions, grouped by module. The docstring of each module introduces its group."""
    get_module = attrgetter("__module__")
    for module, struct_types in groupby(sorted(INTERVENTION_TYPES.values(), key=get_module), get_module):
        yield ""
        introduction = f"[[interventions]] {inspect.getdoc(import_module(module))}"
        for paragraph in introduction.split("\n\n"):
            yield from ("", *wrap(paragraph, WIDTH))
        for struct_type in struct_types:
            action = str(struct_type.__struct_config__.tag)
            yield from _render_struct(action, struct_type, skip=Intervention.__struct_fields__)


def _render_struct(name: str, struct_type: type[msgspec.Struct], skip: tuple[str, ...] = ()) -> Iterator[str]:
    """Yield a heading, the fields of a struct in TOML syntax, and its class and field docstrings."""
    yield from ("", name)
    fields = [
        _format_field(field)
        for field in msgspec.structs.fields(struct_type)
        if field.name not in skip and not isinstance(field.default, msgspec.Struct)
    ]
    field_list = ", ".join(field.replace(" ", _NONBREAKING_SPACE) for field in fields)
    yield from _wrap_paragraph(field_list, _FIELD_INDENT)
    for paragraph in (inspect.getdoc(struct_type) or "").split("\n\n"):
        yield from _wrap_paragraph(paragraph, _TEXT_INDENT)
    for field, text in extract_field_docs(struct_type):
        yield from _wrap_paragraph(f"`{field}`: {text}", _TEXT_INDENT)


def _wrap_paragraph(text: str, prefix: str) -> Iterator[str]:
    text = " ".join(text.split())
    for line in wrap(text, WIDTH, initial_indent=prefix, subsequent_indent=prefix, break_on_hyphens=False):
        yield line.replace(_NONBREAKING_SPACE, " ")


def extract_field_docs(struct_type: type) -> Iterator[tuple[str, str]]:
    """Yield (field name, docstring) for each field that has a string below it in the class's source."""
    (definition,) = ast.parse(dedent(inspect.getsource(struct_type))).body
    assert isinstance(definition, ast.ClassDef)
    for field, below in pairwise(definition.body):
        match field, below:
            case ast.AnnAssign(target=ast.Name(id=name)), ast.Expr(value=ast.Constant(value=str(text))):
                yield name, text


def _format_field(field: msgspec.structs.FieldInfo) -> str:
    """Return `name = value`, with the field's default value or a placeholder if it is required."""
    if field.name in FILE_DEFAULTS:
        return f"{field.name} = {_format_toml_value(FILE_DEFAULTS[field.name])}"
    if field.default_factory is not msgspec.NODEFAULT:
        return f"{field.name} = {_format_toml_value(field.default_factory())}"
    if field.default is not msgspec.NODEFAULT:
        return f"{field.name} = {_format_toml_value(field.default)}"
    if get_origin(field.type) is Literal:
        return f"{field.name} = <{' or '.join(get_args(field.type))}>"
    return f"{field.name} = {_PLACEHOLDERS[field.type]}"


def _format_toml_value(value: Any) -> str:
    """Format a default value as TOML. For the types that are used here, JSON has the same syntax."""
    return msgspec.json.encode(str(value) if isinstance(value, Duration) else value).decode()
