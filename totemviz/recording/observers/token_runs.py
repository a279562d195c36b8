"""Detection of uneventful token visits, which make up most of a capture and are stored in compact form.

A run is a series of visits in which nothing was lost, resent, or held.
"""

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


def find_token_run(traffic: Traffic, start_row: int, end_row: int, node: int) -> list[int]:
    """Find the run at a node that begins with a given token.

    Args:
        traffic: The packets of a capture that was made on the node.
        start_row: The first row of the run. It must be an incoming token without retransmit requests.
        end_row: The row at which to stop searching.
        node: The ID of the node.

    Returns:
        The rows up to the last token that the node forwarded, with one copy of each multicast. The list is empty if
        even the first visit doesn't qualify.
    """
    messages = traffic.messages
    run = _Run(messages.data[start_row], max_visit_ns=traffic.hold_ns // 2)  # A longer visit counts as a hold.
    for row in range(start_row, min(end_row, start_row + MAX_RUN_PACKETS)):
        route = traffic.routes[row]
        data = messages.data[row]
        is_outgoing = route.source == node
        is_incoming = route.target == node and route.source != UNKNOWN
        is_unrelated = is_outgoing == is_incoming  # The packet doesn't travel between this node and a peer.
        if is_unrelated or messages.is_duplicate[row]:
            break
        if messages.types[row] == wire.ORF_TOKEN and len(data) == _TOKEN.size:
            continues_run = run.add_token(row, data, messages.times_ns[row], is_outgoing)
        else:
            continues_run = run.add_multicast(row, data, is_outgoing)
        if not continues_run:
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
        self._message_seq, token_seq, self._ring, _ = _TOKEN.unpack(first_token)
        self._token_seq = token_seq - 1  # The first token is also passed to `add_token` and must count as new.
        self._max_visit_ns = max_visit_ns
        self._has_token = False
        self._arrived_ns = 0
        self._last_multicast = b""

    def add_token(self, row: int, data: bytes, time_ns: int, is_outgoing: bool) -> bool:
        seq, token_seq, ring, retransmits = _TOKEN.unpack(data)
        is_plain = seq == self._message_seq and ring == self._ring and retransmits == _NO_RETRANSMITS
        has_expected_direction = is_outgoing == self._has_token
        if not (is_plain and has_expected_direction and token_seq > self._token_seq):
            return False
        if is_outgoing:
            is_next_hop = token_seq == self._token_seq + 1
            was_held = time_ns - self._arrived_ns >= self._max_visit_ns
            if was_held or not is_next_hop:
                return False
            self.complete_count = len(self.rows) + 1
        else:
            self._arrived_ns = time_ns
        self._has_token = not is_outgoing
        self._token_seq = token_seq
        self._last_multicast = b""
        self.rows.append(row)
        return True

    def add_multicast(self, row: int, data: bytes, is_outgoing: bool) -> bool:
        has_expected_direction = is_outgoing == self._has_token  # Only the token holder sends.
        if len(data) < _MCAST.size or not has_expected_direction:
            return False
        if is_outgoing and data == self._last_multicast:
            return True  # This is the copy for another node.
        expected_fields = (_ORDINARY, self._message_seq + 1, self._ring)
        if _MCAST.unpack_from(data) != expected_fields:
            return False
        self._message_seq += 1
        self._last_multicast = data
        self.rows.append(row)
        return True
