"""Measures and describes the ring's downtime in a recording, for the final summary."""

from collections import Counter
from typing import NamedTuple

from totemviz.events.status import State
from totemviz.formatting import format_duration
from totemviz.model.narration.clauses import Phraser
from totemviz.model.outcomes.stall_text import describe_longest_stall
from totemviz.model.spans.outages import Outage, list_outages
from totemviz.model.spans.periods import select_spans
from totemviz.model.state.cluster import ClusterState
from totemviz.model.steps.recorded_repeats import MIN_REPEATS, MembershipRepeats
from totemviz.model.steps.step import Step
from totemviz.units import SECOND

MAX_UNLOGGED_NS = 60 * SECOND
"""The longest plausible outage with no log lines between its start and its end. Corosync logs during longer ones."""

MIN_TOTAL_FOR_FENCING_NS = 10 * SECOND
"""A total downtime that is shorter than one HA round can't explain why a node was fenced."""


class Downtime(NamedTuple):
    """The downtime of a recorded ring. A duration is 0 if it is unknown or not worth reporting.

    Attributes:
        token_wait_ns: The longest wait for the token, as in the Timeline view.
        total_ns: The minimum time that each node spent without a working ring. It is reported only if it is
            clearly longer than `token_wait_ns`, which happens if outages recur or a node's tokens weren't recorded.
        nodes: The IDs of the nodes that were affected the most.
    """

    token_wait_ns: int = 0
    total_ns: int = 0
    nodes: tuple[int, ...] = ()


def measure_downtime(state: ClusterState, outcome: Step) -> Downtime:
    """Return the downtime of a recording, given the state at its end and its outcome step."""
    if not state.has_times:
        return Downtime()
    outages = list_outages(state.spans, outcome.moment.time_ns)
    supported = list(filter(_is_supported_by_logs, outages)) if state.is_from_logs else outages
    might_span_gap = len(supported) < len(outages)  # The longest wait might only be a gap in the logs.
    is_wait_reportable = outcome.token_wait_ns >= SECOND and not might_span_gap
    wait_ns = outcome.token_wait_ns if is_wait_reportable else 0

    totals_ns: Counter[int] = Counter()
    for outage in supported:
        totals_ns[outage.node] += outage.duration_ns
    # The shortest total is reported for all named nodes, so name only those with at least half of the longest total.
    longest_total_ns = max(totals_ns.values(), default=0)
    threshold_ns = max(wait_ns + SECOND, longest_total_ns // 2)
    if select_spans(state.spans, State.FENCED):
        threshold_ns = max(threshold_ns, MIN_TOTAL_FOR_FENCING_NS)
    nodes = tuple(node for node in sorted(totals_ns) if totals_ns[node] >= threshold_ns)
    shortest_total_ns = min((totals_ns[node] for node in nodes), default=0)
    return Downtime(wait_ns, shortest_total_ns, nodes)


def _is_supported_by_logs(outage: Outage) -> bool:
    """Return whether an outage is real, rather than a gap in a log excerpt."""
    return outage.has_known_end and outage.unconfirmed_ns <= MAX_UNLOGGED_NS


def describe_ring(state: ClusterState, outcome: Step, phraser: Phraser) -> list[str]:
    """Return the outcome sentences that cover a recurring membership, the wait for the token, and the outages."""
    sentences = []
    repeats = MembershipRepeats()
    for membership in state.new_memberships.values():
        repeats.add(membership)
    if repeats.longest_series >= MIN_REPEATS:
        sentences.append(f"The same nodes formed a new membership {repeats.longest_series} times in a row.")

    downtime = measure_downtime(state, outcome)
    if stall := describe_longest_stall(state):  # That stall is the longest wait.
        sentences.append(stall)
    elif downtime.token_wait_ns:
        wait = format_duration(round(downtime.token_wait_ns, -8))  # Round to tenths of a second.
        sentences.append(f"The longest recorded wait for the token was {wait}.")
    if downtime.nodes:
        nodes = phraser.name_nodes(downtime.nodes)
        total = format_duration(downtime.total_ns)
        sentences.append(phraser.to_sentence(f"{nodes} had no working ring for at least {total} in total"))
    return sentences
