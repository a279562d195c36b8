"""The sentences that open an outcome: the worst thing that happened, and why.

They state only what was reported. A recording can be incomplete, so they never say that something didn't happen.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import filterfalse

from totemviz.events.state_table import Severity
from totemviz.events.status import Part, State
from totemviz.model.narration.cause_text import list_causes
from totemviz.model.narration.clauses import Phraser
from totemviz.model.state.causes import CauseGraph
from totemviz.model.state.periods import collect_roots, group_by_state, has_single_fault, is_part_of, is_serious
from totemviz.model.state.spans import Span, SpanLog
from totemviz.units import SECOND

_OBVIOUS_STEPS = (State.WATCHDOG_EXPIRED, State.SEPARATED, State.KNET_DOWN, State.JOIN_STORM)
"""The intermediate states that explanations omit because they restate another state or appear elsewhere."""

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
    periods = [period for period in periods if period.is_outcome]
    if not periods:
        return []
    worst = group_by_state(periods)[0]
    steps = _find_steps(log, worst, periods)
    others = _list_other_effects(periods, worst, steps)
    related = _select_related(others, worst)
    sentences = [", and ".join(map(phraser.describe_fully, [worst, *group_by_state(related)[:1]]))]
    if causes := list_causes(log, worst, phraser, periods):
        verb = "happened" if has_single_fault(log, periods) else "probably happened"
        sentences.append(f"this {verb} because {_explain(log, causes, steps, phraser)}")
    named = [*worst, *(steps if causes else ())]
    if storms := _list_storms(periods, worst):
        sentences.append(f"in addition, {phraser.describe_fully(storms)}")
    elif hidden := _list_hidden_causes(periods, named):
        news = [cause for cause in list_causes(log, hidden, phraser, periods) if cause not in causes]
        effects = _list_direct_effects(periods, hidden, [*named, *related])
        clause = ", and ".join(map(phraser.describe_fully, filter(None, [hidden, effects])))
        sentences.append(f"in addition, {' and '.join(news)}, so {clause}" if news else f"in addition, {clause}")
    elif addition := _choose_addition(worst, others, related):
        sentences.append(f"in addition, {phraser.describe_fully(addition)}")
    return [phraser.to_sentence(sentence) for sentence in sentences]


def _find_steps(log: SpanLog, effects: Sequence[Span], periods: Sequence[Span]) -> list[Span]:
    """Return the periods that led to the latest of `effects` in each part."""
    graph = CauseGraph(log)
    latest = {effect.key: effect for effect in effects}
    ancestors = {ancestor.id: ancestor for effect in latest.values() for ancestor in graph.list_ancestors(effect)}
    candidates = (period for period in periods if period.state is not effects[0].state)
    return [period for period in candidates if any(_is_same_step(ancestor, period) for ancestor in ancestors.values())]


def _is_same_step(span: Span, period: Span) -> bool:
    """Return whether a period contains `span` or an equivalent span on another node.

    Without the equivalent spans, the other nodes would appear to be unaffected.
    """
    is_twin = (span.state, span.roots) == (period.state, period.roots) and abs(span.start_ns - period.start_ns) < SECOND
    return is_twin or is_part_of(span, period)


def _list_other_effects(periods: Sequence[Span], worst: Sequence[Span], causes: Sequence[Span]) -> list[Span]:
    """Return the periods that are worth naming besides `worst` and its causes."""
    covered_parts = (worst[0].status.part, *_INTERNAL_PARTS)
    covered_states = {cause.state for cause in causes}
    return [
        period
        for period in periods
        if is_serious(period) and period.status.part not in covered_parts and period.state not in covered_states
    ]


def _select_related(periods: Sequence[Span], worst: Sequence[Span]) -> list[Span]:
    """Return the faults in `periods` whose root causes are all shared with `worst`.

    A state is selected for all its nodes or guests, or for none, because a sentence about some would miscount them.
    """
    roots = collect_roots(worst)
    effects = (period for period in periods if period.row.card and period.row.severity is Severity.FAULT)
    return [effect for group in group_by_state(effects) if collect_roots(group) <= roots for effect in group]


def _list_storms(periods: Sequence[Span], worst: Sequence[Span]) -> list[Span]:
    """Return the join storms, unless they are `worst`. A storm is always named, because most packets are omitted."""
    storms = [period for period in periods if period.state is State.JOIN_STORM]
    return [] if storms == worst else storms


def _list_hidden_causes(periods: Sequence[Span], named: Sequence[Span]) -> list[Span]:
    """Return the periods of the worst hidden cause that isn't among the states of `named`."""
    states = {period.state for period in named}
    hidden = (period for period in periods if period.row.is_hidden_cause and period.state not in states)
    return next(iter(group_by_state(hidden)), [])


def _list_direct_effects(periods: Sequence[Span], causes: Sequence[Span], named: Sequence[Span]) -> list[Span]:
    """Return the periods of the worst direct effect of `causes` that isn't among the states of `named`."""
    states = {period.state for period in named}
    cause_ids = {cause.id for cause in causes}
    effects = (period for period in periods if cause_ids.intersection(period.causes) and period.state not in states)
    return next(iter(group_by_state(effects)), [])


def _choose_addition(worst: Sequence[Span], others: Sequence[Span], related: Sequence[Span]) -> list[Span]:
    """Return the effect of another fault, or trouble with a guest or a write, or else an empty list."""
    roots = collect_roots(worst)
    named_states = {period.state for period in related}
    for group in group_by_state(others):
        is_news = collect_roots(group) - roots or group[0].status.part in (Part.GUEST, Part.CLIENT)
        if is_news and group[0].state not in named_states:
            return group
    return []


def _explain(log: SpanLog, causes: Sequence[str], steps: Sequence[Span], phraser: Phraser) -> str:
    """Join the clauses for the root causes, and append a hidden cause or the worst intermediate effect of one cause."""
    effects = [step for step in filterfalse(log.is_origin, steps) if step.state not in _OBVIOUS_STEPS]
    named = [step for step in effects if step.row.is_hidden_cause]
    if not named and len(causes) == 1:
        named = effects
    return ", so ".join([" and ".join(causes), *map(phraser.describe_past, group_by_state(named)[:1])])
