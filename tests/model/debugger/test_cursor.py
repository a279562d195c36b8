"""Going anywhere in a timeline shows what a fold from the beginning shows there."""

from operator import itemgetter
from random import Random

import pytest

from tests.model.debugger.states import state
from totemviz.events.timeline import Timeline
from totemviz.model.debugger import cursor as cursor_module
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.state.cluster import ClusterState
from totemviz.protocols.totem.states import MembershipState
from totemviz.sim.interventions import KillPermanently, WriteFile
from totemviz.sim.scenario import NetworkSpec, Scenario, build_cluster_conf
from totemviz.sim.world import World
from totemviz.units import MS, SECOND, Duration


def folded(timeline: Timeline, position: int) -> ClusterState:
    view = ClusterState()
    for index in range(position + 1):
        view.apply(timeline[index])
    return view


@pytest.fixture(scope="module")
def timeline() -> Timeline:
    write = WriteFile(
        node=1, path="qemu-server/{n}.conf", count=20, interval=Duration(40 * MS), at=Duration(2 * SECOND)
    )
    scenario = Scenario(interventions=(write, KillPermanently(node=2, at=Duration(2 * SECOND + 500 * MS))))
    world = World(scenario, build_cluster_conf(scenario))
    world.run_until(9 * SECOND)
    return world.timeline


@pytest.mark.slow
def test_anywhere_as_from_the_beginning(timeline: Timeline, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cursor_module, "COARSE_CHECKPOINT_INTERVAL", 400)
    monkeypatch.setattr(cursor_module, "FINE_CHECKPOINT_INTERVAL", 50)
    cursor = Cursor(timeline)
    chance = Random(4)
    position = -1
    visits = []
    for _ in range(60):
        leap = chance.choice((1, -1, 7, -7, 60, -60, 10**6, -(10**6), chance.randrange(-3000, 3000)))
        position = max(-1, min(len(timeline) - 1, position + leap))
        cursor.move_to(position)
        assert cursor.position == position
        visits.append((position, state(cursor.state)))
    view = ClusterState()
    for position, seen in sorted(visits, key=itemgetter(0)):
        for event in timeline[view.event_id + 1 : position + 1]:
            view.apply(event)
        assert seen == state(view), position


@pytest.mark.slow
def test_a_step_back_into_the_previous_segment_replays_few_events(timeline, monkeypatch):
    monkeypatch.setattr(cursor_module, "COARSE_CHECKPOINT_INTERVAL", 400)
    monkeypatch.setattr(cursor_module, "FINE_CHECKPOINT_INTERVAL", 50)
    cursor = Cursor(timeline)
    cursor.move_to(810)
    applied = []
    apply = ClusterState.apply
    monkeypatch.setattr(ClusterState, "apply", lambda state, event: applied.append(event) or apply(state, event))
    cursor.move_to(790)
    assert 0 < len(applied) < 100


def test_a_fork_sees_the_same_and_disturbs_nothing(timeline: Timeline, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cursor_module, "COARSE_CHECKPOINT_INTERVAL", 400)
    cursor = Cursor(timeline)
    cursor.move_to(len(timeline) - 1)
    before = state(cursor.state)
    middle = len(timeline) // 2
    fork = cursor.fork(timeline.fork(middle + 1), middle)
    assert fork.at_end
    assert state(fork.state) == state(folded(timeline, middle))
    assert state(cursor.state) == before


@pytest.mark.slow
def test_the_view_knows_the_aru_of_every_node_at_every_moment() -> None:
    write = WriteFile(node=1, path="f{n}", count=40, interval=Duration(5 * MS), at=Duration(2 * SECOND))
    loss = NetworkSpec(loss_percent=3.0, link_monitoring=False)
    scenario = Scenario(seed=3, network=loss, interventions=(write,))
    world = World(scenario, build_cluster_conf(scenario))
    view = ClusterState()
    compared = 0
    while (next_ns := world.next_ns) is not None and next_ns < 3 * SECOND and world.step():
        for index in range(view.event_id + 1, len(world.timeline)):
            view.apply(world.timeline[index])
        for nodeid, host in world.hosts.items():
            node = view.nodes[nodeid]
            if host.totem is not None and host.totem.state is MembershipState.OPERATIONAL and node.aru >= 0:
                assert node.aru == host.totem.aru, (world.now_ns, nodeid)
                compared += 1
    assert compared > 3_000
