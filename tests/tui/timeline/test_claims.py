"""Tests that the Timeline view and its explanations claim no more than what happened."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from tests.analysis.histories import list_arrows, run_demo, simulate
from tests.analysis.test_event_to_explain import ask_why
from tests.oracle.runs import make_cluster
from tests.replay.exported_runs import export_run
from tests.replay.test_log_claims import EXPIRY, read_history
from tests.sim.runs import seconds
from tests.tui.timeline.situations import HA, get_scene, show
from tests.tui.timeline.test_pictures import get_text
from totemviz.analysis.causal_chain import build_causal_chain, find_last_event
from totemviz.analysis.history import History
from totemviz.analysis.history.incident_steps import IncidentStep
from totemviz.analysis.history.state_lanes import LaneState, SpecialLaneState
from totemviz.api.scenario_builder import ClusterOptions
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import ClusterSpec, HaSpec
from totemviz.state.cluster_facts import MEMBERSHIP_KEY
from totemviz.state.facts import Component, FactKey, Status
from totemviz.trace import events as ev
from totemviz.tui.views.timeline.card_layout import StepCard
from totemviz.tui.views.timeline.lane_rows import LaneRows
from totemviz.tui.views.timeline.scene import DisplayedRun, EventExplanation, TimelineScene
from totemviz.tui.views.timeline.scene_renderer import draw_timeline

pytestmark = pytest.mark.slow

START = seconds(5)


def list_causes(history: History, kind: str, node: int) -> list[ev.Event]:
    """Return the chain of causes of the last event of a kind, starting with the root cause."""
    event_id = find_last_event(history.timeline, kind, node)
    return [step.event for step in build_causal_chain(history.graph, event_id).steps]


def list_labels(history: History, owner: int | str, component: Component) -> list[str]:
    return [state.labels[-1] for state in history.data.lanes[FactKey(owner, component)].states if state.labels]


def test_a_lock_that_is_lost_in_a_restart_of_corosync_is_not_blamed_on_quorum():
    history = simulate(33, do.RestartService(at=seconds(20), node=2, process="corosync", downtime=seconds(8)), ha=HA)
    assert list_labels(history, 2, Component.PMXCFS)[-3:] == ["running", "disconnected", "running"]
    kinds = [ev.get_event_kind(event.body) for event in list_causes(history, "lrm_state_changed", 2)]
    assert kinds[0] == "intervened"
    assert "quorum_changed" not in kinds


def test_a_watchdog_expires_because_of_the_client_that_was_late_first():
    history = simulate(73, do.InjectDiskFault(at=seconds(20), node=1, fault="io_error"), ha=HA, seed=1)
    warning, expiry = list_causes(history, "watchdog_expired", 1)[-2:]
    assert expiry.time_ns - warning.time_ns == seconds(expiry.body.silent_s - warning.body.silent_s)


def test_a_long_fsync_on_a_busy_disk_is_attributed_to_the_load():
    load = do.AddDiskLoad(at=START, node=2, kind="vm-io")
    history = simulate(12, load, ha=HA, host_model=HostModel.ARTICLE, disks={"2": "sd-card"})
    assert "B disk saturated > B pmxcfs blocked" in list_arrows(history)


def test_a_crashed_guest_counts_as_something_that_has_gone_wrong():
    history = simulate(8, do.CrashGuest(at=seconds(7), node=2), ha=HA)
    for at_s, is_calm in ((6, True), (8, False)):
        scene = replace(show(history, at_s=at_s), explanation=EventExplanation(history.steps, []))
        assert ("Nothing has gone wrong" in get_text(draw_timeline(scene, 120, 35).canvas)) == is_calm


def test_a_shared_row_does_not_arm_the_watchdog_of_a_new_node():
    text = get_text(draw_timeline(show(simulate(18, do.AddNode(at=START), ha=HA)), 120, 35).canvas)
    assert not ("A B C D" in text and "armed" in text)


def test_a_guest_is_paused_while_its_node_is_frozen():
    history = simulate(10, do.PauseProcess(at=START, node=1, process="host", duration=seconds(2)), ha=HA)
    assert list_labels(history, "vm:110", Component.GUEST)[-3:] == ["on A", "frozen", "on A"]


def test_a_fault_during_the_startup_comes_before_the_lack_of_quorum():
    history = simulate(8, do.FailSwitch(at=seconds(0.105), duration=seconds(20)))
    assert [step.kind for step in history.steps][:1] == ["fail_switch"]
    assert "quorum_lost" in [step.kind for step in history.steps]


def test_pmxcfs_is_blocked_if_it_starts_on_a_blocked_thread():
    restart = do.RestartService(at=START, node=1, downtime=seconds(11))
    faults = do.StallDisk(at=seconds(5.5), node=1, duration=seconds(20)), do.CutPower(at=seconds(6), node=3)
    history = simulate(18, restart, *faults, host_model=HostModel.ARTICLE)
    assert list_labels(history, 1, Component.PMXCFS)[-2:] == ["stopped", "blocked"]


def test_a_node_that_is_added_while_another_is_off_causes_the_loss_of_quorum():
    history = simulate(18, do.CutPower(at=START, node=3), do.AddNode(at=seconds(15)))
    assert "new node added > A B no quorum" in list_arrows(history)


def test_the_row_of_a_new_node_begins_when_it_is_added():
    history = simulate(25, do.CutPower(at=START, node=3), do.AddNode(at=seconds(15)))
    rows = LaneRows(history.data, [seconds(second) for second in range(26)], 8, set())
    summary = rows.list_node_rows(show_context=False, show_healthy=True, is_shown=lambda _: True)[-1]
    assert summary.owners == "D"
    shown = [(span.start, span.state.labels[-1]) for span in summary.spans if span.state.labels]
    assert shown == [(15, "no local fault")]


def test_a_paused_ha_daemon_is_not_marked_on_the_lane_of_corosync():
    history = simulate(10, do.PauseProcess(at=START, node=2, process="pve-ha-lrm", duration=seconds(20)), ha=HA)
    lines = get_text(draw_timeline(show(history), 120, 35).canvas).splitlines()
    marked = [name for name in ("corosync", "watchdog") for line in lines if name in line[:16] and "1" in line]
    assert marked == ["watchdog"]


@pytest.mark.parametrize("fault", [do.InjectDiskFault(at=START, node=1, fault="slow"), do.DropToken(at=START)])
def test_an_explanation_does_not_deny_a_mild_fault(fault):
    history = simulate(7, fault)
    scene = replace(show(history), explanation=EventExplanation(history.steps, []))
    assert "Nothing has gone wrong" not in get_text(draw_timeline(scene, 120, 35).canvas)


@pytest.mark.parametrize("process", ["corosync", "pmxcfs", "pve-ha-crm", "pve-ha-lrm"])
def test_the_card_of_a_restart_names_the_daemon(process):
    history = simulate(18, do.RestartService(at=seconds(7), node=3, process=process), ha=HA)
    assert list_arrows(history)[0] == f"C {process} restart requested"


def test_a_failed_port_is_not_a_failed_switch():
    history = simulate(6, do.FailSwitch(at=START, node=2, duration=seconds(5)))
    assert list_arrows(history)[0] == "switch port for B fails"


def test_a_shared_row_says_that_only_some_watchdogs_are_armed():
    maintenance = do.RunHaManager(at=seconds(7), node=3, command="crm-command node-maintenance enable pve3")
    history = simulate(90, maintenance, ha=HA)
    lines = get_text(draw_timeline(show(history), 120, 35).canvas).splitlines()
    assert any("watchdog" in line and "armed on some nodes" in line for line in lines)


def test_a_link_that_loses_every_packet_stays_down_while_its_peer_reboots():
    loss = do.SetPacketLoss(at=START, nodes=(3,), percent=100)
    history = simulate(25, loss, do.CutPower(at=seconds(14), node=3), do.StartNode(at=seconds(16), node=3))
    lane = history.data.lanes[FactKey(1, Component.NETWORK)]
    assert {lane.get_state(seconds(at_s)).labels[1] for at_s in range(13, 25)} == {"up, except to C"}


def test_a_guest_that_has_just_started_twice_has_a_label():
    history = simulate(175, do.BreakWatchdog(at=START), do.CutLinks(at=seconds(20), nodes=(2,)), ha=HA, seed=1)
    lines = get_text(draw_timeline(show(history), 120, 35).canvas).splitlines()
    assert any("VM 120" in line[:16] and "twice" in line for line in lines)


def test_simultaneous_restarts_of_different_daemons_have_their_own_cards():
    restarts = do.RestartService(at=START, node=2, process="corosync"), do.RestartService(at=START, node=3)
    assert list_arrows(simulate(7, *restarts))[:2] == ["B corosync restart requested", "C pmxcfs restart requested"]


def test_the_end_of_a_delay_is_not_a_delay_of_zero():
    delay = do.SetLinkDelay(at=seconds(2), delay=seconds(0.002))
    history = simulate(6, delay, do.SetLinkDelay(at=START, delay=seconds(0)))
    assert list_arrows(history) == ["network 2.0 ms delay", "network delay ends"]


def test_a_card_does_not_count_from_an_unrelated_intervention():
    history = simulate(16, do.RepairGuest(at=START), do.CutPower(at=seconds(8), node=2))
    (removal,) = (step for step in history.steps if step.kind == "removed")
    assert f" at {removal.time_ns / 1e9:.1f} s" in get_text(draw_timeline(show(history), 120, 30).canvas)


def test_a_repair_that_comes_too_late_does_not_seem_to_cause_the_fencing():
    faults = do.InjectDiskFault(at=START, node=3, fault="io_error"), do.RepairDisk(at=seconds(20), node=3)
    history = simulate(35, *faults, ha=HA)
    text = get_text(draw_timeline(show(history), 120, 30).canvas)
    assert "will be fenced" in text
    assert "···" not in text
    assert ask_why(history, 35).first.body.action == "disk_fault"


def test_the_label_of_a_bar_comes_before_a_later_number():
    history = simulate(120, do.CrashGuest(at=START, node=1, can_start="nowhere"), ha=HA)
    lane = get_text(draw_timeline(show(history), 120, 30).canvas).partition("    VM 110 ─")[2].splitlines()[0]
    assert lane.index("down") < lane.index("2")


@pytest.mark.parametrize("fault", [do.DropMessage(at=START), do.DropToken(at=START)])
def test_a_card_does_not_report_a_drop_before_it_happens(fault):
    history = simulate(5.001, fault)
    assert not any(isinstance(event.body, ev.DatagramDropped) for event in history.timeline)
    assert list_arrows(history)[0].endswith("drop requested")


def test_a_second_recovery_from_packet_loss_has_cards_after_the_second_outage():
    history = simulate(118, do.SetPacketLoss(at=START, percent=22), seed=3)
    assert history.data.facts.state.nodes[2].quorate
    kinds = [step.kind for step in history.steps if step.kind.startswith("quorum_") and 2 in step.nodes]
    assert kinds == ["quorum_lost", "quorum_regained"] * 2
    assert [step.kind for step in history.steps if step.type.place == "membership"][-1] == "rejoined"


def test_the_summary_names_all_fenced_nodes_at_any_width():
    faults = (do.InjectDiskFault(at=seconds(10 * node - 5), node=node, fault="stuck") for node in (1, 2, 3))
    history = simulate(100, *faults, ha=HaSpec((1, 2, 3)))
    for width in (60, 80, 120, 200):
        title = draw(history, width=width).splitlines()[0]
        assert sorted(" ".join(re.findall(r"((?:\b[A-C] )+)fenced", title)).split()) == ["A", "B", "C"], title


@pytest.mark.parametrize("height", [12, 35])
def test_old_nodes_are_neither_blank_nor_connecting_before_a_new_one_has_joined(height: int):
    picture = draw_timeline(show(simulate(15, do.AddNode(at=START))), 200, height)
    lines = get_text(picture.canvas).splitlines()
    old, new = (next(y for y, line in enumerate(lines) if line.startswith(f" {nodes} ")) for nodes in ("A B C", "D"))
    assert "connect" not in "".join(lines[old:new])
    assert (lines[old][picture.left], lines[new][picture.left]) == ("─", " ")


@pytest.mark.parametrize(("end_s", "label"), [(9, "now: running, not connected"), (45, "◂ connecting, then running")])
def test_the_pmxcfs_lane_of_a_new_node_begins_before_its_corosync_lane(end_s: int, label: str):
    history = simulate(end_s, do.AddNode(at=START))
    picture = draw_timeline(show(history, can_grow=True), 100, 30)
    lines = get_text(picture.canvas).splitlines()
    pmxcfs, corosync = ([line for line in lines if f" {name} " in line][-1] for name in ("pmxcfs", "corosync"))
    assert label in pmxcfs
    assert pmxcfs.index("╌") < corosync.index("─")
    assert not any(state.is_problem for state in history.data.lanes[FactKey(4, Component.PMXCFS)].states)


def test_nothing_is_predicted_while_events_are_unread():
    scene = get_scene("hung-disk-midway")
    for is_behind in (False, True):
        text = get_text(draw_timeline(replace(scene, is_behind=is_behind), 120, 35).canvas)
        assert ("will be fenced" in text) != is_behind


@pytest.mark.parametrize("is_compact", [False, True])
def test_unread_events_are_announced(is_compact: bool):
    scene = replace(get_scene("hung-disk-midway"), is_compact=is_compact, is_behind=True)
    assert "Still reading" in get_text(draw_timeline(scene, 120, 8 if is_compact else 35).canvas)


def test_no_state_is_called_the_latest_while_events_are_unread():
    history = simulate(20, do.CutPower(at=seconds(19), node=2))
    for is_behind in (False, True):
        text = get_text(draw_timeline(replace(show(history, at_s=60), is_behind=is_behind), 120, 35).canvas)
        assert ("latest:" in text or "◂" in text) != is_behind, text


def test_repetitions_are_not_counted_while_events_are_unread():
    cut = do.CutLinkOneWay(at=START, source=4, target=2)
    scene = show(simulate(25, cut, cluster=ClusterSpec(nodes=4), ha=HA))
    for is_behind in (False, True):
        text = get_text(draw_timeline(replace(scene, is_behind=is_behind), 120, 35).canvas)
        assert bool(re.search("resent (×|at least)", text)) != is_behind


def test_a_watchdog_warning_is_attributed_to_the_stall_that_stopped_the_updates():
    stall = do.StallDisk(at=seconds(20), node=2, duration=seconds(45))
    isolation = do.CutLinks(at=seconds(30), nodes=(3,)), do.RestoreLinks(at=seconds(50))
    history = simulate(69, stall, *isolation, ha=HA, seed=1)
    assert list_causes(history, "watchdog_warned", 2)[0].body.action == "stall_disk"


def test_the_healthy_row_does_not_leave_a_restarted_guest_out_of_its_count():
    history = simulate(30, do.CrashGuest(at=seconds(8), node=3), ha=HA)
    rows = LaneRows(history.data, [seconds(second) for second in range(31)], 8, set())
    summary = rows.list_node_rows(show_context=False, show_healthy=True, is_shown=lambda _: True)[-1]
    assert summary.spans[-1].state.labels == ("no local fault",)


@pytest.mark.parametrize(("nodes", "peers"), [(8, "E F G H"), (6, "E F")])
def test_the_qnetd_host_is_not_counted_as_a_node(nodes, peers):
    history = simulate(6, do.CutLinks(at=START, nodes=(1, 2, 3, 4)), cluster=ClusterSpec(nodes=nodes, qdevice=True))
    lane = history.data.lanes[FactKey(1, Component.NETWORK)]
    assert lane.get_state(seconds(6)).labels[0] == f"no link to {peers} and QDevice"


def test_a_flapping_nic_is_not_blamed_on_its_peers_while_another_node_is_stopped():
    flap = do.FlapLink(at=seconds(16), node=1, duration=seconds(25), downtime=seconds(7))
    stop, start = do.StopClusterServices(at=seconds(10), node=11), do.StartNode(at=seconds(33), node=11)
    history = simulate(46, stop, flap, start, cluster=ClusterSpec(nodes=11))
    assert "not connected" in list_labels(history, 1, Component.NETWORK)
    assert {"down", "link 0 ✕", "not connected"}.isdisjoint(list_labels(history, 2, Component.NETWORK))


def test_a_predicted_reset_is_not_marked_in_the_lane_of_a_node_that_has_more_time():
    faults = do.CutLinks(at=seconds(15), nodes=(3, 4)), do.SetQdevicePower(at=seconds(35))
    history = simulate(55, *faults, ha=HaSpec((1, 2, 3, 4)), cluster=ClusterSpec(nodes=4, qdevice=True))
    scene = replace(show(history, can_grow=True), is_compact=True)
    cards, *lanes = get_text(draw_timeline(scene, 120, 6).canvas).splitlines()
    assert "A B C D will be fenced" in cards
    assert lanes[0].startswith(" A B ")
    assert "counting down" in lanes[2]
    assert "?" not in lanes[2]


def test_a_loss_of_quorum_is_not_marked_in_the_lane_of_a_node_that_lost_it_later():
    faults = do.CutLinks(at=seconds(12), nodes=(3, 4), keep_qnetd=True), do.CutPower(at=seconds(40), node=2)
    history = simulate(55, *faults, ha=HaSpec((1, 2, 3, 4)), cluster=ClusterSpec(nodes=4, qdevice=True))
    scene = replace(show(history, can_grow=True), is_compact=True)
    _, network, quorum, *_ = get_text(draw_timeline(scene, 400, 6).canvas).splitlines()
    assert network.startswith(" A ")
    assert "quorate" in quorum
    own = (step for step in history.steps if step.kind == "quorum_lost" and step.nodes == [1])
    assert re.findall(r"\d+", quorum) == [str(history.find_number(step)) for step in own]


def draw(*histories: History, width: int = 200, height: int = 50) -> str:
    return get_text(draw_timeline(show(*histories), width, height).canvas)


def test_a_write_that_is_lost_with_its_only_node_has_a_card():
    faults = do.CutLinks(at=START, nodes=(1,)), do.SetExpectedVotes(at=seconds(14), node=1, votes=1)
    history = simulate(25, *faults, do.WriteFile(at=seconds(16), node=1), do.CutPower(at=seconds(17), node=1))
    assert history.data.chain.get_latest("write_lost").root.kind == "power_loss"


def test_a_guest_that_cannot_start_has_an_exact_count_a_relocation_and_a_row_for_its_node():
    history = simulate(50, do.CrashGuest(at=seconds(15), node=1, can_start="elsewhere"), ha=HA)
    assert "VM 110 start fails on A > VM 110 move requested by HA" in list_arrows(history)
    assert "start fails on A ×2 " in draw(history)
    rows = LaneRows(history.data, [0, seconds(50)], 5, set())
    owners = [row.owners for row in rows.list_node_rows(show_context=False, show_healthy=True, is_shown=bool)]
    assert owners == ["A", "B C"]


def test_a_membership_that_keeps_forming_has_a_card():
    history = simulate(35, do.CutLinkOneWay(at=START, source=4, target=1), cluster=ClusterSpec(nodes=4))
    assert "D → A cut one way > membership forms repeatedly" in list_arrows(history)


def test_a_delay_names_the_node_whose_links_it_affects():
    assert list_arrows(simulate(6, do.SetLinkDelay(at=START, nodes=(3,), delay=seconds(0.002)))) == [
        "C's links 2.0 ms delay"
    ]


def test_a_card_marks_repeated_removals():
    flap = do.FlapLink(at=START, node=2, duration=seconds(40), interval=seconds(20), downtime=seconds(10))
    assert "removed (repeated)" in draw(simulate(40, flap))


def test_a_run_without_the_first_fault_does_not_count_from_that_fault():
    heal = do.RestoreLinks(at=seconds(15))
    assert "+10.0 s" not in draw(simulate(16, do.CutLinks(at=START, nodes=(3,)), heal), simulate(16, heal))


def test_an_expired_lock_is_marked_on_the_guests_that_wait_for_it_on_their_own_node():
    history = simulate(145, do.CutPower(at=seconds(15), node=3), do.StartNode(at=seconds(40), node=3), ha=HA)
    assert history.data.chain.get_latest("lock_expired").guests == ["vm:130"]


def test_a_narrow_picture_shows_the_fencing_and_puts_no_other_label_on_its_gray_bars():
    cut = do.CutLinks(at=seconds(20), nodes=(2, 4, 6))
    history = simulate(170, cut, cluster=ClusterSpec(nodes=6), ha=HaSpec((1, 2, 3, 4, 5, 6)), seed=1)
    text = get_text(draw_timeline(show(history, can_grow=True), 80, 19).canvas)
    assert ("fenced" in text.split("\n")[2], "no quorum ▸" in text) == (True, False), text


def test_a_label_does_not_cover_a_state_that_has_its_own_label():
    text = get_text(draw_timeline(show(run_demo(6, 60), can_grow=True), 80, 19).canvas)
    assert "running, not connected" in text
    assert not re.search(r"◂ (was: )?stopped", text)


def test_a_shared_row_shows_a_countdown_only_while_every_node_counts_down():
    fault = do.FailSwitch(at=START, duration=seconds(30))
    history = simulate(60, fault, cluster=ClusterSpec(nodes=5), ha=HaSpec((1, 2, 3, 4, 5)))
    edges_ns = [seconds(column / 2) for column in range(121)]
    rows = LaneRows(history.data, edges_ns, 20, set()).list_node_rows(
        show_context=False, show_healthy=False, is_shown=lambda row: row.name == Component.WATCHDOG
    )
    assert len(rows) < 5
    for row in rows:
        for span in (span for span in row.spans if span.state.mark is SpecialLaneState.COUNTDOWN):
            times_ns = edges_ns[span.start + 2 : span.end - 2]
            assert all(history.data.lanes[key].get_state(at_ns).is_problem for key in row.keys for at_ns in times_ns)


def test_a_predicted_reset_is_shown_with_the_action_on_its_own_node():
    faults = do.CutPower(at=seconds(12), node=1), do.StopClusterServices(at=seconds(25), node=3)
    history = simulate(45, *faults, cluster=ClusterSpec(nodes=5), ha=HaSpec((1, 2, 3, 4, 5)))
    scene = TimelineScene((DisplayedRun(history),), history.end_ns, can_grow=True, is_compact=True)
    assert re.search("C services stop requested .* C will be fenced", get_text(draw_timeline(scene, 120, 7).canvas))


def list_membership_labels(history: History, at_s: float) -> tuple[str, ...]:
    return history.data.lanes[MEMBERSHIP_KEY].get_state(int(seconds(at_s))).labels


def test_a_quorate_cluster_is_no_longer_starting_when_a_node_stops():
    history = simulate(4, do.StopClusterServices(at=seconds(2), node=3))
    assert "2/3" in list_membership_labels(history, 3.5)


def test_a_node_that_restarts_before_the_token_times_out_was_never_removed():
    faults = do.CutPower(at=seconds(20), node=3), do.StartNode(at=seconds(21), node=3)
    history = simulate(40, *faults, cluster=ClusterSpec(totem={"token": 10_000}))
    assert "2/3" not in list_labels(history, *MEMBERSHIP_KEY)


def test_the_warnings_about_both_ha_daemons_are_not_counted_as_a_repetition():
    hang = do.InjectDiskFault(at=seconds(26), node=1, fault="stuck")
    history = simulate(85, hang, cluster=ClusterSpec(nodes=1), ha=HaSpec((1,)), seed=1)
    assert history.data.chain.get_latest("watchdog_warned").repeats_ns
    assert re.search(r"warns(?! at least)", draw(history))


def test_a_total_loss_has_no_count_and_no_links_that_fail_repeatedly():
    text = draw(simulate(45, do.SetPacketLoss(at=START, percent=100)))
    assert "lost ×" not in text
    assert re.search(r"marks a link down(?! \(repeated)", text)
    assert "tokens circulate even without quorum" in text


@pytest.mark.parametrize("is_delay", [False, True])
def test_the_end_of_a_fault_is_not_blamed_for_a_link_that_goes_down_just_afterward(is_delay):
    def run(end_ns: int) -> History:
        delays = do.SetLinkDelay(at=START, delay=seconds(2)), do.SetLinkDelay(at=end_ns, delay=ev.NORMAL_DELAY_NS)
        losses = do.SetPacketLoss(at=START, percent=60), do.SetPacketLoss(at=end_ns, percent=0)
        return simulate(8, *(delays if is_delay else losses))

    def find_failure(history: History) -> ev.Event:
        return next(
            each for each in history.timeline if each.time_ns > START and getattr(each.body, "change", "") == "down"
        )

    history = run(find_failure(run(seconds(9))).time_ns - 1000)
    assert history.graph.trace_back(find_failure(history).id)[-1][0].time_ns == START


def test_a_delay_does_not_look_like_an_improvement():
    text = draw(simulate(40, do.SetLinkDelay(at=seconds(15), delay=seconds(0.05)), ha=HA))
    assert "the token idles less" in text
    assert "write time" in text


def test_the_summary_does_not_report_a_removal_that_is_over():
    history = simulate(20, do.CutLinks(at=START, nodes=(3,)), do.RestoreLinks(at=seconds(14)))
    assert "removed" not in draw(history).splitlines()[0]


def test_a_second_removal_is_shown_even_if_it_has_no_effect():
    flap = do.FlapLink(at=seconds(9), node=3, interval=seconds(14), downtime=seconds(9))
    history = simulate(40, flap, cluster=make_cluster(4, has_qdevice=True).cluster, seed=112104)
    assert "removed (repeated)" in draw(history)


def test_the_recoveries_of_a_nic_are_not_counted_if_the_user_has_ended_an_outage():
    history = simulate(32, do.FlapLink(at=START, node=3), do.RestoreLinks(at=seconds(16)))
    assert "works again (repeated)" in draw(history)


def test_a_small_picture_names_the_actions_whose_cards_are_folded():
    outage = do.CutPower(at=START, node=3), do.StartNode(at=seconds(20), node=3)
    cut = do.CutLinks(at=seconds(35), nodes=(2,)), do.RestoreLinks(at=seconds(50))
    history = simulate(75, *outage, *cut, do.CutPower(at=seconds(60), node=1))
    for height in range(12, 26):
        text = draw(history, width=80, height=height)
        assert "started" in text and "restored" in text, text


def test_a_cause_is_named_by_number_only_if_the_screen_explains_that_number():
    cuts = do.CutLinks(at=seconds(5), nodes=(1, 2)), do.CutLinks(at=seconds(17), nodes=(5,))
    scene = show(simulate(90, *cuts, ha=HA, cluster=ClusterSpec(nodes=5)))
    with_key, without_key = (get_text(draw_timeline(scene, 100, height).canvas) for height in (19, 12))
    assert re.search(r"4 A B .* 7 node E .* likely .*\n.* 4,7 ▶ +fenced", with_key)
    assert re.findall(r"due to (\S+)", without_key) == ["1,7"]
    assert re.search(" 1 A B split off .* 7 E isolated ", without_key)


@pytest.mark.parametrize("downtime_s", [0.2, 9])
def test_pmxcfs_is_disconnected_as_soon_as_corosync_stops(downtime_s):
    history = simulate(24, do.RestartService(at=START, node=1, process="corosync", downtime=seconds(downtime_s)))
    lane = history.data.lanes[FactKey(1, Component.PMXCFS)]
    statuses = [lane.get_state(seconds(second)).fact.status for second in (4.9, 5.1, 7, 23)]
    assert statuses == [Status.RUNNING, Status.DISCONNECTED, Status.DISCONNECTED, Status.RUNNING]


def test_a_pmxcfs_outage_is_not_left_out_if_another_node_has_a_pmxcfs_row():
    fault = do.FailSwitch(at=seconds(8), duration=seconds(47))
    history = simulate(62, fault, cluster=ClusterSpec(nodes=4), ha=HaSpec((1, 2, 3, 4)), seed=5507)

    def list_shown(end_s: int) -> set[int | str]:
        lanes = LaneRows(history.data, [seconds(second) for second in range(end_s + 1)], 8, set())
        rows = lanes.list_node_rows(show_context=True, show_healthy=True, is_shown=bool)
        return {key.owner for row in rows for key in row.keys if key.component is Component.PMXCFS}

    assert list_shown(50) == set()  # So far, every outage only repeats the lack of quorum.
    assert list_shown(62) == {1, 2, 3, 4}


def test_rows_are_shared_regardless_of_their_wording():
    history = simulate(20, do.CutPower(at=START, node=2), do.CutPower(at=START, node=3), cluster=ClusterSpec(nodes=5))
    lane = history.data.lanes[FactKey(3, Component.HOST)]
    original = lane.current
    lane.states[-1] = LaneState(original.severity, ("other words",), original.mark, fact=original.fact)
    lanes = LaneRows(history.data, [seconds(second) for second in range(21)], 8, set())
    assert lanes.list_node_rows(show_context=False, show_healthy=False, is_shown=bool)[0].owners == "B C"
    assert lane.current == original


@pytest.mark.slow
def test_a_named_cause_does_not_skip_the_folded_fencing_of_another_node():
    faults = "kill node=1 process=pmxcfs at=19s", "kill node=2 process=corosync at=31s"
    run = export_run(ClusterOptions(nodes=3, seed=6790, fault=faults), after_s=129)
    history = History(run.open_logs(run.nodes).timeline)
    history.update()
    text = get_text(draw_timeline(replace(show(history), is_compact=True), 135, 11).canvas)
    assert re.search(r"11 pve1 fenced .*27 pve1 no quorum", text)
    assert re.findall(r"due to (\S+) ▶24 pve3 fenced", text) == ["11"]


def test_a_card_that_names_a_cause_also_names_the_cause_that_has_an_arrow():
    outages = do.CutPower(at=seconds(16), node=1), do.CutPower(at=seconds(19), node=3)
    history = simulate(220, *outages, do.SetExpectedVotes(at=seconds(43), node=2, votes=1), ha=HA, seed=6730)
    assert re.search(r"due to +found expired.*\n.* 1,3 ▶", draw(history, width=100, height=25))


def test_a_list_of_causes_shows_that_it_is_incomplete():
    steps = [IncidentStep("fenced", seconds(number)) for number in (1, 2, 3)]
    *causes, card = (StepCard(step, str(number), "", "", "", False, False, 1) for number, step in enumerate(steps, 1))
    card.named_causes = causes
    assert [card.format_named_causes(steps[:count]) for count in range(3)] == ["1,2", "2,…", ""]


def test_an_arrow_from_a_repeated_step_has_no_duration_that_contradicts_its_card():
    flap = do.FlapLink(at=seconds(8), node=1, duration=seconds(50), interval=seconds(7), downtime=seconds(5.5))
    history = simulate(62, flap, cluster=ClusterSpec(nodes=4), seed=6704)
    repair, rejoin = map(history.data.chain.get_latest, ("links_restored", "rejoined"))
    scene = replace(show(history), explanation=EventExplanation([repair, rejoin], []))
    assert re.search(r"works again ×8 +─+▶ +rejoined", get_text(draw_timeline(scene, 140, 30).canvas))


def test_an_arrow_has_no_duration_if_the_repetition_that_caused_the_effect_is_unknown():
    flap = do.FlapLink(at=seconds(8), node=1, duration=seconds(50), interval=seconds(7), downtime=seconds(5.5))
    history = simulate(90, flap, do.CutLinks(at=seconds(57), nodes=(1,)), ha=HA, seed=6704)
    steps = [history.data.chain.get_latest(kind) for kind in ("flap_link", "fenced")]
    scene = replace(show(history), explanation=EventExplanation(steps, []))
    assert re.search(r"flaps ×\d +─{15,}▶ +fenced", get_text(draw_timeline(scene, 140, 30).canvas))


def test_a_tooltip_marks_an_inferred_time_and_a_likely_cause():
    tooltips = (spot.tooltip for spot in draw_timeline(show(read_history(EXPIRY)), 120, 35).canvas.hotspots)
    assert any("fenced\n≈ 10:01:05\nlikely caused by" in tooltip for tooltip in tooltips)


def draw_strip(history: History) -> str:
    return draw_timeline(replace(show(history), is_compact=True), 120, 5).canvas.get_text(0)


def test_a_forecast_is_shown_with_the_loss_of_quorum_that_explains_it():
    assert "B no quorum" in draw_strip(simulate(22, do.CutLinks(at=START, nodes=(2,)), ha=HA))


def test_the_strip_merges_folded_cards_because_it_has_no_key():
    assert not re.search(r"…\W*\d+…", draw_strip(simulate(78, do.CutLinks(at=START, nodes=(2,)), ha=HA)))


def test_an_unneeded_repair_does_not_hide_the_recovery_before_it():
    outage = do.FailSwitch(at=START, duration=seconds(10))
    assert "A B C quorate" in draw_strip(simulate(23, outage, do.RestoreLinks(at=seconds(22))))


def test_the_time_of_a_repeated_step_is_marked_as_the_first():
    flap = do.FlapLink(at=START, node=2, duration=seconds(6), interval=seconds(2), downtime=seconds(0.1))
    assert "from 5.0 s" in draw(simulate(10, flap))


def test_a_forecast_gives_no_time_to_act_before_its_fault():
    history = simulate(22, do.CutLinks(at=START, nodes=(2,)), ha=HA)
    assert "within" in show(history).steps[0][-1].detail
    assert "within" not in show(history, at_s=4).steps[0][-1].detail


def test_a_lane_tooltip_marks_an_inferred_time():
    tooltips = [spot.tooltip for spot in draw_timeline(show(read_history(EXPIRY)), 120, 35).canvas.hotspots]
    assert any("\nsince ≈ 10:01:05" in tooltip for tooltip in tooltips)
    assert any("\nsince 10:" in tooltip for tooltip in tooltips)
