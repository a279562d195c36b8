"""Selection of the event that the "Explain why" command explains."""

from __future__ import annotations

from totemviz.analysis.history import History
from totemviz.analysis.history.incident_steps import IncidentStep, StepRole
from totemviz.corosync.effects import ConfigReloaded
from totemviz.narration.statements.guests import SHOW_RECOVERY_NS
from totemviz.narration.statements.quorum import SHOW_LOST_WRITE_NS
from totemviz.state.facts import BLOCKED_STATUSES, DUPLICATE_STATUSES, GUEST_OUTAGES, Component, FactKey, Status
from totemviz.totem.effects import Log
from totemviz.trace import events as ev
from totemviz.units import SECOND

DIRECT_EFFECT_NS = SECOND
"""For this long after an intervention or a step of an incident, even a routine event that it caused is of interest."""

RESULT_NS = 60 * SECOND
"""The longest time from a harmless intervention to its result. The HA daemons need several rounds to move a guest."""

MAX_SEARCH_STEPS = 500


def find_event_to_explain(history: History, current_id: int, picked_id: int = -1) -> int:
    """Return the ID of the event whose causes the Timeline view should explain.

    This is the current event if the user picked it, or if it directly follows from an intervention or an incident.
    Otherwise, the current event is routine, and the result is whichever came last: a step of an incident, or the result
    of an intervention. A problem that remains takes precedence over a repair, a rejoin, or an intervention without a
    result. The restart of a guest takes precedence over a repair or a rejoin for as long as the headline reports it. If
    nothing at all has happened, the result is the current event again.

    Args:
        history: The history of the run, which must be up to date.
        current_id: The ID of the event at the cursor.
        picked_id: The ID of an event that the user selected, or -1.
    """
    timeline, graph = history.timeline, history.graph
    if current_id in (-1, picked_id) or current_id in history.data.chain.by_event:
        return current_id
    current = timeline[current_id]
    if isinstance(current.body, ev.Intervened):
        return current_id
    earlier = [step for step in history.steps if step.event_id <= current_id]
    if loss := _find_recent_loss(earlier, current.time_ns):
        return loss.event_id
    steps = [step.event_id for step in earlier if not (history.data.is_simulation and _is_side_effect(step))]
    latest_id = max([graph.find_last_intervention(current), *steps])
    if latest_id < 0:
        return current_id
    latest = timeline[latest_id]

    def follows(event: ev.Event) -> bool:
        return any(cause.id == latest_id for cause, _ in graph.trace_back(event.id, MAX_SEARCH_STEPS))

    def is_due_to_action(result: ev.Event) -> bool:
        if not isinstance(result.body, ev.WriteFinished):
            return follows(result)
        # The result of a write can also be due to an earlier action, such as a slow network.
        return any(isinstance(cause.body, ev.Intervened) for cause, _ in graph.trace_back(result.id, MAX_SEARCH_STEPS))

    if isinstance(latest.body, ev.NodeFenced) and current.time_ns == latest.time_ns:
        return latest_id  # If no node is left, the processes that the reset has ended remain the last events.
    if current.time_ns - latest.time_ns <= DIRECT_EFFECT_NS and not isinstance(current.body, Log) and follows(current):
        return current_id
    recurring = [
        step.event_id
        for step in earlier
        if step.is_problem and any(latest.time_ns < time_ns <= current.time_ns for time_ns in step.repeats_ns)
    ]
    step = history.data.chain.by_event.get(latest_id)
    if step is not None and step.is_recovery:
        restarts = [
            one.event_id
            for one in earlier
            if one.kind == "guest_restarted" and current.time_ns - one.time_ns < SHOW_RECOVERY_NS
        ]
        if topics := _list_open_problems(history, current) or recurring or restarts:
            return max(topics)
    if not isinstance(latest.body, ev.Intervened):
        return latest_id
    end_id = min(current_id, timeline.position_at(latest.time_ns + RESULT_NS))
    events = [*timeline.iter_range(latest_id, end_id + 1, routine=False)]
    results = (event for event in reversed(events) if _is_result(event.body) and is_due_to_action(event))
    is_writing = any(isinstance(event.body, ev.WriteStarted) and event.cause == latest_id for event in events)
    remaining = recurring or (_list_obstacles(history, latest.node, current) if is_writing else [])
    return next((event.id for event in results), max(remaining, default=latest_id))


def _list_obstacles(history: History, nodeid: int, current: ev.Event) -> list[int]:
    """Return the IDs of the events that left pmxcfs or corosync on a node unable to handle writes."""
    keys = FactKey(nodeid, Component.PMXCFS), FactKey(nodeid, Component.COROSYNC)
    changes = (change for change in history.data.facts.changes if change.time_ns <= current.time_ns)
    latest = {change.key: change for change in changes if change.key in keys}
    stuck = (change.event for change in latest.values() if change.fact.status in {Status.FAILED, *BLOCKED_STATUSES})
    return [event.id for event in stuck if event is not None and event.id <= current.id]


def _find_recent_loss(steps: list[IncidentStep], now_ns: int) -> IncidentStep | None:
    """Return the step for a lost write that the headline still reports, unless the user injected a fault after it."""
    known = (step for step in steps if step.known_ns <= now_ns)
    for step in sorted(known, key=lambda step: (step.known_ns, step.order), reverse=True):
        if step.kind == "write_lost":
            return step if now_ns - step.known_ns < SHOW_LOST_WRITE_NS else None
        if step.type.role is StepRole.ACTION and not step.is_recovery:
            break
    return None


def _is_side_effect(step: IncidentStep) -> bool:
    """Return whether a step is an unexplained change of the HA master, or a retransmit that no action forced."""
    if step.kind == "master_changed":
        return not step.causes
    return step.kind == "messages_resent" and not any(
        cause.kind in ("drop_message", "drop_packet", "partition_one_way") for cause in step.causes
    )


def _list_open_problems(history: History, current: ev.Event) -> list[int]:
    """Return the IDs of the events behind the guests that are down or run twice, and the watchdogs that count down."""
    outages: dict[FactKey, int] = {}
    threatened: set[int | str] = set()
    for change in (change for change in history.data.facts.changes if change.time_ns <= current.time_ns):
        if change.key.component is Component.WATCHDOG:
            (threatened.add if change.fact.status is Status.COUNTING_DOWN else threatened.discard)(change.key.owner)
        elif change.fact.status not in GUEST_OUTAGES | DUPLICATE_STATUSES:
            outages.pop(change.key, None)
        elif change.event is not None:
            outages.setdefault(change.key, change.event.id)
    down = {key.owner for key in outages}
    problems = (step for step in history.steps if step.is_problem)
    threats = (step.event_id for step in problems if threatened.intersection(step.nodes) or down & {*step.guests})
    stops = (history.graph.find_guest_stop(str(guest), current) for guest in down)
    return [event_id for event_id in (*outages.values(), *stops, *threats) if event_id <= current.id]


def _is_result(body: ev.Body) -> bool:
    """Return whether an intervention that causes no incident can end with such an event."""
    if isinstance(body, ev.WriteFinished):
        return body.write > 0
    if isinstance(body, ev.ProcessStarted):
        return body.process in ("corosync", "pmxcfs")
    return isinstance(body, ev.GuestStarted | ev.GuestStopped | ev.ToolAnswered | ConfigReloaded)
