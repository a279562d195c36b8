"""knet for one of our nodes: as much as real ones ask of a peer, and encrypted, as Proxmox VE has it."""

from __future__ import annotations

import struct
from collections import defaultdict

from tests.replay.pcaps import seal
from totemviz.replay.capture import knet
from totemviz.replay.capture.crypto import Keys

HEADER = struct.Struct(">BBHHHBBBBBB")
SLICE = 1397
"""What fits into an Ethernet frame with encryption."""

PING, PMTUD = 0x81, 0x83
ANSWER_SIZE = {PING: 26, PMTUD: 9}


class Link:
    def __init__(self, nodeid: int, key: bytes) -> None:
        self._nodeid = nodeid
        self._key = key
        self._keys = Keys([key])
        self._slices: defaultdict[int, knet.Slices] = defaultdict(knet.Slices)
        self._seq = 0

    def packets(self, message: bytes, target: int) -> list[bytes]:
        """What to send for a message of Totem to one node, or to all (0)."""
        self._seq = self._seq % 0xFFFF + 1
        message = message[:9] + struct.pack("<I", target) + message[13:]
        slices = [message[at : at + SLICE] for at in range(0, len(message), SLICE)]
        count = len(slices)
        return [
            self._sealed(
                HEADER.pack(1, knet.DATA, self._nodeid, 0, self._seq, 0, 0, not target, count, number * (count > 1), 0)
                + data
            )
            for number, data in enumerate(slices, 1)
        ]

    def receive(self, datagram: bytes) -> tuple[bytes | None, bytes | None]:
        """The message that a datagram completes, if it does, and what to answer, if there is something."""
        packet = self._keys.open(datagram)
        if packet is None:
            return None, None
        if packet[1] in ANSWER_SIZE:
            answer = packet[:1] + struct.pack(">BH", packet[1] + 1, self._nodeid) + packet[4 : ANSWER_SIZE[packet[1]]]
            return None, self._sealed(answer)
        part = knet.unpack(packet)
        return self._slices[part.host].add(part) if not part.link else None, None

    def _sealed(self, packet: bytes) -> bytes:
        return seal(packet, self._key, "aes256", "sha256")
