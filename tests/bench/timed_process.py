"""Measures what a command costs, and when the app paints its output on a pseudoterminal."""

import os
import re
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

from tests.untrusted_input import pty_process

QUIET_S = 0.04
FRAME_GAP_S = 0.005
KEY_REPEAT_S = 1 / 30
TIMEOUT_S = 60.0
IDLE_S = 0.15
"""An app counts as idle if it paints nothing and uses no measurable CPU time for this long."""


class Usage(NamedTuple):
    """What a command has cost, and what it has printed. The peak memory is that of its largest process."""

    output: str
    wall_s: float
    cpu_s: float
    peak_memory_mb: float

    def __str__(self) -> str:
        return f"{self.cpu_s:.1f} s, {self.peak_memory_mb:.0f} MB"


def measure_command(*command: str | Path) -> Usage:
    """Run a command, which must succeed, and return its usage, including that of its child processes."""
    started_s = time.perf_counter()
    streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen(command, text=True, **streams) as process:
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
    assert status == 0, output[-1000:]
    return Usage(output, time.perf_counter() - started_s, usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024)


class TimedPtyProcess(pty_process.PtyProcess):
    """A Python module running on a pseudoterminal of `size` (columns, rows), with timing helpers."""

    def __init__(
        self, arguments: Sequence[str], size: tuple[int, int], environment: Mapping[str, str], module: str = "totemviz"
    ) -> None:
        self.PROGRAM = (sys.executable, "-m", module)
        super().__init__(*arguments, columns=size[0], rows=size[1], env=environment)

    def read_until(self, text: str) -> float:
        """Wait until `text` is painted, and return the seconds since the process started."""
        while text.encode() not in self.output:
            assert self.read_once(TIMEOUT_S), f"{text!r} was never painted"
        return self.painted_s - self.started_s

    def wait_until_quiet(self, quiet_s: float = QUIET_S) -> None:
        """Wait until there has been no output for `quiet_s`."""
        while self.read_once(quiet_s):
            pass

    def wait_until_idle(self) -> float:
        """Wait until the app has finished its work, and return its CPU seconds as of the last output.

        The result leaves out background work, for which the user doesn't wait.
        """
        painted_cpu_s = self.read_cpu_s()
        while True:
            before_ticks = self._read_cpu_ticks()
            if self.read_once(IDLE_S):
                painted_cpu_s = self.read_cpu_s()
            elif self._read_cpu_ticks() == before_ticks:
                return painted_cpu_s

    def measure_key(self, key: str) -> float:
        """Press a key, and return the seconds until the resulting output is complete."""
        pressed_s = time.perf_counter()
        os.write(self._file, key.encode())
        assert self.read_once(TIMEOUT_S), "the key painted nothing"
        self.wait_until_quiet()
        return self.painted_s - pressed_s

    def measure_frames(self, key: str, quiet_s: float) -> list[float]:
        """Press a key, and return the CPU seconds of each frame until there has been no output for `quiet_s`."""
        readings_s = [self.read_cpu_s()]
        os.write(self._file, key.encode())
        while self.read_once(quiet_s):
            self.wait_until_quiet(FRAME_GAP_S)
            readings_s.append(self.read_cpu_s())
        return [later - earlier for earlier, later in pairwise(readings_s)]

    def hold_key(self, key: str, count: int) -> None:
        """Send a key `count` times, at the rate at which a keyboard repeats it."""
        for _ in range(count):
            os.write(self._file, key.encode())
            until_s = time.perf_counter() + KEY_REPEAT_S
            while (left_s := until_s - time.perf_counter()) > 0:
                self.read_once(left_s)

    def read_cpu_s(self) -> float:
        """Return the CPU time of the main thread. Other threads do only background work."""
        return int(Path(f"/proc/{self.pid}/schedstat").read_text(encoding="ascii").split()[0]) / 1e9

    def _read_cpu_ticks(self) -> int:
        """Return the CPU time of all threads, in clock ticks. Another thread can hold up the main thread."""
        fields = Path(f"/proc/{self.pid}/stat").read_text(encoding="utf-8").rpartition(")")[2].split()
        return int(fields[11]) + int(fields[12])

    def read_peak_memory_mb(self) -> float:
        status = Path(f"/proc/{self.pid}/status").read_text(encoding="utf-8")
        return int(re.search(r"VmHWM:\s*(\d+)", status)[1]) / 1024

    def close(self) -> None:
        """Quit the app with `q` and close the terminal."""
        if self.status is None:
            os.write(self._file, b"q")
            self.wait_for_exit()
        super().close()
