"""Tests that writes are atomic and that commands don't overwrite existing files."""

import os
import threading
from pathlib import Path

import pytest

from tests.commands import run_totemviz
from totemviz.fileio.atomic import write_atomic


@pytest.mark.needs("unix")
def test_failed_and_concurrent_writes_leave_complete_file(tmp_path):
    path = tmp_path / ("n" * 250)
    path.write_text("old")
    path.chmod(0o640)

    def fail_halfway():
        yield b"half"
        raise OSError(28, "No space left on device", "some temporary name")

    with pytest.raises(OSError, match="n" * 250):
        write_atomic(path, fail_halfway())
    assert (path.read_text(), os.listdir(tmp_path)) == ("old", [path.name])
    link = tmp_path / "link"
    link.symlink_to(path)
    texts = [str(number) * 100_000 for number in range(8)]
    writers = [threading.Thread(target=write_atomic, args=(link, text)) for text in texts]
    for writer in writers:
        writer.start()
    for writer in writers:
        writer.join()
    assert path.read_text() in texts
    assert (link.is_symlink(), path.stat().st_mode & 0o777, len(os.listdir(tmp_path))) == (True, 0o640, 2)


@pytest.mark.needs("unix")
def test_write_to_pipe_through_dev_fd():
    """Like /dev/stdout, this path is a symbolic link whose target isn't a real path."""
    read_fd, write_fd = os.pipe()
    write_atomic(Path(f"/dev/fd/{write_fd}"), "all of it")
    assert os.read(read_fd, 99) == b"all of it"
    os.close(read_fd)
    os.close(write_fd)


def test_ctrl_c_leaves_only_the_old_file(tmp_path):
    def interrupt():
        yield b"half"
        raise KeyboardInterrupt

    (tmp_path / "old").write_text("old")
    for name in ("old", "new"):
        with pytest.raises(KeyboardInterrupt):
            write_atomic(tmp_path / name, interrupt())
    assert {path.name: path.read_text() for path in tmp_path.iterdir()} == {"old": "old"}


@pytest.mark.needs("unix")
@pytest.mark.parametrize(("umask", "permissions"), [(0o002, 0o664), (0o027, 0o640)])
def test_new_file_follows_the_umask(umask, permissions, tmp_path):
    original = os.umask(umask)
    try:
        write_atomic(tmp_path / "new", "")
    finally:
        assert os.umask(original) == umask
    assert (tmp_path / "new").stat().st_mode & 0o777 == permissions


def test_file_that_appears_during_the_write_is_kept_on_request(tmp_path):
    path = tmp_path / "mine.py"

    def save_in_an_editor():
        yield b"template"
        path.write_text("mine")

    write_atomic(path, save_in_an_editor(), overwrite=False)
    assert (path.read_text(), os.listdir(tmp_path)) == ("mine", [path.name])


def test_commands_overwrite_files_only_with_force(tmp_path):
    short = ("export", "--for", "1ms")
    assert run_totemviz(*short, "--out", "run.jsonl", "--logs", "logs", cwd=tmp_path).returncode == 0
    (tmp_path / "scenario.toml").write_text("seed = 3\n")
    before = {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()}
    for arguments in (
        ("export", "scenario.toml", *short[1:], "--out", "scenario.toml"),
        (*short, "--out", "run.jsonl"),
        (*short, "--pcap", "run.jsonl"),
        (*short, "--timeline", "run.jsonl"),
        (*short, "--logs", "logs"),
    ):
        result = run_totemviz(*arguments, cwd=tmp_path)
        assert (result.returncode, result.stdout, result.stderr.count("\n")) == (2, "", 1), result
    assert {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()} == before
    assert run_totemviz(*short, "--out", "scenario.toml", "--force", cwd=tmp_path).returncode == 0


@pytest.mark.needs("unix")
def test_private_file_does_not_inherit_the_permissions_of_the_file_that_it_replaces(tmp_path):
    path = tmp_path / "config.db"
    path.write_text("old")
    path.chmod(0o644)
    write_atomic(path, "private keys", private=True)
    assert path.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("source", ["logs", "logs/own.log", "logs/../logs/own.log"])
def test_force_never_overwrites_an_input(source: str, tmp_path: Path) -> None:
    line = "Mar 09 14:02:10 pve2 watchdog-mux[700]: client (PID 1400) watchdog is about to expire\n"
    log = tmp_path / "logs/own.log"
    log.parent.mkdir()
    log.write_text(line)
    assert run_totemviz("export", source, "--timeline", "logs/own.log", "--force", cwd=tmp_path).returncode == 2
    assert log.read_text() == line
