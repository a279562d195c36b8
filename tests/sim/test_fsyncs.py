"""How often /etc/pve syncs its disk, through the whole stack, against the lab (strace of a real node).

500 writes each, to 20 files in turn, one workload after the other on one cluster, as in the lab. The sync counts must
be the real ones exactly, and in their order: a checkpoint syncs the log, the database, and the log's new header. They
are exact only because the log is in use before and its fill level carries over from one workload to the next: a fresh
log costs one more sync for its first header, and a workload that starts at another fill level may see one checkpoint
more or less.

The cluster starts from what the lab's had: a corosync.conf of 752 bytes and the nodes' folders. The number of writes
depends on it: every change writes the page with the version row, and a second one if the file's row lies elsewhere. Of
the 20 files some share the first page, and one file more or less there is 50 transactions with a second page, 100
writes or 3 %. What lay in the lab's tree besides is not known, so 1.5 % are left: 3107, 6768 and 7426 here; a tree that
is 350 bytes larger gives 3107, 6768 and 7522.
"""

from __future__ import annotations

from random import Random

import pytest

from tests.sim.runs import found, run, seconds
from totemviz.pmxcfs.context import EPOCH_S
from totemviz.pmxcfs.database import Database
from totemviz.pmxcfs.effects import ChangeCommitted, DiskIo
from totemviz.pmxcfs.memdb import Memdb
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import Write
from totemviz.sim.scenario import NetworkSpec
from totemviz.sim.storage.disk import Disk
from totemviz.sim.storage.disk_profiles import PROFILES
from totemviz.sim.storage.initial_database import CONFIG_DB
from totemviz.sim.world import World
from totemviz.trace.events import FsyncStarted, WriteFinished

WRITES = 500
FILES = 20
EVERY_S = 0.008
BEGIN_S = 2.0
SPAN_S = WRITES * EVERY_S + 0.5
WORKLOADS = (("direct", 300), ("replace", 300), ("direct", 4096))
LAB_SYNCS = (3, 9, 12)
LAB_WRITES = (3113, 6768, 7518)
CHECKPOINT = ["config.db-wal", "config.db", "config.db-wal"]


def workload(begin_s: float, kind: str, size: int, writes: int) -> list[Write]:
    """``writes`` writes of ``size`` bytes to ``FILES`` files in turn."""
    return [
        Write(
            at=seconds(begin_s + first * EVERY_S),
            node=1,
            path="nodes/pve1/qemu-server/{n}00.conf",
            content="x" * size,
            replace=kind == "replace",
            count=FILES,
            every=seconds(EVERY_S),
        )
        for first in range(0, writes, FILES)
    ]


def lab_tree() -> bytes:
    """The config.db of a new cluster: its corosync.conf, taken over by the first pmxcfs, and three nodes' folders."""
    disk = Disk(PROFILES["nvme"], Random(0))
    database = Database(lambda: disk.connect(CONFIG_DB), disk.drain_io)
    entries, _ = database.open(EPOCH_S)
    tree = Memdb(entries)
    outcomes = [tree.create("corosync.conf", 0, EPOCH_S), tree.write("corosync.conf", b"x" * 752, 0, EPOCH_S)]
    outcomes.append(tree.mkdir("nodes", 1, EPOCH_S))
    for node in (1, 2, 3):
        outcomes += [tree.mkdir(f"nodes/pve{node}{below}", node, EPOCH_S) for below in ("", "/qemu-server")]
    for outcome in outcomes:
        assert outcome.change is not None
        database.write(outcome.change)
    database.close()
    for io in disk.drain_io():
        disk.complete(io)
    content = disk.read_file(CONFIG_DB)
    disk.close()
    return content


@pytest.fixture(scope="module")
def measured() -> World:
    writes = [Write(at=seconds(1.8), node=1, path="nodes/pve1/qemu-server/100.conf")]  # the log is in use
    for index, (kind, size) in enumerate(WORKLOADS):
        writes += workload(BEGIN_S + index * SPAN_S, kind, size, WRITES)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("totemviz.sim.world.seed_database", lambda *_, **__: lab_tree())
        return run(
            BEGIN_S + len(WORKLOADS) * SPAN_S,
            *writes,
            host_model=HostModel.MEASURED,
            network=NetworkSpec(delay=seconds(0.001)),  # fewer rotations between two writes, which change no disk
        )


@pytest.mark.parametrize("node", [1, 2, 3])
@pytest.mark.parametrize("index", range(len(WORKLOADS)), ids=[f"{kind} {size} B" for kind, size in WORKLOADS])
def test_measured_model_syncs_as_often_as_the_lab(measured: World, index: int, node: int) -> None:
    begin_ns = seconds(BEGIN_S + index * SPAN_S)
    end_ns = begin_ns + seconds(SPAN_S)

    def within(body: type[FsyncStarted] | type[DiskIo]) -> list[FsyncStarted | DiskIo]:
        return [one for event, one in found(measured.timeline, body, node) if begin_ns <= event.time_ns < end_ns]

    synced = [sync.file for sync in within(FsyncStarted)]
    assert synced == CHECKPOINT * (LAB_SYNCS[index] // 3)
    assert len(synced) / WRITES == (0.006, 0.018, 0.024)[index]
    written = sum(io.op == "write" for io in within(DiskIo))  # type: ignore[union-attr]
    assert written == pytest.approx(LAB_WRITES[index], rel=0.015)


def test_every_write_of_the_workloads_succeeded(measured: World) -> None:
    results = [finished.result for _, finished in found(measured.timeline, WriteFinished)]
    assert len(results) == 1 + len(WORKLOADS) * WRITES
    assert min(results) >= 0


@pytest.mark.parametrize(("kind", "size"), WORKLOADS)
def test_article_model_syncs_every_transaction(kind: str, size: int) -> None:
    world = run(4.0, *workload(BEGIN_S, kind, size, 60), host_model=HostModel.ARTICLE)
    for node in (1, 2, 3):
        committed = len(found(world.timeline, ChangeCommitted, node, after_s=BEGIN_S))
        synced = [sync.file for _, sync in found(world.timeline, FsyncStarted, node, after_s=BEGIN_S)]
        assert committed == 60 * (3 if kind == "replace" else 2)
        assert synced.count("config.db-wal") >= committed
