"""Reconstructs which corosync timers are running on a node, and when they expire.

Timers aren't recorded as events, because every token hop restarts three of them. Instead, they are derived from the
node's other events. A test compares the result with the timers of a simulated daemon. The merge detect timer and the
timers with which corosync monitors itself aren't included.
"""

from collections.abc import Iterator
from itertools import islice
from typing import NamedTuple

from totemviz.events import events as ev
from totemviz.events.timeline import Timeline
from totemviz.model.state.records.cluster_data import ClusterData
from totemviz.model.state.records.node import DaemonState, NodeSnapshot
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem.config import STARTUP_DELAY_MS, ProtocolRule
from totemviz.protocols.totem.states import GATHER, OPERATIONAL, RECOVERY
from totemviz.units import MS

MAX_LOOKBACK_EVENTS = 4_000
HOLD_CANCELED = "hold canceled"
"""The `TokenReleased.reason` when another node asks the holder of an idle token to release it."""


class RunningTimer(NamedTuple):
    """A corosync timer that is running on a node.

    Attributes:
        name: The value of a `TotemTimer`, such as `token loss` or `consensus`.
        length_ns: The full duration of the timer.
        deadline_ns: The virtual time at which the timer expires.
    """

    name: str
    length_ns: int
    deadline_ns: int


def find_timeout(node: NodeSnapshot, state: ClusterData) -> RunningTimer | None:
    """Return a node's consensus timer in the gather state, or its token timer in any other state.

    Return None if the timer isn't known to be running.
    """
    if node.state == GATHER:
        name = totem.TotemTimer.CONSENSUS
        since_ns = node.state_since_ns
        deadline_ns = node.consensus_deadline_ns
    elif ProtocolRule.TOKEN_TIMEOUT in state.missing_rules:
        return None
    else:
        name = totem.TotemTimer.TOKEN_LOSS
        since_ns = node.token_armed_ns
        deadline_ns = node.token_deadline_ns
    is_running = deadline_ns > since_ns
    if not is_running or state.are_timeouts_assumed:
        return None
    return RunningTimer(name.value, deadline_ns - since_ns, deadline_ns)


def list_running_timers(node: NodeSnapshot, state: ClusterData, timeline: Timeline) -> tuple[RunningTimer, ...]:
    """Return the corosync timers that are running on a node, derived from the events in `timeline` that led to `state`.

    The result is empty if the node is down or its state is unknown.
    """
    if not node.corosync_alive or node.state in (DaemonState.UNKNOWN, DaemonState.DOWN):
        return ()
    if node.state == DaemonState.STARTING:
        delay_ns = STARTUP_DELAY_MS * MS
        startup_timer = RunningTimer(totem.TotemTimer.STARTUP.value, delay_ns, node.state_since_ns + delay_ns)
        return (startup_timer,) if state.is_simulated else ()
    timers: list[RunningTimer] = []

    def add(timer: totem.TotemTimer, conf_key: str, since_ns: int | None) -> None:
        """Add a timer with the duration set in corosync.conf, unless its start time or duration is unknown."""
        length_ns = state.get_timeout_ms(node.info.nodeid, conf_key) * MS
        if since_ns is not None and length_ns:
            timers.append(RunningTimer(timer.value, length_ns, since_ns + length_ns))

    first_token_ns = _find_first_token_ns(node, state, timeline)
    if node.is_token_timer_running:
        length_ns = node.token_deadline_ns - node.token_armed_ns
        if length_ns != node.token_ms * MS:  # The timeouts have changed, but running timers keep their old lengths.
            return (RunningTimer(totem.TotemTimer.TOKEN_LOSS.value, length_ns, node.token_deadline_ns),)
        token_since_ns = node.token_armed_ns if first_token_ns is None else first_token_ns
        warning_since_ns = _find_warning_timer_start(node, state, timeline, token_since_ns)
        add(totem.TotemTimer.TOKEN_LOSS, "token", token_since_ns)
        add(totem.TotemTimer.TOKEN_WARNING, "token_warning", warning_since_ns)
    if node.state == GATHER:
        join_since_ns, consensus_since_ns = _find_gather_timer_starts(node, state, timeline)
        add(totem.TotemTimer.JOIN, "join", join_since_ns)
        if consensus_since_ns is not None and node.consensus_deadline_ns > consensus_since_ns:
            length_ns = node.consensus_deadline_ns - consensus_since_ns  # The timer might predate a reload.
            timers.append(RunningTimer(totem.TotemTimer.CONSENSUS.value, length_ns, node.consensus_deadline_ns))
    elif node.state in (OPERATIONAL, RECOVERY):
        retransmit_since_ns, hold_since_ns = _find_token_timer_starts(node, state, timeline)
        add(totem.TotemTimer.TOKEN_RETRANSMIT, "token_retransmit", _get_latest(retransmit_since_ns, first_token_ns))
        add(totem.TotemTimer.HOLD_RETRANSMIT, "hold", hold_since_ns)
    return tuple(timers)


def _get_latest(*times_ns: int | None) -> int | None:
    return max((time_ns for time_ns in times_ns if time_ns is not None), default=None)


def _find_first_token_ns(node: NodeSnapshot, state: ClusterData, timeline: Timeline) -> int | None:
    """Return when a node in recovery created the ring's first token, unless its token timers restarted later."""
    if node.state != RECOVERY:
        return None
    for event in _iter_events_backward(node, state, timeline, node.token_armed_ns):
        if ev.is_sending_of(event.body, "orf_token") and event.cause != ev.NO_CAUSE:
            cause = timeline[event.cause].body
            if isinstance(cause, ev.DatagramReceived) and cause.kind == "memb_commit_token":
                return event.time_ns
    return None


def _find_warning_timer_start(node: NodeSnapshot, state: ClusterData, timeline: Timeline, token_since_ns: int) -> int:
    """Return when the token warning timer last started: with the token timer, or at its last expiry."""
    for event in _iter_events_backward(node, state, timeline, token_since_ns):
        if isinstance(event.body, ev.TimerExpired) and event.body.timer == totem.TotemTimer.TOKEN_WARNING:
            return event.time_ns
    return token_since_ns


def _find_gather_timer_starts(
    node: NodeSnapshot, state: ClusterData, timeline: Timeline
) -> tuple[int | None, int | None]:
    """Return the start times of the join timer and the consensus timer. An unknown time is None."""
    join_ns = None
    for event in _iter_events_backward(node, state, timeline):
        if join_ns is None and ev.is_sending_of(event.body, "memb_join"):
            join_ns = event.time_ns
        if isinstance(event.body, totem.StateEntered):
            return _get_latest(join_ns, event.time_ns), event.time_ns
    return join_ns, None


def _find_token_timer_starts(
    node: NodeSnapshot, state: ClusterData, timeline: Timeline
) -> tuple[int | None, int | None]:
    """Return the start times of the token retransmit timer and the hold timer. A stopped timer's time is None.

    As in real corosync, a message from another node doesn't stop the retransmit timer. Timelines don't record whether
    that quirk (`only_token_ends_resending`) was turned off.
    """
    # The search runs backward, so these variables describe what happened after the current event.
    has_hold_ended = False
    canceled_ns = None
    for event in _iter_events_backward(node, state, timeline):
        body = event.body
        if isinstance(body, totem.TokenPassed):
            held_ns = event.time_ns if body.held and not has_hold_ended else None
            return _get_latest(event.time_ns, canceled_ns), held_ns
        if isinstance(body, totem.TokenReleased):
            if body.reason == totem.RETRANSMIT_TIMEOUT:
                return _get_latest(event.time_ns, canceled_ns), None
            if body.reason == HOLD_CANCELED:
                # This restarts the retransmit timer, and leaves the hold timer running (a corosync quirk).
                canceled_ns = _get_latest(event.time_ns, canceled_ns)
            else:
                has_hold_ended = True  # This doesn't affect the retransmit timer.
        if isinstance(body, totem.TokenReceived | totem.StateEntered):
            return canceled_ns, None
    return None, None


def _iter_events_backward(
    node: NodeSnapshot, state: ClusterData, timeline: Timeline, since_ns: int = 0
) -> Iterator[ev.Event]:
    """Yield the node's recent events from `since_ns` on, newest first."""
    for event in islice(timeline.iter_before(state.event_id + 1), MAX_LOOKBACK_EVENTS):
        if event.time_ns < since_ns:
            break
        if event.node == node.info.nodeid:
            yield event
