"""Tests that input which the simulator ignores is refused or reported."""

from pathlib import Path

import pytest

from tests.headlines import open_stepper
from tests.sim.runs import find_events, run_cluster, run_faults
from totemviz.api.run import Run, create_simulation
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.errors import UserError
from totemviz.events.events import NotModeled
from totemviz.sim.conf_edits import edit_conf_text
from totemviz.sim.scenario import ClusterSpec, generate_proxmox_conf
from totemviz.sim.world import World

CONF = generate_proxmox_conf(2)
NEW_ADDRESS = CONF.replace("10.77.0.2", "10.77.0.9")


def list_subjects(world: World) -> list[str]:
    return [body.subject for _, body in find_events(world.timeline, NotModeled)]


def test_modeled_changes_are_not_reported() -> None:
    faults = ("edit_conf node=1 key=totem.token value=5000 at=2s", "write node=1 at=4s", "add_node at=5s")
    assert list_subjects(run_faults(8, *faults, nodes=2, qdevice=True, ha=True)) == []


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("totem.link_mode", "active"),
        ("totem.heartbeat_failures_allowed", "3"),
        ("totem.interface.knet_transport", "sctp"),
        ("quorum.device.heuristics.mode", "on"),
        ("resources.watchdog_device", "/dev/watchdog"),
    ],
)
def test_ignored_setting_is_reported_once(key: str, value: str) -> None:
    text = edit_conf_text(CONF, key, value, increment_version=False)
    [subject] = list_subjects(run_cluster(0.05, cluster=ClusterSpec(conf_text=text)))
    assert key in subject


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "keyword"),
    [
        ("set_timeout key=send_join value=80", "send_join"),
        ("edit_conf node=1 key=totem.secauth value=off", "secauth"),
        ("edit_conf node=1 key=nodelist.node.1.name value=other", "name"),
        ("edit_conf node=1 key=nodelist.node.1.nodeid value=7", "node 2"),
        ("edit_conf node=1 key=quorum.device.net.algorithm value=lms", "algorithm"),
        ("edit_conf node=1 key=quorum.two_node value=1", "quorum"),
        ("delete node=1 path=corosync.conf", "corosync.conf"),
        ("write node=1 path=ha/groups.cfg content='group: a'", "groups"),
        ("write node=1 path=ha/rules.cfg content='resource-affinity: apart'", "affinity"),
        ("write node=1 path=ha/resources.cfg content='vm: 110'", "resources.cfg"),
        ("write node=1 path=datacenter.cfg content='crs: ha=static'", "crs"),
        ("write node=1 content='onboot: 1'", "onboot"),
    ],
)
def test_ignored_change_is_reported_once(fault: str, keyword: str) -> None:
    [subject] = list_subjects(run_faults(4, f"{fault} at=2s", nodes=2, qdevice=True))
    assert keyword in subject


@pytest.mark.parametrize(
    "fault",
    [
        "edit_conf node=1 key=nodelist.node.1.ring0_addr value=10.77.0.9",
        f"write node=1 path=corosync.conf content='{NEW_ADDRESS}'",
    ],
    ids=["edit_conf", "write"],
)
def test_new_address_is_refused(fault: str) -> None:
    with pytest.raises(UserError, match="address for node 2"):
        run_faults(0, fault, nodes=2)


def test_new_address_is_reported_if_it_arrives_indirectly() -> None:
    faults = (f"write node=1 path=new content='{NEW_ADDRESS}' at=2s", "rename node=1 path=new to=corosync.conf at=3s")
    [subject] = list_subjects(run_faults(5, *faults, nodes=2))
    assert "address" in subject


def test_outcome_and_headline_name_the_ignored_setting() -> None:
    simulation = create_simulation(*build_scenario(ClusterOptions(nodes=1, totem=("send_join=50",))))
    assert "send_join" in str(Run(simulation).advance("1s").outcome())
    stepper = open_stepper(simulation)
    assert "send_join" in stepper.headline[-1]
    assert next(stepper.iter_steps()) and "send_join" in stepper.headline[-1]


def test_keys_next_to_an_own_conf_are_refused() -> None:
    with pytest.raises(UserError, match="totem"):
        run_cluster(0, cluster=ClusterSpec(conf_text=CONF, totem={"token": 1000}))


def test_another_conf_keeps_the_quirks_of_the_scenario(tmp_path: Path) -> None:
    (tmp_path / "run.toml").write_text("quirks.holds_idle_token = false")
    (tmp_path / "corosync.conf").write_text(CONF)
    world = run_faults(0, ha=None, scenario=str(tmp_path / "run.toml"), conf=str(tmp_path / "corosync.conf"))
    assert not world.conf.totem.quirks.holds_idle_token
