"""Draws the complete disk stall lesson: the clusters, a note, and a status line.

The clusters are stacked vertically, and each simulates the same stall with a different host model.
"""

from collections.abc import Sequence
from math import ceil
from typing import NamedTuple

from totemviz.activities.stall.cluster import StallCluster
from totemviz.activities.stall.pictures import survival
from totemviz.activities.stall.pictures.bar import draw_bar
from totemviz.activities.stall.pictures.ending import ONE_ROW_WIDTH, draw_ending
from totemviz.activities.stall.pictures.figure import Figure
from totemviz.activities.stall.run import FAST_SPEED, StallRun
from totemviz.activities.stall.text import MAX_NOTE_LENGTH, describe_cluster, describe_setup, format_title
from totemviz.formatting import format_wait
from totemviz.sim.host.threads import HostModel
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import TINT, Blend, Tone
from totemviz.views.drawing.text import Line, choose_label, measure_line, wrap_text

SWITCH_COMMAND = "zoom"
"""The ID of the command whose key switches the file system on this screen."""
MAX_WIDTH = 108
_MIN_WIDTH_WITH_MARGINS = 56
_MIN_WIDTH_FOR_ONE_LINE = 76
"""The minimum width at which a cluster's description appears beside its title."""
_NARROW_ENDING_HEIGHT = 17
_ONE_ROW_HEIGHT = 4
"""The height of one row of short blocks, with their times and a gap."""
_TWO_ROWS_HEIGHT = 6
_GAP = 2
"""The minimum number of columns between two pieces of text in a row."""
_ANNOUNCEMENT_S = 4
"""The number of seconds of advance notice before the clock speeds up."""


class _Spacing(NamedTuple):
    """The heights in rows of the gap below the title, the ring, and the bar with its gaps."""

    top: int
    ring: int
    bar: int

    @property
    def height(self) -> int:
        """The height of a cluster in rows, including its title."""
        return sum(self) + 1


# The spacings, from loosest to tightest. On a narrow screen, the heading needs more rows.
_TIGHTEST_SPACING = _Spacing(top=1, ring=5, bar=1)
_SPACINGS = (
    _Spacing(top=2, ring=7, bar=4),
    _Spacing(top=2, ring=7, bar=3),
    _Spacing(top=2, ring=5, bar=3),
    _Spacing(top=1, ring=5, bar=3),
    _Spacing(top=1, ring=5, bar=2),
)
_NARROW_SPACINGS = (
    _Spacing(top=3, ring=5, bar=3),
    _Spacing(top=2, ring=5, bar=3),
    _Spacing(top=2, ring=5, bar=2),
    _Spacing(top=2, ring=5, bar=1),
)


class _Heights(NamedTuple):
    """The spacing within a cluster, and the number of rows for each cluster and for the note."""

    spacing: _Spacing
    cluster: int
    note: int


def draw_stall(
    run: StallRun, width: int, height: int, *, statuses: Sequence[Line], note: str = "", flat: bool = False
) -> Canvas:
    """Draw a run in `width` × `height` cells, with `note` at the bottom.

    The first entry in `statuses` that fits is drawn beside the clock. If the note doesn't fit, it is omitted, unless
    the run has ended. If only one cluster fits, the last cluster is drawn. If the run asks for the survival chart, it
    follows the clusters if it fits. For `flat`, see `Canvas`.
    """
    canvas = Canvas(width, height, flat=flat)
    has_room_for_all = len(run.clusters) * _TIGHTEST_SPACING.height < height
    clusters = run.clusters if has_room_for_all else run.clusters[-1:]
    content_width = min(width, MAX_WIDTH)
    is_narrow = content_width < _MIN_WIDTH_WITH_MARGINS
    margin = 1 if is_narrow else 2
    text_width = max(1, content_width - 2 * margin)
    note_rows = ceil(MAX_NOTE_LENGTH / text_width) if note else 0  # The clusters must not move if the note changes.
    cluster_rows = _TIGHTEST_SPACING.height
    has_short_heading = text_width >= _MIN_WIDTH_FOR_ONE_LINE
    if run.has_ended:
        note_rows = len(wrap_text(note, text_width, height)) if note else 0
        blocks_height = _ONE_ROW_HEIGHT if text_width >= ONE_ROW_WIDTH else _TWO_ROWS_HEIGHT
        cluster_rows = blocks_height + (1 if has_short_heading else 2)
    status_y = height - 1
    free_rows = status_y - note_rows - len(clusters) * cluster_rows
    has_chart = run.should_compare() and free_rows >= survival.MIN_HEIGHT
    chart_rows = min(free_rows, survival.MAX_HEIGHT) if has_chart else 0
    rows = status_y - chart_rows
    heights = _divide_rows(rows, len(clusters), note_rows, is_narrow=is_narrow, has_ended=run.has_ended)

    spare_rows = max(0, rows - heights.note - len(clusters) * heights.cluster)
    area = Region((width - content_width) // 2, spare_rows // 2, content_width, heights.cluster)
    heading_height = 1 if has_short_heading and heights.cluster <= 1 + _ONE_ROW_HEIGHT else 1 + heights.spacing.top
    for cluster in clusters:
        canvas.fill(area._replace(height=1), Tone.BLOCK)
        inner = area.shrink(left=margin, right=margin)
        _draw_heading(canvas, inner._replace(height=heading_height), run, cluster)
        _draw_cluster(canvas, inner.shrink(top=heading_height), run, cluster, heights.spacing)
        area = area.translate((0, heights.cluster))
    if chart_rows:
        canvas.fill(area._replace(height=1), Tone.BLOCK)
        chart = area.shrink(left=margin, right=margin)._replace(height=chart_rows)
        survival.draw_survival(canvas, chart, run.clusters[-1])
        area = area.translate((0, chart_rows))
    if heights.note:
        for y, line in enumerate(wrap_text(note, text_width, heights.note), area.y):
            canvas.put(area.x + margin, y, line, Tone.HEAD if run.has_ended else Tone.DIM, bold=run.has_ended)
    _draw_status(canvas, Region(0, status_y, width, 1), area.x + margin, run, statuses)
    return canvas


def _divide_rows(rows: int, cluster_count: int, note_rows: int, *, is_narrow: bool, has_ended: bool) -> _Heights:
    """Divide the rows between the clusters and the note. During a run, omit the note if it doesn't fit."""
    spacings = _NARROW_SPACINGS if is_narrow else _SPACINGS
    fitting = [spacing for spacing in spacings if cluster_count * spacing.height + note_rows <= rows]
    if note_rows and not fitting and not has_ended:
        return _divide_rows(rows, cluster_count, note_rows=0, is_narrow=is_narrow, has_ended=has_ended)
    spacing = fitting[0] if fitting else _TIGHTEST_SPACING
    if not has_ended:
        return _Heights(spacing, spacing.height, note_rows)
    available_height = max(0, rows - note_rows) // cluster_count
    wanted_height = _NARROW_ENDING_HEIGHT if is_narrow else spacing.height
    return _Heights(spacing, min(available_height, wanted_height), note_rows)


def _draw_heading(canvas: Canvas, area: Region, run: StallRun, cluster: StallCluster) -> None:
    """Draw the title, description, and model name. If there is room, the description goes beside the title."""
    title = format_title(cluster)
    sentence = describe_cluster(run, cluster)
    setup = describe_setup(run, cluster)
    title_width = max(len(format_title(each)) for each in run.clusters)
    can_wrap_below_title = area.shrink(top=1).height > 1
    if area.width >= _MIN_WIDTH_FOR_ONE_LINE:
        canvas.put(area.x + title_width + _GAP, area.y, sentence, Tone.HEAD)
        canvas.put(area.x, area.y + 1, setup if area.height > 1 else "", Tone.FAINT)
    elif len(sentence) <= area.width or can_wrap_below_title:
        canvas.put_right(area.right, area.y, choose_label([setup], area.width - len(title) - _GAP), Tone.FAINT)
        _draw_text(canvas, area.shrink(top=1), sentence)
    else:
        _draw_text(canvas, area, f"{title}: {sentence}")
    canvas.put(area.x, area.y, title, Tone.HEAD, bold=True)
    if cluster.model is HostModel.MEASURED:
        canvas.hotspots.append(Hotspot(Region(area.x, area.y, len(title), 1), command=SWITCH_COMMAND))


def _draw_text(canvas: Canvas, area: Region, text: str) -> None:
    for y, line in enumerate(wrap_text(text, area.width, area.height), area.y):
        canvas.put(area.x, y, line, Tone.HEAD)


def _draw_cluster(canvas: Canvas, area: Region, run: StallRun, cluster: StallCluster, spacing: _Spacing) -> None:
    if run.has_ended:
        draw_ending(canvas, area, cluster)
        return
    is_faded = cluster.chain.is_removed and len(run.clusters) > 1
    Figure(canvas, area._replace(height=spacing.ring), cluster, run.token_laps, is_faded=is_faded).draw()
    is_still = run.is_stopped or run.is_paused
    draw_bar(canvas, area.shrink(top=spacing.ring), cluster, is_faded=is_faded, is_still=is_still)


def _draw_status(canvas: Canvas, row: Region, inset: int, run: StallRun, statuses: Sequence[Line]) -> None:
    """Draw a status on the left and the clock on the right, each `inset` columns from the edge."""
    canvas.fill(row, Blend(Tone.PAGE, Tone.DATA, TINT))
    clock, is_prominent = _describe_clock(run)
    shortest_status = statuses[-1]
    both_fit = measure_line(shortest_status) + len(clock) < row.width - 2 * inset
    if not both_fit and not is_prominent:
        clock = ""
    clock_x = row.right - inset - len(clock)
    padded_clock_x = clock_x - 1
    if is_prominent:
        canvas.put_chip(padded_clock_x, row.y, clock, Tone.DATA)
    else:
        canvas.put(clock_x, row.y, clock, Tone.DIM)
    status = next((line for line in statuses if inset + measure_line(line) < clock_x), shortest_status)
    canvas.put_line(inset, row.y, status, end=padded_clock_x if clock else row.right)
    if run.is_stalled:
        assert run.stalled_ns is not None
        duration = f"stalled for {format_wait(run.now_ns - run.stalled_ns)}"
        free = range(inset + measure_line(status) + _GAP, padded_clock_x - _GAP)
        canvas.put_right(free.stop, row.y, choose_label([duration], len(free)), Tone.TEXT)


def _describe_clock(run: StallRun) -> tuple[str, bool]:
    """Return the clock's label, and whether to emphasize it because the clock isn't running in real time."""
    until_fast_s = run.fast_in_s
    if run.is_stopped:
        return "", False
    if run.is_paused:
        return "‖ paused", True
    if run.is_lagging:
        return "▶ slowed by a busy CPU", True
    if run.speed > 1:
        return f"▶▶ {run.speed}× speed", True
    if until_fast_s is not None and until_fast_s <= _ANNOUNCEMENT_S:
        return f"{FAST_SPEED}× speed in {ceil(until_fast_s)} s", True
    return "▶ real time", False
