"""The retransmit requests in a capture, condensed for the diagnosis."""

from __future__ import annotations

import msgspec

from totemviz.recording.observers.message_table import MessageTable
from totemviz.totem import wire
from totemviz.totem.effects import RingId
from totemviz.units import MS

MAX_SERIES_NS = 200 * MS
"""The longest time that one `RetransmitRequests` covers. A busy ring passes thousands of tokens in a second."""


class RetransmitRequests(msgspec.Struct, gc=False):
    """A series of tokens that were sent to one node, and that all requested the same first message.

    Attributes:
        time_ns: The Unix time at which the messages were first known to be missing.
        node: The ID of the node that the tokens were sent to, which is the one that logs `Retransmit List`.
        seqs: The sequence numbers that the first token requested.
        count: The number of tokens.
    """

    time_ns: int
    node: int
    seqs: tuple[int, ...]
    count: int = 1


class RetransmitRequestLog:
    """A collector for the tokens that request retransmissions. `series` has the result."""

    def __init__(self) -> None:
        self.series: list[RetransmitRequests] = []
        self._latest: dict[int, tuple[int, RetransmitRequests]] = {}
        self._last_requests_ns: dict[tuple[RingId, int], int] = {}

    def scan(self, messages: MessageTable) -> None:
        """Note in advance when each message is last requested, for `is_requested_after`."""
        for time_ns, data in zip(messages.times_ns, messages.data, strict=True):
            if data[3] == wire.ORF_TOKEN and len(data) > wire.TOKEN_SIZE:
                self._last_requests_ns |= dict.fromkeys(wire.decode_token(data).rtr, time_ns)

    def is_requested_after(self, message: wire.Mcast, time_ns: int) -> bool:
        """Return whether a token requests the retransmission of a message after a Unix time."""
        return self._last_requests_ns.get((message.ring_id, message.seq), 0) > time_ns

    def add(self, time_ns: int, node: int, token: wire.Token) -> None:
        """Record a token with at least one request that was sent to the node with the ID `node`.

        `time_ns` is a Unix time at which the requested messages were missing.
        """
        token_seq, latest = self._latest.get(node, (None, None))
        if token_seq == token.token_seq:
            return  # The token itself was resent.
        if latest is not None and latest.seqs[0] == token.rtr[0][1] and time_ns - latest.time_ns < MAX_SERIES_NS:
            latest.count += 1
        else:
            latest = RetransmitRequests(time_ns, node, tuple(seq for _, seq in token.rtr))
            self.series.append(latest)
        self._latest[node] = token.token_seq, latest
