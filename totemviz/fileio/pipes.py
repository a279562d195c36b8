"""Pipes that can be read more than once, so that their type and size are known before they are parsed."""

import io
import weakref
from tempfile import SpooledTemporaryFile
from typing import Any

from totemviz.errors import UserError
from totemviz.fileio.input_limits import SizeMeter

_MAX_BYTES_IN_MEMORY = 32 << 20


class StoredPipe:
    """A pipe whose bytes are kept as they arrive, in memory or in a temporary file without a name.

    Args:
        pipe: The open pipe. It is closed when this object is deleted.
        name: The name to use in messages.
    """

    def __init__(self, pipe: io.FileIO, name: str) -> None:
        self._pipe = pipe
        self._name = name
        self._stored = SpooledTemporaryFile(_MAX_BYTES_IN_MEMORY)  # noqa: SIM115
        self._meter = SizeMeter()
        weakref.finalize(self, pipe.close)
        weakref.finalize(self, self._stored.close)

    def read_at(self, offset: int, size: int) -> bytes:
        """Return up to `size` bytes, or none at the end. `offset` must not be beyond the bytes that were returned.

        Raises:
            UserError: The pipe delivers too much, or its bytes can't be stored.
        """
        self._stored.seek(offset)
        data = self._stored.read(size)
        if data or self._pipe.closed:
            return data
        data = self._pipe.read(size)
        if not data:
            self._pipe.close()  # A terminal would wait for more input.
        self._meter.add(self._name, stored_bytes=len(data), content_bytes=len(data))
        try:
            self._stored.write(data)
            self._stored.flush()
        except OSError as error:
            problem = f"The input can't be stored in a temporary file ({error.strerror})."
            raise UserError(f"{self._name}: {problem} Pass it as a file, or set TMPDIR.") from None
        return data


class PipeReader(io.RawIOBase):
    """A raw stream that reads a pipe from its start."""

    def __init__(self, pipe: StoredPipe) -> None:
        self._pipe = pipe
        self._offset = 0

    def readable(self) -> bool:
        return True

    def tell(self) -> int:
        return self._offset

    def readinto(self, buffer: Any) -> int:
        """Read the available bytes into `buffer` and return their number."""
        data = self._pipe.read_at(self._offset, len(buffer))
        buffer[: len(data)] = data
        self._offset += len(data)
        return len(data)
