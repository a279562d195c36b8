"""Live tasks: the tasks of lesson steps that run on a screen with its own clock, instead of in the simulator.

On the stall screen, the *victim* is the node whose disk stalls, and the *witness* is a healthy node that keeps writing.
In the disk race, the same backup runs on several types of system disk, and the learner can add another disk.
"""

from collections.abc import Callable, Sequence
from enum import StrEnum
from typing import Literal, NamedTuple

import msgspec

from totemviz.activities.dials.cache import RunCache
from totemviz.activities.dials.dial import find_dial
from totemviz.activities.dials.disks import is_fenced
from totemviz.activities.dials.experiment import DialExperiment
from totemviz.activities.event_patterns import LessonFieldError
from totemviz.activities.stall.cluster import VICTIM, WITNESS, StallCluster
from totemviz.activities.stall.disk_chain import Stage
from totemviz.activities.stall.run import BOTH_MODELS, LONGEST_STALL_NS, StallRun
from totemviz.events.events import FileSystem
from totemviz.events.status import State
from totemviz.jobs import Job, run_job
from totemviz.sim.host.threads import HostModel
from totemviz.units import SECOND

DISK_DIAL = "system-disk"
"""The name of the dial whose results the disk race shows."""
SLOW_DISK = "1000 fsyncs/s and 5 MB/s"
"""A disk that is slow enough to cause its node to be fenced."""
NOTICEABLE_WAIT_NS = SECOND // 2
MIN_WATCHING_NS = 4 * SECOND
"""How long the learner watches a stall, even if pmxcfs blocks sooner."""
ENDURED_STALL_NS = 60 * SECOND
"""How long the learner watches a stall that a node survives. The run hasn't ended by then, so the token is drawn."""
CLOSE_CALL_NS = 10 * SECOND
"""A release counts as a close call if less than this much time remains on the countdown."""

TOO_EARLY = "You released the disk too early. Try again."
NOT_FENCED = "That disk's node wasn't fenced. Try a lower write speed."
TOO_LATE = "It is too late now. Press {key:lesson.back} to try again."


class Goal(StrEnum):
    """The condition that completes a live task. The guide "Write a lesson" describes each goal."""

    STUCK = "stuck"
    BLOCKED = "blocked"
    ENDURED = "endured"
    RESCUED = "rescued"
    REMOVED = "removed"
    REJOINED = "rejoined"
    CLOSE_CALL = "close-call"
    ENDED = "ended"
    RACED = "raced"
    FENCED = "fenced"


_SUBTASKS = {
    Goal.REJOINED: "Press {key:fault} to release the disk.",
    Goal.RACED: "Press {key:fault} to start a backup on every disk.",
    Goal.FENCED: "",
}
"""The first instruction for each goal that doesn't begin with stalling the disk."""


class LiveSetup(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The `live` table of a lesson step.

    Attributes:
        show: The host model of the cluster, `both` for two clusters, or `disks` for the disk race.
        until: The goal of the task.
        ha: Whether the clusters have HA-managed guests.
        filesystem: The file system of the cluster with the measured model.
        continues: Whether the step begins where the previous step ended.
        survival: Whether the chart that compares the file systems appears when the task is done.
    """

    show: Literal["article", "measured", "both", "disks"]
    until: Goal
    ha: bool = False
    filesystem: FileSystem = FileSystem.EXT4
    continues: bool = False
    survival: bool = False

    @property
    def subtask(self) -> str:
        """The instruction to start or end the fault, or "" if there is none. It precedes the step's own task."""
        return _SUBTASKS.get(self.until, "Press {key:fault} to stall the disk.")

    @property
    def clusters(self) -> tuple[str, bool, FileSystem]:
        """The values that two steps must share if one continues the other."""
        return self.show, self.ha, self.filesystem

    @property
    def is_race(self) -> bool:
        """Whether the step shows the disk race, rather than the stall screen."""
        return self.show == "disks"

    @property
    def models(self) -> tuple[HostModel, ...]:
        """The host model of each cluster. The step must not show the disk race."""
        return BOTH_MODELS if self.show == "both" else (HostModel(self.show),)

    def create_run(self) -> StallRun:
        """Return a new run for the stall screen. The step must not show the disk race."""
        return StallRun(self.models, self.filesystem, has_ha=self.ha)


def _is_write_hanging(cluster: StallCluster, nodeid: int) -> bool:
    last_write = cluster.list_writes(nodeid)[-1]
    return not last_write.is_finished and cluster.now_ns - last_write.started_ns >= NOTICEABLE_WAIT_NS


def _has_waited_for_token(cluster: StallCluster) -> bool:
    return cluster.chain.is_token_stuck and _is_write_hanging(cluster, WITNESS)


def _has_waited_for_disk(cluster: StallCluster) -> bool:
    if not cluster.chain.is_pmxcfs_blocked or not cluster.chain.is_disk_stalled:
        return False
    has_watched = cluster.list_stalls()[-1].get_duration_ns(cluster.now_ns) >= MIN_WATCHING_NS
    return has_watched and cluster.chain.queued > 0 and _is_write_hanging(cluster, VICTIM)


def _has_endured_stall(cluster: StallCluster) -> bool:
    if not cluster.chain.is_disk_stalled or not cluster.chain.is_circulating:
        return False
    return cluster.list_stalls()[-1].get_duration_ns(cluster.now_ns) >= ENDURED_STALL_NS


def _can_write(cluster: StallCluster, nodeid: int) -> bool:
    """Return whether a client's last two writes have succeeded."""
    return all(write.succeeded for write in cluster.list_writes(nodeid)[-2:])


def _continues_without_victim(cluster: StallCluster) -> bool:
    return cluster.chain.stage is Stage.REMOVED and _can_write(cluster, WITNESS)


def _has_survived_timeout(cluster: StallCluster) -> bool:
    """Return whether the countdown to the victim's removal was stopped after the token had timed out."""
    rescue = cluster.rescue
    if rescue is None or rescue.countdown.token_timeout_ns is None:
        return False
    return rescue.time_ns > rescue.countdown.token_timeout_ns and _has_timed_out(cluster)


def _has_timed_out(cluster: StallCluster) -> bool:
    return State.TOKEN_TIMEOUT in cluster.list_dominoes()


def _was_removed(cluster: StallCluster) -> bool:
    return State.REMOVED in cluster.list_dominoes()


def _has_rejoined(cluster: StallCluster) -> bool:
    return cluster.chain.stage is Stage.HEALTHY and _was_removed(cluster) and _can_write(cluster, VICTIM)


def _is_near_expiry(cluster: StallCluster) -> bool:
    watchdog = cluster.chain.watchdog
    return watchdog is not None and watchdog.end_ns - cluster.now_ns < CLOSE_CALL_NS


def _had_close_call(cluster: StallCluster) -> bool:
    return cluster.rescue is not None and cluster.rescue.margin_ns < CLOSE_CALL_NS


type _Test = Callable[[StallCluster], bool]


class _Rule(NamedTuple):
    """The tests for one goal. Each test applies to the cluster that has the host model `model`.

    Attributes:
        is_met: Whether the goal is reached.
        should_release: Whether it is time to release the disk.
        is_missed: Whether the task must be restarted before it can be completed.
    """

    model: HostModel
    is_met: _Test
    should_release: _Test = lambda _: False
    is_missed: _Test = lambda cluster: cluster.chain.is_doomed


_RULES = {
    Goal.STUCK: _Rule(HostModel.ARTICLE, _has_waited_for_token),
    Goal.BLOCKED: _Rule(HostModel.MEASURED, _has_waited_for_disk),
    Goal.ENDURED: _Rule(HostModel.MEASURED, _has_endured_stall),
    Goal.RESCUED: _Rule(
        HostModel.ARTICLE, _has_survived_timeout, should_release=_has_timed_out, is_missed=_was_removed
    ),
    Goal.REMOVED: _Rule(HostModel.ARTICLE, _continues_without_victim),
    Goal.REJOINED: _Rule(HostModel.ARTICLE, _has_rejoined, should_release=_was_removed),
    Goal.CLOSE_CALL: _Rule(HostModel.MEASURED, _had_close_call, should_release=_is_near_expiry),
}


def validate_live_setup(setup: LiveSetup, previous: LiveSetup | None) -> None:
    """Raise `LessonFieldError` if a goal can't be reached. `previous` is the previous step's setup, or None."""
    has_race_goal = setup.until in (Goal.RACED, Goal.FENCED)
    if setup.is_race != has_race_goal:
        raise LessonFieldError(("until",), 'Use show = "disks" together with the goal "raced" or "fenced".')
    if setup.is_race and setup.ha:
        raise LessonFieldError(("ha",), "The race always has HA. Remove ha from this table.")
    rule = _RULES.get(setup.until)
    if rule is not None and rule.model not in setup.models:
        raise LessonFieldError(("show",), f'The goal "{setup.until}" needs show = "{rule.model.value}".')
    if setup.until is Goal.CLOSE_CALL and not setup.ha:
        raise LessonFieldError(("until",), 'The goal "close-call" needs a watchdog. Add ha = true.')
    if setup.filesystem is not FileSystem.EXT4 and setup.show not in ("measured", "both"):
        raise LessonFieldError(("filesystem",), 'A file system needs show = "measured" or "both".')
    if setup.survival and not (setup.ha and HostModel.MEASURED in setup.models):
        raise LessonFieldError(("survival",), 'The survival chart needs ha = true, and show = "measured" or "both".')
    has_same_clusters = previous is not None and previous.clusters == setup.clusters
    if setup.continues and not has_same_clusters:
        raise LessonFieldError(("continues",), "The previous step must have a live table with the same clusters.")


class StallTask:
    """A task on the stall screen. `previous` is the completed task whose run this task continues, or None."""

    def __init__(self, setup: LiveSetup, previous: StallTask | None = None) -> None:
        self._setup = setup
        self._previous = previous
        self._rule = _RULES.get(setup.until)
        self._adopt(previous.run if previous else setup.create_run())

    def _adopt(self, run: StallRun) -> None:
        self.run = run
        self.start_ns = run.now_ns
        run.ends_at_rescue = False  # The task decides when the clock stops.
        run.should_compare = lambda: self._setup.survival and self.is_done

    @property
    def is_done(self) -> bool:
        """Whether the goal is reached."""
        if self._rule is None:  # The goal is the end of the run.
            return self.run.has_ended and self.run.is_stalled
        return self._rule.is_met(self.run.get_cluster(self._rule.model))

    @property
    def is_subtask_done(self) -> bool:
        """Whether the learner has followed `LiveSetup.subtask`. A stall counts until the cluster has recovered."""
        if self._setup.until is Goal.REJOINED:
            return not self.run.is_stalled
        return not self.run.is_healthy

    @property
    def feedback(self) -> str:
        """The advice (with key placeholders) if the disk was released too early or too late. Otherwise, ""."""
        run = self.run
        rule = self._rule
        is_over = run.has_ended and not run.can_toggle
        has_missed_goal = rule is not None and rule.is_missed(run.get_cluster(rule.model))
        if is_over or has_missed_goal:
            return TOO_LATE
        has_released = run.released_ns is not None and run.released_ns >= self.start_ns
        has_settled = run.is_healthy or run.has_ended
        return TOO_EARLY if has_released and has_settled else ""

    def restart(self) -> None:
        """Go back to the start of the task."""
        if self._previous is None:
            self._adopt(self._setup.create_run())
        else:
            run_job(self._previous.solve_job())
            self._adopt(self._previous.run)

    def resume(self, run: StallRun, start_ns: int) -> None:
        """Continue in another run of the same clusters, in which the task began at `start_ns`."""
        self._adopt(run)
        self.start_ns = start_ns

    def solve_job(self) -> Job[None]:
        """Return a job that restarts and completes the task. The job yields its progress after each tick."""
        self.restart()
        run = self.run
        rule = self._rule
        if not run.is_stalled:
            run.toggle_disk()
        limit_ns = 2 * LONGEST_STALL_NS
        while not self.is_done and run.now_ns - self.start_ns < limit_ns:
            if run.is_stalled and rule is not None and rule.should_release(run.get_cluster(rule.model)):
                run.toggle_disk()
            run.tick()
            yield (run.now_ns - self.start_ns) / limit_ns


class RaceTask:
    """A task in the disk race. The race doesn't begin until the learner starts it."""

    def __init__(self, setup: LiveSetup, previous: RaceTask | None = None) -> None:
        self._setup = setup
        if previous is None:
            self.experiment = DialExperiment(find_dial(DISK_DIAL), cache=RunCache())
            self.experiment.race_ns = 0
        else:
            self.experiment = previous.experiment

    @property
    def is_done(self) -> bool:
        """Whether the goal is reached."""
        if self._setup.until is Goal.RACED:
            return self.experiment.is_race_over
        return any(chain.is_final and is_fenced(chain) for chain in self.experiment.custom_chains)

    @property
    def feedback(self) -> str:
        """The advice if the learner's disk didn't cause its node to be fenced. Otherwise, ""."""
        return NOT_FENCED if any(chain.is_final for chain in self.experiment.custom_chains) else ""

    @property
    def is_subtask_done(self) -> bool:
        """Whether the race has started."""
        return self.experiment.has_race_started

    def solve_job(self) -> Job[None]:
        """Return a job that finishes the race, and adds and simulates a slow disk if that is the goal."""
        self.experiment.race_ns = None
        if self._setup.until is Goal.FENCED:
            self.experiment.set_own_value(SLOW_DISK)
            chain = self.experiment.chain
            while not chain.is_final:
                chain.advance()
                yield (len(chain.runs) + chain.progress) / chain.run_count


type LiveTask = StallTask | RaceTask


class LiveTasks:
    """The live tasks of one attempt at a lesson. The constructor takes the `live` table of each step, or None."""

    def __init__(self, setups: Sequence[LiveSetup | None]) -> None:
        self._setups = setups
        self._tasks: dict[int, LiveTask] = {}

    def get(self, index: int) -> LiveTask | None:
        """Return the task of the step at `index`, creating it on first use, or None if the step isn't live."""
        setup = self._setups[index]
        if setup is not None and index not in self._tasks:
            previous = self._get_completed(index - 1) if setup.continues else None
            if setup.is_race:
                self._tasks[index] = RaceTask(setup, previous if isinstance(previous, RaceTask) else None)
            else:
                self._tasks[index] = StallTask(setup, previous if isinstance(previous, StallTask) else None)
        return self._tasks.get(index)

    def _get_completed(self, index: int) -> LiveTask | None:
        """Return the task of an earlier step. Live runs aren't saved, so a resumed lesson solves the task again."""
        is_resumed = index not in self._tasks
        task = self.get(index)
        if task is not None and is_resumed:
            run_job(task.solve_job())
        return task
