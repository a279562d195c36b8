"""Invariants of forming a ring: agreement, the commit token, a common start, and clean lists."""

from collections import Counter
from collections.abc import Mapping

from tests.invariants.base import Handler, Invariant
from tests.invariants.facts import Facts
from totemviz.events.events import DatagramSent, Event
from totemviz.protocols.totem.effects import ConfigurationChange, RingId, StateEntered, TokenReceived
from totemviz.protocols.totem.wire import CommitToken, WireError, decode
from totemviz.sim.host.join_storm import MAX_COMMIT_DELAY_NS


class CommitAgreement(Invariant):
    """Invariant 27: nodes that commit to the same ring have the same candidates."""

    number = 27
    name = "agreement"
    description = "Nodes that enter COMMIT for the same ring have the same candidates at that moment."

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._candidates: dict[RingId, tuple[list[int], int]] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {StateEntered: self._on_state_entered}

    def _on_state_entered(self, event: Event, body: StateEntered) -> None:
        if body.state != "COMMIT":
            return
        candidates = sorted(set(body.proc) - set(body.failed))
        first, at = self._candidates.setdefault(body.ring_id, (candidates, event.node))
        if candidates != first:
            self.fail(event, f"commits to ring {body.ring_id} with candidates {candidates}, node {at} with {first}")


class CompleteCommitToken(Invariant):
    """Invariant 28: the commit token that a node passes on when it enters RECOVERY is complete and sorted.

    A host can delay that token briefly (`MergeLoopBreaker`), so the two events are matched by their cause at the end.
    """

    number = 28
    name = "commit token"
    description = "At RECOVERY entry every entry of the commit token is filled, and its addresses are ascending."

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._sent_by_cause: dict[int, CommitToken] = {}
        self._entries: list[tuple[Event, RingId]] = []

    def get_handlers(self) -> Mapping[type, Handler]:
        return {DatagramSent: self._on_datagram_sent, StateEntered: self._on_state_entered}

    def _on_datagram_sent(self, event: Event, body: DatagramSent) -> None:
        if body.kind == "memb_commit_token":
            try:
                token = decode(body.data)
            except WireError:
                return
            if isinstance(token, CommitToken):
                self._sent_by_cause[event.cause] = token

    def _on_state_entered(self, event: Event, body: StateEntered) -> None:
        if body.state == "RECOVERY":
            self._entries.append((event, body.ring_id))

    def finish(self, last: Event, end_ns: int) -> None:
        for event, ring_id in self._entries:
            if event.cause in self._sent_by_cause or event.time_ns + MAX_COMMIT_DELAY_NS < end_ns:
                self._check_entry(event, ring_id)

    def _check_entry(self, event: Event, ring_id: RingId) -> None:
        token = self._sent_by_cause.get(event.cause)
        if token is None or token.ring_id != ring_id:
            self.fail(event, f"enters RECOVERY of ring {ring_id} without passing on its commit token")
            return
        if token.memb_index != len(token.addr):
            self.fail(event, f"the commit token has {token.memb_index} of {len(token.addr)} entries")
        if list(token.addr) != sorted(set(token.addr)):
            self.fail(event, f"the commit token's addresses are {list(token.addr)}, not ascending")
        empty = [nodeid for nodeid, entry in zip(token.addr, token.entries, strict=True) if entry.ring_id.rep == 0]
        if empty:
            self.fail(event, f"the commit token's entries of {empty} are not filled")


class Lockstep(Invariant):
    """Invariant 29: all members finish recovery and become OPERATIONAL before any regular message is sent.

    A member finishes recovery only when it has every recovery message. Real corosync violates this invariant after a
    failed recovery, because it keeps that recovery's counters.
    """

    number = 29
    name = "lockstep install"
    description = "Every member completes recovery and installs the ring before regular messages are sent."
    known_failure = "recovery_counters_survive"

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._operational: dict[RingId, set[int]] = {}
        self._tokens: dict[int, TokenReceived] = {}
        self._recovery_counts: Counter[int] = Counter()
        """How often each node has entered RECOVERY since it was last OPERATIONAL."""

    def get_handlers(self) -> Mapping[type, Handler]:
        return {
            StateEntered: self._on_state_entered,
            TokenReceived: self._on_token_received,
            DatagramSent: self._on_datagram_sent,
        }

    def _on_token_received(self, event: Event, body: TokenReceived) -> None:
        self._tokens[event.node] = body

    def _on_state_entered(self, event: Event, body: StateEntered) -> None:
        if body.state == "RECOVERY":
            self._recovery_counts[event.node] += 1
        elif body.state == "OPERATIONAL":
            self._operational.setdefault(body.ring_id, set()).add(event.node)
            had_failed = self._recovery_counts.pop(event.node, 0) > 1
            token = self._tokens.get(event.node)
            # The token can already count the ordinary messages of a node that has installed the ring too early.
            is_first = self._operational[body.ring_id] == {event.node}
            if is_first and token is not None and token.ring_id == body.ring_id and token.my_aru != token.seq:
                reason = f"installs ring {body.ring_id} with {token.my_aru} of its {token.seq} recovery messages"
                self.fail(event, reason, known=had_failed)

    def _on_datagram_sent(self, event: Event, body: DatagramSent) -> None:
        packet = self.facts.packets.get(event.id)
        if packet is None or packet.encapsulated or packet.originator != event.node:
            return
        members = self.facts.rings.get(packet.ring_id, ())
        waiting = [nodeid for nodeid in members if nodeid not in self._operational.get(packet.ring_id, ())]
        if waiting:
            self.fail(event, f"sends a message in ring {packet.ring_id} while {waiting} are not OPERATIONAL yet")


class CleanLists(Invariant):
    """Invariant 33: in an operational ring, `proc` equals the members and `failed` is empty."""

    number = 33
    name = "failed-list hygiene"
    description = "When a ring is OPERATIONAL, proc is its members and failed is empty."

    def get_handlers(self) -> Mapping[type, Handler]:
        return {StateEntered: self._on_state_entered}

    def _on_state_entered(self, event: Event, body: StateEntered) -> None:
        if body.state != "OPERATIONAL":
            return
        configuration: ConfigurationChange | None = self.facts.get_node(event.node).configuration
        members = configuration.members if configuration is not None else ()
        if body.failed or set(body.proc) != set(members):
            self.fail(
                event, f"is OPERATIONAL with {list(members)}, but proc {list(body.proc)} and failed {list(body.failed)}"
            )
