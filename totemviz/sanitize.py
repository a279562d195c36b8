r"""Nothing raw reaches the terminal: control characters of what came from outside are shown, never sent.

A terminal takes orders from what it is told to print: a node's name can move the cursor, set the clipboard or write
over the line above. So every character that a terminal obeys or hides is written as JSON writes it: ``\u001b``,
``\u202e``, ``\n``. JSON stays the JSON it was.

Here is the one place. ``guard`` puts it before standard output and standard error, whoever writes to them; on the
screen ``tui.plain_lines`` puts it behind everything that is drawn.
"""

from __future__ import annotations

import io
import re
import sys
from typing import TextIO

_OBEYED = r"\x00-\x1f\x7f-\x9f\u2028\u2029\ufff9-\ufffb\ud800-\udfff"
"""C0, DEL, C1, line separators, annotations, and halves of characters, which no terminal can be sent."""

_HIDDEN = (
    r"\xad\u034f\u061c\u115f\u1160\u17b4\u17b5\u180b-\u180f\u200b-\u200f\u202a-\u202e\u2060-\u206f\u3164\ufe00-\ufe0f"
    r"\ufeff\uffa0\U0001bca0-\U0001bca3\U0001d173-\U0001d17a\U000e0000-\U000e0fff"
)
"""What Unicode calls default ignorable: without looks of its own it turns text round, or makes two names look alike."""

_ANY = re.compile(f"[{_OBEYED}{_HIDDEN}]")
_BUT_LINES = re.compile(f"(?![\t\n])[{_OBEYED}{_HIDDEN}]")


def _stand_in(found: re.Match[str]) -> str:
    import json  # noqa: PLC0415 - hardly ever

    return json.dumps(found[0])[1:-1]


def shown(text: str) -> str:
    """The text on one line, fit for a terminal. Shown twice is the same as shown once."""
    return text if text.isascii() and text.isprintable() else _ANY.sub(_stand_in, text)


def shown_lines(text: str) -> str:
    """As ``shown``, for text that has lines of its own: line breaks and tabs stay."""
    return text if text.isascii() and text.isprintable() else _BUT_LINES.sub(_stand_in, text)


def typed(text: str) -> str:
    """What was pasted, as if it had been typed on one line: without control characters, breaks become spaces."""
    return _ANY.sub(lambda found: " " if found[0] in "\t\n\r" else "", text.strip())


class PlainStream(io.TextIOBase):
    """A text stream before another one. Bytes written to its ``buffer`` take the same way."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="backslashreplace")

    @property
    def encoding(self) -> str:  # type: ignore[override]
        """That of the stream behind."""
        return self._stream.encoding

    @property
    def errors(self) -> str | None:  # type: ignore[override]
        """That of the stream behind."""
        return self._stream.errors

    @property
    def buffer(self) -> io.RawIOBase:
        """For whoever writes bytes."""
        return _Bytes(self)

    def write(self, text: str) -> int:
        self._stream.write(shown_lines(text))
        return len(text)

    def flush(self) -> None:
        self._stream.flush()

    def writable(self) -> bool:
        return True

    @property
    def behind(self) -> TextIO:
        """For colours, around text that is ``shown``."""
        return self._stream

    def isatty(self) -> bool:
        return self._stream.isatty()

    def fileno(self) -> int:
        return self._stream.fileno()


class _Bytes(io.RawIOBase):
    def __init__(self, stream: PlainStream) -> None:
        self._stream = stream

    def writable(self) -> bool:
        return True

    def write(self, data: bytes) -> int:  # type: ignore[override]
        self._stream.write(bytes(data).decode("utf-8", "backslashreplace"))
        return len(data)


def guard() -> None:
    """Put a ``PlainStream`` before standard output and standard error; tracebacks and other people's code included."""
    if not isinstance(sys.stdout, PlainStream):
        sys.stdout = PlainStream(sys.stdout)
    if not isinstance(sys.stderr, PlainStream):
        sys.stderr = PlainStream(sys.stderr)
