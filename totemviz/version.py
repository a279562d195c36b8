"""The version and Git commit of this build, for use in bug reports."""

from __future__ import annotations

import subprocess
from contextlib import suppress
from pathlib import Path

from totemviz import __version__

PACKAGE_DIR = Path(__file__).parent
COMMIT_FILE = "commit.txt"
"""The file that records the commit in an installed package or a web build. `.ci/stamp.py` writes it."""


def format_version() -> str:
    """Return the version with its commit date and hash, such as `1.0.0 (2026-12-23, 07038fe1c)`.

    If the commit is unknown, only the version number is returned.
    """
    commit_info = read_commit()
    return f"{__version__} ({commit_info})" if commit_info else __version__


def read_commit() -> str:
    """Return the date and short hash of this build's commit, or "" if they are unknown.

    In a Git checkout, this runs `git log`. Otherwise, it reads `COMMIT_FILE`.
    """
    with suppress(OSError, subprocess.CalledProcessError):
        if (PACKAGE_DIR.parent / ".git").exists():
            # The checkout might belong to another user, for example under sudo.
            command = ["git", "-c", "safe.directory=*", "log", "-1", "--abbrev=9", "--format=%cs, %h"]
            return subprocess.run(command, cwd=PACKAGE_DIR, capture_output=True, text=True, check=True).stdout.strip()
        return (PACKAGE_DIR / COMMIT_FILE).read_text(encoding="utf-8").strip()
    return ""
