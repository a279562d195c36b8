"""Tracks the contents of each simulated node's config.db, both in the page cache and on the disk."""

from collections.abc import Iterable

from totemviz.model.copying import copy_with_fields
from totemviz.model.state.records.file_trees import Replica
from totemviz.protocols.pmxcfs.effects import ChangeApplied
from totemviz.protocols.pmxcfs.tree_entry import TreeEntry


class DatabaseTracker:
    """Tracks config.db on every node. `storage_event_handlers` calls its methods.

    Attributes:
        cached: The tree that a restarted pmxcfs would load, by node ID. A node without power has none.
        on_disk: The tree that a node would load after a power failure, by node ID. A node has no entry if its tree is
            unknown.
    """

    def __init__(self) -> None:
        self.cached: dict[int, Replica] = {}
        self.on_disk: dict[int, Replica] = {}
        self._uncommitted: dict[int, tuple[ChangeApplied, ...]] = {}

    def copy(self) -> DatabaseTracker:
        """Return an independent copy of the tracker."""
        clone = copy_with_fields(self)  # The trees in `on_disk` are never modified in place, so they can be shared.
        clone.cached = {nodeid: tree.copy() for nodeid, tree in self.cached.items()}
        return clone

    def record_applied(self, nodeid: int, change: ChangeApplied) -> None:
        """Record a change that pmxcfs has made in memory, and is about to write to config.db."""
        self._uncommitted[nodeid] = (*self._uncommitted.get(nodeid, ()), change)

    def record_committed(self, nodeid: int) -> None:
        """Record that SQLite has written the pending changes to the page cache."""
        for change in self._uncommitted.pop(nodeid, ()):
            if nodeid in self.cached:
                self.cached[nodeid].apply(change)

    def record_rolled_back(self, nodeid: int) -> None:
        """Record that the pending changes will never reach config.db."""
        self._uncommitted.pop(nodeid, None)

    def record_tree(self, nodeid: int, rows: Iterable[TreeEntry]) -> None:
        """Record that config.db has exactly the entries `rows`, at least in the page cache."""
        self.record_rolled_back(nodeid)
        self.cached[nodeid] = Replica(rows)

    def record_flushed(self, nodeid: int) -> None:
        """Record that a node's page cache has been flushed to disk."""
        if nodeid in self.cached:
            self.on_disk[nodeid] = self.cached[nodeid].copy()

    def record_power_lost(self, nodeid: int) -> None:
        """Erase a node's page cache."""
        self.cached.pop(nodeid, None)
