"""The drawing surface of one run, with its colors and the helpers that all parts of the picture use."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable
from itertools import groupby
from typing import NamedTuple

from rich.cells import cell_len
from textual.geometry import Region

from totemviz.analysis.history.dominoes import DominoRole
from totemviz.tui.cluster.canvas import Canvas
from totemviz.tui.color_palette import Blend, Paint, Tone
from totemviz.tui.timeline.scene import DisplayedRun, TimelineScene
from totemviz.tui.timeline.time_axis import TimeAxis

FADED_SHARE, RECORDED_FADED_SHARE = 0.4, 0.7
"""The share of its color that something keeps after the cursor. A recording opens at its start, so it fades less."""

ROLE_TONES = {
    DominoRole.ACTION: Tone.HEAD,
    DominoRole.TOKEN: Tone.TOKEN,
    DominoRole.DATA: Tone.DATA,
    DominoRole.MEMBERSHIP: Tone.MEMBERSHIP,
    DominoRole.WARNING: Tone.PROBLEM,
    DominoRole.PROBLEM: Tone.PROBLEM,
    DominoRole.SUCCESS: Tone.SUCCESS,
    DominoRole.NEUTRAL: Tone.DIM,
}

_NON_TEXT = frozenset(" ─╌┄┊│▏▁▂▃▄▅▆▇█▒░")
"""The characters of lines and bars, which text can touch or cover."""


class MouseTarget(NamedTuple):
    """An area that reacts to the mouse.

    Attributes:
        tooltip: The text to show on hover, or "".
        axis_ns: The time that a click goes to, or None for the time under the pointer.
        event_id: The event of the first run that a click goes to, or -1.
    """

    region: Region
    tooltip: str = ""
    axis_ns: int | None = None
    event_id: int = -1


def tint(tone: Tone, share: float) -> Blend:
    """Return a tone mixed into the background of the view. `share` ranges from 0 (background) to 1 (pure tone)."""
    return Blend(Tone.CARD, tone, round(share, 2))


def choose_label(labels: Iterable[str], width: int) -> str:
    """Return the first label that fits in `width` columns, or "" if none does."""
    return next((label for label in labels if cell_len(label) <= width), "")


def find_longest_true_streak(flags: Iterable[bool], start: int = 0) -> range:
    """Return the positions of the first longest run of true values. The first flag has the position `start`."""
    longest = range(start, start)
    for flag, same in groupby(flags):
        end = start + len(list(same))
        if flag and end - start > len(longest):
            longest = range(start, end)
        start = end
    return longest


class RunCanvas:
    """A canvas together with the axis, as one run sees them. Times are the run's own.

    Attributes:
        left: The canvas column at which the axis begins.
        edges_ns: The edges of the columns for which the run is known. The last one is the end of the run.
        cursor_column: The column of the cursor on the axis, which can be outside it.
        targets: The areas that react to the mouse.
    """

    def __init__(self, canvas: Canvas, scene: TimelineScene, run: DisplayedRun, axis: TimeAxis, left: int) -> None:
        self.canvas, self.scene, self.run, self.axis, self.left = canvas, scene, run, axis, left
        self.data = run.history.data
        self.cursor_ns = scene.cursor_ns + run.origin_ns
        self.cursor_column = axis.to_column(scene.cursor_ns)
        self.faded_share = FADED_SHARE if scene.runs[0].history.data.is_simulation else RECORDED_FADED_SHARE
        self.targets: list[MouseTarget] = []
        count = bisect_right(axis.edges_ns, run.end_ns, hi=axis.width)
        self.edges_ns = [edge_ns + run.origin_ns for edge_ns in axis.edges_ns[: count + 1]]
        self.edges_ns[-1] = min(self.edges_ns[-1], run.history.end_ns + 1)

    def to_column(self, time_ns: int) -> int:
        """Return the axis column that contains the run's own time `time_ns`. It is outside the axis if the time is."""
        return self.axis.to_column(time_ns - self.run.origin_ns)

    def shade(self, tone: Tone, share: float, column: int) -> Blend:
        """Return `tint(tone, share)` for a `column` of the axis, faded if the column is after the cursor."""
        return tint(tone, share * self.faded_share if column > self.cursor_column else share)

    def put(self, column: int, y: int, text: str, color: Paint, background: Paint | None = None) -> None:
        """Draw text at a `column` of the axis in the canvas row `y`. If `background` is None, it stays as it is."""
        self.canvas.put(self.left + column, y, text, color, background)

    def put_name(self, y: int, text: str, color: Paint = Tone.TEXT) -> None:
        """Draw a name in the canvas row `y`, aligned so that it ends just left of the axis."""
        self.canvas.put_right(self.left - 1, y, text, color)

    def is_clear(self, x: int, y: int) -> bool:
        """Return whether the canvas cell (`x`, `y`) and its left and right neighbors are free of text and badges."""
        get_cell = self.canvas.get_cell
        return {get_cell(x - 1, y)[0], get_cell(x, y)[0], get_cell(x + 1, y)[0]} <= _NON_TEXT

    def find_room(self, y: int, start: int, end: int) -> range:
        """Return the longest stretch of axis columns in the canvas row `y` where new text would touch no other text.

        Only the columns from `start` up to `end` are considered. The range is empty if there is no room.
        """
        is_text = [self.canvas.get_cell(self.left + x, y)[0] not in _NON_TEXT for x in range(start - 1, end + 1)]
        return find_longest_true_streak([not any(is_text[x : x + 3]) for x in range(end - start)], start)

    def split_at_cursor(self, start: int, end: int) -> list[tuple[int, int]]:
        """Split the axis columns from `start` up to `end` into the part up to the cursor and the part after it.

        Each part is a (start, end) pair, and an empty part is omitted.
        """
        middle = min(max(self.cursor_column + 1, start), end)
        return [(first, last) for first, last in ((start, middle), (middle, end)) if first < last]
