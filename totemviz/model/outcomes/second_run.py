"""Compares a run that has a disk fault with its *second run*, in which the write-ahead log is nearly full.

`totemviz.session.runs.second_run` decides whether a second run is needed, and simulates it.
"""

from collections.abc import Callable
from typing import NamedTuple

from totemviz.events.status import State
from totemviz.formatting import join_clauses
from totemviz.model.outcomes.endings import Ending, classify_ending, describe_ending
from totemviz.model.outcomes.outcome import SMALL_WATCHDOG_MARGIN_S, Outcome, format_time

FULL_LOG = "a nearly full write-ahead log"

_MIN_EXTRA_HANG_S = 1
_MAX_IGNORED_EXTRA_HANG_S = 10

_SERIOUS_ENDING = Ending((), is_split_brain=False, inquorate=1)
"""If the first run ends at least this badly, the text begins with the harm that both runs have in common."""


class Worsening(NamedTuple):
    """What was worse in the second run. Both outcomes are measured from the start of the disk fault.

    Attributes:
        hung_node: If both runs ended the same way, the node on which /etc/pve hung for much longer. Otherwise, "".
    """

    first: Outcome
    second: Outcome
    hung_node: str = ""


def find_worsening(first: Outcome, second: Outcome) -> Worsening | None:
    """Return what was worse in the second run, or None if it was about the same as the first, or better."""
    if classify_ending(second) != classify_ending(first):
        return Worsening(first, second) if classify_ending(second) > classify_ending(first) else None
    survivors = [name for name in second.letters if name not in second.fenced]
    for name in sorted(survivors, key=lambda name: -_get_hang_s(second, name)):
        first_s = _get_hang_s(first, name)
        tolerance_s = max(_MIN_EXTRA_HANG_S, min(first_s / 2, _MAX_IGNORED_EXTRA_HANG_S))
        if _was_nearly_fenced(second, name):
            tolerance_s = _MIN_EXTRA_HANG_S
        if _get_hang_s(second, name) > first_s + tolerance_s:
            return Worsening(first, second, name)
    return None


def _get_hang_s(outcome: Outcome, name: str) -> float:
    return outcome.states_s.get(State.PMXCFS_BLOCKED, {}).get(name, 0)


def _was_nearly_fenced(outcome: Outcome, name: str) -> bool:
    return 0 < outcome.watchdog_margins_s.get(name, 0) < SMALL_WATCHDOG_MARGIN_S


def describe_hang(outcome: Outcome, name: str, label: Callable[[str], str] = str) -> str:
    """Return clauses about how long /etc/pve hung on a node, and about any near miss."""
    hang = f"/etc/pve hung on {label(name)} for {format_time(_get_hang_s(outcome, name))}"
    if not _was_nearly_fenced(outcome, name):
        return hang
    margin = format_time(outcome.watchdog_margins_s[name])
    return f"{hang}, which left only {margin} on its watchdog, so a real node might be fenced"


def describe_worsening(worsening: Worsening, label: Callable[[str], str] = str, *, is_shifted: bool) -> list[str]:
    """Return sentences about both runs, with the worst first. `label` converts a host name to display text."""
    first, second, hung_node = worsening
    first_harms, harms = (describe_ending([outcome], label, only_harm=True) for outcome in (first, second))
    if hung_node:
        worse = describe_hang(second, hung_node, label)
        first_s = _get_hang_s(first, hung_node)
        better = f"/etc/pve hung for {format_time(first_s)}" if first_s else "/etc/pve didn't hang"
    else:
        worse = join_clauses([harm for harm in harms if harm not in first_harms] or harms)
        survivors = [label(name) for name in second.fenced if name not in first.fenced]
        better = f"{survivors[0]} survived" if len(survivors) == 1 else "that didn't happen"
    shared = [harm for harm in harms if harm in first_harms]
    is_serious = shared and classify_ending(first) >= _SERIOUS_ENDING
    return [
        *([f"In both runs, {join_clauses(shared)}."] if is_serious else []),
        f"In a second run with {FULL_LOG}{' and other timing' if is_shifted else ''}, {worse}.",
        f"In this run, {better}, but the log of a real node can be at any level.",
    ]


def describe_missing_run(reason: str) -> list[str]:
    """Return a sentence that says that there is no second run. `reason` is a predicate, such as `failed`."""
    return [f"The disk fault might do more harm with {FULL_LOG}, but the second run that tests this {reason}."]
