"""``totemviz database``: what somebody gets who has only a config.db left, also a damaged one, or a stranger's."""

from __future__ import annotations

import gzip
import re
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

import apsw
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.commands import totemviz
from tests.pmxcfs.bus import open_database
from totemviz.diagnosis.config_db import look
from totemviz.errors import UserError
from totemviz.pmxcfs.memdb import Memdb

T = 1_700_000_000
PAGE = 4096
LARGE = bytes(range(32, 127)) * 200


def written(path: Path) -> dict[str, bytes]:
    """Every file below a folder."""
    return {str(file.relative_to(path)): file.read_bytes() for file in path.rglob("*") if file.is_file()}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, dict[str, bytes]]:
    """A config.db that pmxcfs has open, its newest changes in the log beside it; and the files in it."""
    path = tmp_path_factory.mktemp("node") / "config.db"
    files = {
        f"nodes/pve{node}/qemu-server/{node}{vm:02}.conf": b"cores: 2\n" * 30 for node in (1, 2) for vm in range(20)
    }
    files |= {"storage.cfg": LARGE, "priv/token.cfg": b"secret"}
    database = open_database(path)
    tree = Memdb(database.open(T)[0])
    for folder in ("nodes", "priv", *(f"nodes/pve{node}{part}" for node in (1, 2) for part in ("", "/qemu-server"))):
        database.write(tree.mkdir(folder, 1, T).change)
    for name, data in files.items():
        database.write(tree.create(name, 1, T).change)
        database.write(tree.write(name, data, 1, T).change)
    copy = path.with_name("copy.db")
    shutil.copy(path, copy)
    shutil.copy(f"{path}-wal", f"{copy}-wal")
    database.close()
    return copy, files


@pytest.fixture(scope="module")
def whole(cluster: tuple[Path, dict[str, bytes]]) -> bytes:
    """The same as one file."""
    return cluster[0].with_name("config.db").read_bytes()


def test_a_copy_of_a_running_node_is_written_out_with_what_is_only_in_its_log(cluster, tmp_path) -> None:
    path, files = cluster
    before = {file: (file.read_bytes(), file.stat()) for file in path.parent.iterdir()}
    told = totemviz(path, "--out", tmp_path / "tree")
    assert told.returncode == 0, told.stderr
    assert "is whole" in " ".join(told.stdout.split())
    assert written(tmp_path / "tree") == files
    assert {file.stat().st_mode & 0o77 for file in (tmp_path / "tree").rglob("*")} == {0}
    assert {file: (file.read_bytes(), file.stat()) for file in path.parent.iterdir()} == before
    assert totemviz(path, "--out", tmp_path / "tree").returncode == 2  # it is there already, and stays


def test_what_a_node_had_before_it_joined_is_in_a_dump(whole: bytes, cluster, tmp_path) -> None:
    (tmp_path / "config.db").write_bytes(whole)
    with closing(sqlite3.connect(tmp_path / "config.db")) as database:
        dump = "\n".join(["PRAGMA foreign_keys=OFF;", *database.iterdump()])  # as sqlite3 writes it
    kept = tmp_path / "config-1733675512.sql.gz"
    kept.write_bytes(gzip.compress(dump.encode()))
    assert totemviz(kept.name, "--out", "old", cwd=tmp_path).returncode == 0
    assert written(tmp_path / "old") == cluster[1]
    other = dump.replace("COMMIT;", f"ATTACH '{tmp_path}/made' AS a; CREATE TABLE a.b (c); COMMIT;")
    (tmp_path / "bad.sql").write_text(other)
    assert totemviz("bad.sql", cwd=tmp_path).returncode == 2
    assert not (tmp_path / "made").exists()


def test_of_a_damaged_one_all_that_sqlite_still_reads_is_written_out(whole: bytes, cluster, tmp_path) -> None:
    _, files = cluster
    damaged = tmp_path / "config.db"
    damaged.write_bytes(whole[: len(whole) - 2 * PAGE])
    told = totemviz(damaged, "--out", tmp_path / "tree")
    assert told.returncode == 2
    said = " ".join(told.stdout.split())
    assert "is damaged" in said
    assert "sqlite3 /var/lib/pve-cluster/config.db" in said
    assert f"sqlite3 {damaged} .recover" in said
    some = written(tmp_path / "tree")
    assert some
    assert some.items() < files.items()


def test_two_folders_of_one_name_have_a_mend_that_works(whole: bytes, tmp_path) -> None:
    damaged = tmp_path / "config.db"
    damaged.write_bytes(whole)
    connection = apsw.Connection(str(damaged))
    nodes, twin = connection.execute("SELECT parent, inode + 1000 FROM tree WHERE name = 'pve1'").get
    connection.execute("INSERT INTO tree VALUES (?, ?, 1, 1, 1, 4, 'pve1', NULL)", (twin, nodes))
    told = " ".join(totemviz(damaged).stdout.split())
    assert "duplicate name 'pve1'" in told
    connection.execute(re.search("sqlite3 COPY '(DELETE .*?)'", told)[1])
    connection.close()
    assert totemviz(damaged).returncode == 0


def test_no_name_in_a_strangers_database_leads_out_of_the_folder(tmp_path) -> None:
    path, out = tmp_path / "config.db", tmp_path / "a" / "tree"
    out.parent.mkdir()
    open_database(path).open(T)
    connection = apsw.Connection(str(path))
    names = ["..", ".", "../../b", "/tmp/b", "A", "a", "\0b", "b\0/c", "x" * 5000, "\x1b]0;b\x07", "c\\d", "C:b"]
    for inode, name in enumerate(names, 2):
        connection.execute(
            "INSERT INTO tree VALUES (?, 0, 1, 1, 1, ?, CAST(? AS TEXT), NULL)",
            (inode, 4 if inode == 2 else 8, name.encode()),
        )
    connection.execute("INSERT INTO tree VALUES (99, 2, 1, 1, 1, 8, 'in-dots', x'41')")
    connection.close()
    told = totemviz(path, "--out", out)
    assert told.returncode == 0, told.stderr
    assert "\x1b" not in told.stdout
    assert written(out)["%2E%2E/in-dots"] == b"A"
    assert len(written(out)) == len(names)
    assert sorted(file.name for file in tmp_path.rglob("*") if out not in file.parents) == ["a", "config.db", "tree"]


@settings(max_examples=150, deadline=None)
@given(st.data())
def test_no_damage_ends_in_a_traceback(whole: bytes, data: st.DataObject) -> None:
    content = bytearray(whole[: data.draw(st.integers(0, len(whole)) | st.just(len(whole)))])
    for _ in range(data.draw(st.integers(0, 5))):
        at = data.draw(st.integers(0, len(content)))
        new = data.draw(st.binary(max_size=20) | st.just(bytes(PAGE)))
        content[at : at + len(new)] = new
    try:
        found = look(bytes(content), data.draw(st.binary(max_size=64)), "config.db")
    except UserError:
        return
    assert found.problem or found.tree.version
