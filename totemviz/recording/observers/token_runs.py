"""Detection of uneventful token visits, which make up most of a capture and are stored in compact form."""

from __future__ import annotations

import struct

from totemviz.events.events import UNKNOWN
from totemviz.protocols.totem import wire
from totemviz.recording.observers.traffic import Traffic

MAX_RUN_PACKETS = 1024

_TOKEN = struct.Struct("<13xII8x12s8x8s")
"""The token fields seq, token_seq, ring ID, and the retransmit fields (retrans_flg and the length of rtr)."""
_NO_RETRANSMITS = bytes(8)

_MCAST = struct.Struct("<3x2s12xI4x12s")
"""The multicast fields type and encapsulation, seq, and ring ID."""
_ORDINARY = bytes((wire.MCAST, wire.ORDINARY))


def find_token_run(traffic: Traffic, start: int, end: int, node: int) -> list[int]:
    """Find a series of token visits at a node in which nothing was lost, resent, or held.

    Args:
        traffic: The packets of a capture that was made on the node.
        start: The row that begins the series, which must be a token without requests that arrives at the node.
        end: The row at which to stop searching.
        node: The ID of the node.

    Returns:
        The rows up to the last token that the node forwarded, with one copy of each multicast. The list is empty if
        even the first visit doesn't qualify.
    """
    messages = traffic.messages
    run = _Run(messages.data[start], traffic.hold_ns // 2)
    for row in range(start, min(end, start + MAX_RUN_PACKETS)):
        route = traffic.routes[row]
        data = messages.data[row]
        is_outgoing = route.source == node
        is_incoming = route.target == node and route.source != UNKNOWN
        if is_outgoing == is_incoming or messages.is_duplicate[row]:
            break
        if messages.types[row] == wire.ORF_TOKEN and len(data) == _TOKEN.size:
            fits = run.add_token(row, data, messages.times_ns[row], is_outgoing)
        else:
            fits = run.add_multicast(row, data, is_outgoing)
        if not fits:
            break
    return run.rows[: run.complete_count]


class _Run:
    """A growing series of visits. Each method returns whether its packet continues the series.

    Attributes:
        rows: The packets of the series so far.
        complete_count: The number of those packets up to the end of the last complete visit.
    """

    def __init__(self, first_token: bytes, max_visit_ns: int) -> None:
        self.rows: list[int] = []
        self.complete_count = 0
        self._seq, token_seq, self._ring, _ = _TOKEN.unpack(first_token)
        self._token_seq = token_seq - 1
        self._max_visit_ns = max_visit_ns
        self._has_token = False
        self._arrived_ns = 0
        self._last_multicast = b""

    def add_token(self, row: int, data: bytes, time_ns: int, is_outgoing: bool) -> bool:
        seq, token_seq, ring, retransmits = _TOKEN.unpack(data)
        is_plain = seq == self._seq and ring == self._ring and retransmits == _NO_RETRANSMITS
        is_next = is_outgoing == self._has_token and token_seq > self._token_seq
        if not (is_plain and is_next):
            return False
        if not is_outgoing:
            self._arrived_ns = time_ns
        elif token_seq == self._token_seq + 1 and time_ns - self._arrived_ns < self._max_visit_ns:
            self.complete_count = len(self.rows) + 1
        else:
            return False
        self._has_token = not is_outgoing
        self._token_seq = token_seq
        self._last_multicast = b""
        self.rows.append(row)
        return True

    def add_multicast(self, row: int, data: bytes, is_outgoing: bool) -> bool:
        if len(data) < _MCAST.size or is_outgoing != self._has_token:
            return False
        if is_outgoing and data == self._last_multicast:
            return True  # This is the copy for another node.
        if _MCAST.unpack_from(data) != (_ORDINARY, self._seq + 1, self._ring):
            return False
        self._seq += 1
        self._last_multicast = data
        self.rows.append(row)
        return True
