"""Tests for the system calls and waits of the Proxmox VE guest commands."""

import pytest

from tests.sim.runs import find_events, run_cluster
from totemviz.events.events import HaStateChanged, SystemCallMade, ToolAnswered, WriteFinished, WriteStarted
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.narration.event_text import describe_event
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import HaSpec, ScenarioError
from totemviz.sim.scenario_files import load_scenario
from totemviz.sim.world import World
from totemviz.units import SECOND, Duration


def run_measured(*interventions, seconds: int = 20) -> World:
    return run_cluster(seconds, *interventions, host_model=HostModel.MEASURED)


def at(seconds: float) -> Duration:
    return Duration(int(seconds * SECOND))


def list_syscalls(world: World) -> list[list[str]]:
    """Return the system calls of each write, as `operation path` strings."""
    programs: dict[int, list[str]] = {}
    for event in world.timeline:
        if isinstance(event.body, WriteStarted):
            programs[event.body.write] = []
        elif isinstance(event.body, SystemCallMade):
            programs[event.body.write].append(f"{event.body.operation} {event.body.path}")
    return list(programs.values())


def list_results(world: World) -> list[tuple[int, float]]:
    """Return the (result, duration in seconds) of each foreground write, in order of completion."""
    bodies = [event.body for event in world.timeline]
    return [
        (body.result, body.took_ns / SECOND) for body in bodies if isinstance(body, WriteFinished) and body.write > 0
    ]


def list_error_times(world: World) -> list[int]:
    """Return the times, in seconds, at which a command reported an error."""
    return [round(event.time_ns / SECOND) for event in world.timeline if isinstance(event.body, ToolAnswered)]


def make_replace_calls(path: str, pid: int) -> list[str]:
    return [f"create {path}.tmp.{pid}", f"write {path}.tmp.{pid}", f"rename {path}.tmp.{pid}"]


def test_guest_is_created_and_migrated():
    run = run_measured(
        do.CreateGuest(at=at(5), node=1, storage="ceph", config="memory: 2048\ncores: 2\n"),
        do.MigrateGuest(at=at(9), node=1, target=2),
        seconds=13,
    )
    source_path = "nodes/pve1/qemu-server/100.conf"
    target_path = "nodes/pve2/qemu-server/100.conf"
    assert list_syscalls(run) == [
        make_replace_calls(source_path, 1003),
        ["mkdir priv/lock/storage-ceph"],
        ["delete priv/lock/storage-ceph"],
        make_replace_calls(source_path, 1003),
        2 * make_replace_calls(source_path, 1004),
        [f"rename {source_path}"],
        make_replace_calls(target_path, 2003),
    ]
    assert all(result >= 0 for result, _ in list_results(run))
    for host in run.hosts.values():
        assert host.pmxcfs.memdb.read(target_path) == b"cores: 2\nmemory: 2048\n"
        assert host.pmxcfs.memdb.lookup(source_path) is None
        assert host.pmxcfs.memdb.guests.guests[100].node == "pve2"
    log = run.hosts[3].pmxcfs.status_data.log.entries[::-1]
    assert [entry.message.partition("UPID")[0] for entry in log][:4] == 2 * ["end task ", "starting task "]


def test_large_configuration_is_written_in_one_call():
    run = run_measured(do.CreateGuest(at=at(5), node=1, config="#" + "x" * 20_000 + "\n"), seconds=8)
    assert len([call for calls in list_syscalls(run) for call in calls if call.startswith("write")]) == 2


@pytest.mark.slow
def test_guest_is_removed_if_disk_creation_fails():
    run = run_measured(
        do.MakeDirectory(at=at(5), node=3, path="priv/lock/storage-ceph"),
        do.CreateGuest(at=at(5.5), node=1, storage="ceph"),
        seconds=20,
    )
    path = "nodes/pve1/qemu-server/100.conf"
    assert list_syscalls(run)[-1] == [f"delete {path}"]
    assert len(list_error_times(run)) == 1
    newest = run.hosts[2].pmxcfs.status_data.log.entries[-1].message
    assert newest.endswith(
        ":root@pam: unable to create VM 100 - cfs-lock 'storage-ceph' error: got lock request timeout"
    )
    assert run.hosts[2].pmxcfs.memdb.lookup(path) is None


def test_calls_fail_when_pmxcfs_is_killed():
    """Match a real node, where the pending call gets ECONNABORTED and later calls get ENOTCONN."""
    run = run_measured(
        do.CutLinks(at=at(5), nodes=(3,)),
        do.CreateGuest(at=at(5.1), node=3),
        do.KillPermanently(at=at(5.2), node=3, process="pmxcfs"),
        do.DeleteFile(at=at(5.4), node=3, path="corosync.conf"),
        seconds=6,
    )
    assert list_syscalls(run) == [["create nodes/pve3/qemu-server/100.conf.tmp.3003"], ["delete corosync.conf"]]
    assert [result for result, _ in list_results(run)] == [-103, -107]


def test_power_loss_terminates_running_commands(snapshot):
    run = run_measured(
        do.CreateGuest(at=at(5), node=3, duration=at(4)),
        do.CutLinks(at=at(6), nodes=(3,)),
        do.CreateGuest(at=at(6.1), node=3, vmid=101),
        do.CutPower(at=at(6.2), node=3),
        do.StartNode(at=at(7), node=3),
        seconds=20,
    )
    assert [result for result, _ in list_results(run)] == [0, None], (
        "one command was sleeping, and one was in a system call"
    )
    cursor = Cursor(run.timeline)
    cursor.move_to(len(run.timeline))
    state = cursor.state
    assert [write.failed for write in state.writes.values()] == [False, True]
    finished = [event for event in run.timeline if isinstance(event.body, WriteFinished)]
    assert describe_event(finished[-1], state) == snapshot


def test_concurrent_creation_of_one_vmid_has_one_winner():
    run = run_measured(do.CreateGuest(at=at(5), node=1), do.CreateGuest(at=at(5), node=3), seconds=8)
    assert sorted(result for result, _ in list_results(run)) == [-17, 0, 0]
    guests = [path for path, _ in run.hosts[2].pmxcfs.memdb.walk() if path.endswith(".conf") and "nodes" in path]
    assert len(guests) == 1
    assert not [path for path, _ in run.hosts[2].pmxcfs.memdb.walk() if ".tmp." in path]


def test_storage_lock_makes_other_commands_wait():
    run = run_measured(
        do.CreateGuest(at=at(5), node=1, vmid=100, storage="ceph", duration=at(3)),
        do.CreateGuest(at=at(5.5), node=2, vmid=101, storage="ceph", duration=at(1)),
        do.CreateGuest(at=at(5.5), node=3, vmid=102, storage="other", duration=at(1)),
        seconds=14,
    )
    ends = [event for event in run.timeline if isinstance(event.body, WriteFinished) and event.body.write > 0]
    assert [(event.node, int(event.time_ns / SECOND)) for event in ends[3:]] == [(3, 6), (1, 8), (2, 9)]
    assert all(took < 0.1 for _, took in list_results(run)), "waiting for a lock isn't part of a write"
    expiry_requests = [call for calls in list_syscalls(run) for call in calls if call.startswith("mtime")]
    assert len(expiry_requests) == 3, "the lock's time is set to 0 about once a second"


def test_lock_of_a_dead_node_blocks_until_it_expires():
    run = run_measured(
        do.MakeDirectory(at=at(5), node=3, path="priv/lock/storage-ceph"),
        do.KillPermanently(at=at(6), node=3),
        do.CreateGuest(at=at(20), node=1, storage="ceph"),
        do.CreateGuest(at=at(127), node=1, vmid=101, storage="ceph"),
        seconds=140,
    )
    assert all(result >= 0 for result, _ in list_results(run))
    assert list_error_times(run) == [30], "the lock request times out after 10 s"
    assert run.hosts[1].pmxcfs.memdb.lookup("priv/lock/storage-ceph") is None


def test_guest_creation_fails_without_quorum():
    run = run_measured(do.CutLinks(at=at(5), nodes=(3,)), do.CreateGuest(at=at(15), node=3), seconds=17)
    assert [result for result, _ in list_results(run)] == [-13]
    assert list_syscalls(run) == [["create nodes/pve3/qemu-server/100.conf.tmp.3003"]]


@pytest.mark.parametrize(
    ("table", "fragment"),
    [
        ('action = "create_guest"\nnode = 1\nvmid = 7', "7 isn't a valid VMID; use 100 to 999999999"),
        (
            'action = "create_guest"\nnode = 1\nkind = "xen"',
            "Invalid enum value 'xen'; to list the valid keys, run totemviz run --actions",
        ),
        ('action = "migrate_guest"\nnode = 1\ntarget = 1', "the guest is already on that node"),
        ('action = "migrate_guest"\nnode = 1\ntarget = 9', "there is no node 9"),
    ],
)
def test_invalid_guest_intervention_gives_one_line_error(tmp_path, table, fragment):
    file = tmp_path / "s.toml"
    file.write_text(f"[[interventions]]\nat = '5s'\n{table}\n")
    with pytest.raises(ScenarioError, match=fragment) as caught:
        load_scenario(file)
    assert "\n" not in str(caught.value)
    assert str(caught.value).startswith(str(file))


def list_guest_nodes(world: World) -> list[int]:
    return [nodeid for nodeid in world.hosts if world.guests.is_running("vm:110", nodeid)]


def run_with_guest(*interventions, seconds: int) -> World:
    ha = HaSpec(guests={"vm:110": 1}, managed=False)
    return run_cluster(seconds, *interventions, host_model=HostModel.MEASURED, ha=ha)


def test_running_guest_does_not_migrate_to_a_node_without_quorum():
    migration = do.MigrateGuest(at=at(10), node=1, vmid=110, target=2)
    run = run_with_guest(do.CutLinks(at=at(1), nodes=(2,)), migration, seconds=13)
    assert list_guest_nodes(run) == [1]
    assert b"lock" not in run.hosts[1].pmxcfs.memdb.read("nodes/pve1/qemu-server/110.conf")


def test_migration_waits_for_a_frozen_target():
    freeze = do.PauseProcess(at=at(5.5), node=2, process="host", duration=at(15))
    run = run_with_guest(do.MigrateGuest(at=at(5), node=1, vmid=110, target=2), freeze, seconds=20)
    assert list_guest_nodes(run) == [1]
    run.run_until(30 * SECOND)
    assert list_guest_nodes(run) == [2]


@pytest.mark.slow
def test_the_running_ha_master_learns_of_an_added_node():
    run = run_cluster(22, do.AddNode(at=at(8)), ha=HaSpec(nodes=(1, 2, 3)))
    changes = [(event.node, body.name, body.new) for event, body in find_events(run.timeline, HaStateChanged)]
    assert (1, "pve4", "online") in changes


def test_guest_migrates_to_an_added_node():
    run = run_with_guest(do.AddNode(at=at(1)), do.MigrateGuest(at=at(12), node=1, vmid=110, target=4), seconds=15)
    assert list_guest_nodes(run) == [4]
