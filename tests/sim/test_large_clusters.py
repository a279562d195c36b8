"""Tests for the names and the memory use of large clusters."""

import pytest

from tests.sim.runs import find_events, run_cluster, run_faults
from tests.tiers import mark_all_but
from totemviz.cli.json_summary import summarize_run
from totemviz.events.timeline import CompressedTimeline
from totemviz.protocols.corosync.effects import CpgDelivered
from totemviz.protocols.pmxcfs.clusterlog import BUFFER_BYTES
from totemviz.protocols.totem.effects import PacketDelivered
from totemviz.sim.scenario import ClusterSpec, Scenario, build_cluster_conf
from totemviz.sim.world import World, build_node_infos
from totemviz.units import SECOND


@pytest.mark.parametrize(("count", "last_label"), [(52, "z"), (53, "pve53"), (64, "pve64")])
def test_every_node_has_its_own_label(count: int, last_label: str) -> None:
    infos = build_node_infos(build_cluster_conf(Scenario(cluster=ClusterSpec(nodes=count))))
    labels = [info.letter or info.name for info in infos]
    assert len(set(labels)) == count
    assert labels[-1] == last_label


@pytest.mark.slow
@pytest.mark.parametrize("nodes", mark_all_but((10,), (*range(1, 21), 24, 28, 32, 48, 64), pytest.mark.nightly))
def test_cluster_starts_without_a_timeout(nodes: int) -> None:
    world = run_faults(3, nodes=nodes)
    assert all(len(host.totem.members) == nodes and host.processes.is_quorate for host in world.hosts.values())
    assert {host.pmxcfs.dcdb.mode.name for host in world.hosts.values()} == {"SYNCED"}


def test_receivers_of_a_multicast_share_one_copy() -> None:
    bodies = [body for _, body in find_events(run_cluster(2).timeline, PacketDelivered)]
    assert len({id(body) for body in bodies}) == len(set(bodies)) < len(bodies) / 2


def test_timeline_omits_the_unused_part_of_the_cluster_log() -> None:
    states = [body for _, body in find_events(run_cluster(2).timeline, CpgDelivered) if body.omitted_zeros]
    assert states
    assert all(len(body.payload) < 1000 for body in states)
    assert {len(body.payload) + body.omitted_zeros for body in states} == {BUFFER_BYTES + 32}


@pytest.mark.slow
def test_summary_of_compressed_events_matches_the_full_timeline() -> None:
    full = run_cluster(2)
    counted = World(full.scenario, full.conf, CompressedTimeline())
    counted.run_until(2 * SECOND)
    summary = summarize_run(counted.timeline, 0, 0)
    assert (summary.digest, summary.events) == (full.timeline.digest(), len(full.timeline))
    assert summary.token_hops == full.token_hops
    assert summary.deliveries == len(find_events(full.timeline, CpgDelivered))
