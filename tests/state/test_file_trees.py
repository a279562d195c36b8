"""The trees told by the timeline are the trees that the pmxcfs processes had, at any time of a run."""

from __future__ import annotations

from totemviz.sim import interventions as do
from totemviz.sim.scenario import Scenario, cluster_conf
from totemviz.sim.world import World
from totemviz.state.file_trees import Trees
from totemviz.units import SECOND, Duration

STRIDE_NS, UNTIL_NS = SECOND // 3, 24 * SECOND


def busy_world() -> World:
    """Files made, renamed and deleted, some while C is dead: it fetches them when it is back."""

    def at(second: float) -> Duration:
        return Duration(round(second * SECOND))

    scenario = Scenario(
        interventions=(
            do.Write(at=at(2), node=1),
            do.MakeDirectory(at=at(2.2), node=2, path="new"),
            do.Kill(at=at(3), node=3),
            do.Write(at=at(12), node=2, path="new/{n}", count=3),
            do.Delete(at=at(13), node=1, path="datacenter.cfg"),
            do.Rename(at=at(14), node=1, path="new/1", to="new/2"),
            do.Restart(at=at(15), node=3),
        )
    )
    return World(scenario, cluster_conf(scenario))


def test_every_tree_is_the_one_in_memory():
    world, trees = busy_world(), Trees()
    compared, trees_seen = 0, set()
    for now_ns in range(STRIDE_NS, UNTIL_NS, STRIDE_NS):
        world.run_until(now_ns)
        assert trees.sync(world.timeline)
        for nodeid, host in world.hosts.items():
            told = trees.at(nodeid, len(world.timeline) - 1)
            if host.pmxcfs is None:
                assert told is None
                continue
            real = dict(host.pmxcfs.memdb.walk())
            assert told == real
            assert list(told) == list(real)
            compared += 1
            trees_seen.add(tuple(real))
    assert compared > 100
    assert len(trees_seen) > 4
    assert trees.at(3, len(world.timeline) - 1) == trees.at(1, len(world.timeline) - 1)
