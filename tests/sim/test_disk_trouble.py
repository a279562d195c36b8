"""Whole clusters on disks that are full, broken, stuck or busy; and what the kernel writes out."""

from __future__ import annotations

from typing import Literal

import pytest

from tests.sim.runs import found, run, seconds
from tests.sim.test_export import tree_rows
from totemviz.corosync.effects import DaemonExited
from totemviz.pmxcfs.effects import DfsmModeChanged
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import Scenario, cluster_conf
from totemviz.sim.world import World
from totemviz.totem.effects import Log, MembershipInstalled
from totemviz.trace import events as ev

MEASURED, ARTICLE = HostModel.MEASURED, HostModel.ARTICLE


def fault(kind: str, at_s: float = 2) -> do.DiskFault:
    return do.DiskFault(at=seconds(at_s), node=3, fault=kind)


def in_use() -> do.Write:
    """The first change syncs the header of a fresh log; this one does it early."""
    return do.Write(at=seconds(1.6), node=1, path="first")


def texts(world: World, node: int, after_s: float = 2) -> list[str]:
    return [body.text for _, body in found(world.timeline, Log, node, after_s)]


def results(world: World) -> list[int]:
    return [body.result for _, body in found(world.timeline, ev.WriteFinished)]


@pytest.mark.parametrize("kind", ["full", "io_error"])
def test_a_node_whose_database_fails_leaves_the_group_and_the_others_go_on(kind: str) -> None:
    """EIO for the life of the process, out of dcdb, not restartable; a new process is the cure."""
    world = run(
        30,
        fault(kind),
        do.Write(at=seconds(3), node=1, path="one"),
        do.Write(at=seconds(4), node=3, path="two"),
        do.MendDisk(at=seconds(10), node=3),
        do.Write(at=seconds(11), node=3, path="three"),
        do.Kill(at=seconds(15), node=3, process="pmxcfs"),
        do.Restart(at=seconds(16), node=3),
        do.Write(at=seconds(25), node=3, path="four"),
        host_model=MEASURED,
    )
    assert "serious internal error - stop cluster connection" in texts(world, 3)
    modes = [(body.machine, body.mode) for _, body in found(world.timeline, DfsmModeChanged, 3, after_s=2)]
    assert modes[0] == ("dcdb", "ERROR")
    by_write = results(world)
    assert by_write[0] >= 0, "node 1 does not notice"
    assert by_write[-1] >= 0, "the new process works"
    assert by_write[2:3] != [0] and [result for result in by_write if result < 0]
    assert tree_rows(world, 1) == tree_rows(world, 2) == tree_rows(world, 3)
    names = {row[6] for row in tree_rows(world, 1)}
    assert "one" in names and "four" in names and "three" not in names


@pytest.mark.parametrize(("kind", "line", "number"), [("full", 718, Errno.ENOSPC), ("io_error", 707, Errno.EIO)])
def test_corosync_gives_up_when_its_ring_id_cannot_be_stored(kind: str, line: int, number: int) -> None:
    """Nothing happens before the next membership: that is when the file is written."""
    setup: list[do.AnyIntervention] = [fault(kind, at_s=0.01 if kind == "full" else 2), do.Kill(at=seconds(3), node=2)]
    world = run(25, *setup, host_model=MEASURED)
    exits = found(world.timeline, DaemonExited, 3)
    assert len(exits) == 1
    event, _ = exits[0]
    said = texts(world, 3, after_s=0)
    assert any(text.startswith("Couldn't store new ring id ") and text.endswith(f"({number})") for text in said)
    assert f"Corosync Cluster Engine exiting with status 21 at main.c:{line}." in said
    later = [other for other, _ in found(world.timeline, ev.RingIdStored, 3) if other.id > event.id]
    assert later == [] and world.hosts[3].daemon is None
    assert [body.members for _, body in found(world.timeline, MembershipInstalled, 1)][-1] == (1,)


def test_a_stuck_sync_never_ends_until_the_disk_is_mended() -> None:
    world = run(
        60,
        fault("stuck"),
        *(do.Write(at=seconds(3 + index / 4), node=1, path=f"f{index}") for index in range(3)),
        do.MendDisk(at=seconds(50), node=3),
        host_model=ARTICLE,
    )
    (began, _), *_ = found(world.timeline, ev.FsyncStarted, 3, after_s=2)
    finished = [
        (event, body) for event, body in found(world.timeline, ev.FsyncFinished, 3) if event.time_ns > began.time_ns
    ]
    assert finished[0][0].time_ns > seconds(50)
    assert finished[0][1].took_ns == finished[0][0].time_ns - began.time_ns
    assert (1, 2) in {body.members for _, body in found(world.timeline, MembershipInstalled, 1, after_s=2)}
    assert tree_rows(world, 1) == tree_rows(world, 3), "it came back and caught up"


def test_a_hung_disk_stops_pmxcfs_at_a_change_but_not_the_token() -> None:
    """The journal's next commit hangs, at most 5 s later."""
    late = do.Write(at=seconds(8), node=1)
    world = run(20, in_use(), fault("stuck"), late, host_model=MEASURED)
    assert not found(world.timeline, MembershipInstalled, after_s=2)
    blocked = [
        (event.time_ns // 10**9, body.why) for event, body in found(world.timeline, ev.ProcessBlocked, after_s=2)
    ]
    assert blocked == [(8, "writing config.db-wal: the disk does not answer")]


def test_where_nobody_else_writes_the_first_new_ring_still_forms() -> None:
    """As with real nodes: A and C go on without B, and C waits when B is back."""
    scenario, conf = _made(
        MEASURED, [fault("stuck"), do.Leave(at=seconds(5), node=2), do.Restart(at=seconds(6), node=2)]
    )
    world = World(scenario, conf)  # type: ignore[arg-type]
    journal = world.hosts[3].disk.journal
    journal.commit_ns, journal.create_ns = None, seconds(99)
    world.run_until(seconds(8))
    assert [body.members for _, body in found(world.timeline, MembershipInstalled, 3, after_s=3)] == [(1, 3)]
    (blocked, _), *_ = found(world.timeline, ev.ProcessBlocked, 3, after_s=3)
    assert blocked.time_ns > seconds(6)


def test_a_signal_does_not_wake_a_process_that_waits_in_the_kernel() -> None:
    world = run(
        12,
        do.StallDisk(at=seconds(2), node=3, duration=seconds(6)),
        do.Write(at=seconds(2.1), node=1),
        do.Pause(at=seconds(3), node=3, duration=seconds(1)),
        host_model=ARTICLE,
    )
    resumed = [event.time_ns for event, _ in found(world.timeline, ev.ProcessResumed, 3, after_s=2.05)]
    assert resumed[0] >= seconds(8)


@pytest.mark.parametrize("model", list(HostModel))
def test_not_even_sigkill_ends_a_wait_for_the_disk(model: HostModel) -> None:
    world = run(
        20,
        do.StallDisk(at=seconds(2), node=3, duration=seconds(6)),
        do.Write(at=seconds(2.1), node=1),
        do.Kill(at=seconds(3), node=3, process="pmxcfs"),
        do.Restart(at=seconds(9), node=3),
        host_model=model,
    )
    died = [event.time_ns for event, body in found(world.timeline, ev.ProcessKilled, 3) if body.process == "pmxcfs"]
    assert len(died) == 1
    assert died[0] >= seconds(8)
    assert tree_rows(world, 1) == tree_rows(world, 3), "and its successor catches up"
    assert world.hosts[3].daemon is not None, "corosync goes on, whichever thread it is on"


def test_slow_is_a_factor_and_enough_of_it_makes_a_node_dead() -> None:
    def slowed(factor: int) -> tuple[int, tuple[int, ...]]:
        slow = do.DiskFault(at=seconds(2), node=3, fault="slow", factor=factor)
        world = run(12, slow, do.Write(at=seconds(3), node=1), host_model=ARTICLE)
        took = found(world.timeline, ev.FsyncFinished, 3, after_s=2)[0][1].took_ns
        return took, found(world.timeline, MembershipInstalled, 1)[-1][1].members

    plain_ns, _ = slowed(1)
    assert slowed(7) == (7 * plain_ns, (1, 2, 3))
    assert slowed(10_000) == (10_000 * plain_ns, (1, 2))


def test_the_kernel_writes_out_what_was_dirty_for_thirty_seconds() -> None:
    """So a power cut of all nodes forgets at most the last 35 s, though nothing was ever synced."""
    world = run(
        40.5,
        in_use(),
        do.Write(at=seconds(2), node=1, path="old"),
        do.Write(at=seconds(39), node=1, path="young"),
        host_model=MEASURED,
    )
    written = found(world.timeline, ev.DiskWrittenBack, 3)
    assert [event.time_ns for event, _ in written] == [seconds(35)]
    assert written[0][1].files[0] in ("ringid_3", "config.db-wal", "config.db")
    assert not found(world.timeline, ev.FsyncStarted, 3, after_s=2)
    for node in (1, 2, 3):
        world.intervene(do.PowerCut(node=node))
    for node in (1, 2, 3):
        world.intervene(do.Restart(node=node))
    world.run_until(seconds(50))
    names = {row[6] for row in tree_rows(world, 1)}
    assert "old" in names and "young" not in names


# ------------------------------------------------------------------------------------------------------------ queue


@pytest.mark.parametrize("kind", ["backup", "vm-io"])
def test_others_on_the_host_lengthen_every_sync_until_they_end(kind: Literal["backup", "vm-io"]) -> None:
    script = [do.Write(at=seconds(2 + index / 2), node=1, path=f"f{index}") for index in range(20)]
    load = do.LoadDisk(at=seconds(1.9), node=3, duration=seconds(1), kind=kind)
    world = run(40, *script, load, host_model=ARTICLE, disks={"default": "ssd-plp", "3": "sata-ssd"})
    took_ms = [body.took_ns / 1e6 for _, body in found(world.timeline, ev.FsyncFinished, 3, after_s=1.9)]
    assert took_ms[0] > 128 * (3.4 if kind == "backup" else 1.7), "1 MiB pieces at 300 MB/s, or a sync each"
    assert took_ms[-1] < 50


def test_the_ring_id_file_waits_in_the_same_queue() -> None:
    """No sync of pmxcfs anywhere: only the new membership makes corosync touch the disk."""
    load = do.LoadDisk(at=seconds(2), node=3, duration=seconds(30))
    world = run(
        20, load, do.Kill(at=seconds(3), node=2), host_model=MEASURED, disks={"default": "nvme", "3": "hdd-2.5"}
    )
    blocked = found(world.timeline, ev.ProcessBlocked, 3, after_s=2)
    assert blocked[0][1].processes == ("corosync",)
    assert blocked[0][1].why == "writing the ring-id file: the disk's queue is full"
    assert not found(world.timeline, ev.ProcessBlocked, 1, after_s=2)


def _made(model: HostModel, script: list[do.AnyIntervention]) -> tuple[Scenario, object]:
    scenario = Scenario(host_model=model, interventions=tuple(script))
    return scenario, cluster_conf(scenario)  # type: ignore[return-value]


def test_a_stalled_disk_holds_up_who_writes_there_and_no_token() -> None:
    saved = [do.Write(at=seconds(at_s), node=node, path=f"{node}.cfg") for at_s, node in ((6, 3), (7, 1), (8, 2))]
    world = run(30, do.StallDisk(at=seconds(5), node=3, duration=seconds(12)), *saved, host_model=MEASURED)
    assert found(world.timeline, MembershipInstalled, after_s=5) == []
    took_s = {event.node: body.took_ns / 1e9 for event, body in found(world.timeline, ev.WriteFinished)}
    assert took_s[3] == pytest.approx(11, abs=0.2)
    assert max(took_s[1], took_s[2]) < 0.1
