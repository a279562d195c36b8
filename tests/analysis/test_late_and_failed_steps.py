"""Tests that cards, lanes, and explanations don't misdate an event or report a success that didn't happen."""

from __future__ import annotations

import pytest

from tests.analysis.histories import index_world, list_arrows, simulate
from tests.analysis.test_event_to_explain import HA, START, ask_why
from tests.sim.runs import find_events, run_cluster, seconds
from totemviz.analysis.causal_chain import narrate_chain
from totemviz.analysis.history import History
from totemviz.debugger.cursor import Cursor
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, HaSpec
from totemviz.state.cluster_facts import MEMBERSHIP_KEY
from totemviz.state.facts import Component, FactKey
from totemviz.trace import events as ev


def explain(history: History, at_s: float) -> list[str]:
    return [text for _, text in narrate_chain(ask_why(history, at_s), Cursor(history.timeline))]


def get_label(history: History, node: int, component: Component) -> str:
    return history.data.lanes[FactKey(node, component)].current.labels[0]


@pytest.mark.slow
def test_the_lock_of_a_failed_master_is_found_expired_long_after_it_expired():
    history = simulate(195, do.CutPower(at=seconds(10), node=1), ha=HA)
    (step,) = (step for step in history.steps if step.kind == "lock_expired")
    age_s = history.timeline[step.event_id].body.age_s
    assert history.describe(step) == ("A's HA lock", "found expired")
    assert explain(history, step.time_ns / 1e9 + 2)[-1].endswith(f"had already expired {age_s - 121} s earlier")


@pytest.mark.slow
def test_a_watchdog_that_expires_after_a_clock_jump_names_the_clock():
    history = simulate(12, do.SkewClock(at=seconds(8), node=2, offset=seconds(600)), ha=HA)
    *_, warning, expiry = explain(history, 12)
    assert "by B's clock" in warning
    assert "by B's clock" in expiry


@pytest.mark.parametrize("off_s", [4, 6], ids=["before the copy", "during the copy"])
@pytest.mark.slow
def test_a_guest_does_not_migrate_to_a_node_that_is_off(off_s):
    migration = do.MigrateGuest(at=START, node=1, vmid=110, target=3, duration=seconds(3))
    world = run_cluster(20, do.CutPower(at=seconds(off_s), node=3), migration, ha=HaSpec((1, 2, 3), managed=False))
    assert world.guests.is_running("vm:110", 1)
    assert not world.guests.is_running("vm:110", 3)
    config = world.hosts[2].processes.read_file("nodes/pve1/qemu-server/110.conf")
    assert config
    assert b"lock" not in config


@pytest.mark.slow
def test_the_migration_of_an_ha_managed_guest_is_traced_to_the_command():
    history = simulate(30, do.MigrateGuest(at=START, node=1, vmid=110, target=3), ha=HA)
    assert "guest 110 migration to C requested > VM 110 migrated to C" in list_arrows(history)


def test_a_write_that_fails_with_quorum_is_explained_by_the_competing_write():
    history = simulate(6, *(do.CreateGuest(at=START, node=node, vmid=200) for node in (1, 2)))
    (step,) = history.steps
    assert history.describe(step)[1] == "fails: VMID 200 in use"
    action, *_, failure = explain(history, 6)
    winner = "B" if step.nodes == [1] else "A"
    assert action.endswith(f"create guest 200 on {winner}")
    assert "EEXIST" in failure


@pytest.mark.slow
def test_a_node_that_starts_without_quorum_does_not_seem_to_lose_it_only_then():
    faults = (
        do.CutLinks(at=START, nodes=(3,)),
        do.CutPower(at=seconds(15), node=3),
        do.StartNode(at=seconds(50), node=3),
    )
    history = simulate(65, *faults)
    verbs = [history.describe(step)[1] for step in history.steps if step.kind == "quorum_lost"]
    assert verbs == ["no quorum", "started without quorum"]
    assert "corosync has started on C while the link is still down" in explain(history, 65)[-1]


@pytest.mark.slow
def test_the_fencing_of_the_last_node_is_explained_with_the_qnetd_host():
    faults = do.SetQdevicePower(at=START), do.CutPower(at=seconds(10), node=2)
    history = simulate(95, *faults, ha=HaSpec((1, 2)), cluster=ClusterSpec(nodes=2, qdevice=True))
    lines = explain(history, 95)
    assert lines[-1].endswith("the watchdog resets A")
    assert any("while the QNetd host is off, A has no quorum" in line for line in lines)


@pytest.mark.slow
def test_a_reboot_is_not_shown_as_a_power_off():
    world = run_cluster(20, do.ShutDownNode(at=START, node=2, reboot=True))
    assert find_events(world.timeline, ev.NodePoweredOff)
    assert get_label(index_world(world), 2, Component.HOST) == "rebooting"


def test_the_lanes_show_the_direction_of_a_cut():
    history = simulate(5.5, do.CutLinkOneWay(at=START, source=2, target=3))
    labels = [get_label(history, node, Component.NETWORK) for node in (2, 3)]
    assert labels == ["packets to C are lost", "packets from B are lost"]


def test_starting_a_daemon_is_not_shown_as_starting_the_node():
    history = simulate(9, do.KillProcess(at=START, node=2, process="pmxcfs"), do.StartNode(at=seconds(6), node=2))
    assert history.describe(history.steps[-1]) == ("B services", "start requested")
    assert "pmxcfs starts on B" in explain(history, 9)[-1]


def test_starting_a_running_node_is_only_a_request():
    history = simulate(6, do.StartNode(at=START, node=2))
    assert not any(event.time_ns >= START for event in history.timeline if isinstance(event.body, ev.ProcessStarted))
    assert history.describe(history.steps[-1]) == ("B services", "start requested")


@pytest.mark.slow
def test_repeated_resumes_of_pmxcfs_are_not_shown_as_those_of_corosync():
    pauses = (do.PauseProcess(at=seconds(at_s), node=3, process="pmxcfs", duration=seconds(1.5)) for at_s in (5, 7))
    history = simulate(10, *pauses)
    assert [body.processes for _, body in find_events(history.timeline, ev.ProcessResumed)] == [("pmxcfs",)] * 2
    (step,) = (step for step in history.steps if step.kind == "resumed")
    assert history.describe(step) == ("C pmxcfs", "resumes")


@pytest.mark.slow
def test_only_the_node_with_the_latency_is_blamed_for_the_knet_links_that_go_down():
    history = simulate(25, do.SetLinkDelay(at=seconds(20), nodes=(2,), delay=seconds(0.9)), seed=1)
    lanes = [history.data.lanes[FactKey(node, Component.NETWORK)] for node in (1, 2, 3)]
    assert [any(state.is_problem for state in lane.states) for lane in lanes] == [False, True, False]


@pytest.mark.slow
def test_a_card_shows_that_the_majority_adopts_the_changes_of_a_node_with_forced_quorum():
    forced = do.SetExpectedVotes(at=seconds(14), node=3, votes=1), do.WriteFile(at=seconds(15), node=3)
    history = simulate(25, do.CutLinks(at=START, nodes=(3,)), *forced, do.RestoreLinks(at=seconds(17)))
    assert history.describe(history.steps[-1]) == ("A B", "replace their files")


@pytest.mark.slow
def test_a_failure_after_the_reboot_does_not_explain_an_expired_lock():
    history = simulate(198, do.InjectDiskFault(at=seconds(11), node=1, fault="io_error"), ha=HA)
    *causes, election, _fence, expiry = explain(history, 198)
    assert "A's HA lock" in expiry
    assert "becomes the HA master" in election
    assert causes[-1].startswith("the watchdog resets A (this stops ")  # So every cause precedes the reset.


@pytest.mark.slow
def test_a_card_for_several_nodes_that_start_without_quorum_says_so():
    faults = (
        do.CutLinks(at=START, nodes=(3, 4)),
        *(do.CutPower(at=seconds(25), node=node) for node in (3, 4)),
        *(do.StartNode(at=seconds(50), node=node) for node in (3, 4)),
    )
    history = simulate(65, *faults, cluster=ClusterSpec(nodes=5))
    cards = [history.describe(step)[:2] for step in history.steps if step.kind == "quorum_lost"]
    assert cards == [("C D", "no quorum"), ("C D", "started without quorum")]
    assert explain(history, 65)[-1].count(", so ") == 1


def test_resends_precede_the_timeouts_of_a_token_that_keeps_being_dropped():
    history = simulate(32, do.DropToken(at=seconds(20), count=30), cluster=ClusterSpec(nodes=4), ha=HA, seed=1)
    assert [step.kind for step in history.steps] == ["drop_token", "token_resent", "token_timeout"]
    assert len(history.steps[-1].repeats_ns) == 2


def test_a_timeout_after_a_long_pause_is_no_repetition_of_the_first_one():
    history = simulate(47, do.PauseProcess(at=seconds(5), node=3, process="host", duration=seconds(40)))
    kinds = [step.kind for step in history.steps]
    assert kinds[kinds.index("resumed") + 1] == "token_timeout"


@pytest.mark.slow
def test_a_guest_that_is_stopped_on_request_during_its_recovery_is_no_longer_down():
    stop = do.RunHaManager(at=seconds(90), node=1, command="set vm:120 --state stopped")
    history = simulate(150, do.CutPower(at=START, node=2), stop, ha=HA)
    assert history.data.lanes[FactKey("vm:120", Component.GUEST)].current.labels[0] == "stopped"
    assert list_arrows(history)[-1].endswith("> VM 120 kept stopped")


def test_a_guest_that_fails_while_it_is_about_to_be_stopped_is_not_down():
    stop = do.RunHaManager(at=START, node=1, command="set vm:120 --state stopped")
    history = simulate(12, stop, do.CutPower(at=seconds(10.01), node=2), ha=HA)
    assert history.data.lanes[FactKey("vm:120", Component.GUEST)].current.labels[0] == "stopped"


@pytest.mark.parametrize(
    "fault",
    [
        do.FailSwitch(at=seconds(1), duration=seconds(60)),
        do.KillProcess(at=START, node=2, process="pmxcfs"),
        do.KillProcess(at=seconds(9.0004), node=2, process="pmxcfs"),
    ],
    ids=["no quorum", "no pmxcfs", "pmxcfs exits midway"],
)
def test_an_ha_command_whose_write_fails_is_shown_as_failed(fault):
    history = simulate(20, fault, do.RunHaManager(at=seconds(9), node=2, command="crm-command arm-ha"))
    assert "ha-manager arm-ha > ha-manager on B fails: lock error" in list_arrows(history)
    assert ask_why(history, 20).first.body.action == fault.__struct_config__.tag


def test_a_dropped_token_that_the_hold_timer_replaces_has_a_card_and_an_explanation():
    history = simulate(5, do.DropToken(at=seconds(3)), do.WriteFile(at=seconds(3), node=1))
    assert list_arrows(history) == ["token drop requested", "token drop requested > token resent"]
    assert "is lost (dropped as requested)" in explain(history, 5)[1]


def test_a_split_after_the_end_of_a_pause_is_due_to_the_link_that_is_still_down():
    history = simulate(9.7, do.PauseProcess(at=seconds(3), node=2, duration=seconds(6)), cluster=ClusterSpec(nodes=2))
    assert {
        "B corosync paused > knet on B marks a link down",
        "knet on B marks a link down > cluster splits",
        "token timeout > cluster splits",
    } <= {*list_arrows(history)}


def test_a_node_that_starts_behind_cut_links_has_no_quorum_without_delay():
    faults = do.CutPower(at=seconds(3), node=3), do.CutLinks(at=seconds(4), nodes=(3,))
    history = simulate(13, *faults, do.StartNode(at=seconds(11), node=3))
    assert history.data.facts.state.nodes[3].is_starting(history.end_ns)
    assert get_label(history, 3, Component.QUORUM).startswith("no quorum")


def test_a_lone_node_has_no_quorum_and_its_own_membership_from_its_start():
    outage = (do.CutPower(at=seconds(3), node=node) for node in (1, 2, 3))
    history = simulate(13, *outage, do.StartNode(at=seconds(5), node=3), do.StartNode(at=seconds(10.5), node=1))
    step = history.data.chain.get_latest("quorum_lost")
    assert step.time_ns == history.timeline[step.event_id].time_ns < seconds(7)
    assert history.data.lanes[MEMBERSHIP_KEY].get_state(seconds(7)).labels[-1] == "1/3"


def test_a_card_at_the_end_of_an_interrupted_startup_says_that_quorum_is_still_missing():
    history = simulate(8, do.FailSwitch(at=seconds(0.105), duration=seconds(20)))
    assert ("A B", "still no quorum") in map(history.describe, history.steps)


def test_a_lost_lock_is_dated_to_the_first_failed_renewal():
    history = simulate(24, do.KillProcess(at=seconds(9.9), node=2, process="pmxcfs"), ha=HA)
    (loss,) = (event for event in history.timeline if event.body == ev.HaLockChanged("lost"))
    assert history.data.chain.get_latest("lock_lost").time_ns == loss.time_ns
    assert "B pmxcfs killed > B HA lock renewal fails" in list_arrows(history)


@pytest.mark.parametrize(
    "fault",
    [
        do.StallDisk(at=seconds(20), node=1, duration=seconds(7)),
        do.InjectDiskFault(at=seconds(20), node=1, fault="stuck"),
    ],
    ids=["stall", "hang"],
)
def test_a_process_stays_blocked_if_another_fault_prolongs_a_stall(fault: do.AnyIntervention):
    history = simulate(29, do.StallDisk(at=seconds(5), node=1, duration=seconds(17)), fault, ha=HA)
    resumed_s = [step.time_ns // seconds(1) for step in history.steps if step.kind == "resumed"]
    assert resumed_s == ([27] if isinstance(fault, do.StallDisk) else [])
