"""Tests for the recognition of error messages from commands."""

from pathlib import Path

from totemviz.diagnosis.incident.templates import load_finding_templates
from totemviz.logcatalog.command_errors import COMMAND_ERROR_PATTERNS, match_command_error

LINES = Path(__file__).with_name("command_errors.txt").read_text(encoding="utf-8").splitlines()
"""One real error message for each pattern, in the order of the patterns."""


def test_every_command_error_matches_its_sample_line():
    matches = [match_command_error(line) for line in LINES]
    assert [reason and reason[0] for reason in matches] == list(COMMAND_ERROR_PATTERNS)
    assert all(reason and tuple(reason[0].partition(".")[::2]) in load_finding_templates() for reason in matches)
    assert match_command_error("VM 100 started, all is well, no task is locked") is None
