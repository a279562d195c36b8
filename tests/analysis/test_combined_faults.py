"""Tests that the arrows and explanations blame the right fault if a run has several."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.analysis.histories import list_arrows, read_state, simulate
from tests.analysis.test_event_to_explain import HA, START, ask_why
from tests.sim.runs import seconds
from tests.tui.timeline.situations import show
from tests.tui.timeline.test_pictures import get_text
from totemviz.analysis.causal_chain import build_causal_chain, explain_event
from totemviz.analysis.event_to_explain import find_event_to_explain
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, HaSpec
from totemviz.state.facts import Component
from totemviz.trace import events as ev
from totemviz.tui.views.timeline.scene_renderer import draw_timeline

pytestmark = pytest.mark.slow

TWO_NODES = ClusterSpec(nodes=2)
ALL_SEVEN = HaSpec(tuple(range(1, 8)))


def test_a_second_removal_is_not_a_repetition_of_the_one_that_led_to_it():
    faults = do.KillProcess(at=START, node=2), do.StartNode(at=seconds(60), node=2)
    history = simulate(80, *faults, cluster=TWO_NODES, ha=HaSpec((1, 2)))
    first, second = (step for step in history.steps if step.kind == "token_timeout")
    assert first.time_ns < history.data.chain.get_latest("fenced").time_ns < second.time_ns


def test_a_countdown_is_blamed_on_the_fault_that_began_it():
    history = simulate(
        58, do.InjectDiskFault(at=START, node=3, fault="full"), do.KillProcess(at=seconds(45), node=3), ha=HA
    )
    assert history.data.chain.get_latest("watchdog_warned").root.kind == "disk_fault"


def test_a_cut_leads_to_the_removal_although_the_token_was_lost_at_random():
    history = simulate(32, do.SetPacketLoss(at=START, percent=20), do.CutLinks(at=seconds(12), nodes=(1,)))
    removal = next(step for step in history.steps if step.kind in ("removed", "split") and step.time_ns > seconds(12))
    assert "partition" in [cause.kind for cause in removal.causes]


def test_corosync_exits_because_of_the_disk_that_cannot_store_its_ring_id():
    history = simulate(14, do.InjectDiskFault(at=START, node=2, fault="io_error"), do.CutPower(at=seconds(6), node=3))
    assert "B disk has I/O errors > B corosync exits" in list_arrows(history)


def test_the_last_node_to_fail_also_rejoins():
    faults = do.CutPower(at=START, node=1), do.CutPower(at=seconds(15), node=2)
    starts = do.StartNode(at=seconds(16), node=1), do.StartNode(at=seconds(25), node=2)
    history = simulate(32, *faults, *starts, cluster=TWO_NODES)
    assert history.describe(history.data.chain.get_latest("rejoined")) == ("A B", "rejoined")


def test_a_guest_waits_for_its_fenced_node_and_for_the_old_lock():
    history = simulate(150, do.SkewClock(at=START, node=3, offset=seconds(300)), ha=HA)
    assert [type(step.event.body) for step in ask_why(history, 90).steps[-2:]] == [ev.NodeFenced, ev.GuestStopped]
    causes = history.data.chain.get_latest("guest_restarted").causes
    assert {cause.kind for cause in causes} >= {"lock_expired", "rejoined"}


def test_a_node_that_is_paused_during_another_failure_is_removed_because_of_the_pause():
    pause = do.PauseProcess(at=seconds(9), node=4, duration=seconds(20))
    history = simulate(22, do.CutPower(at=START, node=5), pause, cluster=ClusterSpec(nodes=5))
    assert any(arrow.startswith("D corosync paused >") and "removed" in arrow for arrow in list_arrows(history))


def test_a_refused_command_does_not_make_a_routine_synchronization_notable():
    faults = do.SetExpectedVotes(at=START, node=1, votes=1), do.StopClusterServices(at=seconds(6), node=2)
    history = simulate(22, *faults, do.StartNode(at=seconds(14), node=2), ha=HA)
    assert "changes_adopted" not in [step.kind for step in history.steps]


def test_an_exit_with_an_outdated_conf_is_explained_instead_of_the_earlier_outage():
    faults = do.CutPower(at=START, node=3), do.EditConf(at=seconds(13), node=1, key="totem.token", value="2000")
    history = simulate(22, *faults, do.StartNode(at=seconds(15), node=3), ha=HA)
    assert ask_why(history, 22).first.body.action == "edit_conf"


def test_nodes_that_lose_their_locks_for_different_reasons_have_their_own_cards():
    history = simulate(25, do.KillProcess(at=START, node=2), cluster=TWO_NODES, ha=HaSpec((1, 2)))
    assert {"B services killed > B HA lock renewal fails", "A no quorum > A's HA lock renewal fails"} <= set(
        list_arrows(history)
    )


def test_a_blocked_corosync_does_not_keep_the_membership_forming():
    faults = do.InjectDiskFault(at=seconds(5), node=2, fault="stuck"), do.CutPower(at=seconds(6), node=3)
    history = simulate(30, *faults)
    assert history.data.facts.get_fact(0, Component.MEMBERSHIP).memberships == ((1,),)


def test_a_recurring_problem_is_explained_instead_of_a_harmless_intervention():
    faults = do.FlapLink(at=seconds(5), node=5, duration=seconds(30)), do.RepairDisk(at=seconds(14), node=1)
    assert ask_why(simulate(32, *faults, cluster=ClusterSpec(nodes=5)), 32).first.body.action == "flap_link"


def test_the_error_state_of_a_guest_is_explained_instead_of_a_repair_that_leaves_it_down():
    faults = do.CrashGuest(at=seconds(15), node=1, can_start="nowhere"), do.RepairGuest(at=seconds(80))
    assert ask_why(simulate(83, *faults, ha=HA), 83).last.body.new == "error"


def test_a_forced_quorum_is_the_cause_of_a_minority_that_fences_the_other_nodes():
    faults = do.CutLinks(at=seconds(15), nodes=(1,)), do.SetExpectedVotes(at=seconds(25), node=1, votes=1)
    history = simulate(100, *faults, ha=HA)
    decision = ev.HaStateChanged("node", "pve2", "unknown", "fence")
    fencing = next(event for event in history.timeline if (event.node, event.body) == (1, decision))
    assert history.graph.trace_back(fencing.id)[-1][0].body.action == "expected_votes"


def test_a_hung_disk_that_is_also_slow_keeps_its_node_from_booting_because_it_hangs():
    faults = (
        do.InjectDiskFault(at=START, node=3, fault="stuck"),
        do.InjectDiskFault(at=seconds(6), node=3, fault="slow"),
        do.CutPower(at=seconds(7), node=3),
        do.StartNode(at=seconds(8), node=3),
    )
    assert "C disk hangs > C can't boot" in list_arrows(simulate(10, *faults))


def test_a_rejoin_is_not_caused_by_packet_loss():
    history = simulate(40, do.SetPacketLoss(at=START, percent=30), cluster=TWO_NODES)
    rejoins = [step for step in history.steps if step.kind == "rejoined"]
    assert rejoins
    assert not any(step.causes for step in rejoins)


def test_a_cut_to_one_peer_is_not_why_a_starting_node_lacks_quorum():
    faults = (
        do.CutLinks(at=START, nodes=(3,)),
        do.KillProcess(at=START, node=2),
        do.KillProcess(at=seconds(6), node=1),
        do.StartNode(at=seconds(7), node=1),
    )
    arrows = list_arrows(simulate(15, *faults))
    assert any("B services killed > A" in arrow and "no quorum" in arrow for arrow in arrows)


def test_corosync_that_exits_again_after_a_start_gets_another_card():
    faults = do.InjectDiskFault(at=START, node=2, fault="io_error"), do.KillProcess(at=seconds(6), node=3)
    history = simulate(20, *faults, do.StartNode(at=seconds(15), node=2))
    assert [step.repeats_ns for step in history.steps if step.kind == "corosync_exited"] == [[], []]


def test_an_ignored_command_is_traced_to_its_own_call():
    history = simulate(
        25,
        do.RunHaManager(at=seconds(11), node=1, command="crm-command migrate vm:999 pve2"),
        do.RunHaManager(at=seconds(12), node=1, command="set vm:110 --state stopped"),
        ha=HA,
    )
    assert "ha-manager migrate vm:999 pve2 > HA master ignores the command" in list_arrows(history)


def test_a_write_is_slow_because_of_the_latency():
    history = simulate(
        20, do.SetLinkDelay(at=START, delay=seconds(0.4)), do.WriteFile(at=seconds(7), node=2, replace=True)
    )
    assert history.data.chain.get_latest("write_slow").root.kind == "delay"


def test_a_recovery_is_traced_to_the_failed_node_although_the_master_never_saw_it_leave():
    outage = [do.CutPower(at=seconds(21), node=node) for node in (1, 2, 3)]
    starts = [do.StartNode(at=seconds(30), node=node) for node in (2, 3)]
    chain = ask_why(simulate(115, *outage, *starts, ha=HA), 115)
    assert (type(chain.last.body), chain.last.body.guest) == (ev.GuestStarted, "vm:110")
    assert (chain.first.body.action, chain.first.node) == ("power_loss", 1)


@pytest.mark.parametrize(("pause_s", "root"), [(20, "pause"), (6, "power_loss")])
def test_a_write_waits_for_a_paused_pmxcfs_only_if_it_delays_the_synchronization(pause_s, root):
    history = simulate(
        30,
        do.PauseProcess(at=seconds(8), node=3, process="pmxcfs", duration=seconds(pause_s)),
        do.CutPower(at=seconds(12), node=2),
        do.WriteFile(at=seconds(13 if root == "power_loss" else 22), node=1),
    )
    assert history.data.chain.get_latest("write_slow").root.kind == root


def test_an_expired_lock_is_marked_only_on_the_guests_of_its_node():
    faults = do.CutPower(at=START, node=4), do.CutPower(at=seconds(40), node=5)
    history = simulate(140, *faults, cluster=ClusterSpec(nodes=5), ha=HaSpec((1, 4, 5)))
    assert [step.guests for step in history.steps if step.kind == "lock_expired"] == [["vm:140"]]


def test_a_lock_that_is_regained_after_a_warning_has_a_card_after_that_warning():
    faults = do.CutLinks(at=START, nodes=(4, 5)), do.RestoreLinks(at=seconds(48.5))
    history = simulate(57, *faults, cluster=ClusterSpec(nodes=5), ha=HaSpec((1, 4, 5)))
    assert [(step.kind, step.nodes) for step in history.steps[-2:]] == [
        ("watchdog_warned", [4]),
        ("lock_regained", [4]),
    ]


def test_a_leave_message_that_a_blocked_node_reads_late_is_no_second_departure():
    faults = (
        do.StallDisk(at=START, node=2, duration=seconds(20)),
        do.RestartService(at=seconds(8), node=1, process="corosync"),
    )
    history = simulate(28, *faults)
    assert [(step.nodes, step.repeats_ns) for step in history.steps if step.kind == "left"] == [([1], [])]
    assert "didn't time out" not in get_text(draw_timeline(show(history), 200, 50).canvas), "B was removed"


def test_a_recovery_never_precedes_the_command_that_caused_it():
    commands = (do.SetExpectedVotes(at=seconds(time_s), node=node, votes=1) for time_s, node in ((25, 1), (28, 2)))
    history = simulate(
        40, do.CutLinks(at=seconds(10), nodes=(2,)), *commands, cluster=TWO_NODES, ha=HaSpec((1, 2)), seed=1
    )
    assert [step.nodes for step in history.steps if step.kind == "lock_regained"] == [[1], [2]]


def test_the_end_of_packet_loss_neither_hides_an_outage_nor_is_marked_on_an_offline_node():
    losses = (do.SetPacketLoss(at=seconds(time_s), percent=percent) for time_s, percent in ((5, 1), (25, 0)))
    history = simulate(45, *losses, do.CutPower(at=seconds(10), node=1), ha=HA)
    explained = history.timeline[find_event_to_explain(history, read_state(history, len(history.timeline) - 1))]
    assert isinstance(explained.body, ev.GuestStopped)
    number = history.find_number(history.data.chain.get_latest("loss"))
    (row,) = (row for row in get_text(draw_timeline(show(history), 200, 50).canvas).split("\n") if " A " in row[:3])
    assert f" {number} " not in row


def test_a_link_to_a_paused_node_goes_down_because_of_the_pause_and_not_a_later_setting():
    pause = do.PauseProcess(at=START, node=3, process="corosync", duration=seconds(5))
    history = simulate(7, pause, do.SetTimeout(at=seconds(5.1), key="token", value=1000))
    down = next(
        event for event in history.timeline if getattr(event.body, "change", "") == "down" and event.time_ns > START
    )
    assert build_causal_chain(history.graph, down.id).first.body.action == "pause"


def test_an_expired_lock_is_blamed_on_the_first_failure_since_its_last_renewal():
    faults = do.CutPower(at=START, node=3), do.StartNode(at=seconds(20), node=3), do.CutPower(at=seconds(35), node=3)
    history = simulate(140, *faults, ha=HA)
    assert history.data.chain.get_latest("lock_expired").root.time_ns == START


def test_a_failure_within_a_partition_is_the_cause_of_its_lost_quorum():
    faults = (
        do.CutLinks(at=START, nodes=(3, 4)),
        do.SetExpectedVotes(at=seconds(15), node=1, votes=2),
        do.CutPower(at=seconds(20), node=2),
    )
    history = simulate(30, *faults, cluster=ClusterSpec(nodes=4))
    assert history.data.chain.get_latest("quorum_lost").root.kind == "power_loss"


def test_the_strip_begins_with_the_node_that_is_about_to_be_fenced():
    faults = do.FailSwitch(at=START, duration=seconds(10)), do.InjectDiskFault(at=seconds(7), node=3, fault="stuck")
    scene = replace(show(simulate(30, *faults, ha=HA), can_grow=True), is_compact=True)
    assert get_text(draw_timeline(scene, 120, 6).canvas).split("\n")[1].startswith(" C ")


def test_a_removal_is_dated_by_the_nodes_that_remove_the_node():
    faults = do.CutLinks(at=START, nodes=(4,)), do.InjectDiskFault(at=seconds(6), node=5, fault="io_error")
    history = simulate(25, *faults, cluster=ClusterSpec(nodes=5))
    removal = next(
        event for event in history.timeline if event.node != 4 and 4 in getattr(event.body, "unannounced", ())
    )
    alone, removed = (step for step in history.steps if step.kind == "removed" and 4 in step.nodes)
    assert history.describe(alone) == ("D", "loses its peers")
    assert (history.describe(removed)[1], removed.time_ns) == ("removed", removal.time_ns)


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (do.CutLinks(at=START, nodes=(3,)), do.CutPower(at=seconds(30), node=3)),
        (do.CutLinks(at=START, nodes=(3,)), do.SkewClock(at=seconds(30), node=3, offset=seconds(300))),
        (do.InjectDiskFault(at=START, node=3, fault="stuck"), do.CutPower(at=seconds(30), node=3)),
    ],
)
def test_an_expired_lock_is_not_blamed_on_the_failure_of_a_node_that_no_longer_renewed_it(first, second):
    assert simulate(145, first, second, ha=HA).data.chain.get_latest("lock_expired").root.time_ns == START


def test_a_block_is_not_blamed_on_a_fault_that_the_disk_already_had():
    faults = (do.InjectDiskFault(at=seconds(time_s), node=3, fault="stuck") for time_s in (12, 14))
    assert simulate(25, *faults, ha=HA).data.chain.get_latest("pmxcfs_blocked").root.time_ns == seconds(12)


def test_a_retransmit_is_not_blamed_on_a_packet_for_a_node_that_is_not_a_member():
    faults = do.ShutDownNode(at=seconds(3), node=4), do.AddNode(at=seconds(7))
    history = simulate(13, *faults, cluster=ClusterSpec(nodes=6))
    resent = history.data.chain.get_latest("messages_resent")
    assert resent.root.kind == "add_node"
    assert build_causal_chain(history.graph, resent.event_id).first.body.action == "add_node"


@pytest.mark.parametrize(
    ("fault", "cause"),
    [
        (do.InjectDiskFault(at=START, node=3, fault="stuck"), "pmxcfs_blocked"),
        (do.CutLinks(at=START, nodes=(3,)), "lock_lost"),
        (do.PauseProcess(at=START, node=3, process="pve-ha-lrm", duration=seconds(200)), "pause"),
        (do.KillProcess(at=START, node=3, process="pve-ha-lrm"), "kill"),
    ],
)
def test_a_lock_expires_because_of_what_stopped_its_renewals_before_the_reset(fault, cause):
    history = simulate(170, fault, ha=HA)
    assert [step.kind for step in history.data.chain.get_latest("lock_expired").causes] == [cause]
    started = history.data.chain.get_latest("guest_restarted")
    assert any("the watchdog resets C" in line for line in explain_event(history.timeline, started.event_id))
    is_reset_needed = cause == "pmxcfs_blocked"  # Otherwise, C had already left, or has rejoined in time.
    assert ("C fenced > VM 130 in recovery" in list_arrows(history)) == is_reset_needed


def test_the_token_cards_of_a_split_cluster_name_the_nodes_that_they_concern():
    history = simulate(95, do.CutLinks(at=seconds(20), nodes=(1, 5, 6)), cluster=ClusterSpec(nodes=7), ha=ALL_SEVEN)
    cards = [" ".join(history.describe(step)) for step in history.steps if step.kind in ("token_lost", "token_timeout")]
    assert cards[:2] == ["token lost", "token timeout"]
    assert cards[2:] == ["token lost for A", "token timeout on A before its reset"]


def test_a_repaired_link_is_not_blamed_for_a_node_that_has_failed_since():
    faults = do.CutLinks(at=seconds(2), nodes=(2,)), do.CutPower(at=seconds(12), node=2)
    history = simulate(25, *faults, do.RestoreLinks(at=seconds(14)), do.CutPower(at=seconds(16), node=3))
    assert {cause.root.kind for cause in history.data.chain.get_latest("quorum_lost").causes} == {"power_loss"}


def test_a_late_token_timeout_does_not_seem_to_cause_the_reset_of_a_frozen_node():
    history = simulate(51, do.PauseProcess(at=START, node=3, duration=seconds(40), process="host"), ha=HA)
    kinds = [step.kind for step in history.steps]
    assert (kinds.count("token_timeout"), kinds.count("fenced")) == (1, 1)


def test_a_lossy_link_that_goes_down_again_is_not_blamed_on_a_repaired_cut():
    faults = (
        do.CutLinks(at=seconds(1), nodes=(2,)),
        do.SetPacketLoss(at=seconds(2), percent=20),
        do.RestoreLinks(at=seconds(6)),
    )
    history = simulate(40, *faults)
    changes = (event for event in history.timeline if isinstance(event.body, ev.HostLinkChanged))
    failures = [event for event in changes if event.body.change == "down" and event.time_ns > seconds(10)]
    roots = (build_causal_chain(history.data.graph, event.id).steps[0].event for event in failures)
    assert {root.body.action for root in roots} == {"loss"}


def test_a_start_without_quorum_names_the_earlier_fault_that_led_to_the_reset():
    faults = do.FailSwitch(at=seconds(9), duration=seconds(38)), do.CutLinks(at=seconds(41), nodes=(1,))
    history = simulate(145, *faults, do.RestoreLinks(at=seconds(39)), ha=HA)
    lines = explain_event(history.timeline, history.data.chain.get_latest("quorum_lost").event_id)
    assert any("switch" in line for line in lines)
