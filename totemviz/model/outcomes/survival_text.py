"""Explains that a simulated node survived because of the QDevice's vote, or because HA is off or disarmed.

The outcomes on the screen and in the shell share these clauses. In each function, `periods` covers the whole run.
"""

from collections.abc import Sequence

from totemviz.events.status import Part, State
from totemviz.formatting import pluralize
from totemviz.model.narration.clauses import Phraser
from totemviz.model.spans.periods import collect_nodes, select_spans
from totemviz.model.spans.spans import Span
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.node import STARTUP_NS
from totemviz.protocols.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.units import SECOND

_OFFLINE = (State.OFF, State.FENCED, State.BOOT_STALLED)
_WITHOUT_COROSYNC = (State.COROSYNC_DOWN, State.COROSYNC_EXITED, State.COROSYNC_PAUSED, State.COROSYNC_BLOCKED)
_WITHOUT_PMXCFS = (State.PMXCFS_DOWN, State.PMXCFS_FAILED, State.PMXCFS_PAUSED, State.PMXCFS_BLOCKED)
_WITHOUT_QUORUM = (State.NO_QUORUM, State.AWAITING_QUORUM)


def describe_qdevice_rescue(state: ClusterState, periods: Sequence[Span], since_ns: int, phraser: Phraser) -> str:
    """Return a clause about the nodes that needed the QDevice's vote to keep quorum from `since_ns` on, if any."""
    if state.qdevice is None or state.missing_rules or select_spans(periods, State.QUORUM_FORCED):
        return ""
    absences = select_spans(periods, State.REMOVED, State.FROZEN, *_WITHOUT_QUORUM, *_OFFLINE, *_WITHOUT_COROSYNC)
    absences = [absence for absence in absences if not absence.has_ended(max(since_ns, STARTUP_NS))]
    survivors = [node for nodeid, node in state.nodes.items() if nodeid not in collect_nodes(absences) and node.quorate]
    saved = set()
    removals = select_spans(absences, State.REMOVED, State.NO_QUORUM)
    for time_ns in (removal.start_ns for removal in removals if removal.start_ns >= since_ns):
        absent = collect_nodes(span for span in absences if _is_active_at(span, time_ns))
        votes = sum(node.info.votes for nodeid, node in state.nodes.items() if nodeid not in absent)
        saved |= {node.info.nodeid for node in survivors if votes < node.quorum}
    return f"{phraser.name_nodes(sorted(saved))} kept quorum thanks to the QDevice's vote" if saved else ""


def describe_absent_ha(state: ClusterState, periods: Sequence[Span], since_ns: int, phraser: Phraser) -> str:
    """Return a clause about any nodes that would certainly have been fenced from `since_ns` on if HA were armed.

    Such a node couldn't write to /etc/pve, and so couldn't have renewed its HA lock, for a whole watchdog timeout.
    """
    fenced = collect_nodes(fence for fence in select_spans(periods, State.FENCED) if fence.start_ns >= since_ns)
    candidates = set() if state.missing_rules else {guest.home for guest in state.guests.values()} - fenced
    spared = set()
    for outage in select_spans(periods, State.NO_QUORUM, *_WITHOUT_COROSYNC, *_WITHOUT_PMXCFS):
        is_long = outage.get_duration_ns(phraser.now_ns) >= CLIENT_TIMEOUT_S * SECOND
        is_candidate = is_long and outage.node in candidates and outage.start_ns >= max(since_ns, STARTUP_NS)
        if is_candidate and (cause := _explain_idle_watchdog(state, periods, outage)):
            spared.add(outage.node)
            reason = cause
    if not spared:
        return ""
    if len(spared) > 1 and not fenced:
        return f"{reason}, so no node was fenced"
    verb = pluralize(spared, "wasn't", "weren't")
    return f"{reason}, so {phraser.name_nodes(sorted(spared))} {verb} fenced"


def _explain_idle_watchdog(state: ClusterState, periods: Sequence[Span], outage: Span) -> str:
    """Return a clause about HA if that is why the node's watchdog wasn't armed when an outage began."""
    # A node that has just booted hasn't armed its watchdog yet, and a clean shutdown disarms the watchdog.
    stops = [stop for stop in select_spans(periods, *_OFFLINE) if stop.node == outage.node]
    stops = [stop for stop in stops if stop.start_ns <= outage.start_ns + SECOND]
    if not any(state.spans.get_current(nodeid, Part.HA_DAEMON, "pve-ha-crm") for nodeid in state.nodes):
        return "" if stops else "HA is off"  # The simulator has a CRM only if it uses HA.
    watchdogs = (span for span in state.spans if span.key == (outage.node, Part.WATCHDOG, ""))
    if any(span.state is not State.INACTIVE and _is_active_at(span, outage.start_ns) for span in watchdogs):
        return ""
    for disarmed in select_spans(periods, State.HA_DISARMED):
        if _is_active_at(disarmed, outage.start_ns) and all(stop.has_ended(disarmed.start_ns) for stop in stops):
            return "HA is disarmed" if disarmed.end_ns is None else "HA was disarmed"
    return ""


def _is_active_at(span: Span, time_ns: int) -> bool:
    return span.start_ns <= time_ns and not span.has_ended(time_ns)
