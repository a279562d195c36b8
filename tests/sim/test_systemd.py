"""Tests that daemons are restarted as their unit files specify."""

import pytest

from tests.sim.runs import find_events, run_faults
from totemviz.events.events import NO_CAUSE, NodeFenced, ProcessKilled, ProcessStarted, RestartAbandoned
from totemviz.sim.interventions import KillPermanently, KillProcess
from totemviz.sim.scenario import Scenario
from totemviz.sim.scenario_files import dump_scenario, parse_scenario
from totemviz.sim.world import World


def list_starts(world: World, after_s: float = 2) -> list[str]:
    starts = find_events(world.timeline, ProcessStarted, after_s=after_s)
    return [body.process for event, body in starts if event.cause != NO_CAUSE]  # The LRM is still booting at 2 s.


@pytest.mark.parametrize(
    ("faults", "started"),
    [
        (["kill"], ["pmxcfs", "corosync"]),
        (["kill process=pmxcfs"], ["pmxcfs"]),
        (["kill process=corosync"], []),
        (["kill_permanently"], []),
        (["stop_services"], []),
        (["kill", "power_loss"], []),
        (["kill", "pause process=host duration=5s"], []),
        (["kill process=corosync", "restart_service process=pmxcfs"], ["pmxcfs", "corosync"]),
        (["kill_permanently process=corosync", "kill process=pmxcfs"], ["pmxcfs"]),
        (["kill_permanently", "restart"], ["pmxcfs", "corosync"]),
    ],
)
def test_daemons_that_start_again(faults: list[str], started: list[str]) -> None:
    world = run_faults(6, *(f"{fault} node=1 at=2s" for fault in faults), nodes=1)
    assert list_starts(world) == started


@pytest.mark.parametrize("process", ["pve-ha-crm", "pve-ha-lrm", "watchdog-mux"])
def test_ha_daemon_stays_stopped(process: str) -> None:
    assert list_starts(run_faults(8, f"kill node=1 process={process} at=5s", nodes=1, ha=True), after_s=5) == []


def test_qdevice_daemon_pulls_in_corosync() -> None:
    world = run_faults(3, "kill node=1 process=corosync at=2s", nodes=2, qdevice=True)
    assert list_starts(world) == ["corosync", "corosync-qdevice"]


def test_restarts_are_limited() -> None:
    world = run_faults(8, *(f"kill node=1 process=pmxcfs at={at_s}s" for at_s in range(2, 7)), nodes=1)
    assert list_starts(world) == ["pmxcfs"] * 4
    assert find_events(world.timeline, RestartAbandoned)


def test_hung_pmxcfs_is_killed_after_its_stop_timeout() -> None:
    world = run_faults(15, "pause node=1 process=pmxcfs duration=1min at=2s", "restart_service node=1 at=3s", nodes=1)
    assert [event.time_ns / 1e9 for event, _ in find_events(world.timeline, ProcessKilled)] == [13]
    assert list_starts(world) == ["pmxcfs"]


@pytest.mark.slow
@pytest.mark.parametrize(("action", "fenced"), [("kill", []), ("kill_permanently", [3])])
def test_restart_prevents_fencing(action: str, fenced: list[int]) -> None:
    world = run_faults(100, f"{action} node=3", ha=True)
    assert [event.node for event, _ in find_events(world.timeline, NodeFenced)] == fenced


def test_kill_is_permanent_only_in_runs_that_version_1_saved() -> None:
    handwritten = '[[interventions]]\naction = "kill"\nnode = 3\n'
    assert parse_scenario(handwritten, "").interventions == (KillProcess(node=3),)
    assert parse_scenario(handwritten, "", is_saved=True).interventions == (KillPermanently(node=3),)
    saved = handwritten + "after_event = 9"
    assert parse_scenario(saved, "").interventions == (KillPermanently(node=3, after_event=9),)
    current = Scenario(interventions=(KillProcess(node=3, after_event=9),))
    assert parse_scenario(dump_scenario(current), "", is_saved=True) == current
