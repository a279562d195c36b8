"""The layout of the lesson panel, which the screen applies and `totemviz lesson --check` tests.

The panel has a usual height for each screen, so that the picture doesn't move. Its *body* is the lesson's text, and its
*prompt* has the tasks or the question. If no arrangement of the two fits, the panel grows. Only then does it scroll.
"""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from textual.color import Color
from textual.content import Content
from textual.geometry import Size, Spacing
from textual.style import Style

from totemviz.tui.base_app import list_size_classes
from totemviz.tui.lesson.markup import CODE_STYLE, list_colored_spans, render_inline_markup
from totemviz.tui.lesson.text import LessonText, Paragraph
from totemviz.views.drawing.palette import Palette, create_palette
from totemviz.views.drawing.theme import DARK

DEFAULT_PALETTE = create_palette(DARK)
SHORT_STALL_HEIGHT = 24
"""If the stall screen has this many rows or fewer, the heading of a lesson step moves to the status line."""

_MIN_ROWS_OUTSIDE_PANEL = 11
_MIN_TEXT_HEIGHT = 2
_MIN_TEXT_WIDTH = 4
_MAX_TEXT_WIDTH = 100
_MAX_COLUMN_WIDTH = 80
_KEY_PROMPT_WIDTH = 34
_SCROLLBAR_WIDTH = 1
_MARK_STYLES = {"right": "$success", "done": "$success", "wrong": "bold $error", "later": "$frame-title"}
_TEXT_STYLES = {"done": "$frame-title", "later": "$frame-title", "question": "bold"}


def wrap_paragraph(paragraph: Paragraph, width: int, palette: Palette = DEFAULT_PALETTE) -> list[Content]:
    """Wrap a paragraph into styled lines of at most `width` cells, including the paragraph's mark."""
    mark_text = f"{paragraph.mark} " if paragraph.mark else ""
    mark = Content.styled(mark_text, _MARK_STYLES.get(paragraph.kind, CODE_STYLE))
    text = render_inline_markup(paragraph.text).stylize_before(_TEXT_STYLES.get(paragraph.kind, ""))
    for start, end, tone in list_colored_spans(text):
        text = text.stylize(Style(foreground=Color.from_rich_color(palette.color(tone))), start, end)
    lines = []
    for line in text.wrap(max(_MIN_TEXT_WIDTH, width - mark.cell_length)):
        lines.append(mark + line.rstrip())
        mark = Content(" " * mark.cell_length)
    return lines


class Box(NamedTuple):
    """The area of the body or the prompt, in cells. `width` includes the padding, but not the margin."""

    width: int
    padding: Spacing
    margin: Spacing = Spacing()

    def measure_height(self, paragraphs: Iterable[Paragraph], scrollbar_width: int = 0) -> int:
        """Return the number of rows that the box needs for some paragraphs, including its padding and its margin."""
        text_width = self.width - self.padding.width - scrollbar_width
        text_rows = sum(len(wrap_paragraph(paragraph, text_width)) for paragraph in paragraphs)
        return text_rows + self.padding.height + self.margin.height


class PanelLayout(NamedTuple):
    """The arrangement of the lesson panel for one text on one screen.

    Attributes:
        body: The box of the heading and the body.
        prompt: The box of the prompt, or None if the prompt is omitted.
        is_side_by_side: Whether the prompt is beside the body instead of below it.
        heading_rows: The height of the heading, including the empty row below it.
        height: The height of the panel.
        extra_rows: How many rows the text needs beyond the panel's usual height.
        can_scroll: Whether a part of the body is out of view.
    """

    body: Box
    prompt: Box | None
    is_side_by_side: bool
    heading_rows: int
    height: int = 0
    extra_rows: int = 0
    can_scroll: bool = False

    def measure_height(self, text: LessonText) -> int:
        """Return the number of rows that the panel needs to show all of a text in this arrangement."""
        body_rows = self.heading_rows + self.body.measure_height(text.body, _SCROLLBAR_WIDTH)
        prompt_rows = self.prompt.measure_height(text.prompt) + text.asks_for_time if self.prompt else 0
        return max(body_rows, prompt_rows) if self.is_side_by_side else body_rows + prompt_rows


def lay_out_panel(text: LessonText, screen: Size, *, has_heading: bool) -> PanelLayout:
    """Return the first arrangement that shows a text at the panel's usual height, or else the shortest one.

    Hints scroll instead of changing the layout, because the picture must hold still during a task.
    """
    size_classes = list_size_classes(screen)
    usual_height = _choose_usual_height(text, size_classes, has_heading=has_heading)
    body = tuple(paragraph for paragraph in text.body if text.is_prompt_optional or paragraph.kind != "hint")
    required = text._replace(body=body)
    candidates = _iter_arrangements(text, screen.width, size_classes, has_heading=has_heading)
    heights = {layout: max(usual_height, layout.measure_height(required)) for layout in candidates}
    layout = min(heights, key=heights.__getitem__)
    height_for_prompt = layout.measure_height(text._replace(body=())) + _MIN_TEXT_HEIGHT
    max_height = max(usual_height, height_for_prompt, screen.height - _MIN_ROWS_OUTSIDE_PANEL)
    height = min(heights[layout], max_height)
    return layout._replace(
        height=height, extra_rows=heights[layout] - usual_height, can_scroll=layout.measure_height(text) > height
    )


def _choose_usual_height(text: LessonText, size_classes: list[str], *, has_heading: bool) -> int:
    is_phone = "-phone" in size_classes
    is_tall = "-tall" in size_classes
    if text.picture == "challenge":
        return 14 if is_phone or is_tall else 10
    if not has_heading:
        return 6 if text.picture == "stall" else 7
    if is_phone and (is_tall or text.picture != "race"):
        return 11
    return 10 if is_tall else 8


def _iter_arrangements(
    text: LessonText, width: int, size_classes: list[str], *, has_heading: bool
) -> Iterator[PanelLayout]:
    """Yield the possible arrangements, from the most to the least preferred.

    The last ones have at least the room that they have at 80×24, so whatever fits there also fits on a larger screen.
    """
    is_phone = "-phone" in size_classes
    is_roomy = "-tall" in size_classes and not is_phone
    indent = 1 if is_phone else 3
    body = Box(min(width, _MAX_TEXT_WIDTH), Spacing(top=int(is_roomy), left=indent))
    heading_rows = int(has_heading)
    if "-wide" in size_classes:
        margin = Spacing(top=1, right=3, left=1) if is_roomy else Spacing()
        free_width = width - margin.width
        only_offers_keys = all(paragraph.command_id for paragraph in text.prompt)
        prompt_width = _KEY_PROMPT_WIDTH if only_offers_keys else min(free_width // 2, _MAX_COLUMN_WIDTH)
        body_width = min(free_width - prompt_width, _MAX_TEXT_WIDTH if only_offers_keys else _MAX_COLUMN_WIDTH)
        prompt = Box(prompt_width, Spacing.unpack((int(is_roomy), 2)), margin)
        yield PanelLayout(body._replace(width=body_width), prompt, True, heading_rows + is_roomy)
    yield PanelLayout(body, Box(body.width, Spacing(right=1, left=indent)), False, heading_rows)
    if text.is_prompt_optional:
        yield PanelLayout(body, None, False, heading_rows)
