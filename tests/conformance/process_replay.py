"""Replay of one recorded corosync process through our Totem state machine."""

import copy
from bisect import bisect_left
from collections import Counter, deque
from collections.abc import Iterator, Sequence
from functools import partial

from tests.conformance.initial_state import RecordedVisit, SocketOrder, StartupConditions, build_ring_at_visit
from tests.conformance.node_traffic import (
    MAX_RESPONSE_NS,
    MAX_TIMER_LEAD_NS,
    Arrival,
    NodeTraffic,
    ProcessLifetime,
    SentDatagram,
)
from tests.conformance.reachability import Reachability
from tests.conformance.ring_driver import RingDriver
from totemviz.protocols.totem import token as token_visit
from totemviz.protocols.totem.config import TotemConfig
from totemviz.protocols.totem.effects import TotemTimer
from totemviz.protocols.totem.seq import U32_MASK
from totemviz.protocols.totem.state_machine import TotemStateMachine
from totemviz.protocols.totem.states import MembershipState
from totemviz.protocols.totem.totempg import QueuedPacket
from totemviz.protocols.totem.wire import (
    HOLD_CANCEL,
    ORDINARY,
    CommitToken,
    HoldCancel,
    Join,
    Mcast,
    MergeDetect,
    Token,
    decode,
    peek_type,
)
from totemviz.sentinels import FOREVER_NS
from totemviz.units import MS

UNSEEN_RING_NS = 3000 * MS
"""How long a knet node is assumed to run alone before its first captured message.

The links take about two seconds to come up.
"""

# How far ahead, in datagrams and in time, both orders of two ambiguous inputs are tried.
LOOKAHEAD_DATAGRAMS = 8
LOOKAHEAD_NS = 200 * MS


class ProcessReplay(RingDriver):
    """A replay of one corosync process, from its start or from the token visit `visit`."""

    def __init__(
        self,
        traffic: NodeTraffic,
        configs: Sequence[TotemConfig],
        lifetime: ProcessLifetime,
        links: Reachability,
        start: StartupConditions,
        visit: RecordedVisit | None = None,
    ) -> None:
        super().__init__(traffic, configs, lifetime, links, lifetime.start_ns if visit is None else visit.sent_ns)
        self._lifetime = lifetime
        self._start_ns = lifetime.start_ns
        self._start = start
        self._start_visit = visit
        self._is_trial = False
        self._forced: bool | None = None

    @property
    def first_ns(self) -> int:
        """The time from which the node's datagrams are compared. It is valid after `run`."""
        return self._start_ns

    def run(self, end_ns: int, visits: Iterator[RecordedVisit] | None = None) -> RecordedVisit | None:
        """Replay the process until `end_ns`.

        Returns:
            The first of the real node's `visits` that our state machine didn't reproduce, or None. In that case, our
            output after the visit is discarded.
        """
        if self._start_visit is not None:
            self._adopt(self._start_visit)
        elif self._lifetime.unseen_packets >= 0:
            self._play_unseen_ring()
        else:
            self._start_daemon(self._start_ns)
            self._read_startup_backlog()

        self._end_ns = end_ns
        self._visits = visits or iter(())
        self._visit = next(self._visits, None)
        self._acts = deque(filter(_is_client_action, self._traffic.get_sent_between(self._start_ns, end_ns)))
        self._inbox = self._collect_arrivals()
        if (missed := self._play(end_ns)) is not None:
            self.sent = [sent for sent in self.sent if sent.time_ns <= missed.sent_ns]
            return missed
        self._catch_up(end_ns)
        return None

    def _play(self, end_ns: int) -> RecordedVisit | None:
        """Feed the client actions and arrivals until `end_ns`, and return the first missed visit, if any."""
        actions = self._acts
        arrivals = self._inbox
        looked_at = None
        handled_ns = end_ns + 1
        while actions or arrivals:
            if not arrivals:
                handled_ns = end_ns + 1
            elif looked_at is not arrivals[0]:
                looked_at = arrivals[0]
                handled_ns = self._estimate_handled_ns(arrivals[0])
            handled_ns = max(handled_ns, self._now_ns)
            if actions and actions[0].time_ns <= handled_ns:
                self._catch_up(actions[0].time_ns)
                if arrivals and self._must_receive_first(actions[0], arrivals[0]):
                    self._feed(actions[0].time_ns, arrivals.popleft())
                    continue
                action = actions.popleft()
                waits = bool(arrivals) and arrivals[0].time_ns <= action.time_ns
                self._replay_client_action(action, handled_ns if waits else -FOREVER_NS)
                self._drain_loopback(action.time_ns)
                # A hold cancel claims a token transmission, so its time must be computed only once.
                if arrivals and peek_type(arrivals[0].data) != HOLD_CANCEL:
                    looked_at = None
            elif handled_ns > end_ns:
                break
            else:
                self._catch_up(handled_ns, arrivals[0])  # A timer might have released a held token.
                if (missed := self._find_missed_visit(handled_ns)) is not None:
                    return missed
                self._feed(max(handled_ns, self._paused_until_ns), arrivals.popleft())
                self._drain_loopback(handled_ns)
        return None

    def _find_missed_visit(self, time_ns: int) -> RecordedVisit | None:
        """Return the first visit up to `time_ns` whose token our state machine didn't reproduce, or None."""
        while (visit := self._visit) is not None and visit.sent_ns + MAX_RESPONSE_NS <= time_ns:
            if self._traffic.get_compared_fields(visit.sent) not in self._passed:
                return visit
            self._visit = next(self._visits, None)
        return None

    # Starting states

    def _start_daemon(self, time_ns: int) -> None:
        self._apply_outputs(time_ns, self._ring.start(time_ns))
        self._timers.pop(TotemTimer.STARTUP, None)
        self._apply_outputs(time_ns, self._ring.expire(time_ns, TotemTimer.STARTUP))

    def _adopt(self, visit: RecordedVisit) -> None:
        self._ring = build_ring_at_visit(self._traffic, self._ring.config, visit)
        token_visit.arm_token_timers(self._ring)
        out = self._ring.out
        self._ring.out = []
        self._apply_outputs(visit.sent_ns, out)
        self._start_ns = visit.sent_ns + 1

    def _play_unseen_ring(self) -> None:
        """Simulate a knet node's initial single-node ring, up to its first captured message.

        Only the number of packets in that ring is known. The timing of its token holds follows from the merge detects,
        which are sent a fixed time after each visit.
        """
        begun_ns = self._start_ns - UNSEEN_RING_NS
        trial = copy.deepcopy(self)
        trial._run_single_node_ring(begun_ns, self._start_ns)
        probes = [sent.time_ns for sent in trial.sent if isinstance(sent.message, MergeDetect)]
        if self._lifetime.first_merge_detect_ns >= 0 and probes:
            begun_ns += self._lifetime.first_merge_detect_ns - probes[-1]
        self._run_single_node_ring(begun_ns, self._start_ns)
        self.sent = [sent for sent in self.sent if sent.time_ns >= self._start_ns]

    def _run_single_node_ring(self, begun_ns: int, until_ns: int) -> None:
        self._is_in_unseen_ring = True
        self._now_ns = begun_ns
        node = self._ring
        for _ in range(self._lifetime.unseen_packets):
            node.new_trans_queue.append(QueuedPacket(b""))
        self._start_daemon(begun_ns)
        self._catch_up(until_ns - 1)
        self._is_in_unseen_ring = False

    def _read_startup_backlog(self) -> None:
        """Read the datagrams that were queued when the main loop started.

        Each pass reads one datagram from each socket, starting with the socket that was ready first. Only the node's
        own multicasts use a separate socket. Tokens to itself go through the network socket, after everything that is
        queued there (`totemudpu.c: ucast_sendmsg, mcast_sendmsg`).
        """
        start_ns = self._start_ns
        read_ns = max(self._start.busy_until_ns, self._start_ns)
        received = self._traffic.received
        before = [arrival for arrival in received if arrival.time_ns < start_ns]
        waiting = deque(before[len(before) - self._start.waiting :])
        waiting.extend(arrival for arrival in received if start_ns <= arrival.time_ns <= self._start.busy_until_ns)
        for timer in [timer for timer, due_ns in self._timers.items() if due_ns <= read_ns + MAX_TIMER_LEAD_NS]:
            if self._start.busy_until_ns and timer == TotemTimer.JOIN:  # libqb checks its timers first.
                del self._timers[timer]
                self._apply_outputs(read_ns, self._ring.expire(read_ns, timer))
        if self._start.order is SocketOrder.OWN_FIRST:
            self._read_multicast(read_ns)
        while waiting:
            self._feed(read_ns, waiting.popleft())
            if self._start.order is not SocketOrder.NETWORK:
                self._read_multicast(read_ns)

    # Inputs from the recording

    def _collect_arrivals(self) -> deque[Arrival]:
        """Return the datagrams that reached the node's socket after it started to read."""
        first_ns = max(self._start_ns, self._start.busy_until_ns + 1)
        if self._lifetime.unseen_packets >= 0:
            first_ns -= UNSEEN_RING_NS  # The node was already listening during its unseen ring.
        received = self._traffic.received
        first = bisect_left(received, first_ns, key=_get_arrival_ns)
        last = bisect_left(received, self._end_ns + 1, key=_get_arrival_ns)
        return deque(
            arrival for arrival in received[first:last] if self._links.is_reachable(arrival.source, arrival.time_ns)
        )

    def _replay_client_action(self, outbound: SentDatagram, socket_ns: int) -> None:
        """Reproduce the client or operator action that made the real node send `outbound`.

        `socket_ns` is when the datagram that is already queued in the socket will be handled, or negative if there is
        none. The node receives its own multicast after that datagram.
        """
        message = outbound.message
        node = self._ring
        time_ns = max(outbound.time_ns, self._paused_until_ns)
        if isinstance(message, Join):
            self._apply_outputs(time_ns, self._ring.leave(time_ns))
            self._has_left = True
        elif isinstance(message, HoldCancel):
            for _ in range(node.config.seqno_unchanged_const + 2):
                if node.token_held or node.members != (node.nodeid,):
                    break
                self._read_loopback(time_ns)  # In a single-node ring, the real token rotates faster than ours.
            node.now_ns = time_ns
            token_visit.send_hold_cancel(node)
            out = node.out
            node.out = []
            self._apply_outputs(time_ns, out, heard_ns=socket_ns)
        elif isinstance(message, Mcast) and node.new_members == (node.nodeid,) and message.ring_id == node.ring_id:
            self._multicast_alone(time_ns, message)

    def _multicast_alone(self, time_ns: int, mcast: Mcast) -> None:
        """Submit a message in a single-node ring at its recorded time, because the token isn't visible."""
        node = self._ring
        while node.state is not MembershipState.OPERATIONAL and self._loop:
            self._read_loopback(time_ns)
        if self._mcasts.get(mcast.ring_id, {}).pop(mcast.seq, None) is not None:
            node.get_active_send_queue().append(QueuedPacket(mcast.payload))
        if node.token_held and not self._loop:  # The real node canceled no hold, so its token wasn't held yet.
            self._apply_outputs(time_ns, self._ring.expire(time_ns, TotemTimer.HOLD_RETRANSMIT))
        while node.get_active_send_queue() and self._loop:
            self._read_loopback(time_ns)

    def _must_receive_first(self, action: SentDatagram, arrival: Arrival) -> bool:
        """Return whether `action` cancels a hold that only begins with the unhandled `arrival`."""
        held = self._ring.token_held
        return isinstance(action.message, HoldCancel) and not held and arrival.time_ns <= action.time_ns

    def _estimate_handled_ns(self, arrival: Arrival) -> int:
        """Return when the real node handled a datagram, based on the time of its response, if any.

        The socket is a queue, so a datagram is never handled before an earlier one.
        """
        arrived_ns = max(arrival.time_ns, self._now_ns)
        message = decode(arrival.data)
        if isinstance(message, Token):
            answer_ns = self._traffic.answers_ns.get((message.ring_id, (message.token_seq + 1) & U32_MASK))
        elif isinstance(message, Join | CommitToken | MergeDetect) or self._is_foreign(message):
            answer = self._get_first_response(
                copy.deepcopy(self._ring), arrived_ns, partial(TotemStateMachine.receive, datagram=arrival.data)
            )
            answer_ns = (
                None if answer is None else self._traffic.find_sent_ns(answer, arrived_ns, arrived_ns + MAX_RESPONSE_NS)
            )
        elif isinstance(message, HoldCancel):
            return self._find_hold_cancel_time_ns(arrival.time_ns, message.ring_id)
        else:
            return arrived_ns
        if answer_ns is None or not 0 <= answer_ns - arrived_ns <= MAX_RESPONSE_NS:
            return arrived_ns
        return answer_ns

    def _is_arrival_handled_first(self, time_ns: int) -> bool:
        """Return whether a datagram was handled before a due timer, trying both orders if necessary."""
        if self._forced is not None:
            forced = self._forced
            self._forced = None
            return forced
        return self._is_trial or self._score_order(time_ns, arrival_first=True) >= self._score_order(
            time_ns, arrival_first=False
        )

    def _score_order(self, time_ns: int, *, arrival_first: bool) -> int:
        """Score how well our next datagrams match the real ones if this order is used. The best score is 0."""
        real = self._traffic.get_sent_between(time_ns, time_ns + LOOKAHEAD_NS)[:LOOKAHEAD_DATAGRAMS]
        until_ns = real[-1].time_ns if len(real) == LOOKAHEAD_DATAGRAMS else time_ns + LOOKAHEAD_NS
        trial = copy.copy(self)
        trial._is_trial = True
        trial._forced = arrival_first
        trial._visit = None
        trial.sent = []
        trial._visits = iter(())
        trial._ring = copy.deepcopy(self._ring)
        trial._mcasts = {ring_id: dict(known) for ring_id, known in self._mcasts.items()}
        for name in ("_timers", "_settled", "_loop", "_passed", "_configs", "_acts", "_inbox"):
            setattr(trial, name, copy.copy(getattr(self, name)))
        trial._play(until_ns)
        trial._catch_up(until_ns)
        theirs, ours = (Counter(datagram.compared_fields for datagram in sent) for sent in (real, trial.sent))
        return -((theirs - ours).total() + (ours - theirs).total())


def _is_client_action(outbound: SentDatagram) -> bool:
    """Return whether a client or an operator caused the node to send this datagram."""
    message = outbound.message
    ordinary = isinstance(message, Mcast) and message.encapsulated == ORDINARY
    return ordinary or isinstance(message, HoldCancel) or (isinstance(message, Join) and message.is_leave)


def _get_arrival_ns(arrival: Arrival) -> int:
    return arrival.time_ns
