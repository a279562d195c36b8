"""Tests the guarantees against the invariant checkers and the simulated daemons, including runs that break each one."""

from itertools import groupby

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from tests.model.state.runs import CROSSED, FILES, ORDER, OWNER, PATH, WRITES, Run, at, edit, lose_a_write, write
from tests.paths import ROOT
from tests.tiers import IS_NIGHTLY
from totemviz.events import events as ev
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.guarantees import GuaranteeStatus, Verdict, check_guarantees
from totemviz.model.state.records import deliveries, files
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, HaSpec
from totemviz.sim.scenario_files import load_scenario
from totemviz.sim.world import World

RECORDINGS = ROOT / "lessons/recordings"


DROPPED = do.DropMessage(at=at(3), target=3), edit(3, 1, 4096)
SPLIT = do.CutLinks(at=at(3), nodes=(3,)), edit(12, 1, 4096), edit(13, 3, 8192), edit(14, 3, 6144)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("rule", "actions", "broken"),
    [
        ("total_order", CROSSED, {ORDER: (2,), FILES: (2,)}),
        ("retransmit_list", DROPPED, {FILES: (3,)}),
        ("quorum", SPLIT, {FILES: (3,)}),
        (
            "state_transfer",
            (do.CutPower(at=at(2.5), node=3), edit(10, 1, 4096), do.StartNode(at=at(11), node=3)),
            {FILES: (3,)},
        ),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_missing_rule_breaks_a_guarantee_that_the_rule_keeps(rule, actions, broken):
    attacked = Run(20, *actions, without=rule)
    protected = Run(20, *actions)
    assert attacked.ever_broken == broken.keys()
    for guarantee, nodeids in broken.items():
        assert attacked.verdicts[guarantee].status is GuaranteeStatus.BROKEN
        assert set(nodeids) <= set(attacked.verdicts[guarantee].nodes)
        assert attacked.history[guarantee].count(GuaranteeStatus.BROKEN) == 1, "the verdict doesn't flicker"
    assert not protected.ever_broken
    assert GuaranteeStatus.PENDING in protected.history[FILES]
    attacked.check_against_the_simulation()
    protected.check_against_the_simulation()


def test_write_that_only_a_failed_node_had_is_lost():
    run = lose_a_write()
    assert run.history[WRITES] == [GuaranteeStatus.HOLDING, GuaranteeStatus.PENDING, GuaranteeStatus.BROKEN]
    assert [(lost.node, lost.content) for lost in run.state.files.lost_writes] == [(1, b"memory: 2048\n")]
    assert run.verdicts[FILES].status is GuaranteeStatus.HOLDING, "the nodes agree, and they are all wrong"
    run.check_against_the_simulation()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "status"), [("lost-write", GuaranteeStatus.BROKEN), ("lost-write-returns", GuaranteeStatus.HOLDING)]
)
def test_write_on_the_disk_of_a_failed_node_is_pending_until_a_leader_is_chosen(name, status):
    world = World(*load_scenario(RECORDINGS / name / "scenario.toml"))
    state = ClusterState()
    world.run_until(at(30))
    statuses = []
    for event in world.timeline:
        state.apply(event)
        statuses.append(check_guarantees(state)[WRITES].status)
    assert [each for each, _ in groupby(statuses)] == [GuaranteeStatus.HOLDING, GuaranteeStatus.PENDING, status]


@pytest.mark.slow
def test_write_that_a_survivor_received_is_not_lost():
    run = Run(12, write(3, 1, 2048), do.DropMessage(at=at(3.0002), target=3), do.CutPower(at=at(3.00045), node=1))
    assert not run.ever_broken
    assert {tree[PATH] for tree in run.read_real_files().values()} == {b"memory: 2048\n"}


@pytest.mark.slow
def test_write_of_the_majority_is_lost_if_the_minority_has_more_changes():
    run = Run(25, *SPLIT, do.RestoreLinks(at=at(15)), without="quorum")
    assert [lost.content for lost in run.state.files.lost_writes] == [b"memory: 4096\n"]
    assert run.verdicts[FILES].status is GuaranteeStatus.HOLDING
    run.check_against_the_simulation()


@pytest.mark.slow
@pytest.mark.parametrize(("cut_s", "status"), [(4, GuaranteeStatus.BROKEN), (40, GuaranteeStatus.HOLDING)])
def test_power_failure_of_all_nodes_loses_a_write_until_it_is_durable(cut_s, status):
    cuts = [do.CutPower(at=at(cut_s), node=nodeid) for nodeid in (1, 2, 3)]
    boots = [do.StartNode(at=at(cut_s + 1), node=nodeid) for nodeid in (1, 2, 3)]
    run = Run(cut_s + 12, edit(3, 2, 4096), *cuts, *boots)
    expected = [GuaranteeStatus.HOLDING]
    if status is GuaranteeStatus.BROKEN:
        expected += [GuaranteeStatus.PENDING, status]
    assert run.history[WRITES] == expected
    assert (run.read_real_files()[1].get(PATH) == b"memory: 4096\n") == (status is GuaranteeStatus.HOLDING)


@pytest.mark.slow
@pytest.mark.parametrize(("is_torn", "status"), [(False, GuaranteeStatus.BROKEN), (True, GuaranteeStatus.PENDING)])
def test_write_that_no_disk_can_have_is_lost_before_a_node_boots(is_torn, status):
    cuts = [do.CutPower(at=at(4), node=nodeid, torn_writes=is_torn and nodeid == 1) for nodeid in (1, 2, 3)]
    assert Run(5, edit(3, 2, 4096), *cuts).verdicts[WRITES].status is status


@pytest.mark.slow
@pytest.mark.parametrize(("rule", "status"), [("fencing", GuaranteeStatus.BROKEN), ("", GuaranteeStatus.HOLDING)])
def test_only_fencing_keeps_an_isolated_guest_from_running_twice(rule, status):
    run = Run(200, do.CutLinks(at=at(8), nodes=(3,)), without=rule, ha=HaSpec((3,)))
    assert run.history[OWNER][:2] == [GuaranteeStatus.HOLDING, GuaranteeStatus.PENDING]
    assert run.verdicts[OWNER].status is status
    assert (len(run.state.guests["vm:130"].runs_on) == 2) == (status is GuaranteeStatus.BROKEN)


MAX_EXAMPLES = 15 if IS_NIGHTLY else 4
NODES = st.integers(1, 3)
TIMES = st.integers(0, 40).map(lambda step: 3 + step * 0.00005)
DELAYS = st.one_of(
    st.builds(edit, TIMES, NODES, st.integers(2000, 9999)),
    st.builds(write, TIMES, NODES, st.integers(2000, 9999)),
    st.builds(do.DropMessage, at=TIMES.map(at), target=NODES),
    st.builds(do.DropToken, at=TIMES.map(at)),
    st.builds(do.SetPacketLoss, at=TIMES.map(at), percent=st.just(30.0), target=NODES),
    st.builds(do.InjectDiskFault, at=TIMES.map(at), node=NODES, fault=st.just("stuck")),
    st.builds(do.PauseProcess, at=TIMES.map(at), node=NODES, process=st.just("pmxcfs"), duration=st.just(at(2))),
    st.builds(do.KillProcess, at=TIMES.map(at), node=NODES),
)


@pytest.mark.nightly
@settings(max_examples=MAX_EXAMPLES)
@given(st.lists(DELAYS, min_size=2, max_size=6))
@example(
    [
        do.InjectDiskFault(at=at(3), node=1, fault="stuck"),
        edit(3, 1, 2000),
        edit(3, 1, 2000),
        do.PauseProcess(at=at(3), node=1, process="pmxcfs", duration=at(2)),
    ]
)
def test_delays_and_lost_packets_break_nothing(actions):
    run = Run(12, *sorted(actions, key=lambda action: action.at))
    assert not run.ever_broken
    run.check_against_the_simulation()


@pytest.mark.slow
@settings(max_examples=MAX_EXAMPLES)
@given(st.lists(DELAYS, min_size=2, max_size=6), st.sampled_from(["total_order", "retransmit_list"]))
def test_verdicts_match_the_simulation_without_a_rule(actions, rule):
    Run(6, *sorted(actions, key=lambda action: action.at), without=rule).check_against_the_simulation()


@pytest.mark.slow
def test_memory_is_bounded(monkeypatch):
    monkeypatch.setattr(deliveries, "MAX_SENT_MESSAGES", 32)
    monkeypatch.setattr(files, "MAX_TRACKED_WRITES", 8)
    burst = do.WriteFile(at=at(3), node=1, path="file{n}", count=60, interval=at(0.001))
    state = Run(4, burst, cluster=ClusterSpec(nodes=2)).state
    assert len(state.files.stored) == 8
    assert state.deliveries.find_message(state.nodes[1].ring_id, 60) is None
    assert len(state.deliveries.list_deliveries(1)) == deliveries.MAX_RECENT_DELIVERIES


def test_copy_of_the_state_is_independent():
    timeline = lose_a_write().world.timeline
    state = ClusterState()
    middle = timeline.position_at(at(3))
    for event in timeline[:middle]:
        state.apply(event)

    def describe(each: ClusterState) -> object:
        return check_guarantees(each), each.files.get_tree(2), each.deliveries.list_deliveries(2)

    clone = state.copy()
    before = describe(state)
    for event in timeline[middle:]:
        state.apply(event)
    assert describe(clone) == before != describe(state)


def test_recording_leaves_the_guarantees_unknown():
    state = ClusterState()
    state.apply(ev.Event(0, 0, ev.WORLD, ev.NO_CAUSE, ev.RunStarted("recorded", "", (ev.NodeInfo(1, "pve1"),), {})))
    assert set(check_guarantees(state).values()) == {Verdict(GuaranteeStatus.UNKNOWN)}
