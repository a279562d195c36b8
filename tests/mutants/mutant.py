"""Runs the quick test of a mutant in `survivors.toml` with its bug: `python -m tests.mutants.mutant NAME`.

The source is changed while it is imported, so no file is modified.
"""

import sys
import tomllib
from importlib.machinery import SourceFileLoader
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

import pytest

from tests.paths import ROOT

PACKAGE = ROOT / "totemviz"


class Mutant(NamedTuple):
    """A one-line bug that replaces `old` with `new` in a `file` of the package, and the `test` that must notice it."""

    file: str
    old: str
    new: str
    test: str

    def read_mutated_source(self) -> str:
        source = (PACKAGE / self.file).read_text(encoding="utf-8")
        assert source.count(self.old) == 1, f"{self.file} has changed, so adapt the mutant."
        return source.replace(self.old, self.new)


_TABLES = tomllib.loads(Path(__file__).with_name("survivors.toml").read_text(encoding="utf-8"))
MUTANTS = {name: Mutant(**table) for name, table in _TABLES.items()}


def run_test(mutant: Mutant) -> int:
    """Run the mutant's test if it is in the quick tier, and return pytest's exit code."""
    get_real_code = SourceFileLoader.get_code

    def get_code(loader: SourceFileLoader, name: str):
        if Path(loader.path).resolve() == (PACKAGE / mutant.file).resolve():
            return compile(mutant.read_mutated_source(), loader.path, "exec")
        return get_real_code(loader, name)

    with patch.object(SourceFileLoader, "get_code", get_code):
        return pytest.main(["-m", "not slow", "-p", "no:cacheprovider", "--tb=line", mutant.test])


if __name__ == "__main__":
    sys.exit(run_test(MUTANTS[sys.argv[1]]))
