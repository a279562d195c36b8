"""Finds a dial's limit, and decides which values need more runs before the limit can be stated.

The functions take the chains of one host model, ordered by the size of their values.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

from totemviz.activities.dials.chain import Chain


class Limit(NamedTuple):
    """The point at which a dial's runs begin to fail.

    Attributes:
        passed: The largest value up to which every value passed all of its runs, or None if there is none.
        failed: The smallest value that failed a run, or None if there is none.
    """

    passed: Chain | None
    failed: Chain | None


def find_borderline_chains(chains: Sequence[Chain]) -> set[Chain]:
    """Return the chains that need extra runs, because they have passed their runs but are next to a failure.

    If no run has failed, this is the chain of the largest value. A failure is permanent, so the final number of runs of
    each chain doesn't depend on the order in which runs finish.
    """
    if all(chain.has_passed for chain in chains):
        return set(chains[-1:])
    neighbors = [*pairwise(chains), *pairwise(reversed(chains))]
    return {chain for chain, neighbor in neighbors if chain.has_passed and neighbor.failed_runs}


def find_limit(chains: Sequence[Chain]) -> Limit | None:
    """Return the limit, or None if runs that haven't finished could change it."""
    passed = failed = None
    for chain in chains:
        if chain.is_final and chain.failed_runs:
            failed = chain
            break
        if not chain.is_complete:
            return None
        passed = chain
    is_confirmed = passed is None or passed.has_extra_runs
    return Limit(passed, failed) if is_confirmed else None
