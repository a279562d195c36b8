"""Statements about nodes that are about to be fenced or were fenced, and guests that run twice."""

from __future__ import annotations

from collections.abc import Iterator

from totemviz.ha.watchdog_mux import RESET_AFTER_EXPIRY_S
from totemviz.narration.statements import Statement
from totemviz.narration.statements.guests import SHOW_RECOVERY_NS
from totemviz.narration.statements.ring import find_peers_with_node_as_member
from totemviz.state.cluster import ClusterState
from totemviz.state.forecasts import Condition, Forecast, forecast_fencing
from totemviz.state.guest_recovery import find_master
from totemviz.state.host_status import is_lock_overdue
from totemviz.state.rings import was_removed
from totemviz.state.votes import does_quorum_depend_on
from totemviz.state.watchdog import (
    CAUSES_WITH_RENEWED_LOCK,
    URGENT_NS,
    FenceCause,
    WatchdogState,
    explain_late_update,
    find_fatal_fault,
    list_fatal_kills,
    list_paused_ha_daemons,
    list_stopped_ha_daemons,
    list_stopping_ha_daemons,
    read_watchdog,
)
from totemviz.units import SECOND

_FINAL_CONDITIONS = (None, Condition.SHUTDOWN_COMPLETES)
"""The conditions of the resets that an update of the watchdog can no longer prevent."""

_LOCAL_CAUSES = (
    *(FenceCause.HUNG_DISK, FenceCause.SLOW_DISK, FenceCause.NO_COROSYNC, FenceCause.NO_PMXCFS),
    *(FenceCause.PAUSED, FenceCause.FROZEN, FenceCause.CRM_PAUSED, FenceCause.MUX_PAUSED, FenceCause.CLOCK_JUMPED),
)


class GuestsRunningTwice(Statement, frozen=True):
    """A statement that some guests run on more than one node.

    Attributes:
        guests: An (HA service ID, IDs of the nodes that run it) pair for each of these guests.
        frozen: The IDs of those nodes that are frozen, so that their instances can't write yet.
    """

    guests: tuple[tuple[str, tuple[int, ...]], ...]
    frozen: tuple[int, ...] = ()


class DoubleStartSuspected(Statement, frozen=True):
    """A statement that logs show a start of the `guests`, but not that their previous instances had stopped."""

    guests: tuple[str, ...]


class FencingPredicted(Statement, frozen=True):
    """A statement that the watchdog is going to reset some nodes.

    Attributes:
        forecasts: The forecast for each node, with the earliest reset first. Either all have a condition, or none has.
        causes: Pairs of a reason for the missing updates, and the IDs of the nodes to which it applies.
        now_ns: The current virtual time.
        costs_quorum: Whether the other nodes keep their quorum until these are fenced, but not without them.
        killed: The HA daemons that were killed on the first forecast's node, if that is why it will be reset.
    """

    forecasts: tuple[Forecast, ...]
    causes: tuple[tuple[FenceCause, tuple[int, ...]], ...]
    now_ns: int
    costs_quorum: bool = False
    killed: tuple[str, ...] = ()

    @property
    def nodes(self) -> tuple[int, ...]:
        """The sorted IDs of the nodes."""
        return tuple(sorted(forecast.node for forecast in self.forecasts))

    @property
    def has_local_cause(self) -> bool:
        """Whether any of the nodes has a fault of its own, which the state of the network doesn't explain."""
        return bool(self.killed) or any(cause in _LOCAL_CAUSES for cause, _ in self.causes)

    @property
    def is_expiring_after_jump(self) -> bool:
        """Whether there is one node, and its clock has jumped so far that its watchdog expires at the next check."""
        is_due = self.forecasts[0].due_ns - self.now_ns <= (RESET_AFTER_EXPIRY_S + 1) * SECOND
        return is_due and [forecast.unless for forecast in self.forecasts] == [Condition.UPDATE_IS_IN_TIME]

    def is_urgent(self, state: ClusterState) -> bool:
        """Return whether the warning precedes a problem of the ring.

        A paused node can pass the point of no return early, and the CRM's deadline can be earlier than the forecast.
        """
        is_certain_or_paused = any(forecast.unless in (None, Condition.PAUSE_ENDS) for forecast in self.forecasts)
        reports = filter(None, (state.nodes[nodeid].watchdog for nodeid in self.nodes))
        return is_certain_or_paused or any(report.reset_ns - self.now_ns < URGENT_NS for report in reports)


class WatchdogTimingExplained(Statement, frozen=True):
    """A statement that says how long a watchdog takes to reset a node."""


class IdleNodeStillArmed(Statement, frozen=True):
    """A statement that a node without HA-managed guests will be fenced, because its LRM still uses the watchdog.

    Attributes:
        node: The ID of the node.
    """

    node: int


class WatchdogsAtRisk(Statement, frozen=True):
    """A statement that the nodes with the IDs `nodes` don't renew their HA locks, although no update is overdue yet."""

    nodes: tuple[int, ...]


class LockLossLogged(Statement, frozen=True):
    """A statement that the nodes with the IDs `nodes` lost their HA locks. An excerpt can omit that they recovered.

    `also_at_risk` has the IDs of the nodes that haven't logged that yet, but have an active LRM and no quorum.
    """

    nodes: tuple[int, ...]
    also_at_risk: tuple[int, ...] = ()
    have_quorum: bool = False


class WatchdogsNotArmed(Statement, frozen=True):
    """A statement that the nodes with the IDs `nodes` run HA-managed guests without quorum, but won't be fenced."""

    nodes: tuple[int, ...]


class HaDisarmed(Statement, frozen=True):
    """A statement that HA is disarmed or, unless `is_complete`, is being disarmed.

    `nodes` has the IDs of the nodes whose watchdogs are still armed, for example because they missed the command.
    `fenced` has the IDs of the nodes that are rebooting after being fenced.
    """

    is_complete: bool
    nodes: tuple[int, ...]
    fenced: tuple[int, ...] = ()


class WatchdogsBroken(Statement, frozen=True):
    """A statement that the nodes with the IDs `nodes` can't be fenced.

    `lack_locks` is true if these nodes are running guests without an HA lock.
    """

    nodes: tuple[int, ...]
    lack_locks: bool


class HaDaemonsHalted(Statement, frozen=True):
    """A statement that the HA `daemons` on the node with the ID `node` have a `status` such as killed or paused."""

    node: int
    daemons: tuple[str, ...]
    status: str
    has_other_master: bool


class ClocksSetBack(Statement, frozen=True):
    """A statement that the nodes with the IDs `nodes` use HA, and that their clocks were set back.

    `master` is the ID of the HA master if its CRM might sleep for that reason, which stops HA on all nodes.
    `overdue_locks` has a (node ID, age in nanoseconds) pair for each of their HA locks that is no longer renewed.
    """

    nodes: tuple[int, ...]
    master: int | None = None
    overdue_locks: tuple[tuple[int, int], ...] = ()


class NodesFenced(Statement, frozen=True):
    """A statement that the watchdog has reset the nodes with the IDs `nodes`."""

    nodes: tuple[int, ...]


def _group_forecasts(state: ClusterState, forecasts: list[Forecast]) -> tuple[list[tuple[Forecast, ...]], bool]:
    """Return the groups of forecasts that share a sentence, and whether the sentences leave no room for details."""
    groups = [tuple(each for each in forecasts if each.unless is condition) for condition in _FINAL_CONDITIONS]
    savable = tuple(each for each in forecasts if each.unless not in _FINAL_CONDITIONS and not each.is_repair_early)
    # Three warnings fit in two lines only without details, and if the longest one has the first line.
    is_crowded = all((*groups, savable))
    groups = [savable, *groups] if is_crowded else [*groups, savable]
    frozen = tuple(each for each in savable if state.nodes[each.node].is_frozen)
    if 0 < len(frozen) < len(savable) == len(forecasts):  # A frozen node has much less time than the others.
        groups, is_crowded = [frozen, tuple(each for each in savable if each not in frozen)], True
    if spared := tuple(each for each in forecasts if each.is_repair_early):
        groups, is_crowded = [*groups, spared], any(groups)
    return groups, is_crowded


def report_fencing(state: ClusterState, now_ns: int, *, has_ring_problem: bool) -> Iterator[Statement]:
    """Yield statements about guests that run on two nodes, nodes that will be fenced, and nodes that were just fenced.

    The running nodes that can still be saved share one statement, so that none is left out for lack of space. Fenced
    nodes are reported only while one of them is still in another node's membership. `now_ns` is the current virtual
    time. With `has_ring_problem`, a forecast without a known cause is brief, because that problem explains more.
    """
    yield from _report_duplicate_guests(state, now_ns)
    forecasts = forecast_fencing(state, now_ns)
    groups, is_crowded = _group_forecasts(state, forecasts)
    for group in filter(None, groups):
        by_cause: dict[FenceCause, tuple[int, ...]] = {}
        for forecast in group:
            cause = explain_late_update(state.nodes[forecast.node], now_ns) or FenceCause.UNKNOWN
            if cause is FenceCause.NEXT_ROUND and was_removed(state, forecast.node, now_ns):
                cause = FenceCause.UNKNOWN  # The node only believes that it still has quorum.
            by_cause[cause] = tuple(sorted((*by_cause.get(cause, ()), forecast.node)))
        if len(group) == 1 and (fault := find_fatal_fault(state.nodes[group[0].node], now_ns)):
            by_cause[fault] = (group[0].node,)  # Otherwise, the next statement would seem to explain the reset.
        is_vague = {*by_cause} <= {FenceCause.UNKNOWN, FenceCause.CRM_LATE}
        is_unexplained = has_ring_problem and state.is_simulated and is_vague
        is_brief = is_crowded or is_unexplained or (group[0].unless in _FINAL_CONDITIONS and group != tuple(forecasts))
        is_brief |= _have_outdated_confs(state, group)
        costs_quorum = _decides_quorum(state, group, forecasts, now_ns)
        killed = list_fatal_kills(state.nodes[group[0].node])
        yield FencingPredicted(group, tuple(by_cause.items()), now_ns, costs_quorum, killed, is_brief=is_brief)
    managed = [guest for guest in state.guests.values() if guest.state != "ignored"]
    ha_nodes = {nodeid for guest in managed for nodeid in (guest.home, *guest.runs_on)}
    for forecast in forecasts if state.guests and state.is_simulated else ():
        if forecast.node not in ha_nodes and state.nodes[forecast.node].lrm_state in ("active", "lost_agent_lock"):
            yield IdleNodeStillArmed(forecast.node)
    fenced = [nodeid for nodeid, node in state.nodes.items() if node.is_fenced]
    if any(find_peers_with_node_as_member(state, nodeid) for nodeid in fenced):
        yield NodesFenced(tuple(fenced))


def _report_duplicate_guests(state: ClusterState, now_ns: int) -> Iterator[Statement]:
    """Yield statements about the guests that run on several nodes, or that recently might have."""
    duplicates = tuple((guest.name, guest.runs_on) for guest in state.guests.values() if len(guest.runs_on) > 1)
    if duplicates:
        hosts = sorted({nodeid for _, nodeids in duplicates for nodeid in nodeids})
        yield GuestsRunningTwice(duplicates, tuple(nodeid for nodeid in hosts if state.nodes[nodeid].is_frozen))
    recent_ns = max(0, now_ns - SHOW_RECOVERY_NS)
    if suspected := tuple(guest.name for guest in state.guests.values() if guest.double_start_ns >= recent_ns):
        yield DoubleStartSuspected(suspected)


def _have_outdated_confs(state: ClusterState, group: tuple[Forecast, ...]) -> bool:
    """Return whether starting corosync isn't enough for these nodes. Another statement says why, and needs the room."""
    return all(each.unless is Condition.COROSYNC_STARTS and state.nodes[each.node].has_outdated_conf for each in group)


def _decides_quorum(state: ClusterState, group: tuple[Forecast, ...], forecasts: list[Forecast], now_ns: int) -> bool:
    """Return whether the resets in `group` would take quorum away, and none of the other `forecasts` is due first."""
    if any(each not in group and each.due_ns < group[0].due_ns for each in forecasts):
        return False
    return does_quorum_depend_on(state, [each.node for each in group if not each.is_repair_early], now_ns)


def explain_watchdog_timing(state: ClusterState, warnings: list[Statement]) -> Iterator[Statement]:
    """Yield a statement about the usual timing of a watchdog if it helps to understand the first detailed forecast."""
    warning = next((each for each in warnings if isinstance(each, FencingPredicted) and not each.is_brief), None)
    if warning is None:
        return
    others = (FenceCause.EXPIRED, FenceCause.PAUSED, FenceCause.FROZEN, *CAUSES_WITH_RENEWED_LOCK)
    if warning.causes[0][0] not in others or state.nodes[warning.forecasts[0].node].expiry_reason == "timeout":
        yield WatchdogTimingExplained()


def report_watchdogs_at_risk(state: ClusterState, now_ns: int) -> Iterator[WatchdogsAtRisk | LockLossLogged]:
    """Yield a statement about the nodes whose watchdogs will start counting down unless something changes, if any.

    A node on which a service is restarting or reconnecting is left out, because HA normally renews its lock in the next
    round.
    """
    warned = {forecast.node for forecast in forecast_fencing(state, now_ns)}
    at_risk = {nodeid: risk for nodeid, node in state.nodes.items() if (risk := read_watchdog(node, now_ns).risk)}
    restarting = {
        nodeid
        for nodeid, node in state.nodes.items()
        if node.restarting.keys() & {"corosync", "pmxcfs"} or node.is_starting(now_ns)
    }
    reconnecting = (nodeid for nodeid, risk in at_risk.items() if risk is FenceCause.DISCONNECTED)
    restarting.update(nodeid for nodeid in reconnecting if state.nodes[nodeid].lrm_state != "lost_agent_lock")
    if nodeids := tuple(sorted(at_risk.keys() - warned - (restarting if state.is_simulated else set()))):
        inquorate = {key for key, node in state.nodes.items() if node.quorate is False and node.lrm_state == "active"}
        others = tuple(sorted(inquorate - at_risk.keys() - warned))
        have_quorum = all(state.nodes[nodeid].quorate for nodeid in nodeids)
        yield WatchdogsAtRisk(nodeids) if state.is_simulated else LockLossLogged(nodeids, others, have_quorum)


def report_unarmed_watchdogs(state: ClusterState, now_ns: int) -> Iterator[WatchdogsNotArmed]:
    """Yield a statement about the simulated nodes that would be fenced if their watchdogs were armed, if any."""
    hosts = {
        nodeid for guest in state.guests.values() if guest.state not in ("", "ignored") for nodeid in guest.runs_on
    }
    inquorate = (nodeid for nodeid in sorted(hosts) if state.is_simulated and state.nodes[nodeid].quorate is False)
    idle = tuple(each for each in inquorate if read_watchdog(state.nodes[each], now_ns).state is WatchdogState.IDLE)
    if idle and not any(state.nodes[nodeid].is_starting(now_ns) for nodeid in idle):
        yield WatchdogsNotArmed(idle)


def report_disarmed_ha(state: ClusterState, now_ns: int) -> Iterator[HaDisarmed]:
    """Yield a statement if HA is disarmed, or is being disarmed."""
    if state.ha_stack != "armed":
        in_use = WatchdogState.ARMED, WatchdogState.COUNTING, WatchdogState.EXPIRED
        armed = (nodeid for nodeid, node in state.nodes.items() if read_watchdog(node, now_ns).state in in_use)
        fenced = (nodeid for nodeid, node in state.nodes.items() if node.is_fenced)
        yield HaDisarmed(state.ha_stack == "disarmed", tuple(armed), tuple(fenced))


def report_halted_ha_daemons(state: ClusterState, now_ns: int) -> Iterator[HaDaemonsHalted]:
    """Yield statements about the halted HA daemons of the nodes that have no warning about fencing."""
    warned = {forecast.node for forecast in forecast_fencing(state, now_ns)}
    for nodeid, node in (item for item in state.nodes.items() if item[0] not in warned):
        stopped = list_stopped_ha_daemons(node) if state.is_simulated else ()
        halted = {"killed": node.killed_ha_daemons, "paused": list_paused_ha_daemons(node, now_ns), "stopped": stopped}
        halted["stopping"] = list_stopping_ha_daemons(node)
        has_master = any(peer.crm_state == "master" for peer in state.nodes.values() if peer is not node)
        yield from (HaDaemonsHalted(nodeid, names, status, has_master) for status, names in halted.items() if names)


def report_clocks_set_back(state: ClusterState, now_ns: int) -> Iterator[ClocksSetBack]:
    """Yield a statement about the nodes whose HA daemons might sleep until the clock catches up, if any."""
    nodes = state.nodes.items()
    if nodeids := tuple(nodeid for nodeid, node in nodes if node.lrm_state and now_ns < node.clock_catches_up_ns):
        master = find_master([node for _, node in nodes if node.quorate])
        holders = (node for nodeid, node in nodes if nodeid in nodeids and node.ha_lock == "held")
        overdue = tuple(
            (node.info.nodeid, now_ns - node.ha_lock_renewed_ns)
            for node in holders
            if node.ha_lock_renewed_ns >= 0 and is_lock_overdue(node, None, now_ns)
        )
        # If a node became the master after the clock change, it schedules its rounds with the new time.
        if master and master.info.nodeid in nodeids and master.crm_since_ns <= master.clock_set_back_ns:
            yield ClocksSetBack(nodeids, master.info.nodeid, overdue)
        else:
            yield ClocksSetBack(nodeids, None, overdue)


def report_broken_watchdogs(state: ClusterState) -> Iterator[WatchdogsBroken]:
    """Yield a statement about the nodes that have a broken watchdog, if any.

    If some of these nodes are running guests without an HA lock, the statement names only those nodes.
    """
    hosts = {nodeid for guest in state.guests.values() for nodeid in guest.runs_on}
    broken = {nodeid: node for nodeid, node in state.nodes.items() if node.is_watchdog_broken}
    running = [nodeid for nodeid, node in broken.items() if nodeid in hosts and not node.is_frozen]
    unlocked = [nodeid for nodeid in running if broken[nodeid].ha_lock in ("lost", "expired")]
    if nodeids := unlocked or [nodeid for nodeid, node in broken.items() if not node.is_powered_off]:
        yield WatchdogsBroken(tuple(nodeids), bool(unlocked))
