"""Builds the headline of a cascade step, which describes the change, its time, and its cause."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from totemviz.events.actions import apply_to_nodes, describe_action, describe_past_action, get_action_row
from totemviz.events.events import Intervened
from totemviz.events.state_table import Severity
from totemviz.events.status import Part, State
from totemviz.formatting import format_duration, join_with_and
from totemviz.model.narration import token_text
from totemviz.model.narration.cause_text import MAX_CAUSES
from totemviz.model.narration.clauses import Phraser
from totemviz.model.narration.formatting import format_clock
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.periods import collect_roots, has_single_fault
from totemviz.model.state.spans import Span, SpanLog
from totemviz.model.steps.step import Step, StepKind, get_change_ns
from totemviz.units import MS, SECOND

MAX_UNDATED_NS = 500 * MS
"""The maximum delay between a change and its step before the headline includes the time of the change."""


def describe_cascade_step(step: Step, state: ClusterState, phraser: Phraser) -> tuple[str, list[str], list[str]]:
    """Return the main clause of a cascade step, the notes that follow it in parentheses, and further sentences."""
    if step.kind is StepKind.ACTION:
        commands = (describe_action(action, phraser.name_nodes) for action in _merge_actions(step.spans))
        return f"action: {join_with_and(commands)}", [], _explain_action(step, state)
    # An instantaneous state has already ended, but the headline uses the present tense.
    spans = [replace(span, end_ns=None) if span.row.is_moment else span for span in step.spans]
    if step.kind is StepKind.ENDS:
        clause = phraser.describe_end(spans)
        details = _explain_recovery(step, state, phraser)
    else:
        clause = phraser.describe_fully(spans)
        meaning = spans[0].row.meaning if step.is_first else ""
        details = [_explain_start(spans, state, phraser), meaning, phraser.describe_timer(spans)]
    if step.kind is StepKind.RECURS:
        clause = f"this keeps happening: {clause}"
        details = [details[0], "From now on, stepping stops only at new problems."]
    times_ns = [get_change_ns(span, step.kind) for span in spans]
    is_on_time = step.moment.time_ns - max(times_ns) <= MAX_UNDATED_NS
    if is_on_time and step.waited_ns >= SECOND and state.has_times:
        clause = f"{format_duration(step.waited_ns)} later, {clause}"
    return clause, [*_name_detail(step), *_date_change(step, state, times_ns)], [*filter(None, details)]


def _name_detail(step: Step) -> list[str]:
    """Return a note such as `writing config.db-wal` if `names_detail` is set and all spans have the same detail."""
    details = {span.status.detail for span in step.spans}
    is_named = step.kind is StepKind.BEGINS and step.spans[0].row.names_detail and len(details) == 1
    return [*filter(None, details)] if is_named else []


def _date_change(step: Step, state: ClusterState, times_ns: Sequence[int]) -> list[str]:
    """Return a note with the time of a change if it occurred noticeably before its step on any node."""
    if step.moment.time_ns - min(times_ns) <= MAX_UNDATED_NS or not state.has_times:
        return []
    first = format_clock(state, min(times_ns))
    if max(times_ns) - min(times_ns) > MAX_UNDATED_NS:
        return [f"the first at {first}, the last at {format_clock(state, max(times_ns))}"]
    is_ongoing = step.kind is not StepKind.ENDS and step.spans[0].end_ns is None
    return [f"since {first}" if is_ongoing else f"at {first}"]


# Actions


def _merge_actions(spans: Sequence[Span]) -> list[Intervened]:
    """Return the actions of spans. If they differ only in their nodes, return one action for all these nodes."""
    actions = [span.intervention for span in spans if span.intervention]
    shared = [apply_to_nodes(action, sorted({span.node for span in spans})) for action in actions]
    return shared[:1] if len(actions) > 1 and shared.count(shared[0]) == len(shared) else actions


def _explain_action(step: Step, state: ClusterState) -> list[str]:
    token = state.token
    has_died_with_holder = token.status == "lost" and not token.target and token.since_ns == step.moment.time_ns
    if has_died_with_holder:
        return token_text.describe_token_position(state, explains_holding=False)
    return [span.row.meaning for span in step.effects[:1] if step.is_first and not span.has_recovered]


# Causes


def _explain_start(spans: Sequence[Span], state: ClusterState, phraser: Phraser) -> str:
    first = spans[0]
    # The text for a resend already mentions the loss.
    if first.row.severity is Severity.INFO and first.status.part is Part.TOKEN:
        return ""
    log = state.spans
    causes = _list_causes(spans, log, phraser.now_ns)
    if first.row.is_hidden_cause and len(first.roots) > 1:  # The state results from several faults, so list them all.
        causes = [log[root] for root in collect_roots(spans)]
    groups = _group_causes(causes)[-MAX_CAUSES:]
    if not groups or not all(_is_explanation(group[0]) for group in groups):
        return ""
    is_immediate = all(group[0].start_ns == first.start_ns for group in groups)
    is_certain = has_single_fault(log, spans) or (state.is_simulated and (is_immediate or len(first.row.causes) == 1))
    return _blame(" and ".join(_describe_cause(group, phraser) for group in groups), is_certain=is_certain)


def _list_causes(spans: Sequence[Span], log: SpanLog, now_ns: int) -> list[Span]:
    """Return the causes of `spans`.

    A cause is replaced by its own causes if it only reflects another node's problem, restates an action, or was too
    brief to be notable.
    """
    causes = []
    for cause in (log[cause_id] for span in spans for cause_id in span.causes):
        was_brief = cause.end_ns is not None and not cause.is_notable(now_ns)
        if was_brief or (cause.causes and (cause.row.only_observes or log.is_origin(cause))):
            causes += _list_causes([cause], log, now_ns)
        else:
            causes.append(cause)
    return causes


def _group_causes(causes: Sequence[Span]) -> list[list[Span]]:
    """Return the causes grouped by their state, with the latest group last. The latest is the most direct."""
    groups: dict[State, list[Span]] = {}
    for cause in sorted({cause.id: cause for cause in causes}.values(), key=lambda cause: cause.id):
        groups[cause.state] = [*groups.pop(cause.state, ()), cause]
    return list(groups.values())


def _is_explanation(cause: Span) -> bool:
    """Return whether a cause is worth mentioning in the headline.

    A brief action isn't, because the step already shows the affected packet or write.
    """
    if cause.intervention is not None:
        return not get_action_row(cause.intervention).is_brief
    if cause.state is State.LOSSY and cause.is_inferred:  # This state was inferred from the losses themselves.
        return False
    return not cause.row.is_symptom or bool(cause.causes)


def _explain_recovery(step: Step, state: ClusterState, phraser: Phraser) -> list[str]:
    spans = step.spans
    if step.can_recur:
        return ["The fault is still active, so the problem might return."]
    if spans[0].row.end_meaning:
        return [spans[0].row.end_meaning]
    earlier = f"Earlier, {phraser.describe_past(spans)}."
    is_certain = has_single_fault(state.spans, spans)
    log = state.spans
    causes = [log[cause] for span in spans for cause in span.causes if not span.is_triggered_by(log[cause])]
    ended = [cause for cause in causes if cause.has_recovered]
    if reasons := _group_causes([log[reason] for span in (*spans, *ended) for reason in span.ended_by]):
        return [_blame(_describe_cause(reasons[-1], phraser), is_certain=is_certain), earlier]
    for recovery in reversed(_group_causes([cause for cause in ended if cause.row.end_text])):
        cause_ids = {cause.id for cause in recovery}
        if all(cause_ids.intersection(span.causes) for span in spans):  # It must explain every node of the step.
            return [_blame(phraser.describe_end(recovery), is_certain=is_certain), earlier]
    return [earlier]


def _describe_cause(causes: Sequence[Span], phraser: Phraser) -> str:
    if causes[0].intervention is None:
        is_ongoing = all(cause.end_ns is None for cause in causes)
        return phraser.describe(causes) if is_ongoing else phraser.describe_past(causes)
    clauses = (describe_past_action(action, phraser.name_nodes) for action in _merge_actions(causes))
    return join_with_and(dict.fromkeys(clauses))


def _blame(clause: str, *, is_certain: bool) -> str:
    return f"This is because {clause}." if is_certain else f"This is probably because {clause}."
