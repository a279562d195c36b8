"""Benchmarks of simulation speed, in token hops per CPU second with a token that is never held.

Run `pytest -n0 tests/bench/test_simulation_speed.py`, which measures up to 64 nodes. Compare results only within one
machine. The number of function calls per hop is independent of the machine, so it has a fixed limit.
"""

import cProfile
import pstats
import time
from typing import Any

import pytest

from tests.recording.recordings import DATA
from totemviz.events.timeline import NullTimeline, Timeline
from totemviz.recording.capture_loader import load_recording
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import ClusterSpec, Scenario, StartSpec, build_cluster_conf
from totemviz.sim.world import World
from totemviz.units import Duration

pytestmark = pytest.mark.slow

HOPS = 3000
BOOT_NS = 500_000_000
HOP_NS = 50_000


def create_spinning_world(nodes: int, timeline: Timeline) -> World:
    """Return a booted cluster whose representative never holds the token."""
    totem = {"seqno_unchanged_const": 1_000_000_000}
    cluster = ClusterSpec(nodes=nodes, totem=totem)
    # Keep pmxcfs from starting during the measurement.
    start = StartSpec(stagger=Duration(0), pmxcfs_delay=Duration(3600 * 10**9))
    scenario = Scenario(host_model=HostModel.MEASURED, cluster=cluster, start=start)
    world = World(scenario, build_cluster_conf(scenario), timeline)
    world.run_until(BOOT_NS)
    return world


@pytest.mark.benchmark(timer=time.process_time)
@pytest.mark.parametrize("kind", [Timeline, NullTimeline])
@pytest.mark.parametrize("nodes", [3, 8, 16, 32, 64])
def test_token_hops(benchmark: Any, nodes: int, kind: type[Timeline]) -> None:
    world = create_spinning_world(nodes, kind())

    def hops() -> int:
        before = world.token_hops
        world.run_until(world.now_ns + HOPS * HOP_NS)
        return world.token_hops - before

    done = benchmark.pedantic(hops, rounds=5, iterations=1, warmup_rounds=1)
    assert done == pytest.approx(HOPS, rel=0.05)
    if benchmark.stats is not None:
        benchmark.extra_info["hops_per_second"] = round(HOPS / benchmark.stats.stats.median)


@pytest.mark.parametrize(("kind", "limit"), [(NullTimeline, 150), (Timeline, 165)])
def test_calls_per_hop_do_not_grow_with_the_number_of_nodes(kind: type[Timeline], limit: int) -> None:
    """When this test was written, a hop took 136 calls without a timeline and 148 calls with one."""
    calls = {}
    for nodes in (3, 16):
        world = create_spinning_world(nodes, kind())
        before = world.token_hops
        with cProfile.Profile() as profile:
            world.run_until(world.now_ns + 1000 * HOP_NS)
        hops = world.token_hops - before
        assert hops == pytest.approx(1000, rel=0.05)
        calls[nodes] = pstats.Stats(profile).total_calls / hops
    assert calls[3] < limit
    assert calls[16] < 1.03 * calls[3]


def test_calls_per_frame_of_a_capture() -> None:
    """This partition takes 103 calls per frame. It took 79 before lost messages and stalled syncs were inferred."""
    path = DATA / "partition-pmxcfs-pve3.pcap.gz"
    load_recording([path])
    with cProfile.Profile() as profile:
        frames = load_recording([path]).summary.frames
    assert pstats.Stats(profile).total_calls / frames < 108
