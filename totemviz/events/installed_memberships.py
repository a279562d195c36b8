"""The list of the memberships that the nodes installed in a run or a capture."""

from collections.abc import Iterable

import msgspec

from totemviz.events.events import Event
from totemviz.protocols.totem.effects import MembershipInstalled


class InstalledMembership(msgspec.Struct, frozen=True):
    """A membership that one node installed, as listed in the summary of a run or capture.

    Attributes:
        time_ns: The time since the start of the run.
        node: The ID of the node that installed it.
        ring_id: The ring ID as corosync prints it, such as `1.6cc`.
        members: The node IDs of the members.
    """

    time_ns: int
    node: int
    ring_id: str
    members: tuple[int, ...]


def collect_memberships(events: Iterable[Event]) -> tuple[InstalledMembership, ...]:
    """Return the memberships that the events install, in order."""
    return tuple(
        InstalledMembership(event.time_ns, event.node, str(event.body.ring_id), event.body.members)
        for event in events
        if isinstance(event.body, MembershipInstalled)
    )
