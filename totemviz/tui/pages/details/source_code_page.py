"""The source code of the current step, as a page of the Details view and as a panel beside the ring."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterator
from functools import lru_cache

from totemviz.events.events import Event
from totemviz.model.steps.step import StepKind
from totemviz.protocols.totem.token import handle_token
from totemviz.tui.pages.details.source_search import SourceFunction, find_sources, find_upstream_reference, locate
from totemviz.tui.widgets.scrolling_page import SCROLLBAR_WIDTH, ScrollingPage
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.palette import CURSOR_BACKGROUND, Tone
from totemviz.views.drawing.text import Line, clip_line, measure_line

HEADING_HEIGHT = 3
GUTTER_WIDTH = 6
MIN_CODE_WIDTH = 20
MAX_FUNCTIONS = 4
MARKER = "▸", Tone.TOKEN
"""The span in front of a line that produced the event."""

SYNTAX_TONES = {
    "Comment": Tone.DIM,
    "Literal.String": Tone.SUCCESS,
    "Keyword": Tone.DATA,
    "Operator.Word": Tone.DATA,
    "Name.Function": Tone.HEAD,
    "Name.Class": Tone.HEAD,
}
"""The tone of each Pygments token type."""


@lru_cache(maxsize=64)
def highlight_syntax(function: SourceFunction) -> tuple[Line, ...]:
    """Return the source lines of a function as syntax-highlighted spans."""
    from pygments.lexers.python import PythonLexer  # noqa: PLC0415 - slow to import
    from pygments.token import string_to_tokentype  # noqa: PLC0415

    tones = {string_to_tokentype(name): tone for name, tone in SYNTAX_TONES.items()}
    source = textwrap.dedent("\n".join(function.read_lines()))
    lines: list[Line] = [[]]
    for token, text in PythonLexer(stripnl=False, ensurenl=False).get_tokens(source):
        tone = next((tone for kind, tone in tones.items() if token in kind), Tone.TEXT)
        for index, part in enumerate(text.split("\n")):
            if index:
                lines.append([])
            if part:
                lines[-1].append((part, tone))
    return tuple(lines)


class SourceCodePage(ScrollingPage):
    """Shows the function that caused the current step. The function name stays at the top while the code scrolls.

    Assign to `render_context` to draw the page.
    """

    help_text = "The function in totemviz that caused the current step, and its counterpart in corosync or pmxcfs."

    def draw(self, context: RenderContext, width: int, height: int) -> Canvas:
        canvas = Canvas(width, height)
        end = width - SCROLLBAR_WIDTH
        event = _choose_event(context)
        # The stages change too quickly for the user to read the code.
        if context.is_time_lapse and context.step is None:
            functions = locate(handle_token)
        else:
            functions = find_sources(context.timeline, event)[:MAX_FUNCTIONS] if event else ()
        rows = [(function, line) for function in functions for line in _list_rows(function, end)]
        code_height = max(1, height - HEADING_HEIGHT)
        marked = next((index for index, (_, line) in enumerate(rows) if MARKER in line), 0)
        top = marked - code_height // 2 if marked >= code_height else 0
        window = self.place_window(len(rows), code_height, functions, top)
        if event is None or not rows:
            canvas.put(1, 0, "There is no source code for this moment.", Tone.DIM)
            return canvas

        function, _ = rows[window.start]
        title: Line = [(function.name, Tone.TOKEN), (f"  {function.path}", Tone.DIM)]
        note = _describe_origin(event, function, len(functions), is_recording=context.is_recording)
        canvas.put_line(1, 0, clip_line(title, end - 1), end)
        canvas.put_line(1, 1, clip_line([(note, Tone.DIM)], end - 1), end)
        canvas.shade(0, 0, width, HEADING_HEIGHT - 1, Tone.BLOCK)
        for y, index in enumerate(window, HEADING_HEIGHT):
            _, line = rows[index]
            canvas.put_line(0, y, line, end)
            if MARKER in line:
                canvas.shade(0, y, width, 1, CURSOR_BACKGROUND)
        return canvas


def _choose_event(context: RenderContext) -> Event | None:
    """Return the current step's event, or the event at the cursor if there is no current step."""
    step = context.step
    if step is None:
        return context.state.last_event
    event_id = step.moment.event_id
    if step.spans:
        span = step.spans[0]
        event_id = span.end_id if step.kind is StepKind.ENDS and span.end_id else span.id
    event: Event = context.timeline[event_id]
    return event


def _describe_origin(event: Event, function: SourceFunction, function_count: int, *, is_recording: bool) -> str:
    notes = []
    if function_count > 1:
        notes.append(f"One of these {function_count} functions caused the step.")
    if is_recording:
        notes.append("This is totemviz's equivalent of the real code.")
    if reference := find_upstream_reference(event, function):
        notes.append(f"Upstream: {reference}")
    return " ".join(notes)


@lru_cache(maxsize=64)
def _list_rows(function: SourceFunction, width: int) -> list[Line]:
    """Return the numbered lines of a function, wrapped to `width` cells and followed by an empty line."""
    rows: list[Line] = []
    for number, source in enumerate(highlight_syntax(function), start=function.first):
        first, *others = _wrap(source, max(MIN_CODE_WIDTH, width - GUTTER_WIDTH))
        marker = MARKER if number in function.marked else (" ", Tone.TEXT)
        rows.append([marker, (f"{number:>4} ", Tone.FAINT), *first])
        rows += ([(" " * GUTTER_WIDTH, Tone.TEXT), *row] for row in others)
    return [*rows, []]


def _wrap(line: Line, width: int) -> Iterator[Line]:
    """Wrap a line of code at word boundaries, with a hanging indent."""
    code = "".join(text for text, _ in line)
    indent = " " * min(len(code) - len(code.lstrip()) + 4, width // 2)
    row: Line = []
    for text, tone in line:
        for word in re.findall(r"\S+|\s+", text):
            if word.strip() and measure_line(row) + len(word) > width:
                yield row
                row = [(indent, tone)]
            row.append((word, tone))
    yield row
