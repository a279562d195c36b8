"""The links of a corosync.conf: which port each uses, which one carries the traffic, and what people expect of them."""

from __future__ import annotations

from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network

import msgspec

from totemviz.corosync.conf import CorosyncConf, counted_twice
from totemviz.corosync.log_messages import PORT
from totemviz.diagnosis.lint.fixes import Change
from totemviz.diagnosis.lint.rules import Advice, is_proxmox, own_ids, page
from totemviz.totem.config import Transport

_PREFIX = {4: 24, 6: 64}
"""A file does not say how large a network is: what rests on this says so."""

_TOOK_ITS_PLACE = {"rrp_mode": "link_mode", "ringnumber": "linknumber"}


class LinkUse(msgspec.Struct, frozen=True):
    """One link: its port, its priority, and whether it carries the ring's traffic while it is up.

    ``protocol`` is UDP, or SCTP if knet is told so.
    """

    link: int
    port: int
    priority: int
    carries: bool
    addresses: tuple[str, ...]
    protocol: str = "UDP"


def links_in_use(conf: CorosyncConf) -> tuple[LinkUse, ...]:
    """All links. Under link_mode passive one carries everything: the highest priority, then the lowest number."""
    first, mode = conf.best_link(conf.links), conf.tree.merged("totem").text("link_mode", "passive")
    uses = []
    for place, link in enumerate(conf.links):
        found, addresses = conf.interface(link), tuple(node.addresses[place] for node in conf.nodes)
        is_sctp = conf.transport is Transport.KNET and found.text("knet_transport") == "sctp"
        port, carries = found.integer("mcastport", PORT + link), link == first or mode != "passive"
        priority, protocol = conf.link_priority(link), "SCTP" if is_sctp else "UDP"
        uses.append(LinkUse(link, port, priority, carries, addresses, protocol))
    return tuple(uses)


def advise_on_links(conf: CorosyncConf) -> Iterator[Advice]:
    """What a file says of links, ports, addresses and names that does not do what it seems to."""
    uses = links_in_use(conf)
    yield from _carrier(conf, uses)
    yield from _without_numbers(conf, uses)
    yield from _networks(conf, uses)
    yield from _sctp(conf, uses)
    yield from _names(conf)
    yield from _for_corosync_2(conf)
    yield from _without_effect(conf)


def _carrier(conf: CorosyncConf, uses: tuple[LinkUse, ...]) -> Iterator[Advice]:
    priorities = {use.priority for use in uses}
    carrier = next(use for use in uses if use.carries)
    if len(priorities) > 1 and not all(use.carries for use in uses):
        line = conf.interface(carrier.link).get("knet_link_priority")
        yield page(conf, "link_priority", line.line if line else 0, link=carrier.link, priority=carrier.priority)


def _without_numbers(conf: CorosyncConf, uses: tuple[LinkUse, ...]) -> Iterator[Advice]:
    """Interface sections without linknumber; files of corosync 2 number them by ringnumber."""
    sections = [section for totem in conf.tree.named("totem") for section in totem.named("interface")]
    lost = [section for section in sections if not section.get("linknumber")]
    old = [section for section in lost if section.get("ringnumber")]
    misread = [section for section in old if (entry := section.get("ringnumber")) and entry.value != "0"]
    misread = misread or (lost[1:] if not old else [])
    if misread:
        rated = len({use.priority for use in uses}) > 1
        ports = " and ".join(
            f"link {use.link} uses port {use.port}{f' with priority {use.priority}' if rated else ''}" for use in uses
        )
        every = "both interface sections are" if len(lost) == 2 else "every such interface section is"
        why = "ringnumber is ignored" if old else "There is no linknumber"
        numbers = {place: one.text("ringnumber", str(place)) for place, one in enumerate(sections) if one in lost}
        rings = {place: number for place, number in numbers.items() if int(number) in conf.links}
        changes = [
            Change(f"totem.interface.{place}.linknumber", rings[place], "ringnumber" if old else "") for place in rings
        ]
        changes += [Change(f"totem.interface.{place}") for place in reversed(numbers) if place not in rings]
        yield page(conf, "ringnumber", misread[0].line, *changes, why=why, every=every, ports=ports)


def _networks(conf: CorosyncConf, uses: tuple[LinkUse, ...]) -> Iterator[Advice]:
    """Two links in one network fail together, and two nodes with one address never."""
    line = conf.nodes[0].line
    owners: dict[str, str] = {}
    for node in conf.nodes:
        if taken := [address for address in node.addresses if owners.setdefault(address, node.name) != node.name]:
            other = owners[taken[0]]
            yield page(conf, "shared_address", node.line, node=node.name, other=other, address=taken[0])
    for node in conf.nodes:
        if own := [address for address in node.addresses if (literal := _literal(address)) and literal.is_loopback]:
            yield page(conf, "loopback", node.line, node=node.name, address=own[0])
            break
    for node in conf.nodes:
        if len(set(node.addresses)) < len(node.addresses):
            yield page(conf, "same_address", node.line, node=node.name)
            return
    seen: dict[str, int] = {}
    for use in uses:
        networks = {_network(address) for address in use.addresses}
        if len(networks) > 1 and "" not in networks:
            odd = _only_one_elsewhere(conf, use.link)
            node_name, address = odd or ("", "")
            values = {"link": use.link, "count": len(networks), "network": min(networks)}
            name = "routed_link.odd" if odd else "routed_link"
            yield page(conf, name, line, node=node_name, address=address, **values)
        network = networks.pop() if len(networks) == 1 else ""
        if network and network in seen:
            yield page(conf, "same_network", line, other=seen[network], link=use.link, network=network)
        seen.setdefault(network, use.link)


def _only_one_elsewhere(conf: CorosyncConf, link: int) -> tuple[str, str] | None:
    """The name and address of the node whose network nobody shares, if all others have one: it is most likely wrong."""
    by_network: dict[str, list[tuple[str, str]]] = {}
    for node in conf.nodes:
        address = node.addresses[conf.links.index(link)]
        by_network.setdefault(_network(address), []).append((node.name, address))
    fewest, *rest = sorted(by_network.values(), key=len)
    return fewest[0] if len(fewest) == len(rest) == 1 < len(rest[0]) else None


def _names(conf: CorosyncConf) -> Iterator[Advice]:
    named = [node for node in conf.nodes if any(_literal(address) is None for address in node.addresses)]
    if named:
        address = next(address for address in named[0].addresses if _literal(address) is None)
        yield page(conf, "name_as_address", named[0].line, address=address)
    lines: dict[str, int] = {}
    for node in conf.nodes:
        if node.name in lines:
            yield page(conf, "same_name", node.line, node=node.name, other=lines[node.name])
        lines.setdefault(node.name, node.line)
    made = [node for node in conf.nodes if node.nodeid_made]
    if made:
        known = [f"{node.name} {int(literal)}" for node in made if (literal := _literal(node.addresses[0]))]
        ids, twice = f": {', '.join(known)}" if known else "", counted_twice(conf.tree)
        sums = {"token_ms": conf.totem.token_ms, "count": len(conf.nodes) + twice}
        name = "nodeid_missing.counted_twice" if twice else "nodeid_missing"
        yield page(conf, name, made[0].line, *own_ids(conf), ids=ids, **sums)


def _sctp(conf: CorosyncConf, uses: tuple[LinkUse, ...]) -> Iterator[Advice]:
    entries = (conf.interface(use.link).get("knet_transport") for use in uses if use.protocol == "SCTP")
    if entry := next(entries, None):
        yield page(conf, "sctp", entry.line)


def _for_corosync_2(conf: CorosyncConf) -> Iterator[Advice]:
    """Both versions are in use, and judge one file differently."""
    interfaces = [section for totem in conf.tree.named("totem") for section in totem.named("interface")]
    places = [conf.tree.effective("totem", "rrp_mode"), *(section.get("ringnumber") for section in interfaces)]
    if place := next(filter(None, places), None):
        older = "corosync 2 (Proxmox VE 4 and 5)" if is_proxmox(conf) else "corosync 2"
        yield page(conf, "corosync_2", place.line, key=place.key, new=_TOOK_ITS_PLACE[place.key], older=older)


def _without_effect(conf: CorosyncConf) -> Iterator[Advice]:
    """Keys that corosync reads, and that do nothing here."""
    if entry := conf.tree.effective("totem", "nodeid"):
        yield page(conf, "nodeid", entry.line, Change("totem.nodeid"))
    keys = {entry.key: entry for link in conf.links for entry in conf.interface(link).entries}
    if bind := keys.get("bindnetaddr"):
        yield page(conf, "bindnetaddr", bind.line, *_without(conf, "bindnetaddr"), given=bind.value)
    group = keys.get("mcastaddr")
    if conf.transport is Transport.UDP:
        port, to = links_in_use(conf)[0].port, group.value if group else "an address made of cluster_name"
        yield page(conf, "multicast", group.line if group else 0, group=to, port=port, below=port - 1)
    elif group:
        yield page(conf, "mcastaddr", group.line, *_without(conf, "mcastaddr"), transport=conf.transport)


def _without(conf: CorosyncConf, key: str) -> Iterator[Change]:
    """Take a key out of all interface sections."""
    sections = enumerate(section for totem in conf.tree.named("totem") for section in totem.named("interface"))
    return (Change(f"totem.interface.{place}.{key}") for place, section in sections if section.get(key))


def _literal(address: str) -> IPv4Address | IPv6Address | None:
    try:
        return ip_address(address)
    except ValueError:
        return None


def _network(address: str) -> str:
    """The network an address is most likely in; empty for a name."""
    literal = _literal(address)
    return str(ip_network((literal, _PREFIX[literal.version]), strict=False)) if literal else ""
