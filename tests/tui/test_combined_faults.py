"""Tests that the views stay true when faults overlap, or affect only one HA daemon."""

from __future__ import annotations

import re

import pytest

from tests.analysis.histories import index_world, list_arrows
from tests.sim.runs import find_events
from tests.tui.cluster.test_combined_states import draw
from tests.tui.harness import drive
from tests.tui.timeline.situations import show
from tests.tui.timeline.test_cards import list_cards, select
from tests.tui.timeline.test_pictures import get_text
from totemviz.analysis.causal_chain import explain_event, find_last_event
from totemviz.api.outcome import build_outcome
from totemviz.api.outcome_text import format_outcome
from totemviz.api.run import create_simulation
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.narration.headline import render_headline
from totemviz.narration.statements.quorum import QdeviceKeepsQuorum, report_qdevice_keeps_quorum
from totemviz.narration.statements.ring import report_membership_phase
from totemviz.session.simulation import Simulation
from totemviz.state.facts import Component, Status
from totemviz.state.forecasts import forecast_fencing
from totemviz.trace import events as ev
from totemviz.tui.app import TotemvizApp
from totemviz.tui.drawing.context import RenderContext
from totemviz.tui.views.cluster.narration_bar import fit_sentences, narrate
from totemviz.tui.views.cluster.scene_builder import build_scene
from totemviz.tui.views.cluster.scene_renderer import draw_scene
from totemviz.tui.views.details.node_page import NodePage
from totemviz.tui.views.timeline.scene_renderer import draw_timeline
from totemviz.units import MS, SECOND

pytestmark = pytest.mark.slow


def simulate(
    until_s: int, *faults: str, nodes: int = 3, qdevice: bool = False, ha: bool | None = None, seed: int | None = None
) -> Simulation:
    """Return a simulation at the time `until_s`. The faults have the syntax of `totemviz run --fault`."""
    options = ClusterOptions(nodes=nodes, qdevice=qdevice, ha=ha, seed=seed, fault=faults)
    session = create_simulation(*build_scenario(options))
    session.advance(until_s * SECOND)
    return session


def read_headline(session: Simulation) -> str:
    return render_headline(session.cursor.state, session.cursor_time_ns)


def read_cluster(session: Simulation) -> str:
    return get_text(draw_scene(build_scene(RenderContext(session, session.cursor_time_ns)), 200, 54))


def read_timeline(session: Simulation) -> str:
    return get_text(draw_timeline(show(index_world(session.world)), 200, 54).canvas)


def explain_last(session: Simulation, kind: str) -> str:
    event_id = find_last_event(session.world.timeline, kind)
    assert event_id is not None
    return "\n".join(explain_event(session.world.timeline, event_id))


def test_cluster_without_quorum_does_not_continue() -> None:
    headline = read_headline(simulate(14, "power_loss node=1 at=5s", "power_loss node=2 at=5s"))
    assert "A and B are offline." in headline
    assert "cluster continues" not in headline


def test_vote_returns_because_the_qnetd_host_was_turned_on() -> None:
    faults = "qdevice_power at=5s", "power_loss node=1 at=25s", "qdevice_power power=on at=45s"
    arrows = list_arrows(index_world(simulate(50, *faults, nodes=2, qdevice=True).world))
    assert arrows[0] == "QNetd host powered off"
    assert "QNetd host powered on > B quorate" in arrows


@pytest.mark.parametrize("other_fault", ["stop_services node=4 at=9s", "add_node at=4s"])
def test_removal_is_due_to_the_failure_and_not_to_a_simultaneous_change(other_fault: str) -> None:
    history = index_world(simulate(25, "power_loss node=1 at=5s", other_fault, nodes=5).world)
    removal = next(step for step in history.steps if step.kind == "removed")
    assert {cause.root.kind for cause in removal.causes} == {"power_loss"}
    assert all(step.root.kind == "stop_services" for step in history.steps if step.kind == "left")


def test_guest_starts_after_a_power_loss_of_all_nodes_because_of_that_loss() -> None:
    losses = (f"power_loss node={node}" for node in (1, 2, 3))
    session = simulate(45, *losses, "restart node=2 at=21s", "restart node=3 at=21s")
    assert "you: cut the power" in explain_last(session, "guest_started")


@pytest.mark.parametrize(("process", "until_s"), [("watchdog-mux", 26), ("pve-ha-crm", 50)])
def test_lock_is_still_renewed_while_another_ha_process_is_paused(process: str, until_s: int) -> None:
    session = simulate(until_s, f"pause node=1 process={process} duration=100s", nodes=1)
    assert "will fence A" in read_headline(session)
    assert "renew" not in read_headline(session)
    assert not re.search("waits for a lock|last renewed", read_cluster(session))


def test_watchdog_is_not_called_expired_after_watchdog_mux_is_killed() -> None:
    session = simulate(23, "kill node=1 process=watchdog-mux at=21s", nodes=1)
    assert not any(isinstance(event.body, ev.WatchdogExpired) for event in session.timeline)
    assert "will reset A in 8 s" in read_headline(session)
    assert "expired" not in read_headline(session) + read_cluster(session)


@pytest.mark.parametrize("process", ["pve-ha-crm", "pve-ha-lrm"])
def test_lrm_does_not_wait_for_a_paused_ha_daemon(process: str) -> None:
    session = simulate(70, f"pause node=1 process={process} duration=100s", nodes=1)
    assert f"{process} is still paused, so A's watchdog" in explain_last(session, "watchdog_warned")


def test_forecast_card_has_the_same_range_as_the_headline() -> None:
    session = simulate(45, "partition nodes=3,4", nodes=4)
    time_left = re.search(r"in \d+ to \d+ s", read_headline(session))
    assert time_left is not None
    assert time_left[0] in read_timeline(session)


def test_forecast_card_and_headline_leave_the_same_time_to_act() -> None:
    session = simulate(45, "partition nodes=3")
    condition = re.search(r"in (\d+) s (unless C renews its HA lock within (\d+) s)", read_headline(session))
    assert condition is not None
    assert int(condition[1]) - int(condition[3]) == 12
    assert condition[2] in read_timeline(session)


def test_forecast_card_names_no_way_out_for_an_expired_watchdog() -> None:
    session = simulate(90, "partition_one_way source=1 target=2")
    deadline = index_world(session.world).find_deadline()
    assert "will reset B in" in read_headline(session)
    assert deadline is not None
    assert (deadline.nodes, deadline.detail) == ([2], "")


def test_nodes_that_are_fenced_at_different_times_get_no_common_time() -> None:
    text = read_timeline(simulate(95, "partition nodes=1,2 keep_qnetd=true", nodes=4, qdevice=True))
    assert re.search(r"C D fenced from \d", text)


def test_late_loss_of_quorum_gets_its_own_card() -> None:
    history = index_world(simulate(110, "skew_clock node=1 offset=5min", "partition nodes=3 at=30s").world)
    assert [sorted(step.nodes) for step in history.steps if step.kind == "quorum_lost"] == [[3], [2], [1]]


def test_order_log_shows_the_membership_of_its_messages() -> None:
    session = simulate(20, "power_loss node=2 at=5s", nodes=2)
    assert re.findall(r"regular (\S+)", read_cluster(session))[-1] == str(session.cursor.state.nodes[1].ring_id)


def test_token_on_a_slow_link_has_not_stopped() -> None:
    session = simulate(25, "delay nodes=3 delay=400ms at=5s")
    texts = []
    for _ in range(12):
        session.advance(SECOND // 14)
        texts.append(read_cluster(session))
    assert any("token late" in text for text in texts)
    assert not any("token stopped" in text for text in texts)


def test_headline_says_that_a_restart_ends_too_late_although_it_ends_before_the_reset() -> None:
    session = simulate(40, "restart_service node=1 process=corosync downtime=65s at=10s", nodes=2)
    assert "for another 35 s. That is too long for the watchdog on A." in read_headline(session)


@pytest.mark.slow
def test_a_failed_migration_is_no_longer_pending_before_the_master_notices() -> None:
    faults = "kill node=4 process=corosync at=10s", "migrate_guest node=2 vmid=120 target=4 at=12s"
    session = simulate(35, *faults, nodes=5)
    assert session.cursor.state.guests["vm:120"].state == "migrate"
    assert "requested the migration" not in read_headline(session)
    assert not session.cursor.state.guests["vm:120"].is_migration_manual
    assert "120 ▸" not in read_cluster(session)


def test_a_migration_that_ha_began_is_not_mistaken_for_the_users_move() -> None:
    move = "rename node=1 path=nodes/pve2/qemu-server/120.conf to=nodes/pve3/qemu-server/120.conf at=10s"
    assert "HA tried to migrate VM 120, but that failed." in read_headline(simulate(50, move, nodes=3))


def test_a_recovery_without_a_token_is_not_shown_as_working() -> None:
    session = simulate(14, "drop_token count=40 at=10s", nodes=5)
    assert "waits for the first token of the new membership" in read_headline(session)
    assert not re.search(r"┆.*commit token", read_cluster(session))


def test_the_vote_of_an_offline_qdevice_is_not_shown_as_lasting() -> None:
    faults = "pause node=1 process=host duration=40s at=3s", "qdevice_power power=off at=30s"
    session = simulate(33, *faults, nodes=2, qdevice=True)
    assert QdeviceKeepsQuorum((2,), is_lapsing=True) in report_qdevice_keeps_quorum(session.cursor.state)


@pytest.mark.slow
def test_a_consensus_timeout_is_not_quoted_if_another_one_expires_much_earlier() -> None:
    faults = "partition nodes=5 at=2s", "edit_conf node=2 key=totem.token value=8000 at=14s", "heal at=20s"
    state = simulate(42, *faults, "power_loss node=3 at=35s", nodes=5).cursor.state
    (gathering,) = report_membership_phase(state, 1, 42 * SECOND)
    assert gathering.silent == (3,) and gathering.is_contested


def test_a_card_does_not_predict_fencing_if_the_repair_comes_early() -> None:
    session = simulate(30, "restart_service node=2 process=pmxcfs downtime=35s at=5s", nodes=3)
    assert "the restart ends before the deadline" in read_headline(session)
    assert re.search(r"expires in \d+ s", read_cluster(session))


def test_all_wordings_of_a_countdown_have_the_same_number() -> None:
    session = simulate(35, "pause node=2 duration=40s at=10s")
    label = build_scene(RenderContext(session, session.now_ns)).nodes[2].watchdog
    assert label.wordings == ("expires in 31 s", "expiry 31 s", "31 s")


def test_headline_warns_that_quorum_can_return_too_late() -> None:
    session = simulate(59, "fail_switch duration=52s at=8s", nodes=5)
    assert "unless they regain quorum in time. It might already be too late." in read_headline(session)
    session.advance(4 * SECOND)
    assert all(node.quorate for node in session.cursor.state.nodes.values())
    session.advance(15 * SECOND)
    assert session.cursor.state.nodes[3].is_fenced


def test_added_delay_has_one_name_in_all_views() -> None:
    session = simulate(12, "delay nodes=2 delay=900ms at=10s")
    assert "900 ms delay" in read_cluster(session)
    assert "latency" not in read_timeline(session)


async def test_a_long_delay_on_an_arrow_matches_the_times_of_its_cards() -> None:
    async with drive(TotemvizApp(simulate(170, "power_loss node=4", nodes=5))) as user:
        await user.press("2", "y")
        arrow = re.search(r"─ (1\d\d\.\d) s ─", user.text)
        assert arrow is not None
        first_s, second_s, *_ = map(float, re.findall(r"\d +at ([\d.]+) s", user.text))
        assert float(arrow[1]) == pytest.approx(second_s - first_s, abs=0.11)


def test_summary_has_the_downtime_rounded_down_like_the_screen() -> None:
    faults = "shutdown node=1 at=12s", "expected_votes node=2 votes=1 at=45s", "restart node=1 at=100s"
    session = simulate(190, *faults, nodes=2)
    downtime_ns = session.cursor.state.guests["vm:110"].total_downtime_ns
    assert downtime_ns % SECOND > SECOND / 2
    summary = "\n".join(format_outcome(build_outcome(session)))
    assert {*re.findall(r"VM 110 was down for (\d+) s", summary)} == {str(downtime_ns // SECOND)}


def test_page_cache_flush_does_not_outrank_a_fenced_node() -> None:
    session = simulate(110, "partition nodes=3 at=5s", "write node=1 at=75s")
    headlines = []
    for event, _ in find_events(session.world.timeline, ev.DiskWrittenBack):
        session.cursor.seek(event.id)
        headlines.append(render_headline(session.cursor.state))
    about_flush = [headline for headline in headlines if "durable" in headline]
    assert about_flush
    assert all(headline.startswith("C was fenced") for headline in about_flush)


def test_headline_names_all_peers_without_an_active_link() -> None:
    faults = "stall_disk node=1 duration=20s at=10s", "write node=1 at=11s", "partition nodes=1 at=15s"
    session = simulate(25, *faults)
    assert "no active link to B and C" in read_headline(session)


def test_node_is_not_isolated_by_a_one_way_cut() -> None:
    text = read_cluster(simulate(25, "partition_one_way source=1 target=2 at=5s", nodes=2, qdevice=True))
    assert "no quorum" in text
    assert "isolated" not in text


@pytest.mark.parametrize(
    ("fault", "expected"),
    [
        ("loss nodes=2 percent=100 at=5s", "The links to and from B have 100% packet loss."),
        ("loss percent=5 at=5s", "All links have 5% packet loss."),
    ],
)
@pytest.mark.parametrize("until_s", [7, 20])
def test_headline_names_packet_loss(fault: str, expected: str, until_s: int) -> None:
    assert expected in read_headline(simulate(until_s, fault))


def test_failed_write_is_blamed_on_quorum_and_not_on_a_node_that_was_removed_long_ago() -> None:
    pauses = "pause node=4 duration=25s at=3s", "pause node=5 duration=12s at=6s"
    faults = *pauses, "kill node=1 process=corosync at=12s", "write node=2 at=16s"
    session = simulate(22, *faults, nodes=5, ha=False)
    headline = read_headline(session)
    assert "(EPERM). B has no quorum" in headline
    assert "can't get past" not in headline


def test_failed_migration_of_a_stopped_guest_is_not_attributed_to_ha() -> None:
    guest = "create_guest node=3 vmid=500 at=2s", "migrate_guest node=3 vmid=500 target=2 duration=10s at=4s"
    assert "The migration of VM 500 failed." in read_headline(simulate(18, *guest, "power_loss node=2 at=7s"))


def test_headline_includes_the_jitter_in_the_delay_of_a_link() -> None:
    session = simulate(7, "delay nodes=3 delay=1ms jitter=900ms at=5s")
    assert "The links to and from C have a delay of up to 901 ms." in read_headline(session)


def test_a_shutdown_that_waits_for_a_migration_is_said_to_be_overdue() -> None:
    session = simulate(50, "migrate_guest node=1 vmid=120 target=3 at=10s", "shutdown node=2 reboot=true at=11s")
    assert read_headline(session).startswith("B is shutting down.")
    session.advance(20 * SECOND)
    assert read_headline(session).startswith("The shutdown of B still hasn't finished after 59 s.")
    assert "HA doesn't start or migrate the guest while B" in read_headline(session)


def test_the_token_is_not_said_to_keep_circulating_between_the_outages_of_a_nic() -> None:
    session = simulate(24, "flap_link node=3 duration=60s interval=20s downtime=8s at=5s")
    assert read_headline(session) == "The NIC on C is flapping. At the moment, the token is circulating."


def test_the_last_second_before_an_expiry_leaves_no_time_to_act() -> None:
    session = simulate(60, "partition nodes=3 at=10s")
    (forecast,) = forecast_fencing(session.cursor.state, 60 * SECOND)
    session.advance(forecast.due_ns - 11_500 * MS - 60 * SECOND)
    assert "will fence C in 11 s unless C regains quorum in time. It might already be too late." in read_headline(
        session
    )
    session.advance(SECOND)
    assert [event.node for event, _ in find_events(session.world.timeline, ev.WatchdogExpired)] == [3]


def test_a_repair_in_the_second_after_the_expiry_is_late() -> None:
    pause = "pause node=3 process=pmxcfs at=5s duration="
    session = simulate(40, pause + "100s")
    (forecast,) = forecast_fencing(session.cursor.state, 40 * SECOND)
    session = simulate(40, f"{pause}{(forecast.due_ns - 5 * SECOND) // MS - 10_500}ms")
    assert "in 36 s if the pause lasts as scheduled." in read_headline(session)
    session.advance(forecast.due_ns - 39 * SECOND)
    assert session.cursor.state.nodes[3].is_fenced


def test_paused_node_is_not_removed_by_a_peer_that_has_just_restarted() -> None:
    faults = "pause node=1 duration=30s at=5s", "restart_service node=2 process=corosync downtime=200ms at=5s"
    assert "corosync on A is paused" in read_headline(simulate(7, *faults))


@pytest.mark.parametrize(
    ("fault", "sentence"),
    [
        ("delay nodes=2 delay=900ms", "The links to and from B have a delay of 900 ms."),
        ("loss nodes=2 percent=5", "The links to and from B have 5% packet loss."),
        ("loss source=2 percent=5", "The links from B have 5% packet loss."),
        ("loss source=2 target=1 percent=5", "The link from B to A has 5% packet loss."),
        ("loss percent=5", "All links have 5% packet loss."),
    ],
)
def test_headline_takes_the_links_of_the_qdevice_into_account(fault: str, sentence: str) -> None:
    assert sentence in read_headline(simulate(7, f"{fault} at=5s", nodes=2, qdevice=True))


def test_a_removal_is_blamed_on_the_fault_that_outlasts_a_brief_outage() -> None:
    session = simulate(20, "flap_link node=3 duration=1s at=9.5s", "partition nodes=3 at=10s")
    assert "C isolated > C removed" in list_arrows(index_world(session.world))


def test_a_majority_of_restarted_nodes_can_split_while_the_last_survivor_is_isolated() -> None:
    restarts = (
        f"{action} node={node} at={at_s}s" for action, at_s in (("kill", 3), ("restart", 12)) for node in (2, 3)
    )
    session = simulate(35, *restarts, "partition nodes=1 at=11s", "partition nodes=2 at=22s")
    kinds = [step.kind for step in index_world(session.world).steps if step.time_ns > 22 * SECOND]
    assert "split" in kinds
    assert "removed" not in kinds


def test_a_loss_of_quorum_is_also_traced_to_the_node_that_left_earlier() -> None:
    session = simulate(25, "stop_services node=3 at=5s", "power_loss node=2 at=15s")
    assert {"B removed > A no quorum", "C left cleanly > A no quorum"} <= {*list_arrows(index_world(session.world))}
    assert "with B and C missing, A has no quorum" in explain_last(session, "quorum_changed")


def test_a_loss_of_quorum_is_not_traced_to_a_node_whose_vote_would_not_help() -> None:
    session = simulate(25, "stop_services node=5 at=5s", "partition nodes=1 at=15s", nodes=5)
    arrows = [arrow for arrow in list_arrows(index_world(session.world)) if arrow.endswith("A no quorum")]
    assert arrows == ["A removed > A no quorum"]


def test_a_frozen_guest_is_not_said_to_wait_for_quorum() -> None:
    disarm = 'ha_manager node=1 command="crm-command disarm-ha freeze" at=5s'
    session = simulate(50, disarm, "fail_switch duration=90s at=35s", "crash_guest node=2 at=45s")
    assert "HA won't restart the guest until HA is armed and active on B again (state “freeze”)." in read_headline(
        session
    )


def test_a_node_that_still_reaches_the_qdevice_is_not_called_isolated() -> None:
    session = simulate(25, "partition nodes=1 keep_qnetd=true at=5s", nodes=2, qdevice=True)
    history = index_world(session.world)
    assert history.describe(history.steps[0]) == ("A", "split off")
    assert "no quorum" in draw(session) and "isolated" not in draw(session)


@pytest.mark.parametrize(
    ("write_s", "relation", "kind"),
    [
        (5.1, "the write can't complete until the votes are counted", "state_entered"),
        (12, "the write had to wait for it", "device_voted"),
    ],
    ids=["times out", "completes"],
)
def test_a_write_that_waits_for_the_vote_count_is_traced_to_it(write_s: float, relation: str, kind: str) -> None:
    faults = "qdevice_power power=off at=5s", "stop_services node=4 at=5s", f"write node=1 at={write_s}s"
    history = index_world(simulate(18, *faults, nodes=4, qdevice=True).world)
    (finished,) = (event for event, body in find_events(history.timeline, ev.WriteFinished) if body.write > 0)
    _, (cause, found) = history.graph.trace_back(finished.id, 2)
    assert (found, ev.get_event_kind(cause.body)) == (relation, kind)


def test_a_minority_is_not_said_to_continue_without_the_reason() -> None:
    faults = "power_loss node=2 at=5s", "power_loss node=3 at=5s", "expected_votes node=1 votes=1 at=15s"
    assert "the cluster has quorum only because expected_votes is 1." in read_headline(simulate(20, *faults))
    assert "expected votes" not in read_headline(simulate(20, faults[0]))


def test_an_offline_node_comes_before_the_migration_that_failed_because_of_it() -> None:
    session = simulate(40, "migrate_guest node=1 vmid=110 target=2 at=10s", "power_loss node=2 at=14s")
    assert re.match("B is offline.* HA tried to migrate VM 110", read_headline(session))


def test_a_loss_of_quorum_is_not_traced_to_a_node_that_is_only_one_of_several_missing_votes() -> None:
    faults = "stop_services node=5 at=5s", "stop_services node=4 at=10s", "partition nodes=1 at=20s"
    arrows = list_arrows(index_world(simulate(30, *faults, nodes=5).world))
    assert not any(arrow.endswith("left cleanly > A no quorum") for arrow in arrows)


def test_the_write_table_says_why_a_delivered_message_has_no_marks() -> None:
    session = simulate(15, "disk_fault node=2 fault=full at=10s", "write node=1 at=12s")
    assert "B – pmxcfs gets no changes" in draw(session, 120, 25)


def test_the_guarantee_does_not_seem_to_cover_a_write_that_failed() -> None:
    session = simulate(25, "write node=3 at=10s", "power_loss node=3 at=10.0003s")
    assert "✓ no confirmed write lost" in draw(session)


def test_headline_says_that_a_new_membership_waits_for_the_qdevice() -> None:
    session = simulate(19, "power_loss node=1 at=10s", nodes=2, qdevice=True)
    assert read_headline(session).startswith("B can't change /etc/pve while it waits for the QDevice's reply.")
    session.advance(3 * SECOND)
    assert "while it waits" not in read_headline(session)


def test_a_late_update_is_shown_while_a_one_way_cut_keeps_the_membership_changing() -> None:
    assert draw(simulate(30, "partition_one_way source=1 target=2 at=20s"), 120, 26).count("update is overdue") == 1


def test_a_write_that_a_split_brain_loses_is_traced_to_the_forced_quorum() -> None:
    split = "partition nodes=1,2 at=5s", "expected_votes node=1 votes=2 at=15s"
    writes = "write node=1 at=20s", "write node=4 at=21s count=40 interval=100ms"
    arrows = list_arrows(index_world(simulate(36, *split, *writes, "heal at=28s", nodes=5).world))
    assert "pvecm expected 2 run on A > write on A lost on every node" in arrows


def test_a_card_has_no_single_time_if_its_nodes_are_most_of_a_second_apart() -> None:
    history = index_world(simulate(73, "fail_switch duration=48s at=20s", nodes=7).world)
    step = next(step for step in history.steps if step.kind == "lock_regained")
    assert 900 * MS < step.spread_ns < SECOND
    assert step.is_spread


def test_a_kill_that_outlasts_a_repaired_partition_is_another_cause_of_the_expiry() -> None:
    faults = "partition nodes=2 at=5s", "kill node=2 process=corosync at=25s", "heal at=30s"
    history = index_world(simulate(66, *faults).world)
    causes = history.data.chain.get_latest("watchdog_expired").causes
    assert [step.kind for step in causes] == ["watchdog_warned", "kill"]


def run_crm_command(command: str, at_s: int) -> str:
    return f'ha_manager node=1 command="crm-command {command}" at={at_s}s'


@pytest.mark.parametrize("mode", ["freeze", "ignore"])
def test_all_views_show_that_ha_is_disarmed_until_it_is_armed(mode: str) -> None:
    faults = run_crm_command(f"disarm-ha {mode}", 5), "crash_guest node=2 at=45s", run_crm_command("arm-ha", 60)
    session = simulate(55, *faults)
    assert read_headline(session).startswith("HA is disarmed, so it doesn't fence nodes or recover guests. VM 120")
    assert read_cluster(session).count("HA is disarmed") == 3
    session.advance(45 * SECOND)
    assert "disarmed" not in read_headline(session) + read_cluster(session)
    arrows = list_arrows(index_world(session.world))
    assert f"ha-manager disarm-ha {mode} > HA disarmed" in arrows
    assert "ha-manager arm-ha > HA armed again" in arrows
    for kind in ("guest_started", "lrm_state_changed"):
        assert "crm-command arm-ha" in explain_last(session, kind).splitlines()[0]


@pytest.mark.parametrize("nodes", [3, 5])
def test_majority_that_cannot_form_after_a_one_way_cut_is_warned(nodes: int) -> None:
    session = simulate(45, "partition_one_way source=1 target=2 at=20s", nodes=nodes)
    assert len(forecast_fencing(session.cursor.state, session.cursor_time_ns)) == nodes


def test_one_way_cut_takes_the_link_down_in_both_directions() -> None:
    session = simulate(30, "partition_one_way source=1 target=2 at=20s")
    assert "A → B is cut, so the link is down both ways" in read_cluster(session)
    assert "no link to A" in read_timeline(session)


def test_time_to_act_ends_when_the_watchdog_expires() -> None:
    assert "expires in 29 s" in read_cluster(simulate(50, "pause node=3 process=pmxcfs duration=40s at=20s"))
    headline = read_headline(simulate(22, "power_loss node=1 at=20s", "power_loss node=2 at=20s"))
    assert "fence C in 69 s unless C renews its HA lock within 57 s" in headline


def test_node_keeps_its_copy_of_the_lock_in_a_split_brain() -> None:
    session = simulate(135, "partition nodes=3 at=20s", "expected_votes node=3 votes=1 at=35s")
    for _ in range(15):
        session.advance(SECOND)
        assert session.cursor.state.nodes[3].ha_lock == "held"
    assert any("C HA lock expired on other side" in arrow for arrow in list_arrows(index_world(session.world)))


def test_a_node_that_was_never_online_is_missing_from_the_first_round_of_the_master() -> None:
    headline = read_headline(simulate(45, "power_loss node=1 at=500ms", nodes=4))
    assert "HA gives A 60 s to return" in headline


def test_every_short_label_of_a_one_way_cut_keeps_its_direction_or_names_none() -> None:
    session = simulate(10, "partition_one_way source=3 target=1 at=6s")
    wordings = build_scene(RenderContext(session, session.cursor_time_ns)).nodes[1].link.wordings
    assert all("C → A" in wording or "C" not in wording for wording in wordings)


def test_the_progress_of_a_surviving_write_is_not_shown_beside_a_lost_write() -> None:
    split = "partition nodes=3 at=5s", "expected_votes node=3 votes=1 at=14s"
    writes = "write node=3 content=memory:3 at=16s", "write node=1 content=memory:1 at=17s"
    session = simulate(26, *split, *writes, "heal at=19s", ha=False)
    screen = read_cluster(session)
    assert "memory:3 is lost" in screen
    assert "applied" not in screen


def test_a_brief_loss_of_quorum_is_not_the_only_reason_for_a_warning() -> None:
    faults = "kill node=2 process=pve-ha-lrm at=13s", "flap_link node=3 duration=35s downtime=8s interval=14s at=21s"
    session = simulate(67, *faults, seed=710)
    event_id = find_last_event(session.world.timeline, "watchdog_warned", node=1)
    assert "A has quorum, but its pmxcfs hasn't rejoined" in explain_event(session.world.timeline, event_id)[-1]


def test_an_update_stays_overdue_from_the_end_of_a_pause_until_ha_makes_it() -> None:
    faults = "edit_conf node=2 key=totem.token value=9000 at=12s", "pause node=3 duration=7s at=26s"
    session = simulate(0, *faults, seed=28)
    is_overdue = []
    for step_s in (32.9, 3, 4):
        session.advance(int(step_s * SECOND))
        is_overdue.append("update is overdue" in read_cluster(session))
    assert is_overdue == [True, True, False]


def test_a_flapping_nic_is_not_a_fault_of_the_peers_that_notice_it() -> None:
    fault = "flap_link node=3 duration=20s interval=7s downtime=2900ms at=11s"
    session = simulate(26, fault, nodes=4, seed=19)
    changes = (
        each for each in index_world(session.world).data.facts.changes if each.key.component is Component.NETWORK
    )
    assert {each.key.owner for each in changes if each.fact.status is Status.KNET_LINK_DOWN} == {3}


def test_a_rejoin_after_a_repair_is_not_merged_with_one_before_it() -> None:
    faults = "partition nodes=2 at=14s", "fail_switch duration=20s at=24s", "heal nodes=2 at=33s"
    session = simulate(50, *faults, seed=9)
    rejoins = [step for step in index_world(session.world).steps if step.kind == "rejoined"]
    assert [step.time_ns > 44 * SECOND for step in rejoins if 3 in step.nodes] == [True]


def test_a_warning_after_a_partial_repair_is_not_blamed_on_quorum_alone() -> None:
    faults = "partition nodes=1 at=11s", "partition nodes=4 at=26s", "heal nodes=1 at=43s"
    session = simulate(70, *faults, nodes=4, seed=77)
    event_id = find_last_event(session.world.timeline, "watchdog_warned", node=1)
    assert "A has quorum, but " in explain_event(session.world.timeline, event_id)[-1]


def test_a_timeout_after_a_freeze_is_not_dated_by_that_of_another_node() -> None:
    faults = "loss nodes=5 percent=55 at=10s", "pause node=2 process=host duration=25s at=24s"
    session = simulate(50, *faults, nodes=5, seed=31)
    steps = (step for step in index_world(session.world).steps if step.kind == "token_timeout")
    assert [step.detail for step in steps if 24 * SECOND < step.time_ns < 49 * SECOND] == ["on C"]


def test_a_move_after_a_failed_start_is_not_blamed_on_the_earlier_migration() -> None:
    faults = "migrate_guest node=2 vmid=120 target=5 at=13s", "stall_disk node=5 duration=35s at=18s"
    arrows = list_arrows(index_world(simulate(70, *faults, nodes=5, seed=4660).world))
    assert "E pmxcfs blocked > E LRM can't find VM 120" in arrows
    assert [arrow for arrow in arrows if arrow.endswith("to B")] == ["E LRM can't find VM 120 > VM 120 migrated to B"]


def test_a_creation_that_waits_for_a_storage_lock_shows_no_ok() -> None:
    first = "create_guest node=2 vmid=305 storage=ceph duration=8s at=9s"
    session = simulate(10, first, "create_guest node=3 vmid=306 storage=ceph at=11s")
    assert "VMID reserved" in read_cluster(session)
    session.advance(6 * SECOND)
    assert "waits for the storage lock" in read_cluster(session)
    assert "✓ OK" not in read_cluster(session)
    session.advance(3 * SECOND)
    assert "storage lock" not in read_cluster(session)


def test_the_cleanup_after_a_lock_timeout_shows_no_ok() -> None:
    first = "create_guest node=2 vmid=305 storage=ceph duration=18s at=9s"
    picture = read_cluster(simulate(22, first, "create_guest node=3 vmid=306 storage=ceph at=11s"))
    assert "VMID released" in picture
    assert "✓ OK" not in picture


def test_a_safe_write_is_distinguished_from_a_lost_write_to_the_same_name() -> None:
    faults = (
        *("partition nodes=3 at=6s", "expected_votes node=3 votes=1 at=22s", "write node=3 content=memory:777 at=26s"),
        *("write node=1 content=memory:111 count=3 at=28s", "heal at=40s"),
    )
    assert "100.conf from A is now safe" in read_headline(simulate(60, *faults, ha=False, seed=4658))


@pytest.mark.parametrize(("added_s", "kept"), [(11, "pve2 pve3 pve4 pve5"), (40, "pve2 pve3 pve4")])
def test_an_added_node_has_kept_quorum_only_if_it_joined_before_the_fault(added_s: int, kept: str) -> None:
    session = simulate(60, f"add_node at={added_s}s", "power_loss node=1 at=30s", nodes=4, ha=False)
    assert build_outcome(session).kept_quorum == tuple(kept.split())


@pytest.mark.parametrize(
    ("fault", "on_card", "on_page"),
    [
        ("cut nodes=2 at=10s", r"fences B in (\d+ s)", "({} until the reset)"),
        ("cut nodes=3 at=10s", r"renewed (\d+ s) ago", "HA lock {} ago"),
        ("pause node=2 duration=60s at=10s", r"(?:paused|blocked)\D*(\d+ s)", "corosync for {}:"),
    ],
)
def test_the_cluster_view_and_the_node_page_round_times_alike(fault, on_card, on_page):
    session = simulate(35, fault)
    session.advance(970 * MS)
    context, page = RenderContext(session, session.now_ns, selected_node=2), NodePage()
    while not page._fsyncs.sync(session.timeline):
        pass
    shown = re.search(on_card, repr(build_scene(context).nodes[2]))[1]
    assert on_page.format(shown) in "".join(text for line in page.list_lines(context, 120) for text, _ in line)


def test_the_disk_that_keeps_a_guest_down_after_a_fence_fits_in_the_headline() -> None:
    session = simulate(200, "disk_fault node=4 fault=full at=11s", "write node=4 at=14s", nodes=5, seed=4752)
    (first, _), (second, _) = fit_sentences(narrate(RenderContext(session, session.now_ns)), 76, 2)
    assert first.startswith("VM 140 has been down for ")
    assert second == "HA needs /etc/pve on D, but the disk there is full."
    assert "The disk on D" not in read_headline(session)


def test_a_guest_waits_for_its_rebooting_node_and_not_only_for_a_master():
    faults = "shutdown node=3 reboot=true at=10s", "pause node=2 process=host duration=35s at=28s"
    session = simulate(140, *faults, seed=5039)
    text = " ".join(map(str, narrate(RenderContext(session, session.now_ns))))
    assert "To start VM 110, HA is waiting for a new master, or for A to boot and regain its HA lock." in text
    assert "To start VM 130, HA needs a master" in text


async def test_why_only_mentions_an_action_that_is_not_a_known_cause(monkeypatch):
    monkeypatch.setattr("totemviz.session.reruns.MAX_RERUN_EVENTS", 0)  # A rerun would rule the action out.
    session = simulate(80, "partition nodes=3 at=6s", "set_disk node=1 profile=usb-stick at=20s")
    async with drive(TotemvizApp(session)) as user:
        await user.press("2", "y")
        await user.wait_until(lambda: "Causes of" in user.text)
        assert "(meanwhile, you: " in user.text
        assert "A's disk" not in "\n".join(user.lines[:10])


def test_a_fence_and_its_reason_keep_their_cards_longer_than_minor_steps():
    session = simulate(
        330, "qdevice_power at=9s", "shutdown node=2 reboot=true at=42s", nodes=2, qdevice=True, seed=5054
    )
    history = index_world(session.world)
    lost = next(step for step in history.steps if step.kind == "lock_lost")
    narrow = list_cards(draw_timeline(select(show(history), history.find_number(lost)), 80, 24).canvas)
    assert any("fenced" in text for _, text in narrow)
    wide = " ".join(text for _, text in list_cards(draw_timeline(show(history), 100, 30).canvas))
    assert "no quorum" in wide
    assert "timeout" not in wide


@pytest.mark.parametrize(
    ("at_s", "seed", "faults", "causes"),
    [
        (
            45,
            6534,
            ("loss nodes=3 percent=60 at=13s", "restart_service node=1 process=pmxcfs downtime=25s at=29s"),
            ("pmxcfs on A is stopped", "C has no quorum"),
        ),
        (
            48,
            6538,
            (
                "pause node=2 process=pve-ha-lrm duration=90s at=12s",
                "flap_link node=3 duration=50s interval=15s downtime=9s at=23s",
            ),
            ("pve-ha-lrm on B is paused", "C has no quorum"),
        ),
    ],
)
def test_a_network_fault_does_not_hide_another_reason_for_fencing(at_s, seed, faults, causes):
    session = simulate(at_s, *faults, seed=seed)
    sentences = narrate(RenderContext(session, session.cursor_time_ns))
    assert all(cause in sentences[1] for cause in causes)
