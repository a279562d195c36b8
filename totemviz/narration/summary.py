"""The sentences that open an outcome: the worst thing that happened, and why.

They state only what was reported. A recording can be incomplete, so they never say that something didn't happen.
"""

from __future__ import annotations

from collections.abc import Sequence

from totemviz.narration.clauses import Phraser
from totemviz.state.causes import CauseGraph
from totemviz.state.periods import collect_roots, group_by_state, has_single_fault, is_part_of
from totemviz.state.spans import Span, SpanLog
from totemviz.state.state_table import Severity
from totemviz.trace.status import Part, State

MAX_ORIGINS = 2
"""How many kinds of faults a sentence names as causes."""

_INTERNAL_PARTS = (Part.FSYNC, Part.TOKEN, Part.LOCK, Part.WATCHDOG)
"""The parts whose states can explain an effect, but aren't worth naming as a second effect."""


def summarize(log: SpanLog, periods: Sequence[Span], phraser: Phraser) -> list[str]:
    """Return up to three sentences: the worst effects, their cause, and the worst fault that is unrelated to them.

    Args:
        log: The spans of the run.
        periods: The part of the result of `list_periods` to summarize.
        phraser: Supplies the names of the nodes and the time.

    Returns:
        The sentences, or an empty list if nothing notable has happened.
    """
    periods = [period for period in periods if period.row.past]
    if not periods:
        return []
    worst = group_by_state(periods)[0]
    causes = _find_causes(log, worst, periods)
    related, unrelated = _split_other_faults(periods, worst, causes)
    effects = phraser.describe_fully(worst)
    if related:
        effects += f", and {phraser.describe_fully(group_by_state(related)[0], follows=worst)}"
    sentences = [effects]
    storms = [period for period in periods if period.state is State.JOIN_STORM]
    if causes := [cause for cause in causes if cause.state is not State.JOIN_STORM]:
        verb = "happened" if has_single_fault(log, periods) else "probably happened"
        sentences.append(f"this {verb} because {_explain(log, causes, phraser)}")
    if storms and worst != storms:  # A storm is always named, because the simulator omits most of its packets.
        unrelated = storms
    if unrelated:
        sentences.append(f"in addition, {phraser.describe_fully(group_by_state(unrelated)[0])}")
    return [phraser.to_sentence(sentence) for sentence in sentences]


def _find_causes(log: SpanLog, effects: Sequence[Span], periods: Sequence[Span]) -> list[Span]:
    """Return the periods that led to the first of the `effects` on each part."""
    graph = CauseGraph(log)
    firsts = {effect.key: effect for effect in reversed(effects)}
    ancestors = {
        ancestor for effect in firsts.values() for ancestor in graph.list_ancestors(effect) if ancestor.row.past
    }
    candidates = (period for period in periods if period.state is not effects[0].state)
    return [period for period in candidates if any(is_part_of(ancestor, period) for ancestor in ancestors)]


def _split_other_faults(
    periods: Sequence[Span], worst: Sequence[Span], causes: Sequence[Span]
) -> tuple[list[Span], list[Span]]:
    """Return the faults that are neither `worst` nor its causes, as (those with the same roots, all others)."""
    roots = collect_roots(worst)
    cause_states = {cause.state for cause in causes}
    related = []
    unrelated = []
    for period in periods:
        is_covered = period.status.part is worst[0].status.part or period.state in cause_states
        if is_covered or period.status.part in _INTERNAL_PARTS or period.row.severity is not Severity.FAULT:
            continue
        if roots.isdisjoint(period.roots):
            unrelated.append(period)
        else:
            related.append(period)
    return related, unrelated


def _explain(log: SpanLog, causes: Sequence[Span], phraser: Phraser) -> str:
    """Return clauses for the faults at which the `causes` begin, and for the worst step that followed from them."""
    first_causes = [cause for cause in causes if _is_origin(log, cause)] or causes[:1]
    origins = group_by_state(first_causes)[:MAX_ORIGINS]
    text = " and ".join(map(phraser.describe_past, origins))
    # Every fenced node's watchdog has expired, so that step explains nothing.
    covered = {State.WATCHDOG_EXPIRED, *(cause.state for cause in first_causes)}
    steps = group_by_state(cause for cause in causes if cause.state not in covered)
    if not steps or len(origins) > 1:
        return text
    return f"{text}, so {phraser.describe_past(steps[0], follows=origins[0])}"


def _is_origin(log: SpanLog, span: Span) -> bool:
    return all(log[cause].state is State.ACTION for cause in span.causes)
