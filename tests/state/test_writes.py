"""What becomes of a write when a node takes another's tree as a whole, and when a disk is said to have it."""

from tests.narration.test_headline import played
from tests.sim.runs import run, seconds
from totemviz.debugger.cursor import Cursor
from totemviz.narration.headline import headline
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import Cut, HaManager, Heal, PowerCut, Restart, Write
from totemviz.sim.scenario import HaSpec
from totemviz.trace.timeline import Timeline


def reached(timeline: Timeline, number: int) -> tuple[list[int], list[int]]:
    cursor = Cursor(timeline)
    cursor.move_to(len(timeline) - 1)
    change = cursor.view.writes[number].changes[-1]
    return sorted(change.applied), sorted(change.lost)


def test_a_node_that_was_away_has_the_file_after_the_sync():
    actions = Cut(nodes=(3,), at=seconds(4)), Write(node=1, at=seconds(14)), Heal(at=seconds(16))
    assert reached(run(20, *actions).timeline, 1) == ([1, 2, 3], [])


def test_a_lock_given_back_after_the_change_loses_nothing():
    change = HaManager(node=1, at=seconds(3), command="set vm:130 --state stopped")
    actions = change, PowerCut(node=3, at=seconds(40)), Restart(node=3, at=seconds(41))
    assert reached(run(60, *actions, host_model=HostModel.MEASURED, ha=HaSpec((1, 2, 3))).timeline, 1) == (
        [1, 2, 3],
        [],
    )


def test_the_side_with_fewer_changes_loses_its_own():
    assert reached(played("5-forced-vote"), 2) == ([], [1, 2])


def test_a_file_that_the_power_took_stays_gone():
    """What pmxcfs counts begins anew with it: its next changes are not this one."""
    saved, nodes = Write(node=1, at=seconds(30)), (1, 2, 3)
    cuts = [PowerCut(node=node, at=seconds(at)) for at in (30.001, 130) for node in nodes]
    back = [Restart(node=node, at=seconds(at)) for at in (31, 131) for node in nodes]
    cursor = Cursor(run(150, saved, *cuts, *back, host_model=HostModel.MEASURED, ha=HaSpec(nodes)).timeline)
    for at, is_news in ((35, True), (135, False)):
        cursor.seek_time(int(seconds(at)))
        assert ("100.conf, saved on A, is gone from every node" in headline(cursor.view)) == is_news
    cursor.seek_time(int(seconds(149)))
    for change in cursor.view.writes[1].changes:
        assert (change.applied, change.durable, sorted(change.lost)) == ({}, {}, [1, 2, 3])


def test_syncing_the_head_of_a_journal_makes_no_change_durable():
    """After the power cut A has the change from the others, in a new journal: its disk has only the head of that."""
    actions = Write(node=1, at=seconds(3)), PowerCut(node=1, at=seconds(4)), Restart(node=1, at=seconds(5))
    cursor = Cursor(run(40, *actions, host_model=HostModel.MEASURED).timeline)
    for until_s, durable in ((8, []), (40, [1, 2, 3])):
        cursor.seek_time(int(seconds(until_s)))
        assert [sorted(change.durable) for change in cursor.view.writes[1].changes] == [durable, durable]
