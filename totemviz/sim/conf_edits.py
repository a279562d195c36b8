"""Edits to a corosync.conf, either as text or as a parsed configuration."""

import re
from collections.abc import Callable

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


def _copy_with_tree(conf: CorosyncConf, tree: ConfSection) -> CorosyncConf:
    return copy_quirks(conf, parse(format_tree(tree, sort_nodes=False), conf.path))


def copy_with_node(conf: CorosyncConf, nodeid: int) -> CorosyncConf:
    """Return `conf` with a node added to the node list, unless the node ID is already in it.

    The node gets a generated name and addresses. Raises `ConfError` if the result is invalid.
    """
    if any(node.nodeid == nodeid for node in conf.nodes):
        return conf
    values = {"name": f"pve{nodeid}", "nodeid": str(nodeid), "quorum_votes": "1"}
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

    The algorithm is ffsplit for an even number of nodes, and lms for an odd number (`pvecm.pm: setup_qdevice`).

    Raises:
        ConfError: The result is invalid.
    """
    if conf.quorum.device is not None:
        return conf
    settings = {"model": "net", "net.host": "10.77.0.254", "net.tls": "on"}
    if len(conf.nodes) % 2 == 0:
        settings |= {"net.algorithm": "ffsplit", "votes": "1"}
    else:
        settings["net.algorithm"] = "lms"
    tree = conf.tree
    for key, value in settings.items():
        tree = tree.with_value(f"quorum.device.{key}", value)
    return _copy_with_tree(conf, tree)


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
