"""The counters that describe the captured traffic to each UDP port, and between each pair of addresses."""

import msgspec

from totemviz.events.events import UNKNOWN
from totemviz.fileio.input_streams import InputWarning
from totemviz.recording.packets.knet import KnetReassembler
from totemviz.units import MS

DUPLICATE_WINDOW_NS = 20 * MS
"""Identical bytes between the same addresses within this time count as a duplicate."""

_RECENT_PAYLOAD_COUNT = 64


class PortStats(msgspec.Struct):
    """Statistics of the traffic to one UDP port.

    Attributes:
        first_ns: The Unix time of the first datagram.
        last_ns: The Unix time of the last datagram.
        message_count: The number of totemsrp messages.
        datagram_count: The number of datagrams.
        failed_count: The number of datagrams that couldn't be decoded.
        verified_count: The number of datagrams with a valid HMAC.
        unverified_count: The number of datagrams without an HMAC that were decoded before the first valid HMAC.
        legacy_count: The number of failed datagrams that look like corosync 1 or 2 traffic.
        first_failures: The first decoding failures.
        link: The number of the knet link that uses the port, or `UNKNOWN`.
    """

    first_ns: int
    last_ns: int = 0
    message_count: int = 0
    datagram_count: int = 0
    failed_count: int = 0
    verified_count: int = 0
    unverified_count: int = 0
    legacy_count: int = 0
    first_failures: list[InputWarning] = []
    link: int = UNKNOWN

    @property
    def has_pings(self) -> bool:
        """Whether knet pings or pongs were decoded. Only they reveal the link number."""
        return self.link != UNKNOWN

    @property
    def is_cluster_port(self) -> bool:
        """Whether the port carries totemsrp messages or knet pings."""
        return self.message_count > 0 or self.has_pings


class _Original(msgspec.Struct, gc=False):
    """The Unix time of the first datagram with a given payload, and whether a duplicate has followed it."""

    time_ns: int
    has_duplicate: bool = False


class DuplicateDetector:
    """A detector of repeated datagrams in one flow, which distinguishes real retransmissions from capture artifacts.

    For example, `tcpdump -i any` records bridged traffic twice, on both the bridge and its port.
    """

    def __init__(self) -> None:
        self._original_count = 0
        self._duplicated_count = 0
        # To limit memory use, `_recent` replaces `_older` when it fills up.
        self._recent: dict[bytes, _Original] = {}
        self._older: dict[bytes, _Original] = {}

    @property
    def is_captured_twice(self) -> bool:
        """Whether most datagrams appear more than once, because the capture saw them on two interfaces."""
        return 2 * self._duplicated_count > self._original_count

    def record(self, payload: bytes, time_ns: int) -> bool:
        """Record a UDP payload that was captured at a Unix time, and return whether it is a duplicate."""
        original = self._recent.get(payload) or self._older.get(payload)
        if original is not None and time_ns - original.time_ns <= DUPLICATE_WINDOW_NS:
            if not original.has_duplicate:
                original.has_duplicate = True
                self._duplicated_count += 1
            return True
        if len(self._recent) >= _RECENT_PAYLOAD_COUNT:
            self._older = self._recent
            self._recent = {}
        self._recent[payload] = _Original(time_ns)
        self._original_count += 1
        return False


class Flow(msgspec.Struct):
    """The UDP traffic from one IP address to one address and port, as seen in one capture.

    Attributes:
        number: The index of the flow in `TrafficCollector.flows`.
        capture_point: The number of the capture, as assigned by `merge_captures`.
        port: The statistics of the target port, which all flows to that port share.
        first_ns: The Unix time of the first datagram.
        message_count: The number of messages, pings, and pongs.
        reassembler: The collector of the fragments of large knet packets.
    """

    number: int
    capture_point: int
    source_ip: str
    target_ip: str
    port: PortStats
    first_ns: int
    message_count: int = 0
    has_pings: bool = False
    reassembler: KnetReassembler = msgspec.field(default_factory=KnetReassembler)
    duplicates: DuplicateDetector = msgspec.field(default_factory=DuplicateDetector)
