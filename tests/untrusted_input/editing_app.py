"""A harness that terminates the app while it autosaves, and checks what was saved.

The app runs on its own pseudoterminal and changes its cluster 20 times per second. It then receives SIGKILL, SIGTERM,
or SIGHUP, or its terminal is closed. The autosave must be intact and contain all changes, except for the most recent
ones after SIGKILL. After SIGTERM, the terminal must be restored.
"""

from __future__ import annotations

import asyncio
import os
import pty
import select
import signal
import time
from pathlib import Path
from typing import NamedTuple

from totemviz.session import autosave
from totemviz.session.session import Simulation
from totemviz.sim.interventions import WriteFile
from totemviz.sim.scenario import Scenario, build_cluster_conf
from totemviz.tui import app
from totemviz.tui.settings import Settings
from totemviz.tui.terminal import shutdown

MAX_LOST_S = 5.0
"""The autosave interval of one second, plus the time that a busy machine needs to write the file."""

LEAVE_ALTERNATE_SCREEN = b"\x1b[?1049l"
"""The escape sequence that restores the terminal's normal screen."""

TERMINATIONS = ("SIGKILL", "SIGTERM", "SIGHUP", "closed")
HUNG_TERMINAL = "SIGHUP"
"""The termination that is tested with a terminal that accepts no more output."""


class TerminationResult(NamedTuple):
    """The outcome of one test: the termination, the problem (or ""), and the seconds of work lost."""

    end: str
    problem: str
    lost_s: float


def boot_simulation() -> Simulation:
    """Return a booted cluster, which each forked child inherits."""
    scenario = Scenario(seed=3, title="kills")
    session = Simulation(scenario, build_cluster_conf(scenario))
    session.warm_up()
    return session


def _run_child_app(session: Simulation, report_fd: int) -> None:
    """Run an app that keeps changing its cluster, and report each change and its time on `report_fd`."""
    tui = app.TotemvizApp(session, settings=Settings())

    def change() -> None:
        session.intervene(WriteFile(node=1, content=f"change {len(session.world.applied)}\n"))
        session.advance(1_000_000)
        tui.refresh_panels()
        os.write(report_fd, f"{len(session.world.applied)} {time.monotonic()}\n".encode())

    tui.call_later(lambda: tui.set_interval(0.05, change))
    tui.start_autosave(session)
    os._exit(asyncio.run(shutdown.run_with_shutdown_guard(tui)).code)


def run_and_terminate(session: Simulation, directory: Path, end: str, after_s: float) -> TerminationResult:
    """Run an app that autosaves in `directory`, and terminate it `after_s` after its first change."""
    os.environ["TOTEMVIZ_STATE_DIR"] = str(directory)
    read_fd, report_fd = os.pipe()
    pid, terminal = pty.fork()
    if not pid:
        os.environ["TERM"] = "xterm-256color"
        os.close(read_fd)
        _run_child_app(session, report_fd)
    os.close(report_fd)
    output, changes, status = b"", b"", None
    end_s = ended_s = 0.0
    limit_s = time.monotonic() + 60
    watched = [read_fd] if end == HUNG_TERMINAL else [read_fd, terminal]
    while status is None and time.monotonic() < limit_s:
        for file in select.select(watched, [], [], 0.02)[0]:
            try:
                data = os.read(file, 65536)
            except OSError:
                data = b""
            if not data:
                watched.remove(file)
            elif file == read_fd:
                changes += data
                end_s = end_s or time.monotonic() + after_s
            else:
                output += data
        if end_s and not ended_s and time.monotonic() >= end_s:
            ended_s = time.monotonic()
            if end == "closed":
                watched.remove(terminal)
                os.close(terminal)
            else:
                os.kill(pid, getattr(signal, end))
        exited_pid, code = os.waitpid(pid, os.WNOHANG)
        status = os.waitstatus_to_exitcode(code) if exited_pid else None
    if status is None:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
    changes += os.read(read_fd, 65536) if read_fd in watched else b""
    if end != "closed":
        os.close(terminal)
    os.close(read_fd)
    return _check_autosave(end, status, output, changes, ended_s)


def _check_autosave(end: str, status: int | None, output: bytes, changes: bytes, ended_s: float) -> TerminationResult:
    reported = [line.split() for line in changes.decode().splitlines()]
    autosaves = autosave.list_autosaves()
    saved_count = len(autosaves[0].interventions) if autosaves else 0
    lost_s = next((ended_s - float(when) for number, when in reported if int(number) > saved_count), 0.0)
    problem = ""
    if status is None:
        problem = "it did not end"
    elif len(autosaves) > 1 or (not autosaves and lost_s > MAX_LOST_S):
        problem = f"{len(autosaves)} kept sessions"
    elif end == "SIGKILL":
        problem = f"{lost_s:.1f} s of work lost" if lost_s > MAX_LOST_S else ""
    elif saved_count < len(reported):
        problem = f"{saved_count} of {len(reported)} changes kept"
    elif end == "SIGTERM" and LEAVE_ALTERNATE_SCREEN not in output:
        problem = "the terminal was not put right"
    return TerminationResult(end, problem, max(0.0, lost_s))
