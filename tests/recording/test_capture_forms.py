"""Other forms of a capture give the same report as the clean file, or the report names the unreadable packets."""

import json
import struct
from collections import Counter
from functools import cache
from pathlib import Path

import dpkt
import pytest

from tests.commands import run_totemviz
from tests.recording.capture_files import (
    IPV6,
    PACKET,
    PORT,
    build_pcapng_block,
    build_udp_packet,
    read_frames,
    read_payloads,
    wrap_in_ethernet,
    write_frames,
)
from tests.recording.recordings import SHIPPED
from totemviz.recording.packets.pcap import Capture
from totemviz.recording.packets.unreadable_packets import Obstacle

CLEAN = SHIPPED / "one-write" / "pve1.pcap.gz"
KEY = SHIPPED / "one-write" / "authkey"
FRAMES = read_frames(CLEAN)

UDP = 17
HOP_BY_HOP, ROUTING, FRAGMENT, AUTHENTICATION, DESTINATION = 0, 43, 44, 51, 60
ETHERNET, NFLOG = 1, 239
FRAGMENT_SIZE = 200


def explain(path: Path) -> dict:
    return json.loads(run_totemviz("explain", str(path), "--authkey", str(KEY), "--json").stdout)


@cache
def explain_clean() -> dict:
    report = explain(CLEAN)
    assert "wrote to /etc/pve" in report["summary"]
    return report


def add_extensions(kinds: tuple[int, ...], protocol: int, data: bytes) -> tuple[int, bytes]:
    """Return the first header's type, and `data` behind IPv6 extension headers of 16 bytes each."""
    for kind in reversed(kinds):
        data = bytes([protocol, 2 if kind == AUTHENTICATION else 1]) + bytes(14) + data
        protocol = kind
    return protocol, data


def to_ipv6(number: int, frame: bytes, outer=(), inner=(), is_fragmented: bool = False) -> list[bytes]:
    """Return a frame as IPv6 frames. The `outer` headers are in each fragment, and the `inner` ones in the first."""
    packet = dpkt.ethernet.Ethernet(frame).data
    protocol, data = add_extensions(inner, UDP, bytes(packet.data))
    parts = [(protocol, data)]
    if is_fragmented:
        parts = []
        for start in range(0, len(data), FRAGMENT_SIZE):
            end = start + FRAGMENT_SIZE
            parts.append(
                (FRAGMENT, struct.pack(">BxHI", protocol, start | (end < len(data)), number) + data[start:end])
            )
    addresses = b"".join(b"\xfd" + bytes(11) + address for address in (packet.src, packet.dst))
    packets = (add_extensions(outer, *part) for part in parts)
    checksum = b"\xee" * 4
    return [
        wrap_in_ethernet(struct.pack(">IHBB", 6 << 28, len(body), kind, 64) + addresses + body, 0x86DD) + checksum
        for kind, body in packets
    ]


def write_ipv6(path: Path, select=list, **options) -> Path:
    frames = []
    for number, (time_s, frame) in enumerate(FRAMES):
        frames += [(time_s, part) for part in select(to_ipv6(number, frame, **options))]
    return write_frames(path, frames)


def write_pcapng(path: Path, interfaces: list[tuple[int, int]], order: str = "<", kind_of=lambda _: 6) -> Path:
    """Write the frames to each (link type, time offset) in turn. `kind_of` gives the block type for a frame number."""
    blocks = [build_pcapng_block(order, 0x0A0D0D0A, struct.pack(f"{order}IHHq", 0x1A2B3C4D, 1, 0, -1))]
    for link_type, offset_s in interfaces:
        options = struct.pack(f"{order}HHB3xHHq4x", 9, 1, 6, 14, 8, offset_s)
        blocks.append(build_pcapng_block(order, 1, struct.pack(f"{order}HHI", link_type, 0, 0) + options))
    for index, (time_s, frame) in enumerate(FRAMES):
        interface = index % len(interfaces)
        ticks = round(time_s * 1e6) - interfaces[interface][1] * 10**6
        fields = (*divmod(ticks, 2**32), len(frame), len(frame))
        headers = {
            6: struct.pack(f"{order}IIIII", interface, *fields),
            2: struct.pack(f"{order}HHIIII", interface, 7, *fields),
            3: struct.pack(f"{order}I", len(frame)),
        }
        blocks.append(build_pcapng_block(order, kind_of(index + 1), headers[kind_of(index + 1)] + frame))
    path.write_bytes(b"".join(blocks))
    return path


IPV6_FORMS = {
    "destination options": {"outer": (DESTINATION,)},
    "all headers": {"outer": (HOP_BY_HOP, DESTINATION, ROUTING, AUTHENTICATION)},
    "fragments": {"is_fragmented": True},
    "fragments in reverse": {"is_fragmented": True, "select": reversed},
    "fragments between headers": {"is_fragmented": True, "outer": (HOP_BY_HOP,), "inner": (DESTINATION,)},
}


@pytest.mark.slow
@pytest.mark.parametrize("form", IPV6_FORMS)
def test_ipv6_gives_the_clean_report(tmp_path: Path, form: str) -> None:
    path = write_ipv6(tmp_path / "a.pcap", **IPV6_FORMS[form])
    assert read_payloads(path) == read_payloads(CLEAN)
    assert explain(path) == explain_clean()


@pytest.mark.parametrize(
    ("order", "offsets_s", "kind"),
    [("<", [int(FRAMES[0][0]) - 5], 6), (">", [-3600], 6), (">", [0, 86400, -7], 6), ("<", [0, 60], 2)],
    ids=["offset", "negative offset", "several interfaces", "obsolete blocks"],
)
def test_pcapng_gives_the_clean_report(tmp_path: Path, order: str, offsets_s: list[int], kind: int) -> None:
    path = write_pcapng(tmp_path / "a.pcapng", [(ETHERNET, offset_s) for offset_s in offsets_s], order, lambda _: kind)
    assert explain(path) == explain_clean()


@pytest.mark.parametrize(
    ("link_type", "kind", "cause"), [(NFLOG, 6, "Link type 239"), (ETHERNET, 3, "Simple packet blocks")]
)
def test_error_names_the_unsupported_form(tmp_path: Path, link_type: int, kind: int, cause: str) -> None:
    path = write_pcapng(tmp_path / "a.pcapng", [(link_type, 0)], kind_of=lambda _: kind)
    result = run_totemviz("explain", str(path), "--authkey", str(KEY))
    assert result.returncode == 2
    assert f"{path}: 324 of 324 packets couldn't be read, starting with frame 1. {cause}" in result.stderr
    assert "no corosync traffic" not in result.stderr


def test_report_counts_the_unreadable_packets_among_usable_ones(tmp_path: Path) -> None:
    interfaces = [(ETHERNET, 0)] * 99 + [(NFLOG, 0)]
    path = write_pcapng(tmp_path / "a.pcapng", interfaces, kind_of=lambda number: 3 if number in (7, 9) else 6)
    untimed, unsupported = explain(path)["warnings"]
    assert untimed.startswith(f"{path}: 2 of 324 packets couldn't be read, starting with frame 7. Simple")
    assert unsupported.startswith(f"{path}: 3 of 324 packets couldn't be read, starting with frame 100. Link type 239")


def test_report_counts_the_datagrams_with_missing_fragments(tmp_path: Path) -> None:
    path = write_ipv6(tmp_path / "a.pcap", select=lambda parts: parts[:1], is_fragmented=True)
    large = [number for number, (_, frame) in enumerate(FRAMES, 1) if len(to_ipv6(0, frame, is_fragmented=True)) > 1]
    expected = f"{path}: {len(large)} of 324 packets couldn't be read, starting with frame {large[0]}. IP fragments"
    assert explain(path)["warnings"][0].startswith(expected)


def test_each_frame_is_understood_irrelevant_or_unreadable(tmp_path: Path) -> None:
    frames = {
        wrap_in_ethernet(PACKET): None,
        wrap_in_ethernet(PACKET[:9] + b"\6" + PACKET[10:]): None,  # TCP
        wrap_in_ethernet(bytes(28), 0x0806): None,  # ARP
        wrap_in_ethernet(IPV6[:6] + b"\x3a" + IPV6[7:], 0x86DD): None,  # ICMPv6
        wrap_in_ethernet(PACKET[:-1]): Obstacle.TRUNCATED,
        wrap_in_ethernet(PACKET[:25]): Obstacle.TRUNCATED,
        wrap_in_ethernet(PACKET[:10]): Obstacle.TRUNCATED,
        wrap_in_ethernet(IPV6[:6] + b"\0" + IPV6[7:41], 0x86DD): Obstacle.TRUNCATED,
        b"\1": Obstacle.TRUNCATED,
        wrap_in_ethernet(b"\x15" + build_udp_packet(3, 2, b"hello")[1:]): Obstacle.DAMAGED,
    }
    capture = Capture(write_frames(tmp_path / "a", enumerate(frames)))
    assert [datagram.frame for datagram in capture.iter_datagrams()] == [1]
    assert Counter(filter(None, frames.values())) == {Obstacle.TRUNCATED: 5, Obstacle.DAMAGED: 1}
    groups = {key: (group.first.frame, group.count) for key, group in capture.unreadable.groups.items()}
    # The groups are by obstacle and port. Only the first two truncated frames still have their port.
    assert groups == {
        (Obstacle.TRUNCATED, PORT): (5, 2),
        (Obstacle.TRUNCATED, 0): (7, 3),
        (Obstacle.DAMAGED, 0): (10, 1),
    }
