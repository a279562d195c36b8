"""The contents of /etc/pve on each node.

A node loads its tree from disk, changes it as messages arrive, and can replace it with the leader's tree. The trees are
built from the rows of config.db that pmxcfs events carry. Each row is one file or directory, and refers to its parent
by inode. Recordings don't contain these rows, so they have no trees.
"""

import copy
from collections.abc import Iterable

from totemviz.protocols.pmxcfs.effects import ChangeApplied
from totemviz.protocols.pmxcfs.tree_entry import ROOT_INODE, TreeEntry

FileTree = dict[str, TreeEntry]
"""The entries of /etc/pve by relative path. Names are sorted, and each directory precedes its contents."""


class Replica:
    """The copy of /etc/pve that one node's pmxcfs has in memory, which starts with the entries `rows`.

    Attributes:
        entries: The files and directories by relative path, in no particular order.
        fingerprint: A number that is the same for two replicas if they have the same paths and contents.
        exact_fingerprint: Like `fingerprint`, but it also covers the metadata, such as the version of each file.
    """

    def __init__(self, rows: Iterable[TreeEntry] = ()) -> None:
        self.entries: dict[str, TreeEntry] = {}
        self.fingerprint = 0
        self.exact_fingerprint = 0
        self._paths_by_inode = {ROOT_INODE: ""}
        self._is_shared = False
        """Whether another replica shares the dicts. If so, they must be copied before they are modified."""
        children: dict[int, list[TreeEntry]] = {}
        for row in rows:
            if row.inode != ROOT_INODE:
                children.setdefault(row.parent, []).append(row)
        # An entry's path depends on its parent, so the loop appends each directory's children as it goes.
        parents_first = children.pop(ROOT_INODE, [])
        for entry in parents_first:
            self._add(entry)
            parents_first += children.pop(entry.inode, ())

    def copy(self) -> Replica:
        """Return an independent copy. Both replicas share their entries until one of them changes."""
        self._is_shared = True
        return copy.copy(self)

    def list_entries(self) -> FileTree:
        """Return the entries in the order of a recursive directory listing."""
        return dict(sorted(self.entries.items(), key=lambda item: item[0].split("/")))

    def apply(self, change: ChangeApplied) -> str:
        """Apply a file operation, and return the path that it leaves changed. For a rename, that is the new path."""
        if self._is_shared:
            self.entries = dict(self.entries)
            self._paths_by_inode = dict(self._paths_by_inode)
            self._is_shared = False
        self._remove(change.gone)  # This is the deleted inode, if any.
        if change.entry is None or change.entry.inode == ROOT_INODE:
            return change.path
        self._remove(change.entry.inode)  # After a rename, the inode is still listed under its old path.
        return self._add(change.entry)

    def _add(self, entry: TreeEntry) -> str:
        # pmxcfs renames only empty directories, so the stored path of a parent is never outdated.
        directory = self._paths_by_inode.get(entry.parent, "")
        path = f"{directory}/{entry.name}" if directory else entry.name
        if path in self.entries:
            self._remove(self.entries[path].inode)
        self.entries[path] = entry
        self._paths_by_inode[entry.inode] = path
        self._toggle_in_fingerprints(path, entry)
        return path

    def _remove(self, inode: int) -> None:
        if inode == ROOT_INODE or inode not in self._paths_by_inode:
            return
        path = self._paths_by_inode.pop(inode)
        entry = self.entries.pop(path)
        self._toggle_in_fingerprints(path, entry)

    def _toggle_in_fingerprints(self, path: str, entry: TreeEntry) -> None:
        """Add an entry to the fingerprints, or remove it if it is already included. XOR does both, in any order."""
        self.fingerprint ^= hash((path, entry.data))
        self.exact_fingerprint ^= hash((path, entry))
