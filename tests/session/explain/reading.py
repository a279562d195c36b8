"""Helpers that open logs as `totemviz explain` does."""

from __future__ import annotations

from pathlib import Path

from tests.paths import TESTS
from totemviz.fileio.filetypes import FileType
from totemviz.fileio.input_streams import InputSource
from totemviz.recording.inputs import Inputs

CASES = Path(__file__).with_name("cases")
"""Excerpts of logs from public reports of real incidents."""
SAMPLE_LOGS = TESTS / "recording" / "logs" / "data"

WRITTEN_S = 1_798_700_000  # December 31, 2026


def open_logs(*contents: str | bytes, written_s: int = WRITTEN_S) -> Inputs:
    """Return inputs with one log file for each content. `written_s` supplies the year of lines that have none."""
    inputs = Inputs()
    for number, content in enumerate(contents):
        data = content.encode() if isinstance(content, str) else content
        inputs.sources[FileType.LOG].append(InputSource(f"{number}.log", mtime_s=written_s, content=data))
    return inputs
