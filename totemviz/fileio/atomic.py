"""Atomic file writes, and size-limited reads of small text files."""

from __future__ import annotations

import errno
import io
import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from totemviz.errors import UserError
from totemviz.fileio.filetypes import TEXT_TYPES, FileType, detect_file_type

PARTIAL_SUFFIX = ".partial"
"""The suffix of the temporary files that `write_atomic` creates."""


MAX_SMALL_FILE_BYTES = 16 * 1024 * 1024
"""The size limit for scenarios, lessons, corosync.conf, and settings. A device or pipe might never end."""


def read_small_text(path: Path | str, errors: str = "strict") -> str:
    """Read a hand-written UTF-8 text file, converting its line endings to line feeds.

    Args:
        path: The file to read.
        errors: How to handle invalid UTF-8, as for `open`.

    Raises:
        UserError: The file isn't text, or it isn't valid UTF-8.
        OSError: The file can't be read, or it is larger than `MAX_SMALL_FILE_BYTES`.
    """
    with open(path, "rb") as file:
        content = file.read(MAX_SMALL_FILE_BYTES + 1)
    if len(content) > MAX_SMALL_FILE_BYTES:
        raise OSError(errno.EFBIG, os.strerror(errno.EFBIG), str(path))
    if (file_type := detect_file_type(content)) not in TEXT_TYPES:
        raise UserError(file_type.format_mismatch(path))
    try:
        return io.TextIOWrapper(io.BytesIO(content), encoding="utf-8", errors=errors).read()
    except UnicodeDecodeError:
        raise UserError(f"{path}: not in UTF-8; save it so") from None


def is_inline_text(argument: str) -> bool:
    """Return whether a command-line argument is literal text, such as a log line, and not a path.

    An argument is text if it has several words or ends with a newline, and no file has that name.
    """
    return (len(argument.split()) > 1 or argument.endswith("\n")) and not os.path.exists(argument)


def check_conf_file_type(content: bytes, name: object) -> None:
    """Raise `UserError` if a file that should be a corosync.conf is recognizably of another type.

    `name` identifies the file in the error message.
    """
    if (file_type := detect_file_type(content)) not in (FileType.CONF, FileType.TEXT) and not FileType.CONF.matches(
        content
    ):
        raise UserError(file_type.format_mismatch(name))


@contextmanager
def errors_with_path(path: Path) -> Iterator[None]:
    """Add `path` to any `OSError` raised in the block, because write errors don't name the file."""
    try:
        yield
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from None


def write_atomic(path: Path, content: str | bytes | Iterable[bytes], *, private: bool = False) -> None:
    """Write a file atomically, so that it has either its old or its complete new content.

    The content is written to a temporary file, synced to disk, and renamed. Symbolic links are followed, and an
    existing file keeps its permissions. Pipes and devices are written to directly.

    Args:
        path: The file to create or replace.
        content: Text (written as UTF-8), bytes, or chunks of bytes.
        private: Make a new file accessible only to its owner.

    Raises:
        OSError: The write failed. The error names `path`, and the old file is unchanged.
    """
    chunks = [content.encode()] if isinstance(content, str) else [content] if isinstance(content, bytes) else content
    if path.exists() and not path.is_file():
        with errors_with_path(path), path.open("wb") as file:
            file.writelines(chunks)
        return
    target = Path(os.path.realpath(path))
    temporary = target.with_name(f".{os.urandom(8).hex()}{PARTIAL_SUFFIX}")
    try:
        with open(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600 if private else 0o666), "wb") as file:
            file.writelines(chunks)
            file.flush()
            os.fsync(file.fileno())
        if target.exists():
            temporary.chmod(target.stat().st_mode & 0o7777)
        temporary.replace(target)
    except BaseException as error:
        with suppress(OSError):
            temporary.unlink()
        if isinstance(error, OSError):
            raise OSError(error.errno, error.strerror, str(path)) from None
        raise
