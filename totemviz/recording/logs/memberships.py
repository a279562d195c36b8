"""Parsing of the lines that corosync logs together about one membership change (`Rule.MEMBERSHIP_LINES`).

[QUORUM] Sync members[2]: 1 2
[QUORUM] Sync left[1]: 3
[TOTEM ] A new membership (1.d) was formed. Members left: 3
[TOTEM ] Failed to receive the leave message. failed: 3
[QUORUM] Members[2]: 1 2

Any one of these lines is enough to report the change.
"""

import re
from collections.abc import Iterator
from functools import lru_cache
from typing import NamedTuple

from totemviz.events.logcatalog.rows import LogEvent
from totemviz.protocols.totem.effects import MembershipInstalled, RingId
from totemviz.recording.logs.log_line import LogLine
from totemviz.units import SECOND

UNKNOWN_RING = RingId(0, 0)

_RING_ID = re.compile(r"([0-9]{1,10})\.([0-9a-f]{1,15})")
_NODE_ID = re.compile(r"\b[1-9][0-9]{0,9}\b")
CHANGE_EVENTS = (
    LogEvent.MEMBERS_SYNCING,
    LogEvent.MEMBERS_JOINED,
    LogEvent.MEMBERS_LEFT,
    LogEvent.NEW_MEMBERSHIP,
    LogEvent.MEMBERS_FAILED,
    LogEvent.MEMBERS_LISTED,
)
"""The order in which corosync logs the lines of one change."""
_NO_MEMBERSHIP = MembershipInstalled(UNKNOWN_RING, (), (), (), ())


class MemberChanges(NamedTuple):
    """The IDs of the nodes that have joined and left, according to one line."""

    joined: tuple[int, ...] = ()
    left: tuple[int, ...] = ()


_NO_CHANGES = MemberChanges()


@lru_cache(maxsize=1024)
def parse_node_ids(text: str) -> tuple[int, ...]:
    """Return the node IDs in a list such as `3 1 2`, in ascending order."""
    return tuple(sorted(set(map(int, _NODE_ID.findall(text)))))


def parse_ring_id(line: LogLine) -> RingId:
    """Return the ring ID of a new membership, or `UNKNOWN_RING` if it has the form of corosync 2."""
    match = _RING_ID.fullmatch(line.values["ring"])
    if match is None:
        return UNKNOWN_RING
    representative, hex_seq = match.groups()
    return RingId(int(representative), int(hex_seq, 16))


def parse_changes(line: LogLine) -> MemberChanges:
    """Return the nodes that a line reports as having joined or left. Most lines report none."""
    if line.event is LogEvent.MEMBERS_JOINED:
        return MemberChanges(joined=parse_node_ids(line.values["ids"]))
    if line.event in (LogEvent.MEMBERS_LEFT, LogEvent.MEMBERS_FAILED):
        return MemberChanges(left=parse_node_ids(line.values["ids"]))
    if "changes" not in line.values:
        return _NO_CHANGES
    joined, _, left = line.values["changes"].partition("left:")
    return MemberChanges(parse_node_ids(joined), parse_node_ids(left))


def parse_members(line: LogLine) -> tuple[int, ...]:
    """Return the IDs in a list of members, or () if the list is shorter than its stated length."""
    members = parse_node_ids(line.values["ids"])
    return members if len(members) == int(line.values["count"]) else ()


def parse_process_nodes(line: LogLine) -> set[int]:
    """Return the node IDs in a list of pmxcfs processes, such as `1/812, 2/790`. Other lines have none."""
    return set(map(int, re.findall(r"\b([1-9][0-9]{0,9})/", line.values.get("processes", ""))))


def belongs_to_change(line: LogLine, announcement: LogLine, next_announcement: LogLine | None = None) -> bool:
    """Return whether a line's content fits a new membership, given the one that follows it."""
    joined, left = map(set, parse_changes(announcement))
    match line.event:
        case LogEvent.NEW_MEMBERSHIP:
            return line is announcement
        case LogEvent.QUORUM_LOST | LogEvent.QUORUM_GAINED:
            return bool(left if line.event is LogEvent.QUORUM_LOST else joined)
        case LogEvent.MEMBERS_SYNCING | LogEvent.MEMBERS_LISTED:
            members = parse_members(line)
            joining, leaving = map(set, parse_changes(next_announcement) if next_announcement else _NO_CHANGES)
            return _is_consistent(members, joined, left) and _is_consistent(members, leaving, joining)
    return joined.issuperset(parse_changes(line).joined) and left.issuperset(parse_changes(line).left)


def _is_consistent(members: tuple[int, ...], joined: set[int], left: set[int]) -> bool:
    """Return whether a member list includes every node that joined, and no node that left without rejoining."""
    return joined.issubset(members) and (left - joined).isdisjoint(members)


def read_memberships(lines: list[LogLine]) -> dict[int, MembershipInstalled]:
    """Return the memberships in one host's log, each keyed by the index of its most representative line.

    If no line lists the members, `members` is ().
    """
    memberships = {}
    previous = _NO_MEMBERSHIP
    for indexes in _iter_changes(lines):
        change = {event: lines[index] for event, index in indexes.items()}
        membership = _read_change(change, previous)
        if membership is not None:
            first_index = min(indexes.values())
            memberships[indexes.get(LogEvent.NEW_MEMBERSHIP, first_index)] = membership
            previous = membership
    return memberships


def _iter_changes(lines: list[LogLine]) -> Iterator[dict[LogEvent, int]]:
    """For each membership change, yield a mapping from log events to line indexes."""
    indexes: dict[LogEvent, int] = {}
    last_position = -1
    last_ns = 0
    for index, line in enumerate(lines):
        if line.event not in CHANGE_EVENTS:
            continue
        position = CHANGE_EVENTS.index(line.event)
        begins_new_change = position <= last_position or line.time_ns - last_ns > SECOND
        if begins_new_change:
            yield indexes
            indexes = {}
        indexes[CHANGE_EVENTS[position]] = index
        last_position = position
        last_ns = line.time_ns
    yield indexes


def _read_change(change: dict[LogEvent, LogLine], previous: MembershipInstalled) -> MembershipInstalled | None:
    """Return the membership described by the lines of a change, or None if it repeats the previous membership."""

    def list_ids(event: LogEvent) -> set[int]:
        return set(parse_node_ids(change[event].values["ids"])) if event in change else set()

    listing = change.get(LogEvent.MEMBERS_SYNCING) or change.get(LogEvent.MEMBERS_LISTED)
    members = parse_members(listing) if listing else ()
    failed = list_ids(LogEvent.MEMBERS_FAILED)
    if announcement := change.get(LogEvent.NEW_MEMBERSHIP):
        ring = parse_ring_id(announcement)
        joined, left = map(set, parse_changes(announcement))
        left |= failed
    else:
        ring = UNKNOWN_RING
        # Corosync repeats these two lists until a synchronization has finished.
        joined = list_ids(LogEvent.MEMBERS_JOINED).difference(previous.joined)
        left = list_ids(LogEvent.MEMBERS_LEFT).difference(previous.left) | failed
        if members and previous.members:
            left |= set(previous.members).difference(members)
        joined |= {*left, *previous.left}.intersection(members)  # A member that had left must have rejoined.
        has_new_member_list = bool(members) and members != previous.members
        if not (joined or left or has_new_member_list):
            return None
    known_members = members if _is_consistent(members, joined, left) else ()
    return MembershipInstalled(
        ring, known_members, _to_sorted_tuple(joined), _to_sorted_tuple(left), _to_sorted_tuple(failed)
    )


def _to_sorted_tuple(nodeids: set[int]) -> tuple[int, ...]:
    return tuple(sorted(nodeids))
