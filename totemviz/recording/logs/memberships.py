"""Rule L2: the lines that corosync logs together about one membership change.

[QUORUM] Sync members[2]: 1 2
[TOTEM ] A new membership (1.d) was formed. Members left: 3
[TOTEM ] Failed to receive the leave message. failed: 3
[QUORUM] Members[2]: 1 2
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from totemviz.events.logcatalog.rows import LogEvent
from totemviz.protocols.totem.effects import MembershipInstalled, RingId
from totemviz.recording.logs.parser import LogLine
from totemviz.units import SECOND

UNKNOWN_RING = RingId(0, 0)

_RING_ID = re.compile(r"([0-9]{1,10})\.([0-9a-f]{1,15})")
_NODE_ID = re.compile(r"\b[1-9][0-9]{0,9}\b")
_MAX_DISTANCE = 64
"""The most lines from other daemons that can separate the lines of one change."""


def parse_node_ids(text: str) -> tuple[int, ...]:
    """Return the node IDs in a list such as `3 1 2`, in ascending order."""
    return tuple(sorted(set(map(int, _NODE_ID.findall(text)))))


def parse_ring_id(line: LogLine) -> RingId:
    """Return the ring ID of a new membership, or `UNKNOWN_RING` if it has the form of corosync 2."""
    match = _RING_ID.fullmatch(line.values["ring"])
    return RingId(int(match[1]), int(match[2], 16)) if match else UNKNOWN_RING


def parse_changes(line: LogLine) -> tuple[tuple[int, ...], tuple[int, ...]]:
    """Return the IDs of the nodes that (joined, left) according to the line about a new membership."""
    joined, _, left = line.values.get("changes", "").partition("left:")
    return parse_node_ids(joined), parse_node_ids(left)


def parse_members(line: LogLine) -> tuple[int, ...]:
    """Return the IDs in a list of members, or () if the list is shorter than its stated length."""
    members = parse_node_ids(line.values["ids"])
    return members if len(members) == int(line.values["count"]) else ()


def read_membership(lines: list[LogLine], index: int) -> MembershipInstalled:
    """Return the membership that `lines[index]` announces. Its `members` are () if no adjacent line lists them."""
    line = lines[index]
    before = lines[max(0, index - _MAX_DISTANCE) : index][::-1]
    after = lines[index + 1 : index + _MAX_DISTANCE]
    joined, left = parse_changes(line)

    # The list after the change can belong to a later membership, so it is used only for older versions of corosync.
    if any(other.event is LogEvent.MEMBERS_SYNCING for other in (*before, *after)):
        listing = _find_adjacent(line, before, LogEvent.MEMBERS_SYNCING)
    else:
        listing = _find_adjacent(line, after, LogEvent.MEMBERS_LISTED)
    members = parse_members(listing) if listing else ()
    is_consistent = {*joined, *left}.intersection(members) == set(joined)

    failure = _find_adjacent(line, after, LogEvent.MEMBERS_FAILED)
    failed = parse_node_ids(failure.values["ids"]) if failure else ()
    unannounced = tuple(node for node in left if node in failed)
    return MembershipInstalled(parse_ring_id(line), members if is_consistent else (), joined, left, unannounced)


def _find_adjacent(origin: LogLine, neighbors: Iterable[LogLine], event: LogEvent) -> LogLine | None:
    for line in neighbors:
        if line.event is LogEvent.NEW_MEMBERSHIP or abs(line.time_ns - origin.time_ns) > SECOND:
            break
        if line.event is event:
            return line
    return None
