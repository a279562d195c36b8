"""Determines from the spans whether corosync or pmxcfs is unable to run."""

from totemviz.events.events import FileSystem
from totemviz.events.status import Part, State
from totemviz.model.spans.spans import Span, SpanLog
from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.protocols.pmxcfs.effects import CHECKPOINT_PAGES


def find_stall(spans: SpanLog, nodeid: int, *daemons: Part) -> Span | None:
    """Return the span in which a node is frozen or one of its `daemons` is blocked, paused, or silent, if any."""
    for part in (Part.HOST, *daemons):
        span = spans.get_current(nodeid, part)
        if span is not None and span.row.is_stall:
            return span
    return None


def depends_on_checkpoint(state: ClusterData, nodeid: int) -> bool:
    """Return whether a node has a hung disk on ZFS, and its pmxcfs is still working or has a full write-ahead log."""
    if state.get_filesystem(nodeid) is not FileSystem.ZFS or state.is_article_model:
        return False
    if state.spans.get_state(nodeid, Part.DISK) not in (State.DISK_HUNG, State.DISK_STALLED):
        return False
    is_log_full = state.nodes[nodeid].wal_pages >= CHECKPOINT_PAGES
    return is_log_full or state.spans.get_state(nodeid, Part.PMXCFS) is State.OK
