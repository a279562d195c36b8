"""Statements about nodes that are about to be fenced or were fenced, and guests that run twice."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.narration.formatting import format_guest, format_nodes
from totemviz.narration.statements import Statement
from totemviz.narration.statements.ring import find_peers_listing_node
from totemviz.state.cluster import ClusterState
from totemviz.state.watchdog import get_watchdog_countdown, is_waiting_for_hung_disk
from totemviz.units import SECOND

URGENT_COUNTDOWN_NS = 50 * SECOND
"""A countdown is shown once less than this time remains. A renewal that is merely late has arrived by then."""


class GuestsRunningTwice(Statement, frozen=True):
    """Some guests run on more than one node. `guests` pairs each service ID with those nodes."""

    guests: tuple[tuple[str, tuple[int, ...]], ...]

    def render(self, state: ClusterState) -> str:
        clauses = (
            f"{format_guest(guest)} runs on {format_nodes(state, nodes)} at once" for guest, nodes in self.guests
        )
        return f"{', '.join(clauses)}: both write to one disk."


class FencingPredicted(Statement, frozen=True):
    """The watchdog will reset these nodes, the first of them in `left_ns`.

    `reason` and `unless` are the clauses from `WatchdogCountdown`.
    """

    left_ns: int
    nodes: tuple[int, ...]
    reason: str
    unless: str


class IdleNodeHoldsLock(Statement, frozen=True):
    """A node will be fenced although it has no HA-managed guests, because it still holds its HA lock."""

    node: int


class NodesFenced(Statement, frozen=True):
    """The watchdog has reset these nodes."""

    nodes: tuple[int, ...]


def report_fencing(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield the most urgent statements: guests that run twice, and pending or completed fencing.

    Nodes that will be fenced for the same reason share one statement. The countdown is shown immediately for a node
    that has no quorum or whose disk hangs.
    """
    duplicates = tuple((guest.name, guest.runs_on) for guest in state.guests.values() if len(guest.runs_on) > 1)
    if duplicates:
        yield GuestsRunningTwice(duplicates)
    by_reason: dict[tuple[str, str], list[tuple[int, int]]] = {}
    for nodeid, node in state.nodes.items():
        is_lasting = node.quorate is False and now_ns - node.state_since_ns > SECOND
        is_lasting |= is_waiting_for_hung_disk(node, now_ns)
        if (countdown := get_watchdog_countdown(node, now_ns)) and (
            countdown.left_ns < URGENT_COUNTDOWN_NS or is_lasting
        ):
            by_reason.setdefault((countdown.unless, countdown.reason), []).append((countdown.left_ns, nodeid))
    ha_nodes = [guest.home for guest in state.guests.values() if guest.state != "ignored"]
    for (unless, reason), nodes in sorted(by_reason.items(), key=lambda item: min(item[1])):
        yield FencingPredicted(min(nodes)[0], tuple(nodeid for _, nodeid in nodes), reason, unless)
        yield from (IdleNodeHoldsLock(nodeid) for _, nodeid in nodes if state.guests and nodeid not in ha_nodes)
    fenced = [nodeid for nodeid, node in state.nodes.items() if node.is_fenced]
    if unnoticed := tuple(nodeid for nodeid in fenced if find_peers_listing_node(state, nodeid)):
        yield NodesFenced(unnoticed)
