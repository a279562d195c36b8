"""Validation of corosync.conf and computation of its effective values.

`conf_schema` defines the valid keys of each section. An unknown key produces a warning, because corosync stores it but
never reads it. Anything that corosync rejects raises a `ConfError` with the file, the line, and a suggested fix. The
checks follow `coroparse.c: main_config_parser_cb` and `totemconfig.c: totem_config_validate`. The `quorum` section is
read in `votequorum_options`. The errors that depend on the version of corosync are in `conf_versions`.

Anything that depends on the host isn't checked, such as name resolution, key files, users, and groups.
"""

import re
from collections.abc import Iterable
from difflib import get_close_matches
from ipaddress import ip_address
from itertools import count

import msgspec

from totemviz.protocols.corosync.conf_parser import (
    LINE_BYTES_MAX,
    ConfEntry,
    ConfError,
    ConfSection,
    ConfWarning,
    ErrorCollector,
    StrayLineError,
    describe_common_typo,
    fix_common_typos,
    format_tree,
    parse_tree,
    replace_invalid_bytes,
    warn_about_byte_a0,
)
from totemviz.protocols.corosync.conf_schema import (
    ALLOWED_KEYS,
    CONF_SCHEMA,
    LINKS_MAX,
    REQUIRED_KEYS,
    UNCHECKED_SECTIONS,
    check_value,
    correct_keyword_in_line,
)
from totemviz.protocols.corosync.votequorum_options import QuorumOptions, read_quorum_options
from totemviz.protocols.totem.config import PROCESSOR_COUNT_MAX, TOTEM_KEYS, TotemConfig, Transport

__all__ = ["CONF_SCHEMA", "ConfError", "CorosyncConf", "NodeConf", "QuorumOptions", "dump", "parse"]

KNET_NODEID_MAX = 65535
_MAX_CORRECTIONS = 200  # Each correction parses the file again.
IGNORED_CIPHER_NAMES = {"aes-256-cbc": "aes256", "aes-192-cbc": "aes192", "aes-128-cbc": "aes128"}
"""The usual name of each cipher that corosync's parser accepts, but that `totemconfig.c: totem_get_crypto` skips."""
_SECTIONS_WITH_OWN_PARSER = ("nodelist.node", "totem.interface", "logging.logger_subsys")
"""Before corosync 3.1.10, the end of a subsection counted as the end of these sections."""
IP_VERSIONS = {"ipv4": 4, "ipv6": 6}
_OUT_OF_RANGE_RING_KEY = re.compile(r"ring([89]|[1-9][0-9]{1,8})_addr\Z")
_TIE_BREAKER = re.compile(r"lowest|highest|[1-9][0-9]{0,9}")
_ADDRESS = re.compile(r"[!-~]+\Z")


class NodeConf(msgspec.Struct, frozen=True):
    """One node in the nodelist of corosync.conf.

    Attributes:
        nodeid: The node ID.
        name: The node's name, or its first address if it has no name.
        votes: The node's `quorum_votes`.
        addresses: One address for each link, in the order of `CorosyncConf.links`.
        line: The line number at which the node's section starts, from 1.
        nodeid_generated: Whether the file has no ID for this node. Corosync then derives one from the address, and
            `nodeid` is only a placeholder.
    """

    nodeid: int
    name: str
    votes: int
    addresses: tuple[str, ...]
    line: int
    nodeid_generated: bool = False


class CorosyncConf(msgspec.Struct, frozen=True, kw_only=True):
    """A validated corosync.conf. Use `load` or `parse` to create one.

    Attributes:
        path: The name of the file, for messages.
        links: The numbers X of the `ringX_addr` keys that are in use.
        totem: The effective Totem settings, including the derived timeouts.
        warnings: What corosync ignores or might misread.
        tree: The parsed file.
        has_quorum: Whether a quorum provider is configured. Without one, corosync still runs, and every partition
            behaves as if it were quorate.
        nodes: The nodes, in nodelist order.
        quorum: The effective options of the `quorum` section.
        encrypted: Whether a cipher is in effect.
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
    warnings: tuple[ConfWarning, ...]
    tree: ConfSection
    has_quorum: bool = True

    @property
    def node_votes(self) -> int:
        """The sum of the votes in the nodelist."""
        return sum(node.votes for node in self.nodes)

    @property
    def expected_votes(self) -> int:
        """The expected votes at startup."""
        return self.quorum.get_expected_votes(self.node_votes)

    @property
    def qdevice_fixes(self) -> dict[str, str]:
        """The changes that corosync-qdevice needs in order to start, such as `{"quorum.device.votes": "1"}`.

        The dictionary is empty if the file is fine or has no QDevice. An empty value means that the key must be
        removed. Corosync itself accepts the file without these changes.

        Source: `qdevice-net-instance.c` and `qdevice-net-algo-ffsplit.c: check_cmap_validity, check_vqinfo_validity`.
        """
        options = self.quorum
        fixes = dict[str, str]()
        if options.device is None:
            return fixes
        if options.device_algorithm not in ("ffsplit", "lms", "2nodelms"):
            fixes["quorum.device.net.algorithm"] = "ffsplit"
        if not _TIE_BREAKER.fullmatch(options.device_tie_breaker):
            fixes["quorum.device.net.tie_breaker"] = ""
        if options.device_algorithm == "ffsplit":
            if options.device != 1 or not options.device_votes_explicit:
                fixes["quorum.device.votes"] = "1"
            for index, node in enumerate(self.nodes):
                if node.votes != 1:
                    fixes[f"nodelist.node.{index}.quorum_votes"] = "1"
        return fixes

    def format_interfaces(self) -> dict[int, str]:
        """Return each node's addresses by node ID, in corosync's log format: `r(0) ip(192.0.2.1) `."""
        return {
            node.nodeid: "".join(
                f"r({link}) ip({address}) " for link, address in zip(self.links, node.addresses, strict=True)
            )
            for node in self.nodes
        }

    def get_interface_section(self, link: int) -> ConfSection:
        """Return the `interface` sections for the link with the number `link`, merged into one, which can be empty.

        A section without a `linknumber` applies to link 0.
        """
        sections = (
            section for totem in self.tree.find_sections("totem") for section in totem.find_sections("interface")
        )
        matching = (section for section in sections if section.get_int("linknumber") == link)
        return ConfSection("interface", 1, tuple(entry for section in matching for entry in section.entries))

    def get_link_priority(self, link: int) -> int:
        """Return the `knet_link_priority` of the link with the number `link`.

        If it is 0 or isn't set, it counts as 1.
        """
        return self.get_interface_section(link).get_int("knet_link_priority") or 1

    def select_best_link(self, links: Iterable[int]) -> int:
        """Return which of the link numbers `links`, which must not be empty, carries the traffic in passive mode.

        The highest priority wins, and the lowest link number breaks a tie.
        """
        return max(links, key=lambda link: (self.get_link_priority(link), -link))

    def node(self, nodeid: int) -> NodeConf:
        """Return the nodelist entry for `nodeid`, or raise `KeyError` if there is none."""
        for node in self.nodes:
            if node.nodeid == nodeid:
                return node
        raise KeyError(nodeid)


def parse(text: str, path: str, errors: list[ConfError] | None = None) -> CorosyncConf:
    """Parse and validate the text of a corosync.conf.

    Args:
        text: The content of the file, with surrogate escapes for bytes that aren't valid UTF-8.
        path: The file name to use in messages.
        errors: If given, recoverable errors are appended to this list and parsing continues.

    Raises:
        ConfError: Corosync would reject the file.
    """
    try:
        return _ConfValidator(parse_tree(text, path, errors), path, errors).read(text)
    except ConfError as error:
        typo_hint = describe_common_typo(_get_line(text, error.line))
        if not typo_hint:
            raise error from None
        problem, _, _ = error.message.partition("; ")
        raise type(error)(path, error.line, typo_hint, subject=problem) from None


def parse_leniently(text: str, path: str) -> tuple[CorosyncConf, tuple[ConfError, ...]]:
    """Parse a corosync.conf even if corosync would reject it, correcting common typos and skipping stray lines.

    `path` is the file name to use in messages.

    Returns:
        The configuration and the errors that corosync would report. If there are no errors, the file is valid.

    Raises:
        ConfError: An error makes the rest of the file impossible to interpret.
    """
    corrected_errors: list[ConfError] = []
    while True:
        errors: list[ConfError] = []
        try:
            return parse(text, path, errors), (*corrected_errors, *errors)
        except ConfError as error:
            lines = text.split("\n")
            corrected = correct_keyword_in_line(fix_common_typos(_get_line(text, error.line)))
            if isinstance(error, StrayLineError):
                corrected = ""
            if replace_invalid_bytes(lines[error.line - 1]) == corrected or len(corrected_errors) >= _MAX_CORRECTIONS:
                all_errors = [*corrected_errors, *errors, error]
                raise all_errors[0] from None
            corrected_errors.append(error)
            lines[error.line - 1] = corrected
            text = "\n".join(lines)


def _get_line(text: str, number: int) -> str:
    """Return a line of the file, truncated to a length at which it can be examined quickly."""
    return replace_invalid_bytes(text.split("\n")[number - 1][: 2 * LINE_BYTES_MAX])


def dump(conf: CorosyncConf) -> str:
    """Format `conf` as Proxmox VE writes it: sorted, indented by two spaces, and without comments."""
    return format_tree(conf.tree)


class _ConfValidator:
    """A validator that checks a parsed file against the schema and builds a `CorosyncConf`."""

    def __init__(self, tree: ConfSection, path: str, errors: list[ConfError] | None) -> None:
        self.tree = tree
        self.path = path
        self.errors = ErrorCollector(path, errors)
        self.totem = tree.merged("totem")

    def read(self, text: str) -> CorosyncConf:
        self.errors.warnings += warn_about_byte_a0(text, self.path)
        for entry in self.tree.entries:
            self.errors.warn(entry, f"key {entry.key} is outside a section, so corosync ignores it")
        self._check_subsections(self.tree, "")
        totem = self.totem
        if not any(self.tree.find_sections("totem")):
            self.errors.fail(None, "no totem section, so this might be only a part of the file; pass the whole file")
        if totem.get_int("version") != 2:
            self.errors.fail(totem.get("version") or totem, "totem.version must be 2; write 'version: 2'")
        transport = Transport(totem.get_text("transport", Transport.KNET.value))
        sections = self._merge_node_sections()
        links = self._read_links(sections, transport)
        nodes = self._read_nodes(sections, links, transport)
        self._check_interfaces(transport, links)
        quorum = self.tree.merged("quorum")
        # Without a provider, votequorum isn't loaded and its options are ignored.
        has_quorum = quorum.get("provider") is not None
        votes = [node.votes for node in nodes]
        # Only the addresses on link 0 increase the token timeout (`totem_volatile_config_read`).
        counted_nodes = 0
        if 0 in links:
            counted_nodes = len(nodes) + count_address_only_nodes(self.tree)
        return CorosyncConf(
            path=self.path,
            cluster_name=totem.get_text("cluster_name"),
            config_version=totem.get_int("config_version"),
            transport=transport,
            links=links,
            nodes=nodes,
            totem=self._read_totem_config(transport, counted_nodes),
            quorum=read_quorum_options(quorum, votes, self.errors) if has_quorum else QuorumOptions(),
            encrypted=self._check_encryption(transport),
            warnings=tuple(self.errors.warnings),
            tree=self.tree,
            has_quorum=has_quorum,
        )

    def _check_values(self, section: ConfSection, path: str) -> None:
        seen: dict[str, int] = {}
        for entry in section.entries:
            self._check_entry(entry, path)
            if entry.key in seen:
                self.errors.warn(entry, f"{path}.{entry.key} overrides the same key on line {seen[entry.key]}")
            seen[entry.key] = entry.line
        if path in REQUIRED_KEYS and REQUIRED_KEYS[path] not in seen:
            self.errors.fail(section, f"{path} without {REQUIRED_KEYS[path]}; add '{REQUIRED_KEYS[path]}: NAME'")
        self._check_subsections(section, path)

    def _check_subsections(self, section: ConfSection, path: str) -> None:
        for child in section.sections:
            child_path = f"{path}.{child.name}" if path else child.name
            if child_path in CONF_SCHEMA or child_path in ALLOWED_KEYS:
                self._check_values(child, child_path)
            elif not child_path.startswith(UNCHECKED_SECTIONS):
                depends_on_version = path in _SECTIONS_WITH_OWN_PARSER and child.name != "member"
                caveat = ", but versions before 3.1.10 can misread it" if depends_on_version else ""
                self.errors.warn(child, f"unknown section {child_path}; corosync ignores it{caveat}")

    def _check_entry(self, entry: ConfEntry, path: str) -> None:
        rules = CONF_SCHEMA.get(path, {})
        if entry.key in rules:
            is_fatal, text = check_value(entry.value, rules[entry.key])
            text = text or describe_common_typo(entry.value)
            if is_fatal:
                self.errors.fail(entry, text, subject=f"{path}.{entry.key}")
            if text:
                self.errors.warn(entry, f"{path}.{entry.key}: {text}")
        elif path in ALLOWED_KEYS and entry.key not in ALLOWED_KEYS[path]:
            self.errors.fail(entry, f"{path} allows only {' and '.join(ALLOWED_KEYS[path])}; remove {entry.key}")
        elif not path.startswith(UNCHECKED_SECTIONS):
            self.errors.warn(entry, f"unknown key {path}.{entry.key}; corosync ignores it")

    def _merge_node_sections(self) -> list[ConfSection]:
        """Return the `node` sections in nodelist order.

        A second nodelist starts again at the first position and overrides those nodes key by key.
        """
        nodelists = list(self.tree.find_sections("nodelist"))
        nodes: list[ConfSection] = []
        for nodelist in nodelists:
            for index, section in enumerate(nodelist.find_sections("node")):
                if index == len(nodes):
                    nodes.append(section)
                    continue
                previous = nodes[index]
                self.errors.warn(section, f"a second nodelist overrides keys of the node on line {previous.line}")
                nodes[index] = ConfSection(
                    "node", previous.line, (*previous.entries, *section.entries), previous.sections
                )
        if len(nodelists) > 1:  # Replace the nodelists with the merged one for the remaining checks.
            others = (section for section in self.tree.sections if section.name != "nodelist")
            merged = ConfSection("nodelist", nodelists[0].line, (), tuple(nodes))
            self.tree = msgspec.structs.replace(self.tree, sections=(merged, *others))
        if not nodes:
            hint = "add 'nodelist {' with one 'node {' per cluster member"
            location = nodelists[0] if nodelists else None
            self.errors.fail(
                location, f"no node in the nodelist, which corosync 3 requires even with multicast; {hint}"
            )
        if len(nodes) > PROCESSOR_COUNT_MAX:
            extra = nodes[PROCESSOR_COUNT_MAX]
            self.errors.fail(extra, f"more than {PROCESSOR_COUNT_MAX} nodes; corosync doesn't support larger clusters")
        return nodes

    def _read_links(self, sections: list[ConfSection], transport: Transport) -> tuple[int, ...]:
        """Return the numbers of the links in use, and check that all nodes have the same links."""
        links_by_node = [_list_links(node) for node in sections]
        all_links = {link for links in links_by_node for link in links}
        for node, links in zip(sections, links_by_node, strict=True):
            self._check_node_links(node, links, all_links)
        links = tuple(sorted(all_links.intersection(*links_by_node)))
        if not links:
            self.errors.fail(sections[0], "the nodes have no ringX_addr in common; give all nodes a ring0_addr")
        if transport is not Transport.KNET and len(links) > 1:
            message = f"{len(links)} links need knet; remove {_format_ring_keys(links[1:])} or 'transport: {transport}'"
            self.errors.add_error(sections[0], message)
        self._check_names(sections, links)
        for link in links:
            self._check_addresses([entry for node in sections if (entry := node.get(f"ring{link}_addr"))], transport)
        return links

    def _check_node_links(self, node: ConfSection, links: tuple[int, ...], all_links: set[int]) -> None:
        """Check that a node has an address on every link that any node uses."""
        for entry in node.entries:
            if _OUT_OF_RANGE_RING_KEY.match(entry.key):
                problem = f"corosync supports only {LINKS_MAX} links"
                self.errors.fail(entry, f"{problem}; use ring0_addr to ring7_addr", subject=entry.key)
        if not links:
            self.errors.fail(node, f"{_describe_node(node)} has no ring0_addr; add 'ring0_addr: ADDRESS'")
        if missing_links := sorted(all_links - {*links}):
            other_keys = [entry.key for entry in node.entries if not entry.key.endswith("_addr")]
            similar_keys = get_close_matches(f"ring{missing_links[0]}_addr", other_keys, n=1, cutoff=0.8)
            hint = f"fix the spelling of {similar_keys[0]}" if similar_keys else "add it, or remove it everywhere"
            problem = f"{_describe_node(node)} has no {_format_ring_keys(missing_links)}, which others have"
            self.errors.add_error(node, f"{problem}; {hint}")

    def _check_names(self, sections: list[ConfSection], links: tuple[int, ...]) -> None:
        """Check that nodes have a name where corosync requires one.

        With several links, every node needs a name. With a single link other than link 0, the first node does.
        """
        if links == (0,):
            return
        checked = sections if len(links) > 1 else sections[:1]
        for node in checked:
            if node.get("name") is None:
                problem = f"{_describe_node(node)} needs a name, because it uses a link other than 0"
                self.errors.add_error(node, f"{problem}; add 'name: NAME'")

    def _check_interfaces(self, transport: Transport, links: tuple[int, ...]) -> None:
        """Check the `interface` sections, which can only configure links that the nodelist defines.

        Source: `totemconfig.c: totem_config_validate`.
        """
        add_error = self.errors.add_error
        totem = self.totem
        uses_multicast = transport is Transport.UDP
        interfaces: dict[int, ConfSection] = {}
        # If a link has several sections, later values override earlier ones.
        for section in totem.find_sections("interface"):
            number = section.get_int("linknumber")
            previous = interfaces.get(number, ConfSection("interface", section.line))
            interfaces[number] = msgspec.structs.replace(previous, entries=(*previous.entries, *section.entries))
        for number, interface in interfaces.items():
            if number not in links:
                keys = {entry.key for entry in interface.entries} - {"linknumber"}
                defines_link = "bindnetaddr" in keys if uses_multicast else bool(keys)
                report = add_error if defines_link else self.errors.warn
                report(interface, f"interface {number} has no ring{number}_addr in the nodelist; remove it")
            self._check_transport_keys(interface, transport)
        has_address_source = totem.get("cluster_name") or any(
            interface.get("mcastaddr") for interface in totem.find_sections("interface")
        )
        if uses_multicast and not has_address_source:
            add_error(totem, "udp needs a multicast address; add 'cluster_name: NAME' to derive one from the name")

    def _check_transport_keys(self, interface: ConfSection, transport: Transport) -> None:
        """Check the keys of an `interface` section that apply to only one transport."""
        uses_multicast = transport is Transport.UDP
        if not uses_multicast and interface.get_int("ttl", 1) != 1:
            message = f"ttl applies only to multicast, which {transport} doesn't use; remove it"
            self.errors.add_error(interface.get("ttl"), message)
        has_priority = interface.get_int("knet_link_priority") > 1  # A priority of 0 counts as 1.
        if has_priority and transport is not Transport.KNET:
            message = f"knet_link_priority needs knet, but the transport is {transport}; remove it"
            self.errors.add_error(interface.get("knet_link_priority"), message)
        group = interface.get_text("mcastaddr")
        if uses_multicast and group and not _is_multicast_address(group):
            message = f"mcastaddr {group} isn't a multicast address; use one such as 239.192.x.y"
            self.errors.add_error(interface.get("mcastaddr"), message)

    def _check_addresses(self, entries: list[ConfEntry], transport: Transport) -> None:
        """Check that the addresses of one link are valid and that all use the same, allowed IP version."""
        default_setting = "ipv4" if transport is Transport.UDP else ""
        allowed = IP_VERSIONS.get(self.totem.get_text("ip_version", default_setting))  # None allows both versions.
        first: ConfEntry | None = None
        for entry in entries:
            label = f"{entry.key}: {entry.value}"
            if not _ADDRESS.match(entry.value):
                label = f"{entry.key}: {entry.value!r}"
                self.errors.fail(entry, f"{label} isn't a valid address; write an IP address or a host name")
            if "/" in entry.value:
                self.errors.fail(entry, "remove the / and the prefix length from the address", subject=label)
            if version := _ip_version(entry.value):
                if allowed and version != allowed:
                    self.errors.add_error(entry, f"{label} isn't an IPv{allowed} address; see totem.ip_version")
                    return  # The other addresses probably have the same problem.
                first = first or entry
                if version != _ip_version(first.value):
                    self.errors.add_error(entry, f"{label} and {first.value} mix IPv4 and IPv6; use one family")

    def _read_nodes(
        self, sections: list[ConfSection], links: tuple[int, ...], transport: Transport
    ) -> tuple[NodeConf, ...]:
        nodes: list[NodeConf] = []
        configured_ids = {section.get_int("nodeid") for section in sections}
        unused_ids = (number for number in count(1) if number not in configured_ids)
        for section in sections:
            addresses = tuple(section.get_text(f"ring{link}_addr") for link in links)
            can_generate_id = transport is not Transport.KNET and _ip_version(addresses[0]) != 6
            is_generated = can_generate_id and not section.get_int("nodeid")
            if is_generated:
                self._check_generated_id(section, addresses[0], nodes)
                nodeid = 0
            else:
                nodeid = self._read_nodeid(section, transport, nodes)
            name = section.get_text("name", addresses[0])
            votes = section.get_int("quorum_votes", 1)
            nodes.append(NodeConf(nodeid or next(unused_ids), name, votes, addresses, section.line, is_generated))
        return tuple(nodes)

    def _read_nodeid(self, section: ConfSection, transport: Transport, earlier_nodes: list[NodeConf]) -> int:
        """Check a node's `nodeid` and return it, or 0 if it is missing or taken."""
        entry = section.get("nodeid")
        nodeid = section.get_int("nodeid")
        if not nodeid:
            self.errors.add_error(entry or section, "this node has no nodeid; add 'nodeid: N' with a unique number")
            return 0
        if nodeid > KNET_NODEID_MAX and transport is Transport.KNET:
            self.errors.add_error(entry, f"nodeid {nodeid} is too large for knet; use 1 to {KNET_NODEID_MAX}")
            return nodeid
        for other in earlier_nodes:
            if other.nodeid == nodeid:
                message = f"duplicate nodeid {nodeid} (also in line {other.line}); give every node its own"
                self.errors.add_error(entry, message)
                return 0
        return nodeid

    def _check_generated_id(self, section: ConfSection, address: str, earlier_nodes: list[NodeConf]) -> None:
        """Check that the address from which corosync generates a node's ID is unique."""
        for other in earlier_nodes:
            if other.addresses[0] == address:
                problem = f"no nodeid, and the same address as the node on line {other.line}, so both get the same ID"
                self.errors.add_error(section, f"{problem}; give every node its own address")
                return

    def _read_totem_config(self, transport: Transport, node_count: int) -> TotemConfig:
        totem = self.totem
        settings = {key: int(entry.value) for key in TOTEM_KEYS if (entry := totem.get(key))}
        cancel = totem.get_text("cancel_token_hold_on_retransmit") == "yes"
        netmtu = totem.get_int("netmtu")
        # Corosync accepts any value at startup, but fails later if it is out of range.
        if netmtu and not 256 <= netmtu <= 65536:
            problem = f"corosync can't use frames of {netmtu} bytes; use 256 to 65536"
            self.errors.fail(totem.get("netmtu"), problem)
        try:
            return TotemConfig.derive(
                node_count,
                settings,
                transport=transport,
                cancel_token_hold_on_retransmit=cancel,
                netmtu=netmtu,
            )
        except ValueError as error:
            message = str(error)
            key = message.partition(":")[0].removeprefix("totem.")
            if totem.get(key) is None and key in ("token_retransmit", "hold"):
                problem = message.partition("; ")[0]
                message = (
                    f"{problem}; it is derived from token, so raise token or lower token_retransmits_before_loss_const"
                )
            # Point to the invalid key or, if the file doesn't set it, to the key that it is derived from.
            source_key = "join" if key == "consensus" else "token"
            location = totem.get(key) or totem.get(source_key) or totem
            raise ConfError(self.path, location.line, message) from error

    def _check_encryption(self, transport: Transport) -> bool:
        """Validate the encryption settings, and return whether traffic is encrypted."""
        totem = self.totem
        secauth = totem.get_text("secauth") == "on"
        default_cipher = "aes256" if secauth else "none"
        cipher = totem.get_text("crypto_cipher", default_cipher)
        if cipher in IGNORED_CIPHER_NAMES:
            cipher = default_cipher
        digest = totem.get_text("crypto_hash", "sha256" if secauth else "none")
        location = totem.get("crypto_cipher") or totem.get("crypto_hash") or totem.get("secauth")
        if cipher != "none" and digest == "none":
            self.errors.add_error(location, "crypto_cipher needs crypto_hash; set crypto_hash, for example to sha256")
        if transport is not Transport.KNET and (cipher, digest) != ("none", "none"):
            hint = "use knet, or set crypto_cipher and crypto_hash to none"
            self.errors.add_error(location, f"{transport} cannot encrypt; {hint}")
        return cipher != "none"


def count_address_only_nodes(tree: ConfSection) -> int:
    """Count the nodes whose only key is `ring0_addr`. They count twice toward the token timeout.

    Corosync 3.1.7 adds the generated node ID to its map while it iterates over the map. If the address was the node's
    only key, corosync visits it again (`put_nodelist_members_to_config`). This was observed with real nodes.
    """
    nodes = (node for nodelist in tree.find_sections("nodelist") for node in nodelist.find_sections("node"))
    return sum({entry.key for entry in node.entries} == {"ring0_addr"} for node in nodes)


def _ip_version(address: str) -> int:
    """Return 4 or 6 for a literal IP address, or 0 for a host name."""
    try:
        return ip_address(address).version
    except ValueError:
        return 0


def _describe_node(node: ConfSection) -> str:
    entry = node.get("nodeid") or node.get("name")
    return f"node {entry.value}" if entry else "this node"


def _list_links(node: ConfSection) -> tuple[int, ...]:
    return tuple(link for link in range(LINKS_MAX) if node.get(f"ring{link}_addr"))


def _is_multicast_address(address: str) -> bool:
    return bool(_ip_version(address)) and ip_address(address).is_multicast


def _format_ring_keys(links: Iterable[int]) -> str:
    return ", ".join(f"ring{link}_addr" for link in links)
