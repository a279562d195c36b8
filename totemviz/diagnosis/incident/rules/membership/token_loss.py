"""The rule for a token timeout, which starts a membership change."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.diagnosis.incident.finding import (
    Finding,
    make_finding,
    register_host_rule,
)
from totemviz.diagnosis.incident.rules.membership.departures import (
    has_only_unannounced_stops,
)
from totemviz.diagnosis.incident.rules.ring_instability import (
    find_next_ring,
    summarize_retransmits,
)
from totemviz.diagnosis.incident.time_windows import (
    FAILOVER_S,
    SAME_MOMENT_S,
    get_failure_detection_s,
)
from totemviz.logcatalog.matcher import catalog
from totemviz.replay.logs.node_history import HostLog, LogHistory, parse_number
from totemviz.units import SECOND


@register_host_rule("token_lost")
def detect_token_loss(history: LogHistory, host: HostLog) -> Iterator[Finding]:
    """Detect that the token timed out, so corosync started to form a new membership.

    The rule yields one finding for each occurrence in the log.
    """
    lost = sorted(
        host.iter_entries(*catalog.TOKEN_LOST, *catalog.TOKEN_LOST_BEFORE_31), key=lambda entry: entry.time_ns
    )
    # The reset of a peer explains a timeout, even if the log ends before a membership names that peer.
    peers = (other for other in history.hosts if lost and other is not host)
    resets_ns = [entry.time_ns for other in peers for entry in other.iter_entries(*catalog.WATCHDOG_FIRES)]
    reach_ns = get_failure_detection_s(history) * SECOND if resets_ns else 0
    for entry in lost or host.iter_entries(*catalog.TOKEN_LOST_IN_OPERATIONAL):
        token_ms, consensus_ms = map(parse_number, entry.values) if entry.template in catalog.TOKEN_LOST else (0.0, 0.0)
        case = "with_timeouts" if token_ms and consensus_ms else ""
        if host.select(*catalog.NOT_SCHEDULED).has_any_within(entry.time_ns, SAME_MOMENT_S, SAME_MOMENT_S):
            case = "after_pause"
        ring = find_next_ring(host, entry, FAILOVER_S)
        start = host.starts.find_first_since(entry.time_ns + 1)
        ring = None if ring is not None and start is not None and start.time_ns <= ring.time_ns else ring
        later_ms = (ring.time_ns - entry.time_ns) / 1e6 if ring is not None else None
        was_planned = ring is not None and has_only_unannounced_stops(history, host, ring)
        yield make_finding(
            [host.name],
            [entry],
            "after_stop" if was_planned else case,
            summarize_retransmits(host, entry),
            caused_by=("node_left_in_order",) if was_planned else None,
            is_resolved=any(0 < entry.time_ns - time_ns <= reach_ns for time_ns in resets_ns),
            token_ms=round(token_ms),
            consensus_ms=round(consensus_ms),
            delay=later_ms,
            total_timeout=token_ms + consensus_ms,
        )
