"""The demo scenarios and the example talk, which are bundled with the lessons."""

from pathlib import Path

from totemviz.fileio.lessons_directory import find_lessons_dir


def list_demo_paths() -> list[Path]:
    """Return the paths of the bundled demo scenarios, sorted by file name."""
    return sorted((find_lessons_dir() / "demos").glob("*.toml"))


def find_talk_path() -> Path:
    """Return the path of the bundled talk, which is a saved run with chapters."""
    return find_lessons_dir() / "talks" / "totem-and-pmxcfs.toml"
