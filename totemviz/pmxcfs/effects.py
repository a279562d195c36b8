"""The effects and observations that pmxcfs returns.

Timers and log messages use the structs in `totemviz.totem.effects`.
"""

from __future__ import annotations

from typing import TypeAlias

import msgspec

from totemviz.pmxcfs.tree_index import TreeEntry
from totemviz.totem.effects import CancelTimer, Observation, SetTimer


class CpgCall(msgspec.Struct, frozen=True, gc=False):
    """An effect that calls libcpg on the dcdb connection (`client` 0) or the status connection (1).

    `call` is "join", "leave", "mcast", or "finalize". The host answers the first three with `Pmxcfs.cpg_result`. After
    "finalize", it must not pass on any more events from that connection. The next join uses a new connection with the
    same number.
    """

    call: str
    client: int
    group: str
    payload: bytes = b""


class FuseReply(Observation, frozen=True, gc=False, tag="fuse_reply"):
    """The FUSE request `call_id` completed. `result` is a byte count, 0, or a negative errno."""

    call_id: int
    result: int


class DiskIo(Observation, frozen=True, gc=False, tag="disk_io"):
    """A disk operation that SQLite issued. The effects after it wait until it completes.

    `op` is "write", "truncate", "sync", or "delete". `offset` and `length` are in bytes. The host decides how long the
    operation takes.
    """

    op: str
    file: str
    offset: int
    length: int


class FuseCalled(Observation, frozen=True, gc=False, tag="fuse_called"):
    """A client's FUSE request reached pmxcfs.

    `operation` is "create", "write", "mkdir", "rename", "delete", or "mtime".
    """

    call_id: int
    operation: str
    path: str
    to: str
    size: int


class ChangeQueued(Observation, frozen=True, gc=False, tag="change_queued"):
    """The FUSE request `call_id` was passed to CPG as this process's dcdb message number `count`."""

    call_id: int
    count: int
    operation: str
    path: str


class ChangeApplied(Observation, frozen=True, gc=False, tag="change_applied"):
    """A delivered change was applied to the tree in memory, but hasn't been committed yet.

    `nodeid`, `pid`, and `count` together identify the message.

    Attributes:
        result: 0 or a byte count on success, or else a negative errno.
        version: The version of the tree after the change.
        entry: The file or directory after the change, or None if no entry was written.
        gone: The inode that was deleted, or 0 if there is none.
    """

    nodeid: int
    pid: int
    count: int
    operation: str
    path: str
    result: int
    version: int
    entry: TreeEntry | None = None
    gone: int = 0


class ChangeCommitted(Observation, frozen=True, gc=False, tag="change_committed"):
    """SQLite committed version `version` of the tree.

    After an update from the leader, `rows` holds the whole tree. Otherwise, it is empty.
    """

    version: int
    rows: tuple[TreeEntry, ...] = ()


class TreeLoaded(Observation, frozen=True, gc=False, tag="tree_loaded"):
    """The tree was loaded from config.db when pmxcfs started.

    Attributes:
        version: The version of the tree.
        entries: The number of entries, including the root.
        rows: All entries.
    """

    version: int
    entries: int
    rows: tuple[TreeEntry, ...] = ()


class DfsmModeChanged(Observation, frozen=True, gc=False, tag="dfsm_mode_changed"):
    """The dcdb or status state machine changed its mode (`dfsm.c: dfsm_set_mode`)."""

    machine: str
    mode: str


class LockExpired(Observation, frozen=True, gc=False, tag="lock_expired"):
    """The lowest node found that a requested cluster lock has expired by its own clock.

    `age_s` is the time since the lock was acquired or last renewed.
    """

    path: str
    age_s: int


class CorosyncConfWritten(Observation, frozen=True, gc=False, tag="corosync_conf_written"):
    """The corosync.conf with config version `version` was copied from /etc/pve to /etc/corosync."""

    version: int


class CorosyncReload(Observation, frozen=True, gc=False, tag="corosync_reload"):
    """An effect that runs `corosync-cfgtool -R`, so that all nodes reload corosync.conf."""


class PmxcfsExited(Observation, frozen=True, gc=False, omit_defaults=True, tag="pmxcfs_exited"):
    """The pmxcfs process exited. `signal` names the signal that killed it, or is "" for a normal exit."""

    signal: str = ""


Output: TypeAlias = Observation | CpgCall | SetTimer | CancelTimer
