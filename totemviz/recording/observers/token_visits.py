"""Inference of the token visits at a captured node (`Rule.RING`; `totemsrp.c: message_handler_orf_token`).

The difference between the incoming and the outgoing token shows exactly what the node did during the visit. In an idle
ring, the representative (the member with the lowest ID) holds the token for a while, unless a node cancels the hold.
"""

import msgspec

from totemviz.events.compact_token_runs import infer_token_stages
from totemviz.events.events import UNKNOWN
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.seq import U32_MASK, seq_lte
from totemviz.protocols.totem.token import get_token_event_fields
from totemviz.recording.observers.pending_events import PendingEvent, PendingEventBuffer
from totemviz.units import MS

TIMER_TOLERANCE_NS = 50 * MS
"""How far from its nominal time a timer of a busy host can expire."""


class _SentMessage(msgspec.Struct):
    """The sequence number of a multicast, and the event in which the node sent it."""

    seq: int
    event: PendingEvent


class _OpenVisit(msgspec.Struct):
    """A visit in which the node has received the token, but hasn't forwarded it.

    `start` is the `TokenReceived` event, `sent` lists the multicasts so far, and `canceled` is the request to end a
    hold.
    """

    token: wire.Token
    start: PendingEvent
    sent: list[_SentMessage] = []
    canceled: PendingEvent | None = None


class TokenVisits:
    """The visits of one ring's token at one node. The inferred events are placed next to those of the packets.

    Args:
        node: The ID of the node.
        pending: The buffer that receives the events.
        hold_ns: How long a node may hold the token of an idle ring.

    Attributes:
        passed: The event in which the node last passed or resent the token, or None.
        received_ns: The Unix time at which the node last accepted the token, or 0. If the capture missed the arrival,
            this is the time at which the node forwarded that token.
    """

    def __init__(self, node: int, pending: PendingEventBuffer, hold_ns: int) -> None:
        self.passed: PendingEvent | None = None
        self.received_ns = 0
        self._node = node
        self._pending = pending
        self._hold_ns = hold_ns
        self._visit: _OpenVisit | None = None
        # The token_seq of the latest token that the node received, and of the latest one that it sent.
        self._received_seq: int | None = None
        self._sent_seq: int | None = None

    @property
    def open_since_ns(self) -> int | None:
        """The Unix time at which the node received the token that it still has, or None if it has no token."""
        return None if self._visit is None else self._visit.start.time_ns

    def abandon(self) -> None:
        """Stop waiting for the node to forward the token."""
        self._visit = None

    def is_duplicate(self, token: wire.Token) -> bool:
        """Return whether the node has already received this token or a later one."""
        return self._received_seq is not None and seq_lte(token.token_seq, self._received_seq)

    def handle_arrival(self, token: wire.Token, event: PendingEvent) -> None:
        """Begin a visit with the `DatagramReceived` event of a token, unless the token is a duplicate."""
        if not self.is_duplicate(token):
            self._received_seq = token.token_seq
            self.received_ns = event.time_ns
            received = totem.TokenReceived(token.ring_id, *get_token_event_fields(token), UNKNOWN, UNKNOWN)
            self._visit = _OpenVisit(token, self._pending.add_after(event, received, event))
        elif not self._might_be_hung(event.time_ns):
            self._pending.add_after(event, totem.TokenIgnored(token.ring_id, token.token_seq, "duplicate"), event)

    def _might_be_hung(self, now_ns: int) -> bool:
        """Return whether the node has had the token for a while without any sign that it reads its packets."""
        since_ns = self.open_since_ns or now_ns
        has_resent = self.passed is not None and self.passed.time_ns > since_ns
        return now_ns - since_ns >= TIMER_TOLERANCE_NS and not has_resent

    def handle_multicast(self, seq: int, event: PendingEvent) -> None:
        """Note that the node sent the message with the sequence number `seq`."""
        if self._visit is not None:
            self._visit.sent.append(_SentMessage(seq, event))

    def handle_hold_cancel(self, event: PendingEvent) -> None:
        """Note that the node sent or received a request to release the token."""
        if self._visit is not None:
            self._visit.canceled = event

    def handle_departure(self, token: wire.Token, event: PendingEvent, target: int, *, can_hold: bool) -> bool:
        """Add the events for a token that the node sent to the node `target`, and return whether that ends a visit.

        `can_hold` is true for the representative of an operational ring.
        """
        is_resend = self._sent_seq is not None and seq_lte(token.token_seq, self._sent_seq)
        if is_resend:
            self._add_passing(event, totem.TokenReleased(totem.RETRANSMIT_TIMEOUT, token.token_seq), self.passed)
            return False
        self._sent_seq = token.token_seq
        visit = self._visit
        self._visit = None
        if visit is not None and token.token_seq == (visit.token.token_seq + 1) & U32_MASK:
            self._finish_visit(visit, token, event, target, can_hold=can_hold)
        elif token.token_seq == 0 and token.ring_id.rep == self._node:
            return False  # The representative creates the initial token instead of forwarding it.
        else:  # The token's arrival wasn't captured, but it has restarted the node's token timeout.
            self._received_seq = (token.token_seq - 1) & U32_MASK
            self.received_ns = event.time_ns
            passing = totem.TokenPassed(*get_token_event_fields(token), UNKNOWN, target, held=False)
            self._add_passing(event, passing, cause=None)
        return True

    def _add_passing(self, sent: PendingEvent, body: totem.Observation, cause: PendingEvent | None) -> None:
        """Add an event for passing or resending the token, and make it the cause of the `DatagramSent` event."""
        self.passed = self._pending.add_before(sent, body, cause)
        sent.set_cause(self.passed)

    def _finish_visit(
        self, visit: _OpenVisit, outgoing: wire.Token, event: PendingEvent, target: int, *, can_hold: bool
    ) -> None:
        """Add the events for stages 2 to 4 of a visit: checking the requests, multicasting, and passing the token."""
        incoming = visit.token
        is_idle = not visit.sent and outgoing.seq == incoming.seq
        is_long_visit = event.time_ns - visit.start.time_ns >= self._hold_ns // 2
        has_waited = is_long_visit or visit.canceled is not None
        held = can_hold and is_idle and has_waited
        if self._pending.is_outline:
            self.passed = visit.start if held else event
            return
        resends = [sent for sent in visit.sent if seq_lte(sent.seq, incoming.seq)]
        resent_seqs = tuple(sent.seq for sent in resends)
        check, send, passing = infer_token_stages(incoming, outgoing, self._node, target, resent_seqs, held=held)

        # As in a simulation, a stage ends after the packets that it sends.
        last_resend = resends[-1].event if resends else visit.start
        last_send = visit.sent[-1].event if visit.sent else visit.start
        checked = self._pending.add_after(last_resend, check, visit.start)
        multicast = self._pending.add_after(last_send, send, checked)
        for sent in visit.sent:
            sent.event.set_cause(visit.start if sent.seq in resent_seqs else checked)

        if not held:
            self._add_passing(event, passing, multicast)
            return
        # For a held token, the visit ends right away, and a separate event releases the token.
        self.passed = self._pending.add_after(visit.start, passing, multicast)
        reason = totem.HOLD_TIME_OVER if visit.canceled is None else "hold canceled"
        released = totem.TokenReleased(reason, outgoing.token_seq)
        event.set_cause(self._pending.add_before(event, released, visit.canceled or self.passed))

    def skip_run(self, run: PendingEvent, last_token: wire.Token, received_ns: int) -> None:
        """Advance past a `CompactTokenRun`, whose last visit began with `last_token` at the Unix time `received_ns`."""
        self._received_seq = last_token.token_seq
        self._sent_seq = last_token.token_seq + 1
        self.received_ns = received_ns
        self.passed = run


class RecoveryCounters:
    """The counters that end a node's recovery in one ring.

    They read only the outgoing token's retrans_flg, seq, and aru, so a capture has everything that they need. If there
    is nothing to recover, the node becomes operational on the fourth visit.
    """

    def __init__(self) -> None:
        self._clean_visits = 0  # The number of consecutive visits in which no node had old messages to resend.
        self._install_seq = 0  # The last message that the node needs before it can install the ring.
        self._complete_visits = 0  # The number of consecutive visits in which all nodes had that message.

    @property
    def is_complete(self) -> bool:
        """Whether the latest visit has completed the recovery."""
        return self._complete_visits == 2

    def count_visit(self, outgoing: wire.Token) -> None:
        """Count the visit in which the node sent the token `outgoing`. The thresholds come from `totemsrp.c`."""
        self._clean_visits = 0 if outgoing.retrans_flg else self._clean_visits + 1
        if self._clean_visits == 2:
            self._install_seq = outgoing.seq
        has_all_messages = self._clean_visits >= 3 and seq_lte(self._install_seq, outgoing.aru)
        self._complete_visits = self._complete_visits + 1 if has_all_messages else 0
