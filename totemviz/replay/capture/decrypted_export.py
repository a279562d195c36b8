"""A capture once more, in the clear: the same datagrams between the same addresses, without what knet encrypted."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path

from totemviz.export.pcapng import in_words, packet
from totemviz.fileio.streams import Source
from totemviz.replay.capture import knet
from totemviz.replay.capture.clock_sync import set_right
from totemviz.replay.capture.crypto import Keys
from totemviz.replay.capture.pcap import Capture, in_order

DISSECTOR = Path(__file__).with_name("corosync3.lua")
"""Teaches Wireshark what is in such a file: the fields of every message, to filter and to plot."""


def plain_packets(
    paths: Sequence[Path | str | Source], keys: Keys | None, since_ns: int = 0, until_ns: int = 1 << 62
) -> Iterator[bytes]:
    """For ``trace.pcap.write_capture``: all files in order of time. What no key opens stays as it is."""
    captures = [Capture(path) for path in paths]
    [*set_right(captures)]
    for _, datagram in in_order(captures):
        if not since_ns <= datagram.time_ns <= until_ns:
            continue
        data = datagram.payload
        if keys is not None:
            data = keys.open(data) or data
        ports = datagram.source_port, datagram.target_port
        yield packet(datagram.time_ns, datagram.source_ip, datagram.target_ip, ports, data, _comment(data))


def _comment(data: bytes) -> str:
    if not knet.is_knet(data):
        return in_words(data)
    try:
        part = knet.unpack(data)
    except knet.KnetError as error:
        return str(error)
    return part.link or (
        in_words(part.data) if part.slices == 1 else f"part {part.slice} of {part.slices} of message {part.seq}"
    )
