"""Branches: runs that are the same up to an event and differ from there, because somebody changed the past.

A branch is a scenario with its interventions, and the timeline that came of it. Timelines of a family share their
common events; the world behind a branch is made again up to there (it is deterministic).
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from totemviz.debugger.cursor import Cursor
from totemviz.session.jobs import Instalments, making_again
from totemviz.trace.timeline import Timeline

if TYPE_CHECKING:
    from totemviz.corosync.conf import CorosyncConf
    from totemviz.sim.scenario import Scenario

NAME_MAX = 48


class Branch:
    """One run of a family. ``forked_at`` is the last event it shares with its parent, -1 for a run of its own.

    ``opened_by_deed``: somebody changed the past, and that is where it begins; without that deed it is its parent.
    """

    opened_by_deed = False

    def __init__(self, name: str, conf: CorosyncConf, scenario: Scenario, parent: Branch | None = None) -> None:
        from totemviz.sim.world import World  # noqa: PLC0415 - a world has sixty modules, and the first frame comes before it

        self.name = name
        self.conf = conf
        self.scenario = scenario
        self.parent = parent
        self.forked_at = -1
        self.timeline = Timeline()
        self.cursor = Cursor(self.timeline)
        self.world = World(scenario, conf, self.timeline)
        """The world at the end of the timeline."""

    @classmethod
    def forking(cls, name: str, parent: Branch, scenario: Scenario, position: int) -> Instalments[Branch]:
        """A branch that shares the parent's events up to ``position``: the run up to there is made again.

        The parent's scenario up to there and ``scenario`` must be the same. What happened at one moment cannot be
        parted, so the branch may hold a few more of the parent's events; its cursor stands at ``position``.
        """
        branch = cls.__new__(cls)
        branch.name, branch.conf, branch.scenario, branch.parent = name, parent.conf, scenario, parent
        branch.world = yield from making_again(scenario, parent.conf, position + 1)
        branch.timeline = branch.world.timeline = parent.timeline.forked(branch.world.events)
        branch.forked_at = len(branch.timeline) - 1
        branch.cursor = parent.cursor.forked(branch.timeline, position)
        return branch

    def recipe(self) -> Scenario:
        """The scenario that gives this run again."""
        return self.world.scenario_until(len(self.timeline))


class Family:
    """All branches of a session in the order they were opened, and the one that is looked at."""

    def __init__(self, root: Branch) -> None:
        self.branches = [root]
        self.current = root

    def add(self, branch: Branch) -> None:
        """Take a branch in, under a name of its own."""
        branch.name = self.free_name(branch.name)
        self.branches.append(branch)

    def remove(self, branch: Branch) -> None:
        """Forget a branch. Raises ValueError for the one that is looked at, and for one that has branches itself."""
        if branch is self.current:
            raise ValueError(f"“{branch.name}” is on screen; go to another branch first")
        if self.children(branch):
            raise ValueError(f"other branches begin in “{branch.name}”; forget those first")
        self.branches.remove(branch)

    def children(self, branch: Branch | None) -> list[Branch]:
        """The branches that begin in this one; of None: those that begin nowhere."""
        return [other for other in self.branches if other.parent is branch]

    def tree(self, parent: Branch | None = None, depth: int = 0) -> Iterator[tuple[int, Branch]]:
        """(depth, branch) of all below one, every branch below its parent, in the order they were opened."""
        for branch in self.children(parent):
            yield depth, branch
            yield from self.tree(branch, depth + 1)

    def free_name(self, wanted: str) -> str:
        """The name, with a number if it is taken, cut to ``NAME_MAX`` characters."""
        wanted = " ".join(wanted.split()) or "branch"
        wanted = wanted if len(wanted) <= NAME_MAX else f"{wanted[: NAME_MAX - 1]}…"
        taken = {branch.name for branch in self.branches}
        name, number = wanted, 1
        while name in taken:
            number += 1
            name = f"{wanted[: NAME_MAX - 4]} {number}"
        return name
