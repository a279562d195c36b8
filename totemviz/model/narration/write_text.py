"""The sentences that follow a write to /etc/pve from the client to the disks.

Each stage has a main sentence that describes what happened, and usually a second sentence that explains why it matters.
"""

from posixpath import basename
from typing import NamedTuple

from totemviz.events.events import DiskWrittenBack
from totemviz.events.status import Part
from totemviz.formatting import format_count, format_duration, pluralize
from totemviz.model.narration.flow_text import choose_packet_noun
from totemviz.model.narration.formatting import format_errno, format_host, format_node, format_nodes
from totemviz.model.narration.token_text import name_peer
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.durability import is_safe_everywhere
from totemviz.model.state.queries.followed_writes import is_background
from totemviz.model.state.queries.stalls import find_stall
from totemviz.model.state.records.node import NodeSnapshot
from totemviz.model.state.records.writes import FileOperationProgress, WriteProgress, WriteStage
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.protocols.totem.config import ProtocolRule
from totemviz.protocols.totem.states import OPERATIONAL

_WRITE_NAMES = {
    "write": "The write to",
    "delete": "The deletion of",
    "rename": "The renaming of",
    "mkdir": "The creation of",
}

_OPERATION_VERBS = {
    "create": "creates",
    "delete": "deletes",
    "mkdir": "creates the directory",
    "mtime": "updates the modification time of",
    "rename": "renames",
    "truncate": "empties",
    "write": "writes the new content to",
}


class _Step(NamedTuple):
    """A stage that one operation (`change`) of a write has reached on a node."""

    state: ClusterState
    write: WriteProgress
    change: FileOperationProgress
    node: NodeSnapshot

    @property
    def node_label(self) -> str:
        return format_node(self.state, self.node.info.nodeid)

    @property
    def is_at_origin(self) -> bool:
        return self.node.info.nodeid == self.write.node

    @property
    def elapsed(self) -> str:
        """The formatted time since the write began."""
        return format_duration(self.state.time_ns - self.write.started_ns)


def describe_write_step(state: ClusterState) -> list[str]:
    """Describe the stage that a write reached with the latest event."""
    record = state.write_step
    assert record is not None
    write = state.writes[record.write]
    if record.stage is WriteStage.FINISHED and write.failed:
        return describe_failed_write(state, write)
    if not write.changes:
        return []
    step = _Step(state, write, write.changes[record.change], state.nodes[record.node])
    return _DESCRIBERS[record.stage](step)


def _describe_call(step: _Step) -> list[str]:
    call = f"The client on {step.node_label} {_describe_operation(step.write, step.change)}."
    return [call, "FUSE passes the call to pmxcfs. Each call needs its own message."]


def _describe_queueing(step: _Step) -> list[str]:
    queued = f"pmxcfs on {step.node_label} hands the change to corosync through CPG."
    is_preparation = step.change.operation != step.write.operation and step.change is step.write.changes[0]
    if is_preparation:  # No earlier step has described the client's call.
        queued, _ = _describe_call(step)
    if step.node.state != OPERATIONAL:
        return [queued, "The change waits in the send queue for a new membership."]
    token = step.state.token
    has_token = token.node == step.write.node and token.status in ("at", "held")
    if has_token:
        return [queued, f"{step.node_label}'s turn is over, so the change waits in the send queue for the next lap."]
    return [queued, "The change waits in the send queue for the token."]


def _describe_sending(step: _Step) -> list[str]:
    peer = name_peer(step.state, step.write.node)
    unit = choose_packet_noun(step.state)
    sent = f"{step.node_label} has the token and multicasts {unit} {step.change.seq} to all {peer}s."
    changes = step.state.write_tracker.find_changes_in_packet(step.node.ring_id, step.change.seq)
    effect = f"carries {len(changes)} changes" if len(changes) > 1 else _describe_operation(step.write, step.change)
    if step.node.queue > 0:
        return [sent, f"Flow control makes {format_count(step.node.queue, 'message')} wait for a later lap."]
    return [sent, f"The {unit} {effect}."]


def _describe_delivery(step: _Step) -> list[str]:
    delivered = f"corosync on {step.node_label} delivers message {step.change.seq} to pmxcfs."
    if find_stall(step.state.spans, step.node.info.nodeid, Part.PMXCFS):
        queued = f"Message {step.change.seq} reaches {step.node_label}, but pmxcfs there isn't responding."
        return [queued, "The message waits in a queue until pmxcfs reads it."]
    if ProtocolRule.TOTAL_ORDER in step.state.missing_rules:
        return [delivered, "The rule of total order is off, so each node delivers messages as they arrive."]
    if step.is_at_origin:
        return [delivered, "Even the sender waits for its own message, which preserves the order."]
    return [delivered, f"Every {name_peer(step.state, step.write.node)} delivers the messages in the same order."]


def _describe_applying(step: _Step) -> list[str]:
    result = step.change.result
    if result is not None and result < 0:
        return [f"pmxcfs on {step.node_label} rejects message {step.change.seq}: {format_errno(result)}."]
    return [f"pmxcfs on {step.node_label} applies message {step.change.seq} to memdb, its database in RAM."]


def _describe_caching(step: _Step) -> list[str]:
    others = sorted(step.change.applied.keys() - {step.write.node})
    if step.is_at_origin:
        return [
            f"SQLite on {step.node_label} writes the change to config.db, but only to the page cache.",
            "The page cache is in RAM, so a power failure would still lose this copy.",
        ]
    subject = f"{format_nodes(step.state, others)} {pluralize(others, 'has', 'have')}"
    return [f"{subject} also applied message {step.change.seq}.", "Each node writes it to its own config.db."]


def _describe_fsync(step: _Step) -> list[str]:
    call = f"SQLite on {step.node_label} calls fsync, and pmxcfs waits for the disk."
    if step.node.only_wal_header_written:
        return [call, "This fsync only starts a new write-ahead log. It doesn't make the change durable."]
    if step.node.ignores_fsync:
        return [call, "This disk ignores fsync, so the change will stay in RAM."]
    return [call, "The change will be durable there when fsync returns."]


def _describe_flush(step: _Step) -> list[str]:
    write = step.write
    is_complete = write.succeeded and step.change is write.changes[-1]
    if is_complete and is_safe_everywhere(step.state, step.change):
        return [f"{_name_write(write)} is now safe on every node.", f"It took {step.elapsed} to reach every disk."]
    durable = f"Message {step.change.seq} is now durable on {format_nodes(step.state, sorted(step.change.durable))}."
    event = step.state.last_event
    if event is not None and isinstance(event.body, DiskWrittenBack):
        return [durable, f"Linux flushed the page cache {step.elapsed} after the client's first call."]
    return [durable, "fsync returned, so the change will survive a power failure."]


def _describe_success(step: _Step) -> list[str]:
    sentences = [f"The client on {step.node_label} gets its OK after {step.elapsed}."]
    behind = [nodeid for nodeid in step.node.members if nodeid not in step.change.applied]
    if behind:
        sentences.append(f"pmxcfs doesn't wait for {format_nodes(step.state, behind)}.")
    if not step.change.durable:
        sentences.append("The change isn't on any disk yet.")
    elif is_safe_everywhere(step.state, step.change):
        sentences.append("The change is now safe on every node.")
    return sentences


_DESCRIBERS = {
    WriteStage.CALLED: _describe_call,
    WriteStage.QUEUED: _describe_queueing,
    WriteStage.SENT: _describe_sending,
    WriteStage.DELIVERED: _describe_delivery,
    WriteStage.APPLIED: _describe_applying,
    WriteStage.CACHED: _describe_caching,
    WriteStage.SYNCING: _describe_fsync,
    WriteStage.DURABLE: _describe_flush,
    WriteStage.FINISHED: _describe_success,
}


def describe_failed_write(state: ClusterState, write: WriteProgress) -> list[str]:
    """Say how a write has failed, and what became of its change."""
    subject = f"{_name_write(write)} on {format_node(state, write.node)}"
    if write.result is None:
        failure = f"{subject} was aborted, because the node went offline."
    else:
        failure = f"{subject} failed: {format_errno(write.result)}."
    if write.result == -Errno.EEXIST and (guest := state.files.find_competing_guest(write)):
        return [failure, f"VMID {guest.vmid} is already in use on {format_host(state, guest.node)}."]
    if write.is_only_temporary:
        return [failure, f"The write reached only a temporary file, so it didn't change {basename(write.path)}."]
    if any(change.is_unconfirmed for change in write.list_effective_changes()):
        return [failure, "With this error, the change might have been applied anyway."]
    if any(change.is_unconfirmed for change in write.changes):
        return [failure, f"Other nodes might create its temporary file, but {basename(write.path)} is unchanged."]
    sent_changes = (change for change in write.list_effective_changes() if change.is_ordered)
    if any(change.result is None for change in sent_changes):
        return [failure, "The change was sent, so it might survive."]
    return [failure]


def describe_pending_write(state: ClusterState, write: WriteProgress) -> str:
    """Return a sentence stating that a write is in progress."""
    return f"{_name_write(write)} on {format_node(state, write.node)} hasn't returned yet."


def describe_write_series(state: ClusterState) -> str:
    """Return a sentence that says how many writes the latest action has started.

    The result is "" unless the latest activity is a series of writes.
    """
    series = [write for write in state.writes.values() if write.started_ns >= state.last_intervention_ns]
    if len(series) < 2 or not is_background(state, series[-1]):
        return ""
    return f"This is write number {len(series)} of the series."


def _name_write(write: WriteProgress) -> str:
    return f"{_WRITE_NAMES[write.operation]} {basename(write.path)}"


def _describe_operation(write: WriteProgress, change: FileOperationProgress) -> str:
    """Return a verb with its object, such as `renames the temporary file to 100.conf`."""
    verb = _OPERATION_VERBS.get(change.operation, "changes")
    if not write.uses_temporary_file(change):
        return f"{verb} {basename(change.path or write.path)}"
    if change.operation == "rename":
        return f"renames the temporary file to {basename(write.path)}"
    return f"{verb} a temporary file for {basename(write.path)}"
