"""Tests that a report says only what the lines prove about each daemon and each node."""

import pytest

from tests.diagnosis.incident.test_claims import render
from tests.replay.test_log_claims import SYNCED, diagnose, read_history, replay
from tests.replay.test_shown_facts import draw_lanes
from totemviz.diagnosis.incident.summary import summarize_incident

STOP = (
    f"00:00 {SYNCED}",
    "00:16 pve1 pmxcfs[9]: [main] notice: teardown filesystem",
    "00:16 pve1 pmxcfs[9]: [main] notice: exit proxmox configuration filesystem (0)",
)
LOST_LOCK = (
    "pve1 pve-ha-lrm[8]: lost lock 'ha_agent_pve1_lock - cfs lock update failed - Transport endpoint is not connected"
)
RUNNING = "pve1 pmxcfs[19]: [status] notice: node has quorum"
EXPIRED = "pve1 watchdog-mux[4]: client watchdog expired - disable watchdog updates"


@pytest.mark.parametrize("daemon", ["pve-ha-crm", "pve-ha-lrm", "watchdog-mux"])
def test_only_the_daemon_that_could_not_open_the_watchdog_is_named(daemon: str) -> None:
    is_mux = daemon == "watchdog-mux"
    text = "watchdog open: No such device" if is_mux else "unable to open watchdog socket - Connection refused"
    line = f"00:10 pve1 {daemon}[7]: {text}"
    report = render(diagnose(line))
    assert f"the {daemon} service on pve1 couldn't open the watchdog" in report
    assert "HA daemons" not in report
    assert "has no watchdog" not in draw_lanes(replay(f"00:00 {SYNCED}", line))


@pytest.mark.parametrize("rest", [(), (f"00:41 {RUNNING}",), (f"01:10 {EXPIRED}",)])
def test_clean_stop_of_pmxcfs_is_the_cause_of_what_fails_without_it(rest: tuple[str, ...]) -> None:
    lines = (*STOP, f"00:23 {LOST_LOCK}", *rest)
    summary = summarize_incident(diagnose(*lines))
    assert summary.startswith("At 10:00:16, pmxcfs on pve1 was stopped cleanly")
    assert ("running again at 10:00:41" in summary) == (f"00:41 {RUNNING}" in rest)
    assert "root cause" not in summary
    assert read_history(*lines).steps[0].kind == "finding:pmxcfs_stopped"


@pytest.mark.parametrize(
    "rest",
    [
        pytest.param((f"00:41 {RUNNING}",), id="nothing fails"),
        pytest.param((f"00:17 {LOST_LOCK}", f"00:18 {RUNNING}"), id="brief restart"),
        pytest.param((f"00:41 {RUNNING}", f"02:00 {LOST_LOCK}"), id="later failure"),
    ],
)
def test_stop_of_pmxcfs_without_effects_is_not_a_fault(rest: tuple[str, ...]) -> None:
    assert "pmxcfs_stopped" not in {finding.kind for finding in diagnose(*STOP, *rest).events}


def test_stop_of_pmxcfs_that_is_over_does_not_explain_a_later_reset() -> None:
    diagnosis = diagnose(*STOP, f"00:23 {LOST_LOCK}", f"00:41 {RUNNING}", f"03:00 {EXPIRED}")
    reset = next(finding for finding in diagnosis.events if finding.kind == "fenced_by_watchdog")
    assert "pmxcfs_stopped" not in {cause.kind for cause in diagnosis.graph.trace_causes(reset)}
