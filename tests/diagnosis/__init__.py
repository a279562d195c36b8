"""What is said about an admin's files."""

from __future__ import annotations

from pathlib import Path

from totemviz.diagnosis.incident import Account, settle
from totemviz.fileio.streams import Source
from totemviz.replay.logs import read_logs
from totemviz.replay.logs.combine import evidence


def explained(*logs: Path | Source) -> Account:
    """What these logs tell."""
    return settle(evidence(read_logs(logs)))
