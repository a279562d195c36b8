"""Helpers for tests that do more in the nightly tier. CONTRIBUTING.md describes the three tiers."""

import os
from collections.abc import Container, Iterable

import pytest

IS_NIGHTLY = os.environ.get("TOTEMVIZ_SEARCH") == "deep"
"""Whether to run the tests that are marked `nightly`, and to give searches more examples and new seeds."""


def mark_all_but(kept: Container[object], values: Iterable[object], mark: pytest.MarkDecorator) -> list[object]:
    """Return `values` as test parameters, of which all but the `kept` ones have the mark of a later tier."""
    return [value if value in kept else pytest.param(value, marks=mark) for value in values]
