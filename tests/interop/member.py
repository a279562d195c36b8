"""A member of a CPG group, whichever daemon it is a client of: it talks, and writes down what it hears."""

from __future__ import annotations

import os
import time
import zlib
from collections.abc import Iterable

GROUP = "totemviz"
PARTY = 3
"""So many must be in the group before anybody speaks."""

PAUSE_S, BURST = 0.05, 10


class Member:
    """One line on standard output for each ring and each message."""

    def __init__(self) -> None:
        self._said = 0
        self._talks = False
        self._next_s = 0.0

    def sees_ring(self, ring_id: str, members: Iterable[int]) -> None:
        print("ring", ring_id, *sorted(members), flush=True)

    def sees_group(self, size: int) -> None:
        self._talks = self._talks or size == PARTY

    def hears(self, nodeid: int, message: bytes) -> None:
        print("message", nodeid, f"{len(message)}:{zlib.crc32(message):08x}", flush=True)

    def speaks(self) -> list[bytes]:
        """A few messages now and then, of many sizes: several fit into a packet, or one needs several packets."""
        if not self._talks or time.monotonic() < self._next_s:
            return []
        self._next_s = time.monotonic() + PAUSE_S
        numbers = range(self._said, self._said + BURST)
        self._said += BURST
        return [b"%d/%d " % (os.getpid(), number) * (1 + number**2 % 400) for number in numbers]
