"""Column-oriented storage of captured messages, which needs far less memory than one object for each message.

A *row* is the index of a packet in the table.
"""

from array import array
from collections.abc import MutableSequence, Sequence
from itertools import islice
from operator import le
from typing import Any


class MessageTable:
    """Captured messages, pings, and pongs, stored as parallel arrays. A new table is empty, and `append` fills it.

    Attributes:
        times_ns: The Unix time of each message.
        flow_numbers: The index of each message's flow in `TrafficCollector.flows`.
        types: A totemsrp type (such as `wire.ORF_TOKEN`), `knet.PING`, or `knet.PONG`. These values are all distinct.
        data: The decrypted totemsrp message, or the knet packet of a ping or pong.
        knet_seqs: The knet sequence number, or 0 if the message has none.
        is_duplicate: Whether an identical datagram was seen just before.
    """

    def __init__(self) -> None:
        self.times_ns = array("q")
        self.flow_numbers = array("I")
        self.types = array("B")
        self.data: list[bytes] = []
        self.knet_seqs = array("H")
        self.is_duplicate = array("B")

    def __len__(self) -> int:
        return len(self.data)

    def append(
        self,
        time_ns: int,
        flow_number: int,
        packet_type: int,
        data: bytes,
        knet_seq: int = 0,
        is_duplicate: bool = False,
    ) -> None:
        """Append one row. The arguments are its values in the columns."""
        self.times_ns.append(time_ns)
        self.flow_numbers.append(flow_number)
        self.types.append(packet_type)
        self.data.append(data)
        self.knet_seqs.append(knet_seq)
        self.is_duplicate.append(is_duplicate)

    def sort(self) -> None:
        """Sort the messages by time, because the frames of a file can be out of order."""
        times_ns = self.times_ns
        is_sorted = all(map(le, times_ns, islice(times_ns, 1, None), strict=False))
        if not is_sorted:
            self.keep(sorted(range(len(self)), key=times_ns.__getitem__))

    def keep(self, rows: Sequence[int]) -> None:
        """Keep only these rows, in this order."""
        columns: list[MutableSequence[Any]] = [
            self.times_ns,
            self.flow_numbers,
            self.types,
            self.data,
            self.knet_seqs,
            self.is_duplicate,
        ]
        for column in columns:
            values = column[:]
            del column[:]
            column.extend(map(values.__getitem__, rows))
