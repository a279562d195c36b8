"""`totemviz database`: a config.db, read only: is it whole, what is in it, its files."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import quote

import click

from totemviz.cli.dispatch import files_of
from totemviz.cli.output import BAD_INPUT, may_write_into, report_options, say, say_report
from totemviz.errors import UserError
from totemviz.fileio.filetypes import FileType

if TYPE_CHECKING:
    from totemviz.fileio.streams import InputSource
    from totemviz.pmxcfs.memdb import Memdb

BYTES_MAX = 64 * 1024 * 1024
"""The largest database that is read."""

NAME_MAX = 200
"""Bytes of a name that every file system takes, with room for a number."""


@click.command()
@click.argument("file", metavar="FILE")
@click.option("--out", metavar="FOLDER", help="Write all its files into a new folder, readable by you alone.")
@report_options
def database(file: str, out: str | None, form: str | None, anonymous: bool) -> None:
    """Say whether a config.db is whole and what is in it, and get its files out.

    It is the database of /etc/pve: /var/lib/pve-cluster/config.db. The file is only read. Its newest changes may be in
    config.db-wal: keep it in the same folder. It holds keys: think of that before you give it away. What a node had
    before it joined a cluster is in /var/lib/pve-cluster/backup/config-TIME.sql.gz, which is read, too.

    The exit code is 2 if it is damaged.
    """
    from totemviz.diagnosis.config_db import build_database_report, inspect_database

    content, log = _read(file)
    found = inspect_database(content, log, file)
    if out is not None:
        _write(found.tree, out)
    say_report(build_database_report(found, file, has_wal=bool(log)), form, anonymous)
    if out is not None and form is None:
        say()
        say(f"All of it is in {out}, and only you can read it. Keep it so: there are keys in it.")
    if found.problem:
        raise SystemExit(BAD_INPUT)


def _read(file: str) -> tuple[bytes, bytes]:
    """The database and its write-ahead log, from wherever they are. Raises UserError, OSError."""
    from totemviz.fileio.streams import InputSource

    databases, logs = [InputSource(file)], {}
    with suppress(UserError):  # it is known by its first page, which may be gone
        found = files_of([file]).sources
        databases = found[FileType.DATABASE] or databases
        logs = {source.name: source for source in found[FileType.WAL]}
    beside = f"{databases[0].name}-wal"
    if os.path.exists(beside):
        logs[beside] = InputSource(beside)
    return _content(databases[0]), _content(logs[beside]) if beside in logs else b""


def _content(source: InputSource) -> bytes:
    """All of it; of packed data that is damaged, what comes before that. Raises UserError, OSError."""
    from totemviz.fileio.streams import DecompressionError

    content = bytearray()
    with source, suppress(DecompressionError):
        while part := source.file.read1(1 << 20):
            content += part
            if len(content) > BYTES_MAX:
                raise UserError(f"{source.name}: too large for a database of /etc/pve; name another")
    return bytes(content)


def _write(tree: Memdb, out: str) -> None:
    """Write the tree into a folder that is new or empty. No name leads out of it, none takes another's place."""
    from totemviz.pmxcfs.index import ROOT_INODE

    folder = Path(out)
    if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise UserError(f"{out}: is there already; name a new folder")
    may_write_into(folder.parent, out)
    folder.mkdir(mode=0o700, exist_ok=True)
    folders = {ROOT_INODE: folder}
    for _, entry in tree.walk():
        path = folders[entry.parent] / _file_name(entry.name)
        if os.path.lexists(path):  # two names are one to some file systems
            path = path.with_name(f"{path.name}~{entry.inode:x}")
        if entry.is_directory:
            path.mkdir(mode=0o700)
            folders[entry.inode] = path
            continue
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            file.write(entry.data)
        os.utime(path, (entry.mtime, entry.mtime))


def _file_name(name: str) -> str:
    """One name in its folder on every file system; what is odd in it is written as in web addresses."""
    from totemviz.pmxcfs.index import encode_name

    safe = quote(encode_name(name), safe=" !#$&'()+,;=@[]{}^")[:NAME_MAX]
    return safe if safe.strip(".") else safe.replace(".", "%2E") or "%00"
