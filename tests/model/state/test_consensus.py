"""Tests which nodes count as having agreed on a membership."""

from tests.sim.runs import run_cluster
from totemviz.events import events as ev
from totemviz.model.state.cluster import ClusterState
from totemviz.model.state.handlers.membership_event_handlers import MAX_PENDING_JOINS
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.wire import Join

A = 1
B = 2
JOIN_SENT = 1
JOIN_READ = 2


def read_matching_join() -> ClusterState:
    state = ClusterState()
    gather = totem.StateEntered("GATHER", 11, "", totem.RingId(A, 5), (A, B), ())
    state.apply(ev.Event(id=0, time_ns=0, node=B, cause=-1, body=gather))
    state.joins[JOIN_SENT] = Join(A, 0, A, 5, (A, B), ())
    apply(state, ev.DatagramReceived(A, JOIN_SENT, "memb_join"), JOIN_SENT)
    assert state.nodes[B].answered == {A, B}
    return state


def apply(state: ClusterState, body: ev.Body, cause: int) -> None:
    state.apply(ev.Event(id=max(JOIN_READ, state.event_id + 1), time_ns=0, node=B, cause=cause, body=body))


def test_the_consensus_timeout_forgets_the_agreement() -> None:
    state = read_matching_join()
    apply(state, ev.TimerExpired("corosync", totem.TotemTimer.JOIN, 0), 0)
    assert state.nodes[B].answered == {A, B}
    apply(state, ev.TimerExpired("corosync", totem.TotemTimer.CONSENSUS, 0), 0)
    assert state.nodes[B].answered == {B}


def test_a_join_that_flushes_the_socket_does_not_count() -> None:
    state = read_matching_join()
    apply(state, ev.DatagramDropped(A, B, JOIN_SENT, "memb_join", ev.RANDOM_LOSS_REASON), JOIN_SENT)
    assert state.nodes[B].answered == {A, B}
    apply(state, ev.DatagramDropped(A, B, JOIN_SENT, "memb_join", "flushed after a pause"), JOIN_READ)
    assert state.nodes[B].answered == {B}


def test_a_join_counts_however_long_it_has_waited_in_the_socket() -> None:
    state = read_matching_join()
    apply(state, ev.TimerExpired("corosync", totem.TotemTimer.CONSENSUS, 0), 0)
    apply(state, ev.DatagramQueued(A, JOIN_SENT, "memb_join", "corosync"), JOIN_SENT)
    state.joins.clear()
    apply(state, ev.DatagramReceived(A, JOIN_SENT, "memb_join"), JOIN_SENT)
    assert state.nodes[B].answered == {A, B}


def test_a_join_counts_however_many_others_were_sent_while_it_was_in_flight() -> None:
    state = ClusterState()
    for event in run_cluster(0).timeline:
        state.apply(event)
    apply(state, totem.StateEntered("GATHER", 11, "", totem.RingId(A, 5), (A, B), ()), 0)
    first = state.event_id + 1
    sent = ev.DatagramSent(A, B, "memb_join", Join(A, 0, A, 5, (A, B), ()).encode())
    for event_id in range(first, first + 2 * MAX_PENDING_JOINS):
        state.apply(ev.Event(id=event_id, time_ns=0, node=A, cause=0, body=sent))
    apply(state, ev.DatagramReceived(A, first, "memb_join"), first)
    assert state.nodes[B].answered == {A, B}
