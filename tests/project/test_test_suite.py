"""Tests of the rules that the test suite itself follows."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.paths import ROOT, TESTS

IMPORT_OF_TESTS = re.compile(r"(?m)^ *(?:from|import) (?:tests\b|\.).*\btest_\w+")

SAMPLE_TESTS = """
import subprocess, sys, time
import pytest

COMPUTE = "import time\\nend_s = time.process_time() + 0.3\\nwhile time.process_time() < end_s: pass"

def test_computes():
    exec(COMPUTE)

def test_child_computes():
    subprocess.run([sys.executable, "-c", COMPUTE], check=True)

def test_waits():
    time.sleep(0.3)

@pytest.mark.slow
def test_is_marked_slow():
    exec(COMPUTE)
"""

ENDLESS_TESTS = """
import asyncio
from hypothesis import given, strategies as st

@given(st.integers())
def test_property(number):
    while True: pass

async def spin():
    while True: pass

async def test_task():
    task = asyncio.create_task(spin())
    await asyncio.Event().wait()
"""


def test_no_module_imports_a_test_module() -> None:
    sources = {path.relative_to(TESTS): path.read_text(encoding="utf-8") for path in TESTS.rglob("*.py")}
    imports = [f"{path}: {line}" for path, source in sources.items() for line in IMPORT_OF_TESTS.findall(source)]
    assert not imports, "Move the shared code to a helper module."


@pytest.mark.slow
@pytest.mark.parametrize("workers", [pytest.param("0", marks=pytest.mark.nightly), "1"])
def test_quick_test_over_the_cpu_budget_is_listed_and_passes(workers: str, tmp_path: Path) -> None:
    (tmp_path / "pytest.ini").write_text("[pytest]\ncpu_budget_s = 0.2\nmarkers = slow\n")
    (tmp_path / "test_sample.py").write_text(SAMPLE_TESTS)
    command = [sys.executable, "-m", "pytest", "-p", "tests.cpu_budget", "-p", "xdist.plugin", "-n", workers, tmp_path]
    environment = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    result = subprocess.run(command, cwd=ROOT, env=environment, check=True, capture_output=True, text=True)
    expected = {"test_computes"} if sys.platform == "win32" else {"test_computes", "test_child_computes"}
    assert set(re.findall(r"\d s .*::(\w+)", result.stdout)) == expected


@pytest.mark.slow
def test_endless_loop_fails_in_a_property_and_in_a_task(tmp_path: Path) -> None:
    (tmp_path / "test_sample.py").write_text(ENDLESS_TESTS)
    options = ["-c", "pyproject.toml", "--rootdir", tmp_path, "-p", "tests.time_limits", "--timeout=0.5", "-n1"]
    command = [sys.executable, "-m", "pytest", *options, tmp_path]
    result = subprocess.run(command, cwd=ROOT, check=False, capture_output=True, text=True)
    assert set(re.findall(r"FAILED \S*::(\w+)", result.stdout)) == {"test_property", "test_task"}, result.stdout
    assert "in spin" in result.stderr


@pytest.mark.slow
def test_slow_test_has_a_longer_time_limit_than_a_quick_one(request: pytest.FixtureRequest) -> None:
    if request.config.getoption("timeout") is None:
        assert request.node.get_closest_marker("timeout").args[0] > float(request.config.getini("timeout")) > 0
