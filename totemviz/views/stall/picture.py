"""The whole picture of a run: its clusters, a note, and a status line with the clock."""

from __future__ import annotations

from collections.abc import Sequence
from math import ceil
from typing import NamedTuple

from totemviz.lessons.stall.cluster import StallCluster
from totemviz.lessons.stall.run import FAST_SPEED, StallRun
from totemviz.lessons.stall.text import MAX_NOTE_LENGTH, TITLES, describe_cluster, format_wait
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import TINT, Blend, Tone
from totemviz.views.drawing.text import Line, choose_label, measure_line, wrap_text
from totemviz.views.stall.bar import draw_countdown
from totemviz.views.stall.ending import draw_ending
from totemviz.views.stall.figure import Figure

MAX_WIDTH = 108
_MIN_WIDTH_WITH_MARGINS = 56
_MIN_WIDTH_FOR_ONE_LINE = 76
"""From this width on, a cluster's sentence is beside its title."""
_TITLE_WIDTH = max(map(len, TITLES.values())) + 3
_NARROW_ENDING_HEIGHT = 17
_ANNOUNCEMENT_S = 4
"""The seconds of notice that the user gets before the clock speeds up."""


class _Spacing(NamedTuple):
    """The rows between a cluster's title and its ring, of the ring, between the ring and the bar, and below the bar."""

    top: int
    ring: int
    middle: int
    bottom: int

    @property
    def height(self) -> int:
        """The rows of a cluster, including its title and its bar."""
        return sum(self) + 2


_SPACINGS = (
    _Spacing(2, 7, 1, 3),
    _Spacing(2, 7, 1, 2),
    _Spacing(2, 7, 1, 1),
    _Spacing(2, 5, 1, 1),
    _Spacing(1, 5, 1, 1),
    _Spacing(1, 5, 0, 1),
    _Spacing(1, 5, 0, 0),
)
_NARROW_SPACINGS = (
    _Spacing(3, 5, 1, 1),
    _Spacing(2, 5, 1, 1),
    _Spacing(2, 5, 0, 1),
    _Spacing(2, 5, 0, 0),
    _SPACINGS[-1],
)


def draw_stall(
    run: StallRun, width: int, height: int, *, statuses: Sequence[Line], note: str = "", flat: bool = False
) -> Canvas:
    """Draw a run in `width` × `height` cells, with `note` below the clusters.

    The first of `statuses` that fits is beside the clock. The note is omitted if it doesn't fit, unless the run
    has ended. If only one cluster fits, it is the last one. `flat` is as for `Canvas`.
    """
    canvas = Canvas(width, height, flat=flat)
    has_room_for_all = len(run.clusters) * _SPACINGS[-1].height < height
    clusters = run.clusters if has_room_for_all else run.clusters[-1:]
    count = len(clusters)
    own_width = min(width, MAX_WIDTH)
    is_narrow = own_width < _MIN_WIDTH_WITH_MARGINS
    margin = 1 if is_narrow else 2
    text_width = max(1, own_width - 2 * margin)
    spacings = _NARROW_SPACINGS if is_narrow else _SPACINGS

    # All notes get the same rows, so that the clusters stay in place.
    note_rows = ceil(MAX_NOTE_LENGTH / text_width) if note else 0
    is_crowded = count * spacings[-2].height + note_rows >= height
    if is_crowded and not run.has_ended:
        note_rows = 0
    room = max(0, height - 1 - note_rows)
    spacing = next((each for each in spacings if count * each.height <= room), spacings[-1])
    rows = spacing.height
    if run.has_ended:
        rows = min(room // count, _NARROW_ENDING_HEIGHT if is_narrow else spacing.height)

    area = Region((width - own_width) // 2, max(0, room - count * rows) // 2, own_width, rows)
    for cluster in clusters:
        canvas.fill(area._replace(height=1), Tone.BLOCK)
        inner = area.shrink(left=margin, right=margin)
        _draw_heading(canvas, inner._replace(height=1 + spacing.top), run, cluster)
        _draw_cluster(canvas, inner.shrink(top=1 + spacing.top), run, cluster, spacing)
        area = area.translate((0, rows))
    if note_rows:
        for y, line in enumerate(wrap_text(note, text_width, note_rows), area.y):
            canvas.put(area.x + margin, y, line, Tone.HEAD if run.has_ended else Tone.DIM, bold=run.has_ended)
    _draw_status(canvas, Region(0, height - 1, width, 1), area.x + margin, run, statuses)
    return canvas


def _draw_heading(canvas: Canvas, area: Region, run: StallRun, cluster: StallCluster) -> None:
    """Draw the title, the sentence, and the name of the model. If there is room, the sentence is beside the title."""
    title = TITLES[cluster.model]
    sentence = describe_cluster(run, cluster)
    setup = f"{cluster.model.value} model"
    if run.has_ha:
        setup += " with HA"
    if area.width >= _MIN_WIDTH_FOR_ONE_LINE:
        canvas.put(area.x + _TITLE_WIDTH, area.y, sentence, Tone.HEAD)
        canvas.put(area.x, area.y + 1, setup, Tone.FAINT)
    elif len(sentence) <= area.width or area.height > 2:
        canvas.put_right(area.right, area.y, choose_label([setup], area.width - len(title) - 2), Tone.FAINT)
        _draw_text(canvas, area.shrink(top=1), sentence)
    else:
        _draw_text(canvas, area, f"{title}: {sentence}")
    canvas.put(area.x, area.y, title, Tone.HEAD, bold=True)


def _draw_text(canvas: Canvas, area: Region, text: str) -> None:
    for y, line in enumerate(wrap_text(text, area.width, area.height), area.y):
        canvas.put(area.x, y, line, Tone.HEAD)


def _draw_cluster(canvas: Canvas, area: Region, run: StallRun, cluster: StallCluster, spacing: _Spacing) -> None:
    if run.has_ended:
        draw_ending(canvas, area, cluster)
        return
    is_faded = cluster.chain.is_removed and len(run.clusters) > 1
    Figure(canvas, area._replace(height=spacing.ring), cluster, run.token_laps, is_faded=is_faded).draw()
    bar = Region(area.x, area.y + spacing.ring + spacing.middle, area.width, 1)
    draw_countdown(canvas, bar, cluster, is_faded=is_faded)


def _draw_status(canvas: Canvas, row: Region, margin: int, run: StallRun, statuses: Sequence[Line]) -> None:
    canvas.fill(row, Blend(Tone.PAGE, Tone.DATA, TINT))
    clock, is_prominent = _describe_clock(run)
    if not is_prominent and measure_line(statuses[-1]) + len(clock) >= row.width - 2 * margin:
        clock = ""
    x = row.right - margin - len(clock)
    if is_prominent:
        canvas.put_chip(x - 1, row.y, clock, Tone.DATA)
    else:
        canvas.put(x, row.y, clock, Tone.DIM)
    status = next((each for each in statuses if margin + measure_line(each) < x), statuses[-1])
    canvas.put_line(margin, row.y, status, end=x - 1 if clock else row.right)
    if run.stalled_ns is not None and run.is_stalled and not run.has_ended:
        stalled = f"stalled for {format_wait(run.now_ns - run.stalled_ns)}"
        canvas.put_right(x - 3, row.y, choose_label([stalled], x - 5 - margin - measure_line(status)), Tone.TEXT)


def _describe_clock(run: StallRun) -> tuple[str, bool]:
    """Return the label of the clock, and whether it differs from real time in a way that the user must notice."""
    fast_in_s = run.fast_in_s
    if run.is_stopped:
        return "", False
    if run.is_paused:
        return "‖ paused", True
    if run.is_lagging:
        return "▶ slowed by a busy CPU", True
    if fast_in_s == 0:
        return f"▶▶ {FAST_SPEED}× speed", True
    if fast_in_s is not None and fast_in_s <= _ANNOUNCEMENT_S:
        return f"{FAST_SPEED}× speed in {ceil(fast_in_s)} s", True
    return "▶ real time", False
