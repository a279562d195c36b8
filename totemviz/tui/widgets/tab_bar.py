"""The tabs: one page of several at a time, by number or click."""

from __future__ import annotations

from textual.app import ComposeResult
from textual.containers import Vertical
from textual.widget import Widget
from textual.widgets import ContentSwitcher, Input

from totemviz.narration.formatting import grouped
from totemviz.tui.render.context import Moment
from totemviz.tui.render.spans import DIM, FAINT, HEAD, NOW, Drawing, Hit, Line, line_width
from totemviz.tui.tabs import PAGES
from totemviz.tui.widgets.base import Panel

AT_ONCE = ("space-time", "events")
"""Pages that are there from the beginning; the filter is theirs. Another is made when somebody opens it."""

FIRST = "space-time"


class TabBar(Panel):
    """``1 events  2 log  3 bytes …``, the open one marked."""

    opened, filter_words = FIRST, ""

    def draw(self, moment: Moment, width: int, height: int) -> Drawing:
        line: Line = [("─", FAINT)]
        hits: list[Hit] = []
        for number, (page, _) in enumerate(PAGES.values()):
            if moment.secret and not page.secret:
                continue
            text = f" {page.keys[0]} {page.secret if moment.secret else page.name} "
            hits.append(Hit(line_width(line), 0, len(text), "page", number))
            line.append((text, NOW if page.name == self.opened else HEAD))
            line.append(("─", FAINT))
        note = f" only: {self.filter_words} (esc: all) " if self.filter_words else ""
        if not note and not moment.secret:
            note = f" event {grouped(moment.position + 1)} of {grouped(len(moment.timeline))} "
        rest = width - line_width(line) - len(note) - 1
        if rest > 0:
            line += [("─" * rest, FAINT), (note, DIM), ("─", FAINT)]
        return Drawing([line], tuple(hits))


def _panel(name: str) -> Panel:
    """Make the panel of a page."""
    return PAGES[name][1](id=f"page-{name}")


class Tabs(Vertical):
    """The bar and the pages."""

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(id=id)
        self.added: list[Panel] = []  # pages that were not there from the beginning

    def compose(self) -> ComposeResult:
        yield TabBar(id="bar")
        with ContentSwitcher(initial=f"page-{FIRST}", id="pages"):
            for page in AT_ONCE:
                yield _panel(page)

    @property
    def page(self) -> str:
        return self.query_one(TabBar).opened

    def filter_field(self) -> Input:
        """Where the words of the filter are typed; it is there once somebody has wanted one."""
        if not self.query("#filter"):
            hint = "kind, word or node letter; enter keeps it, esc shows all"
            self.mount(Input(placeholder=hint, id="filter", compact=True), after="#bar")
        return self.query_one("#filter", Input)

    def open(self, page: str) -> Widget:
        bar = self.query_one(TabBar)
        bar.opened = page
        bar.redraw()
        pages, id = self.query_one(ContentSwitcher), f"page-{page}"
        if not pages.query(f"#{id}"):
            self.added.append(_panel(page))
            pages.mount(self.added[-1])
            if bar.moment is not None:
                self.added[-1].show(bar.moment)
        pages.current = id
        return pages.query_one(f"#{id}")
