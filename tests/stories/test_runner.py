"""Tests that a wrong story fails, and that an update changes only its output."""

from pathlib import Path

import pytest

from tests.invariants.token import OneToken
from tests.stories.runner import check_story

SETUP = "# This comment isn't changed.\ncluster nodes=2 ha=false\n\nat 2s\n"


@pytest.fixture
def story(tmp_path: Path) -> Path:
    return tmp_path / "story.txt"


@pytest.mark.slow
def test_outdated_output_fails_until_it_is_updated(story: Path) -> None:
    text = SETUP + "headline\n----\noutdated\n"
    story.write_text(text)
    assert len(check_story(story)) == 1
    assert story.read_text() == text

    assert check_story(story, update=True) == []
    assert check_story(story) == []
    assert story.read_text(encoding="utf-8").startswith(SETUP)


@pytest.mark.slow
def test_update_neither_rewrites_nor_swallows_a_false_fact(story: Path) -> None:
    story.write_text(SETUP + "headline\nexpect quorate = pve1\n")
    for _ in range(2):
        assert len(check_story(story, update=True)) == 1
        assert story.read_text(encoding="utf-8").endswith("\n\nexpect quorate = pve1\n")


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    ["expect healthy = none", "expect fenced", "fault heal", "headline\n----\ntext\nexpect fenced = pve1"],
)
def test_invalid_or_misplaced_command_is_an_error(story: Path, command: str) -> None:
    story.write_text(SETUP + command)
    with pytest.raises(ValueError, match=r"line \d"):
        check_story(story, update=True)


def test_violated_invariant_fails_the_story(story: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(OneToken, "finish", lambda self, event, end_ns: self.fail(event, "two tokens"))
    story.write_text(SETUP)
    (problem,) = check_story(story)
    assert "two tokens" in problem
