"""Tests that a true statement can't be taken to be about another node, event, or time."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path

import pytest

from tests.analysis.histories import index_world, list_arrows
from tests.oracle.runner import take_samples
from tests.oracle.runs import Run, make_random_run, make_varied_run
from tests.replay.exported_runs import choose_options, export_run
from tests.session.test_reruns import find_effects
from tests.tui.cluster.situations import seek
from tests.tui.cluster.test_combined_states import get_scene
from tests.tui.harness import drive
from tests.tui.test_combined_faults import explain_last, read_cluster, read_headline, read_timeline, simulate
from tests.tui.test_deciding_causes import list_known_causes, open_capture, read_history
from tests.tui.timeline.situations import show
from tests.tui.timeline.test_pictures import get_text
from totemviz.analysis.causal_chain import build_causal_chain, find_last_event, narrate_chain
from totemviz.analysis.counterfactuals import ActionEffect
from totemviz.analysis.diff import compare_runs
from totemviz.analysis.event_to_explain import find_event_to_explain
from totemviz.session.simulation import Simulation
from totemviz.state.cluster import ClusterState
from totemviz.state.cluster_facts import MEMBERSHIP_KEY, QDEVICE_KEY
from totemviz.state.forecasts import forecast_fencing
from totemviz.totem.effects import StateEntered
from totemviz.trace import events as ev
from totemviz.tui.app import TotemvizApp
from totemviz.tui.drawing.canvas import Canvas
from totemviz.tui.drawing.context import RenderContext
from totemviz.tui.views.cluster.scene_builder import build_scene
from totemviz.tui.views.cluster.scene_renderer import draw_scene
from totemviz.tui.views.details.scrolling_page import ScrollingPage
from totemviz.tui.views.sequence.folding import Detail, fold_rows
from totemviz.tui.views.sequence.rows import RowBuilder
from totemviz.tui.views.timeline.card_layout import arrange_cards
from totemviz.tui.views.timeline.panels import divide_into_panels
from totemviz.tui.views.timeline.run_canvas import RunCanvas
from totemviz.tui.views.timeline.scene_renderer import draw_timeline
from totemviz.tui.views.timeline.time_axis import fit_axis_to_incident
from totemviz.tui.views.timeline.view import _build_explanation
from totemviz.units import MS, SECOND

pytestmark = pytest.mark.slow

PAUSE_AND_CRASH = "delay delay=2ms at=19s", "pause node=3 duration=69s at=32s", "crash_guest node=3 at=36s"


def play(run: Run, until_s: float) -> Simulation:
    """Return the simulation of one of the oracle's runs at the time `until_s`."""
    *_, sample = take_samples(run._replace(duration_s=int(until_s), step_share=0))
    sample.session.advance(round(until_s * SECOND) - sample.now_ns)
    return sample.session


def test_an_idle_disk_is_distinguished_from_one_that_blocks_pmxcfs() -> None:
    faults = "disk_fault node=2 fault=stuck at=5s", "write node=2 at=6s", "disk_load node=1 duration=60s at=8s"
    assert "No cluster service is waiting for that disk now." in read_headline(simulate(12, *faults, nodes=2, ha=False))


def test_the_forecast_includes_the_node_that_is_fenced_first() -> None:
    session = simulate(16, "pause node=1 process=host duration=85s at=6s", nodes=2, seed=31016)
    assert [forecast.node for forecast in forecast_fencing(session.cursor.state, 16 * SECOND)] == [2, 1]
    session.advance(65 * SECOND)
    assert [node.is_fenced for node in session.cursor.state.nodes.values()] == [False, True]


def test_a_retransmit_follows_the_loss_instead_of_the_request_to_drop_a_message() -> None:
    session = simulate(12, "drop_message target=3 at=5s", "write node=1 at=9s", ha=False)
    resend = index_world(session.world).steps[-1]
    assert (resend.kind, resend.root.kind) == ("messages_resent", "drop_message")
    assert resend.time_ns - resend.causes[0].time_ns < 10 * MS


def test_a_fencing_is_explained_although_its_guest_had_already_crashed() -> None:
    session = simulate(133, *PAUSE_AND_CRASH, nodes=4, seed=31046)
    history = index_world(session.world)
    assert isinstance(session.timeline[find_event_to_explain(history, session.cursor.state)].body, ev.NodeFenced)


def test_a_folded_watchdog_warning_names_its_cause() -> None:
    history = index_world(simulate(133, *PAUSE_AND_CRASH, nodes=4, seed=31046).world)
    assert "likely  …" in get_text(draw_timeline(show(history), 120, 34).canvas)


@pytest.mark.parametrize(("repair_s", "is_needed"), [(10, True), (30, False)])
def test_a_repair_is_a_cause_of_a_start_only_if_the_guest_needed_it(repair_s: int, is_needed: bool) -> None:
    session = simulate(70, "crash_guest node=2 can_start=elsewhere at=9s", f"repair_guest at={repair_s}s")
    assert (session.cursor.state.guests["vm:120"].runs_on == (2,)) == is_needed
    assert ("guest repaired" in list_known_causes(session, "guest_restarted")) == is_needed


def test_a_repair_is_not_suspected_of_delaying_a_write() -> None:
    faults = "disk_fault node=2 fault=stuck at=5s", "write node=2 at=6s", "repair_disk node=2 at=15s"
    assert "repair the disk on B)" in explain_last(simulate(16, *faults, ha=False), "write_finished")


def test_a_node_whose_ha_daemon_restarts_keeps_a_row() -> None:
    faults = "restart_service node=3 process=pve-ha-crm downtime=40s at=6s", "power_loss node=2 at=20s"
    assert "a restart of pve-ha-crm was requested" in read_timeline(simulate(60, *faults))


def test_a_stall_counts_from_the_last_hop_of_a_token_that_is_lost_twice() -> None:
    assert "token stopped for 152 ms" in read_cluster(play(make_varied_run(31121), 90.3))


def test_an_empty_file_is_named_in_a_narrow_box() -> None:
    session = play(make_random_run(31102), 80)
    picture = get_text(draw_scene(build_scene(RenderContext(session, session.cursor_time_ns)), 120, 30))
    assert (picture.count("pmxcfs crm_…mands"), picture.count("no requests")) == (5, 5)


def test_a_paused_node_is_not_said_to_count_the_vote_of_the_qdevice() -> None:
    session = simulate(25, "pause node=1 duration=60s at=7s", nodes=2, qdevice=True, ha=False)
    assert ("still counts" in read_cluster(session), "A will lose quorum" in read_headline(session)) == (False, False)


def test_the_return_of_the_qdevice_has_a_card_if_quorum_was_never_lost() -> None:
    session = simulate(70, "qdevice_power at=7s", "qdevice_power power=on at=40s", nodes=2, qdevice=True, ha=False)
    regained = (step for step in index_world(session.world).steps if step.kind == "qdevice_regained")
    assert sorted(node for step in regained for node in step.nodes) == [1, 2]


def test_a_partition_that_a_resumed_node_has_yet_to_notice_is_a_cause_of_its_fencing() -> None:
    assert "A B split off" in list_known_causes(play(make_varied_run(31118), 85), "fenced")


def test_the_membership_lane_counts_votes_if_they_are_unequal() -> None:
    assert " without A (2 votes remaining)" in read_timeline(play(make_varied_run(31155), 52))


def test_a_failed_switch_is_not_reported_as_an_outage_if_another_link_works() -> None:
    assert "The switch for one of the redundant links is down." in read_headline(play(make_varied_run(31104), 20))


def test_an_unrelated_action_does_not_seem_to_lead_into_folded_cards() -> None:
    history = index_world(play(make_varied_run(31111), 167).world)
    text = get_text(draw_timeline(replace(show(history), is_compact=True), 120, 7).canvas)
    assert "stop requested  4–8… 9 A's watchdog expires ▸10 A fenced" in text


def test_an_action_that_prevents_a_fencing_is_not_blamed_for_a_lesser_problem() -> None:
    session = play(make_random_run(31116), 100.001)
    assert 5 not in find_effects(session, "device_voted", 1)


def test_an_action_that_only_a_rerun_implicates_is_not_a_step_of_the_chain() -> None:
    session = simulate(90, "partition nodes=3 at=5s", "set_disk node=1 profile=nvme at=20s")
    chain = build_causal_chain(index_world(session.world).graph, find_last_event(session.timeline, "node_fenced"))
    effects = {chain.other_actions[0].id: ActionEffect(True, "it matters")}
    (line,) = (text for _, text in narrate_chain(chain, session.cursor, effects=effects) if "it matters" in text)
    assert line.startswith("(meanwhile, you: ")


def test_a_single_node_has_no_working_links() -> None:
    assert "working" not in read_timeline(simulate(20, "loss percent=100 at=5s", nodes=1))


def test_a_link_that_light_packet_loss_takes_down_has_a_card() -> None:
    assert "link_down" in {step.kind for step in index_world(play(make_random_run(31162), 30).world).steps}


def test_a_reset_does_not_explain_the_loss_of_peers_that_were_already_excluded() -> None:
    arrows = list_arrows(index_world(play(make_random_run(31226), 122).world))
    causes = [arrow for arrow in arrows if arrow.endswith("> A loses its peers")]
    assert causes and not any("fenced" in arrow for arrow in causes)


def test_a_lost_lock_is_traced_to_the_first_loss_of_quorum() -> None:
    text = explain_last(play(make_random_run(31226), 80), "lrm_state_changed")
    assert re.search(r"74\.17\d+ s .*A has no quorum", text)


def test_a_link_to_an_offline_node_does_not_explain_a_start_without_quorum() -> None:
    assert "from A to B is cut" not in explain_last(play(make_varied_run(31268), 213), "quorum_changed")


def test_every_link_that_drops_join_messages_is_reported() -> None:
    assert "corosync on C has no active link to A" in read_headline(play(make_random_run(31206), 111.9))


def test_the_side_with_the_vote_of_the_qdevice_does_not_rejoin() -> None:
    session = simulate(45, "partition nodes=1 at=8s", "heal at=35s", nodes=2, qdevice=True, ha=False)
    assert [step.nodes for step in index_world(session.world).steps if step.kind == "rejoined"] == [[1]]


def test_a_failed_command_is_not_shown_without_its_failure() -> None:
    scene = replace(show(index_world(play(make_varied_run(31218), 50.8).world)), is_compact=True)
    for width in range(80, 200, 10):
        picture = get_text(draw_timeline(scene, width, 9).canvas)
        assert "run on B" not in picture or "fails: " in picture


def test_the_waits_are_not_called_short_after_a_token_timeout() -> None:
    assert "longer than" not in read_timeline(simulate(60, "pause node=1 duration=5s at=11s", nodes=1))


def test_a_later_action_is_not_connected_to_a_certain_reset() -> None:
    picture = read_timeline(play(make_varied_run(31238), 68.5))
    assert ("will be fenced" in picture, "without a watchdog update" in picture) == (True, False)


def test_a_lost_message_does_not_divide_the_cards_of_a_split() -> None:
    steps = index_world(play(make_random_run(31246), 35).world).steps
    assert [step.kind for step in steps if step.kind in ("removed", "split")] == ["split"]


def test_a_brief_wait_does_not_extend_through_folded_laps() -> None:
    builder = RowBuilder(ClusterState())
    builder.add_events(play(make_varied_run(31255), 58.7).timeline)
    rows = fold_rows(builder.rows, Detail.ESSENTIAL)
    long_folds = [row for row in rows if re.match(r"\d\d+ more laps", row.text) and row.event.time_ns > 55 * SECOND]
    assert long_folds and not any(row.lifelines[1].is_blocked for row in long_folds)


def test_a_lost_token_names_the_link_that_drops_its_resends() -> None:
    headline = read_headline(play(make_random_run(36026), 36.4))
    assert ("has no active link to" in headline, "resends it" in headline) == (True, False)


def test_the_write_time_includes_a_write_that_fails() -> None:
    history = index_world(play(make_varied_run(36021), 112).world)
    assert history.data.write_latency.get_peak(0, 112 * SECOND) // SECOND == 36


def test_a_node_that_has_returned_earlier_is_not_said_to_rejoin() -> None:
    faults = "power_loss node=1 at=5s", "power_loss node=2 at=5s", "power_loss node=3 at=5s"
    session = simulate(50, *faults, "restart node=1 at=20s", "restart node=3 at=35s", nodes=4, ha=False)
    history = index_world(session.world)
    assert [history.describe(step) for step in history.steps if step.kind == "rejoined"] == [
        ("A C", "back in a majority")
    ]


def test_a_clock_jump_that_is_enough_is_the_only_cause_of_a_fencing() -> None:
    assert "A's services stop requested" not in list_known_causes(play(make_random_run(36056), 55), "fenced")


def test_the_files_are_not_called_the_same_while_only_an_offline_node_has_a_write() -> None:
    run = make_varied_run(36040)
    picture = read_cluster(play(run._replace(actions=run.actions[:1]), 195.5))
    assert ("a write is at risk" in picture, "same files" in picture) == (True, False)


def test_the_old_vote_of_the_qdevice_does_not_count_in_a_new_membership() -> None:
    assert "still counts" not in read_cluster(play(make_varied_run(36014), 23.9))


def test_a_token_is_not_resent_to_a_node_that_is_leaving() -> None:
    session = simulate(10, "stop_services node=3 at=10.2s", "write node=1 at=10.1995s", nodes=4, ha=False)
    first = len(session.timeline)
    session.advance(SECOND)
    for event in session.timeline.iter_range(first, len(session.timeline)):
        session.seek(event.id, event.time_ns)
        assert "resends it" not in read_headline(session)


def test_the_end_of_a_pause_is_not_announced_if_pmxcfs_has_failed() -> None:
    assert "The pause on A ends" not in read_headline(play(make_random_run(36002), 46.8))


def test_a_paused_node_with_an_overdue_update_is_part_of_the_forecast() -> None:
    assert "will fence A and B" in read_headline(play(make_varied_run(37070), 24.7))


def test_the_end_of_an_outage_does_not_cause_the_loss_of_the_qdevice() -> None:
    assert "switch works again" not in list_known_causes(play(make_random_run(37032), 35), "qdevice_lost")


def test_the_start_of_a_restarted_lrm_has_a_card() -> None:
    history = index_world(simulate(60, "restart_service node=1 process=pve-ha-lrm downtime=10s at=11s").world)
    assert "A's pve-ha-lrm asked to stop for 10 s > A's pve-ha-lrm starts" in list_arrows(history)


def test_a_crash_without_a_lane_is_dated() -> None:
    session = simulate(60, "crash_guest node=3 at=9s", "power_loss node=2 at=30s")
    assert "a guest crashed here at 9 s" in read_timeline(session)


def test_the_fencing_of_all_nodes_is_explained_instead_of_a_later_repair() -> None:
    session = simulate(110, "fail_switch duration=90s at=8s")
    event_id = find_event_to_explain(index_world(session.world), session.cursor.state)
    assert isinstance(session.timeline[event_id].body, ev.NodeFenced)


def test_a_pause_does_not_hide_that_pmxcfs_has_failed() -> None:
    faults = "disk_fault node=1 fault=io_error at=8s", "pause node=1 process=pmxcfs duration=14s at=35s"
    assert "unless its disk and services are fixed" in read_headline(simulate(45, *faults))


def test_a_card_stays_faded_until_the_cursor_reaches_its_event() -> None:
    history = index_world(simulate(20, "partition nodes=3 at=5s", ha=False).world)
    loss = history.steps[-1]
    for event_id in (loss.event_id - 1, loss.event_id):
        scene = replace(show(history), cursor_ns=loss.time_ns, cursor_event_id=event_id)
        (panel,) = divide_into_panels(scene)
        surface = RunCanvas(Canvas(400, 0), scene, panel.run, fit_axis_to_incident(scene, 80), 0)
        cards = arrange_cards(surface, panel, 3, has_arrow_row=True)
        assert [card.is_ahead for card in cards if card.step is loss] == [event_id < loss.event_id]


def test_a_logged_fencing_does_not_explain_a_countdown_that_had_already_begun() -> None:
    run = export_run(choose_options(38017), 80)
    *_, fencing = (step for step in read_history(run.open_logs(run.nodes)).steps if step.kind == "fenced")
    assert fencing.root.nodes == fencing.nodes == [7]


def test_a_captured_token_is_not_called_new_before_a_node_is_added(tmp_path: Path) -> None:
    history = read_history(open_capture(simulate(45, "add_node at=35s", ha=False).timeline, tmp_path))
    assert not re.search("new token|its own token", get_text(draw_timeline(show(history), 200, 54).canvas))


def list_cards(session: Simulation) -> list[str]:
    history = index_world(session.world)
    return [" ".join(history.describe(step)) for step in history.steps]


def test_a_migration_fails_if_its_source_loses_quorum() -> None:
    assert "A no quorum" in list_known_causes(play(make_varied_run(38005), 45), "migration_aborted")


def test_no_failover_is_suggested_for_a_node_that_has_announced_a_restart() -> None:
    session = play(make_random_run(37006), 91)
    assert "HA won't move the guest, because A reported that it was restarting." in read_headline(session)
    assert "A reboot requested" in list_cards(session)
    session.advance(40 * SECOND)
    assert session.cursor.state.guests["vm:110"].state == "freeze"


def test_a_stopped_corosync_does_not_seem_to_exchange_join_messages() -> None:
    assert "no answer to joins" in read_cluster(simulate(10, "kill node=2 at=5s", nodes=2, ha=False))


def test_a_write_that_ends_with_its_host_has_a_card() -> None:
    faults = "pause node=2 process=pmxcfs duration=20s at=5s", "write node=2 at=6s", "power_loss node=2 at=9s"
    assert "write on B aborted" in list_cards(simulate(10, *faults, ha=False))


def test_a_node_that_has_yet_to_enter_gather_stays_with_its_members() -> None:
    session = play(make_varied_run(43040), 95.8)  # B is about to rejoin.
    for _ in range(4):
        scene = get_scene(seek(session, StateEntered))
        assert scene.find_ring(1) is scene.find_ring(3) is scene.find_ring(4)


def test_the_order_log_marks_an_operation_that_was_rejected() -> None:
    writes = (f"write_in_place node={node} path=nodes/pve{node}/qemu-server/200.conf at={4 + node}s" for node in (1, 2))
    assert "failed write" in read_cluster(simulate(7, *writes, ha=False))


def test_a_node_that_joins_a_minority_does_not_lose_peers() -> None:
    assert not [card for card in list_cards(play(make_random_run(39002), 29)) if "F lose" in card or "F rejoin" in card]


def test_a_frozen_host_has_a_fault_immediately() -> None:
    assert "now: paused" in read_timeline(simulate(5.1, "pause node=2 process=host duration=9s at=5s", ha=False))


@pytest.mark.parametrize(
    ("seed", "until_s", "fault"), [(39006, 100, "D disk stalls"), (39012, 108, "A's disk is full")]
)
def test_a_fault_that_delays_the_recovery_is_a_cause_of_the_fencing(seed: int, until_s: int, fault: str) -> None:
    history = index_world(play(make_random_run(seed), until_s).world)
    resets = [step for step in history.steps if step.kind == "fenced"]
    assert resets
    for reset in resets:
        assert fault in [" ".join(history.describe(step)) for step in history.explain(reset.event_id, "")]


def test_the_timeline_admits_that_it_might_omit_a_cause_only_if_there_are_several_faults() -> None:
    faults = "disk_load node=1 duration=20s at=5s", "power_loss node=3 at=6s"
    assert "show likely causes" in read_timeline(simulate(15, *faults, ha=False))
    assert "show likely causes" not in read_timeline(simulate(15, faults[1], ha=False))


def test_the_wait_for_a_lock_is_named_while_pmxcfs_is_still_starting() -> None:
    session = play(make_varied_run(39001), 142.6)
    assert "A must wait until its HA lock expires." in read_headline(session)
    assert "old lock" in read_cluster(session)
    session.advance(90 * SECOND)
    assert not session.cursor.state.guests["vm:110"].runs_on


def test_a_node_that_connects_slowly_is_distinguished_from_a_network_fault() -> None:
    assert "corosync on E hasn't connected since" in read_headline(play(make_varied_run(39058), 185))


def test_a_guest_that_cannot_start_must_be_repaired_first() -> None:
    session = simulate(8, "crash_guest node=2 can_start=nowhere at=7s", "repair_guest at=9s")
    assert [name for name, guest in session.cursor.state.guests.items() if guest.is_broken] == ["vm:120"]
    session.advance(2 * SECOND)
    assert not session.cursor.state.guests["vm:120"].is_broken
    assert "Repair the guest, and then start it manually." in read_headline(play(make_varied_run(39048), 70))


def test_a_lossy_link_that_fails_again_does_not_seem_to_have_stayed_down() -> None:
    history = index_world(play(make_varied_run(39028), 130).world)
    assert history.data.chain.get_latest("link_down").repeats_ns


def test_the_loss_on_a_link_does_not_overlap_the_name_of_the_link() -> None:
    session = play(make_varied_run(39018), 127.1)
    scene = build_scene(RenderContext(session, session.cursor_time_ns))
    assert not any(re.search(r"packet loss\w", get_text(draw_scene(scene, 120, height))) for height in range(20, 32))


def test_the_links_of_a_frozen_node_return_because_corosync_resumes() -> None:
    session = simulate(30, "pause node=1 process=host duration=20s at=5s", ha=False)
    text = explain_last(session, "membership_installed")
    assert ("corosync on A resumes" in text, "pmxcfs" in text) == (True, False)


def test_a_node_that_is_shutting_down_does_not_seem_to_keep_quorum() -> None:
    assert "A might lose quorum too." in read_headline(play(make_varied_run(43055), 36.1))


def test_a_vote_that_could_not_have_kept_quorum_is_not_a_cause() -> None:
    session = simulate(25, "partition nodes=4 at=5s", nodes=4, qdevice=True, ha=False)
    assert "D QDevice lost" in {*list_cards(session)} - {*list_known_causes(session, "quorum_lost")}


def test_a_lane_does_not_say_running_while_the_headline_reports_a_brief_block() -> None:
    session = play(make_random_run(43046), 22)
    assert "waits for the disk" in read_headline(session)
    scene = replace(show(index_world(session.world)), can_grow=True)
    assert not re.search("(now:|◂) running", get_text(draw_timeline(scene, 120, 35).canvas))


def test_the_longest_of_several_brief_states_stands_for_their_column() -> None:
    lane = index_world(play(make_varied_run(43015), 53).world).data.lanes[QDEVICE_KEY]
    assert lane.states[lane.find_worst_index(50 * SECOND, 52 * SECOND)].labels[0] == "votes only for A C D"


def test_a_write_that_loses_a_race_does_not_blame_an_existing_guest() -> None:
    assert "write on A fails: another write won" in list_cards(play(make_varied_run(43058), 58))


def test_a_regained_lock_follows_the_rejoin() -> None:
    session = simulate(40, "stop_services node=1 at=8s", "restart node=1 at=22s")
    assert "A rejoined" in list_known_causes(session, "lock_regained")


async def test_the_scrollbar_is_at_the_selected_event_when_the_list_opens() -> None:
    async with drive(TotemvizApp(simulate(6)), (120, 40)) as user:
        await user.press("4")
        (page,) = (page for page in user.app.screen.query(ScrollingPage) if page.virtual_size.height > 1000)
        assert page.vertical_scrollbar.position == page.max_scroll_y


def test_a_pause_during_a_countdown_is_not_the_cause_of_the_warning() -> None:
    history = index_world(play(make_random_run(45072), 60).world)
    assert {step.root.kind for step in history.steps if step.kind == "watchdog_warned"} == {"partition"}


def test_a_frozen_node_has_neither_a_vote_nor_a_membership_of_its_own() -> None:
    facts = index_world(play(make_random_run(45046), 80).world).data.facts
    assert [facts.get_fact(*key).status for key in (QDEVICE_KEY, MEMBERSHIP_KEY)] == ["votes_for_none", "unknown"]


def test_pmxcfs_that_cannot_finish_its_exit_is_not_shown_as_running() -> None:
    session = simulate(30, "pause node=1 duration=60s at=5s", "stop_services node=1 at=20s", ha=False)
    assert "stopping" in read_timeline(session)


def test_an_action_that_only_shifts_the_rounds_of_ha_is_not_decisive() -> None:
    power_loss, pause = [*find_effects(play(make_random_run(45056), 125), "node_fenced", 2).values()][:2]
    assert ("only by a few seconds" in power_loss.text, power_loss.is_decisive, pause.is_decisive) == (
        True,
        False,
        True,
    )


def test_the_reset_of_a_frozen_node_has_a_reason() -> None:
    assert "resets C (watchdog-mux couldn't run" in explain_last(play(make_random_run(45042), 151), "guest_started")


def test_the_wait_before_a_failover_has_a_reason() -> None:
    assert "the node hasn't returned in time" in explain_last(play(make_varied_run(45058), 104), "guest_started")


def test_light_packet_loss_is_a_cause_if_the_majority_is_fenced() -> None:
    history = index_world(play(make_random_run(49046), 112).world)
    assert "loss" in [step.kind for step in history.explain(history.data.chain.get_latest("fenced").event_id, "")]


def test_a_node_that_has_just_started_is_named_among_those_without_quorum() -> None:
    assert "corosync on A has just started" in read_headline(play(make_varied_run(49045), 228.5))


def test_a_flapping_nic_is_named_before_the_split_that_it_prolongs() -> None:
    assert re.search("NIC on A is flapping.* split", read_headline(play(make_random_run(49056), 52.1)))


def test_a_reset_after_a_clock_jump_is_not_blamed_on_the_lock() -> None:
    assert "a clock jump made the watchdog expire" in explain_last(play(make_random_run(49036), 229), "guest_started")


def test_a_backup_is_not_decisive_just_because_other_packets_are_lost() -> None:
    session = play(make_random_run(49002), 153)
    (backup,) = (step for step in index_world(session.world).steps if step.kind == "disk_load")
    assert backup.time_ns / SECOND not in find_effects(session, "node_fenced", 3)


def test_the_order_log_marks_a_write_that_pmxcfs_has_missed() -> None:
    session = simulate(8, "kill node=2 process=pmxcfs at=5s", "write node=1 at=7s", ha=False)
    assert re.search("on B .*not applied", read_cluster(session))


def test_a_guest_that_has_left_the_node_where_it_cannot_start_needs_no_repair() -> None:
    guest = simulate(62, "crash_guest node=2 can_start=elsewhere at=12s").cursor.state.guests["vm:120"]
    assert (guest.home, guest.broken_on, guest.is_broken) == (1, (2,), False)


def test_a_relocation_is_not_called_a_migration() -> None:
    commands = "migrate vm:130 pve1' at=12s", "relocate vm:120 pve1' at=13s"
    headline = read_headline(simulate(20.5, *(f"ha_manager node=1 command='crm-command {each}" for each in commands)))
    assert "HA has requested the migration of VM 130. HA has requested the relocation of VM 120." in headline


def test_each_restarted_service_is_traced_to_its_own_request() -> None:
    restarts = "process=pve-ha-lrm downtime=10s at=12s", "process=pve-ha-crm at=12.1s"
    session = simulate(45, *(f"restart_service node=2 {each}" for each in restarts))
    assert "restart pve-ha-lrm on B" in explain_last(session, "process_started").splitlines()[0]


def test_the_wait_for_a_lock_is_announced_before_the_lrm_has_started() -> None:
    assert "then has to wait for its old HA lock" in read_headline(play(make_varied_run(49041), 174.8))


def read_narrow_cluster(session: Simulation) -> str:
    return get_text(draw_scene(build_scene(RenderContext(session, session.cursor_time_ns)), 80, 19))


def test_a_missing_file_is_named_even_if_a_problem_fills_the_header() -> None:
    session = simulate(20, "fail_switch duration=60s at=5s", "write node=3 at=19s", ha=False)
    assert read_narrow_cluster(session).count("no 100.conf") == 3


def test_a_change_in_the_page_cache_does_not_seem_to_be_on_the_disk() -> None:
    picture = read_narrow_cluster(simulate(12, "write node=3 at=5s", ha=False))
    assert len(re.findall("config.db +○ RAM", picture)) == 3


def test_a_single_node_has_no_token_to_drop() -> None:
    assert list_cards(simulate(8, "drop_token at=5s", nodes=1, ha=False)) == ["token drop needs a second node"]


def test_a_lost_commit_token_is_not_blamed_on_another_link() -> None:
    assert "D has no active link" not in read_headline(play(make_random_run(50022), 36.5))


def test_the_verdict_on_the_files_includes_the_nodes_without_pmxcfs() -> None:
    assert "✓ same files" in read_cluster(play(make_varied_run(51055), 44))
    assert "files not in sync" in read_cluster(play(make_random_run(51036), 140.9))


def test_a_crash_on_a_node_without_guests_leaves_the_node_healthy() -> None:
    faults = "migrate_guest node=3 vmid=130 target=1 duration=1s at=5s", "crash_guest node=3 at=9s"
    text = read_timeline(simulate(12, *faults, "power_loss node=2 at=10s", ha=False))
    assert "no guests" in text
    assert "crashed here" not in text


def test_all_nodes_rejoin_after_a_boot_even_if_half_of_them_get_the_qdevice_first() -> None:
    run = make_varied_run(84124)
    history = index_world(play(run._replace(actions=run.actions[:1]), 150).world)
    assert {node for step in history.steps if step.kind == "rejoined" for node in step.nodes} == {1, 2, 3, 4}


async def test_a_small_screen_shows_the_early_deadline_of_a_frozen_node() -> None:
    async with drive(TotemvizApp(play(make_varied_run(110008), 52.4)), (80, 24)) as user:
        await user.press("2")
        assert "nothing can prevent the reset" in user.text
        assert "within 4 s" in user.text


def test_a_renewal_that_is_still_being_retried_is_not_called_failed() -> None:
    session = play(make_varied_run(110005), 67)
    assert "not renewed yet" in read_cluster(session) and "renewal failed" not in read_cluster(session)


def test_a_pause_that_outlasts_the_watchdog_is_included_in_the_forecast() -> None:
    assert "The watchdog will fence C and A" in read_headline(play(make_random_run(120012), 33.7))


def test_a_lone_node_that_waits_for_the_qdevice_does_not_look_quorate() -> None:
    assert re.search(r"quorum .*(pending|hasn't announced)", read_timeline(play(make_varied_run(120011), 86)))


def test_the_repair_of_a_guest_does_not_seem_to_cause_its_migration() -> None:
    session = play(make_varied_run(120034), 106)
    session.history.update()
    explanation = _build_explanation(session, find_last_event(session.timeline, "guest_started"), {})
    assert "you: repair all guests (this affects the outcome, but not necessarily the next step)" in [
        line.text for line in explanation.lines
    ]


def test_a_run_with_one_more_fault_does_not_have_the_same_events() -> None:
    faulty, healthy = simulate(5, "power_loss node=3 at=5300ms", ha=False), simulate(5, ha=False)
    for session in (faulty, healthy):
        session.advance(300 * MS)
    fault, nothing = compare_runs(faulty.cursor, healthy.cursor, 5300 * MS).first_difference
    assert (fault.body.action, nothing) == ("power_loss", None)


def test_a_slow_write_is_blamed_on_a_link_that_the_token_uses() -> None:
    session = simulate(8, "delay delay=50ms at=3s", "write node=2 at=6s", ha=False)
    assert "like all other links, the link from C to A is slow" in explain_last(session, "write_finished")


def test_lane_of_a_node_continues_after_a_problem_that_leaves_it_online() -> None:
    session = simulate(8, "skew_clock node=1 offset=5s at=4s", "power_loss node=3 at=5s", ha=False)
    assert "─ online, but its clock was changed at 4 s ─" in read_timeline(session)
