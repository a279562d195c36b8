"""Every problem that is read from a simulation's logs occurred in that simulation, even if lines are removed."""

from collections import defaultdict
from collections.abc import Iterator
from random import Random

import pytest

from tests.explain.reading import open_logs
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.events import Event, NodeInfo
from totemviz.events.status import Part, State
from totemviz.explain.incidents import RecordedIncidents
from totemviz.model.spans.spans import Span, SpanLog
from totemviz.protocols.totem.effects import MembershipInstalled
from totemviz.session.export.logfiles import LogLine, format_log_line, iter_log_lines
from totemviz.sim.world import World
from totemviz.units import MS, SECOND

TOLERANCE_NS = 2500 * MS
"""Most exported lines have whole seconds, and a logged pause includes the interval of corosync's check."""

ABSENT = {State.REMOVED, State.SEPARATED}
ALSO_TRUE_IF = {
    State.REMOVED: ABSENT,  # One log can't show which side of a partition is larger.
    State.SEPARATED: ABSENT,
    State.NO_QUORUM: {State.AWAITING_QUORUM, State.COROSYNC_DOWN, State.COROSYNC_EXITED},
    State.AWAITING_QUORUM: {State.NO_QUORUM},
    State.COROSYNC_PAUSED: {State.FROZEN, State.COROSYNC_BLOCKED},
    State.COROSYNC_DOWN: {State.SHUTTING_DOWN, State.OFF},
    State.PMXCFS_DOWN: {State.SHUTTING_DOWN, State.OFF},
    State.RESTARTED: {State.OFF, State.FENCED},
    State.SILENT: {State.OFF, State.FENCED, State.COROSYNC_DOWN, State.ISOLATED},
    State.GUEST_STRANDED: {State.GUEST_DOWN},
    State.GUEST_REASSIGNED: {State.GUEST_DOWN},
    State.LINK_DOWN: {State.KNET_DOWN},  # Only another line would show that it was the last link.
}
"""The simulated states that a log can't distinguish from the state that it shows."""

NOT_SIMULATED = {State.HOST_PROBLEM, State.CAUGHT_UP, State.COROSYNC_LOST}
LAST_UNTIL_EVIDENCE = {State.RESTARTED, State.GUEST_STRANDED}
"""These states say only that the simulated state occurs before they end."""

slow = pytest.mark.slow
nightly = pytest.mark.nightly
RUNS = [
    pytest.param(3, "partition nodes=3 at=20s; heal at=32s", 40, State.NO_QUORUM),
    pytest.param(3, "partition nodes=3 at=20s", 170, State.FENCED, marks=slow),
    pytest.param(3, "power_loss node=2 at=20s; restart node=2 at=40s", 90, State.REMOVED, marks=nightly),
    pytest.param(3, "pause node=2 duration=12s at=20s", 45, State.COROSYNC_PAUSED, marks=nightly),
    pytest.param(3, "shutdown node=2 reboot=true at=20s", 110, State.SHUTTING_DOWN, marks=nightly),
    pytest.param(3, "kill node=3 process=pve-ha-lrm at=20s", 50, State.HA_DIED, marks=nightly),
    pytest.param(4, "partition nodes=3,4 at=20s; heal at=40s", 60, State.SEPARATED, marks=nightly),
    pytest.param(3, "pause node=3 process=pmxcfs duration=54s at=22s", 90, State.WATCHDOG_OVERDUE, marks=nightly),
    pytest.param(3, "disk_fault node=2 fault=io_error at=20s", 110, State.PMXCFS_FAILED, marks=nightly),
    pytest.param(2, "stop_services node=2 at=20s; restart node=2 at=35s", 60, State.COROSYNC_DOWN, marks=nightly),
    pytest.param(5, "power_loss node=1 at=20s; partition nodes=4 at=45s", 220, State.GUEST_DOWN, marks=nightly),
    pytest.param(3, "fail_switch duration=90s at=20s", 160, State.FENCED, marks=nightly),
]


def iter_excerpts(lines: list[LogLine]) -> Iterator[list[LogLine]]:
    """Yield the logs in the incomplete forms in which people pass them on."""
    random = Random(0)
    for node in sorted({line.node for line in lines}):
        yield [line for line in lines if line.node == node]
    for process in sorted({line.process for line in lines}):
        yield [line for line in lines if line.process != process]
    for _ in range(6):
        start, end = sorted(random.sample(range(1, len(lines)), 2))
        yield lines[start:end]
        yield lines[:start] + lines[end:]
        yield [line for line in lines if random.random() < 0.7]


def read_back(lines: list[LogLine], epoch_s: int) -> Iterator[tuple[Span, NodeInfo | None, int]]:
    """Yield (span, its node, what to add to its times to get virtual times) for each problem that the lines show."""
    files: defaultdict[tuple[str, str], str] = defaultdict(str)
    for line in lines:
        files[line.node, line.process] += f"{format_log_line(line, epoch_s)}\n"
    inputs = open_logs(*files.values(), written_s=epoch_s + 3600)
    started = inputs.timeline[0].body
    nodes = {info.nodeid: info for info in started.nodes}
    incidents = RecordedIncidents(inputs.merged)
    for span in incidents.state.spans:
        if span.is_notable(incidents.end_ns) and span.state not in NOT_SIMULATED:
            yield span, nodes.get(span.node), started.epoch_ns - epoch_s * SECOND


def identify(node: NodeInfo | None) -> int:
    # The name counts, so that a wrong match of a host and a node ID is noticed.
    return 0 if node is None else int(node.name.removeprefix("pve").removeprefix("node "))


def was_left_out(memberships: list[Event], span: Span, node: NodeInfo | None, shift_ns: int) -> bool:
    """Return whether other nodes formed a membership without a node just then. A booting node has no span for that."""
    formed = [each.body.members for each in memberships if abs(each.time_ns - span.start_ns - shift_ns) < 2 * MS]
    is_missing = all(len(members) > 1 and identify(node) not in members for members in formed)
    return span.state is State.REMOVED and bool(formed) and is_missing


def has_occurred(truth: list[Span], span: Span, node: NodeInfo | None, shift_ns: int) -> bool:
    nodeid = identify(node)
    states = {span.state, *ALSO_TRUE_IF.get(span.state, ())}
    end_ns = span.end_ns if span.state in LAST_UNTIL_EVIDENCE and span.end_ns else span.start_ns
    # The HA master logs an expired lock only when it takes the lock in its next round.
    since_ns = span.start_ns - (10 * SECOND if span.state is State.LOCK_EXPIRED else 0)
    for actual in truth:
        is_same_guest = span.status.part is not Part.GUEST or actual.status.name == span.status.name
        has_begun = actual.start_ns <= end_ns + shift_ns + TOLERANCE_NS
        has_ended = actual.end_ns is not None and actual.end_ns < since_ns + shift_ns - TOLERANCE_NS
        # A node is also separated from a peer that was removed.
        is_lost_peer = span.state is State.SEPARATED and actual.node in span.status.peers
        is_same_node = actual.node == nodeid or is_lost_peer
        if is_same_node and actual.state in states and is_same_guest and has_begun and not has_ended:
            return True
    return False


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "faults", "duration_s", "expected"), RUNS)
def test_every_state_in_the_logs_occurred(nodes: int, faults: str, duration_s: int, expected: State) -> None:
    world = World(*build_scenario(ClusterOptions(nodes=nodes, ha=True, fault=tuple(faults.split("; ")))))
    world.run_until(duration_s * SECOND)
    spans = SpanLog()
    for event in world.timeline:
        spans.apply(event)
    truth = [span for span in spans if not span.is_neutral]
    memberships = [event for event in world.timeline if isinstance(event.body, MembershipInstalled)]
    lines = list(iter_log_lines(world.timeline))

    assert expected in {span.state for span, _, _ in read_back(lines, world.epoch_s)}
    invented = [
        f"excerpt {number}: {span.state} on {node and node.name} at {(span.start_ns + shift_ns) / SECOND} s"
        for number, excerpt in enumerate([lines, *iter_excerpts(lines)])
        for span, node, shift_ns in read_back(excerpt, world.epoch_s)
        if not has_occurred(truth, span, node, shift_ns) and not was_left_out(memberships, span, node, shift_ns)
    ]
    assert not invented, "; ".join(invented)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("nodes", "faults", "silent"),
    [
        pytest.param(3, "power_loss node=3; restart node=3 at=40s", [3], marks=nightly),
        (2, "power_loss node=1; restart node=1 at=40s", [1]),
        pytest.param(
            3,
            "kill_permanently node=3 process=corosync; restart_service node=3 process=corosync at=40s",
            [3],
            marks=nightly,
        ),
        pytest.param(
            5,
            "power_loss node=3; power_loss node=1 at=30s; restart node=3 at=45s; restart node=1 at=50s",
            [1, 3],
            marks=nightly,
        ),
        pytest.param(5, "partition nodes=1; power_loss node=3 at=35s; restart node=3 at=50s", [3], marks=nightly),
        pytest.param(
            3, "partition nodes=3; heal at=35s; power_loss node=3 at=50s; restart node=3 at=65s", [3], marks=nightly
        ),
        pytest.param(3, "partition nodes=3; heal at=40s", [], marks=nightly),
        (3, "partition nodes=3; restart_service node=3 process=corosync at=35s; heal at=45s", []),
        pytest.param(3, "partition nodes=3; heal at=100s", [], marks=nightly),  # The node is fenced, and boots again.
        pytest.param(3, "shutdown node=3 reboot=true", [], marks=nightly),
        (3, "restart_service node=3 process=corosync", []),
    ],
)
def test_node_is_silent_only_if_its_corosync_stopped_without_a_trace(
    nodes: int, faults: str, silent: list[int], exhaustive: bool
) -> None:
    world = World(*build_scenario(ClusterOptions(nodes=nodes, ha=True, fault=tuple(faults.split("; ")))))
    world.run_until((160 if exhaustive else 80) * SECOND)
    lines = [line for line in iter_log_lines(world.timeline) if line.process == "corosync"]
    found = (node for span, node, _ in read_back(lines, world.epoch_s) if span.state is State.SILENT)
    assert sorted(map(identify, found)) == silent
