"""A pytest plugin that chooses each test's limit for pytest-timeout, and ends a process that exceeds it.

The limits only end endless loops, so they leave room for a busy computer. The limit of a quick test is in
`pyproject.toml`.
"""

import faulthandler
import os
from functools import partial

import pytest

from tests.tiers import IS_NIGHTLY

SLOW_TIMEOUT_S = 600
NIGHTLY_TIMEOUT_S = 1800
STDERR = pytest.StashKey[int]()


def pytest_configure(config):
    config.stash[STDERR] = os.dup(2)  # pytest captures the original during a test.
    config.add_cleanup(partial(os.close, config.stash[STDERR]))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    if config.getoption("timeout") is not None:  # A mark would override the option.
        return
    for item in items:
        if IS_NIGHTLY:
            item.add_marker(pytest.mark.timeout(NIGHTLY_TIMEOUT_S))
        elif item.get_closest_marker("slow"):
            item.add_marker(pytest.mark.timeout(SLOW_TIMEOUT_S))


def pytest_timeout_set_timer(item, settings):
    """Print the stack and exit when the time is up.

    Neither of pytest-timeout's own methods is suitable. Hypothesis and asyncio catch the exception of `signal`, and
    `thread` keeps the program's process pool from forking.
    """
    faulthandler.dump_traceback_later(settings.timeout, exit=True, file=item.config.stash[STDERR])
    return True


def pytest_timeout_cancel_timer():
    faulthandler.cancel_dump_traceback_later()
    return True
