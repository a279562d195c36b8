"""Describes a cluster as an admin knows it, and names the differences between two clusters.

A *cluster* is a scenario that includes its corosync.conf and has no faults, as from `extract_cluster`.
"""

from collections.abc import Iterator

from msgspec.structs import fields, replace

from totemviz.formatting import format_count
from totemviz.grouping import group_by
from totemviz.model.narration.formatting import name_nodes
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.sim.conf_edits import VOTE_COUNT_KEYS
from totemviz.sim.scenario import DEFAULT_STOP_AFTER, Scenario, build_cluster_conf, embed_conf
from totemviz.sim.storage.disk_profiles import DISK_PROFILES, DiskProfile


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
        f"token timeout {format_token_timeout(conf)}",
    ]


def list_all_facts(cluster: Scenario) -> list[str]:
    """Return `list_facts`, followed by the unusual settings that affect a result but aren't in the cluster dialog."""
    conf = build_cluster_conf(cluster)
    settings = list_facts(cluster)
    if conf.quorum.two_node:
        settings.append("two_node")
    if any(node.votes != 1 for node in conf.nodes):
        settings.append(f"votes {'+'.join(str(node.votes) for node in conf.nodes)}")
    if names := [conf.node(nodeid).name for nodeid in cluster.ha.local_disks]:
        settings.append(f"local guest disks on {name_nodes(names)}")
    return [*settings, *iter_model_settings(cluster)]


def iter_model_settings(scenario: Scenario) -> Iterator[str]:
    """Yield a phrase, such as "article model", for each setting of the simulator itself that isn't the default."""
    default = Scenario()
    if scenario.network != default.network:
        yield "custom network"
    if scenario.host_model != default.host_model:
        yield f"{scenario.host_model} model"
    if scenario.seed != default.seed:
        yield f"seed {scenario.seed}"
    for switches in (scenario.rules, scenario.quirks, scenario.pmxcfs_quirks):
        for field in fields(switches):
            if field.default and not getattr(switches, field.name):
                yield f"without {field.name}"
    if scenario.old_bugs:  # A run from an earlier version has several, and their names would fill the line.
        yield f"with {format_count(len(scenario.old_bugs), 'old bug')}"


def format_token_timeout(conf: CorosyncConf) -> str:
    """Return the effective token timeout without rounding it, such as `3.125 s`."""
    return f"{conf.totem.token_ms / 1000:.10g} s"


def describe_disks(cluster: Scenario) -> dict[str, str]:
    """Return each node's system disk and file system by host name, such as `{"pve1": "SD card, ext4"}`."""
    return {node.name: _describe_disk(cluster, node.nodeid) for node in build_cluster_conf(cluster).nodes}


def _describe_disk(cluster: Scenario, nodeid: int) -> str:
    return f"{name_disk(cluster.get_disk_profile(nodeid))}, {cluster.get_filesystem(nodeid).label}"


def name_disk(disk: DiskProfile) -> str:
    """Return a disk's type and the figures that the user gave, such as `SD card at 45 fsyncs/s`."""
    if not disk.disk_type:
        return disk.name
    return DISK_PROFILES[disk.disk_type].short_title + disk.name.removeprefix(disk.disk_type)


def list_changes(before: Scenario, after: Scenario) -> list[str]:
    """Return a phrase for each main setting that differs, such as `1 link → 2 links`."""
    facts = zip(_list_compared_facts(before), _list_compared_facts(after), strict=True)
    changes = [f"{old} → {new}" for old, new in facts if old != new]
    old_settings, new_settings = list(iter_model_settings(before)), list(iter_model_settings(after))
    if old_settings != new_settings:
        changes.append(" → ".join(", ".join(each) or "the usual simulation" for each in (old_settings, new_settings)))
    changes += _list_hidden_changes(build_cluster_conf(before), build_cluster_conf(after))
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


def _list_hidden_changes(old: CorosyncConf, new: CorosyncConf) -> list[str]:
    """Return a phrase for each change that `edit_cluster` can make to a corosync.conf, but that no fact shows."""
    changes = []
    if old.totem.token_base_ms != new.totem.token_base_ms and old.totem.token_ms == new.totem.token_ms:
        changes.append(f"totem.token {old.totem.token_base_ms} ms → {new.totem.token_base_ms} ms")
    has_qdevice = old.quorum.device is not None and new.quorum.device is not None
    if has_qdevice and old.quorum.device_algorithm != new.quorum.device_algorithm:
        changes.append(f"QDevice algorithm {old.quorum.device_algorithm} → {new.quorum.device_algorithm}")
    for key in VOTE_COUNT_KEYS:
        section, name = key.split(".")
        if old.tree.get_effective_entry(section, name) and not new.tree.get_effective_entry(section, name):
            changes.append(f"{key} removed")
    return changes
