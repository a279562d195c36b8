"""Tests that the user's work survives every kind of exit, or that the app warns in advance."""

import os
import re
import shlex
import signal
import subprocess
import sys
from contextlib import contextmanager, nullcontext, suppress
from unittest.mock import Mock

import pytest

from tests.paths import ROOT
from tests.untrusted_input import editing_app
from tests.untrusted_input.pty_process import LEAVE_ALTERNATE_SCREEN, PtyProcess, PtyShell
from totemviz.activities.exercises.catalog import STARTER
from totemviz.session.storage.autosave import list_autosaves
from totemviz.session.storage.share_strings import load_scenario_from_share_string
from totemviz.tui.shutdown import AUTOSAVE_INTERVAL_S, lend_terminal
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
            terminal.wait_until_shown("three nodes")
            terminal.wait_until_hidden(BOOTING_NOTICE)
            terminal.press("w")
            terminal.wait_for_output("being saved")
            assert terminal.quit() == 0
        string = re.search(rb"totemviz1\.[\w-]+", terminal.output)
        assert string is not None
        assert [action.describe() for action in load_scenario_from_share_string(string[0].decode())[0].interventions]


EDITOR = """
import os, signal, sys, threading
signals = {signal.SIGINT, signal.SIGQUIT}
assert signal.SIG_IGN not in map(signal.getsignal, signals)
assert not signals & signal.pthread_sigmask(signal.SIG_BLOCK, signals)
def report_signals():  # A handler would be delayed if its signal came just before input() blocks.
    while signal.sigwait(signals):
        os.write(1, b"interrupted\\n")
threading.Thread(target=report_signals, daemon=True).start()
print("editing")
with open(sys.argv[-1], "a") as file:
    file.write(input())
"""
"""An editor that survives Ctrl+C, as Vim does, and appends the line that the user types."""


@contextmanager
def start_editor(file):
    """Start `totemviz build`, and wait until `EDITOR` has the terminal."""
    environment = {"VISUAL": shlex.join([sys.executable, "-c", EDITOR])}
    with PtyProcess("build", str(file), env=environment) as terminal:
        terminal.wait_until_shown("watching")
        terminal.press("e")
        terminal.wait_for_output("editing\r\n")
        yield terminal


@pytest.mark.slow
def test_interrupt_keys_belong_to_the_editor(tmp_path):
    with start_editor(tmp_path / "mine.py") as terminal:
        for key in "\x03", "\x1c":  # These are Ctrl+C and Ctrl+\.
            terminal.press(key)
            terminal.wait_for_output("interrupted")
        terminal.press("def (\r")
        terminal.wait_until_shown("SyntaxError")

        os.kill(terminal.pid, signal.SIGINT)  # The app handles its signals again.
        assert terminal.wait_for_exit() == 128 + signal.SIGINT


@pytest.mark.parametrize("name", ["SIGTERM", "SIGHUP"])
def test_exit_signal_is_postponed_while_the_terminal_is_lent(name):
    signum = signal.Signals[name]
    handler = Mock()
    previous = signal.signal(signum, handler)
    try:
        with lend_terminal(Mock(suspend=nullcontext)):
            signal.raise_signal(signum)
            handler.assert_not_called()
        handler.assert_called_once()
    finally:
        signal.signal(signum, previous)


@pytest.mark.slow
def test_sigterm_ends_the_app_after_the_editor(tmp_path):
    file = tmp_path / "mine.py"
    with start_editor(file) as terminal:
        os.kill(terminal.pid, signal.SIGTERM)
        terminal.press("# typed\r")
        assert terminal.wait_for_exit() == 128 + signal.SIGTERM
    assert file.read_text() == f"{STARTER}# typed"


@pytest.mark.slow
def test_closing_terminal_ends_the_app_behind_the_editor(tmp_path):
    with start_editor(tmp_path / "mine.py") as terminal:
        terminal.close()
        assert terminal.wait_for_exit() is not None


@pytest.mark.slow
def test_quitting_a_lesson_warns_if_its_progress_cannot_be_saved(tmp_path):
    (tmp_path / "state").touch()  # Even root can't create a directory below a file.
    with PtyProcess("lesson", "the-problem") as terminal:
        terminal.wait_until_shown("memory: 2048")
        assert terminal.quit() == 0
    last_words = terminal.output.rpartition(LEAVE_ALTERNATE_SCREEN.encode())[2].decode()
    assert last_words.count(str(tmp_path / "state")) == 1


@pytest.mark.slow
def test_traceback_has_no_color_codes():
    """Python colors a traceback in a terminal. With -E, it ignores the variables that prevent this."""

    class CrashingProcess(PtyProcess):
        PROGRAM = (sys.executable, "-E", "-c")

    code = "from totemviz.sanitize import install_sanitizer; install_sanitizer(); 1 / 0"
    with CrashingProcess(f"import sys; sys.path.insert(0, {str(ROOT)!r}); {code}") as terminal:
        assert terminal.wait_for_exit() == 1
    assert b"ZeroDivisionError: division by zero" in terminal.output
    assert b"u001b" not in terminal.output


@pytest.mark.slow
def test_ctrl_z_suspends_app_until_fg():
    with PtyShell() as terminal:
        for keys, expected in [
            (f"TERM=dumb {shlex.join(PtyProcess.PROGRAM)}\r", "(TERM=dumb) can't display"),
            (f"{shlex.join(PtyProcess.PROGRAM)}\r", "three nodes"),
            ("\x1a", "Stopped"),
            ("fg\r", "three nodes"),
            ("q", LEAVE_ALTERNATE_SCREEN),
        ]:
            terminal.press(keys)
            terminal.wait_for_output(expected)
