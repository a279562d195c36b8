"""Tests that the summary of a log tells the same story as its cards, lanes, and headline."""

from itertools import permutations

import pytest

from tests.diagnosis.incident.test_claims import render
from tests.replay.exported_runs import choose_options, export_run
from tests.replay.test_log_claims import (
    ISOLATION,
    QUORATE_PAIR,
    REMOVAL,
    diagnose,
    list_statuses,
    read_history,
    replay,
)
from tests.replay.test_read_back import fold
from totemviz.diagnosis.incident.summary import summarize_incident
from totemviz.narration.headline import render_headline
from totemviz.replay.logs.guest_outages import find_guest_outages
from totemviz.state.facts import Component, FactKey, Status

START = "corosync[6]: [MAIN  ] Corosync Cluster Engine 3.1.9 starting up"
PAUSE = (
    "corosync[5]: [MAIN  ] Corosync main process was not scheduled for 12000.0000 ms (threshold is 2920.0000 ms). "
    "Consider token timeout increase."
)


def form_ring(time: str, members: str, joined: str = "", left: str = "", node: int = 1, pid: int = 5) -> list[str]:
    """Return the lines of a membership change. No node sends a leave message."""
    changes = f" joined: {joined}" * bool(joined) + f" left: {left}" * bool(left)
    texts = [
        f"[TOTEM ] A new membership ({members[0]}.1{time.replace(':', '')}) was formed. Members{changes}",
        *[f"[TOTEM ] Failed to receive the leave message. failed: {left}"] * bool(left),
        f"[QUORUM] Members[{len(members.split())}]: {members}",
        "[MAIN  ] Completed service synchronization, ready to provide service.",
    ]
    return [f"{time} pve{node} corosync[{pid}]: {text}" for text in texts]


def lose_link(time: str, node: int, peer: int) -> list[str]:
    texts = f"link: host: {peer} link: 0 is down", f"host: host: {peer} has no active links"
    return [f"{time} pve{node} corosync[5]: [KNET  ] {text}" for text in texts]


def summarize(*lines: str) -> str:
    return summarize_incident(diagnose(*lines))


def list_cards(*lines: str) -> list[str]:
    history = read_history(*lines)
    return [" ".join(history.describe(step)) for step in history.steps]


TRIO = form_ring("00:00", "1 2 3", "2 3")
ABSENCE = (*TRIO, *form_ring("00:30", "1 2", left="3"), *form_ring("00:50", "1 2 3", "3"))


def test_summary_does_not_end_with_an_earlier_recovery() -> None:
    summary = summarize(*ABSENCE, *(line.replace("00:00", "02:00") for line in ISOLATION))
    assert summary.index("node 3 rejoined") < summary.index("pve1 lost quorum")


def test_new_node_does_not_date_the_recovery() -> None:
    summary = summarize(*lose_link("00:24", 1, 3), *ABSENCE[len(TRIO) :], *form_ring("02:00", "1 2 3 4", "4"))
    assert "10:00:50" in summary
    assert "again at 10:02:00" not in summary


def test_loss_of_quorum_has_its_own_time() -> None:
    nic = "00:06 pve1 kernel: e1000e 0000:00:1f.6 eno1: NIC Link is Down"
    assert "At 10:00:10, pve1 lost quorum." in summarize(nic, ISOLATION[-1].replace("00:00", "00:10"))


def test_brief_absence_begins_with_the_loss_of_contact() -> None:
    cards = list_cards(*TRIO, *lose_link("00:30", 1, 3), *form_ring("00:35", "1 2 3", "3", "3"))
    assert cards[-2:] == ["pve1 can't reach node 3", "node 3 left and rejoined"]


def test_even_partition_begins_with_the_loss_of_contact() -> None:
    links = *lose_link("00:30", 1, 2), *lose_link("00:30", 2, 1)
    halves = *form_ring("00:35", "1", left="2"), *form_ring("00:35", "2", left="1", node=2)
    assert "pve1 and pve2 lose contact" in list_cards(*QUORATE_PAIR, *links, *halves)


def test_pause_does_not_hide_an_earlier_removal() -> None:
    lines = *ABSENCE, *form_ring("00:00", "1 2 3", "1 2", node=3), f"00:49 pve3 {PAUSE}"
    assert "10:00:30, pve3 dropped out" in summarize(*sorted(lines, key=lambda line: line[:5]))


def test_watchdog_is_unknown_during_a_slow_loop() -> None:
    texts = "watchdog active", "status change wait_for_agent_lock => active"
    lines = *QUORATE_PAIR, *(f"00:05 pve1 pve-ha-lrm[8]: {text}" for text in texts)
    loop = "01:00 pve1 pve-ha-lrm[8]: loop took too long (40 seconds)"
    statuses = list_statuses(FactKey(1, Component.WATCHDOG), *lines, loop)
    assert statuses[-2:] == [(20, Status.UNKNOWN), (60, Status.ARMED)]


def test_fork_at_the_start_of_an_excerpt_is_no_restart() -> None:
    assert "corosync started on pve1" in summarize(
        "00:00 pve1 corosync[5]: [MAIN  ] Corosync built-in features: pie relro",
        "00:00 pve1 corosync[6]: [TOTEM ] Initializing transport (UDP/IP Multicast).",
    )


def test_node_that_pacemaker_lost_rules_out_reassurance() -> None:
    lost = "00:01 pve1 pacemaker-controld[9]: notice: Node pve3 state is now lost"
    assert "no node failure" not in summarize(*QUORATE_PAIR[2:], lost)


def test_exit_for_an_outdated_config_is_the_cause_and_no_clean_stop() -> None:
    lines = (
        "00:00 pve1 pmxcfs[4]: [quorum] crit: quorum_initialize failed: 2",
        f"00:01 pve1 {START}",
        *form_ring("00:05", "1 2 3", "2 3", pid=6),
        "00:05 pve1 corosync[6]: [CMAP  ] Received config version (4) is different than my config version (3)! Exiting",
        "00:05 pve1 corosync[6]: [MAIN  ] Corosync Cluster Engine exiting normally",
        "00:06 pve1 pmxcfs[4]: [quorum] crit: quorum_initialize failed: 2",
    )
    assert summarize(*lines).startswith("At 10:00:05, corosync on pve1 exited because")
    assert "cleanly" not in render_headline(fold(replay(*lines)))


def test_guest_might_come_from_a_peer_that_returned_soon_after_the_boot() -> None:
    diagnosis = diagnose(
        *TRIO,
        "00:54 pve1 watchdog-mux[3]: client watchdog expired - disable watchdog updates",
        f"02:00 pve1 {START}",
        *form_ring("02:03", "1 3", "3", pid=6),
        *form_ring("02:25", "1 2 3", "2", pid=6),
        "04:00 pve1 pve-ha-lrm[8]: starting service vm:120",
        "04:02 pve1 pve-ha-lrm[8]: service status vm:120 started",
    )
    assert not find_guest_outages(diagnosis.history)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("seed", "words"), [(115093, "corosync on pve1 was paused"), (115113, "pve1 lost quorum")], ids=["pause", "stop"]
)
def test_second_fault_does_not_hide_a_failure(seed: int, words: str) -> None:
    run = export_run(choose_options(seed))
    assert words in summarize_incident(run.open_logs(run.nodes).diagnosis)


def test_summary_of_a_switch_failure_names_every_node() -> None:
    lines = (line for node, peer in permutations(range(1, 5), 2) for line in lose_link("00:30", node, peer))
    assert "all corosync links between pve1, pve2, pve3 and pve4 went down" in summarize(*lines)


def test_guest_that_was_only_marked_for_fencing_might_have_kept_running() -> None:
    summary = summarize(
        "00:00 pve1 pve-ha-crm[7]: node 'pve2': state changed from 'online' => 'unknown'",
        "01:00 pve1 pve-ha-crm[7]: service 'vm:120': state changed from 'started' to 'fence'",
        "01:00 pve1 pve-ha-crm[7]: node 'pve2': state changed from 'unknown' => 'fence'",
    )
    assert "whether vm:120 kept running" in summary


def test_summary_does_not_speak_for_the_lines_of_pacemaker() -> None:
    fencing = "00:00 pve1 stonith-ng[9]: info: Requesting that 'pve1' perform op 'pve2 reboot'"
    assert "The analyzed lines don't show the root cause." in summarize(fencing, *ISOLATION)


def test_failover_to_several_nodes_is_not_mistaken_for_packet_loss() -> None:
    crm = "pve1 pve-ha-crm[7]:"
    diagnosis = diagnose(
        *form_ring("00:00", "1 2 4", left="3"),
        f"00:02 {crm} node 'pve3': state changed from 'online' => 'unknown'",
        *(f"01:00 {crm} service 'vm:10{node}': state changed from 'started' to 'fence'" for node in (1, 2)),
        f"01:00 {crm} node 'pve3': state changed from 'unknown' => 'fence'",
        *(f"02:00 {crm} recover service 'vm:10{node}' from fenced node 'pve3' to node 'pve{node}'" for node in (1, 2)),
        *form_ring("02:01", "1 2", left="4"),
    )
    assert [finding.kind for finding in diagnosis.findings].count("node_vanished") == 2


TIMEOUT = "pve1 corosync[5]: [TOTEM ] A processor failed, forming new configuration."
SEND_FAILED = "00:40 pve1 pmxcfs[4]: [dcdb] crit: cpg_send_message failed: 9"
RECOVERY = (
    "00:00 pve1 pve-ha-crm[7]: node 'pve3': state changed from 'online' => 'unknown'",
    "01:50 pve1 pve-ha-crm[7]: service 'vm:100': state changed from 'started' to 'fence'",
    "02:00 pve1 pve-ha-crm[7]: recover service 'vm:100' from fenced node 'pve3' to node 'pve1'",
    "02:05 pve1 pve-ha-lrm[8]: service status vm:100 started",
)
STATEMENTS = {
    "timed out on pve1. By 10:00:36, node 3": (f"00:10 {TIMEOUT}", *REMOVAL),
    "node 3 had left and rejoined": (*TRIO, *form_ring("00:35", "1 2 3", "3", "3")),
    "no working corosync link to node 2 until 10:00:40": (
        *lose_link("00:00", 1, 2),
        "00:40 pve1 corosync[5]: [KNET  ] rx: host: 2 link: 0 is up",
    ),
    "At 10:00:42, pmxcfs on pve1 finished synchronizing": (
        SEND_FAILED,
        "00:42 pve1 pmxcfs[4]: [dcdb] notice: all data is up to date",
    ),
    "configuration. At 10:02:00, corosync started on pve1": (
        "00:00 pve1 corosync[5]: [MAIN  ] Corosync Cluster Engine exiting with status 8 at main.c:1.",
        f"02:00 pve1 {START}",
    ),
    "stopped cleanly. At 10:05:00, corosync on pve1 failed to start": (
        "00:00 pve1 corosync[5]: [MAIN  ] Node was shut down by a signal",
        "05:00 pve1 corosync[6]: [MAIN  ] Corosync Cluster Engine exiting with status 8 at main.c:1.",
    ),
    "the NIC eno1 on pve1 hung": (
        "00:00 pve1 systemd-logind[2]: Power key pressed short.",
        "00:10 pve1 kernel: e1000e 0000:00:1f.6 eno1: Detected Hardware Unit Hang:",
    ),
    "The downtime is unknown, because a clock might have jumped": sorted(
        (*RECOVERY, "01:40 pve1 pve-ha-crm[7]: loop took too long (95 seconds)")
    ),
    "although pve3 hadn't been fenced yet": (
        *RECOVERY,
        "02:20 pve3 watchdog-mux[3]: client watchdog expired - disable watchdog updates",
    ),
}
UNSUPPORTED = {
    "stopped cleanly": (
        "00:00 pve1 systemd[1]: corosync.service: Failed with result 'exit-code'.",
        "01:10 pve1 systemd[1]: Stopped Corosync Cluster Engine.",
    ),
    "systemctl restart pve-cluster": (*TRIO, *form_ring("00:30", "1 2", left="3"), SEND_FAILED),
    "indicates a failure": (f"00:00 pve1 {START}", "00:01 pve1 corosync[6]: [KNET  ] rx: host: 2 link: 0 is up"),
}


@pytest.mark.parametrize("statement", STATEMENTS)
def test_report_states_what_the_lines_show(statement: str) -> None:
    assert statement in render(diagnose(*STATEMENTS[statement]))


@pytest.mark.parametrize("claim", UNSUPPORTED)
def test_report_omits_what_the_lines_do_not_support(claim: str) -> None:
    assert claim not in render(diagnose(*UNSUPPORTED[claim]))


def test_wait_for_the_token_is_not_plotted_from_a_default_timeout() -> None:
    history = read_history(*TRIO, f"00:30 {TIMEOUT}", *REMOVAL)
    assert not history.data.token_waits.get_peak(0, history.steps[-1].time_ns)


def test_unstable_membership_is_summarized_with_its_link_and_without_each_timeout() -> None:
    lines = [*TRIO]
    for tens in range(6):
        lines += [*lose_link(f"01:{tens}0", 1, 3), f"01:{tens}2 {TIMEOUT}", *form_ring(f"01:{tens}6", "1 2 3")]
    summary = summarize(*lines)
    assert "went down repeatedly" in summary and "stable membership" in summary
    assert "timed out" not in summary


def test_master_that_rejoined_immediately_does_not_explain_its_successor() -> None:
    elected = "pve-ha-crm[7]: status change slave => master"
    start = *TRIO, *form_ring("00:00", "1 2 3", "1 3", node=2), f"00:05 pve1 {elected}"
    removal = *form_ring("00:30", "1 3", left="2"), *form_ring("00:31", "1 2 3", "1 3", "1 3", node=2)
    step = read_history(*start, *removal, f"03:00 pve2 {elected}").steps[-1]
    assert (step.kind, step.causes) == ("master_changed", [])
