"""Facts about each ring that hold for its entire lifetime, collected from the whole capture."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

import msgspec

from totemviz.recording.observers.pending_events import PendingEvent
from totemviz.totem import wire
from totemviz.totem.config import RING_SEQ_STEP
from totemviz.totem.effects import RingId
from totemviz.trace.events import UNKNOWN


class ObservedRing(msgspec.Struct):
    """What a capture shows about one ring. `RingFacts.add_message` creates and updates instances.

    Attributes:
        first_ns: The Unix time of the first message.
        committed: The members listed in the commit token, or empty if none was seen.
        entries: Each member's commit token entry, by node ID. An entry is filled in during the first rotation.
        addresses: The addresses that sent messages or received the token.
        size: The number of members, derived from token_seq, or 0 if it is unknown.
        is_reused: Whether two rings with different members had this ID. A power failure can reset the ring number.
        has_token_on_wire: Whether a token or commit token was seen.
        last_token_ns: The Unix time at which each IP address last forwarded the token.
        commit_times_ns: The Unix time at which the commit token first appeared with each token_seq. The first ordinary
            token counts as the last hop of the commit token.
        last_token_seqs: The last token_seq that was sent to each address.
    """

    first_ns: int
    committed: tuple[int, ...] = ()
    entries: dict[int, wire.CommitEntry] = msgspec.field(default_factory=dict)
    addresses: set[str] = msgspec.field(default_factory=set)
    size: int = 0
    is_reused: bool = False
    has_token_on_wire: bool = False
    last_token_ns: dict[str, int] = msgspec.field(default_factory=dict)
    commit_times_ns: dict[int, int] = msgspec.field(default_factory=dict)
    last_token_seqs: dict[str, int] = msgspec.field(default_factory=dict)

    def record_token(self, address: str, token_seq: int) -> bool:
        """Record that the token with the hop counter `token_seq` was sent to the IP address `address`.

        Returns:
            True if the token is new, and False if it is a retransmission or out of date.
        """
        if (last := self.last_token_seqs.get(address)) is not None:
            hops = token_seq - last & 0xFFFFFFFF
            if hops == 0 or hops >= 1 << 31:
                return False
            self.size = min(self.size or hops, hops)
        self.last_token_seqs[address] = token_seq
        return True


class RingFacts:
    """The members of each ring, derived from its commit token or from its ordinary tokens.

    Create it without arguments, pass every message to `add_message`, and set `node_at` before you ask for members.

    For a ring that formed before the capture began, two visits at the same node give the number of members, because
    token_seq increases by one for each hop. The members are known once that many nodes have been seen in the ring, are
    listed in a join message that ends it, or make up the whole cluster. The token of a single-node ring never appears
    on the wire.

    Attributes:
        node_at: A function that returns the node ID of an address at a given time.
        knet_hosts: The IDs of all nodes that knet pings, or empty if they aren't all known.
        has_gaps: Whether datagrams are missing from the capture, so that an absence proves nothing.
        is_live: Whether more messages can still follow.
        last_token_passed: The latest event in which any node passed the token.
        last_token_received_ns: The latest time at which any node received the token.
        token_delay: The latest `NodeSilent` event.
        token_delay_until_ns: The time until which `token_delay` explains a GATHER.
        are_all_joins_seen: Whether `token_delay` suggests that a capture has the join messages of all nodes that can
            still reach each other.
    """

    def __init__(self) -> None:
        self.node_at: Callable[[str, int], int] = lambda address, time_ns: UNKNOWN
        self.knet_hosts: frozenset[int] = frozenset()
        self.has_gaps = self.is_live = self.are_all_joins_seen = False
        self.last_token_passed: PendingEvent | None = None
        self.last_token_received_ns = self.token_delay_until_ns = 0
        self.token_delay: PendingEvent | None = None
        self._rings: dict[RingId, ObservedRing] = {}
        self._alone_join_seq: dict[int, int] = {}
        self._old_rings: dict[RingId, int] = {}
        self._shared_rings: set[RingId] = set()
        self._ends_ns: dict[tuple[int, RingId], int] = {}
        self._failed_receivers: dict[int, set[int]] = {}
        self._first_joins_ns: dict[tuple[int, int], int] = {}
        self._last_joins_ns: dict[tuple[int, int], int] = {}
        self._join_sets: dict[int, set[frozenset[int]]] = {}

    def add_message(
        self, time_ns: int, message: wire.TotemMessage, source_ip: str, target_ip: str
    ) -> ObservedRing | None:
        """Record the next message in the capture.

        Args:
            time_ns: The Unix time of the message.
            message: The decoded message, from any node.
            source_ip: The address of its sender.
            target_ip: The address that it was sent to.

        Returns:
            The updated observations of the message's ring, or None for a join message, which belongs to no ring.
        """
        if isinstance(message, wire.Join):
            self._join_sets.setdefault(message.ring_seq, set()).add(frozenset(message.proc))
            self._first_joins_ns.setdefault((message.system_from, message.ring_seq), time_ns)
            self._last_joins_ns[message.system_from, message.ring_seq] = time_ns
            if message.proc == (message.system_from,):
                self._alone_join_seq[message.system_from] = message.ring_seq
            if message.system_from in message.failed and not message.is_leave:
                self._failed_receivers.setdefault(message.ring_seq, set()).add(message.system_from)
            return None
        ring = self._rings.get(message.ring_id)
        if ring is None:
            ring = self._rings[message.ring_id] = ObservedRing(time_ns)
        if isinstance(message, wire.CommitToken):
            ring.is_reused |= ring.committed not in ((), message.addr)
            ring.committed = message.addr
            ring.commit_times_ns.setdefault(message.token_seq, time_ns)
            ring.has_token_on_wire = True
            for node, entry in zip(message.addr, message.entries, strict=True):
                if entry != wire.EMPTY_ENTRY:
                    ring.entries[node] = entry
                    self._ends_ns.setdefault((node, entry.ring_id), time_ns)
                    if entry.ring_id.rep != node:
                        self._shared_rings.add(entry.ring_id)
                if entry.ring_id.rep == node and self._was_operational(node, entry):
                    self._old_rings.setdefault(entry.ring_id, time_ns)
            return ring
        ring.addresses.add(source_ip)
        if isinstance(message, wire.Token):
            ring.has_token_on_wire = True
            ring.addresses.add(target_ip)
            ring.commit_times_ns.setdefault(2 * len(ring.committed) + 1, time_ns)
        elif isinstance(message, wire.MergeDetect):  # Only the representative of an operational ring sends one.
            self._old_rings.setdefault(message.ring_id, time_ns)
        return ring

    def _was_operational(self, node: int, entry: wire.CommitEntry) -> bool:
        """Return whether a node's commit token entry names a ring that was operational.

        The entry can also name the ring ID that the process started with. The ring was operational if a message was
        delivered in it, or if the process previously sent joins with a lower ring sequence number.
        """
        return entry.high_delivered > 0 or entry.ring_id.seq > self._alone_join_seq.get(node, entry.ring_id.seq)

    def find_end_ns(self, nodeid: int, ring_id: RingId, default_ns: int) -> int:
        """Return the Unix time at which a commit token first shows that a node left a ring, or else `default_ns`."""
        return self._ends_ns.get((nodeid, ring_id), default_ns)

    def find_first_join_ns(self, nodeid: int, ring_seq: int, default_ns: int) -> int:
        """Return the Unix time of the first join message that a node sent in a ring, or else `default_ns`."""
        return self._first_joins_ns.get((nodeid, ring_seq), default_ns)

    def find_last_join_ns(self, nodeid: int, ring_seq: int) -> int:
        """Return the Unix time of the last join message that a node sent while it was in a ring, or 0."""
        return self._last_joins_ns.get((nodeid, ring_seq), 0)

    def find_failed_receivers(self, ring_id: RingId | None) -> set[int]:
        """Return the IDs of the nodes that left a ring after FAILED TO RECEIVE, and so listed themselves as failed."""
        return set() if ring_id is None else self._failed_receivers.get(ring_id.seq, set())

    def has_token_on_wire(self, ring_id: RingId) -> bool:
        """Return whether the capture contains a token of this ring."""
        ring = self._rings.get(ring_id)
        return ring is not None and ring.has_token_on_wire

    def find_last_token_ns(self, ring_id: RingId, nodeid: int | None = None) -> int:
        """Return the Unix time at which a node (by default, any node) last forwarded a ring's token, or 0."""
        times_ns = self._rings[ring_id].last_token_ns.items() if ring_id in self._rings else ()
        return max((ns for address, ns in times_ns if nodeid in (None, self.node_at(address, ns))), default=0)

    def has_token_after(self, time_ns: int) -> bool:
        """Return whether the capture has a token of any ring after a Unix time."""
        return any(self.find_last_token_ns(ring_id) > time_ns for ring_id in self._rings)

    def is_last_token(self, token: wire.Token) -> bool:
        """Return whether this is the last captured hop of the ring's token."""
        return token.token_seq == max(self._rings[token.ring_id].last_token_seqs.values(), default=-1)

    def find_forwarding_ns(self, commit: wire.CommitToken) -> int:
        """Return the Unix time at which the receiver of a commit token passed it on, or 0 if it didn't."""
        return self._rings[commit.ring_id].commit_times_ns.get(commit.token_seq + 1, 0)

    def predates_capture(self, ring_id: RingId) -> bool:
        """Return whether a ring formed before the capture began: it has tokens but no commit token."""
        return self.has_token_on_wire(ring_id) and not self._rings[ring_id].committed

    def continues_preexisting_ring(self, nodeid: int, seq: int) -> bool:
        """Return whether a node's corosync has been running since before the capture began, judging by a ring number.

        `seq` is the ring sequence number in a message from the node with the ID `nodeid`. The result is True if that
        number belongs to a ring that formed before the capture began, or follows from such a ring without a restart.
        """
        return any(
            ring_id.seq == seq
            or (
                ring_id.seq < seq
                and (seq - ring_id.seq) % RING_SEQ_STEP == 0
                and nodeid in (self.get_members(ring_id) or ())
            )
            for ring_id in self._rings
            if self.predates_capture(ring_id)
        )

    def might_have_been_member(self, nodeid: int, before_ns: int) -> bool:
        """Return whether a ring from before a Unix time includes a node, or has unknown members."""
        earlier = (ring_id for ring_id, ring in self._rings.items() if ring.first_ns < before_ns)
        return any(nodeid in (self.get_members(ring_id) or (nodeid,)) for ring_id in earlier)

    def iter_isolations(self) -> Iterator[tuple[RingId, int, int]]:
        """Yield each ring that a node formed alone after it dropped out of a ring that the capture shows.

        Yields:
            A tuple of (ID of the single-node ring, Unix time at which the node last received the previous ring's
            token, Unix time at which a message first mentioned the single-node ring).
        """
        for ring_id, named_ns in self._old_rings.items():
            if self.was_operational_alone(ring_id) and (
                previous := self.find_ring(ring_id.rep, ring_id.seq - RING_SEQ_STEP)
            ):
                last_ns = self.find_last_token_ns(previous, ring_id.rep) or self.find_last_token_ns(previous)
                if ring_id.rep == previous.rep and (members := self.get_members(previous)):
                    # The representative holds the token while the ring is idle.
                    last_ns = min(last_ns, self.find_last_token_ns(previous, members[-1]) or last_ns)
                yield ring_id, last_ns or named_ns, named_ns

    def get_members(self, ring_id: RingId) -> tuple[int, ...] | None:
        """Return the node IDs of a ring's members in ring order, or None if the capture doesn't show them."""
        ring = self._rings.get(ring_id)
        if ring is None or ring.is_reused or not ring.has_token_on_wire:
            return None
        if ring.committed:
            return ring.committed
        nodes = self._find_seen_nodes(ring)
        if len(self.knet_hosts) == ring.size and nodes < self.knet_hosts:
            return tuple(sorted(self.knet_hosts))
        # One node's capture of an idle ring shows only its two neighbors.
        listed = [proc for proc in self._join_sets.get(ring_id.seq, ()) if len(proc) == ring.size and nodes < proc]
        members = listed[0] if len(listed) == 1 else nodes
        return tuple(sorted(members)) if len(members) == ring.size else None

    def list_possible_members(self, ring_id: RingId, nodes: Sequence[int]) -> Sequence[int]:
        """Return a ring's members or, if they are unknown, those `nodes` that its join messages don't rule out."""
        if members := self.get_members(ring_id):
            return members
        if ring_id.seq not in self._join_sets or ring_id not in self._rings:
            return nodes
        # A leave message doesn't list its sender.
        listed = self._find_seen_nodes(self._rings[ring_id]).union([ring_id.rep], *self._join_sets[ring_id.seq])
        return [node for node in nodes if node in listed] or nodes

    def list_members_between(self, since_ns: int, until_ns: int) -> list[set[int]]:
        """Return the known members of each ring whose first message was captured between two Unix times."""
        return [
            {ring_id.rep, *self._find_seen_nodes(ring), *(node for node, left in self._ends_ns if left == ring_id)}
            for ring_id, ring in self._rings.items()
            if since_ns < ring.first_ns < until_ns
        ]

    def _find_seen_nodes(self, ring: ObservedRing) -> set[int]:
        return {self.node_at(address, ring.first_ns) for address in ring.addresses} - {UNKNOWN}

    def get_previous_rings(self, ring_id: RingId) -> dict[int, RingId]:
        """Return the ring that each member came from, by node ID, as far as the commit tokens show it."""
        ring = self._rings.get(ring_id)
        return {node: entry.ring_id for node, entry in ring.entries.items()} if ring is not None else {}

    def find_ring(self, nodeid: int, seq: int) -> RingId | None:
        """Return the ID of the ring that has the sequence number `seq` and the member `nodeid`.

        The result is None if there is no such ring, or more than one. This lookup is needed for join messages, which
        contain only the sequence number of a ring.
        """
        matches = [
            ring_id for ring_id in self._rings if ring_id.seq == seq and nodeid in (self.get_members(ring_id) or ())
        ]
        return matches[0] if len(matches) == 1 else None

    def is_single_node_ring(self, ring_id: RingId, nodeid: int) -> bool:
        """Return whether the node with the ID `nodeid` is the only member of a ring.

        This is inferred if the node is the ring's representative, a capture without gaps has no token of the ring,
        and no commit token shows that another node came from the ring.
        """
        is_shared = self.has_token_on_wire(ring_id) or ring_id in self._shared_rings
        return ring_id.rep == nodeid and not self.has_gaps and not is_shared

    def was_operational_alone(self, ring_id: RingId) -> bool:
        """Return whether a commit token or merge detect message proves that a single-node ring was operational.

        Such a ring might leave no other trace, because it can be brief and knet sends nothing until a link is up.
        """
        return ring_id in self._old_rings and self.is_single_node_ring(ring_id, ring_id.rep)
