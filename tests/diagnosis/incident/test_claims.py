"""Tests that a sentence which combines several findings is true of every node and guest that it names."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.diagnosis import diagnose_logs
from tests.diagnosis.incident.test_evidence import diagnose_text
from tests.diagnosis.random_incidents import EPOCH_S, find_real_downtimes
from tests.sim.runs import seconds
from totemviz.corosync.effects import DaemonExited
from totemviz.diagnosis.incident import Diagnosis, diagnose
from totemviz.diagnosis.incident.report import build_incident_report
from totemviz.diagnosis.incident.timeline_events import derive_timeline_events
from totemviz.diagnosis.report import render_text
from totemviz.export.logfiles import write_logs
from totemviz.replay.logs.guest_outages import find_guest_outages
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, HaSpec, Scenario, build_cluster_conf
from totemviz.sim.world import World
from totemviz.totem.effects import MembershipInstalled
from totemviz.trace import events as ev
from totemviz.units import SECOND

TIMEOUT = (
    "[TOTEM ] A processor failed, forming new configuration: token timed out (3000ms), waiting 3600ms for consensus."
)
NO_QUORUM = "[QUORUM] This node is within the non-primary component and will NOT provide any services."
QUORATE = "[QUORUM] This node is within the primary component and will provide service."


def diagnose_lines(*lines: str) -> Diagnosis:
    """Diagnose corosync lines that are given as `MM:SS HOST MESSAGE`."""
    parts = (line.split(" ", 2) for line in lines)
    return diagnose_text("".join(f"Jan 05 10:{time} {host} corosync[7]:   {text}\n" for time, host, text in parts))


def render(diagnosis: Diagnosis) -> str:
    return " ".join(" ".join(render_text(build_incident_report(diagnosis))).split())


def lose(time: str, host: str, members: str, gone: str) -> list[str]:
    return [
        f"{time} {host} [TOTEM ] A new membership ({members[0]}.{time[:2]}0) was formed. Members left: {gone}",
        f"{time} {host} [TOTEM ] Failed to receive the leave message. failed: {gone}",
        f"{time} {host} [QUORUM] Members[{len(members.split())}]: {members}",
    ]


def simulate(directory: Path, scenario: Scenario, duration_s: int) -> tuple[World, Diagnosis]:
    world = World(scenario, build_cluster_conf(scenario))
    world.run_until(duration_s * SECOND)
    write_logs(world.timeline, directory, EPOCH_S)
    return world, diagnose_logs(*sorted(directory.iterdir()))


def test_symmetric_split_blames_neither_side():
    diagnosis = diagnose_lines(
        "00:01 pve1 [KNET  ] host: host: 2 has no active links",
        "00:01 pve2 [KNET  ] host: host: 1 has no active links",
        *lose("00:07", "pve1", "1", "2"),
        *lose("00:07", "pve2", "2", "1"),
    )
    text = render(diagnosis)
    assert "pve1 had no working corosync link to pve2." in text and "pve2 had no working corosync link to pve1." in text
    assert "equal" not in text and "pve1 and pve2 kept running" not in text
    bodies = [draft.body for draft in derive_timeline_events(diagnosis).drafts]
    assert not [body for body in bodies if isinstance(body, ev.ProblemReported) and body.summary == "unreachable"]


def test_unknown_cluster_size_is_not_called_half():
    lines = lose("00:07", "pve1", "1", "4 5")[:2]
    assert "alf of" not in render(
        diagnose_lines("00:00 pve1 [KNET  ] host: host: 2 (passive) best link: 0 (pri: 1)", *lines)
    )


def test_token_timeout_of_an_earlier_failure_does_not_date_a_later_one():
    diagnosis = diagnose_lines(
        f"00:03 pve1 {TIMEOUT}",
        *lose("00:07", "pve1", "1 2", "3"),
        "00:20 pve1 [TOTEM ] A new membership (1.8) was formed. Members joined: 3",
        "00:20 pve1 [QUORUM] Members[3]: 1 2 3",
        *lose("01:07", "pve1", "1 3", "2"),
    )
    assert "At about 10:00:00, node 3 dropped out" in render(diagnosis)
    assert "At 10:00:20, node 3 rejoined. By 10:01:07, node 2" in render(diagnosis)


def test_wait_for_all_at_a_normal_start_is_not_a_problem():
    diagnosis = diagnose_lines(
        "00:00 pve1 [VOTEQ ] Waiting for all cluster members. Current votes: 1 expected_votes: 2",
        "00:03 pve1 [QUORUM] This node is within the primary component and will provide service.",
    )
    assert "Start the missing node" not in render(diagnosis)


def test_no_split_brain_if_the_other_nodes_have_no_quorum():
    diagnosis = diagnose_lines(
        *lose("00:07", "pve1", "1", "2 3"),
        *lose("00:07", "pve2", "2", "1 3"),
        f"00:07 pve1 {NO_QUORUM}",
        f"00:07 pve2 {NO_QUORUM}",
        "00:40 pve1 [QUORUM] This node is within the primary component and will provide service.",
    )
    assert "two partitions could write" not in render(diagnosis)


def test_status_without_a_member_count_does_not_say_that_the_node_is_alone():
    status = "Votequorum information\nExpected votes: 5\nTotal votes: 2\nQuorum: 3 Activity blocked\n"
    text = render(diagnose_text(status))
    assert "has no quorum" in text and "any other node" not in text


def test_repeated_removals_are_counted_and_the_last_recovery_is_named():
    def rejoin(time: str) -> list[str]:
        joined = f"{time} pve1 [TOTEM ] A new membership (1.{time[:2]}4) was formed. Members joined: 3"
        return [joined, f"{time} pve1 [QUORUM] Members[3]: 1 2 3"]

    lines = ["00:01 pve1 [KNET  ] host: host: 3 has no active links"]
    lines += [
        *lose("00:07", "pve1", "1 2", "3"),
        *rejoin("00:30"),
        *lose("01:07", "pve1", "1 2", "3"),
        *rejoin("01:30"),
    ]
    summary = build_incident_report(diagnose_lines(*lines)).headline
    assert "By 10:01:07, node 3 dropped out" in summary and "in the membership again at 10:01:30" in summary


def test_corosync_that_failed_to_start_is_not_left_running():
    diagnosis = diagnose_lines(
        "00:00 pve1 [MAIN  ] Corosync Cluster Engine 3.1.7 starting up",
        "00:00 pve1 [MAIN  ] Could not open /etc/corosync/authkey: No such file or directory",
    )
    assert any(isinstance(draft.body, DaemonExited) for draft in derive_timeline_events(diagnosis).drafts)


def test_link_that_goes_down_after_a_removal_does_not_date_the_failure():
    diagnosis = diagnose_lines(*lose("00:07", "pve1", "1 3", "2"), "00:07 pve1 [KNET  ] link: host: 2 link: 0 is down")
    bodies = [
        type(draft.body) for draft in sorted(derive_timeline_events(diagnosis).drafts, key=lambda each: each.order)
    ]
    assert bodies.index(ev.NodeSilent) < bodies.index(MembershipInstalled)


def test_two_outputs_of_one_node_do_not_show_a_link_as_both_up_and_down():
    status = (
        "root@pve1:~# corosync-cfgtool -n\nLocal node ID 1, transport knet\nnodeid: 2 reachable\n"
        "   LINK: 0 udp (192.0.2.1->192.0.2.2) enabled {} mtu: 1397\n"
        "   LINK: 1 udp (198.51.100.1->198.51.100.2) enabled connected mtu: 1397\n"
    )
    text = render(diagnose_text(status.format("connected") + status.format("disconnected")))
    assert "is down" in text and "are up" not in text


def test_node_that_gave_up_on_a_message_is_not_called_paused():
    diagnosis = diagnose_lines(
        "00:00 pve3 [TOTEM ] FAILED TO RECEIVE",
        "00:01 pve3 [TOTEM ] A new membership (1.10) was formed. Members joined: 1 2 left: 1 2",
    )
    assert "paused" not in render(diagnosis)


def test_counts_that_differ_between_nodes_are_not_printed_as_a_question_mark():
    lines = [
        f"00:{second:02} {host} [TOTEM ] A new membership (1.{second + 10}) was formed. Members"
        for second in range(0, 16, 4)
        for host in ("pve1", "pve2")
    ]
    assert "pve1 formed 4 new memberships" in render(diagnose_lines(*lines[:-1]))


def format_status(node: int, votes: dict[int, int], expected: int) -> str:
    total, needed = sum(votes.values()), expected // 2 + 1
    members = "".join(f"0x0000000{member} {count} 192.0.2.{member}\n" for member, count in votes.items())
    return (
        f"root@pve{node}:~# pvecm status\nNodes: {len(votes)}\nNode ID: 0x0000000{node}\n"
        f"Quorate: {'Yes' if total >= needed else 'No'}\nExpected votes: {expected}\nTotal votes: {total}\n"
        f"Quorum: {needed}\nNodeid Votes Name\n{members}"
    )


@pytest.mark.parametrize(
    ("text", "statement"),
    [
        (format_status(1, {1: 2, 2: 1, 3: 1}, 4), "all 3 nodes are online"),
        (format_status(1, {1: 1}, 3) + format_status(1, {1: 1, 2: 1, 3: 1}, 3), "all 3 nodes are online"),
        (format_status(1, {1: 1, 2: 1, 3: 1}, 5) + format_status(4, {4: 1, 5: 1}, 5), "in a separate partition"),
        ("quorum OK\nservice vm:101 (pve1, error)\nservice vm:102 (pve1, error)\n", "won't manage vm:101 and vm:102"),
    ],
    ids=["weighted votes", "before and after", "minority of two", "two guests"],
)
def test_status_is_described_correctly(text, statement):
    assert statement in render(diagnose_text(text))


@pytest.mark.slow
def test_restart_of_pmxcfs_is_not_a_failure(tmp_path):
    restart = do.RestartService(at=seconds(40), node=1, process="pmxcfs")
    guests = {"vm:110": 1, "vm:120": 2, "vm:130": 3}
    _, diagnosis = simulate(tmp_path, Scenario(ha=HaSpec(guests=guests), interventions=(restart,)), 60)
    assert "wasn't writable" not in render(diagnosis)


def test_last_survivor_is_not_called_isolated_if_the_logs_of_its_peers_end():
    alone = [f"00:00 pve{node} [QUORUM] Members[1]: {node}" for node in (1, 2, 3)]
    together = [f"00:05 pve{node} [QUORUM] Members[3]: 1 2 3" for node in (1, 2, 3)]
    text = render(diagnose_lines(*alone, *together, *lose("01:07", "pve3", "3", "1 2")))
    assert "pve1 and pve2 dropped out of the cluster" in text


def test_node_that_loses_all_peers_gets_both_explanations():
    assert "nodes 1 and 2 went down together" in render(diagnose_lines(*lose("00:07", "pve3", "3", "1 2")))


@pytest.mark.slow
def test_fencing_after_a_stop_of_the_services_is_not_blamed_on_the_disk(tmp_path):
    stop = do.StopClusterServices(at=seconds(40), node=3)
    _, diagnosis = simulate(tmp_path, Scenario(ha=HaSpec(guests={"vm:130": 3}), interventions=(stop,)), 120)
    text = render(diagnosis)
    assert "corosync on pve3 was stopped cleanly. At" in text and "was fenced" in text and "smartctl" not in text


@pytest.mark.slow
def test_nodes_that_fail_seconds_apart_keep_their_own_times(tmp_path):
    cuts = (do.CutPower(at=seconds(40), node=2), do.CutPower(at=seconds(47), node=4))
    ha = HaSpec(guests={"vm:120": 2, "vm:140": 4})
    world, diagnosis = simulate(tmp_path, Scenario(cluster=ClusterSpec(nodes=5), ha=ha, interventions=cuts), 220)
    summary = build_incident_report(diagnosis).headline
    assert "pve2 dropped out" in summary and "pve4 dropped out" in summary and "pve2 and pve4" not in summary
    assert "vm:120 and vm:140 were down" in summary
    reported = {outage.guest: outage.duration_ns / SECOND for outage in find_guest_outages(diagnosis.history)}
    real = {downtime.guest: downtime.off_s for downtime in find_real_downtimes(world.timeline)}
    assert reported == pytest.approx(real, abs=2)


@pytest.mark.slow
def test_killed_corosync_is_not_reported_as_a_mere_loss_of_quorum(tmp_path):
    kill = do.KillProcess(at=seconds(10), node=2, process="corosync")
    _, diagnosis = simulate(tmp_path, Scenario(interventions=(kill,)), 40)
    assert "corosync on pve2 exited unexpectedly" in build_incident_report(diagnosis).headline


def test_membership_in_the_log_of_a_peer_shows_that_a_node_joined():
    start = "10:00 oak [MAIN  ] Corosync Cluster Engine 3.1.7 starting up"
    joined = "[TOTEM ] A new membership (1.9) was formed. Members joined: 2", "[QUORUM] Members[2]: 1 2"
    earlier, later = ([f"{time} elm {line}" for line in joined] for time in ("05:00", "10:30"))
    assert "whether oak joined" in render(diagnose_lines(*earlier, start))
    assert "whether oak joined" not in render(diagnose_lines(start, *later))


def test_start_of_corosync_does_not_mean_that_the_node_was_down():
    start = "Jan 05 10:00:00 oak corosync[7]:   [MAIN  ] Corosync Cluster Engine 3.1.7 starting up\n"
    history = diagnose_text(start).history
    history.is_excerpt = True
    text = render(diagnose(history))
    assert "or its cluster services started" in text and "was down" not in text


def test_advice_for_a_missing_half_does_not_assume_a_network_failure():
    assert "on nodes 3 and 4 to see whether they went down at that time. If not, check the switches" in render(
        diagnose_lines(*lose("00:07", "pve1", "1 2", "3 4"))
    )


def test_every_logged_exit_of_corosync_is_an_event():
    start, failure = (
        "Corosync Cluster Engine 3.1.7 starting up",
        "Corosync Cluster Engine exiting with status 21 at main.c:707.",
    )
    lines = ("00:00", start), ("01:00", failure), ("03:00", start), ("03:01", failure)
    events = derive_timeline_events(diagnose_lines(*(f"{time} pve1 [MAIN  ] {text}" for time, text in lines)))
    assert sum(isinstance(draft.body, DaemonExited) for draft in events.drafts) == 2


def test_no_link_is_said_to_carry_the_traffic_without_evidence():
    faults = [f"[TOTEM ] Marking ringid {link} interface 10.0.{link}.1 FAULTY" for link in (0, 1)]
    lines = [f"00:07 pve1 {fault}" for fault in faults]
    for text in (render(diagnose_lines(lines[0])), render(diagnose_lines(*lines))):
        assert "marked as faulty" in text and "carried the traffic" not in text


@pytest.mark.parametrize(
    ("problem", "recovery", "advice"),
    [
        (NO_QUORUM, QUORATE, "still has no quorum"),
        ("[MAIN  ] Could not open /etc/corosync/authkey: No such file", "[TOTEM ] Configuring link 0", "What to do"),
    ],
)
def test_problem_that_is_over_gets_no_advice(problem, recovery, advice):
    lines = f"00:07 pve1 {problem}", f"00:30 pve1 {recovery}", f"09:00 pve1 {problem}"
    assert advice in render(diagnose_lines(lines[0]))
    assert advice not in render(diagnose_lines(*lines[:2]))
    assert advice in render(diagnose_lines(*lines))


def test_missed_messages_are_not_blamed_only_on_the_mtu():
    assert "blocks traffic from one node" in render(diagnose_lines("00:00 pve3 [TOTEM ] FAILED TO RECEIVE"))


def test_nodes_are_not_said_to_have_stayed_connected_if_they_split_too():
    text = render(diagnose_lines(*lose("00:07", "pve1", "1", "2 3"), *lose("00:07", "pve2", "2", "1 3")))
    assert "split into partitions" in text and "stayed connected" not in text


def test_member_lists_alone_do_not_show_that_a_departure_was_unexpected():
    text = render(diagnose_lines(f"00:00 pve1 {QUORATE}", "05:00 pve1 [QUORUM] Sync left[1]: 3"))
    assert "node 3 left the membership" in text and "unexpectedly" not in text


def test_pause_that_only_totem_reports_is_not_stated_as_a_fact():
    pause = "00:30 pve1 [TOTEM ] Process pause detected for 1870 ms, flushing membership messages."
    text = render(diagnose_lines("00:00 pve1 [TOTEM ] A new membership (1.9) was formed. Members joined: 2", pause))
    assert "reported a pause" in text and "was paused" not in text


def test_watchdog_warning_gets_one_card():
    diagnosis = diagnose_text("Jan 05 10:00:00 pve1 watchdog-mux[7]: client watchdog is about to expire\n")
    bodies = {type(draft.body) for draft in derive_timeline_events(diagnosis).drafts}
    assert ev.WatchdogWarned in bodies and ev.ProblemReported not in bodies


def test_membership_after_a_restart_does_not_show_that_a_node_was_isolated():
    start = "00:40 pve2 [MAIN  ] Corosync Cluster Engine 3.1.7 starting up"
    alone = "00:40 pve2 [QUORUM] Members[1]: 2"
    text = render(diagnose_lines(*lose("00:07", "pve1", "1 3", "2"), start, alone, *lose("00:55", "pve2", "2", "3")))
    assert "pve2 dropped out" in text and "pve2 was isolated" not in text


def test_ping_result_is_not_summarized_as_a_link_that_went_down():
    output = "root@pve1:~# ping 192.0.2.2\n100 packets transmitted, 80 received, 20% packet loss, time 99ms\n"
    summary = build_incident_report(diagnose_text(output)).headline
    assert "20% of the pings" in summary and "went down" not in summary


def test_recovery_is_named_even_if_a_node_is_stopped_later():
    joined = "[TOTEM ] A new membership (1.84) was formed. Members joined: 3", "[QUORUM] Members[3]: 1 2 3"
    left = "[TOTEM ] A new membership (1.88) was formed. Members left: 2", "[QUORUM] Members[2]: 1 3"
    lines = ["00:01 pve1 [KNET  ] host: host: 3 has no active links", *lose("00:07", "pve1", "1 2", "3")]
    lines += [*(f"00:30 pve1 {text}" for text in joined), *(f"05:00 pve1 {text}" for text in left)]
    assert "in the membership again at 10:00:30" in render(diagnose_lines(*lines))


@pytest.mark.parametrize(("members", "is_split_brain"), [("[1]: 1", True), ("[3]: 1 2 3", False)])
def test_split_brain_needs_a_member_list_without_the_other_nodes(members, is_split_brain):
    lines = [*lose("00:07", "pve1", "1", "2 3"), *lose("00:07", "pve2", "2 3", "1"), f"00:40 pve1 {QUORATE}"]
    assert "two partitions" not in render(diagnose_lines(*lines))
    text = render(diagnose_lines(*lines, f"00:40 pve1 [QUORUM] Members{members}"))
    assert ("two partitions" in text) is is_split_brain
