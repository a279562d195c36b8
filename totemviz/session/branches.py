"""Branches of a simulation, which share their history up to an event and then diverge.

A branch consists of a scenario and the timeline that it produced. Branches share the event objects that they have in
common. A new branch gets its simulation state by replaying the scenario up to the fork.
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from totemviz.events.timeline import Timeline
from totemviz.jobs import Job
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.steps.step import Moment
from totemviz.session.standby import Standby
from totemviz.session.world_jobs import replay_job

if TYPE_CHECKING:
    from totemviz.protocols.corosync.conf import CorosyncConf
    from totemviz.sim.scenario import Scenario

MAIN_BRANCH_NAME = "main"
MAX_BRANCH_NAME_LENGTH = 48
_MAX_NUMBERED_NAME_LENGTH = MAX_BRANCH_NAME_LENGTH - len(" 999")


class Branch:
    """One run of a simulation, with its own timeline and cursor.

    The constructor creates a run that hasn't started. To continue from an event of another branch, use `fork_job`.

    Attributes:
        forked_at: The ID of the last event shared with the parent, or -1 if none is shared.
        created_by_intervention: Whether the branch was created by an intervention in the past. Undoing that
            intervention returns to the parent.
        is_what_if: Whether the branch is a rerun without one intervention. Later interventions don't rename it.
        left_at_ns: The virtual time at the cursor when the session last switched to another branch.
        name: The name that the user sees, which is unique within a session.
        conf: The corosync.conf of the simulated cluster.
        scenario: The scenario that the run started with.
        parent: The branch from which this branch was derived, or None for the first branch.
        idle_steps: The steps of an idle ring that the user has gone through one by one. A chapter keeps only these.
    """

    created_by_intervention = False
    is_what_if = False
    left_at_ns = 0

    def __init__(
        self,
        name: str,
        conf: CorosyncConf,
        scenario: Scenario,
        parent: Branch | None = None,
        timeline: Timeline | None = None,
    ) -> None:
        from totemviz.sim.world import World  # noqa: PLC0415 - slow to import, and not needed for the first frame

        self.name = name
        self.conf = conf
        self.scenario = scenario
        self.parent = parent
        self.forked_at = -1
        self.idle_steps: set[Moment] = set()
        self.timeline = Timeline() if timeline is None else timeline
        self.cursor = Cursor(self.timeline)
        self.world = World(scenario, conf, self.timeline)
        """The simulation state at the end of the timeline."""

    @classmethod
    def fork_job(cls, name: str, parent: Branch, scenario: Scenario, position: int, standby: Standby) -> Job[Branch]:
        """Return a job that creates a branch by replaying its parent up to an event.

        The replay can stop only between simulation steps or between the stages of a token visit, so the branch might
        include a few of the parent's events after `position`.

        Args:
            name: The name of the new branch.
            parent: The branch to replay, which isn't changed.
            scenario: The scenario of the new branch. It must match the parent's scenario up to the fork.
            position: The ID of the event at which to fork. The new branch's cursor is placed there.
            standby: Supplies the world that is replayed.

        Yields:
            The progress, from 0 to 1. The work happens only while the job is iterated.
        """
        branch = cls.__new__(cls)  # The constructor would create a second `World`.
        branch.name = name
        branch.conf = parent.conf
        branch.scenario = scenario
        branch.parent = parent
        branch.idle_steps = set()
        fork_ns = parent.timeline[position].time_ns if position >= 0 else 0
        branch.world = standby.take(scenario, fork_ns)
        yield from replay_job(branch.world, position + 1, fork_ns)
        branch.timeline = parent.timeline.fork(branch.world.event_count)
        branch.world.timeline = branch.timeline
        branch.forked_at = len(branch.timeline) - 1
        branch.cursor = parent.cursor.fork(branch.timeline, position)
        return branch

    @property
    def is_fork(self) -> bool:
        """Whether the branch shares events with its parent."""
        return self.forked_at >= 0

    @property
    def has_own_intervention(self) -> bool:
        """Whether the user has intervened on this branch since it was forked."""
        return any(not applied.scripted and applied.after_event >= self.forked_at for applied in self.world.applied)

    def find_last_shared_id(self, other: Branch) -> int:
        """Return the ID of the last event that this branch has in common with another, or -1 if there is none."""
        others = dict(other._iter_ancestry())
        return next((min(last_id, others[branch]) for branch, last_id in self._iter_ancestry() if branch in others), -1)

    def _iter_ancestry(self) -> Iterator[tuple[Branch, int]]:
        """Yield this branch and then its ancestors, each with the ID of the last event that this branch has of it."""
        branch: Branch | None = self
        last_id = len(self.timeline) - 1
        while branch is not None:
            yield branch, last_id
            last_id = min(last_id, branch.forked_at)
            branch = branch.parent

    def to_scenario(self) -> Scenario:
        """Return a scenario that reproduces this branch, including the user's interventions."""
        return self.world.get_scenario_until(len(self.timeline))


class BranchTree:
    """The branches of a session in creation order, and the branch that is currently shown.

    The constructor takes the root branch, which is also the first current branch.
    """

    def __init__(self, root: Branch) -> None:
        self.branches = [root]
        self.current = root
        self.previous: Branch | None = None
        """The branch that the session has left most recently, or None if a later action has outdated it."""
        self.redo_stack: list[tuple[Branch, Moment]] = []
        """The places that an undo, a what-if run, or a clean start has left, oldest first."""

    def add(self, branch: Branch) -> None:
        """Add a branch, and rename it if its name is already in use."""
        branch.name = self.make_unique_name(branch.name)
        self.branches.append(branch)

    def remove(self, branch: Branch) -> None:
        """Remove a branch. Raise `ValueError` if it is the current branch or has children."""
        if branch is self.current:
            raise ValueError(f"“{branch.name}” is the current branch. Switch to another branch first.")
        if self.children(branch):
            raise ValueError(f"Other branches are based on “{branch.name}”. Delete those first.")
        self.branches.remove(branch)
        if branch is self.previous:
            self.previous = None

    def children(self, branch: Branch | None) -> list[Branch]:
        """Return the direct children of a branch, or the root branches if `branch` is None."""
        return [other for other in self.branches if other.parent is branch]

    def walk(self, parent: Branch | None = None, depth: int = 0) -> Iterator[tuple[int, Branch]]:
        """Yield a (depth, branch) pair for each descendant of a branch, depth first and in creation order.

        Args:
            parent: The branch whose descendants to yield, or None for all branches.
            depth: The depth to report for the direct children of `parent`.
        """
        for branch in self.children(parent):
            yield depth, branch
            yield from self.walk(branch, depth + 1)

    def make_unique_name(self, requested: str) -> str:
        """Return a branch name that isn't in use, by appending a number to `requested` if needed.

        Whitespace is collapsed, and a name is truncated to `MAX_BRANCH_NAME_LENGTH` characters. An empty name becomes
        "branch".
        """
        requested = " ".join(requested.split()) or "branch"
        if len(requested) > MAX_BRANCH_NAME_LENGTH:
            requested = f"{requested[: MAX_BRANCH_NAME_LENGTH - 1]}…"
        taken = {branch.name for branch in self.branches}
        name = requested
        number = 1
        while name in taken:
            number += 1
            name = f"{requested[:_MAX_NUMBERED_NAME_LENGTH]} {number}"
        return name
