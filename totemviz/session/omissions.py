"""Lists what the simulator has ignored or guessed in a run, for the screen, the shell, and the Python API."""

from totemviz.events.events import FileSystem
from totemviz.events.status import State
from totemviz.model.outcomes.outcome import format_omissions
from totemviz.model.spans.periods import collect_nodes, select_spans
from totemviz.model.state.cluster import ClusterState
from totemviz.model.steps.step import Step
from totemviz.sim.storage.disk_profiles import get_profile

_UNMEASURED_ON_ZFS = (State.DISK_SLOW, State.DISK_BUSY, State.DISK_FULL, State.DISK_FAILING)


def list_omissions(state: ClusterState, since_ns: int = 0) -> tuple[str, ...]:
    """Return what a simulation ignores, and what it omits or guesses about the disk faults from `since_ns` on."""
    spans = [span for span in state.spans if not span.has_ended(since_ns)]
    omissions = list(state.not_modeled)
    busy_nodes = collect_nodes(select_spans(spans, State.DISK_BUSY))
    if busy_nodes:
        omissions.append("stalls of an overloaded host")
    faulty_nodes = collect_nodes(select_spans(spans, *_UNMEASURED_ON_ZFS))
    if FileSystem.ZFS in map(state.get_filesystem, faulty_nodes):
        omissions.append("how ZFS handles a slow, saturated, full, or failing disk")
    for node in (state.nodes[nodeid] for nodeid in sorted(busy_nodes)):
        disk = get_profile(node.disk)
        if disk.is_speed_guessed:
            speed = f"{disk.transfer_mb_per_second} MB/s"
            omissions.append(f"the write speed of the disk on {node.info.name} ({speed} is a guess)")
    return tuple(omissions)


def describe_omissions_at(state: ClusterState, step: Step | None) -> list[str]:
    """Return the sentences that end a headline. Only an outcome has room for the omissions about disks."""
    experiment = None if step is None else step.experiment
    return format_omissions(state.not_modeled if experiment is None else list_omissions(state, experiment.start_ns))
