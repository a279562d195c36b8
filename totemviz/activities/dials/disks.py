"""Verdicts on system disks.

The `system-disk` dial runs the same backup on several types of disk. The verdicts describe the profiles in
`disk_profiles.toml`, not real hardware.
"""

from enum import StrEnum

from totemviz.activities.dials.chain import Chain
from totemviz.activities.dials.experiment import DialExperiment
from totemviz.formatting import format_duration, join_with_and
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

    With a `GOOD` disk, no write is slow, or /etc/pve never hangs if the scenario has no writes. A disk is `UNFIT` if
    its bar is at least as long as an HA round.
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


def find_longest_wait_ns(chain: Chain) -> int | None:
    """Return the longest wait in the finished runs, or None if there are none or if a write didn't succeed."""
    times_ns = [run.longest_wait_ns for run in chain.runs]
    if not times_ns or None in times_ns:
        return None
    return max(filter(None, times_ns), default=0)


def is_fenced(chain: Chain) -> bool:
    """Return whether a node was fenced in any finished run."""
    return any(run.outcome.fenced for run in chain.runs)


def measure_bar_ns(chain: Chain) -> int:
    """Return the length of a disk's bar in the race, which is its longest wait, capped at the watchdog timeout.

    If a write didn't succeed or a node was fenced, the bar has the full length.
    """
    full_ns = CLIENT_TIMEOUT_S * SECOND
    wait_ns = find_longest_wait_ns(chain)
    if wait_ns is None or is_fenced(chain):
        return full_ns
    return min(wait_ns, full_ns)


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
    is_fast = bar_ns < SLOW_WRITE_NS if chain.runs[0].has_writes else bar_ns == 0
    return Verdict.GOOD if is_fast else Verdict.USABLE


def describe_verdict(chain: Chain) -> str:
    """Return the verdict on a disk and its reason as sentences, or "" until all runs have finished."""
    verdict = judge_disk(chain)
    if verdict is None:
        return ""
    disk = get_disk(chain)
    subject = f"This {disk.title}" if _is_built_in(disk) else "Your disk"
    sentence = f"{subject} {_VERDICT_PHRASES[verdict]}."
    return f"{sentence} {_describe_harm(chain)}"


def _describe_harm(chain: Chain) -> str:
    """Describe the first run, which is the one that `totemviz run` describes, and what was worse in its repeats."""
    first = chain.runs[0]
    worst_ns = find_longest_wait_ns(chain)
    if first.outcome.fenced:
        return "Its node was fenced."
    if worst_ns is None:
        return "With other timing, the node was fenced." if is_fenced(chain) else "Some writes didn't succeed."
    if not worst_ns:
        return "/etc/pve didn't hang."
    wait = format_duration(first.longest_wait_ns or 0)
    clause = f"A write took {wait}" if first.has_writes else f"/etc/pve hung for {wait}"
    if fenced := next((run for run in chain.runs if run.outcome.fenced), None):
        fenced_wait = format_duration(fenced.longest_wait_ns or 0)
        return f"{clause}. With other timing, the wait was {fenced_wait}, and the node was fenced."
    worst = format_duration(worst_ns)
    return f"{clause}." if worst == wait else f"{clause} ({worst} in the worst run)."


def format_fsync_time(disk: DiskProfile) -> str:
    """Return the mean duration of one fsync on the idle disk, which is what `pveperf` measures."""
    return format_duration(SECOND // disk.fsync_per_second)


def format_longest_wait(chain: Chain) -> str:
    """Return the duration of the longest wait, `no hang`, `failed`, or `?` if no run has finished."""
    wait_ns = find_longest_wait_ns(chain)
    if wait_ns is None:
        return "failed" if chain.runs else "?"
    return format_duration(wait_ns) if wait_ns else "no hang"


def describe_assumptions(chain: Chain) -> str:
    """Return a sentence with the assumptions behind a disk's verdict."""
    of_first_run = chain.runs[0].caveats.assumptions if chain.runs else ()
    assumptions = [chain.filesystem.label, f"a write speed of {get_disk(chain).write_speed} MB/s", *of_first_run]
    return f"This assumes {join_with_and(assumptions)}."


def describe_caveat(chain: Chain) -> str:
    """Return what else could make a disk's verdict too favorable, or ""."""
    disk = get_disk(chain)
    if _is_built_in(disk):
        return chain.dial.file.note
    if disk.fsync_per_second > HIGH_FSYNCS_PER_SECOND:
        return "Unless the disk is a fast NVMe SSD or has a protected cache, it might be skipping flushes."
    return ""
