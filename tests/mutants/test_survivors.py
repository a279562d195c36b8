"""Tests that the quick tier keeps noticing the random bugs that once survived it."""

import re
import subprocess
import sys

import pytest

from tests.mutants.mutant import MUTANTS
from tests.paths import ROOT


@pytest.mark.parametrize("name", MUTANTS)
def test_mutant_fits_the_source(name: str) -> None:
    compile(MUTANTS[name].read_mutated_source(), name, "exec")


@pytest.mark.slow
@pytest.mark.parametrize("name", MUTANTS)
def test_mutant_fails_its_quick_test(name: str) -> None:
    command = [sys.executable, "-m", "tests.mutants.mutant", name]
    result = subprocess.run(command, cwd=ROOT, check=False, capture_output=True, text=True)
    assert f"FAILED {MUTANTS[name].test}" in result.stdout, result.stdout + result.stderr
    assert not re.search("NameError|AttributeError|ImportError", result.stdout), "The mutant itself is broken."
