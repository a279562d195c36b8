"""Tests that the diagnosis of exported logs attributes a fence to the fault that caused it."""

import pytest

from tests.diagnosis import get_finding
from tests.replay.exported_runs import export_run
from tests.replay.read_back_causes import find_false_claims
from tests.replay.test_log_claims import QUORATE_PAIR, diagnose, read_history, replay
from totemviz.api.scenario_builder import ClusterOptions
from totemviz.state.cluster import ClusterState

ROOT_CAUSES = {
    "disk_fault node={} fault=full": "disk_fault",
    "disk_fault node={} fault=io_error": "disk_fault",
    "partition nodes={}": "split",
    "stop_services node={}": "node_left_in_order",
    "kill node={} process=corosync": "corosync_gave_up",
    "kill node={} process=pmxcfs": "pmxcfs_missing",
    "pause node={} duration=75s process=corosync": "node_vanished",
    "pause node={} duration=75s process=pmxcfs": "fenced_by_watchdog",
    "skew_clock node={} offset=90s": "fenced_by_watchdog",
}
"""The kind of finding with which each fault's chain of causes begins. Some faults log nothing before the fence."""
LOST_LOCK = "pve1 pve-ha-crm[3]: lost lock 'ha_manager_lock - cfs lock update failed - Input/output error"
ACQUIRED_LOCK = "pve1 pve-ha-crm[3]: successfully acquired lock 'ha_manager_lock'"


@pytest.mark.slow
@pytest.mark.parametrize("node", [1, 2], ids=["HA master", "other node"])
@pytest.mark.parametrize("fault", ROOT_CAUSES)
def test_fence_is_traced_to_its_fault(fault: str, node: int) -> None:
    run = export_run(ClusterOptions(nodes=3, ha=True, fault=(f"{fault.format(node)} at=21s",), seed=5480), 85)
    diagnosis = run.open_logs(run.nodes).diagnosis
    fence = get_finding(diagnosis, "fenced_by_watchdog")
    assert diagnosis.graph.trace_causes(fence)[0].kind == ROOT_CAUSES[fault]
    assert (fence.case == "clock_jumped") == fault.startswith("skew_clock")
    assert find_false_claims(run, run.nodes) == []


@pytest.mark.parametrize(
    ("warnings", "has_jumped"),
    [
        ([("01:10", "client (PID 3)")], True),
        ([("01:10", "client")], True),
        ([("01:02", "client (PID 5)"), ("01:10", "client (PID 3)")], True),
        ([("01:10", "client (PID 5)")], False),
        ([("01:00", "client"), ("01:10", "client")], False),
    ],
)
def test_only_the_expired_clients_warning_shows_a_jump(warnings: list[tuple[str, str]], has_jumped: bool) -> None:
    expired = "client" if warnings[0][1] == "client" else "client (PID 3)"
    diagnosis = diagnose(
        *(f"{time} pve1 watchdog-mux[4]: {client} watchdog is about to expire" for time, client in warnings),
        f"01:10 pve1 watchdog-mux[4]: {expired} watchdog expired - disable watchdog updates",
    )
    assert (get_finding(diagnosis, "fenced_by_watchdog").case == "clock_jumped") == has_jumped


@pytest.mark.parametrize("is_reacquired", [False, True])
def test_crm_that_hangs_after_losing_its_lock_is_not_the_master(is_reacquired: bool) -> None:
    state = ClusterState()
    for event in replay(
        *QUORATE_PAIR,
        f"00:05 {ACQUIRED_LOCK}",
        "00:05 pve1 pve-ha-crm[3]: status change slave => master",
        f"00:20 {LOST_LOCK}",
        *[f"00:22 {ACQUIRED_LOCK}"] * is_reacquired,
        "01:00 pve1 watchdog-mux[4]: client (PID 3) watchdog is about to expire",
    ):
        state.apply(event)
    assert (state.nodes[1].crm_state == "master") == is_reacquired


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["partition nodes=1", "kill node=1", "kill node=1 process=corosync"])
def test_excerpt_that_begins_within_a_removal_has_no_false_claims(fault: str) -> None:
    run = export_run(ClusterOptions(nodes=3, ha=True, fault=(f"{fault} at=21s",), seed=5480), 85)
    assert find_false_claims(run.cut("window per node", run.nodes), run.nodes) == []


@pytest.mark.parametrize(("time", "is_cause"), [("00:01", True), ("00:25", False)])
def test_much_later_loss_of_quorum_does_not_explain_a_lost_lock(time: str, is_cause: bool) -> None:
    steps = read_history(
        "00:00 pve2 pve-ha-lrm[8]: lost lock 'ha_agent_pve2_lock - cfs lock update failed - Device or resource busy",
        "00:00 pve2 pve-ha-lrm[8]: status change active => lost_agent_lock",
        f"{time} pve2 pve-ha-crm[7]: status change slave => wait_for_quorum",
        "00:41 pve2 watchdog-mux[4]: client (PID 8) watchdog expired - disable watchdog updates",
    ).steps
    assert [step.time_ns == 0 for step in steps if step.kind == "finding:quorum_lost"] == [is_cause]
