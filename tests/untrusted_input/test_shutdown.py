"""Tests that the user's work survives every kind of exit, or that the app warns in advance."""

from __future__ import annotations

import os
import re
import shlex
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress

import pytest

from tests.untrusted_input import editing_app
from tests.untrusted_input.pty_process import LEAVE_ALTERNATE_SCREEN, PtyProcess, PtyShell
from totemviz.session.autosave import list_autosaves
from totemviz.session.serialize import load_scenario_from_share_string
from totemviz.tui.shutdown import AUTOSAVE_INTERVAL_S
from totemviz.tui.workspace.notices import BOOTING_NOTICE


class EditingAppProcess(PtyProcess):
    PROGRAM = (sys.executable, "-P", editing_app.__file__)


@pytest.fixture(autouse=True)
def private_state(tmp_path, monkeypatch):
    monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setenv("TOTEMVIZ_CONFIG", str(tmp_path / "config.toml"))


@contextmanager
def start_editing_app(mode, directory):
    """Start `editing_app` in `mode`, and wait until it has made its changes."""
    ready_file = directory / "ready"
    with EditingAppProcess(mode, str(ready_file)) as terminal:
        terminal.wait_for(ready_file.exists)
        yield terminal


def count_saved_changes():
    """Return the number of changes in the only autosave, or 0 if there is no readable autosave."""
    autosaves = list_autosaves()
    assert len(autosaves) <= 1
    return len(autosaves[0].interventions) if autosaves else 0


@pytest.mark.slow
def test_periodic_autosave_survives_sigkill(tmp_path):
    assert AUTOSAVE_INTERVAL_S <= 5, "a crash must lose at most five seconds of work"
    with start_editing_app("autosave", tmp_path) as terminal:
        terminal.wait_for(count_saved_changes)
        first_count = count_saved_changes()
        terminal.wait_for(lambda: count_saved_changes() > first_count)
        os.kill(terminal.pid, signal.SIGKILL)
        assert terminal.wait_for_exit() == -signal.SIGKILL
    assert count_saved_changes() > first_count


@pytest.mark.slow
def test_sigterm_saves_all_changes_and_restores_terminal(tmp_path):
    with start_editing_app("unsaved", tmp_path) as terminal:
        assert count_saved_changes() == 0
        os.kill(terminal.pid, signal.SIGTERM)
        assert terminal.wait_for_exit() == 128 + signal.SIGTERM
    assert count_saved_changes() == editing_app.CHANGE_COUNT
    assert LEAVE_ALTERNATE_SCREEN.encode() in terminal.output


@pytest.mark.slow
def test_sighup_saves_all_changes_while_terminal_hangs(tmp_path):
    with start_editing_app("blocked", tmp_path) as terminal:
        assert count_saved_changes() == 0
        os.kill(terminal.pid, signal.SIGHUP)
        assert terminal.wait_for_exit(read=False) == 128 + signal.SIGHUP
    assert count_saved_changes() == editing_app.CHANGE_COUNT


@pytest.mark.slow
def test_closing_terminal_saves_all_changes(tmp_path):
    with start_editing_app("closed", tmp_path) as terminal:
        assert count_saved_changes() == 0
        terminal.close()
        terminal.wait_for_exit()
    assert count_saved_changes() == editing_app.CHANGE_COUNT


@contextmanager
def mount_tmpfs(directory, options):
    """Mount a tmpfs with `options`."""
    directory.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", options, "tmpfs", directory], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "-l", directory], check=True)


@pytest.mark.needs("mount")
@pytest.mark.parametrize("options", ["size=16k", "ro"])
@pytest.mark.slow
def test_failed_autosave_warns_and_prints_share_string(tmp_path, options):
    with mount_tmpfs(tmp_path / "state", options):
        with suppress(OSError):
            (tmp_path / "state" / "filler").write_bytes(bytes(65536))
        with PtyProcess() as terminal:
            terminal.wait_until_shown("measured model")
            terminal.wait_until_hidden(BOOTING_NOTICE)
            terminal.press("w")
            terminal.wait_for_output("being saved")
            assert terminal.quit() == 0
        string = re.search(rb"totemviz1\.[\w-]+", terminal.output)
        assert string is not None
        assert [action.describe() for action in load_scenario_from_share_string(string[0].decode())[0].interventions]


@pytest.mark.slow
def test_ctrl_z_suspends_app_until_fg():
    with PtyShell() as terminal:
        for keys, expected in [
            (f"TERM=dumb {shlex.join(PtyProcess.PROGRAM)}\r", "(TERM=dumb) can't display"),
            (f"{shlex.join(PtyProcess.PROGRAM)}\r", "measured model"),
            ("\x1a", "Stopped"),
            ("fg\r", "measured model"),
            ("q", LEAVE_ALTERNATE_SCREEN),
        ]:
            terminal.press(keys)
            terminal.wait_for_output(expected)
