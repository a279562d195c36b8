"""Tests that saving respects a user's file, and that an ordinary file is accepted or gets a message with the cause."""

import json
import shutil
from pathlib import Path

import pytest

from tests.commands import run_totemviz
from tests.tui.harness import drive
from tests.tui.talk_user import open_file
from totemviz.activities.assignments import find_assignment_path
from totemviz.activities.dials.dial import find_dial
from totemviz.errors import UserError
from totemviz.examples.demos import find_talk_path
from totemviz.fileio.atomic import write_atomic
from totemviz.fileio.lessons_directory import find_lessons_dir
from totemviz.session.storage.scenario_input import open_scenario_file
from totemviz.sim.scenario_files import parse_scenario

TALK_TEXT = find_talk_path().read_text(encoding="utf-8")


def create_read_only(path: Path, text: str = "mine") -> Path:
    path.write_text(text, encoding="utf-8")
    path.chmod(0o444)
    return path


@pytest.mark.parametrize("private", [False, True])
def test_a_read_only_file_is_not_replaced(private, tmp_path):
    path = create_read_only(tmp_path / "file")
    with pytest.raises(PermissionError):
        write_atomic(path, "new", private=private)
    assert [each.read_text() for each in tmp_path.iterdir()] == ["mine"]


@pytest.mark.parametrize("output", ["--out", "--slides", "--pcap", "--timeline", "--export-db 1", "--logs"])
def test_force_does_not_replace_a_read_only_file(output, tmp_path):
    path = create_read_only(tmp_path / "corosync-pve2.log")
    target = [".", "--for", "10ms"] if output == "--logs" else [path.name]
    result = run_totemviz("export", "--force", *output.split(), *target, cwd=tmp_path)
    assert (result.returncode, result.stderr.count("\n"), "read-only" in result.stderr) == (2, 1, True)
    assert [each.read_text() for each in tmp_path.iterdir()] == ["mine"]


@pytest.mark.slow
async def test_saving_a_read_only_talk_asks_for_another_name(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    path = create_read_only(tmp_path / "talk.toml", TALK_TEXT)
    async with drive(open_file(path)) as user:
        await user.press("o", "ctrl+s")
        assert "read-only" in user.text
        await user.press("enter")
    assert path.read_text(encoding="utf-8") == TALK_TEXT != Path("talk-2.toml").read_text(encoding="utf-8")


@pytest.mark.parametrize(("encoding", "newline"), [("utf-8", "\r\n"), ("utf-8-sig", "\n"), ("utf-16", "\r\n")])
def test_only_another_text_counts_as_a_change(encoding, newline, tmp_path):
    path = tmp_path / "talk.toml"
    path.write_text(TALK_TEXT, encoding=encoding, newline=newline)
    document = open_scenario_file(path).document
    assert document.is_safe_to_overwrite
    path.write_text(TALK_TEXT, encoding="utf-8")
    assert document.is_safe_to_overwrite
    path.write_text(f"{TALK_TEXT}# A comment\n", encoding=encoding, newline=newline)
    assert not document.is_safe_to_overwrite


def test_an_uppercase_extension_is_accepted(tmp_path):
    shutil.copy(find_lessons_dir() / "token.toml", tmp_path / "LESSON.TOML")
    dial_path = shutil.copy(find_lessons_dir() / "dials/packet-loss.toml", tmp_path / "DIAL.Toml")
    assert find_dial(str(dial_path))
    (tmp_path / "totemviz.TOML").write_text("seed = 2\n")
    assert find_assignment_path("A.TOML") == Path("A.TOML")
    assert run_totemviz("lesson", "--check", "LESSON.TOML", cwd=tmp_path).returncode == 0
    assert run_totemviz("export", "totemviz.TOML", "--share", cwd=tmp_path).returncode == 0


def test_json_implies_a_headless_run():
    result = run_totemviz("run", "--json", "--for", "1ms")
    assert (result.returncode, bool(json.loads(result.stdout))) == (0, True)


@pytest.mark.parametrize(
    ("line", "facts"),
    [
        ("seed\xa0= 1", "no-break space"),
        ("\xa0\xa0seed = 1", "no-break space"),
        ("seed = 1\u202f000", "narrow no-break space"),
        ("seed = 1\u200b", "zero width space"),
        ("seed = \u22121", "minus sign"),
        ("title = “a”", "left double quotation mark"),
        ('title = "a”', "right double quotation mark"),
        ('title = "a — b" c', "TOML syntax"),
        (f'session.talk.title = "{"x" * 121}"', "title.* 120 "),
        ("[session.talk]\nchapters = [" + "{}, " * 51 + "]", "chapters.* 50"),
    ],
    ids=range(10),
)
def test_an_error_names_its_cause(line, facts):
    with pytest.raises(UserError, match=rf"^file:\d: .*{facts}"):
        parse_scenario(f"{line}\n", "file")
