"""Summary statistics of a run, as printed by `--json` in a headless run."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from typing import cast

import msgspec

from totemviz.corosync.effects import CpgDelivered
from totemviz.totem.effects import MembershipInstalled
from totemviz.trace.events import Body, DatagramSent, Event, FsyncStarted
from totemviz.trace.timeline import NullTimeline, Timeline, encode_event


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
        digest: The SHA-256 hash of the run's JSONL file in hexadecimal, or "" if it wasn't computed.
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


class StatisticsOnlyTimeline(NullTimeline):
    """A timeline that keeps only the statistics of its events, so that a run needs much less memory.

    Pass it to a `World` in place of a `Timeline`, and call `summarize` after the run. Its events can't be read.

    Args:
        with_digest: Whether to compute the hash of the run, which is slow. If false, the summary's digest is "".
    """

    def __init__(self, *, with_digest: bool) -> None:
        super().__init__()
        self._digest = hashlib.sha256() if with_digest else None
        self._memberships: list[Event] = []
        self._token_hops = self._deliveries = self._fsyncs = 0

    def append(self, time_ns: int, node: int, cause: int, body: Body, inferred: bool = False) -> int:
        """Count an event without storing it, and return its ID. The arguments are the fields of `Event`."""
        event_id = self._count
        self._count = event_id + 1
        if self._digest is not None:
            self._digest.update(encode_event(Event(event_id, time_ns, node, cause, body, inferred)))
        kind = type(body)
        if kind is CpgDelivered:
            self._deliveries += 1
        elif kind is DatagramSent:
            self._token_hops += cast(DatagramSent, body).kind == "orf_token"
        elif kind is FsyncStarted:
            self._fsyncs += 1
        elif kind is MembershipInstalled:
            self._memberships.append(Event(event_id, time_ns, node, cause, body, inferred))
        return event_id

    def summarize(self, virtual_ns: int, wall_seconds: float) -> RunSummary:
        """Return the statistics of the events so far.

        Args:
            virtual_ns: The simulated duration to report.
            wall_seconds: The real time that the simulation took.
        """
        return RunSummary(
            digest="" if self._digest is None else self._digest.hexdigest(),
            events=self._count,
            virtual_seconds=virtual_ns / 1e9,
            wall_seconds=wall_seconds,
            token_hops=self._token_hops,
            memberships=collect_memberships(self._memberships),
            deliveries=self._deliveries,
            fsyncs=self._fsyncs,
        )


def summarize_run(timeline: Timeline, virtual_ns: int, wall_seconds: float, *, with_digest: bool = True) -> RunSummary:
    """Compute the statistics of a finished run.

    Args:
        timeline: The events of the run.
        virtual_ns: The simulated duration to report.
        wall_seconds: The real time that the simulation took.
        with_digest: Whether to compute the hash of the run, which is slow. A `StatisticsOnlyTimeline` uses its own
            setting.
    """
    if isinstance(timeline, StatisticsOnlyTimeline):
        return timeline.summarize(virtual_ns, wall_seconds)
    counted = StatisticsOnlyTimeline(with_digest=with_digest)
    for event in timeline:
        counted.append(event.time_ns, event.node, event.cause, event.body, event.inferred)
    return counted.summarize(virtual_ns, wall_seconds)
