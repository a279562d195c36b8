"""Tests that compare the number of fsyncs with an strace of a real node.

As in the lab, three workloads run in sequence on one cluster. Each makes 500 writes to 20 files. The syncs must match
exactly, in number and order: a checkpoint syncs the WAL, the database, and the new WAL header. This requires a WAL that
is already in use, and whose fill level carries over between the workloads.

The number of writes depends on the initial tree, because a change writes a second page if the file's row isn't on the
page of the version row. The test starts with the lab's 752-byte corosync.conf and node directories. The rest of the
lab's tree is unknown, so the tolerance is 1.5%. The simulated counts are 3107, 6768, and 7426. A tree that is 350 bytes
larger gives 3107, 6768, and 7522.
"""

from random import Random

import pytest

from tests.sim.runs import find_events, run_cluster, seconds
from totemviz.events.events import FsyncStarted, WriteFinished
from totemviz.protocols.pmxcfs.database import Database
from totemviz.protocols.pmxcfs.effects import ChangeCommitted, DiskIo
from totemviz.protocols.pmxcfs.memdb import Memdb
from totemviz.protocols.pmxcfs.process_context import EPOCH_S
from totemviz.sim.host.initial_database import CONFIG_DB
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import WriteFile
from totemviz.sim.scenario import NetworkSpec
from totemviz.sim.storage.disk import Disk
from totemviz.sim.storage.disk_profiles import DISK_PROFILES
from totemviz.sim.world import World

WRITES = 500
FILES = 20
EVERY_S = 0.008
BEGIN_S = 2.0
SPAN_S = WRITES * EVERY_S + 0.5
WORKLOADS = (("direct", 300), ("replace", 300), ("direct", 4096))
LAB_SYNCS = (3, 9, 12)
LAB_WRITES = (3113, 6768, 7518)
CHECKPOINT = ["config.db-wal", "config.db", "config.db-wal"]


def make_workload(begin_s: float, kind: str, size: int, writes: int) -> list[WriteFile]:
    """Return interventions that make `writes` writes of `size` bytes, cycling through `FILES` files."""
    return [
        WriteFile(
            at=seconds(begin_s + first * EVERY_S),
            node=1,
            path="nodes/pve1/qemu-server/{n}00.conf",
            content="x" * size,
            replace=kind == "replace",
            count=FILES,
            interval=seconds(EVERY_S),
        )
        for first in range(0, writes, FILES)
    ]


def make_lab_database() -> bytes:
    """Return the config.db of a new cluster, with only corosync.conf and three node directories."""
    disk = Disk(DISK_PROFILES["nvme"], Random(0))
    database = Database(lambda: disk.connect(CONFIG_DB), disk.drain_io)
    entries, _ = database.open(EPOCH_S)
    tree = Memdb(entries)
    outcomes = [tree.create("corosync.conf", 0, EPOCH_S), tree.write("corosync.conf", b"x" * 752, 0, EPOCH_S)]
    outcomes.append(tree.mkdir("nodes", 1, EPOCH_S))
    for node in (1, 2, 3):
        outcomes += [
            tree.mkdir(f"nodes/pve{node}{subdirectory}", node, EPOCH_S) for subdirectory in ("", "/qemu-server")
        ]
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
    # Start with a WAL that is in use.
    writes = [WriteFile(at=seconds(1.8), node=1, path="nodes/pve1/qemu-server/100.conf")]
    for index, (kind, size) in enumerate(WORKLOADS):
        writes += make_workload(BEGIN_S + index * SPAN_S, kind, size, WRITES)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("totemviz.sim.world.create_initial_database", lambda *_, **__: make_lab_database())
        return run_cluster(
            BEGIN_S + len(WORKLOADS) * SPAN_S,
            *writes,
            host_model=HostModel.MEASURED,
            # A longer delay avoids idle rotations, and doesn't affect disk I/O.
            network=NetworkSpec(delay=seconds(0.001)),
        )


@pytest.mark.parametrize("node", [1, 2, 3])
@pytest.mark.parametrize("index", range(len(WORKLOADS)), ids=[f"{kind} {size} B" for kind, size in WORKLOADS])
@pytest.mark.nightly
def test_measured_model_syncs_as_often_as_the_lab(measured: World, index: int, node: int) -> None:
    begin_ns = seconds(BEGIN_S + index * SPAN_S)
    end_ns = begin_ns + seconds(SPAN_S)

    def within(body: type[FsyncStarted] | type[DiskIo]) -> list[FsyncStarted | DiskIo]:
        return [
            item for event, item in find_events(measured.timeline, body, node) if begin_ns <= event.time_ns < end_ns
        ]

    synced = [sync.file for sync in within(FsyncStarted)]
    assert synced == CHECKPOINT * (LAB_SYNCS[index] // 3)
    assert len(synced) / WRITES == (0.006, 0.018, 0.024)[index]
    written = sum(io.op == "write" for io in within(DiskIo))  # type: ignore[union-attr]
    assert written == pytest.approx(LAB_WRITES[index], rel=0.015)


@pytest.mark.nightly
def test_all_workload_writes_succeed(measured: World) -> None:
    results = [finished.result for _, finished in find_events(measured.timeline, WriteFinished)]
    assert len(results) == 1 + len(WORKLOADS) * WRITES
    assert min(results) >= 0


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "size"), [*WORKLOADS[:2], pytest.param(*WORKLOADS[2], marks=pytest.mark.nightly)])
def test_article_model_syncs_every_transaction(kind: str, size: int) -> None:
    world = run_cluster(4.0, *make_workload(BEGIN_S, kind, size, 60), host_model=HostModel.ARTICLE)
    for node in (1, 2, 3):
        committed = len(find_events(world.timeline, ChangeCommitted, node, after_s=BEGIN_S))
        synced = [sync.file for _, sync in find_events(world.timeline, FsyncStarted, node, after_s=BEGIN_S)]
        assert committed == 60 * (3 if kind == "replace" else 2)
        assert synced.count("config.db-wal") >= committed
