"""Tests that a node recovers from a power loss at any point during 200 writes."""

import sqlite3
from pathlib import Path

import pytest

from tests.sim.database_rows import get_tree_rows, read_rows
from tests.sim.runs import find_events, seconds
from tests.tiers import mark_all_but
from totemviz.events.events import DatagramSent, ProcessKilled, ProcessStarted, RingIdStored
from totemviz.protocols.pmxcfs.effects import ChangeCommitted
from totemviz.sim.host.initial_database import CONFIG_DB
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import CutPower, PauseProcess, StartNode, WriteFile
from totemviz.sim.scenario import ClusterSpec, NetworkSpec, Scenario, build_cluster_conf
from totemviz.sim.world import World

pytestmark = pytest.mark.slow

WRITES = 200
FIRST_S = 1.6
EVERY_S = 0.004
VICTIM = 3
POINTS = 2


def make_world(model: HostModel) -> World:
    """Create a cluster in which node 1 writes 200 files. A short token timeout speeds up detection."""
    scenario = Scenario(
        host_model=model,
        cluster=ClusterSpec(totem={"token": 400}),
        disks={"default": "ssd-plp"},
        # A longer delay means fewer token hops, and doesn't affect disk I/O.
        network=NetworkSpec(delay=seconds(0.0005)),
        interventions=(
            WriteFile(
                at=seconds(FIRST_S),
                node=1,
                path="files-{n}",
                content="x" * 1500,
                count=WRITES,
                interval=seconds(EVERY_S),
            ),
        ),
    )
    return World(scenario, build_cluster_conf(scenario))


def read_stored_version(path: Path) -> int:
    with sqlite3.connect(path) as connection:
        assert connection.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        return int(connection.execute("SELECT version FROM tree WHERE inode = 0").fetchone()[0])


@pytest.mark.parametrize("point", mark_all_but([0], range(POINTS), pytest.mark.nightly))
@pytest.mark.parametrize("model", list(HostModel))
def test_database_opens_and_cluster_converges_after_power_loss(model: HostModel, point: int, tmp_path: Path) -> None:
    world = make_world(model)
    # The offset of 137 µs makes each point fall in a different phase of a write.
    phase = 4 * point
    if model is HostModel.ARTICLE:
        phase += 1
    at_s = FIRST_S + (phase + 0.5) * WRITES * EVERY_S / (4 * POINTS) + phase * 0.000137
    world.run_until(int(seconds(at_s)))
    committed = [body.version for _, body in find_events(world.timeline, ChangeCommitted, VICTIM)]
    world.intervene(CutPower(node=VICTIM))
    cut = len(world.timeline)
    surviving_db = tmp_path / "left.db"
    surviving_db.write_bytes(world.hosts[VICTIM].disk.export(CONFIG_DB))
    version = read_stored_version(surviving_db)
    assert committed
    if model is HostModel.ARTICLE:
        assert version >= committed[-1]  # With synchronous=FULL, every commit is durable.
    else:
        assert version <= committed[-1] + 1
    world.run_until(int(seconds(at_s + 0.3)))
    world.intervene(StartNode(node=VICTIM))
    world.run_until(int(seconds(at_s + 7)))
    trees = [get_tree_rows(world, node) for node in (1, 2, 3)]
    assert trees[0] == trees[1] == trees[2]
    assert sum(row[6].startswith("files-") for row in trees[0]) == WRITES
    # Skip the version row, in which a state synchronization stores type 4.
    exported = tmp_path / "after.db"
    exported.write_bytes(world.hosts[VICTIM].disk.export(CONFIG_DB))
    assert read_rows(exported)[1:] == trees[0][1:]
    sent_packets = [event for event, _ in find_events(world.timeline, DatagramSent, VICTIM) if event.id > cut]
    assert sent_packets[0].time_ns >= seconds(at_s + 0.3)


def test_power_loss_clears_all_volatile_state() -> None:
    """Cover a paused process, a pending daemon start, and the unsynced ring ID file."""
    world = make_world(HostModel.MEASURED)
    world.run_until(int(seconds(0.5)))  # Corosync is running, and pmxcfs is due to start at 1 s.
    world.intervene(PauseProcess(node=VICTIM, duration=seconds(5)))
    world.intervene(CutPower(node=VICTIM))
    assert [body.process for _, body in find_events(world.timeline, ProcessKilled, VICTIM)] == ["corosync"]
    world.run_until(int(seconds(2)))
    host = world.hosts[VICTIM]
    assert (host.daemon, host.pmxcfs) == (None, None)
    with pytest.raises(FileNotFoundError):
        host.disk.read_file(f"ringid_{VICTIM}")
    world.intervene(StartNode(node=VICTIM))
    world.run_until(int(seconds(9)))
    started = [body.process for _, body in find_events(world.timeline, ProcessStarted, VICTIM)]
    assert started == ["corosync", "pmxcfs", "corosync"]
    assert find_events(world.timeline, RingIdStored, VICTIM, after_s=2)
    assert get_tree_rows(world, VICTIM) == get_tree_rows(world, 1)


def test_node_recovers_from_power_loss_during_a_stalled_sync() -> None:
    world = make_world(HostModel.ARTICLE)
    world.run_until(int(seconds(FIRST_S + 0.1)))
    world.hosts[VICTIM].storage.stall(int(seconds(30)), -1)
    world.run_until(int(seconds(FIRST_S + 0.2)))
    assert all(thread.blocked for thread in world.hosts[VICTIM].processes.threads.values())
    world.intervene(CutPower(node=VICTIM))
    world.hosts[VICTIM].disk.device.repair()  # Replace the drive.
    world.intervene(StartNode(node=VICTIM))
    world.run_until(int(seconds(FIRST_S + 8)))
    assert get_tree_rows(world, VICTIM) == get_tree_rows(world, 1)
    assert sum(row[6].startswith("files-") for row in get_tree_rows(world, 1)) == WRITES
