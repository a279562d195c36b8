"""The rows of a node's card and the panels under the cards, each from top to bottom.

To add a row or a panel, define it in a module in `rows` or `panels`, and list it here. The layout, the full cards, and
the compact lines of a large cluster all follow these tables.
"""

from __future__ import annotations

from totemviz.views.cluster.panels import commit_token, kept_copies, order_log
from totemviz.views.cluster.parts import CardRow, Panel
from totemviz.views.cluster.rows import (
    corosync,
    gather_sets,
    high_availability,
    pmxcfs,
    storage,
    value,
    window_share,
)

CARD_ROWS: tuple[CardRow, ...] = (
    corosync.PHASES,
    corosync.STAGES,
    corosync.HEADER,
    gather_sets.SETS,
    corosync.ACTIVITY,
    window_share.SHARE,
    corosync.QUEUE,
    pmxcfs.CPG,
    pmxcfs.HEADER,
    pmxcfs.NOTE,
    storage.CACHE,
    storage.LINE,
    storage.DISK,
    storage.LOG,
    value.ARRIVALS,
    pmxcfs.FUSE,
    pmxcfs.CLIENT,
    high_availability.LOCK,
    high_availability.FEED,
    high_availability.WATCHDOG,
    high_availability.GUESTS,
)
"""The rows below the ring's line, ordered so that a delivered change moves straight down from corosync to the disk."""

PANELS: tuple[Panel, ...] = (
    kept_copies.COPIES,
    commit_token.MEMBERSHIP_CHANGE,
    order_log.ORDER_LOG,
)
