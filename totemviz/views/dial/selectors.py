"""The two ways to show the positions of a dial: a slider, and a table of disks.

Both functions draw from the top of an area, and return the region that selects each position.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import pairwise
from math import ceil, log
from typing import TypeAlias

from rich.cells import cell_len

from totemviz.lessons.dials.disks import (
    Verdict,
    find_slowest_write_ns,
    format_fsync_time,
    format_slowest_write,
    format_write_speed,
    get_disk,
    judge_disk,
)
from totemviz.lessons.dials.experiment import Chain, DialExperiment
from totemviz.protocols.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.sim.storage.disk_profiles import DiskProfile
from totemviz.units import MS, SECOND
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import CURSOR_BACKGROUND, Tone
from totemviz.views.drawing.text import choose_label, truncate

OWN_DISK_KEY = "f"

_MAX_LABEL_WIDTH = 12
_VERDICT_MARKS = {
    Verdict.GOOD: ("✓", Tone.SUCCESS),
    Verdict.USABLE: ("~", Tone.TEXT),
    Verdict.WEAK: ("!", Tone.TEXT),
    Verdict.UNFIT: ("✗", Tone.PROBLEM),
    Verdict.UNKNOWN: ("?", Tone.TEXT),
}
_NAME_WIDTH = 12
_FIGURE_WIDTH = 9
_VERDICT_WIDTH = 17
_MIN_WIDTH_WITH_RATES = 72
_SHORTEST_BAR_NS = 10 * MS

_Column: TypeAlias = tuple[str, int, Callable[[DiskProfile], str]]
"""A column's heading, the offset of its right edge from the end of the names, and a function that returns its text."""

_WIDE_COLUMNS: tuple[_Column, ...] = (
    ("fsyncs/s", 8, lambda disk: f"{disk.fsync_per_second:,}"),
    ("One fsync", 19, format_fsync_time),
    ("MB/s", 26, format_write_speed),
)
_NARROW_COLUMNS: tuple[_Column, ...] = (("fsync", 7, format_fsync_time),)


def draw_slider(canvas: Canvas, area: Region, experiment: DialExperiment) -> list[Region]:
    """Draw a track with a knob, and the values below it. If they don't fit, every other value is above the track."""
    labels = [truncate(chains[0].position.label, _MAX_LABEL_WIDTH) for chains in experiment.results]
    inset = max(cell_len(labels[0]), cell_len(labels[-1])) // 2 + 1
    left = area.x + inset
    length = max(1, area.width - 2 * inset)
    step = length / (len(labels) - 1)
    is_staggered = any(cell_len(first + second) / 2 + 1 > step for first, second in pairwise(labels))
    track_y = area.y + is_staggered

    canvas.put(left, track_y, "─" * length, Tone.FAINT)
    canvas.put(left, track_y, "━" * round(step * experiment.index), Tone.DATA)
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
    return [Region(start, area.y, end - start, 2 + is_staggered) for start, end in pairwise(edges)]


def draw_disk_table(canvas: Canvas, area: Region, experiment: DialExperiment) -> list[Region]:
    """Draw a row for each disk, and an "Add your own disk" row until the user adds one. Return the rows' regions."""
    columns = _WIDE_COLUMNS if area.width >= _MIN_WIDTH_WITH_RATES else _NARROW_COLUMNS
    figures_x = area.x + _NAME_WIDTH
    write_x = figures_x + columns[-1][1] + 2
    verdict_x = max(area.right - _VERDICT_WIDTH, write_x + _FIGURE_WIDTH)
    canvas.put(area.x + 2, area.y, "Disk", Tone.FAINT)
    for heading, edge, _ in columns:
        canvas.put_right(figures_x + edge, area.y, heading, Tone.FAINT)
    write_headings = ["Slowest write (log scale)", "Slowest write", "   Write"]
    canvas.put(write_x, area.y, choose_label(write_headings, verdict_x - write_x - 1), Tone.FAINT)
    canvas.put(verdict_x, area.y, "Verdict", Tone.FAINT)

    rows = [Region(area.x, area.y + 1 + index, area.width, 1) for index in range(len(experiment.dial.positions) + 1)]
    for row, chains in zip(rows, experiment.results, strict=False):
        chain = chains[experiment.chain_index]
        is_selected = chain is experiment.chain
        if is_selected:
            canvas.fill(row, CURSOR_BACKGROUND)
            canvas.put(row.x, row.y, "▶", Tone.DATA)
        canvas.put(row.x + 2, row.y, chain.position.label, Tone.HEAD if is_selected else Tone.TEXT, bold=is_selected)
        for _, edge, format_figure in columns:
            canvas.put_right(figures_x + edge, row.y, format_figure(get_disk(chain)), Tone.DIM)
        _draw_result(canvas, Region(write_x, row.y, verdict_x - write_x, 1), chain)
    if len(rows) > len(experiment.results):
        canvas.put(area.x, rows[-1].y, f"+ Add your own disk (press {OWN_DISK_KEY})", Tone.DATA)
    return rows


def _draw_result(canvas: Canvas, cell: Region, chain: Chain) -> None:
    """Draw the slowest write in `cell`, as a bar that is full at the watchdog timeout, and the verdict after it."""
    verdict = judge_disk(chain)
    if verdict is None:
        tone = Tone.FAINT
        canvas.put(cell.right, cell.y, "simulating…", tone)
    else:
        mark, tone = _VERDICT_MARKS[verdict]
        canvas.put(cell.right, cell.y, f"{mark} {verdict}", tone)
    write_ns = find_slowest_write_ns(chain)
    bar_x = cell.x + _FIGURE_WIDTH
    canvas.put_right(bar_x - 1, cell.y, format_slowest_write(chain))
    if write_ns is None or cell.width <= _FIGURE_WIDTH + 2:
        return
    share = log(write_ns / _SHORTEST_BAR_NS) / log(CLIENT_TIMEOUT_S * SECOND / _SHORTEST_BAR_NS)
    width = cell.right - bar_x - 2
    canvas.put(bar_x, cell.y, ("┄" if canvas.flat else "─") * width, Tone.LINE)
    canvas.put(bar_x, cell.y, "━" * round(width * min(1, share)), tone)
