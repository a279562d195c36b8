"""Claims about watchdogs: who is about to be reset, who just was, and what that is there to prevent."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.narration.formatting import guest_name, names
from totemviz.narration.statements import Claim
from totemviz.narration.statements.ring import counted_by
from totemviz.state.cluster import ClusterView
from totemviz.state.watchdog import danger, waits_for_hung_disk
from totemviz.units import SECOND

URGENT_NS = 50 * SECOND
"""So long before a reset it comes first, and at once without quorum. A renewal that is only late is over by then."""


class RunTwice(Claim, frozen=True):
    """Guests that run on more than one node."""

    guests: tuple[tuple[str, tuple[int, ...]], ...]

    def told(self, view: ClusterView) -> str:
        each = (f"{guest_name(guest)} runs on {names(view, nodes)} at once" for guest, nodes in self.guests)
        return f"{', '.join(each)}: both write to one disk."


class Threat(Claim, frozen=True):
    """The watchdog resets these nodes, the first of them in ``left_ns``; ``why`` and ``unless`` as in ``danger``."""

    left_ns: int
    nodes: tuple[int, ...]
    why: str
    unless: str


class KeepsLock(Claim, frozen=True):
    """Why a node without guests under HA is reset, too."""

    node: int


class WereReset(Claim, frozen=True):
    """The watchdog has reset these nodes."""

    nodes: tuple[int, ...]


def threats(view: ClusterView, now_ns: int) -> Iterator[Claim]:
    """What matters more than anything else. One reason is told once."""
    twice = tuple((guest.name, guest.runs_on) for guest in view.guests.values() if len(guest.runs_on) > 1)
    if twice:
        yield RunTwice(twice)
    found: dict[tuple[str, str], list[tuple[int, int]]] = {}
    for nodeid, node in view.nodes.items():
        for_good = node.quorate is False and now_ns - node.state_since_ns > SECOND
        for_good |= waits_for_hung_disk(node, now_ns)
        if (threat := danger(node, now_ns)) and (threat.left_ns < URGENT_NS or for_good):
            found.setdefault((threat.unless, threat.why), []).append((threat.left_ns, nodeid))
    protected = [guest.home for guest in view.guests.values() if guest.state != "ignored"]
    for (unless, why), nodes in sorted(found.items(), key=lambda item: min(item[1])):
        yield Threat(min(nodes)[0], tuple(nodeid for _, nodeid in nodes), why, unless)
        yield from (KeepsLock(nodeid) for _, nodeid in nodes if view.guests and nodeid not in protected)
    reset = [nodeid for nodeid, node in view.nodes.items() if node.is_reset]
    if unknown := tuple(nodeid for nodeid in reset if counted_by(view, nodeid)):
        yield WereReset(unknown)
