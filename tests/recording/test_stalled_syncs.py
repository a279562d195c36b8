"""Tests of rules L11 and C8, which detect a synchronization of pmxcfs that waits for a member."""

import os
import re
from collections.abc import Iterable
from fnmatch import fnmatch
from functools import cache
from itertools import combinations, product
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.explain.reading import open_logs
from tests.recording.recordings import SHIPPED
from tests.recording.timelines import collect_spans
from tests.recording.wire_tap import WireTap, write_packets
from tests.tiers import mark_all_but
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.status import State
from totemviz.explain.incidents import RecordedIncidents
from totemviz.explain.report import build_explain_report
from totemviz.formatting import format_duration
from totemviz.model.spans.spans import Span
from totemviz.recording.input_files import InputOpener
from totemviz.recording.inputs import Inputs
from totemviz.report.renderers import render_json
from totemviz.session.export.logfiles import format_log_line, iter_log_lines
from totemviz.sim.world import World
from totemviz.units import SECOND

RECORDING = SHIPPED / "one-disk-fences-all"
START_NS = 8 * SECOND
"""When the logs and the captures of a simulation begin, which is after the cluster has started."""


def read_spans(paths: Iterable[Path], state: State = State.PMXCFS_SYNCING) -> list[Span]:
    with InputOpener() as opener:
        inputs = opener.open_inputs(map(str, paths))
        inputs.needs_packets = False
        spans = collect_spans(inputs.merged.notable_events)
    return [span for span in spans if span.state is state]


def read_real_logs() -> list[str]:
    return [path.read_text() for path in sorted(RECORDING.glob("*.log"))]


def find_nodes(state: State, *logs: str) -> set[int]:
    """Return the nodes that have been in a state according to some logs."""
    return {span.node for span in collect_spans(open_logs(*logs).merged.notable_events) if span.state is state}


def name_nodes(state: State, inputs: Inputs) -> set[str]:
    """Return the names of the nodes that have been in a state."""
    cluster = RecordedIncidents(inputs.merged).state
    return {cluster.nodes[span.node].info.name for span in cluster.spans if span.state is state}


def list_cuts(lines: list[str], *, exhaustive: bool) -> list[int]:
    """Return how many lines to keep of a log. The sample has the cuts right after the start of a synchronization."""
    return [end for end in range(1, len(lines)) if exhaustive or "starting data syncronisation" in lines[end - 1]]


def list_waits(spans: list[Span]) -> list[tuple[int, tuple[int, ...]]]:
    return sorted((span.node, span.status.peers) for span in spans)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("names", "waits"),
    [
        ("pve1.log pve2.log pve3.log", [(1, (3,)), (2, (3,))]),
        ("pve1.log", [(1, ())]),
        ("pve2.log", [(2, (3,))]),
        ("pve3.log", []),
        ("pve2.pcap.gz authkey", [(1, (3,)), (2, (3,))]),
        ("pve1.log pve2.pcap.gz authkey", [(1, (3,)), (2, (3,))]),
    ],
)
def test_real_files_show_who_waits_for_whom(names: str, waits: list[tuple[int, tuple[int, ...]]]) -> None:
    assert list_waits(read_spans(RECORDING / name for name in names.split())) == waits


@pytest.mark.slow
@pytest.mark.parametrize("pattern", ["*.log", "*"])
def test_report_names_all_fenced_nodes_and_the_member(pattern: str) -> None:
    with InputOpener() as opener:
        paths = (path for path in RECORDING.glob(pattern) if path.suffix != ".toml")
        report = render_json(build_explain_report(opener.open_inputs(map(str, paths))))
    assert "pve1, pve2 and pve3" in report["summary"] and "synchronization" in report["summary"]
    assert any("pve3" in hint and "disk" in hint for hint in report["hints"])
    assert any("starting data syncronisation" in text for text in report["log_messages"])


@pytest.mark.slow
@pytest.mark.parametrize("names", ["pve2.pcap.gz authkey", "pve2.pcap.gz authkey pve3.log"])
def test_report_on_the_capture_opens_with_the_stall(names: str) -> None:
    with InputOpener() as opener:
        report = build_explain_report(opener.open_inputs(str(RECORDING / name) for name in names.split()))
    assert "synchronization" in report.headline and "node 3" in report.headline


def test_hang_is_not_dated_at_the_restart() -> None:
    report = build_explain_report(open_logs(*read_real_logs()))
    steps = [item.text for section in report.sections for item in section.items if "hung on pve3" in item.text]
    assert steps and all("already" in step for step in steps)


def test_watchdog_is_not_given_as_a_cause_of_the_stall() -> None:
    lines = sorted("".join(read_real_logs()).splitlines(keepends=True))
    tail = "".join(line for line in lines if line >= "2027-01-01T23:45:07.928")
    sentences = build_explain_report(open_logs(tail)).headline.split(". ")
    (stall,) = (sentence for sentence in sentences if "synchronization" in sentence)
    assert "watchdog" not in stall.partition("synchronization")[0]


def test_lowest_id_is_not_blamed_for_a_request_that_was_filtered_out() -> None:
    lines = "".join(read_real_logs()).splitlines(keepends=True)
    excerpt = "".join(line for line in lines if re.search("members|syncron|watchdog", line))
    assert not find_nodes(State.PMXCFS_BLOCKED, excerpt)


@pytest.mark.parametrize(("hosts", "blocked"), [(2, "node 3"), (3, "pve3")])
def test_qnetd_host_is_not_taken_for_the_blocked_member(hosts: int, blocked: str) -> None:
    line = "corosync-qnetd[5]: Client ::ffff:10.77.0.1:5555 doesn't sent any message during 12000ms. Disconnecting"
    inputs = open_logs(*read_real_logs()[:hosts], f"2027-01-01T23:45:30.0+00:00 qnetd1 {line}\n")
    assert f"hung on {blocked}" in build_explain_report(inputs).headline


def test_blocked_task_shows_that_the_end_is_overdue() -> None:
    start = "".join(line for line in read_real_logs()[0].splitlines(keepends=True) if "pmxcfs[" in line)
    task = "2027-01-01T23:48:00.0+00:00 pve1 kernel: INFO: task pvesh:77 blocked for more than 122 seconds.\n"
    assert not find_nodes(State.PMXCFS_SYNCING, start)
    assert find_nodes(State.PMXCFS_SYNCING, start + task) == {1}


@pytest.mark.parametrize(
    "later", ["pve-ha-lrm[5]: starting service vm:100", "pmxcfs[3880]: [dcdb] notice: all data is up to date"]
)
def test_excerpt_from_the_next_day_neither_shows_nor_hides_a_stall(later: str) -> None:
    start = "".join(line for line in read_real_logs()[0].splitlines(keepends=True) if "pmxcfs[" in line)
    task = "2027-01-01T23:48:00.0+00:00 pve1 kernel: INFO: task pvesh:77 blocked for more than 122 seconds.\n"
    excerpt = f"2027-01-02T09:00:00.0+00:00 pve1 {later}\n"
    assert not find_nodes(State.PMXCFS_SYNCING, start + excerpt)
    spans = collect_spans(open_logs(start + task + excerpt).merged.notable_events)
    assert [span.next_state for span in spans if span.state is State.PMXCFS_SYNCING] == [State.UNKNOWN]


@pytest.mark.parametrize(("pid", "ends"), [(3880, [State.OK]), (4000, [])])
def test_stall_ends_after_a_long_silence_only_in_the_same_process(pid: int, ends: list[State]) -> None:
    start = "".join(line for line in read_real_logs()[0].splitlines(keepends=True) if "pmxcfs[" in line)
    end = f"2027-01-01T23:56:10.0+00:00 pve1 pmxcfs[{pid}]: [dcdb] notice: received all states\n"
    spans = collect_spans(open_logs(start + end).merged.notable_events)
    assert [span.next_state for span in spans if span.state is State.PMXCFS_SYNCING] == ends


def test_synchronization_in_another_partition_does_not_clear_the_blocked_member() -> None:
    texts = "members: 4/44, 5/55", "starting data syncronisation", "received all states"
    other = "".join(f"2027-01-01T23:45:20.0+00:00 pve4 pmxcfs[44]: [dcdb] notice: {text}\n" for text in texts)
    assert find_nodes(State.PMXCFS_BLOCKED, *read_real_logs()[:2], other) == {3}


def test_member_is_not_blamed_while_messages_are_being_resent() -> None:
    resent = "2027-01-01T23:45:08.5+00:00 pve1 corosync[7]:   [TOTEM ] Retransmit List: 2a\n" * 5
    assert not find_nodes(State.PMXCFS_BLOCKED, resent, read_real_logs()[1])


@pytest.mark.slow
@pytest.mark.parametrize("host", ["pve1", "pve2"])
def test_real_log_that_ends_during_an_ordinary_synchronization_shows_no_stall(host: str, exhaustive: bool) -> None:
    texts = {path.stem: path.read_text() for path in (SHIPPED / "catch-up").glob("*.log")}
    lines = texts.pop(host).splitlines(keepends=True)
    assert any("starting data syncronisation" in line for line in lines)
    for end in list_cuts(lines, exhaustive=exhaustive):
        assert not find_nodes(State.PMXCFS_SYNCING, "".join(lines[:end]), *texts.values()), lines[end - 1]


class Case(NamedTuple):
    """A run in which pmxcfs on the node `blocked` (or on none, if that is 0) holds up a synchronization."""

    faults: str
    blocked: int
    nodes: int = 3
    end_s: int = 55
    totem: tuple[str, ...] = ()


RESTART = "restart_service node=2 process=pmxcfs at=20s"


def hang(blocked: int, restarted: int) -> str:
    return f"disk_fault node={blocked} fault=stuck at=10s; restart_service node={restarted} process=pmxcfs at=20s"


CASES = {
    "ordinary restart": Case(RESTART, 0),
    "one pmxcfs is left": Case("kill_permanently node=1 process=pmxcfs at=9s; stop_services node=2 at=20s", 0),
    "power loss during a restart": Case(f"power_loss node=1 at=20s; {RESTART}", 0),
    "the lowest ID is blocked": Case(f"{hang(1, 3)}; repair_disk node=1 at=48s", 1),
    "the lowest ID restarts": Case(f"{hang(2, 1)}; repair_disk node=2 at=48s", 2),
    "the node is turned off": Case(f"{hang(3, 2)}; power_loss node=3 at=42s", 3),
    "the lowest ID blocks between two rounds": Case(
        f"disk_fault node=1 fault=stuck at=18s; {RESTART}; repair_disk node=1 at=48s", 1
    ),
    "another member blocks between two rounds": Case(
        f"{RESTART} downtime=3s; pause node=3 process=pmxcfs duration=28s at=22s", 3
    ),
    "five nodes are fenced": Case(hang(4, 2), 4, nodes=5, end_s=100),
}


def build_world(case: Case) -> World:
    options = ClusterOptions(nodes=case.nodes, ha=True, fault=tuple(case.faults.split("; ")), totem=case.totem)
    return World(*build_scenario(options))


def format_logs(world: World) -> dict[str, str]:
    """Return the text of each node's log, by file name."""
    logs = {f"pve{node}.log": "" for node in world.hosts}
    for line in iter_log_lines(world.timeline):
        if line.time_ns > START_NS and f"{line.node}.log" in logs:
            logs[f"{line.node}.log"] += f"{format_log_line(line, world.epoch_s)}\n"
    return logs


def record(case: Case, directory: Path) -> list[Span]:
    """Write the log and the capture of each node of a simulation, and return its synchronizations."""
    world = build_world(case)
    tap = WireTap(world)
    tap.run_until(case.end_s * SECOND)
    for name, text in format_logs(world).items():
        (directory / name).write_text(text)
        os.utime(directory / name, (world.epoch_s + 3600,) * 2)  # The lines have no year.
    for node in world.hosts:
        packets = [packet for packet in tap.packets if packet.seen_by == node and packet.time_ns > START_NS]
        write_packets(directory / f"pve{node}.pcapng", packets, world.epoch_s * SECOND)
    return [span for span in collect_spans(world.timeline) if span.state is State.PMXCFS_SYNCING]


@cache
def simulate_logs(case: Case) -> dict[str, str]:
    world = build_world(case)
    world.run_until(case.end_s * SECOND)
    return format_logs(world)


def record_logs(case: Case, pattern: str) -> Inputs:
    """Simulate a case, and open the logs whose names match a pattern."""
    return open_logs(*(text for name, text in simulate_logs(case).items() if fnmatch(name, pattern)))


SAMPLED_CASES = CASES["power loss during a restart"], CASES["the lowest ID is blocked"]


@pytest.mark.slow
@pytest.mark.parametrize("case", mark_all_but(SAMPLED_CASES, CASES.values(), pytest.mark.nightly), ids=CASES)
def test_simulated_files_show_who_waits_for_whom(case: Case, tmp_path: Path) -> None:
    truth = record(case, tmp_path)
    logs = [path for path in sorted(tmp_path.glob("*.log")) if path.stat().st_size]
    captures = sorted(tmp_path.glob("*.pcapng"))
    healthy = [node for node in range(1, case.nodes + 1) if node != case.blocked]
    waits = [(node, (case.blocked,)) for node in healthy if case.blocked]

    for paths in (logs, captures, [*logs, captures[0]], *([path] for path in captures)):
        spans = read_spans(paths)
        assert list_waits(spans) == waits, paths
        for span in (span for span in spans if span.has_recovered):
            true_ns = sum(each.get_duration_ns(case.end_s * SECOND) for each in truth if each.node == span.node)
            assert span.get_duration_ns(span.end_ns) == pytest.approx(true_ns, abs=1.5 * SECOND), paths
    for paths in (logs, captures[-1:]):
        assert {span.node for span in read_spans(paths, State.PMXCFS_BLOCKED)} == {case.blocked} - {0}
    for paths in (*combinations(logs, 1), *combinations(logs, 2)):
        assert all(span.status.peers in ((), (case.blocked,)) and waits for span in read_spans(paths)), paths


@pytest.mark.slow
def test_log_that_ends_during_an_ordinary_restart_shows_no_stall(exhaustive: bool) -> None:
    texts = {name.removesuffix(".log"): text for name, text in simulate_logs(Case(RESTART, 0, end_s=25)).items()}
    for host, text in texts.items():
        lines = text.splitlines(keepends=True)
        assert any("starting data syncronisation" in line for line in lines)
        others = [texts[other] for other in texts if other != host]
        unrelated = f"Nov 14 22:17:01 {host} corosync[77]:   [KNET  ] pmtud: Global data MTU changed to: 1397\n"
        for end, later, logs in product(list_cuts(lines, exhaustive=exhaustive), ("", unrelated), ([], others)):
            assert not find_nodes(State.PMXCFS_SYNCING, "".join(lines[:end]) + later, *logs), lines[end - 1]


NO_PMXCFS = "kill_permanently node=1 process=pmxcfs at=3s"
LONG_TOKEN = ("token=10000",)
UNCLEAR_CASES = {
    "the lowest ID has no pmxcfs": Case(f"{NO_PMXCFS}; {hang(2, 3)}", 2, nodes=4),
    "the ring is slow": Case(f"delay delay=700ms at=15s; {RESTART}", 0, end_s=60),
    "power loss during the round": Case(f"{RESTART}; power_loss node=3 at=20.0002s", 0, totem=LONG_TOKEN),
}


@pytest.mark.slow
@pytest.mark.parametrize(
    "case",
    mark_all_but([UNCLEAR_CASES["the ring is slow"]], UNCLEAR_CASES.values(), pytest.mark.nightly),
    ids=UNCLEAR_CASES,
)
def test_no_other_member_is_blamed(case: Case, tmp_path: Path) -> None:
    record(case, tmp_path)
    for path in list(tmp_path.glob("*.log")):
        lines = [line for line in path.read_text().splitlines(keepends=True) if " pmxcfs[" in line]
        path.with_suffix(".txt").write_text("".join(lines))
    for pattern in ("*.log", "*.txt", "*.pcapng"):
        files = [path for path in sorted(tmp_path.glob(pattern)) if path.stat().st_size]
        for paths in (files, *combinations(files, 1)):
            assert {span.node for span in read_spans(paths, State.PMXCFS_BLOCKED)} <= {case.blocked}, paths
            assert {span.status.peers for span in read_spans(paths)} <= {(), (case.blocked,)}, paths


@pytest.mark.slow
def test_logs_name_the_lowest_id_if_the_capture_has_no_message_from_it(tmp_path: Path) -> None:
    record(Case(f"pause node=1 process=pmxcfs duration=90s at=7s; {RESTART}", 1, end_s=75), tmp_path)
    capture = tmp_path / "pve3.pcapng"
    assert list_waits(read_spans([capture])) == [(3, ())]
    assert list_waits(read_spans([capture, *tmp_path.glob("*.log")])) == [(2, (1,)), (3, (1,))]


@pytest.mark.slow
def test_later_retransmission_does_not_hide_a_stall(tmp_path: Path) -> None:
    loss = "drop_message target=2 at=58s; write node=1 at=58s"
    record(Case(f"{hang(3, 2)}; repair_disk node=3 at=48s; {loss}", 3, end_s=62), tmp_path)
    captures = sorted(tmp_path.glob("*.pcapng"))
    assert {span.node for span in read_spans(captures, State.PMXCFS_BLOCKED)} == {3}


DEAD_NODE = Case("pause node=3 process=pmxcfs duration=100s at=10s; power_loss node=2 at=15s", 3, end_s=100)


@pytest.mark.slow
def test_dead_node_is_not_taken_for_the_blocked_member() -> None:
    inputs = record_logs(DEAD_NODE, "pve[12].log")
    assert name_nodes(State.PMXCFS_BLOCKED, inputs) == {"node 3"}


@pytest.mark.slow
@pytest.mark.parametrize(("pattern", "removed"), [("pve1.log", "node 3"), ("pve[12].log", "pve3")])
def test_healthy_node_that_ha_misses_is_not_reported_as_removed(pattern: str, removed: str) -> None:
    case = Case(f"{hang(3, 2)}; power_loss node=3 at=37s", 3, end_s=60)
    assert name_nodes(State.REMOVED, record_logs(case, pattern)) == {removed}


@pytest.mark.slow
@pytest.mark.parametrize(("delay_s", "blocked", "pattern"), [(3, 2, "pve[12].log"), (7, 1, "pve1.pcapng")])
def test_member_that_has_answered_is_not_blamed(delay_s: int, blocked: int, pattern: str, tmp_path: Path) -> None:
    late_answer = f"pause node=3 process=pmxcfs duration={delay_s}s at=19s"
    block = f"pause node={blocked} process=pmxcfs duration=40s at=21s"
    record(Case(f"{late_answer}; {RESTART}; {block}", blocked, end_s=70), tmp_path)
    paths = sorted(tmp_path.glob(pattern))
    assert {span.status.peers for span in read_spans(paths)} == {()}
    assert {span.node for span in read_spans(paths, State.PMXCFS_BLOCKED)} <= {blocked}
    with InputOpener() as opener:
        assert build_explain_report(opener.open_inputs(map(str, paths))).headline.count("synchronization") == 1


SHORT_STALL = Case(f"{hang(3, 2)}; repair_disk node=3 at=35s", 3)
COROSYNC_RESTART = Case(
    "pause node=3 process=pmxcfs duration=40s at=10s; restart_service node=2 process=corosync at=15s", 3
)


@pytest.mark.slow
@pytest.mark.parametrize(("case", "name"), [(SHORT_STALL, "pve2.log"), (COROSYNC_RESTART, "pve1.log")])
def test_opening_does_not_repeat_its_first_clause(case: Case, name: str) -> None:
    incidents = RecordedIncidents(record_logs(case, name).merged)
    first, rest = incidents.summarize(incidents.ranked[0]).lower().split(". ", 1)
    assert first not in rest


@pytest.mark.slow
def test_stall_has_a_hint_if_no_member_is_named() -> None:
    report = render_json(build_explain_report(record_logs(SHORT_STALL, "*.log")))
    assert any("disk" in hint for hint in report["hints"])


@pytest.mark.slow
def test_reset_of_the_observer_does_not_end_a_lost_connection() -> None:
    inputs = record_logs(DEAD_NODE, "pve1.log")
    (loss,) = (span for span in collect_spans(inputs.merged.notable_events) if span.state is State.KNET_DOWN)
    assert format_duration(loss.get_duration_ns(loss.end_ns)) not in build_explain_report(inputs).headline
