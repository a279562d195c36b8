"""The plots in the Timeline view: the time since the last token, and any relevant latencies, rates, and queues."""

from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import NamedTuple

from totemviz.events.status import State
from totemviz.formatting import format_duration
from totemviz.model.analysis.time_series import CountSeries, PeakSeries
from totemviz.units import MS, SECOND
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.palette import Blend, Tone
from totemviz.views.drawing.text import choose_label
from totemviz.views.timeline.run_canvas import RunCanvas, group_columns, tint

_EIGHTHS = " ▁▂▃▄▅▆▇█"

TOKEN_SHARES = {Tone.SUCCESS: 0.3, Tone.TOKEN: 0.75, Tone.PROBLEM: 0.7}
"""The strengths of the colors of a normal wait, a long one, and one that exceeds the timeout."""

TIMEOUT_LINE_SHARE = 0.55
_BAR_SHARE = 0.5
_CALM_LABEL_SHARE = 0.8

_HOLD_MARGIN = 1.2
"""An idle ring causes waits of up to this multiple of the hold time."""

_TIMEOUT_HEIGHT_SHARE = 0.45
"""The timeout line is slightly below the middle of the plot, which leaves room for longer waits above it."""

_MIN_SCALE_NS = 4 * SECOND
"""The minimum scale of the token plot if the timeout is unknown. The scale grows to fit the longest wait."""

_MAX_LABEL_DISTANCE = 3
"""The maximum number of columns between the peak and its label. The gap leaves room for a tile's number."""


class Plot(NamedTuple):
    """A bar chart, such as that of the fsync latency.

    Attributes:
        name: The label to the left of the plot.
        term: The glossary entry that explains the plot.
        series: The data.
        format_value: Formats the highest value, which is a rate per second for a `CountSeries`.
        threshold: The value from which the plot is worth showing.
    """

    name: str
    term: str
    series: PeakSeries | CountSeries
    format_value: Callable[[int], str]
    threshold: int
    tone: Tone = Tone.DATA


def choose_plots(surface: RunCanvas) -> list[Plot]:
    """Return the plots, other than that of the token, that are worth showing, with the most important one first."""
    series = surface.history.series
    format_rate = "{}/s".format
    # If only one run had the plots of normal activity, the runs would seem to differ.
    is_calm = not any(incident.tiles for incident in surface.scene.incidents.values())
    plots = [
        Plot("fsync time", "fsync", series.fsync_waits, format_duration, threshold=50 * MS),
        Plot("write time", "client", series.write_waits, format_duration, threshold=1 if is_calm else 20 * MS),
        Plot("retransmits", "rtr", series.messages_resent, format_rate, threshold=3),
        Plot("send queue", "send queue", series.queue_depth, "{} messages".format, threshold=50),
    ]
    if is_calm:
        plots.append(Plot("packets", "multicast", series.messages_sent, format_rate, threshold=1))
    # Nodes resend the token during every stall, so plot the resends only if they compensate for packet loss.
    if any(tile.span.state is State.TOKEN_RESENT and tile.count > 1 for tile in surface.incident.tiles):
        plots.append(Plot("token retry", "token", series.tokens_resent, format_rate, threshold=1, tone=Tone.TOKEN))
    return [plot for plot in plots if plot.series.get_peak(surface.start_ns, surface.end_ns) >= plot.threshold]


def draw_plot(surface: RunCanvas, top: int, height: int, plot: Plot) -> None:
    """Draw a plot in the `height` canvas rows from `top`, scaled to the highest visible value."""
    values = _list_peaks(surface, plot.series)
    peak = max([1, *values])
    colors = [surface.shade(plot.tone, _BAR_SHARE, column) for column in range(len(values))]
    heights = [value / peak * height for value in values]
    draw_bars(surface.canvas, surface.left, range(top, top + height), heights, colors)
    name_y = top + max(0, height - 2)  # The last row is for the peak.
    surface.put_name(name_y, plot.name)
    surface.canvas.explain(0, name_y, surface.left, plot.term)
    label = f"max {plot.format_value(peak)}"
    if height > 1:
        surface.put_name(name_y + 1, label, Tone.FAINT)
    else:
        room = max(surface.list_free_ranges(top, range(surface.axis.width), " ▁"), key=len, default=range(0))
        surface.put(min(room.start, surface.axis.width - len(label) - 1), top, f" {label} ", Tone.DIM, Tone.BOX)


def _list_peaks(surface: RunCanvas, series: PeakSeries | CountSeries) -> list[int]:
    return [series.get_peak(start_ns, end_ns) for start_ns, end_ns in pairwise(surface.edges_ns)]


def draw_bars(canvas: Canvas, left: int, rows: range, heights: list[float], colors: Sequence[Blend]) -> None:
    """Draw a bar chart in the canvas rows `rows`, with one bar per column, starting at the column `left`.

    `heights` is in rows, and any value above 0 is visible.
    """
    eighths = [max(1, round(height * 8)) if height > 0 else 0 for height in heights]
    for level, y in enumerate(reversed(rows)):
        fills = [min(8, max(0, count - 8 * level)) for count in eighths]
        for (fill, color), columns in group_columns(zip(fills, colors, strict=True)):
            if fill:
                background = color if fill == 8 else None  # A full block leaves gaps in some fonts.
                canvas.put(left + columns.start, y, _EIGHTHS[fill] * len(columns), color, background)


def judge_token_wait(wait_ns: int, timeout_ns: int, hold_ns: int) -> Tone:
    """Return the color of a wait for the token, given the token timeout and the hold time, which are 0 if unknown."""
    if 0 < timeout_ns <= wait_ns:
        return Tone.PROBLEM
    longest_normal_ns = (hold_ns or SECOND) * _HOLD_MARGIN
    return Tone.TOKEN if wait_ns > longest_normal_ns else Tone.SUCCESS


class TokenPlot:
    """A bar chart of the longest time that any running node has waited for the token, with the timeout as a line.

    It fills `height` canvas rows from `top`. The scale depends only on the timeout, so it doesn't change when a timeout
    occurs. Call `draw`, then draw anything that goes on top of the plot, and call `draw_labels` last.
    """

    def __init__(self, surface: RunCanvas, top: int, height: int) -> None:
        self._surface = surface
        self._top = top
        self._height = height
        self._bottom = top + height - 1
        series = surface.history.series
        self._waits_ns = _list_peaks(surface, series.token_waits)
        self._timeouts = [series.get_timeouts(edge + surface.run.origin_ns) for edge in surface.axis.edges_ns[:-1]]
        longest_timeout_ns = max(timeouts.token_ns for timeouts in self._timeouts)
        reference_ns = longest_timeout_ns or max([_MIN_SCALE_NS, *self._waits_ns]) / 2
        rows_below_timeout = int(height * _TIMEOUT_HEIGHT_SHARE - 0.5)
        if height > 1:
            rows_below_timeout = max(1, rows_below_timeout)
        self._row_ns = reference_ns / (rows_below_timeout + 0.5)  # The line is in the middle of its row.
        self._tones = [self._judge(column) for column in range(len(self._waits_ns))]

    def find_y(self, time_ns: int) -> int:
        """Return the canvas row of the top of the bar at a time."""
        return self._to_y(self._surface.history.series.token_waits.get_peak(time_ns - 1, time_ns))

    def _to_y(self, wait_ns: float) -> int:
        return max(self._top, self._bottom - int(wait_ns / self._row_ns))

    def _judge(self, column: int) -> Tone:
        wait_ns = self._waits_ns[column]
        # A wait can begin before a configuration reload and end after it.
        timeouts = self._surface.history.series.get_timeouts(self._surface.edges_ns[column] - wait_ns)
        return judge_token_wait(wait_ns, timeouts.token_ns, max(timeouts.hold_ns, self._timeouts[column].hold_ns))

    def _list_timeout_lines(self) -> list[tuple[int, range]]:
        """Return each known token timeout with the columns in which it applies. A one-row plot has no such lines."""
        if self._height <= 1:
            return []
        periods = group_columns(timeouts.token_ns for timeouts in self._timeouts)
        return [(token_ns, columns) for token_ns, columns in periods if token_ns]

    def draw(self) -> None:
        """Draw the bars, the line of the timeout, and the name of the plot."""
        surface = self._surface
        line_color = tint(Tone.PROBLEM if Tone.PROBLEM in self._tones else Tone.DIM, TIMEOUT_LINE_SHARE)
        for token_ns, columns in self._list_timeout_lines():
            surface.put(columns.start, self._to_y(token_ns), "╌" * (len(columns) - 1), line_color)
        colors = [surface.shade(tone, TOKEN_SHARES[tone], column) for column, tone in enumerate(self._tones)]
        heights = [wait_ns / self._row_ns for wait_ns in self._waits_ns]
        draw_bars(surface.canvas, surface.left, range(self._top, self._bottom + 1), heights, colors)
        surface.put_name(self._bottom, "token wait")
        surface.canvas.explain(0, self._bottom, surface.left, "token timeout")

    def draw_labels(self) -> None:
        """Write the longest wait, the timeout, and a note about the longest calm period where there is room."""
        self._label_peak()
        for token_ns, columns in self._list_timeout_lines():
            prefix = "shortest " if self._timeouts[columns[-1]].differs_by_node else ""
            labels = [f"{prefix}{name} {token_ns / SECOND:g} s" for name in ("token timeout", "timeout")]
            labels.insert(0, f"{labels[0]} after the last token")  # The tiles count from the fault instead.
            self._surface.annotate(self._to_y(token_ns), columns, labels, Tone.DIM)
        self._label_calm_period()

    def _label_peak(self) -> None:
        surface = self._surface
        peak_ns = max(self._waits_ns)
        column = self._waits_ns.index(peak_ns)
        if self._tones[column] is Tone.SUCCESS:
            return
        y = self._to_y(peak_ns)
        duration = format_duration(round(peak_ns, -8))  # Round to a tenth of a second.
        for room in surface.list_free_ranges(y, range(column + 1, surface.axis.width), " ╌▁▂"):
            if room.start <= column + _MAX_LABEL_DISTANCE:
                text = choose_label([f" no token for {duration} ", f" {duration} "], len(room))
                surface.put(room.start, y, text, surface.shade(self._tones[column], 1, column))

    def _label_calm_period(self) -> None:
        is_calm = (tone is Tone.SUCCESS and wait > 0 for tone, wait in zip(self._tones, self._waits_ns, strict=True))
        split = self._surface.collect_columns(State.SEPARATED)  # Each partition has a token of its own.
        has_one_token = (calm and column not in split for column, calm in enumerate(is_calm))
        periods = [columns for applies, columns in group_columns(has_one_token) if applies]
        if not periods:
            return
        columns = max(periods, key=len)
        follows_timeout = Tone.PROBLEM in self._tones[: columns.start]
        labels = ["a new token circulates" if follows_timeout else "the token keeps circulating", "circulating"]
        color = tint(Tone.SUCCESS, _CALM_LABEL_SHARE)
        highest_bar_y = self._to_y(max(self._waits_ns[columns.start : columns.stop]))
        timeout_y = self._to_y(self._timeouts[columns.start].token_ns)
        y = highest_bar_y - 1
        if y == timeout_y:
            y -= 1
        if y >= self._top:
            self._surface.annotate(y, columns, labels, color)
        elif not follows_timeout:  # In a short plot, the label fits only on the bars.
            self._surface.annotate(self._bottom, columns, labels, color, over="▁▂▃")
