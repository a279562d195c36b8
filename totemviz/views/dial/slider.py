"""The slider that shows the positions of a dial."""

from __future__ import annotations

from itertools import pairwise
from math import ceil

from rich.cells import cell_len

from totemviz.lessons.dials.experiment import DialExperiment
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import truncate

_MAX_LABEL_WIDTH = 12


def draw_slider(canvas: Canvas, area: Region, experiment: DialExperiment) -> list[Region]:
    """Draw a track with a knob, and the values below it. If they don't fit, every other value is above the track.

    Return the region that selects each position.
    """
    labels = [truncate(chains[0].position.label, _MAX_LABEL_WIDTH) for chains in experiment.results]
    inset = max(cell_len(labels[0]), cell_len(labels[-1])) // 2 + 1
    left = area.x + inset
    length = max(1, area.width - 2 * inset)
    step = length / (len(labels) - 1)
    is_staggered = any(cell_len(first + second) / 2 + 1 > step for first, second in pairwise(labels))
    track_y = area.y + 1 if is_staggered else area.y

    canvas.put(left, track_y, "─" * length, Tone.FAINT)
    canvas.put(left, track_y, "━" * round(step * experiment.index), Tone.DATA)
    # The selected position is drawn last, so that no other label covers its own.
    for index in sorted(range(len(labels)), key=lambda index: index == experiment.index):
        x = left + round(index * step)
        label_y = area.y if is_staggered and index % 2 else track_y + 1
        if index == experiment.index:
            canvas.put(x, track_y, "●", Tone.HEAD, bold=True)
            canvas.put_chip(x - cell_len(labels[index]) // 2 - 1, label_y, labels[index], Tone.DATA)
        else:
            canvas.put(x, track_y, "○", Tone.DATA if index < experiment.index else Tone.FAINT)
            canvas.put_centered(x, label_y, labels[index], Tone.DIM)
    edges = [left + ceil((index - 0.5) * step) for index in range(len(labels) + 1)]
    return [Region.from_corners(start, area.y, end, track_y + 2) for start, end in pairwise(edges)]
