"""Benchmarks of opening the bundled talk, of jumping in it, and of exporting it, in a 100×30 terminal.

Run `pytest -n0 tests/bench/test_talk.py --benchmark-only -s`.
"""

import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.bench.timed_process import TimedPtyProcess
from totemviz.examples.demos import find_talk_path
from totemviz.sim.scenario_files import load_scenario

pytestmark = pytest.mark.slow

NEXT_SLIDE = "\x1b[6~"
PREVIOUS_SLIDE = "\x1b[5~"
FIRST_SLIDE_S = 5.0
"""How long the first slide is shown. In the meantime, the app imports networkx, which the Timeline view needs."""


def test_opening_and_jumping(benchmark: Any, tmp_path: Path) -> None:
    """Measure the time to the first slide, and the slowest key. The chapters are visited first, with empty caches."""
    environment = {"TOTEMVIZ_ANIMATIONS": "false", "TOTEMVIZ_STATE_DIR": str(tmp_path), "PYTHONDONTWRITEBYTECODE": ""}
    chapters = load_scenario(find_talk_path())[0].saved_session.talk.chapters
    slide_count = sum(not step.hidden for chapter in chapters for step in chapter.steps)
    keys = [*">" * (len(chapters) - 1), *[PREVIOUS_SLIDE] * (slide_count - 1), *[NEXT_SLIDE] * (slide_count - 1)]
    opening_s, latencies_s = [], []

    def present() -> None:
        terminal = TimedPtyProcess(["run", str(find_talk_path())], (100, 30), environment)
        opening_s.append(terminal.read_until("queues a message"))
        terminal.wait_until_quiet(FIRST_SLIDE_S)
        latencies_s.append([terminal.measure_key(key) for key in keys])
        terminal.close()

    benchmark.pedantic(present, rounds=3, iterations=1)
    slowest_s = max(map(min, zip(*latencies_s, strict=True)))
    benchmark.extra_info.update(opening_s=round(min(opening_s), 2), slowest_jump_ms=round(slowest_s * 1000))
    print(benchmark.extra_info)


def test_export(benchmark: Any, tmp_path: Path) -> None:
    command = [sys.executable, "-m", "totemviz", "export", find_talk_path(), "--force", "--slides", tmp_path / "a.html"]
    benchmark.pedantic(subprocess.run, (command,), {"check": True}, rounds=3, iterations=1)
