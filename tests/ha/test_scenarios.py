"""Tests that whole simulated clusters behave as pve-ha-manager's source and its own tests say.

Each scenario is in `scenarios`, and ends as soon as its result is known.
"""

from pathlib import Path

import pytest

from tests.sim.runs import find_events
from totemviz.events import events as ev
from totemviz.protocols.ha import file_formats
from totemviz.protocols.totem.effects import Log
from totemviz.sim.scenario_files import load_scenario
from totemviz.sim.world import World
from totemviz.units import SECOND

pytestmark = pytest.mark.slow


def run_scenario(name):
    scenario, conf = load_scenario(Path(__file__).parent / "scenarios" / f"{name}.toml")
    world = World(scenario, conf)
    world.run_until(int(scenario.stop_after))
    return world


def list_starts(world, guest):
    """Return the IDs of the nodes on which a guest has started or arrived, apart from its first node."""
    starts = find_events(world.timeline, ev.GuestStarted, after_s=5)
    return [event.node for event, body in starts if body.guest == guest]


def list_stops(world, guest):
    """Return the reason for each stop of a guest."""
    return [body.reason for _, body in find_events(world.timeline, ev.GuestStopped) if body.guest == guest]


def list_fenced(world):
    return [event.node for event, _ in find_events(world.timeline, ev.NodeFenced)]


def list_ignored(world):
    return [body.reason for _, body in find_events(world.timeline, ev.HaCommandIgnored)]


def list_command_errors(world):
    return [body.reason for _, body in find_events(world.timeline, ev.ToolAnswered)]


def list_lrm_states(world, node, after_s=0):
    return [body.new for _, body in find_events(world.timeline, ev.LrmStateChanged, node, after_s)]


def find_change_s(world, name, new):
    """Return when a service first entered a state. An empty name stands for the whole HA stack."""
    changes = find_events(world.timeline, ev.HaStateChanged)
    return next(event.time_ns / SECOND for event, body in changes if (body.name, body.new) == (name, new))


def find_lrm_exit_s(world, node):
    changes = find_events(world.timeline, ev.LrmStateChanged, node)
    return next(event.time_ns / SECOND for event, body in changes if body.new == "stopped")


def has_logged(world, node, text):
    return any(text in body.text for _, body in find_events(world.timeline, Log, node))


def read_manager_status(world):
    content = world.hosts[1].processes.read_file(file_formats.MANAGER_STATUS_PATH)
    return file_formats.decode_json(content, file_formats.ManagerStatus)


# Disarming


def test_lrm_restart_does_not_arm_the_watchdog_of_a_disarmed_node():
    world = run_scenario("disarmed-lrm-restart")
    assert list_lrm_states(world, 3, after_s=80) == ["stopped", "wait_for_agent_lock"]
    assert list_fenced(world) == []
    assert list_stops(world, "vm:130") == []


def test_disarmed_node_reboots_without_waiting_for_its_guests():
    world = run_scenario("disarmed-reboot")
    assert find_lrm_exit_s(world, 3) < 81
    assert list_stops(world, "vm:130") == ["host"]


def test_guest_that_is_frozen_during_a_fencing_counts_as_load():
    world = run_scenario("disarm-during-fence")
    assert find_change_s(world, "vm:110", "freeze") <= 160 < find_change_s(world, "vm:120", "recovery")
    assert list_starts(world, "vm:120") == [3]
    assert find_events(world.timeline, ev.GuestStarted, after_s=330)


def test_idle_lrm_finishes_a_move_that_delays_a_disarm():
    world = run_scenario("disarm-idle-lrm")
    assert list_lrm_states(world, 3, after_s=140)[-2:] == ["active", "wait_for_agent_lock"]
    assert read_manager_status(world).service_status["vm:130"].node == "pve2"
    assert find_change_s(world, "", "disarmed") < 200


def test_lrm_can_restart_while_a_fencing_delays_a_disarm():
    world = run_scenario("disarm-lrm-restart")
    assert find_change_s(world, "vm:110", "freeze") == find_change_s(world, "vm:130", "freeze") <= 105
    assert find_lrm_exit_s(world, 3) < 116
    assert read_manager_status(world).service_status["vm:120"].state == "fence"


def test_disarm_discards_a_move_of_the_same_round():
    world = run_scenario("relocate-and-disarm")
    assert list_ignored(world) == ["disarmed"]
    assert find_change_s(world, "", "disarmed") < 50
    assert list_stops(world, "vm:110") == []
    service = read_manager_status(world).service_status["vm:110"]
    assert (service.node, service.state) == ("pve1", "started")


def test_guest_returns_from_maintenance_although_it_was_moved_while_disarmed():
    world = run_scenario("moved-while-disarmed")
    assert has_logged(world, None, "updating node 'pve1' => 'pve2'")
    assert list_starts(world, "vm:130") == [1, 3]
    assert list_fenced(world) == []


# Maintenance mode


def test_lrm_in_maintenance_survives_a_failed_read():
    world = run_scenario("maintenance-bad-read")
    assert has_logged(world, 3, "updating service status from manager failed")
    assert list_lrm_states(world, 3)[-1] == "maintenance"
    assert list_fenced(world) == []
    assert list_stops(world, "vm:130") == []


def test_maintenance_ends_although_a_guest_could_not_leave():
    world = run_scenario("stuck-maintenance")
    assert list_lrm_states(world, 3, after_s=30) == ["maintenance", "active"]
    assert list_stops(world, "vm:130") == []


@pytest.mark.parametrize("name", ["maintenance-after-shutdown", "maintenance-off-and-on"])
def test_request_is_recorded_for_a_node_that_is_in_maintenance_without_one(name):
    world = run_scenario(name)
    status = read_manager_status(world)
    assert status.is_maintenance_requested("pve3")
    assert status.node_status["pve3"] == "maintenance"
    assert list_starts(world, "vm:130") == [1]


def test_needless_maintenance_requests_are_refused_visibly():
    world = run_scenario("maintenance-ignored")
    assert list_ignored(world) == ["not_needed"], "the master ignores the repeated request"
    assert list_command_errors(world) == ["ha_refusal"], "ha-manager rejects the request while HA is disarmed"
    assert list_stops(world, "vm:120") == []
    assert list_starts(world, "vm:130") == [1, 3]


def test_guest_forgets_a_maintenance_node_that_it_never_left():
    world = run_scenario("all-nodes-shut-down")
    assert list_fenced(world) == [1]
    assert has_logged(world, None, "clearing stale maintenance node 'pve1'")
    assert list_starts(world, "vm:110") == [1, 3]
    service = read_manager_status(world).service_status["vm:110"]
    assert (service.node, service.state) == ("pve3", "started")


# Placement


@pytest.mark.parametrize(("name", "requests"), [("migrate-against-rule", 1), ("migrate-against-failback", 2)])
def test_move_against_a_node_affinity_rule_is_refused(name, requests):
    world = run_scenario(name)
    assert list_ignored(world) == requests * ["node_affinity"]
    assert list_command_errors(world) == requests * ["ha_refusal"]
    assert list_stops(world, "vm:130") == []


def test_negative_rule_does_not_attract_a_guest():
    world = run_scenario("negative-affinity")
    assert list_stops(world, "vm:130") == []


def test_disabled_guest_is_relocated_without_being_started():
    world = run_scenario("relocate-disabled-guest")
    service = read_manager_status(world).service_status["vm:130"]
    assert (service.node, service.state) == ("pve2", "stopped")
    assert list_lrm_states(world, 2, after_s=45) == ["active"]
    assert list_starts(world, "vm:130") == []


def test_guest_without_failback_stays_on_the_node_with_the_lower_priority():
    world = run_scenario("no-failback")
    assert list_fenced(world) == [2]
    assert read_manager_status(world).node_status["pve2"] == "online"
    assert list_starts(world, "vm:120") == [3]


# Cluster-wide locks


def test_guest_creation_is_aborted_after_holding_the_storage_lock_for_a_minute():
    world = run_scenario("slow-storage-under-lock")
    [(event, error)] = find_events(world.timeline, ev.ToolAnswered)
    assert error.answer == "'storage-shared'-locked command timed out - aborting"
    assert event.time_ns / SECOND == pytest.approx(80, abs=0.1)
    for host in world.hosts.values():
        assert host.processes.read_file("priv/lock/storage-shared") is None
        assert 500 not in host.pmxcfs.memdb.guests.guests
