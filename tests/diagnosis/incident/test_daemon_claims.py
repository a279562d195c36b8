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


@pytest.mark.parametrize("is_clean", [True, False])
def test_stop_of_corosync_does_not_hide_an_earlier_exit_of_pmxcfs(is_clean: bool) -> None:
    diagnosis = diagnose(
        *RETURN_AS_LEADER[:4],
        "00:06 pve2 pmxcfs[12]: [dcdb] notice: members: 1/11, 2/12, 3/13",
        *["00:30 pve2 pmxcfs[12]: [main] notice: teardown filesystem"] * is_clean,
        "00:30 pve1 pmxcfs[11]: [dcdb] notice: members: 1/11, 3/13",
        "00:55 pve2 corosync[6]: [MAIN  ] Node was shut down by a signal",
        "00:55 pve1 corosync[5]: [TOTEM ] A new membership (1.16) was formed. Members left: 2",
    )
    assert any(each.case == "left_group" for each in diagnosis.events) != is_clean


@pytest.mark.parametrize(("low", "final", "count"), [(1445, 1446, 0), (1440, 1442, 2), (1200, 1446, 2)])
def test_small_temporary_decrease_of_the_mtu_is_not_a_failure(low: int, final: int, count: int) -> None:
    prefix = "pve1 corosync[5]: [KNET  ] pmtud:"
    diagnosis = diagnose(
        f"00:10 {prefix} possible MTU misconfiguration detected. kernel is reporting MTU: 1500 bytes for host 2 link 0",
        f"00:10 {prefix} PMTUD link change for host: 2 link: 0 from 1446 to {low}",
        f"00:40 {prefix} PMTUD link change for host: 2 link: 0 from {low} to {final}",
    )
    assert sum(each.kind.startswith("mtu_") for each in diagnosis.events) == count


def test_summary_reports_a_token_timeout_after_the_last_rejoin() -> None:
    lines = (
        ("00:30", "[TOTEM ] A new membership (1.16) was formed. Members left: 2"),
        ("00:30", "[TOTEM ] Failed to receive the leave message. failed: 2"),
        ("00:30", "[QUORUM] Members[2]: 1 3"),
        ("00:45", "[TOTEM ] A new membership (1.1a) was formed. Members joined: 2"),
        ("00:45", "[QUORUM] Members[3]: 1 2 3"),
        ("00:55", "[TOTEM ] A processor failed, forming new configuration."),
        ("00:56", "[TOTEM ] A new membership (1.1e) was formed. Members"),
        ("00:56", "[QUORUM] Members[3]: 1 2 3"),
    )
    diagnosis = diagnose(*RETURN_AS_LEADER[:3], *(f"{time} pve1 corosync[5]: {text}" for time, text in lines))
    assert "00:55, the token timed out" in summarize_incident(diagnosis)
