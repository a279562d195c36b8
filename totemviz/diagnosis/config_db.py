"""A config.db judged for somebody who has lost his cluster: is it whole, what is in it, how it gets back into use."""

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

from totemviz.diagnosis.report import Item, Report, ReportSection, plain, private
from totemviz.diagnosis.runbooks import filled
from totemviz.errors import UserError
from totemviz.fileio.filetypes import DUMP
from totemviz.narration.formatting import plural
from totemviz.pmxcfs.database import Database, DatabaseError
from totemviz.pmxcfs.index import ROOT_INODE, Entry, new_root
from totemviz.pmxcfs.memdb import Memdb
from totemviz.pmxcfs.vmlist import DuplicateVmidError
from totemviz.sim.limits import DATABASE_BYTES_MAX
from totemviz.sim.storage.initial_database import CONFIG_DB, disk_with, loaded


class Found(NamedTuple):
    """The tree that a database holds. ``problem``: why pmxcfs does not start with it, or what SQLite finds broken.

    ``is_dump``: it was kept as SQL.
    """

    tree: Memdb
    problem: str
    is_dump: bool = False

    @property
    def files(self) -> list[tuple[str, Entry]]:
        """Path and entry of each file."""
        return [(path, entry) for path, entry in self.tree.walk() if not entry.is_directory]


_IN_A_DUMP = {
    *(apsw.SQLITE_CREATE_TABLE, apsw.SQLITE_INSERT, apsw.SQLITE_UPDATE, apsw.SQLITE_TRANSACTION, apsw.SQLITE_READ),
    *(apsw.SQLITE_PRAGMA, apsw.SQLITE_CREATE_INDEX, apsw.SQLITE_REINDEX),
}
"""Nothing that opens another file, or asks for rows again and again."""


_STEPS_MAX = 50_000_000
"""So many of SQLite's steps read any tree; a stranger's table may compute without end."""


def _of_dump(dump: bytes) -> bytes:
    """The database that a dump makes: ``pvecm add`` keeps a node's own so before it gets that of the cluster.

    Raises apsw.Error.
    """
    made = apsw.Connection(":memory:")
    made.authorizer = lambda action, _, name, *__: (
        apsw.SQLITE_OK if action in _IN_A_DUMP or name in ("typeof", "replace", "char") else apsw.SQLITE_DENY
    )
    made.execute(dump.decode("utf-8", "replace"))
    return made.serialize("main")


def look(content: bytes, log: bytes, name: str) -> Found:
    """Read a database and its write-ahead log, on a disk in memory. Raises UserError if no file is in them."""
    is_dump = re.match(DUMP, content) is not None
    if is_dump:
        try:
            content = _of_dump(content)
        except apsw.Error as error:
            raise UserError(f"{name}: a dump of a database that SQLite does not take: {error}") from None
    problem = _checked(content, log)
    try:
        tree = loaded(content, log)
    except (apsw.Error, DatabaseError, DuplicateVmidError) as error:
        problem = str(error)
    if not problem:
        return Found(tree, "", is_dump)
    pages = int.from_bytes(content[28:32], "big") * int.from_bytes(content[16:18], "big")
    if len(content) < pages and content.startswith(b"SQLite"):
        problem += f"; {len(content)} of its {pages} bytes are there, so copy it again if you can"
    if not content.startswith(b"SQLite"):
        raise UserError(f"{name}: no database; if there is a {name}-wal, copy it to the same folder")
    whole = content.ljust(min(pages, DATABASE_BYTES_MAX), b"\0")  # SQLite opens no file whose end is gone
    return Found(_readable(whole, log), problem)


def _checked(content: bytes, log: bytes) -> str:
    """What SQLite finds broken."""
    disk = disk_with(content, log)
    try:
        found = str(disk.connect(CONFIG_DB).execute("PRAGMA integrity_check(1)").get)
        return "" if found == "ok" else found
    except (apsw.Error, RuntimeError) as error:
        return str(error)
    finally:
        disk.close()


def _readable(content: bytes, log: bytes) -> Memdb:
    """What SQLite still reads, from the first row on; of two of one name the one that is not empty."""
    disk, entries = disk_with(content, log), {ROOT_INODE: new_root()}

    def connect() -> apsw.Connection:
        connection = disk.connect(CONFIG_DB)
        connection.set_progress_handler(lambda: True, _STEPS_MAX)
        return connection

    try:
        with suppress(apsw.Error, RuntimeError):
            for entry in Database(connect, disk.drain_io).rows():
                entries[entry.inode] = entry
    finally:
        disk.close()
    tree, full = Memdb(), _full(entries.values())
    with suppress(DuplicateVmidError):  # the tree is there all the same
        tree.replace_tree(dict(sorted(entries.items(), key=lambda row: row[0] in full)))
    return tree


def _full(entries: Iterable[Entry]) -> set[int]:
    """Files with content, and folders with anything in them."""
    return {one for entry in entries for one in (entry.parent, *([entry.inode] if entry.data else ()))}


_TO_DO = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
"""With a damaged file, a whole one, and one that was kept."""


def _twin(found: Found) -> Iterator[str]:
    """The mend for two rows of one name, if one of them is empty: pmxcfs minds nothing else."""
    twins = sorted(int(inode, 16) for inode in re.findall(r"[AB]:\(inode = 0x([0-9A-F]+)", found.problem))
    full = _full(found.tree.entries.values())
    if (empty := next((inode for inode in twins if inode not in full), None)) is not None:
        yield (
            "Only one name is there twice. In a copy of the file take the empty one away, and put the copy in place: "
            f"sqlite3 COPY 'DELETE FROM tree WHERE inode = {empty}'"
        )


def report(found: Found, name: str, *, has_log: bool) -> Report:
    """What is said of it. ``has_log``: its write-ahead log was there."""
    files, root = found.files, found.tree.root
    nodes = found.tree.lookup("nodes")
    names = found.tree.children(nodes.inode) if nodes is not None else ()
    holds = plural(len(files), "file") + (f" of {', '.join(names)}" if names else "")
    changed = time.strftime("%Y-%m-%d at %H:%M:%S UTC", time.gmtime(root.mtime))
    if found.problem:
        read = f"{holds} can still be read; the last change was on {changed}" if files else "No file of it can be read"
        headline = f"{name} is damaged ({found.problem}). {read}."
    else:
        headline = f"{name} is whole: pmxcfs starts with it. It holds {holds}; the last change was on {changed}."
    folders = defaultdict(list)
    for path, _ in files:
        folder, _, file = path.rpartition("/")
        folders[folder].append(file)
    limits = []
    if found.problem:
        limits.append("How much is lost: a file that is not listed may have been in the damaged part.")
    if not (has_log or found.is_dump):
        limits.append("If it was copied while pmxcfs ran: its newest changes. Copy config.db-wal to the same folder.")
    state = "damaged" if found.problem else "kept" if found.is_dump else "whole"
    to_do = [*_twin(found), *map(filled, _TO_DO[state])]
    sections = (
        ReportSection(
            "What is in it",
            tuple(Item(f"{folder or '/etc/pve'}: {', '.join(folders[folder])}", "-") for folder in folders),
        ),
        plain("What this file cannot show", limits, "not_shown"),
        plain("What to do", (text.replace("FILE", name) for text in to_do), "advice"),
    )
    data = {
        "whole": not found.problem,
        "problem": found.problem,
        "version": root.version,
        "files": [{"path": path, "bytes": entry.size, "mtime_s": entry.mtime} for path, entry in files],
    }
    return Report(headline=headline, sections=sections, data=data, private=private(names))
