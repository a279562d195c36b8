"""Closed process groups (CPG): group membership and totally ordered messages (`cpg.c`).

A join, leave, or message takes effect only when the ring delivers it, so all members see the same history. A connection
can join at most one group.

One corosync bug is reproduced. A connection that has left its group is never reset, because
`cpg.c: notify_lib_joinlist` loops over the wrong count. Another join on that connection fails with EXIST, and the
connection keeps receiving messages until it is closed.
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from enum import IntEnum

import msgspec

from totemviz.protocols.corosync import wire
from totemviz.protocols.corosync.core_api import CoreApi
from totemviz.protocols.corosync.effects import ConfchgReason, CpgConfchg, CpgDelivered, CpgError, CpgMember
from totemviz.protocols.corosync.service_engine import ServiceEngine
from totemviz.protocols.totem.config import Quirks
from totemviz.protocols.totem.effects import LogLevel, RingId


class ConnectionState(IntEnum):
    """How far a CPG connection has got in joining or leaving its group (`cpg.c: enum cpd_state`).

    `JOIN_STARTED` means that the ring hasn't delivered the join yet. The numeric values appear in a log message.
    """

    UNJOINED = 0
    LEAVE_STARTED = 1
    JOIN_STARTED = 2
    JOIN_COMPLETED = 3


class ClientConnection(msgspec.Struct):
    """The connection of one local CPG client.

    Attributes:
        client: The number that the host has chosen for the connection.
        pid: The ID of the client's process, or 0 before it joins a group.
        group: The name of the group, or empty before the client joins one.
        partial_messages: The fragments received so far of large messages, by the sender's (node ID, PID).
    """

    client: int
    pid: int = 0
    group: bytes = b""
    state: ConnectionState = ConnectionState.UNJOINED
    partial_messages: dict[tuple[int, int], bytes] = {}


class GroupMember(msgspec.Struct, frozen=True, array_like=True, order=True, gc=False):
    """A member of a CPG group: the process `pid` on the node `nodeid`, which has joined the group named `group`."""

    nodeid: int
    pid: int
    group: bytes


ATOMIC_MESSAGE_SIZE_MAX = 1024 * 1024 - 1024
"""Maximum size in bytes of an unfragmented message (`lib/cpg.c: cpg_max_atomic_msgsize_get`)."""

# The position of a fragment within a large message.
FRAGMENT_FIRST = 1
FRAGMENT_CONTINUED = 2
FRAGMENT_LAST = 3

RECEIVING_STATES = (ConnectionState.JOIN_COMPLETED, ConnectionState.LEAVE_STARTED)

# The result of each type of request, by the state of the connection.
JOIN_RESULTS = {
    ConnectionState.UNJOINED: CpgError.OK,
    ConnectionState.LEAVE_STARTED: CpgError.BUSY,
    ConnectionState.JOIN_STARTED: CpgError.EXIST,
    ConnectionState.JOIN_COMPLETED: CpgError.EXIST,
}
LEAVE_RESULTS = {
    ConnectionState.UNJOINED: CpgError.NOT_EXIST,
    ConnectionState.LEAVE_STARTED: CpgError.NOT_EXIST,
    ConnectionState.JOIN_STARTED: CpgError.BUSY,
    ConnectionState.JOIN_COMPLETED: CpgError.OK,
}
MCAST_RESULTS = {
    ConnectionState.UNJOINED: CpgError.NOT_EXIST,
    ConnectionState.LEAVE_STARTED: CpgError.NOT_EXIST,
    ConnectionState.JOIN_STARTED: CpgError.OK,
    ConnectionState.JOIN_COMPLETED: CpgError.OK,
}


class CpgService(ServiceEngine):
    """The closed process group (CPG) service, which tracks group members and delivers their messages in total order.

    Group names are bytes in this class and on the wire, and text in events.

    Register each local client with `connect`, and then call `join`, `mcast`, and `leave` for it. The clients' events
    are emitted through `core` as `CpgDelivered` and `CpgConfchg`.

    Args:
        core: The daemon that the service runs in.
        quirks: The switches that select which corosync bugs are reproduced.
    """

    service_id = wire.CPG
    subsystem = "CPG"

    def __init__(self, core: CoreApi, quirks: Quirks) -> None:
        super().__init__(core)
        self._quirks = quirks
        self.connections: dict[int, ClientConnection] = {}
        self.processes: list[GroupMember] = []
        self._synced_members: tuple[int, ...] = ()
        """The members of the last ring whose sync was completed."""
        self._new_members: tuple[int, ...] = ()
        self._left_nodes: tuple[int, ...] = ()
        self._down_list: list[int] = []
        """The buffer for `DownList` messages. As in corosync, it keeps leftovers from earlier, longer lists."""
        self._join_lists: list[GroupMember] = []
        """The group members that the nodes have announced during the current sync."""

    # Client requests

    def connect(self, client: int) -> None:
        """Register a local client's connection under the number `client`, unless it is already registered."""
        self.connections.setdefault(client, ClientConnection(client))

    def join(self, client: int, pid: int, group: bytes) -> CpgError:
        """Handle `cpg_join`. The join takes effect when the ring delivers it.

        Args:
            client: The number of a registered connection.
            pid: The ID of the client's process.
            group: The name of the group.

        Returns:
            OK if the join was sent. EXIST if the process or the connection has already joined, BUSY if the connection
            has started to leave, or TRY_AGAIN if the process's earlier leave hasn't been delivered yet.
        """
        if any(other.pid == pid and other.group == group for other in self.connections.values()):
            return CpgError.EXIST
        if GroupMember(self._core.nodeid, pid, group) in self.processes:
            return CpgError.TRY_AGAIN
        connection = self.connections[client]
        result = JOIN_RESULTS[connection.state]
        if result is CpgError.OK:
            connection.state = ConnectionState.JOIN_STARTED
            connection.pid = pid
            connection.group = group
            self._core.multicast(wire.ProcJoin(group, pid, ConfchgReason.JOIN).encode())
        return result

    def leave(self, client: int) -> CpgError:
        """Handle `cpg_leave` on the connection with the number `client`. It takes effect when the ring delivers it.

        Returns:
            OK if the leave was sent, NOT_EXIST if the client isn't in a group, or BUSY if its join is still pending.
        """
        connection = self.connections[client]
        self._log(f"got leave request on {client:#x}")
        result = LEAVE_RESULTS[connection.state]
        if result is CpgError.OK:
            connection.state = ConnectionState.LEAVE_STARTED
            self._core.multicast(wire.ProcLeave(connection.group, connection.pid, ConfchgReason.LEAVE).encode())
        return result

    def mcast(self, client: int, payload: bytes) -> None:
        """Handle `cpg_mcast_joined` by multicasting `payload` to the group of the connection with the number `client`.

        If the client isn't in a group, the message is dropped and an error is logged. Large messages are fragmented
        here. On a real node, the client library does that (`lib/cpg.c: send_fragments`).
        """
        connection = self.connections[client]
        error = MCAST_RESULTS[connection.state]
        if error is not CpgError.OK:
            name = _escape_group_name(connection.group)
            text = f"*** {client:#x} can't mcast to group {name} state:{connection.state:d}"
            self._log(f"{text}, error:{error:d}", LogLevel.ERROR)
            return
        group = connection.group
        pid = connection.pid
        source = (self._core.nodeid, client)
        size = len(payload)
        if size <= ATOMIC_MESSAGE_SIZE_MAX:
            self._core.multicast(*wire.CpgMcast(group, pid, source, payload).encode_parts())
            return
        for offset in range(0, size, ATOMIC_MESSAGE_SIZE_MAX):
            fragment = payload[offset : offset + ATOMIC_MESSAGE_SIZE_MAX]
            if offset == 0:
                position = FRAGMENT_FIRST
            elif offset + len(fragment) == size:
                position = FRAGMENT_LAST
            else:
                position = FRAGMENT_CONTINUED
            self._log(f"Sending fragmented message size = {len(fragment)} bytes\n")
            self._core.multicast(*wire.CpgPartialMcast(group, pid, source, size, position, fragment).encode_parts())

    def disconnect(self, client: int) -> None:
        """Remove the connection with the number `client`, which was closed, and remove its process from its group."""
        connection = self.connections.pop(client)
        self._log(f"exit_fn for conn={client:#x}")
        if connection.group and connection.state is not ConnectionState.LEAVE_STARTED:
            self._core.multicast(wire.ProcLeave(connection.group, connection.pid, ConfchgReason.PROCDOWN).encode())

    # Delivered messages

    def deliver(self, source: int, message: wire.ServiceMessage, seq: int) -> None:
        """Handle a CPG message that the ring has delivered from the node with the ID `source`.

        Joins, leaves, and multicasts take effect here, and are passed on to the local clients in the group. `seq` is
        the Totem sequence number of the packet that completed the message.
        """
        if isinstance(message, wire.CpgMcast):
            self._deliver_mcast(source, message, seq)
        elif isinstance(message, wire.CpgPartialMcast):
            self._log(f"Got fragmented message from node {source}, size = {len(message.fragment)} bytes\n")
            self._deliver_fragment(source, message, seq)
        elif isinstance(message, wire.ProcJoin):
            self._log(self._format_received("procjoin", source, message.pid))
            self._proc_join(GroupMember(source, message.pid, message.group))
        elif isinstance(message, wire.ProcLeave):
            self._log(self._format_received("procleave", source, message.pid))
            self._proc_leave(GroupMember(source, message.pid, message.group), message.reason)
        elif isinstance(message, wire.DownList):
            self._log(f"downlist left_list: {message.left_nodes} received")
        elif isinstance(message, wire.JoinList):
            self._log(f"got joinlist message from node {source}")
            for entry in message.entries:  # Corosync prepends each entry.
                self._join_lists.insert(0, GroupMember(source, entry.pid, entry.group))

    def _deliver_mcast(self, source: int, message: wire.CpgMcast, seq: int) -> None:
        """Pass a message to the local members of its group (`message_handler_req_exec_cpg_mcast`)."""
        group = wire.decode_group_name(message.group)
        for connection in self._receivers(source, message.group):
            self._core.emit(CpgDelivered(connection.client, group, source, message.pid, message.payload, seq))

    def _deliver_fragment(self, source: int, message: wire.CpgPartialMcast, seq: int) -> None:
        """Collect a fragment, and pass the message to clients when it is complete.

        Source: `lib/cpg.c: cpg_dispatch`.
        """
        sender = source, message.pid
        for connection in self._receivers(source, message.group):
            received = b"" if message.part == FRAGMENT_FIRST else connection.partial_messages.pop(sender, None)
            if received is None:  # The first fragment was sent before this client joined.
                continue
            payload = received + message.fragment
            if message.part == FRAGMENT_LAST:
                group = wire.decode_group_name(message.group)
                self._core.emit(CpgDelivered(connection.client, group, source, message.pid, payload, seq))
            else:
                connection.partial_messages[sender] = payload

    def _receivers(self, source: int, group: bytes) -> list[ClientConnection]:
        """Return the connections that receive a message to `group` from node `source`.

        The list is empty if that node has no process in the group.
        """
        receivers = [connection for connection in self._newest_first() if self._is_receiving(connection, group)]
        if not receivers:
            return []
        for member in self.processes:
            if member.nodeid == source and member.group == group:
                return receivers
        self._log("Unknown node -> we will not deliver message", LogLevel.WARNING)
        return []

    def _proc_join(self, process: GroupMember) -> None:
        is_new = self._add_process(process)
        if is_new:
            self._send_confchg(process.group, joined=[_to_cpg_member(process, ConfchgReason.JOIN)])

    def _proc_leave(self, process: GroupMember, reason: int) -> None:
        self._send_confchg(process.group, left=[_to_cpg_member(process, ConfchgReason(reason))])
        self.processes = [member for member in self.processes if member != process]
        if not self._quirks.join_list_outlives_leave:
            self._join_lists = [listed for listed in self._join_lists if listed != process]

    def _add_process(self, process: GroupMember) -> bool:
        """Insert a process, sorted by node ID and PID, and return False if it is already listed."""
        if process in self.processes:
            return False
        index = bisect_right(
            self.processes, (process.nodeid, process.pid), key=lambda member: (member.nodeid, member.pid)
        )
        self.processes.insert(index, process)
        return True

    def _send_confchg(self, group: bytes, left: Iterable[CpgMember] = (), joined: Iterable[CpgMember] = ()) -> None:
        """Send a configuration change event to each connection in `group` (`notify_lib_joinlist`)."""
        left = tuple(left)
        joined = tuple(joined)
        departed = {(member.nodeid, member.pid) for member in left}
        members = tuple(
            _to_cpg_member(process, ConfchgReason.NONE)
            for process in self.processes
            if process.group == group and (process.nodeid, process.pid) not in departed
        )
        local_pids = {member.pid for member in joined if member.nodeid == self._core.nodeid}
        for connection in self.connections.values():
            if connection.group == group and connection.pid in local_pids:
                connection.state = ConnectionState.JOIN_COMPLETED
        for connection in self._newest_first():
            if self._is_receiving(connection, group):
                for nodeid, pid in departed:
                    connection.partial_messages.pop((nodeid, pid), None)
                self._core.emit(CpgConfchg(connection.client, wire.decode_group_name(group), members, left, joined))

    # Synchronization

    def sync_init(self, transitional: tuple[int, ...], members: tuple[int, ...], ring_id: RingId) -> None:
        """Prepare for a new ring by noting which members of the last synchronized ring aren't in `transitional`.

        `members` holds the node IDs of the new ring, and `transitional` holds those that were also in this node's
        previous ring.
        """
        self._new_members = members
        self._left_nodes = tuple(node for node in self._synced_members if node not in transitional)
        self._down_list[: len(self._left_nodes)] = self._left_nodes

    def sync_process(self) -> bool:
        """Tell the other members which nodes have left, and which local processes are in groups. Always return True."""
        nodeids = tuple(self._down_list)
        self._core.multicast(wire.DownList(len(self._synced_members), len(self._left_nodes), nodeids).encode())
        local = [process for process in self.processes if process.nodeid == self._core.nodeid]
        if local:
            entries = tuple(wire.JoinEntry(process.group, process.pid) for process in local)
            self._core.multicast(wire.JoinList(entries).encode())
        return True

    def sync_activate(self) -> None:
        """Update the groups for the new membership, and send each change to the local clients as a `CpgConfchg`.

        The processes of departed nodes are removed. Those of the other nodes are added or removed to match the lists
        that these nodes sent during the sync.
        """
        self._log(f"my downlist: members(old:{len(self._synced_members)} left:{len(self._left_nodes)})")
        self._synced_members = self._new_members
        self._remove_left_nodes()
        self._add_joined_processes()
        self._remove_zombies()
        self._join_lists.clear()

    def sync_abort(self) -> None:
        """Discard the lists of group members that other nodes sent, because the ring failed during the sync."""
        self._join_lists.clear()

    def _remove_left_nodes(self) -> None:
        down = [process for process in self.processes if process.nodeid in self._left_nodes]
        self.processes = [process for process in self.processes if process.nodeid not in self._left_nodes]
        for group in sorted({process.group for process in down}):
            left = [process for process in down if process.group == group]
            self._log(f"left_list_entries:{len(left)}")
            for index, process in enumerate(left):
                self._log(f"left_list[{index}] {self._format_process(process)}")
            self._send_confchg(group, left=[_to_cpg_member(process, ConfchgReason.NODEDOWN) for process in left])

    def _add_joined_processes(self) -> None:
        up: dict[bytes, list[CpgMember]] = {}
        for index, process in enumerate(self._join_lists):
            self._log(f"joinlist_messages[{index}] {self._format_process(process)}")
            if process.nodeid != self._core.nodeid and self._add_process(process):
                up.setdefault(process.group, []).append(_to_cpg_member(process, ConfchgReason.NODEUP))
        for group in sorted(up):
            self._send_confchg(group, joined=up[group])

    def _remove_zombies(self) -> None:
        """Remove the remote processes that weren't announced during this sync."""
        for process in list(self.processes):
            if process.nodeid != self._core.nodeid and process not in self._join_lists:
                self._proc_leave(process, ConfchgReason.PROCDOWN)

    # Helpers

    def _newest_first(self) -> Iterator[ClientConnection]:
        return reversed(self.connections.values())

    @staticmethod
    def _is_receiving(connection: ClientConnection, group: bytes) -> bool:
        return connection.group == group and connection.state in RECEIVING_STATES

    def _format_received(self, kind: str, source: int, pid: int) -> str:
        return f"got {kind} message from cluster node {source} ({self._core.format_interfaces(source)}) for pid {pid}"

    def _format_process(self, process: GroupMember) -> str:
        addresses = self._core.format_interfaces(process.nodeid)
        return f"group:{_escape_group_name(process.group)}, ip:{addresses}, pid:{process.pid}"


def _to_cpg_member(process: GroupMember, reason: ConfchgReason) -> CpgMember:
    return CpgMember(process.nodeid, process.pid, reason)


def _escape_group_name(group: bytes) -> str:
    """Escape a group name for a log message (`cpg.c: cpg_print_group_name`)."""
    text = group.decode("latin-1").replace("\\", "\\\\")
    return "".join(character if " " <= character <= "~" else f"\\x{ord(character):02X}" for character in text)
