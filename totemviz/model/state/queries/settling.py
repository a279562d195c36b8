"""Determines when a cluster has settled, which means that its faults are expected to have no further effects.

The decision is based on the spans. An *erratic* fault, such as packet loss, has only intermittent effects, so it is
observed for longer.
"""

from totemviz.events.status import Part, State
from totemviz.model.spans.periods import collect_nodes, list_periods, select_spans
from totemviz.model.spans.spans import Span
from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.protocols.pmxcfs.lock_timeouts import LOCK_TIMEOUT_S
from totemviz.sentinels import NO_TIME
from totemviz.units import MS, SECOND

SETTLING_CHECK_NS = 5 * SECOND
"""The interval between checks for whether the cluster has settled."""

QUIET_NS = 60 * SECOND
"""A cluster has settled when nothing has changed for this long, in addition to the waits that are known."""

MAX_SETTLING_NS = 600 * SECOND
"""The longest time to wait after the last fault. Some clusters never settle, for example with heavy packet loss."""

MIN_OBSERVATION_NS = 120 * SECOND
"""The minimum time to observe an erratic fault after the last action. A quiet minute doesn't prove it harmless."""

LONG_OBSERVATION_NS = 900 * SECOND
"""The time to observe an intermittent fault that never ends, unless it has already fenced a node."""

MAX_SHUTDOWN_NS = 2400 * SECOND
"""The longest time to wait for a node to shut down. systemd forces a shutdown after 30 minutes."""

_MAX_FSYNC_WAITS_NS = {State.DISK_SLOW: 1800 * SECOND, State.WAL_FILLING: 3600 * SECOND}
"""How long to wait for the first fsync in each of these states. SQLite calls fsync when its write-ahead log is full."""

_FLAPPING_PARTS = (Part.TOKEN, Part.KNET, Part.CLIENT, Part.FSYNC)
"""The parts that keep changing state while the network or a disk is slow, even if this has no further effect."""


def has_settled(state: ClusterData, faults_end_ns: int, now_ns: int) -> bool:
    """Return whether no further effect is expected. If so, totemviz shows the outcome or ends a headless run.

    Args:
        state: The cluster after the last event up to `now_ns`.
        faults_end_ns: The time by which all faults have been applied and the temporary ones are over.
        now_ns: The current time.
    """
    if state.experiment is not None:
        faults_end_ns = max(faults_end_ns, state.experiment.faults_end_ns)
    faults_end_ns = max(faults_end_ns, _find_last_shutdown_end_ns(state))
    if now_ns < faults_end_ns + QUIET_NS:
        return False
    if _awaits_fsync(state, now_ns):
        return False
    if erratic := list_erratic_faults(state, now_ns):
        if now_ns < faults_end_ns + MIN_OBSERVATION_NS:
            return False
        fenced = _collect_fenced(state, since_ns=min(fault.start_ns for fault in erratic))
        if fenced == state.nodes.keys():  # The fault has no new effects.
            return True
        if not fenced and _is_intermittent(state, erratic) and _get_age_ns(erratic, now_ns) < LONG_OBSERVATION_NS:
            return False
    if now_ns >= faults_end_ns + MAX_SETTLING_NS:
        return True
    return now_ns >= _predict_last_effect_ns(state, faults_end_ns, now_ns) + QUIET_NS


def _find_last_shutdown_end_ns(state: ClusterData) -> int:
    """Return the time by which every node that was asked to shut down is off, or 0 if there is no such node."""
    ends_ns: dict[int, int] = {}
    for span in state.spans:
        action = span.intervention
        if action is not None and action.action == "shutdown" and not action.has_no_effect:
            ends_ns[span.node] = span.start_ns + MAX_SHUTDOWN_NS
        elif span.state in (State.OFF, State.FENCED) and span.node in ends_ns:
            ends_ns[span.node] = min(ends_ns[span.node], span.start_ns)
    return max(ends_ns.values(), default=0)


def _predict_last_effect_ns(state: ClusterData, faults_end_ns: int, now_ns: int) -> int:
    """Return the time by which all past changes and running timers will have taken effect."""
    problems = state.spans.list_problems(now_ns)
    deadlines_ns = [span.status.deadline_ns for span in problems if span.status.deadline_ns is not None]
    periods = list_periods(state.spans, now_ns)
    changes_ns = [period.last_change_ns for period in periods if period.status.part not in _FLAPPING_PARTS]
    last_change_ns = max([faults_end_ns, *changes_ns])
    unreported_deadline_ns = last_change_ns + _get_unreported_wait_ns(state, problems)
    return max([unreported_deadline_ns, *deadlines_ns])


def find_next_check_ns(time_ns: int) -> int:
    """Return the first time after `time_ns` at which a cluster is checked."""
    return (time_ns // SETTLING_CHECK_NS + 1) * SETTLING_CHECK_NS


def list_erratic_faults(state: ClusterData, now_ns: int) -> list[Span]:
    """Return the intermittent faults, such as packet loss. Disk faults on powered-off nodes are excluded."""
    idle_disks = {(nodeid, Part.DISK) for nodeid, node in state.nodes.items() if node.is_powered_off}
    problems = state.spans.list_problems(now_ns)
    return [span for span in problems if span.row.is_erratic and (span.node, span.status.part) not in idle_disks]


def measure_observation_s(state: ClusterData, now_ns: int) -> float | None:
    """Return for how long the erratic faults that still continue have been observed, or None if there are none."""
    erratic = list_erratic_faults(state, now_ns)
    return _get_age_ns(erratic, now_ns) / SECOND if erratic else None


def _get_age_ns(faults: list[Span], now_ns: int) -> int:
    return now_ns - max(fault.start_ns for fault in faults)


def _is_intermittent(state: ClusterData, erratic: list[Span]) -> bool:
    """Return whether any of the faults is more than a constant delay, whose effects don't wait for bad luck."""
    has_jitter = any(link.jitter_ns for link in state.links.values())
    return has_jitter or any(fault.state is not State.DELAYED for fault in erratic)


def _collect_fenced(state: ClusterData, *, since_ns: int) -> set[int]:
    return collect_nodes(span for span in select_spans(state.spans, State.FENCED) if span.start_ns >= since_ns)


def _awaits_fsync(state: ClusterData, now_ns: int) -> bool:
    """Return whether a disk fault will take effect at an fsync, for which the write-ahead log is still filling up."""
    untested_disks = state.experiment.untested_disks if state.experiment else ()
    for problem in state.spans.list_problems(now_ns):
        if problem.state in _MAX_FSYNC_WAITS_NS and problem.node in untested_disks:
            node = state.nodes[problem.node]
            is_filling = not node.is_powered_off and now_ns < node.last_disk_io_ns + QUIET_NS
            if is_filling and now_ns < problem.start_ns + _MAX_FSYNC_WAITS_NS[problem.state]:
                return True
    return False


def _get_unreported_wait_ns(state: ClusterData, problems: list[Span]) -> int:
    """Return the maximum time to wait for delayed effects that have no reported deadline."""
    waits_ns = []
    for nodeid, node in state.nodes.items():
        membership_change_ms = node.token_ms + state.get_timeout_ms(nodeid, "consensus")
        waits_ns.append(membership_change_ms * MS)
    has_ha = any(node.ha_lock_renewed_ns != NO_TIME for node in state.nodes.values())
    if has_ha and any(span.row.precedes_lock_expiry for span in problems):
        waits_ns.append(LOCK_TIMEOUT_S * SECOND)
    return max(waits_ns, default=0)
