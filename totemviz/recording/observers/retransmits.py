"""Detection of lost messages in a ring that keeps working (`Rule.RING`; `totemsrp.c: orf_token_rtr`).

A retransmit request is usually on the token for only one hop, so most captures miss it. However, a node that lacks a
message also keeps its ID in the token's `aru_addr`, and every node receives the retransmission. A loss is recorded at
the end of the token visit in which the message was sent, although it becomes evident only several laps later.
"""

import struct
from collections import OrderedDict, defaultdict
from collections.abc import Iterable, Iterator
from operator import attrgetter

import msgspec

from totemviz.events.events import WORLD
from totemviz.events.status import Part, State, Status
from totemviz.grouping import split_series
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import RingId
from totemviz.protocols.totem.seq import U32_MASK, seq_lt
from totemviz.recording.observers.coverage import Coverage
from totemviz.recording.observers.findings import JUST_AFTER_NS, Drop, Inference
from totemviz.recording.observers.message_table import MessageTable
from totemviz.recording.observers.traffic import Route, Traffic
from totemviz.recording.rules import Rule
from totemviz.units import SECOND

REPORT_INTERVAL_NS = SECOND
MAX_SINGLE_REPORTS = 100
"""The number of losses or resends that are reported individually for each node.

After that, only one is reported per `REPORT_INTERVAL_NS`, to limit the processing time.
"""

MIN_LOSSES = 3
"""The number of reported losses in a series that shows a lossy network."""

MAX_LOSS_INTERVAL_NS = 10 * SECOND
"""The longest time between two losses of a series."""

_MAX_FOLLOWED_MESSAGES = 2048
_RELEVANT_TYPES = frozenset({wire.ORF_TOKEN, wire.MCAST, wire.HOLD_CANCEL})
_TOKEN_FIELDS = struct.Struct("<13xII4xI12s")
"""The token fields seq, token_seq, aru_addr, and ring ID."""


class _Burst(msgspec.Struct, gc=False):
    """The multicasts of one token visit. `end_ns` is the Unix time of the last one."""

    source: int
    token_seq: int
    end_ns: int = 0


class _Transmission(msgspec.Struct, gc=False):
    """The latest multicast of one message.

    Attributes:
        time_ns: The Unix time of its first packet. If the multicast wasn't captured, this is the earliest possible
            time.
        token_seq: The number of the token's latest hop at that time.
        source: The ID of the sender, or 0 if it wasn't captured.
        knet_seq: The knet sequence number of its packets, or 0.
        routes: The routes on which it was captured.
        holders: The IDs of the nodes that are known to have this copy or an earlier one.
        lagging_node: The ID of the last node whose aru stayed just below the message, or 0.
        requesters: The IDs of the nodes that have requested the message since this transmission.
        is_requested: Whether a token has carried a request for the message, even if the requesting node is unknown.
        burst: All messages that the sender sent in the same token visit, or None if this message wasn't captured.
    """

    time_ns: int
    token_seq: int
    source: int = 0
    knet_seq: int = 0
    data: bytes = b""
    routes: list[Route] = []
    holders: tuple[int, ...] = ()
    lagging_node: int = 0
    requesters: tuple[int, ...] = ()
    is_requested: bool = False
    burst: _Burst | None = None


def find_lost_messages(traffic: Traffic, coverage: Coverage) -> Iterator[Inference | Drop]:
    """Yield each lost copy of a message and its status, and a status for each visit that resends messages."""
    observers: dict[RingId, _RingObserver] = {}
    data = b""
    for row, follows_skipped_tokens in _iter_informative_rows(traffic.messages):
        time_ns = traffic.messages.times_ns[row]
        if traffic.messages.data[row] != data:  # The copies of a packet are usually consecutive.
            data = traffic.messages.data[row]
            message = wire.decode(data)
        assert not isinstance(message, wire.Join)
        observer = observers.get(message.ring_id)
        if observer is None:
            observer = observers[message.ring_id] = _RingObserver(traffic, coverage, message.ring_id)
        if isinstance(message, wire.Token):
            observer.read_token(time_ns, message, follows_skipped_tokens)
        elif isinstance(message, wire.Mcast):
            observer.read_multicast(row, message)
        else:  # A node is asking the token holder to release the token.
            observer.active_ns = time_ns
    for observer in observers.values():
        observer.read_end()
        yield from observer.drops
        yield from _limit_rate(observer.reports)


def _iter_informative_rows(messages: MessageTable) -> Iterator[tuple[int, bool]]:
    """Yield (row, whether tokens were skipped before it) for tokens, multicasts, and hold cancel messages.

    Most tokens are quiet: they show only that all nodes have all messages. In a series of quiet tokens with the same
    seq and ring ID, all but the first and the last are skipped.
    """
    series_fields = None  # The (seq, ring ID) of the current series of quiet tokens.
    last_token_seq = 0
    last_quiet_row = None
    for row, packet_type in enumerate(messages.types):
        if packet_type not in _RELEVANT_TYPES:
            continue
        data = messages.data[row]
        quiet_fields = None
        is_token_without_requests = packet_type == wire.ORF_TOKEN and len(data) == wire.TOKEN_SIZE
        if is_token_without_requests:
            seq, token_seq, aru_addr, ring = _TOKEN_FIELDS.unpack_from(data)
            if not aru_addr:
                quiet_fields = (seq, ring)
            continues_series = quiet_fields is not None and quiet_fields == series_fields
            if continues_series:
                if token_seq > last_token_seq:  # Skip duplicate tokens.
                    last_token_seq = token_seq
                    last_quiet_row = row
                continue
            last_token_seq = token_seq
        if last_quiet_row is not None:
            yield last_quiet_row, True
            last_quiet_row = None
        series_fields = quiet_fields
        yield row, False


def _limit_rate(reports: list[Inference]) -> Iterator[Inference]:
    """Yield the reports in time order, omitting any that exceed `MAX_SINGLE_REPORTS`."""
    reported_ns: defaultdict[tuple[int, State], list[int]] = defaultdict(list)
    for report in sorted(reports, key=attrgetter("time_ns")):
        assert isinstance(report.body, Status)
        times_ns = reported_ns[report.node, report.body.state]
        if len(times_ns) < MAX_SINGLE_REPORTS or report.time_ns - times_ns[-1] >= REPORT_INTERVAL_NS:
            times_ns.append(report.time_ns)
            yield report


def find_lossy_periods(reports: Iterable[Inference]) -> Iterator[Inference]:
    """Yield the statuses for each period in which a node keeps missing messages or tokens, according to `reports`."""
    losses_ns: defaultdict[int, list[int]] = defaultdict(list)
    for report in reports:
        match report.body:
            case Status(state=State.MESSAGE_LOST | State.TOKEN_LOST) if report.node != WORLD:
                losses_ns[report.node].append(report.time_ns)
    for node, times_ns in losses_ns.items():
        for series_ns in split_series(sorted(times_ns), _continues_losses):
            if len(series_ns) >= MIN_LOSSES:
                yield Inference(series_ns[0], node, Status(Part.NETWORK, State.LOSSY, detail="some"), Rule.RING)
                yield Inference(series_ns[-1] + JUST_AFTER_NS, node, Status(Part.NETWORK, State.UNKNOWN), Rule.RING)


def _continues_losses(series_ns: list[int], time_ns: int) -> bool:
    return time_ns - series_ns[-1] <= MAX_LOSS_INTERVAL_NS


class _RingObserver:
    """Follows the messages of one ring.

    Attributes:
        drops: The lost copies whose bytes are known.
        reports: The statuses of the losses and the resends.
        active_ns: The Unix time of the last new hop, new message, or request to release the token.
    """

    def __init__(self, traffic: Traffic, coverage: Coverage, ring_id: RingId) -> None:
        self.drops: list[Drop] = []
        self.reports: list[Inference] = []
        self.active_ns = 0
        self._traffic = traffic
        self._coverage = coverage
        self._ring_size = traffic.rings.by_id[ring_id].size
        self._members = traffic.rings.get_members(ring_id)
        captured = set().union(*traffic.identities.capturing_nodes.values())
        self._captured_members = captured.intersection(self._members)
        self._token: wire.Token | None = None
        self._highest_seq = 0
        self._transmissions: OrderedDict[int, _Transmission] = OrderedDict()
        """The latest transmission of each recent message, by sequence number."""
        self._last_resend = (0, 0)
        """The (sender, token_seq) of the last visit that resent messages."""
        self._burst = _Burst(source=0, token_seq=0)

    def read_token(self, time_ns: int, token: wire.Token, follows_skipped_tokens: bool) -> None:
        """Read a token, unless it is a duplicate."""
        previous = self._token
        if previous is not None and not seq_lt(previous.token_seq, token.token_seq):
            return
        hop_count = 0 if previous is None else (token.token_seq - previous.token_seq) & U32_MASK
        has_previous_visit = follows_skipped_tokens or 0 < hop_count <= self._ring_size
        if not has_previous_visit:  # The capture has missed a lap, so the known transmissions are outdated.
            self._transmissions.clear()
            self._highest_seq = token.seq
        self._token = token
        self._note_unseen_messages(token.seq)
        self.active_ns = time_ns
        if token.aru_addr:
            self._note_lagging_node(token)
        for entry in token.rtr:
            _, seq = entry
            is_added_by_sender = hop_count == 1 and previous is not None and entry not in previous.rtr
            self._read_request(time_ns, token, seq, requester=token.nodeid if is_added_by_sender else 0)

    def _note_unseen_messages(self, seq: int) -> None:
        """Note that all messages up to `seq` have been sent, although the capture might lack the last ones."""
        if seq == self._highest_seq or seq_lt(seq, self._highest_seq):
            return
        assert self._token is not None
        count = (seq - self._highest_seq) & U32_MASK
        for offset in range(1, min(count, _MAX_FOLLOWED_MESSAGES) + 1):
            earliest_ns = self.active_ns + offset  # The offset keeps the messages in order.
            unseen = _Transmission(earliest_ns, self._token.token_seq)
            self._store((self._highest_seq + offset) & U32_MASK, unseen)
        self._highest_seq = seq

    def _store(self, seq: int, transmission: _Transmission) -> None:
        self._transmissions[seq] = transmission
        if len(self._transmissions) > _MAX_FOLLOWED_MESSAGES:
            _, oldest = self._transmissions.popitem(last=False)
            self._report_losses(oldest)

    def _has_token_made_lap(self, transmission: _Transmission) -> bool:
        """Return whether the token has visited every node since a transmission."""
        assert self._token is not None
        return (self._token.token_seq - transmission.token_seq) & U32_MASK >= self._ring_size

    def _note_lagging_node(self, token: wire.Token) -> None:
        """Record which node lacks the first message after the token's aru, if the message has had time to arrive."""
        transmission = self._transmissions.get((token.aru + 1) & U32_MASK)
        if transmission is not None and self._has_token_made_lap(transmission):
            transmission.lagging_node = token.aru_addr

    def _read_request(self, time_ns: int, token: wire.Token, seq: int, requester: int) -> None:
        """Read an entry of the rtr list. `requester` is the ID of the node that has just added it, or 0."""
        if seq not in self._transmissions:  # The message was sent while nothing was captured.
            self._store(seq, _Transmission(time_ns, token.token_seq))
        transmission = self._transmissions[seq]
        transmission.is_requested = True
        if requester and requester not in transmission.requesters:
            transmission.requesters += (requester,)

    def read_multicast(self, row: int, message: wire.Mcast) -> None:
        """Read one captured copy of a multicast, which begins a transmission or belongs to the latest one."""
        if self._token is None:
            return
        packets = self._traffic.messages
        route = self._traffic.routes[row]
        time_ns = packets.times_ns[row]
        knet_seq = packets.knet_seqs[row]
        if seq_lt(self._highest_seq, message.seq):
            self._note_unseen_messages((message.seq - 1) & U32_MASK)
            self._highest_seq = message.seq
            self.active_ns = time_ns
        latest = self._transmissions.get(message.seq)
        is_resend = latest is not None and self._is_resend(latest, route, knet_seq, message)
        was_captured = latest is not None and latest.source != 0
        if latest is None or is_resend or not was_captured:
            sent = _Transmission(time_ns, self._token.token_seq, route.source, knet_seq, packets.data[row])
            sent.holders = (message.system_from, route.source)
            sent.burst = self._extend_burst(sent)
            if latest is not None and is_resend:
                self._read_resend(latest, sent, message.system_from)
            self._store(message.seq, sent)
            latest = sent
        latest.routes.append(route)
        if not route.seen_only_in_transit:
            latest.holders += route.reached

    def _extend_burst(self, sent: _Transmission) -> _Burst:
        if (self._burst.source, self._burst.token_seq) != (sent.source, sent.token_seq):
            self._burst = _Burst(sent.source, sent.token_seq)
        self._burst.end_ns = sent.time_ns
        return self._burst

    def _is_resend(self, latest: _Transmission, route: Route, knet_seq: int, message: wire.Mcast) -> bool:
        """Return whether a packet begins another transmission, as opposed to being a late or parallel copy."""
        if not latest.source:  # No earlier copy was captured.
            return latest.is_requested or route.source != message.system_from
        if (route.source, knet_seq) != (latest.source, latest.knet_seq):
            return self._has_token_made_lap(latest) or latest.is_requested
        # Without knet sequence numbers, a resend looks like the original, so only a repeated route reveals it.
        return not knet_seq and route in latest.routes and self._has_token_made_lap(latest)

    def _read_resend(self, lost: _Transmission, resend: _Transmission, origin: int) -> None:
        """Report the losses that a resend proves. `origin` is the ID of the node that first sent the message."""
        if not lost.source:  # A resent message has the same bytes as the original.
            lost.source = origin
            lost.data = resend.data
        resend.holders += lost.holders
        lost.is_requested = True
        lost.requesters += tuple(self._list_unreached_nodes(lost, resend))
        self._report_losses(lost)
        if self._last_resend != (resend.source, resend.token_seq):
            self._last_resend = (resend.source, resend.token_seq)
            status = Status(Part.TOKEN, State.MESSAGE_RESENT)
            self.reports.append(Inference(resend.time_ns + JUST_AFTER_NS, resend.source, status, Rule.RING))

    def _list_unreached_nodes(self, lost: _Transmission, resend: _Transmission) -> list[int]:
        """Return the nodes whose own captures lack a message. The token's `aru_addr` identifies only the first one."""
        reached = {lost.source, *resend.holders, *self._list_unaffected(lost)}
        unreached = sorted(self._captured_members - reached)
        return [node for node in unreached if self._coverage.covers(node, lost.time_ns, resend.time_ns)]

    def _list_unaffected(self, lost: _Transmission) -> tuple[int, ...]:
        """Return the nodes that had the token before the lagging node and didn't lower the aru.

        If the capture of such a node lacks the message, the capture has probably missed it.
        """
        if lost.source not in self._members or lost.lagging_node not in self._members:
            return ()
        start = self._members.index(lost.source)
        lap = self._members[start:] + self._members[:start]
        return lap[: lap.index(lost.lagging_node)]

    def _report_losses(self, lost: _Transmission) -> None:
        """Report the nodes that have requested a message, or that lacked it when it was resent."""
        if not lost.is_requested:
            return
        status = Status(Part.TOKEN, State.MESSAGE_LOST, peers=(lost.source,) if lost.source else ())
        sent_ns = lost.burst.end_ns if lost.burst else lost.time_ns
        lacking_nodes = {*lost.requesters, lost.lagging_node} - {0, lost.source}  # 0 means that no node is lagging.
        for node in sorted(lacking_nodes):
            if lost.data:
                self.drops.append(Drop(lost.time_ns, lost.source, node, lost.knet_seq, lost.data))
            self.reports.append(Inference(sent_ns + JUST_AFTER_NS, node, status, Rule.RING))

    def read_end(self) -> None:
        """Report the messages that were requested, but never resent."""
        for transmission in self._transmissions.values():
            self._report_losses(transmission)
