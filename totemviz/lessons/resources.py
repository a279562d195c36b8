"""Location of the lesson files in an installed package or a source checkout."""

from __future__ import annotations

import tomllib
from pathlib import Path

_PACKAGE_DIR = Path(__file__).resolve().parent.parent


def find_lessons_dir() -> Path:
    """Return the directory of the bundled lessons, or raise `FileNotFoundError` if it is missing."""
    for directory in (_PACKAGE_DIR / "_data" / "lessons", _PACKAGE_DIR.parent / "lessons"):
        if directory.is_dir():
            return directory
    raise FileNotFoundError(f"{_PACKAGE_DIR}: no lessons beside the program; install totemviz again")


def list_entry_points() -> dict[str, str]:
    """Return a menu label for each lesson that a newcomer can start with, by lesson name.

    The label is the lesson's opening question and its length in minutes. The result is in course order. Other lessons
    aren't parsed, because this runs at startup.
    """
    texts = {path.stem: path.read_text(encoding="utf-8") for path in find_lessons_dir().glob("*.toml")}
    lessons = {name: tomllib.loads(text) for name, text in texts.items() if "\nway = " in text}
    return {
        name: f"“{lessons[name]['way']}”  {lessons[name]['minutes']} minutes"
        for name in sorted(lessons, key=lambda name: lessons[name]["place"])
    }
