"""Locations of the user's settings, saved state, and cache."""

import os
from contextlib import suppress
from glob import glob
from pathlib import Path

from totemviz.errors import UserError
from totemviz.fileio import atomic

APP_NAME = "totemviz"

PROGRESS_SUBDIR = "lessons"
"""The directory, within the state directory, that holds the progress of the lessons."""


def get_state_dir() -> Path:
    """Return the directory for lesson progress and autosaves, which might not exist yet.

    The environment variable `TOTEMVIZ_STATE_DIR` overrides the platform's default.
    """
    if directory := os.environ.get("TOTEMVIZ_STATE_DIR"):
        return Path(directory)
    import platformdirs  # noqa: PLC0415 - not needed in headless runs

    return Path(platformdirs.user_data_dir(APP_NAME, appauthor=False))


def get_cache_dir() -> Path:
    """Return the cache directory, which might not exist yet.

    The environment variable `TOTEMVIZ_CACHE_DIR` overrides the platform's default.
    """
    if directory := os.environ.get("TOTEMVIZ_CACHE_DIR"):
        return Path(directory)
    import platformdirs  # noqa: PLC0415

    return Path(platformdirs.user_cache_dir(APP_NAME, appauthor=False))


def get_autosave_dir() -> Path:
    """Return the directory that holds the autosaved sessions."""
    return get_state_dir() / "sessions"


def list_autosave_paths() -> list[Path]:
    """Return the paths of the autosaved sessions, newest first."""
    return list_files(get_autosave_dir(), "*.toml")[::-1]


def list_files(directory: Path, pattern: str) -> list[Path]:
    """Return the visible files that match a pattern, oldest first. An inaccessible directory has none."""
    files = []
    for name in glob(pattern, root_dir=directory):  # `Path.glob` raises an error for such a directory.
        path = directory / name
        with suppress(OSError):  # Another instance of the app might have deleted the file.
            if path.is_file():  # Skip named pipes, because reading one could block forever.
                files.append((path.stat().st_mtime_ns, path))
    return [path for _, path in sorted(files)]


def check_directory_readable(directory: Path) -> None:
    """Raise `UserError` if permissions hide a directory's files from `list_files`. The directory needn't exist."""
    try:
        os.listdir(directory)
    except PermissionError as error:
        raise UserError(f"Can't read {directory}: {error.strerror}. Check its permissions.") from None
    except OSError:
        pass


def get_settings_path() -> Path:
    """Return the path of the settings file, which might not exist.

    The environment variable `TOTEMVIZ_CONFIG` overrides the platform's default.
    """
    if file := os.environ.get("TOTEMVIZ_CONFIG"):
        return Path(file)
    import platformdirs  # noqa: PLC0415

    return Path(platformdirs.user_config_dir(APP_NAME, appauthor=False)) / "config.toml"


def write_private_file(path: Path, text: str) -> None:
    """Atomically write a file that only the user can read, creating its directory if needed.

    Raises:
        OSError: The directory or file can't be written.
    """
    path.parent.mkdir(parents=True, exist_ok=True)
    atomic.write_atomic(path, text, private=True)
