"""A pool of processes leaves no trace in the program that opened it."""

import os
import signal
import subprocess
import sys

import pytest

from totemviz.jobs.process_pool import open_process_pool


def test_only_the_children_avoid_importing_from_the_current_directory(monkeypatch):
    monkeypatch.delenv("PYTHONSAFEPATH", raising=False)
    with open_process_pool(1) as pool:
        assert pool.submit(os.getenv, "PYTHONSAFEPATH").result() == "1"
    assert "PYTHONSAFEPATH" not in os.environ


KILLED_PROGRAM = """
import os, signal, time
from totemviz.jobs.process_pool import open_process_pool
with open_process_pool(2) as pool:
    pool.submit(time.sleep, 100)
    pool.submit(int).result()
    os.kill(os.getpid(), signal.SIGKILL)
"""

KILLED_PROGRAM_WITH_NESTED_POOLS = """
import os, signal, time
from totemviz.jobs.process_pool import open_process_pool
def kill_program(pid):
    os.kill(pid, signal.SIGKILL)
    time.sleep(100)
def open_inner_pool(pid):
    with open_process_pool(1) as pool:
        pool.submit(kill_program, pid).result()
with open_process_pool(2) as pool:
    pool.submit(open_inner_pool, os.getpid()).result()
"""


@pytest.mark.parametrize(
    "program",
    [
        pytest.param(KILLED_PROGRAM, marks=pytest.mark.needs("unix"), id="children"),
        pytest.param(KILLED_PROGRAM_WITH_NESTED_POOLS, marks=pytest.mark.needs("linux"), id="grandchildren"),
    ],
)
def test_busy_and_idle_children_end_if_the_parent_is_killed(program):
    command = [sys.executable, "-c", program]
    with subprocess.Popen(command, stdout=subprocess.PIPE, start_new_session=True) as parent:
        try:
            parent.communicate(timeout=50)  # The pipe stays open until the last child has exited.
        except subprocess.TimeoutExpired:
            os.killpg(parent.pid, signal.SIGKILL)
            raise
    assert parent.returncode == -signal.SIGKILL
