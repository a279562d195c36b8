"""Where things are kept between two sittings: what the program notes for itself, and what the user sets.

Outside any run: nothing here touches a world.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from totemviz.fileio import atomic

APPLICATION = "totemviz"


def state_folder() -> Path:
    """What the program keeps: progress in lessons, the last runs. ``TOTEMVIZ_STATE_DIR`` moves it."""
    if folder := os.environ.get("TOTEMVIZ_STATE_DIR"):
        return Path(folder)
    import platformdirs  # noqa: PLC0415 - not needed in headless runs

    return Path(platformdirs.user_data_dir(APPLICATION, appauthor=False))


def sessions_folder() -> Path:
    """Where sessions are kept, a file for each sitting (``session.keeping``)."""
    return state_folder() / "sessions"


def kept_sessions() -> list[Path]:
    """The files of the kept sessions, the newest first."""
    found = []
    for path in sessions_folder().glob("[!.]*.toml"):
        with suppress(OSError):  # another cockpit may have taken its place
            if path.is_file():  # not a pipe, which nobody may ever write to
                found.append((path.stat().st_mtime_ns, path))
    return [path for _, path in sorted(found, reverse=True)]


def settings_file() -> Path:
    """What the user sets. ``TOTEMVIZ_CONFIG`` names another file."""
    if file := os.environ.get("TOTEMVIZ_CONFIG"):
        return Path(file)
    import platformdirs  # noqa: PLC0415

    return Path(platformdirs.user_config_dir(APPLICATION, appauthor=False)) / "config.toml"


def write_whole(path: Path, text: str) -> None:
    """As ``files.write_whole``, for the user's eyes only, in a folder that is made if need be. Raises OSError."""
    path.parent.mkdir(parents=True, exist_ok=True)
    atomic.write_whole(path, text, private=True)
