"""Which timers of a node's corosync are running at an event, and when they run out.

Timers are not recorded one by one (a token restarts three of them at every hop). What starts and stops them follows
from what the node says of itself; a test compares the result with the timers of a simulated daemon. Those with which
corosync watches itself are not among them.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from totemviz.state.cluster import ClusterView
from totemviz.state.node import NodeView
from totemviz.totem import effects as totem
from totemviz.totem import wire
from totemviz.totem.config import STARTUP_DELAY_MS
from totemviz.trace import events as ev
from totemviz.trace.timeline import Timeline
from totemviz.units import MS

LOOK_BACK_EVENTS = 4_000
AGAIN, CANCELLED = "retransmit timeout", "hold cancelled"


class Running(NamedTuple):
    """A running timer: its name as corosync's machine has it, its whole length, and when it runs out."""

    name: str
    length_ns: int
    deadline_ns: int


def timers_of(node: NodeView, view: ClusterView, timeline: Timeline, now_ns: int) -> tuple[Running, ...]:
    """The timers of a node at the view's event, or later (``now_ns``) while nothing happens.

    Empty for a node that is down or of which nothing is known.
    """
    run = view.run
    if run is None or not node.corosync_alive or node.state in ("", "DOWN"):
        return ()
    if node.state == "STARTING":
        ready_ns = STARTUP_DELAY_MS * MS
        starts = Running(totem.TotemTimer.STARTUP.value, ready_ns, node.state_since_ns + ready_ns)
        return (starts,) if run.world == "simulated" else ()
    found: list[Running] = []

    def add(name: str, key: str, since_ns: int) -> None:
        length_ns = view.timeout_ms(node.info.nodeid, key) * MS
        if since_ns >= 0 and length_ns:
            found.append(Running(name, length_ns, since_ns + length_ns))

    if node.token_deadline_ns >= 0:
        since_ns = node.token_deadline_ns - node.token_ms * MS
        add(totem.TotemTimer.TOKEN_LOSS.value, "token", since_ns)
        add(totem.TotemTimer.TOKEN_WARNING.value, "token_warning", _warned(node, view, timeline, since_ns))
    if node.state == "GATHER":
        join_ns, gather_ns = _gathering(node, view, timeline)
        add(totem.TotemTimer.JOIN.value, "join", join_ns)
        add(totem.TotemTimer.CONSENSUS.value, "consensus", gather_ns)
    elif node.state in ("OPERATIONAL", "RECOVERY"):
        sent_ns, held_ns = _passed(node, view, timeline)
        add(totem.TotemTimer.TOKEN_RETRANSMIT.value, "token_retransmit", sent_ns)
        add(totem.TotemTimer.HOLD_RETRANSMIT.value, "hold", held_ns)
        merge_ns = view.timeout_ms(node.info.nodeid, "merge") * MS
        since_ns = _idle_since(node, view, timeline, merge_ns)
        if now_ns < since_ns + merge_ns:
            add(totem.TotemTimer.MERGE_DETECT.value, "merge", since_ns)
    return tuple(found)


def _warned(node: NodeView, view: ClusterView, timeline: Timeline, token_since_ns: int) -> int:
    """When the token warning's timer was started: with the token timer, or when it last ran out."""
    for event in _backwards(node, view, timeline):
        if event.time_ns < token_since_ns:
            break
        if isinstance(event.body, ev.TimerExpired) and event.body.timer == totem.TotemTimer.TOKEN_WARNING:
            return event.time_ns
    return token_since_ns


def _idle_since(node: NodeView, view: ClusterView, timeline: Timeline, merge_ns: int) -> int:
    """When the merge timer was last started, -1 if it was not since the ring was last busy (``token.py``).

    A token that brings nothing new starts it unless it runs, also one that is ignored. So it is enough to go back to a
    token that came so late after the one before that it cannot have been running.
    """
    idle: list[int] = []
    later, known = -1, False
    for event in _backwards(node, view, timeline):
        if isinstance(event.body, totem.StateEntered) and event.body.state == "GATHER":
            break
        if not isinstance(event.body, totem.TokenReceived | totem.TokenIgnored):
            continue
        seq = _seq(event, timeline)
        if idle:
            known = seq != later or idle[-1] - event.time_ns > merge_ns
            if seq != later:
                idle.pop()
            if known:
                break
        later = seq
        idle.append(event.time_ns)
    if not known:  # the first token of a ring, or too far back
        return -1
    since_ns = -1
    for time_ns in reversed(idle):
        if since_ns < 0 or since_ns + merge_ns <= time_ns:
            since_ns = time_ns
    return since_ns


def _gathering(node: NodeView, view: ClusterView, timeline: Timeline) -> tuple[int, int]:
    """When the join timer and the consensus timer were started."""
    join_ns = -1
    for event in _backwards(node, view, timeline):
        body = event.body
        if join_ns < 0 and isinstance(body, ev.DatagramSent) and body.kind == "memb_join":
            join_ns = event.time_ns
        if isinstance(body, totem.StateEntered):
            return (join_ns if join_ns >= 0 else event.time_ns), event.time_ns
    return join_ns, -1


def _passed(node: NodeView, view: ClusterView, timeline: Timeline) -> tuple[int, int]:
    """Since when this node waits for a sign that its token went on, and since when it holds an idle ring's token."""
    released = False
    for event in _backwards(node, view, timeline):
        body = event.body
        if isinstance(body, totem.TokenPassed):
            return event.time_ns, event.time_ns if body.held and not released else -1
        if isinstance(body, totem.TokenReleased):
            if body.reason == AGAIN:
                return event.time_ns, -1
            # out of the hold, which left the other timer alone; a cancelled hold lets its own run on, too (a quirk)
            released = body.reason != CANCELLED
        if isinstance(body, totem.TokenReceived | totem.StateEntered):
            return -1, -1
        if isinstance(body, ev.DatagramReceived) and body.kind == "mcast" and body.source != node.info.nodeid:
            return -1, -1
    return -1, -1


def _backwards(node: NodeView, view: ClusterView, timeline: Timeline) -> Iterator[ev.Event]:
    """The node's own events, latest first."""
    for index in range(view.event_id, max(-1, view.event_id - LOOK_BACK_EVENTS), -1):
        if timeline[index].node == node.info.nodeid:
            yield timeline[index]


def _seq(event: ev.Event, timeline: Timeline) -> int:
    """The seq of a token that a node has read; -1 if nobody knows it."""
    if isinstance(event.body, totem.TokenReceived):
        return event.body.seq
    read = timeline[event.cause].body if event.cause >= 0 else None
    sent = timeline[read.sent].body if isinstance(read, ev.DatagramReceived) and read.sent >= 0 else None
    token = wire.decode(sent.data) if isinstance(sent, ev.DatagramSent) else None
    return token.seq if isinstance(token, wire.Token) else -1
