"""Our HA manager says what Proxmox' own said when it played the stories in ``cases/``, line by line."""

from __future__ import annotations

import shutil
from pathlib import Path

from tests.ha.states import document
from tests.ha.stories import main

CASES = sorted(path.parent for path in Path(__file__).parent.glob("cases/*/cmdlist"))


def test_stories(capsys):
    assert main(CASES) == 0, capsys.readouterr().out
    assert capsys.readouterr().out.endswith(f"{len(CASES)} of {len(CASES)} equal\n")


def test_a_difference_is_told(tmp_path, capsys):
    story = tmp_path / "story"
    shutil.copytree(CASES[0], story)
    log = story / "log.expect"
    log.write_text(log.read_text().replace("status change wait_for_quorum => master", "status change a => b", 1))
    assert main([story, CASES[1]]) == 1
    said = capsys.readouterr().out
    assert "node1/crm line 3: - info  status change a => b" in said
    assert "node1/crm line 3: + info  status change wait_for_quorum => master" in said
    assert said.endswith("1 of 2 equal\n")


def test_the_published_states_are_the_present_ones():
    published = Path(__file__).parents[2] / "assets" / "ha-states.md"
    assert published.read_text(encoding="utf-8") == document(), "run: python -m tests.update_golden ha"
