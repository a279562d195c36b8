"""Describes the current problems: the worst state, its cause, a running timer, and one additional state."""

from collections.abc import Sequence

from totemviz.events.state_table import Severity
from totemviz.events.status import Part, State
from totemviz.model.narration.cause_text import list_causes
from totemviz.model.narration.clauses import Phraser
from totemviz.model.spans.periods import collect_roots, group_by_state, has_single_fault
from totemviz.model.spans.spans import Span, SpanLog


def describe_problems(log: SpanLog, problems: Sequence[Span], phraser: Phraser) -> list[str]:
    """Describe one or more notable spans, with the most important sentence first."""
    worst, *others = group_by_state(problems)
    text = phraser.describe_fully(worst)
    if causes := list_causes(log, worst, phraser):
        text += " because " if has_single_fault(log, problems) else ", probably because "
        text += " and ".join(causes)
        roots = collect_roots(worst)

        def is_named_cause(group: list[Span]) -> bool:
            return collect_roots(group) <= roots and log.is_origin(group[0])

        others = [group for group in others if not is_named_cause(group)]
    return [phraser.to_sentence(text), *_list_details(worst, others, phraser)]


def _list_details(worst: list[Span], others: list[list[Span]], phraser: Phraser) -> list[str]:
    """Return the sentences that follow the first one. They describe one running timer or explain a state."""
    roots = collect_roots(worst)
    waits = [group for group in others if _makes_user_wait(group[0])]
    unrelated = [group for group in others if not collect_roots(group) <= roots]
    faults = [group for group in others if group[0].row.severity is Severity.FAULT]
    candidates = waits or unrelated or faults
    second_problem = [phraser.to_sentence(phraser.describe_fully(candidates[0]))] if candidates else []
    if timer := phraser.describe_timer(worst):
        return [timer, *second_problem]
    if waits:
        worst_wait = waits[0]
        return [*second_problem, worst_wait[0].row.meaning]
    for group in others:
        if timer := phraser.describe_timer(group):
            return [phraser.to_sentence(phraser.describe_fully(group)), timer]
    return [*second_problem, worst[0].row.meaning]


def _makes_user_wait(problem: Span) -> bool:
    return problem.status.part is Part.CLIENT or problem.state is State.GUEST_FROZEN
