"""Tests for the analysis of logs and configuration files."""

from __future__ import annotations

from pathlib import Path

from totemviz.diagnosis.incident import Diagnosis, Finding, diagnose
from totemviz.fileio.input_streams import InputSource
from totemviz.replay.logs import read_logs
from totemviz.replay.logs.combine_with_command_output import combine_evidence


def diagnose_logs(*logs: Path | InputSource) -> Diagnosis:
    """Read log files and return their diagnosis."""
    return diagnose(combine_evidence(read_logs(logs)))


def get_finding(diagnosis: Diagnosis, kind: str) -> Finding:
    """Return the first finding of a kind, and fail the test if there is none."""
    findings = [finding for finding in diagnosis.findings if finding.kind == kind]
    assert findings, f"no {kind} among {[finding.kind for finding in diagnosis.findings]}"
    return findings[0]
