"""Helpers that make up logs, and open them as `totemviz explain` does."""

from pathlib import Path
from typing import Any

from tests.paths import TESTS
from totemviz.events.status import State
from totemviz.explain.incidents import RecordedIncidents
from totemviz.explain.report import build_explain_report
from totemviz.fileio.input_streams import InputSource
from totemviz.filetypes.detection import FileType
from totemviz.recording.inputs import Inputs
from totemviz.report.renderers import render_json

CASES = Path(__file__).with_name("cases")
"""Excerpts of logs from public reports of real incidents."""
SAMPLE_LOGS = TESTS / "recording" / "logs" / "data"

WRITTEN_S = 1_798_700_000  # December 31, 2026

EXPIRY = "watchdog-mux[7]: client (PID 9) watchdog expired - disable watchdog updates"
BOOT = "kernel: Linux version 6.8.12-4-pve"
CRON = "CRON[3]: (root) CMD (true)"
NO_LINKS = "corosync[8]: [KNET  ] host: host: 2 has no active links"
START = "corosync[9]: [MAIN  ] Corosync Cluster Engine 3.1.7 starting up"


def open_logs(*contents: str | bytes, written_s: int = WRITTEN_S) -> Inputs:
    """Return inputs with one log file for each content. `written_s` supplies the year of lines that have none."""
    inputs = Inputs()
    for number, content in enumerate(contents):
        data = content.encode() if isinstance(content, str) else content
        inputs.sources[FileType.LOG].append(InputSource(f"{number}.log", mtime_s=written_s, content=data))
    return inputs


def make_log(lines: dict[float, str], host: str = "pve1") -> str:
    """Return a log with a line at each number of seconds after 03:00 UTC."""
    return "".join(
        f"2026-09-09T03:{int(seconds // 60):02}:{seconds % 60:06.3f}+00:00 {host} {text}\n"
        for seconds, text in lines.items()
    )


def explain(*logs: str) -> dict[str, Any]:
    return render_json(build_explain_report(open_logs(*logs)))


def find_roots(logs: list[str], state: State) -> set[State]:
    spans = RecordedIncidents(open_logs(*logs).merged).state.spans
    return {spans[root].state for span in spans if span.state is state for root in span.roots}
