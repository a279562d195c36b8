"""At their real values, the limits refuse oversized and empty inputs within 1 GB of memory and 10 s of CPU time."""

import subprocess
import sys
from itertools import product
from pathlib import Path

import pytest

from tests.untrusted_input.oversized_inputs import COMPRESSORS, KEY, list_inputs
from totemviz.fileio.input_limits import MAX_HIGHLY_COMPRESSED_BYTES, MAX_INPUT_BYTES

pytestmark = [pytest.mark.slow, pytest.mark.needs("linux")]

INPUTS = list_inputs()
EMPTY_INPUTS = [name for name in INPUTS if not name.endswith((": valid", "then empty"))]
RUN_WITH_LIMITS = (
    "import resource; from totemviz.cli import main; "
    "resource.setrlimit(resource.RLIMIT_AS, (10**9, 10**9)); resource.setrlimit(resource.RLIMIT_CPU, (10, 10)); main()"
)


def sample(cases, *kept):
    """Return the cases as parameters, of which all but the `kept` ones are nightly."""
    return [pytest.param(*case, marks=() if case in kept else pytest.mark.nightly) for case in cases]


def read_refusal(*arguments, stdin=subprocess.DEVNULL):
    command = [sys.executable, "-c", RUN_WITH_LIMITS, *arguments, "--authkey", KEY]
    result = subprocess.run(command, stdin=stdin, capture_output=True, text=True, check=False)
    assert (result.returncode, result.stdout, result.stderr.count("\n")) == (2, "", 1), result.stderr[-1000:]
    return result.stderr


@pytest.mark.parametrize(
    ("name", "compression", "command"),
    sample(
        product(INPUTS, COMPRESSORS, ["explain", "replay"]),
        ("pcapng: valid", "xz", "replay"),
        ("log: valid", "gzip", "explain"),
    ),
)
def test_oversized_input_is_refused(name: str, compression: str, command: str, tmp_path: Path) -> None:
    path = tmp_path / "input"
    path.write_bytes(INPUTS[name].compress(COMPRESSORS[compression], MAX_INPUT_BYTES))
    assert f"{path}: The input is too large" in read_refusal(command, path)


@pytest.mark.parametrize(
    ("name", "command"),
    sample(
        product(EMPTY_INPUTS, ["explain", "replay"]),
        ("pcap: empty frames", "explain"),
        ("log: blank lines", "replay"),
    ),
)
def test_empty_input_within_the_size_limit_is_refused(name: str, command: str, tmp_path: Path) -> None:
    path = tmp_path / "input"
    path.write_bytes(INPUTS[name].compress(COMPRESSORS["zstd"], MAX_HIGHLY_COMPRESSED_BYTES - (4 << 20)))
    refusal = read_refusal(command, path)
    assert str(path) in refusal
    assert "too large" not in refusal


@pytest.mark.nightly
def test_endless_pipe_is_refused() -> None:
    with subprocess.Popen(["yes", INPUTS["log: valid"].unit.strip()], stdout=subprocess.PIPE) as writer:
        assert "The input is too large" in read_refusal("explain", stdin=writer.stdout)
