"""Invariants of the replicated tree: what is applied, in which mode, and with which result.

Properties that a timeline doesn't show, such as digests, the database, and permissions, are tested in
`tests/protocols/pmxcfs` and `tests/sim`.
"""

import struct
from collections.abc import Mapping
from typing import ClassVar

from tests.invariants.base import Handler, Invariant
from tests.invariants.facts import Facts
from totemviz.events.events import ClockSet, Event, ProcessKilled, ProcessStarted
from totemviz.protocols.corosync.effects import CpgDelivered
from totemviz.protocols.pmxcfs.effects import (
    ChangeApplied,
    ChangeCommitted,
    ChangeQueued,
    DfsmModeChanged,
    FuseReply,
    PmxcfsExited,
    TreeLoaded,
)
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.protocols.pmxcfs.lock_timeouts import LOCK_TIMEOUT_S, is_lock_path
from totemviz.protocols.pmxcfs.wire import DCDB_GROUP, DfsmMessageType
from totemviz.protocols.totem.effects import Log
from totemviz.units import SECOND

PMXCFS = "pmxcfs"
DCDB = "dcdb"

MessageId = tuple[int, int, int]
"""The node ID, PID, and count that identify a NORMAL message."""

_HEADER = struct.Struct("<HHIIIQ")  # Type, subtype, protocol version, time, reserved, and count.
_NOT_APPLIED_ERRORS = frozenset(-errno for errno in (Errno.EIO, Errno.EACCES, Errno.EBUSY, Errno.ENOTCONN))
"""The errors that a caller can get even though its message wasn't applied on any node."""


def parse_dcdb_header(body: CpgDelivered) -> tuple[int, int] | None:
    """Return (type, count) of a dcdb message, or None for other groups. Only NORMAL messages have a count."""
    if not body.group.startswith(DCDB_GROUP) or len(body.payload) < _HEADER.size:
        return None
    type_, *_, count = _HEADER.unpack_from(body.payload)
    return type_, count


class _PerProcessInvariant(Invariant):
    """Base class for invariants whose per-node state is reset when pmxcfs starts or exits."""

    def get_handlers(self) -> Mapping[type, Handler]:
        return {
            ProcessStarted: self._on_process_changed,
            ProcessKilled: self._on_process_changed,
            PmxcfsExited: self._on_pmxcfs_exited,
        } | dict(self.get_extra_handlers())

    def get_extra_handlers(self) -> Mapping[type, Handler]:
        """Return the subclass's own handlers."""
        raise NotImplementedError

    def forget(self, node: int) -> None:
        """Discard the state of a node, because its pmxcfs process has changed."""
        raise NotImplementedError

    def _on_process_changed(self, event: Event, body: ProcessStarted | ProcessKilled) -> None:
        if body.process == PMXCFS:
            self.forget(event.node)

    def _on_pmxcfs_exited(self, event: Event, _: object) -> None:
        self.forget(event.node)


class VersionIncrements(_PerProcessInvariant):
    """Invariant 103: each successful change raises the version by one, except for a late UNLOCK."""

    number = 103
    name = "versions count"
    description = (
        "A change that succeeds raises the version of the tree by exactly one; one that fails changes nothing."
    )

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._versions: dict[int, int] = {}

    def get_extra_handlers(self) -> Mapping[type, Handler]:
        return {
            TreeLoaded: self._on_tree_replaced,
            ChangeCommitted: self._on_tree_replaced,
            ChangeApplied: self._on_change_applied,
        }

    def forget(self, node: int) -> None:
        self._versions.pop(node, None)

    def _on_tree_replaced(self, event: Event, body: TreeLoaded | ChangeCommitted) -> None:
        self._versions[event.node] = body.version

    def _on_change_applied(self, event: Event, body: ChangeApplied) -> None:
        before = self._versions.get(event.node)
        self._versions[event.node] = body.version
        if before is None:
            return
        allowed = {before + 1} if body.result >= 0 else {before}
        if body.operation == "unlock":
            allowed.add(before)
        if body.version not in allowed:
            self.fail(event, f"{body.operation} with result {body.result} takes version {before} to {body.version}")


class SameResults(Invariant):
    """Invariant 113: a message has the same result and leads to the same version on every node.

    Real pmxcfs violates this during and after a message that arrives in the middle of a state exchange.
    """

    number = 113
    name = "same results"
    description = "A message has the same result and leads to the same version on every node that applies it."
    known_failure = "synced_applies_unsynced_messages"

    _window: ClassVar[frozenset[int]] = frozenset({DfsmMessageType.STATE, DfsmMessageType.UPDATE})

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._first: dict[MessageId, tuple[int, int, int]] = {}
        self._exchanging: set[int] = set()
        self._hole = False

    def get_handlers(self) -> Mapping[type, Handler]:
        return {CpgDelivered: self._on_cpg_delivered, ChangeApplied: self._on_change_applied}

    def _on_cpg_delivered(self, event: Event, body: CpgDelivered) -> None:
        message = parse_dcdb_header(body)
        if message is None:
            return
        if message[0] in self._window:
            self._exchanging.add(event.node)
        elif message[0] != DfsmMessageType.NORMAL:
            self._exchanging.discard(event.node)
        elif event.node in self._exchanging:
            self._hole = True

    def _on_change_applied(self, event: Event, body: ChangeApplied) -> None:
        key = body.nodeid, body.pid, body.count
        result, version, node = self._first.setdefault(key, (body.result, body.version, event.node))
        if (result, version) != (body.result, body.version):
            self.fail(
                event,
                f"message {body.count} of {body.nodeid}/{body.pid} has result {body.result}, version {body.version}, "
                f"on node {node} {result} and {version}",
                known=self._hole,
            )


class AnswersAreApplied(_PerProcessInvariant):
    """Invariant 114: a caller gets the result that its message had on its own node."""

    number = 114
    name = "answers are applied"
    description = "A caller gets the result its own message had on its own node, or an error that says it had none."

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._counts: dict[int, dict[int, int]] = {}
        self._results: dict[int, dict[int, int]] = {}
        self._pids: dict[int, int] = {}

    def get_extra_handlers(self) -> Mapping[type, Handler]:
        return {
            ChangeQueued: self._on_change_queued,
            ChangeApplied: self._on_change_applied,
            FuseReply: self._on_fuse_reply,
        }

    def forget(self, node: int) -> None:
        self._counts.pop(node, None)
        self._results.pop(node, None)

    def _on_process_changed(self, event: Event, body: ProcessStarted | ProcessKilled) -> None:
        super()._on_process_changed(event, body)
        if isinstance(body, ProcessStarted) and body.process == PMXCFS:
            self._pids[event.node] = body.pid

    def _on_change_queued(self, event: Event, body: ChangeQueued) -> None:
        self._counts.setdefault(event.node, {})[body.call_id] = body.count

    def _on_change_applied(self, event: Event, body: ChangeApplied) -> None:
        if (body.nodeid, body.pid) == (event.node, self._pids.get(event.node)):
            self._results.setdefault(event.node, {})[body.count] = body.result

    def _on_fuse_reply(self, event: Event, body: FuseReply) -> None:
        count = self._counts.get(event.node, {}).pop(body.call_id, None)
        if count is None:
            return
        applied = self._results.get(event.node, {}).pop(count, None)
        if body.result != applied and body.result not in _NOT_APPLIED_ERRORS:
            had = "was not applied here" if applied is None else f"had result {applied}"
            self.fail(event, f"call {body.call_id} returns {body.result}, but its message {count} {had}")


class CountsRise(_PerProcessInvariant):
    """Invariant 117: each sender's messages are applied in increasing order, unless they were resent.

    A node that rejoins the group can get a different tree, so its history is reset. Messages that are resent when the
    group grows arrive after newer ones that are still in flight. If the group shrinks to one member before they are
    delivered, nothing sorts them.
    """

    number = 117
    name = "counts rise"
    description = "Of each sender, the messages a node applies have rising numbers, but for those that were sent again."

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._counts: dict[int, dict[tuple[int, int], int]] = {}
        self._sent: dict[int, int] = {}
        self._sent_again: dict[int, int] = {}
        self._late: dict[int, set[MessageId]] = {}

    def get_extra_handlers(self) -> Mapping[type, Handler]:
        return {
            DfsmModeChanged: self._on_dfsm_mode_changed,
            ChangeQueued: self._on_change_queued,
            Log: self._on_log,
            ChangeApplied: self._on_change_applied,
        }

    def forget(self, node: int) -> None:
        self._counts.pop(node, None)
        self._late.pop(node, None)

    def _on_dfsm_mode_changed(self, event: Event, body: DfsmModeChanged) -> None:
        if (body.machine, body.mode) == (DCDB, "START"):
            self.forget(event.node)

    def _on_change_queued(self, event: Event, body: ChangeQueued) -> None:
        self._sent[event.node] = body.count

    def _on_log(self, event: Event, body: Log) -> None:
        if body.subsystem == DCDB and body.text.startswith("queue not emtpy - resening"):
            self._sent_again[event.node] = self._sent.get(event.node, 0)

    def _on_change_applied(self, event: Event, body: ChangeApplied) -> None:
        counts = self._counts.setdefault(event.node, {})
        before = counts.get((body.nodeid, body.pid), 0)
        if body.count > before:
            counts[body.nodeid, body.pid] = body.count
            return
        message = (body.nodeid, body.pid, body.count)
        late = self._late.setdefault(event.node, set())
        if body.count == before or body.count > self._sent_again.get(body.nodeid, 0) or message in late:
            self.fail(event, f"message {body.count} of {body.nodeid}/{body.pid} is applied after its message {before}")
        late.add(message)


class AppliedWhenSynced(_PerProcessInvariant):
    """Invariant 118: messages are applied only in SYNCED mode, and so never after a database error."""

    number = 118
    name = "applied when synced"
    description = "A message is applied in mode SYNCED and in no other."

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._modes: dict[int, str] = {}

    def get_extra_handlers(self) -> Mapping[type, Handler]:
        return {DfsmModeChanged: self._on_dfsm_mode_changed, ChangeApplied: self._on_change_applied}

    def forget(self, node: int) -> None:
        self._modes.pop(node, None)

    def _on_dfsm_mode_changed(self, event: Event, body: DfsmModeChanged) -> None:
        if body.machine == DCDB:
            self._modes[event.node] = body.mode

    def _on_change_applied(self, event: Event, body: ChangeApplied) -> None:
        mode = self._modes.get(event.node, "SYNCED")
        if mode != "SYNCED":
            self.fail(event, f"{body.operation} {body.path} is applied in mode {mode}")


class AppliedWhenQuorate(_PerProcessInvariant):
    """Invariant 119: a node applies no message while its pmxcfs log says that it has no quorum."""

    number = 119
    name = "applied when quorate"
    description = "A node without quorum applies no message."

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._without: set[int] = set()

    def get_extra_handlers(self) -> Mapping[type, Handler]:
        return {Log: self._on_log, ChangeApplied: self._on_change_applied}

    def forget(self, node: int) -> None:
        self._without.discard(node)

    def _on_log(self, event: Event, body: Log) -> None:
        if body.subsystem == "status":
            if body.text == "node lost quorum":
                self._without.add(event.node)
            elif body.text == "node has quorum":
                self._without.discard(event.node)

    def _on_change_applied(self, event: Event, body: ChangeApplied) -> None:
        if event.node in self._without:
            self.fail(event, f"{body.operation} {body.path} is applied by a node without quorum")


class LocksAreKept(Invariant):
    """Invariant 135: only its holder removes a lock within 120 s of its last renewal.

    The age is measured on the clock of the node that requested the removal, even if that clock is wrong.
    """

    number = 135
    name = "locks are kept"
    description = (
        "Nobody but its holder removes a lock before 120 s have passed since it was taken or renewed, by the clock of "
        "the node that removes it."
    )

    def __init__(self, facts: Facts) -> None:
        super().__init__(facts)
        self._since_ns: dict[tuple[int, str], int] = {}
        self._versions: dict[int, int] = {}
        self._clocks: dict[int, list[tuple[int, int]]] = {}

    def get_handlers(self) -> Mapping[type, Handler]:
        return {ChangeApplied: self._on_change_applied, ClockSet: self._on_clock_set}

    def _on_clock_set(self, event: Event, body: ClockSet) -> None:
        self._clocks.setdefault(event.node, []).append((event.time_ns, body.ahead_ns))

    def _get_wall_time_ns(self, nodeid: int, time_ns: int) -> int:
        """Return what a node's clock showed at a given time of the run."""
        offsets = [ahead_ns for since_ns, ahead_ns in self._clocks.get(nodeid, ()) if since_ns <= time_ns]
        return time_ns + (offsets[-1] if offsets else 0)

    def _on_change_applied(self, event: Event, body: ChangeApplied) -> None:
        changed = body.version != self._versions.get(event.node)
        self._versions[event.node] = body.version
        if not is_lock_path(body.path) or body.result < 0:
            return
        lock = event.node, body.path
        if body.operation in ("mkdir", "mtime"):
            self._since_ns[lock] = event.time_ns
        elif body.operation == "unlock" and changed:
            since_ns = self._since_ns.pop(lock, None)
            if since_ns is None:
                return
            age_s = (
                self._get_wall_time_ns(body.nodeid, event.time_ns) - self._get_wall_time_ns(body.nodeid, since_ns)
            ) / SECOND
            if age_s < LOCK_TIMEOUT_S:
                self.fail(event, f"{body.path} is removed {age_s:.1f} s after it was taken or renewed")
