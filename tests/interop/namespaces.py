"""Runs commands in private namespaces, whose processes all end with the test, even if it is killed."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

QNETD_HOST_NUMBER = 99
"""The last octet of the QNetd host's address in a test network."""
HANG_TIMEOUT_S = 900
"""The time after which a command is killed. It only ends a test that would otherwise hang."""

REQUIRED_TOOLS = "corosync", "corosync-qdevice", "corosync-qnetd", "ip", "setpriv", "unshare"
UNSHARE_COMMAND = [
    *("setpriv", "--pdeathsig", "KILL", "unshare", "--map-root-user", "--net", "--mount", "--pid", "--mount-proc"),
    *("--fork", "--kill-child"),
]


def run_in_namespaces(module: str, directory: Path) -> str:
    """Run `python -m module directory` in new namespaces and return its output.

    The test is skipped if corosync or user namespaces aren't available.
    """
    for tool in REQUIRED_TOOLS:
        if shutil.which(tool) is None:
            pytest.skip(f"{tool} is not installed, or not in the PATH")
    if error := subprocess.run([*UNSHARE_COMMAND, "true"], check=False, capture_output=True, text=True).stderr:
        pytest.skip(f"no namespaces here: {error.strip()}")
    command = [*UNSHARE_COMMAND, sys.executable, "-m", module, directory]
    root = Path(__file__).parents[2]
    return subprocess.run(
        command, check=True, timeout=HANG_TIMEOUT_S, cwd=root, stdout=subprocess.PIPE, text=True
    ).stdout
