"""Measures the outcome of a simulation.

This module extends the outcome that is computed for recordings, which is built from the spans. A simulation can also
show what didn't happen, and by what margin.
"""

from msgspec.structs import replace

from totemviz.events.events import Event
from totemviz.events.status import Part, State
from totemviz.model.narration.clauses import Phraser
from totemviz.model.outcomes.close_calls import judge_run
from totemviz.model.outcomes.measurements import measure_watchdog_margins_s, measure_writes
from totemviz.model.outcomes.outcome import Outcome
from totemviz.model.outcomes.outcome_builder import build_outcome
from totemviz.model.outcomes.simulation_summary import complete_summary
from totemviz.model.outcomes.verdict import Verdict
from totemviz.model.spans.periods import list_candidate_faults, list_periods, select_spans
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.settling import measure_observation_s
from totemviz.protocols.ha.daemon_base import ROUND_S
from totemviz.session.omissions import list_caveats
from totemviz.session.simulation import Simulation
from totemviz.sim.scenario import READY_TIME
from totemviz.units import SECOND

_HANG_STATES = (State.PMXCFS_BLOCKED, State.PMXCFS_PAUSED, State.FROZEN, State.WATCHDOG_OVERDUE)
"""The states in which HA can wait without being in a write. An overdue watchdog shows a wait for any reason."""

_LAST_UPDATE_NS = 2 * ROUND_S * SECOND
"""A healthy watchdog was last updated less than this long before a fault."""


def measure_outcome(session: Simulation, since_ns: int = 0) -> Outcome:
    """Return the outcome of a simulation at its cursor, without repeats. It covers the time from `since_ns` on."""
    state = session.cursor.state
    now_ns = session.cursor_time_ns
    faults_ns = [applied.at for applied in session.world.applied if since_ns <= applied.at <= now_ns]
    started_ns = max(since_ns, min([_find_end_of_startup_ns(state, now_ns), *faults_ns]))
    outcome = build_outcome(state, now_ns, since_ns=started_ns)
    outcome = _add_memberships(outcome, state, started_ns)
    session.history.update(now_ns)
    events = [
        event for event in session.history.measured_events if since_ns - _LAST_UPDATE_NS <= event.time_ns <= now_ns
    ]
    # A fault at time 0 is part of the setup, so in that case, start measuring after the cluster has booted.
    outcome = _add_measurements(outcome, session, events, since_ns=min(faults_ns, default=0) or READY_TIME)
    caveats = list_caveats(state, Phraser.with_host_names(state, now_ns), since_ns)
    verdict = _judge_run(outcome, state, since_ns, now_ns)
    outcome = replace(outcome, verdict=verdict, **caveats._asdict())
    return replace(outcome, summary=complete_summary(outcome, state, now_ns))


def _judge_run(outcome: Outcome, state: ClusterState, since_ns: int, now_ns: int) -> Verdict:
    periods = [period for period in list_periods(state.spans, now_ns) if not period.has_ended(since_ns)]
    start_id = min((span.id for span in state.spans if span.start_ns >= since_ns), default=None)
    faults = list_candidate_faults(state.spans, periods, start_id)
    hangs = select_spans(periods, State.PMXCFS_BLOCKED)
    survived = (hang for hang in hangs if state.nodes[hang.node].info.name not in outcome.fenced)
    longest_hang_ns = max((hang.get_duration_ns(now_ns) for hang in survived), default=0)
    return judge_run(outcome, faults, longest_hang_ns / SECOND, measure_observation_s(state, now_ns))


def _find_end_of_startup_ns(state: ClusterState, now_ns: int) -> int:
    """Return when the last node first had quorum, or `now_ns` if a node is still waiting for it."""
    quorate_ns: dict[int, int] = {}
    for span in state.spans:
        if span.status.part is Part.QUORUM and span.state is State.OK:
            quorate_ns.setdefault(span.node, span.start_ns)
    return max(quorate_ns.get(nodeid, now_ns) for nodeid in state.nodes)


def _add_memberships(outcome: Outcome, state: ClusterState, started_ns: int) -> Outcome:
    partitions: dict[tuple[int, ...], list[str]] = {}
    kept_quorum = []
    with_qdevice_vote = []
    quorate = set(outcome.quorate) - set(outcome.hanging)  # A hung corosync can't notice that it has lost quorum.
    for nodeid, node in sorted(state.nodes.items()):
        name = node.info.name
        has_quorum_status = name in outcome.quorate or name in outcome.inquorate
        if has_quorum_status and node.members:
            partitions.setdefault(node.members, []).append(name)
        quorum = state.spans.get_current(nodeid, Part.QUORUM)
        if name in quorate and quorum is not None and quorum.start_ns <= started_ns:
            kept_quorum.append(name)
        if state.spans.get_state(nodeid, Part.QDEVICE) is State.OK:
            with_qdevice_vote.append(name)
    return replace(
        outcome,
        partitions=tuple(map(tuple, partitions.values())),
        kept_quorum=tuple(kept_quorum),
        qdevice_votes_for=None if state.qdevice is None else tuple(with_qdevice_vote),
    )


def _add_measurements(outcome: Outcome, session: Simulation, events: list[Event], *, since_ns: int) -> Outcome:
    """Add the figures that spans don't have. Waits are measured from `since_ns` on."""
    state = session.cursor.state
    now_ns = session.cursor_time_ns
    hangs = [span for span in select_spans(state.spans, *_HANG_STATES) if not span.has_ended(since_ns)]
    longest_hang_ns = max((hang.get_duration_ns(now_ns) for hang in hangs), default=0)
    margins_s = {}
    for nodeid, margin_s in sorted(measure_watchdog_margins_s(events, now_ns).items()):
        node = state.nodes[nodeid]
        has_expired = margin_s == 0
        if has_expired or not node.is_powered_off:
            margins_s[node.info.name] = margin_s
    survivor_margins_s = [margin_s for margin_s in margins_s.values() if margin_s != 0]
    timeouts_s = {node.info.name: node.token_ms / 1000 for node in state.nodes.values()}
    return replace(
        outcome,
        has_ha=session.world.has_ha,
        downtime_s=dict.fromkeys(sorted(state.guests), 0.0) | outcome.downtime_s,
        watchdog_margin_s=min(survivor_margins_s, default=None),
        watchdog_margins_s=margins_s,
        writes=measure_writes(events, since_ns, now_ns, has_ha=session.world.has_ha, longest_hang_ns=longest_hang_ns),
        longest_token_wait_s=session.history.series.token_waits.get_peak(min(since_ns, now_ns), now_ns) / SECOND,
        token_timeout_s=min(timeouts_s.values()),
        token_timeouts_s=timeouts_s,
    )
