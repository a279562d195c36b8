"""The messages of a recording as columns, and where among them all is well."""

from __future__ import annotations

import struct
from array import array
from collections.abc import MutableSequence, Sequence
from itertools import islice
from operator import itemgetter, le
from typing import Any

from totemviz.totem import wire
from totemviz.trace.events import UNKNOWN

TURNS_MAX = 1024
"""So many messages are looked at, and told, at once."""

_TOKEN, _NOTHING = struct.Struct("<13xII8x12s8x8s"), bytes(8)
"""seq, token_seq, ring, and what it asks for: retrans_flg and the length of its rtr list."""
_MCAST, _ORDINARY = struct.Struct("<3x2s12xI4x12s"), bytes((wire.MCAST, wire.ORDINARY))
"""Type and encapsulation, seq, ring."""


class Messages:
    """Messages and knet's pings as columns: when, in which flow, knet's number of the packet (0: none), whether just
    this came a moment before, and the bytes.
    """

    def __init__(self) -> None:
        self.times_ns, self.flows, self.seqs, self.again = array("q"), array("I"), array("H"), array("B")
        self.data: list[bytes] = []
        self._columns: tuple[MutableSequence[Any], ...] = self.times_ns, self.flows, self.seqs, self.again, self.data

    def append(self, time_ns: int, flow: int, seq: int, again: bool, data: bytes) -> None:
        """Keep one."""
        self.times_ns.append(time_ns)
        self.flows.append(flow)
        self.seqs.append(seq)
        self.again.append(again)
        self.data.append(data)

    def forget(self, count: int) -> None:
        """The first of them are not needed any more."""
        for column in self._columns:
            del column[:count]

    def sort(self) -> None:
        """Bring them in order of time: the frames of a file may be in disorder."""
        times = self.times_ns
        if not all(map(le, times, islice(times, 1, None))):
            rows = sorted(zip(*self._columns, strict=True), key=itemgetter(0))
            for column, values in zip(self._columns, zip(*rows, strict=True), strict=True):
                del column[:]
                column.extend(values)

    def turns(self, at: int, end: int, node: int, sources: Sequence[int], within_ns: int) -> list[int]:
        """From a token that comes to ``node`` on: the places of all that is the next in order, without the copies of a
        message, up to the last token that the node passed on at once. Nothing was asked for, lost, or sent again.

        ``sources``: who sends in each flow, UNKNOWN where that does not show.
        """
        data, flows, times_ns = self.data, self.flows, self.times_ns
        seq, number, ring, _ = _TOKEN.unpack_from(data[at])
        found: list[int] = []
        came_ns = whole = 0
        number -= 1
        for place in range(at, min(end, at + TURNS_MAX)):
            one, source, last = data[place], sources[flows[place]], number
            if source == UNKNOWN or self.again[place]:
                break
            if len(one) == _TOKEN.size and one[3] == wire.ORF_TOKEN:
                token_seq, number, its_ring, asks = _TOKEN.unpack(one)
                if its_ring != ring or asks != _NOTHING or token_seq != seq:
                    break
                if source != node:
                    if came_ns or number <= last:
                        break
                    came_ns = times_ns[place]
                elif not came_ns or number != last + 1 or times_ns[place] - came_ns >= within_ns:
                    break
                else:
                    came_ns, whole = 0, len(found) + 1
            elif len(one) >= _MCAST.size and (source == node) == (came_ns > 0):
                kind, its_seq, its_ring = _MCAST.unpack_from(one)
                if its_seq == seq and source == node and one == data[found[-1]]:
                    continue  # to the next node
                if kind != _ORDINARY or its_ring != ring or its_seq != seq + 1:
                    break
                seq = its_seq
            else:
                break
            found.append(place)
        return found[:whole]
