"""Tests for exporting config.db as a file that standard SQLite can read."""

import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from tests.sim.database_rows import get_tree_rows, read_rows
from tests.sim.runs import run_cluster, seconds
from totemviz.sim.host.initial_database import CONFIG_DB
from totemviz.sim.interventions import WriteFile
from totemviz.sim.scenario import ScenarioError
from totemviz.sim.scenario_files import load_scenario
from totemviz.sim.world import World


def export(world: World, node: int, path: Path) -> Path:
    path.write_bytes(world.hosts[node].disk.export(CONFIG_DB))
    return path


@pytest.fixture(scope="module")
def written() -> World:
    """Return a three-node cluster in which two nodes have written a file."""
    return run_cluster(
        4.0,
        *(WriteFile(at=seconds(2), node=node, path=f"nodes/pve{node}/qemu-server/10{node}.conf") for node in (1, 3)),
    )


@pytest.mark.parametrize("node", [1, 2, 3])
def test_exported_database_matches_the_tree(written: World, node: int, tmp_path: Path) -> None:
    exported = read_rows(export(written, node, tmp_path / "config.db"))
    assert exported == get_tree_rows(written, node)
    assert {"101.conf", "103.conf"} < {line[6] for line in exported}


def test_scenario_starts_from_an_exported_database(written: World, tmp_path: Path) -> None:
    before = read_rows(export(written, 2, tmp_path / "config.db"))
    (tmp_path / "again.toml").write_text('[start]\ndatabase = "config.db"\n')
    scenario, conf = load_scenario(tmp_path / "again.toml")
    world = World(scenario, conf)
    world.run_until(int(seconds(3)))
    for node in (1, 2, 3):
        assert get_tree_rows(world, node) == before
        assert read_rows(export(world, node, tmp_path / f"{node}.db")) == before


def test_database_with_a_name_that_is_not_utf_8_is_rejected(written: World, tmp_path: Path) -> None:
    with closing(sqlite3.connect(export(written, 2, tmp_path / "config.db"))) as connection, connection:
        connection.execute("UPDATE tree SET name = CAST(? AS TEXT) WHERE name = 'user.cfg'", [b"user\xe9.cfg"])
    (tmp_path / "again.toml").write_text('[start]\ndatabase = "config.db"\n')
    with pytest.raises(ScenarioError, match=r"again\.toml:2: .*user\\xe9\.cfg"):
        load_scenario(tmp_path / "again.toml")
