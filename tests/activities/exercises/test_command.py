"""Tests of `totemviz build --headless`, of its child process, and of the promise that nothing else runs the file."""

import re
from pathlib import Path
from unittest.mock import patch

import pytest

from tests.activities.exercises.samples import WRONG, check_quickly_in_child
from tests.commands import run_totemviz
from totemviz.activities.exercises.catalog import STARTER, assemble_solution
from totemviz.activities.exercises.files import build_editor_command, prepare_file
from totemviz.errors import UserError


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "mine.py"


@pytest.mark.slow
def test_missing_file_is_created_and_an_existing_one_is_kept(file: Path) -> None:
    (file.parent / "random.py").write_text("raise SystemExit")  # The child must not import this.
    prepare_file(file)
    result = run_totemviz("build", file, "--headless", cwd=file.parent)
    assert (result.returncode, file.read_text()) == (1, STARTER)
    assert "exercise 1" in result.stdout

    file.write_bytes(b"x = 1\r\ndef (\r\n")
    prepare_file(file)
    result = run_totemviz("build", file, "--headless")
    assert (result.returncode, file.read_bytes()) == (1, b"x = 1\r\ndef (\r\n")
    assert result.stdout.startswith(f"{file}:2: SyntaxError")


@pytest.mark.parametrize(
    ("name", "says"),
    [
        ("notes.txt", ".py"),
        ("typo.py", "doesn't exist"),
        ("missing/mine.py", "doesn't exist"),
        ("directory.py", "another name"),
        ("binary.py", "key"),
    ],
)
def test_unusable_path_gets_one_line(name: str, says: str, tmp_path: Path) -> None:
    (tmp_path / "directory.py").mkdir()
    (tmp_path / "binary.py").write_bytes(bytes(range(256)) * 8)
    result = run_totemviz("build", name, "--headless", cwd=tmp_path)
    assert (result.returncode, len(result.stderr.splitlines())) == (2, 1)
    assert Path(name).name in result.stderr and says in result.stderr
    assert {path.name for path in tmp_path.glob("*.*")} == {"directory.py", "binary.py"}


@pytest.mark.needs("unix")
@pytest.mark.parametrize("free_bytes", [0, 100])
def test_full_disk_leaves_no_file_in_the_way(free_bytes: int, file: Path) -> None:
    import resource

    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    with pytest.raises(UserError, match="Can't create"):
        try:
            resource.setrlimit(resource.RLIMIT_FSIZE, (free_bytes, limits[1]))
            prepare_file(file)
        finally:
            resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert not any(file.parent.iterdir())
    assert prepare_file(file).read_text() == STARTER


def test_file_in_a_missing_directory_is_not_created(tmp_path: Path) -> None:
    with pytest.raises(UserError, match="Can't create"):
        prepare_file(tmp_path / "missing" / "mine.py")


@pytest.mark.parametrize("options", [(), ("--headless",)])
@pytest.mark.parametrize(
    "source",
    [
        "",
        "open('ran', 'w')",
        "open('ran', 'w')\ndef start(): pass\ndef on_message(): pass",
        "open('ran', 'w')\ndef receive(socket): pass",
        "open('ran', 'w')\nclass Client:\n    def receive(self): pass",
        r"open('ran', 'w').write('an invalid escape: \d')",
    ],
)
def test_file_without_stages_is_refused(source: str, options: tuple[str, ...], file: Path) -> None:
    file.write_text(source)
    with (
        patch("totemviz.cli.build.require_terminal"),
        patch("totemviz.tui.app.run_activity", side_effect=AssertionError),
    ):
        result = run_totemviz("build", file, *options, cwd=file.parent)
    assert not (file.parent / "ran").exists()
    assert (result.returncode, len(result.stderr.splitlines())) == (2, 1)
    assert f"{file} doesn't define update_and_pass" in result.stderr
    assert file.read_text() == source


@pytest.mark.parametrize("command", [(), ("run", "--headless"), ("replay",), ("lesson",), ("explain",)])
def test_no_other_command_runs_the_file(command: tuple[str, ...], file: Path) -> None:
    file.write_text(f"open('ran', 'w')\n{STARTER}")
    run_totemviz(*command, file, cwd=file.parent)
    assert not (file.parent / "ran").exists()


def test_interrupt_has_no_traceback(file: Path) -> None:
    file.write_text(STARTER)
    with patch("totemviz.activities.exercises.process.check_in_child", side_effect=KeyboardInterrupt):
        assert run_totemviz("build", file, "--headless").returncode == 130


@pytest.mark.slow
def test_solution_passes_the_quick_search(file: Path) -> None:
    file.write_text(assemble_solution())
    with patch("totemviz.activities.exercises.process.check_in_child", check_quickly_in_child):
        result = run_totemviz("build", file, "--headless")
    assert result.returncode == 0
    assert re.search(r"passed \d{3} tests", result.stdout)


@pytest.mark.nightly
def test_solution_passes_after_the_full_search(file: Path) -> None:
    file.write_text(assemble_solution())
    result = run_totemviz("build", file, "--headless")
    assert result.returncode == 0
    assert re.search(r"passed \d,\d{3} tests", result.stdout)


@pytest.mark.slow
def test_failure_after_a_quick_pass_sets_the_exit_code(file: Path) -> None:
    file.write_text(assemble_solution() + WRONG["sends-only-eight"].code.replace(":8", ":30"))
    result = run_totemviz("build", file, "--headless")
    assert result.returncode == 1
    assert "exercise 2" in result.stdout and "without sending it" in result.stdout


@pytest.mark.slow
@pytest.mark.parametrize(
    ("code", "says"),
    [
        ("import time\ntime.sleep(999)", ":2: Your code has spent"),
        ("import os\nos._exit(0)", "ended without a result"),
        ("import logging\nlogging.warning('x' * 400_000)\n1 / 0", ":3: ZeroDivisionError"),
        ("input()", ":1: Your code has no terminal"),
        ("import pdb\npdb.set_trace()", "Your code has no terminal"),
        ("import os\nos.write(1, b'junk\\n' * 99_999)\n1 / 0", ":3: ZeroDivisionError"),
    ],
)
def test_unruly_code_gets_one_message(code: str, says: str, file: Path) -> None:
    file.write_text(f"{code}\n{STARTER}")
    result = run_totemviz("build", file, "--headless")
    assert (result.returncode, result.stderr) == (1, "")
    assert says in result.stdout.splitlines()[-1]


@pytest.mark.parametrize(
    ("editor", "expected"), [("vim", "vim +7 FILE"), ("code --wait", "code --wait --goto FILE:7"), ("hx", "hx FILE:7")]
)
def test_editor_opens_at_the_line(editor: str, expected: str, file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("VISUAL", editor)
    monkeypatch.setattr("shutil.which", lambda name: None if " " in name else name)
    assert " ".join(build_editor_command(file, 7)) == expected.replace("FILE", str(file))
    monkeypatch.setattr("shutil.which", lambda _: None)
    with pytest.raises(UserError):
        build_editor_command(file, 7)


def test_editor_is_not_started_in_a_deleted_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("shutil.which", lambda name: name)
    monkeypatch.chdir(tmp_path)
    tmp_path.rmdir()
    with pytest.raises(UserError, match=r"mine\.py"):
        build_editor_command(Path("mine.py"), 7)
