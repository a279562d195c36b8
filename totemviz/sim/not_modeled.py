"""Finds the settings, files, and changes that matter on a real cluster, but that the simulator ignores.

Each function yields noun phrases for `NotModeled` events. A key that corosync reads is reported unless it is listed
here as modeled or harmless, so a new key can't go unnoticed.
"""

import re
from collections.abc import Callable, Iterator
from fnmatch import fnmatchcase

from totemviz.protocols.corosync.conf import ConfError, CorosyncConf, parse
from totemviz.protocols.corosync.conf_parser import ConfSection, format_tree, parse_tree
from totemviz.protocols.corosync.conf_schema import CONF_SCHEMA
from totemviz.protocols.corosync.conf_versions import find_version_errors
from totemviz.protocols.corosync.votequorum_options import BOOLEAN_OPTIONS
from totemviz.protocols.ha import file_formats
from totemviz.protocols.pmxcfs.corosync_conf import COROSYNC_CONF
from totemviz.protocols.totem.config import TOTEM_KEYS

type FileReader = Callable[[str], bytes | None]
"""Returns the content of a file, given its path in /etc/pve, or None if it doesn't exist."""

MODELED_KEYS = (
    *(f"totem.{key}" for key in TOTEM_KEYS if key not in ("heartbeat_failures_allowed", "send_join")),
    "totem.cancel_token_hold_on_retransmit",
    "totem.config_version",
    "totem.interface.knet_ping_*",
    "totem.interface.knet_pong_count",
    "totem.interface.linknumber",
    "totem.version",
    "nodelist.*",
    *(f"quorum.{key}" for key in BOOLEAN_OPTIONS),
    "quorum.auto_tie_breaker_node",
    "quorum.device.votes",
    "quorum.expected_votes",
    "quorum.expected_votes_tracking",
    "quorum.last_man_standing_window",
    "quorum.provider",
)
"""The keys of corosync.conf that the simulator implements. As in the lists below, `*` is a wildcard."""

CONSTANT_KEYS = (
    "totem.cluster_name",
    "totem.crypto_*",
    "totem.interface.bindnetaddr",
    "totem.interface.broadcast",
    "totem.interface.knet_link_priority",
    "totem.interface.mcast*",
    "totem.interface.ttl",
    "totem.ip_version",
    "totem.key*",
    "totem.netmtu",
    "totem.secauth",
    "totem.transport",
    "quorum.device.model",
    "quorum.device.net.algorithm",
    "quorum.device.net.force_ip_version",
    "quorum.device.net.host",
    "quorum.device.net.port",
    "quorum.device.net.tie_breaker",
    "quorum.device.net.tls",
    "quorum.device.sync_timeout",
    "quorum.device.timeout",
)
"""The keys that are simulated correctly only if their initial values don't change on any node."""

HARMLESS_KEYS = (
    "logging.*",
    "quorum.leaving_timeout",
    "quorum.votes",
    "system.allow_knet_handle_fallback",
    "system.qb_ipc_type",
    "system.state_dir",
    "totem.autogenerate_cluster_id",
    "totem.clear_node_high_bit",
    "totem.nodeid",
    "totem.rrp_mode",
    "totem.threads",
)
"""The keys that have no effect on anything that is simulated."""

ASSUMED_VALUES = {
    "quorum.device.heuristics.mode": "off",
    "quorum.device.master_wins": "0",
    "resources.watchdog_device": "off",
    "system.move_to_root_cgroup": "auto",
    "system.sched_rr": "yes",
    "totem.block_unlisted_ips": "yes",
    "totem.heartbeat_failures_allowed": "0",
    "totem.interface.knet_transport": "udp",
    "totem.knet_mtu": "0",
    "totem.link_mode": "passive",
    "totem.send_join": "0",
}
"""The value that the simulator assumes for each of these keys. Other values aren't modeled."""

IGNORED_FILES = {
    "ceph.conf": "Ceph",
    "firewall/cluster.fw": "the firewall",
    "ha/fence.cfg": "hardware fencing",
    "ha/groups.cfg": "HA groups",
    "replication.cfg": "storage replication",
}
"""The feature that each of these files in /etc/pve configures."""

_ASSUMED_DATACENTER_OPTIONS = {"crs": "ha=basic", "fencing": "watchdog", "migration": "", "bwlimit": ""}
"""The value that the simulator assumes for each of these options in datacenter.cfg, where "" means unset."""

_SECTIONS_WITHOUT_SCHEMA = ("quorum.device", "resources", "nozzle")
_ONBOOT = re.compile(rb"^onboot: *1", re.MULTILINE)
_LOCAL_RESOURCE = re.compile(rb"^(?:(?:hostpci|usb|dev)\d+:|(?:(?:scsi|virtio|sata|ide|mp)\d+|rootfs): *local)", re.M)


def iter_ignored_settings(conf: CorosyncConf) -> Iterator[str]:
    """Yield the settings of a corosync.conf that the simulator ignores."""
    for key, value in _iter_settings(conf.tree):
        is_covered = _matches(key, (*MODELED_KEYS, *CONSTANT_KEYS, *HARMLESS_KEYS))
        if not is_covered and value != ASSUMED_VALUES.get(key):
            yield f"the setting {key}"

    addresses = [address for node in conf.nodes for address in set(node.addresses)]
    has_duplicate_address = len(set(addresses)) < len(addresses)
    if has_duplicate_address:
        yield "nodes that share an address"

    quorum = conf.quorum
    if quorum.device is not None and quorum.device_algorithm == "lms" and quorum.wait_for_all:
        yield "the effect of wait_for_all on the QDevice"
    if quorum.device is not None and quorum.device_algorithm == "2nodelms":
        yield "the 2nodelms algorithm"


def iter_ignored_changes(old: CorosyncConf, new: CorosyncConf) -> Iterator[str]:
    """Yield the differences between two versions of corosync.conf that the simulator ignores."""
    yield from iter_address_changes(old, new)
    if old.links != new.links:
        yield "adding or removing a link"
    if find_version_errors(new) and not find_version_errors(old):
        yield "a corosync.conf that only older versions of corosync start with"

    old_names = {node.nodeid: node.name for node in old.nodes}
    for node in new.nodes:
        if node.nodeid in old_names and node.name != old_names[node.nodeid]:
            yield f"a new name for node {node.nodeid}"

    old_values = _collect_constant_values(old)
    new_values = _collect_constant_values(new)
    for key in old_values | new_values:
        if old_values.get(key) != new_values.get(key):
            yield f"a change of {key}"


def iter_address_changes(old: CorosyncConf, new: CorosyncConf) -> Iterator[str]:
    """Yield the nodes that have another address in `new` on a link that both versions have."""
    old_addresses = _collect_addresses(old)
    for (nodeid, link), address in _collect_addresses(new).items():
        if (nodeid, link) in old_addresses and address != old_addresses[nodeid, link]:
            yield f"a new address for node {nodeid}"


def iter_wrongly_refused(conf_text: str) -> Iterator[str]:
    """Yield the unsupported feature if the simulator refused a reload that real corosync would have accepted.

    Conflicting quorum options are fatal only at startup (`votequorum.c: votequorum_readconfig`). They are the only
    problem if the file is valid without a quorum provider.
    """
    try:
        without_quorum = parse_tree(conf_text, COROSYNC_CONF).with_value("quorum.provider", "")
        parse(format_tree(without_quorum), COROSYNC_CONF)
    except ConfError:
        return
    yield "a reload with conflicting quorum options"


def iter_ignored_files(read_file: FileReader) -> Iterator[str]:
    """Yield the features that are configured in a node's /etc/pve, but that the simulator ignores."""
    for path, feature in IGNORED_FILES.items():
        if read_file(path):
            yield feature
    if read_file(COROSYNC_CONF) is None:
        yield "a missing /etc/pve/corosync.conf"

    for rule in file_formats.parse_sections(read_file(file_formats.RULES_PATH)):
        if rule.kind == "resource-affinity" and "disable" not in rule.options:
            yield "resource affinity rules"
    for resource in file_formats.parse_sections(read_file(file_formats.RESOURCES_PATH)):
        if "group" in resource.options:
            yield "HA groups"

    datacenter = read_file(file_formats.DATACENTER_PATH)
    for option, assumed in _ASSUMED_DATACENTER_OPTIONS.items():
        if file_formats.parse_datacenter_setting(datacenter, option) not in ("", assumed):
            yield f"the {option} option in datacenter.cfg"


def iter_ignored_guest_options(config: bytes, *, is_ha_managed: bool) -> Iterator[str]:
    """Yield what the simulator ignores in the configuration file of a guest."""
    if is_ha_managed and _LOCAL_RESOURCE.search(config):
        yield "the local disks and devices in a guest's configuration"
    if not is_ha_managed and _ONBOOT.search(config):
        yield "the onboot option of guests"


def _iter_settings(section: ConfSection, path: str = "") -> Iterator[tuple[str, str]]:
    """Yield the dotted key and the value of each setting that the real daemons read."""
    for entry in section.entries:
        if entry.key in CONF_SCHEMA.get(path, ()) or path.startswith(_SECTIONS_WITHOUT_SCHEMA):
            yield f"{path}.{entry.key}", entry.value
    for child in section.sections:
        yield from _iter_settings(child, f"{path}.{child.name}" if path else child.name)


def _matches(key: str, patterns: tuple[str, ...]) -> bool:
    return any(fnmatchcase(key, pattern) for pattern in patterns)


def _collect_constant_values(conf: CorosyncConf) -> dict[str, list[str]]:
    """Return the values of `CONSTANT_KEYS`. The key of an interface can have one value for each link."""
    values: dict[str, list[str]] = {}
    for key, value in _iter_settings(conf.tree):
        if _matches(key, CONSTANT_KEYS):
            values.setdefault(key, []).append(value)
    return values


def _collect_addresses(conf: CorosyncConf) -> dict[tuple[int, int], str]:
    """Return the addresses by node ID and link number."""
    return {
        (node.nodeid, link): address
        for node in conf.nodes
        for link, address in zip(conf.links, node.addresses, strict=True)
    }
