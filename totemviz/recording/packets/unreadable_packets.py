"""The counts of the packets in a capture that can't be read, by cause."""

from enum import Enum
from typing import NamedTuple

import msgspec

MAX_UNREADABLE_RUN = 100_000
"""The number of unreadable packets in a row after which the rest of a capture isn't read."""


class Obstacle(Enum):
    """The likely reason that a packet is unreadable, and the fix. `{}` stands for a size or a link type."""

    TRUNCATED = "The packets are truncated at {} bytes. Capture again with tcpdump -s 0."
    FRAGMENTED = "IP fragments are missing. Capture again, and filter by host instead of by port."
    DAMAGED = "The IP header is damaged. Copy the file again."
    LINK_TYPE = "Link type {} isn't supported. Capture again on a network interface, as with tcpdump -i any."
    UNTIMED = "Simple packet blocks have no timestamps. Capture again with tcpdump."


class UnreadablePacket(NamedTuple):
    """A packet that can't be used, although it might be UDP.

    Attributes:
        frame: The number of its frame.
        number: The number for the obstacle's text.
        port: The target port, or 0 if it is unknown.
    """

    frame: int
    obstacle: Obstacle
    number: int = 0
    port: int = 0


class UnreadableGroup(msgspec.Struct, gc=False):
    """The first of the packets that have the same obstacle and port, and the number of those packets."""

    first: UnreadablePacket
    count: int = 1


class UnreadableCounter:
    """A counter of unreadable packets, whose memory doesn't grow with their number.

    Attributes:
        groups: The packets, by (obstacle, port).
        run_length: The length of the latest run of frames in which not even a port could be read.
    """

    def __init__(self) -> None:
        self.groups: dict[tuple[Obstacle, int], UnreadableGroup] = {}
        self.run_length = 0
        self._run_end_frame = 0

    def add(self, packet: UnreadablePacket) -> None:
        """Count a packet."""
        key = packet.obstacle, packet.port
        if group := self.groups.get(key):
            group.count += 1
            if packet.frame < group.first.frame:  # Missing fragments are noticed late.
                group.first = packet
        else:
            self.groups[key] = UnreadableGroup(packet)
        if not packet.port:
            self.run_length = self.run_length + 1 if packet.frame == self._run_end_frame + 1 else 1
            self._run_end_frame = packet.frame
