"""The time windows within which the diagnosis takes two log lines to be related.

Each window stands for one mechanism, and is an upper limit for the time that the mechanism takes. A rule chooses the
window whose meaning fits, and never states a duration of its own. All windows are in seconds.
"""

from __future__ import annotations

from typing import Literal, TypeAlias

from totemviz.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.pmxcfs.daemon import VERIFY_INTERVAL_S
from totemviz.pmxcfs.lock_timeouts import LOCK_TIMEOUT_S
from totemviz.replay.logs import timestamps
from totemviz.replay.logs.guest_outages import LRM_INTERVAL_NS
from totemviz.replay.logs.node_history import LogHistory
from totemviz.replay.logs.node_ids_and_timeouts import infer_timeouts_ms
from totemviz.units import SECOND

# The limits of logs and programs

RESUME_S = 0.1
"""A paused corosync that runs again handles its waiting packets and timers."""
SAME_MOMENT_S = timestamps.SAME_MOMENT_S
"""Two lines about one event."""
REACTION_S = 5
"""One program notices what another did, as when a driver reports a dead link or pmxcfs reports that corosync exited."""
SETTLING_S = 10
"""A daemon completes one task: it starts, brings up its links, or synchronizes its data with the other nodes."""
RESTART_S = 60
"""A service is stopped and started, or a node that has started finds its peers and gains quorum."""
BOOT_S = 120
"""A host gets from its first kernel message to a running cluster stack, or through a shutdown."""

# The timeouts of the cluster stack

HA_ROUND_S = LRM_INTERVAL_NS // SECOND
"""The HA services look at their guests and update the watchdog once."""
QDEVICE_VOTE_S = 30
"""corosync waits for the QDevice's vote in a new membership (the default of `quorum.device.sync_timeout`)."""
WATCHDOG_S = CLIENT_TIMEOUT_S
"""The watchdog expires after its last update."""
HA_OVERDUE_S = HA_ROUND_S + REACTION_S
"""An HA service that works has renewed its lock and updated the watchdog again."""
HA_LOCK_S = LOCK_TIMEOUT_S
"""A failed node's HA lock expires. By then, the node's watchdog has reset it."""
FAILOVER_S = HA_LOCK_S + 6 * HA_ROUND_S
"""A failure has had all its effects on HA: the lock has expired, and the guests run on other nodes."""
TOLERATED_SKEW_S = 300
"""Two clocks can differ by this much before logins across nodes fail."""
HEARTBEAT_S = VERIFY_INTERVAL_S
"""A healthy node logs at least one line, because pmxcfs reports its data verification."""

# The ways in which a report groups events

SERIES_S = 60
"""A repeated message belongs to the same series."""
INCIDENT_S = 600
"""Two events belong to the same incident. This covers a failover, followed by a reboot of a slow server."""
DAY_S = 86_400
"""Older lines say nothing about an event, and a longer duration comes from a wrong clock or a gap in the log."""


def get_timeouts_ms(history: LogHistory) -> dict[str, int]:
    """Return the Totem timeouts from the logs, or else from corosync.conf, or else the defaults for the cluster."""
    if history.timeouts_ms is None:
        history.timeouts_ms = infer_timeouts_ms(history, max(len(history.ids), len(history.hosts), 2))
    return history.timeouts_ms


def get_failure_detection_s(history: LogHistory) -> float:
    """Return the time from a node's failure to the membership without it, which is `token` plus `consensus`."""
    timeouts_ms = get_timeouts_ms(history)
    return (timeouts_ms["token"] + timeouts_ms["consensus"]) / 1000


def get_link_detection_window_s(history: LogHistory) -> float:
    """Return the maximum time between knet's reports of links that failed together. Each has its own ping timer."""
    return get_failure_detection_s(history) / 3


def get_membership_change_s(history: LogHistory) -> float:
    """Return the time from the first to the last line about one membership change.

    This allows for a second attempt to form the membership, or for the wait for the QDevice's vote.
    """
    return max(2 * get_failure_detection_s(history), QDEVICE_VOTE_S) + REACTION_S


WindowName: TypeAlias = Literal[
    "instant",
    "same_moment",
    "reaction",
    "settling",
    "failure_detection",
    "membership_change",
    "series",
    "boot",
    "failover",
    "incident",
    "heartbeat",
    "forever",
]
"""The name by which `kinds/*.toml` refers to a window."""
_FIXED_WINDOWS_S = {
    "instant": 0,
    "same_moment": SAME_MOMENT_S,
    "reaction": REACTION_S,
    "settling": SETTLING_S,
    "series": SERIES_S,
    "boot": BOOT_S,
    "failover": FAILOVER_S,
    "incident": INCIDENT_S,
    "heartbeat": HEARTBEAT_S,
    "forever": float("inf"),
}


def get_window_s(name: WindowName, history: LogHistory) -> float:
    """Return the length of a window for the cluster that wrote the logs."""
    if name == "failure_detection":
        return get_failure_detection_s(history) + REACTION_S
    return get_membership_change_s(history) if name == "membership_change" else _FIXED_WINDOWS_S[name]


def get_partition_window_s(history: LogHistory) -> float:
    """Return how many seconds apart the partitions of a split cluster can form their memberships or lose quorum."""
    return get_membership_change_s(history) + SERIES_S
