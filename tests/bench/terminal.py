"""A terminal for the program that notes when something was painted."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

from tests.untrusted_input import terminal

QUIET_S = 0.04
LIMIT_S = 60.0


class Terminal(terminal.Terminal):
    """The program in a terminal of a size (columns, rows), from its start to its end."""

    def __init__(
        self, arguments: Sequence[str], size: tuple[int, int], environment: Mapping[str, str], module: str = "totemviz"
    ) -> None:
        self.PROGRAM = (sys.executable, "-m", module)
        super().__init__(*arguments, columns=size[0], rows=size[1], env=environment)

    def read_until(self, words: str) -> float:
        """Wait until these words are painted; returns when, in seconds since the start."""
        while words.encode() not in self.output:
            assert self.read_once(LIMIT_S), f"{words!r} was never painted"
        return self.painted_s - self.started_s

    def settle(self, quiet_s: float = QUIET_S) -> None:
        """Wait until nothing more is painted for so long."""
        while self.read_once(quiet_s):
            pass

    def timed(self, key: str) -> float:
        """Press a key and wait for what it paints; returns the seconds until the last of it was painted."""
        pressed_s = time.perf_counter()
        os.write(self._file, key.encode())
        assert self.read_once(LIMIT_S), "the key painted nothing"
        self.settle()
        return self.painted_s - pressed_s

    def cpu_s(self) -> float:
        """CPU seconds the program's main thread has used; others do what nobody waits for."""
        return int(Path(f"/proc/{self.pid}/schedstat").read_text(encoding="ascii").split()[0]) / 1e9

    def close(self) -> None:
        """End the program with its own key."""
        if self.status is None:
            os.write(self._file, b"q")
            self.ended(LIMIT_S)
        super().close()
