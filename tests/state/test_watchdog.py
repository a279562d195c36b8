"""Tests for the state of the watchdog and the HA lock, with handwritten events."""

from __future__ import annotations

import pytest

from tests.state.test_fact_log import A, C, Cluster
from totemviz.corosync.effects import DaemonExited
from totemviz.pmxcfs.effects import DfsmModeChanged, LockExpired
from totemviz.state.facts import Component, Status
from totemviz.state.watchdog import FenceCause, Watchdog, WatchdogState, list_watchdog_change_times_ns, read_watchdog
from totemviz.totem.effects import StateEntered
from totemviz.trace import events as ev
from totemviz.units import MS, SECOND

HUNG_PMXCFS = ev.DiskFaulted("stuck"), ev.ProcessBlocked(("pmxcfs",), "fsync", "fails")


def update(cluster: Cluster, node: int = C, *, crm_age_s: int = 0) -> None:
    """Let the LRM renew its lock and update the watchdog. The CRM's last update is `crm_age_s` old."""
    reset_ns = cluster.now_ns + 72 * SECOND
    cluster.add(node, ev.WatchdogFed(), ev.WatchdogChanged("armed", reset_ns - crm_age_s * SECOND, reset_ns))


def read(cluster: Cluster) -> Watchdog:
    return read_watchdog(cluster.log.state.nodes[C], cluster.now_ns)


@pytest.fixture
def cluster() -> Cluster:
    """Return three nodes at 10 s, when C has just updated its watchdog."""
    cluster = Cluster(1, 1, 1)
    update(cluster)
    return cluster


def test_watchdog_is_idle_in_a_simulation_and_unknown_in_a_recording() -> None:
    assert read(Cluster(1, 1, 1)) == Watchdog(WatchdogState.IDLE)
    assert read(Cluster(1, 1, 1, world="recorded")) == Watchdog(WatchdogState.UNKNOWN)


def test_without_a_known_cause_the_countdown_starts_after_two_missed_updates(cluster: Cluster) -> None:
    cluster.wait(22)
    assert read(cluster) == Watchdog(WatchdogState.ARMED, 82 * SECOND)
    cluster.wait(0.001)
    assert read(cluster) == Watchdog(WatchdogState.COUNTING, 82 * SECOND, FenceCause.UNKNOWN)
    assert read(cluster).get_left_ns(cluster.now_ns) == 50 * SECOND - MS


@pytest.mark.parametrize(
    ("body", "cause"),
    [
        (ev.ProcessKilled("corosync"), FenceCause.NO_COROSYNC),
        (ev.ProcessKilled("pmxcfs"), FenceCause.NO_PMXCFS),
        (DfsmModeChanged("dcdb", "ERROR"), FenceCause.NO_PMXCFS),
        (None, FenceCause.NO_QUORUM),
    ],
)
def test_with_a_lasting_cause_the_countdown_starts_after_one_missed_update(
    cluster: Cluster, body: ev.Body | None, cause: FenceCause
) -> None:
    cluster.add(C, body) if body else cluster.set_quorum(C, quorate=False)
    cluster.wait(11.9)
    assert not read(cluster).is_counting_down
    cluster.wait(0.1)
    assert read(cluster) == Watchdog(WatchdogState.COUNTING, 82 * SECOND, cause)


@pytest.mark.parametrize(
    ("body", "cause"),
    [
        (ev.ProcessBlocked(("pmxcfs",), "fsync", "works"), FenceCause.SLOW_DISK),
        (ev.ProcessBlocked(("pve-ha-lrm",), "paused by SIGSTOP"), FenceCause.PAUSED),
        (StateEntered("GATHER", 0, "", None, (C,), ()), FenceCause.NO_MEMBERSHIP),
    ],
)
def test_a_cause_that_can_pass_is_named_after_two_missed_updates(
    cluster: Cluster, body: ev.Body, cause: FenceCause
) -> None:
    cluster.add(C, body)
    cluster.wait(15)
    assert not read(cluster).is_counting_down
    cluster.wait(10)
    assert read(cluster).cause is cause


def test_countdown_starts_as_soon_as_pmxcfs_waits_for_a_hung_disk(cluster: Cluster) -> None:
    cluster.add(C, HUNG_PMXCFS[0])
    assert read(cluster).state is WatchdogState.ARMED
    cluster.add(C, HUNG_PMXCFS[1])
    assert read(cluster) == Watchdog(WatchdogState.COUNTING, 82 * SECOND, FenceCause.HUNG_DISK)


def test_older_update_of_the_crm_counts_only_if_the_crm_hangs(cluster: Cluster) -> None:
    update(cluster, crm_age_s=6)
    cluster.set_quorum(C, quorate=False)
    cluster.wait(15)
    assert read(cluster).reset_ns == 82 * SECOND
    cluster.add(C, *HUNG_PMXCFS)
    assert read(cluster).reset_ns == 76 * SECOND


def test_master_without_an_active_lrm_is_not_fenced_for_losing_quorum(cluster: Cluster) -> None:
    cluster.add(C, ev.WatchdogChanged("armed", 82 * SECOND))
    cluster.set_quorum(C, quorate=False)
    cluster.wait(15)
    assert read(cluster) == Watchdog(WatchdogState.ARMED)


def test_a_renewal_does_not_undo_an_expiry(cluster: Cluster) -> None:
    cluster.add(C, ev.WatchdogExpired(61), ev.WatchdogFed())
    assert read(cluster) == Watchdog(WatchdogState.EXPIRED, 21 * SECOND, FenceCause.EXPIRED)


def test_broken_watchdog_never_counts_down_and_stays_broken(cluster: Cluster) -> None:
    cluster.add(C, ev.WatchdogChanged("broken"), *HUNG_PMXCFS)
    cluster.wait(61)
    cluster.add(C, ev.WatchdogExpired(61))
    assert read(cluster) == Watchdog(WatchdogState.BROKEN)
    cluster.add(C, ev.NodePoweredOff(), ev.ProcessStarted("pmxcfs", 3))
    assert read(cluster) == Watchdog(WatchdogState.BROKEN)


@pytest.mark.parametrize("body", [ev.NodePoweredOff(), ev.NodeFenced()])
def test_watchdog_and_lock_start_afresh_after_a_reboot(cluster: Cluster, body: ev.Body) -> None:
    cluster.add(C, ev.HaStateChanged("crm", "", "slave", "master"), ev.WatchdogExpired(61), body)
    assert read(cluster) == Watchdog(WatchdogState.OFF)
    cluster.add(C, ev.NodeBooted(), ev.ProcessStarted("pmxcfs", 3))
    node = cluster.log.state.nodes[C]
    assert (read(cluster), node.ha_lock, node.crm_state) == (Watchdog(WatchdogState.IDLE), "released", "")


def test_lock_is_lost_and_then_expires(cluster: Cluster) -> None:
    states = []
    for node, body in ((C, ev.HaLockChanged("lost")), (A, LockExpired("priv/lock/ha_agent_pve3_lock", 121))):
        states.append(cluster.log.state.nodes[C].ha_lock)
        cluster.add(node, body)
    assert [*states, cluster.log.state.nodes[C].ha_lock] == ["held", "lost", "expired"]
    assert cluster.log.state.nodes[A].ha_lock == "released"


def test_countdown_in_a_log_is_inferred_and_ends_with_its_deadline() -> None:
    cluster = Cluster(1, 1, 1, world="recorded")
    cluster.add(C, ev.WatchdogWarned(50))
    assert read(cluster) == Watchdog(WatchdogState.COUNTING, 31 * SECOND, FenceCause.UNKNOWN, is_inferred=True)
    cluster.wait(10)
    cluster.add(C, ev.WatchdogExpired(60), ev.LrmStateChanged("lost_agent_lock", "active"))
    assert read(cluster) == Watchdog(WatchdogState.EXPIRED, 31 * SECOND, FenceCause.EXPIRED, is_inferred=True)
    cluster.wait(13)
    assert read(cluster).state is WatchdogState.UNKNOWN


@pytest.mark.parametrize("has_quorum", [True, False])
def test_state_changes_only_at_the_announced_times(cluster: Cluster, has_quorum: bool) -> None:
    update(cluster, crm_age_s=3)
    cluster.set_quorum(C, quorate=has_quorum)
    node, now_ns = cluster.log.state.nodes[C], cluster.now_ns
    while next_ns := min((ns for ns in list_watchdog_change_times_ns(node, now_ns) if ns > now_ns), default=0):
        assert read_watchdog(node, next_ns - 1) == read_watchdog(node, now_ns)
        now_ns = next_ns
    assert read_watchdog(node, now_ns).is_counting_down


def test_paused_pmxcfs_is_not_waiting_for_its_hung_disk(cluster: Cluster) -> None:
    cluster.add(C, ev.DiskFaulted("stuck"), ev.ProcessBlocked(("pmxcfs",), "paused by SIGSTOP"))
    cluster.wait(30)
    assert read(cluster).cause is FenceCause.PAUSED


@pytest.mark.parametrize(
    ("jumped_s_ago", "silent_s", "reason"), [(1, 300, "clock"), (100, 61, "timeout"), (1, 0, "crash")]
)
def test_reason_of_an_expiry(cluster: Cluster, jumped_s_ago: int, silent_s: int, reason: str) -> None:
    cluster.add(C, ev.ClockSet(300 * SECOND))
    cluster.wait(jumped_s_ago)
    cluster.add(C, ev.WatchdogExpired(silent_s))
    assert cluster.log.state.nodes[C].expiry_reason == reason


@pytest.mark.parametrize(
    ("earlier", "status"),
    [
        ([ev.WatchdogExpired(61)], Status.EXPIRED),
        ([ev.WatchdogExpired(0)], Status.RESET_DUE),
        ([], Status.RESET_DUE),
        ([ev.WatchdogExpired(61), ev.WatchdogChanged("idle")], Status.RESET_DUE),
    ],
    ids=["a timeout", "a client dies", "watchdog-mux dies", "watchdog-mux dies after a restart"],
)
def test_only_a_timeout_counts_as_expired(cluster: Cluster, earlier: list[ev.Observation], status: Status) -> None:
    cluster.add(C, *earlier, ev.WatchdogChanged("expired", cluster.now_ns + 10 * SECOND))
    assert cluster.get(C, Component.WATCHDOG).status is status


def test_crm_hangs_on_a_failed_pmxcfs_so_its_older_update_counts(cluster: Cluster) -> None:
    update(cluster, crm_age_s=6)
    cluster.add(C, DfsmModeChanged("dcdb", "ERROR"))
    cluster.wait(10)
    assert read(cluster) == Watchdog(WatchdogState.COUNTING, 76 * SECOND, FenceCause.NO_PMXCFS)


def test_stall_outlasts_a_new_disk_type(cluster: Cluster) -> None:
    cluster.add(C, ev.DiskChanged("nvme", 60 * SECOND), ev.DiskChanged("usb-stick", 0))
    node = cluster.log.state.nodes[C]
    assert [node.is_disk_hung(at_s * SECOND) for at_s in (69, 70)] == [True, False]


def test_second_fault_does_not_hide_that_the_disk_hangs(cluster: Cluster) -> None:
    cluster.add(C, *HUNG_PMXCFS, ev.DiskFaulted("full"))
    assert read(cluster).cause is FenceCause.HUNG_DISK


def test_frozen_node_counts_down_even_if_the_reset_is_far_away(cluster: Cluster) -> None:
    cluster.add(C, ev.ProcessBlocked(("corosync",), "the whole host is paused", is_frozen=True))
    cluster.add(C, ev.WatchdogChanged("paused", 100 * SECOND, 100 * SECOND))
    assert read(cluster) == Watchdog(WatchdogState.COUNTING, 100 * SECOND, FenceCause.FROZEN)


def test_blocked_corosync_is_not_hidden_by_another_paused_process(cluster: Cluster) -> None:
    node = cluster.log.state.nodes[C]
    cluster.add(C, ev.ProcessBlocked(("pve-ha-crm",), "paused by SIGSTOP"))
    assert not node.is_blocked
    cluster.add(C, *(ev.ProcessBlocked((process,), "the whole host is paused") for process in ("corosync", "pmxcfs")))
    assert node.blocked_processes == ("corosync",)


def test_silent_crm_starts_the_countdown_even_if_the_lrm_has_just_sent_an_update(cluster: Cluster) -> None:
    update(cluster, crm_age_s=47)
    cluster.set_quorum(C, quorate=False)
    assert read(cluster) == Watchdog(WatchdogState.COUNTING, 35 * SECOND, FenceCause.NO_QUORUM)


def test_corosync_that_has_exited_is_no_longer_blocked(cluster: Cluster) -> None:
    cluster.add(C, ev.ProcessBlocked(("corosync",), "writing the ring ID file", "fails"), DaemonExited("signal"))
    assert cluster.log.state.nodes[C].waits == {}
