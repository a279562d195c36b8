"""config.db leaves the program as a file that another SQLite reads."""

from __future__ import annotations

import sqlite3
from pathlib import Path

import pytest

from tests.sim.runs import run, seconds
from totemviz.pmxcfs.index import ROOT_INODE, Entry
from totemviz.sim.interventions import Write
from totemviz.sim.scenario import load_scenario
from totemviz.sim.storage.initial_database import CONFIG_DB
from totemviz.sim.world import World

Row = tuple[int, int, int, int, int, int, str, bytes | None]
COLUMNS = "inode, parent, version, writer, mtime, type, name, data"


def rows(path: Path) -> list[Row]:
    """The table as the standard library's SQLite reads it."""
    with sqlite3.connect(path) as connection:
        assert connection.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        return connection.execute(f"SELECT {COLUMNS} FROM tree ORDER BY inode").fetchall()


def row(entry: Entry) -> Row:
    name, kind = ("__version__", 8) if entry.inode == ROOT_INODE else (entry.name, int(entry.type))
    fields = (entry.inode, entry.parent, entry.version, entry.writer, entry.mtime)
    return (*fields, kind, name, entry.data or None)


def tree_rows(world: World, node: int) -> list[Row]:
    pmxcfs = world.hosts[node].pmxcfs
    assert pmxcfs is not None
    return [row(entry) for _, entry in sorted(pmxcfs.memdb.entries.items())]


def export(world: World, node: int, path: Path) -> Path:
    path.write_bytes(world.hosts[node].disk.export(CONFIG_DB))
    return path


@pytest.fixture(scope="module")
def written() -> World:
    """Three nodes that wrote something."""
    return run(
        4.0, *(Write(at=seconds(2), node=node, path=f"nodes/pve{node}/qemu-server/10{node}.conf") for node in (1, 3))
    )


@pytest.mark.parametrize("node", [1, 2, 3])
def test_an_exported_database_is_the_tree(written: World, node: int, tmp_path: Path) -> None:
    found = rows(export(written, node, tmp_path / "config.db"))
    assert found == tree_rows(written, node)
    assert {"101.conf", "103.conf"} < {line[6] for line in found}


def test_a_scenario_starts_from_an_exported_database(written: World, tmp_path: Path) -> None:
    before = rows(export(written, 2, tmp_path / "config.db"))
    (tmp_path / "again.toml").write_text('[start]\ndatabase = "config.db"\n')
    scenario, conf = load_scenario(tmp_path / "again.toml")
    world = World(scenario, conf)
    world.run_until(int(seconds(3)))
    for node in (1, 2, 3):
        assert tree_rows(world, node) == before
        assert rows(export(world, node, tmp_path / f"{node}.db")) == before
