"""Describes a cluster as an admin knows it, and names the differences between two clusters.

A *cluster* is a scenario that includes its corosync.conf and has no faults, as from `extract_cluster`.
"""

from msgspec.structs import replace

from totemviz.formatting import format_count
from totemviz.grouping import group_by
from totemviz.model.narration.formatting import name_nodes
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.sim.scenario import DEFAULT_STOP_AFTER, Scenario, build_cluster_conf, embed_conf
from totemviz.sim.storage.disk_profiles import DISK_PROFILES


def extract_cluster(scenario: Scenario, conf: CorosyncConf) -> Scenario:
    """Return a scenario with the text of `conf`, but without its faults, its stop time, and its saved session."""
    return embed_conf(replace(scenario, interventions=(), stop_after=DEFAULT_STOP_AFTER, session=None), conf)


def list_facts(cluster: Scenario) -> list[str]:
    """Return a phrase for each main setting, such as `2 links`. All clusters have the same settings in this order."""
    conf = build_cluster_conf(cluster)
    return [
        format_count(len(conf.nodes), "node"),
        "HA" if cluster.has_ha(conf) else "no HA",
        format_count(len(conf.links), "link"),
        "no QDevice" if conf.quorum.device is None else "QDevice",
        f"token timeout {conf.totem.token_ms / 1000:g} s",
    ]


def describe_disks(cluster: Scenario) -> dict[str, str]:
    """Return each node's system disk and file system by host name, such as `{"pve1": "SD card, ext4"}`."""
    return {node.name: _describe_disk(cluster, node.nodeid) for node in build_cluster_conf(cluster).nodes}


def _describe_disk(cluster: Scenario, nodeid: int) -> str:
    disk = cluster.get_disk_profile(nodeid)
    disk_type, separator, figures = disk.name.partition(" at ")
    if disk.name in DISK_PROFILES:
        title = disk.short_title
    elif separator:
        title = f"{DISK_PROFILES[disk_type].short_title} at {figures}"
    else:
        title = disk.name
    return f"{title}, {cluster.get_filesystem(nodeid).label}"


def list_changes(before: Scenario, after: Scenario) -> list[str]:
    """Return a phrase for each setting of the cluster dialog that differs, such as `1 link → 2 links`."""
    facts = zip(_list_compared_facts(before), _list_compared_facts(after), strict=True)
    changes = [f"{old} → {new}" for old, new in facts if old != new]
    old_disks, new_disks = describe_disks(before), describe_disks(after)
    disk_changes = {
        name: f"{old_disks[name]} → {disk}" if name in old_disks else f"new, with {disk}"
        for name, disk in new_disks.items()
        if old_disks.get(name) != disk
    }
    return changes + [
        f"{name_nodes(names)}: {change}" for change, names in group_by(disk_changes, disk_changes.get).items()
    ]


def _list_compared_facts(cluster: Scenario) -> list[str]:
    coefficient_ms = build_cluster_conf(cluster).totem.token_coefficient_ms
    return [*list_facts(cluster), f"token coefficient {coefficient_ms} ms"]
