"""The UI loads only what its first frame needs."""

import subprocess
import sys

import pytest

PRINT_MODULES_AT_FIRST_FRAME = """
import os
import sys

import totemviz.cli.root
import totemviz.cli.run
from totemviz.tui.app import TotemvizApp

def print_modules():
    if not app._batch_count:  # Textual discards the frames of a batch.
        print(*sys.modules, file=sys.__stdout__, flush=True)
        os._exit(0)

app = TotemvizApp(start_screen=sys.argv[1] == "start screen")
app.post_display_hook = print_modules
app.run(headless=True, size=(120, 40))
"""

LATER_MODULES = (
    "apsw",
    "jinja2",
    "networkx",
    "totemviz.events.logcatalog.matcher",
    "totemviz.model.narration.glossary",
    "totemviz.model.headlines.text",
    "totemviz.recording",
    "totemviz.sim.host",
    "totemviz.sim.interventions",
    "totemviz.sim.world",
    "totemviz.views.cluster.rack",
    "totemviz.views.cluster.scene",
)
"""The prefixes of the modules that are slow to load, and that a screen without a cluster doesn't need."""


@pytest.mark.slow
@pytest.mark.parametrize("screen", ["start screen", "simulator"])
def test_the_first_frame_does_not_load_the_simulation_the_pictures_or_the_log_readers(screen: str) -> None:
    modules = subprocess.check_output([sys.executable, "-c", PRINT_MODULES_AT_FIRST_FRAME, screen], text=True).split()
    assert "totemviz.tui.app" in modules
    assert "totemviz.tui.terminal.textual_internals" not in modules, "a newer Textual can break only the exports"
    assert [name for name in modules if name.startswith(LATER_MODULES)] == []
