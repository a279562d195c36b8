"""Tests that the file trees derived from a timeline match those of the simulated pmxcfs processes."""

import pytest

from tests.model.state.runs import make_busy_world
from totemviz.model.state.cluster import ClusterState
from totemviz.units import SECOND

STRIDE_NS = SECOND // 3
UNTIL_NS = 24 * SECOND


@pytest.mark.slow
def test_derived_trees_match_pmxcfs():
    world = make_busy_world()
    state = ClusterState()
    compared = 0
    trees_seen = set()
    for now_ns in range(STRIDE_NS, UNTIL_NS, STRIDE_NS):
        world.run_until(now_ns)
        for event in world.timeline[state.event_id + 1 :]:
            state.apply(event)
        for nodeid, host in world.hosts.items():
            derived = state.files.get_tree(nodeid)
            if host.pmxcfs is None:
                assert derived is None
                continue
            real = dict(host.pmxcfs.memdb.walk())
            assert derived == real
            assert list(derived) == list(real)
            compared += 1
            trees_seen.add(tuple(real))
    assert compared > 100
    assert len(trees_seen) > 4
    assert state.files.get_tree(3) == state.files.get_tree(1)
