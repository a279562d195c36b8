"""Tests that a card names the right nodes, and that each arrow into it is true for all of them."""

from __future__ import annotations

import pytest

from tests.analysis.histories import list_arrows, simulate
from tests.sim.runs import find_events, seconds
from totemviz.analysis.causal_chain import explain_event
from totemviz.analysis.history import History
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import ClusterSpec, HaSpec
from totemviz.totem.effects import MembershipInstalled
from totemviz.trace import events as ev
from totemviz.units import MS, US, Duration

START, LATER = seconds(3), seconds(4)
FIVE_NODES = ClusterSpec(nodes=5)


def test_nodes_that_one_membership_removes_for_different_reasons_have_their_own_cards():
    faults = do.CutPower(at=START, node=2), do.CutPower(at=LATER, node=3)
    arrows = list_arrows(simulate(11, *faults, cluster=ClusterSpec(nodes=4)))
    assert {"token timeout > B removed", "C loses power > C removed"} == {
        one for one in arrows if one.endswith("removed")
    }
    assert {"B removed > A D no quorum", "C removed > A D no quorum"} <= set(arrows)


def test_a_partial_repair_does_not_claim_to_restore_all_cut_links():
    cuts = (do.CutLinks(at=START, nodes=(node,)) for node in (2, 3))
    history = simulate(12, *cuts, do.RestoreLinks(at=seconds(11), nodes=(2,)), cluster=FIVE_NODES)
    assert "selected links restored" in list_arrows(history)


def test_nodes_that_rejoin_together_for_different_reasons_have_their_own_cards():
    faults = do.CutPower(at=START, node=2), do.CutLinks(at=START, nodes=(3,))
    repairs = do.StartNode(at=seconds(11), node=2), do.RestoreLinks(at=seconds(11.5))
    arrows = list_arrows(simulate(17, *faults, *repairs, cluster=FIVE_NODES))
    assert [one for one in sorted(arrows) if one.endswith("rejoined")] == [
        "B started > B rejoined",
        "cut links restored > C rejoined",
    ]


def test_all_members_become_quorate_together():
    faults = do.CutPower(at=START, node=2), do.CutPower(at=START, node=3), do.StartNode(at=seconds(11), node=2)
    assert "B rejoined > A B quorate" in list_arrows(simulate(17, *faults))


def test_a_whole_partition_loses_its_token():
    faults = do.CutLinks(at=START, nodes=(2,)), do.CutPower(at=seconds(12), node=3)
    assert "C loses power > token lost for A D E" in list_arrows(simulate(16, *faults, cluster=FIVE_NODES))


@pytest.mark.parametrize(
    ("actions", "card"),
    [
        ([do.CutLinks(at=START, nodes=(2,))], "B isolated"),
        ([do.CutLinks(at=START, nodes=(1, 3))], "A C split off"),
        ([do.SetLinkDelay(at=START, delay=Duration(50 * US))], "network had no delay"),
        ([do.FailSwitch(at=seconds(2.9), duration=Duration(MS)), do.RestoreLinks(at=START)], "no cut links to restore"),
        ([do.RestartService(at=seconds(2.4), node=2, process="corosync")], "B corosync starts"),
    ],
)
def test_a_card_says_what_an_action_has_changed(actions, card):
    history = simulate(3.001, *actions)
    assert card in [" ".join(history.describe(step)) for step in history.steps]


def test_an_explanation_names_a_write_by_its_file():
    history = simulate(11, do.CutLinks(at=START, nodes=(3,)), do.WriteFile(at=seconds(10.5), node=3))
    failure = history.data.chain.get_latest("write_failed")
    assert "the write to 100.conf on C fails" in explain_event(history.timeline, failure.event_id)[-1]


def test_a_lock_is_lost_because_of_the_pause_of_the_nodes_own_corosync():
    pause = do.PauseProcess(at=seconds(10), node=2, process="corosync", duration=seconds(47))
    history = simulate(31, pause, do.StopClusterServices(at=seconds(25), node=2), ha=HaSpec((2,)))
    assert [cause.kind for cause in history.data.chain.get_latest("lock_lost").causes] == ["pause"]


@pytest.mark.slow
def test_a_new_master_has_a_card_that_explains_a_late_recovery():
    history = simulate(200, do.CutPower(at=seconds(12), node=1), ha=HaSpec((1,)))
    election = history.data.chain.get_latest("master_changed")
    assert [cause.kind for cause in election.causes] == ["power_loss"]
    assert election in history.data.chain.get_latest("lock_expired").causes


CONFIG, MOVED_CONFIG = "nodes/pve2/qemu-server/120.conf", "nodes/pve1/qemu-server/120.conf"


@pytest.mark.parametrize(
    ("action", "card"),
    [
        (do.DeleteFile(at=seconds(12), node=3, path=CONFIG), "VM 120 config deleted"),
        (
            do.DeleteFile(at=seconds(12), node=2, path="/etc/pve/qemu-server/120.conf"),
            "VM 120 config deleted",
        ),
        (do.RenameFile(at=seconds(12), node=1, path=CONFIG, to=MOVED_CONFIG), "VM 120 config moved"),
    ],
)
def test_an_ha_error_is_traced_to_the_removal_of_the_guests_configuration(action, card):
    history = simulate(41, action, ha=HaSpec((2,)))
    assert list_arrows(history) == [card, f"{card} > B LRM can't find VM 120", f"{card} > VM 120 HA error state"]
    for state in ("migrate", "error"):
        change = next(event for event in history.timeline if getattr(event.body, "new", "") == state)
        assert history.data.graph.trace_back(change.id)[-1][0].id == history.steps[0].event_id


def test_only_the_move_that_succeeds_at_once_is_called_moved():
    moves = (do.RenameFile(at=seconds(12), node=node, path=CONFIG, to=MOVED_CONFIG) for node in (3, 1))
    history = simulate(13, do.CutLinks(at=START, nodes=(3,)), *moves, ha=HaSpec((2,)))
    verbs = {step.nodes[0]: history.describe(step)[1] for step in history.steps if step.kind == "rename"}
    assert verbs == {3: "move requested", 1: "moved"}


def test_a_move_to_the_same_path_has_no_card():
    assert not simulate(13, do.RenameFile(at=seconds(12), node=1, path=CONFIG, to=CONFIG), ha=HaSpec((2,))).steps


def test_a_migration_is_not_traced_to_the_first_start_or_to_a_restored_configuration():
    away = do.RenameFile(at=seconds(12), node=1, path=CONFIG, to=MOVED_CONFIG)
    history = simulate(19, away, do.RenameFile(at=seconds(17.9), node=1, path=MOVED_CONFIG, to=CONFIG), ha=HaSpec((2,)))
    request = next(event for event in history.timeline if getattr(event.body, "new", "") == "migrate")
    missed = next(event for event in history.timeline if isinstance(event.body, ev.GuestNotFound))
    assert [cause.event_id for cause in history.data.graph.find_causes(request)] == [missed.id, request.cause]


def test_the_deletion_of_another_file_has_no_action_card():
    history = simulate(5, do.DeleteFile(at=LATER, node=1, path="qemu-server/999.conf"), ha=HaSpec((2,)))
    assert [step.kind for step in history.steps] == ["write_failed"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "fault",
    [
        do.SetPacketLoss(at=LATER, nodes=(5,), percent=90),
        do.SetPacketLoss(at=LATER, target=5, percent=100),
        do.SetLinkDelay(at=LATER, nodes=(5,), delay=seconds(5)),
    ],
)
def test_a_node_with_bad_links_is_not_removed_because_another_node_loses_power(fault):
    history = simulate(12, do.CutPower(at=START, node=2), fault, cluster=ClusterSpec(nodes=6))
    removals = [step for step in history.steps if step.kind == "removed" and 5 in step.nodes]
    assert {cause.root.kind for step in removals for cause in step.causes} in ({"loss"}, {"delay"})


@pytest.mark.parametrize(("second_s", "until_s", "letter"), [(7, 15, "D"), (12, 23, "B")])
def test_a_node_rejoins_because_its_own_nic_works_again(second_s, until_s, letter):
    flaps = do.FlapLink(at=seconds(5), node=2), do.FlapLink(at=seconds(second_s), node=4)
    arrows = list_arrows(simulate(until_s, *flaps, cluster=FIVE_NODES))
    assert [one for one in arrows if one.endswith("rejoined")] == [f"NIC on {letter} works again > {letter} rejoined"]


def test_nics_that_flap_differently_have_their_own_cards():
    flaps = (do.FlapLink(at=START, node=node, downtime=seconds(node)) for node in (1, 3))
    arrows = list_arrows(simulate(4.1, *flaps))
    assert [one for one in arrows if one.endswith("works again")] == ["NIC on A works again"]


def test_the_links_of_a_new_node_do_not_repeat_an_outage():
    history = simulate(4.1, do.FailSwitch(at=START, duration=seconds(9)), do.AddNode(at=LATER))
    assert history.steps[0].repeats_ns == []


POWER_LOSS, STOP = do.CutPower(at=LATER, node=1), do.StopClusterServices(at=LATER, node=1)
DISK_STALL = do.StallDisk(at=START, node=2, duration=seconds(16))


@pytest.mark.parametrize(
    ("trigger", "stall", "model"),
    [
        (STOP, do.PauseProcess(at=seconds(4.00045), node=2, duration=seconds(9)), HostModel.MEASURED),
        (POWER_LOSS, do.PauseProcess(at=seconds(8), node=2, duration=seconds(9)), HostModel.MEASURED),
        (POWER_LOSS, do.PauseProcess(at=seconds(8), node=2, duration=seconds(9), process="host"), HostModel.MEASURED),
        (POWER_LOSS, DISK_STALL, HostModel.MEASURED),
        (POWER_LOSS, DISK_STALL, HostModel.ARTICLE),
    ],
)
def test_a_node_that_stalls_during_a_membership_change_is_alone_because_of_the_stall(trigger, stall, model):
    history = simulate(27, trigger, stall, host_model=model)
    assert find_root_of_lone_membership(history, 2).action == stall.__struct_config__.tag
    arrows = list_arrows(history)
    assert "B removed > B no quorum" in arrows
    assert not any("cluster splits" in arrow for arrow in arrows)


def test_a_pause_that_ends_during_a_membership_change_explains_both_sides_of_the_split():
    history = simulate(18, POWER_LOSS, do.PauseProcess(at=seconds(8), node=2, duration=seconds(5)))
    assert [find_root_of_lone_membership(history, node).action for node in (2, 3)] == ["pause", "pause"]
    assert "knet on B marks a link down > cluster splits" in list_arrows(history)


def test_a_pause_does_not_explain_the_membership_of_a_node_that_was_already_isolated():
    faults = do.CutLinks(at=LATER, nodes=(2,)), do.PauseProcess(at=seconds(8), node=2, duration=seconds(9))
    assert find_root_of_lone_membership(simulate(22, *faults), 2).action == "partition"


def find_root_of_lone_membership(history: History, node: int) -> ev.Body:
    """Return the root cause of the first membership in which a node has lost all of its peers."""
    memberships = find_events(history.timeline, MembershipInstalled, node)
    event = next(event for event, body in memberships if body.left and body.members == (node,))
    return history.graph.trace_back(event.id)[-1][0].body


def list_arrows_to(effect: str, history: History) -> list[str]:
    return [arrow.partition(" > ")[0] for arrow in list_arrows(history) if effect in arrow.partition(" > ")[2]]


def test_a_slow_write_is_not_due_to_the_removal_that_ends_its_wait():
    history = simulate(11, do.CutPower(at=START, node=3), do.WriteFile(at=LATER, node=1))
    assert list_arrows_to("write on A takes", history) == ["token timeout"]


def test_a_write_after_a_restart_of_corosync_fails_because_of_the_stop():
    restart = do.RestartService(at=START, node=3, process="corosync", downtime=seconds(2))
    history = simulate(9, restart, do.WriteFile(at=seconds(6.5), node=3))
    assert list_arrows_to("write on C fails", history) == ["C corosync asked to stop for 2 s"]


def test_a_restart_of_corosync_explains_a_clean_departure_during_another_removal():
    restart = do.RestartService(at=seconds(7), node=2, process="corosync", downtime=seconds(80))
    history = simulate(12, do.CutPower(at=START, node=1), restart)
    assert list_arrows_to("B left", history) == ["B corosync asked to stop for 80 s"]


def test_a_write_that_pmxcfs_refuses_without_corosync_says_why():
    faults = do.KillProcess(at=START, node=1, process="corosync"), do.WriteFile(at=seconds(5), node=1)
    history = simulate(6, *faults, cluster=ClusterSpec(nodes=1))
    assert (
        "pmxcfs isn't connected to the cluster, so" in explain_event(history.timeline, history.steps[-1].event_id)[-1]
    )


def test_a_link_comes_up_because_the_outage_is_over_and_not_because_the_switch_failed():
    history = simulate(5, do.FailSwitch(at=START, duration=seconds(1)))
    assert "the outage is over, so" in explain_event(history.timeline, history.steps[-1].event_id)[-1]


@pytest.mark.slow
def test_a_shutdown_during_the_countdown_does_not_cause_the_warning():
    faults = do.CutLinks(at=seconds(6), nodes=(2,)), do.ShutDownNode(at=seconds(35), node=2)
    assert list_arrows_to("B watchdog warns", simulate(60, *faults, ha=HaSpec(nodes=(1, 2, 3)))) == [
        "B HA lock renewal fails"
    ]


@pytest.mark.slow
def test_a_clock_jump_after_the_warning_is_a_cause_of_the_expiry():
    faults = do.CutLinks(at=seconds(6), nodes=(2,)), do.SkewClock(at=seconds(58), node=2, offset=seconds(90))
    assert "clock on B 90 s ahead" in list_arrows_to(
        "B watchdog expires", simulate(60, *faults, ha=HaSpec(nodes=(1, 2, 3)))
    )
