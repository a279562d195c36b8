"""The node that owns each address, and the node on which each capture was made (`Rule.PACKET_HEADERS`).

An address can have several owners in succession, for example if a node is reinstalled with another ID.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence
from ipaddress import ip_address
from itertools import pairwise

import msgspec

from totemviz.events.events import UNKNOWN
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.totem.config import PROCESSOR_COUNT_MAX
from totemviz.recording.observers.packet_headers import PacketHeader
from totemviz.recording.observers.traffic_collector import TrafficCollector
from totemviz.recording.packets.pcap import Capture
from totemviz.units import SECOND

_MIN_CAPTURING_NODE_FRACTION = 0.9
"""Minimum fraction of the messages in a capture that its capturing node must send or receive."""

_MAX_FIRST_CONTACT_NS = 2 * SECOND
"""The time within which a running node sends something to each configured node."""

MIN_IDENTIFYING_MESSAGES = 3
"""Minimum number of messages that must name a node before it counts as the owner of an address."""


class _AddressOwner(msgspec.Struct):
    """A node that used an address during a period, and the number of messages that confirm this.

    The times are Unix times. For the first owner of an address, `since_ns` is 0.
    """

    node: int
    since_ns: int
    until_ns: int = 0
    message_count: int = 0


class NodeIdentities:
    """The mapping from IP addresses to node IDs, and the node on which each capture was made.

    Args:
        traffic: The collected traffic. Its rings are resolved with this mapping.
        captures: The captures that the traffic comes from.
        conf: The cluster's corosync.conf, which identifies the nodes that never send, or None.

    Attributes:
        nodes: The sorted IDs of all known nodes.
        change_times_ns: The Unix times at which an address got a new owner, starting with 0.
        capturing_nodes: The IDs of the nodes that made each capture, by capture number. A set is empty if the node is
            unknown.
        last_sent_ns: The Unix time of each node's last packet, by node ID.
    """

    def __init__(self, traffic: TrafficCollector, captures: Sequence[Capture], conf: CorosyncConf | None) -> None:
        local_addresses = {capture.capture_point: capture.local_address for capture in captures}
        self._local_addresses = list(local_addresses.values())
        self._rings = traffic.rings
        self._flows = traffic.flows
        headers = traffic.headers.list_headers()
        self._owners = _find_owners(headers)
        if conf is not None:
            self._add_configured_owners(conf)

        all_owners = [owner for owners in self._owners.values() for owner in owners]
        self.change_times_ns = sorted({owner.since_ns for owner in all_owners})
        mentioned_nodes = traffic.headers.mentioned_nodes - {0}  # 0 isn't a valid node ID.
        self.nodes = sorted({owner.node for owner in all_owners} | mentioned_nodes)
        if len(self.nodes) > PROCESSOR_COUNT_MAX:
            self._keep_busiest_nodes()

        are_all_hosts_known = len(self.nodes) == self.count_knet_hosts()
        knet_hosts = frozenset(self.nodes) if are_all_hosts_known else frozenset()
        self._rings.resolve(self.node_at, knet_hosts)
        self.capturing_nodes = {
            capture_point: self._find_capturing_nodes(capture_point)
            for capture_point in sorted({flow.capture_point for flow in self._flows})
        }
        self.last_sent_ns: dict[int, int] = {}
        for header in headers:
            node = header.sender or self.node_at(header.source_ip, header.until_ns)
            self.last_sent_ns[node] = max(header.until_ns, self.last_sent_ns.get(node, 0))

    def _add_configured_owners(self, conf: CorosyncConf) -> None:
        targets = {flow.target_ip for flow in self._flows}
        for entry in conf.nodes:
            if not entry.nodeid_generated:
                for address in sorted(targets.intersection(entry.addresses)):
                    self._owners.setdefault(address, [_AddressOwner(entry.nodeid, since_ns=0)])

    def _keep_busiest_nodes(self) -> None:
        """Limit the node list to the largest possible ring, keeping the nodes that sent the most.

        Extra IDs come from corrupt messages, or from a capture of several clusters.
        """
        message_counts: Counter[int] = Counter()
        for flow in self._flows:
            message_counts[self.node_at(flow.source_ip)] += flow.message_count
        busiest_first = sorted(self.nodes, key=lambda node: -message_counts[node])
        self.nodes = sorted(busiest_first[:PROCESSOR_COUNT_MAX])

    def node_at(self, address: str, time_ns: int = 0) -> int:
        """Return the ID of the node that had an IP address at the Unix time `time_ns` (by default, its first owner).

        The result is `UNKNOWN` for multicast groups and for hosts outside the cluster.
        """
        owners = reversed(self._owners.get(address, ()))
        node = next((owner.node for owner in owners if owner.since_ns <= time_ns), UNKNOWN)
        return node if node in self.nodes else UNKNOWN

    def get_nodes_at(self, time_ns: int) -> set[int]:
        """Return the IDs of the nodes that own an IP address in the capture at the Unix time `time_ns`.

        The first owner of an address counts from the beginning, even before it sends a packet.
        """
        return {self.node_at(address, time_ns) for address in self._owners} - {UNKNOWN}

    def get_captured_nodes(self, capture_point: int) -> set[int]:
        """Return the IDs of the nodes whose packets a capture has. If its own node is unknown, these are all nodes."""
        return self.capturing_nodes[capture_point] or set(self.nodes)

    def find_late_nodes(self, begin_ns: int) -> dict[int, int]:
        """Return the Unix time of the first packet to or from each node that might not have existed at `begin_ns`."""
        first_ns: dict[int, int] = {}
        for flow in self._flows:  # They are in the order in which they began.
            for address in (flow.source_ip, flow.target_ip):
                for owner in self._owners.get(address, ()):
                    first_ns.setdefault(owner.node, max(flow.first_ns, owner.since_ns))
        return {
            node: time_ns
            for node, time_ns in first_ns.items()
            if time_ns > begin_ns + _MAX_FIRST_CONTACT_NS and not self._rings.might_have_been_member(node, time_ns)
        }

    def count_knet_hosts(self) -> int:
        """Return the number of hosts that knet pings, including offline hosts whose IDs are unknown."""
        addresses_by_port: defaultdict[int, set[str]] = defaultdict(set)  # Each link has its own port and addresses.
        for flow in self._flows:
            if flow.has_pings:
                addresses_by_port[id(flow.port)].update((flow.source_ip, flow.target_ip))
        return max(map(len, addresses_by_port.values()), default=0)

    def _find_capturing_nodes(self, capture_point: int) -> set[int]:
        """Return the node that made a capture and the later owners of its address, or an empty set.

        The capturing node sends or receives almost every packet, apart from a few frames that a switch floods. Pings
        count too, because a standby link carries nothing else.
        """
        message_counts: Counter[int] = Counter()
        total = 0
        for flow in self._flows:
            if flow.capture_point != capture_point or not flow.message_count:
                continue
            if not ip_address(flow.target_ip).is_multicast:
                total += flow.message_count
                nodes = {self.node_at(flow.source_ip), self.node_at(flow.target_ip)} - {UNKNOWN}
                message_counts.update(dict.fromkeys(nodes, flow.message_count))
        if not message_counts:
            return set()

        highest_count = max(message_counts.values())
        busiest = [node for node, count in message_counts.items() if count == highest_count]
        local_address = self._local_addresses[capture_point]
        if highest_count < total * _MIN_CAPTURING_NODE_FRACTION:
            return set()
        if len(busiest) == 1:
            return self._list_successive_owners(busiest[0])
        if local_address:  # With two nodes, both take part in every packet.
            return self._list_successive_owners(self.node_at(local_address))
        return set()

    def _list_successive_owners(self, node: int) -> set[int]:
        """Return all owners of the addresses whose first owner was `node`."""
        return {owner.node for owners in self._owners.values() if owners[0].node == node for owner in owners}


def list_node_addresses(traffic: TrafficCollector) -> dict[int, set[str]]:
    """Return the IP addresses that the packet headers show for each node, by node ID."""
    addresses: defaultdict[int, set[str]] = defaultdict(set)
    for address, owners in _find_owners(traffic.headers.list_headers()).items():
        for owner in owners:
            addresses[owner.node].add(address)
    return addresses


def _find_owners(headers: list[PacketHeader]) -> dict[str, list[_AddressOwner]]:
    """Return the successive owners of each address.

    Any node can retransmit a multicast, so the originator field is used only if no other header identifies the owner.
    """
    owners_by_address: defaultdict[str, dict[int, _AddressOwner]] = defaultdict(dict)
    originator_counts: defaultdict[str, Counter[int]] = defaultdict(Counter)
    for header in headers:
        if header.originator:
            originator_counts[header.source_ip][header.originator] += header.count
        for address, node in ((header.source_ip, header.sender), (header.target_ip, header.target)):
            if node:
                owner = owners_by_address[address].setdefault(node, _AddressOwner(node, header.since_ns))
                owner.message_count += header.count
                owner.until_ns = max(owner.until_ns, header.until_ns)
    likely_owners = {}
    for address, counts in originator_counts.items():
        [(most_frequent_originator, _)] = counts.most_common(1)
        likely_owners[address] = [_AddressOwner(most_frequent_originator, since_ns=0)]
    certain_owners = {
        address: _filter_plausible_owners(list(owners.values())) for address, owners in owners_by_address.items()
    }
    return likely_owners | certain_owners


def _filter_plausible_owners(owners: list[_AddressOwner]) -> list[_AddressOwner]:
    """Return the successive owners of an address, without nodes that only corrupt messages name.

    If the periods of two owners overlap, the address is assigned to the node with more messages.
    """
    busiest = max(owners, key=lambda owner: owner.message_count)
    min_count = min(MIN_IDENTIFYING_MESSAGES, busiest.message_count)
    confirmed = [owner for owner in owners if owner.message_count >= min_count]
    has_overlap = any(earlier.until_ns > later.since_ns for earlier, later in pairwise(confirmed))
    if has_overlap:
        return [_AddressOwner(busiest.node, since_ns=0)]
    first_owner, *later_owners = confirmed
    return [_AddressOwner(first_owner.node, since_ns=0), *later_owners]
