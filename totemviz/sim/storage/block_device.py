"""The block device of a host, modeled as one first-in, first-out queue.

The queue is shared by the syncs of pmxcfs, journal waits, kernel writeback, and backups. A request waits for earlier
requests, then for any backup I/O, and then for its own service time.
"""

from __future__ import annotations

from random import Random

from totemviz.sim.storage.disk_profiles import DiskProfile
from totemviz.sim.storage.journal import (
    BACKUP_REQUEST_BYTES,
    MAX_CREATE_ROUND_TRIPS,
    REQUESTS_IN_FLIGHT,
    SYNC_ROUND_TRIPS,
)


class BlockDevice:
    """The request queue of a simulated disk, which determines how long each request takes.

    Call `enqueue` for each request. All times are virtual times.

    Args:
        profile: The performance characteristics of the device.
        rng: The random generator for how long the creation of a file waits during a backup.

    Attributes:
        stuck: Whether the device has stopped responding until it is repaired.
        slowness: The factor by which service times are multiplied.
        unresponsive_since_ns: The time at which the device last became unresponsive.
        stalled_until_ns: The end of the latest temporary stall.
        backup_until_ns: The end of the background load from a backup, which makes large requests.
        guests_until_ns: The end of the background load from guests, which make small writes.
    """

    def __init__(self, profile: DiskProfile, rng: Random) -> None:
        self.profile = profile
        self.stuck = False
        self.slowness = 1
        self.stalled_until_ns = 0
        self.unresponsive_since_ns = 0
        self.backup_until_ns = 0
        self.guests_until_ns = 0
        self._busy_until_ns = 0
        self._rng = rng

    def hang(self, now_ns: int, until_ns: int | None = None) -> None:
        """Make the device unresponsive from `now_ns` until `until_ns`, or until it is repaired if that is None."""
        if not self.is_unresponsive(now_ns):
            self.unresponsive_since_ns = now_ns
        if until_ns is None:
            self.stuck = True
        else:
            self.stalled_until_ns = until_ns

    def enqueue(self, now_ns: int, service_ns: int, *, sync: bool = True) -> int | None:
        """Queue a request, and return its total latency in nanoseconds, or None if it never completes.

        `service_ns` is the latency on an idle device. Earlier requests, stalls, and backups add to it. Guest I/O adds
        to it only if `sync` is true, which means that the request is an fsync.
        """
        if self.stuck:
            return None
        done_ns = max(now_ns, self._busy_until_ns, self.stalled_until_ns)
        if self.is_saturated(done_ns):
            round_trips = SYNC_ROUND_TRIPS if sync else 1 + self._rng.randrange(MAX_CREATE_ROUND_TRIPS)
            request_ns = BACKUP_REQUEST_BYTES * 1000 // self.profile.transfer_mb_per_second
            done_ns += REQUESTS_IN_FLIGHT * round_trips * request_ns * self.slowness
        elif sync and self.guests_until_ns > done_ns:
            done_ns += REQUESTS_IN_FLIGHT * SYNC_ROUND_TRIPS * self.profile.sync_median_ns * self.slowness
        done_ns += service_ns * self.slowness
        self._busy_until_ns = done_ns
        return done_ns - now_ns

    def is_unresponsive(self, now_ns: int) -> bool:
        """Return whether the device is stuck or stalled at `now_ns`."""
        return self.stuck or self.stalled_until_ns > now_ns

    def is_saturated(self, now_ns: int) -> bool:
        """Return whether a backup fills the queue at `now_ns`, which also delays the journal."""
        return self.backup_until_ns > now_ns

    def repair(self) -> None:
        """Clear all faults and empty the queue. Background load continues."""
        self.stuck = False
        self.slowness = 1
        self.stalled_until_ns = 0
        self._busy_until_ns = 0

    def power_cut(self) -> None:
        """Empty the queue and end the background load."""
        self._busy_until_ns = self.backup_until_ns = self.guests_until_ns = 0
