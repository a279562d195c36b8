"""The chart that compares how long a node survives a stalled disk on ext4 and on ZFS, on one time axis.

Its runs cover several minutes each, so they are simulated in advance and stored in `survival.toml`. They have HA, and
their write-ahead log grows as fast as it did on the quiet real nodes that we measured.
"""

from __future__ import annotations

import tomllib
from pathlib import Path

import msgspec

from totemviz.activities.stall.cluster import WAL_START_PERCENT
from totemviz.events.events import FileSystem
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import choose_label, measure_line
from totemviz.views.drawing.wires import IDLE_COLOR


class Survival(msgspec.Struct, frozen=True):
    """A run whose disk stalled with the log `wal_percent` full, and the time until pmxcfs blocked and the reset."""

    filesystem: FileSystem
    wal_percent: int
    blocked_s: int
    reset_s: int


RESULTS_PATH = Path(__file__).with_suffix(".toml")
RUNS = msgspec.convert(tomllib.loads(RESULTS_PATH.read_text(encoding="utf-8"))["runs"], list[Survival])

SHORT_HEIGHT = len(RUNS) + 4
"""The rows for the title, the legend, the runs, the axis, and a gap."""
TALL_HEIGHT = SHORT_HEIGHT + len(RUNS) + 1
"""The height with a gap before each run and before the axis."""

_MINUTE_S = 60
_LONGEST_S = max(run.reset_s for run in RUNS)
_MIN_WIDE_WIDTH = 66
_LEVELS = "▁▂▃▄▅▆▇"
_OWN_RUN_LABELS = ("  ◂ like your stall", " ◂ like yours", " ◂ yours")


def draw_survival(canvas: Canvas, area: Region, watched: FileSystem) -> None:
    """Draw the chart from its title down. The run that begins like the user's own stall on `watched` is marked."""
    is_wide = area.width >= _MIN_WIDE_WIDTH
    x = canvas.put(area.x, area.y, "How long C survives", Tone.HEAD, bold=True)
    setups = ["  in a quiet cluster with HA (measured model)", "  in a quiet cluster"]
    canvas.put(x, area.y, choose_label(setups, area.right - x), Tone.DIM)
    log_name = "write-ahead log" if is_wide else "log"
    legend = [(f"▁▃▅▇ {log_name} fills  ", Tone.DATA), ("━━ pmxcfs blocked", Tone.PROBLEM)]
    canvas.put_line(area.right - measure_line(legend), area.y + 1, legend)

    names = [_name_run(run, is_wide=is_wide) for run in RUNS]
    reset_label = "✕ reset at" if is_wide else "✕"
    plot = area.shrink(left=max(map(len, names)) + 2, right=len(f"{reset_label} 0 min"))
    columns_per_s = plot.width / _LONGEST_S

    pitch = 2 if area.height >= TALL_HEIGHT else 1
    y = area.y + 1 + pitch
    for run, name in zip(RUNS, names, strict=True):
        canvas.put(area.x, y, name, Tone.DIM)
        canvas.put(area.x, y, run.filesystem.label, Tone.HEAD, bold=True)
        x = canvas.put(plot.x, y, _format_rising_log(run, round(run.blocked_s * columns_per_s)), Tone.DATA)
        x = canvas.put(x, y, "━" * (plot.x + round(run.reset_s * columns_per_s) - x), Tone.PROBLEM)
        minutes = round(2 * run.reset_s / _MINUTE_S) / 2  # The phase of HA's timers makes more precision meaningless.
        x = canvas.put(x, y, f"{reset_label} {minutes:g} min", Tone.HEAD, bold=True)
        if run.filesystem is watched and (watched is FileSystem.EXT4 or run.wal_percent == WAL_START_PERCENT):
            canvas.put(x, y, choose_label(_OWN_RUN_LABELS, area.right - x), Tone.DIM)
        y += pitch
    _draw_axis(canvas, Region(plot.x, y, plot.width, 1), columns_per_s * _MINUTE_S)
    canvas.put_right(plot.x - 1, y, "disk stalls", Tone.DIM)


def _name_run(run: Survival, *, is_wide: bool) -> str:
    if run.filesystem is FileSystem.EXT4:  # pmxcfs blocks at any level of the log.
        return run.filesystem.label
    level = f"{run.wal_percent}%{' full' if is_wide else ''}" if run.wal_percent else "empty"
    return f"{run.filesystem.label} log {level}"


def _format_rising_log(run: Survival, width: int) -> str:
    """Return `width` blocks whose heights show the log filling up from its level at the stall."""
    start = run.wal_percent / 100
    shares = (start + (1 - start) * column / width for column in range(width))
    return "".join(_LEVELS[int(share * len(_LEVELS))] for share in shares)


def _draw_axis(canvas: Canvas, row: Region, columns_per_minute: float) -> None:
    canvas.put(row.x, row.y, "─" * row.width, IDLE_COLOR)
    last_minute = round(_LONGEST_S / _MINUTE_S)
    for minute in range(0, last_minute + 1, 1 if columns_per_minute >= len("─ 0 ") else 2):
        unit = " min" if minute == last_minute else ""
        canvas.put(row.x + round(minute * columns_per_minute) - 1, row.y, f" {minute}{unit} ", Tone.DIM)
