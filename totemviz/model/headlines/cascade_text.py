"""Builds the text for a cascade step.

The text states the change, its meaning, and any running timer. It omits the cause, which the screen shows separately.
"""

from collections.abc import Sequence
from operator import attrgetter

from msgspec.structs import replace

from totemviz.events.actions import apply_to_nodes, describe_action, describe_assumption, describe_caution
from totemviz.events.events import UNKNOWN, Intervened
from totemviz.events.status import Part, State
from totemviz.formatting import format_duration, join_with_and
from totemviz.model.narration import token_text
from totemviz.model.narration.clauses import Phraser
from totemviz.model.narration.formatting import format_clock
from totemviz.model.spans.periods import collect_nodes, select_spans
from totemviz.model.spans.planned_stops import select_broadest
from totemviz.model.spans.spans import Span
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.records.node import FORMING_STATES
from totemviz.model.steps.step import Step, StepKind, get_change_ns
from totemviz.units import MS, SECOND

MAX_UNDATED_NS = 500 * MS
"""The maximum delay between a change and its step before the headline includes the time of the change."""


def describe_cascade_step(step: Step, state: ClusterState, phraser: Phraser) -> list[str]:
    """Return the main clause of a cascade step, followed by further sentences."""
    if step.kind is StepKind.ACTION:
        actions = _merge_actions(step.spans)
        commands = join_with_and(describe_action(action, phraser.name_nodes) for action in actions)
        prefix = "" if step.is_slide else "action: "
        assumptions = dict.fromkeys(describe_assumption(action.assumption) for action in actions if action.assumption)
        suffix = f", assuming {join_with_and(assumptions)}" if assumptions else ""
        return [prefix + commands + suffix, *_explain_action(step, state, phraser)]
    # An instantaneous state has already ended, but the headline uses the present tense.
    spans = [replace(span, end_ns=None) if span.row.is_moment else span for span in step.spans]
    row = spans[0].row
    meaning = row.meaning if step.is_first else ""
    if step.kind is StepKind.ENDS:
        clause = phraser.describe_end(spans)
        details = [row.end_meaning if step.is_first else ""]
    elif step.kind is StepKind.RECURS:
        clause = f"this keeps happening: {phraser.describe_fully(spans)}"
        details = [meaning, "From now on, stepping stops only at new problems."]
    else:
        clause = phraser.describe_fully(spans)
        details = [meaning, phraser.describe_timer(spans), _describe_votes(spans, state, phraser)]
        if spans[0].status.is_requested:
            details = [*_describe_rest_of_stop(step, state, phraser), *details]
    return [_describe_time_of_change(step, state) + clause, *filter(None, details)]


def list_reunited_nodes(step: Step, state: ClusterState) -> tuple[int, ...]:
    """Return the nodes that a protocol stage brings together in a membership or a resync, if any."""
    if step.kind not in (StepKind.MEMBERSHIP, StepKind.SYNC) or state.last_event is None:
        return ()
    node = state.nodes[state.last_event.node]
    return node.members if node.state not in FORMING_STATES and len(node.members) > 1 else ()


def _describe_rest_of_stop(step: Step, state: ClusterState, phraser: Phraser) -> list[str]:
    """Return sentences about the step's other kinds of stops, and about any loss of quorum that a stop caused."""
    other_stops = [stop for stop in step.effects if stop.node not in collect_nodes(step.spans)]
    groups = [select_broadest(other_stops)] if other_stops else []
    planned = (problem for problem in state.spans.list_problems(phraser.now_ns) if problem.is_planned)
    if losses := select_spans(planned, State.NO_QUORUM):
        groups.append(losses)
    return [phraser.to_sentence(phraser.describe_fully(group)) for group in groups]


def _describe_time_of_change(step: Step, state: ClusterState) -> str:
    """Return a prefix such as `at 7.0 s, ` if the change preceded its step, or `4 s later, ` after a wait."""
    if not state.has_times:
        return ""
    times_ns = [get_change_ns(span, step.kind) for span in step.spans]
    first_ns = min(times_ns)
    if step.moment.time_ns - first_ns > MAX_UNDATED_NS:
        is_spread = max(times_ns) - first_ns > MAX_UNDATED_NS
        # The clause for an ongoing state is in the present tense, so a bare "at" would contradict the clock.
        is_ongoing = step.spans[0].row.after and step.spans[0].end_ns is None
        return f"{'starting at' if is_spread or is_ongoing else 'at'} {format_clock(state, first_ns)}, "
    return f"{format_duration(step.waited_ns)} later, " if step.waited_ns >= SECOND else ""


def _describe_votes(spans: Sequence[Span], state: ClusterState, phraser: Phraser) -> str:
    """Return a sentence about the votes of the node that is closest to quorum, or "" if no node lacks votes."""
    nodes = (state.nodes[span.node] for span in spans if span.node and span.status.part is Part.QUORUM)
    inquorate = [node for node in nodes if node.votes != UNKNOWN and node.votes < node.quorum]
    if not inquorate:
        return ""
    node = max(inquorate, key=attrgetter("votes"))
    name = phraser.name_nodes([node.info.nodeid])
    return f"{name} sees {node.votes} of {node.expected_votes} votes, but quorum needs {node.quorum}."


# Actions


def _merge_actions(spans: Sequence[Span]) -> list[Intervened]:
    """Return the actions of spans. If they differ only in their nodes, return one action for all these nodes."""
    actions = [span.intervention for span in spans if span.intervention]
    nodeids = sorted(collect_nodes(spans))
    on_all_nodes = [apply_to_nodes(action, nodeids) for action in actions]
    if len(actions) > 1 and all(action == on_all_nodes[0] for action in on_all_nodes):
        return [on_all_nodes[0]]
    return actions


def _explain_action(step: Step, state: ClusterState, phraser: Phraser) -> list[str]:
    """Return sentences about the immediate results of an action."""
    actions = [span.intervention for span in step.spans if span.intervention]
    if actions and all(action.no_effect_reason for action in actions):
        return [f"This has no immediate effect: {actions[0].no_effect_reason}."]
    sentences = phraser.describe_pending_resets(state.spans, (span.host for span in step.effects if span.is_too_late))
    if actions and (caution := describe_caution(actions[0])):
        sentences.append(caution)
    if cut_off := [span for span in select_spans(step.effects, State.QNETD_UNREACHABLE) if not span.has_recovered]:
        sentences.append(phraser.to_sentence(phraser.describe(cut_off)))
    if step.effects and not step.effects[0].has_recovered:
        sentences.append(step.effects[0].row.meaning)
    token = state.token
    was_lost_with_holder = token.status == "lost" and not token.target
    if was_lost_with_holder and token.since_ns == step.moment.time_ns:
        sentences += token_text.describe_token_position(state, explains_holding=False)[:1]
    return sentences
