"""Updates the cluster state for events about the HA daemons, the watchdogs, and the guests."""

from __future__ import annotations

from typing import Any

import msgspec

from totemviz.ha.watchdog_mux import CLIENT_TIMEOUT_S, CLIENT_WARNING_S, RESET_AFTER_EXPIRY_S
from totemviz.state import outdated_facts
from totemviz.state.cluster_data import (
    ClusterData,
)
from totemviz.state.guest import MIGRATING_STATES, STATES_THAT_KEEP_STOPPED, STOPPED_STATES, GuestSnapshot
from totemviz.state.node import NodeSnapshot
from totemviz.trace import events as ev
from totemviz.units import SECOND

_MEMBER_STATES = ("online", "maintenance")
_LOCK_BY_LRM_STATE = {"active": "held", "lost_agent_lock": "lost", "wait_for_agent_lock": "released"}

# Watchdogs and HA locks


def reset_ha(state: ClusterData, node: NodeSnapshot) -> None:
    """Record that no HA daemon has run on a node since it was powered on. A recording might not show their start."""
    node.lrm_state, node.crm_state, node.ha_lock = "", "", "released" if state.is_simulated else ""
    node.expiry_reason, node.killed_ha_daemons = "", ()
    if not node.is_watchdog_broken:
        node.watchdog = ev.WatchdogChanged("idle") if state.is_simulated else None


def _infer_watchdog(state: ClusterData, event: ev.Event, watchdog_state: str, left_s: int | None = None) -> None:
    """In a recording, conclude what the watchdog does from `event`. A simulation has `WatchdogChanged` events."""
    node = state.get_or_add_node(event)
    has_expired = node.watchdog is not None and node.watchdog.state == "expired"
    if state.is_simulated or (has_expired and node.watchdog is not None and event.time_ns <= node.watchdog.reset_ns):
        return
    reset_ns = -1 if left_s is None else event.time_ns + left_s * SECOND
    node.watchdog, node.is_watchdog_inferred = ev.WatchdogChanged(watchdog_state, reset_ns, reset_ns), True


def on_lrm_state_changed(state: ClusterData, event: ev.Event, body: ev.LrmStateChanged) -> None:
    """Record the new state of the local HA resource manager (LRM). In a recording, it also shows the lock's state."""
    node = state.get_or_add_node(event)
    node.lrm_state = body.new
    if not state.is_simulated:
        node.ha_lock = _LOCK_BY_LRM_STATE.get(body.new, "")
        outdated_facts.apply_lrm_state(state, event, body)
    if body.new == "active":
        outdated_facts.forget_missing_pmxcfs(node)
        if state.ha_stack == "disarmed":  # A log can omit the command that has armed HA again.
            state.ha_stack = "armed"
        _infer_watchdog(state, event, "armed")
    elif body.new == "lost_agent_lock" and not state.is_simulated and node.watchdog and node.watchdog.reset_ns < 0:
        node.watchdog = None  # It is counting down, but the log doesn't show since when.


def on_watchdog_disarmed(state: ClusterData, event: ev.Event, body: ev.WatchdogDisarmed) -> None:
    """Record that the LRM has closed its watchdog. It removes its HA lock next, so no other node has to wait for it."""
    node = state.get_or_add_node(event)
    if node.ha_lock != "lost":
        node.ha_lock_renewed_ns = -1
    if node.crm_state in ("slave", "wait_for_quorum"):
        _infer_watchdog(state, event, "idle")
    elif not state.is_simulated:  # An HA master is another client of the watchdog.
        node.watchdog = None


def on_watchdog_warned(state: ClusterData, event: ev.Event, body: ev.WatchdogWarned) -> None:
    """In a recording, start the countdown. The warning comes a fixed time before the expiry."""
    _infer_watchdog(state, event, "armed", CLIENT_TIMEOUT_S - CLIENT_WARNING_S + RESET_AFTER_EXPIRY_S)


def on_watchdog_expired(state: ClusterData, event: ev.Event, body: ev.WatchdogExpired) -> None:
    """Record that the reset is certain, unless the watchdog is broken."""
    node = state.get_or_add_node(event)
    has_jumped = node.has_clock_jumped(event.time_ns)
    node.expiry_reason = "crash" if not body.silent_s else "clock" if has_jumped else "timeout"
    if state.is_simulated and not node.is_watchdog_broken:  # Steps end here, just before `WatchdogChanged`.
        node.watchdog = ev.WatchdogChanged("expired", event.time_ns + RESET_AFTER_EXPIRY_S * SECOND)
    _infer_watchdog(state, event, "expired", RESET_AFTER_EXPIRY_S)


# Guests


def update_guest(state: ClusterData, name: str, /, **changes: Any) -> None:
    """Change fields of the `GuestSnapshot` with a service ID such as `vm:130`. An unknown guest is added."""
    guest = state.guests.get(name) or GuestSnapshot(name)
    state.guests[name] = msgspec.structs.replace(guest, **changes)


def on_ha_command_ignored(state: ClusterData, event: ev.Event, body: ev.HaCommandIgnored) -> None:
    """Record that a command had no effect, although `ha-manager` accepted it."""
    state.refused_command = event


def on_guest_start_failed(state: ClusterData, event: ev.Event, body: ev.GuestStartFailed) -> None:
    """Record the node on which a guest couldn't be started."""
    update_guest(state, body.guest, failed_start_node=event.node)


def on_guest_config_placed(state: ClusterData, event: ev.Event, body: ev.GuestConfigPlaced) -> None:
    """Record that the event's node now has the guest's configuration file, which makes it the guest's `home`."""
    update_guest(state, body.guest, home=event.node, config_missing_on=frozenset())


def on_guest_started(state: ClusterData, event: ev.Event, body: ev.GuestStarted) -> None:
    """Record that a guest runs on the event's node. If the guest was down, add the outage to its downtime."""
    guest = state.guests.get(body.guest) or GuestSnapshot(body.guest)
    others = guest.runs_on if state.is_simulated else ()  # A log might lack the end of the previous instance.
    update_guest(state, body.guest, runs_on=(*others, event.node))
    if body.twice:
        update_guest(state, body.guest, ran_twice_on=tuple(sorted({*guest.ran_twice_on, *guest.runs_on, event.node})))
    update_guest(state, body.guest, is_being_recovered=False, problem="", is_start_inferred=event.inferred)
    update_guest(state, body.guest, failed_start_node=0, has_moved=False, is_start_requested=False)
    end_outage(state, guest, event.time_ns)


def end_outage(state: ClusterData, guest: GuestSnapshot, now_ns: int) -> None:
    """If a guest is down, add the outage that ends at the virtual time `now_ns` to its downtime."""
    if guest.down_since_ns >= 0:
        update_guest(
            state,
            guest.name,
            down_since_ns=-1,
            total_downtime_ns=guest.get_downtime_ns(now_ns),
            last_downtime_ns=now_ns - guest.down_since_ns,
            recovered_ns=now_ns,
        )


def on_guest_stopped(state: ClusterData, event: ev.Event, body: ev.GuestStopped) -> None:
    """Record that a guest no longer runs on the event's node.

    If it runs nowhere else, its downtime begins, unless HA has requested the stop of a simulated guest.
    """
    guest = state.guests.get(body.guest) or GuestSnapshot(body.guest)
    remaining_nodes = tuple(nodeid for nodeid in guest.runs_on if nodeid != event.node)
    is_unchanged = state.is_simulated and (guest.down_since_ns >= 0 or guest.state in STOPPED_STATES)
    since_ns = guest.down_since_ns if is_unchanged else event.time_ns
    if state.is_simulated and guest.recovered_ns == event.time_ns and not remaining_nodes:
        # A watchdog resets a frozen host at the instant at which the pause ends, so that outage continues.
        since_ns = event.time_ns - guest.last_downtime_ns
        total_ns = guest.total_downtime_ns - guest.last_downtime_ns
        update_guest(state, body.guest, total_downtime_ns=total_ns, recovered_ns=-1)
    update_guest(
        state,
        body.guest,
        runs_on=remaining_nodes,
        previous_node=event.node,
        stop_reason=body.reason,
        copy_target=0,
        down_since_ns=-1 if remaining_nodes else since_ns,
    )


def on_guest_copy_changed(state: ClusterData, event: ev.Event, body: ev.GuestCopyChanged) -> None:
    """Record the start or the end of a manual migration, if the guest is running on the event's node."""
    if (guest := state.guests.get(body.guest)) and event.node in guest.runs_on:
        update_guest(state, body.guest, copy_target=body.target if body.is_copying else 0)
    if guest and body.is_copying:
        update_guest(state, body.guest, migration_failed_ns=-1)


def on_guest_migration_failed(state: ClusterData, event: ev.Event, body: ev.GuestMigrationFailed) -> None:
    """Record that a migration has failed. The HA master learns of that only in a later round."""
    is_manual = not (body.guest in state.guests and state.guests[body.guest].migration_source)
    update_guest(state, body.guest, migration_failed_ns=event.time_ns, is_migration_manual=is_manual)


def on_ha_state_changed(state: ClusterData, event: ev.Event, body: ev.HaStateChanged) -> None:
    """Record the new HA state of a guest, a node, the stack, or the cluster resource manager (CRM).

    A guest that was stopped on purpose keeps that state while HA fences, freezes, or ignores it.
    """
    if body.subject == "service":
        guest = state.guests.get(body.name) or GuestSnapshot(body.name)
        stays_stopped = guest.state in STOPPED_STATES and body.new in STATES_THAT_KEEP_STOPPED
        new = guest.state if stays_stopped else body.new
        is_being_recovered = new == "recovery" or (guest.is_being_recovered and new == "started")
        update_guest(state, body.name, state=new, is_being_recovered=is_being_recovered)
        if state.is_simulated:
            _apply_guest_request(state, state.guests[body.name], event.time_ns)
        else:
            outdated_facts.apply_guest_request(state, body)
        if new in MIGRATING_STATES and state.is_simulated:
            update_guest(
                state, body.name, migration_source=guest.home, migration_failed_ns=-1, is_migration_manual=False
            )
        elif guest.migration_source:
            has_failed = guest.home == guest.migration_source and new not in ("fence", "ignored")
            update_guest(state, body.name, migration_source=0, migration_failed_ns=event.time_ns if has_failed else -1)
    elif body.subject == "crm":
        if body.new == "master" and not state.is_simulated:  # The previous master's log might be missing.
            for peer in state.nodes.values():
                peer.crm_state = "" if peer.crm_state == "master" else peer.crm_state
        node = state.get_or_add_node(event)
        is_unknown = event.inferred and body.new == "lost_manager_lock"  # The log shows only the loss of the lock.
        node.crm_state, node.crm_since_ns = "" if is_unknown else body.new, event.time_ns
        if body.new in ("master", "slave"):
            outdated_facts.forget_missing_pmxcfs(node)
        if body.new == "master" and node.first_master_ns < 0:
            node.first_master_ns = event.time_ns
    elif body.subject == "node":
        _record_node_state(state, event, body)
    elif body.subject == "stack":
        _record_stack_state(state, body)


def _record_stack_state(state: ClusterData, body: ev.HaStateChanged) -> None:
    """Record whether HA is disarmed. In a recording, that outdates each earlier sign of an armed watchdog."""
    state.ha_stack = body.new
    for node in state.nodes.values() if body.new == "disarmed" and not state.is_simulated else ():
        if node.watchdog == ev.WatchdogChanged("armed"):
            node.watchdog = None


def _apply_guest_request(state: ClusterData, guest: GuestSnapshot, now_ns: int) -> None:
    """Begin the downtime of a guest that was stopped on purpose if HA requests its start, or end it if HA retracts."""
    if guest.state == "started" and guest.is_interrupted and guest.down_since_ns < 0:
        update_guest(state, guest.name, is_start_requested=True, down_since_ns=now_ns)
    elif guest.state in STOPPED_STATES and guest.is_start_requested:
        total_ns = guest.get_downtime_ns(now_ns)
        update_guest(state, guest.name, is_start_requested=False, down_since_ns=-1, total_downtime_ns=total_ns)


def _record_node_state(state: ClusterData, event: ev.Event, body: ev.HaStateChanged) -> None:
    """Record when the HA master marks a node as missing. For a new master, this includes nodes not in its status."""
    for node in state.nodes.values() if state.is_simulated else ():
        if node.info.name == body.name:
            node.fence_requested_by = event.node if body.new == "fence" else 0
    if {body.old, body.new}.isdisjoint(_MEMBER_STATES):
        return
    master = state.nodes.get(event.node) if state.is_simulated else None
    # The first master's first round comes late if it has to wait for a membership. It then finds itself online.
    finds_itself = master is not None and (body.name, body.old) == (master.info.name, "unknown")
    is_first_round = master is not None and (master.crm_since_ns == event.time_ns or finds_itself)
    for nodeid, node in state.nodes.items():
        if node.info.name == body.name:
            node.ha_offline_since_ns = -1 if body.new in _MEMBER_STATES else event.time_ns
            node.ha_last_seen_ns = event.time_ns - body.absent_s * SECOND if body.absent_s >= 0 else -1
            node.is_in_ha_maintenance = body.new == "maintenance"
            if body.new == "online" and state.is_from_logs:
                outdated_facts.end_silence(state, node, event.time_ns)
        elif master and is_first_round and nodeid not in master.members and node.ha_offline_since_ns < 0:
            node.ha_offline_since_ns = event.time_ns
