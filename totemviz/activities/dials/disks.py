"""Verdicts on system disks.

The `system-disk` dial runs the same backup on several types of disk. The verdicts describe the profiles in
`disk_profiles.toml`, not real hardware.
"""

from collections.abc import Iterator
from enum import StrEnum

from totemviz.activities.dials.chain import Chain
from totemviz.activities.dials.experiment import DialExperiment
from totemviz.formatting import format_duration
from totemviz.protocols.ha.daemon_base import ROUND_S
from totemviz.protocols.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.sim.storage.disk_profiles import (
    DISK_PROFILES,
    HIGH_FSYNCS_PER_SECOND,
    DiskProfile,
    get_profile,
)
from totemviz.units import SECOND

SLOW_WRITE_NS = SECOND


class Verdict(StrEnum):
    """A disk's suitability as a system disk, based only on the length of its bar (see `measure_bar_ns`).

    With a `GOOD` disk, no write is slow. A disk is `UNFIT` if its bar is at least as long as an HA round.
    """

    GOOD = "good"
    USABLE = "usable"
    UNFIT = "avoid"


_VERDICT_PHRASES = {
    Verdict.GOOD: "is fast enough",
    Verdict.USABLE: "is usable if backups stay off it",
    Verdict.UNFIT: "is too slow",
}


def get_disk(chain: Chain) -> DiskProfile:
    """Return the disk that a chain of a dial with `disk_verdicts` tests."""
    return get_profile(str(chain.position.value))


def _is_built_in(disk: DiskProfile) -> bool:
    """Return whether a disk is one of the bundled profiles, rather than the user's own figures."""
    return disk.name in DISK_PROFILES


def find_slowest_write_ns(chain: Chain) -> int | None:
    """Return the slowest write in the finished runs, or None if there are none or if a write didn't succeed."""
    times_ns = [run.slowest_write_ns for run in chain.runs]
    if None in times_ns:
        return None
    return max((time_ns for time_ns in times_ns if time_ns), default=None)


def is_fenced(chain: Chain) -> bool:
    """Return whether a node was fenced in any finished run."""
    return any(run.outcome.fenced for run in chain.runs)


def measure_bar_ns(chain: Chain) -> int:
    """Return the length of a disk's bar in the race, which is its slowest write, capped at the watchdog timeout.

    If a write didn't succeed or a node was fenced, the bar has the full length.
    """
    full_ns = CLIENT_TIMEOUT_S * SECOND
    write_ns = find_slowest_write_ns(chain)
    if write_ns is None or is_fenced(chain):
        return full_ns
    return min(write_ns, full_ns)


def find_race_end_ns(experiment: DialExperiment) -> int:
    """Return the length of the disk race, which is the longest bar among the disks that have a result."""
    return max((measure_bar_ns(chain) for chain in experiment.list_all_chains() if chain.runs), default=0)


def judge_disk(chain: Chain) -> Verdict | None:
    """Return the verdict of a chain's worst run, or None until all of its runs have finished."""
    if not chain.is_complete:
        return None
    bar_ns = measure_bar_ns(chain)
    if bar_ns >= ROUND_S * SECOND:
        return Verdict.UNFIT
    return Verdict.GOOD if bar_ns < SLOW_WRITE_NS else Verdict.USABLE


def describe_verdict(chain: Chain) -> str:
    """Return the verdict on a disk and its slowest write as sentences, or "" until all runs have finished."""
    verdict = judge_disk(chain)
    if verdict is None:
        return ""
    disk = get_disk(chain)
    subject = f"This {disk.title}" if _is_built_in(disk) else "Your disk"
    sentence = f"{subject} {_VERDICT_PHRASES[verdict]}."
    if is_fenced(chain):
        return f"{sentence} Its node was fenced."
    write_ns = find_slowest_write_ns(chain)
    if write_ns is None:
        return f"{sentence} Some writes didn't succeed."
    return f"{sentence} A write took up to {format_duration(write_ns)}."


def format_fsync_time(disk: DiskProfile) -> str:
    """Return the mean duration of one fsync on the idle disk, which is what `pveperf` measures."""
    return format_duration(SECOND // disk.fsync_per_second)


def format_slowest_write(chain: Chain) -> str:
    """Return the duration of the slowest write, or `failed`, or `?` if no run has finished."""
    write_ns = find_slowest_write_ns(chain)
    if write_ns is None:
        return "failed" if chain.runs else "?"
    return format_duration(write_ns)


def iter_assumptions(chain: Chain) -> Iterator[str]:
    """Yield sentences that describe the assumptions behind a disk's verdict."""
    disk = get_disk(chain)
    yield f"The verdict assumes a write speed of {disk.write_speed} MB/s."
    if _is_built_in(disk):
        yield chain.dial.file.note
    elif disk.fsync_per_second > HIGH_FSYNCS_PER_SECOND:
        yield "Unless the disk is a fast NVMe SSD or has a protected cache, it might be skipping flushes."
