"""The bar that counts down to the next consequence of stalling node C's disk.

The labels are drawn beside the filled cells, so the fill never cuts through a word.
"""

from typing import NamedTuple

from totemviz.activities.stall.cluster import StallCluster
from totemviz.activities.stall.disk_chain import Countdown
from totemviz.events.events import FileSystem
from totemviz.events.status import State
from totemviz.formatting import format_wait
from totemviz.protocols.pmxcfs.effects import CHECKPOINT_PAGES
from totemviz.units import SECOND
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Paint, Tone
from totemviz.views.drawing.wires import IDLE_COLOR

_LIMIT_LABELS = {State.REMOVED: "C is removed", State.WATCHDOG_EXPIRED: "expires", State.FENCED: "C is reset"}
_TIME_WIDTH = len("┃  in 0.0 s")
_MIN_WIDTH_WITH_LONG_LABEL = 56
_MIN_WIDTH_WITH_LIMIT = 72
_DRAIN_NS = 2 * SECOND
"""A checkpoint empties the log in one step, so the bar replays it in slow motion."""
_PARTIAL_BLOCKS = ("", *"▏▎▍▌▋▊▉")
"""The characters for the end of a bar, indexed by the number of eighths of a cell that they fill."""


class _Colors(NamedTuple):
    """The colors of the elapsed time before and after a token timeout. None fills the remaining time instead."""

    before_timeout: Paint | None
    after_timeout: Paint | None
    label: Tone


_RUNNING_COLORS = _Colors(Tone.TOKEN, Tone.PROBLEM, Tone.HEAD)
_FADED_COLORS = _Colors(IDLE_COLOR, IDLE_COLOR, Tone.FAINT)
_STOPPED_COLORS = _Colors(None, None, Tone.SUCCESS)


def draw_bar(canvas: Canvas, area: Region, cluster: StallCluster, *, is_faded: bool, is_still: bool) -> None:
    """Draw the countdown, or else the write-ahead log after a stall on ZFS.

    A stopped countdown waits for the log to drain, unless the picture `is_still` because the clock isn't running.
    """
    row = Region(area.x, area.y + (1 if area.height > 2 else 0), area.width, 1)
    has_log = cluster.filesystem is FileSystem.ZFS and bool(cluster.list_stalls()) and not cluster.chain.is_fenced
    is_draining = cluster.has_recent_checkpoint and not is_still
    if has_log and cluster.chain.countdown is None and (cluster.rescue is None or is_draining):
        _draw_log(canvas, row, cluster, is_draining=is_draining)
    else:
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
        if countdown.limit is State.REMOVED and row.width >= _MIN_WIDTH_WITH_LIMIT:
            label = f"consensus timeout at {format_wait(countdown.end_ns - countdown.start_ns)}: {label}"
        colors = _STOPPED_COLORS
    else:
        return
    limit = State.REMOVED
    if countdown.limit is not State.REMOVED:  # The watchdog's bar keeps its size, and stays full after the expiry.
        limit = State.FENCED
        row = row.shrink(left=canvas.put(row.x, row.y, "watchdog ", colors.label) - row.x)
        reached_ns = countdown.end_ns if countdown.limit is State.FENCED else reached_ns
    bar = row.shrink(right=max(len(_LIMIT_LABELS[limit]) + _TIME_WIDTH, len(f"┃ {label}")))
    timeout_label = "┃ token timeout " if row.width >= _MIN_WIDTH_WITH_LONG_LABEL else "┃ timeout "
    _fill_bar(canvas, bar, countdown, reached_ns, timeout_label, colors)
    canvas.put(bar.right, row.y, f"┃ {label}", colors.label, bold=not is_faded)


def _draw_log(canvas: Canvas, row: Region, cluster: StallCluster, *, is_draining: bool) -> None:
    """Draw how full the write-ahead log is, and what happens when it is full."""
    pages = min(cluster.chain.wal_pages, CHECKPOINT_PAGES)
    is_full = pages == CHECKPOINT_PAGES
    labels = ("log is full: fsync", "log is full") if is_full else ("100% forces fsync", "then fsync")
    if is_draining and cluster.checkpoint_ns is not None:
        pages += round((CHECKPOINT_PAGES - pages) * max(0, 1 - (cluster.now_ns - cluster.checkpoint_ns) / _DRAIN_NS))
        labels = ("emptying (slowed)", "emptying")
    is_wide = row.width >= _MIN_WIDTH_WITH_LONG_LABEL
    x = canvas.put(row.x, row.y, f"pmxcfs's log {100 * pages // CHECKPOINT_PAGES:>3}% ", Tone.HEAD)
    label_width = len(_LIMIT_LABELS[State.FENCED]) + _TIME_WIDTH if is_wide else len("┃ log is full")
    bar = row.shrink(left=x - row.x, right=label_width)
    _draw_progress(canvas, bar, pages / CHECKPOINT_PAGES, Tone.DATA)
    canvas.put(bar.right, row.y, f"┃ {labels[0 if is_wide else 1]}", Tone.PROBLEM if is_full else Tone.HEAD, bold=True)
    canvas.hotspots.append(Hotspot(row, "checkpoint"))


def _fill_bar(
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


def _draw_progress(canvas: Canvas, bar: Region, share: float, color: Paint | None) -> None:
    cells, eighths = divmod(round(8 * bar.width * min(1.0, max(0.0, share))), 8)
    canvas.put(bar.x, bar.y, "┄" * bar.width, IDLE_COLOR)
    if color is None:
        canvas.put(bar.x + cells, bar.y, "█" * (bar.width - cells), Tone.SUCCESS)
    else:
        canvas.put(bar.x, bar.y, "█" * cells + _PARTIAL_BLOCKS[eighths], color)
