"""The outcome of a simulation or a recording, and its text description. `outcome_builder` creates the outcome.

The *chain* lists the steps of the incident in time order. A node's *watchdog margin* is the shortest time that remained
before its watchdog would have expired. The margin shows how close the node came to being fenced.
"""

from collections.abc import Callable, Collection, Iterable, Iterator

import msgspec

from totemviz.events.state_table import get_row
from totemviz.events.status import State
from totemviz.formatting import format_count, format_duration, join_clauses, join_with_and, pluralize
from totemviz.model.narration.formatting import format_guests, format_sentence, name_nodes
from totemviz.model.outcomes.caveats import Caveats
from totemviz.model.outcomes.measurements import WriteTimes
from totemviz.model.outcomes.verdict import Verdict
from totemviz.units import SECOND

MAX_LISTED_ACTIONS = 3
MAX_LISTED_LETTERS = 8
MAX_LISTED_STEPS = 40

_TOPIC_WIDTH = len("Guarantees: ")
_TIME_WIDTH = len("123456.7 s")

USUAL_WATCHDOG_MARGIN_S = 40
"""A larger margin means that no watchdog update was delayed by more than one HA round."""

GUARANTEE_NAMES = {
    "same_order": "same order",
    "same_files": "same files",
    "nothing_lost": "nothing lost",
    "one_owner": "one owner per VM",
}


class ChainStep(msgspec.Struct, frozen=True):
    """One step of an incident, which the Timeline view shows as a numbered box.

    Attributes:
        time_s: The time of its first occurrence.
        kind: An identifier, such as `token_timeout`, `no_quorum`, or `fenced`.
        text: The text in the box, which refers to simulated nodes by letter.
        nodes: The host names of the affected nodes.
        count: How often it occurred.
        spread_s: The delay until the last node or guest was affected, or 0.
    """

    time_s: float
    kind: str
    text: str
    nodes: tuple[str, ...]
    count: int
    spread_s: float = 0


class Outcome(msgspec.Struct, frozen=True, kw_only=True):
    """What happened in a run, apart from the normal startup. Get it from `Run.finish` or `Recording.outcome`.

    `print(outcome)` shows the same text as `totemviz run --headless`. Nodes are given by host name, and guests by their
    HA ID, such as `vm:130`. The outcome of a recording has only what the recording shows, so an empty field doesn't
    mean that nothing happened. `has_ha` and the fields after it are set only for a simulation.

    Attributes:
        not_modeled: The settings and changes that matter on a real cluster, but that the simulator has ignored.
        summary: A few sentences that name the worst thing that happened, and its cause. If there is a `second_run`,
            they begin with its result.
        duration_s: The length of the run.
        letters: The letter of each node, for all nodes.
        states_s: For each notable state, such as `pmxcfs_blocked`, the total time that each node or guest was in it.
            The worst state comes first.
        inferred: The states in `states_s` that were inferred rather than observed at least once.
        fenced: The nodes that were reset by their watchdog.
        removed: The nodes that were out of the membership at some time. A split without a larger side doesn't count.
        without_quorum_s: The total time that a node was running without quorum, for each node that lacked it.
        quorate: The nodes that have quorum at the end, except those that have yet to notice their removal.
        inquorate: The nodes that are running without quorum at the end.
        forming: The nodes that are still forming a membership at the end, so that their quorum is provisional.
        offline: The nodes that have no power at the end, or haven't booted yet after being fenced.
        without_corosync: The nodes that have power at the end, but on which corosync isn't running.
        hanging: The nodes on which corosync is paused or blocked at the end.
        without_pmxcfs: The nodes on which pmxcfs is blocked, has failed, or has stopped at the end.
        pending_resets_s: The time left until a reset, for each node whose watchdog is counting down at the end.
        downtime_s: The total time that each guest was down, up to the end of the run.
        guests_down: The guests that are down at the end.
        guarantees: The status of each guarantee at the end, as from `Recording.guarantees`.
        chain: The steps of the incident, as from `Recording.chain`.
        without_effect: A sentence for each action that is known to have had no immediate effect, with the reason.
        has_ha: Whether the simulation uses HA. Otherwise, a node that loses quorum isn't fenced.
        kept_quorum: The nodes that have had quorum without interruption since the startup, except those in `hanging`.
        partitions: The members of each membership at the end. There are several if the cluster is split.
        qdevice_votes_for: The nodes that have the QDevice's vote at the end, or None if there is no QDevice.
        watchdog_margin_s: The least time that the watchdog of a surviving node had left before it would have expired.
            It is about 50 s in a healthy cluster, and None if no node survived with an armed watchdog.
        watchdog_margins_s: The watchdog margin of each surviving node, and 0 for each node whose watchdog expired.
        writes: How long writes to /etc/pve took, or None if there were none.
        longest_token_wait_s: The longest time that a node waited for the token. Below the token timeout, this is
            usually an idle pause. Above it, the node couldn't write for at least that long.
        token_timeout_s: The token timeout at the end. If it differs between the nodes, this is the shortest one.
        token_timeouts_s: The token timeout of each node at the end.
        assumptions: What the simulator assumed because it wasn't given, such as the level of the write-ahead log.
        unsupported: What Proxmox VE doesn't support in this cluster, such as high latency.
        verdict: What can happen, over this run and its repeats. Use this field to answer a what-if question.
        second_run: A close call is repeated with other timing and other levels of the write-ahead log. This is the
            outcome of the worst repeat if it is worse than this run, and otherwise None.
        second_run_shift: The `shift` argument that reproduces the second run, or None if there is no second run.
    """

    not_modeled: tuple[str, ...] = ()
    summary: str
    duration_s: float
    letters: dict[str, str]
    states_s: dict[str, dict[str, float]]
    inferred: tuple[str, ...]
    fenced: tuple[str, ...]
    removed: tuple[str, ...]
    without_quorum_s: dict[str, float]
    quorate: tuple[str, ...]
    inquorate: tuple[str, ...]
    forming: tuple[str, ...]
    offline: tuple[str, ...]
    without_corosync: tuple[str, ...]
    hanging: tuple[str, ...]
    without_pmxcfs: tuple[str, ...]
    pending_resets_s: dict[str, float]
    downtime_s: dict[str, float]
    guests_down: tuple[str, ...]
    guarantees: dict[str, str]
    chain: tuple[ChainStep, ...]
    without_effect: tuple[str, ...] = ()
    has_ha: bool | None = None
    kept_quorum: tuple[str, ...] = ()
    partitions: tuple[tuple[str, ...], ...] = ()
    qdevice_votes_for: tuple[str, ...] | None = None
    watchdog_margin_s: float | None = None
    watchdog_margins_s: dict[str, float] = {}
    writes: WriteTimes | None = None
    longest_token_wait_s: float = 0
    token_timeout_s: float = 0
    token_timeouts_s: dict[str, float] = {}
    assumptions: tuple[str, ...] = ()
    unsupported: tuple[str, ...] = ()
    verdict: Verdict | None = None
    second_run: Outcome | None = None
    second_run_shift: str | None = None

    def __str__(self) -> str:
        example = ""
        if self.verdict is not None and self.second_run is not None:
            seed = [] if self.verdict.seed is None else [f"seed={self.verdict.seed}"]
            example = format_arguments([*seed, f'shift="{self.second_run_shift}"'], self.verdict.added_faults)
        return "\n".join(format_outcome(self, example))

    __repr__ = __str__  # A notebook shows the result of `finish` in this way.


def format_arguments(arguments: list[str], added_faults: Collection[str]) -> str:
    """Return the arguments of `simulate` that reproduce a run, followed by the faults to append, if there are any."""
    quoted = join_with_and(f'"{fault}"' for fault in added_faults)
    return ", ".join([*arguments, f"with {quoted} appended to the faults"] if added_faults else arguments)


def format_time(time_s: float) -> str:
    """Format a duration, in whole seconds from 10 s on."""
    return f"{time_s:.0f} s" if time_s >= 10 else format_duration(round(time_s * SECOND))


def format_time_range(times_s: Iterable[float]) -> str:
    """Format the shortest and the longest duration as `27 to 31 s`, or as `27 s` if they look the same."""
    ordered_s = sorted(times_s)
    shortest_s = ordered_s[0]
    longest_s = ordered_s[-1]
    shortest = format_time(shortest_s)
    longest = format_time(longest_s)
    if shortest == longest:
        return shortest
    are_both_in_seconds = shortest_s >= 1
    if are_both_in_seconds:
        shortest = shortest.removesuffix(" s")
    return f"{shortest} to {longest}"


def list_broken_guarantees(outcome: Outcome) -> tuple[str, ...]:
    """Return the display names of the guarantees that are broken at the end of a run."""
    return _list_guarantees_with_status(outcome, "broken")


def _list_guarantees_with_status(outcome: Outcome, wanted_status: str) -> tuple[str, ...]:
    return tuple(GUARANTEE_NAMES[name] for name, status in outcome.guarantees.items() if status == wanted_status)


def describe_broken_guarantees(names: Collection[str], verb: str = "") -> str:
    """Return a clause that says that the guarantees with these display names were broken, or uses another `verb`."""
    quoted = join_with_and(f"“{name}”" for name in names)
    return (
        f"the {pluralize(names, 'guarantee', 'guarantees')} {quoted} {verb or pluralize(names, 'was', 'were')} broken"
    )


def get_caveats(outcome: Outcome) -> Caveats:
    """Return what limits the answer of an outcome."""
    return Caveats(outcome.unsupported, outcome.assumptions, outcome.not_modeled)


def format_facts(facts: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Yield an indented line for each pair of a topic and its text, unless the text is empty."""
    return (f"  {topic + ':':{_TOPIC_WIDTH}}{text}" for topic, text in facts if text)


def format_outcome(outcome: Outcome, second_run_example: str) -> Iterator[str]:
    """Yield the lines that describe an outcome. `second_run_example` is the text that reproduces any second run."""
    if outcome.summary:
        yield outcome.summary
    yield from get_caveats(outcome).describe()
    yield from format_facts((topic, " ".join(describe(outcome))) for topic, describe in _TOPICS.items())
    yield from format_facts([("Second run", second_run_example)])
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
        spread = f" (the last one at {step.time_s + step.spread_s:.1f} s)" if step.spread_s else ""
        yield _format_chain_line(f"{step.time_s:.1f} s", f"{step.text}{spread}{repeats}")
    if omitted := outcome.chain[MAX_LISTED_STEPS:]:
        yield _format_chain_line("⋮", format_count(len(omitted), "more step"))
    yield _format_chain_line(f"{outcome.duration_s:.1f} s", "the run ends")


def _format_chain_line(time: str, text: str) -> str:
    return f"{time:>{_TIME_WIDTH}}  {text}"


def depends_on_luck(outcome: Outcome) -> bool:
    """Return whether a run had a fault whose effects vary widely from run to run."""
    return any(get_row(State(state)).depends_on_luck for state in outcome.states_s)


def _describe_actions(outcome: Outcome) -> Iterator[str]:
    yield from outcome.without_effect[:MAX_LISTED_ACTIONS]
    if omitted := outcome.without_effect[MAX_LISTED_ACTIONS:]:
        yield f"{format_count(len(omitted), 'more action')} had no immediate effect."


def _describe_watchdogs(outcome: Outcome) -> Iterator[str]:
    if pending := outcome.pending_resets_s:
        due = format_time_range(pending.values())
        yield f"The reset of {name_nodes(pending)} is due in {due} at the earliest. Run for longer to see what happens."
        return
    survivors_s = {name: margin_s for name, margin_s in outcome.watchdog_margins_s.items() if margin_s > 0}
    reduced_s = {name: margin_s for name, margin_s in survivors_s.items() if margin_s < USUAL_WATCHDOG_MARGIN_S}
    shown_s = survivors_s if outcome.fenced else reduced_s  # Without fencing, omit the normal margins.
    if not shown_s:
        return
    margin = format_time_range(shown_s.values())
    if outcome.verdict is not None and outcome.verdict.observed_s is not None:
        yield f"So far, {name_nodes(shown_s)} had a margin of {margin}."
    else:
        yield f"{name_nodes(shown_s)} survived with a margin of {margin}."


def _describe_quorum(outcome: Outcome) -> Iterator[str]:
    if lost_s := outcome.without_quorum_s:
        yield f"{name_nodes(lost_s)} had no quorum for {format_time_range(lost_s.values())} in total."
    if outcome.inquorate:
        clauses = []
        if outcome.quorate:
            clauses.append(f"{name_nodes(outcome.quorate)} {pluralize(outcome.quorate, 'has', 'have')} quorum")
        clauses.append(f"{name_nodes(outcome.inquorate)} {pluralize(outcome.inquorate, 'has', 'have')} no quorum")
        yield f"At the end, {join_clauses(clauses)}."
    if outcome.forming:
        yield "A new membership was still forming when the run ended."


def _describe_qdevice(outcome: Outcome) -> Iterator[str]:
    if cut_off := outcome.states_s.get("qnetd_unreachable"):
        yield f"It was unreachable from {name_nodes(cut_off)}."
    if lost_s := outcome.states_s.get("no_qdevice_vote"):
        # The count stops when a node's corosync exits, and doesn't resume until the QDevice answers again.
        yield f"It didn't vote for {name_nodes(lost_s)} for at least {format_time_range(lost_s.values())}."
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
    elif writes.by_ha and not writes.succeeded:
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
    if outcome.has_ha is False and outcome.chain:  # For a recording, `has_ha` is None.
        yield "This run doesn't use HA."


def _describe_guarantees(outcome: Outcome) -> Iterator[str]:
    for status in ("broken", "pending", "holding"):
        if names := _list_guarantees_with_status(outcome, status):
            yield format_sentence(f"{status}: {', '.join(names)}")


_TOPICS: dict[str, Callable[[Outcome], Iterator[str]]] = {
    "Actions": _describe_actions,
    "Watchdogs": _describe_watchdogs,
    "Quorum": _describe_quorum,
    "QDevice": _describe_qdevice,
    "Guests": _describe_guests,
    "Writes": _describe_writes,
    "Token": _describe_token,
    "HA": _describe_ha,
    "Guarantees": _describe_guarantees,
}
