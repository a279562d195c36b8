"""Tests that an edit of a cluster changes one setting, keeps all others, and is named."""

import pytest
from hypothesis import example, given, seed
from hypothesis import strategies as st
from msgspec.structs import replace

from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.errors import UserError
from totemviz.events.events import FileSystem
from totemviz.session.cluster_edits import NodeStorage, edit_cluster, read_settings
from totemviz.session.cluster_facts import list_changes
from totemviz.sim.host.threads import HostModel
from totemviz.sim.net.links import NetworkSpec
from totemviz.sim.scenario import ClusterSpec, HaSpec, Scenario, build_cluster_conf, generate_proxmox_conf

OWN_CONF = """\
# The IDs aren't in order, and the next generated name is taken.
nodelist {
  node {
    name: oak
    nodeid: 7
    ring0_addr: 192.0.2.7
    ring2_addr: 198.51.100.7
  }
  node {
    name: pve10
    nodeid: 2
    ring0_addr: 192.0.2.2
    ring2_addr: 198.51.100.2
  }
  node {
    name: elm
    nodeid: 9
    ring0_addr: 192.0.2.9
    ring2_addr: 198.51.100.9
  }
}
quorum {
  provider: corosync_votequorum
  device {
    model: net
    votes: 1
    net {
      host: 203.0.113.1
      algorithm: lms
    }
  }
}
totem {
  version: 2
  cluster_name: forest
  token_coefficient: 200
  max_messages: 12
  interface {
    linknumber: 2
    knet_link_priority: 5
  }
  interface {
    linknumber: 0
    knet_link_priority: 10
  }
}
"""
OWN = Scenario(
    title="forest",
    seed=5,
    host_model=HostModel.ARTICLE,
    network=NetworkSpec(loss_percent=1),
    cluster=ClusterSpec(conf_text=OWN_CONF),
    ha=HaSpec(nodes=(7, 9), guests={"ct:140": 2, "500": 9}, local_disks=(9,)),
    disks={"default": "250", "9": "sd-card"},
    filesystems={"9": FileSystem.ZFS},
)
GENERATED = Scenario(cluster=ClusterSpec(nodes=4, qdevice=True, totem={"token": 5000, "max_messages": 12}))
NEW_NODE = NodeStorage("nvme", FileSystem.EXT4)

STORAGE = st.builds(
    NodeStorage, st.sampled_from(["nvme", "sd-card", "sd-card at 45 fsyncs/s"]), st.sampled_from(FileSystem)
)
TOTEM = st.fixed_dictionaries(
    {"token": st.sampled_from([3000, 5000, 3_600_000]), "token_coefficient": st.sampled_from([125, 200, 650])}
)
CHANGES = st.one_of(
    st.tuples(st.just("nodes"), st.lists(STORAGE, min_size=1, max_size=6).map(tuple)),
    st.tuples(st.sampled_from(["has_ha", "has_qdevice"]), st.booleans()),
    st.tuples(st.just("link_count"), st.integers(1, 3)),
    st.tuples(st.just("totem"), TOTEM),
)
EDITED_SECTIONS = {
    "nodes": ("cluster", "ha", "disks", "filesystem", "filesystems"),
    "has_ha": ("ha", "idle_writes"),
    "has_qdevice": ("cluster",),
    "link_count": ("cluster",),
    "totem": ("cluster",),
}


def edit(cluster: Scenario, **changes: object) -> Scenario:
    return edit_cluster(cluster, read_settings(cluster)._replace(**changes))


def resize(cluster: Scenario, count: int) -> Scenario:
    return edit(cluster, nodes=(*read_settings(cluster).nodes, *[NEW_NODE] * count)[:count])


@pytest.mark.slow
@seed(172)
@given(st.sampled_from([OWN, GENERATED]), CHANGES)
@example(OWN, ("has_ha", True))
@example(OWN, ("totem", {"token": 3075, "token_coefficient": 125}))
def test_only_the_changed_setting_changes(before: Scenario, change: tuple[str, object]) -> None:
    name, value = change
    old_settings = read_settings(before)
    new_settings = old_settings._replace(**{name: value})
    after = edit_cluster(before, new_settings)
    assert read_settings(after) == new_settings
    assert (after != before) == (new_settings != old_settings) == bool(list_changes(before, after))
    assert replace(after, **{section: getattr(before, section) for section in EDITED_SECTIONS[name]}) == before
    assert bool(after.cluster.conf_text) == bool(before.cluster.conf_text)

    old, new = build_cluster_conf(before), build_cluster_conf(after)
    assert (new.cluster_name, new.totem.max_messages) == (old.cluster_name, 12)
    assert new.get_link_priority(0) == old.get_link_priority(0)
    for old_node, new_node in zip(old.nodes, new.nodes, strict=False):
        assert (new_node.name, new_node.nodeid) == (old_node.name, old_node.nodeid)
        assert new_node.addresses[0] == old_node.addresses[0]
    if name not in ("nodes", "has_qdevice"):
        assert new.quorum == old.quorum


def test_generated_cluster_is_that_of_the_command_line() -> None:
    before, _ = build_scenario(ClusterOptions(links=2, totem=("token=5000",)))
    nodes = (NEW_NODE, *[NodeStorage("sd-card", FileSystem.ZFS)] * 3)
    after = edit(before, nodes=nodes, link_count=1, totem={"token": 3000, "token_coefficient": 650})
    options = ClusterOptions(nodes=4, disk=("sd-card", "1=nvme"), filesystem=("zfs", "1=ext4"))
    assert after == build_scenario(options._replace(totem=("token_coefficient=650",)))[0]


def test_removed_node_takes_its_guests_and_its_disk_along() -> None:
    after = resize(OWN, 2)
    assert after.ha == HaSpec(nodes=(7,), guests={"ct:140": 2})
    assert (after.disks, after.filesystems) == ({"default": "250"}, {})
    assert "QDevice algorithm lms → ffsplit" in list_changes(OWN, after)
    assert "203.0.113.1" in after.cluster.conf_text


def test_new_nodes_get_unused_names_and_vmids() -> None:
    after = resize(OWN, 5)
    conf = build_cluster_conf(after)
    assert [node.name for node in conf.nodes] == ["oak", "pve10", "elm", "pve11", "pve12"]
    assert after.ha.get_placement(conf) == OWN.ha.get_placement(build_cluster_conf(OWN)) | {"vm:150": 12}
    assert conf.quorum == build_cluster_conf(OWN).quorum, "the number of nodes is still odd"


def test_removed_link_leaves_nothing_behind() -> None:
    conf = build_cluster_conf(edit(OWN, link_count=1))
    assert (conf.links, conf.warnings, conf.get_link_priority(2)) == ((0,), (), 1)


def test_token_is_named_if_the_coefficient_makes_up_for_it() -> None:
    after = edit(OWN, totem={"token": 3075, "token_coefficient": 125})
    assert "totem.token 3000 ms → 3075 ms" in list_changes(OWN, after)


@pytest.mark.parametrize("change", [{"has_qdevice": True}, {"nodes": (NEW_NODE,) * 3}], ids=["qdevice", "node"])
def test_third_vote_removes_the_keys_that_assume_two(change: dict[str, object]) -> None:
    text = generate_proxmox_conf(2).replace("quorum {", "quorum {\n  two_node: 1\n  expected_votes: 2")
    before = Scenario(cluster=ClusterSpec(conf_text=text))
    assert build_cluster_conf(edit(before, link_count=2)).quorum.two_node
    after = edit(before, **change)
    assert {"quorum.two_node removed", "quorum.expected_votes removed"} < set(list_changes(before, after))


def test_qdevice_needs_a_quorum_provider() -> None:
    text = generate_proxmox_conf(2).replace("provider: corosync_votequorum", "")
    with pytest.raises(UserError, match="no quorum provider"):
        edit(Scenario(cluster=ClusterSpec(conf_text=text)), has_qdevice=True)


@pytest.mark.parametrize("change", [{"has_ha": True}, {"nodes": (NEW_NODE,)}], ids=["ha", "nodes"])
def test_config_db_decides_about_nodes_and_ha(change: dict[str, object]) -> None:
    with pytest.raises(UserError, match=r"config\.db defines its nodes and HA"):
        edit(Scenario().with_database("never read"), **change)
