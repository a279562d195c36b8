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


class WritePending(TokenStatement, frozen=True):
    """The latest write waits in the send queue of `queued_on`. If that is 0, it is complete but not on any disk."""

    file: str
    queued_on: int
    version: int


def report_write_step(state: ClusterState) -> Iterator[Statement]:
    """Yield the stage that a write reached with the latest event. A failed write is left to the event's own text."""
    step, event = state.write_step, state.last_event
    if step is None or event is None:
        return
    write = state.writes[step.write]
    if write.failed or not write.changes:
        return
    change, node = write.changes[step.change], state.nodes[step.node]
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
        age_ns=age_ns,
        is_rejected=(change.result or 0) < 0,
        is_journal_header=node.only_wal_header_written,
        is_flushed_by_kernel=isinstance(event.body, ev.DiskWrittenBack),
    )


def report_pending_write(state: ClusterState) -> Iterator[Statement]:
    """Yield what the latest write is waiting for, if that is the token or the first disk."""
    write = next(reversed(state.writes.values()), None)
    if write is None or write.failed or not write.changes:
        return
    change = write.changes[-1]
    if write.finished_ns < 0 and change.seq < 0 and state.nodes[write.node].queue > 0:
        yield WritePending(_get_file_name(write), write.node, change.version)
    elif write.finished_ns >= 0 and change.applied and not change.durable:
        yield WritePending(_get_file_name(write), 0, change.version)


def _get_file_name(write: WriteProgress) -> str:
    return write.path.rpartition("/")[2]
