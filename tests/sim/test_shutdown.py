"""Tests that a shutdown ends after the timeouts in the unit files."""

from pathlib import Path

import pytest

from tests.sim.runs import find_events, run_cluster, run_faults, seconds
from totemviz.events.events import LrmStateChanged, NodeBooted, NodeFenced, NodePoweredOff, ProcessKilled
from totemviz.events.status import State, Status
from totemviz.session.storage.serialize import restore_session
from totemviz.sim.interventions import CutPower, PauseProcess, RestartService, ShutDownNode
from totemviz.sim.scenario_files import load_scenario
from totemviz.sim.world import World


def list_times_s(world: World, body: type) -> list[int]:
    return [round(event.time_ns / 1e9) for event, _ in find_events(world.timeline, body)]


def list_timeouts(world: World) -> list[tuple[int, str]]:
    reports = find_events(world.timeline, Status)
    return [(round(event.time_ns / 1e9), body.detail) for event, body in reports if body.state is State.STOP_TIMED_OUT]


def pause(process: str, at_s: float = 3, duration_s: float = 3600) -> PauseProcess:
    return PauseProcess(at=seconds(at_s), node=3, process=process, duration=seconds(duration_s))


SHUTDOWN = ShutDownNode(at=seconds(5), node=3)


@pytest.mark.slow
@pytest.mark.parametrize("others", [[], [RestartService(at=seconds(30), node=3, process="corosync")]])
def test_hung_corosync_is_killed_after_two_default_timeouts(others):
    world = run_cluster(200, pause("corosync"), SHUTDOWN, *others)
    assert list_timeouts(world) == [(5 + 10 + 180, "corosync")]  # pmxcfs can't leave its groups, so it times out first.
    assert list_times_s(world, NodePoweredOff) == [195]


@pytest.mark.slow
def test_hung_crm_is_killed_after_a_minute():
    faults = "pause node=3 process=pve-ha-crm duration=1h at=15s", "shutdown node=3 policy=failover at=16s"
    world = run_faults(100, *faults, ha=True)
    lrm_exit, _ = find_events(world.timeline, LrmStateChanged, 3)[-1]
    lrm_exit_s = lrm_exit.time_ns / 1e9
    assert list_timeouts(world) == [(round(lrm_exit_s + 60), "pve-ha-crm")]
    assert list_times_s(world, NodePoweredOff) == [round(lrm_exit_s + 60)]
    assert not list_times_s(world, NodeFenced)


def test_frozen_host_kills_no_daemon_that_had_no_chance_to_exit():
    world = run_cluster(260, pause("corosync", duration_s=20), SHUTDOWN, pause("host", at_s=16, duration_s=240))
    assert not list_timeouts(world)
    assert [body.process for _, body in find_events(world.timeline, ProcessKilled)] == ["pmxcfs"]
    assert list_times_s(world, NodePoweredOff) == [256]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "boots_s"),
    [
        ("disk_fault fault=stuck", []),
        ("pause process=pmxcfs duration=1h", [1880]),
    ],
)
def test_reboot_is_forced_after_30_minutes(fault, boots_s):
    world = run_faults(1890, f"{fault} node=1 at=5s", "shutdown node=1 reboot=true at=20s", nodes=1)
    assert list_timeouts(world) == [(1820, "pve-ha-lrm")]
    assert list_times_s(world, NodePoweredOff) == [1820]
    assert list_times_s(world, NodeBooted) == boots_s


@pytest.mark.slow
def test_reboot_that_version_2_5_saved_opens_whole_and_keeps_its_event_ids_and_step_counts():
    session = restore_session(*load_scenario(Path(__file__).parent / "data" / "reboot-saved-by-2.5.toml"))
    reboot, power_loss = session.scenario.interventions
    assert (type(reboot), reboot.at, reboot.node, reboot.reboot) == (ShutDownNode, seconds(25), 1, True)
    assert (type(power_loss), power_loss.at, power_loss.node) == (CutPower, seconds(225), 2)
    assert session.cursor_time_ns == seconds(227)

    assert list_times_s(session.world, NodePoweredOff) == [40, 225]
    assert list_times_s(session.world, NodeBooted) == [100]
    assert not list_times_s(session.world, NodeFenced)
    assert session.cursor.state.guests["vm:110"].runs_on == (1,)
    assert not session.restore_warning
