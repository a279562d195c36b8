"""The panel that shows one host model's result for a dial.

A chain's limit is the first domino that is still standing, and the margin is the time that was left before it would
fall.
"""

from rich.cells import cell_len

from totemviz.activities.dials.chain import Chain
from totemviz.activities.dials.dominoes import DialRun, Domino
from totemviz.activities.dials.pictures.plots import TokenWaitPlot
from totemviz.activities.dials.text import (
    describe_result,
    format_caption,
    format_domino,
    format_fall,
    format_margin,
    format_time_left,
    name_domino,
)
from totemviz.events.state_table import get_row
from totemviz.formatting import format_duration
from totemviz.views.drawing.canvas import Canvas, Hotspot
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.host_model_labels import MODEL_EXPLANATIONS
from totemviz.views.drawing.palette import Tone
from totemviz.views.drawing.text import choose_fitting_wording, choose_label, truncate, wrap_text
from totemviz.views.drawing.wires import draw_border
from totemviz.views.timeline.domino_row import FALLEN_SHARE, draw_fallen_domino
from totemviz.views.timeline.run_canvas import choose_tone, tint

MIN_ROW_HEIGHT = 9
"""The lines that a panel needs if its dominoes are in a row: the title, the boxes, their captions, and the plot."""

_BOX_HEIGHT = 4
_MIN_BOX_WIDTH = 9
_MAX_PADDING = 4
_WIDE_GAP = 3
_NARROW_GAP = 1
_MIN_ROW_HEIGHT_WITH_RESULT = MIN_ROW_HEIGHT + 2
_MIN_PLOT_HEIGHT = 3
_MIN_PLOT_HEIGHT_WITH_GAP = 6
_MAX_PLOT_HEIGHT = 7
_MIN_WIDTH_WITH_TIMES = 42
_WRITE_LABEL_WIDTH = len("  write on A: 100 ms")


class ChainPanel:
    """Draws the worst run of a chain. Until a run has finished, the dominoes are neither fallen nor standing.

    Args:
        canvas: Where to draw.
        chain: The results.
        duration_ns: The length of the time axis, from the first fault on.
        is_marked: Whether to mark the chain as the selected one.
    """

    def __init__(self, canvas: Canvas, chain: Chain, duration_ns: int, *, is_marked: bool) -> None:
        self._canvas = canvas
        self._chain = chain
        self._duration_ns = duration_ns
        self._is_marked = is_marked
        self._run = chain.worst_run
        self._limit = limit = chain.next_limit
        self._limit_tone = Tone.PROBLEM if limit and limit.is_close_call else Tone.SUCCESS
        self._dominoes = self._list_dominoes()
        self._widths = [self._measure_box(domino) for domino in self._dominoes]

    def _list_dominoes(self) -> list[Domino]:
        """Return the dominoes of the worst run, with the chain's limit in place of the domino for the same state."""
        dominoes = map(Domino, self._chain.states) if self._run is None else self._run.dominoes
        if self._limit is None:
            return list(dominoes)
        return [self._limit if domino.state is self._limit.state else domino for domino in dominoes]

    def _measure_box(self, domino: Domino) -> int:
        """Return a width that doesn't depend on the affected nodes, so that the boxes stay put while the dial turns."""
        without_nodes = Domino(domino.state)
        return max(_MIN_BOX_WIDTH, *(cell_len(f"│{line}│") for line in self._list_name_lines(without_nodes)))

    @property
    def min_row_width(self) -> int:
        """The columns that the dominoes need side by side."""
        gap_count = len(self._widths) + 1  # There is also a gap at each end.
        return sum(self._widths) + gap_count * _NARROW_GAP

    def draw_as_row(self, area: Region) -> None:
        """Draw the dominoes as boxes side by side. `area` has at least `min_row_width` × `MIN_ROW_HEIGHT` cells."""
        self._draw_title(area)
        inner = area.shrink(top=1, left=1, right=1)
        if area.height >= _MIN_ROW_HEIGHT_WITH_RESULT:
            self._canvas.put(inner.x, inner.y, truncate(describe_result(self._chain), inner.width), Tone.HEAD)
            inner = inner.shrink(top=1)
        spare_per_box = (area.width - self.min_row_width) // len(self._widths)
        gap = _WIDE_GAP if spare_per_box >= _MAX_PADDING else _NARROW_GAP
        padding = min(_MAX_PADDING, spare_per_box - (gap - _NARROW_GAP))
        x = inner.x
        for domino, width in zip(self._dominoes, self._widths, strict=True):
            box = Region(x, inner.y, width + padding, _BOX_HEIGHT)
            if x > inner.x:
                gap_middle = x - 1 - gap // 2
                has_fallen = domino.span is not None
                self._canvas.put(gap_middle, box.y + 1, "▸", Tone.HEAD if has_fallen else Tone.LINE)
            self._draw_box(box, domino)
            self._draw_caption(box, domino, inner)
            x = box.right + gap
        self._draw_plot(inner.shrink(top=_BOX_HEIGHT + 1))

    def draw_as_list(self, area: Region) -> None:
        """Draw the dominoes as a vertical list, for a small screen."""
        self._draw_title(area)
        inner = area.shrink(top=1, left=1, right=1)
        for y, domino in enumerate(self._dominoes, inner.y):
            self._draw_list_item(Region(inner.x, y, inner.width, 1), domino)
        # Each panel leaves room for the longest chain, so that the plots are aligned.
        line_count = max(len(self._dominoes), *map(len, self._chain.dial.chains.values()))
        limit = self._limit
        if limit is not None and inner.width < _MIN_WIDTH_WITH_TIMES:
            margin = choose_fitting_wording(inner.width - len("▸ "), format_margin(limit), format_time_left(limit))
            self._canvas.put(inner.x, inner.y + line_count, f"▸ {margin}", self._limit_tone, bold=True)
        rest = inner.shrink(top=line_count + 1)
        if rest.height >= _MIN_PLOT_HEIGHT_WITH_GAP:
            rest = rest.shrink(top=1)
        self._draw_plot(rest)

    def _list_name_lines(self, domino: Domino) -> list[str]:
        return name_domino(domino, self._chain.position.target)

    def _draw_title(self, area: Region) -> None:
        canvas = self._canvas
        model = self._chain.model.value
        canvas.fill(area, Tone.BOX)
        canvas.fill(Region(area.x, area.y, area.width, 1), Tone.BLOCK)
        name = f"{model.upper()} MODEL"
        if self._is_marked:
            x = canvas.put_chip(area.x, area.y, name, Tone.HEAD) + 1
        else:
            x = canvas.put(area.x, area.y, f" {name} ", Tone.HEAD, bold=True) + 1
        room = area.right - 1 - x
        caption = format_caption(self._chain) or MODEL_EXPLANATIONS[model].long
        captions = [caption, *MODEL_EXPLANATIONS[model]]
        explanation = choose_label(captions, room - _WRITE_LABEL_WIDTH)
        canvas.put(x, area.y, explanation or choose_label(captions, room), Tone.DIM)
        if explanation and self._run is not None:
            canvas.put_right(area.right - 1, area.y, self._describe_write(self._run), Tone.DATA)

    def _describe_write(self, run: DialRun) -> str:
        writer = self._chain.position.writer
        if run.slowest_write_ns is None or not writer:
            return ""
        return f"write on {writer}: {format_duration(run.slowest_write_ns)}"

    def _draw_box(self, box: Region, domino: Domino) -> None:
        canvas = self._canvas
        inner_width = box.width - 2
        lines = []
        for line in filter(None, self._list_name_lines(domino)):
            last_word = line.split()[-1]
            lines.append(choose_fitting_wording(inner_width, line, last_word))
        self._add_tooltip(box, domino)
        if domino.span is not None:
            draw_fallen_domino(canvas, box, lines, tint(choose_tone(domino.span), FALLEN_SHARE))
            return
        draw_border(canvas, box, "╭┄╮┊╰╯" if self._run is None else "╭─╮│╰╯", Tone.LINE)
        for y, line in enumerate(lines, box.y + 1):
            canvas.put(box.x + 1, y, f"{line:^{inner_width}}", Tone.FAINT)

    def _draw_caption(self, box: Region, domino: Domino, area: Region) -> None:
        """Write when a domino fell, or its margin. A margin can be wider than its box, but stays within `area`."""
        if self._run is None:
            return
        if domino is self._limit:
            time_left = format_time_left(domino)
            wordings = f"didn't happen ({time_left})", format_margin(domino)
            margin = choose_label(wordings, area.right - box.x) or time_left
            x = box.x + max(0, (box.width - len(margin)) // 2)
            self._canvas.put(min(x, area.right - len(margin)), box.bottom, margin, self._limit_tone, bold=True)
        elif fall_time := format_fall(self._chain, self._run, domino):
            tone = Tone.HEAD if self._chain.depends_on_timing(domino) else Tone.DIM
            self._canvas.put_centered(box.x + box.width // 2, box.bottom, fall_time, tone)

    def _draw_list_item(self, line: Region, domino: Domino) -> None:
        canvas = self._canvas
        text = truncate(format_domino(domino, self._chain.position.target), line.width - len("■ "))
        self._add_tooltip(line, domino)
        if self._run is None:
            canvas.put(line.x, line.y, f"· {text}", Tone.FAINT)
            return
        if domino.span is not None:
            tone = choose_tone(domino.span)
            canvas.fill(line, tint(tone, FALLEN_SHARE / 2))
            canvas.put(line.x, line.y, "■", tone)
            canvas.put(line.x + 2, line.y, text, Tone.HEAD, bold=True)
        elif domino is self._limit:
            canvas.put(line.x, line.y, "▸", self._limit_tone)
            canvas.put(line.x + 2, line.y, text, Tone.FAINT)
        else:
            canvas.put(line.x, line.y, f"□ {text}", Tone.FAINT)
        if line.width < _MIN_WIDTH_WITH_TIMES:
            return
        if domino is self._limit:
            canvas.put_right(line.right, line.y, format_margin(domino), self._limit_tone, bold=True)
        else:
            room = line.width - cell_len(f"■ {text} ")
            fall_time = choose_label([format_fall(self._chain, self._run, domino)], room)
            canvas.put_right(line.right, line.y, fall_time, Tone.DIM)

    def _add_tooltip(self, region: Region, domino: Domino) -> None:
        tooltip = f"{format_domino(domino, self._chain.position.target)}\n{get_row(domino.state).meaning}"
        self._canvas.hotspots.append(Hotspot(region, tooltip=tooltip))

    def _describe_progress(self) -> str:
        if self._chain.is_delegated:  # The chain runs in another process, which doesn't report progress.
            return "Simulating…"
        return f"Simulating… {self._chain.progress:.0%} done"

    def _draw_plot(self, area: Region) -> None:
        if self._run is None or self._chain.error:
            text = self._chain.error or self._describe_progress()
            for y, line in zip(area.line_range, wrap_text(text, area.width, max(1, area.height)), strict=False):
                self._canvas.put(area.x, y, line, Tone.DIM)
        elif area.height >= _MIN_PLOT_HEIGHT:
            has_axis = area.height > _MIN_PLOT_HEIGHT
            room = area.shrink(bottom=1) if has_axis else area
            bars = room.shrink(top=max(0, room.height - _MAX_PLOT_HEIGHT))
            plot = TokenWaitPlot(self._canvas, bars, self._run, self._duration_ns)
            plot.draw()
            if has_axis:
                plot.draw_axis()
