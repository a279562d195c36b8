"""The stage: one life of a recorded node, played by our machine with the recording's cues (see ``shadow``)."""

from __future__ import annotations

import copy
from bisect import bisect_left
from collections import Counter, deque
from collections.abc import Iterator, Sequence
from functools import partial

from tests.conformance.actor import Actor
from tests.conformance.links import Links
from tests.conformance.record import EARLY_NS, LAG_NS, Arrival, Life, Outbound, Record
from tests.conformance.start import SocketOrder, Start, Visit, adopted
from totemviz.replay.inference.link_state import FOREVER_NS
from totemviz.totem import token as token_visit
from totemviz.totem.config import TotemConfig
from totemviz.totem.effects import TotemTimer
from totemviz.totem.ring import Ring
from totemviz.totem.seq import U32
from totemviz.totem.states import State
from totemviz.totem.totempg import Packed
from totemviz.totem.wire import (
    HOLD_CANCEL,
    ORDINARY,
    CommitToken,
    HoldCancel,
    Join,
    Mcast,
    MergeDetect,
    Token,
    decode,
)
from totemviz.units import MS

UNSEEN_NS = 3000 * MS
"""How long a node on knet is given to be alone before its first message is seen; links take some two seconds."""

AHEAD, AHEAD_NS = 8, 200 * MS
"""So far two ways are tried where a capture does not tell which one the node went: datagrams it sent, or time."""


class Stage(Actor):
    """One life of the node, played by our machine; ``visit`` is where it is taken up if not at its start."""

    def __init__(
        self,
        record: Record,
        configs: Sequence[TotemConfig],
        life: Life,
        links: Links,
        start: Start,
        visit: Visit | None = None,
    ) -> None:
        super().__init__(record, configs, life, links, life.start_ns if visit is None else visit.sent_ns)
        self._life = life
        self._start_ns = life.start_ns
        self._start = start
        self._taken_up = visit
        self._is_trial = False
        self._forced: bool | None = None

    @property
    def first_ns(self) -> int:
        """From when on what the node sent is compared, once this has run."""
        return self._start_ns

    def run(self, end_ns: int, visits: Iterator[Visit] | None = None) -> Visit | None:
        """From its start to ``end_ns``.

        Returns the first of the real node's ``visits`` in which our machine has no part, and all it sent after it is
        forgotten: it has lost the real one's way.
        """
        if self._taken_up is not None:
            self._adopt(self._taken_up)
        elif self._life.unseen_packets >= 0:
            self._play_unseen_ring()
        else:
            self._start_daemon(self._start_ns)
            self._read_what_waited()

        self._end_ns = end_ns
        self._visits = visits or iter(())
        self._visit = next(self._visits, None)
        self._acts = deque(filter(_is_act, self._record.sent_between(self._start_ns, end_ns)))
        self._inbox = self._arrivals()
        if (missed := self._play(end_ns)) is not None:
            self.sent = [sent for sent in self.sent if sent.time_ns <= missed.sent_ns]
            return missed
        self._catch_up(end_ns)
        return None

    def _play(self, end_ns: int) -> Visit | None:
        """All that its programs did and the network brought until ``end_ns``, or the visit at which it lost the way."""
        acts, arrivals = self._acts, self._inbox
        looked_at, handled_ns = None, end_ns + 1
        while acts or arrivals:
            if not arrivals:
                handled_ns = end_ns + 1
            elif looked_at is not arrivals[0]:
                looked_at, handled_ns = arrivals[0], self._handled_ns(arrivals[0])
            handled_ns = max(handled_ns, self._now_ns)
            if acts and acts[0].time_ns <= handled_ns:
                self._catch_up(acts[0].time_ns)
                if arrivals and self._must_hear_first(acts[0], arrivals[0]):
                    self._feed(acts[0].time_ns, arrivals.popleft())
                    continue
                act = acts.popleft()
                waits = bool(arrivals) and arrivals[0].time_ns <= act.time_ns
                self._act(act, handled_ns if waits else -FOREVER_NS)
                self._run_loop(act.time_ns)
                if arrivals and arrivals[0].data[3] != HOLD_CANCEL:  # one of those takes a token for its own, once
                    looked_at = None
            elif handled_ns > end_ns:
                break
            else:
                self._catch_up(handled_ns, arrivals[0])  # a timer may have let go of a held token
                if (missed := self._missed(handled_ns)) is not None:
                    return missed
                self._feed(max(handled_ns, self._paused_until_ns), arrivals.popleft())
                self._run_loop(handled_ns)
        return None

    def _missed(self, time_ns: int) -> Visit | None:
        """The first of the visits up to a moment whose token our machine has not passed on like this."""
        while (visit := self._visit) is not None and visit.sent_ns + LAG_NS <= time_ns:
            if self._record.determined(visit.sent) not in self._passed:
                return visit
            self._visit = next(self._visits, None)
        return None

    # ------------------------------------------------------------------------------------------------------- beginnings

    def _start_daemon(self, time_ns: int) -> None:
        self._do(time_ns, self._ring.start(time_ns))
        self._timers.pop(TotemTimer.STARTUP, None)
        self._do(time_ns, self._ring.expire(time_ns, TotemTimer.STARTUP))

    def _adopt(self, visit: Visit) -> None:
        self._ring = adopted(self._record, self._ring.config, visit)
        token_visit.arm_token_timers(self._ring)
        out, self._ring.out = self._ring.out, []
        self._do(visit.sent_ns, out)
        self._start_ns = visit.sent_ns + 1

    def _play_unseen_ring(self) -> None:
        """Knet: the node's ring of one, up to the first message that was seen.

        What was sent in it is unknown but for the number of packets; when its token is held follows from the merge
        detects, which are sent a fixed time after each visit.
        """
        begun_ns = self._start_ns - UNSEEN_NS
        trial = copy.deepcopy(self)
        trial._be_alone(begun_ns, self._start_ns)
        probes = [sent.time_ns for sent in trial.sent if isinstance(sent.message, MergeDetect)]
        if self._life.first_merge_detect_ns >= 0 and probes:
            begun_ns += self._life.first_merge_detect_ns - probes[-1]
        self._be_alone(begun_ns, self._start_ns)
        self.sent = [sent for sent in self.sent if sent.time_ns >= self._start_ns]

    def _be_alone(self, begun_ns: int, until_ns: int) -> None:
        self._unseen = True
        self._now_ns = begun_ns
        node = self._ring
        for _ in range(self._life.unseen_packets):
            node.new_trans_queue.append(Packed(b""))
        self._start_daemon(begun_ns)
        self._catch_up(until_ns - 1)
        self._unseen = False

    def _read_what_waited(self) -> None:
        """The main loop begins: one datagram per socket and pass, the socket first that was ready first.

        Only its own multicasts come through a socket of their own; tokens to itself go over the network's, behind all
        that waits there (``totemudpu.c: ucast_sendmsg, mcast_sendmsg``).
        """
        start_ns, read_ns = self._start_ns, max(self._start.busy_until_ns, self._start_ns)
        received = self._record.received
        before = [arrival for arrival in received if arrival.time_ns < start_ns]
        waiting = deque(before[len(before) - self._start.waiting :])
        waiting.extend(arrival for arrival in received if start_ns <= arrival.time_ns <= self._start.busy_until_ns)
        for timer in [timer for timer, due_ns in self._timers.items() if due_ns <= read_ns + EARLY_NS]:
            if self._start.busy_until_ns and timer == TotemTimer.JOIN:  # libqb looks at its clock first
                del self._timers[timer]
                self._do(read_ns, self._ring.expire(read_ns, timer))
        if self._start.order is SocketOrder.OWN_FIRST:
            self._read_multicast(read_ns)
        while waiting:
            self._feed(read_ns, waiting.popleft())
            if self._start.order is not SocketOrder.NETWORK:
                self._read_multicast(read_ns)

    # --------------------------------------------------------------------------------------------------------- the cues

    def _arrivals(self) -> deque[Arrival]:
        """The datagrams that reached the node's socket after it began to read."""
        first_ns = max(self._start_ns, self._start.busy_until_ns + 1)
        if self._life.unseen_packets >= 0:
            first_ns -= UNSEEN_NS  # it was listening all the time
        received = self._record.received
        first = bisect_left(received, first_ns, key=_arrived_ns)
        last = bisect_left(received, self._end_ns + 1, key=_arrived_ns)
        return deque(arrival for arrival in received[first:last] if self._links.open(arrival.source, arrival.time_ns))

    def _act(self, outbound: Outbound, socket_ns: int) -> None:
        """What the node's programs and its operator made it do, as far as what it sent tells.

        ``socket_ns``: when the datagram that waits in its socket already will be handled, 0 if none does. The node
        hears its own multicast after that one.
        """
        message, node = outbound.message, self._ring
        time_ns = max(outbound.time_ns, self._paused_until_ns)
        if isinstance(message, Join):
            self._do(time_ns, self._ring.leave(time_ns))
            self._gone = True
        elif isinstance(message, HoldCancel):
            for _ in range(node.config.seqno_unchanged_const + 2):
                if node.token_held or node.members != (node.nodeid,):
                    break
                self._read_own(time_ns)  # in a ring of one the token turns faster than here
            node.now_ns = time_ns
            token_visit.cancel_hold(node)
            out, node.out = node.out, []
            self._do(time_ns, out, heard_ns=socket_ns)
        elif isinstance(message, Mcast) and node.new_members == (node.nodeid,) and message.ring_id == node.ring_id:
            self._multicast_alone(time_ns, message)

    def _multicast_alone(self, time_ns: int, mcast: Mcast) -> None:
        """In a ring of one the token cannot be seen: a message is submitted when it was multicast."""
        node = self._ring
        while node.state is not State.OPERATIONAL and self._loop:
            self._read_own(time_ns)
        if self._mcasts.get(mcast.ring_id, {}).pop(mcast.seq, None) is not None:
            node.send_queue().append(Packed(mcast.payload))
        if node.token_held and not self._loop:  # nobody cancelled a hold, so in reality there was none yet
            self._do(time_ns, self._ring.expire(time_ns, TotemTimer.HOLD_RETRANSMIT))
        while node.send_queue() and self._loop:
            self._read_own(time_ns)

    def _must_hear_first(self, act: Outbound, arrival: Arrival) -> bool:
        """Whether a hold that the node cancels began with a token that has arrived and got no answer yet."""
        held = self._ring.token_held
        return isinstance(act.message, HoldCancel) and not held and arrival.time_ns <= act.time_ns

    def _handled_ns(self, arrival: Arrival) -> int:
        """When the node handled a datagram: it was captured a little before. Its answer, if there is one, tells.

        The socket is a queue, so nothing is handled before what arrived earlier.
        """
        arrived_ns = max(arrival.time_ns, self._now_ns)
        message = decode(arrival.data)
        if isinstance(message, Token):
            answer_ns = self._record.answers_ns.get((message.ring_id, (message.token_seq + 1) & U32))
        elif isinstance(message, Join | CommitToken | MergeDetect) or self._is_foreign(message):
            answer = self._answer(copy.deepcopy(self._ring), arrived_ns, partial(Ring.receive, datagram=arrival.data))
            answer_ns = None if answer is None else self._record.find(answer, arrived_ns, arrived_ns + LAG_NS)
        elif isinstance(message, HoldCancel):
            return self._resend_ns(arrival.time_ns, message.ring_id)
        else:
            return arrived_ns
        if answer_ns is None or not 0 <= answer_ns - arrived_ns <= LAG_NS:
            return arrived_ns
        return answer_ns

    def _arrival_first(self, time_ns: int) -> bool:
        """Whether a datagram was handled before a timer that is due: both ways are tried for a while, if need be."""
        if self._forced is not None:
            forced, self._forced = self._forced, None
            return forced
        return self._is_trial or self._tried(time_ns, arrival_first=True) >= self._tried(time_ns, arrival_first=False)

    def _tried(self, time_ns: int, *, arrival_first: bool) -> int:
        """How well what our machine sends next agrees with the real node, if it goes on like this; 0 is best."""
        real = self._record.sent_between(time_ns, time_ns + AHEAD_NS)[:AHEAD]
        until_ns = real[-1].time_ns if len(real) == AHEAD else time_ns + AHEAD_NS
        trial = copy.copy(self)
        trial._is_trial, trial._forced, trial._visit, trial.sent = True, arrival_first, None, []
        trial._visits = iter(())
        trial._ring = copy.deepcopy(self._ring)
        trial._mcasts = {ring_id: dict(known) for ring_id, known in self._mcasts.items()}
        for name in ("_timers", "_settled", "_loop", "_passed", "_configs", "_acts", "_inbox"):
            setattr(trial, name, copy.copy(getattr(self, name)))
        trial._play(until_ns)
        trial._catch_up(until_ns)
        theirs, ours = (Counter(one.determined for one in sent) for sent in (real, trial.sent))
        return -((theirs - ours).total() + (ours - theirs).total())


def _is_act(outbound: Outbound) -> bool:
    """Whether a program or an operator made the node send this."""
    message = outbound.message
    ordinary = isinstance(message, Mcast) and message.encapsulated == ORDINARY
    return ordinary or isinstance(message, HoldCancel) or (isinstance(message, Join) and message.is_leave)


def _arrived_ns(arrival: Arrival) -> int:
    return arrival.time_ns
