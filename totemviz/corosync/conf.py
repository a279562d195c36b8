"""corosync.conf as corosync reads it: keys, defaults, limits and the effective values.

``keys`` says what each section may hold; a key that is not in it is kept and listed as a warning, as corosync
keeps it in its map and never looks at it. Everything corosync refuses is a ``ConfError`` with file, line and mend.
Sources: ``coroparse.c: main_config_parser_cb``, ``totemconfig.c: totem_config_validate``; the quorum section is read in
``options``.

What depends on the machine is not checked: whether names resolve, key files, users and groups.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from difflib import get_close_matches
from ipaddress import ip_address
from itertools import count
from pathlib import Path

import msgspec

from totemviz.corosync.conf_parser import (
    Complaints,
    ConfError,
    Entry,
    Section,
    parse_tree,
    trap,
    without_trap,
    write_tree,
)
from totemviz.corosync.conf_schema import FREE_SECTIONS, KEYS, LINKS_MAX, ONLY, REQUIRED, complaint, with_allowed_word
from totemviz.corosync.votequorum_options import QuorumOptions, read_options
from totemviz.fileio.atomic import check_conf, read_small_text
from totemviz.totem.config import KEYS as TOTEM_KEYS
from totemviz.totem.config import PROCESSOR_COUNT_MAX, TotemConfig, Transport

__all__ = ["KEYS", "ConfError", "CorosyncConf", "NodeConf", "QuorumOptions", "dump", "load", "parse"]

KNET_NODEID_MAX = 65535
IP_VERSIONS = {"ipv4": 4, "ipv6": 6}
_RING_BEYOND = re.compile(r"ring([89]|[1-9][0-9]{1,8})_addr\Z")
_TIE_BREAKER = re.compile(r"lowest|highest|[1-9][0-9]{0,9}")
_ADDRESS = re.compile(r"[!-~]+\Z")


class NodeConf(msgspec.Struct, frozen=True):
    """One node of the nodelist; ``addresses`` are in the order of ``CorosyncConf.links``; ``line`` opens it.

    ``nodeid_made``: the file names no id; corosync makes one of the address, and ``nodeid`` only stands for it.
    """

    nodeid: int
    name: str
    votes: int
    addresses: tuple[str, ...]
    line: int
    nodeid_made: bool = False


class CorosyncConf(msgspec.Struct, frozen=True, kw_only=True):
    """A checked corosync.conf. ``warnings`` are full lines ``FILE:LINE: …``; ``tree`` keeps the file itself.

    ``links`` are the numbers X of the ringX_addr in use. Without ``has_quorum`` no provider is named: corosync runs,
    and every part of the cluster goes on as if it were quorate.
    """

    path: str
    cluster_name: str
    config_version: int
    transport: Transport
    links: tuple[int, ...]
    nodes: tuple[NodeConf, ...]
    totem: TotemConfig
    quorum: QuorumOptions
    encrypted: bool
    warnings: tuple[str, ...]
    tree: Section
    has_quorum: bool = True

    @property
    def expected_votes(self) -> int:
        """What a node expects at its start: quorum.expected_votes, or the sum of the nodelist.

        A quorum device is in that sum only if the file leaves its votes open; otherwise they are added when it is seen.
        """
        options = self.quorum
        if options.expected_votes and not options.allow_downscale:  # which implies expected_votes_tracking
            return options.expected_votes
        votes = sum(node.votes for node in self.nodes)
        return votes if options.device_votes_given else votes + (options.device or 0)

    @property
    def device_mends(self) -> dict[str, str]:
        """What must be changed for corosync-qdevice to start, by corosync's names; corosync itself takes the file.

        Source: ``qdevice-net-instance.c``, ``qdevice-net-algo-ffsplit.c: check_cmap_validity, check_vqinfo_validity``.
        """
        options, found = self.quorum, dict[str, str]()
        if options.device is None:
            return found
        if options.device_algorithm not in ("ffsplit", "lms", "2nodelms"):
            found["quorum.device.net.algorithm"] = "ffsplit"
        if not _TIE_BREAKER.fullmatch(options.device_tie_breaker):
            found["quorum.device.net.tie_breaker"] = ""
        if options.device_algorithm == "ffsplit":
            found |= {} if options.device == 1 and options.device_votes_given else {"quorum.device.votes": "1"}
            uneven = (place for place, node in enumerate(self.nodes) if node.votes != 1)
            found |= {f"nodelist.node.{place}.quorum_votes": "1" for place in uneven}
        return found

    def interfaces(self) -> dict[int, str]:
        """Every node's addresses as corosync prints them, by node id: ``r(0) ip(192.0.2.1) `` for each link."""
        return {
            node.nodeid: "".join(
                f"r({link}) ip({address}) " for link, address in zip(self.links, node.addresses, strict=True)
            )
            for node in self.nodes
        }

    def interface(self, link: int) -> Section:
        """What the interface sections say of a link, as one; a section without linknumber is for link 0."""
        sections = (section for totem in self.tree.named("totem") for section in totem.named("interface"))
        mine = (section for section in sections if section.integer("linknumber") == link)
        return Section("interface", 1, tuple(entry for section in mine for entry in section.entries))

    def link_priority(self, link: int) -> int:
        """That of a link in knet; 0 counts as 1."""
        return self.interface(link).integer("knet_link_priority") or 1

    def best_link(self, links: Iterable[int]) -> int:
        """Which of these carries all traffic under link_mode passive: the highest priority, then the lowest number."""
        return max(links, key=lambda link: (self.link_priority(link), -link))

    def node(self, nodeid: int) -> NodeConf:
        """The nodelist entry of a node id. Raises KeyError if there is none."""
        for node in self.nodes:
            if node.nodeid == nodeid:
                return node
        raise KeyError(nodeid)


def load(path: str | Path) -> CorosyncConf:
    """Read and check a file. Raises OSError if it cannot be read and ConfError if corosync would refuse it."""
    return parse(read_text(path), str(path))


def read_text(path: str | Path) -> str:
    """The text of a file. Raises UserError if it is known to be something else, OSError."""
    text = read_small_text(path, errors="replace")
    check_conf(text.encode(), path)
    return text


def parse(text: str, path: str, faults: list[ConfError] | None = None) -> CorosyncConf:
    """Check the text of a corosync.conf; ``path`` is only for messages. Raises ConfError.

    With ``faults`` those that leave the rest its meaning are put there, and reading goes on.
    """
    try:
        return _Reader(parse_tree(text, path, faults), path, faults).read()
    except ConfError as error:
        why = trap(_line(text, error.line))
        raise ConfError(path, error.line, f"{error.message.partition('; ')[0]}: {why}") if why else error from None


def parse_as_meant(text: str, path: str) -> tuple[CorosyncConf, tuple[ConfError, ...]]:
    """What a file says although corosync refuses it, and why it does; no reasons: it is accepted.

    Lines that only a trap for the eye makes invalid are read as they were meant. Raises ConfError for a fault after
    which nothing can be said of the rest.
    """
    seen: list[ConfError] = []
    while True:
        faults: list[ConfError] = []
        try:
            return parse(text, path, faults), (*seen, *faults)
        except ConfError as error:
            lines = text.split("\n")
            meant = with_allowed_word(without_trap(_line(text, error.line)))
            if lines[error.line - 1] == meant:
                raise [*seen, *faults, error][0] from None
            seen.append(error)
            lines[error.line - 1] = meant
            text = "\n".join(lines)


def _line(text: str, number: int) -> str:
    return text.split("\n")[number - 1]


def dump(conf: CorosyncConf) -> str:
    """The same configuration in Proxmox VE's form: sorted, two spaces of indentation, comments lost."""
    return write_tree(conf.tree)


class _Reader:
    """One pass over a tree: checks values against KEYS, then builds the pieces."""

    def __init__(self, tree: Section, path: str, faults: list[ConfError] | None) -> None:
        self.tree = tree
        self.path = path
        self.complaints = Complaints(path, faults)
        self.totem = tree.merged("totem")

    def read(self) -> CorosyncConf:
        for entry in self.tree.entries:
            self.complaints.warn(entry, f"key {entry.key} outside a section; corosync ignores it")
        self._check_values(self.tree, "")
        totem = self.totem
        if totem.integer("version") != 2:
            self.complaints.fail(totem.get("version") or totem, "totem.version must be 2; write 'version: 2'")
        transport = Transport(totem.text("transport", Transport.KNET.value))
        sections = self._node_sections()
        links = self._links(sections, transport)
        nodes = self._nodes(sections, links, transport)
        self._check_interfaces(transport, links)
        quorum = self.tree.merged("quorum")
        has_quorum = quorum.get("provider") is not None  # else votequorum is not loaded, and its options mean nothing
        votes = [node.votes for node in nodes]
        return CorosyncConf(
            path=self.path,
            cluster_name=totem.text("cluster_name"),
            config_version=totem.integer("config_version"),
            transport=transport,
            links=links,
            nodes=nodes,
            # the token timeout grows with the addresses on link 0 and nothing else (``totem_volatile_config_read``)
            totem=self._timeouts(transport, len(nodes) + counted_twice(self.tree) if links[0] == 0 else 0),
            quorum=read_options(quorum, votes, self.complaints) if has_quorum else QuorumOptions(),
            encrypted=self._crypto(transport),
            warnings=tuple(self.complaints.warnings),
            tree=self.tree,
            has_quorum=has_quorum,
        )

    def _check_values(self, section: Section, path: str) -> None:
        rules = KEYS.get(path, {})
        seen: dict[str, int] = {}
        for entry in section.entries if path else ():
            if entry.key in rules:
                refused, text = complaint(entry.value, rules[entry.key])
                text = text or trap(entry.value)
                if refused:
                    self.complaints.fail(entry, f"{path}.{entry.key}: {text}")
                if text:
                    self.complaints.warn(entry, f"{path}.{entry.key}: {text}")
            elif path in ONLY and entry.key not in ONLY[path]:
                self.complaints.fail(entry, f"{path} may hold {' and '.join(ONLY[path])} only; remove {entry.key}")
            elif not path.startswith(FREE_SECTIONS):
                self.complaints.warn(entry, f"unknown key {path}.{entry.key}; corosync ignores it")
            if entry.key in seen:
                self.complaints.warn(entry, f"{path}.{entry.key} again (line {seen[entry.key]}); the last one counts")
            seen[entry.key] = entry.line
        if path in REQUIRED and REQUIRED[path] not in seen:
            self.complaints.fail(section, f"{path} without {REQUIRED[path]}; add '{REQUIRED[path]}: NAME'")
        for child in section.sections:
            child_path = f"{path}.{child.name}" if path else child.name
            if child_path in KEYS or child_path in ONLY:
                self._check_values(child, child_path)
            elif not child_path.startswith(FREE_SECTIONS):
                self.complaints.warn(child, f"unknown section {child_path}; corosync ignores it")

    def _node_sections(self) -> list[Section]:
        """The nodes by their place in the nodelist: a second nodelist begins anew at the first place, key by key."""
        nodelists = list(self.tree.named("nodelist"))
        nodes: list[Section] = []
        for nodelist in nodelists:
            for place, section in enumerate(nodelist.named("node")):
                if place == len(nodes):
                    nodes.append(section)
                    continue
                before = nodes[place]
                self.complaints.warn(section, f"a second nodelist changes the node of line {before.line}, key by key")
                nodes[place] = Section("node", before.line, (*before.entries, *section.entries), before.sections)
        if len(nodelists) > 1:  # from here on there is one, with what they amount to
            others = (section for section in self.tree.sections if section.name != "nodelist")
            one = Section("nodelist", nodelists[0].line, (), tuple(nodes))
            self.tree = msgspec.structs.replace(self.tree, sections=(one, *others))
        if not nodes:
            mend = "add 'nodelist {' with one 'node {' per cluster member"
            where = nodelists[0] if nodelists else None
            self.complaints.fail(
                where, f"no node in the nodelist, and corosync 3 needs one, with multicast too; {mend}"
            )
        if len(nodes) > PROCESSOR_COUNT_MAX:
            extra = nodes[PROCESSOR_COUNT_MAX]
            self.complaints.fail(
                extra, f"more than {PROCESSOR_COUNT_MAX} nodes; corosync cannot run more in one cluster"
            )
        return nodes

    def _links(self, sections: list[Section], transport: Transport) -> tuple[int, ...]:
        """The links in use, which must be the same on all nodes."""
        refuse = self.complaints.refuse
        used = [tuple(link for link in range(LINKS_MAX) if node.get(f"ring{link}_addr")) for node in sections]
        of_any = {link for links in used for link in links}
        for node, links in zip(sections, used, strict=True):
            if beyond := next((item for item in node.entries if _RING_BEYOND.match(item.key)), None):
                self.complaints.fail(beyond, f"{beyond.key}: there are {LINKS_MAX} links; use ring0_addr to ring7_addr")
            if not links:
                self.complaints.fail(node, f"{_called(node)} has no ring0_addr; add 'ring0_addr: ADDRESS'")
            elif lacks := sorted(of_any - {*links}):
                others = [item.key for item in node.entries if not item.key.endswith("_addr")]
                alike = get_close_matches(f"ring{lacks[0]}_addr", others, 1, 0.8)
                mend = f"it says {alike[0]}: mend that word" if alike else "write it, or take it from all"
                refuse(node, f"{_called(node)} has no {_named(lacks)}, which others have; {mend}")
        links = tuple(link for link in used[0] if all(link in others for others in used))
        if not links:
            self.complaints.fail(sections[0], "no ringX_addr that all nodes have; give all nodes a ring0_addr")
        if transport is not Transport.KNET and len(links) > 1:
            message = f"{len(links)} links need knet; remove {_named(links[1:])} or 'transport: {transport}'"
            refuse(sections[0], message)
        self._check_names(sections, links)
        for link in links:
            self._check_addresses([entry for node in sections if (entry := node.get(f"ring{link}_addr"))], transport)
        return links

    def _check_names(self, sections: list[Section], links: tuple[int, ...]) -> None:
        """Every node needs a name where there are several links, and the first where its link is not 0."""
        unnamed = [node for node in sections if node.get("name") is None]
        if len(links) == 1:
            unnamed = unnamed[:1] if links[0] and unnamed[:1] == sections[:1] else []
        for node in unnamed:
            self.complaints.refuse(node, f"{_called(node)} has no name, and not only ring0_addr; add 'name: NAME'")

    def _check_interfaces(self, transport: Transport, links: tuple[int, ...]) -> None:
        """The interface sections, which change links and make none (``totem_config_validate``)."""
        refuse, totem, multicast = self.complaints.refuse, self.totem, transport is Transport.UDP
        interfaces: dict[int, Section] = {}
        for part in totem.named("interface"):  # of several for one link the last word counts
            number = part.integer("linknumber")
            before = interfaces.get(number, Section("interface", part.line))
            interfaces[number] = msgspec.structs.replace(before, entries=(*before.entries, *part.entries))
        for number, interface in interfaces.items():
            if number not in links:
                keys = {entry.key for entry in interface.entries} - {"linknumber"}
                makes_a_link = "bindnetaddr" in keys if multicast else keys
                complain = refuse if makes_a_link else self.complaints.warn
                complain(interface, f"interface {number} has no ring{number}_addr in the nodelist; remove it")
            if not multicast and interface.integer("ttl", 1) != 1:
                refuse(interface.get("ttl"), f"ttl is for multicast and {transport} has none; remove it")
            if transport is not Transport.KNET and interface.integer("knet_link_priority") > 1:  # 0 counts as 1
                refuse(
                    interface.get("knet_link_priority"),
                    f"knet_link_priority needs knet and this is {transport}; remove it",
                )
            group = interface.text("mcastaddr")
            if multicast and group and not (_ip_version(group) and ip_address(group).is_multicast):
                refuse(
                    interface.get("mcastaddr"),
                    f"mcastaddr {group} is no multicast address; use 239.192.x.y for example",
                )
        named = totem.get("cluster_name") or any(interface.get("mcastaddr") for interface in totem.named("interface"))
        if multicast and not named:
            refuse(totem, "udp needs a multicast address; add 'cluster_name: NAME', of which one is made")

    def _check_addresses(self, entries: list[Entry], transport: Transport) -> None:
        """Those of one link: no literal address of a family that is not allowed, or not the others'."""
        allowed = IP_VERSIONS.get(self.totem.text("ip_version", "ipv4" if transport is Transport.UDP else ""))
        first: Entry | None = None
        for entry in entries:
            what = f"{entry.key}: {entry.value}"
            if not _ADDRESS.match(entry.value):
                what = f"{entry.key}: {entry.value!r}"
                self.complaints.fail(entry, f"{what} is no address; write an IP address or a host name")
            if "/" in entry.value:
                self.complaints.fail(entry, f"{what}: write the address alone, without what is behind the /")
            if version := _ip_version(entry.value):
                if allowed and version != allowed:
                    self.complaints.refuse(entry, f"{what} is no IPv{allowed} address; see totem.ip_version")
                    return  # the others are mostly like it
                first = first or entry
                if version != _ip_version(first.value):
                    self.complaints.refuse(entry, f"{what} is of another IP family than {first.value}; use one")

    def _nodes(self, sections: list[Section], links: tuple[int, ...], transport: Transport) -> tuple[NodeConf, ...]:
        nodes: list[NodeConf] = []
        given = {section.integer("nodeid") for section in sections}
        spare = (number for number in count(1) if number not in given)
        for section in sections:
            addresses = tuple(section.text(f"ring{link}_addr") for link in links)
            entry, nodeid = section.get("nodeid"), section.integer("nodeid")
            made = not nodeid and transport is not Transport.KNET and _ip_version(addresses[0]) != 6
            if nodeid > KNET_NODEID_MAX and transport is Transport.KNET:
                self.complaints.refuse(entry, f"nodeid {nodeid} is too large for knet; use 1 to {KNET_NODEID_MAX}")
            elif not nodeid and not made:
                self.complaints.refuse(
                    entry or section, "node without nodeid; add 'nodeid: N', different for every node"
                )
            elif other := next((node for node in nodes if nodeid and node.nodeid == nodeid), None):
                message = f"duplicate nodeid {nodeid} (also in line {other.line}); give every node its own"
                self.complaints.refuse(entry, message)
                nodeid = 0
            elif other := next((node for node in nodes if made and node.addresses[0] == addresses[0]), None):
                what = f"no nodeid, and the address of the node in line {other.line}, of which corosync makes one id"
                self.complaints.refuse(section, f"{what}; give every node its own address")
            name, votes = section.text("name", addresses[0]), section.integer("quorum_votes", 1)
            nodes.append(NodeConf(nodeid or next(spare), name, votes, addresses, section.line, made))
        return tuple(nodes)

    def _timeouts(self, transport: Transport, node_count: int) -> TotemConfig:
        totem = self.totem
        given = {key: int(entry.value) for key in TOTEM_KEYS if (entry := totem.get(key))}
        cancel = totem.text("cancel_token_hold_on_retransmit") == "yes"
        if (
            netmtu := totem.integer("netmtu")
        ) and not 256 <= netmtu <= 65536:  # it takes any, and fails with some later
            what = f"corosync cannot work with frames of {netmtu} bytes; use 256 to 65536"
            self.complaints.fail(totem.get("netmtu"), what)
        try:
            return TotemConfig.derive(
                node_count,
                given,
                transport=transport,
                cancel_token_hold_on_retransmit=cancel,
                netmtu=netmtu,
            )
        except ValueError as error:
            message = str(error)
            key = message.partition(":")[0].removeprefix("totem.")
            if totem.get(key) is None and key in ("token_retransmit", "hold"):
                what = message.partition("; ")[0]
                message = f"{what}; it follows from token: raise that, or lower token_retransmits_before_loss_const"
            # the line of the key that is wrong; of the one it is computed from if it is not in the file itself
            place = totem.get(key) or totem.get("join" if key == "consensus" else "token") or totem
            raise ConfError(self.path, place.line, message) from error

    def _crypto(self, transport: Transport) -> bool:
        totem = self.totem
        default = totem.text("secauth") == "on"
        cipher = totem.text("crypto_cipher", "aes256" if default else "none")
        digest = totem.text("crypto_hash", "sha256" if default else "none")
        place = totem.get("crypto_cipher") or totem.get("crypto_hash") or totem.get("secauth")
        if cipher != "none" and digest == "none":
            self.complaints.refuse(place, "crypto_cipher needs crypto_hash; set crypto_hash, for example to sha256")
        if transport is not Transport.KNET and (cipher, digest) != ("none", "none"):
            mend = "use knet, or set crypto_cipher and crypto_hash to none"
            self.complaints.refuse(place, f"{transport} cannot encrypt; {mend}")
        return cipher != "none"


def counted_twice(tree: Section) -> int:
    """Nodes that count twice for the token timeout: those of which the file knows nothing but ring0_addr.

    corosync 3.1.7 adds the id that it makes to its map while it walks through it, and comes by the address again if
    that was the node's only key (``put_nodelist_members_to_config``; seen with real ones).
    """
    nodes = (node for nodelist in tree.named("nodelist") for node in nodelist.named("node"))
    return sum({entry.key for entry in node.entries} == {"ring0_addr"} for node in nodes)


def _ip_version(address: str) -> int:
    """4 or 6 for an IP address in digits; 0 for a host name."""
    try:
        return ip_address(address).version
    except ValueError:
        return 0


def _called(node: Section) -> str:
    entry = node.get("nodeid") or node.get("name")
    return f"node {entry.value}" if entry else "this node"


def _named(links: Iterable[int]) -> str:
    return ", ".join(f"ring{link}_addr" for link in links)
