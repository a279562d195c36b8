"""The sentences that open an outcome: the worst thing that happened, and why.

They state only what was reported. A recording can be incomplete, so they never say that something didn't happen.
"""

from __future__ import annotations

from collections.abc import Sequence

from totemviz.events.state_table import Severity
from totemviz.events.status import Part, State
from totemviz.model.narration.clauses import Phraser
from totemviz.model.state.causes import CauseGraph
from totemviz.model.state.periods import collect_roots, group_by_state, has_single_fault, is_part_of, is_serious
from totemviz.model.state.spans import Span, SpanLog

MAX_ORIGINS = 2
"""How many kinds of faults a sentence names as causes."""

_OBVIOUS_STEPS = (State.WATCHDOG_EXPIRED, State.SEPARATED, State.KNET_DOWN)
"""The intermediate states that explanations omit because they only restate the fault or its effect."""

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
    graph = CauseGraph(log)
    causes = _find_causes(graph, worst, periods)
    others = _list_other_effects(periods, worst, causes)
    related = _select_effects_of(graph, [*_find_origins(log, causes), worst[0]], others)
    effects = phraser.describe_fully(worst)
    if related:
        effects += f", and {phraser.describe_fully(group_by_state(related)[0], follows=worst)}"
    sentences = [effects]
    if causes := [cause for cause in causes if cause.state is not State.JOIN_STORM]:
        verb = "happened" if has_single_fault(log, periods) else "probably happened"
        sentences.append(f"this {verb} because {_explain(log, causes, phraser)}")
    if addition := _choose_addition(periods, worst, others, related):
        sentences.append(f"in addition, {phraser.describe_fully(addition)}")
    return [phraser.to_sentence(sentence) for sentence in sentences]


def _find_causes(graph: CauseGraph, effects: Sequence[Span], periods: Sequence[Span]) -> list[Span]:
    """Return the periods that led to `effects`.

    If a part has several effects, only the open effect is used, or the first effect if none is open.
    """
    chosen = {effect.key: effect for effect in reversed(effects)}
    chosen |= {effect.key: effect for effect in effects if effect.end_ns is None}
    ancestors = {ancestor.id: ancestor for effect in chosen.values() for ancestor in graph.list_ancestors(effect)}
    candidates = (period for period in periods if period.state is not effects[0].state)
    return [period for period in candidates if any(is_part_of(ancestor, period) for ancestor in ancestors.values())]


def _find_origins(log: SpanLog, causes: Sequence[Span]) -> list[Span]:
    """Return the root faults among `causes`, keeping only the first one for each part and state."""
    origins = {(cause.key, cause.state): cause for cause in reversed(causes) if _is_origin(log, cause)}
    return list(origins.values() or causes[:1])


def _list_other_effects(periods: Sequence[Span], worst: Sequence[Span], causes: Sequence[Span]) -> list[Span]:
    """Return the periods that are worth naming besides `worst` and its causes."""
    covered_parts = (worst[0].status.part, *_INTERNAL_PARTS)
    covered_states = {cause.state for cause in causes}
    return [
        period
        for period in periods
        if is_serious(period) and period.status.part not in covered_parts and period.state not in covered_states
    ]


def _select_effects_of(graph: CauseGraph, causes: Sequence[Span], periods: Sequence[Span]) -> list[Span]:
    """Return the faults in `periods` that resulted from `causes`, directly or indirectly."""
    explained = {effect.id for cause in causes for effect in graph.list_effects(cause)}
    return [period for period in periods if period.id in explained and period.row.severity is Severity.FAULT]


def _choose_addition(
    periods: Sequence[Span], worst: Sequence[Span], others: Sequence[Span], related: Sequence[Span]
) -> list[Span]:
    """Return the group for the last sentence: a join storm, the effect of another fault, or trouble with a write."""
    storms = [period for period in periods if period.state is State.JOIN_STORM]
    if storms and storms != worst:  # A storm is always named, because the simulator omits most of its packets.
        return storms
    roots = collect_roots(worst)
    named_states = {period.state for period in related}
    for group in group_by_state(others):
        is_news = collect_roots(group) - roots or group[0].status.part in (Part.GUEST, Part.CLIENT)
        if is_news and group[0].state not in named_states:
            return group
    return []


def _explain(log: SpanLog, causes: Sequence[Span], phraser: Phraser) -> str:
    """Return clauses for the faults at which the `causes` begin, and for the worst step that followed from them."""
    first_causes = _find_origins(log, causes)
    origins = group_by_state(first_causes)[:MAX_ORIGINS]
    text = " and ".join(map(phraser.describe_past, origins))
    covered = {*_OBVIOUS_STEPS, *(cause.state for cause in first_causes)}
    steps = group_by_state(cause for cause in causes if cause.state not in covered)
    if not steps or len(origins) > 1:
        return text
    return f"{text}, so {phraser.describe_past(steps[0], follows=origins[0])}"


def _is_origin(log: SpanLog, span: Span) -> bool:
    return all(log[cause].state is State.ACTION for cause in span.causes)
