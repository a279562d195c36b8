"""What is on the screen: everything, what a step of a lesson is about, few things large, or one panel alone."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING

from textual.screen import Screen
from textual.widget import Widget

from totemviz.tui.tabs import TABS
from totemviz.tui.widgets.base import Panel
from totemviz.tui.widgets.node_table import table_rows
from totemviz.tui.widgets.presentation import LECTURE, PresentationView
from totemviz.tui.widgets.tab_bar import TabContainer

if TYPE_CHECKING:
    from totemviz.tui.app import TotemvizApp
    from totemviz.tui.widgets.lesson import LessonPanel

STYLES = Path(__file__).with_name("lesson.tcss")

PLACES = {
    "#ring": {"ring", "stages", "writes", "nodes"},
    "#strip": {"ring"},
    "#stages": {"stages"},
    "#writes": {"writes"},
    "#right": {"stages", "writes"},
    "#top": {"ring", "stages", "writes"},
    "#nodes": {"nodes"},
    "#tabs": {*TABS},
}
"""Parts of the screen, each with what a step may show there; beside other panels there is room for the ring."""

FEW = {"visit": "stages", "states": "nodes"}
"""What a step may ask for in the place of a panel: the same with few figures."""

LARGE = frozenset({"ring", "order", "visit"})
"""What a lecture shows, and each lesson about the ring."""

BACK = "-back"
"""The class of a panel that steps back while others are enough."""

TAKEN, TEXT, QUIET, PAGED = "-lesson", "-text", "-quiet", "-paged"
PICTURED, TABLED = "-pictured", "-tabled"
"""Classes of a screen: with few parts, as a lesson chooses them; with its text; with nothing that was not explained;
with a page to read; with the ring though it is small; with that beside the text, and a table below both."""

ONE, ALONE, ASIDE = "-one", "-alone", "-aside"
"""Classes: of a screen that shows one panel; of that panel and what contains it; of all that is put aside."""

NORMAL_COLUMNS, MIDDLE_ROWS = 110, 34
"""With less ring and stages are lines."""

PICTURE_COLUMNS, OTHER_ROWS = 42, 6
"""What the ring takes of a small screen, and all that stands over and under the two."""


class LayoutController:
    """Gives the panels their places."""

    def __init__(self, app: TotemvizApp) -> None:
        self.app = app
        self.few: frozenset[str] = frozenset()
        """Of `FEW` what the lesson shows."""
        self._page = ""  # looked at in a lesson, in the place of what its step is about
        self.kept: frozenset[str] = frozenset()  # what free play shows; nothing: everything
        self.few_before: frozenset[str] = frozenset()
        """What it goes back to from everything; nothing: it never showed few things."""
        self._arranged: tuple[object, ...] | None = None
        self.lecture: PresentationView | None = None
        self.text: LessonPanel | None = None
        """What a lesson says. Both are made when somebody first wants them."""

    @property
    def base(self) -> Screen[object]:
        return self.app.main_screen

    @property
    def is_small(self) -> bool:
        """Whether ring and stages are lines, and nothing has a frame."""
        size = self.app.size  # the classes of the screen come later
        return size.width < NORMAL_COLUMNS or size.height < MIDDLE_ROWS

    @property
    def is_quiet(self) -> bool:
        """Whether nothing is in sight but the ring, with words that were explained."""
        return self.base.has_class(QUIET)

    @property
    def is_large(self) -> bool:
        """Whether few things are on the screen, and these large."""
        return self.base.has_class(LECTURE)

    # ------------------------------------------------------------------------------------------------- a part of it all

    def arrange(self) -> None:
        """What the lesson is about, or free play keeps, is on the screen; the rest steps back."""
        run = self.app.guiding_lesson
        place = (run, run.index if run is not None else None)
        if self._arranged is None or self._arranged[0] != place:
            self._page = ""
        if run is not None:
            self._text().show(
                run, self.app.lesson.fill_placeholders, self.app.main_menu.find_next_lesson() if run.finished else None
            )
        shown = (
            self.kept
            if run is None
            else frozenset(run.lesson.get_visible_panels(min(run.index, len(run.lesson.steps) - 1)))
        )
        if (wanted := (place, shown, self._page, self.app.size, self.is_small)) == self._arranged:
            return
        self._arranged = wanted
        self.few = shown & FEW.keys()
        self._place({self._page} if self._page else {FEW.get(name, name) for name in shown}, has_text=run is not None)

    def _place(self, shown: set[str], *, has_text: bool) -> None:
        """Give these parts the screen, beside the text of a lesson or without one."""
        if shown:
            self._read_styles()
        is_large = shown > {"ring"} and shown <= {FEW.get(name, name) for name in LARGE}
        page = next((name for name in TABS if name in shown), "")
        self.base.set_class(bool(shown), TAKEN)
        self.base.set_class(has_text, TEXT)
        self.base.set_class(has_text and shown <= {"ring", "writes"}, QUIET)
        self.base.set_class(bool(page), PAGED)
        self.base.set_class(is_large, LECTURE)
        if is_large and self.lecture is None:
            self.lecture = PresentationView()
            self.base.query_one("#body").mount(self.lecture, before=0)
        self.base.set_class(not has_text and "ring" in shown and self.is_small, PICTURED)
        self._place_table(has_text and self.is_small and shown == {"ring", "nodes"})
        for selector, names in PLACES.items():
            self.base.query_one(selector).set_class(bool(shown) and not names & shown, BACK)
        if self.text is not None:
            self.text.set_class(not has_text, BACK)
        if page:
            self.base.query_one(TabContainer).open(page).focus()

    def _text(self) -> LessonPanel:
        """The panel of lessons: who takes none need not wait for it."""
        if self.text is None:
            from totemviz.tui.widgets.lesson import LessonPanel  # noqa: PLC0415 - it knows all that lessons are made of

            self.text = LessonPanel(id="lesson")
            self._read_styles()
            self.base.query_one("#body").mount(self.text)
        return self.text

    def _read_styles(self) -> None:
        """Those of lessons are more than half of all."""
        styles = self.app.stylesheet
        if not styles.has_source(str(STYLES)):
            styles.read(STYLES)
            styles.parse()

    def _place_table(self, is_tabled: bool) -> None:
        """On a small screen a table stands below both the ring and the text, if that has room there."""
        run, text = self.app.active_lesson, self.text
        if text is None:
            return
        rows = self.app.size.height - OTHER_ROWS - table_rows(self.app.session.cursor.state)
        columns = self.app.size.width - PICTURE_COLUMNS
        is_tabled &= (
            run is not None and run.step is not None and text.estimate_step_height(run.step, columns - 4) < rows
        )
        self.base.set_class(is_tabled, TABLED)
        if is_tabled:
            text.styles.offset, text.styles.width, text.styles.height = (PICTURE_COLUMNS, 0), columns, rows
        else:
            for rule in ("offset", "width", "height"):
                text.styles.clear_rule(rule)

    def toggle_few(self) -> None:
        """Few things, and these large; or everything; and the same few again."""
        self.keep(() if self.kept else self.few_before or LARGE)
        self.app.refresh_panels()

    def keep(self, shown: Iterable[str]) -> None:
        """Let free play show these parts; nothing: everything."""
        self.kept = frozenset(shown)
        self.few_before = self.kept or self.few_before

    def keep_in_play(self, shown: Iterable[str]) -> None:
        """Who leaves a lesson keeps its panels and the ring; after one about the ring, what a lecture shows."""
        parts = frozenset(shown) - TABS.keys()
        self.keep(LARGE if parts and parts <= LARGE | {"writes"} else {"ring", *(parts or {"states"})})

    def large_panels(self) -> Iterable[Panel]:
        """Those on the screen."""
        return self.lecture.panels if self.lecture is not None and self.is_large else ()

    # -------------------------------------------------------------------------------------------------------- one panel

    def open(self, page: str) -> None:
        """Show a page of the tabs; where few things are shown, in their place, or these again."""
        self.app.session.panel = page
        if self.app.guiding_lesson is None and not self.kept:
            self.app.refresh_panels()
            self.app.screen.set_focus(self.base.query_one(TabContainer).open(page))
            return
        self._page = "" if page == self._page else page
        self.app.refresh_panels()

    def toggle_alone(self) -> None:
        """The focused panel as large as possible, or everything again."""
        if not self._restore():
            self._show_alone(self.shown_panel, self.base.query_one("#body"))
        self.app.refresh_panels()

    def show_all(self) -> None:
        """What was shown before one page or panel was, else everything."""
        if not self._restore() and not self._page:
            self.keep(())
        self._page = ""

    @property
    def focused_panel(self) -> Panel | None:
        focused = self.base.focused
        return focused if isinstance(focused, Panel) else None

    @property
    def shown_panel(self) -> Panel:
        """The panel that has the focus, else the page that is open; where few things are large, the ring."""
        if self.lecture is not None and self.is_large:
            return self.lecture.panels[0]
        return self.focused_panel or self.base.query_one(f"#page-{self.base.query_one(TabContainer).active_tab}", Panel)

    def _show_alone(self, panel: Widget, top: Widget) -> None:
        """Only this of all that `top` contains."""
        self.base.add_class(ONE)
        inner = panel
        while inner is not top:
            inner.add_class(ALONE)
            outer = inner.parent
            assert isinstance(outer, Widget)
            for other in outer.children:
                if other is not inner:
                    other.add_class(ASIDE)
            inner = outer

    def _restore(self) -> bool:
        """Show everything again; False if everything was shown."""
        if not self.base.has_class(ONE):
            return False
        self.base.remove_class(ONE)
        for name in (ALONE, ASIDE):
            for widget in self.base.query(f".{name}"):
                widget.remove_class(name)
        return True
