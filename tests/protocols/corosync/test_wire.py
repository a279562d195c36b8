"""Tests for the wire format of service messages: sizes, exact bytes, recordings, and round trips."""

from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from totemviz.protocols.corosync import wire
from totemviz.protocols.corosync.wire import (
    CmapItem,
    CmapMcast,
    CpgMcast,
    CpgPartialMcast,
    DownList,
    JoinEntry,
    JoinList,
    KnownServiceMessage,
    NodeInfoMessage,
    OpaqueMessage,
    ProcJoin,
    ProcLeave,
    QdeviceExtraInfo,
    QdeviceRegister,
    ShutdownMessage,
    SyncBarrier,
    SyncServiceBuild,
    VotequorumReconfigure,
    decode,
    decode_message,
    decode_sync,
)
from totemviz.protocols.totem.effects import RingId

RECORDED = Path(__file__).parent / "data" / "messages.hex"
RING = RingId(1, 9)
VERSION = CmapItem(b"totem.config_version", 8, (9).to_bytes(8, "little"))

SIZES: list[tuple[KnownServiceMessage, int]] = [
    (ProcJoin(b"pve_dcdb_v1\0", 4711, 1), 168),
    (ProcLeave(b"x", 1, 5), 168),
    (JoinList(()), 24),
    (JoinList((JoinEntry(b"a", 1), JoinEntry(b"b", 2))), 24 + 2 * 144),
    (CpgMcast(b"g", 1, (2, 3), b"payload"), 184 + 7),
    (DownList(3, 1, (2,)), 1568),
    (CpgPartialMcast(b"g", 1, (2, 3), 2_000_000, 1, b"piece"), 200 + 5),
    (SyncBarrier(RING), 32),
    (SyncServiceBuild(RING, (0, 2, 3, 5)), 552),
    (NodeInfoMessage(1, 1, 3, 9), 32),
    (VotequorumReconfigure(2, 5, 1), 32),
    (QdeviceRegister(1, bytes(255)), 280),
    (QdeviceExtraInfo(2, b""), 24),
    (QdeviceExtraInfo(2, b"abc"), 24 + 3),
    (ShutdownMessage(), 16),
    (CmapMcast(0, (VERSION,)), 336),
    (CmapMcast(0, (CmapItem(b"totem.config_version", 0, b""),)), 328),
]


def matches_except_padding(decoded: KnownServiceMessage | OpaqueMessage, message: bytes) -> bool:
    """Return whether `decoded` encodes to the end of `message`, allowing zeros in place of padding."""
    body = decoded.encode()
    return all(encoded in (original, 0) for encoded, original in zip(body, message[-len(body) :], strict=True))


@pytest.mark.parametrize(("message", "size"), SIZES, ids=[type(message).__name__ for message, _ in SIZES])
def test_sizes_and_round_trip(message: KnownServiceMessage, size: int) -> None:
    body = message.encode()
    assert len(body) == size
    decoder = decode_sync if isinstance(message, SyncBarrier | SyncServiceBuild) else decode
    assert decoder(body) == message
    assert not isinstance(decoder(body + b"\0"), type(message))


@pytest.mark.parametrize("message", [message for message, _ in SIZES], ids=lambda message: type(message).__name__)
def test_extra_byte_is_rejected_even_if_the_header_counts_it(message: KnownServiceMessage) -> None:
    body = bytearray(message.encode() + b"\0")
    body[8:12] = len(body).to_bytes(4, "little")
    for decoder in (decode, decode_sync):
        assert isinstance(decoder(bytes(body)), OpaqueMessage)


def test_the_exact_bytes_of_a_barrier() -> None:
    message = bytes.fromhex(
        "01 00 04 00 73 79 6e 63 00 00 00 00 00 00 00 00 20 00 00 00 00 00 00 00"
        "01 00 00 00 09 00 00 00 00 00 00 00 00 00 00 00"
    )
    assert decode_message(message) == (b"sync", SyncBarrier(RING))
    assert wire.PREFIX_SYNC + SyncBarrier(RING).encode() == message


def test_offsets_of_an_mcast() -> None:
    body = CpgMcast(b"pve_dcdb_v1\0", 4711, (3, 0x5602E2D26EF0), b"hello").encode()
    assert body[:4] == (2 << 16 | 3).to_bytes(4, "little")
    assert body[8:12] == (189).to_bytes(4, "little")
    assert (body[16], body[24:36]) == (12, b"pve_dcdb_v1\0")
    assert (body[152], body[160:162], body[168]) == (5, (4711).to_bytes(2, "little"), 3)
    assert body[176:184] == (0x5602E2D26EF0).to_bytes(8, "little")
    assert body[184:] == b"hello"


def load_recorded_messages() -> list[tuple[str, bytes]]:
    rows = [line.split() for line in RECORDED.read_text().splitlines() if not line.startswith("#")]
    return [(name, bytes.fromhex(text.split("*")[0]) + bytes(int(text.split("*")[1]))) for name, text in rows]


@pytest.mark.parametrize(("name", "message"), load_recorded_messages())
def test_recorded_messages_round_trip(name: str, message: bytes) -> None:
    group, decoded = decode_message(message)
    assert type(decoded).__name__ == name
    assert matches_except_padding(decoded, message)
    assert (
        decode_message({b"a": wire.PREFIX_SERVICES, b"sync": wire.PREFIX_SYNC}[group] + decoded.encode())[1] == decoded
    )


def test_recorded_fields() -> None:
    decoded = [decode_message(message)[1] for _, message in load_recorded_messages()]
    assert SyncServiceBuild(RingId(1, 5), (0, 2, 3, 5)) in decoded
    assert NodeInfoMessage(1, 1, 3, 8) in decoded
    assert DownList(3, 1, (1,)) in decoded
    assert DownList(0, 0, ()) in decoded
    assert CmapMcast(0, (CmapItem(b"totem.config_version", 0, b""),)) in decoded
    lists = [message for message in decoded if isinstance(message, JoinList)]
    assert [[entry.group for entry in join_list.entries] for join_list in lists] == [
        [b"pve_dcdb_v1\0", b"pve_kvstore_v1\0", b"totemviz-test"],
        [b"pve_dcdb_v1\0", b"pve_kvstore_v1\0"],
    ]


@given(st.sampled_from(SIZES), st.data())
def test_corrupted_message_round_trips(pair: tuple[KnownServiceMessage, int], data: st.DataObject) -> None:
    body = bytearray(pair[0].encode())
    for _ in range(data.draw(st.integers(1, 4))):
        body[data.draw(st.integers(0, len(body) - 1))] = data.draw(st.integers(0, 255))
    cut = bytes(body[: data.draw(st.sampled_from([len(body), len(body), len(body) // 2, 3]))])
    for decoder in (decode, decode_sync):
        assert matches_except_padding(decoder(cut), cut)


@given(st.binary(max_size=40))
def test_arbitrary_bytes_decode_or_raise_value_error(message: bytes) -> None:
    try:
        _, decoded = decode_message(message)
    except ValueError:
        return
    assert message.endswith(decoded.encode())
