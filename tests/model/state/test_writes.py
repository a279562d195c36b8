"""Tests the progress of writes when a node adopts another node's tree, and when they become durable."""

import pytest

from tests.model.state.runs import simulate_demo
from tests.sim.runs import run_cluster, seconds
from totemviz.events.status import State
from totemviz.events.timeline import Timeline
from totemviz.model.debugger.cursor import Cursor
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import CutLinks, CutPower, RestoreLinks, RunHaManager, StartNode, WriteFile
from totemviz.sim.scenario import HaSpec


def get_applied_and_lost(timeline: Timeline, number: int) -> tuple[list[int], list[int]]:
    cursor = Cursor(timeline)
    cursor.move_to(len(timeline) - 1)
    change = cursor.state.writes[number].changes[-1]
    return sorted(change.applied), sorted(change.lost)


@pytest.mark.slow
def test_isolated_node_gets_write_through_sync():
    actions = CutLinks(nodes=(3,), at=seconds(4)), WriteFile(node=1, at=seconds(14)), RestoreLinks(at=seconds(16))
    assert get_applied_and_lost(run_cluster(20, *actions).timeline, 1) == ([1, 2, 3], [])


@pytest.mark.slow
def test_releasing_lock_does_not_mark_write_as_lost():
    change = RunHaManager(node=1, at=seconds(3), command="set vm:130 --state stopped")
    actions = change, CutPower(node=3, at=seconds(40)), StartNode(node=3, at=seconds(41))
    assert get_applied_and_lost(
        run_cluster(60, *actions, host_model=HostModel.MEASURED, ha=HaSpec((1, 2, 3))).timeline, 1
    ) == (
        [1, 2, 3],
        [],
    )


@pytest.mark.slow
def test_partition_with_fewer_changes_loses_its_writes():
    assert get_applied_and_lost(simulate_demo("5-forced-vote"), 2) == ([], [1, 2])


@pytest.mark.slow
def test_write_lost_in_power_cut_stays_lost():
    """The counters of pmxcfs restart with it, so later changes must not be mistaken for this write."""
    saved = WriteFile(node=1, at=seconds(30))
    nodes = (1, 2, 3)
    cuts = [CutPower(node=node, at=seconds(at)) for at in (30.001, 130) for node in nodes]
    restarts = [StartNode(node=node, at=seconds(at)) for at in (31, 131) for node in nodes]
    cursor = Cursor(run_cluster(150, saved, *cuts, *restarts, host_model=HostModel.MEASURED, ha=HaSpec(nodes)).timeline)
    cursor.seek_time(int(seconds(149)))
    assert [span.node for span in cursor.state.spans if span.state is State.WRITE_LOST] == [1]
    for change in cursor.state.writes[1].changes:
        assert (change.applied, change.durable, sorted(change.lost)) == ({}, {}, [1, 2, 3])


@pytest.mark.slow
def test_syncing_wal_header_makes_no_change_durable():
    """After the power cut, node A gets the change from its peers, but only its new WAL header is synced."""
    actions = WriteFile(node=1, at=seconds(3)), CutPower(node=1, at=seconds(4)), StartNode(node=1, at=seconds(5))
    cursor = Cursor(run_cluster(50, *actions, host_model=HostModel.MEASURED).timeline)
    for until_s, durable in ((12, []), (50, [1, 2, 3])):
        cursor.seek_time(int(seconds(until_s)))
        assert [sorted(change.durable) for change in cursor.state.writes[1].changes] == [durable] * 3


def test_write_that_an_offline_node_missed_is_not_lost():
    cursor = Cursor(timeline := simulate_demo("6-left-behind"))
    cursor.move_to(len(timeline) - 1)
    change = cursor.state.writes[1].changes[-1]
    assert 2 not in change.applied
    assert not cursor.state.files.lost_writes
