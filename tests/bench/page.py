"""The page beside the terminal program, on this machine: ``python -m tests.bench.page``.

Starts are those of somebody new, to the first task of the first lesson. Beside each time are the CPU seconds of all
processes in it, which a busy machine changes less.
"""

from __future__ import annotations

import gzip
import os
import re
import statistics
import sys
import time
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from tests.bench.terminal import Terminal
from tests.web.visitor import Visitor, visiting

SIZE = (140, 42)
LESSON, FIRST = "rebooted", "A holds the token"
KEYS = 20
RUN = ["run", "--headless", "--for", "60s"]


class Spent(NamedTuple):
    """Seconds on the clock and of CPU."""

    wall_s: float
    cpu_s: float

    def __str__(self) -> str:
        return f"{self.wall_s:6.2f} s {self.cpu_s:6.2f} s CPU"


def cpu_s() -> float:
    """What our processes have used that are still there."""
    parents, spent = {}, {}
    for stat in Path("/proc").glob("[0-9]*/stat"):
        try:
            fields = stat.read_text(encoding="utf-8", errors="replace").rpartition(")")[2].split()
        except OSError:
            continue
        pid = int(stat.parent.name)
        parents[pid], spent[pid] = int(fields[1]), int(fields[11]) + int(fields[12])

    def is_ours(pid: int) -> bool:
        while pid in parents:
            if pid == os.getpid():
                return True
            pid = parents[pid]
        return False

    return sum(ticks for pid, ticks in spent.items() if is_ours(pid)) / os.sysconf("SC_CLK_TCK")


def timed(work: Callable[[], object]) -> Spent:
    """How long it takes."""
    began = time.perf_counter(), cpu_s()
    work()
    return Spent(time.perf_counter() - began[0], cpu_s() - began[1])


def key_ms(visitor: Visitor) -> float:
    """From a key to what it paints, the median of some."""
    script = """key => new Promise(done => {
        const began = performance.now();
        const painted = totemviz.terminal.onRender(() => { painted.dispose(); done(performance.now() - began); });
        totemviz.terminal.input(key);
    })"""
    times = []
    for number in range(KEYS):
        times.append(visitor.page.evaluate(script, "\x1b[C" if number % 2 == 0 else "\x1b[D"))
        time.sleep(0.3)
    return statistics.median(times)


def tap_ms(visitor: Visitor) -> float:
    """From a click on a button beside the terminal to the sentence of the new moment, the median of some."""
    script = """key => new Promise(done => {
        const began = performance.now();
        new MutationObserver((_, seen) => { seen.disconnect(); done(performance.now() - began); })
            .observe(document.getElementById("said"), { childList: true });
        document.querySelector(`#keys [data-key=${key}]`).click();
    })"""
    times = []
    for number in range(KEYS):
        times.append(visitor.page.evaluate(script, "right" if number % 2 == 0 else "left"))
        time.sleep(0.3)
    return statistics.median(times)


def main() -> None:
    """Measure and print."""
    with TemporaryDirectory() as folder, visiting(Path(folder) / "site") as visitor:
        kept = {"TOTEMVIZ_STATE_DIR": f"{folder}/state", "TERM": "xterm-256color", "COLORTERM": "truecolor"}
        terminal = Terminal(["lesson", LESSON], SIZE, kept)
        native = Spent(terminal.read_until(FIRST), terminal.cpu_s())
        terminal.close()
        print(f"terminal: first frame  {native}")
        for visit in ("first", "second", "third"):
            visitor.page.goto("about:blank")
            spent = timed(lambda: (visitor.page.goto(f"#lesson={LESSON}"), visitor.sees(FIRST)))
            painted_ms = visitor.page.evaluate("performance.getEntriesByName('first-contentful-paint')[0].startTime")
            sooner = f"the text {spent.wall_s * 1000 / painted_ms:.0f} times sooner, after {painted_ms:.0f} ms"
            print(f"page: {visit} visit {spent}; {sooner}")
            time.sleep(15)  # the browser keeps what it compiled, and the service worker the rest
        print(f"page: key to frame {key_ms(visitor):.0f} ms (median of {KEYS})")
        print(f"page: tap to sentence {tap_ms(visitor):.0f} ms (median of {KEYS})")
        sent = [path for path in Path(folder).rglob("*") if path.is_file() and not re.match("later|rare", path.name)]
        size = sum(
            path.stat().st_size if path.suffix == ".pack" else len(gzip.compress(path.read_bytes())) for path in sent
        )
        print(f"page: before the first frame {size / 1e6:.1f} MB, gzipped")
        timed(
            lambda: (
                visitor.page.evaluate("command => totemviz.run({ command })", RUN),
                visitor.sees("of cluster time"),
            )
        )
        print(f"page: {' '.join(RUN)}: {re.search('in ([0-9.]+) s', visitor.screen)[1]} s")
        os.execv(sys.executable, [sys.executable, "-m", "totemviz", *RUN])


if __name__ == "__main__":
    main()
