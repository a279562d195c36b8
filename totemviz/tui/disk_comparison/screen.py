"""The Compare disks screen, which runs the experiments and shows their results as they arrive."""

from __future__ import annotations

import asyncio
import re
import time
from dataclasses import dataclass
from typing import ClassVar

from textual import events
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import HorizontalGroup, VerticalScroll
from textual.content import Content
from textual.geometry import Region
from textual.message import Message
from textual.reactive import var
from textual.screen import Screen
from textual.strip import Strip
from textual.style import Style
from textual.widget import Widget
from textual.widgets import Static

from totemviz.session.disk_comparison import DiskComparison
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import Scenario
from totemviz.sim.storage.disk_profiles import MAX_FSYNCS_PER_SECOND, DiskProfile, find_profile_error, infer_disk_type
from totemviz.tui.disk_comparison.renderer import VERDICT_TONES, draw_comparison, place_cards
from totemviz.tui.disk_comparison.text import ADVICE, NOTES, describe_progress, judge_selection
from totemviz.tui.disk_comparison.trial_processes import count_spare_cpus, run_trials_in_process
from totemviz.tui.drawing.canvas import Canvas
from totemviz.tui.drawing.palette import Palette, create_palette
from totemviz.tui.drawing.theme import DARK
from totemviz.tui.screens.dialogs import KeyButton, PromptDialog, PromptField
from totemviz.units import MS

FRAME_INTERVAL_S = 0.1
LOOP_TIME_PER_FRAME_NS = 2000 * MS
PROGRESS_INTERVAL_S = 0.5
"""How often the table is redrawn if only the progress has changed. A frame costs as much as a twentieth of a trial."""
CHUNKS_PER_SLICE, SLICES_PER_FRAME = 5, 4
"""The trials run in slices of about 50 ms. Counting work instead of time keeps their share on a slow computer."""
TIMER_INTERVAL_S = 0.01
EVENT_LOOP_TURNS = 40
"""How often the event loop runs after each slice. Handling a key press takes many turns."""

_PVEPERF_RATE = re.compile(r"FSYNCS/SECOND:\s*(\S+)")
_PVEPERF_READS = re.compile(r"BUFFERED READS:\s*([0-9]+(?:\.[0-9]+)?) MB")
_PVEPERF_SEEK = re.compile(r"AVERAGE SEEK TIME:\s*([0-9]+(?:\.[0-9]+)?) ms")


class DiskTable(Widget):
    """A widget that shows the results of a disk comparison, with one column for each disk. A click posts `Selected`.

    Args:
        comparison: The experiments whose results to draw. Call `refresh` when it has new results.
        palette: The colors.
    """

    ALLOW_SELECT = False

    @dataclass
    class Selected(Message):
        """A message that the user clicked the column of the disk `profile`."""

        profile: DiskProfile

    def __init__(self, comparison: DiskComparison, palette: Palette) -> None:
        super().__init__()
        self.comparison, self.palette = comparison, palette
        self._canvas = Canvas(0, 0)

    def render_lines(self, crop: Region) -> list[Strip]:
        self._canvas = draw_comparison(self.comparison, *self.size, flat=self.palette.flat)
        return super().render_lines(crop)

    def render_line(self, y: int) -> Strip:
        if y >= self._canvas.height:
            return Strip.blank(self._canvas.width)
        return Strip(self._canvas.render_row(y, self.palette), self._canvas.width)

    def on_click(self, event: events.Click) -> None:
        for profile, region in place_cards(self.comparison, *self.size):
            if region.contains(event.x, event.y):
                self.post_message(self.Selected(profile))


class DiskScreen(Screen[Scenario | None]):
    """The Compare disks screen, which simulates each type of disk while it is open and shows the results.

    The constructor takes the color palette. If the user presses Enter, the screen's result is the scenario of a backup
    on a cluster node with the selected disk. After Escape, it is None.
    """

    AUTO_FOCUS = ""

    palette: var[Palette] = var(lambda: create_palette(DARK), init=False)

    def __init__(self, palette: Palette, comparison: DiskComparison) -> None:
        """Create the screen. Passing the `comparison` of an earlier visit keeps its results."""
        super().__init__()
        self.set_reactive(DiskScreen.palette, palette)
        self.comparison = comparison
        self._table = DiskTable(self.comparison, palette)
        self._drawn_result_count = -1
        self._drawn_at_s = 0.0
        self._slice_count = 0

    def compose(self) -> ComposeResult:
        with HorizontalGroup():
            yield Static("Compare disks", id="title")
            yield Static(id="status")
        with VerticalScroll(can_focus=False):
            yield Static(id="verdict")
            yield self._table
            yield Static(ADVICE, id="advice")
            yield Static(NOTES, id="notes")
        with HorizontalGroup():
            yield KeyButton("left", "").add_class("first-of-pair")
            captions = {"right": "disk", "b": "fsyncs", "m": "model", "f": "my disk", "enter": "run", "escape": "back"}
            yield from (KeyButton(key, caption) for key, caption in captions.items())

    def on_mount(self) -> None:
        self._timer = self.set_interval(TIMER_INTERVAL_S, self._advance)
        self._restart()
        self._start_processes()

    def watch_palette(self, palette: Palette) -> None:
        self._table.palette = palette
        self._redraw()

    def _start_processes(self) -> None:
        """Run trials on the spare CPUs. When the screen closes, Textual cancels the workers that own the processes."""
        if not self.app.is_headless:
            running = sum(worker.node is self and not worker.is_finished for worker in self.workers)
            for _ in range(min(count_spare_cpus(), self.comparison.count_unfinished_trials() - 1) - running):
                self.run_worker(run_trials_in_process(self.comparison))

    def _restart(self) -> None:
        """Continue the experiments, because a different disk or load might need new results."""
        self._timer.resume()
        self.comparison.advance_loops(LOOP_TIME_PER_FRAME_NS)
        self._redraw()

    async def _advance(self) -> None:
        """Run the trials for one slice, draw a frame if one is due, and let the app handle its pending messages."""
        if not self.is_active:  # A dialog is open, and the work would slow down typing.
            return
        for _ in range(CHUNKS_PER_SLICE):
            self.comparison.advance_trials()
        self._slice_count += 1
        if self._slice_count % SLICES_PER_FRAME == 0 and time.monotonic() - self._drawn_at_s >= FRAME_INTERVAL_S:
            self._advance_frame()
        for _ in range(EVENT_LOOP_TURNS):
            await asyncio.sleep(0)

    def _advance_frame(self) -> None:
        has_new_results = len(self.comparison.results) != self._drawn_result_count
        if self.comparison.advance_loops(LOOP_TIME_PER_FRAME_NS) or has_new_results:
            self._redraw()
        elif not self.comparison.count_unfinished_trials():
            self._timer.pause()
        elif time.monotonic() - self._drawn_at_s >= PROGRESS_INTERVAL_S:
            self._redraw()

    def _redraw(self) -> None:
        comparison = self.comparison
        self._drawn_result_count, self._drawn_at_s = len(comparison.results), time.monotonic()
        self._table.refresh()
        verdict, reasons = judge_selection(comparison)
        color = self.palette.color(VERDICT_TONES[comparison.get_verdict(comparison.selected)])
        for selector, text in (
            ("#verdict", Content.assemble((verdict, Style(foreground=color, bold=True)), "\n", reasons)),
            ("#status", Content(describe_progress(comparison))),
        ):
            label = self.query_one(selector, Static)
            if not (isinstance(label.content, Content) and label.content.is_same(text)):
                label.update(text, layout=selector == "#verdict")

    def action_select(self, step: int) -> None:
        profiles = self.comparison.profiles
        self._select(profiles[(profiles.index(self.comparison.selected) + step) % len(profiles)])

    def on_disk_table_selected(self, message: DiskTable.Selected) -> None:
        self._select(message.profile)

    def _select(self, profile: DiskProfile) -> None:
        self.comparison.selected = profile
        self._restart()

    def action_scroll(self, pages: int) -> None:
        self.query_one(VerticalScroll).scroll_relative(y=pages * self.size.height // 2, animate=False)

    def action_next_chart(self) -> None:
        """Go from the trials to the fsyncs of the idle disks, then to those during a backup, and then back."""
        comparison = self.comparison
        if comparison.shows_benchmark:
            comparison.shows_benchmark = comparison.backup = not comparison.backup
        else:
            comparison.shows_benchmark = True
        self._restart()

    def action_toggle_model(self) -> None:
        comparison = self.comparison
        comparison.host_model = HostModel.ARTICLE if comparison.host_model is HostModel.MEASURED else HostModel.MEASURED
        comparison.shows_benchmark = comparison.backup = False
        self._restart()
        self._start_processes()

    def action_enter_rate(self) -> None:
        field = PromptField("Run pveperf on your node. Paste its output, or enter the FSYNCS/SECOND figure.")
        self.app.push_screen(PromptDialog("Add your disk", [field], _parse_disk, "add"), self._add_disk)

    def on_paste(self, event: events.Paste) -> None:
        try:
            self._add_disk(_parse_disk(event.text.strip()))
        except ValueError as error:
            self.notify(str(error), severity="warning")

    def _add_disk(self, disk: tuple[str, str] | None) -> None:
        if disk is not None:
            self.comparison.set_custom_disk(*disk)
            self._restart()
            self._start_processes()

    def action_run_cluster(self) -> None:
        """Open the worst run of the selected disk, which is the one that the table reports."""
        comparison = self.comparison
        trials = comparison.list_backup_trials(comparison.selected, comparison.host_model)
        worst = max(
            (trial for trial in trials if trial in comparison.results),
            key=comparison.results.__getitem__,
            default=trials[0],
        )
        self.dismiss(worst.create_scenario())

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("left", "select(-1)", "Previous disk", priority=True),
        Binding("right", "select(1)", "Next disk", priority=True),
        Binding("up,pageup", "scroll(-1)", "Scroll up"),
        Binding("down,pagedown", "scroll(1)", "Scroll down"),
        Binding("b,tab", "next_chart", "Plot fsyncs when idle or during a backup"),
        Binding("m", "toggle_model", "Switch between the measured and the article model"),
        Binding("f", "enter_rate", "Enter your disk's FSYNCS/SECOND"),
        Binding("enter", "run_cluster", "Run a cluster on this disk"),
        Binding("escape", "dismiss", "Go back"),
    ]


def _parse_disk(text: str) -> tuple[str, str]:
    """Return the fsync rate and the disk type, if any, from the output of `pveperf` or its FSYNCS/SECOND figure."""
    rate, *others = [match[1] for match in _PVEPERF_RATE.finditer(text)] or [text]
    if others:
        raise ValueError("Paste the output of only one run of pveperf.")
    if "," in rate:
        raise ValueError("The number can't contain a comma. Enter it like 1850 or 33.18.")
    if not rate[:1].isdigit() or find_profile_error(f"{rate} fsyncs/s"):
        raise ValueError(f"Enter a number from 1 to {MAX_FSYNCS_PER_SECOND}, such as 250.")
    reads, seek = (
        float(found[1]) if (found := each.search(text)) else None for each in (_PVEPERF_READS, _PVEPERF_SEEK)
    )
    return rate, infer_disk_type(round(float(rate)), reads, seek)
