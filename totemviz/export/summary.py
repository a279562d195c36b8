"""Summary statistics of a run, as printed by `--json` in a headless run."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from totemviz.corosync.effects import CpgDelivered
from totemviz.totem.effects import MembershipInstalled
from totemviz.trace.events import DatagramSent, Event, FsyncStarted
from totemviz.trace.timeline import Timeline


class Membership(msgspec.Struct, frozen=True):
    """A membership that a node installed. `ring_id` is formatted as corosync prints it."""

    time_ns: int
    node: int
    ring_id: str
    members: tuple[int, ...]


class RunSummary(msgspec.Struct, frozen=True):
    """Statistics of one run. `digest` is the SHA-256 hash of the run's JSONL file."""

    digest: str
    events: int
    virtual_seconds: float
    wall_seconds: float
    token_hops: int
    memberships: tuple[Membership, ...]
    deliveries: int
    fsyncs: int


def collect_memberships(events: Iterable[Event]) -> tuple[Membership, ...]:
    """Return the memberships that the events install, in order."""
    return tuple(
        Membership(event.time_ns, event.node, str(event.body.ring_id), event.body.members)
        for event in events
        if isinstance(event.body, MembershipInstalled)
    )


def summarize_run(timeline: Timeline, virtual_ns: int, wall_seconds: float) -> RunSummary:
    """Compute the statistics of a finished run that lasted `virtual_ns` of virtual time."""
    counts = {DatagramSent: 0, CpgDelivered: 0, FsyncStarted: 0}
    hops = 0
    for event in timeline:
        kind = type(event.body)
        if kind in counts:
            counts[kind] += 1
            if kind is DatagramSent and event.body.kind == "orf_token":  # type: ignore[attr-defined]
                hops += 1
    return RunSummary(
        digest=timeline.digest(),
        events=len(timeline),
        virtual_seconds=virtual_ns / 1e9,
        wall_seconds=wall_seconds,
        token_hops=hops,
        memberships=collect_memberships(timeline),
        deliveries=counts[CpgDelivered],
        fsyncs=counts[FsyncStarted],
    )
