"""The bars that count down to the next consequence of stalling node C's disk.

The labels are drawn beside the filled cells, so the fill never cuts through a word.
"""

from __future__ import annotations

from typing import NamedTuple

from totemviz.activities.stall.cluster import StallCluster
from totemviz.activities.stall.disk_chain import Countdown
from totemviz.events.events import FileSystem
from totemviz.events.status import State
from totemviz.formatting import format_count, format_wait
from totemviz.protocols.pmxcfs.effects import CHECKPOINT_PAGES
from totemviz.units import SECOND
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Paint, Tone
from totemviz.views.drawing.wires import IDLE_COLOR

_LIMIT_LABELS = {State.REMOVED: "C is removed", State.WATCHDOG_EXPIRED: "watchdog expires", State.FENCED: "C is reset"}
_TIME_WIDTH = len("┃  in 0.0 s")
_MIN_WIDTH_WITH_LONG_LABEL = 56
_MIN_WIDTH_WITH_LIMIT = 72
_DRAIN_NS = 2 * SECOND
"""A checkpoint empties the log in one step. The bar shows the new level immediately, behind a receding trail."""
_PARTIAL_BLOCKS = ("", *"▏▎▍▌▋▊▉")
"""The characters for the end of a bar, indexed by the number of eighths of a cell that they fill."""


class _Colors(NamedTuple):
    before_timeout: Paint
    after_timeout: Paint
    label: Tone


_RUNNING_COLORS = _Colors(Tone.TOKEN, Tone.PROBLEM, Tone.HEAD)
_FADED_COLORS = _Colors(IDLE_COLOR, IDLE_COLOR, Tone.FAINT)
_STOPPED_COLORS = _Colors(Tone.SUCCESS, Tone.SUCCESS, Tone.SUCCESS)


def draw_bars(canvas: Canvas, area: Region, cluster: StallCluster, *, is_faded: bool) -> None:
    """Draw the write-ahead log after a stall on ZFS, and the countdown. If only one row is free, the countdown wins."""
    has_log = cluster.filesystem is FileSystem.ZFS and bool(cluster.list_stalls())
    has_countdown = cluster.chain.countdown is not None or cluster.rescue is not None
    spare_rows = area.height - (2 if has_log else 1)
    row = Region(area.x, area.y + (1 if spare_rows >= 2 else 0), area.width, 1)
    if has_log and not cluster.chain.is_fenced and (spare_rows >= 0 or not has_countdown):
        _draw_log(canvas, row, cluster)
        row = row.translate((0, 2 if spare_rows >= 3 else 1))
    _draw_countdown(canvas, row, cluster, is_faded=is_faded)


def _draw_countdown(canvas: Canvas, row: Region, cluster: StallCluster, *, is_faded: bool) -> None:
    """Draw a cluster's active countdown, or else a countdown that was stopped in time."""
    if countdown := cluster.chain.countdown:
        reached_ns = cluster.now_ns
        label = f"{_LIMIT_LABELS[countdown.limit]} in {format_wait(max(0, countdown.end_ns - reached_ns))}"
        colors = _FADED_COLORS if is_faded else _RUNNING_COLORS
    elif stopped := cluster.rescue:
        countdown = stopped.countdown
        reached_ns = stopped.time_ns
        label = f"{format_wait(stopped.margin_ns)} to spare"
        if countdown.limit is State.WATCHDOG_EXPIRED:
            label = f"watchdog: {label}"
        elif countdown.limit is State.REMOVED and row.width >= _MIN_WIDTH_WITH_LIMIT:
            label = f"consensus timeout at {format_wait(countdown.end_ns - countdown.start_ns)}: {label}"
        colors = _STOPPED_COLORS
    else:
        return
    label_width = max(len(_LIMIT_LABELS[countdown.limit]) + _TIME_WIDTH, len(f"┃ {label}"))
    bar = row._replace(width=row.width - label_width)
    timeout_label = "┃ token timeout " if row.width >= _MIN_WIDTH_WITH_LONG_LABEL else "┃ timeout "
    _draw_bar(canvas, bar, countdown, reached_ns, timeout_label, colors)
    canvas.put(bar.right, row.y, f"┃ {label}", colors.label, bold=not is_faded)


def _draw_log(canvas: Canvas, row: Region, cluster: StallCluster) -> None:
    """Draw how full the write-ahead log is, and the pages until the checkpoint or the time since the checkpoint."""
    is_wide = row.width >= _MIN_WIDTH_WITH_LONG_LABEL
    pages = min(cluster.chain.wal_pages, CHECKPOINT_PAGES)
    pages_left = CHECKPOINT_PAGES - pages
    name = "write-ahead log" if is_wide else "log"
    x = canvas.put(row.x, row.y, f"{name} {100 * pages // CHECKPOINT_PAGES:>3}% ", Tone.TEXT)
    label_width = len(_LIMIT_LABELS[State.WATCHDOG_EXPIRED]) + _TIME_WIDTH if is_wide else len("┃ log is full")
    bar = Region.from_corners(x, row.y, row.right - label_width, row.bottom)
    canvas.put(bar.x, row.y, "┄" * bar.width, IDLE_COLOR)
    if cluster.checkpoint_ns is not None:
        elapsed_ns = cluster.now_ns - cluster.checkpoint_ns
        canvas.put(bar.x, row.y, "□" * round(bar.width * max(0, 1 - elapsed_ns / _DRAIN_NS)), Tone.DATA)
        label = f"emptied {format_wait(elapsed_ns)} ago" if is_wide else "emptied"
    elif pages_left:
        label = f"checkpoint in {format_count(pages_left, 'page')}" if is_wide else "checkpoint"
    else:
        label = "log is full"
    canvas.put(bar.x, row.y, "■" * (bar.width * pages // CHECKPOINT_PAGES), Tone.DATA if pages_left else Tone.PROBLEM)
    canvas.put(bar.right, row.y, f"┃ {label}", Tone.HEAD, bold=True)
    canvas.hotspots.append(Hotspot(row, "checkpoint"))


def _draw_bar(
    canvas: Canvas, bar: Region, countdown: Countdown, reached_ns: int, timeout_label: str, colors: _Colors
) -> None:
    """Fill the bar up to `reached_ns`. If the countdown includes a token timeout, the timeout label splits the bar."""
    _, start_ns, end_ns, timeout_ns = countdown
    if timeout_ns is None:
        _draw_progress(canvas, bar, (reached_ns - start_ns) / (end_ns - start_ns), colors.after_timeout)
        return
    fillable_width = bar.width - len(timeout_label)
    first_part = bar._replace(width=fillable_width * (timeout_ns - start_ns) // (end_ns - start_ns))
    _draw_progress(canvas, first_part, (reached_ns - start_ns) / (timeout_ns - start_ns), colors.before_timeout)
    x = canvas.put(first_part.right, bar.y, timeout_label, Tone.TEXT)
    second_part = Region(x, bar.y, bar.right - x, 1)
    _draw_progress(canvas, second_part, (reached_ns - timeout_ns) / (end_ns - timeout_ns), colors.after_timeout)


def _draw_progress(canvas: Canvas, bar: Region, share: float, color: Paint) -> None:
    cells, eighths = divmod(round(8 * bar.width * min(1.0, max(0.0, share))), 8)
    canvas.put(bar.x, bar.y, "┄" * bar.width, IDLE_COLOR)
    canvas.put(bar.x, bar.y, "█" * cells + _PARTIAL_BLOCKS[eighths], color)
