"""Column-oriented storage of captured messages, and detection of uneventful token runs."""

from __future__ import annotations

import struct
from array import array
from collections.abc import MutableSequence, Sequence
from itertools import islice
from operator import itemgetter, le
from typing import Any

from totemviz.totem import wire
from totemviz.trace.events import UNKNOWN

MAX_TOKEN_RUN_MESSAGES = 1024
"""Maximum number of messages to scan for one token run."""

_TOKEN, _NO_RETRANSMITS = struct.Struct("<13xII8x12s8x8s"), bytes(8)
"""The token fields seq, token_seq, ring ID, and the retransmit fields (retrans_flg and rtr length)."""
_MCAST, _ORDINARY = struct.Struct("<3x2s12xI4x12s"), bytes((wire.MCAST, wire.ORDINARY))
"""The multicast fields type and encapsulation, seq, and ring ID."""


class MessageTable:
    """Captured messages, pings, and pongs, stored as parallel arrays. A new table is empty, and `append` fills it.

    Attributes:
        times_ns: The Unix time of each message.
        seqs: The knet sequence number, or 0 if there is none.
        repeats: Whether an identical datagram was seen just before.
        data: The bytes of the message.
        flows: The index in `TrafficCollector.flows` of the pair of addresses between which each message traveled.
    """

    def __init__(self) -> None:
        self.times_ns, self.flows, self.seqs, self.repeats = array("q"), array("I"), array("H"), array("B")
        self.data: list[bytes] = []
        self._columns: tuple[MutableSequence[Any], ...] = self.times_ns, self.flows, self.seqs, self.repeats, self.data

    def append(self, time_ns: int, flow: int, seq: int, is_repeat: bool, data: bytes) -> None:
        """Append one message, ping, or pong.

        Args:
            time_ns: The Unix time at which it was captured.
            flow: The index in `TrafficCollector.flows` of the pair of addresses between which it traveled.
            seq: Its knet sequence number, or 0 if it has none.
            is_repeat: Whether an identical datagram was seen just before.
            data: The decrypted totemsrp message, or the knet packet of a ping or pong.
        """
        self.times_ns.append(time_ns)
        self.flows.append(flow)
        self.seqs.append(seq)
        self.repeats.append(is_repeat)
        self.data.append(data)

    def discard_first(self, count: int) -> None:
        """Discard the first `count` messages."""
        for column in self._columns:
            del column[:count]

    def sort(self) -> None:
        """Sort the messages by time, because the frames of a file can be out of order."""
        times = self.times_ns
        if not all(map(le, times, islice(times, 1, None))):
            rows = sorted(zip(*self._columns, strict=True), key=itemgetter(0))
            for column, values in zip(self._columns, zip(*rows, strict=True), strict=True):
                del column[:]
                column.extend(values)

    def find_token_run(self, start: int, end: int, node: int, sources: Sequence[int], max_visit_ns: int) -> list[int]:
        """Find a series of token visits at one node in which nothing was lost, requested again, or retransmitted.

        A visit lasts from the arrival of the token at the node until the node forwards it.

        Args:
            start: The index of the message that begins the series, which must be a token that arrives at the node.
            end: The index at which to stop searching.
            node: The ID of the node that made the capture.
            sources: The node ID of each flow's sender, or `UNKNOWN`, by flow index.
            max_visit_ns: A visit that takes at least this long ends the series.

        Returns:
            The indexes of the messages up to the last token that the node forwarded, with one copy of each multicast.
            The list is empty if even the first visit doesn't qualify.
        """
        data, flows, times_ns = self.data, self.flows, self.times_ns
        seq, number, ring, _ = _TOKEN.unpack_from(data[start])
        indexes: list[int] = []
        arrived_ns = complete_count = 0
        number -= 1
        for index in range(start, min(end, start + MAX_TOKEN_RUN_MESSAGES)):
            message, source, last = data[index], sources[flows[index]], number
            if source == UNKNOWN or self.repeats[index]:
                break
            if len(message) == _TOKEN.size and message[3] == wire.ORF_TOKEN:
                token_seq, number, message_ring, retransmit_fields = _TOKEN.unpack(message)
                if message_ring != ring or retransmit_fields != _NO_RETRANSMITS or token_seq != seq:
                    break
                if source != node:
                    if arrived_ns or number <= last:
                        break
                    arrived_ns = times_ns[index]
                elif not arrived_ns or number != last + 1 or times_ns[index] - arrived_ns >= max_visit_ns:
                    break
                else:
                    arrived_ns, complete_count = 0, len(indexes) + 1
            elif len(message) >= _MCAST.size and (source == node) == (arrived_ns > 0):
                kind, message_seq, message_ring = _MCAST.unpack_from(message)
                if message_seq == seq and source == node and message == data[indexes[-1]]:
                    continue  # A copy of the same multicast for another node.
                if kind != _ORDINARY or message_ring != ring or message_seq != seq + 1:
                    break
                seq = message_seq
            else:
                break
            indexes.append(index)
        return indexes[:complete_count]
