"""Facts about each ring that hold for its entire lifetime, collected from the whole capture (`Rule.RING`).

A ring is one Totem membership. Its ID consists of a sequence number and the ID of its representative, which is the
member with the lowest ID.
"""

from collections import defaultdict
from collections.abc import Callable

import msgspec

from totemviz.events.events import UNKNOWN
from totemviz.grouping import group_by
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import RingId
from totemviz.protocols.totem.seq import U32_MASK, seq_lte


class ObservedRing(msgspec.Struct):
    """What a capture shows about one ring. All times are Unix times.

    Attributes:
        first_ns: The time of the first message.
        members: The node IDs in ring order, or empty if they are unknown. `RingFacts.resolve` sets this.
        forwarded_ns: When each node last forwarded the token, by node ID. `RingFacts.resolve` sets this too.
        committed: The members that the commit token lists, or empty if none was seen.
        entries: Each member's commit token entry, by node ID. An entry is filled in during the first rotation.
        addresses: The addresses that sent messages or received the token.
        size: The number of hops between two visits at the same node, or 0 if it is unknown.
        is_reused: Whether two rings with different members had this ID. A power failure can reset the ring number.
        has_token: Whether a token or commit token was seen.
        last_token_ns: When each address last forwarded the token.
        last_token_seqs: The last token_seq that was sent to each address.
        requested_ns: When a token last requested each message, by sequence number.
    """

    first_ns: int
    members: tuple[int, ...] = ()
    forwarded_ns: dict[int, int] = {}
    committed: tuple[int, ...] = ()
    entries: dict[int, wire.CommitEntry] = {}
    addresses: set[str] = set()
    size: int = 0
    is_reused: bool = False
    has_token: bool = False
    last_token_ns: dict[str, int] = {}
    last_token_seqs: dict[str, int] = {}
    requested_ns: dict[int, int] = {}

    def record_token(self, time_ns: int, source_ip: str, target_ip: str, token_seq: int) -> None:
        """Record one hop of the token, unless it is a retransmission."""
        last_seq = self.last_token_seqs.get(target_ip)
        if last_seq is not None:
            if seq_lte(token_seq, last_seq):
                return
            hops = (token_seq - last_seq) & U32_MASK
            if not self.size or hops < self.size:  # A larger distance means that the capture has missed a rotation.
                self.size = hops
        self.last_token_seqs[target_ip] = token_seq
        self.last_token_ns[source_ip] = time_ns

    @property
    def stopped_ns(self) -> int:
        """The time of the token's last hop in the capture, or of the first message if there was none."""
        return max(self.last_token_ns.values(), default=self.first_ns)

    @property
    def origins(self) -> dict[RingId, list[int]]:
        """The IDs of the members, by the ring that they came from, as far as the commit token shows it."""
        return group_by(sorted(self.entries), lambda node: self.entries[node].ring_id)


class Proposal(msgspec.Struct, gc=False):
    """A join message or a commit token, and the Unix times at which a node first and last sent it."""

    message: wire.Join | wire.CommitToken
    first_ns: int
    last_ns: int

    @property
    def ring_seq(self) -> int:
        """The sequence number of the sender's most recent ring, or of the ring that it is forming."""
        return self.message.ring_seq if isinstance(self.message, wire.Join) else self.message.ring_id.seq


class RingFacts:
    """The rings in a capture. Pass the messages to `add_message`, and then call `resolve`.

    Attributes:
        by_id: The rings that sent messages, in the order in which they appeared.
        first_joins_ns: The Unix time of the first join message, by (sender, sequence number of its ring).
        proposals: The join messages and commit tokens of each node in order, by node ID.
        proven_ns: The Unix time at which a ring's representative first proved that the ring had been operational.
        is_truncated: Whether large packets are missing from the capture, so that a missing token proves nothing.
    """

    def __init__(self) -> None:
        self.by_id: dict[RingId, ObservedRing] = {}
        self.first_joins_ns: dict[tuple[int, int], int] = {}
        self.proposals: defaultdict[int, list[Proposal]] = defaultdict(list)
        self.proven_ns: dict[RingId, int] = {}
        self.is_truncated = False
        self._startup_seqs: dict[int, int] = {}
        """The ring sequence number in each node's latest join message that listed no other node."""
        self._multi_node_rings: set[RingId] = set()
        """The rings that a commit token names as the old ring of a node other than their representative."""
        self._join_sets: defaultdict[int, set[frozenset[int]]] = defaultdict(set)
        """The sets of nodes that join messages proposed, by the ring sequence number in those messages."""
        self._by_member: dict[tuple[int, int], RingId] = {}
        """The ring IDs, by (member, ring sequence number)."""

    def add_message(
        self, time_ns: int, message: wire.TotemMessage, source_ip: str, target_ip: str
    ) -> ObservedRing | None:
        """Record the next message, which was captured at a Unix time between two addresses.

        Returns:
            The message's ring, or None for a join message, which belongs to no ring.
        """
        if isinstance(message, wire.Join):
            self._add_join(time_ns, message)
            return None
        ring = self.by_id.setdefault(message.ring_id, ObservedRing(time_ns))
        ring.addresses.add(source_ip)
        match message:
            case wire.CommitToken():
                self._add_commit_token(time_ns, message, ring)
            case wire.Token():
                ring.has_token = True
                ring.addresses.add(target_ip)
                ring.requested_ns.update((seq, time_ns) for _, seq in message.rtr)
            case wire.MergeDetect():  # Only the representative of an operational ring sends one.
                self.proven_ns.setdefault(message.ring_id, time_ns)
        return ring

    def _add_proposal(self, time_ns: int, node: int, message: wire.Join | wire.CommitToken) -> None:
        proposals = self.proposals[node]
        if proposals and proposals[-1].message == message:
            proposals[-1].last_ns = time_ns
        else:
            proposals.append(Proposal(message, time_ns, time_ns))

    def _add_join(self, time_ns: int, join: wire.Join) -> None:
        self._join_sets[join.ring_seq].add(frozenset(join.proc))
        self.first_joins_ns.setdefault((join.system_from, join.ring_seq), time_ns)
        self._add_proposal(time_ns, join.system_from, join)
        if join.proc == (join.system_from,):
            self._startup_seqs[join.system_from] = join.ring_seq

    def _add_commit_token(self, time_ns: int, commit: wire.CommitToken, ring: ObservedRing) -> None:
        self._add_proposal(time_ns, commit.nodeid, commit)
        if ring.committed and ring.committed != commit.addr:
            ring.is_reused = True
        ring.committed = commit.addr
        ring.has_token = True
        for node, entry in zip(commit.addr, commit.entries, strict=True):
            if entry == wire.EMPTY_ENTRY:
                continue
            ring.entries[node] = entry
            # An entry can also name the ring ID that the process started with, which was never operational.
            has_left_startup = entry.ring_id.seq > self._startup_seqs.get(node, entry.ring_id.seq)
            was_operational = entry.high_delivered > 0 or has_left_startup
            if entry.ring_id.rep != node:
                self._multi_node_rings.add(entry.ring_id)
            elif was_operational:
                self.proven_ns.setdefault(entry.ring_id, time_ns)

    def resolve(self, node_at: Callable[[str, int], int], knet_hosts: frozenset[int]) -> None:
        """Work out the members of each ring.

        Args:
            node_at: A function that returns the node ID of an address at a Unix time, or `UNKNOWN`.
            knet_hosts: The IDs of all nodes that knet pings, or an empty set if they aren't all known.
        """
        for ring_id, ring in self.by_id.items():
            ring.forwarded_ns = {}
            # A node has one address per link, so sort the addresses to keep the latest time.
            for address in sorted(ring.last_token_ns, key=ring.last_token_ns.__getitem__):
                time_ns = ring.last_token_ns[address]
                ring.forwarded_ns[node_at(address, time_ns)] = time_ns
            if ring.is_reused:  # The ring's members are ambiguous.
                continue
            seen = frozenset(node_at(address, ring.first_ns) for address in ring.addresses) - {UNKNOWN}
            candidates = {knet_hosts, *self._join_sets[ring_id.seq]}
            ring.members = ring.committed or _choose_members(ring, seen, candidates)
            for node in ring.members:
                self._by_member[node, ring_id.seq] = ring_id

    def get_members(self, ring_id: RingId | None) -> tuple[int, ...]:
        """Return the node IDs of a ring's members in ring order, or an empty tuple if they are unknown."""
        return self.by_id[ring_id].members if ring_id in self.by_id else ()

    def find_ring(self, node: int, seq: int) -> RingId | None:
        """Return the ID of the node's ring with the sequence number `seq`, or None if there is no such ring."""
        return self._by_member.get((node, seq))

    def has_token(self, ring_id: RingId | None) -> bool:
        """Return whether the capture contains a token or commit token of a ring."""
        return ring_id in self.by_id and self.by_id[ring_id].has_token

    def predates_capture(self, ring_id: RingId) -> bool:
        """Return whether a ring formed while nothing was captured, so that it has tokens but no commit token."""
        return self.has_token(ring_id) and not self.by_id[ring_id].committed

    def might_have_been_member(self, node: int, before_ns: int) -> bool:
        """Return whether a ring from before a Unix time includes a node, or has unknown members."""
        earlier = (ring for ring in self.by_id.values() if ring.first_ns < before_ns)
        return any(node in ring.members or not ring.members for ring in earlier)

    def is_single_node_ring(self, ring_id: RingId) -> bool:
        """Return whether a ring has only one member, provided that its representative was captured.

        The token of such a ring never appears on the wire.
        """
        return not (self.has_token(ring_id) or ring_id in self._multi_node_rings or self.is_truncated)

    def was_operational_alone(self, ring_id: RingId) -> bool:
        """Return whether a commit token or merge detect message proves that a single-node ring was operational."""
        return ring_id in self.proven_ns and self.is_single_node_ring(ring_id)


def _choose_members(ring: ObservedRing, seen: frozenset[int], candidates: set[frozenset[int]]) -> tuple[int, ...]:
    """Return the members of a ring without a commit token, if exactly one set of nodes has the right size.

    One node's capture of an idle ring shows only its two neighbors, so the `seen` nodes might not be all of them.
    """
    fitting = [nodes for nodes in {seen, *candidates} if len(nodes) == ring.size and seen <= nodes]
    return tuple(sorted(fitting[0])) if len(fitting) == 1 else ()
