"""Column-oriented storage of captured messages, which needs far less memory than one object for each message."""

from __future__ import annotations

from array import array
from collections.abc import MutableSequence, Sequence
from itertools import islice
from operator import le
from typing import Any


class MessageTable:
    """Captured messages, pings, and pongs, stored as parallel arrays. A new table is empty, and `append` fills it.

    Attributes:
        times_ns: The Unix time of each message.
        flows: The index in `TrafficCollector.flows` of the pair of addresses between which it traveled.
        seqs: Its knet sequence number, or 0 if it has none.
        repeats: Whether an identical datagram was seen just before.
        data: The decrypted totemsrp message, or the knet packet of a ping or pong.
    """

    def __init__(self) -> None:
        self.times_ns = array("q")
        self.flows = array("I")
        self.seqs = array("H")
        self.repeats = array("B")
        self.data: list[bytes] = []

    def __len__(self) -> int:
        return len(self.data)

    def append(self, time_ns: int, flow: int, seq: int, is_repeat: bool, data: bytes) -> None:
        """Append one row. The arguments are its values in the columns."""
        self.times_ns.append(time_ns)
        self.flows.append(flow)
        self.seqs.append(seq)
        self.repeats.append(is_repeat)
        self.data.append(data)

    def sort(self) -> None:
        """Sort the messages by time, because the frames of a file can be out of order."""
        times_ns = self.times_ns
        is_sorted = all(map(le, times_ns, islice(times_ns, 1, None)))
        if not is_sorted:
            self.keep(sorted(range(len(self)), key=times_ns.__getitem__))

    def keep(self, indexes: Sequence[int]) -> None:
        """Keep only the rows with these indexes, in this order."""
        columns: list[MutableSequence[Any]] = [self.times_ns, self.flows, self.seqs, self.repeats, self.data]
        for column in columns:
            values = column[:]
            del column[:]
            column.extend(map(values.__getitem__, indexes))
