"""A pseudoterminal that runs a command, sends keys, and records the escape sequences it receives."""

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

TEXTUAL_SEQUENCES = re.compile(
    r"\x1b\[[0-9;]*[mH]"  # Colors and cursor movement
    r"|\x1b\[[?>=<][0-9;]*(?:\$p|[hlu])"  # Modes
    r"|\x1b\[6n"  # Cursor position request
    r"|\x1b\[<u|\x1b\]22;[a-z-]*\x07"  # Keyboard protocol and pointer shape
    r"|\x1b\]52;c;[A-Za-z0-9+/=]*\x07"  # Copy to clipboard
)
"""The escape sequences that Textual and totemviz send on purpose."""


ESCAPE = "\x1b"


class PtyProcess:
    """A totemviz process on a pseudoterminal. Use it in a `with` statement, which kills the process."""

    PROGRAM = (sys.executable, "-m", "totemviz")

    def __init__(self, *arguments: str, columns: int = 100, rows: int = 30, env: Mapping[str, str] | None = None):
        self.output = b""
        self.started_s = self.painted_s = time.perf_counter()
        self._pressed_at = 0
        self.status: int | None = None
        self.pid, self._file = pty.fork()
        if not self.pid:
            overrides = {"TERM": "xterm-256color", "TOTEMVIZ_TOUR": "false", **(env or {})}
            # Pass os.environ explicitly, because readline adds COLUMNS and LINES to the C environment.
            os.execvpe(self.PROGRAM[0], [*self.PROGRAM, *arguments], os.environ | overrides)
        self.resize(columns, rows)

    def __enter__(self) -> PtyProcess:
        return self

    def __exit__(self, *_: object) -> None:
        if self.status is None:
            os.kill(self.pid, signal.SIGKILL)
            self.wait_for_exit(10)
        self.close()

    def resize(self, columns: int, rows: int) -> None:
        fcntl.ioctl(self._file, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))

    def press(self, *keys: str) -> None:
        """Send each key as raw terminal input, and collect the output in the meantime."""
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
        """Collect output for `seconds`. Return False if the process has closed the terminal."""
        until_s = time.monotonic() + seconds
        while (left_s := max(0.0, until_s - time.monotonic())) or select.select([self._file], [], [], 0)[0]:
            if self.read_once(left_s) == b"":
                return False
        return True

    def read_once(self, seconds: float) -> bytes | None:
        """Return the next output, None if there is none within `seconds`, or b"" at the end of the output."""
        if not select.select([self._file], [], [], seconds)[0]:
            return None
        try:
            data = os.read(self._file, 65536)
        except OSError:
            return b""
        self.painted_s = time.perf_counter()
        self.output += data
        return data

    def wait_for(self, condition: Callable[[], bool] | str, seconds: float = 60) -> bool:
        """Read until a predicate is true or a text appears after the last key, or return False on timeout."""
        until_s = time.monotonic() + seconds
        while time.monotonic() < until_s:
            if condition.encode() in self.output[self._pressed_at :] if isinstance(condition, str) else condition():
                return True
            if not self.read(0.05):
                time.sleep(0.05)
        return False

    def wait_for_exit(self, seconds: float = 30) -> int | None:
        """Return the exit status (negative for a signal), or None if the process is still running."""

        def has_exited() -> bool:
            pid, status = os.waitpid(self.pid, os.WNOHANG)
            if pid:
                self.status = os.waitstatus_to_exitcode(status)
            return bool(pid)

        if self.status is None:
            self.wait_for(has_exited, seconds)
        return self.status

    def quit(self) -> int | None:
        """Close any dialogs, quit the app, and return its exit status."""
        for _ in range(10):
            self.press(ESCAPE, ESCAPE, "\x11")
            if self.wait_for_exit(3) is not None:
                break
        return self.status

    def close(self) -> None:
        """Close the terminal, which makes the kernel send SIGHUP to the process."""
        if self._file >= 0:
            os.close(self._file)
            self._file = -1

    def find_unexpected_controls(self) -> set[str]:
        """Return the control sequences in the output, other than line breaks and `TEXTUAL_SEQUENCES`."""
        text = TEXTUAL_SEQUENCES.sub("", self.output.decode("utf-8", "replace"))
        return {match[0] for match in re.finditer(r"[^\n\r -~\xa0-\uffff\U00010000-\U0001ffff]{1}.{0,12}", text)}


class PtyShell(PtyProcess):
    """An interactive Bash shell on a pseudoterminal."""

    PROGRAM = ("bash", "--norc", "-i")
