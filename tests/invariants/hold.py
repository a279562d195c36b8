"""The token hold invariant: the token is held exactly while the ring is idle, for the hold time."""

from collections.abc import Mapping

from tests.invariants.base import Handler, Invariant
from tests.invariants.facts import Facts, read_hold_cancel_ring, read_token_seq
from totemviz.events.events import DatagramReceived, DatagramSent, Event, ProcessStarted
from totemviz.protocols.totem.effects import (
    MessageSubmitted,
    RetransmitChecked,
    StateEntered,
    TokenPassed,
    TokenReleased,
)
from totemviz.units import MS

SLACK_NS = 1 * MS


class _HoldState:
    """One node's view of whether the ring is idle, recomputed from the packets that it received."""

    def __init__(self) -> None:
        self.last_seq = 0
        self.unchanged = 0
        self.believes_held = False
        self.served_retransmit = False
        self.held_since_ns = -1
        self.timed = True
        self.must_release: Event | None = None


class TokenHold(Invariant):
    """Invariant 24: the representative holds an idle ring's token until a node needs to send."""

    number = 24
    name = "hold"
    description = (
        "The representative holds the token for the hold time per rotation once seq is unchanged for more than "
        "seqno_unchanged_const of its visits, and not before; a node that has something to send ends the hold."
    )

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._idle: dict[int, _HoldState] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {
            ProcessStarted: self._on_process_started,
            DatagramReceived: self._on_datagram_received,
            RetransmitChecked: self._on_retransmit_checked,
            TokenPassed: self._on_token_passed,
            TokenReleased: self._on_token_released,
            StateEntered: self._on_state_entered,
            DatagramSent: self._on_datagram_sent,
            MessageSubmitted: self._on_message_submitted,
        }

    def _get_hold_state(self, event: Event) -> _HoldState:
        return self._idle.setdefault(event.node, _HoldState())

    def _on_process_started(self, event: Event, body: ProcessStarted) -> None:
        if body.process == "corosync":
            self._idle[event.node] = _HoldState()

    def _on_datagram_received(self, event: Event, body: DatagramReceived) -> None:
        idle = self._get_hold_state(event)
        self._check_released(event, idle)
        node = self.facts.get_node(event.node)
        data = self.facts.datagrams.get(body.sent)
        if data is None:
            return
        if body.kind == "orf_token" and node.state in ("OPERATIONAL", "RECOVERY"):
            seq = read_token_seq(data)
            if seq != idle.last_seq:
                # Any token with a new `seq` stops the hold timer. The retransmit timer then ends the hold.
                idle.timed = False
            idle.unchanged = idle.unchanged + 1 if seq == idle.last_seq else 0
            idle.last_seq = seq
            limit = self.facts.limits["seqno_unchanged_const"]
            is_rep = node.ring_id is not None and node.ring_id.rep == event.node
            idle.believes_held = idle.unchanged > limit if is_rep else idle.unchanged >= limit
        elif body.kind == "token_hold_cancel" and read_hold_cancel_ring(data) == node.ring_id:
            idle.unchanged = 0
            if node.ring_id.rep == event.node and idle.held_since_ns >= 0 and node.state != "GATHER":
                idle.must_release = event

    def _check_released(self, event: Event, idle: _HoldState) -> None:
        if idle.must_release is not None:
            self.fail(event, "keeps the token after a hold cancel")
            idle.must_release = None

    def _on_retransmit_checked(self, event: Event, body: RetransmitChecked) -> None:
        visit = self.facts.get_node(event.node).visit
        self._get_hold_state(event).served_retransmit = bool(
            body.resent or body.requested or (visit is not None and visit.rtr)
        )

    def _on_token_passed(self, event: Event, body: TokenPassed) -> None:
        idle = self._get_hold_state(event)
        node = self.facts.get_node(event.node)
        is_rep = node.ring_id is not None and node.ring_id.rep == event.node
        expected = is_rep and idle.unchanged > self.facts.limits["seqno_unchanged_const"]
        if body.held and not expected:
            self.fail(event, f"holds the token although seq was unchanged for only {idle.unchanged} visits")
        elif expected and not body.held and not idle.served_retransmit:
            self.fail(event, f"does not hold the token although seq was unchanged for {idle.unchanged} visits")
        if idle.held_since_ns >= 0:
            self._check_hold_duration(event, idle)
        idle.held_since_ns = event.time_ns if body.held else -1
        idle.timed = True

    def _on_token_released(self, event: Event, body: TokenReleased) -> None:
        idle = self._get_hold_state(event)
        idle.must_release = None
        hold_ns = self.facts.min_hold_ms * MS
        if body.reason == "hold time over" and idle.held_since_ns >= 0 and event.time_ns - idle.held_since_ns < hold_ns:
            early_ms = (event.time_ns - idle.held_since_ns) / MS
            self.fail(event, f"ends the hold time after {early_ms:g} ms")
        if idle.held_since_ns >= 0:
            self._check_hold_duration(event, idle)
        idle.held_since_ns = -1

    def _check_hold_duration(self, event: Event, idle: _HoldState) -> None:
        """Check that a hold that has ended, for whatever reason, didn't exceed the hold time."""
        hold_ns = self.facts.timeouts_ms.get("hold", 0) * MS
        held_ns = event.time_ns - idle.held_since_ns
        stopped = self.facts.resumed_ns.get(event.node, -1) >= idle.held_since_ns
        if idle.timed and hold_ns and held_ns > hold_ns + SLACK_NS and not stopped:
            self.fail(event, f"has held the token for {held_ns / MS:g} ms")

    def _on_state_entered(self, event: Event, body: StateEntered) -> None:
        idle = self._get_hold_state(event)
        idle.held_since_ns = -1
        idle.must_release = None
        if body.state == "RECOVERY":
            idle.unchanged = 0

    def _on_datagram_sent(self, event: Event, body: DatagramSent) -> None:
        if body.kind == "token_hold_cancel":
            self._get_hold_state(event).believes_held = False

    def _on_message_submitted(self, event: Event, body: MessageSubmitted) -> None:
        if self._get_hold_state(event).believes_held:
            self.fail(event, f"has message {body.number} to send while the token is held, and does not say so")
