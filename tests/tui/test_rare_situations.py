"""Tests that labels and sentences stay true in situations that the demos and lessons don't cover."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.analysis.histories import index_world, list_arrows
from tests.replay.exported_runs import export_run
from tests.session.test_reruns import find_effects
from tests.tui.cluster.situations import TESTS, open_files
from tests.tui.cluster.test_recorded_faults import build_cards
from tests.tui.test_combined_faults import explain_last, read_cluster, read_headline, read_timeline, simulate
from tests.tui.test_deciding_causes import open_capture, read_history
from tests.tui.timeline.situations import show
from tests.tui.timeline.test_pictures import get_text
from totemviz.analysis.causal_chain import find_last_event
from totemviz.analysis.counterfactuals import find_topic
from totemviz.api.outcome import build_outcome
from totemviz.api.outcome_text import format_outcome
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.diagnosis.incident.summary import summarize_incident
from totemviz.ha.file_formats import ManagerStatus, decode_json
from totemviz.ha.syscalls import SyscallError
from totemviz.narration.headline import render_headline
from totemviz.session.jobs import run_job
from totemviz.session.reruns import list_actions_to_test, rerun_without_each_job
from totemviz.session.simulation import Simulation
from totemviz.state.cluster_facts import read_network_facts
from totemviz.state.facts import Component, FactKey, Status
from totemviz.state.rings import find_rings
from totemviz.state.watchdog import FenceCause, read_watchdog
from totemviz.tui.views.timeline.scene_renderer import draw_timeline
from totemviz.units import SECOND

pytestmark = pytest.mark.slow

PAUSE_AND_OUTAGE = "pause node=3 duration=14s at=10s", "fail_switch duration=20s at=15s"


def test_a_node_that_the_others_exclude_does_not_decide_how_they_are_grouped() -> None:
    faults = "loss nodes=5 percent=40 at=10s", "flap_link node=2 duration=40s interval=12s downtime=7s at=18s"
    state = simulate(47, *faults, nodes=6, seed=9827).cursor.state
    assert [ring.nodeids for ring in find_rings(state, 47 * SECOND)] == [(1, 2, 3, 4, 6), (5,)]


def test_a_node_is_not_called_removed_before_the_membership_has_formed() -> None:
    session = simulate(18, *PAUSE_AND_OUTAGE, nodes=7, seed=9834)
    assert "being removed" in read_cluster(session)
    session.advance(5 * SECOND)
    assert ("being removed" in read_cluster(session), "removed" in read_cluster(session)) == (False, True)


def test_a_forecast_includes_a_node_whose_corosync_waits_for_a_hung_disk() -> None:
    session = simulate(25, *PAUSE_AND_OUTAGE, "disk_fault node=6 fault=stuck at=17s", nodes=7, seed=9834)
    assert "will fence A, B and D–G" in read_headline(session)


def test_a_directory_is_not_shown_as_missing() -> None:
    actions = "mkdir node=1 path=d at=10s", "write node=2 path=d/a at=11s", "delete node=3 path=d at=12s"
    picture = read_cluster(simulate(13, *actions))
    assert ("a directory" in picture, "no such file" in picture, "delete file" in picture) == (True, False, False)


def test_no_node_needs_to_be_started_if_a_booting_one_expects_fewer_votes() -> None:
    faults = "add_node at=5s", "qdevice_power at=15s", "power_loss node=1 at=40s"
    session = simulate(150, *faults, nodes=2, qdevice=True, seed=9765)
    assert "To restore quorum" not in read_headline(session)
    session.advance(40 * SECOND)
    assert session.cursor.state.nodes[3].quorate


def test_the_user_is_not_advised_to_start_corosync_on_a_node_that_is_about_to_be_reset() -> None:
    headline = read_headline(simulate(75, "kill node=1 process=corosync at=7s", nodes=1, seed=9802))
    assert ("Nothing can prevent the reset" in headline, "To restore quorum" in headline) == (True, False)


@pytest.mark.parametrize(("at_s", "is_held"), [(20, True), (0.2, False)])
def test_only_a_killed_lrm_that_held_its_lock_stops_renewing_it(at_s: float, is_held: bool) -> None:
    session = simulate(int(at_s) + 2, f"kill node=3 process=pve-ha-lrm at={at_s}s")
    assert ("not renewed" in read_cluster(session)) == is_held


def test_an_action_without_effect_is_explained_as_such() -> None:
    assert "this action had no effect" in explain_last(simulate(10, "restart node=1 at=5s"), "intervened")


def test_a_drop_waits_for_a_message_from_another_node() -> None:
    session = simulate(10, "drop_message target=1 at=4.598715s")
    drop = session.timeline[find_last_event(session.timeline, "datagram_dropped")].body
    assert (drop.source, drop.target, drop.reason) == (2, 1, "dropped by hand")


def test_a_rerun_shows_which_action_keeps_a_started_node_without_quorum() -> None:
    faults = "partition nodes=3 at=10s", "skew_clock node=1 offset=1s at=30s", "power_loss node=3 at=40s"
    effects = find_effects(simulate(70, *faults, "restart node=3 at=50s", ha=False), "quorum_changed", 3)
    assert effects[10].text == "without this action, C has quorum at 62 s"
    assert effects[30].text == "C has no quorum even without this action"


def test_no_rerun_is_compared_with_a_time_at_which_a_started_node_had_quorum() -> None:
    faults = "fail_switch node=3 duration=46s at=10s", "power_loss node=3 at=40s", "restart node=3 at=50s"
    session = simulate(90, *faults, "partition nodes=3 at=75s", ha=False)
    session.history.update(session.now_ns)
    (step,) = (step for step in session.history.steps if step.detail == "started without quorum")
    assert find_topic(session.history, step.event_id, session.cursor.state, session.cursor_time_ns) is None


def test_a_node_that_has_only_logged_rejected_packets_is_marked(tmp_path: Path) -> None:
    line = "10:00:00+00:00 pve1 corosync[1]:   [KNET  ] rx: Packet rejected from 192.0.2.22:5405"
    (card,) = build_cards(tmp_path, (line,) * 3, 1).values()
    assert card.status.wordings[0] == "logged rejected packets"


def test_logged_maintenance_is_not_marked_in_the_lane_of_another_guest() -> None:
    faults = "ha_manager node=1 command='crm-command node-maintenance enable pve3' at=12s", "crash_guest node=2 at=40s"
    history = read_history(export_run(ClusterOptions(ha=True, fault=faults), 80).open_logs(range(1, 4)))
    assert history.steps[0].kind == "maintenance_began"
    lines = get_text(draw_timeline(show(history), 200, 54).canvas).splitlines()
    (lane,) = (line.split() for line in lines if line.lstrip().startswith("VM 120  "))
    assert "1" not in lane


def test_a_node_that_was_already_removed_does_not_remove_a_member_of_the_other_side() -> None:
    faults = "delay nodes=3 delay=800ms at=10s", "write node=1 at=16s", "kill node=2 process=corosync at=17s"
    history = index_world(simulate(30, *faults, seed=9933).world)
    removals = [(step.nodes, step.time_ns // SECOND) for step in history.steps if step.kind == "removed"]
    assert removals == [([3], 16), ([2], 23)]
    assert not [arrow for arrow in list_arrows(history) if "B removed" in arrow and "C no quorum" in arrow]


def test_a_token_that_was_lost_elsewhere_is_reported_before_a_paused_node() -> None:
    faults = "partition_one_way source=2 target=3 at=10s", "pause node=4 duration=8s at=11s"
    headline = read_headline(simulate(12, *faults, nodes=4, seed=9923))
    assert headline.startswith("The token was lost on its way from B to C.")
    assert "corosync on D is paused" in headline


@pytest.mark.parametrize(("fault", "causes"), [("kill node=1 process=pmxcfs", []), ("power_loss node=1", ["removed"])])
def test_a_logged_removal_causes_a_new_master_only_if_the_lock_had_time_to_expire(
    fault: str, causes: list[str]
) -> None:
    run = export_run(ClusterOptions(nodes=4, ha=True, fault=(f"{fault} at=13s",), seed=9965), 150)
    change = read_history(run.open_logs(range(1, 5))).data.chain.get_latest("master_changed")
    assert [cause.kind for cause in change.causes] == causes


def test_the_reboot_of_a_node_that_is_cut_off_is_no_new_fault_of_its_peers() -> None:
    run = export_run(ClusterOptions(nodes=5, ha=True, fault=("partition nodes=1,4 at=14s",), seed=9960), 220)
    session = run.open_logs(range(1, 6)).open_session()
    session.cursor.move_to(len(session.timeline) - 1)
    facts = read_network_facts(session.cursor.state, session.cursor_time_ns)
    statuses = [facts[FactKey(nodeid, Component.NETWORK)].status for nodeid in (2, 4)]
    assert statuses == [Status.OTHER_LINKS_UP, Status.KNET_LINK_DOWN]


def test_the_last_failed_membership_is_not_presented_as_the_end_of_the_problem(tmp_path: Path) -> None:
    session = simulate(50, "loss target=3 percent=30 at=10s", "write node=1 count=10 at=12s", "heal at=30s", seed=9966)
    assert "until at least" in summarize_incident(open_capture(session.timeline, tmp_path).diagnosis)


def test_a_loss_of_quorum_is_not_forecast_for_only_one_of_two_nodes_that_face_it() -> None:
    session = simulate(30, "delay nodes=2 delay=900ms at=6s", "fail_switch node=3 duration=20s at=25s", seed=10034)
    assert "C will lose quorum" not in read_headline(session)
    session.advance(3 * SECOND)
    assert "A, B and C have no quorum" in read_headline(session)


def test_maintenance_that_ends_in_the_first_round_of_a_master_has_waited_for_that_master() -> None:
    faults = "shutdown node=1 policy=migrate reboot=true at=10s", "stall_disk node=2 duration=45s at=18s"
    explanation = explain_last(simulate(240, *faults, nodes=4, seed=10050), "guest_started")
    assert ("A becomes the HA master" in explanation, "B joined" in explanation) == (True, False)


def test_the_fault_on_the_path_of_a_lost_token_is_named_first() -> None:
    faults = "loss nodes=2 percent=45 at=10s", "delay nodes=4 delay=400ms jitter=100ms at=20s"
    session = simulate(22, *faults, nodes=4, seed=10127)
    session.advance(SECOND // 2)
    headline = read_headline(session)
    assert headline.index("lost on its way from D to A") < headline.index("delay") < headline.index("packet loss")


def test_a_daemon_that_blocks_again_immediately_is_not_shown_as_running() -> None:
    faults = "disk_load node=2 duration=40s at=10s", "write node=3 count=20 interval=500ms path=f{n}.cfg at=15s"
    options = ClusterOptions(seed=10145, host_model="article", disk=("2=sd-card",), fault=faults)
    session = Simulation(*build_scenario(options))
    session.advance(20 * SECOND)
    assert re.search(r"pmxcfs \S* +blocked", read_cluster(session))
    assert "now: running" not in read_timeline(session)
    assert re.search("resumes +4 ▶ +blocked *\n", read_timeline(session))


def test_ownership_is_at_risk_while_two_partitions_have_quorum() -> None:
    session = simulate(24, "partition nodes=3 at=10s", "expected_votes node=3 votes=1 at=25s", "heal at=40s", ha=False)
    pictures = []
    for step_s in 0, 10, 20:
        session.advance(step_s * SECOND)
        pictures.append(read_cluster(session))
    assert ["VMs might run twice" in picture for picture in pictures] == [False, True, False]


def test_quorum_without_the_qdevice_in_expected_votes_is_explained() -> None:
    faults = "add_node at=10s", "qdevice_power power=off at=40s", "shutdown node=3 at=60s"
    headline = read_headline(simulate(200, *faults, nodes=2, qdevice=True, seed=10254))
    assert "only because expected_votes is 3." in headline


def test_a_new_master_that_loses_its_role_gets_a_card() -> None:
    history = index_world(simulate(200, "kill node=2 process=watchdog-mux at=19s", nodes=2, seed=10208).world)
    roles = [(step.kind, step.time_ns // SECOND) for step in history.steps if step.kind.startswith("master_")]
    assert roles == [("master_changed", 157), ("master_role_lost", 172)]


def test_two_outages_of_a_guest_are_not_reported_as_one() -> None:
    faults = "disk_fault node=2 fault=full at=10s", "shutdown node=3 policy=migrate at=30s", "repair_disk node=2 at=50s"
    text = " ".join(" ".join(format_outcome(build_outcome(simulate(226, *faults, seed=10229)))).split())
    assert "had 74 s of downtime" in text and "The outage wasn't over when the run ended." in text


def test_logs_of_a_watchdog_that_does_not_reset_its_node_show_no_normal_failover() -> None:
    faults = "break_watchdog node=3 at=5s", "partition nodes=3 at=16s", "heal at=190s"
    inputs = export_run(ClusterOptions(ha=True, fault=faults, seed=10369), 50).open_logs(range(1, 4))
    kinds = [step.kind for step in read_history(inputs).steps]
    assert kinds.index("watchdog_expired") < kinds.index("finding:watchdog_warning")
    assert kinds.index("guest_restarted") < kinds.index("finding:guest_ran_twice")
    session = inputs.open_session()
    for event in session.timeline:
        if getattr(event.body, "finding", "") in ("watchdog_warning", "guest_ran_twice"):
            session.cursor.move_to(event.id)
            headline = render_headline(session.cursor.state, event.time_ns + 5 * SECOND)
            assert ("will reset" in headline, "after an outage" in headline) == (False, False)
    assert headline.startswith("VM 130 might have run on two nodes at the same time.")


@pytest.mark.parametrize(
    "action", ["pause node=2 process=host duration=20s", "shutdown node=2 policy=migrate", "disk_load node=2"]
)
def test_an_action_that_is_said_to_have_no_effect_changes_nothing(action: str) -> None:
    def list_events(*actions: str) -> list[tuple[int, int, type]]:
        timeline = simulate(16, "power_loss node=2 at=3s", *actions, "restart node=2 at=14s").timeline
        events = (event for event in timeline if not getattr(event.body, "has_no_effect", False))
        return [(event.time_ns, event.node, type(event.body)) for event in events]

    assert list_events(f"{action} at=6s") == list_events()


def test_a_later_membership_change_does_not_make_an_old_removal_pending_again() -> None:
    faults = "loss nodes=3 percent=40 at=10s", "pause node=5 process=host duration=80s at=22s"
    session = simulate(60, *faults, nodes=5, seed=10427)
    assert ("being removed" in read_cluster(session), "removed" in read_cluster(session)) == (False, True)
    session.advance(60 * SECOND)
    assert "pve5" not in build_outcome(session).blocked_writes_s


def test_the_stale_quorum_of_a_paused_node_is_ignored() -> None:
    headline = read_headline(simulate(18, "power_loss node=3 at=1s", "pause node=2 duration=12s at=10s", ha=False))
    assert ("A has no quorum" in headline, "cluster continues" in headline) == (True, False)


def test_a_lost_write_does_not_wait_for_a_flush() -> None:
    split = "partition nodes=3 at=6s", "expected_votes node=3 votes=1 at=15s", "heal at=30s"
    writes = "write node=3 path=x.cfg content=C count=3 at=17s", "write node=1 path=x.cfg content=A at=22s"
    headline = read_headline(simulate(40, *split, *writes, ha=False, seed=10453))
    assert ("is lost" in headline, "flushes" in headline) == (True, False)


def test_a_reset_despite_disarmed_ha_is_explained() -> None:
    faults = "ha_manager node=1 command='crm-command disarm-ha freeze' at=6s", "partition nodes=3 at=12s"
    assert "C was fenced by a watchdog that was still armed" in read_headline(simulate(100, *faults, seed=10443))


def test_a_master_that_regains_its_role_gets_another_card() -> None:
    faults = "shutdown node=1 reboot=true at=10s", "fail_switch duration=25s at=40s"
    history = index_world(simulate(85, *faults, seed=10429).world)
    roles = [step.kind for step in history.steps if step.kind.startswith("master_")]
    assert roles == ["master_changed", "master_role_lost", "master_changed"]


def test_a_rerun_draws_no_conclusion_about_a_problem_that_keeps_recurring() -> None:
    faults = "disk_load node=4 duration=25s at=8s", "write node=2 count=20 path=t{n}.txt at=9s"
    options = ClusterOptions(nodes=5, seed=10445, host_model="article", disk=("4=sd-card",), fault=faults)
    session = Simulation(*build_scenario(options))
    session.advance(60 * SECOND)
    session.history.update(session.now_ns)
    block = session.history.data.chain.get_latest("corosync_blocked")
    topic = find_topic(session.history, block.event_id, session.cursor.state, session.cursor_time_ns)
    actions = list_actions_to_test(session, topic, block.event_id)
    effects = run_job(rerun_without_each_job(session, topic, block.event_id, actions))
    assert actions
    assert not [effect for effect in effects.values() if " later" in effect.text]


def test_a_host_that_ha_reports_missing_is_not_a_node_that_has_rejoined() -> None:
    faults = "power_loss node=1 at=20s", "power_loss node=4 at=50s", "restart node=4 at=100s"
    run = export_run(ClusterOptions(nodes=6, ha=True, fault=faults, seed=10468), 90)
    lines = [line for line in run.lines if line.time_ns > 45 * SECOND]
    inputs = run._replace(lines=lines).cut("whole seconds", [2, 3, 5, 6]).open_logs([2, 3, 5, 6])
    history = read_history(inputs)
    assert "pve1" in history.data.names.values()
    assert history.data.names[4] != "pve1"


def test_a_corrected_clock_does_not_put_a_sync_before_the_rejoin() -> None:
    faults = "skew_clock node=3 offset=45s at=8s", "fail_switch node=3 duration=25s at=30s"
    timeline = export_run(ClusterOptions(ha=True, fault=faults, seed=10464), 100).open_logs([1, 2, 3]).timeline
    own = [event for event in timeline if event.node == 3]
    last = {type(event.body).__name__: event.id for event in own}
    assert last["MembershipInstalled"] < last["DfsmModeChanged"]


def test_a_capture_dates_two_stops_separately_and_does_not_announce_a_rejoin(tmp_path: Path) -> None:
    stops = "shutdown node=2 at=10s", "restart_service node=4 process=corosync at=40s downtime=4s"
    inputs = open_capture(
        simulate(90, *stops, "pause node=5 duration=6s at=60s", nodes=5, seed=10570).timeline, tmp_path
    )
    assert "At different times between " in summarize_incident(inputs.diagnosis)
    (pause,) = (event for event in inputs.timeline if getattr(event.body, "finding", "") == "process_not_scheduled")
    assert "rejoin" not in pause.body.description


def test_the_downtime_after_a_logged_crash_is_a_lower_bound() -> None:
    faults = "shutdown node=1 policy=migrate at=20s", "crash_guest node=3 at=70s can_start=elsewhere"
    session = export_run(ClusterOptions(ha=True, fault=faults, seed=10568), 90).open_logs([1, 2, 3]).open_session()
    crash = next(event for event in session.timeline if getattr(event.body, "reason", "") == "crashed")
    now_ns = crash.time_ns + 10 * SECOND
    session.cursor.move_to(session.timeline.position_at(now_ns))
    assert "down for at least 10 s" in render_headline(session.cursor.state, now_ns)


def test_a_node_whose_sync_waits_for_a_paused_peer_is_at_risk() -> None:
    session = simulate(30, "pause node=2 process=pmxcfs duration=100s at=10s", "power_loss node=1 at=16s", seed=10531)
    assert read_watchdog(session.cursor.state.nodes[3], session.now_ns).risk is FenceCause.SYNCING


def test_the_fence_delay_can_end_with_the_return_of_the_node() -> None:
    headline = read_headline(simulate(135, "disk_fault node=2 fault=full at=7s", nodes=4, seed=10504))
    assert "HA gives B another 8 s to return." in headline


def test_a_stall_that_is_over_is_not_blamed_for_a_block_during_a_backup() -> None:
    disk = "disk_load node=2 duration=40s at=8s", "stall_disk node=2 duration=9s at=25s"
    faults = *disk, "write node=1 count=20 interval=500ms replace=true at=10s"
    session = Simulation(
        *build_scenario(ClusterOptions(seed=10546, host_model="article", disk=("2=usb-stick",), fault=faults))
    )
    session.advance(45 * SECOND)
    block = index_world(session.world).data.chain.get_latest("corosync_blocked")
    assert (block.time_ns > 34 * SECOND, block.root.kind) == (True, "disk_load")


def test_a_lost_move_is_not_shown_as_a_lost_line() -> None:
    old, new = "nodes/pve3/qemu-server/130.conf", "nodes/pve1/qemu-server/130.conf"
    split = "partition nodes=3 at=8s", "expected_votes node=3 votes=1 at=22s", "heal at=45s"
    writes = (
        f"rename node=1 path={old} to={new} at=20s",
        f"write node=3 path={old} content='memory: 8192' count=3 at=30s",
    )
    picture = read_cluster(simulate(60, *split, *writes, ha=False, seed=10553))
    assert ("2048 is lost" in picture, "the change to 130.conf is lost" in picture) == (False, True)


def test_the_reason_for_a_long_downtime_comes_before_an_old_outage() -> None:
    faults = "stall_disk node=2 at=10s duration=100s", "power_loss node=3 at=35s"
    headline = read_headline(simulate(210, *faults, seed=10621))
    assert headline.index("HA needs a master") < headline.index("C is offline")


def test_a_lock_that_outlasts_two_minutes_is_explained() -> None:
    headline = read_headline(simulate(200, "pause node=1 process=host duration=47s at=26s", nodes=4, seed=10203))
    assert ("must wait until" in headline, "The 2-minute timeout restarted " in headline) == (True, True)


def test_all_members_wait_for_the_qdevice_and_its_votes_stay_the_same_meanwhile() -> None:
    faults = "add_node at=10s", "stall_disk node=4 at=11s duration=60s", "write node=2 path=y.cfg content=new at=20s"
    session = simulate(18, *faults, qdevice=True, seed=10655)
    assert "QDevice: 3 votes" in read_cluster(session)
    for step_s in 4, 50, 4:
        session.advance(step_s * SECOND)
        assert "A, B and C can't change /etc/pve" in read_headline(session)


def test_a_forecast_includes_a_node_that_is_overdue_for_another_reason() -> None:
    faults = "pause node=1 process=pmxcfs duration=200s at=13s", "kill node=2 process=corosync at=20s"
    assert "will fence A, B and C" in read_headline(simulate(35, *faults, seed=10824))


def test_the_forecast_for_a_frozen_node_depends_on_the_length_of_the_pause() -> None:
    headline = read_headline(simulate(17, "pause node=2 process=host duration=30s at=15s"))
    assert "will fence B in 28 s if the pause lasts as scheduled." in headline
    in_time = simulate(50, "pause node=2 process=host duration=8s at=15s")
    too_late = simulate(50, "pause node=2 process=host duration=10s at=15s")
    assert [session.cursor.state.nodes[2].is_fenced for session in (in_time, too_late)] == [False, True]


def test_an_ha_request_is_not_called_unread_after_the_master_has_acted() -> None:
    session = simulate(19, "ha_manager node=1 command='set vm:120 --state stopped' at=18s")
    assert "has saved an HA request" in read_headline(session)
    session.advance(5 * SECOND)
    assert session.cursor.state.guests["vm:120"].state == "request_stop"
    assert "has saved an HA request" not in read_headline(session)


def test_a_capture_does_not_suggest_that_a_partition_had_quorum_before_pvecm_expected(tmp_path: Path) -> None:
    faults = "partition nodes=3,4 at=10s", "expected_votes node=3 votes=2 at=30s", "heal at=60s"
    session = open_capture(simulate(70, *faults, nodes=4, ha=False).timeline, tmp_path).open_session()
    session.advance(25 * SECOND - session.cursor_time_ns)
    assert "The recording doesn't yet show whether nodes 3 and 4 have quorum." in read_headline(session)


def test_a_capture_of_a_one_way_cut_dates_the_split_by_the_membership(tmp_path: Path) -> None:
    faults = "partition_one_way source=2 target=3 at=10s", "heal at=50s"
    inputs = open_capture(simulate(60, *faults, nodes=4, seed=10662).timeline, tmp_path)
    assert "By 22:13:39, node 2 split off" in summarize_incident(inputs.diagnosis)


def test_logs_of_a_one_way_cut_show_that_the_majority_lost_its_locks_too() -> None:
    options = ClusterOptions(ha=True, fault=("partition_one_way source=3 target=1 at=10s",), seed=10169)
    inputs = export_run(options, 60).open_logs(range(1, 4))
    session = inputs.open_session()
    session.advance(50 * SECOND - session.cursor_time_ns)
    assert "have quorum. pve1, pve2 and pve3 lost their HA locks" in read_headline(session)
    kinds = [step.kind for step in read_history(inputs).steps]
    assert [*map(kinds.count, ("finding:sync_not_completed", "finding:no_stable_ring", "formed_again"))] == [1, 1, 0]


def test_one_new_membership_in_logs_is_not_called_repeated() -> None:
    options = ClusterOptions(fault=("pause node=2 duration=4500ms at=10s",), seed=10169)
    steps = read_history(export_run(options, 20).open_logs(range(1, 4))).steps
    assert [step.repeats_ns for step in steps if step.kind == "formed_again"] == [[]]


@pytest.mark.parametrize(
    "fault",
    [
        "pause node=1 process=pve-ha-crm duration=58s at=5s",
        "skew_clock node=1 offset=100s at=62s",
        "kill node=1 process=pve-ha-lrm at=62s",
    ],
)
def test_a_frozen_node_with_another_fault_gets_no_deadline(fault: str) -> None:
    assert "within" not in read_headline(simulate(66, fault, "pause node=1 process=host duration=30s at=61s"))


def test_deeply_nested_json_in_a_status_file_is_an_ordinary_error() -> None:
    with pytest.raises(SyscallError):
        decode_json(b'{"x":' + b"[" * 20_000, ManagerStatus)


def test_a_node_that_logged_a_stuck_retransmit_list_is_labeled() -> None:
    session = open_files(TESTS / "diagnosis/cases/post-retransmits-and-pcie-errors/journal.txt")
    finding = next(event for event in session.timeline if getattr(event.body, "finding", "") == "message_never_arrived")
    session.cursor.move_to(finding.id)
    assert "logged a stuck retransmit list" in read_cluster(session)


def test_the_missing_votes_are_listed_only_once() -> None:
    faults = "partition nodes=3,4 keep_qnetd=true at=10s", "power_loss node=1 at=35s"
    explanation = explain_last(simulate(110, *faults, nodes=4, qdevice=True, seed=10829), "node_fenced")
    assert explanation.count("A, C") == 1


def test_the_summary_does_not_pair_a_wait_with_a_later_token_timeout() -> None:
    faults = "power_loss node=3 at=8s", "edit_conf node=1 key=totem.token value=5000 at=20s"
    assert "The final token timeout is 5.12 s." in " ".join(
        " ".join(format_outcome(build_outcome(simulate(30, *faults)))).split()
    )


def test_a_refused_write_is_not_said_to_have_reached_a_temporary_file() -> None:
    headline = read_headline(simulate(21, "partition nodes=3 at=5s", "create_guest node=3 vmid=200 at=20s"))
    assert ("failed" in headline, "temporary file" in headline) == (True, False)


def test_a_logged_renewal_that_fails_is_shown_until_a_retry_succeeds() -> None:
    options = ClusterOptions(nodes=6, fault=("restart_service node=5 process=pmxcfs downtime=12s at=15s",), seed=10968)
    session = export_run(options, 30).open_logs(range(1, 7)).open_session()
    states = []
    for time_s in 25, 28:
        session.cursor.move_to(session.timeline.position_at(time_s * SECOND))
        node = session.cursor.state.nodes[5]
        states.append((node.ha_lock, node.ha_lock_renewed_ns, read_watchdog(node, time_s * SECOND).risk))
    assert states == [("lost", -1, FenceCause.UNKNOWN), ("held", -1, None)]


def test_a_forecast_leaves_room_for_the_reason_why_corosync_cannot_run() -> None:
    faults = (
        "stop_services node=3 at=10s",
        "edit_conf node=1 key=totem.token value=5000 at=20s",
        "restart node=3 at=35s",
    )
    headline = read_headline(simulate(45, *faults, seed=11051))
    assert "within 19 s. corosync on C exited 5 s ago, because another node had a newer corosync.conf." in headline


def test_a_capture_shows_the_quorum_loss_of_a_node_that_was_only_briefly_operational(tmp_path: Path) -> None:
    faults = "loss target=3 percent=30 at=10s", "write node=1 at=12s", "write node=2 at=14s", "heal at=30s"
    history = read_history(open_capture(simulate(45, *faults, nodes=4, seed=11065).timeline, tmp_path))
    loss = next(step for step in history.steps if step.kind == "quorum_lost")
    assert (loss.nodes, round(loss.time_ns / SECOND)) == ([1], 21)


def test_a_folded_card_does_not_show_only_one_of_its_causes() -> None:
    delay = "delay nodes=3 delay=900ms jitter=300ms at=18s", "delay nodes=3 delay=50us at=70s"
    history = index_world(simulate(160, "kill node=2 process=watchdog-mux at=14s", *delay, seed=11030).world)
    picture = get_text(draw_timeline(show(history), 120, 34).canvas)
    assert re.search(r"fenced +▸ no quorum", picture)
