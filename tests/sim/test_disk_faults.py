"""Tests for clusters with full, failing, hung, or busy disks, and for kernel writeback."""

from typing import Literal

import pytest

from tests.sim.database_rows import get_tree_rows
from tests.sim.runs import find_events, run_cluster, seconds
from totemviz.events import events as ev
from totemviz.protocols.corosync.effects import DaemonExited
from totemviz.protocols.pmxcfs.effects import DfsmModeChanged
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.protocols.totem.effects import Log, MembershipInstalled
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import Scenario, build_cluster_conf
from totemviz.sim.world import World

MEASURED = HostModel.MEASURED
ARTICLE = HostModel.ARTICLE


def make_fault(kind: str, at_s: float = 2) -> do.InjectDiskFault:
    return do.InjectDiskFault(at=seconds(at_s), node=3, fault=kind)


def make_initial_write() -> do.WriteFile:
    """Return an early write, so that the one-time sync of a new WAL header precedes the test."""
    return do.WriteFile(at=seconds(1.6), node=1, path="first")


def get_log_messages(world: World, node: int, after_s: float = 2) -> list[str]:
    return [body.text for _, body in find_events(world.timeline, Log, node, after_s)]


def get_write_results(world: World) -> list[int]:
    return [body.result for _, body in find_events(world.timeline, ev.WriteFinished)]


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["full", "io_error"])
def test_database_error_removes_only_that_node_from_dcdb(kind: str) -> None:
    """Check that pmxcfs stays in its error mode after the disk is repaired, until it is restarted."""
    world = run_cluster(
        30,
        make_fault(kind),
        do.WriteFile(at=seconds(3), node=1, path="one"),
        do.WriteFile(at=seconds(4), node=3, path="two"),
        do.RepairDisk(at=seconds(10), node=3),
        do.WriteFile(at=seconds(11), node=3, path="three"),
        do.KillPermanently(at=seconds(15), node=3, process="pmxcfs"),
        do.StartNode(at=seconds(16), node=3),
        do.WriteFile(at=seconds(25), node=3, path="four"),
        host_model=MEASURED,
    )
    assert "serious internal error - stop cluster connection" in get_log_messages(world, 3)
    modes = [(body.machine, body.mode) for _, body in find_events(world.timeline, DfsmModeChanged, 3, after_s=2)]
    assert modes[0] == ("dcdb", "ERROR")
    by_write = get_write_results(world)
    assert by_write[0] >= 0, "node 1 does not notice"
    assert by_write[-1] >= 0, "the new process works"
    assert by_write[2:3] != [0] and [result for result in by_write if result < 0]
    assert get_tree_rows(world, 1) == get_tree_rows(world, 2) == get_tree_rows(world, 3)
    names = {row[6] for row in get_tree_rows(world, 1)}
    assert "one" in names and "four" in names and "three" not in names


@pytest.mark.parametrize(("kind", "line", "number"), [("full", 718, Errno.ENOSPC), ("io_error", 707, Errno.EIO)])
def test_corosync_exits_if_it_cannot_store_the_ring_id(kind: str, line: int, number: int) -> None:
    """Force a membership change, because corosync writes the file only then."""
    setup: list[do.AnyIntervention] = [
        make_fault(kind, at_s=0.01 if kind == "full" else 2),
        do.KillPermanently(at=seconds(3), node=2),
    ]
    world = run_cluster(25, *setup, host_model=MEASURED)
    exits = find_events(world.timeline, DaemonExited, 3)
    assert len(exits) == 1
    event, _ = exits[0]
    messages = get_log_messages(world, 3, after_s=0)
    assert any(text.startswith("Couldn't store new ring id ") and text.endswith(f"({number})") for text in messages)
    assert f"Corosync Cluster Engine exiting with status 21 at main.c:{line}." in messages
    later = [other for other, _ in find_events(world.timeline, ev.RingIdStored, 3) if other.id > event.id]
    assert later == [] and world.hosts[3].daemon is None
    assert [body.members for _, body in find_events(world.timeline, MembershipInstalled, 1)][-1] == (1,)


def test_stuck_sync_completes_only_after_repair() -> None:
    world = run_cluster(
        60,
        make_fault("stuck"),
        *(do.WriteFile(at=seconds(3 + index / 4), node=1, path=f"f{index}") for index in range(3)),
        do.RepairDisk(at=seconds(50), node=3),
        host_model=ARTICLE,
    )
    (began, _), *_ = find_events(world.timeline, ev.FsyncStarted, 3, after_s=2)
    finished = [
        (event, body)
        for event, body in find_events(world.timeline, ev.FsyncFinished, 3)
        if event.time_ns > began.time_ns
    ]
    assert finished[0][0].time_ns > seconds(50)
    assert finished[0][1].took_ns == finished[0][0].time_ns - began.time_ns
    assert (1, 2) in {body.members for _, body in find_events(world.timeline, MembershipInstalled, 1, after_s=2)}
    assert get_tree_rows(world, 1) == get_tree_rows(world, 3), "node 3 has rejoined and synchronized"


def test_hung_disk_blocks_pmxcfs_but_not_the_token() -> None:
    """Write over 5 s after the hang, by which time the journal has tried to commit."""
    late = do.WriteFile(at=seconds(8), node=1)
    world = run_cluster(20, make_initial_write(), make_fault("stuck"), late, host_model=MEASURED)
    assert not find_events(world.timeline, MembershipInstalled, after_s=2)
    blocked = [
        (event.time_ns // 10**9, body.reason)
        for event, body in find_events(world.timeline, ev.ProcessBlocked, after_s=2)
    ]
    assert blocked == [(8, "writing config.db-wal: the disk doesn't respond")]


def test_first_membership_forms_on_a_hung_disk_without_other_writers() -> None:
    """Match real nodes, where A and C form a membership without B, and C blocks when B returns."""
    scenario, conf = _make_scenario(
        MEASURED,
        [make_fault("stuck"), do.StopClusterServices(at=seconds(5), node=2), do.StartNode(at=seconds(6), node=2)],
    )
    world = World(scenario, conf)  # type: ignore[arg-type]
    journal = world.hosts[3].disk.journal
    journal.commit_ns = None
    journal.create_ns = seconds(99)
    world.run_until(seconds(12))
    assert [body.members for _, body in find_events(world.timeline, MembershipInstalled, 3, after_s=3)] == [(1, 3)]
    (blocked, _), *_ = find_events(world.timeline, ev.ProcessBlocked, 3, after_s=3)
    assert blocked.time_ns > seconds(6)


def test_sigcont_does_not_end_a_disk_wait() -> None:
    world = run_cluster(
        12,
        do.StallDisk(at=seconds(2), node=3, duration=seconds(6)),
        do.WriteFile(at=seconds(2.1), node=1),
        do.PauseProcess(at=seconds(3), node=3, duration=seconds(1)),
        host_model=ARTICLE,
    )
    resumed = [event.time_ns for event, _ in find_events(world.timeline, ev.ProcessResumed, 3, after_s=2.05)]
    assert resumed[0] >= seconds(8)


@pytest.mark.slow
@pytest.mark.parametrize("model", list(HostModel))
def test_sigkill_does_not_end_a_disk_wait(model: HostModel) -> None:
    world = run_cluster(
        20,
        do.StallDisk(at=seconds(2), node=3, duration=seconds(6)),
        do.WriteFile(at=seconds(2.1), node=1),
        do.KillPermanently(at=seconds(3), node=3, process="pmxcfs"),
        do.StartNode(at=seconds(9), node=3),
        host_model=model,
    )
    died = [
        event.time_ns for event, body in find_events(world.timeline, ev.ProcessKilled, 3) if body.process == "pmxcfs"
    ]
    assert len(died) == 1
    assert died[0] >= seconds(8)
    assert get_tree_rows(world, 1) == get_tree_rows(world, 3), "the new pmxcfs synchronizes"
    assert world.hosts[3].daemon is not None, "corosync survives in both host models"


@pytest.mark.slow
def test_slow_disk_scales_latency_and_can_remove_the_node() -> None:
    def slowed(factor: int) -> tuple[int, tuple[int, ...]]:
        slow = do.InjectDiskFault(at=seconds(2), node=3, fault="slow", factor=factor)
        world = run_cluster(12, slow, do.WriteFile(at=seconds(3), node=1), host_model=ARTICLE)
        took = find_events(world.timeline, ev.FsyncFinished, 3, after_s=2)[0][1].took_ns
        return took, find_events(world.timeline, MembershipInstalled, 1)[-1][1].members

    baseline_ns, _ = slowed(1)
    assert slowed(7) == (7 * baseline_ns, (1, 2, 3))
    assert slowed(10_000) == (10_000 * baseline_ns, (1, 2))


@pytest.mark.slow
def test_kernel_writes_back_dirty_data_after_30_seconds() -> None:
    """Check that a cluster-wide power loss loses at most the last 35 s, even without syncs."""
    world = run_cluster(
        40.5,
        make_initial_write(),
        do.WriteFile(at=seconds(2), node=1, path="old"),
        do.WriteFile(at=seconds(39), node=1, path="young"),
        host_model=MEASURED,
    )
    written = find_events(world.timeline, ev.DiskWrittenBack, 3)
    assert [event.time_ns for event, _ in written] == [seconds(35)]
    assert written[0][1].files[0] in ("ringid_3", "config.db-wal", "config.db")
    assert not find_events(world.timeline, ev.FsyncStarted, 3, after_s=2)
    for node in (1, 2, 3):
        world.intervene(do.CutPower(node=node))
    for node in (1, 2, 3):
        world.intervene(do.StartNode(node=node))
    world.run_until(seconds(50))
    names = {row[6] for row in get_tree_rows(world, 1)}
    assert "old" in names and "young" not in names


# Device queue


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["backup", "vm-io"])
def test_background_load_slows_syncs_while_it_lasts(kind: Literal["backup", "vm-io"]) -> None:
    script = [do.WriteFile(at=seconds(2 + index / 2), node=1, path=f"f{index}") for index in range(20)]
    load = do.AddDiskLoad(at=seconds(1.9), node=3, duration=seconds(1), kind=kind)
    world = run_cluster(40, *script, load, host_model=ARTICLE, disks={"default": "ssd-plp", "3": "sata-ssd"})
    took_ms = [body.took_ns / 1e6 for _, body in find_events(world.timeline, ev.FsyncFinished, 3, after_s=1.9)]
    assert took_ms[0] > 128 * (3.4 if kind == "backup" else 1.7), "1 MiB pieces at 300 MB/s, or a sync each"
    assert took_ms[-1] < 50


def test_background_load_delays_the_ring_id_file() -> None:
    """Use no pmxcfs writes, so that only the membership change touches the disk."""
    load = do.AddDiskLoad(at=seconds(2), node=3, duration=seconds(30))
    world = run_cluster(
        20,
        load,
        do.KillPermanently(at=seconds(3), node=2),
        host_model=MEASURED,
        disks={"default": "nvme", "3": "hdd-2.5"},
    )
    blocked = find_events(world.timeline, ev.ProcessBlocked, 3, after_s=2)
    assert blocked[0][1].processes == ("corosync",)
    assert blocked[0][1].reason == "writing the ring ID file: the disk's queue is full"
    assert not find_events(world.timeline, ev.ProcessBlocked, 1, after_s=2)


def _make_scenario(model: HostModel, script: list[do.AnyIntervention]) -> tuple[Scenario, object]:
    scenario = Scenario(host_model=model, interventions=tuple(script))
    return scenario, build_cluster_conf(scenario)  # type: ignore[return-value]


def test_stalled_disk_delays_only_local_writes() -> None:
    writes = [do.WriteFile(at=seconds(at_s), node=node, path=f"{node}.cfg") for at_s, node in ((6, 3), (7, 1), (8, 2))]
    world = run_cluster(30, do.StallDisk(at=seconds(5), node=3, duration=seconds(12)), *writes, host_model=MEASURED)
    assert find_events(world.timeline, MembershipInstalled, after_s=5) == []
    took_s = {event.node: body.took_ns / 1e9 for event, body in find_events(world.timeline, ev.WriteFinished)}
    assert took_s[3] == pytest.approx(11, abs=0.2)
    assert max(took_s[1], took_s[2]) < 0.1


def test_fsync_that_began_just_before_the_disk_hung_completes() -> None:
    """A user who stops at the start of an fsync injects the fault at the same virtual time."""
    world = World(Scenario(), build_cluster_conf(Scenario()))
    world.run_until(seconds(2))
    world.intervene(do.WriteFile(node=1))
    thread = world.hosts[1].processes.threads["pmxcfs"]
    while thread.wait is None:
        world.step()
    fsync = thread.wait
    world.intervene(do.InjectDiskFault(node=1, fault="stuck"))
    world.run_until(seconds(3))
    assert thread.wait is not fsync
    assert thread.wait is None or thread.long_wait is not None  # A wait that lasts has to be reported.
