"""Benchmarks of reading recordings: `pytest -n0 tests/bench/test_recordings.py --benchmark-only -s`.

Each compares the CPU times of two processes, which run in turn.
"""

import sys
from pathlib import Path
from statistics import median
from typing import Any

import pytest

from tests.bench.timed_process import measure_command
from tests.commands import run_totemviz
from tests.recording.logs.long_logs import read_recording_logs, repeat_log
from totemviz.recording.packets.decrypted_export import DISSECTOR_PATH

pytestmark = pytest.mark.needs("linux")

TOTEMVIZ = (sys.executable, "-m", "totemviz")
OPEN_REPLAY = (
    "import sys; from totemviz.recording.input_files import InputOpener; "
    "from totemviz.session.storage.input_loading import open_session; "
    "open_session(InputOpener().open_inputs(sys.argv[1:]))"
)
LOG_READERS = {
    "explain": (*TOTEMVIZ, "explain"),
    "replay --json": (*TOTEMVIZ, "replay", "--json"),
    "replay": (sys.executable, "-c", OPEN_REPLAY),
    "totemviz.load": (sys.executable, "-c", "import sys, totemviz; totemviz.load(sys.argv[1])"),
}


def measure_ratio(command: list[str | Path], reference: list[str | Path]) -> float:
    return median(measure_command(*command).cpu_s / measure_command(*reference).cpu_s for _ in range(3))


@pytest.mark.parametrize("reader", LOG_READERS)
def test_ten_times_the_log_of_a_flapping_cluster(benchmark: Any, tmp_path: Path, reader: str) -> None:
    commands = []
    for count in (720, 72):  # These are 100,000 and 10,000 lines.
        path = tmp_path / f"{count}.log"
        path.write_text(repeat_log(read_recording_logs("partition"), count, pause_s=8))
        commands.append([*LOG_READERS[reader], path])
    ratio = benchmark.pedantic(measure_ratio, commands, rounds=1)
    print(f"\n`{reader}` takes {ratio:.1f} times as long for ten times the lines.")
    assert ratio <= 12


@pytest.mark.needs("tshark")
def test_explaining_a_capture_against_tshark(benchmark: Any, tmp_path: Path) -> None:
    path = tmp_path / "idle.pcapng"
    assert run_totemviz("export", "--for", "10min", "--pcap", path).returncode == 0  # It has about 30,000 packets.
    commands = [*TOTEMVIZ, "explain", path], ["tshark", "-X", f"lua_script:{DISSECTOR_PATH}", "-r", path]
    ratio = benchmark.pedantic(measure_ratio, commands, rounds=1)
    print(f"\n`explain` takes {ratio:.2f} times as long as tshark, which prints one line per packet.")
    assert ratio <= 0.6
