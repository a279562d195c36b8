"""Tests the reports for real-world cases, and that no result depends on the report's wording."""

from __future__ import annotations

import re
import tomllib
from pathlib import Path
from typing import Any

import pytest

from tests.diagnosis.check_cases import CASES, build_case_report, find_mismatches
from totemviz.diagnosis.incident import templates
from totemviz.session.input_loading import InputOpener

CASE_DIRECTORIES = sorted(path.parent for path in CASES.glob("*/case.toml"))
USER_INPUTS = sorted(CASES.glob("*/journal.txt")) + sorted(Path("tests/session/posts").glob("*.txt"))
_WORD = re.compile(r"\{\{.*?\}\}|\{%.*?%\}|[A-Za-z]+")


@pytest.mark.parametrize("folder", CASE_DIRECTORIES, ids=lambda folder: folder.name)
def test_real_world_case_is_diagnosed_correctly(folder: Path) -> None:
    assert not list(
        find_mismatches(tomllib.loads((folder / "case.toml").read_text(encoding="utf-8")), build_case_report(folder))
    )


def _scramble_words(text: str) -> str:
    """Replace every word of a template with nonsense, keeping its values, links, and conditions."""
    return _WORD.sub(lambda word: word[0] if word[0][0] == "{" else "blub", text)


def _collect_results(file: Path) -> tuple[Any, ...]:
    """Return all results of a diagnosis that aren't text."""
    with InputOpener() as opener:
        files = opener.open_inputs([str(file)])
        data = files.build_report().json_fields
        findings = [(finding["kind"], finding["nodes"], finding["at"]) for finding in data["findings"]]
        return findings, data.get("verdict"), files.diagnosis.health


@pytest.mark.slow
def test_results_do_not_depend_on_wording(monkeypatch: pytest.MonkeyPatch) -> None:
    files = [file for file in USER_INPUTS if has_logs_or_output(file)]
    before = {file: _collect_results(file) for file in files}
    pages = {
        key: templates.FindingTemplates(*map(_scramble_words, page))
        for key, page in templates.load_finding_templates().items()
    }
    monkeypatch.setattr(templates, "load_finding_templates", lambda: pages)
    assert {file: _collect_results(file) for file in files} == before
    assert len(before) > 60


def has_logs_or_output(file: Path) -> bool:
    """Return whether a file contains logs or command output."""
    with InputOpener() as opener:
        return opener.open_inputs([str(file)]).command == "explain"
