"""The sentences that surround the description of a run: its worse repeat, and the limits of what was tried."""

from collections.abc import Callable, Sequence

from totemviz.formatting import format_count, format_round_duration, join_clauses, pluralize
from totemviz.model.narration.formatting import format_sentence, name_nodes
from totemviz.model.outcomes.close_calls import (
    CLOSE_CALL_S,
    fences_another_node,
    find_second_run,
    is_close_call,
    judge_runs,
)
from totemviz.model.outcomes.outcome import Outcome, describe_broken_guarantees, format_time, list_broken_guarantees
from totemviz.model.outcomes.verdict import Verdict, VerdictText
from totemviz.protocols.ha.daemon_base import ROUND_S
from totemviz.units import MINUTE, SECOND


def describe_verdict(outcomes: Sequence[Outcome], label: Callable[[str], str] = str) -> VerdictText:
    """Describe the repeats of a run, given as for `judge_runs`. `label` converts a host name to display text."""
    verdict = judge_runs(outcomes)
    index = find_second_run(outcomes)
    if index is None:
        return VerdictText(remark=_describe_repeats(verdict))
    first, second = outcomes[0], outcomes[index]
    remark = ""
    # A broken guarantee outranks a fencing, so the second run might not be the one that ended the repeats.
    if unnamed := [label(name) for name in verdict.fenced if name not in (*first.fenced, *second.fenced)]:
        remark = f"In another repeat, {name_nodes(unnamed)} {pluralize(unnamed, 'was', 'were')} fenced."
    elif fences_another_node(first, second) and is_close_call(second):
        remark = "The repeats stopped when another node was fenced, so more nodes might be at risk."
    return VerdictText(_describe_worse_result(first, second, label), remark)


def describe_for_export(outcome: Outcome) -> str:
    """Return one line about the repeats of a run that is exported without them, or "" unless it is a close call."""
    assert outcome.verdict is not None
    if outcome.second_run is None:
        return _describe_repeats(outcome.verdict)
    worse_result = _describe_worse_result(outcome, outcome.second_run, str)
    return f"{worse_result} That happened in a second run with other timing, but not in this one."


def _describe_repeats(verdict: Verdict) -> str:
    """Describe the repeats of a close call that has no second run. Return "" for any other run."""
    if not verdict.is_close_call:
        return ""
    if not verdict.is_complete:
        return "This was a close call, and its repeats with other timing weren't completed."
    repeats = format_count(verdict.runs - 1, "repeat")
    if verdict.watchdog_margin_s is None or verdict.watchdog_margin_s >= CLOSE_CALL_S:
        return f"This counts as a close call, but none of its {repeats} with other timing ended worse."
    margin = format_time(verdict.watchdog_margin_s)
    risk = ", so a real node might be fenced" if verdict.watchdog_margin_s < ROUND_S else ""
    return (
        f"This was a close call. None of its {repeats} with other timing ended worse, but a watchdog had only {margin} "
        f"left{risk}."
    )


def _describe_worse_result(first: Outcome, second: Outcome, label: Callable[[str], str]) -> str:
    """Return a sentence about the harm that makes the second run worse than the first."""
    clauses = []
    if set(broken := list_broken_guarantees(second)) - set(list_broken_guarantees(first)):
        clauses.append(describe_broken_guarantees(broken, verb="can be"))
    if "split_brain" in second.states_s and "split_brain" not in first.states_s:
        clauses.append("several partitions can have quorum at the same time")
    spares_a_node = not set(first.fenced).issubset(second.fenced)
    harms = (
        (second.fenced, first.fenced, "can also be fenced" if spares_a_node else "can be fenced"),
        (second.pending_resets_s, first.pending_resets_s, "can end with a watchdog counting down"),
        (second.inquorate, first.inquorate, "can end without quorum"),
        (second.without_quorum_s, first.without_quorum_s, "can lose quorum"),
        (second.removed, first.removed, "can be removed from the membership"),
    )
    for names, first_names, predicate in harms:
        if set(names) - set(first_names):
            is_everyone = len(names) == len(second.letters) > 2
            subject = f"all {len(names)} nodes" if is_everyone else name_nodes(list(map(label, names)))
            clauses.append(f"{subject} {predicate}")
            break
    return format_sentence(join_clauses(clauses), list(map(label, first.letters)))


def describe_observation(observed_s: float | None) -> str:
    """Return a sentence about a fault that continues, given `Verdict.observed_s`, or "" if there is no such fault."""
    if observed_s is None:
        return ""
    unit_ns = MINUTE if observed_s * SECOND >= 2 * MINUTE else SECOND
    observed = format_round_duration(int(observed_s * SECOND) // unit_ns * unit_ns or round(observed_s * SECOND))
    return f"A fault was still active after {observed} of observation, so more failures might follow."
