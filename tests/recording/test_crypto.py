"""Tests for encrypted and compressed captures, with real datagrams, every cipher, and wrong keys."""

import bz2
import lzma
import zlib
from compression import zstd
from pathlib import Path

import lzallright
import pytest

from tests.recording.capture_files import (
    KEY,
    get_node_ids,
    get_udp_payload,
    read_frames,
    write_encrypted_capture,
    write_frames,
)
from tests.recording.recordings import COLDBOOT, DATA, KNET, LAB
from tests.tiers import mark_all_but
from totemviz.errors import UserError
from totemviz.protocols.totem import wire
from totemviz.recording.capture_loader import Recording, load_recording
from totemviz.recording.packets import knet
from totemviz.recording.packets.crypto import CIPHER_KEY_SIZES, Keyring
from totemviz.recording.packets.decrypted_export import iter_decrypted_packets
from totemviz.recording.packets.pcapng import write_capture

# Pairs of (datagram, decrypted knet packet) from real nodes (corosync 3.1.7, libknet 1.25) that used KEY.
VECTORS = {
    "ping": (
        "58ef0fc91523f343fa22232c1363c9a4b5c62d0420a6676ae5264c1e505e8b2ee3d2b3d6b964bff7a30b5e64a74c644b0475"
        "0ef1024b2b7e35193b5134b79e9000a21631244852672f0878e8695f79b1",
        "018100020000005d020000000000004723501e00000000000001",
    ),
    "token": (
        "a778107105eb27daa12398b16f9d13321aa5582b7cfbd1bbac324dccd63b06e421998ecb595a280ae8a202ed7eb0358efc3f"
        "9554ae1597f92c35977b7e922961b5404f0635df461f67a303fbfbe3e959dbab4f7bc76263cb5413804728c1c6706a68e6e4"
        "87044331b37c097aa5b4645b19f2e8b695783420677dac8770d1b927",
        "010000010000000400000001000070c003000001000000020000000000000000000000ffffffff0100000001000000090000"
        "000000000000000000000000000000000000000000",
    ),
    "openssl": (
        "0cd19fd3e5f99b4bb1dc35ba55c734f090180815e6b8b70eb5ea51bf0b179b7cac279c42cfdfb6130dce274eed564332a096"
        "4ed808977b9176561d423e67ec89cd36982afd43a30912911c64d51bdb808383e1546da13a9cca460a03ddde4827db41c935"
        "b318f1b6073f55e0e7b9b87ee5cf075c",
        "010000010000000600000001000070c003000001000000020000000000000000000000ffffffff0100000001000000090000"
        "000000000000000000000000000000000000000000",
    ),
    "zlib": (
        "e6f002ed176b8b29b99f4a90a18cb821fc99b0c5bf1ce9f7c755e355a86823f15bda6e1128e0df30423a40239a5a69e160b0"
        "4729f03d93b57c49cd2610ae097fb16adc120d69a2acf6974f7508865a3da31195d403af6cd803c75cc226493186ddabc6bb"
        "c89630871b2c1b02bf1ef0e76db598aafd31b4ea8ab0fcd6d3490252",
        "010000020000000a010001010000789c2b38c0ccc8c4c40001209a1188d9a034270336c0c860c0c4c8c0c2505c9997cc0815"
        "d36082c9a1ea62416283943003312b565347c1700600e62d0384",
    ),
}


@pytest.mark.parametrize("name", VECTORS)
def test_real_datagrams_are_decrypted_and_verified(name: str) -> None:
    datagram, packet = map(bytes.fromhex, VECTORS[name])
    keys = Keyring([b"another key" * 20, KEY])
    assert keys.decrypt(datagram) == packet
    assert keys.decrypt(datagram[:-1] + b"x") is None


def test_real_compressed_message_is_decoded() -> None:
    message = wire.decode(knet.decode_knet_packet(bytes.fromhex(VECTORS["zlib"][1])).data)
    assert isinstance(message, wire.Mcast)
    assert message.system_from == 2


def compress_with_lz4(data: bytes, mode: str) -> bytes:
    import lz4.block

    return lz4.block.compress(data, mode, store_size=False)


@pytest.mark.parametrize("model", mark_all_but({1, 4, 5, 6, 7}, range(1, 8), pytest.mark.needs("lz4")))
def test_every_compression_model_is_decompressed(model: int) -> None:
    data = b"the same, and the same again; " * 100
    compressed = {
        1: zlib.compress,
        2: lambda data: compress_with_lz4(data, "default"),
        3: lambda data: compress_with_lz4(data, "high_compression"),
        4: lambda data: lzallright.LZOCompressor().compress(data),
        5: lambda data: lzma.compress(data, check=lzma.CHECK_NONE),
        6: bz2.compress,
        7: lambda data: zstd.compress(data, options={zstd.CompressionParameter.content_size_flag: 0}),
    }[model](data)
    assert len(compressed) < len(data)
    assert knet.decompress(compressed, model) == data
    with pytest.raises(knet.KnetError, match=r"damaged compressed data \(knet compression model \d\)"):
        knet.decompress(b"\xff" * 40, model)


def test_decompressed_size_is_limited() -> None:
    assert len(knet.decompress(zlib.compress(bytes(10**7)), 1)) == knet.MAX_MESSAGE_SIZE
    with pytest.raises(knet.KnetError, match="unknown knet compression model"):
        knet.decompress(b"", 9)


def encode_events(recording: Recording) -> list[bytes]:
    """Return the JSON lines of all events except the first, which contains the file name."""
    return list(recording.timeline.encode_jsonl())[1:]


def test_real_pings_decrypt_with_every_cipher_and_hash() -> None:
    lines = (DATA / "knet-pings.txt").read_text().splitlines()[1:]
    assert len(lines) == 2 * len(CIPHER_KEY_SIZES) * len(knet.HASH_SIZES)
    for line in lines:
        *algorithms, datagram = line.split()
        packet = Keyring([b"another key" * 20, KEY]).decrypt(bytes.fromhex(datagram))
        assert packet is not None, algorithms
        assert (len(packet), packet[:6].hex()) == (26, "018100010000"), algorithms


def test_encrypted_capture_gives_the_same_events(tmp_path: Path) -> None:
    """This holds even if the ciphertext happens to start with the totemsrp magic number."""
    recording = load_recording([write_encrypted_capture(tmp_path / "a", salt_prefix=b"\x70\xc0")], keys=Keyring([KEY]))
    assert encode_events(recording) == encode_events(load_recording([KNET]))
    assert recording.summary.undecoded == []


def test_decrypted_export_gives_the_same_events_without_a_key(tmp_path: Path) -> None:
    copy = tmp_path / "copy.pcap"
    write_capture(copy, iter_decrypted_packets([write_encrypted_capture(tmp_path / "a")], Keyring([KEY])))
    recording = load_recording([tmp_path / "a"], keys=Keyring([KEY]))
    copied = load_recording([copy])
    assert encode_events(copied) == encode_events(recording)
    assert copied.summary == recording.summary
    assert b"orf_token: nodeid " in copy.read_bytes()


def test_signed_but_unencrypted_capture_needs_no_key(tmp_path: Path) -> None:
    assert encode_events(load_recording([write_encrypted_capture(tmp_path / "a", "none", "sha1")])) == encode_events(
        load_recording([KNET])
    )


def test_missing_or_wrong_key_is_reported(tmp_path: Path) -> None:
    path = write_encrypted_capture(tmp_path / "a")
    with pytest.raises(UserError, match="The traffic is encrypted"):
        load_recording([path])
    with pytest.raises(UserError, match="The key doesn't decrypt any packet"):
        load_recording([path], keys=Keyring([b"x" * 128]))
    other = bytes(reversed(KEY))
    path = write_encrypted_capture(tmp_path / "b", keys=(KEY, KEY, KEY, other))
    (warning,) = load_recording([path], keys=Keyring([KEY])).summary.warnings
    assert "pass each one with --authkey" in warning
    assert encode_events(load_recording([path], keys=Keyring([KEY, other]))) == encode_events(load_recording([KNET]))


def test_invalid_key_file_is_rejected(tmp_path: Path) -> None:
    path = tmp_path / "authkey.pub"
    for content in (b"-----BEGIN PUBLIC KEY-----" * 20, b"", KEY[:-1]):
        path.write_bytes(content)
        with pytest.raises(UserError, match="isn't a corosync key"):
            Keyring.load([path])


def is_heartbeat(frame: bytes) -> bool:
    return knet.peek_type(get_udp_payload(frame)) in knet.HEARTBEAT_TYPES


def test_an_address_that_only_answers_pings_belongs_to_its_node(tmp_path: Path) -> None:
    """Node 1 switches to a second link to node 2, while node 2 keeps the first. Both links carry pings."""
    frames = []
    original = read_frames(KNET)
    for number, (time_s, frame) in enumerate(original):
        moved = frame[:28] + b"\x01" + frame[29:32] + b"\x01" + frame[33:]
        is_ping = is_heartbeat(frame)
        to_second = is_ping or (number > len(original) // 2 and get_node_ids(frame) == (1, 2))
        if is_ping or not to_second:
            frames.append((time_s, frame))
        if to_second:
            frames.append((time_s, moved))
    summary = load_recording([write_frames(tmp_path / "a", frames)]).summary
    assert summary.memberships == load_recording([KNET]).summary.memberships


@pytest.mark.slow
def test_split_capture_files_are_merged(tmp_path: Path) -> None:
    """Rotated files can be given in any order, and pings can be in a separate file."""
    parts = []
    for node, path in enumerate(COLDBOOT, start=1):
        frames = read_frames(path)
        third = len(frames) // 3
        for part in range(4):
            name = tmp_path / f"pve{node}.pcap{part:02}"
            parts.append(write_frames(name, frames[part * third : (part + 1) * third]))
    assert encode_events(load_recording(parts[::-1])) == encode_events(load_recording(COLDBOOT))

    pings = tmp_path / "pings"
    others = tmp_path / "others"
    write_frames(pings, [(time_s, frame) for time_s, frame in read_frames(KNET) if is_heartbeat(frame)])
    write_frames(others, [(time_s, frame) for time_s, frame in read_frames(KNET) if not is_heartbeat(frame)])
    assert encode_events(load_recording([pings, others])) == encode_events(load_recording([KNET]))


@pytest.mark.slow
def test_encrypted_lab_recording_loads_only_with_its_key() -> None:
    folder = LAB / "two-links"
    captures = [folder / f"pve{node}.pcap.gz" for node in (1, 2, 3)]
    summary = load_recording(captures, keys=Keyring.load([folder / "authkey"])).summary
    assert (summary.undecoded, summary.warnings) == ([], [])
    assert summary.memberships[-1].members == (1, 2, 3)
    with pytest.raises(UserError, match="The traffic is encrypted"):
        load_recording(captures)


@pytest.mark.parametrize(("model", "module"), [(1, zlib), (5, lzma), (6, bz2), (7, zstd)])
def test_truncated_compressed_data_is_damaged(model: int, module) -> None:
    with pytest.raises(knet.KnetError):
        knet.decompress(module.compress(b"abc" * 300)[:-3], model)
