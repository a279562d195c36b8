"""Fits labels side by side into one row. Each label has several wordings, from the longest to the shortest."""

from collections.abc import Iterable

from rich.cells import cell_len

from totemviz.sanitize import escape_controls
from totemviz.views.cluster.highlight import MARKER
from totemviz.views.cluster.scene import Label

PADDING = 2
"""The blank cells around a text, one on each side."""


def measure_marker(label: Label) -> int:
    """Return the width of the marker before a label. Only the current step's label has a marker."""
    return len(MARKER) if label.is_highlight else 0


def measure_label(label: Label) -> int:
    """Return the number of cells that the shortest wording of a label needs in a row."""
    return _measure_shortest(label) + PADDING + measure_marker(label)


def _measure_shortest(label: Label) -> int:
    return cell_len(escape_controls(label.wordings[-1]))


def fit_by_priority(labels: Iterable[Label], width: int) -> dict[Label, Label]:
    """Map each label that fits in `width` cells to a copy with only its chosen wording. Earlier labels have priority.

    A label gets a longer wording only if that doesn't displace another label.
    """
    spare = width
    chosen = []  # The labels that fit with their shortest wordings.
    for label in dict.fromkeys(labels):  # Skip duplicates.
        if label and measure_label(label) <= spare:
            chosen.append(label)
            spare -= measure_label(label)
    fitted = {}
    for label in chosen:
        fitted[label] = label.narrow_to(_measure_shortest(label) + spare)
        growth = measure_label(fitted[label]) - measure_label(label)
        spare -= growth
    return fitted
