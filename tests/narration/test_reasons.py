"""Tests that the headline names only what the daemons are really waiting for, in runs with combined faults."""

from __future__ import annotations

import pytest

from tests.oracle.runner import take_samples
from tests.oracle.runs import make_run, make_varied_run
from tests.sim.runs import run_cluster, seconds
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.corosync.effects import VotesChanged
from totemviz.debugger.cursor import Cursor
from totemviz.narration.event_text import describe_event
from totemviz.narration.headline import render_headline, select_statements
from totemviz.narration.statements.quorum import predict_quorum_loss
from totemviz.narration.statements.ring import NodeGathering
from totemviz.narration.statements.watchdog import report_clocks_set_back
from totemviz.session.simulation import Simulation
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import ClusterSpec, HaSpec
from totemviz.totem.effects import StateEntered, TokenReceived
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND, Duration

pytestmark = pytest.mark.slow


def simulate(end_s: int, *faults: do.Intervention, nodes: int = 3) -> Cursor:
    cluster, ha = ClusterSpec(nodes=nodes), HaSpec(tuple(range(1, nodes + 1)))
    return Cursor(run_cluster(end_s, *faults, cluster=cluster, ha=ha, host_model=HostModel.MEASURED, seed=1).timeline)


def read(cursor: Cursor, at_s: int) -> str:
    cursor.seek_time(at_s * SECOND)
    return render_headline(cursor.state, at_s * SECOND)


def test_master_waits_for_a_lock_only_after_it_has_begun_to_fence() -> None:
    cursor = simulate(100, do.CutPower(at=seconds(10), node=3))
    assert "HA gives C another 37 s to return and waits for its HA lock to expire." in read(cursor, 40)
    assert "waits until C's HA lock is more than 2 minutes old." in read(cursor, 100)
    assert any("hasn't marked C as missing yet." in read(cursor, at_s) for at_s in range(16, 30))


def test_age_of_lock_is_given_if_it_differs_from_the_downtime() -> None:
    assert "more than 2 minutes old (now 9" in read(simulate(101, do.CutLinks(at=seconds(10), nodes=(3,))), 101)


def test_frozen_guest_of_a_node_that_is_back_waits_for_a_master() -> None:
    headline = read(simulate(200, do.ShutDownNode(at=seconds(20), node=2, reboot=True), nodes=2), 200)
    assert "To start VM 110, A must wait" in headline
    assert "To start VM 120, HA needs a master" in headline and "expired yet. To start VM 110" in headline


def test_disconnected_pmxcfs_is_not_said_to_synchronize() -> None:
    flap = do.FlapLink(at=seconds(20), node=2, duration=seconds(50), interval=seconds(12), downtime=seconds(7))
    assert "pmxcfs on B isn't connected to the cluster" in read(simulate(43, flap, nodes=5), 43)


def test_durable_creation_is_not_reported_as_the_whole_write() -> None:
    faults = do.StallDisk(at=seconds(5), node=1, duration=seconds(60)), do.WriteFile(at=seconds(6), node=1)
    timeline = run_cluster(50, *faults, host_model=HostModel.MEASURED).timeline
    cursor, headlines = Cursor(timeline), []
    for event in (event for event in timeline if isinstance(event.body, ev.DiskWrittenBack)):
        cursor.move_to(event.id)
        headlines.append(render_headline(cursor.state))
    assert "The empty file 100.conf is now durable" in " ".join(headlines)


def test_slow_links_are_named() -> None:
    cursor = simulate(30, do.SetLinkDelay(at=seconds(10), nodes=(3,), delay=Duration(900 * MS)))
    assert "The links to and from C have a delay of 900 ms." in read(cursor, 30)


def test_loss_of_all_nodes_matters_more_than_the_last_guest() -> None:
    outages = (do.CutPower(at=seconds(5), node=node) for node in (1, 2, 3))
    timeline = run_cluster(6, do.StopClusterServices(at=seconds(3), node=3), *outages, ha=HaSpec((3,))).timeline
    cursor = Cursor(timeline)
    cursor.move_to(max(event.id for event in timeline if isinstance(event.body, ev.GuestStopped)))
    assert render_headline(cursor.state).startswith("No node is running corosync.")


def test_late_fence_delay_is_attributed_to_the_new_master() -> None:
    assert "The new HA master started its own 60 s wait for A." in read(
        simulate(160, do.CutPower(at=seconds(10), node=1)), 160
    )


def test_idle_watchdog_has_no_last_update() -> None:
    skew = do.SkewClock(at=seconds(20), node=3, offset=Duration(-100 * SECOND))
    headline = read(Cursor(run_cluster(22, skew, ha=HaSpec((1,)), host_model=HostModel.MEASURED).timeline), 22)
    assert "was set back" in headline and "last update" not in headline


def test_predicted_exclusions_come_true() -> None:
    cursor, checked = simulate(180, do.CutLinkOneWay(at=seconds(20), source=1, target=2)), 0
    states = [event for event in cursor.timeline if isinstance(event.body, StateEntered)]
    for now_ns in range(20 * SECOND, 174 * SECOND, SECOND):
        cursor.seek_time(now_ns)
        for said in select_statements(cursor.state, now_ns):
            if isinstance(said, NodeGathering) and "will exclude" in said.render(cursor.state):
                later = (
                    each for each in states if each.node == said.node and 0 < each.time_ns - now_ns <= said.left_ns
                )
                assert any({*said.silent} <= {*each.body.failed} for each in later), now_ns
                checked += 1
    assert checked


@pytest.mark.parametrize(
    ("duration_s", "other_faults", "expected"),
    [
        (30, (), "The watchdog on A is counting down, but the pause ends before the deadline."),
        (30, (do.CutLinks(at=seconds(6), nodes=(1,)),), "unless A reconnects in time."),
        (54, (), "unless HA resumes within 33 s. pmxcfs on A is paused for another 29 s, which might be too long."),
        (70, (), "in 45 s if the pause lasts as scheduled."),
    ],
)
def test_scheduled_end_of_a_fault_is_not_presented_as_doubtful(
    duration_s: int, other_faults: tuple[do.Intervention, ...], expected: str
) -> None:
    pause = do.PauseProcess(at=seconds(5), node=1, duration=seconds(duration_s), process="pmxcfs")
    assert expected in read(simulate(30, pause, *other_faults), 30)


@pytest.mark.parametrize(
    ("process", "downtime_s", "is_fenced"), [("corosync", 45, False), ("corosync", 48, True), ("pmxcfs", 52, False)]
)
def test_restart_shortly_before_the_expiry_might_be_too_late(process: str, downtime_s: int, is_fenced: bool) -> None:
    cursor = simulate(87, do.RestartService(at=seconds(12), node=1, process=process, downtime=seconds(downtime_s)))
    assert (
        f"unless A renews its HA lock within 26 s. {process} on A is stopped for another {downtime_s - 28} s, "
        "which might be too long. HA needs time to resume after the restart."
    ) in read(cursor, 40)
    assert any(isinstance(event.body, ev.NodeFenced) for event in cursor.timeline) == is_fenced


@pytest.mark.parametrize(
    ("duration_s", "ending", "is_fenced"), [(59, "within 30 to 31 s", False), (59.5, "as scheduled", True)]
)
def test_pause_that_ends_just_in_time_is_within_the_deadline(duration_s: float, ending: str, is_fenced: bool) -> None:
    cursor = simulate(84, do.PauseProcess(at=seconds(12), node=1, duration=seconds(duration_s), process="pve-ha-crm"))
    assert f"{ending}. The CRM on A is paused for another 31 s" in read(cursor, 40)
    assert any(isinstance(event.body, ev.NodeFenced) for event in cursor.timeline) == is_fenced


def test_rejected_write_is_not_said_to_have_had_an_effect() -> None:
    headline = read(simulate(7, do.CreateGuest(at=seconds(6), node=3, vmid=120)), 7)
    assert "(EEXIST). VMID 120 is already in use on B." in headline and "already been sent" not in headline


@pytest.mark.parametrize("path", ["nodes/pve3/qemu-server/110.conf", "qemu-server/110.conf", "nodes/pve1/lxc/110.conf"])
@pytest.mark.parametrize("replace", [False, True])
def test_duplicate_vmid_is_named_with_its_owner(path: str, replace: bool) -> None:
    write = do.WriteFile(at=seconds(6), node=3, path=path, replace=replace)
    assert "VMID 110 is already in use on A." in read(simulate(7, write), 7)


def test_disk_that_made_pmxcfs_fail_is_named_next() -> None:
    headline = read(simulate(11, do.InjectDiskFault(at=seconds(4), node=3, fault="full")), 11)
    assert "until it is restarted. The disk on C is full" in headline


def test_advice_tells_offline_nodes_from_stopped_services() -> None:
    faults = do.StopClusterServices(at=seconds(10), node=1), do.CutPower(at=seconds(10), node=4)
    assert "To restore quorum, start D or pmxcfs and corosync on A." in read(simulate(31, *faults, nodes=4), 30)


def test_requested_migration_is_reported() -> None:
    cursor = simulate(40, do.MigrateGuest(at=seconds(20), node=3, vmid=130, target=1))
    assert any(read(cursor, at_s).startswith("HA has requested the migration of VM 130.") for at_s in range(21, 40))


def test_split_with_disarmed_ha_says_why_no_node_is_fenced() -> None:
    disarm = do.RunHaManager(at=seconds(10), node=2, command="crm-command disarm-ha freeze")
    headline = read(simulate(81, disarm, do.FailSwitch(at=seconds(60), duration=seconds(80))), 80)
    assert headline.endswith("A, B and C won't be fenced, because their watchdogs aren't armed. The switch is down.")


def test_offline_qdevice_is_reported_although_there_are_spare_votes() -> None:
    run = run_cluster(26, do.SetQdevicePower(at=seconds(20)), cluster=ClusterSpec(nodes=4, qdevice=True))
    assert read(Cursor(run.timeline), 25).startswith("The QDevice is offline. Its last vote still counts on A, B,")


def test_two_guests_are_named_in_the_order_of_their_downtimes() -> None:
    outages = do.CutPower(at=seconds(10), node=1), do.CutPower(at=seconds(50), node=2)
    cursor = simulate(281, *outages, nodes=5)
    assert "VM 110 has been down for 90 s, and VM 120 for 50 s. HA needs a master" in read(cursor, 100)
    assert read(cursor, 280).startswith("VM 120 ")


def test_late_crm_is_not_described_as_a_missing_renewal_of_the_node_lock() -> None:
    simulation = Simulation(*build_scenario(ClusterOptions(nodes=5, fault=("delay nodes=2 delay=400ms jitter=200ms",))))
    simulation.advance(48 * SECOND)
    assert "unless its CRM updates or disarms the watchdog" in read(Cursor(simulation.timeline), 47)


def test_pmxcfs_that_is_starting_is_not_described_as_faulty() -> None:
    faults = "fail_switch duration=30s at=10s", "kill node=4 process=watchdog-mux at=25s"
    simulation = Simulation(*build_scenario(ClusterOptions(nodes=4, fault=faults)))
    simulation.advance(120 * SECOND)
    assert "D must wait until its HA lock expires." in read(Cursor(simulation.timeline), 100)
    assert (simulation.cursor.state.nodes[4].dcdb_mode, simulation.world.guests.list_running(4, 0)) == ("SYNCED", [])


@pytest.mark.parametrize(("node", "effect"), [(1, "stop HA in the whole cluster"), (2, "delay HA and the watchdog")])
def test_only_the_clock_of_the_ha_master_affects_the_whole_cluster(node: int, effect: str) -> None:
    skew = do.SkewClock(at=seconds(20), node=node, offset=Duration(-600 * SECOND))
    assert effect in read(simulate(22, skew), 22)


def test_master_that_took_over_after_its_clock_was_set_back_does_not_stop_ha() -> None:
    skews = (do.SkewClock(at=seconds(20), node=node, offset=Duration(-600 * SECOND)) for node in (2, 3))
    cursor = simulate(190, *skews, do.CutPower(at=seconds(30), node=1))
    cursor.seek_time(190 * SECOND)
    assert any(cursor.state.nodes[node].crm_state == "master" for node in (2, 3))
    assert [each.master for each in report_clocks_set_back(cursor.state, 190 * SECOND)] == [None]


def test_advice_follows_the_outage_that_it_repairs() -> None:
    faults = do.CutPower(at=seconds(3), node=2), do.CutPower(at=seconds(3), node=3)
    assert "B and C are offline. To restore quorum, start B or C." in read(simulate(16, *faults), 15)


@pytest.mark.parametrize(
    ("nodes", "qdevice", "faults", "advice"),
    [
        (3, False, ("power_loss node=2",), "start A or B, and wait for C to boot."),
        (2, True, ("qdevice_power",), "start A or the QDevice, and wait for B to boot."),
        (4, False, ("power_loss node=2",), "start A or B, and wait for C and D to boot."),
    ],
)
def test_advice_names_the_fenced_nodes_whose_votes_it_counts(nodes, qdevice, faults, advice) -> None:
    timed = tuple(f"{fault} at=5s" for fault in ("power_loss node=1", *faults))
    simulation = Simulation(*build_scenario(ClusterOptions(nodes=nodes, qdevice=qdevice, fault=timed)))
    simulation.advance(91 * SECOND)
    assert f"To restore quorum, {advice}" in read(Cursor(simulation.timeline), 90)


def test_fence_delay_runs_for_a_node_that_fails_in_maintenance_mode() -> None:
    faults = 'ha_manager node=1 command="crm-command node-maintenance enable pve2" at=6s', "power_loss node=2 at=17s"
    simulation = Simulation(*build_scenario(ClusterOptions(nodes=4, ha=True, fault=faults, seed=5537)))
    simulation.advance(83 * SECOND)
    headline = read(Cursor(simulation.timeline), 82)
    assert "HA gives B up to a minute to return" in headline and "hasn't marked" not in headline


def test_advice_has_no_wait_if_the_qdevice_alone_restores_quorum() -> None:
    faults = "add_node at=14s", "qdevice_power at=45s", "shutdown node=3 at=70s"
    simulation = Simulation(*build_scenario(ClusterOptions(qdevice=True, seed=6864, fault=faults)))
    simulation.advance(161 * SECOND)
    assert "To restore quorum, start the QDevice." in read(Cursor(simulation.timeline), 160)


def freeze(node: int, duration_s: int) -> do.Intervention:
    return do.PauseProcess(at=seconds(6), node=node, duration=seconds(duration_s), process="host")


_SWITCH = do.FailSwitch(at=seconds(6), duration=seconds(20))
_CUT = do.CutLinks(at=seconds(7), nodes=(3,))
_HANG = do.InjectDiskFault(at=seconds(6), node=3, fault="stuck")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("time_s", "faults", "expected"),
    [
        (36, [do.StallDisk(at=seconds(6), node=3, duration=seconds(30))], "but HA will probably resume in time."),
        (26, [_CUT, do.RestoreLinks(at=seconds(25))], "but HA will probably resume in time."),
        (22, [do.PauseProcess(at=seconds(6), node=node, duration=seconds(25)) for node in (2, 3)], "probably resume"),
        (22, [_SWITCH, do.FlapLink(at=seconds(6), node=1, duration=seconds(12))], "The watchdog will fence"),
        (22, [_SWITCH], "are counting down, but the network fault ends before the deadline."),
        (22, [_SWITCH, _CUT], "The watchdog will fence A, B and C"),
        (7, [freeze(1, 4), freeze(2, 4), freeze(3, 4)], "but the nodes will resume in time."),
        (7, [freeze(2, 3), freeze(3, 30)], "The watchdog on B is counting down, but the pause ends"),
        (
            62,
            [do.KillProcess(at=seconds(6), node=3)],
            "unless its services start in time. It might already be too late.",
        ),
        (72, [_HANG], "Nothing can prevent the reset now. The disk on C hangs."),
    ],
)
def test_warning_matches_the_chance_of_a_recovery(time_s: int, faults: list[do.Intervention], expected: str) -> None:
    assert expected in read(simulate(time_s, *faults), time_s)


def test_earlier_recovery_of_a_guest_does_not_hide_a_threat() -> None:
    cursor = simulate(16, freeze(2, 2), do.StopClusterServices(at=seconds(15), node=2))
    assert "of downtime" in read(cursor, 14)
    assert "of downtime" not in read(cursor, 16)


@pytest.mark.slow
def test_routine_wait_for_the_disk_does_not_hide_a_guest_outage() -> None:
    run = make_run(25, (6, "Cut the power to {node}", 3), host_model=HostModel.ARTICLE)
    *_, sample = take_samples(run._replace(step_share=0))
    block = [each for each in sample.list_events(ev.ProcessBlocked) if "corosync" in each.body.processes][-1]
    sample.session.seek(block.id, block.time_ns)
    assert "VM 130 has been down" in render_headline(sample.session.cursor.state, block.time_ns + 1)


def restart(process: str) -> do.Intervention:
    return do.RestartService(at=seconds(7), node=1, process=process, downtime=seconds(27))


_PAUSE = do.PauseProcess(at=seconds(6), node=1, duration=seconds(34))


@pytest.mark.parametrize(
    ("time_s", "nodes", "faults", "expected"),
    [
        (25, 2, [_PAUSE, restart("corosync")], "The watchdog will fence"),
        (8, 2, [_PAUSE, do.WriteFile(at=seconds(7), node=1)], "can't change 100.conf until corosync responds."),
        (
            27,
            3,
            [do.KillProcess(at=seconds(6), node=3), do.StopClusterServices(at=seconds(26), node=2)],
            "A has no quorum",
        ),
        (16, 3, [_CUT, restart("corosync")], "/etc/pve is read-only on all nodes."),
    ],
)
def test_second_action_is_taken_into_account(
    time_s: int, nodes: int, faults: list[do.Intervention], expected: str
) -> None:
    assert expected in read(simulate(time_s, *faults, nodes=nodes), time_s)


def test_stopped_master_is_reported_until_it_starts() -> None:
    cursor = simulate(50, restart("pve-ha-crm"), nodes=1)
    assert read(cursor, 25).startswith("pve-ha-crm on A is stopped. HA can't recover or move guests")
    assert "stopped" not in read(cursor, 50)


def test_guest_is_not_said_to_lack_a_quorum_that_is_still_shown() -> None:
    faults = "power_loss node=1 at=6s", "partition nodes=2 at=26s"
    simulation = Simulation(*build_scenario(ClusterOptions(nodes=2, qdevice=True, fault=faults)))
    simulation.advance(27 * SECOND)
    assert "too few votes are reachable" in read(Cursor(simulation.timeline), 27)


def test_token_gives_the_right_to_send_only_within_its_ring() -> None:
    cursor = simulate(16, _CUT)
    event = next(each for each in reversed(cursor.timeline) if isinstance(each.body, TokenReceived))
    cursor.move_to(event.id)
    assert "can send in its ring." in render_headline(cursor.state)


def test_lowered_expected_votes_come_before_the_new_quorum() -> None:
    state = simulate(1).state
    event = ev.Event(id=0, time_ns=0, node=1, cause=-1, body=VotesChanged(1, 1, 1, 2))
    assert describe_event(event, state).endswith("1 of 1 expected vote, but hasn't recalculated quorum yet")


def test_links_that_are_coming_up_are_not_reported_as_down() -> None:
    *_, sample = take_samples(make_varied_run(92011)._replace(step_share=0, duration_s=33))
    headline = render_headline(sample.state, sample.now_ns)
    assert "Gather" in headline and "no active link" not in headline


def test_forecast_for_one_side_is_never_shown_without_the_risk_to_the_other() -> None:
    slow_disk = do.InjectDiskFault(at=seconds(6), node=2, fault="slow")
    cursor = simulate(8, slow_disk, do.CutLinks(at=seconds(7), nodes=(2,)), nodes=2)
    cursor.seek_time(8 * SECOND)
    (loss,) = predict_quorum_loss(cursor.state, 8 * SECOND)
    assert loss.render_sentences(cursor.state)[0].endswith("B might lose quorum too.")


def test_a_backup_that_is_about_to_end_does_not_have_zero_seconds_left() -> None:
    *_, sample = take_samples(make_run(7, (5, "Run a backup", 1, "2s")))
    assert "busy for another 500 ms." in render_headline(sample.state, sample.now_ns)


def test_expected_recovery_does_not_turn_back_into_a_warning() -> None:
    cursor = simulate(66, do.CutLinks(at=seconds(9), nodes=(3,)), do.RestoreLinks(at=seconds(55)))
    assert "probably resume" in read(cursor, 58)
    assert not any("will fence" in read(cursor, at_s) for at_s in range(58, 67))


def test_recovery_is_expected_although_another_node_stays_offline() -> None:
    faults = (
        do.CutPower(at=seconds(6), node=2),
        do.CutLinks(at=seconds(7), nodes=(2,)),
        do.SetExpectedVotes(at=seconds(26), node=1, votes=1),
    )
    assert "HA will probably resume in time" in read(simulate(27, *faults, nodes=2), 27)


def test_raised_expected_votes_are_reported() -> None:
    cursor = simulate(17, do.SetExpectedVotes(at=seconds(6), node=1, votes=5), do.CutPower(at=seconds(8), node=3))
    sentence = "Quorum needs 3 votes because expected_votes was raised to 5."
    assert [sentence in read(cursor, at_s) for at_s in (5, 7, 17)] == [False, True, True]


def test_maintenance_mode_is_reported() -> None:
    command = do.RunHaManager(at=seconds(6), node=1, command="crm-command node-maintenance enable pve2")
    assert "B is in HA maintenance mode." in read(simulate(25, command), 25)
