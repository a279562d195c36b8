"""Tests that the summary, the cards, and the lanes of logs show when a problem ends, and no recovery before that."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.diagnosis.incident.test_claims import NO_QUORUM, QUORATE, TIMEOUT, diagnose_lines, lose, render
from tests.diagnosis.incident.test_evidence import diagnose_text
from tests.diagnosis.incident.test_timeline_events import open_log
from tests.replay.exported_runs import ExportedRun, export_run
from tests.replay.read_back_causes import find_false_claims
from tests.replay.test_exported_wording import simulate
from tests.replay.test_read_back import fold
from tests.replay.test_shown_causes import list_cards
from tests.replay.test_shown_facts import draw_lanes
from totemviz.analysis.history import History
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.diagnosis.incident import Diagnosis
from totemviz.diagnosis.incident.report import build_incident_report
from totemviz.diagnosis.incident.sentences import can_share_time
from totemviz.diagnosis.incident.summary import summarize_incident
from totemviz.diagnosis.incident.timeline_events import build_episodes, derive_timeline_events
from totemviz.diagnosis.report import render_text
from totemviz.narration.headline import render_headline
from totemviz.replay.logs.guest_outages import find_guest_outages
from totemviz.replay.logs.to_timeline import build_log_timeline
from totemviz.session.simulation import Simulation
from totemviz.state.facts import Component, FactKey
from totemviz.state.rings import list_reforming_nodes
from totemviz.trace.events import NO_CAUSE, GuestStopped, LogInterrupted, NodeSilent
from totemviz.units import SECOND


def summarize(run: ExportedRun) -> str:
    assert not find_false_claims(run, run.nodes)
    return run.open_logs(run.nodes).build_report().headline


@pytest.mark.slow
def test_recovery_is_shown_although_another_node_stays_offline() -> None:
    faults = "power_loss node=2 at=10s", "partition nodes=5 at=20s", "heal at=30s", "stop_services node=3 at=37s"
    run = simulate(5, 1, *faults)
    assert re.search(
        r"pve5 lost quorum.*22:13:5\d, pve5 rejoined and regained quorum.*pve3 was stopped", summarize(run)
    )
    inputs = run.open_logs(run.nodes)
    history = History(inputs.timeline)
    history.update()
    states = history.data.lanes[FactKey(2, Component.NETWORK)].states
    assert len({state.labels for state in states if state.is_problem}) == 1, "no link to pve2 comes back"
    assert "stopped" in draw_lanes(inputs.timeline), "the last bar has a label"


@pytest.mark.slow
def test_fencing_is_not_blamed_on_a_loss_of_quorum_that_was_over() -> None:
    run = simulate(3, 80, "partition nodes=3 at=10s", "heal at=28s", "kill node=3 process=pmxcfs at=50s", ha=True)
    summary = summarize(run)
    assert re.search(r"regained quorum. At \S+ pmxcfs wasn't running on pve3. At \S+ pve3 was fenced", summary)
    assert re.match(
        r"At about \S+ pve3 was isolated [^.]+. At \S+ pve3 lost quorum. At \S+ pve3 regained quorum", summary
    )
    assert "pve3 HA lock regained" in list_cards(run.open_logs(run.nodes))


@pytest.mark.slow
def test_lost_qdevice_is_reported_until_quorum_returns() -> None:
    run = simulate(2, 30, "fail_switch duration=20s at=10s", qdevice=True)
    timeline = run.open_logs(run.nodes).timeline
    assert any("failed to reach the QDevice" in render_headline(fold(timeline, event.time_ns)) for event in timeline)
    assert "QDevice" not in render_headline(fold(timeline))


def test_quorum_that_returns_within_the_same_second_was_lost_briefly() -> None:
    lines = *lose("00:07", "pve1", "1", "2"), f"00:07 pve1 {NO_QUORUM}", f"00:07 pve1 {QUORATE}"
    assert "pve1 briefly lost quorum" in render(diagnose_lines(*lines))


def test_summary_says_when_a_link_was_up_again() -> None:
    lines = "00:07 pve1 [KNET  ] link: host: 2 link: 1 is down", "00:19 pve1 [KNET  ] rx: host: 2 link: 1 is up"
    assert "was down. It came back up at 10:00:19." in render(diagnose_lines(*lines))


def test_summary_gives_the_period_of_an_unstable_membership() -> None:
    lines = (f"0{index}:00 pve1 [TOTEM ] A new membership (1.{index}0) was formed. Members" for index in range(1, 6))
    assert "From 10:01:00 until at least 10:05:00, pve1 couldn't form" in render(diagnose_lines(*lines))


def test_logged_steps_of_the_ha_master_are_not_marked_as_inferred() -> None:
    lines = (
        "00:10 pve1 pve-ha-crm[7]: node 'pve3': state changed from 'online' => 'unknown'",
        "01:00 pve1 pve-ha-crm[7]: service 'vm:106': state changed from 'started' to 'fence'",
        "01:00 pve1 pve-ha-crm[7]: node 'pve3': state changed from 'unknown' => 'fence'",
        "02:00 pve1 pve-ha-crm[7]: fencing: acknowledged - got agent lock for node 'pve3'",
        "02:00 pve1 pve-ha-crm[7]: recover service 'vm:106' from fenced node 'pve3' to node 'pve2'",
        "02:00 pve1 pve-ha-crm[7]: service 'vm:106': state changed from 'fence' to 'started'  (node = pve2)",
    )
    timeline = build_log_timeline(derive_timeline_events(diagnose_text("".join(f"Jan 05 10:{x}\n" for x in lines))))
    lanes = draw_lanes(timeline)
    assert "assigned to pve2" in lanes
    assert "≈ 10:02:00" not in lanes


@pytest.mark.slow
def test_pmxcfs_that_notices_a_restart_of_corosync_late_reports_no_failure() -> None:
    faults = "stall_disk node=3 duration=30s at=10s", "restart_service node=3 process=corosync at=20s"
    run = simulate(3, 32, *faults, ha=True)
    assert "exited" not in summarize(run)
    assert "no quorum" not in render_headline(fold(run.open_logs(run.nodes).timeline))


def test_membership_lane_is_not_healthy_while_the_synchronization_hangs() -> None:
    diagnosis = diagnose_text(
        "Jan 05 10:00:00 pve1 corosync[7]:   [QUORUM] Sync members[2]: 1 2\n"
        "Jan 05 10:00:00 pve1 corosync[7]:   [TOTEM ] A new membership (1.8) was formed. Members joined: 2\n"
        "Jan 05 10:00:19 pve1 pmxcfs[8]: [status] notice: cpg_send_message retry 90\n"
    )
    assert "synchroniz" in draw_lanes(build_log_timeline(derive_timeline_events(diagnosis))).partition("membership")[2]


def test_node_that_has_only_just_joined_a_minority_was_not_isolated() -> None:
    diagnosis = diagnose_lines(
        "00:07 pve3 [TOTEM ] A new membership (2.8) was formed. Members joined: 2 left: 1 4 5",
        "00:07 pve3 [TOTEM ] Failed to receive the leave message. failed: 1 4 5",
        "00:07 pve3 [QUORUM] Members[2]: 2 3",
    )
    assert [finding.nodes for finding in diagnosis.events if finding.kind == "split"] == [("pve3",)]


def test_storm_of_memberships_is_not_a_pause() -> None:
    lines = (
        f"00:07 pve1 [TOTEM ] A new membership (1.{seq}0) was formed. Members joined: 2 3 left: 2 3" for seq in "123"
    )
    assert all(finding.kind != "process_not_scheduled" for finding in diagnose_lines(*lines).events)


def test_summary_gives_the_time_of_a_later_start_of_corosync() -> None:
    diagnosis = diagnose_lines(
        "00:07 pve1 [MAIN  ] Corosync Cluster Engine exiting normally",
        "00:30 pve1 [MAIN  ] Corosync Cluster Engine 3.1.7 starting up",
    )
    assert "stopped cleanly and started again at 10:00:30" in render(diagnosis)


def test_rejoin_just_before_a_stop_is_not_placed_after_it() -> None:
    diagnosis = diagnose_lines(
        *lose("00:07", "pve1", "1 2", "3"),
        "00:30.100 pve1 [TOTEM ] A new membership (1.a0) was formed. Members joined: 3",
        "00:30.100 pve1 [QUORUM] Members[3]: 1 2 3",
        "00:30.200 pve1 [TOTEM ] A new membership (1.a4) was formed. Members left: 3",
        "00:30.200 pve1 [QUORUM] Members[2]: 1 2",
        "00:30.200 pve1 [MAIN  ] Completed service synchronization, ready to provide service.",
    )
    summary = build_incident_report(diagnosis).headline
    assert re.search(r"node 3 rejoined\. corosync on node 3 was probably stopped cleanly\.$", summary)


@pytest.mark.slow
def test_summary_names_a_removal_that_precedes_the_fencing() -> None:
    run = simulate(3, 80, "pause node=1 duration=90s at=10s", ha=True)
    assert re.match(r"At about \S+ pve1 dropped out .*pve1 was (probably )?fenced", summarize(run))


@pytest.mark.slow
def test_isolation_of_one_node_does_not_explain_that_the_others_lose_the_qdevice() -> None:
    run = simulate(4, 15, "qdevice_power at=17s", "partition nodes=1 at=23.7s", qdevice=True)
    history = History(run.open_logs(run.nodes).timeline)
    history.update()
    losses = [step for step in history.steps if step.kind == "finding:qdevice_unreachable"]
    assert {node for step in losses if not step.causes for node in step.nodes} >= {2, 3, 4}


@pytest.mark.slow
def test_reboot_does_not_begin_a_second_qdevice_outage() -> None:
    run = simulate(2, 120, "qdevice_power at=17s", "shutdown node=2 reboot=true at=45s", qdevice=True, ha=True)
    inputs = run.open_logs(run.nodes)
    history = History(inputs.timeline)
    history.update()
    assert sum(step.kind == "finding:qdevice_unreachable" for step in history.steps) == 1
    first, second = re.findall(r"had been missing since ([\d:]+)", inputs.build_report().headline)
    assert first == second


@pytest.mark.slow
def test_reboot_does_not_explain_the_downtime_after_the_node_is_back() -> None:
    faults = "shutdown node=1 reboot=true at=13s", "power_loss node=3 at=41s"
    run = export_run(ClusterOptions(nodes=4, ha=True, fault=faults, seed=5076), 240)
    report = " ".join(" ".join(render_text(run.open_logs(run.nodes).build_report())).split())
    assert re.search(
        r"vm:110 was down for [^.]*\. [^.]* continued for about 2 min \d+ s after the node was back", report
    )
    assert "while pve1 was shut down" not in report and "was back. This is normal" not in report


def test_node_that_only_rejoins_the_database_group_stays_without_quorum() -> None:
    lines = (
        "00:00 pve2 pmxcfs[2]: [dcdb] notice: members: 2/2, 4/4",
        "00:00 pve2 pmxcfs[2]: [status] notice: members: 2/2, 4/4",
        "00:00 pve4 pmxcfs[4]: [dcdb] notice: members: 2/2, 4/4",
        "00:00 pve4 pmxcfs[4]: [status] notice: node lost quorum",
        "00:07 pve2 pmxcfs[2]: [dcdb] notice: members: 2/2",
        "00:07 pve2 pmxcfs[2]: [dcdb] notice: members: 2/2, 4/4",
        "00:07 pve4 pmxcfs[4]: [dcdb] notice: members: 2/2, 4/4",
        "00:27 pve2 pmxcfs[2]: [status] notice: members: 1/1, 2/2, 3/3, 4/4, 5/5",
        "00:27 pve4 pmxcfs[4]: [status] notice: node has quorum",
    )
    diagnosis = diagnose_text("".join(f"Jan 05 10:{line}\n" for line in lines))
    timeline = build_log_timeline(derive_timeline_events(diagnosis))
    assert not any(isinstance(event.body, LogInterrupted) for event in timeline)


@pytest.mark.slow
@pytest.mark.parametrize("is_simulated", [False, True])
def test_start_of_a_frozen_guest_follows_from_the_takeover_that_it_waited_for(is_simulated: bool) -> None:
    faults = "shutdown node=3 reboot=true at=14s", "power_loss node=1 at=45s"
    options = ClusterOptions(nodes=4, ha=True, fault=faults, seed=5583)
    if is_simulated:
        simulation = Simulation(*build_scenario(options))
        simulation.advance(170 * SECOND)
        history = History(simulation.timeline)
    else:
        history = History(export_run(options, 170).open_logs([1, 2, 3, 4]).timeline)
    history.update()
    start = [step for step in history.steps if "vm:130" in step.guests][-1]
    assert "master_changed" in [cause.kind for cause in start.causes]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("nodes", "faults", "is_normal"),
    [
        (4, ("shutdown node=3 reboot=true at=14s",), True),
        (4, ("shutdown node=3 reboot=true at=14s", "power_loss node=1 at=45s"), False),
        (5, ("shutdown node=3 reboot=true at=34s", "power_loss node=1 at=24s"), False),
        (5, ("power_loss node=3 at=14s",), True),
        (5, ("power_loss node=3 at=14s", "power_loss node=1 at=30s"), False),
    ],
)
def test_downtime_is_not_normal_if_the_loss_of_the_master_prolonged_it(
    nodes: int, faults: tuple[str, ...], is_normal: bool
) -> None:
    run = export_run(ClusterOptions(nodes=nodes, ha=True, fault=faults, seed=5583), 240)
    report = " ".join(" ".join(render_text(run.open_logs(run.nodes).build_report())).split())
    downtime = next(item for item in report.split(" - ") if item.startswith("vm:130 was down"))
    assert (" normal" in downtime.partition(" Evidence ")[0]) == is_normal


def form(time: str, members: str, change: str = "", host: str = "pve1") -> list[str]:
    """Return the lines of a membership that finishes synchronizing."""
    return [
        f"{time} {host} [TOTEM ] A new membership (1.{time.replace(':', '')}) was formed. Members {change}".strip(),
        f"{time} {host} [QUORUM] Members[{len(members.split())}]: {members}",
        f"{time} {host} [MAIN  ] Completed service synchronization, ready to provide service.",
    ]


def diagnose_journal(*lines: str) -> Diagnosis:
    """Like `diagnose_lines`, but a message can also begin with the name of another program."""
    return diagnose_text(
        "".join(f"Jan 05 10:{re.sub(r'(?<=pve.) (?=.[A-Z])', ' corosync[7]: ', each)}\n" for each in lines)
    )


PAUSE = (
    "[MAIN  ] Corosync main process was not scheduled for {}000.0000 ms (threshold is 2400.0000 ms). "
    "Consider token timeout increase."
)
START, STOP = "[MAIN  ] Corosync Cluster Engine 3.1.9 starting up", "[MAIN  ] Corosync Cluster Engine exiting normally"
WARNING = "watchdog-mux[3]: client (PID 9) watchdog is about to expire"
RESET = "kernel: softdog: Initiating system reboot"
STATUS, GROUP, CRM = "pmxcfs[5]: [status] notice:", "pmxcfs[5]: [dcdb] notice: members:", "pve-ha-crm[6]:"
ISOLATION = [*lose("00:07", "pve1", "1", "2 3"), f"00:07 pve1 {NO_QUORUM}"]
SUMMARIES = {
    "All 3 known nodes formed a new membership at 10:00:05": [f"00:03 pve1 {TIMEOUT}", *form("00:05", "1 2 3")],
    "stable membership.* were in the membership again at 10:00:40": [
        *(line for second in range(10, 40, 5) for line in form(f"00:{second}", "1 2")),
        *form("00:40", "1 2 3", "joined: 3"),
    ],
    "treated pve3 as failed.* were in the membership again at 10:02:00": [
        f"01:00 pve1 {CRM} node 'pve3': state changed from 'unknown' => 'fence'",
        *form("02:00", "1 2 3", "joined: 3"),
    ],
    "node 3 dropped out of the cluster and later rejoined.* node 3 dropped out": [
        f"00:00 pve1 {GROUP} 1/5, 2/5, 3/5",
        *lose("00:07", "pve1", "1 2", "3"),
        *form("00:20", "1 2 3", "joined: 3"),
        f"00:20 pve1 {GROUP} 1/5, 2/5, 3/5",
        *lose("01:07", "pve1", "1 2", "3"),
    ],
    "At 10:00:30, node 2 rejoined": [
        f"00:00 pve1 {START}",
        *lose("00:20", "pve1", "1", "2"),
        *form("00:30", "1 2", "joined: 2"),
    ],
    "Separately, by 10:30:07, node 3 dropped out": [
        *ISOLATION,
        *form("00:20", "1 2 3", "joined: 2 3"),
        f"00:20 pve1 {QUORATE}",
        *lose("30:07", "pve1", "1 2", "3"),
    ],
    "At 10:40:00, corosync on pve1 was stopped": [*ISOLATION, f"40:00 pve1 {STOP}"],
    "At 10:01:00, pve1 lost quorum": [
        f"{time} pve1 {STATUS} node {verb} quorum"
        for time, verb in (("00:00", "lost"), ("00:20", "has"), ("01:00", "lost"), ("01:20", "has"))
    ],
    "By 10:00:30, pve1 regained quorum": [
        f"00:00 pve1 {CRM} status change slave => wait_for_quorum",
        f"00:30 pve1 {CRM} status change wait_for_quorum => slave",
    ],
    "wasn't writable.* At 10:00:30, pve1 regained quorum": [
        "00:00 pve1 pmxcfs[5]: [dcdb] crit: received write while not quorate - trigger resync",
        f"00:30 pve1 {STATUS} node has quorum",
    ],
    "pve1 was stopped cleanly and started again": [f"00:00 pve1 {STOP}", f"00:20 pve1 {START}", f"00:30 pve2 {STOP}"],
    "started on pve1. At 10:05:00, corosync on pve1 was stopped": [
        f"00:00 pve1 {STOP}",
        f"02:00 pve1 {START}",
        f"05:00 pve1 {STOP}",
    ],
    "^At 10:02:00, node 3 joined": [f"00:00 pve1 {START}", *form("02:00", "1 2 3", "joined: 3"), f"05:00 pve1 {STOP}"],
    "don't show why node 3 left": [*form("00:07", "1 2", "left: 3")[:2], f"05:00 pve1 {GROUP} 1/5, 2/5"],
    "^At 10:00:00, corosync on pve1 was stopped.* watchdog": [f"00:00 pve1 {STOP}", f"00:45 pve1 {WARNING}"],
    "membership. At about 10:00:47, corosync on pve1 was paused for up to 13 s. At 10:01:00, pve1 was fenced": [
        f"00:15 pve1 {PAUSE.format(12)}",
        *form("00:17", "1 2"),
        f"01:00 pve1 {PAUSE.format(13)}",
        f"01:00 pve1 {RESET}",
    ],
    "was paused.* formed a new membership.* missed a reply from the QNetd host": [
        f"00:15 pve1 {PAUSE.format(12)}",
        *form("00:17", "1 2 3"),
        "00:24 pve1 corosync-qdevice[8]: Server didn't send echo reply message on time",
        *lose("01:07", "pve1", "1 2", "3"),
    ],
    "paused for up to 5.0 s, so pve1 temporarily dropped out": [
        f"00:15 pve1 {PAUSE.format(5)}",
        "00:17 pve1 [TOTEM ] A new membership (1.8) was formed. Members joined: 2 3 left: 2 3",
        "00:17 pve1 [TOTEM ] Failed to receive the leave message. failed: 2 3",
        "00:17 pve1 [QUORUM] Members[3]: 1 2 3",
    ],
    "pve3 dropped out": [
        *form("00:00", "3", host="pve3"),
        *lose("01:07", "pve1", "1 2", "3"),
        f"01:45 pve3 {WARNING}",
        f"02:00 pve2 {RESET}",
    ],
}


@pytest.mark.parametrize("pattern", SUMMARIES)
def test_summary_includes_each_failure_and_its_end(pattern: str) -> None:
    summary = build_incident_report(diagnose_journal(*SUMMARIES[pattern])).headline
    assert re.search(pattern, summary), summary


def test_guest_of_an_absent_peer_is_not_counted_as_down_with_the_fenced_node() -> None:
    start = (
        "03:00 pve1 pve-ha-lrm[9]: starting service vm:130",
        "03:02 pve1 pve-ha-lrm[9]: service status vm:130 started",
    )
    for members, count in (("1 2 3", 1), ("1 2", 0)):
        lines = *ISOLATION, f"01:10 pve1 {RESET}", *form("02:10", members, f"joined: {members[2:]}"), *start
        assert len(find_guest_outages(diagnose_journal(*lines).history)) == count


@pytest.mark.slow
def test_quiet_node_is_a_member_until_it_loses_power() -> None:
    run = simulate(3, 6, "power_loss node=3 at=20s", "restart node=3 at=30s", ha=True)
    assert fold(run.open_logs(run.nodes).timeline, 18 * SECOND).nodes[3].members == (1, 2, 3)
    cards = str(list_cards(run.open_logs([3])))
    assert "pve3 booted" in cards and "rebooted or" not in cards


def test_membership_in_two_logs_has_not_formed_repeatedly(tmp_path: Path) -> None:
    lines = [*form("00:00", "1 2"), *form("00:00", "1 2", host="pve2"), f"05:00 pve1 {TIMEOUT}"]
    lines += [*form("05:02", "1 2"), *form("05:02", "1 2", host="pve2")]
    parts = enumerate(line.split(" ", 2) for line in lines)
    dated = (f"10:{time}.{index:03}+00:00 {host} corosync[7]: {text}" for index, (time, host, text) in parts)
    assert not list_reforming_nodes(fold(open_log(tmp_path, *dated).timeline), 303 * SECOND)


def test_hung_nic_is_named_in_the_format_of_newer_kernels(tmp_path: Path) -> None:
    line = (
        "10:00:00+00:00 pve1 kernel: igc 0000:01:00.0 eno2: NETDEV WATCHDOG: CPU: 1: transmit queue 0 timed out 5000 ms"
    )
    assert "eno2" in render_headline(fold(open_log(tmp_path, line).timeline))


def test_requested_stop_is_clean_even_if_the_log_ends_with_the_membership(tmp_path: Path) -> None:
    lines = "[CFG   ] Node 3 was shut down by sysadmin", "[TOTEM ] A new membership (1.8) was formed. Members left: 3"
    inputs = open_log(tmp_path, *(f"10:00:00+00:00 pve1 corosync[7]: {line}" for line in lines))
    assert "node 3 left cleanly" in list_cards(inputs)


def test_failed_write_is_not_blamed_on_a_later_exit_on_another_node() -> None:
    exited = "systemd[1]: corosync.service: Main process exited, code={}"
    diagnosis = diagnose_journal(
        "00:00 pve2 pmxcfs[5]: [database] crit: commit transaction failed: disk I/O error",
        f"00:40 pve1 {exited.format('killed, status=11/SEGV')}",
        "00:44 pve1 pmxcfs[5]: [dcdb] crit: received write while not quorate - trigger resync",
        f"00:47 pve2 {exited.format('exited, status=21/n/a')}",
    )
    (blocked,) = (each for each in diagnosis.events if each.kind == "pmxcfs_blocked")
    assert {each.writer for each in diagnosis.graph.trace_causes(blocked)} == {"pve1"}


def test_guest_outage_does_not_begin_with_a_removal_that_was_over() -> None:
    diagnosis = diagnose_journal(
        *form("00:00", "3", host="pve3"),
        *lose("01:07", "pve1", "1 2", "3"),
        *form("01:10", "1 2 3", "joined: 3"),
        f"02:30 pve1 {CRM} node 'pve3': state changed from 'online' => 'unknown'",
        f"04:30 pve1 {CRM} recover service 'vm:130' from fenced node 'pve3' to node 'pve2'",
    )
    (outage,) = find_guest_outages(diagnosis.history)
    assert outage.recovered_ns - outage.since_ns < 140 * SECOND


def test_headline_does_not_doubt_a_reset_that_a_peer_confirms() -> None:
    expiry = "01:00 pve3 watchdog-mux[4]: client watchdog expired - disable watchdog updates"
    diagnosis = diagnose_journal(*form("00:00", "3", host="pve3"), expiry, *lose("01:18", "pve1", "1 2", "3"))
    assert "pve3 was fenced" in render_headline(fold(build_log_timeline(derive_timeline_events(diagnosis))))


def test_node_with_flapping_links_does_not_blame_its_last_peer() -> None:
    down, up = "[KNET  ] link: host: {} link: 0 is down", "[KNET  ] rx: host: {} link: 0 is up"
    changes = (3, down, 3), (6, down, 2), (7, up, 3), (10, up, 2), (12, down, 3)
    links = (f"01:{second:02} pve1 {text.format(peer)}" for second, text, peer in changes)
    lines = *form("00:00", "1 2 3 4"), *lose("01:02", "pve1", "1 2", "3 4"), *links, *lose("01:13", "pve1", "1", "2")
    group = "pve1 pmxcfs[5]: [dcdb] notice: members: 1/5, 2/"
    lines = f"00:00 {group}6", *lines, *form("03:00", "1 2", "joined: 2"), f"03:01 {group}7"  # The peer reboots later.
    drafts = derive_timeline_events(diagnose_journal(*lines)).drafts
    assert not any(isinstance(each.body, NodeSilent) and each.node == 2 for each in drafts)


def test_recoveries_that_are_seconds_apart_have_their_own_times() -> None:
    lines = *form("00:00", "1 2 3"), *form("01:00", "1 2 3 4", "joined: 4"), *form("01:04", "1 2 3 4 5", "joined: 5")
    assert not can_share_time(*(each for each in diagnose_journal(*lines).events if each.kind == "node_joined"))


def test_missed_qdevice_reply_is_no_outage_although_another_node_is_offline() -> None:
    missed = "01:11 pve1 corosync-qdevice[8]: Server didn't send echo reply message on time"
    lines = *form("00:00", "1 2 3 4"), *lose("01:07", "pve1", "1", "2 3 4"), *form("01:10", "1 2 3", "joined: 2 3")
    assert "missed_reply" in {each.case for each in diagnose_journal(*lines, missed).events}


def test_summary_says_that_an_id_and_a_name_might_be_one_node() -> None:
    recovery = f"03:10 pve1 {CRM} recover service 'vm:140' from fenced node 'pve4' to node 'pve2'"
    missed = (f"01:10 pve1 {CRM} node 'pve{node}': state changed from 'online' => 'unknown'" for node in (4, 5))
    diagnosis = diagnose_journal(*form("00:00", "1 2 3 4 5"), *lose("01:07", "pve1", "1 2 3", "4 5"), *missed, recovery)
    assert "Node 4 might be pve4." in summarize_incident(diagnosis)


def test_failed_database_write_is_not_moved_before_an_earlier_loss_of_the_ha_lock() -> None:
    diagnosis = diagnose_journal(
        "00:10 pve1 pve-ha-lrm[9]: status change active => lost_agent_lock",
        "00:40 pve1 pmxcfs[5]: [database] crit: commit transaction failed: database or disk is full",
        "01:00 pve1 watchdog-mux[4]: client watchdog expired - disable watchdog updates",
    )
    (fault,) = (each for each in diagnosis.events if each.kind == "disk_fault")
    assert [each.time_ns for each in build_episodes(diagnosis).by_finding[fault]] == [fault.time_ns]


@pytest.mark.slow
def test_timeout_after_the_addition_of_a_node_is_only_assumed_before_it() -> None:
    run = simulate(3, 8, "add_node at=16s", "power_loss node=3 at=24s")
    assert run.open_logs(run.nodes).timeline[0].inferred


def test_guest_that_might_be_down_does_not_imply_that_its_node_is_silent() -> None:
    timeline = build_log_timeline(derive_timeline_events(diagnose_journal(*form("00:00", "1"))))
    timeline.append(SECOND, 1, NO_CAUSE, GuestStopped("vm:110", "unreachable"), inferred=True)
    assert "VM 110 on pve1 might be down from this point on" in render_headline(fold(timeline))


def form_ring(time: str, seq: int, members: str, change: str = "") -> list[str]:
    prefix = f"10:{time}+00:00 pve1 corosync[7]: "
    return [
        f"{prefix}[TOTEM ] A new membership (1.{seq}) was formed. Members {change}",
        *([f"{prefix}[TOTEM ] Failed to receive the leave message. failed:{change[5:]}"] if "left" in change else []),
        f"{prefix}[QUORUM] Members[{len(members.split())}]: {members}",
        f"{prefix}[MAIN  ] Completed service synchronization, ready to provide service.",
    ]


def test_an_earlier_isolation_is_not_part_of_the_flapping_of_one_link(tmp_path: Path) -> None:
    down = "10:{}+00:00 pve1 corosync[7]: [KNET  ] link: host: {} link: 0 is down".format
    lines = [*form_ring("00:00", 1, "1 2 3"), down("01:00", 2), down("01:00", 3)]
    lines += form_ring("01:06", 2, "1", "left: 2 3") + form_ring("01:15", 3, "1 2 3", "joined: 2 3")
    findings = open_log(tmp_path, *lines, down("01:40", 3), down("01:50", 3)).diagnosis.events
    assert [each.values["times"] for each in findings if each.kind == "link_flapping"] == [2]


def test_retries_during_a_membership_change_blame_no_node(tmp_path: Path) -> None:
    retries = [f"10:01:0{n}+00:00 pve1 pmxcfs[8]: [dcdb] notice: cpg_send_message retry {n}0" for n in (1, 2, 3, 4)]
    change = [*form_ring("01:00", 2, "1 2", "left: 3")[:2], *retries, *form_ring("01:05", 2, "1 2")[1:]]
    assert "writes on pve1 are delayed" not in list_cards(open_log(tmp_path, *form_ring("00:00", 1, "1 2 3"), *change))


def test_a_short_pause_leads_to_the_membership_that_follows_it(tmp_path: Path) -> None:
    pause = (
        "10:01:00+00:00 pve1 corosync[7]: [MAIN  ] Corosync main process was not scheduled (@1772445660000) for "
        "2959.0000 ms (threshold is 2920.0000 ms). Consider token timeout increase."
    )
    inputs = open_log(tmp_path, *form_ring("00:00", 1, "1 2 3"), pause, *form_ring("01:03", 2, "1 2 3"))
    assert "and then a new membership formed" in summarize_incident(inputs.diagnosis)
    history = History(inputs.timeline)
    history.update()
    stall, membership = history.steps
    assert membership.causes == [stall]
    assert membership.is_recovery


def test_all_nodes_rejoin_if_none_of_them_was_in_a_majority(tmp_path: Path) -> None:
    lines = form_ring("00:00", 1, "1 2 3") + form_ring("01:00", 2, "1", "left: 2 3")
    lines += form_ring("01:30", 3, "1 2", "joined: 2") + form_ring("01:30", 4, "1 2 3", "joined: 3")
    assert "3 nodes rejoined" in list_cards(open_log(tmp_path, *lines))
