"""Forming rings: hops, ring ids, deaths, leaves, merges, recovery of lost messages, wrap-around."""

from __future__ import annotations

import pytest

from tests.totem.cluster import MS, Cluster, config
from tests.totem.stories import operational_hops
from totemviz.totem.config import Quirks
from totemviz.totem.effects import RingId, Send, TokenReceived
from totemviz.totem.recovery import _unwrap_recovered
from totemviz.totem.sort_queue import Slot
from totemviz.totem.states import State
from totemviz.totem.wire import ENCAPSULATED, Join, Mcast, Token, decode
from totemviz.trace.events import DatagramSent


def test_first_ordinary_message_at_the_fifth_visit() -> None:
    cluster = Cluster(3)
    cluster.start()
    cluster.until(lambda: cluster.rings[2].state is State.OPERATIONAL and len(cluster.rings[2].members) == 3)
    cluster.submit(2, b"first of the ring")
    cluster.run(10 * MS)
    ring_id = cluster.rings[2].ring_id
    visits = [b.token_seq for b in cluster.bodies(TokenReceived, 2) if b.ring_id == ring_id]
    sends = [e for e in cluster.timeline if e.node == 2 and isinstance(e.body, DatagramSent) and e.body.kind == "mcast"]
    token_seqs = [
        e.body.token_seq for e in cluster.timeline[: sends[0].id] if e.node == 2 and type(e.body) is TokenReceived
    ]
    assert token_seqs[-1] == 12 == visits[4]


# ----------------------------------------------------------------------------------------------------------- ring ids


def test_the_next_ring_is_four_above_the_highest_heard_of() -> None:
    cluster = Cluster(2)
    cluster.stored[2] = 1000
    assert cluster.form() == RingId(1, 1001 + 4 + 4), "node 2 was a ring of its own before, 2.3ed"
    assert cluster.check() == []


# ----------------------------------------------------------------------------------------------- deaths, leaves, merges


def test_a_leave_names_the_leaver_last() -> None:
    cluster = Cluster(3)
    cluster.form()
    outputs = cluster.rings[2].leave(cluster.now_ns)
    (leave,) = [decode(output.datagram) for output in outputs if isinstance(output, Send)]
    assert isinstance(leave, Join)
    assert leave.is_leave
    assert (leave.system_from, leave.proc, leave.failed) == (2, (1, 3), (2,))


# ------------------------------------------------------------------------------------------------------------ recovery


def broken_with_holes(**keys: object) -> tuple[Cluster, RingId]:
    """Node 3 lacks what node 2 sent; node 4 sent something only it has, and something more; then it dies."""
    cluster = Cluster(4, config(4, **keys))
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


def test_order_of_what_a_member_is_told() -> None:
    cluster, _ = broken_with_holes()
    cluster.until(cluster.is_whole)
    assert cluster.rings[3].waiting_trans_ack, "clients wait for sync"
    transitional, regular = cluster.configurations[3][-2:]
    assert (transitional.transitional, transitional.members, transitional.left) == (True, (1, 2, 3), (4,))
    assert (regular.transitional, regular.members, regular.joined) == (False, (1, 2, 3), ())
    kinds = [type(event.body).__name__ for event in cluster.timeline if event.node == 3]
    last = len(kinds) - 1 - kinds[::-1].index("ConfigurationChange")
    first = last - 1 - kinds[:last][::-1].index("ConfigurationChange")
    assert kinds[first - 1] == "PacketDelivered", "up to the gap, before the transitional configuration"
    assert kinds[first + 1] in ("Log", "PacketDelivered")
    assert "PacketDelivered" in kinds[first:last], "behind the gap, before the regular one"


@pytest.mark.parametrize("own", [True, False])
def test_only_messages_of_the_own_old_ring_are_recovered(own: bool) -> None:
    cluster = Cluster(1)
    node = cluster.rings[1] if cluster.form() else None
    inner = Mcast(9, 0, 9, node.aru + 1, 0, node.ring_id if own else RingId(9, 4), b"x")
    node.recovery.reset()
    node.recovery.insert(1, Slot(Mcast(9, 0, 9, 1, 0, node.ring_id, inner.encode(), ENCAPSULATED), b""))
    node.aru = 1
    _unwrap_recovered(node)
    assert (inner.seq in node.regular) is own


@pytest.mark.parametrize("faithful", [True, False])
def test_counters_of_a_failed_recovery(faithful: bool) -> None:
    """What a failed recovery counted is counted on in the next one, and the node is OPERATIONAL before the others."""
    cluster = Cluster(3, config(3, quirks=Quirks(recovery_counters_survive=faithful)))
    cluster.form(idle=True)
    cluster.kill(3)
    node = cluster.rings[2]
    cluster.until(lambda: node.state is State.RECOVERY and node.retrans_flg_count == 2)
    lost = node.ring_id
    cluster.hooks.append(lambda _s, _t, m: [] if isinstance(m, Token) and m.ring_id == lost else None)
    cluster.until(cluster.is_whole)
    hops = operational_hops(cluster, cluster.rings[1].ring_id)
    ordinary = {2: 6, 1: 7}
    assert (hops == ordinary) is not faithful
    assert hops[2] < ordinary[2] if faithful else hops[2] == ordinary[2]
