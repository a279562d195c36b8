"""The facts behind the pictures of the mechanisms agree with the simulated daemons, and with real recordings."""

import re
from collections.abc import Iterator

import pytest

from tests.views import mechanism_runs
from tests.views.cluster.mechanism_situations import open_recording
from totemviz.events.events import Event, is_sending_of
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.queries.kept_copies import CopyStatus, find_missed_message, get_copy_status
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import wire
from totemviz.session.session import Session
from totemviz.views.cluster.inspector.membership import find_missed_messages

A = 1
B = 2
C = 3
D = 4


def replay(session: Session) -> Iterator[tuple[Event, ClusterState]]:
    state = ClusterState()
    for event in session.timeline:
        state.apply(event)
        yield event, state


@pytest.mark.slow
def test_a_copy_is_kept_until_two_readings_cover_it():
    visits = []
    for event, state in replay(mechanism_runs.lose_a_message()):
        message = find_missed_message(state, state.nodes)
        if message and event.node == B and isinstance(event.body, totem.TokenReceived):
            readings = state.nodes[B].aru_readings
            statuses = get_copy_status(state, B, message.seq), get_copy_status(state, C, message.seq)
            visit = (readings.previous >= message.seq, readings.latest >= message.seq, *statuses)
            if not visits or visit != visits[-1]:
                visits.append(visit)
    assert visits[0] == (False, True, CopyStatus.KEPT, CopyStatus.MISSING), "one reading proves nothing"
    assert visits[-1] == (True, True, CopyStatus.DISCARDED, CopyStatus.KEPT)
    assert all(own is CopyStatus.KEPT for _, _, own, _ in visits[:-1])
    assert find_missed_message(state, state.nodes) is None


@pytest.mark.slow
def test_the_sets_show_which_node_was_just_added():
    added = [
        (event.node, event.body.failed, set(state.nodes[event.node].added_to_sets))
        for event, state in replay(mechanism_runs.lose_a_node())
        if isinstance(event.body, totem.StateEntered) and event.body.state == "GATHER" and event.time_ns > 3e9
    ]
    assert [entry[1:] for entry in added] == [((), set())] * 3 + [((D,), {D})] * 3


def list_commit_tokens(session: Session, since_ns: int = 0) -> list[wire.CommitToken]:
    sent = (event for event in session.timeline if is_sending_of(event.body, "memb_commit_token"))
    return [wire.decode(event.body.data) for event in sent if event.time_ns > since_ns]


@pytest.mark.slow
def test_the_commit_table_fills_row_by_row_and_shows_what_recovery_resends():
    session = mechanism_runs.recover_a_message()
    tokens = list_commit_tokens(session, 3_000_000_000)
    resent = set()
    for _, state in replay(session):
        resent |= {*state.multicasts.list_recovery_resends(A, tokens[0].ring_id)}
    (seq,) = resent
    assert [find_missed_messages(token) for token in tokens[:3]] == [{}, {}, {C: seq}]


def test_the_commit_table_of_a_real_recovery_names_the_node_that_lacked_a_message():
    assert find_missed_messages(list_commit_tokens(open_recording("recovery"))[-1]) == {3: 45}


@pytest.mark.slow
def test_the_sync_has_the_leader_and_the_updates_that_pmxcfs_logs():
    logged = []
    for event, state in replay(mechanism_runs.catch_up()):  # noqa: B007 - the final state is used below
        if isinstance(event.body, totem.Log) and event.body.subsystem == "dcdb":
            logged.append(event.body.text)
    sync = state.file_syncs[state.nodes[C].ring_id]
    leader = [int(match[1]) for text in logged if (match := re.match(r"leader is (\d+)/", text))][-1]
    sent = [int(match[1]) for text in logged if (match := re.match(r"sent all \((\d+)\)", text))][-1]
    assert (sync.leader, sync.update_count + 1, sync.participants) == (leader, sent, (A, B, C))
    assert set(sync.updates) == {"100.conf", "storage.cfg"}
    assert sync.versions[A] == sync.versions[B] > sync.versions[C] and sync.has_differences


@pytest.mark.parametrize(
    ("name", "leader", "versions"), [("catch-up", 1, [32, 32, 19]), ("lost-write", 2, [16, 18, 18])]
)
def test_the_sync_of_a_real_cluster_is_read_from_its_packets(name, leader, versions):
    *_, (_, state) = replay(open_recording(name))
    (sync,) = (sync for sync in state.file_syncs.values() if sync.has_differences)
    assert (sync.leader, [sync.versions[nodeid].version for nodeid in sync.participants]) == (leader, versions)
