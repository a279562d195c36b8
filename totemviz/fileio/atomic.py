"""Atomic file writes, and early checks that an output file can be written."""

import errno
import os
import stat
import sys
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from glob import glob
from pathlib import Path

from totemviz.errors import UserError

_TEMPORARY_FILES = f".{'[0-9a-f]' * 16}.partial"
"""Matches the temporary files that `write_atomic` creates."""

ABANDONED_AFTER_S = 600
"""The age at which a temporary file is deleted. Another process might still be writing a newer one."""


@contextmanager
def add_path_to_errors(path: Path) -> Iterator[None]:
    """Return a context manager that sets the file name of any `OSError` from its block to `path`.

    Use it around writes to an open file, whose errors don't name the file.
    """
    try:
        yield
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from None


def write_atomic(
    path: Path, content: str | bytes | Iterable[bytes], *, private: bool = False, overwrite: bool = True
) -> None:
    """Write a file atomically, so that it has either its old or its complete new content.

    The content is written to a temporary file, synced to disk, and renamed. Symbolic links are followed, and an
    existing file keeps its permissions. Pipes and devices are written to directly. Temporary files that killed
    processes have left in the same directory are deleted.

    Args:
        path: The file to create or replace.
        content: Text (written as UTF-8), bytes, or chunks of bytes.
        private: Make the file accessible only to its owner, even if it replaces one that others can read.
        overwrite: Replace an existing file. Otherwise, that file is kept, and `content` is discarded.

    Raises:
        OSError: The write failed. The error names `path`, and the old file is unchanged.
    """
    if not overwrite and os.path.lexists(path):
        return
    if isinstance(content, str):
        content = content.encode()
    chunks = [content] if isinstance(content, bytes) else content
    is_special_file = path.exists() and not path.is_file()
    if is_special_file:
        with add_path_to_errors(path), path.open("wb") as file:
            file.writelines(chunks)
        return
    target = Path(os.path.realpath(path))
    _delete_abandoned_files(target.parent)
    temporary = target.with_name(f".{os.urandom(8).hex()}.partial")
    try:
        with add_path_to_errors(path):
            _write_new_file(temporary, chunks, 0o600 if private else 0o666)
            if target.exists():
                if not overwrite:  # It was created during the write.
                    return
                if not private:
                    temporary.chmod(stat.S_IMODE(target.stat().st_mode))
            temporary.replace(target)
    finally:
        with suppress(OSError):
            temporary.unlink()


def _write_new_file(path: Path, chunks: Iterable[bytes], permissions: int) -> None:
    """Create a file, and sync it to disk. The umask applies to `permissions`.

    On the local file systems of Linux, the file has no name until it is complete, so a kill leaves nothing behind.
    """
    unnamed = None
    if sys.platform == "linux" and os.path.isdir("/proc/self/fd"):
        with suppress(OSError):  # NFS and FAT, for example, don't have unnamed files.
            unnamed = os.open(path.parent, os.O_WRONLY | os.O_TMPFILE, permissions)
    with open(path if unnamed is None else unnamed, "xb", opener=partial(os.open, mode=permissions)) as file:
        file.writelines(chunks)
        file.flush()
        os.fsync(file.fileno())
        if unnamed is not None:  # Python follows this symbolic link only if it also gets a `src_dir_fd`.
            os.link(f"/proc/self/fd/{unnamed}", path, src_dir_fd=unnamed)


def _delete_abandoned_files(directory: Path) -> None:
    for name in glob(_TEMPORARY_FILES, root_dir=directory):
        with suppress(OSError):  # The file might be gone, or belong to another user.
            if time.time() - (directory / name).lstat().st_mtime > ABANDONED_AFTER_S:
                (directory / name).unlink()


def check_output_path(name: str, *, overwrite: bool) -> None:
    """Fail early if an output file can't be written. Nothing is created.

    Args:
        name: The path as the user typed it. Pipes and devices always pass.
        overwrite: Allow an existing, non-empty file.

    Raises:
        OSError: The path is a directory, or its parent is missing or not writable.
        UserError: The file exists and isn't empty, and `overwrite` is false.
    """
    is_pipe_or_device = os.path.exists(name) and not os.path.isfile(name) and not os.path.isdir(name)
    if is_pipe_or_device:
        return
    path = Path(os.path.realpath(name))
    if path.is_dir():
        raise _make_os_error(errno.EISDIR, name)
    if not path.parent.is_dir():
        raise _make_os_error(errno.ENOENT, name)
    check_directory_writable(path.parent, name)
    has_content = path.is_file() and path.stat().st_size > 0
    if has_content and not overwrite:
        raise UserError(f"{name} already exists. Use a different file name, or add --force to overwrite it.")


def check_directory_writable(directory: Path, name: str) -> None:
    """Check that files can be created in a directory. Nothing is created.

    Args:
        directory: The directory. If it doesn't exist, its nearest existing parent is checked.
        name: The path to name in the error.

    Raises:
        OSError: The directory isn't writable, or a part of its path is a file.
    """
    existing = next(path for path in (directory, *directory.absolute().parents) if path.exists())
    if not existing.is_dir():
        raise _make_os_error(errno.ENOTDIR, name)
    if not os.access(existing, os.W_OK):
        raise _make_os_error(errno.EACCES, name)


def _make_os_error(code: int, name: str) -> OSError:
    return OSError(code, os.strerror(code), name)
