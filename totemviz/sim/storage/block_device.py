"""The block device of a host, modeled as one first-in, first-out queue.

The queue is shared by the syncs of pmxcfs, journal waits, kernel writeback, and backups. A request waits for earlier
requests, then for any backup I/O, and then for its own service time.
"""

from random import Random

from totemviz.sim.storage.disk_profiles import DiskProfile
from totemviz.units import US

# These constants were measured in the same way as those in `journal`.

REQUESTS_IN_FLIGHT = 16
"""The number of concurrent requests of a backup (`max-workers` in vzdump.conf)."""

BACKUP_REQUEST_BYTES = 1 << 20
"""The size of a backup request. vzdump uses up to 1 MiB."""

SYNC_ROUND_TRIPS = 8
"""The number of times that an fsync waits for all requests in flight.

On a 10 MB/s USB stick during a backup, one wait takes 1.6 s. An fsync took 11 to 13 s, and at most 21 s.
"""

MAX_CREATE_ROUND_TRIPS = 3
"""The maximum number of times that recreating a file waits for all requests in flight.

On a 10 MB/s USB stick during a backup, it took 1.4 to 2.9 s, and at most 4.1 s. Small writes by guests never delayed
it.
"""


class BlockDevice:
    """The request queue of a simulated disk, which determines how long each request takes.

    Call `enqueue` for each request. All times are virtual times.

    Args:
        profile: The performance characteristics of the device.
        rng: The random generator for file creation delays during a backup.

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
        load_wait_ns = self._draw_load_wait_ns(done_ns, sync=sync)
        done_ns += (load_wait_ns + service_ns) * self.slowness
        self._busy_until_ns = done_ns
        return done_ns - now_ns

    def _draw_load_wait_ns(self, start_ns: int, *, sync: bool) -> int:
        """Return how long a request that starts at `start_ns` waits for the I/O of a backup or of guests."""
        if self.is_saturated(start_ns):
            round_trips = SYNC_ROUND_TRIPS if sync else 1 + self._rng.randrange(MAX_CREATE_ROUND_TRIPS)
            bytes_per_us = self.profile.transfer_mb_per_second
            request_ns = int(BACKUP_REQUEST_BYTES * US // bytes_per_us)
            return round_trips * REQUESTS_IN_FLIGHT * request_ns
        if sync and self.guests_until_ns > start_ns:
            return SYNC_ROUND_TRIPS * REQUESTS_IN_FLIGHT * self.profile.sync_median_ns
        return 0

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
