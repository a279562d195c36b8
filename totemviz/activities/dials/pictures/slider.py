"""The slider for a dial's positions."""

from itertools import cycle, pairwise
from math import ceil

from rich.cells import cell_len

from totemviz.activities.dials.experiment import DialExperiment
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Offset, Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import truncate

_MAX_LABEL_WIDTH = 12
_LABEL_GAP = 1


def draw_slider(canvas: Canvas, area: Region, experiment: DialExperiment) -> list[Region]:
    """Draw a track with a knob, and the values below it. If the values don't fit, alternate them above and below.

    Return the clickable region for each position.
    """
    positions = [chain.position for chain, *_ in experiment.results]  # A position has one result for each host model.
    labels = [truncate(position.label, _MAX_LABEL_WIDTH) for position in positions]
    widths = [cell_len(label) for label in labels]
    overhang = max(widths[0], widths[-1]) // 2 + 1  # The outer labels are centered on the ends of the track.
    left = area.x + overhang
    length = max(1, area.width - 2 * overhang)
    spacing = length / (len(labels) - 1)
    needed_spacing = max((one + other) / 2 for one, other in pairwise(widths)) + _LABEL_GAP
    is_staggered = spacing < needed_spacing
    track_y = area.y + 1 if is_staggered else area.y
    lower_label_y = track_y + 1
    label_rows = cycle([lower_label_y, area.y] if is_staggered else [lower_label_y])
    centers = [Offset(left + round(index * spacing), next(label_rows)) for index in range(len(labels))]

    selected = experiment.index
    canvas.put(left, track_y, "─" * length, Tone.FAINT)
    canvas.put(left, track_y, "━" * round(spacing * selected), Tone.DATA)
    for index, (x, y) in enumerate(centers):
        if index != selected:
            canvas.put(x, track_y, "○", Tone.DATA if index < selected else Tone.FAINT)
            canvas.put_centered(x, y, labels[index], Tone.DIM)
    # Draw the selected position last, so that its label is never covered.
    x, y = centers[selected]
    canvas.put(x, track_y, "●", Tone.HEAD, bold=True)
    canvas.put_chip(x - cell_len(f" {labels[selected]} ") // 2, y, labels[selected], Tone.DATA)

    midpoints = [left + ceil((index - 0.5) * spacing) for index in range(len(labels) + 1)]
    return [Region.from_corners(start, area.y, end, lower_label_y + 1) for start, end in pairwise(midpoints)]
