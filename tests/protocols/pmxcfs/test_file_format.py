"""Tests that exported databases have the same header, schema, and pragmas as a real config.db."""

import re
import sqlite3
from pathlib import Path

import pytest

from tests.recording.recordings import DATA
from tests.replica_export.databases import run_export_tool
from tests.sim.runs import run_cluster, seconds
from totemviz.sim.host.initial_database import CONFIG_DB
from totemviz.sim.interventions import WriteFile

REAL_DATABASE = DATA / "partition-pmxcfs-pve3.db"
PRAGMAS = ("page_size", "encoding", "user_version", "application_id", "auto_vacuum", "journal_mode", "foreign_keys")


@pytest.fixture(params=["simulated", "replayed"])
def exported(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    file = tmp_path / "config.db"
    if request.param == "replayed":
        run_export_tool(file)
    else:
        world = run_cluster(8, WriteFile(at=seconds(5), node=2, count=3))
        file.write_bytes(world.hosts[2].disk.export(CONFIG_DB))
    return file


def read_format_details(file: Path) -> dict[str, object]:
    with sqlite3.connect(file) as connection:
        details: dict[str, object] = {name: connection.execute(f"PRAGMA {name}").fetchone() for name in PRAGMAS}
        details["columns"] = connection.execute("PRAGMA table_info(tree)").fetchall()
        schema = connection.execute("SELECT type, name, tbl_name, sql FROM sqlite_master").fetchall()
        details["schema"] = [(*row[:3], re.sub(r"[\s;]|==?", "", row[3])) for row in schema]
        details["types"] = set(
            connection.execute("SELECT DISTINCT typeof(name), typeof(mtime), typeof(type) FROM tree")
        )
        details["version row"] = connection.execute("SELECT parent, name, data FROM tree WHERE inode = 0").fetchall()
    connection.close()
    return details


def test_exported_database_has_real_format(exported: Path, tmp_path: Path) -> None:
    real = tmp_path / "real.db"
    real.write_bytes(REAL_DATABASE.read_bytes())
    header = exported.read_bytes()[:100]
    real_header = real.read_bytes()[:100]
    assert header[:24] == real_header[:24], "magic, page size, write-ahead log, payload fractions"
    assert not exported.with_name("config.db-wal").exists()
    assert read_format_details(exported) == read_format_details(real)
