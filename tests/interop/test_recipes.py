"""What the program tells an admin to type is typed, on real daemons: ``pytest -n 4 tests/interop -k NAME``.

Two to fifteen minutes each. The tests need root, and the Proxmox VE programs that TOTEMVIZ_PVE points to.
With UPDATE_GOLDEN=1 what came of it is kept in ``played.toml``.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from tests.interop.apart import APART
from tests.interop.machines import PVE
from tests.interop.played import keep
from tests.interop.situations import Result, situations

AS_ROOT = [
    *("setpriv", "--bounding-set", "-sys_boot,-sys_module,-sys_nice,-sys_time"),
    *(word for word in APART if word != "--map-root-user"),
]
"""Nothing that is typed in a play may reboot this machine, or set its clock, nor corosync take its processors."""


@pytest.mark.skipif(not PVE.exists(), reason="needs the Proxmox VE programs that TOTEMVIZ_PVE points to")
@pytest.mark.parametrize("name", situations(), ids=[f"{name} {one.recipe}" for name, one in situations().items()])
def test_recipe(name: str, tmp_path: Path) -> None:
    with (tmp_path / "log").open("w") as log:
        command = [*AS_ROOT, sys.executable, "-m", "tests.interop.play", name, str(tmp_path)]
        subprocess.run(command, check=True, stdout=log, stderr=log, cwd=Path(__file__).parents[2])
    result = msgspec.json.decode((tmp_path / "result.json").read_bytes(), type=Result)
    if os.environ.get("UPDATE_GOLDEN"):
        keep(name, result)
    assert result.faults == [], f"{tmp_path}/log has all of it"
