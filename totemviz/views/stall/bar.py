"""The bar of a countdown. Its labels are beside the filled cells, so the fill never cuts through a word."""

from __future__ import annotations

from totemviz.events.status import State
from totemviz.lessons.stall.cluster import StallCluster
from totemviz.lessons.stall.text import format_wait
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Paint, Tone
from totemviz.views.drawing.wires import IDLE_COLOR

_LIMIT_LABELS = {State.REMOVED: "C is removed", State.WATCHDOG_EXPIRED: "watchdog expires", State.FENCED: "C is reset"}
_TIME_WIDTH = len("┃  in 0.0 s")
_MIN_WIDTH_WITH_NAME = 56
_EIGHTHS = " ▏▎▍▌▋▊▉"


def draw_countdown(canvas: Canvas, row: Region, cluster: StallCluster, *, is_faded: bool) -> None:
    """Draw a cluster's running countdown. Without one, draw the countdown that stopped in time, if any, in green."""
    early_color: Paint  # The color of the bar before the token timeout.
    late_color: Paint
    if countdown := cluster.chain.countdown:
        now_ns = cluster.now_ns
        label = f"{_LIMIT_LABELS[countdown.limit]} in {format_wait(max(0, countdown.end_ns - now_ns))}"
        tone = Tone.FAINT if is_faded else Tone.HEAD
        early_color = IDLE_COLOR if is_faded else Tone.TOKEN
        late_color = IDLE_COLOR if is_faded else Tone.PROBLEM
    elif cluster.rescue:
        countdown, now_ns = cluster.rescue
        label = f"{format_wait(cluster.rescue.margin_ns)} to spare"
        if countdown.limit is State.WATCHDOG_EXPIRED:
            label = f"watchdog: {label}"
        tone = early_color = late_color = Tone.SUCCESS
    else:
        return
    x = row.x
    end_x = row.right - len(_LIMIT_LABELS[countdown.limit]) - _TIME_WIDTH
    start_ns = countdown.start_ns
    if (timeout_ns := countdown.token_timeout_ns) is not None:
        milestone = "┃ token timeout " if row.width >= _MIN_WIDTH_WITH_NAME else "┃ timeout "
        width = (end_x - x - len(milestone)) * (timeout_ns - start_ns) // (countdown.end_ns - start_ns)
        share = (now_ns - start_ns) / (timeout_ns - start_ns)
        _draw_progress(canvas, Region(x, row.y, width, 1), share, early_color)
        x = canvas.put(x + width, row.y, milestone, Tone.TEXT)
        start_ns = timeout_ns
    share = (now_ns - start_ns) / (countdown.end_ns - start_ns)
    _draw_progress(canvas, Region(x, row.y, end_x - x, 1), share, late_color)
    canvas.put(end_x, row.y, f"┃ {label}", tone, bold=not is_faded)


def _draw_progress(canvas: Canvas, bar: Region, share: float, color: Paint) -> None:
    cells, eighths = divmod(round(8 * bar.width * min(1.0, max(0.0, share))), 8)
    canvas.put(bar.x, bar.y, "┄" * bar.width, IDLE_COLOR)
    canvas.put(bar.x, bar.y, ("█" * cells + _EIGHTHS[eighths]).rstrip(), color)
