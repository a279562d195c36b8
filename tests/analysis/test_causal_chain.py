"""Tests for causal chains: their text, and the rules that select the causes.

To update the golden files, run `pytest --snapshot-update tests/analysis`. Their times are truncated
to tenths of a second, so that small changes to a delay model don't affect them.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path

import pytest
from totemviz.analysis.causal_chain import CausalChain, build_causal_chain, format_chain
from totemviz.analysis.causal_graph import CausalGraph

from tests.sim.runs import SCENARIOS, find_events, run_cluster, run_file
from totemviz.debugger.cursor import Cursor
from totemviz.pmxcfs.effects import ChangeApplied
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import (
    CutLinks,
    CutPower,
    DropMessage,
    KillProcess,
    PauseProcess,
    RestoreLinks,
    SetDiskProfile,
    SetPacketLoss,
    ShutDownNode,
    StallDisk,
    StartNode,
    WriteFile,
)
from totemviz.sim.interventions.base import Intervention
from totemviz.sim.scenario import ClusterSpec, HaSpec, Scenario, build_cluster_conf, load_scenario
from totemviz.sim.world import World
from totemviz.state.fact_log import BRIEF_NS
from totemviz.totem.effects import MembershipInstalled, RingId, StateEntered
from totemviz.trace import events as ev
from totemviz.trace.events import Event, get_event_kind
from totemviz.trace.timeline import Timeline
from totemviz.units import MS, SECOND, Duration

GOLDEN = Path(__file__).parent / "golden"


def to_duration(seconds: float) -> Duration:
    return Duration(round(seconds * SECOND))


def simulate(*actions: Intervention, seconds: float, host_model: HostModel = HostModel.MEASURED) -> Timeline:
    scenario = Scenario(interventions=actions, host_model=host_model)  # type: ignore[arg-type]
    world = World(scenario, build_cluster_conf(scenario))
    world.run_until(round(seconds * SECOND))
    return world.timeline


def find_last(timeline: Timeline, predicate: Callable[[Event], bool]) -> int:
    return next(event.id for event in reversed(timeline) if predicate(event))


def match_kind(kind: str, node: int = 0) -> Callable[[Event], bool]:
    return lambda event: get_event_kind(event.body) == kind and node in (0, event.node)


def run_domino() -> tuple[Timeline, int]:
    scenario, conf = load_scenario(SCENARIOS / "domino-article.toml")
    world = World(scenario, conf)
    world.run_until(16 * SECOND)
    return world.timeline, find_last(world.timeline, match_kind("membership_installed"))


def run_lost_message() -> tuple[Timeline, int]:
    timeline = simulate(DropMessage(target=2, at=to_duration(5)), WriteFile(node=1, at=to_duration(5)), seconds=6)
    return timeline, find_last(timeline, match_kind("change_applied", 2))


def run_write() -> tuple[Timeline, int]:
    timeline = simulate(WriteFile(node=3, at=to_duration(5)), seconds=5.1)
    return timeline, find_last(timeline, match_kind("change_applied", 3))


def run_partition() -> tuple[Timeline, int]:
    # The second cut changes nothing.
    timeline = simulate(CutLinks(nodes=(3,), at=to_duration(5)), CutLinks(nodes=(1, 2), at=to_duration(5)), seconds=14)
    return timeline, find_last(timeline, match_kind("quorum_changed", 3))


def run_merge() -> tuple[Timeline, int]:
    timeline = simulate(CutLinks(nodes=(3,), at=to_duration(5)), RestoreLinks(at=to_duration(15)), seconds=20)
    return timeline, find_last(timeline, match_kind("quorum_changed", 3))


def run_disk_stall() -> tuple[Timeline, int]:
    stall = StallDisk(node=3, duration=to_duration(12), at=to_duration(5))
    timeline = simulate(stall, WriteFile(node=1, at=to_duration(6)), seconds=20, host_model=HostModel.ARTICLE)
    return timeline, find_last(timeline, match_kind("membership_installed", 1))


def run_clock_skew_watchdog() -> tuple[Timeline, int]:
    timeline = run_file("clock-ahead").timeline
    return timeline, find_last(timeline, match_kind("membership_installed"))


def run_clock_skew_lock() -> tuple[Timeline, int]:
    timeline = run_file("clock-lock").timeline
    return timeline, find_last(
        timeline, lambda event: isinstance(event.body, ChangeApplied) and event.body.operation == "unlock"
    )


def run_cascade(name: str, kind: str) -> tuple[Timeline, int]:
    timeline = run_file(f"cascade-{name}").timeline
    return timeline, find_last(timeline, match_kind(kind))


CASES = {
    "cascade-article": lambda: run_cascade("article", "node_fenced"),
    "cascade-ring": lambda: run_cascade("ring", "membership_installed"),
    "cascade-watchdog": lambda: run_cascade("watchdog", "node_fenced"),
    "domino": run_domino,
    "lost-message": run_lost_message,
    "write": run_write,
    "partition": run_partition,
    "merge": run_merge,
    "disk-stall": run_disk_stall,
    "clock-watchdog": run_clock_skew_watchdog,
    "clock-lock": run_clock_skew_lock,
}


def explain(timeline: Timeline, event_id: int) -> tuple[CausalChain, str]:
    cursor = Cursor(timeline)
    cursor.move_to(event_id)
    chain = build_causal_chain(CausalGraph(timeline), event_id)
    text = "\n".join(line.rstrip() for line in format_chain(chain, cursor)) + "\n"
    return chain, re.sub(r"^( *\d+\.\d)\d{5} s", r"\1 s", text, flags=re.MULTILINE)


@pytest.mark.parametrize("name", CASES)
def test_chain_text_matches_golden_file(name: str, update_snapshots: bool) -> None:
    chain, text = explain(*CASES[name]())
    assert chain.root_kind == "done"
    assert isinstance(chain.first.body, ev.Intervened)
    times = [step.event.time_ns for step in chain.steps]
    assert times == sorted(times)
    golden = GOLDEN / f"why-{name}.txt"
    if update_snapshots:
        golden.write_text(text, encoding="utf-8")
    assert text == golden.read_text(encoding="utf-8")


def test_causes_do_not_depend_on_the_order_of_the_questions() -> None:
    loss, write = SetPacketLoss(percent=20, at=to_duration(1)), WriteFile(node=1, count=9, at=to_duration(1))
    timeline = simulate(loss, write, seconds=3)
    forward, backward = CausalGraph(timeline), CausalGraph(timeline)
    causes = [backward.find_causes(event) for event in reversed(timeline)]
    assert [forward.find_causes(event) for event in timeline] == causes[::-1]
    assert "a node is missing the message" in {cause.relation for each in causes for cause in each}


def test_a_chain_leads_through_random_packet_loss_to_the_intervention() -> None:
    timeline = simulate(
        SetPacketLoss(percent=20, at=to_duration(3)),
        WriteFile(node=1, count=30, interval=Duration(20 * MS), at=to_duration(3)),
        seconds=8,
    )
    graph = CausalGraph(timeline)
    resent = [
        event.id
        for event in timeline
        if isinstance(event.body, ev.TimerExpired) and event.body.timer == "token retransmit"
    ]
    assert {build_causal_chain(graph, event_id).first.body.action for event_id in resent} == {"loss"}
    lost = find_last(timeline, lambda event: getattr(event.body, "reason", "") == ev.RANDOM_LOSS_REASON)
    chain, _ = explain(timeline, lost)
    assert [type(step.event.body) for step in chain.steps] == [ev.Intervened, ev.LinkChanged, ev.DatagramDropped]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("actions", "root"),
    [
        ((SetPacketLoss(percent=5, at=to_duration(25)),), "loss"),
        (
            (
                PauseProcess(node=2, process="pmxcfs", at=to_duration(5), duration=to_duration(90)),
                CutPower(node=5, at=to_duration(8)),
            ),
            "pause",
        ),
    ],
)
def test_a_warning_is_traced_to_what_the_ha_daemons_wait_for(actions: tuple[Intervention, ...], root: str) -> None:
    host_model = HostModel.ARTICLE if root == "loss" else HostModel.MEASURED
    cluster, ha = ClusterSpec(nodes=5), HaSpec((1, 2, 3, 4, 5))
    timeline = run_cluster(75, *actions, seed=61, host_model=host_model, cluster=cluster, ha=ha).timeline
    graph, warnings = CausalGraph(timeline), [event for event, _ in find_events(timeline, ev.WatchdogWarned)]
    assert len({event.node for event in warnings}) > 1
    assert {build_causal_chain(graph, event.id).first.body.action for event in warnings} == {root}


def test_a_link_that_loses_its_pings_is_traced_to_the_loss_instead_of_a_later_restart() -> None:
    timeline = simulate(
        SetPacketLoss(percent=20, at=to_duration(1)),
        KillProcess(node=3, at=to_duration(2)),
        StartNode(node=3, at=to_duration(3)),
        seconds=40,
    )
    graph, changes = CausalGraph(timeline), find_events(timeline, ev.HostLinkChanged, 3, after_s=5)
    downs = [event for event, body in changes if body.change == "down"]
    assert {build_causal_chain(graph, event.id).first.body.action for event in downs} == {"loss"}


@pytest.mark.parametrize(("pause_s", "cause"), [(2, ev.DatagramDropped), (6, ev.DatagramQueued)])
def test_a_timeout_is_traced_to_a_waiting_token_only_while_it_still_waits(pause_s: int, cause: type) -> None:
    pause = PauseProcess(node=3, at=to_duration(16), duration=to_duration(pause_s))
    timeline = run_cluster(23, pause, cluster=ClusterSpec(nodes=4), ha=HaSpec((1, 2, 3, 4))).timeline
    gather, _ = find_events(timeline, StateEntered, 3, after_s=16)[0]
    chain = build_causal_chain(CausalGraph(timeline), gather.id)
    bodies = [type(step.event.body) for step in chain.steps]
    assert chain.first.body.action == "pause"
    assert ev.ProcessResumed not in bodies
    assert [body for body in bodies if body in (ev.DatagramDropped, ev.DatagramQueued)] == [cause]


def test_only_a_long_block_is_traced_to_the_replacement_of_the_disk() -> None:
    timeline = simulate(
        SetDiskProfile(node=2, profile="4", at=to_duration(2)),
        WriteFile(node=1, count=5, interval=Duration(100 * MS), at=to_duration(2)),
        seconds=8,
        host_model=HostModel.ARTICLE,
    )
    graph, roots = CausalGraph(timeline), set()
    for event, body in find_events(timeline, ev.ProcessResumed, 2, after_s=2):
        cause = graph.find_causes(timeline[event.cause])[0]
        roots.add((body.blocked_ns >= BRIEF_NS, isinstance(timeline[cause.event_id].body, ev.DiskChanged)))
    assert roots == {(True, True), (False, False)}


@pytest.mark.slow
def test_a_node_that_leaves_long_after_its_shutdown_began_is_traced_to_the_shutdown() -> None:
    pause = PauseProcess(node=3, process="pve-ha-lrm", at=to_duration(5), duration=to_duration(32))
    timeline = run_cluster(62, pause, ShutDownNode(node=3, at=to_duration(6)), ha=HaSpec((3,))).timeline
    left = next(event for event, body in find_events(timeline, MembershipInstalled, after_s=37) if body.left)
    assert build_causal_chain(CausalGraph(timeline), left.id).first.body.action == "shutdown"


def test_a_repeated_ha_transition_is_traced_to_the_stop_of_the_guest() -> None:
    started = ev.HaStateChanged("service", "vm:130", "request_start", "started")
    bodies = started, ev.GuestStopped("vm:130", "host"), started
    timeline = simulate(seconds=0)
    _, stop, repeated = (timeline.append(0, 3, ev.NO_CAUSE, body) for body in bodies)
    assert [cause.event_id for cause in CausalGraph(timeline).find_causes(timeline[repeated])] == [stop]


def test_a_merge_without_any_repair_is_traced_to_the_split() -> None:
    timeline = simulate(seconds=0)
    split = timeline.append(0, 1, ev.NO_CAUSE, MembershipInstalled(RingId(1, 9), (1, 2), (), (3,), (3,)))
    merge = timeline.append(0, 1, ev.NO_CAUSE, MembershipInstalled(RingId(1, 13), (1, 2, 3), (3,), (), ()))
    assert [cause.event_id for cause in CausalGraph(timeline).find_causes(timeline[merge])] == [split]


def test_a_warning_leads_through_the_lost_lock_to_the_gather_that_made_pmxcfs_busy() -> None:
    timeline = simulate(seconds=0)
    entered = StateEntered("GATHER", 12, "", RingId(1, 9), (1, 2, 3), ())
    _, gather = (timeline.append(time_s * SECOND, 1, ev.NO_CAUSE, entered) for time_s in (1, 12))
    failure = ev.WriteFinished(-1, -Errno.EBUSY, 15 * SECOND)
    first_write = timeline.append(25 * SECOND, 1, ev.NO_CAUSE, failure)
    lost = timeline.append(25 * SECOND, 1, first_write, ev.LrmStateChanged("active", "lost_agent_lock"))
    second_write = timeline.append(40 * SECOND, 1, ev.NO_CAUSE, failure)
    warning = timeline.append(51 * SECOND, 1, second_write, ev.WatchdogWarned(51))
    assert [event.id for event, _ in CausalGraph(timeline).trace_back(warning)] == [warning, lost, gather]


def test_a_later_gather_does_not_hide_the_cause_of_a_lost_lock() -> None:
    timeline = simulate(seconds=0)
    entered = StateEntered("GATHER", 12, "", RingId(1, 9), (1, 2, 3), ())
    gather = timeline.append(8 * SECOND, 1, ev.NO_CAUSE, entered)
    write = timeline.append(25 * SECOND, 1, ev.NO_CAUSE, ev.WriteFinished(-1, -Errno.EBUSY, 10 * SECOND))
    lost = timeline.append(25 * SECOND, 1, write, ev.LrmStateChanged("active", "lost_agent_lock"))
    timeline.append(26 * SECOND, 1, ev.NO_CAUSE, entered)
    assert [event.id for event, _ in CausalGraph(timeline).trace_back(lost)] == [lost, gather]


def test_changes_that_share_a_packet_lead_to_their_own_writes() -> None:
    names = ("first.cfg", "second.cfg")
    timeline = simulate(*(WriteFile(at=to_duration(5), node=2, path=name) for name in names), seconds=6)
    changes = [(event, body) for event, body in find_events(timeline, ChangeApplied, 1, 4.9) if ".cfg" in body.path]
    assert len({timeline[event.cause].body.seq for event, _ in changes}) < len(changes)
    for event, change in changes:
        root = build_causal_chain(CausalGraph(timeline), event.id).first.body
        assert change.path.startswith(root.arguments["path"])
