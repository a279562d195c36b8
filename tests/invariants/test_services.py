"""Tests that the service checkers accept correct runs of a full cluster and detect tampered runs."""

from collections.abc import Iterable
from functools import cache

import msgspec
import pytest

from tests.invariants import check
from tests.sim.runs import run_cluster, seconds
from totemviz.events.events import DatagramSent, Event
from totemviz.protocols.corosync.effects import ConfchgReason, CpgConfchg, CpgDelivered, DaemonExited, QuorumChanged
from totemviz.protocols.totem.config import Quirks
from totemviz.protocols.totem.effects import Log, PacketDelivered, RingId
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import (
    CutLinks,
    KillPermanently,
    RestoreLinks,
    SetExpectedVotes,
    StartNode,
)
from totemviz.units import Duration

NUMBERS = (35, 36, 37, 38, 39, 41)


@cache
def simulate_correct_run() -> tuple[Event, ...]:
    world = run_cluster(
        60,
        CutLinks(at=seconds(5), nodes=(3,)),
        RestoreLinks(at=seconds(20)),
        KillPermanently(at=seconds(30), node=2),
        StartNode(at=seconds(45), node=2),
        host_model=HostModel.MEASURED,
    )
    return tuple(world.timeline)


def check_tampered(index: int, **fields: object) -> list[int]:
    """Return the invariants that are violated if the given fields of one event's body are changed."""
    events = list(simulate_correct_run())
    event = events[index]
    events[index] = msgspec.structs.replace(event, body=msgspec.structs.replace(event.body, **fields))
    return find_violated(events)


def find_violated(events: Iterable[Event]) -> list[int]:
    return [violation.invariant for violation in check(events, numbers=NUMBERS)]


def check_swapped(first: int, second: int) -> list[int]:
    """Return the invariants that are violated if two events are swapped."""
    events = list(simulate_correct_run())
    first_event = events[first]
    second_event = events[second]
    events[first] = msgspec.structs.replace(first_event, body=second_event.body, node=second_event.node)
    events[second] = msgspec.structs.replace(second_event, body=first_event.body, node=first_event.node)
    return find_violated(events)


def find_activations(node: int) -> list[int]:
    """Return the IDs of the events in which a node activates its services after the partition heals."""
    return [
        event.id
        for event in simulate_correct_run()
        if isinstance(event.body, Log)
        and event.node == node
        and event.body.text.startswith("Committing")
        and 20e9 < event.time_ns < 30e9
    ]


def find_last_event_id(body: type, node: int, before_s: float = 60.0) -> int:
    return max(
        event.id
        for event in simulate_correct_run()
        if isinstance(event.body, body) and event.node == node and event.time_ns < before_s * 1e9
    )


@pytest.mark.slow
def test_correct_run_with_partition_has_no_violations() -> None:
    kinds = {
        member.reason
        for event in simulate_correct_run()
        if isinstance(event.body, CpgConfchg)
        for member in event.body.left
    }
    assert ConfchgReason.NODEDOWN in kinds
    assert check(simulate_correct_run(), numbers=NUMBERS) == []


def test_unannounced_group_member_is_detected() -> None:
    index = find_last_event_id(CpgConfchg, 1, 20)  # This is the view after the partition.
    body = simulate_correct_run()[index].body
    assert isinstance(body, CpgConfchg)
    extra = msgspec.structs.replace(body.members[0], pid=4711)
    assert 37 in check_tampered(index, members=(*body.members, extra))


@pytest.mark.parametrize("reason", [ConfchgReason.NONE, ConfchgReason.NODEUP])
def test_leave_with_invalid_reason_is_detected(reason: ConfchgReason) -> None:
    index = find_last_event_id(CpgConfchg, 1, 20)
    body = simulate_correct_run()[index].body
    assert isinstance(body, CpgConfchg)
    assert 37 in check_tampered(
        index, left=tuple(msgspec.structs.replace(member, reason=reason) for member in body.left)
    )


def test_quorate_minority_is_detected() -> None:
    index = find_last_event_id(QuorumChanged, 3, 20)
    body = simulate_correct_run()[index].body
    assert isinstance(body, QuorumChanged)
    assert body.members == (3,)
    assert 38 in check_tampered(index, quorate=True, votes=2)
    assert 38 in check_tampered(index, quorate=True)


def find_splits(size: int, *reports: tuple[int, tuple[int, ...]] | int) -> list[int]:
    """Check a run with a tie breaker. A report is a quorate (node, members) tuple, or the ID of a node that dies."""
    start = simulate_correct_run()[0]
    bodies = [(start.node, msgspec.structs.replace(start.body, quorum_options=("auto_tie_breaker",)))]
    for report in reports:
        if isinstance(report, int):
            bodies.append((report, DaemonExited("signal")))
        else:
            node, members = report
            bodies.append((node, QuorumChanged(True, len(members), size, size // 2 + 1, RingId(node, 1), members)))
    events = [msgspec.structs.replace(start, node=node, body=body) for node, body in bodies]
    return [violation.invariant for violation in check(events, numbers=[38])]


def test_two_winners_of_a_tie_are_detected() -> None:
    before = ((1, (1, 2)), (2, (1, 2)), (1, (1,)))
    assert find_splits(2, *before) == []
    assert find_splits(2, *before, (2, (2,))) == [38]
    assert find_splits(2, *before, 2, (2, (2,))) == [38]


def test_different_majorities_with_the_same_tie_breaker_node_are_not_exempt() -> None:
    assert find_splits(4, (1, (1, 2, 3, 4)), (2, (1, 2, 4)), (1, (1, 4)), (2, (2, 3))) == [38]
    assert find_splits(4, (4, (1, 2, 3, 4)), (2, (1, 2, 3)), (4, (3, 4)), (2, (1, 2))) == [38]


def test_real_splits_of_the_tie_breaker_are_exempt() -> None:
    """`votes.toml` has these sequences, so they are compared with the real votequorum."""
    assert find_splits(4, (1, (1, 2, 3, 4)), (2, (2, 3, 4)), (2, (2, 3)), (1, (1, 4))) == []
    assert find_splits(5, (2, (2, 3, 4, 5)), (3, (3, 4, 5)), (2, (1, 2))) == []


# Sync (35, 36)


def test_wrong_activation_order_is_detected() -> None:
    first, second, *_ = find_activations(1)
    assert 35 in check_swapped(first, second)


def test_activation_before_last_barrier_is_detected() -> None:
    index = find_activations(2)[1]
    packets = [
        event.id
        for event in simulate_correct_run()[:index]
        if isinstance(event.body, PacketDelivered) and event.node == 2
    ]
    assert 35 in check_swapped(packets[-1], index)


def test_missing_barrier_is_detected() -> None:
    """Corrupt node 3's barriers, so that all nodes appear to activate their services without them."""
    events = list(simulate_correct_run())
    for event in events[: find_activations(1)[0]]:
        body = event.body
        if isinstance(body, DatagramSent) and body.kind == "mcast" and event.node == 3 and b"sync" in body.data:
            events[event.id] = msgspec.structs.replace(
                event, body=msgspec.structs.replace(body, data=body.data.replace(b"sync", b"sink"))
            )
    assert 35 in find_violated(events)


def test_view_that_differs_from_joinlists_is_detected() -> None:
    index = [
        event.id
        for event in simulate_correct_run()[: find_activations(1)[-1]]
        if isinstance(event.body, CpgConfchg) and event.node == 1 and event.time_ns > 20e9
    ][-1]
    body = simulate_correct_run()[index].body
    assert isinstance(body, CpgConfchg)
    extra = msgspec.structs.replace(body.members[0], pid=4711)
    assert 36 in check_tampered(index, members=(*body.members, extra))
    assert 36 in check_tampered(index, members=body.members[:-1])


@cache
def find_joinlist_time_ns() -> int:
    """Return when node 1 receives node 3's joinlist after the merge."""
    return next(
        event.time_ns
        for event in simulate_correct_run()
        if isinstance(event.body, Log)
        and event.node == 1
        and event.time_ns > 20e9
        and JOINLIST_LOG_TEXT in event.body.text
    )


JOINLIST_LOG_TEXT = "got joinlist message from node 3"


@pytest.mark.slow
@pytest.mark.parametrize("faithful", [True, False])
def test_aborted_barrier_leaves_ghost_member_only_with_quirk(faithful: bool) -> None:
    """Isolate node 1 after node 3's joinlist but before node 2's barrier, so no view contained node 3."""
    world = run_cluster(
        32,
        CutLinks(at=seconds(5), nodes=(3,)),
        RestoreLinks(at=seconds(20)),
        CutLinks(at=Duration(find_joinlist_time_ns() + 10_000), nodes=(1,)),
        host_model=HostModel.MEASURED,
        quirks=Quirks(barrier_abort_keeps_joinlists=faithful),
    )
    ghosts = check(world.timeline, numbers=NUMBERS)
    assert {(ghost.invariant, ghost.node) for ghost in ghosts} == ({(36, 1)} if faithful else set())


# Quorum (39)


def test_unexplained_quorum_decrease_is_detected() -> None:
    index = find_last_event_id(QuorumChanged, 1, 19)
    assert check_tampered(index, quorum=2) == []
    assert 39 in check_tampered(index, quorum=1, expected_votes=1)


def test_quorum_decrease_by_operator_is_accepted() -> None:
    world = run_cluster(40, CutLinks(at=seconds(5), nodes=(3,)), SetExpectedVotes(at=seconds(20), node=3, votes=1))
    quorums = [
        event.body.quorum for event in world.timeline if isinstance(event.body, QuorumChanged) and event.node == 3
    ]
    assert quorums[-2:] == [2, 1]
    assert find_violated(world.timeline) == []
    silent = [event for event in world.timeline if not isinstance(event.body, PacketDelivered)]
    assert 39 in find_violated(silent)


# Reassembly (41)


def test_corrupted_message_is_detected() -> None:
    index = find_last_event_id(CpgDelivered, 2, 25)
    body = simulate_correct_run()[index].body
    assert isinstance(body, CpgDelivered)
    assert check_tampered(index, payload=bytes(body.payload)) == []
    assert 41 in check_tampered(index, payload=body.payload[:-1] + b"?")
    assert 41 in check_tampered(index, pid=1)
