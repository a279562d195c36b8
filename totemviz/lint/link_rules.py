"""Lint rules for the links, addresses, ports, and node names in a corosync.conf."""

from __future__ import annotations

from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network

import msgspec

from totemviz.grouping import group_by
from totemviz.lint.conf_queries import is_proxmox, list_sections
from totemviz.lint.fixes import ConfEdit, suggest_node_id_edits
from totemviz.lint.warning import LintWarning, make_warning
from totemviz.protocols.corosync.conf import CorosyncConf, count_address_only_nodes
from totemviz.protocols.corosync.log_messages import PORT
from totemviz.protocols.totem.config import Transport

_ASSUMED_PREFIX_LENGTH = {4: 24, 6: 64}
"""The assumed network prefix length by IP version. The file has no netmasks, so the advice mentions this."""

_COROSYNC_3_KEYS = {"rrp_mode": "link_mode", "ringnumber": "linknumber"}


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


def check_links(conf: CorosyncConf) -> Iterator[LintWarning]:
    """Yield warnings about links, ports, addresses, and names that don't work as they appear to."""
    links = list_link_settings(conf)
    yield from _check_link_priority(conf, links)
    yield from _check_link_numbers(conf, links)
    yield from _check_addresses(conf, links)
    yield from _check_sctp(conf, links)
    yield from _check_names_as_addresses(conf)
    yield from _check_duplicate_names(conf)
    yield from _check_missing_ids(conf)
    yield from _check_corosync_2_keys(conf)
    yield from _check_ineffective_keys(conf)


def _check_link_priority(conf: CorosyncConf, links: tuple[LinkSettings, ...]) -> Iterator[LintWarning]:
    priorities = {settings.priority for settings in links}
    active = next(settings for settings in links if settings.is_active)
    if len(priorities) > 1 and not all(settings.is_active for settings in links):
        entry = conf.get_interface_section(active.link).get("knet_link_priority")
        line = entry.line if entry else 0
        yield make_warning(conf, "link_priority", line, link=active.link, priority=active.priority)


def _check_link_numbers(conf: CorosyncConf, links: tuple[LinkSettings, ...]) -> Iterator[LintWarning]:
    """Check for interface sections without `linknumber`. Files for corosync 2 use `ringnumber` instead."""
    unnumbered = [section for section in list_sections(conf, "totem", "interface") if not section.get("linknumber")]
    old = [section for section in unnumbered if section.get("ringnumber")]
    if old:
        misread = [section for section in old if section.get_text("ringnumber") != "0"]
        reason = "Corosync ignores ringnumber"
    else:
        misread = unnumbered[1:]
        reason = "linknumber is missing"
    if not misread:
        return
    every = "both interface sections apply" if len(unnumbered) == 2 else "all unnumbered interface sections apply"
    edits = _number_interfaces(conf, replaced_key="ringnumber" if old else "")
    ports = _describe_ports(links)
    yield make_warning(conf, "ringnumber", misread[0].line, *edits, reason=reason, every=every, ports=ports)


def _number_interfaces(conf: CorosyncConf, replaced_key: str) -> list[ConfEdit]:
    """Return the edits that give each interface section a `linknumber`, or remove it if its link doesn't exist."""
    additions = []
    removals = []
    for index, section in enumerate(list_sections(conf, "totem", "interface")):
        if section.get("linknumber"):
            continue
        number = section.get_text("ringnumber", str(index))
        if number in map(str, conf.links):
            additions.append(ConfEdit(f"totem.interface.{index}.linknumber", number, replaced_key))
        else:
            removals.append(ConfEdit(f"totem.interface.{index}"))
    # Remove sections in reverse order, because each removal shifts the later indexes.
    return [*additions, *reversed(removals)]


def _describe_ports(links: tuple[LinkSettings, ...]) -> str:
    has_priorities = len({settings.priority for settings in links}) > 1
    clauses = []
    for settings in links:
        priority = f" with priority {settings.priority}" if has_priorities else ""
        clauses.append(f"link {settings.link} uses port {settings.port}{priority}")
    return " and ".join(clauses)


def _check_addresses(conf: CorosyncConf, links: tuple[LinkSettings, ...]) -> Iterator[LintWarning]:
    yield from _check_shared_addresses(conf)
    yield from _check_loopback(conf)
    for node in conf.nodes:
        if len(set(node.addresses)) < len(node.addresses):
            yield make_warning(conf, "same_address", node.line, node=node.name)
            return
    yield from _check_networks(conf, links)


def _check_shared_addresses(conf: CorosyncConf) -> Iterator[LintWarning]:
    owners: dict[str, str] = {}
    for node in conf.nodes:
        for address in node.addresses:
            owners.setdefault(address, node.name)
        shared = next((address for address in node.addresses if owners[address] != node.name), None)
        if shared is not None:
            yield make_warning(conf, "shared_address", node.line, node=node.name, other=owners[shared], address=shared)


def _check_loopback(conf: CorosyncConf) -> Iterator[LintWarning]:
    for node in conf.nodes:
        for address in node.addresses:
            literal = _parse_ip_address(address)
            if literal is not None and literal.is_loopback:
                yield make_warning(conf, "loopback", node.line, node=node.name, address=address)
                return


def _check_networks(conf: CorosyncConf, links: tuple[LinkSettings, ...]) -> Iterator[LintWarning]:
    """Check for routed links, and for links that share a network."""
    line = conf.nodes[0].line
    seen: dict[str, int] = {}
    for settings in links:
        networks = {_guess_network(address) for address in settings.addresses}
        if len(networks) > 1 and "" not in networks:
            outlier = _find_network_outlier(conf, settings.link)
            node_name, address = outlier or ("", "")
            values = {"link": settings.link, "count": len(networks), "network": min(networks)}
            name = "routed_link.odd" if outlier else "routed_link"
            yield make_warning(conf, name, line, node=node_name, address=address, **values)
        network = networks.pop() if len(networks) == 1 else ""
        if network and network in seen:
            yield make_warning(conf, "same_network", line, other=seen[network], link=settings.link, network=network)
        seen.setdefault(network, settings.link)


def _find_network_outlier(conf: CorosyncConf, link: int) -> tuple[str, str] | None:
    """Return (name, address) of the only node that is in a different network than all others, or None."""
    index = conf.links.index(link)
    by_network = group_by(conf.nodes, lambda node: _guess_network(node.addresses[index]))
    if len(by_network) != 2:
        return None
    minority, majority = sorted(by_network.values(), key=len)
    if len(minority) != 1 or len(majority) == 1:
        return None
    [node] = minority
    return node.name, node.addresses[index]


def _check_names_as_addresses(conf: CorosyncConf) -> Iterator[LintWarning]:
    for node in conf.nodes:
        for address in node.addresses:
            if _parse_ip_address(address) is None:
                yield make_warning(conf, "name_as_address", node.line, address=address)
                return


def _check_duplicate_names(conf: CorosyncConf) -> Iterator[LintWarning]:
    lines: dict[str, int] = {}
    for node in conf.nodes:
        if node.name in lines:
            yield make_warning(conf, "same_name", node.line, node=node.name, other=lines[node.name])
        lines.setdefault(node.name, node.line)


def _check_missing_ids(conf: CorosyncConf) -> Iterator[LintWarning]:
    without_id = [node for node in conf.nodes if node.nodeid_generated]
    if not without_id:
        return
    addresses = [(node.name, _parse_ip_address(node.addresses[0])) for node in without_id]
    generated = [f"{name} gets {int(address)}" for name, address in addresses if address]
    ids = f" ({', '.join(generated)})" if generated else ""
    counted_twice = count_address_only_nodes(conf.tree)
    values = {"token_ms": conf.totem.token_ms, "count": len(conf.nodes) + counted_twice}
    name = "nodeid_missing.counted_twice" if counted_twice else "nodeid_missing"
    yield make_warning(conf, name, without_id[0].line, *suggest_node_id_edits(conf), ids=ids, **values)


def _check_sctp(conf: CorosyncConf, links: tuple[LinkSettings, ...]) -> Iterator[LintWarning]:
    for settings in links:
        entry = conf.get_interface_section(settings.link).get("knet_transport")
        if entry and settings.protocol == "SCTP":
            yield make_warning(conf, "sctp", entry.line)
            return


def _check_corosync_2_keys(conf: CorosyncConf) -> Iterator[LintWarning]:
    """Check for keys of corosync 2, which is still in use and reads the same file differently."""
    entries = [
        conf.tree.get_effective_entry("totem", "rrp_mode"),
        *(section.get("ringnumber") for section in list_sections(conf, "totem", "interface")),
    ]
    if entry := next(filter(None, entries), None):
        older = "corosync 2 (Proxmox VE 4 and 5)" if is_proxmox(conf) else "corosync 2"
        yield make_warning(conf, "corosync_2", entry.line, key=entry.key, new=_COROSYNC_3_KEYS[entry.key], older=older)


def _check_ineffective_keys(conf: CorosyncConf) -> Iterator[LintWarning]:
    """Check for keys that corosync accepts but that have no effect in this configuration."""
    if entry := conf.tree.get_effective_entry("totem", "nodeid"):
        yield make_warning(conf, "nodeid", entry.line, ConfEdit("totem.nodeid"))
    keys = {entry.key: entry for link in conf.links for entry in conf.get_interface_section(link).entries}
    if bind := keys.get("bindnetaddr"):
        yield make_warning(
            conf, "bindnetaddr", bind.line, *_remove_from_interfaces(conf, "bindnetaddr"), given=bind.value
        )
    group = keys.get("mcastaddr")
    if conf.transport is Transport.UDP:
        port = list_link_settings(conf)[0].port
        group_address = group.value if group else "an address that is derived from cluster_name"
        yield make_warning(
            conf, "multicast", group.line if group else 0, group=group_address, port=port, below=port - 1
        )
    elif group:
        yield make_warning(
            conf, "mcastaddr", group.line, *_remove_from_interfaces(conf, "mcastaddr"), transport=conf.transport
        )


def _remove_from_interfaces(conf: CorosyncConf, key: str) -> Iterator[ConfEdit]:
    """Return the edits that remove a key from all interface sections."""
    sections = enumerate(list_sections(conf, "totem", "interface"))
    return (ConfEdit(f"totem.interface.{index}.{key}") for index, section in sections if section.get(key))


def _parse_ip_address(address: str) -> IPv4Address | IPv6Address | None:
    try:
        return ip_address(address)
    except ValueError:
        return None


def _guess_network(address: str) -> str:
    """Return the network that an address is probably in, or "" if it is a host name."""
    literal = _parse_ip_address(address)
    return str(ip_network((literal, _ASSUMED_PREFIX_LENGTH[literal.version]), strict=False)) if literal else ""
