"""Selection of the event that the "Explain why" command explains."""

from __future__ import annotations

from collections.abc import Iterable

from totemviz.analysis.causal_rules.network import is_random_loss
from totemviz.analysis.causal_rules.watchdog import HA_DELAY_NS
from totemviz.analysis.history import History
from totemviz.analysis.history.incident_steps import IncidentStep, StepRole
from totemviz.corosync.effects import ConfigReloaded
from totemviz.narration.statements import Statement, guests, nodes, quorum, ring, watchdog
from totemviz.narration.statements.selection import MERGE_DETECT, NarrationTopics, select_statements
from totemviz.state.cluster import ClusterState
from totemviz.state.fact_log import FactChange
from totemviz.state.facts import BLOCKED_STATUSES, DUPLICATE_STATUSES, GUEST_OUTAGES, Component, FactKey, Status
from totemviz.totem.effects import Log, TokenPassed
from totemviz.trace import events as ev
from totemviz.units import SECOND

DIRECT_EFFECT_NS = SECOND
"""For this long after an intervention or a step of an incident, even a routine event that it caused is of interest."""

RESULT_NS = 60 * SECOND
"""The longest time from a harmless intervention to its result. The HA daemons need several rounds to move a guest."""

NEWS_NS = 10 * SECOND
"""For this long, a new fault or its latest effect takes precedence over a pending reset."""

MAX_SEARCH_STEPS = 500

_COROSYNC_PLACES = "token", "membership", "quorum", "network", "QDevice"

_UNFED_STATUSES = Status.NOT_UPDATED, Status.UPDATE_OVERDUE, Status.COUNTING_DOWN, Status.RESET_DUE, Status.EXPIRED

_LATENT_FAULTS: dict[type[Statement], Component] = {
    nodes.LatentDiskProblem: Component.DISK,
    ring.LinksDegraded: Component.NETWORK,
    watchdog.ClocksSetBack: Component.WATCHDOG,
    watchdog.WatchdogsBroken: Component.WATCHDOG,
}
"""The component of each statement about a latent fault. These faults outrank only writes and harmless actions."""


def find_event_to_explain(history: History, state: ClusterState, picked_id: int = -1) -> int:
    """Return the ID of the event whose causes the Timeline view should explain.

    This is the current event if the user picked it, or if it directly follows from an intervention or an incident.
    Otherwise, the current event is routine, and the result is whichever came last: a step of an incident, or the result
    of an intervention. A problem that remains takes precedence over a repair, a rejoin, or an intervention without a
    result. The restart of a guest takes precedence over a repair or a rejoin for as long as the headline reports it.
    After a short time, a pending reset takes precedence again, any lasting problem outranks a successful write, and
    the subject of the headline outranks a write, an aftereffect, and anything that has another cause.
    If nothing at all has happened, the result is the current event again.

    Args:
        history: The history of the run, which must be up to date.
        state: The state of the cluster at the cursor.
        picked_id: The ID of an event that the user selected, or -1.
    """
    timeline, current_id = history.timeline, state.event_id
    if current_id != picked_id and (outage := _find_total_outage(history, state)):
        return outage.event_id
    if current_id in (-1, picked_id):
        return current_id
    current = timeline[current_id]
    earlier = [step for step in history.steps if step.event_id <= current_id and not step.has_no_effect]
    if isinstance(current.body, ev.Intervened) or _is_notable_step(history, current, earlier):
        return current_id
    if loss := _find_recent_loss(earlier, current.time_ns):
        return loss.event_id
    steps = [step.event_id for step in earlier if not (history.data.is_simulation and _is_side_effect(step))]
    steps = steps or [step.event_id for step in earlier if step.kind == "command_failed"]
    latest_id = _find_latest(history, current, steps)
    if latest_id < 0:
        return current_id
    latest = timeline[latest_id]
    if isinstance(latest.body, ev.NodeFenced) and current.time_ns - latest.time_ns <= DIRECT_EFFECT_NS:
        return latest_id  # The headline reports the reset, and not the routine events that follow it.
    is_background = isinstance(current.body, Log) or getattr(current.body, "kind", "") == MERGE_DETECT
    is_background |= isinstance(current.body, ev.DatagramDropped) and current.body.source == current.body.target
    is_background |= isinstance(current.body, TokenPassed) and current.body.held
    is_direct = current.time_ns - latest.time_ns <= DIRECT_EFFECT_NS and not is_background
    if is_direct and _follows(history, current, latest_id) and not _chain_stops_at(history, current, latest_id):
        return current_id
    topic: ev.Event = timeline[_find_outcome(history, current, latest, earlier)]
    step, age_ns = history.data.chain.by_event.get(topic.id), current.time_ns - topic.time_ns
    is_harmless_write = step is None and latest_id not in steps and isinstance(topic.body, ev.WriteFinished)
    is_harmless_write |= step is not None and step.kind == "name_in_use"
    is_news = age_ns < (DIRECT_EFFECT_NS if is_harmless_write else NEWS_NS) and not (step and step.is_recovery)
    if is_news or not history.data.is_simulation:  # A recording might not show the end of a problem.
        return topic.id
    problems = _list_threats(history, current, earlier)
    if problems:  # A second instance of a guest matters more than the pending reset of its old node.
        problems = _list_duplicates(history, current) or problems
    elif is_harmless_write:
        problems = _list_open_problems(history, current, earlier) or _list_departures(history, current, earlier)
    elif step is not None and step.type.place == "token":  # After a reset, a lost token is only an aftereffect.
        resets = (one for one in earlier if one.kind == "fenced" and step.time_ns - one.last_ns < RESULT_NS)
        problems = [reset.event_id for reset in resets]
    return _prefer_headline(history, state, earlier, max(problems, default=topic.id))


def _is_notable_step(history: History, current: ev.Event, earlier: list[IncidentStep]) -> bool:
    """Return whether an event is part of a step, unless it is a random packet loss while a reset is pending."""
    is_noise = is_random_loss(current) and _list_threats(history, current, earlier)
    return current.id in history.data.chain.by_event and not is_noise


def _find_latest(history: History, current: ev.Event, step_ids: list[int]) -> int:
    """Return the ID of the latest step or intervention, or -1. Old writes and no-op actions rank last."""
    action_id = history.graph.find_last_intervention(current)
    step = history.data.chain.by_event.get(action_id)
    is_minor = action_id >= 0 and (
        step is None or step.is_ineffective or history.timeline[action_id].body.has_no_effect
    )
    is_outdated = is_minor and current.time_ns - history.timeline[action_id].time_ns > NEWS_NS
    return max({*step_ids} - {action_id}, default=action_id) if is_outdated else max([action_id, *step_ids])


def _find_total_outage(history: History, state: ClusterState) -> IncidentStep | None:
    """Return the fencing or power loss that left no simulated node online, if only repairs or ring events followed.

    Without a running node, there are no more events, so such a repair would remain the current event for minutes.
    """
    if not state.is_simulated or not all(node.is_powered_off for node in state.nodes.values()):
        return None
    steps = [step for step in history.steps if step.event_id <= state.event_id]
    last = next((step for step in reversed(steps) if not (step.is_recovery or _is_ring_event(step))), None)
    if last is None or last.kind not in ("fenced", "power_loss"):
        return None
    is_link_change = isinstance(history.timeline[state.event_id].body, ev.LinkChanged)  # A NIC can keep flapping.
    return last if is_link_change or last is not steps[-1] else None


def _prefer_headline(history: History, state: ClusterState, steps: list[IncidentStep], topic_id: int) -> int:
    """Return the ID of the event behind the headline, or `topic_id` if that is a later stage of the same problem."""
    timeline, trace_back = history.timeline, history.graph.trace_back
    statements = select_statements(state, topics=NarrationTopics(single_steps=False, writes=False))
    step, is_write = history.data.chain.by_event.get(topic_id), isinstance(timeline[topic_id].body, ev.WriteFinished)
    if step is not None and step.type.role is not StepRole.ACTION and not is_write:
        statements = [each for each in statements if type(each) not in _LATENT_FAULTS]
    statements = [each for each in statements if not isinstance(each, nodes.AllNodesDown | ring.TokenLost)]
    if not statements:
        return topic_id
    is_offline = isinstance(statements[0], nodes.NodesOffline)
    is_fencing = is_offline and getattr(statements[0], "cause", "") in ("reset", "reset_on_hung_disk")
    if is_offline and not is_fencing:  # The guests matter more than their node.
        statements = [each for each in statements if isinstance(each, guests.GuestsDown)] or statements
    subjects = _list_subjects(history, statements[0], timeline[state.event_id], steps)
    roots = {trace_back(event_id)[-1][0].id: event_id for event_id in sorted(subjects)}
    actions = [event_id for root, event_id in roots.items() if isinstance(timeline[root].body, ev.Intervened)]
    is_outcome = is_fencing or isinstance(statements[0], guests.GuestsRecovered)
    is_aftereffect = is_write or (is_outcome and step is not None and _is_ring_event(step))
    is_aftereffect |= is_fencing and step is not None and step.kind == "master_changed"
    if isinstance(statements[0], guests.GuestsDown) and step is not None and not step.guests:
        is_aftereffect |= step.is_recovery or step.kind == "master_changed"  # The guests are still down.
    is_same_problem = trace_back(topic_id)[-1][0].id in roots and not is_aftereffect
    return topic_id if is_same_problem else max(actions, default=topic_id)


def _list_subjects(history: History, statement: Statement, current: ev.Event, steps: list[IncidentStep]) -> list[int]:
    """Return the IDs of the events that began the lasting problem that a statement reports, if it reports one."""

    def list_beginnings(component: Component, owners: Iterable[int | str]) -> list[int]:
        facts = _find_facts(history, current)
        events = (facts[key].event for owner in owners if (key := FactKey(owner, component)) in facts)
        return [event.id for event in events if event is not None and event.id <= current.id]

    match statement:
        case quorum.ClusterPartitioned():  # A node that starts behind a cut link is never removed.
            starts = [step.event_id for step in steps if step.is_at_startup]
            return sorted((*starts, *_list_departures(history, current, steps)))[-1:]
        case nodes.BlockedNodeRemoved():
            return _list_departures(history, current, steps)[-1:]
        case quorum.NodesWithoutQuorum():
            return list_beginnings(Component.QUORUM, statement.nodes)
        case nodes.NodesOffline(cause="reset" | "reset_on_hung_disk"):
            return [step.event_id for step in steps if step.kind == "fenced" and {*step.nodes} & {*statement.nodes}][
                -1:
            ]
        case nodes.NodesOffline():
            return list_beginnings(Component.COROSYNC, statement.nodes)
        case nodes.NodeBlocked() | nodes.PmxcfsHung() | nodes.PmxcfsUnavailable():
            return _list_obstacles(history, [statement.node], current)
        case guests.GuestsDown():
            return [_prefer_stop(history, each) for each in list_beginnings(Component.GUEST, statement.guests)]
        case guests.GuestsRecovered():
            return list_beginnings(Component.GUEST, statement.guests)
        case _:
            component = _LATENT_FAULTS.get(type(statement))
            return (
                list_beginnings(component, getattr(statement, "nodes", ()) or history.data.names) if component else []
            )


def _prefer_stop(history: History, event_id: int) -> int:
    """If an event is a stage of a guest's recovery, return the ID of the guest's stop. Otherwise, return `event_id`."""
    event = history.timeline[event_id]
    if not (isinstance(event.body, ev.HaStateChanged) and event.body.new in ("fence", "recovery")):
        return event_id
    stop = history.graph.find_guest_stop(event.body.name, event)
    return stop if stop >= 0 else event_id


def _follows(history: History, event: ev.Event, cause_id: int) -> bool:
    return any(cause.id == cause_id for cause, _ in history.graph.trace_back(event.id, MAX_SEARCH_STEPS))


def _chain_stops_at(history: History, event: ev.Event, cause_id: int) -> bool:
    """Return whether an event's chain stops at `cause_id`, although that event has causes of its own."""
    trace_back = history.graph.trace_back
    return trace_back(event.id, MAX_SEARCH_STEPS)[-1][0].id == cause_id and len(trace_back(cause_id, 2)) > 1


def _find_outcome(history: History, current: ev.Event, latest: ev.Event, earlier: list[IncidentStep]) -> int:
    """Return the event ID of the outcome of `latest` (an intervention or an `earlier` step) as of `current`."""
    timeline, graph = history.timeline, history.graph

    def is_due_to_action(result: ev.Event) -> bool:
        if not (is_writing and isinstance(result.body, ev.WriteFinished)):
            return _follows(history, result, latest.id)
        # The result of a write can also be due to an earlier action, such as a slow network.
        return any(isinstance(cause.body, ev.Intervened) for cause, _ in graph.trace_back(result.id, MAX_SEARCH_STEPS))

    recurring = [
        step.event_id
        for step in earlier
        if step.is_problem and any(latest.time_ns < time_ns <= current.time_ns for time_ns in step.repeats_ns)
    ]
    step = history.data.chain.by_event.get(latest.id)
    if step is not None and step.is_recovery:
        restarts = [
            one.event_id
            for one in earlier
            if one.kind == "guest_restarted" and current.time_ns - one.time_ns < guests.SHOW_RECOVERY_NS
        ]
        if topics := _list_open_problems(history, current, earlier) or recurring or restarts:
            return max(topics)
    if not isinstance(latest.body, ev.Intervened):
        return latest.id
    end_id = min(current.id, timeline.position_at(latest.time_ns + RESULT_NS))
    events = [*timeline.iter_range(latest.id, end_id + 1, routine=False)]
    results = (event for event in reversed(events) if _is_result(event, latest) and is_due_to_action(event))
    is_writing = any(isinstance(event.body, ev.WriteStarted) and event.cause == latest.id for event in events)
    remaining = recurring or (_list_obstacles(history, [latest.node], current) if is_writing else [])
    return next((event.id for event in results), max(remaining, default=latest.id))


def _find_facts(history: History, current: ev.Event) -> dict[FactKey, FactChange]:
    """Return the beginning of each fact that holds at the time of an event."""
    return {change.key: change for change in history.data.facts.changes if change.time_ns <= current.time_ns}


def _list_obstacles(history: History, nodeids: Iterable[int], current: ev.Event) -> list[int]:
    """Return the IDs of the events that left pmxcfs or corosync on some nodes unable to handle writes."""
    keys = {FactKey(nodeid, daemon) for nodeid in nodeids for daemon in (Component.PMXCFS, Component.COROSYNC)}
    changes = (change for key, change in _find_facts(history, current).items() if key in keys)
    stuck = (change.event for change in changes if change.fact.status in {Status.FAILED, *BLOCKED_STATUSES})
    return [event.id for event in stuck if event is not None and event.id <= current.id]


def _list_threats(history: History, current: ev.Event, steps: list[IncidentStep]) -> list[int]:
    """Return the event IDs of the faults that have stopped the updates of a watchdog, and of the steps since then.

    On a lossy network, links go down all the time, so the token timeout that follows counts too.
    """
    stopped_ns: dict[int | str, int] = {}
    for change in history.data.facts.changes:
        if change.key.component is Component.WATCHDOG and change.time_ns <= current.time_ns:
            if change.fact.status in _UNFED_STATUSES:
                stopped_ns.setdefault(change.key.owner, change.time_ns)
            else:
                stopped_ns.pop(change.key.owner, None)
    faults = (step for step in steps if step.is_problem or (step.type.role is StepRole.ACTION and not step.is_recovery))
    threats = [
        step
        for step in faults
        for since_ns in (stopped_ns[node] for node in step.nodes if node in stopped_ns)
        if since_ns - HA_DELAY_NS <= step.last_ns and (step.time_ns <= since_ns or step.type.place == "watchdog")
    ]
    roots = {step.root for step in threats if step.kind == "link_down" and step.root.kind == "loss"}
    threats += (step for step in steps if step.kind == "token_timeout" and step.root in roots)
    return [step.event_id for step in threats]


def _list_duplicates(history: History, current: ev.Event) -> list[int]:
    """Return the IDs of the events that started a second instance of a guest, if both instances still exist."""
    facts = _find_facts(history, current)
    guests = {key.owner for key, change in facts.items() if change.fact.status in DUPLICATE_STATUSES}
    steps = (step for step in history.steps if step.kind == "guest_duplicated" and step.event_id <= current.id)
    return [step.event_id for step in steps if guests.intersection(step.guests)]


def _list_departures(history: History, current: ev.Event, steps: list[IncidentStep]) -> list[int]:
    """Return the event IDs of the steps in which nodes left the membership, unless it is complete again."""
    statuses = {change.fact.status for change in _find_facts(history, current).values()}
    is_incomplete = bool(statuses & {Status.INCOMPLETE, Status.SPLIT})
    return [step.event_id for step in steps if is_incomplete and step.kind in ("removed", "split", "left")]


def _find_recent_loss(steps: list[IncidentStep], now_ns: int) -> IncidentStep | None:
    """Return the step for a lost write that the headline still reports, unless the user injected a fault after it."""
    known = (step for step in steps if step.known_ns <= now_ns)
    for step in sorted(known, key=lambda step: (step.known_ns, step.order), reverse=True):
        if step.kind == "write_lost":
            return step if now_ns - step.known_ns < quorum.SHOW_LOST_WRITE_NS else None
        if step.type.role is StepRole.ACTION and not step.is_recovery:
            break
    return None


def _is_ring_event(step: IncidentStep) -> bool:
    """Return whether a step is a reaction of corosync, such as a token timeout, a new membership, or a vote."""
    return step.type.role is not StepRole.ACTION and step.type.place in _COROSYNC_PLACES


def _is_side_effect(step: IncidentStep) -> bool:
    """Return whether a step is too minor to explain, like a rejected command or a spontaneous retransmit."""
    if step.kind == "left":
        return any(cause.kind == "corosync_exited" for cause in step.causes)
    if step.kind == "command_failed":
        return step.root.is_ineffective
    if step.kind == "master_changed":
        return not step.causes
    return step.kind == "messages_resent" and not any(
        cause.kind in ("message_lost", "drop_packet", "partition_one_way") for cause in step.causes
    )


def _list_open_problems(history: History, current: ev.Event, steps: list[IncidentStep]) -> list[int]:
    """Return the IDs of the events behind pending resets, stuck daemons, and guests that are down or run twice."""
    outages: dict[FactKey, int] = {}
    for change in (change for change in history.data.facts.changes if change.time_ns <= current.time_ns):
        if change.fact.status not in GUEST_OUTAGES | DUPLICATE_STATUSES:
            outages.pop(change.key, None)
        elif change.event is not None:
            outages.setdefault(change.key, change.event.id)
    down = {key.owner for key in outages}
    problems = (step.event_id for step in steps if step.is_problem and down & {*step.guests})
    threats = _list_threats(history, current, steps)
    stops = (history.graph.find_guest_stop(str(guest), current) for guest in down)
    found = [event_id for event_id in (*outages.values(), *stops, *problems, *threats) if event_id <= current.id]
    return found or _list_obstacles(history, history.data.names if history.data.is_simulation else (), current)


def _is_result(event: ev.Event, action: ev.Event) -> bool:
    """Return whether an intervention that causes no incident can end with an event."""
    body = event.body
    if isinstance(body, ev.DatagramDropped):
        return event.cause == action.id
    if isinstance(body, ev.WriteFinished):
        return body.write > 0
    if isinstance(body, ev.QdeviceVoted):
        return body.vote == "granted"
    if isinstance(body, ev.ProcessStarted):
        return body.process in ("corosync", "pmxcfs")
    return isinstance(body, ev.GuestStarted | ev.GuestStopped | ev.ToolAnswered | ConfigReloaded)
