"""Queries about a corosync.conf that several parts of the linter share."""

import msgspec

from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.corosync.conf_parser import ConfSection
from totemviz.protocols.corosync.log_messages import PORT
from totemviz.protocols.totem.config import Transport


def is_proxmox(conf: CorosyncConf) -> bool:
    """Return whether Proxmox VE probably wrote the file. Few other tools set `config_version`."""
    return conf.config_version > 0


def list_sections(conf: CorosyncConf, parent: str, name: str) -> list[ConfSection]:
    """Return the sections called `name` in all top-level sections called `parent`."""
    return [section for outer in conf.tree.find_sections(parent) for section in outer.find_sections(name)]


class LinkSettings(msgspec.Struct, frozen=True):
    """The effective settings of one corosync link.

    Attributes:
        link: The link number.
        port: The port that the link uses.
        priority: Its `knet_link_priority`. The link with the highest priority is preferred.
        is_active: Whether the link carries the cluster traffic while it is up.
        addresses: The address of each node on this link, in the order of the nodelist.
        protocol: `UDP` or `SCTP`.
    """

    link: int
    port: int
    priority: int
    is_active: bool
    addresses: tuple[str, ...]
    protocol: str = "UDP"


def list_link_settings(conf: CorosyncConf) -> tuple[LinkSettings, ...]:
    """Return the effective settings of each link.

    With `link_mode: passive`, only one link is active: the one with the highest priority, and then the lowest number.
    """
    preferred = conf.select_best_link(conf.links)
    mode = conf.tree.merged("totem").get_text("link_mode", "passive")
    settings = []
    for index, link in enumerate(conf.links):
        interface = conf.get_interface_section(link)
        addresses = tuple(node.addresses[index] for node in conf.nodes)
        is_sctp = conf.transport is Transport.KNET and interface.get_text("knet_transport") == "sctp"
        port = interface.get_int("mcastport", PORT + link)
        is_active = link == preferred or mode != "passive"
        priority = conf.get_link_priority(link)
        protocol = "SCTP" if is_sctp else "UDP"
        settings.append(LinkSettings(link, port, priority, is_active, addresses, protocol))
    return tuple(settings)
