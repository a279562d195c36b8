"""Tests that the lanes, the token plot, and the cards say what happened in situations beyond the demos."""

from __future__ import annotations

import re
from dataclasses import replace
from functools import cache

import pytest

from tests.analysis.histories import list_arrows, run_demo, simulate
from tests.interop.qdevice_recorder import build_conf
from tests.sim.runs import seconds
from tests.tui.timeline.situations import HA, show
from tests.tui.timeline.test_pictures import get_text, get_tints
from totemviz.analysis.history import History
from totemviz.analysis.history.lane_wording import LANE_TEMPLATES
from totemviz.analysis.history.state_lanes import Lane, LaneSeverity
from totemviz.debugger.cursor import Cursor
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, HaSpec, generate_proxmox_conf
from totemviz.state.facts import Component, FactKey, Status
from totemviz.state.watchdog import FULL_COUNTDOWN_NS, MISSED_UPDATE_NS
from totemviz.tui.views.timeline.scene import EventExplanation, TimedTextLine
from totemviz.tui.views.timeline.scene_renderer import draw_timeline

START = seconds(5)
TWO_LINKS = ClusterSpec(
    conf_text=re.sub(r"ring0_addr: 10\.77(.*)", r"\g<0>\n    ring1_addr: 10.88\1", generate_proxmox_conf(3))
)


def draw(history: History, width: int = 120, height: int = 35) -> str:
    return get_text(draw_timeline(show(history), width, height).canvas)


def get_lane(history: History, node: int, component: Component) -> Lane:
    return history.data.lanes[FactKey(node, component)]


def test_a_wait_above_the_timeout_without_a_timeout_is_explained():
    merge = do.CutLinks(at=seconds(1), nodes=(3,)), do.RestoreLinks(at=seconds(10))
    history = simulate(20, *merge, do.CutPower(at=seconds(10.5), node=2))
    assert not history.data.token_losses.get_count(seconds(10), seconds(20))
    assert re.search("token wait .*█no token while a membership forms█", draw(history, 200))


def test_the_token_is_not_drawn_as_late_before_the_fault():
    canvas = draw_timeline(show(simulate(9, do.CutLinks(at=START, nodes=(1,)))), 200, 54).canvas
    fault_x = next(spot.region.x for spot in canvas.hotspots if spot.time_ns == START and spot.region.height == 1)
    late_xs = [row.index("T") for row in get_tints(canvas).splitlines()[20:] if "T" in row]
    assert min(late_xs) >= fault_x


def test_a_steady_cycle_of_token_timeouts_has_one_card_and_every_timeout_in_the_plot():
    history = simulate(50, do.CutLinkOneWay(at=seconds(3), source=2, target=3))
    assert [step.kind for step in history.steps].count("token_timeout") == 1
    for start_s in range(5, 45, 10):
        assert history.data.token_timeouts.get_count(seconds(start_s), seconds(start_s + 10))


def test_a_countdown_is_drawn_from_the_first_missed_update():
    history = simulate(30, do.CutLinkOneWay(at=seconds(10), source=2, target=3), ha=HA)
    lane, report = get_lane(history, 2, Component.WATCHDOG), history.data.facts.state.nodes[2].watchdog
    missed_ns = report.lrm_reset_ns - FULL_COUNTDOWN_NS + MISSED_UPDATE_NS
    assert [lane.get_state(missed_ns + offset_ns).is_problem for offset_ns in (-1, 0)] == [False, True]
    assert not any(state.is_problem for state in get_lane(history, 1, Component.WATCHDOG).states)


def test_a_jump_of_the_clock_does_not_make_earlier_watchdog_updates_overdue():
    history = simulate(21, do.SkewClock(at=seconds(20), node=2, offset=seconds(30)), ha=HA)
    lane = get_lane(history, 2, Component.WATCHDOG)
    assert [lane.get_state(seconds(time_s)).is_problem for time_s in (19.9, 20)] == [False, True]


@cache
def fail_the_only_switch() -> History:
    fault = do.FailSwitch(at=START, duration=seconds(40))
    return simulate(60, fault, cluster=ClusterSpec(nodes=5), ha=HaSpec((1, 2, 3, 4, 5)), seed=1)


@pytest.mark.slow
def test_a_lock_is_never_lost_on_a_healthy_watchdog_lane():
    history = fail_the_only_switch()
    step = history.data.chain.get_latest("lock_lost")
    assert get_lane(history, step.nodes[0], Component.WATCHDOG).get_state(step.time_ns).is_problem


@pytest.mark.slow
def test_nodes_share_their_lanes_although_each_lrm_reacts_at_its_own_time():
    text = draw(fail_the_only_switch())
    assert "A B C D E network" in text
    assert text.count("watchdog") == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("nodes", "names"),
    [((2, 4, 6, 8), ("A C E G I", "B D F H")), ((2, 5), ("A C D F–I", "B E")), ((3, 5, 7), ("A B D F …", "C E G"))],
)
def test_every_group_of_lanes_names_its_nodes(nodes, names):
    text = draw(simulate(4, do.CutLinks(at=seconds(3), nodes=nodes), cluster=ClusterSpec(nodes=9)))
    assert all(re.search(rf"^ {re.escape(name)}", text, re.MULTILINE) for name in names), text


def test_each_token_timeout_is_drawn_for_its_own_period():
    rows = draw(run_demo(6)).splitlines()
    before, after = (next(y for y, row in enumerate(rows) if limit in row) for limit in ("3.125 s", "2.125 s"))
    assert before < after
    assert rows[before].index("3.125 s") < rows[after].index("╌")


def test_a_failover_to_another_link_has_a_card():
    history = simulate(16, do.FailSwitch(at=START, duration=seconds(5)), cluster=TWO_LINKS)
    assert list_arrows(history) == ["switch fails", "switch fails > link 0 down, knet uses link 1", "link 0 up again"]


@pytest.mark.parametrize("fault", [do.CutPower(at=START, node=2), do.PauseProcess(at=START, node=2, duration=START)])
def test_a_node_that_stops_answering_is_no_failover(fault):
    assert "failed_over" not in {step.kind for step in simulate(16, fault, cluster=TWO_LINKS).steps}


def test_a_paused_corosync_is_no_fault_of_the_network():
    history = simulate(12, do.PauseProcess(at=START, node=2, duration=seconds(30)))
    assert not history.data.get_state(2, Component.NETWORK).is_problem


@pytest.mark.slow
def test_migrations_for_a_reboot_lead_back_to_it():
    arrows = list_arrows(simulate(125, do.ShutDownNode(at=START, node=1, reboot=True, policy="migrate"), ha=HA))
    assert {"A reboot requested > VM 110 migrated to B", "A rejoined > VM 110 migrated to A"} <= {*arrows}


@pytest.mark.slow
def test_a_guest_that_ha_gives_up_has_a_card():
    history = simulate(100, do.CrashGuest(at=START, node=3, can_start="nowhere"), ha=HA)
    assert "VM 130 start fails on A > VM 130 HA error state" in list_arrows(history)


@pytest.mark.parametrize("height", range(12, 22))
def test_an_explanation_never_resumes_in_the_middle_of_a_sentence(height):
    history = run_demo(6)
    lines = [TimedTextLine(f"Begin {'word ' * (8 + 5 * (index % 3))}end.", index) for index in range(1, 12)]
    scene = replace(show(history), cursor_event_id=11, explanation=EventExplanation(history.steps, lines))
    words = re.findall(r"Begin|word|end\.", get_text(draw_timeline(scene, 80, height).canvas))
    assert re.fullmatch(r"(Begin (word )+end\. )+", " ".join(words) + " ")


def test_the_last_node_that_reconnects_gets_no_lane_of_its_own():
    history = simulate(30, do.CutLinks(at=START, nodes=(3,)), do.RestoreLinks(at=seconds(25)), seed=1)
    assert not any(state.is_problem for node in (1, 2) for state in get_lane(history, node, Component.NETWORK).states)


def test_nodes_that_cannot_reach_the_qdevice_await_no_answer():
    cuts = do.CutLinkOneWay(at=START, source=1, target="qnetd"), do.CutLinks(at=seconds(25), nodes=(2,))
    history = simulate(45, *cuts, cluster=ClusterSpec(conf_text=build_conf(2, "ffsplit")))
    assert history.data.facts.get_fact(0, Component.QDEVICE).status is Status.VOTES_FOR_NONE


@pytest.mark.slow
@pytest.mark.parametrize(
    ("until_s", "actions", "arrow"),
    [
        (
            170,
            (do.InjectDiskFault(at=START, node=2, fault="stuck"), do.RepairDisk(at=seconds(161), node=2)),
            "B disk repaired > B boots",
        ),
        (
            31,
            (
                do.InjectDiskFault(at=START, node=1, fault="io_error"),
                do.RestartService(at=seconds(30), node=1, process="pmxcfs"),
            ),
            "A's pmxcfs fails > A's HA lock renewal fails",
        ),
    ],
)
def test_a_step_leads_back_to_what_it_waited_for(until_s, actions, arrow):
    assert arrow in list_arrows(simulate(until_s, *actions, ha=HA, seed=1))


def test_the_card_of_a_working_network_leads_to_a_moment_without_cut_links():
    history = simulate(8, do.FailSwitch(at=START, duration=seconds(1)))
    cursor = Cursor(history.timeline)
    cursor.move_to(history.data.chain.get_latest("links_restored").event_id)
    assert not any(link.cut for link in cursor.state.links.values())


def test_an_effect_is_never_merged_into_a_card_before_its_action():
    history = simulate(9, do.StopClusterServices(at=START, node=2), do.StopClusterServices(at=seconds(8), node=3))
    assert {"B services stop requested > B left cleanly", "C services stop requested > C left cleanly"} <= {
        *list_arrows(history)
    }


def test_nodes_share_the_lane_of_a_failed_link_after_another_node_is_gone():
    history = simulate(
        20, do.FailSwitch(at=START, duration=seconds(60)), do.CutPower(at=seconds(9), node=3), cluster=TWO_LINKS
    )
    assert re.search(r"^ A B +network", draw(history), re.MULTILINE)


@pytest.mark.slow
def test_a_relocation_leads_back_to_the_crash():
    history = simulate(70, do.CrashGuest(at=START, node=1, can_start="elsewhere"), ha=HA)
    assert list_arrows(history)[1:] == [
        "VM 110 crashed on A > VM 110 start fails on A",
        "VM 110 start fails on A > VM 110 move requested by HA",
        "VM 110 move requested by HA > VM 110 started on B",
    ]


def test_the_removal_of_a_second_node_leads_back_to_its_own_failure():
    faults = do.CutPower(at=START, node=1), do.CutPower(at=seconds(9), node=2)
    assert "B loses power > B removed" in list_arrows(simulate(20, *faults, cluster=ClusterSpec(nodes=5)))


def test_a_problem_that_began_and_ended_in_the_last_column_is_not_labeled_as_the_current_state():
    outages = [do.FailSwitch(at=seconds(start_s), duration=seconds(0.02), node=2) for start_s in (3, 13)]
    history = simulate(13.03, *outages)
    state = get_lane(history, 2, Component.NETWORK).get_state(history.end_ns)
    assert not state.is_problem
    for width in (80, 100, 120):
        rows = get_text(draw_timeline(show(history, can_grow=True), width, 35).canvas).splitlines()
        (row,) = (row for row in rows if " network " in row)
        labels = re.findall("[a-z]+(?: [a-z]+)*", re.sub(r"◂ (was: \w+|[\w ]+, (?:then|now))", "", row))
        assert labels[-1] in ("network", *state.labels), row


@pytest.mark.slow
def test_a_bar_that_is_too_short_for_its_label_is_labeled_from_the_right():
    history = simulate(90, do.PauseProcess(at=START, node=2, duration=seconds(3)), do.CutPower(at=seconds(80), node=3))
    assert re.search(r"membership .*◂ forming.*, then all 3 nodes", draw(history))
    assert Status.KNET_LINK_DOWN not in [change.fact.status for change in history.data.facts.changes], "B was paused"


@pytest.mark.slow
def test_a_node_that_lost_changes_is_not_in_the_row_of_healthy_nodes():
    history = run_demo(5)
    (lost,) = (step for step in history.steps if step.kind == "write_lost")
    assert lost.nodes == [1]
    assert re.search(r"^ B +─ no local fault", draw(history, 200, 60), re.MULTILINE)


@pytest.mark.slow
def test_no_member_seems_to_leave_when_a_node_joins():
    history = simulate(12, do.AddNode(at=START))
    changes = (change for change in history.data.facts.changes if change.time_ns >= START)
    assert {change.fact.memberships[0] for change in changes if change.fact.memberships} == {(1, 2, 3), (1, 2, 3, 4)}


@pytest.mark.slow
def test_the_lane_of_a_component_says_that_it_is_the_node_that_is_off():
    history = simulate(60, do.CutLinks(at=START, nodes=(3,)), do.CutPower(at=seconds(20), node=3))
    assert re.search(r"quorum .* node powered off", draw(history))


@pytest.mark.slow
def test_the_label_of_a_short_bar_leaves_room_for_that_of_an_earlier_healthy_period():
    history = simulate(40, do.PauseProcess(at=START, node=2, duration=seconds(3)), do.CutPower(at=seconds(22), node=3))
    for width in range(100, 160, 6):
        assert re.search(r"membership .*◂ forming[^▏]*, then (all 3 nodes|3/3)", draw(history, width)), width


def test_the_shortest_token_timeout_is_labeled_as_such_while_its_node_runs():
    faults = (
        do.CutLinks(at=seconds(2), nodes=(3,)),
        do.EditConf(at=seconds(10), node=1, key="totem.token", value="6000"),
    )
    history = simulate(30, *faults, do.CutPower(at=seconds(20), node=3))
    assert "shortest token timeout 3.125 s" in draw(history, 200)
    assert not history.data.do_token_timeouts_differ(seconds(25))
    assert history.data.get_timeout_ns("token", seconds(25)) == seconds(6.125)


def test_the_idle_waits_of_a_partition_are_judged_by_its_own_token_timeout():
    edit = do.EditConf(at=seconds(10), node=1, key="totem.token", value="10000")
    history = simulate(45, do.CutLinks(at=seconds(2), nodes=(3,)), edit)
    text = draw(history, 200)
    assert "longest token timeout 10.125 s on A B " in text
    assert "shortest token timeout 3.125 s on C " in text
    assert history.data.token_waits.get_peak(seconds(15), seconds(45)) < 1.2 * history.data.get_hold_ns(seconds(15))


@pytest.mark.parametrize(("outdated", "is_held_longer"), [(1, False), (3, True)])
def test_only_the_timeout_of_the_representative_makes_longer_waits_normal(outdated, is_held_longer):
    edit = do.EditConf(at=seconds(3), node=2, key="totem.token", value="10000")
    data = simulate(6, do.KillProcess(at=seconds(2), node=outdated, process="pmxcfs"), edit).data
    assert data.do_token_timeouts_differ(seconds(6))
    assert (data.get_hold_ns(seconds(6)) > seconds(1)) == is_held_longer


def test_a_node_that_boots_with_an_old_configuration_neither_lowers_the_timeout_nor_regains_quorum():
    edit = do.EditConf(at=seconds(12), node=1, key="totem.token", value="6000")
    history = simulate(35, do.CutPower(at=seconds(3), node=3), edit, do.StartNode(at=seconds(15), node=3))
    assert history.data.get_timeout_ns("token", seconds(16.5)) == seconds(6.125)
    assert re.search(r"quorum .*none: corosync isn't running", draw(history, 200))


def test_a_longest_wait_below_a_second_is_not_rounded():
    history = simulate(9, do.DropToken(at=START))
    peak_ns = history.data.token_waits.get_peak(START, history.end_ns)
    assert peak_ns < seconds(1)
    assert f"longest wait {round(peak_ns / 1e6)} ms" in draw(history)


def test_the_lane_of_a_hung_disk_keeps_its_fault_while_the_node_is_off():
    faults = do.InjectDiskFault(at=seconds(3), node=3, fault="stuck"), do.CutPower(at=START, node=3)
    assert get_lane(simulate(6, *faults), 3, Component.DISK).current.is_problem


def test_a_longer_token_timeout_without_its_own_line_is_named_with_the_shortest():
    edit = do.EditConf(at=seconds(4), node=2, key="totem.token", value="10000", file="/etc/corosync/corosync.conf")
    history = simulate(40, edit, do.ReloadConf(at=seconds(5), node=2))
    assert "timeout 3.125 s on A C, longest timeout 10.125 s on B" in draw(history, 200)


def test_states_declare_the_explanations_in_their_labels() -> None:
    for status, state in LANE_TEMPLATES.items():
        if state.labels[1:] and state.severity is not LaneSeverity.WARNING:
            assert state.has_explanation == (":" in state.labels[-2]), status


def test_the_limit_in_a_low_plot_does_not_read_like_a_second_timeout():
    history = simulate(20, do.CutPower(at=START, node=3))
    rows = [row for height in range(6, 12) for row in draw(history, 160, height).splitlines() if "longest wait" in row]
    assert any("token timeout limit 3.125 s" in row for row in rows)
    assert not any("token timeout 3.125 s" in row for row in rows)


def test_a_short_bar_before_an_outage_of_the_node_has_a_label():
    faults = do.CutLinks(at=seconds(5), nodes=(3,)), do.StallDisk(at=seconds(1), node=3, duration=seconds(2))
    history = simulate(40, *faults, do.CutPower(at=seconds(6), node=3))
    assert re.search("network .*◂ was: isolated", draw(history, 80))


def test_an_offline_node_keeps_its_label_if_its_last_lane_is_hidden():
    faults = do.CutLinks(at=seconds(1), nodes=(3,)), do.StallDisk(at=seconds(1), node=3, duration=seconds(2))
    history = simulate(40, *faults, do.CutPower(at=seconds(15), node=3))
    texts = [
        text for height in range(5, 10) if re.search(r"(?s)network.*↓ \d more", text := draw(history, 120, height))
    ]
    assert texts and all("powered off" in text for text in texts)
