"""Tests for each input in each state of the Totem transition table."""

from collections.abc import Callable

import pytest

from tests.protocols.totem.cluster import MS, RingCluster
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import wire
from totemviz.protocols.totem.states import GatherReason, MembershipState
from totemviz.protocols.totem.transitions import TRANSITIONS, RingInput

OP = MembershipState.OPERATIONAL
G = MembershipState.GATHER
C = MembershipState.COMMIT
R = MembershipState.RECOVERY


def cluster_in_state(state: MembershipState, node: int = 2) -> RingCluster:
    """Return a three-node cluster in which `node` is in `state`, killing node 3 if that is necessary."""
    cluster = RingCluster(3)
    cluster.form(idle=True)
    if state is not OP:
        cluster.kill(3)
        cluster.run_until(lambda: cluster.rings[node].state is state)
    return cluster


def states_entered(outputs: list) -> list[tuple[str, int]]:
    return [(body.state, body.reason) for body in outputs if isinstance(body, totem.StateEntered)]


def sent_messages(outputs: list, kind: type) -> list:
    messages = [wire.decode(output.datagram) for output in outputs if isinstance(output, totem.SendPacket)]
    return [message for message in messages if isinstance(message, kind)]


def test_the_table_is_complete() -> None:
    assert all(set(row) == set(MembershipState) for row in TRANSITIONS.values())
    assert set(TRANSITIONS) == set(RingInput)
    assert all(transition.text for row in TRANSITIONS.values() for transition in row.values())


# Timers


@pytest.mark.parametrize(
    ("state", "reasons"),
    [
        (OP, [GatherReason.TOKEN_LOST_OPERATIONAL]),
        (C, [GatherReason.TOKEN_LOST_COMMIT]),
        (R, [GatherReason.TOKEN_LOST_RECOVERY]),
    ],
)
def test_token_loss(state: MembershipState, reasons: list[GatherReason]) -> None:
    cluster = cluster_in_state(state)
    outputs = cluster.expire(2, totem.TotemTimer.TOKEN_LOSS)
    assert states_entered(outputs) == [("GATHER", reason) for reason in reasons]
    assert len(sent_messages(outputs, wire.Join)) == 1
    lines = [body.text for body in outputs if isinstance(body, totem.Log)]
    assert f"The token was lost in the {state.value} state." in lines
    assert any(line.startswith("A processor failed") for line in lines) is (state is OP)
    assert cluster.rings[2].orf_token_discard


def test_token_loss_in_gather_restarts_gather() -> None:
    cluster = cluster_in_state(G)
    node = cluster.rings[2]
    node.consensus = set(node.proc)
    outputs = cluster.expire(2, totem.TotemTimer.TOKEN_LOSS)
    assert states_entered(outputs) == [("GATHER", GatherReason.CONSENSUS_EXPIRED)]
    assert node.failed == []


def test_consensus_timeout_marks_silent_nodes_as_failed() -> None:
    cluster = cluster_in_state(G)
    outputs = cluster.expire(2, totem.TotemTimer.CONSENSUS)
    assert states_entered(outputs) == [("GATHER", GatherReason.CONSENSUS_TIMEOUT)]
    assert cluster.rings[2].failed == [1, 3]
    assert sent_messages(outputs, wire.Join)[0].failed == (1, 3)


def test_consensus_timeout_after_agreement_waits_for_commit_token() -> None:
    cluster = cluster_in_state(G)
    node = cluster.rings[2]
    node.consensus = set(node.proc)
    outputs = cluster.expire(2, totem.TotemTimer.CONSENSUS)
    assert states_entered(outputs) == []
    assert node.consensus == {2}
    assert {output.timer for output in outputs} == {totem.TotemTimer.TOKEN_LOSS, totem.TotemTimer.TOKEN_WARNING}


@pytest.mark.parametrize("state", [OP, C, R])
def test_consensus_timeout_is_ignored_outside_gather(state: MembershipState) -> None:
    assert cluster_in_state(state).expire(2, totem.TotemTimer.CONSENSUS) == []


@pytest.mark.parametrize(("state", "joins"), [(OP, 0), (G, 1), (C, 1), (R, 0)])
def test_join_timer(state: MembershipState, joins: int) -> None:
    assert len(sent_messages(cluster_in_state(state).expire(2, totem.TotemTimer.JOIN), wire.Join)) == joins


# Tokens


def next_token(cluster: RingCluster, node: int) -> wire.Token:
    ring = cluster.rings[node]
    token_seq = (ring.token_seq + 3) & 0xFFFFFFFF
    return wire.Token(1, node, ring.aru, token_seq, ring.aru, 0, ring.ring_id)


def test_orf_token() -> None:
    for state, kind in ((OP, totem.TokenReceived), (G, totem.TokenIgnored), (R, totem.TokenReceived)):
        cluster = cluster_in_state(state)
        outputs = cluster.inject(2, next_token(cluster, 2))
        assert any(isinstance(body, kind) for body in outputs), state
        assert bool(sent_messages(outputs, wire.Token)) is (kind is totem.TokenReceived)
    cluster = cluster_in_state(C)
    assert not sent_messages(cluster.inject(2, next_token(cluster, 2)), wire.Token)


def commit_token(
    cluster: RingCluster, ring_seq: int, addr: tuple[int, ...] = (1, 2), index: int = 1
) -> wire.CommitToken:
    filled = wire.CommitEntry(totem.RingId(1, 9), 0, 0, 1)
    entries = tuple(filled if i < index else wire.EMPTY_ENTRY for i in range(len(addr)))
    return wire.CommitToken(1, 2, 1, totem.RingId(1, ring_seq), index, addr, entries)


def gathering_without(*failed: int) -> RingCluster:
    cluster = cluster_in_state(G)
    cluster.rings[2].failed = list(failed)
    return cluster


def test_commit_token_in_operational_is_ignored() -> None:
    assert states_entered(cluster_in_state(OP).inject(2, commit_token(cluster_in_state(OP), 1000))) == []


def test_matching_commit_token_in_gather_enters_commit() -> None:
    cluster = gathering_without(3)
    outputs = cluster.inject(2, commit_token(cluster, 1000))
    assert states_entered(outputs) == [("COMMIT", -1)]
    forwarded = sent_messages(outputs, wire.CommitToken)[0]
    assert (forwarded.memb_index, forwarded.token_seq) == (2, 2)
    assert forwarded.entries[1].ring_id == totem.RingId(1, 9)
    assert totem.StoreRingId(1000) in outputs
    assert {output.timer for output in outputs if isinstance(output, totem.CancelTimer)} >= {
        totem.TotemTimer.JOIN,
        totem.TotemTimer.CONSENSUS,
    }


@pytest.mark.parametrize(("ring_seq", "addr"), [(9, (1, 2)), (8, (1, 2)), (1000, (1, 2, 3)), (1000, (2,))])
def test_commit_token_with_wrong_members_or_old_ring_is_ignored(ring_seq: int, addr: tuple[int, ...]) -> None:
    cluster = gathering_without(3)
    assert states_entered(cluster.inject(2, commit_token(cluster, ring_seq, addr))) == []


def test_commit_token_in_commit() -> None:
    cluster = cluster_in_state(C)
    seq = cluster.rings[2].ring_id.seq
    assert states_entered(cluster.inject(2, commit_token(cluster, seq, index=1))) == [], "the token is incomplete"
    assert states_entered(cluster.inject(2, commit_token(cluster, seq + 4, index=2))) == [], (
        "the token is for another ring"
    )
    assert states_entered(cluster.inject(2, commit_token(cluster, seq, index=2))) == [("RECOVERY", -1)]


def test_commit_token_in_recovery_starts_the_ring_once() -> None:
    cluster = cluster_in_state(R, node=1)
    token = commit_token(cluster, cluster.rings[1].ring_id.seq, index=2)
    first = sent_messages(cluster.inject(1, token), wire.Token)
    assert [(orf_token.seq, orf_token.token_seq, orf_token.aru, orf_token.aru_addr) for orf_token in first] == [
        (0, 0, 0xFFFFFFFF, 1)
    ]
    assert sent_messages(cluster.inject(1, token), wire.Token) == []
    other = cluster_in_state(R, node=2)
    assert sent_messages(other.inject(2, token), wire.Token) == []


# Multicast messages


@pytest.mark.parametrize(("state", "delivered"), [(OP, 1), (G, 0)])
def test_own_mcast_is_stored(state: MembershipState, delivered: int) -> None:
    cluster = cluster_in_state(state)
    node = cluster.rings[2]
    mcast = wire.Mcast(1, 0, 1, node.aru + 1, 0, node.ring_id, b"\0\0\0\0\0\0\1\0\1\0x")
    before = node.aru
    cluster.inject(2, mcast)
    assert node.aru == before + 1
    assert len(cluster.packets[2]) == delivered


def test_encapsulated_mcast_goes_to_recovery_queue() -> None:
    cluster = cluster_in_state(R)
    node = cluster.rings[2]
    cluster.inject(2, wire.Mcast(1, 0, 1, 1, 0, node.ring_id, b"", wire.ENCAPSULATED))
    assert 1 in node.recovery
    assert node.aru == 1
    assert cluster.packets[2] == []


FOREIGN_RING_ID = totem.RingId(9, 77)


@pytest.mark.parametrize(
    ("message", "operational", "gather"),
    [
        (
            lambda sender: wire.Mcast(sender, 0, sender, 1, 0, FOREIGN_RING_ID, b""),
            GatherReason.FOREIGN_MESSAGE_OPERATIONAL,
            GatherReason.FOREIGN_MESSAGE_GATHER,
        ),
        (
            lambda sender: wire.MergeDetect(sender, 0, sender, FOREIGN_RING_ID),
            GatherReason.MERGE_OPERATIONAL,
            GatherReason.MERGE_GATHER,
        ),
    ],
    ids=["mcast", "merge detect"],
)
def test_message_from_other_ring_starts_gather(
    message: Callable[[int], wire.Mcast | wire.MergeDetect], operational: GatherReason, gather: GatherReason
) -> None:
    cluster = cluster_in_state(OP)
    assert states_entered(cluster.inject(2, message(9))) == [("GATHER", operational)]
    assert 9 in cluster.rings[2].proc
    cluster = cluster_in_state(G)
    assert states_entered(cluster.inject(2, message(1))) == [], "the sender is already known"
    assert states_entered(cluster.inject(2, message(9))) == [("GATHER", gather)]
    for state in (C, R):
        cluster = cluster_in_state(state)
        assert states_entered(cluster.inject(2, message(9))) == []
        assert 9 not in cluster.rings[2].proc


def test_merge_detect_from_own_ring_is_ignored() -> None:
    cluster = cluster_in_state(OP)
    assert cluster.inject(2, wire.MergeDetect(1, 0, 1, cluster.rings[2].ring_id)) == []


# Join messages


def make_join(
    sender: int, ring_seq: int, proc: tuple[int, ...], failed: tuple[int, ...] = (), *, leave: bool = False
) -> wire.Join:
    return wire.Join(0 if leave else sender, 0, sender, ring_seq, proc, failed)


@pytest.mark.parametrize(
    ("message", "reasons", "proc", "failed"),
    [
        (make_join(1, 9, (1, 2, 3)), [GatherReason.JOIN_OPERATIONAL], [1, 2, 3], []),
        (make_join(1, 9, (1, 2)), [GatherReason.JOIN_OPERATIONAL], [1, 2, 3], []),
        (make_join(4, 1, (4,)), [GatherReason.MERGE_JOIN], [1, 2, 3, 4], []),
        (make_join(1, 9, (1, 2, 3), (3,)), [GatherReason.MERGE_JOIN], [1, 2, 3], [3]),
        # A non-member's failed list is ignored.
        (make_join(4, 1, (4, 2), (3,)), [GatherReason.MERGE_JOIN], [1, 2, 3, 4], []),
        (make_join(1, 9, (1, 2, 3), (2,)), [], [1, 2, 3], []),  # A join that lists this node as failed is ignored.
        (make_join(1, 8, (1, 2, 3)), [], [1, 2, 3], []),  # A stale join is ignored.
        (make_join(3, 9, (1, 2), (3,), leave=True), [GatherReason.MERGE_JOIN], [1, 2, 3], [3]),
    ],
)
def test_join_in_operational(
    message: wire.Join, reasons: list[GatherReason], proc: list[int], failed: list[int]
) -> None:
    cluster = cluster_in_state(OP)
    node = cluster.rings[2]
    assert states_entered(cluster.inject(2, message)) == [("GATHER", reason) for reason in reasons]
    assert (sorted(node.proc), node.failed) == (proc, failed)
    assert node.token_ring_id_seq >= message.ring_seq


@pytest.mark.parametrize(
    ("message", "reasons", "failed", "consenting"),
    [
        (make_join(1, 9, (1, 2, 3)), [], [], {1, 2}),
        (make_join(1, 9, (1, 2)), [], [], {2}),  # The sender's lists are outdated.
        (
            make_join(1, 9, (1, 2, 3), (2,)),
            [GatherReason.MERGE_JOIN],
            [1],
            {2},
        ),  # The two nodes mark each other as failed.
        (make_join(1, 9, (1, 2, 3), (3,)), [GatherReason.MERGE_JOIN], [3], {2}),
    ],
)
def test_join_in_gather(
    message: wire.Join, reasons: list[GatherReason], failed: list[int], consenting: set[int]
) -> None:
    cluster = RingCluster(3)
    cluster.form(idle=True)
    cluster.kill(3)
    cluster.kill(1)
    cluster.run_until(lambda: cluster.rings[2].state is G)
    node = cluster.rings[2]
    assert states_entered(cluster.inject(2, message)) == [("GATHER", reason) for reason in reasons]
    assert node.failed == failed
    assert node.consensus == consenting


def test_leave_message_does_not_count_toward_consensus() -> None:
    cluster = cluster_in_state(G)
    node = cluster.rings[2]
    cluster.inject(2, wire.Join(0, 0, 1, 9, tuple(node.proc), tuple(node.failed)))
    assert node.consensus == {2}


@pytest.mark.parametrize(
    ("state", "reasons"),
    [(C, [GatherReason.JOIN_COMMIT]), (R, [GatherReason.TOKEN_LOST_RECOVERY, GatherReason.JOIN_RECOVERY])],
)
def test_join_in_commit_and_recovery(state: MembershipState, reasons: list[GatherReason]) -> None:
    cluster = cluster_in_state(state)
    seq = cluster.rings[2].ring_id.seq
    assert states_entered(cluster.inject(2, make_join(1, seq - 1, (1, 2, 3), (3,)))) == [], "older than this attempt"
    assert states_entered(cluster.inject(2, make_join(3, seq, (1, 2, 3), (3,)))) == [], "not a candidate"
    assert states_entered(cluster.inject(2, make_join(1, seq, (1, 2, 3), (3,)))) == [
        ("GATHER", reason) for reason in reasons
    ]


# Hold cancel messages


@pytest.mark.parametrize("state", [OP, G, C, R])
def test_hold_cancel(state: MembershipState) -> None:
    cluster = cluster_in_state(state, node=1)
    node = cluster.rings[1]
    node.seq_unchanged = 40
    assert cluster.inject(1, wire.HoldCancel(2, 0, FOREIGN_RING_ID)) == []
    assert node.seq_unchanged == 40
    outputs = cluster.inject(1, wire.HoldCancel(2, 0, node.ring_id))
    assert node.seq_unchanged == 0
    released = any(isinstance(body, totem.TokenReleased) for body in outputs)
    # In GATHER, the representative doesn't resend the old ring's token.
    assert released is (state is not G)


def test_only_representative_releases_held_token() -> None:
    cluster = cluster_in_state(OP)
    assert cluster.inject(2, wire.HoldCancel(3, 0, cluster.rings[2].ring_id)) == []


def test_invalid_packet_is_only_logged() -> None:
    cluster = cluster_in_state(OP)
    outputs = cluster.rings[2].receive(cluster.now_ns, b"garbage")
    assert [type(output) for output in outputs] == [totem.Log]


def test_packets_are_dropped_before_links_are_up() -> None:
    cluster = RingCluster(2)
    cluster.start()
    assert cluster.inject(2, wire.MergeDetect(1, 0, 1, FOREIGN_RING_ID)) == []
    cluster.run(99 * MS)
    assert not any(isinstance(body, totem.ConfigurationChange) for body in cluster.bodies(totem.ConfigurationChange))
