"""Tests that an action that makes no difference isn't blamed, and doesn't hide the one that does."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from tests.analysis.histories import index_world, list_arrows
from tests.analysis.test_second_causes import list_causes
from tests.oracle.runs import Run, make_random_run, make_run, make_varied_run
from tests.replay.exported_runs import export_run
from tests.tui.harness import drive
from tests.tui.test_combined_faults import explain_last, read_cluster, read_headline, read_timeline, simulate
from tests.tui.test_deciding_causes import list_known_causes
from tests.tui.test_unambiguous_claims import play
from tests.tui.timeline.situations import show
from tests.tui.timeline.test_pictures import get_text
from totemviz.analysis.causal_chain import explain_event
from totemviz.analysis.counterfactuals import ActionEffect
from totemviz.analysis.event_to_explain import find_event_to_explain
from totemviz.analysis.history import History
from totemviz.api.scenario_builder import ClusterOptions
from totemviz.session.disk_comparison import DiskTrial
from totemviz.session.simulation import Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import resolve_scenario
from totemviz.state.cluster_facts import QDEVICE_KEY
from totemviz.state.facts import Component, Status
from totemviz.state.order_table import Absence, find_unapplied_packets, list_order_blocks
from totemviz.trace import events as ev
from totemviz.tui.app import TotemvizApp
from totemviz.tui.controllers.origin_and_link_dialogs import show_value_origins
from totemviz.tui.drawing.context import RenderContext
from totemviz.tui.views.cluster.scene_builder import build_scene
from totemviz.tui.views.cluster.scene_renderer import draw_scene
from totemviz.tui.views.timeline.scene import DisplayedRun, TimelineScene
from totemviz.tui.views.timeline.scene_renderer import draw_timeline
from totemviz.tui.views.timeline.view import _build_explanation
from totemviz.tui.widgets.scrubber import TickIndex
from totemviz.units import SECOND

pytestmark = pytest.mark.slow


def test_a_pause_is_not_blamed_for_the_hung_disk_that_it_hides() -> None:
    faults = "disk_fault node=3 fault=stuck at=16s", "pause node=3 process=pmxcfs duration=16s at=16s"
    causes = list_known_causes(simulate(70, *faults), "watchdog_warned")
    assert causes == ["C disk hangs", "C pmxcfs blocked", "C watchdog warns"]


def test_a_missing_node_is_not_blamed_if_a_majority_leaves_later() -> None:
    assert "C corosync exits" not in list_known_causes(play(make_random_run(52006), 152), "fenced")


def test_raised_expected_votes_are_a_cause_of_a_later_loss_of_quorum() -> None:
    session = simulate(20, "expected_votes node=1 votes=5 at=5s", "power_loss node=1 at=7s", ha=False)
    assert "pvecm expected 5 run on A" in list_known_causes(session, "quorum_lost")


def test_a_rejoin_is_not_blamed_for_a_slow_write() -> None:
    assert list_known_causes(play(make_varied_run(51048), 30), "write_slow")[-2] == "token timeout"


def test_a_refused_command_is_not_a_possible_cause() -> None:
    session = simulate(20, "power_loss node=2 at=5s", "expected_votes node=1 votes=1 at=6s", nodes=4, ha=False)
    assert "show likely causes" not in read_timeline(session)


def test_an_unneeded_repair_does_not_replace_the_incident_as_the_topic() -> None:
    session = simulate(50, "partition nodes=3 at=5s", "heal at=20s", "heal at=30s", ha=False)
    topic = session.timeline[find_event_to_explain(index_world(session.world), session.cursor.state)]
    assert not isinstance(topic.body, ev.Intervened)


def test_a_flapping_nic_does_not_explain_an_isolated_node() -> None:
    session = play(make_random_run(52026), 45)
    assert "flapping" not in read_headline(session)
    assert re.search(r"likely +node A.*\n.*due to +removed.*\n.*3,4 ▶", read_timeline(session))


def test_a_frozen_node_has_its_own_deadline() -> None:
    assert "fence A in 52 s if the pause lasts" in read_headline(play(make_random_run(52032), 35.2))


def test_a_changed_token_timeout_mentions_the_coefficient() -> None:
    timeline = read_timeline(simulate(30, "set_timeout key=token value=1000 at=5s", ha=False))
    assert "set to 1000 ms" in timeline
    assert "token timeout 1.125 s, including token_coefficient" in timeline
    settings = "set_timeout key=token_coefficient value=0 at=4s", "set_timeout key=token value=1000 at=5s"
    assert "including" not in read_timeline(simulate(30, *settings, ha=False))


def test_a_harmless_action_does_not_make_the_causes_uncertain() -> None:
    assert "likely" not in read_timeline(simulate(20, "drop_token at=5s", "power_loss node=3 at=12s", ha=False))


def test_a_forecast_leaves_room_for_the_second_fault() -> None:
    scene = replace(show(index_world(play(make_varied_run(52041), 71.9).world)), is_compact=True)
    assert "switch fails" in get_text(draw_timeline(scene, 120, 7).canvas)


def test_a_fencing_does_not_seem_to_follow_from_the_card_of_another_node() -> None:
    history = index_world(play(make_random_run(52012), 161).world)
    assert not re.search("fails +▸ fenced", get_text(draw_timeline(show(history), 120, 33).canvas))


def test_a_stalled_resync_links_two_faults_to_the_fencing_of_a_healthy_node() -> None:
    session = play(make_random_run(56342), 96)
    assert {"B pmxcfs paused", "C isolated", "resync on A D waits for B"} <= {*list_known_causes(session, "fenced")}
    assert " 2,3 ▶" in get_text(draw_timeline(show(index_world(session.world)), 120, 33).canvas)


def test_an_exit_during_a_membership_change_is_a_cause_of_the_removal() -> None:
    assert "B corosync exits" in list_known_causes(play(make_random_run(56292), 58), "removed")


def test_an_exit_of_the_only_peer_is_a_cause_of_a_fencing_despite_a_repair() -> None:
    assert "A's corosync exits" in list_known_causes(play(make_random_run(56362), 117), "fenced")


def test_a_split_is_a_cause_if_a_new_node_takes_away_quorum() -> None:
    assert "D E F removed > A B C no quorum" in list_arrows(index_world(play(make_varied_run(56598), 53).world))


def test_a_paused_peer_is_not_blamed_unless_a_synchronization_waits_for_it() -> None:
    history = index_world(play(make_random_run(57002), 86).world)
    assert not [arrow for arrow in list_arrows(history) if re.search("paused.* > [BC ]+watchdog", arrow)]


def test_the_effects_of_a_long_pause_are_not_attributed_to_its_end() -> None:
    run = make_varied_run(57050)
    session = play(run._replace(actions=run.actions[:1]), 60)
    assert list_known_causes(session, "watchdog_warned") == ["F corosync paused", "F watchdog warns"]
    assert list_known_causes(session, "qdevice_lost")[-1] == "F QDevice loss noticed"
    assert index_world(session.world).data.lanes[QDEVICE_KEY].get_state(40 * SECOND).fact.nodes == (1, 2, 3, 4, 5)


def test_a_full_disk_is_blamed_only_for_the_guest_on_its_node() -> None:
    assert "To start VM 130, HA needs /etc/pve on C" in read_headline(play(make_random_run(57026), 170))


def test_a_disk_that_blocks_corosync_outlasts_a_switch_failure() -> None:
    session = play(make_random_run(60042), 114)
    assert list_known_causes(session, "corosync_blocked") == ["B disk hangs", "B corosync blocked"]
    assert "B disk hangs" in list_known_causes(session, "fenced")


def test_the_decision_to_fence_is_no_cause_if_the_node_could_not_see_it() -> None:
    assert "E marked for fencing" not in list_known_causes(play(make_random_run(60026), 100), "watchdog_expired")


def test_the_advice_includes_a_stopped_pmxcfs() -> None:
    session = simulate(10, "stop_services node=1 at=5s", nodes=2, ha=False)
    assert "start pmxcfs and corosync on A." in read_headline(session)


def test_a_rejoin_does_not_take_the_place_of_a_folded_fencing() -> None:
    scene = replace(show(index_world(play(make_random_run(60056), 47).world)), is_compact=True)
    assert "rejoined" not in get_text(draw_timeline(scene, 120, 7).canvas)


def test_an_earlier_success_does_not_hide_a_command_that_hangs() -> None:
    assert "was OK" not in read_cluster(play(make_varied_run(60021), 42))


def test_a_new_node_is_not_blamed_for_a_commit_token_that_a_lossy_link_drops() -> None:
    assert list_known_causes(play(make_varied_run(63005), 38.7), "token_timeout")[0] == "network 5% loss"


def test_a_fault_is_not_a_possible_cause_of_a_recovery() -> None:
    explanation = explain_last(play(make_random_run(63076), 22), "lrm_state_changed")
    assert "drop the next message to A)" in explanation


def test_a_write_is_not_applied_if_pmxcfs_fails_just_after_its_delivery() -> None:
    outcomes = find_unapplied_packets(play(make_varied_run(63015), 36).cursor.state)
    assert [outcome for (_, *key), outcome in outcomes.items() if key == [132, 1]] == [Absence.NOT_APPLIED]


def test_a_forecast_names_every_node_whose_resync_is_blocked() -> None:
    assert "will fence A, B, C and E in" in read_headline(play(make_random_run(64002), 39.4))
    assert "will fence A, B, C and D in" in read_headline(play(make_random_run(64052), 48.5))


def test_setting_the_state_of_an_unknown_guest_fails() -> None:
    session = simulate(8, "ha_manager node=1 command='set vm:999 --state stopped' at=5s")
    assert "no such resource 'vm:999'" in read_headline(session)
    assert list_known_causes(session, "command_failed")[-1] == "ha-manager on A fails: no such resource"


def test_the_verdict_on_the_files_is_limited_while_most_nodes_are_offline() -> None:
    session = simulate(8, "power_loss node=1 at=5s", "power_loss node=2 at=5s", ha=False)
    assert "same files on online nodes" in read_cluster(session)


def test_a_blocked_pmxcfs_does_not_explain_a_rejoin() -> None:
    history = index_world(play(make_random_run(64036), 198).world)
    rejoin = history.data.chain.get_latest("rejoined")
    assert "pmxcfs_blocked" not in [step.kind for step in history.explain(rejoin.event_id, "")]


def test_a_new_node_does_not_get_the_credit_for_a_rejoin() -> None:
    assert "B C rejoined > A B C D quorate" in list_arrows(index_world(play(make_varied_run(65025), 82).world))


def test_a_pause_is_not_blamed_after_the_link_has_recovered() -> None:
    arrows = list_arrows(index_world(play(make_varied_run(65055), 156).world))
    assert "C corosync paused > knet on A marks a link down" not in arrows


def test_a_token_is_dropped_only_if_both_links_are_down() -> None:
    run = make_varied_run(65034)
    history = index_world(play(run._replace(actions=run.actions[:1]), 80).world)
    timeout = next(step for step in history.steps if step.kind == "token_timeout")
    assert "no other link is up either" in "".join(explain_event(history.timeline, timeout.event_id))


def test_total_packet_loss_also_cuts_off_the_qdevice() -> None:
    session = simulate(60, "loss percent=100 at=5s", nodes=2, qdevice=True, ha=False)
    assert {node.qdevice_vote for node in session.cursor.state.nodes.values()} == {"silent"}


def test_a_name_is_taken_by_the_write_that_created_the_file() -> None:
    session = simulate(9, "write node=2 at=5s", "write node=2 at=6s", "write node=1 at=7s", ha=False)
    assert explain_last(session, "write_finished").split()[0] == "5.000000"


def test_the_start_of_a_service_does_not_replace_a_pending_reset_as_the_topic() -> None:
    session = simulate(67, "restart_service node=3 process=pmxcfs downtime=30s at=35s")
    topic = session.timeline[find_event_to_explain(index_world(session.world), session.cursor.state)]
    assert topic.body == ev.HaLockChanged("lost")


def test_a_new_write_does_not_hide_that_pmxcfs_is_blocked() -> None:
    assert read_headline(run_disk_trial("usb-stick", HostModel.MEASURED, 70)).startswith("pmxcfs on C")


def test_the_removal_of_one_node_is_not_blamed_on_the_fault_of_another() -> None:
    history = index_world(play(make_varied_run(71058), 26).world)
    removal = [step for step in history.steps if step.kind == "removed" and step.nodes == [5]][-1]
    freeze = next(step for step in history.steps if step.kind == "pause")
    assert freeze.event_id not in history.find_cause_ids(removal.event_id)


def test_raised_expected_votes_are_shown_on_the_ring() -> None:
    assert "3 of 5 votes" in read_cluster(simulate(8, "expected_votes node=1 votes=5 at=5s", ha=False))


def test_one_random_loss_is_not_blamed_if_the_receiver_is_fenced_before_the_retransmit() -> None:
    assert "A fenced" in list_known_causes(play(make_random_run(74006), 22), "token_timeout")


def test_a_pause_explains_a_slow_write_and_an_outdated_vote() -> None:
    run = make_varied_run(74010)
    session = play(run._replace(actions=run.actions[:1]), 86)
    assert index_world(session.world).data.facts.get_fact(*QDEVICE_KEY).nodes == (1,)
    session.advance(10 * SECOND)
    assert "B corosync paused > write on B takes 26.9 s" in list_arrows(index_world(session.world))


def test_the_removal_of_a_resource_is_not_shown_as_a_change_of_another() -> None:
    screen = read_cluster(play(make_run(9, (8, "Run ha-manager", 1, "remove vm:120")), 9))
    assert "vm:120 not in HA" in screen
    assert "vm: 110" not in screen


async def test_a_lane_does_not_call_a_later_event_of_the_same_instant_current() -> None:
    run = make_varied_run(74054)
    async with drive(TotemvizApp(play(run._replace(actions=run.actions[:1]), 14.9)), (120, 40)) as user:
        await user.press("right", "right", "right")
        assert "C is shutting down." in user.text
        assert "later: powered off" in user.text


def test_a_longer_token_timeout_is_not_blamed_for_a_lossy_link() -> None:
    arrows = list_arrows(index_world(play(make_varied_run(75005), 135).world))
    assert not any(arrow.startswith("totem.token set to 10000 ms > knet") for arrow in arrows)


def test_a_migration_that_waited_for_its_node_is_attributed_to_the_command() -> None:
    arrows = list_arrows(index_world(play(make_random_run(79016), 147).world))
    assert "ha-manager migrate vm:110 pve2 > VM 110 move requested by HA" in arrows


def test_why_explains_the_fencing_in_the_headline_instead_of_the_new_master() -> None:
    session = play(make_random_run(79022), 136)
    topic = session.timeline[find_event_to_explain(index_world(session.world), session.cursor.state)]
    assert isinstance(topic.body, ev.NodeFenced)


def test_an_exit_of_corosync_folds_before_a_fencing() -> None:
    history = index_world(play(make_random_run(79036), 180).world)
    key = get_text(draw_timeline(show(history), 120, 36).canvas)
    assert re.search(r"\d+ C corosync exits", key)
    assert not re.search(r"\d+ node C fenced", key)


def test_cards_use_the_same_times_as_the_axis() -> None:
    text = read_timeline(simulate(25, "power_loss node=3 at=15s"))
    assert re.search(r" at 2[12]\.\d s", text)
    assert not re.search(r"\+\d+\.\d s", text)


def test_two_brief_freezes_are_not_announced_as_a_fencing() -> None:
    faults = (f"pause node={node} process=host duration=5s at=10s" for node in (2, 3))
    session = simulate(11, *faults, nodes=5)
    assert "will fence" not in read_headline(session)


def test_a_new_master_is_not_blamed_for_a_lock_that_a_clock_jump_expires() -> None:
    assert "C becomes HA master" not in list_known_causes(play(make_random_run(79106), 44), "lock_expired")


def test_a_freeze_is_not_blamed_for_a_lock_that_a_failed_pmxcfs_had_stopped_renewing() -> None:
    assert "B pmxcfs fails > B HA lock found expired" in list_arrows(
        index_world(play(make_varied_run(79135), 156).world)
    )


def test_only_the_hung_disk_is_blamed_for_a_stalled_boot() -> None:
    session = simulate(150, "disk_fault node=3 fault=stuck at=5s")
    assert list_known_causes(session, "boot_stalled") == ["C disk hangs", "C can't boot"]


def test_the_expiry_of_a_frozen_watchdog_leads_to_the_reset() -> None:
    session = simulate(20, "pause node=3 process=host duration=12s at=6s")
    assert list_known_causes(session, "fenced") == ["C frozen", "C watchdog expires", "C fenced"]


def test_a_slow_network_is_a_cause_of_a_warning_long_after_a_removal() -> None:
    history = index_world(play(make_varied_run(79118), 123).world)
    assert history.steps[-1].kind == "watchdog_warned"
    assert "delay" in [cause.kind for cause in history.steps[-1].causes]


async def test_the_strip_shows_a_fenced_node_before_nodes_that_have_recovered() -> None:
    async with drive(TotemvizApp(play(make_random_run(79102), 206)), (120, 40)) as user:
        assert re.search(r"watchdog .* fenced", user.text)


async def test_a_narrow_explanation_of_downtime_has_room_for_an_action() -> None:
    async with drive(TotemvizApp(play(make_varied_run(79138), 200)), (80, 24)) as user:
        await user.press("y")
        assert "1 A isolated" in user.text or "B disk has I/O errors" in user.text


def test_the_next_lap_is_not_promised_if_a_member_is_down() -> None:
    assert "next lap" not in read_headline(play(make_varied_run(79185), 49.1))


async def test_an_exit_after_a_reboot_does_not_hide_the_fencing() -> None:
    async with drive(TotemvizApp(play(make_varied_run(79175), 177.5)), (120, 40)) as user:
        assert re.search(r"\d+ [A-D ]+ fenced", user.text)


def test_a_failed_command_does_not_lead_to_a_forecast() -> None:
    assert "····" not in read_timeline(play(make_random_run(79242), 32.9))


async def test_a_named_cause_is_not_next_to_the_number_of_its_effect() -> None:
    async with drive(TotemvizApp(play(make_random_run(79232), 54.9)), (120, 40)) as user:
        assert "due to 1 ▶" in user.text


async def test_a_fencing_is_not_attributed_to_a_lost_token() -> None:
    async with drive(TotemvizApp(play(make_varied_run(79211), 162.6)), (120, 40)) as user:
        assert "B watchdog expires ▸14 B fenced" in user.text and "due to" not in user.text


def test_a_timeout_on_another_node_is_not_shown_as_a_repetition_on_the_first() -> None:
    history = index_world(play(make_random_run(79256), 61).world)
    repeated = [step for step in history.steps if step.kind == "token_timeout" and step.repeats_ns]
    assert [step.detail for step in repeated] == [""]


def test_the_only_node_is_not_called_faultless_while_its_nic_flaps() -> None:
    history = index_world(simulate(20, "flap_link node=1 at=10s", nodes=1).world)
    text = get_text(draw_timeline(replace(show(history), is_compact=True), 120, 6).canvas)
    assert "a single node needs no network" in text


async def test_a_narrow_table_shows_an_isolation_before_the_missing_qdevice() -> None:
    async with drive(TotemvizApp(play(make_varied_run(79255), 65.3)), (80, 24)) as user:
        assert "isolated" in user.text


def test_a_lossy_link_has_no_late_card_for_lost_tokens() -> None:
    assert "token_lost" not in [step.kind for step in index_world(play(make_random_run(79252), 80).world).steps]


async def test_a_forecast_keeps_the_harmful_action_open() -> None:
    async with drive(TotemvizApp(play(make_varied_run(79281), 64.6)), (120, 40)) as user:
        assert "A's disk is full" in user.text


def test_a_repair_explains_the_return_of_the_qdevice_vote() -> None:
    run = make_run(35, (10, "Disconnect", 2), (30, "Repair all links", 1), nodes=2, has_qdevice=True)
    assert "cut links restored" in list_known_causes(play(run, 35), "qdevice_regained")


async def test_a_simultaneous_action_does_not_seem_to_cause_the_effect_of_the_first() -> None:
    async with drive(TotemvizApp(play(make_random_run(80006), 120)), (200, 60)) as user:
        await user.press("y")
        assert "(meanwhile, you: fill the disk on B" in user.text


def test_the_repair_of_a_failed_disk_is_a_cause_of_the_rejoin_after_a_reboot() -> None:
    session = simulate(150, "disk_fault node=3 fault=io_error at=6s", "repair_disk node=3 at=100s")
    assert "C disk repaired" in list_known_causes(session, "rejoined")


def run_disk_trial(disk: str, model: HostModel, until_s: int) -> Simulation:
    session = Simulation(*resolve_scenario(DiskTrial(disk, model, True).create_scenario(), "trial"))
    session.advance(until_s * SECOND)
    return session


def test_pmxcfs_resumes_only_after_the_last_of_several_consecutive_waits() -> None:
    _, block, resume = index_world(run_disk_trial("sata-ssd", HostModel.MEASURED, 65).world).steps
    assert resume.time_ns - block.time_ns > 1.4 * SECOND
    assert (resume.ends, block.repeats_ns, resume.repeats_ns) == (block, [], [])


def test_a_reset_during_a_slow_fsync_is_a_cause_of_the_removal() -> None:
    session = run_disk_trial("73", HostModel.ARTICLE, 105)
    assert "C fenced" in list_known_causes(session, "removed")
    assert "the watchdog resets C" in explain_last(session, "membership_installed")


def test_a_resume_between_brief_waits_is_shown_as_repeated() -> None:
    resume = index_world(run_disk_trial("nvme", HostModel.ARTICLE, 38).world).steps[-1]
    assert resume.kind == "resumed" and resume.repeats_ns


def test_a_disk_that_blocks_a_new_membership_is_the_cause_of_the_countdown() -> None:
    assert list_known_causes(play(make_random_run(81006), 56), "watchdog_warned")[-2] == "E corosync blocked"


def test_the_switch_does_not_seem_to_explain_the_reset_of_a_single_node() -> None:
    assert "switch" not in read_headline(play(make_varied_run(81001), 77))


def test_logs_show_that_only_two_nodes_lose_contact_with_each_other() -> None:
    faults = "shutdown node=7 at=29.6s", "partition_one_way source=2 target=6 at=31.6s", "heal at=36.6s"
    run = export_run(ClusterOptions(nodes=7, seed=81017, fault=faults), after_s=15)
    history = History(run.open_logs(run.nodes).timeline)
    history.update()
    assert ("pve2 and pve6", "lose contact") in map(history.describe, history.steps)


def test_a_minority_that_has_not_counted_its_votes_is_not_shown_as_quorate() -> None:
    run = make_varied_run(81034)
    facts = index_world(play(run._replace(actions=run.actions[:1]), 38).world).data.facts
    assert facts.get_fact(2, Component.QUORUM).status is Status.QUORUM_PENDING


def test_a_disk_is_not_called_slow_at_the_instant_at_which_its_stall_ends() -> None:
    assert "too slow" not in read_headline(simulate(51, "stall_disk node=1 duration=18s at=33s", nodes=6))


def test_the_explanation_of_a_resume_includes_the_first_of_several_waits() -> None:
    history = index_world(run_disk_trial("sata-ssd", HostModel.MEASURED, 65).world)
    lines = explain_event(history.timeline, history.steps[-1].event_id)
    assert any(line.lstrip().startswith("60.000") and "consecutive waits" in line for line in lines)


async def test_a_value_that_is_too_old_for_the_search_is_not_called_unchanged() -> None:
    async with drive(TotemvizApp(simulate(57, "kill node=1 at=36s", nodes=6)), (120, 40)) as user:
        show_value_origins(user.simulator.workspace, 1)
        await user.wait_until(lambda: "Where does a value come from?" in user.text)
        assert "No recent change" in user.text
        assert "since the start" not in user.text


def test_the_time_bar_marks_the_fencing_of_a_node_without_daemons() -> None:
    world, ticks = simulate(80, "kill node=1 at=6s").world, TickIndex()
    ticks.sync(world.timeline, len(world.timeline))
    fencing = next(step for step in index_world(world).steps if step.kind == "fenced")
    assert fencing.time_ns in ticks.list_anomaly_times()


def test_a_timeout_that_a_paused_node_notices_late_is_no_repetition() -> None:
    steps = index_world(simulate(17, "pause node=2 process=corosync duration=10s at=6s").world).steps
    assert [step.repeats_ns for step in steps if step.kind == "token_timeout"] == [[]]


def test_brief_blocks_during_a_backup_are_shown_from_the_first_one() -> None:
    load, block, *_ = index_world(run_disk_trial("nvme", HostModel.ARTICLE, 38).world).steps
    assert block.causes == [load]
    assert block.time_ns - load.time_ns < SECOND


def test_the_repair_of_a_slow_disk_is_no_cause_of_a_rejoin() -> None:
    actions = (6, "Slow down", 3), (9, "Cut the power", 3), (18, "Repair the disk", 3), (20, "Start", 3)
    session = play(make_run(28, *actions, host_model=HostModel.ARTICLE), 28)
    assert "C disk repaired" not in list_known_causes(session, "rejoined")


def test_one_lost_token_is_not_blamed_for_a_timeout_during_a_pause() -> None:
    assert list_known_causes(play(make_varied_run(87041), 23), "token_timeout")[0] == "B corosync paused"


def test_a_new_node_is_no_cause_of_the_rejoin_of_other_nodes() -> None:
    assert "new node added" not in list_known_causes(play(make_random_run(84132), 47), "rejoined")


def test_the_return_of_quorum_explains_a_regained_lock_but_not_its_next_loss() -> None:
    session = play(make_random_run(87106), 61)
    assert "cut links restored" in list_known_causes(session, "lock_regained")
    loss = [step for step in index_world(session.world).steps if step.kind == "lock_lost"][-1]
    assert [cause.kind for cause in loss.causes] == ["kill"]


@pytest.mark.parametrize("fault", ["io_error", "full"])
def test_a_rejoin_needs_a_disk_repair_only_if_the_ring_id_could_not_be_stored(fault: str) -> None:
    faults = f"disk_fault node=3 fault={fault} at=4s", "power_loss node=3 at=16s"
    session = simulate(32, *faults, "repair_disk node=3 at=24s", "restart node=3 at=25s")
    assert ("C disk repaired" in list_known_causes(session, "rejoined")) == (fault == "io_error")


def explain_present(session: Simulation) -> str:
    event_id = find_event_to_explain(index_world(session.world), session.cursor.state)
    return "\n".join(explain_event(session.timeline, event_id))


def test_the_repair_of_the_qdevice_leads_to_its_vote() -> None:
    faults = "qdevice_power power=off at=5s", "qdevice_power power=on at=25s"
    assert "the QDevice votes for" in explain_present(simulate(40, *faults, nodes=2, qdevice=True, ha=False))


def test_a_guest_that_is_still_down_outranks_the_return_of_its_node() -> None:
    assert explain_present(play(make_random_run(87122), 105)).endswith("VM 110 on A is stopped")


@pytest.mark.parametrize(("policy", "reason"), [("freeze", "HA is active on"), ("failover", "after A has booted")])
def test_the_wait_of_a_guest_for_a_reboot_is_explained(policy: str, reason: str) -> None:
    session = simulate(110, f"shutdown node=1 reboot=true policy={policy} at=5s", nodes=1)
    assert reason in explain_last(session, "guest_started")


def test_a_split_is_not_blamed_on_an_exit_that_is_over() -> None:
    faults = "kill node=2 at=5s", "partition nodes=1 at=14s", "restart node=2 at=15s"
    assert "kill" not in explain_present(simulate(50, *faults, nodes=2, ha=False))


def test_a_pending_reset_outranks_a_random_packet_loss() -> None:
    session = simulate(50, "kill node=3 at=5s", "loss percent=5 at=14s")
    history = index_world(session.world)
    drop = max(event_id for event_id, step in history.data.chain.by_event.items() if step.kind == "packets_lost")
    session.cursor.move_to(drop)
    assert find_event_to_explain(history, session.cursor.state) != drop


def test_a_node_that_starts_without_quorum_names_the_missing_nodes() -> None:
    faults = "power_loss node=1 at=5s", "power_loss node=2 at=6s", "restart node=2 at=7s"
    explanation = explain_last(simulate(10, *faults, nodes=2, ha=False), "quorum_changed")
    assert "while A can't be reached" in explanation
    assert "cut the power to A" in explanation


def test_an_expiry_names_the_reset_of_the_peer_that_the_node_needed_for_quorum() -> None:
    assert "the watchdog resets A" in explain_last(play(make_varied_run(87155), 122), "watchdog_expired")


def test_a_frozen_guest_is_down_before_the_reset() -> None:
    session = simulate(20, "pause node=3 process=host duration=12s at=6s")
    assert "frozen with C, so its downtime began 12.0 s earlier" in explain_last(session, "guest_stopped")


def test_a_guest_crash_does_not_cost_the_master_its_role() -> None:
    assert "A B rejoined > B no longer HA master" in list_arrows(index_world(play(make_varied_run(84151), 205).world))


def test_an_exit_in_a_minority_is_not_blamed_for_its_loss_of_quorum() -> None:
    assert "I/O errors" not in explain_last(play(make_random_run(84056), 66), "quorum_changed")


def test_a_node_without_an_armed_watchdog_is_not_shown_as_about_to_be_fenced() -> None:
    run = make_varied_run(89274)
    session = play(run._replace(actions=run.actions[:1]), 128)
    assert "A left cleanly > A back too late to keep guests" in list_arrows(index_world(session.world))


@pytest.mark.parametrize(("nodes", "has_ha"), [(1, False), (3, True)])
def test_a_stopped_guest_outranks_the_other_effects_of_a_shutdown(nodes: int, has_ha: bool) -> None:
    session = simulate(45, "shutdown node=1 policy=freeze at=5s", nodes=nodes, ha=has_ha)
    assert "VM 110" in explain_present(session)


def test_the_effects_of_a_reboot_are_not_attributed_to_a_restart_that_it_overtook() -> None:
    session = simulate(140, "restart_service node=1 process=corosync downtime=80s at=7s", nodes=2)
    assert "service_started" not in [step.kind for step in index_world(session.world).steps]


def test_the_reset_of_the_master_explains_its_replacement() -> None:
    session = simulate(215, "stop_services node=1 at=5s", "restart node=1 at=80s", nodes=2)
    assert list_known_causes(session, "master_changed")[-2] == "A fenced"
    start = next(step for step in index_world(session.world).steps if step.detail == "started without quorum")
    assert re.findall("resets (.)", "".join(explain_event(session.timeline, start.event_id))) == ["B"]


def test_a_pause_is_listed_once_as_the_cause_of_a_failed_link() -> None:
    steps = index_world(play(make_random_run(87176), 60).world).steps
    assert {len(step.causes) for step in steps if step.kind == "link_down"} == {1}


def test_a_fault_that_delays_a_write_is_not_blamed_for_a_vmid_conflict() -> None:
    faults = "power_loss node=1 at=5s", "write node=3 at=10s", "write node=2 at=15s"
    assert "power" not in explain_last(simulate(16, *faults, ha=False), "write_finished")


def test_the_end_of_a_pause_is_not_the_only_condition_for_an_isolated_node() -> None:
    faults = "pause node=1 process=pmxcfs duration=70s at=12s", "partition nodes=1 at=14s"
    assert "and A reconnects in time" in read_headline(simulate(30, *faults))


def test_a_nic_stops_flapping_at_the_end_of_its_last_outage() -> None:
    headline = read_headline(simulate(10, "flap_link node=3 duration=8s at=5s"))
    assert "flapping" not in headline
    assert "The network works, but knet hasn't marked all links as up yet." in headline


def test_guests_that_went_down_at_different_times_share_no_downtime() -> None:
    faults = "migrate_guest node=3 vmid=130 target=1 duration=2s at=6s", "crash_guest node=1 at=5s"
    text = read_cluster(simulate(14, *faults, "power_loss node=1 at=11s", ha=False))
    assert re.search(r"○.*○.* down(?! for)", text)


def test_a_node_without_quorum_is_warned_before_older_outages_are_described() -> None:
    run = make_varied_run(95014)
    headline = read_headline(play(run._replace(actions=run.actions[:1]), 140))
    assert headline.index("might be fenced") < headline.index("B was fenced")


def test_a_reconnection_of_pmxcfs_is_traced_to_the_restart_of_corosync() -> None:
    run = make_varied_run(96050)
    text = explain_last(play(run._replace(actions=run.actions[:1]), 70), "lrm_state_changed")
    assert "restart corosync" in text
    assert "routine work" not in text


def test_a_name_conflict_is_not_read_as_a_long_wait() -> None:
    session = simulate(9, "write node=1 at=5s", "write node=2 at=8s", ha=False)
    assert "that write has taken the name or VMID" in explain_last(session, "write_finished")


def test_a_node_that_never_installs_a_membership_is_not_shown_as_its_member() -> None:
    session = play(make_random_run(96016), 39.7)
    assert [block.nodeids for block in list_order_blocks(session.cursor.state)] == [(1,), (2, 3), (4,)]
    assert any(arrow.endswith("A starts to rejoin") for arrow in list_arrows(index_world(session.world)))
    session.advance(27 * SECOND)
    assert "A starts to rejoin > A rejoined" in list_arrows(index_world(session.world))


def test_a_hung_disk_blocks_corosync_only_together_with_a_clean_departure() -> None:
    session = simulate(9, "disk_fault node=2 fault=stuck at=5s", "stop_services node=1 at=7s", ha=False)
    assert "A's services stop requested > B corosync blocked" in list_arrows(index_world(session.world))


def test_an_lrm_takes_time_to_stop_before_its_downtime_begins() -> None:
    session = simulate(12, "restart_service node=2 process=pve-ha-lrm downtime=2s at=8s")
    assert "pve-ha-lrm on B is stopping." in read_headline(session)
    session.advance(25 * SECOND)
    assert "after the service has shut down and the restart delay has passed" in explain_last(
        session, "process_started"
    )


def test_a_write_that_a_failed_pmxcfs_never_sent_is_not_pending_elsewhere() -> None:
    session = play(make_varied_run(99090), 45)
    text = get_text(draw_scene(build_scene(RenderContext(session, 45 * SECOND)), 120, 22))
    assert "│write " in text.splitlines()[0] + text.splitlines()[1]
    assert "pending" not in text


def test_a_cut_to_an_offline_peer_is_not_why_a_starting_node_lacks_quorum() -> None:
    faults = "power_loss node=1 at=5s", "power_loss node=2 at=6s", "partition nodes=1 at=7s", "restart node=1 at=9s"
    arrows = list_arrows(index_world(simulate(25, *faults, nodes=2, ha=False).world))
    assert [arrow.partition(" > ")[0] for arrow in arrows if "no quorum" in arrow] == ["B loses power"]


def read_explanation(session: Simulation, kind: str, effects: dict[int, ActionEffect] | None = None) -> list[str]:
    """Return the lines that explain the last card of a kind."""
    session.history.update(session.now_ns)
    event_id = session.history.data.chain.get_latest(kind).event_id
    return [line.text for line in _build_explanation(session, event_id, effects or {}).lines]


@pytest.mark.parametrize(
    "faults",
    [
        ("pause node=1 process=corosync duration=5s at=5s", "fail_switch duration=20s at=11s"),
        ("disk_fault node=1 fault=stuck at=5s", "power_loss node=4 at=6s"),
        ("disk_fault node=3 fault=stuck at=5s", "power_loss node=2 at=6s", "repair_disk node=3 at=17s"),
        ("disk_fault node=3 fault=io_error at=5s", "stop_services node=2 at=6s"),
    ],
)
def test_the_explanation_of_a_removal_starts_at_an_action_on_its_cards(faults: tuple[str, ...]) -> None:
    history = index_world(simulate(22, *faults, nodes=4, ha=False).world)
    removals = [step.event_id for step in history.steps if step.kind == "removed"]
    assert removals
    for event_id in removals:
        assert history.graph.trace_back(event_id)[-1][0].id in {one.event_id for one in history.explain(event_id, "")}


def test_the_explanation_names_an_earlier_action_that_has_an_arrow() -> None:
    session = simulate(16, "stop_services node=2 at=5s", "power_loss node=3 at=7s", ha=False)
    assert read_explanation(session, "quorum_lost")[0].endswith("on B cleanly (one of the causes)")


def test_an_action_that_only_a_rerun_blames_does_not_seem_to_cause_the_next_step() -> None:
    session = simulate(14, "power_loss node=3 at=5s", "skew_clock node=1 offset=1s at=6s", ha=False)
    action = index_world(session.world).data.chain.get_latest("skew_clock")
    lines = read_explanation(session, "removed", {action.event_id: ActionEffect(True, "it matters", is_decisive=True)})
    index = next(index for index, line in enumerate(lines) if "it matters" in line)
    assert lines[index].startswith("(meanwhile, ")
    assert "later" not in next(line for line in lines[index:] if line.startswith("→"))


def test_a_loss_of_quorum_follows_from_every_node_that_its_membership_removes() -> None:
    arrows = list_arrows(index_world(play(make_varied_run(106188), 18).world))
    assert {"B removed > C D no quorum", "A removed by C D > C D no quorum"} <= {*arrows}


def test_a_removed_node_does_not_lose_quorum_because_another_node_was_removed() -> None:
    faults = "disk_fault node=5 fault=stuck at=4s", "power_loss node=3 at=5s", "repair_disk node=5 at=30s"
    arrows = list_arrows(index_world(simulate(40, *faults, nodes=5, ha=False).world))
    assert [one for one in arrows if one.endswith("> E no quorum")] == ["E removed > E no quorum"]


def test_a_start_without_quorum_is_blamed_on_a_cut_that_is_older_than_the_failure_of_the_peer() -> None:
    faults = "partition nodes=1 at=5s", "power_loss node=1 at=13s", "power_loss node=2 at=14s", "restart node=1 at=15s"
    assert list_known_causes(simulate(28, *faults, nodes=2, ha=False), "quorum_lost")[0] == "A isolated"


def test_a_regained_lock_is_not_credited_to_a_node_that_rejoins_after_quorum_is_back() -> None:
    assert "A quorate > A HA lock regained" in list_arrows(index_world(play(make_varied_run(106128), 22).world))


def test_a_slow_write_is_blamed_on_the_flapping_nic_instead_of_the_rejoin() -> None:
    causes = list_known_causes(play(make_varied_run(106361), 22), "write_slow")
    assert "NIC on C flaps" in causes and "C rejoined" not in causes


def test_a_stalled_resync_explains_a_warning_and_a_reboot_does_not_undo_a_rejoin() -> None:
    arrows = list_arrows(index_world(play(make_random_run(106166), 150).world))
    assert "resync on A B D waits for C > A B watchdog warns" in arrows
    assert "D services start requested > D rejoined" in arrows


def test_a_crashed_guest_that_waits_for_a_master_starts_because_of_the_election() -> None:
    assert "B becomes HA master" in list_known_causes(play(make_random_run(106086), 133), "guest_restarted")


def test_a_guest_on_a_single_node_starts_because_the_node_was_started() -> None:
    lines = read_explanation(play(make_varied_run(105008), 71), "guest_restarted")
    assert "you: start A again (this affects the outcome, but not necessarily the next step)" in lines


def test_a_write_that_fails_during_a_slow_shutdown_is_blamed_on_the_shutdown() -> None:
    assert "A reboot requested" in list_known_causes(play(make_varied_run(106368), 52), "write_failed")


def test_expected_votes_that_change_nothing_do_not_replace_any_files() -> None:
    faults = "expected_votes node=2 votes=3 at=5s", "stop_services node=1 at=6s", "write node=2 at=8s"
    history = index_world(simulate(20, *faults, "restart node=1 at=9s", ha=False).world)
    assert history.data.chain.get_latest("changes_adopted") is None


def test_an_lrm_that_restarts_has_a_card_for_its_exit_and_its_own_lanes() -> None:
    session = simulate(45, "restart_service node=3 process=pve-ha-lrm downtime=10s at=15s")
    assert "C pve-ha-lrm asked to stop for 10 s > C pve-ha-lrm stops" in list_arrows(index_world(session.world))
    assert "varies" not in read_timeline(session)


def test_a_late_repair_of_a_guest_does_not_fold_the_card_of_its_start() -> None:
    session = play(make_varied_run(106608), 159)
    scene = TimelineScene((DisplayedRun(index_world(session.world)),), session.now_ns)
    canvas = draw_timeline(scene, 120, 32, flat=True).canvas
    assert any("┃started on A" in canvas.get_text(y) for y in range(canvas.height))


def test_a_peer_that_has_already_booted_is_not_blamed_for_a_start_without_quorum() -> None:
    faults = "power_loss node=1 at=5s", "power_loss node=2 at=13s", "set_timeout key=token value=40000 at=14s"
    session = simulate(40, *faults, "restart node=1 at=15s", "restart node=2 at=15.5s", nodes=2, ha=False)
    arrows = [one for one in list_arrows(index_world(session.world)) if one.endswith("> A started without quorum")]
    assert arrows == ["A started > A started without quorum"]


def test_a_removal_on_slow_and_lossy_links_is_not_blamed_on_the_delay_alone() -> None:
    assert "network 5% loss" in list_known_causes(play(make_varied_run(107071), 84), "removed")


def test_a_flapping_nic_does_not_hide_why_every_node_is_down() -> None:
    session = play(make_varied_run(107058), 137)
    history = index_world(session.world)
    assert find_event_to_explain(history, session.cursor.state) == history.data.chain.get_latest("fenced").event_id


def test_the_explanation_of_a_vmid_conflict_has_a_card_for_the_first_write() -> None:
    session = simulate(7, "create_guest node=1 vmid=100 at=5s", "write node=2 at=6s", ha=False)
    session.history.update()
    first, _ = _build_explanation(session, session.history.steps[-1].event_id, {}).steps
    assert " ".join(session.history.describe(first)) == "you: create guest 100 on A"


@pytest.mark.parametrize(
    ("run", "until_s", "effect", "causes"),
    [
        (make_random_run(151146), 48, "B QDevice loss noticed", {"B corosync paused"}),
        (make_random_run(151276), 38, "A removed", {"token timeout"}),
        (make_varied_run(106031), 132, "C becomes HA master", {"A's corosync blocked"}),
        (make_random_run(151056), 33, "A HA lock regained", {"A quorate"}),
    ],
    ids=["harmless delay", "other removed node", "late reset", "later departure"],
)
def test_a_coinciding_event_is_not_blamed(run: Run, until_s: int, effect: str, causes: set[str]) -> None:
    assert list_causes(index_world(play(run, until_s).world), effect) == causes


def test_a_pause_that_ended_in_time_is_not_the_only_cause_of_a_fencing() -> None:
    session = simulate(78, "partition nodes=3 at=5s", "pause node=3 process=pmxcfs duration=23s at=10s")
    history = index_world(session.world)
    assert "C isolated" in list_causes(history, "C watchdog expires")


def test_the_restart_of_a_crm_is_not_traced_to_its_last_state() -> None:
    session = simulate(14, "restart_service node=2 process=pve-ha-crm downtime=2s at=7s")
    assert "standby" not in explain_last(session, "process_started")


def test_a_slow_write_is_not_traced_to_a_quorum_that_was_never_lost() -> None:
    run = make_varied_run(154200)
    session = play(run._replace(actions=run.actions[:1]), 31)
    assert not any("has quorum" in line for line in read_explanation(session, "write_slow"))


@pytest.mark.slow
def test_a_flapping_nic_is_said_to_affect_redundant_links_too() -> None:
    assert "NIC on B flaps on all links" in list_arrows(index_world(play(make_varied_run(142017), 12).world))


@pytest.mark.slow
def test_the_old_value_is_not_attributed_to_the_node_whose_write_has_failed() -> None:
    screen = read_cluster(play(make_random_run(142036), 70))
    assert "config_version: 3" in screen and "from A" not in screen
