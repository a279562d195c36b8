"""A CPG client for both real and totemviz nodes, which sends messages and prints what it receives."""

import os
import time
import zlib
from collections.abc import Iterable

GROUP = "totemviz"
MIN_GROUP_SIZE = 3
"""The number of members that must join the group before any of them sends."""

BURST_INTERVAL_S = 0.05
BURST_SIZE = 10


class CpgMember:
    """A group member that prints one line for each new ring, for each delivered message, and when it has joined."""

    def __init__(self) -> None:
        self._sent_count = 0
        self._has_joined = False
        self._is_sending = False
        self._next_s = 0.0

    def on_ring(self, ring_id: str, members: Iterable[int]) -> None:
        print("ring", ring_id, *sorted(members), flush=True)

    def on_group_change(self, size: int) -> None:
        if not self._has_joined:
            self._has_joined = True
            print("joined", flush=True)
        self._is_sending = self._is_sending or size == MIN_GROUP_SIZE

    def on_message(self, nodeid: int, message: bytes) -> None:
        print("message", nodeid, f"{len(message)}:{zlib.crc32(message):08x}", flush=True)

    def next_messages(self) -> list[bytes]:
        """Return the next burst of messages if it is due. The sizes vary to test packing and fragmentation."""
        if not self._is_sending or time.monotonic() < self._next_s:
            return []
        self._next_s = time.monotonic() + BURST_INTERVAL_S
        numbers = range(self._sent_count, self._sent_count + BURST_SIZE)
        self._sent_count += BURST_SIZE
        return [b"%d/%d " % (os.getpid(), number) * (1 + number**2 % 400) for number in numbers]
