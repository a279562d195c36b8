"""Helpers that read, write, and encrypt capture files for tests."""

import gzip
import hmac
import io
import struct
from collections.abc import Iterable
from pathlib import Path

import dpkt
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

from tests.recording.recordings import KNET
from totemviz.events.events import DatagramReceived, DatagramSent, RunStarted
from totemviz.events.timeline import Timeline
from totemviz.recording.packets.crypto import CIPHER_KEY_SIZES
from totemviz.recording.packets.pcap import Capture

PORT = 5405
EPOCH_S = 1_700_000_000

type Frame = tuple[float, bytes]


def get_udp_payload(frame: bytes) -> bytes:
    """Return the UDP payload of an Ethernet frame."""
    return bytes(dpkt.ethernet.Ethernet(frame).data.data.data)


def get_node_ids(frame: bytes) -> tuple[int, int]:
    """Return the (source, target) of an Ethernet frame. A node's ID is the last byte of its IP address."""
    packet = dpkt.ethernet.Ethernet(frame).data
    return packet.src[-1], packet.dst[-1]


def write_node_capture(timeline: Timeline, node: int, path: Path) -> Path:
    """Write the capture that tcpdump would make on one node of a simulated UDPU cluster.

    The capture doesn't include the node's multicasts to itself.
    """
    started = timeline[0].body
    assert isinstance(started, RunStarted)
    others = [info.nodeid for info in started.nodes if info.nodeid != node]
    frames = []
    for event in timeline:
        body = event.body
        if event.node != node:
            continue
        if isinstance(body, DatagramSent):
            targets = [body.target] if body.target else others
            copies = [build_udp_packet(node, target, body.data) for target in targets if target != node]
        elif isinstance(body, DatagramReceived) and body.source != node:
            copies = [build_udp_packet(body.source, node, timeline[event.cause].body.data)]
        else:
            continue
        frames += [(EPOCH_S + event.time_ns / 1e9, copy) for copy in copies]
    return write_frames(path, frames, link_type=101, nano=True)


def read_frames(source: Path) -> list[Frame]:
    """Return the (time in seconds, bytes) of each frame in a capture."""
    raw = source.read_bytes()
    reader = dpkt.pcap.Reader(io.BytesIO(gzip.decompress(raw) if raw[:2] == b"\x1f\x8b" else raw))
    return [(float(time_s), frame) for time_s, frame in reader]


def write_frames(path: Path, frames: Iterable[Frame], link_type: int = 1, *, nano: bool = False) -> Path:
    """Write the frames to a pcap file in the given order, and return its path."""
    with path.open("wb") as file:
        writer = dpkt.pcap.Writer(file, linktype=link_type, nano=nano)
        for time_s, frame in frames:
            writer.writepkt(frame, time_s)
    return path


def write_capture_tail(source: Path, from_s: float, path: Path) -> Path:
    """Write a copy of a capture without its first `from_s` seconds, as if tcpdump had started late."""
    frames = read_frames(source)
    return write_frames(path, [(time_s, frame) for time_s, frame in frames if time_s - frames[0][0] >= from_s])


def encrypt_packet(packet: bytes, key: bytes, cipher: str, digest: str, salt_prefix: bytes = b"") -> bytes:
    """Encrypt and sign a packet as libknet does.

    The salt is derived from the packet, so that the copies of a multicast stay identical.
    """
    if cipher != "none":
        salt = salt_prefix + hmac.digest(b"salt", packet, "md5")[len(salt_prefix) :]
        padding = 16 - len(packet) % 16
        encryptor = Cipher(algorithms.AES(key[: CIPHER_KEY_SIZES[cipher]]), modes.CBC(salt)).encryptor()
        packet = salt + encryptor.update(packet + bytes([padding]) * padding) + encryptor.finalize()
    return packet + hmac.digest(key, packet, digest)


def build_udp_packet(source: int, target: int, data: bytes, port: int = PORT) -> bytes:
    """Build an IP packet with a UDP datagram between two nodes. Node N has the address 10.77.0.N."""
    datagram = dpkt.udp.UDP(sport=PORT, dport=port, ulen=8 + len(data), data=data)
    addresses = {"src": bytes([10, 77, 0, source]), "dst": bytes([10, 77, 0, target])}
    return bytes(dpkt.ip.IP(**addresses, p=17, len=28 + len(data), data=datagram))


KEY = bytes(range(128))


def write_encrypted_capture(
    path: Path,
    cipher: str = "aes256",
    digest: str = "sha256",
    keys: tuple[bytes, ...] = (KEY,) * 4,
    salt_prefix: bytes = b"",
    source: Path = KNET,
) -> Path:
    """Write an encrypted copy of an unencrypted capture. `keys` holds each node's key, by node ID."""
    frames = []
    for time_s, frame in read_frames(source):
        data = encrypt_packet(frame[42:], keys[frame[29]], cipher, digest, salt_prefix)
        lengths = struct.pack(">H", 28 + len(data)), struct.pack(">H", 8 + len(data))
        frames.append((time_s, frame[:16] + lengths[0] + frame[18:38] + lengths[1] + frame[40:42] + data))
    return write_frames(path, frames)


MAC = b"\x02\0\0\0\0\1"
PACKET = build_udp_packet(1, 2, b"hello")
IPV6 = struct.pack(">IHBB", 6 << 28, 13, 17, 64) + bytes(15) + b"\x01" + b"\xfd" + bytes(15) + PACKET[20:]


def wrap_in_ethernet(packet: bytes, kind: int = 0x0800) -> bytes:
    return MAC + MAC + struct.pack(">H", kind) + packet


def read_payloads(path: Path) -> list[bytes]:
    return [datagram.payload for datagram in Capture(path).iter_datagrams()]


def build_pcapng_block(order: str, kind: int, body: bytes) -> bytes:
    body += bytes(-len(body) % 4)
    size = 12 + len(body)
    return struct.pack(f"{order}II", kind, size) + body + struct.pack(f"{order}I", size)
