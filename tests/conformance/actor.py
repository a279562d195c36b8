"""Our ring machine as an actor: its own timers run, and it hears itself.

A process handles things a little later than they are due, and the recording shows when: if the real node sent just what
ours would send now, a few milliseconds later, then that is when it is handled.
"""

from __future__ import annotations

import copy
from abc import ABC, abstractmethod
from bisect import insort
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from tests.conformance.links import Links
from tests.conformance.record import EARLY_NS, LAG_NS, PAUSE_NS, RELOAD, Arrival, Life, Outbound, Record
from totemviz.replay.inference.link_state import FOREVER_NS
from totemviz.totem.config import SOCKET_DATAGRAMS, TotemConfig, Transport
from totemviz.totem.effects import CancelTimer, Deliver, MembershipInstalled, Output, RingId, Send, SetTimer, TotemTimer
from totemviz.totem.ring import Ring
from totemviz.totem.seq import U32
from totemviz.totem.states import State
from totemviz.totem.totempg import Packed
from totemviz.totem.wire import (
    COMMIT_TOKEN,
    HOLD_CANCEL,
    ORF_TOKEN,
    Join,
    Mcast,
    Message,
    Token,
    decode,
)
from totemviz.units import MS

LOOP_NS = 20_000
"""One turn of a ring of one node, whose token never meets the wire."""

UNLOADING_NS = 1000 * MS
"""A daemon that stops says goodbye last; before, while it unloads its services, it handles nothing."""

TIE_NS = MS
"""A datagram that arrives this little after a timer is due may be handled before it: libqb sleeps whole milliseconds,
and one more (``tlist.h: timerlist_msec_duration_to_expire``).
"""

Handle = Callable[[Ring, int], list[Output]]


class Actor(ABC):
    """Our ring machine with its timers and what it says to itself; ``began_ns``: where it is taken up."""

    def __init__(self, record: Record, configs: Sequence[TotemConfig], life: Life, links: Links, began_ns: int) -> None:
        self._record = record
        self._links = links
        self._end_ns = life.end_ns
        reloads = sum(time_ns < began_ns for time_ns in record.reloads_ns.values())
        self._configs = deque(configs[reloads:] or configs[-1:])
        self._ring = Ring(record.nodeid, self._configs.popleft(), life.stored)
        self._bounded = self._ring.config.transport is not Transport.KNET
        self._mcasts = {ring_id: dict(known) for ring_id, known in record.mcasts.items()}
        self._timers: dict[str, int] = {}
        self._settled: dict[str, int] = {}
        self._loop: list[tuple[int, bytes]] = []
        self._now_ns = life.start_ns
        self._paused_until_ns = -FOREVER_NS  # an unseen ring may begin before the capture
        self._waiting = 0
        self._gone = self._unseen = False
        self._taken: set[int] = set()
        self._passed: set[tuple[Any, ...]] = set()
        self._leave_ns = next(
            (
                sent.time_ns
                for sent in reversed(record.sent_between(life.start_ns, life.end_ns))
                if isinstance(sent.message, Join) and sent.message.is_leave
            ),
            None,
        )
        self.sent: list[Outbound] = []

    @abstractmethod
    def _arrival_first(self, time_ns: int) -> bool:
        """Whether a datagram was handled before a timer that is due at the same moment."""

    def _is_foreign(self, message: Message) -> bool:
        return isinstance(message, Mcast) and message.ring_id != self._ring.ring_id

    def _answer(self, ring: Ring, time_ns: int, handle: Handle) -> tuple[Any, ...] | None:
        """The first thing this machine sends to others when it handles an input."""
        for output in handle(ring, time_ns):
            if isinstance(output, Send) and self._on_wire(output.target, time_ns):
                return self._record.outbound(time_ns, output.datagram).determined
        return None

    def _on_wire(self, target: int, time_ns: int) -> bool:
        """Whether something sent to a node, or to all (0), is seen outside."""
        if target == 0:
            return self._unseen or self._links.any_open(time_ns)
        return target != self._record.nodeid and self._links.open(target, time_ns)

    # ----------------------------------------------------------------------------------------------------------- inputs

    def _feed(self, time_ns: int, arrival: Arrival) -> None:
        if self._gone or self._overflows(arrival):
            return
        message = decode(arrival.data)
        if isinstance(message, Token):
            self._fill_queue(message)
        self._perhaps_late(time_ns, partial(Ring.receive, datagram=arrival.data))

    def _overflows(self, arrival: Arrival) -> bool:
        """Whether the socket of a stopped process was already full when this came. knet asks for a much larger one."""
        if arrival.time_ns >= self._paused_until_ns:
            return False
        self._waiting += 1
        return self._bounded and self._waiting > SOCKET_DATAGRAMS

    def _fill_queue(self, token: Token) -> None:
        """Hand over what the real node multicast at this visit, and how long its queue was."""
        node = self._ring
        node.unseen_queue = 0
        left = self._record.tokens.get((token.ring_id, (token.token_seq + 1) & U32))
        if left is None or node.state is not State.OPERATIONAL or token.ring_id != node.ring_id:
            return
        queue = node.send_queue()
        known = self._mcasts.get(token.ring_id, {})
        for ahead in range(1, ((left.seq - token.seq) & U32) + 1):
            seq = (token.seq + ahead) & U32
            if seq in known:
                mcast = known.pop(seq).message
                assert isinstance(mcast, Mcast)
                queue.append(Packed(mcast.payload))
        waiting = (left.backlog - token.backlog + node.pbl) & U32
        node.unseen_queue = max(0, waiting - len(queue)) if waiting < 0x80000000 else 0

    # ------------------------------------------------------------------------------------------------------------- time

    def _catch_up(self, time_ns: int, arrival: Arrival | None = None) -> None:
        """Let the machine's own timers and its own token come due before ``time_ns``, when ``arrival`` is handled.

        If both a timer and the arrival explain what was said at that moment, what follows tells which came first.
        """
        while not self._gone:
            timer = min(self._timers, key=lambda name: self._timers[name], default=None)
            next_ns = min(time_ns, self._timers[timer]) if timer is not None else time_ns
            if self._loop and self._loop[0][0] < next_ns:
                self._run_loop(self._loop[0][0])
                continue
            if timer is None or self._timers[timer] > time_ns + EARLY_NS:
                return
            if self._settle(timer):
                continue
            if self._timers[timer] > time_ns:
                return
            if (
                arrival is not None
                and self._timers[timer] == time_ns > arrival.time_ns
                and arrival.time_ns <= self._settled.get(timer, 0) + TIE_NS
                and self._arrival_first(time_ns)
            ):
                return
            due_ns = max(self._timers[timer], self._paused_until_ns, self._now_ns)
            if due_ns > time_ns:
                return
            if self._perhaps_late(due_ns, partial(Ring.expire, timer=timer), timer):
                self._run_loop(due_ns)

    def _settle(self, timer: str) -> bool:
        """Move a timer that is due to where the real node shows that it handled it; whether that is another time.

        That may be a little earlier: what a node sends is captured a little after it has armed its timers.
        """
        due_ns = self._timers[timer]
        if self._unseen or due_ns < self._paused_until_ns or timer in self._settled or timer == TotemTimer.PAUSE:
            return False
        self._settled[timer] = due_ns
        answer = self._answer(copy.deepcopy(self._ring), due_ns, partial(Ring.expire, timer=timer))
        if answer is None:
            return False
        handled_ns = self._record.find(answer, due_ns - EARLY_NS, due_ns + PAUSE_NS)
        if handled_ns is None and timer == TotemTimer.HOLD_RETRANSMIT and not self._ring.is_rep:
            del self._timers[timer]  # left from a ring of one, whose token turned more slowly than here
            return True
        if handled_ns is None:  # not handled until then: something must have come first and cancelled it
            handled_ns = due_ns + LAG_NS
        handled_ns = max(handled_ns, self._now_ns)
        if handled_ns == due_ns:
            return False
        self._timers[timer] = handled_ns
        return True

    def _run_loop(self, time_ns: int) -> None:
        """Give the machine what it sent to itself."""
        while self._loop and self._loop[0][0] <= time_ns and not self._gone:
            self._read_own(self._loop[0][0])

    def _read_own(self, time_ns: int, index: int = 0) -> None:
        if self._loop:
            _, data = self._loop.pop(index)
            at_ns = max(time_ns, self._now_ns)
            self._do(at_ns, self._ring.receive(at_ns, data))

    def _read_multicast(self, time_ns: int) -> None:
        """Its own next multicast, if one waits."""
        index = next((i for i, (_, data) in enumerate(self._loop) if data[3] not in (ORF_TOKEN, COMMIT_TOKEN)), None)
        if index is not None:
            self._read_own(time_ns, index)

    def _perhaps_late(self, time_ns: int, handle: Handle, timer: str | None = None) -> bool:
        """Handle an input. If the answer came much later in reality, the process was not running.

        A datagram is handled when it runs again, a timer (False is returned) is left to come after the first datagram
        that waited: libqb looks at its sockets once more before it looks at its clock.
        """
        if not self._was_silent(time_ns):
            if timer is not None:
                del self._timers[timer]
            self._do(time_ns, handle(self._ring, time_ns))
            return True
        answer = self._answer(copy.deepcopy(self._ring), time_ns, handle)
        if answer is not None and self._record.find(answer, time_ns - LAG_NS, time_ns + PAUSE_NS) is None:
            next_ns = self._record.next_sent_ns(time_ns)
            assert next_ns is not None
            if next_ns == self._leave_ns:
                self._gone = True
                return False
            self._paused_until_ns, self._waiting = next_ns, 0
            if timer is not None:
                return False
            time_ns = next_ns
        if timer is not None:
            del self._timers[timer]
        self._do(time_ns, handle(self._ring, time_ns))
        return True

    def _was_silent(self, time_ns: int) -> bool:
        """Whether the real node said nothing for long from a moment on, or nothing but goodbye."""
        next_ns = self._record.next_sent_ns(time_ns)
        if next_ns is None or next_ns > self._end_ns or self._unseen:
            return False
        return next_ns - time_ns >= PAUSE_NS or (next_ns == self._leave_ns and next_ns - time_ns < UNLOADING_NS)

    # ---------------------------------------------------------------------------------------------------------- outputs

    def _do(self, time_ns: int, outputs: list[Output], heard_ns: int = -FOREVER_NS) -> None:
        self._now_ns = time_ns
        nodeid = self._record.nodeid
        for output in outputs:
            if isinstance(output, SetTimer):
                self._timers[output.timer] = time_ns + output.delay_ns
                self._settled.pop(output.timer, None)
            elif isinstance(output, CancelTimer):
                self._timers.pop(output.timer, None)
            elif isinstance(output, MembershipInstalled):
                self._fill_unseen_ring(output)
            elif isinstance(output, Deliver):
                if self._configs and RELOAD.search(output.payload):
                    self._ring.reconfigure(self._configs.popleft())
            elif isinstance(output, Send):
                if output.target == nodeid:
                    insort(self._loop, (time_ns + LOOP_NS, output.datagram), key=_time)
                    continue
                if output.target == 0:
                    cancel = output.datagram[3] == HOLD_CANCEL
                    loops_ns = self._resend_ns(time_ns, self._ring.ring_id) if cancel else time_ns
                    insort(self._loop, (max(loops_ns, heard_ns), output.datagram), key=_time)
                if self._on_wire(output.target, time_ns):
                    self.sent.append(outbound := self._record.outbound(time_ns, output.datagram))
                    if isinstance(outbound.message, Token):
                        self._passed.add(outbound.determined)

    def _fill_unseen_ring(self, installed: MembershipInstalled) -> None:
        """Knet: a node that reaches nobody sends into the void; how many packets it ordered is told later."""
        node = self._ring
        if self._unseen or installed.members != (node.nodeid,) or self._links.any_open(self._now_ns):
            return
        seen = len(self._mcasts.get(installed.ring_id, {}))
        for _ in range(self._record.packets(installed.ring_id) - seen):
            node.send_queue().append(Packed(b""))

    def _resend_ns(self, time_ns: int, ring_id: RingId) -> int:
        """When a hold cancel is heard: at once, or, if that made the node send its token again, when it did.

        Each time the real node sent its token is taken by one hold cancel.
        """
        node = self._ring
        if not node.is_rep or ring_id != node.ring_id:
            return time_ns
        last = (ring_id, node.last_sent.token_seq) if isinstance(node.last_sent, Token) else None
        sends = [send for send in self._record.token_sends(time_ns, time_ns + LAG_NS) if send[0] not in self._taken]
        copies = [sent_ns for sent_ns, key, _ in sends if key == last] or [
            sent_ns for sent_ns, _, again in sends if again
        ]
        if not copies:
            return time_ns
        self._taken.add(copies[0])
        return copies[0]


def _time(item: tuple[int, bytes]) -> int:
    return item[0]
