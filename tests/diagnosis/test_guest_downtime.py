"""Tests the guest downtimes that are derived from logs, for a recorded cluster and simulated ones."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.diagnosis import diagnose_logs
from tests.diagnosis.random_incidents import check_incident, generate_incident
from tests.ha.recorded import RECORDINGS_DIRECTORY, load_recording
from totemviz.diagnosis.incident.report import build_incident_report
from totemviz.diagnosis.report import render_text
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


def read_report(*logs: Path) -> str:
    return " ".join(" ".join(render_text(build_incident_report(diagnose_logs(*logs)))).split())


def test_downtime_from_the_order_to_relocate_is_an_upper_bound(tmp_path):
    (log := tmp_path / "journal.txt").write_text(
        "Dec 23 01:13:51 pve1 pve-ha-crm[18]: relocate service 'vm:102' to node 'pve3'\n"
        "Dec 23 01:13:51 pve1 pve-ha-crm[18]: service 'vm:102': state changed from 'started' to 'relocate'"
        "  (node = pve2, target = pve3)\n"
        "Dec 23 01:14:01 pve1 pve-ha-crm[18]: service 'vm:102': state changed from 'relocate' to 'started'"
        "  (node = pve3)\n"
        "Dec 23 01:14:08 pve3 pve-ha-lrm[20]: starting service vm:102\n"
        "Dec 23 01:14:11 pve3 pve-ha-lrm[20]: service status vm:102 started\n"
    )
    assert "vm:102 was down for up to 20 s while moving" in read_report(log)


def test_downtime_without_a_logged_stop_is_approximate():
    text = read_report(*sorted((RECORDINGS_DIRECTORY / "a-cut-off").glob("*.log")))
    assert "were down for about" in text
    assert not re.search(r"(down for|as failed|HA waited|took) \d", text.partition("Evidence")[0])
