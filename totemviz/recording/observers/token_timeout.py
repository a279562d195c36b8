"""Estimation of the token timeout if a capture has no corosync.conf, and detection of reloads that might change it.

corosync derives an idle ring's token hold time from the token timeout
(`totemconfig.c: totem_volatile_config_read`), so the holds in a capture reveal the timeout. The two values can also be
set independently, so the estimate is used only for inference and is never shown.
"""

import re
from collections.abc import Iterator
from itertools import islice
from statistics import median_low

from totemviz.events.events import WORLD, TimeoutsChanged
from totemviz.protocols.corosync.wire import PREFIX_SERVICES, ReloadConfig
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.config import TotemConfig
from totemviz.recording.observers.findings import Inference
from totemviz.recording.observers.message_table import MessageTable
from totemviz.recording.observers.traffic import Traffic
from totemviz.recording.packets import knet
from totemviz.recording.rules import Rule
from totemviz.units import MS, SECOND

# A pause in an idle ring counts as a hold if its length is between these limits.
MIN_HOLD_NS = 100 * MS
MAX_HOLD_NS = 30 * SECOND

# The estimate is the median of this many holds.
MIN_HOLDS = 3
MAX_HOLDS = 9

_MAX_SCANNED_MESSAGES = 50_000  # A busy ring might never hold the token.
_ROUNDING_MS = 25  # A hold looks a little longer than it is, and real timeouts are round numbers.
_RELOAD = re.compile(re.escape(PREFIX_SERVICES + ReloadConfig.message_id.to_bytes(4, "little")))


def estimate_token_ms(messages: MessageTable, default: TotemConfig) -> int:
    """Return the token timeout that the first holds imply, or that of `default` if there are too few holds."""
    idle_hops = default.seqno_unchanged_const * 2  # Holds begin after this many idle hops in the smallest ring.
    holds_ns = list(islice(_iter_holds_ns(messages, idle_hops), MAX_HOLDS))
    if len(holds_ns) < MIN_HOLDS:
        return default.token_ms
    hold_ms = median_low(holds_ns) / MS
    retransmit_ms = (hold_ms + 10) / 0.8  # Invert corosync's formula, hold = 0.8 * token_retransmit - 10.
    token_ms = retransmit_ms * default.token_ms / default.timeouts_ms["token_retransmit"]
    return round(token_ms / _ROUNDING_MS) * _ROUNDING_MS


def _iter_holds_ns(messages: MessageTable, idle_hops: int) -> Iterator[int]:
    """Yield the length of each pause of a token that has made at least `idle_hops` hops without any message."""
    # These tables are keyed by ring ID, because the captures might cover several partitions.
    idle_from_seqs: dict[bytes, int] = {}  # The token_seq from which the ring counts as idle.
    last_hops: dict[bytes, tuple[int, int]] = {}  # The (Unix time, token_seq) of the latest token.
    has_been_busy = False
    packets = zip(messages.times_ns, messages.types, messages.data, strict=True)
    for time_ns, packet_type, data in islice(packets, _MAX_SCANNED_MESSAGES):
        if packet_type in (knet.PING, knet.PONG, wire.MERGE_DETECT):  # These packets also occur in an idle ring.
            continue
        if packet_type != wire.ORF_TOKEN:
            idle_from_seqs.clear()
            has_been_busy = True
            continue
        token_seq, ring = wire.peek_token_identity(data)
        if ring not in idle_from_seqs:
            # A ring that is idle at the start of the capture is assumed to have been idle for long enough.
            idle_from_seqs[ring] = token_seq + idle_hops if has_been_busy else 0
        last_ns, last_seq = last_hops.get(ring, (0, 0))
        is_idle_hop = idle_from_seqs[ring] <= last_seq < token_seq
        if is_idle_hop and MIN_HOLD_NS < time_ns - last_ns < MAX_HOLD_NS:
            yield time_ns - last_ns
        last_hops[ring] = (time_ns, token_seq)


def find_reload(traffic: Traffic) -> Inference | None:
    """Return an event that makes the timeouts unknown at the first reload of corosync.conf, or None."""
    first_reload = next(traffic.iter_multicasts(_RELOAD), None)
    if first_reload is None:
        return None
    time_ns, _ = first_reload
    return Inference(time_ns, WORLD, TimeoutsChanged({}, {}), Rule.RING)
