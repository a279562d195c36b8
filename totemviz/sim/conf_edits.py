"""Edits to a corosync.conf, either as text or as a parsed configuration."""

import re
from collections.abc import Callable, Iterable

import msgspec

from totemviz.errors import suggest_names
from totemviz.protocols.corosync.conf import ConfError, CorosyncConf, parse
from totemviz.protocols.corosync.conf_parser import NO_LINE, ConfEntry, ConfSection, format_tree, parse_tree
from totemviz.protocols.corosync.conf_schema import CONF_SCHEMA
from totemviz.protocols.totem.config import TOTEM_KEYS, Transport

EDITABLE_KEY_PATTERN = re.compile(
    r"(totem(\.interface\.\d)?|quorum(\.device(\.net)?)?|logging|system|nodelist(\.node\.\d\d?)?)\.[a-z][a-z0-9_]*"
)
"""Matches the keys that `edit_conf_text` accepts. Nodes and interfaces are numbered by their position, from 0."""

MAX_LINKS = 8
"""The most links that knet supports (`totem.h: INTERFACE_MAX`)."""

VOTE_COUNT_KEYS = ("quorum.two_node", "quorum.expected_votes")
"""The keys that are correct for only one number of votes. Without them, corosync counts the votes itself."""

_VERSION_KEY = "config_version"


def copy_quirks(conf: CorosyncConf, changed: CorosyncConf) -> CorosyncConf:
    """Return a copy of `changed` that has the quirks and compile-time options of `conf`.

    Quirks are the switches that turn known corosync bugs on or off. A corosync.conf can't express them, so they must be
    carried over whenever an edited file is parsed again.
    """
    return msgspec.structs.replace(changed, totem=changed.totem.with_build_options(conf.totem))


def apply_if_valid(change: Callable[[CorosyncConf], CorosyncConf], conf: CorosyncConf) -> CorosyncConf:
    """Return `change(conf)`, or `conf` itself if `change` raises `ConfError` because the result is invalid."""
    try:
        return change(conf)
    except ConfError:
        return conf


def find_totem_key_error(key: str) -> str:
    """Return "" if `key` is a timeout or a counter in the totem section, or an error message otherwise."""
    if key in TOTEM_KEYS:
        return ""
    if key in CONF_SCHEMA["totem"]:
        return f"only timeouts and counters can be set here; set {key} in a corosync.conf, and pass it with --conf"
    return f"unknown key {key[:40]!r}; {suggest_names(TOTEM_KEYS, key)}"


def copy_with_totem_key(conf: CorosyncConf, key: str, value: int) -> CorosyncConf:
    """Return a copy of `conf` in which one key of the `totem` section is set to `value`.

    `key` has no section prefix, as in `token`. `config_version` isn't incremented.

    Raises:
        ConfError: The value is invalid.
    """
    return _copy_with_tree(conf, conf.tree.with_value(f"totem.{key}", str(value)))


def copy_without_keys(conf: CorosyncConf, keys: Iterable[str]) -> CorosyncConf:
    """Return `conf` without these dotted keys or sections. Raises `ConfError` if the result is invalid."""
    return _copy_with_values(conf, dict.fromkeys(keys, ""))


def _copy_with_values(conf: CorosyncConf, values: dict[str, str]) -> CorosyncConf:
    tree = conf.tree
    for key, value in values.items():
        tree = tree.with_value(key, value)
    return _copy_with_tree(conf, tree)


def _copy_with_tree(conf: CorosyncConf, tree: ConfSection) -> CorosyncConf:
    return copy_quirks(conf, parse(format_tree(tree, sort_nodes=False), conf.path))


def copy_with_node(conf: CorosyncConf, nodeid: int) -> CorosyncConf:
    """Return `conf` with a node added to the node list, unless the node ID is already in it.

    The node gets a generated name and addresses. Raises `ConfError` if the result is invalid.
    """
    if any(node.nodeid == nodeid for node in conf.nodes):
        return conf
    values = {"name": _make_name(nodeid), "nodeid": str(nodeid), "quorum_votes": "1"}
    for link in conf.links:
        values[f"ring{link}_addr"] = _make_address(conf, link, nodeid)
    entries = tuple(ConfEntry(key, value, NO_LINE) for key, value in values.items())
    node = ConfSection("node", NO_LINE, entries)

    nodelist = next(conf.tree.find_sections("nodelist"))
    extended = msgspec.structs.replace(nodelist, sections=(*nodelist.sections, node))
    others = (section for section in conf.tree.sections if section.name != "nodelist")
    return _copy_with_tree(conf, msgspec.structs.replace(conf.tree, sections=(extended, *others)))


def copy_with_node_name(conf: CorosyncConf, nodeid: int, name: str) -> CorosyncConf:
    """Return `conf` with another name for a node. Raises `ConfError` if the result is invalid."""
    index = conf.nodes.index(conf.node(nodeid))
    return _copy_with_tree(conf, conf.tree.with_value(f"nodelist.node.{index}.name", name))


def _make_address(conf: CorosyncConf, link: int, host_number: int) -> str:
    is_ipv6 = any(":" in address for node in conf.nodes for address in node.addresses)
    return f"fd77:{link}::{host_number:x}" if is_ipv6 else f"10.77.{link}.{host_number}"


def _make_name(nodeid: int) -> str:
    return f"pve{nodeid}"


def list_node_names(conf: CorosyncConf, count: int) -> dict[int, str]:
    """Return the name of each node by its ID, as they are after `copy_with_node_count`."""
    names = {node.nodeid: node.name for node in conf.nodes[:count]}
    nodeid = max(names)
    while len(names) < count:
        nodeid += 1
        if _make_name(nodeid) not in names.values():
            names[nodeid] = _make_name(nodeid)
    return names


def copy_with_node_count(conf: CorosyncConf, count: int) -> CorosyncConf:
    """Return `conf` with nodes added or removed at the end. Raises `ConfError` if the result is invalid.

    If the count changes between even and odd, a QDevice gets the algorithm that `copy_with_qdevice` would choose.
    """
    old_count = len(conf.nodes)
    if count < old_count:
        conf = copy_without_keys(conf, (f"nodelist.node.{index}" for index in reversed(range(count, old_count))))
    for nodeid in list_node_names(conf, count):
        conf = copy_with_node(conf, nodeid)
    if conf.quorum.device is not None and count % 2 != old_count % 2:
        conf = _copy_with_values(conf, _choose_qdevice_algorithm(count))
    return conf


def copy_without_link(conf: CorosyncConf, link: int) -> CorosyncConf:
    """Return `conf` without the addresses and the `interface` sections of a link, which must not be its only one."""

    def remove_link(section: ConfSection) -> ConfSection:
        kept = [child for child in section.sections if child.name != "interface" or child.get_int("linknumber") != link]
        section = msgspec.structs.replace(section, sections=tuple(map(remove_link, kept)))
        return section.with_value(f"ring{link}_addr", "")

    return _copy_with_tree(conf, remove_link(conf.tree))


def copy_with_links(conf: CorosyncConf, count: int) -> CorosyncConf:
    """Return `conf` with links added until it has `count` of them. The new links get generated addresses.

    Raises:
        ConfError: `conf` has more links already, or corosync doesn't support that many.
    """
    if count == len(conf.links):
        return conf
    if conf.transport is not Transport.KNET:
        raise ConfError(conf.path, 1, f"the transport {conf.transport.value} supports only one link; use knet")
    if not len(conf.links) < count <= MAX_LINKS:
        raise ConfError(conf.path, 1, f"can't simulate {count} links; use {len(conf.links)} to {MAX_LINKS}")
    unused = [link for link in range(MAX_LINKS) if link not in conf.links]
    tree = conf.tree
    for link in unused[: count - len(conf.links)]:
        for index in range(len(conf.nodes)):
            tree = tree.with_value(f"nodelist.node.{index}.ring{link}_addr", _make_address(conf, link, index + 1))
    return _copy_with_tree(conf, tree)


def copy_with_qdevice(conf: CorosyncConf) -> CorosyncConf:
    """Return `conf` with the QDevice that `pvecm qdevice setup` would add, unless it already has a QDevice.

    Raises:
        ConfError: The result is invalid.
    """
    if conf.quorum.device is not None:
        return conf
    settings = {"quorum.device.model": "net", "quorum.device.net.host": "10.77.0.254", "quorum.device.net.tls": "on"}
    return _copy_with_values(conf, settings | _choose_qdevice_algorithm(len(conf.nodes)))


def _choose_qdevice_algorithm(node_count: int) -> dict[str, str]:
    """Return the keys for ffsplit if the number of nodes is even, or else for lms (`pvecm.pm: setup_qdevice`)."""
    algorithm, votes = ("ffsplit", "1") if node_count % 2 == 0 else ("lms", "")
    return {"quorum.device.net.algorithm": algorithm, "quorum.device.votes": votes}


def edit_conf_text(text: str, key: str, value: str, *, increment_version: bool) -> str:
    """Return the text of a corosync.conf with one key changed. The new value isn't validated.

    Args:
        text: The original text.
        key: A dotted key, such as `totem.token`.
        value: The new value, or "" to remove the key.
        increment_version: Whether to increment `config_version`.

    Raises:
        ConfError: The text can't be parsed, or doesn't have the node or interface.
    """
    try:
        tree = parse_tree(text, "corosync.conf").with_value(key, value)
    except IndexError:
        section, _, _ = key.rpartition(".")
        raise ConfError("corosync.conf", 1, f"there is no {section}; count from 0") from None
    if increment_version:
        entry = tree.get_effective_entry("totem", _VERSION_KEY)
        version = int(entry.value) if entry is not None and entry.value.isdecimal() else 0
        tree = tree.with_value(f"totem.{_VERSION_KEY}", str(version + 1))
    return format_tree(tree)
