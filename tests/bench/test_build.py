"""Benchmarks of the CPU time that `totemviz build` needs from a save to a result, including the child's startup.

Run them with `pytest -n0 tests/bench/test_build.py --benchmark-only`.
"""

import asyncio
import os
from collections.abc import AsyncIterator
from typing import Any

import pytest

from tests.activities.exercises.samples import WRONG, check_quickly_in_child
from totemviz.activities.exercises.catalog import assemble_solution
from totemviz.activities.exercises.process import check_in_child
from totemviz.activities.exercises.reports import Request

pytestmark = pytest.mark.slow


def read_cpu_s() -> float:
    """Return the CPU time of this process and of its finished children."""
    return sum(os.times()[:4])


async def exhaust(updates: AsyncIterator[object]) -> None:
    async for _ in updates:
        pass


@pytest.mark.benchmark(timer=read_cpu_s)
@pytest.mark.parametrize("is_first_check", [False, True], ids=["save", "first-check"])
def test_failure(benchmark: Any, is_first_check: bool) -> None:
    requests = (Request(each.source, 1 if is_first_check else each.exercise) for each in WRONG.values())
    benchmark.pedantic(lambda: asyncio.run(exhaust(check_quickly_in_child(next(requests)))), rounds=len(WRONG))


@pytest.mark.benchmark(timer=read_cpu_s)
@pytest.mark.parametrize("check", [check_quickly_in_child, check_in_child], ids=["quick", "full"])
def test_pass(benchmark: Any, check: Any) -> None:
    benchmark.pedantic(lambda: asyncio.run(exhaust(check(Request(assemble_solution())))), rounds=3)
