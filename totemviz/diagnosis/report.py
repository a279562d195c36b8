"""The report model that all analyses share, and its renderers for text, Markdown, and JSON."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from enum import StrEnum
from itertools import pairwise
from textwrap import TextWrapper
from typing import Any

import msgspec

from totemviz.narration.formatting import wrap_around

DEFAULT_WIDTH = 80
_COMMAND = re.compile("`[^`]+`")
_STEP_NUMBER = re.compile(r"\d+\. ")


class ReportItem(msgspec.Struct, frozen=True):
    """One entry in a section of a report.

    Attributes:
        text: One or more sentences. A line break starts a new paragraph or a numbered step.
        prefix: The text before the entry, such as a time, a severity, or `-` for a bullet.
        lines: Lines from the input that support the entry.
    """

    text: str
    prefix: str = ""
    lines: tuple[str, ...] = ()


class ReportSection(msgspec.Struct, frozen=True):
    """A titled section of a report.

    Attributes:
        title: The heading, or "" for none.
        items: The entries, which are wrapped to the width of the output.
        table: Preformatted lines, which are never wrapped.
        key: The JSON key for the section's items, or "" to leave them out of the JSON output.
        is_evidence: Whether `table` quotes the input.
    """

    title: str
    items: tuple[ReportItem, ...] = ()
    table: tuple[str, ...] = ()
    key: str = ""
    is_evidence: bool = False

    @property
    def is_prose(self) -> bool:
        """Whether the items are shown as paragraphs, which applies if there is no title and no prefixes."""
        return not self.title and not any(item.prefix for item in self.items)


class Report(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a diagnosis command, independent of the output format.

    Attributes:
        headline: The summary that is printed first.
        sections: The full report.
        json_fields: Extra fields for `--json`.
        host_names: The names that are highlighted on a terminal.
        short_sections: An abridged report for `--markdown`. If empty, `sections` is used.
        warnings: Problems with the input, such as damage. Every output format shows them next to the headline.
    """

    headline: str
    sections: tuple[ReportSection, ...]
    json_fields: Mapping[str, Any]
    host_names: tuple[str, ...] = ()
    short_sections: tuple[ReportSection, ...] = ()
    warnings: tuple[str, ...] = ()

    def get_texts(self, key: str) -> list[str]:
        """Return the text of each item in the sections that have the given JSON key."""
        return [item.text for section in self.sections if section.key == key for item in section.items]

    def iter_sections(self, *, short: bool = False) -> Iterator[ReportSection]:
        """Iterate over the sections that aren't empty, starting with an untitled section for any warnings.

        If `short` is true and the report has `short_sections`, those are used instead of `sections`.
        """
        warnings = ReportSection("", tuple(ReportItem(f"Warning: {text}") for text in self.warnings))
        sections = (warnings, *((short and self.short_sections) or self.sections))
        return (section for section in sections if section.items or section.table)


def make_bullet_section(title: str, texts: Iterable[str], key: str = "") -> ReportSection:
    """Create a report section with one bullet for each text.

    `key` is the key under which `--json` lists the texts, or "" to leave them out of the JSON output.
    """
    return ReportSection(title, tuple(ReportItem(text, "-") for text in texts), key=key)


class ReportLineType(StrEnum):
    """The role of a line in a rendered report, which determines its style.

    `HEADLINE` is the opening summary, `TITLE` is a section heading or the blank line before one, `EVIDENCE` is a line
    that is quoted from the input, and `BODY` is everything else.
    """

    HEADLINE = "headline"
    TITLE = "title"
    BODY = "body"
    EVIDENCE = "evidence"


def render_text(report: Report, width: int = DEFAULT_WIDTH) -> Iterator[str]:
    """Yield the lines of a report as plain text, wrapped to `width` columns except for quoted lines and tables."""
    return (line for _, line in render_lines_with_roles(report, width))


def render_lines_with_roles(report: Report, width: int = DEFAULT_WIDTH) -> Iterator[tuple[ReportLineType, str]]:
    """Yield (role, text) for each line of a report, wrapped to `width` columns, so that the caller can style it."""
    yield from ((ReportLineType.HEADLINE, line) for line in _wrap_text(report.headline, width))
    for section in report.iter_sections():
        yield from ((ReportLineType.TITLE, line) for line in (["", section.title] if section.title else [""]))
        for item in section.items:
            prefix = "" if section.is_prose else f"  {item.prefix} " if item.prefix else "  "
            yield from ((ReportLineType.BODY, line) for line in _wrap_item(item.text, width, prefix))
            yield from ((ReportLineType.EVIDENCE, f"      {line}") for line in item.lines)
        yield from (
            (ReportLineType.EVIDENCE if section.is_evidence else ReportLineType.BODY, f"  {line}")
            for line in section.table
        )


def _wrap_item(text: str, width: int, prefix: str) -> Iterator[str]:
    """Wrap each paragraph and numbered step of an item, with a hanging indent for steps."""
    indent = "    " if prefix else ""
    for index, block in enumerate(text.split("\n")):
        number = _STEP_NUMBER.match(block)
        yield from _wrap_text(block, width, indent if index else prefix, indent + " " * (number.end() if number else 0))


def _wrap_text(text: str, width: int, prefix: str = "", indent: str = "") -> list[str]:
    """Wrap text without breaking host names or commands in backticks, so that they can be copied."""
    wrapper = TextWrapper(width, prefix, indent, break_long_words=False, break_on_hyphens=False)
    return wrap_around(_COMMAND, text, wrapper)


def render_markdown(report: Report) -> Iterator[str]:
    """Yield the lines of a report as Markdown, with quoted lines in code blocks.

    If the report has an abridged form (`short_sections`), that form is used.
    """
    yield report.headline if report.short_sections else f"**{report.headline}**"
    for section in report.iter_sections(short=True):
        yield from ("", f"**{section.title}**", "") if section.title else ("",)
        follows_block = False
        for item in section.items:
            if follows_block:
                yield ""
            bullet = "" if section.is_prose else f"- {item.prefix} " if item.prefix.strip("-") else "- "
            yield from _render_markdown_item(item.text, bullet)
            if follows_block := bool(item.lines):
                yield ""
                yield from _render_code_block(item.lines, "  ")
        if section.table:
            yield from _render_code_block(section.table, "")


def _render_markdown_item(text: str, bullet: str) -> Iterator[str]:
    """Yield the paragraphs and steps of an item, with a blank line between any two that aren't both steps."""
    blocks = text.split("\n")
    yield f"{bullet}{blocks[0]}"
    for previous, block in pairwise(blocks):
        if not (_STEP_NUMBER.match(previous) and _STEP_NUMBER.match(block)):
            yield ""
        yield f"{'  ' if bullet else ''}{block}"


def _render_code_block(lines: Iterable[str], indent: str) -> Iterator[str]:
    yield f"{indent}```"
    yield from (f"{indent}{line.replace('```', '` ` `')}" for line in lines)
    yield f"{indent}```"


def render_json(report: Report) -> dict[str, Any]:
    """Return a report as a JSON-compatible dict.

    The dict has `headline`, `warnings`, the report's `json_fields`, and a list of texts for each section that has a
    `key`.
    """
    texts = {section.key: report.get_texts(section.key) for section in report.sections if section.key}
    return {"headline": report.headline, "warnings": report.warnings, **report.json_fields, **texts}


def make_json_finding(kind: str, nodes: Iterable[str], at: str, text: str) -> dict[str, Any]:
    """Build one entry of the `findings` list in `--json` output, as a dict with the names of the arguments as keys.

    Args:
        kind: The stable identifier of the finding, such as `token_lost`.
        nodes: The names or IDs of the affected nodes. Empty strings are dropped.
        at: An ISO 8601 time, a location such as `line 12`, or "".
        text: The description of the finding.
    """
    return {"kind": kind, "nodes": [node for node in nodes if node], "at": at, "text": text}
