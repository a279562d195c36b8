"""The labels on the path of a write: the client, FUSE, memdb, config.db, and CPG."""

from __future__ import annotations

from itertools import islice

from totemviz.formatting import format_countdown, format_duration
from totemviz.model.narration.watched_value_text import format_value
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.node import NodeSnapshot
from totemviz.model.state.watched_line import WatchedLine
from totemviz.model.state.writes import FileOperationProgress, WriteProgress, WriteStage
from totemviz.protocols.pmxcfs.linux_errno import strerror
from totemviz.sim.storage.disk_profiles import DISK_PROFILES
from totemviz.units import MS, SECOND
from totemviz.views.cluster.scene import NO_LABEL, Label, LayerLabels, create_label
from totemviz.views.cluster.value_labels import find_displayed_loss, list_line_wordings
from totemviz.views.drawing.palette import Tone

RESULT_VISIBLE_NS = 3 * SECOND
"""How long a card shows an applied change or the result of an earlier write."""
MAX_CONCURRENT_WRITES = 4


def find_current_write(state: ClusterState) -> WriteProgress | None:
    """Return the write that the view follows, which is the most recently active one, or None if there is none."""
    if state.write_step is not None:
        return state.writes[state.write_step.write]
    latest = islice(reversed(state.writes.values()), MAX_CONCURRENT_WRITES)
    return max(latest, key=lambda write: (write.finished_ns < 0, write.finished_ns), default=None)


def label_disk_type(node: NodeSnapshot) -> Label:
    """Return the type of a node's disk, such as "USB stick", or `NO_LABEL` if it is unknown."""
    if not node.disk:
        return NO_LABEL
    profile = DISK_PROFILES.get(node.disk)
    return create_label("disk_type", Tone.FAINT, profile.short_title if profile else node.disk)


class WriteLabels:
    """The labels that show how far a write has come on one node.

    Args:
        state: The cluster state.
        node: The node to describe.
        now_ns: The current virtual time.
        write: The write that the view follows, or None.
        watched: The line that the cards show, or None.
    """

    def __init__(
        self,
        state: ClusterState,
        node: NodeSnapshot,
        now_ns: int,
        write: WriteProgress | None,
        watched: WatchedLine | None,
    ) -> None:
        self._state = state
        self._node = node
        self._nodeid = node.info.nodeid
        self._now_ns = now_ns
        self._write = None if node.is_powered_off else write
        self._watched = watched
        self._stage = self._find_stage()
        self._own_write = self._find_own_write()
        self._change = self._find_applied_change()

    def _find_stage(self) -> WriteStage | None:
        """Return the stage that the current step shows on this node. Several nodes can share a step."""
        step = self._state.write_step
        if step is None or self._write is None or self._now_ns != self._state.time_ns:
            return None
        if step.node == self._nodeid:
            return step.stage
        if step.stage is WriteStage.DURABLE and self._nodeid in self._write.changes[step.change].durable:
            return step.stage
        is_shared = step.stage is WriteStage.CACHED and self._write.node not in (step.node, self._nodeid)
        return step.stage if is_shared and self._is_cached(self._write.changes[step.change]) else None

    def _is_cached(self, change: FileOperationProgress) -> bool:
        return self._nodeid in change.applied and change.get_version(self._nodeid) <= self._node.committed_version

    def _find_own_write(self) -> WriteProgress | None:
        """Return the write that the view follows, or this node's latest write if the view follows another node.

        In the latter case, return None unless the write is pending, recent, or lost.
        """
        if self._write is None or self._write.node == self._nodeid:
            return self._write
        write = next((write for write in reversed(self._state.writes.values()) if write.node == self._nodeid), None)
        if write is None:
            return None
        lost = find_displayed_loss(self._state)
        is_lost = lost is not None and lost.write == write.write  # Its OK is what makes the loss remarkable.
        return write if is_lost or write.finished_ns < 0 or self._is_recent(write.finished_ns) else None

    def _find_applied_change(self) -> FileOperationProgress | None:
        """Return the latest operation that this node has applied, if it belongs to a write to the displayed file."""
        write = self._write
        if write is None or write.failed or self._watched is None or not self._watched.matches(write.path):
            return None
        accepted = (change for change in reversed(write.changes) if (change.result or 0) >= 0)
        return next((change for change in accepted if self._nodeid in change.applied), None)

    def _is_recent(self, time_ns: int) -> bool:
        return self._now_ns - time_ns < RESULT_VISIBLE_NS

    def _list_written(self, write: WriteProgress) -> tuple[str, ...]:
        """Return the wordings of the watched line in a write, or else the name of its file."""
        watched = self._watched
        line = format_value(watched.select(write.content)) if watched and watched.matches(write.path) else ""
        return list_line_wordings(line) if line else (write.path.rpartition("/")[2],)

    def label_client(self) -> LayerLabels:
        """Return the status of the node's client, and what it writes."""
        write = self._own_write
        if write is None:
            return LayerLabels()
        is_acting = self._stage in (WriteStage.CALLED, WriteStage.FINISHED)
        content = create_label("client_file", Tone.TEXT, *self._list_written(write))
        return LayerLabels(self._label_result(write)._replace(solid=is_acting), content)

    def _label_result(self, write: WriteProgress) -> Label:
        if write.finished_ns < 0 or write.awaited_lock:
            waited_ns = self._now_ns - write.started_ns
            wordings = [f"waits {format_countdown(waited_ns)}"] if waited_ns > MS else []
            return create_label("client_waits", Tone.DATA, *wordings, "waits")
        if write.failed:
            return create_label("client_failed", Tone.PROBLEM, "✕ failed")
        if not self._is_recent(write.finished_ns):  # A green OK would suggest that another write would succeed too.
            return create_label("client_ok", Tone.DIM, "got its OK", "got OK")
        took = format_duration(write.finished_ns - write.started_ns)
        return create_label("client_ok", Tone.SUCCESS, f"✓ OK after {took}", "✓ OK")

    def label_fuse(self) -> Label:
        """Return the label for the line from the client to pmxcfs, if a call or its result is passing through."""
        write = self._own_write
        if write is not None and write.failed and write.result:
            return create_label("fuse_error", Tone.PROBLEM, f"▲ {strerror(write.result)}")
        if self._stage is WriteStage.FINISHED:
            return create_label("fuse_reply", Tone.DATA, "▲ FUSE returns the result", "▲ FUSE")
        if self._stage is WriteStage.CALLED:
            return create_label("fuse_call", Tone.DATA, "▼ FUSE passes the call on", "▼ FUSE")
        return NO_LABEL

    def label_memdb(self) -> Label:
        """Return the label that lights up while pmxcfs applies a change."""
        is_applying = self._stage is WriteStage.APPLIED
        return create_label("applies", Tone.DATA, "memdb", solid=True) if is_applying else NO_LABEL

    def label_applied(self) -> Label:
        """Return what the node has just applied to memdb. Until the rename, that is only the temporary file."""
        write = self._write
        change = self._change
        if write is None or change is None or not self._is_recent(change.applied[self._nodeid]):
            return NO_LABEL
        if self._nodeid in change.copied:
            return create_label("applied", Tone.SUCCESS, "✓ updated by state transfer", "✓ copied")
        if change in write.list_effective_changes():
            return create_label("applied", Tone.SUCCESS, "✓ applied")
        contents = self._list_written(write) if change.operation == "write" else ("empty",)
        return create_label("temporary", Tone.DATA, *(f"temp file: {content}" for content in contents), "temp file")

    def label_database(self) -> Label:
        """Return whether the change is in the page cache or on the disk, or that an fsync is in progress."""
        change = self._change
        is_acting = self._stage in (WriteStage.CACHED, WriteStage.SYNCING, WriteStage.DURABLE)
        if self._node.fsync_since_ns >= 0:
            waited_ns = self._now_ns - self._node.fsync_since_ns
            wordings = [f"fsync {format_countdown(waited_ns)}"] if waited_ns else []
            return create_label("fsync", Tone.DATA, *wordings, "fsync", solid=is_acting)
        if change is None or change.operation in ("create", "truncate"):
            return NO_LABEL
        if self._nodeid in change.durable:
            return create_label("durable", Tone.SUCCESS, "✓ durable", "durable", "✓", solid=is_acting)
        if self._is_cached(change):
            return create_label("cached", Tone.DATA, "in page cache", "in RAM", "RAM", solid=is_acting)
        return NO_LABEL

    def label_cpg(self) -> Label:
        """Return the label for the line from pmxcfs to corosync, if a change is passing through."""
        if self._stage is WriteStage.DELIVERED:
            wordings = "▲ CPG delivers the change", "▲ CPG delivers", "▲ CPG"
            return create_label("cpg_delivers", Tone.DATA, *wordings, solid=True)
        if self._stage is WriteStage.QUEUED:
            wordings = "▼ CPG queues the change", "▼ CPG queues it", "▼ CPG"
            return create_label("cpg_queues", Tone.DATA, *wordings, solid=True)
        return NO_LABEL
