"""Benchmarks of the Timeline view: the cost of indexing, and the cost of a redraw as the run grows.

Run `pytest -n0 tests/bench/test_history.py -s`, which prints the ratios of the CPU times.
"""

import time
from collections.abc import Callable

import pytest

from tests.model.analysis.histories import index_world, run_demo, start_demo
from totemviz.units import SECOND
from totemviz.views.drawing.palette import create_palette
from totemviz.views.drawing.theme import DARK
from totemviz.views.timeline.scene import DisplayedRun, TimelineScene
from totemviz.views.timeline.scene_renderer import draw_timeline

pytestmark = pytest.mark.slow

MAX_REDRAW_RATIO = 1.2
MAX_INDEXING_SHARE = 0.08


def measure_cpu_s(function: Callable[[], object]) -> float:
    start_s = time.process_time()
    function()
    return time.process_time() - start_s


def test_a_redraw_costs_about_the_same_after_ten_times_the_run() -> None:
    palette = create_palette(DARK)

    def redraw(until_s: int) -> None:
        history = run_demo(1, until_s)
        history.update(history.end_ns)
        canvas = draw_timeline(TimelineScene((DisplayedRun(history),), history.end_ns, can_grow=True), 120, 36).canvas
        for y in range(canvas.height):
            canvas.render_row(y, palette)

    assert len(run_demo(1, 200).tiles) == len(run_demo(1, 2000).tiles), "Only the length of the run may differ."
    rounds = [(measure_cpu_s(lambda: redraw(200)), measure_cpu_s(lambda: redraw(2000))) for _ in range(40)]
    short_s, long_s = map(min, zip(*rounds, strict=True))
    print(f"redraw: {short_s * 1e3:.1f} ms after 200 s, {long_s * 1e3:.1f} ms after 2,000 s ({long_s / short_s:.2f}×)")
    assert long_s <= MAX_REDRAW_RATIO * short_s


@pytest.mark.parametrize(("demo", "until_s"), [(1, 100), (1, 1000), (4, 60)])
def test_indexing_adds_little_to_the_cost_of_running(demo: int, until_s: int) -> None:
    def measure_round() -> tuple[float, float]:
        world = start_demo(demo)
        return measure_cpu_s(lambda: world.run_until(until_s * SECOND)), measure_cpu_s(lambda: index_world(world))

    running_s, indexing_s = map(min, zip(*(measure_round() for _ in range(7)), strict=True))
    print(f"demo {demo}, {until_s} s: running {running_s:.2f} s, indexing {indexing_s / running_s:.1%} of that")
    assert indexing_s <= MAX_INDEXING_SHARE * running_s
