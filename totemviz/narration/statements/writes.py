"""Statements that follow a write to /etc/pve from the client to the disks."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.narration.statements import Statement
from totemviz.narration.statements.ring import TokenStatement
from totemviz.state.cluster import ClusterState
from totemviz.state.writes import WriteProgress, WriteStage
from totemviz.trace import events as ev


class WriteAdvanced(Statement, frozen=True):
    """A change of a write has just reached a stage on a node.

    Attributes:
        origin: The node on which the client runs.
        seq: The sequence number of the change's message, or -1 before it is sent.
        version: The version of memdb after the change, or -1 before it is applied.
        change_count: The number of changes that the message carries, including those of other writes.
        age_ns: The time since the write started.
        is_journal_header: Whether an fsync covers only the header of a new SQLite journal.
    """

    stage: WriteStage
    node: int
    origin: int
    file: str
    operation: str
    seq: int
    version: int
    change_count: int
    age_ns: int
    is_rejected: bool
    is_journal_header: bool
    is_flushed_by_kernel: bool


class WriteSucceeded(Statement, frozen=True):
    """A client has just completed its write. The members `not_applied` haven't applied its last change yet."""

    node: int
    took_ns: int
    version: int
    not_applied: tuple[int, ...]
    is_durable: bool


class WriteFailed(Statement, frozen=True):
    """A client's write has just failed. `result` is a negative errno, or None if the node lost power."""

    node: int
    file: str
    result: int | None
    has_quorum: bool
    is_pmxcfs_running: bool


class WriteBlocked(Statement, frozen=True):
    """A client's call hasn't reached pmxcfs, because pmxcfs is blocked."""

    node: int
    file: str


class WindowFull(Statement, frozen=True):
    """Flow control keeps `count` messages in the send queue of a node that has just sent others."""

    node: int
    count: int


class WritePending(TokenStatement, frozen=True):
    """The latest write waits in the send queue of `queued_on`. If that is 0, it is complete but not on any disk."""

    file: str
    queued_on: int
    version: int


def report_write_step(state: ClusterState) -> Iterator[Statement]:
    """Yield the stage that a write reached with the latest event."""
    step, event = state.write_step, state.last_event
    if step is None or event is None:
        return
    write = state.writes[step.write]
    node = state.nodes[step.node]
    if step.stage is WriteStage.FINISHED and write.failed:
        yield WriteFailed(step.node, _get_file_name(write), write.result, node.quorate is not False, node.pmxcfs_alive)
        return
    if not write.changes:
        return
    change = write.changes[step.change]
    age_ns = state.time_ns - write.started_ns
    if step.stage is WriteStage.FINISHED:
        not_applied = tuple(nodeid for nodeid in node.members if nodeid not in change.applied)
        yield WriteSucceeded(step.node, age_ns, change.version, not_applied, bool(change.durable))
        return
    yield WriteAdvanced(
        stage=step.stage,
        node=step.node,
        origin=write.node,
        file=_get_file_name(write),
        operation=change.operation,
        seq=change.seq,
        version=change.version,
        change_count=len(state.write_tracker.find_changes_in_packet(node.ring_id, change.seq)),
        age_ns=age_ns,
        is_rejected=(change.result or 0) < 0,
        is_journal_header=node.only_wal_header_written,
        is_flushed_by_kernel=isinstance(event.body, ev.DiskWrittenBack),
    )
    if step.stage is WriteStage.SENT and node.queue > 0:
        yield WindowFull(step.node, node.queue)


def report_pending_write(state: ClusterState) -> Iterator[Statement]:
    """Yield what the latest write is waiting for, if that is pmxcfs, the token, or the first disk."""
    write = next(reversed(state.writes.values()), None)
    if write is None or write.failed or not write.changes:
        return
    change = write.changes[-1]
    if write.finished_ns < 0 and change.seq < 0 and state.nodes[write.node].queue > 0:
        yield WritePending(_get_file_name(write), write.node, change.version)
    elif write.finished_ns < 0 and change.queued_ns < 0 and "pmxcfs" in state.nodes[write.node].waits:
        yield WriteBlocked(write.node, _get_file_name(write))
    elif write.finished_ns >= 0 and change.applied and not change.durable:
        yield WritePending(_get_file_name(write), 0, change.version)


def _get_file_name(write: WriteProgress) -> str:
    return write.path.rpartition("/")[2]
