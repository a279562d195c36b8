"""The three checks. Each takes a world and its spans, and describes every mismatch."""

from collections.abc import Iterator

from totemviz.events.events import WORLD, TimerExpired
from totemviz.events.status import Part, State
from totemviz.model.spans.spans import Span, SpanLog
from totemviz.protocols.totem.effects import TotemTimer
from totemviz.protocols.totem.states import OPERATIONAL
from totemviz.sim.host.host import Host
from totemviz.sim.status.ring import DEADLINE_STEP_NS
from totemviz.sim.world import World
from totemviz.units import MS, SECOND

TIMER_TOLERANCE_NS = 2 * SECOND
"""HA and watchdog-mux count in whole seconds, and check once a second."""

_EXPIRIES = {
    State.WATCHDOG_OVERDUE: State.WATCHDOG_EXPIRED,
    State.WATCHDOG_EXPIRED: State.FENCED,
}
"""The state that begins when the timer of another state runs out."""

_LOCK_TIMERS = (State.AWAITING_LOCK, State.HA_MISSING, State.MASTER_MISSING)
"""These states outlast their deadline, because a lock is only taken when someone asks for it."""


def check_statuses(world: World, spans: SpanLog) -> Iterator[str]:
    """The open spans match the daemons."""
    for host in world.hosts.values():
        for part, states, is_true in (*_read_host(host), *_read_daemons(host)):
            reported = spans.get_state(host.nodeid, part)
            if (reported in states) != is_true:
                yield f"{part} on node {host.nodeid} reports {reported}, but {'/'.join(states)} is {is_true}"
        yield from _check_membership(world, spans, host)

    for guest, nodes in world.guests.running_on.items():
        count = sum(not world.hosts[node].processes.is_frozen for node in nodes)
        reported = spans.get_state(WORLD, Part.GUEST, guest)
        if reported is not {0: State.GUEST_DOWN, 1: State.OK}.get(count, State.GUEST_TWICE):
            yield f"{guest} reports {reported}, but runs on {count} nodes"


def _read_host(host: Host) -> Iterator[tuple[Part, list[State], bool]]:
    """Yield some states of a part, and whether it must be in one of them."""
    is_unresponsive = host.disk.device.is_unresponsive(host.processes.now_ns)
    watchdog = host.ha.watchdog
    yield Part.HOST, [State.OFF, State.FENCED, State.BOOT_STALLED], not host.processes.powered
    yield Part.HOST, [State.FROZEN], host.processes.is_frozen
    yield Part.DISK, [State.DISK_HUNG, State.DISK_STALLED], is_unresponsive
    yield Part.WATCHDOG, [State.WATCHDOG_EXPIRED], watchdog.is_working and watchdog.is_reset_certain


def _read_daemons(host: Host) -> Iterator[tuple[Part, list[State], bool]]:
    if host.processes.is_frozen:
        return
    corosync = host.processes.threads["corosync"]
    pmxcfs = host.processes.threads["pmxcfs"]
    yield Part.COROSYNC, [State.INACTIVE, State.COROSYNC_DOWN, State.COROSYNC_EXITED], host.daemon is None
    yield Part.PMXCFS, [State.INACTIVE, State.PMXCFS_DOWN], host.pmxcfs is None
    if host.pmxcfs is not None:
        yield Part.PMXCFS, [State.PMXCFS_BLOCKED, State.PMXCFS_PAUSED], pmxcfs.paused or bool(pmxcfs.long_wait)
    if host.daemon is not None:
        is_stalled = corosync.paused or bool(corosync.long_wait)
        yield Part.COROSYNC, [State.COROSYNC_BLOCKED, State.COROSYNC_PAUSED], is_stalled
    # A blocked daemon is ahead of its effects.
    if host.daemon is not None and not corosync.blocked:
        yield Part.QUORUM, [State.OK, State.QUORUM_FORCED], host.daemon.quorum.quorate
        if host.daemon.totem.state is not OPERATIONAL:
            yield Part.TOKEN, [State.OK], False
        else:
            yield Part.TOKEN, [State.TOKEN_TIMEOUT, State.FORMING, State.TOKEN_STUCK], False


def _check_membership(world: World, spans: SpanLog, host: Host) -> Iterator[str]:
    """If a majority agrees on a ring, its members are reported as members, and no other node is."""
    if host.totem is None or len(host.totem.members) <= max(1, len(world.hosts) / 2):
        return
    machines = [world.hosts[member].totem for member in host.totem.members]
    if not all(
        machine and machine.state is OPERATIONAL and machine.ring_id == host.totem.ring_id for machine in machines
    ):
        return
    members = [node for node in world.hosts if spans.get_state(node, Part.MEMBERSHIP) is State.OK]
    if sorted(members) != sorted(host.totem.members):
        yield f"the members are {host.totem.members}, but {members} report that they are"


def check_timers(world: World, spans: SpanLog) -> Iterator[str]:
    """No state outlasts its deadline, and no timer runs out early."""
    for span in spans:
        deadline_ns = span.status.deadline_ns
        end_ns = world.now_ns if span.end_ns is None else span.end_ns
        is_overdue = deadline_ns is not None and end_ns > deadline_ns + TIMER_TOLERANCE_NS
        if is_overdue and span.state not in _LOCK_TIMERS and not _has_consensus_timer_expired(world, span):
            yield f"{_describe(span)} outlasted its deadline of {deadline_ns / SECOND:.1f} s"
        for cause in (spans[cause] for cause in span.causes):
            is_early = span.start_ns + TIMER_TOLERANCE_NS < (cause.status.deadline_ns or 0)
            if is_early and _is_expiry_of(span, cause):
                yield f"{_describe(span)} came before the deadline of {cause.state}"


def _has_consensus_timer_expired(world: World, span: Span) -> bool:
    """Return whether a span's deadline was that of the consensus timer, which did expire then.

    If all nodes have agreed by that time, they keep waiting for the commit token. The views omit a past deadline.
    """
    return span.state in (State.FORMING, State.TOKEN_TIMEOUT) and any(
        isinstance(event.body, TimerExpired)
        and (event.node, event.body.timer) == (span.node, TotemTimer.CONSENSUS)
        and abs(event.time_ns - span.status.deadline_ns) <= DEADLINE_STEP_NS + MS
        for event in world.timeline
    )


def _is_expiry_of(span: Span, timer: Span) -> bool:
    if timer.state is State.AWAITING_LOCK:
        return span.state is State.LOCK_EXPIRED
    return _EXPIRIES.get(timer.state) is span.state and timer.end_ns == span.start_ns


def check_roots(world: World, spans: SpanLog) -> Iterator[str]:
    """If the run has a single fault, that fault is the root of every problem that follows."""
    actions = [span for span in spans if span.state is State.ACTION]
    if len(actions) != 1:
        return
    for span in spans:
        is_problem = span.is_notable(world.now_ns) and span.row.severity != "info"
        if is_problem and span.id > actions[0].id and span.roots != (actions[0].id,):
            yield f"{_describe(span)} has the roots {[str(spans[root].state) for root in span.roots]}"


def _describe(span: Span) -> str:
    return f"{span.state} on node {span.node} at {span.start_ns / SECOND:.3f} s"


CHECKS = (check_statuses, check_timers, check_roots)


def update_spans(world: World, spans: SpanLog) -> SpanLog:
    """Add the world's new events to `spans`, and return it."""
    for event in world.timeline.iter_range(spans.event_id + 1, len(world.timeline)):
        spans.apply(event)
    return spans


def check_world(world: World) -> list[str]:
    """Run all checks on a world as it is now, and return the mismatches."""
    world.run_until(world.now_ns + 1)  # A fault that ends right now is reported a nanosecond later.
    spans = update_spans(world, SpanLog())
    return [mismatch for check in CHECKS for mismatch in check(world, spans)]
