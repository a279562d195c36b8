"""The clock of the stall screen, which keeps its clusters in sync and decides when to speed up and when to stop.

The screen has one or two clusters, each with its own host model. A cluster's `chain` shows how far the effects have
spread.
"""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from totemviz.activities.stall.cluster import START_NS, StallCluster
from totemviz.activities.stall.disk_chain import Countdown, Stage
from totemviz.events.events import FileSystem
from totemviz.jobs import Job
from totemviz.sim.host.threads import HostModel
from totemviz.units import MS, SECOND

BOTH_MODELS = (HostModel.ARTICLE, HostModel.MEASURED)

TICK_NS = 50 * MS
"""The clusters advance in steps of this length at any speed, so slow and fast computers produce the same states."""

FAST_SPEED = 10
ENDING_SPEED = 4
"""The speed after a watchdog expires. It is slow enough to show the order of the events."""
READING_TIME_S = 5.0
"""How long the clock runs in real time after a key press or a state change."""
LAST_CHANCE_NS = 6 * SECOND
"""How long the clock runs in real time before a watchdog expires."""
LONGEST_STALL_NS = 90 * SECOND
"""Without HA, the run ends when a stall has lasted this long. With HA, the watchdog would have expired by then."""
RECOVERY_WATCH_NS = 3 * SECOND
"""How long the user watches the recovered clusters before the ending of a rescue appears."""
IDLE_PAUSE_S = 120.0
"""The clock pauses after this long without a key press or a state change, because memory use keeps growing."""
MAX_FRAME_S = 0.25
"""The maximum wall-clock time that one frame counts for, so that a lag doesn't make the user miss a deadline."""
LAP_S = 2.0
"""The duration of one lap of the animated token. The real token is much faster."""
FAST_LAP_S = 1.0

_LAG_MEMORY_S = 2.0
"""How long a late frame counts toward `is_lagging`."""
_WAITING_STAGES = (Stage.REMOVED, Stage.EXPIRED, Stage.OVERDUE, Stage.BLOCKED)
"""The stages of a stall in which nothing changes for a long time."""


class _Situation(NamedTuple):
    """The values that are compared to detect a state change that the user needs to see."""

    stages: list[Stage]
    watchdog_count: int
    is_last_chance: bool


class StallRun:
    """One cluster for each host model, with a shared clock and a shared fault.

    Attributes:
        filesystem: The file system in the measured model. The article model always has ext4.
        ends_at_rescue: Whether the run ends once all clusters have recovered. Another stall continues it.
        stalled_ns: When the disk last stalled, or None.
        released_ns: When the disk was released from that stall, or None.
        toggle_times_ns: When the user stalled or released the disk, in order. `replay_job` repeats these actions.
        token_laps: The number of laps that the animated token has completed. It moves slowly enough to follow.
        should_stop: An extra condition that stops the clock, such as the goal of a lesson's task.
        should_compare: Whether to show the survival chart. By default, it follows a reset of the last cluster's node.
    """

    def __init__(
        self,
        models: Sequence[HostModel] = BOTH_MODELS,
        filesystem: FileSystem = FileSystem.EXT4,
        *,
        has_ha: bool = True,
    ) -> None:
        self.has_ha = has_ha
        self.ends_at_rescue = True
        self.filesystem = filesystem
        filesystems = {HostModel.ARTICLE: FileSystem.EXT4, HostModel.MEASURED: filesystem}
        self.clusters = [StallCluster(model, filesystems[model], has_ha=has_ha) for model in models]
        self.now_ns = START_NS
        self.stalled_ns: int | None = None
        self.released_ns: int | None = None
        self.toggle_times_ns: list[int] = []
        self.token_laps = 0.2
        self.is_paused = False
        self.should_stop: Callable[[], bool] = lambda: False
        self.should_compare: Callable[[], bool] = lambda: self.has_ended and self.clusters[-1].chain.is_fenced
        self._unchanged_s = 0.0
        """The wall-clock time since the last key press or state change."""
        self._due_ns = 0
        """The time that hasn't been simulated yet because it is less than one tick."""
        self._real_time_s = 0.0
        self._late_frames_s: list[float] = []
        """The recent values of `_real_time_s` at which a frame was late."""

    # The state

    def get_cluster(self, model: HostModel) -> StallCluster:
        """Return the cluster with a host model, which must be one of the run's models."""
        return next(cluster for cluster in self.clusters if cluster.model is model)

    @property
    def is_stalled(self) -> bool:
        """Whether the user has stalled the disk and hasn't released it."""
        return self.stalled_ns is not None and self.released_ns is None

    @property
    def is_healthy(self) -> bool:
        """Whether all clusters are healthy."""
        return all(cluster.chain.stage is Stage.HEALTHY for cluster in self.clusters)

    @property
    def can_toggle(self) -> bool:
        """Whether stalling or releasing the disk can still affect any cluster."""
        return not all(cluster.chain.is_doomed for cluster in self.clusters)

    @property
    def awaits_checkpoint(self) -> bool:
        """Whether a pmxcfs keeps working on the stalled disk until its write-ahead log is full."""
        return any(cluster.chain.awaits_checkpoint for cluster in self.clusters)

    @property
    def is_rescued(self) -> bool:
        """Whether all clusters have recovered from a stall, and have been healthy for `RECOVERY_WATCH_NS`."""
        latest_ns = self.now_ns - RECOVERY_WATCH_NS
        return all(cluster.recovered_ns is not None and cluster.recovered_ns <= latest_ns for cluster in self.clusters)

    @property
    def is_decided(self) -> bool:
        """Whether a node will be reset or has been, and no other node is still in danger."""
        affected = [cluster.chain for cluster in self.clusters if cluster.chain.stage is not Stage.HEALTHY]
        return bool(affected) and all(chain.is_doomed for chain in affected)

    @property
    def has_ended(self) -> bool:
        """Whether nothing more will happen to node C, unless the user releases or stalls the disk."""
        if self.is_rescued:
            return self.ends_at_rescue
        if not self.has_ha:
            return self.is_stalled and self.now_ns >= self._longest_stall_end_ns
        stages = {cluster.chain.stage for cluster in self.clusters}
        have_all_settled = stages.issubset({Stage.FENCED_AND_REMOVED, Stage.HEALTHY})
        return have_all_settled and Stage.FENCED_AND_REMOVED in stages

    @property
    def is_stopped(self) -> bool:
        """Whether the clock can't advance, even if it isn't paused."""
        return self.has_ended or self.should_stop()

    @property
    def _longest_stall_end_ns(self) -> int:
        assert self.stalled_ns is not None
        return self.stalled_ns + LONGEST_STALL_NS

    @property
    def _situation(self) -> _Situation:
        watchdogs = self._list_stoppable_watchdogs()
        is_last_chance = any(watchdog.end_ns - self.now_ns <= LAST_CHANCE_NS for watchdog in watchdogs)
        return _Situation([cluster.chain.stage for cluster in self.clusters], len(watchdogs), is_last_chance)

    def _list_stoppable_watchdogs(self) -> list[Countdown]:
        chains = [cluster.chain for cluster in self.clusters]
        return [chain.watchdog for chain in chains if chain.watchdog and not chain.is_doomed]

    # The speed

    @property
    def fast_in_s(self) -> float | None:
        """The wall-clock time until the clock speeds up, 0 if it already has, or None if it isn't going to.

        The clock speeds up only while the disk is stalled, the token is circulating in every cluster, and no other
        change is near.
        """
        chains = [cluster.chain for cluster in self.clusters]
        is_waiting = self.awaits_checkpoint or any(chain.stage in _WAITING_STAGES for chain in chains)
        is_any_token_stopped = not all(chain.is_circulating for chain in chains)
        is_countdown_near = self.has_ha and any(chain.stage is Stage.BLOCKED for chain in chains)
        is_change_near = is_any_token_stopped or is_countdown_near
        if not self.is_stalled or not is_waiting or is_change_near or self.is_decided or self.has_ended:
            return None
        slowdown_times_ns = [watchdog.end_ns - LAST_CHANCE_NS for watchdog in self._list_stoppable_watchdogs()]
        left_ns = min(slowdown_times_ns, default=self._longest_stall_end_ns) - self.now_ns
        reading_s = max(0.0, READING_TIME_S - self._unchanged_s)
        return reading_s if left_ns > reading_s * SECOND else None

    @property
    def speed(self) -> int:
        """The number of simulated seconds per wall-clock second."""
        if self.is_decided:
            return ENDING_SPEED
        return FAST_SPEED if self.fast_in_s == 0 else 1

    @property
    def is_lagging(self) -> bool:
        """Whether the computer has repeatedly been too slow for `speed` in the last few seconds."""
        return len(self._late_frames_s) > 1

    # Commands

    def toggle_disk(self) -> None:
        """Stall or release the disk on node C in all clusters."""
        self.toggle_times_ns.append(self.now_ns)
        if self.is_stalled:
            self.released_ns = self.now_ns
        else:
            self.stalled_ns = self.now_ns
            self.released_ns = None
        for cluster in self.clusters:
            cluster.set_disk(is_stalled=self.is_stalled)
        self._unchanged_s = 0.0

    def set_paused(self, is_paused: bool) -> None:
        """Pause or resume the clock. The clock always resumes at normal speed."""
        self.is_paused = is_paused
        self._unchanged_s = 0.0
        self._late_frames_s.clear()

    def play(self, elapsed_s: float) -> None:
        """Advance by `elapsed_s` wall-clock seconds, but stop at the next state change so that it is drawn."""
        if self.is_paused or self.is_stopped:
            return
        self._record_frame(elapsed_s)
        elapsed_s = min(elapsed_s, MAX_FRAME_S)
        lap_s = FAST_LAP_S if self.speed > 1 else LAP_S
        self.token_laps += elapsed_s / lap_s
        self._due_ns += round(elapsed_s * self.speed * SECOND)
        self._unchanged_s += elapsed_s
        while self._due_ns >= TICK_NS:
            self._due_ns -= TICK_NS
            has_changed = self.tick()
            if has_changed:
                self._due_ns = 0
        if self._unchanged_s > IDLE_PAUSE_S:
            self.set_paused(True)

    def _record_frame(self, elapsed_s: float) -> None:
        """Record the frame if it was late, and discard old records of late frames."""
        self._real_time_s += elapsed_s
        memory_s = _LAG_MEMORY_S + elapsed_s
        self._late_frames_s = [at_s for at_s in self._late_frames_s if self._real_time_s - at_s < memory_s]
        if elapsed_s > MAX_FRAME_S:
            self._late_frames_s.append(self._real_time_s)

    def skip_job(self) -> Job[None]:
        """Return a job that runs until the next state change, or for one second if all clusters are healthy."""
        start_ns = self.now_ns
        limit_ns = SECOND if self.is_healthy else LONGEST_STALL_NS
        self._unchanged_s = 0.0
        while not self.is_stopped and self.now_ns - start_ns < limit_ns:
            has_changed = self.tick()
            if has_changed:
                return
            yield (self.now_ns - start_ns) / limit_ns

    def replay_job(self, toggle_times_ns: Sequence[int], until_ns: int) -> Job[None]:
        """Return a job that takes a new run to `until_ns`, and stalls or releases the disk at the given times."""
        while True:
            for _ in range(toggle_times_ns.count(self.now_ns)):
                self.toggle_disk()
            if self.now_ns >= until_ns:
                return
            self.tick()
            yield self.now_ns / until_ns

    def tick(self) -> bool:
        """Simulate one tick, and return whether the state changed or the clock stopped."""
        before = self._situation
        self.now_ns += TICK_NS
        for cluster in self.clusters:
            cluster.run_until(self.now_ns)
        has_changed = self._situation != before or self.is_stopped
        if has_changed:
            self._unchanged_s = 0.0
        return has_changed
