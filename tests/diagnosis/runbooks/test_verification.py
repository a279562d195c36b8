"""Tests that every runbook, in its current form, has been run successfully on real daemons.

If you change a runbook, run it again with the tests in `tests/interop`.
"""

from __future__ import annotations

from tests.interop.runbook_results import format_results_table, load_results
from tests.interop.script import CommandStep, parse_script
from tests.interop.situations import load_situations
from tests.project.test_references import ROOT
from totemviz.diagnosis.runbooks import list_runbooks, load_runbook


def test_every_situation_has_a_current_passing_result() -> None:
    results = load_results()
    problems = {name: f"run it again: UPDATE_GOLDEN=1 pytest tests/interop -k {name}" for name in load_situations()}
    for name, situation in load_situations().items():
        if name in results and results[name].checksum == situation.checksum():
            problems[name] = "" if results[name].verdict == "holds" else f"it {results[name].verdict}: fix it"
    assert {name: problem for name, problem in problems.items() if problem} == {}


def test_every_runbook_command_is_exercised() -> None:
    advised = {command for name in list_runbooks() for command in load_runbook(name).list_commands()}
    played = [
        step
        for situation in load_situations().values()
        for step in parse_script(situation.do, situation.list_commands())
    ]
    assert sorted(advised - {step.advised for step in played if isinstance(step, CommandStep)}) == []


def test_documented_results_table_is_current() -> None:
    assert (ROOT / "assets/docs/accuracy/runbook-tests.md").read_text(encoding="utf-8") == format_results_table(), (
        "python -m tests.update_golden runbook-tests"
    )
