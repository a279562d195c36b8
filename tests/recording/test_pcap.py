"""Tests for reading valid and corrupt capture files, which dpkt writes or the tests build by hand."""

import gzip
import lzma
import random
import re
import struct
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.recording.capture_files import (
    IPV6,
    MAC,
    PACKET,
    build_pcapng_block,
    build_udp_packet,
    read_payloads,
    wrap_in_ethernet,
    write_frames,
)
from totemviz.recording.packets.pcap import Capture, CapturedDatagram, CaptureError
from totemviz.recording.packets.pcapng import encode_packet_block, write_capture

# File formats


@pytest.mark.slow
@given(
    st.integers(0, 2**32 - 1),
    st.integers(0, 999_999_999),
    st.sampled_from([(0xA1B2C3D4, 1000), (0xA1B23C4D, 1)]),
    st.sampled_from("<>"),
)
def test_pcap_time_addresses_and_payload_are_preserved(
    tmp_path_factory: pytest.TempPathFactory, seconds: int, fraction_ns: int, kind: tuple[int, int], order: str
) -> None:
    magic, tick_ns = kind
    frame = wrap_in_ethernet(PACKET)
    header = struct.pack(f"{order}IHHiIII", magic, 2, 4, 0, 0, 262144, 1)
    record = struct.pack(f"{order}IIII", seconds, fraction_ns // tick_ns, len(frame), len(frame))
    path = tmp_path_factory.getbasetemp() / "times"
    path.write_bytes(header + record + frame)
    time_ns = seconds * 1_000_000_000 + fraction_ns // tick_ns * tick_ns
    assert list(Capture(path).iter_datagrams()) == [
        CapturedDatagram(time_ns, "10.77.0.1", 5405, "10.77.0.2", 5405, b"hello", str(path), 1)
    ]


def build_pcapng_section(order: str, link_type: int, frames: list[bytes], resolution: int = 6) -> list[bytes]:
    """Return the blocks of a section with one interface, whose packets are at ticks 0, 1, 2, and so on."""
    options = struct.pack(f"{order}HHB3xHH", 9, 1, resolution, 0, 0)
    return [
        build_pcapng_block(order, 0x0A0D0D0A, struct.pack(f"{order}IHHq", 0x1A2B3C4D, 1, 0, -1)),
        build_pcapng_block(order, 1, struct.pack(f"{order}HHI", link_type, 0, 0) + options),
        *(
            build_pcapng_block(order, 6, struct.pack(f"{order}IIIII", 0, 0, ticks, len(frame), len(frame)) + frame)
            for ticks, frame in enumerate(frames)
        ),
    ]


@pytest.mark.parametrize("orders", ["<<", "<>", "><"])
def test_pcapng_sections_have_their_own_byte_order_and_interfaces(tmp_path: Path, orders: str) -> None:
    first = build_pcapng_section(orders[0], 1, [wrap_in_ethernet(PACKET)] * 2)
    second = build_pcapng_section(orders[1], 101, [build_udp_packet(1, 2, b"again")] * 2, 0x80 | 10)
    path = tmp_path / "x"
    path.write_bytes(b"".join([*first, build_pcapng_block(orders[0], 4, b"a name"), *second]))
    capture = Capture(path)
    datagrams = [(datagram.time_ns, datagram.payload, datagram.frame) for datagram in capture.iter_datagrams()]
    assert datagrams == [(0, b"hello", 1), (1000, b"hello", 2), (0, b"again", 3), (976_562, b"again", 4)]
    assert not capture.warnings


# Link layers

FRAMES_BY_LINK_LAYER = {
    "ethernet": (1, wrap_in_ethernet(PACKET)),
    "padded": (1, wrap_in_ethernet(PACKET) + b"\xee" * 20),
    "vlan": (1, MAC + MAC + b"\x81\x00\x00\x05\x08\x00" + PACKET),
    "double vlan": (1, MAC + MAC + b"\x88\xa8\x00\x05\x81\x00\x00\x06\x08\x00" + PACKET),
    "options": (1, wrap_in_ethernet(b"\x46" + PACKET[1:20] + b"\x94\x04\0\0" + PACKET[20:])),
    "cooked": (113, bytes(14) + b"\x08\x00" + PACKET),
    "cooked 2": (276, b"\x08\x00" + bytes(18) + PACKET),
    "raw": (101, PACKET),
    "loopback": (0, b"\x02\0\0\0" + PACKET),
    "IPv6": (1, wrap_in_ethernet(IPV6, 0x86DD)),
    "raw IPv6": (101, IPV6),
}


@pytest.mark.parametrize("name", FRAMES_BY_LINK_LAYER)
def test_datagram_is_found_in_every_link_layer(tmp_path: Path, name: str) -> None:
    link_type, frame = FRAMES_BY_LINK_LAYER[name]
    assert read_payloads(write_frames(tmp_path / "a", [(0, frame)], link_type)) == [b"hello"]


def test_non_udp_and_incomplete_frames_are_skipped(tmp_path: Path) -> None:
    tcp = PACKET[:9] + b"\6" + PACKET[10:]
    later_fragment = PACKET[:6] + b"\0\xb9" + PACKET[8:]
    frames = [
        wrap_in_ethernet(tcp),
        wrap_in_ethernet(later_fragment),
        wrap_in_ethernet(bytes(28), 0x0806),
        b"\x01",
        b"",
    ]
    assert read_payloads(write_frames(tmp_path / "a", enumerate(frames))) == []


# Corrupt files


def test_frame_of_a_known_flow_can_end_anywhere(tmp_path: Path) -> None:
    frame = wrap_in_ethernet(PACKET)
    truncated_frames = [frame[:size] for size in range(len(frame))]
    path = write_frames(tmp_path / "a", [(0, data) for data in (frame, *truncated_frames, frame)])
    assert len(read_payloads(path)) == 2


def test_truncation_inside_a_record_gives_a_warning(tmp_path: Path) -> None:
    path = write_frames(tmp_path / "a", [(0, wrap_in_ethernet(PACKET))] * 2)
    record = (len(path.read_bytes()) - 24) // 2
    classic = path.read_bytes()
    blocks = build_pcapng_section("<", 1, [wrap_in_ethernet(PACKET)] * 2)
    interfaces_end = len(blocks[0] + blocks[1])
    cases = [(classic, 24, record), (b"".join(blocks), interfaces_end, len(blocks[2]))]
    for intact, start, step in cases:
        for size in range(4, len(intact)):
            path.write_bytes(intact[:size])
            capture = Capture(path)
            complete = max(size - start, 0) // step
            assert len(list(capture.iter_datagrams())) == complete
            if (size >= start and (size - start) % step == 0) or intact[:size] == blocks[0]:
                assert not capture.warnings
            else:
                (warning,) = capture.warnings
                assert str(warning).startswith(f"{path}: The file is truncated or damaged after frame {complete}, ")


def test_invalid_length_or_truncated_gzip_stops_with_a_warning(tmp_path: Path) -> None:
    path = write_frames(
        tmp_path / "a.pcap", [(0, wrap_in_ethernet(build_udp_packet(1, 2, random.Random(1).randbytes(1000))))] * 300
    )
    intact = path.read_bytes()
    for content, message in (
        (intact + b"\xff" * 40, "(invalid length 4294967295) after frame 300"),
        (gzip.compress(intact)[:-200], "The file is damaged after frame"),
    ):
        path.write_bytes(content)
        capture = Capture(path)
        assert list(capture.iter_datagrams())
        assert message in capture.warnings[0].message


def test_error_names_the_actual_file_type(tmp_path: Path) -> None:
    path = tmp_path / "x.pcap"
    for content, message in (
        (b"Nov 22 21:51:51 pve1 corosync notice\n", "This is a text file. To open it, run: totemviz explain"),
        (lzma.compress(b"\x7fELF\x02\x01"), "This is not a file that totemviz can read"),
        (b"\x1f\x8b\xff\xff\xff", "The compressed data is damaged"),
    ):
        path.write_bytes(content)
        with pytest.raises(CaptureError, match=f"^{re.escape(str(path))}: {message}"):
            read_payloads(path)
    with pytest.raises(CaptureError, match=r"missing\.pcap: .+\. Check the path"):
        read_payloads(tmp_path / "missing.pcap")


@given(st.binary(max_size=400), st.sampled_from([b"", b"\xd4\xc3\xb2\xa1", b"\x0a\x0d\x0d\x0a", b"\x1f\x8b"]))
def test_random_file_raises_only_capture_error(
    tmp_path_factory: pytest.TempPathFactory, data: bytes, magic: bytes
) -> None:
    path = tmp_path_factory.getbasetemp() / "garbage"
    path.write_bytes(magic + data)
    try:
        read_payloads(path)
    except CaptureError as error:
        assert "\n" not in str(error)


@given(st.lists(st.binary(max_size=80), max_size=5), st.sampled_from([0, 1, 101, 113, 276, 999]))
def test_random_frames_are_all_read_and_counted_at_most_once(
    tmp_path_factory: pytest.TempPathFactory, frames: list[bytes], link_type: int
) -> None:
    prefix = b"\x45\0\0\x20\0\0\0\0\x40\x11" if link_type == 101 else b""
    path = tmp_path_factory.getbasetemp() / "frames"
    capture = Capture(write_frames(path, [(1, prefix + frame) for frame in frames], link_type))
    datagrams = list(capture.iter_datagrams())
    unreadable_count = sum(group.count for group in capture.unreadable.groups.values())
    assert (capture.frames, capture.warnings) == (len(frames), [])
    assert len(datagrams) + unreadable_count <= len(frames)
    if link_type == 999:
        assert unreadable_count == len(frames)


@given(st.permutations(range(5)), st.integers(0, 4))
def test_ip_fragments_are_reassembled_in_any_order(
    tmp_path_factory: pytest.TempPathFactory, order: list[int], twice: int
) -> None:
    payload = bytes(range(250)) * 8
    intact = build_udp_packet(1, 2, payload)
    header = intact[:20]
    data = intact[20:]
    fragments = [
        wrap_in_ethernet(
            struct.pack(
                ">2sHHH",
                header[:2],
                20 + len(data[offset : offset + 512]),
                7,
                offset // 8 | (offset + 512 < len(data)) << 13,
            )
            + header[8:]
            + data[offset : offset + 512]
        )
        for offset in range(0, len(data), 512)
    ]
    order = [number for number in order if number < len(fragments)]
    frames = [fragments[number] for number in order[:-1]] + [
        fragments[order[twice % (len(order) - 1)]],
        fragments[order[-1]],
    ]
    path = write_frames(tmp_path_factory.getbasetemp() / "parts", [(0.0, frame) for frame in frames])
    assert read_payloads(path) == [payload]


@pytest.mark.parametrize("size", [65507, 65508, 65536])
def test_largest_totem_messages_survive_an_export(tmp_path: Path, size: int) -> None:
    path = tmp_path / "large.pcapng"
    data = b"x" * size
    write_capture(path, [encode_packet_block(1, "10.0.0.1", "10.0.0.2", (5405, 5405), data, "")])
    assert [datagram.payload for datagram in Capture(path).iter_datagrams()] == [data]
