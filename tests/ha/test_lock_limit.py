"""Tests that work under a cluster-wide lock is aborted after 60 s (`PVE/Cluster.pm: $cfs_lock`)."""

import pytest

from tests.sim.runs import find_events, run_cluster, seconds
from totemviz.events import events as ev
from totemviz.protocols.totem.effects import Log
from totemviz.sim import interventions as do
from totemviz.sim.host import pve_commands
from totemviz.sim.scenario import HaSpec

ERROR = "'domain-ha'-locked command timed out - aborting"


@pytest.mark.parametrize(("duration_s", "slept_s", "is_aborted"), [(59, 59, False), (300, 60, True)])
def test_alarm_cuts_the_creation_of_a_disk_short(duration_s, slept_s, is_aborted):
    steps = []

    def read_clock_ns():
        return sum(step.delay_ns for step in steps if isinstance(step, pve_commands.SleepStep))

    process = pve_commands.ClientProcess({}.get, 1, "pve1", 0, 0, read_clock_ns)
    program = pve_commands.create_guest(
        process, pve_commands.GuestRef(100, "qemu", "pve1"), b"", "a", seconds(duration_s)
    )
    steps.append(next(program))
    with pytest.raises(StopIteration) as end:
        while True:
            steps.append(program.send(0))
    assert read_clock_ns() == seconds(slept_s)
    assert (end.value.value < 0) == is_aborted
    assert pve_commands.LockCall("delete", "priv/lock/storage-a") in steps


def pause_pmxcfs_while_saving(world, path):
    """Run until node 1 begins to save `path`, pause its pmxcfs for 61 s, and run until just after the pause."""
    seen = len(world.timeline)
    while not any(
        isinstance(event.body, ev.SystemCallMade) and event.body.path.startswith(f"{path}.tmp")
        for event in world.timeline[seen:]
    ):
        seen = len(world.timeline)
        assert world.step()
    world.intervene(do.PauseProcess(node=1, process="pmxcfs", duration=seconds(61)))
    world.run_until(world.now_ns + seconds(62))


@pytest.mark.slow
def test_ha_manager_is_aborted_when_its_blocked_write_returns():
    world = run_cluster(
        4.9, do.RunHaManager(at=seconds(5), node=1, command="add vm:110"), ha=HaSpec((1,), managed=False)
    )
    pause_pmxcfs_while_saving(world, "ha/resources.cfg")
    assert [body.answer for _, body in find_events(world.timeline, ev.ToolAnswered)] == [ERROR]
    assert [body.failed for _, body in find_events(world.timeline, ev.WriteFinished) if body.is_requested] == [True]
    read_file = world.hosts[2].processes.read_file
    assert not read_file("ha/resources.cfg")
    assert read_file("priv/lock/domain-ha") is None


@pytest.mark.slow
def test_master_gives_up_its_round_when_its_blocked_write_returns():
    world = run_cluster(5, ha=HaSpec((2,)))
    pause_pmxcfs_while_saving(world, "ha/crm_commands")
    assert f"got unexpected error - {ERROR}" in [body.text for _, body in find_events(world.timeline, Log, 1)]
    assert world.hosts[2].processes.read_file("priv/lock/domain-ha") is None
