"""What a host's kernel makes of its disk: the figures, each with its source, and when a change waits for the disk.

A change of a file goes to memory, and costs next to nothing on the slowest disk. But a *journal* must take note of it,
if only of the file's new time. A disk that hangs stops the journal in the middle of a commit, and from then on
every change waits with it, until the disk answers. So a hung disk stops pmxcfs within seconds.

Measured on Linux 6.18 with real file systems on a disk that hangs or is slow at will, below a program that writes as
corosync and pmxcfs do, and below a node of a real HA cluster. A real drive's own driver gives up after a while (resets,
then I/O errors); that was not measured, nor was ZFS.
"""

from __future__ import annotations

from random import Random

from totemviz.units import SECOND

FLUSHER_WAKES_NS = 5 * SECOND
"""Linux: ``dirty_writeback_centisecs`` 500."""

DIRTY_EXPIRE_NS = 30 * SECOND
"""What has been changed for so long is written out: ``dirty_expire_centisecs`` 3000. ZFS does it after 5 s."""

REQUESTS_IN_FLIGHT = 16
"""Of a backup: it has 16 workers (vzdump.conf: ``max-workers``)."""

BACKUP_REQUEST_BYTES = 1 << 20
"""A backup reads and writes in large pieces; vzdump's are up to 1 MiB."""

SYNC_TURNS = 8
"""An fsync asks the disk several times, and waits each time for what is in flight. Measured on a stick with 10 MB/s
that a backup reads: 11 to 13 s, at worst 21 s; one turn is 1.6 s."""

CREATE_TURNS_MAX = 3
"""The same for a file that is created anew: 1.4 to 2.9 s, at worst 4.1 s. Guests' small writes never held one up."""


COMMIT_NS = 5 * SECOND
"""ext4 with Debian's mount options (ext4(5): commit). On a host where something writes all the time, as journald does,
SQLite's first change that waited began 0 to 6.4 s after the disk hung (23 runs), on a node with HA 0.9 to 7.7 s (10 of
12 runs; in two the changes went on). Kernel stacks: write() waits for the journal to note the file's new time."""

CREATE_NS = 2 * SECOND
"""A file created anew waited in 22 of 22 runs from here on, in 1 of 4 before; and always if another one was created
since the disk fell silent."""


class Journal:
    """The journal of a file system. ``rng`` draws at which moment its commits fall.

    It commits every ``commit_ns``, and hangs from then on if the disk does; None: nobody else writes on that disk.
    """

    def __init__(self, rng: Random | None = None) -> None:
        self.commit_ns: int | None = COMMIT_NS
        self.create_ns = CREATE_NS
        self._phase_ns = rng.randrange(COMMIT_NS) if rng is not None else 0
        self._synced_ns = self._created_ns = -1

    def synced(self, now_ns: int) -> None:
        """Somebody asks for a sync: the journal commits at once."""
        self._synced_ns = now_ns

    def waits(self, *, creates: bool, silent_since_ns: int, now_ns: int) -> bool:
        """Whether a change begun now must wait, the disk being silent since then."""
        if creates:
            again = self._created_ns >= silent_since_ns
            self._created_ns = now_ns
            if again or now_ns - silent_since_ns >= self.create_ns:
                return True
        commit_ns = self.commit_ns
        if commit_ns is None:
            return False
        commits = (now_ns - self._phase_ns) // commit_ns - (silent_since_ns - self._phase_ns) // commit_ns
        return commits > 0 or self._synced_ns >= silent_since_ns
