"""Tests for the status of the layers above corosync, and for the roles in a synchronization."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from tests.state.test_fact_log import A, B, C
from tests.state.test_forecasts import make_cluster
from totemviz.state import host_status
from totemviz.state.cluster import ClusterState
from totemviz.state.file_sync import FileSync, SyncRole, TreeVersion
from totemviz.state.host_status import Durability, PmxcfsProblem
from totemviz.state.node import ProcessWait
from totemviz.state.watchdog import FenceCause
from totemviz.state.writes import FileOperationProgress, WriteProgress
from totemviz.units import SECOND

PAUSE = ProcessWait(0, False, (), "paused")


@pytest.fixture
def state() -> ClusterState:
    return make_cluster(1, 1, 1).log.state


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({}, None),
        ({"dcdb_mode": "ERROR", "quorate": False}, PmxcfsProblem.FAILED),
        ({"quorate": False}, PmxcfsProblem.READ_ONLY),
        ({"dcdb_mode": "START"}, PmxcfsProblem.DISCONNECTED),
        ({"dcdb_mode": "START", "corosync_alive": False}, PmxcfsProblem.NO_COROSYNC),
        ({"dcdb_mode": "START", "has_joined_group": False}, PmxcfsProblem.JOINING),
        ({"dcdb_mode": "", "quorate": False}, PmxcfsProblem.JOINING),
        ({"dcdb_mode": "UPDATE"}, PmxcfsProblem.SYNCING),
    ],
)
def test_pmxcfs_problem(state: ClusterState, changes: dict[str, Any], problem: PmxcfsProblem | None) -> None:
    assert host_status.find_pmxcfs_problem(state, replace(state.nodes[A], **changes)) is problem


@pytest.mark.parametrize("changes", [{}, {"quorate": False}, {"dcdb_mode": "ERROR"}, {"waits": {"pmxcfs": PAUSE}}])
def test_only_a_healthy_node_can_write(state: ClusterState, changes: dict[str, Any]) -> None:
    assert host_status.can_write(replace(state.nodes[A], **changes), SECOND) == (not changes)


@pytest.mark.parametrize(
    ("threat", "age_s", "is_overdue"),
    [
        (None, 20, False),
        (None, 23, True),
        (FenceCause.NO_QUORUM, 1, True),
        (FenceCause.CRM_PAUSED, 11, False),
        (FenceCause.EXPIRED, 11, False),
        (FenceCause.FROZEN, 13, True),
    ],
)
def test_overdue_lock(state: ClusterState, threat: FenceCause | None, age_s: int, is_overdue: bool) -> None:
    node = replace(state.nodes[A], ha_lock_renewed_ns=0)
    assert host_status.is_lock_overdue(node, threat, age_s * SECOND) == is_overdue


def test_lock_renewal_fails_until_the_lrm_reports_the_loss(state: ClusterState) -> None:
    node = replace(state.nodes[A], ha_lock="lost", lrm_state="active")
    assert host_status.is_lock_renewal_failing(node)
    assert not host_status.is_lock_renewal_failing(replace(node, lrm_state="lost_agent_lock"))
    assert not host_status.is_lock_renewal_failing(replace(node, ha_lock="held"))


def test_client_waits_unless_it_is_between_calls_or_has_finished(state: ClusterState) -> None:
    node, write = state.nodes[A], WriteProgress(1, A, "file", 1, 0, changes=[FileOperationProgress(1, "write")])
    assert host_status.is_client_waiting(node, write, SECOND)
    assert not host_status.is_client_waiting(node, replace(write, finished_ns=1), SECOND)
    write.changes[0].applied[A] = 0
    assert not host_status.is_client_waiting(node, write, SECOND)
    assert host_status.is_client_waiting(replace(node, waits={"pmxcfs": PAUSE}), write, SECOND)


def test_applied_change_is_the_latest_successful_one() -> None:
    changes = [FileOperationProgress(1, "write", result=result, applied={A: 0}) for result in (0, 1, -13)]
    write = WriteProgress(1, A, "file", 1, 0, changes=changes)
    assert host_status.find_applied_change(write, A) is changes[1]
    assert host_status.find_applied_change(write, B) is None
    assert host_status.find_applied_change(replace(write, finished_ns=1, result=-13), A) is None


def test_only_changes_that_reach_a_node_count_as_unapplied(state: ClusterState) -> None:
    node = state.nodes[A]
    state.nodes[B].version = node.version + 3
    state.nodes[C].version, state.nodes[C].ring_id = node.version + 9, None
    assert host_status.count_unapplied_changes(state, node) == 3
    assert host_status.count_unapplied_changes(state, replace(node, waits={"corosync": PAUSE})) == 0


def test_durability(state: ClusterState) -> None:
    node, change = replace(state.nodes[A], committed_version=4), FileOperationProgress(1, "write", version=5)
    assert host_status.classify_durability(node, change) is Durability.IN_MEMORY
    assert host_status.classify_durability(replace(node, dcdb_mode="ERROR"), change) is Durability.WRITE_FAILED
    assert host_status.classify_durability(replace(node, committed_version=5), change) is Durability.IN_PAGE_CACHE
    assert host_status.classify_durability(node, replace(change, durable={A: 0})) is Durability.ON_DISK


def test_roles_in_a_synchronization(state: ClusterState) -> None:
    versions = {A: TreeVersion(9, 0), B: TreeVersion(9, 0), C: TreeVersion(1, 0)}
    sync, nodes = FileSync(state.deliveries.get_membership(A), (A, B, C), versions), state.nodes
    assert sync.find_role(nodes[A], is_simulated=True) is None
    sync, nodes[C].version = sync._replace(leader=A, finished_ns=0), 1
    roles = [sync.find_role(node, is_simulated=True) for node in nodes.values()]
    assert roles == [SyncRole.LEADER, SyncRole.EQUAL, SyncRole.OLDER]
    assert sync.find_role(replace(nodes[C], version=9), is_simulated=True) is SyncRole.UPDATED
    assert sync._replace(finished_ns=-1).find_role(nodes[C], is_simulated=False) is SyncRole.OLDER
