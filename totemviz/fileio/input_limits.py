"""The limits on the size of logs, captures, and event exports, which keep a small file from causing endless work."""

import re
from collections.abc import Iterable, Iterator

from totemviz.errors import UserError

MAX_INPUT_BYTES = 2 << 30
"""The maximum total size after decompression. The manual's tcpdump command keeps at most 500 MB on each node."""

MAX_COMPRESSION_RATIO = 200
MAX_HIGHLY_COMPRESSED_BYTES = 128 << 20
"""The limit for data that is compressed by more than `MAX_COMPRESSION_RATIO`, because a small file must be cheap."""
MAX_BZIP2_BYTES = 64 << 20
"""The limit for data that is compressed with bzip2, which would take minutes to reach `MAX_INPUT_BYTES`."""

MAX_FILLER_LINES = 200_000
MAX_FILLER_CHARS = 16 << 20
"""The longest run of filler, which is text without a log message or an event."""

_FILLER_SLICE_CHARS = 16 * 1024


class InputLimitError(UserError):
    """An input exceeds a limit."""


class SizeMeter:
    """The total size of some inputs, before and after decompression.

    Attributes:
        content_bytes: The size after decompression.
    """

    def __init__(self) -> None:
        self._stored_bytes = 0
        self.content_bytes = 0
        self._bzip2_content_bytes = 0

    def add(self, name: str, *, stored_bytes: int = 0, content_bytes: int = 0, is_bzip2: bool = False) -> None:
        """Count a part of the input `name`, and raise `InputLimitError` if the total now exceeds a limit."""
        self._stored_bytes += stored_bytes
        self.content_bytes += content_bytes
        if is_bzip2:
            self._bzip2_content_bytes += content_bytes
        if self.content_bytes > MAX_INPUT_BYTES:
            raise InputLimitError(
                f"{name}: The input is too large. The limit is {MAX_INPUT_BYTES >> 30} GiB for all files together, "
                "after decompression. Pass only the part that covers the incident."
            )
        is_highly_compressed = self.content_bytes > MAX_COMPRESSION_RATIO * self._stored_bytes
        if is_highly_compressed and self.content_bytes > MAX_HIGHLY_COMPRESSED_BYTES:
            kind = f"data that expands more than {MAX_COMPRESSION_RATIO}-fold"
            raise _describe_compression_limit(name, kind, MAX_HIGHLY_COMPRESSED_BYTES)
        if self._bzip2_content_bytes > MAX_BZIP2_BYTES:
            raise _describe_compression_limit(name, "bzip2", MAX_BZIP2_BYTES)


def _describe_compression_limit(name: str, kind: str, max_bytes: int) -> InputLimitError:
    return InputLimitError(
        f"{name}: The input is too large. The limit for {kind} is {max_bytes >> 20} MiB after decompression. "
        "If you trust the file, decompress it first."
    )


def limit_filler(blocks: Iterable[str], content: re.Pattern[str], name: str, noun: str) -> Iterator[str]:
    """Yield blocks of text unchanged, until a run of filler exceeds a limit.

    A block is searched in slices, which costs almost nothing, but a run can exceed a limit by two slices.

    Args:
        blocks: The text of the input.
        content: Matches what isn't filler.
        name: The name of the input.
        noun: What the input should consist of, in the plural.

    Raises:
        InputLimitError: There is too much filler.
    """
    line_count = 0
    char_count = 0
    for block in blocks:
        for start in range(0, len(block), _FILLER_SLICE_CHARS):
            text = block[start : start + _FILLER_SLICE_CHARS]
            if content.search(text):
                line_count = 0
                char_count = 0
                continue
            line_count += text.count("\n")
            char_count += len(text)
            if line_count > MAX_FILLER_LINES or char_count > MAX_FILLER_CHARS:
                limit = (
                    f"{MAX_FILLER_LINES:,} lines"
                    if line_count > MAX_FILLER_LINES
                    else f"{MAX_FILLER_CHARS:,} characters"
                )
                raise InputLimitError(
                    f"{name}: More than {limit} in a row contain no {noun}. Remove them, or copy the file again."
                )
        yield block
