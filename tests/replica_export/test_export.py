"""Tests that replaying recorded CPG messages through our pmxcfs reproduces the real database."""

from pathlib import Path

import pytest

from tests.recording.capture_files import read_frames, write_frames, write_node_capture
from tests.recording.recordings import DATA
from tests.replica_export.databases import CAPTURE, CONF, read_recorded_rows, read_rows, run_export_tool
from tests.replica_export.replica import export_database
from tests.sim.runs import run_cluster, seconds
from totemviz.protocols.corosync.conf import dump
from totemviz.recording.capture_loader import load_recording
from totemviz.sim.host.initial_database import CONFIG_DB
from totemviz.sim.interventions import CutPower, KillPermanently, StartNode, WriteFile

pytestmark = pytest.mark.slow


def test_a_partitioned_node_ends_with_the_real_database(tmp_path: Path) -> None:
    """Node pve3 was isolated for 15 seconds, left the group, rejoined, and was updated by the leader."""
    assert "node 3; 3 recorded states agree" in run_export_tool(tmp_path / "config.db")
    assert read_rows(tmp_path / "config.db") == read_recorded_rows(DATA / "partition-pmxcfs-pve3.db", tmp_path)


def test_unverifiable_database_is_not_written(tmp_path: Path) -> None:
    (wrong := tmp_path / "wrong.conf").write_bytes(CONF.read_bytes().replace(b"lab", b"lob"))
    frames = read_frames(CAPTURE)
    # Remove a part of the leader's update.
    gap = write_frames(tmp_path / "gap.pcap", frames[:1969] + frames[1970:])
    for arguments in {"conf": wrong}, {"capture": gap}:
        assert "/etc/pve held what is not in the capture" in run_export_tool(tmp_path / "config.db", **arguments)
    assert "use the capture made on it" in run_export_tool(tmp_path / "config.db", node=1)


def test_restarted_pmxcfs_continues_with_existing_database(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """First pmxcfs is killed, and later the power fails before the last changes reach the disk."""
    monkeypatch.setattr("totemviz.sim.world.create_initial_database", lambda *_, **__: b"")
    world = run_cluster(
        34,
        KillPermanently(at=seconds(5), node=2, process="pmxcfs"),
        WriteFile(at=seconds(6), node=1, path="a"),
        StartNode(at=seconds(7), node=2),
        WriteFile(at=seconds(15), node=1, path="b-{n}", count=9),
        CutPower(at=seconds(16), node=2),
        StartNode(at=seconds(20), node=2),
    )
    capture = write_node_capture(world.timeline, 2, tmp_path / "pve2.pcap")
    export_database(load_recording([capture]).timeline, 2, tmp_path / "config.db", dump(world.conf).encode())
    (tmp_path / "real.db").write_bytes(world.hosts[2].disk.export(CONFIG_DB))
    assert len(read_rows(tmp_path / "config.db")) == 12
    assert read_rows(tmp_path / "config.db") == read_rows(tmp_path / "real.db")
