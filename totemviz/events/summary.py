"""Summary statistics of a run, as printed by `--json` in a headless run."""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Iterable

import msgspec

from totemviz.events.events import Event, FsyncStarted, is_sending_of
from totemviz.events.timeline import Timeline, encode_event
from totemviz.protocols.corosync.effects import CpgDelivered
from totemviz.protocols.totem.effects import MembershipInstalled
from totemviz.units import SECOND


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


class RunSummary(msgspec.Struct, frozen=True):
    """The statistics of one run, which `--json` prints.

    Attributes:
        digest: The SHA-256 hash of the run's JSONL file in hexadecimal.
        events: The number of events.
        virtual_seconds: The simulated duration.
        wall_seconds: The real time that the simulation took.
        token_hops: How often a node sent the token.
        memberships: The memberships that the nodes installed, in order.
        deliveries: The number of messages that CPG delivered, summed over all nodes.
        fsyncs: The number of fsync calls.
    """

    digest: str
    events: int
    virtual_seconds: float
    wall_seconds: float
    token_hops: int
    memberships: tuple[InstalledMembership, ...]
    deliveries: int
    fsyncs: int


def collect_memberships(events: Iterable[Event]) -> tuple[InstalledMembership, ...]:
    """Return the memberships that the events install, in order."""
    return tuple(
        InstalledMembership(event.time_ns, event.node, str(event.body.ring_id), event.body.members)
        for event in events
        if isinstance(event.body, MembershipInstalled)
    )


def summarize_run(timeline: Timeline, virtual_ns: int, wall_seconds: float) -> RunSummary:
    """Compute the statistics of a finished run.

    Args:
        timeline: The events of the run.
        virtual_ns: The simulated duration to report.
        wall_seconds: The real time that the simulation took.
    """
    digest = hashlib.sha256()
    counts = Counter[type]()
    token_hops = 0
    installations = list[Event]()
    for event in timeline:
        digest.update(encode_event(event))
        counts[type(event.body)] += 1
        if is_sending_of(event.body, "orf_token"):
            token_hops += 1
        elif isinstance(event.body, MembershipInstalled):
            installations.append(event)
    return RunSummary(
        digest=digest.hexdigest(),
        events=len(timeline),
        virtual_seconds=virtual_ns / SECOND,
        wall_seconds=wall_seconds,
        token_hops=token_hops,
        memberships=collect_memberships(installations),
        deliveries=counts[CpgDelivered],
        fsyncs=counts[FsyncStarted],
    )
