"""A file somebody names: plain or packed, told by content, or what comes through a pipe; read as it comes."""

from __future__ import annotations

import io
import os
import stat
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cached_property, partial
from importlib import import_module
from pathlib import Path
from typing import Any

STDIN = "-"

_PACKERS = {
    b"\x1f\x8b": "gzip",
    b"BZh": "bz2",
    b"\xfd7zXZ\x00": "lzma",
    b"(\xb5/\xfd": "zstandard",
    b'\x04"M\x18': "lz4.frame",
}
_LINE_MAX = 128 * 1024 * 1024  # no event is longer; a few bytes can unpack to a line that takes all memory


class PackedError(Exception):
    """Packed data is cut or damaged: what came before it was given."""


class _Unpacked(io.RawIOBase):
    """Gives what there is. Those who unpack want a full buffer, and lose all of it where the data is cut."""

    def __init__(self, packed: io.BufferedReader[Any], packer: str) -> None:
        module = import_module(packer)  # only one in a hundred files needs it
        if packer == "zstandard":
            self._file = module.ZstdDecompressor().stream_reader(packed, read_across_frames=True)
        else:
            self._file = module.open(packed)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        """As much as one step unpacks. Raises PackedError."""
        try:
            data = self._file.read1(len(buffer))
        except Exception as error:  # each library has errors of its own
            if isinstance(error, OSError) and error.errno is not None:
                raise
            raise PackedError(str(error)) from None
        buffer[: len(data)] = data
        return len(data)


class _Again(io.RawIOBase):
    """A pipe whose first bytes have been looked at."""

    def __init__(self, start: bytes, rest: io.BufferedReader[Any]) -> None:
        self._start, self._rest = io.BytesIO(start), rest

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        """What there is. Raises PackedError."""
        data = self._start.read(len(buffer)) or self._rest.read1(len(buffer))
        buffer[: len(data)] = data
        return len(data)


class Source:
    """One input: a file, a pipe (``STDIN`` is standard input) or ``content``. ``file`` gives its bytes, unpacked.

    ``name`` is what messages call it, ``written_s`` when it was last written (seconds since 1970), ``size`` its bytes
    on the disk, 0 for a pipe. It is opened when it is read, and a file can be read again once it was closed: use it in
    a ``with`` statement; ``progress`` is told of so many more bytes of its size, ``told`` are all until now. Raises
    OSError, PackedError.
    """

    progress: Callable[[int], object] = int

    def __init__(self, path: Path | str, name: str = "", written_s: float = 0.0, content: bytes | None = None) -> None:
        self.path = path
        self.name = name or str(path)
        self.size, self.written_s, self.content = len(content or b""), written_s, content
        if content is None:
            found = os.fstat(0) if path == STDIN else os.stat(path)
            self.size = found.st_size if stat.S_ISREG(found.st_mode) else 0
            self.written_s = written_s or found.st_mtime
        self._raw: io.FileIO | io.BytesIO | None = None
        self.told = 0

    @classmethod
    def of(cls, given: Path | str | Source) -> Source:
        """The source itself, or that of a path."""
        return given if isinstance(given, Source) else cls(given)

    @cached_property
    def file(self) -> io.BufferedReader[Any]:
        """Its bytes, unpacked."""
        if self.content is not None:
            self._raw = io.BytesIO(self.content)
        else:
            self._raw = io.FileIO(os.dup(0) if self.path == STDIN else self.path)
        file: io.BufferedReader[Any] = io.BufferedReader(self._raw, 1 << 16)
        if packer := next((packer for magic, packer in _PACKERS.items() if file.peek().startswith(magic)), None):
            with suppress(ModuleNotFoundError):  # not every packer is in a page; the file is called packed then
                return io.BufferedReader(_Unpacked(file, packer), 1 << 16)
        return file

    def __enter__(self) -> Source:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    @property
    def _opens_again(self) -> bool:
        return self.content is not None or (self.size > 0 and self.path != STDIN)

    @property
    def start(self) -> bytes:
        """How its content begins, as far as it is there; nothing is taken away."""
        start = self.file.peek()
        if self._opens_again:
            self.close()
        return start

    def head(self, size: int) -> bytes:
        """Its first bytes, up to so many; a pipe is waited for, and keeps them. Less if packed data is damaged."""
        parts, room = [], size
        with suppress(PackedError):
            while room > 0 and (part := self.file.read1(min(room, 1 << 20))):
                parts.append(part)
                room -= len(part)
        start = b"".join(parts)
        if self._opens_again:
            self.close()
        else:
            self.file = io.BufferedReader(_Again(start, self.file), 1 << 16)
        return start

    def lines(self) -> Iterator[bytes]:
        """The lines of a text, overlong ones in parts. Where packed data ends too early one more follows: ``cut``."""
        try:
            yield from iter(partial(self.file.readline, _LINE_MAX), b"")
        except PackedError:
            yield b"cut"

    def report(self) -> None:
        """Tell ``progress``; whoever reads calls this now and then."""
        if self._raw is not None and self.size:
            self.progress(self._raw.tell() - self.told)
            self.told = self._raw.tell()

    def close(self) -> None:
        """Give the file back."""
        if self._raw is not None:
            self._raw.close()
            self._raw = None
            vars(self).pop("file", None)
