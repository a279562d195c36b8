"""The modules of the UI have no import cycle, even through lazy imports or imports for type checking."""

from __future__ import annotations

import subprocess
import sys
from graphlib import TopologicalSorter

import grimp
import pytest


def test_ui_has_no_import_cycle() -> None:
    graph = grimp.build_graph("totemviz", cache_dir=None)
    modules = graph.find_descendants("totemviz.tui")
    assert "totemviz.tui.app" in modules
    TopologicalSorter({name: graph.find_modules_directly_imported_by(name) & modules for name in modules}).prepare()


@pytest.mark.slow
def test_the_first_frame_does_not_load_the_log_readers() -> None:
    """They and their catalog take a tenth of the startup time."""
    program = "import sys, totemviz.cli, totemviz.tui.app; print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert [name for name in modules if name.startswith(("totemviz.recording", "totemviz.logcatalog.matcher"))] == []
