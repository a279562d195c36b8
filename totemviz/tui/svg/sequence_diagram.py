"""Export of the sequence diagram as an SVG figure for papers and slides.

The figure has the same rows as the Sequence view, but with slanted arrows, as in a textbook's space-time diagram. It
uses no style sheets, markers, or unusual fonts, so any application can import it.
"""

from __future__ import annotations

from html import escape
from math import hypot

from totemviz.debugger.breakpoints import select_event_range
from totemviz.errors import UserError
from totemviz.narration.formatting import format_duration, format_virtual_time
from totemviz.sanitize import escape_controls
from totemviz.trace.timeline import Timeline
from totemviz.tui.drawing import node_glyphs
from totemviz.tui.drawing.palette import Tone
from totemviz.tui.views.sequence.folding import Detail, fold_rows
from totemviz.tui.views.sequence.rows import Row, RowBuilder, RowKind, has_arrived

MAX_ROWS = 400
LEFT_MARGIN_PX, TOP_MARGIN_PX, ROW_HEIGHT_PX, CHAR_WIDTH_PX = 92, 44, 20, 6.3

BLACK, GRAY, RED, VIOLET = "#1a1a1a", "#767676", "#b3261e", "#6a3fb5"
TONE_COLORS = {
    Tone.DIM: GRAY,
    Tone.FAINT: GRAY,
    Tone.TOKEN: "#b25e00",
    Tone.DATA: "#0a5fa6",
    Tone.PROBLEM: RED,
    Tone.SUCCESS: "#2f6b22",
    Tone.MEMBERSHIP: VIOLET,
}
STROKES = {
    RowKind.TOKEN: ("token", TONE_COLORS[Tone.TOKEN], 2.4, "none"),
    RowKind.MESSAGE: ("message", TONE_COLORS[Tone.DATA], 1.2, "none"),
    RowKind.JOIN: ("join message", VIOLET, 1.2, "4 3"),
    RowKind.COMMIT_TOKEN: ("commit token", VIOLET, 2.4, "7 3"),
}
"""The name in the legend, the color, the width, and the dashes of each kind of arrow."""

GLYPH_REPLACEMENTS = str.maketrans(dict.fromkeys("▲✕✓", ""))
"""Removes the glyphs that common printer fonts lack."""
LEGEND_SPACING_PX, LEGEND_WIDTH_PX = 130, 640
FORMING_STATES = ("GATHER", "COMMIT", "RECOVERY")


class SequenceDiagramFigure:
    """A sequence diagram of the packets in part of a timeline. Call `render_svg` to get the image.

    Args:
        timeline: The events to draw.
        begin: Where to start, as a time since the start of the run (`4.7s`), a time of day (`00:51:38`), or a
            breakpoint condition (`node(2).state == GATHER`). "" means the first event.
        until: Where to end, in the same format. "" means the last event.
        last_rows: If not 0, draw only this many rows from the end.

    Raises:
        UserError: A condition is invalid or never becomes true, or the range has no rows or more than `MAX_ROWS`.
    """

    def __init__(self, timeline: Timeline, begin: str = "", until: str = "", last_rows: int = 0) -> None:
        cursor, event_ids = select_event_range(timeline, begin, until)
        self.nodes = [node for _, node in sorted(cursor.state.nodes.items())]
        self.names = {node.info.nodeid: node_glyphs.get_node_letter(node) for node in self.nodes}
        builder = RowBuilder(cursor.fork(timeline, event_ids.start - 1).state)
        builder.add_events(timeline.iter_range(event_ids.start, event_ids.stop))
        self.rows = fold_rows(builder.rows, Detail.ESSENTIAL)[-last_rows:]
        if not 0 < len(self.rows) <= MAX_ROWS:
            description = f"{len(self.rows)} rows, but only {MAX_ROWS} fit" if self.rows else "no events"
            raise UserError(f"The diagram would have {description}. Choose another range with --from and --until.")
        self.column_spacing = max(24, min(130, 560 // len(self.names)))
        self.columns = {
            nodeid: LEFT_MARGIN_PX + column * self.column_spacing for column, nodeid in enumerate(self.names)
        }

    def render_svg(self) -> str:
        """Return the complete SVG document."""
        right = max(self.columns.values()) + 24
        background: list[str] = []
        foreground = [
            _render_text(x, 20, _render_bold(self.names[nodeid]), "middle") for nodeid, x in self.columns.items()
        ]
        previous_ns, max_length, y = -1, 0, TOP_MARGIN_PX
        for row in self.rows:
            elapsed_ns = row.event.time_ns - previous_ns
            if row.kind is not RowKind.FOLD and elapsed_ns:
                time = f"+{format_duration(elapsed_ns)}" if previous_ns >= 0 else format_virtual_time(row.event.time_ns)
                foreground.append(_render_text(LEFT_MARGIN_PX - 24, y + 4, time, "end", GRAY))
                previous_ns = row.event.time_ns
            text = self._describe(row)
            foreground.append(_render_text(right, y + 4, _escape(text), color=TONE_COLORS.get(row.tone, BLACK)))
            if row.kind in STROKES and row.event.node in self.columns:
                foreground += [self._render_arrow(row, target, y) for target in row.targets]
            background += [self._render_lifeline(row, nodeid, y) for nodeid in self.columns]
            max_length, y = max(max_length, len(text)), y + ROW_HEIGHT_PX
        foreground.append(_render_legend(LEFT_MARGIN_PX, y + 30))
        width, height = max(LEGEND_WIDTH_PX, round(right + max_length * CHAR_WIDTH_PX) + 16), y + 46
        return (
            f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}" '
            f'font-family="Helvetica,Arial,sans-serif" font-size="12"><path d="M0 0h{width}v{height}H0z" fill="#fff"/>'
            f"{''.join(background + foreground)}</svg>\n"
        )

    def _describe(self, row: Row) -> str:
        """Return the text beside a row."""
        nodeids = row.outcomes if row.kind is RowKind.EVENT else ()
        names = ", ".join(self.names[nodeid] for nodeid in sorted(nodeids) if nodeid in self.names)
        labels = ", ".join(" ".join(text.translate(GLYPH_REPLACEMENTS).split()) for text, _ in row.labels)
        return (f"{names}: " if names else "") + labels + (f". {row.note[0]}" if row.note else "")

    def _render_lifeline(self, row: Row, nodeid: int, y: int) -> str:
        lifeline = row.lifelines.get(nodeid)
        if lifeline is None or lifeline.state == "DOWN":
            return ""
        path = f'<path d="M{self.columns[nodeid]} {y}v{ROW_HEIGHT_PX}" stroke='
        band = "#f8dedb" if lifeline.lacks_message else "#e7def7" if lifeline.state in FORMING_STATES else ""
        line = f'{path}"{RED if lifeline.is_blocked and lifeline.is_stalled else "#9a9a9a"}"/>'
        return f'{path}"{band}" stroke-width="16"/>{line}' if band else line

    def _render_arrow(self, row: Row, target: int, y: int) -> str:
        _, color, width, dashes = STROKES[row.kind]
        x, outcome = self.columns[row.event.node], row.outcomes.get(target)
        distance = self.columns.get(target, x) - x
        fraction = 1 if has_arrived(outcome) or not distance else 1 - 0.35 * self.column_spacing / abs(distance)
        to_x, to_y = x + distance * fraction, y + ROW_HEIGHT_PX * fraction
        stroke = f'stroke="{color}" stroke-width="{width}" stroke-dasharray="{dashes}"'
        line = f'<path d="M{x} {y}L{to_x:.1f} {to_y:.1f}" {stroke}/>'
        if has_arrived(outcome):
            length = hypot(distance, ROW_HEIGHT_PX) / 8
            dx, dy = distance / length, ROW_HEIGHT_PX / length
            tip = f"l{-dx - dy / 2.5:.1f} {dx / 2.5 - dy:.1f}l{dy / 1.25:.1f} {-dx / 1.25:.1f}z"
            return f'{line}<path d="M{to_x:g} {to_y:g}{tip}" fill="{color}"/>'
        cross = f'<path d="M{to_x - 4:.1f} {to_y - 4:.1f}l8 8m0-8l-8 8" stroke="{RED}" stroke-width="2"/>'
        return line + (cross if outcome is not None else "")


def _render_legend(x: int, y: int) -> str:
    """Return the SVG markup for the legend of line styles."""
    markup = ""
    for number, (text, color, width, dashes) in enumerate(STROKES.values()):
        left = x + number * LEGEND_SPACING_PX
        markup += f'<path d="M{left} {y - 4}h26" stroke="{color}" stroke-width="{width}" stroke-dasharray="{dashes}"/>'
        markup += _render_text(left + 34, y, text, color=GRAY)
    return markup


def _escape(text: str) -> str:
    return escape(escape_controls(text))


def _render_bold(text: str) -> str:
    return f'<tspan font-weight="bold">{_escape(text)}</tspan>' if text else ""


def _render_text(x: int, y: int, text: str, anchor: str = "start", color: str = BLACK) -> str:
    return f'<text x="{x}" y="{y}" text-anchor="{anchor}" fill="{color}">{text}</text>' if text else ""
