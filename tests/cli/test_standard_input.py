"""Standard input gives the same result as a file, whether it is a pipe or a redirected file."""

import json
import subprocess
import sys
import zipfile

import pytest

from tests.commands import run_totemviz
from tests.paths import ROOT
from tests.recording.recordings import SHIPPED

TOTEMVIZ = [sys.executable, "-m", "totemviz"]


@pytest.mark.slow
def test_zip_archive_can_be_redirected(tmp_path):
    with zipfile.ZipFile(tmp_path / "logs.zip", "w") as archive:
        archive.write(SHIPPED / "hung-disk" / "pve3.log", "pve3.log")
    with (tmp_path / "logs.zip").open("rb") as file:
        output = subprocess.check_output([*TOTEMVIZ, "explain", "-", "--json"], cwd=ROOT, stdin=file)
    expected = run_totemviz("explain", tmp_path / "logs.zip", "--json").stdout
    assert json.loads(output)["outcome"] == json.loads(expected)["outcome"]


@pytest.mark.slow
def test_piped_capture_can_be_exported(tmp_path):
    run_totemviz("export", "--for", "1s", "--pcap", tmp_path / "run.pcapng")
    run_totemviz("export", tmp_path / "run.pcapng", "--pcap", tmp_path / "from-file.pcapng")
    command = [*TOTEMVIZ, "export", "-", "--pcap", tmp_path / "from-pipe.pcapng"]
    subprocess.run(command, cwd=ROOT, input=(tmp_path / "run.pcapng").read_bytes(), check=True)
    assert (tmp_path / "from-pipe.pcapng").read_bytes() == (tmp_path / "from-file.pcapng").read_bytes()
