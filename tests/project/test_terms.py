"""Tests that names and text avoid the terms that the style guide discourages."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).parents[2]
TERMS_FILE = Path(__file__).with_name("discouraged_terms.toml")
TERMS: dict[str, str] = tomllib.loads(TERMS_FILE.read_text(encoding="utf-8"))
ANY_TERM = re.compile(rf"\b(?:{'|'.join(TERMS)})\b", re.IGNORECASE)
TEXT_SUFFIXES = {".css", ".html", ".js", ".lua", ".md", ".mjs", ".py", ".tcss", ".toml", ".yml"}
RECORDED_INPUT = {"cases", "data", "legacy", "posts"}
"""The directories below `tests` that hold text from real clusters or from earlier versions."""
EXEMPTION = "former name"
"""A line that contains this phrase defines an alias, so it can use a discouraged term."""
STABLE_EVENT_KIND = "disk_mended"  # Event kinds are part of the JSON output, so this one keeps its former name.


def find_discouraged_terms(text: str) -> Iterator[tuple[int, str]]:
    """Yield (line number, advice) for each use of a discouraged term, including uses inside identifiers."""
    words = re.sub(r"(?<=[a-z])(?=[A-Z])|_", " ", text.replace(STABLE_EVENT_KIND, ""))
    for number, line in enumerate(words.splitlines(), 1):
        if (match := ANY_TERM.search(line)) and EXEMPTION not in line:
            replacement = next(TERMS[term] for term in TERMS if re.fullmatch(term, match[0], re.IGNORECASE))
            yield number, f"instead of {match[0]!r}, use: {replacement}"


def list_text_files() -> Iterator[Path]:
    yield ROOT / "README.md"
    for directory in (".ci", ".github", "assets", "lessons", "tests", "totemviz"):
        for path in sorted((ROOT / directory).rglob("*")):
            is_recorded = directory == "tests" and not RECORDED_INPUT.isdisjoint(path.relative_to(ROOT).parts)
            if path.suffix in TEXT_SUFFIXES and not is_recorded and path != TERMS_FILE:
                yield path


def test_no_file_uses_a_discouraged_term() -> None:
    uses = [
        f"{path.relative_to(ROOT)}:{number}: {advice}"
        for path in list_text_files()
        for number, advice in find_discouraged_terms(path.read_text(encoding="utf-8"))
    ]
    assert uses == []


def test_terms_are_found_inside_identifiers() -> None:
    term = next(term for term in TERMS if term.isalpha())
    text = f"open_{term}()\nnothing here\nclass Main{term.title()}: ...\n{term}  # {EXEMPTION}"
    assert [number for number, _ in find_discouraged_terms(text)] == [1, 3]
