"""Tests that the screen names the cause that decided an outcome, and doesn't blame a fault that changed nothing."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.analysis.histories import index_world, list_arrows
from tests.analysis.test_event_to_explain import ask_why
from tests.diagnosis.incident.test_claims import render
from tests.diagnosis.incident.test_timeline_events import open_files
from tests.replay.exported_runs import export_run
from tests.replay.test_log_claims import read_history as read_logged_history
from tests.tui.harness import drive
from tests.tui.test_combined_faults import explain_last, read_cluster, read_headline, read_timeline, simulate
from tests.tui.timeline.situations import show
from tests.tui.timeline.test_pictures import get_text
from totemviz.analysis.causal_chain import explain_event
from totemviz.analysis.event_to_explain import find_event_to_explain
from totemviz.analysis.history import History
from totemviz.analysis.history.step_graph import trace_ancestors
from totemviz.api.outcome import build_outcome
from totemviz.api.outcome_text import _describe_token
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.corosync.effects import QuorumChanged
from totemviz.diagnosis.incident.summary import summarize_incident
from totemviz.export.pcapng import iter_packet_blocks, write_capture
from totemviz.narration.headline import render_headline
from totemviz.session.input_loading import Inputs
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.sim.world import World
from totemviz.state.facts import Component, FactKey, Status
from totemviz.state.guest_recovery import find_guest_nodes
from totemviz.state.rings import list_possibly_gathering
from totemviz.totem.effects import MembershipInstalled, TokenReceived
from totemviz.trace.events import DatagramDropped, GuestStopped, NodeFenced
from totemviz.trace.timeline import Timeline
from totemviz.tui.app import TotemvizApp
from totemviz.tui.views.timeline.scene_renderer import draw_timeline
from totemviz.units import MS, SECOND

pytestmark = pytest.mark.slow


def list_known_causes(session: Simulation, kind: str) -> list[str]:
    """Return the cards that lead to the last card of a kind."""
    history = index_world(session.world)
    step = [step for step in history.steps if step.kind == kind][-1]
    return [" ".join(history.describe(cause)) for cause in trace_ancestors(step)]


def open_capture(timeline: Timeline, directory: Path) -> Inputs:
    write_capture(directory / "all.pcapng", iter_packet_blocks(timeline, range(len(timeline))))
    return open_files(directory / "all.pcapng")


def read_history(inputs: Inputs) -> History:
    history = History(inputs.timeline)
    history.update()
    return history


def test_an_exit_right_after_a_restart_is_a_cause_of_the_fencing() -> None:
    edit = "edit_conf node=3 key=totem.config_version value=1 file=/etc/corosync/corosync.conf increment_version=false"
    session = simulate(80, f"{edit} at=8s", "restart_service node=3 process=corosync at=12s", seed=7864)
    assert "C corosync exits" in list_known_causes(session, "fenced")


def test_an_outage_is_not_blamed_for_fencing_a_node_whose_pmxcfs_had_already_failed() -> None:
    faults = "disk_fault node=1 fault=full at=10s", "fail_switch duration=20s at=25s", "repair_disk node=1 at=50s"
    causes = list_known_causes(simulate(76, *faults, seed=7833), "fenced")
    assert "A's disk is full" in causes and "switch fails" not in causes


def test_a_missing_file_is_traced_to_its_renaming() -> None:
    faults = "write node=1 path=a at=3s", "rename node=3 path=a to=b at=5s", "delete node=2 path=a at=6s"
    lines = explain_last(simulate(7, *faults, ha=False), "write_finished").splitlines()
    assert "you: rename" in lines[0] and "ENOENT" in lines[-1]


def test_a_regained_lock_is_not_credited_to_a_rejoin_that_only_delayed_it() -> None:
    session = simulate(42, "stall_disk node=1 duration=25s at=14s", "add_node at=16s", seed=7854)
    arrows = list_arrows(index_world(session.world))
    assert any(arrow.endswith("C HA lock regained") for arrow in arrows)
    assert "A rejoined > C HA lock regained" not in arrows


def test_a_second_cause_of_a_fencing_stays_visible_when_cards_fold() -> None:
    faults = "partition nodes=1,2,3 at=10s", "kill node=5 process=pmxcfs at=30s", "heal at=45s"
    history = index_world(simulate(100, *faults, nodes=6, seed=7835).world)
    assert "due to 1 ▶" not in get_text(draw_timeline(show(history), 80, 19).canvas)
    assert getattr(ask_why(history, 77.9).last.body, "kind", "") != "memb_merge_detect"


@pytest.mark.parametrize(("downtime_s", "is_too_late"), [(46, False), (52, True)])
def test_a_node_that_returns_after_the_decision_to_fence_it_cannot_save_itself(
    downtime_s: int, *, is_too_late: bool
) -> None:
    session = simulate(76, f"restart_service node=2 process=corosync downtime={downtime_s}s at=19s", seed=7813)
    expected = "The watchdog will reset B in 14 s. The HA master has decided to fence B"
    assert read_headline(session).startswith(expected) == is_too_late
    assert ("too late to renew the lock" in read_cluster(session)) == is_too_late


def test_no_renewal_is_reported_as_missed_before_one_is_due() -> None:
    assert "A can't renew its HA lock" in read_headline(simulate(14, "add_node at=13s", nodes=1, seed=7812))


def test_the_headline_follows_a_request_for_ha_instead_of_its_flush() -> None:
    session = simulate(14, "ha_manager node=1 command='set vm:120 --state stopped' at=12s")
    assert read_headline(session).startswith("A has saved an HA request in resources.cfg.")
    session.advance(12 * SECOND)
    assert "resources.cfg" not in read_headline(session)


def test_a_capture_reports_that_the_nodes_of_a_minority_have_restarted(tmp_path: Path) -> None:
    timeline = simulate(160, "partition nodes=2,5 at=17s", "heal at=130s", nodes=5, seed=7875).world.timeline
    inputs = open_capture(timeline, tmp_path)
    summary = summarize_incident(inputs.diagnosis)
    assert "corosync started on node 2" in summary and "corosync started on node 5" in summary
    steps = read_history(inputs).steps
    assert {node for step in steps if step.kind == "corosync_restarted" for node in step.nodes} == {2, 5}


def test_a_node_is_not_shown_as_isolated_after_its_log_has_broken_off() -> None:
    faults = "fail_switch duration=25s at=14s", "power_loss node=4 at=25s", "restart node=4 at=70s"
    history = read_history(export_run(ClusterOptions(nodes=4, fault=faults, seed=7881), 30).open_logs((1, 2, 3, 4)))
    changes = [change for change in history.data.facts.changes if change.key == FactKey(4, Component.NETWORK)]
    statuses = [change.fact.status for change in changes if change.time_ns < 50 * SECOND]
    assert statuses[-2:] == [Status.ISOLATED, Status.UNKNOWN]


def test_the_loss_of_the_qdevice_is_traced_to_the_earlier_of_two_faults() -> None:
    session = simulate(26, "qdevice_power at=10s", "partition nodes=1,2 at=22s", nodes=4, qdevice=True, seed=7927)
    arrows = [arrow for arrow in list_arrows(index_world(session.world)) if arrow.endswith("QDevice lost")]
    assert arrows and all(arrow.startswith("QNetd host") for arrow in arrows)


@pytest.mark.parametrize("has_write", [False, True])
def test_a_stopped_pmxcfs_is_out_of_sync_only_after_a_write(*, has_write: bool) -> None:
    session = simulate(9, "stop_services node=1 at=5s", *["write node=2 at=7s"] * has_write, ha=False)
    assert ("files not in sync" in read_cluster(session)) == has_write


def test_a_forecast_names_the_network_even_if_the_pause_ends_in_time() -> None:
    faults = "pause node=2 process=pmxcfs duration=40s at=10s", "fail_switch node=2 at=40s duration=30s"
    assert "unless B reconnects in time" in read_headline(simulate(48, *faults, seed=7937))


def test_a_node_stays_in_maintenance_after_a_reboot() -> None:
    enable = "ha_manager node=1 command='crm-command node-maintenance enable pve2' at=10s"
    assert "in maintenance mode" in read_cluster(simulate(150, enable, "shutdown node=2 reboot=true at=60s"))


def test_a_write_that_a_majority_has_stored_is_not_at_risk_without_quorum() -> None:
    faults = "shutdown node=1 policy=migrate at=10s", "disk_fault node=2 fault=stuck at=14s"
    session = simulate(90, *faults, seed=7964)
    assert "none of your writes are lost" in read_cluster(session)
    assert "pve2" not in build_outcome(session).blocked_writes_s


def test_a_token_on_a_link_that_is_down_is_not_said_to_be_on_its_way() -> None:
    session = simulate(16, "delay source=2 target=3 delay=1800ms jitter=200ms at=14s", nodes=5, seed=7912)
    session.advance(800 * MS)
    assert "a slow link that knet has marked as down" in read_headline(session)
    assert "token late, link down" in read_cluster(session)


QDEVICE_OUTAGE = ClusterOptions(
    nodes=2, qdevice=True, seed=7978, fault=("qdevice_power at=15s", "fail_switch node=2 duration=20s at=60s")
)


def test_a_capture_does_not_know_when_nodes_with_a_qdevice_count_their_votes(tmp_path: Path) -> None:
    world = World(*build_scenario(QDEVICE_OUTAGE))
    world.run_until(100 * SECOND)
    inputs = open_capture(world.timeline, tmp_path)
    report = render(inputs.diagnosis)
    assert re.search(r"At about \S+, nodes 1 and 2 lost quorum", report) and "tie-breaking vote" not in report
    shown, actual = (
        max(event.time_ns for event in timeline if isinstance(event.body, QuorumChanged))
        for timeline in (inputs.timeline, world.timeline)
    )
    assert actual - SECOND < shown < actual + 5 * SECOND


def test_failed_attempts_to_reach_the_qdevice_show_that_its_outage_continues() -> None:
    session = Session(export_run(QDEVICE_OUTAGE, 90).open_logs((1, 2)).timeline)
    session.cursor.move_to(len(session.timeline) - 1)
    assert "pve1 and pve2 recently failed to reach the QDevice." in render_headline(session.cursor.state)


def test_a_fencing_is_traced_to_the_first_outage_of_a_flapping_link() -> None:
    options = ClusterOptions(
        nodes=6, seed=7980, fault=("flap_link node=4 duration=50s interval=14s downtime=9s at=12s",)
    )
    summary = summarize_incident(export_run(options, 130).open_logs(range(1, 7)).diagnosis)
    assert summary.startswith("At about 22:13:3") and "of its watchdog, pve4 lost quorum 4 times." in summary


def test_the_silence_of_a_minority_does_not_hide_the_deliveries_of_the_majority(tmp_path: Path) -> None:
    timeline = simulate(160, "partition nodes=2,5 at=17s", "heal at=150s", nodes=5, seed=7975).world.timeline
    events = open_capture(timeline, tmp_path).timeline
    visits = (event for event in events if isinstance(event.body, TokenReceived))
    assert {event.node for event in visits if 100 * SECOND < event.time_ns < 110 * SECOND} == {1, 3, 4}


def test_links_that_were_down_during_a_reboot_are_not_drawn_as_cut() -> None:
    lines = (
        "00:05 pve5 pmxcfs[1438]: [confdb] crit: cmap_dispatch failed: 2",
        "00:06 pve2 corosync[7]: [KNET  ] host: host: 5 has no active links",
        "01:47 pve5 kernel: Linux version 6.8.12-4-pve (build@proxmox)",
        "01:48 pve5 pmxcfs[1569]: [quorum] crit: can't initialize service",
    )
    session = Session(read_logged_history(*lines).timeline)
    session.cursor.move_to(len(session.timeline) - 1)
    assert "✕" not in read_cluster(session)


def test_the_outage_that_keeps_a_node_from_the_qdevice_is_a_cause_of_its_fencing() -> None:
    faults = "partition nodes=2 at=9s", "shutdown node=1 reboot=true at=22s", "heal nodes=2 at=39.5s"
    session = simulate(81, *faults, "fail_switch node=2 duration=45s at=40s", nodes=2, qdevice=True, seed=57)
    assert "switch port for B fails" in list_known_causes(session, "fenced")


def test_a_write_that_outlasts_a_stalled_disk_and_a_power_loss() -> None:
    faults = "stall_disk node=3 at=5s duration=100s", "write node=1 path=x at=8s", "write node=3 path=y at=12s"
    outages = "power_loss node=1 at=15s", "power_loss node=2 at=15s", "restart node=1 at=25s"
    session = simulate(110, *faults, *outages, ha=False, seed=8063)
    assert "lost on this node" not in read_cluster(session)
    arrows = list_arrows(index_world(session.world))
    assert not any("cluster splits" in arrow for arrow in arrows)
    assert any(arrow.startswith("C pmxcfs blocked > write on C takes") for arrow in arrows)


def test_a_failure_of_pmxcfs_is_dated_by_the_member_list() -> None:
    run = export_run(ClusterOptions(fault=("kill node=2 process=pmxcfs at=12s",), seed=8077), 165)
    assert "about 2 min 14 s after pve2 had stopped responding" in summarize_incident(run.open_logs((1, 3)).diagnosis)


def test_each_partition_in_logs_says_whether_it_has_quorum() -> None:
    run = export_run(ClusterOptions(nodes=5, fault=("partition nodes=2,5 at=10s",), seed=8075), 30)
    session = Session(run.open_logs(range(1, 6)).timeline)
    session.cursor.move_to(len(session.timeline) - 1)
    captions = next(line for line in read_cluster(session).splitlines() if "logical ring" in line)
    assert "quorate" in captions and "no quorum" in captions


def test_a_ring_has_no_verdict_while_its_members_disagree_about_quorum() -> None:
    faults = "qdevice_power at=8s", "partition nodes=1,2 keep_qnetd=true at=25s", "qdevice_power power=on at=50s"
    session = simulate(51, *faults, nodes=4, qdevice=True, seed=8027)
    assert [node.quorate for node in session.cursor.state.nodes.values()] == [False, True, False, False]
    assert read_cluster(session).count("no quorum: 2 of 5") == 1


def test_a_reason_that_applies_to_only_one_guest_names_that_guest() -> None:
    faults = "power_loss node=2 at=10s", "crash_guest node=3 can_start=nowhere at=20s"
    assert "To start VM 120, the HA master waits until" in read_headline(simulate(120, *faults, seed=8034))


def test_a_paused_member_that_blocks_a_synchronization_is_a_cause_of_fencing() -> None:
    faults = "fail_switch duration=35s at=10s", "pause node=3 process=pmxcfs duration=50s at=30s"
    assert "C pmxcfs paused" in list_known_causes(simulate(85, *faults, nodes=4, seed=8035), "fenced")


def test_a_migration_that_its_source_cannot_finish_is_reported_as_failed() -> None:
    faults = "migrate_guest node=1 vmid=110 target=3 duration=20s at=6s", "partition nodes=1 at=12s"
    session = simulate(35, *faults, ha=False, seed=8060)
    assert "A isolated" in list_known_causes(session, "migration_aborted")


def test_a_command_that_fails_after_a_wait_is_reported() -> None:
    create = "create_guest storage=ceph node="
    commands = f"{create}1 vmid=500 duration=20s at=6s", f"{create}2 vmid=501 at=8s", "write node=3 at=9s"
    assert "“qm create” failed on B" in read_headline(simulate(19, *commands, ha=False, seed=8058))


def test_the_decision_to_fence_a_member_is_a_cause_of_its_reset() -> None:
    session = simulate(89, "restart_service node=5 process=corosync downtime=48s at=19s", nodes=8, seed=8114)
    assert "E marked for fencing" in list_known_causes(session, "fenced")
    assert "of failed renewals, the LRM on E reports" in explain_last(session, "node_fenced")


def test_healthy_nodes_that_the_master_has_missed_show_why_they_are_fenced() -> None:
    faults = "pause node=3 process=host duration=150s at=10s", "flap_link duration=60s interval=15s downtime=9s"
    session = simulate(100, faults[0], f"{faults[1]} node=1 at=30s", nodes=5, seed=8132)
    assert "The HA master has decided to fence B, D and E" in read_headline(session)
    assert "NIC on A flaps" in list_known_causes(session, "fence_requested")


def test_a_disk_is_saturated_until_it_has_completed_a_request_from_the_time_of_the_load() -> None:
    faults = (
        "disk_load node=2 at=10s duration=40s",
        "write node=1 count=10 at=12s",
        "stall_disk node=2 at=30s duration=8s",
    )
    options = ClusterOptions(host_model=HostModel.ARTICLE, disk=("2=sd-card",), fault=faults, seed=8155)
    world = World(*build_scenario(options))
    world.run_until(54 * SECOND)
    assert index_world(world).data.facts.get_fact(2, Component.DISK).status is Status.DISK_SATURATED


def test_a_configuration_that_was_moved_manually_is_what_a_guest_waits_for() -> None:
    move = "rename node=1 path=nodes/pve3/qemu-server/130.conf to=nodes/pve1/qemu-server/130.conf at=50s"
    headline = read_headline(simulate(51, "shutdown node=3 policy=freeze at=10s", move))
    assert "was moved to A, but HA still expects the guest on its old node" in headline


def test_why_explains_the_guests_that_are_down_instead_of_an_offline_node() -> None:
    session = simulate(200, "stall_disk node=2 at=10s duration=100s", "power_loss node=3 at=35s", seed=8126)
    assert isinstance(ask_why(index_world(session.world), 200).last.body, GuestStopped)


def test_a_second_token_warning_extends_the_plotted_wait() -> None:
    faults = "partition_one_way source=2 target=3 at=12s", "heal at=45s"
    history = read_history(export_run(ClusterOptions(nodes=4, fault=faults, seed=8181), 15).open_logs(range(1, 5)))
    assert history.data.token_waits.get_peak(25 * SECOND, 33 * SECOND) > 5 * SECOND
    assert not re.search("pve4 +host", get_text(draw_timeline(show(history), 160, 45).canvas))


def test_a_partition_whose_quorum_is_not_logged_says_so() -> None:
    run = export_run(ClusterOptions(fault=("restart_service node=2 process=corosync at=10s",), seed=8180), 10)
    session, texts = Session(run.open_logs((1, 2, 3)).timeline), []
    for event in session.timeline:
        if isinstance(event.body, MembershipInstalled) and event.time_ns > 10 * SECOND:
            session.cursor.move_to(event.id + 1)
            texts.append(read_cluster(session))
    assert any("quorum unknown" in text for text in texts)


def test_a_migration_that_fails_on_its_source_is_not_blamed_on_an_earlier_restart_of_its_target() -> None:
    faults = "restart_service node=2 process=corosync at=5s", "disk_fault node=1 fault=io_error at=20s"
    session = simulate(23, *faults, "migrate_guest node=1 vmid=110 target=2 at=21s", ha=False)
    assert "restart corosync" not in explain_last(session, "guest_migration_failed").splitlines()[0]


def test_isolating_a_qdevice_that_had_rejected_a_node_is_not_a_cause_of_its_fencing() -> None:
    faults = "partition nodes=4 keep_qnetd=true at=20s", "partition nodes=qnetd at=45s"
    causes = list_known_causes(simulate(92, *faults, nodes=4, qdevice=True), "fenced")
    assert not any("QDevice isolated" in cause or "QNetd" in cause for cause in causes)


def test_the_deletion_of_an_ha_file_is_not_a_request() -> None:
    assert "HA request" not in read_headline(simulate(12, "delete node=1 path=ha/resources.cfg at=10s"))


def test_the_time_for_which_a_node_has_held_the_token_is_not_a_stall() -> None:
    session = simulate(12, "add_node at=10s", "power_loss node=2 at=10.5s", seed=8252)
    drops = (event for event in session.timeline if isinstance(event.body, DatagramDropped))
    lost_ns = next(event.time_ns for event in drops if event.body.kind == "orf_token" and event.time_ns > 10 * SECOND)
    stalled_s = float(re.findall(r"token stopped for ([\d.]+) s", read_cluster(session))[0])
    assert stalled_s == pytest.approx(12 - lost_ns / SECOND, abs=0.1)
    session.advance(5 * SECOND)
    assert "will exclude" not in read_headline(session)


def test_a_qdevice_that_would_reject_the_remaining_node_is_not_suggested() -> None:
    faults = "add_node at=10s", "disk_fault node=3 fault=io_error at=10.5s", "power_loss node=1 at=20s"
    headline = read_headline(simulate(50, *faults, "qdevice_power at=35s", nodes=2, qdevice=True, ha=False))
    assert "To restore quorum, start A." in headline


def test_an_added_node_that_never_joins_does_not_start_a_new_token() -> None:
    session = simulate(30, "add_node at=10s", "disk_fault node=3 fault=io_error at=10.5s", nodes=2, qdevice=True)
    assert "its own token" not in read_timeline(session)


def test_a_forced_quorum_is_a_cause_of_a_fencing_after_the_merge() -> None:
    faults = "partition nodes=1,2 at=10s", "expected_votes node=1 votes=2 at=25s", "heal at=190s"
    assert "pvecm expected 2 run on A" in list_known_causes(simulate(262, *faults, nodes=5, seed=8239), "fenced")


def test_the_side_that_keeps_a_decisive_qdevice_removes_the_others() -> None:
    session = simulate(160, "partition nodes=1,2,3,4 at=21s", nodes=5, qdevice=True, seed=8213)
    outcome = build_outcome(session)
    assert "pve5" not in outcome.removed and "pve5" in outcome.kept_quorum
    assert not any(step.kind == "rejoined" for step in index_world(session.world).steps)


SWITCH_AND_LATER_FAULTS = (
    "fail_switch duration=25s at=10s",
    "stop_services node=6 at=20s",
    "skew_clock node=2 offset=5min at=22s",
)


def test_a_reset_that_keeps_a_node_away_is_the_cause_of_the_decision_to_fence_it() -> None:
    session = simulate(100, *SWITCH_AND_LATER_FAULTS, nodes=7, seed=8337)
    assert "B fenced" in list_known_causes(session, "returned_late")


def test_the_later_cause_of_a_fencing_is_the_last_one_to_fold() -> None:
    history = index_world(simulate(78, *SWITCH_AND_LATER_FAULTS, nodes=7, seed=8337).world)
    assert "F services stop requested" in get_text(draw_timeline(show(history), 80, 19).canvas)


def test_heavy_packet_loss_is_shown_to_take_the_links_down() -> None:
    history = index_world(simulate(100, "loss target=3 percent=85 at=10s", nodes=5, seed=8311).world)
    kinds = [step.kind for step in history.steps]
    assert kinds.index("link_down") < kinds.index("token_timeout")


def test_a_step_of_the_clock_is_not_confused_with_a_later_reboot() -> None:
    faults = "skew_clock node=3 offset=40s at=5s", "kill node=3 process=corosync at=21s"
    history = read_history(export_run(ClusterOptions(fault=faults, seed=8383), 200).open_logs((1, 2, 3)))
    kinds = [step.kind for step in history.steps]
    assert kinds.index("lock_lost") < kinds.index("removed")


def test_a_node_that_warns_twice_about_one_wait_is_not_shown_as_operational() -> None:
    faults = "partition_one_way source=2 target=3 at=11s", "heal at=40s"
    session = Session(export_run(ClusterOptions(nodes=4, fault=faults, seed=8382), 30).open_logs(range(1, 5)).timeline)
    session.cursor.move_to(session.timeline.position_at(30_500 * MS))
    assert session.cursor.state.nodes[1].state == "GATHER"


@pytest.mark.parametrize(("nodes", "costs_quorum"), [(2, True), (3, False)])
def test_a_shutdown_that_will_cost_quorum_says_so(nodes: int, *, costs_quorum: bool) -> None:
    headline = read_headline(simulate(11, "shutdown node=2 policy=migrate at=10s", nodes=nodes, ha=True))
    assert ("A won't have enough votes for quorum without B." in headline) == costs_quorum


def test_the_wait_for_a_new_ha_master_has_a_reason() -> None:
    assert "the manager lock hasn't expired yet" in read_headline(simulate(40, "power_loss node=1 at=6s"))


def test_a_link_that_keeps_the_membership_from_settling_is_a_cause_of_the_fencing() -> None:
    faults = "partition_one_way source=1 target=3 at=14s", "shutdown node=4 reboot=true at=30s"
    session = simulate(106, *faults, nodes=4, seed=8428)
    assert "A → C cut one way" in list_known_causes(session, "fenced")
    assert "block all packets from A to C" in explain_last(session, "node_fenced")


def test_a_recovery_that_fails_while_the_guest_still_runs_has_a_reason() -> None:
    move = "rename node=1 path=nodes/pve2/qemu-server/120.conf to=nodes/pve3/qemu-server/120.conf at=25s"
    session = simulate(150, "break_watchdog node=2 at=5s", "partition nodes=2 at=10s", move, seed=8464)
    assert "without an HA lock. The configuration of VM 120 was moved to C" in read_headline(session)


def test_a_logged_loss_of_quorum_without_a_new_membership_is_traced_to_the_votes() -> None:
    run = export_run(ClusterOptions(fault=("power_loss node=3 at=10s", "add_node at=40s"), seed=8482), 10)
    timeline = run.open_logs((1, 2)).timeline
    loss = next(each for each in timeline if isinstance(each.body, QuorumChanged) and each.time_ns > 30 * SECOND)
    assert "probable change of the votes" in explain_event(timeline, loss.id)[-1]


def test_a_late_answer_does_not_make_an_ha_lock_look_fresh() -> None:
    faults = "shutdown node=1 reboot=true policy=migrate at=10s", "stall_disk node=2 at=14s duration=50s"
    assert "50 s old" in read_cluster(simulate(67, *faults, nodes=4, seed=8560))


def test_a_removed_node_is_not_said_to_have_quorum() -> None:
    faults = "disk_load node=4 at=10s duration=40s", "write node=2 at=15s count=20 interval=500ms replace=true"
    options = ClusterOptions(nodes=5, seed=8555, host_model="article", disk=("4=sd-card",), fault=faults)
    session = Simulation(*build_scenario(options))
    session.advance(59 * SECOND)
    assert "on D is counting down" in read_headline(session) and "D has quorum" not in read_headline(session)
    session.advance(45 * SECOND)
    assert session.cursor.state.nodes[4].fenced_ns < 0


def test_a_lock_that_a_clock_jump_expires_is_not_said_to_have_expired_earlier() -> None:
    arrows = list_arrows(index_world(simulate(30, "skew_clock node=1 offset=3min at=25s", nodes=4, seed=8513).world))
    assert "clock on A 3 min ahead > A's HA lock expires after clock jump" in arrows


def test_a_request_is_no_longer_reported_once_the_ha_master_has_read_it() -> None:
    command = 'ha_manager node=1 command="crm-command node-maintenance enable pve3" at=10s'
    assert "saved an HA request" not in read_headline(simulate(15, command, nodes=4, seed=8550))


def test_resending_a_lost_token_does_not_restart_the_time_without_it() -> None:
    text = read_cluster(simulate(16, "partition nodes=1,3,5 at=13s", nodes=6, seed=8600))
    assert "token 3.3 s ago" in text
    assert "token stopped for 2.7 s" in text


@pytest.mark.parametrize(
    "faults",
    [
        ("pause node=1 process=pve-ha-crm duration=90s at=20s", "partition_one_way source=2 target=3 at=55s"),
        ("power_loss node=1 at=5s", "partition nodes=4,5 at=20s"),
    ],
)
def test_a_fault_that_makes_no_difference_is_no_known_cause_of_a_fencing(faults: tuple[str, str]) -> None:
    assert not re.search("another cause|one of the causes", explain_last(simulate(90, *faults, nodes=5), "node_fenced"))


def test_light_packet_loss_is_not_blamed_for_a_link_that_is_too_slow() -> None:
    session = simulate(20, "loss percent=0.01 at=5s", "delay nodes=3 delay=3s at=10s")
    assert not any(re.search("loss > knet", arrow) for arrow in list_arrows(index_world(session.world)))


def test_a_node_that_has_rejoined_is_not_matched_with_a_later_report_of_ha() -> None:
    faults = "pause node=2 duration=14s at=31s", "kill node=3 process=pmxcfs at=70s"
    summary = summarize_incident(export_run(ClusterOptions(fault=faults, seed=8677), 130).open_logs([1]).diagnosis)
    assert "pmxcfs on pve3 left" in summary


def test_a_logged_retry_does_not_make_a_healthy_lock_look_old() -> None:
    faults = "fail_switch duration=9s at=10s", "power_loss node=5 at=120s"
    session = Session(export_run(ClusterOptions(nodes=5, fault=faults), 15).open_logs(range(1, 6)).timeline)
    session.cursor.move_to(len(session.timeline) - 1)
    assert "last renewed" not in read_cluster(session)


def test_the_fence_delay_of_a_node_in_maintenance_mode_is_only_an_upper_bound() -> None:
    faults = "shutdown node=7 policy=migrate at=10s", "partition nodes=5,6,7 at=16s", "heal at=55s"
    assert "HA gives G up to a minute to return" in read_headline(simulate(70, *faults, nodes=7, seed=8739))


def test_a_node_that_needs_the_vote_of_a_frozen_node_does_not_look_safe() -> None:
    faults = "pause node=1 process=host duration=150s at=12s", "partition nodes=2 at=40s"
    assert "C might lose quorum too." in read_headline(simulate(41, *faults, seed=8733))


def test_a_token_that_is_still_on_a_slow_link_is_the_cause_of_the_timeout() -> None:
    session = simulate(20, "delay source=3 target=1 delay=2900ms at=16s", seed=8711)
    assert "C → A 2.9 s delay" in list_known_causes(session, "token_timeout")


def test_the_writes_of_two_partitions_are_not_shown_as_one_sequence() -> None:
    votes = "expected_votes node=1 votes=1 at=20s", "expected_votes node=2 votes=1 at=21s"
    writes = "write node=1 path=x.cfg content=left at=25s", "write node=2 path=x.cfg content=right at=27s"
    session = simulate(45, "partition nodes=2 at=8s", *votes, *writes, "heal at=40s", nodes=2, ha=False, seed=8763)
    assert "⋯ other partition" in read_cluster(session)


def test_a_reset_ends_the_wait_for_a_synchronization() -> None:
    faults = "qdevice_power power=off at=10s", "shutdown node=2 reboot=true at=45s"
    run = export_run(ClusterOptions(nodes=2, qdevice=True, fault=faults, seed=8780), 175)
    assert "finished synchronizing" not in render(run.open_logs((1, 2)).diagnosis)


def test_a_logged_reset_is_not_doubted() -> None:
    faults = "stall_disk node=2 duration=150s at=12s", "shutdown node=5 policy=migrate at=30s"
    run = export_run(ClusterOptions(nodes=5, fault=faults, seed=8788), 250)
    assert "Either pve2 rebooted" not in render(run.open_logs(range(1, 6)).diagnosis)


def test_the_columns_of_a_captured_commit_token_have_distinct_names(tmp_path: Path) -> None:
    timeline = simulate(35, "partition_one_way source=2 target=3 at=10s", nodes=4, seed=8789).world.timeline
    session = Session(open_capture(timeline, tmp_path).timeline)
    commits = (event for event in session.timeline if getattr(event.body, "kind", "") == "memb_commit_token")
    session.cursor.move_to(next(event.id for event in commits if event.time_ns > 12 * SECOND) + 1)
    assert re.search(r"commit token +\d +\d", read_cluster(session))


def test_the_network_is_a_possible_cause_if_the_rebooted_nodes_have_no_log() -> None:
    options = ClusterOptions(nodes=5, fault=("partition nodes=2,5 at=15s", "heal at=120s"), seed=8575)
    assert "might have isolated it first" in " ".join(render(export_run(options, 60).open_logs([3]).diagnosis).split())


def test_an_ordinary_stall_of_a_slow_disk_is_not_traced_to_a_backup_that_has_ended() -> None:
    faults = "disk_load node=2 duration=50s at=8s", "write node=1 count=20 at=10s"
    session = Simulation(
        *build_scenario(ClusterOptions(fault=faults, seed=8854, host_model="article", disk=("2=sd-card",)))
    )
    session.advance(100 * SECOND)
    *_, first, last = (step for step in index_world(session.world).steps if step.kind == "pmxcfs_blocked")
    assert [cause.kind for cause in first.causes] == ["disk_load"]
    assert (last.time_ns > 80 * SECOND, last.causes) == (True, [])


def test_a_node_that_held_the_token_shows_the_same_wait_as_the_plot() -> None:
    faults = "edit_conf node=1 key=totem.token value=10000 at=10s", "pause node=3 duration=8s at=20s"
    session = simulate(25, *faults, seed=8982)
    assert "longest wait 6.1 s on A" in read_timeline(session)
    assert "got the token 6.1 s ago" in read_cluster(session)


def test_a_reserved_vmid_stays_listed_when_its_node_loses_power() -> None:
    session = simulate(30, "create_guest node=1 vmid=200 duration=20s at=10s", "power_loss node=1 at=18s")
    assert "nodes/pve1/qemu-server/200.conf" in session.cursor.state.files.replicas[2].entries
    assert "VM 200" in read_cluster(session)


def test_the_headline_names_all_fenced_nodes_even_if_one_was_no_longer_a_member() -> None:
    session = simulate(77, "fail_switch duration=40s at=10s", "stall_disk node=1 duration=45s at=45s", seed=8935)
    assert read_headline(session).startswith("The watchdog fenced A and B ")


def test_a_node_with_a_crashed_guest_is_not_said_to_have_no_fault() -> None:
    faults = "pause node=2 process=host duration=150s at=10s", "crash_guest node=3 at=30s"
    assert re.search(r"^ A +─ no local fault", read_timeline(simulate(190, *faults, seed=8936)), re.MULTILINE)


def test_explain_why_prefers_a_reset_to_the_token_timeout_that_follows_it() -> None:
    faults = "disk_load node=2 duration=60s at=10s", "write node=1 count=5 at=15s"
    options = ClusterOptions(fault=faults, seed=8980, host_model="article", disk=("2=usb-stick",))
    session = Simulation(*build_scenario(options))
    session.advance(110 * SECOND)
    event_id = find_event_to_explain(index_world(session.world), session.cursor.state)
    assert isinstance(session.timeline[event_id].body, NodeFenced)


async def test_a_compact_row_shows_maintenance_mode() -> None:
    command = 'ha_manager node=1 command="crm-command node-maintenance enable pve2" at=10s'
    async with drive(TotemvizApp(simulate(55, command, nodes=4, seed=8977)), size=(80, 24)) as user:
        assert "B  maintenance" in user.text


async def test_the_node_page_says_that_a_paused_corosync_can_be_out_of_date() -> None:
    async with drive(TotemvizApp(simulate(30, "pause node=1 duration=40s at=10s"))) as user:
        await user.press("down")
        await user.command("tab.node")
        assert "This node's membership and quorum status might be out of date." in user.text


def test_the_wait_for_a_failed_node_is_not_traced_to_an_earlier_action() -> None:
    session = simulate(130, "add_node at=17s", "power_loss node=3 at=58s", nodes=5, seed=20)
    waits = [event for event in session.timeline if getattr(event.body, "new", "") in ("unknown", "fence")]
    assert len(waits) == 3
    assert all("cut the power to C" in explain_event(session.timeline, event.id)[0] for event in waits)


def test_explain_why_traces_an_outage_to_the_guest_s_stop_while_ha_waits() -> None:
    faults = (
        "disk_fault node=1 fault=stuck at=8s",
        "delay nodes=3 delay=900ms jitter=300ms at=15s",
        "repair_disk node=1 at=50s",
    )
    session = simulate(130, *faults, seed=9139)
    event_id = find_event_to_explain(index_world(session.world), session.cursor.state)
    assert "set the delay" in explain_event(session.timeline, event_id)[0]


def test_a_slow_fsync_is_traced_to_the_current_load_instead_of_a_stall_that_is_over() -> None:
    faults = (
        "disk_load node=2 at=8s duration=40s",
        "write node=1 at=10s count=20 interval=500ms",
        "stall_disk node=2 at=15s duration=9s",
    )
    options = ClusterOptions(fault=faults, seed=9155, host_model="article", disk=("2=sd-card",))
    session = Simulation(*build_scenario(options))
    session.advance(70 * SECOND)
    event_id = find_event_to_explain(index_world(session.world), session.cursor.state)
    assert "with a backup" in explain_event(session.timeline, event_id)[0]


def test_the_node_with_the_forced_quorum_is_among_those_that_replace_their_files() -> None:
    faults = "partition nodes=1,2,3 at=10s", "expected_votes node=2 votes=3 at=30s", "heal at=170s"
    history = index_world(simulate(175, *faults, nodes=7, seed=9138).world)
    assert sorted(history.data.chain.get_latest("changes_adopted").nodes) == [1, 2, 3]


def test_a_master_that_regains_quorum_is_not_said_to_wait_for_its_own_lock() -> None:
    faults = "qdevice_power power=off at=12s", "power_loss node=2 at=30s", "qdevice_power power=on at=62s"
    assert "waiting for a node to take over" in read_headline(simulate(65, *faults, nodes=2, qdevice=True, seed=9126))


def test_a_failed_renewal_at_the_end_of_a_log_is_not_shown_as_a_held_lock() -> None:
    faults = "fail_switch duration=25s at=14s", "power_loss node=5 at=25s"
    session = Session(
        export_run(ClusterOptions(nodes=6, ha=True, fault=faults, seed=9182), 30).open_logs(range(1, 7)).timeline
    )
    session.cursor.move_to(session.timeline.position_at(30 * SECOND))
    assert session.cursor.state.nodes[5].ha_lock == "lost"


async def test_the_files_page_says_that_an_added_node_is_missing_from_corosync_conf() -> None:
    async with drive(TotemvizApp(simulate(20, "add_node at=10s"))) as user:
        await user.command("tab.files")
        assert "The simulator doesn't list added nodes" in user.text


def test_a_later_failure_is_no_cause_of_fencing_a_node_that_a_partial_cut_has_excluded() -> None:
    faults = (
        "partition_one_way source=1 target=2 at=10s",
        "kill node=3 process=corosync at=35s",
        "restart node=3 at=60s",
    )
    fenced = next(step for step in index_world(simulate(80, *faults, seed=9228).world).steps if step.kind == "fenced")
    assert [step.kind for step in trace_ancestors(fenced) if step.type.role == "action"] == ["partition_one_way"]


def test_logs_show_late_renewals_and_do_not_mistake_two_resets_for_a_split() -> None:
    options = ClusterOptions(nodes=5, ha=True, fault=("fail_switch duration=52s at=21s",), seed=9279)
    inputs = export_run(options, 160).open_logs(range(1, 6))
    assert "Half of the members" not in render(inputs.diagnosis)
    late = (node for step in read_history(inputs).steps if step.kind == "lock_regained_late" for node in step.nodes)
    assert sorted(late) == [1, 3, 5]


def test_a_slow_loop_of_an_ha_daemon_is_reported_if_nothing_explains_it() -> None:
    options = ClusterOptions(ha=True, fault=("stall_disk node=2 duration=45s at=18s",), seed=9282)
    assert "loop took too long" in render(export_run(options, 60).open_logs(range(1, 4)).diagnosis)


def test_a_capture_shows_that_a_killed_pmxcfs_misses_a_write_and_is_updated_later(tmp_path: Path) -> None:
    faults = "kill node=2 process=pmxcfs at=21s", "write node=1 at=30s", "restart node=2 at=45s"
    inputs = open_capture(simulate(50, *faults, seed=9383).world.timeline, tmp_path)
    assert "Node 2 received updates" in render(inputs.diagnosis)
    session = Session(inputs.timeline)
    session.cursor.move_to(session.timeline.position_at(35 * SECOND))
    assert read_cluster(session).count("≈ from node 1") == 2


def test_a_pmxcfs_that_has_not_returned_receives_no_updates(tmp_path: Path) -> None:
    kills = "kill node=2 process=pmxcfs at=15s", "kill node=3 process=pmxcfs at=20s"
    session = simulate(45, *kills, "write node=1 at=25s", "restart node=3 at=35s", nodes=4, seed=9402)
    report = render(open_capture(session.world.timeline, tmp_path).diagnosis)
    assert "Node 3 received updates" in report
    assert "and it rejoined the group at" in report


def test_a_held_token_is_no_wait_if_a_join_interrupts_the_hold(tmp_path: Path) -> None:
    faults = "kill node=2 process=pmxcfs at=21s", "write node=1 at=30s", "restart node=2 at=45s"
    session = simulate(80, *faults, "stop_services node=3 at=60s", "restart node=3 at=75s", seed=9383)
    captured, true = read_history(open_capture(session.world.timeline, tmp_path)), index_world(session.world)
    period_ns = 70 * SECOND, 80 * SECOND
    assert captured.data.token_waits.get_peak(*period_ns) <= true.data.token_waits.get_peak(*period_ns) + MS


def test_a_corosync_that_resumes_before_its_timeout_keeps_waiting_for_the_token() -> None:
    faults = "partition nodes=3 at=9s", "edit_conf node=1 key=totem.token value=10000 at=10s", "heal at=25s"
    history = index_world(simulate(59, *faults, "pause node=2 duration=6s at=50s", seed=9355).world)
    assert history.data.token_waits.get_peak(58 * SECOND, 59 * SECOND) > 9 * SECOND


def test_an_action_on_a_node_that_is_off_has_no_effect() -> None:
    session = simulate(20, "power_loss node=3 at=5s", "kill node=3 at=15s")
    assert list_arrows(index_world(session.world))[-1] == "kill on C has no effect"


def test_a_rejoin_is_attributed_to_the_repair_that_it_had_to_wait_for() -> None:
    faults = "delay nodes=7 delay=700ms at=10s", "pause node=3 duration=8s at=20s", "delay nodes=7 delay=50us at=55s"
    assert "G's links delay ends" in list_known_causes(simulate(60, *faults, nodes=7, seed=9338), "rejoined")


def test_an_lrm_that_gives_up_its_lock_for_fencing_is_certain_to_be_reset() -> None:
    faults = "loss nodes=6 percent=45 at=10s", "disk_fault node=2 fault=full at=20s", "repair_disk node=2 at=50s"
    session = simulate(200, *faults, nodes=6, seed=9330)
    assert "B marked for fencing" in list_known_causes(session, "lock_abandoned")
    assert "The watchdog will reset B in 37 s." in read_headline(session)


def test_an_unmanaged_guest_belongs_to_the_node_that_has_its_configuration() -> None:
    move = "rename node=2 path=nodes/pve3/qemu-server/130.conf to=nodes/pve2/qemu-server/130.conf at=20s"
    state = simulate(22, "power_loss node=3 at=5s", move, ha=False).cursor.state
    assert find_guest_nodes(state, state.guests["vm:130"]) == (2,)


def test_a_repair_does_not_look_like_a_new_fault_of_the_only_running_peer() -> None:
    session = simulate(70, "shutdown node=2 reboot=true at=10s", "fail_switch node=3 duration=35s at=30s", seed=9532)
    changes = index_world(session.world).data.facts.changes
    assert {change.key.owner for change in changes if change.fact.status is Status.KNET_LINK_DOWN} == {3}


def test_a_guest_returns_because_maintenance_ends_and_not_because_of_a_reboot() -> None:
    command = 'ha_manager node=1 command="crm-command node-maintenance {} pve2" at={}s'
    faults = command.format("enable", 10), "shutdown node=2 reboot=true at=50s", command.format("disable", 90)
    causes = list_known_causes(simulate(150, *faults, seed=9551), "guest_migrated")
    assert any("disable" in cause for cause in causes)


def test_nodes_that_have_vanished_from_a_capture_do_not_go_silent_again(tmp_path: Path) -> None:
    session = simulate(150, "fail_switch duration=75s at=16s", nodes=6, seed=9581)
    steps = read_history(open_capture(session.world.timeline, tmp_path)).steps
    assert [step.kind for step in steps if step.kind in ("node_vanished", "node_silent")][-1] == "node_vanished"


def test_a_fenced_host_does_not_get_the_id_of_a_working_member(tmp_path: Path) -> None:
    (tmp_path / "excerpt.log").write_text(
        "Nov 14 22:14:07 pve1 corosync[7]:   [TOTEM ] A new membership (1.1d) was formed. Members left: 2\n"
        "Nov 14 22:14:07 pve1 corosync[7]:   [QUORUM] Members[2]: 1 5\n"
        "Nov 14 22:14:08 pve1 pmxcfs[1001]: [dcdb] notice: members: 1/1001, 5/5001\n"
        "Nov 14 22:14:09 pve1 pve-ha-crm[9]: node 'pve2': state changed from 'online' => 'unknown'\n"
        "Nov 14 22:14:49 pve1 pve-ha-crm[9]: node 'pve4': state changed from 'unknown' => 'fence'\n"
    )
    names = {node.nodeid: node.name for node in open_files(tmp_path / "excerpt.log").timeline[0].body.nodes}
    assert (names[2], names[5]) == ("pve2", "node 5")


def test_the_summary_does_not_compare_a_wait_with_a_timeout_that_was_raised_later() -> None:
    session = simulate(30, "power_loss node=3 at=6s", "edit_conf node=2 key=totem.token value=10000 at=20s")
    assert "The token timed out" in _describe_token(build_outcome(session))


def test_a_token_that_its_receiver_will_discard_is_not_circulating() -> None:
    assert "circulating" not in read_headline(simulate(14, "delay nodes=7,8 delay=1100ms at=12s", nodes=8, seed=9613))


def test_a_stopped_corosync_is_named_before_the_slow_links_of_another_node() -> None:
    faults = (
        "delay nodes=2 delay=900ms jitter=300ms at=10s",
        "restart_service node=3 process=corosync downtime=8s at=25s",
    )
    headline = read_headline(simulate(30, *faults, seed=9636))
    assert headline.index("corosync isn't running on C") < headline.index("The links to and from B")


def test_a_membership_before_a_reset_is_not_reported_as_the_recovery(tmp_path: Path) -> None:
    (tmp_path / "pve2.log").write_text(
        "Nov 14 22:14:29 pve2 watchdog-mux[5]: client (PID 7) watchdog is about to expire\n"
        "Nov 14 22:14:38 pve2 watchdog-mux[5]: client (PID 7) watchdog expired - disable watchdog updates\n"
        "Nov 14 22:14:39 pve2 corosync[7]:   [TOTEM ] A new membership (1.1d) was formed. Members joined: 1 3\n"
        "Nov 14 22:14:39 pve2 corosync[7]:   [QUORUM] Members[3]: 1 2 3\n"
        "Nov 14 22:14:49 pve2 kernel: softdog: Initiating system reboot\n"
    )
    summary = summarize_incident(open_files(tmp_path / "pve2.log").diagnosis)
    assert "pve2 was fenced" in summary
    assert "in the membership again" not in summary


def test_the_report_says_when_a_link_that_the_token_avoids_has_returned() -> None:
    faults = "partition_one_way source=2 target=4 at=20s", "heal at=55s"
    inputs = export_run(ClusterOptions(nodes=5, fault=faults, seed=9681), 80).open_logs(range(1, 6))
    assert "no working corosync link to pve4 until" in summarize_incident(inputs.diagnosis)


def test_the_upper_bound_of_a_logged_downtime_counts_from_the_last_token() -> None:
    faults = "shutdown node=4 reboot=true policy=migrate at=20s", "power_loss node=2 at=45s"
    inputs = export_run(ClusterOptions(nodes=5, ha=True, fault=faults, seed=9782), 200).open_logs(range(1, 6))
    assert "vm:120 was down for up to 2 min 20 s" in summarize_incident(inputs.diagnosis)


def test_logged_nodes_that_keep_forming_memberships_are_not_called_operational() -> None:
    options = ClusterOptions(fault=("partition_one_way source=1 target=3 at=20s",), seed=9781)
    session = Session(export_run(options, 60).open_logs(range(1, 4)).timeline)
    session.cursor.move_to(session.timeline.position_at(45 * SECOND))
    assert list_possibly_gathering(session.cursor.state, 45 * SECOND) == [1, 2, 3]


def test_an_outage_of_qnetd_that_is_over_is_no_cause_of_a_start_without_quorum() -> None:
    faults = "qdevice_power power=off at=10s", "partition nodes=1,2 at=25s", "qdevice_power power=on at=55s"
    history = index_world(simulate(170, *faults, nodes=4, qdevice=True, seed=9727).world)
    assert "qdevice_lost" not in [cause.kind for cause in history.data.chain.get_latest("quorum_lost").causes]
