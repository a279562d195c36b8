"""Detection of nodes that don't answer (`Rule.SILENCE`).

A running corosync answers each ping with a pong, and a join message with a join message. A node is silent if no capture
contains a packet from it despite repeated requests. Packets don't show whether the node is powered off, paused, or
isolated.
"""

from bisect import bisect_left
from collections.abc import Iterator
from operator import attrgetter

import msgspec

from totemviz.events.events import UNKNOWN
from totemviz.events.status import Part, State, Status
from totemviz.protocols.totem import wire
from totemviz.recording.observers.coverage import Coverage
from totemviz.recording.observers.findings import JUST_AFTER_NS, Inference
from totemviz.recording.observers.traffic import Route, Traffic
from totemviz.recording.packets import knet
from totemviz.recording.rules import Rule
from totemviz.units import MS

MIN_SILENCE_NS = 1200 * MS
"""How long requests must go unanswered before a node counts as silent.

If the network also loses other pings, the token timeout applies instead.
"""

_MAX_TRANSIT_NS = 500 * MS
"""A packet that arrives within this time after a silence began might have been sent before the silence."""


class _Requests(msgspec.Struct):
    """The unanswered requests to one node.

    Attributes:
        since_ns: The Unix time at which the silence began.
        first_ns: The Unix time of the first request.
        last_ns: The Unix time of the latest request.
        has_witness: Whether a capture kept receiving from other nodes. If not, the capturing node might be isolated.
    """

    since_ns: int
    first_ns: int
    last_ns: int = 0
    has_witness: bool = False


def find_silences(traffic: Traffic, coverage: Coverage) -> Iterator[Inference]:
    """Yield a status for the start and the end of each silence.

    If the capturing node hears none of its peers, the fault might be its own, so their state only becomes unknown.
    """
    yield from _SilenceObserver(traffic).scan([gap.until_ns for gap in coverage.gaps])
    for node, period in coverage.outages:  # The capturing node itself sent and received nothing.
        yield _report(period.since_ns + JUST_AFTER_NS, node, State.SILENT)
        yield _report(period.until_ns, node, State.OK)
        for peer in traffic.identities.nodes:
            if not coverage.covers(peer, *period):
                yield _report(period.since_ns + JUST_AFTER_NS, peer, State.UNKNOWN)


def _report(time_ns: int, node: int, state: State) -> Inference:
    return Inference(time_ns, node, Status(Part.COROSYNC, state), Rule.SILENCE)


class _SilenceObserver:
    """Tracks the unanswered requests to each node. Any packet from a node counts as a reply to all of them."""

    def __init__(self, traffic: Traffic) -> None:
        self._traffic = traffic
        self._requests: dict[int, _Requests] = {}
        self._last_arrival_ns = 0  # When a captured node last received any packet.
        # The remaining attributes are needed only if the transport has no pings.
        self._last_sent_ns: dict[int, int] = {}  # By node ID.
        self._token_moved_ns = 0
        self._last_tokens: dict[int, bytes] = {}  # By the ID of the sender.

    def scan(self, gap_ends_ns: list[int]) -> Iterator[Inference]:
        """Yield the statuses of all silences. `gap_ends_ns` lists the Unix times at which the capture resumes."""
        for time_ns, route, packet_type, data in self._traffic:
            if gap_ends_ns and time_ns >= gap_ends_ns[0]:
                del gap_ends_ns[0]
                yield from self._stop_waiting_for_all()
                self._token_moved_ns = time_ns
            if route.source in self._requests:
                yield from self._stop_waiting(route.source, time_ns)
            if route.reached:
                self._last_arrival_ns = time_ns
            if packet_type == knet.PING:
                self._note_request(route.target, time_ns, since_ns=time_ns)
            elif route.link == UNKNOWN:  # Only knet has links.
                self._read_without_pings(time_ns, route, packet_type, data)
        yield from self._stop_waiting_for_all()

    def _read_without_pings(self, time_ns: int, route: Route, packet_type: int, data: bytes) -> None:
        """Treat join messages as the requests. They begin one token timeout after the token has stopped."""
        self._last_sent_ns[route.source] = time_ns
        if packet_type == wire.ORF_TOKEN and data != self._last_tokens.get(route.source):
            self._last_tokens[route.source] = data
            self._token_moved_ns = time_ns
        elif packet_type == wire.JOIN and self._asks_for_answer(data, route.target):
            last_activity_ns = max(self._token_moved_ns, self._last_sent_ns.get(route.target, 0))
            self._note_request(route.target, time_ns, since_ns=last_activity_ns or time_ns)

    @staticmethod
    def _asks_for_answer(data: bytes, node: int) -> bool:
        join = wire.decode(data)
        return isinstance(join, wire.Join) and node in join.proc and node not in join.failed

    def _note_request(self, node: int, time_ns: int, since_ns: int) -> None:
        requests = self._requests.setdefault(node, _Requests(since_ns, time_ns))
        requests.last_ns = time_ns
        # Only the beginning counts, because the peers of an isolated node don't all return at the same moment.
        arrival_delay_ns = self._last_arrival_ns - requests.first_ns
        if _MAX_TRANSIT_NS < arrival_delay_ns < self._traffic.token_ns // 2:
            requests.has_witness = True

    def _stop_waiting(self, node: int, answered_ns: int | None) -> Iterator[Inference]:
        """Stop waiting for a node, and report a long silence. `answered_ns` is None if the node never answered."""
        requests = self._requests.pop(node)
        if requests.last_ns - requests.first_ns < MIN_SILENCE_NS or self._might_be_random_loss(node, requests):
            return
        is_only_peer = len(self._traffic.identities.nodes) == 2
        state = State.SILENT if requests.has_witness or is_only_peer else State.UNKNOWN
        yield _report(requests.since_ns + JUST_AFTER_NS, node, state)
        if answered_ns is not None:
            yield _report(answered_ns, node, State.OK)

    def _might_be_random_loss(self, node: int, requests: _Requests) -> bool:
        """Return whether a silence was shorter than the token timeout, and other nodes lost pings around that time."""
        token_ns = self._traffic.token_ns
        if requests.last_ns - requests.first_ns >= token_ns:
            return False
        losses = self._traffic.ping_losses
        first = bisect_left(losses, requests.first_ns - 2 * token_ns, key=attrgetter("time_ns"))
        end = bisect_left(losses, requests.last_ns + 2 * token_ns, key=attrgetter("time_ns"))
        return any(not loss.involves(node) for loss in losses[first:end])

    def _stop_waiting_for_all(self) -> Iterator[Inference]:
        for node in list(self._requests):
            yield from self._stop_waiting(node, answered_ns=None)
