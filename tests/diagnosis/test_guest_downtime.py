"""Tests the guest downtimes that are derived from logs, for a recorded cluster and simulated ones."""

from __future__ import annotations

import pytest

from tests.diagnosis import diagnose_logs
from tests.diagnosis.random_incidents import check_incident, generate_incident
from tests.ha.recorded import RECORDINGS_DIRECTORY, load_recording
from totemviz.replay.logs.guest_outages import find_guest_outages
from totemviz.units import SECOND


@pytest.mark.parametrize(("logs", "sure"), [("*.log", True), ("pve1-*.log", False)])
def test_downtime_matches_recorded_incident(logs, sure):
    diagnosis = diagnose_logs(*sorted((RECORDINGS_DIRECTORY / "a-cut-off").glob(logs)))
    reported = {outage.guest: outage for outage in find_guest_outages(diagnosis.history)}
    guests = load_recording(RECORDINGS_DIRECTORY / "a-cut-off").outcome.guest_runs
    moved = {guest: stays for guest, stays in guests.items() if len(stays) > 1}
    assert reported.keys() == moved.keys() == {"vm:102", "ct:103"}
    for guest, (before, after) in moved.items():
        off_s = after.start_s - before.end_s
        more_s = reported[guest].duration_ns / SECOND - off_s
        assert reported[guest].is_start_certain is sure
        assert abs(more_s) < 1 if sure else 0 < more_s < 72, "it may have run on until its watchdog's reset"
    assert all(finding.values["is_normal"] for finding in diagnosis.findings if finding.kind == "guests_off")


@pytest.mark.parametrize("seed", [10, 16, 44], ids=lambda seed: generate_incident(seed).cause)
@pytest.mark.slow
def test_random_incident_is_diagnosed_correctly(seed):
    _, mismatches, _ = check_incident(seed)
    assert not mismatches
