"""The base of all panels: draws a moment as plain lines and repaints only the rows that became different."""

from __future__ import annotations

from collections.abc import Sequence
from typing import ClassVar, NamedTuple, Self

from rich.segment import Segment
from rich.style import Style
from textual import events
from textual.binding import Binding, BindingType
from textual.content import Content
from textual.filter import ANSIToTruecolor, LineFilter
from textual.geometry import Region, Size
from textual.message import Message
from textual.strip import Strip
from textual.widget import Widget

from totemviz.sanitize import shown
from totemviz.tui.render.context import Moment
from totemviz.tui.render.spans import CHANGED, DIM, PLAIN, Drawing, Hit, Line, clip, measured
from totemviz.tui.terminal.line_filters import PlainLines
from totemviz.tui.theme import look


class Page(NamedTuple):
    """Where a panel stands among the tabs: its name, its keys, and what these do, in long and in short.

    ``secret``: what it is called while a lesson asks what has happened; empty if it would tell.
    """

    name: str
    keys: str
    help: str
    short: str = ""
    secret: str = ""


class Lit:
    """Remembers the words a panel drew, by name, at this cursor position and at the one before.

    ``begin`` opens a drawing. Drawing the same position again (a resize, a running clock) compares with the same
    past, so the light stays until the next step. ``quiet`` (playing, jumps) lights nothing.
    """

    def __init__(self) -> None:
        self._position: int | None = None
        self._before: dict[str, str] = {}
        self._now: dict[str, str] = {}
        self._quiet = True

    def begin(self, position: int, quiet: bool = False) -> None:
        """A drawing of the view at ``position`` starts."""
        if position != self._position:
            self._before, self._now = self._now, {}
            self._position = position
            self._quiet = quiet

    def changed(self, name: str, text: str) -> str | None:
        """Note what is drawn under ``name``; the previous text if it was another, else None."""
        self._now[name] = text
        if self._quiet:
            return None
        before = self._before.get(name)
        return before if before is not None and before != text else None

    def span(self, name: str, text: str, role: str = PLAIN) -> tuple[str, str]:
        return (text, CHANGED if self.changed(name, text) is not None else role)


RIGHT_BUTTON = 3


class Panel(Widget):
    """Shows one moment. Subclasses say how in ``draw`` and name themselves in ``title``."""

    about: ClassVar[str] = ""
    """What it shows and what its signs mean: said first on the help page when it has the focus."""

    page: ClassVar[Page | None] = None
    """For one of the tabs."""

    class Chosen(Message):
        """A part of a drawing was clicked, or entered (see ``Hit``); with ``button`` ``RIGHT_BUTTON``: its menu."""

        def __init__(self, kind: str, value: int, button: int = 1) -> None:
            super().__init__()
            self.kind, self.value, self.button = kind, value, button

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(id=id)
        self.moment: Moment | None = None
        self.drawing = Drawing([])
        self._drawn_size = Size()  # of what was drawn last; none if it was hidden then
        self.lit = Lit()
        self._strips: dict[int, Strip] = {}
        self._painted: tuple[Region, list[Strip]] | None = None
        self._drawn_theme: tuple[str, Style] | None = None

    # --------------------------------------------------------------------------------------------- for subclasses

    def draw(self, moment: Moment, width: int, height: int) -> Drawing:
        """The lines to show, at most ``height`` of ``width`` cells."""
        raise NotImplementedError

    def title(self, moment: Moment) -> str:
        """What stands in the panel's frame."""
        return ""

    # ------------------------------------------------------------------------------------------------- the machine

    def render_str(self, text_content: str | Content) -> Content:
        """Text is text: nothing in a title or a name is markup."""
        return text_content if isinstance(text_content, Content) else Content(text_content)

    def show(self, moment: Moment) -> None:
        """Take a new moment; costs nothing while the panel is hidden."""
        self.moment = moment
        self.redraw()

    def redraw(self) -> None:
        """Draw again and repaint the rows that differ."""
        size = width, height = self.size
        self._drawn_size = Size()
        if self.moment is None or not width or not height or not self.is_on_screen:
            return
        self._drawn_size = size
        self.lit.begin(self.moment.position, self.moment.quiet)
        drawing, before = self.draw(self.moment, width, height), self.drawing.lines
        after = [row if row == self._row(before, y) else self._plain(row) for y, row in enumerate(drawing.lines)]
        self.drawing = drawing._replace(lines=after)
        changed = [y for y in range(max(len(before), len(after))) if self._row(before, y) != self._row(after, y)]
        for y in changed:
            self._strips.pop(y, None)
        if changed:
            self.refresh(*(Region(0, y, width, 1) for y in changed))
        if self.border_title != (title := shown(self.title(self.moment))):
            self.border_title = title

    @staticmethod
    def _plain(line: Line) -> Line:
        """What is copied from a panel must be as harmless as what is drawn."""
        return [(measured(text)[0], role) for text, role in line]

    @staticmethod
    def _row(lines: list[Line], y: int) -> Line | None:
        return lines[y] if y < len(lines) else None

    def refresh(self, *regions: Region, repaint: bool = True, layout: bool = False, recompose: bool = False) -> Self:
        """Something changed: what was painted counts no more."""
        self._painted = None
        return super().refresh(*regions, repaint=repaint, layout=layout, recompose=recompose)

    def render_lines(self, crop: Region) -> list[Strip]:
        """With its frame. A key changes one panel of ten, and Textual asks all of them."""
        if self._painted is None or self._painted[0] != crop:
            self.on_show()
            self._painted = crop, super().render_lines(crop)
        return self._painted[1]

    def get_line_filters(self) -> Sequence[LineFilter]:
        """What is drawn is plain already, in colours that need no translation."""
        return [one for one in super().get_line_filters() if not isinstance(one, PlainLines | ANSIToTruecolor)]

    def render_line(self, y: int) -> Strip:
        width = self._drawn_size.width or self.size.width
        ground = self.visual_style.rich_style
        if (drawn := (self.app.theme, ground)) != self._drawn_theme:
            self._strips.clear()
            self._drawn_theme = drawn
        strip = self._strips.get(y)
        if strip is None or strip.cell_length != width:
            theme = self.app.current_theme
            line = self._row(self.drawing.lines, y) or []
            segments = [Segment(text, ground + look(role, theme)) for text, role in line]
            strip = Strip(segments).adjust_cell_length(width, ground)
            self._strips[y] = strip
        return strip

    @property
    def is_on_screen(self) -> bool:
        """Whether the layout gives this panel a place (parents included)."""
        return all(node.display for node in self.ancestors_with_self if isinstance(node, Widget))

    def on_show(self) -> None:
        """Draw what the layout has just given a place, or another one: the first frame that is painted has it."""
        if self._drawn_size != self.size:
            self.redraw()

    on_resize = on_show

    def on_click(self, event: events.Click) -> None:
        offset = event.get_content_offset(self)
        if offset is None:
            return
        for hit in self.drawing.hits:
            if hit.y == offset.y and hit.x <= offset.x < hit.x + hit.width:
                self.was_hit(hit, event.button)
                return

    def was_hit(self, hit: Hit, button: int = 1) -> None:
        """A part of the drawing was clicked (Textual calls ``on_click`` of every base class, this only once)."""
        self.post_message(self.Chosen(hit.kind, hit.value, button))


class Moving(Panel, can_focus=True):
    """A panel in which the arrows move something while it has the focus, and the wheel does so anyway."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("up,k", "move(-1)", "up", show=False),
        Binding("down,j", "move(1)", "down", show=False),
        Binding("pageup", "move_page(-1)", "a page up", show=False),
        Binding("pagedown", "move_page(1)", "a page down", show=False),
    ]

    def action_move(self, lines: int) -> None:
        """Look so much further down; the cluster stays as it is."""
        raise NotImplementedError

    def action_move_page(self, pages: int) -> None:
        self.action_move(pages * max(1, self.size.height - 1))

    def on_mouse_scroll_down(self, event: events.MouseScrollDown) -> None:
        event.stop()
        self.action_move(3)

    def on_mouse_scroll_up(self, event: events.MouseScrollUp) -> None:
        event.stop()
        self.action_move(-3)


class TextPanel(Moving):
    """Subclasses give all their lines in ``content``, however long; this shows a window of them."""

    pinned = top = 0
    _position = -2

    def content(self, moment: Moment, width: int) -> Drawing:
        raise NotImplementedError

    def first_row(self, moment: Moment, lines: list[Line], height: int) -> int:
        """The first line in sight after a step; then the user scrolls."""
        return 0

    def draw(self, moment: Moment, width: int, height: int) -> Drawing:
        lines, hits = self.content(moment, width)
        head, lines = [clip(line, width) for line in lines[: self.pinned]], lines[self.pinned :]
        height -= len(head)
        if moment.position != self._position:
            self._position = moment.position
            self.top = self.first_row(moment, lines, height)
        self.top = max(0, min(self.top, len(lines) - height))
        visible = [clip(line, width) for line in lines[self.top : self.top + height]]
        if self.top > 0 and len(visible) > 2:
            visible[0] = clip([(f" … {self.top + 1} more lines above: {self._how('↑')}", DIM)], width)
        below = len(lines) - self.top - len(visible)
        if below > 0 and visible:
            visible[-1] = clip([(f" … {below + 1} more lines: {self._how('↓')}", DIM)], width)
        moved = (Hit(hit.x, hit.y - self.top, hit.width, hit.kind, hit.value) for hit in hits)
        shown = tuple(hit for hit in moved if len(head) <= hit.y < len(head) + height)
        return Drawing([*head, *visible], shown)

    def _how(self, key: str) -> str:
        return f"press {key}" if self.has_focus else f"click here and press {key}"

    def on_focus(self) -> None:
        self.redraw()

    def on_blur(self) -> None:
        self.redraw()

    def action_move(self, lines: int) -> None:
        self.top = max(0, self.top + lines)
        self.redraw()
