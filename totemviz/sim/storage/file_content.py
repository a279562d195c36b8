"""The content of a simulated file, stored so that equal pages exist only once.

The write-ahead log of config.db grows to 4 MB. A host has it up to three times (as its process sees it, in the page
cache, and on the disk), and all hosts write the same pages. Without sharing, 32 nodes would need 400 MB for these logs.
"""

from bisect import bisect_left, bisect_right
from functools import lru_cache


@lru_cache(maxsize=512)
def share_bytes(data: bytes) -> bytes:
    """Return an equal `bytes` object that was recently passed to this function, or else `data` itself."""
    return data


class FileContent:
    """The bytes of a file, kept as the immutable pieces in which they were written. Copies share these pieces.

    `len(content)` is the size of the file, and `bytes(content)` is all of it.
    """

    __slots__ = ("_offsets", "_pieces")

    def __init__(self, data: bytes = b"") -> None:
        self._pieces: list[bytes] = []
        self._offsets = [0]  # The start of each piece, followed by the size of the file.
        self.write(0, data)

    def __len__(self) -> int:
        return self._offsets[-1]

    def __bytes__(self) -> bytes:
        return b"".join(self._pieces)

    def copy(self) -> FileContent:
        """Return an independent copy."""
        clone = FileContent()
        clone._pieces = self._pieces.copy()
        clone._offsets = self._offsets.copy()
        return clone

    def read(self, offset: int, length: int) -> bytes:
        """Return `length` bytes from `offset` on, or fewer if the file ends first."""
        first_index = bisect_right(self._offsets, offset) - 1
        end_index = bisect_left(self._offsets, offset + length)
        skipped = offset - self._offsets[first_index]
        return b"".join(self._pieces[first_index:end_index])[skipped : skipped + length]

    def write(self, offset: int, data: bytes) -> None:
        """Write `data` at `offset`. If that is past the end of the file, the gap is filled with zeros."""
        offsets = self._offsets
        size = offsets[-1]
        if offset > size:
            self.write(size, bytes(offset - size))
            size = offset
        if not data:
            return

        end_offset = offset + len(data)
        first_index = self._split(offset)
        if offset == size:
            self._pieces.append(data)
            offsets.append(end_offset)
        elif end_offset == offsets[first_index + 1]:  # SQLite usually replaces exactly what it wrote earlier.
            self._pieces[first_index] = data
        else:
            end_index = self._split(min(end_offset, size))
            self._pieces[first_index:end_index] = [data]
            offsets[first_index : end_index + 1] = offset, end_offset

    def truncate(self, size: int) -> None:
        """Shorten the file to `size` bytes, or extend it with zeros."""
        self.write(size, b"")  # This fills any gap with zeros.
        end_index = self._split(size)
        del self._pieces[end_index:]
        del self._offsets[end_index + 1 :]

    def _split(self, offset: int) -> int:
        """Make a piece start at `offset`, which must not be past the end of the file, and return its index."""
        index = bisect_left(self._offsets, offset)
        if self._offsets[index] != offset:
            piece = self._pieces[index - 1]
            length = offset - self._offsets[index - 1]
            self._pieces[index - 1 : index] = share_bytes(piece[:length]), share_bytes(piece[length:])
            self._offsets.insert(index, offset)
        return index
