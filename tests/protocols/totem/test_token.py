"""Tests for a token visit: allowance, retransmission, aru, token hold, and duplicate tokens."""

import msgspec
import pytest

from tests.protocols.totem.cluster import MS, RingCluster, make_config
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.config import Quirks, Transport
from totemviz.protocols.totem.wire import HoldCancel, Mcast, Token, decode


def make_cluster(nodes: int = 3, *, idle: bool = True, **keys: object) -> RingCluster:
    conf = msgspec.structs.replace(make_config(nodes, **keys), transport=Transport.UDPU)
    cluster = RingCluster(nodes, conf)
    cluster.form(idle=idle)
    return cluster


def token_for(cluster: RingCluster, nodeid: int, **fields: object) -> Token:
    """Return the next token that node `nodeid` would accept, with `fields` overridden."""
    node = cluster.rings[nodeid]
    token = Token(1, nodeid, node.aru, node.token_seq + 1, node.aru, 0, node.ring_id)
    for name, value in fields.items():
        setattr(token, name, value)
    return token


def send_token(cluster: RingCluster, nodeid: int, **fields: object) -> list:
    return cluster.rings[nodeid].receive(cluster.now_ns, token_for(cluster, nodeid, **fields).encode())


def only_output(outputs: list, kind: type):
    (match,) = [output for output in outputs if type(output) is kind]
    return match


def queue_packets(cluster: RingCluster, nodeid: int, packets: int) -> None:
    for number in range(packets):
        cluster.rings[nodeid].submit(cluster.now_ns, b"\x01\x00\x01\x00a", b"%04d" % number + b"x" * 1391)


# Allowance


@pytest.mark.parametrize(
    ("fields", "pbl", "queued", "allowance"),
    [
        ({}, 0, 0, 17),
        ({}, 0, 40, 17),
        ({"fcc": 40}, 0, 40, 10),
        ({"fcc": 50}, 0, 40, 0),
        ({"fcc": 51}, 0, 40, 17),  # The subtraction wraps around, so only max_messages applies.
        ({"backlog": 100}, 20, 20, 10),  # The node's share is 50 * 20 / (100 + 20 - 20).
        ({"backlog": 1000}, 10, 10, 17),  # A share of 0 sets no limit.
        ({"backlog": 1000, "fcc": 48}, 30, 30, 1),
    ],
)
def test_allowance(fields: dict[str, int], pbl: int, queued: int, allowance: int) -> None:
    cluster = make_cluster()
    cluster.rings[2].pbl = pbl
    queue_packets(cluster, 2, queued)
    outputs = send_token(cluster, 2, **fields)
    assert only_output(outputs, totem.RetransmitChecked).allowance == allowance
    assert only_output(outputs, totem.MessagesMulticast).count == min(allowance, queued)


def test_flow_control_fields() -> None:
    cluster = make_cluster()
    queue_packets(cluster, 2, 20)
    passed = only_output(send_token(cluster, 2, fcc=5, backlog=7), totem.TokenPassed)
    assert (passed.fcc, passed.backlog) == (5 + 17, 7 + 20)
    passed = only_output(
        send_token(cluster, 2, fcc=passed.fcc, backlog=passed.backlog, seq=passed.seq, aru=passed.seq),
        totem.TokenPassed,
    )
    assert (passed.fcc, passed.backlog) == (5 + 3, 7 + 3)


def test_no_new_messages_are_sent_while_sort_queue_is_full() -> None:
    cluster = make_cluster()
    node = cluster.rings[2]
    queue_packets(cluster, 2, 3)
    node.last_released = 0
    node.aru = node.high_seq_received = node.high_delivered = node.last_aru = 0
    outputs = send_token(cluster, 2, seq=16384 - 17 - 50 + 1, aru=0)
    assert only_output(outputs, totem.MessagesMulticast).count == 0


# Retransmission


def cluster_with_loss(*, lost: int = 1, **keys: object) -> tuple[RingCluster, int]:
    """Return a cluster in which node 3 misses the next `lost` packets, and the first lost number."""
    cluster = make_cluster(**keys)
    first = cluster.rings[3].aru + 1
    seqs = range(first, first + lost)
    cluster.hooks.append(
        lambda _, target, message: [] if target == 3 and isinstance(message, Mcast) and message.seq in seqs else None
    )
    return cluster, first


def test_missing_message_is_requested_at_fifth_visit_and_resent_by_next_node() -> None:
    cluster, hole = cluster_with_loss()
    dropped = cluster.hooks.pop()
    cluster.hooks.append(dropped)
    cluster.submit(2, b"lost on its way to 3")
    cluster.run_until(lambda: any(body.requested for body in cluster.bodies(totem.RetransmitChecked, 3)))
    cluster.hooks.clear()
    checks = cluster.bodies(totem.RetransmitChecked, 3)
    counts = [count for body in checks for seq, count in body.missing if seq == hole]
    assert counts == [1, 2, 3, 4]
    assert checks[-1].requested == (hole,)
    assert cluster.bodies(totem.TokenPassed, 3)[-1].rtr == (hole,)
    cluster.run(5 * MS)
    resent = [
        (event.node, event.body.resent)
        for event in cluster.timeline
        if isinstance(event.body, totem.RetransmitChecked) and event.body.resent
    ]
    assert resent == [(1, (hole,))], "node 1 gets the token before the sender, node 2"
    lists = [body.text for body in cluster.bodies(totem.Log) if body.text.startswith("Retransmit List: ")]
    assert lists == [f"Retransmit List: {hole:x} "]
    assert cluster.delivered[3][-1].endswith(b"lost on its way to 3")
    assert cluster.check() == []


def test_message_already_in_rtr_list_is_not_requested_again() -> None:
    cluster = make_cluster()
    node = cluster.rings[3]
    hole = node.aru + 1
    requested = ()
    for _ in range(6):
        outputs = send_token(cluster, 3, seq=hole, rtr=((node.ring_id, hole),))
        requested += only_output(outputs, totem.RetransmitChecked).requested
        assert only_output(outputs, totem.TokenPassed).rtr == (hole,)
    assert requested == ()


def test_requests_for_another_ring_stay_in_rtr_list() -> None:
    cluster = make_cluster()
    foreign = msgspec.structs.replace(cluster.rings[2].ring_id, seq=999)
    outputs = send_token(cluster, 2, rtr=((foreign, 1),))
    assert only_output(outputs, totem.RetransmitChecked).resent == ()
    assert only_output(outputs, totem.TokenPassed).rtr == (1,)


# Updating the aru


@pytest.mark.parametrize(
    ("my_aru", "aru", "addr", "expected"),
    [
        (10, 10, 0, (10, 0)),
        (8, 10, 0, (8, 2)),  # This node is missing messages, so it lowers the aru and sets aru_addr.
        (8, 10, 3, (8, 2)),
        (8, 5, 3, (5, 3)),  # Another node is further behind, so the aru is unchanged.
        (10, 5, 3, (5, 3)),
        (9, 5, 2, (9, 2)),  # This node lowered the aru earlier, so it can raise it.
        (10, 5, 2, (10, 0)),  # This node has caught up, so it clears aru_addr.
    ],
)
def test_aru(my_aru: int, aru: int, addr: int, expected: tuple[int, int]) -> None:
    cluster = make_cluster()
    node = cluster.rings[2]
    node.aru = node.high_seq_received = node.high_delivered = my_aru
    passed = only_output(send_token(cluster, 2, seq=10, aru=aru, aru_addr=addr), totem.TokenPassed)
    assert (passed.aru, passed.aru_addr) == expected


# Token hold


def test_duplicate_tokens_count_as_idle_visits() -> None:
    cluster = make_cluster(idle=False)
    node = cluster.rings[1]
    node.seq_unchanged = 0
    token = token_for(cluster, 1, token_seq=node.token_seq, seq=node.last_seq)
    for _ in range(4):
        cluster.inject(1, token)
    assert node.seq_unchanged == 4


def test_only_one_hold_cancel_for_many_messages() -> None:
    cluster = make_cluster()
    cluster.run_until(lambda: cluster.rings[2].token_held)
    outputs = [output for n in range(3) for output in cluster.rings[2].submit(cluster.now_ns, b"%d" % n)]
    cancels = [
        output
        for output in outputs
        if isinstance(output, totem.SendPacket) and isinstance(decode(output.datagram), HoldCancel)
    ]
    assert len(cancels) == 1


def test_a_retransmission_cancels_the_hold_only_if_configured() -> None:
    for option, held in ((False, True), (True, False)):
        cluster = make_cluster()
        node = cluster.rings[1]
        node.config = msgspec.structs.replace(node.config, cancel_token_hold_on_retransmit=option)
        assert node.token_held
        passed = only_output(
            send_token(cluster, 1, rtr=((node.ring_id, 7),), token_seq=node.token_seq + 9), totem.TokenPassed
        )
        assert passed.held is held


# Duplicate and foreign tokens


def test_duplicate_and_foreign_tokens_are_ignored() -> None:
    cluster = make_cluster()
    token = token_for(cluster, 2)
    assert only_output(cluster.inject(2, token), totem.TokenPassed)
    second_outputs = cluster.inject(2, token)
    assert only_output(second_outputs, totem.TokenIgnored).reason == "duplicate"
    assert not [output for output in second_outputs if isinstance(output, totem.SendPacket | totem.TokenPassed)]
    foreign = msgspec.structs.replace(token_for(cluster, 2), ring_id=msgspec.structs.replace(token.ring_id, seq=1))
    assert only_output(cluster.inject(2, foreign), totem.TokenIgnored).reason == "other ring"


@pytest.mark.parametrize("quirk_enabled", [True, False])
def test_duplicate_token_frees_messages_early(quirk_enabled: bool) -> None:
    """With the quirk, a duplicate token counts as the second visit that allows messages to be freed."""
    conf = make_config(3, quirks=Quirks(token_copy_frees_messages=quirk_enabled))
    cluster = RingCluster(3, conf)
    cluster.form(idle=True)
    lost = [1]

    def copies(source: int, target: int, message: object) -> list[int] | None:
        if isinstance(message, Mcast) and target == 3 and lost:
            return []
        if isinstance(message, Token) and target == 2:
            return [cluster.delay_ns, cluster.delay_ns + 20_000]
        return None

    cluster.hooks.append(copies)
    cluster.submit(1, b"node 3 lacks this")
    cluster.run(2 * MS // 4)
    early = [violation for violation in cluster.check() if violation.invariant == 18]
    assert bool(early) is quirk_enabled
    if early:
        assert "a token arrived that it otherwise ignores (duplicate)" in early[0].reason


def test_order_of_effects_in_a_visit() -> None:
    """The node delivers its own messages only after it has passed the token."""
    cluster = make_cluster()
    queue_packets(cluster, 2, 1)
    outputs = send_token(cluster, 2)
    kinds = [type(output).__name__ for output in outputs if not isinstance(output, totem.SetTimer | totem.Log)]
    expected = [
        "TokenReceived",
        "RetransmitChecked",
        "MessageOrdered",
        "SendPacket",
        "MessagesMulticast",
        "TokenPassed",
        "SendPacket",
    ]
    expected += ["PacketDelivered", "DeliverPacket", "TokenSent"]
    assert [kind for kind in kinds if kind != "CancelTimer"] == expected
    assert only_output(outputs, totem.MessageOrdered).numbers == (cluster.rings[2].submitted,)
    assert [output.timer for output in outputs if isinstance(output, totem.SetTimer)][-3:] == [
        totem.TotemTimer.TOKEN_LOSS,
        totem.TotemTimer.TOKEN_WARNING,
        totem.TotemTimer.TOKEN_RETRANSMIT,
    ]
    assert only_output(outputs, totem.TokenReceived).seq + 1 == only_output(outputs, totem.TokenPassed).seq


def test_staged_messages_wait_for_free_send_queue_slot() -> None:
    cluster = make_cluster()
    ring = cluster.rings[2]
    node = ring
    cluster.run(200 * MS)
    while ring.packer.count_slots_needed(1399) <= ring.send_queue_free:
        ring.submit(cluster.now_ns, b"x" * 1399)
    while ring.send_queue_free:
        node.new_queue.append(node.new_queue[-1])
    node.packer.add(10_000, [b"staged"])
    before = len(node.new_queue)
    send_token(cluster, 2, fcc=50)
    assert len(node.new_queue) == before
    assert node.packer.staged == 1
