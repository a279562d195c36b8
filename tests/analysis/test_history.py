"""Tests for the history of a run: its steps, lanes, and series."""

from __future__ import annotations

from random import Random
from typing import Any

import pytest
from totemviz.analysis.history.incident_steps import ROUTINE_ACTIONS, STEP_TYPES, StepRole
from totemviz.analysis.history.lane_wording import LANE_TEMPLATES
from totemviz.analysis.history.state_lanes import LaneSeverity
from totemviz.analysis.history.step_graph import find_nearest_causes, trace_ancestors
from totemviz.analysis.history.time_series import RESOLUTION_NS, LevelSeries, LongestWaitSeries, PeakSeries

from tests.analysis.histories import DEMOS, index_world, list_arrows, run_demo, simulate, start_demo
from tests.sim.runs import find_events, seconds
from totemviz.analysis.history import History
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import HaSpec
from totemviz.sim.world import World
from totemviz.state.facts import Component, FactKey, Status
from totemviz.totem.effects import HOLD_TIME_OVER, TokenReceived, TokenReleased
from totemviz.trace import events as ev
from totemviz.trace.timeline import Timeline
from totemviz.units import MS, SECOND

STORIES = {
    1: """C disk hangs
        C disk hangs > C pmxcfs blocked
        C pmxcfs blocked > C watchdog warns
        C watchdog warns > C watchdog expires
        C watchdog expires > C fenced
        C fenced > token lost
        token lost > token timeout
        token timeout > C removed""",
    2: """switch fails
        switch fails > token lost
        token lost > token timeout
        token timeout > cluster splits
        cluster splits > A B C no quorum
        A B C no quorum > A B C HA lock renewal fails
        A B C HA lock renewal fails > A B C watchdog warns
        A B C watchdog warns > A B C watchdog expires
        A B C watchdog expires > A B C fenced""",
    3: """C services killed
        C services killed > token lost
        C services killed > C HA lock renewal fails
        token lost > token timeout
        token timeout > C removed
        token timeout > write on A takes 5.58 s""",
    4: """links from C ≤ 10 ms delay
        links from C 50% loss
        links from C 50% loss > packets lost
        packets lost > token resent
        links from C 50% loss > knet on A B C marks a link down
        packets lost > token timeout
        knet on A B C marks a link down > token timeout
        token timeout > C removed
        C removed > C no quorum
        C no quorum > C HA lock renewal fails
        links from C delay ends
        links from C loss ends
        links from C loss ends > C rejoined
        C rejoined > C quorate
        C quorate > C HA lock regained""",
    5: """C isolated
        C isolated > token lost
        token lost > token timeout
        token timeout > C removed
        C removed > C no quorum
        pvecm expected 1 run on C
        pvecm expected 1 run on C > C quorate
        cut links restored
        cut links restored > C rejoined
        pvecm expected 1 run on C > A B replace their files
        C rejoined > A B replace their files
        A B replace their files > write on A lost on every node""",
    6: """B services stop requested
        B services stop requested > B left cleanly
        edit of totem.token in corosync.conf on A
        B services start requested
        B services start requested > B rejoined
        edit of totem.token in corosync.conf on A > B corosync exits
        B corosync exits > B left""",
    7: """clock on C 70 s ahead
        clock on C 70 s ahead > C watchdog warns
        C watchdog warns > C watchdog expires
        C watchdog expires > C fenced
        C fenced > token lost
        token lost > token timeout
        token timeout > C removed""",
}


@pytest.mark.parametrize("number", range(1, len(DEMOS) + 1))
def test_each_demo_has_the_chain_of_its_story(number):
    assert list_arrows(run_demo(number)) == [line.strip() for line in STORIES[number].splitlines()]


def test_in_the_article_model_the_hung_disk_stops_the_token_first():
    assert list_arrows(run_demo(1, 90, HostModel.ARTICLE)) == [
        "C disk hangs",
        "C disk hangs > C pmxcfs blocked",
        "C pmxcfs blocked > C corosync blocked",
        "C corosync blocked > token stuck at C",
        "token stuck at C > token timeout",
        "token timeout > C removed",
        "C pmxcfs blocked > C watchdog warns",
        "C watchdog warns > C watchdog expires",
        "C watchdog expires > C fenced",
    ]


def test_a_healthy_cluster_has_no_steps_and_no_problem_states():
    history = simulate(
        25, do.WriteFile(at=seconds(6), node=1), ha=HaSpec(nodes=(1, 2, 3)), host_model=HostModel.ARTICLE
    )
    assert not history.steps
    assert not history.has_problem
    assert not any(state.is_problem for lane in history.data.lanes.values() for state in lane.states)


def test_an_omitted_cause_is_replaced_by_its_own_cause():
    disk, _, _, _, fenced, _, _, removed = run_demo(1).steps
    assert find_nearest_causes([disk, fenced, removed]) == {disk: [], fenced: [disk], removed: [fenced]}


def test_in_the_article_model_corosync_waits_for_pmxcfs_and_not_for_fsync():
    lanes = run_demo(1, 90, HostModel.ARTICLE).data.lanes
    assert "fsync" in lanes[FactKey(3, Component.PMXCFS)].get_state(30 * SECOND).labels[0]
    assert "waiting for pmxcfs" in lanes[FactKey(3, Component.COROSYNC)].get_state(30 * SECOND).labels[0]


def test_explaining_an_event_omits_unrelated_steps():
    history = run_demo(1, 90, HostModel.ARTICLE)
    (stopped, _), *_ = find_events(history.timeline, ev.GuestStopped)
    steps = history.explain(stopped.id, "VM 130 on C stops with its host")
    assert history.describe(steps[-1]) == ("VM 130", "stops")
    kinds = [step.kind for step in steps]
    assert kinds == ["disk_fault", "pmxcfs_blocked", "watchdog_warned", "watchdog_expired", "fenced", "explained_event"]


def test_reading_in_small_steps_gives_the_same_history():
    world = start_demo(5)
    history = History(world.timeline)
    for time_ns in range(0, 35 * SECOND + 1, SECOND // 4):
        world.run_until(time_ns)
        while not history.update(world.now_ns, budget=97):
            pass
    whole = index_world(world)
    assert list_arrows(history) == list_arrows(whole)
    assert {key: (lane.times_ns, lane.states) for key, lane in history.data.lanes.items()} == {
        key: (lane.times_ns, lane.states) for key, lane in whole.data.lanes.items()
    }


def test_no_fencing_is_announced_if_the_watchdog_is_broken():
    faults = do.BreakWatchdog(at=seconds(5), node=3), do.CutLinks(at=seconds(5), nodes=(3,))
    history = simulate(18, *faults, ha=HaSpec(nodes=(1, 2, 3)))
    assert history.data.get_state(3, Component.WATCHDOG).labels[-1] == "broken"
    assert history.find_deadline() is None


@pytest.mark.parametrize("until_s", [7, 18, 45, 70])
def test_the_announced_deadline_is_when_the_node_is_fenced(until_s):
    deadline = run_demo(1, until_s).find_deadline()
    fenced = next(step for step in run_demo(1).steps if step.kind == "fenced")
    assert deadline.nodes == [3]
    assert abs(deadline.time_ns - fenced.time_ns) < SECOND // 10


def test_a_node_boots_only_when_its_system_disk_responds():
    history = simulate(
        12,
        do.InjectDiskFault(at=seconds(3), node=3, fault="stuck"),
        do.CutPower(at=seconds(4), node=3),
        do.StartNode(at=seconds(5), node=3),
        do.RepairDisk(at=seconds(8.5), node=3),
    )
    assert [event.time_ns for event, _ in find_events(history.timeline, ev.ProcessStarted, 3, 2)][:1] == [9 * SECOND]
    assert "C disk hangs > C can't boot" in list_arrows(history)
    host = history.data.lanes[FactKey(3, Component.HOST)]
    assert [host.get_state(time_s * SECOND).severity for time_s in (7, 10)] == [
        LaneSeverity.OFFLINE,
        LaneSeverity.HEALTHY,
    ]


def test_a_clean_stop_of_the_lrm_starts_no_countdown():
    history = simulate(40, do.ShutDownNode(at=seconds(6), node=3), ha=HaSpec(nodes=(1, 2, 3)))
    assert find_events(history.timeline, ev.WatchdogDisarmed, 3)
    assert not any(state.is_problem for state in history.data.lanes[FactKey(3, Component.WATCHDOG)].states)


HA = {"ha": HaSpec(nodes=(1, 2, 3))}
START = seconds(5)
WRITES = do.WriteFile(at=seconds(6), node=3, count=3)


@pytest.mark.parametrize(
    ("until_s", "faults", "scenario", "arrow"),
    [
        (25, [do.FailSwitch(at=seconds(8), duration=seconds(9))], {}, "switch works again > A B C rejoined"),
        (19, [do.PauseProcess(at=START, node=3, duration=seconds(9))], {}, "C corosync resumes > C rejoined"),
        (12, [do.KillProcess(at=START, node=3, process="corosync")], HA, "C corosync killed > C HA lock renewal fails"),
        (12, [do.StopClusterServices(at=START, node=3)], HA, "C services stop requested > C HA lock renewal fails"),
        (69, [do.ShutDownNode(at=START, node=3)], HA, "C shutdown requested > VM 130 in recovery"),
        (78, [do.ShutDownNode(at=START, node=3, reboot=True)], HA, "C reboot requested > C boots"),
        (12, [do.CutLinks(at=START, nodes=(3,)), WRITES], {}, "C no quorum > write on C fails"),
        (
            11,
            [do.StallDisk(at=START, node=3, duration=seconds(5)), WRITES],
            {},
            "C pmxcfs blocked > write on C takes 4 s",
        ),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_consequence_has_an_arrow_from_its_cause(until_s, faults, scenario, arrow):
    assert arrow in list_arrows(simulate(until_s, *faults, **scenario))


def test_a_repair_while_a_write_waits_is_not_the_cause_of_the_delay():
    faults = do.KillProcess(at=seconds(5), node=3), do.WriteFile(at=seconds(6), node=1)
    history = simulate(13, *faults, do.StartNode(at=seconds(8), node=3))
    (write,) = (step for step in history.steps if step.kind == "write_slow")
    assert [cause.kind for cause in write.causes] == ["token_timeout"]


def test_a_broken_watchdog_explains_the_duplicate_guest_but_not_its_own_expiry():
    faults = do.BreakWatchdog(at=START, node=3), do.CutLinks(at=START, nodes=(3,))
    arrows = list_arrows(simulate(160, *faults, **HA))
    assert "C watchdog breaks > C watchdog expires" not in arrows
    assert {"C watchdog breaks > VM 130 started twice", "VM 130 in recovery > VM 130 started twice"} <= set(arrows)


def test_rejected_writes_share_one_step_that_counts_them():
    history = simulate(20, do.CutLinks(at=START, nodes=(3,)), do.WriteFile(at=seconds(12), node=3, count=8))
    assert [len(step.repeats_ns) + 1 for step in history.steps if step.kind == "write_failed"] == [8]


def test_a_wait_for_a_hung_disk_is_a_step_immediately():
    history = simulate(6.01, do.InjectDiskFault(at=START, node=3, fault="stuck"), WRITES)
    assert "C disk hangs > C pmxcfs blocked" in list_arrows(history)


def test_explaining_the_immediate_effect_of_a_fault_adds_no_step():
    history = run_demo(1)
    (faulted, _), *_ = find_events(history.timeline, ev.DiskFaulted)
    assert history.explain(faulted.id, "C's disk hangs") == history.steps[:1]


def test_every_status_has_words_and_a_problem_has_a_short_label_without_fields():
    assert LANE_TEMPLATES.keys() == set(Status)
    problems = [state for state in LANE_TEMPLATES.values() if state.is_problem]
    assert all(len(state.labels[-1]) <= 14 for state in problems)


def test_a_new_kind_of_finding_gets_its_card_and_its_arrow_from_its_events_alone():
    timeline, nodes = Timeline(), (ev.NodeInfo(1, "pve1"),)
    timeline.append(0, ev.WORLD, ev.NO_CAUSE, ev.RunStarted("recorded", "", nodes, {}))
    timeline.append(SECOND, 1, ev.NO_CAUSE, ev.ProblemReported("conntrack_full", "{node} conntrack", "is full"))
    timeline.append(2 * SECOND, 1, 1, ev.NodeFenced())
    history = History(timeline)
    history.update()
    assert list_arrows(history) == ["pve1 conntrack is full", "pve1 conntrack is full > pve1 fenced"]


def test_a_node_that_boots_behind_a_cut_link_lacks_quorum_because_of_the_cut():
    faults = (
        do.CutPower(at=seconds(3), node=3),
        do.CutLinks(at=seconds(4), nodes=(3,)),
        do.StartNode(at=seconds(11), node=3),
    )
    assert "C isolated > C started without quorum" in list_arrows(simulate(18, *faults))


def test_every_intervention_has_a_card():
    assert do.INTERVENTION_TYPES.keys() - ROUTINE_ACTIONS <= STEP_TYPES.keys()


def test_the_peak_of_any_period_matches_a_plain_search():
    rng, series = Random(1), PeakSeries()
    values = [rng.randrange(10**9) for _ in range(10_000)]
    for index, value in enumerate(values):
        series.add(index * RESOLUTION_NS, value)
    for _ in range(200):
        first, end = sorted(rng.sample(range(len(values)), 2))
        assert series.get_peak(first * RESOLUTION_NS, end * RESOLUTION_NS) == max(values[first:end])


def test_a_wait_grows_until_it_ends():
    waits = LongestWaitSeries(includes_open_waits=True)
    waits.restart(1, 0)
    waits.restart(2, SECOND)
    waits.stop(2, 2 * SECOND)
    assert waits.get_peak(2 * SECOND, 3 * SECOND) == 3 * SECOND
    waits.stop(1, 4 * SECOND)
    assert [waits.get_peak(start * SECOND, (start + 1) * SECOND) // SECOND for start in range(6)] == [1, 2, 3, 4, 4, 0]


def test_a_level_lasts_until_the_next_sample():
    levels = LevelSeries()
    for time_ns, value in ((0, 9), (1, 4), (3 * SECOND, 0)):
        levels.add(time_ns, value)
    assert [levels.get_peak(start * SECOND, (start + 1) * SECOND) for start in (0, 1, 4)] == [9, 4, 0]


def test_an_idle_token_lap_after_an_incident_is_not_its_consequence():
    history = run_demo(1, 45, HostModel.ARTICLE)
    timeline = history.timeline
    (removed,) = (step for step in history.steps if step.kind == "removed")
    release = next(
        event
        for event in timeline.iter_range(removed.event_id, len(timeline))
        if isinstance(event.body, TokenReleased) and event.body.reason == HOLD_TIME_OVER
    )
    visit = next(e for e in timeline.iter_range(release.id, len(timeline)) if isinstance(e.body, TokenReceived))
    assert [step.kind for step in history.explain(visit.id, "B receives the token")] == ["explained_event"]


def test_the_longest_waiter_is_named_only_if_another_wait_ended_meanwhile() -> None:
    waits = LongestWaitSeries(includes_open_waits=True)
    for node, time_ms in (1, 0), (2, 500), (1, 7000), (2, 7001), (1, 12000), (1, 19000):
        waits.restart(node, time_ms * MS)
    assert waits.find_longest_waiter(6000 * MS, 7000 * MS) == 0
    assert waits.find_longest_waiter(18000 * MS, 19000 * MS) == 2
    waits.stop(2, 20000 * MS)
    assert waits.find_longest_waiter(18000 * MS, 19000 * MS) == 2


@pytest.mark.parametrize(
    ("description", "card"),
    [
        ("the write to 100.conf on B returns to the client after 430 µs", None),
        ("the write to 100.conf on B is aborted after 12.0 s, because the host went down", None),
        ("B delivers a change to 100.conf from B to group pve_dcdb_v1 (seq 190)", None),
        (f"the write to {'long' * 20}.conf on B returns after 2 s", "the event explained below"),
    ],
)
def test_the_card_of_an_explained_event_ends_with_a_complete_clause(description, card) -> None:
    history = simulate(6, do.WriteFile(at=START, node=2))
    *_, (finished, _) = find_events(history.timeline, ev.WriteFinished)
    assert " ".join(history.describe(history.explain(finished.id, description)[-1])).endswith(card or description)


@pytest.mark.parametrize(("start_s", "interval_s"), [(39, 10), (42, 12), (45, 12)])
def test_a_flapping_nic_is_a_cause_of_the_fencing_that_an_outage_alone_does_not_cause(start_s, interval_s) -> None:
    outage = do.FailSwitch(at=seconds(13), duration=seconds(28))
    flap = do.FlapLink(
        at=seconds(start_s), node=3, duration=seconds(50), interval=seconds(interval_s), downtime=seconds(8)
    )
    assert "fenced" not in {step.kind for step in simulate(90, outage, **HA).steps}
    assert "NIC on C flaps > C watchdog expires" in list_arrows(simulate(90, outage, flap, **HA))


def list_root_actions(kind: str, node: int, *faults: str, **options: Any) -> set[str]:
    """Return the kinds of the actions that led to the first step of a kind on a node, in a run of 110 s."""
    world = World(*build_scenario(ClusterOptions(fault=faults, seed=7339, **options)))
    world.run_until(seconds(110))
    step = next(step for step in index_world(world).steps if step.kind == kind and node in step.nodes)
    return {cause.kind for cause in trace_ancestors(step) if cause.type.role is StepRole.ACTION}


@pytest.mark.parametrize(
    ("fault", "options"),
    [("power_loss node=4 at=13s", {"nodes": 5}), ("qdevice_power power=off at=11s", {"nodes": 4, "qdevice": True})],
)
def test_a_vote_that_is_out_of_reach_anyway_is_not_a_cause_of_a_loss_of_quorum(fault, options) -> None:
    faults = fault, "partition nodes=1,2 at=31s"
    assert list_root_actions("quorum_lost", 1, *faults, **options) == {"partition"}
    assert list_root_actions("quorum_lost", 3, *faults, **options) == {"partition", fault.split()[0]}


def test_a_paused_member_is_a_cause_of_the_fencing_of_a_node_that_has_rejoined() -> None:
    faults = "pause node=3 process=pmxcfs duration=90s at=12s", "fail_switch node=1 duration=20s at=25s"
    assert list_root_actions("fenced", 1, *faults) == {"pause", "fail_switch"}


def test_a_membership_change_during_the_startup_is_recorded_if_a_fault_has_caused_it() -> None:
    history = simulate(8, do.CutLinks(at=seconds(0), nodes=(3,)), do.RestoreLinks(at=seconds(2)), seed=1)
    assert Status.FORMING in {change.fact.status for change in history.data.facts.changes}


def test_a_node_is_not_removed_because_another_one_was_reset_at_the_same_time() -> None:
    flap = "flap_link node=5 duration=50s interval=14s downtime=9s at=9s"
    faults = flap, "loss nodes=2 percent=40 at=15s", "loss percent=0 at=63s"
    world = World(*build_scenario(ClusterOptions(nodes=6, fault=faults, seed=7738)))
    world.run_until(seconds(84))
    removals = [step for step in index_world(world).steps if step.kind == "removed"][-2:]
    resets = [[cause.nodes for cause in step.causes if cause.kind == "fenced"] for step in removals]
    assert resets == [[[2]], [[5]]]
