"""Statements about HA-managed guests that are down, have recovered, or couldn't be moved."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from totemviz.narration.statements import EventOccurred, Statement
from totemviz.state.cluster import ClusterState
from totemviz.state.forecasts import Condition
from totemviz.state.guest import MIGRATING_STATES
from totemviz.state.guest_recovery import (
    LOCK_EXPIRY_NS,
    GuestWait,
    RecoveryObstacle,
    classify_guest,
    find_guest_wait,
    find_misplaced_config,
    is_known_to_be_frozen,
    is_manager_lock_valid,
    measure_fence_delay_left_ns,
    read_lock_timeout,
    was_master_reelected,
    will_wait_for_own_lock,
)
from totemviz.state.host_status import is_in_maintenance
from totemviz.state.watchdog import read_watchdog
from totemviz.trace import events as ev
from totemviz.units import SECOND

SHOW_RECOVERY_NS = 300 * SECOND
"""How long a guest's recovery is reported. This is long enough to read at 20 times normal speed."""

SHOW_FAILURE_NS = 60 * SECOND
"""How long the narration reports a failed migration or a command that the HA master ignored."""

OUTLOOK_STEP_NS = 10 * SECOND
"""The time until a guest starts is rounded up to a multiple of this, so that the text doesn't change constantly."""

LOCK_AGE_TOLERANCE_NS = 15 * SECOND
"""How much the age of an HA lock can differ from the downtime of a guest before the age is reported too."""

_SHARED_OBSTACLES = (
    *(RecoveryObstacle.NO_QUORUM, RecoveryObstacle.NO_MASTER, RecoveryObstacle.MIGRATING, RecoveryObstacle.GIVEN_UP),
    *(RecoveryObstacle.FENCE_DELAY, RecoveryObstacle.NODE_LOCK, RecoveryObstacle.MASTER_ROUND),
    *(RecoveryObstacle.OWN_LOCK, RecoveryObstacle.SYNCING, RecoveryObstacle.CONFIG_LOST, RecoveryObstacle.UNNOTICED),
    RecoveryObstacle.REBOOT,
)
"""The obstacles for which one sentence covers the guests of several nodes."""


class GuestsDown(Statement, frozen=True):
    """A statement that guests that should be running are down.

    Attributes:
        guests: The HA service IDs, such as `vm:130`, in the order in which the guests stopped if there are two.
        first_ns: The virtual time at which the first of these guests stopped.
        last_ns: The virtual time at which the last of these guests stopped.
        now_ns: The current virtual time.
        is_unmanaged: Whether there is only one guest, which stays down because HA isn't managing it.
    """

    guests: tuple[str, ...]
    first_ns: int
    last_ns: int
    now_ns: int
    is_unmanaged: bool = False


class GuestsWaiting(Statement, frozen=True):
    """A statement about the one obstacle that keeps HA from starting some guests.

    Attributes:
        guests: The HA service IDs, such as `vm:130`.
        obstacle: What the guests are waiting for.
        nodes: The IDs of the nodes that the obstacle is about.
        within_ns: The time within which HA will try to start the guests, or -1 if that can't be predicted.
        are_all: Whether no other guest is down, so the guests don't have to be named again.
        lock_ages_ns: The ages of the HA locks that must expire, if the downtime doesn't imply them.
        expires_by_age: Whether those locks expire 2 minutes after their last renewal. A restart of their timeouts or a
            change of the clock can prevent that.
        restarted_ago_ns: How long ago pmxcfs restarted the timeouts of all those locks, or -1.
        are_locks_valid: Whether none of the HA locks needed after `FENCE_DELAY` or `PMXCFS_START` has expired yet.
        is_manager_lock_valid: For `NO_MASTER`, whether the old master's lock hasn't expired yet.
        delays_left_ns: How much of `FENCE_DELAY` is left for each node, or () if that isn't known for all of them.
        is_reelected: Whether a former master took over again, which restarted `FENCE_DELAY`.
        unless: What could delay that.
        frozen: If there is no quorum, the guests that are also in the freeze state, so quorum alone won't start them.
    """

    guests: tuple[str, ...]
    obstacle: RecoveryObstacle
    nodes: tuple[int, ...]
    within_ns: int
    are_all: bool
    lock_ages_ns: tuple[int, ...] = ()
    expires_by_age: bool = True
    restarted_ago_ns: int = -1
    are_locks_valid: bool = False
    is_manager_lock_valid: bool = False
    delays_left_ns: tuple[int, ...] = ()
    is_reelected: bool = False
    frozen: tuple[str, ...] = ()
    unless: Condition = Condition.MEMBERSHIP_CHANGES


class GuestsRecovered(Statement, frozen=True):
    """A statement that guests are running again after a downtime.

    Attributes:
        guests: The HA service IDs, such as `vm:130`.
        nodes: For each guest, the ID of the node that now runs it.
        downtime_ns: The longest downtime among these guests.
        shortest_ns: The shortest downtime among these guests.
        might_be_planned: Whether HA stopped or moved one of them, as it does for maintenance.
    """

    guests: tuple[str, ...]
    nodes: tuple[int, ...]
    downtime_ns: int
    shortest_ns: int
    might_be_planned: bool = False


class GuestsRunningInErrorState(Statement, frozen=True):
    """A statement that the guests with the HA service IDs `guests` run, but are in HA's error state."""

    guests: tuple[str, ...]


class NodesInMaintenance(Statement, frozen=True):
    """A statement that the nodes with the IDs `nodes` are in HA maintenance mode."""

    nodes: tuple[int, ...]


class MigrationsRequested(Statement, frozen=True):
    """A statement that HA wants to move the guests with the HA service IDs `guests`, which run on their old nodes."""

    guests: tuple[str, ...]


class MigrationInProgress(Statement, frozen=True):
    """A statement that a manual migration is copying the `guests`, which are HA service IDs, to the node `target`."""

    guests: tuple[str, ...]
    target: int


class MigrationsFailed(Statement, frozen=True):
    """A statement that the latest attempts to move the guests with the HA service IDs `guests` have failed.

    `is_manual` is true if the user started these migrations, and false if HA did.
    """

    guests: tuple[str, ...]
    is_manual: bool


def report_ha_failures(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield statements about failures of HA that don't stop a guest. `now_ns` is the current virtual time."""
    in_error = tuple(name for name, guest in state.guests.items() if guest.state == "error" and guest.runs_on)
    if in_error and state.is_simulated:  # A log can omit the stop.
        yield GuestsRunningInErrorState(in_error)
    since_ns, refusal = max(0, now_ns - SHOW_FAILURE_NS), state.refused_command
    if refusal is not None and isinstance(refusal.body, ev.HaCommandIgnored) and refusal.time_ns >= since_ns:
        yield EventOccurred(refusal)
    failed = [guest for guest in state.guests.values() if guest.migration_failed_ns >= since_ns]
    for is_manual in sorted({guest.is_migration_manual for guest in failed}):
        yield MigrationsFailed(
            tuple(guest.name for guest in failed if guest.is_migration_manual == is_manual), is_manual
        )


def report_blocked_recoveries(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield a statement for each guest that still runs on a failed node, and that HA can't move."""
    for name, guest in state.guests.items():
        if nodeid := find_misplaced_config(state, guest, now_ns):
            yield GuestsWaiting((name,), RecoveryObstacle.CONFIG_MOVED, (nodeid,), -1, are_all=False)


def report_maintenance(state: ClusterState) -> Iterator[Statement]:
    """Yield a statement about the simulated nodes that are in maintenance mode, unless they are shutting down."""
    online = (node for node in state.nodes.values() if state.is_simulated and not node.is_shutting_down)
    if nodeids := tuple(node.info.nodeid for node in online if is_in_maintenance(state, node)):
        yield NodesInMaintenance(nodeids)


def report_migrations(state: ClusterState) -> Iterator[Statement]:
    """Yield statements about the running guests that the user is migrating, and those that HA wants to move."""
    for target in sorted({guest.copy_target for guest in state.guests.values() if guest.copy_target}):
        copied = tuple(name for name, guest in state.guests.items() if guest.copy_target == target)
        yield MigrationInProgress(copied, target)
    for ha_state in sorted(MIGRATING_STATES):
        pending = (guest for guest in state.guests.values() if guest.is_migration_pending and guest.state == ha_state)
        if names := tuple(guest.name for guest in pending if guest.migration_source in guest.runs_on):
            yield MigrationsRequested(names)


def report_guests_down(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield one statement about all guests that are down, and then one for each thing that they are waiting for.

    Guests that were stopped on purpose are left out. Nothing is yielded if the latest event is an intervention, because
    it hasn't had any effect yet. `now_ns` is the current virtual time.
    """
    if state.last_event is not None and isinstance(state.last_event.body, ev.Intervened):
        return  # The intervention hasn't had any effect yet.
    waits = {name: wait for name, guest in state.guests.items() if (wait := find_guest_wait(state, guest, now_ns))}
    if stop_times := {name: state.guests[name].down_since_ns for name in waits}:
        first_ns, last_ns = min(stop_times.values()), max(stop_times.values())
        ordered = sorted(waits, key=lambda name: len(waits) == 2 and stop_times[name] - first_ns >= SECOND)
        is_unmanaged = [wait.obstacle for wait in waits.values()] == [RecoveryObstacle.UNMANAGED]
        yield GuestsDown(tuple(ordered), first_ns, last_ns, now_ns, is_unmanaged)
    yield from _report_waits(state, waits, now_ns)


def _report_waits(state: ClusterState, waits: dict[str, GuestWait], now_ns: int) -> Iterator[Statement]:
    groups: dict[tuple[RecoveryObstacle, object], list[str]] = {}
    # A missing master affects the whole cluster, so it comes first.
    for name, wait in sorted(waits.items(), key=lambda item: item[1].obstacle is not RecoveryObstacle.NO_MASTER):
        if wait.obstacle is not RecoveryObstacle.UNKNOWN:
            groups.setdefault((wait.obstacle, _get_circumstances(state, wait)), []).append(name)
    for (obstacle, _), names in groups.items():
        nodeids, due_ns = sorted({waits[name].node for name in names}), [waits[name].due_ns for name in names]
        within_ns = -((now_ns - max(due_ns)) // OUTLOOK_STEP_NS) * OUTLOOK_STEP_NS if min(due_ns) >= 0 else -1
        are_valid = obstacle is RecoveryObstacle.FENCE_DELAY and all(
            read_lock_timeout(state, nodeid, now_ns).counted_ns < LOCK_EXPIRY_NS for nodeid in nodeids
        )
        are_all = len(names) == len(waits)
        left_ns = _list_fence_delays(state, nodeids, now_ns) if obstacle is RecoveryObstacle.FENCE_DELAY else ()
        since_ns = _find_absence_start_ns(state, names[0], nodeids)
        is_reelected = not left_ns and was_master_reelected(state, since_ns, now_ns)
        waiting = GuestsWaiting(tuple(names), obstacle, tuple(nodeids), within_ns, are_all)
        # A pmxcfs that is about to join its group can restart the timeouts.
        is_timed = obstacle is RecoveryObstacle.OWN_LOCK and all(state.nodes[one].replicates_files for one in nodeids)
        if obstacle is RecoveryObstacle.NODE_LOCK or is_timed:
            yield _add_lock_timeouts(state, waiting, now_ns)
        elif obstacle is RecoveryObstacle.NO_MASTER:
            yield replace(waiting, is_manager_lock_valid=is_manager_lock_valid(state, now_ns))
        elif obstacle is RecoveryObstacle.PMXCFS_START:
            is_home = state.guests[names[0]].home == nodeids[0]
            yield replace(waiting, are_locks_valid=is_home and will_wait_for_own_lock(state, nodeids[0], now_ns))
        elif obstacle is RecoveryObstacle.NO_QUORUM:
            frozen = (name for name in names if is_known_to_be_frozen(state, state.guests[name]))
            yield replace(waiting, frozen=tuple(frozen))
        else:
            yield replace(waiting, are_locks_valid=are_valid, delays_left_ns=left_ns, is_reelected=is_reelected)


def _find_absence_start_ns(state: ClusterState, guest: str, nodeids: list[int]) -> int:
    """Return when a guest went down, or when HA marked its node as missing if the guest kept running after that."""
    marks_ns = [state.nodes[nodeid].ha_offline_since_ns for nodeid in nodeids if nodeid in state.nodes]
    return min([state.guests[guest].down_since_ns, *(mark_ns for mark_ns in marks_ns if mark_ns >= 0)])


def _list_fence_delays(state: ClusterState, nodeids: list[int], now_ns: int) -> tuple[int, ...]:
    delays_ns = tuple(measure_fence_delay_left_ns(state, nodeid, now_ns) for nodeid in nodeids)
    return delays_ns if min(delays_ns) >= 0 else ()


def _get_circumstances(state: ClusterState, wait: GuestWait) -> object:
    """Return what guests with the same obstacle must also have in common, so that one sentence covers them."""
    if wait.obstacle is RecoveryObstacle.UNMANAGED:
        node = state.nodes[wait.node]
        return node.is_powered_off, node.is_returning, node.quorate
    return None if wait.obstacle in _SHARED_OBSTACLES else wait.node


def _add_lock_timeouts(state: ClusterState, waiting: GuestsWaiting, now_ns: int) -> GuestsWaiting:
    """Add the lock timeouts to the statement, unless they match the downtimes of the guests."""
    guests = [state.guests[name] for name in waiting.guests]
    timeouts = [read_lock_timeout(state, guest.home, now_ns) for guest in guests]
    if all(timeout.is_restarted for timeout in timeouts):
        return replace(waiting, expires_by_age=False, restarted_ago_ns=timeouts[0].elapsed_ns)
    if any(timeout.is_restarted or timeout.counted_ns != timeout.elapsed_ns for timeout in timeouts):
        return replace(waiting, expires_by_age=False)
    ages_ns = tuple(timeout.elapsed_ns for timeout in timeouts)
    gaps_ns = (abs(now_ns - guest.down_since_ns - age_ns) for guest, age_ns in zip(guests, ages_ns, strict=True))
    has_ages = waiting.obstacle is RecoveryObstacle.OWN_LOCK or max(gaps_ns) > LOCK_AGE_TOLERANCE_NS
    return replace(waiting, lock_ages_ns=ages_ns) if has_ages else waiting


def report_recovered_guests(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield one statement about the guests that recovered within `SHOW_RECOVERY_NS` before the virtual time `now_ns`.

    Only guests that were down for at least a second and now run on exactly one node count. If there are none, nothing
    is yielded. Nothing is yielded for a recording either if a guest might still be down and no statement reports that,
    or for a simulation in which a watchdog gets no updates, because the good news would hide that threat.
    """
    watchdogs = (read_watchdog(node, now_ns) for node in state.nodes.values())
    if state.is_simulated and any(each.cause or each.risk for each in watchdogs):
        return
    down = (guest for guest in state.guests.values() if classify_guest(guest) == "waits")
    if not state.is_simulated and any(find_guest_wait(state, guest, now_ns) is None for guest in down):
        return
    # A downtime that ended before the latest action would seem to be the result of that action.
    action_ns = state.last_intervention.time_ns if state.is_simulated and state.last_intervention else 0
    recovered = [
        guest
        for guest in state.guests.values()
        if guest.down_since_ns < 0 <= guest.recovered_ns and now_ns - guest.recovered_ns < SHOW_RECOVERY_NS
        if guest.recovered_ns >= action_ns and not guest.is_start_inferred
    ]
    recovered = [guest for guest in recovered if guest.last_downtime_ns >= SECOND and len(guest.runs_on) == 1]
    if len(recovered) == 2:  # Two guests are named, so their order must match the range of their downtimes.
        recovered.sort(key=lambda guest: guest.last_downtime_ns // SECOND)
    if recovered:
        names, nodeids = tuple(guest.name for guest in recovered), tuple(guest.runs_on[0] for guest in recovered)
        downtimes_ns = [guest.last_downtime_ns for guest in recovered]
        might_be_planned = any(guest.stop_reason in ("moved", "stopped") for guest in recovered)
        yield GuestsRecovered(names, nodeids, max(downtimes_ns), min(downtimes_ns), might_be_planned)
