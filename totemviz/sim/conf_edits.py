"""A corosync.conf with something changed: as a value that daemons run on, and as text, as an admin edits it."""

from __future__ import annotations

import re
from collections.abc import Callable

import msgspec

from totemviz.corosync.conf import ConfError, CorosyncConf, parse
from totemviz.corosync.conf_parser import Entry, Section, parse_tree, write_tree

KEY = re.compile(r"(totem|quorum|quorum\.device|logging|system|nodelist)\.[a-z_]+")
"""What ``edited`` takes: a key of a section that stands once in the file."""

_VERSION = "config_version"


def with_same_quirks(conf: CorosyncConf, changed: CorosyncConf) -> CorosyncConf:
    """A configuration read from a file, with what the scenario says beside the file as in another one."""
    return msgspec.structs.replace(changed, totem=changed.totem.built_as(conf.totem))


def where_possible(change: Callable[[CorosyncConf], CorosyncConf], conf: CorosyncConf) -> CorosyncConf:
    """The configuration with the change, or as it is if the change makes one that corosync refuses."""
    try:
        return change(conf)
    except ConfError:
        return conf


def with_key(conf: CorosyncConf, key: str, value: int) -> CorosyncConf:
    """The same cluster with another value of a key of the totem section. Raises ConfError if corosync refuses it."""
    text = edited(write_tree(conf.tree), f"totem.{key}", str(value), bump=False)
    return with_same_quirks(conf, parse(text, conf.path))


def with_node(conf: CorosyncConf, nodeid: int) -> CorosyncConf:
    """The same cluster with this node, named by its id, if it is not there. Raises ConfError if there is no room."""
    if any(node.nodeid == nodeid for node in conf.nodes):
        return conf
    ipv6 = any(":" in address for node in conf.nodes for address in node.addresses)
    entries = {"name": f"pve{nodeid}", "nodeid": str(nodeid), "quorum_votes": "1"}
    entries |= {
        f"ring{link}_addr": f"fd77:{link}::{nodeid:x}" if ipv6 else f"10.77.{link}.{nodeid}" for link in conf.links
    }
    node = Section("node", 0, tuple(Entry(key, value, 0) for key, value in entries.items()))
    nodelist = next(conf.tree.named("nodelist"))
    longer = msgspec.structs.replace(nodelist, sections=(*nodelist.sections, node))
    others = (section for section in conf.tree.sections if section.name != "nodelist")
    tree = msgspec.structs.replace(conf.tree, sections=(longer, *others))
    return with_same_quirks(conf, parse(write_tree(tree), conf.path))


def edited(text: str, key: str, value: str, *, bump: bool) -> str:
    """The text of a corosync.conf with another value of a key like ``totem.token`` (none: without the key).

    ``bump``: with a config_version one higher, which is what makes pmxcfs and the other nodes take it for newer.
    Raises ConfError if the text cannot be read; whether corosync likes the value is not asked.
    """
    tree = parse_tree(text, "corosync.conf").changed(key, value)
    if bump:
        entry = tree.effective("totem", _VERSION)
        version = int(entry.value) if entry is not None and entry.value.isdecimal() else 0
        tree = tree.changed(f"totem.{_VERSION}", str(version + 1))
    return write_tree(tree)
