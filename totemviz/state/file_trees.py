"""An index of the contents of /etc/pve on each node after any event.

A node loads its tree from disk, changes it as messages arrive, and can replace it with the leader's tree. The index is
built from the rows in pmxcfs events. Recordings don't contain these rows, so they have no trees.
"""

from __future__ import annotations

from bisect import bisect_right
from typing import NamedTuple

from totemviz.pmxcfs import effects as pmxcfs
from totemviz.pmxcfs.tree_entry import ROOT_INODE, TreeEntry
from totemviz.trace import events as ev
from totemviz.trace.incremental_index import IncrementalIndex

FileTree = dict[str, TreeEntry]
"""The entries of /etc/pve by relative path. Names are sorted, and each directory precedes its contents."""


class _TreeUpdate(NamedTuple):
    """A change to a node's tree, or a replacement of the whole tree. `removed_inode` is 0 for none."""

    event_id: int
    replaces_tree: bool
    rows: tuple[TreeEntry, ...]
    removed_inode: int


class FileTreeIndex(IncrementalIndex):
    """An index of the contents of /etc/pve that each node's pmxcfs has in memory after any event.

    Call `sync` with a timeline to update the index, and then call `get_tree`.
    """

    def _reset(self) -> None:
        self._updates: dict[int, list[_TreeUpdate]] = {}
        self._cache: dict[tuple[int, int], FileTree] = {}

    def _add_event(self, event: ev.Event) -> None:
        if update := _extract_update(event):
            self._updates.setdefault(event.node, []).append(update)

    def get_tree(self, node: int, event_id: int) -> FileTree | None:
        """Return the contents of /etc/pve on the node with the ID `node`, just after the event `event_id`.

        Returns:
            The entries by relative path, or None if they are unknown or pmxcfs isn't running. Don't modify the result,
            because it is cached.
        """
        updates = self._updates.get(node, [])
        end = bisect_right(updates, event_id, key=lambda update: update.event_id)
        begin = next((index for index in range(end - 1, -1, -1) if updates[index].replaces_tree), -1)
        if begin < 0 or not updates[begin].rows:
            return None
        key = node, updates[end - 1].event_id
        if key not in self._cache:
            if len(self._cache) > 64:
                self._cache.clear()
            entries: dict[int, TreeEntry] = {}
            for update in updates[begin:end]:
                entries.pop(update.removed_inode, None)
                entries.update((row.inode, row) for row in update.rows)
            self._cache[key] = _index_by_path(entries)
        return self._cache[key]


def _extract_update(event: ev.Event) -> _TreeUpdate | None:
    match event.body:
        case pmxcfs.TreeLoaded(rows=rows):
            return _TreeUpdate(event.id, True, rows, 0)
        case pmxcfs.ChangeCommitted(rows=rows) if rows:
            return _TreeUpdate(event.id, True, rows, 0)
        case pmxcfs.ChangeApplied(entry=entry, gone=gone) if entry is not None or gone:
            return _TreeUpdate(event.id, False, () if entry is None else (entry,), gone)
        case ev.ProcessKilled(process="pmxcfs") | pmxcfs.PmxcfsExited():
            return _TreeUpdate(event.id, True, (), 0)
    return None


def _index_by_path(entries: dict[int, TreeEntry]) -> FileTree:
    children: dict[int, list[TreeEntry]] = {}
    for entry in entries.values():
        if entry.inode != ROOT_INODE:
            children.setdefault(entry.parent, []).append(entry)
    tree: FileTree = {}
    pending = [("", ROOT_INODE)]
    while pending:
        path, inode = pending.pop()
        if inode != ROOT_INODE:
            tree[path] = entries[inode]
        prefix = f"{path}/" if path else ""
        sorted_children = sorted(children.get(inode, ()), key=lambda entry: entry.name, reverse=True)
        pending += [(prefix + entry.name, entry.inode) for entry in sorted_children]
    return tree
