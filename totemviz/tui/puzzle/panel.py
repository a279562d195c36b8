"""The widgets that show the text and the buttons of a level of the "Break the protocol" puzzles.

From top to bottom, the screen has captions about earlier moments, a headline, the Cluster view, and a panel. A mood is
a text color. The app gives the screen the class `-short` or `-tall`, depending on its height.
"""

from collections.abc import Iterator, Sequence

from textual import events
from textual.app import ComposeResult
from textual.containers import Container
from textual.content import Content
from textual.geometry import Size
from textual.reactive import reactive
from textual.style import Style
from textual.widget import Widget

from totemviz.tui.commands.table import format_key
from totemviz.tui.lesson.markup import CODE_STYLE, render_inline_markup
from totemviz.tui.puzzle.text import Button, Mood, PuzzleText

LABEL_WIDTH = 11
MIN_TEXT_WIDTH = 4
MAX_ROWS_ON_SHORT_SCREEN = 2
"""The number of rows to keep, counted from the end, when a hint is shown on a short screen."""

_MOOD_STYLES: dict[Mood, str] = {"plain": "", "dim": "$frame-title", "damage": "$error", "safe": "$success"}


class _PuzzleWidget(Widget):
    """A widget that draws a part of `text`, and is as tall as its lines. A click on a button presses its key."""

    DEFAULT_CSS = "_PuzzleWidget { height: auto; }"

    text: reactive[PuzzleText] = reactive(PuzzleText(""), layout=True)

    def draw_lines(self, width: int) -> Iterator[Content]:
        """Yield the lines, none of which is wider than `width` cells."""
        raise NotImplementedError

    def get_content_height(self, container: Size, viewport: Size, width: int) -> int:
        return len(list(self.draw_lines(width)))

    def render(self) -> Content:
        return Content("\n").join(self.draw_lines(self.size.width))

    def on_click(self, event: events.Click) -> None:
        if key := event.style.meta.get("key"):
            self.app.simulate_key(key)


def _wrap(text: Content, width: int) -> list[Content]:
    return [line.rstrip() for line in text.wrap(max(MIN_TEXT_WIDTH, width))] if text else []


class PuzzleCaptions(_PuzzleWidget):
    """The latest captions, above the headline. The style sheet sets the height, so that the picture holds still."""

    def draw_lines(self, width: int) -> Iterator[Content]:
        captions = self.text.past_moments
        # The caption of the decisive moment stays, however many others follow it.
        newest_first = range(len(captions) - 1, -1, -1)
        decisive = [index for index in newest_first if captions[index].mood != "dim"]
        ordinary = [index for index in newest_first if captions[index].mood == "dim"]
        free_rows = self.size.height
        shown: dict[int, list[Content]] = {}
        for index in decisive + ordinary:
            caption = captions[index]
            lines = _wrap(Content.styled(caption.text, _MOOD_STYLES[caption.mood]), width)
            if len(lines) > free_rows:
                break
            shown[index] = lines
            free_rows -= len(lines)
        yield from [Content()] * free_rows
        for index in sorted(shown):
            yield from shown[index]


class PuzzleHeadline(_PuzzleWidget):
    """The two sentences above the Cluster view."""

    def draw_lines(self, width: int) -> Iterator[Content]:
        yield from _wrap(Content.styled(self.text.headline, f"bold {_MOOD_STYLES[self.text.mood]}"), width)
        yield from _wrap(Content.styled(self.text.detail, _MOOD_STYLES["dim"]), width)


class PuzzleRows(_PuzzleWidget):
    """The labeled paragraphs, such as the goal and the moves."""

    def draw_lines(self, width: int) -> Iterator[Content]:
        rows = self.text.rows
        if self.text.has_hint and self.screen.has_class("-short"):
            rows = rows[-MAX_ROWS_ON_SHORT_SCREEN:]
        for label, text, mood in rows:
            margin = Content.styled(label.ljust(LABEL_WIDTH), _MOOD_STYLES["dim"])
            for line in _wrap(render_inline_markup(text).stylize_before(_MOOD_STYLES[mood]), width - LABEL_WIDTH):
                yield margin + line
                margin = Content(" " * LABEL_WIDTH)


class PuzzlePrompt(_PuzzleWidget):
    """The prompt and its buttons. On a short screen, only the buttons are shown during a turn."""

    def draw_lines(self, width: int) -> Iterator[Content]:
        text = self.text
        is_tall = self.screen.has_class("-tall")
        is_turn = bool(text.targets)
        if text.prompt and (is_tall or not is_turn):
            yield from _wrap(render_inline_markup(text.prompt), width)
            if is_tall:
                yield Content()
        yield from _draw_buttons(text.targets, width)
        has_buttons_above = bool(text.targets)
        for line in _draw_buttons(text.actions, width):
            if is_tall and has_buttons_above:
                yield Content()
            yield line
            has_buttons_above = True


def _draw_buttons(buttons: Sequence[Button], width: int) -> Iterator[Content]:
    line = Content()
    for key, caption, is_selected in buttons:
        if is_selected:
            button = Content.styled(f"▸{format_key(key)} {caption} ", "bold reverse")
        else:
            label = Content.assemble(" ", (format_key(key), CODE_STYLE), f" {caption} ")
            button = label.stylize_before("on $secondary 20%")
        if line and line.cell_length + button.cell_length > width:
            yield line.truncate(width)
            line = Content()
        line += button.stylize(Style.from_meta({"key": key})) + "  "
    if line:
        yield line.truncate(width)


class PuzzlePanel(Container):
    """The panel below the Cluster view. Call `show` to update it."""

    def __init__(self) -> None:
        super().__init__()
        self._parts = PuzzleRows(), PuzzlePrompt()

    def compose(self) -> ComposeResult:
        yield from self._parts

    def show(self, text: PuzzleText) -> None:
        """Display the rows, the prompt, and the buttons of `text`."""
        for part in self._parts:
            part.text = text
