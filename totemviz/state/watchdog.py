"""Which nodes their watchdogs are about to reset, when, and what keeps their HA managers silent."""

from __future__ import annotations

from typing import NamedTuple

from totemviz.state.node import NodeView
from totemviz.units import SECOND

RESET_NS = 72 * SECOND
"""How long after the last sign of life a node is reset: 61 s, one more until watchdog-mux ends, and the device's 10."""

MISSED_NS = 12 * SECOND
"""The HA manager feeds the watchdog every 10 s, or a little later; by now it has missed once."""


class Danger(NamedTuple):
    """A node is reset in ``left_ns`` unless its HA manager is heard of; ``why`` it is not, as half a sentence.

    ``unless``: what would save it, where that is for certain.
    """

    left_ns: int
    why: str
    unless: str = ""


def danger(node: NodeView, now_ns: int) -> Danger | None:
    """What threatens a node, None while all is well, or nobody feeds a watchdog.

    It begins with the first missed renewal, or as soon as pmxcfs waits for a disk that does not answer.
    """
    left_ns = until_reset_ns(node, now_ns)
    if left_ns < 0 or (left_ns > RESET_NS - MISSED_NS and not waits_for_hung_disk(node, now_ns)):
        return None
    if node.reset_is_certain:
        return Danger(left_ns, "it has expired, and nothing stops it now")
    if waits_for_hung_disk(node, now_ns):
        return Danger(left_ns, "pmxcfs waits for it, and the HA lock for pmxcfs", "unless its disk answers")
    return Danger(left_ns, _why_silent(node))


def until_reset_ns(node: NodeView, now_ns: int) -> int:
    """When the watchdog resets a node whose HA manager is not heard of any more; -1 if none does."""
    silent_ns = now_ns - node.watchdog_fed_ns + node.clock_ahead_ns - node.fed_ahead_ns  # by its own clock, like it
    if node.watchdog_fed_ns < 0 or node.watchdog_broken or node.state == "DOWN" or silent_ns > RESET_NS + SECOND:
        return -1
    return max(0, RESET_NS - silent_ns)


def waits_for_hung_disk(node: NodeView, now_ns: int) -> bool:
    """Whether pmxcfs stands still because the node's disk does not answer."""
    return node.blocked_since_ns >= 0 and "pmxcfs" in node.blocked_processes and node.disk_hangs(now_ns)


def _why_silent(node: NodeView) -> str:
    if node.blocked_since_ns >= 0:
        waiting = " and ".join(node.blocked_processes) or "all there"
        return (
            f"{waiting} {'waits for its disk' if node.waits_for_disk else 'stands still'}, and so does the HA manager"
        )
    if node.quorate is False:
        return "without quorum no HA lock can be renewed"
    return "the HA lock is not renewed"
