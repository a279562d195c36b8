"""The status of each node's replication of /etc/pve, and of the user's writes and commands.

A tree is a node's replica of /etc/pve, and an entry is one version of a file or directory in it.
"""

from typing import NamedTuple

from totemviz.events import events as ev
from totemviz.events.status import Part, State, Status
from totemviz.protocols.corosync.effects import CpgConfchg
from totemviz.protocols.pmxcfs.dfsm import Dfsm
from totemviz.protocols.pmxcfs.dfsm_modes import DfsmMode
from totemviz.protocols.pmxcfs.effects import ChangeApplied, ChangeCommitted, DfsmModeChanged, TreeLoaded
from totemviz.protocols.pmxcfs.linux_errno import strerror
from totemviz.protocols.pmxcfs.tree_entry import TreeEntry
from totemviz.sim.host.threads import PMXCFS
from totemviz.sim.status.board import Reporter, StatusBoard
from totemviz.sim.status.hosts import PROCESS_EVENTS
from totemviz.units import MS, SECOND

SLOW_WRITE_NS = 2 * SECOND
"""How long a write must wait to be reported."""

_APPLY_NS = 1 * MS
"""Enough time for a healthy node to receive a message and apply it."""

_REJECTION_REASONS = {
    "too_few_votes": "because the value is below the total votes",
    "too_many_votes": "because the node would lose quorum",
}
"""The explanation for each kind of rejected request. Corosync's result code doesn't include the reason."""

_MODE_STATES = {
    DfsmMode.SYNCED: State.OK,
    DfsmMode.START_SYNC: State.PMXCFS_SYNCING,
    DfsmMode.UPDATE: State.PMXCFS_SYNCING,
    DfsmMode.START: State.PMXCFS_DISCONNECTED,
    DfsmMode.LEAVE: State.PMXCFS_DISCONNECTED,
}


class _Write(NamedTuple):
    """A write that the user started on the node with the ID `node`."""

    node: int
    path: str
    started_ns: int


class WriteReporter(Reporter):
    """Reports the parts `REPLICATION` and `CLIENT`."""

    def __init__(self, board: StatusBoard) -> None:
        super().__init__(board)
        self._pending: dict[int, _Write] = {}
        """The user's unfinished writes, by write ID."""
        self._slow_returned_ns: dict[int, int] = {}
        """When a slow write last returned on each node. This ends `WRITE_SLOW`, even if newer writes are pending."""
        self._successful: dict[TreeEntry, _Write] = {}
        """The user's successful writes that haven't been overwritten, by the entry that each one produced."""
        self._trees: dict[int, dict[int, TreeEntry]] = {}
        """The entries of each node, by inode. Entries lost in a crash are detected only when the node restarts."""
        self._once_connected: set[int] = set()
        """The IDs of the nodes whose pmxcfs has ever been synchronized."""
        board.watch_cluster(self._report_replicas, DfsmModeChanged, CpgConfchg, *PROCESS_EVENTS)
        board.watch_nodes(self._report_client)
        board.listen(self._on_write_started, ev.WriteStarted)
        board.listen(self._on_write_finished, ev.WriteFinished)
        board.listen(self._on_answer, ev.ToolAnswered)
        board.listen(self._on_change, ChangeApplied)
        board.listen(self._on_tree_replaced, ChangeCommitted, TreeLoaded)

    def _report_replicas(self, _: int) -> None:
        for node in self._world.hosts:
            self._report_replication(node)

    def _report_replication(self, node: int) -> None:
        pmxcfs = self._world.hosts[node].pmxcfs
        if pmxcfs is None or pmxcfs.has_failed:
            self._board.report(node, Status(Part.REPLICATION, State.INACTIVE))
            return
        state = _MODE_STATES.get(pmxcfs.dcdb.mode, State.INACTIVE)
        peers = self._list_awaited_nodes(node, pmxcfs.dcdb) if state is State.PMXCFS_SYNCING else ()
        if state is State.OK:
            self._once_connected.add(node)
        was_disconnected = self._board.get_state(node, Part.REPLICATION) is State.PMXCFS_DISCONNECTED
        is_reconnecting = was_disconnected and node in self._once_connected
        if state is State.PMXCFS_SYNCING and is_reconnecting:
            self._board.report(node, Status(Part.REPLICATION, State.OK))  # pmxcfs reconnects before it synchronizes.
        self._board.report(node, Status(Part.REPLICATION, state, peers=peers))

    def _list_awaited_nodes(self, node: int, dcdb: Dfsm) -> tuple[int, ...]:
        """Return the IDs of the nodes that block a synchronization. Healthy nodes answer quickly and are excluded."""
        awaited = {member.nodeid for member in dcdb.awaited_members} - {node}
        stalled = tuple(peer for peer in sorted(awaited) if not self._can_answer(peer))
        # Keep the previous peers for the last milliseconds of a long wait, so that the wait is reported as one state.
        return stalled or self._board.get_peers(node, Part.REPLICATION)

    def _can_answer(self, node: int) -> bool:
        """Return whether pmxcfs on a node is running normally."""
        host = self._world.hosts[node]
        if host.pmxcfs is None or host.pmxcfs.has_failed:
            return False
        return not host.processes.threads[PMXCFS].is_stalled

    def _report_client(self, node: int) -> None:
        now_ns = self._world.now_ns
        oldest_ns = min((write.started_ns for write in self._pending.values() if write.node == node), default=now_ns)
        waited_ns = now_ns - max(oldest_ns, self._slow_returned_ns.get(node, 0))
        if not self._world.hosts[node].processes.powered:
            status = Status(Part.CLIENT, State.INACTIVE)
        elif waited_ns >= SLOW_WRITE_NS:
            status = Status(Part.CLIENT, State.WRITE_SLOW, since_ns=oldest_ns)
        else:
            status = Status(Part.CLIENT, State.OK)
        self._board.report(node, status)

    def _on_write_started(self, node: int, body: ev.WriteStarted) -> None:
        if body.is_requested:
            self._pending[body.write] = _Write(node, body.path, self._world.now_ns)
            self._board.refresh_after(SLOW_WRITE_NS, self._report_client, node)

    def _on_write_finished(self, node: int, body: ev.WriteFinished) -> None:
        write = self._pending.pop(body.write, None)
        if write is None:
            return
        if self._board.get_state(node, Part.CLIENT) is State.WRITE_SLOW and body.took_ns >= SLOW_WRITE_NS:
            self._slow_returned_ns[node] = self._world.now_ns
            self._board.refresh_after(SLOW_WRITE_NS, self._report_client, node)
        self._board.refresh(self._report_client, node)
        pmxcfs = self._world.hosts[node].pmxcfs
        if body.failed:
            detail = strerror(body.result) if body.result else ""
            self._board.report_moment(node, Status(Part.CLIENT, State.WRITE_FAILED, detail=detail))
        elif pmxcfs is not None and (entry := pmxcfs.memdb.lookup(write.path)):
            self._successful[entry] = write

    def _on_answer(self, node: int, body: ev.ToolAnswered) -> None:
        if body.answer != "OK":
            detail = body.answer
            if body.reason in _REJECTION_REASONS:
                detail += f", {_REJECTION_REASONS[body.reason]}"
            self._board.report_moment(node, Status(Part.CLIENT, State.COMMAND_FAILED, body.command, detail=detail))

    def _on_change(self, node: int, body: ChangeApplied) -> None:
        tree = self._trees[node]
        if body.gone:
            self._forget(tree, body.gone)
        if body.entry is not None:
            self._forget(tree, body.entry.inode)
            tree[body.entry.inode] = body.entry

    def _forget(self, tree: dict[int, TreeEntry], inode: int) -> None:
        """Remove an entry that was replaced on purpose, so that it doesn't count as lost."""
        if inode in tree:
            self._successful.pop(tree.pop(inode), None)

    def _on_tree_replaced(self, node: int, body: ChangeCommitted | TreeLoaded) -> None:
        """Report the user's writes that disappear when a node loads its tree or adopts another node's tree."""
        if not body.rows:  # An ordinary commit doesn't replace the tree.
            return
        old_entries = set(self._trees.get(node, {}).values())
        new_tree = self._trees[node] = {entry.inode: entry for entry in body.rows}
        dropped = [entry for entry in self._successful if entry in old_entries and new_tree.get(entry.inode) != entry]
        if dropped and isinstance(body, ChangeCommitted):
            self._board.report_moment(node, Status(Part.REPLICATION, State.TREE_REPLACED))
        self._report_lost(dropped)

    def _report_lost(self, dropped: list[TreeEntry]) -> None:
        """Report the writes that no node has. A write whose message is still in flight might yet be applied."""
        if dropped and self._world.find_packets_in_flight(sent=0, target=0, kind="mcast"):
            self._world.scheduler.after(_APPLY_NS, self._report_lost, dropped)
            return
        for entry in dropped:
            is_on_any_node = any(tree.get(entry.inode) == entry for tree in self._trees.values())
            if entry in self._successful and not is_on_any_node:
                write = self._successful.pop(entry)
                self._board.report_moment(write.node, Status(Part.CLIENT, State.WRITE_LOST, detail=write.path))
