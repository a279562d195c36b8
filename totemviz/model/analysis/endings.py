"""Ranks and describes the outcomes of repeated runs and dial runs."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from totemviz.formatting import format_count, pluralize
from totemviz.model.analysis.outcome import Outcome, describe_broken_guarantees, list_broken_guarantees
from totemviz.model.narration.formatting import name_nodes


class Ending(NamedTuple):
    """How a run ended. The numbers count nodes, and a worse ending compares as greater."""

    broken_guarantees: tuple[str, ...]
    is_split_brain: bool
    fenced: int
    counting_down: int
    inquorate: int
    lost_quorum: int
    removed: int


def classify_ending(outcome: Outcome) -> Ending:
    """Return how a run ended. Once a node is fenced, the lesser consequences don't distinguish runs."""
    removed = () if outcome.without_quorum_s else outcome.removed  # Partitions can merge in any order.
    lesser = outcome.pending_resets_s, outcome.inquorate, outcome.without_quorum_s, removed
    counts = [0 if outcome.fenced else len(nodes) for nodes in lesser]
    return Ending(list_broken_guarantees(outcome), "split_brain" in outcome.states_s, len(outcome.fenced), *counts)


def format_share(count: int, total: int) -> str:
    """Return a number of runs, such as `2 of 3 runs` or `all 3 runs`."""
    return f"all {total} runs" if count == total > 1 else f"{count} of {format_count(total, 'run')}"


def describe_ending(outcomes: Sequence[Outcome], label: Callable[[str], str] = str) -> list[str]:
    """Return the clauses that are true of all `outcomes`, which must have the same ending.

    Nodes are listed by name if they are the same in every outcome. `label` converts a host name to display text.
    """
    first = outcomes[0]

    def describe(get_nodes: Callable[[Outcome], Iterable[str]], singular: str, plural: str = "") -> list[str]:
        names, *others = dict.fromkeys(tuple(map(label, get_nodes(outcome))) for outcome in outcomes)
        if not names:
            return []
        subject = f"{len(names)} of {len(first.letters)} nodes" if others else name_nodes(names)
        if len(names) == len(first.letters) > 2:
            subject = f"all {len(names)} nodes"
        return [f"{subject} {pluralize(names, singular, plural or singular)}"]

    broken = list_broken_guarantees(first)
    clauses = [describe_broken_guarantees(broken)] if broken else []
    if "split_brain" in first.states_s:
        clauses.append("several partitions had quorum at the same time")
    if first.fenced:
        return clauses + describe(lambda outcome: outcome.fenced, "was fenced", "were fenced")
    removed = "out of the membership"
    clauses += (
        describe(lambda outcome: outcome.inquorate, "ended without quorum")
        or describe(lambda outcome: outcome.without_quorum_s, "lost quorum temporarily")
        or describe(lambda outcome: outcome.removed, f"was {removed}", f"were {removed}")
        or ["no node lost quorum"]
    )
    return clauses + describe(lambda outcome: outcome.pending_resets_s, "still had a watchdog counting down")
