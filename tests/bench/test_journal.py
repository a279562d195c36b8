"""A benchmark of `explain` on a long journal: `pytest -n0 tests/bench/test_journal.py --benchmark-only -s`.

It compares the CPU time with that of lnav, which must be installed. It
indexes the same file and counts its lines.
"""

from __future__ import annotations

import os
import subprocess
import sys
from statistics import median

import pytest

from tests.bench.journals import write_journal

pytestmark = pytest.mark.needs("linux")

ROUNDS = 5


def measure_cpu_s(*command, home):
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, env=os.environ | {"HOME": str(home)}) as process:
        _, status, usage = os.wait4(process.pid, 0)
    assert status == 0
    return usage.ru_utime + usage.ru_stime


def test_journal_against_lnav(benchmark, tmp_path):
    journal = tmp_path / "journal.log"
    write_journal(journal, 90_000_000, seed=2)

    def measure_ratio():
        own_s = measure_cpu_s(sys.executable, "-m", "totemviz", "explain", journal, home=tmp_path)
        return own_s / measure_cpu_s("lnav", "-n", "-c", ";SELECT count(*) FROM all_logs", journal, home=tmp_path)

    ratio = benchmark.pedantic(lambda: median(measure_ratio() for _ in range(ROUNDS)), rounds=1)
    print(f"totemviz explain takes {ratio:.2f} times the CPU time of lnav.")
