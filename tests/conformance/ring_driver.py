"""A driver that runs our Totem state machine with its timers and loopback messages.

A real process handles each input slightly late, and the recording shows how late. If the real node sent, a few
milliseconds later, exactly what our state machine would send now, then the input is handled at that later time.
"""

import copy
from abc import ABC, abstractmethod
from bisect import insort
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from tests.conformance.node_traffic import (
    MAX_RESPONSE_NS,
    MAX_TIMER_LEAD_NS,
    PAUSE_THRESHOLD_NS,
    RELOAD_CONFIG_PATTERN,
    Arrival,
    NodeTraffic,
    ProcessLifetime,
    SentDatagram,
)
from tests.conformance.reachability import Reachability
from totemviz.protocols.totem.config import SOCKET_BUFFER_PACKETS, TotemConfig, Transport
from totemviz.protocols.totem.effects import (
    CancelTimer,
    DeliverPacket,
    MembershipInstalled,
    Output,
    RingId,
    SendPacket,
    SetTimer,
    TotemTimer,
)
from totemviz.protocols.totem.seq import U32_MASK
from totemviz.protocols.totem.state_machine import TotemStateMachine
from totemviz.protocols.totem.states import MembershipState
from totemviz.protocols.totem.totempg import QueuedPacket
from totemviz.protocols.totem.wire import (
    COMMIT_TOKEN,
    HOLD_CANCEL,
    ORF_TOKEN,
    Join,
    Mcast,
    Token,
    TotemMessage,
    decode,
    peek_type,
)
from totemviz.sentinels import FOREVER_NS
from totemviz.units import MS

LOOPBACK_NS = 20_000
"""Time of one token rotation in a single-node ring, whose token never appears on the wire."""

UNLOADING_NS = 1000 * MS
"""Longest time that a stopping daemon ignores input while it unloads services before it leaves."""

TIMER_RACE_NS = MS
"""A datagram that arrives within this time after a timer is due can be handled before the timer.

libqb sleeps for whole milliseconds, plus one (`tlist.h: timerlist_msec_duration_to_expire`).
"""

InputHandler = Callable[[TotemStateMachine, int], list[Output]]


class RingDriver(ABC):
    """A driver for our state machine that handles its timers and its messages to itself.

    `resume_ns` is the time in the recording at which the replay starts.
    """

    def __init__(
        self,
        traffic: NodeTraffic,
        configs: Sequence[TotemConfig],
        lifetime: ProcessLifetime,
        links: Reachability,
        resume_ns: int,
    ) -> None:
        self._traffic = traffic
        self._links = links
        self._end_ns = lifetime.end_ns
        reloads = sum(time_ns < resume_ns for time_ns in traffic.reloads_ns.values())
        self._configs = deque(configs[reloads:] or configs[-1:])
        self._ring = TotemStateMachine(traffic.nodeid, self._configs.popleft(), lifetime.stored)
        self._has_small_socket_buffer = self._ring.config.transport is not Transport.KNET
        self._mcasts = {ring_id: dict(known) for ring_id, known in traffic.mcasts.items()}
        self._timers: dict[str, int] = {}
        self._settled: dict[str, int] = {}
        self._loop: list[tuple[int, bytes]] = []
        self._now_ns = lifetime.start_ns
        self._paused_until_ns = -FOREVER_NS  # An unseen ring can start before the capture.
        self._waiting = 0
        self._has_left = self._is_in_unseen_ring = False
        self._matched_resends_ns: set[int] = set()
        self._passed: set[tuple[Any, ...]] = set()
        self._leave_ns = next(
            (
                sent.time_ns
                for sent in reversed(traffic.get_sent_between(lifetime.start_ns, lifetime.end_ns))
                if isinstance(sent.message, Join) and sent.message.is_leave
            ),
            None,
        )
        self.sent: list[SentDatagram] = []

    @abstractmethod
    def _is_arrival_handled_first(self, time_ns: int) -> bool:
        """Return whether a datagram was handled before a timer that is due at the same time."""

    def _is_foreign(self, message: TotemMessage) -> bool:
        return isinstance(message, Mcast) and message.ring_id != self._ring.ring_id

    def _get_first_response(
        self, ring: TotemStateMachine, time_ns: int, handle: InputHandler
    ) -> tuple[Any, ...] | None:
        """Return the compared fields of the first packet that `ring` sends in response to an input, or None."""
        for output in handle(ring, time_ns):
            if isinstance(output, SendPacket) and self._is_on_wire(output.target, time_ns):
                return self._traffic.decode_sent(time_ns, output.datagram).compared_fields
        return None

    def _is_on_wire(self, target: int, time_ns: int) -> bool:
        """Return whether a packet to `target` (0 for all nodes) would appear in the capture."""
        if target == 0:
            return self._is_in_unseen_ring or self._links.is_any_reachable(time_ns)
        return target != self._traffic.nodeid and self._links.is_reachable(target, time_ns)

    # Inputs

    def _feed(self, time_ns: int, arrival: Arrival) -> None:
        if self._has_left or self._check_socket_overflow(arrival):
            return
        message = decode(arrival.data)
        if isinstance(message, Token):
            self._fill_queue(message)
        self._handle_input(time_ns, partial(TotemStateMachine.receive, datagram=arrival.data))

    def _check_socket_overflow(self, arrival: Arrival) -> bool:
        """Count a datagram for a paused process, and return whether its socket buffer was already full.

        knet requests a much larger buffer, which never overflows here.
        """
        if arrival.time_ns >= self._paused_until_ns:
            return False
        self._waiting += 1
        return self._has_small_socket_buffer and self._waiting > SOCKET_BUFFER_PACKETS

    def _fill_queue(self, token: Token) -> None:
        """Queue the messages that the real node sent at this token visit, and match its backlog."""
        node = self._ring
        node.recorded_backlog = 0
        forwarded = self._traffic.tokens.get((token.ring_id, (token.token_seq + 1) & U32_MASK))
        if forwarded is None or node.state is not MembershipState.OPERATIONAL or token.ring_id != node.ring_id:
            return
        queue = node.get_active_send_queue()
        known = self._mcasts.get(token.ring_id, {})
        for ahead in range(1, ((forwarded.seq - token.seq) & U32_MASK) + 1):
            seq = (token.seq + ahead) & U32_MASK
            if seq in known:
                mcast = known.pop(seq).message
                assert isinstance(mcast, Mcast)
                queue.append(QueuedPacket(mcast.payload))
        waiting = (forwarded.backlog - token.backlog + node.pbl) & U32_MASK
        node.recorded_backlog = max(0, waiting - len(queue)) if waiting < 0x80000000 else 0

    # Time

    def _catch_up(self, time_ns: int, arrival: Arrival | None = None) -> None:
        """Process the timers and loopback messages that are due before `arrival` is handled at `time_ns`.

        If either a timer or the arrival could explain the next packet, the packets that follow decide which came first.
        """
        while not self._has_left:
            timer = min(self._timers, key=lambda name: self._timers[name], default=None)
            next_ns = min(time_ns, self._timers[timer]) if timer is not None else time_ns
            if self._loop and self._loop[0][0] < next_ns:
                self._drain_loopback(self._loop[0][0])
                continue
            if timer is None or self._timers[timer] > time_ns + MAX_TIMER_LEAD_NS:
                return
            if self._align_timer(timer):
                continue
            if self._timers[timer] > time_ns:
                return
            if (
                arrival is not None
                and self._timers[timer] == time_ns > arrival.time_ns
                and arrival.time_ns <= self._settled.get(timer, 0) + TIMER_RACE_NS
                and self._is_arrival_handled_first(time_ns)
            ):
                return
            due_ns = max(self._timers[timer], self._paused_until_ns, self._now_ns)
            if due_ns > time_ns:
                return
            if self._handle_input(due_ns, partial(TotemStateMachine.expire, timer=timer), timer):
                self._drain_loopback(due_ns)

    def _align_timer(self, timer: str) -> bool:
        """Move a due timer to the time at which the real node handled it, and return whether it changed.

        That time can be slightly earlier, because a packet is captured just after the node arms its timers.
        """
        due_ns = self._timers[timer]
        if (
            self._is_in_unseen_ring
            or due_ns < self._paused_until_ns
            or timer in self._settled
            or timer == TotemTimer.PAUSE
        ):
            return False
        self._settled[timer] = due_ns
        answer = self._get_first_response(
            copy.deepcopy(self._ring), due_ns, partial(TotemStateMachine.expire, timer=timer)
        )
        if answer is None:
            return False
        handled_ns = self._traffic.find_sent_ns(answer, due_ns - MAX_TIMER_LEAD_NS, due_ns + PAUSE_THRESHOLD_NS)
        if handled_ns is None and timer == TotemTimer.HOLD_RETRANSMIT and not self._ring.is_rep:
            del self._timers[timer]  # Left over from a single-node ring, whose real token was slower than ours.
            return True
        # The real node didn't handle the timer, so another input must have canceled it first.
        if handled_ns is None:
            handled_ns = due_ns + MAX_RESPONSE_NS
        handled_ns = max(handled_ns, self._now_ns)
        if handled_ns == due_ns:
            return False
        self._timers[timer] = handled_ns
        return True

    def _drain_loopback(self, time_ns: int) -> None:
        """Deliver the messages that the state machine sent to itself up to `time_ns`."""
        while self._loop and self._loop[0][0] <= time_ns and not self._has_left:
            self._read_loopback(self._loop[0][0])

    def _read_loopback(self, time_ns: int, index: int = 0) -> None:
        if self._loop:
            _, data = self._loop.pop(index)
            at_ns = max(time_ns, self._now_ns)
            self._apply_outputs(at_ns, self._ring.receive(at_ns, data))

    def _read_multicast(self, time_ns: int) -> None:
        """Deliver the node's next looped-back multicast, if there is one."""
        kinds = (peek_type(data) for _, data in self._loop)
        index = next((i for i, kind in enumerate(kinds) if kind not in (ORF_TOKEN, COMMIT_TOKEN)), None)
        if index is not None:
            self._read_loopback(time_ns, index)

    def _handle_input(self, time_ns: int, handle: InputHandler, timer: str | None = None) -> bool:
        """Handle an input, allowing for the real process being paused if its response came much later.

        A datagram is handled when the process resumes. A timer is postponed until after the first queued datagram,
        because libqb polls its sockets once more before it checks the clock.

        Returns:
            False if the input wasn't handled.
        """
        if not self._was_silent(time_ns):
            if timer is not None:
                del self._timers[timer]
            self._apply_outputs(time_ns, handle(self._ring, time_ns))
            return True
        answer = self._get_first_response(copy.deepcopy(self._ring), time_ns, handle)
        if (
            answer is not None
            and self._traffic.find_sent_ns(answer, time_ns - MAX_RESPONSE_NS, time_ns + PAUSE_THRESHOLD_NS) is None
        ):
            next_ns = self._traffic.find_next_sent_ns(time_ns)
            assert next_ns is not None
            if next_ns == self._leave_ns:
                self._has_left = True
                return False
            self._paused_until_ns = next_ns
            self._waiting = 0
            if timer is not None:
                return False
            time_ns = next_ns
        if timer is not None:
            del self._timers[timer]
        self._apply_outputs(time_ns, handle(self._ring, time_ns))
        return True

    def _was_silent(self, time_ns: int) -> bool:
        """Return whether the real node's next packet after `time_ns` came much later or was its leave message."""
        next_ns = self._traffic.find_next_sent_ns(time_ns)
        if next_ns is None or next_ns > self._end_ns or self._is_in_unseen_ring:
            return False
        return next_ns - time_ns >= PAUSE_THRESHOLD_NS or (
            next_ns == self._leave_ns and next_ns - time_ns < UNLOADING_NS
        )

    # Outputs

    def _apply_outputs(self, time_ns: int, outputs: list[Output], heard_ns: int = -FOREVER_NS) -> None:
        self._now_ns = time_ns
        nodeid = self._traffic.nodeid
        for output in outputs:
            if isinstance(output, SetTimer):
                self._timers[output.timer] = time_ns + output.delay_ns
                self._settled.pop(output.timer, None)
            elif isinstance(output, CancelTimer):
                self._timers.pop(output.timer, None)
            elif isinstance(output, MembershipInstalled):
                self._fill_unseen_ring(output)
            elif isinstance(output, DeliverPacket):
                if self._configs and RELOAD_CONFIG_PATTERN.search(output.payload):
                    self._ring.reconfigure(self._configs.popleft())
            elif isinstance(output, SendPacket):
                if output.target == nodeid:
                    insort(self._loop, (time_ns + LOOPBACK_NS, output.datagram), key=_get_time_ns)
                    continue
                if output.target == 0:
                    cancel = peek_type(output.datagram) == HOLD_CANCEL
                    loops_ns = self._find_hold_cancel_time_ns(time_ns, self._ring.ring_id) if cancel else time_ns
                    insort(self._loop, (max(loops_ns, heard_ns), output.datagram), key=_get_time_ns)
                if self._is_on_wire(output.target, time_ns):
                    self.sent.append(outbound := self._traffic.decode_sent(time_ns, output.datagram))
                    if isinstance(outbound.message, Token):
                        self._passed.add(outbound.compared_fields)

    def _fill_unseen_ring(self, installed: MembershipInstalled) -> None:
        """Queue placeholders for the packets that an isolated knet node ordered but never sent.

        A later commit token gives their number.
        """
        node = self._ring
        if self._is_in_unseen_ring or installed.members != (node.nodeid,) or self._links.is_any_reachable(self._now_ns):
            return
        for _ in range(self._traffic.count_unseen_packets(installed.ring_id)):
            node.get_active_send_queue().append(QueuedPacket(b""))

    def _find_hold_cancel_time_ns(self, time_ns: int, ring_id: RingId) -> int:
        """Return when a hold cancel is handled: immediately, or when it made the real node resend its token.

        Each recorded token transmission is matched to at most one hold cancel.
        """
        node = self._ring
        if not node.is_rep or ring_id != node.ring_id:
            return time_ns
        last = (ring_id, node.last_sent.token_seq) if isinstance(node.last_sent, Token) else None
        sends = [
            send
            for send in self._traffic.get_token_sends(time_ns, time_ns + MAX_RESPONSE_NS)
            if send[0] not in self._matched_resends_ns
        ]
        copies = [sent_ns for sent_ns, key, _ in sends if key == last] or [
            sent_ns for sent_ns, _, is_resend in sends if is_resend
        ]
        if not copies:
            return time_ns
        self._matched_resends_ns.add(copies[0])
        return copies[0]


def _get_time_ns(item: tuple[int, bytes]) -> int:
    return item[0]
