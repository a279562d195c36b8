"""Profiles of the fsync latency of typical storage devices.

Fsync latency also depends on the file system, kernel, and controller, and published results for one class of device
vary by a factor of ten. Each profile is therefore only one plausible example. `disk_profiles.toml` gives its sources.
Tail latencies, stalls, and transfer rates are estimates.

Latency follows a log-normal distribution. A profile can add occasional stalls, which represent garbage collection,
block erases, spin-up, or retransmissions on a storage network.
"""

import math
import re
import tomllib
from decimal import Context, Decimal
from functools import lru_cache
from itertools import repeat
from pathlib import Path
from random import Random

import msgspec

# Decimal's ln and exp are correctly rounded on every platform, unlike those of the C library. A sample must be
# identical to the nanosecond on every machine.
_DECIMAL_CONTEXT = Context(prec=18)
_MAX_FLOAT_ERROR = 1e-12  # About a thousand times the relative error of any C library.
_RANDOM_BITS = 32
_FIXED_POINT_ONE = 1 << _RANDOM_BITS  # A random integer represents a fraction of this number.
_UNIFORM_COUNT = 12  # The sum of this many uniform fractions is nearly normal, with a standard deviation of 1.
_P99_SCORE = Decimal("2.303")  # The 99th percentile of a sum of 12 uniform values, in standard deviations.


class DiskProfile(msgspec.Struct, frozen=True):
    """The performance characteristics of one class of storage device.

    Use `get_profile` to look up a predefined profile by its `name`, such as `nvme`. `title` is the name that users see.

    Attributes:
        short_title: A title of at most nine characters, for narrow columns.
        fsync_per_second: The rate that `pveperf` would report, including stalls.
        sync_median_ns: The median sync latency, excluding stalls.
        sync_p99_ns: The 99th percentile of the sync latency, excluding stalls.
        stalls_per_million_syncs: How often a sync stalls, for a uniformly distributed time between `stall_min_ns` and
            `stall_max_ns`.
        transfer_mb_per_second: The sustained rate of large writes, such as those of a backup.
        power_loss_protection: Whether the drive's cache survives a power loss.
        is_speed_guessed: Whether the user gave only an fsync rate, which is a poor predictor of the transfer rate.
    """

    name: str
    title: str
    short_title: str
    fsync_per_second: int
    sync_median_ns: int
    sync_p99_ns: int
    stalls_per_million_syncs: int = 0
    stall_min_ns: int = 0
    stall_max_ns: int = 0
    transfer_mb_per_second: float = 100
    power_loss_protection: bool = False
    is_speed_guessed: bool = False

    @property
    def disk_type(self) -> str:
        """The name of the predefined profile that the user chose, or "" if the user gave only figures."""
        name, _, _ = self.name.partition(" at ")
        return name if name in DISK_PROFILES else ""

    @property
    def given_speed(self) -> str:
        """The write speed that the user gave, such as `9.5 MB/s`, or ""."""
        _, _, speed = self.name.partition(" and ")
        return speed

    @property
    def write_speed(self) -> str:
        """The transfer rate in MB/s for display, without the unit."""
        return f"{self.transfer_mb_per_second:,.7g}"

    @property
    def backup_rank(self) -> tuple[float, int]:
        """A sort key for speed. The write speed comes first, because it decides how long a write waits for a backup."""
        return self.transfer_mb_per_second, self.fsync_per_second

    def sample_sync_ns(self, rng: Random) -> int:
        """Return a random sync latency in nanoseconds, which is at least 1.

        The result is identical on all platforms, because the random numbers are integers.
        """
        uniform_sum = sum(map(rng.getrandbits, repeat(_RANDOM_BITS, _UNIFORM_COUNT)))
        mean_sum = _UNIFORM_COUNT * (_FIXED_POINT_ONE - 1) // 2
        fixed_point_score = uniform_sum - mean_sum
        latency_ns = _scale_median_ns(self.sync_median_ns, self.sync_p99_ns, fixed_point_score)
        is_stall = rng.getrandbits(_RANDOM_BITS) * 1_000_000 < self.stalls_per_million_syncs * _FIXED_POINT_ONE
        if is_stall:
            stall_range_ns = self.stall_max_ns - self.stall_min_ns
            latency_ns += self.stall_min_ns + rng.getrandbits(_RANDOM_BITS) * stall_range_ns // _FIXED_POINT_ONE
        return max(1, latency_ns)


def _scale_median_ns(median_ns: int, p99_ns: int, fixed_point_score: int) -> int:
    """Return the value of a log-normal distribution at a standard score, rounded down as in decimal arithmetic."""
    sigma = _compute_sigma(median_ns, p99_ns)
    estimate = median_ns * math.exp(float(sigma) * fixed_point_score / _FIXED_POINT_ONE)
    # Floats are several times faster. Their error changes the result only if it is very close to a whole number.
    if abs(estimate - round(estimate)) > estimate * _MAX_FLOAT_ERROR:
        return int(estimate)
    score = _DECIMAL_CONTEXT.divide(Decimal(fixed_point_score), _FIXED_POINT_ONE)
    factor = _DECIMAL_CONTEXT.exp(_DECIMAL_CONTEXT.multiply(sigma, score))
    return int(_DECIMAL_CONTEXT.multiply(median_ns, factor))


@lru_cache
def _compute_sigma(median_ns: int, p99_ns: int) -> Decimal:
    """Return the sigma of a log-normal distribution with the given median and 99th percentile."""
    ratio = _DECIMAL_CONTEXT.divide(Decimal(p99_ns), Decimal(median_ns))
    return _DECIMAL_CONTEXT.divide(_DECIMAL_CONTEXT.ln(ratio), _P99_SCORE)


def _load_profiles() -> dict[str, DiskProfile]:
    table = tomllib.loads(Path(__file__).with_name("disk_profiles.toml").read_text(encoding="utf-8"))
    return {name: msgspec.convert({"name": name, **fields}, DiskProfile) for name, fields in table.items()}


DISK_PROFILES = _load_profiles()
"""All disk profiles by name, roughly from most to least suitable for a cluster node."""

MAX_FSYNCS_PER_SECOND = 100_000
HIGH_FSYNCS_PER_SECOND = 1_000
"""Higher rates require a fast NVMe SSD or a protected cache. On other disks, they suggest that flushes are skipped."""

MIN_MB_PER_SECOND = Decimal("0.1")
MAX_MB_PER_SECOND = 99_999

_FIGURES = re.compile(r"(?:(?P<disk_type>\S+) at )?(?P<rate>[0-9][0-9.,]*)(?: fsyncs/s)?(?: and (?P<speed>.*))?")
_RATE = re.compile(r"[0-9]{1,9}(?:\.[0-9]{1,9})?")
_PVEPERF_RATE = re.compile(r"FSYNCS/SECOND:\s*(\S+)")
# In many locales, dd prints a decimal comma. It never prints three decimals, which could be mistaken for thousands.
_SPEED = re.compile(r"(?P<number>[0-9]{1,9}(?:[.,][0-9]{1,2})?)(?: ?(?P<prefix>[kMG])B/s)?")
_MB_BY_PREFIX = {"k": Decimal("0.001"), "M": Decimal(1), "G": Decimal(1000)}


def get_profile(name: str) -> DiskProfile:
    """Return the profile with this name. The name can also be the FSYNCS/SECOND figure that `pveperf` reports.

    The name can include the disk type, as in `hdd-2.5 at 33 fsyncs/s`, or the write speed as `dd` prints it, as in `33
    fsyncs/s and 9.5 MB/s`.

    Raises:
        ValueError: The name is unknown, or a figure is invalid.
    """
    if name in DISK_PROFILES:
        return DISK_PROFILES[name]
    match = _FIGURES.fullmatch(name)
    if match is None or match["disk_type"] not in (None, *DISK_PROFILES):
        raise ValueError(
            f"unknown disk type {name!r}. Use one of {', '.join(DISK_PROFILES)}, or the FSYNCS/SECOND figure from "
            f"pveperf (1 to {MAX_FSYNCS_PER_SECOND})"
        )
    mb_per_second = None if match["speed"] is None else _parse_speed(match["speed"])
    return _create_profile(_parse_rate(match["rate"]), match["disk_type"] or "", mb_per_second)


def parse_pveperf(text: str, write_speed: str | None, disk_type: str = "") -> DiskProfile:
    """Return the profile for the output of `pveperf`, or only its FSYNCS/SECOND figure, and a speed from `dd`.

    If `write_speed` is None, the speed is that of `disk_type`. If that is "" too, the speed is guessed.

    Raises:
        ValueError: The text doesn't have exactly one valid figure, or the speed is invalid.
    """
    rates = _PVEPERF_RATE.findall(text) or [text.strip()]
    if len(rates) > 1:
        raise ValueError("there are several fsync rates. Paste the output of only one run of pveperf")
    return _create_profile(_parse_rate(rates[0]), disk_type, None if write_speed is None else _parse_speed(write_speed))


def _parse_rate(text: str) -> int:
    if "," in text:
        raise ValueError("the fsync rate can't contain a comma. Write it like 1850 or 33.18")
    if not _RATE.fullmatch(text) or not 1 <= float(text) <= MAX_FSYNCS_PER_SECOND:
        raise ValueError(f"the fsync rate is invalid. Use a number from 1 to {MAX_FSYNCS_PER_SECOND}, such as 33.18")
    return round(float(text))


def _parse_speed(text: str) -> float:
    """Return a write speed in MB/s, which is also the default unit of `text`."""
    if match := _SPEED.fullmatch(text.strip()):
        speed = round(Decimal(match["number"].replace(",", ".")) * _MB_BY_PREFIX[match["prefix"] or "M"], 2)
        if MIN_MB_PER_SECOND <= speed <= MAX_MB_PER_SECOND:
            return float(speed)
    raise ValueError(
        f"the write speed is invalid. Use {MIN_MB_PER_SECOND} to {MAX_MB_PER_SECOND} MB/s, such as 9.5 MB/s"
    )


def find_profile_error(name: str) -> str:
    """Return an error message if `name` is neither a disk profile nor a valid fsync rate, or "" if it is valid."""
    try:
        get_profile(name)
    except ValueError as error:
        return str(error)
    return ""


def find_similar_profile(fsync_per_second: int) -> DiskProfile:
    """Return the predefined profile whose fsync rate is closest to `fsync_per_second`, which must be positive.

    Rates are compared by their ratio. The `network` and `sd-card` profiles are never chosen, because a rate alone
    doesn't suggest their kinds of stalls.
    """

    def get_ratio(profile: DiskProfile) -> float:
        return max(profile.fsync_per_second / fsync_per_second, fsync_per_second / profile.fsync_per_second)

    candidates = [profile for profile in DISK_PROFILES.values() if profile.name not in ("network", "sd-card")]
    return min(candidates, key=get_ratio)


def _guess_mb_per_second(fsync_per_second: int) -> float:
    """Return the lowest write speed among the types with at least half of this fsync rate, or else the highest speed.

    The guess is cautious because the write speed decides what a backup does, and the fsync rate predicts it poorly.
    """
    profiles = DISK_PROFILES.values()
    comparable = [profile for profile in profiles if 2 * profile.fsync_per_second >= fsync_per_second]
    highest = max(profile.transfer_mb_per_second for profile in profiles)
    return min((profile.transfer_mb_per_second for profile in comparable), default=highest)


def _create_profile(fsync_per_second: int, disk_type: str, mb_per_second: float | None) -> DiskProfile:
    """Create a profile by scaling the latencies of a base profile to match an fsync rate.

    The base profile is `disk_type` if given, or the most similar profile otherwise. Without `mb_per_second`, the
    transfer rate is that of `disk_type`, or else a guess.
    """
    prefix = f"{disk_type} at " if disk_type else ""
    suffix = f" and {mb_per_second:.7g} MB/s" if mb_per_second else ""
    similar = DISK_PROFILES.get(disk_type) or find_similar_profile(fsync_per_second)
    default_speed = similar.transfer_mb_per_second if disk_type else _guess_mb_per_second(fsync_per_second)
    latencies_ns = {
        field: getattr(similar, field) * similar.fsync_per_second // fsync_per_second
        for field in ("sync_median_ns", "sync_p99_ns", "stall_min_ns", "stall_max_ns")
    }
    return msgspec.structs.replace(
        similar,
        name=f"{prefix}{fsync_per_second} fsyncs/s{suffix}",
        title=f"Disk with {fsync_per_second:,} fsyncs/s",
        short_title="Your disk",
        fsync_per_second=fsync_per_second,
        transfer_mb_per_second=mb_per_second or default_speed,
        is_speed_guessed=not (disk_type or mb_per_second),
        **latencies_ns,
    )
