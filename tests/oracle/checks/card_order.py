"""Checks that the cards of the Timeline are in the order in which each node experienced them, folded or not."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import product

from tests.oracle.checks.card_words import (
    Report,
    find_reports,
    is_majority,
    list_cards,
    list_failures,
    match_words,
    split_count,
)
from tests.oracle.sample import Sample, sometimes
from totemviz.analysis.history.step_graph import trace_ancestors
from totemviz.units import SECOND


@sometimes(0)
def check_order_of_cards(sample: Sample) -> Iterator[str]:
    """Check that the cards that name a node are in the order in which that node experienced them, within a second."""
    latest: dict[int, tuple[int, str]] = {}
    for step in sample.history.steps:
        text = " ".join(sample.history.describe(step)).strip()
        _, reports = find_reports(sample, text) or (None, [])
        for node in step.nodes:
            own = (report for report in reports if node in report.owners)
            first = next((report for report in own if report.time_ns >= step.time_ns), None)
            if first is None:
                continue
            previous_ns, previous = latest.get(node, (0, ""))
            if first.time_ns < previous_ns - SECOND:
                yield f"“{previous}” precedes “{text}”, but node {node} had {previous_ns} ns and {first.time_ns} ns"
            latest[node] = max((previous_ns, previous), (first.time_ns, text))


def list_setbacks(sample: Sample, verb: str) -> list[Report]:
    """List the faults that undo the recovery of a card with a verb. A normal startup begins without quorum."""
    if verb == "quorate":
        starts = find_reports(sample, "A started without quorum")[1]
        return [report for report in find_reports(sample, "A no quorum")[1] if report not in starts]
    if "rejoined" not in verb:
        return find_reports(sample, "A fenced")[1]
    failures = list_failures(sample)
    return [Report(time_ns, (*failed,)) for time_ns, members, failed in failures if is_majority(sample, members)]


@sometimes(0.1)
def check_last_recovery(sample: Sample) -> Iterator[str]:
    """Check that a node's last card about quorum, membership, or power doesn't show a recovery that was undone."""
    cards = list_cards(sample, sample.now_ns)
    for (index, card), verb in product(enumerate(cards), ("quorate", "(?:rejoined|back in a majority)", "boots?")):
        if not match_words(f"NODES {verb}", text := split_count(card)[0]):
            continue
        later = [other.step for other in cards[index + 1 :] if other.step.type.place == card.step.type.place]
        for nodeid in set(card.step.nodes).difference(*(step.nodes for step in later)):
            recovered_ns = max(each.time_ns for each in find_reports(sample, text)[1] if nodeid in each.owners)
            for fault in list_setbacks(sample, verb):
                if nodeid in fault.owners and recovered_ns < fault.time_ns:
                    yield f"the last card of node {nodeid} is “{text}”, which was undone at {fault.time_ns} ns"


@sometimes(0.03)
def check_arrows_of_folds(sample: Sample) -> Iterator[str]:
    """Check that each drawn arrow starts at a cause, and that a fold at its start has no step of a separate chain."""
    for width in (80, 120):
        for card in list_cards(sample, sample.now_ns, width):
            ancestors = set(trace_ancestors(card.step))
            for cause in (*card.causes, *card.named_causes):
                steps = [part.step for part in cause.folded or [cause]]
                if ancestors.isdisjoint(steps) or any(ancestors.isdisjoint(trace_ancestors(step)) for step in steps):
                    yield f"at {width} columns, the arrow from {cause.badge} to {card.badge} suggests a false cause"
