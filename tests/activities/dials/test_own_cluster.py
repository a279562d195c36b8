"""Tests that a dial runs on the user's own cluster."""

import pytest
from msgspec.structs import replace

from totemviz.activities.dials.cache import RunCache
from totemviz.activities.dials.dial import DialError, find_dial, list_dial_names
from totemviz.activities.dials.experiment import DialExperiment
from totemviz.activities.dials.text import choose_note, format_caption
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.jobs import run_job
from totemviz.session.runs.outcome import measure_outcome
from totemviz.session.runs.trials import measure_scenario_job
from totemviz.sim.scenario import HaSpec, Scenario, build_cluster_conf, embed_conf


def build_cluster(**options: object) -> Scenario:
    return embed_conf(*build_scenario(ClusterOptions(**options)))


@pytest.mark.slow
@pytest.mark.parametrize("name", list_dial_names())
def test_default_cluster_has_the_bundled_results_despite_its_faults(name: str) -> None:
    cluster = build_cluster(ha=True, fault=("power_loss node=2",))
    assert not DialExperiment(find_dial(name, cluster), cache=RunCache()).list_waiting_chains()


def test_disk_dial_replaces_only_the_disk_that_it_varies() -> None:
    hardware = {"disk": ("sata-ssd", "1=hdd-2.5", "2=sd-card"), "filesystem": ("zfs", "1=ext4")}
    cluster = build_cluster(nodes=2, links=2, qdevice=True, ha=False, totem=("token=5000",), **hardware)
    dial = find_dial("system-disk", cluster)
    for position in dial.positions:
        scenario = position.scenario
        assert scenario.cluster == cluster.cluster
        assert not scenario.has_ha(build_cluster_conf(scenario))
        assert [scenario.get_disk_profile(nodeid).name for nodeid in (1, 2)] == ["hdd-2.5", position.value]
        assert [scenario.get_filesystem(nodeid) for nodeid in (1, 2)] == ["ext4", "zfs"]
        assert {action.node for action in scenario.interventions} == {2}
    for fact in ("two nodes", "no HA", "2 links", "QDevice", "5000", "ZFS", "node 1"):
        assert fact in dial.cluster_description
    assert "node 2" not in dial.cluster_description
    assert "ZFS" in format_caption(DialExperiment(dial).chain)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["system-disk", "fsync-stall"])
@pytest.mark.parametrize(
    ("nodes", "disks", "nodeid"),
    [
        (3, ("2=usb-stick",), 2),
        (5, ("sata-ssd", "5=hdd-2.5"), 5),
        (2, ("1=sd-card",), 1),
        (4, ("ssd-plp", "1=nvme"), 1),
        (4, ("usb-stick", "1=nvme"), 3),
    ],
)
def test_disk_dial_tests_the_node_with_the_slowest_disk(name: str, nodes: int, disks: tuple, nodeid: int) -> None:
    cluster = build_cluster(nodes=nodes, disk=disks, filesystem=("zfs", f"{nodeid}=ext4"))
    chain = DialExperiment(find_dial(name, cluster)).chains[-1]
    scenario = chain.position.scenario
    assert scenario.interventions[0].node == nodeid
    assert "ext4" in format_caption(chain)
    others = set(range(1, nodes + 1)) - {nodeid}
    assert all(scenario.get_disk_profile(other) == cluster.get_disk_profile(other) for other in others)
    assert sorted(scenario.ha.get_placement(build_cluster_conf(scenario)).values()) == [*range(1, nodes + 1)]


def test_disk_that_delays_the_watchdog_does_not_look_survivable() -> None:
    experiment = DialExperiment(find_dial("system-disk"), cache=RunCache())
    for disk, is_risky in ("usb-stick", True), ("sd-card", True), ("hdd-2.5", False), ("nvme", False):
        experiment.select(experiment.dial.file.values.index(disk))
        assert ("fenced" in choose_note(experiment)) == is_risky


@pytest.mark.parametrize("guests", [HaSpec(), HaSpec(guests={"ct:200": 2})])
def test_cluster_keeps_its_guests(guests: HaSpec) -> None:
    assert find_dial("fsync-stall", Scenario(ha=guests)).positions[0].scenario.ha == guests


@pytest.mark.slow
def test_single_node_has_a_disk_but_no_switch() -> None:
    cluster = build_cluster(nodes=1)
    assert find_dial("fsync-stall", cluster).positions[0].target == "A"
    for name in ("switch-outage", "packet-loss"):
        with pytest.raises(DialError):
            find_dial(name, cluster)


@pytest.mark.nightly
def test_long_stall_on_zfs_is_fenced_only_with_a_nearly_full_log() -> None:
    chain = DialExperiment(find_dial("fsync-stall", build_cluster(filesystem=("zfs",))), 1).results[-1][1]
    while not chain.is_final:
        chain.advance()
    assert [run.outcome.fenced for run in chain.runs] == [("pve3",)]

    stall, *others = chain.scenario.interventions
    scenario = replace(chain.scenario, interventions=(replace(stall, keep_wal=True), *others))
    assert run_job(measure_scenario_job(scenario, build_cluster_conf(scenario), measure_outcome)).fenced == ()
