"""Questions about a corosync.conf that several lint rules ask."""

from __future__ import annotations

from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.corosync.conf_parser import ConfSection


def is_proxmox(conf: CorosyncConf) -> bool:
    """Return whether Proxmox VE probably wrote the file. Few other tools set `config_version`."""
    return conf.config_version > 0


def list_sections(conf: CorosyncConf, parent: str, name: str) -> list[ConfSection]:
    """Return the sections called `name` in all top-level sections called `parent`."""
    return [section for outer in conf.tree.find_sections(parent) for section in outer.find_sections(name)]
