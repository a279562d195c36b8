"""Tests for corrupt logs, and for reading back the logs that a simulation exports."""

from __future__ import annotations

from pathlib import Path
from random import Random

import pytest
from totemviz.diagnosis.incident.report import build_incident_report
from totemviz.diagnosis.incident.timeline_events import derive_timeline_events
from totemviz.recording.logs.events_from_lines import LogEvents
from totemviz.recording.logs.node_names import build_history
from totemviz.recording.logs.to_timeline import build_log_timeline

from tests.diagnosis import diagnose_logs
from tests.sim.runs import run_file
from totemviz.analysis.history import History
from totemviz.errors import UserError
from totemviz.export.logfiles import write_logs
from totemviz.pmxcfs.process_context import EPOCH_S
from totemviz.replay.logs import read_logs
from totemviz.report.renderers import render_text
from totemviz.totem.effects import MembershipInstalled
from totemviz.trace.timeline import Timeline

SAMPLE_LOGS = sorted((Path(__file__).parents[2] / "recording" / "logs" / "data").glob("*.log"))
INVALID_NUMBERS = (b"", b"-1", b"9" * 20, b"x", b" ")


def corrupt(random: Random, data: bytes) -> bytes:
    """Randomly delete, shuffle, and duplicate parts of a log, and insert invalid bytes and numbers."""
    for _ in range(random.randint(1, 10)):
        start, end = sorted((random.randrange(len(data) + 1), random.randrange(len(data) + 1)))
        lines = data.split(b"\n")
        random.shuffle(lines)
        digit = str(random.randrange(10)).encode()
        data = random.choice(
            (
                data[:start] + data[min(end, start + 40) :],
                data[:start] + random.randbytes(5) + data[start:],
                data[:end] + data[start : start + 2000],
                data.replace(digit, random.choice(INVALID_NUMBERS), random.randint(1, 9)),
                b"\n".join(lines),
            )
        )
    return data


@pytest.mark.slow
def test_corrupt_log_is_analyzed_or_rejected_cleanly(tmp_path):
    path, used = tmp_path / "log", 0
    for seed in range(100):
        random = Random(seed)
        path.write_bytes(corrupt(random, random.choice(SAMPLE_LOGS).read_bytes()))
        try:
            diagnosis = diagnose_logs(path)
        except UserError:
            continue
        assert list(render_text(build_incident_report(diagnosis)))
        History(build_log_timeline(derive_timeline_events(diagnosis))).update()
        used += 1
    assert used > 66


def list_memberships(timeline: Timeline) -> list[object]:
    bodies = ((event.node, event.body) for event in timeline if isinstance(event.body, MembershipInstalled))
    return sorted((node, body.ring_id, body.members) for node, body in bodies)


@pytest.mark.parametrize("name", ["partition", "split-five", "kill-restart"])
def test_exported_logs_reproduce_memberships(tmp_path, name):
    run = run_file(name).timeline
    assert list_memberships(
        build_log_timeline(LogEvents(build_history(read_logs(write_logs(run, tmp_path, EPOCH_S)))))
    ) == list_memberships(run)
