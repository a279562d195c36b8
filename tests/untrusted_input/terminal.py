"""A real terminal's place: runs a command in a pty, presses keys, and says which orders the terminal was given."""

from __future__ import annotations

import fcntl
import os
import pty
import re
import select
import signal
import struct
import sys
import termios
import time
from collections.abc import Callable, Mapping

OWN = re.compile(
    r"\x1b\[[0-9;]*[mH]"  # colours, moving the cursor
    r"|\x1b\[[?>=<][0-9;]*(?:\$p|[hlu])"  # modes
    r"|\x1b\[6n"  # where is the cursor: is the frame there?
    r"|\x1b\[<u|\x1b\]22;[a-z-]*\x07"  # keyboard protocol, shape of the pointer
    r"|\x1b\]52;c;[A-Za-z0-9+/=]*\x07"  # the clipboard, of our own copying
)
"""What the screen library sends by itself."""


ESCAPE = "\x1b"


class Terminal:
    """A command on a terminal of ``columns`` × ``rows``. Use it in a ``with``: at its end nothing runs any more."""

    PROGRAM = (sys.executable, "-m", "totemviz")

    def __init__(self, *arguments: str, columns: int = 100, rows: int = 30, env: Mapping[str, str] | None = None):
        self.output = b""
        self.started_s = self.painted_s = time.perf_counter()
        self._pressed_at = 0
        self.status: int | None = None
        self.pid, self._file = pty.fork()
        if not self.pid:
            own = {"TERM": "xterm-256color", "TOTEMVIZ_TOUR": "false", **(env or {})}
            # with what Python knows: readline puts COLUMNS and LINES into the C library's environment
            os.execvpe(self.PROGRAM[0], [*self.PROGRAM, *arguments], os.environ | own)
        self.resize(columns, rows)

    def __enter__(self) -> Terminal:
        return self

    def __exit__(self, *_: object) -> None:
        if self.status is None:
            os.kill(self.pid, signal.SIGKILL)
            self.ended(10)
        self.close()

    def resize(self, columns: int, rows: int) -> None:
        fcntl.ioctl(self._file, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))

    def press(self, *keys: str) -> None:
        """Keys as the terminal sends them, one after the other; whatever is printed meanwhile is taken in."""
        self._pressed_at = len(self.output)
        for key in keys:
            data = key.encode()
            while data:
                self.read(0.0)
                _, writable, _ = select.select([], [self._file], [], 1)
                if writable:
                    data = data[os.write(self._file, data[:512]) :]
            self.read(0.25 if key == ESCAPE else 0.1)

    def read(self, seconds: float) -> bool:
        """Take in what is printed for some time; False once the other end is closed."""
        until_s = time.monotonic() + seconds
        while (left_s := max(0.0, until_s - time.monotonic())) or select.select([self._file], [], [], 0)[0]:
            if self.read_once(left_s) == b"":
                return False
        return True

    def read_once(self, seconds: float) -> bytes | None:
        """What is printed next; None if nothing is in this time, no bytes once the other end is closed."""
        if not select.select([self._file], [], [], seconds)[0]:
            return None
        try:
            data = os.read(self._file, 65536)
        except OSError:
            return b""
        self.painted_s = time.perf_counter()
        self.output += data
        return data

    def wait(self, done: Callable[[], bool] | str, seconds: float = 60) -> bool:
        """Read until something is true, or a text was printed since the last keys were pressed."""
        until_s = time.monotonic() + seconds
        while time.monotonic() < until_s:
            if done.encode() in self.output[self._pressed_at :] if isinstance(done, str) else done():
                return True
            if not self.read(0.05):
                time.sleep(0.05)
        return False

    def ended(self, seconds: float = 30) -> int | None:
        """The exit status, negative for a signal; None if it still runs after this time."""

        def over() -> bool:
            pid, status = os.waitpid(self.pid, os.WNOHANG)
            if pid:
                self.status = os.waitstatus_to_exitcode(status)
            return bool(pid)

        if self.status is None:
            self.wait(over, seconds)
        return self.status

    def leave(self) -> int | None:
        """Out of whatever is open, and quit; the exit status. On a busy machine a key may come too early."""
        for _ in range(10):
            self.press(ESCAPE, ESCAPE, "\x11")
            if self.ended(3) is not None:
                break
        return self.status

    def close(self) -> None:
        """The window is closed: the command is told so by the system."""
        if self._file >= 0:
            os.close(self._file)
            self._file = -1

    def orders(self) -> set[str]:
        """Control characters the terminal was sent, but for the screen library's own sequences and line breaks."""
        text = OWN.sub("", self.output.decode("utf-8", "replace"))
        return {match[0] for match in re.finditer(r"[^\n\r -~\xa0-\uffff\U00010000-\U0001ffff]{1}.{0,12}", text)}


class Shell(Terminal):
    """A shell on a terminal."""

    PROGRAM = ("bash", "--norc", "-i")
