"""The moments of an attack that explain its result, such as a resent message or a refused write.

Each node's admin can set a VM's `memory` to a value that is unique to that node, so the value identifies a write.
"""

from collections.abc import Collection, Iterator
from enum import Enum
from typing import NamedTuple

from totemviz.activities.puzzles.cluster import PuzzleCluster, parse_value
from totemviz.activities.puzzles.moves import NODES, VALUES, CueKind, Move, Node, Verb
from totemviz.activities.puzzles.packets import Packet
from totemviz.events import events as ev
from totemviz.formatting import join_with_and
from totemviz.protocols.corosync.effects import QuorumChanged
from totemviz.protocols.pmxcfs.effects import ChangeApplied, ChangeCommitted
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.config import ProtocolRule
from totemviz.protocols.totem.states import GatherReason
from totemviz.protocols.totem.wire import Mcast


class MomentKind(Enum):
    """A kind of moment, with the sentence that describes it and the name of the rule involved, if any."""

    MOVE = "You {detail}.", ""
    WRITE = "The admin on {nodes} set memory: {value}.", ""
    SENT = "{nodes} multicast memory: {value} as message {detail}.", ""
    APPLIED = "{nodes} applied memory: {value}.", ""
    OK = "The admin on {nodes} got an OK for memory: {value}.", ""
    OVERWRITTEN = "{nodes} applied the earlier memory: {value} last.", ""
    OK_WHILE_ISOLATED = "The admin on {nodes} got an OK for memory: {value}, although {nodes} was isolated.", ""
    NOT_REQUESTED = "{nodes} was missing memory: {value}, but passed the token on without a request.", ""
    UNANSWERED = "The write of memory: {value} was still waiting on {nodes}.", ""
    LATE = "The delayed packet still reached {nodes}.", ""
    DUPLICATE = "{nodes} ignored the duplicate, because its sequence number wasn't new.", ""
    HELD = "{nodes} held back memory: {value}, because an earlier message was missing.", ProtocolRule.TOTAL_ORDER
    HELD_UNTIL_SAFE = "{nodes} held back memory: {value}, because not every node had it yet.", "safe_delivery"
    REQUESTED = "{nodes} put the missing memory: {value} on the retransmit list.", ProtocolRule.RETRANSMIT_LIST
    RESENT = "{nodes} resent memory: {value}.", ""
    ARU_LOWERED = "{nodes} lowered aru to {detail}, because memory: {value} was missing.", ""
    WARNED = "{nodes} read the lowered aru {detail} in time, so it kept a copy that could be resent.", ""
    KEPT = (
        "{nodes} read aru {detail} for the first time, but kept its copy of the message.",
        ProtocolRule.SECOND_ARU_READING,
    )
    DISCARDED = "{nodes} read aru {detail} for the first time, and discarded its copy of the message.", ""
    TOKEN_RESENT = "The token didn't come back in time, so {nodes} resent it.", ProtocolRule.TOKEN_RESEND
    TIMED_OUT = "The token timeout expired, so {nodes} began to form a new membership.", ProtocolRule.TOKEN_TIMEOUT
    RECOVERED = "{nodes} resent memory: {value} before the new membership began.", ProtocolRule.RECOVERY
    MEMBERSHIP = "{nodes} formed a new membership.", ""
    NO_QUORUM = "{nodes} had no quorum.", ""
    FAILED = "The write on {nodes} failed.", ""
    REFUSED = "{nodes} refused to write memory: {value}, because it had no quorum.", ProtocolRule.QUORUM
    TRANSFERRED = "{nodes} received the leader's files, with memory: {value}.", ProtocolRule.STATE_TRANSFER
    WATCHDOG_IGNORED = "The watchdog expired on {nodes}, but didn't reset the node.", ""
    FENCED = "The watchdog reset {nodes}, which stopped everything on that node.", ProtocolRule.FENCING
    GUEST_STARTED = "HA started VM 100 on {nodes}.", ""
    GUEST_STARTED_TWICE = "HA started VM 100 on {nodes}, although it was still running elsewhere.", ""

    def __init__(self, template: str, rule: str) -> None:
        self.template = template
        self.rule = rule


class Damage(NamedTuple):
    """The `kind` of moment at which a missing rule does its damage, and a sentence that gives the `reason`."""

    kind: MomentKind
    reason: str


DAMAGE_BY_RULE = {
    ProtocolRule.TOTAL_ORDER: Damage(MomentKind.OVERWRITTEN, "It overwrote the later write."),
    ProtocolRule.RETRANSMIT_LIST: Damage(MomentKind.NOT_REQUESTED, "No node will resend the message."),
    ProtocolRule.SECOND_ARU_READING: Damage(MomentKind.DISCARDED, "Another node still needed that copy."),
    ProtocolRule.TOKEN_RESEND: Damage(MomentKind.TIMED_OUT, "No node resent the lost token."),
    ProtocolRule.TOKEN_TIMEOUT: Damage(MomentKind.UNANSWERED, "No node will replace the lost token."),
    ProtocolRule.RECOVERY: Damage(MomentKind.MEMBERSHIP, "They didn't exchange their old messages."),
    ProtocolRule.STATE_TRANSFER: Damage(MomentKind.MEMBERSHIP, "They don't compare their files."),
    ProtocolRule.QUORUM: Damage(MomentKind.OK_WHILE_ISOLATED, "The other side accepts writes too."),
    ProtocolRule.FENCING: Damage(MomentKind.GUEST_STARTED_TWICE, "Both instances use the same disk."),
    "safe_delivery": Damage(MomentKind.MEMBERSHIP, "No member had a copy of the write."),
}

_MERGEABLE_KINDS = (MomentKind.APPLIED, MomentKind.HELD_UNTIL_SAFE, MomentKind.NO_QUORUM, MomentKind.FENCED)
"""The kinds whose sentence can name several nodes, so that consecutive moments can be merged."""

_TOKEN_TYPES = (totem.TokenReceived, totem.TokenPassed)
_RING_TYPES = (totem.StateEntered, totem.MembershipInstalled, QuorumChanged)
_FILE_TYPES = (ChangeApplied, ChangeCommitted, ev.WriteFinished)
_HA_TYPES = (ev.WatchdogExpired, ev.NodeFenced, ev.GuestStarted)
_NOTABLE_TYPES = frozenset(_RING_TYPES + _FILE_TYPES + _HA_TYPES)


class NotableMoment(NamedTuple):
    """A notable event in an attack.

    Attributes:
        kind: The type of moment.
        event_id: The ID of the event after which the result is visible.
        nodes: The nodes on which the event occurred.
        value: The value of the related write, or 0.
        detail: A sequence number, or the description of a move.
    """

    kind: MomentKind
    event_id: int
    nodes: tuple[Node, ...]
    value: int = 0
    detail: int | str = ""

    @property
    def text(self) -> str:
        """A past-tense sentence that describes the moment."""
        return self.kind.template.format(nodes=join_with_and(self.nodes), value=self.value, detail=self.detail)


class _PacketCopy(NamedTuple):
    """The copy of a packet that is on its way to one node. `sent_event` is the ID of the event that sent it."""

    sent_event: int
    recipient: Node


class MomentRecorder:
    """Collects the `moments` of one attack. Call `observe` with each event, as soon as its scheduler step has run.

    Args:
        cluster: The cluster under attack.
        packets: The named packets, keyed by the ID of the event that sent them. The caller keeps this up to date.
        follows_aru: Whether to include the nodes' aru readings, which are irrelevant to most rules.
    """

    def __init__(self, cluster: PuzzleCluster, packets: dict[int, Packet], *, follows_aru: bool) -> None:
        self.moments: list[NotableMoment] = []
        self._cluster = cluster
        self._packets = packets
        self._follows_aru = follows_aru
        self._messages_by_value: dict[int, Mcast] = {}
        self._last_applied: dict[Node, Mcast] = {}
        self._dropped_values: set[tuple[int, Node]] = set()
        """The (value, recipient) of each write message that the learner has dropped."""
        self._verbs_by_packet: dict[_PacketCopy, Verb] = {}
        self._arrived_packets: set[_PacketCopy] = set()
        self._reported: set[tuple[MomentKind, tuple[Node, ...], int]] = set()
        """The (kind, nodes, value) of each moment that `_report_once` has yielded."""

    @property
    def _last_event_id(self) -> int:
        return self._cluster.world.event_count - 1

    def note_move(self, move: Move, sent_event: int) -> None:
        """Add a move that has just been made. `sent_event` identifies the packet that the move affected, if any."""
        self._verbs_by_packet[_PacketCopy(sent_event, move.node)] = move.verb
        if move.verb is Verb.DROP and move.cue.kind is CueKind.MESSAGE:
            self._dropped_values.add((move.cue.value, move.node))
        self._add(NotableMoment(MomentKind.MOVE, self._last_event_id, (move.node,), detail=move.describe()))

    def note_write(self, node: Node) -> None:
        """Add a write that the level has just started."""
        self._add(NotableMoment(MomentKind.WRITE, self._last_event_id, (node,), VALUES[node]))

    def note_end(self) -> None:
        """Add the writes that are still pending when the attack ends."""
        for node, write in self._cluster.writes.items():
            if write.result == "waiting":
                self._add(NotableMoment(MomentKind.UNANSWERED, self._last_event_id, (node,), write.value))

    def observe(self, event: ev.Event) -> None:
        """Add the moments that an event marks, if any."""
        if type(event.body) in _NOTABLE_TYPES or self._is_about_a_write(event):
            node = NODES[event.node]
            for moment in (*self._read_ring_event(event, node), *self._read_host_event(event, node)):
                self._add(moment)

    def _is_about_a_write(self, event: ev.Event) -> bool:
        """Return whether a packet or token event might matter. Almost all such events come from an idle ring."""
        body = event.body
        if type(body) is ev.DatagramReceived:
            return body.sent in self._packets
        if type(body) is totem.RetransmitChecked:
            return bool(body.requested or self._dropped_values)
        return event.id in self._packets or (self._follows_aru and type(body) in _TOKEN_TYPES)

    def _add(self, moment: NotableMoment) -> None:
        """Append a moment, or merge it with the previous moment if they differ only in their nodes."""
        if not self.moments:
            self.moments.append(moment)
            return
        last = self.moments[-1]
        if last.kind is MomentKind.TIMED_OUT and moment.kind is MomentKind.TIMED_OUT:
            return  # Only the first node's timeout matters.
        moment = moment._replace(event_id=max(moment.event_id, last.event_id))  # Keep the moments in event order.
        if moment.kind in _MERGEABLE_KINDS and (last.kind, last.value) == (moment.kind, moment.value):
            self.moments[-1] = moment._replace(nodes=tuple(sorted({*last.nodes, *moment.nodes})))
        else:
            self.moments.append(moment)

    def _read_ring_event(self, event: ev.Event, node: Node) -> Iterator[NotableMoment]:
        match event.body:
            case ev.DatagramSent():
                yield from self._read_transmission(self._packets[event.id])
            case ev.DatagramReceived(sent=sent):
                yield from self._read_arrival(self._packets[sent], node)
            case totem.RetransmitChecked(requested=requested):
                yield from self._read_requests(event, node, requested)
            case totem.TokenReceived() | totem.TokenPassed():
                yield from self._read_aru(event, node, event.body.aru)
            case totem.StateEntered(reason=GatherReason.TOKEN_LOST_OPERATIONAL):
                yield NotableMoment(MomentKind.TIMED_OUT, event.id, (node,))
            case totem.MembershipInstalled(ring_id=ring_id, members=members) if ring_id.rep == event.node:
                # Every member installs the membership, so only the representative's event counts.
                yield NotableMoment(MomentKind.MEMBERSHIP, event.id, tuple(NODES[nodeid] for nodeid in members))

    def _read_host_event(self, event: ev.Event, node: Node) -> Iterator[NotableMoment]:
        cluster = self._cluster
        match event.body:
            case ChangeApplied(operation="write", entry=entry) if entry and parse_value(entry.data):
                yield self._read_applied_write(event, node, parse_value(entry.data))
            case ev.WriteFinished(is_requested=True, result=int(result)):
                yield NotableMoment(self._classify_answer(node, result), event.id, (node,), VALUES[node])
            case ChangeCommitted(rows=rows) if rows:
                yield NotableMoment(MomentKind.TRANSFERRED, event.id, (node,), cluster.values.get(node, 0))
            case QuorumChanged(quorate=False):
                yield NotableMoment(MomentKind.NO_QUORUM, event.id, (node,))
            case ev.WatchdogExpired() if not cluster.world.scenario.rules.fencing:
                yield NotableMoment(MomentKind.WATCHDOG_IGNORED, event.id, (node,))
            case ev.NodeFenced():
                yield NotableMoment(MomentKind.FENCED, self._last_event_id, (node,))
            case ev.GuestStarted(twice=twice):
                kind = MomentKind.GUEST_STARTED_TWICE if twice else MomentKind.GUEST_STARTED
                yield NotableMoment(kind, event.id, (node,))

    def _read_requests(self, event: ev.Event, node: Node, requested: Collection[int]) -> Iterator[NotableMoment]:
        can_request = self._cluster.world.scenario.rules.retransmit_list
        for value, message in self._list_messages(node):
            if message.seq in requested:
                yield NotableMoment(MomentKind.REQUESTED, event.id, (node,), value)
            elif not can_request and (value, node) in self._dropped_values:
                yield from self._report_once(NotableMoment(MomentKind.NOT_REQUESTED, event.id, (node,), value))

    def _read_applied_write(self, event: ev.Event, node: Node, value: int) -> NotableMoment:
        kind = MomentKind.APPLIED
        if message := self._messages_by_value.get(value):
            previous = self._last_applied.get(node, message)
            is_out_of_order = previous.ring_id == message.ring_id and previous.seq > message.seq
            if is_out_of_order:
                kind = MomentKind.OVERWRITTEN
            self._last_applied[node] = message
        return NotableMoment(kind, event.id, (node,), value)

    def _classify_answer(self, node: Node, result: int) -> MomentKind:
        if result < 0:
            return MomentKind.REFUSED if result == -Errno.EACCES else MomentKind.FAILED
        return MomentKind.OK_WHILE_ISOLATED if node == self._cluster.isolated else MomentKind.OK

    def _read_transmission(self, packet: Packet) -> Iterator[NotableMoment]:
        cue = packet.cue
        nodes = (packet.source,)
        if packet.message is None:  # The packet is a token.
            if cue.is_resent:
                yield NotableMoment(MomentKind.TOKEN_RESENT, self._last_event_id, nodes)
        elif not cue.is_resent:
            self._messages_by_value[cue.value] = packet.message
            yield NotableMoment(MomentKind.SENT, self._last_event_id, nodes, cue.value, packet.message.seq)
        else:
            kind = MomentKind.RECOVERED if packet.is_recovery else MomentKind.RESENT
            yield NotableMoment(kind, self._last_event_id, nodes, cue.value)

    def _read_arrival(self, packet: Packet, node: Node) -> Iterator[NotableMoment]:
        copy = _PacketCopy(packet.sent_event, node)
        machine = self._cluster.get_totem(node)
        if copy in self._arrived_packets:
            yield NotableMoment(MomentKind.DUPLICATE, self._last_event_id, (node,))
            return
        self._arrived_packets.add(copy)
        if self._verbs_by_packet.get(copy) is Verb.DELAY:
            yield NotableMoment(MomentKind.LATE, self._last_event_id, (node,))
        if packet.message is None or packet.is_recovery or machine is None:
            return
        is_undelivered = machine.high_delivered < packet.message.seq
        if is_undelivered and machine.config.rules.total_order:
            kind = MomentKind.HELD if machine.config.quirks.only_agreed_delivery else MomentKind.HELD_UNTIL_SAFE
            yield from self._report_once(NotableMoment(kind, self._last_event_id, (node,), packet.cue.value))

    def _read_aru(self, event: ev.Event, node: Node, aru: int) -> Iterator[NotableMoment]:
        """Yield the moments that show how a node handled aru while any node was missing a write."""
        machines = {running: self._cluster.get_totem(running) for running in self._cluster.running}
        for value, message in self._list_messages(node):
            lacking = [other for other, machine in machines.items() if machine and machine.aru < message.seq]
            aru_shows_gap = aru < message.seq
            kind = None
            if isinstance(event.body, totem.TokenPassed):
                if node in lacking and aru_shows_gap:
                    kind = MomentKind.ARU_LOWERED
            elif lacking and node not in lacking and (own_machine := machines[node]):
                has_copy = message.seq in own_machine.regular.slots
                if not aru_shows_gap:
                    kind = MomentKind.KEPT if has_copy else MomentKind.DISCARDED
                elif has_copy:
                    kind = MomentKind.WARNED
            if kind is not None:
                yield from self._report_once(NotableMoment(kind, event.id, (node,), value, aru))

    def _list_messages(self, node: Node) -> list[tuple[int, Mcast]]:
        """Return (value, message) for each write that was sent in the node's current ring."""
        machine = self._cluster.get_totem(node)
        if machine is None:
            return []
        return [(value, sent) for value, sent in self._messages_by_value.items() if sent.ring_id == machine.ring_id]

    def _report_once(self, moment: NotableMoment) -> Iterator[NotableMoment]:
        key = (moment.kind, moment.nodes, moment.value)
        if key not in self._reported:
            self._reported.add(key)
            yield moment
