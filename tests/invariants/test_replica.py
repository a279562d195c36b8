"""Tests that the pmxcfs checkers accept a correct run and detect tampered runs."""

from functools import cache

import msgspec
import pytest

from tests.invariants import check, filter_unexpected
from tests.invariants.replica import parse_dcdb_header
from tests.sim.runs import run_cluster, seconds
from totemviz.events.events import Event
from totemviz.protocols.corosync.effects import CpgDelivered
from totemviz.protocols.pmxcfs.effects import ChangeApplied, ChangeCommitted, DfsmModeChanged, FuseReply
from totemviz.protocols.pmxcfs.wire import DfsmMessageType
from totemviz.protocols.totem.effects import Log
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import (
    CreateGuest,
    CutLinks,
    KillPermanently,
    MakeDirectory,
    RestoreLinks,
    StartNode,
    WriteFile,
)

NUMBERS = (103, 113, 114, 117, 118, 119, 123, 124, 126, 135)


@cache
def simulate_correct_run() -> tuple[Event, ...]:
    """Return the events of a run with writes, a partition, a merge, a crash, and a lock that expires."""
    world = run_cluster(
        150,
        WriteFile(at=seconds(4), node=1, path="a", count=5, interval=seconds(0.2), replace=True),
        MakeDirectory(at=seconds(5), node=3, path="priv/lock/storage-x"),
        CutLinks(at=seconds(6), nodes=(3,)),
        WriteFile(at=seconds(16), node=2, path="storage.cfg"),
        WriteFile(at=seconds(16), node=3, path="storage.cfg"),
        RestoreLinks(at=seconds(18)),
        WriteFile(at=seconds(20), node=3, path="b", count=3, interval=seconds(0.2)),
        KillPermanently(at=seconds(22), node=3),
        StartNode(at=seconds(35), node=3),
        # Node 1 measures the lock's age, and its count never restarts because it never adopts another tree.
        CreateGuest(at=seconds(140), node=2, storage="x"),
        host_model=HostModel.MEASURED,
    )
    return tuple(world.timeline)


def find_violated(events: list[Event]) -> set[int]:
    return {violation.invariant for violation in check(events, numbers=NUMBERS)}


def check_tampered(event: Event, **fields: object) -> set[int]:
    """Return the invariants that are violated if the given fields of one event's body are changed."""
    events = list(simulate_correct_run())
    events[event.id] = msgspec.structs.replace(event, body=msgspec.structs.replace(event.body, **fields))
    return find_violated(events)


def find_event(body: type, node: int, after_s: float = 0.0, **fields: object) -> Event:
    """Return a node's first event after `after_s` that has the given body type and field values."""
    return next(
        event
        for event in simulate_correct_run()
        if isinstance(event.body, body)
        and event.node == node
        and event.time_ns >= after_s * 1e9
        and all(getattr(event.body, name) == value for name, value in fields.items())
    )


def find_dcdb_delivery(type_: DfsmMessageType, node: int, after_s: float) -> Event:
    return next(
        event
        for event in simulate_correct_run()
        if isinstance(event.body, CpgDelivered)
        and event.node == node
        and event.time_ns >= after_s * 1e9
        and (message := parse_dcdb_header(event.body)) is not None
        and message[0] == type_
    )


@pytest.mark.slow
def test_correct_run_has_no_violations() -> None:
    assert check(simulate_correct_run(), numbers=NUMBERS) == []
    operations = {event.body.operation for event in simulate_correct_run() if isinstance(event.body, ChangeApplied)}
    assert {"create", "write", "rename", "mkdir", "delete", "unlock"} <= operations
    assert any(isinstance(e.body, DfsmModeChanged) and e.body.mode == "UPDATE" for e in simulate_correct_run())


def test_version_jump_is_detected() -> None:
    event = find_event(ChangeApplied, 2, 4.3)
    assert 103 in check_tampered(event, version=event.body.version + 1)
    assert 103 in check_tampered(event, result=-2)


def test_diverging_result_is_detected() -> None:
    event = find_event(ChangeApplied, 3, 4.3, operation="write")
    assert check_tampered(event, result=event.body.result - 1) == {113}
    violations = check(simulate_correct_run(), numbers=NUMBERS)
    assert filter_unexpected(violations) == violations == []


def test_reply_without_matching_apply_is_detected() -> None:
    event = find_event(FuseReply, 1, 4.3)
    assert check_tampered(event, result=99) == {114}
    assert check_tampered(event, result=-16) == set(), "busy: it may have been carried out or not"


def test_message_applied_twice_is_detected() -> None:
    event = find_event(ChangeApplied, 2, 4.3)
    events = list(simulate_correct_run())
    assert 117 in find_violated([*events[: event.id + 1], event, *events[event.id + 1 :]])


def test_message_applied_in_wrong_mode_is_detected() -> None:
    event = find_event(DfsmModeChanged, 2, machine="dcdb", mode="SYNCED")
    later = find_event(ChangeApplied, 2, 4.3)
    last = max(
        e.id
        for e in simulate_correct_run()
        if e.id < later.id and e.node == 2 and isinstance(e.body, DfsmModeChanged) and e.body.machine == "dcdb"
    )
    assert event.id <= last
    assert 118 in check_tampered(simulate_correct_run()[last], mode="UPDATE")


def test_message_applied_without_quorum_is_detected() -> None:
    event = next(
        e
        for e in simulate_correct_run()
        if isinstance(e.body, Log) and e.node == 1 and e.body.text == "node has quorum"
    )
    assert 119 in check_tampered(event, text="node lost quorum")


def test_disagreement_on_leader_is_detected() -> None:
    event = next(
        e
        for e in simulate_correct_run()
        if isinstance(e.body, Log) and e.time_ns > 18e9 and e.body.text.startswith("leader is 1/")
    )
    assert 123 in check_tampered(event, text="leader is 3/3002")
    event = next(
        e
        for e in simulate_correct_run()
        if isinstance(e.body, Log) and e.time_ns > 18e9 and e.body.text.startswith("synced members")
    )
    assert 123 in check_tampered(event, text="synced members: 1/1002")


def test_commit_of_other_version_than_leader_is_detected() -> None:
    update = find_event(DfsmModeChanged, 3, 18, mode="UPDATE")
    event = find_event(ChangeCommitted, 3, update.time_ns / 1e9)
    assert 124 in check_tampered(event, version=event.body.version + 5)


@pytest.mark.parametrize("type_", [DfsmMessageType.STATE, DfsmMessageType.UPDATE_COMPLETE])
def test_duplicate_exchange_message_is_detected(type_: DfsmMessageType) -> None:
    event = find_dcdb_delivery(type_, 2, 18)
    events = list(simulate_correct_run())
    assert 126 in find_violated([*events[: event.id + 1], event, *events[event.id + 1 :]])


def test_update_complete_from_non_leader_is_detected() -> None:
    assert 126 in check_tampered(find_dcdb_delivery(DfsmMessageType.UPDATE_COMPLETE, 2, 18), nodeid=2, pid=2002)


def test_early_lock_removal_is_detected() -> None:
    unlock = next(
        e for e in simulate_correct_run() if isinstance(e.body, ChangeApplied) and e.body.operation == "unlock"
    )
    taken = find_event(ChangeApplied, unlock.node, path="priv/lock/storage-x", operation="mkdir")
    assert unlock.time_ns - taken.time_ns > 120e9
    events = [
        msgspec.structs.replace(e, time_ns=e.time_ns // 2) if e.id > taken.id else e for e in simulate_correct_run()
    ]
    assert 135 in find_violated(events)
