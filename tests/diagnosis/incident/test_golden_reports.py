"""Golden tests for incident reports. Each small log is stored next to its expected report.

Run this module with `python -m` to regenerate the reports, and review them before you commit them.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.commands import run_totemviz
from tests.diagnosis import diagnose_logs
from totemviz.diagnosis.incident.report import build_incident_report
from totemviz.diagnosis.report import render_text

LOGS = sorted(Path(__file__).with_name("golden").glob("*.log"))
FORUM_REPORT = Path(__file__).with_name("golden") / "card-hangs.md"
"""The expected Markdown report for one log, with the cluster's corosync.conf."""


def render_report(path: Path) -> str:
    diagnosis = diagnose_logs(path)
    kinds = " ".join(sorted({finding.kind for finding in diagnosis.findings} | {diagnosis.verdict} - {""}))
    return "\n".join((f"[{kinds}]", "", *render_text(build_incident_report(diagnosis)), ""))


def render_forum_report() -> str:
    return run_totemviz(
        "explain",
        FORUM_REPORT.with_suffix(".log"),
        "--markdown",
        "--conf",
        FORUM_REPORT.with_suffix(".conf"),
    ).stdout


@pytest.mark.parametrize("path", LOGS, ids=lambda path: path.stem)
def test_report_matches_golden_file(path):
    assert render_report(path) == path.with_suffix(".txt").read_text(encoding="utf-8")


def test_forum_report_matches_golden_file():
    markdown = render_forum_report()
    assert markdown == FORUM_REPORT.read_text(encoding="utf-8")
    assert "alpha" not in markdown


if __name__ == "__main__":
    for story in LOGS:
        story.with_suffix(".txt").write_text(render_report(story), encoding="utf-8")
    FORUM_REPORT.write_text(render_forum_report(), encoding="utf-8")
