"""A runner for test cases in the format of Proxmox VE's HA manager tests.

Usage: `python -m tests.ha.case_runner DIRECTORY...`

Each directory holds an initial state, a list of commands, and `log.expect`, which is the log of the real HA manager.
The runner prints the simulated log and any differences in each daemon's messages or their order. It ignores times,
which `tests.ha.recorded` checks against real clusters.
"""

import re
import sys
from collections.abc import Iterable
from difflib import SequenceMatcher
from pathlib import Path

from tests.ha.harness import HaHarness

_LINE = re.compile(r"(\S*)\s+\d+\s+(\S+): (.*)")
"""A log line with its level, time, source, and text."""


def run_case(directory: Path) -> list[str]:
    """Run the test case in `directory` and return its log."""
    harness = HaHarness(directory)
    harness.play()
    return harness.lines


def group_by_source(log: Iterable[str]) -> dict[str, list[str]]:
    """Return each daemon's log messages with their levels, but without times."""
    messages: dict[str, list[str]] = {}
    for level, source, text in (match.groups() for match in map(_LINE.match, log) if match is not None):
        messages.setdefault(source, []).append(f"{level:<5} {text}")
    return messages


def diff_logs(actual: list[str], expected: list[str]) -> list[str]:
    """Return the lines that are only in `expected` (marked `-`) or only in `actual` (marked `+`)."""
    actual_by_source = group_by_source(actual)
    expected_by_source = group_by_source(expected)
    differences = []
    for source in sorted(actual_by_source.keys() | expected_by_source.keys()):
        old = expected_by_source.get(source, [])
        new = actual_by_source.get(source, [])
        for tag, a, b, c, d in SequenceMatcher(None, old, new, autojunk=False).get_opcodes():
            if tag != "equal":
                differences += [f"{source} line {n + 1}: - {old[n]}" for n in range(a, b)]
                differences += [f"{source} line {n + 1}: + {new[n]}" for n in range(c, d)]
    return differences


def main(directories: list[Path]) -> int:
    """Run the test cases, and return 0 if all match, 1 if any differ, or 2 for invalid input."""
    if not directories:
        print("usage: python -m tests.ha.case_runner DIRECTORY...", file=sys.stderr)
        return 2
    for directory in directories:
        if missing := [name for name in ("cmdlist", "log.expect") if not (directory / name).is_file()]:
            print(f"{directory}: not a test case, because it has no {missing[0]}", file=sys.stderr)
            return 2
    equal = 0
    for directory in directories:
        log = run_case(directory)
        differences = diff_logs(log, (directory / "log.expect").read_text(encoding="utf-8").splitlines())
        print(f"--- {directory.name}", *log, *(differences or ["equal"]), sep="\n")
        equal += not differences
    print(f"{equal} of {len(directories)} equal")
    return int(equal < len(directories))


if __name__ == "__main__":
    sys.exit(main([Path(argument) for argument in sys.argv[1:]]))
