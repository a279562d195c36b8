"""Cockpits that are ended while something is done and kept.

Each runs on a terminal of its own and changes its cluster twenty times a second; at some moment it gets a SIGKILL, a
SIGTERM, a SIGHUP while nobody reads what it draws, or its terminal is closed. Afterwards the kept file must be whole
and hold what was done: after SIGKILL all but the last seconds, else everything. SIGTERM leaves the terminal put right.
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
from totemviz.sim.interventions import Write
from totemviz.sim.scenario import Scenario, cluster_conf
from totemviz.tui import app
from totemviz.tui.settings import Settings
from totemviz.tui.terminal import shutdown

LOST_MAX_S = 5.0
"""A second between two looks, and what a busy machine takes to write."""

RIGHT_AGAIN = b"\x1b[?1049l"
"""Ends what a terminal shows of a program with a screen of its own."""

ENDS = ("SIGKILL", "SIGTERM", "SIGHUP", "closed")
HANGS = "SIGHUP"
"""The end that comes over a link on which nothing moves any more."""


class Trial(NamedTuple):
    """What became of one: how it ended, what is wrong with it, and seconds of work lost."""

    end: str
    wrong: str
    lost_s: float


def warmed() -> Simulation:
    """A cluster that is up; every trial forks with it."""
    scenario = Scenario(seed=3, title="kills")
    session = Simulation(scenario, cluster_conf(scenario))
    session.warm_up()
    return session


def _cockpit(session: Simulation, told: int) -> None:
    """In the child: a cockpit somebody works in; each change is told with its time."""
    cockpit = app.Cockpit(session, settings=Settings())

    def change() -> None:
        session.intervene(Write(node=1, content=f"change {len(session.world.done)}\n"))
        session.advance(1_000_000)
        cockpit.refresh_panels()
        os.write(told, f"{len(session.world.done)} {time.monotonic()}\n".encode())

    cockpit.call_later(lambda: cockpit.set_interval(0.05, change))
    cockpit.keep_from_now(session)
    os._exit(asyncio.run(shutdown.run(cockpit)).code)


def trial(session: Simulation, folder: Path, end: str, after_s: float) -> Trial:
    """Run a cockpit that keeps in ``folder``, end it so many seconds after its first change, and look."""
    os.environ["TOTEMVIZ_STATE_DIR"] = str(folder)
    hears, told = os.pipe()
    pid, terminal = pty.fork()
    if not pid:
        os.environ["TERM"] = "xterm-256color"
        os.close(hears)
        _cockpit(session, told)
    os.close(told)
    output, changes, status = b"", b"", None
    end_s = ended_s = 0.0
    limit_s = time.monotonic() + 60
    watched = [hears] if end == HANGS else [hears, terminal]
    while status is None and time.monotonic() < limit_s:
        for file in select.select(watched, [], [], 0.02)[0]:
            try:
                data = os.read(file, 65536)
            except OSError:
                data = b""
            if not data:
                watched.remove(file)
            elif file == hears:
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
        found, code = os.waitpid(pid, os.WNOHANG)
        status = os.waitstatus_to_exitcode(code) if found else None
    if status is None:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
    changes += os.read(hears, 65536) if hears in watched else b""
    if end != "closed":
        os.close(terminal)
    os.close(hears)
    return _judged(end, status, output, changes, ended_s)


def _judged(end: str, status: int | None, output: bytes, changes: bytes, ended_s: float) -> Trial:
    done = [line.split() for line in changes.decode().splitlines()]
    found = autosave.sittings()
    kept = len(found[0].done) if found else 0
    lost_s = next((ended_s - float(when) for number, when in done if int(number) > kept), 0.0)
    wrong = ""
    if status is None:
        wrong = "it did not end"
    elif len(found) > 1 or (not found and lost_s > LOST_MAX_S):
        wrong = f"{len(found)} kept sessions"
    elif end == "SIGKILL":
        wrong = f"{lost_s:.1f} s of work lost" if lost_s > LOST_MAX_S else ""
    elif kept < len(done):
        wrong = f"{kept} of {len(done)} changes kept"
    elif end == "SIGTERM" and RIGHT_AGAIN not in output:
        wrong = "the terminal was not put right"
    return Trial(end, wrong, max(0.0, lost_s))
