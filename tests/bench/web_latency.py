"""Compares the speed of the web version with the terminal app: `python -m tests.bench.web_latency`.

Startup is measured for a new user, up to the first question of a lesson. Each result includes the CPU time of all
processes, which depends less on machine load.
"""

import os
import statistics
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from tests.bench.timed_process import TimedPtyProcess
from tests.web.browser import BrowserUser, open_site

SIZE = (140, 42)
BROWSER_SIZE = (1280, 800)
LESSON = "watchdog"
FIRST_TASK_TEXT = "VM 130 right after"
KEY_PRESSES = 20
IDLE_RUNS = {"20s": "no incident in 20 s", "10min": "no incident in 600 s"}
"""The duration of each headless run, and the end of its output."""


class Timing(NamedTuple):
    """Elapsed real time and CPU time, in seconds."""

    wall_s: float
    cpu_s: float

    def __str__(self) -> str:
        return f"{self.wall_s:6.2f} s {self.cpu_s:6.2f} s CPU"


def read_process_tree_cpu_s() -> float:
    """Return the CPU time used by this process and its living descendants."""
    parents = {}
    spent = {}
    for stat in Path("/proc").glob("[0-9]*/stat"):
        try:
            fields = stat.read_text(encoding="utf-8", errors="replace").rpartition(")")[2].split()
        except OSError:
            continue
        pid = int(stat.parent.name)
        parents[pid] = int(fields[1])
        spent[pid] = int(fields[11]) + int(fields[12])

    def is_ours(pid: int) -> bool:
        while pid in parents:
            if pid == os.getpid():
                return True
            pid = parents[pid]
        return False

    return sum(ticks for pid, ticks in spent.items() if is_ours(pid)) / os.sysconf("SC_CLK_TCK")


def measure(work: Callable[[], object]) -> Timing:
    """Call `work` and return the time that it took."""
    began = time.perf_counter(), read_process_tree_cpu_s()
    work()
    return Timing(time.perf_counter() - began[0], read_process_tree_cpu_s() - began[1])


def measure_key_latency_ms(user: BrowserUser) -> float:
    """Return the median time from a key press to the next rendered frame."""
    script = """key => new Promise(done => {
        const began = performance.now();
        const painted = totemviz.terminal.onRender(() => { painted.dispose(); done(performance.now() - began); });
        totemviz.terminal.input(key);
    })"""
    times = []
    for number in range(KEY_PRESSES):
        times.append(user.page.evaluate(script, "\x1b[C" if number % 2 == 0 else "\x1b[D"))
        time.sleep(0.3)
    return statistics.median(times)


def measure_tap_latency_ms(user: BrowserUser) -> float:
    """Return the median time from a click on a step button to the update of the HTML headline."""
    script = """key => new Promise(done => {
        const began = performance.now();
        new MutationObserver((_, seen) => { seen.disconnect(); done(performance.now() - began); })
            .observe(document.getElementById("headline"), { childList: true });
        document.querySelector(`#toolbar [data-key=${key}]`).click();
    })"""
    times = []
    for number in range(KEY_PRESSES):
        times.append(user.page.evaluate(script, "right" if number % 2 == 0 else "left"))
        time.sleep(0.3)
    return statistics.median(times)


def open_lesson(user: BrowserUser, visit: str) -> None:
    user.page.goto(f"#lesson={LESSON}")
    if visit == "first":  # A test checks that this message has the size that the server sends.
        print(f"page: {user.page.inner_text('#status.loading')}")
    user.page.wait_for_selector(".running")
    user.wait_for_text(FIRST_TASK_TEXT)


def run_command(user: BrowserUser, command: list[str], end_text: str) -> None:
    user.page.evaluate("command => totemviz.run({ command, hash: '#play' })", command)
    user.wait_for_text(end_text)


def main() -> None:
    """Run the measurements and print the results."""
    with TemporaryDirectory() as directory, open_site(Path(directory) / "site", BROWSER_SIZE) as user:
        environment = {"TOTEMVIZ_STATE_DIR": f"{directory}/state", "COLORTERM": "truecolor"}
        with TimedPtyProcess(["lesson", LESSON], SIZE, environment) as terminal:
            print(f"terminal: lesson {Timing(terminal.read_until(FIRST_TASK_TEXT), terminal.read_cpu_s())}")
        for visit in ("first", "second"):
            user.page.goto("about:blank")
            spent = measure(partial(open_lesson, user, visit))
            painted_ms = user.page.evaluate("performance.getEntriesByName('first-contentful-paint')[0].startTime")
            print(f"page: lesson, {visit} visit {spent}; the first text appears after {painted_ms:.0f} ms")
            time.sleep(15)  # Give the browser and the service worker time to fill their caches.
        run_command(user, ["run"], "nodes pass a token")
        print(f"page: key to frame {measure_key_latency_ms(user):.0f} ms (median of {KEY_PRESSES})")
        print(f"page: tap to sentence {measure_tap_latency_ms(user):.0f} ms (median of {KEY_PRESSES})")
        for duration, end_text in IDLE_RUNS.items():
            command = ["run", "--headless", "--for", duration]
            print(f"page: idle cluster, {duration} {measure(partial(run_command, user, command, end_text))}")


if __name__ == "__main__":
    main()
