"""Identification of the nodes in a capture: the owner of each address, and the capturing node."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from ipaddress import ip_address
from itertools import pairwise

import msgspec

from totemviz.corosync.conf import CorosyncConf
from totemviz.recording.observers.capture_gaps import CAPTURE_GAP_NS
from totemviz.recording.observers.traffic_collector import TrafficCollector
from totemviz.recording.packets.pcap import Capture
from totemviz.totem.config import PROCESSOR_COUNT_MAX
from totemviz.trace.events import UNKNOWN

_MIN_CAPTURING_NODE_FRACTION = 0.9
"""Minimum fraction of the messages in a capture that its capturing node must send or receive."""

MIN_IDENTIFYING_MESSAGES = 3
"""Minimum number of messages that must name a node before it counts as the owner of an address."""


class _AddressOwner(msgspec.Struct):
    """A node that used an address during a period, and the number of messages that show it."""

    node: int
    since_ns: int
    until_ns: int = 0
    message_count: int = 0


class NodeIdentities:
    """The mapping from IP addresses to node IDs, and the node on which each capture was made.

    Args:
        traffic: The collected traffic. Its `facts.node_at` and `facts.knet_hosts` are set from this mapping.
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
        self._local_addresses = [*{capture.capture_point: capture.local_address for capture in captures}.values()]
        self.facts = traffic.facts
        self.flows = traffic.flows
        claimed: defaultdict[str, dict[int, _AddressOwner]] = defaultdict(dict)
        originated: defaultdict[str, Counter[int]] = defaultdict(Counter)
        for packet in traffic.repeated_packets:
            if packet.originator:
                originated[packet.source_ip][packet.originator] += packet.count
            for address, node in ((packet.source_ip, packet.sender), (packet.target_ip, packet.target)):
                if node:
                    owner = claimed[address].setdefault(node, _AddressOwner(node, packet.since_ns))
                    owner.message_count += packet.count
                    owner.until_ns = max(owner.until_ns, packet.until_ns)
        likely = {address: [_AddressOwner(votes.most_common(1)[0][0], 0)] for address, votes in originated.items()}
        self._owners = likely | {
            address: _filter_plausible_owners([*owners.values()]) for address, owners in claimed.items()
        }
        targets = {flow.target_ip for flow in self.flows}
        for entry in conf.nodes if conf is not None else ():
            for address in targets.intersection(() if entry.nodeid_generated else entry.addresses):
                self._owners.setdefault(address, [_AddressOwner(entry.nodeid, 0)])
        self.facts.node_at = self.node_at
        all_owners = [owner for owners in self._owners.values() for owner in owners]
        self.change_times_ns = sorted({owner.since_ns for owner in all_owners})
        self.nodes = sorted({owner.node for owner in all_owners} | traffic.mentioned - {0})
        if len(self.nodes) > PROCESSOR_COUNT_MAX:
            self._keep_busiest_nodes()
        self.facts.knet_hosts = frozenset(self.nodes if len(self.nodes) == self.count_knet_hosts() else ())
        self.capturing_nodes = {
            capture_point: self._find_capturing_nodes(capture_point)
            for capture_point in sorted({flow.capture_point for flow in self.flows})
        }
        self.last_sent_ns: dict[int, int] = {}
        for packet in traffic.repeated_packets:
            node = packet.sender or self.node_at(packet.source_ip, packet.until_ns)
            self.last_sent_ns[node] = max(packet.until_ns, self.last_sent_ns.get(node, 0))

    def _keep_busiest_nodes(self) -> None:
        """Limit the node list to the largest possible ring, keeping the nodes that sent the most.

        Extra IDs come from corrupt messages, or from a capture of several clusters.
        """
        message_counts: Counter[int] = Counter()
        for flow in self.flows:
            message_counts[self.node_at(flow.source_ip)] += flow.message_count
        self.nodes = sorted(sorted(self.nodes, key=lambda node: -message_counts[node])[:PROCESSOR_COUNT_MAX])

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

    def list_early_capture_ends(self) -> list[tuple[int, int]]:
        """Return the (Unix time, node ID) of each capture that ends while its node keeps sending, in time order.

        A capture also looks as if it had ended while its node is off, so the end counts only if another capture shows
        packets from the node later.
        """
        captured_ns, heard_ns = dict[int, int](), {node: time_ns for time_ns, node in self.list_last_packets()}
        for flow in self.flows:
            for node in self.capturing_nodes[flow.capture_point] or self.nodes:
                captured_ns[node] = max(flow.heard_ns, captured_ns.get(node, 0))
        return sorted((ns, node) for node, ns in captured_ns.items() if heard_ns.get(node, 0) > ns + CAPTURE_GAP_NS)

    def list_last_packets(self) -> list[tuple[int, int]]:
        """Return the (Unix time, node ID) of each node's last packet, including pings and pongs, in time order."""
        flows = sorted(self.flows, key=lambda flow: flow.heard_ns)
        heard_ns = {self.node_at(flow.source_ip, flow.heard_ns): flow.heard_ns for flow in flows}
        return sorted((time_ns, node) for node, time_ns in heard_ns.items() if node != UNKNOWN)

    def find_late_nodes(self, begin_ns: int) -> dict[int, int]:
        """Return the Unix time of the first packet to or from each node that might not have existed at `begin_ns`."""
        first_ns: dict[int, int] = {}
        for flow in self.flows:  # They are in the order in which they began.
            for address in (flow.source_ip, flow.target_ip):
                for owner in self._owners.get(address, ()):
                    first_ns.setdefault(owner.node, max(flow.first_ns, owner.since_ns))
        return {
            node: time_ns
            for node, time_ns in first_ns.items()
            if time_ns > begin_ns + CAPTURE_GAP_NS and not self.facts.might_have_been_member(node, time_ns)
        }

    def list_unheard_addresses(self) -> list[str]:
        """Return the addresses of the unidentified hosts to which nodes keep sending, on the first link.

        The result is empty if a known node has no known address, because any of these might then be its address.
        """
        if set(self.nodes) - {owner.node for owners in self._owners.values() for owner in owners}:
            return []
        flows = [flow for flow in self.flows if flow.message_count >= MIN_IDENTIFYING_MESSAGES and flow.port.link <= 0]
        targets = {flow.target_ip for flow in flows if self.node_at(flow.source_ip) != UNKNOWN}
        targets -= {*self._owners, *(flow.source_ip for flow in self.flows)}
        return sorted(address for address in targets if not ip_address(address).is_multicast)

    def count_knet_hosts(self) -> int:
        """Return the number of hosts that knet pings, including offline hosts whose IDs are unknown."""
        hosts: dict[int, set[str]] = {}
        for flow in self.flows:
            if flow.has_pings:
                hosts.setdefault(id(flow.port), set()).update((flow.source_ip, flow.target_ip))
        return max(map(len, hosts.values()), default=0)

    def _find_capturing_nodes(self, capture_point: int) -> set[int]:
        """Return the node that made a capture and the later owners of its address, or an empty set.

        The capturing node sends or receives almost every packet, apart from a few frames that a switch floods. Pings
        count too, because a standby link carries nothing else.
        """
        message_counts: Counter[int] = Counter()
        total = 0
        for flow in self.flows:
            if (
                flow.capture_point == capture_point
                and flow.message_count
                and not ip_address(flow.target_ip).is_multicast
            ):
                total += flow.message_count
                nodes = {self.node_at(flow.source_ip), self.node_at(flow.target_ip)} - {UNKNOWN}
                message_counts.update(dict.fromkeys(nodes, flow.message_count))
        (first, most), (_, second) = (message_counts.most_common(2) + [(UNKNOWN, 0)] * 2)[:2]
        if most == second and self._local_addresses[capture_point]:
            # With two nodes, both take part in every packet.
            first, second = self.node_at(self._local_addresses[capture_point]), 0
        if most <= second or most < total * _MIN_CAPTURING_NODE_FRACTION:
            return set()
        return {owner.node for owners in self._owners.values() if owners[0].node == first for owner in owners}


def _filter_plausible_owners(owners: list[_AddressOwner]) -> list[_AddressOwner]:
    """Return the successive owners of an address, without nodes that only corrupt messages name.

    If the periods of two owners overlap, the address is assigned to the node with more messages.
    """
    busiest = max(owners, key=lambda owner: owner.message_count)
    confirmed = [
        owner for owner in owners if owner.message_count >= min(MIN_IDENTIFYING_MESSAGES, busiest.message_count)
    ]
    if any(before.until_ns > owner.since_ns for before, owner in pairwise(confirmed)):
        return [_AddressOwner(busiest.node, 0)]
    return [_AddressOwner(confirmed[0].node, 0), *confirmed[1:]]
