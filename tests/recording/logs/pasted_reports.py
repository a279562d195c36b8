"""The logs that the tests of pasting change, and what they compare in the reports."""

import re
from functools import cache
from pathlib import Path

from tests.explain.reading import CASES, SAMPLE_LOGS, explain
from totemviz.recording.logs.lookup import split_line

PASTED = Path(__file__).with_name("pasted")
LOGS = sorted([*SAMPLE_LOGS.glob("*.log"), *CASES.glob("log-*"), PASTED / "full.log"])


def get_incident(report):
    return report["outcome"]["summary"], report["outcome"]["states_s"]


def list_damage(report):
    """Return the number of damaged lines and the first of them, for each warning."""
    pattern = re.compile(r": ([\d,]+) [a-z ]+ couldn't be read in full, (?:starting )?at line ([\d,]+)")
    found = filter(None, map(pattern.search, report["warnings"]))
    return [tuple(int(number.replace(",", "")) for number in match.groups()) for match in found]


def read_clean_lines(path):
    lines = path.read_text(encoding="utf-8").splitlines()
    return [line for line in lines if split_line(line).stamp or line.startswith("-- ")][:120]


def explain_lines(lines):
    return explain("\n".join(lines) + "\n")


@cache
def explain_clean_log(path):
    return explain_lines(read_clean_lines(path))


@cache
def list_timed_logs():
    return [path for path in LOGS if len(read_clean_lines(path)) > 2]
