"""Tests for the `failing_node_expels_itself` quirk.

`tests/sim/test_paper_differences.py` has a run for every quirk.
"""

import pytest

from tests.protocols.totem.cluster import MS, RingCluster, make_config
from totemviz.protocols.totem.config import Quirks
from totemviz.protocols.totem.effects import StateEntered
from totemviz.protocols.totem.states import MembershipState
from totemviz.protocols.totem.wire import Mcast, TotemMessage


@pytest.mark.parametrize("quirk_enabled", [True, False])
def test_node_that_fails_to_receive_is_removed_and_rejoins(quirk_enabled: bool) -> None:
    """In corosync, the node marks itself as failed. In the Totem paper, the other nodes do."""
    cluster = RingCluster(3, make_config(3, quirks=Quirks(failing_node_expels_itself=quirk_enabled), fail_recv_const=8))
    ring_id = cluster.form()

    def drop_to_node_3(_: int, target: int, message: TotemMessage) -> list[int] | None:
        return [] if target == 3 and isinstance(message, Mcast) and message.ring_id == ring_id else None

    cluster.hooks.append(drop_to_node_3)
    cluster.submit(1, b"never heard by 3")
    start = len(cluster.timeline)
    cluster.run_until(lambda: any(ring.state is MembershipState.GATHER for ring in cluster.rings.values()))
    first = next(event for event in cluster.timeline[start:] if isinstance(event.body, StateEntered))
    assert (first.node == 3) is quirk_enabled
    assert (first.body.reason, first.body.failed) == (6, (3,))
    cluster.run_until(
        lambda: cluster.rings[1].state is MembershipState.OPERATIONAL and 3 not in cluster.rings[1].members
    )
    cluster.hooks.clear()
    cluster.run(5000 * MS)
    assert cluster.is_converged()
    assert cluster.check() == []
