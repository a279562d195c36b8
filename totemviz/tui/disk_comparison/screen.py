"""The Compare disks screen, which runs the experiments and shows their results as they arrive."""

from __future__ import annotations

import time
from dataclasses import dataclass
from typing import ClassVar

from rich.table import Column, Table
from textual import events, on
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import HorizontalGroup, VerticalScroll
from textual.content import Content
from textual.geometry import Region
from textual.message import Message
from textual.reactive import var
from textual.screen import Screen
from textual.strip import Strip
from textual.widget import Widget
from textual.widgets import Static

from totemviz.session.disk_comparison import DiskComparison
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import Scenario
from totemviz.sim.storage.disk_profiles import MAX_FSYNCS_PER_SECOND, DiskProfile, get_profile
from totemviz.tui.cluster.canvas import Canvas
from totemviz.tui.color_palette import Palette, create_palette
from totemviz.tui.disk_comparison.renderer import draw_comparison, place_cards
from totemviz.tui.disk_comparison.text import HEADLINE, NOTES, describe_selected_disk, judge_selection
from totemviz.tui.key_actions import format_action
from totemviz.tui.screens.dialogs import KeyButton, PromptDialog, PromptField
from totemviz.tui.theme import DARK
from totemviz.units import MS

FRAME_INTERVAL_S = 0.1
LOOP_TIME_PER_FRAME_NS = 2000 * MS
PROGRESS_INTERVAL_S = 1.0
"""How often the table is redrawn if only a progress bar has changed. A frame costs as much as a tenth of a trial."""
TRIAL_INTERVAL_S = 0.02
MIN_TRIAL_SLICE_S, MAX_TRIAL_SLICE_S = 0.03, 0.25
"""How long the trials run before the app can draw and handle input again."""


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

    The constructor takes the color palette. If the user presses Enter, the screen's result is the scenario of a cluster
    on the selected disk. After Escape, it is None.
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
        self._is_simulating = False
        self._slice_end_s = time.monotonic()

    def compose(self) -> ComposeResult:
        with HorizontalGroup():
            yield Static("Compare disks", id="title")
            yield Static("Idle", id="idle", classes="load")
            yield Static("Backup", id="backup", classes="load")
            yield Static("Simulated", id="disclaimer")
        with VerticalScroll(can_focus=False):
            yield Static(HEADLINE, id="headline")
            yield self._table
            yield Static(id="verdict")
            yield Static(id="selection")
            notes = Table.grid(Column(justify="right", style="bold"), Column(), padding=(0, 2))
            for label, note in NOTES.items():
                notes.add_row(label, note)
            yield Static(notes, id="notes")
        with HorizontalGroup():
            yield KeyButton("left", "").add_class("first-of-pair")
            captions = {"right": "disk", "b": "backup", "f": "my disk", "enter": "run", "escape": "back"}
            yield from (KeyButton(key, caption) for key, caption in captions.items())

    def on_mount(self) -> None:
        self._frame_timer = self.set_interval(FRAME_INTERVAL_S, self._advance_frame)
        self._trial_timer = self.set_interval(TRIAL_INTERVAL_S, self._advance_trials)
        self._restart()

    def watch_palette(self, palette: Palette) -> None:
        self._table.palette = palette
        self._table.refresh()

    def _restart(self) -> None:
        """Continue the experiments, because a different disk or load might need new results."""
        self.query_one("#idle").set_class(not self.comparison.backup, "selected")
        self.query_one("#backup").set_class(self.comparison.backup, "selected")
        self._drawn_result_count, self._is_simulating = -1, True
        self._frame_timer.resume()
        self._slice_end_s = time.monotonic()
        self._trial_timer.resume()
        self._advance_frame()

    def _advance_trials(self) -> None:
        """Run the trials for as long as everything else has just taken, so that a slow computer also gets results."""
        now_s = time.monotonic()
        until_s = now_s + min(max(now_s - self._slice_end_s, MIN_TRIAL_SLICE_S), MAX_TRIAL_SLICE_S)
        self._slice_end_s = until_s
        while self.comparison.advance_trials():
            if time.monotonic() >= until_s:
                return
        self._is_simulating = False
        self._trial_timer.pause()

    def _advance_frame(self) -> None:
        has_new_results = len(self.comparison.results) != self._drawn_result_count
        if not (self.comparison.advance_loops(LOOP_TIME_PER_FRAME_NS) or has_new_results):
            if not self._is_simulating:
                self._frame_timer.pause()
            if time.monotonic() - self._drawn_at_s < PROGRESS_INTERVAL_S:
                return
        self._drawn_result_count, self._drawn_at_s = len(self.comparison.results), time.monotonic()
        self._table.refresh()
        heading, results = describe_selected_disk(self.comparison)
        verdict, is_warning = judge_selection(self.comparison)
        for selector, text in (
            ("#verdict", Content.styled(verdict, "bold $error" if is_warning else "bold")),
            ("#selection", Content.assemble((heading, "bold $secondary"), " ", results)),
        ):
            if (label := self.query_one(selector, Static)).content != text:
                label.update(text)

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

    def action_toggle_backup(self) -> None:
        self.comparison.backup = not self.comparison.backup
        self._restart()

    @on(events.Click, ".load")
    def choose_load(self, event: events.Click) -> None:
        """Switch between an idle disk and a running backup when the user clicks the tab that isn't selected."""
        if event.widget is not None and not event.widget.has_class("selected"):
            self.action_toggle_backup()

    def action_enter_rate(self) -> None:
        def add_disk(profile: DiskProfile | None) -> None:
            if profile is not None:
                self.comparison.set_custom_disk(profile)
                self._restart()

        field = PromptField("Run pveperf on your node, and enter the FSYNCS/SECOND figure that it reports.")
        self.app.push_screen(PromptDialog("Add your disk", [field], _parse_rate, "add"), add_disk)

    def action_run_cluster(self) -> None:
        self.dismiss(self.comparison.get_trial(self.comparison.selected, HostModel.MEASURED).create_scenario())

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("left", format_action(action_select, -1), "Previous disk", priority=True),
        Binding("right", format_action(action_select, 1), "Next disk", priority=True),
        Binding("up,pageup", format_action(action_scroll, -1), "Scroll up"),
        Binding("down,pagedown", format_action(action_scroll, 1), "Scroll down"),
        Binding("b,tab", format_action(action_toggle_backup), "Start or stop the backup"),
        Binding("f", format_action(action_enter_rate), "Enter your disk's FSYNCS/SECOND"),
        Binding("enter", format_action(action_run_cluster), "Run a cluster on this disk"),
        Binding("escape", format_action(Screen.action_dismiss), "Go back"),
    ]


def _parse_rate(text: str) -> DiskProfile:
    """Return the profile for a rate. The text can be the whole line from `pveperf`."""
    try:
        return get_profile(f"{text.removeprefix('FSYNCS/SECOND:').strip()} fsyncs/s")
    except ValueError:
        raise ValueError(f"Enter a number from 1 to {MAX_FSYNCS_PER_SECOND}, such as 250.") from None
