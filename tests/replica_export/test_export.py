"""Recorded CPG messages through our pmxcfs give the database that the real pmxcfs left, row by row."""

from __future__ import annotations

import gzip
import shutil
import sqlite3
from pathlib import Path

import pytest

from tests.commands import tool
from tests.replay.pcaps import export, frames_of, write_frames
from tests.replay.traces import DATA
from tests.replica_export.__main__ import export as export_tool
from tests.replica_export.replica import export_database
from tests.sim.runs import run, seconds
from totemviz.corosync.conf import dump
from totemviz.replay.loader import load_recording
from totemviz.sim.interventions import Kill, PowerCut, Restart, Write
from totemviz.sim.storage.initial_database import CONFIG_DB

CAPTURE, CONF = DATA / "partition-pmxcfs-pve3.pcap.gz", DATA / "partition-pmxcfs.conf"

Row = tuple[int, int, int, int, int, int, str, bytes | None]


def rows(path: Path) -> list[Row]:
    with sqlite3.connect(path) as connection:
        assert connection.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        columns = "parent, inode, version, writer, mtime, type, name, data"
        return connection.execute(f"SELECT {columns} FROM tree ORDER BY inode").fetchall()


def real_rows(database: Path, folder: Path) -> list[Row]:
    """Of a copy: SQLite changes what it opens, and a log beside it belongs to it."""
    copy = folder / "real.db"
    shutil.copy(database, copy)
    log = database.with_name(f"{database.name}-wal.gz")
    if log.exists():
        copy.with_name("real.db-wal").write_bytes(gzip.decompress(log.read_bytes()))
    return rows(copy)


def replayed(target: Path, node: int = 3, conf: Path = CONF, capture: Path = CAPTURE) -> str:
    """What the tool says when it writes the database of a partitioned node."""
    done = tool(export_tool, capture, node, target, "--conf", conf)
    assert (done.returncode == 0) == target.exists()
    return done.stdout + done.stderr


def test_a_partitioned_node_ends_with_the_real_database(tmp_path: Path) -> None:
    """pve3 was alone without quorum for 15 s, left the group, came back outdated and was updated by the leader."""
    assert "node 3; 3 recorded states agree" in replayed(tmp_path / "config.db")
    assert rows(tmp_path / "config.db") == real_rows(DATA / "partition-pmxcfs-pve3.db", tmp_path)


def test_what_the_capture_does_not_tell_is_not_written(tmp_path: Path) -> None:
    (wrong := tmp_path / "wrong.conf").write_bytes(CONF.read_bytes().replace(b"lab", b"lob"))
    frames = frames_of(CAPTURE)
    gap = write_frames(tmp_path / "gap.pcap", frames[:1969] + frames[1970:])  # a part of the leader's update
    for arguments in {"conf": wrong}, {"capture": gap}:
        assert "/etc/pve held what is not in the capture" in replayed(tmp_path / "config.db", **arguments)
    assert "use the capture made on it" in replayed(tmp_path / "config.db", node=1)


def test_a_new_process_goes_on_with_the_database_it_finds(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """pmxcfs is killed; later the power fails before the disk has its last changes."""
    monkeypatch.setattr("totemviz.sim.world.seed_database", lambda *_, **__: b"")
    world = run(
        34,
        Kill(at=seconds(5), node=2, process="pmxcfs"),
        Write(at=seconds(6), node=1, path="a"),
        Restart(at=seconds(7), node=2),
        Write(at=seconds(15), node=1, path="b-{n}", count=9),
        PowerCut(at=seconds(16), node=2),
        Restart(at=seconds(20), node=2),
    )
    capture = export(world.timeline, 2, tmp_path / "pve2.pcap")
    export_database(load_recording([capture]).timeline, 2, tmp_path / "config.db", dump(world.conf).encode())
    (tmp_path / "real.db").write_bytes(world.hosts[2].disk.export(CONFIG_DB))
    assert len(rows(tmp_path / "config.db")) == 12
    assert rows(tmp_path / "config.db") == rows(tmp_path / "real.db")
