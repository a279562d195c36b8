"""Tests that labels neither outlast their facts, nor generalize them, nor differ between the views."""

from __future__ import annotations

import re

import pytest

from tests.analysis import histories
from tests.oracle.runs import make_random_run, make_varied_run
from tests.tui import test_combined_faults as combined
from tests.tui.cluster.situations import HANG, at, simulate
from tests.tui.cluster.test_wording import collect_labels, get_context
from tests.tui.test_combined_faults import explain_last, read_cluster, read_headline
from tests.tui.test_unambiguous_claims import play
from tests.tui.timeline.situations import HA, show
from tests.tui.timeline.test_pictures import get_text
from totemviz.analysis.causal_chain import explain_event
from totemviz.analysis.event_to_explain import find_event_to_explain
from totemviz.analysis.history import History
from totemviz.analysis.history.lane_wording import LANE_TEMPLATES
from totemviz.analysis.history.state_lanes import Lane
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.export.logfiles import iter_log_lines
from totemviz.narration.headline import render_headline
from totemviz.session.simulation import Simulation
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, HaSpec
from totemviz.state.cluster import ClusterState
from totemviz.state.facts import Component, FactKey, Status
from totemviz.state.votes import is_quorum_stale
from totemviz.totem.effects import MembershipInstalled
from totemviz.tui.views.cluster.revealable_layers import ALL_LAYERS, HA_LAYERS
from totemviz.tui.views.cluster.scene_builder import build_scene
from totemviz.tui.views.cluster.scene_renderer import draw_scene
from totemviz.tui.views.timeline.lane_rows import LaneRows
from totemviz.tui.views.timeline.scene_renderer import draw_timeline
from totemviz.tui.widgets.scrubber import TickIndex

pytestmark = pytest.mark.slow

ISOLATION = do.CutLinks(at=at(27), nodes=(3,))


def list_labels(history: History, node: int, component: Component) -> list[str]:
    return [state.labels[0] for state in history.data.lanes[FactKey(node, component)].states if state.labels]


def draw_history(history: History) -> str:
    return get_text(draw_timeline(show(history), 160, 45).canvas)


def test_a_node_that_joins_is_not_marked_as_a_failure() -> None:
    ticks = TickIndex()
    ticks.sync(combined.simulate(12, "add_node at=5s").world.timeline)
    assert ticks.times["✖"] == []


def test_a_resync_that_waits_for_a_short_stall_applies_nothing_but_is_no_threat() -> None:
    stall = "stall_disk node=1 duration=22s at=12s"
    session = combined.simulate(30, stall, "restart_service node=2 process=pmxcfs downtime=15s at=20s", ha=True)
    assert "HA will probably resume in time" in read_headline(session)
    assert re.search("on C .*not applied", read_cluster(session))


def test_a_downtime_agrees_with_the_time_of_the_fencing() -> None:
    session = combined.simulate(90, "disk_fault node=3 fault=stuck at=5s", ha=True)
    assert "fenced at 76.0 s" in combined.read_timeline(session)
    assert "down for 14 s" in read_headline(session) and "down for 14 s" in read_cluster(session)


def test_no_token_keeps_circulating_once_all_nodes_are_off() -> None:
    assert "keeps circulating" not in combined.read_timeline(combined.simulate(60, "power_loss node=1 at=50s", nodes=1))


def test_a_repair_of_the_links_does_not_explain_why_all_nodes_are_off() -> None:
    session = combined.simulate(40, "power_loss node=1 at=5s", "heal at=9s", nodes=1)
    event_id = find_event_to_explain(histories.index_world(session.world), session.cursor.state)
    assert session.timeline[event_id].time_ns == at(5)


def test_a_single_node_that_is_starting_never_has_too_few_votes() -> None:
    state = ClusterState()
    for event in combined.simulate(1, nodes=1).timeline:
        state.apply(event)
        assert not is_quorum_stale(state, state.nodes[1])


def test_a_restored_link_is_not_called_down() -> None:
    history = histories.index_world(combined.simulate(20, "partition nodes=3 at=5s", "heal at=15s").world)
    assert list_labels(history, 3, Component.NETWORK)[2] == "knet isn't connected"


def test_a_write_that_fails_as_quorum_returns_does_not_undo_the_recovery() -> None:
    run = make_varied_run(156170)
    run = run._replace(actions=tuple(action for action in run.actions if action.at_s in (6, 21)))
    text = combined.read_timeline(play(run, 26))
    assert "fails ×2" in text and "was quorate" not in text


def test_resent_tokens_precede_the_timeout_if_loss_has_taken_a_link_down() -> None:
    history = histories.index_world(play(make_random_run(156252), 30).world)
    kinds = [step.kind for step in history.steps]
    assert kinds.index("token_resent") < kinds.index("token_timeout")
    assert "↑↑" in draw_history(history)  # The wait is too long for the plot.


def test_a_brief_freeze_does_not_explain_the_countdown_after_corosync_has_exited() -> None:
    assert "corosync on A exits" in explain_last(play(make_random_run(156216), 75), "watchdog_warned")


def test_the_wait_before_a_timeout_remains_when_corosync_blocks() -> None:
    faults = "disk_fault node=2 fault=stuck at=5s", "power_loss node=1 at=6s"
    history = histories.index_world(combined.simulate(16, *faults, nodes=2, ha=False).world)
    assert history.data.token_waits.get_peak(at(6), at(16)) > at(3)


def test_a_freeze_does_not_restart_the_wait_for_a_hung_disk() -> None:
    faults = "disk_fault node=3 fault=stuck at=5s", "write node=3 at=5s", "pause node=3 process=host duration=5s at=15s"
    session = combined.simulate(25, *faults)
    assert re.search(r"blocked (1[5-9]|20) s", read_cluster(session))
    assert "(repeated)" not in combined.read_timeline(session)


def test_a_repair_does_not_seem_to_stop_a_flapping_nic() -> None:
    flap = "flap_link node=2 duration=60s interval=20s downtime=1s at=15s"
    session = combined.simulate(30, "power_loss node=4 at=5s", flap, "heal at=28s", nodes=4)
    assert re.search("flapping.*VM 140", read_headline(session))
    assert "stop the flapping" in combined.read_timeline(session)


def test_a_slow_write_is_not_attributed_to_a_quorum_that_was_never_lost() -> None:
    run = make_varied_run(140074)
    session = play(run._replace(actions=run.actions[:1]), 41)
    (slow,) = (step for step in histories.index_world(session.world).steps if step.kind == "write_slow")
    text = " ".join(explain_event(session.timeline, slow.event_id))
    assert "packet loss" in text and "has quorum" not in text


def test_a_hung_disk_has_no_duration_while_its_node_is_off() -> None:
    session = simulate(7, HANG, do.CutPower(at=at(6), node=3))
    assert collect_labels(session)["disk_hung"] == ("hung",)


def test_a_rebooting_node_says_so_on_its_card_and_is_marked_in_the_order_log() -> None:
    session = simulate(20, do.ShutDownNode(at=at(3), node=3, reboot=True))
    text = get_text(draw_scene(build_scene(get_context(session)), 120, 30))
    assert "rebooting" in text and "offline" not in text
    assert "on A" in text and "C off" in text and "on C" not in text


def test_a_lossy_link_that_is_down_has_one_label_until_it_is_up() -> None:
    loss = do.SetPacketLoss(at=at(3), nodes=(4,), percent=80)
    history = histories.simulate(40, loss, do.CutPower(at=at(30), node=4), cluster=ClusterSpec(nodes=4))
    lanes = [list_labels(history, node, Component.NETWORK) for node in (1, 2, 3)]
    assert {label for lane in lanes for label in lane} == {"working", "links up, except to D"}
    assert {lane[-1] for lane in lanes} == {"links up, except to D"}


@pytest.mark.parametrize("process", [Component.COROSYNC, Component.PMXCFS])
def test_a_killed_daemon_has_not_crashed(process: Component) -> None:
    history = histories.simulate(3.05, do.KillProcess(at=at(3), node=1, process=process.value))
    assert list_labels(history, 1, process)[-1] == "killed"


@pytest.mark.parametrize(("percent", "card", "lane"), [(2, "✕ 2%", "2%"), (1, "✕ ≤ 2%", "up to 2%")])
def test_the_worst_of_several_losses_is_shown_as_a_bound(percent: int, card: str, lane: str) -> None:
    losses = (
        do.SetPacketLoss(at=at(3), source=1, target=3, percent=2),
        do.SetPacketLoss(at=at(3), source=2, target=3, percent=percent),
    )
    assert collect_labels(simulate(3.01, *losses))["link_lossy"][-1] == card
    assert list_labels(histories.simulate(3.01, *losses), 3, Component.NETWORK)[-1] == f"{lane} packet loss"


def test_a_node_on_which_a_guest_fails_to_start_is_not_called_healthy() -> None:
    history = histories.simulate(25, do.CrashGuest(at=at(5), node=1, can_start="nowhere"), ha=HA)
    rows = LaneRows(history.data, [at(second) for second in range(26)], 8, set())
    summary = rows.list_node_rows(show_context=False, show_healthy=True, is_shown=lambda _: True)[-1]
    assert summary.owners == "B C"


def test_a_fenced_node_is_shown_online_after_it_has_booted() -> None:
    history = histories.simulate(80, do.KillProcess(at=at(5), node=1, process="watchdog-mux"), ha=HA)
    rows = LaneRows(history.data, [at(second) for second in range(81)], 8, set())
    shown = rows.list_node_rows(show_context=False, show_healthy=False, is_shown=lambda _: True)
    assert shown[-1].spans[-1].state.labels == ("online",)


def test_rows_of_several_guests_have_different_names() -> None:
    cuts = (do.CutPower(at=at(5 if node < 3 else 9), node=node) for node in range(1, 5))
    history = histories.simulate(12, *cuts, cluster=ClusterSpec(nodes=4), ha=HaSpec((1, 2, 3, 4)))
    text = draw_history(history)
    assert "VM 110, VM 120" in text and "VM 130, VM 140" in text


def test_token_timeouts_in_quick_succession_are_all_counted() -> None:
    pauses = (do.PauseProcess(at=at(second), node=3, process="corosync", duration=at(0.9)) for second in (5, 7, 9))
    history = histories.simulate(12, do.SetTimeout(at=at(3), key="token", value=500), *pauses)
    assert "timeout (repeated)" in draw_history(history)
    assert len(history.data.chain.get_latest("token_timeout").repeats_ns) == 2


def test_the_narrow_cards_of_a_lesson_show_whole_words() -> None:
    session = simulate(5, do.CutPower(at=at(3), node=4), nodes=4)
    text = get_text(draw_scene(build_scene(get_context(session), ALL_LAYERS - HA_LAYERS), 82, 24))
    assert "corosync no token" in text


def list_shared_labels(component: Component, *changes: tuple[int, float, Status]) -> list[tuple[str, ...]]:
    """Return the longest label of each stretch in the row that A and C share, given the changes of their lanes."""
    data = histories.simulate(1).data
    data.lanes.clear()
    for node, second, status in changes:
        data.lanes.setdefault(FactKey(node, component), Lane()).append(int(at(second)), LANE_TEMPLATES[status])
    rows = LaneRows(data, [int(at(second)) for second in range(41)], 6, set())
    (row,) = rows.list_node_rows(show_context=False, show_healthy=False, is_shown=lambda row: bool(row.keys))
    assert row.owners == "A C"
    return [span.state.labels[:1] for span in row.spans]


def test_a_shared_row_omits_a_label_that_has_become_false_for_one_node() -> None:
    stages = (0, Status.QUORATE), (5, Status.NO_QUORUM), (10, Status.QUORATE)
    changes = [(node, *stage) for node in (1, 3) for stage in stages]
    first, _, last = list_shared_labels(Component.QUORUM, *changes, (3, 35, Status.QUORUM_OUTDATED))
    assert (first, last) == (("quorate",), ())


def test_a_shared_row_shows_a_countdown_only_if_it_has_begun_on_all_nodes() -> None:
    changes = [(node, *stage) for node in (1, 3) for stage in ((0, Status.ARMED), (20, Status.NOT_UPDATED))]
    assert list_shared_labels(Component.WATCHDOG, *changes, (1, 35, Status.COUNTING_DOWN))[-1] == (
        "HA can't update it",
    )


def test_a_client_counts_all_waiting_writes_from_the_oldest_one() -> None:
    writes = (do.WriteFile(at=at(second), node=3, path=f"{second}.cfg") for second in (8, 12, 16))
    session = simulate(20, do.PauseProcess(at=at(7), node=3, process="pmxcfs", duration=at(30)), *writes)
    assert collect_labels(session)["client_waits"][0] == "3 waiting, oldest 12 s"


def test_a_watchdog_gets_no_updates_until_pmxcfs_has_reconnected() -> None:
    restart = do.RestartService(at=at(27), node=2, process="corosync")
    history = histories.simulate(32, restart, ha=HA)
    assert "disconnected" in list_labels(history, 2, Component.PMXCFS)[-1]
    assert list_labels(history, 2, Component.WATCHDOG)[-1] == "HA can't update it"
    assert "might be fenced" not in render_headline(history.data.facts.state, int(at(32.9)))


def test_a_watchdog_is_not_overdue_from_the_moment_that_its_updates_stop() -> None:
    stages = (0, Status.ARMED), (10, Status.NOT_UPDATED), (24, Status.UPDATE_OVERDUE), (30, Status.ARMED)
    labels = list_shared_labels(Component.WATCHDOG, *((node, *stage) for node in (1, 3) for stage in stages))
    assert labels[1:3] == [("HA can't update it",), ("update is overdue",)]


def test_a_fenced_node_names_both_faults_that_led_to_the_reset() -> None:
    outage, power_loss = do.FailSwitch(at=at(13), duration=at(25)), do.CutPower(at=at(27), node=5)
    flap = do.FlapLink(at=at(44), node=3, duration=at(50), interval=at(12), downtime=at(8))
    history = histories.simulate(190, outage, power_loss, flap, ha=HA, cluster=ClusterSpec(nodes=6), seed=6835)
    causes = [arrow for arrow in histories.list_arrows(history) if arrow.endswith("C watchdog expires")]
    assert "NIC on C flaps > C watchdog expires" in causes and not any("loses power" in arrow for arrow in causes)
    text = get_text(draw_timeline(show(history), 120, 34).canvas)
    assert "1 at 13.0 s" in text and "9 from 44.0 s" in text and "1,9 ▶ 24 at 83.0 s" in text


def test_an_invalid_corosync_conf_is_reported_and_explains_a_failed_start() -> None:
    edit = do.EditConf(at=at(5), node=1, key="totem.token", value="banana")
    assert "corosync on A, B and C rejected corosync.conf" in render_headline(simulate(7, edit).cursor.state)
    history = histories.simulate(12, edit, do.RestartService(at=at(10), node=2, process="corosync"))
    effects = [arrow.partition(" > ")[2] for arrow in histories.list_arrows(history) if arrow.startswith("edit")]
    assert effects[1:] == ["A B C corosync reject corosync.conf", "B corosync exits"]


def test_a_frozen_guest_is_not_said_to_wait_only_for_quorum() -> None:
    faults = do.CutPower(at=at(22), node=3), do.ShutDownNode(at=at(5), node=2, reboot=True)
    history = histories.simulate(30, *faults, ha=HA)
    headline = render_headline(history.data.facts.state, history.end_ns)
    assert "HA can't start guests without quorum. HA has also frozen VM 120" in headline


def test_a_forecast_names_the_network_if_a_repair_of_the_disk_is_not_enough() -> None:
    history = histories.simulate(35, do.InjectDiskFault(at=at(10), node=3, fault="stuck"), ISOLATION, ha=HA)
    headline = render_headline(history.data.facts.state, history.end_ns)
    assert "unless the disk responds and C reconnects in time." in headline


def test_a_block_that_has_ended_is_explained_in_the_past_tense() -> None:
    faults = do.InjectDiskFault(at=at(10), node=3, fault="stuck"), ISOLATION, do.RepairDisk(at=at(44), node=3)
    text = explain_last(simulate(60, *faults, ha=True), "watchdog_warned")
    assert "HA on C hasn't recovered since pmxcfs was blocked" in text


def test_a_membership_that_forms_repeatedly_has_the_time_of_the_first_one() -> None:
    flap = do.FlapLink(at=at(9), node=1, duration=at(40), interval=at(7), downtime=at(2.5))
    history = histories.simulate(40, flap, seed=7214)
    first = next(e for e in history.timeline if e.time_ns > at(9) and isinstance(e.body, MembershipInstalled))
    (step,) = (step for step in history.steps if step.kind == "reformed")
    assert abs(step.time_ns - first.time_ns) < at(0.01)


def test_the_deadline_for_a_disk_includes_the_time_to_rejoin_the_membership() -> None:
    faults = do.InjectDiskFault(at=at(10), node=3, fault="stuck"), ISOLATION
    history = histories.simulate(45, *faults, do.RestoreLinks(at=at(40)), ha=HA)
    headline = render_headline(history.data.facts.state, history.end_ns)
    assert "unless the disk responds and HA resumes within" in headline


def test_a_wait_for_an_offline_qdevice_is_reported() -> None:
    faults = "qdevice_power power=off at=13s", "shutdown node=2 policy=migrate at=31s"
    session = Simulation(*build_scenario(ClusterOptions(nodes=4, qdevice=True, fault=faults, seed=7650)))
    session.advance(at(48.5))
    assert "while they wait for the QDevice's reply" in render_headline(session.cursor.state, at(48.5))
    session.advance(at(10))
    assert "wait for the QDevice's reply" not in render_headline(session.cursor.state, at(58.5))


def test_a_link_that_is_down_because_of_packet_loss_is_reported() -> None:
    session = Simulation(*build_scenario(ClusterOptions(nodes=5, fault=("loss nodes=4 percent=35 at=10s",), seed=7712)))
    session.advance(at(25))
    assert "35% packet loss. corosync on D has no active link to E." in render_headline(session.cursor.state, at(25))


@pytest.mark.slow
def test_a_clock_change_before_the_last_renewal_does_not_explain_a_lock_expiry() -> None:
    faults = "skew_clock node=1 offset=-70s at=15s", "partition nodes=2 at=36s"
    text = explain_last(combined.simulate(175, *faults, nodes=2, qdevice=True, ha=True), "lock_expired")
    assert "expired" in text and "set back" not in text


@pytest.mark.slow
def test_the_forecast_card_offers_no_rescue_when_it_might_be_too_late() -> None:
    history = History(combined.simulate(60, "pause node=2 duration=85s at=8s", ha=True).world.timeline)
    history.update()
    forecast = history.find_deadline(at(60))
    assert forecast is not None and (forecast.detail, forecast.short_detail) == ("(might be unavoidable)", "")


def test_a_write_that_fails_during_a_start_is_due_to_the_stop() -> None:
    faults = "kill node=2 at=6s", "restart node=2 at=16s", "write node=2 at=18.2s"
    history = History(combined.simulate(20, *faults).world.timeline)
    history.update()
    (step,) = (step for step in history.steps if step.kind == "write_failed")
    assert [cause.kind for cause in step.causes] == ["kill"]


def test_the_forecast_includes_a_majority_that_packet_loss_keeps_from_forming_a_membership() -> None:
    assert "fence A, B, D and E" in read_headline(play(make_varied_run(141010), 21.8))


def test_a_relocated_guest_is_not_said_to_leave_the_node_at_which_it_has_arrived() -> None:
    session = combined.simulate(30, "ha_manager node=1 command='crm-command relocate vm:120 pve1' at=9s", ha=True)
    assert "HA has moved the guest to A" in read_headline(session)


def test_a_resync_accounts_for_every_update_that_the_leader_logs() -> None:
    session = combined.simulate(21.5, "restart_service node=3 process=pmxcfs downtime=15s at=6s", ha=True)
    logged = re.findall(r"sent all \((\d+)\)", "".join(line.log.text for line in iter_log_lines(session.timeline)))
    assert f"sent its version number and {int(logged[-1]) - 1} entries" in read_cluster(session)


def test_a_rebooted_node_with_a_full_disk_is_not_just_waiting_for_its_lock() -> None:
    assert "The disk fault on A might still prevent the start" in read_headline(play(make_varied_run(143034), 188))
