"""Tests for the statements about the QDevice, with handwritten events."""

from __future__ import annotations

from tests.state.test_fact_log import A, B, Cluster
from totemviz.corosync.effects import QuorumChanged
from totemviz.narration.statements.quorum import QdeviceKeepsQuorum, report_qdevice_keeps_quorum
from totemviz.trace import events as ev


def test_the_qdevice_no_longer_keeps_quorum_once_the_other_node_is_a_member_again() -> None:
    cluster = Cluster(1, 1)
    state = cluster.log.state
    cluster.install(A)
    cluster.add(A, ev.QdeviceVoted("granted", 1), QuorumChanged(True, 2, 3, 2, state.nodes[A].ring_id, (A,)))
    assert [*report_qdevice_keeps_quorum(state)] == [QdeviceKeepsQuorum((A,))]
    cluster.install(A, B)
    assert [*report_qdevice_keeps_quorum(state)] == []
