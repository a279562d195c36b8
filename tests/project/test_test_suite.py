"""Tests of the rules that the test suite itself follows."""

from __future__ import annotations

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


def test_no_module_imports_a_test_module() -> None:
    sources = {path.relative_to(TESTS): path.read_text(encoding="utf-8") for path in TESTS.rglob("*.py")}
    imports = [f"{path}: {line}" for path, source in sources.items() for line in IMPORT_OF_TESTS.findall(source)]
    assert not imports, "Move the shared code to a helper module."


@pytest.mark.slow
@pytest.mark.parametrize("workers", ["0", "1"])
def test_quick_test_over_the_cpu_budget_is_listed_and_passes(workers: str, tmp_path: Path) -> None:
    (tmp_path / "pytest.ini").write_text("[pytest]\ncpu_budget_s = 0.2\nmarkers = slow\n")
    (tmp_path / "test_sample.py").write_text(SAMPLE_TESTS)
    command = [sys.executable, "-m", "pytest", "-p", "tests.cpu_budget", "-p", "xdist.plugin", "-n", workers, tmp_path]
    environment = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    result = subprocess.run(command, cwd=ROOT, env=environment, check=True, capture_output=True, text=True)
    expected = {"test_computes"} if sys.platform == "win32" else {"test_computes", "test_child_computes"}
    assert set(re.findall(r"\d s .*::(\w+)", result.stdout)) == expected
