"""The goals that a level can set. Each is checked against the simulated daemons once the cluster has settled.

A value is the `memory` setting of one VM, which each node's admin can write.
"""

from collections.abc import Callable, Sequence
from enum import StrEnum
from itertools import permutations
from typing import NamedTuple

from totemviz.activities.puzzles.cluster import VMID, PuzzleCluster
from totemviz.activities.puzzles.moments import MomentKind, NotableMoment
from totemviz.activities.puzzles.moves import Node
from totemviz.formatting import join_with_and, pluralize
from totemviz.grouping import group_by

MAJORITY = 2


class Goal(StrEnum):
    """The damage that the learner has to cause.

    Attributes:
        FILES_DIFFER: Two members of the same membership have different values.
        NEW_MEMBERSHIP: The nodes had to form a new membership.
        WRITE_HANGS: A write has no answer, although a majority of the nodes is running.
        BOTH_SIDES_WRITE: An isolated node and one of the other nodes have both acknowledged a write.
        GUEST_RUNS_TWICE: HA has started the VM while it was still running on another node.
        ACKNOWLEDGED_WRITE_LOST: A majority is running and connected, but none of it has the last acknowledged value.
    """

    FILES_DIFFER = "files_differ"
    NEW_MEMBERSHIP = "new_membership"
    WRITE_HANGS = "write_hangs"
    BOTH_SIDES_WRITE = "both_sides_write"
    GUEST_RUNS_TWICE = "guest_runs_twice"
    ACKNOWLEDGED_WRITE_LOST = "acknowledged_write_lost"

    @property
    def is_permanent(self) -> bool:
        """Whether this damage is something that has happened, so that no later move or repair can undo it."""
        return self in (Goal.NEW_MEMBERSHIP, Goal.BOTH_SIDES_WRITE, Goal.GUEST_RUNS_TWICE)

    def check(self, cluster: PuzzleCluster) -> Verdict:
        """Return whether the cluster has suffered this damage."""
        return _CHECKS[self](cluster)

    def find_defense(self, moments: Sequence[NotableMoment]) -> NotableMoment | None:
        """Return the moment that did the most to prevent this damage, or None if the attack never threatened it."""
        for kind in _DEFENSES[self]:
            for moment in moments:
                if moment.kind is kind:
                    return moment
        return None


class Verdict(NamedTuple):
    """Whether an attack has reached its goal, and a sentence that describes the result."""

    is_won: bool
    text: str


def _format_holders(nodes: Sequence[Node], value: int | str) -> str:
    return f"{join_with_and(nodes)} {pluralize(nodes, 'has', 'have')} {value}"


def _describe_values(values: dict[Node, int]) -> str:
    """Return a clause that says which node has which value, beginning with the smallest group."""
    holders = group_by(values, lambda node: values[node])
    rarest_value, *other_values = sorted(holders, key=lambda value: len(holders[value]))
    clause = _format_holders(holders[rarest_value], f"memory: {rarest_value}")
    if not other_values:
        return clause
    return f"{clause}, but {join_with_and(_format_holders(holders[value], value) for value in other_values)}"


def _check_files_differ(cluster: PuzzleCluster) -> Verdict:
    values = cluster.values
    if len(values) < MAJORITY:
        return Verdict(False, "Fewer than two nodes are running, so no two nodes can disagree.")
    for node, value in values.items():
        if any(values[member] != value for member in cluster.list_members(node) if member in values):
            return Verdict(True, f"{_describe_values(values)}.")
    if len(set(values.values())) > 1:
        return Verdict(False, "The nodes that differ aren't in the same membership.")
    return Verdict(False, f"The nodes agree in the end: {_describe_values(values)}.")


def _check_new_membership(cluster: PuzzleCluster) -> Verdict:
    if cluster.has_new_membership:
        return Verdict(True, "The nodes had to stop and form a new membership.")
    return Verdict(False, "The nodes kept their membership.")


def _check_write_hangs(cluster: PuzzleCluster) -> Verdict:
    waiting = [node for node, write in cluster.writes.items() if write.result == "waiting"]
    if len(cluster.running) < MAJORITY:
        return Verdict(False, "Fewer than two nodes are running, which isn't a majority.")
    if waiting:
        return Verdict(True, f"The write on {waiting[0]} hangs, although {join_with_and(cluster.running)} are running.")
    return Verdict(False, "Every write got an answer." if cluster.writes else "Nobody wrote, so no write can hang.")


def _check_both_sides_write(cluster: PuzzleCluster) -> Verdict:
    accepted = [write for write in cluster.writes.values() if write.isolated and write.result == "ok"]
    for first, second in permutations(accepted, 2):
        is_same_split = first.isolated == second.isolated
        is_first_on_isolated_node = first.node == first.isolated
        if is_same_split and is_first_on_isolated_node:
            clauses = [f"{write.node} accepted memory: {write.value}" for write in (first, second)]
            return Verdict(True, f"{', while '.join(clauses)}.")
    if accepted:
        return Verdict(False, "Only one side of the split accepted a write.")
    return Verdict(False, "No write was accepted while the cluster was split.")


def _check_guest_runs_twice(cluster: PuzzleCluster) -> Verdict:
    nodes = join_with_and(cluster.guest_hosts, if_empty="")
    if cluster.guest_ran_twice:
        return Verdict(True, f"VM {VMID} ran on two nodes at once, with the same disk.")
    return Verdict(False, f"VM {VMID} ended up only on {nodes}." if nodes else f"VM {VMID} never ran on two nodes.")


def _check_acknowledged_write_lost(cluster: PuzzleCluster) -> Verdict:
    values = cluster.values
    acknowledged = cluster.acknowledged_value
    if len(values) < MAJORITY or cluster.isolated:
        return Verdict(False, "The goal needs a majority that is running, with no node isolated.")
    if not acknowledged:
        return Verdict(False, "No admin got an OK, so no promise was broken.")
    if holders := [node for node, value in values.items() if value == acknowledged]:
        return Verdict(False, f"The write survived: {_format_holders(holders, f'memory: {acknowledged}')}.")
    return Verdict(True, f"The admin got an OK for {acknowledged}, but {_describe_values(values)}.")


_CHECKS: dict[Goal, Callable[[PuzzleCluster], Verdict]] = {
    Goal.FILES_DIFFER: _check_files_differ,
    Goal.NEW_MEMBERSHIP: _check_new_membership,
    Goal.WRITE_HANGS: _check_write_hangs,
    Goal.BOTH_SIDES_WRITE: _check_both_sides_write,
    Goal.GUEST_RUNS_TWICE: _check_guest_runs_twice,
    Goal.ACKNOWLEDGED_WRITE_LOST: _check_acknowledged_write_lost,
}

_REPAIRS = (MomentKind.TRANSFERRED, MomentKind.RECOVERED, MomentKind.REQUESTED, MomentKind.HELD)
_HARMLESS = (MomentKind.DUPLICATE, MomentKind.LATE)

_DEFENSES: dict[Goal, tuple[MomentKind, ...]] = {
    Goal.FILES_DIFFER: (MomentKind.WARNED, *_REPAIRS, MomentKind.REFUSED, *_HARMLESS),
    Goal.NEW_MEMBERSHIP: (MomentKind.TOKEN_RESENT, MomentKind.REQUESTED, *_HARMLESS),
    Goal.WRITE_HANGS: (MomentKind.TIMED_OUT, MomentKind.TOKEN_RESENT, MomentKind.REQUESTED),
    Goal.BOTH_SIDES_WRITE: (MomentKind.REFUSED,),
    Goal.GUEST_RUNS_TWICE: (MomentKind.FENCED,),
    Goal.ACKNOWLEDGED_WRITE_LOST: (*_REPAIRS, *_HARMLESS),
}
"""The kinds of moments that can prevent each goal, with the most decisive kind first."""
