"""A command loads only what it needs."""

import subprocess
import sys
from pathlib import Path

import pytest

from totemviz.cli.file_dispatch import COMMAND_MODULES

PRINT_MODULES_AT_EXIT = """
import atexit
import sys

from totemviz.cli import main

atexit.register(lambda: print(*sys.modules, file=sys.__stderr__))
main()
"""

CONF = Path(__file__).parents[1] / "bench" / "five-nodes.conf"

READER_MODULES = {"totemviz.events.logcatalog.matcher", "totemviz.recording.capture_loader"}


@pytest.mark.slow
@pytest.mark.parametrize("arguments", [["lint"], ["run", "--headless", "--for", "1ms", "--conf"]], ids=["lint", "run"])
def test_a_command_that_reads_a_conf_loads_neither_other_commands_nor_the_readers(arguments: list[str]) -> None:
    command = [sys.executable, "-c", PRINT_MODULES_AT_EXIT, *arguments, str(CONF)]
    modules = set(subprocess.run(command, capture_output=True, text=True, check=True).stderr.split())
    assert modules & {f"totemviz.cli.{name}" for name in COMMAND_MODULES.values()} == {f"totemviz.cli.{arguments[0]}"}
    assert modules & READER_MODULES == set()
