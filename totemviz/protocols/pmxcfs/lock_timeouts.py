"""Timeouts of the cluster locks, the directories in `priv/lock` (`memdb.c: memdb_lock_expired`).

A lock is acquired with mkdir, so the total order decides which node gets it. The timers are local and aren't
replicated. Each records when this node first saw the lock in its current state. Only the node with the lowest ID acts
on a timeout.
"""

import msgspec

from totemviz.protocols.pmxcfs.memdb import LOCK_DIRECTORY, Memdb
from totemviz.protocols.pmxcfs.tree_index import compute_entry_checksum

LOCK_TIMEOUT_S = 120


class LockTimer(msgspec.Struct, frozen=True):
    """The start of a cluster lock's timeout on one node.

    Attributes:
        since_s: The local Unix time at which this node first saw the lock with this checksum.
        checksum: The lock's checksum from `compute_entry_checksum`, which changes with each renewal.
    """

    since_s: int
    checksum: bytes


class LockTimers:
    """One node's timers for the cluster locks, which time out 120 seconds after they were acquired or renewed.

    Locks are identified by their path relative to /etc/pve, such as `priv/lock/ha_manager_lock`.

    A new object has no timers. Fill it with `rebuild`, keep it current with `register` and `forget`, and query it with
    `is_fresh` or `check_expired`.
    """

    def __init__(self) -> None:
        self._timers: dict[str, LockTimer] = {}
        self._kept: dict[str, LockTimer] = {}
        """The timers that the last call of `rebuild` has kept."""

    def register(self, memdb: Memdb, path: str, now_s: int) -> None:
        """Start the timer of the lock at `path`, which was acquired or renewed at the Unix time `now_s`.

        Nothing happens if `path` isn't a directory in `memdb`.
        """
        entry = memdb.lookup(path)
        if entry is not None and entry.is_directory:
            self._timers[path] = LockTimer(now_s, compute_entry_checksum(entry))

    def forget(self, path: str) -> None:
        """Remove the timer of the lock at `path`, if it has one."""
        self._timers.pop(path, None)

    def rebuild(self, memdb: Memdb, now_s: int) -> None:
        """Match the timers to the locks of the new tree `memdb` (`memdb.c: memdb_update_locks`).

        An unchanged lock keeps its age. The timer of a new or renewed lock starts at the Unix time `now_s`. Nothing
        happens if `memdb` has no `priv/lock` directory.
        """
        directory = memdb.lookup(LOCK_DIRECTORY)
        if directory is None or not directory.is_directory:
            return
        old_timers = self._timers
        self._timers = {}
        for name in memdb.children(directory.inode):
            self.register(memdb, f"{LOCK_DIRECTORY}/{name}", now_s)
        self._kept = {
            path: old_timers[path]
            for path, timer in self._timers.items()
            if path in old_timers and old_timers[path].checksum == timer.checksum
        }
        self._timers |= self._kept

    def restart_new_timers(self, now_s: int) -> None:
        """Restart all timers at the Unix time `now_s`, except those that the last call of `rebuild` has kept."""
        for path, timer in self._timers.items():
            if timer != self._kept.get(path):
                self._timers[path] = LockTimer(now_s, timer.checksum)

    def age_s(self, path: str, now_s: int) -> int:
        """Return the age of the timer of the lock at `path` at the Unix time `now_s`, or 0 if it has no timer."""
        timer = self._timers.get(path)
        return 0 if timer is None else now_s - timer.since_s

    def get_expiry_s(self, path: str) -> int | None:
        """Return the first wall-clock second in which the lock at `path` counts as expired, or None without a timer."""
        timer = self._timers.get(path)
        return None if timer is None else timer.since_s + LOCK_TIMEOUT_S + 1

    def is_fresh(self, path: str, checksum: bytes, now_s: int) -> bool:
        """Return whether the lock at `path` has had this checksum for at most 120 seconds at the Unix time `now_s`.

        `checksum` comes from `compute_entry_checksum`, and changes with each renewal. If the lock has no timer for this
        checksum, the result is False.
        """
        timer = self._timers.get(path)
        return timer is not None and timer.checksum == checksum and now_s - timer.since_s <= LOCK_TIMEOUT_S

    def check_expired(
        self,
        path: str,
        checksum: bytes,
        now_s: int,
    ) -> tuple[bool, bool]:
        """Check whether a lock has had `checksum` for more than 120 seconds.

        `checksum` changes with each renewal of the lock at `path`. `now_s` is a Unix
        time. If the lock has no timer for this checksum, a new timer is started.

        Source: `memdb.c: memdb_lock_expired`.

        Returns:
            A tuple (whether the lock has expired, whether a timer was replaced).
        """
        timer = self._timers.get(path)
        if timer is not None and timer.checksum == checksum:
            return now_s - timer.since_s > LOCK_TIMEOUT_S, False
        self._timers[path] = LockTimer(now_s, checksum)
        return False, timer is not None


def is_lock_path(path: str) -> bool:
    """Return whether `path`, which is relative to /etc/pve, is a direct child of `priv/lock`."""
    directory, _, _ = path.rpartition("/")
    return directory == LOCK_DIRECTORY
