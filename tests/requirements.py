"""The programs and other things that some tests need. A test names one with `pytest.mark.needs`.

CI runs this module, which fails if a test would be left out.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from functools import cache
from importlib.util import find_spec
from pathlib import Path

CHROMIUM = shutil.which("chromium") or shutil.which("chromium-browser") or shutil.which("google-chrome")
JOURNAL_REMOTE = "/lib/systemd/systemd-journal-remote"


def _has_programs(*names: str) -> bool:
    return all(map(shutil.which, names))


def _succeeds(*command: str) -> bool:
    return _has_programs(command[0]) and subprocess.run(command, check=False, capture_output=True).returncode == 0


def _can_run_corosync() -> bool:
    if not _has_programs("corosync", "corosync-qdevice", "corosync-qnetd", "ip", "setpriv"):
        return False
    return _succeeds("unshare", "--map-root-user", "--net", "--mount", "--pid", "--mount-proc", "--fork", "true")


def _can_run_dissector() -> bool:
    if not _has_programs("tshark"):
        return False
    # Wireshark 4.4 and later, which have no init.lua, don't run command-line Lua scripts as root.
    return os.geteuid() > 0 or Path("/usr/share/wireshark/init.lua").exists()


def _can_test_website() -> bool:
    has_packages = all(map(find_spec, ("pip", "playwright", "zensical")))
    return has_packages and CHROMIUM is not None and _has_programs("node", "npm")


REQUIREMENTS = {
    "browser": _can_test_website,
    "corosync": _can_run_corosync,
    "journal": lambda: _has_programs("journalctl", JOURNAL_REMOTE),
    "linux": lambda: hasattr(os, "sched_getaffinity"),
    "lz4": lambda: find_spec("lz4") is not None,
    "mount": lambda: _succeeds("unshare", "--mount", "mount", "-t", "tmpfs", "tmpfs", tempfile.gettempdir()),
    "tshark": _can_run_dissector,
    "two-cpus": lambda: is_available("linux") and len(os.sched_getaffinity(0)) >= 2,
    "unix": lambda: os.name == "posix",
    "upstream": lambda: "TOTEMVIZ_UPSTREAM" in os.environ,
    "vqsim": lambda: _has_programs("corosync-vqsim") and _succeeds("unshare", "--mount", "--map-root-user", "true"),
}

NIGHTLY_REQUIREMENTS = {"two-cpus", "upstream"}
"""What only the nightly workflow provides, for the benchmarks and for the citations of upstream sources."""


@cache
def is_available(name: str) -> bool:
    """Return whether this computer meets one of the `REQUIREMENTS`."""
    return REQUIREMENTS[name]()


if __name__ == "__main__":
    missing = [name for name in REQUIREMENTS if name not in NIGHTLY_REQUIREMENTS and not is_available(name)]
    if missing:
        sys.exit(f"Tests would be left out, because this computer lacks: {', '.join(missing)}")
