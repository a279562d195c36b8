"""Each reason for a refusal is known by the line that commands print of it, whatever stands around it."""

from pathlib import Path

from totemviz.diagnosis.incident.templates import load_finding_texts
from totemviz.logcatalog.command_errors import REFUSALS, refusal_in

LINES = Path(__file__).with_name("command_errors.txt").read_text(encoding="utf-8").splitlines()
"""What commands print, in the order of the reasons."""


def test_every_refusal_is_known_by_its_line():
    found = [refusal_in(line) for line in LINES]
    assert [reason and reason[0] for reason in found] == list(REFUSALS)
    assert all(reason and tuple(reason[0].partition(".")[::2]) in load_finding_texts() for reason in found)
    assert refusal_in("VM 100 started, all is well, no task is locked") is None
