"""Tests for the interventions that affect guests, HA daemons, and watchdogs."""

import pytest

from tests.sim.runs import find_events, run_cluster, seconds
from totemviz.events import events as ev
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.narration.event_text import describe_event
from totemviz.protocols.ha.file_formats import CRM_COMMANDS_PATH, RESOURCES_PATH, parse_resources
from totemviz.protocols.pmxcfs.process_context import PmxcfsQuirks
from totemviz.sim import interventions as do
from totemviz.sim.scenario import HaSpec, ScenarioError, build_cluster_conf, validate_scenario
from totemviz.sim.scenario_files import parse_scenario

GUEST_ON_EACH_NODE = HaSpec((1, 2, 3))
VM_AND_CONTAINER = HaSpec(guests={"vm:110": 1, "ct:120": 2})


def test_broken_watchdog_lets_guest_run_on_two_nodes(snapshot):
    world = run_cluster(
        175, do.BreakWatchdog(at=seconds(10), node=3), do.CutLinks(at=seconds(20), nodes=(3,)), ha=GUEST_ON_EACH_NODE
    )
    cursor = Cursor(world.timeline)
    cursor.seek_time(seconds(90))
    descriptions = [
        describe_event(event, cursor.state) for event, _ in find_events(world.timeline, ev.GuestStarted, after_s=90)
    ]
    assert descriptions == snapshot, "a future event is described as it will be when it happens"
    cursor.seek_time(seconds(175))
    assert cursor.state.guests["vm:130"].runs_on == (3, 1)


def test_late_report_of_a_lost_lock_does_not_date_the_end_of_the_watchdog_updates(snapshot):
    """The LRM hangs in the failed pmxcfs, so it reports the loss only when pmxcfs is restarted."""
    world = run_cluster(
        46,
        do.InjectDiskFault(at=seconds(10), node=3, fault="full"),
        do.RestartService(at=seconds(45), node=3),
        ha=GUEST_ON_EACH_NODE,
        pmxcfs_quirks=PmxcfsQuirks(writers_hang_in_error_mode=True),
    )
    updates = [event for event, _ in find_events(world.timeline, ev.WatchdogFed) if event.node == 3]
    [(report, _)] = find_events(world.timeline, ev.LrmStateChanged, after_s=10)
    assert report.time_ns - updates[-1].time_ns > seconds(30)
    cursor = Cursor(world.timeline)
    cursor.seek_time(report.time_ns)
    assert describe_event(report, cursor.state) == snapshot


def test_maintenance_moves_guests_and_daemon_failures_fence_nodes():
    world = run_cluster(
        320,
        do.ShutDownNode(at=seconds(20), node=3, reboot=True, policy="migrate"),
        do.RunHaManager(at=seconds(200), node=2, command="set vm:120 --state stopped"),
        do.RestartService(at=seconds(230), node=2, process="pve-ha-lrm"),
        do.KillPermanently(at=seconds(260), node=1, process="pve-ha-crm"),
        do.PauseProcess(at=seconds(262), node=3, process="watchdog-mux", duration=seconds(15)),
        ha=GUEST_ON_EACH_NODE,
    )
    moves = [
        (body.guest, body.source, event.node) for event, body in find_events(world.timeline, ev.GuestStarted, after_s=9)
    ]
    assert moves == [("vm:130", 3, 1), ("vm:130", 1, 3)], "the guest is migrated away and back"
    stops = [(body.guest, body.reason) for _, body in find_events(world.timeline, ev.GuestStopped, after_s=199)]
    assert stops == [("vm:120", "stopped"), ("vm:110", "host"), ("vm:130", "host")]
    resets = [(event.node, round(event.time_ns / 1e9)) for event, _ in find_events(world.timeline, ev.NodeFenced)]
    assert resets == [(1, 271), (3, 271)], "both nodes are reset ten seconds after the last watchdog ping"


def test_guest_added_to_ha_later_is_migrated_by_ha():
    world = run_cluster(
        60,
        do.CreateGuest(at=seconds(5), node=1, vmid=110),
        do.RunHaManager(at=seconds(6), node=1, command="add vm:110"),
        do.MigrateGuest(at=seconds(30), node=1, vmid=110, target=2),
    )
    first, moved = [(event.node, body) for event, body in find_events(world.timeline, ev.GuestStarted)]
    assert (first, moved) == ((1, ev.GuestStarted("vm:110")), (2, ev.GuestStarted("vm:110", 1)))


@pytest.mark.parametrize(("vmid", "sid"), [(110, "vm:110"), (120, "ct:120")])
@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("crm-command migrate {} pve3", "migrate {} pve3\n"),
        ("crm-command relocate {} pve3", "relocate {} pve3\n"),
        ("crm-command stop {} 30", "stop {} 30\n"),
    ],
)
def test_bare_vmid_is_queued_as_the_service_id_of_its_guest(command, expected, vmid, sid):
    request = do.RunHaManager(at=seconds(3), node=1, command=command.format(vmid))
    world = run_cluster(3.5, request, ha=VM_AND_CONTAINER)
    assert world.hosts[1].processes.read_file(CRM_COMMANDS_PATH) == expected.format(sid).encode()


def test_bare_vmid_of_a_container_changes_its_resource():
    world = run_cluster(3.5, do.RunHaManager(at=seconds(3), node=1, command="remove 120"), ha=VM_AND_CONTAINER)
    assert list(parse_resources(world.hosts[1].processes.read_file(RESOURCES_PATH))) == ["vm:110"]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("[ha.guests]\n100 = 9\n", "there is no node 9"),
        ('[ha.guests]\n"lxc:100" = 1\n', "100 or ct:100"),
        ('[[interventions]]\naction = "ha_manager"\nnode = 1\ncommand = "migrate vm:100"\n', "unknown command"),
    ],
)
def test_invalid_ha_scenario_is_rejected(text, message):
    scenario = parse_scenario(text, "x.toml")
    with pytest.raises(ScenarioError, match=message):
        validate_scenario(scenario, build_cluster_conf(scenario), "x.toml", text)


@pytest.mark.slow
def test_a_guest_with_a_local_disk_starts_only_on_its_own_node():
    ha = HaSpec((1, 2, 3), local_disks=(2,))
    world = run_cluster(200, do.CrashGuest(at=seconds(10), node=2), do.CutPower(at=seconds(40), node=2), ha=ha)
    assert [event.node for event, _ in find_events(world.timeline, ev.GuestStarted, after_s=10)] == [2]
    assert {event.node for event, _ in find_events(world.timeline, ev.GuestStartFailed)} - {2}
