"""Benchmarks of headless runs: `pytest -n0 tests/bench/test_headless.py --benchmark-only -s`.

Both compare two processes on the same machine. The comparison of CPUs needs two idle CPUs.
"""

from __future__ import annotations

import os
import subprocess
import sys
import time
from typing import Any, NamedTuple

import pytest

pytestmark = pytest.mark.needs("linux")


class Measurement(NamedTuple):
    output: str
    wall_s: float
    peak_memory_mb: float


def measure(*options: str, cpu_count: int | None = None) -> Measurement:
    """Run `totemviz run` with options, on the first `cpu_count` CPUs or on all."""
    cpus = sorted(os.sched_getaffinity(0))[:cpu_count]
    command = ["taskset", "-c", ",".join(map(str, cpus)), sys.executable, "-m", "totemviz", "run", *options]
    started_s = time.perf_counter()
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
    assert status == 0
    return Measurement(output, time.perf_counter() - started_s, usage.ru_maxrss / 1024)


def test_memory_levels_off(benchmark: Any) -> None:
    def run_both() -> list[Measurement]:
        return [measure("--nodes", "32", "--headless", "--for", duration) for duration in ("10s", "60s")]

    short, long = benchmark.pedantic(run_both, rounds=1)
    print(f"\n32 nodes need {short.peak_memory_mb:.0f} MB for 10 s and {long.peak_memory_mb:.0f} MB for 60 s.")
    assert long.output.startswith("No node lost quorum")
    assert long.peak_memory_mb <= 1.25 * short.peak_memory_mb


@pytest.mark.needs("two-cpus")
def test_two_cpus_share_repeated_runs(benchmark: Any) -> None:

    def run_both() -> list[Measurement]:
        return [measure("--fault", "fail_switch duration=45s", "--runs", "20", cpu_count=count) for count in (1, 2)]

    one, two = benchmark.pedantic(run_both, rounds=1)
    print(f"\n20 runs take {one.wall_s:.1f} s on one CPU and {two.wall_s:.1f} s on two.")
    assert one.output == two.output
    assert two.wall_s <= 0.6 * one.wall_s
