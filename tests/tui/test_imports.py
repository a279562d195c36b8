"""The UI loads only what its first frame needs."""

from __future__ import annotations

import subprocess
import sys

import pytest


@pytest.mark.slow
def test_the_first_frame_does_not_load_the_log_readers() -> None:
    """They and their catalog take a tenth of the startup time."""
    program = "import sys, totemviz.cli, totemviz.tui.app; print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert "totemviz.tui.terminal.textual_internals" not in modules, "a newer Textual can break only the exports"
    assert [
        name for name in modules if name.startswith(("totemviz.recording", "totemviz.events.logcatalog.matcher"))
    ] == []
