"""The effects and observations that pmxcfs returns.

Timers and log messages use the structs in `totemviz.protocols.totem.effects`.
"""

import math
import re

import msgspec

from totemviz.protocols.pmxcfs.tree_entry import TreeEntry
from totemviz.protocols.totem.effects import CancelTimer, Observation, SetTimer

CHECKPOINT_PAGES = 1000
"""The size of the write-ahead log at which SQLite runs a checkpoint (`SQLITE_DEFAULT_WAL_AUTOCHECKPOINT`)."""
_WAL_HEADER_BYTES = 32
_WAL_FRAME_BYTES = 24 + 4096
"""The size of a page in the write-ahead log, including the header of its frame."""


class CpgCall(msgspec.Struct, frozen=True, gc=False):
    """An effect that calls libcpg on the dcdb connection (`client` 0) or the status connection (1).

    `call` is "join", "leave", "mcast", or "finalize". The host answers the first three with `Pmxcfs.cpg_result`, and
    each connection has at most one unanswered call. After "finalize", the host must not pass on any more events from
    that connection. The next join uses a new connection with the same number.

    `group` is the name of the CPG group, and `payload` is the message for "mcast".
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
    """A process issued a disk operation. The effects that follow it wait until the host has completed it.

    Attributes:
        op: "write", "truncate", "sync", or "delete".
        file: The name of the file, such as `config.db-wal`.
        offset: The position of a write, or the new size for a truncate, in bytes.
        length: The number of bytes to write, or 0.
    """

    op: str
    file: str
    offset: int
    length: int

    @property
    def wal_pages(self) -> int:
        """For a write to the write-ahead log, the number of pages that the log then holds (`wal.c: walFrameOffset`)."""
        return math.ceil((self.offset + self.length - _WAL_HEADER_BYTES) / _WAL_FRAME_BYTES)


class FuseCalled(Observation, frozen=True, gc=False, tag="fuse_called"):
    """A client's FUSE request reached pmxcfs.

    Attributes:
        call_id: The ID with which the `FuseReply` identifies the request.
        operation: "create", "write", "mkdir", "rename", "delete", or "mtime".
        path: The path, relative to /etc/pve.
        to: The new path for a rename, and otherwise "".
        size: The number of bytes to write.
    """

    call_id: int
    operation: str
    path: str
    to: str
    size: int


class ChangeQueued(Observation, frozen=True, gc=False, tag="change_queued"):
    """A FUSE request was passed to CPG for multicast, and its client is waiting for the delivery.

    Attributes:
        call_id: The ID of the FUSE request.
        count: The number of the message among those that this process has sent to the dcdb group, from 1.
        operation: "create", "write", "mkdir", "rename", "delete", or "mtime".
        path: The path, relative to /etc/pve.
    """

    call_id: int
    count: int
    operation: str
    path: str


class ChangeApplied(Observation, frozen=True, gc=False, tag="change_applied"):
    """A node has handled a delivered file operation in its in-memory tree, but hasn't committed it yet.

    Attributes:
        nodeid: The ID of the node that sent the operation.
        pid: The ID of the sender's pmxcfs process.
        count: The number of the message among those of that process, as in `ChangeQueued`.
        operation: "create", "write", "mkdir", "rename", "delete", "mtime", or "unlock".
        path: The path, relative to /etc/pve.
        result: 0 or a byte count on success, or else a negative errno.
        version: The version of the tree after the operation.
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
    """SQLite committed a new `version` of the /etc/pve tree to config.db.

    `rows` holds the whole tree if the commit adopted another node's tree after a membership change. Otherwise, it is
    empty.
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
    """The dcdb or status state machine changed its mode (`dfsm.c: dfsm_set_mode`).

    `machine` is "dcdb" or "status". `mode` is the name of a `DfsmMode`, such as "SYNCED".
    """

    machine: str
    mode: str


class LockExpired(Observation, frozen=True, gc=False, tag="lock_expired"):
    """The node with the lowest ID found that a cluster lock that a client is waiting for has timed out.

    Attributes:
        path: The lock directory, relative to /etc/pve.
        age_s: The time since the lock was acquired or last renewed, by that node's clock.
    """

    path: str
    age_s: int

    @property
    def lock_name(self) -> str:
        """The last part of `path`, such as `ha_manager_lock`."""
        _, _, name = self.path.rpartition("/")
        return name

    @property
    def agent_host(self) -> str:
        """The name of the node whose HA agent lock this is, or "" for any other lock."""
        match = re.fullmatch(r"priv/lock/ha_agent_(.+)_lock", self.path)
        return match[1] if match else ""


class CorosyncConfWritten(Observation, frozen=True, gc=False, tag="corosync_conf_written"):
    """The corosync.conf with config version `version` was copied from /etc/pve to /etc/corosync."""

    version: int


class CorosyncReload(Observation, frozen=True, gc=False, tag="corosync_reload"):
    """An effect that runs `corosync-cfgtool -R`, so that all nodes reload corosync.conf."""


class PmxcfsExited(Observation, frozen=True, gc=False, omit_defaults=True, tag="pmxcfs_exited"):
    """The pmxcfs process exited. `signal` names the signal that killed it, or is "" for a normal exit."""

    signal: str = ""


type Output = Observation | CpgCall | SetTimer | CancelTimer
