"""Tests for the exact bytes of the six Totem message types, and for the receiver's checks."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from totemviz.protocols.totem import wire
from totemviz.protocols.totem.effects import RingId

RING = RingId(1, 9)
BARRIER = bytes.fromhex(
    "00 00 00 00 00 00 01 00  28 00  01 00 04 00 73 79 6e 63"
    "00 00 00 00 00 00 00 00 20 00 00 00 00 00 00 00 01 00 00 00 09 00 00 00 00 00 00 00 00 00 00 00"
)

# These bytes were derived from the structs in totemsrp.c. Recorded messages have the same layout.
EXAMPLES = {
    "join of a fresh node": (
        wire.Join(1, 0, 1, 1, (1,), ()),
        "70 c0 03 03 00 01 00 00 00 00 00 00 00 01 00 00 00 01 00 00 00 00 00 00 00 01 00 00 00 00 00 00 0001 00 00 00",
    ),
    "leave of node 3": (
        wire.Join(0, 0, 3, 9, (1, 2), (3,)),
        "70 c0 03 03 00 00 00 00 00 00 00 00 00 03 00 00 00 02 00 00 00 01 00 00 00 09 00 00 00 00 00 00 00 01 00 00 00"
        "02 00 00 00 03 00 00 00",
    ),
    "commit token of node 1 alone": (
        wire.CommitToken(1, 1, 1, RingId(1, 5), 1, (1,), (wire.CommitEntry(RingId(1, 1), 0, 0, 1),)),
        "70 c0 03 04 00 01 00 00 00 01 00 00 00 01 00 00 00 01 00 00 00 05 00 00 00 00 00 00 00 00 00 00 00 01 00 00 00"
        "01 00 00 00 01 00 00 00 01 00 00 00 01 00 00 00 00 00 00 00 00 00 00 00 00 00 00 00 01 00 00 00",
    ),
    "initial token of ring 1.5": (
        wire.Token(1, 1, 0, 0, 0xFFFFFFFF, 1, RingId(1, 5)),
        "70 c0 03 00 00 01 00 00 00 01 00 00 00 00 00 00 00 00 00 00 00 ff ff ff ff 01 00 00 00 01 00 00 00 05 00 00 00"
        "00 00 00 00 00 00 00 00 00 00 00 00 00 00 00 00 00 00 00 00",
    ),
    "token with one request": (
        wire.Token(2, 3, 7, 20, 6, 2, RING, 0, 1, 0, ((RING, 7),)),
        "70 c0 03 00 00 02 00 00 00 03 00 00 00 07 00 00 00 14 00 00 00 06 00 00 00 02 00 00 00 01 00 00 00 09 00 00 00"
        "00 00 00 00 00 00 00 00 01 00 00 00 00 00 00 00 01 00 00 00 01 00 00 00 09 00 00 00 00 00 00 00 07 00 00 00",
    ),
    "merge detect": (
        wire.MergeDetect(1, 0, 1, RING),
        "70 c0 03 02 00 01 00 00 00 00 00 00 00 01 00 00 00 01 00 00 00 09 00 00 00 00 00 00 00",
    ),
    "hold cancel": (
        wire.HoldCancel(2, 0, RING),
        "70 c0 03 05 00 02 00 00 00 00 00 00 00 01 00 00 00 09 00 00 00 00 00 00 00",
    ),
    "mcast with a sync barrier": (
        wire.Mcast(2, 0, 2, 4, 3, RING, BARRIER),
        "70 c0 03 01 02 02 00 00 00 00 00 00 00 02 00 00 00 04 00 00 00 03 00 00 00 01 00 00 00 09 00 00 00 00 00 00 00"
        "00 00 00 00 00 00 00 00 00 00 00 00 00 00 01 00 28 00 01 00 04 00 73 79 6e 63 00 00 00 00 00 00 00 00 20 00 00"
        "00 00 00 00 00 01 00 00 00 09 00 00 00 00 00 00 00 00 00 00 00",
    ),
}


@pytest.mark.parametrize("name", EXAMPLES)
def test_the_exact_bytes(name: str) -> None:
    message, text = EXAMPLES[name]
    data = bytes.fromhex(text)
    assert message.encode() == data
    assert wire.decode(data) == message
    assert wire.decode(data).is_leave is (name == "leave of node 3") if isinstance(message, wire.Join) else True


# Round trips

u32 = st.integers(0, 2**32 - 1)
i32 = st.integers(-(2**31), 2**31 - 1)
ids = st.lists(u32, max_size=8).map(tuple)
rings = st.builds(RingId, u32, st.integers(0, 2**64 - 1))
entries = st.builds(wire.CommitEntry, rings, u32, u32, u32) | st.just(wire.EMPTY_ENTRY)
members = st.lists(st.tuples(u32, entries), max_size=8)

messages = st.one_of(
    st.builds(
        wire.Token, u32, u32, u32, u32, u32, u32, rings, u32, u32, i32,
        st.lists(st.tuples(rings, u32), max_size=30).map(tuple),
    ),
    st.builds(
        wire.Mcast, u32, u32, u32, u32, i32, rings, st.binary(max_size=64), st.integers(0, 255), u32, i32
    ),
    st.builds(wire.MergeDetect, u32, u32, u32, rings),
    st.builds(wire.Join, u32, u32, u32, st.integers(0, 2**64 - 1), ids, ids),
    st.builds(
        lambda nodeid, target, token_seq, ring, index, pairs, flag: wire.CommitToken(
            nodeid, target, token_seq, ring, index, tuple(a for a, _ in pairs), tuple(e for _, e in pairs), flag
        ),
        u32, u32, u32, rings, i32, members, u32,
    ),
    st.builds(wire.HoldCancel, u32, u32, rings),
)  # fmt: skip


@given(messages)
def test_round_trip(message: wire.TotemMessage) -> None:
    assert wire.decode(message.encode()) == message


# Sanity checks

TOKEN = EXAMPLES["token with one request"][0].encode()
COMMIT = EXAMPLES["commit token of node 1 alone"][0].encode()
HOLD = EXAMPLES["hold cancel"][0].encode()
LEAVE = EXAMPLES["leave of node 3"][0].encode()


def patch_bytes(data: bytes, offset: int, *values: int) -> bytes:
    return data[:offset] + bytes(values) + data[offset + len(values) :]


def assert_rejected(data: bytes, line: str) -> None:
    with pytest.raises(wire.WireError) as caught:
        wire.decode(data, "10.0.0.9")
    assert str(caught.value) == line


@pytest.mark.parametrize("length", [0, 1, 12])
def test_packet_shorter_than_header_is_rejected(length: int) -> None:
    assert_rejected(TOKEN[:length], f"Message received from 10.0.0.9 is too short...  Ignoring {length}.")


def test_bad_magic_is_rejected() -> None:
    guess = "encrypted Kronosnet/Corosync 2.0/2.1/1.x/OpenAIS or unknown"
    line = f"Message received from 10.0.0.9 has bad magic number (probably sent by {guess}).. Ignoring"
    assert_rejected(patch_bytes(TOKEN, 0, 0x9A, 0x11), line)


def test_unsupported_version_is_rejected() -> None:
    assert_rejected(patch_bytes(TOKEN, 2, 4), "Message received from 10.0.0.9 has unsupported version 4... Ignoring")


@pytest.mark.parametrize("kind", [6, 255])
def test_unknown_type_is_rejected(kind: int) -> None:
    assert_rejected(patch_bytes(TOKEN, 3, kind), f"Message received from 10.0.0.9 has wrong type...  ignoring {kind}.")


FIXED_SIZES = dict(zip(wire.TYPE_NAMES, (57, 45, 29, 33, 41, 25), strict=True))


@pytest.mark.parametrize("name", wire.TYPE_NAMES)
def test_truncated_fixed_part_is_rejected(name: str) -> None:
    kind = wire.TYPE_NAMES.index(name)
    size = FIXED_SIZES[name]
    empty = patch_bytes(HOLD, 3, kind)[:13] + bytes(size - 13)
    assert wire.decode(empty).encode() == empty
    assert_rejected(empty[:-1], f"Received {name} message is too short...  ignoring.")


@pytest.mark.parametrize(("name", "data"), [("orf_token", TOKEN), ("memb_join", LEAVE), ("memb_commit_token", COMMIT)])
def test_truncated_list_is_rejected(name: str, data: bytes) -> None:
    assert_rejected(data[:-1], f"Received {name} message is too short...  ignoring.")


def test_oversized_token_is_rejected() -> None:
    full = wire.Token(2, 3, 7, 20, 6, 2, RING, rtr=tuple((RING, seq) for seq in range(31)))
    assert_rejected(full.encode(), "Received orf_token message rtr_entries is corrupted...  ignoring.")
    assert len(wire.decode(TOKEN + bytes(1500 - len(TOKEN))).rtr) == 1
    assert_rejected(TOKEN + bytes(1501 - len(TOKEN)), "Received orf_token message is too long...  ignoring.")
    assert_rejected(
        wire.Token(2, 3, 7, 20, 6, 2, RING).encode().ljust(1501), "Received orf_token message is too long...  ignoring."
    )


def test_token_with_negative_request_count_is_rejected() -> None:
    corrupted = patch_bytes(TOKEN, 53, 0xFF, 0xFF, 0xFF, 0xFF)
    assert_rejected(corrupted, "Received orf_token message rtr_entries is corrupted...  ignoring.")


@pytest.mark.parametrize("offset", [17, 21])
def test_join_with_oversized_list_is_rejected(offset: int) -> None:
    longest = wire.Join(1, 0, 1, 1, tuple(range(384)), tuple(range(384))).encode()
    assert wire.decode(longest).encode() == longest
    line = "Received memb_join message list_entries exceeds the maximum allowed value...  ignoring."
    assert_rejected(patch_bytes(longest, offset, 0x81, 0x01), line)


@pytest.mark.parametrize("count", [(0x81, 0x01, 0, 0), (0xFF, 0xFF, 0xFF, 0xFF)])
def test_commit_token_with_invalid_member_count_is_rejected(count: tuple[int, ...]) -> None:
    assert_rejected(
        patch_bytes(COMMIT, 37, *count) + bytes(385 * 28),
        "Received memb_commit_token message is too short...  ignoring.",
    )


headers = st.builds(
    lambda kind, rest: b"\x70\xc0" + bytes([3, kind]) + rest,
    st.integers(0, 7),
    st.binary(max_size=200),
)


@given(
    st.binary(max_size=200)
    | headers
    | st.builds(lambda message, n: message.encode()[:n], messages, st.integers(0, 200))
)
def test_arbitrary_bytes_decode_or_raise_wire_error(data: bytes) -> None:
    try:
        message = wire.decode(data)
    except wire.WireError as error:
        assert "\n" not in str(error)
    else:
        encoded = message.encode()
        assert data[:4] == encoded[:4]
        assert data[5:].startswith(encoded[5:])  # Byte 4 is significant only in mcast messages.
