"""Atomic file writes."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

PARTIAL_SUFFIX = ".partial"
"""The suffix of the temporary files that `write_atomic` creates."""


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
