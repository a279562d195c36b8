"""Rendering of a report as text, Markdown, or JSON."""

import re
from collections.abc import Iterable, Iterator
from enum import StrEnum
from itertools import pairwise
from textwrap import TextWrapper
from typing import Any

from totemviz.formatting import wrap_around
from totemviz.report.document import Report, ReportItem, ReportSection

DEFAULT_WIDTH = 80
_UNBREAKABLE = re.compile(r"`[^`]+`|← [\d, ]+")
"""Matches a command in backticks, or a reference to the numbers of earlier entries, such as `← 1, 2`."""
_STEP_NUMBER = re.compile(r"\d+\. ")
_MARKUP = re.compile(r"[\\`*~$\[\]<>&|]|(?<![^\W_])_|_(?![^\W_])|^[#+=-]")
"""Matches a character that Markdown might interpret. An underscore inside a word is only text."""
_MARKDOWN_PART = re.compile(
    r"(?P<quote>“[^”]*”)|(?<!`)`[^`]+`(?!`)|https://pve\.proxmox\.com/[\w/.#-]+|(?P<markup>" + _MARKUP.pattern + ")"
)
"""Matches a quote from the input, a command in backticks, a link to the Proxmox VE manual, or other markup."""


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
        yield ReportLineType.TITLE, ""
        if section.title:
            yield ReportLineType.TITLE, section.title
        for item in section.items:
            prefix = _format_text_prefix(section, item)
            yield from ((ReportLineType.BODY, line) for line in _wrap_item(item.text, width, prefix))
            yield from ((ReportLineType.EVIDENCE, f"      {line}") for line in item.lines)
        role = ReportLineType.EVIDENCE if section.is_evidence else ReportLineType.BODY
        yield from ((role, f"  {line}") for line in section.table)


def _format_text_prefix(section: ReportSection, item: ReportItem) -> str:
    if section.is_prose:
        return ""
    return f"  {item.prefix} " if item.prefix else "  "


def _wrap_item(text: str, width: int, prefix: str) -> Iterator[str]:
    """Wrap each paragraph and numbered step of an item, with a hanging indent for steps."""
    is_severity = prefix.endswith(": ")  # Severities, such as `warning:`, differ in length, so they get a fixed indent.
    indent = "    " if is_severity else " " * len(prefix)
    for index, block in enumerate(text.split("\n")):
        number = _STEP_NUMBER.match(block)
        number_width = number.end() if number else 0
        first_indent = prefix if index == 0 else indent
        yield from _wrap_text(block, width, first_indent, indent + " " * number_width)


def _wrap_text(text: str, width: int, prefix: str = "", indent: str = "") -> list[str]:
    """Wrap text without breaking host names or commands in backticks, so that they can be copied."""
    wrapper = TextWrapper(width, prefix, indent, break_long_words=False, break_on_hyphens=False)
    return wrap_around(_UNBREAKABLE, text, wrapper)


def render_markdown(report: Report) -> Iterator[str]:
    """Yield the lines of a report as Markdown, with quoted lines in code blocks.

    If the report has an abridged form (`short_sections`), that form is used.
    """
    is_abridged = bool(report.short_sections)
    headline = _escape_markdown(" ".join(report.headline.splitlines()))
    yield headline if is_abridged else f"**{headline}**"
    for section in report.iter_sections(short=True):
        yield ""
        if section.title:
            yield f"**{_escape_markdown(section.title)}**"
            yield ""
        follows_code_block = False
        for item in section.items:
            if follows_code_block:
                yield ""
            yield from _render_markdown_item(item.text, _format_markdown_bullet(section, item))
            if item.lines:
                yield ""
                yield from _render_code_block(item.lines, "  ")
            follows_code_block = bool(item.lines)
        if section.table:
            yield from _render_code_block(section.table, "")


def _escape_markdown(text: str) -> str:
    """Escape a line of prose, which can contain names and quotes from the input. Commands and our links are kept."""

    def escape(part: re.Match[str]) -> str:
        return _MARKUP.sub(r"\\\g<0>", part[0]) if part.lastgroup else part[0]

    return _MARKDOWN_PART.sub(escape, text)


def _format_markdown_bullet(section: ReportSection, item: ReportItem) -> str:
    if section.is_prose:
        return ""
    return "- " if item.prefix in ("", "-") else f"- {item.prefix} "


def _render_markdown_item(text: str, bullet: str) -> Iterator[str]:
    """Yield the paragraphs and steps of an item, with a blank line between any two that aren't both steps."""
    blocks = [_escape_markdown(block.strip()) for block in text.split("\n")]
    indent = "  " if bullet else ""
    yield f"{bullet}{blocks[0]}"
    for previous, block in pairwise(blocks):
        are_both_steps = _STEP_NUMBER.match(previous) and _STEP_NUMBER.match(block)
        if not are_both_steps:
            yield ""
        yield f"{indent}{block}"


def _render_code_block(lines: Iterable[str], indent: str) -> Iterator[str]:
    text = "\n".join(lines)
    fence = "``" + max(re.findall("`+", text), key=len, default="`")  # No backticks in the input can end the block.
    return (indent + line for line in (fence, *text.splitlines(), fence))


def render_json(report: Report) -> dict[str, Any]:
    """Return a report as a JSON-compatible dict.

    The dict has the report's `json_fields`, its `warnings`, and a list of texts for each section that has a `key`.
    """
    texts = {section.key: _list_texts(section) for section in report.sections if section.key}
    return {**report.json_fields, "warnings": report.warnings, **texts}


def _list_texts(section: ReportSection) -> list[str]:
    item_texts = ["\n".join((item.text, *item.lines)) for item in section.items]
    return [*item_texts, *section.table]
