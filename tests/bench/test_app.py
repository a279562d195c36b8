"""Benchmarks of the app's startup time, key latency, and idle load in a 120×40 terminal.

Run `pytest -n0 tests/bench/test_app.py -s`, which prints the results. With `-k minimal`, it measures only the ratios.
"""

import statistics
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.bench.timed_process import TimedPtyProcess
from totemviz.tui.workspace.notices import BOOTING_NOTICE

pytestmark = pytest.mark.needs("linux")

SIZE = (120, 40)
KEY_PRESSES = 100
WRITE_PRESSES = 10
HELD_PRESSES = 90
IDLE_S = 5.0
BOOT_QUIET_S = 0.6
"""A pause in the output that is longer than the gap between two frames during the boot."""

# Text that identifies the first full frame (the quit key in the footer), a booted cluster, and the start screen.
FIRST_FRAME_TEXT = "uit"
BOOTED_TEXT = "token at"
FIRST_RUN_TEXT = "How a cluster stays in sync"

RIGHT_ARROW = "\x1b[C"


@pytest.fixture
def environment(tmp_path: Path) -> dict[str, str]:
    """Return the environment of a user with no saved state and the tour disabled."""
    variables = {
        "TOTEMVIZ_TOUR": "false",
        "TERM": "xterm-256color",
        "COLORTERM": "truecolor",
        "PYTHONDONTWRITEBYTECODE": "",
    }
    variables["TOTEMVIZ_STATE_DIR"] = str(tmp_path / "state")
    variables["TOTEMVIZ_CONFIG"] = str(tmp_path / "config.toml")
    return variables


@pytest.fixture(autouse=True)
def print_results(benchmark: Any) -> Iterator[None]:
    yield
    print(f"\n{benchmark.name}: {benchmark.extra_info}")


def write_scenario(nodes: int, directory: Path) -> str:
    """Write a scenario with the given number of nodes, and return its path."""
    path = directory / f"{nodes}.toml"
    path.write_text(f"[cluster]\nnodes = {nodes}\n", encoding="utf-8")
    return str(path)


def wait_until_booted(terminal: TimedPtyProcess) -> None:
    terminal.wait_for(lambda: BOOTED_TEXT in terminal.screen and BOOTING_NOTICE not in terminal.screen)


def test_startup_and_key_latency_against_minimal_app(
    benchmark: Any, environment: dict[str, str], tmp_path: Path
) -> None:
    """Measure the first frame and a key press as multiples of the times of a minimal app."""
    environment["TOTEMVIZ_ANIMATIONS"] = "false"  # The latency ends when the output does.
    times: dict[str, list[tuple[float, ...]]] = {}
    first_run_cpu_s: list[float] = []

    def measure_both_apps() -> None:
        for module, arguments in (("tests.bench.minimal_app", []), ("totemviz", ["run", write_scenario(3, tmp_path)])):
            terminal = TimedPtyProcess(arguments, SIZE, environment, module)
            first = terminal.read_until(FIRST_FRAME_TEXT), terminal.read_cpu_s()
            if arguments:
                wait_until_booted(terminal)
            terminal.wait_until_quiet(BOOT_QUIET_S)
            before = terminal.read_cpu_s()
            keys = [terminal.measure_key(RIGHT_ARROW) for _ in range(KEY_PRESSES)]
            took = (*first, statistics.median(keys), (terminal.read_cpu_s() - before) / KEY_PRESSES)
            terminal.close()
            times.setdefault(module, []).append(took)
        newcomer = TimedPtyProcess([], SIZE, environment | {"TOTEMVIZ_TOUR": "true"})
        newcomer.read_until(FIRST_RUN_TEXT)
        first_run_cpu_s.append(newcomer.read_cpu_s())
        newcomer.close()

    benchmark.pedantic(measure_both_apps, rounds=5, iterations=1, warmup_rounds=1)
    baseline, measured = (list(map(min, zip(*times[module][1:], strict=True))) for module in times)
    for metric, baseline_s, measured_s in zip(
        ("first frame", "first frame, CPU", "key", "key, CPU"), baseline, measured, strict=True
    ):
        benchmark.extra_info[metric] = f"{measured_s / baseline_s:.2f} × {baseline_s * 1000:.1f} ms"
    benchmark.extra_info["start screen, CPU"] = (
        f"{min(first_run_cpu_s) / baseline[1]:.2f} × {baseline[1] * 1000:.1f} ms"
    )


@pytest.mark.parametrize("nodes", [3, 7])
def test_cpu_time_of_a_step_of_a_write(benchmark: Any, nodes: int, environment: dict[str, str]) -> None:
    """Measure a step on the rack. Each step is drawn only once, because repeating it would measure the caches."""
    environment["TOTEMVIZ_ANIMATIONS"] = "false"
    times_s = []

    def follow_write() -> None:
        terminal = TimedPtyProcess(["run", "--nodes", str(nodes)], SIZE, environment)
        wait_until_booted(terminal)
        terminal.wait_until_quiet(BOOT_QUIET_S)
        terminal.measure_key("w")
        terminal.wait_until_quiet(BOOT_QUIET_S)
        before = terminal.read_cpu_s()
        for _ in range(WRITE_PRESSES):
            terminal.measure_key(RIGHT_ARROW)
        times_s.append((terminal.read_cpu_s() - before) / WRITE_PRESSES)
        terminal.close()

    benchmark.pedantic(follow_write, rounds=5, iterations=1)
    benchmark.extra_info["cpu_ms"] = round(min(times_s) * 1000, 2)


@pytest.mark.parametrize("nodes", [3, 7])
def test_cpu_time_of_a_step_with_and_without_the_inspector(
    benchmark: Any, nodes: int, environment: dict[str, str]
) -> None:
    """Measure the steps of a message and of the idle ring after it. The inspector should cost at most 1.15×."""
    environment["TOTEMVIZ_ANIMATIONS"] = "false"
    times_s: dict[str, list[float]] = {"open": [], "closed": []}

    def measure_both() -> None:
        for name, keys in ("open", "im"), ("closed", "m"):
            Path(environment["TOTEMVIZ_CONFIG"]).unlink(missing_ok=True)  # It would remember the inspector.
            terminal = TimedPtyProcess(["run", "--nodes", str(nodes)], SIZE, environment)
            wait_until_booted(terminal)
            for key in keys:
                terminal.wait_until_quiet(BOOT_QUIET_S)
                terminal.measure_key(key)
            terminal.wait_until_quiet(BOOT_QUIET_S)
            before = terminal.read_cpu_s()
            for _ in range(KEY_PRESSES):
                terminal.measure_key(RIGHT_ARROW)
            times_s[name].append((terminal.read_cpu_s() - before) / KEY_PRESSES)
            terminal.close()

    benchmark.pedantic(measure_both, rounds=3, iterations=1)
    closed_s = min(times_s["closed"])
    benchmark.extra_info["open, CPU"] = f"{min(times_s['open']) / closed_s:.2f} × {closed_s * 1000:.2f} ms"


@pytest.mark.parametrize("action", ["m", "w"])
def test_cpu_time_of_the_motion(benchmark: Any, action: str, environment: dict[str, str]) -> None:
    """Measure the first frame of a press, each further frame, and a held key, on the ring (m) and on the rack (w)."""
    rounds = []

    def measure() -> None:
        terminal = TimedPtyProcess(["run"], SIZE, environment)
        wait_until_booted(terminal)
        terminal.wait_until_quiet(BOOT_QUIET_S)
        terminal.measure_key(action)
        terminal.wait_until_quiet(BOOT_QUIET_S)
        presses = [terminal.measure_frames(RIGHT_ARROW, BOOT_QUIET_S) for _ in range(WRITE_PRESSES)]
        further = [frame_s for frames_s in presses for frame_s in frames_s[1:]]
        before = terminal.read_cpu_s()
        terminal.hold_key(RIGHT_ARROW, HELD_PRESSES)
        terminal.wait_until_quiet(BOOT_QUIET_S)
        held_s = terminal.read_cpu_s() - before
        rounds.append((statistics.mean(each[0] for each in presses), statistics.mean(further or [0]), held_s))
        terminal.close()

    benchmark.pedantic(measure, rounds=3, iterations=1)
    for name, times_s in zip(("first frame", "further frame", "held key"), zip(*rounds, strict=True), strict=True):
        benchmark.extra_info[f"{name}, CPU ms"] = round(min(times_s) * 1000, 2)


def test_idle_cpu_usage(benchmark: Any, environment: dict[str, str], tmp_path: Path) -> None:
    terminal = TimedPtyProcess(["run", write_scenario(5, tmp_path)], SIZE, environment)
    wait_until_booted(terminal)
    terminal.wait_until_quiet(BOOT_QUIET_S)

    def rest() -> None:
        time.sleep(IDLE_S)

    before = terminal.read_cpu_s()
    benchmark.pedantic(rest, rounds=1, iterations=1)
    benchmark.extra_info["cpu_percent"] = round((terminal.read_cpu_s() - before) / IDLE_S * 100, 2)
    terminal.close()
