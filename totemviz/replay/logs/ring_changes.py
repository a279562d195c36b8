"""The changes of the ring that a node logged: the lines of each put together, and what they tell."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

import msgspec

from totemviz.logcatalog.matcher import row
from totemviz.replay.logs import LogEntry
from totemviz.units import SECOND

SEQ_STEP = 4
"""A new ring's number is so much higher than the last one's."""

_ORDER: dict[str, int] = {
    template: place
    for place, templates in enumerate(
        (
            row.SYNC_MEMBERS,
            row.SYNC_JOINED,
            row.SYNC_LEFT,
            (*row.NEW_RING, *row.NEW_RING_BEFORE_22),
            row.NO_GOODBYE,
            (*row.QUORATE, *row.NOT_QUORATE),
            row.MEMBERS,
            row.SYNC_COMPLETED,
        )
    )
    for template in templates
}
"""Lines of one change of the ring, in the order in which corosync writes them."""
_ONE_CHANGE_NS = 30 * SECOND
_RING_ID = re.compile(
    r"(?P<address>[\w.:]{1,99}):(?P<count>[0-9]{1,19})|(?P<node>[0-9a-f]{1,8})\.(?P<seq>[0-9a-f]{1,16})"
)
"""``10.0.0.1:1740`` and ``1:1740`` of old versions are decimal, ``1.6cc`` is not."""
_PART = re.compile(r"(joined|left|failed):((?: +\d[\d.]*(?![\w:]))*)")
"""Words behind the list are somebody's who quotes it."""
_LIST = re.compile(r"(?: *\d[\d.]*(?![\w:]))*")


class RingChange(msgspec.Struct):
    """A change of the ring as one node logged it; what no line tells is None.

    ``unannounced``: those of ``left`` that went without a goodbye. ``size``: how many members there are, also where the
    list is cut.
    """

    host: str
    entries: list[LogEntry]
    ring_id: str | None = None
    members: frozenset[str] | None = None
    size: int | None = None
    joined: frozenset[str] = frozenset()
    left: frozenset[str] = frozenset()
    unannounced: frozenset[str] | None = None
    quorate: bool | None = None
    completed: bool = False

    @property
    def time_ns(self) -> int:
        """When the first of its lines was written."""
        return self.entries[0].time_ns

    @property
    def representative(self) -> str:
        """Who named the ring: the node id, decimal; corosync 2 says the address. "" if no line tells."""
        match = _RING_ID.fullmatch(self.ring_id or "")
        return "" if match is None else match["address"] or str(int(match["node"], 16))

    @property
    def seq(self) -> int:
        """The ring's sequence number, 0 if no line tells."""
        match = _RING_ID.fullmatch(self.ring_id or "")
        return 0 if match is None else int(match["count"] or 0) or int(match["seq"] or "0", 16)

    @property
    def gone(self) -> frozenset[str]:
        """Who left and is not back in the same change."""
        return self.left - self.joined

    @property
    def returned(self) -> frozenset[str]:
        """Who left and joined in one change: for them, or for this node, time stood still."""
        return self.left & self.joined


def ring_changes(host: str, entries: Iterable[LogEntry]) -> Iterator[RingChange]:
    """Put the lines of each change together: they come in one order, within moments."""
    ring: RingChange | None = None
    reached = 0
    for entry in entries:
        place = _ORDER.get(entry.template)
        if place is None:
            continue
        goes_on = ring is not None and ring.entries[-1].text.endswith("\\") and place == reached
        late = ring is not None and entry.time_ns - ring.entries[-1].time_ns > _ONE_CHANGE_NS
        if ring is None or (place <= reached and not goes_on) or (late and place < _ORDER[row.SYNC_COMPLETED[0]]):
            if ring is not None:
                yield ring
            ring = RingChange(host, [])
        reached = place
        ring.entries.append(entry)
        _learn(ring, entry)
    if ring is not None:
        yield ring


def _learn(ring: RingChange, entry: LogEntry) -> None:
    """Take over what one line tells."""
    template, values = entry.template, entry.values
    if template in row.NEW_RING:
        ring.ring_id = values[0]
        parts = _parts(values[1])
        ring.joined |= parts.get("joined", frozenset())
        ring.left |= parts.get("left", frozenset())
    elif template in row.NEW_RING_BEFORE_22:
        ring.ring_id = values[0]
    elif template in row.NO_GOODBYE:
        ring.unannounced = _parts(values[0]).get("failed", frozenset())
    elif template in (*row.QUORATE, *row.NOT_QUORATE):
        ring.quorate = template in row.QUORATE
    elif template in row.SYNC_COMPLETED:
        ring.completed = True
    else:
        match = _LIST.match(values[1])
        ids = match.group().split() if match is not None else []
        listed = frozenset(ids[: int(values[0])] if values[0].isdecimal() else ids)
        if template in row.SYNC_JOINED:
            ring.joined |= listed
        elif template in row.SYNC_LEFT:
            ring.left |= listed
        else:
            ring.members = listed if ring.members is None or template not in row.SYNC_MEMBERS else ring.members | listed
            ring.size = int(values[0]) if values[0].isdecimal() else len(listed)


def _parts(text: str) -> dict[str, frozenset[str]]:
    """The lists in ``joined: 1 2 left: 3``."""
    return {name: frozenset(nodes.split()) for name, nodes in _PART.findall(text)}
