"""Classifies how runs ended, so that the outcomes of several runs can be ranked, grouped, and described."""

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from totemviz.formatting import format_count, pluralize
from totemviz.model.narration.formatting import name_nodes
from totemviz.model.outcomes.outcome import Outcome, describe_broken_guarantees, list_broken_guarantees


class Ending(NamedTuple):
    """How a run ended. The fields are in order of severity, so a worse ending compares as greater.

    Attributes:
        broken_count: The number of guarantees that were broken.
        fenced: The number of nodes that were fenced.
        counting_down: The number of nodes whose watchdog is still counting down.
        inquorate: The number of nodes that end without quorum.
        lost_quorum: The number of nodes that lacked quorum at any point.
        removed: The number of nodes that were out of the membership at any point.
    """

    broken_count: int
    broken_guarantees: tuple[str, ...]
    is_split_brain: bool
    fenced: int = 0
    counting_down: int = 0
    inquorate: int = 0
    lost_quorum: int = 0
    removed: int = 0


def classify_ending(outcome: Outcome) -> Ending:
    """Return how a run ended. Once a node is fenced, the lesser consequences don't distinguish runs."""
    broken = list_broken_guarantees(outcome)
    is_split_brain = "split_brain" in outcome.states_s
    if outcome.fenced:
        return Ending(len(broken), broken, is_split_brain, fenced=len(outcome.fenced))
    # Partitions can merge in any order, so after a loss of quorum, the number of removals is arbitrary.
    removed = 0 if outcome.without_quorum_s else len(outcome.removed)
    return Ending(
        len(broken),
        broken,
        is_split_brain,
        counting_down=len(outcome.pending_resets_s),
        inquorate=len(outcome.inquorate),
        lost_quorum=len(outcome.without_quorum_s),
        removed=removed,
    )


def format_share(count: int, total: int) -> str:
    """Return a number of runs, such as `2 of 3 runs` or `all 3 runs`."""
    if count == total and total > 1:
        return f"all {total} runs"
    return f"{count} of {format_count(total, 'run')}"


def describe_ending(outcomes: Sequence[Outcome], label: Callable[[str], str] = str) -> list[str]:
    """Return the clauses that are true of all `outcomes`, which must have the same ending.

    Nodes are listed by name if they are the same in every outcome. `label` converts a host name to display text.
    """
    first = outcomes[0]

    def describe(get_nodes: Callable[[Outcome], Iterable[str]], singular: str, plural: str = "") -> str:
        """Return a clause about the nodes that `get_nodes` selects, with the predicate `singular` or `plural`."""
        names = [label(name) for name in get_nodes(first)]
        node_count = len(first.letters)  # Every node has a letter.
        are_always_same_nodes = all(list(map(label, get_nodes(outcome))) == names for outcome in outcomes)
        if len(names) == node_count and node_count > 2:  # "All 2 nodes" reads badly, so list their names.
            subject = f"all {node_count} nodes"
        elif are_always_same_nodes:
            subject = name_nodes(names)
        else:
            subject = f"{len(names)} of {node_count} nodes"
        return f"{subject} {pluralize(names, singular, plural or singular)}"

    clauses = []
    if broken := list_broken_guarantees(first):
        clauses.append(describe_broken_guarantees(broken))
    if "split_brain" in first.states_s:
        clauses.append("several partitions had quorum at the same time")
    if first.fenced:
        clauses.append(describe(lambda outcome: outcome.fenced, "was fenced", "were fenced"))
        return clauses

    if first.inquorate:
        clauses.append(describe(lambda outcome: outcome.inquorate, "ended without quorum"))
    elif first.without_quorum_s:
        clauses.append(describe(lambda outcome: outcome.without_quorum_s, "lost quorum temporarily"))
    elif first.removed:
        removed = "out of the membership"
        clauses.append(describe(lambda outcome: outcome.removed, f"was {removed}", f"were {removed}"))
    else:
        clauses.append("no node lost quorum")
    if first.pending_resets_s:
        clauses.append(describe(lambda outcome: outcome.pending_resets_s, "still had a watchdog counting down"))
    return clauses
