"""Tests that the user's work survives every kind of exit, or that the app warns in advance."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
from contextlib import contextmanager, suppress

import pytest

from tests.untrusted_input.editing_app import HUNG_TERMINAL, TERMINATIONS, boot_simulation, run_and_terminate
from tests.untrusted_input.pty_process import PtyProcess, PtyShell
from totemviz.session.serialize import load_share_string
from totemviz.tui.terminal import shutdown


@pytest.fixture(scope="module")
def session():
    return boot_simulation()


@pytest.mark.parametrize("end", TERMINATIONS)
def test_terminated_app_has_saved_its_work(session, tmp_path, monkeypatch, end):
    monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path))
    if end == HUNG_TERMINAL:
        monkeypatch.setattr(shutdown, "SHUTDOWN_TIMEOUT_S", 0.5)
    assert run_and_terminate(session, tmp_path, end, 3.0 if end == HUNG_TERMINAL else 1.5).problem == ""


@contextmanager
def mount_tmpfs(directory, options):
    """Mount a tmpfs with `options`, or skip the test if mounting isn't permitted."""
    directory.mkdir()
    result = subprocess.run(
        ["mount", "-t", "tmpfs", "-o", options, "tmpfs", directory], capture_output=True, check=False
    )
    if result.returncode:
        pytest.skip("no file system can be mounted here")
    try:
        yield
    finally:
        subprocess.run(["umount", "-l", directory], check=True)


@pytest.mark.skipif(os.name != "posix" or os.getuid() != 0, reason="only root mounts a small disk")
@pytest.mark.parametrize("options", ["size=16k", "ro"])
def test_failed_autosave_warns_and_prints_share_string(tmp_path, options):
    with mount_tmpfs(tmp_path / "state", options):
        with suppress(OSError):
            (tmp_path / "state" / "filler").write_bytes(bytes(65536))
        env = {"TOTEMVIZ_STATE_DIR": str(tmp_path / "state"), "TOTEMVIZ_CONFIG": "/none"}
        with PtyProcess(env=env) as terminal:
            assert terminal.wait_for("measured model")
            terminal.press("w")
            assert terminal.wait_for("tab next field")
            terminal.press("\r")
            assert terminal.wait_for("not kept!")
            assert terminal.quit() == 0
        string = re.search(rb"totemviz1\.[\w-]+", terminal.output)
        assert string is not None
        assert [action.text for action in load_share_string(string[0].decode())[0].interventions]


def test_ctrl_z_suspends_app_until_fg(tmp_path):
    with PtyShell(env={"TOTEMVIZ_STATE_DIR": str(tmp_path), "TOTEMVIZ_CONFIG": "/none"}) as terminal:
        for typed, answer in [
            (f"TERM=dumb {shlex.join(PtyProcess.PROGRAM)}\r", "(TERM=dumb) can't display"),
            (f"{shlex.join(PtyProcess.PROGRAM)}\r", "measured model"),
            ("\x1a", "Stopped"),
            ("fg\r", "measured model"),
            ("q", "\x1b[?1049l"),
        ]:
            terminal.press(typed)
            assert terminal.wait_for(answer), typed
