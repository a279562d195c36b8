"""Claims about guests under high availability: who is off, and who runs again."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.narration.guest_status import waits_for
from totemviz.narration.statements import Claim
from totemviz.narration.templates import format_guests
from totemviz.state.cluster import ClusterView
from totemviz.state.node import GuestView
from totemviz.trace import events as ev
from totemviz.units import SECOND

TOLD_BACK_NS = 300 * SECOND
"""So long it is told that a guest runs again: who plays at 20 times the speed has to see it, too."""


class Off(Claim, frozen=True):
    """Guests that are off though they should run, since the first and the last of these moments; ``why``: a clause."""

    guests: tuple[str, ...]
    first_ns: int
    last_ns: int
    now_ns: int
    why: str

    def told(self, view: ClusterView) -> str:
        off_s = (self.now_ns - self.first_ns) // SECOND
        off = f" (off for {'up to ' if self.last_ns - self.first_ns >= SECOND else ''}{off_s} s)" if off_s else ""
        return f"{format_guests(self.guests)} {'waits' if len(self.guests) == 1 else 'wait'}{off}: {self.why}."


class Back(Claim, frozen=True):
    """Guests that run again on these nodes, after at most so long."""

    guests: tuple[str, ...]
    nodes: tuple[int, ...]
    off_ns: int


def off(view: ClusterView, now_ns: int) -> Iterator[Claim]:
    """Guests that are off though they should run, and what for; one reason is told once."""
    if view.last is not None and isinstance(view.last.body, ev.Intervened):
        return  # nothing has come of it yet
    waiting: dict[str, list[GuestView]] = {}
    for guest in view.guests.values():
        if reason := waits_for(view, guest, now_ns):
            waiting.setdefault(str(reason), []).append(guest)
    for why, guests in waiting.items():
        since = [guest.off_ns for guest in guests]
        yield Off(tuple(guest.name for guest in guests), min(since), max(since), now_ns, why)


def back(view: ClusterView, now_ns: int) -> Iterator[Claim]:
    """Guests that run again, where, and how long they were off."""
    found = [guest for guest in view.guests.values() if guest.back_ns >= 0 and now_ns - guest.back_ns < TOLD_BACK_NS]
    found = [guest for guest in found if guest.last_off_ns >= SECOND and len(guest.runs_on) == 1]
    if found:
        where = tuple(sorted({guest.runs_on[0] for guest in found}))
        yield Back(tuple(guest.name for guest in found), where, max(guest.last_off_ns for guest in found))
