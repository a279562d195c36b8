"""The sentences about what is wrong now: the worst state, its cause, a running timer, and one more state."""

from __future__ import annotations

from collections.abc import Sequence

from totemviz.events.state_table import Severity
from totemviz.events.status import Part, State
from totemviz.model.narration.clauses import Phraser
from totemviz.model.state.causes import trace_wait
from totemviz.model.state.periods import collect_roots, group_by_state, has_single_fault
from totemviz.model.state.spans import Span, SpanLog

MAX_CAUSES = 2
"""How many kinds of faults a sentence names as causes."""


def describe_problems(log: SpanLog, problems: Sequence[Span], phraser: Phraser) -> list[str]:
    """Describe one or more notable spans, with the most important sentence first."""
    worst, *others = group_by_state(problems)
    causes = _find_causes(log, worst, problems, phraser.now_ns)
    text = phraser.describe_fully(worst)
    if causes:
        text += " because " if has_single_fault(log, problems) else ", probably because "
        text += " and ".join(phraser.describe(cause, follows=worst) for cause in causes)
    named = {span.id for cause in causes for span in cause}
    others = [group for group in others if named.isdisjoint(span.id for span in group)]
    return [phraser.to_sentence(text), *_list_details(worst, others, phraser)]


def _find_causes(log: SpanLog, effects: list[Span], problems: Sequence[Span], now_ns: int) -> list[list[Span]]:
    """Return the faults behind a group of spans, grouped by state."""
    origins = [_find_origin(log, effect, now_ns) for effect in effects]
    # One fault, such as a failed switch, can put several nodes into the same state.
    faults = {(origin.state, origin.roots) for origin in origins}
    origins += [span for span in problems if (span.state, span.roots) in faults]
    return group_by_state(origin for origin in origins if origin.state is not effects[0].state)[:MAX_CAUSES]


def _find_origin(log: SpanLog, span: Span, now_ns: int) -> Span:
    """Return the fault that keeps `span` in its state, or else the one that began it, or else `span` itself."""
    if span.end_ns is None:
        span = [span, *trace_wait(log, span, now_ns)][-1]
    while span.causes and log[span.causes[0]].state is not State.ACTION:
        span = log[span.causes[0]]
        if span.row.is_moment:  # A single event, such as a failed start, is a complete reason.
            break
    return span


def _list_details(worst: list[Span], others: list[list[Span]], phraser: Phraser) -> list[str]:
    """Return the sentences that follow the first one. They describe one running timer or explain a state."""
    roots = collect_roots(worst)
    writes = [group for group in others if group[0].status.part is Part.CLIENT]
    unrelated = [group for group in others if collect_roots(group) - roots]
    faults = [group for group in others if group[0].row.severity is Severity.FAULT]
    second = [phraser.to_sentence(phraser.describe_fully(group)) for group in [*writes, *unrelated, *faults][:1]]
    if timer := phraser.describe_timer(worst):
        return [timer, *second]
    if writes:
        return [*second, writes[0][0].row.meaning]
    for group in others:
        if timer := phraser.describe_timer(group):
            return [phraser.to_sentence(phraser.describe_fully(group)), timer]
    return [*second, worst[0].row.meaning]
