"""Benchmarks of seeking and branching in a long run.

Run `pytest -n0 tests/bench/test_timeline.py --benchmark-only`. With `TOTEMVIZ_SEARCH=deep`, the run has a million
events and its memory use is checked.
"""

import os
from functools import cache
from pathlib import Path
from random import Random
from typing import Any

import pytest

from tests.tiers import IS_NIGHTLY
from totemviz.session.simulation import Simulation
from totemviz.sim.interventions import KillPermanently, WriteFile
from totemviz.sim.scenario import Scenario, build_cluster_conf
from totemviz.units import MS, SECOND, Duration

pytestmark = pytest.mark.needs("linux")

EVENTS = 1_000_000 if IS_NIGHTLY else 20_000
BRANCH_POSITION = 50_000 if IS_NIGHTLY else 10_000
MAX_BYTES_PER_EVENT = 300


def read_rss_bytes() -> int:
    """Return the resident memory of this process."""
    pages = int(Path("/proc/self/statm").read_text(encoding="ascii").split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE")


@cache
def create_long_run() -> tuple[Simulation, int]:
    """Return a long simulation with periodic writes, and the bytes of memory that it uses."""
    write = WriteFile(
        node=1, path="qemu-server/{n}.conf", count=800, interval=Duration(20 * MS), at=Duration(3 * SECOND)
    )
    scenario = Scenario(interventions=(write,))
    session = Simulation(scenario, build_cluster_conf(scenario))
    before = read_rss_bytes()
    while len(session.timeline) < EVENTS:
        session.world.step()
    session.cursor.move_to(EVENTS - 1)
    return session, read_rss_bytes() - before


def test_seek_to_random_event(benchmark: Any) -> None:
    session, used_bytes = create_long_run()
    rng = Random(1)

    def jump() -> int:
        position = rng.randrange(EVENTS)
        session.cursor.move_to(position)
        return position - session.cursor.position

    assert benchmark.pedantic(jump, rounds=50, iterations=1) == 0
    benchmark.extra_info["bytes_per_event"] = round(used_bytes / EVENTS)
    if IS_NIGHTLY:
        assert used_bytes / EVENTS < MAX_BYTES_PER_EVENT


def test_branch_from_earlier_event(benchmark: Any) -> None:
    session, _ = create_long_run()
    main = session.branch_tree.branches[0]

    def change() -> int:
        session.switch_branch(main)
        session.cursor.move_to(BRANCH_POSITION)
        session.intervene(KillPermanently(node=2))
        return session.branch_tree.current.forked_at

    assert benchmark.pedantic(change, rounds=3, iterations=1) >= BRANCH_POSITION
