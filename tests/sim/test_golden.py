"""Golden transcripts of whole scenarios. Every log line in them must be in the log catalog.

To update the files, run `pytest --snapshot-update tests/sim/test_golden.py`.
"""

import tomllib
from collections import Counter

import pytest
from syrupy.assertion import SnapshotAssertion

from tests.sim.runs import GOLDEN, SCENARIOS, run_file
from totemviz.events.events import Body, get_event_kind
from totemviz.events.logcatalog.matcher import find_message
from totemviz.events.status import Status
from totemviz.protocols.totem.effects import Log, LogLevel
from totemviz.session.export.transcript import TranscriptFilter, format_transcript

EVENT_FILTERS = tomllib.loads((GOLDEN / "event_filters.toml").read_text(encoding="utf-8"))
NAMES = sorted(path.stem for path in SCENARIOS.glob("*.toml"))


@pytest.mark.parametrize("name", NAMES)
def test_transcript_matches_golden_file(name: str, update_snapshots: bool) -> None:
    timeline = run_file(name).timeline
    log_messages = {(event.body.subsystem, event.body.text) for event in timeline if isinstance(event.body, Log)}
    assert len(log_messages) > 20
    assert [pair for pair in sorted(log_messages) if find_message(Log(LogLevel.NOTICE, *pair)) is None] == []
    groups = EVENT_FILTERS["groups"]
    selection = EVENT_FILTERS["scenarios"][name]
    lines = list(
        format_transcript(timeline, TranscriptFilter({kind for part in selection for kind in groups.get(part, [part])}))
    )
    if selection == ["merge"]:  # Only the dcdb log lines are relevant to a merge.
        lines = [line for line in lines if "  log  " not in line or "[dcdb  ]" in line]
    text = "\n".join(line for line in lines if " debug   " not in line) + "\n"
    golden = GOLDEN / f"{name}.txt"
    if update_snapshots:
        golden.write_text(text, encoding="utf-8")
    assert text == golden.read_text(encoding="utf-8"), f"{name} no longer matches its golden transcript"


def name_report(body: Body) -> str:
    """Return the template of a log line, the part and the state of a status, or the kind of any other event."""
    if isinstance(body, Log) and (message := find_message(body)):
        return f"log {body.level}: {message.patterns[0]}"
    if isinstance(body, Status):
        return f"status {body.part}: {body.state}"
    return get_event_kind(body)


@pytest.mark.slow
def test_no_log_line_status_or_event_disappears(snapshot: SnapshotAssertion) -> None:
    """Count everything that the scenarios report, because each transcript shows only a selection."""
    counts = Counter(name_report(event.body) for name in NAMES for event in run_file(name).timeline)
    assert "\n".join(f"{count:6} {report}" for report, count in sorted(counts.items())) == snapshot
