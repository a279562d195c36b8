"""Storage devices as data: how long an fsync takes, how often it takes much longer, and who says so.

An fsync figure is a property of a device *and* of the file system, kernel and controller above it; published figures
for the same class of device differ by a factor of ten. Each profile is therefore one plausible member of its class;
``profiles.toml`` says what its figure rests on. Tails, stalls and the rates of large writes are estimates.

Latency is drawn log-normally: half of all syncs are faster than the median, one in a hundred slower than the 99th
percentile. On top of it a profile may *stall* now and then (garbage collection, block erase, a disk that spins up, a
storage network that retransmits), which no bell curve tells.
"""

from __future__ import annotations

import tomllib
from decimal import Context, Decimal
from functools import lru_cache
from pathlib import Path
from random import Random

import msgspec

# Decimal's ln and exp are correctly rounded everywhere; the C library's are not, and a draw must be the same to the
# nanosecond on every machine.
_EXACT = Context(prec=18)
_ONE = 1 << 32
_P99_SCORE = Decimal("2.303")  # the 99th percentile of the sum of twelve uniforms below, in standard deviations


class DiskProfile(msgspec.Struct, frozen=True):
    """One class of storage device. Times in nanoseconds.

    ``fsync_per_second`` is what a loop of write + fsync (pveperf's FSYNCS/SECOND) reports, stalls included;
    ``sync_median_ns`` and ``sync_p99_ns`` are the bell curve alone.
    A sync stalls ``stalls_per_million_syncs`` times in a million, for a uniformly drawn ``stall_min_ns`` to
    ``stall_max_ns``.
    With ``power_loss_protection`` the drive's own cache survives a power cut.
    ``transfer_mb_per_second`` is the rate of large writes that go on for long: what a backup on this disk gets.
    """

    name: str
    title: str
    fsync_per_second: int
    sync_median_ns: int
    sync_p99_ns: int
    stalls_per_million_syncs: int = 0
    stall_min_ns: int = 0
    stall_max_ns: int = 0
    transfer_mb_per_second: int = 100
    power_loss_protection: bool = False

    def draw_sync_ns(self, rng: Random) -> int:
        """How long one sync takes, in nanoseconds, always at least 1.

        Same generator state = same answer, on every platform: the standard normal score is the sum of twelve uniform
        integers (mean removed), and the exponential is computed in exact decimal arithmetic.
        """
        score = _EXACT.divide(Decimal(sum(rng.getrandbits(32) for _ in range(12)) - 6 * (_ONE - 1)), _ONE)
        spread = _spread(self.sync_median_ns, self.sync_p99_ns)
        latency_ns = int(_EXACT.multiply(self.sync_median_ns, _EXACT.exp(_EXACT.multiply(spread, score))))
        if rng.getrandbits(32) * 1_000_000 < self.stalls_per_million_syncs * _ONE:
            latency_ns += self.stall_min_ns + rng.getrandbits(32) * (self.stall_max_ns - self.stall_min_ns) // _ONE
        return max(1, latency_ns)


@lru_cache
def _spread(median_ns: int, p99_ns: int) -> Decimal:
    """The log-normal's sigma, from its median and its 99th percentile."""
    return _EXACT.divide(_EXACT.ln(_EXACT.divide(Decimal(p99_ns), Decimal(median_ns))), _P99_SCORE)


def _profiles() -> dict[str, DiskProfile]:
    table = tomllib.loads(Path(__file__).with_name("disk_profiles.toml").read_text(encoding="utf-8"))
    return {name: msgspec.convert({"name": name, **fields}, DiskProfile) for name, fields in table.items()}


PROFILES = _profiles()
"""All profiles by name, roughly in the order in which one would choose them."""


def unknown_disk(name: str) -> str:
    """Why there is no disk of this name; empty if there is one."""
    return "" if name in PROFILES else f"unknown disk {name!r}; use one of {', '.join(PROFILES)}"
