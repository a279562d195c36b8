"""A minimal encrypted knet link, which is enough for real corosync nodes to accept a totemviz node."""

import struct
from collections import defaultdict

from tests.recording.capture_files import encrypt_packet
from totemviz.recording.packets import knet
from totemviz.recording.packets.crypto import Keyring

HEADER = struct.Struct(">BBHHHBBBBBB")
FRAGMENT_BYTES = 1397
"""The largest payload that fits in an Ethernet frame after encryption."""

PING = 0x81
PMTUD = 0x83
ANSWER_SIZE = {PING: 26, PMTUD: 9}


class KnetLink:
    def __init__(self, nodeid: int, key: bytes) -> None:
        self._nodeid = nodeid
        self._key = key
        self._keys = Keyring([key])
        self._slices: defaultdict[int, knet.KnetReassembler] = defaultdict(knet.KnetReassembler)
        self._seq = 0

    def encode(self, message: bytes, target: int) -> list[bytes]:
        """Return the knet packets for a Totem message to the node `target`, or to all nodes if it is 0."""
        self._seq = self._seq % 0xFFFF + 1
        message = message[:9] + struct.pack("<I", target) + message[13:]
        fragments = [message[offset : offset + FRAGMENT_BYTES] for offset in range(0, len(message), FRAGMENT_BYTES)]
        count = len(fragments)
        packets = []
        for number, data in enumerate(fragments, 1):
            fragment_number = number if count > 1 else 0
            header = HEADER.pack(1, knet.DATA, self._nodeid, 0, self._seq, 0, 0, not target, count, fragment_number, 0)
            packets.append(self._encrypt(header + data))
        return packets

    def receive(self, datagram: bytes) -> tuple[bytes | None, bytes | None]:
        """Decode a packet, and return (the completed Totem message or None, the reply to send or None)."""
        packet = self._keys.decrypt(datagram)
        if packet is None:
            return None, None
        if packet[1] in ANSWER_SIZE:
            answer = packet[:1] + struct.pack(">BH", packet[1] + 1, self._nodeid) + packet[4 : ANSWER_SIZE[packet[1]]]
            return None, self._encrypt(answer)
        part = knet.decode_knet_packet(packet)
        return self._slices[part.host].add(part) if not part.control_type else None, None

    def _encrypt(self, packet: bytes) -> bytes:
        return encrypt_packet(packet, self._key, "aes256", "sha256")
