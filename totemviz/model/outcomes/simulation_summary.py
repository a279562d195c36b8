"""Completes the summary of a simulated run with what a recording can't show, such as the failures that it avoided."""

from totemviz.events.status import Part, State
from totemviz.model.narration.clauses import Phraser
from totemviz.model.narration.formatting import name_nodes
from totemviz.model.outcomes.outcome import Outcome, describe_broken_guarantees, list_broken_guarantees
from totemviz.model.outcomes.survival_text import describe_absent_ha, describe_qdevice_rescue
from totemviz.model.outcomes.timeout_text import explain_timeouts
from totemviz.model.outcomes.verdict import NO_VERDICT_TEXT
from totemviz.model.outcomes.verdict_text import describe_observation
from totemviz.model.outcomes.write_outcome_text import describe_competing_writes, describe_slowdown
from totemviz.model.spans.periods import group_by_state, list_periods
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.settling import measure_observation_s

_PARTS_WITH_CONSEQUENCES = (Part.WATCHDOG, Part.HA, Part.TOKEN)
"""The parts whose timers cause a further effect when they expire. Other timers only end an injected fault."""


def complete_summary(outcome: Outcome, state: ClusterState, now_ns: int) -> str:
    """Return the summary of `outcome`, extended by its timeouts, its writes, and what the cluster survived."""
    phraser = Phraser.with_host_names(state, now_ns)
    periods = list_periods(state.spans, now_ns)
    observation = describe_observation(measure_observation_s(state, now_ns))
    qdevice_rescue = describe_qdevice_rescue(state, periods, 0, phraser)
    absent_ha = describe_absent_ha(state, periods, 0, phraser)
    sentences = [
        _describe_broken_guarantees(outcome),
        outcome.summary,
        *explain_timeouts(state, periods),
        *_describe_writes(state, phraser),
    ]
    if pending := _describe_pending_timer(state, phraser):
        sentences += [qdevice_rescue, *pending, absent_ha]
    elif absent_ha:
        sentences += [qdevice_rescue or _describe_quorum(outcome), absent_ha]
    else:
        survival = _describe_survival(outcome, qdevice_rescue)
        sentences.append(f"so far, {survival}" if survival and observation else survival)
    text = " ".join(phraser.to_sentence(sentence) for sentence in sentences if sentence)
    return NO_VERDICT_TEXT.surround_text(observation, text)


def _describe_broken_guarantees(outcome: Outcome) -> str:
    """Return a clause about the broken guarantees, or "" if there are none or the summary already covers them."""
    broken = list_broken_guarantees(outcome)
    is_described = State.GUEST_TWICE in outcome.states_s or State.WRITE_LOST in outcome.states_s
    return describe_broken_guarantees(broken) if broken and not is_described else ""


def _describe_writes(state: ClusterState, phraser: Phraser) -> list[str]:
    """Return clauses that describe the latest experiment (series of actions) with competing or slow writes."""
    periods = list_periods(state.spans, phraser.now_ns)
    for experiment in filter(None, [state.experiment, *reversed(state.ended_experiments)]):
        clauses = [*describe_competing_writes(state, experiment, phraser), describe_slowdown(experiment, periods)]
        if any(clauses):
            return clauses
    return []


def _describe_pending_timer(state: ClusterState, phraser: Phraser) -> list[str]:
    """Describe the worst state whose timer is still running, in which case the outcome isn't final."""
    for group in group_by_state(state.spans.list_problems(phraser.now_ns)):
        timer = phraser.describe_timer(group)
        if timer and group[0].status.part in _PARTS_WITH_CONSEQUENCES:
            return [f"at the end, {phraser.describe(group)}", timer]
    return []


def _describe_survival(outcome: Outcome, qdevice_rescue: str) -> str:
    """Return clauses about the failures that the cluster avoided, such as fencing."""
    clauses = []
    if quorum := qdevice_rescue or _describe_quorum(outcome):
        clauses.append(quorum)
    if outcome.has_ha and not outcome.fenced:
        # HA also calls it fencing when it takes the lock of an offline node.
        clauses.append("no watchdog reset a node" if State.OFF in outcome.states_s else "no node was fenced")
    return ", and ".join(clauses)


def _describe_quorum(outcome: Outcome) -> str:
    if not outcome.quorate:
        return "no node has quorum at the end"
    if outcome.forming:
        return "a new membership is still forming at the end"
    node_count = len(outcome.letters)
    if len(outcome.kept_quorum) == node_count:
        return "no node lost quorum"
    return f"{name_nodes(outcome.kept_quorum)} kept quorum" if outcome.kept_quorum else ""
