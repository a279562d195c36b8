"""Tests of the rules that the test suite itself follows."""

from __future__ import annotations

import re

from tests.paths import TESTS

IMPORT_OF_TESTS = re.compile(r"(?m)^ *(?:from|import) (?:tests\b|\.).*\btest_\w+")


def test_no_module_imports_a_test_module() -> None:
    sources = {path.relative_to(TESTS): path.read_text(encoding="utf-8") for path in TESTS.rglob("*.py")}
    imports = [f"{path}: {line}" for path, source in sources.items() for line in IMPORT_OF_TESTS.findall(source)]
    assert not imports, "Move the shared code to a helper module."
