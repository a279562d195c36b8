"""Determines when a cluster has settled, which means that its faults are expected to have no further effects."""

from __future__ import annotations

from totemviz.events.status import Part
from totemviz.model.state.cluster_data import ClusterData
from totemviz.model.state.periods import list_periods
from totemviz.model.state.spans import Span
from totemviz.protocols.pmxcfs.lock_timeouts import LOCK_TIMEOUT_S
from totemviz.units import MS, SECOND

SETTLING_CHECK_NS = 5 * SECOND
"""The interval between checks for whether the cluster has settled."""

QUIET_NS = 60 * SECOND
"""A cluster has settled when nothing has changed for this long, in addition to the waits that are known."""

MAX_SETTLING_NS = 600 * SECOND
"""The longest time to wait after the last fault. Some clusters never settle, for example with heavy packet loss."""

_RESTLESS_PARTS = (Part.TOKEN, Part.KNET, Part.CLIENT, Part.FSYNC)
"""The parts that keep changing state while the network or a disk is slow, even if this has no further effect."""


def has_settled(state: ClusterData, faults_end_ns: int, now_ns: int) -> bool:
    """Return whether no further effect is expected.

    Args:
        state: The cluster after the last event up to `now_ns`.
        faults_end_ns: The time by which all faults have been applied and the temporary ones are over.
        now_ns: The current time.
    """
    if now_ns < faults_end_ns + QUIET_NS:
        return False
    if now_ns >= faults_end_ns + MAX_SETTLING_NS:
        return True
    problems = state.spans.list_problems(now_ns)
    deadlines_ns = [span.status.deadline_ns or 0 for span in problems]
    changes_ns = [
        period.end_ns or period.start_ns
        for period in list_periods(state.spans, now_ns)
        if period.status.part not in _RESTLESS_PARTS
    ]
    last_change_ns = max([faults_end_ns, *changes_ns]) + _get_unreported_wait_ns(state, problems)
    return now_ns >= max([last_change_ns, *deadlines_ns]) + QUIET_NS


def find_next_check_ns(time_ns: int) -> int:
    """Return the first time after `time_ns` at which a cluster is checked."""
    return (time_ns // SETTLING_CHECK_NS + 1) * SETTLING_CHECK_NS


def _get_unreported_wait_ns(state: ClusterData, problems: list[Span]) -> int:
    """Return the maximum time to wait for delayed effects that have no reported deadline."""
    waits_ns = [
        (node.token_ms + state.get_timeout_ms(nodeid, "consensus")) * MS for nodeid, node in state.nodes.items()
    ]
    has_ha = any(node.ha_lock_renewed_ns >= 0 for node in state.nodes.values())
    if has_ha and any(span.row.precedes_lock_expiry for span in problems):
        waits_ns.append(LOCK_TIMEOUT_S * SECOND)
    return max(waits_ns, default=0)
