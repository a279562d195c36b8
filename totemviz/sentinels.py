"""The special values that several packages use in place of a node ID or a time.

Node IDs start at 1, so 0 is free for special meanings. The names for it are equal, so a single field can't
distinguish between them. Events and saved runs contain these values, so they can't change.
"""

NO_NODE = 0
"""The value of a node ID field that doesn't refer to any node."""

ALL_NODES = 0
"""The target of a multicast, or of an action that applies to every node."""

ANY_NODE = 0
"""The node ID in a filter or a condition that every node matches."""

QNETD_ID = 0
"""The ID that represents the QNetd host in a link. That host isn't a node and receives no Totem packets."""

NO_TIME = -1
"""A time or a duration that is missing, for example because something hasn't happened or a timer isn't running."""

MAX_TIME_NS = 1 << 62
"""The limit for a timestamp in a log or a capture. As a Unix time, it is in the year 2116."""

FOREVER_NS = 1 << 63
"""A time that is never reached, because it is later than any event or packet."""
