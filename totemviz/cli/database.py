"""`totemviz database`: checks a config.db and extracts its files, without modifying the database."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import quote

import click

from totemviz.cli.dispatch import open_inputs
from totemviz.cli.errors import EXIT_BAD_INPUT
from totemviz.cli.options import report_options
from totemviz.cli.output import print_line, print_report
from totemviz.errors import UserError
from totemviz.fileio.atomic import check_directory_writable
from totemviz.fileio.filetypes import FileType

if TYPE_CHECKING:
    from totemviz.fileio.streams import InputSource
    from totemviz.pmxcfs.memdb import Memdb

MAX_DATABASE_BYTES = 64 * 1024 * 1024

MAX_FILE_NAME_BYTES = 200
"""Maximum length of an extracted file name. This is below the limit of common file systems, with room for a suffix."""


@click.command()
@click.argument("file", metavar="FILE")
@click.option("--out", metavar="DIR", help="Extract all files into a new directory that only you can read.")
@report_options
def database(file: str, out: str | None, output_format: str | None, anonymous: bool) -> int:
    """Check a config.db and extract its files.

    The contents of /etc/pve are stored in /var/lib/pve-cluster/config.db. This command reports whether a copy of that
    database is intact and what it contains, without modifying it. Recent changes might still be in config.db-wal, so
    copy that file into the same directory. The database contains private keys, so be careful who you share it with.

    You can also pass the backup that a node makes when it joins a cluster:
    /var/lib/pve-cluster/backup/config-TIME.sql.gz

    If the database is damaged, the exit code is 2.
    """
    from totemviz.diagnosis.config_db import build_database_report, inspect_database

    content, wal = _read_database(file)
    inspection = inspect_database(content, wal, file)
    if out is not None:
        _extract_files(inspection.tree, out)
    print_report(build_database_report(inspection, file, has_wal=bool(wal)), output_format, anonymous=anonymous)
    if out is not None and output_format is None:
        print_line()
        print_line(f"Extracted all files to {out}. They include private keys, so only you can read this directory.")
    return EXIT_BAD_INPUT if inspection.problem else 0


def _read_database(file: str) -> tuple[bytes, bytes]:
    """Return the content of a database and of its write-ahead log, which is empty if there is none.

    `file` can also be a directory or an archive that contains the database.
    """
    from totemviz.fileio.streams import InputSource

    database_source, wal_sources = InputSource(file), {}
    with suppress(UserError):  # A database with a damaged first page isn't recognized, but might still be readable.
        sources = open_inputs([file]).sources
        database_source = next(iter(sources[FileType.DATABASE]), database_source)
        wal_sources = {source.name: source for source in sources[FileType.WAL]}
    wal_name = f"{database_source.name}-wal"
    if os.path.exists(wal_name):
        wal_sources[wal_name] = InputSource(wal_name)
    return _read_source(database_source), _read_source(wal_sources[wal_name]) if wal_name in wal_sources else b""


def _read_source(source: InputSource) -> bytes:
    """Return the content of a file. If compressed data is damaged, return the part before the damage."""
    from totemviz.fileio.streams import DecompressionError

    content = bytearray()
    with source, suppress(DecompressionError):
        while chunk := source.file.read1(1 << 20):
            content += chunk
            if len(content) > MAX_DATABASE_BYTES:
                raise UserError(f"{source.name} is too large to be a config.db. Check that this is the right file.")
    return bytes(content)


def _extract_files(tree: Memdb, out: str) -> None:
    """Write all files of the database into a new or empty directory.

    Names are escaped, so a crafted entry can neither leave the directory nor overwrite another entry.
    """
    from totemviz.pmxcfs.index import ROOT_INODE

    root = Path(out)
    if root.exists() and (not root.is_dir() or any(root.iterdir())):
        raise UserError(f"{out} already exists. Specify a new or empty directory.")
    check_directory_writable(root.parent, out)
    root.mkdir(mode=0o700, exist_ok=True)
    directories = {ROOT_INODE: root}
    for _, entry in tree.walk():
        path = directories[entry.parent] / _escape_file_name(entry.name)
        if os.path.lexists(path):  # Different names can collide, for example on a case-insensitive file system.
            path = path.with_name(f"{path.name}~{entry.inode:x}")
        if entry.is_directory:
            path.mkdir(mode=0o700)
            directories[entry.inode] = path
            continue
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            file.write(entry.data)
        os.utime(path, (entry.mtime, entry.mtime))


def _escape_file_name(name: str) -> str:
    """Return a name that is a single path component on every file system. Unsafe characters are percent-encoded."""
    from totemviz.pmxcfs.index import encode_name

    escaped = quote(encode_name(name), safe=" !#$&'()+,;=@[]{}^")[:MAX_FILE_NAME_BYTES]
    return escaped if escaped.strip(".") else escaped.replace(".", "%2E") or "%00"
