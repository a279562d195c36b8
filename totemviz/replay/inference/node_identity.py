"""Who is who in a recording, by what the nodes say of themselves: whose an address is, and who made a capture."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from ipaddress import ip_address
from itertools import pairwise

import msgspec

from totemviz.replay.capture.pcap import Capture
from totemviz.replay.inference.flows import Traffic
from totemviz.totem.config import PROCESSOR_COUNT_MAX
from totemviz.trace.events import UNKNOWN

_OWNERS_PART = 0.9

SAID_OFTEN = 3
"""So many messages that name a node are no accident."""


class _Tenant(msgspec.Struct):
    """A node that had an address, as so many messages said, from when until when."""

    node: int
    since_ns: int
    until_ns: int = 0
    said: int = 0


class Cluster:
    """Who is who: node ids of addresses, and the node at each place of capture."""

    def __init__(self, traffic: Traffic, captures: Sequence[Capture]) -> None:
        self._made_at = [*{capture.place: capture.made_at for capture in captures}.values()]
        self.facts = traffic.facts
        self.flows = traffic.flows
        said: defaultdict[str, dict[int, _Tenant]] = defaultdict(dict)
        made: defaultdict[str, Counter[int]] = defaultdict(Counter)
        for voice in traffic.voices:
            if voice.maker:
                made[voice.source_ip][voice.maker] += voice.count
            for address, node in ((voice.source_ip, voice.sender), (voice.target_ip, voice.target)):
                if node:
                    tenant = said[address].setdefault(node, _Tenant(node, voice.since_ns))
                    tenant.said += voice.count
                    tenant.until_ns = max(tenant.until_ns, voice.until_ns)
        likely = {address: [_Tenant(votes.most_common(1)[0][0], 0)] for address, votes in made.items()}
        self._tenants = likely | {address: _believable([*tenants.values()]) for address, tenants in said.items()}
        self.facts.node_at = self.node_at
        known = [one for tenants in self._tenants.values() for one in tenants]
        self.moments = sorted({one.since_ns for one in known})  # from which on an address had another node
        self.nodes = sorted({one.node for one in known} | traffic.mentioned - {0})
        if len(self.nodes) > PROCESSOR_COUNT_MAX:
            self._keep_who_says_most()
        self.makers = {place: self._makers(place) for place in sorted({flow.place for flow in self.flows})}
        self.last_sent_ns: dict[int, int] = {}
        for voice in traffic.voices:
            node = voice.sender or self.node_at(voice.source_ip, voice.until_ns)
            self.last_sent_ns[node] = max(voice.until_ns, self.last_sent_ns.get(node, 0))

    def _keep_who_says_most(self) -> None:
        """No ring has so many nodes: damaged messages name some that there are not, or several clusters are seen."""
        said: Counter[int] = Counter()
        for flow in self.flows:
            said[self.node_at(flow.source_ip)] += flow.size
        self.nodes = sorted(sorted(self.nodes, key=lambda node: -said[node])[:PROCESSOR_COUNT_MAX])

    def node_at(self, address: str, time_ns: int = 0) -> int:
        """Node id of an address at a moment, at first if none is given; UNKNOWN for groups and strangers."""
        tenants = reversed(self._tenants.get(address, ()))
        node = next((one.node for one in tenants if one.since_ns <= time_ns), UNKNOWN)
        return node if node in self.nodes else UNKNOWN

    def present(self, time_ns: int) -> set[int]:
        """The nodes that had an address at a moment."""
        return {self.node_at(address, time_ns) for address in self._tenants} - {UNKNOWN}

    def pinged(self) -> int:
        """How many hosts knet knows: it also pings those that are down, whose node ids nobody tells."""
        hosts: dict[int, set[str]] = {}
        for flow in self.flows:
            if flow.pinged:
                hosts.setdefault(id(flow.port), set()).update((flow.source_ip, flow.target_ip))
        return max(map(len, hosts.values()), default=0)

    def _makers(self, place: int) -> set[int]:
        """The node that made a capture, and those that had its address later; none if nobody knows.

        It has a part in nearly all that is seen: a switch floods a few frames that are none of its own.
        Of a link that only stands by there are no messages, but knet's pings.
        """
        parts: Counter[int] = Counter()
        total = 0
        for flow in self.flows:
            if flow.place == place and flow.size and not ip_address(flow.target_ip).is_multicast:
                total += flow.size
                nodes = {self.node_at(flow.source_ip), self.node_at(flow.target_ip)} - {UNKNOWN}
                parts.update(dict.fromkeys(nodes, flow.size))
        (first, most), (_, second) = (parts.most_common(2) + [(UNKNOWN, 0)] * 2)[:2]
        if most == second and self._made_at[place]:
            first, second = self.node_at(self._made_at[place]), 0  # two nodes: both have a part in everything
        if most <= second or most < total * _OWNERS_PART:
            return set()
        return {one.node for tenants in self._tenants.values() if tenants[0].node == first for one in tenants}


def _believable(tenants: list[_Tenant]) -> list[_Tenant]:
    """The nodes that had an address, one after the other, without those that only a damaged message names.

    Who comes and goes did not take over: then two have the address, and it is taken for that of who says more.
    """
    most = max(tenants, key=lambda one: one.said)
    sure = [one for one in tenants if one.said >= min(SAID_OFTEN, most.said)]
    if any(before.until_ns > one.since_ns for before, one in pairwise(sure)):
        return [_Tenant(most.node, 0)]
    return [_Tenant(sure[0].node, 0), *sure[1:]]
