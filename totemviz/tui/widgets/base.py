"""Base classes for panels, which draw lines of spans and repaint only the rows that changed."""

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

from totemviz.sanitize import escape_controls
from totemviz.tui.render.context import RenderContext
from totemviz.tui.render.spans import CHANGED, DIM, PLAIN, ClickRegion, Drawing, Line, clip_line, escape_and_measure
from totemviz.tui.terminal.line_filters import SanitizingFilter
from totemviz.tui.theme import get_role_style


class TabSpec(NamedTuple):
    """The description of a tab.

    Attributes:
        name: The label in the tab bar.
        keys: The keys that open the tab, separated by commas. Tabs are sorted by this string.
        help: The description for the help screen.
        short_help: The description for the footer, or "".
        challenge_name: The label while a lesson hides the cause of an outage, or "" to hide the tab.
    """

    name: str
    keys: str
    help: str
    short_help: str = ""
    challenge_name: str = ""


class ChangeHighlighter:
    """A tracker that finds the values in a panel that changed since the previous cursor position.

    Call `begin` before each drawing. Redrawing the same position, for example after a resize, compares with the same
    previous values, so highlights remain until the next step.
    """

    def __init__(self) -> None:
        self._position: int | None = None
        self._previous: dict[str, str] = {}
        self._current: dict[str, str] = {}
        self._suppressed = True

    def begin(self, position: int, suppress: bool = False) -> None:
        """Start a drawing for the cursor position `position`. If `suppress` is true, highlight nothing."""
        if position != self._position:
            self._previous, self._current = self._current, {}
            self._position = position
            self._suppressed = suppress

    def record(self, name: str, text: str) -> str | None:
        """Record the text of the value called `name`. Return its previous text if it changed, or None."""
        self._current[name] = text
        if self._suppressed:
            return None
        previous = self._previous.get(name)
        return previous if previous is not None and previous != text else None

    def make_span(self, name: str, text: str, role: str = PLAIN) -> tuple[str, str]:
        """Record a value and return it as a span, with the `CHANGED` role if it changed."""
        return (text, CHANGED if self.record(name, text) is not None else role)


RIGHT_BUTTON = 3


class Panel(Widget):
    """A widget that draws a `RenderContext`. Subclasses implement `draw` and can override `title`."""

    help_text: ClassVar[str] = ""
    """A description of the panel and its glyphs. The help screen shows it when the panel has the focus."""

    tab: ClassVar[TabSpec | None] = None
    """The tab that shows this panel, or None if the panel isn't a tab."""

    class Clicked(Message):
        """The user clicked a `ClickRegion` or activated it with a key. `RIGHT_BUTTON` requests its menu."""

        def __init__(self, kind: str, value: int, button: int = 1) -> None:
            super().__init__()
            self.kind, self.value, self.button = kind, value, button

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(id=id)
        self.context: RenderContext | None = None
        self.drawing = Drawing([])
        self._drawn_size = Size()  # The size of the last drawing, or zero if the panel was hidden.
        self.changes = ChangeHighlighter()
        self._strips: dict[int, Strip] = {}
        self._painted: tuple[Region, list[Strip]] | None = None
        self._drawn_theme: tuple[str, Style] | None = None

    # Methods for subclasses

    def draw(self, context: RenderContext, width: int, height: int) -> Drawing:
        """Return the panel's content as at most `height` lines of `width` cells."""
        raise NotImplementedError

    def title(self, context: RenderContext) -> str:
        """Return the title for the panel's border."""
        return ""

    # Rendering

    def render_str(self, text_content: str | Content) -> Content:
        """Convert text to content without parsing markup, because titles can contain untrusted names."""
        return text_content if isinstance(text_content, Content) else Content(text_content)

    def show(self, context: RenderContext) -> None:
        """Store a new render context, and redraw the panel if it is visible."""
        self.context = context
        self.redraw()

    def redraw(self) -> None:
        """Draw the panel again and repaint the rows that changed."""
        size = width, height = self.size
        self._drawn_size = Size()
        if self.context is None or not width or not height or not self.is_on_screen:
            return
        self._drawn_size = size
        self.changes.begin(self.context.position, self.context.suppress_highlights)
        drawing, before = self.draw(self.context, width, height), self.drawing.lines
        after = [
            row if row == self._get_row(before, y) else self._escape_line(row) for y, row in enumerate(drawing.lines)
        ]
        self.drawing = drawing._replace(lines=after)
        changed = [
            y for y in range(max(len(before), len(after))) if self._get_row(before, y) != self._get_row(after, y)
        ]
        for y in changed:
            self._strips.pop(y, None)
        if changed:
            self.refresh(*(Region(0, y, width, 1) for y in changed))
        if self.border_title != (title := escape_controls(self.title(self.context))):
            self.border_title = title

    @staticmethod
    def _escape_line(line: Line) -> Line:
        """Escape the control characters in a line, so that it is safe both to draw and to copy."""
        return [(escape_and_measure(text)[0], role) for text, role in line]

    @staticmethod
    def _get_row(lines: list[Line], y: int) -> Line | None:
        return lines[y] if y < len(lines) else None

    def refresh(self, *regions: Region, repaint: bool = True, layout: bool = False, recompose: bool = False) -> Self:
        """Discard the cached rendering and schedule a repaint."""
        self._painted = None
        return super().refresh(*regions, repaint=repaint, layout=layout, recompose=recompose)

    def render_lines(self, crop: Region) -> list[Strip]:
        """Render the panel and its border, with caching, because Textual asks all panels on each update."""
        if self._painted is None or self._painted[0] != crop:
            self.on_show()
            self._painted = crop, super().render_lines(crop)
        return self._painted[1]

    def get_line_filters(self) -> Sequence[LineFilter]:
        """Return the app's line filters, without the escaping and color conversion that panels don't need."""
        return [
            line_filter
            for line_filter in super().get_line_filters()
            if not isinstance(line_filter, SanitizingFilter | ANSIToTruecolor)
        ]

    def render_line(self, y: int) -> Strip:
        width = self._drawn_size.width or self.size.width
        background = self.visual_style.rich_style
        if (theme_key := (self.app.theme, background)) != self._drawn_theme:
            self._strips.clear()
            self._drawn_theme = theme_key
        strip = self._strips.get(y)
        if strip is None or strip.cell_length != width:
            theme = self.app.current_theme
            line = self._get_row(self.drawing.lines, y) or []
            segments = [Segment(text, background + get_role_style(role, theme)) for text, role in line]
            strip = Strip(segments).adjust_cell_length(width, background)
            self._strips[y] = strip
        return strip

    @property
    def is_on_screen(self) -> bool:
        """Whether this panel and all of its ancestors are displayed."""
        return all(node.display for node in self.ancestors_with_self if isinstance(node, Widget))

    def on_show(self) -> None:
        """Redraw if the panel has just been shown or resized, so that its first frame is correct."""
        if self._drawn_size != self.size:
            self.redraw()

    on_resize = on_show

    def on_click(self, event: events.Click) -> None:
        offset = event.get_content_offset(self)
        if offset is None:
            return
        for region in self.drawing.regions:
            if region.y == offset.y and region.x <= offset.x < region.x + region.width:
                self.handle_click(region, event.button)
                return

    def handle_click(self, region: ClickRegion, button: int = 1) -> None:
        """Post a `Clicked` message for a region.

        Override this method instead of `on_click`, because Textual calls the `on_click` of every base class.
        """
        self.post_message(self.Clicked(region.kind, region.value, button))


class ScrollablePanel(Panel, can_focus=True):
    """A focusable panel that scrolls with the arrow keys, the page keys, and the mouse wheel."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("up,k", "move(-1)", "up", show=False),
        Binding("down,j", "move(1)", "down", show=False),
        Binding("pageup", "move_page(-1)", "a page up", show=False),
        Binding("pagedown", "move_page(1)", "a page down", show=False),
    ]

    def action_move(self, lines: int) -> None:
        """Move down by `lines`, or up if `lines` is negative. Subclasses must implement this."""
        raise NotImplementedError

    def action_move_page(self, pages: int) -> None:
        self.action_move(pages * max(1, self.size.height - 1))

    def on_mouse_scroll_down(self, event: events.MouseScrollDown) -> None:
        event.stop()
        self.action_move(3)

    def on_mouse_scroll_up(self, event: events.MouseScrollUp) -> None:
        event.stop()
        self.action_move(-3)


class TextPanel(ScrollablePanel):
    """A scrollable panel that shows a window into the lines that `draw_content` returns.

    Attributes:
        pinned_rows: The number of leading lines that don't scroll.
        top: The index of the first visible line after the pinned lines.
    """

    pinned_rows = top = 0
    _position = -2

    def draw_content(self, context: RenderContext, width: int) -> Drawing:
        """Return all lines of the panel, regardless of its height. Subclasses must implement this."""
        raise NotImplementedError

    def choose_top_row(self, context: RenderContext, lines: list[Line], height: int) -> int:
        """Return the index of the line to scroll to after the cursor has moved."""
        return 0

    def draw(self, context: RenderContext, width: int, height: int) -> Drawing:
        lines, regions = self.draw_content(context, width)
        head, lines = [clip_line(line, width) for line in lines[: self.pinned_rows]], lines[self.pinned_rows :]
        height -= len(head)
        if context.position != self._position:
            self._position = context.position
            self.top = self.choose_top_row(context, lines, height)
        self.top = max(0, min(self.top, len(lines) - height))
        visible = [clip_line(line, width) for line in lines[self.top : self.top + height]]
        if self.top > 0 and len(visible) > 2:
            visible[0] = clip_line(
                [(f" … {self.top + 1} more lines above: {self._format_scroll_hint('↑')}", DIM)], width
            )
        below = len(lines) - self.top - len(visible)
        if below > 0 and visible:
            visible[-1] = clip_line([(f" … {below + 1} more lines: {self._format_scroll_hint('↓')}", DIM)], width)
        moved = (
            ClickRegion(region.x, region.y - self.top, region.width, region.kind, region.value) for region in regions
        )
        visible_regions = tuple(region for region in moved if len(head) <= region.y < len(head) + height)
        return Drawing([*head, *visible], visible_regions)

    def _format_scroll_hint(self, key: str) -> str:
        return f"press {key}" if self.has_focus else f"click here and press {key}"

    def on_focus(self) -> None:
        self.redraw()

    def on_blur(self) -> None:
        self.redraw()

    def action_move(self, lines: int) -> None:
        self.top = max(0, self.top + lines)
        self.redraw()
