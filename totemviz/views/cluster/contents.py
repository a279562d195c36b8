"""The rows of a node's card and the panels under the ring, each from top to bottom.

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
    high_availability.GUESTS,
    high_availability.WATCHDOG,
    high_availability.FEED,
    high_availability.LOCK,
    pmxcfs.CLIENT,
    pmxcfs.FUSE,
    pmxcfs.HEADER,
    pmxcfs.NOTE,
    storage.CACHE,
    storage.LINE,
    storage.DISK,
    storage.LOG,
    value.ARRIVALS,
    pmxcfs.CPG,
    corosync.HEADER,
    gather_sets.SETS,
    corosync.ACTIVITY,
    corosync.QUEUE,
    window_share.SHARE,
    corosync.STAGES,
    corosync.PHASES,
)
"""The rows between a card's title and the ring's line. Those after `corosync.HEADER` get its background."""

PANELS: tuple[Panel, ...] = (
    kept_copies.COPIES,
    commit_token.MEMBERSHIP_CHANGE,
    order_log.ORDER_LOG,
)
