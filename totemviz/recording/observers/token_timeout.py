"""Estimation of the token timeout of a capture that comes without corosync.conf.

corosync derives the time for which an idle ring holds the token from the token timeout
(`totemconfig.c: totem_volatile_config_read`), so the holds in a capture reveal the timeout. Both can also be set
independently, which is why the estimate guides only the inference and is never shown.
"""

from __future__ import annotations

from itertools import islice
from statistics import median_low

from totemviz.recording.observers.message_table import MessageTable
from totemviz.recording.packets import knet
from totemviz.totem import wire
from totemviz.totem.config import TotemConfig
from totemviz.units import MS, SECOND

MIN_HOLD_NS, MAX_HOLD_NS = 100 * MS, 30 * SECOND
MIN_HOLDS, MAX_HOLDS = 3, 9
_MAX_SCANNED_MESSAGES = 50_000  # A busy ring might never hold the token.


def estimate_token_ms(messages: MessageTable, default: TotemConfig) -> int:
    """Return the token timeout that the first holds imply, or that of `default` if there are too few holds."""
    holds_ns: list[int] = []
    idle_hops = default.seqno_unchanged_const * 2  # Holds begin after this many idle hops in the smallest ring.
    idle_since_seqs: dict[bytes, int] = {}
    last_hops: dict[bytes, tuple[int, int]] = {}  # The captures can be from the rings of several partitions.
    has_been_busy = False
    for time_ns, data in islice(zip(messages.times_ns, messages.data, strict=True), _MAX_SCANNED_MESSAGES):
        if data[0] == knet.VERSION or data[3] == wire.MERGE_DETECT:
            continue
        if data[3] != wire.ORF_TOKEN:
            idle_since_seqs, has_been_busy = {}, True
            continue
        token_seq, ring = wire.peek_token_identity(data)
        if ring not in idle_since_seqs:
            idle_since_seqs[ring] = token_seq if has_been_busy else -idle_hops
        last_ns, last_seq = last_hops.get(ring, (0, 0))
        if token_seq > last_seq >= idle_since_seqs[ring] + idle_hops and MIN_HOLD_NS < time_ns - last_ns < MAX_HOLD_NS:
            holds_ns.append(time_ns - last_ns)
        last_hops[ring] = time_ns, token_seq
    if len(holds_ns) < MIN_HOLDS:
        return default.token_ms
    retransmit_ms = (median_low(holds_ns[:MAX_HOLDS]) / MS + 10) / 0.8
    token_ms = retransmit_ms * default.token_ms / default.timeouts_ms["token_retransmit"]
    return round(token_ms / 25) * 25  # A hold looks a little longer than it is, and real timeouts are round numbers.
