"""Tests that every recorded message decodes and encodes back to the same bytes."""

from pathlib import Path

import pytest

from tests.conformance.table import list_all_captures
from tests.recording.recordings import DATA
from totemviz.protocols.totem.totempg import decode_packet
from totemviz.protocols.totem.wire import ENCAPSULATED, TYPE_NAMES, Mcast, decode, peek_type_name
from totemviz.recording.observers.traffic_collector import TrafficCollector
from totemviz.recording.packets import knet
from totemviz.recording.packets.pcap import Capture


def read_messages(path: Path) -> list[bytes]:
    """Return the totemsrp messages of a capture, without knet headers."""
    traffic = TrafficCollector()
    for datagram in Capture(path).iter_datagrams():
        traffic.add_datagram(0, datagram)
    packets = zip(traffic.messages.types, traffic.messages.data, strict=True)
    return [data for packet_type, data in packets if packet_type not in knet.HEARTBEAT_TYPES]


def check_round_trip(data: bytes) -> str:
    """Assert that a message encodes back to the same bytes, and return the name of its type."""
    message = decode(data)
    assert message.encode() == data
    if isinstance(message, Mcast) and message.encapsulated == ENCAPSULATED:
        check_round_trip(message.payload)
    elif isinstance(message, Mcast):
        packet = decode_packet(message.system_from, message.payload)
        assert packet.encode() == message.payload
    return peek_type_name(data)


@pytest.mark.parametrize("path", sorted(DATA.glob("[!s]*.pcap.gz")), ids=lambda path: path.name)
def test_messages_in_bundled_captures_round_trip(path: Path) -> None:
    kinds = {check_round_trip(data) for data in read_messages(path)}
    assert "mcast" in kinds


@pytest.mark.nightly
def test_messages_in_all_lab_recordings_round_trip() -> None:
    kinds: dict[str, int] = {}
    for path in list_all_captures().values():
        for data in read_messages(path):
            kind = check_round_trip(data)
            kinds[kind] = kinds.get(kind, 0) + 1
    assert set(kinds) == set(TYPE_NAMES)
    assert sum(kinds.values()) > 200_000


def test_real_knet_headers_are_decoded() -> None:
    """The headers were recorded from libknet 1.25."""
    multicast = bytes.fromhex("01 00 00 01 00 00 00 02 00 00 01 01 00 00")
    assert knet.decode_knet_packet(multicast + b"data") == knet.KnetPacket(1, seq=2, data=b"data")
    fragment = bytes.fromhex("01 00 00 03 00 00 00 3a 00 00 01 02 01 00")
    assert knet.decode_knet_packet(fragment + b"slice") == knet.KnetPacket(
        3, seq=58, fragment_count=2, fragment_number=1, data=b"slice"
    )
