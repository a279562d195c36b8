"""Tests that the timers derived from a timeline match those of the simulated daemons."""

from collections import Counter
from random import Random

import pytest

from tests.model.state.runs import make_busy_world
from tests.sim.runs import run_cluster
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.state.queries.timers import list_running_timers
from totemviz.protocols.totem.effects import TotemTimer
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import Scenario, build_cluster_conf
from totemviz.sim.world import World
from totemviz.units import MS, SECOND, Duration

ALL_TIMERS = (
    TotemTimer.TOKEN_LOSS,
    TotemTimer.TOKEN_RETRANSMIT,
    TotemTimer.HOLD_RETRANSMIT,
    TotemTimer.JOIN,
    TotemTimer.CONSENSUS,
    TotemTimer.TOKEN_WARNING,
    TotemTimer.STARTUP,
)
APPROXIMATE_TIMERS = (TotemTimer.TOKEN_RETRANSMIT, TotemTimer.HOLD_RETRANSMIT)
EXACT_TIMERS = [name for name in ALL_TIMERS if name not in APPROXIMATE_TIMERS]
"""Timers that are exact even while a handler waits for a disk, and in the rotation after a hold."""

UNTIL_NS = 20_000_000_000
LATE_PARTITION = do.CutLinks(at=Duration(16 * SECOND), nodes=(2,))
"""Keeps the join and consensus timers running for long enough to be sampled."""


def make_faulty_world(model: HostModel) -> World:
    """Create a world with faults that delay timers: stalled disks, paused processes, and a partition."""

    def at(second: float) -> Duration:
        return Duration(round(second * SECOND))

    scenario = Scenario(
        host_model=model,
        disks={"3": "usb-stick"},
        interventions=(
            do.WriteFile(at=at(2), node=1, path="{n}", count=40, interval=Duration(30 * MS)),
            do.StallDisk(at=at(2.5), node=3, duration=at(1.7)),
            do.PauseProcess(at=at(5), node=2, duration=at(2.9)),
            do.PauseProcess(at=at(11), node=1, process="host", duration=at(0.4)),
            do.CutLinks(at=at(12), nodes=(3,)),
            do.RestoreLinks(at=at(16)),
        ),
    )
    return World(scenario, build_cluster_conf(scenario))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("world", "names", "least"),
    [
        pytest.param(lambda: make_busy_world(LATE_PARTITION), ALL_TIMERS, 20, id="busy"),
        pytest.param(lambda: make_faulty_world(HostModel.MEASURED), EXACT_TIMERS, 4, id="troubled, measured"),
        pytest.param(
            lambda: make_faulty_world(HostModel.ARTICLE),
            EXACT_TIMERS,
            4,
            id="troubled, article",
            marks=pytest.mark.nightly,
        ),
    ],
)
def test_derived_deadlines_match_daemons(world, names, least):
    world = world()
    cursor = Cursor(world.timeline)
    seen = Counter()
    rng = Random(1)
    now_ns = 0
    while now_ns < UNTIL_NS:
        now_ns += rng.randrange(1_000_000, 28_000_000)
        world.run_until(now_ns)
        cursor.move_to(len(world.timeline) - 1)
        for nodeid, host in world.hosts.items():
            node = cursor.state.nodes[nodeid]
            derived = {timer.name: timer for timer in list_running_timers(node, cursor.state, world.timeline)}
            for name in names:
                real = host.processes.timers.get_deadline_ns("corosync", name) if host.daemon is not None else None
                timer = derived.pop(name, None)
                if name is TotemTimer.HOLD_RETRANSMIT and node.state != "OPERATIONAL":
                    continue  # The timer of the old ring can still be running, but isn't shown.
                lateness_ns = 200_000 if name is TotemTimer.CONSENSUS else 0  # This timer fires slightly late.
                assert (timer and timer.deadline_ns) == pytest.approx(real, abs=lateness_ns), (now_ns, nodeid, name)
                seen[name] += real is not None
            assert set(derived) <= {*ALL_TIMERS}
    assert min(seen[name] for name in names) >= least


def test_a_timer_of_unknown_length_is_not_listed(monkeypatch):
    timeline = run_cluster(6, do.CutPower(at=Duration(2 * SECOND), node=3)).timeline
    cursor = Cursor(timeline)
    cursor.move_to(len(timeline) - 1)
    state = cursor.state
    assert TotemTimer.JOIN in [timer.name for timer in list_running_timers(state.nodes[1], state, timeline)]
    monkeypatch.setattr(type(state), "get_timeout_ms", lambda *_: 0)
    assert TotemTimer.JOIN not in [timer.name for timer in list_running_timers(state.nodes[1], state, timeline)]
