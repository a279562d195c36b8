"""The device below a host's file system: one queue, served in order, shared by everything on the host.

pmxcfs' syncs, corosync's ring-id file when it has to wait for the journal, what the kernel writes back, and a backup
stand in the same queue. What is asked for waits until the device has served what came before, then until it has served
the backup's requests ahead of it, then for its own service time.
"""

from __future__ import annotations

from random import Random

from totemviz.sim.storage.disk_profiles import DiskProfile
from totemviz.sim.storage.journal import BACKUP_REQUEST_BYTES, CREATE_TURNS_MAX, REQUESTS_IN_FLIGHT, SYNC_TURNS


class Device:
    """What serves a disk's requests. ``rng`` draws how long new files wait for a backup, and nothing else.

    ``stuck``: nothing is answered any more. ``slowness``: every request takes so many times as long.
    ``silent_since_ns`` is when it last began to hang.
    """

    def __init__(self, profile: DiskProfile, rng: Random) -> None:
        self.profile = profile
        self.stuck = False
        self.slowness = 1
        self.stalled_until_ns = self.silent_since_ns = 0
        self.backup_until_ns = self.guests_until_ns = 0
        """So long others fill the queue: with a backup's large requests, or with small writes of guests."""
        self._busy_until_ns = 0
        self._rng = rng

    def hang(self, now_ns: int, until_ns: int | None = None) -> None:
        """Answer nothing from now on, until then or until it is mended."""
        if not self.silent(now_ns):
            self.silent_since_ns = now_ns
        if until_ns is None:
            self.stuck = True
        else:
            self.stalled_until_ns = until_ns

    def serve_ns(self, now_ns: int, service_ns: int, *, sync: bool = True) -> int | None:
        """How long a request of ``service_ns``, issued at ``now_ns``, takes; None if it is never answered.

        It is in the queue from now on: the next one waits for it. What is no ``sync`` waits for the journal alone.
        """
        if self.stuck:
            return None
        done_ns = max(now_ns, self._busy_until_ns, self.stalled_until_ns)
        if self.swamped(done_ns):
            turns = SYNC_TURNS if sync else 1 + self._rng.randrange(CREATE_TURNS_MAX)
            request_ns = BACKUP_REQUEST_BYTES * 1000 // self.profile.transfer_mb_per_second
            done_ns += REQUESTS_IN_FLIGHT * turns * request_ns * self.slowness
        elif sync and self.guests_until_ns > done_ns:
            done_ns += REQUESTS_IN_FLIGHT * SYNC_TURNS * self.profile.sync_median_ns * self.slowness
        self._busy_until_ns = done_ns = done_ns + service_ns * self.slowness
        return done_ns - now_ns

    def silent(self, now_ns: int) -> bool:
        """Whether it answers nothing now."""
        return self.stuck or self.stalled_until_ns > now_ns

    def swamped(self, now_ns: int) -> bool:
        """Whether a backup keeps its queue full of large requests: then the journal waits, too."""
        return self.backup_until_ns > now_ns

    def mend(self) -> None:
        """The device is as new: what waited is answered, the faults are over. A backup goes on."""
        self.stuck, self.slowness, self.stalled_until_ns, self._busy_until_ns = False, 1, 0, 0

    def power_cut(self) -> None:
        """Nothing is in the queue any more, and nobody works."""
        self._busy_until_ns = self.backup_until_ns = self.guests_until_ns = 0
