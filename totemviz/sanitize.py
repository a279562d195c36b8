"""Escaping of control characters, so that untrusted text never reaches the terminal raw.

Terminals interpret escape sequences, so a crafted node name could move the cursor, set the clipboard, or overwrite the
previous line. This module replaces every character that can control a terminal or reorder text with its JSON escape
sequence, which also keeps valid JSON valid. Other invisible characters stay, because emoji and many scripts need them.

`install_sanitizer` applies the escaping to standard output and standard error. In the TUI,
`totemviz.tui.terminal.line_filters` applies it to every line that is drawn.
"""

import io
import os
import re
import sys
from typing import Any, TextIO

_CONTROL_CHARS = r"\x00-\x1f\x7f-\x9f\u2028\u2029\ud800-\udfff"
"""C0 and C1 controls, DEL, line separators, and surrogates (which can't be encoded)."""

BIDI_CONTROLS = r"\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069"
"""The characters with Unicode's property Bidi_Control, which can reorder text."""

_UNSAFE = re.compile(f"[{_CONTROL_CHARS}{BIDI_CONTROLS}]")
_UNSAFE_IN_MULTILINE = re.compile(f"(?![\t\n])[{_CONTROL_CHARS}{BIDI_CONTROLS}]")

_PASTE_DEBRIS = re.compile(r"[\xad\u200b\ufeff]")
"""Matches the line-breaking hints of web pages and a byte order mark, which would spoil a pasted path or value."""


def _escape_match(match: re.Match[str]) -> str:
    import json  # noqa: PLC0415 - rarely needed

    return json.dumps(match[0]).strip('"')


def escape_controls(text: str) -> str:
    """Escape all control characters in `text`, including newlines and tabs.

    Each character is replaced by its JSON escape sequence, so that it can't affect the terminal. Escaping the result
    again doesn't change it.
    """
    return text if text.isascii() and text.isprintable() else _UNSAFE.sub(_escape_match, text)


def escape_controls_multiline(text: str) -> str:
    """Replace the control characters in `text` with JSON escape sequences, except newlines and tabs."""
    return text if text.isascii() and text.isprintable() else _UNSAFE_IN_MULTILINE.sub(_escape_match, text)


def sanitize_paste(text: str) -> str:
    """Convert pasted text to a single line.

    Newlines and tabs become spaces. Other control characters, `_PASTE_DEBRIS`, and surrounding whitespace are removed.
    """
    return _UNSAFE.sub(lambda match: " " if match[0] in "\t\n\r" else "", _PASTE_DEBRIS.sub("", text).strip())


class SanitizingStream(io.TextIOBase):
    """A text stream that escapes control characters before it writes to another stream.

    Newlines and tabs are kept. The constructor takes the stream to write to, such as `sys.stdout`.
    """

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream
        if isinstance(stream, io.TextIOWrapper):
            # On Windows, files and pipes default to a code page that lacks arrows and most other symbols.
            encoding = stream.encoding if stream.isatty() else "utf-8"
            stream.reconfigure(encoding=encoding, errors="backslashreplace")

    @property
    def encoding(self) -> str:  # type: ignore[override]
        """The encoding of the underlying stream."""
        return self._stream.encoding

    @property
    def errors(self) -> str | None:  # type: ignore[override]
        """The error handler of the underlying stream."""
        return self._stream.errors

    @property
    def buffer(self) -> io.RawIOBase:
        """A binary interface to this stream. Bytes are decoded as UTF-8 and escaped like text."""
        return _SanitizingBuffer(self)

    def write(self, text: str) -> int:
        self._stream.write(escape_controls_multiline(text))
        return len(text)

    def flush(self) -> None:
        self._stream.flush()

    def writable(self) -> bool:
        return True

    @property
    def unfiltered(self) -> TextIO:
        """The underlying stream, for writing color codes around text that is already escaped."""
        return self._stream

    def isatty(self) -> bool:
        return self._stream.isatty()

    def fileno(self) -> int:
        return self._stream.fileno()


class _SanitizingBuffer(io.RawIOBase):
    """A binary stream that decodes its input and writes it to a `SanitizingStream`."""

    def __init__(self, stream: SanitizingStream) -> None:
        self._stream = stream

    def writable(self) -> bool:
        return True

    def write(self, data: bytes) -> int:  # type: ignore[override]
        self._stream.write(bytes(data).decode("utf-8", "backslashreplace"))
        return len(data)


def _print_plain_traceback(*exception_info: Any) -> None:
    import traceback  # noqa: PLC0415 - rarely needed

    traceback.print_exception(*exception_info)


def install_sanitizer() -> None:
    """Wrap standard output and standard error in a `SanitizingStream`, unless they already are.

    This also covers tracebacks and the output of third-party code. Python's colors are turned off, because their codes
    would be escaped too.
    """
    os.environ["PYTHON_COLORS"] = "0"
    sys.excepthook = _print_plain_traceback  # With `-E`, which pipx adds, Python ignores that variable.
    if not isinstance(sys.stdout, SanitizingStream):
        sys.stdout = SanitizingStream(sys.stdout)
    if not isinstance(sys.stderr, SanitizingStream):
        sys.stderr = SanitizingStream(sys.stderr)
