"""Draws a complete dial: the heading, the positions, a panel for each host model, the limit, and a note."""

from typing import NamedTuple

from rich.cells import cell_len

from totemviz.activities.dials.experiment import DialExperiment
from totemviz.activities.dials.pictures.chain_panel import MIN_ROW_HEIGHT, ChainPanel
from totemviz.activities.dials.pictures.disk_race import draw_disk_race
from totemviz.activities.dials.pictures.slider import draw_slider
from totemviz.activities.dials.text import describe_limit
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import choose_fitting_wording, wrap_text

MAX_WIDTH = 116
RACE_SPEED = 5
"""The number of simulated seconds per wall-clock second in a disk race."""
_RACE_HEADINGS = (
    f"A backup saturates each disk. How long does /etc/pve hang? ({RACE_SPEED}× speed)",
    "A backup on each disk",
)
_MIN_PANEL_HEIGHT = 8
_MIN_PANEL_HEIGHT_WITH_GAP = MIN_ROW_HEIGHT + 3
_MAX_PANEL_HEIGHT = 16
_MAX_NOTE_HEIGHT = 4
_MAX_CLUSTER_HEIGHT = 2
_MIN_SPACIOUS_HEIGHT = 30
_MAX_HEIGHT = 44


class DialPicture(NamedTuple):
    """A drawing of a dial, with the regions in which a click selects each position and each chain."""

    canvas: Canvas
    positions: list[Region]
    chains: list[Region]


def draw_dial(
    experiment: DialExperiment, width: int, height: int, *, note: str = "", flat: bool = False
) -> DialPicture:
    """Draw the selected position of a dial in `width` × `height` cells, with `note` below it.

    `flat` is as for `Canvas`.
    """
    canvas = Canvas(width, height, flat=flat)
    side_margin = max(0, width - MAX_WIDTH) // 2
    blank_rows = 1 if height >= _MIN_SPACIOUS_HEIGHT else 0
    top = blank_rows + max(0, height - _MAX_HEIGHT) // 2
    area = Region(side_margin, top, width - 2 * side_margin, height - top)
    is_racing = experiment.race_ns is not None
    heading_height = _draw_heading(canvas, area, experiment)

    draw_selector = draw_disk_race if experiment.dial.file.disk_verdicts else draw_slider
    positions = draw_selector(canvas, area.shrink(top=heading_height + blank_rows, left=1, right=1), experiment)
    if is_racing:  # The panel and the note would give away the result.
        return DialPicture(canvas, positions, [])
    text_width = area.shrink(left=1, right=1).width
    texts = {Tone.HEAD: describe_limit(experiment, experiment.chain.model), Tone.DIM: note}
    note_lines = [
        (line, tone) for tone, text in texts.items() if text for line in wrap_text(text, text_width, _MAX_NOTE_HEIGHT)
    ]
    panels_y = positions[-1].bottom + blank_rows
    panels = area.shrink(top=panels_y - area.y, bottom=len(note_lines) + blank_rows)
    has_panels = panels.height >= _MIN_PANEL_HEIGHT and not experiment.is_disk_table
    chains = _draw_panels(canvas, panels, experiment) if has_panels else []
    note_y = chains[-1].bottom + blank_rows if chains else panels_y + 1
    for y, (line, tone) in enumerate(note_lines, note_y):
        canvas.put(area.x + 1, y, line, tone)
    return DialPicture(canvas, positions, chains)


def _draw_heading(canvas: Canvas, area: Region, experiment: DialExperiment) -> int:
    """Draw the heading and the cluster, and return the number of lines, which is the same for all positions."""
    is_racing = experiment.race_ns is not None
    headings = _RACE_HEADINGS if is_racing else [experiment.chain.position.heading]
    heading = choose_fitting_wording(area.width, *headings)
    cluster = f"({experiment.dial.cluster_description})"
    fits_one_line = all(cell_len(f"{other.heading} {cluster}") <= area.width for other in experiment.dial.positions)
    suffix = f" {cluster}" if fits_one_line and cell_len(f"{heading} {cluster}") <= area.width else ""
    x = canvas.width // 2 - cell_len(heading + suffix) // 2
    canvas.put(canvas.put(x, area.y, heading, Tone.HEAD, bold=True), area.y, suffix, Tone.DIM)
    cluster_lines = [] if fits_one_line else wrap_text(cluster, area.width, _MAX_CLUSTER_HEIGHT)
    for y, line in enumerate(cluster_lines, area.y + 1):
        canvas.put_centered(canvas.width // 2, y, line, Tone.DIM)
    return 1 + len(cluster_lines)


def _draw_panels(canvas: Canvas, area: Region, experiment: DialExperiment) -> list[Region]:
    """Draw the chains as rows if they fit, and otherwise as lists, which are side by side on a short screen."""
    runs = filter(None, (chain.worst_run for chain in experiment.chains))
    duration_ns = max((run.end_ns - run.start_ns for run in runs), default=0)
    panels = [
        ChainPanel(canvas, chain, duration_ns, is_marked=chain is experiment.chain) for chain in experiment.chains
    ]
    is_wide_enough = all(panel.min_row_width <= area.width for panel in panels)
    if is_wide_enough and area.height >= MIN_ROW_HEIGHT * len(panels):
        regions = _split_into_rows(area, len(panels))
        draw = ChainPanel.draw_as_row
    elif area.height >= _MAX_PANEL_HEIGHT * len(panels):
        regions = _split_into_rows(area, len(panels))
        draw = ChainPanel.draw_as_list
    else:
        regions = _split_into_columns(area, len(panels))
        draw = ChainPanel.draw_as_list
    for panel, region in zip(panels, regions, strict=True):
        draw(panel, region)
    return regions


def _split_into_rows(area: Region, count: int) -> list[Region]:
    gap = 1 if area.height // count >= _MIN_PANEL_HEIGHT_WITH_GAP else 0
    height = min(_MAX_PANEL_HEIGHT, (area.height + gap) // count - gap)
    rows = [Region(area.x, area.y + index * (height + gap), area.width, height) for index in range(count)]
    if height == MIN_ROW_HEIGHT:  # A line that is left over is enough for one time axis, which both plots share.
        rows[-1] = rows[-1].grow(bottom=area.bottom - rows[-1].bottom)
    return rows


def _split_into_columns(area: Region, count: int) -> list[Region]:
    gap = 1
    width = max(0, (area.width + gap) // count - gap)
    height = min(_MAX_PANEL_HEIGHT, area.height)
    return [Region(area.x + index * (width + gap), area.y, width, height) for index in range(count)]
