"""The timers derived from the timeline are the timers that the simulated daemons really had running."""

from __future__ import annotations

from collections import Counter
from random import Random

import pytest

from tests.state.test_file_trees import busy_world
from totemviz.debugger.cursor import Cursor
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import Scenario, cluster_conf
from totemviz.sim.world import World
from totemviz.state.timers import timers_of
from totemviz.totem.effects import TotemTimer
from totemviz.units import MS, SECOND, Duration

NAMES = (
    TotemTimer.TOKEN_LOSS,
    TotemTimer.TOKEN_RETRANSMIT,
    TotemTimer.HOLD_RETRANSMIT,
    TotemTimer.JOIN,
    TotemTimer.CONSENSUS,
    TotemTimer.TOKEN_WARNING,
    TotemTimer.MERGE_DETECT,
    TotemTimer.STARTUP,
)
LATE = (TotemTimer.TOKEN_RETRANSMIT, TotemTimer.HOLD_RETRANSMIT, TotemTimer.MERGE_DETECT)
EXACT = [name for name in NAMES if name not in LATE]
"""Those that are right even in the middle of a handler that waits for a disk, or in the rotation after a hold."""

UNTIL_NS = 20_000_000_000


def troubled_world(model: HostModel) -> World:
    """Disks that stall, processes that stand still, a reload, a node cut off: whatever makes timers late."""

    def at(second: float) -> Duration:
        return Duration(round(second * SECOND))

    scenario = Scenario(
        host_model=model,
        disks={"3": "usb-stick"},
        interventions=(
            do.Write(at=at(2), node=1, path="{n}", count=40, every=Duration(30 * MS)),
            do.StallDisk(at=at(2.5), node=3, duration=at(1.7)),
            do.Pause(at=at(5), node=2, duration=at(2.9)),
            do.Pause(at=at(11), node=1, process="host", duration=at(0.4)),
            do.Cut(at=at(12), nodes=(3,)),
            do.Heal(at=at(16)),
        ),
    )
    return World(scenario, cluster_conf(scenario))


@pytest.mark.parametrize(
    ("world", "names", "least"),
    [
        pytest.param(busy_world, NAMES, 20, id="busy"),
        pytest.param(lambda: troubled_world(HostModel.MEASURED), EXACT, 4, id="troubled, measured"),
        pytest.param(lambda: troubled_world(HostModel.ARTICLE), EXACT, 4, id="troubled, article"),
    ],
)
def test_every_timer_has_the_deadline_it_really_has(world, names, least):
    world = world()
    cursor, seen, chance, now_ns = Cursor(world.timeline), Counter(), Random(1), 0
    while now_ns < UNTIL_NS:
        now_ns += chance.randrange(1_000_000, 40_000_000)
        world.run_until(now_ns)
        cursor.move_to(len(world.timeline) - 1)
        for nodeid, host in world.hosts.items():
            node = cursor.view.nodes[nodeid]
            told = {timer.name: timer for timer in timers_of(node, cursor.view, world.timeline, now_ns)}
            for name in names:
                real = host.processes.timers.deadline_ns("corosync", name) if host.daemon is not None else None
                timer = told.pop(name, None)
                assert (timer.deadline_ns if timer is not None else None) == real, (now_ns, nodeid, name)
                seen[name] += real is not None
            assert set(told) <= {*NAMES}
    assert min(seen[name] for name in names) >= least
