"""The chart that compares how long a node survives a stalled disk on ext4 and on ZFS, on one time axis.

Its runs cover several minutes each, so they are simulated in advance and stored in `survival.toml`. They have HA, and
their write-ahead log grows as fast as it did on the quiet lab nodes that we measured. The user's own
stall replaces the run that began in the same way.
"""

import tomllib
from pathlib import Path

import msgspec

from totemviz.activities.stall.cluster import WAL_START_PERCENT, StallCluster
from totemviz.events.events import FileSystem
from totemviz.events.status import State
from totemviz.units import SECOND
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import choose_label
from totemviz.views.drawing.wires import IDLE_COLOR


class Survival(msgspec.Struct, frozen=True):
    """A run whose disk stalled with the log `wal_percent` full, and the time until pmxcfs blocked and the reset."""

    filesystem: FileSystem
    wal_percent: int
    blocked_s: int
    reset_s: int


RESULTS_PATH = Path(__file__).with_suffix(".toml")
RUNS = msgspec.convert(tomllib.loads(RESULTS_PATH.read_text(encoding="utf-8"))["runs"], list[Survival])

MIN_HEIGHT = 2 * len(RUNS) + 2
"""The rows for the title, the runs with their captions, and the axis."""
_SPACED_HEIGHT = MIN_HEIGHT + len(RUNS)
MAX_HEIGHT = _SPACED_HEIGHT + 2

_MINUTE_S = 60
_LONGEST_S = max(run.reset_s for run in RUNS)
_MIN_WIDE_WIDTH = 66
_LEVELS = "▁▂▃▄▅▆▇"


def draw_survival(canvas: Canvas, area: Region, watched: StallCluster) -> None:
    """Draw the chart from its title down. If one stall has reset the node in `watched`, that run is included."""
    x = canvas.put(area.x, area.y, "How long C survives", Tone.HEAD, bold=True)
    setups = [" a stalled disk with HA (measured model)", " a stalled disk"]
    canvas.put(x, area.y, choose_label(setups, area.right - x), Tone.DIM)
    reset_label = "✕ reset at" if area.width >= _MIN_WIDE_WIDTH else "✕"
    plot = area.shrink(left=len("ext4  "), right=len(f"{reset_label} 0.0 min"))
    columns_per_s = plot.width / _LONGEST_S
    own_run = _read_own_run(watched)
    pitch = 3 if area.height >= _SPACED_HEIGHT else 2
    y = area.y + (2 if area.height > _SPACED_HEIGHT else 1)
    for stored in RUNS:
        is_own = own_run and (own_run.filesystem, own_run.wal_percent) == (stored.filesystem, stored.wal_percent)
        run = own_run if own_run and is_own else stored
        canvas.put(area.x, y, run.filesystem.label, Tone.HEAD, bold=True)
        x = canvas.put(plot.x, y, _format_rising_log(run, round(run.blocked_s * columns_per_s)), Tone.DATA)
        _draw_caption(canvas, Region.from_corners(plot.x, y + 1, area.right, y + 2), run, "busy" if is_own else "quiet")
        x = canvas.put(x, y, "━" * (plot.x + round(run.reset_s * columns_per_s) - x), Tone.PROBLEM)
        time = f"{run.reset_s} s" if run.reset_s < 2 * _MINUTE_S else f"{run.reset_s / _MINUTE_S:.1f} min"
        x = canvas.put(x, y, f"{reset_label} {time}", Tone.HEAD, bold=True)
        canvas.put(x, y, "  ◂ your stall" if is_own else "", Tone.TEXT)
        y += pitch
    axis_y = y - 1 if _SPACED_HEIGHT <= area.height < MAX_HEIGHT else y
    _draw_axis(canvas, Region(plot.x, axis_y, plot.width, 1), columns_per_s * _MINUTE_S)


def _read_own_run(cluster: StallCluster) -> Survival | None:
    dominoes = cluster.list_dominoes()
    if len(cluster.list_stalls()) != 1 or not dominoes.keys() >= {State.PMXCFS_BLOCKED, State.FENCED}:
        return None
    start_ns = dominoes[State.DISK_HUNG].start_ns
    times_s = [round((dominoes[state].start_ns - start_ns) / SECOND) for state in (State.PMXCFS_BLOCKED, State.FENCED)]
    return Survival(cluster.filesystem, WAL_START_PERCENT if cluster.filesystem is FileSystem.ZFS else 0, *times_s)


def _draw_caption(canvas: Canvas, row: Region, run: Survival, load: str) -> None:
    """Explain a run's colors below it. The `load` of its cluster determines how fast the log fills."""
    x = row.x
    causes = ["even a plain write, with no fsync, blocks pmxcfs within seconds", "a plain write blocks pmxcfs"]
    if run.filesystem is FileSystem.ZFS:
        level = f"{run.wal_percent}% full" if run.wal_percent else "empty"
        causes = [" ▸ when full, fsync blocks", " ▸ fsync blocks"]
        fills = [f"pmxcfs's log starts {level} ({load} cluster)", f"pmxcfs's log: {level}"]
        x = canvas.put(x, row.y, choose_label(fills, row.width - len(causes[-1])), Tone.DATA)
    canvas.put(x, row.y, choose_label(causes, row.right - x), Tone.PROBLEM)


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
