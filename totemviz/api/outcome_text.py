"""The text of an outcome: one sentence, a line for each fact, and the chain of steps."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import TYPE_CHECKING

from totemviz.analysis.history.incident_steps import FULLY_COUNTED_KINDS, VISIBLE_SPREAD_NS
from totemviz.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.narration.formatting import format_count, format_duration, format_guest, format_sentence
from totemviz.units import SECOND

if TYPE_CHECKING:
    from totemviz.api.outcome import ChainStep, Outcome, WriteTimes

MAX_LISTED = 4
"""More nodes or guests than this are counted instead of named."""

MAX_LISTED_STEPS = 40
SIMILAR_TIMES_S = 3
SLOW_WRITE_S, SLOWDOWN_FACTOR = 2, 10
"""The outcome sentence mentions writes if one took this long, or if their median grew by this factor."""

USUAL_WATCHDOG_MARGIN_S = 40
"""A larger margin means that no watchdog update was delayed by more than one HA round."""

GUARANTEE_NAMES = {
    "same_order": "same order",
    "same_files": "same files",
    "nothing_lost": "nothing lost",
    "one_owner": "one owner per VM",
}


def format_time(time_s: float) -> str:
    """Format a duration, in whole seconds from 10 s on."""
    return f"{time_s:.0f} s" if time_s >= 10 else format_duration(round(time_s * SECOND))


def round_downtime(time_s: float) -> float:
    """Round a downtime of 10 s or more down to whole seconds, to match the TUI."""
    return time_s // 1 if time_s >= 10 else time_s


def format_time_range(times_s: Iterable[float]) -> str:
    """Format the shortest and the longest duration as `27 to 31 s`, or as `27 s` if they look the same."""
    ordered = sorted(times_s)
    shortest, longest = format_time(ordered[0]), format_time(ordered[-1])
    if shortest == longest:
        return shortest
    return f"{shortest.removesuffix(' ' + longest.split()[-1])} to {longest}"


def join_items(items: Iterable[str]) -> str:
    """Join one or more items as in `a and b` or `a, b, and c`."""
    *leading, last = items
    return f"{', '.join(leading)}{',' if len(leading) > 1 else ''} and {last}" if leading else last


def name_nodes(names: Collection[str], outcome: Outcome) -> str:
    """Return a phrase such as `pve1 and pve2`, `all 3 nodes`, or `5 of 8 nodes` for one or more nodes."""
    count, total = len(names), len(outcome.letters)
    if count == total > 1:
        return "both nodes" if total == 2 else f"all {total} nodes"
    return join_items(names) if count <= MAX_LISTED else f"{count} of {total} nodes"


def pluralize(subjects: Collection[str], singular: str, plural: str) -> str:
    """Return the form of a word that agrees with the number of `subjects`."""
    return singular if len(subjects) == 1 else plural


def list_broken_guarantees(outcome: Outcome) -> tuple[str, ...]:
    """Return the display names of the guarantees that are broken at the end of a run."""
    return tuple(GUARANTEE_NAMES[name] for name, status in outcome.guarantees.items() if status == "broken")


def count_quorate_partitions(outcome: Outcome) -> int:
    """Return the number of partitions that have quorum at the end of a run. More than one is a split brain."""
    # A node keeps reporting its previous quorum until it has counted the votes of its new membership.
    confirmed = set(outcome.quorate).difference(outcome.forming, outcome.hanging)
    return sum(not confirmed.isdisjoint(members) for members in outcome.partitions)


def describe_broken_guarantees(names: Collection[str]) -> str:
    """Return a clause that says that the guarantees with these display names were broken."""
    quoted = join_items(f"“{name}”" for name in names)
    return f"the {pluralize(names, 'guarantee', 'guarantees')} {quoted} {pluralize(names, 'was', 'were')} broken"


def summarize_outcome(outcome: Outcome) -> str:
    """Return the sentence that states the most important facts of an outcome, starting with the worst."""
    broken, fenced, pending = list_broken_guarantees(outcome), outcome.fenced, outcome.pending_resets_s
    clauses = [describe_broken_guarantees(broken)] if broken else []
    if fenced:
        clauses.append(f"{name_nodes(fenced, outcome)} {pluralize(fenced, 'was', 'were')} fenced")
    if offline := [name for name in outcome.offline if name not in fenced]:
        clauses.append(f"{name_nodes(offline, outcome)} went offline")
    if outcome.without_corosync:
        clauses.append(f"corosync on {name_nodes(outcome.without_corosync, outcome)} isn't running")
    if outcome.hanging:
        clauses.append(f"corosync on {name_nodes(outcome.hanging, outcome)} hangs")
    clauses += _describe_quorum(outcome)
    clauses += _describe_stale_quorum(outcome)
    if long_s := {
        name: each for name, each in outcome.blocked_writes_s.items() if each > 2 * outcome.longest_token_wait_s
    }:
        clauses.append(_describe_blocked_writes(long_s, outcome))
    if outcome.forming:
        clauses.append("a new membership was still forming when the run ended")
    if outcome.without_pmxcfs:
        clauses.append(f"/etc/pve is unusable on {name_nodes(outcome.without_pmxcfs, outcome)}")
    if pending:
        watchdogs = f"the {pluralize(pending, 'watchdog', 'watchdogs')} of {name_nodes(pending, outcome)}"
        clauses.append(f"{watchdogs} {pluralize(pending, 'was', 'were')} still counting down when the run ended")
    elif outcome.has_ha and not fenced:  # HA also calls it fencing when it takes the lock of an offline node.
        clauses.append("no watchdog reset a node" if offline else "no node was fenced")
    if any(outcome.downtime_s.values()) or outcome.guests_stopped:
        clauses.append(_describe_downtime(outcome))
    elif outcome.writes is not None and (trouble := _describe_write_trouble(outcome.writes)):
        clauses.append(trouble)
    return format_sentence(join_clauses(clauses), outcome.letters)


def join_clauses(clauses: Iterable[str]) -> str:
    """Join one or more clauses as in `a, and b` or `a, b, and c`."""
    *leading, last = clauses
    return f"{', '.join(leading)}, and {last}" if leading else last


def _describe_quorum(outcome: Outcome) -> list[str]:
    """Return the clauses about quorum and the membership. They leave out what being fenced or offline implies."""
    quorate = [name for name in outcome.quorate if name not in outcome.stale_quorate]
    inquorate, lost = outcome.inquorate, outcome.without_quorum_s
    if not quorate:
        return (
            []
            if outcome.fenced and not inquorate
            else [f"no node has quorum {'at the end' if outcome.chain else 'yet'}"]
        )
    if (count := count_quorate_partitions(outcome)) > 1:
        return [f"the cluster is split into {count} partitions that each have quorum"]
    with_vote = " with the QDevice's vote" if outcome.needs_qdevice else ""
    if not set(inquorate) <= set(outcome.fenced):
        return [
            f"{name_nodes(quorate, outcome)} {pluralize(quorate, 'has', 'have')} quorum{with_vote} at the end",
            f"{name_nodes(inquorate, outcome)} {pluralize(inquorate, 'has', 'have')} no quorum",
        ]
    clauses = []
    if not set(lost) <= set(outcome.fenced):
        clauses.append(f"{name_nodes(lost, outcome)} lost quorum for {format_time_range(lost.values())}")
    departed = {*outcome.removed, *outcome.left}.difference(lost, outcome.fenced, outcome.offline)
    clauses += _describe_departures(departed, outcome)
    # If all nodes stop at the same time, none is left to remove the others.
    clauses[:0] = _describe_restarts({*outcome.restarted}.difference(outcome.fenced, departed), outcome)
    if not (clauses or outcome.fenced or outcome.offline or outcome.without_corosync or outcome.hanging):
        return [] if outcome.stale_quorum_s else ["no node lost quorum"]
    if kept := [name for name in outcome.kept_quorum if name not in (*lost, *outcome.removed, *outcome.hanging)]:
        clauses.append(f"{name_nodes(kept, outcome)} kept quorum{with_vote}")
    return clauses


def _describe_stale_quorum(outcome: Outcome) -> Iterator[str]:
    """Yield a clause for the nodes that had too few votes, but never reported a loss of quorum."""
    if stale_s := {name: each for name, each in outcome.stale_quorum_s.items() if name not in outcome.without_quorum_s}:
        yield f"{name_nodes(stale_s, outcome)} had too few votes for {format_time_range(stale_s.values())}"


def _describe_blocked_writes(times_s: dict[str, float], outcome: Outcome) -> str:
    names, time = name_nodes(times_s, outcome), format_time_range(times_s.values())
    return f"a membership change blocked writes on {names} for {time}"


def _describe_restarts(restarted: Collection[str], outcome: Outcome) -> Iterator[str]:
    """Yield a clause for those of the `restarted` nodes that rebooted, and one for those that stayed on."""
    if nodes := [name for name in outcome.rebooted if name in restarted]:
        yield f"{name_nodes(nodes, outcome)} rebooted"
    if nodes := [name for name in outcome.restarted if name in restarted and name not in outcome.rebooted]:
        yield f"corosync restarted on {name_nodes(nodes, outcome)}"


def _describe_departures(departed: Collection[str], outcome: Outcome) -> Iterator[str]:
    """Yield clauses for the `departed` nodes, grouped by whether they left cleanly and whether they rejoined."""
    for names, singular, plural in (
        (outcome.removed, "was removed from", "were removed from"),
        (outcome.left, "left", "left"),
    ):
        for is_back, ending in ((True, " and rejoined"), (False, "")):
            if nodes := [name for name in names if name in departed and (name in outcome.quorate) == is_back]:
                yield f"{name_nodes(nodes, outcome)} {pluralize(nodes, singular, plural)} the membership{ending}"


def _describe_downtime(outcome: Outcome) -> str:
    failed = [guest for guest, time_s in outcome.downtime_s.items() if time_s and guest not in outcome.guests_stopped]
    still_down = [guest for guest in outcome.guests_down if guest not in outcome.guests_stopped]
    guests = still_down or failed or outcome.guests_stopped
    subject = format_guest(guests[0]) if len(guests) == 1 else f"{len(guests)} guests"
    if still_down or not failed:
        return f"{subject} {pluralize(guests, 'is', 'are')} {'still down' if still_down else 'stopped on request'}"
    downtime = format_time_range(round_downtime(outcome.downtime_s[guest]) for guest in guests)
    return f"{subject} {pluralize(guests, 'was', 'were')} down for {downtime}"


def _describe_write_trouble(writes: WriteTimes) -> str:
    if writes.hanging:
        return f"{format_count(writes.hanging, 'write')} to /etc/pve hadn't returned when the run ended"
    if writes.failed:
        return f"{format_count(writes.failed, 'write')} to /etc/pve failed"
    if writes.longest_s is not None and writes.longest_s >= SLOW_WRITE_S:
        return f"a write to /etc/pve took {format_time(writes.longest_s)}"
    if writes.usual_s and writes.median_s and writes.median_s > SLOWDOWN_FACTOR * writes.usual_s:
        return f"writes to /etc/pve slowed from {format_time(writes.usual_s)} to {format_time(writes.median_s)}"
    return ""


def format_outcome(outcome: Outcome) -> Iterator[str]:
    """Yield the lines that describe an outcome."""
    yield summarize_outcome(outcome)
    yield from format_facts(_iter_facts(outcome))
    yield ""
    if not outcome.chain:
        yield f"The Timeline view shows no incident in {outcome.duration_s:g} s."
        return
    legend = [f"{letter} is {name}" for name, letter in outcome.letters.items() if letter != name]
    legend = legend if len(legend) <= 2 * MAX_LISTED else [*legend[:2], "so on"]
    yield f"Timeline{f' ({join_items(legend)})' if legend else ''}:"
    for step in outcome.chain[:MAX_LISTED_STEPS]:
        yield f"{step.time_s:8.1f} s  {_describe_step(step)}"
    if (omitted := len(outcome.chain) - MAX_LISTED_STEPS) > 0:
        yield f"{'⋮':>10}  {format_count(omitted, 'more step')}"
    yield f"{outcome.duration_s:8.1f} s  the run ends"


def _describe_step(step: ChainStep) -> str:
    if step.count > 1 and step.kind != "reformed":  # Its text already says that it is repeated.
        return f"{step.text} ({step.count} times)" if step.kind in FULLY_COUNTED_KINDS else f"{step.text} (repeated)"
    if step.spread_s >= VISIBLE_SPREAD_NS / SECOND:  # The time of the step applies only to the first node.
        return f"{step.text} (the last one at {step.time_s + step.spread_s:.1f} s)"
    return step.text


def format_facts(facts: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Yield an indented line for each pair of a topic and its text."""
    return (f"  {topic + ':':12}{text}" for topic, text in facts)


def _iter_facts(outcome: Outcome) -> Iterator[tuple[str, str]]:
    """Yield (topic, sentences) for each topic about which there is something to say."""
    down = {guest: time_s for guest, time_s in outcome.downtime_s.items() if time_s}
    if watchdogs := _describe_watchdogs(outcome):
        yield "Watchdogs", watchdogs
    if quorum := " ".join(_describe_quorum_losses(outcome)):
        yield "Quorum", quorum
    if votes := _describe_qdevice(outcome):
        yield "QDevice", votes
    if down:
        yield "Guests", _list_downtimes(down, outcome.guests_down)
    writes = [] if outcome.writes is None else [_describe_writes(outcome.writes)]
    if outcome.blocked_writes_s:
        writes.insert(0, format_sentence(_describe_blocked_writes(outcome.blocked_writes_s, outcome), outcome.letters))
    if writes:
        yield "Writes", " ".join(writes)
    if outcome.longest_token_wait_s:
        yield "Token", _describe_token(outcome)
    if not outcome.has_ha and outcome.chain:
        yield "HA", "No guest is HA-managed, so no node can be fenced."
    yield "Guarantees", _describe_guarantees(outcome.guarantees)


def _describe_quorum_losses(outcome: Outcome) -> Iterator[str]:
    """Yield the sentences about the nodes that had no quorum, or too few votes for the quorum that they reported."""
    if lost := outcome.without_quorum_s:
        parts = [f"{name_nodes(names, outcome)} had no quorum for {time}" for time, names in _group_by_time(lost)]
        yield format_sentence(join_clauses(parts), outcome.letters)
    if inquorate := [name for name in outcome.inquorate if name in lost]:
        yield f"At the end, {name_nodes(inquorate, outcome)} still {pluralize(inquorate, 'has', 'have')} no quorum."
    if stale_s := outcome.stale_quorum_s:
        names, time = name_nodes(stale_s, outcome), format_time_range(stale_s.values())
        reason = "because a membership change wasn't complete"
        yield f"For {time}, {names} had too few votes but still reported quorum, {reason}."


def _group_by_time(times_s: dict[str, float]) -> list[tuple[str, list[str]]]:
    """Return each formatted time with the names that have it, or one range if the times are many or similar."""
    groups: dict[str, list[str]] = {}
    for name, time_s in times_s.items():
        groups.setdefault(format_time(time_s), []).append(name)
    if len(groups) > 2 or (groups and max(times_s.values()) - min(times_s.values()) < SIMILAR_TIMES_S):
        return [(format_time_range(times_s.values()), [*times_s])]
    return list(groups.items())


def _describe_qdevice(outcome: Outcome) -> str:
    earlier, sentences = outcome.earlier_qdevice_votes, []
    if parts := [f"{name_nodes(names, outcome)} at {time_s:.1f} s" for time_s, names in earlier[:MAX_LISTED]]:
        sentences.append(f"Earlier, it chose {join_items([*parts, 'so on'] if earlier[MAX_LISTED:] else parts)}.")
    if (supported := outcome.qdevice_votes_for) is not None and not outcome.forming:
        sentences.append(f"At the end, it votes for {name_nodes(supported, outcome) if supported else 'no node'}.")
    return " ".join(sentences)


def _describe_watchdogs(outcome: Outcome) -> str:
    margin_s, pending = outcome.watchdog_margin_s, outcome.pending_resets_s
    if pending:
        names, due = name_nodes(pending, outcome), format_time_range(pending.values())
        return f"Without another watchdog update, {names} will be fenced in {due}. Run for longer to see what happens."
    if margin_s is None or not 0 < margin_s < USUAL_WATCHDOG_MARGIN_S:
        return ""
    return (
        f"The closest watchdog came within {format_time(margin_s)} of its {CLIENT_TIMEOUT_S} s timeout. An "
        "interruption that much longer could fence a node. With other timing, the margin can be about 10 s smaller."
    )


def _list_downtimes(downtime_s: dict[str, float], still_down: Collection[str]) -> str:
    sentences = []
    for is_over in (True, False):
        times_s = {guest: time_s for guest, time_s in downtime_s.items() if (guest not in still_down) == is_over}
        parts = []
        for time, guests in _group_by_time({guest: round_downtime(time_s) for guest, time_s in times_s.items()}):
            names = join_items(map(format_guest, guests)) if len(guests) <= MAX_LISTED else f"{len(guests)} guests"
            # The time can be the sum of several outages, so it doesn't date the one that is still going on.
            verb = pluralize(guests, "was", "were")
            parts.append(f"{names} {verb} down for {time}" if is_over else f"{names} had {time} of downtime")
        if parts:
            sentences.append(f"{join_clauses(parts)}.")
            sentences += [] if is_over else ["The outage wasn't over when the run ended."]
    return " ".join(sentences)


def _describe_writes(writes: WriteTimes) -> str:
    sentences = []
    if writes.median_s is not None and writes.longest_s is not None:
        subject = "HA's successful writes to /etc/pve" if writes.by_ha else format_count(writes.succeeded, "write")
        longest = f" (median), and at most {format_time(writes.longest_s)}" if writes.succeeded > 1 else ""
        sentences.append(f"{subject} took {format_time(writes.median_s)}{longest}.")
    if writes.failed:
        sentences.append(f"{format_count(writes.failed, 'write')} failed.")
    if writes.hanging:
        sentences.append(f"{format_count(writes.hanging, 'write')} hadn't returned when the run ended.")
    if not sentences and writes.by_ha:
        return f"From {writes.since_s:.1f} s on, none of HA's writes to /etc/pve succeeded."
    return " ".join(sentences) or "No requested write had returned when the run ended."


def _describe_token(outcome: Outcome) -> str:
    wait, timeout = format_time(outcome.longest_token_wait_s), format_time(outcome.token_timeout_s)
    names: dict[float, list[str]] = {}
    for name, timeout_s in outcome.token_timeouts_s.items():
        names.setdefault(timeout_s, []).append(name)
    if len(names) > 1:
        most_common_s = max(names, key=lambda each: len(names[each]))
        parts = (
            f"{format_time(each)} on {name_nodes(group, outcome) if each == most_common_s else join_items(group)}"
            for each, group in sorted(names.items())
        )
        timeout = ", and ".join(parts)
    is_below_timeout = outcome.longest_token_wait_s < max(names, default=outcome.token_timeout_s)
    if is_below_timeout and any(step.kind == "token_timeout" for step in outcome.chain):
        return f"The token timed out, and the longest wait for it was {wait}. The final token timeout is {timeout}."
    might_have_changed = any(step.kind in ("set_timeout", "edit_conf") for step in outcome.chain)
    setting = f"The {'final ' if might_have_changed else ''}token timeout is {timeout}."
    if is_below_timeout:
        return f"The longest wait for the token, including idle pauses, was {wait}. {setting}"
    effect = "" if outcome.blocked_writes_s else ", and couldn't write meanwhile"  # The longer time is what matters.
    return f"A node waited up to {wait} for the token{effect}. {setting}"


def _describe_guarantees(guarantees: dict[str, str]) -> str:
    names: dict[str, list[str]] = {"broken": [], "pending": [], "holding": []}
    for name, status in guarantees.items():
        names.setdefault(status, []).append(GUARANTEE_NAMES[name])
    return " ".join(f"{status.capitalize()}: {', '.join(listed)}." for status, listed in names.items() if listed)
