"""Benchmarks of a move and an undo in "Break the protocol," including the state that the screen needs afterward.

Run `pytest -n0 tests/bench/test_puzzles.py --benchmark-only -s`. It prints the slowest action of each level, and checks
its limit in CPU seconds.
"""

import gc
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

import pytest

from tests.activities.puzzles.solutions import LEVELS, SOLUTIONS
from totemviz.activities.puzzles.game import Game

pytestmark = pytest.mark.slow


def get_limit_s(name: str) -> float:
    return 1.5 if name == "break-fencing" else 0.3


def iter_decisions(game: Game) -> Iterator[Callable[[], None]]:
    """Yield each action that wins a level from its first turn, and then an undo for each."""
    pending = list(SOLUTIONS[game.level.name])
    while (turn := game.attack.turn) is not None:
        if pending and (move := pending[0]) in turn.moves:
            game.select([(target.cue, target.node) for target in turn.targets].index((move.cue, move.node)))
            yield partial(game.make_move, pending.pop(0).verb)
        else:
            yield game.proceed
    while game.can_undo:
        yield game.undo


@pytest.mark.benchmark(timer=time.process_time)
@pytest.mark.parametrize("name", LEVELS)
def test_slowest_move_or_undo(benchmark: Any, name: str) -> None:

    def measure_slowest_s() -> float:
        game = Game(LEVELS[name])
        durations_s = []
        game.proceed()
        for act in iter_decisions(game):
            started_s = time.process_time()
            act()
            durations_s.append(time.process_time() - started_s)
        return max(durations_s)

    results_s: list[float] = []
    gc.disable()  # The command line makes collections so rare that they don't occur during a move.
    try:
        benchmark.pedantic(lambda: results_s.append(measure_slowest_s()), rounds=3)
    finally:
        gc.enable()
    benchmark.extra_info["slowest_action_s"] = round(min(results_s), 3)
    print(f"{name}: {min(results_s):.2f} s")
    assert min(results_s) <= get_limit_s(name)
