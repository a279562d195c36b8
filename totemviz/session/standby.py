"""A second simulation that follows the user's run at a distance, so that a new branch needs only a short replay.

A `World` can't be copied, because it has running generators and open SQLite connections. Without a standby, an undo or
an action in the past must therefore repeat the run from its start. The standby does most of that work in advance.
"""

from typing import TYPE_CHECKING

from totemviz.events.timeline import NullTimeline
from totemviz.session.world_jobs import run_world_job
from totemviz.units import SECOND

if TYPE_CHECKING:
    from totemviz.protocols.corosync.conf import CorosyncConf
    from totemviz.sim.scenario import Scenario
    from totemviz.sim.world import World

STANDBY_LAG_NS = 60 * SECOND
"""How far the standby stays behind the cursor. It can't go back, so the user needs room to step back."""


class Standby:
    """Keeps a `World` for the cluster `conf` that is partway through a run. Call `follow` while the user is idle."""

    def __init__(self, conf: CorosyncConf) -> None:
        self._conf = conf
        self._world: World | None = None

    def follow(self, scenario: Scenario, cursor_ns: int) -> bool:
        """Simulate a few milliseconds of the run that `scenario` reproduces, and return whether more work remains.

        `cursor_ns` is the virtual time at the cursor.
        """
        # Stay behind the user's last action, for an undo. If it is early in the run, a full replay is short anyway.
        actions = (action for action in scenario.interventions if action.was_applied and not action.scripted)
        recent_ns = [int(action.at) for action in actions if cursor_ns // 2 < action.at <= cursor_ns]
        target_ns = max(recent_ns, default=cursor_ns) - STANDBY_LAG_NS
        if target_ns <= 0:
            return False
        world = self.take(scenario, cursor_ns)
        self.close()  # A world that remains is past the cursor, or on another branch.
        self._world = world
        return next(run_world_job(world, target_ns), None) is not None

    def close(self) -> None:
        """Discard the world, and free its disks. The next call to `follow` starts over."""
        if self._world is not None:
            self._world.close_disks()
            self._world = None

    def take(self, scenario: Scenario, time_ns: int) -> World:
        """Return a world that runs `scenario`, discards its events, and hasn't reached the virtual time `time_ns`.

        Reuse the standby's world if possible. Otherwise, create a new world. The caller owns the returned world.
        """
        from totemviz.sim.world import World  # noqa: PLC0415 - slow to import, and not needed for the first frame

        world = self._world
        if world is None or world.now_ns >= time_ns or not world.try_switch_scenario(scenario):
            return World(scenario, self._conf, NullTimeline())
        self._world = None
        return world
