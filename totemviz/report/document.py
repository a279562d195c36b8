"""The parts of a report, independent of the output format."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import msgspec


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
    """The result of `explain` or `lint`.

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

    def iter_sections(self, *, short: bool = False) -> Iterator[ReportSection]:
        """Iterate over the sections that aren't empty, starting with an untitled section for any warnings.

        If `short` is true and the report has `short_sections`, those are used instead of `sections`.
        """
        warnings = ReportSection("", tuple(ReportItem(f"Warning: {text}") for text in self.warnings))
        sections = self.short_sections if short and self.short_sections else self.sections
        return (section for section in (warnings, *sections) if section.items or section.table)


def make_bullet_section(title: str, texts: Iterable[str], key: str = "") -> ReportSection:
    """Create a report section with one bullet for each text.

    `key` is the key under which `--json` lists the texts, or "" to leave them out of the JSON output.
    """
    return ReportSection(title, tuple(ReportItem(text, "-") for text in texts), key=key)
