"""A pseudoterminal that runs a command, sends keys, and records the output."""

import os
import re
import select
import signal
import struct
import sys
import time
from collections.abc import Callable, Mapping
from itertools import pairwise
from typing import Self

from rich.cells import cell_len

if sys.platform != "win32":
    import fcntl
    import pty
    import termios

TEXTUAL_SEQUENCES = re.compile(
    r"\x1b\[[0-9;]*[mH]"  # Colors and cursor movement
    r"|\x1b\[[?>=<][0-9;]*(?:\$p|[hlu])"  # Modes
    r"|\x1b\[6n"  # Cursor position request
    r"|\x1b\[<u|\x1b\]22;[a-z-]*\x07"  # Keyboard protocol and pointer shape
    r"|\x1b\]52;c;[A-Za-z0-9+/=]*\x07"  # Copy to clipboard
)
"""The escape sequences that Textual and totemviz send on purpose."""

CURSOR_MOVEMENT = re.compile(rb"\x1b\[(\d+);(\d+)H")
LEAVE_ALTERNATE_SCREEN = "\x1b[?1049l"

ESCAPE = "\x1b[27u"
"""The Escape key in the kitty keyboard protocol. Only timing distinguishes a bare ESC from the start of a sequence."""

CTRL_Q = "\x11"

HANG_TIMEOUT_S = 120.0
"""The time after which a wait fails. It only ends a test that would otherwise hang."""

POLL_INTERVAL_S = 0.05

MAX_DRAIN_S = 1.0
"""How long a wait reads continuous output before it checks its condition again."""


type Cells = dict[int, dict[int, str]]
"""The characters on a screen, by row and then by column."""


def paint(cells: Cells, row: int, column: int, output: bytes) -> None:
    """Apply the output that follows a cursor movement."""
    text = TEXTUAL_SEQUENCES.sub("", output.decode("utf-8", "replace")).replace("\r", "")
    for y, line in enumerate(text.split("\n"), row):
        x = column if y == row else 1
        for character in line:
            cells.setdefault(y, {})[x] = character
            x += 1 if character.isascii() else cell_len(character)


class PtyProcess:
    """A totemviz process on a pseudoterminal. Use it in a `with` statement, which kills the process.

    Attributes:
        output: Everything that the process has written so far.
        status: The exit status (negative for a signal), or None if the process hasn't been seen to exit.
    """

    PROGRAM: tuple[str, ...] = (sys.executable, "-m", "totemviz")

    def __init__(self, *arguments: str, columns: int = 100, rows: int = 30, env: Mapping[str, str] | None = None):
        self.output = b""
        self.started_s = self.painted_s = time.perf_counter()
        self.status: int | None = None
        self._pressed_at = 0
        self._cells: Cells = {}
        self._painted_bytes = 0
        # Pass os.environ explicitly, because readline adds COLUMNS and LINES to the C environment.
        environment = {**os.environ, "TERM": "xterm-256color", "TOTEMVIZ_TOUR": "false", **(env or {})}
        self.pid, self._file = pty.fork()
        if not self.pid:
            # Set the size in the child, so that the program can't start before the terminal has one.
            fcntl.ioctl(0, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))
            os.execvpe(self.PROGRAM[0], [*self.PROGRAM, *arguments], environment)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if self.status is None:
            os.kill(self.pid, signal.SIGKILL)
            self.wait_for_exit()
        self.close()

    @property
    def screen(self) -> str:
        """The text that a Textual app currently shows, rebuilt from the cursor movements in its output."""
        movements = list(CURSOR_MOVEMENT.finditer(self.output, self._painted_bytes))
        for movement, following in pairwise(movements):
            paint(self._cells, *map(int, movement.groups()), self.output[movement.end() : following.start()])
            self._painted_bytes = following.start()
        cells = {y: dict(line) for y, line in self._cells.items()}
        if movements:  # The latest output might be incomplete, so it is painted on a copy.
            paint(cells, *map(int, movements[-1].groups()), self.output[movements[-1].end() :])
        return "\n".join("".join(line[x] for x in sorted(line)) for _, line in sorted(cells.items()))

    def press(self, keys: str) -> None:
        """Send raw terminal input. This doesn't wait for the process to react."""
        self._pressed_at = len(self.output)
        os.write(self._file, keys.encode())

    def read_once(self, seconds: float) -> bytes | None:
        """Return the next output, None if there is none within `seconds`, or b"" if the terminal is closed."""
        if self._file < 0:
            return b""
        if not select.select([self._file], [], [], seconds)[0]:
            return None
        try:
            data = os.read(self._file, 65536)
        except OSError:
            return b""
        self.painted_s = time.perf_counter()
        self.output += data
        return data

    def wait_for(self, condition: Callable[[], object], *, read: bool = True) -> None:
        """Wait until `condition` returns a true value. If `read` is false, the terminal accepts no output."""
        deadline_s = time.monotonic() + HANG_TIMEOUT_S
        while not condition():
            assert time.monotonic() < deadline_s, f"Timed out. Screen:\n{self.screen}\nOutput: {self.output[-500:]!r}"
            if not read or self.read_once(POLL_INTERVAL_S) == b"":
                time.sleep(POLL_INTERVAL_S)
            # A process that writes faster than we read would otherwise keep us here forever.
            drain_deadline_s = time.monotonic() + MAX_DRAIN_S
            while read and time.monotonic() < drain_deadline_s and self.read_once(0):
                pass

    def wait_for_output(self, text: str) -> None:
        """Wait until the process has written `text` since the last call of `press`."""
        self.wait_for(lambda: text.encode() in self.output[self._pressed_at :])

    def wait_until_shown(self, text: str) -> None:
        """Wait until `text` is on the screen."""
        self.wait_for(lambda: text in self.screen)

    def wait_until_hidden(self, text: str) -> None:
        """Wait until `text` is no longer on the screen."""
        self.wait_for(lambda: text not in self.screen)

    def wait_for_exit(self, *, read: bool = True) -> int | None:
        """Wait until the process exits, collect its remaining output, and return its exit status."""
        self.wait_for(self._has_exited, read=read)
        while self.read_once(0):
            pass
        return self.status

    def _has_exited(self) -> bool:
        if self.status is None:
            pid, status = os.waitpid(self.pid, os.WNOHANG)
            if pid:
                self.status = os.waitstatus_to_exitcode(status)
        return self.status is not None

    def quit(self) -> int | None:
        """Quit the app, which must have no open dialog, and return its exit status."""
        self.press(CTRL_Q)
        return self.wait_for_exit()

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
