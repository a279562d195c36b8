"""Logs, captures, and event exports that consist of a start and an endlessly repeated unit."""

import bz2
import gzip
import lzma
import struct
from collections.abc import Callable
from compression import zstd
from functools import cache, partial
from random import Random
from typing import NamedTuple

from tests.recording.capture_files import PORT, build_pcapng_block, build_udp_packet, read_frames, wrap_in_ethernet
from tests.recording.recordings import SHIPPED

KEY = SHIPPED / "one-write" / "authkey"
COMPRESSORS = {
    "gzip": gzip.compress,
    "xz": partial(lzma.compress, preset=1),
    "bzip2": bz2.compress,
    "zstd": zstd.compress,
}

PCAP_HEADER = struct.pack("<IHH8xII", 0xA1B2C3D4, 2, 4, 65535, 1)
PCAPNG_HEADER = build_pcapng_block("<", 0x0A0D0D0A, struct.pack("<IHHq", 0x1A2B3C4D, 1, 0, -1))
PCAPNG_HEADER += build_pcapng_block("<", 1, struct.pack("<H6x", 1))
LOG_LINE = b"2026-09-09T03:30:00+02:00 pve1 corosync[900]:   [TOTEM ] Token has not been received in 2737 ms\n"
EVENT_START = b'{"id":0,'


class Input(NamedTuple):
    start: bytes
    unit: bytes

    def repeat(self, count: int) -> bytes:
        return self.start + self.unit * count

    def compress(self, compress: Callable[[bytes], bytes], size_bytes: int) -> bytes:
        """Return a file that expands to at least `size_bytes`. It repeats one stream, so that it is quick to make."""
        chunk = self.unit * max(1, (1 << 20) // len(self.unit))
        return compress(self.start + self.unit) + compress(chunk) * (size_bytes // len(chunk) + 1)


def encode_pcap_record(frame: bytes, time_s: float = 0) -> bytes:
    return struct.pack("<IIII", *divmod(round(time_s * 10**6), 10**6), len(frame), len(frame)) + frame


def encode_pcapng_record(frame: bytes, time_s: float = 0) -> bytes:
    ticks = divmod(round(time_s * 10**6), 1 << 32)
    return build_pcapng_block("<", 6, struct.pack("<4xIIII", *ticks, len(frame), len(frame)) + frame)


def list_udp_frames(port: int) -> list[bytes]:
    """Return frames with random payloads of an encrypted packet's size, too many to be taken for duplicates."""
    random = Random(1)
    return [wrap_in_ethernet(build_udp_packet(1, 2, random.randbytes(48), port)) for _ in range(150)]


@cache
def list_captures(header: bytes, encode: Callable[..., bytes]) -> dict[str, Input]:
    real_frames = read_frames(SHIPPED / "one-write" / "pve1.pcap.gz")
    valid = b"".join(encode(frame, time_s) for time_s, frame in real_frames)
    return {
        "empty frames": Input(header, encode(b"")),
        "ARP": Input(header, encode(wrap_in_ethernet(bytes(28), 0x0806))),
        "other UDP": Input(header, b"".join(map(encode, list_udp_frames(53)))),
        "undecryptable": Input(header, b"".join(map(encode, list_udp_frames(PORT)))),
        "valid": Input(header, encode(real_frames[0][1])),
        "valid, then empty": Input(header + valid, encode(b"", real_frames[-1][0])),
    }


def list_inputs() -> dict[str, Input]:
    pcap = list_captures(PCAP_HEADER, encode_pcap_record)
    pcapng = list_captures(PCAPNG_HEADER, encode_pcapng_record)
    return {
        **{f"pcap: {name}": capture for name, capture in pcap.items()},
        **{f"pcapng: {name}": capture for name, capture in pcapng.items()},
        "pcapng: no packets": Input(PCAPNG_HEADER, build_pcapng_block("<", 99, b"")),
        "log: valid": Input(b"", LOG_LINE),
        "log: blank lines": Input(b"", b"\n"),
        "log: prose": Input(b"", b"This is not a log message.\n"),
        "log: endless line": Input(b"", b"x"),
        "log: no line breaks": Input(b"", LOG_LINE.replace(b"\n", b" ")),
        "log: valid, then blank": Input(LOG_LINE * 1000, b"\n"),
        "log: valid, then zeros": Input(LOG_LINE * 1000, b"\0"),
        "journal export: blank lines": Input(b"__CURSOR=s=1\n", b"\n"),
        "journal export: prose": Input(b"__CURSOR=s=1\n", b"This is not a field.\n"),
        "events: endless line": Input(EVENT_START, b"x"),
        "events: spaces": Input(EVENT_START, b" "),
    }
