"""Tests against message bytes, digests, and results that were recorded from the real pmxcfs."""

import hashlib
import tomllib
from pathlib import Path

import pytest

from tests.protocols.pmxcfs.bus import PmxcfsBus, S, multicast_payloads
from totemviz.protocols.pmxcfs.clusterlog import (
    ClusterLog,
    ClusterLogEntry,
    MalformedLogError,
    check_log_buffer,
    decode_entry,
    decode_log_buffer,
    encode_entry,
)
from totemviz.protocols.pmxcfs.log_escape import escape_to_ascii
from totemviz.protocols.pmxcfs.memdb import Memdb
from totemviz.protocols.pmxcfs.tree_entry import EntryType, TreeEntry, make_root_entry
from totemviz.protocols.pmxcfs.tree_index import MalformedIndexError, compute_entry_checksum, decode_index
from totemviz.protocols.pmxcfs.wire import (
    DcdbMessageType,
    DfsmMessageType,
    Epoch,
    MalformedMessageError,
    NormalMessage,
    StateMessage,
    UnlockMessage,
    decode_fuse,
    decode_inode_update,
    decode_message,
    decode_unlock,
    decode_verify,
    decode_verify_request,
    encode_fuse,
    encode_inode_update,
    encode_message,
    encode_unlock,
    encode_verify,
    encode_verify_request,
)

T0 = 1_700_000_000
EMPTY_TREE_INDEX = bytes.fromhex(
    "010000000000000000000000000000000000000000000000010000004800000000000000000000004c56076e879e582d9b0f9fee24664fc9"
    "a26a49591880e0e7cd12061406db0511"
)
INDEX_AFTER_THREE_CALLS = bytes.fromhex(
    "040000000000000003000000000000000100000002f153650300000098000000"
    "0000000000000000e30a9737bbaf4fd91864f087b4b732783d75756e653bed6a801b9ff563671c13"
    "02000000000000006b3f17356deaf839a3fdd8886580a08aea84d7608157bc7e75ad6424bb883be4"
    "030000000000000060d8da9fcb863dca71aabf0770d42022f813d0ebeccc409a088a7eed4d17a916"
)

CALLS = tomllib.loads((Path(__file__).parent / "data" / "calls.toml").read_text(encoding="utf-8"))["calls"]
CONTENTS = ["68656c6c6f", "68656c6c6f000058", "68656c", "68656c000000"]


def sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def test_index_and_checksum_of_empty_tree():
    memdb = Memdb()
    assert memdb.index() == EMPTY_TREE_INDEX
    assert sha256(memdb.index()) == "65cad7c3e968ec5467210dd9c8325780a7055f1434b549af56c9fd33598c8473"
    assert memdb.checksum().hex() == "797583cf6bdd2a84ceef9865f30212d449b7094fbf1efdff7954d447ad5677a1"


@pytest.fixture
def node(tmp_path):
    """Return a synced one-node cluster with process 1/4242, as in the recording, at time T0 + 0.5."""
    bus = PmxcfsBus(tmp_path, 1)
    bus.hosts[1].pid = 4241
    bus.start()
    bus.run(0.5)
    return bus


def run_until_second(bus: PmxcfsBus, second: int) -> None:
    bus.run((second * S + S // 2 - bus.now_ns) / S)


def test_calls_produce_recorded_messages_and_results(node):
    contents = []
    for number, call in enumerate(CALLS, 1):
        run_until_second(node, call["second"])
        options = {name: call[name] for name in ("to", "offset", "truncate") if name in call}
        result = node.call_and_wait(1, call["operation"], call["path"], data=call.get("data", "").encode(), **options)
        assert result == call["result"], call
        assert decode_message(multicast_payloads(node.hosts[1], 0)[-1]).count == number
        if "message" in call:
            assert multicast_payloads(node.hosts[1], 0)[-1].hex() == call["message"]
        if call["operation"] == "write" and result >= 0:
            contents.append(node.daemon(1).memdb.read(call["path"]).hex())
        if number == 3:
            memdb = node.daemon(1).memdb
            assert memdb.index() == INDEX_AFTER_THREE_CALLS
            assert sha256(INDEX_AFTER_THREE_CALLS) == "c5308e369415d0f52c50788b1c516718a2375f7189aad1d7e6a062002d66037c"
            assert memdb.checksum().hex() == "b7ee430c8e4b5474b57e92a53afe0f61070d0bdcec7a50d6fc2043000fb71964"
    assert contents == CONTENTS
    memdb = node.daemon(1).memdb
    index = decode_index(memdb.index())
    assert (index.version, index.last_inode, len(index.digests)) == (10, 3, 2)
    assert sha256(memdb.index()) == "762fe91c89520e2fa588ee9b46c65a835be6c6bbe967b77740965b3840f3aa90"
    assert memdb.checksum().hex() == "e92fe93dac98df2d3a99bd4966c76e8ffca9c3910788c8e951e7749d641d477d"


@pytest.mark.parametrize("message", [call["message"] for call in CALLS if "message" in call])
def test_recorded_messages_round_trip(message):
    decoded = decode_message(bytes.fromhex(message))
    assert isinstance(decoded, NormalMessage)
    assert encode_message(decoded).hex() == message
    assert encode_fuse(decode_fuse(decoded.payload)) == decoded.payload


def test_index_matches_upstream_unit_test():
    memdb = Memdb()
    for number in range(100):
        assert memdb.create(f"testfile{number}", 0, 1234).result == 0
        assert memdb.write(f"testfile{number}", bytes(32768), 0, 1234).result == 32768
    index = decode_index(memdb.index())
    assert (index.version, index.last_inode, len(index.digests)) == (201, 200, 101)
    assert sha256(memdb.index()) == "913fd95015af9d93f10dd51ba2a7bb11351bcfe040be21e95fcba834adc3ec10"


LOCK_CHECKSUM = bytes.fromhex("eb21394259b6d08d61f753c53feedf032c22b74dbe1697768a6f4388487b1154")


def test_lock_checksum_and_unlock_messages():
    lock = TreeEntry(13, 12, 14, 1, T0 + 13, EntryType.DIRECTORY, "a")
    assert compute_entry_checksum(lock) == LOCK_CHECKSUM
    unlock = UnlockMessage("priv/lock/a", LOCK_CHECKSUM)
    request = NormalMessage(DcdbMessageType.UNLOCK_REQUEST, 1, T0 + 133, 22, encode_unlock(unlock))
    expected = "000007000100000085f15365000000001600000000000000" + LOCK_CHECKSUM.hex() + "707269762f6c6f636b2f6100"
    assert encode_message(request).hex() == expected
    assert decode_unlock(decode_message(bytes.fromhex(expected)).payload) == unlock
    assert decode_message(bytes.fromhex("000008000100000086f15365000000001800000000000000")).count == 24


def test_lock_expires_after_120_seconds_and_not_before(node):
    for second, path in ((0, "dir1"), (1, "dir1/f"), (2, "dir1/g"), *((3, f"d{n}") for n in range(6))):
        run_until_second(node, second)
        node.call_and_wait(1, "mkdir", path)
    run_until_second(node, 4)
    for path in ("priv", "priv/lock", "priv/lock/a"):
        assert node.call_and_wait(1, "mkdir", path) == 0
    run_until_second(node, 13)
    assert node.call_and_wait(1, "mtime", "priv/lock/a", offset=T0 + 13) == 0
    lock = node.daemon(1).memdb.lookup("priv/lock/a")
    assert (lock.inode, lock.parent, lock.version, lock.mtime) == (13, 12, 14, T0 + 13)
    assert compute_entry_checksum(lock) == LOCK_CHECKSUM
    run_until_second(node, 133)
    assert node.call_and_wait(1, "mtime", "priv/lock/a", offset=0) == -13
    assert node.daemon(1).memdb.lookup("priv/lock/a") is not None
    run_until_second(node, 134)
    assert node.call_and_wait(1, "mtime", "priv/lock/a", offset=0) == -13
    assert node.daemon(1).memdb.lookup("priv/lock/a") is None
    unlock = decode_message(multicast_payloads(node.hosts[1], 0)[-1])
    assert unlock.subtype == DcdbMessageType.UNLOCK
    assert decode_unlock(unlock.payload) == UnlockMessage("priv/lock/a", LOCK_CHECKSUM)


EPOCH = Epoch(4, 0x6553F18B, 1, 4242)
EPOCH_HEX = "040000008bf153650100000092100000"


def state_header_hex(type_: int, time_hex: str = "8bf15365") -> str:
    return f"{type_:02x}00000001000000{time_hex}00000000" + EPOCH_HEX


STATE_MESSAGES = [
    (DfsmMessageType.SYNC_START, b"", ""),
    (DfsmMessageType.STATE, EMPTY_TREE_INDEX, EMPTY_TREE_INDEX.hex()),
    (
        DfsmMessageType.UPDATE,
        encode_inode_update(make_root_entry(19, 1, 0x6553F186)),
        "00000000000000000000000000000000130000000000000001000000" + "86f15365000000000100000004" + "00",
    ),
    (
        DfsmMessageType.UPDATE,
        encode_inode_update(TreeEntry(3, 0, 9, 1, 12345, EntryType.FILE, "g", b"hel\0\0\0")),
        "00000000000000000300000000000000090000000000000001000000393000000600000002000000"
        + "08"
        + "6700"
        + "68656c000000",
    ),
    (DfsmMessageType.UPDATE_COMPLETE, b"", ""),
    (DfsmMessageType.VERIFY_REQUEST, encode_verify_request(1), "0100000000000000"),
    (DfsmMessageType.VERIFY, encode_verify(1, bytes(range(32))), "0100000000000000" + bytes(range(32)).hex()),
]


@pytest.mark.parametrize(("type_", "payload", "payload_hex"), STATE_MESSAGES)
def test_state_message_bytes(type_, payload, payload_hex):
    message = StateMessage(type_, 1, 0x6553F18B, EPOCH, payload)
    assert encode_message(message).hex() == state_header_hex(type_) + payload_hex
    assert decode_message(encode_message(message)) == message
    assert str(EPOCH) == "1/4242/00000004"


def test_state_message_payloads_decode():
    assert decode_inode_update(STATE_MESSAGES[2][1]) == make_root_entry(19, 1, 0x6553F186)
    assert decode_inode_update(STATE_MESSAGES[3][1]) == TreeEntry(3, 0, 9, 1, 12345, EntryType.FILE, "g", b"hel\0\0\0")
    assert decode_verify_request(STATE_MESSAGES[5][1]) == 1
    assert decode_verify(STATE_MESSAGES[6][1]) == (1, bytes(range(32)))


LOG_ENTRY_HEX = (
    "00000000000000000100000000f15365834a33e501b41f6161bb95bf5d9af60b090300000605090a100000007076653100726f6f744070616d00"
    "7076656461656d6f6e006869205c22785c22205c753030653900"
)


def test_cluster_log_entry_and_ring_bytes():
    entry = ClusterLogEntry("pve1", "root@pam", "pvedaemon", 777, T0, 6, 1, escape_to_ascii('hi "x" é', quote=True))
    assert encode_entry(entry).hex() == LOG_ENTRY_HEX + "00000000"
    assert decode_entry(bytes.fromhex(LOG_ENTRY_HEX + "00000000")) == entry
    log = ClusterLog()
    assert log.insert(encode_entry(entry))
    assert not log.insert(encode_entry(entry)), "a duplicate"
    later = ClusterLogEntry("pve2", "root@pam", "pvedaemon", 778, T0 + 1, 6, 1, "later")
    assert log.insert(encode_entry(later))
    ring = log.get_state()
    assert len(ring) == 131072
    # The buffer size, and the offset of the newest entry, which follows an 88-byte entry.
    assert ring[:8].hex() == "0000020060000000"
    assert decode_log_buffer(ring) == [entry, later]
    other = ClusterLog()
    other.merge([b"", ring, None, ring], 0)
    assert other.get_state() == ring
    with pytest.raises(MalformedLogError, match="received log with wrong size 131071"):
        check_log_buffer(ring[:-1])


def test_cluster_log_ends_at_an_offset_outside_the_buffer():
    log = ClusterLog()
    entry = ClusterLogEntry("pve1", "root", "t", 1, T0, 6, 1, "text")
    log.insert(encode_entry(entry))
    ring = bytearray(log.get_state())
    ring[8:12] = len(ring).to_bytes(4, "little")  # The offset of the previous entry.
    assert decode_log_buffer(bytes(ring)) == [entry]


def test_cluster_log_overwrites_oldest_entries():
    log = ClusterLog()
    for number in range(60):
        log.insert(encode_entry(ClusterLogEntry("pve1", "root", "t", 1, T0 + number, 6, number, "x" * 4000)))
    assert log.entries[-1].uid == 59
    assert decode_log_buffer(log.get_state()) == log.entries
    log.merge([b"", log.get_state()], 0)
    assert len(log.entries) == 31


@pytest.mark.parametrize(
    ("decode", "data", "text"),
    [
        (decode_message, bytes(15), r"received short message \(15 bytes\)"),
        (decode_message, bytes(23), "received short message"),
        (decode_message, b"\1" + bytes(30), "received short state message"),
        (decode_fuse, bytes(19), "received short fuse message"),
        (decode_fuse, b"\1" + bytes(19), "received mailformed fuse message"),
        (decode_fuse, bytes.fromhex("0000000000000000020000000000000000000000") + b"ab", "not terminated"),
        (decode_unlock, bytes(32), r"received short unlock message \(32 < 33\)"),
        (decode_unlock, bytes(32) + b"a", "not terminated"),
        (decode_inode_update, bytes(39), r"received short message \(msg_len < 40\)"),
        (decode_inode_update, bytes(41), "mailformed"),
        (decode_verify, bytes(39), "wrong length"),
        (decode_verify_request, bytes(9), "wrong length"),
    ],
)
def test_malformed_messages_are_rejected(decode, data, text):
    with pytest.raises(MalformedMessageError, match=text):
        decode(data)


@pytest.mark.parametrize("data", [EMPTY_TREE_INDEX[:-1], EMPTY_TREE_INDEX + b"\0", EMPTY_TREE_INDEX[:31], b""])
def test_malformed_indexes_are_rejected(data):
    with pytest.raises(MalformedIndexError, match="memdb index"):
        decode_index(data)
