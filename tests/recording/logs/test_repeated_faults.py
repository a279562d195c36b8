"""In the logs of a simulation with repeated faults, no wait is overstated, and the summary has every fenced node."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from tests.explain.reading import open_logs
from tests.recording.timelines import collect_spans
from tests.tiers import mark_all_but
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.status import Part, State, Status
from totemviz.explain.incidents import RecordedIncidents
from totemviz.explain.report import build_explain_report
from totemviz.model.narration.clauses import Phraser
from totemviz.model.spans.outages import list_outages
from totemviz.model.spans.periods import list_periods
from totemviz.model.spans.spans import Span
from totemviz.protocols.totem.effects import MembershipInstalled, RingId
from totemviz.recording.inputs import Inputs
from totemviz.session.export.logfiles import LogLine, format_log_line, iter_log_lines
from totemviz.sim.world import World
from totemviz.units import SECOND

RING_WAITS = {State.TOKEN_LATE, State.TOKEN_TIMEOUT, State.JOIN_STORM, State.FORMING, State.SERVICES_SYNCING}
OTHER_WAITS = {
    State.PMXCFS_SYNCING: {State.PMXCFS_SYNCING},
    State.NO_QUORUM: {State.NO_QUORUM, State.AWAITING_QUORUM},
    State.REMOVED: {State.REMOVED},
}
"""The simulated states that make up each other wait that a log can show."""
STOPPED = {State.INACTIVE, State.COROSYNC_DOWN, State.COROSYNC_EXITED}
TOLERANCE_NS = SECOND
"""Most exported lines have whole seconds."""


def repeat(fault: str, *times_s: int) -> list[str]:
    return [f"{fault} at={time_s}s" for time_s in times_s]


RUNS = {
    "short outages": (3, repeat("fail_switch duration=4s", 20, 45, 70, 95), 110),
    "long outages": (3, repeat("fail_switch duration=12s", 20, 50, 80), 110),
    "a flapping link": (3, ["flap_link node=2 duration=70s interval=14s downtime=5s at=20s"], 100),
    "pauses": (3, repeat("pause node=3 process=corosync duration=5s", 20, 40, 60, 80), 95),
    "partitions": (5, [*repeat("partition nodes=4,5", 20, 50, 80), *repeat("heal", 32, 62)], 165),
    "stalled synchronizations": (
        3,
        [
            *repeat("pause node=3 process=pmxcfs duration=15s", 20, 50),
            *repeat("restart_service node=2 process=pmxcfs", 22, 40, 56),
        ],
        80,
    ),
    "the log ends with the last reset": (
        3,
        ["disk_fault node=1 fault=stuck at=10s", *repeat("restart_service node=3 process=pmxcfs", 20, 40)],
        95,
    ),
    "HA misses a member while another node is out": (
        3,
        ["pause node=3 process=corosync duration=25s at=11s", "restart_service node=2 process=pmxcfs at=30s"],
        50,
    ),
    "HA misses two nodes after one has left": (
        3,
        ["restart_service node=1 process=pmxcfs at=19s", "fail_switch node=3 duration=25s at=19s"],
        60,
    ),
    "corosync restarts during an outage": (
        3,
        [
            *repeat("restart_service node=3 process=corosync", 10, 39, 68, 97),
            *repeat("fail_switch duration=7s", 28, 40, 52, 64, 76, 88),
        ],
        115,
    ),
    "corosync restarts within a second": (
        3,
        [*repeat("restart_service node=1 process=corosync", 18, 67), "restart_service node=3 process=pmxcfs at=23s"],
        80,
    ),
    "a node loses its last peer without forming a membership": (
        3,
        [*repeat("fail_switch duration=4s", 17, 40, 63, 86), *repeat("fail_switch node=2 duration=7s", 21, 49, 77)],
        100,
    ),
    "two nodes are fenced minutes apart": (
        3,
        ["partition nodes=1 at=10s", "heal at=90s", "partition nodes=2 at=340s"],
        420,
    ),
}
"""The number of nodes, the faults, and the duration of runs that have exposed a false report."""

NIGHTLY_RUNS = {
    "long outages",
    "a flapping link",
    "corosync restarts during an outage",
    "corosync restarts within a second",
}

FAULTS = (
    "fail_switch duration={duration_s}s",
    "fail_switch node={node} duration={duration_s}s",
    "pause node={node} process=corosync duration={duration_s}s",
    "pause node={node} process=pmxcfs duration={duration_s}s",
    "stall_disk node={node} duration={duration_s}s",
    "restart_service node={other} process=pmxcfs",
    "restart_service node={node} process=corosync",
)


@st.composite
def draw_faults(draw: st.DrawFn) -> list[str]:
    """Draw two faults for a cluster of three nodes. Each is repeated at a fixed interval.

    Only one node loses contact on its own, because one log can't show when two other nodes find each other.
    """
    node, other = draw(st.tuples(st.integers(1, 3), st.integers(1, 3)))
    faults = []
    for template in draw(st.tuples(st.sampled_from(FAULTS), st.sampled_from(FAULTS))):
        duration_s = draw(st.sampled_from([12, 4, 7, 25, 75]))
        fault = template.format(node=node, other=other, duration_s=duration_s)
        interval_s = duration_s + draw(st.integers(5, 25))
        faults += repeat(fault, *range(draw(st.integers(10, 30)), 100, interval_s))
    return faults


def measure_longest_ns(truth: list[Span], states: Collection[State], end_ns: int) -> Counter[int]:
    """Return the longest time that each node has spent in any of some states without a break."""
    longest_ns: Counter[int] = Counter()
    waited_ns: Counter[int | None] = Counter()
    for span in truth:
        # The token of a paused corosync is inactive, but a wait that continues afterward hasn't had a break.
        is_paused = span.state is State.INACTIVE and span.id in waited_ns and span.next_state in states
        if span.state in states or is_paused:
            wait_ns = waited_ns[span.id] + (span.end_ns or end_ns) - span.start_ns
            waited_ns[span.end_id] = wait_ns
            longest_ns[span.node] = max(longest_ns[span.node], wait_ns)
        elif span.state is State.INACTIVE and span.id in waited_ns:  # A hung corosync waits until it stops.
            wait_ns = waited_ns[span.id] + find_stop_ns(truth, span, end_ns) - span.start_ns
            longest_ns[span.node] = max(longest_ns[span.node], wait_ns)
    return longest_ns


def find_stop_ns(truth: list[Span], span: Span, end_ns: int) -> int:
    """Return when corosync first stopped on a span's node during the span, or otherwise the end of the span."""
    stops = (each for each in truth if each.key == (span.node, Part.COROSYNC, "") and each.state in STOPPED)
    return min([span.end_ns or end_ns, *(stop.start_ns for stop in stops if stop.start_ns >= span.start_ns)])


def measure_longest_absence_ns(world: World) -> Counter[int]:
    """Return the longest time for which each node didn't share its membership with a majority, after the startup.

    The simulator's spans don't show this for a node that restarts alone, or that is still forming a membership.
    """
    rings: dict[int, RingId] = {}
    majority: set[int] = set()
    left_ns: dict[int, int] = {}
    longest_ns: Counter[int] = Counter()

    def measure(now_ns: int) -> Counter[int]:
        return Counter({node: now_ns - since_ns for node, since_ns in left_ns.items()})

    for event in world.timeline:
        match event.body:
            case MembershipInstalled(ring_id=ring_id):
                rings[event.node] = ring_id
            case Status(part=Part.MEMBERSHIP, state=State.INACTIVE):
                rings.pop(event.node, None)
            case _:
                continue
        longest_ns |= measure(event.time_ns)
        left_ns |= dict.fromkeys(majority, event.time_ns)
        sizes = Counter(rings.values())
        majority = {node for node, ring in rings.items() if 2 * sizes[ring] > len(world.hosts)}
        for node in majority:
            left_ns.pop(node, None)
    return longest_ns | measure(world.now_ns)


def iter_inputs(lines: list[LogLine], epoch_s: int) -> Iterator[Inputs]:
    """Yield the logs of all nodes, then the log of each node, and then only the lines of Totem."""
    logs: defaultdict[str, str] = defaultdict(str)
    for line in lines:
        logs[line.node] += f"{format_log_line(line, epoch_s)}\n"
    totem = "".join(f"{format_log_line(line, epoch_s)}\n" for line in lines if line.log.subsystem == "TOTEM")
    for texts in (logs.values(), *([text] for text in logs.values()), [totem]):
        yield open_logs(*texts, written_s=epoch_s + 3600)


def iter_reported_waits(inputs: Inputs) -> Iterator[tuple[str, int, Collection[State]]]:
    """Yield (node name, duration, simulated states) for each wait whose duration a report can state."""
    incidents = RecordedIncidents(inputs.merged)
    names = {nodeid: node.info.name for nodeid, node in incidents.state.nodes.items()}
    spans = list(incidents.state.spans)
    for outage in list_outages(spans, incidents.end_ns):
        yield names[outage.node], outage.duration_ns, RING_WAITS
    phraser = Phraser.with_host_names(incidents.state, incidents.end_ns)
    for span in (*spans, *list_periods(incidents.state.spans, incidents.end_ns)):
        states = RING_WAITS if span.state in RING_WAITS else OTHER_WAITS.get(span.state)
        if states and phraser.has_known_end(span):
            yield names[span.node], span.get_duration_ns(incidents.end_ns), states


def check_report(nodes: int, faults: list[str], duration_s: int) -> Inputs:
    """Check the reports on the logs of a run, and return the complete logs."""
    world = World(*build_scenario(ClusterOptions(nodes=nodes, ha=True, fault=tuple(faults))))
    world.run_until(duration_s * SECOND)
    truth = collect_spans(world.timeline)
    # A real host dies before it can log its reset.
    lines = [line for line in iter_log_lines(world.timeline) if line.process != "kernel"]
    complete, *parts = iter_inputs(lines, world.epoch_s)
    absences_ns = measure_longest_absence_ns(world)

    for inputs in (complete, *parts):
        for name, wait_ns, states in iter_reported_waits(inputs):
            node = int(name.removeprefix("pve").removeprefix("node "))
            longest_ns = absences_ns if State.REMOVED in states else measure_longest_ns(truth, states, world.now_ns)
            assert wait_ns <= longest_ns[node] + TOLERANCE_NS, (name, states)
    sentences = build_explain_report(complete).headline.split(". ")
    for node in {span.node for span in truth if span.state is State.FENCED}:
        assert any(f"pve{node}" in sentence and "fenced" in sentence for sentence in sentences), sentences
    return complete


@pytest.mark.nightly  # The known hard runs are the sample for CI.
@settings(max_examples=12, derandomize=True, phases=[Phase.generate])  # Shrinking would take minutes.
@given(draw_faults())
def test_report_overstates_no_wait_and_omits_no_fenced_node(faults: list[str]) -> None:
    check_report(3, faults, 130)


@pytest.mark.slow
@pytest.mark.parametrize("name", mark_all_but(RUNS.keys() - NIGHTLY_RUNS, RUNS, pytest.mark.nightly))
def test_report_on_a_known_hard_run_is_true(name: str) -> None:
    assert any(iter_reported_waits(check_report(*RUNS[name])))
