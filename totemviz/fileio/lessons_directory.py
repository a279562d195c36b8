"""Location of the lesson files in an installed package or a source checkout."""

from pathlib import Path

_PACKAGE_DIR = Path(__file__).resolve().parent.parent


def find_lessons_dir() -> Path:
    """Return the directory of the bundled lessons, or raise `FileNotFoundError` if it is missing."""
    for directory in (_PACKAGE_DIR / "_data" / "lessons", _PACKAGE_DIR.parent / "lessons"):
        if directory.is_dir():
            return directory
    raise FileNotFoundError(f"Can't find the lessons in {_PACKAGE_DIR}. Reinstall totemviz.")
