"""Build identifiers: the version and Git commit for bug reports, the simulated release, and a code digest for caches.

The caches hold the simulated runs of dials.
"""

import hashlib
import subprocess
from contextlib import suppress
from functools import cache
from pathlib import Path

from totemviz import __version__

SIMULATED_RELEASE = "Proxmox VE 9.3"
SIMULATED_PACKAGES = {"corosync": "3.2.0", "knet": "1.36", "pve-cluster": "9.1.17", "pve-ha-manager": "5.2.8"}
"""The upstream versions whose changes were last reviewed. The nightly job `releases` fails if there are newer ones."""

PACKAGE_DIR = Path(__file__).parent
COMMIT_FILE = "commit.txt"
"""The file that records the commit in an installed package or a web build. `.ci/stamp.py` writes it."""

DIGEST_FILE = "digest.txt"
"""The file that stores a code digest. A web build has one, because its source files aren't available at startup."""

_UNHASHED_DIRECTORIES = frozenset({"_data", "api", "cli", "exercises", "pictures", "tui", "views", "web"})
"""The installed lessons and manual, and the packages that a dial's run can't import."""


def format_version() -> str:
    """Return the version with its commit date and hash, such as `1.0.0 (2026-12-23, 07038fe1c)`.

    If the commit is unknown, only the version number is returned.
    """
    commit_info = read_commit()
    return f"{__version__} ({commit_info})" if commit_info else __version__


def format_simulated_release() -> str:
    """Return the release that the defaults follow, with the versions of its packages in parentheses."""
    packages = ", ".join(f"{name} {version}" for name, version in SIMULATED_PACKAGES.items())
    return f"{SIMULATED_RELEASE} ({packages})"


@cache
def get_code_digest() -> str:
    """Return a hash of the source files and tables that a dial's run can depend on, as they were at the first call.

    A checkout and its installed package have the same digest.
    """
    with suppress(FileNotFoundError):
        return (PACKAGE_DIR / DIGEST_FILE).read_text(encoding="utf-8")
    digest = hashlib.sha256()
    for path in sorted(PACKAGE_DIR.rglob("[!.]*.*")):  # Skip hidden files.
        *directories, _ = path.relative_to(PACKAGE_DIR).parts
        if path.suffix in (".py", ".toml") and _UNHASHED_DIRECTORIES.isdisjoint(directories):
            digest.update(path.name.encode() + path.read_bytes())
    return digest.hexdigest()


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
