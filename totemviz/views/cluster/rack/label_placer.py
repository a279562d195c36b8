"""Fits labels into the rack, and keeps them from overlapping."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from enum import IntEnum, auto
from functools import lru_cache
from itertools import product
from textwrap import TextWrapper
from typing import NamedTuple

from rich.cells import cell_len

from totemviz.events.status import State
from totemviz.formatting import wrap_around
from totemviz.sanitize import escape_controls
from totemviz.views.cluster.highlight import MARKER
from totemviz.views.cluster.label_row import PADDING, fit_by_priority, measure_label, measure_marker
from totemviz.views.cluster.scene import Label
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import HUES, Paint, Tone
from totemviz.views.drawing.text import choose_label

# An alignment is the fraction of the free space to the left of the text.
LEFT = 0.0
CENTER = 0.5
RIGHT = 1.0

_UNBREAKABLE_SPACE = re.compile(
    r"(?<=\d) (?=(?:[mµ]?s|min)\b)| (?=left|[A-Z]\b)|(?<=VM|CT) |(?<=version) |(?<=[✕✓●■≈]) "
)
"""Matches spaces that can't end a line: in `5 s`, `5 s left`, `for A`, `VM 100`, `version 7`, or after a symbol."""
_NUMBER_BEFORE_ELLIPSIS = re.compile(r" ?\d[\d.]* ?…$")


class Urgency(IntEnum):
    """The priority of a label when space is allocated, from highest to lowest."""

    HEADING = auto()
    HIGHLIGHT = auto()
    CRITICAL = auto()
    PROBLEM = auto()
    ACTING = auto()
    COLORED = auto()
    PLAIN = auto()
    FAINT = auto()
    OPTIONAL = auto()


_URGENCIES = {
    "heading": Urgency.HEADING,
    State.WATCHDOG_OVERDUE: Urgency.CRITICAL,
    State.WATCHDOG_EXPIRED: Urgency.CRITICAL,
    State.GUEST_DOWN: Urgency.CRITICAL,
    State.GUEST_TWICE: Urgency.CRITICAL,
    "own_members": Urgency.OPTIONAL,
    "lock_held": Urgency.OPTIONAL,
}
"""Overrides for the kinds of labels that are more or less urgent than their color suggests."""


class PlacedLabel(NamedTuple):
    """One line of a `label` on the canvas. The `region` holds the `text` without its padding."""

    label: Label
    text: str
    region: Region


def rank_label(label: Label) -> Urgency:
    """Return the priority of a label in the current step."""
    if label.is_highlight:
        return Urgency.HIGHLIGHT
    if label.kind in _URGENCIES:
        return _URGENCIES[label.kind]
    if label.tone is Tone.PROBLEM:
        return Urgency.PROBLEM
    if label.solid or label.share is not None:
        return Urgency.ACTING
    if label.tone is Tone.FAINT:
        return Urgency.FAINT
    return Urgency.COLORED if label.tone in HUES else Urgency.PLAIN


@lru_cache(maxsize=4096)
def break_lines(wordings: tuple[str, ...], width: int, line_counts: range) -> list[str]:
    """Wrap a wording to `width` cells. Prefer the fewest lines in `line_counts`, and then the longest wording.

    The result is empty if no wording fits.
    """
    for line_count, wording in product(line_counts, map(escape_controls, wordings)):
        if cell_len(wording) <= width:
            return [wording]
        wrapper = TextWrapper(max(1, width), break_long_words=False, break_on_hyphens=False)
        lines = wrap_around(_UNBREAKABLE_SPACE, wording, wrapper)
        if len(lines) <= line_count and all(cell_len(line) <= width for line in lines):
            return lines
    return []


def wrap_label(label: Label, width: int, line_counts: range) -> list[str]:
    """Wrap a label to `width` cells, with padding if possible. The result is empty if the label doesn't fit."""
    width -= measure_marker(label)
    for line_count in line_counts:
        # Try padding on both sides, then on one side, and then no padding.
        for room in width - PADDING, width - 1, width:
            if lines := break_lines(label.wordings, room, range(line_count, line_count + 1)):
                return lines
    return []


def cut_label(label: Label, width: int) -> Label:
    """Truncate a label to `width` cells. A number at the cut is omitted, because it would lack digits or its unit."""
    text = label.fit(width - measure_marker(label))
    return label._replace(wordings=(_NUMBER_BEFORE_ELLIPSIS.sub("…", text),))


def fit_row(labels: Sequence[Label], width: int) -> list[Label]:
    """Return the most urgent labels that fit side by side, in their original order, each reduced to one wording."""
    fitted = fit_by_priority(sorted(labels, key=rank_label), width)
    return [fitted[label] for label in sorted(fitted, key=labels.index)]


class LabelPlacer:
    """Draws labels on a canvas.

    Attributes:
        placed: Everything that has been drawn so far.
        open_boxes: The line below each box whose labels have displaced its bottom border, with the border's color.
    """

    def __init__(self, canvas: Canvas) -> None:
        self.canvas = canvas
        self.placed: list[PlacedLabel] = []
        self.open_boxes: list[tuple[Region, Paint]] = []
        self._taken: dict[int, list[tuple[int, int]]] = defaultdict(list)  # The (start, stop) columns, by row.

    def reserve(self, region: Region) -> None:
        """Exclude a region from the results of `iter_gaps`."""
        for y in region.line_range:
            self._taken[y].append((region.x, region.right))

    def find(self, label: Label, area: Region) -> Region:
        """Return where a label of the same kind was drawn in `area`, or an empty region."""
        regions = (placed.region for placed in self.placed if placed.label.kind == label.kind)
        return next(filter(area.overlaps, regions), Region())

    def iter_gaps(self, area: Region) -> Iterator[Region]:
        """Yield the unused parts of each line of `area`, in reading order."""
        for y in area.line_range:
            x = area.x
            right_edge = area.right, area.right  # This sentinel marks the end of the last gap.
            for start, stop in sorted([*self._taken[y], right_edge]):
                if x < start <= area.right:
                    yield Region(x, y, start - x, 1)
                x = max(x, stop)

    def find_widest_gap(self, area: Region) -> Region:
        """Return the widest unused part of a line of `area`, or an empty region."""
        return max(self.iter_gaps(area), key=lambda gap: gap.width, default=Region())

    def find_last_gap(self, line: Region) -> Region:
        """Return the rightmost unused part of a one-line region, or an empty region."""
        return max(self.iter_gaps(line), key=lambda gap: gap.x, default=Region())

    def is_free(self, line: Region) -> bool:
        """Return whether no cell of a one-line region is in use."""
        return not any(start < line.right and line.x < stop for start, stop in self._taken[line.y])

    def put(self, label: Label, text: str, line: Region, alignment: float = LEFT) -> Region:
        """Draw one of a label's texts in `line`, with padding if there is room. Return the cells that it covers."""
        length = cell_len(text)
        prefix = " " if line.width > length else ""
        if label.is_highlight:
            prefix = choose_label([f" {MARKER}", MARKER], line.width - length)
        width = min(line.width, len(prefix) + length + 1)
        region = Region(line.x + int((line.width - width) * alignment), line.y, width, 1)
        padded = prefix + text + " " * (width - len(prefix) - length)
        if label.solid:
            self.canvas.put(region.x, line.y, padded, Tone.INK, label.tone, bold=True)
        else:
            self.canvas.put(region.x, line.y, padded, label.tone, bold=label.tone in (Tone.PROBLEM, Tone.HEAD))
        if label.spans and text == label.longest:
            self.canvas.put_line(region.x + len(prefix), line.y, list(label.spans))
        if label.term or label.tooltip or label.link:
            self.canvas.hotspots.append(label.create_hotspot(region))
        self.placed.append(PlacedLabel(label, text, Region(region.x + len(prefix), line.y, length, 1)))
        self._taken[line.y].append((region.x, region.x + width))
        return region

    def put_lines(self, label: Label, texts: Sequence[str], line: Region, alignment: float = LEFT) -> list[Region]:
        """Draw the lines of a wrapped label from `line` downward, and return the cells that each covers."""
        regions = []
        for text in texts:
            if label.solid and len(texts) > 1:  # The lines share one colored rectangle.
                self.canvas.fill(line, label.tone)
            regions.append(self.put(label, text, line, alignment))
            label = label._replace(is_highlight=False)  # Only the first line has the marker.
            line = line.translate((0, 1))
        return regions

    def write(self, label: Label, lines: Sequence[Region], alignment: float = LEFT) -> list[Region]:
        """Draw a label across consecutive `lines`, and return the covered cells. If it doesn't fit, draw nothing."""
        if not (label and lines):
            return []
        first_line = lines[0]
        texts = wrap_label(label, first_line.width, range(1, len(lines) + 1))
        return self.put_lines(label, texts, first_line, alignment)

    def write_row(
        self, labels: Sequence[Label], line: Region, alignment: float = LEFT, background: Paint | None = None
    ) -> Region:
        """Draw the most urgent labels that fit side by side, and return the cells that they cover."""
        fitted = fit_row(labels, line.width)
        width = sum(map(measure_label, fitted))
        row = Region(line.x + int((line.width - width) * alignment), line.y, width, 1)
        if background:
            self.canvas.shade(*row, background)
        x = row.x
        for label in fitted:
            x = self.put(label, label.longest, Region(x, line.y, row.right - x, 1)).right
        return row
