"""The space-time diagram as a figure for a paper or a slide: the same rows, their lines slanted as in textbooks.

It needs no style sheet, no marker and no font that is not everywhere, so any program can take it in.
"""

from __future__ import annotations

from html import escape
from math import hypot
from typing import Any

from totemviz.debugger.breakpoints import stretch
from totemviz.errors import UserError
from totemviz.narration.formatting import span
from totemviz.sanitize import shown
from totemviz.trace.timeline import Timeline
from totemviz.tui.render import glyphs
from totemviz.tui.render.spans import DIM, GOOD, TROUBLE, YOU, clock
from totemviz.tui.tabs.spacetime_model import GAP_NS, TOKENS, Flight, Lifelines, Row, Rows, folded, has_arrived, told

ROWS_MAX = 400
LEFT, TOP, LINE, HOP, PAUSE, LETTER = 92, 44, 15, 20, 12, 6.3
"""In pixels: the first node, the first row, from row to row at least, a way of the token, a silence, a letter."""

BLACK, GREY, AMBER, RED, BLUE, GREEN = "#1a1a1a", "#767676", "#b25e00", "#b3261e", "#0a5fa6", "#2f6b22"
COLOURS = {DIM: GREY, TROUBLE: RED, YOU: BLUE, GOOD: GREEN}
TOKEN_PEN = AMBER, 2.4, "none"
PENS = {"mcast": (BLACK, 1.2, "none"), "memb_join": (RED, 1.2, "4 3"), "memb_commit_token": (AMBER, 2.4, "7 3")}
SIGNS = str.maketrans({"▲": "", "✖": "", "⏳": "", "✎": "writes", "✓": "ok"})
"""In words, for a printer's fonts have none of them."""
KEY = {
    "orf_token": "token",
    "mcast": "message",
    "memb_join": "who is there?",
    "memb_commit_token": "commit token",
}
KEY_STEP, KEY_WIDTH = 130, 640
BANDS = {"GATHER": "#f8dedb", "COMMIT": "#dbe8f5", "RECOVERY": "#dbe8f5"}


class Figure:
    """What happened from one moment until another, each a time or a condition; empty: from the begin, to the end.

    ``latest``: of more rows than these only the last ones.
    Raises UserError if that never comes, and if there is nothing between, or too much for a picture.
    """

    def __init__(self, timeline: Timeline, begin: str = "", until: str = "", latest: int = 0) -> None:
        cursor, within = stretch(timeline, begin, until)
        self.end = within.stop
        self.nodes = [node for _, node in sorted(cursor.view.nodes.items())]
        self.names = {node.info.nodeid: glyphs.letter(node) for node in self.nodes}
        made = Rows(self.names, within.start)
        made.take(timeline[within.start : self.end])
        self.rows = [*folded(made.rows)][-latest:]
        if not 0 < len(self.rows) <= ROWS_MAX:
            found = f"{len(self.rows)} rows, and {ROWS_MAX} fit in a figure" if self.rows else "nothing"
            raise UserError(f"--diagram: {found} there; choose another stretch with --from and --until")
        self.step = max(24, min(130, 560 // len(self.names)))
        self.columns = {nodeid: LEFT + column * self.step for column, nodeid in enumerate(self.names)}
        self.lives = Lifelines()
        self.lives.sync(timeline, self.end)

    def svg(self) -> str:
        """The whole document."""
        right = max(self.columns.values()) + 24
        under: list[str] = []
        over = [_text(x, 20, _bold(self.names[nodeid]), "middle") for nodeid, x in self.columns.items()]
        top, bottom, before_ns, letters = TOP, TOP, -GAP_NS, 0
        for row, end in zip(self.rows, [*(row.first.id for row in self.rows[1:]), self.end], strict=True):
            passed_ns, begin = row.first.time_ns - before_ns, bottom
            top = top + LINE if not passed_ns else bottom if passed_ns < GAP_NS else bottom + PAUSE
            time = clock(row.first.time_ns) if before_ns < 0 else f"+{span(passed_ns)}" if passed_ns else ""
            words, length = self._words(row)
            over += [_text(LEFT - 24, top + 4, time, "end", GREY), _text(right, top + 4, words)]
            bottom = max(bottom, top + LINE, self._draw(over, row, top))
            under += [self._life(nodeid, end - 1, begin, bottom) for nodeid in self.columns]
            before_ns, letters = row.first.time_ns, max(letters, length)
        over.append(_key(LEFT, bottom + 30))
        width, height = max(KEY_WIDTH, round(right + letters * LETTER) + 16), bottom + 46
        return (
            f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}" '
            f'font-family="Helvetica,Arial,sans-serif" font-size="12"><path d="M0 0h{width}v{height}H0z" fill="#fff"/>'
            f"{''.join(under + over)}</svg>\n"
        )

    def _life(self, nodeid: int, event_id: int, top: int, bottom: int) -> str:
        life, way = self.lives.at(nodeid, event_id), f'<path d="M{self.columns[nodeid]} {top}V{bottom}" stroke='
        band = f'{way}"{BANDS[life.state]}" stroke-width="16"/>' if life.state in BANDS else ""
        return band + (f'{way}"{RED if life.blocked else "#9a9a9a"}"/>' if life.state != "DOWN" else "")

    def _draw(self, drawn: list[str], row: Row, top: int) -> int:
        """What is sent in a row; returns how far down it comes. A token goes on where it has arrived."""
        ys = dict.fromkeys(self.columns, top)
        is_token = row.kind in TOKENS
        for flight in sorted(row.flights, key=lambda flight: is_token and self.columns[flight.sent.node]):
            body: Any = flight.sent.body
            y = ys[flight.sent.node]
            others = (node for node in self.columns if node != flight.sent.node)
            targets = [body.target] if body.target else [n for n in others if self.lives.has_part(n, flight, row.kind)]
            drawn += [self._line(row.kind, flight, target, y) for target in targets]
            if is_token:
                ys[body.target] = y + HOP
        return max(ys.values()) if is_token else top + HOP if row.flights else top

    def _line(self, kind: str, flight: Flight, target: int, y: int) -> str:
        colour, width, dashes = PENS.get(kind, TOKEN_PEN)
        x, end = self.columns[flight.sent.node], flight.ends.get(target)
        way, length = self.columns.get(target, x) - x, 0.0
        is_whole = has_arrived(end)
        share = 1 if is_whole or not way else 1 - 0.35 * self.step / abs(way)
        to_x, to_y = x + way * share, y + HOP * share
        pen = f'stroke="{colour}" stroke-width="{width}" stroke-dasharray="{dashes}"'
        line = f'<path d="M{x} {y}L{to_x:.1f} {to_y:.1f}" {pen}/>'
        if is_whole:
            length = hypot(way, HOP) / 8
            dx, dy = way / length, HOP / length
            tip = f"l{-dx - dy / 2.5:.1f} {dx / 2.5 - dy:.1f}l{dy / 1.25:.1f} {-dx / 1.25:.1f}z"
            return f'{line}<path d="M{to_x:g} {to_y:g}{tip}" fill="{colour}"/>'
        cross = f'<path d="M{to_x - 4:.1f} {to_y - 4:.1f}l8 8m0-8l-8 8" stroke="{RED}" stroke-width="2"/>'
        return line + (cross if end is not None else "")

    def _words(self, row: Row) -> tuple[str, int]:
        """What is said beside a row, and how many letters that are."""
        drawn, length = "", 0
        for who, words, role, _ in told(row, self.names, self.end):
            text = " ".join(glyphs.with_letters(words, self.nodes).translate(SIGNS).split())
            drawn += f'{_bold(who)} <tspan fill="{COLOURS.get(role, BLACK)}">{escape(shown(text))}</tspan>&#160;&#160; '
            length += len(who) + len(text) + 4
        return drawn, length


def _key(x: int, y: int) -> str:
    """What the lines mean."""
    drawn = ""
    for number, (kind, words) in enumerate(KEY.items()):
        colour, width, dashes = PENS.get(kind, TOKEN_PEN)
        at = x + number * KEY_STEP
        drawn += f'<path d="M{at} {y - 4}h26" stroke="{colour}" stroke-width="{width}" stroke-dasharray="{dashes}"/>'
        drawn += _text(at + 34, y, words, colour=GREY)
    return drawn


def _bold(text: str) -> str:
    return f'<tspan font-weight="bold">{escape(shown(text))}</tspan>' if text else ""


def _text(x: int, y: int, text: str, anchor: str = "start", colour: str = BLACK) -> str:
    return f'<text x="{x}" y="{y}" text-anchor="{anchor}" fill="{colour}">{text}</text>' if text else ""
