"""A model of the journal of ext4, which determines when a buffered write blocks.

A write normally goes only to memory, but the journal must record it, if only to update the file's mtime. If the disk
hangs during a journal commit, every later write waits. A hung disk therefore blocks pmxcfs within seconds.

The constants were measured on Linux 6.18, with real file systems on a disk that could be stalled or slowed. The
workloads were a program that writes like corosync and pmxcfs, and a node of a real HA cluster. Driver timeouts were
not measured.
"""

import math
from random import Random

from totemviz.units import SECOND

COMMIT_INTERVAL_NS = 5 * SECOND
"""The journal commit interval of ext4 with Debian's mount options (`commit` in ext4(5)).

With a constant writer such as journald, SQLite first blocked 0 to 6.4 s after the disk hung (23 runs). On a node with
HA, it blocked after 0.9 to 7.7 s in 10 of 12 runs, and didn't block in the other two. Kernel stacks showed `write()`
waiting for the journal to record the new mtime.
"""

CREATE_BLOCKS_AFTER_NS = 2 * SECOND
"""How long after a disk hangs the recreation of a file starts to block.

It blocked in 22 of 22 runs after this time, and in 1 of 4 runs before it. It always blocked if another file had been
created since the disk hung.
"""


class FileSystemJournal:
    """The journal of one file system, which decides whether a buffered write blocks while the disk hangs.

    Report each fsync with `note_sync`, and call `must_wait` for each other change while the disk hangs.

    Args:
        rng: Chooses when the periodic journal commits happen. If `rng` is None, they happen at multiples of
            `commit_ns`.

    Attributes:
        commit_ns: The commit interval, or None if no other process writes to the disk.
        create_ns: The time from the start of a disk hang until re-creating a file blocks.
    """

    def __init__(self, rng: Random | None = None) -> None:
        self.commit_ns: int | None = COMMIT_INTERVAL_NS
        self.create_ns = CREATE_BLOCKS_AFTER_NS
        self._first_commit_ns = rng.randrange(COMMIT_INTERVAL_NS) if rng is not None else 0
        self._last_sync_ns = -math.inf
        self._last_create_ns = -math.inf

    def note_sync(self, now_ns: int) -> None:
        """Remember that an fsync was requested at the virtual time `now_ns`.

        An fsync starts a journal commit, so if the disk is hanging, `must_wait` makes later writes block.
        """
        self._last_sync_ns = now_ns

    def must_wait(self, *, creates: bool, unresponsive_since_ns: int, now_ns: int) -> bool:
        """Return whether a change to a file blocks, because the journal is waiting for a hung disk.

        Args:
            creates: Whether the change creates, truncates, or deletes a file. Such a change is remembered, because it
                makes the next one block.
            unresponsive_since_ns: The virtual time at which the disk stopped responding.
            now_ns: The virtual time of the change.
        """
        if creates:
            created_since_hang = self._last_create_ns >= unresponsive_since_ns
            self._last_create_ns = now_ns
            if created_since_hang or now_ns - unresponsive_since_ns >= self.create_ns:
                return True
        commit_ns = self.commit_ns
        if commit_ns is None:
            return False
        commits_before_hang = (unresponsive_since_ns - self._first_commit_ns) // commit_ns
        commits_until_now = (now_ns - self._first_commit_ns) // commit_ns
        synced_since_hang = self._last_sync_ns >= unresponsive_since_ns
        return commits_until_now > commits_before_hang or synced_since_hang
