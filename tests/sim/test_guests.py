"""Guests through Proxmox' own tools: which system calls they make, and how each waits."""

from __future__ import annotations

import pytest

from tests.sim.runs import run
from totemviz.debugger.cursor import Cursor
from totemviz.narration.event_text import sentence
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import ScenarioError, load_scenario
from totemviz.sim.world import World
from totemviz.trace.events import SystemCalled, WriteFinished, WriteStarted
from totemviz.units import SECOND, Duration


def world(*interventions, seconds: int = 20) -> World:
    return run(seconds, *interventions, host_model=HostModel.MEASURED)


def at(seconds: float) -> Duration:
    return Duration(int(seconds * SECOND))


def calls(world: World) -> list[list[str]]:
    """The system calls of each program, as one text each."""
    programs: dict[int, list[str]] = {}
    for event in world.timeline:
        if isinstance(event.body, WriteStarted):
            programs[event.body.write] = []
        elif isinstance(event.body, SystemCalled):
            programs[event.body.write].append(f"{event.body.operation} {event.body.path}")
    return list(programs.values())


def ends(world: World) -> list[tuple[int, float]]:
    """Result and duration in seconds of each program, in the order they ended."""
    bodies = [event.body for event in world.timeline]
    return [(body.result, body.took_ns / SECOND) for body in bodies if isinstance(body, WriteFinished)]


def replaced(path: str, pid: int) -> list[str]:
    return [f"create {path}.tmp.{pid}", f"write {path}.tmp.{pid}", f"rename {path}.tmp.{pid}"]


def test_the_life_of_a_guest():
    run = world(
        do.CreateGuest(at=at(5), node=1, storage="ceph", config="memory: 2048\ncores: 2\n"),
        do.MigrateGuest(at=at(9), node=1, target=2),
        seconds=13,
    )
    one, two = "nodes/pve1/qemu-server/100.conf", "nodes/pve2/qemu-server/100.conf"
    assert calls(run) == [
        [*replaced(one, 1003), "mkdir priv/lock/storage-ceph", "delete priv/lock/storage-ceph", *replaced(one, 1003)],
        [*replaced(one, 1004), *replaced(one, 1004), f"rename {one}"],
        replaced(two, 2003),
    ]
    assert all(result >= 0 for result, _ in ends(run))
    for host in run.hosts.values():
        assert host.pmxcfs.memdb.read(two) == b"cores: 2\nmemory: 2048\n"
        assert host.pmxcfs.memdb.lookup(one) is None
        assert host.pmxcfs.memdb.guests.guests[100].node == "pve2"
    log = run.hosts[3].pmxcfs.status_data.log.entries[::-1]
    assert [entry.message.partition("UPID")[0] for entry in log][:4] == 2 * ["end task ", "starting task "]


def test_a_large_configuration_is_one_write():
    run = world(do.CreateGuest(at=at(5), node=1, config="#" + "x" * 20_000 + "\n"), seconds=8)
    assert len([call for call in calls(run)[0] if call.startswith("write")]) == 2


def test_a_guest_whose_disks_fail_is_gone_again():
    run = world(
        do.MakeDirectory(at=at(5), node=3, path="priv/lock/storage-ceph"),
        do.CreateGuest(at=at(5.5), node=1, storage="ceph"),
        seconds=20,
    )
    path = "nodes/pve1/qemu-server/100.conf"
    assert calls(run)[1][-1] == f"delete {path}"
    assert ends(run)[1][0] == -110
    newest = run.hosts[2].pmxcfs.status_data.log.entries[-1].message
    assert newest.endswith(
        ":root@pam: unable to create VM 100 - cfs-lock 'storage-ceph' error: got lock request timeout"
    )
    assert run.hosts[2].pmxcfs.memdb.lookup(path) is None


def test_the_kernel_breaks_off_what_a_dead_daemon_has_not_answered():
    """ECONNABORTED for the call under way, ENOTCONN for all later ones: as measured with a daemon killed on purpose."""
    run = world(
        do.Cut(at=at(5), nodes=(3,)),
        do.CreateGuest(at=at(5.1), node=3),
        do.Kill(at=at(5.2), node=3, process="pmxcfs"),
        do.Delete(at=at(5.4), node=3, path="corosync.conf"),
        seconds=6,
    )
    assert calls(run) == [["create nodes/pve3/qemu-server/100.conf.tmp.3003"], ["delete corosync.conf"]]
    assert [result for result, _ in ends(run)] == [-103, -107]


def test_a_program_dies_with_its_host():
    run = world(
        do.CreateGuest(at=at(5), node=3, takes=at(4)),
        do.Cut(at=at(6), nodes=(3,)),
        do.CreateGuest(at=at(6.1), node=3, vmid=101),
        do.PowerCut(at=at(6.2), node=3),
        do.Restart(at=at(7), node=3),
        seconds=20,
    )
    assert [result for result, _ in ends(run)] == [None, None], "one slept, one waited"
    cursor = Cursor(run.timeline)
    cursor.move_to(len(run.timeline))
    view = cursor.view
    assert all(write.finished_ns > 0 and write.failed for write in view.writes.values())
    dead = [event for event in run.timeline if isinstance(event.body, WriteFinished)]
    assert all("dies with its host" in sentence(event, view) for event in dead)


def test_a_vmid_exists_once_in_the_cluster():
    """Both create at the same moment: the order decides, and the loser cleans up behind itself."""
    run = world(do.CreateGuest(at=at(5), node=1), do.CreateGuest(at=at(5), node=3), seconds=8)
    assert sorted(result for result, _ in ends(run)) == [-17, 0]
    guests = [path for path, _ in run.hosts[2].pmxcfs.memdb.walk() if path.endswith(".conf") and "nodes" in path]
    assert len(guests) == 1
    assert not [path for path, _ in run.hosts[2].pmxcfs.memdb.walk() if ".tmp." in path]


def test_a_lock_makes_others_wait():
    run = world(
        do.CreateGuest(at=at(5), node=1, vmid=100, storage="ceph", takes=at(3)),
        do.CreateGuest(at=at(5.5), node=2, vmid=101, storage="ceph", takes=at(1)),
        do.CreateGuest(at=at(5.5), node=3, vmid=102, storage="other", takes=at(1)),
        seconds=14,
    )
    assert [round(took) for _, took in ends(run)] == [1, 3, 4]
    asked = [call for call in calls(run)[1] if call.startswith("mtime")]
    assert len(asked) == 3, "the lock's time is set to 0 about once a second"


def test_a_dead_holder_blocks_a_lock_until_it_expires():
    run = world(
        do.MakeDirectory(at=at(5), node=3, path="priv/lock/storage-ceph"),
        do.Kill(at=at(6), node=3),
        do.CreateGuest(at=at(20), node=1, storage="ceph"),
        do.CreateGuest(at=at(127), node=1, vmid=101, storage="ceph"),
        seconds=140,
    )
    assert [result for result, _ in ends(run)] == [0, -110, 0]
    assert round(ends(run)[1][1]) == 10, "ten seconds of patience"
    assert run.hosts[1].pmxcfs.memdb.lookup("priv/lock/storage-ceph") is None


def test_without_quorum_nothing_is_changed():
    run = world(do.Cut(at=at(5), nodes=(3,)), do.CreateGuest(at=at(15), node=3), seconds=17)
    assert [result for result, _ in ends(run)] == [-13]
    assert calls(run) == [["create nodes/pve3/qemu-server/100.conf.tmp.3003"]]


@pytest.mark.parametrize(
    ("table", "words"),
    [
        ('action = "create_guest"\nnode = 1\nvmid = 7', "7 is no VMID; use 100 to 999999999"),
        ('action = "create_guest"\nnode = 1\nkind = "xen"', "Invalid enum value 'xen'; totemviz run --actions"),
        ('action = "migrate_guest"\nnode = 1\ntarget = 1', "a guest migrates to another node"),
        ('action = "migrate_guest"\nnode = 1\ntarget = 9', "there is no node 9"),
    ],
)
def test_bad_input_is_one_line(tmp_path, table, words):
    file = tmp_path / "s.toml"
    file.write_text(f"[[interventions]]\nat = '5s'\n{table}\n")
    with pytest.raises(ScenarioError, match=words) as caught:
        load_scenario(file)
    assert "\n" not in str(caught.value)
    assert str(caught.value).startswith(str(file))
