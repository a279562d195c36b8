"""Tests that a report says only what the lines prove about each daemon and each node."""

import pytest

from tests.diagnosis.incident.test_claims import render
from tests.replay.test_log_claims import SYNCED, diagnose, read_history, replay
from tests.replay.test_shown_facts import draw_lanes
from totemviz.diagnosis.incident.summary import summarize_incident
from totemviz.trace.events import ProblemReported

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
RETURN_AS_LEADER = (
    "00:04 pve1 corosync[5]: [QUORUM] Sync members[3]: 1 2 3",
    "00:04 pve1 corosync[5]: [TOTEM ] A new membership (1.12) was formed. Members joined: 2 3",
    "00:04 pve1 corosync[5]: [QUORUM] Members[3]: 1 2 3",
    "00:06 pve1 pmxcfs[11]: [dcdb] notice: members: 1/11, 2/12, 3/13",
    "00:06 pve1 pmxcfs[11]: [dcdb] notice: leader is 1/11",
    "00:06 pve1 pmxcfs[11]: [dcdb] notice: sent all (2) updates",
)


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


@pytest.mark.parametrize(("receivers", "unconfirmed"), [((), "nodes 2 and 3"), ((2,), "node 3"), ((2, 3), "")])
def test_leader_overwrote_the_majority_only_if_their_logs_show_it(receivers: tuple[int, ...], unconfirmed: str) -> None:
    commit = "[dcdb] notice: update complete - trying to commit (got 2 inode updates)"
    texts = ("[dcdb] notice: members: 1/11, 2/12, 3/13", commit)
    lines = (*RETURN_AS_LEADER, *(f"00:06 pve{node} pmxcfs[1{node}]: {text}" for node in receivers for text in texts))
    report = render(diagnose(*lines))
    assert "returned as the leader" in report
    cards = {event.body.summary for event in replay(*lines) if isinstance(event.body, ProblemReported)}
    assert ("overwrote" in report) == ("overwrites peers" in cards) == (not unconfirmed)
    assert (f"doesn't show that {unconfirmed} stored" in report) == bool(unconfirmed)


def test_node_that_loses_quorum_again_is_named_with_the_other_nodes() -> None:
    lost = "corosync[5]: [QUORUM] This node is within the non-primary component and will NOT provide any services."
    regained = "corosync[5]: [QUORUM] This node is within the primary component and will provide service."
    diagnosis = diagnose(
        *(f"00:07 pve{node} {lost}" for node in (1, 3)),
        *(f"00:51 pve{node} {regained}" for node in (1, 2, 3)),
        *(f"01:10 pve{node} {lost}" for node in (1, 2)),
    )
    assert "At 10:01:10, pve1 and pve2 lost quorum" in summarize_incident(diagnosis)
