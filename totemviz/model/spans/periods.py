"""Queries on spans, which show what has gone wrong in a run, and for how long.

A new span begins even if only the peers change. A *period* is a `Span` that merges a part's consecutive spans with the
same state. It keeps the ID and the causes of the first span. A *group* is a list of spans or periods with the same
state.
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from totemviz.events.actions import (
    apply_to_nodes,
    get_action_row,
    identify_setting,
    is_maintenance,
    is_repair,
    restores_default,
)
from totemviz.events.events import EventId, Intervened
from totemviz.events.state_table import Severity
from totemviz.events.status import Part, State, Status
from totemviz.grouping import group_by
from totemviz.model.spans.spans import Span, SpanLog


def list_periods(spans: SpanLog, now_ns: int) -> list[Span]:
    """Return the periods that are notable at `now_ns`, oldest first. Interventions are excluded."""
    periods: dict[EventId, Span] = {}
    # The event that ends a span begins the next one, so a span's `end_id` is the ID of its successor.
    by_next_id: dict[EventId | None, Span] = {}
    for span in spans:
        if span.state is State.ACTION and _is_unreported_shutdown(spans, span):
            status = Status(Part.HOST, State.SHUTTING_DOWN)
            periods[span.id] = Span(span.id, span.node, status, span.start_ns, causes=span.roots, roots=span.roots)
        if span.is_neutral or span.state is State.ACTION:
            continue
        period_so_far = by_next_id.pop(span.id, None)
        if period_so_far is None or period_so_far.is_planned != span.is_planned:
            period = span
        else:
            period = _extend(period_so_far, span)
        periods[period.id] = period
        if span.next_state is span.state:
            by_next_id[span.end_id] = period
    return [period for period in periods.values() if period.is_notable(now_ns) and not _is_interim(period)]


def _is_unreported_shutdown(spans: SpanLog, span: Span) -> bool:
    """Return whether an action began a shutdown that its host hasn't reported yet.

    A shutdown that has saved its policy is reported only when a daemon exits. An earlier report would shift the event
    IDs in saved runs.
    """
    if span.intervention is None or span.intervention.action != "shutdown":
        return False
    host = spans.get_current(span.node, Part.HOST)
    can_save_policy = spans.get_state(span.node, Part.PMXCFS) is State.OK
    return host is not None and host.state is State.OK and host.id < span.id and can_save_policy


def _extend(period: Span, span: Span) -> Span:
    peers = tuple(sorted({*period.status.peers, *span.status.peers}))
    return replace(
        period,
        status=replace(period.status, peers=peers),
        end_ns=span.end_ns,
        end_id=span.end_id,
        next_state=span.next_state,
        next_peers=span.next_peers,
        was_interrupted=span.was_interrupted,
    )


def _is_interim(span: Span) -> bool:
    """Return whether a part was in a state only between two simultaneous interventions."""
    was_replaced_immediately = span.next_state is not None and span.end_ns == span.start_ns
    return was_replaced_immediately and span.status.action is not None


def skip_transition(spans: SpanLog, span: Span) -> Span:
    """Return the span that follows `span` if `span` was only a brief transition to another problem.

    For example, `separated` can be a transition to `removed`. Any other span is returned unchanged.
    """
    if span.end_id is None or span.end_ns is None or span.is_notable(span.end_ns):
        return span
    successor = spans[span.end_id]
    return span if successor.is_neutral else successor


def is_part_of(span: Span, period: Span) -> bool:
    """Return whether `span` is one of the spans that `list_periods` has joined into `period`."""
    if span.state is not period.state or span.key != period.key:
        return False
    if period.end_ns is None:
        return span.id >= period.id
    return span.id == period.id or period.id < span.id < (period.end_id or 0)


def find_periods(spans: Iterable[Span], periods: Iterable[Span]) -> Iterator[Span]:
    """Yield the period that contains each span, or the span itself if none does. `periods` must be oldest first."""
    periods_by_kind = group_by(periods, lambda period: (period.key, period.state))
    for span in spans:
        alike = periods_by_kind.get((span.key, span.state), [])
        earlier_count = bisect_right(alike, span.id, key=lambda period: period.id)
        latest = alike[earlier_count - 1] if earlier_count else span
        yield latest if is_part_of(span, latest) else span


def is_serious(span: Span) -> bool:
    """Return whether a span is a fault, or affects one of the user's own writes or commands."""
    if span.status.part is Part.CLIENT:
        return span.is_problem
    return span.row.severity is Severity.FAULT


def is_ordinary_use(span: Span) -> bool:
    """Return whether a span is routine client activity, such as a successful write."""
    return span.status.part is Part.CLIENT and span.row.severity is Severity.INFO and not span.causes


def has_harmless_timeout(spans: Sequence[Span]) -> bool:
    """Return whether the token has timed out in a simulation, and every member has answered in time."""
    timeouts = select_spans(spans, State.TOKEN_TIMEOUT)
    is_over = all(timeout.next_state not in (None, State.INACTIVE) for timeout in timeouts)
    return bool(timeouts) and is_over and not select_spans(spans, State.REMOVED, State.SEPARATED)


def select_spans(spans: Iterable[Span], *states: State) -> list[Span]:
    """Return the spans that have one of `states`."""
    return [span for span in spans if span.state in states]


def group_by_state(spans: Iterable[Span]) -> list[list[Span]]:
    """Return a list of spans for each state that occurs, with the worst state first."""
    ranked = sorted(spans, key=lambda span: (span.rank, span.id))
    return list(group_by(ranked, lambda span: span.state).values())


def collect_nodes(spans: Iterable[Span]) -> set[int]:
    """Return the IDs of the nodes that `spans` belong to, which can include `WORLD`."""
    return {span.node for span in spans}


def collect_states(spans: Iterable[Span]) -> set[State]:
    """Return the states that occur in `spans`."""
    return {span.state for span in spans}


def collect_roots(spans: Iterable[Span]) -> set[EventId]:
    """Return the IDs of the spans at which the causes of any of `spans` begin."""
    return {root for span in spans for root in span.roots}


def list_roots(log: SpanLog, spans: Iterable[Span]) -> list[Span]:
    """Return the spans at which the causes of any of `spans` begin, oldest first.

    A node's silence is omitted if the node is known to have been isolated, which is the reason for it.
    """
    roots = [log[root] for root in sorted(collect_roots(spans))]
    isolated_nodes = collect_nodes(select_spans(roots, State.ISOLATED))
    return [root for root in roots if not (root.state is State.SILENT and root.node in isolated_nodes)]


def list_candidate_faults(log: SpanLog, periods: Sequence[Span], start_id: EventId | None = None) -> list[Span]:
    """Return the injected faults that might have led to `periods`, oldest first, or [] unless there are several.

    Only a rerun can tell which of several faults was needed for an effect. The same action on several nodes at the same
    time counts as one fault.

    Args:
        log: The spans of the run.
        periods: The periods whose root causes are candidates.
        start_id: The ID of the first event to search for other faults. Earlier changes to settings are included,
            because they still apply. If this is None, only the root causes are candidates.
    """
    harmless_ids = _collect_harmless_ids(log)
    # A normally harmless action counts only if it caused a problem.
    roots = collect_roots(periods) - harmless_ids | collect_roots(filter(_is_harm, periods))
    repair_ids = {repair for span in log if span.has_recovered for repair in span.ended_by}
    faults: list[Span] = []
    distinct_faults = set()
    for span in log:
        action = span.intervention
        if action is None or not span.is_injected:
            continue
        if span.id not in roots:
            # The table of causes can miss a fault, so also include any other active fault that could do harm.
            if start_id is None:
                continue
            is_in_effect = span.id >= start_id or get_action_row(action).is_setting
            is_harmful = span.id not in repair_ids and span.id not in harmless_ids
            is_repeat = any(fault.fact == span.fact for fault in faults)
            if not is_in_effect or not is_harmful or is_repeat:
                continue
        faults.append(span)
        without_nodes = apply_to_nodes(action, ())
        distinct_faults.add((repr(without_nodes), span.start_ns))
    return faults if len(distinct_faults) > 1 else []


def _is_harm(period: Span) -> bool:
    """Return whether a period is a harmful effect. Forced quorum doesn't count, because it is a remedy."""
    is_effect = period.row.tile is not None and period.is_outcome
    return period.is_problem and is_effect and period.state is not State.QUORUM_FORCED


def _collect_harmless_ids(log: SpanLog) -> set[EventId]:
    """Return the IDs of the harmless actions. These include a setting that was restored before the next fault."""
    harmless_ids = collect_roots(select_spans(log, State.SLIGHTLY_DELAYED))
    restored_settings = set()
    for span in reversed(log):
        action = span.intervention
        if action is None or not span.is_injected:
            continue
        if restores_default(action):
            restored_settings.add(identify_setting(action))
        if _is_harmless(action) or identify_setting(action) in restored_settings:
            harmless_ids.add(span.id)
        elif span.id not in harmless_ids:
            restored_settings.clear()
    return harmless_ids


def _is_harmless(action: Intervened) -> bool:
    """Return whether an intervention is meant as a remedy, or is otherwise harmless."""
    is_remedy = is_repair(action) or action.action == "expected_votes"
    return is_remedy or is_maintenance(action) or restores_default(action) or action.has_no_effect


def has_single_fault(log: SpanLog, spans: Iterable[Span]) -> bool:
    """Return whether one intervention has led to all of `spans`. Otherwise, their causes are only likely."""
    roots = list_roots(log, spans)
    return len(roots) == 1 and roots[0].state is State.ACTION
