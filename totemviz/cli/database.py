"""`totemviz database`: checks a config.db and extracts its files, without modifying the database."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import quote

import click

from totemviz.cli.errors import EXIT_BAD_INPUT
from totemviz.cli.file_dispatch import open_inputs
from totemviz.cli.options import add_report_options
from totemviz.cli.output import print_line, print_report, warn
from totemviz.errors import UserError
from totemviz.fileio.atomic import check_directory_writable
from totemviz.fileio.filetypes import FileType

if TYPE_CHECKING:
    from totemviz.fileio.input_streams import InputSource, InputWarning
    from totemviz.pmxcfs.memdb import Memdb

MAX_DATABASE_BYTES = 64 * 1024 * 1024

MAX_FILE_NAME_BYTES = 200
"""Maximum length of an extracted file name. This is below the limit of common file systems, with room for a suffix."""


@click.command()
@click.argument("file", metavar="FILE")
@click.option("--out", metavar="DIR", help="Extract all files into a new directory that only you can read.")
@add_report_options
def database(file: str, out: str | None, output_format: str | None, anonymous: bool) -> int:
    """Check a config.db and extract its files.

    The contents of /etc/pve are stored in /var/lib/pve-cluster/config.db. This command reports whether a copy of that
    database is intact and what it contains, without modifying it. Recent changes might still be in config.db-wal, so
    copy that file into the same directory. The database contains private keys, so be careful who you share it with.

    You can also pass the backup that a node makes when it joins a cluster:
    /var/lib/pve-cluster/backup/config-TIME.sql.gz

    From a damaged database, --out recovers every file that is still readable. Files whose directory is missing are
    placed in lost+found. If the database is damaged, the exit code is 2.
    """
    from msgspec.structs import replace

    from totemviz.diagnosis.anonymize import Anonymizer
    from totemviz.diagnosis.config_db_inspection import build_database_report, inspect_database
    from totemviz.diagnosis.config_db_salvage import LOST_AND_FOUND, is_wal_complete
    from totemviz.fileio.input_streams import InputWarning
    from totemviz.narration.formatting import format_count

    warnings: list[InputWarning] = []
    content, wal = _read_database(file, warnings)
    if not is_wal_complete(wal):
        message = "The write-ahead log is truncated or damaged, so recent changes might be missing. Copy it again."
        warnings.append(InputWarning(f"{file}-wal", message))
    inspection, anonymizer = inspect_database(content, wal, file), Anonymizer() if anonymous else None
    if out is not None:
        _extract_files(inspection.tree, out)
    report = build_database_report(inspection, file, has_wal=bool(wal), anonymizer=anonymizer)
    texts = tuple(str(anonymizer.mask_warning(warning) if anonymizer else warning) for warning in warnings)
    print_report(replace(report, warnings=texts), output_format, anonymous=anonymous)
    if out is not None:
        print_status = print_line if output_format is None else warn
        orphans = f", including {inspection.orphan_count} in {LOST_AND_FOUND}" if inspection.orphan_count else ""
        target = "" if anonymous else f" to {out}"
        print_status("")
        print_status(f"Extracted {format_count(len(inspection.files), 'file')}{target}{orphans}.")
        print_status("The files can include private keys, so only you can read the directory.")
    return EXIT_BAD_INPUT if inspection.problem or warnings else 0


def _read_database(file: str, warnings: list[InputWarning]) -> tuple[bytes, bytes]:
    """Return the content of a database and of its write-ahead log, which is empty if there is none.

    `file` can also be a directory or an archive that contains the database. Damage to its compression is added to
    `warnings`.
    """
    from totemviz.fileio.input_streams import InputSource

    database_source, wal_sources = InputSource(file), {}
    with suppress(UserError):  # A database with a damaged first page isn't recognized, but might still be readable.
        sources = open_inputs([file]).sources
        database_source = next(iter(sources[FileType.DATABASE]), database_source)
        wal_sources = {source.name: source for source in sources[FileType.WAL]}
    wal_name = f"{database_source.name}-wal"
    if os.path.exists(wal_name):
        wal_sources[wal_name] = InputSource(wal_name)
    wal = _read_source(wal_sources[wal_name], warnings) if wal_name in wal_sources else b""
    return _read_source(database_source, warnings), wal


def _read_source(source: InputSource, warnings: list[InputWarning]) -> bytes:
    """Return the content of a file. If compressed data is damaged, add a warning and return the part before it."""
    with source:
        content = source.peek(MAX_DATABASE_BYTES + 1)
    if len(content) > MAX_DATABASE_BYTES:
        raise UserError(f"{source.name} is too large to be a config.db. Check that this is the right file.")
    warnings += source.warnings
    return content


def _extract_files(tree: Memdb, out: str) -> None:
    """Write all files of the database into a new or empty directory.

    Names are escaped, so a crafted entry can neither leave the directory nor overwrite another entry.
    """
    from totemviz.pmxcfs.tree_entry import ROOT_INODE

    root = Path(out)
    if root.exists() and (not root.is_dir() or any(root.iterdir())):
        raise UserError(f"{out} already exists. Specify a new or empty directory.")
    check_directory_writable(root.parent, out)
    root.mkdir(mode=0o700, exist_ok=True)
    directories = {ROOT_INODE: root}
    for _, entry in tree.walk():
        path = directories[entry.parent] / _escape_file_name(entry.name)
        while os.path.lexists(path):  # Different names can collide, for example on a case-insensitive file system.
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
    from totemviz.pmxcfs.tree_entry import encode_name

    escaped = quote(encode_name(name), safe=" !#$&'()+,;=@[]{}^")[:MAX_FILE_NAME_BYTES]
    return escaped if escaped.strip(".") else escaped.replace(".", "%2E") or "%00"
