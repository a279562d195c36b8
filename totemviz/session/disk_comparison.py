"""Compares disk profiles by their fsync latency, and by their effect on a simulated cluster.

Each disk gets two kinds of experiment. An `FsyncBenchmark` calls fsync repeatedly, as `pveperf` does. A trial simulates
a cluster in which one node has that disk, and a verdict is based on several trials. All results are computed on demand
and in small steps, so a user interface can show them as they arrive.
They describe the profiles in `disk_profiles.toml`, not real hardware.
"""

from __future__ import annotations

import gc
from collections import Counter
from collections.abc import Iterable, Iterator
from enum import Enum, IntEnum, auto
from math import log10
from random import Random
from typing import NamedTuple

from totemviz.ha.daemon_base import ROUND_S
from totemviz.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.session.jobs import Job, run_world_job
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import AddDiskLoad, WriteFile
from totemviz.sim.scenario import HaSpec, Scenario, build_cluster_conf
from totemviz.sim.storage.block_device import BlockDevice
from totemviz.sim.storage.disk_profiles import DISK_PROFILES, LOW_FSYNCS_PER_SECOND, DiskProfile, get_profile
from totemviz.sim.world import World
from totemviz.totem.effects import MembershipInstalled, StateEntered
from totemviz.totem.states import GatherReason
from totemviz.trace import events as ev
from totemviz.trace.timeline import NullTimeline
from totemviz.units import MS, SECOND, Duration

LOOP_DURATION_NS = 60 * SECOND
"""The length of an fsync loop. `pveperf` runs for 3 s, which is too short to include the stalls of a USB stick."""
LOOP_INTERVAL_NS = 500 * MS
"""The time resolution with which a loop keeps its latencies."""
BUCKETS_PER_DECADE = 24

TRIAL_NODE = 3
"""The node that has the disk in a trial."""
TRIAL_START_NS = 15 * SECOND
"""The earliest time at which the writes and the backup begin. By then, HA is active even on a very slow disk."""
TRIAL_DURATION_NS = 135 * SECOND
BACKUP_RUN_COUNT = 3
"""The number of trials with a backup. They have different seeds, and begin at different points of an HA round."""
WRITE_COUNT, WRITE_BYTES = 50, 32 * 1024
"""The writes of a trial, one per second.

They fill SQLite's write-ahead log after about 40 s, so the trial includes a checkpoint, which is when a real pmxcfs
waits for the disk. An idle HA cluster would take about 8 minutes to get there.
"""
SLOW_WRITE_NS = SECOND
HA_ROUND_NS = ROUND_S * SECOND


def get_latency_bucket(latency_ns: int) -> int:
    """Return the index of the histogram bucket for a latency, which must be positive.

    The scale is logarithmic. Bucket 0 starts at 1 ns, and there are `BUCKETS_PER_DECADE` buckets per factor of ten.
    """
    return int(log10(latency_ns) * BUCKETS_PER_DECADE)


class FsyncBenchmark:
    """A simulated disk benchmark that calls fsync again as soon as the previous call returns.

    `run_until` advances the benchmark, which ends after `LOOP_DURATION_NS` of virtual time.

    Args:
        profile: The disk to test.
        backup: Whether a backup keeps the disk busy.

    Attributes:
        elapsed_ns: The time at which the last fsync returned.
        histogram: The number of fsyncs in each latency bucket (see `get_latency_bucket`).
        buckets_by_interval: For each `LOOP_INTERVAL_NS`, the latency buckets of the fsyncs that started in it, as a bit
            mask.
        count: The number of completed fsyncs.
        slowest_ns: The highest latency so far.
    """

    def __init__(self, profile: DiskProfile, *, backup: bool) -> None:
        self.elapsed_ns = self.count = self.slowest_ns = 0
        self.histogram: Counter[int] = Counter()
        self.buckets_by_interval = [0] * (LOOP_DURATION_NS // LOOP_INTERVAL_NS)
        self._rng = Random(profile.name)
        self._device = BlockDevice(profile, self._rng)
        self._device.backup_until_ns = LOOP_DURATION_NS if backup else 0

    @property
    def fsyncs_per_second(self) -> float:
        """The average rate so far, which corresponds to FSYNCS/SECOND in `pveperf`, or 0 before the first fsync."""
        return self.count * SECOND / self.elapsed_ns if self.count else 0.0

    @property
    def is_finished(self) -> bool:
        """Whether the benchmark has run for its full duration, `LOOP_DURATION_NS`."""
        return self.elapsed_ns >= LOOP_DURATION_NS

    def run_until(self, time_ns: int, max_count: int = 8_000) -> None:
        """Simulate more fsyncs, and add them to the statistics.

        Args:
            time_ns: The time since the start of the benchmark at which to stop starting new fsyncs.
            max_count: The maximum number of fsyncs in this call, which limits the work for a very fast disk.
        """
        for _ in range(max_count):
            if self.elapsed_ns >= min(time_ns, LOOP_DURATION_NS):
                return
            latency_ns = self._device.enqueue(self.elapsed_ns, self._device.profile.sample_sync_ns(self._rng))
            assert latency_ns is not None
            bucket = get_latency_bucket(latency_ns)
            self.buckets_by_interval[self.elapsed_ns // LOOP_INTERVAL_NS] |= 1 << bucket
            self.histogram[bucket] += 1
            self.count += 1
            self.elapsed_ns += latency_ns
            self.slowest_ns = max(self.slowest_ns, latency_ns)


class TrialOutcome(IntEnum):
    """The worst thing that happened to a simulated cluster with a certain disk, from `HEALTHY` to `NODE_FENCED`.

    A higher value is more severe.
    """

    HEALTHY = 0
    SLOW_WRITES = 1
    TOKEN_TIMEOUT = 2
    WATCHDOG_WARNING = 3
    NODE_REMOVED = 4
    NODE_FENCED = 5


class Verdict(Enum):
    """Whether a disk is good enough as a system disk, judging by the writes to /etc/pve during a backup.

    With a `GOOD` disk, no write is slow. A disk is `UNFIT` if the cluster is affected, or if /etc/pve is blocked for so
    long that the HA daemons miss a watchdog update. Any other disk is `USABLE`, or `WEAK` if it has a low fsync rate.
    """

    GOOD = auto()
    USABLE = auto()
    WEAK = auto()
    UNFIT = auto()


class DiskTrial(NamedTuple):
    """The conditions of one experiment, which simulates a three-node cluster in which one node has the disk under test.

    Attributes:
        disk: The name of a disk profile, as accepted by `get_profile`.
        host_model: How disk stalls affect corosync.
        backup: Whether a backup keeps the disk busy.
        run: Which of the `BACKUP_RUN_COUNT` runs under these conditions this is, from 0.
    """

    disk: str
    host_model: HostModel
    backup: bool
    run: int = 0

    @property
    def start_ns(self) -> int:
        """The virtual time at which the writes and the backup begin. The first run usually has the worst result."""
        return TRIAL_START_NS + (BACKUP_RUN_COUNT - 1 - self.run) * (ROUND_S // BACKUP_RUN_COUNT) * SECOND

    def create_scenario(self) -> Scenario:
        """Return the trial's scenario: a three-node HA cluster whose third node has the disk and writes to /etc/pve."""
        start = Duration(self.start_ns)
        load = AddDiskLoad(at=start, node=TRIAL_NODE, duration=Duration(TRIAL_DURATION_NS - self.start_ns))
        writes = WriteFile(
            at=start,
            node=TRIAL_NODE,
            path="notes.txt",
            content=("#" * 63 + "\n") * (WRITE_BYTES // 64),
            replace=True,
            count=WRITE_COUNT,
        )
        return Scenario(
            title=f"{get_profile(self.disk).title}, {'during a backup' if self.backup else 'idle'}",
            seed=BACKUP_RUN_COUNT - self.run,
            host_model=self.host_model,
            stop_after=Duration(TRIAL_DURATION_NS),
            ha=HaSpec((1, 2, 3)),
            disks={str(TRIAL_NODE): self.disk},
            interventions=(load, writes) if self.backup else (writes,),
        )


class TrialResult(NamedTuple):
    """What happened to the simulated cluster in one disk trial.

    Attributes:
        outcome: The most severe effect.
        blocked_ns: The longest time for which /etc/pve on the node accepted no change. This is the duration of the
            slowest write, unless a write failed or never completed.
    """

    outcome: TrialOutcome
    blocked_ns: int

    @property
    def is_over_limit(self) -> bool:
        """Whether the block outlasted the watchdog timeout. A reset then ends the run and cuts `blocked_ns` short."""
        return self.blocked_ns > CLIENT_TIMEOUT_S * SECOND


def judge_disk(profile: DiskProfile, results: Iterable[TrialResult]) -> Verdict:
    """Return what the results of one or more trials with a backup say about a disk. The worst one decides."""
    worst = find_worst_result(results)
    if worst.blocked_ns >= HA_ROUND_NS or worst.outcome > TrialOutcome.SLOW_WRITES:
        return Verdict.UNFIT
    if profile.fsync_per_second < LOW_FSYNCS_PER_SECOND:
        return Verdict.WEAK
    return Verdict.GOOD if worst.outcome is TrialOutcome.HEALTHY else Verdict.USABLE


def find_worst_result(results: Iterable[TrialResult]) -> TrialResult:
    """Return the most severe outcome and the longest block in one or more results. They can be from different runs."""
    outcomes, blocked_ns = zip(*results, strict=True)
    return TrialResult(max(outcomes), max(blocked_ns))


class _TrialObserver(NullTimeline):
    """A timeline that keeps only the facts that a `TrialResult` needs."""

    def __init__(self) -> None:
        super().__init__()
        self._outcomes = {TrialOutcome.HEALTHY}
        self._blocked_ns = 0
        self._failing_since_ns: int | None = None
        self._pending_since_ns: dict[int, int] = {}

    def append(self, time_ns: int, node: int, cause: int, body: ev.Body, inferred: bool = False) -> int:
        if type(body) in _OBSERVED_EVENTS:  # This is much faster than the match statement.
            self._observe(time_ns, node, body)
        return super().append(time_ns, node, cause, body, inferred)

    def _observe(self, time_ns: int, node: int, body: ev.Body) -> None:
        match body:
            case ev.WriteStarted() if body.write > 0:
                self._pending_since_ns[body.write] = time_ns
            case ev.WriteFinished() if body.write > 0:
                since_ns = self._pending_since_ns.pop(body.write, time_ns)
                self._failing_since_ns = min(since_ns, self._failing_since_ns or since_ns)
                if body.result is not None and body.result >= 0:
                    self._end_block(time_ns)
            case ev.WatchdogFed() if node == TRIAL_NODE:
                self._end_block(time_ns)
            case StateEntered(reason=GatherReason.TOKEN_LOST_OPERATIONAL):
                self._outcomes.add(TrialOutcome.TOKEN_TIMEOUT)
            case ev.WatchdogWarned():
                self._outcomes.add(TrialOutcome.WATCHDOG_WARNING)
            case MembershipInstalled() if TRIAL_NODE in body.left:
                self._outcomes.add(TrialOutcome.NODE_REMOVED)
            case ev.NodeFenced():
                self._outcomes.add(TrialOutcome.NODE_FENCED)

    def _end_block(self, time_ns: int) -> None:
        self._blocked_ns = max(self._blocked_ns, time_ns - (self._failing_since_ns or time_ns))
        self._failing_since_ns = None

    def is_settled(self) -> bool:
        """Return whether more time can't change the result, provided that all writes have started."""
        is_writable = not self._pending_since_ns and self._failing_since_ns is None
        worst = max(self._outcomes)
        return worst is TrialOutcome.NODE_FENCED or (is_writable and worst is TrialOutcome.HEALTHY)

    def summarize(self, now_ns: int) -> TrialResult:
        since_ns = min(self._failing_since_ns or now_ns, *self._pending_since_ns.values(), now_ns)
        blocked_ns = max(self._blocked_ns, now_ns - since_ns)
        outcomes = self._outcomes | {TrialOutcome.SLOW_WRITES} if blocked_ns >= SLOW_WRITE_NS else self._outcomes
        return TrialResult(max(outcomes), blocked_ns)


_OBSERVED_EVENTS = frozenset(
    {
        ev.WriteStarted,
        ev.WriteFinished,
        ev.WatchdogFed,
        StateEntered,
        ev.WatchdogWarned,
        MembershipInstalled,
        ev.NodeFenced,
    }
)


def run_trial_job(trial: DiskTrial) -> Job[TrialResult]:
    """Return a job that simulates the cluster of a disk trial and returns the result. It takes up to a second.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    result = yield from _simulate_trial_job(trial)
    gc.collect()  # Each cluster holds about 25 MB in reference cycles, and automatic collections are too rare.
    return result


def _simulate_trial_job(trial: DiskTrial) -> Job[TrialResult]:
    scenario, observer = trial.create_scenario(), _TrialObserver()
    world = World(scenario, build_cluster_conf(scenario), observer)
    for until_ns in range(trial.start_ns + WRITE_COUNT * SECOND, TRIAL_DURATION_NS + SECOND, SECOND):
        for _ in run_world_job(world, until_ns):
            yield world.now_ns / TRIAL_DURATION_NS
        if observer.is_settled():
            break
    for host in world.hosts.values():
        host.disk.close()  # SQLite keeps an open disk in memory.
    return observer.summarize(world.now_ns)


class DiskComparison:
    """The state of the disk comparison: an fsync benchmark and cluster simulations (trials) for each disk profile.

    The constructor takes no arguments, and computes nothing in advance. Call `advance_loops` and `advance_trials`
    repeatedly until they return False. To use more than one CPU, also pass trials from `claim_trial` to other
    processes.

    Attributes:
        profiles: The disks, from the one that copes best with a backup to the one that copes worst.
        selected: The disk whose trials run first.
        shows_benchmark: Whether the fsync benchmarks run and are shown, instead of the results of the trials.
        backup: Whether the fsync benchmarks run during a backup. Changing it loses no results.
        host_model: The model whose trials run. Changing it loses no results, and no verdict depends on it.
        entered_rate: The FSYNCS/SECOND figure of the user's own disk, as it was entered, or "".
        results: The results of the finished trials.
        progress: The progress (0 to 1) of the trials that have started.
    """

    def __init__(self) -> None:
        self.profiles = _sort_by_speed(*DISK_PROFILES.values())
        self.selected = DISK_PROFILES["usb-stick"]
        self.shows_benchmark = self.backup = False
        self.results: dict[DiskTrial, TrialResult] = {}
        self.progress: dict[DiskTrial, float] = {}
        self.host_model = HostModel.MEASURED
        self.entered_rate = ""
        self._jobs: dict[DiskTrial, Job[TrialResult]] = {}
        self._claimed: set[DiskTrial] = set()
        self._loops: dict[tuple[str, bool], FsyncBenchmark] = {}
        self._loop_clocks_ns: Counter[FsyncBenchmark] = Counter()

    def set_custom_disk(self, rate: str, disk_type: str = "") -> None:
        """Add the user's own disk to `profiles` and select it. It replaces any disk that was added this way before.

        `disk_type` names the profile whose write speed is assumed. By default, it is the one with the closest rate.

        Raises:
            ValueError: `rate` isn't a valid FSYNCS/SECOND figure.
        """
        self.selected = get_profile((f"{disk_type} at " if disk_type else "") + f"{rate} fsyncs/s")
        self.entered_rate = rate
        self.profiles = _sort_by_speed(*DISK_PROFILES.values(), self.selected)

    def get_loop(self, profile: DiskProfile) -> FsyncBenchmark:
        """Return a disk's fsync benchmark for the current value of `backup`, and create it on first use."""
        key = profile.name, self.backup
        if key not in self._loops:
            self._loops[key] = FsyncBenchmark(profile, backup=self.backup)
        return self._loops[key]

    def list_backup_trials(self, profile: DiskProfile, host_model: HostModel) -> list[DiskTrial]:
        """Return the runs of a disk during a backup. Those in the `MEASURED` host model decide the verdict."""
        return [DiskTrial(profile.name, host_model, backup=True, run=run) for run in range(BACKUP_RUN_COUNT)]

    def get_backup_results(self, profile: DiskProfile, host_model: HostModel) -> list[TrialResult]:
        """Return the results of the runs of a disk during a backup that have finished so far."""
        return [self.results[trial] for trial in self.list_backup_trials(profile, host_model) if trial in self.results]

    def get_verdict(self, profile: DiskProfile) -> Verdict | None:
        """Return whether a disk is good enough as a system disk, or None until its first deciding run has finished.

        The verdict can get worse until `is_verdict_final` is true.
        """
        results = self.get_backup_results(profile, HostModel.MEASURED)
        return judge_disk(profile, results) if results else None

    def is_verdict_final(self, profile: DiskProfile) -> bool:
        """Return whether all runs that decide the verdict on a disk have finished."""
        return len(self.get_backup_results(profile, HostModel.MEASURED)) == BACKUP_RUN_COUNT

    def list_trials(self) -> list[DiskTrial]:
        """Return the trials for the verdicts and for `host_model`, in the order in which they run.

        The first run of every disk comes first, so that the whole chart appears quickly. Then the runs are completed
        disk by disk, starting with the selected one.
        """
        profiles = [self.selected, *self.profiles]
        trials = [DiskTrial(profile.name, self.host_model, backup=True) for profile in profiles]
        for host_model in (self.host_model, HostModel.MEASURED):
            trials += [trial for profile in profiles for trial in self.list_backup_trials(profile, host_model)]
        trials += [DiskTrial(profile.name, self.host_model, backup=False) for profile in profiles]
        return list(dict.fromkeys(trials))

    def count_unfinished_trials(self) -> int:
        """Return the number of trials that have no result yet, including those that are running."""
        return sum(trial not in self.results for trial in self.list_trials())

    def claim_trial(self) -> DiskTrial | None:
        """Reserve the first trial that hasn't started for another process, and return it, or None if there is none.

        The caller updates `progress` and `results`, and must call `release_trial` even if the process fails.
        """
        trial = next((trial for trial in self._iter_unclaimed_trials() if trial not in self._jobs), None)
        if trial is not None:
            self._claimed.add(trial)
            self.progress[trial] = 0.0
        return trial

    def release_trial(self, trial: DiskTrial) -> None:
        """End the reservation of `claim_trial`. If the trial has no result, it will run again."""
        self._claimed.remove(trial)
        del self.progress[trial]

    def _iter_unclaimed_trials(self) -> Iterator[DiskTrial]:
        return (trial for trial in self.list_trials() if trial not in self.results and trial not in self._claimed)

    def advance_loops(self, duration_ns: int) -> bool:
        """Advance each disk's fsync benchmark by `duration_ns` of virtual time.

        Return True if any benchmark ran, or False if they aren't shown, or if all benchmarks for the current value of
        `backup` had already finished.
        """
        loops = [loop for loop in map(self.get_loop, self.profiles) if self.shows_benchmark and not loop.is_finished]
        for loop in loops:
            self._loop_clocks_ns[loop] += duration_ns
            loop.run_until(self._loop_clocks_ns[loop])
        return bool(loops)

    def advance_trials(self) -> bool:
        """Continue the first unfinished trial for a few milliseconds of CPU time, and update `progress` or `results`.

        Return True if a trial ran, or False if every trial has finished or is claimed by another process.
        """
        trial = next(self._iter_unclaimed_trials(), None)
        if trial is None:
            return False
        if trial not in self._jobs:
            self._jobs[trial] = run_trial_job(trial)
        try:
            self.progress[trial] = next(self._jobs[trial])
        except StopIteration as stop:
            self.results[trial] = stop.value
            del self._jobs[trial]
        return True


def _sort_by_speed(*profiles: DiskProfile) -> list[DiskProfile]:
    """Sort disks by their transfer rate, which decides how long a backup delays an fsync, and then by fsync rate."""
    return sorted(profiles, key=lambda profile: (-profile.transfer_mb_per_second, -profile.fsync_per_second))
