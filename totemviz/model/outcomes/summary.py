"""Summarizes an incident: the worst thing that happened, and why.

The summaries state only what was reported. A recording can be incomplete, so they never say that something didn't
happen.

The *intermediate causes* lie between the root causes and the worst effect. A *hidden cause* is a state that isn't
obvious from the faults alone.
"""

from collections.abc import Callable, Iterable, Sequence
from itertools import filterfalse
from typing import NamedTuple

from totemviz.events.events import EventId
from totemviz.events.state_table import Severity
from totemviz.events.status import Part, State
from totemviz.model.narration.cause_text import describe_faults, list_causes
from totemviz.model.narration.clauses import Phraser
from totemviz.model.spans.causes import list_ancestors
from totemviz.model.spans.periods import (
    collect_roots,
    collect_states,
    group_by_state,
    has_single_fault,
    is_part_of,
    is_serious,
    list_candidate_faults,
    list_roots,
    select_spans,
)
from totemviz.model.spans.planned_stops import condense_stops
from totemviz.model.spans.spans import Span, SpanLog
from totemviz.units import SECOND

_INTERNAL_PARTS = (Part.FSYNC, Part.TOKEN, Part.LOCK, Part.WATCHDOG)
"""The parts whose states can explain an effect, but aren't worth naming as a second effect."""


class _Effects(NamedTuple):
    """The periods that a summary can mention.

    Attributes:
        worst: The group with the worst state.
        second: The next worst group that has the same root causes, or [].
        addition: The group for the last sentence, or [].
        intermediates: The intermediate causes of `worst`.
    """

    worst: list[Span]
    second: list[Span]
    addition: list[Span]
    intermediates: list[Span]


class _Clause(NamedTuple):
    """The text of one sentence, and the spans that it names."""

    text: str
    spans: Sequence[Span]


def summarize(log: SpanLog, periods: Sequence[Span], phraser: Phraser, start_id: EventId | None = None) -> list[str]:
    """Return up to three sentences: the worst effects, their cause, and a hidden cause or an unrelated fault.

    If several faults were injected, the first sentence lists them, and no sentence names a cause.

    Args:
        log: The spans of the run.
        periods: The periods to summarize, which are selected from the result of `list_periods`.
        phraser: Supplies the names of the nodes and the time.
        start_id: The ID of the first event to search for faults.

    Returns:
        The sentences, or an empty list if nothing notable has happened.
    """
    return [phraser.to_sentence(clause.text) for clause in _list_clauses(log, periods, phraser, start_id)]


def list_named_spans(log: SpanLog, periods: Sequence[Span], phraser: Phraser) -> list[Span]:
    """Return the periods and the root causes that `summarize` names, in the order of its sentences."""
    return [span for clause in _list_clauses(log, periods, phraser, None) for span in clause.spans]


def _list_clauses(log: SpanLog, periods: Sequence[Span], phraser: Phraser, start_id: EventId | None) -> list[_Clause]:
    faults = list_candidate_faults(log, periods, start_id)
    periods = condense_stops(log, periods, phraser.now_ns)
    if phraser.is_recorded:
        periods = _drop_brief_duplicates(periods)
    has_unplanned_problem = any(period.is_unplanned_problem for period in periods)
    periods = [period for period in periods if period.is_outcome]
    worst = _select_worst_group(periods)
    if not worst or (worst[0].is_planned and has_unplanned_problem):
        return []
    intermediates = _find_intermediate_causes(log, worst, periods)
    others = _list_other_effects(periods, worst, intermediates)
    intermediates = list(filterfalse(_is_too_short, intermediates))
    if faults:  # A state without a `tile` in the Timeline view would only repeat one of the listed faults.
        others = [period for period in others if period.row.tile]
    related = _select_related(others, worst)
    effects = _Effects(
        worst=worst,
        second=_select_worst_group(related),
        addition=_choose_addition(periods, worst, list(filterfalse(_is_too_short, others)), related),
        intermediates=intermediates,
    )
    if faults:
        listed = _Clause(describe_faults(faults, phraser, periods), faults)
        return [listed, *_describe_without_cause(log, periods, effects, phraser)]
    return _describe_with_cause(log, periods, effects, phraser)


def _drop_brief_duplicates(periods: Sequence[Span]) -> list[Span]:
    """Omit the brief periods of a state that also has a longer one, as when nodes rejoin one at a time."""
    lasting_states = collect_states(filterfalse(_is_too_short, periods))
    return [period for period in periods if not (_is_too_short(period) and period.state in lasting_states)]


def _is_too_short(period: Span) -> bool:
    """Return whether a period is too short to explain anything. Instantaneous states are exempt."""
    if period.row.is_moment or period.status.has_unknown_start or period.end_ns is None:
        return False
    return period.get_duration_ns(period.end_ns) < SECOND


def _describe_without_cause(
    log: SpanLog, periods: Sequence[Span], effects: _Effects, phraser: Phraser
) -> list[_Clause]:
    worst, second, addition, intermediates = effects
    clauses = [_Clause(_describe_groups(phraser, worst, second), [*worst, *second])]
    mechanism = _find_mechanism(log, periods, intermediates, named=[*worst, *second, *addition])
    if mechanism or addition:
        text = _describe_groups(phraser, mechanism, addition)
        clauses.append(_Clause(f"in addition, {text}", [*mechanism, *addition]))
    return clauses


def _describe_with_cause(log: SpanLog, periods: Sequence[Span], effects: _Effects, phraser: Phraser) -> list[_Clause]:
    worst, second, addition, intermediates = effects
    clauses = [_Clause(_describe_groups(phraser, worst, second), [*worst, *second])]
    named = [*worst, *second]
    named_with_roots = [*worst, *second]

    causes = list_causes(log, worst, phraser, periods)
    if len(causes) > 1:
        intermediates = _drop_partial_causes(intermediates, worst)
    if causes:
        verb = "happened" if has_single_fault(log, periods) else "probably happened"
        text = f"this {verb} because {' and '.join(causes)}"
        if intermediate := _choose_intermediate(log, intermediates, has_one_root=len(causes) == 1):
            text += f", so {phraser.describe_past(intermediate)}"
        roots = list_roots(log, worst)
        clauses.append(_Clause(text, [*roots, *intermediate]))
        named += intermediates
        named_with_roots += roots

    hidden = _find_worst(periods, lambda period: period.row.is_hidden_cause, named)
    if hidden and _is_more_important(hidden, addition, worst):
        hidden_ids = {period.id for period in hidden}
        results = _find_worst(periods, lambda period: not hidden_ids.isdisjoint(period.causes), named)
        text = _describe_groups(phraser, hidden, results)
        if new_causes := list_causes(log, hidden, phraser, periods, named_with_roots):
            text = f"{' and '.join(new_causes)}, so {text}"
        clauses.append(_Clause(f"in addition, {text}", [*hidden, *results, *list_roots(log, hidden)]))
    elif addition:
        planned = (period for period in addition if period.is_planned)
        stops = [root for root in list_roots(log, planned) if root.status.is_requested]
        text = _describe_groups(phraser, _select_worst_group(stops), addition)
        clauses.append(_Clause(f"in addition, {text}", [*addition, *stops]))
    return clauses


def _describe_groups(phraser: Phraser, *groups: Sequence[Span]) -> str:
    """Join the clauses for the groups that aren't empty."""
    return ", and ".join(phraser.describe_fully(group) for group in groups if group)


def _find_intermediate_causes(log: SpanLog, effects: Sequence[Span], periods: Sequence[Span]) -> list[Span]:
    """Return the periods that led to `effects`. Only the latest effect on each part is considered."""
    latest = {effect.key: effect for effect in effects}
    ancestors = {ancestor.id: ancestor for effect in latest.values() for ancestor in list_ancestors(log, effect)}
    candidates = (period for period in periods if period.state is not effects[0].state)
    return [
        period
        for period in candidates
        if any(_is_in_period_or_alike(ancestor, period) for ancestor in ancestors.values())
    ]


def _is_in_period_or_alike(span: Span, period: Span) -> bool:
    """Return whether a period contains `span` or an equivalent span on another node.

    Without the equivalent spans, the other nodes would appear to be unaffected.
    """
    is_simultaneous = abs(span.start_ns - period.start_ns) < SECOND
    is_equivalent = is_simultaneous and (span.state, span.roots) == (period.state, period.roots)
    return is_equivalent or is_part_of(span, period)


def _drop_partial_causes(intermediates: Sequence[Span], worst: Sequence[Span]) -> list[Span]:
    """Return `intermediates` without the hidden causes that result from only some of the root causes of `worst`."""
    kept = []
    for group in group_by_state(intermediates):
        has_all_roots = collect_roots(worst) <= collect_roots(group)
        if has_all_roots or not group[0].row.is_hidden_cause:
            kept += group
    return kept


def _list_other_effects(periods: Sequence[Span], worst: Sequence[Span], causes: Sequence[Span]) -> list[Span]:
    """Return the periods that are worth naming besides `worst` and its causes. Requested stops are excluded."""
    covered_parts = (worst[0].status.part, *_INTERNAL_PARTS)
    covered_states = collect_states(causes)
    problems = (period for period in periods if is_serious(period) and not period.status.is_requested)
    return [
        period for period in problems if period.status.part not in covered_parts and period.state not in covered_states
    ]


def _select_related(periods: Sequence[Span], worst: Sequence[Span]) -> list[Span]:
    """Return the faults in `periods` whose root causes are all shared with `worst`.

    Periods with the same state are selected together or not at all, so that the summary reports the correct number of
    nodes or guests.
    """
    roots = collect_roots(worst)
    effects = (period for period in periods if period.row.tile and period.row.severity is Severity.FAULT)
    return [effect for group in group_by_state(effects) if collect_roots(group) <= roots for effect in group]


def _find_worst(periods: Sequence[Span], is_wanted: Callable[[Span], bool], named: Sequence[Span]) -> list[Span]:
    """Return the matching periods with the worst state, ignoring the states in `named`."""
    named_states = collect_states(named)
    wanted = (period for period in periods if is_wanted(period) and period.state not in named_states)
    return _select_worst_group(wanted)


def _select_worst_group(periods: Iterable[Span]) -> list[Span]:
    groups = group_by_state(periods)
    return groups[0] if groups else []


def _find_mechanism(log: SpanLog, periods: Sequence[Span], intermediates: list[Span], named: list[Span]) -> list[Span]:
    """Return the worst hidden cause in `periods`, falling back to `intermediates`. Skip the states in `named`."""
    hidden = _find_worst(periods, lambda period: period.row.is_hidden_cause, named)
    return hidden or _find_worst(intermediates, lambda cause: _is_informative(log, cause), named)


def _is_informative(log: SpanLog, intermediate: Span) -> bool:
    return not intermediate.row.is_obvious and not log.is_origin(intermediate)


def _is_more_important(hidden: Sequence[Span], addition: Sequence[Span], worst: Sequence[Span]) -> bool:
    """Return whether the last sentence of the summary should describe `hidden` instead of `addition`.

    A hidden cause takes priority if it has a root cause that `worst` doesn't share, unless `addition` is a join storm.
    """
    if not addition:
        return True
    has_other_root = not collect_roots(hidden) <= collect_roots(worst)
    return has_other_root and addition[0].state is not State.JOIN_STORM


def _choose_addition(
    periods: Sequence[Span], worst: Sequence[Span], others: Sequence[Span], related: Sequence[Span]
) -> list[Span]:
    """Return the group for the last sentence: a join storm, the effect of another fault, or a problem with a write."""
    storms = select_spans(periods, State.JOIN_STORM)
    if storms and storms != worst:  # A storm is always named, because the simulator omits most of its packets.
        return storms
    roots = collect_roots(worst)
    named_states = collect_states(related)
    for group in group_by_state(others):
        has_other_root = not collect_roots(group) <= roots
        affects_user = group[0].status.part in (Part.GUEST, Part.CLIENT)
        if (has_other_root or affects_user) and group[0].state not in named_states:
            return group
    return []


def _choose_intermediate(log: SpanLog, intermediates: Sequence[Span], *, has_one_root: bool) -> list[Span]:
    """Return the group of intermediate causes to name after the root causes, or [].

    A hidden cause is preferred, unless the chain has left it behind. Otherwise, the worst intermediate cause is used if
    there is only one root cause.
    """
    # A near miss is a countdown that was stopped in time, so nothing has followed from it.
    informative = [period for period in intermediates if _is_informative(log, period) and not period.is_near_miss]
    hidden_groups = group_by_state(period for period in informative if period.row.is_hidden_cause)
    named = [period for group in hidden_groups if not _is_superseded(log, group, informative) for period in group]
    if not named and has_one_root:
        named = informative
    return _select_worst_group(named)


def _is_superseded(log: SpanLog, hidden: Sequence[Span], intermediates: Sequence[Span]) -> bool:
    """Return whether a worse cause began later, outlasted `hidden`, and didn't follow from it.

    For example, a brief synchronization can start a watchdog's countdown, but only the loss of quorum lets it expire.
    """
    if any(period.end_ns is None for period in hidden):
        return False
    start_ns = min(period.start_ns for period in hidden)
    end_ns = max(period.last_change_ns for period in hidden)
    worse = (period for period in intermediates if period.rank < hidden[0].rank)  # A lower rank is worse.
    later = (period for period in worse if period.start_ns > start_ns and not period.has_ended(end_ns))
    return any(hidden[0].state not in collect_states(list_ancestors(log, period)) for period in later)
