"""Commands in namespaces of their own, which end with the test, and everything in them, even if it is killed."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

SERVER = 99
"""The place of a quorum device's server in a test's network."""
TOOLS = "corosync", "corosync-qdevice", "corosync-qnetd", "ip", "setpriv", "unshare"
APART = [
    *("setpriv", "--pdeathsig", "KILL", "unshare", "--map-root-user", "--net", "--mount", "--pid", "--mount-proc"),
    *("--fork", "--kill-child"),
]


def apart(module: str, folder: Path, timeout_s: float) -> str:
    """What ``python -m module folder`` prints there. Skips the test where corosync or namespaces are missing."""
    for tool in TOOLS:
        if shutil.which(tool) is None:
            pytest.skip(f"{tool} is not installed, or not in the PATH")
    if refused := subprocess.run([*APART, "true"], check=False, capture_output=True, text=True).stderr:
        pytest.skip(f"no namespaces here: {refused.strip()}")
    command = [*APART, sys.executable, "-m", module, folder]
    here = Path(__file__).parents[2]
    return subprocess.run(command, check=True, timeout=timeout_s, cwd=here, stdout=subprocess.PIPE, text=True).stdout
