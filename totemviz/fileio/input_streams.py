"""Input from files and pipes, as streams with automatic decompression."""

import io
import os
import re
import stat
from collections.abc import Callable, Iterable, Iterator
from functools import cached_property
from importlib import import_module
from pathlib import Path
from typing import Any, NamedTuple

import webencodings

from totemviz.errors import UserError
from totemviz.fileio.input_limits import SizeMeter, limit_filler
from totemviz.fileio.pipes import PipeReader, StoredPipe

STDIN = "-"
_STDIN_FD = 0

_BZIP2_MAGIC = b"BZh"
_XZ_MAGIC = b"\xfd7zXZ\x00"
_COMPRESSION_BY_MAGIC = {
    b"\x1f\x8b": ("gzip", "gzip"),
    _BZIP2_MAGIC: ("bzip2", "bz2"),
    _XZ_MAGIC: ("xz", "lzma"),
    b"(\xb5/\xfd": ("Zstandard", "compression.zstd"),
}
"""The name of each compressed format, and the module of the standard library that opens it."""
_DAMAGE_MESSAGE = "The compressed data is truncated or damaged, so part of the file is missing. Copy the file again."

START_BYTES = 64 * 1024
"""The size of the start of a file, from which its type is detected."""
_BUFFER_BYTES = 64 * 1024
_MAX_READ_BYTES = 128 * 1024
"""A block of this size stays in the CPU's cache while it is decoded and split into lines."""
_MAX_KEPT_BYTES = 128 * 1024 * 1024
# No event is this long. The limit keeps a decompression bomb from using all memory.
_MAX_LINE_LENGTH = 128 * 1024 * 1024
_NONBLANK = re.compile(r"\S")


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
            if is_system_error or isinstance(error, UserError):
                raise
            raise DecompressionError(f"{self._name}: {_DAMAGE_MESSAGE}") from None
        buffer[: len(data)] = data
        return len(data)


def _decompress(file: io.BufferedReader[Any], name: str) -> io.BufferedReader[Any]:
    """Return the decompressed content of a stream, or the stream itself if it isn't compressed.

    Raises:
        UserError: Python was built without the library for the format.
    """
    for magic, (format_name, module_name) in _COMPRESSION_BY_MAGIC.items():
        if not file.peek().startswith(magic):
            continue
        try:
            module = import_module(module_name)  # Few inputs need these imports.
        except ImportError:
            file.close()
            problem = f"The file is compressed with {format_name}, but this Python was built without {format_name}."
            raise UserError(f"{name}: {problem} Decompress the file first.") from None
        return io.BufferedReader(_DecompressingReader(module.open(file), name), _BUFFER_BYTES)
    return file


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
    statement. It can then be read again, even if it is a pipe. Reading can raise `OSError` or `UserError`, such as
    `DecompressionError`. The constructor raises `OSError` if the path doesn't exist.

    Args:
        path: The path, or `STDIN` for standard input. It isn't opened if `content` is given.
        name: The name to use in messages, or "" to use the path.
        mtime_s: The modification time as a Unix time, or 0 to use that of the file.
        content: The bytes of an in-memory input, or None to read `path`.

    Attributes:
        size: The size in bytes of the file or of `content`, or 0 for a pipe.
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
        self._raw: io.FileIO | io.BytesIO | PipeReader | None = None
        self.reported_bytes = 0
        self.warnings: list[InputWarning] = []

    @classmethod
    def coerce(cls, source: Path | str | InputSource) -> InputSource:
        """Return `source` if it is already an `InputSource`. Otherwise, create one for the path."""
        return source if isinstance(source, InputSource) else cls(source)

    def copy(self) -> InputSource:
        """Return a source for a separate pass over the same content, with its own progress and warnings."""
        other = InputSource(self.path, self.name, self.mtime_s, self.content)
        other._pipe = self._pipe
        return other

    @cached_property
    def _pipe(self) -> StoredPipe | None:
        """The opened pipe, or None if the input can simply be opened again."""
        if self.content is not None or (self.size and self.path != STDIN):
            return None
        return StoredPipe(io.FileIO(os.dup(_STDIN_FD) if self.path == STDIN else self.path), self.name)

    def _open_stored(self) -> io.BufferedReader[Any]:
        """Open the input without decompressing it."""
        if self.content is not None:
            self._raw = io.BytesIO(self.content)
        else:
            self._raw = PipeReader(self._pipe) if self._pipe else io.FileIO(self.path)
        return io.BufferedReader(self._raw, _BUFFER_BYTES)

    @cached_property
    def file(self) -> io.BufferedReader[Any]:
        """The decompressed content as a binary stream, which is opened on first access."""
        return _decompress(self._open_stored(), self.name)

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
        self.close()
        return start

    def measure(self, meter: SizeMeter) -> int:
        """Add the size of the input to `meter`, and return its size in bytes before decompression.

        A pipe or a compressed file is read to its end, which is much faster than parsing it. xz and bzip2 are too
        slow to decompress twice, so their result becomes the `content`, unless it is large or damaged.

        Raises:
            InputLimitError: The total in `meter` exceeds a limit.
        """
        with self:
            stored = self._open_stored()
            start = stored.peek()
            content = _decompress(stored, self.name)
            if content is stored and self.size:
                meter.add(self.name, stored_bytes=self.size, content_bytes=self.size)
                return self.size
            is_bzip2 = start.startswith(_BZIP2_MAGIC)
            kept = io.BytesIO() if is_bzip2 or start.startswith(_XZ_MAGIC) else None
            offset = 0
            try:
                while block := content.read1(_BUFFER_BYTES):
                    stored_bytes = stored.raw.tell() - offset
                    meter.add(self.name, stored_bytes=stored_bytes, content_bytes=len(block), is_bzip2=is_bzip2)
                    offset += stored_bytes
                    if meter.content_bytes > _MAX_KEPT_BYTES:
                        kept = None
                    if kept is not None:
                        kept.write(block)
            except DecompressionError:  # The reader of the file reports the damage when it gets there.
                return offset
        if kept is not None:
            self.content = kept.getvalue()
            self.size = len(self.content)
        return offset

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
        """Yield the text of `iter_text` as lines with their line feeds. An endless line is split.

        Raises:
            InputLimitError: There are too many blank lines in a row.
        """
        pending = io.StringIO()
        for block in limit_filler(self.iter_text(), _NONBLANK, self.name, "data"):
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
