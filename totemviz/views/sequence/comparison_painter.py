"""Draws two runs side by side, above the fields that differ in the selected packet."""

from math import inf

from msgspec.structs import replace
from rich.cells import cell_len

from totemviz.formatting import format_duration
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import CURSOR_BACKGROUND, Tone
from totemviz.views.drawing.text import choose_fitting_wording, choose_label, truncate, wrap_text
from totemviz.views.sequence.alignment import Item, Pair
from totemviz.views.sequence.comparison import Fold, PacketComparison, contrast_field
from totemviz.views.sequence.painter import MIN_SPACING, SequencePainter
from totemviz.views.sequence.rows import Emphasis, Row, RowKind, RowLabel

_HEADING_HEIGHT = 2
_NUMBER_WIDTH = 3
_TIME_WIDTH = 9
_MARGINS_WIDTH = 6
_MIN_FIELD_ROWS = 3
_MIN_WIDTH_FOR_TIMES = 70
_MIN_ROOM_FOR_DEFINITION = 15
_MAX_DEFINITION_ROWS = 3


def draw_comparison(comparison: PacketComparison, context: RenderContext, width: int, height: int) -> Canvas:
    """Return the picture of a comparison."""
    canvas = Canvas(width, height)
    room = height - _HEADING_HEIGHT
    selected = comparison.selected
    # The new fields come first, because the headline is about one of them.
    names = list(dict.fromkeys([*selected.new_fields, *selected.changed_fields])) if selected else []
    names = names[: max(_MIN_FIELD_ROWS, room - len(comparison.lines))]
    definition = _wrap_definition(selected, width) if selected and room >= _MIN_ROOM_FOR_DEFINITION else []
    table_height = len(names) + len(definition)
    lines = comparison.choose_lines(max(1, room - table_height))
    middle = (width - _NUMBER_WIDTH) // 2
    # Both runs have a column of times, or neither does, because a single column would seem to apply to both.
    nodes_fit = middle - _TIME_WIDTH - _MARGINS_WIDTH >= MIN_SPACING * (len(context.nodes) - 1)
    time_width = _TIME_WIDTH if width >= _MIN_WIDTH_FOR_TIMES and nodes_fit else 0
    for side, (x, end) in enumerate(((0, middle), (width - middle, width))):
        canvas.fill(Region(x, 0, end - x, 1), Tone.BLOCK)
        word = ("this", "other")[side]
        caption = choose_label([f"{word} run  "], end - x - 1 - cell_len(comparison.names[side])) or f"{word}: "
        canvas.put_line(x + 1, 0, [(caption, Tone.DIM), (comparison.names[side], Tone.HEAD)], end)
        canvas.paste(_draw_run(comparison, context, lines, side, end - x, time_width), x, 1)
    for y, line in enumerate(lines, _HEADING_HEIGHT):
        if isinstance(line, Fold) and line.wordings:
            text = choose_fitting_wording(width, *(f" ┈┈ {wording} ┈┈ " for wording in line.wordings))
            canvas.put_centered(width // 2, y, text, Tone.FAINT)
        elif isinstance(line, Pair) and line.is_stop:
            colors = (Tone.INK, Tone.HEAD) if line is comparison.selected else (Tone.TEXT, Tone.BLOCK)
            canvas.put(middle, y, str(comparison.stops.index(line) + 1).center(_NUMBER_WIDTH), *colors, bold=True)
    if selected and names:
        _draw_fields(canvas, selected, names, definition, min(_HEADING_HEIGHT + len(lines) + 1, height - table_height))
    return canvas


def _draw_run(
    comparison: PacketComparison,
    context: RenderContext,
    lines: list[Pair | Fold],
    side: int,
    width: int,
    time_width: int,
) -> Canvas:
    """Return the diagram of this run (`side` is 0) or of the other run (1)."""
    canvas = Canvas(width, 1 + len(lines))
    spacing = max(MIN_SPACING, (width - time_width - _MARGINS_WIDTH) // max(1, len(context.nodes) - 1))
    painter = SequencePainter(canvas, context, time_width=time_width, spacing=spacing, position=inf)
    painter.draw_heading()
    for y, line in enumerate(lines, 1):
        pair = line.last if isinstance(line, Fold) else line
        if line is comparison.selected:
            canvas.shade(0, y, width, 1, CURSOR_BACKGROUND)
        earlier_pairs = reversed(comparison.pairs[: comparison.pairs.index(pair) + 1])
        if latest := next(filter(None, (earlier[side] for earlier in earlier_pairs)), None):
            painter.draw_lifelines(latest.row, y)
        if line is pair and (item := pair[side]):
            painter.draw_row(_relabel(item, pair, spacing, painter.measure_label_room(item.row)), y)
            elapsed_ns = item.row.event.time_ns - comparison.start_ns
            if time_width and elapsed_ns > 0:
                canvas.put_right(time_width - 1, y, f"+{format_duration(elapsed_ns)}", Tone.DIM)
    canvas.hotspots.clear()  # They refer to the events of runs that aren't the session's.
    return canvas


def _relabel(item: Item, pair: Pair, spacing: int, room: int) -> Row:
    """Return a row without its note, and with a label for `room` cells that stands out if it shows a difference."""
    row = item.row
    if row.kind is RowKind.EVENT:
        return row
    if names := pair.new_fields or pair.changed_fields:
        value = item.fields[names[0]]
        text = value if names[0] == "payload" else f"{truncate(names[0], room - cell_len(value) - 1)} {value}".strip()
    elif row.kind is RowKind.MESSAGE:
        # A label that reaches past the first arrowhead would seem to belong to another copy.
        has_room = cell_len(f"● {row.text}  ✕ ") < spacing
        text = choose_label([f"old {row.seq}"], room) if row.is_recovered else (row.text if has_room else "")
        text = text or str(row.seq)
    else:
        text = {RowKind.TOKEN: "token", RowKind.JOIN: "join", RowKind.COMMIT_TOKEN: "commit"}[row.kind]
    return replace(row, labels=(RowLabel(text, Emphasis.SUBJECT if pair.is_stop else Emphasis.NONE),), note=None)


def _wrap_definition(pair: Pair, width: int) -> list[str]:
    """Return the lines that define the field in the headline, if there is one."""
    if not pair.new_fields:
        return []
    definition = pair.first.documentation[pair.new_fields[0]].definition
    return wrap_text(f"{pair.new_fields[0]}: {definition}", width - 2, _MAX_DEFINITION_ROWS) if definition else []


def _draw_fields(canvas: Canvas, pair: Pair, names: list[str], definition: list[str], top: int) -> None:
    """Draw the name, both values, and the meaning of each of the fields `names` from row `top`, and `definition`."""
    canvas.fill(Region(0, top, canvas.width, len(names) + len(definition)), Tone.BOX)
    for y, line in enumerate(definition, top + len(names)):
        canvas.put(1, y, line, Tone.DIM)
    columns = (
        (names, Tone.TEXT),
        ([contrast_field(pair, name) for name in names], Tone.HEAD),
        ([pair.first.documentation[name].meaning for name in names], Tone.DIM),
    )
    x = 1
    for texts, tone in columns:
        x = max(canvas.put_line(x, y, [(text, tone)]) for y, text in enumerate(texts, top)) + 2
