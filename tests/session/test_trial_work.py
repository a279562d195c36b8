"""Tests that a trial does no work that only a long run or an interactive user needs."""

import zlib

import pytest

from totemviz.events.events import NO_CAUSE, DatagramSent
from totemviz.events.timeline import CompressedTimeline
from totemviz.jobs import run_job
from totemviz.model.state.cluster import ClusterState
from totemviz.session.runs.trials import measure_scenario_job
from totemviz.sim.scenario import Scenario, build_cluster_conf
from totemviz.sim.world import World
from totemviz.units import SECOND, Duration

SCENARIO = Scenario(stop_after=Duration(3 * SECOND))


@pytest.mark.parametrize(("cached_blocks", "is_compressed"), [(100, False), (3, True)])
def test_trial_compresses_its_events_only_if_the_cache_is_full(
    monkeypatch: pytest.MonkeyPatch, cached_blocks: int, is_compressed: bool
) -> None:
    conf = build_cluster_conf(SCENARIO)
    world = World(SCENARIO, conf)
    world.run_until(SCENARIO.stop_after)
    calls = []
    compress, copy = zlib.compress, ClusterState.copy
    monkeypatch.setattr(zlib, "compress", lambda data, level: calls.append("compress") or compress(data, level))
    monkeypatch.setattr(ClusterState, "copy", lambda state: calls.append("copy") or copy(state))
    monkeypatch.setattr("totemviz.events.timeline._EVENTS_PER_BLOCK", 256)
    monkeypatch.setattr("totemviz.events.timeline._MAX_CACHED_BLOCKS", cached_blocks)
    timeline = run_job(measure_scenario_job(SCENARIO, conf, lambda session: session.timeline))
    assert set(calls) == ({"compress"} if is_compressed else set())
    assert list(timeline) == list(timeline.iter_stored()) == list(world.timeline)
    assert list(timeline.iter_range(200, 2000, routine=False)) == world.timeline[200:2000]


def test_large_events_fill_the_cache_before_it_has_all_its_blocks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("totemviz.events.timeline._EVENTS_PER_BLOCK", 256)
    monkeypatch.setattr("totemviz.events.timeline._MAX_CACHED_BYTES", 1_000_000)
    timeline = CompressedTimeline()
    for number in range(256 * 20):
        timeline.append(number, 1, NO_CAUSE, DatagramSent(1, 2, "mcast", bytes(1000)))
        assert sum(map(len, timeline._block_cache.values())) <= 1000
    assert [event.time_ns for event in timeline] == list(range(256 * 20))
