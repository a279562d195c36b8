"""Tests that the report and the cards of logs keep two faults apart, and don't let one of them hide the other."""

import re

import pytest

from tests.analysis.histories import list_arrows
from tests.diagnosis.incident.test_claims import render
from tests.replay.exported_runs import ExportedRun, choose_options, export_run
from tests.replay.read_back_causes import find_false_claims
from tests.replay.test_log_claims import ISOLATION, QUORATE_PAIR, SYNCED, diagnose, read_history, replay
from tests.replay.test_read_back import fold
from tests.replay.test_shown_facts import draw_cluster, draw_lanes
from totemviz.analysis.causal_chain import explain_event
from totemviz.analysis.history import History
from totemviz.analysis.history.lane_wording import describe_change
from totemviz.api.scenario_builder import ClusterOptions
from totemviz.diagnosis.incident.summary import summarize_incident
from totemviz.narration.headline import select_statements
from totemviz.narration.statements import quorum, ring, watchdog
from totemviz.replay.logs.guest_outages import find_guest_outages
from totemviz.state.cluster import ClusterState
from totemviz.state.facts import Component, FactKey, Status
from totemviz.state.host_status import are_renewals_in_doubt
from totemviz.state.rings import find_linked_peers
from totemviz.state.watchdog import WatchdogState, read_watchdog
from totemviz.trace.events import might_be_older
from totemviz.units import SECOND

pytestmark = pytest.mark.slow

COROSYNC = "pve1 corosync[5]:"
PEER = "pve3 corosync[7]:"
PEER_ISOLATED = (
    f"00:00 {COROSYNC} [QUORUM] Members[3]: 1 2 3",
    f"00:00 {PEER} [QUORUM] Members[3]: 1 2 3",
    f"00:10 {PEER} [QUORUM] Sync members[1]: 3",
    f"00:10 {PEER} [TOTEM ] A new membership (3.10) was formed. Members left: 1 2",
    f"00:10 {PEER} [TOTEM ] Failed to receive the leave message. failed: 1 2",
)


def export(count: int, after_s: int, *faults: str, has_qdevice: bool = False) -> ExportedRun:
    return export_run(ClusterOptions(nodes=count, qdevice=has_qdevice, ha=True, fault=faults, seed=1), after_s)


def list_cards(run: ExportedRun, node: int) -> list[str]:
    history = History(run.open_logs([node]).timeline)
    history.update()
    return [" ".join(history.describe(step)) for step in history.steps]


def list_removal(time: str, ring: str, members: str, node: int, writer: str = COROSYNC) -> list[str]:
    return [
        f"{time} {writer} [QUORUM] Sync members[{len(members.split())}]: {members}",
        f"{time} {writer} [TOTEM ] A new membership ({ring}) was formed. Members left: {node}",
        f"{time} {writer} [TOTEM ] Failed to receive the leave message. failed: {node}",
    ]


def test_failed_commit_after_a_restart_has_a_card_and_a_time() -> None:
    lines = (
        "00:10 pve1 pmxcfs[9]: [database] crit: commit transaction failed: ",
        "00:12 pve1 pmxcfs[9]: [database] crit: commit transaction failed: ",
        "00:20 pve3 pmxcfs[7]: [status] notice: node lost quorum",
        "02:00 pve1 corosync[6]: [MAIN  ] Corosync Cluster Engine 3.1.7 starting up",
        "02:05 pve1 pmxcfs[8]: [database] crit: commit transaction failed: ",
    )
    first_ns, second_ns = (step.time_ns for step in read_history(*lines).steps if step.kind == "finding:disk_fault")
    assert second_ns - first_ns == 115 * SECOND
    assert "between 10:00:10 and 10:02:05" in summarize_incident(diagnose(*lines))


def test_node_that_loses_all_peers_is_not_said_to_have_its_link_down() -> None:
    history = read_history(
        f"00:00 {COROSYNC} [QUORUM] Members[3]: 1 2 3",
        *(f"00:10 {COROSYNC} [KNET  ] link: host: {peer} link: 0 is down" for peer in (2, 3)),
        *(f"00:10 {COROSYNC} [KNET  ] host: host: {peer} has no active links" for peer in (2, 3)),
    )
    *_, change = (change for change in history.data.facts.changes if change.key == (1, Component.NETWORK))
    labels = describe_change(change, history.data.format_nodes, is_total_unknown=True, is_recording=True).labels
    assert labels == ("knet link to nodes 2, 3 down", "no contact with nodes 2, 3", "peers lost")


@pytest.mark.parametrize("millisecond", [462, 463, 467])
def test_vote_that_arrived_immediately_is_not_awaited_until_a_later_outage(millisecond: int) -> None:
    diagnosis = diagnose(
        *QUORATE_PAIR,
        f"00:41.{millisecond} {COROSYNC} [VOTEQ ] waiting for quorum device Qdevice poll (but maximum for 30000 ms)",
        f"00:41.{millisecond} {COROSYNC} [MAIN  ] Completed service synchronization, ready to provide service.",
        "01:25 pve1 corosync-qdevice[2]: Server didn't send echo reply message on time",
    )
    assert [finding.case for finding in diagnosis.events if finding.kind == "qdevice_unreachable"] == [""]


def test_watchdog_error_does_not_explain_the_failure_of_a_peer() -> None:
    diagnosis = diagnose(
        f"00:00 {COROSYNC} [QUORUM] Members[3]: 1 2 3",
        "00:05 pve1 pve-ha-crm[8]: ERROR: unable to open watchdog socket - Connection refused",
        *list_removal("00:20", "1.10", "1 2", 3),
    )
    (removal,) = (finding for finding in diagnosis.events if finding.kind == "node_vanished")
    assert not diagnosis.graph.find_causes(removal)


def test_clean_leave_is_dated_by_its_links_if_another_failure_delayed_the_membership() -> None:
    lines = (
        f"00:00 {COROSYNC} [QUORUM] Members[4]: 1 2 3 4",
        f"00:10 {COROSYNC} [KNET  ] host: host: 4 has no active links",
        f"02:00 {COROSYNC} [TOTEM ] A new membership (1.10) was formed. Members left: 3 4",
        f"02:00 {COROSYNC} [TOTEM ] Failed to receive the leave message. failed: 3",
    )
    summary, lane = summarize_incident(diagnose(*lines)), read_history(*lines).data.lanes[4, Component.COROSYNC]
    assert lane.get_state(30 * SECOND).fact.status is Status.STOPPED
    assert "t 10:00:10, corosync on node 4 was probably stopped cleanly" in summary


@pytest.mark.parametrize(("exit_time", "has_restarted"), [("00:10", False), ("00:30", True)])
def test_pmxcfs_that_exited_before_a_removal_does_not_show_a_restart(exit_time: str, has_restarted: bool) -> None:
    lines = (
        f"00:00 {COROSYNC} [QUORUM] Members[3]: 1 2 3",
        "00:00 pve1 pmxcfs[9]: [dcdb] notice: members: 1/9, 2/20, 3/30",
        f"{exit_time} pve1 pmxcfs[9]: [dcdb] notice: members: 1/9, 2/20",
        f"00:30 {COROSYNC} [TOTEM ] A new membership (1.10) was formed. Members left: 3",
        f"00:30 {COROSYNC} [TOTEM ] Failed to receive the leave message. failed: 3",
        "02:00 pve1 pmxcfs[9]: [dcdb] notice: members: 1/9, 2/20, 3/31",
    )
    (finding,) = (each for each in diagnose(*sorted(lines)).events if each.kind == "node_vanished")
    assert (finding.case == "crashed") == has_restarted


def test_card_of_a_long_shutdown_says_that_it_shows_the_beginning() -> None:
    lines = (
        "00:00 pve1 systemd-logind[3]: System is rebooting.",
        f"01:50 {COROSYNC} [MAIN  ] Node was shut down by a signal",
        f"01:50 {COROSYNC} [MAIN  ] Corosync Cluster Engine exiting normally",
    )
    assert "10:01:50" in summarize_incident(diagnose(*lines))
    assert "begins shutdown" in draw_lanes(replay(*lines))


def test_paused_node_does_not_blame_its_last_peer() -> None:
    summary = summarize_incident(
        diagnose(
            *QUORATE_PAIR,
            f"01:00 {COROSYNC} [MAIN  ] Corosync main process was not scheduled (@1) for 52113.0060 ms (threshold is "
            "2500.0000 ms). Consider token timeout increase.",
            f"01:00 {COROSYNC} [QUORUM] Sync members[1]: 1",
            f"01:00 {COROSYNC} [TOTEM ] A new membership (1.10) was formed. Members left: 2",
            f"01:00 {COROSYNC} [TOTEM ] Failed to receive the leave message. failed: 2",
        )
    )
    assert "was paused for up to 52 s" in summary
    assert "lost contact" not in summary


def test_clean_leave_soon_after_a_failure_is_not_a_link_problem() -> None:
    diagnosis = diagnose(
        f"00:00 {COROSYNC} [QUORUM] Members[5]: 1 2 3 4 5",
        f"00:14 {COROSYNC} [TOTEM ] Token has not been received in 2531 ms",
        f"00:19 {COROSYNC} [TOTEM ] A new membership (1.10) was formed. Members left: 5",
        f"00:19 {COROSYNC} [TOTEM ] Failed to receive the leave message. failed: 5",
        f"00:19 {SYNCED}",
        f"00:24 {COROSYNC} [TOTEM ] A new membership (1.14) was formed. Members left: 2",
        f"00:24 {SYNCED}",
        f"00:25 {COROSYNC} [KNET  ] host: host: 2 has no active links",
    )
    assert [finding.kind for finding in diagnosis.events if finding.nodes == ("2",)] == ["node_left_in_order"]


def test_node_that_rejoined_within_a_second_is_not_isolated_in_its_next_removal() -> None:
    diagnosis = diagnose(
        *PEER_ISOLATED,
        f"00:10 {PEER} [QUORUM] Sync members[3]: 1 2 3",
        f"00:10 {PEER} [TOTEM ] A new membership (1.14) was formed. Members joined: 1 2",
        *list_removal("00:20", "1.18", "1 2", 3),
    )
    assert [finding.kind for finding in diagnosis.events if finding.writer == "pve1"] == ["node_vanished"]


def test_exit_after_a_reboot_does_not_hide_the_earlier_removal() -> None:
    run = export(3, 45, "disk_fault node=2 fault=io_error at=12s", "power_loss node=1 at=100s")
    run = run._replace(files={name: text for name, text in run.files.items() if name.startswith("corosync")})
    assert "pve2 dropped out" in summarize_incident(run.open_logs(run.nodes).diagnosis)


def test_summary_names_an_isolation_that_follows_another_fault() -> None:
    run = export(3, 100, "kill node=3 process=pmxcfs at=12s", "partition nodes=1 at=30s")
    assert "pve1 was isolated" in summarize_incident(run.open_logs(run.nodes).diagnosis)


def test_power_loss_in_one_partition_is_not_another_split() -> None:
    run = export(4, 15, "partition nodes=3,4 at=12s", "power_loss node=1 at=40s", has_qdevice=True)
    history = History(run.open_logs(run.nodes).timeline)
    history.update()
    assert [step.kind for step in history.steps if step.kind in ("split", "removed")] == ["split", "removed"]


@pytest.mark.parametrize(("lost_peers", "causes"), [((5,), ["node_silent"]), ((4, 5), [])])
def test_timeout_has_no_cause_if_a_remaining_member_failed_too(lost_peers: tuple[int, ...], causes: list[str]) -> None:
    history = read_history(
        f"00:00 {COROSYNC} [QUORUM] Members[5]: 1 2 3 4 5",
        *(f"00:31 {COROSYNC} [KNET  ] link: host: {peer} link: 0 is down" for peer in lost_peers),
        *(f"00:31 {COROSYNC} [KNET  ] host: host: {peer} has no active links" for peer in lost_peers),
        f"00:33 {COROSYNC} [TOTEM ] A processor failed, forming new configuration: token timed out (3375ms), waiting "
        "4050ms for consensus.",
        *list_removal("00:37", "1.1d", "1 2 3 4", 5),
    )
    found = {step.kind: [cause.kind for cause in step.causes] for step in history.steps}
    assert found["token_timeout"] == causes
    assert found["removed"]


def test_removal_is_not_attributed_to_the_timeouts_from_another_flapping_link() -> None:
    faults = "flap_link node=4 duration=40s at=20.7s", "partition nodes=5 at=30.7s", "heal at=35.7s"
    run = export_run(ClusterOptions(nodes=5, fault=faults, seed=7100), 25)
    assert find_false_claims(run, run.nodes) == []


@pytest.mark.parametrize(("rejoin_time", "is_silent"), [("00:10", False), ("01:10", True)])
def test_node_that_returns_immediately_is_not_silent_without_a_failed_link(rejoin_time: str, is_silent: bool) -> None:
    history = read_history(
        *list_removal("00:10", "1.45", "1 2 3", 4),
        f"{rejoin_time} {COROSYNC} [QUORUM] Sync members[4]: 1 2 3 4",
        f"{rejoin_time} {COROSYNC} [TOTEM ] A new membership (1.49) was formed. Members joined: 4",
    )
    assert any(step.kind == "node_silent" for step in history.steps) == is_silent


def test_second_removal_is_not_an_isolation_if_the_excerpt_omits_the_merge() -> None:
    diagnosis = diagnose(
        *PEER_ISOLATED,
        *list_removal("00:10", "1.10", "1 2", 3),
        *list_removal("00:20", "1.18", "1 2", 3),
    )
    assert [finding.kind for finding in diagnosis.events if finding.writer == "pve1"] == ["split", "node_vanished"]


def test_headline_does_not_say_that_a_logged_loss_of_a_lock_lasts() -> None:
    state = ClusterState()
    for event in replay(*QUORATE_PAIR, "00:10 pve1 pve-ha-lrm[4]: status change active => lost_agent_lock"):
        state.apply(event)
    shown = {type(statement) for statement in select_statements(state)}
    assert watchdog.WatchdogsAtRisk not in shown
    assert watchdog.LockLossLogged in shown


def list_statement_types(*lines: str) -> list[set[type]]:
    """Return the kinds of statements that the headline has after each event."""
    state, shown = ClusterState(), []
    for event in replay(*lines):
        state.apply(event)
        shown.append({type(statement) for statement in select_statements(state)})
    return shown


@pytest.mark.parametrize(("members", "is_isolated"), [("1/9, 2/20, 3/30", False), ("2/20, 3/30", True)])
def test_lack_of_quorum_ends_when_another_log_lists_the_node_again(members: str, is_isolated: bool) -> None:
    shown = list_statement_types(
        *ISOLATION,
        f"00:10 pve2 pmxcfs[20]: [dcdb] notice: members: {members}",
        "00:11 pve2 pmxcfs[20]: [dcdb] notice: all data is up to date",
    )
    assert (quorum.NodesWithoutQuorum in shown[-1]) == is_isolated


@pytest.mark.parametrize(("sync_time", "is_stalled"), [("00:23", False), ("02:00", True)])
def test_synchronization_is_not_stalled_if_pmxcfs_gets_messages(sync_time: str, is_stalled: bool) -> None:
    lines = (
        *QUORATE_PAIR,
        f"00:20 {COROSYNC} [QUORUM] Sync members[3]: 1 2 3",
        f"00:20 {COROSYNC} [TOTEM ] A new membership (1.d) was formed. Members joined: 3",
        f"00:30 {COROSYNC} [KNET  ] rx: host: 4 link: 0 is up",
        f"02:00 {COROSYNC} [TOTEM ] A new membership (1.11) was formed. Members joined: 4",
        f"{sync_time} pve1 pmxcfs[9]: [dcdb] notice: all data is up to date",
    )
    shown = list_statement_types(*sorted(lines, key=lambda line: line[:5]))
    assert any(ring.SyncStalled in each for each in shown) == is_stalled


@pytest.mark.parametrize("is_start_logged", [False, True])
def test_restart_has_only_a_latest_time_if_the_log_omits_the_start(is_start_logged: bool) -> None:
    first = "[MAIN  ] Corosync Cluster Engine 3.1.7 starting up" if is_start_logged else "[QUORUM] Members[2]: 1 2"
    diagnosis = diagnose(
        *QUORATE_PAIR,
        "00:00 pve1 pmxcfs[9]: [dcdb] notice: members: 1/9, 2/20",
        f"05:00 pve1 corosync[6]: {first}",
        "05:00 pve1 pmxcfs[8]: [dcdb] notice: members: 1/8, 2/20",
    )
    assert ("By 10:05:00, corosync and pmxcfs" in summarize_incident(diagnosis)) != is_start_logged
    assert ("by 10:05:00 corosync on pve1 restarted" in render(diagnosis)) != is_start_logged


@pytest.mark.parametrize("has_resumed", [False, True])
def test_end_of_an_excerpt_does_not_prove_when_its_guests_went_down(has_resumed: bool) -> None:
    lines = (
        "00:00 pve3 pmxcfs[30]: [dcdb] notice: members: 1/9, 2/20, 3/30",
        "00:00 pve3 pve-ha-lrm[8]: service status vm:130 started",
        f"00:33 {COROSYNC} [KNET  ] host: host: 3 has no active links",
        *list_removal("00:37", "1.1d", "1 2", 3),
        "02:40 pve1 pve-ha-crm[7]: recover service 'vm:130' from fenced node 'pve3' to node 'pve1'",
        "05:00 pve3 corosync[6]: [MAIN  ] Corosync Cluster Engine 3.1.7 starting up",
    )
    (outage,) = find_guest_outages(diagnose(*lines[: None if has_resumed else -1]).history)
    assert outage.is_start_certain == has_resumed


def test_sentence_about_changes_that_the_leader_sent_is_checked() -> None:
    run = export_run(choose_options(7139))
    assert find_false_claims(run.cut("last lines", (1, 3)), (1, 3)) == []


def test_daemon_that_cannot_open_an_expired_watchdog_is_not_a_separate_fault() -> None:
    expiry = "00:11 pve2 watchdog-mux[4]: client (PID 5) watchdog expired - disable watchdog updates"
    refusal = "00:14 pve2 pve-ha-crm[3]: ERROR: unable to open watchdog socket - Connection refused"
    assert "couldn't open the watchdog" in render(diagnose(refusal))
    assert "open" not in render(diagnose(expiry, refusal))


def test_power_loss_during_a_pause_of_another_node_is_not_blamed_on_the_links() -> None:
    run = export(3, 40, "stall_disk node=3 duration=40s at=20s", "write node=1 at=25s", "power_loss node=2 at=40s")
    diagnosis = run.open_logs(run.nodes).diagnosis
    assert "pve2 dropped out of the cluster unexpectedly" in summarize_incident(diagnosis)
    assert "split" not in {finding.kind for finding in diagnosis.findings}
    assert find_false_claims(run, run.nodes) == []


@pytest.mark.parametrize("has_failed", [False, True])
def test_summary_names_a_node_that_is_still_missing_after_a_partition(has_failed: bool) -> None:
    run = export(6, 15, "partition nodes=5,6 at=20s", *["power_loss node=2 at=24s"] * has_failed, "heal at=50s")
    summary = summarize_incident(run.open_logs(run.nodes).diagnosis)
    assert ("The last membership in these logs doesn't include pve2." in summary) == has_failed


def test_clock_that_was_set_back_does_not_date_the_removal_of_another_node() -> None:
    run = export(3, 20, "skew_clock node=3 offset=-120s at=20s", "power_loss node=2 at=40s")
    diagnosis = run.open_logs(run.nodes).diagnosis
    assert [*diagnosis.history.logs.ahead_ns] == ["pve3"]
    assert "in the membership again" not in summarize_incident(diagnosis)


@pytest.mark.parametrize(("lrm_state", "is_known"), [("active", False), ("wait_for_agent_lock", True)])
def test_log_that_ends_before_an_active_lrm_notices_the_loss_of_quorum_is_outdated(
    lrm_state: str, is_known: bool
) -> None:
    state = ClusterState()
    for event in replay(
        f"00:00 pve1 pve-ha-lrm[8]: status change startup => {lrm_state}",
        *ISOLATION,
        f"01:00 {PEER} [MAIN  ] Completed service synchronization, ready to provide service.",
    ):
        state.apply(event)
    assert state.nodes[1].quorate is (False if is_known else None)


@pytest.mark.parametrize("nodes", [(1, 3), (1, 2), (1,)])
def test_power_loss_during_a_pause_is_not_blamed_on_the_links_if_a_log_is_missing(nodes: tuple[int, ...]) -> None:
    run = export(3, 40, "stall_disk node=3 duration=40s at=20s", "write node=1 at=25s", "power_loss node=2 at=40s")
    diagnosis = run.open_logs(nodes).diagnosis
    assert "links were failing" not in render(diagnosis)
    assert ("pve1 lost contact with" if 3 in nodes else "a link or a node failed") in summarize_incident(diagnosis)
    assert find_false_claims(run, nodes) == []


def test_a_paused_node_does_not_turn_a_split_into_an_isolation() -> None:
    faults = "partition nodes=3,4,5 at=10s", "pause node=4 duration=15s at=11s"
    run = export_run(ClusterOptions(nodes=5, fault=faults), 130)
    assert "the cluster split into partitions" in render(run.open_logs(run.nodes).diagnosis)


def read_run(count: int, after_s: int, *faults: str, only: int = 0, has_qdevice: bool = False) -> History:
    """Return the history in the logs of all nodes of a simulated run, or in those of the node `only`."""
    run = export(count, after_s, *faults, has_qdevice=has_qdevice)
    history = History(run.open_logs([only] if only else run.nodes).timeline)
    history.update()
    return history


@pytest.mark.parametrize(
    "fault", ["qdevice_power at=22s", "pause node=2 duration=12s at=40s", "power_loss node=2 at=40s"]
)
def test_disk_fault_does_not_explain_an_unrelated_failure(fault: str) -> None:
    arrows = list_arrows(read_run(2, 30, "disk_fault node=2 fault=io_error at=20s", fault, has_qdevice=True))
    effects = [arrow for arrow in arrows if arrow.startswith("pve2 disk") and ">" in arrow]
    assert effects
    assert not [arrow for arrow in effects if any(word in arrow for word in ("QDevice", "stalls", "silent"))]


@pytest.mark.parametrize("others", [(), ("stop_services node=4 at=15s",)])
def test_flapping_link_is_a_problem_only_in_the_lane_of_its_node(others: tuple[str, ...]) -> None:
    lanes = read_run(5, 45, *others, "flap_link node=2 duration=60s at=24.6s").data.lanes
    states = {node: lanes[FactKey(node, Component.NETWORK)].states for node in (1, 2, 3, 5)}
    assert [node for node in states if any(state.is_problem for state in states[node])] == [2]


def test_repeated_timeouts_share_a_card_and_explain_their_memberships() -> None:
    history = History(export_run(choose_options(31013), 40).open_logs([1, 2, 3]).timeline)
    history.update()
    assert any(step.repeats_ns for step in history.steps if step.kind == "token_timeout" and not step.causes)
    assert draw_cluster(history.timeline, 63).count("with 3 members") == 3


def test_added_node_does_not_delay_the_start_of_the_other_nodes() -> None:
    history = read_run(3, 15, "add_node at=21s")
    assert list_arrows(history) == ["pve4 joined"]
    assert draw_lanes(history.timeline).count(" quorum ") == 2
    assert "starting" not in history.data.lanes[FactKey(0, Component.MEMBERSHIP)].get_state(5 * SECOND).labels


def test_nodes_that_can_hear_a_gathering_node_might_be_gathering_too() -> None:
    faults = "partition nodes=1,5 at=22.7s", "pause node=5 duration=90s process=host at=32.7s", "heal at=34.7s"
    run = export_run(ClusterOptions(nodes=5, fault=faults, seed=31043), 95)
    assert "at least pve1" in draw_cluster(run.open_logs(run.nodes).timeline, 42)


def test_changes_within_a_minority_are_not_changes_of_the_cluster() -> None:
    arrows = "; ".join(list_arrows(read_run(5, 20, "partition nodes=3,4 at=20s", "pause node=4 duration=12s at=40s")))
    assert "pve4 removed by pve3" in arrows
    assert "rejoined" not in arrows


def test_node_that_boots_alone_has_an_inferred_lack_of_quorum_and_no_extra_restart() -> None:
    history = read_run(5, 150, "partition nodes=5 at=20s", "kill node=2 process=pmxcfs at=30s")
    assert "✕ no links" in draw_cluster(history.timeline, 29)
    assert draw_cluster(history.timeline, 170, 200).count("≈ no quorum") == 2
    assert "corosync_restarted" not in [step.kind for step in history.steps]


def test_lock_is_in_doubt_after_pmxcfs_has_failed() -> None:
    run = export_run(choose_options(31027), 30)  # The disk of pve1 is full, and its LRM logs no failure.
    assert "might not be renewed" in draw_cluster(run.open_logs(run.nodes).timeline, 84, 200)


def test_lock_of_an_isolated_master_is_in_doubt_and_its_takeover_waits_for_a_new_master() -> None:
    history = read_run(3, 210, "partition nodes=1 at=20s")
    takeover = next(step for step in history.steps if step.kind == "lock_expired")
    text = " ".join(explain_event(history.timeline, takeover.event_id))
    assert re.search(r"becomes .*master.*fencing.*had already expired", text), text
    assert all("might not be renewed" in draw_cluster(history.timeline, at_s, 200) for at_s in (21, 25))


def test_stop_precedes_the_loss_of_quorum_that_it_causes() -> None:
    run = export(3, 130, "partition nodes=1,3 at=20.9s", "stop_services node=1 at=45.9s", "heal at=60.9s")
    logs = run.open_logs(run.nodes)
    assert "stopped cleanly. pve3 lost quorum" in summarize_incident(logs.diagnosis)
    assert re.search(r"except to pve1 ─+│─", draw_lanes(logs.timeline))


def test_node_without_a_log_is_reachable_after_it_rejoins() -> None:
    history = read_run(3, 10, "partition nodes=1 at=20s", "heal at=35s", only=3)
    assert history.data.lanes[FactKey(1, Component.NETWORK)].states[-1].labels[0] == "reachable from pve3"


def test_one_way_cut_can_block_writes_despite_quorum() -> None:
    timeline = read_run(3, 45, "partition_one_way source=1 target=3 at=20s").timeline
    assert all("even with quorum" in draw_cluster(timeline, time_s).lower() for time_s in (44, 48, 52))


def test_node_that_joins_an_unsynchronized_membership_is_no_longer_removed() -> None:
    timeline = replay(
        f"00:00 {COROSYNC} [QUORUM] Sync members[3]: 1 2 3",
        f"00:00 {COROSYNC} [TOTEM ] A new membership (1.c) was formed. Members joined: 2 3",
        f"00:00 {COROSYNC} [MAIN  ] Completed service synchronization, ready to provide service.",
        *list_removal("00:10", "1.10", "1 2", 3),
        f"00:20 {COROSYNC} [QUORUM] Sync members[3]: 1 2 3",
        f"00:20 {COROSYNC} [TOTEM ] A new membership (1.14) was formed. Members joined: 3",
    )
    assert "removed" not in draw_cluster(timeline, 22)


def read_seed(seed: int, after_s: int, only: int = 0) -> History:
    """Like `read_run`, but for the cluster and the faults that a seed chooses."""
    run = export_run(choose_options(seed), after_s)
    history = History(run.open_logs([only] if only else run.nodes).timeline)
    history.update()
    return history


def list_statuses(history: History, node: int, component: Component) -> list[str]:
    return [change.fact.status for change in history.data.facts.changes if change.key == (node, component)]


def test_node_is_not_missing_before_it_is_added() -> None:
    history = read_run(3, 6, "add_node at=21s", "stop_services node=3 at=23s")
    changes = (change for change in history.data.facts.changes if change.key.component is Component.MEMBERSHIP)
    assert min(change.time_ns for change in changes if 4 in change.fact.nodes) >= 21 * SECOND
    assert ("pve4", "joined") in map(history.describe, history.steps)
    assert [len(step.nodes) for step in history.steps if step.kind == "quorum_regained"] == [2]


def test_flapping_is_not_dated_by_an_earlier_failure_of_a_peer() -> None:
    steps = read_seed(32017, 25, only=2).steps
    assert [step.time_ns // SECOND for step in steps if step.kind == "finding:link_flapping"] == [67]


def test_node_with_packet_loss_does_not_blame_the_links_to_its_peers() -> None:
    assert [step.nodes for step in read_seed(34113, 5).steps if step.kind == "finding:link_flapping"] == [[2]]


def test_nodes_that_are_each_alone_do_not_split_off_together() -> None:
    history = read_run(4, 10, "fail_switch duration=90s at=20s", "restart_service node=3 process=corosync at=22s")
    assert history.describe(history.steps[0]) == ("3 nodes", "lose contact")


def test_restart_does_not_hide_a_switch_failure_from_the_summary() -> None:
    run = export_run(choose_options(32317), 70)
    assert "lost contact" in summarize_incident(run.open_logs(run.nodes).diagnosis)


def test_pause_in_the_minority_does_not_change_the_links_of_the_majority() -> None:
    assert "knet_link_down" not in list_statuses(read_seed(32057, 5), 1, Component.NETWORK)


def test_pmxcfs_is_running_after_it_has_reconnected() -> None:
    assert list_statuses(read_seed(34177, 12), 2, Component.PMXCFS)[-2:] == ["disconnected", "running"]


def test_restarted_node_is_reachable_although_a_peer_is_down() -> None:
    assert list_statuses(read_seed(34023, 8), 2, Component.NETWORK)[-1] == "reachable"


@pytest.mark.parametrize(
    ("seed", "after_s", "cause", "effect"),
    [
        (34077, 5, "split", "finding:qdevice_unreachable"),  # The same network fault causes both.
        (34077, 70, "split", "watchdog_warned"),  # The node keeps quorum, and is paused later.
        (34077, 115, "split", "master_changed"),
        (34203, 5, "finding:node_left_in_order", "token_timeout"),  # The node is isolated during its shutdown.
    ],
)
def test_earlier_event_is_not_the_cause(seed: int, after_s: int, cause: str, effect: str) -> None:
    (step,) = (step for step in read_seed(seed, after_s).steps if step.kind == effect)
    assert cause not in [each.kind for each in step.causes]


def test_one_removal_is_not_shown_twice() -> None:
    kinds = [step.kind for step in read_seed(34063, 8).steps]
    assert [kind for kind in kinds if kind in ("removed", "finding:node_vanished")] == ["removed"]


def test_repeated_memberships_do_not_seem_to_begin_in_the_middle() -> None:
    kinds = {step.kind for step in read_seed(34047, 50, only=1).steps}
    assert kinds & {"finding:no_stable_ring", "formed_again"} == {"finding:no_stable_ring"}


def test_first_failure_to_connect_after_a_restart_is_the_latest_time_of_the_qdevice_loss() -> None:
    history = read_seed(36057, 20)
    lost, never_connected = (step for step in history.steps if step.kind == "finding:qdevice_unreachable")
    assert never_connected.time_ns - lost.time_ns == 23 * SECOND
    assert not might_be_older(history.timeline[lost.event_id].body)
    assert might_be_older(history.timeline[never_connected.event_id].body)


def test_links_to_a_corosync_that_is_starting_are_not_marked_as_failed() -> None:
    assert "✕" not in draw_cluster(read_seed(36037, 5).timeline, 72)


def test_node_that_restarted_unexpectedly_is_not_shown_as_healthy() -> None:
    history = read_run(
        3, 10, "power_loss node=2 at=23.8s", "restart node=2 at=28.8s", "power_loss node=1 at=45s", only=2
    )
    assert "no local fault" not in draw_lanes(history.timeline)


def test_watchdog_of_a_silent_node_is_unknown() -> None:
    screen = draw_cluster(read_run(3, 10, "power_loss node=3 at=20s").timeline, 25)
    assert screen.count("armed") == 2


def test_silent_node_does_not_vouch_for_its_links() -> None:
    timeline = read_run(3, 10, "power_loss node=1 at=8s", "restart node=1 at=18s", "power_loss node=3 at=30s").timeline
    assert [find_linked_peers(fold(timeline, time_s * SECOND), 1) for time_s in (28, 35, 39)] == [{2, 3}, {2}, {2}]


def test_node_without_quorum_might_be_fenced_before_it_logs_the_loss_of_its_lock() -> None:
    timeline = read_run(7, 15, "fail_switch duration=12s at=24.3s").timeline
    assert "might be fenced too" in draw_cluster(timeline, 33)


def list_links(history: History) -> set[tuple[str, str]]:
    """Return the kinds of the cause and the effect of each arrow."""
    return {(cause.kind, step.kind) for step in history.steps for cause in step.causes}


@pytest.mark.parametrize(("fault", "is_kept"), [("stop_services", True), ("shutdown", False)])
def test_lock_is_taken_over_if_a_node_kept_it_when_it_left_cleanly(fault: str, *, is_kept: bool) -> None:
    links = list_links(read_run(3, 150, f"{fault} node=3 at=20s", only=1))
    assert ({("left", "lock_expired"), ("lock_expired", "guest_recovered")} <= links) == is_kept


@pytest.mark.parametrize(("fault", "time_s"), [("stall_disk duration=90s", 45), ("power_loss", 25)])
def test_lock_is_not_simply_held_after_renewals_have_stopped(fault: str, time_s: int) -> None:
    assert draw_cluster(read_run(3, 70, f"{fault} node=3 at=20s").timeline, time_s).count("held") == 2


@pytest.mark.parametrize(("fault", "time_s"), [("pause duration=150s", 50), ("power_loss", 100)])
def test_node_that_fails_in_its_own_partition_is_not_shown_as_quorate(fault: str, time_s: int) -> None:
    history = read_run(2, 80, "partition nodes=2 at=24s", f"{fault} node=1 at=34s", "heal at=36s", has_qdevice=True)
    node = fold(history.timeline, time_s * SECOND).nodes[1]
    assert (node.state, node.quorate) == ("", None)


def test_corosync_might_have_been_killed_together_with_pmxcfs() -> None:
    state = fold(read_run(3, 80, "kill node=3 at=20s", only=3).timeline, 40 * SECOND)
    assert not any(node.members for node in state.nodes.values())


def test_flapping_link_is_not_packet_loss_or_moved_back_to_the_failure_of_another_node() -> None:
    (fault,) = (step for step in read_seed(40123, 45).steps if "packet_loss" in step.kind or "flap" in step.kind)
    assert "flap" in fault.kind
    assert fault.time_ns > 65 * SECOND


def test_stall_does_not_explain_the_earlier_loss_of_links_and_of_the_token() -> None:
    effects = {effect for cause, effect in list_links(read_seed(40097, 25)) if cause == "node_stalled"}
    assert "removed" in effects
    assert effects <= {"removed", "quorum_lost"}


def test_membership_keeps_forming_if_the_node_that_logged_the_timeout_stalls() -> None:
    assert "forming a new membership" in draw_cluster(read_seed(40157, 100).timeline, 40)


def test_node_that_starts_before_its_removal_has_still_gone_silent_and_booted() -> None:
    assert "booted" in [step.kind for step in read_seed(40133, 1).steps]


def test_countdown_of_a_silent_node_is_not_attributed_to_a_later_fault() -> None:
    history = read_run(3, 30, "pause node=2 duration=90s at=20.8s", "kill node=2 process=pmxcfs at=65.8s")
    (warning,) = (step for step in history.steps if step.kind == "watchdog_warned")
    assert [cause.time_ns < 30 * SECOND for cause in warning.causes] == [True]


def test_expiry_without_a_countdown_shows_its_likely_cause() -> None:
    links = list_links(read_run(3, 15, "skew_clock node=2 offset=90s at=20s"))
    assert ("finding:uncorrected_clock_jump", "watchdog_expired") in links


@pytest.mark.parametrize(
    ("faults", "kinds"),
    [
        (("kill node=2 process=pmxcfs at=20s", "restart node=2 at=25s"), ["pmxcfs_left", "pmxcfs_rejoined"]),
        (("restart_service node=2 process=pmxcfs at=20s",), ["finding:pmxcfs_restarted"]),
        (("pause node=1 duration=12s at=20s",), []),
    ],
)
def test_brief_outage_of_only_pmxcfs_has_a_card(faults: tuple[str, ...], kinds: list[str]) -> None:
    assert [step.kind for step in read_run(3, 20, *faults).steps if "pmxcfs" in step.kind] == kinds


def test_node_with_failed_links_has_a_card_if_other_nodes_are_removed() -> None:
    first = next(step for step in read_seed(40313, 10).steps if step.is_problem)
    assert (first.kind, [*first.nodes]) == ("finding:packet_loss", [3])


def test_quick_restart_of_one_of_two_nodes_is_not_a_split() -> None:
    history = read_run(2, 10, "kill node=2 process=corosync at=21.8s", "restart node=2 at=26.8s")
    assert [(step.kind, [*step.nodes]) for step in history.steps if step.kind in ("split", "removed")] == [
        ("removed", [2])
    ]


def replay_faults(count: int, after_s: int, *faults: str, logs: tuple[int, ...] = (), qdevice: bool = False) -> History:
    run = export(count, after_s, *faults, has_qdevice=qdevice)
    assert not find_false_claims(run, logs or run.nodes)
    history = History(run.open_logs(logs or run.nodes).timeline)
    history.update()
    return history


def test_silent_node_has_no_running_pmxcfs_and_loses_its_lock() -> None:
    history = replay_faults(3, 140, "restart_service node=3 process=pmxcfs at=15s", "power_loss node=3 at=30s")
    assert history.data.facts.get_fact(3, Component.PMXCFS).status is Status.UNKNOWN
    assert fold(history.timeline).nodes[3].ha_lock == "taken over"
    assert history.steps[0].type.verb == "restarts"


def test_stall_just_after_a_restart_is_a_separate_fault() -> None:
    faults = "restart_service node=2 process=corosync at=20s", "pause node=2 duration=25s at=22s"
    history = replay_faults(3, 35, *faults)
    cluster, steps = draw_cluster(history.timeline, 35), {step.kind: step for step in history.steps}
    assert "≈ stalled" in cluster
    assert "split" not in cluster
    assert steps["token_timeout"].causes == [steps["node_stalled"]]
    assert "rejoined" in steps


def test_split_within_a_partition_has_a_card() -> None:
    history = replay_faults(4, 10, "partition nodes=1,4 at=15s", "partition nodes=4 at=35s")
    assert [{*step.nodes} for step in history.steps if step.kind == "partition_split"] == [{1, 4}]


def test_shutdown_is_shown_until_corosync_stops_and_the_return_has_a_card() -> None:
    timeline = replay_faults(3, 30, "shutdown node=2 at=20s").timeline
    assert "pve2 has begun to shut down" in draw_cluster(timeline, 22)
    assert not fold(timeline).nodes[2].is_shutting_down
    history = replay_faults(3, 10, "restart_service node=2 process=corosync at=20s", logs=(2,))
    assert "service_started" in [step.kind for step in history.steps]


def test_return_of_pmxcfs_to_its_group_has_a_card() -> None:
    history = replay_faults(3, 5, "kill node=2 process=pmxcfs at=20s", "restart node=2 at=55s", logs=(3,))
    assert [step.kind for step in history.steps] == ["pmxcfs_left", "pmxcfs_rejoined"]


def test_qdevice_lane_shows_errors_only_while_they_are_logged() -> None:
    history = read_history(
        *QUORATE_PAIR,
        *(f"01:{second} pve1 corosync-qdevice[2]: Connect timeout" for second in (10, 18, 26)),
        f"03:00 {COROSYNC} [QUORUM] Members[2]: 1 2",
    )
    start, end = (change for change in history.data.facts.changes if change.key.component is Component.QDEVICE)
    assert (start.fact.nodes, end.fact.status, (end.time_ns - start.time_ns) // SECOND) == ((1,), Status.UNKNOWN, 26)


@pytest.mark.parametrize(
    ("seed", "kind"), [(40003, "node_isolated"), (40073, "node_silent")], ids=["packet loss", "flapping"]
)
def test_unsteady_links_are_neither_an_isolation_nor_a_silence(seed: int, kind: str) -> None:
    run = export_run(choose_options(seed), 25)
    history = History(run.open_logs(run.nodes).timeline)
    history.update()
    assert kind not in [step.kind for step in history.steps]


def test_qdevice_is_not_said_to_be_lost_after_the_outage_has_ended() -> None:
    history = replay_faults(2, 30, "fail_switch duration=12s at=25.8s", qdevice=True)
    assert "missed a QDevice reply" in [step.type.verb for step in history.steps]


def test_headline_names_all_nodes_that_have_lost_a_peer() -> None:
    texts = "link: host: 2 link: 0 is down", "host: host: 2 has no active links"
    lines = (f"00:10 {writer} [KNET  ] {text}" for writer in (COROSYNC, PEER) for text in texts)
    assert "on pve1 and pve3 has no active link" in draw_cluster(replay(*PEER_ISOLATED[:2], *lines), 11)


def test_token_wait_lasts_until_the_same_membership_forms_again() -> None:
    timeline = replay(
        PEER_ISOLATED[0],
        f"00:10.316 {COROSYNC} [TOTEM ] Token has not been received in 2625 ms",
        f"00:14.492 {COROSYNC} [TOTEM ] A new membership (1.1d) was formed. Members",
    )
    assert fold(timeline, 13 * SECOND).nodes[1].state == "GATHER"


def test_wait_that_might_include_the_consensus_timeout_reveals_no_token_timeout() -> None:
    lines = (f"00:10 {writer} [TOTEM ] Token has not been received in 6825 ms" for writer in (COROSYNC, PEER))
    assert fold(replay(*lines)).are_timeouts_assumed


def test_rejoin_does_not_share_the_time_of_an_earlier_quorum_loss() -> None:
    assert not find_false_claims(export_run(choose_options(40403), 1), [6])


def test_guest_that_an_idle_lrm_starts_did_not_go_down_with_that_node() -> None:
    assert not find_guest_outages(export_run(choose_options(44187), 170).open_logs([2]).diagnosis.history)


def test_isolation_ends_with_the_repair_of_the_links_even_without_a_rejoin() -> None:
    history = replay_faults(3, 15, "fail_switch duration=15s at=20s", "disk_fault node=3 fault=io_error at=30s")
    assert history.data.facts.get_fact(3, Component.NETWORK).status is not Status.ISOLATED


def test_isolation_is_not_dated_by_a_token_that_was_already_missing() -> None:
    assert not find_false_claims(export_run(choose_options(44100), 15), [1, 2, 3])


def test_power_loss_during_another_fault_has_a_card() -> None:
    run = export_run(choose_options(50003), 6)
    history = History(run.open_logs(run.nodes).timeline)
    history.update()
    assert any(step.kind == "node_silent" and 2 in step.nodes for step in history.steps)
    assert not [claim for claim in find_false_claims(run, run.nodes) if "vm:120" in claim]


def test_quick_boot_does_not_turn_a_shutdown_into_a_restart_of_corosync() -> None:
    history = replay_faults(3, 8, "shutdown node=3 at=20s", "restart node=3 at=50s", logs=(3,))
    assert "shut" in history.steps[0].type.verb


def test_own_log_shows_a_clean_stop_and_the_rejoin() -> None:
    history = replay_faults(3, 8, "stop_services node=3 at=20s", "restart node=3 at=25s", logs=(3,))
    cluster = draw_cluster(history.timeline, 22)
    assert "was stopped cleanly" in cluster
    assert "not running" not in cluster
    assert "rejoined" in [step.kind for step in history.steps]


def test_shutdown_continues_when_another_node_is_isolated() -> None:
    run = export_run(choose_options(53297), 1)
    node = fold(run.open_logs(run.nodes).timeline, 45 * SECOND).nodes[1]
    assert node.is_shutting_down
    assert not node.might_be_stopped


def test_node_with_packet_loss_does_not_blame_its_peers() -> None:
    run = export_run(choose_options(53333), 5)
    timeline = run.open_logs(run.nodes).timeline
    assert {event.node for event in timeline if getattr(event.body, "finding", "") == "packet_loss"} == {3}
    assert not any(getattr(event.body, "finding", "") == "node_unreachable" and event.node != 3 for event in timeline)


def test_lost_lock_outlasts_the_removal_of_a_node_without_corosync() -> None:
    run = export_run(choose_options(53083), 1)
    assert fold(run.open_logs(run.nodes).timeline, 50 * SECOND).nodes[4].ha_lock == "lost"


def test_lock_is_in_doubt_as_soon_as_corosync_exits() -> None:
    history = replay_faults(3, 15, "kill node=3 process=corosync at=20s")
    assert are_renewals_in_doubt(fold(history.timeline).nodes[3], None, history.timeline[-1].time_ns)


@pytest.mark.parametrize(("log", "text"), [(3, "pmxcfs isn't running on pve3"), (1, "has left its CPG group")])
def test_headline_reports_a_missing_pmxcfs(log: int, text: str) -> None:
    history = replay_faults(3, 20, "kill node=3 process=pmxcfs at=20s", logs=(log,))
    assert text in draw_cluster(history.timeline, 35)


def test_crm_without_pmxcfs_does_not_show_a_loss_of_quorum_at_the_start_of_an_excerpt() -> None:
    diagnosis = diagnose(
        "00:10 pve1 pve-ha-crm[3]: status change slave => wait_for_quorum",
        "00:15 pve1 pve-ha-crm[3]: cluster file system update failed - ipcc_send_rec[1] failed: Connection refused",
    )
    assert "quorum_lost" not in [finding.kind for finding in diagnosis.events]


def test_late_report_from_pmxcfs_is_not_another_loss_of_quorum() -> None:
    diagnosis = diagnose(
        f"00:10 {COROSYNC} [QUORUM] This node is within the non-primary component and will NOT provide any services.",
        "00:40 pve1 pmxcfs[9]: [status] notice: node lost quorum",
    )
    assert [finding.kind for finding in diagnosis.events].count("quorum_lost") == 1


def test_removed_node_does_not_explain_a_later_token_timeout() -> None:
    run = export_run(choose_options(53147), 1)
    assert not [claim for claim in find_false_claims(run, run.nodes) if "token_timeout" in claim]


def test_regained_lock_shows_that_pmxcfs_is_back() -> None:
    run = export_run(choose_options(53057), 5).cut("HA", [1])
    assert not any(node.pmxcfs_exit for node in fold(run.open_logs([1]).timeline).nodes.values())


def test_guest_outlives_corosync_until_the_log_of_its_host_ends() -> None:
    faults = "kill node=2 process=corosync at=25s", "power_loss node=2 at=35s", "restart node=2 at=45s"
    history = replay_faults(3, 110, *faults)
    steps = {step.kind: step for step in history.steps}
    down = next(change for change in history.data.facts.changes if change.fact.status is Status.MAYBE_DOWN)
    assert down.time_ns == steps["log_broke_off"].time_ns > 30 * SECOND
    assert history.describe(steps["booted"]) == ("pve2", "booted")
    assert fold(history.timeline, 40 * SECOND).nodes[2].state == "DOWN"


def test_hung_node_does_not_make_its_peer_look_isolated_or_without_a_token() -> None:
    run = export_run(choose_options(60027), 120)
    timeline = run.open_logs(run.nodes).timeline
    assert draw_cluster(timeline, 43).count("isolated, no quorum") == 1
    assert "longest wait 63" not in draw_lanes(timeline)
    assert read_watchdog(fold(timeline, 30 * SECOND).nodes[3], 30 * SECOND).state is WatchdogState.UNKNOWN


def test_wait_that_outlasts_the_removal_names_its_node() -> None:
    run = export_run(choose_options(58297), 60)
    assert "14.8 s on pve3" in draw_lanes(run.open_logs(run.nodes).timeline)


def test_loss_of_the_last_peer_blames_neither_side() -> None:
    assert "new membership without node 2" in list_cards(export_run(choose_options(58257), 1), 1)


def test_node_without_links_does_not_vouch_for_its_peers() -> None:
    history = read_history(
        f"00:00 {COROSYNC} [QUORUM] Members[3]: 1 2 3",
        *(f"00:10 {COROSYNC} [KNET  ] link: host: {peer} link: 0 is down" for peer in (2, 3)),
        *(f"00:10 {COROSYNC} [KNET  ] host: host: {peer} has no active links" for peer in (2, 3)),
    )
    assert history.data.facts.get_fact(2, Component.COROSYNC).status is Status.UNKNOWN


def test_pmxcfs_that_resumes_after_a_restart_of_corosync_shows_no_second_exit() -> None:
    history = replay_faults(3, 25, *choose_options(54455).fault)
    assert fold(history.timeline).nodes[2].state == "OPERATIONAL"


def test_refused_connection_gives_only_a_limit_for_the_exit_of_pmxcfs() -> None:
    history = replay_faults(3, 20, "kill node=3 process=pmxcfs at=20s", logs=(3,))
    step = next(step for step in history.steps if step.kind == "finding:pmxcfs_missing")
    assert might_be_older(history.timeline[step.event_id].body)


def test_retries_do_not_single_out_one_member() -> None:
    run = export_run(choose_options(60037), 25)
    assert "delay" not in draw_cluster(run.open_logs(run.nodes).timeline, 68, 200)


def test_short_last_membership_has_its_own_label() -> None:
    lanes = draw_lanes(export_run(choose_options(60057), 80).open_logs([3]).timeline)
    assert re.search(r"without nodes 1, 4.*(6 nodes|without node 1)", lanes)


def test_repeated_memberships_are_outdated_once_a_node_is_fenced() -> None:
    run = export_run(choose_options(62013), 80)
    assert "formed repeatedly" not in draw_cluster(run.open_logs(run.nodes).timeline, 105)


def test_pmxcfs_that_is_killed_during_the_removal_of_another_node_is_missing() -> None:
    run = export_run(choose_options(62187), 5)
    assert "left its CPG group" in draw_cluster(run.open_logs(run.nodes).timeline, 50)


def test_stalled_resync_points_to_the_node_that_joined_it_late() -> None:
    faults = "pause node=3 duration=40s process=pmxcfs at=10s", "partition nodes=1 at=20s"
    run = export_run(ClusterOptions(nodes=4, fault=faults, seed=1), 35)
    history = History(run.open_logs(run.nodes).timeline)
    history.update()
    (cause,) = next(step for step in history.steps if step.kind == "finding:pmxcfs_blocked").causes
    assert (cause.kind, list(cause.nodes)) == ("finding:resync_delayed", [3])
    assert history.timeline[cause.event_id].inferred
    assert not re.search("pve3.*no local fault", draw_lanes(history.timeline))
    assert "delays" not in draw_lanes(run.open_logs((1, 2, 4)).timeline)


def test_guest_crash_is_dated_at_its_first_sign() -> None:
    history = read_history(
        "00:00 pve1 pve-ha-lrm[8]: service status vm:100 started",
        "00:01 pve1 pve-ha-crm[7]: service 'vm:100': state changed from 'request_start' to 'started'  (node = pve1)",
        "02:00 pve1 pve-ha-lrm[8]: starting service vm:100",
        "02:04 pve1 pve-ha-lrm[8]: service status vm:100 started",
    )
    crash = next(step for step in history.steps if step.kind == "guest_crashed")
    assert history.steps[-1].time_ns - crash.time_ns == 4 * SECOND
    assert might_be_older(history.timeline[crash.event_id].body)
    assert "down for at least 2" in draw_cluster(history.timeline, crash.time_ns / SECOND + 2)


def test_shutdown_is_marked_in_the_lane_of_the_host() -> None:
    history = replay_faults(3, 30, "shutdown node=1 at=20s")
    assert next(step for step in history.steps if step.kind == "finding:node_left_in_order").type.place == "host"


def test_link_that_only_the_peer_still_reports_down_is_attributed_to_the_peer() -> None:
    timeline = replay(
        *PEER_ISOLATED[:2],
        f"00:05 {COROSYNC} [KNET  ] link: host: 3 link: 0 is down",
        f"00:05 {COROSYNC} [KNET  ] host: host: 3 has no active links",
        "00:05 pve2 corosync[6]: [KNET  ] link: host: 3 link: 0 is down",
        "00:05 pve2 corosync[6]: [KNET  ] host: host: 3 has no active links",
        *PEER_ISOLATED[2:],
        *(f"00:20 {PEER} [KNET  ] rx: host: {peer} link: 0 is up" for peer in (1, 2)),
        f"00:22 {COROSYNC} [KNET  ] rx: host: 3 link: 0 is up",
    )
    text = draw_cluster(timeline, 21, 200)
    assert "no link to" not in text
    assert "link down" in text


def test_guest_that_might_be_down_has_one_question_mark() -> None:
    timeline = replay_faults(3, 25, "power_loss node=3 at=20s", logs=(1, 2)).timeline
    text = "".join(draw_cluster(timeline, 40, width) for width in (80, 100, 120))
    assert "130 down?" in text
    assert not re.search(r"\? ?(VM )?130 down\?", text)


def test_later_restart_of_corosync_does_not_date_the_outage_of_a_fenced_guest() -> None:
    run = export_run(choose_options(66107), 40)
    state = fold(run.open_logs(run.nodes).timeline, 125 * SECOND)
    assert state.guests["vm:140"].down_since_ns // SECOND in (85, 86)


def test_node_that_keeps_logging_link_changes_is_not_silent() -> None:
    run = export_run(choose_options(66167), 60)
    assert "gone" not in {getattr(event.body, "silence_kind", "") for event in run.open_logs(run.nodes).timeline}


def test_loss_of_the_other_half_blames_neither_side() -> None:
    run = export_run(ClusterOptions(nodes=4, fault=("partition nodes=3,4 at=20s",)), 12)
    assert "new membership without nodes 1, 2" in list_cards(run, 3)


def test_stalled_resync_explains_the_fencing_of_a_node_that_had_rejoined() -> None:
    faults = "pause node=2 duration=20s at=29.5s", "pause node=3 duration=90s process=pmxcfs at=39.5s"
    arrows = list_arrows(replay_faults(4, 160, *faults))
    assert {
        "pve2 stalls > pve2 watchdog warns",
        "/etc/pve on 3 nodes waits for resync > pve2 watchdog warns",
        "/etc/pve on 3 nodes waits for resync > pve1, pve4 watchdog warns",
    } <= {*arrows}
    assert any(arrow.endswith("4 nodes quorate") for arrow in arrows)


def test_stalled_node_is_not_said_to_miss_other_nodes() -> None:
    history = replay_faults(3, 70, "pause node=2 duration=58s at=20s")
    warning = next(step for step in history.steps if step.kind == "watchdog_warned")
    assert "pve2 couldn't renew its HA lock, so" in " ".join(explain_event(history.timeline, warning.event_id))


def test_second_stalled_resync_explains_the_expiry_of_the_watchdog() -> None:
    start, end = "starting data syncronisation", "all data is up to date"
    syncs = ("01:00", start), ("01:20", end), ("05:00", start), ("05:15", start)
    lines = (f"{time} pve1 pmxcfs[2]: [dcdb] notice: {text}" for time, text in syncs)
    expiry = "05:58 pve1 watchdog-mux[3]: client watchdog expired - disable watchdog updates"
    steps = read_history(*QUORATE_PAIR, *lines, expiry).steps
    resyncs = [step for step in steps if step.kind == "finding:pmxcfs_blocked"]
    assert [step.time_ns // SECOND for step in resyncs] == [60, 300]
    assert next(step for step in steps if step.kind == "watchdog_expired").causes == resyncs[1:]


@pytest.mark.parametrize("has_refusals", [False, True])
def test_brief_removal_does_not_explain_a_lock_takeover(*, has_refusals: bool) -> None:
    refusal = "pve3 pve-ha-lrm[8]: cluster file system update failed - ipcc_send_rec[1] failed: Connection refused"
    history = read_history(
        f"00:00 {COROSYNC} [QUORUM] Members[3]: 1 2 3",
        f"00:28 {COROSYNC} [TOTEM ] A new membership (1.d) was formed. Members left: 3",
        f"00:28 {COROSYNC} [TOTEM ] Failed to receive the leave message. failed: 3",
        f"00:28 {COROSYNC} [QUORUM] Members[2]: 1 2",
        f"00:28 {PEER} [TOTEM ] A new membership (3.5) was formed. Members joined: 3",
        f"00:28 {PEER} [QUORUM] Members[1]: 3",
        f"00:30 {COROSYNC} [TOTEM ] A new membership (1.11) was formed. Members joined: 3",
        f"00:30 {COROSYNC} [QUORUM] Members[3]: 1 2 3",
        "00:31 pve1 pve-ha-crm[7]: node 'pve3': state changed from 'online' => 'unknown'",
        *(f"{time} {refusal}" for time in ("00:35", "00:55") if has_refusals),
        "01:21 pve1 pve-ha-crm[7]: node 'pve3': state changed from 'unknown' => 'fence'",
        "02:31 pve1 pve-ha-crm[7]: fencing: acknowledged - got agent lock for node 'pve3'",
    )
    takeover = next(step for step in history.steps if step.kind == "lock_expired")
    assert [cause.kind for cause in takeover.causes] == ["finding:pmxcfs_missing"] * has_refusals


def test_second_isolation_is_worded_with_regard_to_the_first() -> None:
    history = replay_faults(4, 50, "partition nodes=2 at=10s", "partition nodes=3 at=20s", "heal at=45s")
    cards = [history.describe(step) for step in history.steps if step.kind == "quorum_lost"]
    assert cards == [("pve2", "no quorum"), ("3 nodes", "also lose quorum")]
    assert re.search("pve3 +network.* reachable", draw_lanes(history.timeline))


def test_refusals_after_a_clean_stop_of_the_services_are_not_another_fault() -> None:
    history = replay_faults(3, 50, "stop_services node=3 at=24.5s")
    assert "finding:pmxcfs_missing" not in [step.kind for step in history.steps]


TIMEOUT = (
    "[TOTEM ] A processor failed, forming new configuration: token timed out (3000ms), waiting 3600ms for consensus."
)


@pytest.mark.parametrize(("time", "is_cause"), [("00:10", True), ("00:12", False)])
@pytest.mark.parametrize(
    "end",
    [
        f"{PEER} [MAIN  ] Node was shut down by a signal",
        "pve3 systemd[1]: corosync.service: Main process exited, code=killed, status=9/KILL",
    ],
)
def test_end_of_corosync_is_not_blamed_for_a_token_that_was_already_lost(end: str, time: str, is_cause: bool) -> None:
    history = read_history(
        f"00:00 {PEER} [QUORUM] Members[1]: 3",
        *PEER_ISOLATED[:2],
        f"{time} {end}",
        f"00:13 {COROSYNC} {TIMEOUT}",
        *list_removal("00:17", "1.10", "1 2", 3),
    )
    assert [bool(step.causes) for step in history.steps if step.kind == "token_timeout"] == [is_cause]


def test_isolation_soon_after_a_pause_is_a_separate_failure() -> None:
    faults = "pause node=2 duration=5s at=12.7s", "fail_switch node=2 duration=40s at=22.7s"
    inputs = export_run(ClusterOptions(nodes=4, fault=faults, seed=1), 10).open_logs([2])
    history = History(inputs.timeline)
    history.update()
    timeouts = (step for step in history.steps if step.kind == "token_timeout")
    assert [step.root.kind == "node_stalled" for step in timeouts] == [True, False]
    assert "split" in {finding.kind for finding in inputs.diagnosis.events}


@pytest.mark.parametrize(
    ("change", "is_silent"), [("link: host: 3 link: 0 is down", False), ("rx: host: 3 link: 0 is up", True)]
)
def test_removed_node_is_not_silent_while_its_link_is_up(change: str, is_silent: bool) -> None:
    history = read_history(
        PEER_ISOLATED[0],
        f"00:13 {COROSYNC} {TIMEOUT}",
        *list_removal("00:17", "1.10", "1 2", 3),
        f"01:20 {COROSYNC} [KNET  ] {change}",
    )
    assert any(step.kind == "node_silent" for step in history.steps) == is_silent
