"""The tab bar, and the container that shows one tab at a time."""

from __future__ import annotations

from textual.app import ComposeResult
from textual.containers import Vertical
from textual.widget import Widget
from textual.widgets import ContentSwitcher, Input

from totemviz.narration.formatting import format_thousands
from totemviz.tui.render.context import RenderContext
from totemviz.tui.render.spans import DIM, FAINT, HEADING, NOW, ClickRegion, Drawing, Line, line_width
from totemviz.tui.tabs import TABS
from totemviz.tui.widgets.base import Panel

EAGER_TABS = ("space-time", "events")
"""The tabs that are created at startup, because the filter needs them. Others are created on first use."""

DEFAULT_TAB = "space-time"


class TabBar(Panel):
    """A line that lists the tabs with their keys, and highlights the active tab."""

    active_tab, filter_query = DEFAULT_TAB, ""

    def draw(self, context: RenderContext, width: int, height: int) -> Drawing:
        line: Line = [("─", FAINT)]
        regions: list[ClickRegion] = []
        for number, (tab, _) in enumerate(TABS.values()):
            if context.hides_cause and not tab.challenge_name:
                continue
            text = f" {tab.keys[0]} {tab.challenge_name if context.hides_cause else tab.name} "
            regions.append(ClickRegion(line_width(line), 0, len(text), "page", number))
            line.append((text, NOW if tab.name == self.active_tab else HEADING))
            line.append(("─", FAINT))
        note = f" only: {self.filter_query} (esc: all) " if self.filter_query else ""
        if not note and not context.hides_cause:
            note = f" event {format_thousands(context.position + 1)} of {format_thousands(len(context.timeline))} "
        rest = width - line_width(line) - len(note) - 1
        if rest > 0:
            line += [("─" * rest, FAINT), (note, DIM), ("─", FAINT)]
        return Drawing([line], tuple(regions))


def _create_tab_panel(name: str) -> Panel:
    """Create the panel of the tab called `name`."""
    return TABS[name][1](id=f"page-{name}")


class TabContainer(Vertical):
    """The tab bar, the filter field, and the panels of the tabs."""

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(id=id)
        self.lazy_panels: list[Panel] = []  # The panels that were created after startup.

    def compose(self) -> ComposeResult:
        yield TabBar(id="bar")
        with ContentSwitcher(initial=f"page-{DEFAULT_TAB}", id="pages"):
            for tab in EAGER_TABS:
                yield _create_tab_panel(tab)

    @property
    def active_tab(self) -> str:
        return self.query_one(TabBar).active_tab

    def get_filter_input(self) -> Input:
        """Return the input field for the event filter, creating it on first use."""
        if not self.query("#filter"):
            hint = "kind, word or node letter; enter keeps it, esc shows all"
            self.mount(Input(placeholder=hint, id="filter", compact=True), after="#bar")
        return self.query_one("#filter", Input)

    def open(self, tab: str) -> Widget:
        """Switch to the tab called `tab` and return its panel, creating the panel on first use."""
        bar = self.query_one(TabBar)
        bar.active_tab = tab
        bar.redraw()
        switcher, id = self.query_one(ContentSwitcher), f"page-{tab}"
        if not switcher.query(f"#{id}"):
            self.lazy_panels.append(_create_tab_panel(tab))
            switcher.mount(self.lazy_panels[-1])
            if bar.context is not None:
                self.lazy_panels[-1].show(bar.context)
        switcher.current = id
        return switcher.query_one(f"#{id}")
