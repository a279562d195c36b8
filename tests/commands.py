"""Helpers that run the command line in the test process, about 100 times faster than a subprocess."""

import io
import os
import sys
from contextlib import chdir, redirect_stderr, redirect_stdout
from pathlib import Path
from subprocess import CompletedProcess
from unittest.mock import patch

import click

from totemviz.cli import main
from totemviz.cli.root import cli


def run_totemviz(*arguments: object, cwd: Path | str = ".") -> CompletedProcess[str]:
    """Run a totemviz command with empty input and no terminal, and return its exit code and output."""
    buffers = [io.BytesIO() for _ in range(2)]
    streams = [io.TextIOWrapper(buffer, encoding="utf-8", newline="\n", write_through=True) for buffer in buffers]
    command = ["totemviz", *map(str, arguments)]
    code: object = 0
    with (
        open(os.devnull, encoding="utf-8") as devnull,
        patch.object(sys, "argv", command),
        patch.object(sys, "stdin", devnull),
        redirect_stdout(streams[0]),
        redirect_stderr(streams[1]),
        chdir(cwd),
    ):
        try:
            main()
        except SystemExit as exit_request:
            code = exit_request.code
    stdout, stderr = (buffer.getvalue().decode() for buffer in buffers)
    assert code is None or isinstance(code, int)
    return CompletedProcess(command, code or 0, stdout, stderr)


def run_test_command(command: click.Command, *arguments: object, cwd: Path | str = ".") -> CompletedProcess[str]:
    """Run a click command from the test suite as if it were a totemviz subcommand."""
    with patch.dict(cli.commands, {str(command.name): command}):
        return run_totemviz(command.name, *arguments, cwd=cwd)


def run_as_main(command: click.Command) -> None:
    """Run a click command from the test suite with `sys.argv`, using totemviz's error handling."""
    cli.add_command(command)
    sys.argv.insert(1, str(command.name))
    main()
