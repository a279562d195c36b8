"""Writing files so that nothing is lost: a file is always the old one or the new one, whole. Reading what is small."""

from __future__ import annotations

import errno
import io
import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from totemviz.errors import UserError
from totemviz.fileio.filetypes import TEXTS, Kind, what_is

PARTIAL = ".partial"
"""What the names of unfinished files end with. Every writer has its own, however long the name of the file is."""


SMALL_MAX = 16 * 1024 * 1024
"""No scenario, lesson, corosync.conf or file of settings is larger; a device, or a pipe, may give bytes without end."""


def read_small_text(path: Path | str, errors: str = "strict") -> str:
    """The text of a file that a person wrote; its lines end with a line feed.

    Raises UserError if it is no text, OSError, also if it is larger than ``SMALL_MAX``.
    """
    with open(path, "rb") as file:
        content = file.read(SMALL_MAX + 1)
    if len(content) > SMALL_MAX:
        raise OSError(errno.EFBIG, os.strerror(errno.EFBIG), str(path))
    if (kind := what_is(content)) not in TEXTS:
        raise UserError(kind.of(path))
    try:
        return io.TextIOWrapper(io.BytesIO(content), encoding="utf-8", errors=errors).read()
    except UnicodeDecodeError:
        raise UserError(f"{path}: not in UTF-8; save it so") from None


def is_text(argument: str) -> bool:
    """Is what stands in a file's place no file, but a text itself, such as a line of a log, or a word with its end?"""
    return (len(argument.split()) > 1 or argument.endswith("\n")) and not os.path.exists(argument)


def check_conf(content: bytes, name: object) -> None:
    """Raise UserError if what is given as a corosync.conf begins like something else that is known."""
    if (kind := what_is(content)) not in (Kind.CONF, Kind.TEXT) and not Kind.CONF.fits(content):
        raise UserError(kind.of(name))


@contextmanager
def named(path: Path) -> Iterator[None]:
    """What the system says of a write has no name in it; the one who reads it wants to know which file."""
    try:
        yield
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from None


def write_whole(path: Path, content: str | bytes | Iterable[bytes], *, private: bool = False) -> None:
    """Write a file, and put it in the place of whatever is there when all of it is on the disk.

    A link stays one, and the file behind it keeps its permissions; a new one that is ``private`` is its owner's alone.
    Into a pipe or a device it is simply written.
    Raises OSError that names ``path``; the old file is then as it was.
    """
    chunks = [content.encode()] if isinstance(content, str) else [content] if isinstance(content, bytes) else content
    if path.exists() and not path.is_file():
        with named(path), path.open("wb") as file:
            file.writelines(chunks)
        return
    target = Path(os.path.realpath(path))
    partial = target.with_name(f".{os.urandom(8).hex()}{PARTIAL}")
    try:
        with open(os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600 if private else 0o666), "wb") as file:
            file.writelines(chunks)
            file.flush()
            os.fsync(file.fileno())
        if target.exists():
            partial.chmod(target.stat().st_mode & 0o7777)
        partial.replace(target)
    except BaseException as error:
        with suppress(OSError):
            partial.unlink()
        if isinstance(error, OSError):
            raise OSError(error.errno, error.strerror, str(path)) from None
        raise
