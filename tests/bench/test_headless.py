"""Benchmarks of headless runs: `pytest -n0 tests/bench/test_headless.py --benchmark-only -s`.

Both compare two processes on the same machine. The comparison of CPUs needs two idle CPUs.
"""

import os
import sys
from typing import Any

import pytest

from tests.bench.timed_process import Usage, measure_command

pytestmark = pytest.mark.needs("linux")


def measure(*options: str, cpu_count: int | None = None) -> Usage:
    """Run `totemviz run` with options, on the first `cpu_count` CPUs or on all."""
    cpus = sorted(os.sched_getaffinity(0))[:cpu_count]
    return measure_command("taskset", "-c", ",".join(map(str, cpus)), sys.executable, "-m", "totemviz", "run", *options)


def test_memory_levels_off(benchmark: Any) -> None:
    def run_both() -> list[Usage]:
        return [measure("--nodes", "32", "--headless", "--for", duration) for duration in ("10s", "60s")]

    short, long = benchmark.pedantic(run_both, rounds=1)
    print(f"\n32 nodes need {short.peak_memory_mb:.0f} MB for 10 s and {long.peak_memory_mb:.0f} MB for 60 s.")
    assert long.output.startswith("No node lost quorum")
    assert long.peak_memory_mb <= 1.25 * short.peak_memory_mb


@pytest.mark.needs("two-cpus")
def test_two_cpus_share_repeated_runs(benchmark: Any) -> None:

    def run_both() -> list[Usage]:
        return [measure("--fault", "fail_switch duration=45s", "--runs", "20", cpu_count=count) for count in (1, 2)]

    one, two = benchmark.pedantic(run_both, rounds=1)
    print(f"\n20 runs take {one.wall_s:.1f} s on one CPU and {two.wall_s:.1f} s on two.")
    assert one.output == two.output
    assert two.wall_s <= 0.6 * one.wall_s
