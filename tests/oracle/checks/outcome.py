"""Checks of the `Outcome` that `totemviz run --headless` would print if the run ended at a sample."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import pairwise

from tests.oracle.actual import Actual
from tests.oracle.checks.lanes import was_removed_since_last_count
from tests.oracle.checks.ring_sentences import count_votes
from tests.oracle.checks.state import compare
from tests.oracle.sample import Sample, sometimes
from totemviz.api.outcome import Outcome, build_outcome
from totemviz.api.outcome_text import count_quorate_partitions
from totemviz.corosync.effects import SyncCompleted
from totemviz.state.forecasts import Outcome as ForecastOutcome
from totemviz.state.forecasts import list_forecasts
from totemviz.totem.states import OPERATIONAL
from totemviz.trace import events as ev
from totemviz.units import SECOND


@sometimes(0.05)
def check_outcome(sample: Sample) -> Iterator[str]:
    outcome = build_outcome(sample.session)
    yield from _compare_nodes(sample, outcome)
    yield from _compare_partitions(sample, outcome)
    yield from _compare_delays(sample, outcome)
    if outcome.writes and outcome.writes.by_ha and not sample.world.has_ha:
        yield "the outcome measures HA's writes in a cluster without HA"
    running = (node for node in sample.actual.values() if node.ring is not None)
    timeouts_s = {node.host.info.name: node.ring.config.token_ms / 1000 for node in running}
    if outcome.token_timeouts_s != timeouts_s:
        yield f"the outcome has the token timeouts {outcome.token_timeouts_s} instead of {timeouts_s}"
    for guest in sample.world.guests._running_on:
        is_down = all(sample.actual[nodeid].is_frozen for nodeid in sample.find_guest_nodes(guest))
        yield from compare(guest, "being in guests_down", guest in outcome.guests_down, is_down)


def _compare_nodes(sample: Sample, outcome: Outcome) -> Iterator[str]:
    fenced = {event.node for event in sample.list_events(ev.NodeFenced)}
    booted = {event.node for event in sample.list_events(ev.NodeBooted)}
    forecasts = list_forecasts(sample.state, sample.now_ns)  # `check_forecasts_come_true` verifies these.
    warned = {forecast.node for forecast in forecasts if forecast.outcome is ForecastOutcome.FENCED}
    # For each field, whether a node must be in it, and whether it may be in it. None means the same as the first.
    rules: dict[str, tuple[Callable[[Actual], bool], Callable[[Actual], bool] | None]] = {
        "fenced": (lambda node: node.nodeid in fenced, None),
        "offline": (lambda node: not node.is_powered, None),
        "without_corosync": (lambda node: node.is_powered and node.ring is None, None),
        "hanging": (lambda node: node.measure_block_ns("corosync") > SECOND, lambda node: node.is_blocked("corosync")),
        "forming": (
            lambda node: (
                node.ring is not None and node.ring.state is not OPERATIONAL and not node.is_blocked("corosync")
            ),
            lambda node: node.ring is not None and not _is_settled(node),
        ),
        "quorate": (
            lambda node: (
                node.quorum_verdicts == {True}
                and not _is_outvoted(sample, node)
                and not was_removed_since_last_count(sample, node)
            ),
            lambda node: True in node.quorum_verdicts,
        ),
        "inquorate": (
            lambda node: node.ring is not None and node.quorum_verdicts == {False},
            lambda node: node.ring is not None and False in node.quorum_verdicts,
        ),
        "rebooted": (lambda node: node.nodeid in booted and node.host.info.name in outcome.restarted, None),
        "kept_quorum": (lambda _: False, lambda node: True in node.quorum_verdicts and node.nodeid not in fenced),
        "stale_quorate": (lambda _: False, lambda node: _has_stale_quorum(sample, node)),
        "pending_resets_s": (lambda node: node.must_warn_of_reset or node.nodeid in warned, None),
    }
    for field, (must, may) in rules.items():
        for nodeid, actual in sample.actual.items():
            is_listed = actual.host.info.name in getattr(outcome, field)
            yield from compare(nodeid, f"being in {field}", is_listed, *{must(actual), (may or must)(actual)})


def _compare_partitions(sample: Sample, outcome: Outcome) -> Iterator[str]:
    nodes = {actual.host.info.name: actual for actual in sample.actual.values()}
    for partition in outcome.partitions:
        memberships = {frozenset(nodes[name].ring.members) for name in partition if nodes[name].is_operational}
        if len(memberships) > 1:
            yield f"the partition {partition} has nodes from several memberships"
    # A split brain needs memberships without a common node, each of which has counted its own votes.
    quorate = [node for node in nodes.values() if _is_settled(node) and node.quorum_verdicts == {True}]
    memberships = {frozenset(node.ring.members) for node in quorate}
    is_split = any(first.isdisjoint(second) for first in memberships for second in memberships)
    count = count_quorate_partitions(outcome)
    if (count > 1) != is_split and not any(0 < node.measure_block_ns("corosync") <= SECOND for node in nodes.values()):
        yield f"the number of quorate partitions is {count}, but these have quorum: {[*map(sorted, memberships)]}"


def _compare_delays(sample: Sample, outcome: Outcome) -> Iterator[str]:
    """Check that no node completed a synchronization or a write while its writes are said to have been blocked."""
    ends = sample.list_events(SyncCompleted, ev.WriteFinished)
    ends = [each for each in ends if isinstance(each.body, SyncCompleted) or each.body.result == 0]
    for nodeid, node in sample.actual.items():
        times_ns = [0, *(event.time_ns for event in ends if event.node == nodeid), sample.world.now_ns]
        longest_s = max(end_ns - start_ns for start_ns, end_ns in pairwise(times_ns)) / SECOND
        if outcome.blocked_writes_s.get(node.host.info.name, 0) > longest_s:
            yield f"the outcome says that node {nodeid} couldn't write for longer than {longest_s} s"


def _has_stale_quorum(sample: Sample, node: Actual) -> bool:
    """Return whether a node reports quorum, although the nodes of its membership have too few votes."""
    if node.ring is None or True not in node.quorum_verdicts:
        return False
    return count_votes(sample, [sample.actual[peer] for peer in node.ring.members]) < node.host.daemon.votequorum.quorum


def _is_settled(node: Actual) -> bool:
    """Return whether a node is operational, and has counted the votes of its membership."""
    if not node.is_operational:
        return False
    votes = node.host.daemon.votequorum
    return votes.ring_id == node.ring.ring_id and not votes._syncing


def _is_outvoted(sample: Sample, node: Actual) -> bool:
    """Return whether a member of a node's membership has formed a membership without it, and not just by restarting."""
    peers = (sample.actual[peer] for peer in node.ring.members if sample.actual[peer].ring is not None)
    removers = [peer for peer in peers if node.nodeid not in peer.ring.members]
    return any(not node.is_operational or peer.ring.members[1:] or True in peer.quorum_verdicts for peer in removers)
