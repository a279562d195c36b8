"""Changes the main settings of a cluster, and keeps all others. A *cluster* is defined in `cluster_facts`."""

from collections.abc import Mapping
from statistics import mode
from typing import NamedTuple

from msgspec.structs import replace

from totemviz.errors import UserError
from totemviz.events.events import FileSystem
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.corosync.conf_versions import find_version_errors, require_current_version
from totemviz.sim import conf_edits
from totemviz.sim.scenario import (
    Scenario,
    build_cluster_conf,
    embed_conf,
    get_default_guest_id,
    get_vmid,
    iter_scenario_errors,
)


class NodeStorage(NamedTuple):
    """The system disk of a node, by the name of its profile, and the file system on it."""

    disk: str
    filesystem: FileSystem


class ClusterSettings(NamedTuple):
    """The settings that `edit_cluster` can change.

    Attributes:
        nodes: An item for each node, in node list order. Nodes are added and removed at the end.
        totem: The values of `token` and `token_coefficient`, by key.
    """

    nodes: tuple[NodeStorage, ...]
    has_ha: bool
    has_qdevice: bool
    link_count: int
    totem: Mapping[str, int]


def get_storage(cluster: Scenario, nodeid: int) -> NodeStorage:
    """Return the storage of a node, or the cluster's default if it has no such node."""
    return NodeStorage(cluster.get_disk_profile(nodeid).name, cluster.get_filesystem(nodeid))


def read_settings(cluster: Scenario) -> ClusterSettings:
    """Return the settings with which `edit_cluster` would change nothing."""
    conf = build_cluster_conf(cluster)
    return ClusterSettings(
        nodes=tuple(get_storage(cluster, node.nodeid) for node in conf.nodes),
        has_ha=cluster.has_ha(conf),
        has_qdevice=conf.quorum.device is not None,
        link_count=len(conf.links),
        totem={"token": conf.totem.token_base_ms, "token_coefficient": conf.totem.token_coefficient_ms},
    )


def edit_cluster(cluster: Scenario, settings: ClusterSettings) -> Scenario:
    """Return a copy of `cluster` that has these settings.

    Raises:
        ConfError: Corosync would reject the resulting corosync.conf.
        UserError: The cluster can't have these settings for another reason.
    """
    old = read_settings(cluster)
    if cluster.start.database_compressed and (len(settings.nodes) != len(old.nodes) or settings.has_ha != old.has_ha):
        raise UserError("This cluster's config.db defines its nodes and HA, so you can't change them here.")
    totem_changes = {key: value for key, value in settings.totem.items() if value != old.totem[key]}
    old_conf = build_cluster_conf(cluster)
    conf = _edit_conf(old_conf, settings, totem_changes)
    cluster = embed_conf(cluster, conf) if cluster.cluster.conf_text else _edit_spec(cluster, settings, totem_changes)
    cluster = _edit_storage(cluster, conf, settings.nodes)
    cluster = _edit_guests(cluster, old_conf, conf)
    if cluster.has_ha(conf) != settings.has_ha:
        cluster = cluster.with_ha(conf) if settings.has_ha else cluster.without_ha()
    for _, message in iter_scenario_errors(cluster, conf):
        raise UserError(message)
    return cluster


def _edit_conf(old_conf: CorosyncConf, settings: ClusterSettings, totem_changes: Mapping[str, int]) -> CorosyncConf:
    conf = old_conf
    if len(settings.nodes) != len(conf.nodes) or settings.has_qdevice != (conf.quorum.device is not None):
        conf = conf_edits.copy_without_keys(conf, conf_edits.VOTE_COUNT_KEYS)
    if not settings.has_qdevice and conf.quorum.device is not None:
        conf = conf_edits.copy_without_keys(conf, ["quorum.device"])
    conf = conf_edits.copy_with_node_count(conf, len(settings.nodes))
    for link in conf.links[settings.link_count :]:
        conf = conf_edits.copy_without_link(conf, link)
    conf = conf_edits.copy_with_links(conf, settings.link_count)
    if settings.has_qdevice:
        if not conf.has_quorum:
            raise UserError("This corosync.conf has no quorum provider, so it would ignore a QDevice.")
        conf = conf_edits.copy_with_qdevice(conf)
    for key, value in totem_changes.items():
        conf = conf_edits.copy_with_totem_key(conf, key, value)
    if not find_version_errors(old_conf):  # A file for an older corosync stays usable.
        require_current_version(conf)
    return conf


def _edit_spec(cluster: Scenario, settings: ClusterSettings, totem_changes: Mapping[str, int]) -> Scenario:
    """Change a generated configuration. It stays generated, so that a saved run doesn't have to embed it."""
    totem = {**cluster.cluster.totem, **totem_changes}
    for key, default in read_settings(Scenario()).totem.items():
        if totem_changes.get(key) == default:
            del totem[key]
    spec = replace(
        cluster.cluster, nodes=len(settings.nodes), links=settings.link_count, qdevice=settings.has_qdevice, totem=totem
    )
    return replace(cluster, cluster=spec)


def _edit_storage(cluster: Scenario, conf: CorosyncConf, nodes: tuple[NodeStorage, ...]) -> Scenario:
    """Give the nodes of `conf` this storage. If a node's storage changes, the most common value becomes the default."""
    wanted = {str(node.nodeid): storage for node, storage in zip(conf.nodes, nodes, strict=True)}
    current = [get_storage(cluster, node.nodeid) for node in conf.nodes]

    disks = {key: disk for key, disk in cluster.disks.items() if key in wanted or key == "default"}
    if [node.disk for node in nodes] != [node.disk for node in current]:
        usual = mode(node.disk for node in nodes)
        disks = {} if usual == Scenario().default_disk_profile.name else {"default": usual}
        disks |= {key: node.disk for key, node in wanted.items() if node.disk != usual}

    filesystem = cluster.filesystem
    filesystems = {key: value for key, value in cluster.filesystems.items() if key in wanted}
    if [node.filesystem for node in nodes] != [node.filesystem for node in current]:
        filesystem = mode(node.filesystem for node in nodes)
        filesystems = {key: node.filesystem for key, node in wanted.items() if node.filesystem != filesystem}
    return replace(cluster, disks=disks, filesystem=filesystem, filesystems=filesystems)


def _edit_guests(cluster: Scenario, old_conf: CorosyncConf, conf: CorosyncConf) -> Scenario:
    """Remove the guests of removed nodes. If every node had a guest, add one to each new node whose VMID is free."""
    ha = cluster.ha
    nodeids = [node.nodeid for node in conf.nodes]
    nodes_with_guest = [nodeid for nodeid in ha.nodes if nodeid in nodeids]
    placement = ha.get_placement(old_conf)
    if all(node.nodeid in placement.values() for node in old_conf.nodes):
        vmids = set(map(get_vmid, placement))
        new_nodeids = nodeids[len(old_conf.nodes) :]
        nodes_with_guest += [new for new in new_nodeids if get_vmid(get_default_guest_id(conf, new)) not in vmids]
    ha = replace(
        ha,
        nodes=tuple(nodes_with_guest),
        guests={guest: nodeid for guest, nodeid in ha.guests.items() if nodeid in nodeids},
        local_disks=tuple(nodeid for nodeid in ha.local_disks if nodeid in nodeids),
    )
    return replace(cluster, ha=ha)
