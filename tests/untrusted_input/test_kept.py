"""What was done is there again, however the cockpit ended; or it was said before that it could not be kept."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
from contextlib import contextmanager, suppress

import pytest

from tests.untrusted_input.kills import ENDS, HANGS, trial, warmed
from tests.untrusted_input.terminal import Shell, Terminal
from totemviz.session.serialize import load_share_string
from totemviz.tui.terminal import shutdown


@pytest.fixture(scope="module")
def session():
    return warmed()


@pytest.mark.parametrize("end", ENDS)
def test_an_ended_cockpit_has_kept_what_was_done(session, tmp_path, monkeypatch, end):
    monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path))
    if end == HANGS:
        monkeypatch.setattr(shutdown, "PATIENCE_S", 0.5)
    assert trial(session, tmp_path, end, 3.0 if end == HANGS else 1.5).wrong == ""


@contextmanager
def small_disk(folder, options):
    """A file system of its own, where that is allowed."""
    folder.mkdir()
    done = subprocess.run(["mount", "-t", "tmpfs", "-o", options, "tmpfs", folder], capture_output=True, check=False)
    if done.returncode:
        pytest.skip("no file system can be mounted here")
    try:
        yield
    finally:
        subprocess.run(["umount", "-l", folder], check=True)


@pytest.mark.skipif(os.name != "posix" or os.getuid() != 0, reason="only root mounts a small disk")
@pytest.mark.parametrize("options", ["size=16k", "ro"])
def test_a_full_or_read_only_disk_is_told_while_there_is_time_and_the_work_is_not_lost(tmp_path, options):
    with small_disk(tmp_path / "state", options):
        with suppress(OSError):
            (tmp_path / "state" / "filler").write_bytes(bytes(65536))
        env = {"TOTEMVIZ_STATE_DIR": str(tmp_path / "state"), "TOTEMVIZ_CONFIG": "/none"}
        with Terminal(env=env) as terminal:
            assert terminal.wait("measured model")
            terminal.press("w")
            assert terminal.wait("tab next field")
            terminal.press("\r")
            assert terminal.wait("not kept!")
            assert terminal.leave() == 0
        string = re.search(rb"totemviz1\.[\w-]+", terminal.output)
        assert string is not None
        assert [action.text for action in load_share_string(string[0].decode())[0].interventions]


def test_control_z_gives_the_terminal_to_the_shell_until_fg(tmp_path):
    with Shell(env={"TOTEMVIZ_STATE_DIR": str(tmp_path), "TOTEMVIZ_CONFIG": "/none"}) as terminal:
        for typed, answer in [
            (f"TERM=dumb {shlex.join(Terminal.PROGRAM)}\r", "TERM=dumb: nothing can be drawn there"),
            (f"{shlex.join(Terminal.PROGRAM)}\r", "measured model"),
            ("\x1a", "Stopped"),
            ("fg\r", "measured model"),
            ("q", "\x1b[?1049l"),
        ]:
            terminal.press(typed)
            assert terminal.wait(answer), typed
