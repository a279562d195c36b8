"""Checks whether a pmxcfs config.db is intact, lists its files, and explains how to restore it."""

from __future__ import annotations

import re
import time
import tomllib
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import apsw

from totemviz.diagnosis.anonymize import assign_pseudonyms
from totemviz.diagnosis.report import Report, ReportItem, ReportSection, make_bullet_section
from totemviz.diagnosis.runbooks import render_advice
from totemviz.errors import UserError
from totemviz.fileio.filetypes import SQL_DUMP_PATTERN
from totemviz.narration.formatting import format_count
from totemviz.pmxcfs.database import Database, DatabaseError
from totemviz.pmxcfs.index import ROOT_INODE, TreeEntry, new_root
from totemviz.pmxcfs.memdb import Memdb
from totemviz.pmxcfs.vmlist import DuplicateVmidError
from totemviz.sim.limits import MAX_DATABASE_BYTES
from totemviz.sim.storage.initial_database import CONFIG_DB, load_memdb, make_scratch_disk


class DatabaseInspection(NamedTuple):
    """The result of reading a config.db.

    Attributes:
        tree: The files and directories that could be read.
        problem: Why pmxcfs wouldn't start with the database, or what SQLite found corrupt. Empty if it is intact.
        is_dump: Whether the input was an SQL dump rather than a database file.
    """

    tree: Memdb
    problem: str
    is_dump: bool = False

    @property
    def files(self) -> list[tuple[str, TreeEntry]]:
        """The path and entry of each file, without directories."""
        return [(path, entry) for path, entry in self.tree.walk() if not entry.is_directory]


_ALLOWED_DUMP_ACTIONS = {
    *(apsw.SQLITE_CREATE_TABLE, apsw.SQLITE_INSERT, apsw.SQLITE_UPDATE, apsw.SQLITE_TRANSACTION, apsw.SQLITE_READ),
    *(apsw.SQLITE_PRAGMA, apsw.SQLITE_CREATE_INDEX, apsw.SQLITE_REINDEX),
}
"""The SQLite actions that a dump can use. None of them can open another file or run a recursive query."""


_MAX_SQLITE_STEPS = 50_000_000
"""Maximum number of SQLite VM steps. This is enough for any real tree, and stops a malicious table."""


def _load_dump(dump: bytes) -> bytes:
    """Convert an SQL dump, such as the backup that `pvecm add` makes, to a database file.

    Raises:
        apsw.Error: The dump is invalid or uses a statement that isn't allowed.
    """
    connection = apsw.Connection(":memory:")
    connection.authorizer = lambda action, _, name, *__: (
        apsw.SQLITE_OK if action in _ALLOWED_DUMP_ACTIONS or name in ("typeof", "replace", "char") else apsw.SQLITE_DENY
    )
    connection.execute(dump.decode("utf-8", "replace"))
    return connection.serialize("main")


def inspect_database(content: bytes, wal: bytes, name: str) -> DatabaseInspection:
    """Read a config.db or an SQL dump of one in memory, and recover what is readable if it is damaged.

    Args:
        content: The contents of the database file or dump.
        wal: The contents of the write-ahead log, or empty if there is none.
        name: The file name to use in error messages.

    Raises:
        UserError: The content is neither a database nor a valid dump.
    """
    is_dump = re.match(SQL_DUMP_PATTERN, content) is not None
    if is_dump:
        try:
            content = _load_dump(content)
        except apsw.Error as error:
            raise UserError(f"{name}: a dump of a database that SQLite does not take: {error}") from None
    problem = _check_integrity(content, wal)
    try:
        tree = load_memdb(content, wal)
    except (apsw.Error, DatabaseError, DuplicateVmidError) as error:
        problem = str(error)
    if not problem:
        return DatabaseInspection(tree, "", is_dump)
    expected_size = int.from_bytes(content[28:32], "big") * int.from_bytes(content[16:18], "big")
    if len(content) < expected_size and content.startswith(b"SQLite"):
        problem += f"; {len(content)} of its {expected_size} bytes are there, so copy it again if you can"
    if not content.startswith(b"SQLite"):
        raise UserError(f"{name}: no database; if there is a {name}-wal, copy it to the same folder")
    padded = content.ljust(min(expected_size, MAX_DATABASE_BYTES), b"\0")  # SQLite refuses to open a truncated file.
    return DatabaseInspection(_salvage_tree(padded, wal), problem)


def _check_integrity(content: bytes, wal: bytes) -> str:
    """Return the first problem that SQLite's integrity check finds, or "" if there is none."""
    disk = make_scratch_disk(content, wal)
    try:
        result = str(disk.connect(CONFIG_DB).execute("PRAGMA integrity_check(1)").get)
        return "" if result == "ok" else result
    except (apsw.Error, RuntimeError) as error:
        return str(error)
    finally:
        disk.close()


def _salvage_tree(content: bytes, wal: bytes) -> Memdb:
    """Build a tree from the rows that SQLite can still read. Of two duplicates, the non-empty one wins."""
    disk, entries = make_scratch_disk(content, wal), {ROOT_INODE: new_root()}

    def connect() -> apsw.Connection:
        connection = disk.connect(CONFIG_DB)
        connection.set_progress_handler(lambda: True, _MAX_SQLITE_STEPS)
        return connection

    try:
        with suppress(apsw.Error, RuntimeError):
            for entry in Database(connect, disk.drain_io).iter_rows():
                entries[entry.inode] = entry
    finally:
        disk.close()
    tree, non_empty = Memdb(), _find_non_empty_inodes(entries.values())
    with suppress(DuplicateVmidError):  # The tree is loaded despite this error.
        tree.replace_tree(dict(sorted(entries.items(), key=lambda row: row[0] in non_empty)))
    return tree


def _find_non_empty_inodes(entries: Iterable[TreeEntry]) -> set[int]:
    """Return the inodes of files that have content and directories that have entries."""
    return {inode for entry in entries for inode in (entry.parent, *([entry.inode] if entry.data else ()))}


_ADVICE = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
"""The recovery steps for a damaged database, an intact database, and an SQL dump."""


def _suggest_duplicate_fix(inspection: DatabaseInspection) -> Iterator[str]:
    """Yield the fix for two rows with the same name if one is empty. pmxcfs needs no other repair."""
    duplicates = sorted(int(inode, 16) for inode in re.findall(r"[AB]:\(inode = 0x([0-9A-F]+)", inspection.problem))
    non_empty = _find_non_empty_inodes(inspection.tree.entries.values())
    if (empty := next((inode for inode in duplicates if inode not in non_empty), None)) is not None:
        yield (
            "Only one name is there twice. In a copy of the file take the empty one away, and put the copy in place: "
            f"sqlite3 COPY 'DELETE FROM tree WHERE inode = {empty}'"
        )


def build_database_report(inspection: DatabaseInspection, name: str, *, has_wal: bool) -> Report:
    """Build the report for an inspected database.

    `name` is the database's file name, and `has_wal` says whether its write-ahead log was available.
    """
    files, root = inspection.files, inspection.tree.root
    nodes = inspection.tree.lookup("nodes")
    names = inspection.tree.children(nodes.inode) if nodes is not None else ()
    contents = format_count(len(files), "file") + (f" of {', '.join(names)}" if names else "")
    changed = time.strftime("%Y-%m-%d at %H:%M:%S UTC", time.gmtime(root.mtime))
    if inspection.problem:
        readable = (
            f"{contents} can still be read; the last change was on {changed}" if files else "No file of it can be read"
        )
        headline = f"{name} is damaged ({inspection.problem}). {readable}."
    else:
        headline = f"{name} is whole: pmxcfs starts with it. It holds {contents}; the last change was on {changed}."
    directories = defaultdict(list)
    for path, _ in files:
        directory, _, file = path.rpartition("/")
        directories[directory].append(file)
    limits = []
    if inspection.problem:
        limits.append("How much is lost: a file that is not listed may have been in the damaged part.")
    if not (has_wal or inspection.is_dump):
        limits.append("If it was copied while pmxcfs ran: its newest changes. Copy config.db-wal to the same folder.")
    state = "damaged" if inspection.problem else "kept" if inspection.is_dump else "whole"
    advice = [*_suggest_duplicate_fix(inspection), *map(render_advice, _ADVICE[state])]
    sections = (
        ReportSection(
            "What is in it",
            tuple(
                ReportItem(f"{directory or '/etc/pve'}: {', '.join(directories[directory])}", "-")
                for directory in directories
            ),
        ),
        make_bullet_section("What this file cannot show", limits, "not_shown"),
        make_bullet_section("What to do", (text.replace("FILE", name) for text in advice), "advice"),
    )
    data = {
        "whole": not inspection.problem,
        "problem": inspection.problem,
        "version": root.version,
        "files": [{"path": path, "bytes": entry.size, "mtime_s": entry.mtime} for path, entry in files],
    }
    return Report(headline=headline, sections=sections, json_fields=data, pseudonyms=assign_pseudonyms(names))
