"""Plots how long the nodes waited for the token during one run of an experiment, and draws the time axis."""

import re
from itertools import pairwise

from totemviz.activities.dials.dominoes import DialRun
from totemviz.units import SECOND
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Offset, Region
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import choose_label
from totemviz.views.timeline.plots import TIMEOUT_LINE_SHARE, TOKEN_SHARES, draw_bars, judge_token_wait
from totemviz.views.timeline.run_canvas import tint

_NAME_WIDTH = 12
_MIN_WIDTH_WITH_NAME = 50
_LEAD_SHARE = 0.06
"""The part of the plot that shows the time before the fault."""

_TICK_STEPS_S = (1, 2, 5, 10, 20, 30, 60, 120, 300, 600)
_MIN_TICK_COLUMNS = 9


def _describe_token_wait(run: DialRun) -> tuple[str, Tone]:
    """Return `normal` or the longest wait for the token, such as `max 5.0 s`, and its color."""
    longest_ns = round(run.outcome.longest_token_wait_s * SECOND)
    tone = _choose_wait_tone(run, longest_ns)
    text = "normal" if tone is Tone.SUCCESS else f"max {longest_ns / SECOND:.1f} s"
    return text, tone


def _choose_wait_tone(run: DialRun, wait_ns: int) -> Tone:
    return judge_token_wait(wait_ns, run.timeouts.token_ns, run.timeouts.hold_ns)


class TokenWaitPlot:
    """A bar chart of token wait times, with a line that marks the token timeout.

    Args:
        canvas: Where to draw.
        area: The cells for the bars and their labels.
        run: The data.
        duration_ns: The time from the first fault to the right edge.
    """

    def __init__(self, canvas: Canvas, area: Region, run: DialRun, duration_ns: int) -> None:
        self._canvas = canvas
        self._area = area
        self._run = run
        self._duration_ns = duration_ns
        self._has_name_column = area.width >= _MIN_WIDTH_WITH_NAME
        self._bars = area.shrink(left=_NAME_WIDTH) if self._has_name_column else area.shrink(top=1)
        self._fault_x = self._bars.x + round(self._bars.width * _LEAD_SHARE)
        self._column_ns = max(1, duration_ns // max(1, self._bars.right - self._fault_x))

    def draw_axis(self) -> None:
        """Draw the time since the first fault in the row below the plot."""
        y = self._area.bottom
        fitting_s = (step_s for step_s in _TICK_STEPS_S if step_s * SECOND >= _MIN_TICK_COLUMNS * self._column_ns)
        step_s = next(fitting_s, _TICK_STEPS_S[-1])
        end_s = (self._bars.right - self._fault_x) * self._column_ns // SECOND
        for time_s in range(0, end_s + 1, step_s):
            x = self._fault_x + time_s * SECOND // self._column_ns
            label = f"└ {time_s} s"
            if x + len(label) <= self._bars.right:
                self._canvas.put(x, y, label, Tone.FAINT)

    def _list_columns_ns(self) -> list[tuple[int, int]]:
        """Return the start and the end of each column, up to the end of the run."""
        offsets = range(self._bars.x - self._fault_x, self._bars.right + 1 - self._fault_x)
        edges_ns = (self._run.start_ns + offset * self._column_ns for offset in offsets)
        return [(start_ns, end_ns) for start_ns, end_ns in pairwise(edges_ns) if end_ns <= self._run.end_ns]

    def _draw_name(self) -> None:
        """Draw the plot's name, with the longest wait below or beside it."""
        area = self._area
        name = "token wait"
        if self._has_name_column:
            wait_place = Offset(area.x, area.bottom - 1)
            name_y = wait_place.y - 1
        else:
            wait_place = Offset(area.x + len(name) + 1, area.y)
            name_y = area.y
        self._canvas.put(area.x, name_y, name, Tone.DIM)
        self._canvas.explain(area.x, name_y, len(name), "token timeout")
        text, tone = _describe_token_wait(self._run)
        self._canvas.put(*wait_place, text, tone, bold=True)

    def draw(self) -> None:
        """Draw the bars, the timeout, and the longest wait."""
        run = self._run
        bars = self._bars
        waits_ns = [run.token_waits.get_peak(*column) for column in self._list_columns_ns()]
        tones = [_choose_wait_tone(run, wait_ns) for wait_ns in waits_ns]
        rows_below_timeout = max(1, (bars.height - 1) // 2)
        timeout_y = bars.bottom - 1 - rows_below_timeout
        row_ns = run.timeouts.token_ns / (rows_below_timeout + 0.5)  # The line is in the middle of its row.

        line_tone = Tone.PROBLEM if Tone.PROBLEM in tones else Tone.DIM
        self._canvas.put(bars.x, timeout_y, "╌" * bars.width, tint(line_tone, TIMEOUT_LINE_SHARE))
        heights = [wait_ns / row_ns for wait_ns in waits_ns]
        colors = [tint(tone, TOKEN_SHARES[tone]) for tone in tones]
        draw_bars(self._canvas, bars.x, bars.line_range, heights, colors)
        self._label_timeout(timeout_y)
        self._draw_name()

    def _label_timeout(self, y: int) -> None:
        """Label the timeout line at the right end of its longest visible segment."""
        line = "".join(self._canvas.get_character(x, y) for x in self._bars.column_range)
        segment = max(re.findall("╌+", line), key=len, default="")
        segment_x = self._bars.x + line.rfind(segment)
        room = Region(segment_x, y, len(segment), 1).shrink(left=1, right=1)
        timeout = f"timeout {self._run.timeouts.token_ns / SECOND:g} s"
        label = choose_label([f" token {timeout} ", f" {timeout} ", " timeout "], room.width)
        self._canvas.put_right(room.right, y, label, Tone.DIM)
