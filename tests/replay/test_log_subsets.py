"""Tests that a subset of a recording's logs leads to no statement that the whole recording contradicts."""

from tests.diagnosis.incident.test_timeline_events import open_files
from tests.replay.recordings import TRACES, needs_lab_recordings
from tests.replay.test_log_claims import ERROR_CLEARED, EXPIRY, diagnose, read_history, replay
from tests.replay.test_shown_facts import draw_lanes
from totemviz.diagnosis.incident.summary import summarize_incident
from totemviz.diagnosis.report import render_text
from totemviz.session.input_loading import Inputs

START = "pve3 corosync[{}]: [MAIN  ] Corosync Cluster Engine 3.1.7 starting up"
JOIN = "pve3 corosync[{}]: [TOTEM ] A new membership (1.{}) was formed. Members joined: 1 2"


def open_subset(recording: str, pattern: str) -> Inputs:
    return open_files(*sorted((TRACES / "ha" / recording).glob(pattern)))


def summarize(recording: str, pattern: str) -> str:
    return summarize_incident(open_subset(recording, pattern).diagnosis)


@needs_lab_recordings
def test_guests_that_failed_in_different_ways_have_their_own_times() -> None:
    summary = summarize("g-start-fails", "pve[13]*.log")
    assert "At 01:02:18, HA couldn't start ct:103. At 01:03:17, HA put vm:105 in the error state." in summary


def test_guests_that_failed_in_different_ways_at_once_are_all_named() -> None:
    other = "01:11 pve1 pve-ha-lrm[8]: unable to start service ct:103"
    summary = summarize_incident(diagnose(*ERROR_CLEARED[:5], other))
    assert "HA put vm:105 in the error state, and HA couldn't start ct:103." in summary


@needs_lab_recordings
def test_summary_and_card_agree_on_whether_a_reset_is_estimated() -> None:
    logged = open_subset("a-cut-off", "pve3*.log")
    assert "At 01:03:05, pve3 was fenced" in summarize_incident(logged.diagnosis)
    assert "≈ 01:03:05" not in draw_lanes(logged.timeline)
    assert "At about 10:01:05" in summarize_incident(diagnose(EXPIRY))
    assert "≈ 10:01:05" in draw_lanes(replay(EXPIRY))


@needs_lab_recordings
def test_departure_is_stated_once_and_not_dated_by_the_freeze_of_guests() -> None:
    summary = summarize("i-commands", "pve[12]*.log")
    assert "At 01:17:11, HA froze guests" in summary
    assert summary.count("left the cluster") == 1


@needs_lab_recordings
def test_failed_start_that_only_the_master_reports_is_dated_as_a_limit() -> None:
    assert "by 01:02:37" in draw_lanes(open_subset("g-start-fails", "pve1*.log").timeline)


@needs_lab_recordings
def test_failure_of_the_master_is_dated_by_the_lifetime_of_its_lock() -> None:
    """pve1 lost power at 01:02:09."""
    assert "At about 01:02:04, pve1 stopped responding" in summarize("c-master-power-cut", "pve3-ha.log")


def test_exit_is_dated_by_a_token_warning_if_no_timeout_is_logged() -> None:
    diagnosis = diagnose(
        f"00:00 {START.format(5)}",
        "00:01 pve3 pmxcfs[4]: [status] notice: node has quorum",
        "00:01 pve3 corosync[5]: [QUORUM] Members[1]: 3",
        "00:27 pve2 corosync[7]: [TOTEM ] Token has not been received in 2738 ms",
        "00:32 pve2 corosync[7]: [TOTEM ] A new membership (1.9) was formed. Members left: 3",
        "00:32 pve2 corosync[7]: [TOTEM ] Failed to receive the leave message. failed: 3",
        f"00:44 {START.format(6)}",
        "00:44 pve3 corosync[6]: [TOTEM ] A new membership (3.d) was formed. Members joined: 3",
    )
    assert "At about 10:00:24, corosync on pve3 exited" in summarize_incident(diagnosis)


def test_repeated_restarts_are_not_given_one_time() -> None:
    lines = (f"00:{pid}0 {line}" for pid in range(1, 5) for line in (START.format(pid), JOIN.format(pid, pid)))
    summary = summarize_incident(diagnose("00:00 pve3 pmxcfs[9]: [status] notice: node has quorum", *lines))
    assert "and 10:00:40, corosync on pve3 restarted 3 times" in summary


@needs_lab_recordings
def test_restart_without_a_logged_stop_gets_no_reassurance() -> None:
    summary = summarize("b-power-cut-reboot", "pve3-corosync.log")
    assert "no failure" not in summary
    assert "don't show why corosync on pve3 started again at 01:06:35" in summary


def test_node_whose_leave_message_reached_only_one_peer_does_not_go_silent() -> None:
    history = read_history(
        "00:01 pve2 corosync[7]: [TOTEM ] A new membership (2.15) was formed. Members left: 1",
        "00:01 pve2 corosync[7]: [QUORUM] Members[2]: 2 3",
        "00:01 pve2 corosync[7]: [MAIN  ] Completed service synchronization, ready to provide service.",
        "00:01 pve3 corosync[8]: [TOTEM ] A new membership (2.15) was formed. Members left: 1",
        "00:01 pve3 corosync[8]: [TOTEM ] Failed to receive the leave message. failed: 1",
        "00:01 pve3 corosync[8]: [QUORUM] Members[2]: 2 3",
    )
    assert "node_silent" not in [step.kind for step in history.steps]


@needs_lab_recordings
def test_report_and_timeline_use_one_clock_if_two_clocks_differ() -> None:
    inputs = open_files(*(TRACES / "l-late-nodes-slow-clock" / name for name in ("pve1.log", "pve5.log")))
    report = " ".join(render_text(inputs.build_report()))
    assert "On each node, run `chronyc tracking`" in report
    assert "At about 00:51:01, node 3 dropped out" in report
    assert "≈ 00:51:01" in draw_lanes(inputs.timeline)
