"""The labels on the path of a write: the client, FUSE, the temporary file, the fsync line, and CPG."""

from __future__ import annotations

from totemviz.events.events import DiskWrittenBack
from totemviz.events.status import Part
from totemviz.formatting import format_countdown, format_duration
from totemviz.model.narration.watched_value_text import format_value
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.node import NodeSnapshot
from totemviz.model.state.stalls import find_stall
from totemviz.model.state.watched_line import WatchedLine
from totemviz.model.state.writes import WriteProgress, WriteStage
from totemviz.protocols.pmxcfs.linux_errno import strerror
from totemviz.sim.storage.disk_profiles import DISK_PROFILES
from totemviz.units import MS, SECOND
from totemviz.views.cluster.scene import NO_LABEL, Label, LayerLabels, create_label
from totemviz.views.cluster.status_labels import StatusLabels
from totemviz.views.cluster.value_labels import find_displayed_loss, list_line_wordings
from totemviz.views.drawing.palette import Tone

RESULT_VISIBLE_NS = 3 * SECOND
"""How long a card shows the result of an earlier write."""
MAX_QUEUE_SQUARES = 8
DEFAULT_DISK = "nvme"

_SQLITE_CALLS = {
    (False, True): ("log write", "write"),
    (False, False): ("checkpoint", "write"),
    (True, True): ("fsync",),
    (True, False): ("checkpoint fsync", "checkpoint", "fsync"),
}
"""The wordings for SQLite's current I/O call, keyed by (is an fsync, targets the write-ahead log)."""


def label_disk_type(node: NodeSnapshot) -> Label:
    """Return the type of a node's disk, such as "USB stick", or `NO_LABEL` if it is unknown or the default."""
    if node.disk in ("", DEFAULT_DISK):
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
        self._write = write
        self._watched = watched
        self._stage = self._find_stage()
        self._own_write = self._find_own_write()

    def _find_stage(self) -> WriteStage | None:
        """Return the stage that the current step shows on this node. Several nodes can share a step."""
        step = self._state.write_step
        if step is None or self._write is None or self._now_ns != self._state.time_ns or self._node.is_powered_off:
            return None
        if step.node == self._nodeid:
            return step.stage
        if step.stage is not WriteStage.DURABLE:
            return None
        durable_ns = self._write.changes[step.change].durable.get(self._nodeid)
        return step.stage if durable_ns is not None and self._is_recent(durable_ns) else None

    def _find_own_write(self) -> WriteProgress | None:
        """Return this node's latest write if it is pending, recent, or lost, or if nothing has happened since."""
        own = (write for write in reversed(self._state.writes.values()) if write.node == self._nodeid)
        write = self._write if self._write is None or self._write.node == self._nodeid else next(own, None)
        if write is None:
            return None
        lost = find_displayed_loss(self._state)
        if lost is not None and lost.write == write.write:  # Its OK is what makes the loss remarkable.
            return write
        is_latest = write.started_ns >= self._state.last_intervention_ns and not self._node.is_powered_off
        return write if is_latest or write.finished_ns < 0 or self._is_recent(write.finished_ns) else None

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
        line, *values = self._list_written(write)
        content = create_label("client_file", Tone.TEXT, line, *map("→ {}".format, values))
        return LayerLabels(self._label_result(write)._replace(solid=is_acting), content)

    def _label_result(self, write: WriteProgress) -> Label:
        if write.finished_ns < 0 or write.awaited_lock:
            waited_ns = self._now_ns - write.started_ns
            wordings = [f"waits {format_countdown(waited_ns)}"] if waited_ns > MS else []
            return create_label("client_waits", Tone.DATA, *wordings, "waits")
        if write.failed:
            return create_label("client_failed", Tone.PROBLEM, "✕ failed", "✕")
        if not self._is_recent(write.finished_ns):  # A green OK would suggest that another write would succeed too.
            return create_label("client_ok", Tone.DIM, "got its OK", "got OK", "OK")
        took = format_duration(write.finished_ns - write.started_ns)
        return create_label("client_ok", Tone.SUCCESS, f"✓ OK after {took}", "✓ OK")

    def label_fuse(self) -> Label:
        """Return the label for the line from the client to pmxcfs, if a call or its result is passing through."""
        write = self._own_write
        if write is not None and write.failed and write.result:
            return create_label("fuse_error", Tone.PROBLEM, f"▼ {strerror(write.result)}")
        if self._stage is WriteStage.FINISHED:
            return create_label(
                "fuse_reply",
                Tone.DATA,
                "▼ pmxcfs replies via FUSE",
                "▼ from pmxcfs (FUSE)",
                "▼ FUSE reply",
                "▼ FUSE",
            )
        if self._stage is WriteStage.CALLED:
            return create_label("fuse_call", Tone.DATA, "▲ to pmxcfs via FUSE", "▲ FUSE")
        return NO_LABEL

    def label_temporary_file(self) -> Label:
        """Return a label with the content of a save's temporary file, or `NO_LABEL` once the file has been renamed."""
        write = self._write
        if write is None or write.failed or self._watched is None or not self._watched.matches(write.path):
            return NO_LABEL
        accepted = (change for change in reversed(write.changes) if (change.result or 0) >= 0)
        change = next((change for change in accepted if self._nodeid in change.applied), None)
        if change is None or change in write.list_effective_changes() or self._node.is_powered_off:
            return NO_LABEL
        contents = self._list_written(write) if change.operation == "write" else ("empty",)
        wordings = (f"{name}: {content}" for content in contents for name in ("temp file", "temp"))
        return create_label("temporary", Tone.DATA, *wordings, "temp file", solid=self._stage is WriteStage.APPLIED)

    def label_fsync_line(self, statuses: StatusLabels, *, is_unflushed: bool) -> Label:
        """Return the label for the line between the page cache and the disk.

        It names the current or just completed I/O call, or shows that cached data hasn't been flushed yet.
        """
        node = self._node
        is_syncing = node.fsync_since_ns >= 0
        calls = _SQLITE_CALLS[is_syncing, node.last_wrote_wal]
        if span := statuses.find_wait_for_disk():
            calls = calls if span.status.part is Part.PMXCFS else ("ring ID write", "write")
            wordings = f"waits: {span.status.detail}", *(f"{call} waits" for call in calls)
            return create_label("call_waits", Tone.PROBLEM, *wordings, "waits")
        if is_syncing:
            calls = ("log header fsync", "fsync") if node.only_wal_header_written else calls
            return create_label("fsync", Tone.DATA, *calls, solid=self._stage is WriteStage.SYNCING).add_prefix("▼ ")
        if self._stage is WriteStage.DURABLE:
            is_flush = self._state.last_event is not None and isinstance(self._state.last_event.body, DiskWrittenBack)
            return create_label("durable", Tone.SUCCESS, "▼ flushed" if is_flush else "▼ fsync done")
        return create_label("cached", Tone.DIM, "no fsync yet", "no fsync") if is_unflushed else NO_LABEL

    def label_cpg(self) -> Label:
        """Return a label for the change that is passing between pmxcfs and corosync, or for pmxcfs's backlog."""
        write = self._write
        if write is None or not write.changes or self._node.is_powered_off:
            return self._label_backlog("")
        change = write.changes[-1]
        content = self._list_written(write)[0] if change.operation == "write" else "change"
        if find_stall(self._state.spans, self._nodeid, Part.PMXCFS):
            unapplied = change.delivered.keys() - {*change.applied, *change.lost}
            return self._label_backlog(content if self._nodeid in unapplied else "")
        if self._stage is WriteStage.DELIVERED:
            return create_label("cpg_delivers", Tone.DATA, f"▼ {content} via CPG", "▼ via CPG", "▼ CPG", solid=True)
        if write is self._own_write and change.is_queued and not write.failed:
            wordings = f"▲ {content} via CPG", "CPG → queue", "▲ CPG"
            return create_label("cpg_queues", Tone.DATA, *wordings, solid=self._stage is WriteStage.QUEUED)
        return NO_LABEL

    def _label_backlog(self, content: str) -> Label:
        """Return a label for the messages that are queued for a stalled pmxcfs, or `NO_LABEL`.

        `content` describes the user's change if it is among these messages, and is "" otherwise.
        """
        count = self._state.files.count_backlog(self._nodeid)
        if not count or not find_stall(self._state.spans, self._nodeid, Part.PMXCFS):
            return NO_LABEL
        squares = "■" * min(count, MAX_QUEUE_SQUARES)
        wordings = [f"▼ {squares} {count} queued", f"▼ {count} queued"]
        if content:
            others = f" +{count - 1} more" if count > 1 else ""
            wordings[:0] = f"▼ {content}{others} queued", f"▼ {content} queued", f"▼ {content}"
        return create_label("backlog", Tone.DATA, *wordings, solid=self._stage is WriteStage.DELIVERED)
