"""Describes the results of the writes in an experiment.

The on-screen and command-line outcome summaries share these clauses.
"""

from collections.abc import Iterable, Sequence

from totemviz.events.actions import ActionTopic
from totemviz.formatting import format_duration, pluralize
from totemviz.grouping import group_by
from totemviz.model.narration.clauses import Phraser
from totemviz.model.spans.periods import is_serious
from totemviz.model.spans.spans import Span
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.durability import is_overwritten
from totemviz.model.state.records.experiment import Experiment
from totemviz.model.state.records.writes import WriteProgress

SLOWDOWN_FACTOR = 10
"""The factor by which the duration of writes must increase to be reported as a slowdown."""


def describe_slowdown(experiment: Experiment, periods: Iterable[Span]) -> str:
    """Return a clause about the slowest write of an experiment.

    Return "" if writes were about as fast as before, or if one of `periods` is a serious effect that takes priority.
    """
    usual_ns = experiment.usual_write_ns
    slowest_ns = experiment.slowest_write_ns
    is_much_slower = usual_ns > 0 and slowest_ns > SLOWDOWN_FACTOR * usual_ns
    if experiment.is_brief or not is_much_slower:
        return ""
    # A state without a tile in the Timeline view is an injected fault rather than an effect.
    effects = (period for period in periods if period.id >= experiment.start_id and period.row.tile)
    if any(map(is_serious, effects)):
        return ""
    return f"writes to /etc/pve took up to {format_duration(slowest_ns)} instead of {format_duration(usual_ns)}"


def describe_competing_writes(state: ClusterState, experiment: Experiment, phraser: Phraser) -> list[str]:
    """Return clauses about the first file that several nodes wrote during an experiment, and about which write won."""
    if ActionTopic.WRITE not in experiment.topics or state.missing_rules:  # A disabled rule can break the order.
        return []
    writes = (write for write in state.writes.values() if write.started_ns >= experiment.start_ns)
    successful = (write for write in writes if write.succeeded and write.operation == "write")
    for writes_to_file in group_by(successful, lambda write: write.path).values():
        if clauses := _describe_winner(state, writes_to_file, phraser):
            return clauses
    return []


def _describe_winner(state: ClusterState, writes: Sequence[WriteProgress], phraser: Phraser) -> list[str]:
    """Return clauses about successful writes to one file, or [] unless the last write overwrote another node's."""
    last = max(writes, key=WriteProgress.get_version)
    change = last.find_final_change()
    if change is None or change.operation != "rename":  # An in-place write can leave some of the old content.
        return []
    nodes_with_file = {nodeid for nodeid, replica in state.files.replicas.items() if last.path in replica.entries}
    updated = sorted(nodes_with_file & change.applied.keys())
    holders = [nodeid for nodeid in updated if not is_overwritten(state, last, nodeid)]
    # Writes in different partitions have no agreed order.
    writers = sorted({write.node for write in writes if _was_delivered(write, last.node)})
    if len(writers) < 2 or not holders:
        return []
    winner = phraser.name_nodes([last.node])
    return [
        f"{phraser.name_nodes(writers)} each wrote {last.path} without an error, "
        f"and the write on {winner} came last in the agreed order",
        f"{phraser.name_nodes(holders)} {pluralize(holders, 'keeps', 'keep')} {winner}'s version",
    ]


def _was_delivered(write: WriteProgress, nodeid: int) -> bool:
    change = write.find_final_change()
    return change is not None and nodeid in change.delivered
