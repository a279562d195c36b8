"""Tests that the simulated HA manager logs the same lines as the real one for the cases in `cases/`."""

import shutil
from pathlib import Path

from tests.ha.case_runner import main
from tests.ha.states import render_document
from tests.paths import ROOT

CASES = sorted(path.parent for path in Path(__file__).parent.glob("cases/*/cmdlist"))


def test_logs_match_real_ha_manager(capsys):
    assert main(CASES) == 0, capsys.readouterr().out
    assert capsys.readouterr().out.endswith(f"{len(CASES)} of {len(CASES)} equal\n")


def test_log_difference_is_reported(tmp_path, capsys):
    case = tmp_path / "story"
    shutil.copytree(CASES[0], case)
    log = case / "log.expect"
    log.write_text(log.read_text().replace("status change wait_for_quorum => master", "status change a => b", 1))
    assert main([case, CASES[1]]) == 1
    output = capsys.readouterr().out
    assert "node1/crm line 3: - info  status change a => b" in output
    assert "node1/crm line 3: + info  status change wait_for_quorum => master" in output
    assert output.endswith("1 of 2 equal\n")


def test_published_states_document_is_up_to_date():
    published = ROOT / "assets/docs/reference/ha-states.md"
    assert published.read_text(encoding="utf-8") == render_document(), "run: python -m tests.update_golden ha"
