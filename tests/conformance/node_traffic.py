"""The recorded traffic of one node, and the corosync processes that ran on it."""

import re
from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from typing import Any

import msgspec

from totemviz.errors import UserError
from totemviz.events.events import DatagramReceived, DatagramSent
from totemviz.events.timeline import Timeline
from totemviz.protocols.totem.config import RING_SEQ_STEP, Transport
from totemviz.protocols.totem.effects import MembershipInstalled, RingId
from totemviz.protocols.totem.wire import ORDINARY, CommitToken, Join, Mcast, MergeDetect, Token, TotemMessage, decode
from totemviz.units import MS

EXCLUDED_FIELDS = ("target", "backlog")
"""The fields that aren't compared on UDP and UDPU. On knet, the target is set and is compared."""

MAX_RESPONSE_NS = 20 * MS
"""Time within which a running daemon responds to a captured packet."""

MAX_TIMER_LEAD_NS = 10 * MS
"""How much earlier than ours a real timer can fire, because the packet that armed it was sent late."""

PAUSE_THRESHOLD_NS = 250 * MS
"""A node whose response or timer is later than this was paused."""

RELOAD_CONFIG_PATTERN = re.compile(rb"\x03\0\x01\0.{4}\x20\0\0\0", re.DOTALL)
"""The header of a `ReloadConfig` message: its ID, padding, and size."""

SILENT_START_NS = 1000 * MS
"""Minimum time that a knet daemon is silent after it starts, because its links need three pongs."""


type TokenKey = tuple[RingId, int]
"""The identity of a token: its ring and its token_seq."""


class CannotShadowError(UserError):
    """The recording doesn't show enough of a node to replay it."""


class SentDatagram(msgspec.Struct, gc=False):
    """A datagram that the real node or our state machine sent, with the fields to compare."""

    time_ns: int
    kind: str
    message: TotemMessage
    compared_fields: tuple[Any, ...]


class Arrival(msgspec.Struct, frozen=True, gc=False):
    """A datagram that reached the node's socket."""

    time_ns: int
    source: int
    data: bytes


class ProcessLifetime(msgspec.Struct, frozen=True):
    """One corosync process of the node.

    knet sends nothing until a link is up, so the process's initial single-node ring isn't captured.

    Attributes:
        start_ns: The time of its first datagram.
        end_ns: The time of its last datagram.
        stored: The ring sequence number in its ring ID file.
        unseen_packets: The number of packets ordered in the unseen ring, or -1 if its first join was captured.
        first_merge_detect_ns: The time of its first datagram if that is a merge detect, or -1.
        predates_capture: Whether it was running when the capture began.
    """

    start_ns: int
    end_ns: int
    stored: int
    unseen_packets: int = -1
    first_merge_detect_ns: int = -1
    predates_capture: bool = False


class NodeTraffic:
    """The datagrams that one recorded node sent and received, with indexes for the replay."""

    def __init__(self, timeline: Timeline, nodeid: int, transport: Transport) -> None:
        self.nodeid = nodeid
        self._visit_began_ns: int | None = None
        self._knet = transport is Transport.KNET
        self.excluded = ("backlog",) if transport is Transport.KNET else EXCLUDED_FIELDS
        self.received: list[Arrival] = []
        self.sent: list[SentDatagram] = []
        self.tokens: dict[TokenKey, Token] = {}
        self.answers_ns: dict[TokenKey, int] = {}
        self.first_sent_ns: dict[TokenKey, int] = {}
        self._token_sends: list[tuple[int, TokenKey, bool]] = []
        self.mcasts: dict[RingId, dict[int, SentDatagram]] = {}
        self.members: dict[RingId, tuple[int, ...]] = {}
        self.reloads_ns: dict[tuple[RingId, int], int] = {}
        for event in timeline:
            body = event.body
            if event.node != nodeid:
                continue
            if isinstance(body, MembershipInstalled):
                self.members[body.ring_id] = body.members
            elif isinstance(body, DatagramSent) and not event.inferred:
                self._add_sent(event.time_ns, body)
            elif isinstance(body, DatagramReceived) and body.source != nodeid:
                cause = timeline[event.cause].body
                if isinstance(cause, DatagramSent):
                    self.received.append(Arrival(event.time_ns, body.source, cause.data))
                    self._note_reload(event.time_ns, cause.data)

    def _note_reload(self, time_ns: int, data: bytes) -> None:
        """Record the time of a message that makes the daemons reload corosync.conf."""
        if RELOAD_CONFIG_PATTERN.search(data):
            message = decode(data)
            if isinstance(message, Mcast) and message.encapsulated == ORDINARY:
                self.reloads_ns.setdefault((message.ring_id, message.seq), time_ns)

    def _add_sent(self, time_ns: int, body: DatagramSent) -> None:
        self._note_reload(time_ns, body.data)
        outbound = self.decode_sent(time_ns, body.data)
        message = outbound.message
        self.sent.append(outbound)
        if isinstance(message, Token):
            key = (message.ring_id, message.token_seq)
            self._token_sends.append((time_ns, key, key in self.tokens))
            if key not in self.tokens:
                self.tokens[key] = message
                self.first_sent_ns[key] = time_ns
                visit = self._visit_began_ns
                self.answers_ns[key] = time_ns if visit is None else visit
            self._visit_began_ns = None
        elif isinstance(message, Mcast):
            if self._visit_began_ns is None or time_ns - self._visit_began_ns > MAX_RESPONSE_NS:
                self._visit_began_ns = time_ns
            if message.system_from == self.nodeid and message.encapsulated == ORDINARY:
                self.mcasts.setdefault(message.ring_id, {}).setdefault(message.seq, outbound)

    def decode_sent(self, time_ns: int, data: bytes) -> SentDatagram:
        """Decode a datagram and extract the fields to compare."""
        message = decode(data)
        return SentDatagram(time_ns, str(message.__struct_config__.tag), message, self.get_compared_fields(message))

    def get_compared_fields(self, message: TotemMessage) -> tuple[Any, ...]:
        """Return the type of a message and the values of the fields that are compared."""
        fields = (getattr(message, field) for field in message.__struct_fields__ if field not in self.excluded)
        return type(message), *fields

    def get_sent_between(self, start_ns: int, end_ns: int) -> list[SentDatagram]:
        """Return the datagrams that the real node sent in a time range, including both ends."""
        first = bisect_left(self.sent, start_ns, key=_get_time_ns)
        return self.sent[first : bisect_right(self.sent, end_ns, lo=first, key=_get_time_ns)]

    def get_token_sends(self, start_ns: int, end_ns: int) -> list[tuple[int, TokenKey, bool]]:
        """Return (time, token key, is retransmission) for the tokens sent in an inclusive time range."""
        first = bisect_left(self._token_sends, start_ns, key=_get_send_time_ns)
        return self._token_sends[first : bisect_right(self._token_sends, end_ns, lo=first, key=_get_send_time_ns)]

    def find_sent_ns(self, compared_fields: tuple[Any, ...], start_ns: int, end_ns: int) -> int | None:
        """Return when the real node first sent this content in an inclusive time range, or None."""
        for index in range(bisect_left(self.sent, start_ns, key=_get_time_ns), len(self.sent)):
            outbound = self.sent[index]
            if outbound.time_ns > end_ns:
                break
            if outbound.compared_fields == compared_fields:
                return outbound.time_ns
        return None

    def iter_lifetimes(self) -> Iterator[ProcessLifetime]:
        """Yield the node's corosync processes in order."""
        starts = self._find_udp_starts()
        if not starts and self._knet:
            starts = self._find_knet_starts()
        first_ns = self.sent[0].time_ns if self.sent else 0
        if self.sent and (not starts or starts[0].start_ns > first_ns):
            starts.insert(0, ProcessLifetime(first_ns, 0, 0, predates_capture=True))
        for index, lifetime in enumerate(starts):
            until = starts[index + 1].start_ns if index + 1 < len(starts) else None
            end_ns = max(sent.time_ns for sent in self.sent if until is None or sent.time_ns < until)
            yield msgspec.structs.replace(lifetime, end_ns=end_ns)

    def _find_udp_starts(self) -> list[ProcessLifetime]:
        """Find the process starts on UDP and UDPU.

        A new daemon first sends a join that lists only itself, with a ring sequence number one above the stored one.
        """
        starts: list[ProcessLifetime] = []
        for outbound, ring_seq, _ in self._iter_sent_with_context():
            message = outbound.message
            if isinstance(message, Join) and message.proc == (self.nodeid,) and not message.failed:
                above = message.ring_seq - ring_seq
                if ring_seq < 0 or (above > 0 and above % RING_SEQ_STEP == 1):
                    starts.append(ProcessLifetime(outbound.time_ns, 0, message.ring_seq - 1))
        return starts

    def _find_knet_starts(self) -> list[ProcessLifetime]:
        """Find the process starts on knet, where the first messages are lost while the links come up.

        The first single-node ring is 5 above the stored sequence number, and each later ring adds 4.
        """
        starts: list[ProcessLifetime] = []
        for outbound, ring_seq, silence_ns in self._iter_sent_with_context():
            message = outbound.message
            if not isinstance(message, Join | MergeDetect) or (isinstance(message, Join) and message.is_leave):
                continue
            alone = RingId(self.nodeid, get_ring_seq(message))
            above = alone.seq - ring_seq
            restarted = ring_seq >= 0 and above > 0 and above % RING_SEQ_STEP == 1 and silence_ns > SILENT_START_NS
            if restarted or (ring_seq < 0 and alone not in self.token_rings):
                merge_ns = outbound.time_ns if isinstance(message, MergeDetect) else -1
                stored = alone.seq - 1 - RING_SEQ_STEP
                starts.append(ProcessLifetime(outbound.time_ns, 0, stored, self.count_ordered_packets(alone), merge_ns))
        return starts

    def _iter_sent_with_context(self) -> Iterator[tuple[SentDatagram, int, int]]:
        """Yield (datagram, previous ring sequence number or -1, time since the previous datagram)."""
        ring_seq = -1
        last_ns = 0
        for outbound in self.sent:
            yield outbound, ring_seq, outbound.time_ns - last_ns
            ring_seq = get_ring_seq(outbound.message)
            last_ns = outbound.time_ns

    @property
    def token_rings(self) -> set[RingId]:
        """The rings in which the node passed the token to another node."""
        return {ring_id for ring_id, _ in self.tokens}

    def count_ordered_packets(self, ring_id: RingId) -> int:
        """Return the number of packets ordered in a single-node ring, according to a later commit token."""
        for outbound in self.sent:
            if isinstance(outbound.message, CommitToken):
                for entry in outbound.message.entries:
                    if entry.ring_id == ring_id:
                        return entry.aru
        return 0

    def count_unseen_packets(self, ring_id: RingId) -> int:
        """Return how many packets of a single-node ring never reached the wire, because the node was isolated."""
        return max(0, self.count_ordered_packets(ring_id) - len(self.mcasts.get(ring_id, {})))

    def find_next_sent_ns(self, time_ns: int) -> int | None:
        """Return the time of the real node's first datagram at or after `time_ns`, or None."""
        index = bisect_left(self.sent, time_ns, key=_get_time_ns)
        return self.sent[index].time_ns if index < len(self.sent) else None


def _get_send_time_ns(item: tuple[int, TokenKey, bool]) -> int:
    return item[0]


def _get_time_ns(outbound: SentDatagram) -> int:
    return outbound.time_ns


def get_ring_seq(message: TotemMessage) -> int:
    """Return the sequence number of the ring that the sender of a message was in."""
    return message.ring_seq if isinstance(message, Join) else message.ring_id.seq
