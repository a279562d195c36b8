"""The summaries that `--json` prints for a headless run and for a replay."""

import hashlib
from collections import Counter
from typing import Any

import msgspec
from msgspec import to_builtins

from totemviz.events.events import Event, FsyncStarted, RunStarted, is_sending_of
from totemviz.events.installed_memberships import InstalledMembership, collect_memberships
from totemviz.events.timeline import Timeline, encode_event
from totemviz.explain.clock import to_datetime
from totemviz.explain.report import build_explain_report
from totemviz.filetypes.detection import FileType
from totemviz.protocols.corosync.effects import CpgDelivered
from totemviz.protocols.totem.effects import MembershipInstalled
from totemviz.recording.inputs import Inputs
from totemviz.report.renderers import render_json
from totemviz.units import SECOND


class RunSummary(msgspec.Struct, frozen=True):
    """The statistics of one run, which `--json` prints.

    Attributes:
        digest: The SHA-256 hash of the encoded events in hexadecimal.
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


def build_json_summary(inputs: Inputs, within: range) -> dict[str, Any]:
    """Return the object that `totemviz replay --json` prints.

    Args:
        inputs: A recording or a saved run.
        within: The IDs of the events whose membership changes are listed. All other fields cover the whole input.

    Returns:
        The start time (`began`, in ISO 8601 format), the statistics of the run, `memberships`, and `warnings`. A
        recording also has the fields of `totemviz explain --json`.
    """
    timeline = inputs.timeline
    if inputs.primary_type is FileType.RUN:
        started = timeline[0].body
        began_ns = started.effective_epoch_ns if isinstance(started, RunStarted) else 0
        fields = {
            "began": to_datetime(began_ns, utc_offset_ns=0).isoformat(),
            "warnings": list(map(str, inputs.warnings)),
        }
    else:
        fields = render_json(build_explain_report(inputs))
    statistics = inputs.capture.summary if inputs.capture else summarize_run(timeline, timeline[-1].time_ns, 0.0)
    memberships = collect_memberships(timeline.iter_range(within.start, within.stop, routine=False))
    return {**to_builtins(statistics), "memberships": to_builtins(memberships), **fields}
