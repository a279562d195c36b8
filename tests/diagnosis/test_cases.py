"""What strangers brought, and what is told of it; and that no word of ours decides anything."""

from __future__ import annotations

import re
import tomllib
from pathlib import Path
from typing import Any

import pytest

from tests.diagnosis.judge import CASES, explained, faults
from totemviz.diagnosis.incident import templates
from totemviz.session.inputs import Opener

FOLDERS = sorted(path.parent for path in CASES.glob("*/case.toml"))
BROUGHT = sorted(CASES.glob("*/journal.txt")) + sorted(Path("tests/session/posts").glob("*.txt"))
_WORD = re.compile(r"\{\{.*?\}\}|\{%.*?%\}|[A-Za-z]+")


@pytest.mark.parametrize("folder", FOLDERS, ids=lambda folder: folder.name)
def test_what_a_stranger_brought_is_told_rightly(folder: Path) -> None:
    assert not list(faults(tomllib.loads((folder / "case.toml").read_text(encoding="utf-8")), explained(folder)))


def _nonsense(text: str) -> str:
    """The same with another word for each of its own; values, recipes and conditions stay."""
    return _WORD.sub(lambda word: word[0] if word[0][0] == "{" else "blub", text)


def _decided(file: Path) -> tuple[Any, ...]:
    """All that is not words."""
    with Opener() as opener:
        files = opener.files([str(file)])
        data = files.report().data
        findings = [(one["kind"], one["nodes"], one["at"]) for one in data["findings"]]
        return findings, data.get("verdict"), data.get("recipes"), files.account.state


def test_no_word_decides_anything(monkeypatch: pytest.MonkeyPatch) -> None:
    files = [file for file in BROUGHT if explained_as_account(file)]
    before = {file: _decided(file) for file in files}
    pages = {key: templates.Page(*map(_nonsense, page)) for key, page in templates.load_finding_texts().items()}
    monkeypatch.setattr(templates, "load_finding_texts", lambda: pages)
    assert {file: _decided(file) for file in files} == before
    assert len(before) > 60


def explained_as_account(file: Path) -> bool:
    """Are there logs or outputs in it?"""
    with Opener() as opener:
        return opener.files([str(file)]).command == "explain"
