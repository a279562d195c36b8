"""Tests for forecasts and for what a guest is waiting for, with handwritten events."""

from __future__ import annotations

import pytest

from tests.state.test_fact_log import A, B, C, Cluster
from tests.state.test_watchdog import HUNG_PMXCFS, update
from totemviz.corosync.effects import QuorumChanged
from totemviz.pmxcfs.effects import ChangeApplied, DfsmModeChanged
from totemviz.pmxcfs.tree_entry import EntryType, TreeEntry
from totemviz.state.forecasts import Condition, Forecast, Outcome, forecast_fencing_after, list_forecasts
from totemviz.state.guest_recovery import GuestWait, RecoveryObstacle, find_guest_wait
from totemviz.state.rings import RingStatus, group_rings
from totemviz.totem.effects import RingId, StateEntered
from totemviz.trace import events as ev
from totemviz.units import SECOND

GUEST = "vm:130"


def make_cluster(*votes: int, world: str = "simulated") -> Cluster:
    """Return a quorate cluster at 10 s. A is the HA master, and C runs a guest and has just renewed its HA lock."""
    cluster = Cluster(*votes, world=world)
    cluster.add(ev.WORLD, ev.TimeoutsChanged({"token": 3000, "consensus": 4000}, {}))
    install_with_quorum(cluster, *cluster.nodes)
    for node in cluster.nodes:
        start_ha(cluster, node)
    cluster.add(A, ev.HaStateChanged("crm", "", "slave", "master"), ev.HaStateChanged("service", GUEST, "", "started"))
    cluster.add(C, ev.GuestConfigPlaced(GUEST), ev.GuestStarted(GUEST))
    renew(cluster, "ha_agent_pve3_lock")
    update(cluster)
    return cluster


def start_ha(cluster: Cluster, node: int) -> None:
    cluster.add(node, DfsmModeChanged("dcdb", "SYNCED"), ev.LrmStateChanged("startup", "wait_for_agent_lock"))
    cluster.add(node, ev.HaStateChanged("crm", "", "wait_for_quorum", "slave"))


def renew(cluster: Cluster, lock: str) -> None:
    entry = TreeEntry(9, 1, 9, C, 0, EntryType.DIRECTORY, lock)
    for node in cluster.nodes:
        cluster.add(node, ChangeApplied(C, 1, 1, "mtime", f"priv/lock/{lock}", 0, 9, entry, 0))


def install_with_quorum(cluster: Cluster, *members: int) -> None:
    cluster.install(*members)
    for node in members:
        cluster.add(node, QuorumChanged(True, len(members), 3, 2, cluster.log.state.nodes[node].ring_id, members))


def forecast(cluster: Cluster) -> list[Forecast]:
    return list_forecasts(cluster.log.state, cluster.now_ns)


def find_wait(cluster: Cluster) -> GuestWait | None:
    state = cluster.log.state
    return find_guest_wait(state, state.guests[GUEST], cluster.now_ns)


@pytest.fixture
def cluster() -> Cluster:
    return make_cluster(1, 1, 1)


@pytest.fixture
def failed(cluster: Cluster) -> Cluster:
    """Return the cluster at 20 s, after C was fenced at 10 s and the master has noticed."""
    cluster.add(C, ev.NodeFenced(stays_off=True))
    cluster.wait(10)
    install_with_quorum(cluster, A, B)
    cluster.add(A, ev.HaStateChanged("node", "pve3", "online", "unknown"))
    return cluster


def restart_c(cluster: Cluster) -> None:
    cluster.add(C, ev.ProcessStarted("pmxcfs", 3), ev.ProcessStarted("corosync", 4))
    start_ha(cluster, C)
    install_with_quorum(cluster, A, B, C)


# Fencing and quorum


def test_healthy_cluster_has_no_forecast(cluster: Cluster) -> None:
    assert (forecast(cluster), find_wait(cluster)) == ([], None)


def test_only_an_expired_watchdog_has_no_condition(cluster: Cluster) -> None:
    cluster.add(C, *HUNG_PMXCFS)
    assert forecast(cluster) == [Forecast(Outcome.FENCED, C, 82 * SECOND, Condition.DISK_RESPONDS, lead_ns=11 * SECOND)]
    cluster.add(B, ev.WatchdogExpired(0))
    assert forecast(cluster)[0] == Forecast(Outcome.FENCED, B, 21 * SECOND, None)


def test_isolated_node_loses_quorum_after_both_timeouts_and_is_then_fenced(cluster: Cluster) -> None:
    cluster.isolate(C)
    (loss,) = forecast(cluster)
    assert loss == Forecast(Outcome.QUORUM_LOST, C, 18 * SECOND, Condition.NETWORK_RECOVERS)
    reset = forecast_fencing_after(cluster.log.state, loss, cluster.now_ns)
    assert reset == Forecast(Outcome.FENCED, C, 82 * SECOND, Condition.LOCK_IS_RENEWED, lead_ns=11 * SECOND)
    cluster.add(C, ev.WatchdogChanged("broken"))
    assert forecast_fencing_after(cluster.log.state, loss, cluster.now_ns) is None


def test_reset_after_a_loss_of_quorum_includes_the_crm_if_pmxcfs_has_failed(cluster: Cluster) -> None:
    update(cluster, crm_age_s=3)
    cluster.isolate(C)
    (loss,) = forecast(cluster)
    assert forecast_fencing_after(cluster.log.state, loss, cluster.now_ns).due_ns == 82 * SECOND
    cluster.add(C, DfsmModeChanged("dcdb", "ERROR"))
    assert forecast_fencing_after(cluster.log.state, loss, cluster.now_ns).due_ns == 79 * SECOND


def test_overdue_loss_of_quorum_is_withdrawn(cluster: Cluster) -> None:
    cluster.isolate(C)
    cluster.wait(8)
    assert forecast(cluster) == []


def test_last_node_loses_quorum_unless_another_returns(cluster: Cluster) -> None:
    cluster.add(A, ev.ProcessKilled("corosync"))
    assert forecast(cluster) == []
    cluster.add(B, ev.ProcessKilled("corosync"))
    assert [(each.node, each.unless) for each in forecast(cluster)] == [(C, Condition.NODE_RETURNS)]


def test_quorum_is_counted_in_votes_and_not_in_nodes() -> None:
    cluster = make_cluster(1, 1, 2)
    cluster.isolate(C)
    assert forecast(cluster) == []


def test_no_loss_of_quorum_is_forecast_for_a_paused_node_or_a_recording(cluster: Cluster) -> None:
    recording = make_cluster(1, 1, 1, world="recorded")
    cluster.add(C, ev.ProcessBlocked(("corosync",), "paused by SIGSTOP"))
    for each in (cluster, recording):
        each.isolate(C)
        each.wait(1)
        assert forecast(each) == []


def test_forming_ring_leaves_out_the_nodes_that_work_in_another_ring(cluster: Cluster) -> None:
    cluster.install(A, B)
    cluster.install(C)
    cluster.wait(1)
    cluster.add(C, StateEntered("GATHER", 0, "", RingId(C, 99), (A, B, C), ()))
    groups = [(group.nodeids, group.status) for group in group_rings(cluster.log.state, cluster.now_ns)]
    assert groups == [((A, B), RingStatus.OPERATIONAL), ((C,), RingStatus.FORMING)]


def test_forming_ring_leaves_out_the_failed_nodes(cluster: Cluster) -> None:
    for state, ring_members in (("GATHER", ()), ("COMMIT", (A, B))):
        cluster.wait(1)
        cluster.add(A, StateEntered(state, 0, "", RingId(A, 99), (A, B, C), (C,)))
        assert cluster.log.state.nodes[A].ring_members == ring_members
        group = group_rings(cluster.log.state, cluster.now_ns)[0]
        assert (group.nodeids, group.status) == ((A, B), RingStatus.FORMING)


def test_nodes_that_accepted_the_same_membership_share_a_ring(cluster: Cluster) -> None:
    for node in (A, B):
        cluster.add(node, StateEntered("COMMIT", 0, "", RingId(A, 99), (A, B, C), ()))
    cluster.wait(1)
    cluster.add(C, StateEntered("GATHER", 0, "", RingId(A, 95), (A, B, C), (B,)))
    assert [group.nodeids for group in group_rings(cluster.log.state, cluster.now_ns)] == [(A, B, C)]


# Guests


def test_failover_waits_for_the_lock_and_then_for_the_rounds_of_ha(failed: Cluster) -> None:
    failed.add(A, ev.HaStateChanged("service", GUEST, "started", "fence"))
    assert forecast(failed) == [Forecast(Outcome.GUEST_STARTED, C, 166 * SECOND, Condition.MEMBERSHIP_CHANGES, GUEST)]
    failed.wait(110)
    assert find_wait(failed) == GuestWait(RecoveryObstacle.NODE_LOCK, C, 166 * SECOND)
    failed.wait(1)
    assert find_wait(failed) == GuestWait(RecoveryObstacle.MASTER_ROUND, C, 166 * SECOND)


def test_estimate_is_withdrawn_once_the_timeouts_have_passed(failed: Cluster) -> None:
    """An earlier pause of the master could have delayed the remaining rounds."""
    failed.add(A, ev.HaStateChanged("service", GUEST, "started", "fence"))
    failed.wait(112)
    assert (find_wait(failed), forecast(failed)) == (GuestWait(RecoveryObstacle.MASTER_ROUND, C), [])


@pytest.mark.parametrize("action", ["ha_manager", "restart_service"])
def test_no_restart_is_forecast_after_a_command_that_can_act_later(failed: Cluster, action: str) -> None:
    failed.add(A, ev.Intervened(action, ""))
    assert find_wait(failed) == GuestWait(RecoveryObstacle.FENCE_DELAY, C)


@pytest.mark.parametrize(("stays_off", "is_cut"), [(False, False), (False, True), (True, False)])
def test_no_restart_is_forecast_while_a_node_is_about_to_rejoin(failed: Cluster, stays_off: bool, is_cut: bool) -> None:
    failed.add(ev.WORLD, *(ev.LinkChanged(C, peer, is_cut, 0, 0) for peer in (A, B)))
    failed.add(C, ev.NodeFenced(stays_off=stays_off))
    assert bool(forecast(failed)) == (stays_off or is_cut)


def test_no_obstacle_is_named_while_two_partitions_have_quorum(failed: Cluster) -> None:
    restart_c(failed)
    install_with_quorum(failed, A, B)
    install_with_quorum(failed, C)
    assert find_wait(failed) == GuestWait(RecoveryObstacle.UNKNOWN, C)


def test_new_master_waits_for_the_manager_lock_and_then_for_a_minute(failed: Cluster) -> None:
    renew(failed, "ha_manager_lock")
    failed.add(A, ev.HaStateChanged("crm", "", "master", "wait_for_quorum"))
    assert find_wait(failed) == GuestWait(RecoveryObstacle.NO_MASTER, C, (20 + 121 + 7 + 60 + 35) * SECOND)
    failed.wait(125)
    failed.add(B, ev.HaStateChanged("crm", "", "slave", "master"))
    assert find_wait(failed) == GuestWait(RecoveryObstacle.FENCE_DELAY, C, (145 + 60 + 35) * SECOND)


def test_lock_ages_by_the_clock_of_the_lowest_node(failed: Cluster) -> None:
    failed.wait(80)
    failed.add(B, ev.ClockSet(60 * SECOND))
    failed.add(A, ev.ClockSet(30 * SECOND))
    assert find_wait(failed) == GuestWait(RecoveryObstacle.UNKNOWN, C)  # The jump can have ended the fence delay.
    failed.add(A, ev.HaStateChanged("service", GUEST, "started", "fence"))
    assert find_wait(failed) == GuestWait(RecoveryObstacle.NODE_LOCK, C)
    failed.wait(1)
    assert find_wait(failed) == GuestWait(RecoveryObstacle.UNKNOWN, C)
    failed.wait(60)
    assert find_wait(failed) == GuestWait(RecoveryObstacle.MASTER_ROUND, C)
    failed.add(A, ev.ClockSet(-30 * SECOND))
    assert find_wait(failed) == GuestWait(RecoveryObstacle.CLOCK, A)


def test_node_that_returns_waits_for_its_own_lock(failed: Cluster) -> None:
    restart_c(failed)
    assert find_wait(failed) == GuestWait(RecoveryObstacle.OWN_LOCK, C)  # The master might still fence the node.
    failed.add(A, ev.HaStateChanged("node", "pve3", "unknown", "online"))
    assert find_wait(failed) == GuestWait(RecoveryObstacle.OWN_LOCK, C, 143 * SECOND)
    failed.add(C, ev.HaLockChanged("held"))
    assert find_wait(failed) == GuestWait(RecoveryObstacle.LRM_ROUND, C)


@pytest.mark.parametrize(("nodeid", "obstacle"), [(C, "start_failed"), (A, "lrm_round")])
def test_another_start_is_not_promised_on_the_node_where_one_failed(
    failed: Cluster, nodeid: int, obstacle: str
) -> None:
    restart_c(failed)
    failed.add(C, ev.HaLockChanged("held"))
    failed.add(nodeid, ev.GuestStartFailed("vm:130"))
    assert find_wait(failed) == GuestWait(RecoveryObstacle(obstacle), C)


@pytest.mark.parametrize(
    ("body", "obstacle"),
    [
        (DfsmModeChanged("dcdb", "ERROR"), RecoveryObstacle.PMXCFS),
        (DfsmModeChanged("dcdb", "START_SYNC"), RecoveryObstacle.SYNCING),
    ],
)
def test_obstacle_replaces_the_estimate(failed: Cluster, body: ev.Body, obstacle: RecoveryObstacle) -> None:
    restart_c(failed)
    failed.add(C, body)
    assert (find_wait(failed), forecast(failed)) == (GuestWait(obstacle, C), [])


def test_full_disk_is_an_obstacle_only_after_pmxcfs_has_failed(failed: Cluster) -> None:
    restart_c(failed)
    failed.add(C, ev.DiskFaulted("full"))
    assert (find_wait(failed), forecast(failed)) == (GuestWait(RecoveryObstacle.OWN_LOCK, C), [])
    failed.add(C, DfsmModeChanged("dcdb", "ERROR"))
    assert (find_wait(failed), forecast(failed)) == (GuestWait(RecoveryObstacle.DISK, C), [])


def test_impaired_bystander_withdraws_the_estimate_but_is_not_blamed(failed: Cluster) -> None:
    failed.add(B, ev.DiskFaulted("full"))
    assert find_wait(failed) == GuestWait(RecoveryObstacle.FENCE_DELAY, C)


def test_member_that_is_about_to_be_fenced_withdraws_the_estimate(failed: Cluster) -> None:
    failed.add(B, ev.WatchdogExpired(61))
    assert find_wait(failed) == GuestWait(RecoveryObstacle.FENCE_DELAY, C)


def test_no_restart_is_forecast_without_quorum(failed: Cluster) -> None:
    failed.add(B, ev.ProcessKilled("corosync"))
    assert find_wait(failed) == GuestWait(RecoveryObstacle.NO_QUORUM, C)


def test_removed_lock_leaves_only_the_minute_of_the_fence_delay(failed: Cluster) -> None:
    for node in (A, B):
        failed.add(node, ChangeApplied(C, 1, 1, "delete", "priv/lock/ha_agent_pve3_lock", 0, 10, None, 9))
    assert find_wait(failed) == GuestWait(RecoveryObstacle.FENCE_DELAY, C, (20 + 60 + 35) * SECOND)


def test_guest_that_is_being_fenced_moves_even_if_its_node_returns(failed: Cluster) -> None:
    failed.add(A, ev.HaStateChanged("service", GUEST, "started", "fence"))
    restart_c(failed)
    assert find_wait(failed).obstacle is RecoveryObstacle.NODE_LOCK


def test_master_forgets_an_outage_when_the_node_is_online_again(failed: Cluster) -> None:
    assert failed.log.state.nodes[C].ha_offline_since_ns == 20 * SECOND
    failed.add(A, ev.HaStateChanged("node", "pve3", "unknown", "online"))
    assert failed.log.state.nodes[C].ha_offline_since_ns == -1


def test_no_loss_of_quorum_is_forecast_while_a_slow_disk_can_delay_the_membership(cluster: Cluster) -> None:
    cluster.isolate(C)
    cluster.add(A, ev.DiskFaulted("slow"))
    assert len(forecast(cluster)) == 1
    cluster.add(C, ev.DiskFaulted("slow"))
    assert forecast(cluster) == []


def test_no_restart_is_forecast_by_an_lrm_that_has_shut_down(cluster: Cluster) -> None:
    cluster.add(
        C, ev.LrmStateChanged("active", "stopped"), ev.GuestStopped(GUEST, "stopped"), ev.HaLockChanged("released")
    )
    assert find_wait(cluster) == GuestWait(RecoveryObstacle.LRM_STOPPED, C)


def test_the_end_of_a_membership_change_is_a_condition_only_until_the_membership_is_shown(cluster: Cluster) -> None:
    def list_conditions() -> list[Condition | None]:
        return [each.unless for each in forecast(cluster) if each.outcome is Outcome.FENCED]

    cluster.add(C, StateEntered("GATHER", 0, "", None, (C,), ()))
    cluster.wait(25)
    assert list_conditions() == [Condition.MEMBERSHIP_FORMS]
    cluster.add(C, StateEntered("OPERATIONAL", 0, "", RingId(A, 99), (A, B, C), ()))
    assert list_conditions() == [Condition.LOCK_IS_RENEWED]
