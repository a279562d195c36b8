"""Draws the disk comparison as a table with one card for each disk."""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache, reduce
from operator import or_
from typing import NamedTuple

from rich.console import Console
from textual.geometry import Region
from textual.renderables.digits import Digits

from totemviz.narration.formatting import format_duration
from totemviz.session.disk_comparison import (
    LOOP_DURATION_NS,
    SLOW_WRITE_NS,
    DiskComparison,
    FsyncBenchmark,
    TrialOutcome,
    get_latency_bucket,
)
from totemviz.sim.host.threads import HostModel
from totemviz.sim.storage.disk_profiles import DiskProfile
from totemviz.tui.cluster.canvas import Canvas
from totemviz.tui.color_palette import Blend, Paint, Tone
from totemviz.tui.disk_comparison.text import MODEL_HEADINGS, OUTCOME_LABELS, format_rate
from totemviz.units import MS, SECOND, US

LABEL_WIDTH = 10
MIN_CARD_WIDTH, MAX_CARD_WIDTH = 9, 28
SPACIOUS_HEIGHT = 23
"""The height from which there is room for large digits and for blank rows between the sections."""

_BOTTOM_BUCKET, _TOP_BUCKET = get_latency_bucket(100 * US), get_latency_bucket(30 * SECOND)
_AXIS_LABELS = {MS: "1 ms", 100 * MS: "100 ms", 10 * SECOND: "10 s", 10 * MS: "10 ms", SECOND: "1 s"}
"""The labels of the latency axis, most important first."""
_BRAILLE_BITS = ((0x01, 0x02, 0x04, 0x40), (0x08, 0x10, 0x20, 0x80))
"""The bit of each dot in a Braille character, by column and row."""


class DiskCard(NamedTuple):
    """One disk's column in the comparison table, with the disk's `profile` and the `region` in table cells."""

    profile: DiskProfile
    region: Region


def place_cards(comparison: DiskComparison, width: int, height: int) -> list[DiskCard]:
    """Return the columns (cards) of the disks that fit in a table of `width` by `height` cells, from left to right.

    There is always at least one. If some disks don't fit, the selected disk is near the middle.
    """
    profiles = comparison.profiles
    room = width - LABEL_WIDTH + 1  # The last card needs no gap after it.
    count = max(1, min(len(profiles), room // (MIN_CARD_WIDTH + 1)))
    pitch = max(MIN_CARD_WIDTH, min(MAX_CARD_WIDTH, room // count - 1)) + 1
    first = max(0, min(profiles.index(comparison.selected) - count // 2, len(profiles) - count))
    return [
        DiskCard(profile, Region(LABEL_WIDTH + index * pitch, 0, pitch - 1, height))
        for index, profile in enumerate(profiles[first : first + count])
    ]


def draw_comparison(comparison: DiskComparison, width: int, height: int, *, flat: bool = False) -> Canvas:
    """Return a canvas of `width` by `height` cells with the table of the comparison's results so far.

    The height should be at least 16 rows. Set `flat` if the terminal can't show shaded backgrounds.
    """
    canvas = Canvas(width, height, flat=flat)
    _TablePainter(canvas, comparison).draw()
    return canvas


class _TablePainter:
    """Draws the table from top to bottom, one row of all cards at a time."""

    def __init__(self, canvas: Canvas, comparison: DiskComparison) -> None:
        self._canvas, self._comparison = canvas, comparison
        self._cards = place_cards(comparison, canvas.width, canvas.height)
        self._is_spacious = canvas.height >= SPACIOUS_HEIGHT
        self._padding = int(self._cards[0].region.width > MIN_CARD_WIDTH + 1)
        self._y = 0

    def draw(self) -> None:
        for profile, region in self._cards:
            self._canvas.fill(region, self._get_background(profile))
        self._draw_titles()
        self._draw_rates()
        rows_below_plot = 1 + len(MODEL_HEADINGS) * (6 if self._is_spacious else 4)
        self._draw_plots(max(2, self._canvas.height - self._y - rows_below_plot))
        for profile, area in self._start_row("max fsync"):
            slowest_ns = self._comparison.get_loop(profile).slowest_ns
            self._draw_duration(area, slowest_ns or None, self._comparison.token_timeout_ns)
        for host_model in MODEL_HEADINGS:
            self._draw_trials(host_model)

    def _get_background(self, profile: DiskProfile) -> Tone:
        return Tone.BLOCK if profile == self._comparison.selected else Tone.CARD

    def _start_row(self, label: str, height: int = 1) -> list[DiskCard]:
        """Label the next row, and return the area inside each card."""
        y, self._y = self._y, self._y + height
        self._canvas.put_right(LABEL_WIDTH - 1, y + height // 2, label, Tone.DIM)
        return [
            DiskCard(profile, Region(region.x + self._padding, y, region.width - 2 * self._padding, height))
            for profile, region in self._cards
        ]

    def _draw_titles(self) -> None:
        profiles = self._comparison.profiles
        before = profiles.index(self._cards[0].profile)
        after = len(profiles) - before - len(self._cards)
        hidden = f"{f'◂{before}' if before else ''} {f'{after}▸' if after else ''}".strip()
        for profile, area in self._start_row(hidden):
            title = profile.short_title.ljust(area.width).center(area.width + 2 * self._padding)
            is_selected = profile == self._comparison.selected
            color, background = (Tone.INK, Tone.DATA) if is_selected else (Tone.HEAD, Blend(Tone.CARD, Tone.DATA, 0.2))
            self._canvas.put(area.x - self._padding, area.y, title, color, background, bold=True)

    def _draw_rates(self) -> None:
        is_large = self._is_spacious and self._cards[0].region.width >= 14
        for profile, area in self._start_row("fsyncs/s", 3 if is_large else 1):
            loop = self._comparison.get_loop(profile)
            rate = format_rate(loop.fsyncs_per_second) if loop.count else ""
            lines = _render_digits(rate.replace(",", "")) if is_large else (rate,)
            if len(lines[0]) > area.width:
                lines = ("", rate)
            for row, line in enumerate(lines):
                self._canvas.put(area.x, area.y + row, line, Tone.HEAD, bold=True)

    def _draw_plots(self, height: int) -> None:
        axis = _LatencyAxis(height)
        cards = self._start_row("", height)
        top, timeout_ns = cards[0].region.y, self._comparison.token_timeout_ns
        timeout_row = axis.get_row(get_latency_bucket(timeout_ns))
        labeled_rows = {timeout_row}
        self._canvas.put_right(LABEL_WIDTH - 1, top + timeout_row, f"{timeout_ns / SECOND:.1f} s", Tone.TOKEN)
        for latency_ns, label in _AXIS_LABELS.items():
            if (row := axis.get_row(get_latency_bucket(latency_ns))) not in labeled_rows:
                labeled_rows.add(row)
                self._canvas.put_right(LABEL_WIDTH - 1, top + row, label, Tone.FAINT)
        line_width = self._cards[-1].region.right - LABEL_WIDTH
        self._canvas.put(LABEL_WIDTH, top + timeout_row, "╌" * line_width, Blend(Tone.CARD, Tone.TOKEN, 0.6))
        self._canvas.put(LABEL_WIDTH, top + timeout_row, " token timeout ", Tone.TOKEN)
        for profile, area in cards:
            loop = self._comparison.get_loop(profile)
            self._shade_plot(loop, area, axis, self._get_background(profile))
            for x, y, character, buckets in _plot_dots(loop, area.width, axis):
                is_late = buckets >> get_latency_bucket(timeout_ns) > 1
                self._canvas.put(area.x + x, top + y, character, Tone.PROBLEM if is_late else Tone.DATA)

    def _shade_plot(self, loop: FsyncBenchmark, area: Region, axis: _LatencyAxis, background: Tone) -> None:
        """Tint the rows in which most fsyncs lie, because overlapping dots don't show their number."""
        if self._canvas.flat or not loop.count:
            return
        counts = [0] * area.height
        for bucket, count in loop.histogram.items():
            counts[axis.get_row(bucket)] += count
        width = min(area.width, area.width * loop.elapsed_ns // LOOP_DURATION_NS)
        timeout_row = axis.get_row(get_latency_bucket(self._comparison.token_timeout_ns))
        for row, count in enumerate(counts):
            if share := round(0.4 * count / max(counts), 1):
                tint = Tone.PROBLEM if row < timeout_row else Tone.DATA
                self._canvas.fill(Region(area.x, area.y + row, width, 1), Blend(background, tint, share))

    def _draw_trials(self, host_model: HostModel) -> None:
        comparison, canvas = self._comparison, self._canvas
        self._y += self._is_spacious
        canvas.fill(Region(0, self._y, canvas.width, 1), Tone.PAGE)
        name, *explanations = MODEL_HEADINGS[host_model]
        x = canvas.put(1, self._y, f"{name}  ", Tone.HEAD, bold=True)
        canvas.put(x, self._y, next((text for text in explanations if x + len(text) < canvas.width), ""), Tone.DIM)
        self._y += 1
        labels = ("write", "max write", "failed", "cluster") if self._is_spacious else ("write", "max write", "cluster")
        for label in labels:
            for profile, area in self._start_row(label):
                trial = comparison.get_trial(profile, host_model)
                if (result := comparison.results.get(trial)) is None:
                    if label == "cluster" and trial in comparison.progress:
                        canvas.put_bar(*area.offset, area.width, comparison.progress[trial], Tone.DIM, thin=True)
                    elif label == "cluster":
                        canvas.put_right(area.right, area.y, "queued", Tone.FAINT)
                elif label == "cluster":
                    self._draw_outcome(area, result.outcome)
                elif label == "failed":
                    tone = Tone.PROBLEM if result.failed_writes else Tone.FAINT
                    canvas.put_right(area.right, area.y, str(result.failed_writes), tone)
                else:
                    duration_ns = result.median_write_ns if label == "write" else result.slowest_write_ns
                    self._draw_duration(area, duration_ns, SLOW_WRITE_NS)

    def _draw_duration(self, area: Region, duration_ns: int | None, limit_ns: int) -> None:
        """Draw a duration, which is red from `limit_ns`. A wide card also gets a bar on the scale of the plot."""
        if duration_ns is None:
            self._canvas.put_right(area.right, area.y, "–", Tone.FAINT)
            return
        is_slow = duration_ns >= limit_ns
        if (bar_width := area.width - 7) >= 5:
            share = (get_latency_bucket(duration_ns) - _BOTTOM_BUCKET) / (_TOP_BUCKET - _BOTTOM_BUCKET)
            self._canvas.put_bar(area.x, area.y, bar_width, share, Tone.PROBLEM if is_slow else Tone.DATA, thin=True)
        self._canvas.put_right(area.right, area.y, format_duration(duration_ns), Tone.PROBLEM if is_slow else Tone.TEXT)

    def _draw_outcome(self, area: Region, outcome: TrialOutcome) -> None:
        label = next(label for label in OUTCOME_LABELS[outcome] if len(label) < area.width)
        if outcome > TrialOutcome.SLOW_WRITES:
            self._canvas.put(area.x, area.y, label.center(area.width), Tone.INK, Tone.PROBLEM, bold=True)
        else:
            color: Paint = Tone.SUCCESS if outcome is TrialOutcome.HEALTHY else Tone.PROBLEM
            self._canvas.put_right(area.right, area.y, label, color)


class _LatencyAxis:
    """A logarithmic vertical axis with four dots per row. Latencies beyond its range are drawn at its ends.

    Attributes:
        dot_masks: For each dot from the top, the latency buckets that it stands for, as a bit mask.
    """

    def __init__(self, height: int) -> None:
        self.height = height
        self.dot_masks = [0] * (4 * height)
        for bucket in range(2 * _TOP_BUCKET):
            self.dot_masks[self._get_dot(bucket)] |= 1 << bucket

    def _get_dot(self, bucket: int) -> int:
        dot = 4 * self.height * (_TOP_BUCKET - bucket) // (_TOP_BUCKET - _BOTTOM_BUCKET)
        return max(0, min(dot, 4 * self.height - 1))

    def get_row(self, bucket: int) -> int:
        return self._get_dot(bucket) // 4


def _plot_dots(loop: FsyncBenchmark, width: int, axis: _LatencyAxis) -> Iterator[tuple[int, int, str, int]]:
    """Yield the column, the row, the Braille character, and the latency buckets of each cell that has dots."""
    intervals, dot_count = loop.buckets_by_interval, 2 * width
    columns = [
        reduce(or_, intervals[len(intervals) * dot // dot_count : len(intervals) * (dot + 1) // dot_count], 0)
        for dot in range(dot_count)
    ]
    for y in range(axis.height):
        masks = axis.dot_masks[4 * y : 4 * y + 4]
        row_mask = reduce(or_, masks)
        for x in range(width):
            if buckets := (columns[2 * x] | columns[2 * x + 1]) & row_mask:
                dots = sum(
                    bit
                    for column, bits in zip(columns[2 * x : 2 * x + 2], _BRAILLE_BITS, strict=True)
                    for mask, bit in zip(masks, bits, strict=True)
                    if column & mask
                )
                yield x, y, chr(0x2800 + dots), buckets


@lru_cache(64)
def _render_digits(text: str) -> tuple[str, ...]:
    """Return the three rows of a number in Textual's large digits."""
    lines = Console(width=80).render_lines(Digits(text, "bold"), pad=False)
    return tuple("".join(segment.text for segment in line) for line in lines)
