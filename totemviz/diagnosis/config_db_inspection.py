"""Checks whether a pmxcfs config.db is intact, lists its files, and explains how to restore it."""

from __future__ import annotations

import re
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import NamedTuple

import apsw

from totemviz.diagnosis.anonymize import Anonymizer
from totemviz.diagnosis.config_db_salvage import LOST_AND_FOUND, build_reachable_tree, salvage_entries
from totemviz.diagnosis.report import Report, ReportItem, ReportSection, make_bullet_section
from totemviz.diagnosis.runbooks import fill_placeholders, load_runbook
from totemviz.errors import UserError
from totemviz.fileio.filetypes import SQL_DUMP_PATTERN
from totemviz.narration.formatting import format_count, join_with_and
from totemviz.pmxcfs.database import DatabaseError
from totemviz.pmxcfs.memdb import Memdb
from totemviz.pmxcfs.tree_entry import TreeEntry
from totemviz.pmxcfs.vmlist import DuplicateVmidError
from totemviz.sim.storage.initial_database import CONFIG_DB, load_memdb, make_scratch_disk


class DatabaseInspection(NamedTuple):
    """The result of reading a config.db.

    Attributes:
        tree: The files and directories that could be read.
        problem: Why pmxcfs wouldn't start with the database, or what SQLite found corrupt. Empty if it is intact.
        is_dump: Whether the input was an SQL dump rather than a database file.
        orphan_count: The number of files that were moved to lost+found, because their directory is missing.
    """

    tree: Memdb
    problem: str
    is_dump: bool = False
    orphan_count: int = 0

    @property
    def files(self) -> list[tuple[str, TreeEntry]]:
        """The (path relative to /etc/pve, entry) of each file that could be read. Directories are left out."""
        return [(path, entry) for path, entry in self.tree.walk() if not entry.is_directory]


_ALLOWED_DUMP_ACTIONS = {
    *(apsw.SQLITE_CREATE_TABLE, apsw.SQLITE_INSERT, apsw.SQLITE_UPDATE, apsw.SQLITE_TRANSACTION, apsw.SQLITE_READ),
    *(apsw.SQLITE_PRAGMA, apsw.SQLITE_CREATE_INDEX, apsw.SQLITE_REINDEX),
}
"""The SQLite actions that a dump can use. None of them can open another file or run a recursive query."""


def _load_dump(dump: bytes) -> tuple[bytes, str]:
    """Convert an SQL dump, such as the backup that `pvecm add` makes, to a database file.

    Returns:
        A tuple (database file, first problem or ""). Statements that are invalid or not allowed are skipped.
    """
    connection = apsw.Connection(":memory:")
    connection.authorizer = lambda action, _, name, *__: (
        apsw.SQLITE_OK if action in _ALLOWED_DUMP_ACTIONS or name in ("typeof", "replace", "char") else apsw.SQLITE_DENY
    )
    statements = re.split(r"(?<=\n)(?=INSERT INTO |COMMIT;)", dump.decode("utf-8", "replace"))
    problem = "" if statements[-1].startswith("COMMIT;") else "the file is truncated"
    for statement in statements:
        try:
            connection.execute(statement).fetchall()
        except (apsw.Error, ValueError) as error:
            problem = problem or str(error)
    if connection.in_transaction:
        connection.execute("COMMIT")
    return connection.serialize("main") or b"", problem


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
    content, problem = _load_dump(content) if is_dump else (content, "")
    problem = problem or _check_integrity(content, wal)
    try:
        entries = load_memdb(content, wal).entries
    except (apsw.Error, DatabaseError, DuplicateVmidError) as error:
        problem = problem if is_dump and problem else str(error)
    # SQLite doesn't notice if the last page of a large file was overwritten with zeros.
    ends_in_zero = not problem and any(entry.data.endswith(b"\0") for entry in entries.values())
    if ends_in_zero and len(salvage_entries(content, wal)) < len(entries):
        problem = "a page contains only zeros"
    if problem:
        entries = salvage_entries(content, wal)
        if len(entries) == 1 and not content.startswith(b"SQLite"):
            raise UserError(f"{name}: This isn't a config.db. Check that this is the right file.")
        expected_size = int.from_bytes(content[28:32], "big") * int.from_bytes(content[16:18], "big")
        if len(content) < expected_size and content.startswith(b"SQLite"):
            problem += f"; the file has only {len(content)} of {expected_size} bytes"
    tree, orphan_count = build_reachable_tree(entries)
    if orphan_count and not problem:
        problem = "some files are in no directory"
    return DatabaseInspection(tree, problem, is_dump, orphan_count)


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


def _find_non_empty_inodes(entries: Iterable[TreeEntry]) -> set[int]:
    """Return the inodes of files that have content and directories that have entries."""
    return {inode for entry in entries for inode in (entry.parent, *([entry.inode] if entry.data else ()))}


def _format_steps(*runbooks: str, **placeholders: str) -> tuple[ReportItem, ...]:
    """Return the steps of the runbooks as one numbered list."""
    steps = tuple(step for name in runbooks for step in load_runbook(name).steps)
    labeled = load_runbook(runbooks[0])._replace(steps=steps).number_steps()
    return tuple(ReportItem(fill_placeholders(text, placeholders), label) for label, text in labeled)


def _find_empty_duplicate(inspection: DatabaseInspection) -> int | None:
    """Return the inode of an empty entry that has the same name as another one, or None."""
    duplicates = sorted(int(inode, 16) for inode in re.findall(r"[AB]:\(inode = 0x([0-9A-F]+)", inspection.problem))
    non_empty = _find_non_empty_inodes(inspection.tree.entries.values())
    return next((inode for inode in duplicates if inode not in non_empty), None)


def _iter_advice_sections(inspection: DatabaseInspection, name: str) -> Iterator[ReportSection]:
    """Yield one section for each way to repair or restore the database."""
    extract = f"To extract the files, run `totemviz database {name} --out DIR`."
    if inspection.is_dump:
        advice = (
            "A node makes this backup before it joins a cluster.",
            extract,
            "To restore a guest, copy its configuration file to /etc/pve/nodes/NODE/qemu-server (for a container, to"
            " /etc/pve/nodes/NODE/lxc). Choose a VMID that is free in the cluster. The disks keep their names.",
        )
        yield make_bullet_section("What to do", advice, "advice")
    elif inspection.problem:
        warning = "Keep this file. Don't let pmxcfs create a new database in its place, because it would be empty."
        yield make_bullet_section("What to do", [warning], "advice")
        if (inode := _find_empty_duplicate(inspection)) is not None:
            steps = _format_steps("remove-twin", INODE=str(inode))
            yield ReportSection("If the duplicate entry is the only problem", steps, key="advice")
        steps = _format_steps("copy-database", "replace-database")
        yield ReportSection("If the cluster has a healthy node", steps, key="advice")
        alternatives = (
            "If you have a backup of /var/lib/pve-cluster, use its config.db as the good copy in the steps above.",
            f"Otherwise, recover what you can. {extract} Then start pmxcfs with an empty database, check each file, and"
            " copy it into /etc/pve.",
        )
        yield make_bullet_section("If there is no healthy node", alternatives, "advice")
    else:
        yield ReportSection("To restore files in a cluster", _format_steps("old-database", FILE=name), key="advice")
        note = ReportItem(
            "On a new machine, first set the old host name and address in /etc/hostname and /etc/hosts, and reboot."
            " The database doesn't contain the guests' disks.",
            "Note:",
        )
        yield ReportSection("To restore a standalone node", (note, *_format_steps("replace-database")), key="advice")


def build_database_report(
    inspection: DatabaseInspection, name: str, *, has_wal: bool, anonymizer: Anonymizer | None = None
) -> Report:
    """Build the report that says whether a config.db is intact, what it contains, and how to restore it.

    Args:
        inspection: The result of `inspect_database`.
        name: The file name of the database, as the report shows it.
        has_wal: Whether its write-ahead log was available. If not, the report warns that changes might be missing.
        anonymizer: If given, it masks all text that comes from the database.
    """
    nodes, root = inspection.tree.lookup("nodes"), inspection.tree.root
    node_names = inspection.tree.children(nodes.inode) if nodes is not None else ()
    files, problem = inspection.files, inspection.problem
    if anonymizer is not None:
        anonymizer.add_names("node", node_names)
        name, problem, node_names = "config.db", anonymizer.mask(problem), tuple(map(anonymizer.mask, node_names))
        files = [(anonymizer.mask(path), entry) for path, entry in files]
    file_count = format_count(len(files), "file")
    details = f" The nodes in it are {join_with_and(node_names)}." if len(node_names) > 1 else ""
    if root.mtime:
        details += time.strftime(" It was last changed on %Y-%m-%d at %H:%M:%S UTC.", time.gmtime(root.mtime))
    limits = []
    if problem:
        orphans = f", including {inspection.orphan_count} in {LOST_AND_FOUND}" if inspection.orphan_count else ""
        readable = f"{file_count} can be recovered{orphans}.{details}" if files else "No files can be recovered."
        headline = f"{name} is damaged ({problem}). {readable}"
        limits.append("The extent of the loss is unknown. Unlisted files might have been in the damaged part.")
    else:
        headline = f"{name} is intact, and pmxcfs can start with it. It contains {file_count}.{details}"
    if not (has_wal or inspection.is_dump):
        limits.append(
            "If the database was copied while pmxcfs was running, the latest changes are missing. To include them,"
            " copy config.db-wal into the same directory."
        )
    directories = defaultdict(list)
    for path, _ in files:
        directory, _, file = path.rpartition("/")
        directories[directory or "/etc/pve"].append(file)
    sections = (
        make_bullet_section("Contents", (f"{path}: {', '.join(names)}" for path, names in directories.items())),
        make_bullet_section("Missing information", limits, "not_shown"),
        *_iter_advice_sections(inspection, name),
    )
    data = {
        "whole": not problem,
        "problem": problem,
        "version": root.version,
        "orphans": inspection.orphan_count,
        "files": [{"path": path, "bytes": entry.size, "mtime_s": entry.mtime} for path, entry in files],
    }
    return Report(headline=headline, sections=sections, json_fields=data, host_names=node_names)
