"""The data of the status state machine: online nodes, per-node values, and the log (`status.c`).

This data isn't persistent, and is replicated even without quorum. A sync merges the members' logs, so no member is ever
outdated, and the mode changes directly from START_SYNC to SYNCED.

The only per-node values that the simulation sends are the node's IP address and test messages. Nothing reads them.
"""

import struct
from collections.abc import Callable

import msgspec

from totemviz.protocols.pmxcfs import clusterlog
from totemviz.protocols.pmxcfs.coroutines import Blocking
from totemviz.protocols.pmxcfs.dfsm_callbacks import DfsmCallbacks, SendState, SyncInfo
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.protocols.pmxcfs.log_escape import escape_to_ascii
from totemviz.protocols.pmxcfs.process_context import ProcessContext, ProcessId
from totemviz.protocols.pmxcfs.wire import MalformedMessageError, NormalMessage, StatusMessageType

DOMAIN = "status"
ADDRESS_KEY = "nodeip"
_KEY = struct.Struct("256s")
_PRIORITY_INFO = 6

PostStatusMessage = Callable[[StatusMessageType, bytes], None]


class ClusterNode(msgspec.Struct, frozen=True):
    """The ID and name of a node in corosync's nodelist."""

    nodeid: int
    name: str


class ClusterInfo(msgspec.Struct, frozen=True):
    """The cluster's `name`, the `config_version` of its corosync.conf (0 if it has none), and its `nodes`.

    pmxcfs reads this information from corosync (`confdb.c: cmap_read_config`).
    """

    name: str = ""
    config_version: int = 0
    nodes: tuple[ClusterNode, ...] = ()


class ClusterStatusData(DfsmCallbacks):
    """The cluster status that pmxcfs replicates in memory: which nodes are online, and the cluster log.

    Pass it to the status `Dfsm` as its `callbacks`.

    Args:
        process: The pmxcfs process, which provides the clock and the log.
        post: Called as `post(subtype, payload)` to multicast a message without waiting for its delivery.

    Attributes:
        cluster: The cluster's name and nodelist, or None until they have been read from corosync.
        log: This node's copy of the cluster log.
    """

    def __init__(self, process: ProcessContext, post: PostStatusMessage) -> None:
        self.cluster: ClusterInfo | None = None
        self.log = clusterlog.ClusterLog()
        self._online: frozenset[int] = frozenset()
        self._process = process
        self._post = post
        self._log_uid = 0
        self._add_local_entry("root", "cluster", process.identity.pid, _PRIORITY_INFO, "starting cluster log")

    @property
    def online(self) -> tuple[int, ...]:
        """The IDs of the nodes whose pmxcfs is in the status group. This can differ from corosync's view."""
        return tuple(sorted(self._online))

    def set_quorate(self, quorate: bool, *, quiet: bool = False) -> None:
        """Set the flag that makes /etc/pve writable (`status.c: cfs_set_quorate`).

        A change is logged unless `quiet` is true.
        """
        if quorate is not self._process.quorate:
            self._process.quorate = quorate
            if not quiet:
                self._process.notice(DOMAIN, "node has quorum" if quorate else "node lost quorum")

    def set_cluster(self, cluster: ClusterInfo) -> None:
        """Store the cluster information that was read from corosync (`status.c: cfs_status_set_clinfo`).

        The change is logged, and nodes that are no longer in the nodelist stop counting as online.
        """
        self.cluster = cluster
        self._online &= {node.nodeid for node in cluster.nodes}
        text = f"update cluster info (cluster name  {cluster.name}, version = {cluster.config_version})"
        self._process.notice(DOMAIN, text)

    def handle_confchg(self, members: list[ProcessId]) -> None:
        """Set `online` to the nodes in the nodelist that have a process among the status group's new `members`.

        Nothing happens until `set_cluster` has supplied a nodelist.
        """
        if self.cluster is not None and self.cluster.nodes:
            configured = {node.nodeid for node in self.cluster.nodes}
            self._online = frozenset(member.nodeid for member in members if member.nodeid in configured)

    def add_log(self, ident: str, tag: str, pid: int, priority: int, message: str) -> None:
        """Add a local client's entry to the cluster log, and multicast it (`status.c: cfs_cluster_log`).

        Args:
            ident: The name of the user, such as `root@pam`.
            tag: The name of the program, such as `pvedaemon`.
            pid: The ID of the program's process.
            priority: The syslog priority, such as 6 for info.
            message: The text.
        """
        self._post(StatusMessageType.LOG, self._add_local_entry(ident, tag, pid, priority, message))

    def _add_local_entry(self, ident: str, tag: str, pid: int, priority: int, message: str) -> bytes:
        self._log_uid += 1
        process = self._process
        entry = clusterlog.ClusterLogEntry(
            process.node_name,
            ident,
            tag,
            pid,
            process.wall_s,
            priority,
            self._log_uid,
            escape_to_ascii(message, quote=True),
        )
        encoded = clusterlog.encode_entry(entry)
        self._insert(encoded)
        return encoded

    def get_state(self) -> bytes:
        """Return the raw 128 KiB buffer of the cluster log, which is sent to all members after a membership change."""
        return self.log.get_state()

    def process_states(self, sync: SyncInfo, send: SendState) -> Blocking[None]:
        """Merge the cluster logs that the members in `sync` have sent, and mark every member as synced.

        An invalid log is reported and skipped. No updates are needed, so `send` is unused.
        """
        sync.mark_all_synced()
        buffers: list[bytes | None] = []
        for member in sync.members:
            buffer = member.state or b""
            try:
                clusterlog.check_log_buffer(buffer)
                buffers.append(buffer)
            except clusterlog.MalformedLogError as error:
                self._process.critical(DOMAIN, str(error))
                buffers.append(None)
        local = sync.members.index(sync.local)
        for index, valid_buffer in enumerate(buffers):
            if valid_buffer is None and index != local:
                self._process.critical("main", "log pointer is NULL!")
        self.log.merge(buffers, local)
        yield from ()  # This makes the method a generator, although it never blocks.

    def deliver(self, sender: ProcessId, message: NormalMessage) -> Blocking[int]:
        """Handle a delivered status message, by adding a log entry to the cluster log or validating an update.

        This process's own messages are ignored. An invalid message is logged and skipped.

        Returns:
            0, or `-EACCES` if the type of the message is unknown.
        """
        yield from ()  # This makes the method a generator, although it never blocks.
        if sender == self._process.identity:
            return 0
        try:
            if message.subtype == StatusMessageType.UPDATE:
                decode_status_update(message.payload)
            elif message.subtype == StatusMessageType.LOG:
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
        except clusterlog.MalformedLogError as error:
            self._process.critical(DOMAIN, str(error))
            self._process.critical(DOMAIN, "cant parse log message")
        return 0

    def handle_synced(self) -> None:
        """Multicast this node's IP address, now that the status state machine has synchronized."""
        self.send_update(ADDRESS_KEY, self._process.address.encode() + b"\0")

    def send_update(self, key: str, value: bytes) -> None:
        """Multicast one of this node's status values (`status.c: kvstore_send_update_message`)."""
        self._post(StatusMessageType.UPDATE, encode_status_update(key, value))

    def _insert(self, data: bytes) -> None:
        was_inserted = self.log.insert(data)
        if not was_inserted:
            self._process.notice("main", "ignore insert of duplicate cluster log")


def encode_status_update(key: str, value: bytes) -> bytes:
    """Encode the payload of a status UPDATE: a 256-byte key field, followed by the value.

    The key is padded with zeros. pmxcfs leaves the padding uninitialized.
    """
    return _KEY.pack(key.encode()[: _KEY.size - 1]) + value


def decode_status_update(payload: bytes) -> tuple[str, bytes]:
    """Decode the payload of a status UPDATE into (key, value).

    Raises:
        MalformedMessageError: The payload is invalid. The exception's text is empty if pmxcfs logs no details.
    """
    if len(payload) < _KEY.size:
        raise MalformedMessageError(f"received short kvstore message ({len(payload)} < {_KEY.size})")
    key, terminator, _ = payload[: _KEY.size].partition(b"\0")
    if not terminator:
        raise MalformedMessageError
    return key.decode(errors="replace"), payload[_KEY.size :]
