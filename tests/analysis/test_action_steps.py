"""Tests that the card of an intervention says what was done, where, and whether it worked."""

from __future__ import annotations

import pytest

from tests.analysis.histories import list_arrows, simulate
from tests.analysis.test_event_to_explain import HA, START, ask_why
from tests.sim.runs import seconds
from totemviz.analysis.history import History
from totemviz.analysis.history.incident_steps import IncidentStep
from totemviz.debugger.cursor import Cursor
from totemviz.narration.headline import render_headline
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec
from totemviz.state.facts import Component, FactKey
from totemviz.trace import events as ev


@pytest.mark.parametrize(
    ("action", "card"),
    [
        (do.RunHaManager(at=START, node=1, command="crm-command arm-ha"), "ha-manager arm-ha"),
        (do.RestartService(at=START, node=2, process="pve-ha-lrm"), "B pve-ha-lrm restart requested"),
        (do.SetTimeout(at=START, key="window_size", value=20), "totem.window_size set to 20"),
        (do.SetPacketDuplication(at=START, percent=0), "network had no duplication"),
        (do.SetPacketDuplication(at=START, target=2, percent=5), "links to B 5% duplicates"),
        (do.SetPacketLoss(at=START, source=3, percent=50), "links from C 50% loss"),
        (do.SetPacketLoss(at=START, nodes=(1, 2), percent=50), "A B ↔ others 50% loss"),
        (do.SetPacketLoss(at=START, percent=50), "network 50% loss"),
        (do.CrashGuest(at=START, node=1), "no guests crashed on A"),
    ],
)
def test_a_card_takes_its_words_from_the_fields_of_the_intervention(action, card):
    assert list_arrows(simulate(START / 1e9 + 0.01, action))[0] == card


def test_different_faults_at_the_same_time_do_not_share_a_card():
    faults = do.InjectDiskFault(at=START, node=2, fault="full"), do.InjectDiskFault(at=START, node=3, fault="stuck")
    assert list_arrows(simulate(START / 1e9 + 0.01, *faults))[:2] == ["B disk is full", "C disk hangs"]


def test_a_network_fault_belongs_to_the_nodes_that_it_names():
    assert simulate(START / 1e9 + 0.01, do.CutLinks(at=START, nodes=(3,))).steps[0].nodes == [3]


def test_a_command_that_times_out_waiting_for_a_lock_has_a_card():
    slow = do.CreateGuest(at=seconds(5), node=2, vmid=300, storage="nfs", duration=seconds(30))
    history = simulate(17, slow, do.CreateGuest(at=seconds(6), node=3, vmid=301, storage="nfs"))
    assert list_arrows(history) == ["qm create on C fails: lock timeout"]


def test_a_refused_command_has_a_card():
    history = simulate(START / 1e9 + 0.01, do.SetExpectedVotes(at=START, node=1, votes=1))
    assert list_arrows(history)[-1] == "pvecm expected 1 run on A > pvecm expected 1 on A fails: value too low"


@pytest.mark.slow
def test_a_failed_migration_has_a_card():
    migration = do.MigrateGuest(at=START, node=1, vmid=110, target=3)
    history = simulate(45, migration, do.CutPower(at=seconds(12), node=3), ha=HA)
    assert set(list_arrows(history)) >= {
        "guest 110 migration to C requested > VM 110 migration to C fails",
        "C loses power > VM 110 migration to C fails",
        "VM 110 migration to C fails > VM 110 migration failure noticed",
    }


@pytest.mark.slow
def test_a_node_is_not_healthy_while_it_waits_for_its_shutdown():
    history = simulate(6, do.ShutDownNode(at=START, node=2), ha=HA)
    assert history.data.lanes[FactKey(2, Component.HOST)].current.labels[0] == "shutting down"


@pytest.mark.slow
def test_a_guest_that_is_still_down_is_explained_instead_of_a_rejoin():
    history = simulate(25, do.CutPower(at=START, node=2), do.StartNode(at=seconds(14), node=2), ha=HA)
    assert history.steps[-1].kind == "rejoined"
    assert isinstance(ask_why(history, 25).last.body, ev.GuestStopped)


@pytest.mark.slow
def test_the_result_of_a_stop_request_is_the_stop_of_the_guest():
    history = simulate(35, do.RunHaManager(at=START, node=1, command="set vm:110 --state stopped"), ha=HA)
    chain = ask_why(history, 35)
    assert chain.first.body.action == "ha_manager"
    assert isinstance(chain.last.body, ev.GuestStopped)


@pytest.mark.slow
def test_a_node_without_corosync_is_not_said_to_be_down():
    history = simulate(6, *(do.KillProcess(at=START, node=node) for node in (1, 2, 3)))
    assert history.data.lanes[FactKey(0, Component.MEMBERSHIP)].current.labels[0].startswith("corosync isn't running")


@pytest.mark.slow
def test_failed_starts_of_a_guest_lead_to_the_error_state():
    history = simulate(65, do.CrashGuest(at=seconds(15), node=1, can_start="nowhere"), ha=HA)
    failures = [step.nodes for step in history.steps if step.kind == "guest_start_failed"]
    assert failures == [[1], [2]]
    assert "Its last start failed on A." in read_headline(history, 35)


@pytest.mark.slow
def test_a_command_that_the_master_ignores_is_explained():
    history = simulate(12, do.RunHaManager(at=START, node=1, command="crm-command migrate vm:110 pve1"), ha=HA)
    chain = ask_why(history, 12)
    assert (chain.first.body.action, chain.last.body.reason) == ("ha_manager", "not_needed")
    assert read_headline(history, 12).startswith("The HA master ignored the command")


@pytest.mark.slow
def test_a_command_that_is_discarded_during_a_migration_is_explained():
    first, second = (
        do.RunHaManager(at=seconds(time_s), node=1, command=f"crm-command migrate vm:110 {target}")
        for time_s, target in ((5, "pve2"), (15, "pve3"))
    )
    history = simulate(45, first, second, ha=HA)
    (step,) = (step for step in history.steps if step.kind == "command_ignored")
    assert history.timeline[step.event_id].body == ev.HaCommandIgnored("migrate vm:110 pve3", "state_changed")
    assert step.root.time_ns == second.at


@pytest.mark.slow
def test_a_warning_of_a_reset_does_not_hide_that_another_node_will_lose_quorum():
    faults = do.InjectDiskFault(at=START, node=1, fault="stuck"), do.CutLinks(at=seconds(50), nodes=(3,))
    sentences = read_headline(simulate(52, *faults, ha=HA), 52).split(". ")
    assert sentences[0].startswith("The watchdog will fence A") and sentences[1].startswith("C will lose quorum")
    assert not any("enough votes" in sentence for sentence in sentences)  # B can't stay quorate without A.


def read_headline(history: History, at_s: float) -> str:
    cursor = Cursor(history.timeline)
    cursor.move_to(history.timeline.position_at(seconds(at_s)))
    return render_headline(cursor.state, seconds(at_s))


@pytest.mark.slow
def test_a_card_names_many_nodes_as_a_range():
    history = simulate(20, do.CutLinks(at=START, nodes=(1, 2, 3)), cluster=ClusterSpec(nodes=6))
    assert "cluster splits > A–F no quorum" in list_arrows(history)


@pytest.mark.slow
def test_nodes_that_gain_quorum_through_a_new_node_share_a_card():
    history = simulate(25, do.CutPower(at=seconds(5), node=1), do.AddNode(at=seconds(15)))
    assert "D joined > B C D quorate" in list_arrows(history)


@pytest.mark.parametrize(
    ("kind", "subject"), [("corosync_exited", "corosync on A–E"), ("watchdog_due_unless", "A–E will be fenced")]
)
def test_component_precedes_nodes_that_are_not_named_one_by_one(kind: str, subject: str) -> None:
    history = simulate(0.1, cluster=ClusterSpec(nodes=6))
    assert history.describe(IncidentStep(kind, 0, -1, nodes=[1, 2, 3, 4, 5]))[0] == subject
