"""Generates the reference page of the Python API from the signatures and docstrings of its public names."""

import inspect
import re
from annotationlib import Format, get_annotations
from collections.abc import Callable, Iterator
from textwrap import dedent

import totemviz

INTRODUCTION = """\
The names on this page are the public API of the `totemviz` package. Everything else in the package is private, and can
change in any version. For examples, see [What if?](../guides/what-if.md#ask-from-python). The other reference pages
list the [actions and their fields](scenarios.md), the [kinds of events](events.md), and the
[conditions](conditions.md)."""

_LINKS = {'"When a run ends" in the manual': "[When a run ends](../guides/what-if.md#when-a-run-ends)"}
"""The link for each phrase with which a docstring refers to the manual."""

_SECTION = re.compile(r"(?m)^(Args|Attributes|Returns|Raises):\n")
_MAX_SIGNATURE_LENGTH = 100


def split_docstring(documented: object) -> tuple[str, dict[str, str]]:
    """Return the introduction of a Google-style docstring, and the text of each section by its title."""
    introduction, *parts = _SECTION.split(inspect.getdoc(documented) or "")
    return introduction.strip(), {
        title: dedent(text).strip() for title, text in zip(parts[::2], parts[1::2], strict=True)
    }


def split_entries(section: str) -> dict[str, str]:
    """Return the description of each name in a section such as `Args`."""
    entries = (entry.split(": ", 1) for entry in re.split(r"\n(?=\S)", section) if entry)
    return {name: " ".join(text.split()) for name, text in entries}


def list_members(cls: type) -> dict[str, property | Callable[..., object]]:
    """Return the public methods and properties that a class itself defines."""
    public = {name: member for name, member in vars(cls).items() if not name.startswith("_")}
    return {
        name: member for name, member in public.items() if inspect.isfunction(member) or isinstance(member, property)
    }


def _render_docstring(documented: object) -> Iterator[str]:
    introduction, sections = split_docstring(documented)
    for phrase, link in _LINKS.items():
        introduction = introduction.replace(phrase, link)
    yield introduction
    types = get_annotations(documented, format=Format.STRING) if isinstance(documented, type) else {}
    for title, text in sections.items():
        if title == "Returns":
            yield f"**Returns:** {text}"
            continue
        yield f"**{'Arguments' if title == 'Args' else title}:**"
        yield "\n".join(
            f"- `{name}`{f' (`{types[name]}`)' if name in types else ''}: {description}"
            for name, description in split_entries(text).items()
        )


def _format_signature(name: str, function: Callable[..., object]) -> str:
    signature = inspect.signature(function, annotation_format=Format.STRING)
    parameters = [
        parameter.replace(annotation=parameter.empty)
        for parameter in signature.parameters.values()
        if parameter.name != "self"
    ]
    text = str(inspect.Signature(parameters))
    if len(text) > _MAX_SIGNATURE_LENGTH:
        text = "(\n    " + text[1:-1].replace(", ", ",\n    ") + ",\n)"
    return f"```python\n{name}{text} -> {signature.return_annotation.replace('Self', 'Run')}\n```"


def render_api() -> Iterator[str]:
    yield "# Python API"
    yield INTRODUCTION
    for name in totemviz.__all__:
        value = getattr(totemviz, name)
        yield f"## {name}"
        if not isinstance(value, type):
            yield _format_signature(f"totemviz.{name}", value)
        yield from _render_docstring(value)
        if not isinstance(value, type):
            continue
        for member_name, member in list_members(value).items():
            yield f"### {name}.{member_name}"
            if not isinstance(member, property):
                yield _format_signature(member_name, member)
            yield from _render_docstring(member)
