"""Guests under high availability beside their nodes."""

from __future__ import annotations

from collections import Counter

from rich.cells import cell_len

from totemviz.narration.guest_status import classify_guest
from totemviz.state.node import GuestSnapshot
from totemviz.tui.render.context import RenderContext
from totemviz.tui.render.spans import ALARM, CHANGED, DIM, ERROR, PLAIN, Line

GUEST_SIGNS = {"running": "■", "stopped": "□", "starting": "◧", "frozen": "◫", "waits": "□"}
GUESTS_NAMED, NODES_NAMED = 3, 5
"""With more guests on a node, or more nodes, only those keep their number that matter."""


def guests_of(moment: RenderContext, nodeid: int, room: int) -> Line:
    """A node's guests in so many cells: by number if they fit, else as squares, else how many.

    Who is in trouble or moves keeps its number, unless there are many; with many nodes the others may be left out.
    """
    here = [guest for guest in moment.state.guests.values() if nodeid in (guest.runs_on or (guest.home,))]
    if not here or moment.beginner_mode or moment.presentation_mode:
        return []
    calm = [guest for guest in here if classify_guest(guest) in ("running", "stopped") and len(guest.runs_on) < 2]
    others = [guest for guest in here if guest not in calm]
    named = _numbered(others) if len(others) <= GUESTS_NAMED else _counted(others)
    has_many_nodes = len(moment.nodes) > NODES_NAMED
    tries = [] if has_many_nodes or len(here) > GUESTS_NAMED else [named + _numbered(calm)]
    tries += [named + _counted(calm), *([named] if has_many_nodes else [])]
    return next((line for line in tries if sum(cell_len(text) + 1 for text, _ in line) <= room), tries[-1])


def _numbered(guests: list[GuestSnapshot]) -> Line:
    return [(f"{GUEST_SIGNS[classify_guest(guest)]}{guest.vmid}", _guest_role(guest)) for guest in guests]


def _counted(guests: list[GuestSnapshot]) -> Line:
    signs = Counter((GUEST_SIGNS[classify_guest(guest)], _guest_role(guest)) for guest in guests)
    return [
        (sign * count if count <= GUESTS_NAMED else f"{sign}{count}", role) for (sign, role), count in signs.items()
    ]


def _guest_role(guest: GuestSnapshot) -> str:
    if len(guest.runs_on) > 1:
        return ALARM
    return {"running": PLAIN, "waits": ERROR, "starting": CHANGED}.get(classify_guest(guest), DIM)
