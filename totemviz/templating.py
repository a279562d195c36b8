"""Compile and render the Jinja2 templates that are shipped with totemviz.

Templates aren't sandboxed, so their source must always come from the package's own files. Pass text from lessons,
scenarios, logs, and recordings only as the value of a variable. Jinja2 never evaluates the contents of a value.

Jinja2 is imported, and each template is compiled, on first use, so that commands start quickly.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cache, cached_property
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from jinja2 import Environment, Template, nodes

_LINE_BREAK = re.compile(r"\s*\n\s*")


class CompiledTemplate(NamedTuple):
    """A compiled template and the names of the variables that it reads, not counting constants and functions."""

    template: Template
    variables: frozenset[str]


@dataclass(frozen=True, eq=False, kw_only=True)
class TemplateEngine:
    """A lazily created Jinja2 environment for plain text, with a cache of compiled templates.

    Pass any of the attributes as keyword arguments, and call `render`. Using an undefined variable raises
    `jinja2.UndefinedError`. Each line break in a template, with its indentation, counts as one space.

    Attributes:
        filters: Filters that are called with the value and the filter's arguments.
        context_filters: Filters that receive the template's variables as an additional first argument.
        globals: Constants and functions that every template can use.
        finalize: Converts the result of each `{{ ... }}` expression. It receives the variables and the result.
        load_include: Returns the source of the template that `{% include "name" %}` inserts.
    """

    filters: Mapping[str, Callable[..., object]] = field(default_factory=dict)
    context_filters: Mapping[str, Callable[..., object]] = field(default_factory=dict)
    globals: Mapping[str, object] = field(default_factory=dict)
    finalize: Callable[[Any, Any], object] | None = None
    load_include: Callable[[str], str] | None = None

    def render(self, source: str, variables: Mapping[str, object] | None = None) -> str:
        """Render the Jinja2 template text `source`, which must come from totemviz's own files, with variables by name.

        Raises:
            jinja2.UndefinedError: The template uses a variable that isn't given.
            jinja2.TemplateSyntaxError: The template is malformed.
        """
        if _is_plain_text(source):
            return self._join_lines(source)
        return self.compile(source).template.render(variables or {})

    def describe(self, source: str, subject: object, /, **variables: object) -> str:
        """Render the template `source`. Variables that aren't in `variables` are read from attributes of `subject`."""
        for name in self.find_variables(source).difference(variables):
            variables[name] = getattr(subject, name)
        return self.render(source, variables)

    def find_variables(self, source: str) -> frozenset[str]:
        """Return the names of the variables that the template `source` reads in any of its branches."""
        return frozenset() if _is_plain_text(source) else self.compile(source).variables

    @cache  # noqa: B019 - Engines are module constants, so the cache doesn't extend their lifetime.
    def compile(self, source: str) -> CompiledTemplate:
        """Compile the template `source`, or return it from the cache.

        Raises:
            jinja2.TemplateSyntaxError: The source is malformed.
        """
        from jinja2 import nodes  # noqa: PLC0415

        trees = self._parse_with_includes(source)
        name_nodes = [node for tree in trees for node in tree.find_all(nodes.Name)]
        mentioned = frozenset(node.name for node in name_nodes)
        assigned = {node.name for node in name_nodes if node.ctx != "load"}
        variables = mentioned.difference(assigned, self.globals)

        main_tree, *_ = trees
        template = self._environment.from_string(main_tree)
        template.globals = dict(template.globals)  # Each rendering copies them, which is slow for Jinja's `ChainMap`.
        return CompiledTemplate(template, variables)

    def _parse_with_includes(self, source: str) -> list[nodes.Template]:
        """Return the syntax tree of the template `source`, followed by those of the templates that it includes."""
        from jinja2 import meta  # noqa: PLC0415

        main_tree = self._environment.parse(self._join_lines(source))
        trees = [main_tree]
        if self.load_include is not None:
            for name in filter(None, meta.find_referenced_templates(main_tree)):
                trees += self._parse_with_includes(self.load_include(name))
        return trees

    def _join_lines(self, source: str) -> str:
        return _LINE_BREAK.sub(" ", source.strip())

    @cached_property
    def _environment(self) -> Environment:
        from jinja2 import Environment, FunctionLoader, StrictUndefined, pass_context  # noqa: PLC0415

        environment = Environment(undefined=StrictUndefined)
        if self.finalize is not None:
            environment.finalize = pass_context(self.finalize)
        if self.load_include is not None:
            environment.loader = FunctionLoader(self.load_include)
        environment.filters.update(self.filters)
        environment.filters.update({name: pass_context(function) for name, function in self.context_filters.items()})
        environment.globals = dict(self.globals)
        return environment


def _is_plain_text(source: str) -> bool:
    return "{" not in source
