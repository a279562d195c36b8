"""Where the lessons lie: in the installed package (``totemviz/_data/lessons``), or in a checkout's ``lessons/``."""

from __future__ import annotations

import tomllib
from pathlib import Path

_PACKAGE = Path(__file__).resolve().parent.parent


def lessons_folder() -> Path:
    """The folder with the lesson files. Raises FileNotFoundError, saying how to mend it, if there is none."""
    for folder in (_PACKAGE / "_data" / "lessons", _PACKAGE.parent / "lessons"):
        if folder.is_dir():
            return folder
    raise FileNotFoundError(f"{_PACKAGE}: no lessons beside the program; install totemviz again")


def ways() -> dict[str, str]:
    """The ways into the course: a question that brings people here, and its length, by the lesson that answers it.

    It is the first thing a newcomer sees, so the other lessons are not read.
    """
    texts = {path.stem: path.read_text(encoding="utf-8") for path in lessons_folder().glob("*.toml")}
    found = {name: tomllib.loads(text) for name, text in texts.items() if "\nway = " in text}
    return {
        name: f"“{found[name]['way']}”  {found[name]['minutes']} minutes"
        for name in sorted(found, key=lambda name: found[name]["place"])
    }
