"""Lint rules for the links, addresses, ports, and node names in a corosync.conf.

Each rule yields warnings whose texts are in `rules.toml`. The keyword arguments of `make_warning` are the variables of
those texts.
"""

from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network

from totemviz.grouping import group_by
from totemviz.lint.conf_queries import LinkSettings, is_proxmox, list_link_settings, list_sections
from totemviz.lint.fixes import ConfEdit, suggest_node_id_edits
from totemviz.lint.warning import LintWarning, make_warning
from totemviz.protocols.corosync.conf import CorosyncConf, count_address_only_nodes
from totemviz.protocols.corosync.conf_parser import ConfEntry
from totemviz.protocols.totem.config import Transport

_ASSUMED_PREFIX_LENGTH = {4: 24, 6: 64}
"""The assumed network prefix length by IP version. The file has no netmasks, so the advice mentions this."""

_COROSYNC_3_KEYS = {"rrp_mode": "link_mode", "ringnumber": "linknumber"}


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
    yield from _check_totem_nodeid(conf)
    yield from _check_bind_address(conf)
    yield from _check_multicast(conf, links)


def _check_link_priority(conf: CorosyncConf, links: tuple[LinkSettings, ...]) -> Iterator[LintWarning]:
    """Report which link carries the traffic if link priorities determine the choice."""
    active = next(settings for settings in links if settings.is_active)
    has_standby_link = not all(settings.is_active for settings in links)
    if has_standby_link and _has_different_priorities(links):
        entry = conf.get_interface_section(active.link).get("knet_link_priority")
        line = entry.line if entry else 0
        yield make_warning(conf, "link_priority", line, link=active.link, priority=active.priority)


def _has_different_priorities(links: tuple[LinkSettings, ...]) -> bool:
    return len({settings.priority for settings in links}) > 1


def _check_link_numbers(conf: CorosyncConf, links: tuple[LinkSettings, ...]) -> Iterator[LintWarning]:
    """Check for interface sections without `linknumber`, which all apply to link 0.

    Files for corosync 2 use `ringnumber` instead.
    """
    unnumbered = [section for section in list_sections(conf, "totem", "interface") if not section.get("linknumber")]
    with_ringnumber = [section for section in unnumbered if section.get("ringnumber")]
    if with_ringnumber:
        meant_for_other_links = [section for section in with_ringnumber if section.get_text("ringnumber") != "0"]
        reason = "Corosync ignores ringnumber"
    else:
        meant_for_other_links = unnumbered[1:]
        reason = "linknumber is missing"
    if not meant_for_other_links:
        return
    sections = "both interface sections" if len(unnumbered) == 2 else "all unnumbered interface sections"
    edits = _number_interfaces(conf, replaced_key="ringnumber" if with_ringnumber else "")
    values = {"reason": reason, "sections_apply": f"{sections} apply", "ports": _describe_ports(links)}
    yield make_warning(conf, "ringnumber", meant_for_other_links[0].line, *edits, **values)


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
    clauses = []
    for settings in links:
        priority = f" with priority {settings.priority}" if _has_different_priorities(links) else ""
        clauses.append(f"link {settings.link} uses port {settings.port}{priority}")
    return " and ".join(clauses)


def _check_addresses(conf: CorosyncConf, links: tuple[LinkSettings, ...]) -> Iterator[LintWarning]:
    yield from _check_shared_addresses(conf)
    yield from _check_loopback(conf)
    for node in conf.nodes:
        has_repeated_address = len(set(node.addresses)) < len(node.addresses)
        if has_repeated_address:
            yield make_warning(conf, "same_address", node.line, node=node.name)
            return  # The warning about a shared network would only repeat this one.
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
    links_by_network: dict[str, int] = {}
    for settings in links:
        uses_host_names = any(_parse_ip_address(address) is None for address in settings.addresses)
        if uses_host_names:
            continue
        networks = {_guess_network(address) for address in settings.addresses}
        if len(networks) > 1:
            yield _warn_about_routed_link(conf, settings.link, networks)
            continue
        [network] = networks
        first_link = links_by_network.setdefault(network, settings.link)
        if first_link != settings.link:
            yield make_warning(conf, "same_network", line, other=first_link, link=settings.link, network=network)


def _warn_about_routed_link(conf: CorosyncConf, link: int, networks: set[str]) -> LintWarning:
    line = conf.nodes[0].line
    values = {"link": link, "count": len(networks), "network": min(networks)}
    if outlier := _find_network_outlier(conf, link):
        node_name, address = outlier
        return make_warning(conf, "routed_link.odd", line, node=node_name, address=address, **values)
    return make_warning(conf, "routed_link", line, **values)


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
    # corosync uses a node's first address as its ID.
    first_addresses = [(node.name, _parse_ip_address(node.addresses[0])) for node in without_id]
    generated = [f"{name} gets {int(address)}" for name, address in first_addresses if address]
    ids = f" ({', '.join(generated)})" if generated else ""
    # When corosync scales the token timeout, it counts a node twice if the node has nothing but an address.
    extra_node_count = count_address_only_nodes(conf.tree)
    values = {"token_ms": conf.totem.token_ms, "count": len(conf.nodes) + extra_node_count}
    name = "nodeid_missing.counted_twice" if extra_node_count else "nodeid_missing"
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
        old_version = "corosync 2 (Proxmox VE 4 and 5)" if is_proxmox(conf) else "corosync 2"
        new_key = _COROSYNC_3_KEYS[entry.key]
        yield make_warning(conf, "corosync_2", entry.line, key=entry.key, new_key=new_key, old_version=old_version)


def _check_totem_nodeid(conf: CorosyncConf) -> Iterator[LintWarning]:
    if entry := conf.tree.get_effective_entry("totem", "nodeid"):
        yield make_warning(conf, "nodeid", entry.line, ConfEdit("totem.nodeid"))


def _check_bind_address(conf: CorosyncConf) -> Iterator[LintWarning]:
    if entry := _find_interface_entry(conf, "bindnetaddr"):
        edits = _remove_from_interfaces(conf, "bindnetaddr")
        yield make_warning(conf, "bindnetaddr", entry.line, *edits, given=entry.value)


def _check_multicast(conf: CorosyncConf, links: tuple[LinkSettings, ...]) -> Iterator[LintWarning]:
    """Check for the multicast transport, and for a multicast address that another transport ignores."""
    entry = _find_interface_entry(conf, "mcastaddr")
    if conf.transport is Transport.UDP:
        line = entry.line if entry else 0
        group = entry.value if entry else "an address that is derived from cluster_name"
        port = links[0].port
        yield make_warning(conf, "multicast", line, group=group, port=port, send_port=port - 1)
    elif entry:
        edits = _remove_from_interfaces(conf, "mcastaddr")
        yield make_warning(conf, "mcastaddr", entry.line, *edits, transport=conf.transport)


def _find_interface_entry(conf: CorosyncConf, key: str) -> ConfEntry | None:
    """Return the last entry for a key in the interface sections of all links, or None."""
    entries = {entry.key: entry for link in conf.links for entry in conf.get_interface_section(link).entries}
    return entries.get(key)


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
    """Return the network that an IP address is probably in."""
    literal = ip_address(address)
    return str(ip_network((literal, _ASSUMED_PREFIX_LENGTH[literal.version]), strict=False))
