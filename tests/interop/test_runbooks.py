"""Tests that run each runbook on real daemons: `pytest -n 4 tests/interop -k NAME`.

Each test takes 2 to 15 minutes. It needs root, and the Proxmox VE programs in the directory that `TOTEMVIZ_PVE` names.
With `UPDATE_GOLDEN=1`, the result is recorded.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from tests.interop.machines import PVE_DIR
from tests.interop.namespaces import UNSHARE_COMMAND
from tests.interop.runbook_results import save_result
from tests.interop.situations import RunbookResult, load_situations

RESTRICTED_ROOT_COMMAND = [
    *("setpriv", "--bounding-set", "-sys_boot,-sys_module,-sys_nice,-sys_time"),
    *(word for word in UNSHARE_COMMAND if word != "--map-root-user"),
]
"""Drops the capabilities to reboot the host, load modules, set its clock, or use real-time priority."""


@pytest.mark.skipif(not PVE_DIR.exists(), reason="needs the Proxmox VE programs that TOTEMVIZ_PVE points to")
@pytest.mark.parametrize(
    "name", load_situations(), ids=[f"{name} {situation.runbook}" for name, situation in load_situations().items()]
)
def test_runbook(name: str, tmp_path: Path) -> None:
    with (tmp_path / "log").open("w") as log:
        command = [*RESTRICTED_ROOT_COMMAND, sys.executable, "-m", "tests.interop.runbook_runner", name, str(tmp_path)]
        subprocess.run(command, check=True, stdout=log, stderr=log, cwd=Path(__file__).parents[2])
    result = msgspec.json.decode((tmp_path / "result.json").read_bytes(), type=RunbookResult)
    if os.environ.get("UPDATE_GOLDEN"):
        save_result(name, result)
    assert result.problems == [], f"{tmp_path}/log has all of it"
