"""Upgrades runs saved by earlier versions so that their behavior stays the same."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

FORMAT_VERSION = 2
"""The value of `format` in a saved scenario. Version 1.0 of totemviz didn't write this key."""


def upgrade_scenario(document: dict[str, Any], *, is_saved: bool = False) -> Any:
    """Update a parsed scenario in place, remove its `format` key, and return it.

    In version 1.0, a killed daemon was never restarted, so `kill` becomes `kill_permanently` in the runs that it saved.
    Its `write` didn't use a temporary file by default. In a handwritten scenario, both act as on a real node.
    Likewise, only a handwritten scenario has `idle_writes` by default.

    Args:
        document: The parsed TOML document.
        is_saved: Whether the document is known to come from totemviz. If false, this is detected from the keys
            `after_event` and `branches`.
    """
    if document.get("format") == FORMAT_VERSION:
        del document["format"]
        return document

    tables = list(_iter_tables(document))
    has_saved_keys = any("after_event" in table or "branches" in table for table in tables)
    if is_saved or has_saved_keys:
        for table in tables:
            if table.get("action") == "kill":
                table["action"] = "kill_permanently"
            elif table.get("action") == "write":
                table.setdefault("replace", False)
    else:
        document.setdefault("idle_writes", True)
    return document


def _iter_tables(value: Any) -> Iterator[dict[str, Any]]:
    """Yield the TOML tables at any depth in a parsed value."""
    if isinstance(value, dict):
        yield value
        for item in value.values():
            yield from _iter_tables(item)
    elif isinstance(value, list):
        for item in value:
            yield from _iter_tables(item)
