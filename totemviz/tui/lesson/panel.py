"""The lesson panel, which shows the text of the current step beside or above its tasks or its question."""

from collections.abc import Collection
from typing import NamedTuple

from textual import events, on
from textual.app import ComposeResult
from textual.containers import Container, VerticalGroup, VerticalScroll
from textual.content import Content
from textual.geometry import Size
from textual.reactive import reactive, var
from textual.widget import Widget
from textual.widgets import Input

from totemviz.activities.lessons.answer_input import parse_typed_duration
from totemviz.activities.lessons.quiz import CHOICE_KEYS
from totemviz.model.narration.formatting import format_sentence
from totemviz.model.narration.glossary import GLOSSARY
from totemviz.tui.lesson.markup import CODE_STYLE
from totemviz.tui.lesson.panel_layout import DEFAULT_PALETTE, PanelLayout, lay_out_panel, wrap_paragraph
from totemviz.tui.lesson.text import LessonText, Paragraph
from totemviz.tui.widgets.messages import CommandRequested, LessonOverflowChanged, QuestionAnswered
from totemviz.views.drawing.palette import Palette
from totemviz.views.drawing.text import truncate


class _WrappedLine(NamedTuple):
    """A line on the screen, and the paragraph that it belongs to (None for a blank line)."""

    content: Content
    paragraph: Paragraph | None = None


class ParagraphList(Widget):
    """A widget that shows the paragraphs of a lesson, each with its bullet or answer letter in the left margin.

    Assign the `Paragraph` objects to `paragraphs`. A click chooses an answer, runs a paragraph's command, or opens a
    glossary entry.
    """

    DEFAULT_CSS = "ParagraphList { height: auto; }"

    paragraphs: reactive[tuple[Paragraph, ...]] = reactive((), layout=True)
    palette: reactive[Palette] = reactive(DEFAULT_PALETTE)

    def _wrap(self, width: int, height: int) -> list[_WrappedLine]:
        """Return the lines of all paragraphs. Blank lines are omitted unless everything fits in `height` rows."""
        lines: list[_WrappedLine] = []
        for paragraph in self.paragraphs:
            if paragraph.has_gap and lines:
                lines.append(_WrappedLine(Content()))
            lines += [_WrappedLine(content, paragraph) for content in wrap_paragraph(paragraph, width, self.palette)]
        return lines if len(lines) <= height else [line for line in lines if line.paragraph]

    def get_content_height(self, container: Size, viewport: Size, width: int) -> int:
        return len(self._wrap(width, height=0))  # Blank lines are optional, so no rows are requested for them.

    def render(self) -> Content:
        return Content("\n").join(line.content for line in self._wrap(*self.size))

    def on_mouse_move(self, event: events.MouseMove) -> None:
        term = event.style.meta.get("term")
        self.tooltip = Content(GLOSSARY[term]) if term else None

    async def on_click(self, event: events.Click) -> None:
        lines = self._wrap(*self.size)
        paragraph = lines[event.y].paragraph if 0 <= event.y < len(lines) else None
        if paragraph is not None and paragraph.kind == "choice":
            self.post_message(QuestionAnswered(CHOICE_KEYS.index(paragraph.mark)))
        elif paragraph is not None and paragraph.command_id:
            self.post_message(CommandRequested(paragraph.command_id))
        elif term := event.style.meta.get("term"):
            await self.run_action(f"app.help({term!r})")


class LessonHeading(Widget):
    """A widget that shows the title of a lesson's step and its position, such as "step 1 of 4".

    Assign a `LessonText` to `text` to update it, or None to clear it.
    """

    text: reactive[LessonText | None] = reactive(None)

    def render(self) -> Content:
        if self.text is None:
            return Content()
        counter = f"   {self.text.position}"
        title = truncate(self.text.title, self.size.width - len(counter))
        return Content.assemble((title, CODE_STYLE), (counter, "$frame-title"))


class TimeInput(Input):
    """The field for a duration. While it is empty, the arrow keys and `passed_keys` keep their usual meaning."""

    passed_keys: Collection[str] = ()

    def check_consume_key(self, key: str, character: str | None) -> bool:
        return not self._passes(key) and super().check_consume_key(key, character)

    def _passes(self, key: str) -> bool:
        return not self.value and key in self.passed_keys

    def on_key(self, event: events.Key) -> None:
        if self._passes(event.key):
            event.prevent_default()

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool | None:
        return bool(self.value) or action not in ("cursor_left", "cursor_right")


class LessonPanel(Container):
    """The panel that shows a lesson's current step, with its explanation and its tasks or question.

    Assign a `LessonText` to `text` to update it. The panel posts `QuestionAnswered` when the user answers with it.

    `lay_out_panel` decides where the text and the prompt go.
    """

    palette: var[Palette] = var(DEFAULT_PALETTE, init=False)
    text: var[LessonText | None] = var(None, init=False)
    has_heading = var(True, init=False)

    def __init__(self) -> None:
        super().__init__()
        self._arrangement: PanelLayout | None = None
        self._screen_size = Size()
        self._heading = LessonHeading()
        self._body = ParagraphList()
        self._prompt = ParagraphList()
        self._scroller = VerticalScroll(self._body, id="lesson-body", can_focus=False)
        self._text_box = VerticalGroup(self._heading, self._scroller, id="lesson-text")
        self.time_input = TimeInput(placeholder="For example, 5 s or 20 ms", id="time", compact=True)
        self._prompt_box = VerticalGroup(self._prompt, self.time_input, id="lesson-prompt")

    def compose(self) -> ComposeResult:
        yield self._text_box
        yield self._prompt_box

    def on_mount(self) -> None:
        # The panel gets no `Resize` event if only the screen's height changes.
        self.screen.screen_layout_refresh_signal.subscribe(self, self._follow_screen_size)
        self.watch_text()

    def _follow_screen_size(self, _screen: object) -> None:
        if self.app.size != self._screen_size:
            self._apply_layout()

    def watch_has_heading(self) -> None:
        self._apply_layout()

    def watch_palette(self, palette: Palette) -> None:
        self._body.palette = self._prompt.palette = palette

    def _apply_layout(self) -> None:
        """Size the panel and its parts for the current text, and notify the screen if `can_scroll` changes."""
        if self.text is None or not self.time_input.is_attached:
            return
        could_scroll = self.can_scroll
        self._screen_size = self.app.size
        layout = self._arrangement = lay_out_panel(self.text, self._screen_size, has_heading=self.has_heading)
        self.set_class(layout.is_side_by_side, "-side-by-side")
        self.styles.height = layout.height
        self._heading.styles.height = layout.heading_rows
        self._prompt_box.display = layout.prompt is not None
        for widget, box in (self._text_box, layout.body), (self._prompt_box, layout.prompt):
            if box is not None:
                widget.styles.width, widget.styles.padding, widget.styles.margin = box
        if self.can_scroll != could_scroll:
            self.post_message(LessonOverflowChanged())

    def watch_text(self) -> None:
        text = self._heading.text = self.text
        if text is None or not self.time_input.is_attached:
            return
        if text.body != self._body.paragraphs:
            self._show_body(text.body)
        self._prompt.paragraphs = text.prompt
        self._apply_layout()
        self.time_input.display = text.asks_for_time
        self.time_input.clear()
        self.screen.set_focus(self.time_input if text.asks_for_time else None)

    def _show_body(self, body: tuple[Paragraph, ...]) -> None:
        """Show new text, scrolled to the top. If the text contains hints, scroll to the latest hint at the bottom."""
        self._body.paragraphs = body
        has_hint = any(paragraph.kind == "hint" for paragraph in body)
        self._scroller.anchor(has_hint)
        if not has_hint:
            self._scroller.scroll_home(animate=False, immediate=True)

    @property
    def can_scroll(self) -> bool:
        """Whether the text is too long for the panel."""
        return self.text is not None and self._arrangement is not None and self._arrangement.can_scroll

    def scroll_text(self, pages: int) -> None:
        """Scroll the explanation down by `pages` screenfuls, or up if `pages` is negative."""
        rows = pages * max(1, self._scroller.size.height - 1)
        self._scroller.scroll_relative(y=rows, animate=False, immediate=True)

    @on(Input.Submitted)
    def submit_time(self, event: Input.Submitted) -> None:
        event.stop()
        try:
            self.post_message(QuestionAnswered(parse_typed_duration(event.value)))
        except ValueError as error:
            self.notify(format_sentence(str(error)), markup=False)
