"""Predicts when a node's watchdog will reset it."""

from __future__ import annotations

from typing import NamedTuple

from totemviz.state.node import NodeSnapshot
from totemviz.units import SECOND

WATCHDOG_RESET_NS = 72 * SECOND
"""The time from the last watchdog update to the reset.

The client expires after 61 s, watchdog-mux exits 1 s later, and the device then takes 10 s.
"""

MISSED_UPDATE_NS = 12 * SECOND
"""The time after which a watchdog update counts as missed. The LRM sends one about every 10 s."""


class WatchdogCountdown(NamedTuple):
    """A pending reset of a node by its watchdog. `left_ns` is the time that remains until the reset."""

    left_ns: int


def get_watchdog_countdown(node: NodeSnapshot, now_ns: int) -> WatchdogCountdown | None:
    """Return the countdown to a node's reset at the virtual time `now_ns`, or None if there is no countdown.

    The countdown begins with the first missed update of the watchdog, or as soon as pmxcfs waits for a hung disk. There
    is none if the watchdog is disarmed or broken, or if the node is down.
    """
    left_ns = get_time_until_reset_ns(node, now_ns)
    if left_ns < 0 or (left_ns > WATCHDOG_RESET_NS - MISSED_UPDATE_NS and not is_waiting_for_hung_disk(node, now_ns)):
        return None
    return WatchdogCountdown(left_ns)


def get_time_until_reset_ns(node: NodeSnapshot, now_ns: int) -> int:
    """Return the time from `now_ns` until the watchdog resets a node, assuming that it gets no more updates.

    Return -1 if there will be no reset, because the watchdog is disarmed or broken, or the node is down.
    """
    # Like watchdog-mux, use the node's own wall clock.
    silent_ns = now_ns - node.watchdog_fed_ns + node.clock_ahead_ns - node.clock_ahead_at_feed_ns
    if (
        node.watchdog_fed_ns < 0
        or node.watchdog_broken
        or node.state == "DOWN"
        or silent_ns > WATCHDOG_RESET_NS + SECOND
    ):
        return -1
    return max(0, WATCHDOG_RESET_NS - silent_ns)


def is_waiting_for_hung_disk(node: NodeSnapshot, now_ns: int) -> bool:
    """Return whether pmxcfs is blocked because the node's disk is unresponsive."""
    return "pmxcfs" in node.waits and node.is_disk_hung(now_ns)
