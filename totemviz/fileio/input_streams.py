"""Input from files and pipes, as streams with automatic decompression."""

import io
import os
import stat
from collections.abc import Callable, Iterable, Iterator
from functools import cached_property
from importlib import import_module
from pathlib import Path
from typing import Any, NamedTuple

import webencodings

from totemviz.errors import UserError

STDIN = "-"
_STDIN_FD = 0

_MODULE_BY_MAGIC = {
    b"\x1f\x8b": "gzip",
    b"BZh": "bz2",
    b"\xfd7zXZ\x00": "lzma",
    b"(\xb5/\xfd": "compression.zstd",
}
"""The module of the standard library that opens each compressed format."""
_DAMAGE_MESSAGE = "The compressed data is truncated or damaged, so part of the file is missing. Copy the file again."

START_BYTES = 64 * 1024
"""The size of the start of a file, from which its type is detected."""
_BUFFER_BYTES = 64 * 1024
_MAX_READ_BYTES = 1024 * 1024
# No event is this long. The limit keeps a decompression bomb from using all memory.
_MAX_LINE_LENGTH = 128 * 1024 * 1024


def is_literal_text_argument(argument: str) -> bool:
    """Return whether a command-line argument is literal text, such as a log line, and not a path.

    An argument is text if it has several words or ends with a newline, and no file has that name.
    """
    looks_like_text = len(argument.split()) > 1 or argument.endswith("\n")
    return looks_like_text and not os.path.exists(argument)


class InputWarning(NamedTuple):
    """A problem with an input that doesn't prevent its use.

    Attributes:
        file: The name of the input.
        message: Sentences that state the problem and the fix.
        is_damage: Whether data is missing or corrupt, so that the input can't prove that nothing failed.
    """

    file: str
    message: str
    is_damage: bool = True

    def __str__(self) -> str:
        return f"{self.file}: {self.message}"


class DecompressionError(UserError):
    """Compressed data is truncated or corrupt. All data before the damage has already been returned."""


class _DecompressingReader(io.RawIOBase):
    """A raw stream that returns decompressed data as soon as it is available.

    The decompressors' own `readinto` tries to fill the buffer, and loses all of it if the input is truncated.
    """

    def __init__(self, decompressed: io.BufferedIOBase, name: str) -> None:
        self._file = decompressed
        self._name = name

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        """Decompress one block into `buffer` and return its size, or raise `DecompressionError`."""
        try:
            data = self._file.read1(len(buffer))
        except Exception as error:  # Each format has its own exception types.
            is_system_error = isinstance(error, OSError) and error.errno is not None
            if is_system_error:
                raise
            raise DecompressionError(f"{self._name}: {_DAMAGE_MESSAGE}") from None
        buffer[: len(data)] = data
        return len(data)


class _PrefixedReader(io.RawIOBase):
    """A raw stream that returns the bytes already read from a pipe, followed by the rest of the pipe."""

    def __init__(self, start: bytes, rest: io.BufferedReader[Any]) -> None:
        self._start = io.BytesIO(start)
        self._rest = rest

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        """Read the available bytes into `buffer` and return their number."""
        data = self._start.read(len(buffer)) or self._rest.read1(len(buffer))
        buffer[: len(data)] = data
        return len(data)


def decode_text(content: bytes, errors: str = "replace") -> str:
    """Decode UTF-8, or the encoding that a byte order mark names, and convert all line endings to line feeds.

    Windows PowerShell 5.1 writes UTF-16 with a byte order mark when it redirects output. `errors` is as for `open`.
    """
    return "".join(_decode_blocks([content], errors))


def _decode_blocks(blocks: Iterable[bytes], errors: str = "replace") -> Iterator[str]:
    texts, _encoding = webencodings.iter_decode(blocks, webencodings.UTF8, errors)
    newlines = io.IncrementalNewlineDecoder(None, translate=True)
    yield from map(newlines.decode, texts)
    yield newlines.decode("", final=True)


def ignore_progress(_amount: float) -> None:
    """Do nothing. This is the default for every callback that reports progress."""


class InputSource:
    """An input file, pipe, or byte string that is decompressed as it is read.

    Read it through `iter_text`, `file`, or `peek`. It is opened on first use, and closed at the end of a `with`
    statement. A regular file can be read again after it is closed. Reading can raise `OSError` or `DecompressionError`.
    The constructor raises `OSError` if the path doesn't exist.

    Args:
        path: The path, or `STDIN` for standard input. It isn't opened if `content` is given.
        name: The name to use in messages, or "" to use the path.
        mtime_s: The modification time as a Unix time, or 0 to use that of the file.
        content: The bytes of an in-memory input, or None to read `path`.

    Attributes:
        size: The size in bytes before decompression, or 0 for a pipe.
        progress: A callback that `report_progress` calls with the number of newly read bytes.
        reported_bytes: The total number of bytes that were reported to `progress`.
        warnings: The damage that was found while this input was read as text or unpacked.
    """

    progress: Callable[[int], object] = staticmethod(ignore_progress)

    def __init__(self, path: Path | str, name: str = "", mtime_s: float = 0.0, content: bytes | None = None) -> None:
        self.path = path
        self.name = name or str(path)
        self.size = len(content or b"")
        self.mtime_s = mtime_s
        self.content = content
        if content is None:
            status = os.fstat(_STDIN_FD) if path == STDIN else os.stat(path)
            self.size = status.st_size if stat.S_ISREG(status.st_mode) else 0
            self.mtime_s = mtime_s or status.st_mtime
        self._raw: io.FileIO | io.BytesIO | None = None
        self.reported_bytes = 0
        self.warnings: list[InputWarning] = []

    @classmethod
    def coerce(cls, source: Path | str | InputSource) -> InputSource:
        """Return `source` if it is already an `InputSource`. Otherwise, create one for the path."""
        return source if isinstance(source, InputSource) else cls(source)

    @cached_property
    def file(self) -> io.BufferedReader[Any]:
        """The decompressed content as a binary stream, which is opened on first access."""
        if self.content is not None:
            self._raw = io.BytesIO(self.content)
        else:
            self._raw = io.FileIO(os.dup(_STDIN_FD) if self.path == STDIN else self.path)
        file: io.BufferedReader[Any] = io.BufferedReader(self._raw, _BUFFER_BYTES)
        for magic, module_name in _MODULE_BY_MAGIC.items():
            if file.peek().startswith(magic):
                decompressed = import_module(module_name).open(file)  # Few inputs need these imports.
                return io.BufferedReader(_DecompressingReader(decompressed, self.name), _BUFFER_BYTES)
        return file

    def __enter__(self) -> InputSource:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    @cached_property
    def first_block(self) -> bytes:
        """The first `START_BYTES` of the content, as `peek` returns them."""
        return self.peek(START_BYTES)

    def peek(self, size: int) -> bytes:
        """Return the first `size` bytes of the content, or as many as are intact, without consuming them."""
        start = b""
        try:
            while len(start) < size and (block := self.file.read1(size - len(start))):
                start += block
        except DecompressionError:
            if not start:  # Otherwise, the reader of the file reports the damage when it gets there.
                self.record_decompression_error()
        is_regular_file = self.size > 0 and self.path != STDIN
        if is_regular_file or self.content is not None:
            self.close()
        else:
            self.file = io.BufferedReader(_PrefixedReader(start, self.file), _BUFFER_BYTES)
        return start

    def record_decompression_error(self) -> None:
        """Add an entry about damaged compressed data to `warnings`, unless it is already there."""
        warning = InputWarning(self.name, _DAMAGE_MESSAGE)
        if warning not in self.warnings:
            self.warnings.append(warning)

    def iter_text(self) -> Iterator[str]:
        """Yield the content as text, in blocks that can end anywhere, and close the source afterward.

        All lines end with a line feed, and invalid bytes become U+FFFD. Progress is reported after each block. If the
        compressed data is damaged, the text ends there, and a warning is added to `warnings`.
        """
        with self:
            yield from filter(None, _decode_blocks(self._iter_blocks()))

    def _iter_blocks(self) -> Iterator[bytes]:
        try:
            while block := self.file.read1(_MAX_READ_BYTES):
                self.report_progress()
                yield block
        except DecompressionError:
            self.record_decompression_error()

    def iter_lines(self) -> Iterator[str]:
        """Yield the text of `iter_text` as lines with their line feeds. An endless line is split."""
        pending = io.StringIO()
        for block in self.iter_text():
            lines = io.StringIO(block)
            while part := lines.readline(_MAX_LINE_LENGTH - pending.tell()):
                pending.write(part)
                if part.endswith("\n") or pending.tell() == _MAX_LINE_LENGTH:
                    yield pending.getvalue()
                    pending = io.StringIO()
        if pending.tell():
            yield pending.getvalue()

    def report_progress(self) -> None:
        """Call the `progress` callback with the number of bytes that were read from the file since the last call.

        Code that reads the input should call this periodically. It does nothing for a pipe.
        """
        if self._raw is not None and self.size:
            self.progress(self._raw.tell() - self.reported_bytes)
            self.reported_bytes = self._raw.tell()

    def close(self) -> None:
        """Close the underlying file, if it is open."""
        if self._raw is not None:
            self._raw.close()
            self._raw = None
            vars(self).pop("file", None)  # This clears the cached property, so the next access reopens the file.
