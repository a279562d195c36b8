"""Tests that a report says only what the lines prove about each daemon and each node."""

import pytest

from tests.diagnosis.incident.test_claims import render
from tests.replay.test_log_claims import SYNCED, diagnose, replay
from tests.replay.test_shown_facts import draw_lanes


@pytest.mark.parametrize("daemon", ["pve-ha-crm", "pve-ha-lrm", "watchdog-mux"])
def test_only_the_daemon_that_could_not_open_the_watchdog_is_named(daemon: str) -> None:
    is_mux = daemon == "watchdog-mux"
    text = "watchdog open: No such device" if is_mux else "unable to open watchdog socket - Connection refused"
    line = f"00:10 pve1 {daemon}[7]: {text}"
    report = render(diagnose(line))
    assert f"the {daemon} service on pve1 couldn't open the watchdog" in report
    assert "HA daemons" not in report
    assert "has no watchdog" not in draw_lanes(replay(f"00:00 {SYNCED}", line))
