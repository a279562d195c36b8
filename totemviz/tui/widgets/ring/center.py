"""The middle of the ring: what concerns several nodes. The token moves on the edge; when nothing happens, it is empty.

One thing at a time stands there, the worst first.
"""

from __future__ import annotations

import math

from rich.cells import cell_len

from totemviz.narration.formatting import format_node
from totemviz.narration.guest_status import classify_guest, explain_guest_wait
from totemviz.state.multicasts import MulticastProgress
from totemviz.state.node import GuestSnapshot
from totemviz.tui.render.braille_canvas import Point, cell_of
from totemviz.tui.render.context import RenderContext
from totemviz.tui.render.spans import ALARM, DIM, DONE_GLYPH, ERROR, FAINT, HEADING, SUCCESS, Line, Span, wrap_text
from totemviz.tui.widgets.ring import multicast
from totemviz.tui.widgets.ring.geometry import Circle, towards
from totemviz.tui.widgets.ring.guests import GUEST_SIGNS


def _between(start: Point, end: Point, share: float) -> Point:
    return start[0] + (end[0] - start[0]) * share, start[1] + (end[1] - start[1]) * share


class Card:
    """Words in the middle of a node's circle, and ways between them and the nodes."""

    def __init__(self, circle: Circle, lines: Line, around: int) -> None:
        self.circle, self.canvas = circle, circle.canvas
        home = circle.home[around]
        room = int(home.rx) - 4 if circle.divided else circle.canvas.width  # between the nodes of a part of the cluster
        self.lines = [(text, role) for text, role in lines if text and cell_len(text) <= room]
        self.lines = self.lines or [("✎", lines[0][1])]
        self.middle: Point = home.cx, home.cy - 2 * (len(self.lines) - 1)  # it grows upwards: there the ways are long
        self.half_width = max(cell_len(text) for text, _ in self.lines) + 3
        self.half_height = 2.0 * len(self.lines) + 1.5
        self._signs: list[tuple[Point, Span]] = []

    def _way(self, nodeid: int) -> tuple[Point, Point]:
        """From the card's edge to a place just before the node."""
        (x, y), (cx, cy) = self.circle.at(nodeid), self.middle
        far = 0.86
        while far > 0.5:  # what stands at its end must not stand on the node
            column, row = cell_of(_between(self.middle, (x, y), far))
            if row != int(y) // 4 or abs(column - int(x) // 2) >= 2:
                break
            far -= 0.03
        sides = ((self.half_width, abs(x - cx)), (self.half_height, abs(y - cy)))
        near = min([far, *(half / distance for half, distance in sides if distance)])
        return _between(self.middle, (x, y), near), _between(self.middle, (x, y), far)

    def comes(self, nodeid: int, role: str) -> None:
        """From a node into the middle."""
        start, end = self._way(nodeid)
        self.canvas.line(end, start, role)
        self.canvas.text(*cell_of(_between(end, start, 0.5)), towards(end, start), role)

    def goes(self, nodeid: int, role: str, share: float, there: Span) -> None:
        """Out to a node: solid behind the arrow, dotted before it; at its end `there` once it has arrived."""
        start, end = self._way(nodeid)
        self.canvas.line(start, end, role, min(1.0, share))
        if share < 1:
            self.canvas.line(start, end, FAINT, since=share, every=3)
            there = (towards(start, end), role)
        self._signs.append((_between(start, end, min(1.0, share)), there))

    def breaks(self, nodeid: int, role: str, there: Span) -> None:
        """On its way to a node it is lost."""
        start, end = self._way(nodeid)
        self.canvas.line(start, end, role, 0.5)
        is_long = math.hypot((end[0] - start[0]) / 2, (end[1] - start[1]) / 4) > 2
        self._signs.append((_between(start, end, 0.6 if is_long else 1.0), there))

    def reaches(self, nodeid: int, role: str) -> None:
        """A thick way to a node: it has a hand in it."""
        (x1, y1), (x2, y2) = self._way(nodeid)
        for shift in (-1, 0, 1):
            self.canvas.line((x1 + shift, y1), (x2 + shift, y2), role)

    def marks(self, nodeid: int, there: Span) -> None:
        """A sign at a node."""
        self._signs.append((self._way(nodeid)[1], there))

    def write(self) -> None:
        """The words, over whatever ways pass there; where there is too little room the signs win."""
        top = int(self.middle[1] - 2 * (len(self.lines) - 1)) // 4
        for row, (text, role) in enumerate(self.lines, start=top):
            self.canvas.text(int(self.middle[0]) // 2 - cell_len(text) // 2, row, text, role)
        for point, there in self._signs:
            self.canvas.text(*cell_of(point), *there)


CARD_ROWS, CARD_COLUMNS = 3, 26
BOTH_WRITE = "both write to its disk"

CROWD = 8
"""With more nodes than this only the signs stay once the copies are there."""


def draw_middle(circle: Circle, moment: RenderContext) -> bool:
    """Draw what is to be seen there, if anything is: the worst first."""
    guests = (
        []
        if moment.beginner_mode or moment.hides_cause or moment.presentation_mode
        else [*moment.state.guests.values()]
    )
    message = multicast.said(moment)
    if twice := [guest for guest in guests if len(guest.runs_on) > 1]:
        _draw_twice(circle, moment, twice[0])
    elif message is not None and message.source in circle.home and circle.home[message.source].rx:
        _draw_message(circle, moment, message)
    elif moving := [guest for guest in guests if classify_guest(guest) == "starting"]:
        _draw_moving(circle, moment, moving)
    elif waiting := [guest for guest in guests if classify_guest(guest) == "waits"]:
        _draw_waiting(circle, moment, waiting)
    else:
        return False
    return True


def _draw_message(circle: Circle, moment: RenderContext, message: MulticastProgress) -> None:
    """From its sender into the middle and out to everybody who lacked it; later only who still does."""
    role, fresh = multicast.role_of(message), multicast.is_fresh(moment, message)
    name = multicast.name_of(moment, message)
    card = Card(
        circle,
        [(name, role if fresh or message.requested_by else DIM), multicast.told(moment, message)],
        message.source,
    )
    if fresh:
        card.comes(message.source, role)
    missing = multicast.missing(moment, message)
    for nodeid in sorted(message.recipients if fresh else missing):
        if nodeid not in circle.home or not moment.state.multicasts.is_receiving_from(nodeid, message.ring_id):
            continue
        there, share = multicast.sign(moment, message, nodeid), multicast.share(moment, message, nodeid)
        if nodeid in missing and fresh and nodeid not in message.requested_by:
            card.breaks(nodeid, role, there)
        elif nodeid in missing or (share >= 1 and len(message.recipients) >= CROWD):
            card.marks(nodeid, there)
        else:
            card.goes(nodeid, DIM if there == (DONE_GLYPH, SUCCESS) and share >= 1 else role, share, there)
    card.write()


def _tell_under(circle: Circle, role: str, *texts: str) -> None:
    """A divided cluster has no middle: the first of these that fits stands in one line under its parts."""
    canvas = circle.canvas
    text = next((text for text in texts if cell_len(text) <= canvas.width), texts[-1])
    canvas.text((canvas.width - cell_len(text)) // 2, circle.height - 1, text, role)


def _draw_twice(circle: Circle, moment: RenderContext, guest: GuestSnapshot) -> None:
    """Two copies of a guest write to one disk; it stays as long as it lasts."""
    places = guest.runs_on
    if circle.divided:
        where = " and on ".join(format_node(moment.state, nodeid) for nodeid in places)
        _tell_under(circle, ALARM, f" ‼ {guest.vmid} RUNS TWICE: on {where} ‼ ", f" ‼ {guest.vmid} RUNS TWICE ‼ ")
        return
    card = Card(circle, [(f" ‼ {guest.vmid} RUNS TWICE ‼ ", ALARM), (BOTH_WRITE, ERROR)], places[0])
    for nodeid in places:
        card.reaches(nodeid, ERROR)
    card.write()


def _draw_moving(circle: Circle, moment: RenderContext, guests: list[GuestSnapshot]) -> None:
    """From the node they were on into the middle, and out to those on which they start."""
    lines: Line = [
        (f"{GUEST_SIGNS['starting']} {guest.vmid} → {format_node(moment.state, guest.home)}", HEADING)
        for guest in guests
    ]
    if len(lines) > CARD_ROWS:
        lines = [*lines[: CARD_ROWS - 1], (f"+{len(lines) - CARD_ROWS + 1} more", HEADING)]
    if circle.divided:
        _tell_under(circle, HEADING, "   ".join(text for text, _ in lines), lines[0][0])
        return
    card = Card(circle, lines, guests[0].home)
    for nodeid in sorted({guest.previous_node for guest in guests}):
        card.comes(nodeid, DIM)
    for nodeid in sorted({guest.home for guest in guests}):
        card.goes(nodeid, HEADING, multicast.UNDER_WAY, (DONE_GLYPH, SUCCESS))
    card.write()


def _draw_waiting(circle: Circle, moment: RenderContext, guests: list[GuestSnapshot]) -> None:
    """Off though they should run: those that wait for the same as the first, and what that is."""
    reasons = [
        wait.reason if (wait := explain_guest_wait(moment.state, guest, moment.now_ns)) is not None else ""
        for guest in guests
    ]
    vmids = [guest.vmid for guest, reason in zip(guests, reasons, strict=True) if reason == reasons[0]]
    some = " and ".join(vmids) if len(vmids) < CARD_ROWS else f"{len(vmids)} guests"
    told = f"{some} wait{'s' if len(vmids) == 1 else ''}"
    if circle.divided:
        _tell_under(circle, HEADING, f"{told}: {reasons[0]}", told)
        return
    lines: Line = [(told, HEADING)]
    lines += [(text, DIM) for text in wrap_text(reasons[0], CARD_COLUMNS, CARD_ROWS - 1)]
    around = next((nodeid for nodeid in circle.home if nodeid != guests[0].home), guests[0].home)
    card = Card(circle, lines, around)
    if circle.home[around].nodes == 2:  # beside the middle stand their labels
        card.middle = card.middle[0], card.middle[1] - 8
    card.write()
