"""Test-wide settings for the tiers, Hypothesis, garbage collection, and Textual."""

import asyncio
import gc
import sys
from contextlib import suppress
from functools import cache
from importlib import import_module
from uuid import uuid4

import pytest
from hypothesis import HealthCheck, settings

from tests.requirements import REQUIREMENTS, is_available
from tests.tiers import IS_NIGHTLY

pytest_plugins = ["tests.cpu_budget", "tests.time_limits"]

# Disable the deadline and the speed check, because they depend on machine load. Benchmarks cover speed.
# Only the nightly tier tries new examples, so that an unrelated change doesn't fail by chance.
settings.register_profile(
    "patient",
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
    max_examples=500 if IS_NIGHTLY else 50,
    derandomize=not IS_NIGHTLY,
)
settings.load_profile("patient")

# Hypothesis also draws the constants that it finds in the project's source. Parsing all modules takes seconds, and any
# new constant would change the examples, so only the nightly tier does that.
if not IS_NIGHTLY:
    with suppress(ImportError):  # The module is private, so another version of Hypothesis might lack it.
        import_module("hypothesis.internal.conjecture.providers").is_local_module_file = lambda _: False

# Use the app's thresholds. With the defaults, garbage collection takes 10% of the time.
gc.set_threshold(200_000, 20, 100)


collect_ignore = [] if IS_NIGHTLY else ["bench"]
if sys.platform == "win32":  # These tests need pseudoterminals or Unix signals.
    collect_ignore += [
        f"untrusted_input/test_{name}.py" for name in ("escape_injection", "fuzz", "pty_process", "shutdown")
    ]


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config, items):
    """Add the implied marks, and deselect the tests that this run or this computer can't include."""
    for item in items:
        if item.get_closest_marker("needs") or item.get_closest_marker("nightly"):
            item.add_marker(pytest.mark.slow)
        if {"snapshot", "update_snapshots"}.intersection(item.fixturenames):
            item.add_marker(pytest.mark.golden)
    yield  # pytest applies -m and -k here.
    config.hook.pytest_deselected(items=[item for item in items if not can_run(item)])
    items[:] = filter(can_run, items)


def can_run(item):
    if item.get_closest_marker("nightly") and not IS_NIGHTLY:
        return False
    return all(is_available(mark.args[0]) for mark in item.iter_markers("needs"))


def pytest_terminal_summary(terminalreporter, config):
    """Name the missing requirements, unless the run has only quick tests, which need none."""
    if config.getoption("markexpr") == "not slow":
        return
    if missing := [name for name in REQUIREMENTS if not is_available(name)]:
        terminalreporter.write_line(f"Tests that need the following are left out: {', '.join(missing)}")


def pytest_collection_finish():
    """Exempt the modules and the collected tests from garbage collection, which long searches run explicitly."""
    gc.collect()
    gc.freeze()


@pytest.fixture(scope="session", autouse=True)
def cache_stylesheets():
    """Cache parsed stylesheets, because Textual would parse the same CSS for hundreds of apps."""
    from textual.css.stylesheet import Stylesheet

    parse_rules = getattr(Stylesheet, "_parse_rules", None)
    if parse_rules is None:  # This Textual version lacks the method, so run without the cache.
        yield
        return

    @cache
    def parse_cached(variables, *source, **options):
        return parse_rules(Stylesheet(variables=dict(variables)), *source, **options)

    def parse_with_cache(self, *source, **options):
        return parse_cached(tuple(self._variables.items()), *source, **options)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Stylesheet, "_parse_rules", parse_with_cache)
        yield


@pytest.fixture(scope="session", autouse=True)
def isolate_shared_fixtures(tmp_path_factory):
    """Keep shared fixtures away from the user's files, and keep open dials from using the CPUs of other tests."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TOTEMVIZ_CACHE_DIR", str(tmp_path_factory.getbasetemp() / "cache"))
        patch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path_factory.getbasetemp() / "state"))
        patch.setattr("totemviz.session.runs.background.MAX_PROCESSES", 0)
        yield


@pytest.fixture(autouse=True)
def start_with_empty_directories(tmp_path_factory):
    """Give each test its own cache, state, and settings, which are created only if they are used."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TOTEMVIZ_CACHE_DIR", str(tmp_path_factory.getbasetemp() / f"cache-{uuid4()}"))
        patch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path_factory.getbasetemp() / f"state-{uuid4()}"))
        patch.setenv("TOTEMVIZ_CONFIG", str(tmp_path_factory.getbasetemp() / f"config-{uuid4()}.toml"))
        yield


@pytest.fixture(scope="session", autouse=True)
def finish_jobs_without_a_dialog():
    """Otherwise, a progress dialog would take the next key on a busy computer."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("totemviz.tui.widgets.dialogs.PROGRESS_DELAY_S", 3600.0)
        yield


IDLE_HORIZON_S = 0.002


async def wait_for_idle_loop(min_sleep=0.0, max_sleep=1.0):
    """Wait until the event loop has no ready callbacks and no timer due within `IDLE_HORIZON_S`."""
    loop = asyncio.get_running_loop()
    end_s = loop.time() + max_sleep
    while (now_s := loop.time()) < end_s:
        due_s = min((timer.when() for timer in loop._scheduled if not timer.cancelled()), default=end_s)
        if not loop._ready and due_s > now_s + IDLE_HORIZON_S:
            break
        await asyncio.sleep(0 if loop._ready else max(0, due_s - now_s))


@pytest.fixture(scope="session", autouse=True)
def skip_fixed_delays():
    """Replace Textual's fixed delays (40 ms per key, 60 frames per second) with a wait for idleness."""
    from textual import app, pilot, screen

    with pytest.MonkeyPatch.context() as patch:
        for module, name, value in (
            (app, "wait_for_idle", wait_for_idle_loop),
            (pilot, "wait_for_idle", wait_for_idle_loop),
            (screen, "UPDATE_PERIOD", IDLE_HORIZON_S / 2),
        ):
            patch.setattr(module, name, value, raising=False)
        yield


@pytest.fixture
def exhaustive() -> bool:
    """Return whether property tests should try every case instead of a sample, as in the nightly tier."""
    return IS_NIGHTLY


@pytest.fixture
def update_snapshots(request: pytest.FixtureRequest) -> bool:
    """Return whether `--snapshot-update` was given, which also rewrites stories and golden files."""
    return request.config.getoption("update_snapshots")
