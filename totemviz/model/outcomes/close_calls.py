"""Decides which runs are close calls, how often they are repeated, and what all of these runs show.

A *close call* is a run that might have ended worse with other timing, or with another level of the write-ahead log. The
*second run* is the worst of its repeats, if that one is worse than the first run. The functions take the outcomes of
the repetitions in the order of `totemviz.session.runs.variations`, beginning with the user's own run.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from totemviz.events.actions import ActionTopic, get_action_row
from totemviz.events.state_table import get_row
from totemviz.events.status import State
from totemviz.model.outcomes.endings import classify_ending
from totemviz.model.outcomes.outcome import USUAL_WATCHDOG_MARGIN_S, Outcome
from totemviz.model.outcomes.verdict import Verdict
from totemviz.model.spans.spans import Span
from totemviz.protocols.ha.daemon_base import ROUND_S
from totemviz.protocols.ha.watchdog_mux import CLIENT_TIMEOUT_S

MAX_RUNS = 8
"""The most runs that a close call gets, including the first."""

CLOSE_CALL_S = (CLIENT_TIMEOUT_S - ROUND_S) / 2
"""With other timing, a wait can be twice as long, and can begin a whole HA round after a watchdog update."""


def judge_run(outcome: Outcome, faults: Sequence[Span], longest_hang_s: float, observed_s: float | None) -> Verdict:
    """Return the verdict of a single run.

    Args:
        outcome: The outcome, including its watchdog margins.
        faults: The faults that were injected if there are several, as from `list_candidate_faults`.
        longest_hang_s: The longest time for which /etc/pve hung at a stretch, on a node that wasn't fenced.
        observed_s: The value of `Verdict.observed_s`.
    """
    has_survivor = len(outcome.fenced) < len(outcome.letters)
    has_small_margin = outcome.watchdog_margin_s is not None and outcome.watchdog_margin_s < CLOSE_CALL_S
    has_long_hang = longest_hang_s >= CLOSE_CALL_S
    is_close_call = has_survivor and (
        has_small_margin or has_long_hang or _has_harmful_loss(outcome) or any(map(_is_disk_fault, faults))
    )
    return Verdict(
        fenced=outcome.fenced,
        is_close_call=is_close_call,
        is_complete=not is_close_call,
        watchdog_margin_s=outcome.watchdog_margin_s,
        observed_s=observed_s,
    )


def _has_harmful_loss(outcome: Outcome) -> bool:
    """Return whether lasting packet loss changed the membership, or delayed a watchdog update."""
    rows = [get_row(State(state)) for state in outcome.states_s]
    has_lasting_loss = any(row.is_erratic and row.depends_on_luck for row in rows)
    has_other_members = State.REMOVED in outcome.states_s or State.SEPARATED in outcome.states_s
    has_late_update = outcome.watchdog_margin_s is not None and outcome.watchdog_margin_s < USUAL_WATCHDOG_MARGIN_S
    return has_lasting_loss and (has_other_members or has_late_update)


def _is_disk_fault(fault: Span) -> bool:
    action = fault.intervention
    if action is None:
        return False
    return get_action_row(action).topic is ActionTopic.DISK_FAULT or action.action == "set_disk"


def is_close_call(outcome: Outcome) -> bool:
    """Return whether a simulated run might have ended worse with other timing."""
    return outcome.verdict is not None and outcome.verdict.is_close_call


def needs_repeat(outcomes: Sequence[Outcome]) -> bool:
    """Return whether the first run is a close call that the repeats so far haven't settled."""
    first, *repeats = outcomes
    has_other_fencing = any(fences_another_node(first, repeat) for repeat in repeats)
    return is_close_call(first) and not has_other_fencing and len(outcomes) < MAX_RUNS


def fences_another_node(first: Outcome, repeat: Outcome) -> bool:
    """Return whether a repeat has fenced a node that the first run hasn't."""
    return not set(repeat.fenced).issubset(first.fenced)


def select_judged_runs(outcomes: Sequence[Outcome]) -> Sequence[Outcome]:
    """Return the runs that the verdict is based on. Further runs, such as those of `--runs 30`, don't change it."""
    count = 1
    while count < len(outcomes) and needs_repeat(outcomes[:count]):
        count += 1
    return outcomes[:count]


def is_worse(first: Outcome, repeat: Outcome) -> bool:
    """Return whether a repeat has fenced another node, broken another guarantee, or otherwise ended worse."""
    old, new = classify_ending(first), classify_ending(repeat)
    breaks_another_guarantee = not set(new.broken_guarantees).issubset(old.broken_guarantees)
    return fences_another_node(first, repeat) or breaks_another_guarantee or new > old


def find_second_run(outcomes: Sequence[Outcome]) -> int | None:
    """Return the index of the second run in `outcomes`, or None if no repeat was worse than the first run."""
    runs = select_judged_runs(outcomes)
    worse = [index for index, run in enumerate(runs) if is_worse(runs[0], run)]
    return max(worse, key=lambda index: classify_ending(runs[index]), default=None)


def judge_runs(outcomes: Sequence[Outcome]) -> Verdict:
    """Return the verdict over a simulated run and its repeats. It doesn't say how to reproduce the second run."""
    runs = select_judged_runs(outcomes)
    first = runs[0]
    assert first.verdict is not None
    was_cut_short = is_close_call(first) and any(run.pending_resets_s for run in runs)
    return replace(
        first.verdict,
        fenced=tuple(name for name in first.letters if any(name in run.fenced for run in runs)),
        runs=len(runs),
        is_complete=not needs_repeat(runs) and not was_cut_short,
        watchdog_margin_s=min((run.watchdog_margin_s for run in runs if run.watchdog_margin_s), default=None),
    )
