"""Starting states for a replay: the start of the daemon, or a token visit of a running one."""

from collections.abc import Callable, Iterator
from difflib import SequenceMatcher
from enum import StrEnum
from itertools import product, takewhile

import msgspec

from tests.conformance.node_traffic import MAX_RESPONSE_NS, NodeTraffic, ProcessLifetime, SentDatagram
from totemviz.protocols.totem.config import TotemConfig
from totemviz.protocols.totem.effects import RingId
from totemviz.protocols.totem.seq import U32_MASK
from totemviz.protocols.totem.sort_queue import StoredMessage
from totemviz.protocols.totem.state_machine import TotemStateMachine
from totemviz.protocols.totem.states import MembershipState
from totemviz.protocols.totem.wire import Mcast, Token, decode
from totemviz.units import MS

STARTUP_BUSY_NS = 100 * MS
"""How long a starting daemon can be busy before and after its first join, while datagrams queue up."""

STARTUP_WINDOW_NS = 1000 * MS
"""The period after the start in which the candidate startup conditions are compared."""


class SocketOrder(StrEnum):
    """The order in which the main loop reads its two sockets, which depends on epoll and isn't recorded."""

    OWN_FIRST = "own, network, own, …"
    NETWORK_FIRST = "network, own, network, …"
    NETWORK = "all from the network, then its own"


class StartupConditions(msgspec.Struct, frozen=True):
    """The details of a daemon's start that a capture doesn't show.

    Attributes:
        waiting: The number of datagrams that were queued in the socket before the first join.
        busy_until_ns: When the daemon started to read its sockets, or 0 for immediately.
        order: The order in which it read the sockets.
    """

    waiting: int = 0
    busy_until_ns: int = 0
    order: SocketOrder = SocketOrder.OWN_FIRST


def find_best_startup(
    traffic: NodeTraffic, lifetime: ProcessLifetime, play: Callable[[StartupConditions, int], list[SentDatagram]]
) -> StartupConditions:
    """Return the startup conditions that best reproduce the first second of the process.

    `play` returns the datagrams that our state machine sends under given conditions up to a given time.
    """
    before = [arrival for arrival in traffic.received if 0 < lifetime.start_ns - arrival.time_ns <= STARTUP_BUSY_NS]
    joins = _find_initial_join_times(traffic, lifetime)
    second = traffic.find_next_sent_ns(joins[-1] + 1) or lifetime.end_ns
    until_ns = min(second, lifetime.start_ns + STARTUP_BUSY_NS)
    after = [arrival.time_ns for arrival in traffic.received if joins[-1] <= arrival.time_ns <= until_ns]
    after = sorted({*after, *joins[1:]})
    end_ns = min(lifetime.end_ns, lifetime.start_ns + STARTUP_WINDOW_NS)
    real = [sent.compared_fields for sent in traffic.get_sent_between(lifetime.start_ns, end_ns)]
    best = StartupConditions()
    best_score = -(10**9)
    for busy_until_ns, waiting, order in product((*reversed(after), 0), range(len(before) + 1), SocketOrder):
        start = StartupConditions(waiting, busy_until_ns, order)
        ours = [sent.compared_fields for sent in play(start, end_ns)]
        if ours == real:
            return start
        blocks = SequenceMatcher(None, real, ours, autojunk=False).get_matching_blocks()
        score = 3 * sum(block.size for block in blocks) - len(ours)
        if score > best_score:
            best = start
            best_score = score
    return best


def _find_initial_join_times(traffic: NodeTraffic, lifetime: ProcessLifetime) -> list[int]:
    """Return the times of the daemon's first join and of the repeats that it sent before reading anything."""
    sent = traffic.get_sent_between(lifetime.start_ns, lifetime.start_ns + STARTUP_BUSY_NS)
    same = takewhile(lambda outbound: outbound.compared_fields == sent[0].compared_fields, sent)
    return [outbound.time_ns for outbound in same]


# Starting from a running process


class RecordedVisit(msgspec.Struct, frozen=True):
    """A recorded token visit.

    `received` and `sent` are the incoming and outgoing tokens. `idle` is true if the ring is holding its token.
    """

    sent_ns: int
    received: Token
    sent: Token
    idle: bool


def iter_quiet_visits(traffic: NodeTraffic, lifetime: ProcessLifetime) -> Iterator[RecordedVisit]:
    """Yield the token visits that reveal all relevant state of a running daemon.

    At such a visit, the node has received every message, so the token gives all its counters. The ring's idle time is
    also known, because the sequence number has just changed or the token is being held.
    """
    for before, visit in _iter_visits(traffic, lifetime):
        token = visit.received
        has_all_messages = (
            not token.rtr and not visit.sent.rtr and token.seq == token.aru and visit.sent.seq == visit.sent.aru
        )
        if not has_all_messages or visit.sent.aru_addr or token.ring_id not in traffic.members:
            continue
        grown = before is not None and before.ring_id == token.ring_id and before.seq != token.seq
        if visit.idle or grown or visit.sent.seq != token.seq:
            yield visit


def _iter_visits(traffic: NodeTraffic, lifetime: ProcessLifetime) -> Iterator[tuple[Token | None, RecordedVisit]]:
    """Yield (previous token, visit) for each visit. Long gaps between tokens indicate a hold."""
    before: Token | None = None
    gaps: list[int] = []
    last_ns = 0
    for arrival in traffic.received:
        if not lifetime.start_ns <= arrival.time_ns <= lifetime.end_ns:
            continue
        token = decode(arrival.data)
        if not isinstance(token, Token):
            continue
        if before is not None and (token.ring_id, token.token_seq) == (before.ring_id, before.token_seq):
            continue
        same = before is not None and before.ring_id == token.ring_id and before.seq == token.seq
        gaps = [*gaps, arrival.time_ns - last_ns] if same else []
        last_ns = arrival.time_ns
        sent_ns = traffic.first_sent_ns.get((token.ring_id, (token.token_seq + 1) & U32_MASK))
        sent = traffic.tokens.get((token.ring_id, (token.token_seq + 1) & U32_MASK))
        if sent is not None and sent_ns is not None and sent_ns >= arrival.time_ns:
            idle = len(gaps) >= 2 and min(gaps[-2:]) > 5 * MAX_RESPONSE_NS
            yield before, RecordedVisit(sent_ns, token, sent, idle)
        before = token


def build_ring_at_visit(traffic: NodeTraffic, config: TotemConfig, visit: RecordedVisit) -> TotemStateMachine:
    """Return our state machine in the state of a daemon that has just passed this visit's token."""
    token = visit.sent
    ring_id = visit.sent.ring_id
    node = TotemStateMachine(traffic.nodeid, config, ring_id.seq)
    node.listening = True
    node.now_ns = node.token_accepted_ns = node.pause_timestamp_ns = visit.sent_ns
    node.state = MembershipState.OPERATIONAL
    node.ring_id = node.old_ring_id = ring_id
    node.token_ring_id_seq = ring_id.seq
    node.members = node.new_members = node.trans_members = traffic.members[ring_id]
    node.proc = list(node.members)
    node.aru = node.high_seq_received = node.high_delivered = token.seq
    node.last_aru = node.last_released = visit.received.aru
    node.token_seq = visit.received.token_seq
    node.last_seq = visit.received.seq
    node.trc = node.pbl = (token.seq - visit.received.seq) & U32_MASK
    node.seq_unchanged = config.seqno_unchanged_const + 1 if visit.idle else 0
    node.token_held = visit.idle
    node.waiting_trans_ack = False
    node.save_token(msgspec.structs.replace(token), node.get_successor())
    node.global_seqno = _count_earlier_multicasts(traffic, visit)
    _fill_queue(traffic, node, visit)
    return node


def _fill_queue(traffic: NodeTraffic, node: TotemStateMachine, visit: RecordedVisit) -> None:
    """Restore the recorded messages that might be requested again."""
    ring_id: RingId = visit.sent.ring_id
    node.regular.reset((visit.received.aru + 1) & U32_MASK)
    for arrival in traffic.received:
        if arrival.time_ns > visit.sent_ns:
            break
        message = decode(arrival.data)
        if isinstance(message, Mcast) and message.ring_id == ring_id and node.regular.in_range(message.seq):
            node.regular.insert(message.seq, StoredMessage(message, arrival.data))
    for seq, outbound in traffic.mcasts.get(ring_id, {}).items():
        if outbound.time_ns < visit.sent_ns and node.regular.in_range(seq) and isinstance(outbound.message, Mcast):
            node.regular.insert(seq, StoredMessage(outbound.message, outbound.message.encode()))


def _count_earlier_multicasts(traffic: NodeTraffic, visit: RecordedVisit) -> int:
    """Return the node's message counter after a visit, according to the `this_seqno` of its next captured message.

    If the node was isolated in between, that number includes the packets of its single-node rings, which never reached
    the wire. The replay sends these packets too, so they are subtracted.
    """
    for outbound in traffic.sent:
        message = outbound.message
        if isinstance(message, Mcast) and message.system_from == traffic.nodeid and outbound.time_ns > visit.sent_ns:
            later_seqs = range(visit.sent.ring_id.seq + 1, message.ring_id.seq + 1)
            own_rings = {RingId(traffic.nodeid, seq) for seq in later_seqs}
            single_node_rings = own_rings - traffic.token_rings
            return message.this_seqno - sum(map(traffic.count_unseen_packets, single_node_rings))
    return 0
