"""Captures made for tests: what a simulated node would have captured, and the later part of a real one."""

from __future__ import annotations

import gzip
import hmac
import io
from collections.abc import Iterable
from pathlib import Path
from typing import TypeAlias

import dpkt
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

from totemviz.replay.capture.crypto import CIPHERS
from totemviz.trace.events import DatagramReceived, DatagramSent, RunStarted
from totemviz.trace.timeline import Timeline

PORT = 5405
EPOCH_S = 1_700_000_000

Frame: TypeAlias = tuple[float, bytes]


def export(timeline: Timeline, node: int, path: Path) -> Path:
    """Write what tcpdump would have written on a node of a simulated UDPU cluster: no copy of its own multicasts."""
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
            copies = [packet(node, target, body.data) for target in targets if target != node]
        elif isinstance(body, DatagramReceived) and body.source != node:
            copies = [packet(body.source, node, timeline[event.cause].body.data)]
        else:
            continue
        frames += [(EPOCH_S + event.time_ns / 1e9, copy) for copy in copies]
    return write_frames(path, frames, link_type=101, nano=True)


def frames_of(source: Path) -> list[Frame]:
    """The frames of a capture with their times in seconds."""
    raw = source.read_bytes()
    reader = dpkt.pcap.Reader(io.BytesIO(gzip.decompress(raw) if raw[:2] == b"\x1f\x8b" else raw))
    return [(float(time_s), frame) for time_s, frame in reader]


def write_frames(path: Path, frames: Iterable[Frame], link_type: int = 1, *, nano: bool = False) -> Path:
    """A capture of these frames, in their order."""
    with path.open("wb") as file:
        writer = dpkt.pcap.Writer(file, linktype=link_type, nano=nano)
        for time_s, frame in frames:
            writer.writepkt(frame, time_s)
    return path


def later_part(source: Path, from_s: float, path: Path) -> Path:
    """Write a capture without its first seconds: tcpdump was started late."""
    frames = frames_of(source)
    return write_frames(path, [(time_s, frame) for time_s, frame in frames if time_s - frames[0][0] >= from_s])


def seal(packet: bytes, key: bytes, cipher: str, digest: str, begins: bytes = b"") -> bytes:
    """As libknet does it; the salt is taken from the packet, so that the copies of a multicast stay alike."""
    if cipher != "none":
        salt = begins + hmac.digest(b"salt", packet, "md5")[len(begins) :]
        padding = 16 - len(packet) % 16
        encryptor = Cipher(algorithms.AES(key[: CIPHERS[cipher]]), modes.CBC(salt)).encryptor()
        packet = salt + encryptor.update(packet + bytes([padding]) * padding) + encryptor.finalize()
    return packet + hmac.digest(key, packet, digest)


def packet(source: int, target: int, data: bytes, port: int = PORT) -> bytes:
    """A UDP datagram in an IP packet; node N has the address 10.77.0.N."""
    datagram = dpkt.udp.UDP(sport=PORT, dport=port, ulen=8 + len(data), data=data)
    ends = {"src": bytes([10, 77, 0, source]), "dst": bytes([10, 77, 0, target])}
    return bytes(dpkt.ip.IP(**ends, p=17, len=28 + len(data), data=datagram))
