"""The status state machine's data: who is online, small values per node, the cluster log (``status.c``).

Nothing of this is stored, and it works without quorum. Synchronising is a merge, so nobody is ever outdated and the
mode goes from START_SYNC straight to SYNCED.

Of the values only a node's address is ever told here, and nobody asks for it.
"""

from __future__ import annotations

import struct
from collections.abc import Callable

import msgspec

from totemviz.pmxcfs import clusterlog
from totemviz.pmxcfs.context import Process, ProcessId
from totemviz.pmxcfs.coroutines import Blocking
from totemviz.pmxcfs.dfsm_callbacks import Application, SendState, SyncInfo
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.pmxcfs.log_escape import to_ascii
from totemviz.pmxcfs.wire import MalformedMessageError, NormalMessage, StatusType

DOMAIN = "status"
ADDRESS_KEY = "nodeip"
_KEY = struct.Struct("256s")
_PRIORITY_INFO = 6

Post = Callable[[StatusType, bytes], None]


class ClusterNode(msgspec.Struct, frozen=True):
    """A node of corosync's node list, under the name pmxcfs gives it."""

    nodeid: int
    name: str


class ClusterInfo(msgspec.Struct, frozen=True):
    """What pmxcfs reads from corosync's cmap (``confdb.c: cmap_read_config``)."""

    name: str = ""
    config_version: int = 0
    nodes: tuple[ClusterNode, ...] = ()


class Status(Application):
    """The application behind the status state machine; ``cluster`` is None until corosync was asked."""

    def __init__(self, process: Process, post: Post) -> None:
        self.cluster: ClusterInfo | None = None
        self.log = clusterlog.ClusterLog()
        self._online: frozenset[int] = frozenset()
        self._process = process
        self._post = post
        self._log_uid = 0
        self._log_own("root", "cluster", process.identity.pid, _PRIORITY_INFO, "starting cluster log")

    @property
    def online(self) -> tuple[int, ...]:
        """The nodes whose pmxcfs is in the group; not those that corosync sees."""
        return tuple(sorted(self._online))

    def set_quorate(self, quorate: bool, *, quiet: bool = False) -> None:
        """The one flag that decides whether /etc/pve can be written (``status.c: cfs_set_quorate``)."""
        if quorate is not self._process.quorate:
            self._process.quorate = quorate
            if not quiet:
                self._process.notice(DOMAIN, "node has quorum" if quorate else "node lost quorum")

    def set_cluster(self, cluster: ClusterInfo) -> None:
        """Corosync was asked for its node list (``status.c: cfs_status_set_clinfo``)."""
        self.cluster = cluster
        self._online &= {node.nodeid for node in cluster.nodes}
        text = f"update cluster info (cluster name  {cluster.name}, version = {cluster.config_version})"
        self._process.notice(DOMAIN, text)

    def configuration(self, members: list[ProcessId]) -> None:
        """The members of this group are the nodes that are shown as online."""
        if self.cluster is not None and self.cluster.nodes:
            known = {node.nodeid for node in self.cluster.nodes}
            self._online = frozenset(member.nodeid for member in members if member.nodeid in known)

    def add_log(self, ident: str, tag: str, pid: int, priority: int, message: str) -> None:
        """A local client writes to the cluster log (``status.c: cfs_cluster_log``)."""
        self._post(StatusType.LOG, self._log_own(ident, tag, pid, priority, message))

    def _log_own(self, ident: str, tag: str, pid: int, priority: int, message: str) -> bytes:
        self._log_uid += 1
        process = self._process
        entry = clusterlog.LogEntry(
            process.node_name, ident, tag, pid, process.wall_s, priority, self._log_uid, to_ascii(message, quote=True)
        )
        self._insert(clusterlog.encode_entry(entry))
        return clusterlog.encode_entry(entry)

    def state(self) -> bytes:
        """The whole cluster log."""
        return self.log.ring()

    def process_states(self, sync: SyncInfo, send: SendState) -> Blocking[None]:
        """Merge all logs; everybody is synced."""
        sync.mark_all_synced()
        rings: list[bytes | None] = []
        for member in sync.members:
            ring = member.state or b""
            try:
                clusterlog.check_ring(ring)
                rings.append(ring)
            except clusterlog.MalformedRingError as error:
                self._process.critical(DOMAIN, str(error))
                rings.append(None)
        local = sync.members.index(sync.local)
        for number, usable in enumerate(rings):
            if usable is None and number != local:
                self._process.critical("main", "log pointer is NULL!")
        self.log.merge(rings, local)
        yield from ()

    def deliver(self, sender: ProcessId, message: NormalMessage) -> Blocking[int]:
        """Take over another node's log entry; bad messages are skipped, never a reason to leave."""
        yield from ()
        if sender == self._process.identity:
            return 0
        try:
            if message.subtype == StatusType.UPDATE:
                decode_value(message.payload)
            elif message.subtype == StatusType.LOG:
                self._process.notice(DOMAIN, "received log")
                clusterlog.decode_entry(message.payload)
                self._insert(message.payload)
            else:
                self._process.critical(DOMAIN, f"received unknown message type {message.subtype}")
                return -Errno.EACCES
        except MalformedMessageError as error:
            if str(error):
                self._process.critical(DOMAIN, str(error))
            self._process.critical(DOMAIN, "cant parse update message")
        except clusterlog.MalformedRingError as error:
            self._process.critical(DOMAIN, str(error))
            self._process.critical(DOMAIN, "cant parse log message")
        return 0

    def synced(self) -> None:
        """Tell the own address."""
        self._post(StatusType.UPDATE, encode_value(ADDRESS_KEY, self._process.address.encode() + b"\0"))

    def _insert(self, data: bytes) -> None:
        if not self.log.insert(data):
            self._process.notice("main", "ignore insert of duplicate cluster log")


def encode_value(key: str, value: bytes) -> bytes:
    """The payload of an UPDATE: the key in 256 bytes, then the value. (Upstream leaves the rest uninitialised.)"""
    return _KEY.pack(key.encode()[: _KEY.size - 1]) + value


def decode_value(payload: bytes) -> tuple[str, bytes]:
    """Key and value of an UPDATE. Raises MalformedMessageError, without a text where pmxcfs logs none."""
    if len(payload) < _KEY.size:
        raise MalformedMessageError(f"received short kvstore message ({len(payload)} < {_KEY.size})")
    key, terminator, _ = payload[: _KEY.size].partition(b"\0")
    if not terminator:
        raise MalformedMessageError
    return key.decode(errors="replace"), payload[_KEY.size :]
