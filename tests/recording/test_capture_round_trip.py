"""Every state that is read from the capture of a simulation occurred in that simulation, even if packets are removed.

Omissions aren't bugs, but each case names the states that its captures must show, so that reading nothing can't pass.
"""

from collections.abc import Iterator
from pathlib import Path
from random import Random
from typing import NamedTuple

import pytest

from tests.recording.timelines import collect_spans
from tests.recording.wire_tap import WireTap, write_packets
from tests.views.timeline.situations import read_files
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.events import WORLD
from totemviz.events.status import Part, State
from totemviz.model.spans.spans import Span
from totemviz.recording.capture_loader import load_recording
from totemviz.recording.packets.pcapng import iter_packet_blocks, write_capture
from totemviz.recording.rules import Rule
from totemviz.sim.world import World
from totemviz.units import SECOND

TOLERANCE_NS = 2 * SECOND
"""How far a time can be off. A failure is dated by the first ping that gets no answer."""

NOT_RUNNING = {State.OFF, State.FROZEN, State.COROSYNC_DOWN, State.COROSYNC_PAUSED, State.COROSYNC_BLOCKED}
UNREACHABLE = {State.ISOLATED, State.CUT, State.CUT_ONE_WAY, State.LOSSY, State.KNET_DOWN}

IMPLIED_BY = {
    State.SILENT: NOT_RUNNING | UNREACHABLE,
    State.FORMING: {State.TOKEN_TIMEOUT},
    State.SEPARATED: {State.REMOVED},
    State.NO_QUORUM: {State.AWAITING_QUORUM},
    State.COROSYNC_DOWN: {State.OFF},
    State.CAUGHT_UP: {State.PMXCFS_SYNCING},
    State.MESSAGE_LOST: UNREACHABLE,
}
"""The more specific states of a simulated node that make a recorded state true."""


class Case(NamedTuple):
    """The `faults` of a run, separated by semicolons, and the states that at least one of its captures must show."""

    faults: str
    expected: set[State]
    nodes: int = 3
    qdevice: bool = False
    ha: bool = False
    end_s: int = 40


QUICK = Case("partition nodes=3 at=12s; heal at=26s", {State.SILENT, State.REMOVED, State.NO_QUORUM}, end_s=32)
OTHERS = [
    Case("power_loss node=1 at=12s", {State.SILENT, State.TOKEN_TIMEOUT, State.REMOVED}),
    Case("pause node=2 duration=12s at=12s", {State.SILENT, State.KNET_DOWN, State.REMOVED}),
    Case("stop_services node=3 at=12s; restart node=3 at=22s", {State.COROSYNC_DOWN, State.REMOVED}),
    Case("partition nodes=1,2 at=12s; heal at=28s", {State.SEPARATED, State.NO_QUORUM}, nodes=4),
    Case("power_loss node=2 at=12s; power_loss node=4 at=18s", {State.REMOVED}, nodes=5),
    Case("qdevice_power at=12s; power_loss node=2 at=30s", {State.NO_QDEVICE_VOTE}, nodes=2, qdevice=True, end_s=55),
    Case("loss percent=10 at=12s", {State.MESSAGE_LOST, State.MESSAGE_RESENT}, ha=True),
    Case("disk_fault node=3 fault=stuck at=40s", {State.PMXCFS_BLOCKED}, ha=True, end_s=85),
]


def write_views(world: World, tap: WireTap, directory: Path) -> Iterator[list[Path]]:
    """Yield the files of the export, of each node, of all nodes, and of each node with missing packets."""
    epoch_ns = world.timeline[0].body.effective_epoch_ns
    export = directory / "export.pcapng"
    write_capture(export, iter_packet_blocks(world.timeline, range(len(world.timeline))))
    yield [export]
    generator = Random(0)
    complete = []
    for node in world.hosts:
        packets = [packet for packet in tap.packets if packet.seen_by == node and packet.time_ns > 6 * SECOND]
        complete.append(write_packets(directory / f"pve{node}.pcapng", packets, epoch_ns))
        yield complete[-1:]
        gap_ns = generator.randrange(8 * SECOND, 28 * SECOND)
        kept = [packet for packet in packets if not gap_ns < packet.time_ns < gap_ns + 6 * SECOND]
        kept = [packet for packet in kept if generator.random() > 0.01]
        yield [write_packets(directory / f"pve{node}-gap-at-{gap_ns // SECOND}s.pcapng", kept, epoch_ns)]
    yield complete


def has_occurred(claim: Span, time_ns: int, truth: list[Span]) -> bool:
    """Return whether the simulated node was in the claimed state at about that time."""
    lead_ns = 10 * SECOND if claim.state is State.PMXCFS_BLOCKED else TOLERANCE_NS  # Rule C5 states this limit.
    for span in truth:
        has_begun = span.start_ns - lead_ns <= time_ns
        has_ended = span.end_ns is not None and span.end_ns + TOLERANCE_NS < time_ns
        if has_begun and not has_ended and confirms(span, claim):
            return True
    return False


def confirms(actual: Span, claim: Span) -> bool:
    if claim.node == WORLD:  # A capture can show that the token was lost, but not on which hop.
        return actual.state is claim.state
    if actual.node != claim.node:
        # A capture can't tell whether the nodes on the other side are still running.
        return (claim.state, actual.state) == (State.SEPARATED, State.REMOVED) and actual.node in claim.status.peers
    if (claim.status.part, claim.state, actual.state) == (Part.TOKEN, State.OK, State.SERVICES_SYNCING):
        return True  # The token circulates in that state.
    is_same = (actual.status.part, actual.state) == (claim.status.part, claim.state)
    return is_same or actual.state in IMPLIED_BY.get(claim.state, ())


def list_claimed_times_ns(claim: Span, end_ns: int) -> range:
    """Return each second of a problem. A capture can miss the end of a healthy state, so only its start counts."""
    if claim.state in (State.UNKNOWN, State.INACTIVE, State.FILE_WRITTEN):
        return range(0)
    duration_ns = 0 if claim.state is State.OK else claim.get_duration_ns(end_ns)
    return range(claim.start_ns, claim.start_ns + duration_ns + 1, SECOND)


def choose_tier(case: Case) -> pytest.MarkDecorator:
    return pytest.mark.slow if case.qdevice else pytest.mark.nightly


@pytest.mark.parametrize(
    "case", [QUICK, *(pytest.param(case, marks=choose_tier(case)) for case in OTHERS)], ids=lambda case: case.faults
)
def test_every_captured_state_occurred(case: Case, tmp_path: Path) -> None:
    faults = tuple(case.faults.split("; "))
    world = World(*build_scenario(ClusterOptions(nodes=case.nodes, qdevice=case.qdevice, ha=case.ha, fault=faults)))
    tap = WireTap(world)
    tap.run_until(case.end_s * SECOND)
    truth = collect_spans(world.timeline)
    seen = set()
    false_claims = []
    for paths in write_views(world, tap, tmp_path):
        recording = load_recording(paths, conf=world.conf if len(paths) > 1 else None)
        offset_ns = recording.timeline[0].body.epoch_ns - world.timeline[0].body.effective_epoch_ns
        for claim in collect_spans(recording.notable_events):
            assert claim.is_inferred
            assert claim.status.rule in {rule.label for rule in Rule}
            seen.add(claim.state)
            times_ns = [offset_ns + time_ns for time_ns in list_claimed_times_ns(claim, recording.timeline[-1].time_ns)]
            wrong_s = [time_ns // SECOND for time_ns in times_ns if not has_occurred(claim, time_ns, truth)]
            if wrong_s:
                files = " ".join(path.stem for path in paths)
                false_claims.append(f"{files}: {claim.status.part} of {claim.node} is {claim.state} at {wrong_s} s")
    assert not false_claims, "\n".join(false_claims)
    assert case.expected <= seen


@pytest.mark.slow
def test_each_message_that_is_lost_within_a_second_is_counted(tmp_path: Path) -> None:
    times = ("3s", "3.4s", "3.8s")
    faults = tuple(f"{action} at={time}" for time in times for action in ("drop_message target=2", "write node=1"))
    world = World(*build_scenario(ClusterOptions(ha=False, fault=faults)))
    world.run_until(5 * SECOND)
    path = tmp_path / "export.pcapng"
    write_capture(path, iter_packet_blocks(world.timeline, range(len(world.timeline))))
    counts = {tile.kind: tile.count for tile in read_files([path]).tiles}
    assert counts["message_lost"] == counts["message_resent"] == len(times)
