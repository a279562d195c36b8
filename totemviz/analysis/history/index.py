"""The incremental index that builds the history of a timeline, and the queries on it."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable
from itertools import pairwise
from typing import Any, TypeAlias

from totemviz.analysis.causal_graph import CausalGraph
from totemviz.analysis.history.history_data import HistoryData, TimelineSource
from totemviz.analysis.history.incident_steps import STEP_TYPES, IncidentStep, collect_origins
from totemviz.analysis.history.lane_wording import LANE_TEMPLATES, describe_change
from totemviz.analysis.history.plot_builder import PlotBuilder
from totemviz.analysis.history.state_lanes import LaneState
from totemviz.analysis.history.step_builder import StepBuilder, split_description
from totemviz.analysis.history.step_graph import trace_ancestors
from totemviz.analysis.history.write_steps import WriteSteps
from totemviz.narration.event_text import describe_event
from totemviz.narration.forecast_text import format_recovery, format_unless
from totemviz.narration.formatting import format_guest, join_with_and
from totemviz.state.fact_log import SLOW_EVENTS, FactChange
from totemviz.state.facts import Component, Fact, Status
from totemviz.state.forecasts import Condition, forecast_fencing
from totemviz.totem.effects import Log
from totemviz.trace.events import UNNAMED_NODE, Event, GuestStopped, Intervened, NodeAdded, NodeBooted, NodeFenced
from totemviz.trace.incremental_index import IncrementalIndex
from totemviz.trace.timeline import Timeline
from totemviz.units import SECOND

INCIDENT_GAP_NS = 180 * SECOND
"""A pause of this length between two steps separates two incidents."""

MAX_INCIDENT_STEPS = 60

MAX_SPELLED_NODES = 4
"""A card with more nodes than this uses ranges such as `A–F`, which leaves room for more cards."""

_Handler: TypeAlias = Callable[[Event, Any], object]


class History(IncrementalIndex):
    """An index of everything that the Timeline view shows about a run.

    It has lanes (the states of each component over time), time series, and steps of incidents. Create it
    with a timeline that has at least one event, and call `update` before the first query and whenever the timeline has
    grown.

    Attributes:
        graph: The causal graph from which the steps get their causes.
        data: The lanes and series.
        end_ns: The virtual time up to which the history is known.
    """

    def __init__(self, timeline: Timeline) -> None:
        self.timeline = timeline
        super().__init__()

    def _reset(self) -> None:
        self.end_ns = 0
        self.graph = CausalGraph(self.timeline, is_fed=True)
        self.data = data = HistoryData(self.graph)
        self._plots, self._steps, self._change_count = PlotBuilder(data), StepBuilder(data), 0
        self._writes = WriteSteps(data)
        self._lane_states: dict[tuple[Component, Fact], LaneState] = {}
        """The wording of each simulated fact so far. It changes only if a node is added."""
        self._handlers: dict[type, list[_Handler]] = {}
        for body_type, handler in (
            *((body_type, self.graph.get_handler(body_type)) for body_type in self.graph.list_fed_events()),
            *((body_type, self._add_slow_event) for body_type in SLOW_EVENTS),
            *self._steps.handlers.items(),
            *self._writes.handlers.items(),
            *self._plots.handlers.items(),
        ):
            self._handlers.setdefault(body_type, []).append(handler)
        if not data.is_simulation:
            self._handlers.setdefault(Log, []).append(data.add_log_line)

    def _add_range(self, timeline: Timeline, first: int, end: int) -> None:
        # This loop runs for every event, so it avoids the method call of the base class.
        handlers, facts = self._handlers, self.data.facts
        for event in timeline.iter_range(first, end):
            if type(event.body) in handlers:
                if facts.due_ns < event.time_ns:
                    self._advance(event.time_ns - 1)
                for handler in handlers[type(body := event.body)]:
                    handler(event, body)
        self._writes.add_lost_writes(end)
        self.end_ns = max(self.end_ns, timeline[end - 1].time_ns)

    def _add_slow_event(self, event: Event, body: object) -> None:
        if type(body) is NodeAdded:
            self.data.names.setdefault(body.info.nodeid, body.info.letter or body.info.name)
            self._lane_states.clear()
            if not event.inferred:  # A capture shows only when a node was first seen.
                self.data.added_ns[body.info.nodeid] = event.time_ns
        self.data.facts.add(event)
        if self._change_count < len(self.data.facts.changes):
            self._add_new_changes()

    def _advance(self, now_ns: int) -> None:
        self.data.facts.advance(now_ns)
        self._add_new_changes()

    def _add_new_changes(self) -> None:
        data, changes = self.data, self.data.facts.changes
        while self._change_count < len(changes):
            change = changes[self._change_count]
            self._change_count += 1
            if change.overdue_ns is not None:
                data.lanes[change.key].append(change.overdue_ns, LANE_TEMPLATES[Status.UPDATE_OVERDUE])
            data.lanes[change.key].append(change.time_ns, self._describe(change))
            self._steps.add_change(change)
            self._plots.add_change(change)

    def _describe(self, change: FactChange) -> LaneState:
        data, key = self.data, (change.key.component, change.fact)
        is_total_unknown = data.source is TimelineSource.LOG or not data.has_node_list
        if not data.is_simulation:
            return describe_change(change, data.format_nodes, is_total_unknown=is_total_unknown, is_recording=True)
        if key not in self._lane_states:
            self._lane_states[key] = describe_change(change, data.format_nodes, is_total_unknown=is_total_unknown)
        return self._lane_states[key]

    def update(self, now_ns: int = 0, budget: int | None = None) -> bool:
        """Read the new events, or at most `budget` of them, and return whether the history is up to date.

        `now_ns` is the time up to which a simulation has run, which can be after its last event.
        """
        is_complete = self.sync(self.timeline, len(self.timeline) if budget is None else budget)
        if is_complete:
            self.end_ns = max(self.end_ns, now_ns)
            self._advance(self.end_ns)
        return is_complete

    @property
    def steps(self) -> list[IncidentStep]:
        """The steps of all incidents that have been read so far, in time order."""
        return self.data.chain.steps

    @property
    def has_problem(self) -> bool:
        """Whether the run has had a failure, a warning, or a removed node so far. An injected fault alone isn't one."""
        return any(step.is_problem for step in self.steps)

    def find_number(self, step: IncidentStep) -> int | None:
        """Return the position of a step of an incident in `steps`, counted from 1.

        The result is None for a step that isn't in that list, such as one from `find_deadline`.
        """
        index = bisect_left(self.steps, step.order, key=lambda other: other.order)
        return index + 1 if self.steps[index : index + 1] == [step] else None

    def find_deadline(self, now_ns: int | None = None) -> IncidentStep | None:
        """Return a predicted step of an incident for the next watchdog reset, or None if none is pending.

        Its `time_ns` is the virtual time of the earliest reset, and its `detail` says what can still prevent it, such
        as `unless C regains quorum in time`. If a reset is certain, nodes that can be saved are left out. The result
        is None if the fault is scheduled to end early enough, and for a recording, whose future is already known.
        With the virtual time `now_ns` of the cursor, `detail` has the time that is left to act, as in the headline.
        """
        state = self.data.facts.state
        forecasts = forecast_fencing(state, self.end_ns) if state.is_simulated else []
        if not (forecasts := [each for each in forecasts if not each.is_repair_early]):
            return None
        expired = [each for each in forecasts if each.unless is Condition.SHUTDOWN_COMPLETES]
        forecasts = [forecast for forecast in forecasts if forecast.unless is None] or expired or forecasts
        nodes = [forecast.node for forecast in forecasts]
        unless = format_unless(state, forecasts, now_ns, is_brief=True)
        due_ns, spread_ns = forecasts[0].due_ns, max(each.latest_ns for each in forecasts) - forecasts[0].due_ns
        step = IncidentStep("watchdog_due", due_ns, nodes=nodes, detail=unless, spread_ns=spread_ns)
        step.custom_type = STEP_TYPES["watchdog_due_unless"] if unless else None
        is_frozen = any(state.nodes[node].is_frozen for node in nodes)  # The reset can lag the deadline by minutes.
        step.short_detail = format_recovery(state, nodes) if unless and not (expired or is_frozen) else ""
        if unless and all(each.is_repair_late and each.might_be_too_late for each in forecasts):
            step.detail, step.short_detail = "(might be unavoidable)", ""
        affected = {node for node in nodes if not state.nodes[node].quorate or state.nodes[node].ha_lock_lost_ns >= 0}
        losses = {node: one for one in self.steps if one.kind == "quorum_lost" for node in affected & {*one.nodes}}
        step.quorum_losses = sorted(losses.values(), key=lambda loss: loss.order)
        return step

    def find_incident(self, time_ns: int) -> list[IncidentStep]:
        """Return the steps of the incident at the virtual time `time_ns`, in time order.

        An incident is a series of steps that are less than `INCIDENT_GAP_NS` apart. The result is the last incident
        that had begun by `time_ns`, or the first incident if none had, or an empty list if the run has none. A long
        incident is cut to about `MAX_INCIDENT_STEPS` steps around that time, and the root causes of these steps.
        """
        steps = self.steps
        if not steps:
            return []
        first = last = max(0, bisect_right(steps, time_ns, key=lambda step: step.time_ns) - 1)
        for limit in (MAX_INCIDENT_STEPS // 2, MAX_INCIDENT_STEPS):  # Earlier steps get the room that later ones leave.
            while first and last - first < limit and _are_close(*steps[first - 1 : first + 1]):
                first -= 1
            while last + 1 < len(steps) and last - first < MAX_INCIDENT_STEPS and _are_close(*steps[last : last + 2]):
                last += 1
        incident = steps[first : last + 1]
        is_cut = first and _are_close(*steps[first - 1 : first + 1])
        roots = {step.root for step in incident}.difference(incident) if is_cut else ()
        return [*sorted(roots, key=lambda root: root.order), *incident]

    def list_incident_starts(self) -> list[IncidentStep]:
        """Return the first step of each incident, in time order."""
        return [*self.steps[:1], *(later for one, later in pairwise(self.steps) if not _are_close(one, later))]

    def explain(self, event_id: int, description: str) -> list[IncidentStep]:
        """Return the steps of an incident that led to an event, with every cause before its effects.

        The last entry is the step that stands for the event. The immediate effect of an intervention is represented
        by the intervention's step. For any other event without a step, a temporary one is created, whose text is
        `description` if that fits.
        """
        event, chain = self.timeline[event_id], self.data.chain
        step, action = chain.by_event.get(event_id), chain.find_causing_action(event)
        if step is None and action is not None and action.time_ns == event.time_ns:
            step = action
        if step is None:
            causes = [cause for cause in chain.find_causes(event, can_add=False) if cause.time_ns <= event.time_ns]
            subject, verb = split_description(description, ("the event", "explained below"))
            if isinstance(event.body, GuestStopped) and causes:  # The other cards give the reason, and need the room.
                subject, verb = format_guest(event.body.guest), "stops"
            step = IncidentStep("explained_event", event.time_ns, event_id, process=subject, detail=verb, causes=causes)
        return trace_ancestors(step, includes_ended=True)

    def add_causes(self, steps: list[IncidentStep], event_ids: Iterable[int]) -> list[IncidentStep]:
        """Return `steps`, a result of `explain`, plus the earlier actions, resets, and boots among `event_ids`.

        An action without a step, such as a write, gets a temporary one.
        """
        *result, last = steps
        for event in (self.timeline[event_id] for event_id in sorted({*event_ids})):
            if not isinstance(event.body, Intervened | NodeFenced | NodeBooted) or event.id >= last.event_id:
                continue
            if (step := self.data.chain.by_event.get(event.id)) is None and isinstance(event.body, Intervened):
                text = describe_event(event, self.data.facts.state)
                subject, verb = split_description(text, ("action", event.body.action))
                step = IncidentStep("note", event.time_ns, event.id, process=subject, detail=verb)
            if step and step.order < last.order and step not in result:
                result.insert(next((i for i, one in enumerate(result) if one.order > step.order), len(result)), step)
        return [*result, last]

    def find_cause_ids(self, event_id: int) -> set[int]:
        """Return the event IDs of the steps from which the Timeline's arrows lead to an event."""
        return {step.event_id for step in collect_origins(self.explain(event_id, "")[-1].causes)}

    def describe(self, step: IncidentStep) -> tuple[str, str]:
        """Return the subject and the verb that describe a step of an incident, such as `C disk`, `hangs`."""
        style, guests = step.type, step.guests
        nodes = self.data.format_nodes(step.nodes, 14 if style.subject == "{nodes}" else 10)
        if self.data.is_simulation and len(step.nodes) > MAX_SPELLED_NODES and self.data.names.keys() >= {*step.nodes}:
            nodes = min(self.data.format_range(step.nodes), nodes, key=len)
        names = nodes.replace(",", "").split()
        are_named = names == [self.data.names.get(node) for node in sorted(step.nodes)]
        subject, is_plural = style.subject, len(step.nodes) > 1
        has_component = subject.replace("{process}", step.process).strip().startswith("{nodes} ")
        has_component &= not style.subject_has_verb
        if "{nodes}" in style.verb and are_named:
            nodes = join_with_and(names)
        elif has_component and nodes == UNNAMED_NODE:
            nodes = "local"  # For example, `local NIC`.
        elif has_component and nodes == "A":
            nodes = "A's"  # In `A disk hangs`, the name would be read as an article.
        elif has_component and is_plural and not are_named:
            subject, is_plural = f"{subject.removeprefix('{nodes} ')} on {{nodes}}", False  # `corosync on 3 nodes`
        values = {
            "nodes": nodes,
            "guests": format_guest(guests[0]) if len(guests) == 1 else f"{len(guests) or 'no'} guests",
            "process": step.process,
            "detail": step.detail or style.detail,
        }
        subject, verb = subject.format_map(values).strip(), is_plural and style.plural_verb
        if style.inferred_verb and step.event_id >= 0 and self.timeline[step.event_id].inferred:
            verb = style.inferred_verb
        return subject or "cluster", (verb or style.verb).format_map(values).strip()


def _are_close(earlier: IncidentStep, later: IncidentStep) -> bool:
    return later.time_ns - earlier.last_ns < INCIDENT_GAP_NS
