"""Atomic file writes, and early checks that an output file can be written."""

import errno
import os
import stat
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from totemviz.errors import UserError

_UMASK_LOCK = threading.Lock()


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
    existing file keeps its permissions. Pipes and devices are written to directly.

    Args:
        path: The file to create or replace.
        content: Text (written as UTF-8), bytes, or chunks of bytes.
        private: Make the file accessible only to its owner, even if it replaces one that others can read.
        overwrite: Replace an existing file. Otherwise, that file is kept, and `content` is discarded.

    Raises:
        OSError: The file is read-only, or the write failed. The error names `path`, and the old file is unchanged.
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
    refuse_read_only(path)
    import tempfile  # noqa: PLC0415 - slow to import

    target = Path(os.path.realpath(path))
    with add_path_to_errors(path):
        descriptor, temporary = tempfile.mkstemp(prefix=".", suffix=".partial", dir=target.parent)
        try:
            with open(descriptor, "wb") as file:
                file.writelines(chunks)
                file.flush()
                os.fsync(descriptor)
            if not overwrite and target.exists():  # It was created during the write.
                return
            if not private:  # A temporary file starts out private.
                with suppress(OSError):  # FAT and /etc/pve, for example, have fixed permissions.
                    os.chmod(temporary, _choose_permissions(target))
            os.replace(temporary, target)
        finally:
            with suppress(OSError):
                os.unlink(temporary)


def _choose_permissions(path: Path) -> int:
    """Return the permissions of an existing file, or else those that `open` would give a new one."""
    if path.exists():
        return stat.S_IMODE(path.stat().st_mode)
    with _UMASK_LOCK:  # The umask can be read only by changing it.
        umask = os.umask(0o077)
        os.umask(umask)
    return 0o666 & ~umask


def refuse_read_only(path: Path | str) -> None:
    """Raise `OSError` if a regular file is read-only. A rename would ignore that, and so does root's access."""
    if not os.path.isfile(path):
        return
    has_write_bit = os.stat(path).st_mode & (stat.S_IWUSR | stat.S_IWGRP | stat.S_IWOTH)
    if not has_write_bit or not os.access(path, os.W_OK):
        raise OSError(errno.EACCES, "The file is read-only", str(path))


def check_output_path(name: str, *, overwrite: bool) -> None:
    """Fail early if an output file can't be written. Nothing is created.

    Args:
        name: The path as the user typed it. Pipes and devices always pass.
        overwrite: Allow an existing, non-empty file.

    Raises:
        OSError: The path is a directory or a read-only file, or its parent is missing or not writable.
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
    refuse_read_only(name)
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
