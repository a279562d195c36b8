"""Tests for forming rings, ring IDs, leave messages, and the recovery of lost messages."""

import pytest

from tests.protocols.totem.cluster import MS, RingCluster, make_config
from tests.protocols.totem.scenarios import operational_token_seqs
from totemviz.events.events import DatagramSent
from totemviz.protocols.totem.config import Quirks
from totemviz.protocols.totem.effects import Log, LogLevel, RingId, SendPacket, TokenReceived
from totemviz.protocols.totem.recovery import _unwrap_recovered
from totemviz.protocols.totem.sort_queue import StoredMessage
from totemviz.protocols.totem.states import MembershipState
from totemviz.protocols.totem.wire import ENCAPSULATED, Join, Mcast, Token, decode


def test_first_regular_message_is_sent_at_fifth_visit() -> None:
    cluster = RingCluster(3)
    cluster.start()
    cluster.run_until(
        lambda: cluster.rings[2].state is MembershipState.OPERATIONAL and len(cluster.rings[2].members) == 3
    )
    cluster.submit(2, b"first of the ring")
    cluster.run(10 * MS)
    ring_id = cluster.rings[2].ring_id
    visits = [body.token_seq for body in cluster.bodies(TokenReceived, 2) if body.ring_id == ring_id]
    sends = [
        event
        for event in cluster.timeline
        if event.node == 2 and isinstance(event.body, DatagramSent) and event.body.kind == "mcast"
    ]
    token_seqs = [
        event.body.token_seq
        for event in cluster.timeline[: sends[0].id]
        if event.node == 2 and type(event.body) is TokenReceived
    ]
    assert token_seqs[-1] == 12 == visits[4]


# Ring IDs


def test_new_ring_seq_is_four_above_highest_seen() -> None:
    cluster = RingCluster(2)
    cluster.stored[2] = 1000
    assert cluster.form() == RingId(1, 1001 + 4 + 4), "node 2 first formed its own ring, 2.3ed"
    assert cluster.check() == []


# Leave messages


def test_leave_message_lists_sender_as_failed() -> None:
    cluster = RingCluster(3)
    cluster.form()
    outputs = cluster.rings[2].leave(cluster.now_ns)
    (leave,) = [decode(output.datagram) for output in outputs if isinstance(output, SendPacket)]
    assert isinstance(leave, Join)
    assert leave.is_leave
    assert (leave.system_from, leave.proc, leave.failed) == (2, (1, 3), (2,))
    assert Log(LogLevel.DEBUG, "TOTEM", "sending join/leave message") in outputs


# Recovery


def fail_ring_with_missing_messages(**keys: object) -> tuple[RingCluster, RingId]:
    """Kill node 4 while node 3 is missing a message and only node 4 has another one.

    Returns:
        The cluster and the ID of the failed ring.
    """
    cluster = RingCluster(4, make_config(4, **keys))
    ring_id = cluster.form(idle=True)

    def faults(source: int, target: int, message: object) -> list[int] | None:
        if isinstance(message, Mcast) and message.ring_id == ring_id:
            only_at_4 = source == 4 and b"only 4 has this" in message.payload
            only_1_and_2 = target == 3 and b"3 lacks this" in message.payload
            return [] if only_at_4 or only_1_and_2 else None
        return None

    cluster.hooks.append(faults)
    cluster.submit(2, b"3 lacks this")
    cluster.run(3 * MS // 10)
    cluster.submit(4, b"only 4 has this")
    cluster.run(MS // 4)
    cluster.submit(1, b"behind the gap")
    cluster.submit(4, b"behind the gap too, of one who is gone")
    cluster.run(MS // 4)
    cluster.kill(4)
    return cluster, ring_id


def test_order_of_deliveries_and_configuration_changes() -> None:
    cluster, _ = fail_ring_with_missing_messages()
    cluster.run_until(cluster.is_converged)
    assert cluster.rings[3].waiting_trans_ack, "clients wait for sync"
    transitional, regular = cluster.configurations[3][-2:]
    assert (transitional.transitional, transitional.members, transitional.left) == (True, (1, 2, 3), (4,))
    assert (regular.transitional, regular.members, regular.joined) == (False, (1, 2, 3), ())
    kinds = [type(event.body).__name__ for event in cluster.timeline if event.node == 3]
    last = len(kinds) - 1 - kinds[::-1].index("ConfigurationChange")
    first = last - 1 - kinds[:last][::-1].index("ConfigurationChange")
    assert kinds[first - 1] == "PacketDelivered", "messages before the gap precede the transitional configuration"
    assert kinds[first + 1] in ("Log", "PacketDelivered")
    assert "PacketDelivered" in kinds[first:last], "messages after the gap precede the regular configuration"


@pytest.mark.parametrize("own", [True, False])
def test_node_recovers_only_messages_of_its_own_old_ring(own: bool) -> None:
    cluster = RingCluster(1)
    node = cluster.rings[1] if cluster.form() else None
    inner = Mcast(9, 0, 9, node.aru + 1, 0, node.ring_id if own else RingId(9, 4), b"x")
    node.recovery.reset()
    node.recovery.insert(1, StoredMessage(Mcast(9, 0, 9, 1, 0, node.ring_id, inner.encode(), ENCAPSULATED), b""))
    node.aru = 1
    _unwrap_recovered(node)
    assert (inner.seq in node.regular) is own


@pytest.mark.parametrize("quirk_enabled", [True, False])
def test_counters_survive_failed_recovery(quirk_enabled: bool) -> None:
    """With the quirk, the leftover counters make the node OPERATIONAL too early in the next recovery."""
    cluster = RingCluster(3, make_config(3, quirks=Quirks(recovery_counters_survive=quirk_enabled)))
    cluster.form(idle=True)
    cluster.kill(3)
    node = cluster.rings[2]
    cluster.run_until(lambda: node.state is MembershipState.RECOVERY and node.retrans_flg_count == 2)
    lost = node.ring_id
    cluster.hooks.append(lambda _s, _t, message: [] if isinstance(message, Token) and message.ring_id == lost else None)
    cluster.run_until(cluster.is_converged)
    hops = operational_token_seqs(cluster, cluster.rings[1].ring_id)
    ordinary = {2: 6, 1: 7}
    assert (hops == ordinary) is not quirk_enabled
    assert hops[2] < ordinary[2] if quirk_enabled else hops[2] == ordinary[2]
