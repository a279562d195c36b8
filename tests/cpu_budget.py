"""A pytest plugin that lists the quick tests that use too much CPU time.

It never fails a test, because the times depend on the computer and on its load.
"""

import os
from collections import Counter

import pytest

STARTED_S = pytest.StashKey[float]()


def read_cpu_time_s() -> float:
    """Return the CPU time of this process and, except on Windows, of its child processes that have exited."""
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system


def pytest_addoption(parser):
    parser.addini("cpu_budget_s", "The CPU time above which a quick test is listed.", default="2")


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    item.stash[STARTED_S] = read_cpu_time_s()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    """Add the CPU time of a quick test and its fixtures to its last report, which xdist sends to the main process."""
    report = yield
    if call.when == "teardown" and not item.get_closest_marker("slow"):
        report.cpu_s = read_cpu_time_s() - item.stash[STARTED_S]
    return report


def pytest_terminal_summary(terminalreporter, config):
    budget_s = float(config.getini("cpu_budget_s"))
    reports = (report for reports in terminalreporter.stats.values() for report in reports)
    costly = Counter({report.nodeid: report.cpu_s for report in reports if getattr(report, "cpu_s", 0) > budget_s})
    if costly:
        terminalreporter.write_sep("-", f"quick tests that used more than {budget_s:g} s of CPU time")
    for nodeid, cpu_s in costly.most_common():
        terminalreporter.write_line(f"{cpu_s:5.1f} s  {nodeid}")
