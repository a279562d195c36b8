"""What is going to happen to the cluster, by when, and what could still prevent it.

A forecast looks only at the current state, and doesn't run the simulation ahead. It therefore names a condition under
which it no longer applies. Only a reset can have none, if the watchdog has expired or HA has decided to fence the
node. A forecast whose deadline has passed is withdrawn. The oracle in `tests/oracle` checks that each forecast comes
true or that its condition occurs.
"""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple

from totemviz.ha.daemon_base import IDLE_ROUND_S, ROUND_S
from totemviz.ha.watchdog_mux import RESET_AFTER_EXPIRY_S
from totemviz.state.cluster import ClusterState
from totemviz.state.guest_recovery import ROUND_NS, find_guest_wait, measure_fence_delay_left_ns
from totemviz.state.node import NodeSnapshot
from totemviz.state.stall_detection import find_process_stall, is_sync_blocked
from totemviz.state.votes import (
    can_keep_quorum,
    count_votes,
    find_unreachable_peers,
    get_qdevice_wait_ns,
    has_degraded_link,
    has_partial_cut,
    is_connected_to_qdevice,
)
from totemviz.state.watchdog import (
    FULL_COUNTDOWN_NS,
    URGENT_NS,
    FenceCause,
    Watchdog,
    WatchdogState,
    explain_late_update,
    get_reset_without_locks_ns,
    read_watchdog,
)
from totemviz.trace.events import WatchdogChanged
from totemviz.units import MS, SECOND

_EXPIRY_MARGIN_NS = SECOND
"""watchdog-mux counts whole seconds, so an update isn't certain to be accepted in the last second before the expiry."""

FORMING_NS = SECOND
"""The time that is allowed for forming a membership and counting its votes, after the timeouts have expired."""

_MUX_MARGIN_NS = 100 * MS
"""The time that is allowed for watchdog-mux to ping the watchdog after a pause."""


class Outcome(StrEnum):
    """What a forecast predicts.

    Attributes:
        FENCED: The watchdog resets the node at the deadline.
        QUORUM_LOST: The node loses quorum by the deadline.
        GUEST_STARTED: HA tries to start the guest by the deadline.
    """

    FENCED = "fenced"
    QUORUM_LOST = "quorum_lost"
    GUEST_STARTED = "guest_started"


class Condition(StrEnum):
    """What could prevent the outcome of a forecast. Each one is about the forecast's node, unless noted otherwise.

    Attributes:
        DISK_RESPONDS: The disk stops hanging.
        DISK_CATCHES_UP: The slow disk completes the request that a daemon is waiting for.
        NODE_IS_REPAIRED: The disk is repaired, and the daemons that failed because of it are restarted.
        PAUSE_ENDS: The paused processes continue in time.
        QUORUM_RETURNS: The node becomes quorate.
        WATCHDOG_IS_DISARMED: The LRM of a node that is shutting down has no active guests left, and exits.
        SHUTDOWN_COMPLETES: A node that is shutting down powers off before its expired watchdog resets it.
        COROSYNC_STARTS: corosync is started.
        SERVICES_START: Both corosync and pmxcfs are started.
        PMXCFS_RESTARTS: A new pmxcfs process starts. A failed process doesn't recover without a restart.
        MEMBERSHIP_FORMS: corosync completes the new membership.
        LOCK_IS_RENEWED: The HA daemons update the watchdog again.
        CRM_UPDATES: The CRM of the HA master updates the watchdog, or loses its own lock and disarms the watchdog.
        UPDATE_IS_IN_TIME: The next update reaches the watchdog before it expires, which can be at its next check.
        NETWORK_RECOVERS: A link that is cut works again.
        NODE_RETURNS: corosync starts on another node, or another node or the QNetd host can be reached again.
        MEMBERSHIP_CHANGES: The quorate nodes form a new membership, which can restart the timeouts of all locks.
    """

    DISK_RESPONDS = "disk_responds"
    DISK_CATCHES_UP = "disk_catches_up"
    NODE_IS_REPAIRED = "node_is_repaired"
    PAUSE_ENDS = "pause_ends"
    QUORUM_RETURNS = "quorum_returns"
    WATCHDOG_IS_DISARMED = "watchdog_is_disarmed"
    SHUTDOWN_COMPLETES = "shutdown_completes"
    COROSYNC_STARTS = "corosync_starts"
    SERVICES_START = "services_start"
    PMXCFS_RESTARTS = "pmxcfs_restarts"
    MEMBERSHIP_FORMS = "membership_forms"
    LOCK_IS_RENEWED = "lock_is_renewed"
    CRM_UPDATES = "crm_updates"
    UPDATE_IS_IN_TIME = "update_is_in_time"
    NETWORK_RECOVERS = "network_recovers"
    NODE_RETURNS = "node_returns"
    MEMBERSHIP_CHANGES = "membership_changes"


class Forecast(NamedTuple):
    """A prediction about one node or guest. The template filter `unless` turns its condition into English.

    Attributes:
        outcome: What is going to happen.
        node: The ID of the node. For a guest, this is the node that has its configuration.
        due_ns: The deadline, as a virtual time.
        unless: What could prevent the outcome, or None if nothing can.
        guest: The HA service ID, such as `vm:130`, if the outcome is `GUEST_STARTED`.
        is_inferred: Whether the deadline was calculated from a log message.
        repair_ns: The virtual time at which the condition is scheduled to occur, such as the end of a pause, or -1.
        is_repair_late: Whether that is too late to prevent the outcome.
        is_repair_early: Whether the fault ends or has ended in time for HA to resume, and no other fault is in the way.
        is_repair_close: Whether that is before the watchdog expires, but might not leave HA enough time to resume.
        slack_ns: How much later the reset comes if the CRM disarms its watchdog, so that the LRM's deadline applies.
        lead_ns: How long before the deadline the watchdog expires, after which the condition no longer helps, or 0.
        needs_network: Whether the condition is a repair on the node, but cut links also keep the node from quorum.
        needs_rejoin: Whether the node lacks quorum or its corosync is stalled, so the repair alone isn't enough.
        might_be_too_late: Whether even an immediate repair might not leave HA enough time to resume.
        is_delayed_by_clock: Whether the reset comes later because the clock was set back since the last update.
    """

    outcome: Outcome
    node: int
    due_ns: int
    unless: Condition | None
    guest: str = ""
    is_inferred: bool = False
    repair_ns: int = -1
    is_repair_late: bool = False
    is_repair_early: bool = False
    is_repair_close: bool = False
    slack_ns: int = 0
    lead_ns: int = 0
    needs_network: bool = False
    needs_rejoin: bool = False
    might_be_too_late: bool = False
    is_delayed_by_clock: bool = False

    @property
    def latest_ns(self) -> int:
        """The latest virtual time at which the deadline can be."""
        return self.due_ns + self.slack_ns

    @property
    def safe_lead_ns(self) -> int:
        """How long before the deadline an update must arrive to be sure to count, or 0 if `lead_ns` is 0."""
        # An inferred deadline counts from watchdog-mux's own warning, so its rounding is already included.
        return self.lead_ns + (_EXPIRY_MARGIN_NS if self.lead_ns and not self.is_inferred else 0)

    def get_time_to_update_ns(self, now_ns: int) -> int:
        """Return for how much longer an update of the watchdog is certain to count, or 0 if that time has passed."""
        return max(0, self.due_ns - self.safe_lead_ns - now_ns)


_CONDITION_BY_CAUSE = {
    FenceCause.EXPIRED: None,
    FenceCause.HUNG_DISK: Condition.DISK_RESPONDS,
    FenceCause.SLOW_DISK: Condition.DISK_CATCHES_UP,
    FenceCause.PAUSED: Condition.PAUSE_ENDS,
    FenceCause.FROZEN: Condition.PAUSE_ENDS,
    FenceCause.CRM_PAUSED: Condition.PAUSE_ENDS,
    FenceCause.MUX_PAUSED: Condition.PAUSE_ENDS,
    FenceCause.NO_QUORUM: Condition.QUORUM_RETURNS,
    FenceCause.NO_COROSYNC: Condition.COROSYNC_STARTS,
    FenceCause.NO_PMXCFS: Condition.PMXCFS_RESTARTS,
    FenceCause.NO_MEMBERSHIP: Condition.MEMBERSHIP_FORMS,
    FenceCause.DISCONNECTED: Condition.LOCK_IS_RENEWED,
    FenceCause.SYNCING: Condition.LOCK_IS_RENEWED,
    FenceCause.NEXT_ROUND: Condition.LOCK_IS_RENEWED,
    FenceCause.FENCE_REQUESTED: None,
    FenceCause.CRM_LATE: Condition.CRM_UPDATES,
    FenceCause.CLOCK_JUMPED: Condition.UPDATE_IS_IN_TIME,
    FenceCause.UNKNOWN: Condition.LOCK_IS_RENEWED,
}

_CAUSES_WITHOUT_DISARMING = (
    *(FenceCause.EXPIRED, FenceCause.HUNG_DISK, FenceCause.SLOW_DISK, FenceCause.CLOCK_JUMPED),
    *(FenceCause.PAUSED, FenceCause.FROZEN, FenceCause.CRM_PAUSED, FenceCause.MUX_PAUSED),
)
"""The causes during which the CRM doesn't get to disarm its watchdog before the reset."""

_LOCAL_CAUSES = (
    *(FenceCause.HUNG_DISK, FenceCause.SLOW_DISK, FenceCause.PAUSED),
    *(FenceCause.NO_COROSYNC, FenceCause.NO_PMXCFS),
)
"""The causes that keep the LRM from renewing its lock, whether or not the node has quorum."""

_CAUSES_WITHOUT_COUNTDOWN = FenceCause.EXPIRED, FenceCause.FROZEN, FenceCause.MUX_PAUSED, FenceCause.CLOCK_JUMPED
"""The causes during which watchdog-mux isn't counting the seconds until an update is too late."""


def list_forecasts(state: ClusterState, now_ns: int) -> list[Forecast]:
    """Return all forecasts that apply at the virtual time `now_ns`, with the earliest deadline first."""
    forecasts = [*forecast_fencing(state, now_ns), *forecast_quorum_loss(state, now_ns)]
    for guest in state.guests.values():
        if (wait := find_guest_wait(state, guest, now_ns)) is not None and wait.due_ns >= 0:
            condition = Condition.MEMBERSHIP_CHANGES
            forecasts.append(Forecast(Outcome.GUEST_STARTED, guest.home, wait.due_ns, condition, guest.name))
    return sorted(forecasts, key=lambda forecast: forecast.due_ns)


def forecast_fencing(state: ClusterState, now_ns: int) -> list[Forecast]:
    """Return a forecast for each node whose watchdog is counting down, with the earliest reset first.

    The rounds of the nodes are seconds apart. A node whose watchdog gets no updates for the same reason is included
    before its update is overdue, so that it doesn't look safe. A node that is at risk for another reason is included
    once its update is overdue, or if it would be reset first. Nodes that are likely to survive are omitted. With a
    partial cut or unreliable links, even a majority might not form a membership in time, so its nodes are included once
    their updates are overdue. A node whose fault ends early enough comes last.
    """
    watchdogs = {nodeid: read_watchdog(node, now_ns) for nodeid, node in state.nodes.items()}
    causes = {dog.cause for dog in watchdogs.values()}
    if not any(causes):
        return []
    last_ns = max(dog.reset_ns for dog in watchdogs.values() if dog.is_counting_down)
    causes.add(FenceCause.PAUSED)  # A node whose pause has made an update overdue isn't safe either.
    if any(state.nodes[nodeid].is_sync_blocked and dog.risk for nodeid, dog in watchdogs.items()):
        causes.add(FenceCause.SYNCING)
    others = {nodeid for nodeid, dog in watchdogs.items() if not dog.is_counting_down}
    if state.is_simulated and (has_partial_cut(state) or has_degraded_link(state, others)):
        causes.add(FenceCause.NO_MEMBERSHIP)
    forecasts = [
        _forecast_reset(state, nodeid, dog, cause, now_ns)
        for nodeid, dog in watchdogs.items()
        if (cause := explain_late_update(state.nodes[nodeid], now_ns))
        if dog.reset_ns >= 0
        if cause in causes or (dog.risk and (dog.is_late(now_ns) or dog.reset_ns < last_ns))
        if dog.is_counting_down or cause is not FenceCause.NO_MEMBERSHIP or not _is_in_sound_majority(state, nodeid)
    ]
    frozen = [each for each in forecasts if state.nodes[each.node].is_frozen]
    resuming = {
        each.node for each in frozen if each.repair_ns >= 0 and not (each.is_repair_close or each.is_repair_late)
    }
    early = [
        each for each in (frozen if forecasts[1:] else forecasts) if _is_repair_early(state, each, now_ns, resuming)
    ]
    if all(_is_recovery_expected(state, each, now_ns) for each in forecasts):
        early = forecasts
    threats = sorted((each for each in forecasts if each not in early), key=lambda forecast: forecast.due_ns)
    return [*threats, *(each._replace(is_repair_early=True) for each in early)]


def _is_in_sound_majority(state: ClusterState, nodeid: int) -> bool:
    """Return whether a simulated node reaches enough votes over reliable links to outlast a membership change."""
    reachable = state.nodes.keys() - find_unreachable_peers(state, nodeid)
    is_reliable = not (has_degraded_link(state, reachable) or has_partial_cut(state))
    return state.is_simulated and can_keep_quorum(state, nodeid) and is_reliable


def _is_ready_to_disarm(state: ClusterState, nodeid: int) -> bool:
    """Return whether a simulated node is shutting down with only frozen guests, so that its LRM can disarm and exit."""
    guests = (guest for guest in state.guests.values() if guest.home == nodeid and guest.state)
    is_idle = all(guest.state == "freeze" for guest in guests)
    return state.is_simulated and state.nodes[nodeid].is_shutting_down and is_idle


def _forecast_reset(state: ClusterState, nodeid: int, watchdog: Watchdog, cause: FenceCause, now_ns: int) -> Forecast:
    node, condition = state.nodes[nodeid], _get_condition(state, nodeid, cause)
    reset = Forecast(Outcome.FENCED, nodeid, watchdog.reset_ns, condition, is_inferred=watchdog.is_inferred)
    if cause not in _CAUSES_WITHOUT_DISARMING:
        reset = _allow_for_disarming(node, reset)
    if cause in _LOCAL_CAUSES and reset.unless is not Condition.CRM_UPDATES:
        must_rejoin = state.is_simulated and bool(not node.quorate or find_process_stall(node, "corosync", now_ns))
        reset = reset._replace(needs_network=_is_lrm_cut_off(state, node), needs_rejoin=must_rejoin)
    repair_ns = _get_repair_ns(node, reset.unless)
    # A paused watchdog-mux can prevent the reset until the last moment. A running watchdog-mux gives up earlier.
    is_mux_paused = node.watchdog is not None and node.watchdog.state == "paused"
    can_expire = not is_mux_paused and cause not in _CAUSES_WITHOUT_COUNTDOWN
    lead_ns = RESET_AFTER_EXPIRY_S * SECOND if can_expire else 0
    if cause is FenceCause.FROZEN and node.watchdog is not None:
        lead_ns = _get_frozen_lead_ns(node, node.watchdog)
    if can_expire and 0 <= node.ha_lock_renewed_ns <= node.clock_set_back_ns and node.ha_lock != "released":
        delay_ns = reset.due_ns - node.ha_lock_renewed_ns - FULL_COUNTDOWN_NS
        reset = reset._replace(is_delayed_by_clock=delay_ns > ROUND_S * SECOND)
    is_late = repair_ns >= max(0, reset.latest_ns - lead_ns)
    is_close = not is_late and repair_ns >= max(0, reset.due_ns - _get_repair_lead_ns(state, nodeid, repair_ns))
    reset = reset._replace(repair_ns=repair_ns, is_repair_late=is_late, is_repair_close=is_close, lead_ns=lead_ns)
    is_slow = reset.needs_rejoin or (state.is_simulated and cause in (FenceCause.NO_QUORUM, FenceCause.NO_PMXCFS))
    return reset._replace(might_be_too_late=is_slow and can_expire and _is_time_short(state, reset, now_ns))


def _get_repair_ns(node: NodeSnapshot, condition: Condition | None) -> int:
    """Return the virtual time at which a condition is scheduled to occur on a node, or -1."""
    repairs_ns: dict[Condition | None, int] = {
        Condition.PAUSE_ENDS: node.pause_end_ns,
        Condition.DISK_RESPONDS: -1 if node.disk_fault == "stuck" else node.stalled_until_ns,
        Condition.COROSYNC_STARTS: node.starts_ns.get("corosync", -1),
        Condition.PMXCFS_RESTARTS: node.starts_ns.get("pmxcfs", -1),
    }
    return repairs_ns.get(condition, -1)


def _is_time_short(state: ClusterState, reset: Forecast, now_ns: int) -> bool:
    """Return whether a node has less than a round of HA left, which is about as long as it needs to rejoin.

    The HA master can decide to fence a missing node before its watchdog expires (`Manager.pm: next_state_started`).
    """
    is_decision_near = 0 < measure_fence_delay_left_ns(state, reset.node, now_ns) <= ROUND_NS
    is_decided = bool(state.nodes[reset.node].fence_requested_by)
    return is_decision_near or is_decided or reset.get_time_to_update_ns(now_ns) < ROUND_NS


def _get_frozen_lead_ns(node: NodeSnapshot, report: WatchdogChanged) -> int:
    """Return the delay between a frozen node's watchdog timeout and its reset, which occurs when the pause ends.

    The result is 0 if another fault might make the reset certain before that timeout.
    """
    return report.reset_ns - report.timeout_ns if report.timeout_ns >= 0 and not node.killed_ha_daemons else 0


def _is_lrm_cut_off(state: ClusterState, node: NodeSnapshot) -> bool:
    """Return whether a simulated node's LRM uses the watchdog, and its links reach at most half of the votes."""
    if not state.is_simulated or node.watchdog is None or node.watchdog.lrm_reset_ns < 0:
        return False
    reachable = state.nodes.keys() - find_unreachable_peers(state, node.info.nodeid)
    has_qdevice = state.qdevice is not None and is_connected_to_qdevice(state, node.info.nodeid)
    lacks_majority = 2 * count_votes(state, reachable) <= count_votes(state, state.nodes)
    return lacks_majority and not has_qdevice and not (node.quorate and can_keep_quorum(state, node.info.nodeid))


def _allow_for_disarming(node: NodeSnapshot, reset: Forecast) -> Forecast:
    """Return a forecast that also holds if the CRM loses its lock and disarms its watchdog, which can't be foreseen."""
    if node.watchdog is None:
        return reset
    if node.watchdog.lrm_reset_ns < 0:
        return reset._replace(unless=Condition.CRM_UPDATES)
    if reset.unless is Condition.CRM_UPDATES:
        return reset
    return reset._replace(slack_ns=node.watchdog.lrm_reset_ns - reset.due_ns)


def _get_repair_lead_ns(state: ClusterState, nodeid: int, repair_ns: int) -> int:
    """Return how long before the reset a fault that ends at `repair_ns` must end for HA to be sure to resume."""
    node = state.nodes[nodeid]
    needed_ns = (RESET_AFTER_EXPIRY_S + ROUND_S) * SECOND
    if node.state != "OPERATIONAL" or "corosync" in node.waits:  # The node must rejoin the membership first.
        needed_ns += _get_rejoin_ns(state, nodeid)
    if (
        node.watchdog is not None
        and node.watchdog.state == "paused"
        and (node.is_frozen or "corosync" not in node.waits)
    ):
        # watchdog-mux pings the device as soon as it continues, provided that its clients have been on time.
        renewal_ns = repair_ns + (needed_ns if node.is_frozen else 0)
        is_on_time = node.ha_lock == "released" or renewal_ns - node.ha_lock_renewed_ns < URGENT_NS
        needed_ns = _MUX_MARGIN_NS if is_on_time else needed_ns
    return needed_ns


def _find_end_of_faults_ns(state: ClusterState, now_ns: int) -> int:
    """Return when the last fault ends automatically, `now_ns` if there is none, or -1 if that can't be predicted."""
    nodes = state.nodes.values()
    stays_cut = any(link.cut and not state.cut_lengths_ns.get(pair) for pair, link in state.links.items())
    # Repeated membership changes can leave pmxcfs disconnected after the NIC has stopped flapping.
    has_flapped = any(end_ns > now_ns - FULL_COUNTDOWN_NS for end_ns in state.flapping_until_ns.values())
    has_bad_link = stays_cut or has_flapped or state.has_manual_cut or has_degraded_link(state, {*state.nodes})
    ends_ns = [_get_repair_ns(node, repair) for node in nodes for repair in _list_repairs(node, now_ns)]
    if has_bad_link or -1 in ends_ns or any(node.is_frozen or "watchdog-mux" in node.waits for node in nodes):
        return -1
    return max([now_ns, *ends_ns, *state.switch_down_until_ns.values()])


def _is_partition_ready(state: ClusterState, node: NodeSnapshot, now_ns: int) -> bool:
    """Return whether a node's partition has quorum and no fault, and no other running node can disturb it."""
    reachable = state.nodes.keys() - find_unreachable_peers(state, node.info.nodeid)
    running = {nodeid for nodeid in reachable if state.nodes[nodeid].state != "DOWN"}
    is_flapping = any(end_ns > now_ns for end_ns in state.flapping_until_ns.values())
    if is_flapping or running != {*node.members} or not _is_in_sound_majority(state, node.info.nodeid):
        return False
    return all(
        (peer.state, peer.dcdb_mode, peer.quorum_ring_id) == ("OPERATIONAL", "SYNCED", node.ring_id)
        and peer.quorate
        and not _list_repairs(peer, now_ns)
        for peer in (state.nodes[nodeid] for nodeid in running)
    )


def _is_recovery_expected(state: ClusterState, forecast: Forecast, now_ns: int) -> bool:
    """Return whether the faults that affect a simulated node end, or have ended, early enough for HA to resume."""
    node = state.nodes[forecast.node]
    can_renew = forecast.unless and node.lrm_state in ("active", "lost_agent_lock") and not node.fence_requested_by
    if not (state.is_simulated and can_renew) or state.missing_rules or forecast.might_be_too_late:
        return False
    if _is_partition_ready(state, node, now_ns):
        round_ns = IDLE_ROUND_S * SECOND if node.lrm_state == "lost_agent_lock" else ROUND_NS
        # The wait for the LRM's next round began when /etc/pve became writable.
        since_ns = node.dcdb_mode_since_ns if now_ns < node.dcdb_mode_since_ns + round_ns else now_ns
        return forecast.get_time_to_update_ns(since_ns) >= round_ns
    if (ready_ns := _find_end_of_faults_ns(state, now_ns)) < 0:
        return False
    is_syncing_without_cause = node.dcdb_mode in ("START_SYNC", "UPDATE") and not is_sync_blocked(state, node, now_ns)
    if is_syncing_without_cause and now_ns > node.state_since_ns + ROUND_NS:
        return False  # A synchronization can stay stuck after its cause has gone.
    if ready_ns == now_ns and all(one.quorate and one.quorum_ring_id == node.ring_id for one in state.nodes.values()):
        return forecast.get_time_to_update_ns(now_ns) >= ROUND_NS
    if any(write.path == "corosync.conf" for write in state.writes.values()):
        return False  # If a node has missed that change, its corosync can exit when it rejoins.
    return forecast.get_time_to_update_ns(ready_ns + _get_rejoin_ns(state, forecast.node)) >= ROUND_NS


def _get_rejoin_ns(state: ClusterState, nodeid: int) -> int:
    """Return the time that is allowed for a node to rejoin the membership."""
    return sum(state.get_timeout_ms(nodeid, key) for key in ("token", "consensus")) * MS


def _is_repair_early(state: ClusterState, forecast: Forecast, now_ns: int, resuming: set[int]) -> bool:
    """Return whether the cluster's only fault is scheduled to end early enough for the watchdog to get an update.

    A frozen node only has to resume to meet its deadline, so the faults of other nodes count only if they can cost it
    its quorum or block its synchronization. `resuming` has the IDs of the frozen nodes that resume in time.
    """
    node = state.nodes[forecast.node]
    if forecast.repair_ns < now_ns or forecast.is_repair_close or forecast.is_repair_late:
        return False
    has_bad_link = any(link.cut for link in state.links.values()) or has_degraded_link(state, {*state.nodes})
    peers = {
        nodeid: each
        for nodeid, each in state.nodes.items()
        if {*_list_repairs(each, now_ns)} - {Condition.PAUSE_ENDS if nodeid in resuming else Condition.DISK_CATCHES_UP}
    }
    can_block_sync = any(each.corosync_alive and "corosync" not in each.waits for each in peers.values())
    is_independent = node.is_frozen and can_keep_quorum(state, forecast.node, peers) and not can_block_sync
    nodes = {forecast.node: node} if is_independent else state.nodes
    faults = [(nodeid, fault) for nodeid, each in nodes.items() for fault in _list_repairs(each, now_ns)]
    is_quorate = node.quorate or node.state == "DOWN"
    return bool(is_quorate) and not has_bad_link and faults == [(forecast.node, forecast.unless)]


def _list_repairs(node: NodeSnapshot, now_ns: int) -> list[Condition]:
    """Return everything that must happen before HA can work normally on a node."""
    is_needed = {
        Condition.PAUSE_ENDS: any(not wait.is_for_disk for wait in node.waits.values()),
        Condition.DISK_RESPONDS: node.is_disk_hung(now_ns),
        Condition.DISK_CATCHES_UP: node.loaded_until_ns > now_ns,
        Condition.NODE_IS_REPAIRED: node.disk_fault or node.is_shutting_down,
        Condition.COROSYNC_STARTS: node.state == "DOWN" or "corosync" in node.restarting,
        Condition.PMXCFS_RESTARTS: not node.pmxcfs_alive or node.dcdb_mode == "ERROR" or "pmxcfs" in node.restarting,
        Condition.UPDATE_IS_IN_TIME: node.clock_ahead_ns,
    }
    return [condition for condition, applies in is_needed.items() if applies]


def _get_condition(state: ClusterState, nodeid: int, cause: FenceCause) -> Condition | None:
    """Return what could keep a node from being fenced for a certain cause, or None if nothing can."""
    node = state.nodes[nodeid]
    if cause in (FenceCause.NO_COROSYNC, FenceCause.NO_PMXCFS) and node.disk_fault in ("full", "io_error"):
        return Condition.NODE_IS_REPAIRED  # A restart isn't enough, because both daemons must write to the disk.
    if cause is FenceCause.NO_COROSYNC and state.is_simulated and not node.pmxcfs_alive:
        return Condition.SERVICES_START
    # A new membership doesn't help without quorum, and the end of a stall doesn't help without corosync.
    lacks_votes = cause is FenceCause.NO_MEMBERSHIP and state.is_simulated and not can_keep_quorum(state, nodeid)
    if lacks_votes or (cause in (FenceCause.HUNG_DISK, FenceCause.PAUSED) and node.state == "DOWN"):
        return Condition.LOCK_IS_RENEWED
    if cause is FenceCause.NO_MEMBERSHIP and node.state == "OPERATIONAL":
        return Condition.LOCK_IS_RENEWED  # A renewal from the old membership can arrive before the votes are counted.
    if _CONDITION_BY_CAUSE[cause] is None and node.is_shutting_down and not node.is_frozen:
        return Condition.SHUTDOWN_COMPLETES
    if cause is FenceCause.NO_QUORUM and _is_ready_to_disarm(state, nodeid):
        return Condition.WATCHDOG_IS_DISARMED
    return _CONDITION_BY_CAUSE[cause]


def forecast_quorum_loss(state: ClusterState, now_ns: int) -> list[Forecast]:
    """Return a forecast for each node that still reports quorum, but can no longer reach enough votes.

    There are none for a recording, which doesn't show a failure before corosync notices it.
    """
    if not state.is_simulated or "token_timeout" in state.missing_rules or _is_outage_brief(state):
        return []
    if state.qdevice is None and any(
        node.quorate and node.state == "OPERATIONAL" and node.quorum_ring_id not in (None, node.ring_id)
        for node in state.nodes.values()
    ):
        return []  # A node is already counting the votes of its new membership, so no repair can change the result.
    if any(node.quorate and _depends_on_degraded_links(state, nodeid) for nodeid, node in state.nodes.items()):
        return []  # A forecast for only the other nodes would suggest that this one is safe.
    forecasts = []
    for nodeid, node in state.nodes.items():
        if not node.quorate or node.state == "DOWN" or can_keep_quorum(state, nodeid):
            continue
        unreachable = find_unreachable_peers(state, nodeid)
        reachable = [peer for peer_id, peer in state.nodes.items() if peer_id not in unreachable]
        running = [peer for peer in reachable if peer.state != "DOWN"]
        due_ns = _find_quorum_deadline_ns(state, running)
        if due_ns > now_ns and _can_form_membership_in_time(state, running, now_ns, due_ns):
            condition = Condition.NETWORK_RECOVERS if unreachable and running == reachable else Condition.NODE_RETURNS
            forecasts.append(Forecast(Outcome.QUORUM_LOST, nodeid, due_ns, condition))
    return forecasts


def _depends_on_degraded_links(state: ClusterState, nodeid: int) -> bool:
    """Return whether a node can keep quorum only if nodes behind lossy or slow links join its membership."""
    outsiders = state.nodes.keys() - state.nodes[nodeid].members
    doubtful = {peer for peer in outsiders if has_degraded_link(state, {nodeid, peer})}
    return bool(doubtful) and can_keep_quorum(state, nodeid) and not can_keep_quorum(state, nodeid, doubtful)


def _is_outage_brief(state: ClusterState) -> bool:
    """Return whether the only fault is an outage of the network that might end before any node is excluded."""
    lengths_ns = [state.cut_lengths_ns[pair] for pair, link in state.links.items() if link.cut]
    if not lengths_ns or not all(lengths_ns) or any(node.state == "DOWN" for node in state.nodes.values()):
        return False
    return all(max(lengths_ns) < _get_rejoin_ns(state, nodeid) for nodeid in state.nodes)


def find_endangered_nodes(state: ClusterState, now_ns: int) -> set[int]:
    """Return the IDs of the nodes that are expected to lose quorum and then be fenced."""
    return {loss.node for loss in forecast_quorum_loss(state, now_ns) if forecast_fencing_after(state, loss, now_ns)}


def forecast_fencing_after(state: ClusterState, quorum_loss: Forecast, now_ns: int) -> Forecast | None:
    """Return the reset that follows a forecast loss of quorum, or None if no reset is expected.

    The HA lock can't be renewed once a member has failed, so the deadline is already known. If only the QDevice has
    failed, the renewals continue until its vote expires, and the result is None.
    """
    node, unreachable = state.nodes[quorum_loss.node], find_unreachable_peers(state, quorum_loss.node)
    if node.state == "OPERATIONAL" and not any(
        peer in unreachable or state.nodes[peer].state == "DOWN" for peer in node.members
    ):
        return None
    if node.watchdog is None or read_watchdog(node, now_ns).state is not WatchdogState.ARMED:
        return None
    reset_ns = get_reset_without_locks_ns(node, node.watchdog, now_ns)
    if reset_ns != node.watchdog.reset_ns and find_process_stall(node, "pmxcfs", now_ns):
        return None  # The time depends on whether pmxcfs answers the CRM before its watchdog expires.
    reset = Forecast(
        Outcome.FENCED, quorum_loss.node, reset_ns, Condition.LOCK_IS_RENEWED, lead_ns=RESET_AFTER_EXPIRY_S * SECOND
    )
    return None if reset_ns < 0 or _is_recovery_expected(state, reset, now_ns) else _allow_for_disarming(node, reset)


def _can_form_membership_in_time(state: ClusterState, nodes: list[NodeSnapshot], now_ns: int, due_ns: int) -> bool:
    """Return whether one round of gather is enough for some running nodes to form a membership of their own.

    They must come from the same membership, reach each other reliably, and reach no other running node.
    """
    nodeids = {node.info.nodeid for node in nodes}
    running = {nodeid for nodeid, node in state.nodes.items() if node.state != "DOWN"}
    is_partition = all(running - find_unreachable_peers(state, nodeid) == nodeids for nodeid in nodeids)
    is_lossy = has_degraded_link(state, nodeids)
    reports = (event.body for key, event in state.host_links.items() if nodeids.issuperset(key[:2]))
    is_reliable = not is_lossy and all(getattr(report, "change", "") != "down" for report in reports)
    is_merge = len({node.members for node in nodes}) > 1
    return is_partition and is_reliable and not is_merge and all(_is_dependable(node, now_ns, due_ns) for node in nodes)


def _is_dependable(node: NodeSnapshot, now_ns: int, until_ns: int) -> bool:
    """Return whether corosync on a node will keep running and answering, with the timeouts that it has now."""
    has_bad_disk = node.is_disk_hung(now_ns) or node.disk_fault  # corosync must write the new ring ID to it.
    has_old_timer = node.timeouts_lowered_ns > max(node.state_since_ns, node.last_token_ns)
    is_leaving = node.is_shutting_down or 0 <= read_watchdog(node, now_ns).reset_ns <= until_ns
    wait = node.waits.get("corosync")
    is_stopped = wait is not None and (not wait.is_for_disk or find_process_stall(node, "corosync", now_ns))
    return not (has_bad_disk or has_old_timer or is_leaving or is_stopped)


def _find_quorum_deadline_ns(state: ClusterState, partition: list[NodeSnapshot]) -> int:
    """Return the time by which the nodes of a partition have formed a membership of their own."""
    nodeids = {peer.info.nodeid for peer in partition}
    token_ns, consensus_ns = (
        max(state.get_timeout_ms(nodeid, key) for nodeid in nodeids) * MS for key in ("token", "consensus")
    )
    exits_ns = [peer.state_since_ns for peer in state.nodes.values() if peer.state == "DOWN"]
    failed_ns = max(state.links_changed_ns, *exits_ns, *(peer.corosync_resumed_ns for peer in partition))
    # A node that entered gather late waits for the missing nodes from then on.
    waits_ns = (
        peer.state_since_ns + consensus_ns * (peer.state == "GATHER" and not {*peer.proc} - {*peer.failed} <= nodeids)
        for peer in partition
    )
    return max(failed_ns + token_ns + consensus_ns, *waits_ns) + FORMING_NS + get_qdevice_wait_ns(state)
