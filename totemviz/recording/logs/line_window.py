"""Iteration over the lines of a file that passes over irrelevant lines in bulk.

Most lines of a journal differ from an earlier line only in their numbers. The *shape* of a line is what remains without
its decimal and hexadecimal digits. Once a shape is known to be irrelevant, no Python code runs for the lines that have
it.
"""

from collections.abc import Iterable, Iterator
from itertools import chain, compress, count
from operator import not_

CONTEXT_LINES = 400
"""How many lines before and after the current line are available."""
_DIGITS = b"0123456789abcdefABCDEF"
_MAX_SHAPES = 50_000
_MAX_SHAPE_BYTES = 400


class LineWindow:
    """The current line of a file, and the lines around it. Iterating yields the text of each line that isn't skipped.

    Args:
        blocks: The text of the file, as `read_blocks` yields it.

    Attributes:
        is_skipping: Whether to skip the lines that have an irrelevant shape. It can be changed at any time.
    """

    def __init__(self, blocks: Iterable[str]) -> None:
        self.is_skipping = False
        self._blocks = blocks
        self._lines: list[str] = []
        self._shapes: list[bytes] = []
        self._irrelevant_shapes: set[bytes] = set()
        self._skipped_counts: dict[bytes, int] = {}
        """The number of skipped lines of each shape that is counted."""
        self._first_number = 1
        self._index = -1

    @property
    def number(self) -> int:
        """The number of the current line, counting from 1. After the iteration, this is the number of lines."""
        return self._first_number + self._index

    @property
    def loaded_count(self) -> int:
        """The number of lines in the blocks that have been loaded."""
        return self._first_number + len(self._lines) - 1

    def __iter__(self) -> Iterator[str]:
        for block in self._blocks:
            self._add_block(block)
            yield from self._iter_until(len(self._lines) - CONTEXT_LINES)
        yield from self._iter_until(len(self._lines))

    def _add_block(self, block: str) -> None:
        dropped = max(0, self._index - CONTEXT_LINES)
        self._first_number += dropped
        self._index -= dropped
        del self._lines[:dropped], self._shapes[:dropped]
        self._lines += block.split("\n")
        self._shapes += block.encode().translate(None, _DIGITS).split(b"\n")

    def _iter_until(self, end: int) -> Iterator[str]:
        start = self._index + 1
        # These iterators are lazy, so a shape is skipped as soon as it has been marked.
        are_irrelevant = map(self._irrelevant_shapes.__contains__, self._shapes[start : max(start, end)])
        for index in chain(compress(count(start), map(not_, are_irrelevant)), [end]):
            while not self.is_skipping and self._index + 1 < index:
                self._index += 1
                yield self._lines[self._index]
            if self._index + 1 < index:
                for shape in filter(self._skipped_counts.__contains__, self._shapes[self._index + 1 : index]):
                    self._skipped_counts[shape] += 1
                self._index = index - 1
            if self._index < index < end:
                self._index = index
                yield self._lines[index]

    def skip_same_shape(self) -> None:
        """Skip the later lines that have the shape of the current line."""
        shape = self._shapes[self._index]
        if len(self._irrelevant_shapes) < _MAX_SHAPES and len(shape) <= _MAX_SHAPE_BYTES:
            self._irrelevant_shapes.add(shape)

    def count_same_shape(self) -> bytes:
        """Skip and count the later lines that have the shape of the current line, and return that shape."""
        self.skip_same_shape()
        shape = self._shapes[self._index]
        self._skipped_counts.setdefault(shape, 0)
        return shape

    def stop_skipping(self, shape: bytes) -> int:
        """Undo `count_same_shape`, and return the number of lines that it has skipped."""
        self._irrelevant_shapes.discard(shape)
        return self._skipped_counts.pop(shape)

    def consume(self, line_count: int) -> None:
        """Move past lines that the caller has read with `list_next`."""
        self._index += line_count

    def list_next(self, limit: int = CONTEXT_LINES) -> list[str]:
        """Return up to `limit` lines that follow the current line."""
        return self._lines[self._index + 1 : self._index + 1 + limit]

    def list_recent(self, limit: int) -> list[str]:
        """Return up to `limit` lines that end with the current line, including those that were skipped."""
        return self._lines[max(0, self._index + 1 - limit) : self._index + 1]
