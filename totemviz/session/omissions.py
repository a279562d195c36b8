"""Lists what the simulator has ignored or assumed in a run, for the screen, the shell, and the Python API."""

from collections.abc import Iterator, Sequence

from totemviz.events.actions import describe_assumption
from totemviz.events.events import FileSystem
from totemviz.events.status import State
from totemviz.grouping import group_by
from totemviz.model.narration.clauses import Phraser
from totemviz.model.outcomes.caveats import Caveats
from totemviz.model.spans.periods import collect_nodes, select_spans
from totemviz.model.spans.spans import Span
from totemviz.model.state.cluster import ClusterState
from totemviz.model.steps.step import Step
from totemviz.sim.storage.disk_profiles import get_profile
from totemviz.units import MS

MAX_SUPPORTED_LATENCY_MS = 5
"""Proxmox VE requires a lower latency between all nodes (`pvecm.adoc`, Network Requirements)."""

_DELAYING_FSYNC = (State.DISK_STALLED, State.DISK_HUNG, State.DISK_SLOW, State.DISK_BUSY)
_UNMEASURED_ON_ZFS = (State.DISK_SLOW, State.DISK_BUSY, State.DISK_FULL, State.DISK_FAILING)


def list_caveats(state: ClusterState, phraser: Phraser, since_ns: int = 0) -> Caveats:
    """Return the caveats of a simulation's settings, and those of its faults from `since_ns` on."""
    spans = [span for span in state.spans if span.start_ns >= since_ns or not span.has_ended(since_ns)]
    return Caveats(
        unsupported=tuple(_iter_unsupported(state, spans)),
        assumptions=(
            *_iter_action_assumptions(spans, phraser),
            *_iter_kept_levels(state, spans, phraser),
            *_iter_guesses(state, spans, phraser),
        ),
        not_modeled=tuple(_iter_omissions(state, spans)),
    )


def _iter_unsupported(state: ClusterState, spans: Sequence[Span]) -> Iterator[str]:
    # A link that also loses packets is reported only as lossy.
    has_slow_link = bool(select_spans(spans, State.DELAYED, State.SLIGHTLY_DELAYED, State.LOSSY))
    if has_slow_link and state.longest_round_trip_ns >= MAX_SUPPORTED_LATENCY_MS * MS:
        yield f"a ping time of {MAX_SUPPORTED_LATENCY_MS} ms or more between nodes"


def _iter_action_assumptions(spans: Sequence[Span], phraser: Phraser) -> Iterator[str]:
    for name, group in group_by(spans, lambda span: span.intervention and span.intervention.assumption).items():
        if name == "full_wal":
            yield f"{describe_assumption(name)} on {phraser.name_nodes(sorted(collect_nodes(group)))}"
        elif name:
            yield describe_assumption(name)


def _iter_kept_levels(state: ClusterState, spans: Sequence[Span], phraser: Phraser) -> Iterator[str]:
    """Yield a phrase about the nodes that survived a disk fault, although nothing had set the level of their logs."""
    actions = [(span.node, span.intervention) for span in state.spans if span.intervention is not None]
    with_level = {node for node, action in actions if action.assumption == "full_wal" or action.action == "fill_wal"}
    survivors = collect_nodes(select_spans(spans, *_DELAYING_FSYNC)) - collect_nodes(select_spans(spans, State.FENCED))
    if nodeids := sorted(nodeid for nodeid in survivors - with_level if not state.syncs_every_commit(nodeid)):
        nodes = phraser.name_nodes(nodeids)
        yield f"the simulated level of the write-ahead log on {nodes} (it starts nearly empty, which can hide a stall)"


def _iter_guesses(state: ClusterState, spans: Sequence[Span], phraser: Phraser) -> Iterator[str]:
    busy_nodes = sorted(collect_nodes(select_spans(spans, State.DISK_BUSY)))
    for disk, nodeids in group_by(busy_nodes, lambda nodeid: get_profile(state.nodes[nodeid].disk)).items():
        if disk.is_speed_guessed:
            nodes = phraser.name_nodes(nodeids)
            yield f"a write speed of {disk.write_speed} MB/s on {nodes} (a guess that decides the result of a backup)"


def _iter_omissions(state: ClusterState, spans: Sequence[Span]) -> Iterator[str]:
    yield from state.not_modeled
    if select_spans(spans, State.DISK_BUSY):
        yield "stalls of an overloaded host"
    faulty_nodes = collect_nodes(select_spans(spans, *_UNMEASURED_ON_ZFS))
    if FileSystem.ZFS in map(state.get_filesystem, faulty_nodes):
        yield "how ZFS handles a slow, saturated, full, or failing disk"


def describe_omissions_at(state: ClusterState, step: Step | None) -> list[str]:
    """Return the sentences that end a headline. Only an outcome has room for the caveats about its faults."""
    if step is None or step.experiment is None:
        return list(Caveats(not_modeled=tuple(state.not_modeled)).describe())
    phraser = Phraser.with_labels(state, step.moment.time_ns)
    return list(list_caveats(state, phraser, step.experiment.start_ns).describe())
