"""Runs commands in private namespaces, whose processes all end with the test, even if it is killed."""

import subprocess
import sys
from pathlib import Path

from tests.paths import ROOT

QNETD_HOST_NUMBER = 99
"""The last octet of the QNetd host's address in a test network."""
HANG_TIMEOUT_S = 900
"""The time after which a command is killed. It only ends a test that would otherwise hang."""

UNSHARE_COMMAND = [
    *("setpriv", "--pdeathsig", "KILL", "unshare", "--map-root-user", "--net", "--mount", "--pid", "--mount-proc"),
    *("--fork", "--kill-child"),
]


def run_in_namespaces(module: str, directory: Path) -> str:
    """Run `python -m module directory` in new namespaces and return its output."""
    command = [*UNSHARE_COMMAND, sys.executable, "-m", module, directory]
    return subprocess.run(
        command, check=True, timeout=HANG_TIMEOUT_S, cwd=ROOT, stdout=subprocess.PIPE, text=True
    ).stdout
