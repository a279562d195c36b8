"""Reports routine replication in the same way as a capture, for a simulation that is shown next to a recording.

Other simulations don't need these reports, because each write already appears as one of the user's actions.

When pmxcfs synchronizes, the node with the newest files is the leader, and the other nodes adopt its files. A write is
restored if only a crashed node had it, and that node later becomes the leader.
"""

from typing import NamedTuple

from totemviz.events import events as ev
from totemviz.events.multicast_dissector import extract_file_path, extract_recovered_message, iter_dcdb_messages
from totemviz.events.status import Part, State, Status
from totemviz.protocols.pmxcfs.effects import ChangeCommitted
from totemviz.protocols.pmxcfs.tree_entry import TreeEntry
from totemviz.protocols.pmxcfs.wire import DfsmMessageType, StateMessage
from totemviz.protocols.totem import wire
from totemviz.sim.status.board import Reporter, StatusBoard


class _FinishedWrite(NamedTuple):
    """A successful write to the file `path`, which produced the tree entry `entry`."""

    path: str
    entry: TreeEntry


class RoutineWriteReporter(Reporter):
    """Reports successful writes, writes resent during recovery, nodes that catch up, and restored writes.

    Successful writes are reported only if `reports_successes` is true, because in the Timeline view, they would crowd
    out the states of an incident.
    """

    def __init__(self, board: StatusBoard, *, reports_successes: bool) -> None:
        super().__init__(board)
        self._reports_successes = reports_successes
        self._paths: dict[int, str] = {}
        """The path of each unfinished write that the user started, by write ID."""
        self._last_writes: dict[int, _FinishedWrite] = {}
        """The latest write of each node, by node ID."""
        self._unreplicated: dict[int, TreeEntry] = {}
        """The write that only one node had when it crashed, by node ID."""
        self._restored: set[TreeEntry] = set()
        """The unreplicated writes that other nodes have since adopted."""
        self._leader = 0
        """The ID of the node that sent its files in the latest synchronization."""
        self._recovered: set[bytes] = set()
        """The encoded messages that were already reported as resent during recovery."""
        board.listen(self._on_write_started, ev.WriteStarted)
        board.listen(self._on_write_finished, ev.WriteFinished)
        board.listen(self._on_crash, ev.NodePoweredOff, ev.ProcessKilled)
        board.listen(self._on_packet, ev.DatagramSent)
        board.listen(self._on_commit, ChangeCommitted)

    def _on_write_started(self, node: int, body: ev.WriteStarted) -> None:
        if body.is_requested:
            self._paths[body.write] = body.path

    def _on_write_finished(self, node: int, body: ev.WriteFinished) -> None:
        path = self._paths.pop(body.write, "")
        if not path or body.failed:
            return
        if self._reports_successes:
            self._board.report_moment(node, Status(Part.CLIENT, State.FILE_WRITTEN, detail=path))
        pmxcfs = self._world.hosts[node].pmxcfs
        if pmxcfs is not None and (entry := pmxcfs.memdb.lookup(path)):
            self._last_writes[node] = _FinishedWrite(path, entry)

    def _on_crash(self, node: int, body: ev.NodePoweredOff | ev.ProcessKilled) -> None:
        if node not in self._last_writes:
            return
        path, entry = self._last_writes.pop(node)
        others = (host.pmxcfs for host in self._world.hosts.values() if host.nodeid != node)
        is_replicated = any(pmxcfs is not None and pmxcfs.memdb.lookup(path) == entry for pmxcfs in others)
        if not is_replicated:
            self._unreplicated[node] = entry

    def _on_packet(self, node: int, body: ev.DatagramSent) -> None:
        if body.kind != "mcast":
            return
        if (recovered := extract_recovered_message(body.data)) is not None:
            self._on_recovered(node, recovered)
            return
        message = wire.decode(body.data)
        assert isinstance(message, wire.Mcast)
        for content in iter_dcdb_messages(message):
            if isinstance(content, StateMessage) and content.type == DfsmMessageType.UPDATE_COMPLETE:
                self._leader = message.system_from

    def _on_recovered(self, node: int, message: wire.Mcast) -> None:
        data = message.encode()
        if data not in self._recovered and extract_file_path(data):
            self._recovered.add(data)
            self._board.report_moment(message.system_from, Status(Part.CLIENT, State.WRITE_RECOVERED, peers=(node,)))

    def _on_commit(self, node: int, body: ChangeCommitted) -> None:
        """Report that a node has adopted the leader's files. If this undoes a write, `WriteReporter` reports that."""
        is_startup = not (self._last_writes or self._unreplicated)
        replaces_tree = bool(body.rows)
        if not replaces_tree or is_startup or node == self._leader:
            return
        if node in self._unreplicated:  # The leader's files undo this node's write.
            del self._unreplicated[node]
            return
        leaders_write = self._unreplicated.get(self._leader)
        is_restored = leaders_write in body.rows
        state = State.TREE_REPLACED if is_restored else State.CAUGHT_UP
        self._board.report_moment(node, Status(Part.REPLICATION, state, peers=(self._leader,)))
        if leaders_write is not None and is_restored and leaders_write not in self._restored:
            self._restored.add(leaders_write)
            self._board.report_moment(self._leader, Status(Part.CLIENT, State.WRITE_RESTORED))
