"""The text of an outcome: its summary, a line for each topic, and the chain of steps."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from typing import TYPE_CHECKING

from totemviz.ha.daemon_base import ROUND_S
from totemviz.narration.formatting import (
    format_count,
    format_duration,
    format_guests,
    format_sentence,
    join_with_and,
    name_nodes,
    pluralize,
)
from totemviz.trace.status import State
from totemviz.units import SECOND

if TYPE_CHECKING:
    from totemviz.analysis.outcome import Outcome

MAX_LISTED_LETTERS = 8
MAX_LISTED_STEPS = 40

USUAL_WATCHDOG_MARGIN_S = 40
"""A larger margin means that no watchdog update was delayed by more than one HA round."""

_RACY_STATES = frozenset({State.CUT_ONE_WAY, State.LOSSY, State.JOIN_STORM})
"""The states in which the wait for a working membership varies widely from run to run."""

_ONE_WAY_CAUTION = (
    "Real timing varies more than the simulator models, so a one-way cut of a minute can get the whole cluster fenced."
)

SMALL_WATCHDOG_MARGIN_S = 2 * ROUND_S
"""The timing of a fault can cost one HA round at each end of an outage, so a smaller margin might not be enough."""

GUARANTEE_NAMES = {
    "same_order": "same order",
    "same_files": "same files",
    "nothing_lost": "nothing lost",
    "one_owner": "one owner per VM",
}


def format_time(time_s: float) -> str:
    """Format a duration, in whole seconds from 10 s on."""
    return f"{time_s:.0f} s" if time_s >= 10 else format_duration(round(time_s * SECOND))


def format_time_range(times_s: Iterable[float]) -> str:
    """Format the shortest and the longest duration as `27 to 31 s`, or as `27 s` if they look the same."""
    ordered_s = sorted(times_s)
    shortest = format_time(ordered_s[0])
    longest = format_time(ordered_s[-1])
    if shortest == longest:
        return shortest
    if ordered_s[0] >= 1:
        shortest = shortest.removesuffix(" s")
    return f"{shortest} to {longest}"


def join_clauses(clauses: Iterable[str]) -> str:
    """Join one or more clauses as in `a, and b` or `a, b, and c`."""
    *leading, last = clauses
    return f"{', '.join(leading)}, and {last}" if leading else last


def list_broken_guarantees(outcome: Outcome) -> tuple[str, ...]:
    """Return the display names of the guarantees that are broken at the end of a run."""
    return tuple(GUARANTEE_NAMES[name] for name, status in outcome.guarantees.items() if status == "broken")


def describe_broken_guarantees(names: Collection[str]) -> str:
    """Return a clause that says that the guarantees with these display names were broken."""
    quoted = join_with_and(f"“{name}”" for name in names)
    return f"the {pluralize(names, 'guarantee', 'guarantees')} {quoted} {pluralize(names, 'was', 'were')} broken"


def describe_omissions(outcome: Outcome) -> list[str]:
    """Return a line that lists what the simulator has ignored, or no line if it has ignored nothing."""
    if not outcome.not_modeled:
        return []
    return [f"Not modeled: {join_with_and(outcome.not_modeled)}. A real cluster might behave differently."]


def list_cautions(outcome: Outcome) -> list[tuple[str, str]]:
    """Return (topic, sentence) for each way in which real runs of this fault were worse than simulated ones."""
    has_survivors = len(outcome.fenced) < len(outcome.letters)
    if outcome.has_ha and has_survivors and State.CUT_ONE_WAY in outcome.states_s:
        return [("Caution", _ONE_WAY_CAUTION)]
    return []


def format_facts(facts: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Yield an indented line for each pair of a topic and its text, unless the text is empty."""
    return (f"  {topic + ':':12}{text}" for topic, text in facts if text)


def format_outcome(outcome: Outcome) -> Iterator[str]:
    """Yield the lines that describe an outcome."""
    yield from describe_omissions(outcome)
    if outcome.summary:
        yield outcome.summary
    yield from format_facts((topic, " ".join(describe(outcome))) for topic, describe in _TOPICS.items())
    yield from format_facts(list_cautions(outcome))
    yield ""
    yield from _format_chain(outcome)


def _format_chain(outcome: Outcome) -> Iterator[str]:
    if not outcome.chain:
        yield f"The Timeline view shows no incident in {outcome.duration_s:g} s."
        return
    legend = [f"{letter} is {name}" for name, letter in outcome.letters.items() if letter != name]
    if len(legend) > MAX_LISTED_LETTERS:
        legend = [*legend[:2], "and so on"]
    yield f"Timeline ({', '.join(legend)}):" if legend else "Timeline:"
    for step in outcome.chain[:MAX_LISTED_STEPS]:
        repeats = f" ({step.count} times)" if step.count > 1 else ""
        yield f"{step.time_s:8.1f} s  {step.text}{repeats}"
    if omitted := outcome.chain[MAX_LISTED_STEPS:]:
        yield f"{'⋮':>10}  {format_count(len(omitted), 'more step')}"
    yield f"{outcome.duration_s:8.1f} s  the run ends"


def describe_closest_watchdog(outcome: Outcome, limit_s: float) -> str:
    """Return a clause about the surviving node whose watchdog had the least time left, or "" if it had `limit_s`."""
    margin_s = outcome.watchdog_margin_s
    if margin_s is None or margin_s >= limit_s:
        return ""
    closest = next(name for name, each_s in outcome.watchdog_margins_s.items() if each_s == margin_s)
    return f"the watchdog on {closest} came within {format_time(margin_s)} of expiring"


def _describe_watchdogs(outcome: Outcome) -> Iterator[str]:
    if pending := outcome.pending_resets_s:
        due = format_time_range(pending.values())
        yield f"The reset of {name_nodes(pending)} is due in {due}. Run for longer to see what happens."
        return
    margins_s = {name: each_s for name, each_s in outcome.watchdog_margins_s.items() if each_s > 0}
    reduced_s = {name: each_s for name, each_s in margins_s.items() if each_s < USUAL_WATCHDOG_MARGIN_S}
    shown_s = margins_s if outcome.fenced else reduced_s
    if not shown_s:
        return
    yield f"{name_nodes(shown_s)} survived with a margin of {format_time_range(shown_s.values())}."
    depends_on_luck = bool(reduced_s) and not _RACY_STATES.isdisjoint(outcome.states_s)
    if depends_on_luck or min(shown_s.values()) < SMALL_WATCHDOG_MARGIN_S:
        yield "With other timing, that might not be enough. Add --runs 10 to find out."


def _describe_quorum(outcome: Outcome) -> Iterator[str]:
    if lost_s := outcome.without_quorum_s:
        yield f"{name_nodes(lost_s)} had no quorum for {format_time_range(lost_s.values())} in total."
    if outcome.inquorate:
        clauses = [f"{name_nodes(outcome.inquorate)} {pluralize(outcome.inquorate, 'has', 'have')} no quorum"]
        if outcome.quorate:
            clauses.insert(0, f"{name_nodes(outcome.quorate)} {pluralize(outcome.quorate, 'has', 'have')} quorum")
        yield f"At the end, {join_clauses(clauses)}."
    if outcome.forming:
        yield "A new membership was still forming when the run ended."


def _describe_qdevice(outcome: Outcome) -> Iterator[str]:
    if lost_s := outcome.states_s.get("no_qdevice_vote"):
        yield f"It didn't vote for {name_nodes(lost_s)} for {format_time_range(lost_s.values())}."
    supported = outcome.qdevice_votes_for
    if supported is not None and not outcome.forming:
        yield f"At the end, it votes for {name_nodes(supported) if supported else 'no node'}."


def _describe_guests(outcome: Outcome) -> Iterator[str]:
    if down_s := {guest: time_s for guest, time_s in outcome.downtime_s.items() if time_s}:
        yield f"{format_guests(down_s)} had {format_time_range(down_s.values())} of downtime."
    if guests := outcome.guests_down:
        yield f"At the end, {format_guests(guests)} {pluralize(guests, 'is', 'are')} still down."


def _describe_writes(outcome: Outcome) -> Iterator[str]:
    writes = outcome.writes
    if writes is None:
        return
    if writes.median_s is not None and writes.longest_s is not None:
        subject = "HA's successful writes to /etc/pve" if writes.by_ha else format_count(writes.succeeded, "write")
        longest = f" (median), and at most {format_time(writes.longest_s)}" if writes.succeeded > 1 else ""
        yield f"{subject} took {format_time(writes.median_s)}{longest}."
    elif writes.by_ha:
        yield f"From {writes.since_s:.1f} s on, none of HA's writes to /etc/pve succeeded."
    if writes.failed:
        yield f"{format_count(writes.failed, 'write')} failed."
    if writes.hanging:
        yield f"{format_count(writes.hanging, 'write')} hadn't returned when the run ended."


def _describe_token(outcome: Outcome) -> Iterator[str]:
    if not outcome.longest_token_wait_s:
        return
    wait = format_time(outcome.longest_token_wait_s)
    if outcome.longest_token_wait_s < outcome.token_timeout_s:
        yield f"The longest wait for the token, including idle pauses, was {wait}."
    else:
        yield f"A node waited up to {wait} for the token, and couldn't write meanwhile."
    yield f"The token timeout is {format_time_range(outcome.token_timeouts_s.values())}."


def _describe_ha(outcome: Outcome) -> Iterator[str]:
    if outcome.has_ha is False and outcome.chain:
        yield "No guest is HA-managed, so no node can be fenced."


def _describe_guarantees(outcome: Outcome) -> Iterator[str]:
    for status in ("broken", "pending", "holding"):
        if names := [GUARANTEE_NAMES[name] for name, each in outcome.guarantees.items() if each == status]:
            yield format_sentence(f"{status}: {', '.join(names)}")


_TOPICS: dict[str, Callable[[Outcome], Iterator[str]]] = {
    "Watchdogs": _describe_watchdogs,
    "Quorum": _describe_quorum,
    "QDevice": _describe_qdevice,
    "Guests": _describe_guests,
    "Writes": _describe_writes,
    "Token": _describe_token,
    "HA": _describe_ha,
    "Guarantees": _describe_guarantees,
}
